//! AlterUserScramCredentials: makes all changes to a user, or none.

use std::collections::BTreeMap;

use crate::access::Denied;
use crate::access::scram::{Hash, ITERATIONS, Verifier};
use crate::broker::{AccessKey, AccessRecord};
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::refusal::{Refusal, outcome};
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::alter_user_scram_credentials::*;

/// The length of a name and of a salt.
const BYTES_MAX: usize = 256;

/// The number of a mechanism, and its new password unless it is deleted.
type Change<'a> = (i8, Option<&'a ScramCredentialUpsertion>);

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let mut users = BTreeMap::<&str, Vec<Change<'_>>>::new();
    for one in &request.deletions {
        users.entry(&one.name).or_default().push((one.mechanism, None));
    }
    for one in &request.upsertions {
        users.entry(&one.name).or_default().push((one.mechanism, Some(one)));
    }
    let mut response = Response::default();
    for (user, changes) in users {
        let (error_code, error_message) = outcome(alter(call, user, &changes).await.err());
        response.results.push(AlterUserScramCredentialsResult {
            user: user.to_owned(),
            error_code,
            error_message,
        });
    }
    response
}

async fn alter(call: &Call, user: &str, changes: &[Change<'_>]) -> Result<(), Refusal> {
    call.require_access_control()?;
    // Setting a password gives the rights of any role, so no ACL is enough.
    let is_superuser = call.broker.gate().is_superuser(&call.principal);
    let allowed = is_superuser
        .then_some(())
        .ok_or_else(|| Denied(format!("{} is no superuser", call.principal)));
    call.audit(&format!("user {user}"), allowed.as_ref().copied());
    allowed.map_err(|denied| Refusal::new(ErrorCode::CLUSTER_AUTHORIZATION_FAILED, denied))?;
    let (mut hashes, mut added) = (Vec::new(), Vec::new());
    for &(mechanism, password) in changes {
        let hash = [Hash::Sha256, Hash::Sha512].into_iter().find(|hash| *hash as i8 == mechanism);
        let hash = hash.ok_or(ErrorCode::UNSUPPORTED_SASL_MECHANISM)?;
        if hashes.contains(&hash) {
            return Err(ErrorCode::DUPLICATE_RESOURCE.into());
        }
        hashes.push(hash);
        match password {
            Some(password) => added.push(verifier(hash, password)?),
            None if call.broker.scram_verifier(user, hash).is_some() => {}
            None => {
                return Err(Refusal::new(
                    ErrorCode::RESOURCE_NOT_FOUND,
                    "the user has no such password",
                ));
            }
        }
    }
    let mut change = |record: &mut AccessRecord| {
        record.verifiers.retain(|one| !hashes.contains(&one.hash));
        record.verifiers.extend(added.iter().cloned());
    };
    Ok(call.broker.change_access(AccessKey::User(user), &mut change).await?)
}

fn verifier(hash: Hash, password: &ScramCredentialUpsertion) -> Result<Verifier, Refusal> {
    let ScramCredentialUpsertion { name, iterations, salt, salted_password, .. } = password;
    let reason = if ![name.len(), salt.len()].iter().all(|bytes| (1..=BYTES_MAX).contains(bytes)) {
        format!("a name and a salt have 1 to {BYTES_MAX} bytes")
    } else if !ITERATIONS.contains(iterations) {
        format!("{} to {} iterations are needed", ITERATIONS.start(), ITERATIONS.end())
    } else if salted_password.len() != hash.bytes() {
        "the salted password has the wrong length".to_owned()
    } else {
        return Ok(Verifier::new(hash, *iterations, salt, salted_password));
    };
    Err(Refusal::new(ErrorCode::UNACCEPTABLE_CREDENTIAL, reason))
}
