//! Transactions: atomic publishing and acknowledging in several topics
//! (`docs/internals/transactions.md`).

mod coordinator;
mod coordinators;
mod identities;
mod isolation;
mod machine;
mod owner_tag;
mod peers;
mod record;
mod requests;
mod transactors;

pub(super) use coordinators::{
    Coordinators, Doors, groups_topic, is_internal, topic as coordinators_topic,
};
pub use identities::{Enlistment, Transactor};
pub use isolation::Isolation;
pub use machine::{Machine, Moment, TIMEOUT_MAX, TransactionError, TransactionView};
pub use peers::{PeerRequest, Peers};
pub use record::{Identity, Participant, Record};
