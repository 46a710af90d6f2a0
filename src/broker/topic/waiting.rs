//! Entries that wait for a topic's publish limit, and the present use of its limits.

use std::collections::{BTreeMap, VecDeque};

use super::subscribe_rate::SubscribeAttempts;
use crate::broker::managed_ledger::machine::NewEntry;
use crate::broker::messages::ProducerKey;
use crate::broker::rate_limit::RateLimit;
use crate::broker::sparse::blank;
use crate::domain::Instant;

/// The present use of a topic's rate limits.
#[derive(Default)]
pub(super) struct Throttle {
    pub(super) publish: RateLimit,
    pub(super) dispatch: RateLimit,
    pub(super) subscribe: SubscribeAttempts,
    /// Waiting entries, each with the time from which the tenant's quota admits it.
    pub(super) held: VecDeque<(Instant, NewEntry)>,
    pub(super) held_of: BTreeMap<ProducerKey, usize>,
    /// Times that entries began to wait.
    pub(super) times: u64,
}

blank!(Throttle);
