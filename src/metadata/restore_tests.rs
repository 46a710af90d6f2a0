//! Tests of backups: what is restored, what is skipped, and which groups refuse to begin with one.
#![allow(clippy::disallowed_methods, reason = "tests damage real files")]

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::consensus::{MemberId, Membership};
use super::store::LOST_MAX;
use super::{
    BackupError, Expect, Metadata, MetadataClient, MetadataService, RemoteMetadata,
    RemoteMetadataConfig, ReplicatedConfig, ReplicatedMetadata, RestoreError, RestoreOptions,
    RestoreRecord, back_up, restore,
};
use crate::rpc::{Routes, ServerConfig, serve};
use crate::runtime::{Runtime, Shutdown, Task, real};

const PLAIN: RestoreOptions = RestoreOptions { replaces: false, earlier_restores: 0 };

fn text(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

async fn folder(runtime: &Runtime, name: &str) -> PathBuf {
    let folder = std::env::temp_dir().join(format!("seawall-{name}-{}", std::process::id()));
    runtime.disk.remove_directory(&folder).await.unwrap();
    runtime.disk.create_directory(&folder).await.unwrap();
    folder
}

async fn alone(runtime: &Runtime, data: &Path) -> (ReplicatedMetadata, Metadata) {
    let config = ReplicatedConfig::alone(data);
    let member = ReplicatedMetadata::start(runtime.clone(), config).await.unwrap();
    (member.clone(), Arc::new(member))
}

/// Writes a backup of a store with some content, and changes the store afterwards.
async fn backup_of_lost(runtime: &Runtime, folder: &Path) -> PathBuf {
    let (member, metadata) = alone(runtime, &folder.join("lost")).await;
    for number in 1..=3 {
        assert_eq!(metadata.next_number("/n").await, Ok(number));
    }
    let big = Bytes::from(vec![7; 900 * 1024]);
    for number in 0..3 {
        metadata.put(&format!("/big/{number}"), big.clone(), Expect::Absent, None).await.unwrap();
    }
    let session = metadata.open_session(Duration::from_secs(60)).await.unwrap();
    metadata.put("/s", text("s"), Expect::Absent, Some(session)).await.unwrap();
    metadata.put("/a", text("before"), Expect::Absent, None).await.unwrap();
    let parts = back_up(runtime, &metadata, &member).await.unwrap();
    metadata.put("/a", text("after"), Expect::Any, None).await.unwrap();
    assert_eq!(metadata.next_number("/n").await, Ok(4));
    let backup = folder.join("backup");
    std::fs::write(&backup, parts.flatten().collect::<Vec<u8>>()).unwrap();
    member.stop().await;
    backup
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_is_restored_and_no_number_is_given_twice() {
    let runtime = real::runtime();
    let folder = folder(&runtime, "restore").await;
    let backup = backup_of_lost(&runtime, &folder).await;
    let refused = restore(&runtime.disk, &folder.join("lost"), &backup, PLAIN).await;
    assert!(matches!(refused, Err(RestoreError::HasMetadata(_))), "{refused:?}");
    let data = folder.join("new");
    let info = restore(&runtime.disk, &data, &backup, PLAIN).await.unwrap();
    for _ in 0..2 {
        let (member, metadata) = alone(&runtime, &data).await;
        assert_eq!(metadata.get("/a").await.unwrap().unwrap().value, "before");
        assert_eq!(metadata.list("/big/", None, 10).await.unwrap().len(), 3);
        assert_eq!(metadata.get("/s").await, Ok(None), "its session cannot be kept alive");
        assert_eq!(metadata.get("/cluster-id").await.unwrap().unwrap().value, info.cluster);
        assert!(metadata.next_number("/n").await.unwrap() > LOST_MAX + 3);
        let record = RestoreRecord::load(&metadata).await.unwrap().unwrap();
        assert!(record.covers("/n", 4) && !record.covers("/n", LOST_MAX + 4));
        let version = metadata.put("/b", text("b"), Expect::Any, None).await.unwrap();
        assert!(version.0 > info.revision + LOST_MAX);
        member.stop().await;
        let again = restore(&runtime.disk, &data, &backup, PLAIN).await;
        assert!(matches!(again, Err(RestoreError::HasMetadata(_))), "{again:?}");
    }
    runtime.disk.remove_directory(&folder).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repeated_restore_deletes_nothing_and_gives_no_number_twice() {
    let runtime = real::runtime();
    let folder = folder(&runtime, "repeated").await;
    let backup = backup_of_lost(&runtime, &folder).await;
    let (disk, data) = (&runtime.disk, folder.join("lost"));
    let replace = RestoreOptions { replaces: true, ..PLAIN };
    for _ in 0..2 {
        restore(disk, &data, &backup, replace).await.unwrap();
    }
    assert!(data.join("metadata-group.replaced-1/identity").exists());
    assert!(!data.join("metadata-group.replaced-2").exists());
    let (member, metadata) = alone(&runtime, &data).await;
    let used = metadata.next_number("/n").await.unwrap();
    member.stop().await;
    // First with the restored group's folder, then after its loss.
    for _ in 0..2 {
        let refused = restore(disk, &data, &backup, replace).await;
        assert_eq!(refused.err(), Some(RestoreError::RestoredBefore(1)));
        disk.remove_directory(&data.join("metadata-group")).await.unwrap();
    }
    restore(disk, &data, &backup, RestoreOptions { earlier_restores: 1, ..PLAIN }).await.unwrap();
    let (member, metadata) = alone(&runtime, &data).await;
    assert!(metadata.next_number("/n").await.unwrap() >= used + LOST_MAX);
    member.stop().await;
    disk.remove_directory(&folder).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_backup_restores_nothing() {
    let runtime = real::runtime();
    let folder = folder(&runtime, "damaged").await;
    let backup = backup_of_lost(&runtime, &folder).await;
    let whole = std::fs::read(&backup).unwrap();
    let (data, bad) = (folder.join("new"), folder.join("bad"));
    let mut damaged = Vec::new();
    for place in [0, 3, 9, 40, 1000, whole.len() / 2, whole.len() - 3] {
        damaged.push(whole[..place].to_vec());
        let mut flipped = whole.clone();
        flipped[place] ^= 0x10;
        damaged.push(flipped);
    }
    damaged.push([&whole[..], b"more"].concat());
    for (case, bytes) in damaged.into_iter().enumerate() {
        std::fs::write(&bad, bytes).unwrap();
        let refused = restore(&runtime.disk, &data, &bad, PLAIN).await;
        let is_refused = matches!(
            refused,
            Err(RestoreError::Backup(BackupError::Damaged(_) | BackupError::Newer(_)))
        );
        assert!(is_refused, "case {case}: {refused:?}");
    }
    assert!(!runtime.disk.exists(&data.join("metadata-group")).await.unwrap());
    runtime.disk.remove_directory(&folder).await.unwrap();
}

struct Member {
    metadata: ReplicatedMetadata,
    stop: Shutdown,
    task: Task<()>,
}

impl Member {
    /// Starts a member with random numbers of its own, like a process.
    async fn start(data: &Path, id: u64, addresses: &[String]) -> Self {
        let runtime = real::runtime();
        let founders = (1..).map(MemberId).zip(addresses.iter().cloned());
        let founders = Membership::of_voters(founders);
        let config = ReplicatedConfig::below(data, MemberId(id), founders);
        let metadata = ReplicatedMetadata::start(runtime.clone(), config).await.unwrap();
        let listener = runtime.network.listen(&addresses[id as usize - 1]).await.unwrap();
        let routes = Routes::new().with(metadata.service());
        let routes = routes.with(MetadataService::server(metadata.clone()));
        let stop = Shutdown::new();
        let config = ServerConfig { drain: Duration::from_millis(50), ..Default::default() };
        let served = serve(runtime.clone(), listener, routes, config, stop.signal());
        Self { metadata, stop, task: runtime.tasks.spawn("server", served) }
    }

    async fn end(self) {
        self.stop.trigger();
        self.task.await.unwrap();
        self.metadata.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn founders_begin_with_the_same_backup_or_not_at_all() {
    let runtime = real::runtime();
    let folder = folder(&runtime, "founders").await;
    let backup = backup_of_lost(&runtime, &folder).await;
    let mut addresses = Vec::new();
    for _ in 0..3 {
        addresses.push(runtime.network.listen("127.0.0.1:0").await.unwrap().local_address());
    }
    let data = |name: &str, id: u64| folder.join(format!("{name}-{id}"));
    let start = |name: &str, id: u64| {
        let (data, addresses) = (data(name, id), addresses.clone());
        async move { Member::start(&data, id, &addresses).await }
    };
    // The third one has no backup.
    for (name, id) in [("mixed", 1), ("mixed", 2), ("good", 1), ("good", 2), ("good", 3)] {
        restore(&runtime.disk, &data(name, id), &backup, PLAIN).await.unwrap();
    }
    let mixed = [start("mixed", 1).await, start("mixed", 2).await, start("mixed", 3).await];
    let reason = mixed[2].metadata.poisoned().await;
    assert!(reason.contains("did not begin with the same metadata"), "{reason}");
    for member in mixed {
        member.end().await;
    }
    let old = [start("old", 1).await, start("old", 2).await, start("old", 3).await];
    let config = RemoteMetadataConfig::default();
    let remote = RemoteMetadata::new(runtime.clone(), &addresses, config.clone());
    remote.put("/old", text("old"), Expect::Any, None).await.unwrap();
    for member in old {
        member.end().await;
    }
    let [one, two, three] =
        [start("good", 1).await, start("good", 2).await, start("good", 3).await];
    let remote = RemoteMetadata::new(runtime.clone(), &addresses, config);
    assert_eq!(remote.get("/a").await.unwrap().unwrap().value, "before");
    // The disk of the lost group's member comes back with a higher term. The group does not listen to it.
    three.end().await;
    let three = start("old", 3).await;
    runtime.clock.sleep(Duration::from_secs(2)).await;
    assert_eq!(remote.get("/a").await.unwrap().unwrap().value, "before");
    assert_eq!(three.metadata.status().leader, None);
    for member in [one, two, three] {
        member.end().await;
    }
    runtime.disk.remove_directory(&folder).await.unwrap();
}
