//! The task of a member: passes events to the consensus machine and performs its effects, in order.
//!
//! All waiting requests are handled in one turn. The writes of a turn form one group with one sync,
//! and effects that follow any of them are performed after all of them. Only messages before the
//! first write are sent before it, so that a leader's entries travel while it writes them itself.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::ReplicatedConfig;
use super::applying::Results;
use super::codec::message_to_wire;
use super::contact::Contact;
use super::identity::MemberIdentity;
use super::peer::Peer;
use super::request::Request;
use super::shared::{Ended, Shared};
use super::storage::Storage;
use super::waiters::{Waiter, Waiters, refused};
use crate::domain::{Instant, Space};
use crate::invariant::states::Inside;
use crate::metadata::MetadataError;
use crate::metadata::consensus::{
    Effect, Event, Index, Machine, MemberId, Message, Role, Timers, Write,
};
use crate::metadata::durable::GROUP_BYTES;
use crate::metadata::store::Command;
use crate::runtime::{Mailbox, MailboxSender, Random, Runtime, ShutdownSignal};
use crate::{in_state, reached};

/// The maximum number of connections to members outside the known membership; the oldest one is
/// closed for a new one.
const UNKNOWN_PEERS_MAX: usize = 16;

pub(super) struct Driver {
    pub(super) runtime: Runtime,
    pub(super) config: ReplicatedConfig,
    pub(super) shared: Arc<Shared>,
    pub(super) machine: Machine,
    pub(super) storage: Storage,
    pub(super) waiters: Waiters,
    pub(super) applied: Index,
    /// The parts received of a snapshot.
    pub(super) incoming: Vec<u8>,
    pub(super) results: Results,
    /// The space of the store as last logged.
    pub(super) logged_space: Space,
    pub(super) timers: Timers,
    draws: Random,
    inbox: Mailbox<Request>,
    requests: MailboxSender<Request>,
    pub(super) peers: BTreeMap<MemberId, Peer>,
    /// Peers that are not in the newest membership known here, oldest first.
    unknown_peers: VecDeque<MemberId>,
    identity: MemberIdentity,
    contact: Contact,
    stop: ShutdownSignal,
    /// Logical time, ahead of the store's. Only a leader's counts.
    logical: Duration,
    pub(super) observed: Instant,
    led_until: Instant,
    /// True if `Visible::is_current` is set.
    pub(super) is_current: bool,
    /// States reported to the simulator, which aims faults at them.
    without_leader: Option<Inside>,
    in_joint_membership: Option<Inside>,
}

/// The parts a driver is created from.
pub(super) struct Beginning {
    pub(super) machine: Machine,
    pub(super) storage: Storage,
    pub(super) inbox: Mailbox<Request>,
    pub(super) requests: MailboxSender<Request>,
    pub(super) identity: MemberIdentity,
    pub(super) stop: ShutdownSignal,
}

impl Driver {
    pub(super) fn new(
        runtime: Runtime,
        config: ReplicatedConfig,
        shared: Arc<Shared>,
        beginning: Beginning,
    ) -> Self {
        let Beginning { machine, storage, inbox, requests, identity, stop } = beginning;
        let now = runtime.clock.now();
        let draws = runtime.random.fork_numbered("metadata election", config.id.0);
        let timers = Timers::new(config.timers, now, draws.next());
        let applied = machine.log().snapshot().index;
        let mut driver = Self {
            runtime,
            config,
            shared,
            machine,
            storage,
            waiters: Waiters::default(),
            applied,
            incoming: Vec::new(),
            results: Results::default(),
            timers,
            draws,
            inbox,
            requests,
            peers: BTreeMap::new(),
            unknown_peers: VecDeque::new(),
            identity,
            contact: Contact::default(),
            stop,
            logical: Duration::ZERO,
            observed: now,
            led_until: now,
            is_current: false,
            logged_space: Space::Enough,
            without_leader: None,
            in_joint_membership: None,
        };
        driver.connect_members();
        driver
    }

    /// Runs until stopped or poisoned.
    pub(super) async fn run(mut self) {
        let ended = match self.introduce_and_work().await {
            Ok(()) => {
                Ended { reason: "the metadata member has stopped".to_owned(), poisoned: false }
            }
            Err(reason) => {
                reached!("metadata: a member's log was poisoned");
                tracing::error!(
                    reason,
                    "the metadata member has failed and no longer takes part in its group"
                );
                Ended { reason, poisoned: true }
            }
        };
        let mut visible = self.shared.visible();
        visible.is_current = false;
        visible.watches.end();
        drop(visible);
        self.shared.end(ended.clone());
        for waiter in self.waiters.take_all() {
            waiter.fail(MetadataError::OutcomeUnknown(ended.reason.clone()));
        }
        // These requests were never attempted, so they certainly changed nothing.
        for request in self.inbox.take_ready() {
            request.refuse(MetadataError::Unavailable(ended.reason.clone()));
        }
    }

    async fn introduce_and_work(&mut self) -> Result<(), String> {
        self.introduce().await?;
        if self.stop.is_triggered() {
            // The introduction may be incomplete, and nothing must be written before it.
            return Ok(());
        }
        self.work().await
    }

    /// Waits until the other members have confirmed that this member still has its original disk.
    /// Takes part in nothing before.
    async fn introduce(&mut self) -> Result<(), String> {
        let has_others = !self.is_sole_voter();
        let identity = self.identity.clone();
        let introducing = identity.introduce(self.runtime.clone(), self.config.clone());
        tokio::pin!(introducing);
        loop {
            tokio::select! {
                biased;
                () = self.stop.triggered() => return Ok(()),
                done = &mut introducing => return done,
                requests = self.inbox.take_all(), if has_others => {
                    let Some(requests) = requests else { return Ok(()) };
                    for request in requests {
                        request.refuse(MetadataError::NotLeader { leader: None });
                    }
                }
            }
        }
    }

    async fn work(&mut self) -> Result<(), String> {
        if self.is_sole_voter() {
            self.lead_alone().await?;
        }
        let mut waiting: VecDeque<Request> = VecDeque::new();
        loop {
            let wake_at = self.wake_at();
            if waiting.is_empty() {
                tokio::select! {
                    biased;
                    () = self.stop.triggered() => return Ok(()),
                    requests = self.inbox.take_all() => match requests {
                        Some(requests) => waiting = requests,
                        None => return Ok(()),
                    },
                    () = self.runtime.clock.sleep_until(wake_at.unwrap_or(self.observed)),
                        if wake_at.is_some() => {}
                }
            }
            if self.stop.is_triggered() {
                return Ok(());
            }
            self.observe_time();
            let mut effects = self.take_requests(&mut waiting);
            let now = self.runtime.clock.now();
            while let Some(event) = self.timers.due(now, &self.machine) {
                self.step(event, &mut effects);
            }
            self.perform(effects).await?;
            self.publish();
            if self.is_snapshot_due() {
                self.take_snapshot().await?;
            }
        }
    }

    /// Passes one event to the machine and updates the timers with its effects.
    pub(super) fn step(&mut self, event: Event, effects: &mut Vec<Effect>) {
        let now = self.runtime.clock.now();
        self.config.observer.tell(|observer| observer.handles(&self.machine, &event));
        let decided = self.machine.step(event);
        self.config.observer.tell(|observer| observer.decided(&self.machine, &decided));
        for effect in decided {
            match &effect {
                Effect::RestartElectionTimer => self.timers.note(&effect, now, self.draws.next()),
                Effect::StartLeaderTimers => {
                    reached!("metadata: a member began to lead");
                    self.config.observer.tell(|observer| observer.leads(&self.machine));
                    self.timers.note(&effect, now, 0);
                    let now_ms = self.shared.visible().store.now_ms();
                    self.logical = Duration::from_millis(now_ms);
                }
                _ => effects.push(effect),
            }
        }
        if self.is_current {
            self.update_is_current();
        }
    }

    /// Takes waiting requests, up to the size of one group. Consecutive changes are appended
    /// together.
    fn take_requests(&mut self, waiting: &mut VecDeque<Request>) -> Vec<Effect> {
        let mut effects = Vec::new();
        let mut commands = Vec::new();
        let mut bytes = 0;
        while bytes < GROUP_BYTES {
            let Some(request) = waiting.pop_front() else { break };
            if let Request::Change { command, answer, room } = request {
                bytes += command.cost();
                let ticket = self.waiters.enter(Waiter::Change(answer, room));
                commands.push((ticket, self.timed(command)));
                continue;
            }
            self.propose(&mut commands, &mut effects);
            bytes += match &request {
                Request::Message { message, .. } => cost(message),
                _ => 0,
            };
            self.take_request(request, &mut effects);
        }
        if self.is_session_due() {
            let ticket = self.waiters.enter(Waiter::Nobody);
            let time = Command::AdvanceTime { to_ms: self.logical_ms() };
            commands.push((ticket, crate::metadata::store::encode_group(&[time])));
        }
        self.propose(&mut commands, &mut effects);
        effects
    }

    fn propose(
        &mut self,
        commands: &mut Vec<(crate::metadata::consensus::Ticket, Bytes)>,
        effects: &mut Vec<Effect>,
    ) {
        if !commands.is_empty() {
            self.step(Event::Propose(std::mem::take(commands)), effects);
        }
    }

    fn take_request(&mut self, request: Request, effects: &mut Vec<Effect>) {
        let event = match request {
            // No other member can lead, so the sender belongs to another group or was removed.
            Request::Message { from, .. }
                if self.is_current && !self.machine.log().membership().learners.contains(&from) =>
            {
                return;
            }
            Request::Message { from, address, message } => {
                self.connect_sender(from, address);
                self.contact.heard(from, &message.body);
                Event::Message { from, message }
            }
            Request::Unreachable { member } => {
                if self.machine.leader() == Some(member) {
                    reached!("metadata: the connection to the leader broke");
                    self.timers.suspect_leader(self.runtime.clock.now(), self.draws.next());
                }
                Event::Unreachable { member }
            }
            Request::Read { answer } => {
                Event::Read { ticket: self.waiters.enter(Waiter::Proof(answer)) }
            }
            Request::Members { base, membership, answer } => {
                let waiter = Waiter::Proof(answer);
                if self.config.is_alone && membership.members().len() > 1 {
                    let reason = "this node keeps metadata alone: set `metadata.member` and restart \
                                  it before other members are added";
                    return waiter.fail(MetadataError::Refused(reason.to_owned()));
                }
                if base.is_some_and(|base| base != *self.machine.log().membership()) {
                    reached!("metadata: two membership changes crossed");
                    let reason = "the membership has changed meanwhile".to_owned();
                    return waiter.fail(MetadataError::Unavailable(reason));
                }
                let ticket = self.waiters.enter(waiter);
                Event::Change { ticket, membership }
            }
            Request::Transfer { to } => Event::Transfer { to },
            // Handled by the caller.
            Request::Change { .. } => return,
        };
        self.step(event, effects);
    }

    /// Encodes a command for the log, preceded by the logical time if its result depends on it.
    fn timed(&self, command: Command) -> Bytes {
        if command.counts_time() {
            let time = Command::AdvanceTime { to_ms: self.logical_ms() };
            return crate::metadata::store::encode_group(&[time, command]);
        }
        crate::metadata::store::encode_group(&[command])
    }

    fn logical_ms(&self) -> u64 {
        u64::try_from(self.logical.as_millis()).unwrap_or(u64::MAX)
    }

    fn is_session_due(&self) -> bool {
        let visible = self.shared.visible();
        self.machine.role() == Role::Leader
            && visible.store.next_expiry_ms().is_some_and(|expiry| expiry <= self.logical_ms())
    }

    /// Advances logical time by this node's clock, but only a little at once, so that a pause of
    /// the leader does not expire all sessions. Only time written to the log counts.
    fn observe_time(&mut self) {
        let now = self.runtime.clock.now();
        let passed = now.since(self.observed).min(self.config.tick);
        self.observed = now;
        if self.machine.role() == Role::Leader {
            // The store may have been behind at the election: after a start it has only the snapshot.
            let applied = Duration::from_millis(self.shared.visible().store.now_ms());
            self.logical = self.logical.max(applied) + passed;
        }
    }

    /// Performs effects in order until no more follow from them.
    pub(super) async fn perform(&mut self, mut effects: Vec<Effect>) -> Result<(), String> {
        while !effects.is_empty() {
            let mut next = Vec::new();
            let mut write = Write::default();
            let mut after = Vec::new();
            for effect in std::mem::take(&mut effects) {
                match effect {
                    Effect::Persist(more) => merge(&mut write, more),
                    Effect::Send { to, message } if is_nothing(&write) && after.is_empty() => {
                        self.send(to, &message);
                    }
                    Effect::InstallSnapshot { .. } => {
                        self.write(&mut write, &mut next).await?;
                        self.perform_after(std::mem::take(&mut after)).await?;
                        self.perform_after(vec![effect]).await?;
                    }
                    other => after.push(other),
                }
            }
            self.write(&mut write, &mut next).await?;
            self.perform_after(after).await?;
            effects = next;
        }
        Ok(())
    }

    async fn write(&mut self, write: &mut Write, next: &mut Vec<Effect>) -> Result<(), String> {
        if is_nothing(write) {
            return Ok(());
        }
        let write = std::mem::take(write);
        self.config.observer.tell(|observer| observer.writes(self.config.id, &write));
        self.storage.write(&write).await.map_err(|error| error.to_string())?;
        if let Some(last) = write.entries.last() {
            self.step(Event::Persisted { index: last.index, term: last.term }, next);
        }
        Ok(())
    }

    async fn perform_after(&mut self, effects: Vec<Effect>) -> Result<(), String> {
        for effect in effects {
            match effect {
                Effect::Send { to, message } => self.send(to, &message),
                Effect::SendSnapshot { to, term, mark, offset } => {
                    self.send_snapshot(to, term, mark, offset).await?;
                }
                Effect::StorePart { offset, data } => self.store_part(offset, &data)?,
                Effect::InstallSnapshot { mark, hard_state, entries } => {
                    self.install(mark, hard_state, entries).await?;
                }
                Effect::Apply(entries) => self.apply(&entries)?,
                Effect::Committed { ticket, index } => self.answer_committed(ticket, index),
                Effect::Refused { ticket, refusal } => {
                    let addresses = &self.machine.log().membership().addresses;
                    let error = refused(refusal, |member| addresses.get(&member).cloned());
                    if let Some(waiter) = self.waiters.take(ticket) {
                        waiter.fail(error);
                    }
                }
                Effect::Unknown { ticket } => {
                    if let Some(waiter) = self.waiters.take(ticket) {
                        reached!("metadata: a leader stepped down before it could answer");
                        let reason = "the leader changed before it was answered".to_owned();
                        waiter.fail(MetadataError::OutcomeUnknown(reason));
                    }
                }
                // The changes the read must see were committed before this effect, so they are
                // applied.
                Effect::ReadReady { ticket, .. } => {
                    if let Some(Waiter::Proof(answer)) = self.waiters.take(ticket) {
                        drop(answer.send(Ok(())));
                    }
                }
                Effect::MembershipChanged(_) => self.connect_members(),
                Effect::Persist(_) | Effect::RestartElectionTimer | Effect::StartLeaderTimers => {}
            }
        }
        self.results.clear();
        Ok(())
    }

    pub(super) fn send(&self, to: MemberId, message: &Message) {
        if let Some(peer) = self.peers.get(&to) {
            let own = self.config.id;
            self.config.observer.tell(|observer| observer.says(own, to, message));
            let address = self.machine.log().membership().addresses.get(&own);
            let mut envelope = message_to_wire(own, to, message);
            envelope.from_address = address.cloned().unwrap_or_default();
            envelope.from_incarnation = self.identity.incarnation();
            peer.send(envelope);
        }
    }

    /// Opens a connection to a sender that is not in the known membership, at the address in its
    /// message. A joining member knows no membership yet, and a member that is behind knows one
    /// without today's leader: unless it answers, the leader cannot bring it up to date.
    fn connect_sender(&mut self, member: MemberId, address: String) {
        let is_known = match self.peers.get(&member) {
            Some(peer) => !self.unknown_peers.contains(&member) || peer.address() == address,
            None => false,
        };
        if is_known || address.is_empty() {
            return;
        }
        reached!("metadata: a member met another that it does not know");
        self.unknown_peers.retain(|peer| *peer != member);
        if self.unknown_peers.len() >= UNKNOWN_PEERS_MAX
            && let Some(first) = self.unknown_peers.pop_front()
        {
            self.peers.remove(&first);
        }
        self.unknown_peers.push_back(member);
        self.connect(member, &address);
    }

    fn connect(&mut self, member: MemberId, address: &str) {
        let peer = Peer::new(
            &self.runtime,
            member,
            address,
            self.config.peer_queue,
            self.config.channel.clone(),
            self.requests.clone(),
        );
        self.peers.insert(member, peer);
    }

    /// Keeps connections to all members of the newest membership, and to unknown senders, because
    /// the membership known here may be old.
    fn connect_members(&mut self) {
        let mut membership = self.machine.log().membership().clone();
        // The first entries of a standalone node name it without an address. A new member that has read no
        // further answers at the address the leader sent.
        membership.addresses.retain(|_, address| !address.is_empty());
        let own = self.config.id;
        self.unknown_peers.retain(|member| !membership.addresses.contains_key(member));
        let unknown_peers = &self.unknown_peers;
        self.peers.retain(|member, peer| match membership.addresses.get(member) {
            Some(address) => address == peer.address(),
            None => unknown_peers.contains(member),
        });
        for (member, address) in membership.addresses {
            if member != own && !self.peers.contains_key(&member) {
                self.connect(member, &address);
            }
        }
    }

    /// Publishes the member's status, and ends watches that may be stale.
    pub(super) fn publish(&mut self) {
        self.update_is_current();
        let now = self.runtime.clock.now();
        if self.machine.leader().is_some() {
            self.led_until = now + self.config.watch_patience;
        } else if now > self.led_until {
            let mut visible = self.shared.visible();
            if !visible.watches.is_empty() {
                reached!("metadata: watches ended for want of a leader");
                visible.watches.end();
            }
        }
        follow(&mut self.without_leader, self.machine.leader().is_none(), || {
            in_state!("metadata: a member knows no leader")
        });
        let is_joint = self.machine.log().membership().is_joint();
        follow(&mut self.in_joint_membership, is_joint, || {
            in_state!("metadata: the membership is joint")
        });
        let mut status = self.shared.status();
        let mut is_news = status.leader != self.machine.leader();
        status.role = self.machine.role();
        status.term = self.machine.term();
        status.leader = self.machine.leader();
        status.commit = self.machine.commit();
        status.last = self.machine.log().last_index();
        status.matched = self.machine.matched();
        if status.membership != *self.machine.log().membership() {
            status.membership = self.machine.log().membership().clone();
            is_news = true;
        }
        if is_news
            && let Some(address) = status.leader.and_then(|id| status.membership.addresses.get(&id))
        {
            self.shared.leader.set(address.clone());
        }
        self.contact.update(now, &mut status);
    }
}

/// Enters or leaves a state reported to the simulator.
fn follow(state: &mut Option<Inside>, should: bool, enter: impl FnOnce() -> Inside) {
    match (state.is_some(), should) {
        (false, true) => *state = Some(enter()),
        (true, false) => *state = None,
        _ => {}
    }
}

fn is_nothing(write: &Write) -> bool {
    write.hard_state.is_none() && write.entries.is_empty()
}

/// Merges two consecutive writes into one.
fn merge(write: &mut Write, more: Write) {
    write.hard_state = more.hard_state.or(write.hard_state);
    if let Some(first) = more.entries.first().map(|entry| entry.index) {
        write.entries.retain(|entry| entry.index < first);
        write.entries.extend(more.entries);
    }
}

fn cost(message: &Message) -> usize {
    use crate::metadata::consensus::Body;
    match &message.body {
        Body::Append(append) => {
            append.entries.iter().map(crate::metadata::consensus::Entry::cost).sum()
        }
        _ => 0,
    }
}
