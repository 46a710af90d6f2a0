//! Compares the transactions of a topic and the decisions of a coordinator with simple models, over
//! random requests, crashes and takeovers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use proptest::prelude::*;
use seawall::broker::cursor::{CursorState, EntryState};
use seawall::broker::managed_ledger::{Chain, Hidden};
use seawall::broker::transaction::{Isolation, Machine, Moment, Record, TransactionError};
use seawall::broker::{AckRequest, AckTarget, AckType, TransactionAck};
use seawall::domain::{EntryId, FormatLevel, Instant, LedgerId, Position, TransactionId, WallTime};

const NOW: Instant = Instant(0);

#[derive(Clone, Debug)]
enum Step {
    /// A message, in one of a few transactions or in none.
    Message(Option<u64>),
    End(u64, bool),
    NextLedger,
    Snapshot,
    Takeover,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        8 => proptest::option::of(0_u64..6).prop_map(Step::Message),
        3 => (0_u64..6, any::<bool>()).prop_map(|(id, commits)| Step::End(id, commits)),
        1 => Just(Step::NextLedger),
        1 => Just(Step::Snapshot),
        1 => Just(Step::Takeover),
    ];
    proptest::collection::vec(step, 0..80)
}

fn id(number: u64) -> TransactionId {
    TransactionId::new(1, number)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn consumers_get_what_is_committed(steps in steps()) {
        let (mut isolation, mut hidden) = (Isolation::default(), Hidden::default());
        // Every entry: its transaction, and the outcome if it is an end.
        let mut log: Vec<(Position, Option<u64>, Option<bool>)> = Vec::new();
        let mut snapshot = (Vec::new(), 0);
        let mut next = Position::new(LedgerId(1), EntryId(0));
        for step in steps {
            let entry = match step {
                Step::Message(transaction) => (transaction, None),
                Step::End(transaction, commits) => (Some(transaction), Some(commits)),
                Step::NextLedger => {
                    next = Position::new(LedgerId(next.ledger.0 + 2), EntryId(0));
                    continue;
                }
                Step::Snapshot => {
                    snapshot = (isolation.snapshot(&hidden), log.len());
                    continue;
                }
                Step::Takeover => {
                    hidden = Hidden::default();
                    isolation = Isolation::restore(&snapshot.0, &mut hidden, NOW).unwrap();
                    for (position, transaction, commits) in &log[snapshot.1..] {
                        if let Some(number) = transaction {
                            isolation.stored(*position, id(*number), *commits, &mut hidden, NOW);
                        }
                    }
                    continue;
                }
            };
            if let Some(number) = entry.0 {
                isolation.stored(next, id(number), entry.1, &mut hidden, NOW);
            }
            log.push((next, entry.0, entry.1));
            next = Position::new(next.ledger, next.entry.next());
            // The first end behind a message decides it.
            let outcome = |place: usize| {
                let (_, transaction, commits) = log[place];
                if commits.is_some() {
                    return Some(false);
                }
                let Some(number) = transaction else { return Some(true) };
                log[place..].iter().find(|one| one.1 == Some(number) && one.2.is_some())?.2
            };
            let undecided = (0..log.len()).find(|place| outcome(*place).is_none());
            prop_assert_eq!(isolation.first_undecided(), undecided.map(|place| log[place].0));
            for (place, (position, _, _)) in log.iter().enumerate() {
                let is_hidden = outcome(place) == Some(false);
                prop_assert_eq!(hidden.contains(*position), is_hidden, "at {}", position);
            }
        }
    }
}

#[derive(Clone, Debug)]
enum Request {
    Begin(u64),
    End(usize, bool),
    Settle(usize),
    Pass(u64),
    Checkpoint,
    /// Another owner restores the coordinator from the log without its newest entries.
    Takeover(usize),
}

fn requests() -> impl Strategy<Value = Vec<Request>> {
    let request = prop_oneof![
        4 => (1_u64..10).prop_map(Request::Begin),
        4 => (0_usize..20, any::<bool>()).prop_map(|(at, commits)| Request::End(at, commits)),
        2 => (0_usize..20).prop_map(Request::Settle),
        2 => (0_u64..5).prop_map(Request::Pass),
        1 => Just(Request::Checkpoint),
        2 => (0_usize..4).prop_map(Request::Takeover),
    ];
    proptest::collection::vec(request, 0..80)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn a_decision_that_was_answered_never_changes(requests in requests()) {
        let mut machine = Machine::default();
        let mut log: Vec<Record> = Vec::new();
        let mut seconds = 1000_u64;
        // What clients and participants know, each with the records that had to be stored before.
        let mut begun: BTreeSet<u64> = BTreeSet::new();
        let mut known: BTreeMap<u64, bool> = BTreeMap::new();
        for request in requests {
            let at = Moment {
                now: Instant(seconds * 1_000_000_000),
                wall: WallTime(seconds * 1000),
            };
            let pick = |at: usize| begun.iter().nth(at % begun.len().max(1)).copied();
            let mut fresh = None;
            match request {
                Request::Begin(timeout) => {
                    fresh = machine.begin(Duration::from_secs(timeout), None, FormatLevel::NEWEST, at).ok();
                }
                Request::End(one, commits) => {
                    let Some(number) = pick(one) else { continue };
                    let decided = match machine.end(number, commits, at) {
                        Ok(()) => commits,
                        Err(TransactionError::Decided { commits }) => commits,
                        Err(error) => return Err(TestCaseError::fail(format!("{number}: {error}"))),
                    };
                    let before = known.insert(number, decided);
                    prop_assert!(before.is_none_or(|before| before == decided), "{}", number);
                }
                Request::Settle(one) => {
                    if let Some(number) = pick(one) {
                        machine.settle(number, at);
                    }
                }
                Request::Pass(more) => {
                    seconds += more;
                    machine.expire(at);
                    prop_assert!(machine.next_deadline().is_none_or(|next| next > at.now));
                }
                Request::Checkpoint => log = machine.checkpoint(),
                Request::Takeover(lost) => {
                    // Entries without an answer may be lost: here those of an expiry.
                    machine = Machine::default();
                    let kept = log.len() - lost.min(log.len());
                    let is_needed = |record: &Record| {
                        let answered = record.commits.is_some() && known.contains_key(&record.number);
                        record.begun_at.is_some() || record.is_settled || answered
                    };
                    let needed = log.iter().rposition(is_needed).map_or(0, |last| last + 1);
                    log.truncate(kept.max(needed));
                    for record in &log {
                        machine.apply(record.clone(), at);
                    }
                }
            }
            let (records, decided) = machine.take_effects();
            log.extend(records);
            for number in decided {
                let decision = machine.decision(number).map(|(commits, _)| commits);
                prop_assert!(decision.is_some());
            }
            if let Some(number) = fresh {
                prop_assert!(begun.insert(number), "{} was used before", number);
            }
        }
        for (number, commits) in known {
            prop_assert_eq!(machine.end(number, commits, Moment { now: NOW, wall: WallTime(0) }), Ok(()));
        }
    }
}

/// Messages per entry.
const BATCH: u64 = 0b111;

#[derive(Clone, Debug)]
enum Ack {
    /// Acknowledges messages of an entry; a set bit is left out.
    Now(usize, u64),
    In(u64, usize, u64),
    End(u64, bool),
    Restart,
}

fn acks() -> impl Strategy<Value = Vec<Ack>> {
    let ack = prop_oneof![
        2 => (0_usize..6, 0..BATCH).prop_map(|(at, left)| Ack::Now(at, left)),
        6 => (0_u64..4, 0_usize..6, 0..BATCH).prop_map(|(id, at, left)| Ack::In(id, at, left)),
        3 => (0_u64..4, any::<bool>()).prop_map(|(id, commits)| Ack::End(id, commits)),
        1 => Just(Ack::Restart),
    ];
    proptest::collection::vec(ack, 0..60)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn acknowledgements_count_when_they_are_committed(acks in acks()) {
        let mut chain = Chain::default();
        chain.push(LedgerId(1), 0, 1);
        chain.update_last(|last| last.entries = 6);
        let at = |entry: usize| Position::new(LedgerId(1), EntryId(entry as i64));
        let mut state = CursorState::new(Position::new(LedgerId(1), EntryId::NONE));
        let mut open = [BATCH; 6];
        let mut held: BTreeMap<(usize, u64), u64> = BTreeMap::new();
        for ack in acks {
            match ack {
                Ack::Now(entry, left) => {
                    let target = AckTarget { position: at(entry), ack_set: Some(vec![left]) };
                    let ack_type = AckType::Individual;
                    let request = AckRequest { ack_type, targets: vec![target] };
                    state.acknowledge(&chain, &request).unwrap();
                    open[entry] &= left;
                }
                Ack::In(number, entry, left) => {
                    let taken = BATCH & !left;
                    let is_taken =
                        held.iter().any(|((at, _), bits)| *at == entry && bits & taken != 0);
                    let is_open = if left == 0 { open[entry] != 0 } else { taken & !open[entry] == 0 };
                    let ack = TransactionAck { position: at(entry), left: vec![left], batch_size: 3 };
                    let acked =
                        state.acknowledge_in(&chain, id(number), AckType::Individual, vec![ack]);
                    prop_assert_eq!(acked.is_ok(), is_open && !is_taken);
                    if acked.is_ok() {
                        *held.entry((entry, number)).or_default() |= taken;
                    }
                }
                Ack::End(number, commits) => {
                    state.end_transaction(&chain, id(number), commits);
                    for ((entry, _), taken) in held.iter().filter(|(key, _)| key.1 == number) {
                        open[*entry] &= if commits { !taken } else { BATCH };
                    }
                    held.retain(|(_, other), _| *other != number);
                }
                Ack::Restart => {
                    state = CursorState::restore(&chain, &state.snapshot(usize::MAX).0).0;
                }
            }
            let passed = open.iter().take_while(|bits| **bits == 0).count();
            // What is acknowledged without a transaction needs none.
            held.retain(|(entry, _), _| *entry >= passed);
            for (entry, bits) in open.iter().enumerate() {
                let taken = held.iter().filter(|(key, _)| key.0 == entry);
                let expected = taken.fold(*bits, |bits, (_, taken)| bits & !taken);
                let left = match state.entry_state(at(entry)) {
                    EntryState::Acknowledged => 0,
                    EntryState::Unacknowledged => BATCH,
                    EntryState::Partly(set) => set[0],
                };
                prop_assert_eq!(left, expected, "entry {}", entry);
            }
            let backlog = open.iter().filter(|bits| **bits != 0).count() as u64;
            prop_assert_eq!(state.backlog(&chain), backlog);
        }
    }
}
