//! The part of a topic's policies that only Kafka's clients set (`src/broker/kafka/configs.rs`).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::storage::Retention;
use super::values::Policies;

/// Kafka's default: seven days, whether anybody has read the messages or not.
const RETENTION: Retention = Retention { minutes: 7 * 24 * 60, mebibytes: -1 };

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KafkaPolicies {
    /// True if a Kafka client has created the topic.
    pub is_native: bool,
    /// Values by Kafka's names. One that has a policy of its own counts only while that agrees with it.
    pub configs: BTreeMap<String, String>,
}

impl Policies {
    pub(in crate::broker) const CLEANUP_POLICY: &str = "cleanup.policy";

    /// Returns the policies in force for a topic that sets these. Kafka's consumers have no subscriptions, so
    /// their topics do not inherit the rules that delete what no subscription needs.
    pub(in crate::broker) fn over_namespace(&self, mut namespace: Self) -> Self {
        if self.kafka.as_ref().is_some_and(|kafka| kafka.is_native) {
            namespace.inactive_topics = None;
            if namespace.retention.unwrap_or_default() == Retention::default() {
                namespace.retention = Some(RETENTION);
            }
        }
        self.over(&namespace)
    }

    /// Returns whether the result of a compaction takes the place of the log, as in Kafka. Pulsar's compaction
    /// leaves the log to retention.
    pub(in crate::broker) fn compaction_replaces_log(&self) -> bool {
        self.compacts_at().is_some()
            && self.kafka_config(Self::CLEANUP_POLICY).is_some_and(|text| text.contains("compact"))
    }

    /// Returns a value as a Kafka client has set it.
    pub(in crate::broker) fn kafka_config(&self, name: &str) -> Option<&str> {
        self.kafka.as_ref()?.configs.get(name).map(String::as_str)
    }
}
