//! An outage of storage and its limits.

use std::time::Duration;

use crate::domain::Instant;

/// The pause after a ledger that failed without storing an entry. Doubled after each further one.
pub(super) const RETRY_PAUSE_MIN: Duration = Duration::from_millis(50);
pub(super) const RETRY_PAUSE_MAX: Duration = Duration::from_secs(3);
/// Consecutive ledgers without an entry that are reported as an outage.
pub(super) const OUTAGE_LEDGERS_MIN: u32 = 3;
/// Once ledgers have failed for this long without storing an entry, waiting entries are refused
/// after each further failure.
pub(super) const STORAGE_WAIT_MAX: Duration = Duration::from_secs(10);

/// The time for which messages are refused without another attempt after storage was full.
pub(super) const FULL_PAUSE: Duration = Duration::from_millis(500);

/// Consecutive ledgers that failed without storing an entry.
#[derive(Clone, Copy)]
pub(super) struct Outage {
    pub(super) since: Instant,
    pub(super) ledgers: u32,
    /// The time to create the next ledger.
    pub(super) retry_at: Instant,
}
