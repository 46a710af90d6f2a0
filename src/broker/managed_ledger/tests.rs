//! Tests of whole topic logs over in-memory bookies and metadata.

use std::collections::VecDeque;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::sync::{Notify, oneshot};

use super::machine::NewEntry;
use super::shared::Shared;
use super::testing::{World, run_virtually, world};
use super::{Appender, Home, LedgerEvent, ManagedLedger, ManagedLedgerError};
use crate::broker::cursor::{EntryState, recover_cursors};
use crate::broker::{
    AckRequest, AckTarget, AckType, AppendTerms, InitialPosition, ProducerKey, Publish,
    PublishError, PublishOutcome,
};
use crate::domain::{BookieId, EntryAttributes, LedgerId, Position, WallTime};
use crate::ledger::LedgerWriter;
use crate::ledger::testing::in_runtime;
use crate::metadata::Expect;
use crate::runtime::interleaved::runtime;
use crate::runtime::{Clock, Mailbox, MailboxSender, Mutex, mailbox};

/// Outcomes, and the loss of the log.
#[derive(Default)]
struct Recorder {
    outcomes: Mutex<Vec<PublishOutcome>>,
    fenced: Mutex<Option<String>>,
    changed: Notify,
}

impl Recorder {
    async fn outcomes(&self, count: usize) -> Vec<PublishOutcome> {
        loop {
            {
                let outcomes = self.outcomes.lock();
                if outcomes.len() >= count {
                    let in_order = outcomes.iter().zip(0..).all(|(one, id)| one.sequence_id == id);
                    assert!(in_order, "{outcomes:?}");
                    return outcomes.clone();
                }
            }
            self.changed.notified().await;
        }
    }

    /// Waits until the log is fenced.
    async fn lost(&self) {
        while self.fenced.lock().is_none() {
            self.changed.notified().await;
        }
    }

    async fn positions(&self, count: usize) -> Vec<Position> {
        let outcomes = self.outcomes(count).await;
        outcomes.into_iter().map(|outcome| outcome.result.unwrap()).collect()
    }
}

enum Input {
    Append(Vec<NewEntry>),
    Event(LedgerEvent),
    Writer(oneshot::Sender<Option<Arc<LedgerWriter>>>),
    Close(oneshot::Sender<()>),
}

/// A managed ledger with a task that writes to it, as a topic's task does.
struct Log {
    ledger: ManagedLedger,
    inputs: MailboxSender<Input>,
}

impl std::ops::Deref for Log {
    type Target = ManagedLedger;

    fn deref(&self) -> &ManagedLedger {
        &self.ledger
    }
}

impl Log {
    fn append(&self, entries: Vec<NewEntry>) {
        let _ = self.inputs.send_unbounded(Input::Append(entries));
    }

    async fn check_owned(&self) -> Result<(), ManagedLedgerError> {
        let (reply, writer) = oneshot::channel();
        let _ = self.inputs.send_unbounded(Input::Writer(reply));
        self.ledger.check_owned(writer.await.unwrap()).await
    }

    async fn close(&self) {
        let (done, closed) = oneshot::channel();
        let _ = self.inputs.send_unbounded(Input::Close(done));
        closed.await.unwrap();
    }
}

async fn write(
    mut appender: Appender,
    mut mailbox: Mailbox<Input>,
    recorder: Arc<Recorder>,
    clock: Clock,
) {
    let mut steps = FuturesUnordered::new();
    loop {
        let due = appender.next_deadline().unwrap_or(clock.now() + Duration::from_secs(60));
        let mut inputs = VecDeque::new();
        tokio::select! {
            biased;
            step = steps.next(), if !steps.is_empty() => {
                if let Some(Ok(step)) = step {
                    appender.stepped(step, clock.now());
                }
            }
            taken = mailbox.take_all() => inputs = taken.unwrap_or_default(),
            () = clock.sleep_until(due) => {}
        }
        let mut closing = None;
        for input in inputs {
            match input {
                Input::Append(entries) => appender.append(entries, clock.wall()),
                Input::Event(event) => appender.take(event),
                Input::Writer(reply) => drop(reply.send(appender.writer())),
                Input::Close(done) => closing = Some((appender.close(), done)),
            }
        }
        let turn = appender.turn(clock.now());
        steps.extend(turn.step);
        recorder.outcomes.lock().extend(turn.outcomes.into_iter().map(|one| one.outcome));
        if turn.fenced.is_some() {
            *recorder.fenced.lock() = turn.fenced;
        }
        recorder.changed.notify_one();
        if let Some((closed, done)) = closing {
            closed.await;
            let _ = done.send(());
        }
    }
}

fn run<F: Future<Output = ()> + 'static>(test: impl Fn() -> F + Send + Sync + 'static) {
    let test = Arc::new(test);
    in_runtime(move || {
        let test = Arc::clone(&test);
        async move {
            let clock = runtime().clock;
            clock.timeout(Duration::from_secs(20), test()).await.expect("in time");
        }
    });
}

fn entries(range: std::ops::Range<u64>) -> Vec<NewEntry> {
    range
        .map(|sequence_id| Publish {
            sequence_id,
            highest_sequence_id: None,
            message_count: 2,
            is_batch: true,
            publish_time: WallTime(sequence_id),
            attributes: EntryAttributes::default(),
            client_bytes: Bytes::from(format!("message {sequence_id}")),
            terms: AppendTerms::default(),
        })
        .map(|publish| NewEntry { producer: ProducerKey(1), publish, refused: None })
        .collect()
}

async fn open(world: &World) -> (Log, Arc<Recorder>) {
    let recorder = Arc::new(Recorder::default());
    let (inputs, receiver) = mailbox(100);
    let sender = inputs.clone();
    let events =
        super::testing::listener(move |event| drop(sender.send_unbounded(Input::Event(event))));
    let opened = super::open(&world.context, Home::Metadata, "t", true, events).await;
    let (ledger, appender) = opened.unwrap();
    let runtime = &world.context.runtime;
    let writing = write(appender, receiver, Arc::clone(&recorder), runtime.clock.clone());
    runtime.tasks.spawn("log", writing);
    (Log { ledger, inputs }, recorder)
}

async fn check_all(ledger: &ManagedLedger, count: u64) {
    let mut next = ledger.first_position();
    let mut seen = 0;
    loop {
        let run = ledger.read(next, 7, usize::MAX).await.unwrap();
        let Some(last) = run.last() else { break };
        next = ledger.next_position(last.position);
        for entry in run {
            assert_eq!(entry.client_bytes, format!("message {seen}"));
            seen += 1;
        }
    }
    assert_eq!(seen, count);
    assert_eq!(ledger.stats().next_message_index, 2 * count);
}

fn ack(position: Position) -> AckRequest {
    let targets = vec![AckTarget { position, ack_set: None }];
    AckRequest { ack_type: AckType::Individual, targets }
}

#[test]
fn a_log_rolls_over_and_is_taken_over() {
    run(|| async {
        let world = world();
        let (ledger, recorder) = open(&world).await;
        ledger.append(entries(0..35));
        let positions = recorder.positions(35).await;
        assert!(positions.is_sorted_by(|one, two| one < two));
        assert_eq!(ledger.stats().ledgers.len(), 4);
        check_all(&ledger, 35).await;
        assert_eq!(ledger.last_before(WallTime(12)).await.unwrap(), Some(positions[11]));
        // The log is not closed: the next owner recovers the last ledger and deposes the first
        // owner.
        let (second, _) = open(&world).await;
        check_all(&second, 35).await;
        ledger.append(entries(35..36));
        recorder.lost().await;
        assert!(recorder.outcomes.lock().last().unwrap().result.is_err());
        check_all(&second, 35).await;
        second.close().await;
        let (third, _) = open(&world).await;
        check_all(&third, 35).await;
    });
}

#[test]
fn a_former_owner_cannot_prove_that_it_is_one() {
    run(|| async {
        let world = world();
        // Without an open ledger only the record can prove ownership.
        let (idle, recorder) = open(&world).await;
        assert_eq!(idle.check_owned().await, Ok(()));
        let (ledger, _) = open(&world).await;
        assert_eq!(idle.check_owned().await, Err(ManagedLedgerError::Fenced));
        recorder.lost().await;
        assert_eq!(ledger.check_owned().await, Ok(()));
    });
    run(|| async {
        let world = world();
        let (ledger, recorder) = open(&world).await;
        ledger.append(entries(0..3));
        recorder.positions(3).await;
        // The bookies of the open ledger can prove it, although the record is missing.
        let key = Shared::key("t");
        let record = world.context.metadata.get(&key).await.unwrap().unwrap();
        world.context.metadata.delete(&key, Expect::Version(record.version)).await.unwrap();
        assert_eq!(ledger.check_owned().await, Ok(()));
        world.context.metadata.put(&key, record.value, Expect::Absent, None).await.unwrap();
        let (second, _) = open(&world).await;
        assert_eq!(ledger.check_owned().await, Err(ManagedLedgerError::Fenced));
        assert_eq!(second.check_owned().await, Ok(()));
    });
}

/// Another broker began a takeover, claimed a cursor and stopped there: nothing acknowledged here
/// can be stored any more, so the topic must be given up.
#[test]
fn who_loses_a_cursor_gives_the_topic_up() {
    run(|| async {
        let world = world();
        let (ledger, recorder) = open(&world).await;
        let cursor = ledger.open_cursor("s", InitialPosition::Earliest, Vec::new()).await.unwrap();
        ledger.append(entries(0..3));
        let positions = recorder.positions(3).await;
        let metadata = &world.context.metadata;
        let (key, record) = metadata.list("/cursors/", None, 1).await.unwrap().remove(0);
        let claimed = metadata.put(&key, record.value, Expect::Version(record.version), None);
        claimed.await.unwrap();
        assert!(cursor.acknowledge(ack(positions[0])).await.unwrap().is_err());
        let clock = &world.context.runtime.clock;
        clock
            .timeout(Duration::from_secs(5), recorder.lost())
            .await
            .expect("the topic goes on without it");
        let (second, _) = open(&world).await;
        let cursor = second.open_cursor("s", InitialPosition::Earliest, Vec::new()).await.unwrap();
        assert_eq!(cursor.acknowledge(ack(positions[0])).await.unwrap(), Ok(()));
    });
}

/// A broker that paused while loading a topic resumes after another broker has taken it.
#[test]
fn a_deposed_owner_claims_no_cursor() {
    run(|| async {
        let world = world();
        let (stale, recorder) = open(&world).await;
        stale.open_cursor("s", InitialPosition::Earliest, Vec::new()).await.unwrap();
        stale.append(entries(0..3));
        recorder.positions(3).await;
        let (ledger, recorder) = open(&world).await;
        let cursor = ledger.open_cursor("s", InitialPosition::Earliest, Vec::new()).await.unwrap();
        ledger.append(entries(0..3));
        let last = *recorder.positions(3).await.last().unwrap();
        let all = AckRequest { ack_type: AckType::Cumulative, ..ack(last) };
        assert_eq!(cursor.acknowledge(all.clone()).await.unwrap(), Ok(()));
        let recovered = recover_cursors(&stale.shared().cursor_context(), stale.state()).await;
        assert_eq!(recovered.err(), Some(ManagedLedgerError::Fenced));
        assert_eq!(cursor.acknowledge(all).await.unwrap(), Ok(()));
        let (next, _) = open(&world).await;
        let cursor = next.open_cursor("s", InitialPosition::Earliest, Vec::new()).await.unwrap();
        assert_eq!(cursor.mark_delete(), last);
    });
}

#[test]
fn a_cursor_that_is_deleted_takes_no_topic_along() {
    run(|| async {
        let world = world();
        let (ledger, recorder) = open(&world).await;
        ledger.append(entries(0..3));
        let positions = recorder.positions(3).await;
        let start = InitialPosition::Earliest;
        let cursor = ledger.open_cursor("s", start, Vec::new()).await.unwrap();
        let answer = cursor.acknowledge(ack(positions[0]));
        ledger.delete_cursor("s").await.unwrap();
        // The answer depends on whether the write came first, but there must be one.
        let _ = answer.await.unwrap();
        ledger.append(entries(3..6));
        recorder.positions(6).await;
        assert_eq!(*recorder.fenced.lock(), None);
    });
}

#[test]
fn entries_of_unknown_fate_are_decided_not_doubled() {
    run(|| async {
        let world = world();
        let (ledger, recorder) = open(&world).await;
        ledger.append(entries(0..3));
        let positions = recorder.positions(3).await;
        world.bookies.get(BookieId(1)).mute(positions[0].ledger);
        ledger.append(entries(3..6));
        recorder.positions(6).await;
        world.metadata.lose_answers(2);
        ledger.append(entries(6..26));
        recorder.positions(26).await;
        check_all(&ledger, 26).await;
    });
}

#[test]
fn acknowledgements_survive_and_hold_back_trimming() {
    run(|| async {
        let world = world();
        let (ledger, recorder) = open(&world).await;
        let properties = vec![("key".to_owned(), "value".to_owned())];
        let cursor =
            ledger.open_cursor("s/1", InitialPosition::Earliest, properties.clone()).await.unwrap();
        ledger.append(entries(0..35));
        let positions = recorder.positions(35).await;
        for at in (0..12).chain([20]) {
            assert_eq!(cursor.acknowledge(ack(positions[at])).await.unwrap(), Ok(()));
        }
        assert_eq!((cursor.mark_delete(), cursor.backlog()), (positions[11], 22));
        ledger.trim().await.unwrap();
        assert_eq!(ledger.first_position(), positions[10]);
        let (second, _) = open(&world).await;
        assert_eq!(second.subscription_names(), vec!["s/1"]);
        let again = second.open_cursor("s/1", InitialPosition::Latest, Vec::new()).await.unwrap();
        assert_eq!((again.mark_delete(), again.backlog()), (positions[11], 22));
        assert_eq!(again.entry_state(positions[20]), EntryState::Acknowledged);
        again.reset(positions[15], None).await.unwrap();
        assert_eq!(again.properties(), properties);
        second.close().await;
        let (third, _) = open(&world).await;
        let again = third.open_cursor("s/1", InitialPosition::Latest, Vec::new()).await.unwrap();
        assert_eq!((again.mark_delete(), again.backlog()), (positions[14], 20));
        assert_eq!(again.properties(), properties);
        third.delete_cursor("s/1").await.unwrap();
        third.trim().await.unwrap();
        assert_eq!(third.stats().ledgers.len(), 1);
        third.close().await;
        third.delete().await.unwrap();
        let gone =
            super::open(&world.context, Home::Metadata, "t", false, super::testing::listener(drop))
                .await;
        assert_eq!(gone.err(), Some(ManagedLedgerError::NotFound));
    });
}

/// An owner cut off from metadata while it rolls over cannot know whether the chain lists the next
/// ledger; the next owner reads only listed ledgers.
#[test]
fn nothing_is_confirmed_in_a_ledger_the_chain_may_not_name() {
    run_virtually(|world| async move {
        let (ledger, recorder) = open(&world).await;
        ledger.append(entries(0..10));
        recorder.positions(10).await;
        world.metadata.lose_puts(Some("/topics/"));
        ledger.append(entries(10..15));
        let outcomes = recorder.outcomes(15).await;
        world.metadata.lose_puts(None);
        let confirmed = outcomes.iter().filter(|outcome| outcome.result.is_ok()).count();
        let (next, _) = open(&world).await;
        check_all(&next, confirmed as u64).await;
        assert_eq!(confirmed, 10);
    });
}

/// A ledger without entries is removed from the chain before it is deleted. In the other order the
/// chain would list a missing ledger and the topic could never be opened again.
#[test]
fn an_empty_ledger_is_kept_while_the_chain_may_name_it() {
    run_virtually(|world| async move {
        let (ledger, recorder) = open(&world).await;
        ledger.append(entries(0..10));
        let positions = recorder.positions(10).await;
        // The second ledger is listed, and no entry reaches it.
        world.bookies.get(BookieId(1)).deafen(LedgerId(positions[0].ledger.0 + 1));
        ledger.append(entries(10..12));
        let clock = &world.context.runtime.clock;
        while ledger.stats().ledgers.len() < 2 {
            clock.sleep(Duration::from_millis(1)).await;
        }
        // The chain that lists the third ledger instead of the second never reaches metadata.
        world.metadata.lose_puts(Some("/topics/"));
        assert!(recorder.outcomes(12).await[11].result.is_err());
        world.metadata.lose_puts(None);
        let (next, _) = open(&world).await;
        check_all(&next, 10).await;
    });
}

/// A cursor created during a trim either holds the ledgers back or starts after them.
#[test]
fn a_cursor_made_during_a_trim_finds_what_it_was_promised() {
    for later in [0, 5, 10] {
        run_virtually(move |world| async move {
            let (ledger, recorder) = open(&world).await;
            let first = ledger.open_cursor("s/1", InitialPosition::Earliest, Vec::new()).await;
            let first = first.unwrap();
            ledger.append(entries(0..35));
            for position in recorder.positions(35).await.into_iter().take(30) {
                assert_eq!(first.acknowledge(ack(position)).await.unwrap(), Ok(()));
            }
            let subscribing = async {
                world.context.runtime.clock.sleep(Duration::from_millis(later)).await;
                let opened = ledger.open_cursor("s/2", InitialPosition::Earliest, Vec::new());
                let second = opened.await.unwrap();
                (second.backlog(), second)
            };
            let (trimmed, (promised, second)) = tokio::join!(ledger.trim(), subscribing);
            trimmed.unwrap();
            let next = ledger.next_position(second.mark_delete());
            let there = ledger.read(next, 100, usize::MAX).await.unwrap();
            assert_eq!(there.len() as u64, promised, "after {later} ms");
        });
    }
}

/// A client that expects a number already taken concludes that its own entry may be stored. Numbers
/// given to entries that are never stored must therefore not be reported.
#[test]
fn numbers_of_what_was_never_stored_are_not_told() {
    run_virtually(|world| async move {
        let (ledger, recorder) = open(&world).await;
        ledger.append(entries(0..10));
        recorder.positions(10).await;
        // The next ledger is never listed, so nothing more is stored.
        world.metadata.lose_puts(Some("/topics/"));
        let mut twice = entries(10..12);
        twice[1].publish.terms.expected = Some(10);
        ledger.append(twice);
        let outcomes = recorder.outcomes(12).await;
        world.metadata.lose_puts(None);
        assert_eq!(outcomes[11].result, Err(PublishError::TopicMoved));
        let (next, _) = open(&world).await;
        check_all(&next, 10).await;
    });
}

/// After a trim every number from the first one kept is readable.
#[test]
fn trimming_leaves_no_gap() {
    run_virtually(|world| async move {
        let (ledger, recorder) = open(&world).await;
        let cursor = ledger.open_cursor("s", InitialPosition::Earliest, Vec::new()).await.unwrap();
        ledger.append(entries(0..45));
        for position in recorder.positions(45).await.into_iter().take(32) {
            assert_eq!(cursor.acknowledge(ack(position)).await.unwrap(), Ok(()));
        }
        ledger.trim().await.unwrap();
        let log = ledger.numbered();
        let mut number = log.info().first_number;
        while number < 45 {
            let run = log.read(number, 100, usize::MAX).await.unwrap();
            assert!(!run.is_empty(), "number {number} is not there");
            number += run.len() as u64;
        }
        assert_eq!(log.info().first_number, 30);
    });
}

/// Clients stamp messages with their own clocks, so a later entry may have an earlier time.
#[test]
fn a_search_by_time_trusts_no_order() {
    run_virtually(|world| async move {
        let (ledger, recorder) = open(&world).await;
        let mut stamped = entries(0..25);
        for (place, entry) in (0..).zip(&mut stamped) {
            entry.publish.publish_time = WallTime(place * 7 % 25);
        }
        let times: Vec<WallTime> = stamped.iter().map(|entry| entry.publish.publish_time).collect();
        ledger.append(stamped);
        let positions = recorder.positions(25).await;
        for time in (0..=25).map(WallTime) {
            let last = times.iter().rposition(|published| *published < time);
            let found = ledger.last_before(time).await.unwrap();
            assert_eq!(found, last.map(|place| positions[place]), "before {time:?}");
        }
    });
}

/// The index of a message is the number of messages stored before it, whatever was in flight when
/// the topic was closed.
#[test]
fn indexes_count_what_is_stored() {
    run_virtually(|world| async move {
        let (ledger, recorder) = open(&world).await;
        ledger.append(entries(0..3));
        let stored = recorder.positions(3).await;
        world.bookies.get(BookieId(1)).deafen(stored[0].ledger);
        ledger.append(entries(3..5));
        ledger.close().await;
        assert!(recorder.outcomes(5).await[4].result.is_err());
        let (next, _) = open(&world).await;
        check_all(&next, 3).await;
    });
}

/// On a full disk a ledger can be created and takes no entry. New ones are then created at growing
/// intervals, and clients get an error before they give up by themselves.
#[test]
fn an_outage_of_storage_is_reported_and_ends() {
    run_virtually(|world| async move {
        let (ledger, recorder) = open(&world).await;
        let bookie = world.bookies.get(BookieId(1));
        bookie.refuse_from(0);
        ledger.append(entries(0..3));
        let refused = recorder.outcomes(3).await;
        let is_refused = |one: &PublishOutcome| one.result == Err(PublishError::StorageUnavailable);
        assert!(refused.iter().all(is_refused), "{refused:?}");
        bookie.refuse_from(i64::MAX);
        ledger.append(entries(3..5));
        let outcomes = recorder.outcomes(5).await;
        let numbers: Vec<_> = outcomes[3..].iter().map(|one| one.number).collect();
        assert_eq!(numbers, [0, 1], "refused entries leave no gap");
        assert_eq!(ledger.stats().next_message_index, 4);
        let ledgers = outcomes[4].result.clone().unwrap().ledger.0;
        assert!(ledgers < 20, "{ledgers} ledgers were created");
    });
}

#[test]
fn entries_are_cached_once_the_log_has_readers() {
    run(|| async {
        let world = world();
        let (ledger, recorder) = open(&world).await;
        ledger.append(entries(0..1));
        assert!(!world.context.cache.holds(recorder.positions(1).await[0]));
        check_all(&ledger, 1).await;
        ledger.append(entries(1..2));
        assert!(world.context.cache.holds(recorder.positions(2).await[1]));
    });
}
