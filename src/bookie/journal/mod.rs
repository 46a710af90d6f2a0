//! The journal: every acknowledged entry is written and synced here first, and stays until it is
//! deleted or the entry log holds it too.

mod files;
mod group;
mod position;
mod queue;
mod replay;
mod writer;

pub(super) use files::{JournalFiles, journal_file_id, journal_file_name};
pub(super) use group::{
    GROUP_ALIGNMENT, GROUP_HEADER_BYTES, GroupDamage, GroupHeader, ParsedGroup, parse_group,
};
pub(super) use position::{JournalFileId, JournalPosition, JournalPositions};
pub(super) use queue::{AddItem, JournalItem, JournalQueue, LedgerItem, batch_bytes};
pub(super) use replay::{ReplayError, ReplayRecord, ReplayTarget, Replayed, Window, replay};
pub(super) use writer::JournalWriter;
