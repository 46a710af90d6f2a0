//! The start and the end of the workload `features`.

use std::time::Duration;

use super::clients::{Clients, Machine, SETUP_LIMIT, Stage};
use super::workloads::{
    FEATURE_CLIENTS, Workload, WorkloadContext, create_features, finish_features, use_feature,
    watch_topic_list,
};
use crate::broker::Broker;

/// Time in which all brokers learn of new policies while there are no faults.
const POLICIES_SPREAD: Duration = Duration::from_millis(500);

impl<S: Stage> Clients<S> {
    /// Starts the clients of features, after `broker` has created their topics.
    pub(super) async fn start_features(&mut self, broker: Option<Broker>) -> Result<(), String> {
        if !self.plan.workloads.contains(&Workload::Features) {
            return Ok(());
        }
        let broker = broker.ok_or("no broker serves, although no fault was injected")?;
        {
            let features = &mut self.history.lock().features;
            features.expiry_rule = self.plan.expiry_rule;
            features.is_undisturbed = self.plan.faults.is_empty() && self.plan.shape.brokers == 1;
        }
        let until = self.stage.now() + SETUP_LIMIT;
        let attempt = |context: WorkloadContext| create_features(context, broker.clone());
        self.until_done("create topics", until, attempt).await.map_err(|error| {
            format!("creating the topics of features failed without any fault: {error:?}")
        })?;
        self.supervise(POLICIES_SPREAD).await;
        let machines = [Machine::Producers, Machine::Consumers].into_iter().cycle();
        for ((feature, machine), number) in FEATURE_CLIENTS.into_iter().zip(machines).zip(0..) {
            let work = use_feature(self.context(machine, &self.stop_publishing), feature, number);
            self.tasks.push(self.spawn(machine, "use a feature", work));
        }
        let work = watch_topic_list(self.context(Machine::Consumers, &self.stop_consuming));
        self.tasks.push(self.spawn(Machine::Consumers, "watch topics", work));
        Ok(())
    }

    /// Completes the history of features, if any were used.
    pub(super) async fn finish_features(&mut self) -> Result<(), String> {
        if self.history.lock().features.sends.is_empty() {
            return Ok(());
        }
        let limit = self.plan.liveness_limit;
        let work = finish_features(self.context(Machine::Consumers, &self.stop_consuming), limit);
        // The clients give up first, because they know the reason.
        let finished = self.while_supervised("finish features", work, 2 * limit).await;
        finished.unwrap_or_else(|| Err("the clients of features did not finish".to_owned()))
    }
}
