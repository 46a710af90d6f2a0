//! The records of Kafka's ACLs and SCRAM users. With access control, every broker has a copy of all.
//!
//! | key | content |
//! | --- | --- |
//! | `/access/kafka/acls/` | the ACLs of the cluster |
//! | `/access/kafka/acls/<tenant>/<namespace>` | those of its topics, groups and transactional ids |
//! | `/access/kafka/users/<role>` | a verifier for each variant of SCRAM |

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::error::BrokerError;
use super::followed_records::FollowedRecords;
use crate::access::Acl;
use crate::access::scram::Verifier;
use crate::domain::NamespaceName;

const PREFIX: &str = "/access/kafka/";

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessRecord {
    pub acls: BTreeSet<Acl>,
    pub verifiers: Vec<Verifier>,
}

/// The subject of a record.
#[derive(Clone, Copy)]
pub enum AccessKey<'a> {
    /// The ACLs of a namespace, or of the cluster.
    Acls(Option<&'a NamespaceName>),
    User(&'a str),
}

impl AccessKey<'_> {
    pub(super) fn text(self) -> String {
        match self {
            Self::Acls(None) => format!("{PREFIX}acls/"),
            Self::Acls(Some(namespace)) => format!("{PREFIX}acls/{namespace}"),
            Self::User(role) => format!("{PREFIX}users/{role}"),
        }
    }
}

impl AccessRecord {
    pub(super) fn decode(key: &str, value: &[u8]) -> Result<Self, BrokerError> {
        serde_json::from_slice(value)
            .map_err(|error| BrokerError::Metadata(format!("record {key}: {error}")))
    }

    pub(super) fn followed() -> Arc<FollowedRecords<Self>> {
        FollowedRecords::new(PREFIX, Self::decode, |_, _| {})
    }
}
