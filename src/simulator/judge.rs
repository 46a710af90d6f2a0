//! Checkers applied to a run: to the state of its cluster, and to the history of its clients.

use std::future::Future;

use super::checkers::{
    CALM, CONSENSUS_CHECKERS, ClusterState, FEATURE_CHECKERS, Finding, GUEST_CHECKERS,
    HISTORY_CHECKERS, KAFKA_CHECKERS, LEDGER_CHECKERS, METADATA_CHECKERS, NEVER_EARLY,
    ORDER_PER_KEY, PROMISE_CHECKERS, STREAM_CHECKERS, StateChecker, TABLE_CHECKERS,
    TRANSFER_CHECKERS,
};
use super::clients::{Clients, Outcome, Stage};

impl<S: Stage> Clients<S> {
    /// Applies a checker until it finds no violation or its deadline passes. `read` returns the
    /// state to check, an error if the cluster is incomplete, or `None` if no node responds.
    pub async fn check_state<F>(
        &mut self,
        checker: &'static StateChecker,
        read: impl Fn(&S) -> Option<F>,
    ) -> Finding
    where
        F: Future<Output = Result<ClusterState, String>> + Send + 'static,
    {
        let until = self.stage.now() + checker.limit;
        let incomplete = move |detail: String| {
            let mut finding = checker.finding();
            finding.broken_promise("P6", detail);
            finding
        };
        loop {
            let checked = match read(&self.stage) {
                Some(state) => {
                    let work = async move {
                        match state.await {
                            Ok(state) => checker.check(state).await,
                            Err(detail) => incomplete(detail),
                        }
                    };
                    self.while_supervised(checker.task, work, checker.check_limit).await
                }
                None => None,
            };
            let mut finding =
                checked.unwrap_or_else(|| incomplete("the cluster does not respond".to_owned()));
            if finding.violations.is_empty() {
                return finding;
            }
            if self.stage.now() >= until {
                for violation in finding.violations.iter_mut().filter(|_| !checker.limit.is_zero())
                {
                    violation.detail = format!(
                        "{:?} after {}: {}",
                        checker.limit, checker.since, violation.detail
                    );
                }
                return finding;
            }
            self.supervise(checker.pause).await;
        }
    }

    /// Runs the checkers on the history.
    pub fn judge(&self, outcome: &mut Outcome) {
        let history = self.history.lock();
        let metadata = METADATA_CHECKERS.iter().filter(|_| self.plan.register_clients > 0);
        let consensus = CONSENSUS_CHECKERS.iter().filter(|_| self.plan.shape.metadata > 1);
        let promises = PROMISE_CHECKERS.iter().filter(|_| !history.promises.is_empty());
        let ledgers = LEDGER_CHECKERS.iter().filter(|_| !history.ledgers.is_empty());
        let streams = STREAM_CHECKERS.iter().filter(|_| history.streams.log.is_some());
        let tables = TABLE_CHECKERS.iter().filter(|_| history.tables.view.is_some());
        let transfers = TRANSFER_CHECKERS.iter().filter(|_| history.transfers.targets.is_some());
        let guests = GUEST_CHECKERS.iter().filter(|_| !history.guests.changes.is_empty());
        let keys = [&ORDER_PER_KEY].into_iter().filter(|_| history.has_keys);
        let delays = [&NEVER_EARLY].into_iter().filter(|_| history.has_keys);
        let checkers = metadata.chain(consensus).chain(promises).chain(ledgers).chain(streams);
        let checkers =
            checkers.chain(tables).chain(transfers).chain(guests).chain(keys).chain(delays);
        outcome.findings.extend(checkers.map(|checker| checker.check(&history)));
        if self.plan.is_calm() && !history.promises.is_empty() {
            outcome.findings.push(CALM.check(&history));
        }
        let kafka = KAFKA_CHECKERS.iter().filter(|_| !history.kafka.logs.is_empty());
        outcome.findings.extend(kafka.map(|checker| checker.check(&history)));
        let features = FEATURE_CHECKERS.iter().filter(|_| history.features.is_complete);
        // Faults can keep one of these small clients from doing anything in a run.
        let findings = features.map(|checker| checker.check(&history));
        outcome.findings.extend(findings.filter(|finding| finding.compared > 0));
        let complete = history.final_log.len() == self.topics.len();
        // Without the final log these checkers have no reference; the run has failed already.
        if complete {
            outcome.findings.extend(HISTORY_CHECKERS.iter().map(|checker| checker.check(&history)));
        }
    }
}
