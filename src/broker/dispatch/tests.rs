//! Scripted cases of the dispatch machine; random ones are in `proptests/dispatch_model.rs`.

use super::*;
use crate::broker::{KeySharing, SubscriptionType};
use crate::domain::{EntryId, LedgerId, Position, WallTime};

/// The time of the tests that need none.
const NOW: WallTime = WallTime(1_000_000);
const OPTIONS: DispatchOptions = DispatchOptions {
    unacked_max: 1000,
    unacked_total_max: 10_000,
    delayed_max: 1_000_000,
    partition: None,
};

fn place(entry: i64) -> Position {
    Position::new(LedgerId(5), EntryId(entry))
}

fn machine(kind: SubscriptionType, entries: i64) -> Machine {
    Machine::new(kind, place(0), place(entries - 1), OPTIONS)
}

fn join(machine: &mut Machine, key: u64, priority: i32, permits: u32) -> Vec<Effect> {
    let consumer = ConsumerKey(key);
    let first_unacked = place(0);
    let joining = Joining { priority, ..Joining::default() };
    machine.on(Event::Joined { consumer, joining, first_unacked }, NOW);
    machine.on(Event::Flow { consumer, permits }, NOW)
}

fn info(entry: i64) -> EntryInfo {
    EntryInfo {
        position: place(entry),
        remaining: 1,
        key_hash: None,
        deliver_at: None,
        part: None,
        is_hidden: false,
    }
}

fn done(id: u64, entries: std::ops::Range<i64>) -> Event {
    let entries = entries.map(info).collect();
    Event::ReadDone { id: ReadId(id), entries, gone: Vec::new() }
}

/// Returns the number of entries delivered to each consumer.
fn given(effects: &[Effect]) -> Vec<(u64, usize)> {
    let deliveries = effects.iter().filter_map(|effect| match effect {
        Effect::Deliver { consumer, entries, .. } => Some((consumer.0, entries.len())),
        _ => None,
    });
    deliveries.collect()
}

#[test]
fn idleness_is_explained() {
    let mut machine = machine(SubscriptionType::Shared, 0);
    assert_eq!(machine.idle_reason(), IdleReason::NothingToDeliver);
    machine.on(Event::NewData { end: place(9) }, NOW);
    assert_eq!(machine.idle_reason(), IdleReason::NoConsumer);
    join(&mut machine, 1, 0, 0);
    assert_eq!(machine.idle_reason(), IdleReason::NoPermits);
    machine.on(Event::Flow { consumer: ConsumerKey(1), permits: 5 }, NOW);
    assert_eq!(machine.idle_reason(), IdleReason::Reading);
    machine.on(Event::Room { consumer: ConsumerKey(1), has_room: false }, NOW);
    assert_eq!(machine.idle_reason(), IdleReason::NoRoom);
    assert_eq!(machine.pending_read(), None);
    machine.on(Event::Room { consumer: ConsumerKey(1), has_room: true }, NOW);
    let effects = machine.on(Event::ReadFailed { id: ReadId(1) }, NOW);
    assert_eq!(effects, [Effect::RetryLater]);
    assert_eq!(machine.idle_reason(), IdleReason::StorageFailed);
}

#[test]
fn consumers_together_hold_a_limited_number_of_messages() {
    let options = DispatchOptions { unacked_total_max: 4, ..OPTIONS };
    let mut machine = Machine::new(SubscriptionType::Shared, place(0), place(99), options);
    let effects = join(&mut machine, 1, 0, 100);
    assert!(matches!(effects[..], [Effect::Read { entries_max: 4, .. }]), "{effects:?}");
    assert_eq!(given(&machine.on(done(0, 0..4), NOW)), [(1, 4)]);
    assert_eq!(machine.idle_reason(), IdleReason::Full);
    let mut ack = |entry| {
        let entries = vec![(place(entry), 0)];
        machine.on(Event::Acked { consumer: ConsumerKey(1), entries }, NOW)
    };
    assert_eq!((ack(0), ack(1)), (vec![], vec![]), "half of them are left");
    assert!(matches!(ack(2)[..], [Effect::Read { entries_max: 3, .. }]));
}

#[test]
fn priority_first_then_round_robin() {
    let mut machine = machine(SubscriptionType::Shared, 1000);
    join(&mut machine, 1, 1, 100);
    join(&mut machine, 2, 0, 30);
    join(&mut machine, 3, 0, 100);
    let effects = machine.on(done(0, 0..100), NOW);
    // Permits of the first priority level are used up before the second level is served.
    assert_eq!(given(&effects), [(2, 30), (3, 70)]);
    let effects = machine.on(done(1, 100..150), NOW);
    assert_eq!(given(&effects), [(1, 20), (3, 30)]);
}

#[test]
fn the_answer_of_a_cancelled_read_counts_for_nothing() {
    let mut machine = machine(SubscriptionType::Exclusive, 100);
    let effects = join(&mut machine, 1, 0, 10);
    assert!(matches!(effects[..], [Effect::Read { id: ReadId(0), .. }]));
    let effects = machine.on(
        Event::Redeliver {
            consumer: ConsumerKey(1),
            positions: None,
            epoch: Some(3),
            first_unacked: place(0),
        },
        NOW,
    );
    assert!(matches!(
        effects[..],
        [Effect::CancelRead { id: ReadId(0) }, Effect::Read { id: ReadId(1), .. }]
    ));
    assert_eq!(machine.on(done(0, 0..5), NOW), []);
    assert_eq!(machine.pending_read(), Some(ReadId(1)));
    let effects = machine.on(done(1, 0..5), NOW);
    assert_eq!(given(&effects), [(1, 5)]);
    assert!(matches!(effects[0], Effect::Deliver { epoch: Some(3), .. }));
}

#[test]
fn an_empty_read_is_not_repeated_before_the_log_grows() {
    let mut machine = Machine::new(SubscriptionType::Shared, place(3), place(2), OPTIONS);
    machine.on(Event::NewData { end: Position::new(LedgerId(6), EntryId::NONE) }, NOW);
    join(&mut machine, 1, 0, 10);
    // The next ledger is open and empty.
    assert_eq!(machine.on(done(0, 0..0), NOW), []);
    assert_eq!(machine.on(Event::Flow { consumer: ConsumerKey(1), permits: 1 }, NOW), []);
    let effects = machine.on(Event::NewData { end: Position::new(LedgerId(6), EntryId(0)) }, NOW);
    assert!(matches!(effects[..], [Effect::Read { .. }]));
}

#[test]
fn entries_that_are_gone_are_not_waited_for() {
    let mut machine = machine(SubscriptionType::Shared, 2);
    join(&mut machine, 1, 0, 10);
    machine.on(done(0, 0..2), NOW);
    let consumer = ConsumerKey(1);
    let redeliver =
        Event::Redeliver { consumer, positions: None, epoch: None, first_unacked: place(0) };
    let effects = machine.on(redeliver, NOW);
    assert!(matches!(&effects[..], [Effect::ReadReplay { positions, .. }] if positions.len() == 2));
    let entries = vec![info(1)];
    let effects = machine.on(Event::ReadDone { id: ReadId(1), entries, gone: vec![place(0)] }, NOW);
    assert_eq!(given(&effects), [(1, 1)]);
    assert_eq!(machine.in_replay(), 0);
}

#[test]
fn a_trickle_alternates() {
    let mut machine = machine(SubscriptionType::Shared, 100);
    join(&mut machine, 1, 0, 50);
    join(&mut machine, 2, 0, 50);
    assert_eq!(given(&machine.on(done(0, 0..1), NOW)), [(1, 1)]);
    assert_eq!(given(&machine.on(done(1, 1..2), NOW)), [(2, 1)]);
    assert_eq!(given(&machine.on(done(2, 2..5), NOW)), [(1, 2), (2, 1)]);
}

/// Returns the positions delivered to each consumer.
fn entries_given(effects: &[Effect]) -> Vec<(u64, Vec<i64>)> {
    let deliveries = effects.iter().filter_map(|effect| match effect {
        Effect::Deliver { consumer, entries, .. } => {
            Some((consumer.0, entries.iter().map(|one| one.position.entry.0).collect()))
        }
        _ => None,
    });
    deliveries.collect()
}

/// Answers the pending read with these entries.
fn answer(machine: &mut Machine, entries: Vec<EntryInfo>, now: WallTime) -> Vec<Effect> {
    let id = machine.pending_read().expect("a read");
    machine.on(Event::ReadDone { id, entries, gone: Vec::new() }, now)
}

fn read_from(effects: &[Effect]) -> Option<i64> {
    effects.iter().find_map(|effect| match effect {
        Effect::Read { from, .. } => Some(from.entry.0),
        _ => None,
    })
}

fn read_again(effects: &[Effect]) -> Vec<i64> {
    let positions = effects.iter().find_map(|effect| match effect {
        Effect::ReadReplay { positions, .. } => Some(positions.iter().map(|at| at.entry.0)),
        _ => None,
    });
    positions.into_iter().flatten().collect()
}

#[test]
fn delayed_entries_wait_and_others_pass_them() {
    let mut machine = machine(SubscriptionType::Shared, 10);
    join(&mut machine, 1, 0, 10);
    let delayed = |entry, by| EntryInfo { deliver_at: Some(WallTime(NOW.0 + by)), ..info(entry) };
    let entries = vec![delayed(0, 5000), info(1), delayed(2, 1)];
    let effects = answer(&mut machine, entries, NOW);
    assert_eq!(entries_given(&effects), [(1, vec![1])]);
    assert_eq!(read_from(&effects), Some(3), "reading continues");
    answer(&mut machine, (3..10).map(info).collect(), NOW);
    assert_eq!(machine.delayed(), 2);
    let due = machine.next_due().expect("the second one");
    assert!(due > NOW && due.0 < NOW.0 + 1000);
    assert_eq!(machine.idle_reason(), IdleReason::Delayed(WallTime(NOW.0 + 1)));
    assert_eq!(read_again(&machine.on(Event::Due, due)), [2]);
    let effects = answer(&mut machine, vec![delayed(2, 1)], due);
    assert_eq!(entries_given(&effects), [(1, vec![2])]);
    let due = machine.next_due().expect("the first one");
    assert!(due.0 >= NOW.0 + 5000);
    // The clock was set back before the entry was read again.
    assert_eq!(read_again(&machine.on(Event::Due, due)), [0]);
    assert_eq!(entries_given(&answer(&mut machine, vec![delayed(0, 5000)], NOW)), []);
    assert_eq!(read_again(&machine.on(Event::Due, due)), [0]);
    assert_eq!(entries_given(&answer(&mut machine, vec![delayed(0, 5000)], due)), [(1, vec![0])]);
    assert_eq!((machine.delayed(), machine.next_due()), (0, None));
}

#[test]
fn a_long_delay_is_explained_with_its_end() {
    let mut machine = machine(SubscriptionType::Shared, 1);
    join(&mut machine, 1, 0, 10);
    let due = WallTime(NOW.0 + 3_600_000);
    answer(&mut machine, vec![EntryInfo { deliver_at: Some(due), ..info(0) }], NOW);
    assert_eq!(machine.idle_reason(), IdleReason::Delayed(due));
}

#[test]
fn a_full_index_of_delayed_entries_stops_reading_until_some_are_due() {
    let options = DispatchOptions { delayed_max: 3, ..OPTIONS };
    let mut machine = Machine::new(SubscriptionType::Shared, place(0), place(9), options);
    join(&mut machine, 1, 0, 10);
    let delayed = |entry| EntryInfo { deliver_at: Some(WallTime(NOW.0 + 10)), ..info(entry) };
    let effects = answer(&mut machine, (0..10).map(delayed).collect(), NOW);
    assert_eq!((machine.delayed(), read_from(&effects)), (3, None));
    assert_eq!(machine.idle_reason(), IdleReason::TooManyDelayed);
    let due = machine.next_due().expect("a time");
    assert_eq!(read_again(&machine.on(Event::Due, due)), [0, 1, 2]);
    let effects = answer(&mut machine, (0..3).map(delayed).collect(), due);
    assert_eq!(read_from(&effects), Some(3));
}

#[test]
fn a_million_delayed_entries_are_small_and_none_is_early() {
    let mut machine = machine(SubscriptionType::Shared, 1_000_000);
    join(&mut machine, 1, 0, 1);
    let due = |entry: i64| WallTime(NOW.0 + 1 + entry as u64 * 7_919_993 % 3_600_000);
    let entries =
        (0..1_000_000).map(|entry| EntryInfo { deliver_at: Some(due(entry)), ..info(entry) });
    answer(&mut machine, entries.collect(), NOW);
    assert_eq!(machine.delayed(), 1_000_000);
    assert!(machine.delayed_bytes() < 16 << 20, "{} bytes", machine.delayed_bytes());
    let now = machine.next_due().expect("more to come");
    let looked_at = read_again(&machine.on(Event::Due, now));
    assert!(!looked_at.is_empty());
    for entry in looked_at {
        assert!(due(entry) <= now && now.0 < due(entry).0 + 1000, "{entry} at {now:?}");
    }
}

#[test]
fn a_delay_of_years_is_looked_at_a_few_times_only() {
    let mut machine = machine(SubscriptionType::Shared, 1);
    join(&mut machine, 1, 0, 1);
    let due = WallTime(NOW.0 + 100 * 365 * 86_400_000);
    let entry = EntryInfo { deliver_at: Some(due), ..info(0) };
    let mut now = NOW;
    for looks in 0.. {
        let effects = answer(&mut machine, vec![entry], now);
        if !entries_given(&effects).is_empty() {
            assert!((10..50).contains(&looks) && now >= due && now.0 < due.0 + 1000);
            return;
        }
        now = machine.next_due().expect("a time");
        machine.on(Event::Due, now);
    }
}

fn keyed(entry: i64, key_hash: u32) -> EntryInfo {
    EntryInfo { key_hash: Some(key_hash), ..info(entry) }
}

/// Returns the hash of one of 200 keys that are spread over all slots.
const fn spread(key: i64) -> u32 {
    key as u32 * 311
}

fn ranged(machine: &mut Machine, key: u64, range: (u16, u16), permits: u32) -> Vec<Effect> {
    let (consumer, first_unacked) = (ConsumerKey(key), place(0));
    let joining = Joining { key_ranges: vec![range], ..Joining::default() };
    machine.on(Event::Joined { consumer, joining, first_unacked }, NOW);
    machine.on(Event::Flow { consumer, permits }, NOW)
}

fn ack(machine: &mut Machine, consumer: u64, entry: i64) -> Vec<Effect> {
    let entries = vec![(place(entry), 0)];
    machine.on(Event::Acked { consumer: ConsumerKey(consumer), entries }, NOW)
}

#[test]
fn a_stuck_key_holds_back_no_other() {
    let mut machine = machine(SubscriptionType::KeyShared, 6);
    ranged(&mut machine, 1, (0, 99), 1);
    ranged(&mut machine, 2, (100, 199), 100);
    let entries = vec![keyed(0, 5), keyed(1, 5), keyed(2, 100), keyed(3, 6), keyed(4, 300)];
    let effects = answer(&mut machine, entries, NOW);
    assert_eq!(entries_given(&effects), [(1, vec![0]), (2, vec![2])]);
    assert_eq!(entries_given(&answer(&mut machine, vec![keyed(5, 101)], NOW)), [(2, vec![5])]);
    assert_eq!(machine.in_replay(), 3);
    let flow = Event::Flow { consumer: ConsumerKey(1), permits: 10 };
    assert_eq!(read_again(&machine.on(flow, NOW)), [1, 3]);
    let effects = answer(&mut machine, vec![keyed(1, 5), keyed(3, 6)], NOW);
    assert_eq!(entries_given(&effects), [(1, vec![1, 3])]);
    // A key that no consumer has chosen waits for one.
    assert_eq!(machine.idle_reason(), IdleReason::KeysWait);
    assert_eq!(read_again(&ranged(&mut machine, 3, (300, 300), 1)), [4]);
}

#[test]
fn what_a_consumer_leaves_goes_to_the_next_in_order() {
    let mut machine = machine(SubscriptionType::KeyShared, 4);
    ranged(&mut machine, 1, (0, 99), 100);
    answer(&mut machine, vec![keyed(0, 5), keyed(1, 5)], NOW);
    let left = Event::Left { consumer: ConsumerKey(1), first_unacked: place(0) };
    machine.on(left, NOW);
    assert_eq!(read_again(&ranged(&mut machine, 2, (0, 99), 100)), [0, 1]);
    let effects = answer(&mut machine, vec![keyed(0, 5), keyed(1, 5)], NOW);
    assert_eq!(entries_given(&effects), [(2, vec![0, 1])]);
}

#[test]
fn joining_consumers_get_keys_only_after_their_acknowledgement() {
    let mut machine = machine(SubscriptionType::KeyShared, 400);
    join(&mut machine, 1, 0, 1000);
    answer(&mut machine, (0..200).map(|entry| keyed(entry, spread(entry))).collect(), NOW);
    join(&mut machine, 2, 0, 1000);
    // The same keys again: those that moved wait, the others do not.
    let again = (200..400).map(|entry| keyed(entry, spread(entry - 200))).collect();
    let effects = answer(&mut machine, again, NOW);
    let [(1, kept)] = &entries_given(&effects)[..] else { panic!("{effects:?}") };
    let moved: Vec<_> = (200..400).filter(|entry| !kept.contains(entry)).collect();
    assert!((40..160).contains(&moved.len()), "{} of 200 keys moved", moved.len());
    let (waiting, held) = (place(moved[0]), place(moved[0] - 200));
    let reason = IdleReason::KeyHeld { waiting, holder: ConsumerKey(1), held };
    assert_eq!(machine.idle_reason(), reason);
    for entry in moved {
        assert_eq!(read_again(&ack(&mut machine, 1, entry - 200)), [entry]);
        let effects = answer(&mut machine, vec![keyed(entry, spread(entry - 200))], NOW);
        assert_eq!(entries_given(&effects), [(2, vec![entry])]);
    }
}

#[test]
fn without_order_a_key_moves_at_once() {
    let mut machine = Machine::new(SubscriptionType::Exclusive, place(0), place(99), OPTIONS);
    let sharing = KeySharing { allow_out_of_order: true, ..KeySharing::default() };
    machine.change_kind(SubscriptionType::KeyShared, sharing);
    machine.on(Event::Reset { next: place(0) }, NOW);
    join(&mut machine, 1, 0, 1000);
    answer(&mut machine, (0..50).map(|entry| keyed(entry, spread(entry))).collect(), NOW);
    join(&mut machine, 2, 0, 1000);
    let again = (50..100).map(|entry| keyed(entry, spread(entry - 50))).collect();
    assert_eq!(given(&answer(&mut machine, again, NOW)).len(), 2);
    assert_eq!(machine.in_replay(), 0);
}

#[test]
fn ranges_that_overlap_are_found() {
    let mut machine = machine(SubscriptionType::KeyShared, 0);
    ranged(&mut machine, 1, (10, 20), 1);
    ranged(&mut machine, 2, (30, 40), 1);
    for (range, conflict) in [((0, 9), false), ((21, 29), false), ((41, u16::MAX), false)]
        .into_iter()
        .chain([((0, 10), true), ((20, 25), true), ((15, 16), true), ((0, u16::MAX), true)])
    {
        assert_eq!(machine.key_conflict(&[range]), conflict.then_some(range));
    }
    assert_eq!(machine.key_conflict(&[(0, 5), (5, 6)]), Some((5, 6)));
}

#[test]
fn an_exclusive_consumer_gets_only_the_keys_it_chose() {
    let mut machine = machine(SubscriptionType::Exclusive, 4);
    ranged(&mut machine, 1, (0, 99), 100);
    let entries = vec![keyed(0, 5), keyed(1, 100), keyed(2, 99), keyed(3, 65_536 + 7)];
    let effects = answer(&mut machine, entries, NOW);
    assert_eq!(entries_given(&effects), [(1, vec![0, 2, 3])]);
    assert!(effects.contains(&Effect::Acknowledge { positions: vec![place(1)] }));
}

#[test]
fn partitions_are_balanced_over_failover_consumers() {
    let mut active = Vec::new();
    for partition in 0..6 {
        let options = DispatchOptions { partition: Some(partition), ..OPTIONS };
        let mut machine = Machine::new(SubscriptionType::Failover, place(0), place(9), options);
        for (key, name, priority) in [(1, "c", 0), (2, "a", 0), (3, "b", 0), (4, "0", 1)] {
            let joining = Joining { priority, name: name.to_owned(), ..Joining::default() };
            let consumer = ConsumerKey(key);
            machine.on(Event::Joined { consumer, joining, first_unacked: place(0) }, NOW);
        }
        active.push(machine.active().expect("one").0);
        // The rest is balanced again after one has left.
        machine.on(Event::Left { consumer: ConsumerKey(3), first_unacked: place(0) }, NOW);
        let expected = if partition % 2 == 0 { 2 } else { 1 };
        assert_eq!(machine.active(), Some(ConsumerKey(expected)));
    }
    assert_eq!(active, [2, 3, 1, 2, 3, 1]);
}

/// Returns part `index` of a message in three parts.
fn part(entry: i64, message: u32, index: i64) -> EntryInfo {
    let part = Part { message, is_first: index == 0, is_last: index == 2 };
    EntryInfo { part: Some(part), ..info(entry) }
}

fn read(id: u64, entries: Vec<EntryInfo>) -> Event {
    Event::ReadDone { id: ReadId(id), entries, gone: Vec::new() }
}

/// Returns the positions delivered to a consumer.
fn given_to(effects: &[Effect], key: u64) -> Vec<i64> {
    let deliveries = effects.iter().filter_map(|effect| match effect {
        Effect::Deliver { consumer, entries, .. } if consumer.0 == key => Some(entries),
        _ => None,
    });
    deliveries.flatten().map(|assigned| assigned.position.entry.0).collect()
}

#[test]
fn parts_of_a_message_wait_for_its_consumer() {
    let mut machine = machine(SubscriptionType::Shared, 8);
    join(&mut machine, 1, 0, 2);
    join(&mut machine, 2, 0, 20);
    // Two messages whose parts alternate, and two whole ones. Both begin at the first consumer.
    let entries = vec![
        part(0, 7, 0),
        part(1, 8, 0),
        part(2, 7, 1),
        part(3, 8, 1),
        part(4, 7, 2),
        part(5, 8, 2),
        info(6),
        info(7),
    ];
    let effects = machine.on(read(0, entries), NOW);
    let (one, two) = (given_to(&effects, 1), given_to(&effects, 2));
    assert_eq!((one, two), (vec![0, 1], vec![6, 7]));
    assert_eq!(machine.idle_reason(), IdleReason::PartsWait);
    let effects = machine.on(Event::Flow { consumer: ConsumerKey(1), permits: 5 }, NOW);
    let rest = [place(2), place(3), place(4), place(5)];
    assert!(matches!(&effects[..], [Effect::ReadReplay { positions, .. }] if positions == &rest));
    let parts = vec![part(2, 7, 1), part(3, 8, 1), part(4, 7, 2), part(5, 8, 2)];
    let effects = machine.on(read(1, parts), NOW);
    assert_eq!(given_to(&effects, 1), [2, 3, 4, 5]);
    assert_eq!(machine.idle_reason(), IdleReason::NothingToDeliver);
}

#[test]
fn a_message_in_parts_counts_once_against_the_limit() {
    let options = DispatchOptions { unacked_max: 1, ..OPTIONS };
    let mut machine = Machine::new(SubscriptionType::Shared, place(0), place(3), options);
    join(&mut machine, 1, 0, 10);
    let effects = machine.on(read(0, vec![part(0, 7, 0), part(1, 7, 1), part(2, 7, 2)]), NOW);
    assert_eq!(given_to(&effects, 1), [0, 1, 2]);
    assert_eq!(machine.consumer_unacked(ConsumerKey(1)), 1);
    assert!(machine.pending_read().is_none(), "the consumer is at its limit");
}

#[test]
fn a_message_in_parts_begins_again_at_another_consumer() {
    let mut machine = machine(SubscriptionType::Shared, 3);
    join(&mut machine, 1, 0, 2);
    machine.on(read(0, vec![part(0, 7, 0), part(1, 7, 1)]), NOW);
    join(&mut machine, 2, 0, 20);
    // The last part is being read when the first consumer leaves.
    assert!(machine.pending_read().is_some());
    let first_unacked = place(0);
    machine.on(Event::Left { consumer: ConsumerKey(1), first_unacked }, NOW);
    join(&mut machine, 3, 0, 20);
    let effects = machine.on(read(1, vec![part(2, 7, 2)]), NOW);
    assert!(matches!(&effects[..], [Effect::ReadReplay { positions, .. }] if positions.len() == 2));
    let effects = machine.on(read(2, vec![part(0, 7, 0), part(1, 7, 1)]), NOW);
    let receiver = if given_to(&effects, 2).is_empty() { 3 } else { 2 };
    assert_eq!(given_to(&effects, receiver), [0, 1]);
    let effects = machine.on(read(3, vec![part(2, 7, 2)]), NOW);
    assert_eq!(given_to(&effects, receiver), [2]);
}
