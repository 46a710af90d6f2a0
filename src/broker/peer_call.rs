//! Requests of one broker to another for which Pulsar's protocol has no command. They travel as JSON in a
//! command of Seawall's own, from format level 6 on.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::error::BrokerError;
use super::ownership::{BrokerAddresses, Lookup};
use super::service::Broker;
use super::share::ShareRequest;
use super::transaction::Enlistment;
use crate::domain::TopicName;

/// The wait for other brokers to take over a change. One that does not answer learns of it from metadata.
const TELLING_LIMIT: Duration = Duration::from_secs(2);

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum PeerCall {
    /// Deletes a topic or partition with its subscriptions, if it exists.
    DeleteTopic(String),
    /// Returns the names of a topic's subscriptions.
    Subscriptions(String),
    /// Gives a topic these subscriptions, at its first message.
    AddSubscriptions(String, Vec<String>),
    /// Reads the record with this key again, of which every broker has a copy.
    Reread(String),
    Enlist(Enlistment),
    /// Returns the first offset of a partition, and the one after its last.
    Bounds(String),
    /// Returns the offsets that the coordinator with this topic has for a topic id.
    GroupOffsets(String, u128),
    /// Describes or changes a subscription of a partition for a share group.
    Share(String, String, ShareRequest),
}

fn invalid(error: impl std::fmt::Display) -> BrokerError {
    BrokerError::Invalid(error.to_string())
}

fn encode(value: &impl Serialize) -> Result<Bytes, BrokerError> {
    serde_json::to_vec(value).map(Bytes::from).map_err(invalid)
}

impl Broker {
    /// Sends a request to another broker. After an error it may have been carried out.
    pub(super) async fn call_peer<T: DeserializeOwned>(
        &self,
        peer: BrokerAddresses,
        call: &PeerCall,
    ) -> Result<T, BrokerError> {
        let alone = || BrokerError::NotReady("other brokers cannot be asked".to_owned());
        let peers = self.coordinators.peers.get().ok_or_else(alone)?;
        let answer = peers.call(peer.pulsar, encode(call)?).await;
        serde_json::from_slice(&answer.map_err(BrokerError::NotReady)?).map_err(invalid)
    }

    /// Has a request carried out by the owner of a topic, which may be this broker.
    pub(super) async fn call_owner<T: DeserializeOwned>(
        &self,
        topic: &TopicName,
        call: &PeerCall,
    ) -> Result<T, BrokerError> {
        match self.locate(topic, false).await? {
            Lookup::Local => {
                serde_json::from_slice(&Box::pin(self.answer_peer(&encode(call)?)).await?)
                    .map_err(invalid)
            }
            Lookup::Remote(peer) | Lookup::Redirect(peer) => self.call_peer(peer, call).await,
        }
    }

    /// Waits until the other brokers know a record that this one has changed.
    pub(super) async fn tell_peers(&self, key: String) {
        let call = PeerCall::Reread(key);
        let telling = async {
            let all = self.brokers().await.unwrap_or_default().into_iter().map(|one| one.addresses);
            let others = all.filter(|one| self.addresses().is_ok_and(|own| own != one));
            join_all(others.map(|peer| self.call_peer::<()>(peer, &call))).await
        };
        let _ = self.runtime().clock.timeout(TELLING_LIMIT, Box::pin(telling)).await;
    }

    /// Carries out the request of another broker.
    pub async fn answer_peer(&self, call: &[u8]) -> Result<Bytes, BrokerError> {
        match serde_json::from_slice(call).map_err(invalid)? {
            PeerCall::Reread(key) => {
                self.policies.reread(&key).await?;
                encode(&self.access_records.reread(&self.metadata, &key).await?)
            }
            PeerCall::Subscriptions(name) => {
                let partition = self.partition(&TopicName::parse(&name).map_err(invalid)?).await?;
                encode(&partition.topic.subscriptions().await?)
            }
            PeerCall::AddSubscriptions(name, all) => encode(
                &self.add_subscriptions(&TopicName::parse(&name).map_err(invalid)?, &all).await?,
            ),
            PeerCall::DeleteTopic(name) => {
                encode(&self.delete_if_exists(&TopicName::parse(&name).map_err(invalid)?).await?)
            }
            PeerCall::Enlist(enlistment) => encode(&self.enlist_here(&enlistment).await),
            PeerCall::Bounds(name) => {
                let log = self.partition(&TopicName::parse(&name).map_err(invalid)?).await?.log;
                encode(&(log.first_index(), log.end().index))
            }
            PeerCall::GroupOffsets(name, id) => {
                encode(&self.group_offsets(&TopicName::parse(&name).map_err(invalid)?, id).await?)
            }
            PeerCall::Share(name, subscription, request) => {
                let partition = self.partition(&TopicName::parse(&name).map_err(invalid)?).await?;
                encode(&Box::pin(partition.share_request(&subscription, request)).await)
            }
        }
    }
}
