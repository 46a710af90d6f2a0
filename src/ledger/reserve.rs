//! The use of full bookies. They count as away as long as enough others are writable. Otherwise ledgers with
//! a priority are placed in their reserves, and all others are refused.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{BookieClient, BookiePool, LedgerConfig, Quorum};
use crate::domain::{BookieId, Priority, Rack, Space};

/// The least that a new ledger needs.
#[derive(Clone, Copy)]
pub(super) struct Need {
    bookies: usize,
    racks: usize,
}

impl Need {
    pub(super) fn of(quorum: Quorum, config: &LedgerConfig) -> Self {
        Self { bookies: quorum.ack as usize, racks: config.racks_min.min(quorum.ack) as usize }
    }

    /// Returns the most space that enough bookies have. It is `Enough` also if bookies are missing for
    /// another reason.
    pub(super) fn space(self, pool: &dyn BookiePool) -> Space {
        let full = pool.full();
        if full.is_empty() {
            return Space::Enough;
        }
        let suffices = |space: &Space| {
            let mut bookies = with_space(pool, &full, *space);
            bookies.retain(|bookie| pool.is_reachable(*bookie));
            let racks: BTreeSet<Rack> = bookies.iter().map(|bookie| pool.rack(*bookie)).collect();
            bookies.len() >= self.bookies && racks.len() >= self.racks
        };
        Space::ALL.into_iter().find(suffices).unwrap_or(Space::Enough)
    }

    /// Returns the priority with which entries are sent to a bookie: none if it is full and not needed.
    pub(super) fn priority_at(
        self,
        pool: &dyn BookiePool,
        bookie: BookieId,
        priority: Priority,
    ) -> Priority {
        let is_spared = priority > Priority::Normal
            && pool.full().iter().any(|(full, _)| *full == bookie)
            && !self.space(pool).is_full();
        if is_spared { Priority::Normal } else { priority }
    }
}

/// Returns the bookies with at least this much space, in id order.
fn with_space(pool: &dyn BookiePool, full: &[(BookieId, Space)], space: Space) -> Vec<BookieId> {
    let full = full.iter().filter(|(_, left)| *left <= space).map(|(bookie, _)| *bookie);
    let all: BTreeSet<BookieId> = pool.writable().into_iter().chain(full).collect();
    all.into_iter().collect()
}

/// A pool in which full bookies count as writable if they are needed and accept a priority.
pub(super) struct WithReserve {
    pub(super) pool: Arc<dyn BookiePool>,
    pub(super) need: Need,
    pub(super) priority: Priority,
}

impl BookiePool for WithReserve {
    fn bookie(&self, id: BookieId) -> Arc<dyn BookieClient> {
        self.pool.bookie(id)
    }

    fn writable(&self) -> Vec<BookieId> {
        let pool = self.pool.as_ref();
        match self.need.space(pool) {
            space if space.is_full() && space.accepts(self.priority) => {
                with_space(pool, &pool.full(), space)
            }
            _ => pool.writable(),
        }
    }

    fn registered(&self) -> Vec<BookieId> {
        self.pool.registered()
    }

    fn is_reachable(&self, id: BookieId) -> bool {
        self.pool.is_reachable(id)
    }

    fn rack(&self, id: BookieId) -> Rack {
        self.pool.rack(id)
    }
}
