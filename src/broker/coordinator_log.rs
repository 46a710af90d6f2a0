//! The log of a coordinator of transactions or groups. Its topic also decides where the coordinator runs:
//! at the topic's owner, and a deposed owner can store nothing. The topic is a stream, so that its entries
//! are kept until a later checkpoint replaces them.

use std::sync::Arc;

use bytes::Bytes;

use super::error::BrokerError;
use super::messages::{
    AppendSession, AppendTerms, CloseReason, ConnectionInfo, ProducerOptions, ProducerSink,
    Publish, PublishOutcome,
};
use super::topic::{Producer, Topic};
use crate::domain::EntryAttributes;
use crate::runtime::{Runtime, Watched};

/// The work of reading an entry besides its content, in bytes.
const ENTRY_WORK: usize = 1 << 10;
/// The work between two checkpoints, which bounds what the next owner reads: at most 10,000 entries. If
/// the last checkpoint was larger, its size counts instead.
const CHECKPOINT_WORK: usize = 10_000 * ENTRY_WORK;
/// Entries read together, and their size.
const READ_ENTRIES: usize = 1000;
const READ_BYTES: usize = 4 * 1024 * 1024;

#[derive(Default)]
struct Stored {
    entries: u64,
    /// This broker can store nothing more.
    has_ended: bool,
}

/// The stored part of a log.
pub(super) struct Progress {
    topic: Topic,
    stored: Arc<Watched<Stored>>,
}

impl ProducerSink for Watched<Stored> {
    fn published(&self, outcomes: Vec<PublishOutcome>) {
        self.update(|stored| {
            for outcome in outcomes {
                stored.has_ended |= outcome.result.is_err();
                stored.entries += u64::from(!stored.has_ended);
            }
        });
    }

    fn closed(&self, _reason: CloseReason) {
        self.update(|stored| stored.has_ended = true);
    }
}

impl Progress {
    /// Returns whether nothing more can be stored, because the topic has moved or failed.
    pub(super) fn has_ended(&self) -> bool {
        self.stored.read(|stored| stored.has_ended)
    }

    pub(super) async fn ended(&self) {
        self.stored.wait_until(|stored| stored.has_ended.then_some(())).await;
    }

    /// Waits until the first `appended` entries are stored. Returns false if that stays unknown.
    pub(super) async fn reaches(&self, appended: u64) -> bool {
        let outcome = |stored: &mut Stored| {
            let is_stored = stored.entries >= appended;
            (is_stored || stored.has_ended).then_some(is_stored)
        };
        self.stored.wait_until(outcome).await
    }

    /// Closes the topic, so that the next load finds out which entries are stored.
    pub(super) async fn close(&self) {
        self.topic.unload().await;
    }
}

/// The writing end of a log.
pub(super) struct CoordinatorLog {
    runtime: Runtime,
    producer: Producer,
    session: AppendSession,
    pub(super) progress: Arc<Progress>,
    /// The sequence number of the first entry appended here.
    first_entry: u64,
    /// Entries appended here.
    pub(super) appended: u64,
    /// The work of reading the log, and the part of it that is the last checkpoint.
    work: usize,
    checkpoint_work: usize,
}

impl CoordinatorLog {
    /// Passes the entries of a topic, which must be loaded for this, to `replay`, and continues it.
    pub(super) async fn open(
        runtime: &Runtime,
        topic: Topic,
        replay: &mut (dyn FnMut(Bytes) -> Result<(), String> + Send),
    ) -> Result<Self, BrokerError> {
        let unreadable = |error: String| BrokerError::Storage(format!("coordinator: {error}"));
        let log = topic.log()?.clone();
        log.make_stream().await.map_err(|error| unreadable(error.to_string()))?;
        let (mut next, mut work) = (log.info().first_number, 0);
        loop {
            let entries = log.read(next, READ_ENTRIES, READ_BYTES).await;
            let entries = entries.map_err(|error| unreadable(error.to_string()))?;
            if entries.is_empty() {
                break;
            }
            for entry in entries {
                next = entry.number + 1;
                work += ENTRY_WORK + entry.client_bytes.len();
                replay(entry.client_bytes).map_err(unreadable)?;
            }
        }
        let number = topic.name().partition().unwrap_or_default();
        let options = ProducerOptions::shared(number.into(), ConnectionInfo::default());
        let stored = Arc::new(Watched::default());
        let sink: Arc<Watched<Stored>> = Arc::clone(&stored);
        Ok(Self {
            runtime: runtime.clone(),
            producer: topic.add_producer(options, sink).await?,
            session: AppendSession::default(),
            progress: Arc::new(Progress { topic, stored }),
            first_entry: next,
            appended: 0,
            work,
            checkpoint_work: 0,
        })
    }

    pub(super) fn append(&mut self, entries: Vec<Bytes>) {
        let publish_time = self.runtime.clock.wall();
        let entries = entries.into_iter().map(|client_bytes| {
            self.appended += 1;
            self.work += ENTRY_WORK + client_bytes.len();
            Publish {
                sequence_id: self.appended,
                highest_sequence_id: None,
                message_count: 1,
                is_batch: false,
                publish_time,
                attributes: EntryAttributes::default(),
                client_bytes,
                // After an entry that is not stored, no later one may be.
                terms: AppendTerms {
                    session: Some(self.session.clone()),
                    ..AppendTerms::default()
                },
            }
        });
        self.producer.publish(entries.collect());
    }

    /// Appends an empty entry. Only the owner can store it.
    pub(super) fn append_proof(&mut self) {
        self.append(vec![Bytes::new()]);
    }

    pub(super) fn wants_checkpoint(&self) -> bool {
        self.work - self.checkpoint_work >= CHECKPOINT_WORK.max(self.checkpoint_work)
    }

    /// Appends entries that make up the whole state, and gives up all before them once they are stored.
    pub(super) fn checkpoint(&mut self, entries: Vec<Bytes>) {
        let first = self.first_entry + self.appended;
        self.work = 0;
        self.append(if entries.is_empty() { vec![Bytes::new()] } else { entries });
        self.checkpoint_work = self.work;
        let (progress, appended) = (Arc::clone(&self.progress), self.appended);
        self.runtime.tasks.spawn("coordinator checkpoint", async move {
            if progress.reaches(appended).await
                && let Ok(log) = progress.topic.log()
                && let Err(error) = log.trim_below(first).await
            {
                let topic = progress.topic.name();
                tracing::warn!(%topic, %error, "old records not trimmed; will retry at the next checkpoint");
            }
        });
    }
}
