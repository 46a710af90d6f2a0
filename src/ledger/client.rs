//! The API of the ledger client for the broker and the gRPC ledger service.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use super::create::create_record;
use super::ensemble::Spread;
use super::records::Records;
use super::recovery::{Recoverer, recover};
use super::repair::Reporter;
use super::reserve::{Need, WithReserve};
use super::{
    BookiePool, ClosedLedger, CreateError, DeleteError, LedgerConfig, LedgerReadError,
    LedgerReader, LedgerRecord, LedgerWriter, Quorum, RecoveryError, WriterEvents, writer,
};
use crate::domain::{EntryId, LedgerId, Priority, ReadError, Space, StorageFull};
use crate::metadata::{Metadata, MetadataError};
use crate::reached;
use crate::runtime::{Random, Runtime};

/// Creates, opens, recovers and deletes ledgers. Cheap to clone.
#[derive(Clone)]
pub struct LedgerClient {
    inner: Arc<Inner>,
    /// The priority of the ledgers that it creates.
    priority: Priority,
}

struct Inner {
    runtime: Runtime,
    records: Records,
    bookies: Arc<dyn BookiePool>,
    config: LedgerConfig,
    random: Random,
    timers: Arc<writer::Timers>,
    reporter: Arc<Reporter>,
}

/// The numbers of bookies as one node sees them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BookieCounts {
    /// Bookies in the last known list.
    pub registered: u32,
    /// Registered bookies that answer.
    pub reachable: u32,
    /// Reachable bookies that accept new ledgers.
    pub writable: u32,
}

impl LedgerClient {
    /// Creates a client. Only one per node: two would draw the same random numbers.
    pub fn new(
        runtime: Runtime,
        metadata: Metadata,
        bookies: Arc<dyn BookiePool>,
        config: LedgerConfig,
    ) -> Self {
        let random = runtime.random.fork("ledger-client");
        let reporter = Reporter::start(&runtime, Arc::clone(&metadata));
        let records = Records::new(metadata);
        let timers = writer::Timers::start(&runtime);
        let inner = Inner { runtime, records, bookies, config, random, timers, reporter };
        Self { inner: Arc::new(inner), priority: Priority::Normal }
    }

    /// Counts the bookies. Contacts nobody.
    pub fn bookie_counts(&self) -> BookieCounts {
        let bookies = &self.inner.bookies;
        let reachable =
            |list: &[_]| list.iter().filter(|bookie| bookies.is_reachable(**bookie)).count() as u32;
        let registered = bookies.registered();
        BookieCounts {
            registered: registered.len() as u32,
            reachable: reachable(&registered),
            writable: reachable(&bookies.writable()),
        }
    }

    /// Returns a client whose new ledgers may use the reserves of full bookies and of the metadata store.
    pub fn with_priority(&self, priority: Priority) -> Self {
        Self { priority, ..self.clone() }
    }

    /// Returns the space that bookies have for a ledger with this replication, as they have registered it.
    pub fn space(&self, quorum: Quorum) -> Space {
        Need::of(quorum, &self.inner.config).space(self.inner.bookies.as_ref())
    }

    pub fn has_full_bookie(&self) -> bool {
        !self.inner.bookies.full().is_empty()
    }

    /// Fails if bookies are too full for entries of this priority.
    pub fn check_space(&self, quorum: Quorum, priority: Priority) -> Result<(), StorageFull> {
        self.space(quorum).accepts(priority).then_some(()).ok_or(StorageFull::Bookies)
    }

    /// Creates a ledger, with an id from the cluster-wide counter `/ledger-id`, and its writer.
    pub async fn create(
        &self,
        quorum: Quorum,
        purpose: &str,
        events: Arc<dyn WriterEvents>,
    ) -> Result<LedgerWriter, CreateError> {
        self.create_as(None, quorum, purpose, events).await
    }

    /// Returns the id of a ledger to be created by [`Self::create_reserved`]. If it is stored first, a
    /// crash leaves no ledger behind that nothing names.
    pub async fn reserve(&self) -> Result<LedgerId, MetadataError> {
        self.inner.records.next_id().await
    }

    /// Creates a ledger with a reserved id, and its writer.
    pub async fn create_reserved(
        &self,
        ledger: LedgerId,
        quorum: Quorum,
        purpose: &str,
        events: Arc<dyn WriterEvents>,
    ) -> Result<LedgerWriter, CreateError> {
        self.create_as(Some(ledger), quorum, purpose, events).await
    }

    async fn create_as(
        &self,
        reserved: Option<LedgerId>,
        quorum: Quorum,
        purpose: &str,
        events: Arc<dyn WriterEvents>,
    ) -> Result<LedgerWriter, CreateError> {
        let Inner { runtime, records, bookies, config, random, timers, reporter } = &*self.inner;
        let spread = Spread { quorum, racks_min: config.racks_min };
        let (need, priority) = (Need::of(quorum, config), self.priority);
        self.check_space(quorum, priority)?;
        let pool = &WithReserve { pool: Arc::clone(bookies), need, priority };
        let records = &records.creating_with(priority);
        let record =
            create_record(records, pool, random, spread, config, purpose, reserved).await?;
        let ensemble = record.fragments.iter().flat_map(|fragment| &fragment.ensemble);
        for vacancy in ensemble.filter(|bookie| bookie.is_vacancy()) {
            reached!("ledger: created with a vacancy");
            reporter.report(record.ledger, *vacancy, EntryId::FIRST);
        }
        let services = writer::Services { runtime, records, bookies, config, timers, reporter };
        let writer = writer::start(&services, &record, events);
        writer.set_priority(priority);
        Ok(writer)
    }

    /// Returns the ledger's record, `None` if the ledger does not exist.
    pub async fn record(&self, ledger: LedgerId) -> Result<Option<LedgerRecord>, LedgerReadError> {
        Ok(self.inner.records.load(ledger).await?.map(|found| found.record))
    }

    /// Opens a ledger for reading, without recovery: the reader stops at the last add confirmed and
    /// never fences.
    pub async fn open(&self, ledger: LedgerId) -> Result<LedgerReader, LedgerReadError> {
        let Inner { runtime, records, bookies, config, random, .. } = &*self.inner;
        let found = records.load(ledger).await?.ok_or(LedgerReadError::NoLedger(ledger))?;
        let sticky = random.below(u64::from(found.record.quorum.ensemble)) as usize;
        Ok(LedgerReader::new(
            runtime.clock.clone(),
            Arc::clone(bookies),
            config.clone(),
            records.clone(),
            found.record,
            sticky,
        ))
    }

    /// Fences the ledger, finds its end and closes it. For a closed ledger it only returns the end.
    /// Idempotent and safe to run concurrently. Retries a few times while the end cannot be
    /// decided.
    pub async fn recover(&self, ledger: LedgerId) -> Result<ClosedLedger, RecoveryError> {
        let Inner { runtime, records, bookies, config, random, reporter, .. } = &*self.inner;
        let recoverer = Recoverer {
            runtime: runtime.clone(),
            records: records.clone(),
            bookies: Arc::clone(bookies),
            config: config.clone(),
            random: random.clone(),
            reporter: Arc::clone(reporter),
        };
        recover(&recoverer, ledger).await
    }

    /// Returns whether the ledger was deleted. Metadata that was restored from a backup may still have its
    /// record, but its bookies know.
    pub async fn is_deleted(&self, ledger: LedgerId) -> Result<bool, MetadataError> {
        let Inner { runtime, records, bookies, config, .. } = &*self.inner;
        let Some(LedgerRecord { creator, fragments, .. }) =
            records.load(ledger).await?.map(|found| found.record)
        else {
            return Ok(true);
        };
        let holders: BTreeSet<_> = fragments.iter().flat_map(|part| &part.ensemble).collect();
        let mut answers: FuturesUnordered<_> = holders
            .into_iter()
            .map(|bookie| {
                let client = bookies.bookie(*bookie);
                async move {
                    let asking = client.last_add_confirmed(ledger, creator, false);
                    runtime.clock.timeout(config.read_timeout, asking).await
                }
            })
            .collect();
        while let Some(answer) = answers.next().await {
            if matches!(answer, Ok(Err(ReadError::Deleted))) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Deletes the ledger's record. Bookies delete the entries at their next garbage collection.
    pub async fn delete(&self, ledger: LedgerId) -> Result<(), DeleteError> {
        Ok(self.inner.records.delete(ledger).await?)
    }
}
