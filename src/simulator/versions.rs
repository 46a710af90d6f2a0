//! Clusters with nodes of different versions, upgraded one by one during the fault phase.
//!
//! The rule (docs/operating/upgrade.md): a node of the previous version never meets a node that
//! writes the newest format level, and never reads data written at that level. A run is therefore
//! either before the first node switched to the newest level, with nodes of the previous version
//! and new nodes writing its level, or after, with new nodes writing either level.

use std::time::Duration;

use super::cluster::Cluster;
use super::plan::Plan;
pub use super::run_spec::Versions;
use crate::domain::{FormatLevel, Formats};
use crate::runtime::sim::World;
use crate::{invariant, reached};

/// The version before the newest format level: reads and writes the previous level only.
pub const FORMER: Formats = Formats::of_version_with(FormatLevel::Four);
/// This version right after an upgrade: still writes the previous level.
pub const UPGRADED: Formats = Formats::writing(FormatLevel::Four);
/// This version, writing the default level.
pub const RAISED: Formats = Formats::writing(FormatLevel::DEFAULT);

/// Maximum random draws per change; exceeds the number of nodes and any need.
const CHANGE_DRAWS_MAX: u64 = 1 << 8;
/// Mean time between two changes, milliseconds. All nodes are changed within a fault phase.
const PAUSE_MS: u64 = 700;
/// Number of an operator's restart on the decision tape.
const RESTART: u64 = 100;

/// Upgrades the nodes of a cluster one at a time. Each change depends only on the seed, its number,
/// and the current versions.
pub(super) struct Operator {
    world: World,
    /// Time of the next change.
    next: Duration,
    /// Number of changes so far.
    number: u64,
    drawn: u64,
    /// True if any node has written the newest level, after which the previous version may not
    /// return.
    raised: bool,
    /// The formats to which nodes are raised: [`RAISED`], or a higher level.
    goal: Formats,
}

impl Operator {
    /// Chooses the initial version of each node before the cluster starts. Returns `None` if
    /// versions do not change.
    pub fn take_over(world: &World, plan: &Plan, cluster: &mut Cluster) -> Option<Self> {
        if plan.versions == Versions::Newest {
            return None;
        }
        let mut operator = Self {
            world: world.clone(),
            next: Duration::ZERO,
            number: 0,
            drawn: 0,
            raised: false,
            goal: plan.formats,
        };
        operator.raised = operator.below(3) == 0;
        let choices = if operator.raised { [UPGRADED, operator.goal] } else { [FORMER, UPGRADED] };
        for node in &mut cluster.nodes {
            node.set_formats(choices[operator.below(2) as usize]);
        }
        Some(operator)
    }

    /// Changes a node if a change is due.
    pub fn tick(&mut self, cluster: &mut Cluster) {
        let now = self.world.now();
        // One at a time: wait until the last changed node runs its new version.
        if now < self.next || cluster.nodes.iter().any(|node| !node.runs_requested_formats()) {
            return;
        }
        self.number += 1;
        self.drawn = 0;
        self.next = now + Duration::from_millis(1 + self.below(2 * PAUSE_MS));
        let index = self.below(cluster.nodes.len() as u64) as usize;
        let goes_on = self.below(3) > 0;
        let all_upgraded = cluster.nodes.iter().all(|node| node.formats() != FORMER);
        let node = &mut cluster.nodes[index];
        let becomes = match (node.formats(), goes_on) {
            (FORMER, _) => UPGRADED,
            (UPGRADED, true) if all_upgraded => self.goal,
            (UPGRADED, false) if !self.raised => FORMER,
            (formats, false) if formats == self.goal => UPGRADED,
            _ => return,
        };
        match becomes {
            FORMER => reached!("operator: back to the former version"),
            UPGRADED => {}
            _ => reached!("operator: the format level was raised"),
        }
        self.raised |= becomes == self.goal;
        node.set_formats(becomes);
        let in_order = self.below(3) > 0;
        if in_order && node.serving().is_some() && node.machine.admit_operation(RESTART) {
            node.stop_in_order();
        } else {
            node.machine.crash();
        }
        let met = |formats: Formats| cluster.nodes.iter().any(|node| node.may_run(formats));
        invariant!(!(met(FORMER) && met(self.goal)), "the operator mixed incompatible versions");
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.drawn += 1;
        let index = self.number * CHANGE_DRAWS_MAX + self.drawn;
        self.world.random("operator", index) % bound.max(1)
    }
}
