//! The places that the topics of a log wait for. Pure.
//!
//! The messages of one topic lie far apart, so each costs a request to a bookie. When many topics read their
//! backlogs at once, their places are neighbours, and one request serves a whole stretch of them.

use std::collections::{BTreeMap, VecDeque};

use super::format::Place;

/// The distance, in entries, up to which a place joins a stretch. The entries between are read in vain.
const DISTANCE_MAX: u32 = 8;
/// The weight after which no place joins a stretch, and the most that its request asks for.
const STRETCH_WEIGHT: u64 = 256 << 10;

/// Segment, entry, and a number that separates the waiters for one place.
type Key = (u32, u32, u64);

/// Places of one segment in ascending order, each with its waiter. Never empty.
pub(super) type Stretch<W> = VecDeque<(Place, W)>;

pub(super) struct ReadQueue<W> {
    waiting: BTreeMap<Key, (Place, W)>,
    /// The order of service. It may list places that have left with the stretch of an earlier one.
    order: VecDeque<Key>,
    added: u64,
}

impl<W> ReadQueue<W> {
    pub(super) const fn new() -> Self {
        Self { waiting: BTreeMap::new(), order: VecDeque::new(), added: 0 }
    }

    fn insert(&mut self, (place, waiter): (Place, W)) -> Key {
        self.added += 1;
        let key = (place.segment, place.entry, self.added);
        self.waiting.insert(key, (place, waiter));
        key
    }

    pub(super) fn push(&mut self, wanted: (Place, W)) {
        let key = self.insert(wanted);
        self.order.push_back(key);
    }

    /// Takes back what the answer for a stretch has not reached. It is served next.
    pub(super) fn put_back(&mut self, rest: Stretch<W>) {
        for wanted in rest.into_iter().rev() {
            let key = self.insert(wanted);
            self.order.push_front(key);
        }
    }

    /// Takes the place that has waited longest, and those that follow it closely. Drops places whose
    /// waiter `has_left`.
    pub(super) fn take(&mut self, has_left: impl Fn(&W) -> bool) -> Option<Stretch<W>> {
        let oldest = loop {
            let found = self.waiting.remove(&self.order.pop_front()?);
            if let Some(oldest) = found.filter(|(_, waiter)| !has_left(waiter)) {
                break oldest;
            }
        };
        let (mut last, mut weight) = (oldest.0, oldest.0.weight());
        let mut stretch = Stretch::from([oldest]);
        while weight < STRETCH_WEIGHT {
            let reach = last.entry.saturating_add(DISTANCE_MAX);
            let near = (last.segment, last.entry, 0)..=(last.segment, reach, u64::MAX);
            let key = self.waiting.range(near).next().map(|(key, _)| *key);
            let Some(next) = key.and_then(|key| self.waiting.remove(&key)) else { break };
            if !has_left(&next.1) {
                (last, weight) = (next.0, weight + next.0.weight());
                stretch.push_back(next);
            }
        }
        Some(stretch)
    }
}

/// Returns the bytes to ask for. They cover the entries between the places if those are no larger.
pub(super) fn request_bytes<W>(stretch: &Stretch<W>) -> u32 {
    let weight: u64 = stretch.iter().map(|(place, _)| place.weight()).sum();
    (weight * u64::from(DISTANCE_MAX)).min(STRETCH_WEIGHT) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a queue of places whose waiters are their indexes.
    fn queue(places: &[(u32, u32)], bytes: u32) -> ReadQueue<usize> {
        let mut queue = ReadQueue::new();
        for (waiter, &(segment, entry)) in places.iter().enumerate() {
            queue.push((Place { segment, entry, bytes }, waiter));
        }
        queue
    }

    fn stretches(mut queue: ReadQueue<usize>, gone: &[usize]) -> Vec<Vec<usize>> {
        let stretches = std::iter::from_fn(|| queue.take(|waiter| gone.contains(waiter)));
        stretches.map(|stretch| stretch.into_iter().map(|(_, waiter)| waiter).collect()).collect()
    }

    #[test]
    fn the_oldest_place_takes_its_neighbours_along() {
        let places = [(0, 50), (0, 10), (1, 51), (0, 58), (0, 67), (0, 50), (0, 11)];
        assert_eq!(
            stretches(queue(&places, 1), &[]),
            [vec![0, 5, 3], vec![1, 6], vec![2], vec![4]]
        );
        assert_eq!(stretches(queue(&places, 1), &[1, 2, 3]), [vec![0, 5], vec![4], vec![6]]);
    }

    #[test]
    fn a_stretch_is_bounded_and_its_rest_comes_first() {
        let mut queue = queue(&[(0, 0), (0, 1), (0, 2), (0, 3), (1, 0)], 100 << 10);
        let mut stretch = queue.take(|_| false).unwrap();
        assert_eq!((stretch.len(), u64::from(request_bytes(&stretch))), (3, STRETCH_WEIGHT));
        queue.put_back(stretch.split_off(1));
        assert_eq!(stretches(queue, &[]), [vec![1, 2, 3], vec![4]]);
    }
}
