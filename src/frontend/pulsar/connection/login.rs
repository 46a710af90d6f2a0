//! The login of a connection: whom the client has proven to be, and until when.

use std::time::Duration;

use bytes::Bytes;

use super::{Connection, ConnectionEnd, OpenConsumer};
use crate::access::{
    Credentials, Denied, LoginError, PURPOSE_TRANSACTIONS, Principal, Resource, Right,
};
use crate::pulsar_protocol::{Command, proto};
use crate::reached;

/// The time before the end of its credentials at which a client is asked for new ones.
const CHALLENGE_LEAD: Duration = Duration::from_secs(30);
/// A client with less time left is not asked again.
const CHALLENGE_MIN: Duration = Duration::from_secs(2);
/// The challenge by which clients know that they should send fresh credentials.
const REFRESH: &[u8] = b"PulsarAuthRefresh";

/// Credentials as a client sent them.
#[derive(Clone, Debug, Default)]
pub(in crate::frontend::pulsar) struct Sent {
    pub(in crate::frontend::pulsar) method: String,
    pub(in crate::frontend::pulsar) data: Bytes,
}

pub(super) struct Login {
    principal: Principal,
    sent: Sent,
    /// The gate's generation when the credentials were checked.
    generation: u64,
    /// True if the client can be asked for new credentials.
    can_refresh: bool,
    is_challenged: bool,
}

impl Default for Login {
    /// Returns the login of a client that has not sent anything yet.
    fn default() -> Self {
        Self {
            principal: Principal::nobody(),
            sent: Sent::default(),
            generation: 0,
            can_refresh: false,
            is_challenged: false,
        }
    }
}

/// Fails for the token of another node, unless it is good for this protocol.
fn of_client(principal: Principal) -> Result<Principal, LoginError> {
    match principal.purpose() {
        None | Some(PURPOSE_TRANSACTIONS) => Ok(principal),
        Some(_) => Err(LoginError("a node's token for another purpose".to_owned())),
    }
}

impl Connection {
    /// Checks credentials and logs the client in.
    pub(in crate::frontend::pulsar) async fn log_in(
        &self,
        sent: Sent,
        can_refresh: bool,
    ) -> Result<(), LoginError> {
        let gate = self.broker.gate();
        let generation = gate.generation();
        let proven = gate.log_in(self.credentials(&sent)?, &self.runtime.clock).await?;
        let principal = of_client(proven)?;
        let mut login = self.login.lock();
        *login = Login { principal, sent, generation, can_refresh, is_challenged: false };
        Ok(())
    }

    /// Takes new credentials of a client that was asked for them. The role must stay the same: producers
    /// and consumers were opened with it.
    pub(in crate::frontend::pulsar) async fn refresh(
        &self,
        sent: Sent,
    ) -> Result<(), ConnectionEnd> {
        // A relay passes on the answer to the challenge of its own broker.
        if !self.login.lock().is_challenged && !self.is_passed_on() {
            return Err(ConnectionEnd::Violation("an AUTH_RESPONSE without a challenge"));
        }
        let role = self.principal().role().to_owned();
        let renewed = self.log_in(sent, true).await;
        renewed.map_err(|error| ConnectionEnd::LoggedOut(error.to_string()))?;
        if self.principal().role() != role {
            return Err(ConnectionEnd::LoggedOut("the new credentials are of another role".into()));
        }
        reached!("pulsar login: credentials renewed");
        Ok(())
    }

    fn credentials<'a>(&'a self, sent: &'a Sent) -> Result<Credentials<'a>, LoginError> {
        let text = std::str::from_utf8(&sent.data);
        let text = text.map_err(|_| LoginError("credentials that are no text".to_owned()));
        let certificate = match self.origin.get() {
            Some(origin) => origin.certificate.as_ref(),
            None => self.certificate.as_ref().and_then(|place| place.get()),
        };
        Ok(match sent.method.as_str() {
            "token" => Credentials::Token(text?.trim()),
            "basic" => Credentials::password(text?)?,
            "tls" => match certificate {
                Some(certificate) => Credentials::Certificate(certificate),
                None => return Err(LoginError("no client certificate".to_owned())),
            },
            // Unknown methods count as none, as in Pulsar: the anonymous role decides.
            _ => Credentials::Nothing,
        })
    }

    pub(in crate::frontend::pulsar) fn principal(&self) -> Principal {
        self.login.lock().principal.clone()
    }

    /// Fails if the client may not perform an operation, and writes that to the audit log.
    pub(in crate::frontend::pulsar) fn authorize(
        &self,
        operation: &str,
        right: Right,
        resource: &Resource,
    ) -> Result<(), Denied> {
        let principal = self.principal();
        self.broker.authorize(&principal, right, resource).inspect_err(|denied| {
            self.audit_refusal(operation, &resource.to_string(), denied);
        })
    }

    /// Writes to the audit log that the client may not do something.
    pub(in crate::frontend::pulsar) fn audit_refusal(
        &self,
        operation: &str,
        resource: &str,
        denied: &Denied,
    ) {
        let (principal, address) = (self.principal(), self.facts().address);
        let (who, now) = ((principal.role(), &*address), self.runtime.clock.now());
        self.broker.gate().audit(now, who, operation, resource, Err(denied));
    }

    /// Returns the time until the login needs attention, if its credentials expire.
    pub(super) fn login_rest(&self) -> Option<Duration> {
        let login = self.login.lock();
        let now = self.runtime.clock.wall();
        let rest = Duration::from_millis(login.principal.expires?.0.saturating_sub(now.0));
        let is_asked = login.can_refresh && !login.is_challenged && rest >= CHALLENGE_MIN;
        Some(if is_asked { rest - CHALLENGE_LEAD.min(rest / 2) } else { rest })
    }

    /// Asks the client for new credentials, or ends the connection if the old ones have expired.
    pub(super) fn attend_login(&self) -> Result<(), ConnectionEnd> {
        let mut login = self.login.lock();
        let now = self.runtime.clock.wall();
        if login.principal.expires.is_some_and(|expires| expires <= now) {
            reached!("pulsar login: credentials expired");
            return Err(ConnectionEnd::LoggedOut("its credentials have expired".to_owned()));
        }
        if login.can_refresh && !login.is_challenged {
            login.is_challenged = true;
            self.answer(&Command::AuthChallenge(proto::CommandAuthChallenge {
                server_version: None,
                challenge: Some(proto::AuthData {
                    auth_method_name: Some(login.sent.method.clone()),
                    auth_data: Some(Bytes::from_static(REFRESH)),
                }),
                protocol_version: None,
            }));
        }
        Ok(())
    }

    /// Ends the connection if its credentials, or the rights of a producer or consumer, were revoked. The
    /// client connects again and is told which of its requests are refused.
    pub(super) fn check_rights(&self) -> Result<(), ConnectionEnd> {
        let gate = self.broker.gate();
        if !gate.is_enabled() {
            return Ok(());
        }
        let revoked = |reason: String| {
            reached!("pulsar login: rights revoked while connected");
            ConnectionEnd::LoggedOut(reason)
        };
        let generation = gate.generation();
        let old = self.login.lock().generation;
        if old != generation {
            let (sent, principal) = {
                let login = self.login.lock();
                (login.sent.clone(), login.principal.clone())
            };
            let now = self.runtime.clock.wall();
            let again = self.credentials(&sent).and_then(|credentials| {
                of_client(gate.authenticate_again(&principal, credentials, now)?)
            });
            again.map_err(|error| revoked(error.to_string()))?;
            self.login.lock().generation = generation;
        }
        let producers = self.handles.producers().opened();
        for open in producers {
            let topic = Resource::Topic(open.producer.topic().clone());
            let allowed = self.authorize("Producer", Right::Produce, &topic);
            allowed.map_err(|denied| revoked(denied.to_string()))?;
        }
        let consumers = self.handles.consumers().opened();
        for OpenConsumer { consumer, .. } in consumers {
            let (topic, name) = (consumer.topic().clone(), consumer.subscription().to_owned());
            let subscription = Resource::Subscription(topic, name);
            let allowed = self.authorize("Subscribe", Right::Consume, &subscription);
            allowed.map_err(|denied| revoked(denied.to_string()))?;
        }
        Ok(())
    }
}
