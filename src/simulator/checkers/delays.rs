//! P4: a Shared or Key_Shared subscription delivers a message neither before its time nor long after.

use super::finding::{Finding, describe};
use crate::runtime::sim::WALL_SPREAD;
use crate::simulator::feature_history::Feature;
use crate::simulator::history::{History, has_one_consumer};

/// Checks every delivery of a delayed message. The time counts from the send, on the one clock of the
/// history. A broker may be early by as much as its clock was ahead.
pub(super) fn never_early(history: &History, finding: &mut Finding) {
    for delivery in history.deliveries.iter().filter(|one| !has_one_consumer(&one.subscription)) {
        let message = delivery.number.and_then(|number| history.publishes.get(&number));
        let Some(message) = message.filter(|message| message.delay > 0) else { continue };
        finding.compared += 1;
        // Wall clocks are read in whole milliseconds.
        let tolerance = (WALL_SPREAD + history.clocks_ahead).as_nanos() as u64 + 1_000_000;
        let due = (message.sent_at + message.delay).saturating_sub(tolerance);
        if delivery.at < due {
            finding.broken(format!(
                "{}/{} received {} {} ms early",
                delivery.topic,
                delivery.subscription,
                describe(delivery.number),
                (due - delivery.at) / 1_000_000
            ));
        }
    }
}

/// Checks the deliveries after recovery, when all clocks are right again.
pub(super) fn on_time(history: &History, finding: &mut Finding) {
    let topic = Feature::Delays.topic();
    for wait in &history.features.waits {
        finding.compared += 1;
        let early = wait.received_due.unwrap_or_default().saturating_sub(wait.until);
        let late = wait.until.saturating_sub(wait.first_due.max(wait.since));
        if early > 2 * WALL_SPREAD {
            finding.broken(format!("{topic} delivered a message {early:?} early"));
        } else if late > history.features.lateness_max() {
            finding
                .broken(format!("{topic} delivered nothing for {late:?} while a message was due"));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::simulator::checkers::NEVER_EARLY;
    use crate::simulator::checkers::good_history::good;

    #[test]
    fn an_early_delivery_is_detected() {
        let mut history = good();
        let number = *history.publishes.keys().next().unwrap();
        history.sent_with(number, None, Duration::from_millis(50));
        history.deliveries.truncate(1);
        assert_eq!(NEVER_EARLY.check(&history).violations.len(), 1);
        history.clocks_ahead = Duration::from_millis(50);
        assert_eq!(NEVER_EARLY.check(&history).violations, []);
        history.clocks_ahead = Duration::ZERO;
        history.deliveries[0].at = 50_000_000;
        let finding = NEVER_EARLY.check(&history);
        assert_eq!((finding.compared, finding.violations), (1, Vec::new()));
    }
}
