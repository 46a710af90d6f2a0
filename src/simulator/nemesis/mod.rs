//! Injects the faults of the plan and heals them. Strikes begin one at a time but may overlap. Time
//! and effect of a strike depend only on the seed and the strike's number, so leaving one out does
//! not change the others. Every fault is recorded on the decision tape.
//!
//! Faults stay within the promises: bit rot (in stored entries) and disk loss hit one chosen bookie
//! only, and none where the ack quorum is one, because there may be no other copy to read.

mod inject;
mod isolate_from_metadata;
mod metadata_leader;
mod move_topics;
mod planned_crash;
mod replace_member;
mod reshape;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use planned_crash::PlannedCrash;
use replace_member::Replacement;

use super::clock_fault::ClockFault;
use super::cluster::Cluster;
use super::plan::{FaultKind, Plan};
use super::recorded_event::RecordedEvent;
use crate::invariant::states::{fault_begins, fault_ends};
use crate::runtime::sim::{ClockFace, Note, SimNode, World};

/// Maximum random draws per strike, far more than any strike needs.
const STRIKE_DRAWS_MAX: u64 = 1 << 16;

/// A strike of the nemesis.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Strike {
    /// Counted from 1. The same in every run of the seed, whatever is left out.
    pub number: u64,
    /// Virtual milliseconds since the start of the run.
    pub at_ms: u64,
    /// Kind of fault. The decision tape shows whether there was a target.
    pub kind: FaultKind,
}

/// An active fault and the time at which it ends.
struct Lasting {
    until: Duration,
    kind: FaultKind,
    heal: Heal,
}

/// Action that ends a fault.
enum Heal {
    Resume(SimNode),
    Links(SimNode, SimNode),
    Everywhere,
    Disk(SimNode),
    Clock(SimNode),
    /// No action: the supervisor restarts a node that is down.
    Nothing,
}

/// The longest time for which a node stands still.
pub const PAUSE_MAX: Duration = Duration::from_secs(15);

pub struct Nemesis {
    world: World,
    /// Client machines. They can be cut off but are never crashed.
    clients: Vec<SimNode>,
    kinds: Vec<FaultKind>,
    interval: Duration,
    /// The only clock fault to inject, if restricted.
    clock: Option<ClockFault>,
    /// True if a full disk has a little space left.
    leaves_space: bool,
    /// True if bundles can be split and merged.
    reshapes: bool,
    /// Time of the next strike.
    next: Duration,
    /// Number of strikes so far, including those left out.
    number: u64,
    /// Number of random draws in this strike.
    drawn: u64,
    /// The only strikes that happen, if restricted.
    kept: Option<BTreeSet<u64>>,
    struck: Vec<Strike>,
    /// Record id of the last strike, if the run is recorded.
    strike_record: u32,
    lasting: Vec<Lasting>,
    /// By node, the crash that waits for a sync.
    planned_crashes: BTreeMap<usize, PlannedCrash>,
    /// The one bookie that may suffer bit rot and disk loss.
    rot_victim: Option<usize>,
    /// Set once that bookie's disk has been emptied.
    has_lost_disk: bool,
    /// Kind of the current strike.
    striking: FaultKind,
    /// The replacement of a metadata member in progress; one at a time.
    replacement: Option<Replacement>,
    /// Number of members that joined so far. Each gets a new id.
    joined: u64,
}

impl Nemesis {
    pub fn new(world: &World, plan: &Plan, clients: Vec<SimNode>) -> Self {
        Self {
            world: world.clone(),
            clients,
            kinds: plan.faults.clone(),
            interval: plan.fault_interval,
            clock: plan.clock,
            leaves_space: plan.is_tight,
            reshapes: plan.sharing.is_some(),
            next: world.now() + plan.fault_interval,
            number: 0,
            drawn: 0,
            kept: plan.strikes.clone(),
            struck: Vec::new(),
            strike_record: 0,
            lasting: Vec::new(),
            planned_crashes: BTreeMap::new(),
            rot_victim: plan.rot_victim(world),
            has_lost_disk: false,
            striking: FaultKind::Crash,
            replacement: None,
            joined: 0,
        }
    }

    /// Ends and begins the faults that are due.
    pub fn tick(&mut self, cluster: &mut Cluster) {
        let now = self.world.now();
        let (due, later): (Vec<Lasting>, Vec<Lasting>) =
            std::mem::take(&mut self.lasting).into_iter().partition(|lasting| lasting.until <= now);
        self.lasting = later;
        for lasting in due {
            fault_ends(lasting.kind as usize);
            self.heal(lasting.heal);
        }
        self.fire_planned_crashes(cluster);
        self.operate(cluster);
        while now >= self.next && !self.kinds.is_empty() {
            self.strike(cluster);
        }
    }

    /// Injects the next fault unless it is left out.
    fn strike(&mut self, cluster: &mut Cluster) {
        self.number += 1;
        self.drawn = 0;
        let mean = u64::try_from(self.interval.as_millis()).unwrap_or(1000);
        // Counted from the planned time, not the actual one, which depends on other events.
        let pause = Duration::from_millis(self.below(2 * mean) + 1);
        self.next += pause;
        let chosen = self.below(self.kinds.len() as u64) as usize;
        let (number, kind) = (self.number, self.kinds[chosen]);
        if self.kept.as_ref().is_some_and(|kept| !kept.contains(&number)) {
            return;
        }
        let at_ms = u64::try_from(self.world.now().as_millis()).unwrap_or(u64::MAX);
        self.struck.push(Strike { number, at_ms, kind });
        self.striking = kind;
        let record = self.world.recorder().note(|| {
            Note::from(RecordedEvent::Strike).facts([number as i64, 0, 0]).text(kind.as_str())
        });
        self.strike_record = record;
        let recorder = self.world.recorder().clone();
        // Coverage counts the protocol states that the fault hits now and those entered while it
        // lasts.
        fault_begins(kind as usize);
        recorder.owing(record, || self.inject(kind, cluster));
        fault_ends(kind as usize);
    }

    /// Returns every strike so far.
    pub fn struck(&self) -> &[Strike] {
        &self.struck
    }

    /// Ends every fault: all nodes may run, and all links, disks and clocks work correctly.
    pub fn heal_everything(&mut self, cluster: &mut Cluster) {
        for lasting in self.lasting.drain(..) {
            fault_ends(lasting.kind as usize);
        }
        self.planned_crashes.clear();
        self.world.heal_all();
        let machines: Vec<SimNode> = self.world.nodes();
        for one in &machines {
            one.disarm_trigger();
            one.resume();
            one.release_disk();
            one.heal_disk();
            one.freeze_clock(ClockFace::Monotonic, false);
            one.set_clock_drift(ClockFace::Monotonic, 0);
            one.correct_wall_clock();
            for other in &machines {
                if one.id() < other.id() {
                    self.heal_links(one, other);
                }
            }
        }
        for index in 0..cluster.nodes.len() {
            cluster.keep_down(index, self.world.now());
        }
    }

    fn heal_links(&self, one: &SimNode, other: &SimNode) {
        self.world.heal(one, other);
        self.world.release_streams(one, other);
        self.world.set_link(one, other, None);
        self.world.set_link(other, one, None);
    }

    fn heal(&self, heal: Heal) {
        match heal {
            Heal::Resume(node) => node.resume(),
            Heal::Links(one, other) => self.heal_links(&one, &other),
            Heal::Everywhere => self.world.heal_all(),
            Heal::Disk(node) => {
                node.release_disk();
                node.heal_disk();
            }
            Heal::Nothing => {}
            Heal::Clock(node) => {
                node.freeze_clock(ClockFace::Monotonic, false);
                node.freeze_clock(ClockFace::Wall, false);
                node.set_clock_drift(ClockFace::Monotonic, 0);
            }
        }
    }

    /// Returns a random value below `bound`.
    fn below(&mut self, bound: u64) -> u64 {
        self.drawn += 1;
        crate::invariant!(
            self.drawn < STRIKE_DRAWS_MAX,
            "a strike exceeds its limit of random draws"
        );
        let index = self.number * STRIKE_DRAWS_MAX + self.drawn;
        self.world.random("nemesis", index) % bound.max(1)
    }

    fn between(&mut self, low_ms: u64, high_ms: u64) -> Duration {
        Duration::from_millis(low_ms + self.below(high_ms - low_ms + 1))
    }

    fn lasts(&mut self, low_ms: u64, high_ms: u64, heal: Heal) {
        let until = self.world.now() + self.between(low_ms, high_ms);
        self.last_until(until, self.striking, heal);
    }

    fn last_until(&mut self, until: Duration, kind: FaultKind, heal: Heal) {
        fault_begins(kind as usize);
        self.lasting.push(Lasting { until, kind, heal });
    }

    /// Keeps a stopped node down for the given time.
    fn keep_down(&mut self, index: usize, down: Duration, kind: FaultKind, cluster: &mut Cluster) {
        let until = self.world.now() + down;
        cluster.keep_down(index, until);
        self.last_until(until, kind, Heal::Nothing);
    }
}
