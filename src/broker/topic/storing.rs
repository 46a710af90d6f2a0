//! Measures the storing and reading of a topic's entries for its statistics.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::broker::distribution::Distribution;
use crate::broker::managed_ledger::machine::AppendOutcome;
use crate::broker::meter::Meter;
use crate::domain::Instant;
use crate::runtime::prefetch_queue;
use crate::telemetry::LatencyRecord;

/// Pulsar's classes of latencies, in microseconds.
const LATENCIES: &[u64] = &[500, 1_000, 5_000, 10_000, 20_000, 50_000, 100_000, 200_000, 1_000_000];
/// Pulsar's classes of entries, in bytes.
const SIZES: &[u64] = &[128, 512, 1024, 2048, 4096, 16_384, 102_400, 1_048_576];

/// The measurements of a topic. Latencies begin with the turn that appends an entry and end with the
/// turn that takes its outcome.
pub(super) struct Storing {
    /// Entries without an outcome: the time of the turn that appended them, and their number.
    appended: VecDeque<(Instant, usize)>,
    pub(super) latencies: Distribution,
    pub(super) sizes: Distribution,
    /// Entries stored.
    pub(super) entries: u64,
    /// Entries read for dispatch.
    pub(super) read: Meter,
    /// The latencies of all topics of the broker.
    of_broker: Arc<LatencyRecord>,
}

impl Storing {
    pub(super) fn new(of_broker: Arc<LatencyRecord>, now: Instant) -> Self {
        Self {
            appended: VecDeque::new(),
            latencies: Distribution::new(LATENCIES, now),
            sizes: Distribution::new(SIZES, now),
            entries: 0,
            read: Meter::new(now),
            of_broker,
        }
    }

    pub(super) fn shrink(&mut self) {
        self.appended.shrink_to_fit();
    }

    pub(super) fn prefetch(&mut self) {
        prefetch_queue(&mut self.appended);
    }

    /// Notes that the turn at `now` appends entries.
    pub(super) fn begin(&mut self, entries: usize, now: Instant) {
        if entries > 0 {
            self.appended.push_back((now, entries));
        }
    }

    /// Takes outcomes, which arrive in the order of appending. Refused entries do not count.
    pub(super) fn end(&mut self, mut outcomes: &mut [AppendOutcome], now: Instant) {
        while !outcomes.is_empty()
            && let Some((since, left)) = self.appended.front_mut()
        {
            let (done, later) = outcomes.split_at_mut(outcomes.len().min(*left));
            done.iter_mut().for_each(|entry| entry.outcome.appended = Some(*since));
            let latency = now.since(*since);
            *left -= done.len();
            if *left == 0 {
                self.appended.pop_front();
            }
            outcomes = later;
            let mut stored = 0;
            for entry in done.iter().filter(|entry| entry.outcome.result.is_ok()) {
                self.sizes.add(entry.bytes, 1, now);
                stored += 1;
            }
            if stored > 0 {
                self.entries += stored;
                let micros = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
                self.latencies.add(micros, stored, now);
                self.of_broker.add(latency, stored, now);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::broker::messages::{ProducerKey, PublishError, PublishOutcome};
    use crate::domain::{EntryAttributes, EntryId, LedgerId, Position};

    fn outcome(bytes: u64, is_stored: bool) -> AppendOutcome {
        let position = Position::new(LedgerId(1), EntryId(0));
        let result = if is_stored { Ok(position) } else { Err(PublishError::TooManyPending) };
        AppendOutcome {
            producer: ProducerKey(1),
            messages: 1,
            bytes,
            attributes: EntryAttributes::default(),
            outcome: PublishOutcome {
                sequence_id: 0,
                highest_sequence_id: None,
                number: 0,
                index: 0,
                appended: None,
                result,
            },
        }
    }

    #[test]
    fn latencies_begin_when_an_entry_is_appended() {
        let at = |millis| Instant::default() + Duration::from_millis(millis);
        let of_broker = Arc::new(LatencyRecord::default());
        let mut storing = Storing::new(Arc::clone(&of_broker), at(0));
        storing.begin(2, at(0));
        storing.begin(0, at(1));
        storing.begin(2, at(15));
        storing.end(&mut [outcome(100, true)], at(4));
        let mut last = [outcome(3000, true), outcome(100, false), outcome(100, true)];
        storing.end(&mut last, at(18));
        assert_eq!(last.map(|one| one.outcome.appended), [0, 15, 15].map(|time| Some(at(time))));
        let latencies = storing.latencies.last_minute(at(70_000));
        assert_eq!(latencies, [0, 0, 2, 0, 1, 0, 0, 0, 0, 0], "4, 3 and 18 ms");
        let sizes = storing.sizes.last_minute(at(70_000));
        assert_eq!(sizes, [2, 0, 0, 0, 1, 0, 0, 0, 0, 0]);
        let all = of_broker.read(at(20));
        assert_eq!((all.count, all.sum), (3, 25.0));
        assert!(storing.appended.is_empty());
    }
}
