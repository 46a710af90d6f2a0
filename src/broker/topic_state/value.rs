//! One value of a topic's state. It is in a record and a ledger of its own (`store.rs`), or from format
//! level 7 on in the log of the topic's bundle.

use std::sync::Arc;

use bytes::{Buf, Bytes};

use super::TopicState;
use super::error::StateError;
use super::format::ADDITIONS_MAX;
use super::name::StateName;
use super::recovery::{self, Recovered};
use super::storage::Storage;
use super::store::Store;
use crate::broker::bundle_log::Share;
use crate::broker::managed_ledger::{BEFORE_ALL, ManagedLedgerError};
use crate::domain::{EntryId, LedgerId, Position, Priority};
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
        // After any failure of storage, users put the whole value again.
        let written = written.map_err(|error| match error {
            StateError::Full(full) => StateError::Failed(full.to_string()),
            error => error,
        });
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
        } else if let Some(found) = storage.broker.metadata.get(&key).await.map_err(failed)? {
            let deleted =
                storage.broker.metadata.delete(&key, Expect::Version(found.version)).await;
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

/// The storage of an existing value.
pub(super) enum Backing {
    Own(Box<Store>),
    Shared {
        share: Arc<Share>,
        /// Additions that it takes before it must be put again.
        room: u32,
    },
}

/// Returns a part as it is in a log: behind the position after which the value needs the topic's messages
/// (ledger and entry, 8 bytes each, little-endian). Without a position, the next owner keeps all messages for it.
pub(super) fn logged(content: &[u8], needs_after: Option<Position>) -> Bytes {
    let Position { ledger, entry } = needs_after.unwrap_or(BEFORE_ALL);
    [&ledger.0.to_le_bytes(), &entry.0.to_le_bytes(), content].concat().into()
}

fn take_position(part: &mut Bytes) -> Option<Position> {
    Some(Position::new(LedgerId(part.try_get_u64_le().ok()?), EntryId(part.try_get_i64_le().ok()?)))
}

impl Backing {
    /// Takes a value over. Returns it with its parts and the position after which it needs the log.
    async fn recover(
        storage: &Storage,
        name: &StateName,
    ) -> Result<Option<(Self, Vec<Bytes>, Position)>, StateError> {
        let Some(share) = storage.share().cloned() else {
            let own = |Recovered { parts, needs_after, store }| {
                (Self::Own(Box::new(store)), parts, needs_after)
            };
            return Ok(recovery::recover(storage, name).await?.map(own));
        };
        let mut parts = share.value(name.stored()).await?;
        let positions: Option<Vec<_>> = parts.iter_mut().map(take_position).collect();
        let positions = positions.ok_or_else(|| StateError::Damaged("no position".to_owned()))?;
        Ok(positions.last().map(|last| (Self::Shared { share, room: 0 }, parts, *last)))
    }

    /// Stores a value that this owner does not know. Fails with `Ended` if another one has stored it.
    async fn create(
        storage: &Storage,
        name: &StateName,
        value: Bytes,
        needs_after: Position,
    ) -> Result<Self, StateError> {
        if let Some(share) = storage.share().cloned() {
            share.put(name.stored(), logged(&value, Some(needs_after)), Priority::High).await?;
            return Ok(Self::Shared { share, room: 0 });
        }
        let store = Store::create(storage, name, value).await?;
        let checked = storage.record.claim.store.check_home().await;
        if checked == Err(ManagedLedgerError::Fenced) {
            storage.record.lost("its bundle has got a log".to_owned());
        }
        checked.map_err(|error| StateError::Failed(error.to_string()))?;
        Ok(Self::Own(Box::new(store)))
    }

    async fn put(
        &mut self,
        storage: &Storage,
        name: &StateName,
        value: Bytes,
        needs_after: Option<Position>,
    ) -> Result<(), StateError> {
        match self {
            Self::Own(store) => store.put(storage, name, value).await,
            Self::Shared { share, room } => {
                *room = 0;
                share.put(name.stored(), logged(&value, needs_after), Priority::High).await?;
                *room = ADDITIONS_MAX;
                Ok(())
            }
        }
    }

    async fn add(
        &mut self,
        storage: &Storage,
        name: &StateName,
        addition: Bytes,
        needs_after: Option<Position>,
    ) -> Result<(), StateError> {
        match self {
            Self::Own(store) => store.add(storage, addition).await,
            Self::Shared { room: 0, .. } => Err(StateError::Refused("the value must be put again")),
            Self::Shared { share, room } => {
                let before = std::mem::take(room);
                share.add(name.stored(), logged(&addition, needs_after), Priority::High).await?;
                *room = before - 1;
                Ok(())
            }
        }
    }

    async fn remove(&mut self, storage: &Storage, name: &StateName) -> Result<(), StateError> {
        match self {
            Self::Own(store) => store.remove(storage, name).await,
            Self::Shared { share, room } => {
                *room = 0;
                Ok(share.remove(name.stored()).await?)
            }
        }
    }
}
