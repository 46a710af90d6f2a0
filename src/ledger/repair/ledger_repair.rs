//! Repairs one ledger: plans, copies, and only then changes the record.
//!
//! The change names the version of the record that was read **before** the first entry was copied.
//! A bookie's garbage collection changes that version before it deletes copies that no record
//! names. So the record can never name a copy that was deleted meanwhile: the compare-and-set
//! fails, and the target is checked again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::copy::Copier;
use super::lock::LedgerLock;
use super::plan::plan;
use super::{
    BookieStatus, BookieStatuses, CopyFailure, CopyMachine, CopyOrder, Pacer, RepairAction,
    RepairConfig, RepairMarker, RepairStats, RepairTask,
};
use crate::domain::{BookieId, EntryId, Instant, LedgerId};
use crate::ledger::ensemble::{Placement, Spread};
use crate::ledger::reader::ask_last_add_confirmed;
use crate::ledger::records::{Records, Swap, VersionedRecord};
use crate::ledger::{
    BookiePool, Fragment, LedgerClient, LedgerConfig, LedgerRecord, LedgerState, Quorum,
};
use crate::metadata::{Metadata, MetadataError};
use crate::runtime::{Random, Runtime};
use crate::{in_state, invariant, reached};

/// Conflicts and rejecting targets in one attempt before the ledger is left for later.
const SETBACKS_MAX: u32 = 20;

/// The dependencies of repair on one node.
pub(super) struct Environment {
    pub(super) runtime: Runtime,
    pub(super) metadata: Metadata,
    pub(super) records: Records,
    pub(super) ledgers: LedgerClient,
    pub(super) bookies: Arc<dyn BookiePool>,
    pub(super) statuses: Arc<dyn BookieStatuses>,
    pub(super) ledger_config: LedgerConfig,
    pub(super) config: RepairConfig,
    pub(super) random: Random,
    pub(super) stats: Arc<RepairStats>,
    /// This node's name in locks and logs.
    pub(super) holder: String,
}

/// The result of an attempt to repair a ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Repaired {
    /// Nothing is left to repair.
    Clean,
    /// The repair is incomplete, for this reason.
    Later(String),
}

/// State that is kept between attempts.
#[derive(Default)]
pub(super) struct Memory {
    /// The start of the grace period of each open ledger. Bounded by the number of markers.
    pub(super) tails: BTreeMap<LedgerId, Instant>,
    pub(super) pacer: Option<Pacer>,
}

type Place = (EntryId, usize, BookieId);

/// An attempt to repair a ledger.
pub(super) struct Attempt<'a> {
    pub(super) environment: &'a Environment,
    pub(super) marker: &'a RepairMarker,
    /// Draining bookies.
    pub(super) drains: &'a BTreeSet<BookieId>,
    pub(super) memory: &'a mut Memory,
    pub(super) lock: &'a mut LedgerLock,
    pub(super) done: BTreeSet<Place>,
    pub(super) failed: BTreeMap<Place, String>,
    /// The targets that have refused copies, with their reasons.
    pub(super) refused: BTreeMap<BookieId, String>,
    /// A target that has all entries, but whose compare-and-set met a conflict.
    pub(super) pending: Option<(Place, BookieId)>,
}

impl Environment {
    /// Returns the state of a bookie. A draining bookie counts as draining even if it is not
    /// registered.
    pub(super) fn status(&self, drains: &BTreeSet<BookieId>, bookie: BookieId) -> BookieStatus {
        if drains.contains(&bookie) {
            return BookieStatus::Draining;
        }
        self.statuses.status(bookie)
    }

    /// Returns the bookies that may receive copies.
    pub(super) fn takers(&self, drains: &BTreeSet<BookieId>) -> Vec<BookieId> {
        let mut takers = self.bookies.writable();
        takers.retain(|bookie| self.bookies.is_reachable(*bookie) && !drains.contains(bookie));
        takers
    }

    /// Returns the highest entry of an open ledger that is known to be confirmed, and whether enough
    /// bookies answered for it to be recent. A closed ledger does not need it.
    pub(super) async fn confirmed(&self, record: &LedgerRecord) -> (EntryId, bool) {
        if matches!(record.state, LedgerState::Closed { .. }) {
            return (EntryId::NONE, true);
        }
        let (clock, config) = (&self.runtime.clock, &self.ledger_config);
        let floor = record.fragments.last().map_or(EntryId::NONE, |f| f.first_entry.previous());
        ask_last_add_confirmed(clock, &self.bookies, config, record).await.unwrap_or((floor, false))
    }

    /// Chooses one of `takers` for a position of an ensemble.
    fn choose_target(
        &self,
        takers: &[BookieId],
        quorum: Quorum,
        ensemble: &[BookieId],
        position: usize,
    ) -> Option<BookieId> {
        let placement = Placement {
            writable: takers,
            rack_of: &|bookie| self.bookies.rack(bookie),
            spread: Spread { quorum, racks_min: self.ledger_config.racks_min },
        };
        let chosen = placement.replacements(ensemble, &[position], &self.random);
        chosen.first().map(|(_, bookie)| *bookie)
    }

    /// Returns whether one of `takers` can replace a position of the fragment that takes no copies.
    pub(super) fn has_spare(
        &self,
        takers: &[BookieId],
        quorum: Quorum,
        fragment: &Fragment,
    ) -> bool {
        let ensemble = &fragment.ensemble;
        (0..ensemble.len())
            .filter(|position| !takers.contains(&ensemble[*position]))
            .any(|position| self.choose_target(takers, quorum, ensemble, position).is_some())
    }
}

impl Attempt<'_> {
    /// Repairs as much as is possible now.
    pub(super) async fn run(mut self) -> Result<Repaired, MetadataError> {
        let _state = in_state!("repair: a ledger");
        let environment = self.environment;
        let ledger = self.marker.ledger;
        let mut setbacks = 0;
        while setbacks < SETBACKS_MAX {
            let Some(found) = environment.records.load(ledger).await? else {
                reached!("repair: a marked ledger is gone");
                return Ok(Repaired::Clean);
            };
            let (confirmed, is_recent) = environment.confirmed(&found.record).await;
            let status = |bookie| environment.status(self.drains, bookie);
            let plan = plan(&found.record, &self.marker.flaws, status, confirmed);
            let place_of = |task: &RepairTask| (task.fragment, task.position, task.bookie);
            let open = plan.tasks.iter().find(|task| {
                let place = place_of(task);
                !self.done.contains(&place) && !self.failed.contains_key(&place)
            });
            match open.copied() {
                Some(task) => {
                    let place = place_of(&task);
                    match self.perform(task, place, &found).await? {
                        Step::Done => _ = self.done.insert(place),
                        Step::Failed(why) => _ = self.failed.insert(place, why),
                        Step::Again => setbacks += 1,
                    }
                }
                None if plan.has_open_tail => {
                    if let Some(later) = self.settle_tail(&found.record).await {
                        return Ok(Repaired::Later(later));
                    }
                    setbacks += 1;
                }
                None => {
                    self.memory.tails.remove(&ledger);
                    return Ok(match self.failed.into_values().next() {
                        Some(why) => Repaired::Later(why),
                        None if plan.is_waiting => {
                            Repaired::Later("a bookie that lacks copies is away".to_owned())
                        }
                        None if !is_recent && self.marker.first_entry.is_some() => {
                            Repaired::Later("too few bookies tell how far it is written".to_owned())
                        }
                        None => Repaired::Clean,
                    });
                }
            }
        }
        Ok(Repaired::Later("the record kept changing".to_owned()))
    }

    /// Recovers a ledger whose last fragment is open, after the grace period. This fences the
    /// writer and finds the end while enough of the bookies are alive; then the fragment can be
    /// moved. Returns the reason if the ledger is not closed. Without a spare bookie the ledger is
    /// left alone, because nothing could be copied.
    async fn settle_tail(&mut self, record: &LedgerRecord) -> Option<String> {
        let ledger = record.ledger;
        if record.state == LedgerState::Open && !self.has_spare(record) {
            self.memory.tails.remove(&ledger);
            return Some("its last fragment is open and there is no spare bookie".to_owned());
        }
        let now = self.environment.runtime.clock.now();
        let since = *self.memory.tails.entry(ledger).or_insert(now);
        if now.since(since) < self.environment.config.open_tail_grace {
            return Some("its last fragment is open; waiting for the grace time".to_owned());
        }
        reached!("repair: an open tail was fenced");
        match self.environment.ledgers.recover(ledger).await {
            Ok(_) => None,
            Err(error) => Some(format!("its end cannot be decided now: {error}")),
        }
    }

    async fn perform(
        &mut self,
        task: RepairTask,
        place: Place,
        found: &VersionedRecord,
    ) -> Result<Step, MetadataError> {
        match task.action {
            RepairAction::Refill => self.refill(task, place, found).await,
            RepairAction::Replace => self.replace(task, place, found).await,
        }
    }

    async fn refill(
        &mut self,
        task: RepairTask,
        place: Place,
        found: &VersionedRecord,
    ) -> Result<Step, MetadataError> {
        match self.copy(task, task.bookie, true, &found.record).await {
            Ok(()) => {
                reached!("repair: copies written again where they were missing");
                self.environment.stats.repaired_place();
                Ok(Step::Done)
            }
            // A full bookie takes no copies, perhaps for long.
            Err(CopyFailure::Target { is_firm: true, .. }) if !can_grow(&found.record, task) => {
                self.replace(RepairTask { action: RepairAction::Replace, ..task }, place, found)
                    .await
            }
            Err(failure) => Ok(Step::Failed(failure.to_string())),
        }
    }

    async fn replace(
        &mut self,
        task: RepairTask,
        place: Place,
        found: &VersionedRecord,
    ) -> Result<Step, MetadataError> {
        let Some(ensemble) = ensemble_of(&found.record, task.fragment) else {
            return Ok(Step::Again);
        };
        let kept = self.pending.take().filter(|(pending, _)| *pending == place);
        let (target, probes) = match kept {
            Some((_, target)) if !ensemble.contains(&target) => (target, true),
            _ => match self.environment.choose_target(
                &self.takers(),
                found.record.quorum,
                ensemble,
                task.position,
            ) {
                Some(target) => (target, false),
                None => {
                    let refusal = self.refused.values().next().map(|why| format!(": {why}"));
                    let refusal = refusal.unwrap_or_default();
                    return Ok(Step::Failed(format!("no spare bookie takes the copies{refusal}")));
                }
            },
        };
        match self.copy(task, target, probes, &found.record).await {
            Ok(()) => self.swap(task, place, target, found).await,
            Err(failure @ CopyFailure::Target { is_firm, .. }) => {
                reached!("repair: another target is chosen");
                if is_firm || self.refused.len() < SETBACKS_MAX as usize {
                    self.refused.insert(target, failure.to_string());
                }
                Ok(Step::Again)
            }
            Err(CopyFailure::Deleted) => Ok(Step::Again),
            Err(failure) => Ok(Step::Failed(failure.to_string())),
        }
    }

    /// Returns the bookies that may receive copies and have not refused them in this attempt.
    fn takers(&self) -> Vec<BookieId> {
        let mut takers = self.environment.takers(self.drains);
        takers.retain(|bookie| !self.refused.contains_key(bookie));
        takers
    }

    /// Returns whether the last fragment can be moved and its writer can create another ledger.
    fn has_spare(&self, record: &LedgerRecord) -> bool {
        let (takers, quorum) = (self.takers(), record.quorum);
        let has_spare = |last| self.environment.has_spare(&takers, quorum, last);
        takers.len() >= quorum.ack as usize && record.fragments.last().is_some_and(has_spare)
    }

    async fn copy(
        &mut self,
        task: RepairTask,
        target: BookieId,
        probes: bool,
        record: &LedgerRecord,
    ) -> Result<(), CopyFailure> {
        let environment = self.environment;
        let ensemble = ensemble_of(record, task.fragment).unwrap_or_default().to_vec();
        let preferred = ensemble
            .iter()
            .copied()
            .filter(|bookie| environment.statuses.status(*bookie) != BookieStatus::Missing)
            .collect();
        let first = match task.action {
            RepairAction::Refill => self.marker.first_entry.unwrap_or(EntryId::FIRST),
            RepairAction::Replace => EntryId::FIRST,
        };
        let order = CopyOrder {
            record: record.clone(),
            ensemble,
            position: task.position,
            target,
            first: first.max(task.fragment),
            last: task.last,
            probes,
            preferred,
        };
        let pacer = self.memory.pacer.unwrap_or(Pacer::new(environment.config.bytes_per_second));
        let mut machine = CopyMachine::new(order, &environment.config, pacer);
        let copier = Copier {
            clock: &environment.runtime.clock,
            bookies: &environment.bookies,
            read_timeout: environment.ledger_config.read_timeout,
        };
        let result = copier.run(&mut machine, record, target).await;
        self.memory.pacer = Some(machine.pacer());
        let count = machine.count();
        environment.stats.copied(count.entries, count.bytes);
        if count.entries > 0 {
            self.lock.publish(count.entries, count.bytes).await;
        }
        result.map(|_| ())
    }

    /// Replaces the bookie by the target if the record has not changed since the copy began.
    async fn swap(
        &mut self,
        task: RepairTask,
        place: Place,
        target: BookieId,
        found: &VersionedRecord,
    ) -> Result<Step, MetadataError> {
        let mut record = found.record.clone();
        invariant!(
            !can_grow(&record, task),
            "ledger {}: repair replaces a bookie of the open fragment at {}",
            record.ledger,
            task.fragment
        );
        let fragment = record.fragments.iter_mut().find(|f| f.first_entry == task.fragment);
        let Some(seat) = fragment.and_then(|fragment| fragment.ensemble.get_mut(task.position))
        else {
            return Ok(Step::Again);
        };
        invariant!(
            *seat == task.bookie,
            "ledger {}: repair replaces {seat} instead of {}",
            found.record.ledger,
            task.bookie
        );
        *seat = target;
        match self.environment.records.swap(&record, found.version).await? {
            Swap::Done(_) => {
                reached!("repair: a bookie's place was given to another");
                self.environment.stats.repaired_place();
                Ok(Step::Done)
            }
            Swap::ReadAgain => {
                reached!("repair: the record changed during a copy");
                self.pending = Some((place, target));
                Ok(Step::Again)
            }
        }
    }
}

enum Step {
    Done,
    Failed(String),
    /// Something changed; the repair must be planned again.
    Again,
}

/// Returns whether more entries may be confirmed in the task's fragment.
fn can_grow(record: &LedgerRecord, task: RepairTask) -> bool {
    !matches!(record.state, LedgerState::Closed { .. })
        && record.fragments.last().is_some_and(|last| last.first_entry <= task.fragment)
}

fn ensemble_of(record: &LedgerRecord, fragment: EntryId) -> Option<&[BookieId]> {
    let found = record.fragments.iter().find(|found| found.first_entry == fragment);
    found.map(|found| found.ensemble.as_slice())
}
