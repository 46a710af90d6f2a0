//! The configs of Kafka's topics: names, allowed values and defaults.

use crate::broker::policies::Policies;
use Kind::*;

pub const CLEANUP_POLICY: &str = Policies::CLEANUP_POLICY;
pub const RETENTION_MS: &str = "retention.ms";
pub const RETENTION_BYTES: &str = "retention.bytes";
pub const MAX_MESSAGE_BYTES: &str = "max.message.bytes";
pub const TIMESTAMP_TYPE: &str = "message.timestamp.type";
pub const TIMESTAMP_BEFORE: &str = "message.timestamp.before.max.ms";
pub const TIMESTAMP_AFTER: &str = "message.timestamp.after.max.ms";
pub const DELETE_RETENTION: &str = "delete.retention.ms";
pub const MIN_COMPACTION_LAG: &str = "min.compaction.lag.ms";
pub const MAX_COMPACTION_LAG: &str = "max.compaction.lag.ms";
pub const DIRTY_RATIO: &str = "min.cleanable.dirty.ratio";
pub const SEGMENT_MS: &str = "segment.ms";

const NO_LIMIT: &str = "9223372036854775807";
const VALUE_BYTES_MAX: usize = 256;

/// The values that a config may have.
#[derive(Clone, Copy)]
pub enum Kind {
    Boolean,
    /// The switch of a feature that does not exist.
    Never,
    Word(&'static [&'static str]),
    /// Some of these words, separated by commas. Without words: any.
    List(&'static [&'static str]),
    Int(i32, i32),
    /// A number from this one on.
    Long(i64),
    Ratio,
}

pub struct Config {
    pub name: &'static str,
    pub kind: Kind,
    pub(super) default: &'static str,
    pub effect: &'static str,
}

pub(super) static CONFIGS: &[Config] = &[
    Config {
        name: CLEANUP_POLICY,
        kind: List(&["compact", "delete"]),
        default: "delete",
        effect: "delete: retention removes old records. compact: the last record of each key is kept.",
    },
    Config {
        name: RETENTION_MS,
        kind: Long(-1),
        default: "604800000",
        effect: "The time for which records are kept, rounded up to minutes; -1: no limit.",
    },
    Config {
        name: RETENTION_BYTES,
        kind: Long(-1),
        default: "-1",
        effect: "The size that is kept of each partition, rounded up to MiB; -1: no limit.",
    },
    Config {
        name: MAX_MESSAGE_BYTES,
        kind: Int(1, i32::MAX),
        default: "5242880",
        effect: "The largest batch, after compression.",
    },
    Config {
        name: TIMESTAMP_TYPE,
        kind: Word(&["CreateTime", "LogAppendTime"]),
        default: "CreateTime",
        effect: "LogAppendTime replaces the times of Kafka's producers by the broker's.",
    },
    Config {
        name: TIMESTAMP_BEFORE,
        kind: Long(0),
        default: NO_LIMIT,
        effect: "Records that lie further in the past are refused.",
    },
    Config {
        name: TIMESTAMP_AFTER,
        kind: Long(0),
        default: NO_LIMIT,
        effect: "Records that lie further in the future are refused.",
    },
    Config {
        name: DELETE_RETENTION,
        kind: Long(0),
        default: "86400000",
        effect: "The time for which a tombstone stays after its first compaction.",
    },
    Config {
        name: MIN_COMPACTION_LAG,
        kind: Long(0),
        default: "0",
        effect: "Younger records are not compacted.",
    },
    Config {
        name: MAX_COMPACTION_LAG,
        kind: Long(1),
        default: NO_LIMIT,
        effect: "A record of this age starts a compaction, whatever min.cleanable.dirty.ratio says.",
    },
    Config {
        name: DIRTY_RATIO,
        kind: Ratio,
        default: "0.5",
        effect: "The part of a partition that must be new before it is compacted.",
    },
    Config {
        name: SEGMENT_MS,
        kind: Long(1),
        default: "604800000",
        effect: "The age at which new records are compacted although they are few.",
    },
    Config {
        name: "remote.storage.enable",
        kind: Never,
        default: "false",
        effect: "There is no remote storage.",
    },
    without_effect(
        "compression.type",
        Word(&["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"]),
        "producer",
    ),
    without_effect("compression.gzip.level", Int(-1, 9), "-1"),
    without_effect("compression.lz4.level", Int(1, 17), "9"),
    without_effect("compression.zstd.level", Int(-131_072, 22), "3"),
    without_effect("file.delete.delay.ms", Long(0), "60000"),
    without_effect("flush.messages", Long(1), "1"),
    without_effect("flush.ms", Long(0), "0"),
    without_effect("follower.replication.throttled.replicas", List(&[]), ""),
    without_effect("index.interval.bytes", Int(0, i32::MAX), "4096"),
    without_effect("leader.replication.throttled.replicas", List(&[]), ""),
    without_effect("local.retention.bytes", Long(-2), "-2"),
    without_effect("local.retention.ms", Long(-2), "-2"),
    without_effect("message.downconversion.enable", Boolean, "false"),
    without_effect("min.insync.replicas", Int(1, i32::MAX), "1"),
    without_effect("preallocate", Boolean, "false"),
    without_effect("remote.log.copy.disable", Boolean, "false"),
    without_effect("remote.log.delete.on.disable", Boolean, "false"),
    without_effect("segment.bytes", Int(14, i32::MAX), "1073741824"),
    without_effect("segment.index.bytes", Int(4, i32::MAX), "10485760"),
    without_effect("segment.jitter.ms", Long(0), "0"),
    without_effect("unclean.leader.election.enable", Boolean, "false"),
];

/// Returns a config that is accepted because frameworks set it.
const fn without_effect(name: &'static str, kind: Kind, default: &'static str) -> Config {
    Config { name, kind, default, effect: "Stored, but without effect in Seawall." }
}

/// Returns the elements of a list.
pub fn words(list: &str) -> Vec<&str> {
    list.split(',').map(str::trim).filter(|word| !word.is_empty()).collect()
}

impl Config {
    pub fn named(name: &str) -> Result<&'static Self, String> {
        let found = CONFIGS.iter().find(|config| config.name == name);
        found.ok_or_else(|| format!("Unknown topic config name: {name}"))
    }

    /// Returns a value as it is stored, or the reason it is refused.
    pub fn check(&self, value: Option<&str>) -> Result<String, String> {
        let value = value.map(str::trim).filter(|value| value.len() <= VALUE_BYTES_MAX);
        let value = value.ok_or_else(|| {
            format!("{} needs a value of up to {VALUE_BYTES_MAX} bytes", self.name)
        })?;
        let is = |word| value.eq_ignore_ascii_case(word);
        let (is_valid, allowed) = match self.kind {
            Boolean => (is("true") || is("false"), "true or false".to_owned()),
            Never => (is("false"), format!("false. {}", self.effect)),
            Word(all) => (all.contains(&value), all.join(" or ")),
            List(all) => {
                let words = words(value);
                let are_known = !words.is_empty() && words.iter().all(|word| all.contains(word));
                (all.is_empty() || are_known, format!("a list of {}", all.join(" and ")))
            }
            Int(low, high) => (
                value.parse().is_ok_and(|number| (low..=high).contains(&number)),
                format!("{low} to {high}"),
            ),
            Long(low) => {
                (value.parse().is_ok_and(|number: i64| number >= low), format!("{low} or more"))
            }
            Ratio => (
                value.parse().is_ok_and(|part: f64| (0.0..=1.0).contains(&part)),
                "0 to 1".to_owned(),
            ),
        };
        match is_valid {
            true => Ok(words(value).join(",")),
            false => Err(format!(
                "Invalid value {value} for configuration {}: it must be {allowed}",
                self.name
            )),
        }
    }
}

impl Policies {
    /// Returns the value of a config that has no policy of its own.
    pub(in crate::broker) fn config(&self, name: &str) -> &str {
        self.kafka_config(name)
            .unwrap_or_else(|| Config::named(name).map_or("", |config| config.default))
    }

    /// Returns the value of such a config that is a time.
    pub(in crate::broker) fn config_millis(&self, name: &str) -> u64 {
        self.config(name).parse().unwrap_or(u64::MAX)
    }
}
