//! The offsets of a share group, which are the cursors of its subscriptions.

use serde::{Deserialize, Serialize};

use super::locks::{PARTLY_MAX, bits};
use super::queue::CONSUMER_NAME;
use crate::broker::error::BrokerError;
use crate::broker::kafka::Partition;
use crate::broker::messages::{InitialPosition, SeekTarget};
use crate::kafka_protocol::ErrorCode;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum ShareRequest {
    Describe,
    /// Makes this offset the first to deliver, or the nearest one in the log.
    Move(u64),
    Delete,
}

/// The state of a subscription after a request; -1 if there is none.
#[derive(Serialize, Deserialize)]
pub struct ShareProgress {
    /// The first offset that is not finished.
    pub start: i64,
    /// The offsets from there on, finished or not.
    pub lag: i64,
    pub leader_epoch: i32,
}

impl Partition {
    /// Carries out a request about a subscription. It is not changed while Pulsar's consumers use it.
    pub(in crate::broker) async fn share_request(
        &self,
        name: &str,
        request: ShareRequest,
    ) -> Result<ShareProgress, ErrorCode> {
        let (log, failed) = (&self.log, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
        let all = self.topic.stats().await.subscriptions;
        let mut consumers = all.iter().filter(|one| one.name == name).flat_map(|it| &it.consumers);
        let is_used = consumers.any(|consumer| consumer.consumer_name != CONSUMER_NAME);
        let changed = match request {
            ShareRequest::Describe => Ok(()),
            _ if is_used => return Err(ErrorCode::NON_EMPTY_GROUP),
            ShareRequest::Delete => self.topic.delete_subscription(name, true).await,
            ShareRequest::Move(offset) => self.move_subscription(name, offset).await,
        };
        match changed {
            Ok(()) | Err(BrokerError::SubscriptionNotFound(_)) => {}
            Err(BrokerError::Invalid(_) | BrokerError::NotAllowed(_)) => {
                return Err(ErrorCode::POLICY_VIOLATION);
            }
            Err(_) => return Err(failed),
        }
        let start = log.first_unacknowledged(name).await.map_err(|_| failed)?;
        log.check_owned().await.map_err(|_| failed)?;
        let start = start.map(|start| start.max(log.first_index()) as i64);
        let lag = start.map_or(-1, |start| log.end().index as i64 - start);
        Ok(ShareProgress { start: start.unwrap_or(-1), lag, leader_epoch: self.leader_epoch })
    }

    async fn move_subscription(&self, name: &str, offset: u64) -> Result<(), BrokerError> {
        let (offset, mut target) = (offset.max(self.log.first_index()), SeekTarget::Latest);
        if offset < self.log.end().index {
            let found = self.log.read_indexed(offset, 1).await;
            let found = found.map_err(|error| BrokerError::Storage(error.to_string()))?;
            if let Some((entry, _)) = found.first() {
                let mut open = offset.saturating_sub(entry.first_index)..entry.message_count.into();
                let is_partial = open.start > 0 && open.end <= PARTLY_MAX;
                target = SeekTarget::At(entry.position, is_partial.then(|| bits(&mut open)));
            }
        }
        match self.topic.create_subscription(name, InitialPosition::Earliest, Vec::new()).await {
            Ok(()) | Err(BrokerError::Exists(_)) => {
                self.topic.reset_subscription(name, target).await
            }
            failed => failed,
        }
    }
}
