//! Flags for frequently used settings. Their help texts are the documentation of the settings.

use std::collections::BTreeMap;

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};

use super::{Origin, Source, each_setting};
use crate::node::NodeConfig;

/// Names of flags and their settings.
const FLAGS: &[(&str, &str)] = &[
    ("data", "data"),
    ("listen", "listen"),
    ("pulsar-port", "pulsar.port"),
    ("http-port", "http.port"),
    ("grpc-port", "grpc.port"),
    ("kafka-port", "kafka.port"),
    ("advertised", "pulsar.advertised"),
];
/// The same for flags that only a node of a cluster has.
const CLUSTER_FLAGS: &[(&str, &str)] = &[
    ("roles", "roles"),
    ("metadata", "metadata.addresses"),
    ("rpc-port", "rpc.port"),
    ("rpc-advertised", "rpc.advertised"),
];

/// The settings given as flags of `seawall server` (`IS_CLUSTER`) or `seawall standalone`.
#[derive(Debug)]
pub(crate) struct SettingFlags<const IS_CLUSTER: bool>(Vec<(&'static str, &'static str, String)>);

impl<const IS_CLUSTER: bool> SettingFlags<IS_CLUSTER> {
    fn all() -> impl Iterator<Item = (&'static str, &'static str)> {
        let cluster = if IS_CLUSTER { CLUSTER_FLAGS } else { &[] };
        cluster.iter().chain(FLAGS).copied()
    }

    pub(crate) fn add_to(&self, source: &mut Source) {
        for (flag, key, text) in &self.0 {
            source.add_text(key, text, Origin::Flag(flag));
        }
    }
}

impl<const IS_CLUSTER: bool> Args for SettingFlags<IS_CLUSTER> {
    fn augment_args(command: Command) -> Command {
        let mut documentation = BTreeMap::new();
        each_setting(&mut NodeConfig::default(), &mut |setting| {
            let lines: Vec<&str> = setting.doc.iter().map(|line| line.trim()).collect();
            documentation.insert(setting.key(), lines.join(" "));
        });
        let arguments = Self::all().map(|(flag, key)| {
            let long = documentation.remove(key).unwrap_or_default();
            let short = long.split_once(". ").map_or(long.as_str(), |(first, _)| first);
            let short = format!("{} [setting: {key}]", short.trim_end_matches('.'));
            let long = format!("{long} [setting: {key}]");
            Arg::new(flag).long(flag).value_name("VALUE").help(short).long_help(long)
        });
        command.args(arguments)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl<const IS_CLUSTER: bool> FromArgMatches for SettingFlags<IS_CLUSTER> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let value = |flag| matches.get_one::<String>(flag).cloned();
        Ok(Self(Self::all().filter_map(|(flag, key)| Some((flag, key, value(flag)?))).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_flag_belongs_to_a_setting() {
        let source = Source::empty();
        for (flag, key) in SettingFlags::<true>::all() {
            assert!(source.defaults.contains_key(key), "--{flag}: {key}");
        }
    }
}
