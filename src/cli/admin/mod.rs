//! `seawall admin`: inspects and manages a cluster through the HTTP port of any of its nodes.

mod arguments;
mod backup;
mod bookies;
mod connection;
mod metadata;
mod nouns;
mod topic_nouns;
mod topics;
mod verbs;

use clap::{Args, Subcommand};
use http::Method;

use super::login::{LoginOptions, Service};
use super::output::{OutputFormat, print_error, print_line};
use super::{FAILED, GOOD, USAGE};
use crate::runtime::real;
use connection::{AdminError, Connection};
use verbs::Request;

/// Inspect and manage a running cluster
#[derive(Debug, Args)]
pub(super) struct AdminCommand {
    /// HTTP address of any node of the cluster [default: http://localhost:8080, or port 8443 with --ca]
    #[arg(long, env = "SEAWALL_ADMIN_URL", global = true)]
    admin_url: Option<String>,
    /// Output format
    #[arg(short = 'o', long, value_enum, default_value = "table", global = true)]
    output: OutputFormat,
    #[command(flatten)]
    login: LoginOptions,
    #[command(subcommand)]
    what: What,
}

#[derive(Debug, Subcommand)]
enum What {
    /// List, drain and decommission storage nodes; show repair progress
    #[command(subcommand)]
    Bookies(bookies::BookiesCommand),
    /// Manage tenants
    #[command(subcommand)]
    Tenants(Request<nouns::Tenants>),
    /// Manage namespaces and their policies
    #[command(subcommand)]
    Namespaces(Request<nouns::Namespaces>),
    /// Manage topics and their policies; show their statistics
    #[command(subcommand)]
    Topics(topics::TopicsCommand),
    /// Manage subscriptions; explain why one receives nothing
    #[command(subcommand)]
    Subscriptions(Request<topic_nouns::Subscriptions>),
    /// List brokers
    #[command(subcommand)]
    Brokers(topics::BrokersCommand),
    /// Manage the members of the metadata group; back up and restore metadata
    #[command(subcommand)]
    Metadata(metadata::MetadataCommand),
    /// Check that the node at the HTTP address serves clients; the exit code tells
    Health,
}

pub(super) fn admin(command: &AdminCommand) -> u8 {
    let ended = real::run(|| async {
        let parts = command.login.parts(Service::Admin, command.admin_url.as_deref());
        let connection = Connection::new(parts.map_err(AdminError::Usage)?)?;
        let format = command.output;
        match &command.what {
            What::Bookies(what) => bookies::perform(&connection, what, format).await,
            What::Tenants(request) => request.perform(&connection, format).await,
            What::Namespaces(request) => request.perform(&connection, format).await,
            What::Subscriptions(request) => request.perform(&connection, format).await,
            What::Topics(what) => topics::perform(&connection, what, format).await,
            What::Metadata(what) => metadata::perform(&connection, what, format).await,
            What::Brokers(what) => topics::perform_on_brokers(&connection, what, format).await,
            What::Health => {
                connection.request(Method::GET, "/health/ready", None).await?;
                Ok(done(format, "ready"))
            }
        }
    });
    match ended {
        Ok(Ok(is_printed)) => {
            if is_printed {
                GOOD
            } else {
                FAILED
            }
        }
        Ok(Err(error)) => {
            print_error(&error);
            if matches!(error, AdminError::Usage(_)) { USAGE } else { FAILED }
        }
        Err(error) => {
            print_error(&error);
            FAILED
        }
    }
}

/// Prints a response as a table or as the original JSON.
fn print_answer(
    format: OutputFormat,
    answer: &serde_json::Value,
    rows: impl FnOnce() -> String,
) -> bool {
    match format {
        OutputFormat::Json => print_line(answer),
        OutputFormat::Table => print_line(&rows()),
    }
}

/// Prints the result of a change. With JSON output nothing is printed: the exit code is enough.
fn done(format: OutputFormat, words: &str) -> bool {
    format == OutputFormat::Json || print_line(&words)
}

/// Returns a field of a JSON object as the text of a table cell.
fn field(value: &serde_json::Value, name: &str) -> String {
    match value.get(name) {
        None | Some(serde_json::Value::Null) => "-".to_owned(),
        Some(serde_json::Value::String(text)) => text.clone(),
        Some(other) => other.to_string(),
    }
}
