//! `seawall admin topics` and `seawall admin subscriptions`, with the verbs of `pulsar-admin`.

use http::Method;

use super::arguments::{
    ACTIONS, DISPATCH, FORCE, INTERVAL, LIMIT, LIMIT_TIME, NAMESPACE, PARTITIONS, PUBLISH,
    REACTION, ROLE, SIZE, SUBSCRIBE_PERIOD, SUBSCRIBE_RATE, SUBSCRIPTION, THRESHOLD, TIME, TOPIC,
    TTL, TYPE, dispatch_rate, list, option, place, publish_rate, quota, retention, subscribe_rate,
    verbs,
};
use super::verbs::{Argument, Body, Kind, Noun, Verb};

#[derive(Clone, Debug)]
pub(super) struct Topics;

impl Noun for Topics {
    fn verbs() -> Vec<Verb> {
        const MESSAGE_SIZE: Argument =
            option("max-message-size", 'm', Kind::Bytes, "Largest size; 0: that of the broker");
        let (get, set, put, delete) = (Method::GET, Method::POST, Method::PUT, Method::DELETE);
        verbs(vec![
            (
                "create",
                "Create a topic without partitions",
                &[TOPIC],
                put.clone(),
                "{topic}",
                Body::None,
            ),
            (
                "delete",
                "Delete a topic without partitions",
                &[TOPIC, FORCE],
                delete.clone(),
                "{topic}?force={force}",
                Body::None,
            ),
            (
                "create-partitioned-topic",
                "Create a partitioned topic",
                &[TOPIC, PARTITIONS],
                put.clone(),
                "{topic}/partitions",
                Body::Of("partitions"),
            ),
            (
                "update-partitioned-topic",
                "Add partitions",
                &[TOPIC, PARTITIONS],
                set.clone(),
                "{topic}/partitions",
                Body::Of("partitions"),
            ),
            (
                "get-partitioned-topic-metadata",
                "Print the number of partitions",
                &[TOPIC],
                get.clone(),
                "{topic}/partitions",
                Body::None,
            ),
            (
                "delete-partitioned-topic",
                "Delete a topic with its partitions",
                &[TOPIC, FORCE],
                delete.clone(),
                "{topic}/partitions?force={force}",
                Body::None,
            ),
            (
                "permissions",
                "Print the permissions of all roles",
                &[TOPIC],
                get.clone(),
                "{topic}/permissions",
                Body::None,
            ),
            (
                "grant-permission",
                "Set the actions that a role is permitted",
                &[TOPIC, ROLE, ACTIONS],
                set.clone(),
                "{topic}/permissions/{role}",
                Body::Made(|values| list(values, "actions")),
            ),
            (
                "revoke-permission",
                "Remove the permissions of a role",
                &[TOPIC, ROLE],
                delete.clone(),
                "{topic}/permissions/{role}",
                Body::None,
            ),
            (
                "list-partitioned-topics",
                "List the partitioned topics of a namespace",
                &[NAMESPACE],
                get.clone(),
                "persistent/{namespace}/partitioned",
                Body::None,
            ),
            (
                "partitioned-stats",
                "Print the sum over all partitions",
                &[TOPIC],
                get.clone(),
                "{topic}/partitioned-stats",
                Body::None,
            ),
            (
                "stats-internal",
                "Print ledgers and cursors",
                &[TOPIC],
                get.clone(),
                "{topic}/internalStats",
                Body::None,
            ),
            (
                "last-message-id",
                "Print the id of the last message",
                &[TOPIC],
                get.clone(),
                "{topic}/lastMessageId",
                Body::None,
            ),
            (
                "subscriptions",
                "List the subscriptions",
                &[TOPIC],
                get.clone(),
                "{topic}/subscriptions",
                Body::None,
            ),
            (
                "terminate",
                "End a topic: it takes no more messages",
                &[TOPIC],
                set.clone(),
                "{topic}/terminate",
                Body::None,
            ),
            (
                "truncate",
                "Acknowledge and delete all messages",
                &[TOPIC],
                delete.clone(),
                "{topic}/truncate",
                Body::None,
            ),
            (
                "compact",
                "Start a compaction",
                &[TOPIC],
                put.clone(),
                "{topic}/compaction",
                Body::None,
            ),
            (
                "compaction-status",
                "Print the state of compaction",
                &[TOPIC],
                get.clone(),
                "{topic}/compaction",
                Body::None,
            ),
            (
                "set-compaction-threshold",
                "Compact the topic whenever it has grown by a size",
                &[TOPIC, THRESHOLD],
                set.clone(),
                "{topic}/compactionThreshold",
                Body::Of("threshold"),
            ),
            (
                "get-message-ttl",
                "Print the time to live of messages",
                &[TOPIC],
                get.clone(),
                "{topic}/messageTTL",
                Body::None,
            ),
            (
                "set-message-ttl",
                "Set the time to live of messages",
                &[TOPIC, TTL],
                set.clone(),
                "{topic}/messageTTL",
                Body::Of("messageTTL"),
            ),
            (
                "remove-message-ttl",
                "Remove the time to live of messages",
                &[TOPIC],
                delete.clone(),
                "{topic}/messageTTL",
                Body::None,
            ),
            (
                "get-retention",
                "Print the retention of acknowledged messages",
                &[TOPIC],
                get.clone(),
                "{topic}/retention",
                Body::None,
            ),
            (
                "set-retention",
                "Keep acknowledged messages",
                &[TOPIC, TIME, SIZE],
                set.clone(),
                "{topic}/retention",
                Body::Made(retention),
            ),
            (
                "remove-retention",
                "Remove the retention of acknowledged messages",
                &[TOPIC],
                delete.clone(),
                "{topic}/retention",
                Body::None,
            ),
            (
                "get-backlog-quotas",
                "Print the backlog quotas",
                &[TOPIC],
                get.clone(),
                "{topic}/backlogQuotaMap",
                Body::None,
            ),
            (
                "set-backlog-quota",
                "Set a backlog quota",
                &[TOPIC, TYPE, LIMIT, LIMIT_TIME, REACTION],
                set.clone(),
                "{topic}/backlogQuota?backlogQuotaType={type}",
                Body::Made(quota),
            ),
            (
                "remove-backlog-quota",
                "Remove a backlog quota",
                &[TOPIC, TYPE],
                delete.clone(),
                "{topic}/backlogQuota?backlogQuotaType={type}",
                Body::None,
            ),
            (
                "get-dispatch-rate",
                "Print the limit of deliveries",
                &[TOPIC],
                get.clone(),
                "{topic}/dispatchRate",
                Body::None,
            ),
            (
                "set-dispatch-rate",
                "Limit deliveries",
                DISPATCH,
                set.clone(),
                "{topic}/dispatchRate",
                Body::Made(dispatch_rate),
            ),
            (
                "remove-dispatch-rate",
                "Remove the limit of deliveries",
                &[TOPIC],
                delete.clone(),
                "{topic}/dispatchRate",
                Body::None,
            ),
            (
                "get-subscribe-rate",
                "Print the limit of how often a consumer subscribes",
                &[TOPIC],
                get.clone(),
                "{topic}/subscribeRate",
                Body::None,
            ),
            (
                "set-subscribe-rate",
                "Set the limit of how often a consumer subscribes",
                &[TOPIC, SUBSCRIBE_RATE, SUBSCRIBE_PERIOD],
                set.clone(),
                "{topic}/subscribeRate",
                Body::Made(subscribe_rate),
            ),
            (
                "remove-subscribe-rate",
                "Remove the limit of how often a consumer subscribes",
                &[TOPIC],
                delete.clone(),
                "{topic}/subscribeRate",
                Body::None,
            ),
            (
                "get-deduplication-snapshot-interval",
                "Print the time between snapshots of deduplication",
                &[TOPIC],
                get.clone(),
                "{topic}/deduplicationSnapshotInterval",
                Body::None,
            ),
            (
                "set-deduplication-snapshot-interval",
                "Set the time between snapshots of deduplication",
                &[TOPIC, INTERVAL],
                set.clone(),
                "{topic}/deduplicationSnapshotInterval",
                Body::Of("interval"),
            ),
            (
                "remove-deduplication-snapshot-interval",
                "Remove the time between snapshots of deduplication",
                &[TOPIC],
                delete.clone(),
                "{topic}/deduplicationSnapshotInterval",
                Body::None,
            ),
            (
                "get-max-message-size",
                "Print the maximum size of a message",
                &[TOPIC],
                get.clone(),
                "{topic}/maxMessageSize",
                Body::None,
            ),
            (
                "set-max-message-size",
                "Set the maximum size of a message",
                &[TOPIC, MESSAGE_SIZE],
                set.clone(),
                "{topic}/maxMessageSize",
                Body::Of("max-message-size"),
            ),
            (
                "remove-max-message-size",
                "Remove the maximum size of a message",
                &[TOPIC],
                delete.clone(),
                "{topic}/maxMessageSize",
                Body::None,
            ),
            (
                "get-publish-rate",
                "Print the limit of publishing",
                &[TOPIC],
                get,
                "{topic}/publishRate",
                Body::None,
            ),
            (
                "set-publish-rate",
                "Limit publishing",
                PUBLISH,
                set,
                "{topic}/publishRate",
                Body::Made(publish_rate),
            ),
            (
                "remove-publish-rate",
                "Remove the limit of publishing",
                &[TOPIC],
                delete,
                "{topic}/publishRate",
                Body::None,
            ),
        ])
    }
}

/// Subscriptions are a noun of their own. `pulsar-admin` has their verbs below `topics`, where they
/// work too.
#[derive(Clone, Debug)]
pub(super) struct Subscriptions;

impl Noun for Subscriptions {
    fn verbs() -> Vec<Verb> {
        const NAME: Argument = place("subscription", Kind::Name, "Name of the subscription");
        let mut verbs = verbs(vec![(
            "why",
            "Explain why a subscription receives nothing now",
            &[TOPIC, NAME],
            Method::GET,
            "{topic}/subscription/{subscription}/why",
            Body::None,
        )]);
        verbs.extend(TopicSubscriptions::verbs());
        verbs
    }
}

/// The verbs about subscriptions that `pulsar-admin` has below `topics`.
#[derive(Clone, Debug)]
pub(super) struct TopicSubscriptions;

impl Noun for TopicSubscriptions {
    fn verbs() -> Vec<Verb> {
        const AGE: Argument = option("expireTime", 't', Kind::Seconds, "Age of the youngest one");
        const NUMBER: Argument = option("count", 'n', Kind::Number, "Number of entries");
        const SINCE: Argument =
            option("timestamp", 't', Kind::Number, "Time of the first message, in ms since 1970");
        let (set, put, delete) = (Method::POST, Method::PUT, Method::DELETE);
        verbs(vec![
            (
                "create-subscription",
                "Create a subscription after the last message",
                &[TOPIC, SUBSCRIPTION],
                put,
                "{topic}/subscription/{subscription}",
                Body::None,
            ),
            (
                "unsubscribe",
                "Delete a subscription",
                &[TOPIC, SUBSCRIPTION, FORCE],
                delete,
                "{topic}/subscription/{subscription}?force={force}",
                Body::None,
            ),
            (
                "skip",
                "Acknowledge the oldest entries",
                &[TOPIC, SUBSCRIPTION, NUMBER],
                set.clone(),
                "{topic}/subscription/{subscription}/skip/{count}",
                Body::None,
            ),
            (
                "clear-backlog",
                "Acknowledge all messages",
                &[TOPIC, SUBSCRIPTION],
                set.clone(),
                "{topic}/subscription/{subscription}/skip_all",
                Body::None,
            ),
            (
                "expire-messages",
                "Acknowledge old messages",
                &[TOPIC, SUBSCRIPTION, AGE],
                set.clone(),
                "{topic}/subscription/{subscription}/expireMessages/{expireTime}",
                Body::None,
            ),
            (
                "reset-cursor",
                "Move a subscription to a time",
                &[TOPIC, SUBSCRIPTION, SINCE],
                set,
                "{topic}/subscription/{subscription}/resetcursor/{timestamp}",
                Body::None,
            ),
        ])
    }
}
