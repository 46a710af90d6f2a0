//! Reads the configuration of a node from defaults, a TOML file, environment variables
//! `SEAWALL_<SECTION>_<KEY>` and flags. Each source overrides those before it, and all errors are
//! collected.
#![allow(
    clippy::disallowed_methods,
    reason = "configuration is read in this one place, before there is a runtime"
)]

mod flags;
mod problem;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::Path;

use toml::de::DeTable;
use toml::{Table, Value};

pub(super) use flags::SettingFlags;
use problem::nearest;
pub(super) use problem::{Origin, Problem, Problems};

use crate::node::{NodeConfig, ReplicationConfig};
use crate::settings::{Section, Setting, Settings};

/// A configured value.
struct Given {
    value: Value,
    origin: Origin,
}

/// A configuration while its sources are read.
pub(crate) struct Source {
    /// Values by key, such as `pulsar.port`; the last source wins.
    given: BTreeMap<String, Given>,
    /// The default of every setting, which also shows the type of its values.
    defaults: BTreeMap<String, Value>,
    problems: Vec<Problem>,
}

/// A valid configuration and the origin of its values.
#[derive(Debug)]
pub(crate) struct Effective {
    pub(crate) config: NodeConfig,
    origins: BTreeMap<String, Origin>,
}

impl Effective {
    pub(crate) fn origin(&self, key: &str) -> Origin {
        self.origins.get(key).cloned().unwrap_or(Origin::Default)
    }
}

impl Source {
    /// Reads the file, if any, and the environment variables.
    pub(crate) fn read(file: Option<&Path>) -> Self {
        let mut source = Self::empty();
        if let Some(path) = file {
            match std::fs::read_to_string(path) {
                Ok(text) => source.add_file(path, &text),
                Err(error) => source
                    .problems
                    .push(Problem::Unreadable { path: path.to_owned(), reason: error.to_string() }),
            }
        }
        source.add_variables(&|name| std::env::var(name).ok());
        source
    }

    fn empty() -> Self {
        let mut defaults = BTreeMap::new();
        each_setting(&mut NodeConfig::default(), &mut |setting| {
            defaults.insert(setting.key(), setting.value());
        });
        Self { given: BTreeMap::new(), defaults, problems: Vec::new() }
    }

    fn add_file(&mut self, path: &Path, text: &str) {
        let origin = |at: usize| {
            let line = 1 + text.bytes().take(at).filter(|byte| *byte == b'\n').count();
            Origin::File { path: path.to_owned(), line }
        };
        let (table, spans) = match (text.parse::<Table>(), DeTable::parse(text)) {
            (Ok(table), Ok(spans)) => (table, spans),
            (Err(error), _) | (_, Err(error)) => {
                let origin = origin(error.span().map_or(0, |span| span.start));
                let reason = error.message().to_owned();
                self.problems.push(Problem::NotToml { origin, reason });
                return;
            }
        };
        let mut positions = BTreeMap::new();
        each_position(spans.get_ref(), "", &mut |key, at| {
            positions.insert(key, at);
        });
        each_value(&table, "", &mut |key, value| {
            let origin = origin(positions.get(&key).copied().unwrap_or(0));
            self.add(key, value.clone(), origin);
        });
    }

    /// Adds the variables named after settings. Other variables belong to other programs and are
    /// ignored.
    fn add_variables(&mut self, variable: &dyn Fn(&str) -> Option<String>) {
        let keys: Vec<String> = self.defaults.keys().cloned().collect();
        for key in keys {
            let name = format!("SEAWALL_{}", key.replace('.', "_").to_uppercase());
            if let Some(text) = variable(&name) {
                self.add_text(&key, &text, Origin::Variable(name));
            }
        }
    }

    /// Returns whether a setting has another source than its default.
    pub(crate) fn is_given(&self, key: &str) -> bool {
        self.given.contains_key(key)
    }

    /// Returns the value of a setting that is a text.
    pub(crate) fn text(&self, key: &str) -> String {
        let given = self.given.get(key).map(|given| &given.value);
        let value = given.or_else(|| self.defaults.get(key)).and_then(Value::as_str);
        value.unwrap_or_default().to_owned()
    }

    /// Adds a value given as text: a variable or a flag.
    pub(crate) fn add_text(&mut self, key: &str, text: &str, origin: Origin) {
        let value = match self.defaults.get(key) {
            Some(default) => parse_like(default, text),
            None => Value::String(text.to_owned()),
        };
        self.add(key.to_owned(), value, origin);
    }

    fn add(&mut self, key: String, value: Value, origin: Origin) {
        let Some(default) = self.defaults.get(&key) else {
            let suggestion = nearest(&key, self.defaults.keys().map(String::as_str));
            self.problems.push(Problem::UnknownKey { origin, key, suggestion });
            return;
        };
        let mut refused = None;
        each_setting(&mut NodeConfig::default(), &mut |setting| {
            if setting.key() == key {
                refused = setting.set(&value).err();
            }
        });
        if let Some(reason) = refused {
            let (value, allowed) = (value.to_string(), type_of(default));
            self.problems.push(Problem::BadValue { origin, key, value, reason, allowed });
            return;
        }
        self.given.insert(key, Given { value, origin });
    }

    /// Returns the given values as the content of a configuration file, to be added to `generated`. Those
    /// that it has already are refused.
    pub(crate) fn into_additions(self, generated: &Table) -> Result<Table, Problems> {
        let Self { mut given, mut problems, .. } = self;
        each_value(generated, "", &mut |key, _| {
            if let Some(Given { origin, .. }) = given.remove(&key) {
                problems.push(Problem::Generated { origin, key });
            }
        });
        let mut table = Table::new();
        for (key, Given { value, .. }) in given {
            let Some((section, name)) = key.split_once('.') else {
                table.insert(key, value);
                continue;
            };
            if let Value::Table(section) = table.entry(section).or_insert(Table::new().into()) {
                section.insert(name.to_owned(), value);
            }
        }
        if problems.is_empty() { Ok(table) } else { Err(Problems(problems)) }
    }

    /// Applies all values to the defaults and checks the result.
    pub(crate) fn finish(self) -> Result<Effective, Problems> {
        let Self { given, mut problems, .. } = self;
        let mut config = NodeConfig::default();
        let roles = given.get("roles").and_then(|given| given.value.as_array());
        if roles.is_some_and(|roles| !roles.is_empty()) {
            config.replication = ReplicationConfig::CLUSTER;
        }
        let origin =
            |key: &str| given.get(key).map_or(Origin::Default, |given| given.origin.clone());
        each_setting(&mut config, &mut |setting| {
            let key = setting.key();
            if let Some(given) = given.get(&key) {
                // Values of another type were refused by `add`.
                let _ = setting.set(&given.value);
            }
            if let Err(refusal) = setting.check() {
                let value = setting.value().to_string();
                problems.push(Problem::of_refusal(origin(&key), &key, value, refusal));
            }
        });
        for conflict in config.conflicts(&|key| !given.contains_key(key)) {
            let (key, value) = (conflict.key, conflict.value);
            problems.push(Problem::of_refusal(origin(&key), &key, value, conflict.refusal));
        }
        if problems.is_empty() {
            let origins = given.into_iter().map(|(key, given)| (key, given.origin)).collect();
            Ok(Effective { config, origins })
        } else {
            Err(Problems(problems))
        }
    }
}

/// Calls `visit` for every setting of a node, in the order of the sample file.
pub(crate) fn each_setting(config: &mut NodeConfig, visit: &mut dyn FnMut(&mut Setting<'_>)) {
    config.each_setting(Section::ROOT, &mut |mut setting| visit(&mut setting));
}

/// Returns a configuration file with the documentation and the default of every setting, all
/// commented out.
pub(crate) fn sample() -> String {
    let mut text = "\
# The configuration of a Seawall node: every setting with its default. Printed by `seawall config sample`.
#
# Environment variables override this file, and flags override both. The variable SEAWALL_PULSAR_PORT sets `port` below
# [pulsar]; elements of lists are separated by commas. `seawall config check FILE` reports all errors in a file,
# `seawall config show FILE` prints the values in effect. Changes take effect when the node is restarted.
"
    .to_owned();
    let mut section = "";
    each_setting(&mut NodeConfig::default(), &mut |setting| {
        let comment =
            |lines: &[&str]| lines.iter().map(|line| format!("#{line}\n")).collect::<String>();
        if setting.section.name != section {
            section = setting.section.name;
            text.push_str(&format!("\n\n{}[{section}]\n", comment(setting.section.doc)));
        }
        text.push('\n');
        text.push_str(&comment(setting.doc));
        if let Some(range) = setting.range() {
            text.push_str(&format!("# Allowed: {range}\n"));
        }
        text.push_str(&format!("#{} = {}\n", setting.name, setting.value()));
    });
    text
}

fn joined(prefix: &str, key: &str) -> String {
    if prefix.is_empty() { key.to_owned() } else { format!("{prefix}.{key}") }
}

/// Calls `take` for every value of a table with its full key.
fn each_value(table: &Table, prefix: &str, take: &mut dyn FnMut(String, &Value)) {
    for (key, value) in table {
        let key = joined(prefix, key);
        match value {
            Value::Table(section) => each_value(section, &key, take),
            value => take(key, value),
        }
    }
}

/// Calls `take` for every key with its position in the text.
fn each_position(table: &DeTable<'_>, prefix: &str, take: &mut dyn FnMut(String, usize)) {
    for (key, value) in table.iter() {
        let name = joined(prefix, key.get_ref());
        if let toml::de::DeValue::Table(section) = value.get_ref() {
            each_position(section, &name, take);
        }
        take(name, key.span().start);
    }
}

/// Converts text to the type of `model`. Text that cannot be converted stays text, which is refused
/// later.
fn parse_like(model: &Value, text: &str) -> Value {
    let as_text = || Value::String(text.to_owned());
    match model {
        Value::Integer(_) => text.trim().parse().map_or_else(|_| as_text(), Value::Integer),
        Value::Float(_) => text.trim().parse().map_or_else(|_| as_text(), Value::Float),
        Value::Boolean(_) => text.trim().parse().map_or_else(|_| as_text(), Value::Boolean),
        Value::Array(_) => {
            let words = text.split(',').map(str::trim).filter(|word| !word.is_empty());
            Value::Array(words.map(|word| Value::String(word.to_owned())).collect())
        }
        _ => as_text(),
    }
}

/// Describes the type of a value.
fn type_of(model: &Value) -> String {
    let words = match model {
        Value::Integer(_) => "a whole number",
        Value::Float(_) => "a number",
        Value::Boolean(_) => "true or false",
        Value::Array(_) => "a list",
        Value::String(text) if humantime::parse_duration(text).is_ok() => {
            "a duration, for example \"200ms\", \"30s\" or \"4h\""
        }
        _ => "a text",
    };
    words.to_owned()
}
