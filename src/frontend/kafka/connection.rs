//! The state of the front end and of one connection, as handlers see it.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use tokio::sync::OnceCell;

use super::config::KafkaConfig;
use super::fetch_session::{FetchSession, PartitionKey};
use super::login::Login;
use super::metrics::Metrics;
use super::refusal::{Node, Refusal};
use super::share_session::ShareSession;
use crate::access::{Credentials, Principal};
use crate::broker::kafka::{KafkaTopic, Partition};
use crate::broker::share::ShareQueues;
use crate::broker::{Broker, BrokerAddresses, BrokerError, ConnectionInfo};
use crate::connection::OpenConnection;
use crate::domain::{Domain, Instant, NamespaceName, TopicName};
use crate::kafka_protocol::{ErrorCode, RequestHeader, Uuid};
use crate::runtime::{Accepted, Mutex, PeerCertificate, Runtime, Watched, is_loopback};

/// A larger response counts in the node's budget for unfinished frames until it is written.
pub(super) const UNCHARGED_BYTES_MAX: usize = 128 << 10;
const TOPIC_BYTES_MAX: usize = 249;
const RESERVED: [&str; 4] = [".", "..", "__consumer_offsets", "__transaction_state"];

/// The state shared by all connections.
pub(super) struct Shared {
    pub(super) runtime: Runtime,
    pub(super) broker: Broker,
    pub(super) config: KafkaConfig,
    /// The namespace of short names.
    pub(super) namespace: NamespaceName,
    /// The names of topics that had an id when they were last seen.
    pub(super) names: Mutex<BTreeMap<Uuid, TopicName>>,
    /// The topics of that namespace for the patterns of groups, with the time before they were listed.
    pub(super) listed: tokio::sync::Mutex<Option<(Instant, Vec<KafkaTopic>)>>,
    pub(super) queues: ShareQueues,
    pub(super) metrics: Arc<Metrics>,
    /// The key from which unknown users of SCRAM get their salt.
    pub(super) decoy_secret: [u8; 32],
    cluster_id: OnceCell<String>,
}

impl Shared {
    pub(super) fn new(
        runtime: Runtime,
        broker: Broker,
        config: KafkaConfig,
        metrics: Arc<Metrics>,
    ) -> Self {
        // It has been checked before.
        let namespace = NamespaceName::parse(&config.namespace);
        let namespace = namespace.unwrap_or_else(|_| NamespaceName::public_default());
        let (names, listed, queues, cluster_id) = Default::default();
        let decoy_secret = runtime.random.fork("decoys").secret();
        Self {
            runtime,
            broker,
            config,
            metrics,
            decoy_secret,
            namespace,
            names,
            listed,
            queues,
            cluster_id,
        }
    }

    pub(super) async fn cluster_id(&self) -> Result<String, BrokerError> {
        self.cluster_id.get_or_try_init(|| self.broker.cluster_id()).await.cloned()
    }

    /// Returns the cluster's id if it has been read before.
    pub(super) fn known_cluster_id(&self) -> Option<String> {
        self.cluster_id.get().cloned()
    }

    /// Parses `topic` or `tenant/namespace/topic`.
    pub(super) fn topic_name(&self, text: &str) -> Result<TopicName, Refusal> {
        let name = match text.contains('/') {
            true => TopicName::parse(text),
            false => TopicName::new(Domain::Persistent, self.namespace.clone(), text),
        };
        name.map_err(|error| Refusal::new(ErrorCode::INVALID_TOPIC_EXCEPTION, error))
    }

    /// Parses the name of a topic that does not exist yet, which must follow Kafka's rules too.
    pub(super) fn new_topic_name(&self, text: &str) -> Result<TopicName, Refusal> {
        let name = self.topic_name(text)?;
        let local = name.local();
        let is_legal = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
        let reason = if local.len() > TOPIC_BYTES_MAX || !local.chars().all(is_legal) {
            "a topic's name has up to 249 letters, digits, dots, underscores and dashes"
        } else if RESERVED.contains(&local) || name.partition().is_some() {
            "the name is reserved, as are all that end with -partition- and a number"
        } else if name.domain() != Domain::Persistent {
            "Kafka's topics are persistent"
        } else {
            return Ok(name);
        };
        Err(Refusal::new(ErrorCode::INVALID_TOPIC_EXCEPTION, reason))
    }

    /// Returns the name by which clients know a topic.
    pub(super) fn kafka_name(&self, name: &TopicName) -> String {
        match *name.namespace() == self.namespace {
            true => name.local().to_owned(),
            false => format!("{}/{}", name.namespace(), name.local()),
        }
    }
}

/// The reasons for a request that waits to be answered early.
#[derive(Clone, Copy, Default)]
pub(super) struct Attention {
    /// Another request has arrived behind it.
    pub(super) has_next: bool,
    pub(super) has_ended: bool,
}

pub(super) struct Connection {
    shared: Arc<Shared>,
    pub(super) open: Arc<OpenConnection>,
    pub(super) login: Mutex<Login>,
    pub(super) facts: Mutex<ConnectionInfo>,
    pub(super) attention: Watched<Attention>,
    /// Partitions that the client has used, each valid as long as its topic stays loaded.
    pub(super) partitions: Mutex<BTreeMap<PartitionKey, Partition>>,
    pub(super) fetch_session: Mutex<FetchSession>,
    pub(super) share_session: Mutex<ShareSession>,
    /// The groups in which the client is a member, with the interval of heartbeats that it was told.
    pub(super) groups: Mutex<BTreeMap<String, i32>>,
    /// Set by the first request after negotiation and login.
    pub(super) is_used: OnceLock<()>,
    /// The reason to close the connection instead of sending the next response.
    pub(super) hung_up: OnceLock<String>,
    /// The address to which the client connected.
    local: String,
    /// `None` without TLS.
    certificate: Option<Arc<OnceLock<PeerCertificate>>>,
}

impl Deref for Connection {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.shared
    }
}

impl Connection {
    pub(super) fn new(shared: Arc<Shared>, accepted: &Accepted, open: Arc<OpenConnection>) -> Self {
        let facts = ConnectionInfo {
            address: open.address().to_owned(),
            client_version: "kafka".to_owned(),
            connected_since: shared.runtime.clock.wall(),
        };
        Self {
            shared,
            open,
            login: Mutex::default(),
            facts: Mutex::new(facts),
            attention: Watched::default(),
            partitions: Mutex::default(),
            fetch_session: Mutex::default(),
            share_session: Mutex::default(),
            groups: Mutex::default(),
            is_used: OnceLock::new(),
            hung_up: OnceLock::new(),
            local: accepted.local.clone(),
            certificate: accepted.stream.certificate(),
        }
    }

    pub(super) fn hang_up(&self, reason: &dyn std::fmt::Display) {
        self.hung_up.get_or_init(|| reason.to_string());
    }

    /// Completes when the connection has ended.
    pub(super) async fn ended(&self) {
        self.attention.wait_until(|attention| attention.has_ended.then_some(())).await;
    }

    /// Returns a broker as this client reaches it; `None` if it has no port of this kind.
    pub(super) fn node(&self, id: i32, addresses: &BrokerAddresses) -> Option<Node> {
        let is_tls = self.certificate.is_some();
        let address = if is_tls { &addresses.kafka_tls } else { &addresses.kafka };
        let (mut host, port) = address.as_ref()?.rsplit_once(':')?;
        let is_own = self.broker.addresses().is_ok_and(|own| own == addresses);
        if is_own && self.config.echoes_host && !(is_tls && is_loopback(&self.local)) {
            (host, _) = self.local.rsplit_once(':')?;
        }
        Some(Node { id, host: host.trim_matches(['[', ']']).to_owned(), port: port.parse().ok()? })
    }

    /// Returns the registered brokers.
    pub(super) async fn nodes(&self) -> Result<Vec<Node>, BrokerError> {
        Ok(self.nodes_of(&self.broker.nodes().await?))
    }

    /// Returns brokers as this client reaches them. Of two starts at one address, only the later is alive.
    pub(super) fn nodes_of(&self, all: &[(i32, BrokerAddresses)]) -> Vec<Node> {
        let nodes = all.iter().filter_map(|(id, addresses)| self.node(*id, addresses));
        let nodes: BTreeMap<_, _> = nodes.map(|one| ((one.host.clone(), one.port), one)).collect();
        nodes.into_values().collect()
    }

    /// Returns the client's role; `None` if it has not logged in.
    pub(super) fn principal(&self) -> Option<Principal> {
        let certificate = self.certificate.as_ref().and_then(|place| place.get());
        let credentials = certificate.map_or(Credentials::Nothing, Credentials::Certificate);
        self.login.lock().principal(&self.broker, credentials, self.runtime.clock.wall())
    }
}

/// One request on its connection.
pub(super) struct Call {
    pub(super) connection: Arc<Connection>,
    pub(super) header: RequestHeader,
    /// The name of the API.
    pub(super) name: &'static str,
    pub(super) principal: Principal,
}

impl Deref for Call {
    type Target = Connection;

    fn deref(&self) -> &Connection {
        &self.connection
    }
}

impl Call {
    pub(super) const fn version(&self) -> i16 {
        self.header.version
    }
}
