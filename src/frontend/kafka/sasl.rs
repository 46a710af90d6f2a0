//! The mechanisms of SASL, and the messages of those with one step. Pure.

use crate::access::scram::Hash;
use crate::access::{Credentials, LoginError, read_unverified};

#[derive(Clone, Copy)]
pub(super) enum Mechanism {
    Plain,
    Bearer,
    Scram(Hash),
}

pub(super) const MECHANISMS: [(&str, Mechanism); 4] = [
    ("PLAIN", Mechanism::Plain),
    ("OAUTHBEARER", Mechanism::Bearer),
    ("SCRAM-SHA-256", Mechanism::Scram(Hash::Sha256)),
    ("SCRAM-SHA-512", Mechanism::Scram(Hash::Sha512)),
];

impl Mechanism {
    pub(super) fn credentials(self, message: &str) -> Result<Credentials<'_>, LoginError> {
        let found = match self {
            Self::Plain => of_plain(message),
            Self::Bearer => of_bearer(message),
            Self::Scram(_) => None,
        };
        found.ok_or_else(|| LoginError("a malformed SASL message".to_owned()))
    }
}

/// Reads `[name] NUL name NUL password` (RFC 4616). With a token as the password, the name does not count.
fn of_plain(message: &str) -> Option<Credentials<'_>> {
    let (acts_as, rest) = message.split_once('\0')?;
    let (name, password) =
        rest.split_once('\0').filter(|(name, _)| ["", name].contains(&acts_as))?;
    // Clients of Kafka-on-Pulsar send this prefix.
    let token = password.strip_prefix("token:").unwrap_or(password).trim();
    Some(match read_unverified(token) {
        Ok(_) => Credentials::Token(token),
        Err(_) => Credentials::Password { name, password },
    })
}

/// Reads `n,, SOH auth=Bearer token SOH SOH` (RFC 7628). Only the token says who the client is.
fn of_bearer(message: &str) -> Option<Credentials<'_>> {
    let mut fields = message.strip_prefix("n,")?.split('\x01').skip(1);
    let (scheme, token) = fields.find_map(|field| field.strip_prefix("auth="))?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| Credentials::Token(token.trim()))
}
