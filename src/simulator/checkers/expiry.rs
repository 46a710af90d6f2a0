//! P1: time to live, backlog quotas and retention remove what they should, and nothing else.

use super::finding::Finding;
use crate::runtime::sim::WALL_SPREAD;
use crate::simulator::feature_history::{
    EXPIRY_AGE, ExpiryRule, Feature, QUOTA_MESSAGES, RETENTION, Sent,
};
use crate::simulator::history::History;

/// Messages that an eviction leaves at least: it frees a tenth of the quota, and headers count too.
const KEPT_MIN: usize = QUOTA_MESSAGES - 2;

/// Checks that every message that was seen to be gone was old enough, or far enough from the end.
pub(super) fn expires_nothing_else(history: &History, finding: &mut Finding) {
    let (topic, rule) = (Feature::Expiry.topic(), history.features.expiry_rule);
    let sends = history.features.sent(Feature::Expiry);
    // One broker's clock dates a message, and another's may judge its age.
    let tolerance = history.clocks_behind + history.clocks_ahead + 2 * WALL_SPREAD;
    for &(at, oldest) in &history.features.oldest {
        finding.compared += 1;
        let is_gone = |sent: &&Sent| sent.receipt.is_some_and(|id| id.position < oldest);
        let Some(youngest) = sends.iter().rfind(is_gone) else { continue };
        let age = at.saturating_sub(youngest.at);
        let kept = sends.iter().filter(|sent| sent.at <= at && !is_gone(sent)).count();
        let is_allowed = match rule {
            ExpiryRule::TimeToLive | ExpiryRule::AgeQuota => age + tolerance >= EXPIRY_AGE,
            ExpiryRule::Retention => age + tolerance >= RETENTION,
            ExpiryRule::SizeQuota => kept >= KEPT_MIN,
        };
        if !is_allowed {
            finding.broken(format!(
                "{topic} began at {oldest}: {rule:?} removed a message of age {age:?} and left {kept}"
            ));
        }
    }
}

/// Checks that the messages from before the recovery were removed in the end.
pub(super) fn expires_in_time(history: &History, finding: &mut Finding) {
    let (topic, features) = (Feature::Expiry.topic(), &history.features);
    let (Some(end), Some((at, oldest))) = (features.expires_before, features.oldest.last()) else {
        return;
    };
    finding.compared += 1;
    if *oldest < end {
        let rule = features.expiry_rule;
        finding.broken(format!("{topic} still had {oldest} at {at:?}, in spite of {rule:?}"));
    }
}
