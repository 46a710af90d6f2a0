//! Parts left out of a run: the smaller a failing run, the easier it is to explain.

use std::collections::BTreeSet;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::fault_kind::FaultKind;
use super::run_spec::Workload;
use super::steps::Steps;

/// Parts left out of a run; none by default. One JSON object on a command line.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Omissions {
    /// Numbers of the only nemesis strikes that happen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strikes: Option<BTreeSet<u64>>,
    /// Fault kinds switched off, although profile and seed would allow them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub without: BTreeSet<FaultKind>,
    /// Workloads that do not run.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub idle: BTreeSet<Workload>,
    /// Leaves out the phase in which nodes stay away.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub no_absence: bool,
    /// Latest end of the fault phase, virtual milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub faults_ms: Option<u64>,
    /// Redraws latencies and the moments of faults between two ticks, and nothing else. Each number
    /// gives another draw.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timing: Option<u64>,
    /// Deadline for recovery after the heal, virtual milliseconds; only shortens the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub patience_ms: Option<u64>,
    /// Maximum number of metadata nodes, at least 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<u32>,
    /// Maximum number of bookies, at least the ensemble size.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bookies: Option<u32>,
    /// Maximum number of brokers, at least 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub brokers: Option<u32>,
    /// Maximum number of topics, at least 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topics: Option<u32>,
    /// Maximum number of producers per topic, at least 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub producers: Option<u32>,
    /// Maximum number of consumers of each Shared subscription, at least 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumers: Option<u32>,
    /// Maximum receiver queue of a consumer in messages, at least 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub receiver_queue: Option<u32>,
    /// Maximum number of entries per ledger, of topics and of cursors, at least 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ledger_entries: Option<u32>,
    /// Starts consumers only after the heal.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub consumes_late: bool,
    /// Maximum number of direct metadata clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub register_clients: Option<u32>,
    /// Maximum number of messages per producer in the fault phase.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages: Option<u64>,
    /// The only messages that producers send in the fault phase, by producer number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sends: Option<Steps>,
    /// Maximum number of calls per direct metadata client.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub register_calls: Option<u64>,
    /// The only calls of direct metadata clients, by client number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub calls: Option<Steps>,
}

impl Omissions {
    /// Returns whether nothing is left out.
    pub fn is_none(&self) -> bool {
        *self == Self::default()
    }
}

impl FromStr for Omissions {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        serde_json::from_str(text).map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::simulator::plan::Plan;
    use crate::simulator::plan::Topology;
    use crate::simulator::run_spec::RunSpec;
    use crate::simulator::shape::Shape;

    #[test]
    fn omissions_survive_serialization() {
        let omit =
            Omissions { strikes: Some([3, 7].into()), messages: Some(2), ..Omissions::default() };
        let text = serde_json::to_string(&omit).unwrap();
        assert_eq!(text, r#"{"strikes":[3,7],"messages":2}"#);
        assert_eq!(text.parse(), Ok(omit));
        assert!("{\"storms\":1}".parse::<Omissions>().is_err());
        assert!(Omissions::default().is_none());
    }

    #[test]
    fn omissions_leave_a_minimum() {
        let spec = RunSpec::new(1, Topology::Swarm);
        let omit = Omissions {
            faults_ms: Some(500),
            metadata: Some(0),
            bookies: Some(0),
            brokers: Some(0),
            topics: Some(0),
            producers: Some(0),
            consumers: Some(0),
            receiver_queue: Some(0),
            ledger_entries: Some(0),
            register_clients: Some(0),
            ..Omissions::default()
        };
        let plan = Plan::of(&RunSpec { omit, ..spec.clone() });
        assert_eq!(plan.safety_phase, Duration::from_millis(500));
        assert_eq!((plan.topics, plan.producers, plan.shared_consumers), (1, 1, 1));
        assert_eq!((plan.receiver_queue, plan.ledger_entries_max), (1, 1));
        assert_eq!(plan.register_clients, 0);
        let Shape { metadata, bookies, brokers, quorum, .. } = plan.shape;
        assert_eq!((metadata, bookies, brokers), (1, quorum.ensemble as usize, 1));
        assert!(plan.faults.iter().all(|kind| *kind != FaultKind::MetadataLeader));
        let more = Omissions { topics: Some(100), ..Omissions::default() };
        assert_eq!(
            Plan::of(&RunSpec { omit: more, ..spec.clone() }).topics,
            Plan::of(&spec).topics
        );
    }
}
