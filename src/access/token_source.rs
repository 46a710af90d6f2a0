//! The source of a client's credentials.

use std::fmt;
use std::sync::Arc;

use super::Authorization;

/// A source of credentials, usually tokens. Asked for each connection, and when a server wants fresh ones.
#[derive(Clone)]
pub enum CredentialSource {
    Token(Arc<dyn Fn() -> Option<String> + Send + Sync>),
    /// `name:password`.
    Password(String),
    /// The certificate with which the client connects.
    Certificate,
}

impl CredentialSource {
    pub fn new(read: impl Fn() -> Option<String> + Send + Sync + 'static) -> Self {
        Self::Token(Arc::new(read))
    }

    /// Returns Pulsar's name of the method and its data, if there are credentials at present.
    pub fn for_pulsar(&self) -> Option<(&'static str, String)> {
        match self {
            Self::Token(read) => Some(("token", read()?)),
            Self::Password(text) => Some(("basic", text.clone())),
            Self::Certificate => Some(("tls", String::new())),
        }
    }

    /// Returns the value of the header `Authorization`.
    pub fn authorization(&self) -> Option<String> {
        match self {
            Self::Token(read) => Some(Authorization::Bearer(read()?).header()),
            Self::Password(text) => Some(Authorization::Basic(text.clone()).header()),
            Self::Certificate => None,
        }
    }
}

impl fmt::Debug for CredentialSource {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("CredentialSource")
    }
}
