//! A producer that competes for its topic in all access modes, and returns with the epoch it had.

use super::topic_client::TopicClient;
use crate::broker::AccessMode::{self, Exclusive, ExclusiveWithFencing, Shared, WaitForExclusive};
use crate::client::ProducerOptions;
use crate::runtime::Random;
use crate::simulator::feature_history::{Grant, Purpose};
use crate::simulator::workloads::session::SessionError;

const MODES: [AccessMode; 4] = [Shared, Exclusive, ExclusiveWithFencing, WaitForExclusive];
/// Most messages of a session.
const MESSAGES_MAX: u64 = 8;

/// Publishes for one session. `epoch` is that of the client's last session.
pub(super) async fn compete(
    client: &TopicClient,
    random: &Random,
    epoch: &mut Option<u64>,
) -> Result<(), SessionError> {
    let access = MODES[random.below(MODES.len() as u64) as usize];
    let former_epoch = epoch.take().filter(|_| access != Shared);
    let options = ProducerOptions { access, topic_epoch: former_epoch, ..Default::default() };
    let producer = client.producer_with(options).await?;
    *epoch = producer.topic_epoch();
    let grant = client.record(|history| {
        history.grants.push(Grant { former_epoch, epoch: *epoch });
        history.grants.len() - 1
    });
    for _ in 0..=random.below(MESSAGES_MAX) {
        client.publish(&producer, &[Purpose::Granted(grant)]).await?;
        client.pause(random, 600).await;
    }
    Ok(producer.close().await?)
}
