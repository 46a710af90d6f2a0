//! Kafka's groups: members, assignments and committed offsets (`docs/internals/kafka_groups.md`).

mod assignor;
mod classic;
mod coordinator;
mod describe;
mod embedded;
mod lag;
mod machine;
mod migration;
mod offsets;
mod reconcile;
mod record;
mod requests;
mod sessions;
mod state;
#[cfg(test)]
mod tests;

pub use classic::Joining;
pub(super) use coordinator::GroupCoordinators;
pub use coordinator::GroupHandle;
pub use embedded::Subscription;
pub use lag::GroupLag;
pub use reconcile::{Beat, BeatAnswer};
pub use record::{Interest, Kind, Offset, Slot, TopicShape, by_topic};
pub use state::{Answer, Client, Group, MEMBERS_MAX, Sender};
