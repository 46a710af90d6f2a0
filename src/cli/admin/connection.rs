//! Sends requests to the HTTP port of a node and follows redirects.

use std::io::Write;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, Response, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use serde_json::Value;

use crate::access::CredentialSource;
use crate::cli::login::LoginParts;
use crate::frontend::admin::{
    HttpAnswer, exchange_for, exchange_with, read_answer, reason_in, request_for,
};
use crate::runtime::Runtime;

/// Request timeout.
const ANSWER_LIMIT: Duration = Duration::from_secs(70);
const REDIRECTIONS_MAX: usize = 5;

/// The reason an admin command failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum AdminError {
    /// An invalid argument.
    #[error("{0}")]
    Usage(String),
    /// The node did not respond.
    #[error("{url}: {reason}")]
    Unreachable { url: String, reason: String },
    /// The node refused the request.
    #[error("{reason} ({status})")]
    Refused { status: StatusCode, reason: String },
    /// A file could not be read or written, or its content is not valid.
    #[error("{0}")]
    File(String),
    /// The response is not JSON.
    #[error("{url}: unexpected response: {reason}")]
    Unreadable { url: String, reason: String },
}

fn without_scheme(url: &str) -> &str {
    url.strip_prefix("http://").or_else(|| url.strip_prefix("https://")).unwrap_or(url)
}

/// The node that requests are sent to first.
pub(super) struct Connection {
    runtime: Runtime,
    url: String,
    token: Option<CredentialSource>,
}

impl Connection {
    /// Checks the URL without connecting.
    pub(super) fn new(parts: LoginParts) -> Result<Self, AdminError> {
        let LoginParts { address: url, runtime, token, .. } = parts;
        let url = url.trim_end_matches('/');
        let address = without_scheme(url);
        if address.contains('/') || !address.contains(':') {
            return Err(AdminError::Usage(format!("{url}: expected http://host:port")));
        }
        Ok(Self { runtime, url: format!("http://{address}"), token })
    }

    pub(super) async fn pause(&self, time: Duration) {
        self.runtime.clock.sleep(time).await;
    }

    /// Sends a request and returns the JSON response, or null if the body is empty.
    pub(super) async fn send(&self, method: Method, path: &str) -> Result<Value, AdminError> {
        self.send_with(method, path, None).await
    }

    /// Sends a request with a JSON body.
    pub(super) async fn send_with(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Value, AdminError> {
        let (url, answer) = self.request(method, path, body).await?;
        if answer.is_empty() {
            return Ok(Value::Null);
        }
        serde_json::from_slice(&answer)
            .map_err(|error| AdminError::Unreadable { url, reason: error.to_string() })
    }

    /// Sends a request, and returns the response and the node that gave it.
    pub(super) async fn request(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<(String, Bytes), AdminError> {
        let body = Bytes::from(body.map(Value::to_string).unwrap_or_default());
        let (mut http, mut path) = (self.url.clone(), path.to_owned());
        for _ in 0..=REDIRECTIONS_MAX {
            let authorization = self.token.as_ref().and_then(CredentialSource::authorization);
            let (method, body) = (method.clone(), body.clone());
            let authorization = authorization.as_deref();
            let exchange = exchange_for(&self.runtime, method, &http, &path, body, authorization);
            let answer = match self.runtime.clock.timeout(ANSWER_LIMIT, exchange).await {
                Ok(Ok(answer)) => answer,
                Ok(Err(reason)) => return Err(AdminError::Unreachable { url: http, reason }),
                Err(late) => {
                    return Err(AdminError::Unreachable { url: http, reason: late.to_string() });
                }
            };
            if let Some(location) = answer.location.filter(|_| answer.status.is_redirection()) {
                let rest = without_scheme(&location);
                let (host, rest) = rest.split_once('/').unwrap_or((rest, ""));
                (http, path) = (format!("http://{host}"), format!("/{rest}"));
                continue;
            }
            if !answer.status.is_success() {
                let status = answer.status;
                return Err(AdminError::Refused { status, reason: reason_in(&answer.body) });
            }
            return Ok((http, answer.body));
        }
        let reason = format!("more than {REDIRECTIONS_MAX} redirects");
        Err(AdminError::Unreachable { url: self.url.clone(), reason })
    }
}

impl Connection {
    /// Posts a request and writes the response as it arrives. Returns its length.
    pub(super) async fn download(
        &self,
        path: &str,
        mut out: impl Write,
    ) -> Result<u64, AdminError> {
        fn text(error: impl std::fmt::Display) -> String {
            error.to_string()
        }
        let clock = &self.runtime.clock;
        let read = |response: Response<Incoming>| async move {
            if !response.status().is_success() {
                return Ok(Err(read_answer(response).await?));
            }
            let (mut body, mut bytes) = (response.into_body(), 0);
            while let Some(frame) = clock.timeout(ANSWER_LIMIT, body.frame()).await.map_err(text)? {
                let frame = frame.map_err(text)?;
                let Some(data) = frame.data_ref() else { continue };
                out.write_all(data).map_err(text)?;
                bytes += data.len() as u64;
            }
            out.flush().map_err(text)?;
            Ok(Ok(bytes))
        };
        let authorization = self.token.as_ref().and_then(CredentialSource::authorization);
        let request = request_for(Method::POST, Bytes::new(), authorization.as_deref());
        let (runtime, url) = (&self.runtime, &self.url);
        let asking = async { exchange_with(runtime, url, path, request?, read).await };
        match asking.await {
            Ok(Ok(bytes)) => Ok(bytes),
            Ok(Err(HttpAnswer { status, body, .. })) => {
                Err(AdminError::Refused { status, reason: reason_in(&body) })
            }
            Err(reason) => Err(AdminError::Unreachable { url: url.clone(), reason }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_is_read_from_what_is_answered() {
        assert_eq!(reason_in(b"{\"reason\": \"no\"}"), "no");
        assert_eq!(reason_in(b"plain"), "plain");
    }
}
