//! SaslAuthenticate: one step of a login. Only the audit log gets the reason of a failure.

use std::time::Duration;

use crate::access::scram::{Challenge, Verifier};
use crate::access::{Denied, LoginError, Principal};
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::login::{Exchange, Login, Proof};
use crate::frontend::kafka::sasl::Mechanism;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::sasl_authenticate::*;

/// The delay of a refusal, which slows a client that guesses or retries at once.
const FAILURE_PAUSE: Duration = Duration::from_millis(250);
/// The longest time that a client is given until it must log in again. Clients count it in nanoseconds.
const LIFETIME_MILLIS_MAX: u64 = 7 * 24 * 3600 * 1000;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    // Every way out but success leaves it failed.
    let exchange = std::mem::replace(&mut call.login.lock().exchange, Exchange::Failed);
    let message = std::str::from_utf8(&request.auth_bytes).unwrap_or_default();
    let stepped = match &exchange {
        Exchange::Begun(mechanism) => Box::pin(begin(call, *mechanism, message)).await,
        Exchange::Challenged(challenge) => {
            challenge.finish(message).and_then(|(principal, last)| {
                admit(call, principal, Proof::Scram(challenge.verifier.clone()), last)
            })
        }
        Exchange::Failing => return refused(ErrorCode::SASL_AUTHENTICATION_FAILED),
        Exchange::Idle | Exchange::Failed => return refused(ErrorCode::ILLEGAL_SASL_STATE),
    };
    match stepped {
        Ok(response) => return response,
        Err(LoginError(reason)) => call.audit("", Err(&Denied(reason))),
    }
    call.metrics.count_failed_login();
    call.runtime.clock.sleep(FAILURE_PAUSE).await;
    if let Exchange::Begun(Mechanism::Bearer) = exchange {
        call.login.lock().exchange = Exchange::Failing;
        return Response {
            auth_bytes: r#"{"status":"invalid_token"}"#.into(),
            ..Response::default()
        };
    }
    refused(ErrorCode::SASL_AUTHENTICATION_FAILED)
}

fn refused(error_code: ErrorCode) -> Response {
    Response {
        error_code,
        error_message: Some("Authentication failed".to_owned()),
        ..Response::default()
    }
}

async fn begin(call: &Call, mechanism: Mechanism, message: &str) -> Result<Response, LoginError> {
    let Mechanism::Scram(hash) = mechanism else {
        let gate = call.broker.gate();
        let proof = Proof::Message(mechanism, message.to_owned(), gate.generation());
        let principal = gate.log_in(mechanism.credentials(message)?, &call.runtime.clock).await?;
        return admit(call, principal, proof, String::new());
    };
    let random = &call.runtime.random;
    let nonce = random.fork_numbered("nonce", random.next()).secret();
    let challenge = Challenge::new(message, &nonce[..24], &|user| {
        let decoy = Verifier::decoy(hash, user, &call.decoy_secret);
        call.broker.scram_verifier(user, hash).unwrap_or(decoy)
    })?;
    let auth_bytes = challenge.message.clone().into();
    call.login.lock().exchange = Exchange::Challenged(Box::new(challenge));
    Ok(Response { auth_bytes, ..Response::default() })
}

fn admit(
    call: &Call,
    principal: Principal,
    proof: Proof,
    last: String,
) -> Result<Response, LoginError> {
    if principal.purpose().is_some() {
        return Err(LoginError("a node's token for another purpose".to_owned()));
    }
    let (mut login, now) = (call.login.lock(), call.runtime.clock.wall());
    if login.session.as_ref().is_some_and(|(before, _)| before.role() != principal.role()) {
        return Err(LoginError("the new credentials are of another role".to_owned()));
    }
    // 0 stands for no end.
    let lifetime = principal
        .expires
        .map_or(0, |end| end.0.saturating_sub(now.0).clamp(1, LIFETIME_MILLIS_MAX));
    *login = Login { exchange: Exchange::Idle, session: Some((principal, proof)) };
    Ok(Response {
        auth_bytes: last.into(),
        session_lifetime_ms: lifetime as i64,
        ..Response::default()
    })
}
