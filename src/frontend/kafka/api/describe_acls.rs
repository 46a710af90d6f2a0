//! DescribeAcls. Permissions of namespaces and topics are not shown: tools that delete every ACL they do not
//! know would lock Pulsar's clients out.

use std::collections::BTreeMap;

use crate::access::Operation;
use crate::broker::AccessKey;
use crate::frontend::kafka::acls;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::refusal::outcome;
use crate::kafka_protocol::messages::delete_acls::{DeleteAclsFilter, DeleteAclsMatchingAcl};
use crate::kafka_protocol::messages::describe_acls::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let filter = DeleteAclsFilter {
        resource_type_filter: request.resource_type_filter,
        resource_name_filter: request.resource_name_filter,
        pattern_type_filter: request.pattern_type_filter,
        principal_filter: request.principal_filter,
        host_filter: request.host_filter,
        operation: request.operation,
        permission_type: request.permission_type,
    };
    let (scopes, mut found) =
        (acls::scopes(call, Operation::Describe).await, BTreeMap::<_, Vec<_>>::new());
    for scope in scopes.iter().flatten() {
        let record = call.broker.access_record(AccessKey::Acls(scope.as_ref())).unwrap_or_default();
        for acl in record.acls.iter().filter(|acl| acls::matches(call, &filter, scope, acl)) {
            let one = acls::shown(call, scope, acl);
            let DeleteAclsMatchingAcl { principal, host, operation, permission_type, .. } = one;
            let all =
                found.entry((one.resource_type, one.resource_name, one.pattern_type)).or_default();
            all.push(AclDescription { principal, host, operation, permission_type });
        }
    }
    let resources =
        found.into_iter().map(|((resource_type, resource_name, pattern_type), acls)| {
            DescribeAclsResource { resource_type, resource_name, pattern_type, acls }
        });
    let (error_code, error_message) = outcome(scopes.err());
    Response { error_code, error_message, resources: resources.collect(), ..Response::default() }
}
