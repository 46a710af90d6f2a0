//! Namespace bundles: the topics of a namespace are divided into ranges by a hash of their names.
//! Brokers own ranges.
//!
//! The hash is CRC-32 (IEEE 802.3) of the full topic name, including `-partition-N`, as in Pulsar.
//! Ranges are `[lower, upper)`, except the last, `[lower, 0xffffffff]`, and are named like
//! `0x40000000_0x80000000`.

use crate::domain::{NamespaceName, TopicName};
use crate::invariant;

/// Bundles per namespace; more are refused.
pub const BUNDLES_OF_NAMESPACE_MAX: u32 = 128;

/// Returns the hash that determines a topic's bundle.
pub fn topic_hash(name: &TopicName) -> u32 {
    crc32(name.to_string().as_bytes())
}

pub(super) fn crc32(bytes: &[u8]) -> u32 {
    let mut crc = flate2::Crc::new();
    crc.update(bytes);
    crc.sum()
}

/// One range of one namespace: the unit of ownership.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Bundle {
    pub namespace: NamespaceName,
    /// The first hash in the range.
    lower: u32,
    /// The first hash after the range; `u32::MAX` belongs to the last range.
    upper: u32,
}

impl Bundle {
    /// Returns the bundle of a topic in a namespace of `count` bundles.
    pub fn of(name: &TopicName, count: u32) -> Self {
        let hash = topic_hash(name);
        let bounds = boundaries(count);
        let index = bounds.iter().skip(1).take_while(|bound| **bound <= hash).count();
        // Only `u32::MAX`, the last bound, can equal a hash without starting a range.
        Self::at(name.namespace(), &bounds, index.min(bounds.len().saturating_sub(2)))
    }

    fn at(namespace: &NamespaceName, bounds: &[u32], index: usize) -> Self {
        let bound = |index: usize| bounds.get(index).copied().unwrap_or(u32::MAX);
        Self { namespace: namespace.clone(), lower: bound(index), upper: bound(index + 1) }
    }

    /// Returns every bundle of a namespace, in order.
    pub fn all(namespace: &NamespaceName, count: u32) -> Vec<Self> {
        let bounds = boundaries(count);
        (0..bounds.len() - 1).map(|index| Self::at(namespace, &bounds, index)).collect()
    }

    /// Returns the range in Pulsar's notation, `0x00000000_0x40000000`.
    pub fn range(&self) -> String {
        format!("0x{:08x}_0x{:08x}", self.lower, self.upper)
    }

    /// Parses a name written by [`Bundle`]'s `Display`.
    pub fn parse(text: &str) -> Option<Self> {
        let (namespace, range) = text.rsplit_once('/')?;
        let (lower, upper) = range.split_once('_')?;
        let bound = |text: &str| {
            let digits = text.strip_prefix("0x").filter(|digits| digits.len() == 8)?;
            u32::from_str_radix(digits, 16).ok()
        };
        let (lower, upper) = (bound(lower)?, bound(upper)?);
        let namespace = NamespaceName::parse(namespace).ok()?;
        (lower < upper).then_some(Self { namespace, lower, upper })
    }
}

impl std::fmt::Display for Bundle {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}/{}", self.namespace, self.range())
    }
}

/// Returns the start of each of `count` equal ranges, and the end of the last.
pub fn boundaries(count: u32) -> Vec<u32> {
    let count = count.clamp(1, BUNDLES_OF_NAMESPACE_MAX);
    let step = (1_u64 << 32) / u64::from(count);
    let begins = (0..u64::from(count)).map(|index| u32::try_from(index * step).unwrap_or(u32::MAX));
    let boundaries: Vec<u32> = begins.chain([u32::MAX]).collect();
    invariant!(boundaries.is_sorted_by(|one, next| one < next), "one of {count} bundles is empty");
    boundaries
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_written_as_pulsar_writes_them() {
        assert_eq!(boundaries(4), [0, 0x4000_0000, 0x8000_0000, 0xc000_0000, u32::MAX]);
        let namespace = NamespaceName::parse("t/n").unwrap();
        let names: Vec<_> = Bundle::all(&namespace, 2).iter().map(ToString::to_string).collect();
        assert_eq!(names, ["t/n/0x00000000_0x80000000", "t/n/0x80000000_0xffffffff"]);
        for bundle in Bundle::all(&namespace, 128) {
            assert_eq!(Bundle::parse(&bundle.to_string()), Some(bundle));
        }
        for bad in ["t/n/0x1_0x2", "t/n", "0x00000000_0x80000000", "t/n/0x80000000_0x00000000"] {
            assert_eq!(Bundle::parse(bad), None, "{bad}");
        }
    }

    #[test]
    fn every_topic_lies_in_the_bundle_of_its_hash() {
        // The check value of CRC-32 (IEEE): the CRC of "123456789".
        assert_eq!(crc32(b"123456789"), 0xcbf4_3926);
        for count in [1, 3, 4, 7, 128] {
            let mut found = std::collections::BTreeSet::new();
            for number in 0..2000 {
                let name = TopicName::parse(&format!("persistent://a/b/t{number}")).unwrap();
                let bundle = Bundle::of(&name, count);
                let hash = topic_hash(&name);
                assert!(bundle.lower <= hash && (hash < bundle.upper || bundle.upper == u32::MAX));
                assert!(Bundle::all(name.namespace(), count).contains(&bundle));
                found.insert(bundle);
            }
            assert_eq!(found.len(), count as usize, "all ranges are in use");
        }
    }
}
