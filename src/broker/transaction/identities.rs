//! Kafka's transactional ids at a coordinator. Pure. An id names one producer at a time, which has at most
//! one open transaction. That is an ordinary transaction with a number of its own, so participants never
//! confuse it with the producer's next one.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::machine::{Machine, Moment, TransactionView};
use super::record::{Identity, Participant, Record};
use crate::domain::FormatLevel;
use crate::kafka_protocol::{ErrorCode, ProducerEpoch};
use crate::reached;

/// Ids of one coordinator. At the limit a new one replaces one that was not used for [`KEPT_MILLIS`], or is
/// refused.
const IDENTITIES_MAX: usize = 100_000;
const KEPT_MILLIS: u64 = 7 * 24 * 3600 * 1000;

/// The sender of a request about a transactional id.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Transactor {
    pub transactional_id: String,
    /// [`ProducerEpoch::NONE`] before the producer has an id.
    pub producer: ProducerEpoch,
    /// Absent without access control, and for superusers.
    pub role: Option<String>,
}

/// A request for the open transaction of a producer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Enlistment {
    pub sender: Transactor,
    pub participants: Vec<Participant>,
    /// True to begin the transaction and add the participants as needed. Otherwise they must be in it.
    pub adds: bool,
}

impl Identity {
    pub const fn producer(&self) -> ProducerEpoch {
        ProducerEpoch { id: self.producer_id, epoch: self.epoch as i16 }
    }

    /// Returns whether a producer may have missed the last raise of its own epoch.
    fn succeeds(&self, producer: ProducerEpoch) -> bool {
        self.is_continued && self.transaction.is_none() && raised(producer) == self.producer()
    }

    fn raise(&mut self, is_continued: bool) {
        let next = raised(self.producer());
        (self.producer_id, self.epoch) = (next.id, next.epoch.into());
        self.is_continued = is_continued;
    }

    fn check(&self, producer: ProducerEpoch) -> Result<(), ErrorCode> {
        match producer {
            _ if producer == self.producer() => Ok(()),
            _ if producer.id == self.producer_id || self.succeeds(producer) => {
                Err(ErrorCode::PRODUCER_FENCED)
            }
            _ => Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING),
        }
    }
}

/// Returns the next epoch, or the next id if the epochs are used up. Ids are random, so that one is free.
const fn raised(ProducerEpoch { id, epoch }: ProducerEpoch) -> ProducerEpoch {
    match epoch < i16::MAX - 1 {
        true => ProducerEpoch { id, epoch: epoch + 1 },
        false => ProducerEpoch { id: id.wrapping_add(1), epoch: 0 },
    }
}

impl Machine {
    /// Returns an id as it is now. A transaction that has timed out fences its producer.
    fn current(&self, stored: &Identity) -> Identity {
        let mut identity = stored.clone();
        if identity.transaction.take_if(|number| !self.is_open(*number)).is_some() {
            reached!("kafka: a time-out has fenced a producer");
            identity.committed = Some(false);
            identity.raise(true);
        }
        identity
    }

    fn identity(&self, sender: &Transactor) -> Result<Identity, ErrorCode> {
        let stored = self.identities.get(&sender.transactional_id);
        let stored = stored.ok_or(ErrorCode::INVALID_PRODUCER_ID_MAPPING)?;
        if sender.role.is_some() && stored.owner.is_some() && sender.role != stored.owner {
            return Err(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
        }
        Ok(self.current(stored))
    }

    fn store(&mut self, mut identity: Identity, at: Moment) -> ProducerEpoch {
        identity.used_at = at.wall.0;
        let producer = identity.producer();
        self.write(Record { identity: Some(identity), ..Record::default() }, at);
        producer
    }

    /// Returns the ids with their open transactions.
    pub fn transactional_ids(&self) -> Vec<(Identity, Option<TransactionView>)> {
        let all = self.identities.values().map(|stored| self.current(stored));
        let view = |identity: &Identity| identity.transaction.and_then(|number| self.view(number));
        all.map(|identity| (view(&identity), identity)).map(|(view, one)| (one, view)).collect()
    }

    /// Fences the producers of an id, aborts their transaction, and returns the next one. A new id gets
    /// `fresh_id`.
    pub fn init_producer(
        &mut self,
        sender: &Transactor,
        timeout: Duration,
        fresh_id: i64,
        at: Moment,
    ) -> Result<ProducerEpoch, ErrorCode> {
        let is_continued = sender.producer.id >= 0;
        let mut identity = match self.identity(sender) {
            Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING) => {
                self.make_room(at)?;
                let name = sender.transactional_id.clone();
                Identity { name, producer_id: fresh_id, epoch: -1, ..Identity::default() }
            }
            Ok(known) if known.succeeds(sender.producer) => return Ok(known.producer()),
            Ok(known) if is_continued && known.producer() != sender.producer => {
                return Err(ErrorCode::PRODUCER_FENCED);
            }
            known => known?,
        };
        if let Some(number) = identity.transaction.take() {
            self.end(number, false, at).map_err(|_| ErrorCode::INVALID_TXN_STATE)?;
        }
        identity.raise(is_continued);
        identity.committed = None;
        identity.timeout = timeout.as_millis() as u64;
        identity.owner.clone_from(&sender.role);
        Ok(self.store(identity, at))
    }

    fn make_room(&mut self, at: Moment) -> Result<(), ErrorCode> {
        if self.identities.len() >= IDENTITIES_MAX {
            let is_old = |one: &&Identity| at.wall.0.saturating_sub(one.used_at) >= KEPT_MILLIS;
            let old = self.identities.values().find(is_old).ok_or(ErrorCode::POLICY_VIOLATION)?;
            self.store(Identity { is_forgotten: true, ..old.clone() }, at);
        }
        Ok(())
    }

    /// Returns the number of a producer's open transaction.
    pub fn enlist(&mut self, request: &Enlistment, at: Moment) -> Result<u64, ErrorCode> {
        let mut identity = self.identity(&request.sender)?;
        identity.check(request.sender.producer)?;
        if !request.adds {
            let has_all = |number: &u64| self.has_participants(*number, &request.participants);
            return identity.transaction.filter(has_all).ok_or(ErrorCode::INVALID_TXN_STATE);
        }
        // At a limit, clients try again until other transactions have ended.
        let busy = |_| ErrorCode::CONCURRENT_TRANSACTIONS;
        let number = match identity.transaction {
            Some(number) => number,
            None => {
                let (timeout, owner) = (Duration::from_millis(identity.timeout), &identity.owner);
                let begun =
                    self.begin(timeout, owner.clone(), FormatLevel::Six, at).map_err(busy)?;
                (identity.transaction, identity.committed) = (Some(begun), None);
                identity.is_continued = false;
                self.store(identity, at);
                begun
            }
        };
        self.join(number, request.participants.clone(), at).map_err(busy)?;
        Ok(number)
    }

    /// Ends a producer's transaction. With `raises` (version 2 of the protocol) each transaction has an epoch
    /// of its own. Returns the producer for the next transaction, and the number of the ended one.
    pub fn end_of_producer(
        &mut self,
        sender: &Transactor,
        commits: bool,
        raises: bool,
        at: Moment,
    ) -> Result<(ProducerEpoch, Option<u64>), ErrorCode> {
        let mut identity = self.identity(sender)?;
        let is_sender = match raises {
            true => identity.succeeds(sender.producer),
            false => identity.producer() == sender.producer,
        };
        if is_sender && identity.committed == Some(commits) {
            reached!("kafka: the end of a transaction is repeated");
            return Ok((identity.producer(), None));
        }
        identity.check(sender.producer)?;
        let number = identity.transaction.take();
        match number {
            Some(open) => self.end(open, commits, at).map_err(|_| ErrorCode::INVALID_TXN_STATE)?,
            // The producer does not know whether one of its requests has begun a transaction.
            None if raises && !commits => {}
            None => return Err(ErrorCode::INVALID_TXN_STATE),
        }
        identity.committed = Some(commits);
        if raises {
            identity.raise(true);
        }
        Ok((self.store(identity, at), number))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{Instant, WallTime};

    const AT: Moment = Moment { now: Instant(0), wall: WallTime(0) };
    const TIMEOUT: Duration = Duration::from_secs(60);

    fn sender(producer: ProducerEpoch) -> Transactor {
        Transactor { transactional_id: "id".to_owned(), producer, role: Some("role".to_owned()) }
    }

    fn init(machine: &mut Machine, producer: ProducerEpoch) -> Result<ProducerEpoch, ErrorCode> {
        machine.init_producer(&sender(producer), TIMEOUT, 7, AT)
    }

    fn enlist(
        machine: &mut Machine,
        producer: ProducerEpoch,
        adds: bool,
    ) -> Result<u64, ErrorCode> {
        let participants = vec![Participant { topic: "t".to_owned(), subscription: None }];
        machine.enlist(&Enlistment { sender: sender(producer), participants, adds }, AT)
    }

    #[test]
    fn a_new_producer_fences_the_old_one_and_aborts_its_transaction() {
        let mut before = Machine::default();
        let old = init(&mut before, ProducerEpoch::NONE).unwrap();
        assert_eq!(enlist(&mut before, old, false), Err(ErrorCode::INVALID_TXN_STATE));
        let number = enlist(&mut before, old, true).unwrap();
        let mut machine = Machine::default();
        before.checkpoint().into_iter().for_each(|record| machine.apply(record, AT));
        assert_eq!(enlist(&mut machine, old, false), Ok(number));

        let stranger = Transactor { role: Some("other".to_owned()), ..sender(ProducerEpoch::NONE) };
        let refused = machine.init_producer(&stranger, TIMEOUT, 8, AT);
        assert_eq!(refused, Err(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED));

        assert_eq!(init(&mut machine, ProducerEpoch::NONE), Ok(ProducerEpoch { id: 7, epoch: 1 }));
        assert!(!machine.decision(number).unwrap().0);
        assert_eq!(enlist(&mut machine, old, true), Err(ErrorCode::PRODUCER_FENCED));
        assert_eq!(init(&mut machine, old), Err(ErrorCode::PRODUCER_FENCED));
        let ended = machine.end_of_producer(&sender(old), false, true, AT);
        assert_eq!(ended, Err(ErrorCode::PRODUCER_FENCED));
    }

    #[test]
    fn an_end_can_be_repeated_but_not_changed() {
        for raises in [false, true] {
            let mut machine = Machine::default();
            let first = init(&mut machine, ProducerEpoch::NONE).unwrap();
            let number = enlist(&mut machine, first, true).unwrap();
            let mut end = |commits| machine.end_of_producer(&sender(first), commits, raises, AT);
            let next = ProducerEpoch { epoch: raises.into(), ..first };
            assert_eq!(end(true), Ok((next, Some(number))));
            assert_eq!(end(true), Ok((next, None)));
            assert!(end(false).is_err());
            assert!(enlist(&mut machine, next, true).unwrap() > number);
        }
    }

    #[test]
    fn a_producer_cannot_continue_a_transaction_that_has_timed_out() {
        let mut machine = Machine::default();
        let first = init(&mut machine, ProducerEpoch::NONE).unwrap();
        enlist(&mut machine, first, true).unwrap();
        machine.expire(Moment { now: AT.now + TIMEOUT, ..AT });
        assert_eq!(enlist(&mut machine, first, true), Err(ErrorCode::PRODUCER_FENCED));
        assert!(machine.end_of_producer(&sender(first), true, true, AT).is_err());
        let next = init(&mut machine, first).unwrap();
        assert!(enlist(&mut machine, next, true).is_ok());
    }
}
