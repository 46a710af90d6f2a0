//! The distribution of a topic's values over fixed classes, in whole minutes as Pulsar's metrics have it.

use std::time::Duration;

use crate::domain::Instant;

const WINDOW: Duration = Duration::from_secs(60);
const CLASSES: usize = 10;

/// The number of values in each class, smallest values first.
pub type ClassCounts = [u64; CLASSES];

/// Counts values by class for the current and the last minute.
#[derive(Clone, Copy)]
pub(super) struct Distribution {
    /// The largest value of each class but the last.
    bounds: &'static [u64],
    started: Instant,
    current: [u32; CLASSES],
    last: [u32; CLASSES],
}

impl Distribution {
    pub(super) const fn new(bounds: &'static [u64], now: Instant) -> Self {
        Self { bounds, started: now, current: [0; CLASSES], last: [0; CLASSES] }
    }

    /// Adds the same value `count` times.
    pub(super) fn add(&mut self, value: u64, count: u64, now: Instant) {
        self.turn(now);
        let class = self.bounds.partition_point(|bound| *bound < value);
        if let Some(counted) = self.current.get_mut(class) {
            *counted = counted.saturating_add(u32::try_from(count).unwrap_or(u32::MAX));
        }
    }

    /// Returns the values of the last whole minute.
    pub(super) fn last_minute(mut self, now: Instant) -> ClassCounts {
        self.turn(now);
        self.last.map(u64::from)
    }

    fn turn(&mut self, now: Instant) {
        let age = now.since(self.started);
        if age < WINDOW {
            return;
        }
        let is_next = age < 2 * WINDOW;
        self.last = if is_next { self.current } else { [0; CLASSES] };
        self.started = if is_next { self.started + WINDOW } else { now };
        self.current = [0; CLASSES];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_shown_for_a_minute_after_theirs() {
        let at = |seconds| Instant::default() + Duration::from_secs(seconds);
        let mut sizes = Distribution::new(&[10, 100], at(0));
        for (value, second) in [(10, 1), (11, 59), (100, 59), (101, 59), (5, 61)] {
            sizes.add(value, 2, at(second));
        }
        let first = |seconds| sizes.last_minute(at(seconds))[..3].to_vec();
        assert_eq!(first(61), [2, 4, 2]);
        assert_eq!(first(119), [2, 4, 2]);
        assert_eq!(first(121), [2, 0, 0]);
        assert_eq!(first(181), [0, 0, 0]);
        assert_eq!(first(9999), [0, 0, 0]);
    }
}
