//! The rights of a client in Kafka's terms. Like topics, groups and transactional ids belong to a namespace:
//! the one that their name begins with, or else the port's.

use super::connection::{Call, Shared};
use super::refusal::Refusal;
use crate::access::{Denied, Operation, Resource, Right};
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
    fn decide(&self, operation: Operation, object: Object<'_>) -> Result<(), Denied> {
        if self.broker.gate().is_superuser(&self.principal) {
            return Ok(());
        }
        let resource = match object {
            Object::Topic(name) => Resource::Topic(name.partitioned()),
            Object::Group(id) => {
                let (namespace, name) = self.place_of(id);
                Resource::Subscriptions(namespace, name.to_owned())
            }
            Object::TransactionalId(id) => Resource::Namespace(self.place_of(id).0),
            Object::Cluster => Resource::Cluster,
        };
        self.broker.authorize(&self.principal, object.right(operation), &resource)
    }

    /// Returns whether the client may do something. For lists, which leave out what it may not see.
    pub(super) fn permits(&self, operation: Operation, object: Object<'_>) -> bool {
        self.decide(operation, object).is_ok()
    }

    /// Fails if the client may not do something. The audit log gets refusals and administrators' changes.
    pub(super) fn check(&self, operation: Operation, object: Object<'_>) -> Result<(), Refusal> {
        use Operation::*;
        let decided = self.decide(operation, object);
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
