//! The configs of groups. They are records in metadata, whether the group exists or not.

use std::time::Duration;

use super::config_table::{Config, Kind};
use super::configs::{ConfigValues, ShownConfig};
use crate::broker::error::BrokerError;
use crate::broker::messages::InitialPosition;
use crate::broker::service::Broker;
use crate::metadata::{Expect, Pages};

/// Prefix of the records; the group's name follows.
const PREFIX: &str = "/kafka-groups/";

const CONSUMER_SESSION: Config = Config {
    name: "consumer.session.timeout.ms",
    kind: Kind::Int(6_000, 1_800_000),
    default: "45000",
    effect: "The time without a heartbeat after which a member is removed; read when it joins.",
};
const SHARE_SESSION: Config = Config { name: "share.session.timeout.ms", ..CONSUMER_SESSION };
const RESET: Config = Config {
    name: "share.auto.offset.reset",
    kind: Kind::Word(&["earliest", "latest"]),
    default: "latest",
    effect: "The beginning of a new subscription.",
};
const LOCK: Config = Config {
    name: "share.record.lock.duration.ms",
    kind: Kind::Int(1_000, 3_600_000),
    default: "30000",
    effect: "The time after which a record that is not acknowledged is delivered again.",
};
const DELIVERIES: Config = Config {
    name: "share.delivery.count.limit",
    kind: Kind::Int(2, 10_000),
    default: "5",
    effect: "The deliveries after which a record is given up.",
};
const ISOLATION: Config = Config {
    name: "share.isolation.level",
    kind: Kind::Word(&["read_committed"]),
    default: "read_committed",
    effect: "Subscriptions deliver only committed records.",
};
static CONFIGS: [Config; 6] = [CONSUMER_SESSION, RESET, DELIVERIES, ISOLATION, LOCK, SHARE_SESSION];

/// The values that a group sets.
#[derive(Default)]
pub struct GroupConfigs(ConfigValues);

impl GroupConfigs {
    fn value(&self, config: &Config) -> &str {
        self.0.get(config.name).map_or(config.default, String::as_str)
    }

    pub fn session_millis(&self, is_share: bool) -> u32 {
        let config = if is_share { &SHARE_SESSION } else { &CONSUMER_SESSION };
        self.value(config).parse().unwrap_or(u32::MAX)
    }

    pub fn lock_time(&self) -> Duration {
        Duration::from_millis(self.value(&LOCK).parse().unwrap_or(0))
    }

    pub fn deliveries_max(&self) -> i16 {
        self.value(&DELIVERIES).parse().unwrap_or(i16::MAX)
    }

    pub fn initial_position(&self) -> InitialPosition {
        match self.value(&RESET) {
            "latest" => InitialPosition::Latest,
            _ => InitialPosition::Earliest,
        }
    }

    pub fn config(name: &str) -> Result<&'static Config, String> {
        let found = CONFIGS.iter().find(|config| config.name == name);
        found.ok_or_else(|| format!("Unknown or unsupported group config: {name}"))
    }

    pub fn shown(&self) -> Vec<ShownConfig> {
        let show = |config: &'static Config| {
            let own = self.0.get(config.name).cloned();
            ShownConfig { config, own, default: config.default.to_owned() }
        };
        CONFIGS.iter().map(show).collect()
    }
}

impl Broker {
    async fn read_group_configs(&self, name: &str) -> Result<(ConfigValues, Expect), BrokerError> {
        if name.is_empty() || name.len() > self.config.name_bytes_max {
            return Err(BrokerError::Invalid("the group's name is empty or too long".to_owned()));
        }
        let Some(record) = self.metadata.get(&format!("{PREFIX}{name}")).await? else {
            return Ok((ConfigValues::new(), Expect::Absent));
        };
        let values = serde_json::from_slice(&record.value)
            .map_err(|error| BrokerError::Metadata(format!("configs of group {name}: {error}")))?;
        Ok((values, Expect::Version(record.version)))
    }

    pub async fn group_configs(&self, name: &str) -> Result<GroupConfigs, BrokerError> {
        Ok(GroupConfigs(self.read_group_configs(name).await?.0))
    }

    /// Sets values that were checked, and removes those that `keeps` does not select.
    pub async fn configure_group(
        &self,
        name: &str,
        set: ConfigValues,
        keeps: &(dyn Fn(&str) -> bool + Sync),
    ) -> Result<(), BrokerError> {
        let (mut values, expect) = self.read_group_configs(name).await?;
        values.retain(|name, _| keeps(name));
        values.extend(set);
        let key = format!("{PREFIX}{name}");
        if !values.is_empty() {
            let record = serde_json::to_vec(&values).unwrap_or_default();
            self.metadata.put(&key, record.into(), expect, None).await?;
        } else if expect != Expect::Absent {
            self.metadata.delete(&key, expect).await?;
        }
        Ok(())
    }

    /// Returns the names of the groups that set a value.
    pub async fn configured_groups(&self) -> Result<Vec<String>, BrokerError> {
        let (mut names, mut pages) = (Vec::new(), Pages::new(&self.metadata, PREFIX));
        while let Some(page) = pages.next().await? {
            names.extend(page.iter().map(|(key, _)| key[PREFIX.len()..].to_owned()));
        }
        Ok(names)
    }
}
