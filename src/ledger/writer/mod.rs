//! Writing to an open ledger. `handle` is the writer, `admission` the window of unconfirmed entries,
//! `machine` decides, `driver` performs the effects, `timers` wakes it, `change`
//! replaces bookies in the record, `close` closes the ledger and `fence_check` checks whether it is
//! fenced.

mod admission;
mod change;
mod close;
mod driver;
mod events;
mod fence_check;
mod handle;
pub mod machine;
mod observer;
mod timers;

pub(super) use driver::{Services, start};
pub use events::WriterEvents;
pub use fence_check::FenceCheck;
pub use handle::LedgerWriter;
pub use observer::{Confirmation, WriterObserver};
pub(super) use timers::Timers;
