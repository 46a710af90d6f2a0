//! Requests of one broker to another for which Pulsar's protocol has no command. They travel as JSON in a
//! command of Seawall's own, from format level 6 on.

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::error::BrokerError;
use super::ownership::BrokerAddresses;
use super::service::Broker;
use super::transaction::Enlistment;
use crate::domain::TopicName;

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum PeerCall {
    /// Deletes a topic or partition with its subscriptions, if it exists.
    DeleteTopic(String),
    Enlist(Enlistment),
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

    /// Carries out the request of another broker.
    pub async fn answer_peer(&self, call: &[u8]) -> Result<Bytes, BrokerError> {
        match serde_json::from_slice(call).map_err(invalid)? {
            PeerCall::DeleteTopic(name) => {
                encode(&self.delete_if_exists(&TopicName::parse(&name).map_err(invalid)?).await?)
            }
            PeerCall::Enlist(enlistment) => encode(&self.enlist_here(&enlistment).await),
        }
    }
}
