//! The choice of bookies for a ledger: random, with every write set over as many racks as possible.

use std::collections::BTreeSet;

use crate::domain::{BookieId, Rack};
use crate::ledger::{BookiePool, CreateError, Quorum};
use crate::runtime::Random;

/// Most random ensembles drawn; the best one is used. The first one without shared racks ends the
/// search.
const DRAWS_MAX: usize = 8;

/// The requirements for distributing a ledger over bookies and racks.
#[derive(Clone, Copy, Debug)]
pub struct Spread {
    pub quorum: Quorum,
    /// Fewest distinct racks in every write set, at most the write quorum. No ensemble is chosen
    /// below it; more racks are preferred.
    pub racks_min: u32,
}

/// The candidates and requirements for choosing an ensemble.
pub struct Placement<'a> {
    /// Bookies that accept writes.
    pub writable: &'a [BookieId],
    pub rack_of: &'a dyn Fn(BookieId) -> Rack,
    pub spread: Spread,
}

impl Placement<'_> {
    /// Chooses distinct bookies for the first `filled` positions of a new ensemble and leaves the
    /// others vacant. Returns `None` if there are too few bookies or racks.
    fn ensemble(&self, filled: usize, random: &Random) -> Option<Vec<BookieId>> {
        let mut candidates = self.writable.to_vec();
        candidates.sort_unstable();
        candidates.dedup();
        if candidates.len() < filled {
            return None;
        }
        let mut best: Option<(usize, Vec<BookieId>)> = None;
        // The last draw prefers the rack with the most candidates, which in practice finds a valid
        // ensemble if one exists.
        for draw in 0..=DRAWS_MAX {
            let drawn = self.draw(candidates.clone(), filled, draw == DRAWS_MAX, random);
            let shared = self.shared_racks(&drawn);
            if !self.has_enough_racks(&drawn.iter().copied().map(Some).collect::<Vec<_>>()) {
                continue;
            }
            if best.as_ref().is_none_or(|(least, _)| shared < *least) {
                best = Some((shared, drawn));
            }
            if shared == 0 {
                break;
            }
        }
        best.map(|(_, ensemble)| ensemble)
    }

    /// Chooses replacements for as many of the `failed` positions as possible: writable bookies
    /// that are not in the ensemble. Returns none that would leave a write set on too few racks.
    pub fn replacements(
        &self,
        ensemble: &[BookieId],
        failed: &[usize],
        random: &Random,
    ) -> Vec<(usize, BookieId)> {
        let mut spares: Vec<BookieId> =
            self.writable.iter().copied().filter(|bookie| !ensemble.contains(bookie)).collect();
        let mut places: Vec<Option<BookieId>> = ensemble.iter().copied().map(Some).collect();
        for position in failed {
            if let Some(place) = places.get_mut(*position) {
                *place = None;
            }
        }
        let mut found = Vec::new();
        for position in failed.iter().copied().filter(|position| *position < ensemble.len()) {
            let Some(spare) = self.pick(&places, position, &spares, false, random) else { break };
            let bookie = spares[spare];
            let mut with = places.clone();
            with[position] = Some(bookie);
            if !self.has_enough_racks(&with) {
                break;
            }
            spares.swap_remove(spare);
            places = with;
            found.push((position, bookie));
        }
        found
    }

    fn draw(
        &self,
        mut candidates: Vec<BookieId>,
        filled: usize,
        fullest_first: bool,
        random: &Random,
    ) -> Vec<BookieId> {
        let mut places: Vec<Option<BookieId>> = vec![None; self.spread.quorum.ensemble as usize];
        for position in 0..filled {
            if let Some(index) = self.pick(&places, position, &candidates, fullest_first, random) {
                places[position] = Some(candidates.swap_remove(index));
            }
        }
        let or_vacancy = |(position, place): (usize, Option<BookieId>)| {
            place.unwrap_or(BookieId::vacancy(position))
        };
        places.into_iter().enumerate().map(or_vacancy).collect()
    }

    /// Returns the index of the candidate that shares its rack with the fewest neighbours of the
    /// position; random among equals.
    fn pick(
        &self,
        places: &[Option<BookieId>],
        position: usize,
        candidates: &[BookieId],
        fullest_first: bool,
        random: &Random,
    ) -> Option<usize> {
        let racks: Vec<Rack> = candidates.iter().map(|bookie| (self.rack_of)(*bookie)).collect();
        let neighbours: Vec<Rack> = (0..places.len())
            .filter(|other| *other != position && self.share_a_write_set(*other, position))
            .filter_map(|other| places[other].filter(|bookie| !bookie.is_vacancy()))
            .map(self.rack_of)
            .collect();
        let cost = |rack: &Rack| {
            let shared = neighbours.iter().filter(|other| *other == rack).count();
            let left = racks.iter().filter(|other| *other == rack).count();
            (shared, if fullest_first { usize::MAX - left } else { 0 })
        };
        let costs: Vec<(usize, usize)> = racks.iter().map(cost).collect();
        let least = costs.iter().min()?;
        let equals: Vec<usize> = (0..costs.len()).filter(|index| costs[*index] == *least).collect();
        Some(equals[random.below(equals.len() as u64) as usize])
    }

    fn share_a_write_set(&self, one: usize, other: usize) -> bool {
        let size = self.spread.quorum.ensemble as usize;
        let distance = one.abs_diff(other);
        distance.min(size - distance) < self.spread.quorum.write as usize
    }

    /// Counts pairs of positions that share a write set and a rack.
    fn shared_racks(&self, ensemble: &[BookieId]) -> usize {
        let bookies = ensemble.iter().take_while(|bookie| !bookie.is_vacancy());
        let racks: Vec<Rack> = bookies.map(|bookie| (self.rack_of)(*bookie)).collect();
        let pairs = (0..racks.len()).flat_map(|one| (0..one).map(move |other| (one, other)));
        pairs
            .filter(|(one, other)| {
                self.share_a_write_set(*one, *other) && racks[*one] == racks[*other]
            })
            .count()
    }

    /// Returns whether every write set is on enough racks. A position that is still to be chosen
    /// (`None`) counts as a rack of its own. So does a vacancy, but not towards the ack quorum.
    fn has_enough_racks(&self, places: &[Option<BookieId>]) -> bool {
        let Quorum { write, ack, .. } = self.spread.quorum;
        let demanded = self.spread.racks_min.min(write) as usize;
        demanded <= 1
            || (0..places.len()).all(|first| {
                let (mut racks, mut unchosen, mut vacancies) = (BTreeSet::new(), 0, 0);
                for k in 0..write as usize {
                    match places[(first + k) % places.len()] {
                        None => unchosen += 1,
                        Some(bookie) if bookie.is_vacancy() => vacancies += 1,
                        Some(bookie) => _ = racks.insert((self.rack_of)(bookie)),
                    }
                }
                let storing = racks.len() + unchosen;
                storing + vacancies >= demanded && storing >= demanded.min(ack as usize)
            })
    }
}

/// Chooses the widest possible ensemble for a new ledger from the writable bookies of the pool, and
/// returns it with its quorum. Unreachable bookies are chosen only to complete a write quorum.
pub fn choose_ensemble(
    bookies: &dyn BookiePool,
    wished: Spread,
    random: &Random,
) -> Result<(Quorum, Vec<BookieId>), CreateError> {
    let Quorum { ensemble, write, ack } = wished.quorum;
    let (mut writable, unreachable): (Vec<_>, Vec<_>) =
        bookies.writable().into_iter().partition(|bookie| bookies.is_reachable(*bookie));
    let lacking = (write as usize).saturating_sub(writable.len());
    writable.extend(unreachable.into_iter().take(lacking));
    let available = u32::try_from(writable.len()).unwrap_or(u32::MAX);
    if available < ack {
        return Err(CreateError::NotEnoughBookies { needed: ack, available });
    }
    let rack_of = |bookie| bookies.rack(bookie);
    // Up to `ack - 1` bookies may fail. A write set that cannot do without them needs replacements from
    // outside the ensemble, for its writer and for its recovery.
    let spares = (ack - 1).saturating_sub(write - ack);
    let usable = available.saturating_sub(spares).max(write).min(available);
    let widest = (ack..=ensemble.min(usable)).rev().find_map(|filled| {
        let quorum = Quorum { ensemble: filled.max(write), write, ack };
        let spread = Spread { quorum, ..wished };
        let placement = Placement { writable: &writable, rack_of: &rack_of, spread };
        Some((quorum, placement.ensemble(filled as usize, random)?))
    });
    widest.ok_or(CreateError::NotEnoughRacks { needed: wished.racks_min.min(ack) })
}

/// Chooses replacements for failed or vacant positions from the writable, reachable bookies of the
/// pool.
pub fn choose_replacements(
    bookies: &dyn BookiePool,
    spread: Spread,
    ensemble: &[BookieId],
    failed: &[usize],
    random: &Random,
) -> Vec<(usize, BookieId)> {
    let rack_of = |bookie| bookies.rack(bookie);
    let mut writable = bookies.writable();
    writable.retain(|bookie| bookies.is_reachable(*bookie));
    Placement { writable: &writable, rack_of: &rack_of, spread }
        .replacements(ensemble, failed, random)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::RandomSource;

    struct Counting;

    impl RandomSource for Counting {
        fn value(&self, label: u64, index: u64) -> u64 {
            (label ^ index).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(17)
        }
    }

    fn quorum(ensemble: u32, write: u32, ack: u32) -> Quorum {
        Quorum::new(ensemble, write, ack).unwrap()
    }

    fn placed<'a>(
        writable: &'a [BookieId],
        rack_of: &'a dyn Fn(BookieId) -> Rack,
        quorum: Quorum,
        racks_min: u32,
    ) -> Placement<'a> {
        Placement { writable, rack_of, spread: Spread { quorum, racks_min } }
    }

    impl Placement<'_> {
        fn full(&self, random: &Random) -> Option<Vec<BookieId>> {
            self.ensemble(self.spread.quorum.ensemble as usize, random)
        }
    }

    fn anywhere(_: BookieId) -> Rack {
        Rack::default()
    }

    /// Puts bookie `10 r + n` into rack `r`.
    fn by_tens(bookie: BookieId) -> Rack {
        Rack::new(&format!("/r{}", bookie.0 / 10)).unwrap()
    }

    fn bookies(ids: &[u64]) -> Vec<BookieId> {
        ids.iter().copied().map(BookieId).collect()
    }

    #[test]
    fn ensembles_are_distinct_and_spares_are_strangers() {
        let random = Random::new(std::sync::Arc::new(Counting));
        let all: Vec<BookieId> = (0..5).map(BookieId).collect();
        let placement = placed(&all, &anywhere, quorum(3, 3, 2), 1);
        let mut seen = std::collections::BTreeSet::new();
        for _ in 0..50 {
            let ensemble = placement.full(&random).unwrap();
            assert!(ensemble.iter().all(|a| ensemble.iter().filter(|b| a == *b).count() == 1));
            seen.extend(ensemble.iter().copied());
            let found = placement.replacements(&ensemble, &[0, 1, 2], &random);
            assert_eq!(found.len(), 2);
            assert!(found.iter().all(|(_, bookie)| !ensemble.contains(bookie)));
            // A healthy bookie of the ensemble must not replace a failed one: two positions on one
            // bookie are one copy.
            let without_spares = placed(&ensemble, &anywhere, quorum(3, 3, 2), 1);
            for failed in 0..3 {
                assert_eq!(without_spares.replacements(&ensemble, &[failed], &random), []);
                let found = placement.replacements(&ensemble, &[failed], &random);
                assert!(found.len() == 1 && !ensemble.contains(&found[0].1));
            }
        }
        assert_eq!(seen.len(), all.len(), "every bookie gets its share");
        assert_eq!(placed(&all, &anywhere, quorum(6, 3, 2), 1).full(&random), None);
    }

    #[test]
    fn write_sets_touch_as_many_racks_as_there_are() {
        let random = Random::new(std::sync::Arc::new(Counting));
        let racks = |ids: &[BookieId]| {
            let racks: std::collections::BTreeSet<Rack> =
                ids.iter().map(|id| by_tens(*id)).collect();
            racks.len()
        };
        // Two thirds of the bookies are in one rack.
        let all = bookies(&[0, 1, 2, 3, 4, 5, 10, 11, 20]);
        let placement = placed(&all, &by_tens, quorum(3, 3, 2), 3);
        for _ in 0..50 {
            let ensemble = placement.full(&random).unwrap();
            assert_eq!(racks(&ensemble), 3, "{ensemble:?}");
        }
        // Striped: every two neighbours, including the last and the first, are in different racks.
        let all = bookies(&[0, 1, 10, 11]);
        let placement = placed(&all, &by_tens, quorum(4, 2, 2), 2);
        for _ in 0..50 {
            let ensemble = placement.full(&random).unwrap();
            for position in 0..4 {
                assert_eq!(racks(&[ensemble[position], ensemble[(position + 1) % 4]]), 2);
            }
        }
    }

    #[test]
    fn too_few_racks_are_refused_only_when_they_are_demanded() {
        let random = Random::new(std::sync::Arc::new(Counting));
        let all = bookies(&[0, 1, 2, 3]);
        assert_eq!(placed(&all, &by_tens, quorum(3, 3, 2), 2).full(&random), None);
        assert!(placed(&all, &by_tens, quorum(3, 3, 2), 1).full(&random).is_some());
        // A minimum above the write quorum requires one rack per copy.
        let all = bookies(&[0, 10, 20]);
        assert!(placed(&all, &by_tens, quorum(2, 2, 2), 9).full(&random).is_some());
    }

    #[test]
    fn a_vacancy_stands_for_a_rack_but_not_in_the_ack_quorum() {
        let random = Random::new(std::sync::Arc::new(Counting));
        let two_racks = bookies(&[0, 1, 10, 11]);
        let placement = placed(&two_racks, &by_tens, quorum(3, 3, 2), 3);
        assert_eq!(placement.full(&random), None);
        let ensemble = placement.ensemble(2, &random).unwrap();
        assert_ne!(by_tens(ensemble[0]), by_tens(ensemble[1]));
        assert_eq!(ensemble[2], BookieId::vacancy(2));
        assert_eq!(placement.replacements(&ensemble, &[2], &random), []);
        let one_rack = bookies(&[0, 1, 2]);
        assert_eq!(placed(&one_rack, &by_tens, quorum(3, 3, 2), 2).ensemble(2, &random), None);
    }

    #[test]
    fn a_replacement_comes_from_a_rack_of_its_own() {
        let random = Random::new(std::sync::Arc::new(Counting));
        let all = bookies(&[0, 1, 10, 11, 20, 21]);
        let ensemble = bookies(&[0, 10, 20]);
        for _ in 0..20 {
            let placement = placed(&all, &by_tens, quorum(3, 3, 2), 1);
            assert_eq!(placement.replacements(&ensemble, &[1], &random), [(1, BookieId(11))]);
        }
        // The only spare shares a rack: accepted without a minimum, refused with one.
        let all = bookies(&[0, 1, 20]);
        let wish = placed(&all, &by_tens, quorum(3, 3, 2), 1);
        assert_eq!(wish.replacements(&ensemble, &[1], &random), [(1, BookieId(1))]);
        let rule = placed(&all, &by_tens, quorum(3, 3, 2), 3);
        assert_eq!(rule.replacements(&ensemble, &[1], &random), []);
    }
}
