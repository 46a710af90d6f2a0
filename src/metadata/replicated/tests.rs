//! Tests of a member's files: everything persisted is recovered after a crash at any point, and
//! damage that no crash explains is refused.
#![allow(clippy::disallowed_methods, reason = "tests damage real files behind the store's back")]

use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;

use super::storage::Storage;
use super::{ReplicatedConfig, ReplicatedMetadata};
use crate::metadata::consensus::{
    Entry, HardState, MemberId, Membership, Payload, Restored, SnapshotMark, Write,
};
use crate::metadata::durable::{LogFile, write_snapshot};
use crate::metadata::store::{Command, Store, encode_group};
use crate::metadata::{Expect, MetadataClient, MetadataError, MetadataStartError, WatchEvent};
use crate::runtime::sim::{CrashBound, SimNode, SyncEvent, World, WorldSettings};
use crate::runtime::{Runtime, real};

const FOLDER: &str = "/data/metadata-group";
const FORMER: &str = "/data/metadata";

fn founding() -> Restored {
    Restored::founding(Membership::of_voters([(MemberId(1), "a:1".to_owned())]))
}

async fn open_storage(runtime: &Runtime) -> Result<super::storage::Opened, MetadataStartError> {
    Storage::open(runtime, Path::new(FOLDER), founding(), Path::new(FORMER)).await
}

fn entry(index: u64, term: u64) -> Entry {
    Entry { index, term, payload: Payload::Noop }
}

fn write(entries: Vec<Entry>) -> Write {
    Write { hard_state: None, entries }
}

#[test]
fn what_is_written_is_found_again() {
    World::run(1, WorldSettings::default(), |world| async move {
        let node = world.create_node("n", "n");
        let open = || async { open_storage(&node.runtime()).await };
        let opened = open().await.unwrap();
        assert_eq!(opened.restored, founding());
        let mut storage = opened.storage;
        let hard_state = HardState { term: 5, vote: Some(MemberId(2)) };
        let first = Write { hard_state: Some(hard_state), entries: vec![entry(2, 2), entry(3, 2)] };
        storage.write(&first).await.unwrap();
        storage.write(&write(vec![entry(3, 5), entry(4, 5)])).await.unwrap();
        node.power_loss();
        let opened = open().await.unwrap();
        assert_eq!(opened.restored.hard_state, hard_state);
        let terms: Vec<u64> = opened.restored.entries.iter().map(|entry| entry.term).collect();
        assert_eq!(terms, [2, 5, 5]);

        let mark = SnapshotMark { index: 3, term: 5, ..founding().snapshot };
        let mut storage = opened.storage;
        let kept = opened.restored.entries.clone();
        storage.begin_anew(mark.clone(), &Store::new(), hard_state, kept).await.unwrap();
        storage.write(&write(vec![entry(5, 5)])).await.unwrap();
        node.power_loss();
        let opened = open().await.unwrap();
        assert_eq!(opened.restored.snapshot, mark);
        assert_eq!(opened.restored.entries, vec![entry(4, 5), entry(5, 5)]);
    });
}

/// Starts a member, and returns at the beginning of its `nth` sync or when it has started.
async fn start_until_sync(world: &World, node: &SimNode, nth: u64) {
    node.arm_trigger(SyncEvent::SyncBegun, nth);
    let start = ReplicatedMetadata::start(node.runtime(), ReplicatedConfig::alone(Path::new("/d")));
    tokio::select! {
        biased;
        () = world.trigger_fired() => {}
        started = node.spawn("start", start) => drop(started.unwrap().unwrap()),
    }
    node.disarm_trigger();
}

/// A killed process leaves names that the next one finds, and that a power loss may still take back.
#[test]
fn a_first_start_outlives_a_kill_and_then_a_power_loss() {
    const SYNCS: u64 = 10;
    for seed in 0..SYNCS * SYNCS {
        World::run(seed, WorldSettings::default(), |world| async move {
            let node = world.create_node("n", "n");
            start_until_sync(&world, &node, 1 + seed % SYNCS).await;
            node.crash();
            start_until_sync(&world, &node, 1 + seed / SYNCS).await;
            let point = node.crash_point();
            for state in point.states(CrashBound { deviations: 1, states: 100 }) {
                node.crash();
                node.mount(&point.surviving(&state));
                start_until_sync(&world, &node, u64::MAX).await;
            }
        });
    }
}

/// Cuts the power during the installation of a snapshot: either the old log or the new snapshot
/// must be complete.
#[test]
fn an_installed_snapshot_is_there_or_the_log_it_replaces() {
    let (mut old, mut new) = (0, 0);
    for seed in 0..200 {
        let is_new = World::run(seed, WorldSettings::default(), |world| async move {
            let node = world.create_node("n", "n");
            let runtime = node.runtime();
            let opened = open_storage(&runtime).await.unwrap();
            let mut storage = opened.storage;
            let hard_state = HardState { term: 2, vote: None };
            storage.write(&write(vec![entry(2, 2), entry(3, 2)])).await.unwrap();
            let mark = SnapshotMark { index: 9, term: 4, ..founding().snapshot };
            let installing = node.spawn("install", {
                let mark = mark.clone();
                async move {
                    let store = Store::new();
                    let _ = storage.begin_anew(mark, &store, hard_state, Vec::new()).await;
                }
            });
            let micros = world.random("when", seed) % 12_000;
            world.sleep(std::time::Duration::from_micros(micros)).await;
            node.power_loss();
            drop(installing);
            let again = open_storage(&node.runtime()).await;
            let restored = again.unwrap().restored;
            if restored.snapshot == mark {
                assert!(restored.entries.is_empty());
                true
            } else {
                assert_eq!(restored.entries, vec![entry(2, 2), entry(3, 2)]);
                false
            }
        });
        *(if is_new { &mut new } else { &mut old }) += 1;
    }
    assert!(old > 0 && new > 0, "old {old}, new {new}: one of both was never seen");
}

/// A temporary folder on a real disk.
struct Folder(PathBuf);

impl Folder {
    fn new(name: &str) -> Self {
        let path =
            std::env::temp_dir().join(format!("seawall-metadata-{name}-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&path);
        std::fs::create_dir_all(&path).unwrap();
        Self(path)
    }

    fn config(&self) -> ReplicatedConfig {
        ReplicatedConfig { tick: Duration::from_millis(5), ..ReplicatedConfig::alone(&self.0) }
    }

    async fn start(&self) -> Result<ReplicatedMetadata, MetadataStartError> {
        ReplicatedMetadata::start(real::runtime(), self.config()).await
    }

    fn log(&self) -> PathBuf {
        let files = std::fs::read_dir(self.0.join("metadata-group")).unwrap();
        let mut logs = files
            .map(|entry| entry.unwrap().path())
            .filter(|path| path.file_name().unwrap().to_str().unwrap().starts_with("log-"));
        let log = logs.next().unwrap();
        assert_eq!(logs.next(), None);
        log
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn value(number: u64) -> Bytes {
    Bytes::from(number.to_string())
}

async fn put(store: &ReplicatedMetadata, number: u64) -> Result<(), MetadataError> {
    store.put(&format!("/k/{number}"), value(number), Expect::Absent, None).await.map(|_| ())
}

/// Returns the number of keys. They must be the first ones that were put.
async fn count(store: &ReplicatedMetadata) -> u64 {
    let found = store.list("/k/", None, 100).await.unwrap();
    for (number, (key, found)) in (0..).zip(&found) {
        assert_eq!((key, &found.value), (&format!("/k/{number}"), &value(number)));
    }
    found.len() as u64
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_cut_anywhere_gives_a_prefix() {
    let folder = Folder::new("cut");
    let store = folder.start().await.unwrap();
    assert_eq!(count(&store).await, 0);
    let empty = std::fs::read(folder.log()).unwrap().len();
    for number in 0..4 {
        put(&store, number).await.unwrap();
    }
    store.stop().await;
    let log = folder.log();
    let whole = std::fs::read(&log).unwrap();
    let mut kept_before = 0;
    for length in (empty..whole.len()).step_by(7).chain([whole.len()]) {
        std::fs::write(&log, &whole[..length]).unwrap();
        let store = folder.start().await.unwrap();
        let kept = count(&store).await;
        assert!(kept >= kept_before, "cut at {length}");
        kept_before = kept;
        put(&store, kept).await.unwrap();
        store.stop().await;
        let store = folder.start().await.unwrap();
        assert_eq!(count(&store).await, kept + 1, "cut at {length}");
        store.stop().await;
    }
    assert_eq!(kept_before, 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damage_that_no_crash_explains_is_refused() {
    let folder = Folder::new("damage");
    let store = folder.start().await.unwrap();
    put(&store, 0).await.unwrap();
    let last_group = std::fs::read(folder.log()).unwrap().len();
    put(&store, 1).await.unwrap();
    store.stop().await;
    let log = folder.log();
    let whole = std::fs::read(&log).unwrap();
    // Bytes 28 to 32 are padding.
    for offset in (0..28).chain(32..last_group) {
        let mut bytes = whole.clone();
        bytes[offset] ^= 0x10;
        std::fs::write(&log, &bytes).unwrap();
        let started = folder.start().await;
        assert!(
            matches!(started, Err(MetadataStartError::Corrupt { .. })),
            "started with damage at {offset}"
        );
    }
    std::fs::write(&log, &whole).unwrap();
    let snapshot = folder.0.join("metadata-group/snapshot");
    let bytes = std::fs::read(&snapshot).unwrap();
    std::fs::write(&snapshot, &bytes[..bytes.len() - 1]).unwrap();
    assert!(matches!(folder.start().await, Err(MetadataStartError::Corrupt { .. })));
    std::fs::write(&snapshot, &bytes).unwrap();
    std::fs::remove_file(log).unwrap();
    assert!(matches!(folder.start().await, Err(MetadataStartError::Corrupt { .. })));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshots_keep_the_log_short() {
    let folder = Folder::new("snapshot");
    let mut config = folder.config();
    config.limits.log_bytes = 1000;
    let store = ReplicatedMetadata::start(real::runtime(), config.clone()).await.unwrap();
    for number in 0..60 {
        let key = format!("/k/{}", number % 7);
        store.put(&key, value(number), Expect::Any, None).await.unwrap();
        assert_eq!(store.next_number("/n").await.unwrap(), number + 1);
    }
    store.stop().await;
    assert!(std::fs::read(folder.log()).unwrap().len() < 4000);
    let before = store.snapshot();
    let store = ReplicatedMetadata::start(real::runtime(), config).await.unwrap();
    assert_eq!(store.get("/k/3").await.unwrap().unwrap().value, value(59));
    assert_eq!(store.snapshot(), before);
    assert_eq!(store.next_number("/n").await.unwrap(), 61);
    store.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_expired_session_removes_its_keys() {
    let folder = Folder::new("session");
    let store = folder.start().await.unwrap();
    let session = store.open_session(Duration::from_millis(60)).await.unwrap();
    store.put("/b/1", value(1), Expect::Absent, Some(session)).await.unwrap();
    let mut watch = store.watch("/b/").await.unwrap();
    assert_eq!(watch.next().await.unwrap().len(), 1);
    assert!(watch.next().await.unwrap().is_empty());
    store.keep_alive(session).await.unwrap();
    let events = watch.next().await.unwrap();
    assert!(matches!(&events[..], [WatchEvent::Deleted { key, .. }] if key == "/b/1"));
    assert_eq!(store.keep_alive(session).await, Err(MetadataError::SessionExpired));
    store.stop().await;
    assert!(watch.next().await.is_none());
    assert!(matches!(put(&store, 1).await, Err(MetadataError::Unavailable(_))));
    assert!(matches!(store.get("/b/1").await, Err(MetadataError::Unavailable(_))));
}

async fn start_alone(node: &SimNode) -> ReplicatedMetadata {
    let config = ReplicatedConfig::alone(Path::new("/data"));
    ReplicatedMetadata::start(node.runtime(), config).await.unwrap()
}

#[test]
fn a_session_ends_in_time_after_a_restart() {
    World::run(1, WorldSettings::default(), |world| async move {
        let node = world.create_node("metadata", "metadata");
        let (store, second) = (start_alone(&node).await, Duration::from_secs(1));
        let session = store.open_session(3 * second).await.unwrap();
        store.put("/b", value(1), Expect::Absent, Some(session)).await.unwrap();
        for _ in 0..60 {
            world.sleep(second).await;
            store.keep_alive(session).await.unwrap();
        }
        node.crash();
        let store = start_alone(&node).await;
        world.sleep(2 * second).await;
        assert!(store.get("/b").await.unwrap().is_some());
        world.sleep(2 * second).await;
        assert_eq!(store.get("/b").await.unwrap(), None);
    });
}

/// A group whose sync failed is read back after the crash. From then on it counts, and a power loss must
/// not remove it from below newer groups.
#[test]
fn a_group_read_back_after_its_sync_failed_stays() {
    for seed in 0..30 {
        World::run(seed, WorldSettings::default(), |world| async move {
            let node = world.create_node("metadata", "metadata");
            let store = start_alone(&node).await;
            put(&store, 0).await.unwrap();
            node.set_disk(|disk| disk.sync_error_rate = 1.0);
            let failed = put(&store, 1).await;
            assert!(matches!(failed, Err(MetadataError::OutcomeUnknown(_))), "{failed:?}");
            node.heal_disk();
            node.crash();
            let store = start_alone(&node).await;
            assert_eq!(count(&store).await, 2);
            put(&store, 2).await.unwrap();
            node.power_loss();
            assert_eq!(count(&start_alone(&node).await).await, 3);
        });
    }
}

/// A client may act on an answer at once, so the power may fail together with it.
#[test]
fn an_answer_outlives_a_power_loss_right_after_it() {
    for seed in 0..10 {
        World::run(seed, WorldSettings::default(), |world| async move {
            let node = world.create_node("metadata", "metadata");
            for number in 0..3 {
                put(&start_alone(&node).await, number).await.unwrap();
                node.power_loss();
            }
            assert_eq!(count(&start_alone(&node).await).await, 3);
        });
    }
}

/// Writes the folder of a standalone node from before it was a group of one member: a snapshot of the
/// first two keys, an obsolete log, and a log with two groups.
async fn write_former(runtime: &Runtime) {
    let (disk, folder) = (&runtime.disk, Path::new(FORMER));
    disk.create_directory(folder).await.unwrap();
    disk.sync_directory(Path::new("/data")).await.unwrap();
    disk.sync_directory(Path::new("/")).await.unwrap();
    let command = |number: u64| Command::Put {
        key: format!("/k/{number}"),
        value: value(number),
        expect: Expect::Absent,
        session: None,
        store_bytes_max: u64::MAX,
    };
    let mut store = Store::new();
    let mut log = LogFile::create(disk, folder, 7, 1).await.unwrap();
    log.append(1, encode_group(&[command(0), command(1)])).await.unwrap();
    (0..2).for_each(|number| drop(store.apply(&command(number))));
    let mut log = LogFile::create(disk, folder, 8, 3).await.unwrap();
    write_snapshot(disk, folder, &store.to_snapshot()).await.unwrap();
    log.append(3, encode_group(&[command(2), command(3)])).await.unwrap();
    log.append(5, encode_group(&[command(4)])).await.unwrap();
}

/// Cuts the power during the migration: the next start completes it.
#[test]
fn a_migration_survives_a_power_loss() {
    let (mut before, mut after) = (0, 0);
    for seed in 0..150 {
        let is_migrated = World::run(seed, WorldSettings::default(), |world| async move {
            let node = world.create_node("metadata", "metadata");
            write_former(&node.runtime()).await;
            let runtime = node.runtime();
            let starting = node.spawn("start", async move {
                let config = ReplicatedConfig::alone(Path::new("/data"));
                drop(ReplicatedMetadata::start(runtime, config).await);
            });
            let micros = world.random("when", seed) % 300_000;
            world.sleep(Duration::from_micros(micros)).await;
            node.power_loss();
            drop(starting);
            let disk = node.runtime().disk;
            let is_migrated = !disk.exists(Path::new(FORMER)).await.unwrap();
            let store = start_alone(&node).await;
            assert_eq!(count(&store).await, 5);
            put(&store, 5).await.unwrap();
            assert!(!disk.exists(Path::new(FORMER)).await.unwrap());
            node.power_loss();
            assert_eq!(count(&start_alone(&node).await).await, 6);
            is_migrated
        });
        *(if is_migrated { &mut after } else { &mut before }) += 1;
    }
    assert!(before > 0 && after > 0, "power lost {before} times before the end, {after} after it");
}

/// A node that was standalone becomes reachable for others with the address of its next start.
#[test]
fn a_new_address_is_recorded() {
    World::run(1, WorldSettings::default(), |world| async move {
        let node = world.create_node("metadata", "metadata");
        put(&start_alone(&node).await, 0).await.unwrap();
        node.crash();
        let founders = Membership::of_voters([(MemberId(1), "metadata:1".to_owned())]);
        let config = ReplicatedConfig::below(Path::new("/data"), MemberId(1), founders.clone());
        let store = ReplicatedMetadata::start(node.runtime(), config).await.unwrap();
        assert_eq!(count(&store).await, 1);
        assert_eq!(store.status().membership, founders);
        node.crash();
        let other = Membership::of_voters([(MemberId(2), "metadata:1".to_owned())]);
        let config = ReplicatedConfig::below(Path::new("/data"), MemberId(2), other);
        let started = ReplicatedMetadata::start(node.runtime(), config).await;
        assert!(matches!(started.err(), Some(MetadataStartError::OtherMember { .. })));
    });
}

/// The data of a standalone node must not be left behind by a group that starts empty.
#[test]
fn only_a_sole_founder_migrates() {
    World::run(1, WorldSettings::default(), |world| async move {
        let node = world.create_node("metadata", "metadata");
        write_former(&node.runtime()).await;
        let addresses = (1..=3).map(|id| (MemberId(id), format!("metadata-{id}:1")));
        let founders = Membership::of_voters(addresses);
        let config = ReplicatedConfig::below(Path::new("/data"), MemberId(1), founders);
        let started = ReplicatedMetadata::start(node.runtime(), config).await;
        assert!(matches!(started.err(), Some(MetadataStartError::FormerStandalone(_))));
        assert_eq!(count(&start_alone(&node).await).await, 5);
    });
}

/// Metadata written by an older version after the migration is neither ignored nor removed.
#[test]
fn two_stores_are_refused() {
    World::run(1, WorldSettings::default(), |world| async move {
        let node = world.create_node("metadata", "metadata");
        put(&start_alone(&node).await, 0).await.unwrap();
        node.crash();
        write_former(&node.runtime()).await;
        for _ in 0..2 {
            let config = ReplicatedConfig::alone(Path::new("/data"));
            let started = ReplicatedMetadata::start(node.runtime(), config).await;
            assert!(matches!(started.err(), Some(MetadataStartError::TwoStores { .. })));
        }
        let disk = node.runtime().disk;
        disk.remove_directory(Path::new(FOLDER)).await.unwrap();
        assert_eq!(count(&start_alone(&node).await).await, 5);
    });
}
