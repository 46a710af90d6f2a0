//! The log of a bundle in the hands of its owner: what its topics and its tasks share.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use tokio::sync::oneshot;

use super::backlog_reads::Reply;
use super::format::{Change, Place};
use super::record::LogRecord;
use super::rows::SleepingTopics;
use super::segment::Services;
use super::table::{Table, TopicSummary};
use crate::broker::managed_ledger::ManagedLedgerError;
use crate::broker::ownership::Bundle;
use crate::domain::{LedgerId, Priority, StorageFull};
use crate::ledger::{FenceCheck, LedgerReader, LedgerWriter, WriterEvents};
use crate::reached;
use crate::runtime::{MailboxSender, Mutex, Watched};

/// Time limit for each of the two steps of closing. After it, the next owner recovers the segment.
const CLOSE_LIMIT: Duration = Duration::from_secs(2);
/// Time limit for reading the owner from metadata.
const RECORD_LIMIT: Duration = Duration::from_secs(5);

/// One load of a topic.
pub(super) struct Holder {
    /// False once the topic is deleted or loaded again: further changes are not stored.
    pub(super) is_current: AtomicBool,
    /// The last virtual ledger of which entries were refused. No later entry of it is stored.
    pub(super) refused_ledger: AtomicU64,
    /// Receives the confirmations of its virtual ledgers.
    pub(super) events: Arc<dyn WriterEvents>,
    /// Called with the reason when the log ends.
    pub(super) on_lost: Box<dyn Fn(String) + Send + Sync>,
}

/// The origin of a change.
pub(super) struct Waiter {
    /// Absent for the log's own changes.
    pub(super) holder: Option<Arc<Holder>>,
    /// Dropped if the outcome is unknown.
    pub(super) reply: Option<oneshot::Sender<Result<(), StorageFull>>>,
    pub(super) priority: Priority,
}

pub(super) type Request = (Option<Change>, Waiter);

pub(in crate::broker) struct BundleLog {
    pub(super) services: Services,
    pub(super) bundle: Bundle,
    pub(super) generation: u64,
    /// The number of this owner in the record.
    pub(super) owner: u64,
    pub(super) table: Mutex<Table>,
    /// Bounded by the senders: a topic has `topic_pending_max` entries without an outcome, and one
    /// change of its record and of each value.
    pub(super) requests: MailboxSender<Request>,
    /// Places for `backlog_reads.rs`. Bounded by the senders: a read has a limited number of runs.
    pub(super) reads: MailboxSender<(Place, Reply)>,
    pub(super) holders: Mutex<BTreeMap<String, Arc<Holder>>>,
    /// The writer of the segment that the record names.
    pub(super) writer: Mutex<Option<Arc<LedgerWriter>>>,
    /// At most one for each segment.
    pub(super) readers: Mutex<BTreeMap<u32, Arc<LedgerReader>>>,
    /// Unused ids for the ledgers of topics.
    ids: tokio::sync::Mutex<Range<u64>>,
    ended: Watched<bool>,
}

impl BundleLog {
    pub(super) fn new(
        services: Services,
        bundle: Bundle,
        generation: u64,
        table: Table,
        requests: MailboxSender<Request>,
        reads: MailboxSender<(Place, Reply)>,
    ) -> Self {
        Self {
            owner: services.runtime.random.next(),
            services,
            bundle,
            generation,
            table: Mutex::new(table),
            requests,
            reads,
            holders: Mutex::default(),
            writer: Mutex::default(),
            readers: Mutex::default(),
            ids: tokio::sync::Mutex::default(),
            ended: Watched::default(),
        }
    }

    /// Queues a change at once. The result completes when it and all earlier ones are durable and in the
    /// table. After `Full` it is not stored. After another error the outcome is **unknown**, and nothing
    /// later of this holder is stored.
    pub(super) fn write(
        &self,
        change: Option<Change>,
        holder: Option<Arc<Holder>>,
        priority: Priority,
    ) -> impl Future<Output = Result<(), ManagedLedgerError>> + use<> {
        let (reply, answer) = oneshot::channel();
        // After the end this drops the reply.
        let _ =
            self.requests.send_unbounded((change, Waiter { holder, reply: Some(reply), priority }));
        async { Ok(answer.await.map_err(|_| ManagedLedgerError::Fenced)??) }
    }

    /// Returns an id above those of all ledgers that topics of the bundle have had.
    pub(super) async fn next_id(&self, is_virtual: bool) -> Result<LedgerId, ManagedLedgerError> {
        let mut ids = self.ids.lock().await;
        loop {
            if let Some(id) = ids.by_ref().map(LedgerId).find(|id| id.is_virtual() == is_virtual) {
                return Ok(id);
            }
            *ids = self.services.ledgers.reserve().await?.block();
        }
    }

    /// Returns up to `limit` topics from a name on, and the name of the next one.
    pub(in crate::broker) fn page(
        &self,
        from: &str,
        limit: usize,
    ) -> (Vec<TopicSummary>, Option<String>) {
        self.table.lock().page(from, limit)
    }

    /// Returns the number of its topics.
    pub(in crate::broker) fn topics(&self) -> u64 {
        self.table.lock().rows.len() as u64
    }

    pub(in crate::broker) fn sleeping(&self) -> SleepingTopics {
        self.table.lock().rows.sleeping()
    }

    /// Returns true only if no other broker had taken the log over when this was called. Asks metadata
    /// only if the bookies give no proof.
    pub(in crate::broker) async fn is_owned(&self) -> Result<bool, ManagedLedgerError> {
        let writer = self.writer.lock().clone();
        let Some(writer) = writer.filter(|_| !self.has_ended()) else { return Ok(false) };
        let proof = writer.check_fenced().await;
        if proof == FenceCheck::NotFenced {
            return Ok(true);
        }
        let loading = LogRecord::load(&self.services.metadata, &self.bundle);
        let found = self.services.runtime.clock.timeout(RECORD_LIMIT, loading).await;
        let is_owned = match found {
            Ok(Ok(found)) => found.is_some_and(|(record, _)| record.owner == Some(self.owner)),
            // Whoever fenced the segment, no other can begin without metadata.
            _ if proof == FenceCheck::Fenced => false,
            Ok(Err(error)) => return Err(error.into()),
            Err(late) => return Err(ManagedLedgerError::Metadata(late.to_string())),
        };
        if !is_owned {
            reached!("bundle log: its record names another owner");
            self.end("another owner has taken the log of the bundle");
        }
        Ok(is_owned)
    }

    pub(super) fn has_ended(&self) -> bool {
        self.ended.get()
    }

    /// Runs `work` until it completes or the log ends.
    pub(super) async fn until_end(&self, work: impl Future<Output = ()>) {
        tokio::select! {
            biased;
            () = self.ended.wait_until(|ended| ended.then_some(())) => {}
            () = work => {}
        }
    }

    /// Ends the log here, and all its loaded topics with it.
    pub(in crate::broker) fn end(&self, reason: &str) {
        self.ended.set(true);
        let holders = std::mem::take(&mut *self.holders.lock());
        for holder in holders.into_values() {
            (holder.on_lost)(reason.to_owned());
        }
    }

    /// Ends the log and closes its segment, so that the next owner need not recover it.
    pub(super) async fn close(&self) {
        let clock = &self.services.runtime.clock;
        let drained = clock.timeout(CLOSE_LIMIT, self.write(None, None, Priority::Critical)).await;
        self.end("the bundle was released");
        let writer = self.writer.lock().take();
        if let (Some(writer), Ok(Ok(()))) = (writer, drained) {
            let _ = clock.timeout(CLOSE_LIMIT, writer.close()).await;
        }
    }
}
