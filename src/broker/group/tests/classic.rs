//! The classic protocol.

use bytes::Bytes;

use super::rig::{REBALANCE, Rig, SESSION};
use crate::broker::group::{Answer, Joining};
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::join_group;

fn joined(rig: &Rig, ticket: u64) -> &join_group::Response {
    match rig.answers.get(&ticket) {
        Some(Ok(Answer::Joined(joined))) => joined,
        other => panic!("{other:?}"),
    }
}

/// Returns a group in generation 2 that waits for the assignment of its leader.
fn completing(leader: &str, follower: &str) -> Rig {
    let mut rig = Rig::new();
    let [_, second, first] = [leader, follower, leader].map(|id| rig.join(id));
    assert_eq!([first, second].map(|ticket| joined(&rig, ticket).members.len()), [2, 0]);
    rig
}

fn stable(leader: &str, follower: &str) -> Rig {
    let mut rig = completing(leader, follower);
    rig.sync(leader, 2, Vec::new());
    rig
}

#[test]
fn each_phase_answers_as_in_kafka() {
    let mut rig = completing("a", "b");
    assert_eq!(rig.heartbeat("b", 2), Ok(false));
    assert_eq!(rig.commit("b", 2, 1, None), Err(ErrorCode::REBALANCE_IN_PROGRESS));
    let waiting = rig.sync("b", 2, Vec::new());
    assert!(!rig.answers.contains_key(&waiting));
    rig.sync("a", 2, vec![("b".to_owned(), Bytes::from("all"))]);
    assert!(matches!(&rig.answers[&waiting], Ok(Answer::Synced(it)) if it.assignment == "all"));

    assert_eq!(rig.commit("b", 1, 1, None), Err(ErrorCode::ILLEGAL_GENERATION));
    assert_eq!(rig.commit("", -1, 1, None), Err(ErrorCode::UNKNOWN_MEMBER_ID));
    let again = rig.join("b");
    assert_eq!(joined(&rig, again).generation_id, 2);

    let held = rig.hold("b");
    assert!(!rig.answers.contains_key(&held));
    rig.join("a");
    assert_eq!(rig.answers.get(&held), Some(&Ok(Answer::News)));
    assert_eq!((rig.heartbeat("b", 2), rig.commit("b", 2, 1, None)), (Ok(true), Ok(())));
    let early = rig.sync("b", 2, Vec::new());
    assert_eq!(rig.answers[&early], Err(ErrorCode::REBALANCE_IN_PROGRESS));
}

#[test]
fn a_member_that_does_not_fit_is_refused() {
    let mut rig = stable("a", "b");
    let [mut other, mut hasty, mut large] = ["c"; 3].map(|id| rig.joining(id, &[]));
    other.request.protocols[0].name.push('2');
    hasty.request.session_timeout_ms = 10;
    large.request.protocols[0].metadata = vec![0; 33 << 20].into();
    for (joining, code) in [(other, 23), (hasty, 26), (large, 81)] {
        let ticket = rig.send(&joining);
        assert_eq!(rig.answers[&ticket], Err(ErrorCode(code)));
    }
    assert_eq!(rig.heartbeat("a", 2), Ok(false));
}

#[test]
fn a_new_coordinator_costs_no_rebalance() {
    let mut rig = stable("a", "b");
    rig.fail_over();
    rig.pass(SESSION - 1);
    assert_eq!(rig.heartbeat("a", 2), Ok(false));
    rig.pass(1);
    assert_eq!(rig.members(), ["a"]);
}

#[test]
fn an_unused_member_id_blocks_nothing() {
    let mut rig = Rig::new();
    let mut asking = Joining { version: 4, ..rig.joining("lost", &[]) };
    let (refused, waiting) = (rig.send(&asking), rig.join("a"));
    assert_eq!(rig.answers[&refused], Err(ErrorCode::MEMBER_ID_REQUIRED));
    rig.pass(1);
    assert_eq!(joined(&rig, waiting).members.len(), 1);
    rig.pass(SESSION);
    asking.request.member_id = "lost".to_owned();
    let late = rig.send(&asking);
    assert_eq!(rig.answers[&late], Err(ErrorCode::UNKNOWN_MEMBER_ID));
}

#[test]
fn a_static_member_returns_without_a_rebalance_only_to_a_stable_group() {
    let mut rig = stable("s.1", "b");
    let mut returning = Joining { version: 9, ..rig.joining("s.2", &[1]) };
    returning.client.id = "new".to_owned();
    let ticket = rig.send(&returning);
    assert!(joined(&rig, ticket).skip_assignment);
    assert_eq!(rig.step(|group| group.members()["s.2"].client_id.clone()), "new");
    assert_eq!(rig.heartbeat("s.1", 2), Err(ErrorCode::FENCED_INSTANCE_ID));
    assert_eq!(rig.heartbeat("b", 2), Ok(false));

    let mut rig = completing("a", "s.1");
    rig.join("s.2");
    assert_eq!(rig.heartbeat("a", 2), Ok(true));
}

#[test]
fn closed_connections_end_sessions_early() {
    let mut rig = stable("s.1", "b");
    for ticket in [rig.join("c"), rig.join("b")] {
        rig.step(|group| group.abandon(ticket));
    }
    rig.step(|group| group.disconnect(0));
    assert_eq!(rig.members(), ["b", "s.1"]);
    rig.pass(5);
    assert_eq!(rig.members(), ["s.1"]);
}

#[test]
fn a_rebalance_goes_on_without_members_that_only_send_heartbeats() {
    let (mut unassigned, mut unjoined) = (completing("a", "b"), stable("b", "a"));
    unassigned.fail_over();
    let tickets = [unassigned.sync("b", 2, Vec::new()), unjoined.join("b")];
    for (mut rig, ticket) in [unassigned, unjoined].into_iter().zip(tickets) {
        for _ in 0..2 {
            rig.heartbeat("a", 2).unwrap();
            rig.pass(REBALANCE / 2);
        }
        assert!(rig.members() == ["b"] && rig.answers.contains_key(&ticket));
    }
}
