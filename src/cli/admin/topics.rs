//! `seawall admin topics` and `seawall admin brokers`.

use clap::{Args, Subcommand};
use http::Method;
use serde_json::Value;

use super::connection::{AdminError, Connection};
use super::verbs::Request;
use super::{done, field, print_answer, topic_nouns};
use crate::cli::output::{OutputFormat, table};
use crate::domain::TopicName;
use crate::frontend::admin::topic_path;

#[derive(Debug, Subcommand)]
pub(super) enum TopicsCommand {
    /// List the topics of a namespace
    List {
        /// Namespace as tenant/namespace
        #[arg(default_value = "public/default")]
        namespace: String,
    },
    /// Print the broker that serves a topic; assigns the topic to a broker if none serves it
    Lookup(TopicArgument),
    /// Close a topic; it is opened again when a client looks it up
    Unload(TopicArgument),
    /// Print rates, storage size, subscriptions and Kafka groups of a topic
    Stats(TopicArgument),
    /// List the Kafka groups with offsets in a topic, and their lags
    KafkaGroups(TopicArgument),
    #[command(flatten)]
    Other(Request<topic_nouns::Topics>),
    #[command(flatten)]
    OfSubscription(Request<topic_nouns::TopicSubscriptions>),
}

#[derive(Debug, Subcommand)]
pub(super) enum BrokersCommand {
    /// List registered brokers by the host:port of their HTTP port
    List,
}

#[derive(Debug, Args)]
pub(super) struct TopicArgument {
    /// Topic name, short or fully qualified
    topic: String,
}

impl TopicArgument {
    fn path(&self) -> Result<String, AdminError> {
        let name = TopicName::parse(&self.topic);
        let name = name.map_err(|error| AdminError::Usage(format!("{}: {error}", self.topic)))?;
        Ok(topic_path(&name))
    }
}

/// Runs the command. Returns false if standard output is closed.
pub(super) async fn perform(
    connection: &Connection,
    command: &TopicsCommand,
    format: OutputFormat,
) -> Result<bool, AdminError> {
    match command {
        TopicsCommand::List { namespace } => {
            let is_name = namespace.split('/').count() == 2;
            if !is_name {
                return Err(AdminError::Usage(format!("{namespace}: expected tenant/namespace")));
            }
            let path = format!("/admin/v2/persistent/{namespace}");
            let answer = connection.send(Method::GET, &path).await?;
            Ok(print_answer(format, &answer, || lines(&answer, "no topics")))
        }
        TopicsCommand::Other(request) => request.perform(connection, format).await,
        TopicsCommand::OfSubscription(request) => request.perform(connection, format).await,
        TopicsCommand::Lookup(topic) => {
            let path = format!("/lookup/v2/topic/{}", topic.path()?);
            let answer = connection.send(Method::GET, &path).await?;
            let row = || vec![field(&answer, "brokerUrl"), field(&answer, "httpUrl")];
            Ok(print_answer(format, &answer, || table(&["pulsar", "http"], &[row()])))
        }
        TopicsCommand::Unload(topic) => {
            let path = format!("/admin/v2/{}/unload", topic.path()?);
            connection.send(Method::PUT, &path).await?;
            Ok(done(format, "topic unloaded"))
        }
        TopicsCommand::Stats(topic) => {
            let path = format!("/admin/v2/{}/stats", topic.path()?);
            let answer = connection.send(Method::GET, &path).await?;
            // Older brokers do not know groups, and their coordinators may be away.
            let path = format!("/admin/v2/{}/kafka-groups", topic.path()?);
            let found = connection.send(Method::GET, &path).await.unwrap_or_default();
            let more = groups(&found).map(|table| format!("\n\n{table}")).unwrap_or_default();
            Ok(print_answer(format, &answer, || statistics(&answer) + &more))
        }
        TopicsCommand::KafkaGroups(topic) => {
            let path = format!("/admin/v2/{}/kafka-groups", topic.path()?);
            let answer = connection.send(Method::GET, &path).await?;
            Ok(print_answer(format, &answer, || groups(&answer).unwrap_or("none".to_owned())))
        }
    }
}

pub(super) async fn perform_on_brokers(
    connection: &Connection,
    command: &BrokersCommand,
    format: OutputFormat,
) -> Result<bool, AdminError> {
    let BrokersCommand::List = command;
    let answer = connection.send(Method::GET, "/admin/v2/brokers").await?;
    Ok(print_answer(format, &answer, || lines(&answer, "no brokers")))
}

fn lines(answer: &Value, nothing: &str) -> String {
    let texts: Vec<&str> =
        answer.as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    if texts.is_empty() { nothing.to_owned() } else { texts.join("\n") }
}

fn groups(answer: &Value) -> Option<String> {
    let columns = ["group", "type", "state", "members", "lag"];
    let rows = answer.as_array()?.iter().map(|group| columns.map(|name| field(group, name)).into());
    let rows: Vec<Vec<String>> = rows.collect();
    (!rows.is_empty()).then(|| table(&columns, &rows))
}

fn statistics(answer: &Value) -> String {
    let own = ["msgRateIn", "msgRateOut", "storageSize", "backlogSize"];
    let mut text = table(&own, &[own.map(|name| field(answer, name)).into()]);
    let subscriptions = answer.get("subscriptions").and_then(Value::as_object);
    let rows: Vec<Vec<String>> = subscriptions
        .into_iter()
        .flatten()
        .map(|(name, of)| {
            let consumers = of.get("consumers").and_then(Value::as_array).map_or(0, Vec::len);
            let mut row = vec![name.clone(), field(of, "type"), consumers.to_string()];
            row.extend(["msgBacklog", "unackedMessages", "idleReason"].map(|name| field(of, name)));
            row
        })
        .collect();
    if !rows.is_empty() {
        let headings = ["subscription", "type", "consumers", "backlog", "unacked", "idle reason"];
        text.push_str("\n\n");
        text.push_str(&table(&headings, &rows));
    }
    text
}
