//! The object of an operation.

use std::fmt;

use crate::domain::{NamespaceName, TopicName};

/// The object of an operation that needs a right.
#[derive(Clone, Debug)]
pub enum Resource {
    Cluster,
    Tenant(String),
    Namespace(NamespaceName),
    Topic(TopicName),
    Subscription(TopicName, String),
    /// The subscriptions of one name in all topics of a namespace.
    Subscriptions(NamespaceName, String),
}

impl Resource {
    /// Returns the tenant that the object is or belongs to.
    pub fn tenant(&self) -> Option<&str> {
        match self {
            Self::Tenant(name) => Some(name),
            _ => self.namespace().map(|name| name.tenant.as_str()),
        }
    }

    /// Returns the namespace that the object is or belongs to.
    pub fn namespace(&self) -> Option<&NamespaceName> {
        match self {
            Self::Cluster | Self::Tenant(_) => None,
            Self::Namespace(name) | Self::Subscriptions(name, _) => Some(name),
            Self::Topic(name) | Self::Subscription(name, _) => Some(name.namespace()),
        }
    }

    /// Returns the topic that the object is or belongs to.
    pub const fn topic(&self) -> Option<&TopicName> {
        match self {
            Self::Topic(name) | Self::Subscription(name, _) => Some(name),
            _ => None,
        }
    }

    /// Returns the name of the subscription that the object is.
    pub fn subscription(&self) -> Option<&str> {
        match self {
            Self::Subscription(_, name) | Self::Subscriptions(_, name) => Some(name),
            _ => None,
        }
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => formatter.write_str("the cluster"),
            Self::Tenant(name) => write!(formatter, "tenant {name}"),
            Self::Namespace(name) => write!(formatter, "namespace {name}"),
            Self::Topic(name) => write!(formatter, "{name}"),
            Self::Subscription(topic, name) => write!(formatter, "subscription {name} of {topic}"),
            Self::Subscriptions(namespace, name) => {
                write!(formatter, "subscriptions {name} of namespace {namespace}")
            }
        }
    }
}
