//! Tests of the pure parts. `src/broker/tests/bundle_logs.rs` tests whole logs.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use proptest::prelude::*;

use super::checkpoint::{Replay, checkpoint};
use super::format::{Change, Entries, Moved, Place, Record, Sleep, SleepNote, Value, to_entries};
use super::garbage::{Piece, pieces, survey};
use super::pipeline::Pipeline;
use super::record::LogRecord;
use super::rows::SleepingTopics;
use super::runs::Span;
use super::table::Table;
use super::takeover::Origin;
use super::wakefulness::{Activity, Wakefulness};
use crate::broker::ownership::{Bundle, Lineage};
use crate::domain::{EntryId, Instant, LedgerId, NamespaceName};

#[derive(Clone, Debug, Default, PartialEq)]
struct TopicModel {
    record: Bytes,
    value: Vec<Bytes>,
    ledgers: BTreeMap<u64, Vec<Bytes>>,
    is_asleep: bool,
}

/// A log whose segments are in memory, with what it should hold.
#[derive(Default)]
struct Model {
    table: Table,
    segments: BTreeMap<u32, Vec<Bytes>>,
    topics: BTreeMap<String, TopicModel>,
    /// Copies that were read and are not written yet.
    copies: Vec<Change>,
    last_id: u64,
}

impl Model {
    fn roll(&mut self) {
        let entries = checkpoint(&self.table, 40);
        assert!(replayed(&entries[..entries.len() - 1]).is_err());
        self.table.begin_segment(LedgerId(1), entries.len() as u32, 100);
        self.segments.insert(self.table.segments.last().unwrap().number, entries);
    }

    fn write(&mut self, change: &Change) -> bool {
        let last = self.table.segments.last().unwrap().number;
        self.segments.get_mut(&last).unwrap().extend(to_entries(&[change]));
        self.table.apply(change)
    }

    fn read(&self, place: Place) -> Change {
        Change::from_entry(&self.segments[&place.segment][place.entry as usize]).unwrap()
    }

    fn content(&self, place: Place) -> Bytes {
        self.read(place).content().unwrap().1.clone()
    }

    fn payloads(&self, ledger: u64, spans: impl IntoIterator<Item = Span>) -> Vec<Bytes> {
        let read = |(numbers, place): Span| {
            let (Change::Append(run) | Change::Copy(run)) = self.read(place) else { panic!() };
            assert_eq!((run.ledger, run.first..run.end()), (ledger, numbers));
            run.payloads
        };
        spans.into_iter().flat_map(read).collect()
    }

    fn collect_garbage(&mut self) {
        let (unused, sparse) = survey(&self.table, 100_000);
        self.segments.retain(|number, _| unused.iter().all(|one| one.number != *number));
        let copy = |piece| match piece {
            Piece::Content(topic, from) => {
                Change::Move(Moved { topic, from, content: self.content(from) })
            }
            Piece::Runs(ledger, spans) => {
                let first = spans[0].0.start;
                Change::Copy(Entries { ledger, first, payloads: self.payloads(ledger, spans) })
            }
        };
        self.copies = pieces(&self.table, &sparse, 20).into_iter().map(copy).collect();
    }

    fn change_topic(&mut self, kind: u8, topic: String, content: Bytes) {
        let model = self.topics.entry(topic.clone()).or_default();
        let value = Value { topic: topic.clone(), name: "v".to_owned(), content: content.clone() };
        let change = match (kind, model.ledgers.iter_mut().next_back()) {
            (0..=2, _) | (_, None) => {
                if kind < 2 {
                    model.ledgers.pop_first();
                }
                self.last_id += 1;
                model.ledgers.insert(self.last_id, Vec::new());
                (model.record, model.is_asleep) = (content.clone(), false);
                let ledgers = model.ledgers.keys().copied().collect();
                Change::Record(Record { topic, content, ledgers, bytes: 7 })
            }
            (3, _) => {
                self.topics.remove(&topic);
                Change::Delete(topic)
            }
            (4, _) => {
                model.value.clear();
                Change::Remove(value)
            }
            (5, _) if !model.value.is_empty() => {
                model.value.push(content);
                Change::Add(value)
            }
            (5..=7, _) => {
                model.value = vec![content];
                Change::Put(value)
            }
            (8, _) => {
                model.is_asleep = true;
                Change::Sleep(Sleep { topic, note: SleepNote { backlog: 3, ..Default::default() } })
            }
            (_, Some((ledger, stored))) => {
                let (first, payloads) =
                    (stored.len() as u32, vec![content; usize::from(kind % 2) + 1]);
                stored.extend(payloads.clone());
                Change::Append(Entries { ledger: *ledger, first, payloads })
            }
        };
        assert!(self.write(&change));
    }

    fn check(&self) {
        let table = replayed(&self.segments[&self.table.segments.last().unwrap().number]).unwrap();
        assert!(table.has_content_of(&self.table));
        let messages = |id: &u64| (*id, self.payloads(*id, table.ledgers[id].spans_from(0)));
        let found = table.rows.starting_at("").map(|(name, row)| {
            let parts = row.values.iter().flat_map(|value| &value.parts);
            let topic = TopicModel {
                record: self.content(row.record.unwrap()),
                value: parts.map(|place| self.content(*place)).collect(),
                ledgers: row.ledgers.iter().map(messages).collect(),
                is_asleep: row.note.is_some(),
            };
            (name.to_owned(), topic)
        });
        assert_eq!(found.collect::<BTreeMap<_, _>>(), self.topics);
        let listed: usize = self.topics.values().map(|topic| topic.ledgers.len()).sum();
        assert_eq!(table.ledgers.len(), listed);
        let topics = self.topics.values().filter(|topic| topic.is_asleep).count() as u64;
        let sleeping = SleepingTopics { topics, bytes: 7 * topics, backlog: 3 * topics };
        assert_eq!(table.rows.sleeping(), sleeping);
    }
}

fn replayed(entries: &[Bytes]) -> Result<Table, String> {
    let mut replay = Replay::of(LedgerId(1));
    entries.iter().try_for_each(|entry| replay.take(entry))?;
    replay.finish()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn the_table_finds_everything_after_rolls_copies_and_deletions(
        steps in proptest::collection::vec((0..19_u8, 0..3_u8), 150),
    ) {
        let mut model = Model::default();
        model.roll();
        for (number, (kind, topic)) in steps.into_iter().enumerate() {
            match kind {
                14 | 15 => model.roll(),
                16 | 17 => model.collect_garbage(),
                18 => std::mem::take(&mut model.copies).iter().for_each(|one| _ = model.write(one)),
                _ => model.change_topic(kind, format!("t{topic}"), number.to_string().into()),
            }
            model.check();
        }
    }
}

#[test]
fn changes_complete_in_order_and_only_unstored_ones_are_sent_again() {
    let change = |number: u8| Change::Delete(number.to_string());
    let taken = |pipeline: &mut Pipeline<u8>, stored| -> Vec<u8> {
        std::iter::from_fn(|| Some(pipeline.take(EntryId(stored))?.1)).collect()
    };
    let mut pipeline = Pipeline::new();
    pipeline.continue_at(EntryId(2));
    (0..3).for_each(|number| pipeline.push((number != 1).then(|| change(number)), number));
    assert_eq!(pipeline.send(|_| false), 0);
    pipeline.send(|batch| batch == [&change(0), &change(2)]);
    pipeline.push(Some(change(3)), 3);
    assert!(taken(&mut pipeline, 1).is_empty());
    assert_eq!(taken(&mut pipeline, 2), [0, 1]);
    pipeline.continue_at(EntryId(1));
    pipeline.send(|batch| batch == [&change(2), &change(3)]);
    assert_eq!(taken(&mut pipeline, 2), [2, 3]);
    assert!(pipeline.is_drained());
}

#[test]
fn a_topic_sleeps_only_without_readers_work_and_recent_use() {
    let (idle, patience) = (Activity::Idle(SleepNote::default()), Duration::from_nanos(10));
    let mut topic = Wakefulness::default();
    topic.hold();
    assert!((0..20).all(|now| !topic.kept(idle, Instant(now), patience)));
    topic.release();
    assert!((20..30).all(|now| !topic.kept(idle, Instant(now), patience)));
    let asleep =
        [Activity::Working, idle, idle].map(|seen| topic.kept(seen, Instant(30), patience));
    assert_eq!(asleep, [false, false, true]);
    assert!(!topic.touch());
}

#[test]
fn an_owner_continues_only_the_log_of_its_own_bundle() {
    let origin = |has_sources: bool, owner: Option<u64>, generation| {
        let mut sources = Bundle::all(&NamespaceName::public_default(), 1);
        sources.retain(|_| has_sources);
        let record = LogRecord::new(Some(LedgerId(7)), owner, generation);
        Origin::of(&Lineage { generation: 2, sources }, Some(&record))
    };
    let (live, sealed, continues) = (Some(1), None, Some(Origin::Segment(LedgerId(7))));
    assert_eq!(origin(true, live, 2), continues, "an heir that has had an owner");
    assert_eq!(origin(true, sealed, 1), Some(Origin::Sources), "merged into an earlier range");
    assert_eq!([origin(false, sealed, 3), origin(false, live, 4)], [None, None], "replaced");
    // Records that a deleted namespace has left.
    assert_eq!(origin(false, live, 1), continues);
    assert_eq!(origin(false, sealed, 2), Some(Origin::Sources));
    assert_eq!(origin(true, live, 1), Some(Origin::Sources));
}
