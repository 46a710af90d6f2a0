//! The command line. Only this module reads arguments and environment variables and sets exit
//! codes: 0 success, 1 failure, 2 invalid arguments or configuration.

mod admin;
mod append;
mod bench;
mod certificates;
mod chaos;
mod client;
mod cluster;
mod configuration;
mod consume;
mod documentation;
mod files;
mod inspect;
mod login;
mod node;
mod output;
mod produce;
mod profile;
mod read;
mod secure;
mod settings;
mod simulate;
mod tokens;

use clap::{Args, CommandFactory, Parser, Subcommand};

use crate::telemetry::logs::{self, LogFormat};
use crate::telemetry::repeats::Repeats;

/// Exit code of a successful command.
pub const GOOD: u8 = 0;
/// Exit code of a command that failed.
pub const FAILED: u8 = 1;
/// Exit code for invalid arguments or configuration; nothing was attempted.
pub const USAGE: u8 = 2;

/// A distributed log and message broker for Apache Pulsar clients.
///
/// Examples:
///   seawall standalone
///   seawall produce my-topic -m hello -n 10
///   seawall consume my-topic -s my-sub -n 10 -p Earliest
#[derive(Debug, Parser)]
#[command(name = "seawall", version, verbatim_doc_comment, disable_help_subcommand = true)]
struct Arguments {
    #[command(flatten)]
    logs: LogOptions,
    #[command(subcommand)]
    command: Command,
}

/// Options accepted by every command.
#[derive(Debug, Args)]
#[command(next_help_heading = "Logging")]
struct LogOptions {
    /// Log filter, for example info,seawall::broker=debug; logs go to standard error
    /// [default: info for a node, warn for other commands]
    #[arg(
        id = "log_filter",
        value_name = "FILTER",
        long = "log",
        env = "SEAWALL_LOG",
        global = true
    )]
    filter: Option<String>,
    /// Log format
    #[arg(
        id = "log_format",
        value_name = "FORMAT",
        long = "log-format",
        env = "SEAWALL_LOG_FORMAT",
        default_value = "text",
        global = true
    )]
    format: LogFormatName,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum LogFormatName {
    Text,
    Json,
}

#[derive(Debug, Subcommand)]
enum Command {
    Standalone(node::StandaloneCommand),
    Server(node::ServerCommand),
    Cluster(cluster::ClusterCommand),
    Admin(admin::AdminCommand),
    Produce(produce::ProduceCommand),
    Consume(consume::ConsumeCommand),
    Append(append::AppendCommand),
    Read(read::ReadCommand),
    Bench(bench::BenchCommand),
    /// Run the minimal server that `bench` compares with
    #[command(hide = true)]
    BenchFloorServer(bench::FloorServerCommand),
    Inspect(inspect::InspectCommand),
    Chaos(chaos::ChaosCommand),
    /// Run the deterministic simulator
    Sim(Box<simulate::SimulateCommand>),
    Config(configuration::ConfigCommand),
    Tokens(tokens::TokensCommand),
    Certificates(certificates::CertificatesCommand),
    Completions(documentation::CompletionsCommand),
    #[command(hide = true)]
    Manual(documentation::ManualCommand),
}

/// Parses the arguments of this process and runs the command. Returns the exit code.
pub fn run() -> u8 {
    let arguments = match Arguments::try_parse() {
        Ok(arguments) => arguments,
        Err(error) => {
            // Clap reports `--help` and `--version` as errors that go to standard output.
            let code = if error.use_stderr() { USAGE } else { GOOD };
            // Printing fails only if the output is closed; there is no other place to report it.
            let _ = error.print();
            return code;
        }
    };
    let format = match arguments.logs.format {
        LogFormatName::Text => LogFormat::Text,
        LogFormatName::Json => LogFormat::Json,
    };
    let is_node = matches!(arguments.command, Command::Standalone(_) | Command::Server(_));
    let default = if is_node { logs::NODE_FILTER } else { logs::COMMAND_FILTER };
    let filter = arguments.logs.filter.as_deref().unwrap_or(default);
    let repeats = Repeats::default();
    if let Err(error) = logs::start(filter, format, is_node.then(|| repeats.clone())) {
        output::print_error(&error);
        return USAGE;
    }
    match arguments.command {
        Command::Standalone(command) => node::standalone(&command, &repeats),
        Command::Server(command) => node::server(&command, &repeats),
        Command::Cluster(command) => cluster::cluster(&command),
        Command::Admin(command) => admin::admin(&command),
        Command::Produce(command) => produce::produce(&command),
        Command::Consume(command) => consume::consume(&command),
        Command::Append(command) => append::append(&command),
        Command::Read(command) => read::read(&command),
        Command::Bench(command) => bench::bench(&command),
        Command::BenchFloorServer(command) => bench::serve_floor(&command),
        Command::Inspect(command) => inspect::inspect(&command),
        Command::Chaos(command) => chaos::chaos(&command),
        Command::Sim(command) => simulate::simulate(*command),
        Command::Config(command) => configuration::configuration(&command),
        Command::Tokens(command) => tokens::tokens(&command),
        Command::Certificates(command) => certificates::certificates(&command),
        Command::Completions(command) => documentation::completions(&command, Arguments::command()),
        Command::Manual(command) => documentation::manual(&command, Arguments::command()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_table_is_consistent() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn usual_command_lines_are_understood() {
        for line in [
            "seawall standalone --data /x --pulsar-port 0 --http-port 0 --grpc-port 0 --listen 127.0.0.1",
            "seawall server --config seawall.toml",
            "seawall server --roles metadata,bookie --metadata a:1,b:2 --rpc-advertised c:3 --rpc-port 0",
            "seawall cluster local --nodes 3 --data /x",
            "seawall chaos --nodes 3 --for 10m --seed 7 --dir /x --faults kill,disk-loss -o json",
            "seawall admin bookies list -o json",
            "seawall admin --admin-url http://b:8080 bookies drain 0123456789abcdef --force",
            "seawall admin topics list public/default",
            "seawall admin topics unload t",
            "seawall admin brokers list",
            "seawall admin health",
            "seawall completions bash",
            "seawall manual /x",
            "seawall admin metadata members",
            "seawall admin metadata add 4 d:7000 --learner",
            "seawall config show seawall.toml -o json",
            "seawall bench --scenario W1,C4 --rounds 1 -o json",
            "seawall --log debug config check seawall.toml",
            "seawall config show",
            "seawall config sample",
            "seawall config dashboard",
            "seawall config alerts",
            "seawall inspect journal data",
            "seawall inspect entry-log data/ledgers/x -o json",
            "seawall admin topics list public/default --token-file x",
            "seawall tokens create-key --output a --public b",
            "seawall tokens create --key a --role r --expires 90d --key-id a --audience x",
            "seawall tokens show -",
            "seawall tokens revoke --list revoked a.token",
            "seawall tokens revoke --list revoked --role r",
            "seawall certificates node --directory d --name a --host b --host c --expires 90d",
            "seawall certificates client --directory d --name a",
            "seawall standalone --secure",
            "seawall append t -m a -m b --expect 7 --token 3 -k key -p a=b -o json",
            "seawall read t --from 7 -n 3 --grpc a:1,b:2",
            "seawall read t --tail --follow --content-only",
            "seawall produce t -m a,b -n 3 -k key -p a=b -p c=d -r 10 --compression lz4",
            "seawall produce t -f a.bin -f b.bin --url pulsar://other:6650 -o json",
            "seawall sim run --seeds 0..3 --topology swarm --profile storm --jobs 2 --twice",
            "seawall sim run --for 10m --first 7 --junit a.xml --summary b.json",
            "seawall sim replay 42 --topology cluster --profile clock",
            "seawall sim shrink 42 --topology cluster --profile storm --budget 5m --jobs 2",
            r#"seawall sim replay 42 --omit {"strikes":[3,7],"faults_ms":400}"#,
            "seawall sim one 42 --topology standalone --profile swarm",
            "seawall consume t -s sub -n 0 -t shared -p earliest --timeout 5s --no-ack",
            "seawall consume t -s sub -t key_shared",
        ] {
            assert!(Arguments::try_parse_from(line.split(' ')).is_ok(), "{line}");
        }
        for line in [
            "seawall",
            "seawall standalone --roles broker",
            "seawall cluster local --nodes 0",
            "seawall chaos --nodes 1",
            "seawall bench -o xml",
            "seawall sim run --for 10m --seeds 0..3",
            "seawall sim run --first 7",
            "seawall sim run --first 7 --seeds 0..3",
            "seawall sim run --jobs 0",
            "seawall sim run --for banana",
            "seawall sim shrink 42 --jobs 0",
            "seawall sim replay 42 --profile clock --clock monotonic:drift:99999999999",
            "seawall sim run --profile hail",
            "seawall sim shrink",
            r#"seawall sim replay 42 --omit {"storms":1}"#,
            "seawall sim replay --topology cluster",
            "seawall tokens create --key a",
            "seawall tokens revoke --list revoked",
            "seawall tokens revoke --list revoked a.token --role r",
            "seawall read t --from 7 --tail",
            "seawall produce t -p no-equals-sign",
            "seawall consume t",
            "seawall consume t -s sub -t Some",
        ] {
            assert!(Arguments::try_parse_from(line.split(' ')).is_err(), "{line}");
        }
    }
}
