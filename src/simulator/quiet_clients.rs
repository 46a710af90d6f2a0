//! The start and the end of the clients of quiet topics.

use futures_util::future::try_join_all;

use super::checkers::quiet_topics_keep_all;
use super::clients::{Clients, Machine, Outcome, Stage};
use super::workloads::{WorkloadContext, read_quiet_topic, visit_quiet_topic};

/// More than there are bundles, so that topics have neighbours.
const QUIET_TOPICS: u64 = 8;

impl<S: Stage> Clients<S> {
    /// Starts the clients if topics share storage in this run.
    pub(super) fn start_quiet_topics(&mut self) {
        for number in (0..QUIET_TOPICS).filter(|_| self.plan.sharing.is_some()) {
            let context = self.context(Machine::Producers, &self.stop_publishing);
            let work = visit_quiet_topic(context, number);
            self.tasks.push(self.spawn(Machine::Producers, "visit a quiet topic", work));
        }
    }

    /// Reads the topics after the recovery and judges them.
    pub(super) async fn check_quiet_topics(&mut self, outcome: &mut Outcome) {
        let attempt = |context: WorkloadContext| async move {
            let reads = (0..QUIET_TOPICS).map(|number| read_quiet_topic(&context, number));
            try_join_all(reads).await.map_err(|error| error.to_string())
        };
        let until = self.stage.now() + self.plan.liveness_limit;
        match self.until_done("read quiet topics", until, attempt).await {
            Ok(_) => outcome.findings.push(quiet_topics_keep_all(&self.history.lock())),
            Err(why) => outcome.fail("P6", "liveness", format!("reading quiet topics: {why:?}")),
        }
    }
}
