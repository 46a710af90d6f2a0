//! P4, P9: a subscription delivers exactly the messages that are committed and not acknowledged, through
//! partial and cumulative acknowledgements, transactions, seeks and skips.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use async_trait::async_trait;

use super::handles::{BURST_MAX, Receiver, draw_entry, publish};
use super::subscription_model::{Ack, Model};
use super::{Probe, ProbeError, Turn};
use crate::broker::{
    AckError, AckRequest, AckTarget, AckType, Delivery, InitialPosition, SeekTarget, SkipTo, Topic,
    TransactionAck,
};
use crate::domain::{Position, TransactionId};
use crate::runtime::Random;
use crate::simulator::plan::Plan;
use crate::simulator::workloads::KEEPER;

const NAME: &str = "probe";
/// Transactions that publish, and as many that acknowledge, at one time.
const TRANSACTIONS: usize = 2;
/// Less than the time after which a topic asks coordinators for its transactions. None knows these.
const TRANSACTION_AGE_MAX: Duration = Duration::from_secs(28);
/// Time in which a consumer would get more than it should.
const SURPLUS_TIME: Duration = Duration::from_millis(20);
/// The choices of a step that acknowledge in a transaction.
const HOLDS: Range<u64> = 12..18;

pub(super) struct SubscriptionProbe {
    model: Model,
    /// True if another subscription keeps all entries, so that this one may go back.
    keeps_all: bool,
    receiver: Option<Receiver>,
    /// The open transactions: first those that publish, then those that acknowledge.
    transactions: [TransactionId; 2 * TRANSACTIONS],
    /// The place of the entry that was acknowledged last.
    last_place: usize,
    /// Messages that were acknowledged or held at some time.
    touched: BTreeSet<(Position, u32)>,
    /// Messages that were deliverable when metadata was backed up.
    in_backup: BTreeSet<(Position, u32)>,
}

/// Returns a bit set as clients send it, without trailing zero words.
fn bit_set(messages: impl Iterator<Item = u32>) -> Vec<u64> {
    let mut words = Vec::new();
    for message in messages.map(|message| message as usize) {
        words.resize(words.len().max(message / 64 + 1), 0);
        words[message / 64] |= 1 << (message % 64);
    }
    words
}

fn messages_in(deliveries: &[Delivery]) -> impl Iterator<Item = (Position, u32)> {
    deliveries.iter().flat_map(|delivery| {
        let is_set = |message: &u32| {
            let word = |words: &Vec<u64>| words.get(*message as usize / 64).copied().unwrap_or(0);
            delivery.ack_set.as_ref().is_none_or(|words| word(words) >> (message % 64) & 1 == 1)
        };
        (0..delivery.message_count).filter(is_set).map(|message| (delivery.position, message))
    })
}

/// Waits for the messages that a broker owes a consumer. Returns all deliveries.
async fn receive_all(
    receiver: &Receiver,
    turn: &mut Turn<'_>,
    owed: &BTreeSet<(Position, u32)>,
) -> Result<Vec<Delivery>, ProbeError> {
    let missing = |got: &[Delivery]| owed.difference(&messages_in(got).collect()).next().copied();
    let got = receiver.receive(turn, |got| missing(got).is_none()).await?;
    turn.expect("a message that the consumer does not get", missing(&got), None)?;
    Ok(got)
}

#[async_trait]
impl Probe for SubscriptionProbe {
    const CHECKER: &'static str = "subscription_is_exact";
    const PROMISE: &'static str = "P4";

    async fn begin(topic: &Topic, _plan: &Plan, random: &Random) -> Result<Self, ProbeError> {
        let keeps_all = random.chance(0.6);
        for name in [NAME].into_iter().chain(keeps_all.then_some(KEEPER)) {
            topic.create_subscription(name, InitialPosition::Earliest, Vec::new()).await?;
        }
        Ok(Self {
            model: Model::default(),
            keeps_all,
            receiver: None,
            transactions: std::array::from_fn(|_| TransactionId::new(0, random.next())),
            last_place: 0,
            touched: BTreeSet::new(),
            in_backup: BTreeSet::new(),
        })
    }

    async fn compare(&mut self, turn: &mut Turn<'_>) -> Result<(), ProbeError> {
        if let Some(receiver) = self.receiver.take() {
            receiver.consumer.close().await;
        }
        self.compare_backlog(turn).await?;
        let receiver = self.receiver.insert(Receiver::join(turn, NAME).await?);
        turn.note(format!("join, exclusive: {}", receiver.is_exclusive));
        let right: Vec<_> = self.model.deliverable().into_iter().collect();
        let mut got = receiver.receive(turn, |got| messages_in(got).count() >= right.len()).await?;
        turn.state.runtime.clock.sleep(SURPLUS_TIME).await;
        got.extend(receiver.receive(turn, |_| true).await?);
        if !receiver.is_exclusive {
            got.sort_by_key(|delivery| delivery.position);
        }
        let got: Vec<_> = messages_in(&got).collect();
        let same = got.iter().zip(&right).take_while(|(one, two)| one == two).count();
        turn.expect("the next message of a new consumer", got.get(same), right.get(same))?;
        if self.keeps_all {
            let last = receiver.consumer.last_message().await?;
            let last = last.position.map(|position| (position, last.batch_size.unwrap_or(1)));
            let right = self.model.visible().last().map(|entry| (entry.position, entry.size));
            turn.expect("the last entry", last, right)?;
            self.compare_places(turn).await?;
        }
        Ok(())
    }

    async fn step(&mut self, turn: &mut Turn<'_>) -> Result<(), ProbeError> {
        let before = self.model.deliverable();
        let choice = turn.random.below(24);
        match choice {
            0..=3 => self.publish(turn).await?,
            4..=8 => self.end_transaction(turn).await?,
            9..=17 => self.acknowledge(turn, HOLDS.contains(&choice)).await?,
            18 => self.skip(turn).await?,
            19 => self.seek(turn).await?,
            20 => turn.reload().await?,
            _ => return self.compare(turn).await,
        }
        let after = self.model.deliverable();
        self.touched.extend(before.difference(&after));
        // Only a new consumer shows that messages are held back.
        let is_replaced = HOLDS.contains(&choice) && turn.random.chance(0.4);
        let Some(receiver) = self.receiver.as_ref().filter(|one| !is_replaced && !one.is_closed())
        else {
            return self.compare(turn).await;
        };
        // The consumer gets what has become deliverable, and nothing that never was.
        let got = receive_all(receiver, turn, &(&after - &before)).await?;
        let surplus = messages_in(&got).find(|one| !before.contains(one) && !after.contains(one));
        turn.expect("a message that the consumer must not get", surplus, None)
    }

    fn backed_up(&mut self) {
        self.in_backup = self.model.deliverable();
    }

    async fn compare_restored(&mut self, turn: &mut Turn<'_>) -> Result<(), ProbeError> {
        let receiver = Receiver::join(turn, NAME).await?;
        let got = receive_all(&receiver, turn, &(&self.in_backup - &self.touched)).await?;
        let is_known = |one: &Position| self.model.entries.iter().any(|it| it.position == *one);
        let aborted = got.iter().map(|delivery| delivery.position).find(|one| !is_known(one));
        turn.expect("an aborted entry that is delivered after the restore", aborted, None)
    }

    fn disconnect(&mut self) {
        self.receiver = None;
    }

    fn is_outdated(&self, age: Duration) -> bool {
        age > TRANSACTION_AGE_MAX && self.model.has_open_transactions()
    }
}

impl SubscriptionProbe {
    async fn compare_backlog(&self, turn: &mut Turn<'_>) -> Result<(), ProbeError> {
        let backlog = self.model.backlog();
        let place = turn.random.below(backlog.len() as u64 + 1);
        let log = turn.topic.log()?;
        let found = log.unacknowledged(NAME, place + 1).await?.map(|entry| entry.position);
        let mut stats = turn.topic.stats().await.subscriptions.into_iter();
        log.check_open()?;
        let count = stats.find(|one| one.name == NAME).map(|one| one.backlog_entries);
        let count = count.ok_or_else(|| ProbeError::Failed("no statistics".to_owned()))?;
        turn.expect("the backlog", count, backlog.len() as u64)?;
        let right = backlog.get(place as usize).and_then(|at| self.model.visible().get(*at));
        let what = format!("unacknowledged entry {}", place + 1);
        turn.expect(&what, found, right.map(|entry| entry.position))
    }

    async fn compare_places(&self, turn: &mut Turn<'_>) -> Result<(), ProbeError> {
        let all: Vec<_> = self.model.visible().iter().map(|entry| entry.position).collect();
        let (log, at) = (turn.topic.log()?.clone(), turn.random.below(all.len() as u64 + 1));
        for (from_end, right) in
            [(false, all.get(at as usize)), (true, all.iter().nth_back(at as usize))]
        {
            let found = log.entry_at(at + 1, from_end).await?.map(|entry| entry.position);
            turn.expect(
                &format!("entry {}, from the end: {from_end}", at + 1),
                found.as_ref(),
                right,
            )?;
        }
        let Some((own, later)) = all[at as usize..].split_first() else { return Ok(()) };
        turn.expect("the page after an entry", &log.neighbours(*own, false, all.len())[..], later)
    }

    async fn publish(&mut self, turn: &mut Turn<'_>) -> Result<(), ProbeError> {
        let id = turn.random.pick(&self.transactions[..TRANSACTIONS]).copied();
        let id = id.filter(|_| turn.random.chance(0.4));
        let mut entries: Vec<_> =
            (0..=turn.random.below(BURST_MAX)).map(|_| draw_entry(turn)).collect();
        entries.iter_mut().for_each(|entry| entry.attributes.transaction = id);
        for (entry, outcome) in entries.iter().zip(publish(turn, &entries).await?) {
            let (position, size) = (outcome.result?, entry.message_count);
            turn.note(format!("publish {position} with {size}{}", suffix(id)));
            self.model.publish(position, size, id);
        }
        Ok(())
    }

    async fn end_transaction(&mut self, turn: &mut Turn<'_>) -> Result<(), ProbeError> {
        let place = turn.random.below(self.transactions.len() as u64) as usize;
        let next = TransactionId::new(0, turn.random.next());
        let id = std::mem::replace(&mut self.transactions[place], next);
        let (commits, publishes) = (turn.random.chance(0.5), place < TRANSACTIONS);
        turn.note(format!("{}{}", if commits { "commit" } else { "abort" }, suffix(Some(id))));
        turn.topic.end_transaction((!publishes).then(|| NAME.to_owned()), id, commits).await?;
        match publishes {
            true => self.model.end_publishing(id, commits),
            false => self.model.end_acknowledging(id, commits),
        }
        Ok(())
    }

    /// Returns an acknowledgement, mostly of the last entry again or of one of the oldest, so that requests
    /// meet.
    fn draw_ack(&self, random: &Random, may_be_cumulative: bool) -> Option<Ack> {
        let (visible, mut places) = (self.model.visible(), self.model.backlog());
        places.truncate(1 << random.below(5));
        places.push(random.below(visible.len() as u64 + 1) as usize);
        let place = if random.chance(0.5) { self.last_place } else { *random.pick(&places)? };
        let size = visible.get(place)?.size;
        let last = random.below(u64::from(size)) as u32;
        let (ack_type, messages) = match random.below(6) {
            0 | 1 if may_be_cumulative => (AckType::Cumulative, 0..last + 1),
            0 | 2 => (AckType::Individual, 0..size),
            3 => (AckType::Individual, last..size),
            _ => (AckType::Individual, last..last + 1),
        };
        Some(Ack { ack_type, place, messages: messages.collect() })
    }

    async fn acknowledge(&mut self, turn: &mut Turn<'_>, is_held: bool) -> Result<(), ProbeError> {
        let Some(Receiver { consumer, is_exclusive, .. }) = &self.receiver else { return Ok(()) };
        let Some(ack) = self.draw_ack(turn.random, *is_exclusive) else { return Ok(()) };
        self.last_place = ack.place;
        let entry = &self.model.entries[ack.place];
        let (position, batch_size, ack_type) = (entry.position, entry.size, ack.ack_type);
        let left = bit_set(entry.all().difference(&ack.messages).copied());
        let id = turn.random.pick(&self.transactions[TRANSACTIONS..]).copied().filter(|_| is_held);
        let ends = ack.messages.first().zip(ack.messages.last()).unwrap_or((&0, &0));
        turn.note(format!("acknowledge {position} {ends:?} {ack_type:?}{}", suffix(id)));
        let Some(id) = id else {
            let targets = vec![AckTarget { position, ack_set: (!left.is_empty()).then_some(left) }];
            consumer.acknowledge(AckRequest { ack_type, targets }).await??;
            self.model.acknowledge(&ack);
            return Ok(());
        };
        let acks = vec![TransactionAck { position, left, batch_size }];
        let is_accepted = match consumer.acknowledge_in(id, ack_type, acks).await? {
            Err(AckError::Conflict(_)) => false,
            answer => answer.map(|()| true)?,
        };
        if let Some(right) = self.model.accepts(id, &ack) {
            turn.expect("the acceptance of the acknowledgement", is_accepted, right)?;
        }
        match is_accepted {
            true => self.model.hold(id, &ack),
            false => turn.note("refused".to_owned()),
        }
        Ok(())
    }

    async fn skip(&mut self, turn: &mut Turn<'_>) -> Result<(), ProbeError> {
        let count = 1 + turn.random.below(4);
        turn.note(format!("skip {count}"));
        turn.topic.skip(NAME, SkipTo::Entries(count)).await?;
        let last = self.model.backlog().into_iter().take(count as usize).next_back();
        if let Some((last, visible)) = last.zip(self.model.visible().len().checked_sub(1)) {
            let place = last.min(visible);
            let messages = self.model.entries[place].all();
            self.model.acknowledge(&Ack { ack_type: AckType::Cumulative, place, messages });
        }
        Ok(())
    }

    async fn seek(&mut self, turn: &mut Turn<'_>) -> Result<(), ProbeError> {
        let visible = self.model.visible();
        let place = turn.random.below(visible.len() as u64 + 1) as usize;
        let (target, to) = match visible.get(place).filter(|_| self.keeps_all) {
            None => (SeekTarget::Latest, (visible.len(), 0)),
            Some(_) if turn.random.chance(0.3) => (SeekTarget::Earliest, (0, 0)),
            Some(entry) => {
                let first = turn.random.below(u64::from(entry.size)) as u32;
                let set = (first > 0).then(|| bit_set(first..entry.size));
                (SeekTarget::At(entry.position, set), (place, first))
            }
        };
        turn.note(format!("seek {target:?}"));
        turn.topic.reset_subscription(NAME, target).await?;
        self.model.seek(to);
        Ok(())
    }
}

/// Names a transaction by its last digits.
fn suffix(id: Option<TransactionId>) -> String {
    id.map_or_else(String::new, |id| format!(" in {}", id.number % 10_000))
}
