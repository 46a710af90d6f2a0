//! The state of one member, and the function that handles each event.

use std::collections::{BTreeMap, BTreeSet};

use super::progress::Progress;
use super::read_index::Reads;
use super::{
    Body, Effect, Entry, Event, HardState, Index, Log, MemberId, Membership, Message, Refusal,
    SnapshotMark, Term, Ticket, Write,
};
use crate::domain::MEBIBYTE;
use crate::invariant;

/// Limits of one member. The members of a group should have the same, but need not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Settings {
    /// Ask whether an election could be won before starting one, and refuse to help depose a leader
    /// that is heard. Safety needs neither: turned off only to explore every possible election.
    pub pre_vote: bool,
    /// The maximum number of entries in one `Append`.
    pub append_entries: usize,
    /// An `Append` is closed when its entries reach this size; its last entry may exceed it.
    pub append_bytes: usize,
    /// The maximum number of unanswered `Append`s with entries for one member; more wait.
    pub inflight: usize,
    /// The maximum number of uncommitted proposals; more are refused as busy.
    pub proposals: usize,
    /// The maximum number of unconfirmed reads; more are refused as busy.
    pub reads: usize,
    /// The number of entries a learner may lack when it becomes a voter.
    pub promotion_lag: u64,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            pre_vote: true,
            append_entries: 1024,
            append_bytes: MEBIBYTE as usize,
            inflight: 16,
            proposals: 8192,
            reads: 8192,
            promotion_lag: 1024,
        }
    }
}

/// The state a member restored from its disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Restored {
    pub hard_state: HardState,
    pub snapshot: SnapshotMark,
    pub entries: Vec<Entry>,
}

impl Restored {
    /// Returns the initial state of a founding member: an empty store at index 1 of term 1. Because
    /// it counts as a snapshot, a member that joins later with an empty disk is sent it, and with
    /// it the membership.
    pub fn founding(membership: Membership) -> Self {
        Self {
            hard_state: HardState { term: 1, vote: None },
            snapshot: SnapshotMark { index: 1, term: 1, membership },
            entries: Vec::new(),
        }
    }
}

/// The role of a member in its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// Receives entries from a leader, or waits for one.
    Follower,
    /// Asks whether it could win an election.
    PreCandidate,
    /// Asks for votes.
    Candidate,
    /// Appends entries to the log.
    Leader,
}

/// A role with its state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Part {
    Follower,
    /// The members that would vote for this one, itself included.
    PreCandidate {
        granted: BTreeSet<MemberId>,
    },
    /// The members that voted for this one, itself included.
    Candidate {
        granted: BTreeSet<MemberId>,
    },
    Leader(Box<Leading>),
}

/// The state of a leader.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Leading {
    /// Replication progress of each other member.
    pub(super) progress: BTreeMap<MemberId, Progress>,
    /// This member's own log is durable up to here.
    pub(super) persisted: Index,
    /// Uncommitted proposals, by index.
    pub(super) proposals: BTreeMap<Index, (Term, Ticket)>,
    pub(super) reads: Reads,
    /// The member that leadership is being transferred to, and whether a quorum check has passed
    /// since.
    pub(super) transfer: Option<(MemberId, bool)>,
}

/// A snapshot being received.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Receiving {
    pub(super) mark: SnapshotMark,
    pub(super) term: Term,
    pub(super) next: u64,
}

/// The consensus state of one member.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Machine {
    pub(super) id: MemberId,
    pub(super) settings: Settings,
    pub(super) hard_state: HardState,
    pub(super) log: Log,
    pub(super) commit: Index,
    pub(super) part: Part,
    /// The leader of this term, once known.
    pub(super) leader: Option<MemberId>,
    /// A leader was heard within the shortest election timeout: this member votes for no other.
    pub(super) is_quiet: bool,
    pub(super) receiving: Option<Receiving>,
    pub(super) effects: Vec<Effect>,
}

impl Machine {
    /// Creates a member from the state found on its disk.
    pub fn restore(id: MemberId, settings: Settings, restored: Restored) -> Self {
        let commit = restored.snapshot.index;
        let mut log = Log::behind(restored.snapshot);
        for entry in restored.entries {
            log.push(entry);
        }
        Self {
            id,
            settings,
            hard_state: restored.hard_state,
            log,
            commit,
            part: Part::Follower,
            leader: None,
            is_quiet: false,
            receiving: None,
            effects: Vec::new(),
        }
    }

    /// Handles one event. The effects must be performed in order.
    pub fn step(&mut self, event: Event) -> Vec<Effect> {
        let members = self.log.membership_index();
        match event {
            Event::Message { from, message } => self.on_message(from, message),
            Event::LeaderSilent => self.on_leader_silent(),
            Event::ElectionTimeout => self.on_election_timeout(),
            Event::Heartbeat => self.on_heartbeat(),
            Event::QuorumCheck => self.on_quorum_check(),
            Event::Persisted { index, term } => self.on_persisted(index, term),
            Event::Propose(commands) => self.on_propose(commands),
            Event::Read { ticket } => self.on_read(ticket),
            Event::Change { ticket, membership } => self.on_change(ticket, membership),
            Event::Transfer { to } => self.on_transfer(to),
            Event::SnapshotTaken { mark, keep_from } => self.on_snapshot_taken(mark, keep_from),
            Event::Unreachable { member } => self.on_unreachable(member),
        }
        if self.log.membership_index() != members {
            let membership = self.log.membership().clone();
            self.effects.push(Effect::MembershipChanged(membership));
        }
        std::mem::take(&mut self.effects)
    }

    fn on_message(&mut self, from: MemberId, message: Message) {
        if from == self.id {
            return;
        }
        let Message { term, body } = message;
        // These two carry a term that has not begun and may never begin.
        match body {
            Body::PreVote { last_index, last_term } => {
                return self.on_pre_vote(from, term, last_index, last_term);
            }
            Body::PreVoteAnswer { granted } if granted => {
                return self.on_pre_vote_granted(from, term);
            }
            _ => {}
        }
        if term > self.term() {
            if let Body::Vote { transfer: false, .. } = body
                && self.refuses_elections()
            {
                crate::reached!("consensus: a vote was not looked at while the leader is heard");
                return;
            }
            self.become_follower(term);
        }
        if term < self.term() {
            return self.on_old_message(from, &body);
        }
        match body {
            Body::PreVote { .. } | Body::PreVoteAnswer { .. } => {}
            Body::Vote { last_index, last_term, .. } => self.on_vote(from, last_index, last_term),
            Body::VoteAnswer { granted } => self.on_vote_answer(from, granted),
            Body::Append(append) => self.on_append(from, append),
            Body::AppendAnswer(answer) => self.on_append_answer(from, answer),
            Body::Snapshot(part) => self.on_snapshot_part(from, part),
            Body::SnapshotAnswer { index, next, done } => {
                self.on_snapshot_answer(from, index, next, done);
            }
            Body::TimeoutNow => self.on_timeout_now(),
        }
    }

    /// Answers a message of an older term, so that its sender learns the current one.
    fn on_old_message(&mut self, from: MemberId, body: &Body) {
        match body {
            Body::Append(_) | Body::Snapshot(_) => {
                let answer = super::AppendAnswer {
                    round: 0,
                    result: super::AppendResult::Conflict {
                        refused: 0,
                        hint_index: 0,
                        hint_term: None,
                    },
                };
                self.send(from, Body::AppendAnswer(answer));
            }
            Body::Vote { .. } => self.send(from, Body::VoteAnswer { granted: false }),
            _ => {}
        }
    }

    /// Enters a newer term as follower, or steps down within the current one.
    pub(super) fn become_follower(&mut self, term: Term) {
        self.give_up_leading();
        self.part = Part::Follower;
        if term > self.term() {
            self.leader = None;
            self.is_quiet = false;
            self.receiving = None;
            self.persist_hard_state(HardState { term, vote: None });
        }
    }

    /// Answers all pending requests of this leader. Their entries may still be committed by the
    /// next one.
    fn give_up_leading(&mut self) {
        let Part::Leader(leading) = &mut self.part else { return };
        let proposals = std::mem::take(&mut leading.proposals);
        let reads = std::mem::take(&mut leading.reads);
        self.leader = None;
        for (_, ticket) in proposals.into_values() {
            self.effects.push(Effect::Unknown { ticket });
        }
        for ticket in reads.into_tickets() {
            self.refuse(ticket, Refusal::NotLeader { leader: None });
        }
        self.effects.push(Effect::RestartElectionTimer);
    }

    /// Persists term and vote before any effect that follows.
    pub(super) fn persist_hard_state(&mut self, hard_state: HardState) {
        invariant!(hard_state.term >= self.hard_state.term, "the term went back");
        self.hard_state = hard_state;
        self.effects
            .push(Effect::Persist(Write { hard_state: Some(hard_state), entries: Vec::new() }));
    }

    pub(super) fn send(&mut self, to: MemberId, body: Body) {
        let term = self.term();
        self.effects.push(Effect::Send { to, message: Message { term, body } });
    }

    pub(super) fn refuse(&mut self, ticket: Ticket, refusal: Refusal) {
        self.effects.push(Effect::Refused { ticket, refusal });
    }

    pub(super) fn not_leader(&self) -> Refusal {
        Refusal::NotLeader { leader: self.leader }
    }

    pub(super) fn others(&self) -> Vec<MemberId> {
        let Membership { voters, outgoing, learners, .. } = self.log.membership();
        let members = voters.iter().chain(outgoing).chain(learners).copied();
        let mut others: Vec<_> = members.filter(|member| *member != self.id).collect();
        others.sort_unstable();
        others.dedup();
        others
    }

    pub(super) fn leading(&mut self) -> Option<&mut Leading> {
        match &mut self.part {
            Part::Leader(leading) => Some(leading),
            _ => None,
        }
    }

    pub fn id(&self) -> MemberId {
        self.id
    }

    /// Returns the newest term seen.
    pub fn term(&self) -> Term {
        self.hard_state.term
    }

    pub fn hard_state(&self) -> HardState {
        self.hard_state
    }

    pub fn role(&self) -> Role {
        match self.part {
            Part::Follower => Role::Follower,
            Part::PreCandidate { .. } => Role::PreCandidate,
            Part::Candidate { .. } => Role::Candidate,
            Part::Leader(_) => Role::Leader,
        }
    }

    /// Returns the leader of this term, once known.
    pub fn leader(&self) -> Option<MemberId> {
        self.leader
    }

    /// Returns the highest committed index.
    pub fn commit(&self) -> Index {
        self.commit
    }

    pub fn log(&self) -> &Log {
        &self.log
    }

    /// Returns the index up to which each other member's log is known to match; empty unless this
    /// member leads.
    pub fn matched(&self) -> BTreeMap<MemberId, Index> {
        match &self.part {
            Part::Leader(leading) => leading
                .progress
                .iter()
                .map(|(member, progress)| (*member, progress.matched))
                .collect(),
            _ => BTreeMap::new(),
        }
    }
}
