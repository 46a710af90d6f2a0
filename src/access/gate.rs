//! The gate of a node: checks credentials and knows the superusers.

use std::fmt;
use std::sync::{Arc, OnceLock};

use super::cluster_key::{self, ClusterKey};
use super::config::AccessConfig;
use super::credentials::{Credentials, LoginError};
use super::decision::Denied;
use super::issuers::Issuers;
use super::principal::{Principal, Proof};
use super::secrets::{SecretFiles, Secrets};
use super::token::{TokenRules, read_unverified};
use crate::connection::Audit;
use crate::domain::{Instant, WallTime};
use crate::reached;
use crate::runtime::{Clock, PeerCertificate, Refreshed, Runtime, ShutdownSignal};

/// The gate of a node, shared by its front ends.
#[derive(Default)]
pub struct Gate {
    config: AccessConfig,
    /// `None` without access control.
    files: Option<Arc<Refreshed<SecretFiles>>>,
    issuers: Issuers,
    cluster_key: OnceLock<ClusterKey>,
    audit: Audit,
}

impl fmt::Debug for Gate {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Gate")
    }
}

impl Gate {
    /// Reads keys and passwords and follows their changes until the stop. Fails if they cannot be used.
    pub async fn start(
        runtime: &Runtime,
        config: AccessConfig,
        stop: ShutdownSignal,
    ) -> Result<Arc<Self>, String> {
        if !config.enabled {
            return Ok(Arc::new(Self { config, ..Self::default() }));
        }
        let issuers = Issuers::start(runtime, &config.issuers, &stop);
        let source = SecretFiles { disk: runtime.disk.clone(), config: config.clone() };
        let name = "token keys, passwords and revoked tokens";
        let files = Refreshed::start(name, runtime, source, config.files_interval, stop).await?;
        Ok(Arc::new(Self { config, files: Some(files), issuers, ..Self::default() }))
    }

    pub fn is_enabled(&self) -> bool {
        self.config.enabled
    }

    /// Returns whether only this machine can reach the node, which therefore trusts everyone who does.
    pub fn is_for_this_machine(&self) -> bool {
        !self.config.enabled && !self.config.open
    }

    fn secrets(&self) -> Arc<Secrets> {
        self.files.as_ref().map(|files| files.get()).unwrap_or_default()
    }

    /// Looks for changed files now.
    #[cfg(test)]
    pub(super) async fn look(&self) {
        self.files.as_ref().unwrap().look_after(std::time::Duration::ZERO).await;
    }

    /// Returns a number that grows when credentials accepted before must be checked again.
    pub fn generation(&self) -> u64 {
        self.files.as_ref().map_or(0, |files| files.version()) + self.issuers.version()
    }

    /// Sets the key by which the brokers of the cluster know each other.
    pub fn set_cluster_key(&self, key: ClusterKey) {
        // A node sets it once.
        let _ = self.cluster_key.set(key);
    }

    /// Returns a token by which another broker knows this one, if access control is on. It is good for one
    /// purpose only.
    pub fn node_token(&self, purpose: &str, now: WallTime) -> Option<String> {
        self.cluster_key.get()?.token(purpose, now).ok()
    }

    /// Checks the credentials of a client that logs in. Its issuer is asked for new keys if necessary.
    pub async fn log_in(
        &self,
        credentials: Credentials<'_>,
        clock: &Clock,
    ) -> Result<Principal, LoginError> {
        if let Credentials::Token(token) = credentials {
            self.issuers.look_for_key(token).await;
        }
        self.authenticate(credentials, clock.wall())
    }

    /// Checks credentials.
    pub fn authenticate(
        &self,
        credentials: Credentials<'_>,
        now: WallTime,
    ) -> Result<Principal, LoginError> {
        if !self.config.enabled {
            return Ok(Principal::everyone());
        }
        let secrets = self.secrets();
        match credentials {
            Credentials::Token(token) => {
                let (header, claims) = read_unverified(token).map_err(LoginError)?;
                if header["kid"] == cluster_key::KEY_ID {
                    let unknown = || LoginError("there is no cluster key".to_owned());
                    let key = self.cluster_key.get().ok_or_else(unknown)?;
                    return key.verify(token, now).map_err(LoginError);
                }
                if self.config.token_key_id_required && header["kid"].is_null() {
                    return Err(LoginError("the token does not name its key".to_owned()));
                }
                let AccessConfig { token_role_claim, token_audience, .. } = &self.config;
                let rules = TokenRules { role_claim: token_role_claim, audience: token_audience };
                let proven = self.issuers.verify(token, &claims, now);
                let proven = proven.unwrap_or_else(|| secrets.keys.verify(token, &rules, now));
                let proven = proven.map_err(LoginError)?;
                if secrets.revocations.contain(token, &proven) {
                    reached!("access: a token is revoked");
                    return Err(LoginError("the token is revoked".to_owned()));
                }
                Ok(Principal::new(&proven.role, proven.expires))
            }
            Credentials::Password { name, password } => {
                let wrong = || LoginError(format!("unknown name or wrong password of {name:?}"));
                let hash = secrets.passwords.verify(name, password).ok_or_else(wrong)?;
                Ok(Principal::new(name, None).with(Proof::Password(hash.into())))
            }
            Credentials::Certificate(PeerCertificate { name, expires }) if *expires > now => {
                Ok(Principal::new(name, Some(*expires)))
            }
            Credentials::Certificate(_) => {
                Err(LoginError("the client's certificate has expired".to_owned()))
            }
            Credentials::Nothing if !self.config.anonymous_role.is_empty() => {
                Ok(Principal::new(&self.config.anonymous_role, None))
            }
            Credentials::Nothing => Err(LoginError("no credentials".to_owned())),
        }
    }

    /// Checks credentials again that were accepted before, after [`Self::generation`] has changed.
    pub fn authenticate_again(
        &self,
        principal: &Principal,
        credentials: Credentials<'_>,
        now: WallTime,
    ) -> Result<Principal, LoginError> {
        match &principal.proof {
            // Hashing the passwords of all connections again would take too long.
            Proof::Password(hash) if self.secrets().passwords.has(principal.role(), hash) => {
                Ok(principal.clone())
            }
            _ => self.authenticate(credentials, now),
        }
    }

    pub fn is_superuser(&self, principal: &Principal) -> bool {
        principal.is_trusted()
            || self.config.superusers.iter().any(|role| *role == principal.role())
    }

    /// Writes a line to the audit log. `who` is a role and the address of its client.
    pub fn audit(
        &self,
        now: Instant,
        who: (&str, &str),
        operation: &str,
        resource: &str,
        outcome: Result<(), &Denied>,
    ) {
        if self.config.enabled {
            let outcome = outcome.map_err(|Denied(reason)| reason.as_str());
            self.audit.write(now, who, operation, resource, outcome);
        }
    }
}
