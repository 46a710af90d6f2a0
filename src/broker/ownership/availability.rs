//! Decides whether this broker can serve, from its metadata session and the bookies that it reaches.
//! Pure: the caller observes both once per [`TICK`].
//!
//! A broker that cannot serve is *isolated*: it drops its bundles and its registration, so that
//! clients move to other brokers. One that has lost only metadata keeps writing to its open ledgers.
//! Delays are counted in observations, so a pause of the process or a jump of its clock is not enough.

use std::time::Duration;

use crate::ledger::{BookieCounts, Quorum};

/// Interval between observations.
pub(super) const TICK: Duration = Duration::from_millis(500);
/// Observations without a session and without enough bookies before the broker is isolated. Other
/// brokers may already be taking its bundles.
const TICKS_WITHOUT_SESSION: u32 = 2;
/// The same with a session. It outlasts the registration of bookies that are down, which no other
/// broker reaches either.
const TICKS_WITH_SESSION: u32 = 24;

/// The broker's view of the cluster at one moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Observation {
    /// True if the session was renewed within its time to live.
    pub(super) has_session: bool,
    pub(super) bookies: BookieCounts,
}

/// The reason a broker is not ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    #[error(
        "the broker is cut off from the cluster and has given up its topics: it reaches {reachable} of \
         {registered} bookies"
    )]
    Isolated { reachable: u32, registered: u32 },
    #[error("the broker has no metadata session: it serves only the topics that it has loaded")]
    NoSession,
    #[error("{reachable} bookies are reachable, and the ack quorum is {needed}")]
    TooFewBookies { reachable: u32, needed: u32 },
    #[error(
        "{writable} bookies take writes, and the ack quorum is {needed}: the others are full or draining"
    )]
    TooFewWritable { writable: u32, needed: u32 },
}

#[derive(Debug)]
pub(super) struct Availability {
    quorum: Quorum,
    /// Consecutive observations in which the broker was cut off.
    cut_off: u32,
    is_isolated: bool,
}

impl Availability {
    pub(super) const fn new(quorum: Quorum) -> Self {
        Self { quorum, cut_off: 0, is_isolated: false }
    }

    /// Takes an observation and returns whether the broker is isolated.
    pub(super) fn observe(&mut self, seen: Observation) -> bool {
        if self.is_cut_off(seen) {
            self.cut_off = self.cut_off.saturating_add(1);
            let limit = if seen.has_session { TICKS_WITH_SESSION } else { TICKS_WITHOUT_SESSION };
            self.is_isolated |= self.cut_off >= limit;
        } else {
            self.cut_off = 0;
            // Without a session it could take no bundle.
            self.is_isolated &= !seen.has_session;
        }
        self.is_isolated
    }

    fn is_cut_off(&self, Observation { has_session, bookies }: Observation) -> bool {
        let (Quorum { write, ack, .. }, BookieCounts { registered, reachable, .. }) =
            (self.quorum, bookies);
        if has_session {
            return reachable < ack && registered >= ack;
        }
        // No bookie can be replaced without metadata. On the smaller side of a partition, an ack
        // quorum of bookies is not an ack quorum of every open ledger.
        let unreachable = registered.saturating_sub(reachable);
        let tolerated = write - ack;
        // The mean number of unreachable bookies in a write set, rounded, is more than is tolerated.
        let most_ledgers_stall = 2 * write * unreachable > registered * (2 * tolerated + 1);
        reachable < ack
            || (unreachable > tolerated && (unreachable > reachable || most_ledgers_stall))
    }

    /// Returns the reason the broker is not ready, if there is one.
    pub(super) fn check(&self, seen: Observation) -> Result<(), Unavailable> {
        let (BookieCounts { registered, reachable, writable }, needed) =
            (seen.bookies, self.quorum.ack);
        if self.is_isolated {
            Err(Unavailable::Isolated { reachable, registered })
        } else if !seen.has_session {
            Err(Unavailable::NoSession)
        } else if reachable < needed {
            Err(Unavailable::TooFewBookies { reachable, needed })
        } else if writable < needed {
            Err(Unavailable::TooFewWritable { writable, needed })
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(has_session: bool, reachable: u32, registered: u32) -> Observation {
        Observation {
            has_session,
            bookies: BookieCounts { registered, reachable, writable: reachable },
        }
    }

    /// Returns the number of equal observations after which a broker is isolated.
    fn ticks_until_isolated(seen: Observation) -> Option<u32> {
        let mut availability = Availability::new(Quorum::new(3, 3, 2).unwrap());
        (1..=100).find(|_| availability.observe(seen))
    }

    #[test]
    fn only_a_broker_that_is_cut_off_is_isolated() {
        assert_eq!(ticks_until_isolated(seen(true, 2, 3)), None, "another node is away");
        assert_eq!(ticks_until_isolated(seen(false, 2, 3)), None, "only metadata is lost");
        assert_eq!(ticks_until_isolated(seen(false, 3, 5)), None, "the larger side");
        assert_eq!(ticks_until_isolated(seen(true, 1, 1)), None, "the bookies are down for all");
        assert_eq!(ticks_until_isolated(seen(false, 1, 3)), Some(TICKS_WITHOUT_SESSION));
        assert_eq!(ticks_until_isolated(seen(false, 2, 5)), Some(TICKS_WITHOUT_SESSION));
        assert_eq!(ticks_until_isolated(seen(true, 1, 3)), Some(TICKS_WITH_SESSION));
    }

    #[test]
    fn a_broker_without_a_session_is_cut_off_if_most_ledgers_need_an_unreachable_bookie() {
        let availability = Availability::new(Quorum::new(2, 2, 2).unwrap());
        assert!(availability.is_cut_off(seen(false, 2, 3)));
        assert!(!availability.is_cut_off(seen(false, 9, 10)));
        assert!(!availability.is_cut_off(seen(true, 2, 3)), "it can replace the bookie");
    }

    #[test]
    fn isolation_ends_with_a_session_and_bookies() {
        let mut availability = Availability::new(Quorum::new(3, 3, 2).unwrap());
        while !availability.observe(seen(false, 1, 3)) {}
        assert!(availability.observe(seen(false, 3, 3)) && availability.observe(seen(true, 1, 3)));
        assert!(availability.check(seen(true, 3, 3)).is_err());
        assert!(!availability.observe(seen(true, 2, 3)));
        assert_eq!(availability.check(seen(true, 2, 3)), Ok(()));
        assert_eq!(availability.check(seen(false, 2, 3)), Err(Unavailable::NoSession));
    }
}
