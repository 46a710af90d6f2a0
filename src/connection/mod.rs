//! Connections of clients, below every protocol: accepting them, reading, writing, and the limits
//! that keep one client from harming others.
//!
//! | limit | at the limit |
//! | --- | --- |
//! | connections of a port | the oldest connection that nothing depends on is closed for the new one; if there is none, the new one is refused |
//! | connections of a port from one address: half | the same, among the connections of that address |
//! | bytes of unfinished frames and requests, over all ports of a node ([`ReceiveBudget`]) | the connection whose unfinished frame began first is closed |
//! | the same from one address: half | the same, among the connections of that address |
//! | pending publishes of a connection ([`InFlight`]) | the connection is not read until half of them have completed |
//! | bytes queued for writing on a connection ([`Outbox`]) | its consumers receive nothing more, and it is not read, until half of them are written |
//!
//! Connections closed or refused at a limit or for a protocol error cause a warning, whose repeats
//! are summarised for each port (`src/telemetry/repeats.rs`).

mod audit;
mod budget;
mod exchange;
mod in_flight;
mod outbox;
mod receive_buffer;
mod table;
#[cfg(test)]
mod tests;
pub mod tls;
mod web_address;

pub use audit::Audit;
pub use budget::{Charge, RECEIVE_BYTES_MAX, ReceiveBudget};
pub use exchange::{exchange, exchange_with, read_whole};
pub use in_flight::InFlight;
pub use outbox::{Outbox, Outgoing, Writer, outbox};
pub use receive_buffer::ReceiveBuffer;
pub use table::{ConnectionCounts, ConnectionRow, Connections, OpenConnection, Use};
pub use web_address::WebAddress;

/// One peer address may use at most one part in this many of the connections of a port and of the
/// receive budget.
const PEER_SHARE: usize = 2;
