//! P5: a deposed owner can do no harm. Each epoch of a topic belongs to one broker, and every
//! position in a receipt lies before the end that the next owner recovered.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::Deserialize;

use super::bundle_logs::topic_record;
use super::finding::Finding;
use crate::metadata::Metadata;
use crate::node::Node;
use crate::simulator::history::{FinalChain, History, ListedLedger};

/// Text of the violation for a receipt whose position is beyond the end of its ledger. The run
/// report looks for it.
pub const BEHIND_ITS_END: &str = "the ledger ends after";

#[derive(Deserialize)]
struct Record {
    epoch: u64,
    ledgers: Vec<ListedLedger>,
}

/// Reads a topic's record. Returns `None` if it does not exist or metadata does not respond.
pub async fn final_chain(metadata: &Metadata, topic: &str) -> Option<FinalChain> {
    chain_in(&metadata.get(&format!("/topics/{topic}")).await.ok()??.value)
}

/// Reads a topic's record through brokers, which also find it in the log of a bundle.
pub async fn served_chain(nodes: &[Arc<Node>], topic: &str) -> Option<FinalChain> {
    chain_in(&topic_record(nodes, topic).await.ok()??)
}

fn chain_in(record: &[u8]) -> Option<FinalChain> {
    let record: Record = serde_json::from_slice(record).ok()?;
    Some(FinalChain { epoch: record.epoch, ledgers: record.ledgers })
}

/// Checks that receipts of one epoch come from one broker, that epochs rise along the chain, and
/// that no receipt names a position beyond a ledger's end. Skips receipts of ledgers deleted since.
pub(super) fn single_writer(history: &History, finding: &mut Finding) {
    for (topic, chain) in &history.final_chains {
        for pair in chain.ledgers.windows(2) {
            finding.compared += 1;
            if let [one, two] = pair
                && (one.epoch > two.epoch || one.id >= two.id)
            {
                let detail = format!("{topic}: ledger {two:?} follows {one:?}");
                finding.broken(detail);
            }
        }
        let last = chain.ledgers.last().map_or(0, |ledger| ledger.epoch);
        if last > chain.epoch {
            let detail = format!(
                "{topic}: the record of epoch {} lists a ledger of epoch {last}",
                chain.epoch
            );
            finding.broken(detail);
        }
    }
    let mut writers: BTreeMap<(&str, u64), BTreeSet<&str>> = BTreeMap::new();
    for (number, record, place) in history.committed() {
        let Some(chain) = history.final_chains.get(&record.topic) else { continue };
        let id = place.position.ledger.0;
        let Some(ledger) = chain.ledgers.iter().find(|ledger| ledger.id == id) else { continue };
        finding.compared += 1;
        if ledger.closed && place.position.entry.0 >= ledger.entries as i64 {
            let detail = format!(
                "{}: message {} has a receipt for {place}, but {BEHIND_ITS_END} {} entries",
                record.topic, number.0, ledger.entries
            );
            finding.broken(detail);
        }
        let key = (record.topic.as_str(), ledger.epoch);
        writers.entry(key).or_default().insert(record.broker.as_str());
    }
    for ((topic, epoch), brokers) in writers {
        if brokers.len() > 1 {
            let detail =
                format!("{topic}: several brokers sent receipts in epoch {epoch}: {brokers:?}");
            finding.broken(detail);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::simulator::checkers::good_history::{TOPIC, broken, good};
    use crate::simulator::history::{ListedLedger, MessageNumber};

    #[test]
    fn two_writers_of_one_epoch_are_detected() {
        let mut history = good();
        history.sent_to(MessageNumber(2), "two:6650".to_owned());
        assert_eq!(broken(&history), ["single_writer"]);
    }

    #[test]
    fn a_receipt_beyond_the_end_that_was_found_is_detected() {
        let mut history = good();
        history.final_chains.get_mut(TOPIC).unwrap().ledgers[0].entries = 2;
        assert_eq!(broken(&history), ["single_writer"]);
    }

    #[test]
    fn an_epoch_that_falls_is_detected() {
        let mut history = good();
        let chain = history.final_chains.get_mut(TOPIC).unwrap();
        chain.ledgers[0].epoch = 2;
        chain.ledgers.push(ListedLedger { id: 4, entries: 0, closed: false, epoch: 1 });
        chain.epoch = 2;
        assert_eq!(broken(&history), ["single_writer"]);
    }
}
