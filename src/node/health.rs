//! The node's health, for the routes below `/health`.

use std::sync::{Arc, OnceLock};

use async_trait::async_trait;

use super::bookie_registry::{Lease, RegisteredBookies};
use super::restart::{Parts, RestartCheck};
use crate::bookie::Bookie;
use crate::broker::Broker;
use crate::broker::ownership::Unavailable;
use crate::frontend::admin::Health;
use crate::invariant;
use crate::metadata::ReplicatedMetadata;
use crate::runtime::{Mutex, MutexGuard};

pub(super) struct NodeHealth {
    /// The reason the node is not ready, if it is not.
    reason: Mutex<Option<String>>,
    member: OnceLock<ReplicatedMetadata>,
    bookie: OnceLock<Bookie>,
    lease: OnceLock<Lease>,
    broker: OnceLock<Broker>,
    pool: OnceLock<Arc<RegisteredBookies>>,
    restart: OnceLock<RestartCheck>,
}

impl NodeHealth {
    pub(super) fn new() -> Self {
        Self {
            reason: Mutex::new(Some("starting".to_owned())),
            member: OnceLock::new(),
            bookie: OnceLock::new(),
            lease: OnceLock::new(),
            broker: OnceLock::new(),
            pool: OnceLock::new(),
            restart: OnceLock::new(),
        }
    }

    /// Includes the bookie's health in the node's from now on.
    pub(super) fn watch(&self, bookie: &Bookie) {
        invariant!(self.bookie.set(bookie.clone()).is_ok(), "a node has a second bookie");
    }

    /// Includes the member of the metadata group in the node's health.
    pub(super) fn watch_member(&self, member: &ReplicatedMetadata) {
        invariant!(self.member.set(member.clone()).is_ok(), "a node has a second member");
    }

    /// Includes the bookie's registration in the node's health.
    pub(super) fn watch_registration(&self, lease: Lease) {
        invariant!(self.lease.set(lease).is_ok(), "a node has a second registration");
    }

    /// Checks whether a node without a broker is part of the cluster. A broker's session shows that.
    fn check_contact(&self) -> Result<(), String> {
        if self.member.get().is_some_and(|member| member.status().leader.is_none()) {
            return Err("the member knows no leader of the metadata group".to_owned());
        }
        if self.lease.get().is_some_and(|lease| !lease.is_valid()) {
            return Err("the bookie is not registered".to_owned());
        }
        Ok(())
    }

    /// Includes the broker in the node's health.
    pub(super) fn watch_broker(&self, broker: &Broker) {
        invariant!(self.broker.set(broker.clone()).is_ok(), "a node has a second broker");
    }

    /// Includes the other bookies in the answer whether the node can be stopped.
    pub(super) fn watch_bookies(&self, pool: &Arc<RegisteredBookies>) {
        invariant!(self.pool.set(Arc::clone(pool)).is_ok(), "a node has a second bookie pool");
    }

    /// Enables the answer whether the node can be stopped.
    pub(super) fn watch_cluster(&self, restart: RestartCheck) {
        invariant!(self.restart.set(restart).is_ok(), "a node has a second cluster");
    }

    fn reason(&self) -> MutexGuard<'_, Option<String>> {
        self.reason.lock()
    }

    pub(super) fn ready_now(&self) {
        *self.reason() = None;
    }

    pub(super) fn not_ready(&self, reason: &str) {
        *self.reason() = Some(reason.to_owned());
    }
}

#[async_trait]
impl Health for NodeHealth {
    fn ready(&self) -> Result<(), String> {
        if let Some(reason) = self.reason().clone() {
            return Err(reason);
        }
        if let Some(reason) = self.bookie.get().and_then(|bookie| bookie.stats().poisoned) {
            return Err(format!("the journal is poisoned: {reason}"));
        }
        let Some(broker) = self.broker.get() else { return self.check_contact() };
        broker.check_available().map_err(|reason| reason.to_string())?;
        match broker.topics_without_storage() {
            0 => Ok(()),
            topics => Err(format!("storage accepts no messages of {topics} topics")),
        }
    }

    fn is_read_only(&self) -> bool {
        let is_running = self.reason().is_none();
        let available = self.broker.get().map(Broker::check_available);
        is_running && matches!(available, Some(Err(Unavailable::TooFewWritable { .. })))
    }

    async fn safe_to_restart(&self) -> Result<(), String> {
        let Some(restart) = self.restart.get() else {
            return Err("the node is starting".to_owned());
        };
        let (bookie, pool) = (self.bookie.get().map(Bookie::id), self.pool.get().map(Arc::as_ref));
        restart.answer(Parts { bookie, pool, broker: self.broker.get() }).await
    }
}
