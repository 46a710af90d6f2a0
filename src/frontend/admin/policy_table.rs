//! The policies that have routes: their paths, and their fields in the JSON of policies.

use super::table::{POST, PUT, Verb};

/// A policy and its paths below a namespace and below a topic. An empty path: not offered there.
pub(super) struct Policy {
    pub(super) field: &'static str,
    pub(super) namespace: &'static str,
    pub(super) topic: &'static str,
    /// The method that sets it.
    pub(super) write: Verb,
    pub(super) summary: &'static str,
    /// An example of its value.
    pub(super) example: &'static str,
}

pub(super) const TTL: &str = "message_ttl_in_seconds";
pub(super) const PROPERTIES: &str = "properties";
pub(super) const SCHEMA_STRATEGY: &str = "schema_compatibility_strategy";
pub(super) const SCHEMA_AUTO_UPDATE: &str = "is_allow_auto_update_schema";
const DEDUPLICATION: &str = "deduplicationEnabled";
pub(super) const SCHEMA_ENFORCED: &str = "schema_validation_enforced";
pub(super) const ENCRYPTION: &str = "encryption_required";
pub(super) const AUTH_MODE: &str = "subscription_auth_mode";
pub(super) const MESSAGE_SIZE: &str = "maxMessageSize";
pub(super) const SNAPSHOT_INTERVAL: &str = "deduplicationSnapshotIntervalSeconds";
const THRESHOLD: &str = "the size by which a topic grows before it is compacted, in bytes";
pub(super) const DISPATCH_RATE: &str = r#"{"dispatchThrottlingRateInMsg": 1000,
    "dispatchThrottlingRateInByte": -1, "ratePeriodInSecond": 1}"#;

pub(super) const POLICIES: &[Policy] = &[
    Policy {
        field: TTL,
        namespace: "messageTTL",
        topic: "messageTTL",
        write: POST,
        summary: "the time to live of messages, in seconds",
        example: "3600",
    },
    Policy {
        field: "retention_policies",
        namespace: "retention",
        topic: "retention",
        write: POST,
        summary: "the time and size for which acknowledged messages are kept",
        example: r#"{"retentionTimeInMinutes": 60, "retentionSizeInMB": -1}"#,
    },
    Policy {
        field: "topicDispatchRate",
        namespace: "dispatchRate",
        topic: "dispatchRate",
        write: POST,
        summary: "the rate at which messages of a topic are delivered",
        example: DISPATCH_RATE,
    },
    Policy {
        field: "subscriptionDispatchRate",
        namespace: "subscriptionDispatchRate",
        topic: "subscriptionDispatchRate",
        write: POST,
        summary: "the rate at which messages of each subscription are delivered",
        example: DISPATCH_RATE,
    },
    Policy {
        field: "publishMaxMessageRate",
        namespace: "publishRate",
        topic: "publishRate",
        write: POST,
        summary: "the rate at which a topic accepts messages",
        example: r#"{"publishThrottlingRateInMsg": 1000, "publishThrottlingRateInByte": -1}"#,
    },
    Policy {
        field: "compaction_threshold",
        namespace: "compactionThreshold",
        topic: "",
        write: PUT,
        summary: THRESHOLD,
        example: "104857600",
    },
    Policy {
        field: "compaction_threshold",
        namespace: "",
        topic: "compactionThreshold",
        write: POST,
        summary: THRESHOLD,
        example: "104857600",
    },
    Policy {
        field: "subscription_expiration_time_minutes",
        namespace: "subscriptionExpirationTime",
        topic: "",
        write: POST,
        summary: "the time without a consumer after which a subscription is deleted, in minutes",
        example: "1440",
    },
    Policy {
        field: "inactive_topic_policies",
        namespace: "inactiveTopicPolicies",
        topic: "inactiveTopicPolicies",
        write: POST,
        summary: "the deletion of topics without clients",
        example: r#"{"inactiveTopicDeleteMode": "delete_when_no_subscriptions",
            "maxInactiveDurationSeconds": 3600, "deleteWhileInactive": true}"#,
    },
    Policy {
        field: "autoTopicCreationOverride",
        namespace: "autoTopicCreation",
        topic: "",
        write: POST,
        summary: "the creation of topics on first use",
        example: r#"{"allowAutoTopicCreation": true, "topicType": "partitioned", "defaultNumPartitions": 4}"#,
    },
    Policy {
        field: "autoSubscriptionCreationOverride",
        namespace: "autoSubscriptionCreation",
        topic: "autoSubscriptionCreation",
        write: POST,
        summary: "the creation of subscriptions on first use",
        example: r#"{"allowAutoSubscriptionCreation": true}"#,
    },
    Policy {
        field: "max_producers_per_topic",
        namespace: "maxProducersPerTopic",
        topic: "maxProducers",
        write: POST,
        summary: "the maximum number of connected producers of a topic",
        example: "10",
    },
    Policy {
        field: "max_consumers_per_topic",
        namespace: "maxConsumersPerTopic",
        topic: "maxConsumers",
        write: POST,
        summary: "the maximum number of connected consumers of a topic",
        example: "10",
    },
    Policy {
        field: "max_consumers_per_subscription",
        namespace: "maxConsumersPerSubscription",
        topic: "maxConsumersPerSubscription",
        write: POST,
        summary: "the maximum number of connected consumers of a subscription",
        example: "10",
    },
    Policy {
        field: "max_subscriptions_per_topic",
        namespace: "maxSubscriptionsPerTopic",
        topic: "maxSubscriptionsPerTopic",
        write: POST,
        summary: "the maximum number of subscriptions of a topic",
        example: "10",
    },
    Policy {
        field: "max_topics_per_namespace",
        namespace: "maxTopicsPerNamespace",
        topic: "",
        write: POST,
        summary: "the maximum number of topics of the namespace",
        example: "1000",
    },
    Policy {
        field: "max_unacked_messages_per_consumer",
        namespace: "maxUnackedMessagesPerConsumer",
        topic: "maxUnackedMessagesOnConsumer",
        write: POST,
        summary: "the maximum number of unacknowledged messages of a consumer",
        example: "50000",
    },
    Policy {
        field: "max_unacked_messages_per_subscription",
        namespace: "maxUnackedMessagesPerSubscription",
        topic: "maxUnackedMessagesOnSubscription",
        write: POST,
        summary: "the maximum number of unacknowledged messages of a subscription",
        example: "200000",
    },
    Policy {
        field: "persistence",
        namespace: "persistence",
        topic: "persistence",
        write: POST,
        summary: "the replication of new ledgers",
        example: r#"{"bookkeeperEnsemble": 3, "bookkeeperWriteQuorum": 3, "bookkeeperAckQuorum": 2}"#,
    },
    Policy {
        field: "delayed_delivery_policies",
        namespace: "delayedDelivery",
        topic: "delayedDelivery",
        write: POST,
        summary: "whether messages are delivered at the time that producers choose",
        example: r#"{"active": true, "tickTime": 1000}"#,
    },
    Policy {
        field: SCHEMA_STRATEGY,
        namespace: "schemaCompatibilityStrategy",
        topic: "schemaCompatibilityStrategy",
        write: PUT,
        summary: "the rule by which the schemas of a topic may change",
        example: r#""BACKWARD""#,
    },
    Policy {
        field: SCHEMA_AUTO_UPDATE,
        namespace: "isAllowAutoUpdateSchema",
        topic: "",
        write: POST,
        summary: "whether producers and consumers may add schemas",
        example: "true",
    },
    Policy {
        field: SCHEMA_ENFORCED,
        namespace: "schemaValidationEnforced",
        topic: "schemaValidationEnforced",
        write: POST,
        summary: "whether topics with a schema refuse producers without one",
        example: "true",
    },
    Policy {
        field: DEDUPLICATION,
        namespace: "deduplication",
        topic: "deduplicationEnabled",
        write: POST,
        summary: "whether messages that their producers repeat are stored only once",
        example: "true",
    },
    Policy {
        field: SNAPSHOT_INTERVAL,
        namespace: "deduplicationSnapshotInterval",
        topic: "deduplicationSnapshotInterval",
        write: POST,
        summary: "the time between snapshots of deduplication, in seconds",
        example: "120",
    },
    Policy {
        field: "clusterSubscribeRate",
        namespace: "subscribeRate",
        topic: "subscribeRate",
        write: POST,
        summary: "the rate at which each consumer may subscribe",
        example: r#"{"subscribeThrottlingRatePerConsumer": 10, "ratePeriodInSecond": 30}"#,
    },
    Policy {
        field: MESSAGE_SIZE,
        namespace: "",
        topic: "maxMessageSize",
        write: POST,
        summary: "the maximum size of a message or batch, in bytes",
        example: "65536",
    },
    Policy {
        field: ENCRYPTION,
        namespace: "encryptionRequired",
        topic: "",
        write: POST,
        summary: "whether producers must encrypt their messages",
        example: "true",
    },
    Policy {
        field: AUTH_MODE,
        namespace: "subscriptionAuthMode",
        topic: "",
        write: POST,
        summary: "whether names of subscriptions must begin with the role: Prefix or None",
        example: r#""None""#,
    },
    Policy {
        field: PROPERTIES,
        namespace: "properties",
        topic: "properties",
        write: PUT,
        summary: "the properties, free text for users",
        example: r#"{"team": "billing"}"#,
    },
];
