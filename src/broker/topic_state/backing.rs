//! The two places of a value: a record and a ledger of its own, or the log of the topic's bundle.
//!
//! In a log, each part begins with the position after which the value needs the topic's messages: ledger
//! and entry, 8 bytes each, little-endian.

use std::sync::Arc;

use bytes::{Buf, Bytes};

use super::error::StateError;
use super::format::ADDITIONS_MAX;
use super::name::StateName;
use super::recovery::{self, Recovered};
use super::storage::Storage;
use super::store::Store;
use crate::broker::bundle_log::Share;
use crate::broker::managed_ledger::{BEFORE_ALL, ManagedLedgerError};
use crate::domain::{EntryId, LedgerId, Position};

/// The storage of an existing value.
pub(super) enum Backing {
    Own(Box<Store>),
    Shared {
        share: Arc<Share>,
        /// Additions that it takes before it must be put again.
        room: u32,
    },
}

/// Returns a part as it is in a log. Without a position, the next owner keeps all messages for it.
pub(super) fn logged(content: &[u8], needs_after: Option<Position>) -> Bytes {
    let Position { ledger, entry } = needs_after.unwrap_or(BEFORE_ALL);
    [&ledger.0.to_le_bytes(), &entry.0.to_le_bytes(), content].concat().into()
}

fn take_position(part: &mut Bytes) -> Option<Position> {
    Some(Position::new(LedgerId(part.try_get_u64_le().ok()?), EntryId(part.try_get_i64_le().ok()?)))
}

impl Backing {
    /// Takes a value over. Returns it with its parts and the position after which it needs the log.
    pub(super) async fn recover(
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
    pub(super) async fn create(
        storage: &Storage,
        name: &StateName,
        value: Bytes,
        needs_after: Position,
    ) -> Result<Self, StateError> {
        if let Some(share) = storage.share().cloned() {
            share.put(name.stored(), logged(&value, Some(needs_after))).await?;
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

    pub(super) async fn put(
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
                share.put(name.stored(), logged(&value, needs_after)).await?;
                *room = ADDITIONS_MAX;
                Ok(())
            }
        }
    }

    pub(super) async fn add(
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
                *room -= 1;
                Ok(share.add(name.stored(), logged(&addition, needs_after)).await?)
            }
        }
    }

    pub(super) async fn remove(
        &mut self,
        storage: &Storage,
        name: &StateName,
    ) -> Result<(), StateError> {
        match self {
            Self::Own(store) => store.remove(storage, name).await,
            Self::Shared { share, room } => {
                *room = 0;
                Ok(share.remove(name.stored()).await?)
            }
        }
    }
}
