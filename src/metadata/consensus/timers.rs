//! The timers of a member. Time and random numbers are passed in; safety depends on neither.

use std::time::Duration;

use super::{Effect, Event, Machine, Role};
use crate::domain::Instant;

/// Times of one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimerSettings {
    /// The maximum time between two messages from a leader.
    pub heartbeat: Duration,
    /// The shortest election timeout; the longest is twice this.
    pub election: Duration,
}

impl Default for TimerSettings {
    fn default() -> Self {
        Self { heartbeat: Duration::from_millis(100), election: Duration::from_millis(500) }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timers {
    settings: TimerSettings,
    /// The start of the running election timeout, unless that was shortened already.
    restarted_at: Option<Instant>,
    silent_at: Option<Instant>,
    campaign_at: Instant,
    heartbeat_at: Instant,
    check_at: Instant,
    leads: bool,
}

impl Timers {
    /// Creates the timers of a member that starts now. `draw` is a random number.
    pub fn new(settings: TimerSettings, now: Instant, draw: u64) -> Self {
        let mut timers = Self {
            settings,
            restarted_at: None,
            silent_at: None,
            campaign_at: now,
            heartbeat_at: now,
            check_at: now,
            leads: false,
        };
        timers.restart_election(now, draw);
        timers
    }

    /// Updates the timers after an effect. `draw` is a new random number.
    pub fn note(&mut self, effect: &Effect, now: Instant, draw: u64) {
        match effect {
            Effect::RestartElectionTimer => {
                self.leads = false;
                self.restart_election(now, draw);
            }
            Effect::StartLeaderTimers => {
                self.leads = true;
                self.heartbeat_at = now + self.settings.heartbeat;
                self.check_at = now + self.settings.election;
            }
            _ => {}
        }
    }

    fn restart_election(&mut self, now: Instant, draw: u64) {
        self.restarted_at = Some(now);
        self.silent_at = Some(now + self.settings.election);
        self.campaign_at = now + self.settings.election + below(self.settings.election, draw);
    }

    /// Shortens the running election timeout because the connection to the leader broke, as it does when
    /// a process ends. A leader that lives is heard before it is over. `draw` is a new random number.
    pub fn suspect_leader(&mut self, now: Instant, draw: u64) {
        let Some(heard_at) = self.restarted_at.take() else { return };
        let overdue_at = now.max(heard_at + self.settings.heartbeat * 3 / 2);
        self.silent_at = self.silent_at.map(|at| at.min(overdue_at));
        self.campaign_at = self.campaign_at.min(overdue_at + below(self.settings.heartbeat, draw));
    }

    /// Returns the time of the next event.
    pub fn next(&self) -> Instant {
        if self.leads {
            self.heartbeat_at.min(self.check_at)
        } else {
            self.silent_at.map_or(self.campaign_at, |at| at.min(self.campaign_at))
        }
    }

    /// Returns the next event that is due.
    pub fn due(&mut self, now: Instant, machine: &Machine) -> Option<Event> {
        if self.leads && machine.role() == Role::Leader {
            if self.heartbeat_at <= now {
                self.heartbeat_at = now + self.settings.heartbeat;
                return Some(Event::Heartbeat);
            }
            if self.check_at <= now {
                self.check_at = now + self.settings.election;
                return Some(Event::QuorumCheck);
            }
            return None;
        }
        if self.silent_at.is_some_and(|at| at <= now) {
            self.silent_at = None;
            return Some(Event::LeaderSilent);
        }
        // The machine then restarts the timeout with a new random number.
        (self.campaign_at <= now).then_some(Event::ElectionTimeout)
    }
}

/// Returns a random duration below `limit`.
fn below(limit: Duration, draw: u64) -> Duration {
    Duration::from_nanos(draw % u64::try_from(limit.as_nanos()).unwrap_or(u64::MAX).max(1))
}
