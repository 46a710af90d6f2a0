//! The last batches of a partition's idempotent producers. Pure.
//!
//! Only a batch that continues what its producer has appended is stored. Any other waits in the queue behind
//! those, and is answered by what is stored by then: as a duplicate, as out of order, or with a request to
//! retry if an earlier batch has failed.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::broker::messages::{AppendSession, ProducerKey, PublishError, PublishOutcome};
use crate::domain::Instant;
use crate::kafka_protocol::{BatchHeader, ProducerEpoch};
use crate::{invariant, reached};

/// Batches remembered for each producer; clients have no more in flight.
const WINDOW: usize = 5;
/// Producers of a partition, whose snapshot must fit into a record in metadata. At the limit, a new one
/// replaces the one unused for longest, or is told to retry while that one might still repeat a batch.
const PRODUCERS_MAX: usize = 2_500;
/// The time for which clients repeat a batch by default.
const REPEATED_FOR: Duration = Duration::from_secs(120);
const FORGOTTEN_AFTER: Duration = Duration::from_secs(24 * 3600);

/// The producer of a batch, and its numbers of the first and the last record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::broker) struct Stamp {
    producer: ProducerEpoch,
    first: i32,
    last: i32,
}

/// Adds to a sequence number. After the largest one comes 0.
const fn advanced(sequence: i32, by: u32) -> i32 {
    sequence.wrapping_add_unsigned(by) & i32::MAX
}

impl Stamp {
    /// Returns the stamp of a stored batch, if its producer is idempotent.
    pub(in crate::broker) fn of(stored: &[u8]) -> Option<Self> {
        let header = BatchHeader::of(stored).ok()?;
        let last = advanced(header.base_sequence, header.last_offset_delta);
        Some(Self { producer: header.producer?, first: header.base_sequence, last })
    }

    /// Returns whether the batch may follow an epoch and a sequence number. A producer that is not known
    /// may have been forgotten, so it can begin anywhere.
    fn follows(self, before: Option<(i16, i32)>) -> bool {
        before.is_none_or(|(epoch, last)| match self.producer.epoch == epoch {
            true => self.first == advanced(last, 1),
            false => self.producer.epoch > epoch && self.first == 0,
        })
    }
}

/// A producer's epoch, and its last batches: first and last sequence number, and offset.
#[derive(Default, Serialize, Deserialize)]
struct Stored(i16, VecDeque<(i32, i32, u64)>);

impl Stored {
    fn end(&self) -> Option<(i16, i32)> {
        self.1.back().map(|(_, last, _)| (self.0, *last))
    }

    fn add(&mut self, stamp: Stamp, offset: u64) {
        let Self(epoch, batches) = self;
        if std::mem::replace(epoch, stamp.producer.epoch) != stamp.producer.epoch {
            batches.clear();
        }
        if batches.len() == WINDOW {
            batches.pop_front();
        }
        batches.push_back((stamp.first, stamp.last, offset));
    }

    fn offset_of(&self, stamp: Stamp) -> Option<u64> {
        let found =
            self.1.iter().find(|(first, last, _)| (*first, *last) == (stamp.first, stamp.last));
        found.filter(|_| self.0 == stamp.producer.epoch).map(|(.., offset)| *offset)
    }
}

#[derive(Default)]
struct ProducerState {
    stored: Stored,
    /// The end once all pending batches are stored.
    appended: Option<(i16, i32)>,
    pending: usize,
    /// Keeps pending batches from being stored behind one that is not.
    session: AppendSession,
    used_at: Instant,
}

/// Identifies a publish: its producer in the topic, and its sequence id.
pub(in crate::broker) type Ticket = (ProducerKey, u64);

#[derive(Default)]
pub(in crate::broker) struct Sequences {
    producers: BTreeMap<i64, ProducerState>,
    /// Batches without outcome, in the order of appending.
    pending: VecDeque<(Ticket, Stamp)>,
}

impl Sequences {
    pub(in crate::broker) fn restore(snapshot: &[(String, String)], now: Instant) -> Option<Self> {
        let producers = snapshot.iter().map(|(id, stored)| {
            let stored = serde_json::from_str(stored).ok()?;
            Some((id.parse().ok()?, ProducerState { stored, used_at: now, ..Default::default() }))
        });
        Some(Self { producers: producers.collect::<Option<_>>()?, pending: VecDeque::new() })
    }

    /// Forgets producers that were not used for long, and returns what is stored of the others.
    pub(in crate::broker) fn snapshot(&mut self, now: Instant) -> Vec<(String, String)> {
        self.producers.retain(|_, one| one.pending > 0 || now.since(one.used_at) < FORGOTTEN_AFTER);
        let encode = |one: &ProducerState| serde_json::to_string(&one.stored).unwrap_or_default();
        self.producers.iter().map(|(id, one)| (id.to_string(), encode(one))).collect()
    }

    /// Counts a batch found in the log.
    pub(in crate::broker) fn replay(&mut self, stamp: Stamp, offset: u64, now: Instant) {
        if let Some(state) = self.admit(stamp.producer.id, now, Duration::ZERO) {
            state.stored.add(stamp, offset);
        }
    }

    /// Returns the state of a producer. A new one may replace one that has been idle for `idle_min`.
    fn admit(&mut self, id: i64, now: Instant, idle_min: Duration) -> Option<&mut ProducerState> {
        if self.producers.len() >= PRODUCERS_MAX && !self.producers.contains_key(&id) {
            let idle = self.producers.iter().filter(|(_, one)| one.pending == 0);
            let oldest = idle.map(|(id, one)| (one.used_at, *id)).min();
            let (_, oldest) = oldest.filter(|(used_at, _)| now.since(*used_at) >= idle_min)?;
            self.producers.remove(&oldest);
        }
        let state = self.producers.entry(id).or_default();
        state.used_at = now;
        Some(state)
    }

    /// Returns the session in which a batch must be appended, or the reason not to store it. Either way its
    /// outcome must be passed to [`Self::settle`].
    pub(in crate::broker) fn judge(
        &mut self,
        ticket: Ticket,
        stamp: Stamp,
        now: Instant,
    ) -> Result<AppendSession, PublishError> {
        let state = self.admit(stamp.producer.id, now, REPEATED_FOR);
        let state = state.ok_or(PublishError::TooManyPending)?;
        if state.pending == 0 {
            (state.appended, state.session) = (state.stored.end(), AppendSession::default());
        } else if state.session.is_broken() {
            reached!("kafka: a batch follows one that failed");
            return Err(PublishError::SessionBroken);
        }
        state.pending += 1;
        let judged = if stamp.follows(state.appended) {
            state.appended = Some((stamp.producer.epoch, stamp.last));
            Ok(state.session.clone())
        } else {
            Err(PublishError::Repeated)
        };
        self.pending.push_back((ticket, stamp));
        judged
    }

    /// Takes the next outcome of the topic, and completes it if its batch did not continue the sequence.
    pub(in crate::broker) fn settle(&mut self, key: ProducerKey, outcome: &mut PublishOutcome) {
        let Some(&(ticket, stamp)) = self.pending.front() else { return };
        if ticket != (key, outcome.sequence_id) {
            return;
        }
        self.pending.pop_front();
        let state = self.producers.entry(stamp.producer.id).or_default();
        invariant!(state.pending > 0, "an outcome of {stamp:?}, which is not pending");
        state.pending -= 1;
        match &mut outcome.result {
            Ok(_) => {
                invariant!(stamp.follows(state.stored.end()), "{stamp:?} is stored out of order");
                state.stored.add(stamp, outcome.index);
            }
            Err(error @ PublishError::Repeated) => {
                if let Some(offset) = state.stored.offset_of(stamp) {
                    reached!("kafka: a batch was stored before");
                    (outcome.index, *error) = (offset, PublishError::Duplicate);
                } else if !state.session.is_broken() {
                    let is_fenced = stamp.producer.epoch < state.stored.0;
                    *error = PublishError::OutOfSequence { is_fenced };
                }
            }
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::managed_ledger::BEFORE_ALL;

    const KEY: ProducerKey = ProducerKey(1);
    const NOW: Instant = Instant(0);

    fn stamp(id: i64, epoch: i16, sequence: i32) -> Stamp {
        Stamp { producer: ProducerEpoch { id, epoch }, first: sequence, last: sequence }
    }

    fn settle(
        table: &mut Sequences,
        result: Result<u64, PublishError>,
    ) -> Result<u64, PublishError> {
        let mut outcome = PublishOutcome {
            sequence_id: 0,
            highest_sequence_id: None,
            number: 0,
            index: result.clone().unwrap_or(0),
            appended: None,
            result: result.map(|_| BEFORE_ALL),
        };
        table.settle(KEY, &mut outcome);
        match outcome.result {
            Ok(_) | Err(PublishError::Duplicate) => Ok(outcome.index),
            Err(error) => Err(error),
        }
    }

    fn send(table: &mut Sequences, stamp: Stamp, offset: u64) -> Result<u64, PublishError> {
        let judged = table.judge((KEY, 0), stamp, NOW);
        settle(table, judged.map(|_| offset))
    }

    #[test]
    fn answers_are_kafkas_also_after_a_snapshot() {
        let mut table = Sequences::default();
        for sequence in 0..8 {
            send(&mut table, stamp(1, 0, sequence), sequence as u64).unwrap();
        }
        let mut table = Sequences::restore(&table.snapshot(NOW), NOW).unwrap();
        let refused = |is_fenced| Err(PublishError::OutOfSequence { is_fenced });
        for (stamp, answer) in [
            (stamp(1, 0, 7), Ok(7)),
            (stamp(1, 0, 3), Ok(3)),
            (stamp(1, 0, 2), refused(false)),
            (stamp(1, 0, 10), refused(false)),
            (stamp(1, 1, 5), refused(false)),
            (stamp(1, 1, 0), Ok(99)),
            (stamp(1, 0, 8), refused(true)),
            (stamp(2, 0, i32::MAX), Ok(99)),
            (stamp(2, 0, 0), Ok(99)),
        ] {
            assert_eq!(send(&mut table, stamp, 99), answer, "{stamp:?}");
        }
    }

    #[test]
    fn the_repetition_of_a_failed_batch_is_no_duplicate() {
        let (mut table, first) = (Sequences::default(), stamp(1, 0, 0));
        let session = table.judge((KEY, 0), first, NOW).unwrap();
        let repeated = table.judge((KEY, 0), first, NOW).map(|_| 0);
        session.break_off();
        let next = table.judge((KEY, 1), stamp(1, 0, 1), NOW);
        assert_eq!(next.err(), Some(PublishError::SessionBroken));
        settle(&mut table, Err(PublishError::StorageUnavailable)).unwrap_err();
        assert_eq!(settle(&mut table, repeated), Err(PublishError::Repeated));
        assert_eq!(send(&mut table, first, 4), Ok(4));
    }

    #[test]
    fn a_producer_is_not_replaced_while_it_may_repeat_a_batch() {
        let mut table = Sequences::default();
        (1..=PRODUCERS_MAX as i64).for_each(|id| table.replay(stamp(id, 0, 0), 0, NOW));
        assert_eq!(send(&mut table, stamp(0, 0, 0), 0), Err(PublishError::TooManyPending));
        assert!(table.judge((KEY, 0), stamp(0, 0, 0), NOW + REPEATED_FOR).is_ok());
        assert_eq!(table.producers.len(), PRODUCERS_MAX);
    }
}
