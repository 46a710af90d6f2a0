//! The checkpoint at the beginning of a segment, and the way from a segment's entries back to the table.
//! Pure.

use bytes::Bytes;
use prost::Message;

use super::format::{Change, Checkpoint, CheckpointPart, LedgerRuns, Place, to_entries};
use super::rows::Rows;
use super::runs::Run;
use super::table::Table;
use crate::domain::LedgerId;

/// Returns the entries of a table's checkpoint: at least one.
pub(super) fn checkpoint(table: &Table, entry_bytes: usize) -> Vec<Bytes> {
    let numbers = |Run { place, end }: &Run| [place.segment, place.entry, place.bytes, *end];
    let ledgers = table.ledgers.iter().map(|(ledger, runs)| LedgerRuns {
        ledger: *ledger,
        runs: runs.all().iter().flat_map(numbers).collect(),
    });
    let whole = Checkpoint {
        segments: table.segments.clone(),
        rows: table.rows.stored().map(<[u8]>::to_vec).collect(),
        ledgers: ledgers.collect(),
    };
    let (mut rest, mut entries) = (Bytes::from(whole.encode_to_vec()), Vec::new());
    while entries.is_empty() || !rest.is_empty() {
        let content = rest.split_to(entry_bytes.min(rest.len()));
        let part = CheckpointPart { content, is_last: rest.is_empty() };
        entries.extend(to_entries(&[&Change::Checkpoint(part)]));
    }
    entries
}

fn restore(bytes: &[u8]) -> Result<Table, String> {
    let whole = Checkpoint::decode(bytes).map_err(|error| error.to_string())?;
    let rows = Rows::from_stored(whole.rows).ok_or("a malformed row in a checkpoint")?;
    let run = |&[segment, entry, bytes, end]: &[u32; 4]| Run {
        place: Place { segment, entry, bytes },
        end,
    };
    let runs = whole.ledgers.iter().map(|ledger| ledger.runs.len() / 4).sum();
    let ledgers = whole.ledgers.into_iter().map(|LedgerRuns { ledger, runs }| {
        (ledger, runs.as_chunks().0.iter().map(run).collect::<Vec<_>>().into())
    });
    Ok(Table { segments: whole.segments, entries: 0, rows, ledgers: ledgers.collect(), runs })
}

/// A table that is being made from the entries of a segment.
pub(super) enum Replay {
    Checkpoint { ledger: LedgerId, content: Vec<u8>, entries: u32, bytes: u64 },
    Changes(Table),
}

impl Replay {
    pub(super) const fn of(ledger: LedgerId) -> Self {
        Self::Checkpoint { ledger, content: Vec::new(), entries: 0, bytes: 0 }
    }

    /// Takes the next entry.
    pub(super) fn take(&mut self, entry: &Bytes) -> Result<(), String> {
        match (&mut *self, Change::from_entry(entry)?) {
            (Self::Checkpoint { ledger, content, entries, bytes }, Change::Checkpoint(part)) => {
                content.extend_from_slice(&part.content);
                *entries += 1;
                *bytes += entry.len() as u64;
                if part.is_last {
                    let mut table = restore(content)?;
                    table.begin_segment(*ledger, *entries, *bytes);
                    *self = Self::Changes(table);
                }
            }
            (Self::Checkpoint { .. }, _) | (Self::Changes(_), Change::Checkpoint(_)) => {
                return Err("a checkpoint and changes are mixed".to_owned());
            }
            // One without an effect had none at its writer either.
            (Self::Changes(table), change) => _ = table.apply(&change),
        }
        Ok(())
    }

    pub(super) fn finish(self) -> Result<Table, String> {
        match self {
            Self::Checkpoint { .. } => Err("its checkpoint is incomplete".to_owned()),
            Self::Changes(table) => Ok(table),
        }
    }
}
