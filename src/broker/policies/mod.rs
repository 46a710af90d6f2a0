//! Policies of namespaces and topics. A policy set on a topic has precedence over the one of its
//! namespace, and that over the broker's settings. A partition has the policies of its topic.
//!
//! | key | content |
//! | --- | --- |
//! | `/policies/namespace/<tenant>/<namespace>` | policies set on a namespace, as JSON |
//! | `/policies/topic/<full name>` | policies set on a topic |
//!
//! Every broker keeps all records in memory and follows their changes. Before something is deleted
//! because of a policy, the records are read from metadata, so that a policy holds from the moment
//! its change was answered.

mod defaults;
mod kafka;
mod rates;
mod storage;
mod store;
mod values;

pub use defaults::PolicyDefaults;
pub use storage::{BacklogQuota, InactiveTopicMode, QuotaReaction, Retention};
pub(in crate::broker) use store::TopicPolicies;
pub use store::{PolicyLevel, PolicyStore};
pub use values::Policies;
pub(in crate::broker) use values::is_reached;
