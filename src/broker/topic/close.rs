//! The end of a topic on this broker: unloaded, deleted, or taken by another owner.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::command::Reply;
use super::job::Finished;
use super::task::{Closing, TopicTask};
use crate::broker::error::BrokerError;
use crate::broker::managed_ledger::ManagedLedgerError;
use crate::broker::messages::{CloseReason, PublishError};
use crate::broker::policies::PolicyLevel;
use crate::domain::Instant;
use crate::reached;

/// Time limit for closing or deleting the managed ledger; after that the topic ends without it.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Time limit for entries in flight to complete before an unloaded topic closes its managed ledger.
const DRAIN_MAX: Duration = Duration::from_secs(1);

impl TopicTask {
    pub(super) fn unload(&mut self, reply: Reply<()>) {
        if self.closing.is_none() {
            self.begin_close(CloseReason::TopicMoved, Some(self.now + DRAIN_MAX));
        }
        if let Some(closing) = &mut self.closing {
            closing.unload_replies.push(reply);
        }
    }

    pub(super) fn close_if_deposed(&mut self, reply: Reply<()>) {
        let (ledger, writer) = (self.ledger.clone(), self.appender.writer());
        self.jobs.push(Box::pin(async move {
            // A takeover fences the managed ledger, which ends the topic.
            let _ = ledger.check_owned(writer).await;
            let _ = reply.send(());
            Finished::Nothing
        }));
    }

    /// Closes the managed ledger of an unloaded topic once every entry has its outcome. Entries
    /// that take too long get an unknown one.
    pub(super) fn close_when_drained(&mut self) {
        let Some(closing) = &mut self.closing else { return };
        let Some(drain_until) = closing.drain_until else { return };
        if self.appender.pending() > 0 && self.now < drain_until {
            return;
        }
        closing.drain_until = None;
        let (closed, clock) = (self.appender.close(), self.clock.clone());
        self.jobs.push(Box::pin(async move {
            let closed = clock.timeout(CLOSE_TIMEOUT, closed).await;
            Finished::LedgerClosed(closed.map_err(|late| BrokerError::Storage(late.to_string())))
        }));
        self.write_log();
    }

    /// Fails if the topic may not be deleted now.
    pub(super) fn check_unused(&self, force: bool) -> Result<(), BrokerError> {
        if self.closing.is_some() {
            return Err(BrokerError::NotReady("the topic is closing".to_owned()));
        }
        if force {
            return Ok(());
        }
        let producers = self.producers.open_count();
        let subscriptions = self.subscriptions.len() + self.opening.len();
        if producers > 0 || subscriptions > 0 {
            return Err(BrokerError::InUse(format!(
                "topic {} has {producers} producers and {subscriptions} subscriptions",
                self.shared.name
            )));
        }
        Ok(())
    }

    pub(super) fn delete(&mut self, force: bool, reply: Reply<Result<(), BrokerError>>) {
        if let Err(error) = self.check_unused(force) {
            let _ = reply.send(Err(error));
            return;
        }
        self.begin_close(CloseReason::TopicDeleted, None);
        if let Some(closing) = &mut self.closing {
            closing.delete_reply = Some(reply);
        }
        let (closed, ledger) = (self.appender.close(), self.ledger.clone());
        let clock = self.clock.clone();
        let (policies, name) = (self.policies.store(), self.shared.name.clone());
        let deletion = async move {
            closed.await;
            ledger.delete().await?;
            // The policies of a partition belong to the other partitions too.
            if name.partition().is_none()
                && let Err(error) = policies.delete(&PolicyLevel::Topic(name)).await
            {
                tracing::warn!(%error, "policies of a deleted topic are left");
            }
            Ok::<_, ManagedLedgerError>(())
        };
        self.jobs.push(Box::pin(async move {
            Finished::LedgerClosed(match clock.timeout(CLOSE_TIMEOUT, deletion).await {
                Ok(deleted) => deleted.map_err(BrokerError::from),
                Err(late) => Err(BrokerError::Storage(late.to_string())),
            })
        }));
    }

    /// Stops accepting new work. Consumers are closed first, so that no acknowledgement arrives
    /// after their cursors are stored.
    fn begin_close(&mut self, reason: CloseReason, drain_until: Option<Instant>) {
        self.shared.closing.store(true, Ordering::Release);
        self.refuse_held(&PublishError::TopicMoved);
        self.refuse_waiting();
        self.close_all_consumers(&reason);
        let (unload_replies, delete_reply) = (Vec::new(), None);
        self.closing =
            Some(Box::new(Closing { reason, unload_replies, delete_reply, drain_until }));
    }

    fn close_all_consumers(&mut self, reason: &CloseReason) {
        self.reads.abort_all();
        for (_, subscription) in std::mem::take(&mut self.subscriptions) {
            for consumer in subscription.consumers.into_values() {
                consumer.sink.closed(reason.clone());
            }
        }
        // Dropping a waiting request answers it with "closing".
        self.opening.clear();
    }

    pub(super) fn ledger_closed(&mut self, result: Result<(), BrokerError>) {
        if let Err(error) = &result {
            tracing::warn!(topic = %self.shared.name, %error, "the managed ledger did not close");
        }
        // Sends the last outcomes.
        self.write_log();
        self.end(result);
    }

    pub(super) fn fenced(&mut self, reason: &str) {
        reached!("topic: fenced");
        tracing::warn!(topic = %self.shared.name, reason, "topic closed; its next use loads it again");
        self.shared.closing.store(true, Ordering::Release);
        if self.closing.is_none() {
            self.close_all_consumers(&CloseReason::TopicMoved);
        }
        self.end(Err(BrokerError::NotReady(reason.to_owned())));
    }

    fn end(&mut self, result: Result<(), BrokerError>) {
        // Runs before clients are notified: a client that looks the topic up again must be able to
        // load it.
        if let Some(on_end) = self.on_end.take() {
            on_end();
        }
        let (close_reason, unload_replies, delete_reply) = match self.closing.take() {
            Some(closing) => (closing.reason, closing.unload_replies, closing.delete_reply),
            None => (CloseReason::TopicMoved, Vec::new(), None),
        };
        for producer in self.producers.take_all() {
            if !producer.closing || producer.dismissed.is_some() {
                producer.sink.closed(close_reason.clone());
            }
            for reply in producer.close_replies {
                let _ = reply.send(());
            }
        }
        for reply in unload_replies {
            let _ = reply.send(());
        }
        if let Some(reply) = delete_reply {
            let _ = reply.send(result);
        }
        self.ended = true;
    }
}
