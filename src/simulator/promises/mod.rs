//! The promises that the nodes of a run give about their own disks. At some of them, and at some syncs,
//! the disk is copied, and after the run the node's storage is started from what a power loss at that
//! moment could have left. Everything promised until then must be there: copies on other nodes, which
//! hide a loss during the run, do not count.

pub mod bookie;
mod check;
mod damage;
pub mod member;
mod sample;
mod upkeep;

use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;

pub use check::outlives_power_loss;

use crate::bookie::{BookieObserver, BookieStep};
use crate::domain::ReadError;
use crate::ledger::{Confirmation, LedgerRecord, WriterObserver};
use crate::metadata::{Observer, WatchEvent};
use crate::node::NodeConfig;
use crate::runtime::sim::{CrashEvent, CrashPoint, SimNode, World};
use bookie::BookieFact;
use member::MemberFact;
use sample::Sample;

/// Moments per run: more find more, but each costs several starts.
const MOMENTS_MAX: usize = 10;
/// Moments per run at promises that are rare, such as fences and votes.
const RARE_MOMENTS_MAX: usize = 3;
/// Longest time between two moments.
const PAUSE_MAX: Duration = Duration::from_secs(3);
/// Shortest time between two moments, also after a start.
const PAUSE_MIN: Duration = Duration::from_millis(200);

/// Something that a node did.
pub enum NodeFact {
    /// A process starts with this configuration.
    Starts(Box<NodeConfig>),
    /// Bits of the disk were flipped: no promise holds any more.
    Rotted,
    /// The disk was emptied.
    Wiped,
    Bookie(BookieFact),
    Member(MemberFact),
    /// A writer committed entries.
    Committed(Confirmation),
    /// The record of a ledger changed in metadata.
    Recorded(LedgerRecord),
    /// Any other change of metadata.
    Changed(WatchEvent),
}

/// A node's disk after a number of facts.
struct Moment {
    point: CrashPoint,
    facts: usize,
    node: u32,
}

/// Everything recorded in a run.
#[derive(Default)]
struct Written {
    /// Facts with the number of their node, in order.
    facts: Vec<(u32, NodeFact)>,
    moments: Vec<Moment>,
    rare_moments: usize,
    /// Moments in the middle of work on files.
    syncs: Sample<Moment>,
    /// Index of the last change of metadata.
    recorded: u64,
    /// Time of the next moment; `None` before the first fault.
    next_at: Option<Duration>,
    last_at: Duration,
    has_ended: bool,
}

impl Written {
    /// Returns whether the disk is to be copied at a promise given now, and plans the next moment.
    fn is_due(&mut self, now: Duration, is_rare: bool, random: impl Fn(u64) -> u64) -> bool {
        let Some(next_at) = self.next_at.filter(|_| !self.has_ended) else { return false };
        if is_rare && self.rare_moments < RARE_MOMENTS_MAX {
            self.rare_moments += 1;
            return true;
        }
        if now < next_at || self.moments.len() >= MOMENTS_MAX + self.rare_moments {
            return false;
        }
        let spread = (PAUSE_MAX - PAUSE_MIN).as_millis() as u64;
        let pause = Duration::from_millis(random(self.moments.len() as u64) % spread);
        (self.last_at, self.next_at) = (now, Some(now + PAUSE_MIN + pause));
        true
    }
}

/// Records what the nodes of a run promise. Cheap to clone.
#[derive(Clone, Default)]
pub struct NodePromises(Arc<Mutex<Written>>);

impl std::fmt::Debug for NodePromises {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{} facts", self.0.lock().facts.len())
    }
}

/// The record of one node.
#[derive(Clone)]
pub struct NodeWitness {
    promises: NodePromises,
    world: World,
    node: SimNode,
}

impl NodePromises {
    /// Lets disks be copied from now on.
    pub fn begin(&self, now: Duration) {
        self.0.lock().next_at = Some(now);
    }

    /// Lets no further disks be copied.
    pub fn end(&self) {
        self.0.lock().has_ended = true;
    }

    /// Lets the disk of a node be copied at the beginning of its syncs.
    pub fn watch_syncs(&self, machine: &SimNode, seed: u64) {
        let (promises, node) = (self.clone(), machine.id());
        machine.choose_crash_points(move |event, kind, point| {
            if event == CrashEvent::SyncBegun {
                let mut written = promises.0.lock();
                let facts = written.facts.len();
                if !written.has_ended {
                    written.syncs.offer(seed, kind, || Moment { point: point(), facts, node });
                }
            }
        });
    }

    /// Records something that a node did.
    pub fn add(&self, node: u32, fact: NodeFact) {
        self.0.lock().facts.push((node, fact));
    }

    /// Passes every fact with the number of its node to `take`, in order.
    pub fn each(&self, mut take: impl FnMut(u32, &NodeFact)) {
        self.0.lock().facts.iter().for_each(|(node, fact)| take(*node, fact));
    }

    /// Returns whether nothing was recorded, as on real processes.
    pub fn is_empty(&self) -> bool {
        self.0.lock().facts.is_empty()
    }

    /// Returns the record of one node.
    pub fn witness(&self, world: &World, node: &SimNode) -> NodeWitness {
        NodeWitness { promises: self.clone(), world: world.clone(), node: node.clone() }
    }
}

impl NodeWitness {
    /// Records the start of a process.
    pub fn starts(&self, mut config: NodeConfig) {
        // Observers hold this record.
        config.bookie.observer = BookieObserver::default();
        config.ledger.observer = WriterObserver::default();
        config.metadata.observer = Observer::default();
        self.saw(NodeFact::Starts(Box::new(config)));
    }

    /// Records something that is no promise.
    pub fn saw(&self, fact: NodeFact) {
        let mut written = self.promises.0.lock();
        if matches!(fact, NodeFact::Starts(_)) {
            // Right after a start the disk holds what the former process left unsynced.
            let soon = written.last_at + PAUSE_MIN;
            written.next_at = written.next_at.map(|next| next.min(soon));
        }
        written.facts.push((self.node.id(), fact));
    }

    /// Records a promise: it must survive any power loss from now on.
    pub fn promised(&self, fact: NodeFact, is_rare: bool) {
        self.saw(fact);
        let random = |number| self.world.random("power loss after a promise", number);
        let mut written = self.promises.0.lock();
        if written.is_due(self.world.now(), is_rare, random) {
            let (point, facts, node) =
                (self.node.crash_point(), written.facts.len(), self.node.id());
            written.moments.push(Moment { point, facts, node });
        }
    }

    /// Returns an observer that records what the node's bookie does.
    pub fn bookie(&self) -> BookieObserver {
        let witness = self.clone();
        BookieObserver::new(move |bookie, step| match step {
            BookieStep::Started => {
                witness.saw(NodeFact::Bookie(BookieFact::Started(bookie)));
            }
            BookieStep::Takes(batch) => {
                for entry in &batch.entries {
                    let sent = BookieFact::Sent(batch.creator, entry.clone());
                    witness.saw(NodeFact::Bookie(sent));
                }
            }
            BookieStep::Stored(batch) => {
                let entries = batch.entries.iter().map(|entry| entry.entry).collect();
                let (ledger, recovery) = (batch.ledger, batch.recovery);
                let added = BookieFact::Added { ledger, entries, recovery };
                witness.promised(NodeFact::Bookie(added), false);
            }
            BookieStep::Fences(ledger, creator) => {
                witness.saw(NodeFact::Bookie(BookieFact::FenceAsked(ledger, creator)));
            }
            BookieStep::Fenced(ledger, _) => {
                witness.promised(NodeFact::Bookie(BookieFact::Fenced(ledger)), true);
            }
            BookieStep::Deletes(ledger) => {
                witness.saw(NodeFact::Bookie(BookieFact::Gone(ledger)));
            }
            BookieStep::Read(request, Err(ReadError::Absent)) => {
                let absent = BookieFact::Absent(request.ledger, request.first);
                witness.saw(NodeFact::Bookie(absent));
            }
            BookieStep::Read(..) => {}
            BookieStep::End(ledger, end) => {
                let (last_entry, fenced) = (end.last_entry, end.fenced);
                let end = BookieFact::End { ledger, last_entry, fenced };
                witness.saw(NodeFact::Bookie(end));
            }
        })
    }

    /// Returns an observer that records what the node's writers commit.
    pub fn writers(&self) -> WriterObserver {
        let witness = self.clone();
        WriterObserver::new(move |confirmation| witness.saw(NodeFact::Committed(confirmation)))
    }

    /// Records changes of metadata. `index` numbers the changes of all members;
    /// only the first member to make one is recorded, and gets the time.
    pub fn recorded(&self, index: u64, events: &[WatchEvent]) -> Option<Duration> {
        let mut written = self.promises.0.lock();
        if index <= written.recorded {
            return None;
        }
        written.recorded = index;
        for event in events {
            if let WatchEvent::Put { key, value } = event
                && key.starts_with(LedgerRecord::PREFIX)
                && let Ok(record) = LedgerRecord::decode(&value.value)
            {
                written.facts.push((self.node.id(), NodeFact::Recorded(record)));
            } else {
                written.facts.push((self.node.id(), NodeFact::Changed(event.clone())));
            }
        }
        Some(self.world.now())
    }
}
