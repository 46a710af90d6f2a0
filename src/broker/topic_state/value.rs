//! One value of a topic's state.

use std::sync::Arc;

use bytes::Bytes;

use super::TopicState;
use super::backing::Backing;
use super::error::StateError;
use super::name::StateName;
use crate::broker::managed_ledger::ManagedLedgerError;
use crate::domain::Position;
use crate::metadata::{Expect, MetadataError};
use crate::reached;
use crate::runtime::Mutex;

/// Size of a value or of an addition. Bookies take no entries of 16 MiB.
const BYTES_MAX: usize = 15 * 1024 * 1024;

/// A change of a value.
#[derive(Clone, Debug)]
pub(in crate::broker) enum Change {
    /// Replaces the value.
    Put(Bytes),
    /// Adds to the value. Refused if it must be put again: after an error, and now and then, so that
    /// additions stay few.
    Add(Bytes),
    Remove,
}

/// A value in memory, shared by everyone who uses it.
pub(super) struct Slot {
    needs_after: Mutex<Option<Position>>,
    /// `None` if the value does not exist or was not read yet.
    pub(super) store: tokio::sync::Mutex<Option<Backing>>,
}

impl Slot {
    pub(super) fn new(needs_after: Option<Position>) -> Self {
        Self { needs_after: Mutex::new(needs_after), store: tokio::sync::Mutex::default() }
    }

    /// Returns the position after which the value needs the log.
    pub(super) fn needs_after(&self) -> Option<Position> {
        *self.needs_after.lock()
    }
}

/// Access to a value. Its changes take effect in the order of the calls, each wholly or not at all. Cheap
/// to clone.
#[derive(Clone)]
pub(in crate::broker) struct StateValue {
    pub(super) state: TopicState,
    pub(super) name: StateName,
    pub(super) slot: Arc<Slot>,
}

impl StateValue {
    /// Returns what was put last and everything added since, in order; `None` if there is no value. No write
    /// of a former owner takes effect any more.
    pub(in crate::broker) async fn read(&self) -> Result<Option<Vec<Bytes>>, StateError> {
        let storage = &self.state.storage;
        if self.name == StateName::Compaction {
            let found = storage.record.property(self.name.stored()).await;
            return Ok(found.map(|text| vec![Bytes::from(text)]));
        }
        let mut store = self.slot.store.lock().await;
        let Some((backing, parts, needs_after)) = Backing::recover(storage, &self.name).await?
        else {
            self.forget();
            return Ok(None);
        };
        *self.slot.needs_after.lock() = Some(needs_after);
        *store = Some(backing);
        Ok(Some(parts))
    }

    /// Stores a new value. If there is one already, returns it instead, as [`Self::read`] does.
    pub(in crate::broker) async fn create(
        &self,
        value: Bytes,
        needs_after: Position,
    ) -> Result<Option<Vec<Bytes>>, StateError> {
        if self.state.contains(&self.name)
            && let Some(found) = self.read().await?
        {
            return Ok(Some(found));
        }
        let storage = &self.state.storage;
        let mut store = self.slot.store.lock().await;
        self.state.values.lock().insert(self.name.clone(), Arc::clone(&self.slot));
        // Looked at only now, so that who deletes the topic finds the value or prevents it.
        if storage.record.is_closed() {
            self.forget();
            return Err(StateError::Ended);
        }
        match Backing::create(storage, &self.name, value, needs_after).await {
            Ok(created) => {
                *self.slot.needs_after.lock() = Some(needs_after);
                *store = Some(created);
                Ok(None)
            }
            Err(StateError::Ended) => {
                // By the former owner after this one had listed the values, or in an earlier attempt.
                reached!("state: created by somebody else meanwhile");
                drop(store);
                self.read().await?.map(Some).ok_or(StateError::Ended)
            }
            Err(error) => {
                self.forget();
                Err(error)
            }
        }
    }

    /// Changes an existing value. Durable on return. As long as this is the newest change, the log after
    /// `needs_after` is kept.
    pub(in crate::broker) async fn write(
        &self,
        change: Change,
        needs_after: Option<Position>,
    ) -> Result<(), StateError> {
        if self.name == StateName::Compaction {
            return self.write_property(change).await;
        }
        let storage = &self.state.storage;
        let mut held = self.slot.store.lock().await;
        let store = held.as_mut().ok_or(StateError::Refused("it does not exist"))?;
        // A lower position counts at once, a higher one when the change is durable.
        let before = self.slot.needs_after();
        *self.slot.needs_after.lock() = before.into_iter().chain(needs_after).min();
        let written = match change {
            Change::Put(value) | Change::Add(value) if value.len() > BYTES_MAX => {
                Err(StateError::Refused("it is too large"))
            }
            Change::Put(value) => store.put(storage, &self.name, value, needs_after).await,
            Change::Add(addition) => store.add(storage, &self.name, addition, needs_after).await,
            Change::Remove => store.remove(storage, &self.name).await.map(|()| {
                *held = None;
                self.forget();
            }),
        };
        match &written {
            Ok(()) => *self.slot.needs_after.lock() = needs_after,
            Err(StateError::Ended) => {
                reached!("state: taken by another owner");
                storage.record.lost(format!("another owner has taken {:?}", self.name));
            }
            Err(_) => {}
        }
        written
    }

    /// Deletes a value that is damaged, and that its user can do without.
    pub(in crate::broker) async fn discard(&self) -> Result<(), StateError> {
        let (storage, key) = (&self.state.storage, self.state.storage.key(&self.name));
        let failed = |error: MetadataError| StateError::Failed(error.to_string());
        if let Some(share) = storage.share() {
            share.remove(self.name.stored()).await?;
        } else if let Some(found) = storage.metadata.get(&key).await.map_err(failed)? {
            let deleted = storage.metadata.delete(&key, Expect::Version(found.version)).await;
            deleted.map_err(failed)?;
        }
        self.forget();
        Ok(())
    }

    /// Changes a value in the topic's own record.
    async fn write_property(&self, change: Change) -> Result<(), StateError> {
        let value = match &change {
            Change::Put(value) => {
                Some(str::from_utf8(value).map_err(|_| StateError::Refused("it is no text"))?)
            }
            Change::Add(_) => return Err(StateError::Refused("it is always put")),
            Change::Remove => None,
        };
        match self.state.storage.record.set_property(self.name.stored(), value).await {
            Ok(()) => Ok(()),
            Err(ManagedLedgerError::Fenced) => Err(StateError::Ended),
            Err(error) => Err(StateError::Failed(error.to_string())),
        }
    }

    fn forget(&self) {
        self.state.values.lock().remove(&self.name);
    }
}
