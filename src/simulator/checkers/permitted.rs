//! P10: what a client did was permitted by a rule in force.

use super::finding::Finding;
use crate::simulator::guest_history::GuestHistory;
use crate::simulator::history::History;

/// Checks every message that a guest has stored.
pub(super) fn permitted(history: &History, finding: &mut Finding) {
    let GuestHistory { changes, messages, tokens, grace, .. } = &history.guests;
    // A permission counts from the first attempt to grant it until its withdrawal was confirmed.
    let permissions: Vec<(u64, u64)> = (0..changes.len())
        .filter(|index| changes[*index].permits)
        .map(|index| {
            let withdrawn = changes.get(index + 1).and_then(|next| next.done_at);
            (changes[index].asked_at, withdrawn.unwrap_or(u64::MAX))
        })
        .collect();
    for message in messages {
        finding.compared += 1;
        let rules_since = history.guests.rules_since(message);
        let is_permitted =
            permissions.iter().any(|(from, to)| *from <= message.receipt_at && rules_since <= *to);
        if !is_permitted {
            finding.broken(format!("a guest without permission has stored a message: {message:?}"));
        }
        let (token, seen_since) = (&tokens[message.token], message.sent_at.saturating_sub(*grace));
        if history.guests.has_right_clocks && token.until < seen_since {
            finding.broken(format!("a guest's token has expired before its message: {message:?}"));
        }
        let is_revoked = token.revoked_at.is_some_and(|revoked_at| revoked_at < seen_since);
        if history.guests.has_prompt_files && is_revoked {
            finding.broken(format!("a guest's token was revoked before its message: {message:?}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::simulator::guest_history::{GuestMessage, GuestToken, Lapse};

    /// The end of a token that was revoked at 140.
    const REVOKED: u64 = 2000;

    #[test]
    fn messages_need_a_permission_and_a_valid_token() {
        let mut history = History::default();
        let guests = &mut history.guests;
        (guests.grace, guests.has_right_clocks, guests.has_prompt_files) = (10, true, true);
        for (permits, asked_at) in [(true, 100), (false, 200), (true, 300), (false, 400)] {
            let index = guests.changing(permits, asked_at);
            guests.changes[index].done_at = (asked_at < 400).then_some(asked_at + 5);
        }
        let lapse = |broker: &str, during| Lapse { broker: broker.to_owned(), during };
        guests.lapses = vec![lapse("other", 0..1000), lapse("b", 250..260), lapse("b", 215..217)];
        let mut broken = |sent_at, receipt_at, until| {
            let revoked_at = (until == REVOKED).then_some(140);
            let revocation = String::new();
            history.guests.tokens = vec![GuestToken { until, revocation, revoked_at }];
            let message = GuestMessage { broker: "b".to_owned(), sent_at, receipt_at, token: 0 };
            history.guests.messages = vec![message];
            let mut finding = Finding::new("permitted", "P10");
            permitted(&history, &mut finding);
            finding.violations.len()
        };
        assert_eq!(broken(50, 99, 1000), 1, "before the first permission");
        assert_eq!(broken(50, 100, 1000), 0);
        assert_eq!(broken(215, 220, 1000), 0, "a broker may still use the old rules");
        assert_eq!(broken(226, 230, 1000), 0, "its broker was without metadata until recently");
        assert_eq!(broken(227, 230, 1000), 1, "after the withdrawal");
        assert_eq!(broken(255, 256, 1000), 1, "its broker lost metadata long after the withdrawal");
        assert_eq!(broken(227, 300, 1000), 0, "permitted again while it was on its way");
        assert_eq!(broken(900, 910, 1000), 0, "the last withdrawal was never confirmed");
        assert_eq!(broken(150, 160, 140), 0);
        assert_eq!(broken(150, 160, 139), 1, "the token has expired");
        assert_eq!(broken(150, 160, REVOKED), 0);
        assert_eq!(broken(151, 160, REVOKED), 1, "the token was revoked");
    }
}
