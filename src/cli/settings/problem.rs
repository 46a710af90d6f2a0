//! Errors in a configuration. Each names the place, the key and the value, gives the reason, and
//! describes the allowed values.

use std::fmt;
use std::path::PathBuf;

use crate::settings::Refusal;

/// The source of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    Default,
    /// Lines are counted from 1.
    File {
        path: PathBuf,
        line: usize,
    },
    /// An environment variable.
    Variable(String),
    /// A command line flag without its dashes.
    Flag(&'static str),
}

impl fmt::Display for Origin {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => formatter.write_str("default"),
            Self::File { path, line } => write!(formatter, "{}:{line}", path.display()),
            Self::Variable(name) => write!(formatter, "variable {name}"),
            Self::Flag(name) => write!(formatter, "flag --{name}"),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Problem {
    #[error("{path}: {reason}", path = path.display())]
    Unreadable { path: PathBuf, reason: String },
    #[error("{origin}: not TOML: {reason}")]
    NotToml { origin: Origin, reason: String },
    #[error("{origin}: unknown key {key}{}", suggestion_words(.suggestion))]
    UnknownKey {
        origin: Origin,
        key: String,
        /// The most similar known key, if there is a similar one.
        suggestion: Option<String>,
    },
    #[error("{origin}: {key} = {value}: {reason}; allowed: {allowed}")]
    BadValue { origin: Origin, key: String, value: String, reason: String, allowed: String },
    #[error("{origin}: {key} cannot be given, because this command chooses it for each node")]
    Generated { origin: Origin, key: String },
}

impl Problem {
    pub(crate) fn of_refusal(origin: Origin, key: &str, value: String, refusal: Refusal) -> Self {
        let Refusal { reason, allowed } = refusal;
        Self::BadValue { origin, key: key.to_owned(), value, reason, allowed }
    }
}

fn suggestion_words(suggestion: &Option<String>) -> String {
    suggestion.as_ref().map(|key| format!("; did you mean {key}?")).unwrap_or_default()
}

/// All errors in a configuration, one per line.
#[derive(Debug, thiserror::Error)]
#[error("{}", lines(.0))]
pub(crate) struct Problems(pub(crate) Vec<Problem>);

fn lines(problems: &[Problem]) -> String {
    let lines: Vec<String> = problems.iter().map(Problem::to_string).collect();
    lines.join("\n")
}

/// Returns the known key that is most similar to an unknown one, if any is similar.
pub(crate) fn nearest<'a>(key: &str, known: impl Iterator<Item = &'a str>) -> Option<String> {
    let own = last_part(key);
    let mut best: Option<(usize, &str)> = None;
    for candidate in known {
        // The right name in the wrong section counts like one wrong letter.
        let whole = distance(key, candidate);
        let distance = whole.min(1 + distance(own, last_part(candidate)));
        if best.is_none_or(|(least, _)| distance < least) {
            best = Some((distance, candidate));
        }
    }
    let limit = own.len().div_ceil(3).max(2);
    best.filter(|(distance, _)| *distance <= limit).map(|(_, key)| key.to_owned())
}

fn last_part(key: &str) -> &str {
    key.rsplit('.').next().unwrap_or(key)
}

/// Returns the Levenshtein distance: the number of letters to change, add or remove.
fn distance(left: &str, right: &str) -> usize {
    let right: Vec<char> = right.chars().collect();
    let mut row: Vec<usize> = (0..=right.len()).collect();
    for (above, letter) in left.chars().enumerate() {
        let mut diagonal = row[0];
        row[0] = above + 1;
        for (at, other) in right.iter().enumerate() {
            let replaced = diagonal + usize::from(letter != *other);
            diagonal = row[at + 1];
            row[at + 1] = replaced.min(diagonal + 1).min(row[at] + 1);
        }
    }
    row[right.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_keys_are_suggested() {
        let known = ["data", "pulsar.port", "http.port", "bookie.write_cache_bytes"];
        let meant = |key| nearest(key, known.into_iter());
        assert_eq!(meant("pulsar.prot").as_deref(), Some("pulsar.port"));
        assert_eq!(meant("broker.write_cache_bytes").as_deref(), Some("bookie.write_cache_bytes"));
        assert_eq!(meant("bookie.write_cash_bytes").as_deref(), Some("bookie.write_cache_bytes"));
        assert_eq!(meant("dta").as_deref(), Some("data"));
        assert_eq!(meant("something.else_altogether"), None);
    }
}
