//! Limits of messages and bytes per time. Pure: the caller passes the time.

use std::time::Duration;

use crate::domain::Instant;

/// The parts of a period in which a limit is used up: a sender that waits does so until at least one
/// part is free, so it is not woken for every message.
const PARTS: u64 = 20;

/// An amount allowed per period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Rate {
    /// `None`: no limit.
    pub(super) messages: Option<u64>,
    /// `None`: no limit.
    pub(super) bytes: Option<u64>,
    pub(super) period: Duration,
}

impl Rate {
    /// Returns the rate, or `None` if it limits nothing.
    pub(super) fn limiting(self) -> Option<Self> {
        (self.messages.is_some() || self.bytes.is_some()).then_some(self)
    }
}

/// One limited quantity. What is used fills a bucket that empties once per period. The last use may
/// overfill it, because the size of messages is known only when they were read.
#[derive(Clone, Copy, Debug)]
struct Bucket {
    allowed: u64,
    period: Duration,
    /// The time at which the bucket will be empty.
    empty_at: Instant,
}

impl Bucket {
    fn time_for(&self, amount: u64) -> Duration {
        let nanos = self.period.as_nanos() * u128::from(amount);
        let nanos = nanos.div_ceil(u128::from(self.allowed.max(1)));
        Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }

    fn take(&mut self, amount: u64, now: Instant) {
        self.empty_at = self.empty_at.max(now) + self.time_for(amount);
    }

    /// Returns the amount that may be used now.
    fn available(&self, now: Instant) -> u64 {
        let used = self.empty_at.since(now);
        let free = self.period.saturating_sub(used).as_nanos();
        let amount = free * u128::from(self.allowed) / self.period.as_nanos().max(1);
        u64::try_from(amount).unwrap_or(u64::MAX)
    }

    /// Returns the time at which a part of the period's amount is available.
    fn ready_at(&self) -> Instant {
        let part = self.time_for((self.allowed / PARTS).max(1));
        let wait_from = self.period.saturating_sub(part);
        Instant(
            self.empty_at.0.saturating_sub(u64::try_from(wait_from.as_nanos()).unwrap_or(u64::MAX)),
        )
    }
}

/// A limit with its present use. Most topics and subscriptions have none.
#[derive(Clone, Debug, Default)]
pub(super) struct RateLimit(Option<Box<Limit>>);

#[derive(Clone, Debug)]
struct Limit {
    rate: Rate,
    messages: Option<Bucket>,
    bytes: Option<Bucket>,
}

impl RateLimit {
    /// Changes the rate. An unchanged one keeps its present use.
    pub(super) fn set(&mut self, rate: Option<Rate>, now: Instant) {
        if self.0.as_ref().map(|limit| limit.rate) == rate {
            return;
        }
        self.0 = rate.map(|rate| {
            let period = rate.period.max(Duration::from_millis(1));
            let bucket = |allowed| Bucket { allowed, period, empty_at: now };
            let (messages, bytes) = (rate.messages.map(bucket), rate.bytes.map(bucket));
            Box::new(Limit { rate, messages, bytes })
        });
    }

    pub(super) fn take(&mut self, messages: u64, bytes: u64, now: Instant) {
        let Some(limit) = &mut self.0 else { return };
        if let Some(bucket) = &mut limit.messages {
            bucket.take(messages, now);
        }
        if let Some(bucket) = &mut limit.bytes {
            bucket.take(bytes, now);
        }
    }

    /// Returns the messages and bytes that may be sent now; the largest numbers if there is no
    /// limit.
    pub(super) fn available(&self, now: Instant) -> (u64, u64) {
        let of = |bucket: Option<Bucket>| bucket.map_or(u64::MAX, |bucket| bucket.available(now));
        self.0.as_ref().map_or((u64::MAX, u64::MAX), |limit| (of(limit.messages), of(limit.bytes)))
    }

    /// Returns the time from which something may be sent again; `None` if it may be now.
    pub(super) fn ready_at(&self, now: Instant) -> Option<Instant> {
        let limit = self.0.as_ref()?;
        let buckets = [limit.messages, limit.bytes].into_iter().flatten();
        let used_up = buckets.filter(|bucket| bucket.available(now) == 0);
        used_up.map(|bucket| bucket.ready_at()).max().filter(|at| *at > now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_holds_over_time() {
        let second = Duration::from_secs(1);
        let rate = Rate { messages: Some(100), bytes: None, period: second };
        let mut limit = RateLimit::default();
        let mut now = Instant(5_000_000_000);
        assert_eq!((limit.available(now), limit.ready_at(now)), ((u64::MAX, u64::MAX), None));
        limit.set(Some(rate), now);
        let (began, mut sent) = (now, 0);
        while now.since(began) < 10 * second {
            match limit.ready_at(now) {
                Some(at) => now = at,
                None => {
                    let count = limit.available(now).0.min(7);
                    sent += count;
                    limit.take(count, 1000, now);
                }
            }
        }
        // One period's amount at once, then 100 a second.
        assert!((1080..=1110).contains(&sent), "{sent}");
    }

    #[test]
    fn an_overfilled_bucket_delays_the_next_message() {
        let mut limit = RateLimit::default();
        let rate = Rate { messages: None, bytes: Some(1000), period: Duration::from_secs(1) };
        limit.set(Some(rate), Instant(0));
        limit.take(1, 5000, Instant(0));
        let ready = limit.ready_at(Instant(0)).unwrap();
        assert_eq!(ready, Instant(4_050_000_000));
        assert!(limit.available(ready).1 > 0 && limit.ready_at(ready).is_none());
        limit.set(Some(rate), Instant(1));
        assert!(limit.ready_at(Instant(1)).is_some(), "the same rate changes nothing");
        limit.set(None, Instant(1));
        assert!(limit.ready_at(Instant(1)).is_none());
    }
}
