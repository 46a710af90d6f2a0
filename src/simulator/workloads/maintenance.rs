//! An operator who drains bookies and moves the leadership of metadata, while faults go on.

use std::time::Duration;

use super::WorkloadContext;
use super::registers::metadata;
use crate::ledger::repair::Drains;
use crate::metadata::{MembershipAdmin, Metadata, MetadataError, RemoteMetadataConfig};
use crate::node::bookie_registry::{BOOKIES_PREFIX, BookieRecord};
use crate::runtime::Random;

/// Longest pause between two commands, and longest drain, in milliseconds.
const PAUSE_MS_MAX: u64 = 3_000;
const DRAIN_MS_MAX: u64 = 12_000;
/// Time after the heal in which a command without an answer may still take effect.
const SETTLE: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(300);

/// Gives commands until stopped, and then cancels every drain: the cluster may need all its bookies.
pub async fn maintain(context: WorkloadContext) {
    let (metadata, clock) = (metadata(&context), &context.runtime.clock);
    let random = context.runtime.random.fork("maintenance");
    let work = async {
        loop {
            clock.sleep(Duration::from_millis(random.below(PAUSE_MS_MAX))).await;
            // A command may fail like any other request.
            let _ = match random.chance(0.7) {
                true => drain(&context, &metadata, &random).await,
                false => move_leadership(&context, &random).await,
            };
        }
    };
    tokio::select! {
        biased;
        () = context.stop.triggered() => {}
        () = work => {}
    }
    clock.sleep(SETTLE).await;
    while cancel_drains(&metadata).await.is_err() {
        clock.sleep(RETRY_PAUSE).await;
    }
}

async fn drain(
    context: &WorkloadContext,
    metadata: &Metadata,
    random: &Random,
) -> Result<(), MetadataError> {
    let bookies = metadata.list(BOOKIES_PREFIX, None, 100).await?;
    if let Some(bookie) = random.pick(&bookies).and_then(|(key, _)| BookieRecord::bookie_of(key)) {
        Drains::new(metadata.clone()).begin(bookie).await?;
        context.runtime.clock.sleep(Duration::from_millis(random.below(DRAIN_MS_MAX))).await;
    }
    cancel_drains(metadata).await
}

async fn cancel_drains(metadata: &Metadata) -> Result<(), MetadataError> {
    let drains = Drains::new(metadata.clone());
    for drain in drains.list().await? {
        drains.cancel(drain.bookie).await?;
    }
    Ok(())
}

async fn move_leadership(context: &WorkloadContext, random: &Random) -> Result<(), MetadataError> {
    let (runtime, config) = (context.runtime.clone(), RemoteMetadataConfig::default());
    let admin = MembershipAdmin::new(runtime, &context.metadata_addresses, config);
    match random.pick(&admin.members().await?.members) {
        Some(member) => admin.transfer_leader(member.id).await,
        None => Ok(()),
    }
}
