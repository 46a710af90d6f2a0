//! A member of the metadata group: consensus orders the changes; each member keeps log and snapshot
//! on its own disk and applies committed changes to its own copy of the store.

mod applying;
mod codec;
mod config;
mod contact;
mod driver;
mod handle;
mod identity;
mod members;
mod migration;
mod observer;
mod peer;
mod request;
mod service;
mod shared;
mod snapshots;
mod sole_voter;
mod storage;
mod waiters;

#[cfg(test)]
mod tests;

pub use config::{MemberLimits, ReplicatedConfig};
pub use handle::ReplicatedMetadata;
pub(super) use handle::StoreWatch;
pub(super) use identity::FolderContent;
pub use members::{MemberStep, MembersServer, MembersService};
pub use observer::{MemberObserver, Observer};
pub use service::MemberServer;
pub use shared::MemberStatus;
