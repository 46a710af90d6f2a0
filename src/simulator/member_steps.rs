//! The rules of Raft, applied to every step of every member. A broken rule does harm only if several
//! faults follow at the right moments, so the rule is checked instead of the harm. Steps are too many to
//! keep, and are judged as they happen.

use std::collections::{BTreeMap, BTreeSet};

use crate::metadata::consensus::{
    AppendResult, Body, Effect, Event, HardState, Index, Machine, MemberId, Membership, Message,
    Payload, Role, SnapshotMark, Term, Ticket, Write,
};

/// The verdict on all steps so far.
#[derive(Debug, Default)]
pub struct MemberSteps {
    members: BTreeMap<MemberId, Member>,
    pub count: u64,
    /// The first broken rule.
    pub broken: Option<String>,
}

/// The term and index of an entry; the greater one ends the newer log.
type Place = (Term, Index);
/// A broken rule, if any.
type Verdict = Result<(), &'static str>;

#[derive(Debug, Default)]
struct Member {
    before: Before,
    heard: Heard,
    /// The last entry of the last write.
    written: Place,
}

/// A member before its current step.
#[derive(Debug, Default)]
struct Before {
    hard_state: HardState,
    commit: Index,
    last: Place,
    leads: bool,
    input: Input,
}

/// The part of an event that its effects are compared with.
#[derive(Debug, Default)]
enum Input {
    #[default]
    Other,
    /// A request for a vote, with the end of the candidate's log.
    Candidate(Place),
    /// Entries up to `last`, of which the member holds those up to `held`.
    Entries {
        last: Place,
        held: Index,
    },
    Snapshot(SnapshotMark),
    Persisted(Place),
}

/// Everything that a member has learned in its current term.
#[derive(Debug, Default)]
struct Heard {
    votes: BTreeSet<MemberId>,
    stored: BTreeMap<MemberId, Index>,
    rounds: BTreeMap<MemberId, u64>,
    round_sent: u64,
    /// Waiting reads, with the round and the commit index at their arrival.
    reads: BTreeMap<Ticket, (u64, Index)>,
}

impl MemberSteps {
    /// Forgets what a member knew before its start.
    pub(super) fn starts(&mut self, member: MemberId) {
        self.members.remove(&member);
    }

    pub(super) fn writes(&mut self, member: MemberId, write: &Write) {
        if let Some(last) = write.entries.last() {
            self.members.entry(member).or_default().written = (last.term, last.index);
        }
    }

    /// Begins a step.
    pub(super) fn handles(&mut self, machine: &Machine, event: &Event) {
        let member = self.members.entry(machine.id()).or_default();
        member.heard.take(machine, event);
        member.before = Before {
            hard_state: machine.hard_state(),
            commit: machine.commit(),
            last: (machine.log().last_term(), machine.log().last_index()),
            leads: machine.role() == Role::Leader,
            input: Input::of(machine, event),
        };
    }

    /// Ends a step and judges it.
    pub(super) fn decided(&mut self, machine: &Machine, effects: &[Effect]) {
        let (id, term) = (machine.id(), machine.term());
        let member = self.members.entry(id).or_default();
        if term != member.before.hard_state.term {
            member.heard = Heard::default();
        }
        self.count += 1;
        let each = effects.iter().try_for_each(|effect| member.check_effect(machine, effect));
        if let Err(rule) = each.and_then(|()| member.check_state(machine, effects)) {
            self.broken.get_or_insert_with(|| format!("member {id} in term {term} {rule}"));
        }
    }
}

impl Input {
    fn of(machine: &Machine, event: &Event) -> Self {
        let body = match event {
            Event::Persisted { index, term } => return Self::Persisted((*term, *index)),
            Event::Message { message, .. } if message.term >= machine.term() => &message.body,
            _ => return Self::Other,
        };
        match body {
            Body::PreVote { last_index, last_term } | Body::Vote { last_index, last_term, .. } => {
                Self::Candidate((*last_term, *last_index))
            }
            Body::Append(append) => {
                let mut places = append.entries.iter().map(|entry| (entry.term, entry.index));
                let previous = (append.previous_term, append.previous_index);
                let last = places.clone().next_back().unwrap_or(previous);
                let held = places.rfind(|(term, index)| machine.log().term(*index) == Some(*term));
                Self::Entries { last, held: held.unwrap_or(previous).1 }
            }
            Body::Snapshot(part) => Self::Snapshot(part.mark.clone()),
            _ => Self::Other,
        }
    }
}

impl Heard {
    fn take(&mut self, machine: &Machine, event: &Event) {
        let raise = |known: &mut BTreeMap<MemberId, u64>, member, value: u64| {
            let known = known.entry(member).or_default();
            *known = value.max(*known);
        };
        match event {
            Event::Persisted { index, term } if *term == machine.term() => {
                raise(&mut self.stored, machine.id(), *index);
            }
            Event::Read { ticket } => {
                self.reads.insert(*ticket, (self.round_sent, machine.commit()));
            }
            Event::Message { from, message } if message.term == machine.term() => {
                match message.body {
                    Body::VoteAnswer { granted: true } => _ = self.votes.insert(*from),
                    Body::SnapshotAnswer { index, done: true, .. } => {
                        raise(&mut self.stored, *from, index)
                    }
                    Body::AppendAnswer(answer) => {
                        raise(&mut self.rounds, *from, answer.round);
                        if let AppendResult::Matched(index) = answer.result {
                            raise(&mut self.stored, *from, index);
                        }
                    }
                    _ => {}
                }
            }
            _ => {}
        }
    }
}

fn require(holds: bool, otherwise: &'static str) -> Verdict {
    if holds { Ok(()) } else { Err(otherwise) }
}

/// Counts on its own, because the count of the members is under test.
fn is_quorum(membership: &Membership, has: impl Fn(&MemberId) -> bool) -> bool {
    let is_most = |half: &BTreeSet<_>| 2 * half.iter().filter(|one| has(one)).count() > half.len();
    is_most(&membership.voters) && (membership.outgoing.is_empty() || is_most(&membership.outgoing))
}

impl Member {
    fn check_state(&self, machine: &Machine, effects: &[Effect]) -> Verdict {
        let (before, log, commit) = (&self.before, machine.log(), machine.commit());
        let saved = effects.iter().rev().find_map(|effect| match effect {
            Effect::Persist(write) => write.hard_state,
            _ => None,
        });
        let saved = saved.unwrap_or(before.hard_state);
        require(saved == machine.hard_state(), "does not write its term or vote")?;
        if !before.leads && machine.role() == Role::Leader {
            let voted = |one: &MemberId| *one == machine.id() || self.heard.votes.contains(one);
            require(is_quorum(log.membership(), voted), "leads without the votes of a quorum")?;
        }
        let proved = match &before.input {
            Input::Entries { last, .. } => last.1,
            Input::Snapshot(mark) => mark.index,
            Input::Persisted(place) if *place != self.written => {
                return Err("takes another entry for durable than the last one written");
            }
            _ if commit == before.commit => return Ok(()),
            _ => {
                let is_own = before.leads && log.term(commit) == Some(machine.term());
                require(is_own, "commits an entry that is not its own")?;
                let has = |one: &MemberId| self.heard.stored.get(one) >= Some(&commit);
                let is_stored = is_quorum(log.membership_at(before.last.1), has);
                return require(is_stored, "commits an entry that no quorum has confirmed");
            }
        };
        require(commit <= proved.max(before.commit), "commits beyond what its leader compared")?;
        let follows = effects.iter().any(|effect| matches!(effect, Effect::RestartElectionTimer));
        require(follows, "hears its leader and goes on waiting for an election")
    }

    fn check_effect(&mut self, machine: &Machine, effect: &Effect) -> Verdict {
        let (before, log) = (&self.before, machine.log());
        match (effect, &before.input) {
            (Effect::Send { message, .. }, _) => self.check_message(machine, message),
            (Effect::Persist(write), Input::Entries { held, .. }) => {
                let is_new = write.entries.first().is_none_or(|first| first.index > *held);
                require(is_new, "replaces entries that match its leader's")
            }
            (Effect::Persist(write), _) => write.entries.iter().try_for_each(|entry| {
                let is_settled = !matches!(entry.payload, Payload::Membership(_))
                    || log.membership_at(entry.index - 1) == log.membership_at(machine.commit());
                require(is_settled, "changes a membership that is not committed")
            }),
            (Effect::InstallSnapshot { mark, .. }, input) => {
                let is_sent = matches!(input, Input::Snapshot(sent) if sent == mark);
                require(is_sent, "installs another snapshot than it was sent")
            }
            (Effect::Committed { index, .. }, _) => {
                let is_own = log.term(*index) == Some(before.hard_state.term);
                require(is_own && *index <= machine.commit(), "confirms what is not committed")
            }
            (Effect::ReadReady { ticket, index }, _) => {
                let asked = self.heard.reads.remove(ticket);
                let (round, commit) = asked.ok_or("answers a read of another term")?;
                // A snapshot may have taken the entry since the round began.
                let is_newest =
                    *index >= commit && log.term(*index).is_none_or(|term| term == machine.term());
                require(is_newest, "answers a read from an old state")?;
                let follows = |one: &MemberId| {
                    *one == machine.id() || self.heard.rounds.get(one) > Some(&round)
                };
                require(is_quorum(log.membership(), follows), "answers a read without a quorum")
            }
            _ => Ok(()),
        }
    }

    fn check_message(&mut self, machine: &Machine, message: &Message) -> Verdict {
        let before = &self.before;
        match (&message.body, &before.input) {
            (
                Body::PreVote { last_index, last_term } | Body::Vote { last_index, last_term, .. },
                _,
            ) => require(
                (*last_term, *last_index) == before.last,
                "campaigns with another log than it has",
            ),
            (Body::PreVoteAnswer { granted: true } | Body::VoteAnswer { granted: true }, input) => {
                let is_new = matches!(input, Input::Candidate(last) if *last >= before.last);
                require(is_new, "votes for a log that is behind its own")
            }
            (Body::AppendAnswer(answer), Input::Entries { last, .. }) => {
                let AppendResult::Matched(index) = answer.result else { return Ok(()) };
                let has = index == last.1 && machine.log().term(index) == Some(last.0);
                require(has || index <= before.commit, "confirms entries that it does not have")
            }
            (Body::Append(append), _) => {
                self.heard.round_sent = self.heard.round_sent.max(append.round);
                Ok(())
            }
            _ => Ok(()),
        }
    }
}
