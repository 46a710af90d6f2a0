//! Kafka's groups: members, assignments and committed offsets (`docs/internals/kafka_groups.md`).

mod assignor;
mod classic;
mod coordinator;
mod describe;
mod embedded;
mod machine;
mod migration;
mod offsets;
mod reconcile;
mod record;
mod requests;
mod sessions;
mod state;

pub use classic::Joining;
pub(super) use coordinator::GroupCoordinators;
pub use coordinator::GroupHandle;
pub use embedded::Subscription;
pub use reconcile::{Beat, BeatAnswer};
pub use record::{Interest, Kind, Offset, Slot, TopicShape, by_topic};
pub use state::{Answer, Client, Group, Sender};
