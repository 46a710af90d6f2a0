//! Moves a topic from metadata to the log of its bundle: take it over as any owner would, store its
//! values, store its record, delete what is in metadata. From the record on, metadata is ignored; before
//! it, the next load begins again. Its ledgers stay as they are.

use std::sync::Arc;

use super::error::ManagedLedgerError;
use super::home::{Home, RecordStore};
use super::open::open_in;
use super::record::TopicRecord;
use super::shared::{BrokerContext, LedgerEvent, LedgerEvents, Shared};
use crate::broker::bundle_log::Share;
use crate::broker::reserve::priority_of;
use crate::domain::{EntryId, LedgerId, Priority, TopicName};
use crate::ledger::{WriterEnd, WriterEvents};
use crate::metadata::Expect;
use crate::{in_state, reached};

/// The receiver of events of a topic that is opened only to be imported.
struct Unheard;

impl WriterEvents for Unheard {
    fn confirmed(&self, _ledger: LedgerId, _up_to: EntryId) {}

    fn ended(&self, _ledger: LedgerId, _last_confirmed: EntryId, _reason: WriterEnd) {}
}

impl LedgerEvents for Unheard {
    fn send(&self, _event: LedgerEvent) {}
}

/// Returns access to the record of a topic, after importing the topic if necessary.
pub(super) async fn record_store(
    context: &Arc<BrokerContext>,
    home: Home,
    name: &str,
    events: &Arc<dyn LedgerEvents>,
) -> Result<RecordStore, ManagedLedgerError> {
    let mut store = RecordStore {
        metadata: Arc::clone(&context.metadata),
        clock: context.runtime.clock.clone(),
        key: Shared::key(name),
        home: home.clone(),
        priority: TopicName::parse(name).map_or(Priority::Normal, |name| priority_of(&name)),
        share: None,
    };
    let Home::Log(log) = &home else { return Ok(store) };
    let topic = TopicName::parse(name).map_err(|_| ManagedLedgerError::NotFound)?;
    let (confirmed, deposed) = (Arc::clone(events), Arc::clone(events));
    let on_lost = move |reason| deposed.send(LedgerEvent::Deposed(reason));
    let share = Share::take(log, topic.local(), confirmed, on_lost).await?;
    store.share = Some(Arc::clone(&share));
    if !share.exists() {
        Box::pin(import(context, name, &store, &share)).await?;
    }
    Ok(store)
}

async fn import(
    context: &Arc<BrokerContext>,
    name: &str,
    store: &RecordStore,
    share: &Share,
) -> Result<(), ManagedLedgerError> {
    let former = RecordStore { home: Home::Metadata, share: None, ..store.clone() };
    let ledger = match open_in(context, &former, name, false, Arc::new(Unheard)).await {
        Err(ManagedLedgerError::NotFound) => return Ok(()),
        opened => opened?.0,
    };
    let _state = in_state!("bundle log: import");
    share.begin_import().await?;
    ledger.state().copy_to(share).await?;
    let found = former.get().await?.ok_or(ManagedLedgerError::Fenced)?;
    if found.version != ledger.shared().record.lock().await.version {
        return Err(ManagedLedgerError::Fenced);
    }
    let record = TopicRecord::decode(&found.value).map_err(ManagedLedgerError::Metadata)?;
    store.set(&record, Expect::Absent).await.map_err(|_| ManagedLedgerError::Fenced)?;
    reached!("bundle log: a topic was imported");
    ledger.state().delete().await;
    if let Err(error) = ledger.state().delete_from_metadata().await {
        tracing::warn!(topic = name, %error, "records in metadata are left until the topic is deleted");
    }
    Ok(())
}
