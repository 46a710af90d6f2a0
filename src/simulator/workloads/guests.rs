//! Guests, who may publish to one topic at times only and log in with tokens that expire soon, and the
//! administrator who changes their permission and revokes tokens.

use std::time::Duration;

use serde_json::json;

use super::WorkloadContext;
use super::registers::metadata;
use super::session::{SendOutcome, SessionError, WorkloadClient};
use crate::access::{AccessConfig, CredentialSource, SigningKey, revoke_token};
use crate::broker::{Policies, PolicyLevel, PolicyStore};
use crate::domain::TopicName;
use crate::simulator::guest_history::{GuestMessage, GuestToken};

const TOPIC: &str = "persistent://public/default/guarded";
const ROLE: &str = "guest";
/// The role of clients without a token: all other workloads.
const EVERYONE_ELSE: &str = "workload";
/// The key of all tokens.
pub const TOKEN_KEY: &[u8] = b"the key of guests is longer than 32 bytes";
/// The longest time with the permission, ms.
const PERMITTED_MAX: u64 = 15_000;
/// The longest time without it, ms. Most are longer than brokers may go on with old rules, or a broker that
/// never learned of the withdrawal would not be noticed.
const FORBIDDEN_MAX: u64 = 20_000;
/// The shortest and longest validity of a token, ms.
const VALIDITY: (u64, u64) = (2_000, 30_000);
/// The longest pause between two revocations, ms.
const REVOCATION_PAUSE_MAX: u64 = 5_000;
/// The share of lost sessions after which a guest comes back with the same token: it does not know the reason.
const RETURNS: f64 = 0.9;
/// The longest pause between two messages, ms.
const SEND_PAUSE_MAX: u64 = 200;
/// Pause before a new session or attempt.
const RETRY_PAUSE: Duration = Duration::from_millis(300);

/// Returns the access control of nodes that have guests.
pub fn access_for_guests(data: &std::path::Path) -> AccessConfig {
    AccessConfig {
        enabled: true,
        token_keys: data.join("token.key"),
        revoked_tokens: data.join("revoked"),
        anonymous_role: EVERYONE_ELSE.to_owned(),
        superusers: vec![EVERYONE_ELSE.to_owned()],
        ..AccessConfig::default()
    }
}

/// Permits guests to publish and forbids it again, until stopped.
pub async fn change_permission(context: WorkloadContext) {
    let (runtime, random) = (&context.runtime, context.runtime.random.fork("permission"));
    let store = PolicyStore::new(runtime.clone(), metadata(&context), Policies::default());
    let Ok(topic) = TopicName::parse(TOPIC) else { return };
    let level = PolicyLevel::Topic(topic);
    for permits in [true, false].into_iter().cycle() {
        let actions = if permits { vec!["produce"] } else { Vec::new() };
        let permissions = json!({ "namespace_auth": { ROLE: actions } });
        let index = context.history.lock().guests.changing(permits, context.stamp());
        let change = |policies: &mut Policies| {
            policies.permissions = serde_json::from_value(permissions.clone()).ok();
            Ok(())
        };
        while store.change(&level, change).await.is_err() {
            if context.stop.is_triggered() {
                return;
            }
            runtime.clock.sleep(RETRY_PAUSE).await;
        }
        context.history.lock().guests.changes[index].done_at = Some(context.stamp());
        if context.stop.is_triggered() {
            return;
        }
        let pause_max = if permits { PERMITTED_MAX } else { FORBIDDEN_MAX };
        runtime.clock.sleep(Duration::from_millis(random.below(pause_max))).await;
    }
}

/// Revokes tokens of guests, until stopped.
pub async fn revoke_tokens(context: WorkloadContext) {
    let random = context.runtime.random.fork("revocation");
    while !context.stop.is_triggered() {
        let pause = Duration::from_millis(random.below(REVOCATION_PAUSE_MAX));
        context.runtime.clock.sleep(pause).await;
        context.history.lock().guests.revoke_newest();
    }
}

/// Publishes as a guest until stopped.
pub async fn visit(context: WorkloadContext) {
    let mut known = None;
    while !context.stop.is_triggered() {
        let session = match known.take().map_or_else(|| token(&context), Ok) {
            Ok((token, index)) => {
                let session = visit_once(&context, &token, index).await;
                known = context.runtime.random.chance(RETURNS).then_some((token, index));
                session
            }
            Err(reason) => Err(SessionError::new(reason)),
        };
        context.ended("guest", session);
        context.runtime.clock.sleep(RETRY_PAUSE).await;
    }
}

/// Creates a token. Returns it with its index in the history.
fn token(context: &WorkloadContext) -> Result<(String, usize), String> {
    let random = &context.runtime.random;
    let now = context.runtime.clock.wall().0;
    // Tokens name the second in which they expire.
    let expires = (now + VALIDITY.0 + random.below(VALIDITY.1 - VALIDITY.0)) / 1000;
    let guests = &mut context.history.lock().guests;
    let index = guests.tokens.len();
    let claims = json!({ "sub": ROLE, "exp": expires, "jti": index });
    let claims = serde_json::from_value(claims).map_err(|error| error.to_string())?;
    let token = SigningKey::parse(TOKEN_KEY)?.sign(None, &claims)?;
    let until = context.stamp() + (expires * 1000).saturating_sub(now) * 1_000_000;
    let revocation = revoke_token(&token, ROLE);
    guests.tokens.push(GuestToken { until, revocation, revoked_at: None });
    Ok((token, index))
}

async fn visit_once(
    context: &WorkloadContext,
    token: &str,
    index: usize,
) -> Result<(), SessionError> {
    let token = token.to_owned();
    let source = CredentialSource::new(move || Some(token.clone()));
    let client = WorkloadClient::connect_as(context, Some(source)).await?;
    let producer = client.producer(TOPIC, 1).await?;
    while !context.stop.is_triggered() {
        let sent_at = context.stamp();
        let receipt = producer.send(b"from a guest".to_vec()).await?;
        if !matches!(receipt.outcome().await?, SendOutcome::Committed(_)) {
            return Err(SessionError::new("the message was refused"));
        }
        let receipt_at = context.stamp();
        let message = GuestMessage { broker: producer.broker(), sent_at, receipt_at, token: index };
        context.history.lock().guests.messages.push(message);
        let pause = Duration::from_millis(context.runtime.random.below(SEND_PAUSE_MAX));
        context.runtime.clock.sleep(pause).await;
    }
    producer.close().await
}
