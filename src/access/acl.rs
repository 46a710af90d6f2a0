//! Kafka's access control lists. Pure.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The number of the operation that stands for all.
const ALL: i8 = 2;

/// An operation of Kafka's, with its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Read = 3,
    Write = 4,
    Create = 5,
    Delete = 6,
    Alter = 7,
    Describe = 8,
    DescribeConfigs = 10,
    AlterConfigs = 11,
}

impl Operation {
    /// Returns the other operations whose permission includes this one.
    const fn implied_by(self) -> &'static [Self] {
        match self {
            Self::Describe => &[Self::Read, Self::Write, Self::Delete, Self::Alter],
            Self::DescribeConfigs => &[Self::AlterConfigs],
            _ => &[],
        }
    }
}

/// One rule. Its role, host and whole name may be [`Acl::ANY`]. Numbers are those of Kafka's protocol.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Acl {
    pub role: String,
    pub kind: i8,
    /// The name within the namespace.
    pub name: String,
    pub is_prefix: bool,
    pub host: String,
    pub operation: i8,
    pub allows: bool,
}

impl Acl {
    pub const ANY: &str = "*";
    /// Kinds of objects.
    pub const TOPIC: i8 = 2;
    pub const GROUP: i8 = 3;
    pub const CLUSTER: i8 = 4;
    pub const TRANSACTIONAL_ID: i8 = 5;
    pub const CLUSTER_NAME: &str = "kafka-cluster";

    pub fn covers(&self, name: &str) -> bool {
        if self.is_prefix {
            name.starts_with(&self.name)
        } else {
            self.name == name || self.name == Self::ANY
        }
    }
}

/// An operation that a client wants to perform.
#[derive(Clone, Copy)]
pub struct Attempt<'a> {
    pub role: &'a str,
    /// The client's IP address; empty if it is not known.
    pub host: &'a str,
    pub operation: Operation,
    pub kind: i8,
    pub name: &'a str,
}

impl Attempt<'_> {
    /// Returns whether the rules allow it; `None` if none is about it. One that denies wins.
    pub fn verdict(self, acls: &BTreeSet<Acl>) -> Option<bool> {
        let of_role = [self.role, Acl::ANY].into_iter().flat_map(|role| {
            let first = Acl { role: role.to_owned(), ..Acl::default() };
            acls.range(first..).take_while(move |acl| acl.role == role)
        });
        of_role.filter(|acl| self.meets(acl)).map(|acl| acl.allows).min()
    }

    fn meets(self, acl: &Acl) -> bool {
        let names = |operation: &Operation| acl.operation == *operation as i8;
        let is_implied = acl.allows && self.operation.implied_by().iter().any(names);
        (acl.operation == ALL || names(&self.operation) || is_implied)
            && acl.kind == self.kind
            && acl.covers(self.name)
            && (acl.host == Acl::ANY || acl.host == self.host)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_denial_wins_and_implies_nothing() {
        let all = Acl {
            role: "*".into(),
            kind: Acl::TOPIC,
            name: "pay".into(),
            is_prefix: true,
            host: "*".into(),
            operation: Operation::Read as i8,
            allows: true,
        };
        let acls =
            [Acl { role: "eve".into(), host: "::1".into(), allows: false, ..all.clone() }, all]
                .into();
        let eve = Attempt {
            role: "eve",
            host: "::1",
            operation: Operation::Read,
            kind: Acl::TOPIC,
            name: "payroll",
        };
        assert_eq!(eve.verdict(&acls), Some(false));
        for allowed in [
            Attempt { role: "ev", ..eve },
            Attempt { host: "::2", ..eve },
            Attempt { operation: Operation::Describe, ..eve },
        ] {
            assert_eq!(allowed.verdict(&acls), Some(true));
        }
        for other in [
            Attempt { name: "pa", ..eve },
            Attempt { kind: Acl::GROUP, ..eve },
            Attempt { operation: Operation::Write, ..eve },
        ] {
            assert_eq!(other.verdict(&acls), None);
        }
    }
}
