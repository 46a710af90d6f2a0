//! The storage of one value: a record in metadata names a ledger whose last entries hold the value.
//! Moving to a new ledger must keep this order: create it, write the whole value, compare-and-set the
//! record, delete the old ledger.

use std::sync::Arc;

use bytes::Bytes;

use super::error::StateError;
use super::format::{self, ADDITIONS_MAX};
use super::name::StateName;
use super::storage::Storage;
use crate::broker::managed_ledger::compare_and_set::{CasError, compare_and_set_with};
use crate::broker::reserve::LEDGER_BYTES_WHILE_FULL;
use crate::broker::writer_progress::WriterProgress;
use crate::domain::{LedgerId, Priority, StorageFull};
use crate::ledger::LedgerWriter;
use crate::metadata::{Expect, Revision};
use crate::{in_state, reached};

/// Size of a value in its record. Larger ones are only in the value's ledger.
pub(super) const RECORD_BYTES_MAX: usize = 256 * 1024;

/// The ledger to which changes are written.
struct Open {
    writer: LedgerWriter,
    progress: Arc<WriterProgress>,
    entries: u64,
    bytes: u64,
    /// Additions since the last whole value.
    additions: u32,
}

impl Open {
    /// Returns whether the ledger takes another entry. All but its last entries are garbage, of which the
    /// reserve of full bookies must not hold much.
    fn takes_more(&self, storage: &Storage) -> bool {
        let broker = &storage.broker;
        self.entries < broker.config.cursor_ledger_entries_max
            && (self.bytes < LEDGER_BYTES_WHILE_FULL
                || !broker.ledgers.space(broker.config.cursor_quorum).is_full())
    }

    async fn write(&mut self, entry: Bytes) -> Result<(), StateError> {
        let failed = |error: String| StateError::Failed(error);
        self.bytes += entry.len() as u64;
        let entry = self.writer.append(vec![entry]).map_err(|error| failed(error.to_string()))?;
        self.entries += 1;
        self.progress.wait_for(entry).await.map_err(|end| failed(end.to_string()))
    }
}

/// The storage of an existing value.
pub(super) struct Store {
    /// The record's version.
    version: Revision,
    /// The ledger named by the record.
    ledger: Option<LedgerId>,
    /// A record written with unknown outcome, and the ledger it names.
    doubtful: Option<(Bytes, Option<LedgerId>)>,
    open: Option<Open>,
    /// The newest value that fits into the record.
    short: Bytes,
    /// The value in the record.
    recorded: Bytes,
    /// True if no later change may be stored.
    is_newest: bool,
}

async fn write_record(
    storage: &Storage,
    name: &StateName,
    record: &Bytes,
    expect: Expect,
    priority: Priority,
) -> Result<Revision, StateError> {
    let (metadata, clock) = (&storage.broker.metadata, &storage.broker.runtime.clock);
    let key = storage.key(name);
    let written = compare_and_set_with(priority, metadata, clock, &key, record.clone(), expect);
    let version = written.await.map_err(|error| match error {
        CasError::Conflict => StateError::Ended,
        CasError::Unknown(error) => StateError::Failed(error),
    })?;
    version.ok_or(StateError::Full(StorageFull::Metadata))
}

impl Store {
    /// Stores a value that does not exist yet. Fails with `Ended` if it does.
    pub(super) async fn create(
        storage: &Storage,
        name: &StateName,
        value: Bytes,
    ) -> Result<Self, StateError> {
        if value.len() > RECORD_BYTES_MAX {
            return Err(StateError::Refused("a new value is too large"));
        }
        let record = format::record(&value, None, storage.broker.runtime.random.next());
        let version =
            write_record(storage, name, &record, Expect::Absent, Priority::Normal).await?;
        Ok(Self::of_record(version, None, value.clone(), value, true))
    }

    /// Returns the storage of a value with this record. `is_newest` if its ledger has nothing newer.
    pub(super) const fn of_record(
        version: Revision,
        ledger: Option<LedgerId>,
        recorded: Bytes,
        short: Bytes,
        is_newest: bool,
    ) -> Self {
        Self { version, ledger, doubtful: None, open: None, short, recorded, is_newest }
    }

    /// Stores an addition.
    pub(super) async fn add(
        &mut self,
        storage: &Storage,
        addition: Bytes,
    ) -> Result<(), StateError> {
        let takes_more =
            |open: &mut Open| open.additions < ADDITIONS_MAX && open.takes_more(storage);
        let Some(mut open) = self.open.take_if(takes_more) else {
            return Err(StateError::Refused("the value must be put again"));
        };
        reached!("state: an addition written");
        self.is_newest = false;
        open.additions += 1;
        open.write(format::addition(&addition, open.additions)).await?;
        self.open = Some(open);
        Ok(())
    }

    /// Stores a whole value.
    pub(super) async fn put(
        &mut self,
        storage: &Storage,
        name: &StateName,
        value: Bytes,
    ) -> Result<(), StateError> {
        self.is_newest = false;
        let is_short = value.len() <= RECORD_BYTES_MAX;
        let is_written = match self.open.take() {
            Some(mut open) if open.takes_more(storage) => {
                let written = open.write(value.clone()).await;
                open.additions = 0;
                self.open = written.is_ok().then_some(open);
                self.open.is_some()
            }
            _ => false,
        };
        let broker = &storage.broker;
        let lacks_reserve =
            || broker.ledgers.check_space(broker.config.cursor_quorum, Priority::High).is_err();
        if !is_written && is_short && lacks_reserve() {
            reached!("state: stored in its record because bookies are full");
            self.replace_record(storage, name, None, &value, Priority::High).await?;
        } else if !is_written {
            let recorded = if is_short { value.clone() } else { self.short.clone() };
            self.roll(storage, name, &value, &recorded).await?;
        }
        if is_short {
            (self.short, self.is_newest) = (value, true);
        }
        Ok(())
    }

    /// Moves the value to a new ledger.
    async fn roll(
        &mut self,
        storage: &Storage,
        name: &StateName,
        value: &Bytes,
        recorded: &Bytes,
    ) -> Result<(), StateError> {
        let _state = in_state!("state: the next ledger");
        let progress = Arc::new(WriterProgress::default());
        let purpose = format!("cursor {} of {}", name.stored(), storage.topic);
        let events: Arc<WriterProgress> = Arc::clone(&progress);
        let created = storage
            .broker
            .ledgers
            .with_priority(Priority::High)
            .create(storage.broker.config.cursor_quorum, &purpose, events)
            .await;
        let writer = created.map_err(|error| StateError::Failed(error.to_string()))?;
        let ledger = writer.ledger();
        let mut open = Open { writer, progress, entries: 0, bytes: 0, additions: 0 };
        let mut written = open.write(value.clone()).await;
        if written.is_ok() {
            written = self.record(storage, name, Some(ledger), recorded).await;
        }
        match written {
            Ok(()) => self.open = Some(open),
            Err(_) => {
                reached!("state: could not move to a new ledger");
                if self.doubtful.is_none() {
                    let _ = storage.broker.ledgers.delete(ledger).await;
                }
            }
        }
        written
    }

    /// Writes the record with a value that `ledger` has too, or else the ledger that it names now. If the
    /// metadata store is full, the record keeps its older value and names that ledger.
    pub(super) async fn record(
        &mut self,
        storage: &Storage,
        name: &StateName,
        ledger: Option<LedgerId>,
        value: &Bytes,
    ) -> Result<(), StateError> {
        match self.replace_record(storage, name, ledger, value, Priority::Normal).await {
            Err(StateError::Full(_)) => {
                reached!("state: the record keeps an older value because metadata is full");
                let (ledger, value) = (ledger.or(self.ledger), self.recorded.clone());
                self.replace_record(storage, name, ledger, &value, Priority::Critical).await
            }
            written => written,
        }
    }

    /// Writes the record, naming `ledger`, and deletes the ledger it named before.
    async fn replace_record(
        &mut self,
        storage: &Storage,
        name: &StateName,
        ledger: Option<LedgerId>,
        value: &Bytes,
        priority: Priority,
    ) -> Result<(), StateError> {
        if let Some((record, named)) = self.doubtful.clone() {
            let found = storage.broker.metadata.get(&storage.key(name)).await;
            let found = found.map_err(|error| StateError::Failed(error.to_string()))?;
            if let Some(found) = found.filter(|found| found.value == record) {
                reached!("state: a record of unknown outcome was written");
                self.version = found.version;
                self.ledger = named;
            }
        }
        let record = format::record(value, ledger, storage.broker.runtime.random.next());
        let expect = Expect::Version(self.version);
        match write_record(storage, name, &record, expect, priority).await {
            Ok(version) => (self.version, self.recorded) = (version, value.clone()),
            Err(error) => {
                if matches!(error, StateError::Failed(_)) {
                    self.doubtful = Some((record, ledger));
                }
                return Err(error);
            }
        }
        self.doubtful = None;
        let old = std::mem::replace(&mut self.ledger, ledger);
        if let Some(old) = old.filter(|old| Some(*old) != ledger) {
            // A failure leaves an orphan; no data is lost.
            let _ = storage.broker.ledgers.delete(old).await;
        }
        Ok(())
    }

    /// Writes the value to its record if it fits, so that the next owner need not recover the ledger.
    pub(super) async fn close(&mut self, storage: &Storage, name: &StateName) {
        self.open = None;
        if self.is_newest && self.ledger.is_some() {
            let value = self.short.clone();
            // The ledger still has the value if this fails.
            let _ = self.record(storage, name, None, &value).await;
        }
    }

    /// Deletes the record in metadata, then the ledger.
    pub(super) async fn remove(
        &mut self,
        storage: &Storage,
        name: &StateName,
    ) -> Result<(), StateError> {
        self.open = None;
        let key = storage.key(name);
        let deleted = storage.broker.metadata.delete(&key, Expect::Version(self.version)).await;
        if let Err(error) = deleted {
            // After a lost answer, the absence of the key proves the deletion.
            match storage.broker.metadata.get(&key).await {
                Ok(None) => {}
                _ => return Err(StateError::Failed(error.to_string())),
            }
        }
        if let Some(ledger) = self.ledger.take() {
            let _ = storage.broker.ledgers.delete(ledger).await;
        }
        Ok(())
    }
}
