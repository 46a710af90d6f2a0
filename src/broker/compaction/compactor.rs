//! Runs the compactions of one topic, beside the topic's task, and keeps their statistics.

use std::sync::Arc;
use std::time::Duration;

use super::cleaner::{compactable_end, confirmed_policies, expire, is_compaction_due};
use super::cleanup::Cleanup;
use super::newest::{NewestMessages, TooManyKeys};
use super::pace::Pace;
use super::selection::{Opened, select};
use crate::broker::error::BrokerError;
use crate::broker::managed_ledger::{
    Cleaned, Compacted, ManagedLedger, ManagedLedgerError, NumberedError, ResultWriter,
};
use crate::broker::policies::Policies;
use crate::broker::sparse::{Sparse, blank};
use crate::domain::{EntryId, FormatLevel, Instant, WallTime};
use crate::runtime::Mutex;
use crate::{in_state, reached};

/// After a failure, the policy waits this many times as long as the compaction took. A topic with too
/// many keys is not read all the time.
const FAILURE_REST: u32 = 10;

/// The state of a topic's last compaction at its present owner.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum CompactionState {
    #[default]
    NeverRun,
    Running,
    Succeeded,
    Failed(String),
}

/// Statistics of the compactions at the topic's present owner.
#[derive(Clone, Debug, Default)]
pub struct CompactionStats {
    pub state: CompactionState,
    /// Messages that the last successful compaction removed.
    pub removed: u64,
    pub last_success: WallTime,
    pub last_failure: WallTime,
    /// Duration of the last compaction.
    pub took: Duration,
    /// The result in use.
    pub result: Option<Compacted>,
}

blank!(CompactionStats);

#[derive(Debug, thiserror::Error)]
enum CompactionError {
    #[error(transparent)]
    Ledger(#[from] ManagedLedgerError),
    #[error(transparent)]
    TooManyKeys(#[from] TooManyKeys),
}

/// The compaction of one topic.
pub(in crate::broker) struct Compactor {
    ledger: ManagedLedger,
    stats: Mutex<Sparse<CompactionStats>>,
    /// The policy starts no compaction before this time.
    next_at: Mutex<Instant>,
    /// The last search for messages that retention no longer keeps.
    searched_at: Mutex<WallTime>,
}

impl Compactor {
    pub(in crate::broker) fn new(ledger: ManagedLedger) -> Arc<Self> {
        Arc::new(Self {
            ledger,
            stats: Mutex::default(),
            next_at: Mutex::default(),
            searched_at: Mutex::default(),
        })
    }

    pub(in crate::broker) fn stats(&self) -> CompactionStats {
        let result = self.ledger.compacted().map(|log| log.at);
        CompactionStats { result, ..CompactionStats::clone(&self.stats.lock()) }
    }

    /// Starts a compaction. Returns false if one is running.
    pub(in crate::broker) fn start(self: &Arc<Self>) -> Result<bool, BrokerError> {
        self.begin(false)
    }

    /// Starts a compaction. With `is_by_policy`, it does nothing if the policy has been removed by its turn.
    fn begin(self: &Arc<Self>, is_by_policy: bool) -> Result<bool, BrokerError> {
        if self.ledger.context().config.formats.writes < FormatLevel::Three {
            let reason = "compaction needs format level 3, because older versions would delete what it \
                          still has to read";
            return Err(BrokerError::NotAllowed(reason.to_owned()));
        }
        {
            let mut stats = self.stats.lock();
            if stats.state == CompactionState::Running {
                return Ok(false);
            }
            stats.state = CompactionState::Running;
        }
        let own = Arc::clone(self);
        let tasks = &self.ledger.context().runtime.tasks;
        tasks.spawn("compaction", async move { own.run(is_by_policy).await });
        Ok(true)
    }

    /// Returns the work of an upkeep: it starts a compaction if the policies want one, and deletes results that
    /// are not needed any more.
    pub(in crate::broker) fn keep_up(
        self: &Arc<Self>,
        policies: &Policies,
    ) -> impl Future<Output = ()> + Send + use<> {
        let (own, rules) = (Arc::clone(self), Cleanup::of(policies));
        if rules.is_none()
            && policies.compacts_at().is_some_and(|limit| self.ledger.bytes_to_compact() >= limit)
        {
            self.begin_by_policy();
        }
        async move {
            if let Some(rules) = rules
                && let Err(error) = Box::pin(own.clean(&rules)).await
            {
                tracing::warn!(%error, topic = own.ledger.name(), "cleanup.policy not applied; will retry");
            }
            own.ledger.delete_unused_results().await;
        }
    }

    async fn clean(self: &Arc<Self>, rules: &Cleanup) -> Result<(), NumberedError> {
        if self.stats.lock().state == CompactionState::Running {
            return Ok(());
        }
        let now = self.ledger.context().runtime.clock.wall();
        expire(&self.ledger, rules, &self.searched_at, now).await?;
        if is_compaction_due(&self.ledger, rules, now).await? {
            self.begin_by_policy();
        }
        Ok(())
    }

    fn begin_by_policy(self: &Arc<Self>) {
        let has_rested = self.ledger.context().runtime.clock.now() >= *self.next_at.lock();
        if has_rested && let Err(error) = self.begin(true) {
            tracing::warn!(%error, topic = self.ledger.name(), "the topic is not compacted");
        }
    }

    async fn run(&self, is_by_policy: bool) {
        let context = self.ledger.context();
        let Ok(_turn) = context.compaction.acquire().await else { return };
        let _state = in_state!("topic: compaction");
        let clock = &context.runtime.clock;
        let began = clock.now();
        self.ledger.set_compacting(true);
        let done = compact(&self.ledger, is_by_policy).await;
        self.ledger.set_compacting(false);
        // After a failure this deletes what was written.
        self.ledger.delete_unused_results().await;
        let mut stats = self.stats.lock();
        stats.took = clock.now().since(began);
        match done {
            Ok(removed) => {
                stats.state = CompactionState::Succeeded;
                stats.last_success = clock.wall();
                stats.removed = removed;
            }
            Err(error) => {
                reached!("compaction: failed");
                tracing::warn!(%error, topic = self.ledger.name(), "compaction failed; nothing has changed");
                *self.next_at.lock() = clock.now() + stats.took * FAILURE_REST;
                stats.state = CompactionState::Failed(error.to_string());
                stats.last_failure = clock.wall();
            }
        }
    }
}

/// Compacts everything up to the present end of the log. Returns the number of messages removed.
async fn compact(ledger: &ManagedLedger, is_by_policy: bool) -> Result<u64, CompactionError> {
    let (context, last) = (ledger.context(), ledger.compacted().map(|last| last.at));
    let (rules, is_wanted) = confirmed_policies(ledger)
        .await
        .map(|all| (Cleanup::of(&all), all.compacts_at().is_some()))?;
    // An administrator's compaction of a topic that never had the policy takes nothing from Kafka's consumers.
    let rules = rules.filter(|_| is_wanted || last.is_some_and(|last| last.cleaned.is_some()));
    let (clock, first_index) = (&context.runtime.clock, rules.map(|_| ledger.deleted_before()));
    let now = clock.wall();
    let end = compactable_end(ledger, rules.as_ref(), now).await?;
    let is_outdated =
        |last| rules.is_some_and(|rules| rules.is_outdated(&last, ledger.deleted_before(), now));
    let has_work = last.is_none_or(|last| last.horizon < end || is_outdated(last));
    if end.entry == EntryId::NONE || !has_work || (is_by_policy && !is_wanted) {
        return Ok(0);
    }
    let keeps_tombstones = |one: &Opened| {
        rules.is_some_and(|rules| rules.keeps_tombstone(one.entry.compacted_at, now))
    };
    let mut pace = Pace::new(clock);
    let mut newest = NewestMessages::new(context.config.compaction_memory);
    let mut scan = ledger.scan(end);
    loop {
        let entries = scan.next().await?;
        if entries.is_empty() {
            break;
        }
        for entry in entries {
            let Some(mut one) = Opened::of(ledger, entry, first_index)? else { continue };
            pace.rest_if_long().await;
            if keeps_tombstones(&one) {
                one.contents.keep_tombstones();
            }
            newest.note(one.entry.position, &one.contents)?;
            pace.rest_if_long().await;
        }
        pace.rest().await;
    }
    let output = ResultWriter::create(ledger).await?;
    let mut scan = ledger.scan(end);
    let (mut removed, mut tombstones_since) = (0, None);
    loop {
        let entries = scan.next().await?;
        if entries.is_empty() {
            break;
        }
        let mut kept = Vec::with_capacity(entries.len());
        for entry in entries {
            let Some(mut one) = Opened::of(ledger, entry, first_index)? else { continue };
            pace.rest_if_long().await;
            let has_tombstones = keeps_tombstones(&one) && one.contents.keep_tombstones();
            one.entry.compacted_at =
                has_tombstones.then(|| one.entry.compacted_at.unwrap_or_else(|| clock.wall()));
            let (part, count) = select(&newest, one)?;
            removed += count;
            kept.extend(part);
            pace.rest_if_long().await;
        }
        tombstones_since =
            kept.iter().filter_map(|entry| entry.compacted_at).chain(tombstones_since).min();
        output.write(&kept).await?;
        pace.rest().await;
    }
    let cleaned = first_index.map(|first_index| Cleaned { first_index, tombstones_since });
    ledger.adopt_result(Compacted { cleaned, ..output.finish(end).await? }).await?;
    Ok(removed)
}
