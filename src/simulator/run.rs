//! One simulated run: a fault phase with active clients, the heal, the recovery phase, and the
//! checks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Ready, ready};

use super::checkers::{
    BUNDLE_LOGS, COMPACTED_LEDGERS, ClusterState, Finding, METADATA_OBEYS, NOTHING_LEFT_BEHIND,
    REPLICAS_AGREE, REPLICATION, StateChecker, TAILS_ARE_READABLE, TEARDOWN, VIEWS_AGREE, holder,
    served_chain,
};
use super::clients::{Clients, Machine, Outcome, SETUP_LIMIT, Stage, TICK};
use super::cluster::Cluster;
use super::history::{HistoryClock, SharedHistory};
use super::nemesis::Nemesis;
use super::plan::{FaultKind, Plan, Topology};
use super::recorded_event::{RECOVERY, RecordedEvent};
use super::versions::Operator;
use super::workloads::{TABLE, Workload, property, use_ledgers};
use crate::bookie::Bookie;
use crate::broker::{Policies, PolicyLevel};
use crate::domain::{Formats, TopicName};
use crate::node::Node;
use crate::runtime::Runtime;
use crate::runtime::sim::{Note, SimNode, World};

/// Bytes by which the topic with keys grows before it is compacted.
const COMPACTION_THRESHOLD: u64 = 1000;

/// Time limit for a membership change in progress to finish.
const OPERATOR_LIMIT: Duration = Duration::from_secs(120);

/// A simulated world as the stage of a run.
pub(super) struct SimStage {
    pub(super) world: World,
    pub(super) cluster: Cluster,
    /// The nodes that stay away, by index. New clients do not know them.
    pub(super) away: BTreeSet<usize>,
    producer_machine: SimNode,
    consumer_machine: SimNode,
    history: SharedHistory,
}

impl SimStage {
    /// Returns the nodes that serve now.
    fn serving(&self) -> Vec<Arc<Node>> {
        self.cluster.nodes.iter().filter_map(|node| node.serving()).collect()
    }

    /// Returns metadata and bookies of the nodes that serve now, or `None` if there are none. Holds
    /// no reference to the nodes themselves, which would delay their stop.
    fn cluster_state(&self) -> Option<ClusterState> {
        let nodes = self.serving();
        let metadata = nodes.first()?.metadata();
        let bookies = nodes.iter().filter_map(|node| node.bookie().map(holder)).collect();
        let (history, runtime) = (self.history.clone(), self.consumer_machine.runtime());
        let mut metadata_addresses = self.cluster.metadata_addresses();
        metadata_addresses.retain(|_| nodes.iter().any(|node| node.rpc_address().is_some()));
        let (may_rot, nodes) = (None, Vec::new());
        Some(ClusterState {
            metadata,
            metadata_addresses,
            bookies,
            may_rot,
            nodes,
            history,
            runtime,
        })
    }

    pub(super) fn state_with_nodes(&self) -> Option<Ready<Result<ClusterState, String>>> {
        Some(ready(Ok(ClusterState { nodes: self.serving(), ..self.cluster_state()? })))
    }

    /// Records the errors of the brokers' wall clocks. They peak just before or after a fault changes them.
    fn record_clocks(&self, plan: &Plan, history: &SharedHistory) {
        if plan.has_right_clocks() {
            return;
        }
        let history = &mut *history.lock();
        for node in self.cluster.nodes.iter().filter(|node| node.roles.broker) {
            let error = node.machine.wall_clock_error();
            let most =
                if error > 0 { &mut history.clocks_ahead } else { &mut history.clocks_behind };
            *most = Duration::from_nanos(error.unsigned_abs()).max(*most);
        }
    }

    fn machine(&self, machine: Machine) -> &SimNode {
        match machine {
            Machine::Producers => &self.producer_machine,
            Machine::Consumers => &self.consumer_machine,
        }
    }
}

impl Stage for SimStage {
    fn now(&self) -> Duration {
        self.world.now()
    }

    async fn sleep(&self, duration: Duration) {
        self.world.sleep(duration).await;
    }

    fn restart_nodes(&mut self) {
        self.cluster.supervise();
    }

    fn all_serve(&mut self) -> bool {
        self.cluster.all_serve()
    }

    fn brokers(&self) -> String {
        self.cluster.broker_address_without(&self.away)
    }

    fn metadata_nodes(&self) -> Vec<String> {
        self.cluster.metadata_addresses()
    }

    fn stream_ports(&self) -> Vec<String> {
        self.cluster.grpc_addresses()
    }

    fn runtime(&self, machine: Machine) -> Runtime {
        self.machine(machine).runtime()
    }

    fn clock(&self) -> HistoryClock {
        let world = self.world.clone();
        HistoryClock::new(move || world.now())
    }
}

pub(super) struct Run {
    pub(super) clients: Clients<SimStage>,
    /// Changes versions of nodes during the fault phase.
    operator: Option<Operator>,
}

pub(super) async fn run(world: World, plan: Arc<Plan>, history: SharedHistory) -> Outcome {
    let mut cluster = Cluster::create(&world, &plan, &history);
    for node in &mut cluster.nodes {
        history.lock().promises.watch_syncs(&node.machine, plan.seed);
        if let Some(level) = plan.old_level {
            node.set_formats(Formats::of_version_with(level));
        }
    }
    let operator = Operator::take_over(&world, &plan, &mut cluster);
    let stage = SimStage {
        cluster,
        away: BTreeSet::new(),
        producer_machine: world.create_node("client-0", "client-0"),
        consumer_machine: world.create_node("client-1", "client-1"),
        history: history.clone(),
        world,
    };
    let mut run = Run { clients: Clients::new(stage, plan, history), operator };
    let mut outcome = Outcome::default();
    run.phase("setup");
    if let Err(detail) = run.clients.set_up().await {
        outcome.fail("P6", "set_up", detail);
        return outcome;
    }
    run.clients.start_workloads();
    run.clients.start_register_clients();
    run.start_ledger_clients();
    run.clients.start_stream_clients();
    run.clients.start_guests();
    run.clients.start_maintenance();
    run.clients.start_quiet_topics();
    let mut started = run.start_table().await;
    if started.is_ok() {
        started = run.clients.start_transfers().await;
    }
    if started.is_ok() {
        let broker = run.serving().iter().find_map(|node| node.broker().cloned());
        started = run.clients.start_features(broker).await;
    }
    if started.is_ok() {
        started = run.clients.start_kafka().await;
    }
    if let Err(detail) = started {
        outcome.fail("P6", "set_up", detail);
        return outcome;
    }
    run.phase("faults");
    run.begin_promises();
    run.inject_faults(&mut outcome).await;
    run.phase(RECOVERY);
    if let Err(detail) = run.clients.recover(&mut outcome).await {
        outcome.fail("P6", "liveness", detail);
    } else {
        run.phase("repair");
        run.await_replication(&mut outcome).await;
        if let Some(absence) = run.clients.plan.absence.filter(|_| outcome.is_sound()) {
            run.keep_nodes_away(absence, &mut outcome).await;
        }
    }
    run.phase("checks");
    run.check(&mut outcome).await;
    outcome.gave_up = run.clients.stage.cluster.gave_up;
    if run.clients.plan.has_probes && outcome.is_sound() {
        run.phase("probes");
        run.probe(&mut outcome).await;
    }
    outcome
}

impl Run {
    /// Starts the writer of messages with keys, after its topic's policy makes brokers compact it often.
    async fn start_table(&mut self) -> Result<(), String> {
        if !self.clients.plan.workloads.contains(&Workload::Tables) {
            return Ok(());
        }
        let broker = self.serving().iter().find_map(|node| node.broker().cloned());
        let broker = broker.ok_or("no broker serves, although no fault was injected")?;
        let name = TopicName::parse(TABLE).map_err(|error| error.to_string())?;
        let work = async move {
            broker.create_topic(&name).await?;
            let often = |policies: &mut Policies| {
                policies.compaction_threshold = Some(COMPACTION_THRESHOLD);
                Ok(())
            };
            broker.change_policies(&PolicyLevel::Topic(name), often).await
        };
        // Without the policy, messages would be deleted before they are compacted.
        let set = self.clients.while_supervised("create the table", work, SETUP_LIMIT).await;
        if set != Some(Ok(())) {
            return Err(format!("creating the compacted topic failed without any fault: {set:?}"));
        }
        self.clients.start_table_client();
        Ok(())
    }

    fn start_ledger_clients(&mut self) {
        let clients = &mut self.clients;
        if clients.plan.workloads.contains(&Workload::Ledgers) {
            let context = clients.context(Machine::Producers, &clients.stop_publishing);
            let task = clients.spawn(Machine::Producers, "ledgers", use_ledgers(context));
            clients.tasks.push(task);
        }
    }

    /// Records the beginning of a phase.
    pub(super) fn phase(&self, name: &str) {
        self.clients.stage.world.recorder().note(|| Note::from(RecordedEvent::Phase).text(name));
    }

    /// Lets disks be copied when a node promises something.
    fn begin_promises(&self) {
        let now = self.clients.stage.now();
        self.clients.history.lock().promises.begin(now);
    }

    fn serving(&self) -> Vec<Arc<Node>> {
        self.clients.stage.serving()
    }

    async fn inject_faults(&mut self, outcome: &mut Outcome) {
        let Clients { stage, plan, history, .. } = &mut self.clients;
        let machines = vec![stage.producer_machine.clone(), stage.consumer_machine.clone()];
        let mut nemesis = Nemesis::new(&stage.world, plan, machines);
        if plan.timing > 0 {
            // Shifts the moments at which faults meet client operations.
            let part = stage.world.random("phase", plan.timing) % TICK.as_nanos() as u64;
            stage.world.sleep(Duration::from_nanos(part)).await;
        }
        let until = stage.world.now() + plan.safety_phase;
        while stage.world.now() < until {
            stage.cluster.supervise();
            nemesis.tick(&mut stage.cluster);
            stage.record_clocks(plan, history);
            if let Some(operator) = &mut self.operator {
                operator.tick(&mut stage.cluster);
            }
            tokio::select! {
                biased;
                () = stage.world.trigger_fired() => {}
                () = stage.world.sleep(TICK) => {}
            }
            stage.record_clocks(plan, history);
        }
        outcome.strikes = nemesis.struck().to_vec();
        nemesis.heal_everything(&mut stage.cluster);
        // An operator finishes a membership change that has begun.
        let until = stage.world.now() + OPERATOR_LIMIT;
        while nemesis.is_operating() && stage.world.now() < until {
            stage.cluster.supervise();
            nemesis.operate(&mut stage.cluster);
            stage.world.sleep(TICK).await;
        }
        if nemesis.is_operating() {
            let detail = format!("a member is not replaced {OPERATOR_LIMIT:?} after the heal");
            outcome.fail("P6", "liveness", detail);
        }
    }

    async fn check(&mut self, outcome: &mut Outcome) {
        self.clients.stop_all();
        if self.clients.plan.topology != Topology::Standalone {
            let finding = self.check_replicas().await;
            outcome.findings.push(finding);
        }
        let read = SimStage::state_with_nodes;
        if self.clients.plan.sharing.is_some() && outcome.recovered_after.is_some() {
            self.clients.check_quiet_topics(outcome).await;
            for checker in BUNDLE_LOGS {
                self.check_if_applicable(checker, outcome).await;
            }
        }
        if !self.clients.history.lock().tables.writes.is_empty() {
            let finding = self.clients.check_state(&COMPACTED_LEDGERS, read).await;
            outcome.findings.push(finding);
        }
        if outcome.recovered_after.is_some() {
            self.clients.receive_unacknowledged(outcome).await;
            self.read_statistics().await;
            let finding = self.clients.check_state(&NOTHING_LEFT_BEHIND, read).await;
            outcome.findings.push(finding);
        }
        self.read_chains().await;
        if outcome.recovered_after.is_some() {
            if !self.clients.plan.trims {
                outcome.findings.push(self.clients.check_state(&VIEWS_AGREE, read).await);
            }
            if self.clients.plan.has_teardown {
                self.check_if_applicable(&TAILS_ARE_READABLE, outcome).await;
                for checker in TEARDOWN {
                    outcome.findings.push(self.clients.check_state(checker, read).await);
                }
                // A calm run must have a single leader.
                if !self.clients.plan.is_calm() {
                    self.check_if_applicable(&METADATA_OBEYS, outcome).await;
                }
            }
        }
        self.clients.judge(outcome);
    }

    /// Runs a checker whose subject a run may lack, such as a log of a bundle or an open ledger.
    pub(super) async fn check_if_applicable(
        &mut self,
        checker: &'static StateChecker,
        outcome: &mut Outcome,
    ) {
        let finding = self.clients.check_state(checker, SimStage::state_with_nodes).await;
        let is_news = finding.compared > 0 || !finding.violations.is_empty();
        outcome.findings.extend(is_news.then_some(finding));
    }

    /// Compares the properties of subscriptions with those requested, and records their backlogs.
    async fn read_statistics(&mut self) {
        let serving = self.serving();
        let topics: Vec<_> = serving
            .iter()
            .filter_map(|node| node.broker())
            .flat_map(|broker| broker.loaded_topics())
            .collect();
        let history = self.clients.history.clone();
        let work = async move {
            for topic in topics {
                for subscription in topic.stats().await.subscriptions {
                    if !subscription.is_durable {
                        continue;
                    }
                    let mut history = history.lock();
                    history.properties_seen += 1;
                    if subscription.properties != [property()] {
                        let name = format!("{}/{}", topic.name(), subscription.name);
                        history.properties_lost.push(name);
                    }
                    let key = (topic.name().to_string(), subscription.name);
                    history.backlogs.insert(key, subscription.backlog_entries);
                }
            }
        };
        // Without an answer nothing was compared, which the campaign reports.
        let _ = self.clients.while_supervised("ask for statistics", work, SETUP_LIMIT).await;
    }

    /// Reads the ledgers of each topic from its record.
    async fn read_chains(&mut self) {
        let serving = self.serving();
        let (topics, history) = (self.clients.topics.clone(), self.clients.history.clone());
        let work = async move {
            for topic in topics {
                if let Some(chain) = served_chain(&serving, &topic).await {
                    history.lock().final_chains.insert(topic, chain);
                }
            }
        };
        // Without an answer nothing is compared, which the campaign reports.
        let _ = self.clients.while_supervised("read chains", work, Duration::from_secs(60)).await;
    }

    /// Waits until repair has restored every copy.
    async fn await_replication(&mut self, outcome: &mut Outcome) {
        if self.clients.plan.topology == Topology::Standalone {
            return;
        }
        let began = self.clients.stage.now();
        let finding = self.check_copies(&REPLICATION).await;
        if finding.violations.is_empty() {
            // Repair runs in parallel with the recovery that clients observe, so that time counts
            // for both.
            let before = outcome.recovered_after.unwrap_or_default();
            outcome.replicated_after = Some(before + (self.clients.stage.now() - began));
        }
        outcome.findings.push(finding);
    }

    /// Applies a checker that reads metadata and bookies.
    pub(super) async fn check_copies(&mut self, checker: &'static StateChecker) -> Finding {
        let read = |stage: &SimStage| stage.cluster_state().map(|state| ready(Ok(state)));
        self.clients.check_state(checker, read).await
    }

    async fn check_replicas(&mut self) -> Finding {
        let expected = self.clients.plan.shape.bookies;
        let rots = self.clients.plan.faults.contains(&FaultKind::BitRot);
        let victim = self.clients.plan.rot_victim(&self.clients.stage.world).filter(|_| rots);
        let may_rot = victim
            .and_then(|number| self.clients.stage.cluster.bookie(number)?.serving())
            .and_then(|node| node.bookie().map(Bookie::id));
        let read = |stage: &SimStage| {
            let state = stage.cluster_state()?;
            let complete = state.bookies.len() == expected;
            let state = ClusterState { may_rot, ..state };
            let error =
                format!("only {} of {expected} bookies serve after the heal", state.bookies.len());
            Some(ready(if complete { Ok(state) } else { Err(error) }))
        };
        self.clients.check_state(&REPLICAS_AGREE, read).await
    }
}
