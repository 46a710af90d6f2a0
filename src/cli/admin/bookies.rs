//! `seawall admin bookies`: storage nodes and under-replicated ledgers.

use std::time::Duration;

use clap::{Args, Subcommand};
use http::{Method, StatusCode};
use serde_json::Value;

use super::connection::{AdminError, Connection};
use super::{done, field, print_answer};
use crate::cli::output::{OutputFormat, table};

/// The interval at which the progress of a drain is checked.
const DRAIN_LOOK: Duration = Duration::from_secs(1);
/// Looks for a bookie at an address before it counts as missing.
const LOOKS_MAX: u32 = 20;

#[derive(Debug, Subcommand)]
pub(super) enum BookiesCommand {
    /// List all bookies with id, address and state. A bookie whose disk was replaced has a new id
    List,
    /// Move all data off a bookie before it is decommissioned.
    ///
    /// A draining bookie gets no new data, and its copies are moved to other bookies. Refused if
    /// too few other bookies accept writes for a new ledger.
    Drain {
        #[command(flatten)]
        bookie: BookieArgument,
        /// Drain even if too few other bookies accept writes
        #[arg(long)]
        force: bool,
    },
    /// Cancel a drain
    Undrain(BookieArgument),
    /// Remove a drained bookie permanently
    Decommission(BookieArgument),
    /// Drain a bookie, wait until all its copies are on others, and decommission it.
    ///
    /// Can be interrupted and repeated. Stop the bookie's node afterwards.
    Remove {
        /// Bookie id, or host:port of its node-to-node port
        bookie: String,
        /// With an address: the bookies that were lost there, not the one that replaced them
        #[arg(long)]
        lost: bool,
    },
    /// List ledgers that need repair, with reason and progress
    UnderReplicated,
}

#[derive(Debug, Args)]
pub(super) struct BookieArgument {
    /// Bookie id, as printed by `list`
    bookie: String,
}

impl BookieArgument {
    fn path(&self, action: &str) -> Result<String, AdminError> {
        let is_id =
            self.bookie.len() == 16 && self.bookie.bytes().all(|byte| byte.is_ascii_hexdigit());
        if !is_id {
            let words = format!("{}: a bookie id has 16 hexadecimal digits", self.bookie);
            return Err(AdminError::Usage(words));
        }
        Ok(format!("/admin/v2/bookies/{}/{action}", self.bookie))
    }
}

/// Returns the bookies to remove at an address: none if that was done before. Fails with the reason
/// if they cannot be told yet.
fn bookies_at(rows: &Value, address: &str, lost: bool) -> Result<Vec<String>, &'static str> {
    let (mut registered, mut missing, mut removed) = (Vec::new(), Vec::new(), Vec::new());
    for row in rows.as_array().into_iter().flatten().filter(|row| field(row, "address") == address)
    {
        let list = match row.get("registered").and_then(Value::as_bool) {
            _ if field(row, "state") == "decommissioned" => &mut removed,
            Some(true) => &mut registered,
            _ => &mut missing,
        };
        list.push(field(row, "bookie"));
    }
    match registered.len() {
        // A lost bookie stays registered for a moment.
        2.. => Err("several bookies are registered there"),
        1 if !lost => Ok(registered),
        // The new bookie of a node that is down must not be taken for a lost one.
        0 if lost && !missing.is_empty() => Err(
            "no bookie has replaced the lost one: start its node, or name the lost one by its id",
        ),
        _ if missing.is_empty() && removed.is_empty() => Err("no such bookie is there"),
        _ => Ok(missing),
    }
}

/// Finds the bookies to remove at an address.
async fn find_at(
    connection: &Connection,
    address: &str,
    lost: bool,
) -> Result<Vec<String>, AdminError> {
    let mut looks = 0;
    loop {
        let rows = connection.send(Method::GET, "/admin/v2/bookies").await?;
        looks += 1;
        match bookies_at(&rows, address, lost) {
            Ok(found) => return Ok(found),
            Err(reason) if looks >= LOOKS_MAX => {
                return Err(AdminError::Usage(format!("{address}: {reason}; see `bookies list`")));
            }
            Err(_) => connection.pause(DRAIN_LOOK).await,
        }
    }
}

/// Removes one bookie; waits until repair has moved all its copies.
async fn remove(connection: &Connection, bookie: &BookieArgument) -> Result<(), AdminError> {
    connection.send(Method::PUT, &bookie.path("drain")?).await?;
    loop {
        let rows = connection.send(Method::GET, "/admin/v2/bookies").await?;
        let mut rows = rows.as_array().into_iter().flatten();
        let row = rows.find(|row| field(row, "bookie") == bookie.bookie);
        match row.map(|row| field(row, "state")).as_deref() {
            Some("drained") => {
                match connection.send(Method::PUT, &bookie.path("decommission")?).await {
                    // A ledger was assigned to it meanwhile.
                    Err(AdminError::Refused { status: StatusCode::CONFLICT, .. }) => {}
                    other => return other.map(drop),
                }
            }
            Some("decommissioned") | None => return Ok(()),
            Some(_) => {}
        }
        connection.pause(DRAIN_LOOK).await;
    }
}

/// Runs the command. Returns false if standard output is closed.
pub(super) async fn perform(
    connection: &Connection,
    command: &BookiesCommand,
    format: OutputFormat,
) -> Result<bool, AdminError> {
    match command {
        BookiesCommand::List => {
            let answer = connection.send(Method::GET, "/admin/v2/bookies").await?;
            Ok(print_answer(format, &answer, || bookie_table(&answer)))
        }
        BookiesCommand::Drain { bookie, force } => {
            let path = bookie.path(if *force { "drain?force=true" } else { "drain" })?;
            connection.send(Method::PUT, &path).await?;
            Ok(done(format, "drain started; decommission the bookie when its state is `drained`"))
        }
        BookiesCommand::Undrain(bookie) => {
            connection.send(Method::DELETE, &bookie.path("drain")?).await?;
            Ok(done(format, "drain cancelled"))
        }
        BookiesCommand::Decommission(bookie) => {
            connection.send(Method::PUT, &bookie.path("decommission")?).await?;
            Ok(done(format, "bookie removed; stop its node"))
        }
        BookiesCommand::Remove { bookie, lost } => {
            let found = match bookie.contains(':') {
                true => find_at(connection, bookie, *lost).await?,
                false => vec![bookie.clone()],
            };
            let words =
                if found.is_empty() { "bookie was removed before" } else { "bookie removed" };
            for bookie in found {
                remove(connection, &BookieArgument { bookie }).await?;
            }
            Ok(done(format, words))
        }
        BookiesCommand::UnderReplicated => {
            let answer = connection.send(Method::GET, "/admin/v2/under-replicated").await?;
            Ok(print_answer(format, &answer, || ledger_table(&answer)))
        }
    }
}

fn bookie_table(answer: &Value) -> String {
    let rows: Vec<Vec<String>> = answer
        .as_array()
        .into_iter()
        .flatten()
        .map(|row| ["bookie", "address", "state", "registered"].map(|name| field(row, name)).into())
        .collect();
    table(&["bookie", "address", "state", "registered"], &rows)
}

fn ledger_table(answer: &Value) -> String {
    let ledgers = answer.as_array().map(Vec::as_slice).unwrap_or_default();
    if ledgers.is_empty() {
        return "no under-replicated ledgers".to_owned();
    }
    let flaws = |row: &Value| {
        let flaws = row.get("flaws").and_then(Value::as_array).into_iter().flatten();
        let words: Vec<String> = flaws
            .map(|flaw| format!("{} {}", field(flaw, "bookie"), field(flaw, "kind")))
            .collect();
        words.join(", ")
    };
    let rows: Vec<Vec<String>> = ledgers
        .iter()
        .map(|row| {
            let copied = format!("{} / {}", field(row, "entriesCopied"), field(row, "bytesCopied"));
            vec![field(row, "ledger"), flaws(row), field(row, "repairedBy"), copied]
        })
        .collect();
    table(&["ledger", "flaws", "repaired by", "entries / bytes copied"], &rows)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_address_names_the_bookie_that_is_there_or_those_lost_there() {
        let row = |id: &str, address: &str, state: &str, is_registered: bool| {
            let registered = Value::Bool(is_registered);
            json!({"bookie": id, "address": address, "state": state, "registered": registered})
        };
        let rows = json!([
            row("01", "a:1", "serving", true),
            row("02", "b:1", "missing", false),
            row("03", "b:1", "serving", true),
            row("04", "b:1", "decommissioned", false),
            row("05", "c:1", "decommissioned", false),
            row("06", "d:1", "decommissioned", false),
            row("07", "d:1", "serving", true),
            row("08", "e:1", "decommissioned", false),
            row("09", "e:1", "missing", false),
        ]);
        let found = |address, lost| bookies_at(&rows, address, lost).ok().map(|ids| ids.join(","));
        assert_eq!(found("b:1", false).unwrap(), "03");
        assert_eq!(found("b:1", true).unwrap(), "02");
        assert_eq!(found("a:1", true), None);
        assert_eq!(found("c:1", false).unwrap(), "", "a second removal");
        assert_eq!(found("d:1", true).unwrap(), "", "a second removal");
        assert_eq!(found("e:1", true), None, "the new bookie is down");
        assert_eq!(found("e:1", false).unwrap(), "09");
        assert_eq!(found("typo:1", false), None);
    }

    #[test]
    fn answers_become_tables() {
        let answer =
            json!([{"bookie": "0a", "address": null, "state": "serving", "registered": true}]);
        let text = bookie_table(&answer);
        assert_eq!(text.lines().nth(1), Some("0a      -        serving  true"));
        let answer = json!([{"ledger": 7, "flaws": [{"bookie": "0a", "kind": "lost"}],
            "repairedBy": null, "entriesCopied": 1, "bytesCopied": 2}]);
        assert!(ledger_table(&answer).contains("0a lost"), "{}", ledger_table(&answer));
        assert_eq!(ledger_table(&json!([])), "no under-replicated ledgers");
    }
}
