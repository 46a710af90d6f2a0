//! Pulsar's WebSocket interface, for programs without a client library: producers, consumers and
//! readers exchange messages as JSON.
//!
//! Each session is a client of this broker's Pulsar port with the token of its user, so it has the same
//! rights and limits as any other client, and reaches the topics of all brokers.

mod consumer;
mod message_id;
mod parameters;
mod producer;
mod socket;

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::{Query, Request, State};
use axum::response::{IntoResponse, Response};
use http::header::{
    AUTHORIZATION, CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_VERSION,
    UPGRADE,
};
use http::{HeaderMap, StatusCode, Uri};
use hyper::upgrade::OnUpgrade;

use super::AdminState;
use super::connection::Reached;
use super::paths::{SubscriptionPath, TopicPath};
use super::refusal::Refusal;
use super::table::{GET, Table};
use crate::access::{CredentialSource, Right};
use crate::client::{ClientError, ClientOptions, PulsarClient};
use crate::domain::TopicName;
use crate::pulsar_protocol::proto::ServerError;
use parameters::Parameters;
use socket::{Socket, accept_key};

/// The beginning of all paths.
const PREFIX: &str = "/ws/";

/// Returns the table of routes.
pub(super) fn routes() -> Table {
    const TOPIC: &str = "{domain}/{tenant}/{namespace}/{topic}";
    let many = "a consumer of several topics needs a connection for each";
    Table::default()
        .add(GET, &format!("/ws/v2/producer/{TOPIC}"), "Opens a producer (WebSocket)", produce)
        .needs(Right::Produce)
        .add(
            GET,
            &format!("/ws/v2/consumer/{TOPIC}/{{subscription}}"),
            "Opens a consumer (WebSocket)",
            consume,
        )
        .needs(Right::Consume)
        .add(GET, &format!("/ws/v2/reader/{TOPIC}"), "Opens a reader (WebSocket)", read)
        .needs(Right::Consume)
        .refuse(&[GET], "/ws/v3/consumer/{subscription}", many)
}

/// Returns the token in the query of a WebSocket's path: browsers cannot set headers there.
pub(super) fn token_of(uri: &Uri) -> Option<&str> {
    let query = uri.query().filter(|_| uri.path().starts_with(PREFIX))?;
    query.split('&').find_map(|pair| pair.strip_prefix("token="))
}

/// A request that can become a WebSocket.
struct Upgrade {
    reached: Reached,
    /// The answer to the client's key.
    accept: String,
    connection: OnUpgrade,
}

impl Upgrade {
    fn of(request: &mut Request) -> Result<Self, Refusal> {
        let headers = request.headers();
        let has = |name, wanted: &str| {
            let value = headers.get(name).and_then(|value| value.to_str().ok());
            value.is_some_and(|value| value.eq_ignore_ascii_case(wanted))
        };
        let key = headers.get(SEC_WEBSOCKET_KEY).filter(|_| has(UPGRADE, "websocket"));
        let Some(key) = key.filter(|_| has(SEC_WEBSOCKET_VERSION, "13")) else {
            let reason = "this path needs a WebSocket handshake of version 13";
            return Err(Refusal::new(StatusCode::UPGRADE_REQUIRED, reason));
        };
        let accept = accept_key(key.as_bytes());
        let reached = request.extensions().get::<Reached>().cloned().unwrap_or_default();
        let impossible = || Refusal::invalid("this connection cannot become a WebSocket");
        let connection = request.extensions_mut().remove().ok_or_else(impossible)?;
        Ok(Self { reached, accept, connection })
    }

    /// Answers the handshake. `session` runs on the connection afterwards.
    fn complete<F>(
        self,
        state: &AdminState,
        session: impl FnOnce(Socket) -> F + Send + 'static,
    ) -> Response
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (clock, bytes_max) = (state.runtime.clock.clone(), state.config.body_bytes_max);
        let connection = self.connection;
        let work = async move {
            match connection.await {
                Ok(upgraded) => session(Socket::new(upgraded, clock, bytes_max).await).await,
                Err(error) => tracing::debug!(%error, "a WebSocket was not opened"),
            }
        };
        *self.reached.next_protocol.lock() = Some(Box::pin(work));
        let headers = [
            (CONNECTION, "upgrade".to_owned()),
            (UPGRADE, "websocket".to_owned()),
            (SEC_WEBSOCKET_ACCEPT, self.accept),
        ];
        (StatusCode::SWITCHING_PROTOCOLS, headers).into_response()
    }
}

/// Connects to this broker as the user of a request.
async fn connect(
    state: &AdminState,
    headers: &HeaderMap,
    uri: &Uri,
) -> Result<PulsarClient, Refusal> {
    let header = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    let token = match header.and_then(|value| value.split_once(' ')) {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => Some(token.trim()),
        Some(_) => {
            let reason = "WebSocket clients log in with a token, not with a password";
            return Err(Refusal::new(StatusCode::UNAUTHORIZED, reason));
        }
        None => token_of(uri),
    };
    let token = token.map(str::to_owned);
    let token = token.map(|token| CredentialSource::new(move || Some(token.clone())));
    let options = ClientOptions { token, ..ClientOptions::default() };
    let address = &state.addresses()?.pulsar;
    PulsarClient::connect(&state.runtime, address, options).await.map_err(refusal)
}

/// Returns the HTTP response for a producer or consumer that cannot be opened, with Pulsar's status.
fn refusal(error: ClientError) -> Refusal {
    let status = match &error {
        _ if error.needs_encryption() => StatusCode::BAD_REQUEST,
        ClientError::Refused { code, .. } => match code {
            ServerError::AuthenticationError => StatusCode::UNAUTHORIZED,
            ServerError::AuthorizationError => StatusCode::FORBIDDEN,
            ServerError::TopicNotFound | ServerError::SubscriptionNotFound => StatusCode::NOT_FOUND,
            ServerError::ProducerBusy
            | ServerError::ConsumerBusy
            | ServerError::ProducerFenced
            | ServerError::IncompatibleSchema => StatusCode::CONFLICT,
            ServerError::TooManyRequests => StatusCode::TOO_MANY_REQUESTS,
            ServerError::NotAllowedError | ServerError::InvalidTopicName => StatusCode::BAD_REQUEST,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        },
        ClientError::Invalid(_) => StatusCode::BAD_REQUEST,
        ClientError::Elapsed { .. } => StatusCode::GATEWAY_TIMEOUT,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    };
    Refusal::new(status, error.to_string())
}

async fn produce(
    State(state): State<Arc<AdminState>>,
    TopicPath(topic): TopicPath,
    Query(given): Query<BTreeMap<String, String>>,
    mut request: Request,
) -> Result<Response, Refusal> {
    let upgrade = Upgrade::of(&mut request)?;
    let settings = producer::Settings::of(Parameters::new(given))?;
    let client = connect(&state, request.headers(), &upgrade.reached.uri).await?;
    let session = producer::Session::open(&state.runtime, client, &topic, settings).await;
    let session = session.map_err(refusal)?;
    Ok(upgrade.complete(&state, |socket| session.run(socket)))
}

async fn consume(
    State(state): State<Arc<AdminState>>,
    SubscriptionPath { topic, subscription, .. }: SubscriptionPath,
    Query(given): Query<BTreeMap<String, String>>,
    request: Request,
) -> Result<Response, Refusal> {
    let settings = consumer::Settings::of_consumer(Parameters::new(given));
    receive(&state, (&topic, &subscription), settings, request).await
}

async fn read(
    State(state): State<Arc<AdminState>>,
    TopicPath(topic): TopicPath,
    Query(given): Query<BTreeMap<String, String>>,
    request: Request,
) -> Result<Response, Refusal> {
    let settings = consumer::Settings::of_reader(Parameters::new(given));
    receive(&state, (&topic, "reader"), settings, request).await
}

/// Opens a consumer or reader.
async fn receive(
    state: &AdminState,
    (topic, subscription): (&TopicName, &str),
    settings: Result<consumer::Settings, Refusal>,
    mut request: Request,
) -> Result<Response, Refusal> {
    let upgrade = Upgrade::of(&mut request)?;
    let settings = settings?;
    let client = connect(state, request.headers(), &upgrade.reached.uri).await?;
    let clock = state.runtime.clock.clone();
    let session = consumer::Session::open(client, topic, subscription, settings, clock).await;
    let session = session.map_err(refusal)?;
    Ok(upgrade.complete(state, |socket| session.run(socket)))
}
