//! CreateAcls. Those of one namespace are stored together.

use std::collections::BTreeMap;

use crate::access::{Acl, Denied, Operation};
use crate::broker::{AccessKey, AccessRecord};
use crate::frontend::kafka::acls::{self, Scope};
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::refusal::{Refusal, outcome};
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::create_acls::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let scopes = acls::scopes(call, Operation::Alter).await;
    let (mut refusals, mut wanted) = (Vec::new(), BTreeMap::<Scope, Vec<_>>::new());
    for (place, creation) in request.creations.iter().enumerate() {
        let admitted = scopes
            .as_ref()
            .map_err(Refusal::clone)
            .and_then(|scopes| admit(call, scopes, creation));
        refusals.push(
            admitted.map(|(scope, acl)| wanted.entry(scope).or_default().push((place, acl))).err(),
        );
    }
    for (scope, all) in wanted {
        let mut add =
            |record: &mut AccessRecord| record.acls.extend(all.iter().map(|(_, acl)| acl.clone()));
        let stored = call.broker.change_access(AccessKey::Acls(scope.as_ref()), &mut add).await;
        for (place, acl) in all {
            call.audit(&acls::text(call, &scope, &acl), Ok(()));
            refusals[place] = stored.clone().err().map(Refusal::from);
        }
    }
    let results = refusals.into_iter().map(|refusal| {
        let (error_code, error_message) = outcome(refusal);
        AclCreationResult { error_code, error_message }
    });
    Response { results: results.collect(), ..Response::default() }
}

fn admit(call: &Call, scopes: &[Scope], creation: &AclCreation) -> Result<(Scope, Acl), Refusal> {
    let (scope, acl) = acls::parse(call, creation)?;
    if !scopes.contains(&scope) {
        let denied = Denied("the ACL is not in a namespace that the role administers".to_owned());
        call.audit(&acls::text(call, &scope, &acl), Err(&denied));
        return Err(Refusal::new(ErrorCode::CLUSTER_AUTHORIZATION_FAILED, denied));
    }
    Ok((scope, acl))
}
