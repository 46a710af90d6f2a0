//! The decision whether a principal may perform an operation. Pure: the caller collects the rules.

use std::collections::BTreeSet;

use super::permissions::{Action, Permissions, SubscriptionAuthMode};
use super::principal::Principal;

/// The right that an operation needs. Every command, route and method names one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Right {
    /// Nothing, not even to log in.
    Public,
    /// To log in.
    LoggedIn,
    /// To produce or to consume: for lookups, statistics and lists.
    Use,
    Produce,
    Consume,
    /// To administer the tenant.
    Administer,
    /// To be a superuser.
    Operate,
}

/// The rules that concern a resource: a tenant and, if the resource is below one, a namespace and a
/// topic.
#[derive(Clone, Copy, Debug, Default)]
pub struct Grants<'a> {
    /// The roles that administer the tenant.
    pub admins: Option<&'a BTreeSet<String>>,
    pub namespace: Option<&'a Permissions>,
    pub topic: Option<&'a Permissions>,
    /// The subscription that the operation is about.
    pub subscription: Option<&'a str>,
    pub subscription_mode: Option<SubscriptionAuthMode>,
}

/// The reason an operation was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Denied(pub String);

/// Decides whether a principal has a right. Superusers have all of them.
pub fn decide(
    principal: &Principal,
    is_superuser: bool,
    right: Right,
    grants: Grants<'_>,
) -> Result<(), Denied> {
    let role = principal.role();
    if principal.is_trusted() || is_superuser || right <= Right::LoggedIn {
        return Ok(());
    }
    let is_admin = grants.admins.is_some_and(|admins| admins.contains(role));
    if is_admin && right != Right::Operate {
        return Ok(());
    }
    let may = |action| {
        [grants.namespace, grants.topic].into_iter().flatten().any(|at| at.allows(role, action))
    };
    let missing = match right {
        Right::Use if may(Action::Produce) || may(Action::Consume) => return Ok(()),
        Right::Produce if may(Action::Produce) => return Ok(()),
        Right::Consume if may(Action::Consume) => return consume(principal, grants),
        Right::Use => "is not permitted to produce or consume",
        Right::Produce => "is not permitted to produce",
        Right::Consume => "is not permitted to consume",
        Right::Administer => "does not administer the tenant",
        Right::Public | Right::LoggedIn | Right::Operate => "is no superuser",
    };
    Err(Denied(format!("{principal} {missing}")))
}

/// Checks the name of the subscription, and its roles if it has some.
fn consume(principal: &Principal, grants: Grants<'_>) -> Result<(), Denied> {
    let Some(name) = grants.subscription else { return Ok(()) };
    let role = principal.role();
    if grants.subscription_mode == Some(SubscriptionAuthMode::Prefix) && !name.starts_with(role) {
        return Err(Denied(format!(
            "The subscription name needs to be prefixed by the authentication role, like {role}-xxxx"
        )));
    }
    let roles = grants.namespace.and_then(|namespace| namespace.subscriptions.get(name));
    match roles.filter(|roles| !roles.is_empty() && !roles.contains(role)) {
        Some(_) => Err(Denied(format!("{principal} is not permitted to use subscription {name}"))),
        None => Ok(()),
    }
}
