//! The assignors of KIP-848. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::record::{Member, Slot};
use crate::kafka_protocol::Uuid;

const UNIFORM: &str = "uniform";
const RANGE: &str = "range";
pub(super) const NAMES: [&str; 2] = [UNIFORM, RANGE];
/// Passes that even out the loads. One is enough if all members want the same topics; otherwise the result
/// may stay uneven.
const PASSES_MAX: usize = 8;

#[derive(Default)]
struct Topic {
    /// The most partitions that a member has seen.
    partitions: i32,
    /// The places of the members that want it.
    members: Vec<usize>,
}

/// The indexes of a member's partitions in each topic that it wants.
type Hand = BTreeMap<Uuid, Vec<i32>>;

/// Returns the assignor that most members ask for, and the sorted target of each member.
pub(super) fn assign(members: &[&Member]) -> (&'static str, Vec<Vec<Slot>>) {
    let (mut topics, mut hands) = (BTreeMap::<_, Topic>::new(), vec![Hand::new(); members.len()]);
    for (place, member) in members.iter().enumerate() {
        for shape in &member.interest.topics {
            let topic = topics.entry(shape.end.topic()).or_default();
            topic.partitions = topic.partitions.max(shape.end.index);
            topic.members.push(place);
            hands[place].insert(shape.end.topic(), Vec::new());
        }
    }
    let votes = |name| members.iter().filter(|one| one.assignor.as_deref() == Some(name)).count();
    let name = if votes(RANGE) > votes(UNIFORM) { RANGE } else { UNIFORM };
    match name {
        RANGE => range(members, topics, &mut hands),
        _ => uniform(members, &topics, &mut hands),
    }
    let targets = hands.into_iter().map(|hand| {
        let mut target = Vec::new();
        for (id, indexes) in hand {
            target.extend(indexes.into_iter().map(|index| Slot::new(id, index)));
        }
        target.sort();
        target
    });
    (name, targets.collect())
}

/// Gives a member the same range of all topics with equal members and partitions.
fn range(members: &[&Member], topics: BTreeMap<Uuid, Topic>, hands: &mut [Hand]) {
    for (id, Topic { partitions, members: mut places }) in topics {
        // Static members keep their ranges when they get new ids.
        places.sort_by_key(|place| &members[*place].instance);
        let (count, mut next) = (places.len() as i32, 0);
        for (rank, place) in (0..).zip(places) {
            let end = next + partitions / count + i32::from(rank < partitions % count);
            hands[place].insert(id, (next..end).collect());
            next = end;
        }
    }
}

/// Evens out the numbers of partitions, and moves few of them.
fn uniform(members: &[&Member], topics: &BTreeMap<Uuid, Topic>, hands: &mut [Hand]) {
    let (mut kept, mut loads) = (BTreeSet::new(), vec![0; members.len()]);
    for (place, member) in members.iter().enumerate() {
        for slot in &member.target {
            if let Some(indexes) = hands[place].get_mut(&slot.topic())
                && (0..topics[&slot.topic()].partitions).contains(&slot.index)
                && kept.insert(*slot)
            {
                indexes.push(slot.index);
                loads[place] += 1;
            }
        }
    }
    for (id, topic) in topics {
        let mut takers: BTreeSet<_> = topic.members.iter().map(|at| (loads[*at], *at)).collect();
        for index in (0..topic.partitions).filter(|index| !kept.contains(&Slot::new(*id, *index))) {
            let Some((_, place)) = takers.pop_first() else { break };
            hands[place].entry(*id).or_default().push(index);
            loads[place] += 1;
            takers.insert((loads[place], place));
        }
    }
    for _ in 0..PASSES_MAX {
        if !even_out(hands, &mut loads) {
            break;
        }
    }
}

/// Moves partitions from the fullest members to the emptiest that want them. Returns whether any moved.
fn even_out(hands: &mut [Hand], loads: &mut [usize]) -> bool {
    let mut order: BTreeSet<_> = loads.iter().copied().zip(0_usize..).collect();
    let mut has_moved = false;
    while let Some((most, giver)) = order.pop_last() {
        let mut takers = order.iter().take_while(|(load, _)| load + 1 < most);
        let found = takers.find_map(|&(_, taker)| {
            let own = hands[giver].iter().filter(|(_, indexes)| !indexes.is_empty());
            let leads = own.filter_map(|(id, indexes)| {
                Some((indexes.len() as i64 - hands[taker].get(id)?.len() as i64, *id))
            });
            leads.max().map(|(_, id)| (taker, id))
        });
        let Some((taker, id)) = found else { continue };
        let index = hands[giver].entry(id).or_default().pop();
        hands[taker].entry(id).or_default().extend(index);
        order.remove(&(loads[taker], taker));
        loads[giver] -= 1;
        loads[taker] += 1;
        order.extend([(loads[giver], giver), (loads[taker], taker)]);
        has_moved = true;
    }
    has_moved
}
