//! DeleteAcls. An ACL is reported with the first filter that matches it.

use std::collections::BTreeMap;

use crate::access::Operation;
use crate::broker::{AccessKey, AccessRecord};
use crate::frontend::kafka::acls;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::refusal::{Refusal, outcome};
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::delete_acls::*;

/// Filters of one request. Each is compared with every ACL.
const FILTERS_MAX: usize = 1000;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let mut filter_results = vec![DeleteAclsFilterResult::default(); request.filters.len()];
    let ended = outcome(delete(call, &request.filters, &mut filter_results).await.err());
    for result in &mut filter_results {
        (result.error_code, result.error_message) = ended.clone();
    }
    Response { filter_results, ..Response::default() }
}

async fn delete(
    call: &Call,
    filters: &[DeleteAclsFilter],
    results: &mut [DeleteAclsFilterResult],
) -> Result<(), Refusal> {
    if filters.len() > FILTERS_MAX {
        return Err(Refusal::new(ErrorCode::POLICY_VIOLATION, "too many filters in one request"));
    }
    for scope in acls::scopes(call, Operation::Alter).await? {
        let mut deleted = BTreeMap::new();
        let mut remove = |record: &mut AccessRecord| {
            record.acls.retain(|acl| {
                let place =
                    filters.iter().position(|filter| acls::matches(call, filter, &scope, acl));
                deleted.extend(place.map(|place| (acl.clone(), place)));
                place.is_none()
            });
        };
        let stored = call.broker.change_access(AccessKey::Acls(scope.as_ref()), &mut remove).await;
        deleted.keys().for_each(|acl| call.audit(&acls::text(call, &scope, acl), Ok(())));
        stored?;
        for (acl, place) in deleted {
            results[place].matching_acls.push(acls::shown(call, &scope, &acl));
        }
    }
    Ok(())
}
