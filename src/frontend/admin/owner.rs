//! Routing of requests about a topic to the broker that owns it. Other brokers answer 307 with the
//! owner's URL, as Pulsar does.

use std::convert::Infallible;
use std::sync::Arc;

use axum::extract::FromRequestParts;
use bytes::Bytes;
use http::Method;
use http::header::HOST;
use http::request::Parts;
use http::uri::Authority;

use super::cluster::broker_id;
use super::connection::Reached;
use super::pass_on::PassedOn;
use super::paths::Query;
use super::refusal::Refusal;
use super::{AdminState, AdvertisedAddresses, peer};
use crate::broker::{BrokerAddresses, Lookup};
use crate::domain::TopicName;

/// The target of a request and the address it arrived at, from which redirections are built.
pub(crate) struct RequestTarget {
    path: String,
    query: String,
    authoritative: bool,
    local: Option<Arc<str>>,
    /// The host that the client has asked for.
    host: Option<Authority>,
    /// The request came over TLS.
    is_encrypted: bool,
}

impl<S: Send + Sync> FromRequestParts<S> for RequestTarget {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, Infallible> {
        let reached = parts.extensions.get::<Reached>();
        let uri = reached.map_or(&parts.uri, |reached| &reached.uri);
        let query = uri.query().unwrap_or_default();
        let pairs = query.split('&').filter(|pair| !pair.is_empty());
        let (flags, rest): (Vec<_>, Vec<_>) =
            pairs.partition(|pair| pair.split('=').next() == Some("authoritative"));
        Ok(Self {
            path: uri.path().to_owned(),
            query: rest.join("&"),
            authoritative: flags.iter().any(|flag| flag.ends_with("=true")),
            local: reached.map(|reached| Arc::clone(&reached.local)),
            host: parts.headers.get(HOST).and_then(|host| host.as_bytes().try_into().ok()),
            // This node follows the redirection itself, without TLS.
            is_encrypted: reached.is_some_and(|reached| reached.certificate.is_some())
                && parts.extensions.get::<PassedOn>().is_none(),
        })
    }
}

impl RequestTarget {
    /// Returns a redirection of this request to another broker.
    fn at(&self, broker: &BrokerAddresses, authoritative: bool) -> Refusal {
        let Self { path, query, .. } = self;
        let encrypted = broker.http_tls.as_ref().filter(|_| self.is_encrypted);
        let http = encrypted.unwrap_or(&broker.http);
        let joint = if query.is_empty() { "" } else { "&" };
        Refusal::elsewhere(format!("{http}{path}?{query}{joint}authoritative={authoritative}"))
    }

    /// Returns a redirection unless this broker owns the topic or takes ownership now.
    pub(crate) async fn require_owner(
        &self,
        state: &AdminState,
        name: &TopicName,
    ) -> Result<(), Refusal> {
        match state.broker()?.locate(name, self.authoritative).await? {
            Lookup::Local => Ok(()),
            Lookup::Remote(owner) => Err(self.at(&owner, false)),
            Lookup::Redirect(candidate) => Err(self.at(&candidate, true)),
        }
    }

    /// Returns a redirection if the request names another broker in its query.
    pub(super) async fn require_broker(
        &self,
        state: &AdminState,
        query: &Query,
    ) -> Result<(), Refusal> {
        let Some(named) = query.value("broker") else { return Ok(()) };
        if broker_id(&state.addresses()?.http) == named {
            return Ok(());
        }
        let brokers = state.broker()?.brokers().await?;
        let found = brokers.iter().find(|broker| broker_id(&broker.addresses.http) == named);
        let missing = || Refusal::missing(format!("there is no broker {named}"));
        Err(self.at(&found.ok_or_else(missing)?.addresses, false))
    }

    /// Returns the broker of a topic, or a redirection to the broker that should take it. With tunnels
    /// its Pulsar URLs lead to the host that the client has reached, which relays its commands.
    pub(crate) async fn locate(
        &self,
        state: &Arc<AdminState>,
        name: &TopicName,
    ) -> Result<BrokerAddresses, Refusal> {
        let own = state.addresses()?;
        let relay = self.host.as_ref().filter(|_| state.config.tunnel);
        let owner = match state.broker()?.locate(name, self.authoritative).await? {
            Lookup::Local => {
                let local = self.local.as_ref().filter(|_| own.is_guess);
                at_host(own, local.and_then(|local| Some(local.rsplit_once(':')?.0)))
            }
            Lookup::Remote(owner) => owner,
            Lookup::Redirect(candidate) if relay.is_some() && !self.authoritative => {
                let path = format!("{}?authoritative=true", self.path);
                peer::ask(state, Method::GET, &candidate.http, &path, Bytes::new()).await?;
                candidate
            }
            Lookup::Redirect(candidate) => return Err(self.at(&candidate, true)),
        };
        let Some(relay) = relay else { return Ok(owner) };
        let BrokerAddresses { pulsar, pulsar_tls, .. } = at_host(own, Some(relay.host()));
        Ok(BrokerAddresses { pulsar, pulsar_tls, ..owner })
    }
}

/// Returns this broker's addresses, with another host if there is one.
fn at_host(addresses: &AdvertisedAddresses, host: Option<&str>) -> BrokerAddresses {
    let AdvertisedAddresses { pulsar, http, pulsar_tls, http_tls, .. } = addresses;
    let changed = |url: &String| {
        let Some(host) = host else { return url.clone() };
        let (scheme, _) = url.split_once("://").unwrap_or_default();
        let port = url.rsplit(':').next().unwrap_or_default();
        format!("{scheme}://{host}:{port}")
    };
    // No HTTP response contains the other ports.
    BrokerAddresses {
        pulsar: changed(pulsar),
        http: changed(http),
        pulsar_tls: pulsar_tls.as_ref().map(changed),
        http_tls: http_tls.as_ref().map(changed),
        ..BrokerAddresses::default()
    }
}
