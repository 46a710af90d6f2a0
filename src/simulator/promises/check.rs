//! Starts the storage of nodes from what power losses could have left.

use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::bookie::{AllExist, BookiePromises};
use super::damage::damage_is_noticed;
use super::member::{LogState, MemberPromises};
use super::upkeep::upkeep_keeps_promises;
use super::{Moment, NodeFact, NodePromises};
use crate::bookie::{Bookie, BookieConfig};
use crate::metadata::consensus::{Entry, Machine, MemberId, Membership, SnapshotMark};
use crate::metadata::{MemberObserver, Observer, ReplicatedConfig, ReplicatedMetadata};
use crate::node::NodeConfig;
use crate::runtime::Runtime;
use crate::runtime::mix;
use crate::runtime::sim::{CrashPoint, CrashState, World, WorldSettings};
use crate::simulator::checkers::Finding;
use crate::simulator::own_thread::{on_thread, without_latency};

/// Unsynced changes named in a violation.
const NAMED_MAX: usize = 6;
/// Time limit of one start.
const START_LIMIT: Duration = Duration::from_secs(60);
/// Time limit of all checks. A bookie's timers cost processor time while a check waits in vain.
const CHECKS_LIMIT: Duration = Duration::from_secs(3600);

/// Checks every recorded moment. Draws no randomness of the run.
pub fn outlives_power_loss(promises: &NodePromises, seed: u64) -> Finding {
    let finding = Mutex::new(Finding::new("outlives_power_loss", "P1"));
    let ended = on_thread(|| {
        let work = |world| every_moment(world, promises, &finding);
        let report = World::run_report(
            seed,
            WorldSettings { time_limit: CHECKS_LIMIT, ..without_latency() },
            work,
        );
        let panic = report.panics.first();
        let panic = panic.map(|panic| format!("task {} panicked: {}", panic.task, panic.text));
        panic.or_else(|| report.timed_out.then(|| "a request is never answered".to_owned()))
    });
    let mut finding = finding.into_inner();
    if let Some(detail) = ended.unwrap_or_else(Some) {
        finding.broken(format!("a start after a power loss failed: {detail}"));
    }
    finding
}

/// Everything that one node promised so far.
#[derive(Default)]
struct Node {
    config: Option<NodeConfig>,
    has_rotted: bool,
    bookie: BookiePromises,
    member: MemberPromises,
}

impl Node {
    fn take(&mut self, fact: &NodeFact) {
        match fact {
            NodeFact::Starts(config) => self.config = Some(NodeConfig::clone(config)),
            NodeFact::Rotted => self.has_rotted = true,
            NodeFact::Wiped => *self = Self::default(),
            NodeFact::Bookie(fact) => self.bookie.take(fact),
            NodeFact::Member(fact) => self.member.take(fact),
            NodeFact::Committed(_) | NodeFact::Recorded(_) | NodeFact::Changed(_) => {}
        }
    }

    /// Returns the configuration of the node's bookie, without periodic work.
    fn bookie_config(&self) -> Option<BookieConfig> {
        let config = self.config.as_ref().filter(|config| config.roles().bookie)?;
        Some(BookieConfig {
            formats: config.formats.unwrap_or_default(),
            garbage_interval: Duration::from_secs(1000),
            checkpoint_interval: Duration::from_secs(1000),
            scrub_bytes_per_second: 0,
            ..config.bookie.clone()
        })
    }

    /// Starts everything that stores data. Returns the number of promises checked, or a description
    /// of the one that does not hold.
    async fn hold(&self, runtime: &Runtime) -> Result<u64, String> {
        let Some(config) = &self.config else { return Ok(0) };
        let mut compared = 0;
        if config.roles().metadata {
            compared += self.member.hold(&Box::pin(restore(runtime, config)).await?)?;
        }
        if let Some(config) = self.bookie_config() {
            let started = Bookie::start(runtime.clone(), config, Arc::new(AllExist)).await;
            let bookie = started.map_err(|error| format!("the bookie does not start: {error}"))?;
            compared += self.bookie.hold(&bookie).await?;
        }
        Ok(compared)
    }
}

/// Keeps the state that a start restored.
#[derive(Default)]
struct Found(Mutex<Option<LogState>>);

impl MemberObserver for Found {
    fn leads(&self, _machine: &Machine) {}

    fn applied(&self, _machine: &Machine, _entry: &Entry) {}

    fn installed(&self, _member: MemberId, _mark: &SnapshotMark) {}

    fn restored(&self, machine: &Machine) {
        *self.0.lock() = Some(LogState::of(machine));
    }
}

/// Starts the node's member of the metadata group and returns the state it found.
async fn restore(runtime: &Runtime, config: &NodeConfig) -> Result<LogState, String> {
    let found = Arc::new(Found::default());
    let metadata = &config.metadata;
    let founders = metadata.founding_members().into_iter();
    let founders = Membership::of_voters(founders.map(|(id, address)| (MemberId(id), address)));
    let config = ReplicatedConfig {
        limits: metadata.limits,
        observer: Observer(Some(Arc::clone(&found) as Arc<dyn MemberObserver>)),
        ..ReplicatedConfig::below(&config.data, MemberId(metadata.member), founders)
    };
    let started = ReplicatedMetadata::start(runtime.clone(), config).await;
    started.map_err(|error| format!("the metadata member does not start: {error}"))?;
    let state = found.0.lock().take();
    state.ok_or_else(|| "the metadata member found no state".to_owned())
}

/// Returns the examined outcomes of a power loss: everything unsynced lost, and one mixture.
fn states(point: &CrashPoint, seed: u64) -> BTreeSet<CrashState> {
    let outcomes = point.unsynced().iter().enumerate();
    let mixed = outcomes.map(|(number, one)| {
        let drawn = mix(seed ^ mix(number as u64 + 1));
        (drawn % one.fates.len() as u64) as usize
    });
    [vec![1; point.unsynced().len()], mixed.collect()].into()
}

async fn every_moment(world: World, promises: &NodePromises, finding: &Mutex<Finding>) {
    let (facts, moments) = {
        let mut written = promises.0.lock();
        let mut moments = std::mem::take(&mut written.moments);
        moments.extend(std::mem::take(&mut written.syncs).into_values());
        moments.sort_by_key(|moment| moment.facts);
        (std::mem::take(&mut written.facts), moments)
    };
    let count = |promise, held: Result<u64, String>| match held {
        Ok(compared) => finding.lock().compared += compared,
        Err(detail) => finding.lock().broken_promise(promise, detail),
    };
    let mut nodes: BTreeMap<u32, Node> = BTreeMap::new();
    let mut taken = 0;
    // The first bookie from this moment on also goes on alone, with and without damage.
    let mut damage_from = Some(moments.len() * 2 / 3);
    for (number, moment) in moments.iter().enumerate() {
        for (node, fact) in &facts[taken..moment.facts] {
            nodes.entry(*node).or_default().take(fact);
        }
        taken = moment.facts;
        let Some(node) = nodes.get(&moment.node).filter(|node| !node.has_rotted) else { continue };
        let held = hold_after(&world, number, node, moment).await;
        count("P1", held);
        if let Some(config) = node.bookie_config()
            && damage_from.take_if(|from| *from <= number).is_some()
        {
            let (point, promises) = (&moment.point, &node.bookie);
            let noticed = damage_is_noticed(&world, point, config.clone(), promises.clone());
            count("P7", Box::pin(noticed).await);
            let kept = Box::pin(upkeep_keeps_promises(&world, point, config, promises.clone()));
            count("P1", kept.await.map_err(|what| format!("a bookie goes on alone, and {what}")));
        }
    }
}

/// Starts the node from both outcomes of a power loss at this moment.
async fn hold_after(
    world: &World,
    number: usize,
    node: &Node,
    moment: &Moment,
) -> Result<u64, String> {
    let machine = world.create_node(&format!("after-{number}"), &format!("after-{number}"));
    let mut compared = 0;
    for state in states(&moment.point, mix(world.seed() ^ number as u64)) {
        machine.mount(&moment.point.surviving(&state));
        let runtime = machine.runtime();
        let held = runtime.clock.timeout(START_LIMIT, Box::pin(node.hold(&runtime))).await;
        machine.crash();
        let held = held.unwrap_or_else(|_| Err("the start does not end".to_owned()));
        compared += held.map_err(|what| {
            let mut lost = moment.point.describe(&state);
            let more = lost.len().saturating_sub(NAMED_MAX);
            lost.truncate(NAMED_MAX);
            format!(
                "after a power loss of node {} at {:?}: {what}. Unsynced then: {}, and {more} more",
                moment.node,
                moment.point.at,
                lost.join("; ")
            )
        })?;
    }
    Ok(compared)
}
