//! P6: the phase in which a tolerable set of nodes stays away. The other nodes must complete every kind of
//! operation straight after the fault, long after it, and after a restart of one of them; only then do the
//! absent nodes return. Meanwhile a node that says it is ready must serve, and a node that says it is safe
//! to restart is stopped.

mod health;
mod kafka;
mod operations;

use std::time::Duration;

use futures_util::future::{join_all, try_join_all};

use super::absence_choice::{Absence, choose, is_tolerable};
use super::checkers::{Finding, REPLICATION_AFTER_RETURN};
use super::clients::{Machine, Outcome, SETTLE, Stage};
use super::plan::FaultKind;
use super::run::Run;
use super::workloads::{WorkloadContext, publish};
use crate::runtime::{Random, Shutdown};
use health::{DETECTION_LIMIT, Host, SAFE_TO_RESTART};
use operations::Operation;

/// Time limit for publishing after an orderly stop, and long after any fault.
const HANDOVER_LIMIT: Duration = Duration::from_secs(5);
/// Time limit for all other operations, in addition to that for publishing.
const OPERATIONS_LIMIT: Duration = Duration::from_secs(20);
/// Time limit for a node to become ready once nothing keeps it from that.
const READY_LIMIT: Duration = Duration::from_secs(30);
/// Time limit for `safe-to-restart` to agree after the last return. It waits for repair.
const REPAIR_LIMIT: Duration = REPLICATION_AFTER_RETURN.limit;
/// Time for which producers work before and after a fault.
const TRAFFIC_TIME: Duration = Duration::from_millis(500);
/// Time in which all sessions of an absent node end and repair looks at its ledgers, without the grace periods.
const EXPIRY_TIME: Duration = Duration::from_secs(18);
/// Time for which a node is kept down: longer than any run.
const FOR_EVER: Duration = Duration::from_secs(1 << 20);
/// The number of the first producer of this phase, above those of the fault phase.
const FIRST_PRODUCER: u64 = 1000;

#[derive(Clone, Copy)]
enum Checker {
    Serving,
    Readiness,
    Restart,
}

/// The end of the phase at a violation.
struct Violated;

struct Phase<'a> {
    run: &'a mut Run,
    outcome: &'a mut Outcome,
    random: Random,
    /// The latest event, for the description of a violation.
    situation: String,
    producers: u64,
}

impl Run {
    /// Runs the phase on a cluster that has recovered and has all its copies.
    pub(super) async fn keep_nodes_away(&mut self, absence: Absence, outcome: &mut Outcome) {
        let random = self.clients.stage.runtime(Machine::Consumers).random.fork("absence");
        let situation = "after the heal".to_owned();
        let mut phase = Phase { run: self, outcome, random, situation, producers: FIRST_PRODUCER };
        let ended = phase.run(absence).await;
        phase.bring_back();
        if ended.is_ok() {
            let finding = self.check_copies(&REPLICATION_AFTER_RETURN).await;
            outcome.findings.push(finding);
        }
        if let Err(detail) = self.read_final_logs().await {
            outcome.fail("P6", "liveness", format!("after an absence: {detail}"));
        }
    }

    /// Reads the logs again for the checkers of the history, once no message is in flight.
    async fn read_final_logs(&mut self) -> Result<(), String> {
        self.clients.history.lock().forget_logs();
        self.clients.await_publishers().await;
        self.clients.supervise(SETTLE).await;
        let until = self.clients.stage.now() + self.clients.plan.liveness_limit;
        self.clients.check_all_writable(until).await?;
        self.read_and_deliver(until).await
    }

    /// Reads the whole logs, and waits until every subscription has received them.
    async fn read_and_deliver(&mut self, until: Duration) -> Result<(), String> {
        self.clients.history.lock().forget_logs();
        self.clients.read_all(until).await?;
        self.clients.await_delivery(until).await
    }
}

impl Phase<'_> {
    async fn run(&mut self, absence: Absence) -> Result<(), Violated> {
        self.await_ready().await?;
        let (away, stop) = (self.choose(), Shutdown::new());
        let watched = away.iter().filter(|_| absence.is_reachable()).map(|index| {
            self.host(*index).lets_go(self.context(), self.topic(), TRAFFIC_TIME, stop.signal())
        });
        let watching = try_join_all(watched.collect::<Vec<_>>());
        let watch = self.run.clients.spawn(Machine::Consumers, "watch absent nodes", watching);
        let served = self.serve_without(&away, absence).await;
        stop.trigger();
        let watched = self.finish(async move { watch.await.map_err(|e| e.to_string())? }).await;
        self.situation =
            format!("{DETECTION_LIMIT:?} or more after {}", self.describe(&away, absence));
        self.verdict(Checker::Readiness, watched)?;
        served?;

        self.situation = format!("after the return of {}", self.names(&away));
        self.bring_back();
        self.await_ready().await?;
        // The next node leaves while the returned ones may still lack copies.
        match self.random.below(3) {
            0 => self.take_away(&self.choose(), Absence::Crashed, Checker::Serving).await,
            1 => self.continue_rolling_restart().await,
            _ => Ok(()),
        }
    }

    async fn serve_without(&mut self, away: &[usize], absence: Absence) -> Result<(), Violated> {
        let plan = &self.run.clients.plan;
        let expiry = TRAFFIC_TIME + EXPIRY_TIME + plan.lost_bookie_grace + plan.open_tail_grace;
        let late = self.run.clients.stage.now() + expiry;
        self.take_away(away, absence, Checker::Serving).await?;
        self.run.clients.supervise(late.saturating_sub(self.run.clients.stage.now())).await;

        self.situation = format!("{expiry:?} after {}", self.describe(away, absence));
        self.operate(Checker::Serving, HANDOVER_LIMIT).await?;
        self.await_ready().await?;
        // Consumers know all brokers, and wait for absent ones until they time out.
        let until = self.run.clients.stage.now() + 3 * OPERATIONS_LIMIT;
        let delivered = self.run.read_and_deliver(until).await;
        self.verdict(Checker::Serving, delivered.map(|()| vec![()]))?;

        let before = format!("long after {}", self.describe(away, absence));
        if let Some(index) = self.find_safe_node().await {
            self.take_away(&[index], Absence::Stopped, Checker::Restart).await?;
            self.start(index);
            self.await_ready().await?;
        }
        let Some(&index) = self.random.pick(&self.present()) else { return Ok(()) };
        self.situation = format!("after a restart of {}, {before}", self.names(&[index]));
        let node = &self.run.clients.stage.cluster.nodes[index];
        match self.random.below(3) {
            0 => node.stop_in_order(),
            1 => _ = node.machine.crash(),
            _ => _ = node.machine.power_loss(),
        }
        self.run.clients.supervise(TRAFFIC_TIME).await;
        self.await_ready().await?;
        self.operate(Checker::Serving, DETECTION_LIMIT).await
    }

    /// Stops a node as soon as it agrees. It must agree in the end if the cluster can spare it.
    async fn continue_rolling_restart(&mut self) -> Result<(), Violated> {
        let Some(&index) = self.random.pick(&self.candidates()) else { return Ok(()) };
        let shape = self.run.clients.plan.shape;
        let is_spare = is_tolerable(shape, std::iter::once(shape.roles()[index]));
        let limit = if is_spare { REPAIR_LIMIT } else { Duration::ZERO };
        let (host, context) = (self.host(index), self.context());
        let asking = async move { host.await_yes(&context, SAFE_TO_RESTART, limit).await };
        match self.finish(asking).await {
            Ok(()) => self.take_away(&[index], Absence::Stopped, Checker::Restart).await,
            Err(refusal) if is_spare => self.verdict(Checker::Restart, Err(refusal)),
            Err(_) => Ok(()),
        }
    }

    /// Asks all present nodes whether they are safe to restart, and returns one that says so.
    async fn find_safe_node(&mut self) -> Option<usize> {
        let present = self.present();
        let questions = present.iter().map(|&index| {
            let (host, context) = (self.host(index), self.context());
            async move {
                let answer = host.await_yes(&context, SAFE_TO_RESTART, Duration::ZERO).await;
                answer.ok().map(|()| index)
            }
        });
        let asking = join_all(questions.collect::<Vec<_>>());
        let answers = self.finish(async move { Ok(asking.await) }).await.ok()?;
        self.random.pick(&answers.into_iter().flatten().collect::<Vec<_>>()).copied()
    }

    /// Takes nodes away while producers work, and checks all operations.
    async fn take_away(
        &mut self,
        nodes: &[usize],
        absence: Absence,
        checker: Checker,
    ) -> Result<(), Violated> {
        let clients = &mut self.run.clients;
        clients.stop_publishing = Shutdown::new();
        for topic in clients.topics.clone() {
            self.producers += 1;
            clients.start_writer("publish", |context| publish(context, topic, self.producers));
        }
        clients.supervise(TRAFFIC_TIME).await;
        self.situation = match checker {
            Checker::Restart => {
                format!("after {} agreed to its stop, {}", self.names(nodes), self.situation)
            }
            _ => format!("straight after {}, {}", self.describe(nodes, absence), self.situation),
        };
        self.inject(nodes, absence);
        let clients = &self.run.clients;
        let (stop, clock) = (clients.stop_publishing.clone(), self.context().runtime.clock);
        clients.spawn(Machine::Consumers, "stop producers", async move {
            clock.sleep(TRAFFIC_TIME).await;
            stop.trigger();
        });
        let is_announced = absence == Absence::Stopped;
        self.operate(checker, if is_announced { HANDOVER_LIMIT } else { DETECTION_LIMIT }).await
    }

    fn inject(&mut self, nodes: &[usize], absence: Absence) {
        self.run.phase(&format!("absence: {}", self.describe(nodes, absence)));
        let stage = &mut self.run.clients.stage;
        stage.away.extend(nodes);
        // Absent nodes reach each other in half of the runs.
        let are_together = self.random.chance(0.5);
        for &index in nodes {
            if matches!(absence, Absence::Stopped | Absence::Crashed) {
                stage.cluster.keep_down(index, stage.world.now() + FOR_EVER);
            }
            let (world, all) = (&stage.world, &stage.cluster.nodes);
            let machine = &all[index].machine;
            let is_apart =
                |other: &usize| *other != index && !(are_together && nodes.contains(other));
            let others = (0..all.len()).filter(is_apart).map(|other| &all[other].machine);
            match absence {
                Absence::Stopped => all[index].stop_in_order(),
                Absence::Crashed => _ = machine.crash(),
                Absence::Frozen => _ = machine.pause(),
                Absence::Isolated => world.isolate(machine),
                Absence::CutOff => others.for_each(|other| _ = world.cut(machine, other)),
                Absence::CutInbound => others.for_each(|one| _ = world.cut_one_way(one, machine)),
                Absence::CutOutbound => others.for_each(|one| _ = world.cut_one_way(machine, one)),
            }
        }
    }

    /// Lets the supervisor start a node again.
    fn start(&mut self, index: usize) {
        let stage = &mut self.run.clients.stage;
        stage.away.remove(&index);
        stage.cluster.keep_down(index, stage.world.now());
    }

    /// Ends the absence of all nodes.
    fn bring_back(&mut self) {
        for index in self.run.clients.stage.away.clone() {
            self.run.clients.stage.cluster.nodes[index].machine.resume();
            self.start(index);
        }
        self.run.clients.stage.world.heal_all();
    }

    /// Requires all operations of clients that know the present brokers.
    async fn operate(&mut self, checker: Checker, publish_limit: Duration) -> Result<(), Violated> {
        let topics = self.run.clients.topics.iter();
        let publishes = topics.map(|topic| (Operation::Publish(topic.clone()), publish_limit));
        let others = [Operation::Lifecycle, Operation::Transaction, Operation::Kafka];
        let all = publishes.chain(others.map(|one| (one, publish_limit + OPERATIONS_LIMIT)));
        let all: Vec<_> = all.map(|(one, limit)| one.complete(self.context(), limit)).collect();
        let completed = self.finish(try_join_all(all)).await;
        self.verdict(checker, completed)
    }

    /// Requires that all present nodes become ready, and serve then.
    async fn await_ready(&mut self) -> Result<(), Violated> {
        let hosts = self.present().into_iter().map(|index| self.host(index));
        let all = hosts.map(|host| host.becomes_ready(self.context(), self.topic(), READY_LIMIT));
        let ready = self.finish(try_join_all(all.collect::<Vec<_>>())).await;
        self.verdict(Checker::Readiness, ready)
    }

    /// Runs the work of a client, which has time limits of its own.
    async fn finish<T: Send + 'static>(
        &mut self,
        work: impl Future<Output = Result<T, String>> + Send + 'static,
    ) -> Result<T, String> {
        let ended = self.run.clients.while_supervised("absence", work, 2 * REPAIR_LIMIT).await;
        ended.unwrap_or_else(|| Err("a client does not end".to_owned()))
    }

    /// Records the checks that have passed, or a violation.
    fn verdict(
        &mut self,
        checker: Checker,
        result: Result<Vec<()>, String>,
    ) -> Result<(), Violated> {
        let name = match checker {
            Checker::Serving => "serves_while_nodes_are_away",
            Checker::Readiness => "ready_nodes_serve",
            Checker::Restart => "safe_restarts_do_not_stall",
        };
        match result {
            Ok(passed) => {
                let mut finding = Finding::new(name, "P6");
                finding.compared = passed.len() as u64;
                self.outcome.findings.extend((!passed.is_empty()).then_some(finding));
                Ok(())
            }
            Err(detail) => {
                self.outcome.fail("P6", name, format!("{}: {detail}", self.situation));
                Err(Violated)
            }
        }
    }

    fn choose(&self) -> Vec<usize> {
        choose(self.run.clients.plan.shape, self.candidates(), &self.random)
    }

    /// Returns the nodes that may leave. A bookie with bit rot is a fault already, so no other bookie may.
    fn candidates(&self) -> Vec<usize> {
        let (plan, stage) = (&self.run.clients.plan, &self.run.clients.stage);
        let rots = plan.faults.contains(&FaultKind::BitRot);
        let victim = plan.rot_victim(&stage.world).filter(|_| rots);
        let victim = victim.and_then(|number| stage.cluster.bookie_index(number));
        let may_leave = |index: &usize| {
            victim.is_none_or(|victim| victim == *index)
                || !stage.cluster.nodes[*index].roles.bookie
        };
        self.present().into_iter().filter(may_leave).collect()
    }

    fn present(&self) -> Vec<usize> {
        let stage = &self.run.clients.stage;
        (0..stage.cluster.nodes.len()).filter(|index| !stage.away.contains(index)).collect()
    }

    fn host(&self, index: usize) -> Host {
        let node = &self.run.clients.stage.cluster.nodes[index];
        Host { name: node.machine.host().to_owned(), is_broker: node.roles.broker }
    }

    fn names(&self, nodes: &[usize]) -> String {
        let names: Vec<String> = nodes.iter().map(|index| self.host(*index).name).collect();
        if names.is_empty() { "no node".to_owned() } else { names.join(" and ") }
    }

    fn describe(&self, nodes: &[usize], absence: Absence) -> String {
        format!("{} left ({})", self.names(nodes), absence.as_str())
    }

    fn context(&self) -> WorkloadContext {
        let clients = &self.run.clients;
        clients.context(Machine::Consumers, &clients.stop_consuming)
    }

    /// Returns a topic of the run's producers.
    fn topic(&self) -> String {
        self.random.pick(&self.run.clients.topics).cloned().unwrap_or_default()
    }
}
