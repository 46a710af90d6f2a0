//! P6, P8: in a healed cluster a request succeeds, and one that is confirmed has its effect. During the
//! faults any request may fail, so a request that never works would pass there.

use std::time::Duration;

use bytes::Bytes;

use super::bundle_logs::topic_record;
use super::cluster_state::ClusterState;
use crate::broker::BrokerError;
use crate::domain::{LedgerId, TopicName};
use crate::ledger::LedgerRecord;
use crate::metadata::{
    Expect, MembershipAdmin, MetadataClient, MetadataError, RemoteMetadata, RemoteMetadataConfig,
};

const SESSION_KEY: &str = "/simulator/closed-session";
/// Longer than the checker waits, so that an expiry cannot stand in for the close.
const SESSION_TIME: Duration = Duration::from_secs(600);

/// Closes a session and moves the leadership of metadata. Returns the number of effects seen.
pub(super) async fn metadata_obeys(state: &ClusterState) -> Result<u64, String> {
    let failed = |error: MetadataError| error.to_string();
    let (runtime, addresses) = (&state.runtime, &state.metadata_addresses);
    let config = RemoteMetadataConfig::default;
    if addresses.is_empty() {
        return Ok(0);
    }
    let remote = RemoteMetadata::new(runtime.clone(), addresses, config());
    let session = remote.open_session(SESSION_TIME).await.map_err(failed)?;
    let key = format!("{SESSION_KEY}-{}", session.0);
    remote.put(&key, Bytes::new(), Expect::Absent, Some(session)).await.map_err(failed)?;
    remote.close_session(session).await.map_err(failed)?;
    if remote.get(&key).await.map_err(failed)?.is_some() {
        return Err("a key outlives the close of its session".to_owned());
    }
    let admin = MembershipAdmin::new(runtime.clone(), addresses, config());
    let mut members = admin.members().await.map_err(failed)?.members.into_iter();
    let Some(chosen) = members.find(|member| member.votes && !member.leads) else { return Ok(1) };
    admin.transfer_leader(chosen.id).await.map_err(failed)?;
    let members = admin.members().await.map_err(failed)?.members;
    match members.iter().any(|member| member.leads && member.id == chosen.id) {
        true => Ok(2),
        false => Err(format!("member {} does not lead after the transfer to it", chosen.id)),
    }
}

/// Deletes the topics of producers. Returns the number of records and ledgers that are gone, or the first
/// one that is left.
pub(super) async fn deleted_topics_are_gone(state: &ClusterState) -> Result<u64, String> {
    let chains = state.history.lock().final_chains.clone();
    let mut compared = 0;
    for (topic, chain) in chains {
        let name = TopicName::parse(&topic).map_err(|error| error.to_string())?;
        let mut refusal = None;
        for broker in state.nodes.iter().filter_map(|node| node.broker()) {
            match broker.delete_topic(&name, true).await {
                Ok(()) | Err(BrokerError::TopicNotFound(_)) => {}
                Err(error) => refusal = Some(error),
            }
        }
        if topic_record(&state.nodes, &topic).await?.is_some() {
            return Err(format!("{topic} has a record after its deletion ({refusal:?})"));
        }
        let values = format!("/cursors/{}/", topic.replace('/', "%2F"));
        let left = state.metadata.list(&values, None, 1).await;
        if let Some((key, _)) = left.map_err(|error| error.to_string())?.first() {
            return Err(format!("{key} outlives its topic"));
        }
        for ledger in &chain.ledgers {
            if state.metadata.get(&LedgerRecord::key(LedgerId(ledger.id))).await != Ok(None) {
                return Err(format!("ledger {} outlives {topic}", ledger.id));
            }
        }
        compared += 1 + chain.ledgers.len() as u64;
    }
    Ok(compared)
}
