//! Access control: which role is behind a connection, and what it may do.
//!
//! [`Gate`] checks credentials and returns a [`Principal`]. [`decide`] says whether a principal has the
//! [`Right`] that an operation needs; front ends name that right for every operation they offer. Without
//! access control everyone may do everything.

mod acl;
mod cluster_key;
mod config;
mod credentials;
mod decision;
mod gate;
mod issuers;
mod passwords;
mod permissions;
mod principal;
mod resource;
mod revocations;
pub mod scram;
mod secrets;
#[cfg(test)]
mod tests;
mod token;
mod token_source;

pub use acl::{Acl, Attempt, Operation};
pub use cluster_key::{ClusterKey, PURPOSE_TRANSACTIONS};
pub use config::AccessConfig;
pub use credentials::{Authorization, Credentials, LoginError};
pub use decision::{Denied, Grants, Right, decide};
pub use gate::Gate;
pub use issuers::IssuerConfig;
pub use permissions::{Action, Permissions, SubscriptionAuthMode};
pub use principal::Principal;
pub use resource::Resource;
pub use revocations::{revoke_role, revoke_token};
pub use token::{SigningKey, TokenClaims, create_key_pair, read_unverified};
pub use token_source::CredentialSource;
