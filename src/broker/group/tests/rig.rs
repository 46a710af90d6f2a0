//! One group in a machine, with its log and its clock.

use std::collections::BTreeMap;
use std::mem::take;
use std::time::Duration;

use bytes::Bytes;

use crate::broker::group::embedded::Named;
use crate::broker::group::machine::Machine;
use crate::broker::group::record::{self, Decoder};
use crate::broker::group::state::Ticket;
use crate::broker::group::{
    Answer, Beat, BeatAnswer, Client, Group, Interest, Joining, Offset, Sender, Slot, TopicShape,
};
use crate::broker::transaction::Moment;
use crate::domain::{Instant, TransactionId, WallTime};
use crate::kafka_protocol::messages::{join_group, sync_group};
use crate::kafka_protocol::{ErrorCode, Field, Uuid, Writer};

/// The time-outs of all members, in seconds.
pub(super) const SESSION: u64 = 30;
pub(super) const REBALANCE: u64 = 50;

pub(super) const fn slot(index: i32) -> Slot {
    Slot::new(Uuid(1), index)
}

pub(super) fn indexes(slots: &[Slot]) -> Vec<i32> {
    slots.iter().map(|slot| slot.index).collect()
}

/// Returns a sender. Ids such as `s.1` and `s.2` are those of the static member `s`.
pub(super) fn sender(member: &str, epoch: i32) -> Sender<'_> {
    Sender { member, instance: member.split_once('.').map(|(instance, _)| instance), epoch }
}

pub(super) struct Rig {
    pub(super) machine: Machine,
    pub(super) at: Moment,
    pub(super) log: Vec<Bytes>,
    /// The size of the topic `t`.
    pub(super) partitions: i32,
    pub(super) answers: BTreeMap<Ticket, Result<Answer, ErrorCode>>,
    tickets: Ticket,
}

impl Rig {
    pub(super) fn new() -> Self {
        let (machine, log, answers) = Default::default();
        let at = Moment { now: Instant(0), wall: WallTime(0) };
        Self { machine, at, log, partitions: 2, answers, tickets: 0 }
    }

    pub(super) fn step<T>(&mut self, step: impl FnOnce(&mut Group) -> T) -> T {
        let result = self.machine.step("g", self.at, step);
        self.store();
        result
    }

    fn store(&mut self) {
        self.log.extend(record::encode(&take(&mut self.machine.records)));
        self.answers.extend(take(&mut self.machine.answers));
    }

    pub(super) fn pass(&mut self, seconds: u64) {
        self.at.now = self.at.now + Duration::from_secs(seconds);
        self.at.wall.0 += seconds * 1000;
        self.machine.expire(self.at);
        assert!(self.machine.next_deadline().is_none_or(|next| next > self.at.now));
        self.store();
    }

    /// Restores the machine from the log, which must give the same state.
    pub(super) fn fail_over(&mut self) {
        self.store();
        let (live, mut decoder) = (take(&mut self.machine), Decoder::default());
        for record in self.log.iter().flat_map(|entry| decoder.push(entry).unwrap()) {
            self.machine.apply(record, self.at);
        }
        // Reading takes long.
        self.at.now = self.at.now + Duration::from_secs(SESSION);
        self.machine.resume(self.at);
        assert_eq!(self.machine.checkpoint(), live.checkpoint());
        self.log = record::encode(&live.checkpoint());
    }

    pub(super) fn members(&mut self) -> Vec<String> {
        self.step(|group| group.members().keys().cloned().collect())
    }

    fn ask(&mut self, begin: &dyn Fn(&mut Group, Ticket) -> Result<(), ErrorCode>) -> Ticket {
        self.tickets += 1;
        let ticket = self.tickets;
        if let Err(code) = self.step(|group| begin(group, ticket)) {
            self.answers.insert(ticket, Err(code));
        }
        ticket
    }

    pub(super) fn interest(&self) -> Interest {
        let topics = vec![TopicShape { name: "t".to_owned(), end: slot(self.partitions) }];
        Interest { names: vec!["t".to_owned()], topics, ..Interest::default() }
    }

    /// Returns the request of a classic consumer, which gets `id` if it is not a member.
    pub(super) fn joining(&mut self, id: &str, owned: &[i32]) -> Joining {
        let mut writer = Writer::new(0, false);
        1_i16.write(&mut writer);
        self.interest().names.write(&mut writer);
        Bytes::new().write(&mut writer);
        vec![Named("t".to_owned(), owned.to_vec())].write(&mut writer);
        let (name, metadata) = ("range".to_owned(), writer.bytes.freeze());
        let request = join_group::Request {
            session_timeout_ms: SESSION as i32 * 1000,
            rebalance_timeout_ms: REBALANCE as i32 * 1000,
            member_id: self.members().into_iter().find(|known| known == id).unwrap_or_default(),
            group_instance_id: sender(id, 0).instance.map(str::to_owned),
            protocol_type: "consumer".to_owned(),
            protocols: vec![join_group::JoinGroupRequestProtocol { name, metadata }],
            ..Default::default()
        };
        let (client, interest) = (Client::default(), Some(self.interest()));
        Joining { request, version: 3, client, fresh_id: id.to_owned(), interest }
    }

    pub(super) fn send(&mut self, joining: &Joining) -> Ticket {
        self.ask(&|group, ticket| group.join(joining, ticket))
    }

    pub(super) fn join(&mut self, id: &str) -> Ticket {
        let joining = self.joining(id, &[]);
        self.send(&joining)
    }

    pub(super) fn sync(
        &mut self,
        id: &str,
        generation_id: i32,
        given: Vec<(String, Bytes)>,
    ) -> Ticket {
        let one = |(member_id, assignment)| sync_group::SyncGroupRequestAssignment {
            member_id,
            assignment,
        };
        let (member_id, assignments) = (id.to_owned(), given.into_iter().map(one).collect());
        let request =
            sync_group::Request { generation_id, member_id, assignments, ..Default::default() };
        self.ask(&|group, ticket| group.sync(&request, ticket))
    }

    pub(super) fn heartbeat(&mut self, id: &str, generation: i32) -> Result<bool, ErrorCode> {
        let interest = Some(self.interest());
        self.step(|group| group.heartbeat(sender(id, generation), 0, interest))
    }

    pub(super) fn hold(&mut self, id: &str) -> Ticket {
        self.ask(&|group, ticket| {
            group.await_news(id, ticket);
            Ok(())
        })
    }

    pub(super) fn beat(
        &mut self,
        id: &str,
        epoch: i32,
        owned: &[i32],
    ) -> Result<BeatAnswer, ErrorCode> {
        let beat = Beat {
            session_millis: Some(SESSION as u32 * 1000),
            rebalance_millis: Some(REBALANCE as u32 * 1000),
            interest: Some(self.interest()),
            owned: Some(owned.iter().copied().map(slot).collect()),
            ..Beat::default()
        };
        self.step(|group| group.beat(sender(id, epoch), beat))
    }

    /// Commits an offset of partition 0.
    pub(super) fn commit(
        &mut self,
        id: &str,
        epoch: i32,
        offset: i64,
        within: Option<TransactionId>,
    ) -> Result<(), ErrorCode> {
        let topic = "persistent://public/default/t".to_owned();
        let offsets = vec![Offset { slot: slot(0), topic, offset, ..Offset::default() }];
        self.step(|group| group.commit(sender(id, epoch), offsets, within))
    }
}
