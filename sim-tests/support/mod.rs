//! A cluster without random faults, a client, and helpers for scenarios.

pub mod bookies;
pub mod brokers;
pub mod http;
pub mod ledgers;
pub mod metadata;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use seawall::broker::SubscriptionType;
use seawall::domain::{Formats, Position};
use seawall::runtime::sim::{SimNode, World, WorldSettings};
use seawall::runtime::{Runtime, Shutdown, Task};
use seawall::simulator::cluster::Cluster;
use seawall::simulator::history::{HistoryClock, MessageNumber, SharedHistory, encode_body};
use seawall::simulator::plan::{Plan, Topology};
use seawall::simulator::run_spec::RunSpec;
use seawall::simulator::workloads::{SendOutcome, WorkloadClient, WorkloadContext};

/// The only topic of a scenario.
pub const TOPIC: &str = "persistent://public/default/scenario";

/// The cluster and the client of a scenario.
pub struct Stage {
    pub world: World,
    pub cluster: Cluster,
    client: SimNode,
    /// The plan the cluster was created from.
    pub plan: Arc<Plan>,
    /// The answers to metadata clients, and the state transitions of members.
    pub history: SharedHistory,
    next: u64,
    /// The only broker that clients know; `None` means all.
    asks: Option<String>,
}

/// Runs a scenario on a thread of its own, as each world needs.
pub fn scenario<F, Fut>(topology: Topology, play: F)
where
    F: FnOnce(Stage) -> Fut + Send + 'static,
    Fut: Future<Output = ()>,
{
    scenario_with(topology, |_| {}, play);
}

/// Runs a scenario with a changed plan.
pub fn scenario_with<F, Fut>(topology: Topology, change: fn(&mut Plan), play: F)
where
    F: FnOnce(Stage) -> Fut + Send + 'static,
    Fut: Future<Output = ()>,
{
    scenario_of_seed(1, topology, change, play);
}

/// Runs a scenario with another seed, which sets sizes, latencies and the order of events.
pub fn scenario_of_seed<F, Fut>(seed: u64, topology: Topology, change: fn(&mut Plan), play: F)
where
    F: FnOnce(Stage) -> Fut + Send + 'static,
    Fut: Future<Output = ()>,
{
    let run = std::thread::spawn(move || {
        let mut plan = scripted(seed, topology);
        change(&mut plan);
        run(seed, plan, play);
    });
    if let Err(panic) = run.join() {
        std::panic::resume_unwind(panic);
    }
}

/// Returns the plan of a scenario: no random faults, and sizes that leave its course to the script.
pub fn scripted(seed: u64, topology: Topology) -> Plan {
    Plan {
        faults: Vec::new(),
        lull: Duration::ZERO,
        receiver_queue: 50,
        journal_group_bytes: 64 * 1024,
        entry_log_bytes: 2 * 1024 * 1024,
        garbage_interval: Duration::from_secs(5),
        journal_keep_files: 0,
        consumed_ledger_age_max: Duration::from_secs(24 * 3600),
        check_interval: Duration::from_secs(10),
        sharing: None,
        formats: Formats::default(),
        ..Plan::draw(seed, topology)
    }
}

/// Creates a cluster in a world with this seed, waits until it serves, and plays the scenario.
/// Needs a thread that has not run a world before.
pub fn run<F, Fut>(seed: u64, plan: Plan, play: F)
where
    F: FnOnce(Stage) -> Fut,
    Fut: Future<Output = ()>,
{
    let plan = Arc::new(plan);
    World::run(seed, WorldSettings::default(), move |world| async move {
        let history = SharedHistory::default();
        let cluster = Cluster::create(&world, &plan, &history);
        let client = world.create_node("client-0", "client-0");
        let mut stage = Stage { world, cluster, client, plan, history, next: 0, asks: None };
        stage.wait_until_served().await;
        play(stage).await;
    });
}

/// Executes a run as printed by `sim shrink` and requires that it breaks no promise.
pub fn keeps_every_promise(spec: &str) {
    let spec: RunSpec = serde_json::from_str(spec).unwrap();
    let run = std::thread::spawn(move || seawall::simulator::run(&spec, false).0);
    let told: Vec<String> =
        run.join().unwrap().violations.iter().map(ToString::to_string).collect();
    assert!(told.is_empty(), "{}", told.join("\n"));
}

impl Stage {
    /// Lets time pass and restarts nodes that are down.
    pub async fn pass(&mut self, duration: Duration) {
        let until = self.world.now() + duration;
        while self.world.now() < until {
            self.cluster.supervise();
            self.world.sleep(Duration::from_millis(50)).await;
        }
    }

    /// Restarts nodes that are down, then lets exactly `duration` pass.
    pub async fn start_and_pass(&mut self, duration: Duration) {
        self.cluster.supervise();
        self.world.sleep(duration).await;
    }

    /// Waits until every node serves.
    pub async fn wait_until_served(&mut self) {
        let until = self.world.now() + Duration::from_secs(120);
        while !self.cluster.all_serve() {
            assert!(self.world.now() < until, "the nodes do not come up");
            self.pass(Duration::from_millis(100)).await;
        }
    }

    /// Returns the context of a workload on the client machine.
    pub fn context(&self) -> WorkloadContext {
        WorkloadContext {
            runtime: self.client.runtime(),
            broker: match &self.asks {
                Some(host) => format!("{host}:6650"),
                None => self.cluster.broker_address(),
            },
            metadata_addresses: self.cluster.metadata_addresses(),
            stream_addresses: self.cluster.grpc_addresses(),
            history: self.history.clone(),
            plan: Arc::clone(&self.plan),
            clock: {
                let world = self.world.clone();
                HistoryClock::new(move || world.now())
            },
            stop: Shutdown::new().signal(),
        }
    }

    /// Lets clients know only this broker, or all of them.
    pub fn ask_only(&mut self, broker: Option<&str>) {
        self.asks = broker.map(str::to_owned);
    }

    /// Cuts the client machine off from a node.
    pub fn hide_from_clients(&self, node: &str) {
        assert!(self.world.cut(&self.client, &self.machine(node)));
    }

    /// Returns the runtime of the client machine.
    pub fn client_runtime(&self) -> Runtime {
        self.client.runtime()
    }

    /// Starts work on the client machine without waiting.
    pub fn begin<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Task<T> {
        self.client.spawn("scenario", work)
    }

    /// Runs work on the client machine while the cluster is supervised.
    pub async fn client<T: Send + 'static>(
        &mut self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> T {
        let mut task = self.client.spawn("scenario", work);
        loop {
            self.cluster.supervise();
            let step = self.world.sleep(Duration::from_millis(50));
            tokio::select! {
                biased;
                output = &mut task => return output.unwrap(),
                () = step => {}
            }
        }
    }

    /// Publishes `count` messages one after the other, stops at the first failure, and returns the
    /// acknowledged ones.
    pub async fn publish(&mut self, count: u64) -> Vec<(MessageNumber, Position)> {
        let publishing = self.publishing(count, 1);
        self.client(publishing).await
    }

    /// Publishes `count` messages as one batch.
    pub async fn publish_batch(&mut self, count: u64) -> Vec<(MessageNumber, Position)> {
        let publishing = self.publishing(count, count);
        self.client(publishing).await
    }

    /// Begins to publish `count` messages without waiting.
    pub fn begin_publishing(&mut self, count: u64) -> Task<Vec<(MessageNumber, Position)>> {
        let publishing = self.publishing(count, 1);
        self.begin(publishing)
    }

    /// Runs one producer session with this many messages in flight, in one batch.
    fn publishing(
        &mut self,
        count: u64,
        batch: u64,
    ) -> impl Future<Output = Vec<(MessageNumber, Position)>> + Send + 'static {
        let context = self.context();
        let first = self.next + 1;
        self.next += count;
        async move {
            let mut acknowledged = Vec::new();
            let Ok(client) = WorkloadClient::connect(&context).await else { return acknowledged };
            let Ok(producer) = client.producer(TOPIC, batch as u32).await else {
                return acknowledged;
            };
            let numbers: Vec<_> = (first..first + count).map(MessageNumber).collect();
            for numbers in numbers.chunks(batch as usize) {
                let mut receipts = Vec::new();
                for number in numbers {
                    let sent = producer.send(encode_body(*number, 100)).await;
                    let Ok(receipt) = sent else { return acknowledged };
                    receipts.push((*number, receipt));
                }
                for (number, receipt) in receipts {
                    match receipt.outcome().await {
                        Ok(SendOutcome::Committed(place)) => {
                            acknowledged.push((number, place.position))
                        }
                        Ok(SendOutcome::Rejected | SendOutcome::Closed) | Err(_) => {
                            return acknowledged;
                        }
                    }
                }
            }
            acknowledged
        }
    }

    /// Creates a subscription that keeps all messages from being trimmed.
    pub async fn keep_everything(&mut self) {
        let context = self.context();
        self.client(async move {
            let client = WorkloadClient::connect(&context).await.unwrap();
            let kind = SubscriptionType::Shared;
            client.consumer(TOPIC, "keeper", kind).await.unwrap().close().await;
        })
        .await;
    }

    /// Returns the whole log as a reader sees it; retries for a minute.
    pub async fn read_all(&mut self) -> Vec<(MessageNumber, Position)> {
        for _ in 0..60 {
            let context = self.context();
            let read = self
                .client(async move {
                    seawall::simulator::workloads::read_whole_log(&context, TOPIC)
                        .await
                        .map_err(|error| error.to_string())
                })
                .await;
            if let Ok(log) = read {
                return log
                    .into_iter()
                    .map(|(place, number)| (number.expect("a message of ours"), place.position))
                    .collect();
            }
            self.pass(Duration::from_secs(1)).await;
        }
        panic!("the log cannot be read");
    }

    /// Checks that every acknowledged message is at the position of its receipt.
    pub async fn all_there(&mut self, acknowledged: &[(MessageNumber, Position)]) {
        let log = self.read_all().await;
        for message in acknowledged {
            assert!(log.contains(message), "{message:?} is not in {log:?}");
        }
    }

    /// Returns the machine with this name.
    pub fn machine(&self, name: &str) -> SimNode {
        let found = self.cluster.nodes.iter().find(|node| node.machine.name() == name);
        found.expect("a node of that name").machine.clone()
    }

    /// Keeps a node down for `duration`.
    pub fn keep_down(&mut self, name: &str, duration: Duration) {
        let until = self.world.now() + duration;
        let index = self.cluster.nodes.iter().position(|node| node.machine.name() == name).unwrap();
        self.cluster.keep_down(index, until);
    }
}
