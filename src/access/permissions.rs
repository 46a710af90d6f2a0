//! Permissions of roles on a namespace or topic.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// An action that a role can be permitted. Only the first two mean anything here; the others are
/// features of Pulsar that Seawall does not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    Produce,
    Consume,
    Functions,
    Sources,
    Sinks,
    Packages,
}

/// The rule for the names of the subscriptions that a role may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SubscriptionAuthMode {
    /// Any name.
    None,
    /// Names that begin with the role.
    Prefix,
}

/// The permissions granted on one namespace or topic, with Pulsar's JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Permissions {
    /// The actions that each role may perform.
    #[serde(rename = "namespace_auth", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub roles: BTreeMap<String, BTreeSet<Action>>,
    /// The only roles that may use a subscription, by its name.
    #[serde(
        rename = "subscription_auth_roles",
        default,
        skip_serializing_if = "BTreeMap::is_empty"
    )]
    pub subscriptions: BTreeMap<String, BTreeSet<String>>,
}

impl Permissions {
    pub(super) fn allows(&self, role: &str, action: Action) -> bool {
        self.roles.get(role).is_some_and(|actions| actions.contains(&action))
    }
}
