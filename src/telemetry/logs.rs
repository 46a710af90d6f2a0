//! Log output: to standard error, filtered, as lines or as JSON.

use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use super::repeats::{Repeats, SUMMARY_TARGET};

/// The default filter of a node: problems, changes of state, and the audit log.
pub const NODE_FILTER: &str = "warn,seawall=info,audit=info";
/// The default filter of all other commands.
pub const COMMAND_FILTER: &str = "warn,audit=info";

/// The log format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LogFormat {
    /// Lines for people.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// The reason why logging could not be set up.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    #[error("log filter {filter:?}: {detail}")]
    Filter {
        filter: String,
        /// The parser's message.
        detail: String,
    },
    /// This process already has a subscriber.
    #[error("logging is already initialized")]
    Repeated,
}

/// Sends the logs of this process to standard error. `filter` has the form
/// `info,seawall::broker=debug`. Called once, by the command line; libraries and tests do not call
/// it. With `repeats`, repeated events are held back, unless the filter asks for debug events.
pub fn start(filter: &str, format: LogFormat, repeats: Option<Repeats>) -> Result<(), LogError> {
    let invalid = |detail: String| LogError::Filter { filter: filter.to_owned(), detail };
    let mut parsed = EnvFilter::try_new(filter).map_err(|error| invalid(error.to_string()))?;
    let is_debugging = parsed.max_level_hint().is_none_or(|level| level > LevelFilter::INFO);
    let repeats = repeats.filter(|_| !is_debugging);
    if repeats.is_some() {
        // Only events that passed the filter are summarised.
        let summaries = format!("{SUMMARY_TARGET}=info").parse();
        parsed = parsed.add_directive(summaries.map_err(|error| invalid(format!("{error}")))?);
    }
    // Reporting a failed write, to a closed terminal or a full disk, would panic and end the node.
    let builder = tracing_subscriber::fmt().log_internal_errors(false);
    let builder = builder.with_env_filter(parsed).with_writer(std::io::stderr);
    let set = match format {
        LogFormat::Text => builder.with_ansi(false).finish().with(repeats).try_init(),
        LogFormat::Json => builder.json().finish().with(repeats).try_init(),
    };
    set.map_err(|_| LogError::Repeated)
}
