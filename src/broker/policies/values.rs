//! The policies and their JSON form, which is Pulsar's.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::kafka::KafkaPolicies;
use super::rates::{DispatchRate, PublishRate, SubscribeRate};
use super::storage::{BacklogQuota, InactiveTopics, Persistence, Retention};
use crate::access::{Permissions, SubscriptionAuthMode};
use crate::broker::schema::{CompatibilityStrategy, SchemaRules};

/// Defines [`Policies`]: each policy with its documentation, its name in JSON and its type.
macro_rules! policies {
    ($($(#[doc = $doc:literal])* $field:ident as $name:literal: $type:ty,)*) => {
        /// The policies set at one level. `None` leaves the decision to the level below.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        pub struct Policies {
            $(
                $(#[doc = $doc])*
                #[serde(rename = $name, default, skip_serializing_if = "Option::is_none")]
                pub $field: Option<$type>,
            )*
        }

        impl Policies {
            /// The names of all policies.
            pub const NAMES: &[&str] = &[$($name),*];

            /// Returns these policies, completed by those of the level below.
            pub fn over(&self, below: &Self) -> Self {
                Self { $($field: self.$field.clone().or_else(|| below.$field.clone()),)* }
            }
        }
    };
}

policies! {
    /// Creation of topics on first use.
    auto_topic_creation as "autoTopicCreationOverride": AutoTopicCreation,
    /// Creation of subscriptions on first use.
    auto_subscription_creation as "autoSubscriptionCreationOverride": AutoSubscriptionCreation,
    /// Connected producers of a topic; 0 for no limit.
    producers_max as "max_producers_per_topic": u32,
    /// Connected consumers of a topic; 0 for no limit.
    consumers_max as "max_consumers_per_topic": u32,
    /// Connected consumers of a subscription; 0 for no limit.
    consumers_per_subscription_max as "max_consumers_per_subscription": u32,
    /// Subscriptions of a topic; 0 for no limit.
    subscriptions_max as "max_subscriptions_per_topic": u32,
    /// Topics of a namespace, partitions included; 0 for no limit.
    topics_max as "max_topics_per_namespace": u32,
    /// Time to live of messages, in seconds; 0 for no limit.
    message_ttl as "message_ttl_in_seconds": u32,
    /// The time and size for which acknowledged messages are kept.
    retention as "retention_policies": Retention,
    /// The bound of the size of unacknowledged messages.
    backlog_size_quota as "backlog_size_quota": BacklogQuota,
    /// The bound of the age of unacknowledged messages.
    backlog_age_quota as "backlog_age_quota": BacklogQuota,
    /// The size by which a topic grows before it is compacted, in bytes; 0 for never.
    compaction_threshold as "compaction_threshold": u64,
    /// Time without a consumer after which a subscription is deleted, in minutes; 0 for never.
    subscription_expiration as "subscription_expiration_time_minutes": u32,
    /// Deletion of topics without clients.
    inactive_topics as "inactive_topic_policies": InactiveTopics,
    /// The rate at which messages of a topic are delivered.
    dispatch_rate as "topicDispatchRate": DispatchRate,
    /// The rate at which messages of each subscription are delivered.
    subscription_dispatch_rate as "subscriptionDispatchRate": DispatchRate,
    /// The rate at which a topic accepts messages.
    publish_rate as "publishMaxMessageRate": PublishRate,
    /// The rate at which each consumer may subscribe to a topic.
    subscribe_rate as "clusterSubscribeRate": SubscribeRate,
    /// The size of an entry with its metadata, in bytes; 0 for no limit.
    message_bytes_max as "maxMessageSize": u32,
    /// True if producers must encrypt their messages.
    encryption_required as "encryption_required": bool,
    /// Messages that a consumer of a Shared or Key_Shared subscription may hold unacknowledged; 0 for no
    /// limit.
    unacked_per_consumer_max as "max_unacked_messages_per_consumer": u32,
    /// Messages that the consumers of a Shared or Key_Shared subscription may hold unacknowledged
    /// together; 0 for no limit.
    unacked_per_subscription_max as "max_unacked_messages_per_subscription": u32,
    /// The replication of new ledgers.
    persistence as "persistence": Persistence,
    /// Delivery of messages at a time that producers choose.
    delayed_delivery as "delayed_delivery_policies": DelayedDelivery,
    /// The rule by which the schemas of a topic may change.
    schema_compatibility as "schema_compatibility_strategy": CompatibilityStrategy,
    /// True if producers and consumers may add schemas.
    schema_auto_update as "is_allow_auto_update_schema": bool,
    /// True if topics with a schema refuse producers without one.
    schema_enforced as "schema_validation_enforced": bool,
    /// True if a message that its producer repeats is stored once.
    deduplication as "deduplicationEnabled": bool,
    /// Time after which deduplication stores its next snapshot, in seconds; 0 for never by time.
    snapshot_interval as "deduplicationSnapshotIntervalSeconds": u32,
    /// The rule for the names of the subscriptions that a role may use.
    subscription_mode as "subscription_auth_mode": SubscriptionAuthMode,
    /// The roles that may use the namespace or topic.
    permissions as "auth_policies": Permissions,
    /// The configuration of a topic by Kafka's clients.
    kafka as "kafka": Box<KafkaPolicies>,
    /// Free text for the users of the namespace or topic.
    properties as "properties": BTreeMap<String, String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TopicType {
    Partitioned,
    NonPartitioned,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AutoTopicCreation {
    pub allow_auto_topic_creation: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic_type: Option<TopicType>,
    /// Partitions of a new partitioned topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_num_partitions: Option<u32>,
}

/// Delivery of messages at a time that producers choose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DelayedDelivery {
    /// False: messages are delivered at once.
    pub active: bool,
    /// The precision that is asked for, in milliseconds. The broker is as precise as it can be.
    #[serde(default)]
    pub tick_time: u64,
    /// Not supported: the longest delay that producers may choose.
    #[serde(default)]
    pub max_delivery_delay_in_millis: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AutoSubscriptionCreation {
    pub allow_auto_subscription_creation: bool,
}

impl Policies {
    /// Returns the reason these policies cannot be honoured, if there is one.
    pub fn problem(&self) -> Option<String> {
        if let Some(creation) = self.auto_topic_creation {
            let is_partitioned = creation.topic_type == Some(TopicType::Partitioned);
            let count = creation.default_num_partitions;
            if creation.allow_auto_topic_creation && is_partitioned && count.is_none_or(|n| n == 0)
            {
                let rule = "defaultNumPartitions must be at least 1 for the type partitioned";
                return Some(rule.to_owned());
            }
        }
        if self.delayed_delivery.is_some_and(|delayed| delayed.max_delivery_delay_in_millis > 0) {
            return Some("maxDeliveryDelayInMillis is not supported".to_owned());
        }
        self.storage_problem().or_else(|| self.rate_problem())
    }

    /// Returns whether messages are delivered at the time that their producers chose.
    pub(in crate::broker) fn delays(&self) -> bool {
        self.delayed_delivery.is_none_or(|delayed| delayed.active)
    }

    /// Returns whether topics are created on first use, and the number of their partitions: `None`
    /// for topics without partitions.
    pub(in crate::broker) fn topics_on_first_use(&self) -> (bool, Option<u32>) {
        let Some(creation) = self.auto_topic_creation else { return (true, None) };
        let partitions = creation
            .default_num_partitions
            .filter(|_| creation.topic_type == Some(TopicType::Partitioned));
        (creation.allow_auto_topic_creation, partitions)
    }

    /// Returns the rules for the schemas of a topic.
    pub(in crate::broker) fn schema_rules(&self) -> SchemaRules {
        let rules = SchemaRules::default();
        SchemaRules {
            strategy: self.schema_compatibility.unwrap_or(rules.strategy),
            may_add: self.schema_auto_update.unwrap_or(rules.may_add),
            is_enforced: self.schema_enforced.unwrap_or(rules.is_enforced),
        }
    }

    /// Returns the number of messages that a consumer may hold unacknowledged, if it is set.
    pub(in crate::broker) fn unacked_max(&self) -> Option<u32> {
        self.unacked_per_consumer_max.map(or_unlimited)
    }

    /// Returns the number of messages that the consumers of a subscription may hold unacknowledged, if it
    /// is set.
    pub(in crate::broker) fn unacked_total_max(&self) -> Option<u32> {
        self.unacked_per_subscription_max.map(or_unlimited)
    }

    /// Returns whether durable subscriptions are created on first use.
    pub(in crate::broker) fn subscriptions_on_first_use(&self) -> bool {
        self.auto_subscription_creation
            .is_none_or(|creation| creation.allow_auto_subscription_creation)
    }
}

/// Returns a limit, where 0 means no limit.
const fn or_unlimited(max: u32) -> u32 {
    if max == 0 { u32::MAX } else { max }
}

/// Returns whether `count` has reached a limit, where 0 means no limit.
pub(in crate::broker) fn is_reached(limit: Option<u32>, count: usize) -> bool {
    limit.is_some_and(|limit| limit > 0 && count >= limit as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_is_over_its_namespace() {
        let namespace =
            Policies { producers_max: Some(3), consumers_max: Some(4), ..Policies::default() };
        let topic = Policies { producers_max: Some(0), ..Policies::default() };
        let together = topic.over(&namespace);
        assert_eq!((together.producers_max, together.consumers_max), (Some(0), Some(4)));
        assert!(!is_reached(together.producers_max, 100), "0 is no limit");
        assert!(is_reached(together.consumers_max, 4) && !is_reached(together.consumers_max, 3));
    }

    #[test]
    fn policies_have_pulsars_json() {
        let text = r#"{"autoTopicCreationOverride":{"allowAutoTopicCreation":true,"topicType":"partitioned","defaultNumPartitions":4},"max_producers_per_topic":2}"#;
        let policies: Policies = serde_json::from_str(text).unwrap();
        assert_eq!(policies.topics_on_first_use(), (true, Some(4)));
        assert_eq!(serde_json::to_string(&policies).unwrap(), text);
        assert!(Policies::NAMES.contains(&"max_producers_per_topic"));
    }
}
