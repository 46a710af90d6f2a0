//! A random sample in which a kind that occurs once has the same chance as one that occurs all the time.

use std::collections::BTreeMap;

use crate::runtime::mix;

/// Kinds in a sample.
const KINDS_MAX: usize = 14;

/// One value each of some kinds.
pub(super) struct Sample<T> {
    /// By the random rank of its kind, the chosen value and the number of all.
    chosen: BTreeMap<u64, (T, u64)>,
}

impl<T> Default for Sample<T> {
    fn default() -> Self {
        Self { chosen: BTreeMap::new() }
    }
}

impl<T> Sample<T> {
    /// Offers a value, which is made only if it is chosen for now. `seed` must always be the same.
    pub(super) fn offer(&mut self, seed: u64, kind: u64, make: impl FnOnce() -> T) {
        let rank = mix(mix(seed) ^ kind);
        if let Some((value, count)) = self.chosen.get_mut(&rank) {
            *count += 1;
            if mix(rank ^ *count).is_multiple_of(*count) {
                *value = make();
            }
        } else if self.chosen.len() < KINDS_MAX || self.chosen.range(rank..).next().is_some() {
            self.chosen.insert(rank, (make(), 1));
            if self.chosen.len() > KINDS_MAX {
                self.chosen.pop_last();
            }
        }
    }

    pub(super) fn into_values(self) -> impl Iterator<Item = T> {
        self.chosen.into_values().map(|(value, _)| value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frequent_kind_takes_one_place_at_most() {
        let mut sample = Sample::default();
        for kind in std::iter::repeat_n(0, 1000).chain(1..100) {
            sample.offer(7, kind, || kind);
        }
        let kinds: std::collections::BTreeSet<u64> = sample.into_values().collect();
        assert_eq!(kinds.len(), KINDS_MAX);
    }
}
