//! Loads the sleeping topics in this broker's logs that need an upkeep. They fall asleep again after it.

use std::sync::Arc;
use std::time::Duration;

use super::bundle_log::TopicSummary;
use super::error::BrokerError;
use super::ownership::Bundle;
use super::policies::PolicyLevel;
use super::reserve::LEDGER_BYTES_WHILE_FULL;
use super::topic::upkeep_hash;
use super::topic_registry::TopicRegistry;
use crate::domain::{Domain, TopicName};
use crate::reached;
use crate::runtime::ShutdownSignal;

/// Topics looked at without a pause, and the pause after them: a million take 100 s.
const PAGE: usize = 500;
const PAGE_PAUSE: Duration = Duration::from_millis(50);
/// The pause after each load, which bounds the memory of topics that are awake only for their upkeep.
const LOAD_PAUSE: Duration = Duration::from_millis(2);

/// Works in rounds until the stop.
pub(super) async fn keep_up(registry: Arc<TopicRegistry>, stop: ShutdownSignal) {
    let context = registry.context();
    let rounds = async {
        let mut was_full = false;
        loop {
            context.runtime.clock.sleep(context.config.trim_interval).await;
            let is_full = context.ledgers.space(context.config.quorum).is_full();
            round(&registry, is_full && !was_full).await;
            was_full = is_full;
        }
    };
    tokio::select! {
        biased;
        () = stop.triggered() => {}
        () = rounds => {}
    }
}

/// With `frees_space`, large topics without a backlog are loaded too: their last ledgers may be deleted now.
pub(super) async fn round(registry: &Arc<TopicRegistry>, frees_space: bool) {
    for bundle in registry.logged_bundles() {
        if let Err(error) = visit(registry, &bundle, frees_space).await {
            tracing::info!(%bundle, %error, "sleeping topics get no upkeep; will retry");
        }
    }
}

async fn visit(
    registry: &Arc<TopicRegistry>,
    bundle: &Bundle,
    frees_space: bool,
) -> Result<(), BrokerError> {
    let Some(log) = registry.log(bundle).await? else { return Ok(()) };
    let context = registry.context();
    let (clock, policies) = (&context.runtime.clock, &context.policies);
    let mut from = String::new();
    while registry.is_served(bundle) {
        let (page, next) = log.page(&from, PAGE);
        let (now, usual) = (clock.wall(), upkeep_hash(&policies.of_namespace(&bundle.namespace)));
        for TopicSummary { name, note, bytes, .. } in page {
            let name = TopicName::new(Domain::Persistent, bundle.namespace.clone(), &name);
            let name = name.map_err(|error| BrokerError::Storage(error.to_string()))?;
            let is_wanted =
                |backlog| frees_space && backlog == 0 && bytes >= LEDGER_BYTES_WHILE_FULL;
            if let Some(note) = note.filter(|note| !is_wanted(note.backlog)) {
                let own = policies.own(&PolicyLevel::Topic(name.clone()));
                let hash = own.map_or(usual, |_| upkeep_hash(&policies.of(&name)));
                if note.policies == hash && note.due.is_none_or(|due| now.0 < due) {
                    continue;
                }
            }
            if registry.load_for_upkeep(&name, bundle).await {
                reached!("bundle log: a topic was loaded for its upkeep");
                clock.sleep(LOAD_PAUSE).await;
            }
        }
        let Some(next) = next else { break };
        from = next;
        clock.sleep(PAGE_PAUSE).await;
    }
    Ok(())
}
