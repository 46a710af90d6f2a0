//! P1, P2 for direct clients of ledgers: all are told the same end, and read what was appended.

use super::finding::Finding;
use crate::ledger::WriterEnd;
use crate::simulator::history::History;

/// Compares what the writer, the recoveries and the reader of each ledger were told.
pub(super) fn ledger_clients_agree(history: &History, finding: &mut Finding) {
    for (ledger, trial) in &history.ledgers {
        finding.compared += 1 + (trial.ends.len() + trial.read.len()) as u64;
        let mut broken = |detail: String| finding.broken(format!("ledger {ledger} {detail}"));
        if let Some((asked, got)) = trial.quorums
            && (asked.write, asked.ack) != (got.write, got.ack)
        {
            broken(format!("has {got:?} instead of {asked:?}"));
        }
        if trial.ends.windows(2).any(|pair| pair[0] != pair[1]) {
            broken(format!("has several ends: {:?}", trial.ends));
        }
        let is_true = match &trial.writer_ends[..] {
            [] => !trial.is_closing,
            [(reason, was_closing)] => *was_closing || *reason != WriterEnd::Closed,
            _ => false,
        };
        if !is_true {
            broken(format!("has a writer that reported its end as {:?}", trial.writer_ends));
        }
        for (place, entry) in trial.read.iter().enumerate() {
            if trial.appended.get(place) != Some(&entry.payload) {
                broken(format!("has {:?} as entry {place}", entry.payload));
            }
        }
    }
}
