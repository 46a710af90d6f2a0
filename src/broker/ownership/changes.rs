//! The recent changes of ownership records, for lookups that wait for a hand-over.

use std::collections::BTreeMap;

use super::bundle::Bundle;
use crate::metadata::Revision;
use crate::runtime::Watched;

/// Bundles remembered. At the limit all are forgotten, and a lookup may wait for its time limit.
const BUNDLES_MAX: usize = 4096;

/// The newest version of each record that the watch has reported.
#[derive(Default)]
pub(super) struct Changes(Watched<BTreeMap<Bundle, Revision>>);

impl Changes {
    pub(super) fn add(&self, bundle: &Bundle, version: Revision) {
        self.0.update(|seen| {
            if seen.len() >= BUNDLES_MAX {
                seen.clear();
            }
            seen.insert(bundle.clone(), version);
        });
    }

    /// Completes when the bundle's record has a later version than this one.
    pub(super) async fn after(&self, bundle: &Bundle, version: Revision) {
        self.0
            .wait_until(|seen| seen.get(bundle).is_some_and(|at| *at > version).then_some(()))
            .await;
    }
}
