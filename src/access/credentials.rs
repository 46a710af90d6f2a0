//! Credentials as clients send them.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::runtime::PeerCertificate;

/// Credentials of one kind.
#[derive(Clone, Copy, Debug)]
pub enum Credentials<'a> {
    /// A JSON Web Token.
    Token(&'a str),
    Password {
        name: &'a str,
        password: &'a str,
    },
    /// A client certificate that TLS has verified.
    Certificate(&'a PeerCertificate),
    Nothing,
}

impl<'a> Credentials<'a> {
    /// Returns the credentials of an HTTP or gRPC request. The header wins.
    pub fn of_request(
        header: Option<&'a Authorization>,
        certificate: Option<&'a PeerCertificate>,
    ) -> Result<Self, LoginError> {
        match header {
            Some(Authorization::Bearer(token)) => Ok(Self::Token(token)),
            Some(Authorization::Basic(text)) => Self::password(text),
            None => Ok(certificate.map_or(Self::Nothing, Self::Certificate)),
        }
    }

    /// Parses `name:password`.
    pub fn password(text: &'a str) -> Result<Self, LoginError> {
        let malformed = || LoginError("a password is sent as name:password".to_owned());
        let (name, password) = text.split_once(':').ok_or_else(malformed)?;
        Ok(Self::Password { name, password })
    }
}

/// The content of a header `Authorization`.
#[derive(Clone)]
pub enum Authorization {
    Bearer(String),
    /// `name:password`.
    Basic(String),
}

impl Authorization {
    pub fn parse(header: &[u8]) -> Result<Self, LoginError> {
        let parts = std::str::from_utf8(header).ok().and_then(|header| header.split_once(' '));
        match parts.ok_or_else(|| LoginError("a malformed header".to_owned()))? {
            (scheme, token) if scheme.eq_ignore_ascii_case("bearer") => {
                Ok(Self::Bearer(token.trim().to_owned()))
            }
            (scheme, encoded) if scheme.eq_ignore_ascii_case("basic") => {
                let decoded = BASE64.decode(encoded.trim()).ok();
                let text = decoded.and_then(|decoded| String::from_utf8(decoded).ok());
                text.map(Self::Basic).ok_or_else(|| LoginError("an unreadable password".to_owned()))
            }
            (scheme, _) => Err(LoginError(format!("unknown scheme {scheme}"))),
        }
    }

    /// Returns the value of the header.
    pub fn header(&self) -> String {
        match self {
            Self::Bearer(token) => format!("Bearer {token}"),
            Self::Basic(text) => format!("Basic {}", BASE64.encode(text)),
        }
    }
}

/// The reason credentials were refused, for the node's log. Clients are only told that they were.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct LoginError(pub String);
