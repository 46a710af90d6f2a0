//! The topic's record in the hands of its owner, who alone changes it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::chain::Chain;
use super::claim::TopicClaim;
use super::compare_and_set::CasError;
use super::error::ManagedLedgerError;
use super::record::TopicRecord;
use crate::metadata::{Expect, Revision};
use crate::runtime::Mutex;

/// The reason to give a topic up after a conflict.
pub(super) const RECORD_CHANGED: &str = "the topic's record was changed by another owner";

/// The record as last written by this owner.
pub(super) struct HeldRecord {
    pub(super) version: Revision,
    pub(super) properties: Vec<(String, String)>,
}

/// The record of a topic and what its next version is made of.
pub(in crate::broker) struct OwnedRecord {
    pub(in crate::broker) claim: TopicClaim,
    pub(super) chain: Arc<Mutex<Chain>>,
    pub(super) next_index: AtomicU64,
    /// The log is closed here: the record changes no more.
    pub(super) closed: AtomicBool,
    /// Held across every change of the record, so that changes never race.
    held: tokio::sync::Mutex<HeldRecord>,
    /// Called with the reason when another owner has the record or a part of the topic's state.
    on_lost: Box<dyn Fn(String) + Send + Sync>,
}

impl OwnedRecord {
    pub(super) fn new(
        claim: TopicClaim,
        chain: Arc<Mutex<Chain>>,
        next_index: u64,
        held: HeldRecord,
        on_lost: impl Fn(String) + Send + Sync + 'static,
    ) -> Self {
        Self {
            on_lost: Box::new(on_lost),
            claim,
            chain,
            next_index: AtomicU64::new(next_index),
            closed: AtomicBool::new(false),
            held: tokio::sync::Mutex::new(held),
        }
    }

    pub(in crate::broker) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    /// Gives the topic up here, because it is served elsewhere or must be taken over again.
    pub(in crate::broker) fn lost(&self, reason: String) {
        (self.on_lost)(reason);
    }

    pub(super) async fn lock(&self) -> tokio::sync::MutexGuard<'_, HeldRecord> {
        self.held.lock().await
    }

    /// Writes `chain` to the record.
    pub(super) async fn write(&self, held: &mut HeldRecord, chain: &Chain) -> Result<(), CasError> {
        let next_index = self.next_index.load(Ordering::Relaxed);
        let TopicClaim { store, epoch, owner } = &self.claim;
        let by = (*epoch, *owner);
        let record = TopicRecord::new(by, chain, next_index, held.properties.clone());
        let expect = Expect::Version(held.version);
        held.version = store.set(&record, expect).await?;
        Ok(())
    }

    /// Returns a property: a small fact that every later owner must know.
    pub(in crate::broker) async fn property(&self, name: &str) -> Option<String> {
        let held = self.held.lock().await;
        held.properties.iter().find_map(|(key, value)| (key == name).then(|| value.clone()))
    }

    /// Stores a property, or removes it. Durable on return.
    pub(in crate::broker) async fn set_property(
        &self,
        name: &str,
        value: Option<&str>,
    ) -> Result<(), ManagedLedgerError> {
        let mut held = self.held.lock().await;
        if self.is_closed() {
            return Err(ManagedLedgerError::Fenced);
        }
        let before = held.properties.clone();
        held.properties.retain(|(key, _)| key != name);
        held.properties.extend(value.map(|value| (name.to_owned(), value.to_owned())));
        let chain = self.chain.lock().clone();
        match self.write(&mut held, &chain).await {
            Ok(()) => Ok(()),
            Err(CasError::Conflict) => {
                self.lost(RECORD_CHANGED.to_owned());
                Err(ManagedLedgerError::Fenced)
            }
            // If the record was written after all, the next change conflicts and the next owner
            // reads it.
            Err(CasError::Unknown(error)) => {
                held.properties = before;
                Err(ManagedLedgerError::Metadata(error))
            }
        }
    }
}
