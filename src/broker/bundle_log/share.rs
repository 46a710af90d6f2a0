//! The part of a bundle's log that belongs to one loaded topic.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use super::format::{Change, Place, Record, Row, Sleep, Value};
use super::log::{BundleLog, Holder};
use super::wakefulness::Wakefulness;
use crate::broker::managed_ledger::ManagedLedgerError;
use crate::domain::{LedgerId, Priority};
use crate::ledger::WriterEvents;
use crate::runtime::Mutex;

/// The result of a change, which is durable if there is no error. After `Full` it is not stored. After
/// another error its outcome is unknown, and the topic has ended here.
type Written = Result<(), ManagedLedgerError>;

pub(in crate::broker) struct Share {
    pub(super) log: Arc<BundleLog>,
    /// The name within the namespace.
    topic: String,
    pub(super) holder: Arc<Holder>,
    pub(in crate::broker) wakefulness: Mutex<Wakefulness>,
}

impl Share {
    /// Takes the share of a topic, which need not exist. On return, every change of an earlier load is in
    /// the table or will never be. `on_lost` is called with the reason when the log ends.
    pub(in crate::broker) async fn take(
        log: &Arc<BundleLog>,
        topic: &str,
        events: Arc<dyn WriterEvents>,
        on_lost: impl Fn(String) + Send + Sync + 'static,
    ) -> Result<Arc<Self>, ManagedLedgerError> {
        let on_lost = Box::new(on_lost);
        let holder =
            Arc::new(Holder { is_current: true.into(), refused_ledger: 0.into(), events, on_lost });
        let former = log.holders.lock().insert(topic.to_owned(), Arc::clone(&holder));
        if let Some(former) = former {
            former.is_current.store(false, Ordering::Release);
        }
        log.services.awake.fetch_add(1, Ordering::Relaxed);
        let (log, topic) = (Arc::clone(log), topic.to_owned());
        let share = Self { log, topic, holder, wakefulness: Mutex::default() };
        // An end before the holder was listed has not told it.
        if share.log.has_ended() {
            return Err(ManagedLedgerError::Fenced);
        }
        share.flush().await?;
        Ok(Arc::new(share))
    }

    /// Waits until all earlier changes are in the table.
    pub(super) async fn flush(&self) -> Written {
        self.log.write(None, Some(Arc::clone(&self.holder)), Priority::Critical).await
    }

    /// Writes a change that loading, trimming or deleting the topic needs.
    fn write(&self, change: Change) -> impl Future<Output = Written> + use<> {
        self.write_with(Priority::Critical, change)
    }

    fn write_with(
        &self,
        priority: Priority,
        change: Change,
    ) -> impl Future<Output = Written> + use<> {
        self.log.write(Some(change), Some(Arc::clone(&self.holder)), priority)
    }

    fn row(&self) -> Row {
        self.log.table.lock().rows.get(&self.topic).unwrap_or_default()
    }

    pub(in crate::broker) fn exists(&self) -> bool {
        self.row().record.is_some()
    }

    /// Returns true only if nobody else had taken the topic when this was called.
    pub(in crate::broker) async fn is_owned(&self) -> Result<bool, ManagedLedgerError> {
        Ok(self.holder.is_current.load(Ordering::Acquire) && self.log.is_owned().await?)
    }

    pub(in crate::broker) async fn record(&self) -> Result<Option<Bytes>, ManagedLedgerError> {
        self.log.read_record(&self.topic).await
    }

    /// Replaces the record, which lists these ledgers with `bytes` together. Creates and deletes virtual
    /// ledgers in the same change.
    pub(in crate::broker) async fn set_record(
        &self,
        content: Bytes,
        listed: &[LedgerId],
        bytes: u64,
    ) -> Written {
        let ledgers = listed.iter().filter(|id| id.is_virtual()).map(|id| id.0).collect();
        let record = Record { topic: self.topic.clone(), content, ledgers, bytes };
        self.write(Change::Record(record)).await
    }

    /// Lets a topic that does not exist have values, and drops those of an earlier attempt.
    pub(in crate::broker) async fn begin_import(&self) -> Written {
        self.write(Change::Import(self.topic.clone())).await
    }

    /// Deletes the record, the values and the virtual ledgers.
    pub(in crate::broker) async fn delete(&self) -> Written {
        self.write(Change::Delete(self.topic.clone())).await
    }

    pub(in crate::broker) fn value_names(&self) -> Vec<String> {
        self.row().values.into_iter().map(|value| value.name).collect()
    }

    /// Returns what was put last and everything added since; nothing if there is no such value.
    pub(in crate::broker) async fn value(
        &self,
        name: &str,
    ) -> Result<Vec<Bytes>, ManagedLedgerError> {
        let places = self.places_of(name);
        let read = self.read_parts(&places).await;
        if read.is_err() {
            let moved = self.places_of(name);
            if !moved.is_empty() && moved != places {
                return self.read_parts(&moved).await;
            }
        }
        read
    }

    fn places_of(&self, name: &str) -> Vec<Place> {
        let found = self.row().values.into_iter().find(|value| value.name == name);
        found.unwrap_or_default().parts
    }

    async fn read_parts(&self, places: &[Place]) -> Result<Vec<Bytes>, ManagedLedgerError> {
        let mut parts = Vec::new();
        for place in places {
            parts.push(self.log.read_content(&self.topic, *place).await?);
        }
        Ok(parts)
    }

    fn named(&self, name: &str, content: Bytes) -> Value {
        Value { topic: self.topic.clone(), name: name.to_owned(), content }
    }

    pub(in crate::broker) async fn put(
        &self,
        name: &str,
        content: Bytes,
        priority: Priority,
    ) -> Written {
        self.write_with(priority, Change::Put(self.named(name, content))).await
    }

    /// Adds to a value, which must exist.
    pub(in crate::broker) async fn add(
        &self,
        name: &str,
        content: Bytes,
        priority: Priority,
    ) -> Written {
        self.write_with(priority, Change::Add(self.named(name, content))).await
    }

    pub(in crate::broker) async fn remove(&self, name: &str) -> Written {
        self.write(Change::Remove(self.named(name, Bytes::new()))).await
    }

    /// Returns whether the broker has so many loaded topics that idle ones should fall asleep at once.
    pub(in crate::broker) fn is_crowded(&self) -> bool {
        let services = &self.log.services;
        services.awake.load(Ordering::Relaxed) > services.config.sharing.awake_topics_max
    }

    /// Keeps the topic awake until the result is dropped.
    pub(in crate::broker) fn hold_awake(&self) -> impl Sized {
        struct Held<'a>(&'a Share);
        impl Drop for Held<'_> {
            fn drop(&mut self) {
                self.0.wakefulness.lock().release();
            }
        }
        self.wakefulness.lock().hold();
        Held(self)
    }

    /// Stores the note of a closed topic if it has fallen asleep. Without one it is loaded again soon.
    pub(in crate::broker) async fn store_note(&self) {
        let note = self.wakefulness.lock().note();
        if let Some(note) = note {
            let _ = self.write(Change::Sleep(Sleep { topic: self.topic.clone(), note })).await;
        }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.log.services.awake.fetch_sub(1, Ordering::Relaxed);
        let mut holders = self.log.holders.lock();
        if holders.get(&self.topic).is_some_and(|holder| Arc::ptr_eq(holder, &self.holder)) {
            holders.remove(&self.topic);
        }
    }
}
