//! Arguments and request bodies shared by the verbs of several nouns.

use http::Method;
use serde_json::{Value, json};

use super::verbs::{Argument, Body, Kind, Values, Verb};

pub(super) const fn place(name: &'static str, kind: Kind, help: &'static str) -> Argument {
    Argument { name, short: None, kind, is_optional: false, help }
}

pub(super) const fn option(
    name: &'static str,
    short: char,
    kind: Kind,
    help: &'static str,
) -> Argument {
    Argument { name, short: Some(short), kind, is_optional: false, help }
}

pub(super) const fn optional(
    name: &'static str,
    short: char,
    kind: Kind,
    help: &'static str,
) -> Argument {
    Argument { name, short: Some(short), kind, is_optional: true, help }
}

pub(super) const TOPIC: Argument =
    place("topic", Kind::Topic, "Topic name, short or fully qualified");
pub(super) const NAMESPACE: Argument =
    place("namespace", Kind::Namespace, "Namespace as tenant/namespace");
pub(super) const TENANT: Argument = place("tenant", Kind::Name, "Name of the tenant");
pub(super) const SUBSCRIPTION: Argument =
    option("subscription", 's', Kind::Text, "Name of the subscription");
pub(super) const PARTITIONS: Argument =
    option("partitions", 'p', Kind::Number, "Number of partitions");
pub(super) const FORCE: Argument = place("force", Kind::Flag, "Delete it even if it is in use");

pub(super) type Row = (&'static str, &'static str, &'static [Argument], Method, &'static str, Body);

pub(super) fn verbs(rows: Vec<Row>) -> Vec<Verb> {
    let verb = |(name, about, arguments, method, path, body)| Verb {
        name,
        about,
        arguments,
        method,
        path,
        body,
    };
    rows.into_iter().map(verb).collect()
}

/// Returns an object of the given fields, each with the value of an argument. Missing ones get −1,
/// which is no limit.
pub(super) fn limits(values: &Values, fields: &[(&str, &str)]) -> Value {
    let value = |name: &str| values.get(name).cloned().unwrap_or(json!(-1));
    fields
        .iter()
        .map(|(field, name)| ((*field).to_owned(), value(name)))
        .collect::<serde_json::Map<_, _>>()
        .into()
}

pub(super) fn retention(values: &Values) -> Value {
    let mut body =
        limits(values, &[("retentionTimeInMinutes", "time"), ("retentionSizeInMB", "size")]);
    if let Some(bytes) = body["retentionSizeInMB"].as_i64().filter(|bytes| *bytes > 0) {
        body["retentionSizeInMB"] = ((bytes + (1 << 20) - 1) >> 20).into();
    }
    body
}

pub(super) fn quota(values: &Values) -> Value {
    let mut body = limits(values, &[("limitSize", "limit"), ("limitTime", "limitTime")]);
    body["policy"] = values.get("policy").cloned().unwrap_or_default();
    body
}

pub(super) fn dispatch_rate(values: &Values) -> Value {
    let mut body = limits(
        values,
        &[
            ("dispatchThrottlingRateInMsg", "msg-dispatch-rate"),
            ("dispatchThrottlingRateInByte", "byte-dispatch-rate"),
        ],
    );
    body["ratePeriodInSecond"] = 1.into();
    body
}

pub(super) fn publish_rate(values: &Values) -> Value {
    limits(
        values,
        &[
            ("publishThrottlingRateInMsg", "msg-publish-rate"),
            ("publishThrottlingRateInByte", "byte-publish-rate"),
        ],
    )
}

pub(super) fn subscribe_rate(values: &Values) -> Value {
    let mut body = limits(values, &[("subscribeThrottlingRatePerConsumer", "subscribe-rate")]);
    if let Some(seconds) = values.get("subscribe-rate-period") {
        body["ratePeriodInSecond"] = seconds.clone();
    }
    body
}

/// Returns the elements of an argument that are separated by commas.
pub(super) fn list(values: &Values, name: &str) -> Value {
    let text = values.get(name).and_then(Value::as_str).unwrap_or_default();
    let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
    parts.map(Value::from).collect()
}

pub(super) const ROLE: Argument = option("role", 'r', Kind::Text, "Name of the role");
pub(super) const ACTIONS: Argument =
    option("actions", 'a', Kind::Text, "produce, consume or both, separated by a comma");

pub(super) const TIME: Argument =
    optional("time", 't', Kind::Minutes, "For how long; -1: without a limit");
pub(super) const SIZE: Argument =
    optional("size", 's', Kind::Bytes, "Up to which size; -1: without a limit");
pub(super) const LIMIT: Argument =
    optional("limit", 'l', Kind::Bytes, "Largest size of the backlog");
pub(super) const LIMIT_TIME: Argument = Argument {
    name: "limitTime",
    short: None,
    kind: Kind::Seconds,
    is_optional: true,
    help: "Greatest age of a message",
};
pub(super) const REACTION: Argument = option(
    "policy",
    'p',
    Kind::Text,
    "producer_request_hold, producer_exception or consumer_backlog_eviction",
);
pub(super) const TYPE: Argument =
    option("type", 't', Kind::Text, "destination_storage or message_age");
pub(super) const THRESHOLD: Argument =
    option("threshold", 't', Kind::Bytes, "Size by which a topic grows; 0: never");
pub(super) const TTL: Argument =
    option("messageTTL", 't', Kind::Seconds, "Age at which messages expire");
pub(super) const DISPATCH: &[Argument] = &[
    TOPIC,
    optional("msg-dispatch-rate", 'm', Kind::Number, "Messages per second"),
    optional("byte-dispatch-rate", 'b', Kind::Bytes, "Bytes per second"),
];
pub(super) const PUBLISH: &[Argument] = &[
    TOPIC,
    optional("msg-publish-rate", 'm', Kind::Number, "Messages per second"),
    optional("byte-publish-rate", 'b', Kind::Bytes, "Bytes per second"),
];
pub(super) const SUBSCRIBE_RATE: Argument =
    option("subscribe-rate", 'r', Kind::Number, "Times per period; -1: without a limit");
pub(super) const SUBSCRIBE_PERIOD: Argument =
    optional("subscribe-rate-period", 'p', Kind::Number, "Period in seconds; 30 if left out");
pub(super) const INTERVAL: Argument =
    option("interval", 'i', Kind::Number, "Seconds; 0: by the number of messages only");
pub(super) const COUNT: Argument =
    option("count", 'c', Kind::Number, "Largest number; 0: without a limit");

const fn limit(name: &'static str, kind: Kind, help: &'static str) -> Argument {
    Argument { name, short: None, kind, is_optional: true, help }
}

pub(super) const QUOTA: &[Argument] = &[
    TENANT,
    limit("namespaces", Kind::Number, "Most namespaces"),
    limit("topics", Kind::Number, "Most topics, each partition counted"),
    limit("stored-bytes", Kind::Bytes, "Largest size of all messages, counting one copy"),
    limit("producers", Kind::Number, "Most producers connected to one broker"),
    limit("consumers", Kind::Number, "Most consumers connected to one broker"),
    limit("messages-per-second", Kind::Number, "Messages published to one broker per second"),
    limit("bytes-per-second", Kind::Bytes, "Bytes published to one broker per second"),
];

pub(super) fn tenant_quota(values: &Values) -> Value {
    let fields = [
        ("namespaces", "namespaces"),
        ("topics", "topics"),
        ("stored-bytes", "storedBytes"),
        ("producers", "producers"),
        ("consumers", "consumers"),
        ("messages-per-second", "messagesPerSecond"),
        ("bytes-per-second", "bytesPerSecond"),
    ];
    let given = fields.iter().filter_map(|(name, field)| {
        values.get(name).map(|value| ((*field).to_owned(), value.clone()))
    });
    given.collect::<serde_json::Map<_, _>>().into()
}
