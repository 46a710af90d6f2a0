//! The configuration of a node, which is also the root of the configuration file.

use std::path::PathBuf;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::access::AccessConfig;
use crate::bookie::BookieConfig;
use crate::broker::BrokerConfig;
use crate::connection::RECEIVE_BYTES_MAX;
use crate::connection::tls::{NodeTlsConfig, TlsConfig, TlsPort, TlsServer};
use crate::domain::{FormatLevel, Formats};
use crate::frontend::kafka::KafkaConfig;
use crate::frontend::pulsar::PulsarConfig;
use crate::ledger::repair::RepairConfig;
use crate::ledger::{ENSEMBLE_MAX, LedgerConfig, Quorum};
use crate::metadata::store::STORE_BYTES_MAX;
use crate::metadata::{MemberLimits, Observer, consensus};
use crate::runtime::is_loopback;
use crate::settings;
use crate::settings::{NotEmpty, Refusal, Rule, SettingValue};
use crate::traces::TracesConfig;

settings! {
    /// The configuration of a node.
    pub struct NodeConfig {
        /// Data folder. Only one process can use it at a time.
        #[allowed(NotEmpty)]
        pub data: PathBuf = PathBuf::from("data"),
        /// Host name or IP address that all ports listen on, unless a port has its own `host`.
        /// Another one than 127.0.0.1 needs access control, or `access.open`.
        #[allowed(NotEmpty)]
        pub listen: String = "127.0.0.1".to_owned(),
        /// Roles of this node in a cluster: any of "metadata", "bookie" and "broker". Empty: a
        /// standalone node, which has all roles and uses no other nodes.
        pub roles: Vec<Role> = Vec::new(),
        /// Level of the storage formats that are written (docs/operating/upgrade.md).
        #[allowed(1..=FormatLevel::NEWEST.number())]
        pub format_level: u32 = FormatLevel::DEFAULT.number(),
        /// Memory for messages and requests that clients have not sent completely. Clients of one
        /// address can use half of it.
        #[allowed(128 << 20..=64 << 30)]
        pub receive_bytes_max: usize = RECEIVE_BYTES_MAX,
        /// Replaces `format_level`; simulated nodes of a former version also read less.
        #[internal]
        pub formats: Option<Formats> = None,
        /// The port for other nodes. A standalone node has none.
        #[section("rpc")]
        pub rpc: Endpoint = Endpoint::with_port(7000),
        /// Access control: who may connect, and what each role may do (docs/operating/security.md).
        #[section("access")]
        pub access: AccessConfig = AccessConfig::default(),
        /// Encrypted ports for clients. They are open if a certificate is set.
        #[section("tls")]
        pub tls: TlsConfig = TlsConfig::default(),
        /// Encryption between nodes. It is on if a certificate is set.
        #[section("nodes")]
        pub nodes: NodeTlsConfig = NodeTlsConfig::default(),
        /// The nodes that store metadata.
        #[section("metadata")]
        pub metadata: MetadataConfig = MetadataConfig::default(),
        /// Copies of new entries. Use the same values on every broker.
        #[section("replication")]
        pub replication: ReplicationConfig = ReplicationConfig::default(),
        /// The port for Pulsar clients. With several brokers, set `advertised` on each.
        #[section("pulsar")]
        pub pulsar: Endpoint = Endpoint::with_port(6650),
        #[section("pulsar")]
        pub pulsar_frontend: PulsarConfig = PulsarConfig::default(),
        /// The port for administration, metrics and health checks.
        #[section("http")]
        pub http: Endpoint = Endpoint::with_port(8080),
        /// The port for gRPC clients: ledgers and streams.
        #[section("grpc")]
        pub grpc: Endpoint = Endpoint::with_port(9090),
        /// The port for Kafka clients. If 9092 is taken and nothing is advertised, a free port is used.
        #[section("kafka")]
        pub kafka: Endpoint = Endpoint::with_port(9092),
        #[section("kafka")]
        pub kafka_frontend: KafkaConfig = KafkaConfig::default(),
        /// Storage of entries.
        #[section("bookie")]
        pub bookie: BookieConfig = BookieConfig::default(),
        /// Replicated writes to bookies, and reads.
        #[section("ledger")]
        pub ledger: LedgerConfig = LedgerConfig::default(),
        /// Topics and subscriptions.
        #[section("broker")]
        pub broker: BrokerConfig = BrokerConfig::default(),
        /// Replacement of lost copies.
        #[section("repair")]
        pub repair: RepairConfig = RepairConfig::default(),
        /// Traces of single messages (docs/operating/traces.md).
        #[section("traces")]
        pub traces: TracesConfig = TracesConfig::default(),
    }
}

settings! {
    /// A port: the address to listen on and the address for others.
    pub struct Endpoint {
        /// Host name or IP address to listen on. Empty: the value of `listen`.
        pub host: String = String::new(),
        /// Port to listen on; 0 selects a free port.
        pub port: u16 = 0,
        /// Address `host:port` at which others reach this port. Empty: the address it listens on.
        /// If that is 0.0.0.0, clients are sent the address they are connected to.
        #[allowed(HostAndPort)]
        pub advertised: String = String::new(),
    }
}

settings! {
    /// The metadata group and this node's place in it.
    pub struct MetadataConfig {
        /// Node-to-node addresses of the nodes with the metadata role. Use the same list on every
        /// node.
        pub addresses: Vec<String> = Vec::new(),
        /// Id of this node in the metadata group. 0: this node has no metadata role, or stores
        /// metadata alone. The id of a node whose disk was lost cannot be used again.
        pub member: u64 = 0,
        /// Founding members of the metadata group as "id@host:port". Use the same list on each of
        /// them. Empty: this node joins an existing group.
        pub founders: Vec<String> = Vec::new(),
        /// Size of the metadata store from which new topics, subscriptions, schemas and ledgers are refused.
        /// A quarter more is reserved for cursors, ownership and deletions. Use the same value on every member.
        #[allowed(1 << 20..=768 << 20)]
        pub store_bytes_max: u64 = STORE_BYTES_MAX,
        #[internal]
        pub limits: MemberLimits = MemberLimits::default(),
        #[internal]
        pub consensus: consensus::Settings = consensus::Settings::default(),
        /// Receives every state transition of the member.
        #[internal]
        pub observer: Observer = Observer::default(),
    }
}

settings! {
    /// Copies of new entries.
    pub struct ReplicationConfig {
        /// Number of bookies that a ledger is spread over. Default in a cluster: 3.
        #[allowed(1..=ENSEMBLE_MAX)]
        pub ensemble: u32 = 1,
        /// Number of copies of an entry. Default in a cluster: 3.
        #[allowed(1..=ENSEMBLE_MAX)]
        pub write_quorum: u32 = 1,
        /// Number of copies that must be synced to disk before a message is acknowledged. Default
        /// in a cluster: 2.
        #[allowed(1..=ENSEMBLE_MAX)]
        pub ack_quorum: u32 = 1,
    }
}

/// A role of a node in a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    Metadata,
    Bookie,
    Broker,
}

impl SettingValue for Role {}

/// The roles of a node, in any combination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Roles {
    pub metadata: bool,
    pub bookie: bool,
    pub broker: bool,
}

impl Roles {
    /// All roles in one process.
    pub const STANDALONE: Self = Self { metadata: true, bookie: true, broker: true };
    pub const METADATA: Self = Self { metadata: true, bookie: false, broker: false };
    pub const BOOKIE: Self = Self { metadata: false, bookie: true, broker: false };
    pub const BROKER: Self = Self { metadata: false, bookie: false, broker: true };
}

impl NodeConfig {
    /// Returns the configuration of a standalone node: all roles and one copy of each entry.
    pub fn standalone(data: PathBuf) -> Self {
        Self { data, ..Self::default() }
    }

    /// Returns the configuration of a node of a cluster.
    pub fn clustered(data: PathBuf, roles: Roles, quorum: Quorum) -> Self {
        let all = [
            (roles.metadata, Role::Metadata),
            (roles.bookie, Role::Bookie),
            (roles.broker, Role::Broker),
        ];
        let roles = all.into_iter().filter(|(has, _)| *has).map(|(_, role)| role).collect();
        Self { data, roles, replication: ReplicationConfig::from(quorum), ..Self::default() }
    }

    pub fn is_standalone(&self) -> bool {
        self.roles.is_empty()
    }

    pub fn roles(&self) -> Roles {
        if self.is_standalone() {
            return Roles::STANDALONE;
        }
        Roles {
            metadata: self.roles.contains(&Role::Metadata),
            bookie: self.roles.contains(&Role::Bookie),
            broker: self.roles.contains(&Role::Broker),
        }
    }

    /// Returns the address `host:port` that a port listens on.
    pub fn address(&self, endpoint: &Endpoint) -> String {
        let host = if endpoint.host.is_empty() { &self.listen } else { &endpoint.host };
        format!("{host}:{}", endpoint.port)
    }

    /// Returns the address that the plain port of a front end listens on.
    pub(super) fn plain_address(&self, endpoint: &Endpoint) -> String {
        match self.tls.is_enabled() && self.tls.only {
            true => format!("127.0.0.1:{}", endpoint.port),
            false => self.address(endpoint),
        }
    }

    /// Returns the TLS port of a front end next to its plain port.
    pub(super) fn tls_port(
        &self,
        plain: &Endpoint,
        port: u16,
        server: Option<&Arc<TlsServer>>,
    ) -> Option<TlsPort> {
        let server = Arc::clone(server.filter(|_| port > 0)?);
        let endpoint = Endpoint { port, ..plain.clone() };
        Some(TlsPort { listen: self.address(&endpoint), server, is_http2: false })
    }

    /// Returns the address of the node-to-node port, which a standalone node does not have.
    pub fn rpc_address(&self) -> Option<String> {
        (!self.is_standalone()).then(|| self.address(&self.rpc))
    }

    /// Returns the ports this node listens on, each with its section of the configuration file.
    pub(super) fn endpoints(&self) -> Vec<(&'static str, &Endpoint)> {
        let is_broker = self.roles().broker;
        let all = [
            ("pulsar", &self.pulsar, is_broker),
            ("grpc", &self.grpc, is_broker),
            ("kafka", &self.kafka, is_broker && self.kafka_frontend.enabled),
            ("http", &self.http, true),
            ("rpc", &self.rpc, !self.is_standalone()),
        ];
        all.into_iter().filter(|(.., is_used)| *is_used).map(|(key, port, _)| (key, port)).collect()
    }

    /// Returns the addresses in use that other machines can connect to.
    pub fn exposed_addresses(&self) -> Vec<String> {
        let address = |(section, endpoint)| match section {
            "rpc" => self.address(endpoint),
            _ => self.plain_address(endpoint),
        };
        let plain = self.endpoints().into_iter().map(address);
        let tls = [
            (&self.pulsar, self.tls.pulsar_port),
            (&self.http, self.tls.http_port),
            (&self.grpc, self.tls.grpc_port),
            (&self.kafka, self.tls.kafka_port),
        ];
        let tls = tls.into_iter().filter(|(_, port)| self.tls.is_enabled() && *port > 0);
        let tls = tls.map(|(plain, port)| self.address(&Endpoint { port, ..plain.clone() }));
        plain.chain(tls).filter(|address| !is_loopback(address)).collect()
    }

    /// Copies settings that concern several components into the configuration of each.
    pub(super) fn distribute(&mut self) {
        self.bookie.resolve_directories(&self.data);
        let level = FormatLevel::of_number(self.format_level).unwrap_or(FormatLevel::DEFAULT);
        let formats = self.formats.unwrap_or_else(|| Formats::writing(level));
        (self.bookie.formats, self.broker.formats) = (formats, formats);
        let quorum = self.replication.quorum();
        (self.broker.quorum, self.broker.cursor_quorum) = (quorum, quorum);
        self.ledger.write_quorum = quorum.write;
        self.pulsar_frontend.listen = self.plain_address(&self.pulsar);
        self.pulsar_frontend.advertised = self.pulsar.advertised();
    }
}

impl Endpoint {
    /// Returns an endpoint that listens on the address of the node, `listen`.
    pub fn with_port(port: u16) -> Self {
        Self { port, ..Self::default() }
    }

    /// Returns the advertised `host:port`, if one is configured.
    pub fn advertised(&self) -> Option<String> {
        (!self.advertised.is_empty()).then(|| without_scheme(&self.advertised).to_owned())
    }
}

impl MetadataConfig {
    /// Returns ids and node-to-node addresses of the founding members. Malformed ones are left out:
    /// they have been refused before.
    pub fn founding_members(&self) -> Vec<(u64, String)> {
        self.founders.iter().filter_map(|founder| parse_founder(founder)).collect()
    }
}

/// Parses `id@host:port`.
pub(super) fn parse_founder(text: &str) -> Option<(u64, String)> {
    let (id, address) = text.split_once('@')?;
    let id = id.parse().ok().filter(|id| *id > 0)?;
    Some((id, address.to_owned()))
}

impl ReplicationConfig {
    /// The default of a cluster: survives the loss of any node.
    pub const CLUSTER: Self = Self { ensemble: 3, write_quorum: 3, ack_quorum: 2 };

    /// Returns the quorum without checking it.
    pub const fn quorum(&self) -> Quorum {
        Quorum { ensemble: self.ensemble, write: self.write_quorum, ack: self.ack_quorum }
    }
}

impl From<Quorum> for ReplicationConfig {
    fn from(quorum: Quorum) -> Self {
        let Quorum { ensemble, write, ack } = quorum;
        Self { ensemble, write_quorum: write, ack_quorum: ack }
    }
}

/// Allows `host:port`, also with a scheme before it, and an empty text.
struct HostAndPort;

impl Rule<String> for HostAndPort {
    fn check(&self, address: &String) -> Result<(), Refusal> {
        if address.is_empty() || is_address(without_scheme(address)) {
            return Ok(());
        }
        Err(Refusal::new("not an address", "host:port, or nothing"))
    }
}

fn without_scheme(address: &str) -> &str {
    address.split_once("://").map_or(address, |(_, rest)| rest)
}

/// Returns whether others can connect to this address, as far as its text shows.
pub(super) fn is_address(text: &str) -> bool {
    text.rsplit_once(':').is_some_and(|(host, port)| {
        !host.is_empty() && port.parse::<u16>().is_ok_and(|port| port > 0)
    })
}
