//! A topic served by this broker: its producers, subscriptions and managed ledger. Commands reach its
//! state through `inbox.rs`. Each turn handles every queued command: it makes one append, one read
//! per subscription and one call per sink.

mod access;
mod administration;
mod close;
mod command;
mod compacted;
mod consume;
mod deduplicate;
mod deduplication;
mod delay;
mod delays;
mod dispatching;
mod due_times;
mod handle;
mod idempotence;
mod inbox;
mod job;
mod join;
mod limits;
mod load;
mod message_rules;
mod producers;
mod publish;
mod read;
mod seek;
mod sequence;
mod sleep;
mod snapshots;
mod statistics;
mod storing;
mod subscribe;
mod subscribe_rate;
mod task;
mod terminate;
mod throttle;
mod transact;
mod transactions;
mod transient;
mod unsubscribe;
mod upkeep;
mod waiting;

pub use handle::{Consumer, Producer, Topic};
pub(super) use load::{LoadError, load};
pub(super) use producers::ProducerNames;
pub(super) use sleep::upkeep_hash;
