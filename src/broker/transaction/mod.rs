//! Transactions: atomic publishing and acknowledging in several topics
//! (`docs/internals/transactions.md`).

mod coordinator;
mod coordinators;
mod isolation;
mod machine;
mod owner_tag;
mod peers;
mod record;
mod requests;

pub(super) use coordinators::{Coordinators, is_internal, topic as coordinators_topic};
pub use isolation::Isolation;
pub use machine::{Machine, Moment, TIMEOUT_MAX, TransactionError, TransactionView};
pub use peers::{PeerRequest, Peers};
pub use record::{Participant, Record};
