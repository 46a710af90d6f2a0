//! The auditor's schedule and its list of lost bookies. Time is the node's monotonic clock, so a
//! step of the wall clock does not change a grace period.

use std::collections::{BTreeMap, BTreeSet};

use crate::domain::{BookieId, Instant};
use crate::ledger::repair::{BookieStatus, FlawKind, RepairConfig};
use crate::reached;

/// The work that is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditWork {
    /// Compares all ledgers with the list of bookies.
    Scan,
    /// Reads entries that bookies must hold.
    Check,
}

#[derive(Debug)]
pub struct AuditMachine {
    config: RepairConfig,
    /// The bookies named by ledgers at the last scan.
    named: BTreeSet<BookieId>,
    missing: BTreeMap<BookieId, Instant>,
    flawed: BTreeMap<BookieId, FlawKind>,
    scan_at: Instant,
    check_at: Instant,
}

impl AuditMachine {
    /// Creates an auditor. The grace period of a bookie that is missing now begins now.
    pub fn new(config: RepairConfig, now: Instant) -> Self {
        Self {
            check_at: now + config.check_interval,
            config,
            named: BTreeSet::new(),
            missing: BTreeMap::new(),
            flawed: BTreeMap::new(),
            scan_at: now,
        }
    }

    /// Updates the states of bookies. A newly lost or draining bookie makes a scan due.
    pub fn observe(&mut self, status: impl Fn(BookieId) -> BookieStatus, now: Instant) {
        let mut flawed = BTreeMap::new();
        for bookie in self.named.iter().copied().filter(|bookie| !bookie.is_vacancy()) {
            let status = status(bookie);
            if status != BookieStatus::Missing && self.missing.remove(&bookie).is_some() {
                reached!("auditor: a missing bookie came back in time");
            }
            match status {
                BookieStatus::Serving => {}
                BookieStatus::Draining => _ = flawed.insert(bookie, FlawKind::Draining),
                BookieStatus::Missing => {
                    let since = *self.missing.entry(bookie).or_insert(now);
                    if now.since(since) >= self.config.lost_bookie_grace {
                        flawed.insert(bookie, FlawKind::Lost);
                    }
                }
            }
        }
        if flawed.keys().any(|bookie| !self.flawed.contains_key(bookie)) {
            self.scan_at = now;
        }
        self.flawed = flawed;
    }

    pub fn due(&self, now: Instant) -> Option<AuditWork> {
        if self.scan_at <= now {
            Some(AuditWork::Scan)
        } else if self.check_at <= now {
            Some(AuditWork::Check)
        } else {
            None
        }
    }

    /// Returns the flaw of all copies on a bookie, if it is lost, draining or a vacancy.
    pub fn flaw(&self, bookie: BookieId) -> Option<FlawKind> {
        if bookie.is_vacancy() {
            return Some(FlawKind::Vacant);
        }
        self.flawed.get(&bookie).copied()
    }

    /// Ends a scan. `named` are the bookies named by ledgers, `None` if the scan was incomplete.
    pub fn scanned(&mut self, named: Option<BTreeSet<BookieId>>, now: Instant) {
        if let Some(named) = named {
            self.missing.retain(|bookie, _| named.contains(bookie));
            self.named = named;
        }
        self.scan_at = now + self.config.audit_interval;
    }

    /// Ends a check.
    pub fn checked(&mut self, now: Instant) {
        self.check_at = now + self.config.check_interval;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const A: BookieId = BookieId(1);

    #[test]
    fn a_bookie_is_lost_only_after_the_grace() {
        let config =
            RepairConfig { lost_bookie_grace: Duration::from_secs(10), ..RepairConfig::default() };
        let at = |seconds| Instant(0) + Duration::from_secs(seconds);
        let mut machine = AuditMachine::new(config, at(0));
        assert_eq!(machine.due(at(0)), Some(AuditWork::Scan));
        machine.scanned(Some([A].into()), at(0));
        machine.observe(|_| BookieStatus::Missing, at(1));
        machine.observe(|_| BookieStatus::Missing, at(10));
        assert_eq!((machine.flaw(A), machine.due(at(10))), (None, None));
        machine.observe(|_| BookieStatus::Serving, at(10));
        machine.observe(|_| BookieStatus::Missing, at(12));
        machine.observe(|_| BookieStatus::Missing, at(21));
        assert_eq!(machine.flaw(A), None);
        machine.observe(|_| BookieStatus::Missing, at(22));
        assert_eq!(machine.flaw(A), Some(FlawKind::Lost));
        assert_eq!(machine.due(at(22)), Some(AuditWork::Scan));
        machine.scanned(None, at(22));
        machine.observe(|_| BookieStatus::Draining, at(23));
        assert_eq!(machine.flaw(A), Some(FlawKind::Draining));
    }
}
