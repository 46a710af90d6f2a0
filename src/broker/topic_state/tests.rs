//! Tests of the guarantees for a topic's state, over in-memory bookies and metadata.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use serde_json::json;

use super::store::RECORD_BYTES_MAX;
use super::{Change, StateError, StateName, StateValue, TopicState, format};
use crate::broker::managed_ledger::testing::{World, run_virtually};
use crate::broker::managed_ledger::{self, Appender, BEFORE_ALL, Home, LedgerEvent, ManagedLedger};
use crate::domain::{BookieId, EntryId, LedgerId, Position};

/// A topic's state at one of its owners.
struct Owner {
    state: TopicState,
    value: StateValue,
    /// The topic was given up.
    is_lost: Arc<AtomicBool>,
    appender: Appender,
    _log: ManagedLedger,
}

async fn take_over(world: &World) -> Owner {
    let is_lost = Arc::new(AtomicBool::new(false));
    let lost = Arc::clone(&is_lost);
    let events = managed_ledger::testing::listener(move |event| {
        lost.fetch_or(matches!(event, LedgerEvent::Deposed(_)), Ordering::Relaxed);
    });
    let opened = managed_ledger::open(&world.context, Home::Metadata, "t", true, events).await;
    let (log, appender) = opened.unwrap();
    let state = log.state().clone();
    let value = state.value(StateName::Producers);
    Owner { state, value, is_lost, appender, _log: log }
}

const fn at(entry: i64) -> Position {
    Position::new(LedgerId(1), EntryId(entry))
}

fn value(needs: i64, size: usize) -> Bytes {
    let text = "x".repeat(size);
    json!({ "format": 1, "snapshot": { "mark_delete": at(needs) }, "text": text })
        .to_string()
        .into()
}

fn addition(needs: i64) -> Bytes {
    json!({ "format": 1, "change": { "mark_delete": at(needs) } }).to_string().into()
}

impl Owner {
    async fn put(&self, value: &Bytes, needs: i64) -> Result<(), StateError> {
        self.value.write(Change::Put(value.clone()), Some(at(needs))).await
    }

    async fn add(&self, needs: i64) -> Result<(), StateError> {
        self.value.write(Change::Add(addition(needs)), Some(at(needs))).await
    }

    async fn read(&self) -> Vec<Bytes> {
        self.value.read().await.unwrap().unwrap()
    }
}

#[test]
fn the_next_owner_reads_the_newest_value_and_ends_the_former() {
    run_virtually(|world| async move {
        let first = take_over(&world).await;
        assert_eq!(first.value.create(value(0, 0), at(0)).await, Ok(None));
        first.put(&value(1, 0), 1).await.unwrap();
        first.add(2).await.unwrap();
        first.add(3).await.unwrap();
        let second = take_over(&world).await;
        assert_eq!(second.read().await, [value(1, 0), addition(2), addition(3)]);
        assert!(!first.is_lost.load(Ordering::Relaxed));
        assert_eq!(first.put(&value(9, 0), 9).await, Err(StateError::Ended));
        assert!(first.is_lost.load(Ordering::Relaxed), "the topic is given up");
        second.put(&value(4, 0), 4).await.unwrap();
        second.state.close().await;
        let third = take_over(&world).await;
        assert_eq!(
            (third.state.names(), third.read().await),
            (vec![StateName::Producers], vec![value(4, 0)])
        );
    });
}

#[test]
fn a_value_too_large_for_its_record_outlives_owners_that_do_not_change_it() {
    run_virtually(|world| async move {
        let large = value(1, RECORD_BYTES_MAX);
        let first = take_over(&world).await;
        assert!(matches!(
            first.value.create(large.clone(), at(1)).await,
            Err(StateError::Refused(_))
        ));
        assert!(first.state.names().is_empty());
        first.value.create(value(0, 0), at(0)).await.unwrap();
        first.put(&large, 1).await.unwrap();
        for _ in 0..3 {
            let next = take_over(&world).await;
            assert_eq!(next.read().await, std::slice::from_ref(&large));
            next.state.close().await;
        }
        let last = take_over(&world).await;
        last.read().await;
        assert!(matches!(last.add(2).await, Err(StateError::Refused(_))), "its ledger is closed");
        assert!(matches!(last.put(&value(2, 15 << 20), 2).await, Err(StateError::Refused(_))));
        last.put(&value(2, 0), 2).await.unwrap();
        assert_eq!(take_over(&world).await.read().await, [value(2, 0)]);
    });
}

#[test]
fn additions_stay_few() {
    run_virtually(|world| async move {
        let owner = take_over(&world).await;
        owner.value.create(value(0, 0), at(0)).await.unwrap();
        owner.put(&value(1, 0), 1).await.unwrap();
        for _ in 0..format::ADDITIONS_MAX {
            owner.add(1).await.unwrap();
        }
        assert!(matches!(owner.add(1).await, Err(StateError::Refused(_))));
        owner.put(&value(2, 0), 2).await.unwrap();
        owner.add(3).await.unwrap();
        assert_eq!(take_over(&world).await.read().await, [value(2, 0), addition(3)]);
    });
}

#[test]
fn the_log_is_kept_for_what_is_durable_and_for_what_may_become_it() {
    run_virtually(|world| async move {
        let owner = take_over(&world).await;
        owner.value.create(value(5, 0), at(5)).await.unwrap();
        let bookie = world.bookies.get(BookieId(1));
        bookie.refuse_from(0);
        assert!(matches!(owner.put(&value(9, 0), 9).await, Err(StateError::Failed(_))));
        assert_eq!(owner.state.needs_after(), Some(at(5)), "the value in force needs it");
        assert!(matches!(owner.put(&value(3, 0), 3).await, Err(StateError::Failed(_))));
        assert_eq!(owner.state.needs_after(), Some(at(3)), "the new one may be in force");
        bookie.refuse_from(i64::MAX);
        owner.put(&value(9, 0), 9).await.unwrap();
        assert_eq!(owner.state.needs_after(), Some(at(9)));
        let next = take_over(&world).await;
        assert_eq!(next.state.needs_after(), Some(BEFORE_ALL), "nobody knows yet");
        next.read().await;
        assert_eq!(next.state.needs_after(), Some(at(9)));
        next.value.write(Change::Remove, None).await.unwrap();
        assert_eq!((next.state.needs_after(), next.state.names()), (None, Vec::new()));
        assert!(matches!(next.put(&value(9, 0), 9).await, Err(StateError::Refused(_))));
        assert!(take_over(&world).await.state.names().is_empty());
    });
}

/// Metadata that was restored names ledgers that are gone.
#[test]
fn an_older_value_is_read_if_the_newest_is_lost() {
    run_virtually(|world| async move {
        let owner = take_over(&world).await;
        owner.value.create(value(0, 0), at(0)).await.unwrap();
        owner.put(&value(1, 0), 1).await.unwrap();
        owner.put(&value(2, 0), 2).await.unwrap();
        let records = world.context.metadata.list("/cursors/", None, 10).await.unwrap();
        let ledger = format::decode(&records[0].1.value).unwrap().ledger.unwrap();
        world.bookies.get(BookieId(1)).forget_from(ledger, 0);
        let next = take_over(&world).await;
        assert_eq!(next.read().await, [value(1, 0)]);
        assert_eq!(next.state.needs_after(), Some(at(1)));
    });
}

#[test]
fn a_value_that_the_former_owner_created_meanwhile_is_taken_over() {
    run_virtually(|world| async move {
        let first = take_over(&world).await;
        let second = take_over(&world).await;
        assert_eq!(first.value.create(value(1, 0), at(1)).await, Ok(None));
        let found = second.value.create(value(2, 0), at(2)).await;
        assert_eq!(found, Ok(Some(vec![value(1, 0)])));
        assert_eq!(second.state.needs_after(), Some(at(1)));
        assert_eq!(first.put(&value(3, 0), 3).await, Err(StateError::Ended));
        second.put(&value(4, 0), 4).await.unwrap();
    });
}

#[test]
fn nothing_is_created_in_a_closed_topic() {
    run_virtually(|world| async move {
        let mut owner = take_over(&world).await;
        owner.appender.close().await;
        assert_eq!(owner.value.create(value(1, 0), at(1)).await, Err(StateError::Ended));
        assert!(take_over(&world).await.state.names().is_empty());
    });
}
