//! Starts the roles of a node, in order.

use std::path::Path;
use std::sync::Arc;

use super::bookie_admin::ClusterBookies;
use super::bookie_registry::{
    BookieRegistration, LocalBookie, MetadataLedgers, RegisteredBookies, RegistrationConfig,
    check_cookie,
};
use super::broker_part::BrokerPart;
use super::damage::tell_damage;
use super::group_admin::OwnGroup;
use super::health::NodeHealth;
use super::metrics::{BookieMetrics, MemberMetrics, RepairMetrics};
use super::own_metadata::{serve as serve_metadata, start_member};
use super::restart::RestartCheck;
use super::{Node, NodeConfig, NodeError};
use crate::access::Gate;
use crate::bookie::{Bookie, BookieService};
use crate::connection::ReceiveBudget;
use crate::connection::tls::{NodeNetworks, TlsServer, node_networks};
use crate::frontend::admin::{AdminConfig, AdminFrontend};
use crate::ledger::repair::{RepairParts, RepairService};
use crate::ledger::{BookieClient, BookiePool, LedgerClient, RemoteBookieConfig};
use crate::metadata::{Metadata, RemoteMetadata, RemoteMetadataConfig, ReplicatedMetadata};
use crate::reached;
use crate::rpc::{Routes, ServerConfig, serve};
use crate::runtime::{DiskResult, Listener, Runtime, Shutdown, is_any_host};
use crate::traces::{TracedBookies, Tracer};

/// The file with the identity of the bookie that was registered from this folder.
const BOOKIE_MARKER: &str = "bookie-id";

/// Starts all parts. If one fails, those started before it are stopped.
pub(super) async fn start(runtime: Runtime, mut config: NodeConfig) -> Result<Node, NodeError> {
    config.distribute();
    create_durably(&runtime, &config.data).await?;
    let folder = runtime.disk.lock(&config.data).await?;
    let stop = Shutdown::new();
    let networks = node_networks(&runtime, &config.nodes, stop.signal()).await;
    let NodeNetworks { nodes, shared } =
        networks.map_err(|reason| NodeError::Config(format!("nodes: {reason}")))?;
    // The runtime of all parts that connect to other nodes.
    let nodes = Runtime { network: nodes, ..runtime.clone() };
    config.pulsar_frontend.brokers = Some(shared);
    let listener = match &config.rpc_address() {
        Some(address) => Some(listen(&nodes, address).await?),
        None => None,
    };
    let gate = Gate::start(&runtime, config.access.clone(), stop.signal()).await;
    config.broker.gate = gate.map_err(NodeError::Config)?;
    let tls = match config.tls.is_enabled() {
        true => {
            let server = TlsServer::start(&runtime, config.tls.clone(), stop.signal()).await;
            Some(server.map_err(|reason| NodeError::Config(format!("tls: {reason}")))?)
        }
        false => None,
    };
    if config.roles().broker {
        let instance = config.pulsar.advertised().unwrap_or_else(|| config.address(&config.pulsar));
        let tracer = Tracer::start(&runtime, &config.traces, instance, stop.signal());
        config.pulsar_frontend.tracer =
            tracer.map_err(|reason| NodeError::Config(format!("traces: {reason}")))?;
    }
    let health = Arc::new(NodeHealth::new());
    let budget = ReceiveBudget::new(config.receive_bytes_max);
    let admin = start_admin(&runtime, &config, &health, &budget, tls.as_ref()).await?;
    health.not_ready("starting metadata");
    let advertised = advertised_address(&config, listener.as_ref());
    let started = start_metadata(&nodes, &config, advertised.as_deref()).await;
    let (metadata, member) = started.inspect_err(|_| admin.stop())?;
    let quorum = config.broker.quorum;
    let bookies = || ClusterBookies::new(Arc::clone(&metadata), quorum.ensemble);
    admin.set_bookies(Arc::new(bookies()));
    if let Some(member) = &member {
        let mut addresses: Vec<String> = advertised.iter().cloned().collect();
        if !addresses.is_empty() {
            addresses.extend(config.metadata.addresses.iter().cloned());
        }
        admin.set_group(Arc::new(OwnGroup::new(&nodes, &metadata, member, &addresses)));
        health.watch_member(member);
        admin.add_metrics(Arc::new(MemberMetrics(member.clone())));
    }
    let restart = RestartCheck::new(nodes.clone(), bookies(), member.clone(), quorum);
    health.watch_cluster(restart);
    let mut node = Node {
        metadata,
        member,
        bookie: None,
        repair: None,
        registration: None,
        broker: None,
        rpc_address: listener.as_ref().map(Listener::local_address),
        rpc_server: None,
        admin,
        health,
        budget,
        tls,
        stop,
        _folder: folder,
    };
    match start_roles((&runtime, &nodes), &config, listener, &mut node).await {
        Ok(()) => {
            node.health.ready_now();
            Ok(node)
        }
        Err(error) => {
            reached!("node: a start failed half way");
            node.stop().await;
            Err(error)
        }
    }
}

/// Starts the roles with the runtime of the node, and the one that connects to other nodes.
async fn start_roles(
    (runtime, nodes): (&Runtime, &Runtime),
    config: &NodeConfig,
    listener: Option<Listener>,
    node: &mut Node,
) -> Result<(), NodeError> {
    let mut routes = Routes::growing();
    if let Some(member) = &node.member {
        routes = serve_metadata(member, routes);
    }
    // Served before anything else starts: a member reaches its metadata group, and thereby its own
    // metadata, over this port, and the other roles start by reading metadata.
    let serving = routes.clone();
    node.rpc_server = listener.map(|listener| {
        let stop = node.stop.signal();
        let serving = serve(runtime.clone(), listener, serving, ServerConfig::default(), stop);
        runtime.tasks.spawn("rpc server", serving)
    });
    // A node without a node-to-node port is reached only by itself.
    let advertised = config.rpc.advertised().or_else(|| node.rpc_address.clone());
    let advertised = advertised.unwrap_or_else(|| "local".to_owned());
    let roles = config.roles();
    if roles.bookie {
        node.health.not_ready("starting the bookie");
        let directory = Arc::new(MetadataLedgers::new(Arc::clone(&node.metadata)));
        let bookie = Bookie::start(runtime.clone(), config.bookie.clone(), directory).await?;
        node.bookie = Some(bookie.clone());
        let marker = config.data.join(BOOKIE_MARKER);
        let known = check_cookie(runtime, &node.metadata, bookie.id(), &advertised, &marker);
        node.failing().unless(known).await??;
        routes = routes.with(BookieService::server(runtime.clone(), bookie.clone()));
        node.health.watch(&bookie);
        node.admin.add_metrics(Arc::new(BookieMetrics(bookie)));
    }
    routes.complete();
    node.registration = node.bookie.as_ref().map(|bookie| {
        BookieRegistration::start(
            runtime,
            Arc::clone(&node.metadata),
            bookie.id(),
            advertised.clone(),
            Arc::new(LocalBookie::new(bookie.clone())),
            RegistrationConfig { rack: config.bookie.rack.clone(), ..Default::default() },
            node.stop.signal(),
        )
    });
    if let Some(registration) = &node.registration {
        node.health.watch_registration(registration.lease());
    }
    let ledgers = match roles.bookie || roles.broker {
        true => {
            let bookie = node.bookie.as_ref();
            Some(LedgerPart::start(nodes, config, &node.metadata, bookie, &node.stop))
        }
        false => None,
    };
    if let Some(ledgers) = &ledgers {
        node.health.watch_bookies(&ledgers.bookies);
    }
    // A node that cannot be reached has no other bookie to copy from.
    node.repair = match (&ledgers, &node.bookie) {
        _ if config.is_standalone() => None,
        (Some(ledgers), Some(bookie)) => {
            let (metadata, stop) = (&node.metadata, &node.stop);
            Some(start_repair(nodes, config, metadata, ledgers, bookie, &advertised, stop))
        }
        (Some(_), None) => {
            let interval = config.repair.replicator_interval;
            let store = Arc::clone(&node.metadata);
            Some(RepairService::watch(runtime, store, interval, &node.stop.signal()))
        }
        (None, _) => None,
    };
    if let Some(repair) = &node.repair {
        node.admin.add_metrics(Arc::new(RepairMetrics(repair.stats())));
    }
    if roles.broker
        && let Some(ledgers) = ledgers
    {
        // Before that no topic could be opened, and clients would only be asked to retry. Read-only
        // bookies count: consuming and deleting must go on.
        let enough = config.broker.quorum.ack;
        node.health.not_ready(&format!("waiting for {enough} bookies"));
        let LedgerPart { bookies, client } = ledgers;
        node.failing().unless(bookies.wait_for(enough as usize)).await?;
        node.broker = Some(BrokerPart::start(runtime, config, node, client).await?);
    }
    Ok(())
}

/// Creates the folder and makes its name and those of its parents durable, because a folder lost in
/// a power failure takes its contents with it.
async fn create_durably(runtime: &Runtime, folder: &Path) -> DiskResult<()> {
    runtime.disk.create_directory(folder).await?;
    for parent in folder.ancestors().skip(1) {
        let parent = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };
        runtime.disk.sync_directory(parent).await?;
    }
    Ok(())
}

/// Returns the node-to-node address at which others reach this node, if there is one.
fn advertised_address(config: &NodeConfig, listener: Option<&Listener>) -> Option<String> {
    let bound = listener.map(Listener::local_address).filter(|bound| !is_any_host(bound));
    config.rpc.advertised().or(bound)
}

async fn listen(runtime: &Runtime, address: &str) -> Result<Listener, NodeError> {
    let listening = runtime.network.listen(address).await;
    listening.map_err(|error| NodeError::Listen { address: address.to_owned(), error })
}

/// Starts the HTTP port first, so that an operator can see the progress of the start. It is stopped
/// last.
async fn start_admin(
    runtime: &Runtime,
    config: &NodeConfig,
    health: &Arc<NodeHealth>,
    budget: &ReceiveBudget,
    tls: Option<&Arc<TlsServer>>,
) -> Result<AdminFrontend, NodeError> {
    let address = config.plain_address(&config.http);
    let admin_config = AdminConfig {
        has_broker: config.roles().broker,
        gate: Arc::clone(&config.broker.gate),
        tls: config.tls_port(&config.http, config.tls.http_port, tls),
        tunnel: config.pulsar_frontend.tunnel,
        message_bytes_max: config.pulsar_frontend.message_bytes_max,
        budget: budget.clone(),
        ..AdminConfig::new(&address, &config.broker.cluster)
    };
    let health = Arc::clone(health) as _;
    let admin = AdminFrontend::start(runtime, health, admin_config).await;
    admin.map_err(|error| NodeError::Listen { address, error })
}

async fn start_metadata(
    runtime: &Runtime,
    config: &NodeConfig,
    address: Option<&str>,
) -> Result<(Metadata, Option<ReplicatedMetadata>), NodeError> {
    if config.roles().metadata {
        let (metadata, member) = start_member(runtime, config, address).await?;
        return Ok((metadata, Some(member)));
    }
    if config.metadata.addresses.is_empty() {
        let reason = "a node without the metadata role needs the address of one that has it";
        return Err(NodeError::Config(reason.to_owned()));
    }
    let remote = RemoteMetadata::new(
        runtime.clone(),
        &config.metadata.addresses,
        RemoteMetadataConfig::default(),
    );
    Ok((Arc::new(remote), None))
}

/// The node's only ledger client, shared by repair and broker: two would draw the same random
/// numbers.
struct LedgerPart {
    bookies: Arc<RegisteredBookies>,
    client: LedgerClient,
}

impl LedgerPart {
    fn start(
        runtime: &Runtime,
        config: &NodeConfig,
        metadata: &Metadata,
        bookie: Option<&Bookie>,
        stop: &Shutdown,
    ) -> Self {
        let local = bookie.map(|bookie| {
            let client: Arc<dyn BookieClient> = Arc::new(LocalBookie::new(bookie.clone()));
            (bookie.id(), client)
        });
        let bookies = RegisteredBookies::start(
            runtime,
            Arc::clone(metadata),
            local,
            RemoteBookieConfig::default(),
            stop.signal(),
        );
        let mut pool: Arc<dyn BookiePool> = Arc::<RegisteredBookies>::clone(&bookies);
        if let Some(tracer) = config.pulsar_frontend.tracer.clone() {
            pool = Arc::new(TracedBookies { bookies: pool, tracer });
        }
        let store = Arc::clone(metadata);
        let client = LedgerClient::new(runtime.clone(), store, pool, config.ledger.clone());
        Self { bookies, client }
    }
}

fn start_repair(
    runtime: &Runtime,
    config: &NodeConfig,
    metadata: &Metadata,
    ledgers: &LedgerPart,
    bookie: &Bookie,
    advertised: &str,
    stop: &Shutdown,
) -> RepairService {
    tell_damage(runtime, metadata, bookie, &config.repair, stop);
    let parts = RepairParts {
        runtime: runtime.clone(),
        metadata: Arc::clone(metadata),
        ledgers: ledgers.client.clone(),
        bookies: Arc::<RegisteredBookies>::clone(&ledgers.bookies),
        statuses: Arc::<RegisteredBookies>::clone(&ledgers.bookies),
        ledger_config: config.ledger.clone(),
        config: config.repair.clone(),
        holder: advertised.to_owned(),
    };
    RepairService::start(parts, &stop.signal())
}
