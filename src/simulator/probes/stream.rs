//! P1, P2, P5: a stream has exactly the entries, bounds and token that its confirmed requests gave it, and
//! refuses exactly the requests that contradict them.

use std::collections::BTreeSet;

use async_trait::async_trait;
use futures_util::FutureExt;

use super::handles::{BURST_MAX, draw_entry, publish};
use super::{Probe, ProbeError, Turn};
use crate::broker::{NumberedError, Publish, PublishError, StoredEntry, StreamInfo, Topic};
use crate::domain::Position;
use crate::runtime::Random;
use crate::simulator::plan::Plan;

/// The most that a broker adds to an entry.
const HEADER_BYTES_MAX: u64 = 64;

#[derive(Default)]
pub(super) struct StreamProbe {
    entries: Vec<Publish>,
    token: u64,
    /// The number below which entries were given up, and the same for indexes of messages.
    trimmed_below: u64,
    deleted_before: u64,
    ledger_entries_max: u64,
    positions: BTreeSet<Position>,
    /// The number of entries when metadata was backed up.
    in_backup: u64,
}

/// Separates the refusals that the model predicts from failures.
fn answer<T>(result: Result<T, NumberedError>) -> Result<Result<T, NumberedError>, ProbeError> {
    match result {
        Err(NumberedError::Ledger(error)) => Err(error.into()),
        answer => Ok(answer),
    }
}

/// Returns a value, or one of its neighbours.
fn near(value: u64, random: &Random) -> u64 {
    [value.saturating_sub(1), value, value, value + 1][random.below(4) as usize]
}

#[async_trait]
impl Probe for StreamProbe {
    const CHECKER: &'static str = "stream_is_exact";
    const PROMISE: &'static str = "P2";

    async fn begin(topic: &Topic, plan: &Plan, _random: &Random) -> Result<Self, ProbeError> {
        topic.log()?.make_stream().await?;
        Ok(Self { ledger_entries_max: plan.ledger_entries_max, ..Self::default() })
    }

    async fn compare(&mut self, turn: &mut Turn<'_>) -> Result<(), ProbeError> {
        let (log, next) = (turn.topic.log()?.clone(), self.next());
        let ledgers = turn.topic.stats().await.ledgers;
        log.check_open()?;
        let info = log.info();
        turn.expect("(end, token)", (info.next_number, info.token), (next, self.token))?;
        turn.expect("the end in messages", log.end().index, self.index_of(next))?;
        // Deleting by index frees whole ledgers, and with them their numbers.
        let (first, first_index) = (info.first_number, log.first_index());
        let is_right = first == self.trimmed_below
            || (first > self.trimmed_below && self.index_of(first) <= self.deleted_before);
        turn.require(is_right, || format!("it begins at {first}"))?;
        let indexes = self.deleted_before..=self.deleted_before.max(self.index_of(first));
        turn.require(indexes.contains(&first_index), || {
            format!("it begins at index {first_index}")
        })?;
        let is_committed = |number| matches!(log.committed(number).now_or_never(), Some(Ok(())));
        let ends = (next == 0 || is_committed(next - 1), is_committed(next));
        log.check_open()?;
        turn.expect("the commit of the last and the next entry", ends, (true, false))?;
        self.compare_ledgers(turn, &ledgers)
    }

    async fn step(&mut self, turn: &mut Turn<'_>) -> Result<(), ProbeError> {
        let (log, next, random) = (turn.topic.log()?.clone(), self.next(), turn.random);
        match random.below(16) {
            0..=3 => self.append(turn).await,
            4 | 5 => self.append_on_terms(turn).await,
            6..=9 => self.read(turn).await,
            10 => {
                let (token, current) = (near(self.token, random), self.token);
                turn.note(format!("raise the token to {token}"));
                self.token = token.max(current);
                let right =
                    (token >= current).then_some(next).ok_or(NumberedError::StaleToken { current });
                turn.expect("the answer", answer(log.raise_token(token).await)?, right)
            }
            11 => {
                let number = draw_bound(self.trimmed_below, next, random);
                turn.note(format!("trim below {number}"));
                let first = log.info().first_number;
                let right = raise(&mut self.trimmed_below, number, next);
                turn.expect("the answer", answer(log.trim_below(number).await)?, right)?;
                let now = log.info().first_number;
                turn.require(now >= first, || format!("it began at {first} and begins at {now}"))
            }
            12 => {
                let end = self.index_of(next);
                let index = draw_bound(self.deleted_before, end, random);
                turn.note(format!("delete before index {index}"));
                let right = raise(&mut self.deleted_before, index, end);
                turn.expect("the answer", answer(log.delete_before(index).await)?, right)
            }
            13 if random.chance(0.5) => turn.reload().await,
            _ => self.compare(turn).await,
        }
    }

    fn backed_up(&mut self) {
        self.in_backup = self.next();
    }

    async fn compare_restored(&mut self, turn: &mut Turn<'_>) -> Result<(), ProbeError> {
        let log = turn.topic.log()?.clone();
        let StreamInfo { first_number: first, next_number: next, .. } = log.info();
        let is_lost = |number: &u64| !self.is_given_up(*number) && !(first..next).contains(number);
        turn.expect("an entry that the restore loses", (0..self.in_backup).find(is_lost), None)?;
        // A repetition of this check must not compare the entry that it appends.
        self.in_backup = self.in_backup.min(next);
        let (mut number, end) = (first, self.in_backup);
        while number < end {
            let run = log.read(number, (end - number) as usize, usize::MAX).await?;
            turn.require(!run.is_empty(), || format!("restored entry {number} is missing"))?;
            for found in &run {
                self.compare_entry(turn, "a restored entry", found, number)?;
                number += 1;
            }
        }
        let position = publish(turn, &[draw_entry(turn)]).await?.remove(0).result?;
        let is_new = self.positions.insert(position);
        turn.require(is_new, || format!("the restored stream uses {position} again"))
    }
}

/// Returns a new lower bound: mostly a little above the present one, sometimes at the end.
fn draw_bound(bound: u64, end: u64, random: &Random) -> u64 {
    near(if random.chance(0.3) { end } else { bound + random.below((end - bound) / 2 + 1) }, random)
}

/// Raises a lower bound, unless it would pass the end.
fn raise(bound: &mut u64, to: u64, next: u64) -> Result<(), NumberedError> {
    if to > next {
        return Err(NumberedError::BeyondEnd { next });
    }
    *bound = to.max(*bound);
    Ok(())
}

impl StreamProbe {
    fn next(&self) -> u64 {
        self.entries.len() as u64
    }

    /// Counts the messages before an entry.
    fn index_of(&self, number: u64) -> u64 {
        self.entries.iter().take(number as usize).map(|one| u64::from(one.message_count)).sum()
    }

    fn is_given_up(&self, number: u64) -> bool {
        number < self.trimmed_below || self.index_of(number + 1) <= self.deleted_before
    }

    fn compare_entry(
        &self,
        turn: &mut Turn<'_>,
        what: &str,
        found: &StoredEntry,
        number: u64,
    ) -> Result<(), ProbeError> {
        let right = self.entries.get(number as usize);
        let right = right.map(|one| (number, self.index_of(number), &one.client_bytes));
        turn.expect(what, Some((found.number, found.first_index, &found.client_bytes)), right)
    }

    /// Checks the sizes of the ledgers, on which retention and quotas depend.
    fn compare_ledgers(
        &self,
        turn: &mut Turn<'_>,
        ledgers: &[(u64, u64, u64)],
    ) -> Result<(), ProbeError> {
        let mut sizes = self.entries.iter().rev().map(|one| one.client_bytes.len() as u64);
        for &(id, entries, bytes) in ledgers.iter().rev() {
            let payloads: u64 = sizes.by_ref().take(entries as usize).sum();
            let is_right = entries <= self.ledger_entries_max
                && (payloads..=payloads + entries * HEADER_BYTES_MAX).contains(&bytes);
            let detail =
                || format!("ledger {id} has {bytes} bytes, for {entries} entries of {payloads}");
            turn.require(is_right, detail)?;
        }
        Ok(())
    }

    async fn append(&mut self, turn: &mut Turn<'_>) -> Result<(), ProbeError> {
        let entries: Vec<_> =
            (0..=turn.random.below(BURST_MAX)).map(|_| draw_entry(turn)).collect();
        turn.note(format!("append {}", entries.len()));
        let mut ledgers = Vec::new();
        for (outcome, entry) in publish(turn, &entries).await?.into_iter().zip(entries) {
            let position = outcome.result?;
            self.positions.insert(position);
            ledgers.push(position.ledger);
            let right = (self.next(), self.index_of(self.next()));
            turn.expect("(number, index)", (outcome.number, outcome.index), right)?;
            self.entries.push(entry);
        }
        ledgers.dedup();
        turn.require(ledgers.len() <= 2, || format!("one call fills the ledgers {ledgers:?}"))
    }

    async fn append_on_terms(&mut self, turn: &mut Turn<'_>) -> Result<(), ProbeError> {
        let (next, current, mut entry) = (self.next(), self.token, draw_entry(turn));
        let (expected, token) = (near(next, turn.random), near(current, turn.random));
        (entry.terms.expected, entry.terms.token) = (Some(expected), Some(token));
        turn.note(format!("append number {expected} with token {token}"));
        let right = match (token == current, expected == next) {
            (false, _) => Err(PublishError::StaleToken { current }),
            (true, false) => Err(PublishError::WrongNumber { next }),
            (true, true) => Ok(next),
        };
        let outcome = publish(turn, std::slice::from_ref(&entry)).await?.remove(0);
        let found = match outcome.result {
            Err(refusal @ (PublishError::StaleToken { .. } | PublishError::WrongNumber { .. })) => {
                Err(refusal)
            }
            result => {
                self.positions.insert(result?);
                Ok(outcome.number)
            }
        };
        self.entries.extend(found.is_ok().then_some(entry));
        turn.expect("the answer", found, right)
    }

    async fn read(&self, turn: &mut Turn<'_>) -> Result<(), ProbeError> {
        let (log, next, random) = (turn.topic.log()?.clone(), self.next(), turn.random);
        let number = draw_bound(self.trimmed_below, next, random);
        let limits = (1 + random.below(20) as usize, 1 + random.below(1500) as usize);
        let what = format!("a read from {number} with the limits {limits:?}");
        let run = match answer(log.read(number, limits.0, limits.1).await)? {
            Ok(run) => run,
            Err(NumberedError::Trimmed { first }) if number < first => {
                let is_gone = self.is_given_up(number);
                return turn.require(is_gone, || format!("{what} is refused as trimmed"));
            }
            Err(error) => {
                let right = (number > next).then_some(NumberedError::BeyondEnd { next });
                return turn.expect(&what, Some(error), right);
            }
        };
        let bytes: usize = run.iter().rev().skip(1).map(|entry| entry.client_bytes.len()).sum();
        let is_right = (self.trimmed_below..=next).contains(&number)
            && run.is_empty() == (number == next)
            && run.len() <= limits.0
            && bytes < limits.1;
        turn.require(is_right, || format!("{what} returns {} entries", run.len()))?;
        let mut run = run.iter().zip(number..);
        run.try_for_each(|(found, number)| self.compare_entry(turn, &what, found, number))
    }
}
