//! P5, P6: all brokers of a healed cluster know each other, divide a namespace into the same bundles without
//! a gap, and name the same owner for a loaded topic of each.

use super::cluster_state::{ClusterState, Failure, ensure};
use crate::broker::{Broker, Bundle};

/// Returns the number of answers compared.
pub(super) async fn owners_agree(state: &ClusterState) -> Result<u64, Failure> {
    let brokers: Vec<&Broker> = state.nodes.iter().filter_map(|node| node.broker()).collect();
    let mut compared = 0;
    for owner in &brokers {
        let (own, known) = (owner.addresses()?, owner.brokers().await?.len());
        ensure(known == brokers.len(), || format!("{} knows {known} brokers", own.http))?;
        compared += 1;
        let Some(topic) = owner.loaded_topics().pop() else { continue };
        let name = topic.name();
        let bundle = owner.bundle_of(name).await?;
        for broker in &brokers {
            let bundles = broker.bundles(&bundle.namespace).await?;
            let holders: Vec<_> = bundles.iter().filter(|one| one.holds(name)).collect();
            ensure(has_no_gap(&bundles) && holders == [&bundle], || {
                format!("{name} is in {bundle}, but a broker lists {bundles:?}")
            })?;
            let other = broker.other_owner(&bundle).await?;
            let owned = broker.owned_by(&own.http).await?;
            let is_right = other.as_ref() == (broker.addresses()? != own).then_some(own)
                && owned.as_ref().is_some_and(|owned| owned.contains(&bundle));
            ensure(is_right, || {
                format!("{} serves {bundle}, but a broker names {other:?} and {owned:?}", own.http)
            })?;
            compared += 2;
        }
    }
    Ok(compared)
}

fn has_no_gap(bundles: &[Bundle]) -> bool {
    let follow = |end, (lower, upper)| (lower == end && lower < upper).then_some(upper);
    bundles.iter().map(Bundle::bounds).try_fold(0, follow) == Some(u32::MAX)
}
