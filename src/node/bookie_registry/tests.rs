//! Tests of cookies, registrations and the pool, with a real store in a temporary folder.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;

use super::{
    BookieRecord, BookieRegistration, CookieError, CookieRecord, MetadataLedgers, RegisteredBookie,
    RegisteredBookies, RegistrationConfig, check_cookie,
};
use crate::bookie::{LedgerDirectory, LedgerPresence};
use crate::domain::{BookieId, CreatorToken, EntryId, LedgerId, ReadError};
use crate::ledger::repair::{BookieStatus, BookieStatuses, Drains};
use crate::ledger::{BookiePool, Fragment, LedgerRecord, LedgerState, Quorum, RemoteBookieConfig};
use crate::metadata::{Expect, Metadata, ReplicatedConfig, ReplicatedMetadata, RestoreRecord};
use crate::runtime::{Runtime, Shutdown, real};

/// A bookie that accepts writes if the flag is set.
struct Asked(Arc<AtomicBool>, AtomicBool);

impl RegisteredBookie for Asked {
    fn takes_writes(&self) -> bool {
        self.0.load(Ordering::SeqCst)
    }

    fn set_draining(&self, draining: bool) {
        self.1.store(draining, Ordering::SeqCst);
    }
}

struct World {
    runtime: Runtime,
    data: PathBuf,
    store: ReplicatedMetadata,
    metadata: Metadata,
}

async fn world(name: &str) -> World {
    let runtime = real::runtime();
    let data = std::env::temp_dir().join(format!("seawall-registry-{name}-{}", std::process::id()));
    runtime.disk.remove_directory(&data).await.unwrap();
    let config =
        ReplicatedConfig { tick: Duration::from_millis(10), ..ReplicatedConfig::alone(&data) };
    let store = ReplicatedMetadata::start(runtime.clone(), config).await.unwrap();
    let metadata: Metadata = Arc::new(store.clone());
    World { runtime, data, store, metadata }
}

impl World {
    async fn end(self) {
        self.store.stop().await;
        self.runtime.disk.remove_directory(&self.data).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cookie_is_made_once_and_missed_when_gone() {
    let world = world("cookie").await;
    let marker = world.data.join("bookie-registered");
    let check = async |id: u64| {
        check_cookie(&world.runtime, &world.metadata, BookieId(id), "a:1", &marker).await
    };
    check(1).await.unwrap();
    check(1).await.unwrap();
    assert!(matches!(check(2).await, Err(CookieError::Swapped { .. })));
    // Interrupted between record and marker.
    world.runtime.disk.remove(&marker).await.unwrap();
    check(1).await.unwrap();
    world.metadata.delete(&CookieRecord::key(BookieId(1)), Expect::Any).await.unwrap();
    assert_eq!(check(1).await, Err(CookieError::Missing(BookieId(1))));
    // A backup may be older than the bookie.
    let restored = Bytes::from_static(RestoreRecord::OF_TESTS);
    world.metadata.put(RestoreRecord::KEY, restored, Expect::Any, None).await.unwrap();
    check(1).await.unwrap();
    let other = Bytes::from_static(b"other");
    world.metadata.put("/cluster-id", other, Expect::Any, None).await.unwrap();
    assert!(matches!(check(1).await, Err(CookieError::OtherCluster { .. })));
    world.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_pool_follows_registrations() {
    let world = world("pool").await;
    let stop = Shutdown::new();
    let pool = RegisteredBookies::start(
        &world.runtime,
        Arc::clone(&world.metadata),
        None,
        RemoteBookieConfig::default(),
        stop.signal(),
    );
    let leave = Shutdown::new();
    let writable = Arc::new(AtomicBool::new(true));
    let asked = Arc::clone(&writable);
    let registration = BookieRegistration::start(
        &world.runtime,
        Arc::clone(&world.metadata),
        BookieId(0xab),
        "127.0.0.1:1".to_owned(),
        Arc::new(Asked(asked, AtomicBool::new(false))),
        RegistrationConfig { time_to_live: Duration::from_millis(150), ..Default::default() },
        leave.signal(),
    );
    registration.registered().await;
    pool.wait_for(1).await;
    assert_eq!(pool.writable(), [BookieId(0xab)]);
    // Kept alive beyond its time to live.
    world.runtime.clock.sleep(Duration::from_millis(400)).await;
    assert_eq!(pool.writable(), [BookieId(0xab)]);
    writable.store(false, Ordering::SeqCst);
    while !pool.writable().is_empty() {
        world.runtime.clock.sleep(Duration::from_millis(10)).await;
    }
    // While draining, the bookie stays listed but accepts nothing new; it returns when draining is
    // cancelled.
    let drains = Drains::new(Arc::clone(&world.metadata));
    writable.store(true, Ordering::SeqCst);
    while pool.writable().is_empty() {
        world.runtime.clock.sleep(Duration::from_millis(10)).await;
    }
    drains.begin(BookieId(0xab)).await.unwrap();
    while pool.status(BookieId(0xab)) != BookieStatus::Draining {
        world.runtime.clock.sleep(Duration::from_millis(10)).await;
    }
    assert!(pool.writable().is_empty());
    assert!(drains.cancel(BookieId(0xab)).await.unwrap());
    while pool.writable().is_empty() {
        world.runtime.clock.sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(pool.status(BookieId(0xab)), BookieStatus::Serving);
    leave.trigger();
    registration.ended().await;
    while pool.status(BookieId(0xab)) != BookieStatus::Missing {
        world.runtime.clock.sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(world.metadata.get(&BookieRecord::key(BookieId(0xab))).await, Ok(None));
    let gone = pool.bookie(BookieId(0xab));
    let known = gone.last_add_confirmed(LedgerId(1), CreatorToken(1), false).await;
    assert!(matches!(known, Err(ReadError::Unreachable(_))));
    stop.trigger();
    world.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_ledger_is_gone_only_when_metadata_says_so() {
    let world = world("directory").await;
    let ledgers = MetadataLedgers::new(Arc::clone(&world.metadata));
    let key = LedgerRecord::key(LedgerId(5));
    world.metadata.put(&key, Bytes::from_static(b"{}"), Expect::Any, None).await.unwrap();
    let me = BookieId(1);
    // Metadata that does not know the bookie knows nothing.
    assert_eq!(ledgers.presence(LedgerId(6), me).await, LedgerPresence::Unknown);
    let cookie = Bytes::from_static(b"{}");
    world.metadata.put(&CookieRecord::key(me), cookie, Expect::Any, None).await.unwrap();
    assert_eq!(ledgers.presence(LedgerId(5), me).await, LedgerPresence::Exists);
    assert_eq!(ledgers.presence(LedgerId(6), me).await, LedgerPresence::Gone);
    let record = |state, members: [u64; 2]| LedgerRecord {
        format: 1,
        ledger: LedgerId(7),
        creator: CreatorToken(1),
        quorum: Quorum { ensemble: 2, write: 2, ack: 2 },
        state,
        fragments: vec![Fragment {
            first_entry: EntryId::FIRST,
            ensemble: members.into_iter().map(BookieId).collect(),
        }],
        purpose: "test".to_owned(),
    };
    let closed = LedgerState::Closed { last_entry: EntryId(0), length: 1 };
    let cases = [
        (record(LedgerState::Open, [2, 3]), LedgerPresence::Exists),
        // Recovery may write back to a bookie that no record names before it closes the ledger.
        (record(LedgerState::InRecovery, [2, 3]), LedgerPresence::Exists),
        (record(closed, [1, 3]), LedgerPresence::Exists),
        (record(closed, [2, 3]), LedgerPresence::Elsewhere),
    ];
    for (record, expected) in cases {
        let key = LedgerRecord::key(record.ledger);
        let value = Bytes::from(serde_json::to_vec(&record).unwrap());
        world.metadata.put(&key, value, Expect::Any, None).await.unwrap();
        assert_eq!(ledgers.presence(LedgerId(7), me).await, expected);
        let before = world.metadata.get(&key).await.unwrap().unwrap().version;
        let released = ledgers.release(LedgerId(7), me).await;
        assert_eq!(released, expected == LedgerPresence::Elsewhere);
        let after = world.metadata.get(&key).await.unwrap().unwrap().version;
        assert_eq!(released, after > before, "whoever copies under the old version must notice");
    }
    // Every third of more ledgers than fit in one page.
    for id in (9..900).step_by(3) {
        let key = LedgerRecord::key(LedgerId(id));
        world.metadata.put(&key, Bytes::from_static(b"{}"), Expect::Any, None).await.unwrap();
    }
    let asked: Vec<LedgerId> = (0..1000).map(LedgerId).collect();
    let answers = ledgers.presences(&asked, me).await;
    assert_eq!(answers.len(), asked.len());
    for (ledger, answer) in asked.iter().zip(answers) {
        let exists = ledger.0 == 5 || ((9..900).contains(&ledger.0) && ledger.0 % 3 == 0);
        let expected = match ledger.0 {
            7 => LedgerPresence::Elsewhere,
            _ if exists => LedgerPresence::Exists,
            _ => LedgerPresence::Gone,
        };
        assert_eq!(answer, expected, "{ledger}");
    }
    // After a restore, until the lost ledgers are discarded.
    let restored = Bytes::from_static(RestoreRecord::OF_TESTS);
    world.metadata.put(RestoreRecord::KEY, restored, Expect::Any, None).await.unwrap();
    let asked_later = [5, 6, 7, 1001].map(LedgerId);
    let [exists, gone, elsewhere, unknown] = [
        LedgerPresence::Exists,
        LedgerPresence::Gone,
        LedgerPresence::Elsewhere,
        LedgerPresence::Unknown,
    ];
    assert_eq!(ledgers.presences(&asked_later, me).await, [exists, unknown, unknown, gone]);
    RestoreRecord::discard_lost(&world.metadata).await.unwrap();
    assert_eq!(ledgers.presences(&asked_later, me).await, [exists, gone, elsewhere, gone]);
    world.store.stop().await;
    assert_eq!(ledgers.presence(LedgerId(6), me).await, LedgerPresence::Unknown);
    assert_eq!(ledgers.presences(&asked, me).await, vec![LedgerPresence::Unknown; 1000]);
    world.end().await;
}
