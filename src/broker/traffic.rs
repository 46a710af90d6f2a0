//! The traffic of a broker: counters of its topics, and its rates during the last hour.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use serde::Serialize;

use crate::domain::{Instant, WallTime};
use crate::runtime::Mutex;

/// The minimum time between two samples.
const INTERVAL: Duration = Duration::from_secs(10);
/// Samples kept, at least one hour. Further ones replace the oldest.
const SAMPLES_MAX: usize = 360;

/// A number of messages and their size.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Volume {
    pub(super) messages: u64,
    pub(super) bytes: u64,
}

/// A volume that only grows.
#[derive(Default)]
pub(super) struct VolumeCounter {
    messages: AtomicU64,
    bytes: AtomicU64,
}

impl VolumeCounter {
    pub(super) fn add(&self, messages: u64, bytes: u64) {
        self.messages.fetch_add(messages, Ordering::Relaxed);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(super) fn read(&self) -> Volume {
        let messages = self.messages.load(Ordering::Relaxed);
        Volume { messages, bytes: self.bytes.load(Ordering::Relaxed) }
    }
}

/// Traffic of several topics since they were loaded.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Traffic {
    pub(super) topics: u64,
    pub(super) published: Volume,
    pub(super) delivered: Volume,
}

impl Traffic {
    pub(super) const fn add(&mut self, more: &Self) {
        self.topics += more.topics;
        self.published.messages += more.published.messages;
        self.published.bytes += more.published.bytes;
        self.delivered.messages += more.delivered.messages;
        self.delivered.bytes += more.delivered.bytes;
    }

    pub(super) const fn messages(&self) -> u64 {
        self.published.messages + self.delivered.messages
    }

    pub(super) const fn bytes(&self) -> u64 {
        self.published.bytes + self.delivered.bytes
    }

    /// Returns the messages or the KiB, whichever are more.
    pub(super) fn volume(&self) -> u64 {
        self.messages().max(self.bytes() / 1024)
    }
}

/// The traffic between two samples. Rates are per second.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TrafficSample {
    /// The time of the later sample.
    pub time: WallTime,
    pub message_rate_in: f64,
    pub message_rate_out: f64,
    pub byte_rate_in: f64,
    pub byte_rate_out: f64,
    /// Loaded topics.
    pub topics: u64,
    /// Connected clients.
    pub connections: u64,
}

/// The samples of the last hour.
#[derive(Default)]
pub(super) struct TrafficHistory(Mutex<State>);

#[derive(Default)]
struct State {
    last: Option<(Instant, Traffic)>,
    samples: VecDeque<TrafficSample>,
}

impl TrafficHistory {
    /// Takes a sample, unless the last one is more recent than [`INTERVAL`].
    pub(super) fn note(
        &self,
        (now, time): (Instant, WallTime),
        traffic: Traffic,
        connections: u64,
    ) {
        let mut state = self.0.lock();
        let Some((before, last)) = state.last else {
            state.last = Some((now, traffic));
            return;
        };
        let elapsed = now.since(before);
        if elapsed < INTERVAL {
            return;
        }
        // Unloaded topics take their counters with them, so a sum may decrease.
        let rate = |now: u64, last: u64| now.saturating_sub(last) as f64 / elapsed.as_secs_f64();
        let sample = TrafficSample {
            time,
            message_rate_in: rate(traffic.published.messages, last.published.messages),
            message_rate_out: rate(traffic.delivered.messages, last.delivered.messages),
            byte_rate_in: rate(traffic.published.bytes, last.published.bytes),
            byte_rate_out: rate(traffic.delivered.bytes, last.delivered.bytes),
            topics: traffic.topics,
            connections,
        };
        state.last = Some((now, traffic));
        if state.samples.len() == SAMPLES_MAX {
            state.samples.pop_front();
        }
        state.samples.push_back(sample);
    }

    /// Returns the samples, oldest first.
    pub(super) fn samples(&self) -> Vec<TrafficSample> {
        self.0.lock().samples.iter().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_hour_of_rates_is_kept() {
        let history = TrafficHistory::default();
        let counter = VolumeCounter::default();
        for second in (0..8_000).step_by(5) {
            let traffic = Traffic { topics: 1, published: counter.read(), ..Traffic::default() };
            let now = Instant::default() + Duration::from_secs(second);
            history.note((now, WallTime(second * 1000)), traffic, 2);
            counter.add(50, 500);
        }
        let samples = history.samples();
        assert_eq!(samples.len(), SAMPLES_MAX);
        assert_eq!(samples.last().map(|last| last.time), Some(WallTime(7_990_000)));
        assert!(samples.iter().all(|one| one.message_rate_in == 10.0 && one.byte_rate_in == 100.0));
        assert!(samples.iter().all(|one| one.message_rate_out == 0.0 && one.connections == 2));
    }
}
