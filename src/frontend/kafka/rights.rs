//! The rights of a client in Kafka's terms. Like topics, groups and transactional ids belong to a namespace:
//! the one that their name begins with, or else the port's. An ACL decides if there is one, and
//! otherwise the permissions that hold for all protocols.

use super::connection::{Call, Shared};
use super::refusal::Refusal;
use crate::access::{Acl, Attempt, Denied, Operation, Resource, Right};
use crate::broker::transaction::Transactor;
use crate::domain::{NamespaceName, TopicName};
use crate::kafka_protocol::{ErrorCode, ProducerEpoch};

const TRANSACTIONAL_ID_BYTES_MAX: usize = 1024;

/// The object of an operation.
#[derive(Clone, Copy)]
pub(super) enum Object<'a> {
    Topic(&'a TopicName),
    Group(&'a str),
    TransactionalId(&'a str),
    Cluster,
}

impl Object<'_> {
    const fn operations(self) -> &'static [Operation] {
        use Operation::*;
        match self {
            Self::Topic(_) => {
                &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs]
            }
            Self::Group(_) => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Self::TransactionalId(_) => &[Write, Describe],
            Self::Cluster => &[Create, Alter, Describe, DescribeConfigs, AlterConfigs],
        }
    }

    /// Returns the right that includes an operation.
    const fn right(self, operation: Operation) -> Right {
        use Operation::*;
        match (self, operation) {
            (Self::Cluster, _) => Right::Operate,
            (Self::Topic(_), Describe | DescribeConfigs) => Right::Use,
            (Self::Topic(_), Write) | (Self::TransactionalId(_), _) => Right::Produce,
            (Self::Topic(_), Read)
            | (Self::Group(_), Read | Delete | Describe | DescribeConfigs) => Right::Consume,
            _ => Right::Administer,
        }
    }

    /// Returns its name in the audit log, and the code of a refusal.
    fn described(self) -> (String, ErrorCode) {
        match self {
            Self::Topic(name) => (name.to_string(), ErrorCode::TOPIC_AUTHORIZATION_FAILED),
            Self::Group(id) => (format!("group {id}"), ErrorCode::GROUP_AUTHORIZATION_FAILED),
            Self::TransactionalId(id) => {
                (format!("transactional id {id}"), ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
            }
            Self::Cluster => {
                (Resource::Cluster.to_string(), ErrorCode::CLUSTER_AUTHORIZATION_FAILED)
            }
        }
    }
}

impl Shared {
    /// Returns the namespace of a name, and the name within it.
    pub(super) fn place_of<'a>(&self, name: &'a str) -> (NamespaceName, &'a str) {
        let slash = name.match_indices('/').nth(1);
        let named = slash
            .and_then(|(at, _)| Some((NamespaceName::parse(&name[..at]).ok()?, &name[at + 1..])));
        named.unwrap_or_else(|| (self.namespace.clone(), name))
    }
}

impl Call {
    /// Decides by the ACLs, or else by whether the client has a right.
    fn decide(&self, operation: Operation, object: Object<'_>, right: Right) -> Result<(), Denied> {
        let (broker, principal) = (&self.broker, &self.principal);
        if broker.gate().is_superuser(principal) {
            return Ok(());
        }
        let whole;
        let (kind, name, resource) = match object {
            Object::Topic(name) => {
                whole = name.partitioned();
                (Acl::TOPIC, whole.local(), Resource::Topic(whole.clone()))
            }
            Object::Group(id) => {
                let (namespace, name) = self.place_of(id);
                (Acl::GROUP, name, Resource::Subscriptions(namespace, name.to_owned()))
            }
            Object::TransactionalId(id) => {
                let (namespace, name) = self.place_of(id);
                (Acl::TRANSACTIONAL_ID, name, Resource::Namespace(namespace))
            }
            Object::Cluster => (Acl::CLUSTER, Acl::CLUSTER_NAME, Resource::Cluster),
        };
        let host = self.open.address().rsplit_once(':').map_or("", |(host, _)| host);
        let host = host.trim_matches(['[', ']']).trim_start_matches("::ffff:");
        let attempt = Attempt { role: principal.role(), host, operation, kind, name };
        let creates_here =
            operation == Operation::Create && resource.namespace() == Some(&self.namespace);
        match broker.acl_verdict(resource.namespace(), attempt) {
            Some(true) => Ok(()),
            Some(false) => Err(Denied(format!("an ACL denies {operation:?} to {principal}"))),
            None if creates_here && self.permits(operation, Object::Cluster) => Ok(()),
            None => broker.authorize(principal, right, &resource),
        }
    }

    /// Fails without access control, where ACLs and users would have no effect.
    pub(super) fn require_access_control(&self) -> Result<(), Refusal> {
        match self.broker.gate().is_enabled() {
            true => Ok(()),
            false => {
                Err(Refusal::new(ErrorCode::SECURITY_DISABLED, "access control is not enabled"))
            }
        }
    }

    /// Returns whether the client may do something. For lists, which leave out what it may not see.
    pub(super) fn permits(&self, operation: Operation, object: Object<'_>) -> bool {
        self.decide(operation, object, object.right(operation)).is_ok()
    }

    /// Returns whether the client may create a topic by using it, as Pulsar's clients do.
    pub(super) fn permits_first_use(&self, topic: &TopicName) -> bool {
        self.decide(Operation::Create, Object::Topic(topic), Right::Use).is_ok()
    }

    /// Fails if the client may not do something. The audit log gets refusals and administrators' changes.
    pub(super) fn check(&self, operation: Operation, object: Object<'_>) -> Result<(), Refusal> {
        use Operation::*;
        let decided = self.decide(operation, object, object.right(operation));
        if decided.is_ok() && matches!(operation, Read | Write | Describe | DescribeConfigs) {
            return Ok(());
        }
        let (name, code) = object.described();
        self.audit(&name, decided.as_ref().copied());
        decided.map_err(|denied| Refusal::new(code, denied))
    }

    pub(super) fn audit(&self, object: &str, outcome: Result<(), &Denied>) {
        let (who, now) = ((self.principal.role(), self.open.address()), self.runtime.clock.now());
        self.broker.gate().audit(now, who, self.name, object, outcome);
    }

    /// Returns the field `authorized_operations` of a response.
    pub(super) fn operations(&self, object: Object<'_>, is_wanted: bool) -> i32 {
        let permitted = object.operations().iter().filter(|one| self.permits(**one, object));
        if is_wanted { permitted.map(|one| 1 << *one as i32).sum() } else { i32::MIN }
    }

    /// Returns the role that owns what the client begins; `None` if the client may do everything.
    pub(super) fn owner(&self) -> Option<String> {
        let is_superuser = self.broker.gate().is_superuser(&self.principal);
        (!is_superuser).then(|| self.principal.role().to_owned())
    }

    /// Returns the client as the user of a transactional id.
    pub(super) fn transactor(
        &self,
        name: &str,
        id: i64,
        epoch: i16,
    ) -> Result<Transactor, ErrorCode> {
        if name.is_empty() || name.len() > TRANSACTIONAL_ID_BYTES_MAX {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        self.check(Operation::Write, Object::TransactionalId(name))
            .map_err(|refusal| refusal.code)?;
        let producer = ProducerEpoch { id, epoch };
        Ok(Transactor { transactional_id: name.to_owned(), producer, role: self.owner() })
    }
}
