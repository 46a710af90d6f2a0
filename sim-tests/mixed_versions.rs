//! Protects P1 and P7 during upgrades and downgrades, within the rules of
//! docs/operating/upgrade.md: nodes of the former version, upgraded nodes and nodes at the newest
//! format level work together under faults, and each reads the data of the others.

use std::time::Duration;

use seawall::domain::{Formats, Position};
use seawall::simulator::history::MessageNumber;
use seawall::simulator::plan::{Plan, Topology};
use seawall::simulator::run_spec::RunSpec;
use seawall::simulator::versions::{FORMER, RAISED, UPGRADED, Versions};

use crate::support::brokers::publish_on;
use crate::support::{Stage, scenario_of_seed};

/// Messages published between two changes.
const MESSAGES: usize = 5;

/// Two brokers, so that each reads data of the other; short ledgers, and no reads from memory.
fn two_brokers_of_the_former_version(plan: &mut Plan) {
    plan.shape.brokers = 2;
    plan.formats = FORMER;
    plan.ledger_entries_max = 10;
    plan.tail_cache_bytes = 1;
}

/// A cluster being upgraded, and the messages it acknowledged.
struct Change {
    stage: Stage,
    acknowledged: Vec<(MessageNumber, Position)>,
    /// The number of random draws so far.
    drawn: u64,
}

impl Change {
    async fn begin(mut stage: Stage) -> Self {
        stage.keep_everything().await;
        let acknowledged = publish_on(&mut stage, MESSAGES).await;
        Self { stage, acknowledged, drawn: 0 }
    }

    fn below(&mut self, bound: usize) -> usize {
        self.drawn += 1;
        (self.stage.world.random("change", self.drawn) % bound as u64) as usize
    }

    /// Changes the version of these nodes one after the other, each under a fault, while clients
    /// continue.
    async fn each_becomes(&mut self, formats: Formats, nodes: impl Iterator<Item = usize>) {
        for index in nodes {
            let node = &mut self.stage.cluster.nodes[index];
            node.set_formats(formats);
            let machine = node.machine.clone();
            match self.below(3) {
                0 => drop(machine.power_loss()),
                1 => drop(machine.crash()),
                _ => self.stage.cluster.nodes[index].stop_in_order(),
            }
            self.fault(index).await;
            self.acknowledged.extend(publish_on(&mut self.stage, MESSAGES).await);
            self.stage.world.heal_all();
            self.stage.wait_until_served().await;
            self.is(index, formats);
            self.stage.all_there(&self.acknowledged.clone()).await;
        }
    }

    /// Injects a fault into other nodes while one is changed.
    async fn fault(&mut self, changed: usize) {
        let nodes = self.stage.cluster.nodes.len();
        let other = (changed + 1 + self.below(nodes - 1)) % nodes;
        let other = self.stage.cluster.nodes[other].machine.clone();
        match self.below(4) {
            0 => self.everything_goes_dark(),
            1 => drop(other.power_loss()),
            2 => {
                self.stage.world.isolate(&other);
                self.stage.pass(Duration::from_secs(2)).await;
                self.stage.world.heal_all();
            }
            _ => {}
        }
    }

    fn everything_goes_dark(&self) {
        for node in &self.stage.cluster.nodes {
            node.machine.power_loss();
        }
    }

    fn is(&self, index: usize, formats: Formats) {
        let node = &self.stage.cluster.nodes[index];
        assert!(node.runs_requested_formats() && node.formats() == formats);
    }

    fn nodes(&self) -> std::ops::Range<usize> {
        0..self.stage.cluster.nodes.len()
    }

    /// Cuts the power of the whole site and checks that all messages are still there.
    async fn survives_the_dark(&mut self) {
        self.everything_goes_dark();
        self.stage.wait_until_served().await;
        self.stage.all_there(&self.acknowledged.clone()).await;
    }
}

#[test]
fn a_cluster_is_upgraded_node_by_node_and_raised_node_by_node() {
    for seed in 1..4 {
        scenario_of_seed(
            seed,
            Topology::Cluster,
            two_brokers_of_the_former_version,
            |stage| async move {
                let mut change = Change::begin(stage).await;
                for formats in [UPGRADED, RAISED] {
                    let nodes = change.nodes();
                    change.each_becomes(formats, nodes).await;
                    change.survives_the_dark().await;
                }
            },
        );
    }
}

#[test]
fn a_rollback_half_way_loses_nothing() {
    for seed in 1..3 {
        scenario_of_seed(
            seed,
            Topology::Cluster,
            two_brokers_of_the_former_version,
            |stage| async move {
                let mut change = Change::begin(stage).await;
                let all = change.nodes();
                // Upgrade half of each role, brokers first, then return to the former version.
                change.each_becomes(UPGRADED, all.clone().rev().step_by(2)).await;
                change.each_becomes(FORMER, all.clone().rev().step_by(2)).await;
                change.survives_the_dark().await;
                // Then upgrade all nodes, raise the format level of half of them, and return to the
                // level before.
                change.each_becomes(UPGRADED, all.clone()).await;
                change.each_becomes(RAISED, all.clone().step_by(2)).await;
                change.each_becomes(UPGRADED, all.step_by(2)).await;
                change.survives_the_dark().await;
            },
        );
    }
}

#[test]
fn a_former_version_refuses_a_disk_of_the_newest_level() {
    let former = |plan: &mut Plan| plan.formats = FORMER;
    scenario_of_seed(1, Topology::Standalone, former, |mut stage| async move {
        stage.keep_everything().await;
        let mut acknowledged = publish_on(&mut stage, MESSAGES).await;
        // There is no checkpoint between the changes, so the data is only in the journal.
        for (formats, is_known) in [(RAISED, true), (FORMER, false), (UPGRADED, true)] {
            stage.cluster.nodes[0].set_formats(formats);
            assert!(stage.machine("node-0").power_loss());
            if is_known {
                stage.wait_until_served().await;
                stage.all_there(&acknowledged).await;
                acknowledged.extend(publish_on(&mut stage, MESSAGES).await);
                continue;
            }
            stage.pass(Duration::from_secs(3)).await;
            assert!(!stage.cluster.all_serve(), "a former version serves what it cannot read");
            let reason = stage.cluster.nodes[0].gave_up_because.clone().unwrap_or_default();
            assert!(reason.contains("format 6, this version reads up to 4"), "{reason}");
        }
        stage.all_there(&acknowledged).await;
    });
}

#[test]
fn drawn_mixtures_keep_every_promise() {
    for seed in 0..4 {
        let spec = RunSpec { versions: Versions::Mixed, ..RunSpec::new(seed, Topology::Swarm) };
        let run = std::thread::spawn(move || seawall::simulator::run(&spec, false).0);
        let report = run.join().unwrap();
        assert_eq!(report.violations, [], "seed {seed}");
    }
}
