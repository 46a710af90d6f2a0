//! DescribeUserScramCredentials: the users and their variants of SCRAM.

use crate::access::Operation;
use crate::broker::AccessKey;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::refusal::{Refusal, outcome};
use crate::frontend::kafka::rights::Object;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::describe_user_scram_credentials::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let (users, mut response) = (users(call, request).await, Response::default());
    for user in users.iter().flatten() {
        let record = call.broker.access_record(AccessKey::User(user)).unwrap_or_default();
        let infos = record
            .verifiers
            .iter()
            .map(|one| CredentialInfo { mechanism: one.hash as i8, iterations: one.iterations });
        let unknown = || Refusal::new(ErrorCode::RESOURCE_NOT_FOUND, "the user has no password");
        let (error_code, error_message) = outcome(record.verifiers.is_empty().then(unknown));
        response.results.push(DescribeUserScramCredentialsResult {
            user: user.clone(),
            error_code,
            error_message,
            credential_infos: infos.collect(),
        });
    }
    (response.error_code, response.error_message) = outcome(users.err());
    response
}

async fn users(call: &Call, request: Request) -> Result<Vec<String>, Refusal> {
    call.check(Operation::Describe, Object::Cluster)?;
    Ok(match request.users.filter(|users| !users.is_empty()) {
        Some(users) => users.into_iter().map(|user| user.name).collect(),
        None => call.broker.scram_users().await?,
    })
}
