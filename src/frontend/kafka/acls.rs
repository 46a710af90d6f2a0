//! ACLs as clients name them. Each belongs to the namespace of its name, so `*` and prefixes never reach into
//! another one, and the administrators of a tenant can manage their own.

use std::net::IpAddr;

use super::connection::Call;
use super::refusal::Refusal;
use super::rights::Object;
use crate::access::{Acl, Operation, Resource, Right};
use crate::domain::NamespaceName;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::create_acls::AclCreation;
use crate::kafka_protocol::messages::delete_acls::{DeleteAclsFilter, DeleteAclsMatchingAcl};

/// The value of a filter's field that everything matches.
const ANY: i8 = 1;
/// Types of patterns. The first is for filters: all patterns that cover the name.
const COVERING: i8 = 2;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const DENY: i8 = 2;
const ALLOW: i8 = 3;
const OPERATIONS: std::ops::RangeInclusive<i8> = 2..=15;
const USER: &str = "User:";
const NAME_BYTES_MAX: usize = 1024;

/// The namespace of some ACLs; `None` for those of the cluster.
pub(super) type Scope = Option<NamespaceName>;

pub(super) fn parse(call: &Call, wanted: &AclCreation) -> Result<(Scope, Acl), Refusal> {
    let AclCreation {
        resource_type: kind,
        resource_pattern_type: pattern,
        operation,
        permission_type,
        ..
    } = *wanted;
    let (namespace, name) = call.place_of(&wanted.resource_name);
    let role = wanted.principal.strip_prefix(USER).unwrap_or_default();
    let address = wanted.host.parse::<IpAddr>().map(|address| address.to_canonical().to_string());
    let is_short = |name: &str| (1..=NAME_BYTES_MAX).contains(&name.len());
    let rules = [
        (
            (Acl::TOPIC..=Acl::TRANSACTIONAL_ID).contains(&kind),
            "ACLs are for topics, groups, transactional ids and the cluster",
        ),
        (
            kind != Acl::CLUSTER || wanted.resource_name == Acl::CLUSTER_NAME,
            "the cluster's name is kafka-cluster",
        ),
        (kind != Acl::TOPIC || !name.contains('/'), "a name is topic or tenant/namespace/topic"),
        (is_short(&wanted.resource_name), "the name is empty or too long"),
        (is_short(role), "a principal is User: and a role"),
        (address.is_ok() || wanted.host == Acl::ANY, "a host is * or an IP address"),
        (matches!(pattern, LITERAL | PREFIXED), "a pattern is literal or prefixed"),
        (matches!(permission_type, ALLOW | DENY), "an ACL allows or denies"),
        (OPERATIONS.contains(&operation), "the operation is not known"),
    ];
    if let Some((_, broken)) = rules.iter().find(|(holds, _)| !holds) {
        return Err(Refusal::new(ErrorCode::INVALID_REQUEST, broken));
    }
    let acl = Acl {
        role: role.to_owned(),
        kind,
        name: name.to_owned(),
        is_prefix: pattern == PREFIXED,
        host: address.unwrap_or_else(|_| Acl::ANY.to_owned()),
        operation,
        allows: permission_type == ALLOW,
    };
    Ok(((kind != Acl::CLUSTER).then_some(namespace), acl))
}

const fn pattern_and_permission(acl: &Acl) -> (i8, i8) {
    (if acl.is_prefix { PREFIXED } else { LITERAL }, if acl.allows { ALLOW } else { DENY })
}

pub(super) fn shown(call: &Call, scope: &Scope, acl: &Acl) -> DeleteAclsMatchingAcl {
    let (pattern_type, permission_type) = pattern_and_permission(acl);
    let is_clear = !acl.name.is_empty() && call.place_of(&acl.name).1 == acl.name;
    DeleteAclsMatchingAcl {
        resource_type: acl.kind,
        resource_name: match scope {
            Some(namespace) if *namespace != call.namespace || !is_clear => {
                format!("{namespace}/{}", acl.name)
            }
            _ => acl.name.clone(),
        },
        pattern_type,
        principal: format!("{USER}{}", acl.role),
        host: acl.host.clone(),
        operation: acl.operation,
        permission_type,
        ..Default::default()
    }
}

pub(super) fn matches(call: &Call, filter: &DeleteAclsFilter, scope: &Scope, acl: &Acl) -> bool {
    let (pattern, permission) = pattern_and_permission(acl);
    let is_named = |name: &str| {
        let (namespace, name) = call.place_of(name);
        *scope.as_ref().unwrap_or(&call.namespace) == namespace
            && (acl.name == name || (filter.pattern_type_filter == COVERING && acl.covers(name)))
    };
    let is_host = |host: &str| {
        host == acl.host
            || host.parse::<IpAddr>().is_ok_and(|one| Ok(one.to_canonical()) == acl.host.parse())
    };
    [ANY, acl.kind].contains(&filter.resource_type_filter)
        && [ANY, COVERING, pattern].contains(&filter.pattern_type_filter)
        && [ANY, acl.operation].contains(&filter.operation)
        && [ANY, permission].contains(&filter.permission_type)
        && filter
            .principal_filter
            .as_ref()
            .is_none_or(|one| one.strip_prefix(USER) == Some(&acl.role))
        && filter.host_filter.as_deref().is_none_or(is_host)
        && filter.resource_name_filter.as_deref().is_none_or(is_named)
}

/// Returns the scopes whose ACLs the client may describe or alter. Fails if there is none.
pub(super) async fn scopes(call: &Call, operation: Operation) -> Result<Vec<Scope>, Refusal> {
    call.require_access_control()?;
    let has_all = call.permits(operation, Object::Cluster);
    let administers = |name: &NamespaceName| {
        call.broker
            .authorize(&call.principal, Right::Administer, &Resource::Namespace(name.clone()))
            .is_ok()
    };
    let own =
        call.broker.namespaces().await?.into_iter().filter(|name| has_all || administers(name));
    let scopes: Vec<_> = own.map(Some).chain(has_all.then_some(None)).collect();
    if scopes.is_empty() {
        call.check(operation, Object::Cluster)?;
    }
    Ok(scopes)
}

/// Returns an ACL for the audit log.
pub(super) fn text(call: &Call, scope: &Scope, acl: &Acl) -> String {
    let DeleteAclsMatchingAcl { principal, host, operation, resource_type, resource_name, .. } =
        shown(call, scope, acl);
    let (verb, pattern) = (
        if acl.allows { "allows" } else { "denies" },
        if acl.is_prefix { "prefix" } else { "name" },
    );
    format!(
        "ACL that {verb} {principal} at {host} operation {operation} on type {resource_type} with {pattern} {resource_name}"
    )
}
