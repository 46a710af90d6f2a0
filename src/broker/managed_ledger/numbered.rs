//! Access to the log by sequence number, and the settings that make a topic a stream. A sequence
//! number is the count of entries committed before. Each ledger's first number is in the topic's
//! record before anything is written to it, so numbers and positions are converted without reading.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::sync::oneshot;

use super::chain::{Chain, StreamState};
use super::compare_and_set::CasError;
use super::error::{ManagedLedgerError, NumberedError};
use super::read::{self, StoredEntry};
use super::shared::{LedgerEvent, Shared};
use super::trim;
use crate::broker::topic_state::StateName;
use crate::domain::{Instant, Priority, WallTime};
use crate::reached;

/// The bounds and the fencing token of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamInfo {
    pub first_number: u64,
    pub next_number: u64,
    /// The fencing token; 0 if none was ever set.
    pub token: u64,
}

/// Numbered access to a log. Cheap to clone; does not keep the log open.
#[derive(Clone)]
pub struct NumberedLog {
    pub(super) shared: Arc<Shared>,
}

impl NumberedLog {
    pub(super) const fn new(shared: Arc<Shared>) -> Self {
        Self { shared }
    }

    /// Returns the bounds as known to this broker. A deposed broker that has not noticed yet may be
    /// behind.
    pub fn info(&self) -> StreamInfo {
        let chain = self.shared.chain.lock();
        StreamInfo {
            first_number: chain.first_number(),
            next_number: chain.next_number(),
            token: chain.stream.map_or(0, |stream| stream.token),
        }
    }

    /// Returns the time of the next attempt to store entries, if storage accepts none at present.
    pub(in crate::broker) fn outage_retry_at(&self) -> Option<Instant> {
        let at = self.shared.outage_retry_at.load(Ordering::Relaxed);
        (at != 0).then_some(Instant(at))
    }

    /// Gives the log up without closing it. The next owner recovers it.
    pub(in crate::broker) fn depose(&self, reason: &str) {
        self.shared.events.send(LedgerEvent::Deposed(reason.to_owned()));
    }

    /// Returns the size of what the topic's record does not have yet.
    pub(in crate::broker) fn open_bytes(&self) -> u64 {
        let chain = self.shared.chain.lock();
        chain.ledgers.iter().filter(|ledger| !ledger.closed).map(|ledger| ledger.bytes).sum()
    }

    /// Counts as a use of the topic. Returns false if it is falling asleep already.
    pub(in crate::broker) fn keep_awake(&self) -> bool {
        self.shared.share().is_none_or(|share| share.wakefulness.lock().touch())
    }

    /// Fails once this broker has given the log up.
    pub fn check_open(&self) -> Result<(), NumberedError> {
        self.keep_awake();
        match self.shared.record.closed.load(Ordering::Acquire) {
            true => Err(ManagedLedgerError::Fenced.into()),
            false => Ok(()),
        }
    }

    /// Reads committed entries starting at `number`. Returns none if that entry is not committed
    /// yet.
    pub async fn read(
        &self,
        number: u64,
        entries_max: usize,
        bytes_max: usize,
    ) -> Result<Vec<StoredEntry>, NumberedError> {
        self.check_open()?;
        check_no_transactions(&self.shared)?;
        let from = {
            let chain = self.shared.chain.lock();
            let (first, next) = (chain.first_number(), chain.next_number());
            if number < first {
                return Err(NumberedError::Trimmed { first });
            }
            if number > next {
                return Err(NumberedError::BeyondEnd { next });
            }
            match chain.position_of(number) {
                Some(position) => position,
                None => return Ok(Vec::new()),
            }
        };
        let entries = read::read(&self.shared, from, entries_max, bytes_max).await?;
        if entries.first().is_some_and(|entry| entry.number != number) {
            reached!("numbered log: trimmed while it was read");
            return Err(NumberedError::Trimmed { first: self.info().first_number });
        }
        Ok(entries)
    }

    /// Waits until entry `number` is committed. Fails once this broker can no longer commit it.
    pub async fn committed(&self, number: u64) -> Result<(), NumberedError> {
        let outcome = |end: &mut Option<u64>| match end {
            Some(next) => (*next > number).then_some(Ok(())),
            None => Some(Err(ManagedLedgerError::Fenced.into())),
        };
        let _awake = self.shared.share().map(|share| share.hold_awake());
        self.shared.end.wait_until(outcome).await
    }

    /// Returns the number after the last entry published before `time`, or the first number kept.
    pub async fn number_after(&self, time: WallTime) -> Result<u64, NumberedError> {
        self.check_open()?;
        let found = read::last_before(&self.shared, time).await?;
        let chain = self.shared.chain.lock();
        let number = found.and_then(|position| chain.number_of(position)).map(|number| number + 1);
        Ok(number.unwrap_or(0).max(chain.first_number()))
    }

    /// Turns the topic into a stream, which keeps entries until they are trimmed by number.
    /// Idempotent.
    pub async fn make_stream(&self) -> Result<(), NumberedError> {
        self.check_owner(change(&self.shared, |_, _| Ok(())).await)
    }

    /// Raises the fencing token. After it returns, no entry appended with a lower token can be
    /// committed by any broker; entries committed earlier are below the returned number.
    pub async fn raise_token(&self, token: u64) -> Result<u64, NumberedError> {
        // In the log of a bundle each change takes space, and a client can repeat this one without limit.
        let context = &self.shared.context;
        let reserve = match self.shared.share() {
            Some(_) => context.ledgers.check_space(context.config.quorum, Priority::High),
            None => Ok(()),
        };
        let raise = |state: &mut StreamState| {
            if let Err(full) = reserve
                && token > state.token
            {
                return Err(NumberedError::Ledger(ManagedLedgerError::Full(full)));
            }
            if token < state.token {
                return Err(NumberedError::StaleToken { current: state.token });
            }
            state.token = token;
            Ok(())
        };
        self.check_owner(change(&self.shared, |_, state| raise(state)).await)?;
        // Other brokers read the record at takeover. This one may still have entries in flight.
        let (reply, answer) = oneshot::channel();
        // Dropped if the topic has ended here.
        self.shared.events.send(LedgerEvent::TokenRaised(token, reply));
        answer.await.map_err(|_| ManagedLedgerError::Fenced.into())
    }

    /// Permanently gives up every entry below `number`. Storage is freed per ledger, once no
    /// subscription needs it.
    pub async fn trim_below(&self, number: u64) -> Result<(), NumberedError> {
        let changed = change(&self.shared, |chain, state| {
            let next = chain.next_number();
            if number > next {
                return Err(NumberedError::BeyondEnd { next });
            }
            state.kept_from = state.kept_from.max(number);
            Ok(())
        });
        self.check_owner(changed.await)?;
        if let Err(error) = trim::trim(&self.shared, false).await {
            // The topic's next trim tries again.
            tracing::info!(%error, topic = &*self.shared.name, "trimmed entries are not freed yet");
        }
        Ok(())
    }

    /// Ends the log here if the record belongs to a new owner.
    pub(super) fn check_owner(
        &self,
        changed: Result<(), NumberedError>,
    ) -> Result<(), NumberedError> {
        if changed == Err(NumberedError::Ledger(ManagedLedgerError::Fenced)) {
            self.shared.record_lost();
        }
        changed
    }
}

fn check_no_transactions(shared: &Shared) -> Result<(), NumberedError> {
    match shared.state.contains(&StateName::Transactions) {
        true => Err(NumberedError::HasTransactions),
        false => Ok(()),
    }
}

/// Changes the stream settings; turns the topic into a stream first if it is not one.
pub(super) async fn change(
    shared: &Shared,
    change: impl FnOnce(&Chain, &mut StreamState) -> Result<(), NumberedError>,
) -> Result<(), NumberedError> {
    // Held during the write: no other task changes the record or these settings meanwhile.
    let mut held = shared.record.lock().await;
    if shared.record.closed.load(Ordering::Acquire) {
        return Err(ManagedLedgerError::Fenced.into());
    }
    check_no_transactions(shared)?;
    let (state, chain) = {
        let mut chain = shared.chain.lock().clone();
        let before = chain.stream;
        let fresh = StreamState { token: 0, kept_from: chain.first_number() };
        let mut state = before.unwrap_or(fresh);
        change(&chain, &mut state)?;
        if before == Some(state) {
            return Ok(());
        }
        chain.stream = Some(state);
        (state, chain)
    };
    match shared.record.write(&mut held, &chain).await {
        Ok(()) => {
            shared.chain.lock().stream = Some(state);
            Ok(())
        }
        Err(CasError::Conflict) => Err(ManagedLedgerError::Fenced.into()),
        // If the record was written after all, the next change conflicts and the next owner reads
        // it.
        Err(CasError::Unknown(error)) => Err(ManagedLedgerError::Metadata(error).into()),
    }
}
