//! `seawall standalone` and `seawall server`: run a node in this process until a signal stops it.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::output::{print_error, print_line};
use super::secure::{Secured, check_not_forgotten, secure};
use super::settings::{Problem, Problems, SettingFlags, Source};
use super::{FAILED, GOOD, USAGE};
use crate::node::{Node, NodeConfig};
use crate::runtime::real::{
    self, ProcessSignals, ServiceState, end_with_parent, notify_service_manager,
};
use crate::settings::Refusal;

/// Maximum time for handing over topics and leadership on shutdown. Without metadata, or when all
/// nodes stop at once, no other node can take them.
const STOP_LIMIT: Duration = Duration::from_secs(15);

/// Run a standalone node: metadata, storage and broker in one process
///
/// Messages are acknowledged after they are synced to disk.
///
/// Prints the addresses it listens on and the word `ready`. Stops cleanly on SIGINT and SIGTERM.
///
/// Examples:
///   seawall standalone
///   seawall standalone --secure --data /var/lib/seawall --listen 0.0.0.0
///   SEAWALL_BROKER_CLUSTER=test seawall standalone --config seawall.toml
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(super) struct StandaloneCommand {
    /// Configuration file (TOML); flags and SEAWALL_… environment variables override it
    #[arg(long)]
    config: Option<PathBuf>,
    /// Turn on TLS and access control; keys and a token for administration are created in the data
    /// directory at the first start
    #[arg(long)]
    secure: bool,
    #[command(flatten)]
    settings: SettingFlags<false>,
}

/// Run a node of a cluster, with any mix of the roles metadata, bookie and broker
///
/// Waits without limit for metadata and for enough bookies; health checks and metrics are available
/// meanwhile. Then prints the addresses it listens on and the word `ready`. Stops cleanly on SIGINT
/// and SIGTERM.
///
/// Examples:
///   seawall server --config /etc/seawall.toml
///   seawall server --roles bookie --listen 0.0.0.0 --rpc-advertised b1:7000 --metadata m1:7000
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(super) struct ServerCommand {
    /// Configuration file (TOML); flags and SEAWALL_… environment variables override it
    #[arg(long)]
    config: Option<PathBuf>,
    #[command(flatten)]
    settings: SettingFlags<true>,
    /// Exit when the process with this id, which started this one, exits
    #[arg(long, hide = true)]
    ends_with: Option<u32>,
}

pub(super) fn standalone(command: &StandaloneCommand) -> u8 {
    let mut source = Source::read(command.config.as_deref());
    command.settings.add_to(&mut source);
    let secured = match command.secure {
        true => secure(&mut source).map(Some),
        false => check_not_forgotten(&source).map(|()| None),
    };
    let secured = match secured {
        Ok(secured) => secured,
        Err(error) => {
            print_error(&error);
            return FAILED;
        }
    };
    run_node(source, true, secured)
}

pub(super) fn server(command: &ServerCommand) -> u8 {
    if let Some(parent) = command.ends_with {
        match end_with_parent(parent) {
            Ok(true) => {}
            Ok(false) => return FAILED,
            Err(error) => {
                print_error(&error);
                return FAILED;
            }
        }
    }
    let mut source = Source::read(command.config.as_deref());
    command.settings.add_to(&mut source);
    run_node(source, false, None)
}

/// Runs a node until SIGINT, SIGTERM or a fatal error. Returns the exit code.
fn run_node(source: Source, is_standalone: bool, secured: Option<Secured>) -> u8 {
    let config = match read_config(source, is_standalone) {
        Ok(config) => config,
        Err(problems) => {
            print_error(&problems);
            return USAGE;
        }
    };
    match real::run(|| serve(config, secured)) {
        Ok(code) => code,
        Err(error) => {
            print_error(&error);
            FAILED
        }
    }
}

/// Checks the configuration, and that its roles fit the command.
fn read_config(source: Source, is_standalone: bool) -> Result<NodeConfig, Problems> {
    let effective = source.finish()?;
    if effective.config.is_standalone() == is_standalone {
        return Ok(effective.config);
    }
    let refusal = if is_standalone {
        Refusal::new(
            "a standalone node has all roles",
            "none; `seawall server` runs a node with roles",
        )
    } else {
        Refusal::new("a node of a cluster needs roles", "any of metadata, bookie, broker")
    };
    let value = format!("{:?}", effective.config.roles).to_lowercase();
    let origin = effective.origin("roles");
    Err(Problems(vec![Problem::of_refusal(origin, "roles", value, refusal)]))
}

async fn serve(config: NodeConfig, secured: Option<Secured>) -> u8 {
    // Signal handlers are installed first, so that a signal during startup also stops the node
    // cleanly.
    let mut signals = match ProcessSignals::take() {
        Ok(signals) => signals,
        Err(error) => {
            print_error(&error);
            return FAILED;
        }
    };
    let exposed = config.exposed_addresses();
    if !exposed.is_empty() && !config.access.enabled {
        tracing::warn!(
            addresses = exposed.join(", "),
            "access control is off: anyone who can connect can read, write and delete all data"
        );
    }
    let runtime = real::runtime();
    let (data, tls_port) = (config.data.display().to_string(), config.tls.pulsar_port);
    let https_port = config.tls.http_port;
    let starting = Box::pin(Node::start(runtime.clone(), config));
    let started = tokio::select! {
        biased;
        () = signals.stop_asked() => return GOOD,
        started = starting => started,
    };
    let node = match started {
        Ok(node) => node,
        Err(error) => {
            print_error(&error);
            return FAILED;
        }
    };
    // Scripts, `cluster local` and `bench` parse these lines: a name and an address each, then the
    // word `ready`.
    print_line(&format!("data     {data}"));
    if let Some(address) = node.rpc_address() {
        print_line(&format!("rpc      {address}"));
    }
    if let Some(address) = node.pulsar_address() {
        print_line(&format!("pulsar   pulsar://{address}"));
    }
    print_line(&format!("http     http://{}", node.http_address()));
    if let Some(address) = node.grpc_address() {
        print_line(&format!("grpc     {address}"));
    }
    if let Some(address) = node.kafka_address() {
        print_line(&format!("kafka    {address}"));
    }
    if let Some(Secured { authority, token }) = secured {
        let (authority, token) = (authority.display(), token.display());
        print_line(&format!(
            "secured  clients need a token and may use TLS on port {tls_port}; try"
        ));
        print_line(&format!(
            "         seawall produce my-topic -m hello --url pulsar+ssl://localhost:{tls_port} --ca {authority} \
             --token-file {token}"
        ));
        print_line(&format!(
            "         The console takes the same token: https://localhost:{https_port}/console/"
        ));
    }
    print_line(&"ready");
    notify(ServiceState::Ready);
    let code = tokio::select! {
        biased;
        () = signals.stop_asked() => GOOD,
        reason = node.failed() => {
            print_error(&reason);
            FAILED
        }
    };
    notify(ServiceState::Stopping);
    match runtime.clock.timeout(STOP_LIMIT, node.stop()).await {
        Ok(()) => code,
        Err(elapsed) => {
            print_error(&format!(
                "shutdown did not finish in time ({elapsed}); stored data is not affected"
            ));
            FAILED
        }
    }
}

fn notify(state: ServiceState) {
    if let Err(error) = notify_service_manager(state) {
        tracing::warn!(%error, "cannot report to the service manager");
    }
}
