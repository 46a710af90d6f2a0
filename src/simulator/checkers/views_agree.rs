//! P2, P4: every way to look into a log gives the same answer. Lookups by position, place, time and
//! subscription are compared with one sequential read, and that with what clients received.

use std::collections::BTreeSet;
use std::fmt::Debug;

use super::cluster_state::ClusterState;
use crate::broker::{NumberedLog, StoredEntry};
use crate::domain::Position;
use crate::simulator::history::History;
use crate::simulator::workloads::KEEPER;

/// Entries of a topic that are looked up, spread evenly from its first to its last one.
const SAMPLES: usize = 4;
const NEIGHBOURS: usize = 3;
/// Limits of one read; small, so that reads end within ledgers and within cached runs.
const READ_ENTRIES: usize = 37;
const READ_BYTES: usize = 4096;

/// Positions that clients received from one topic.
struct Received {
    topic: String,
    log: BTreeSet<Position>,
    /// By subscription, the entries that its last consumer found unacknowledged.
    backlogs: Vec<(String, BTreeSet<Position>)>,
}

/// Returns the topics whose log is complete.
fn received(history: &History) -> Vec<Received> {
    let of_session = |session: u32| {
        let deliveries = history.deliveries.iter().filter(|one| one.session == session);
        deliveries.map(|one| one.position.position).collect()
    };
    let whole = history.final_log.iter().filter(|(topic, _)| !history.trimmed.contains(*topic));
    let whole = whole.map(|(topic, log)| {
        let sessions = history.last_sessions.iter().filter(|((of, _), _)| of == topic);
        Received {
            topic: topic.clone(),
            log: log.iter().map(|(place, _)| place.position).collect(),
            backlogs: sessions.map(|((_, name), last)| (name.clone(), of_session(*last))).collect(),
        }
    });
    whole.collect()
}

/// Returns the number of answers compared, or the first one that differs.
pub(super) async fn views_agree(state: &ClusterState) -> Result<u64, String> {
    let topics = received(&state.history.lock());
    let mut compared = 0;
    for received in topics {
        let topic = state.topic(&received.topic).await?;
        let log = topic.log().map_err(|error| error.to_string())?;
        let mut views = Views { log, entries: Vec::new(), compared: 0 };
        let result = tokio::select! {
            biased;
            // Waiting for more keeps the topic awake.
            () = log.moved_from(log.end()) => Err("it changes without clients".to_owned()),
            result = views.compare(&received) => result,
        };
        result.map_err(|what| format!("{}: {what}", received.topic))?;
        compared += views.compared;
    }
    Ok(compared)
}

struct Views<'a> {
    log: &'a NumberedLog,
    entries: Vec<StoredEntry>,
    compared: u64,
}

fn found<T>(answer: Result<T, impl ToString>) -> Result<T, String> {
    answer.map_err(|error| error.to_string())
}

fn position(
    answer: Result<Option<StoredEntry>, impl ToString>,
) -> Result<Option<Position>, String> {
    Ok(found(answer)?.map(|entry| entry.position))
}

impl Views<'_> {
    fn expect<T: PartialEq + Debug>(&mut self, view: &str, is: T, right: T) -> Result<(), String> {
        self.compared += 1;
        if is == right { Ok(()) } else { Err(format!("{view} is {is:?} instead of {right:?}")) }
    }

    fn positions(&self) -> Vec<Position> {
        self.entries.iter().map(|entry| entry.position).collect()
    }

    async fn compare(&mut self, received: &Received) -> Result<(), String> {
        self.read().await?;
        let is_received = self.positions().iter().take(received.log.len()).eq(&received.log);
        self.expect("the equality of the log and a reader's messages", is_received, true)?;
        let Some(last) = self.entries.len().checked_sub(1) else { return Ok(()) };
        for sample in 0..SAMPLES {
            let at = last * sample / (SAMPLES - 1);
            self.by_place(at).await?;
            self.by_time(at).await?;
        }
        for (subscription, backlog) in &received.backlogs {
            self.by_subscription(subscription, backlog).await?;
        }
        Ok(())
    }

    async fn read(&mut self) -> Result<(), String> {
        loop {
            let next = self.entries.len() as u64;
            let run = found(self.log.read(next, READ_ENTRIES, READ_BYTES).await)?;
            let Some((_, earlier)) = run.split_last() else { return Ok(()) };
            let bytes: usize = earlier.iter().map(|entry| entry.client_bytes.len()).sum();
            if run.len() > READ_ENTRIES || bytes >= READ_BYTES {
                return Err(format!("a read returns {} entries, over {bytes} bytes", run.len()));
            }
            for entry in run {
                let before = (self.entries.len() as u64, self.entries.last());
                let right = (before.0, before.1.map_or(0, StoredEntry::end_index));
                self.expect("(number, index)", (entry.number, entry.first_index), right)?;
                self.entries.push(entry);
            }
        }
    }

    async fn by_place(&mut self, at: usize) -> Result<(), String> {
        let (log, all) = (self.log, self.positions());
        let (own, from_end) = (all[at], (all.len() - at) as u64);
        self.expect("the entry at a position", position(log.entry(own).await)?, Some(own))?;
        let nth = position(log.entry_at(at as u64 + 1, false).await)?;
        self.expect("the entry at a place", nth, Some(own))?;
        let nth = position(log.entry_at(from_end, true).await)?;
        self.expect("the entry at a place from the end", nth, Some(own))?;
        self.expect("the number of later entries", log.entries_since(own), from_end)?;
        let before = all[..at].iter().rev().take(NEIGHBOURS).copied().collect();
        self.expect("the page before an entry", log.neighbours(own, true, NEIGHBOURS), before)?;
        let after = all[at + 1..].iter().take(NEIGHBOURS).copied().collect();
        self.expect("the page after an entry", log.neighbours(own, false, NEIGHBOURS), after)
    }

    async fn by_time(&mut self, at: usize) -> Result<(), String> {
        let (log, all) = (self.log, self.positions());
        let StoredEntry { publish_time, broker_time, .. } = self.entries[at];
        let earlier = self.entries.iter().rposition(|entry| entry.publish_time < publish_time);
        let next = earlier.map_or(0, |earlier| earlier + 1);
        let number = found(log.number_after(publish_time).await)?;
        self.expect("the number at a time", number, next as u64)?;
        if let Some(right) = all.get(next) {
            let since = found(log.position_since(publish_time).await)?;
            self.expect("the position at a time", since, *right)?;
        }
        // This search is exact only if no clock of a broker was set back.
        if self.entries.is_sorted_by_key(|entry| entry.broker_time) {
            let right = self.entries.iter().rfind(|entry| entry.broker_time < broker_time);
            let right = right.map(|entry| entry.position);
            let expired = found(log.received_before(KEEPER, broker_time).await)?;
            self.expect("the last entry received before a time", expired, right)?;
        }
        Ok(())
    }

    async fn by_subscription(
        &mut self,
        name: &str,
        backlog: &BTreeSet<Position>,
    ) -> Result<(), String> {
        for skipped in [0, backlog.len() / 2, backlog.len().saturating_sub(1), backlog.len()] {
            let peeked = position(self.log.unacknowledged(name, skipped as u64 + 1).await)?;
            let view = format!("unacknowledged entry {} of {name}", skipped + 1);
            self.expect(&view, peeked, backlog.iter().nth(skipped).copied())?;
        }
        let index = found(self.log.first_unacknowledged(name).await)?;
        let holder = self.entries.iter().find(|entry| Some(entry.end_index()) > index);
        let view = format!("the entry with the first unacknowledged message of {name}");
        self.expect(&view, holder.map(|entry| entry.position), backlog.first().copied())
    }
}
