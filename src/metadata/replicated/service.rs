//! The consensus service. Messages from other members enter the driver's queue in order, waiting
//! for room; greetings are answered directly.

use std::sync::Arc;

use tonic::{Request as Call, Response, Status, Streaming};

use super::codec::message_from_wire;
use super::identity::MemberIdentity;
use super::request::Request;
use super::shared::Shared;
use crate::metadata::consensus::MemberId;
use crate::reached;
use crate::rpc::MESSAGE_BYTES_MAX;
use crate::rpc::generated::consensus::consensus_server::{Consensus, ConsensusServer};
use crate::rpc::generated::consensus::{Delivered, Envelope, Greeted, Greeting};
use crate::runtime::MailboxSender;

/// Receives messages for one member.
pub struct ConsensusService {
    id: MemberId,
    driver: MailboxSender<Request>,
    identity: MemberIdentity,
    shared: Arc<Shared>,
}

/// The maximum length of a sender's address, in bytes.
const ADDRESS_BYTES_MAX: usize = 255;

/// The generated service around [`ConsensusService`].
pub type MemberServer = ConsensusServer<ConsensusService>;

impl ConsensusService {
    pub(super) fn server(
        id: MemberId,
        driver: MailboxSender<Request>,
        identity: MemberIdentity,
        shared: Arc<Shared>,
    ) -> MemberServer {
        ConsensusServer::new(Self { id, driver, identity, shared })
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
    }
}

#[tonic::async_trait]
impl Consensus for ConsensusService {
    async fn deliver(
        &self,
        call: Call<Streaming<Envelope>>,
    ) -> Result<Response<Delivered>, Status> {
        let mut envelopes = call.into_inner();
        let mut checked = None;
        while let Some(envelope) = envelopes.message().await? {
            if envelope.to != self.id.0 {
                return Err(Status::failed_precondition(format!(
                    "a message for member {}, this is {}",
                    envelope.to, self.id
                )));
            }
            let from = MemberId(envelope.from);
            let incarnation = envelope.from_incarnation;
            if incarnation != 0 && checked != Some((from, incarnation)) {
                if self.identity.is_replaced(from, incarnation).await {
                    reached!("metadata: the old disk of a member came back");
                    let reason = format!("member {from} was replaced and has another disk now");
                    return Err(Status::failed_precondition(reason));
                }
                checked = Some((from, incarnation));
            }
            let address = envelope.from_address.clone();
            if address.len() > ADDRESS_BYTES_MAX {
                return Err(Status::invalid_argument("the sender's address is too long"));
            }
            let message = message_from_wire(envelope)
                .map_err(|unknown| Status::invalid_argument(unknown.to_string()))?;
            if self.driver.send(Request::Message { from, address, message }).await.is_err() {
                return Err(Status::unavailable("this member has stopped"));
            }
        }
        Ok(Response::new(Delivered {}))
    }

    async fn greet(&self, call: Call<Greeting>) -> Result<Response<Greeted>, Status> {
        let Greeting { from, to, incarnation, founds, origin } = call.into_inner();
        if from == self.id.0 {
            return Err(Status::already_exists("a member greets itself"));
        }
        if to != 0 && to != self.id.0 {
            let reason = format!("a greeting for member {to}, this is {}", self.id);
            return Err(Status::failed_precondition(reason));
        }
        let members = self.shared.status().membership.members();
        if founds && !members.is_empty() && !members.contains(&MemberId(from)) {
            reached!("metadata: a founder met another group");
            let reason = format!("member {from} does not belong to this group");
            return Err(Status::permission_denied(reason));
        }
        let is_introduced = self.identity.is_introduced().await;
        if founds && origin != self.identity.origin() {
            reached!("metadata: two founders began with different states");
            return Err(match is_introduced {
                true => Status::data_loss("this member's group has run with other metadata"),
                false => Status::aborted("this member began with other metadata"),
            });
        }
        let known = self.identity.get_to_know(MemberId(from), incarnation).await;
        let mut greeted =
            Greeted { other: known.map_err(Status::unavailable)?, ..Greeted::default() };
        if is_introduced {
            (greeted.member, greeted.incarnation) = (self.id.0, self.identity.incarnation());
        }
        Ok(Response::new(greeted))
    }
}
