//! The clients of a run and the conditions they check: they work while faults are injected; once
//! all faults are healed, publishing, reading and delivery must recover. Simulated runs and runs
//! against real processes share this code; [`Stage`] hides the difference.

use std::future::Future;
use std::iter::repeat_n;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::try_join_all;

use super::checkers::Finding;
use super::history::{HistoryClock, SharedHistory};
use super::nemesis::{PAUSE_MAX, Strike};
use super::plan::{FaultKind, Plan};
use super::workloads::{
    ConsumerRole, JOINERS, Workload, WorkloadContext, change_permission, check_writable, consume,
    damage, join, maintain, publish, read_registers, read_stream, read_table, read_whole_log,
    receive_unacknowledged, revoke_tokens, rewind, setup_topic, use_registers, visit,
    watch_registers, write_stream, write_table,
};
use crate::broker::SubscriptionType;
use crate::runtime::{Runtime, Shutdown, Task};

/// Writers of the stream: they are in each other's way.
const STREAM_WRITERS: u64 = 2;
/// Polling interval of every wait.
pub const TICK: Duration = Duration::from_millis(50);
/// Time limit for starting all nodes and creating all topics, before any fault.
pub const SETUP_LIMIT: Duration = Duration::from_secs(120);
/// Time limit for publishers to finish; longer than the time-out of a send.
const PUBLISHERS_LIMIT: Duration = Duration::from_secs(20);
/// Clients that may publish at times only.
const GUESTS: u32 = 2;
/// Time after which no registered broker lets clients use old rules. Without metadata it loses its
/// registration within 6 s, and it checks open connections every 2 s.
const RULES_LIMIT: Duration = Duration::from_secs(8);
/// Consumers of the Failover subscription of each topic.
const FAILOVER_CONSUMERS: usize = 2;
/// Consumers of the Key_Shared subscription of each topic.
const KEY_CONSUMERS: usize = 3;
/// Pause before a client retries its work.
const ATTEMPT_PAUSE: Duration = Duration::from_millis(200);
/// Time for messages of finished publishers to leave links and queues and reach the broker.
pub(super) const SETTLE: Duration = Duration::from_secs(2);

/// The client machine to run on: producers and consumers are separate, so that faults can hit one
/// of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Machine {
    Producers,
    /// Also runs every other client.
    Consumers,
}

/// The environment of a run: a simulated world, or real processes on this machine.
pub trait Stage {
    /// Returns the time since the run began, independent of any node's clock.
    fn now(&self) -> Duration;
    fn sleep(&self, duration: Duration) -> impl Future<Output = ()>;
    /// Restarts nodes that stopped, as an operator's supervisor would.
    fn restart_nodes(&mut self);
    /// Returns whether every node serves clients.
    fn all_serve(&mut self) -> bool;
    /// Returns the brokers' addresses as a service URL.
    fn brokers(&self) -> String;
    /// Returns the node-to-node addresses of the nodes with the metadata role.
    fn metadata_nodes(&self) -> Vec<String>;
    /// Returns the addresses of the brokers' gRPC ports; none if streams are not used.
    fn stream_ports(&self) -> Vec<String> {
        Vec::new()
    }
    /// Returns the runtime for clients on `machine`.
    fn runtime(&self, machine: Machine) -> Runtime;
    /// Returns the clock of [`Stage::now`] for the history.
    fn clock(&self) -> HistoryClock;
}

/// The result of a run.
#[derive(Default)]
pub struct Outcome {
    pub findings: Vec<Finding>,
    /// Time until every topic accepted a message, once everything stored was delivered.
    pub writable_after: Option<Duration>,
    /// Time from the heal until every entry had all its copies. `None` where ledgers have a single
    /// copy.
    pub replicated_after: Option<Duration>,
    /// Time from the heal until everything was read and delivered, without the waits for messages in
    /// flight.
    pub recovered_after: Option<Duration>,
    /// Number of times a node stopped by itself after an error.
    pub gave_up: u64,
    /// Faults injected by the nemesis; empty on real processes.
    pub strikes: Vec<Strike>,
}

impl Outcome {
    /// Returns whether no promise is broken so far.
    pub fn is_sound(&self) -> bool {
        self.findings.iter().all(|finding| finding.violations.is_empty())
    }

    /// Adds a violation found without a checker.
    pub fn fail(&mut self, promise: &'static str, checker: &'static str, detail: String) {
        let mut finding = Finding::new(checker, promise);
        finding.compared = 1;
        finding.broken(detail);
        self.findings.push(finding);
    }
}

/// The clients of one run.
pub struct Clients<S> {
    pub stage: S,
    pub plan: Arc<Plan>,
    pub history: SharedHistory,
    pub topics: Vec<String>,
    pub(super) stop_publishing: Shutdown,
    pub(super) stop_consuming: Shutdown,
    pub(super) tasks: Vec<Task<()>>,
    /// Consumers that start after the heal.
    late: Vec<ConsumerRole>,
    pub(super) publishing: Arc<AtomicUsize>,
}

impl<S: Stage> Clients<S> {
    pub fn new(stage: S, plan: Arc<Plan>, history: SharedHistory) -> Self {
        let topics =
            (0..plan.topics).map(|number| format!("persistent://public/default/t{number}"));
        {
            let mut history = history.lock();
            history.has_keys = plan.workloads.contains(&Workload::Keys);
            history.fails_over = plan.fails_over;
        }
        Self {
            topics: topics.collect(),
            stage,
            plan,
            history,
            stop_publishing: Shutdown::new(),
            stop_consuming: Shutdown::new(),
            tasks: Vec::new(),
            late: Vec::new(),
            publishing: Arc::default(),
        }
    }

    pub(super) fn context(&self, machine: Machine, stop: &Shutdown) -> WorkloadContext {
        WorkloadContext {
            runtime: self.stage.runtime(machine),
            broker: self.stage.brokers(),
            metadata_addresses: self.stage.metadata_nodes(),
            stream_addresses: self.stage.stream_ports(),
            history: self.history.clone(),
            plan: Arc::clone(&self.plan),
            clock: self.stage.clock(),
            stop: stop.signal(),
        }
    }

    pub(super) fn spawn<T: Send + 'static>(
        &self,
        machine: Machine,
        name: &'static str,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Task<T> {
        self.stage.runtime(machine).tasks.spawn(name, work)
    }

    /// Waits while the supervisor keeps restarting nodes.
    pub async fn supervise(&mut self, duration: Duration) {
        let until = self.stage.now() + duration;
        while self.stage.now() < until {
            self.stage.restart_nodes();
            self.stage.sleep(TICK).await;
        }
    }

    /// Runs a client's work on its machine while the supervisor keeps restarting nodes. Returns
    /// `None` at the time limit.
    pub async fn while_supervised<T: Send + 'static>(
        &mut self,
        name: &'static str,
        work: impl Future<Output = T> + Send + 'static,
        limit: Duration,
    ) -> Option<T> {
        let until = self.stage.now() + limit;
        let mut task = self.spawn(Machine::Consumers, name, work);
        loop {
            self.stage.restart_nodes();
            let is_over = {
                let step = self.stage.sleep(TICK);
                tokio::pin!(step);
                tokio::select! {
                    biased;
                    output = &mut task => return output.ok(),
                    () = step => self.stage.now() >= until,
                }
            };
            if is_over {
                task.abort();
                return None;
            }
        }
    }

    /// Restarts nodes until all serve. Returns false if they do not at `until`.
    pub(super) async fn await_all_nodes(&mut self, until: Duration) -> bool {
        while !self.stage.all_serve() {
            if self.stage.now() > until {
                return false;
            }
            self.supervise(TICK).await;
        }
        true
    }

    /// Waits for all nodes, then creates every topic and its subscriptions. Must run before any
    /// fault.
    pub async fn set_up(&mut self) -> Result<(), String> {
        let until = self.stage.now() + SETUP_LIMIT;
        if !self.await_all_nodes(until).await {
            return Err("not all nodes started, although no fault was injected".to_owned());
        }
        for topic in self.topics.clone() {
            loop {
                let context = self.context(Machine::Consumers, &self.stop_consuming);
                let name = topic.clone();
                let work =
                    async move { setup_topic(&context, &name).await.map_err(|e| e.to_string()) };
                match self.while_supervised("set up", work, SETUP_LIMIT).await {
                    Some(Ok(())) => break,
                    Some(Err(error)) if self.stage.now() > until => {
                        return Err(format!(
                            "creating the subscriptions of {topic} failed without any fault: {error}"
                        ));
                    }
                    Some(Err(_)) => self.supervise(ATTEMPT_PAUSE).await,
                    None => return Err(format!("creating {topic} timed out without any fault")),
                }
            }
        }
        if self.plan.trims {
            self.history.lock().trimmed = self.topics.iter().cloned().collect();
        }
        Ok(())
    }

    /// Starts all producers and consumers.
    pub fn start_workloads(&mut self) {
        let mut number = 0;
        for topic in self.topics.clone() {
            for _ in 0..self.plan.producers {
                number += 1;
                let topic = topic.clone();
                self.start_writer("publish", |context| publish(context, topic, number));
            }
            let drained = self.history.lock().drained();
            let consumers = |kind: SubscriptionType| match kind {
                SubscriptionType::Exclusive => 1,
                SubscriptionType::Failover => FAILOVER_CONSUMERS,
                SubscriptionType::KeyShared => KEY_CONSUMERS,
                _ => self.plan.shared_consumers as usize,
            };
            let roles = drained.into_iter().flat_map(|one| repeat_n(one, consumers(one.1)));
            for (subscription, subscription_type) in roles.collect::<Vec<_>>() {
                number += 1;
                let role =
                    ConsumerRole { topic: topic.clone(), subscription, subscription_type, number };
                match self.plan.consumes_late {
                    true => self.late.push(role),
                    false => self.start_consumer(role),
                }
            }
            for (subscription, start) in JOINERS {
                number += 1;
                if self.plan.workloads.contains(&Workload::Join) {
                    let context = self.context(Machine::Consumers, &self.stop_consuming);
                    let (topic, subscription_type) = (topic.clone(), SubscriptionType::Shared);
                    let role = ConsumerRole { topic, subscription, subscription_type, number };
                    let work = join(context, role, *start);
                    self.tasks.push(self.spawn(Machine::Consumers, "join", work));
                }
            }
            number += 1;
            if self.plan.workloads.contains(&Workload::Rewind) {
                let context = self.context(Machine::Consumers, &self.stop_consuming);
                let work = rewind(context, topic.clone(), number);
                self.tasks.push(self.spawn(Machine::Consumers, "rewind", work));
            }
            if self.plan.workloads.contains(&Workload::Damage) {
                self.start_writer("damage", |context| damage(context, topic, number));
            }
        }
    }

    fn start_consumer(&mut self, role: ConsumerRole) {
        let context = self.context(Machine::Consumers, &self.stop_consuming);
        self.tasks.push(self.spawn(Machine::Consumers, "consume", consume(context, role)));
    }

    /// Starts a client that writes until publishing stops.
    pub(super) fn start_writer<W>(
        &mut self,
        name: &'static str,
        write: impl FnOnce(WorkloadContext) -> W,
    ) where
        W: Future<Output = ()> + Send + 'static,
    {
        self.publishing.fetch_add(1, Ordering::Relaxed);
        let publishing = Arc::clone(&self.publishing);
        let work = write(self.context(Machine::Producers, &self.stop_publishing));
        let work = async move {
            work.await;
            publishing.fetch_sub(1, Ordering::Relaxed);
        };
        self.tasks.push(self.spawn(Machine::Producers, name, work));
    }

    /// Starts the direct clients of metadata.
    pub fn start_register_clients(&mut self) {
        for number in 0..u64::from(self.plan.register_clients) {
            let machine = match number % 2 {
                0 => Machine::Producers,
                _ => Machine::Consumers,
            };
            let context = self.context(machine, &self.stop_publishing);
            self.tasks.push(self.spawn(machine, "registers", use_registers(context, number)));
            if number < 2 {
                let context = self.context(machine, &self.stop_publishing);
                self.tasks.push(self.spawn(machine, "watch registers", watch_registers(context)));
            }
        }
    }

    /// Starts the writers of the stream.
    pub fn start_stream_clients(&mut self) {
        if !self.plan.workloads.contains(&Workload::Streams) {
            return;
        }
        for number in 0..STREAM_WRITERS {
            self.start_writer("write stream", |context| write_stream(context, number));
        }
    }

    /// Starts the writer of messages with keys. Its topic must have a compaction threshold, or messages are
    /// deleted before they are compacted.
    pub fn start_table_client(&mut self) {
        self.start_writer("write table", write_table);
    }

    /// Starts clients that may publish at times only, and the administrator who permits it, in a cluster with
    /// access control.
    pub fn start_guests(&mut self) {
        if !self.plan.workloads.contains(&Workload::Guests) {
            return;
        }
        let faults = &self.plan.faults;
        let has_right_clocks = self.plan.has_right_clocks();
        // A broker that stood still goes on with the rules it had.
        let stands_still = !has_right_clocks || faults.contains(&FaultKind::Pause);
        let grace = if stands_still { RULES_LIMIT + PAUSE_MAX } else { RULES_LIMIT };
        {
            let guests = &mut self.history.lock().guests;
            guests.grace = grace.as_nanos() as u64;
            guests.has_right_clocks = has_right_clocks;
            let is_slow = |kind| matches!(kind, &FaultKind::SlowDisk | &FaultKind::ReadError);
            guests.has_prompt_files = has_right_clocks && !faults.iter().any(is_slow);
        }
        self.start_writer("change permission", change_permission);
        self.start_writer("revoke tokens", revoke_tokens);
        for _ in 0..GUESTS {
            self.start_writer("guest", visit);
        }
    }

    /// Starts the operator who drains bookies.
    pub fn start_maintenance(&mut self) {
        if self.plan.workloads.contains(&Workload::Maintenance) {
            self.start_writer("maintain", maintain);
        }
    }

    /// Reads the table, if there is one.
    async fn read_table(&mut self, until: Duration) -> Result<(), String> {
        if self.history.lock().tables.writes.is_empty() {
            return Ok(());
        }
        let attempt = |context: WorkloadContext| async move {
            read_table(&context).await.map_err(|error| format!("reading the table failed: {error}"))
        };
        let read = self.until_done("read the table", until, attempt).await;
        read.map_err(|error| error.unwrap_or_else(|| "reading the table timed out".to_owned()))
    }

    /// Reads the stream, if there is one.
    async fn read_stream(&mut self, until: Duration) -> Result<(), String> {
        if self.history.lock().streams.appends.is_empty() {
            return Ok(());
        }
        let attempt = |context: WorkloadContext| async move { read_stream(&context).await };
        let read = self.until_done("read the stream", until, attempt).await;
        read.map_err(|error| error.unwrap_or_else(|| "reading the stream timed out".to_owned()))
    }

    /// Checks recovery after the heal: every subscription receives what is stored although nothing
    /// is published, which would wake a dispatcher that sleeps by mistake. Then every topic accepts
    /// messages, the whole log can be read, and every subscription receives all of it.
    pub async fn recover(&mut self, outcome: &mut Outcome) -> Result<(), String> {
        let until = self.stage.now() + self.plan.liveness_limit;
        self.stop_publishing.trigger();
        for role in std::mem::take(&mut self.late) {
            self.start_consumer(role);
        }
        self.await_publishers().await;
        let begun = self.stage.now();
        self.await_stored(until).await?;
        let delivered = self.stage.now();
        self.check_all_writable(until).await?;
        outcome.writable_after = Some(self.stage.now() - delivered);
        self.read_registers(until).await?;
        self.read_stream(until).await?;
        let settling = self.stage.now();
        // Messages in flight may still be stored before the log is read. A topic stores messages in
        // order of arrival, so once it accepts one more message, no older one can follow.
        self.supervise(SETTLE).await;
        self.check_all_writable(until).await?;
        let settled = self.stage.now() - settling;
        self.read_table(until).await?;
        self.read_all(until).await?;
        self.await_delivery(until).await?;
        outcome.recovered_after = Some(self.stage.now() - begun - settled);
        // Takes longer, because abandoned transactions end only after their time-outs.
        self.read_transfers().await?;
        self.finish_features().await?;
        self.finish_kafka().await
    }

    /// Waits until every subscription has received every committed message.
    async fn await_stored(&mut self, until: Duration) -> Result<(), String> {
        self.history.lock().begin_quiet();
        loop {
            let missing = self.history.lock().awaited();
            let Some(missing) = missing else { break };
            if self.stage.now() >= until {
                return Err(format!("{missing}, although nothing disturbed it after the heal"));
            }
            self.supervise(Duration::from_millis(100)).await;
        }
        self.history.lock().is_quiet = false;
        Ok(())
    }

    /// Repeats a client's work until it succeeds. At `until`, returns the last error, or `None` if
    /// the work hangs.
    pub(super) async fn until_done<T: Send + 'static, W>(
        &mut self,
        name: &'static str,
        until: Duration,
        attempt: impl Fn(WorkloadContext) -> W,
    ) -> Result<T, Option<String>>
    where
        W: Future<Output = Result<T, String>> + Send + 'static,
    {
        loop {
            let context = self.context(Machine::Consumers, &self.stop_consuming);
            let limit = until.saturating_sub(self.stage.now());
            match self.while_supervised(name, attempt(context), limit).await {
                Some(Ok(output)) => return Ok(output),
                Some(Err(_)) if self.stage.now() < until => self.supervise(ATTEMPT_PAUSE).await,
                Some(Err(error)) => return Err(Some(error)),
                None => return Err(None),
            }
        }
    }

    pub(super) async fn check_all_writable(&mut self, until: Duration) -> Result<(), String> {
        for topic in self.topics.clone() {
            let attempt = |context| {
                let name = topic.clone();
                async move {
                    let is_writable = check_writable(&context, &name).await;
                    if is_writable {
                        Ok(())
                    } else {
                        Err("the topic accepts no messages".to_owned())
                    }
                }
            };
            self.until_done("prove writable", until, attempt)
                .await
                .map_err(|_| format!("{topic} accepts no messages after the heal"))?;
        }
        Ok(())
    }

    async fn read_registers(&mut self, until: Duration) -> Result<(), String> {
        if self.plan.register_clients == 0 {
            return Ok(());
        }
        let attempt = |context: WorkloadContext| async move { read_registers(&context).await };
        let read = self.until_done("read registers", until, attempt).await;
        read.map_err(|error| error.unwrap_or_else(|| "reading the registers timed out".to_owned()))
    }

    pub(super) async fn read_all(&mut self, until: Duration) -> Result<(), String> {
        for topic in self.topics.clone() {
            let attempt = |context: WorkloadContext| {
                let name = topic.clone();
                async move {
                    // With trimming, publish one message so that there is something to read.
                    if context.plan.trims && !check_writable(&context, &name).await {
                        return Err("the topic accepts no messages".to_owned());
                    }
                    read_whole_log(&context, &name).await.map_err(|error| error.to_string())
                }
            };
            let log =
                self.until_done("read the log", until, attempt).await.map_err(
                    |error| match error {
                        Some(error) => format!("reading {topic} failed: {error}"),
                        None => format!("reading {topic} timed out"),
                    },
                )?;
            self.history.lock().final_log.insert(topic, log);
        }
        Ok(())
    }

    /// Waits until every subscription has received the log that was read, and what was committed since
    /// the subscription began.
    pub(super) async fn await_delivery(&mut self, until: Duration) -> Result<(), String> {
        self.history.lock().await_committed();
        loop {
            let missing = {
                let mut history = self.history.lock();
                history.undelivered().or_else(|| history.awaited())
            };
            let Some(missing) = missing else { return Ok(()) };
            if self.stage.now() >= until {
                return Err(missing);
            }
            self.supervise(Duration::from_millis(100)).await;
        }
    }

    /// Waits until publishers have received their last answers or given up.
    pub(super) async fn await_publishers(&mut self) {
        let limit = self.stage.now() + PUBLISHERS_LIMIT;
        while self.publishing.load(Ordering::Relaxed) > 0 && self.stage.now() < limit {
            self.supervise(TICK).await;
        }
    }

    /// Stops every client.
    pub fn stop_all(&mut self) {
        self.history.lock().stopped_at = Some(self.stage.now().as_nanos() as u64);
        self.stop_publishing.trigger();
        self.stop_consuming.trigger();
        for task in &self.tasks {
            task.abort();
        }
    }

    /// Reads what each drained subscription still has unacknowledged.
    pub async fn receive_unacknowledged(&mut self, outcome: &mut Outcome) {
        // Messages held by earlier consumers are redelivered only after the broker has noticed that
        // these are gone.
        self.supervise(SETTLE).await;
        let until = self.stage.now() + SETUP_LIMIT;
        let drained = self.history.lock().drained();
        let role = |topic: &String, (subscription, subscription_type)| ConsumerRole {
            topic: topic.clone(),
            subscription,
            subscription_type,
            number: 0,
        };
        let topics = self.topics.iter();
        let roles: Vec<ConsumerRole> =
            topics.flat_map(|topic| drained.iter().map(move |one| role(topic, *one))).collect();
        // All at once: each waits until nothing more comes.
        let attempt = |context: WorkloadContext| {
            let roles = roles.clone();
            async move {
                let receive = async |role: &ConsumerRole| {
                    let received = receive_unacknowledged(&context, role).await;
                    received.map_err(|why| format!("{}/{}: {why}", role.topic, role.subscription))
                };
                try_join_all(roles.iter().map(receive)).await.map(drop)
            }
        };
        if let Err(why) = self.until_done("look at the rest", until, attempt).await {
            let why = why.unwrap_or_else(|| "timed out".to_owned());
            outcome.fail("P6", "liveness", format!("a final consumer failed: {why}"));
        }
    }
}
