//! Topics as Kafka's clients see them (`docs/internals/kafka.md`). An offset is the index of a message in
//! its topic. Entries are stored as their producers sent them, and converted when the other protocol reads.

mod access;
mod administration;
mod batch_rules;
pub mod config_table;
mod configs;
mod from_pulsar;
mod group_configs;
mod partition;
pub(in crate::broker) mod sequences;
pub(in crate::broker) mod to_pulsar;
mod topics;

pub use batch_rules::BatchRules;
pub use configs::{ConfigValues, ShownConfig, TopicConfigs};
pub use group_configs::GroupConfigs;
pub use partition::{Fetched, Partition, TimedOffset};
pub use topics::KafkaTopic;
