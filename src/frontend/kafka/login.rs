//! The login of a connection. It is checked again at each request, so it ends when its credentials expire,
//! are revoked or change.

use super::sasl::Mechanism;
use crate::access::scram::{Challenge, Verifier};
use crate::access::{Credentials, Principal};
use crate::broker::Broker;
use crate::domain::WallTime;

/// The state of the exchange of SASL messages.
#[derive(Default)]
pub(super) enum Exchange {
    #[default]
    Idle,
    Begun(Mechanism),
    Challenged(Box<Challenge>),
    /// The client of OAUTHBEARER has to confirm an error before it gets the code.
    Failing,
    /// The connection is closed after the answer.
    Failed,
}

pub(super) enum Proof {
    /// The only message of a mechanism, and the gate's generation when it was last checked.
    Message(Mechanism, String, u64),
    Scram(Verifier),
}

#[derive(Default)]
pub(super) struct Login {
    pub(super) exchange: Exchange,
    /// The result of the last successful exchange.
    pub(super) session: Option<(Principal, Proof)>,
}

impl Login {
    /// Returns the client's role, if it has one now. `transport` counts for a client that does not use SASL.
    pub(super) fn principal(
        &mut self,
        broker: &Broker,
        transport: Credentials<'_>,
        now: WallTime,
    ) -> Option<Principal> {
        let (Exchange::Idle, gate) = (&self.exchange, broker.gate()) else { return None };
        let Some((principal, proof)) = &mut self.session else {
            return gate.authenticate(transport, now).ok();
        };
        match proof {
            Proof::Message(mechanism, message, checked) => {
                let generation = gate.generation();
                if *checked != generation {
                    gate.authenticate_again(principal, mechanism.credentials(message).ok()?, now)
                        .ok()?;
                    *checked = generation;
                }
            }
            Proof::Scram(used) => {
                broker
                    .scram_verifier(principal.role(), used.hash)
                    .filter(|stored| stored == used)?;
            }
        }
        principal.expires.is_none_or(|expires| now < expires).then(|| principal.clone())
    }

    pub(super) const fn has_failed(&self) -> bool {
        matches!(self.exchange, Exchange::Failed)
    }
}
