//! Share sessions (KIP-932). A connection has at most one. Its end releases the records that it has locked.

use std::collections::{BTreeMap, BTreeSet};

use super::fetch_session::PartitionKey;
use crate::broker::kafka::GroupConfigs;
use crate::broker::share::Lease;
use crate::domain::Instant;
use crate::kafka_protocol::ErrorCode;

/// The epochs by which a request opens and closes a session.
pub(super) const OPENS: i32 = 0;
pub(super) const CLOSES: i32 = -1;

#[derive(Default)]
pub(super) struct ShareSession {
    /// Empty while there is no session.
    pub(super) group: String,
    member: String,
    next_epoch: i32,
    /// The partitions to fetch.
    pub(super) wanted: BTreeSet<PartitionKey>,
    /// Those in which it may have locks.
    pub(super) leases: BTreeMap<PartitionKey, Lease>,
    /// The partition that returned records last. The next fetch begins behind it, so that none starves.
    pub(super) served: Option<PartitionKey>,
    pub(super) configs: GroupConfigs,
    pub(super) configured_at: Option<Instant>,
}

impl ShareSession {
    /// Opens or continues the session.
    pub(super) fn advance(
        &mut self,
        group: String,
        member: String,
        epoch: i32,
    ) -> Result<(), ErrorCode> {
        let is_same = self.group == group && self.member == member;
        match epoch {
            OPENS if is_same => self.wanted.clear(),
            OPENS => *self = Self { group, member, ..Self::default() },
            _ if !is_same => return Err(ErrorCode::SHARE_SESSION_NOT_FOUND),
            _ if epoch == CLOSES || epoch == self.next_epoch => {}
            _ => return Err(ErrorCode::INVALID_SHARE_SESSION_EPOCH),
        }
        self.next_epoch = epoch.checked_add(1).unwrap_or(1);
        self.leases.retain(|_, lease| !lease.is_closed());
        Ok(())
    }
}
