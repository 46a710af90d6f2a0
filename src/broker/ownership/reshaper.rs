//! The decisions to split and to merge bundles by their load. Pure.

use std::collections::BTreeMap;

use super::bundle::Bundle;
use super::load::LoadFigures;
use crate::broker::bundle_log::SharingConfig;

/// Rounds in a row with too much traffic before a bundle is split.
const BUSY_ROUNDS: u32 = 3;
/// A bundle is light up to this part of both limits, so two merged ones are far from a split.
const LIGHT_PART: u64 = 4;
/// A split by traffic must take at least this part of it away from the busier side.
const USEFUL_PART: u64 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// It has too many topics.
    Large,
    /// It has had too much traffic for a while.
    Busy,
    /// It has had few topics and little traffic for a while.
    Light,
    Usual,
}

/// The recent loads of one broker's bundles.
#[derive(Default)]
pub(super) struct Reshaper {
    /// The state of each bundle in the last round, and the number of rounds for which it has had it.
    streaks: BTreeMap<Bundle, (Verdict, u32)>,
}

impl Reshaper {
    /// Judges one round. `topics` of the figures includes sleeping ones.
    pub(super) fn round(
        &mut self,
        config: &SharingConfig,
        bundles: Vec<(Bundle, LoadFigures)>,
    ) -> Vec<(Bundle, Verdict)> {
        let before = std::mem::take(&mut self.streaks);
        let judge = |(bundle, load): (Bundle, LoadFigures)| {
            let rate = load.messages_per_second.max(load.bytes_per_second / 1024);
            let (topics_max, rate_max) = (config.bundle_topics_max, config.bundle_rate_max);
            let (state, rounds_min) = if load.topics > topics_max {
                (Verdict::Large, 1)
            } else if rate > rate_max {
                (Verdict::Busy, BUSY_ROUNDS)
            } else if load.topics <= topics_max / LIGHT_PART && rate <= rate_max / LIGHT_PART {
                (Verdict::Light, config.light_rounds)
            } else {
                (Verdict::Usual, 1)
            };
            let streak = before.get(&bundle).filter(|(former, _)| *former == state);
            let rounds = streak.map_or(1, |(_, rounds)| rounds.saturating_add(1));
            self.streaks.insert(bundle.clone(), (state, rounds));
            (bundle, if rounds >= rounds_min { state } else { Verdict::Usual })
        };
        bundles.into_iter().map(judge).collect()
    }
}

/// Returns the hash that divides the traffic of topics, given with their hashes, most evenly. `None` if
/// one topic has nearly all of it: a split would only interrupt that topic.
pub(super) fn balance_point(mut topics: Vec<(u32, u64)>) -> Option<u32> {
    topics.sort_unstable();
    let total: u64 = topics.iter().map(|(_, traffic)| traffic).sum();
    let mut below = 0;
    let candidates = topics.windows(2).filter_map(|pair| {
        let ((lower, traffic), (upper, _)) = (pair[0], pair[1]);
        below += traffic;
        (lower < upper).then(|| (below.min(total - below), lower + (upper - lower).div_ceil(2)))
    });
    let (smaller, at) = candidates.max()?;
    (smaller > 0 && smaller >= total / USEFUL_PART).then_some(at)
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Busy, Large, Light, Usual};
    use super::*;
    use crate::domain::NamespaceName;

    #[test]
    fn size_counts_at_once_and_traffic_only_if_it_lasts() {
        let config = SharingConfig {
            bundle_topics_max: 100,
            bundle_rate_max: 1000,
            light_rounds: 2,
            ..SharingConfig::default()
        };
        let bundle = Bundle::all(&NamespaceName::public_default(), 1).remove(0);
        let mut reshaper = Reshaper::default();
        let mut round = |(topics, messages_per_second)| {
            let load = LoadFigures { topics, messages_per_second, ..LoadFigures::default() };
            reshaper.round(&config, vec![(bundle.clone(), load)])[0].1
        };
        assert_eq!([(100, 0), (101, 0)].map(&mut round), [Usual, Large]);
        let rates = [1001, 1001, 1000, 1001, 1001, 1001];
        assert_eq!(rates.map(|rate| round((1, rate))), [Usual, Usual, Usual, Usual, Usual, Busy]);
        let loads = [(25, 250), (25, 250), (26, 0), (26, 0), (0, 251), (0, 251)];
        assert_eq!(loads.map(&mut round), [Usual, Light, Usual, Usual, Usual, Usual]);
    }

    #[test]
    fn traffic_is_divided_between_topics_and_one_hot_topic_is_left_alone() {
        assert_eq!(balance_point(vec![(40, 50), (10, 30), (20, 25), (90, 1)]), Some(30));
        assert_eq!(balance_point(vec![(7, 5), (8, 5)]), Some(8));
        assert_eq!(balance_point(vec![(10, 1), (20, 1000), (30, 1)]), None);
        assert_eq!(balance_point(vec![(10, 5), (10, 5)]), None);
        assert_eq!(balance_point(Vec::new()), None);
    }
}
