//! Consumers of both protocols in one group, with lost answers, time-outs and takeovers.

use bytes::Bytes;
use proptest::prelude::*;

use super::rig::{Rig, indexes};
use crate::broker::group::embedded::{Named, encode_assignment};
use crate::broker::group::{Answer, Subscription};
use crate::kafka_protocol::messages::join_group::{self, JoinGroupRequestProtocol};
use crate::kafka_protocol::{Field, Reader};

#[derive(Debug, Default)]
struct Consumer {
    id: String,
    is_classic: bool,
    epoch: i32,
    owned: Vec<i32>,
    /// Its last assignment. It gives up the rest later.
    told: Vec<i32>,
    ticket: Option<u64>,
    is_synced: bool,
}

/// Returns a cooperative leader's assignment, which leaves out what another member has reported.
fn lead(joined: &join_group::Response, partitions: i32) -> Vec<(String, Bytes)> {
    let reported = joined.members.iter().map(|member| {
        let metadata = member.metadata.clone();
        let protocols = vec![JoinGroupRequestProtocol { name: String::new(), metadata }];
        let protocol_type = "consumer".to_owned();
        let request = join_group::Request { protocol_type, protocols, ..Default::default() };
        Subscription::of(&request).unwrap().owned.remove(0).1
    });
    let reported: Vec<_> = reported.collect();
    let given = joined.members.iter().enumerate().map(|(place, member)| {
        let own = (place as i32..partitions).step_by(reported.len());
        let own = own.filter(|it| reported[place].contains(it) || !reported.concat().contains(it));
        (member.member_id.clone(), encode_assignment(vec![Named("t".to_owned(), own.collect())]))
    });
    given.collect()
}

impl Consumer {
    fn take(&mut self, told: Vec<i32>) {
        self.owned.extend(&told);
        self.owned.sort_unstable();
        self.owned.dedup();
        self.told = told;
    }

    fn let_go(&mut self) {
        self.is_synced &= self.owned == self.told;
        self.owned.clone_from(&self.told);
    }

    fn act(&mut self, rig: &mut Rig, hears: bool) {
        if !self.is_classic {
            let answer = rig.beat(&self.id, self.epoch, &self.owned).expect("it is never fenced");
            if hears {
                self.epoch = answer.epoch;
                self.take(answer.assignment.map_or(self.told.clone(), |all| indexes(&all)));
            }
            return;
        }
        match self.ticket.take().map(|ticket| rig.answers.remove(&ticket).ok_or(ticket)) {
            Some(Err(ticket)) if hears => self.ticket = Some(ticket),
            Some(Err(ticket)) => rig.step(|group| group.abandon(ticket)),
            Some(Ok(Ok(Answer::Joined(joined)))) if hears => {
                self.epoch = joined.generation_id;
                self.ticket = Some(rig.sync(&self.id, self.epoch, lead(&joined, rig.partitions)));
            }
            Some(Ok(Ok(Answer::Synced(synced)))) if hears => {
                let reader = &mut Reader::new(synced.assignment.slice(2..), 0, false);
                self.take(Vec::<Named>::read(reader).unwrap().pop().map_or(vec![], |it| it.1));
                self.is_synced = true;
            }
            Some(_) => {}
            None if self.is_synced => {
                self.is_synced = !rig.heartbeat(&self.id, self.epoch).unwrap()
            }
            None => {
                self.let_go();
                let joining = rig.joining(&self.id, &self.owned);
                self.ticket = Some(rig.send(&joining));
            }
        }
    }
}

/// Returns the partitions that members use. A removed consumer starts again: its commits would be refused.
fn in_use(rig: &mut Rig, consumers: &mut [Consumer]) -> Vec<i32> {
    let members = rig.members();
    for one in consumers.iter_mut().filter(|one| !members.contains(&one.id)) {
        *one = Consumer { id: one.id.clone(), is_classic: one.is_classic, ..Consumer::default() };
    }
    let mut all: Vec<_> = consumers.iter().flat_map(|one| one.owned.clone()).collect();
    all.sort_unstable();
    assert!(all.is_sorted_by(|one, next| one < next), "two owners: {consumers:?}");
    all
}

fn run(kinds: [bool; 3], steps: &[(usize, u8)]) {
    let mut rig = Rig::new();
    let new =
        |at: usize| Consumer { id: at.to_string(), is_classic: kinds[at], ..Default::default() };
    let mut consumers = [0, 1, 2].map(new);
    for &(place, choice) in steps {
        let one = &mut consumers[place];
        match choice {
            0 | 1 => {
                let _ = rig.step(|group| group.leave(&one.id, None));
                one.is_classic ^= choice == 0;
            }
            2 => rig.pass(16),
            3 => {
                rig.fail_over();
                consumers.iter_mut().for_each(|one| one.ticket = None);
            }
            4 => rig.partitions += 1,
            5 => drop(rig.commit(&one.id, one.epoch, rig.partitions.into(), None)),
            6..10 => one.let_go(),
            _ => one.act(&mut rig, choice > 12),
        }
        in_use(&mut rig, &mut consumers);
    }
    for round in 0..120 {
        let one = &mut consumers[round % 3];
        // A leader notices new partitions.
        one.is_synced &= round / 3 != 20;
        one.act(&mut rig, true);
        one.let_go();
        in_use(&mut rig, &mut consumers);
    }
    assert!(in_use(&mut rig, &mut consumers).into_iter().eq(0..rig.partitions), "{consumers:?}");
    assert_eq!(rig.step(|group| group.state()), "Stable");
    rig.fail_over();
}

proptest! {
    #[test]
    fn no_partition_has_two_owners_and_each_gets_one(
        kinds in any::<[bool; 3]>(),
        steps in proptest::collection::vec((0..3_usize, 0..40_u8), 0..150),
    ) {
        run(kinds, &steps);
    }
}
