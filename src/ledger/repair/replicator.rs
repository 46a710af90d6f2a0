//! Repairs marked ledgers, one at a time.

use std::collections::{BTreeMap, BTreeSet};

use super::drain::Drains;
use super::ledger_repair::{Attempt, Environment, Memory, Repaired};
use super::lock::LedgerLock;
use super::marker::{Markers, RepairMarker};
use super::plan::awaits_bookie;
use super::session::under_session;
use crate::domain::{BookieId, Instant, LedgerId};
use crate::metadata::{MetadataError, SessionId};
use crate::reached;

/// Number of times that the pause between attempts at a ledger doubles.
const DOUBLINGS_MAX: u32 = 4;

/// The schedule of the next attempt at a ledger.
struct Backoff {
    due: Instant,
    failures: u32,
}

pub(super) struct Replicator<'a> {
    environment: &'a Environment,
    markers: Markers,
    drains: Drains,
    memory: Memory,
    /// Bounded by the number of markers.
    backoffs: BTreeMap<LedgerId, Backoff>,
    /// The registered bookies and those that take copies, at the last round.
    bookies: (Vec<BookieId>, Vec<BookieId>),
    /// True from this node's first attempt until no ledger is marked.
    is_repairing: bool,
}

impl<'a> Replicator<'a> {
    pub(super) fn new(environment: &'a Environment) -> Self {
        Self {
            environment,
            markers: Markers::new(environment.metadata.clone()),
            drains: Drains::new(environment.metadata.clone()),
            memory: Memory::default(),
            backoffs: BTreeMap::new(),
            bookies: Default::default(),
            is_repairing: false,
        }
    }

    /// Repairs marked ledgers, forever.
    pub(super) async fn run(mut self) {
        let environment = self.environment;
        let clock = &environment.runtime.clock;
        loop {
            clock.sleep(environment.config.replicator_interval).await;
            let markers = match self.markers.list().await {
                Ok(markers) => markers,
                Err(error) => {
                    tracing::info!(%error, "cannot list the ledgers to repair");
                    continue;
                }
            };
            self.count(markers.len());
            self.retry_if_bookies_changed();
            let marked: BTreeSet<LedgerId> = markers.iter().map(|marker| marker.ledger).collect();
            self.backoffs.retain(|ledger, _| marked.contains(ledger));
            self.memory.tails.retain(|ledger, _| marked.contains(ledger));
            let now = clock.now();
            let is_due = |marker: &RepairMarker| {
                self.backoffs.get(&marker.ledger).is_none_or(|backoff| backoff.due <= now)
            };
            let mut due: Vec<RepairMarker> = markers.into_iter().filter(is_due).collect();
            if due.is_empty() {
                continue;
            }
            // Replicators that begin with different ledgers rarely compete for a lock.
            let places = due.len() as u64;
            due.rotate_left(environment.random.below(places) as usize);
            let time_to_live = environment.config.session_time_to_live;
            let this = &mut self;
            let pass = move |session| this.pass(session, due);
            let passed = under_session(clock, &environment.metadata, time_to_live, pass).await;
            if let Err(error) = passed {
                tracing::info!(%error, "a round of repair ended early");
            }
        }
    }

    /// Publishes the number of marked ledgers, and logs when the first appears and the last is gone.
    fn count(&mut self, ledgers: usize) {
        let stats = &self.environment.stats;
        match (stats.under_replicated(), ledgers) {
            (0, 1..) => tracing::warn!(ledgers, "ledgers are under-replicated"),
            (1.., 0) => tracing::info!("repair finished: no ledger is under-replicated"),
            _ => {}
        }
        self.is_repairing &= ledgers > 0;
        stats.set_under_replicated(ledgers);
    }

    /// Makes all ledgers due when a bookie has returned, joined or begun to take writes.
    fn retry_if_bookies_changed(&mut self) {
        let environment = self.environment;
        let mut registered = environment.bookies.registered();
        registered.retain(|bookie| environment.bookies.is_reachable(*bookie));
        let bookies = (registered, environment.takers(&BTreeSet::new()));
        if bookies != self.bookies {
            self.bookies = bookies;
            self.backoffs.clear();
        }
    }

    async fn pass(&mut self, session: SessionId, due: Vec<RepairMarker>) {
        let ledgers = due.len();
        for marker in due {
            // Checked without the lock: during a long absence this is all that a round does.
            if self.awaits_bookie(&marker).await {
                reached!("repair: a ledger waits for a bookie");
                // Its writer gets the whole grace time again once there is a spare.
                self.memory.tails.remove(&marker.ledger);
                self.postpone(marker.ledger);
                continue;
            }
            if !std::mem::replace(&mut self.is_repairing, true) {
                tracing::info!(ledgers, "repair begun");
            }
            if let Err(error) = self.try_one(session, marker.ledger).await {
                tracing::info!(ledger = %marker.ledger, %error, "cannot repair a ledger now");
                self.failed(marker.ledger);
            }
        }
    }

    async fn awaits_bookie(&self, marker: &RepairMarker) -> bool {
        let environment = self.environment;
        let Ok(Some(found)) = environment.records.load(marker.ledger).await else { return false };
        let status = |bookie| environment.statuses.status(bookie);
        let takers = environment.takers(&BTreeSet::new());
        let has_spare =
            |fragment: &_| environment.has_spare(&takers, found.record.quorum, fragment);
        awaits_bookie(&found.record, &marker.flaws, status, &takers, has_spare)
    }

    async fn try_one(&mut self, session: SessionId, ledger: LedgerId) -> Result<(), MetadataError> {
        let environment = self.environment;
        let nonce = environment.random.next();
        let metadata = &environment.metadata;
        let lock = LedgerLock::take(metadata, session, ledger, &environment.holder, nonce).await?;
        let Some(mut lock) = lock else { return Ok(()) };
        // Read under the lock, because the removal names this version.
        let result = match self.markers.load(ledger).await {
            Ok(Some(found)) => {
                self.repair(&found.marker, &mut lock).await.map(|done| (done, found.version))
            }
            Ok(None) => {
                lock.release().await;
                return Ok(());
            }
            Err(error) => Err(error),
        };
        let result = match result {
            Ok((Repaired::Clean, version)) => {
                self.backoffs.remove(&ledger);
                self.markers.clear(ledger, version).await
            }
            Ok((Repaired::Later(reason), _)) => {
                tracing::info!(%ledger, reason, "the ledger still needs repair");
                self.failed(ledger);
                Ok(())
            }
            Err(error) => Err(error),
        };
        lock.release().await;
        result
    }

    async fn repair(
        &mut self,
        marker: &RepairMarker,
        lock: &mut LedgerLock,
    ) -> Result<Repaired, MetadataError> {
        let drains: BTreeSet<_> =
            self.drains.list().await?.into_iter().map(|record| record.bookie).collect();
        let attempt = Attempt {
            environment: self.environment,
            marker,
            drains: &drains,
            memory: &mut self.memory,
            lock,
            done: BTreeSet::new(),
            failed: BTreeMap::new(),
            refused: BTreeMap::new(),
            pending: None,
        };
        attempt.run().await
    }

    fn failed(&mut self, ledger: LedgerId) {
        self.environment.stats.failed();
        self.postpone(ledger);
    }

    fn postpone(&mut self, ledger: LedgerId) {
        reached!("repair: a ledger is left for later");
        let interval = self.environment.config.replicator_interval;
        let now = self.environment.runtime.clock.now();
        let backoff = self.backoffs.entry(ledger).or_insert(Backoff { due: now, failures: 0 });
        backoff.due = now + interval * 2_u32.pow(backoff.failures.min(DOUBLINGS_MAX));
        backoff.failures = backoff.failures.saturating_add(1);
    }
}
