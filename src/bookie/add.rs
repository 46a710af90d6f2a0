//! Admission of adds: all checks made before a batch enters the journal's queue.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::BookieStep;
use super::journal::{AddItem, JournalItem, JournalQueue, batch_bytes};
use super::ledger_state::{FenceState, LedgerInfo};
use super::shared::Shared;
use crate::domain::{AddAnswer, AddBatch, AddError, AddSink, EntryId, Space};
use crate::reached;

/// Queues a batch for the journal, or answers with the reason for refusing it.
pub(super) fn add(shared: &Arc<Shared>, batch: AddBatch, sink: Arc<dyn AddSink>) {
    if let Err(error) = check(shared, &batch) {
        return answer(shared, &batch, sink.as_ref(), Err(error));
    }
    if batch.entries.is_empty() {
        return answer(shared, &batch, sink.as_ref(), Ok(()));
    }
    let ledger = shared.find_or_create(batch.ledger, batch.creator);
    let queue = shared.journal_of(&ledger);
    if let Err(error) = check_space(shared.spaces.of_journal(ledger.journal), &batch) {
        return answer(shared, &batch, sink.as_ref(), Err(error));
    }
    let bytes = batch_bytes(&batch);
    if !queue.enter(bytes) {
        reached!("bookie: add refused, journal queue full");
        return answer(shared, &batch, sink.as_ref(), Err(AddError::Overloaded));
    }
    shared.spaces.admit(bytes as u64);
    shared.tell(BookieStep::Takes(&batch));
    let item = AddItem { ledger: Arc::clone(&ledger), batch, bytes, offset: 0, sink };
    // The check and the insertion happen under one lock: every add that passes the check is in the
    // queue before any later fence, so a client that has fenced the ledger can read the entry.
    let info = ledger.info();
    let refused = match admit(shared, &info, &item.batch) {
        Ok(()) => match queue.try_send(JournalItem::Add(item)) {
            Ok(()) => None,
            Err(item) => Some((item, overloaded_or_gone(queue))),
        },
        Err(error) => Some((JournalItem::Add(item), error)),
    };
    drop(info);
    if let Some((JournalItem::Add(item), error)) = refused {
        queue.left(item.bytes);
        item.answer(shared.id, Err(error));
    }
}

/// Performs the checks that do not need the ledger's lock.
fn check(shared: &Shared, batch: &AddBatch) -> Result<(), AddError> {
    if shared.stopped.load(Ordering::SeqCst) {
        return Err(AddError::Unreachable("the bookie has stopped".to_owned()));
    }
    if let Some(reason) = shared.poison.reason() {
        return Err(AddError::Poisoned(reason));
    }
    if shared.draining.load(Ordering::Relaxed) && !batch.recovery {
        reached!("bookie: add refused while draining");
        return Err(AddError::ReadOnly);
    }
    check_space(shared.spaces.bookie(), batch)?;
    for entry in &batch.entries {
        // The digest is not computed again: entries from other nodes were verified when they
        // arrived (`server.rs`), and those of this process were sealed or verified by the ledger
        // client.
        if entry.ledger != batch.ledger || entry.entry < EntryId::FIRST {
            let (ledger, id) = (entry.ledger, entry.entry);
            return Err(AddError::Damaged(format!(
                "{ledger}:{id} is in a batch of {}",
                batch.ledger
            )));
        }
    }
    Ok(())
}

fn check_space(space: Space, batch: &AddBatch) -> Result<(), AddError> {
    if !space.accepts(batch.priority) {
        return Err(AddError::ReadOnly);
    }
    if space.is_full() {
        reached!("bookie: an add uses the reserve");
    }
    Ok(())
}

fn admit(shared: &Shared, info: &LedgerInfo, batch: &AddBatch) -> Result<(), AddError> {
    if info.creator != batch.creator {
        return Err(AddError::WrongCreator);
    }
    if info.deleted {
        reached!("bookie: add to a deleted ledger refused");
        return Err(AddError::Deleted);
    }
    if batch.recovery && shared.being_dropped.contains(batch.ledger) {
        reached!("bookie: a copy of a ledger being dropped refused");
        return Err(AddError::Overloaded);
    }
    if info.fence != FenceState::Open && !batch.recovery {
        reached!("bookie: add to a fenced ledger refused");
        return Err(AddError::Fenced);
    }
    Ok(())
}

fn overloaded_or_gone(queue: &JournalQueue) -> AddError {
    if queue.is_closed() {
        AddError::Unreachable("the bookie has stopped".to_owned())
    } else {
        AddError::Overloaded
    }
}

fn answer(shared: &Shared, batch: &AddBatch, sink: &dyn AddSink, result: Result<(), AddError>) {
    let entries = batch.entries.iter().map(|entry| entry.entry).collect();
    sink.answered(AddAnswer { bookie: shared.id, ledger: batch.ledger, entries, result });
}
