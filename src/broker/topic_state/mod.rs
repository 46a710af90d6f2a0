//! The durable state of a topic: named values that only its owner reads and changes.
//!
//! Cursors, the numbers of producers, transactions and compaction are stored through this interface,
//! and know nothing of what is behind it.

mod error;
mod format;
mod import;
mod name;
mod recovery;
mod storage;
mod store;
#[cfg(test)]
mod tests;
mod value;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::broker::managed_ledger::BEFORE_ALL;
use crate::domain::Position;
use crate::runtime::Mutex;
use value::{Backing, Slot};

pub(in crate::broker) use error::StateError;
pub(in crate::broker) use name::StateName;
pub(in crate::broker) use storage::Storage;
pub(in crate::broker) use value::{Change, StateValue};

/// The values of one topic. Cheap to clone.
#[derive(Clone)]
pub(in crate::broker) struct TopicState {
    storage: Arc<Storage>,
    values: Arc<Mutex<BTreeMap<StateName, Arc<Slot>>>>,
}

impl TopicState {
    /// Finds the values of a topic that this broker has taken over. Until a value is read, the whole log
    /// is kept for it.
    pub(in crate::broker) async fn open(storage: Storage) -> Result<Self, StateError> {
        let names = storage.names().await?;
        let values = names.into_iter().map(|name| (name, Arc::new(Slot::new(Some(BEFORE_ALL)))));
        let values = Arc::new(Mutex::new(values.collect()));
        Ok(Self { storage: Arc::new(storage), values })
    }

    /// Returns the names of the stored values, in order.
    pub(in crate::broker) fn names(&self) -> Vec<StateName> {
        self.values.lock().keys().cloned().collect()
    }

    pub(in crate::broker) fn contains(&self, name: &StateName) -> bool {
        self.values.lock().contains_key(name)
    }

    /// Returns access to a value, which need not exist yet.
    pub(in crate::broker) fn value(&self, name: StateName) -> StateValue {
        let slot = self.values.lock().get(&name).cloned();
        let slot = slot.unwrap_or_else(|| Arc::new(Slot::new(None)));
        StateValue { state: self.clone(), name, slot }
    }

    /// Returns the lowest position after which a stored value needs the log.
    pub(in crate::broker) fn needs_after(&self) -> Option<Position> {
        self.values.lock().values().filter_map(|slot| slot.needs_after()).min()
    }

    fn slots(&self) -> Vec<(StateName, Arc<Slot>)> {
        self.values.lock().iter().map(|(name, slot)| (name.clone(), Arc::clone(slot))).collect()
    }

    /// Stores the values where the next owner finds them at once.
    pub(in crate::broker) async fn close(&self) {
        for (name, slot) in self.slots() {
            if let Some(Backing::Own(store)) = &mut *slot.store.lock().await {
                store.close(&self.storage, &name).await;
            }
        }
    }

    /// Deletes all values of a deleted topic.
    pub(in crate::broker) async fn delete(&self) {
        // In a log they are deleted with the record.
        if self.storage.share().is_some() {
            return;
        }
        for (name, slot) in self.slots() {
            let value = StateValue { state: self.clone(), name, slot };
            if let Err(error) = value.write(Change::Remove, None).await {
                tracing::warn!(%error, name = ?value.name, topic = &*self.storage.topic, "state not deleted");
            }
        }
    }
}
