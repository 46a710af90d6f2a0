//! Requests of a broker to other brokers about transactions.

use bytes::Bytes;
use futures_util::future::BoxFuture;

use super::machine::TransactionError;
use super::record::Participant;
use crate::domain::TransactionId;

#[derive(Clone, Debug, PartialEq)]
pub enum PeerRequest {
    /// Ends a transaction at a participant that the other broker serves.
    End { participant: Participant, id: TransactionId, commits: bool },
    /// Adds a participant to a transaction that the other broker coordinates.
    Join { participant: Participant, id: TransactionId },
}

/// The other brokers.
pub trait Peers: Send + Sync {
    /// Sends a request to the broker with this Pulsar address, and returns its answer.
    fn ask(
        &self,
        address: String,
        request: PeerRequest,
    ) -> BoxFuture<'static, Result<(), TransactionError>>;

    /// Sends a request of `src/broker/peer_call.rs` in the same way.
    fn call(&self, address: String, body: Bytes) -> BoxFuture<'static, Result<Bytes, String>>;

    /// Closes the connections if none was used since the last call.
    fn rest(&self) -> BoxFuture<'static, ()>;
}
