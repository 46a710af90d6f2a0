//! Entries that stay in the journal's files until they are deleted or settled.

use super::faulty_disk::{Faults, with_faults};
use super::*;
use crate::domain::{FormatLevel, Formats};
use crate::runtime::sim::{SimNode, World, WorldSettings};

const FILE: u64 = 64 * 1024;
const KEEP_TIME: Duration = Duration::from_secs(100);
const LOW: u64 = 1 << 20;

fn config() -> BookieConfig {
    BookieConfig {
        journal_file_bytes: FILE,
        journal_group_bytes: 16 * 1024,
        journal_keep_time: KEEP_TIME,
        journal_run_bytes_min: 4000,
        write_cache_bytes: 256 * 1024,
        read_cache_bytes: 0,
        free_space_low_bytes: LOW,
        garbage_interval: Duration::from_secs(10_000),
        scrub_bytes_per_second: 0,
        ..BookieConfig::below(Path::new("/data"))
    }
}

struct Machine {
    world: World,
    node: SimNode,
    bookie: Bookie,
    faults: Arc<Faults>,
}

impl Machine {
    async fn start(world: World, node: SimNode, config: BookieConfig) -> Self {
        let (runtime, faults) = with_faults(node.runtime());
        let bookie = Bookie::start(runtime, config, Arc::new(Presences::default())).await.unwrap();
        bookie.checkpoint().await.unwrap();
        Self { world, node, bookie, faults }
    }

    async fn restart(self, config: BookieConfig) -> Self {
        self.node.power_loss();
        Self::start(self.world, self.node, config).await
    }

    async fn restart_without_index(self) -> Self {
        self.node.power_loss();
        self.node.runtime().indexes.destroy(Path::new("/data/ledgers/index")).await.unwrap();
        Self::start(self.world, self.node, config()).await
    }

    /// Adds entries of 1,000 bytes to the ledgers in turns, then makes a checkpoint.
    async fn fill(&self, ledgers: &[u64], entries: i64) {
        for first in (0..entries).step_by(5) {
            let add = |ledger: &u64| add(&self.bookie, batch(*ledger, first..first + 5, 1000));
            futures_util::future::try_join_all(ledgers.iter().map(add)).await.unwrap();
        }
        self.bookie.checkpoint().await.unwrap();
    }

    async fn delete(&self, ledger: u64) {
        let gone = Presences([(LedgerId(ledger), LedgerPresence::Gone)].into());
        self.bookie.collect_garbage(&gone).await;
    }

    fn kept(&self) -> u64 {
        self.bookie.stats().journals[0].kept_bytes
    }

    fn copied(&self) -> u64 {
        self.bookie.stats().entry_log_bytes
    }

    fn journal_files(&self) -> usize {
        let is_journal = |path: &Path| path.extension().is_some_and(|end| end == "journal");
        self.node.files().iter().filter(|(path, _)| is_journal(path)).count()
    }

    /// Returns the file and the offset of a ledger's first record.
    fn place(&self, ledger: u64) -> (PathBuf, u64) {
        let shared = &self.bookie.shared;
        let run = shared.index.find(LedgerId(ledger), EntryId::FIRST).unwrap().unwrap();
        assert!(run.is_in_journal());
        (shared.logs.path(run.log), run.offset)
    }
}

fn run<F: Future<Output = ()> + Send + 'static>(config: BookieConfig, test: fn(Machine) -> F) {
    World::run(1, WorldSettings::default(), move |world| async move {
        let node = world.create_node("bookie", "bookie");
        test(Machine::start(world, node, config).await).await;
    });
}

#[test]
fn entries_deleted_in_time_are_written_once() {
    run(config(), |machine| async move {
        let mut files = Vec::new();
        for ledger in 1..5 {
            machine.fill(&[ledger], 1000).await;
            assert_holds(&machine.bookie, ledger, 0..1000).await;
            machine.delete(ledger).await;
            assert_eq!((machine.kept(), machine.copied()), (0, 0));
            files.push(machine.journal_files());
        }
        assert!(files[0] > 20 && files[3] <= files[0] + 2, "files are reused: {files:?}");
        machine.world.sleep(2 * KEEP_TIME).await;
        assert!(machine.journal_files() <= 10, "an idle journal returns the space");
    });
}

#[test]
fn only_what_is_left_is_settled() {
    run(config(), |machine| async move {
        machine.fill(&[1, 2, 3], 200).await;
        machine.delete(1).await;
        machine.delete(3).await;
        machine.world.sleep(KEEP_TIME / 2).await;
        assert_eq!(machine.copied(), 0);
        machine.world.sleep(KEEP_TIME).await;
        assert_eq!(machine.kept(), 0);
        assert!((200_000..210_000).contains(&machine.copied()), "{}", machine.copied());
        machine.fill(&[4], 1000).await;
        assert_holds(&machine.restart(config()).await.bookie, 2, 0..200).await;
    });
}

#[test]
fn settling_has_a_bounded_rate() {
    run(config(), |machine| async move {
        machine.fill(&[1], 2000).await;
        let machine = machine.restart(config()).await;
        machine.world.sleep(KEEP_TIME + 2 * config().checkpoint_interval).await;
        assert!((200_000..1_000_000).contains(&machine.copied()), "{}", machine.copied());
    });
}

#[test]
fn quiet_ledgers_and_entries_beyond_the_limit_are_copied_at_once() {
    run(BookieConfig { journal_keep_bytes: 8 * FILE, ..config() }, |machine| async move {
        add(&machine.bookie, batch(1, 0..3, 1000)).await.unwrap();
        machine.bookie.checkpoint().await.unwrap();
        assert!(machine.kept() == 0 && machine.copied() > 3000);
        machine.fill(&[2], 1000).await;
        assert!((FILE..=8 * FILE).contains(&machine.kept()), "{}", machine.kept());
        assert_holds(&machine.bookie, 2, 0..1000).await;
    });
}

#[test]
fn entries_out_of_order_are_found() {
    run(config(), |machine| async move {
        for entries in [10..20, 0..10, 15..30] {
            add(&machine.bookie, batch(1, entries, 1000)).await.unwrap();
        }
        machine.bookie.checkpoint().await.unwrap();
        assert_holds(&machine.bookie, 1, 0..30).await;
    });
}

#[test]
fn kept_entries_outlive_restarts_and_the_index() {
    run(config(), |machine| async move {
        machine.fill(&[1, 2], 200).await;
        let machine = machine.restart(config()).await;
        machine.fill(&[3], 200).await;
        let machine = machine.restart_without_index().await;
        machine.fill(&[4], 200).await;
        for ledger in 1..5 {
            assert_holds(&machine.bookie, ledger, 0..200).await;
        }
        assert_eq!(machine.copied(), 0);
    });
}

#[test]
fn a_lower_format_level_keeps_nothing() {
    run(config(), |machine| async move {
        machine.fill(&[1], 200).await;
        let formats = Formats::writing(FormatLevel::Four);
        let machine = machine.restart(BookieConfig { formats, ..config() }).await;
        machine.fill(&[2], 200).await;
        machine.world.sleep(KEEP_TIME / 4).await;
        assert_eq!(machine.kept(), 0);
        assert_holds(&machine.bookie, 1, 0..200).await;
    });
}

#[test]
fn files_are_settled_early_while_there_is_room_for_the_copies() {
    run(config(), |machine| async move {
        machine.fill(&[1], 1000).await;
        // Copies on a full disk leave this much free.
        machine.faults.free_space.store(LOW / 16, Ordering::SeqCst);
        machine.world.sleep(KEEP_TIME / 8).await;
        assert_eq!(machine.copied(), 0);
        machine.faults.free_space.store(2 * LOW, Ordering::SeqCst);
        machine.world.sleep(KEEP_TIME / 2).await;
        assert!(machine.kept() == 0 && machine.journal_files() <= 10);
        assert_holds(&machine.bookie, 1, 0..1000).await;
    });
}

#[test]
fn a_read_only_bookie_settles_files_that_are_mostly_garbage() {
    run(config(), |machine| async move {
        machine.fill(&[1, 2, 3], 200).await;
        machine.faults.free_space.store(LOW * 3 / 4, Ordering::SeqCst);
        machine.delete(1).await;
        machine.delete(2).await;
        machine.world.sleep(KEEP_TIME / 2).await;
        assert_eq!(machine.kept(), 0);
    });
}

#[test]
fn a_damaged_entry_stays_until_it_is_repaired() {
    run(config(), |machine| async move {
        machine.fill(&[1], 200).await;
        let (path, offset) = machine.place(1);
        assert!(machine.node.flip(&path, offset + 500, 1));
        let machine = machine.restart(config()).await;
        machine.world.sleep(KEEP_TIME * 3 / 2).await;
        assert_eq!((machine.kept(), machine.bookie.stats().corrupt_found), (FILE, 1));
        assert!(matches!(read_ids(&machine.bookie, 1, 0).await, Err(ReadError::Corrupt(_))));
        assert_eq!(machine.bookie.take_damaged(), [LedgerId(1)]);
        add(&machine.bookie, AddBatch { recovery: true, ..batch(1, 0..1, 1000) }).await.unwrap();
        machine.bookie.checkpoint().await.unwrap();
        let machine = machine.restart_without_index().await;
        assert_holds(&machine.bookie, 1, 0..200).await;
        machine.world.sleep(2 * KEEP_TIME).await;
        assert_eq!(machine.kept(), 0);
    });
}

#[test]
fn a_rebuild_finds_the_entries_behind_a_damaged_group_header() {
    run(config(), |machine| async move {
        machine.fill(&[1], 200).await;
        let (path, offset) = machine.place(1);
        assert!(machine.node.flip(&path, offset / 4096 * 4096 + 9, 1));
        let machine = machine.restart_without_index().await;
        assert_eq!(read_ids(&machine.bookie, 1, 0).await.unwrap().len(), 200);
        assert!(matches!(read_ids(&machine.bookie, 1, 200).await, Err(ReadError::Unknown(_))));
    });
}

#[test]
fn a_missing_file_refuses_the_start() {
    run(config(), |machine| async move {
        machine.fill(&[1], 200).await;
        let (path, _) = machine.place(1);
        machine.node.crash();
        let runtime = machine.node.runtime();
        runtime.disk.remove(&path).await.unwrap();
        let started = Bookie::start(runtime, config(), Arc::new(Presences::default())).await;
        assert!(matches!(started, Err(BookieStartError::Corrupt(_))));
    });
}

#[test]
fn a_read_follows_entries_whose_file_is_reused_meanwhile() {
    run(config(), |machine| async move {
        machine.fill(&[1], 200).await;
        let (resume, held) = oneshot::channel();
        *machine.faults.held_read.lock() = Some(held);
        let reuse = async {
            machine.world.sleep(2 * KEEP_TIME).await;
            machine.fill(&[2], 1000).await;
            drop(resume);
        };
        futures_util::join!(assert_holds(&machine.bookie, 1, 0..200), reuse);
        assert_eq!(machine.bookie.stats().corrupt_found, 0);
    });
}
