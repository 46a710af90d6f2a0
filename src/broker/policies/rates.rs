//! Policies that limit rates.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::values::Policies;
use crate::broker::rate_limit::Rate;

/// The rate at which messages are delivered. −1 is no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DispatchRate {
    #[serde(rename = "dispatchThrottlingRateInMsg", default = "no_limit")]
    pub messages: i64,
    #[serde(rename = "dispatchThrottlingRateInByte", default = "no_limit")]
    pub bytes: i64,
    #[serde(rename = "ratePeriodInSecond", default = "one")]
    pub seconds: u32,
    /// Not supported: the limit would follow the publish rate.
    #[serde(default)]
    pub relative_to_publish_rate: bool,
}

/// The rate at which messages are accepted, per second. −1 is no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublishRate {
    #[serde(rename = "publishThrottlingRateInMsg", default = "no_limit")]
    pub messages: i64,
    #[serde(rename = "publishThrottlingRateInByte", default = "no_limit")]
    pub bytes: i64,
}

/// The number of times that a consumer may subscribe per period. −1 and 0 are no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubscribeRate {
    #[serde(rename = "subscribeThrottlingRatePerConsumer", default = "no_limit")]
    pub times: i64,
    #[serde(rename = "ratePeriodInSecond", default = "thirty")]
    pub seconds: u32,
}

const fn thirty() -> u32 {
    30
}

const fn no_limit() -> i64 {
    -1
}

const fn one() -> u32 {
    1
}

fn limit(value: i64) -> Option<u64> {
    u64::try_from(value).ok().filter(|value| *value > 0)
}

fn of_dispatch(rate: Option<DispatchRate>) -> Option<Rate> {
    let rate = rate?;
    let period = Duration::from_secs(u64::from(rate.seconds.max(1)));
    Rate { messages: limit(rate.messages), bytes: limit(rate.bytes), period }.limiting()
}

impl Policies {
    pub(super) fn rate_problem(&self) -> Option<String> {
        let rates = [self.dispatch_rate, self.subscription_dispatch_rate];
        let is_relative = rates.iter().flatten().any(|rate| rate.relative_to_publish_rate);
        is_relative.then(|| "relativeToPublishRate is not supported".to_owned())
    }

    /// Returns the limit of all deliveries of a topic.
    pub(in crate::broker) fn dispatch_rate(&self) -> Option<Rate> {
        of_dispatch(self.dispatch_rate)
    }

    /// Returns the limit of the deliveries of each subscription.
    pub(in crate::broker) fn subscription_dispatch_rate(&self) -> Option<Rate> {
        of_dispatch(self.subscription_dispatch_rate)
    }

    /// Returns the number of times that a consumer may subscribe, and the period.
    pub(in crate::broker) fn subscribe_rate(&self) -> Option<(u64, Duration)> {
        let rate = self.subscribe_rate?;
        Some((limit(rate.times)?, Duration::from_secs(u64::from(rate.seconds.max(1)))))
    }

    /// Returns the limit of the messages accepted by a topic.
    pub(in crate::broker) fn publish_rate(&self) -> Option<Rate> {
        let rate = self.publish_rate?;
        let period = Duration::from_secs(1);
        Rate { messages: limit(rate.messages), bytes: limit(rate.bytes), period }.limiting()
    }
}
