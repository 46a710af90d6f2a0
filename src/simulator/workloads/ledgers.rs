//! Direct clients of ledgers: short ledgers of any quorum, whose writer races with two recoveries.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{join, join_all};

use super::WorkloadContext;
use super::registers::metadata;
use super::unreliable_bookies::UnreliableBookies;
use crate::domain::{EntryId, LedgerId};
use crate::ledger::{
    LedgerClient, LedgerConfig, LedgerWriter, Quorum, RemoteBookieConfig, WriterEnd, WriterEvents,
    WriterObserver,
};
use crate::node::bookie_registry::RegisteredBookies;
use crate::runtime::{Random, Runtime};
use crate::simulator::history::SharedHistory;
use crate::simulator::ledger_history::LedgerTrial;
use crate::simulator::promises::NodeFact;

/// Ledgers that are written at the same time.
const LANES: u64 = 4;
/// Ledgers of a lane that are left to repair and garbage collection before they are deleted.
const KEPT_MAX: usize = 3;
const APPENDS_MAX: u64 = 8;
/// Time limit of an entry; half of it is that of a read.
const TIMEOUT: Duration = Duration::from_millis(600);
/// Pause between two ledgers of a lane, and between two attempts to delete one.
const PAUSE: Duration = Duration::from_millis(200);

/// Writes, recovers and reads ledgers until stopped, and deletes them.
pub async fn use_ledgers(context: WorkloadContext) {
    let (metadata, stop) = (metadata(&context), context.stop.clone());
    let config = RemoteBookieConfig::default();
    let bookies =
        RegisteredBookies::start(&context.runtime, Arc::clone(&metadata), None, config, stop);
    let clients = [0, 1, 2].map(|number| {
        let random = context.runtime.random.fork_numbered("ledger client", number);
        let promises = context.history.lock().promises.clone();
        let config = LedgerConfig {
            add_timeout: TIMEOUT,
            read_timeout: TIMEOUT / 2,
            speculative_read_delay: TIMEOUT / 10,
            recovery_read_batch: 1 + random.below(8) as u32,
            observer: WriterObserver::new(move |commit| {
                promises.add(0, NodeFact::Committed(commit))
            }),
            ..LedgerConfig::default()
        };
        let runtime = Runtime { random, ..context.runtime.clone() };
        let pool =
            UnreliableBookies::new(runtime.clone(), Arc::<RegisteredBookies>::clone(&bookies));
        LedgerClient::new(runtime, Arc::clone(&metadata), Arc::new(pool), config)
    });
    let lanes = (0..LANES).map(|number| {
        let random = context.runtime.random.fork_numbered("ledgers", number);
        Lane { context: &context, clients: &clients, random }.run()
    });
    join_all(lanes).await;
}

/// Records the ends of writers. Their confirmations reach the history through the observer.
struct Ends(SharedHistory);

impl WriterEvents for Ends {
    fn confirmed(&self, _ledger: LedgerId, _up_to: EntryId) {}

    fn ended(&self, ledger: LedgerId, _last_confirmed: EntryId, reason: WriterEnd) {
        let mut history = self.0.lock();
        let trial = history.ledgers.entry(ledger).or_default();
        trial.writer_ends.push((reason, trial.is_closing));
    }
}

struct Lane<'a> {
    context: &'a WorkloadContext,
    /// The first one writes, the others recover.
    clients: &'a [LedgerClient; 3],
    random: Random,
}

impl Lane<'_> {
    async fn run(self) {
        let WorkloadContext { runtime, plan, clock, stop, .. } = self.context;
        let mut kept = VecDeque::new();
        let work = async {
            loop {
                runtime.clock.sleep(PAUSE.max(plan.lull_left(clock.now()))).await;
                let Ok(ledger) = self.clients[0].reserve().await else { continue };
                kept.push_back(ledger);
                Box::pin(self.trial(ledger)).await;
                self.delete(&mut kept, KEPT_MAX).await;
            }
        };
        tokio::select! {
            biased;
            () = stop.triggered() => {}
            () = work => {}
        }
        self.delete(&mut kept, 0).await;
    }

    async fn delete(&self, kept: &mut VecDeque<LedgerId>, left: usize) {
        while kept.len() > left {
            match self.clients[0].delete(kept[0]).await {
                Ok(()) => _ = kept.pop_front(),
                Err(_) => self.context.runtime.clock.sleep(PAUSE).await,
            }
        }
    }

    fn record(&self, ledger: LedgerId, change: impl FnOnce(&mut LedgerTrial)) {
        change(self.context.history.lock().ledgers.entry(ledger).or_default());
    }

    /// Waits for less than 2 to the power of `bits` milliseconds, and often for much less.
    async fn wait(&self, bits: u64) {
        let millis = self.random.below(2 << self.random.below(bits));
        self.context.runtime.clock.sleep(Duration::from_millis(millis)).await;
    }

    fn quorum(&self) -> Quorum {
        let shape = self.context.plan.shape;
        let between = |low: u32, high: u32| low + self.random.below((high - low + 1).into()) as u32;
        // Faults may take one copy of everything if the cluster's own quorum allows it.
        let ack = between(shape.quorum.ack.min(2), 2);
        let write = between(ack, 3);
        Quorum { ensemble: between(write, write + 1), write, ack }
    }

    /// Takes one ledger through its life. Returns `None` if a step fails.
    async fn trial(&self, ledger: LedgerId) -> Option<()> {
        let [own, rivals @ ..] = self.clients;
        let (quorum, events) = (self.quorum(), Arc::new(Ends(self.context.history.clone())));
        let writer = own.create_reserved(ledger, quorum, "simulator", events).await.ok()?;
        let record = own.record(ledger).await.ok()??;
        self.record(ledger, |trial| trial.quorums = Some((quorum, record.quorum)));
        let recover = async {
            self.wait(12).await;
            join_all(rivals.iter().map(|rival| self.recover(rival, ledger))).await
        };
        join(self.write(&writer), recover).await;
        let reader = own.open(ledger).await.ok()?;
        let mut next = EntryId::FIRST;
        while next <= reader.last_add_confirmed().await.ok()? {
            let entries = reader.read(next, u32::MAX, u32::MAX, EntryId::NONE).await.ok()?;
            next = EntryId(next.0 + entries.len() as i64);
            self.record(ledger, |trial| trial.read.extend(entries));
        }
        Some(())
    }

    async fn recover(&self, client: &LedgerClient, ledger: LedgerId) {
        self.wait(6).await;
        let end = client.recover(ledger).await;
        self.record(ledger, |trial| trial.ends.extend(end));
    }

    async fn write(&self, writer: &LedgerWriter) {
        let ledger = writer.ledger();
        for append in 0..=self.random.below(APPENDS_MAX) {
            let payload = |place| Bytes::from(format!("{ledger} {append} {place}"));
            let payloads: Vec<Bytes> = (0..=self.random.below(3)).map(payload).collect();
            if writer.append(payloads.clone()).is_err() {
                break;
            }
            self.record(ledger, |trial| trial.appended.extend(payloads));
            self.wait(5).await;
        }
        if self.random.chance(0.3) {
            self.wait(10).await;
            self.record(ledger, |trial| trial.is_closing = true);
            let end = writer.close().await;
            self.record(ledger, |trial| trial.ends.extend(end));
        }
    }
}
