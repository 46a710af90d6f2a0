//! Parameters of one run. Together with the binary they determine everything that happens in it.

use serde::{Deserialize, Serialize};

use super::branch::Branch;
use super::clock_fault::ClockFault;
use super::omissions::Omissions;
use super::profile::Profile;
use super::shape::Topology;

/// Versions of the nodes of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum Versions {
    /// This version at the newest format level
    #[default]
    Newest,
    /// Drawn per node and changed by restarts during the run
    Mixed,
}

impl Versions {
    /// Returns the name on the command line.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Newest => "newest",
            Self::Mixed => "mixed",
        }
    }

    /// Returns whether all nodes have the newest version and format level.
    pub const fn are_newest(&self) -> bool {
        matches!(self, Self::Newest)
    }
}

/// A part of a run's client load. Producers and consumers are always present.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum,
)]
#[serde(rename_all = "snake_case")]
pub enum Workload {
    /// Producers, acknowledging consumers, and a final read of everything; cannot be left out
    Messages,
    /// A consumer that seeks back
    Rewind,
    /// A client that sends damaged frames
    Damage,
    /// Direct clients of metadata, in swarms
    Registers,
    /// Direct clients of ledgers, whose single requests fail; in some swarms only
    Ledgers,
    /// Subscriptions that begin during the run
    Join,
    /// Writers of a stream over gRPC
    Streams,
    /// Messages with keys and delays, and a Key_Shared subscription, in some runs
    Keys,
    /// A writer of messages with keys, to a topic that is compacted; in some seeds only
    Tables,
    /// Clients that consume and produce in transactions; in some seeds only
    Transfers,
    /// Clients that may publish at times only, in clusters with access control; in some seeds only
    Guests,
    /// Deduplication, access modes, expiry, seeks, dead letters and more; in some swarms only
    Features,
    /// Kafka's producers, groups and transactions, and Pulsar's clients on their topic; in some swarms only
    Kafka,
    /// An operator who drains bookies and moves the leader of metadata; in some swarms only
    Maintenance,
}

impl Workload {
    pub const ALL: [Self; 14] = [
        Self::Messages,
        Self::Rewind,
        Self::Damage,
        Self::Registers,
        Self::Ledgers,
        Self::Join,
        Self::Streams,
        Self::Keys,
        Self::Tables,
        Self::Transfers,
        Self::Guests,
        Self::Features,
        Self::Kafka,
        Self::Maintenance,
    ];
}

/// Parameters of one run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunSpec {
    pub seed: u64,
    /// Seed of the settings (shape, fault kinds, sizes), if it differs from `seed`. Everything else
    /// is still drawn from `seed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings: Option<u64>,
    pub topology: Topology,
    #[serde(default)]
    pub profile: Profile,
    /// The only clock fault, if restricted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock: Option<ClockFault>,
    /// Versions of its nodes.
    #[serde(default, skip_serializing_if = "Versions::are_newest")]
    pub versions: Versions,
    #[serde(default, skip_serializing_if = "Omissions::is_none")]
    pub omit: Omissions,
    /// The beginning of another run, if this one repeats it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub branch: Option<Branch>,
}

impl RunSpec {
    /// Returns a run of this seed with default parameters.
    pub fn new(seed: u64, topology: Topology) -> Self {
        Self {
            seed,
            settings: None,
            topology,
            profile: Profile::Swarm,
            clock: None,
            versions: Versions::Newest,
            omit: Omissions::default(),
            branch: None,
        }
    }

    /// Returns the seed of all random values at the beginning of the run.
    pub fn first_seed(&self) -> u64 {
        self.branch.as_ref().map_or(self.seed, |branch| branch.seed)
    }

    /// Returns the seed of the run's settings.
    pub fn settings_seed(&self) -> u64 {
        self.settings.unwrap_or_else(|| self.first_seed())
    }

    /// Returns the arguments of `sim one` or `sim replay`.
    pub fn arguments(&self) -> Vec<String> {
        let mut words = vec![
            self.seed.to_string(),
            "--topology".to_owned(),
            self.topology.as_str().to_owned(),
            "--profile".to_owned(),
            self.profile.as_str().to_owned(),
        ];
        if let Some(settings) = self.settings {
            words.extend(["--settings-of".to_owned(), settings.to_string()]);
        }
        if let Some(clock) = self.clock {
            words.extend(["--clock".to_owned(), clock.into()]);
        }
        if !self.versions.are_newest() {
            words.extend(["--versions".to_owned(), self.versions.as_str().to_owned()]);
        }
        if !self.omit.is_none() {
            let omit = serde_json::to_string(&self.omit).unwrap_or_default();
            words.extend(["--omit".to_owned(), omit]);
        }
        if let Some(branch) = &self.branch {
            words.extend(["--branch-of".to_owned(), branch.to_string()]);
        }
        words
    }

    fn command(&self, verb: &str) -> String {
        let is_plain = |word: &str| !word.contains(['{', ' ']);
        let quoted = |word: String| if is_plain(&word) { word } else { format!("'{word}'") };
        let words: Vec<String> = self.arguments().into_iter().map(quoted).collect();
        format!("seawall sim {verb} {}", words.join(" "))
    }

    /// Returns the command that repeats the run and prints its events.
    pub fn replay_command(&self) -> String {
        self.command("replay")
    }

    /// Returns the command that removes everything the run does not need in order to fail.
    pub fn shrink_command(&self) -> String {
        self.command("shrink")
    }

    /// Returns the command that repeats the run and writes its HTML page.
    pub fn page_command(&self) -> String {
        format!("{} --report seed-{}.html", self.replay_command(), self.seed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_replay_command_is_complete() {
        let mut spec = RunSpec::new(42, Topology::Cluster);
        assert_eq!(
            spec.replay_command(),
            "seawall sim replay 42 --topology cluster --profile swarm"
        );
        assert!(spec.page_command().ends_with(" --profile swarm --report seed-42.html"));
        spec.versions = Versions::Mixed;
        assert!(spec.replay_command().ends_with(" --versions mixed"));
        spec.omit.messages = Some(3);
        assert!(spec.replay_command().ends_with(r#" --omit '{"messages":3}'"#));
        spec.branch = "7@dispatch: pending read cancelled".parse().ok();
        let command = spec.replay_command();
        assert!(command.ends_with(" --branch-of '7@dispatch: pending read cancelled'"));
    }
}
