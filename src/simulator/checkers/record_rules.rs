//! P2, P5: every change of a record in metadata builds on the one before it, and the headers of a topic's
//! entries agree with each other and with its record.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::finding::Finding;
use super::ledger_rules::deleted_ledger;
use crate::broker::EntryHeader;
use crate::domain::{FormatLevel, LedgerId};
use crate::ledger::repair::RepairProgress;
use crate::metadata::WatchEvent;
use crate::runtime::sim::WALL_SPREAD;
use crate::simulator::history::History;
use crate::simulator::promises::NodeFact;
use crate::simulator::promises::bookie::BookieFact;

const TOPICS: &str = "/topics/";
const BUNDLES: &str = "/ownership/";

#[derive(Deserialize)]
struct Topic {
    epoch: u64,
    owner: u64,
    ledgers: Vec<Listed>,
}

#[derive(Clone, Copy, Deserialize)]
struct Listed {
    id: LedgerId,
    entries: i64,
    first_index: u64,
    first_number: u64,
    closed: bool,
}

#[derive(Deserialize)]
struct Bundle {
    owner: Option<u64>,
    epoch: u64,
}

/// The newest records under a prefix.
struct Records<T>(&'static str, BTreeMap<String, T>);

impl<T: DeserializeOwned> Records<T> {
    /// Applies an event, and checks that a new record may follow the old one.
    fn take(&mut self, event: &WatchEvent, may_follow: fn(&T, &T) -> bool, finding: &mut Finding) {
        let Some(name) = event.key().strip_prefix(self.0) else { return };
        let old = self.1.remove(name);
        let WatchEvent::Put { key, value } = event else { return };
        finding.compared += 1;
        let new: Option<T> = serde_json::from_slice(&value.value).ok();
        if !new.as_ref().is_some_and(|new| old.is_none_or(|old| may_follow(&old, new))) {
            let text = String::from_utf8_lossy(&value.value);
            finding.broken(format!("{key} does not follow from its former value: {text}"));
        }
        self.1.extend(new.map(|new| (name.to_owned(), new)));
    }
}

impl Topic {
    /// Returns whether another owner has the next epoch, and every ledger keeps its place and its end.
    fn may_become(&self, new: &Self) -> bool {
        let stays = |old: &Listed| {
            let Ok(at) = new.ledgers.binary_search_by_key(&old.id, |new| new.id) else {
                return true;
            };
            let new = &new.ledgers[at];
            (old.first_index, old.first_number) == (new.first_index, new.first_number)
                && (!old.closed || (new.closed && old.entries == new.entries))
        };
        new.epoch == self.epoch + u64::from(new.owner != self.owner)
            && self.ledgers.iter().all(stays)
    }
}

/// Follows the records of topics, bundles and locks, and the entries of the topics of producers.
pub(super) fn record_rules(history: &History, finding: &mut Finding) {
    let mut topics = Records::<Topic>(TOPICS, BTreeMap::new());
    let mut bundles = Records::<Bundle>(BUNDLES, BTreeMap::new());
    let mut locks = Records::<RepairProgress>(RepairProgress::PREFIX, BTreeMap::new());
    let mut indexes = Indexes::default();
    let lag_max = (history.clocks_behind + 2 * WALL_SPREAD).as_millis() as u64;
    history.promises.each(|_, fact| match fact {
        NodeFact::Changed(event) => {
            topics.take(event, Topic::may_become, finding);
            bundles.take(
                event,
                |old, new| new.epoch == old.epoch + u64::from(new.owner.is_some()),
                finding,
            );
            locks.take(event, |old, new| old.nonce == new.nonce, finding);
            if let Some(name) = event.key().strip_prefix(TOPICS)
                && let Some(topic) = topics.1.get(name)
                && history.final_chains.contains_key(name)
            {
                indexes.take(topic, finding);
            }
            let Some(id) = deleted_ledger(event) else { return };
            for (name, topic) in &topics.1 {
                if topic.ledgers.iter().any(|listed| listed.id == id) {
                    finding.broken(format!("ledger {id} is deleted while {name} lists it"));
                }
            }
        }
        NodeFact::Bookie(BookieFact::Sent(_, entry)) if indexes.0.contains_key(&entry.ledger) => {
            let (ledger, id) = (entry.ledger, entry.entry.0);
            let Ok((header, _)) = EntryHeader::split(entry.payload.clone(), FormatLevel::NEWEST)
            else {
                return finding.broken(format!("entry {ledger}:{id} has no header"));
            };
            indexes.agree(ledger, id, header.first_index, finding);
            indexes.agree(
                ledger,
                id + 1,
                header.first_index + u64::from(header.message_count),
                finding,
            );
            if header.broker_time.0 + lag_max < header.publish_time.0 {
                finding
                    .broken(format!("entry {ledger}:{id} arrived before it was sent: {header:?}"));
            }
        }
        _ => {}
    });
}

/// By ledger and entry, the number of messages of the topic before it.
#[derive(Default)]
struct Indexes(BTreeMap<LedgerId, BTreeMap<i64, u64>>);

impl Indexes {
    /// Takes the place of a topic's last ledger, which is where the one before it ends.
    fn take(&mut self, topic: &Topic, finding: &mut Finding) {
        let Some((last, earlier)) = topic.ledgers.split_last() else { return };
        self.agree(last.id, 0, last.first_index, finding);
        if let Some(previous) = earlier.last() {
            self.agree(previous.id, previous.entries, last.first_index, finding);
        }
    }

    fn agree(&mut self, ledger: LedgerId, entry: i64, index: u64, finding: &mut Finding) {
        let known = *self.0.entry(ledger).or_default().entry(entry).or_insert(index);
        finding.compared += 1;
        if known != index {
            finding.broken(format!("both {known} and {index} messages precede {ledger}:{entry}"));
        }
    }
}
