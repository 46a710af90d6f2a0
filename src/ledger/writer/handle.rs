//! The writer of a ledger, as used by the broker.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use tokio::sync::oneshot;

use super::close::close_record;
use super::driver::{Input, Turns};
use super::fence_check::FenceCheck;
use crate::domain::{EntryId, LedgerId, Priority};
use crate::in_state;
use crate::ledger::records::Records;
use crate::ledger::{AppendRefused, CloseError, ClosedLedger, LedgerConfig};
use crate::runtime::{Clock, prefetch};

/// The only writer of an open ledger. When it is dropped, it stops sending and leaves the ledger
/// open for the next owner to recover; `ended` may not be called then.
pub struct LedgerWriter {
    pub(super) turns: Arc<Turns>,
    pub(super) records: Records,
    pub(super) clock: Clock,
    pub(super) config: LedgerConfig,
}

impl LedgerWriter {
    pub fn ledger(&self) -> LedgerId {
        self.turns.ledger
    }

    /// Appends payloads in order and returns the id of the first one; the ids are consecutive.
    /// Takes all or none and never blocks. Outcomes are reported through
    /// [`crate::ledger::WriterEvents`], possibly before this returns. A list larger than the whole
    /// window is accepted when nothing is pending.
    pub fn append(&self, payloads: Vec<Bytes>) -> Result<EntryId, AppendRefused> {
        self.turns.append(payloads, &self.config)
    }

    /// Sets the priority of all entries that are sent from now on, including those that are sent again.
    pub fn set_priority(&self, priority: Priority) {
        self.turns.priority.store(priority.number(), Ordering::Relaxed);
    }

    pub fn prefetch(&self) {
        prefetch(&*self.turns);
    }

    /// Returns the last committed entry.
    pub fn last_add_confirmed(&self) -> EntryId {
        self.turns.window(|window| window.confirmed)
    }

    /// Asks the bookies whether another owner has fenced the ledger. Takes at most the read
    /// timeout.
    pub async fn check_fenced(&self) -> FenceCheck {
        let (reply, question) = oneshot::channel();
        self.turns.add(Input::CheckFenced(reply));
        match question.await {
            Ok(question) => question.ask().await,
            // The writer has ended.
            Err(_) => FenceCheck::Unknown,
        }
    }

    /// Stops the writer and closes the ledger at the last confirmed entry. The outcome of pending
    /// entries is unknown until this succeeds. Unless the writer had ended before, `ended` is
    /// called with [`crate::ledger::WriterEnd::Closed`] first. A writer that ended for another
    /// reason can be closed too. May be retried after an error.
    pub async fn close(&self) -> Result<ClosedLedger, CloseError> {
        let _state = in_state!("ledger: close");
        let (done, stopped) = oneshot::channel();
        self.turns.close(Input::Close(done));
        // Fails if the writer had ended before.
        let _ = stopped.await;
        let (last, length) =
            self.turns.window(|window| (window.confirmed, window.confirmed_length));
        close_record(&self.records, &self.clock, self.ledger(), last, length).await
    }
}

impl Drop for LedgerWriter {
    fn drop(&mut self) {
        self.turns.close(Input::Abandon);
    }
}
