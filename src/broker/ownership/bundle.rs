//! Namespace bundles: the topics of a namespace are divided into ranges by a hash of their names.
//! Brokers own ranges.
//!
//! The hash is CRC-32 (IEEE 802.3) of the full topic name, including `-partition-N`, as in Pulsar.
//! Ranges are `[lower, upper)`, except the last, `[lower, 0xffffffff]`, and are named like
//! `0x40000000_0x80000000`.

use crate::domain::{Domain, NamespaceName, TopicName};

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
    pub(super) lower: u32,
    /// The first hash after the range; `u32::MAX` belongs to the last range.
    pub(super) upper: u32,
}

impl Bundle {
    /// Returns the bundles of a namespace that is divided into `count` equal ranges, in order.
    pub fn all(namespace: &NamespaceName, count: u32) -> Vec<Self> {
        let count = count.clamp(1, BUNDLES_OF_NAMESPACE_MAX);
        let step = (1_u64 << 32) / u64::from(count);
        let lower = |index: u32| (u64::from(index) * step) as u32;
        let bundle = |index| Self {
            namespace: namespace.clone(),
            lower: lower(index),
            upper: if index + 1 == count { u32::MAX } else { lower(index + 1) },
        };
        (0..count).map(bundle).collect()
    }

    /// Returns the first hash of the range and the first one after it.
    pub const fn bounds(&self) -> (u32, u32) {
        (self.lower, self.upper)
    }

    /// Returns the hash at which the second half of the range begins.
    pub const fn middle(&self) -> u32 {
        self.lower + (self.upper - self.lower).div_ceil(2)
    }

    /// Returns whether a topic of the namespace is in this bundle.
    pub fn holds(&self, name: &TopicName) -> bool {
        let hash = topic_hash(name);
        self.lower <= hash && (hash < self.upper || self.upper == u32::MAX)
    }

    /// Returns the same for a topic in a log, which has its name within the namespace.
    pub(in crate::broker) fn holds_logged(&self, topic: &str) -> Result<bool, String> {
        let name = TopicName::new(Domain::Persistent, self.namespace.clone(), topic);
        name.map(|name| self.holds(&name)).map_err(|error| error.to_string())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_written_as_pulsar_writes_them() {
        let namespace = NamespaceName::parse("t/n").unwrap();
        let (lowers, uppers): (Vec<_>, Vec<_>) =
            Bundle::all(&namespace, 4).iter().map(Bundle::bounds).unzip();
        assert_eq!(lowers, [0, 0x4000_0000, 0x8000_0000, 0xc000_0000]);
        assert_eq!(uppers, [0x4000_0000, 0x8000_0000, 0xc000_0000, u32::MAX]);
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
                let mut bundles = Bundle::all(name.namespace(), count);
                bundles.retain(|bundle| bundle.holds(&name));
                assert_eq!(bundles.len(), 1);
                found.extend(bundles);
            }
            assert_eq!(found.len(), count as usize, "all ranges are in use");
        }
    }
}
