//! All limits of the store; a request beyond one is refused.

use std::time::Duration;

use crate::domain::{KIBIBYTE, MEBIBYTE, Priority, Space};
use crate::metadata::MetadataError;

/// The longest key: fits the longest topic name followed by a cursor's name.
pub const KEY_BYTES_MAX: usize = 2 * KIBIBYTE as usize;
/// The longest value.
pub const VALUE_BYTES_MAX: usize = MEBIBYTE as usize;
/// The maximum number of pairs in one listing.
pub const LIST_PAGE_MAX: usize = 1000;
/// The maximum number of open sessions.
pub const SESSIONS_MAX: usize = 10_000;
/// The maximum number of counters. Counters are never removed, because a recreated counter would
/// repeat numbers.
pub const COUNTERS_MAX: usize = 10_000;
/// The maximum number of watches on one node.
pub const WATCHES_MAX: usize = 10_000;
/// The maximum number of events waiting for a slow watcher; beyond it the watch ends.
pub const WATCH_PENDING_EVENTS_MAX: usize = 10_000;
/// The maximum size of events waiting for a slow watcher, in bytes; beyond it the watch ends.
pub const WATCH_PENDING_BYTES_MAX: usize = 16 * MEBIBYTE as usize;
/// The default size at which the store is full: keys, values and [`KEY_OVERHEAD_BYTES`] for each key.
pub const STORE_BYTES_MAX: u64 = 512 * MEBIBYTE;
/// Each of the two parts of the reserve is this part of the store's size.
const RESERVE_PART: u64 = 8;
/// The cost of a key beside its own bytes.
pub const KEY_OVERHEAD_BYTES: u64 = 128;
/// The longest time to live of a session.
pub const TIME_TO_LIVE_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// The size at which the store is full. Its reserve comes on top.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capacity(pub u64);

impl Default for Capacity {
    fn default() -> Self {
        Self(STORE_BYTES_MAX)
    }
}

impl Capacity {
    /// Returns the size from which puts of this priority may not grow the store.
    pub fn limit(self, priority: Priority) -> u64 {
        // The last put that is accepted exceeds its limit by up to one value.
        let part = (self.0 / RESERVE_PART).max(2 * VALUE_BYTES_MAX as u64);
        self.0 + part * u64::from(priority.number())
    }

    /// Returns the space left in a store of this size.
    pub fn space(self, bytes: u64) -> Space {
        let fits = |space: &Space| space.priority_min().is_some_and(|one| bytes < self.limit(one));
        Space::ALL.into_iter().find(fits).unwrap_or(Space::Exhausted)
    }
}

fn refused(reason: String) -> MetadataError {
    MetadataError::Refused(reason)
}

/// Checks that a key starts with `/`, is longer than that, has no control characters, and at most
/// [`KEY_BYTES_MAX`] bytes.
pub fn check_key(key: &str) -> Result<(), MetadataError> {
    check_prefix(key)?;
    if key.len() < 2 {
        return Err(refused("the key is empty".to_owned()));
    }
    Ok(())
}

/// Checks a prefix. It is like a key but may be `/` alone.
pub fn check_prefix(prefix: &str) -> Result<(), MetadataError> {
    if prefix.len() > KEY_BYTES_MAX {
        return Err(refused(format!("a key of {} bytes, allowed {KEY_BYTES_MAX}", prefix.len())));
    }
    if !prefix.starts_with('/') {
        return Err(refused("a key begins with /".to_owned()));
    }
    if prefix.chars().any(char::is_control) {
        return Err(refused("a key holds no control characters".to_owned()));
    }
    Ok(())
}

/// Checks that a value has at most [`VALUE_BYTES_MAX`] bytes.
pub(super) fn check_value(value: &[u8]) -> Result<(), MetadataError> {
    if value.len() > VALUE_BYTES_MAX {
        return Err(refused(format!(
            "a value of {} bytes, allowed {VALUE_BYTES_MAX}",
            value.len()
        )));
    }
    Ok(())
}

/// Checks that a time to live is above zero and at most [`TIME_TO_LIVE_MAX`].
pub(super) fn check_time_to_live(milliseconds: u64) -> Result<(), MetadataError> {
    if milliseconds == 0 || u128::from(milliseconds) > TIME_TO_LIVE_MAX.as_millis() {
        return Err(refused(format!(
            "a time to live of {milliseconds} ms, allowed 1 ms to {TIME_TO_LIVE_MAX:?}"
        )));
    }
    Ok(())
}

/// Checks the prefix of a listing and that it requests at most [`LIST_PAGE_MAX`] pairs.
pub fn check_list(prefix: &str, limit: usize) -> Result<(), MetadataError> {
    check_prefix(prefix)?;
    if limit > LIST_PAGE_MAX {
        return Err(refused(format!("a page of {limit} keys, allowed {LIST_PAGE_MAX}")));
    }
    Ok(())
}

/// The maximum number of clients that may repeat changes; beyond it the least recently used one is
/// discarded.
pub const CLIENTS_MAX: usize = 1024;
/// The maximum distance between the newest and the oldest unanswered change of a client; a change
/// further ahead is refused.
pub const CLIENT_CHANGES_MAX: u64 = 2048;

/// The number of changes kept for watchers that resume from another node; a watcher that needs
/// older ones reads the state again.
pub const RECENT_EVENTS_MAX: usize = 4096;
/// The size of the changes kept for these watchers, in bytes.
pub const RECENT_BYTES_MAX: usize = 4 * 1024 * 1024;
