//! The metadata store: a small, linearizable, ordered key-value store with versions,
//! compare-and-set, watches without gaps, and sessions. `consensus` orders the changes of a group
//! of members, `replicated` runs a member, and `store` is the state they replicate.

mod backup;
mod cluster_id;
/// The consensus state machine; performs no effects itself.
pub mod consensus;
mod contract;
mod durable;
mod follow;
mod pages;
mod remote;
mod replicated;
mod restore;
mod server;
/// The replicated state machine; performs no effects itself.
pub mod store;
mod wire;

#[cfg(test)]
mod restore_tests;
#[cfg(test)]
mod service_tests;

pub use backup::{BackupError, BackupInfo, back_up};
pub use cluster_id::cluster_id;
pub use contract::{
    Expect, Metadata, MetadataClient, MetadataError, Revision, SessionId, Versioned, WatchEvent,
    WatchStream,
};
pub use durable::MetadataStartError;
pub use follow::{Followed, Follower};
pub use pages::Pages;
pub use remote::{
    GroupMember, MembershipAdmin, MetadataGroup, RemoteMetadata, RemoteMetadataConfig,
};
pub use replicated::{
    MemberLimits, MemberObserver, MemberServer, MemberStatus, MemberStep, MembersServer,
    MembersService, Observer, ReplicatedConfig, ReplicatedMetadata,
};
pub use restore::{RestoreError, RestoreOptions, RestoreRecord, restore};
pub use server::{MetadataServer, MetadataService};
