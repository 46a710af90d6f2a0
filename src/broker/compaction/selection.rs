//! The parts of the log that belong to the result of a compaction.

use super::contents::{Contents, contents, without_others};
use super::newest::{NewestMessages, Verdict};
use super::records;
use crate::broker::entry_header::EntryHeader;
use crate::broker::managed_ledger::{KeptEntry, ManagedLedger, ManagedLedgerError};

fn failed(error: impl std::fmt::Display) -> ManagedLedgerError {
    ManagedLedgerError::Storage(format!("compaction: {error}"))
}

/// An entry with the keys of its messages.
pub(super) struct Opened {
    pub(super) entry: KeptEntry,
    pub(super) contents: Contents,
    client_bytes: bytes::Bytes,
    is_kafka: bool,
}

impl Opened {
    /// Returns `None` for an entry that no consumer gets: the end of a transaction, a message of an aborted one,
    /// or one before `first_index`, which is given under Kafka's rules.
    pub(super) fn of(
        ledger: &ManagedLedger,
        entry: KeptEntry,
        first_index: Option<u64>,
    ) -> Result<Option<Self>, ManagedLedgerError> {
        let reads_up_to = ledger.context().config.formats.reads_up_to;
        let (header, client_bytes) =
            EntryHeader::split(entry.stored.clone(), reads_up_to).map_err(failed)?;
        let is_deleted = first_index
            .is_some_and(|first| header.first_index + u64::from(header.message_count) <= first);
        if is_deleted || ledger.hides(entry.position, &header.attributes) {
            return Ok(None);
        }
        let is_kafka = header.attributes.is_kafka;
        let contents = match is_kafka {
            true => records::contents(&client_bytes).unwrap_or(Contents::Unreadable),
            false => contents(&client_bytes, first_index.is_some()),
        };
        Ok(Some(Self { entry, contents, client_bytes, is_kafka }))
    }
}

/// Returns the part of an entry that belongs to the result, and the number of messages removed from it.
pub(super) fn select(
    newest: &NewestMessages,
    Opened { mut entry, contents, client_bytes, is_kafka }: Opened,
) -> Result<(Option<KeptEntry>, u64), ManagedLedgerError> {
    let count = contents.count();
    match newest.verdict(entry.position, &contents) {
        Verdict::Nothing => Ok((None, count)),
        Verdict::Whole => Ok((Some(entry), 0)),
        Verdict::Part(kept) => {
            let rest = match is_kafka {
                true => records::without_others(&client_bytes, &kept).map_err(failed)?,
                false => without_others(&client_bytes, &kept).map_err(failed)?,
            };
            let header = entry.stored.len() - client_bytes.len();
            let mut stored = bytes::BytesMut::with_capacity(header + rest.len());
            stored.extend_from_slice(&entry.stored[..header]);
            stored.extend_from_slice(&rest);
            entry.stored = stored.freeze();
            entry.kept = vec![0; kept.len().div_ceil(64)];
            for (index, _) in kept.iter().enumerate().filter(|(_, is_kept)| **is_kept) {
                entry.kept[index / 64] |= 1 << (index % 64);
            }
            let left = kept.iter().filter(|is_kept| **is_kept).count();
            Ok((Some(entry), count - left as u64))
        }
    }
}
