//! Deduplication in a topic's turns: it begins and ends with the policy, takes every outcome, and
//! stores snapshots.

use std::time::Duration;

use super::deduplication::Deduplication;
use super::job::Finished;
use super::task::TopicTask;
use crate::broker::error::BrokerError;
use crate::broker::managed_ledger::ManagedLedgerError;
use crate::broker::messages::{CloseReason, ProducerKey, PublishOutcome};
use crate::broker::policies::PolicyLevel;
use crate::broker::topic_state::StateName;
use crate::reached;

/// Entries stored between two snapshots, and more for each producer, so that snapshots stay a small
/// part of all writes.
const SNAPSHOT_ENTRIES: u64 = 1000;
const SNAPSHOT_ENTRIES_OF_PRODUCER: u64 = 10;
/// Pause after a failed attempt to begin or to end.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

impl TopicTask {
    /// Returns whether the topic has deduplication exactly if its policy demands it.
    pub(super) fn is_deduplication_settled(&self) -> bool {
        let is_wanted = self.policies.deduplication.unwrap_or(false);
        is_wanted == self.deduplication.is_some() && !self.is_changing_deduplication
    }

    /// Begins or ends deduplication as the topic's policy demands. It begins while nothing is being
    /// appended, so that every later entry is in the table: producers are closed, and return.
    pub(super) fn follow_deduplication_policy(&mut self) {
        if self.is_deduplication_settled()
            || self.is_changing_deduplication
            || self.closing.is_some()
        {
            return;
        }
        let (ledger, now, clock) = (self.ledger.clone(), self.now, self.clock.clone());
        if self.deduplication.is_some() {
            self.is_changing_deduplication = true;
            let policies = self.policies.store();
            let level = PolicyLevel::Topic(self.shared.name.clone());
            self.jobs.push(Box::pin(async move {
                // This broker may not have seen the last change.
                let confirmed = policies.read_in_force(&level).await;
                let is_over = confirmed.is_ok_and(|found| found.deduplication != Some(true));
                if !is_over {
                    clock.sleep(RETRY_PAUSE).await;
                }
                Finished::DeduplicationChecked { is_over }
            }));
            return;
        }
        self.producers.dismiss_all(&CloseReason::TopicMoved);
        if !self.is_quiet() {
            return;
        }
        reached!("topic: deduplication began");
        self.is_changing_deduplication = true;
        self.jobs.push(Box::pin(async move {
            loop {
                match Deduplication::open(&ledger, now).await {
                    Ok(begun) => return Finished::DeduplicationChanged(Some(Box::new(begun))),
                    Err(ManagedLedgerError::Fenced) => return Finished::Nothing,
                    Err(error) => tracing::warn!(topic = ledger.name(), %error, "deduplication did not begin; will retry"),
                }
                clock.sleep(RETRY_PAUSE).await;
            }
        }));
    }

    /// Ends deduplication if metadata has confirmed that the policy no longer demands it.
    pub(super) fn deduplication_checked(&mut self, is_over: bool) {
        if !is_over {
            self.is_changing_deduplication = false;
            return;
        }
        self.deduplication = None;
        let (ledger, clock) = (self.ledger.clone(), self.clock.clone());
        self.jobs.push(Box::pin(async move {
            loop {
                match Deduplication::delete(&ledger).await {
                    Ok(()) => return Finished::DeduplicationChanged(None),
                    Err(ManagedLedgerError::Fenced) => return Finished::Nothing,
                    Err(error) => tracing::warn!(topic = ledger.name(), %error, "deduplication did not end; will retry"),
                }
                clock.sleep(RETRY_PAUSE).await;
            }
        }));
    }

    pub(super) fn deduplication_changed(&mut self, begun: Option<Box<Deduplication>>) {
        self.is_changing_deduplication = false;
        self.deduplication = begun;
    }

    /// Fails while it is not known what the producer has stored: its client has to connect again.
    pub(super) fn check_deduplication(&self, name: &str) -> Result<(), BrokerError> {
        let reason = if !self.is_deduplication_settled() {
            "deduplication is beginning or ending"
        } else if self.deduplication.as_ref().is_some_and(|own| !own.states.is_settled(name)) {
            reached!("topic: a producer came back before its entries had outcomes");
            "earlier messages of the producer are still being stored"
        } else {
            return Ok(());
        };
        Err(BrokerError::NotReady(reason.to_owned()))
    }

    /// Makes room for a producer in the table and returns the last number that it has stored.
    pub(super) fn remember_producer(&mut self, name: &str) -> Result<Option<u64>, BrokerError> {
        let Some(own) = &mut self.deduplication else { return Ok(None) };
        let producers = &self.producers;
        if !own.states.admit(name, self.now, |name| producers.is_connected(name)) {
            let reason = "the topic has too many producers for deduplication".to_owned();
            return Err(BrokerError::ProducerBusy(reason));
        }
        Ok(own.states.last_stored(name))
    }

    /// Takes the outcome of a producer's next entry, before the producer gets it.
    pub(super) fn settle(&mut self, key: ProducerKey, outcome: &mut PublishOutcome) {
        if let Some(own) = &mut self.deduplication {
            own.states.settle(key, &mut outcome.result);
            own.snapshots.entries += u64::from(outcome.result.is_ok());
        }
    }

    /// Stores a snapshot if enough entries were stored since the last one, or in the upkeep if there were
    /// any and the policy's interval is over: they are kept until then. Called when the outcomes of all
    /// committed entries are taken.
    pub(super) fn store_snapshot(&mut self, is_upkeep: bool) {
        let Some(own) = &mut self.deduplication else { return };
        let producers = &self.producers;
        if is_upkeep {
            own.states.note_connected(self.now, |name| producers.is_connected(name));
        }
        let enough = SNAPSHOT_ENTRIES + SNAPSHOT_ENTRIES_OF_PRODUCER * own.states.len() as u64;
        let is_over = |seconds: u32| {
            seconds > 0 && self.now.since(own.snapshot_at).as_secs() >= u64::from(seconds)
        };
        let is_time = is_upkeep && self.policies.snapshot_interval.is_none_or(is_over);
        if own.snapshots.is_due(is_time, enough, u64::MAX) {
            own.snapshot_at = self.now;
            own.states.forget_old(self.now, |name| producers.is_connected(name));
            let end = self.ledger.last_confirmed();
            let stored = own.snapshots.store(end, own.states.snapshot());
            self.jobs.push(Box::pin(async move {
                Finished::SnapshotStored(StateName::Producers, stored.await)
            }));
        }
    }
}
