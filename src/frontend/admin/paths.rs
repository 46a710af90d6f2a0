//! Extractors of path and query parameters, percent-decoded and validated.

use axum::extract::{FromRequestParts, RawPathParams};
use http::request::Parts;

use super::refusal::Refusal;
use crate::access::Resource;
use crate::domain::{
    BookieId, Domain, EntryId, LedgerId, NamespaceName, Position, TopicName, TransactionId,
};

/// `{tenant}`.
pub(crate) struct TenantPath(pub(crate) String);

/// `{cluster}`.
pub(crate) struct ClusterPath(pub(crate) String);

/// `{broker}`, the `host:port` of its HTTP port.
pub(crate) struct BrokerPath(pub(crate) String);

/// `{bookie}`, 16 hexadecimal digits.
pub(crate) struct BookiePath(pub(crate) BookieId);

/// `{member}`, a number.
pub(crate) struct MemberPath(pub(crate) u64);

/// `{connection}`, a number.
pub(crate) struct ConnectionPath(pub(crate) u64);

/// `{tenant}/{namespace}`.
pub(crate) struct NamespacePath(pub(crate) NamespaceName);

/// `{tenant}/{namespace}/{bundle}`.
pub(crate) struct BundlePath {
    pub(crate) namespace: NamespaceName,
    pub(crate) range: String,
}

/// `{tenant}/{namespace}/{subscription}`.
pub(crate) struct NamespaceSubscriptionPath {
    pub(crate) namespace: NamespaceName,
    pub(crate) subscription: String,
}

/// `{coordinator}/{number}`, the id of a transaction.
pub(crate) struct TransactionPath(pub(crate) TransactionId);

/// `{role}`.
pub(crate) struct RolePath(pub(crate) String);

/// `{tenant}/{namespace}/{topic}` below a domain.
pub(crate) struct TopicPath(pub(crate) TopicName);

/// `{tenant}/{namespace}/{topic}/{subscription}` below a domain.
pub(crate) struct SubscriptionPath {
    pub(crate) topic: TopicName,
    pub(crate) subscription: String,
    /// The parameter after the subscription, if the path has one.
    last: Option<(String, String)>,
}

impl SubscriptionPath {
    /// Returns the parameter after the subscription, which must be a number.
    pub(crate) fn number(&self, name: &str) -> Result<u64, Refusal> {
        let value = self.last.as_ref().filter(|(found, _)| found == name);
        let number = value.and_then(|(_, text)| text.parse().ok());
        number.ok_or_else(|| Refusal::invalid(format!("{name} must be a number")))
    }
}

/// `{tenant}/{namespace}/{topic}/{ledger}/{entry}` below a domain.
pub(crate) struct MessagePath {
    pub(crate) topic: TopicName,
    pub(crate) position: Position,
}

/// `{tenant}/{namespace}/{topic}/schema/{version}`.
pub(crate) struct SchemaPath {
    pub(crate) topic: TopicName,
    pub(crate) version: u64,
}

/// The query string, with flags such as `force`.
pub(crate) struct Query(String);

impl Query {
    /// Returns whether `name=true`, or `name` alone, is present.
    pub(crate) fn flag(&self, name: &str) -> bool {
        self.0.split('&').any(|pair| match pair.split_once('=') {
            Some((key, value)) => key == name && value.eq_ignore_ascii_case("true"),
            None => pair == name,
        })
    }

    /// Returns the raw value of `name`.
    pub(crate) fn value(&self, name: &str) -> Option<&str> {
        self.values(name).next()
    }

    /// Returns the raw values of a parameter that may be repeated.
    pub(crate) fn values<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a str> {
        let pairs = self.0.split('&').filter_map(|pair| pair.split_once('='));
        pairs.filter_map(move |(key, value)| (key == name).then_some(value))
    }

    /// Returns the value of `name`, which must be a number if it is present.
    pub(crate) fn number(&self, name: &str) -> Result<Option<usize>, Refusal> {
        let wrong = |_| Refusal::invalid(format!("{name} must be a number"));
        self.value(name).map(str::parse).transpose().map_err(wrong)
    }

    /// Returns the value of `name`, which must be `ledger:entry` if it is present.
    pub(crate) fn position(&self, name: &str) -> Result<Option<Position>, Refusal> {
        let Some(text) = self.value(name) else { return Ok(None) };
        let parsed = text.split_once(':').and_then(|(ledger, entry)| {
            Some(Position::new(LedgerId(ledger.parse().ok()?), EntryId(entry.parse().ok()?)))
        });
        let wrong = || Refusal::invalid(format!("{name} must be ledger:entry"));
        parsed.map(Some).ok_or_else(wrong)
    }
}

/// Returns the innermost object that a path names.
pub(crate) async fn resource(parts: &mut Parts) -> Result<Resource, Refusal> {
    let named = Named::of(parts, &()).await?;
    let Ok(tenant) = named.get("tenant") else { return Ok(Resource::Cluster) };
    if named.get("namespace").is_err() {
        return Ok(Resource::Tenant(tenant.to_owned()));
    }
    if named.get("topic").is_err() {
        let namespace = named.namespace()?;
        return Ok(match named.get("subscription") {
            Ok(name) => Resource::Subscriptions(namespace, name.to_owned()),
            Err(_) => Resource::Namespace(namespace),
        });
    }
    let topic = named.topic(parts)?;
    Ok(match named.get("subscription") {
        Ok(name) => Resource::Subscription(topic, name.to_owned()),
        Err(_) => Resource::Topic(topic),
    })
}

struct Named(RawPathParams);

impl Named {
    async fn of<S: Send + Sync>(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        RawPathParams::from_request_parts(parts, state)
            .await
            .map(Self)
            .map_err(|error| Refusal::invalid(error.to_string()))
    }

    fn get(&self, name: &str) -> Result<&str, Refusal> {
        let found = self.0.iter().find_map(|(key, value)| (key == name).then_some(value));
        found.ok_or_else(|| Refusal::missing(format!("the path has no {name}")))
    }

    fn namespace(&self) -> Result<NamespaceName, Refusal> {
        let text = format!("{}/{}", self.get("tenant")?, self.get("namespace")?);
        Ok(NamespaceName::parse(&text)?)
    }

    fn topic(&self, parts: &Parts) -> Result<TopicName, Refusal> {
        let domain = match parts.extensions.get::<Domain>() {
            Some(domain) => *domain,
            None => domain_of(self.get("domain")?)?,
        };
        Ok(TopicName::new(domain, self.namespace()?, self.get("topic")?)?)
    }
}

fn domain_of(text: &str) -> Result<Domain, Refusal> {
    [Domain::Persistent, Domain::NonPersistent]
        .into_iter()
        .find(|domain| domain.as_str() == text)
        .ok_or_else(|| Refusal::missing("a domain is persistent or non-persistent"))
}

impl<S: Send + Sync> FromRequestParts<S> for TenantPath {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        Ok(Self(Named::of(parts, state).await?.get("tenant")?.to_owned()))
    }
}

impl<S: Send + Sync> FromRequestParts<S> for BookiePath {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        let named = Named::of(parts, state).await?;
        let text = named.get("bookie")?;
        let id = u64::from_str_radix(text, 16).ok().filter(|_| text.len() == 16);
        let wrong = || Refusal::invalid("a bookie is named by 16 hexadecimal digits");
        Ok(Self(BookieId(id.ok_or_else(wrong)?)))
    }
}

impl<S: Send + Sync> FromRequestParts<S> for MemberPath {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        let named = Named::of(parts, state).await?;
        let id = named.get("member")?.parse().ok().filter(|id| *id > 0);
        let wrong = || Refusal::invalid("a member is named by a number above 0");
        Ok(Self(id.ok_or_else(wrong)?))
    }
}

impl<S: Send + Sync> FromRequestParts<S> for ConnectionPath {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        let named = Named::of(parts, state).await?;
        let wrong = |_| Refusal::invalid("a connection is named by a number");
        named.get("connection")?.parse().map(Self).map_err(wrong)
    }
}

impl<S: Send + Sync> FromRequestParts<S> for ClusterPath {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        Ok(Self(Named::of(parts, state).await?.get("cluster")?.to_owned()))
    }
}

impl<S: Send + Sync> FromRequestParts<S> for BrokerPath {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        Ok(Self(Named::of(parts, state).await?.get("broker")?.to_owned()))
    }
}

impl<S: Send + Sync> FromRequestParts<S> for NamespacePath {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        Named::of(parts, state).await?.namespace().map(Self)
    }
}

impl<S: Send + Sync> FromRequestParts<S> for BundlePath {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        let named = Named::of(parts, state).await?;
        Ok(Self { namespace: named.namespace()?, range: named.get("bundle")?.to_owned() })
    }
}

impl<S: Send + Sync> FromRequestParts<S> for NamespaceSubscriptionPath {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        let named = Named::of(parts, state).await?;
        let subscription = named.get("subscription")?.to_owned();
        Ok(Self { namespace: named.namespace()?, subscription })
    }
}

impl<S: Send + Sync> FromRequestParts<S> for TransactionPath {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        let named = Named::of(parts, state).await?;
        let number = |name| {
            let wrong = |_| Refusal::invalid("a transaction is named by two numbers");
            named.get(name)?.parse().map_err(wrong)
        };
        Ok(Self(TransactionId::new(number("coordinator")?, number("number")?)))
    }
}

impl<S: Send + Sync> FromRequestParts<S> for RolePath {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        Ok(Self(Named::of(parts, state).await?.get("role")?.to_owned()))
    }
}

impl<S: Send + Sync> FromRequestParts<S> for TopicPath {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        Named::of(parts, state).await?.topic(parts).map(Self)
    }
}

impl<S: Send + Sync> FromRequestParts<S> for SubscriptionPath {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        let named = Named::of(parts, state).await?;
        let subscription = named.get("subscription")?.to_owned();
        let last = named.0.iter().last().filter(|(name, _)| *name != "subscription");
        let last = last.map(|(name, value)| (name.to_owned(), value.to_owned()));
        Ok(Self { topic: named.topic(parts)?, subscription, last })
    }
}

impl<S: Send + Sync> FromRequestParts<S> for MessagePath {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        let named = Named::of(parts, state).await?;
        let wrong = || Refusal::invalid("a message is named by two numbers");
        let ledger = named.get("ledger")?.parse().map_err(|_| wrong())?;
        let entry = named.get("entry")?.parse().map_err(|_| wrong())?;
        let position = Position::new(LedgerId(ledger), EntryId(entry));
        Ok(Self { topic: named.topic(parts)?, position })
    }
}

impl<S: Send + Sync> FromRequestParts<S> for SchemaPath {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        let named = Named::of(parts, state).await?;
        let wrong = |_| Refusal::invalid("a schema version is a number");
        let version = named.get("version")?.parse().map_err(wrong)?;
        Ok(Self { topic: named.topic(parts)?, version })
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Query {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, Refusal> {
        Ok(Self(parts.uri.query().unwrap_or_default().to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_read_from_any_place() {
        let query = Query("a=1&force=true&deleteSchema".to_owned());
        assert!(query.flag("force"));
        assert!(query.flag("deleteSchema"));
        assert!(!query.flag("a"));
        assert!(!Query("force=false".to_owned()).flag("force"));
        assert_eq!(query.value("a"), Some("1"));
        assert!(matches!((query.number("a"), query.number("none")), (Ok(Some(1)), Ok(None))));
        let at = Query("after=3:-1&before=3".to_owned());
        assert_eq!(
            at.position("after").ok().flatten().map(|at| at.to_string()).as_deref(),
            Some("3:-1")
        );
        assert!(at.position("before").is_err());
    }
}
