//! State shared by handles and driver: the applied store and the member's status.

use std::collections::{BTreeMap, BTreeSet};

use crate::metadata::consensus::{Index, MemberId, Membership, Role, Term};
use crate::metadata::store::{Capacity, Store, Watches};
use crate::runtime::{Mutex, MutexGuard, Watched};

pub(super) struct Visible {
    pub(super) store: Store,
    pub(super) watches: Watches,
    /// No other member can lead, so the store has all acknowledged changes.
    pub(super) is_current: bool,
}

/// A member's view of its group, for administration, metrics and tests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    pub id: MemberId,
    pub role: Role,
    /// The newest term seen.
    pub term: Term,
    /// The leader, if known.
    pub leader: Option<MemberId>,
    /// The highest committed index; applied here, too.
    pub commit: Index,
    pub last: Index,
    /// The newest membership in the log.
    pub membership: Membership,
    /// The highest index at which each other member's log is known to match; empty unless this
    /// member leads.
    pub matched: BTreeMap<MemberId, Index>,
    /// The size of the applied state.
    pub store_bytes: u64,
    /// As configured on this member. That of the leader is in force.
    pub capacity: Capacity,
    /// The members that have not answered for some seconds; empty unless this member leads.
    pub lost: BTreeSet<MemberId>,
}

/// The reason no more changes are accepted.
#[derive(Clone, Debug)]
pub(super) struct Ended {
    pub(super) reason: String,
    pub(super) poisoned: bool,
}

/// State shared by handles and the driver.
pub(super) struct Shared {
    visible: Mutex<Visible>,
    status: Mutex<MemberStatus>,
    /// The address of the last known leader; empty before the first.
    pub(super) leader: Watched<String>,
    ended: Watched<Option<Ended>>,
}

impl Shared {
    pub(super) fn new(store: Store, status: MemberStatus) -> Self {
        Self {
            visible: Mutex::new(Visible {
                watches: Watches::behind(store.revision()),
                store,
                is_current: false,
            }),
            status: Mutex::new(status),
            leader: Watched::default(),
            ended: Watched::new(None),
        }
    }

    pub(super) fn visible(&self) -> MutexGuard<'_, Visible> {
        self.visible.lock()
    }

    pub(super) fn status(&self) -> MutexGuard<'_, MemberStatus> {
        self.status.lock()
    }

    pub(super) fn end(&self, ended: Ended) {
        self.ended.update(|first| {
            first.get_or_insert(ended);
        });
    }

    pub(super) fn ended(&self) -> Option<Ended> {
        self.ended.get()
    }

    pub(super) async fn wait_until_ended(&self) -> Ended {
        self.ended.wait_until(|ended| ended.clone()).await
    }
}
