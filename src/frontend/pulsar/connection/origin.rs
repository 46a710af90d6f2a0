//! The client behind a tunnel, as the broker that it is connected to describes it to the other one.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Connection;
use crate::access::{Credentials, Gate, LoginError};
use crate::domain::WallTime;
use crate::pulsar_protocol::proto;
use crate::reached;
use crate::runtime::PeerCertificate;

/// The authentication method that marks a description in CONNECT.
const METHOD: &str = "seawall-tunnel";
/// The beginning of the purpose of tokens that contain a description.
const PURPOSE: &str = "tunnel ";

#[derive(Serialize, Deserialize)]
pub(super) struct Origin {
    /// The client's `host:port`.
    address: String,
    /// The certificate that the client has proven to own.
    pub(super) certificate: Option<PeerCertificate>,
}

impl Origin {
    /// Returns the text for another broker. With access control it is signed by the cluster's key, which is
    /// missing while this broker starts.
    fn write(&self, gate: &Gate, now: WallTime) -> Option<String> {
        let text = format!("{PURPOSE}{}", serde_json::to_string(self).ok()?);
        if gate.is_enabled() { gate.node_token(&text, now) } else { Some(text) }
    }

    fn read(text: &str, gate: &Gate, now: WallTime) -> Result<Self, LoginError> {
        let node;
        let text = if gate.is_enabled() {
            node = gate.authenticate(Credentials::Token(text), now)?;
            node.purpose().unwrap_or_default()
        } else {
            text
        };
        let json = text.strip_prefix(PURPOSE);
        json.and_then(|json| serde_json::from_str(json).ok())
            .ok_or_else(|| LoginError("no broker has described this client".to_owned()))
    }
}

impl Connection {
    /// Adds a description of this client to its CONNECT.
    pub(in crate::frontend::pulsar) fn describe(
        &self,
        command: &mut proto::CommandConnect,
    ) -> Option<()> {
        let certificate = self.certificate.as_ref().and_then(|place| place.get()).cloned();
        let origin = Origin { address: self.facts().address, certificate };
        let text = origin.write(self.broker.gate(), self.runtime.clock.wall())?;
        command.original_auth_method = Some(METHOD.to_owned());
        command.original_auth_data = Some(text);
        Some(())
    }

    /// Returns whether another broker passes this client on.
    pub(in crate::frontend::pulsar) fn is_passed_on(&self) -> bool {
        self.origin.get().is_some()
    }

    /// Notes the client that another broker describes, if the connection comes from one.
    pub(in crate::frontend::pulsar) fn note_origin(
        self: &Arc<Self>,
        command: &proto::CommandConnect,
    ) -> Result<(), LoginError> {
        if command.original_auth_method() != METHOD {
            return Ok(());
        }
        let (gate, now) = (self.broker.gate(), self.runtime.clock.wall());
        let origin = Origin::read(command.original_auth_data(), gate, now)?;
        reached!("pulsar tunnel: a client of another broker");
        self.facts.lock().address.clone_from(&origin.address);
        // CONNECT comes once.
        let _ = self.origin.set(origin);
        Ok(())
    }
}
