//! `seawall admin tenants` and `seawall admin namespaces`, with the verbs of `pulsar-admin`.

use http::Method;
use serde_json::json;

use super::arguments::{
    ACTIONS, COUNT, FORCE, INTERVAL, LIMIT, LIMIT_TIME, NAMESPACE, QUOTA, REACTION, ROLE, SIZE,
    SUBSCRIBE_PERIOD, SUBSCRIBE_RATE, SUBSCRIPTION, TENANT, THRESHOLD, TIME, TTL, TYPE, list,
    option, optional, place, quota, retention, subscribe_rate, tenant_quota, verbs,
};
use super::verbs::{Argument, Body, Kind, Noun, Values, Verb};

#[derive(Clone, Debug)]
pub(super) struct Tenants;

impl Noun for Tenants {
    fn verbs() -> Vec<Verb> {
        const CLUSTER: Argument =
            option("allowed-clusters", 'c', Kind::Text, "Name of the cluster");
        const ADMINS: Argument = optional(
            "admin-roles",
            'r',
            Kind::Text,
            "Roles of administrators, separated by commas",
        );
        let settings = |values: &Values| {
            json!({
                "allowedClusters": [values["allowed-clusters"]],
                "adminRoles": list(values, "admin-roles"),
            })
        };
        verbs(vec![
            ("list", "List the tenants", &[], Method::GET, "tenants", Body::None),
            (
                "get",
                "Print the settings of a tenant",
                &[TENANT],
                Method::GET,
                "tenants/{tenant}",
                Body::None,
            ),
            (
                "create",
                "Create a tenant",
                &[TENANT, CLUSTER, ADMINS],
                Method::PUT,
                "tenants/{tenant}",
                Body::Made(settings),
            ),
            (
                "update",
                "Replace the settings of a tenant",
                &[TENANT, CLUSTER, ADMINS],
                Method::POST,
                "tenants/{tenant}",
                Body::Made(settings),
            ),
            (
                "delete",
                "Delete a tenant",
                &[TENANT, FORCE],
                Method::DELETE,
                "tenants/{tenant}?force={force}",
                Body::None,
            ),
            (
                "get-quota",
                "Print the quota of a tenant",
                &[TENANT],
                Method::GET,
                "tenants/{tenant}/quota",
                Body::None,
            ),
            (
                "set-quota",
                "Replace the quota of a tenant. What is left out has no limit",
                QUOTA,
                Method::POST,
                "tenants/{tenant}/quota",
                Body::Made(tenant_quota),
            ),
            (
                "remove-quota",
                "Lift the quota of a tenant",
                &[TENANT],
                Method::DELETE,
                "tenants/{tenant}/quota",
                Body::None,
            ),
            (
                "usage",
                "Print what a tenant uses of its quota",
                &[TENANT],
                Method::GET,
                "tenants/{tenant}/usage",
                Body::None,
            ),
        ])
    }
}

#[derive(Clone, Debug)]
pub(super) struct Namespaces;

impl Noun for Namespaces {
    fn verbs() -> Vec<Verb> {
        const BUNDLES: Argument = optional("bundles", 'b', Kind::Number, "Number of bundles");
        const BUNDLE: Argument =
            option("bundle", 'b', Kind::Text, "Its range, such as 0x00000000_0x40000000");
        const ROLES: Argument =
            option("roles", 'r', Kind::Text, "Names of roles, separated by commas");
        const DISABLE: Argument = place("disable", Kind::Flag, "Stop requiring it");
        const ENABLE: Argument = place("enable", Kind::Flag, "Require it; the default");
        const MODE: Argument = option(
            "subscription-auth-mode",
            'm',
            Kind::Text,
            "Prefix (begin with the role) or None",
        );
        let (get, set, put, delete) = (Method::GET, Method::POST, Method::PUT, Method::DELETE);
        let created =
            |values: &Values| json!({ "bundles": { "numBundles": values.get("bundles") } });
        verbs(vec![
            (
                "list",
                "List the namespaces of a tenant",
                &[TENANT],
                get.clone(),
                "namespaces/{tenant}",
                Body::None,
            ),
            (
                "create",
                "Create a namespace",
                &[NAMESPACE, BUNDLES],
                put.clone(),
                "namespaces/{namespace}",
                Body::Made(created),
            ),
            (
                "delete",
                "Delete a namespace",
                &[NAMESPACE, FORCE],
                delete.clone(),
                "namespaces/{namespace}?force={force}",
                Body::None,
            ),
            (
                "policies",
                "Print all policies of a namespace",
                &[NAMESPACE],
                get.clone(),
                "namespaces/{namespace}",
                Body::None,
            ),
            (
                "topics",
                "List the topics of a namespace",
                &[NAMESPACE],
                get.clone(),
                "namespaces/{namespace}/topics",
                Body::None,
            ),
            (
                "bundles",
                "Print the bundles of a namespace",
                &[NAMESPACE],
                get.clone(),
                "namespaces/{namespace}/bundles",
                Body::None,
            ),
            (
                "split-bundle",
                "Split a bundle into halves",
                &[NAMESPACE, BUNDLE],
                put.clone(),
                "namespaces/{namespace}/{bundle}/split",
                Body::None,
            ),
            (
                "merge-bundle",
                "Join a bundle and the next one",
                &[NAMESPACE, BUNDLE],
                put.clone(),
                "namespaces/{namespace}/{bundle}/merge",
                Body::None,
            ),
            (
                "unload",
                "Close all topics; clients open them again",
                &[NAMESPACE],
                put.clone(),
                "namespaces/{namespace}/unload",
                Body::None,
            ),
            (
                "clear-backlog",
                "Acknowledge all messages of all topics",
                &[NAMESPACE],
                set.clone(),
                "namespaces/{namespace}/clearBacklog",
                Body::None,
            ),
            (
                "permissions",
                "Print the permissions of all roles",
                &[NAMESPACE],
                get.clone(),
                "namespaces/{namespace}/permissions",
                Body::None,
            ),
            (
                "grant-permission",
                "Set the actions that a role is permitted",
                &[NAMESPACE, ROLE, ACTIONS],
                set.clone(),
                "namespaces/{namespace}/permissions/{role}",
                Body::Made(|values| list(values, "actions")),
            ),
            (
                "revoke-permission",
                "Remove the permissions of a role",
                &[NAMESPACE, ROLE],
                delete.clone(),
                "namespaces/{namespace}/permissions/{role}",
                Body::None,
            ),
            (
                "subscription-permission",
                "Print the subscriptions that only some roles may use",
                &[NAMESPACE],
                get.clone(),
                "namespaces/{namespace}/permissions/subscription",
                Body::None,
            ),
            (
                "grant-subscription-permission",
                "Add roles that may use the subscriptions of one name; others may no longer",
                &[NAMESPACE, SUBSCRIPTION, ROLES],
                set.clone(),
                "namespaces/{namespace}/permissions/subscription/{subscription}",
                Body::Made(|values| list(values, "roles")),
            ),
            (
                "revoke-subscription-permission",
                "Remove a role from those of a subscription",
                &[NAMESPACE, SUBSCRIPTION, ROLE],
                delete.clone(),
                "namespaces/{namespace}/permissions/{subscription}/{role}",
                Body::None,
            ),
            (
                "get-message-ttl",
                "Print the time to live of messages",
                &[NAMESPACE],
                get.clone(),
                "namespaces/{namespace}/messageTTL",
                Body::None,
            ),
            (
                "set-message-ttl",
                "Set the time to live of messages",
                &[NAMESPACE, TTL],
                set.clone(),
                "namespaces/{namespace}/messageTTL",
                Body::Of("messageTTL"),
            ),
            (
                "remove-message-ttl",
                "Remove the time to live of messages",
                &[NAMESPACE],
                delete.clone(),
                "namespaces/{namespace}/messageTTL",
                Body::None,
            ),
            (
                "get-retention",
                "Print the retention of acknowledged messages",
                &[NAMESPACE],
                get.clone(),
                "namespaces/{namespace}/retention",
                Body::None,
            ),
            (
                "set-retention",
                "Keep acknowledged messages",
                &[NAMESPACE, TIME, SIZE],
                set.clone(),
                "namespaces/{namespace}/retention",
                Body::Made(retention),
            ),
            (
                "remove-retention",
                "Remove the retention of acknowledged messages",
                &[NAMESPACE],
                delete.clone(),
                "namespaces/{namespace}/retention",
                Body::None,
            ),
            (
                "get-subscribe-rate",
                "Print the limit of how often a consumer subscribes",
                &[NAMESPACE],
                get.clone(),
                "namespaces/{namespace}/subscribeRate",
                Body::None,
            ),
            (
                "set-subscribe-rate",
                "Set the limit of how often a consumer subscribes",
                &[NAMESPACE, SUBSCRIBE_RATE, SUBSCRIBE_PERIOD],
                set.clone(),
                "namespaces/{namespace}/subscribeRate",
                Body::Made(subscribe_rate),
            ),
            (
                "remove-subscribe-rate",
                "Remove the limit of how often a consumer subscribes",
                &[NAMESPACE],
                delete.clone(),
                "namespaces/{namespace}/subscribeRate",
                Body::None,
            ),
            (
                "get-deduplication-snapshot-interval",
                "Print the time between snapshots of deduplication",
                &[NAMESPACE],
                get.clone(),
                "namespaces/{namespace}/deduplicationSnapshotInterval",
                Body::None,
            ),
            (
                "set-deduplication-snapshot-interval",
                "Set the time between snapshots of deduplication",
                &[NAMESPACE, INTERVAL],
                set.clone(),
                "namespaces/{namespace}/deduplicationSnapshotInterval",
                Body::Of("interval"),
            ),
            (
                "remove-deduplication-snapshot-interval",
                "Remove the time between snapshots of deduplication",
                &[NAMESPACE],
                delete.clone(),
                "namespaces/{namespace}/deduplicationSnapshotInterval",
                Body::None,
            ),
            (
                "get-encryption-required",
                "Print whether producers must encrypt",
                &[NAMESPACE],
                get.clone(),
                "namespaces/{namespace}/encryptionRequired",
                Body::None,
            ),
            (
                "set-encryption-required",
                "Set whether producers must encrypt",
                &[NAMESPACE, ENABLE, DISABLE],
                set.clone(),
                "namespaces/{namespace}/encryptionRequired",
                Body::Made(|values| json!(values["enable"] == true || values["disable"] == false)),
            ),
            (
                "get-subscription-auth-mode",
                "Print the rule for names of subscriptions",
                &[NAMESPACE],
                get.clone(),
                "namespaces/{namespace}/subscriptionAuthMode",
                Body::None,
            ),
            (
                "set-subscription-auth-mode",
                "Set the rule for names of subscriptions",
                &[NAMESPACE, MODE],
                set.clone(),
                "namespaces/{namespace}/subscriptionAuthMode",
                Body::Of("subscription-auth-mode"),
            ),
            (
                "get-backlog-quotas",
                "Print the backlog quotas",
                &[NAMESPACE],
                get.clone(),
                "namespaces/{namespace}/backlogQuotaMap",
                Body::None,
            ),
            (
                "set-backlog-quota",
                "Set a backlog quota",
                &[NAMESPACE, TYPE, LIMIT, LIMIT_TIME, REACTION],
                set.clone(),
                "namespaces/{namespace}/backlogQuota?backlogQuotaType={type}",
                Body::Made(quota),
            ),
            (
                "remove-backlog-quota",
                "Remove a backlog quota",
                &[NAMESPACE, TYPE],
                delete,
                "namespaces/{namespace}/backlogQuota?backlogQuotaType={type}",
                Body::None,
            ),
            (
                "set-compaction-threshold",
                "Compact topics whenever they have grown by a size",
                &[NAMESPACE, THRESHOLD],
                put,
                "namespaces/{namespace}/compactionThreshold",
                Body::Of("threshold"),
            ),
            (
                "set-max-producers-per-topic",
                "Limit the producers of a topic",
                &[NAMESPACE, COUNT],
                set.clone(),
                "namespaces/{namespace}/maxProducersPerTopic",
                Body::Of("count"),
            ),
            (
                "set-max-consumers-per-topic",
                "Limit the consumers of a topic",
                &[NAMESPACE, COUNT],
                set,
                "namespaces/{namespace}/maxConsumersPerTopic",
                Body::Of("count"),
            ),
        ])
    }
}
