//! The division of a namespace into bundles, and its changes. Pure.
//!
//! A split or merge replaces bundles, its *sources*, by *heirs* of a higher generation. An heir lists its
//! sources until its log no longer depends on theirs or on that of another heir. It is *settled* then, and
//! only settled bundles are replaced (`docs/internals/storage_design.md`).

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::bundle::{BUNDLES_OF_NAMESPACE_MAX, Bundle, topic_hash};
use crate::broker::error::BrokerError;
use crate::domain::{NamespaceName, TopicName};
use crate::invariant;

/// Equal ranges without logs.
const FORMAT: u32 = 1;
/// Equal ranges that may have logs.
const FORMAT_WITH_LOGS: u32 = 2;
/// Listed ranges.
const FORMAT_WITH_PARTS: u32 = 3;

/// The record of a namespace, JSON. A version refuses the formats that it does not know.
#[derive(Serialize, Deserialize)]
struct Record {
    format: u32,
    bundles: u32,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    parts: Vec<Part>,
}

/// One bundle. It ends where the next one begins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Part {
    lower: u32,
    generation: u64,
    /// The bounds of its sources.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    sources: Vec<(u32, u32)>,
    /// Added to the epochs of its owners, so that Kafka's leader epochs rise from a source to its heirs.
    first_epoch: u64,
    /// It begins where a broker has split a bundle by load. Only such a split is undone by load.
    is_automatic: bool,
    /// Its owner has found it lightly loaded for a while.
    is_light: bool,
}

/// The place of a bundle in the history of its namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lineage {
    /// Higher than that of its sources. The first bundles of a namespace have the last one of its name.
    pub generation: u64,
    /// Empty once it is settled.
    pub sources: Vec<Bundle>,
}

/// A change of the bundles of a namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reshape {
    /// Divides a bundle at these hashes.
    Split { bundle: Bundle, at: Vec<u32>, is_automatic: bool },
    /// Joins a bundle and the next one.
    Merge(Bundle),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Division {
    namespace: NamespaceName,
    format: u32,
    /// In order, from hash 0 on.
    parts: Vec<Part>,
}

impl Division {
    /// Returns `count` equal ranges. `generation` is the highest that an earlier namespace of this name has had.
    pub fn even(namespace: &NamespaceName, count: u32, generation: u64) -> Self {
        let part = |bundle: Bundle| Part { lower: bundle.lower, generation, ..Part::default() };
        Self {
            namespace: namespace.clone(),
            format: if generation == 0 { FORMAT } else { FORMAT_WITH_PARTS },
            parts: Bundle::all(namespace, count).into_iter().map(part).collect(),
        }
    }

    pub fn decode(namespace: &NamespaceName, bytes: &[u8]) -> Result<Self, String> {
        let Record { format, bundles, parts } =
            serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
        let division = match format {
            FORMAT | FORMAT_WITH_LOGS => Self { format, ..Self::even(namespace, bundles, 0) },
            FORMAT_WITH_PARTS => Self { namespace: namespace.clone(), format, parts },
            _ => return Err(format!("the record of {namespace} has format {format}")),
        };
        match bundles > 0 && division.is_whole() {
            true => Ok(division),
            false => Err(format!("the bundles of {namespace} do not cover all hashes once")),
        }
    }

    pub(super) fn encode(&self) -> Bytes {
        invariant!(self.is_whole(), "bundles that overlap or leave a gap: {self:?}");
        let parts = if self.format == FORMAT_WITH_PARTS { self.parts.clone() } else { Vec::new() };
        let record = Record { format: self.format, bundles: self.parts.len() as u32, parts };
        serde_json::to_vec(&record).unwrap_or_default().into()
    }

    fn is_whole(&self) -> bool {
        self.parts.first().is_some_and(|first| first.lower == 0)
            && self.bundles().all(|bundle| bundle.lower < bundle.upper)
    }

    fn bundle(&self, (lower, upper): (u32, u32)) -> Bundle {
        Bundle { namespace: self.namespace.clone(), lower, upper }
    }

    fn bounds(&self, index: usize) -> (u32, u32) {
        (self.parts[index].lower, self.parts.get(index + 1).map_or(u32::MAX, |next| next.lower))
    }

    fn index(&self, bundle: &Bundle) -> Option<usize> {
        let index = self.parts.binary_search_by_key(&bundle.lower, |part| part.lower).ok()?;
        (self.bounds(index) == bundle.bounds()).then_some(index)
    }

    /// Returns the bundles in order.
    pub fn bundles(&self) -> impl Iterator<Item = Bundle> {
        (0..self.parts.len()).map(|index| self.bundle(self.bounds(index)))
    }

    pub fn bundle_of(&self, name: &TopicName) -> Bundle {
        let hash = topic_hash(name);
        self.bundle(self.bounds(self.parts.partition_point(|part| part.lower <= hash) - 1))
    }

    pub fn has(&self, bundle: &Bundle) -> bool {
        self.index(bundle).is_some()
    }

    /// Returns the lineage of a bundle of this division.
    pub fn lineage(&self, bundle: &Bundle) -> Option<Lineage> {
        let part = &self.parts[self.index(bundle)?];
        let sources = part.sources.iter().map(|bounds| self.bundle(*bounds)).collect();
        Some(Lineage { generation: part.generation, sources })
    }

    /// Returns the bundles that are not settled.
    pub fn heirs(&self) -> impl Iterator<Item = Bundle> {
        let all = self.bundles().zip(&self.parts);
        all.filter(|(_, part)| !part.sources.is_empty()).map(|(bundle, _)| bundle)
    }

    pub(super) fn first_epoch(&self, bundle: &Bundle) -> Option<u64> {
        Some(self.parts[self.index(bundle)?].first_epoch)
    }

    /// Makes versions that know no logs of bundles refuse the namespace. They would take its topics for
    /// missing, and create them again.
    pub(in crate::broker) fn allow_logs(&mut self) {
        self.format = self.format.max(FORMAT_WITH_LOGS);
    }

    /// Returns the bundles that a change replaces, or the reason to refuse it.
    pub(super) fn sources_of(&self, reshape: &Reshape) -> Result<Vec<Bundle>, BrokerError> {
        let (Reshape::Split { bundle, .. } | Reshape::Merge(bundle)) = reshape;
        let invalid = |reason: String| Err(BrokerError::Invalid(reason));
        let Some(first) = self.index(bundle) else {
            return invalid(format!("there is no bundle {bundle}"));
        };
        let last = match reshape {
            Reshape::Merge(_) if first + 1 == self.parts.len() => {
                return invalid(format!("no bundle follows {bundle}"));
            }
            Reshape::Merge(_) => first + 1,
            Reshape::Split { at, .. } => {
                let bounds = [&[bundle.lower], &at[..], &[bundle.upper]].concat();
                if at.is_empty() || !bounds.is_sorted_by(|one, next| one < next) {
                    return invalid(format!("boundaries must rise and lie inside {bundle}"));
                }
                if self.parts.len() + at.len() > BUNDLES_OF_NAMESPACE_MAX as usize {
                    let most = BUNDLES_OF_NAMESPACE_MAX;
                    return invalid(format!("a namespace has at most {most} bundles"));
                }
                first
            }
        };
        let source = |index: usize| match self.bundle(self.bounds(index)) {
            bundle if self.parts[index].sources.is_empty() => Ok(bundle),
            bundle => Err(BrokerError::NotReady(format!(
                "the split or merge that made {bundle} is not complete yet"
            ))),
        };
        (first..=last).map(source).collect()
    }

    /// Replaces bundles by their heirs. `epoch` is above that of every owner of the sources.
    pub(super) fn reshape(&mut self, reshape: &Reshape, epoch: u64) -> Result<(), BrokerError> {
        let sources = self.sources_of(reshape)?;
        let first = self.parts.partition_point(|part| part.lower < sources[0].lower);
        let replaced = first..first + sources.len();
        let epochs = self.parts[replaced.clone()].iter().map(|part| part.first_epoch);
        let lowest = Part {
            generation: self.parts.iter().map(|part| part.generation).max().unwrap_or(0) + 1,
            sources: sources.iter().map(Bundle::bounds).collect(),
            first_epoch: epochs.max().unwrap_or(0) + epoch,
            is_light: false,
            ..self.parts[first]
        };
        let mut heirs = vec![lowest.clone()];
        if let Reshape::Split { at, is_automatic, .. } = reshape {
            let heir =
                |lower: &u32| Part { lower: *lower, is_automatic: *is_automatic, ..lowest.clone() };
            heirs.extend(at.iter().map(heir));
        }
        self.parts.splice(replaced, heirs);
        self.format = FORMAT_WITH_PARTS;
        Ok(())
    }

    /// Settles an heir whose log needs no borrowed segment, unless other heirs still borrow from it.
    /// Returns whether it is settled.
    pub(in crate::broker) fn settle(&mut self, heir: &Bundle, generation: u64) -> bool {
        let is_own = |index: &usize| self.parts[*index].generation == generation;
        let Some(index) = self.index(heir).filter(is_own) else { return false };
        let mut others = self.parts.iter().filter(|part| part.lower != heir.lower);
        if others.any(|other| other.sources.iter().any(|(lower, _)| *lower == heir.lower)) {
            return false;
        }
        self.parts[index].sources.clear();
        true
    }

    /// Records whether a bundle is lightly loaded, if a split by load has made it. Returns the merge
    /// with a light neighbour.
    pub(super) fn set_light(&mut self, bundle: &Bundle, is_light: bool) -> Option<Reshape> {
        let index = self.index(bundle)?;
        let is_joint = |upper: &usize| self.parts.get(*upper).is_some_and(|one| one.is_automatic);
        let joints: Vec<usize> = [index, index + 1].into_iter().filter(is_joint).collect();
        self.parts[index].is_light = is_light && !joints.is_empty();
        let is_due = |part: &Part| part.is_light && part.sources.is_empty();
        let mut lowers = joints.into_iter().filter_map(|upper| upper.checked_sub(1));
        let lower = lowers.find(|lower| self.parts[*lower..][..2].iter().all(is_due))?;
        Some(Reshape::Merge(self.bundle(self.bounds(lower))))
    }
}

/// Returns the answer to a request about a bundle that is not part of the division.
pub(in crate::broker) fn replaced(bundle: &Bundle) -> BrokerError {
    BrokerError::NotReady(format!("there is no bundle {bundle}; it may have been split or merged"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn even(count: u32) -> (Division, Vec<Bundle>) {
        let division = Division::even(&NamespaceName::public_default(), count, 0);
        let bundles = division.bundles().collect();
        (division, bundles)
    }

    fn halve(bundle: &Bundle, is_automatic: bool) -> Reshape {
        Reshape::Split { bundle: bundle.clone(), at: vec![bundle.middle()], is_automatic }
    }

    fn settle_all(division: &mut Division) {
        let heirs: Vec<_> = division.heirs().collect();
        for heir in heirs.iter().rev() {
            let generation = division.lineage(heir).unwrap().generation;
            assert!(division.settle(heir, generation));
        }
    }

    #[test]
    fn older_versions_read_a_division_until_it_changes() {
        let (mut division, bundles) = even(4);
        assert_eq!(division.encode(), r#"{"format":1,"bundles":4}"#);
        division.allow_logs();
        assert_eq!(division.encode(), r#"{"format":2,"bundles":4}"#);
        division.reshape(&halve(&bundles[0], false), 1).unwrap();
        assert!(division.encode().starts_with(br#"{"format":3,"bundles":5"#));
        for damaged in [
            r#"{"format":1,"bundles":0}"#,
            r#"{"format":4,"bundles":1}"#,
            r#"{"format":3,"bundles":1}"#,
            r#"{"format":3,"bundles":1,"parts":[{"lower":1}]}"#,
            r#"{"format":3,"bundles":2,"parts":[{"lower":0},{"lower":0}]}"#,
        ] {
            assert!(Division::decode(&bundles[0].namespace, damaged.as_bytes()).is_err());
        }
    }

    #[test]
    fn a_lender_settles_last_and_no_heir_changes_before() {
        let (mut division, whole) = even(1);
        division.reshape(&halve(&whole[0], false), 1).unwrap();
        let heirs: Vec<_> = division.heirs().collect();
        let merge = Reshape::Merge(heirs[0].clone());
        assert!(!division.settle(&heirs[0], 1));
        assert!(!division.settle(&heirs[1], 0), "an earlier bundle of this range");
        assert!(division.sources_of(&halve(&heirs[1], false)).is_err());
        assert!(division.settle(&heirs[1], 1));
        assert!(division.sources_of(&merge).is_err());
        assert!(division.settle(&heirs[0], 1));
        division.reshape(&merge, 1).unwrap();
        assert_eq!(division.lineage(&whole[0]), Some(Lineage { generation: 2, sources: heirs }));
    }

    #[test]
    fn only_light_halves_of_a_split_by_load_are_merged() {
        let (mut division, first) = even(2);
        division.reshape(&halve(&first[0], true), 1).unwrap();
        division.reshape(&halve(&first[1], false), 1).unwrap();
        settle_all(&mut division);
        let bundles: Vec<_> = division.bundles().collect();
        assert!(bundles[1..].iter().all(|bundle| division.set_light(bundle, true).is_none()));
        assert_eq!(division.set_light(&bundles[0], false), None);
        assert_eq!(division.set_light(&bundles[0], true), Some(Reshape::Merge(bundles[0].clone())));
    }

    proptest! {
        #[test]
        fn each_topic_has_one_bundle_whose_generation_and_epochs_only_rise(
            steps in proptest::collection::vec((0..4_u8, any::<usize>(), any::<[u32; 2]>()), 40),
        ) {
            let (mut division, _) = even(3);
            let names: Vec<_> = (0..20).map(|n| TopicName::parse(&n.to_string()).unwrap()).collect();
            for (kind, which, at) in steps {
                let before = division.clone();
                let bundle = division.bundles().nth(which % division.parts.len()).unwrap();
                let changed = match kind {
                    0 => division.reshape(&halve(&bundle, true), 7),
                    1 => division.reshape(&Reshape::Merge(bundle), 7),
                    2 => {
                        let split = Reshape::Split { bundle, at: at.to_vec(), is_automatic: false };
                        division.reshape(&split, 7)
                    }
                    _ => {
                        settle_all(&mut division);
                        Ok(())
                    }
                };
                prop_assert!(changed.is_ok() || division == before);
                let decoded = Division::decode(&division.namespace, &division.encode());
                prop_assert_eq!(decoded.as_ref(), Ok(&division));
                for name in &names {
                    let (old, new) = (before.bundle_of(name), division.bundle_of(name));
                    prop_assert!(new.holds(name));
                    if old != new {
                        let lineage = division.lineage(&new).unwrap();
                        prop_assert!(lineage.sources.contains(&old));
                        prop_assert!(lineage.generation > before.lineage(&old).unwrap().generation);
                        let lowest = before.first_epoch(&old).map(|epoch| epoch + 7);
                        prop_assert!(division.first_epoch(&new) >= lowest);
                    }
                }
            }
        }
    }
}
