//! Logins and rights of clients of a whole node with access control.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use serde_json::json;

use seawall::access::{AccessConfig, CredentialSource, Permissions, SigningKey, TokenClaims};
use seawall::broker::{Policies, PolicyLevel};
use seawall::client::{
    ClientError, ClientOptions, OutgoingMessage, Producer, ProducerOptions, PulsarClient,
};
use seawall::domain::NamespaceName;
use seawall::frontend::pulsar::PulsarConfig;
use seawall::pulsar_protocol::proto::ServerError;

use crate::node_place::{Place, on_node_with};

const SECRET: &[u8] = b"the secret of these tests has more than 32 bytes";
pub const HOUR: u64 = 3600;

/// Runs a test on a node whose clients need tokens. `producer`, `consumer` and `both` may use the default
/// namespace.
pub fn on_secured_node(test: impl AsyncFnOnce(&Place)) {
    let pulsar =
        PulsarConfig { keep_alive: Duration::from_millis(200), ..PulsarConfig::new("127.0.0.1:0") };
    on_node_with(
        pulsar,
        async |config, runtime| {
            let token_keys = config.data.join("token.key");
            runtime.disk.create_directory(&config.data).await.unwrap();
            runtime.disk.replace_file(&token_keys, Bytes::from_static(SECRET)).await.unwrap();
            let superusers = vec!["superuser".to_owned()];
            config.access =
                AccessConfig { enabled: true, token_keys, superusers, ..AccessConfig::default() };
        },
        async |place| {
            permit(place, json!({
                "producer": ["produce"], "consumer": ["consume"], "both": ["produce", "consume"],
            }))
            .await;
            test(place).await;
        },
    );
}

/// Replaces the permissions on the default namespace.
async fn permit(place: &Place, roles: serde_json::Value) {
    let permissions = json!({ "namespace_auth": roles });
    let permissions: Permissions = serde_json::from_value(permissions).unwrap();
    let change = |policies: &mut Policies| {
        policies.permissions = Some(permissions.clone());
        Ok(())
    };
    let level = PolicyLevel::Namespace(NamespaceName::public_default());
    place.broker.change_policies(&level, change).await.unwrap();
}

pub fn token(place: &Place, role: &str, seconds: u64) -> String {
    let expires = place.runtime.clock.wall().0 / 1000 + seconds;
    let claims = json!({ "sub": role, "exp": expires });
    let claims: TokenClaims = serde_json::from_value(claims).unwrap();
    SigningKey::parse(SECRET).unwrap().sign(None, &claims).unwrap()
}

async fn connect(place: &Place, token: Option<String>) -> Result<PulsarClient, ClientError> {
    connect_with(place, token.map(|token| CredentialSource::new(move || Some(token.clone())))).await
}

async fn connect_with(
    place: &Place,
    token: Option<CredentialSource>,
) -> Result<PulsarClient, ClientError> {
    let options = ClientOptions {
        token,
        operation_limit: Duration::from_secs(5),
        ..ClientOptions::default()
    };
    PulsarClient::connect(&place.runtime, place.front_end.local_address(), options).await
}

async fn is_stored(producer: &Producer) -> bool {
    match producer.send(OutgoingMessage::new("a")).await {
        Ok(ticket) => ticket.await.is_ok(),
        Err(_) => false,
    }
}

fn code<T>(result: Result<T, ClientError>) -> Option<ServerError> {
    match result {
        Ok(_) => None,
        Err(ClientError::Refused { code, .. }) => Some(code),
        Err(error) => panic!("{error}"),
    }
}

#[test]
fn credentials_are_renewed_or_end_the_connection() {
    on_secured_node(async |place| {
        // Given once: the same token again would be refused as an answer, which ends the connection too.
        let once = Mutex::new(Some(token(place, "both", 2)));
        let once = CredentialSource::new(move || once.lock().take());
        let client = connect_with(place, Some(once)).await.unwrap();
        let options = ProducerOptions { reconnect: false, ..ProducerOptions::default() };
        let expiring = client.producer("expiring", options.clone()).await.unwrap();
        assert!(is_stored(&expiring).await);

        let asked = Arc::new(AtomicU32::new(0));
        let tokens: Vec<String> = (0..4).map(|i| token(place, "both", 5 + 3 * i)).collect();
        let count = Arc::clone(&asked);
        let next = move || {
            let number = count.fetch_add(1, Ordering::Relaxed) as usize;
            tokens.get(number).cloned()
        };
        let options_of_client =
            ClientOptions { token: Some(CredentialSource::new(next)), ..ClientOptions::default() };
        let address = place.front_end.local_address();
        let renewing = PulsarClient::connect(&place.runtime, address, options_of_client);
        let renewing = renewing.await.unwrap();
        let producer = renewing.producer("renewing", options).await.unwrap();
        for _ in 0..7 {
            place.runtime.clock.sleep(Duration::from_secs(1)).await;
            assert!(is_stored(&producer).await);
        }
        assert!(asked.load(Ordering::Relaxed) > 1, "new credentials were asked for");
        assert!(!is_stored(&expiring).await);
        client.close().await;
        renewing.close().await;
    });
}

#[test]
fn revoked_rights_end_open_producers() {
    on_secured_node(async |place| {
        let client = connect(place, Some(token(place, "producer", HOUR))).await.unwrap();
        let options = ProducerOptions { reconnect: false, ..ProducerOptions::default() };
        let producer = client.producer("t", options.clone()).await.unwrap();
        assert!(is_stored(&producer).await);
        permit(place, json!({ "consumer": ["consume"] })).await;
        place.runtime.clock.sleep(Duration::from_secs(1)).await;
        assert!(!is_stored(&producer).await);
        let again = client.producer("t", options).await;
        assert_eq!(code(again), Some(ServerError::AuthorizationError));
        client.close().await;
    });
}
