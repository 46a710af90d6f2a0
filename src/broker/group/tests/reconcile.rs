//! KIP-848 and its assignors.

use super::rig::{REBALANCE, Rig, indexes};
use crate::broker::group::assignor::assign;
use crate::broker::group::record::Member;
use crate::broker::group::{Slot, TopicShape};
use crate::kafka_protocol::{ErrorCode, Uuid};

fn told(rig: &mut Rig, id: &str, epoch: i32, owned: &[i32]) -> (i32, Vec<i32>) {
    let answer = rig.beat(id, epoch, owned).unwrap();
    (answer.epoch, answer.assignment.map_or(owned.to_vec(), |slots| indexes(&slots)))
}

/// Returns a group in which `a` has been told to give partition 1 up for `b`.
fn revoking() -> Rig {
    let mut rig = Rig::new();
    assert_eq!(told(&mut rig, "a", 0, &[]), (1, vec![0, 1]));
    assert_eq!(told(&mut rig, "b", 0, &[]), (2, vec![]));
    assert_eq!(told(&mut rig, "a", 1, &[0, 1]), (1, vec![0]));
    rig
}

#[test]
fn a_partition_moves_when_its_owner_has_let_go() {
    let mut rig = revoking();
    rig.fail_over();
    assert!(!rig.beat("a", 1, &[0, 1]).unwrap().is_idle && rig.beat("b", 2, &[]).unwrap().is_idle);
    let held = rig.hold("b");
    assert!(rig.commit("a", 1, 5, None).is_ok() && !rig.answers.contains_key(&held));
    for _lost in 0..2 {
        assert_eq!(told(&mut rig, "a", 1, &[0]), (2, vec![0]));
    }
    assert!(rig.answers.contains_key(&held));
    assert_eq!(told(&mut rig, "b", 2, &[]), (2, vec![1]));
    assert_eq!(rig.commit("a", 1, 5, None), Err(ErrorCode::STALE_MEMBER_EPOCH));
    assert_eq!(rig.beat("a", 1, &[0, 1]), Err(ErrorCode::FENCED_MEMBER_EPOCH));
    assert_eq!(rig.beat("c", 2, &[]), Err(ErrorCode::UNKNOWN_MEMBER_ID));

    rig.beat("b", -1, &[]).unwrap();
    assert_eq!(told(&mut rig, "a", 2, &[0]), (3, vec![0, 1]));
    assert_eq!(rig.commit("a", 2, 6, None), Ok(()), "it has lost nothing since");
}

#[test]
fn new_targets_do_not_prolong_a_revocation() {
    let mut rig = revoking();
    rig.pass(REBALANCE / 2);
    rig.partitions = 6;
    rig.beat("b", 2, &[]).unwrap();
    assert_eq!(told(&mut rig, "a", 1, &[0, 1]), (1, vec![0]));
    rig.pass(REBALANCE / 2);
    assert_eq!(rig.members(), ["b"]);
}

#[test]
fn a_static_member_keeps_its_partitions_while_it_is_away() {
    let mut rig = Rig::new();
    rig.beat("s.1", 0, &[]).unwrap();
    assert_eq!(rig.beat("s.2", 0, &[]), Err(ErrorCode::UNRELEASED_INSTANCE_ID));
    rig.beat("s.1", -2, &[]).unwrap();
    rig.beat("b", 0, &[]).unwrap();
    assert_eq!(told(&mut rig, "s.2", 0, &[]), (2, vec![0]));
    assert_eq!(told(&mut rig, "b", 2, &[]), (2, vec![1]));
    assert_eq!(rig.beat("s.1", 1, &[]), Err(ErrorCode::FENCED_INSTANCE_ID));
}

/// Returns a member that wants topics of 300 partitions.
fn member(topics: u128, assignor: &str) -> Member {
    let mut member = Member { assignor: Some(assignor.to_owned()), ..Member::default() };
    let shape = |id| TopicShape { name: String::new(), end: Slot::new(Uuid(id), 300) };
    member.interest.topics = (0..topics).map(shape).collect();
    member
}

#[test]
fn assignors_are_even_and_move_little() {
    let targets = |members: &[Member]| assign(&members.iter().collect::<Vec<_>>()).1;
    let mut members = vec![member(3, "uniform"); 10];
    for (place, target) in targets(&members[1..]).into_iter().enumerate() {
        members[place + 1].target = target;
    }
    for (member, target) in members.iter().zip(targets(&members)) {
        assert_eq!(target.len(), 90);
        assert!(member.target.is_empty() || target.iter().all(|one| member.target.contains(one)));
    }
    let unlike = targets(&[1, 2, 3].map(|topics| member(topics, "uniform")));
    assert!(unlike.iter().all(|target| target.len().abs_diff(300) <= 1));
    let ranges = targets(&vec![member(2, "range"); 7]);
    assert!(indexes(&ranges[6]).into_iter().eq((258..300).chain(258..300)));
}
