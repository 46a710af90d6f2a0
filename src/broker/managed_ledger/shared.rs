//! The state that a managed ledger's handle, its write side and its jobs share.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use tokio::sync::{OnceCell, Semaphore, oneshot};

use super::any_ledger::AnyReader;
use super::chain::Chain;
use super::compaction::Compaction;
use super::error::ManagedLedgerError;
use super::owned_record::{OwnedRecord, RECORD_CHANGED};
use super::read_ahead::ReadAhead;
use super::tail_cache::TailCache;
use crate::broker::bundle_log::Share;
use crate::broker::config::BrokerConfig;
use crate::broker::cursor::{Cursor, CursorContext};
use crate::broker::policies::PolicyStore;
use crate::broker::quota::Quotas;
use crate::broker::sparse::Sparse;
use crate::broker::topic_state::TopicState;
use crate::domain::{EntryId, LedgerId, TopicName};
use crate::ledger::{LedgerClient, Quorum, WriterEnd, WriterEvents};
use crate::metadata::{Metadata, RestoreRecord};
use crate::runtime::{Mutex, Runtime, Watched};
use crate::telemetry::LatencyRecord;

/// Prefix of the topics' records; the full name follows.
pub(in crate::broker) const PREFIX: &str = "/topics/";

/// Services and limits that topics get from their broker.
#[derive(Clone)]
pub struct BrokerContext {
    pub runtime: Runtime,
    pub metadata: Metadata,
    pub ledgers: LedgerClient,
    pub config: Arc<BrokerConfig>,
    /// Recent entries of all topics.
    pub cache: Arc<TailCache>,
    pub(in crate::broker) policies: Arc<PolicyStore>,
    pub(in crate::broker) quotas: Arc<Quotas>,
    /// Allows one compaction at a time, because each needs memory for its keys.
    pub(in crate::broker) compaction: Arc<Semaphore>,
    /// The time that storing the entries of all topics takes.
    pub(in crate::broker) latencies: Arc<LatencyRecord>,
    /// The trace of a restore of metadata, read once: brokers do not outlive a restore.
    pub(in crate::broker) restored: Arc<OnceCell<Option<RestoreRecord>>>,
}

/// Events for the write side of a managed ledger.
pub(in crate::broker) enum LedgerEvent {
    /// The writer of a ledger confirmed entries up to this one.
    Confirmed(LedgerId, EntryId),
    WriterEnded(LedgerId, WriterEnd),
    /// Another owner has taken the topic or one of its cursors.
    Deposed(String),
    /// A fencing token that is already in the record. Answered with the number of the next entry
    /// once all entries before it are committed: those may have been accepted under a lower token.
    TokenRaised(u64, oneshot::Sender<u64>),
}

/// The receiver of events. They are dropped once the topic has ended. Ledger ids are never reused, so late
/// events of a former ledger are recognized.
pub(in crate::broker) trait LedgerEvents: WriterEvents {
    fn send(&self, event: LedgerEvent);
}

/// Lock order: cursors, chain, one cursor or compaction, the topic's state.
pub(super) struct Shared {
    pub(super) context: Arc<BrokerContext>,
    pub(super) name: Arc<str>,
    pub(super) chain: Arc<Mutex<Chain>>,
    /// The sequence number of the next committed entry; `None` once the log is closed.
    pub(super) end: Watched<Option<u64>>,
    pub(super) cursors: Mutex<BTreeMap<String, Cursor>>,
    pub(super) record: Arc<OwnedRecord>,
    pub(super) state: TopicState,
    pub(super) pending: AtomicU64,
    /// The next attempt to store entries during an outage, in nanoseconds; 0 if there is none.
    pub(super) outage_retry_at: AtomicU64,
    /// The log has had a cursor or a read since it was opened. Until then its entries stay out of the
    /// tail cache, where they would evict those of topics with consumers.
    pub(super) has_readers: AtomicBool,
    pub(super) readers: Mutex<VecDeque<(LedgerId, Arc<AnyReader>)>>,
    pub(super) read_ahead: Mutex<Sparse<ReadAhead>>,
    pub(super) compaction: Mutex<Sparse<Compaction>>,
    /// Ledgers that were trimmed from the chain, but that the record may still list because its write failed.
    pub(super) trimmed: Mutex<Vec<LedgerId>>,
    pub(super) events: Arc<dyn LedgerEvents>,
}

impl Shared {
    /// Returns the replication of new ledgers.
    pub(super) fn quorum(&self) -> Quorum {
        let policies = TopicName::parse(&self.name).map(|name| self.context.policies.of(&name));
        let chosen = policies.ok().and_then(|policies| policies.quorum());
        chosen.unwrap_or(self.context.config.quorum)
    }

    /// Returns the topic's part of the log of its bundle, if the bundle has one.
    pub(super) fn share(&self) -> Option<&Arc<Share>> {
        self.record.claim.store.share.as_ref()
    }

    pub(super) async fn open_reader(
        &self,
        ledger: LedgerId,
    ) -> Result<AnyReader, ManagedLedgerError> {
        AnyReader::open(&self.context.ledgers, self.share(), ledger).await
    }

    pub(super) fn expect_readers(&self) {
        self.has_readers.store(true, Ordering::Relaxed);
    }

    /// Marks the log as closed.
    pub(super) fn close_for_good(&self) {
        self.record.closed.store(true, Ordering::Release);
        self.end.set(None);
    }

    /// Stops all cursors without storing them.
    pub(super) fn abandon_cursors(&self) {
        for cursor in self.cursors.lock().values() {
            cursor.abandon();
        }
    }

    /// Gives the topic up because another owner changed its record.
    pub(super) fn record_lost(&self) {
        self.record.lost(RECORD_CHANGED.to_owned());
    }

    pub(super) fn key(name: &str) -> String {
        format!("{PREFIX}{name}")
    }

    /// Deletes ledgers that no record lists. A failure leaves an orphan; no data is lost.
    pub(super) async fn delete_ledgers(&self, ledgers: &[LedgerId]) {
        for ledger in ledgers {
            // It was deleted when it was unlisted.
            if ledger.is_virtual() {
                continue;
            }
            if let Err(error) = self.context.ledgers.delete(*ledger).await {
                tracing::warn!(%ledger, %error, topic = &*self.name, "ledger not deleted");
            }
        }
    }

    /// Returns the services and shared state for a cursor.
    pub(super) fn cursor_context(&self) -> CursorContext {
        CursorContext {
            broker: Arc::clone(&self.context),
            topic: Arc::clone(&self.name),
            chain: Arc::clone(&self.chain),
        }
    }
}
