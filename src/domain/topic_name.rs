//! Topic names: `persistent://tenant/namespace/topic[-partition-N]`.

use std::sync::Arc;

/// The longest accepted topic name, in bytes of the full form.
pub const TOPIC_NAME_BYTES_MAX: usize = 1024;

const PARTITION_SUFFIX: &str = "-partition-";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Domain {
    /// Messages are stored in ledgers.
    Persistent,
    /// Messages are delivered to connected consumers only and never stored.
    NonPersistent,
}

impl Domain {
    pub const ALL: [Self; 2] = [Self::Persistent, Self::NonPersistent];

    /// Returns the scheme in front of `://`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Persistent => "persistent",
            Self::NonPersistent => "non-persistent",
        }
    }
}

/// A namespace: `tenant/namespace`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NamespaceName {
    pub tenant: String,
    pub namespace: String,
}

impl NamespaceName {
    /// Returns `public/default`, the namespace of short topic names, which always exists.
    pub fn public_default() -> Self {
        Self { tenant: "public".to_owned(), namespace: "default".to_owned() }
    }

    /// Returns whether this is the namespace of the topics that brokers need themselves.
    pub fn is_system(&self) -> bool {
        self.tenant == "pulsar" && self.namespace == "system"
    }

    pub fn parse(text: &str) -> Result<Self, TopicNameError> {
        let (tenant, namespace) = text
            .split_once('/')
            .ok_or_else(|| TopicNameError::new(text, "a namespace is tenant/namespace"))?;
        check_part(text, tenant, "tenant")?;
        check_part(text, namespace, "namespace")?;
        Ok(Self { tenant: tenant.to_owned(), namespace: namespace.to_owned() })
    }
}

impl std::fmt::Display for NamespaceName {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}/{}", self.tenant, self.namespace)
    }
}

/// The reason why a name is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid topic name {name:?}: {reason}")]
pub struct TopicNameError {
    /// The name given, cut to a printable length.
    pub name: String,
    pub reason: &'static str,
}

impl TopicNameError {
    fn new(name: &str, reason: &'static str) -> Self {
        Self { name: name.chars().take(128).collect(), reason }
    }
}

/// A topic, or one partition of a partitioned topic. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicName(Arc<Parts>);

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Parts {
    domain: Domain,
    namespace: NamespaceName,
    local: String,
}

impl TopicName {
    pub fn new(
        domain: Domain,
        namespace: NamespaceName,
        local: &str,
    ) -> Result<Self, TopicNameError> {
        check_local(local, local)?;
        // The lengths of `://` and both slashes.
        let separators = 5;
        let length =
            [domain.as_str(), &namespace.tenant, &namespace.namespace, local].map(str::len);
        if length.iter().sum::<usize>() + separators > TOPIC_NAME_BYTES_MAX {
            return Err(TopicNameError::new(local, "longer than 1024 bytes"));
        }
        Ok(Self(Arc::new(Parts { domain, namespace, local: local.to_owned() })))
    }

    /// Parses the full form and the two short forms `topic` (in `public/default`) and
    /// `tenant/namespace/topic`.
    pub fn parse(text: &str) -> Result<Self, TopicNameError> {
        if text.len() > TOPIC_NAME_BYTES_MAX {
            return Err(TopicNameError::new(text, "longer than 1024 bytes"));
        }
        let (domain, rest) = match text.split_once("://") {
            Some(("persistent", rest)) => (Domain::Persistent, rest),
            Some(("non-persistent", rest)) => (Domain::NonPersistent, rest),
            Some(_) => {
                return Err(TopicNameError::new(
                    text,
                    "the part before :// is persistent or non-persistent",
                ));
            }
            None if text.contains('/') => (Domain::Persistent, text),
            None => return Self::new(Domain::Persistent, NamespaceName::public_default(), text),
        };
        let mut parts = rest.splitn(3, '/');
        let (Some(tenant), Some(namespace), Some(local)) =
            (parts.next(), parts.next(), parts.next())
        else {
            return Err(TopicNameError::new(text, "a topic is tenant/namespace/topic"));
        };
        check_part(text, tenant, "tenant")?;
        check_part(text, namespace, "namespace")?;
        check_local(text, local)?;
        let namespace =
            NamespaceName { tenant: tenant.to_owned(), namespace: namespace.to_owned() };
        Self::new(domain, namespace, local)
    }

    pub fn domain(&self) -> Domain {
        self.0.domain
    }

    pub fn namespace(&self) -> &NamespaceName {
        &self.0.namespace
    }

    /// Returns the part after the namespace, including the partition suffix.
    pub fn local(&self) -> &str {
        &self.0.local
    }

    /// Returns the partition's index if this is the name of a partition.
    pub fn partition(&self) -> Option<u32> {
        let (base, index) = self.local().rsplit_once(PARTITION_SUFFIX)?;
        if base.is_empty() {
            return None;
        }
        // `parse` alone would accept "+1" and "01", which are part of ordinary names.
        let parsed: u32 = index.parse().ok()?;
        (parsed.to_string() == index).then_some(parsed)
    }

    /// Returns the partitioned topic of a partition; returns any other topic unchanged.
    pub fn partitioned(&self) -> Self {
        match self.partition() {
            Some(_) => {
                let base = self.local().rsplit_once(PARTITION_SUFFIX).map_or("", |(base, _)| base);
                self.with_local(base.to_owned())
            }
            None => self.clone(),
        }
    }

    /// Returns the name of partition `index` of this topic.
    pub fn with_partition(&self, index: u32) -> Self {
        self.with_local(format!("{}{PARTITION_SUFFIX}{index}", self.local()))
    }

    fn with_local(&self, local: String) -> Self {
        Self(Arc::new(Parts { domain: self.domain(), namespace: self.namespace().clone(), local }))
    }
}

impl std::fmt::Display for TopicName {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}://{}/{}", self.domain().as_str(), self.namespace(), self.local())
    }
}

fn check_part(name: &str, part: &str, what: &'static str) -> Result<(), TopicNameError> {
    let legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '=' | ':' | '.');
    if part.is_empty() || !part.chars().all(legal) {
        return Err(TopicNameError::new(
            name,
            match what {
                "tenant" => "a tenant is letters, digits and -=:._ and not empty",
                _ => "a namespace is letters, digits and -=:._ and not empty",
            },
        ));
    }
    Ok(())
}

fn check_local(name: &str, local: &str) -> Result<(), TopicNameError> {
    if local.is_empty() {
        return Err(TopicNameError::new(name, "the topic part is empty"));
    }
    if local.contains('/') {
        return Err(TopicNameError::new(name, "the topic part contains a slash"));
    }
    if local.chars().any(char::is_control) {
        return Err(TopicNameError::new(name, "the topic part contains a control character"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_and_full_forms_name_the_same_topic() {
        let full = TopicName::parse("persistent://public/default/t").unwrap();
        assert_eq!(TopicName::parse("t").unwrap(), full);
        assert_eq!(TopicName::parse("public/default/t").unwrap(), full);
        assert_eq!(full.to_string(), "persistent://public/default/t");
    }

    #[test]
    fn partition_suffix_is_exact() {
        assert_eq!(TopicName::parse("t-partition-3").unwrap().partition(), Some(3));
        for ordinary in
            ["-partition-1", "t-partition-", "t-partition-x", "t-partition-+1", "t-partition-01"]
        {
            assert_eq!(TopicName::parse(ordinary).unwrap().partition(), None, "{ordinary}");
        }
        let base = TopicName::parse("t").unwrap();
        assert_eq!(base.with_partition(3).partitioned(), base);
    }

    #[test]
    fn the_full_form_is_never_too_long() {
        for prefix in ["", "public/default/", "persistent://public/default/"] {
            let name = |length| TopicName::parse(&format!("{prefix}{}", "x".repeat(length)));
            let longest = TOPIC_NAME_BYTES_MAX - "persistent://public/default/".len();
            let full = name(longest).unwrap().to_string();
            assert_eq!(
                (full.len(), TopicName::parse(&full)),
                (TOPIC_NAME_BYTES_MAX, name(longest))
            );
            assert!(name(longest + 1).is_err());
        }
    }

    #[test]
    fn bad_names_are_refused() {
        let long = "x".repeat(2000);
        for bad in ["", "a/b", "http://a/b/c", "a//c", "a/b/", "a/b/c/d", "a\nb", long.as_str()] {
            assert!(TopicName::parse(bad).is_err(), "{bad:?}");
        }
    }
}
