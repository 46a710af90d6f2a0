//! The history of one run as direct clients of metadata and the members of its group recorded it.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::metadata::consensus::{
    Effect, Entry, Event, HardState, Index, Machine, MemberId, Membership, Message, Payload,
    SnapshotMark, Term, Write,
};
use crate::metadata::store::{Command, Done, RequestId, Store};
use crate::metadata::{MemberObserver, MetadataError, Observer, WatchEvent};
use crate::runtime::mix;

use super::history::SharedHistory;
use super::member_steps::MemberSteps;
use super::promises::member::{LogState, MemberFact};
use super::promises::{NodeFact, NodeWitness};

/// A request on a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegisterQuestion {
    Read,
    /// Writes a value. Each value is written once per run.
    Write {
        value: u64,
        expect: RegisterExpect,
    },
    Delete {
        expect: RegisterExpect,
    },
}

/// Precondition of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegisterExpect {
    Any,
    /// The register is empty.
    Absent,
    /// The register is at this version.
    Version(u64),
}

/// Response to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegisterAnswer {
    /// Value and version; `None` if the register is empty.
    Read(Option<(u64, u64)>),
    /// Version after the write.
    Written(u64),
    Deleted,
    /// The precondition failed; contains the current version.
    Mismatch(Option<u64>),
    /// No response arrived.
    Unknown,
}

#[derive(Clone, Copy, Debug)]
pub struct RegisterCall {
    /// Number of the register.
    pub key: u32,
    /// Virtual time of the request, nanoseconds.
    pub asked_at: u64,
    /// Virtual time of the response; `u64::MAX` if the outcome is unknown.
    pub answered_at: u64,
    pub question: RegisterQuestion,
    pub answer: RegisterAnswer,
}

/// A number drawn from a counter.
#[derive(Clone, Copy, Debug)]
pub struct NumberCall {
    /// Virtual time of the request, nanoseconds.
    pub asked_at: u64,
    /// Virtual time of the response.
    pub answered_at: u64,
    pub number: u64,
}

/// An event of a watch on all registers.
#[derive(Clone, Copy, Debug)]
pub struct WatchSight {
    /// Number of the watch.
    pub stream: u32,
    /// True if the event belongs to the initial state of the stream.
    pub is_first_state: bool,
    /// Number of the register.
    pub key: u32,
    /// Revision of the change.
    pub version: u64,
}

/// An entry of a member's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogPlace {
    pub index: Index,
    pub term: Term,
    /// Digest of the command.
    pub digest: u64,
}

/// A step of a member of the metadata group.
#[derive(Clone, Debug)]
pub enum ConsensusFact {
    /// The member became leader of a term.
    Leads {
        member: u64,
        term: Term,
        /// Last index covered by its snapshot.
        start: Index,
        /// Its log after the snapshot.
        log: Vec<LogPlace>,
    },
    /// The member applied an entry.
    Applied {
        member: u64,
        /// The member's term at that time.
        in_term: Term,
        place: LogPlace,
    },
    /// The member installed a snapshot received from another member.
    Installed {
        member: u64,
        /// Last index covered by the snapshot.
        index: Index,
    },
    /// A member applied a change of the membership.
    MembershipChanged {
        index: Index,
        /// Digest of the new membership.
        digest: u64,
    },
    /// A part of the member's state after everything up to an index.
    Holds { member: u64, index: Index, part: StatePart, digest: u64 },
}

/// A part of a member's state that every member must hold equally after the same index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StatePart {
    /// The whole store. Digested at every [`STORE_DIGEST_INTERVAL`]th index and at snapshots.
    Store,
    /// The events that the entry at this index caused.
    Events,
    /// The membership in force. Recorded at snapshots.
    Membership,
}

/// Entries between two digests of the store.
const STORE_DIGEST_INTERVAL: Index = 16;

#[derive(Debug, Default)]
pub struct MetadataHistory {
    pub registers: Vec<RegisterCall>,
    pub numbers: Vec<NumberCall>,
    pub sights: Vec<WatchSight>,
    /// Steps of the members, in order.
    pub consensus: Vec<ConsensusFact>,
    pub steps: MemberSteps,
    /// Results of changes that clients may repeat, in the order of the log.
    pub results: Vec<(Index, RequestId, Result<Done, MetadataError>)>,
    next_value: u64,
    next_stream: u32,
    next_call: u64,
}

impl MetadataHistory {
    /// Returns a value that was never written.
    pub fn new_value(&mut self) -> u64 {
        self.next_value += 1;
        self.next_value
    }

    /// Returns an unused number for a call on a register.
    pub fn new_call(&mut self) -> u64 {
        self.next_call += 1;
        self.next_call
    }

    /// Returns an unused number for a watch.
    pub fn new_stream(&mut self) -> u32 {
        self.next_stream += 1;
        self.next_stream
    }
}

fn fold(bytes: &[u8]) -> u64 {
    bytes.chunks(8).fold(bytes.len() as u64, |digest, chunk| {
        let mut word = [0; 8];
        word[..chunk.len()].copy_from_slice(chunk);
        mix(digest ^ u64::from_le_bytes(word))
    })
}

fn digest_of(membership: &Membership) -> u64 {
    fold(format!("{membership:?}").as_bytes())
}

fn place(entry: &Entry) -> LogPlace {
    let digest = match &entry.payload {
        Payload::Noop => 0,
        Payload::Command(command) => fold(command),
        Payload::Membership(membership) => digest_of(membership),
    };
    LogPlace { index: entry.index, term: entry.term, digest }
}

fn digest_of_events(events: &[WatchEvent]) -> u64 {
    events.iter().fold(events.len() as u64, |digest, event| {
        let (key, revision, value) = match event {
            WatchEvent::Put { key, value } => (key, value.version, fold(&value.value)),
            WatchEvent::Deleted { key, revision } => (key, *revision, 0),
        };
        mix(digest ^ fold(key.as_bytes()) ^ mix(revision.0 ^ value))
    })
}

/// Records the steps of a member.
struct Recorder {
    history: SharedHistory,
    witness: NodeWitness,
    /// The term in which the member last spoke since its start.
    term: AtomicU64,
}

impl Recorder {
    fn add(&self, fact: ConsensusFact) {
        self.history.lock().metadata.consensus.push(fact);
    }

    fn holds(&self, member: MemberId, index: Index, part: StatePart, digest: u64) {
        self.add(ConsensusFact::Holds { member: member.0, index, part, digest });
    }
}

impl MemberObserver for Recorder {
    fn leads(&self, machine: &Machine) {
        let log = machine.log();
        let fact = ConsensusFact::Leads {
            member: machine.id().0,
            term: machine.term(),
            start: log.start_index(),
            log: log.entries().map(place).collect(),
        };
        self.add(fact);
    }

    fn applied(&self, machine: &Machine, entry: &Entry) {
        let (member, place) = (machine.id(), place(entry));
        let fact = ConsensusFact::Applied { member: member.0, in_term: machine.term(), place };
        self.add(fact);
        if matches!(entry.payload, Payload::Membership(_)) {
            let fact =
                ConsensusFact::MembershipChanged { index: place.index, digest: place.digest };
            self.add(fact);
        }
        if machine.log().membership().is_sole_voter(member) {
            // Its clients are answered next, and no other member has the entry.
            let promised = MemberFact::Matched(entry.index);
            self.witness.promised(NodeFact::Member(promised), false);
        }
    }

    fn changed(&self, member: MemberId, index: Index, store: &Store, events: &[WatchEvent]) {
        if !events.is_empty() {
            if let Some(now) = self.witness.recorded(index, events) {
                self.history.lock().guests.metadata_changed(events, now.as_nanos() as u64);
            }
            self.holds(member, index, StatePart::Events, digest_of_events(events));
        }
        if index.is_multiple_of(STORE_DIGEST_INTERVAL) {
            self.holds(member, index, StatePart::Store, fold(&store.to_snapshot()));
        }
    }

    fn snapshot(&self, member: MemberId, mark: &SnapshotMark, store: &Store) {
        self.holds(member, mark.index, StatePart::Store, fold(&store.to_snapshot()));
        // A member that joins knows no membership before its first entry.
        if mark.index > 0 {
            self.holds(member, mark.index, StatePart::Membership, digest_of(&mark.membership));
        }
    }

    fn installed(&self, member: MemberId, mark: &SnapshotMark) {
        self.add(ConsensusFact::Installed { member: member.0, index: mark.index });
    }

    fn restored(&self, machine: &Machine) {
        self.history.lock().metadata.steps.starts(machine.id());
        self.term.store(0, Ordering::Relaxed);
        let found = MemberFact::Restored(machine.id(), LogState::of(machine));
        self.witness.saw(NodeFact::Member(found));
    }

    fn handles(&self, machine: &Machine, event: &Event) {
        self.history.lock().metadata.steps.handles(machine, event);
    }

    fn decided(&self, machine: &Machine, effects: &[Effect]) {
        self.history.lock().metadata.steps.decided(machine, effects);
    }

    fn answers(&self, index: Index, command: &Command, result: &Result<Done, MetadataError>) {
        let Command::Once { id, .. } = command else { return };
        let results = &mut self.history.lock().metadata.results;
        if results.last().is_none_or(|(last, ..)| *last < index) {
            results.push((index, *id, result.clone()));
        }
    }

    fn writes(&self, member: MemberId, write: &Write) {
        self.history.lock().metadata.steps.writes(member, write);
        self.witness.saw(NodeFact::Member(MemberFact::of_write(write)));
    }

    fn installs(
        &self,
        _member: MemberId,
        mark: &SnapshotMark,
        hard_state: HardState,
        entries: &[Entry],
    ) {
        let state = LogState::new(hard_state, mark.index, entries);
        self.witness.saw(NodeFact::Member(MemberFact::Installs(state)));
    }

    fn says(&self, member: MemberId, to: MemberId, message: &Message) {
        for fact in MemberFact::of_message(member, to, message) {
            match fact {
                MemberFact::InTerm(term) => {
                    if self.term.swap(term, Ordering::Relaxed) != term {
                        self.witness.saw(NodeFact::Member(fact));
                    }
                }
                _ => {
                    let is_rare = matches!(fact, MemberFact::Voted(..));
                    self.witness.promised(NodeFact::Member(fact), is_rare);
                }
            }
        }
    }
}

/// Returns an observer that records every step of the member on a node.
pub fn recorder(history: &SharedHistory, witness: NodeWitness) -> Observer {
    Observer(Some(std::sync::Arc::new(Recorder {
        history: history.clone(),
        witness,
        term: 0.into(),
    })))
}
