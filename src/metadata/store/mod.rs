//! The metadata store as a pure state machine: the same commands in the same order produce the same
//! state, answers and events on every member. It has no clock, disk or tasks; consensus decides the
//! order.

mod backup;
mod clients;
mod command;
mod command_codec;
mod limits;
mod recent_events;
mod snapshot;
mod state;
mod watches;

#[cfg(test)]
mod tests;

pub(super) use backup::LOST_MAX;
pub use command::{Command, Done, RequestId};
pub use command_codec::{CommandDamage, decode_group, encode_group};
pub use limits::{
    CLIENT_CHANGES_MAX, CLIENTS_MAX, COUNTERS_MAX, Capacity, KEY_BYTES_MAX, KEY_OVERHEAD_BYTES,
    LIST_PAGE_MAX, SESSIONS_MAX, STORE_BYTES_MAX, TIME_TO_LIVE_MAX, VALUE_BYTES_MAX,
    WATCH_PENDING_BYTES_MAX, WATCH_PENDING_EVENTS_MAX, WATCHES_MAX, check_key, check_list,
    check_prefix,
};
pub use snapshot::SnapshotDamage;
pub use state::{Applied, Store};
pub use watches::{WatchQueue, Watches};
