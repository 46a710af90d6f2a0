//! Groups that a restart reads although their sync failed, and journal files that are recycled
//! under load.

use super::*;
use crate::bookie::journal::JournalFiles;
use crate::runtime::sim::{World, WorldSettings};

fn config() -> BookieConfig {
    BookieConfig {
        checkpoint_interval: Duration::from_secs(1000),
        garbage_interval: Duration::from_secs(1000),
        free_space_low_bytes: 0,
        ..BookieConfig::below(Path::new("/data"))
    }
}

async fn start(runtime: Runtime) -> Bookie {
    Bookie::start(runtime, config(), Arc::new(Presences::default())).await.unwrap()
}

/// A group whose sync failed can be read after a crash of the process and is then served to
/// readers. It must survive a later power loss, which must not leave a gap before newer groups
/// either.
#[test]
fn a_group_read_back_after_its_sync_failed_stays() {
    for seed in 0..30 {
        World::run(seed, WorldSettings::default(), |world| async move {
            let node = world.create_node("bookie", "bookie");
            let bookie = start(node.runtime()).await;
            add(&bookie, batch(1, 0..3, 100)).await.unwrap();
            node.set_disk(|disk| disk.sync_error_rate = 1.0);
            let failed = add(&bookie, batch(1, 3..4, 100)).await;
            assert!(matches!(failed, Err(AddError::Poisoned(_))));
            node.heal_disk();
            node.crash();
            let bookie = start(node.runtime()).await;
            assert_holds(&bookie, 1, 0..4).await;
            add(&bookie, batch(1, 4..6, 100)).await.unwrap();
            node.power_loss();
            let bookie = start(node.runtime()).await;
            assert_holds(&bookie, 1, 0..6).await;
            // Replay finds the group at its second position. It must be neither applied twice nor
            // lost.
            node.crash();
            let bookie = start(node.runtime()).await;
            assert_holds(&bookie, 1, 0..6).await;
        });
    }
}

/// A power loss while a group is synced and the next is written ahead leaves a torn end, never a
/// gap, and everything acknowledged.
#[test]
fn groups_written_ahead_are_a_torn_end_after_a_power_loss() {
    let mut incomplete = 0;
    for seed in 0..60 {
        incomplete += World::run(seed, WorldSettings::default(), |world| async move {
            let node = world.create_node("bookie", "bookie");
            let config = BookieConfig { journal_group_bytes: 16 * 1024, ..config() };
            let directory = Arc::new(Presences::default());
            let bookie = Bookie::start(node.runtime(), config, directory).await.unwrap();
            let mut answers: Vec<_> =
                (0..80).map(|entry| begin_add(&bookie, batch(1, entry..entry + 1, 1000))).collect();
            world.sleep(Duration::from_millis(seed % 30)).await;
            node.power_loss();
            let acknowledged =
                answers.iter_mut().map(|answer| answer.try_recv()).map_while(Result::ok);
            let acknowledged = acknowledged.filter(|answer| answer.result.is_ok()).count() as i64;
            let bookie = start(node.runtime()).await;
            let end = bookie.last_add_confirmed(LedgerId(1), CREATOR, false).await.unwrap();
            let end = end.last_entry.next().0;
            assert!(end >= acknowledged, "{end} of {acknowledged} acknowledged entries are left");
            assert_holds(&bookie, 1, 0..end).await;
            add(&bookie, batch(1, end..end + 1, 1000)).await.unwrap();
            node.crash();
            assert_holds(&start(node.runtime()).await, 1, 0..end + 1).await;
            u32::from((1..80).contains(&end))
        });
    }
    assert!(incomplete > 5, "only {incomplete} runs lost the power between groups");
    assert!(crate::invariant::marks::visited().contains_key("bookie: journal group written ahead"));
}

/// If the sync of a group fails, the group written ahead behind it is not acknowledged, and a
/// restart does not find it.
#[test]
fn a_group_written_ahead_of_a_failed_sync_does_not_count() {
    for seed in 0..20 {
        World::run(seed, WorldSettings::default(), |world| async move {
            let node = world.create_node("bookie", "bookie");
            let config = BookieConfig { journal_group_bytes: 16 * 1024, ..config() };
            let directory = Arc::new(Presences::default());
            let bookie = Bookie::start(node.runtime(), config, directory).await.unwrap();
            node.set_disk(|disk| disk.sync_error_rate = 1.0);
            let answers: Vec<_> =
                (0..40).map(|entry| begin_add(&bookie, batch(1, entry..entry + 1, 1000))).collect();
            for answer in answers {
                let result = answer.await.unwrap().result;
                assert!(matches!(result, Err(AddError::Poisoned(_))), "{result:?}");
            }
            node.heal_disk();
            node.crash();
            let bookie = start(node.runtime()).await;
            let end = bookie.last_add_confirmed(LedgerId(1), CREATOR, false).await.unwrap();
            assert!(end.last_entry < EntryId(20), "only the first group has a header");
        });
    }
}

/// The checkpointer releases files while the writer takes them.
#[test]
fn a_file_is_never_handed_out_twice() {
    for seed in 0..10 {
        World::run(seed, WorldSettings::default(), |world| async move {
            let node = world.create_node("bookie", "bookie");
            let runtime = node.runtime();
            let folder = Path::new("/journal");
            runtime.disk.create_directory(folder).await.unwrap();
            let files = JournalFiles::new(runtime.disk.clone(), folder.to_owned(), 4096);
            files.take_stock().await.unwrap();
            let reached = Arc::new(AtomicU64::new(0));
            let writing = async {
                for id in 1..300 {
                    files.begin(id, OpenMode::Dedicated).await.unwrap();
                    reached.store(id, Ordering::SeqCst);
                }
            };
            let keeping = async {
                while reached.load(Ordering::SeqCst) < 299 {
                    let mark = reached.load(Ordering::SeqCst);
                    files.retire(|file| file >= mark, 0).await.unwrap();
                    tokio::task::yield_now().await;
                    runtime.clock.sleep(Duration::from_millis(1)).await;
                }
            };
            futures_util::join!(writing, keeping);
            files.retire(|file| file >= 299, 0).await.unwrap();
            let left = files.list().await.unwrap();
            assert!(left.len() <= 5, "{left:?}");
            assert_eq!(left.last().unwrap().0, 299);
        });
    }
}
