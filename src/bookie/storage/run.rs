//! Runs: consecutive entries of one ledger in one stretch of an entry log or a journal file. The
//! index holds one key per run.

use bytes::{BufMut, Bytes, BytesMut};
use prost::encoding::{decode_varint, encode_varint};

use crate::bookie::journal::JournalFileId;
use crate::bookie::record::{u32_at, u64_at};
use crate::domain::{EntryId, LedgerId};

/// A run stores the offset of every eighth entry, so that reading an entry reads at most a few
/// others.
const RUN_STRIDE: i64 = 8;
/// The length, gaps included, at which a run is closed; one disk read of a catch-up reader.
const RUN_BYTES_MAX: u64 = 1024 * 1024;
/// Records that were read stay in their buffer if the gaps between them are at most this part of them.
const GAPS_PART: usize = 8;
const FIXED_BYTES: usize = 36;
const KEY_BYTES: usize = 17;
pub(super) const RUN_KEY: u8 = b'r';

/// A run of entries.
///
/// Key: `r`, ledger, first entry (big-endian, so that keys sort by number). Value, little-endian:
/// i64 entry id of the first record of the stretch; i64 end; u64 log; u64 offset; u32 length; then
/// u32 offsets of every [`RUN_STRIDE`]th record, the first being 0. When entries are stored again,
/// the older run is trimmed and not rewritten: its first entry can lie after the stretch's first
/// record, and its end before the last record.
///
/// In a journal file other bytes lie between the records. Lengths and strides do not count these
/// gaps. They are stored before the strides, as varints: their number, then for each the bytes of
/// records since the previous gap and its own length.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::bookie) struct Run {
    pub ledger: LedgerId,
    pub first: EntryId,
    /// The first entry after the run.
    pub end: EntryId,
    /// The entry of the stretch's first record.
    pub base: EntryId,
    pub log: u64,
    /// The offset of the stretch in the log.
    pub offset: u64,
    /// The length of the stretch in bytes.
    pub length: u32,
    /// The offset of every [`RUN_STRIDE`]th record, relative to the stretch.
    pub strides: Vec<u32>,
    pub gaps: Vec<Gap>,
}

/// Foreign bytes in a stretch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::bookie) struct Gap {
    /// The bytes of the stretch's records before the gap.
    at: u32,
    /// The length of this gap and all earlier ones.
    skipped: u32,
}

fn encode_gaps(gaps: &[Gap], out: &mut BytesMut) {
    encode_varint(gaps.len() as u64, out);
    let mut last = Gap::default();
    for gap in gaps {
        encode_varint(u64::from(gap.at - last.at), out);
        encode_varint(u64::from(gap.skipped - last.skipped), out);
        last = *gap;
    }
}

fn decode_gaps(bytes: &mut &[u8]) -> Option<Vec<Gap>> {
    let mut number = || u32::try_from(decode_varint(bytes).ok()?).ok();
    let (mut gaps, mut gap) = (Vec::new(), Gap::default());
    for _ in 0..number()? {
        gap.at = gap.at.checked_add(number()?)?;
        gap.skipped = gap.skipped.checked_add(number()?)?;
        gaps.push(gap);
    }
    Some(gaps)
}

/// Returns the key of a run that starts with this entry.
pub(super) fn run_key(ledger: LedgerId, first: EntryId) -> Bytes {
    let mut key = BytesMut::with_capacity(KEY_BYTES);
    key.put_u8(RUN_KEY);
    key.put_u64(ledger.0);
    key.put_u64(u64::try_from(first.0).unwrap_or(0));
    key.freeze()
}

impl Run {
    /// Encodes the run as an index pair.
    pub fn encode(&self) -> (Bytes, Bytes) {
        let mut value = BytesMut::with_capacity(FIXED_BYTES + 4 * self.strides.len());
        value.put_i64_le(self.base.0);
        value.put_i64_le(self.end.0);
        value.put_u64_le(self.log);
        value.put_u64_le(self.offset);
        value.put_u32_le(self.length);
        if self.is_in_journal() {
            encode_gaps(&self.gaps, &mut value);
        }
        for stride in &self.strides {
            value.put_u32_le(*stride);
        }
        (run_key(self.ledger, self.first), value.freeze())
    }

    /// Decodes an index pair; returns `None` if the pair is malformed.
    pub fn decode(key: &[u8], value: &[u8]) -> Option<Self> {
        if key.len() != KEY_BYTES || key[0] != RUN_KEY || value.len() < FIXED_BYTES {
            return None;
        }
        let ledger = u64::from_be_bytes(key[1..9].try_into().ok()?);
        let first = u64::from_be_bytes(key[9..17].try_into().ok()?);
        let (log, mut rest) = (u64_at(value, 16), &value[FIXED_BYTES..]);
        let gaps =
            if log >= JournalFileId::FIRST_LOG { decode_gaps(&mut rest)? } else { Vec::new() };
        let strides = rest.chunks_exact(4).map(|four| u32_at(four, 0)).collect();
        let run = Self {
            ledger: LedgerId(ledger),
            first: EntryId(i64::try_from(first).ok()?),
            base: EntryId(u64_at(value, 0) as i64),
            end: EntryId(u64_at(value, 8) as i64),
            log,
            offset: u64_at(value, 24),
            length: u32_at(value, 32),
            strides,
            gaps,
        };
        let sound = run.base <= run.first && run.first < run.end && !run.strides.is_empty();
        sound.then_some(run)
    }

    pub fn holds(&self, ledger: LedgerId, entry: EntryId) -> bool {
        self.ledger == ledger && self.first <= entry && entry < self.end
    }

    pub const fn is_in_journal(&self) -> bool {
        self.log >= JournalFileId::FIRST_LOG
    }

    /// Returns the offset in the log of a byte of the stretch's records.
    pub fn offset_of(&self, at: u32) -> u64 {
        let before = &self.gaps[..self.gaps.partition_point(|gap| gap.at <= at)];
        self.offset + u64::from(at) + before.last().map_or(0, |gap| u64::from(gap.skipped))
    }

    /// Returns the offset in the log at which the stretch ends.
    pub fn end_offset(&self) -> u64 {
        self.offset_of(self.length)
    }

    /// Returns the records from `start` to `end` in pieces, given the bytes of the log between their
    /// offsets. They are copied if the gaps are large, so that they do not keep foreign bytes in memory.
    pub fn without_gaps(&self, start: u32, end: u32, read: &Bytes) -> Vec<Bytes> {
        let (origin, mut from) = (self.offset_of(start), start);
        let cuts = self.gaps.iter().map(|gap| gap.at).filter(|at| start < *at && *at < end);
        let piece = |to: u32| {
            let at = (self.offset_of(from) - origin) as usize;
            let length = (to - std::mem::replace(&mut from, to)) as usize;
            // If the file is too short, the caller finds a record missing.
            read.slice(at.min(read.len())..(at + length).min(read.len()))
        };
        let pieces: Vec<Bytes> = cuts.chain([end]).map(piece).collect();
        let length = (end - start) as usize;
        match read.len() > length + length / GAPS_PART {
            true => vec![pieces.concat().into()],
            false => pieces,
        }
    }

    /// Chooses the part of the stretch to read for entries from `entry` on: about `bytes_max`
    /// bytes, always including `entry`. Returns the offset in the stretch, the length, and the
    /// entry of the first record.
    pub fn part(&self, entry: EntryId, entries_max: u32, bytes_max: u64) -> (u32, u32, EntryId) {
        let ordinal = entry.0 - self.base.0;
        let stride = usize::try_from(ordinal / RUN_STRIDE).unwrap_or(0).min(self.strides.len() - 1);
        let start = self.strides[stride];
        let last = ordinal.saturating_add(i64::from(entries_max)).min(self.end.0 - self.base.0);
        let mut end = self.length;
        for (later, offset) in self.strides.iter().enumerate().skip(stride + 1) {
            // The previous stride covers all requested entries.
            if later as i64 * RUN_STRIDE >= last || u64::from(*offset - start) >= bytes_max {
                end = *offset;
                break;
            }
        }
        (start, end.saturating_sub(start), EntryId(self.base.0 + stride as i64 * RUN_STRIDE))
    }
}

/// Combines consecutive records into runs.
#[derive(Default)]
pub(in crate::bookie) struct RunBuilder {
    open: Option<Run>,
    done: Vec<Run>,
}

impl RunBuilder {
    /// Adds a record of `length` bytes at `offset` of a log.
    pub fn record(&mut self, ledger: LedgerId, entry: EntryId, log: u64, offset: u64, length: u32) {
        if let Some(run) = &mut self.open {
            let end = run.end_offset();
            let follows = run.ledger == ledger
                && run.end == entry
                && run.log == log
                && (end == offset || (end < offset && run.is_in_journal()))
                && offset - run.offset < RUN_BYTES_MAX;
            if follows {
                if end < offset {
                    let skipped = (offset - run.offset) as u32 - run.length;
                    run.gaps.push(Gap { at: run.length, skipped });
                }
                if (entry.0 - run.base.0) % RUN_STRIDE == 0 {
                    run.strides.push(run.length);
                }
                run.end = entry.next();
                run.length += length;
                return;
            }
        }
        let run = Run {
            ledger,
            first: entry,
            end: entry.next(),
            base: entry,
            log,
            offset,
            length,
            strides: vec![0],
            gaps: Vec::new(),
        };
        self.done.extend(self.open.replace(run));
    }

    /// Returns all runs and clears the builder.
    pub fn finish(&mut self) -> Vec<Run> {
        self.done.extend(self.open.take());
        std::mem::take(&mut self.done)
    }

    /// Returns the number of completed runs.
    pub fn closed(&self) -> usize {
        self.done.len()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn parts_of_a_journal_file_are_read_without_gaps(
            records in prop::collection::vec((prop_oneof![Just(0), 1..60_000_usize], 1..300_usize), 1..100),
            entries_max in 1..40_u32,
        ) {
            let log = JournalFileId { journal: 2, file: 9 }.log();
            let (mut file, mut builder) = (Vec::new(), RunBuilder::default());
            let record = |entry: usize| vec![entry as u8; records[entry].1];
            for (entry, (gap, length)) in records.iter().enumerate() {
                file.extend(vec![u8::MAX; *gap]);
                builder.record(LedgerId(1), EntryId(entry as i64), log, file.len() as u64, *length as u32);
                file.extend(record(entry));
            }
            let file = Bytes::from(file);
            for run in builder.finish() {
                let (key, value) = run.encode();
                prop_assert_eq!(Run::decode(&key, &value), Some(run.clone()));
                for entry in (run.first.0..run.end.0).step_by(5) {
                    let (start, length, first) = run.part(EntryId(entry), entries_max, u64::MAX);
                    let end = start + length;
                    let read = file.slice(run.offset_of(start) as usize..run.offset_of(end) as usize);
                    let all: Vec<_> = (first.0 as usize..run.end.0 as usize).map(record).collect();
                    prop_assert_eq!(&run.without_gaps(start, end, &read).concat()[..], &all.concat()[..length as usize]);
                }
            }
        }
    }

    #[test]
    fn parts_hold_the_entry_and_stay_near_the_limit() {
        let mut builder = RunBuilder::default();
        for entry in 0..100 {
            let offset = 64 + u64::try_from(entry).unwrap() * 100;
            builder.record(LedgerId(1), EntryId(10 + entry), 3, offset, 100);
        }
        let runs = builder.finish();
        assert_eq!(runs.len(), 1);
        let (key, value) = runs[0].encode();
        assert_eq!(Run::decode(&key, &value).as_ref(), Some(&runs[0]));
        let (start, length, first) = runs[0].part(EntryId(30), 1, 1);
        assert_eq!((start, length, first), (1600, 800, EntryId(26)));
        let (start, length, _) = runs[0].part(EntryId(109), 10, 1_000_000);
        assert_eq!((start, length), (9600, 400));
        let (start, length, _) = runs[0].part(EntryId(10), 1000, u64::MAX);
        assert_eq!((start, length), (0, 10_000));
    }
}
