//! `seawall admin metadata`: members of the metadata group, and backups.

use std::path::PathBuf;

use clap::Subcommand;
use http::Method;
use serde_json::Value;

use super::backup::{self, RestoreOptions};
use super::connection::{AdminError, Connection};
use super::{done, field, print_answer};
use crate::cli::output::{OutputFormat, table};

#[derive(Debug, Subcommand)]
pub(super) enum MetadataCommand {
    /// List the members of the group, as known to the node asked
    Members,
    /// Transfer leadership to another voter (must be sent to the leader's node)
    TransferLeader {
        /// Id of the new leader
        member: u64,
    },
    /// Add a member, and wait until it votes.
    ///
    /// It receives all data first. With --learner it goes on without voting; that must be sent to the
    /// leader's node.
    Add {
        /// Id of the new member; ids of removed members cannot be reused
        member: u64,
        /// host:port of its node-to-node port
        address: String,
        /// Add it without a vote
        #[arg(long)]
        learner: bool,
    },
    /// Remove a member permanently
    Remove {
        /// Id of the member
        member: u64,
    },
    /// Write a backup of all metadata to a file.
    ///
    /// Any member of the metadata group can make it while the cluster works. The file contains the
    /// cluster's secret: keep it private.
    Backup {
        /// File to write; - for standard output
        file: PathBuf,
    },
    /// Restore a backup after the metadata group was lost.
    ///
    /// Run it on the machine of each founder, with all nodes stopped, then start them. Refused if the
    /// data directory has metadata, unless --replace is given. What was changed after the backup is
    /// lost.
    Restore(RestoreOptions),
    /// Delete the ledgers that restored metadata does not know.
    ///
    /// After a restore, bookies keep the messages that were written after the backup until this is
    /// called. It cannot be undone.
    DiscardLost,
}

/// Runs the command. Returns false if standard output is closed.
pub(super) async fn perform(
    connection: &Connection,
    command: &MetadataCommand,
    format: OutputFormat,
) -> Result<bool, AdminError> {
    match command {
        MetadataCommand::Members => {
            let answer = connection.send(Method::GET, "/admin/v2/metadata").await?;
            Ok(print_answer(format, &answer, || members(&answer)))
        }
        MetadataCommand::TransferLeader { member } => {
            let path = format!("/admin/v2/metadata/leader/{member}");
            connection.send(Method::PUT, &path).await?;
            Ok(done(format, "transfer requested; `members` shows the current leader"))
        }
        MetadataCommand::Add { member, address, learner } => {
            let learner = if *learner { "&learner=true" } else { "" };
            let path = format!("/admin/v2/metadata/members/{member}?address={address}{learner}");
            connection.send(Method::PUT, &path).await?;
            Ok(done(format, "member added"))
        }
        MetadataCommand::Remove { member } => {
            let path = format!("/admin/v2/metadata/members/{member}");
            connection.send(Method::DELETE, &path).await?;
            Ok(done(format, "member removed; its id cannot be reused"))
        }
        MetadataCommand::Backup { file } => backup::back_up(connection, file, format).await,
        MetadataCommand::Restore(options) => backup::restore(options, format).await,
        MetadataCommand::DiscardLost => {
            connection.send(Method::DELETE, "/admin/v2/metadata/lost").await?;
            Ok(done(format, "bookies delete the lost ledgers at their next garbage collection"))
        }
    }
}

fn members(answer: &Value) -> String {
    let rows: Vec<Vec<String>> = answer
        .get("members")
        .and_then(Value::as_array)
        .into_iter()
        .flatten()
        .map(|row| {
            let leads = row.get("leads").and_then(Value::as_bool) == Some(true);
            let leads = if leads { "leads" } else { "" };
            let mut cells: Vec<String> =
                ["member", "address", "role"].map(|name| field(row, name)).into();
            cells.push(leads.to_owned());
            cells
        })
        .collect();
    let own = format!(
        "reported by member {}: term {}, committed {} of {}",
        field(answer, "own"),
        field(answer, "term"),
        field(answer, "committed"),
        field(answer, "last"),
    );
    format!("{}\n\n{own}", table(&["member", "address", "role", ""], &rows))
}
