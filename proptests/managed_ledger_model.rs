//! Runs the append machine against storage that confirms, fails and recovers at random. Every entry
//! has one outcome, in order; committed entries are stored once, in order and with consecutive
//! numbers; a wrong expected number is answered with the right one; and no entry of a session is
//! accepted after a refused one.

use std::time::Duration;

use bytes::Bytes;
use proptest::prelude::*;
use seawall::broker::managed_ledger::machine::{Effect, Machine, MachineLimits, NewEntry};
use seawall::broker::{
    AppendSession, AppendTerms, EntryHeader, ProducerKey, Publish, PublishError, PublishOutcome,
};
use seawall::domain::{
    EntryAttributes, EntryId, FormatLevel, Instant, LedgerId, Position, WallTime,
};

#[derive(Clone, Debug)]
enum Step {
    Append(u64),
    /// A session of entries, each of which expects its number, except one; in one call or one by
    /// one.
    Session(u64, u64, bool),
    Send,
    Confirm(i64),
    Fail,
    /// Fixes the end this many entries above the last confirmed one.
    Settle(i64),
    Open,
    /// A late event of a former ledger.
    Late(i64),
    /// Milliseconds pass; enough of them make an outage of storage one that clients learn of.
    Time(u64),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        4 => (1_u64..6).prop_map(Step::Append),
        3 => (1_u64..6, 0_u64..9, any::<bool>())
            .prop_map(|(count, wrong, at_once)| Step::Session(count, wrong, at_once)),
        5 => Just(Step::Send),
        4 => (1_i64..6).prop_map(Step::Confirm),
        1 => Just(Step::Fail),
        3 => (0_i64..5).prop_map(Step::Settle),
        3 => Just(Step::Open),
        1 => (0_i64..9).prop_map(Step::Late),
        2 => prop_oneof![Just(400), Just(11_000)].prop_map(Step::Time),
    ];
    proptest::collection::vec(step, 0..120)
}

#[derive(Default)]
struct Storage {
    ledgers: Vec<Vec<Bytes>>,
    confirmed: i64,
    writable: bool,
    creating: bool,
    /// True if the end of the current ledger is being decided, and whether by recovery.
    ending: Option<bool>,
    outcomes: Vec<PublishOutcome>,
    committed: Vec<(Position, Bytes)>,
}

impl Storage {
    fn current(&self) -> LedgerId {
        LedgerId(self.ledgers.len() as u64)
    }

    fn end(&mut self, ledger: LedgerId, recovery: bool) {
        assert_eq!(ledger, self.current());
        self.ending = Some(recovery);
        self.writable = false;
    }

    fn perform(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Create => self.creating = true,
                Effect::CloseLedger(ledger) => self.end(ledger, false),
                Effect::RecoverLedger(ledger) => self.end(ledger, true),
                Effect::Committed { ledger, first, payloads, .. } => {
                    for (entry, payload) in (first.0..).zip(payloads) {
                        self.committed.push((Position::new(ledger, EntryId(entry)), payload));
                    }
                }
                Effect::Outcomes(outcomes) => {
                    self.outcomes.extend(outcomes.into_iter().map(|one| one.outcome));
                }
                Effect::Fenced(reason) => panic!("fenced: {reason}"),
            }
        }
    }
}

/// Returns the time of the call that first contains this entry.
fn appended_at(tag: u64) -> WallTime {
    WallTime(1_000_000 + tag)
}

fn entry(tag: u64, terms: AppendTerms) -> NewEntry {
    let publish = Publish {
        sequence_id: tag,
        highest_sequence_id: None,
        message_count: 2,
        is_batch: true,
        publish_time: WallTime(tag),
        attributes: EntryAttributes::default(),
        client_bytes: Bytes::from(tag.to_string()),
        terms,
    };
    NewEntry { producer: ProducerKey(1), publish, refused: None }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn every_entry_is_stored_once_and_in_order(steps in steps()) {
        let limits = MachineLimits {
            pending_max: 12,
            entries_max: 7,
            bytes_max: 400,
            age_max: Duration::from_secs(1),
        };
        let mut machine = Machine::new(limits, 0);
        let mut storage = Storage { confirmed: -1, ..Storage::default() };
        let mut now = Instant(0);
        let mut tag = 0;
        // The first entry of each call.
        let mut calls = std::collections::BTreeSet::new();
        // The number that each entry of a session expects, and the start of its session.
        let mut expecting = std::collections::BTreeMap::new();
        // Every append must complete once storage works again.
        let rest = [Step::Time(400), Step::Open, Step::Send, Step::Confirm(99), Step::Settle(99)];
        let steps = steps.into_iter().chain(rest.into_iter().cycle().take(100));
        for step in steps {
            match step {
                Step::Append(count) => {
                    let entries = (tag..tag + count).map(|tag| entry(tag, AppendTerms::default()));
                    calls.insert(tag);
                    machine.append(entries.collect(), appended_at(tag));
                    tag += count;
                }
                Step::Session(count, wrong, at_once) => {
                    let (session, session_tag) = (AppendSession::default(), tag);
                    // Raising the token to 0 changes nothing and returns the next number.
                    let next = machine.raise_token(0);
                    // After the wrong number, another writer takes the number that should have been
                    // expected, so the following entries expect the right ones again.
                    let mut entries = Vec::new();
                    for place in 0..count {
                        let expected = next + place + if place == wrong { 3 } else { 0 };
                        let terms = AppendTerms {
                            expected: Some(expected),
                            token: None,
                            session: Some(session.clone()),
                        };
                        expecting.insert(tag, (expected, session_tag));
                        entries.push(entry(tag, terms));
                        tag += 1;
                        if place == wrong {
                            entries.push(entry(tag, AppendTerms::default()));
                            tag += 1;
                        }
                    }
                    if at_once {
                        calls.insert(session_tag);
                        machine.append(entries, appended_at(session_tag));
                    } else {
                        for entry in entries {
                            let at = appended_at(entry.publish.sequence_id);
                            calls.insert(entry.publish.sequence_id);
                            machine.append(vec![entry], at);
                        }
                    }
                }
                Step::Send => {
                    let payloads = machine.sendable(now);
                    if storage.writable && !payloads.is_empty() {
                        let count = payloads.len();
                        let ledger = storage.ledgers.last_mut().expect("an open ledger");
                        let first = EntryId(ledger.len() as i64);
                        ledger.extend(payloads);
                        machine.sent(first, count);
                    }
                }
                Step::Confirm(count) => {
                    let sent = storage.ledgers.last().map_or(0, Vec::len) as i64;
                    let up_to = (storage.confirmed + count).min(sent - 1);
                    if storage.writable && up_to > storage.confirmed {
                        storage.confirmed = up_to;
                        machine.confirmed(storage.current(), EntryId(up_to));
                    }
                }
                Step::Fail if storage.writable => {
                    storage.writable = false;
                    machine.writer_ended(storage.current(), false);
                }
                Step::Settle(above) => {
                    if let Some(recovery) = storage.ending.take() {
                        let ledger = storage.ledgers.last_mut().expect("a settling ledger");
                        let sent = ledger.len() as i64;
                        let last = (storage.confirmed + above).min(sent - 1);
                        prop_assert!(recovery || storage.confirmed == sent - 1);
                        ledger.truncate(usize::try_from(last + 1).expect("a length"));
                        machine.ledger_ended(EntryId(last), now);
                    }
                }
                Step::Open if storage.creating => {
                    storage.creating = false;
                    storage.writable = true;
                    storage.confirmed = -1;
                    storage.ledgers.push(Vec::new());
                    machine.opened(storage.current(), now);
                }
                Step::Late(up_to) if storage.ledgers.len() > 1 => {
                    machine.confirmed(LedgerId(1), EntryId(up_to));
                    machine.writer_ended(LedgerId(1), true);
                }
                Step::Time(passed) => now = now + Duration::from_millis(passed),
                Step::Fail | Step::Open | Step::Late(_) => {}
            }
            storage.perform(machine.poll(now));
        }
        let tags: Vec<_> = storage.outcomes.iter().map(|outcome| outcome.sequence_id).collect();
        prop_assert_eq!(tags, (0..tag).collect::<Vec<_>>());
        let mut stored = Vec::new();
        for (ledger, entries) in (1..).zip(&storage.ledgers) {
            prop_assert!(entries.len() <= 7);
            for (entry, payload) in (0..).zip(entries) {
                stored.push((Position::new(LedgerId(ledger), EntryId(entry)), payload.clone()));
            }
        }
        prop_assert_eq!(&storage.committed, &stored);
        let mut stored = stored.into_iter();
        let mut index = 0;
        let mut committed = 0;
        let mut broken = std::collections::BTreeSet::new();
        for outcome in &storage.outcomes {
            let expected = expecting.get(&outcome.sequence_id);
            if let Some((_, session)) = expected
                && outcome.result.is_err()
            {
                broken.insert(*session);
            }
            match &outcome.result {
                Ok(position) => {
                    prop_assert_eq!(outcome.number, committed);
                    committed += 1;
                    if let Some((expected, session)) = expected {
                        prop_assert_eq!(*expected, outcome.number);
                        prop_assert!(!broken.contains(session), "taken behind a refusal");
                    }
                    let (at, payload) = stored.next().expect("stored as answered");
                    prop_assert_eq!(*position, at);
                    let (header, bytes) = EntryHeader::split(payload.clone(), FormatLevel::NEWEST).expect("our header");
                    prop_assert_eq!(bytes, Bytes::from(outcome.sequence_id.to_string()));
                    prop_assert_eq!(header.first_index, index);
                    let call = calls.range(..=outcome.sequence_id).next_back().expect("its call");
                    prop_assert_eq!(header.broker_time, appended_at(*call));
                    index += 2;
                }
                Err(PublishError::WrongNumber { next }) => {
                    // All entries before this number are committed when the answer arrives.
                    prop_assert_eq!(*next, committed);
                    prop_assert!(expected.is_some_and(|(expected, _)| *expected != committed));
                }
                Err(PublishError::SessionBroken) => prop_assert!(expected.is_some()),
                Err(PublishError::StorageUnavailable) => {}
                Err(error) => prop_assert_eq!(error, &PublishError::TooManyPending),
            }
        }
        prop_assert!(stored.next().is_none());
    }
}
