//! Offsets, their transactions and their expiry.

use std::collections::BTreeSet;

use super::rig::{Rig, sender, slot};
use crate::broker::group::offsets::KEPT_MILLIS;
use crate::broker::group::record::{self, Offset, Record};
use crate::domain::TransactionId;
use crate::kafka_protocol::{ErrorCode, Uuid};

const FIRST: TransactionId = TransactionId::new(0, 1);
const SECOND: TransactionId = TransactionId::new(0, 2);

/// Returns the committed offset and whether it is unstable, after a sweep and a takeover.
fn kept(rig: &mut Rig) -> (Option<i64>, bool) {
    rig.step(|group| group.sweep(&BTreeSet::new()));
    rig.fail_over();
    rig.step(|group| (group.committed(slot(0)).map(|one| one.offset), group.is_unstable(slot(0))))
}

#[test]
fn offsets_count_with_their_transactions_in_the_order_of_their_arrival() {
    for (commits, expected) in [(true, 3), (false, 2)] {
        let mut rig = Rig::new();
        for (offset, within) in [(1, None), (2, Some(FIRST)), (3, Some(SECOND))] {
            rig.at.wall.0 = 100 - offset as u64;
            rig.commit("", -1, offset, within).unwrap();
        }
        assert_eq!(kept(&mut rig), (Some(1), true));
        rig.machine.end_transaction("g", SECOND, commits, rig.at);
        assert_eq!(rig.machine.check_open(FIRST, 0), Ok(()));
        assert_eq!(rig.machine.check_open(SECOND, 0), Err(ErrorCode::INVALID_TXN_STATE));
        rig.machine.end_transaction("g", FIRST, true, rig.at);
        assert_eq!(kept(&mut rig), (Some(expected), false));
    }
}

#[test]
fn offsets_expire_only_when_nobody_uses_them() {
    let mut rig = Rig::new();
    assert_eq!(rig.commit("a", 1, 1, None), Err(ErrorCode::GROUP_ID_NOT_FOUND));
    rig.beat("a", 0, &[]).unwrap();
    rig.commit("a", 1, 1, None).unwrap();
    let read = rig.step(|group| group.delete_offsets(&group.offset_topics(), &[slot(0)].into()));
    assert_eq!(read, Ok([Uuid(1)].into()));
    assert_eq!(rig.step(|group| group.delete()), Err(ErrorCode::NON_EMPTY_GROUP));
    rig.at.wall.0 += KEPT_MILLIS;
    assert_eq!(kept(&mut rig), (Some(1), false));
    rig.beat("a", -1, &[]).unwrap();
    assert_eq!(kept(&mut rig), (Some(1), false));
    rig.at.wall.0 += KEPT_MILLIS;
    rig.commit("", -1, 2, Some(FIRST)).unwrap();
    assert_eq!(kept(&mut rig), (Some(1), true));
    rig.machine.end_transaction("g", FIRST, false, rig.at);
    assert_eq!(kept(&mut rig), (None, false));

    rig.commit("", -1, 1, None).unwrap();
    rig.step(|group| group.sweep(&[Uuid(1)].into()));
    assert!(rig.machine.groups.is_empty(), "its topic is deleted");
}

#[test]
fn an_offset_is_kept_as_long_as_its_client_asks() {
    let mut rig = Rig::new();
    let offset =
        Offset { slot: slot(0), offset: 1, kept_millis: 2 * KEPT_MILLIS, ..Offset::default() };
    rig.step(|group| group.commit(sender("", -1), vec![offset], None)).unwrap();
    for expected in [Some(1), None] {
        rig.at.wall.0 += KEPT_MILLIS;
        assert_eq!(kept(&mut rig), (expected, false));
    }
}

#[test]
fn a_step_counts_only_with_its_last_entry() {
    let mut rig = Rig::new();
    let large = record::encode(&[Record { group: "x".repeat(600_000), ..Record::default() }]);
    rig.log.extend([large[0].clone(), large[1].clone(), large[0].clone()]);
    rig.commit("", -1, 1, None).unwrap();
    assert_eq!(kept(&mut rig), (Some(1), false));
}
