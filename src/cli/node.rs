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
    self, ProcessSignals, ReloadSignal, ServiceState, end_with_parent, notify_service_manager,
};
use crate::runtime::{Clock, Reloads, Runtime};
use crate::settings::Refusal;
use crate::telemetry::repeats::{Repeats, SUMMARY_INTERVAL};

/// Maximum time for handing over topics and leadership on shutdown. Without metadata, or when all
/// nodes stop at once, no other node can take them.
const STOP_LIMIT: Duration = Duration::from_secs(15);
/// The interval at which the process checks that it runs, and the delay that is reported.
const PULSE: Duration = Duration::from_secs(1);
const STALL_MIN: Duration = Duration::from_secs(3);

/// Run a standalone node: metadata, storage and broker in one process
///
/// Messages are acknowledged after they are synced to disk.
///
/// Prints the addresses it listens on and the word `ready`. Stops cleanly on SIGINT and SIGTERM.
/// SIGHUP reloads certificates, keys and passwords.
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
/// and SIGTERM. SIGHUP reloads certificates, keys and passwords.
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

pub(super) fn standalone(command: &StandaloneCommand, repeats: &Repeats) -> u8 {
    run_process(repeats, async |runtime| {
        let mut source = Source::read(command.config.as_deref());
        command.settings.add_to(&mut source);
        let secured = match command.secure {
            true => secure(&mut source).map(Some),
            false => check_not_forgotten(&source).map(|()| None),
        };
        match secured {
            Ok(secured) => run_node(runtime, source, true, secured).await,
            Err(error) => {
                print_error(&error);
                FAILED
            }
        }
    })
}

pub(super) fn server(command: &ServerCommand, repeats: &Repeats) -> u8 {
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
    run_process(repeats, async |runtime| {
        let mut source = Source::read(command.config.as_deref());
        command.settings.add_to(&mut source);
        run_node(runtime, source, false, None).await
    })
}

/// Runs `node` beside the tasks that last as long as the process. Returns the exit code.
fn run_process(repeats: &Repeats, node: impl AsyncFnOnce(Runtime) -> u8) -> u8 {
    let ended = real::run(|| async {
        // Taken before any file is read: until then SIGHUP would end the process.
        let signal = ReloadSignal::take()?;
        let runtime = real::runtime();
        let Runtime { clock, tasks, reloads, .. } = &runtime;
        tasks.spawn("reload", reload_on(signal, reloads.clone()));
        tasks.spawn("log summaries", summarise_regularly(clock.clone(), repeats.clone()));
        tasks.spawn("stall detector", report_stalls(clock.clone()));
        Ok(Box::pin(node(runtime)).await)
    });
    repeats.summarise();
    ended.and_then(|code| code).unwrap_or_else(|error| {
        print_error(&error);
        FAILED
    })
}

async fn reload_on(mut signal: ReloadSignal, reloads: Reloads) {
    loop {
        signal.received().await;
        tracing::info!(
            "SIGHUP: reloading the certificates, keys and passwords in use; changed settings need a restart"
        );
        reloads.request();
    }
}

async fn summarise_regularly(clock: Clock, repeats: Repeats) {
    loop {
        clock.sleep(SUMMARY_INTERVAL).await;
        repeats.summarise();
    }
}

/// Logs the times in which the process did not run, which explain the timeouts that follow.
async fn report_stalls(clock: Clock) {
    loop {
        let due = clock.now() + PULSE;
        clock.sleep_until(due).await;
        let late = clock.now().since(due);
        if late >= STALL_MIN {
            let seconds = late.as_secs();
            tracing::warn!(seconds, "this process did not run: it was suspended or starved");
        }
    }
}

/// Runs a node until SIGINT, SIGTERM or a fatal error. Returns the exit code.
async fn run_node(
    runtime: Runtime,
    source: Source,
    is_standalone: bool,
    secured: Option<Secured>,
) -> u8 {
    match read_config(source, is_standalone) {
        Ok(config) => serve(runtime, config, secured).await,
        Err(problems) => {
            print_error(&problems);
            USAGE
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

async fn serve(runtime: Runtime, config: NodeConfig, secured: Option<Secured>) -> u8 {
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
    tracing::info!(version = env!("CARGO_PKG_VERSION"), "the node is starting");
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
    tracing::info!("the node has started");
    notify(ServiceState::Ready);
    let code = tokio::select! {
        biased;
        () = signals.stop_asked() => GOOD,
        reason = node.failed() => {
            print_error(&reason);
            FAILED
        }
    };
    tracing::info!("the node is stopping");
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
