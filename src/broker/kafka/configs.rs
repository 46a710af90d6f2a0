//! The policies of a topic as Kafka's configs. Pure.
//!
//! Retention, compaction and the size of messages have policies that both protocols set. Kafka's text is kept
//! beside them and shown as long as they agree with it, so that tools read back what they wrote.

use std::collections::BTreeMap;

use super::config_table::{
    CLEANUP_POLICY, CONFIGS, Config, DELETE_RETENTION, Kind, MAX_MESSAGE_BYTES, RETENTION_BYTES,
    RETENTION_MS,
};
use crate::broker::policies::{Policies, Retention};

const MINUTE: i64 = 60_000;
const MIB: i64 = 1 << 20;
/// The threshold that `cleanup.policy=compact` sets.
const COMPACTION_BYTES: u64 = 16 << 20;

/// Values by name, each accepted by [`TopicConfigs::check`].
pub type ConfigValues = BTreeMap<String, String>;

pub struct ShownConfig {
    pub config: &'static Config,
    /// The value that the topic sets.
    pub own: Option<String>,
    /// The value that it has otherwise.
    pub default: String,
}

pub struct TopicConfigs {
    pub(super) own: Box<Policies>,
    /// The policies in force for the namespace.
    namespace: Box<Policies>,
    /// The broker's limit, which no topic can raise.
    message_bytes_max: usize,
}

/// Returns a limit in the unit of its policy. It is rounded up, so that nothing is deleted early.
fn in_units(text: &str, unit: i64) -> i64 {
    text.parse().map_or(-1, |limit: u64| limit.div_ceil(unit as u64).max(1) as i64)
}

/// Returns the value of a config under these policies.
fn value_of(policies: &Policies, name: &str, message_bytes_max: usize) -> String {
    let text = policies.kafka_config(name);
    let limit = |units: i64, unit| match text.filter(|text| in_units(text, unit) == units) {
        Some(text) => text.to_owned(),
        None => units.saturating_mul(unit).max(-1).to_string(),
    };
    let (retention, compacts) =
        (policies.retention.unwrap_or_default(), policies.compacts_at().is_some());
    match name {
        RETENTION_MS => limit(retention.minutes, MINUTE),
        RETENTION_BYTES if retention.mebibytes == 0 => "-1".to_owned(),
        RETENTION_BYTES => limit(retention.mebibytes, MIB),
        CLEANUP_POLICY => {
            let agreeing = text.filter(|text| text.contains("compact") == compacts);
            agreeing.unwrap_or(if compacts { "compact" } else { "delete" }).to_owned()
        }
        MAX_MESSAGE_BYTES => {
            let limit = policies.message_bytes_max.filter(|limit| *limit > 0).unwrap_or(u32::MAX);
            message_bytes_max.min(limit as usize).to_string()
        }
        // Pulsar's compaction keeps no tombstones.
        DELETE_RETENTION if compacts && policies.kafka.is_none() => "0".to_owned(),
        _ => policies.config(name).to_owned(),
    }
}

impl TopicConfigs {
    pub(super) fn new(own: Policies, namespace: Policies, message_bytes_max: usize) -> Self {
        Self { own: Box::new(own), namespace: Box::new(namespace), message_bytes_max }
    }

    fn in_force(&self) -> Policies {
        self.own.over_namespace(*self.namespace.clone())
    }

    /// Returns the policies that would be in force if the topic set nothing.
    fn inherited(&self) -> Policies {
        let mut kafka = self.own.kafka.clone();
        kafka.iter_mut().for_each(|kafka| kafka.configs.clear());
        Policies { kafka, ..Policies::default() }.over_namespace(*self.namespace.clone())
    }

    /// Returns the value in force.
    pub fn value(&self, name: &str) -> String {
        value_of(&self.in_force(), name, self.message_bytes_max)
    }

    /// Returns a value as it is stored, or the reason it is refused.
    pub fn check(&self, name: &str, value: Option<&str>) -> Result<String, String> {
        let config = Config::named(name)?;
        match name {
            MAX_MESSAGE_BYTES => {
                Config { kind: Kind::Int(1, self.message_bytes_max as i32), ..*config }.check(value)
            }
            _ => config.check(value),
        }
    }

    /// Returns all configs.
    pub fn shown(&self) -> Vec<ShownConfig> {
        let (in_force, inherited) = (self.in_force(), self.inherited());
        let show = |config: &'static Config| {
            let [value, default] = [&in_force, &inherited]
                .map(|all| value_of(all, config.name, self.message_bytes_max));
            let is_own = value != default || in_force.kafka_config(config.name) == Some(&value);
            ShownConfig { config, own: is_own.then_some(value), default }
        };
        CONFIGS.iter().map(show).collect()
    }

    /// Returns the values that the topic sets, through either protocol.
    pub fn values(&self) -> ConfigValues {
        self.shown()
            .into_iter()
            .filter_map(|one| Some((one.config.name.to_owned(), one.own?)))
            .collect()
    }

    /// Replaces the values that the topic sets. A policy whose values stay the same is not touched.
    pub fn set(&mut self, mut values: ConfigValues) {
        let (before, inherited) = (self.values(), self.inherited().retention.unwrap_or_default());
        let (own, changes) = (&mut self.own, |name| before.get(name) != values.get(name));
        if changes(RETENTION_MS) || changes(RETENTION_BYTES) {
            let minutes = values.get(RETENTION_MS).map(|text| in_units(text, MINUTE));
            let mebibytes = values.get(RETENTION_BYTES).map(|text| in_units(text, MIB));
            let or_unlimited = |limit| if limit == 0 { -1 } else { limit };
            own.retention = minutes.or(mebibytes).map(|_| Retention {
                minutes: minutes.unwrap_or(or_unlimited(inherited.minutes)),
                mebibytes: mebibytes.unwrap_or(or_unlimited(inherited.mebibytes)),
            });
        }
        if changes(MAX_MESSAGE_BYTES) {
            own.message_bytes_max =
                values.get(MAX_MESSAGE_BYTES).and_then(|text| text.parse().ok());
        }
        if changes(CLEANUP_POLICY) {
            let bytes = own.compacts_at().unwrap_or(COMPACTION_BYTES);
            let threshold = |text: &String| if text.contains("compact") { bytes } else { 0 };
            own.compaction_threshold = values.get(CLEANUP_POLICY).map(threshold);
        } else if own.kafka_config(CLEANUP_POLICY) != values.get(CLEANUP_POLICY).map(String::as_str)
        {
            // A threshold of Pulsar's does not take the log from retention, as this text would.
            values.remove(CLEANUP_POLICY);
        }
        own.kafka.get_or_insert_default().configs = values;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(pairs: &[(&str, &str)]) -> ConfigValues {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn native() -> TopicConfigs {
        let mut configs = TopicConfigs::new(Policies::default(), Policies::default(), 5 << 20);
        configs.own.kafka.get_or_insert_default().is_native = true;
        configs
    }

    #[test]
    fn defaults_are_valid_and_follow_the_namespace() {
        let mut configs = native();
        for ShownConfig { config, own, default } in configs.shown() {
            assert_eq!((own, config.check(Some(&default))), (None, Ok(config.default.to_owned())));
        }
        configs.namespace.retention = Some(Retention { minutes: 1, mebibytes: -1 });
        assert_eq!((configs.value(RETENTION_MS), configs.values()), ("60000".into(), values(&[])));
    }

    #[test]
    fn both_protocols_set_the_same_policies() {
        let (mut configs, set) =
            (native(), values(&[(RETENTION_MS, "60001"), (CLEANUP_POLICY, "delete,compact")]));
        configs.set(set.clone());
        assert_eq!(configs.values(), set);
        assert_eq!(configs.own.retention, Some(Retention { minutes: 2, mebibytes: -1 }));

        configs.own.retention = Some(Retention { minutes: -1, mebibytes: 1 });
        configs.own.compaction_threshold = None;
        assert_eq!(configs.values(), values(&[(RETENTION_MS, "-1"), (RETENTION_BYTES, "1048576")]));
        configs.set(values(&[]));
        assert_eq!(configs.own, native().own);
    }

    #[test]
    fn promises_that_cannot_be_kept_are_refused() {
        for (name, value) in [
            (MAX_MESSAGE_BYTES, "6000000"),
            ("remote.storage.enable", "true"),
            (CLEANUP_POLICY, ""),
            (RETENTION_MS, "1d"),
            ("unknown", "1"),
        ] {
            assert!(native().check(name, Some(value)).is_err(), "{name}");
        }
    }
}
