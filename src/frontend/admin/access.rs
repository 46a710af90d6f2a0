//! Access control of HTTP requests: credentials in the header `Authorization`, and the right that the
//! route needs for the tenant, namespace or topic in its path.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http::header::{AUTHORIZATION, WWW_AUTHENTICATE};
use http::request::Parts;
use http::{HeaderValue, Method, StatusCode};

use super::AdminState;
use super::connection::Reached;
use super::console;
use super::paths;
use super::refusal::Refusal;
use super::websocket;
use crate::access::{Authorization, Credentials, Denied, LoginError, Principal, Right};

/// Answers requests without valid credentials with 401 and those without the right with 403.
pub(super) async fn check(
    State((state, right)): State<(Arc<AdminState>, Right)>,
    request: Request,
    next: Next,
) -> Response {
    let (mut parts, body) = request.into_parts();
    match admit(&state, right, &mut parts).await {
        Ok(()) => next.run(Request::from_parts(parts, body)).await,
        Err(refusal) => refusal,
    }
}

async fn admit(state: &AdminState, right: Right, parts: &mut Parts) -> Result<(), Response> {
    let reached = parts.extensions.get::<Reached>().cloned().unwrap_or_default();
    let operation = format!("{} {}", parts.method, reached.uri.path());
    let (gate, now) = (&state.config.gate, state.runtime.clock.now());
    let principal = match log_in(state, parts, &reached).await {
        Ok(principal) => principal,
        Err(LoginError(reason)) => {
            gate.audit(now, ("", &reached.peer), &operation, "", Err(&Denied(reason)));
            let refusal = Refusal::new(StatusCode::UNAUTHORIZED, "Authentication required");
            let mut response = refusal.into_response();
            response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
            return Err(response);
        }
    };
    let resource = paths::resource(parts).await.map_err(IntoResponse::into_response)?;
    let allowed = match state.broker() {
        Ok(broker) => broker.authorize(&principal, right, &resource),
        // A node without a broker knows no permissions.
        Err(_) if gate.is_superuser(&principal) || right == Right::LoggedIn => Ok(()),
        Err(_) => Err(Denied(format!("{principal} is no superuser"))),
    };
    let who = (principal.role(), &*reached.peer);
    match allowed {
        Ok(()) => {
            if parts.method != Method::GET {
                gate.audit(now, who, &operation, &resource.to_string(), Ok(()));
            }
            parts.extensions.insert(principal);
            Ok(())
        }
        Err(denied) => {
            gate.audit(now, who, &operation, &resource.to_string(), Err(&denied));
            Err(Refusal::new(StatusCode::FORBIDDEN, denied.to_string()).into_response())
        }
    }
}

/// Returns the principal that a request's credentials prove.
async fn log_in(
    state: &AdminState,
    parts: &Parts,
    reached: &Reached,
) -> Result<Principal, LoginError> {
    let header =
        parts.headers.get(AUTHORIZATION).map(|value| Authorization::parse(value.as_bytes()));
    let token = console::token_of(&parts.headers).or_else(|| websocket::token_of(&reached.uri));
    let sent = header.transpose()?.or_else(|| Some(Authorization::Bearer(token?.to_owned())));
    let certificate = reached.certificate.as_ref().and_then(|place| place.get());
    let credentials = Credentials::of_request(sent.as_ref(), certificate)?;
    let principal = state.config.gate.log_in(credentials, &state.runtime.clock).await?;
    let path = reached.uri.path_and_query().map_or("/", |path| path.as_str());
    match principal.purpose() {
        Some(purpose) if purpose != format!("{} {path}", parts.method) => {
            Err(LoginError("a node's token for another request".to_owned()))
        }
        _ => Ok(principal),
    }
}
