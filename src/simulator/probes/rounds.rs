//! The last phase of a run with probes: rounds of requests, failures of nodes between them, and the restore
//! of a backup of metadata.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join;
use tokio::sync::Mutex;

use super::stream::StreamProbe;
use super::subscription::SubscriptionProbe;
use super::{Probing, ROUND_LIMIT, Round};
use crate::runtime::Random;
use crate::simulator::checkers::{ClusterState, Failure, HEALED, take_backup};
use crate::simulator::clients::{Machine, Outcome, SETUP_LIMIT, Stage};
use crate::simulator::cluster::ClusterNode;
use crate::simulator::plan::FaultKind;
use crate::simulator::run::Run;

/// The probes. A round holds the lock; their findings remain if it fails.
type Probes = Arc<Mutex<(Probing<SubscriptionProbe>, Probing<StreamProbe>)>>;

impl Run {
    /// Runs the checkers of a healed cluster and the probes.
    pub(in crate::simulator) async fn probe(&mut self, outcome: &mut Outcome) {
        self.clients.history.lock().promises.end();
        for checker in HEALED {
            self.check_if_applicable(checker, outcome).await;
        }
        let random = self.clients.stage.runtime(Machine::Consumers).random.fork("probes");
        let probes = Arc::new(Mutex::new((Probing::new(&random), Probing::new(&random))));
        let ended = self.rounds(&probes, &random).await;
        let probes = probes.lock().await;
        outcome.findings.extend([probes.0.finding.clone(), probes.1.finding.clone()]);
        if let Err(error) = ended {
            outcome.fail("P6", "liveness", error.to_string());
        }
    }

    async fn rounds(&mut self, probes: &Probes, random: &Random) -> Result<(), Failure> {
        self.round(probes, Round::Requests).await?;
        self.fail_nodes(random);
        self.round(probes, Round::Requests).await?;
        if !self.may_restore() {
            self.fail_nodes(random);
            return self.round(probes, Round::Requests).await;
        }
        let state = self.await_all_nodes().await?;
        let work = async move { take_backup(&state).await };
        let backup = self.clients.while_supervised("back up metadata", work, SETUP_LIMIT).await;
        let backup = backup.ok_or("a backup does not end")??;
        {
            let (subscription, stream) = &mut *probes.lock().await;
            subscription.backed_up();
            stream.backed_up();
        }
        self.round(probes, Round::Requests).await?;
        // Bookies drop the ledgers that were deleted since the backup.
        self.clients.supervise(Duration::from_secs(random.below(3))).await;
        let nodes = &self.clients.stage.cluster.nodes;
        nodes.iter().for_each(|node| _ = node.machine.crash());
        for node in nodes.iter().filter(|node| node.roles.metadata) {
            node.restore_metadata(backup.clone()).await?;
        }
        self.round(probes, Round::Restored).await
    }

    async fn round(&mut self, probes: &Probes, round: Round) -> Result<(), Failure> {
        let (state, plan) = (self.await_all_nodes().await?, Arc::clone(&self.clients.plan));
        let mut probes = Arc::clone(probes).lock_owned().await;
        let work = async move {
            let (subscription, stream) = &mut *probes;
            join(subscription.round(round, &state, &plan), stream.round(round, &state, &plan))
                .await;
        };
        let done = self.clients.while_supervised("probe", work, 2 * ROUND_LIMIT).await;
        Ok(done.ok_or("a probe gets no answer")?)
    }

    /// Ends the processes of all brokers or of all nodes, if the run has such faults.
    fn fail_nodes(&self, random: &Random) {
        let (faults, hits_all) = (&self.clients.plan.faults, random.chance(0.5));
        let nodes = self.clients.stage.cluster.nodes.iter();
        for node in nodes.filter(|node| hits_all || node.roles.broker) {
            if faults.contains(&FaultKind::PowerLoss) {
                node.machine.power_loss();
            } else if faults.contains(&FaultKind::Crash) {
                node.machine.crash();
            }
        }
    }

    async fn await_all_nodes(&mut self) -> Result<ClusterState, Failure> {
        if !self.clients.await_all_nodes(self.clients.stage.now() + SETUP_LIMIT).await {
            let nodes = self.clients.stage.cluster.nodes.iter();
            let down = nodes.filter(|node| node.serving().is_none());
            let down: Vec<_> = down.map(|it| (it.machine.name(), &it.gave_up_because)).collect();
            return Err(format!("nodes do not start again: {down:?}").into());
        }
        Ok(self.clients.stage.state_with_nodes().ok_or("no node serves")?.await?)
    }

    /// Returns whether the run may restore a backup. That needs the group's founders, and the logs of
    /// bundles delete their segments too soon for it.
    fn may_restore(&self) -> bool {
        let (plan, nodes) = (&self.clients.plan, &self.clients.stage.cluster.nodes);
        let has_crashes = plan.faults.contains(&FaultKind::Crash);
        has_crashes && plan.sharing.is_none() && !nodes.iter().any(ClusterNode::has_joined_later)
    }
}
