//! A bookie's files: its work over three process lifetimes, and the promises that must hold after
//! each power loss.

use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;

use super::SubjectName;
use super::explore::{Started, Subject};
use super::record::Record;
use crate::bookie::{Bookie, BookieConfig, LedgerDirectory, LedgerPresence};
use crate::domain::{
    AddAnswer, AddBatch, AddError, AddSink, BookieId, CreatorToken, Entry, EntryId, LedgerId,
    Priority, ReadError, ReadRequest,
};
use crate::runtime::sim::{SimNode, World};
use crate::runtime::{CreateMode, OpenMode, Runtime};
use crate::simulator::promises::bookie::{BookieFact, BookiePromises, add_one, all_from};

const CREATOR: CreatorToken = CreatorToken(5);

/// Ledger used only to check that a restarted bookie accepts entries.
const PROBE: LedgerId = LedgerId(1000);

/// A step of the recorded work.
pub(super) enum Fact {
    /// The operator added a directory.
    Grown,
    Of(BookieFact),
}

const KEEP_TIME: Duration = Duration::from_secs(100);

/// The directory that the operator adds.
const MORE: &str = "/data/more";

/// Returns a configuration with small files, so that all of them roll, and without periodic work
/// except sync markers.
fn config(subject: BookieSubject, is_grown: bool) -> BookieConfig {
    let more = is_grown.then(|| PathBuf::from(MORE));
    let (journals, ledgers) = match subject {
        BookieSubject::OneJournal => (Vec::new(), more.into_iter().collect()),
        BookieSubject::Journals => {
            let second = PathBuf::from("/data/journal-2");
            (std::iter::once(second).chain(more).collect(), Vec::new())
        }
    };
    BookieConfig {
        more_journal_directories: journals,
        more_ledger_directories: ledgers,
        journal_file_bytes: 24 * 1024,
        journal_group_bytes: 8 * 1024,
        journal_marker_delay: Duration::from_millis(40),
        // The larger batches stay in the journal, the others are copied.
        journal_run_bytes_min: 4000,
        journal_keep_time: KEEP_TIME,
        write_cache_bytes: 32 * 1024,
        read_cache_bytes: 0,
        checkpoint_interval: Duration::from_secs(1000),
        entry_log_bytes: 6 * 1024,
        free_space_low_bytes: 0,
        garbage_interval: Duration::from_secs(1000),
        scrub_bytes_per_second: 0,
        ..BookieConfig::below(Path::new("/data"))
    }
}

/// Ledger list of metadata: every ledger exists except these.
#[derive(Default)]
struct AllBut(BTreeSet<LedgerId>);

#[async_trait]
impl LedgerDirectory for AllBut {
    async fn presence(&self, ledger: LedgerId, _bookie: BookieId) -> LedgerPresence {
        if self.0.contains(&ledger) { LedgerPresence::Gone } else { LedgerPresence::Exists }
    }
}

/// Records an answer at the moment it is given.
struct Answer {
    done: Mutex<Option<oneshot::Sender<Result<(), AddError>>>>,
    record: Record<Fact>,
    node: SimNode,
}

impl AddSink for Answer {
    fn answered(&self, answer: AddAnswer) {
        if answer.result.is_ok() {
            let AddAnswer { ledger, ref entries, .. } = answer;
            let added = BookieFact::Added { ledger, entries: entries.clone(), recovery: false };
            self.record.promised(&self.node, Fact::Of(added));
        }
        let mut done = self.done.lock();
        if let Some(done) = done.take() {
            // The receiver may be gone.
            let _ = done.send(answer.result);
        }
    }
}

fn entry_of(ledger: u64, entry: i64, bytes: usize) -> Entry {
    let mut payload = format!("entry {entry} of {ledger};").into_bytes();
    while payload.len() < bytes {
        payload.push((payload.len() as u64 * 31 + entry as u64 * 7) as u8);
    }
    let length = entry as u64 * 1000;
    Entry::seal(LedgerId(ledger), EntryId(entry), EntryId(entry - 1), length, payload.into())
}

fn add(
    bookie: &Bookie,
    ledger: u64,
    entries: Vec<Entry>,
    (record, node): (Record<Fact>, SimNode),
) -> oneshot::Receiver<Result<(), AddError>> {
    let (done, answer) = oneshot::channel();
    let batch = AddBatch {
        ledger: LedgerId(ledger),
        creator: CREATOR,
        recovery: false,
        priority: Priority::Normal,
        entries,
    };
    bookie.add(batch, Arc::new(Answer { done: Mutex::new(Some(done)), record, node }));
    answer
}

/// One recorded process lifetime of the bookie.
struct Life {
    bookie: Bookie,
    node: SimNode,
    record: Record<Fact>,
    next: BTreeMap<u64, i64>,
}

type Work = Result<(), String>;

impl Life {
    async fn begin(
        (node, runtime): (&SimNode, &Runtime),
        record: &Record<Fact>,
        next: BTreeMap<u64, i64>,
        config: BookieConfig,
    ) -> Result<Self, String> {
        let directory = Arc::new(AllBut::default());
        let started = Bookie::start(runtime.clone(), config, directory).await;
        let bookie = started.map_err(|error| error.to_string())?;
        record.promised(node, Fact::Of(BookieFact::Started(bookie.id())));
        let (node, record) = (node.clone(), record.clone());
        let life = Self { bookie, node, record, next };
        life.bookie.checkpoint().await?;
        Ok(life)
    }

    /// Sends all batches without waiting, then waits for all answers.
    async fn add(&mut self, batches: &[(u64, i64, usize)]) -> Work {
        let mut answers = Vec::new();
        for (ledger, count, bytes) in batches {
            let next = self.next.entry(*ledger).or_default();
            let entries: Vec<Entry> =
                (*next..*next + count).map(|entry| entry_of(*ledger, entry, *bytes)).collect();
            *next += count;
            for entry in &entries {
                self.record.asked(Fact::Of(BookieFact::Sent(CREATOR, entry.clone())));
            }
            let record = (self.record.clone(), self.node.clone());
            answers.push(add(&self.bookie, *ledger, entries, record));
        }
        for answer in answers {
            let answered = answer.await.map_err(|error| error.to_string())?;
            answered.map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    /// Takes a checkpoint while entries are added to each of `ledgers`.
    async fn checkpoint_under(&mut self, ledgers: &[u64]) -> Work {
        let bookie = self.bookie.clone();
        let adding = async {
            for _ in 0..6 {
                for ledger in ledgers {
                    self.add(&[(*ledger, 1, 100)]).await?;
                }
            }
            Ok(())
        };
        let (completed, added) = futures_util::join!(bookie.checkpoint(), adding);
        completed.and(added)
    }

    async fn fence(&self, ledger: u64) -> Work {
        let ledger = LedgerId(ledger);
        self.record.asked(Fact::Of(BookieFact::FenceAsked(ledger, CREATOR)));
        let fenced = self.bookie.last_add_confirmed(ledger, CREATOR, true).await;
        fenced.map_err(|error| error.to_string())?;
        self.record.promised(&self.node, Fact::Of(BookieFact::Fenced(ledger)));
        Ok(())
    }

    /// Fences a ledger as recovery does, by reading the entry after the last one.
    async fn fence_by_read(&self, ledger: u64) -> Work {
        let ledger = LedgerId(ledger);
        self.record.asked(Fact::Of(BookieFact::FenceAsked(ledger, CREATOR)));
        let request = all_from(ledger, CREATOR, EntryId(100));
        let answer = self.bookie.read(ReadRequest { fence: true, ..request }).await;
        if answer != Err(ReadError::Absent) {
            return Err(format!("{answer:?}"));
        }
        self.record.promised(&self.node, Fact::Of(BookieFact::Fenced(ledger)));
        Ok(())
    }

    async fn bury(&self, ledger: u64) {
        let ledger = LedgerId(ledger);
        self.record.asked(Fact::Of(BookieFact::Gone(ledger)));
        self.bookie.collect_garbage(&AllBut([ledger].into())).await;
        self.record.promised(&self.node, Fact::Of(BookieFact::Buried(ledger)));
    }
}

/// Runs the bookie from its first start on empty directories to an orderly stop. In between the
/// process is killed once and a directory is added.
async fn lives(subject: BookieSubject, node: SimNode, record: Record<Fact>) -> Work {
    let runtime = node.runtime();
    let begun = config(subject, false);
    let mut life = Life::begin((&node, &runtime), &record, BTreeMap::new(), begun).await?;
    life.add(&[(1, 3, 700)]).await?;
    life.add(&[(2, 1, 40), (1, 2, 900)]).await?;
    runtime.clock.sleep(Duration::from_millis(60)).await;
    life.bookie.checkpoint().await?;
    life.add(&[(2, 2, 1500), (3, 4, 1100)]).await?;
    life.fence(2).await?;
    life.bookie.checkpoint().await?;
    life.fence_by_read(4).await?;
    life.bookie.checkpoint().await?;
    for _ in 0..4 {
        life.add(&[(3, 4, 1400)]).await?;
    }
    life.bookie.checkpoint().await?;
    life.bury(1).await;
    life.add(&[(3, 1, 10), (5, 3, 600)]).await?;
    for _ in 0..3 {
        life.add(&[(5, 5, 1300)]).await?;
    }
    // The kept files are settled after the garbage collection, and then reused.
    life.bookie.checkpoint().await?;
    runtime.clock.sleep(KEEP_TIME).await;
    life.bury(3).await;
    runtime.clock.sleep(Duration::from_secs(5)).await;
    if life.bookie.stats().journals.iter().any(|journal| journal.kept_bytes > 0) {
        return Err("journal files were not settled".to_owned());
    }
    life.add(&[(6, 2, 300)]).await?;
    // The process is killed: unsynced bytes stay in the page cache for the next start.
    let next = life.next.clone();
    drop(life);
    node.crash();
    let runtime = node.runtime();
    let mut life = Life::begin((&node, &runtime), &record, next, config(subject, false)).await?;
    // More than a group: the second one is written ahead while the first is synced.
    life.add(&[(6, 1, 8200), (6, 3, 1500)]).await?;
    life.add(&[(6, 2, 2000), (5, 1, 5)]).await?;
    // The settled entries fill entry logs of their own.
    let before = node.files();
    life.bury(5).await;
    let after = node.files();
    let mut removed = before.iter().filter(|(path, _)| after.iter().all(|(left, _)| left != path));
    if !removed.any(|(path, _)| path.extension().is_some_and(|end| end == "entries")) {
        return Err("no entry log was removed".to_owned());
    }
    life.add(&[(6, 1, 5)]).await?;
    life.bookie.stop().await;
    let next = life.next.clone();
    drop(life);
    node.crash();
    let runtime = node.runtime();
    grow(&runtime).await.map_err(|error| error.to_string())?;
    record.asked(Fact::Grown);
    let mut life = Life::begin((&node, &runtime), &record, next, config(subject, true)).await?;
    life.add(&[(7, 2, 1000), (8, 2, 1000), (9, 2, 1000), (10, 2, 1000)]).await?;
    life.checkpoint_under(&[7, 8, 9, 10]).await?;
    life.fence_by_read(8).await?;
    life.add(&[(9, 1, 100)]).await?;
    life.bookie.stop().await;
    Ok(())
}

/// Creates the additional directory, as an operator would.
async fn grow(runtime: &Runtime) -> crate::runtime::DiskResult<()> {
    let more = Path::new(MORE);
    runtime.disk.create_directory(more).await?;
    let adopt = more.join("adopt");
    runtime.disk.open(&adopt, CreateMode::CreateIfMissing, OpenMode::Shared).await?;
    runtime.disk.sync_directory(more).await?;
    runtime.disk.sync_directory(Path::new("/data")).await
}

/// A bookie. The directory that the operator adds is for entry logs or for another journal.
#[derive(Clone, Copy)]
pub(super) enum BookieSubject {
    OneJournal,
    /// Two journals, later three; each is synced on its own.
    Journals,
}

impl Subject for BookieSubject {
    type Fact = Fact;

    fn name(&self) -> SubjectName {
        match self {
            Self::OneJournal => SubjectName::Bookie,
            Self::Journals => SubjectName::Journals,
        }
    }

    fn work(&self, world: World, record: Record<Fact>) -> BoxFuture<'static, ()> {
        let subject = *self;
        Box::pin(async move {
            let node = world.create_node("bookie", "bookie");
            record.watch(&node, 0);
            let worked = lives(subject, node, record).await;
            assert_eq!(worked, Ok(()), "the work of a bookie");
        })
    }

    fn recover(
        &self,
        runtime: Runtime,
        _place: u64,
        facts: Arc<Vec<Fact>>,
        count: usize,
        started: Started,
    ) -> BoxFuture<'static, Result<u64, String>> {
        let subject = *self;
        Box::pin(async move {
            let (mut promises, mut is_grown) = (BookiePromises::default(), false);
            for fact in &facts[..count] {
                match fact {
                    Fact::Grown => is_grown = true,
                    Fact::Of(fact) => promises.take(fact),
                }
            }
            let config = config(subject, is_grown);
            let bookie = Bookie::start(runtime, config, Arc::new(AllBut::default())).await;
            let bookie = bookie.map_err(|error| format!("the start failed: {error}"))?;
            if started.watched {
                // A restart includes the first checkpoint.
                bookie.checkpoint().await?;
                started.call();
                return Ok(0);
            }
            let compared = promises.hold(&bookie).await?;
            match add_one(&bookie, PROBE, CREATOR, EntryId::FIRST).await {
                Some(Ok(())) => Ok(compared),
                other => Err(format!("the restarted bookie answers an add with {other:?}")),
            }
        })
    }
}
