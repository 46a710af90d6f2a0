//! The port to bookies. `node` implements it with the in-process bookie or with a gRPC stream to a
//! remote one; the code above this port treats both alike.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;

use crate::domain::{
    AddBatch, AddSink, BookieId, CreatorToken, Entry, EntryId, LastAddConfirmed, LedgerId, Rack,
    ReadError, ReadRequest, Space,
};

/// A bookie, in this process or on another node. Callers set their own deadlines.
#[async_trait]
pub trait BookieClient: Send + Sync {
    /// Sends entries; never blocks. `sink` receives the result exactly once.
    fn add(&self, batch: AddBatch, sink: Arc<dyn AddSink>);
    /// Returns the number of messages with answers to adds so far. While it rises, the bookie is slow at
    /// worst. Always 0 for a bookie in this process.
    fn answers_received(&self) -> u64 {
        0
    }
    /// Reads consecutive entries from `request.first` on and stops before the first entry the
    /// bookie does not have. Entries are returned as stored; callers verify the digests.
    async fn read(&self, request: ReadRequest) -> Result<Vec<Entry>, ReadError>;
    /// Returns whether the entries of a read were verified in the memory of this process.
    fn verifies_reads(&self) -> bool {
        false
    }
    /// Returns the last add confirmed and the last entry the bookie knows. With `fence` it fences
    /// the ledger durably first. For an unknown ledger it returns [`EntryId::NONE`] for both; with
    /// `fence` it creates the ledger as fenced.
    async fn last_add_confirmed(
        &self,
        ledger: LedgerId,
        creator: CreatorToken,
        fence: bool,
    ) -> Result<LastAddConfirmed, ReadError>;
    /// Waits until the last add confirmed exceeds `beyond`, the ledger is fenced or `patience` has
    /// passed (long poll), then returns like [`BookieClient::last_add_confirmed`] without a fence.
    /// A bookie that cannot wait, or has too many waiting callers, returns immediately.
    async fn wait_last_add_confirmed(
        &self,
        ledger: LedgerId,
        creator: CreatorToken,
        _beyond: EntryId,
        _patience: Duration,
    ) -> Result<LastAddConfirmed, ReadError> {
        self.last_add_confirmed(ledger, creator, false).await
    }
    /// Sends a last add confirmed without an entry. A hint: it may be lost.
    async fn write_lac(
        &self,
        ledger: LedgerId,
        creator: CreatorToken,
        last_add_confirmed: EntryId,
    ) -> Result<(), ReadError>;
}

pub trait BookiePool: Send + Sync {
    /// Returns the client of a bookie. For an unregistered bookie all calls of the client fail with
    /// `Unreachable`.
    fn bookie(&self, id: BookieId) -> Arc<dyn BookieClient>;
    /// Returns the bookies that accept new ledgers, in id order.
    fn writable(&self) -> Vec<BookieId>;
    /// Returns the registered bookies, also read-only and draining ones, in id order.
    fn registered(&self) -> Vec<BookieId> {
        self.writable()
    }
    /// Returns false if a bookie did not answer this node's last probe. Only a hint.
    fn is_reachable(&self, _id: BookieId) -> bool {
        true
    }

    /// Returns the bookies that are not writable only because their disks are full, with the space left.
    fn full(&self) -> Vec<(BookieId, Space)> {
        Vec::new()
    }
    /// Returns the failure domain of a bookie; the unnamed rack if none is configured.
    fn rack(&self, _id: BookieId) -> Rack {
        Rack::default()
    }
}
