//! The node's own metadata: its member of the metadata group, and the client through which the rest
//! of the node uses metadata.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;

use super::{NodeConfig, NodeError};
use crate::domain::Priority;
use crate::metadata::consensus::{MemberId, Membership};
use crate::metadata::store::Capacity;
use crate::metadata::{
    Expect, MembersService, Metadata, MetadataClient, MetadataError, MetadataService,
    RemoteMetadata, RemoteMetadataConfig, ReplicatedConfig, ReplicatedMetadata, Revision,
    SessionId, Versioned, WatchStream,
};
use crate::rpc::Routes;
use crate::runtime::Runtime;

/// A client of the group that the node's member belongs to. While the member is the whole group it is
/// called directly, without a network; otherwise the group is called like from any other node.
struct OwnMetadata {
    member: ReplicatedMetadata,
    group: RemoteMetadata,
}

/// Starts the node's member. `address` is the node-to-node address at which others reach this node.
pub(super) async fn start_member(
    runtime: &Runtime,
    config: &NodeConfig,
    address: Option<&str>,
) -> Result<(Metadata, ReplicatedMetadata), NodeError> {
    let mut member_config = match config.metadata.member {
        0 => {
            let mut alone = ReplicatedConfig::alone(&config.data);
            for own in alone.founders.addresses.values_mut() {
                *own = address.unwrap_or_default().to_owned();
            }
            alone
        }
        id => member_config(config, MemberId(id))?,
    };
    member_config.capacity = Capacity(config.metadata.store_bytes_max);
    let founders = member_config.founders.addresses.values();
    let mut addresses: Vec<String> =
        founders.filter(|address| !address.is_empty()).cloned().collect();
    for address in &config.metadata.addresses {
        if !addresses.contains(address) {
            addresses.push(address.clone());
        }
    }
    let member = ReplicatedMetadata::start(runtime.clone(), member_config).await?;
    let group = RemoteMetadata::new(runtime.clone(), &addresses, RemoteMetadataConfig::default());
    let (following, client) = (member.clone(), group.clone());
    runtime.tasks.detach("metadata leader", async move {
        let mut leader = String::new();
        while let Some(next) = following.next_leader(&leader).await {
            client.redirect(&next);
            leader = next;
        }
    });
    Ok((Arc::new(OwnMetadata { member: member.clone(), group }), member))
}

fn member_config(config: &NodeConfig, id: MemberId) -> Result<ReplicatedConfig, NodeError> {
    let metadata = &config.metadata;
    let founders = metadata.founding_members().into_iter();
    let founders = Membership::of_voters(founders.map(|(id, address)| (MemberId(id), address)));
    if config.is_standalone() && !founders.is_sole_voter(id) {
        let reason = "a member of a metadata group needs a node-to-node port";
        return Err(NodeError::Config(reason.to_owned()));
    }
    Ok(ReplicatedConfig {
        limits: metadata.limits,
        settings: metadata.consensus,
        observer: metadata.observer.clone(),
        contacts: metadata.addresses.clone(),
        ..ReplicatedConfig::below(&config.data, id, founders)
    })
}

/// Adds the services by which other nodes reach the member and its group.
pub(super) fn serve(member: &ReplicatedMetadata, routes: Routes) -> Routes {
    routes
        .with(member.service())
        .with(MembersService::server(member.clone()))
        .with(MetadataService::server(member.clone()))
}

/// Calls the member if it is the whole group, and the group if others have joined it meanwhile.
macro_rules! call {
    ($metadata:expr, $method:ident($($argument:expr),*)) => {{
        if $metadata.member.is_sole_voter() {
            match $metadata.member.$method($($argument),*).await {
                Err(MetadataError::NotLeader { .. }) => {}
                done => return done,
            }
        }
        $metadata.group.$method($($argument),*).await
    }};
}

#[async_trait]
impl MetadataClient for OwnMetadata {
    async fn get(&self, key: &str) -> Result<Option<Versioned>, MetadataError> {
        call!(self, get(key))
    }

    async fn list(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, Versioned)>, MetadataError> {
        call!(self, list(prefix, after, limit))
    }

    async fn put(
        &self,
        key: &str,
        value: Bytes,
        expect: Expect,
        session: Option<SessionId>,
    ) -> Result<Revision, MetadataError> {
        call!(self, put(key, value.clone(), expect, session))
    }

    async fn put_with(
        &self,
        priority: Priority,
        key: &str,
        value: Bytes,
        expect: Expect,
    ) -> Result<Revision, MetadataError> {
        call!(self, put_with(priority, key, value.clone(), expect))
    }

    async fn delete(&self, key: &str, expect: Expect) -> Result<(), MetadataError> {
        call!(self, delete(key, expect))
    }

    async fn next_number(&self, key: &str) -> Result<u64, MetadataError> {
        call!(self, next_number(key))
    }

    async fn watch(&self, prefix: &str) -> Result<Box<dyn WatchStream>, MetadataError> {
        call!(self, watch(prefix))
    }

    async fn open_session(&self, time_to_live: Duration) -> Result<SessionId, MetadataError> {
        call!(self, open_session(time_to_live))
    }

    async fn keep_alive(&self, session: SessionId) -> Result<(), MetadataError> {
        call!(self, keep_alive(session))
    }

    async fn close_session(&self, session: SessionId) -> Result<(), MetadataError> {
        call!(self, close_session(session))
    }
}
