//! Errors of a start from damaged files.

use std::path::PathBuf;

use crate::runtime::DiskError;

/// The reason the store must not start.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MetadataStartError {
    /// Snapshot or log is damaged in a way a crash cannot explain, or a part of the log is missing.
    #[error("corrupt metadata in {file}: {detail}")]
    Corrupt { file: String, detail: String },
    /// A member that is not the only founder would start without the data of the standalone node.
    #[error(
        "{} holds the metadata of a standalone node: start this node as the only founder of its \
         group, then add the other members", .0.display()
    )]
    FormerStandalone(PathBuf),
    /// A version before the migration wrote to a folder of its own beside the one of the group.
    #[error(
        "both {} (written by an older version) and {} hold metadata: move one of them out of the \
         data folder, and keep it until you have checked that no topic is missing", .former.display(), .current.display()
    )]
    TwoStores { former: PathBuf, current: PathBuf },
    /// A member that joins a running group is sent that group's state.
    #[error(
        "a backup was restored into this folder, and this node does not found a group: set \
         `metadata.founders`. To join a running group instead, rename this node's `metadata-group`, \
         which holds only the backup"
    )]
    RestoredWithoutFounders,
    /// The folder's log would be taken for that of another member, or of another group.
    #[error(
        "this folder belongs to member {found} of a metadata group, and `metadata.member` is \
         {configured}: correct the setting, or set `data` to an empty directory for a new member. Keep \
         this one: it may hold the only copy of messages"
    )]
    OtherMember { found: u64, configured: u64 },
    /// A node that was not configured as a member would take part under the wrong id.
    #[error(
        "this folder belongs to a metadata group with members {0:?}: set `metadata.member` to the id of \
         this node"
    )]
    HasOtherMembers(Vec<u64>),
    #[error(transparent)]
    Disk(#[from] DiskError),
}

impl MetadataStartError {
    pub(in crate::metadata) fn corrupt(file: &str, detail: impl std::fmt::Display) -> Self {
        Self::Corrupt { file: file.to_owned(), detail: detail.to_string() }
    }
}
