//! Jobs of a topic's task: work that waits for storage or metadata runs beside the mailbox, and its
//! result is handled in a turn.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};

use super::command::{ProducerRequest, Reply, SubscribeRequest};
use super::deduplication::Deduplication;
use super::idempotence::Idempotence;
use super::read::{ReadAnswer, SubscriptionIdentity};
use super::transactions::Tracked;
use crate::broker::cursor::Cursor;
use crate::broker::dispatch::ReadId;
use crate::broker::error::BrokerError;
use crate::broker::managed_ledger::{ManagedLedgerError, RollStep};
use crate::broker::policies::QuotaReaction;
use crate::broker::topic_state::{StateError, StateName};
use crate::domain::Position;

pub(super) type Job = BoxFuture<'static, Finished>;

/// The result of a job.
pub(super) enum Finished {
    /// The job answered by itself or was cancelled.
    Nothing,
    Read {
        subscription: SubscriptionIdentity,
        id: ReadId,
        result: Result<ReadAnswer, ManagedLedgerError>,
    },
    /// The result of the ownership check for a new consumer.
    Proven {
        request: SubscribeRequest,
        result: Result<(), ManagedLedgerError>,
    },
    /// The epoch of a new exclusive producer is stored.
    Claimed {
        request: ProducerRequest,
        epoch: u64,
        result: Result<(), ManagedLedgerError>,
    },
    /// The policy in force is read: deduplication is to end, or not.
    DeduplicationChecked {
        is_over: bool,
    },
    /// Deduplication has begun, or ended.
    DeduplicationChanged(Option<Box<Deduplication>>),
    /// A snapshot of what is derived from the log is stored.
    SnapshotStored(StateName, Result<(), StateError>),
    CursorOpened {
        name: String,
        result: Result<Cursor, ManagedLedgerError>,
    },
    /// The cursor of a subscription created by an administrator.
    SubscriptionCreated {
        name: String,
        result: Result<Cursor, ManagedLedgerError>,
        reply: Reply<Result<(), BrokerError>>,
    },
    Sought {
        subscription: SubscriptionIdentity,
        result: Result<(), ManagedLedgerError>,
        reply: Reply<Result<(), BrokerError>>,
    },
    SubscriptionDeleted {
        subscription: SubscriptionIdentity,
        result: Result<(), ManagedLedgerError>,
        reply: Reply<Result<(), BrokerError>>,
    },
    /// The termination of the topic is stored.
    Terminated(Result<(), ManagedLedgerError>),
    /// The topic's upkeep.
    Kept {
        upkeep: Result<Upkeep, BrokerError>,
        trimmed: Result<(), ManagedLedgerError>,
    },
    /// The topic can restore its transactions from now on.
    TransactionsOpened(Result<Box<Tracked>, ManagedLedgerError>),
    /// The topic can restore its idempotent producers from now on.
    IdempotenceOpened(Result<Box<Idempotence>, ManagedLedgerError>),
    /// A step of a rollover of the managed ledger.
    Rolled(RollStep),
    /// The managed ledger is closed or deleted, so the topic ends.
    LedgerClosed(Result<(), BrokerError>),
}

/// Something that a policy deletes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Deed {
    /// Acknowledge the messages of a subscription up to a position.
    Expire(Arc<str>, Position),
    DeleteSubscription(Arc<str>),
    DeleteTopic,
}

/// The result of the upkeep.
#[derive(Default)]
pub(super) struct Upkeep {
    pub(super) deeds: Vec<Deed>,
    /// The oldest unacknowledged message exceeds the quota by age, which has this reaction.
    pub(super) overdue: Option<QuotaReaction>,
}

/// The running jobs of a topic. Takes no memory while there are none.
#[derive(Default)]
pub(super) struct Jobs(Option<FuturesUnordered<Job>>);

impl Jobs {
    pub(super) fn start(&mut self, jobs: Vec<Job>) {
        if !jobs.is_empty() {
            self.0.get_or_insert_default().extend(jobs);
        }
        self.0.take_if(|running| running.is_empty());
    }

    /// Returns the result of the next job that ends. Never completes without a job. Cancellation safe.
    pub(super) fn next(&mut self) -> impl Future<Output = Finished> {
        // An `async fn` would make the task of every idle topic hold a result.
        poll_fn(|context| match self.0.as_mut().map(|running| running.poll_next_unpin(context)) {
            Some(Poll::Ready(Some(done))) => Poll::Ready(done),
            _ => Poll::Pending,
        })
    }
}
