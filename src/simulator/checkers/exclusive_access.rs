//! P5: an exclusive producer writes alone, and never again once another has taken its place.

use std::collections::BTreeSet;

use super::finding::Finding;
use crate::simulator::feature_history::{Feature, Purpose};
use crate::simulator::history::History;

/// Checks that no epoch is given twice or exchanged for a newer one, that epochs never fall in the log,
/// and that no other message lies between those of an exclusive session.
pub(super) fn exclusive_access(history: &History, finding: &mut Finding) {
    let (topic, grants) = (Feature::Access.topic(), &history.features.grants);
    let mut given = BTreeSet::new();
    for grant in grants {
        let Some(epoch) = grant.epoch else { continue };
        finding.compared += 1;
        match grant.former_epoch {
            Some(former) if former != epoch => {
                finding
                    .broken(format!("{topic}: the producer of epoch {former} returned as {epoch}"));
            }
            None if !given.insert(epoch) => {
                finding.broken(format!("{topic} gave epoch {epoch} to two producers"));
            }
            _ => {}
        }
    }
    let (mut newest, mut previous, mut begun) = (0, None, BTreeSet::new());
    for (id, purpose) in history.features.stored_purposes(Feature::Access) {
        let Purpose::Granted(session) = purpose else { continue };
        let is_interrupted = previous.replace(session) != Some(session) && !begun.insert(session);
        let Some(epoch) = grants[session].epoch else { continue };
        finding.compared += 1;
        if epoch < newest {
            finding.broken(format!("{topic} has epoch {epoch} at {id}, after epoch {newest}"));
        } else if is_interrupted {
            finding
                .broken(format!("{topic}: another producer wrote in epoch {epoch}, before {id}"));
        }
        newest = newest.max(epoch);
    }
}
