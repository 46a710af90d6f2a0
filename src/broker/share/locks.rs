//! The records that a subscription has given to a share group, until they are finished. Pure.
//!
//! ```text
//!  available --acquire--> locked --accept, reject, or release at the delivery limit--> finished
//!      ^-- release, time-out --'
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::broker::messages::{AckTarget, Outline};
use crate::domain::{Instant, Position};
use crate::kafka_protocol::ErrorCode;

/// Chunks that wait for the last one of their message. At the limit the oldest is given up.
const CHUNKS_MAX: usize = 10_000;
/// A larger batch is acknowledged only as a whole.
pub(super) const PARTLY_MAX: u64 = 1 << 20;
/// The size of a batch on the wire beyond its stored size, at most.
const BATCH_BYTES: usize = 128;

/// The room that is left in a response, and the terms of its locks.
pub struct Appetite {
    pub records: u64,
    pub bytes: usize,
    /// True if not even the rest of a batch may exceed `records`.
    pub is_strict: bool,
    pub until: Instant,
    pub deliveries_max: i16,
}

#[derive(Debug, Default, PartialEq)]
pub struct Acquired {
    /// Offsets, with the number of this delivery.
    pub records: Vec<(Range<u64>, i16)>,
    /// The offsets of the entries that hold them, with their size.
    pub(super) reads: Vec<(Range<u64>, usize)>,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Verdict {
    /// Accepted, rejected, or there is no such record.
    Finish,
    Release,
    Renew(Instant),
}

#[derive(Clone, Copy)]
struct Lock {
    holder: u64,
    until: Instant,
    is_last_delivery: bool,
}

/// Consecutive records of one entry in the same state.
#[derive(Clone, Copy)]
struct Run {
    end: u64,
    /// The first offset of the entry.
    entry: u64,
    deliveries: i16,
    lock: Option<Lock>,
}

struct Entry {
    position: Position,
    end: u64,
    bytes: usize,
    /// The earlier chunks of its message.
    chunks: Vec<Position>,
}

#[derive(Default)]
pub(super) struct Locks {
    /// Both by their first offsets.
    entries: BTreeMap<u64, Entry>,
    runs: BTreeMap<u64, Run>,
    /// Records without a lock.
    pub(super) available: u64,
    /// Records that the subscription may still give.
    permits: i64,
    chunks: BTreeMap<Position, Option<u32>>,
    /// Entries with newly finished records.
    progressed: BTreeSet<u64>,
}

impl Locks {
    /// Takes an entry from the subscription.
    pub(super) fn add(&mut self, outline: Outline) {
        let Outline { position, indexes, ack_set, attributes, bytes } = outline;
        let open = open_ranges(indexes.clone(), ack_set);
        let count: u64 = open.iter().map(|range| range.end - range.start).sum();
        self.permits -= count as i64;
        if attributes.is_partial() {
            self.chunks.insert(position, attributes.part_of);
            return;
        }
        // An aborted transaction of a Pulsar consumer makes the subscription give an entry again.
        for first in self.cut(&indexes) {
            self.remove(first);
        }
        let mut chunks = self.entries.remove(&indexes.start).map_or(Vec::new(), |old| old.chunks);
        if attributes.part_of.is_some() {
            let own = self.chunks.iter().filter(|(_, of)| **of == attributes.part_of);
            chunks.extend(own.map(|(position, _)| *position));
            self.chunks.retain(|_, of| *of != attributes.part_of);
        }
        for Range { start, end } in open {
            self.runs.insert(start, Run { end, entry: indexes.start, deliveries: 0, lock: None });
        }
        self.available += count;
        let entry = Entry { position, end: indexes.end, bytes: bytes + BATCH_BYTES, chunks };
        self.entries.insert(indexes.start, entry);
    }

    /// Returns the permits that the subscription needs to make this many records available.
    pub(super) fn order(&mut self, wanted: u64) -> u32 {
        if self.available >= wanted {
            return 0;
        }
        let more = ((wanted - self.available) as i64 - self.permits).clamp(0, u32::MAX.into());
        self.permits += more;
        more as u32
    }

    /// Splits runs at the ends of a range, and returns those within it.
    fn cut(&mut self, offsets: &Range<u64>) -> Vec<u64> {
        for at in [offsets.start, offsets.end] {
            if let Some((_, run)) = self.runs.range_mut(..at).next_back()
                && run.end > at
            {
                let rest = *run;
                run.end = at;
                self.runs.insert(at, rest);
            }
        }
        self.runs.range(offsets.clone()).map(|(first, _)| *first).collect()
    }

    fn remove(&mut self, first: u64) {
        if let Some(run) = self.runs.remove(&first) {
            self.available -= if run.lock.is_none() { run.end - first } else { 0 };
            self.progressed.insert(run.entry);
        }
    }

    /// Locks the first available records for a holder.
    pub(super) fn acquire(&mut self, holder: u64, appetite: &mut Appetite) -> Acquired {
        let (mut acquired, mut next) = (Acquired::default(), 0);
        while appetite.records > 0
            && appetite.bytes > 0
            && let Some((&first, &run)) = self.runs.range(next..).find(|(_, it)| it.lock.is_none())
        {
            let deliveries = run.deliveries + 1;
            let is_last_delivery = deliveries >= appetite.deliveries_max;
            // A record that makes its consumers fail must not take its neighbours with it.
            if is_last_delivery && next > 0 {
                break;
            }
            next = match (is_last_delivery, appetite.is_strict) {
                (true, _) => first + 1,
                (false, true) => run.end.min(first + appetite.records),
                (false, false) => run.end,
            };
            self.cut(&(first..next));
            let lock = Some(Lock { holder, until: appetite.until, is_last_delivery });
            self.runs.insert(first, Run { end: next, deliveries, lock, ..run });
            self.available -= next - first;
            let left = appetite.records.saturating_sub(next - first);
            appetite.records = if is_last_delivery { 0 } else { left };
            match acquired.records.last_mut() {
                Some((last, count)) if last.end == first && *count == deliveries => last.end = next,
                _ => acquired.records.push((first..next, deliveries)),
            }
            let entry = &self.entries[&run.entry];
            match acquired.reads.last_mut() {
                Some((last, _)) if last.end == entry.end => continue,
                Some((last, bytes)) if last.end == run.entry => {
                    (last.end, *bytes) = (entry.end, *bytes + entry.bytes);
                }
                _ => acquired.reads.push((run.entry..entry.end, entry.bytes)),
            }
            appetite.bytes = appetite.bytes.saturating_sub(entry.bytes);
        }
        acquired
    }

    /// Undoes the acquisition of records that were not sent.
    pub(super) fn take_back(&mut self, holder: u64, offsets: &Range<u64>) {
        for first in self.cut(offsets) {
            if let Some(run) = self.runs.get_mut(&first)
                && run.lock.take_if(|lock| lock.holder == holder).is_some()
            {
                run.deliveries -= 1;
                self.available += run.end - first;
            }
        }
    }

    /// Applies verdicts about ascending ranges: all, or none if the holder lacks a lock.
    pub(super) fn judge(
        &mut self,
        holder: u64,
        verdicts: &[(Range<u64>, Verdict)],
    ) -> Result<(), ErrorCode> {
        for (offsets, _) in verdicts {
            let runs = self.runs.range(..offsets.end).rev();
            let runs = runs.take_while(|(_, run)| run.end > offsets.start);
            let held = runs.filter(|(_, run)| run.lock.is_some_and(|lock| lock.holder == holder));
            let held =
                held.map(|(first, run)| run.end.min(offsets.end) - offsets.start.max(*first));
            if held.sum::<u64>() < offsets.end - offsets.start {
                return Err(ErrorCode::INVALID_RECORD_STATE);
            }
        }
        for (offsets, verdict) in verdicts {
            self.cut(offsets).into_iter().for_each(|first| self.apply(first, *verdict));
        }
        Ok(())
    }

    fn apply(&mut self, first: u64, verdict: Verdict) {
        let Some(run) = self.runs.get_mut(&first) else { return };
        match (verdict, &mut run.lock) {
            (Verdict::Renew(until), Some(lock)) => lock.until = until,
            (Verdict::Release, Some(lock)) if !lock.is_last_delivery => {
                run.lock = None;
                self.available += run.end - first;
            }
            _ => self.remove(first),
        }
    }

    /// Releases the locks that `ends` selects by holder and time.
    pub(super) fn release(&mut self, ends: &dyn Fn(u64, Instant) -> bool) {
        let runs = self.runs.iter();
        let runs = runs.filter(|(_, run)| run.lock.is_some_and(|it| ends(it.holder, it.until)));
        for first in runs.map(|(first, _)| *first).collect::<Vec<_>>() {
            self.apply(first, Verdict::Release);
        }
    }

    /// Finishes the available records before an offset, which are deleted.
    pub(super) fn skip_to(&mut self, offset: u64) {
        for first in self.cut(&(0..offset)) {
            if self.runs[&first].lock.is_none() {
                self.remove(first);
            }
        }
    }

    pub(super) fn has_locks(&self) -> bool {
        self.runs.values().any(|run| run.lock.is_some())
    }

    pub(super) fn has_deliveries(&self) -> bool {
        self.runs.values().any(|run| run.deliveries > 0)
    }

    /// Returns the acknowledgements for the records that were finished since the last call.
    pub(super) fn take_acks(&mut self) -> Vec<AckTarget> {
        let (mut acks, whole) = (Vec::new(), |position| AckTarget { position, ack_set: None });
        while self.chunks.len() > CHUNKS_MAX {
            acks.extend(self.chunks.pop_first().map(|(position, _)| whole(position)));
        }
        for first in std::mem::take(&mut self.progressed) {
            let Some(entry) = self.entries.get(&first) else { continue };
            let open = self.runs.range(first..entry.end);
            if open.clone().next().is_none() {
                acks.extend(entry.chunks.iter().copied().chain([entry.position]).map(whole));
                self.entries.remove(&first);
            } else if entry.end - first <= PARTLY_MAX {
                let mut places = open.flat_map(|(start, run)| start - first..run.end - first);
                acks.push(AckTarget { position: entry.position, ack_set: Some(bits(&mut places)) });
            }
        }
        acks
    }
}

/// Returns the bit set with these ascending places.
pub(super) fn bits(places: &mut dyn Iterator<Item = u64>) -> Vec<u64> {
    let mut words = Vec::new();
    for place in places {
        words.resize(place as usize / 64 + 1, 0);
        words[place as usize / 64] |= 1 << (place % 64);
    }
    words
}

fn open_ranges(indexes: Range<u64>, ack_set: Option<Vec<u64>>) -> Vec<Range<u64>> {
    let Some(words) = ack_set else { return vec![indexes] };
    let bits = words.iter().flat_map(|word| (0..64).map(move |bit| word >> bit & 1 == 1));
    let mut ranges: Vec<Range<u64>> = Vec::new();
    for (index, _) in indexes.zip(bits).filter(|(_, is_open)| *is_open) {
        match ranges.last_mut() {
            Some(last) if last.end == index => last.end += 1,
            _ => ranges.push(index..index + 1),
        }
    }
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{EntryAttributes, EntryId, LedgerId};

    const POSITION: Position = Position::new(LedgerId(1), EntryId(0));

    /// Returns locks with one batch of the offsets 10 to 13.
    fn batch(ack_set: Option<Vec<u64>>) -> Locks {
        let (mut locks, attributes) = (Locks::default(), EntryAttributes::default());
        locks.add(Outline { position: POSITION, indexes: 10..14, ack_set, attributes, bytes: 1 });
        locks
    }

    fn acquire(locks: &mut Locks, holder: u64, records: u64) -> Vec<(Range<u64>, i16)> {
        let until = Instant(30);
        let mut room = Appetite { records, bytes: 999, is_strict: true, until, deliveries_max: 2 };
        locks.acquire(holder, &mut room).records
    }

    #[test]
    fn a_record_is_locked_for_one_holder_until_it_is_finished() {
        let mut locks = batch(Some(vec![0b1101]));
        assert_eq!(acquire(&mut locks, 1, 2), [(10..11, 1), (12..13, 1)]);
        assert_eq!(acquire(&mut locks, 2, 9), [(13..14, 1)]);
        let refused = locks.judge(1, &[(10..11, Verdict::Finish), (12..14, Verdict::Finish)]);
        assert_eq!((refused, locks.take_acks()), (Err(ErrorCode::INVALID_RECORD_STATE), vec![]));
        locks.judge(1, &[(10..11, Verdict::Finish), (12..13, Verdict::Release)]).unwrap();
        assert_eq!(locks.take_acks()[0].ack_set, Some(vec![0b1100]));
        assert_eq!(acquire(&mut locks, 2, 9), [(12..13, 2)]);
        locks.judge(2, &[(12..14, Verdict::Finish)]).unwrap();
        assert_eq!(locks.take_acks(), [AckTarget { position: POSITION, ack_set: None }]);
        assert!(locks.entries.is_empty() && locks.available == 0);
    }

    #[test]
    fn locks_time_out_and_the_last_delivery_is_of_one_record() {
        let mut locks = batch(None);
        acquire(&mut locks, 1, 9);
        locks.take_back(1, &(10..14));
        assert_eq!(acquire(&mut locks, 1, 9), [(10..14, 1)]);
        locks.judge(1, &[(10..11, Verdict::Renew(Instant(60)))]).unwrap();
        locks.release(&|_, until| until <= Instant(30));
        assert_eq!(acquire(&mut locks, 2, 9), [(11..12, 2)]);
        locks.release(&|holder, _| holder == 2);
        assert_eq!(locks.take_acks()[0].ack_set, Some(vec![0b1101]));
        assert_eq!((locks.order(2), locks.order(3), locks.order(3)), (0, 5, 0));
    }
}
