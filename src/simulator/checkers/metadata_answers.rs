//! P2, P6, P8: the answers of metadata that no other client of a run depends on exactly: pages of listings,
//! limits, the lifetime of sessions, and the list of members.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;

use super::cluster_state::{ClusterState, Failure, ensure};
use crate::metadata::store::{KEY_BYTES_MAX, LIST_PAGE_MAX, TIME_TO_LIVE_MAX, VALUE_BYTES_MAX};
use crate::metadata::{
    Expect, MembershipAdmin, MetadataClient, MetadataError, RemoteMetadata, RemoteMetadataConfig,
};

const PREFIX: &str = "/simulator/pages/";
const KEYS: usize = 5;
const TIME_TO_LIVE: Duration = Duration::from_secs(1);

/// Asks through the network. Returns the number of answers compared.
pub(super) async fn metadata_answers(state: &ClusterState) -> Result<u64, Failure> {
    if state.metadata_addresses.is_empty() {
        return Ok(0);
    }
    let config = RemoteMetadataConfig::default();
    let remote = RemoteMetadata::new(state.runtime.clone(), &state.metadata_addresses, config);
    let compared = pages(&remote).await? + limits(&remote).await?;
    Ok(compared + lifetime(state, &remote).await? + members(state).await?)
}

async fn pages(metadata: &RemoteMetadata) -> Result<u64, Failure> {
    let keys: Vec<_> = (0..KEYS).map(|number| format!("{PREFIX}{number}")).collect();
    // The nearest keys on both sides of the prefix.
    let outside = ["/simulator/pages".to_owned(), "/simulator/pages0".to_owned()];
    for key in keys.iter().chain(&outside) {
        metadata.put(key, Bytes::new(), Expect::Any, None).await?;
    }
    let starts = [None, Some("/a")].into_iter().chain(keys.iter().map(|key| Some(key.as_str())));
    for (after, limit) in starts.zip([LIST_PAGE_MAX, 2, 1].into_iter().cycle()) {
        let page = metadata.list(PREFIX, after, limit).await?;
        let right = keys.iter().filter(|key| Some(key.as_str()) > after).take(limit);
        ensure(page.iter().map(|(key, _)| key).eq(right), || {
            format!("{limit} keys after {after:?} are {page:?}")
        })?;
    }
    Ok(KEYS as u64 + 2)
}

async fn limits(metadata: &RemoteMetadata) -> Result<u64, Failure> {
    let put = async |key: &str, bytes: usize| {
        metadata.put(key, Bytes::from(vec![0; bytes]), Expect::Any, None).await.map(drop)
    };
    let longest = format!("{:x<KEY_BYTES_MAX$}", "/simulator/");
    put(&longest, 0).await?;
    let beyond = TIME_TO_LIVE_MAX + Duration::from_millis(1);
    let answers = [
        put(&format!("{longest}x"), 0).await,
        put("/", 0).await,
        put("relative", 0).await,
        put("/control\n", 0).await,
        put("/simulator/large", VALUE_BYTES_MAX + 1).await,
        metadata.list(PREFIX, None, LIST_PAGE_MAX + 1).await.map(drop),
        metadata.open_session(Duration::ZERO).await.map(drop),
        metadata.open_session(beyond).await.map(drop),
    ];
    let is_refused = |answer: &Result<(), _>| matches!(answer, Err(MetadataError::Refused(_)));
    ensure(answers.iter().all(is_refused), || format!("requests beyond limits get {answers:?}"))?;
    Ok(answers.len() as u64)
}

/// Checks that a session lasts as long as it is kept alive, and not much longer.
async fn lifetime(state: &ClusterState, metadata: &RemoteMetadata) -> Result<u64, Failure> {
    let clock = &state.runtime.clock;
    let session = metadata.open_session(TIME_TO_LIVE).await?;
    let key = format!("/simulator/lifetime-{}", session.0);
    metadata.put(&key, Bytes::new(), Expect::Absent, Some(session)).await?;
    for _ in 0..2 {
        clock.sleep(TIME_TO_LIVE * 3 / 5).await;
        metadata.keep_alive(session).await?;
    }
    ensure(metadata.get(&key).await?.is_some(), || "a live session loses its key".to_owned())?;
    clock.sleep(TIME_TO_LIVE * 3 / 2).await;
    let left = (metadata.get(&key).await?, metadata.keep_alive(session).await);
    ensure(left == (None, Err(MetadataError::SessionExpired)), || {
        format!("a session that was not kept alive leaves {left:?}")
    })?;
    Ok(2)
}

async fn members(state: &ClusterState) -> Result<u64, Failure> {
    let (addresses, config) = (&state.metadata_addresses, RemoteMetadataConfig::default());
    let members = state.nodes.iter().filter_map(|node| node.metadata_member());
    let committed = members.map(|member| member.status().commit).min().unwrap_or(0);
    let group = MembershipAdmin::new(state.runtime.clone(), addresses, config).members().await?;
    let listed: BTreeSet<_> = group.members.iter().map(|member| &member.address).collect();
    let is_right = listed == addresses.iter().collect()
        && group.commit >= committed
        && group.members.iter().filter(|member| member.leads).count() == 1
        && group.members.iter().all(|one| one.votes && !one.leaves && one.matched >= committed);
    ensure(is_right, || format!("the healed group of {addresses:?} is {group:?}"))?;
    Ok(listed.len() as u64)
}
