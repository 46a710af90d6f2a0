//! The limit of how often a consumer subscribes to a topic. Pure: the caller passes the time.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::broker::error::BrokerError;
use crate::broker::messages::SubscribeOptions;
use crate::broker::policies::Policies;
use crate::domain::Instant;
use crate::pulsar_protocol::key_hash;

/// Consumers counted in one period. Further ones are not limited: if they were refused, one client could
/// lock all others out.
const COUNTED_MAX: usize = 10_000;

/// A consumer across its connections: the hashes of its host and of its name, and its id.
type Identity = (u32, u32, u64);

/// The attempts to subscribe in the present period, which begins with the first of them.
#[derive(Default)]
pub(super) struct SubscribeAttempts {
    since: Option<Instant>,
    counts: BTreeMap<Identity, u64>,
}

impl SubscribeAttempts {
    /// Counts an attempt. Fails if the consumer has used up those of this period.
    pub(super) fn admit(
        &mut self,
        policies: &Policies,
        options: &SubscribeOptions,
        now: Instant,
    ) -> Result<(), BrokerError> {
        self.forget_old(policies, now);
        let Some((allowed, _)) = policies.subscribe_rate() else { return Ok(()) };
        let address = options.connection.address.as_str();
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let name = key_hash(options.consumer_name.as_bytes());
        if self.count((key_hash(host.as_bytes()), name, options.consumer_id), now) > allowed {
            let reason = "Subscribe limited by subscribe rate limit per consumer.";
            return Err(BrokerError::NotAllowed(reason.to_owned()));
        }
        Ok(())
    }

    /// Returns the attempts of a consumer, including a new one.
    fn count(&mut self, consumer: Identity, now: Instant) -> u64 {
        self.since.get_or_insert(now);
        if self.counts.len() >= COUNTED_MAX && !self.counts.contains_key(&consumer) {
            return 1;
        }
        *self.counts.entry(consumer).and_modify(|count| *count += 1).or_insert(1)
    }

    /// Forgets all attempts if their period is over.
    pub(super) fn forget_old(&mut self, policies: &Policies, now: Instant) {
        let period = policies.subscribe_rate().map_or(Duration::ZERO, |(_, period)| period);
        if self.since.is_some_and(|since| now.since(since) >= period) {
            *self = Self::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempts_are_bounded_and_end_with_their_period() {
        let rate = r#"{"clusterSubscribeRate": {"subscribeThrottlingRatePerConsumer": 1}}"#;
        let policies: Policies = serde_json::from_str(rate).unwrap();
        let (mut attempts, start) = (SubscribeAttempts::default(), Instant(0));
        for id in 0..2 * COUNTED_MAX as u64 {
            assert_eq!(attempts.count((0, 0, id), start), 1);
        }
        assert_eq!(attempts.counts.len(), COUNTED_MAX);
        for (seconds, count) in [(29, 2), (30, 1), (59, 2)] {
            let now = start + Duration::from_secs(seconds);
            attempts.forget_old(&policies, now);
            assert_eq!(attempts.count((0, 0, 0), now), count);
        }
    }
}
