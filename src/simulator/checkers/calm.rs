//! P6: without a fault nothing fails. Time-outs, retries, recovery and repair hide many bugs from clients,
//! so a run without faults must not need any of them.

use std::collections::BTreeSet;
use std::time::Duration;

use super::finding::Finding;
use crate::ledger::LedgerState;
use crate::ledger::repair::RepairMarker;
use crate::simulator::history::{History, PublishFate};
use crate::simulator::metadata_history::ConsensusFact;
use crate::simulator::promises::NodeFact;
use crate::simulator::stream_history::StreamFate;

/// Time limit of a receipt. It is shorter than the timers that would make up for a lost wake-up.
const RECEIPT_LIMIT: Duration = Duration::from_millis(150);
/// Time limit of a request to metadata, which may have to find the leader first.
const METADATA_LIMIT: Duration = Duration::from_millis(500);

/// Checks the history of a run without faults.
pub(super) fn calm_runs_are_flawless(history: &History, finding: &mut Finding) {
    let mut started = BTreeSet::new();
    history.promises.each(|node, fact| {
        let flaw = match fact {
            NodeFact::Starts(_) => (!started.insert(node)).then(|| format!("node {node} restarts")),
            NodeFact::Recorded(record) if record.state == LedgerState::InRecovery => {
                Some(format!("ledger {} ({}) is recovered", record.ledger, record.purpose))
            }
            NodeFact::Recorded(record) => (record.fragments.len() > 1)
                .then(|| format!("a bookie of ledger {} is replaced", record.ledger)),
            NodeFact::Changed(event) => {
                let marked = event.key().strip_prefix(RepairMarker::PREFIX);
                marked.map(|ledger| format!("ledger {ledger} needs repair"))
            }
            _ => return,
        };
        count(finding, flaw);
    });
    let leads = |fact: &&ConsensusFact| matches!(fact, ConsensusFact::Leads { .. });
    let elections = history.metadata.consensus.iter().filter(leads).count();
    count(finding, (elections > 1).then(|| format!("metadata elects {elections} leaders")));
    for (number, publish) in &history.publishes {
        let is_unknown = publish.fate == PublishFate::Unknown;
        count(finding, is_unknown.then(|| format!("message {} gets no answer", number.0)));
    }
    for append in &history.streams.appends {
        let is_unknown = append.fate == StreamFate::Unknown;
        count(finding, is_unknown.then(|| format!("record {} gets no answer", append.record)));
    }
    for ack in &history.acks {
        // The end of the run takes the receipts that are on their way.
        let flaw = match ack.receipt_at.or(history.stopped_at) {
            Some(at) => late("an acknowledgement", (ack.asked_at, at), RECEIPT_LIMIT),
            None => Some(format!("the acknowledgement of {} gets no receipt", ack.position)),
        };
        count(finding, flaw);
    }
    for call in &history.metadata.registers {
        let times = (call.asked_at, call.answered_at);
        count(finding, late("a request to metadata", times, METADATA_LIMIT));
    }
}

fn late(request: &str, (asked_at, answered_at): (u64, u64), limit: Duration) -> Option<String> {
    let at = Duration::from_nanos(asked_at);
    let took = Duration::from_nanos(answered_at).saturating_sub(at);
    (took > limit).then(|| format!("{request} at {at:?} takes {took:?}"))
}

fn count(finding: &mut Finding, flaw: Option<String>) {
    finding.compared += 1;
    if let Some(flaw) = flaw {
        finding.broken(format!("{flaw}, although no fault was injected"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::simulator::checkers::good_history::good;

    fn violations(history: &History) -> usize {
        let mut finding = Finding::new("calm_runs_are_flawless", "P6");
        calm_runs_are_flawless(history, &mut finding);
        finding.violations.len()
    }

    #[test]
    fn a_late_receipt_and_a_missing_one_are_detected() {
        let mut history = good();
        history.publishes.retain(|_, publish| publish.fate != PublishFate::Unknown);
        assert_eq!(violations(&history), 0);
        history.acks[0].receipt_at = Some(history.acks[0].asked_at + 200_000_000);
        assert_eq!(violations(&history), 1);
        history.acks[0].receipt_at = None;
        history.sent("topic", 1, 0);
        assert_eq!(violations(&history), 2);
        for (after, count) in [(200_000_000, 2), (100_000_000, 1)] {
            history.stopped_at = Some(history.acks[0].asked_at + after);
            assert_eq!(violations(&history), count);
        }
    }
}
