//! `seawall cluster local`: runs a cluster of real processes on this machine.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use super::output::{print_error, print_line, table};
use super::settings::Source;
use super::{FAILED, GOOD, USAGE};
use crate::lab::local_cluster::{
    ClusterError, Layout, LocalCluster, NodeLayout, Reach, WorkFolder,
};
use crate::runtime::real::{self, ProcessSignals, ReloadSignal};

/// Interval between checks for processes that ended.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Run a cluster of processes on this machine
#[derive(Debug, Args)]
pub(super) struct ClusterCommand {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Run a cluster on this machine. Each node has its own process, folder and ports.
    ///
    /// Prints the addresses of all nodes and then the word `ready`. Stops all nodes on SIGINT and
    /// SIGTERM, and passes SIGHUP on to them. If a node ends, its log file is printed; the node is
    /// not restarted. Each entry is stored on three nodes, or on all nodes if there are fewer.
    /// Settings in SEAWALL_… variables apply to every node.
    ///
    /// Examples:
    ///   seawall cluster local
    ///   seawall cluster local --nodes 5 --data /tmp/five
    ///   SEAWALL_FORMAT_LEVEL=7 seawall cluster local
    #[command(verbatim_doc_comment)]
    Local(LocalCommand),
}

#[derive(Debug, Args)]
struct LocalCommand {
    /// Number of nodes
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=9))]
    nodes: u8,
    /// Folder for the data of all nodes [default: a temporary folder, removed at the end]
    #[arg(long)]
    data: Option<PathBuf>,
}

pub(super) fn cluster(command: &ClusterCommand) -> u8 {
    let Action::Local(options) = &command.action;
    match real::run(|| local(options)) {
        Ok(Ok(code)) => code,
        Ok(Err(error)) => {
            print_error(&error);
            FAILED
        }
        Err(error) => {
            print_error(&error);
            FAILED
        }
    }
}

/// Runs the cluster on the main thread. The nodes end with the thread that started them, so that
/// thread must live as long as the process.
async fn local(options: &LocalCommand) -> Result<u8, ClusterError> {
    let mut signals = ProcessSignals::take().map_err(ClusterError::io("signals"))?;
    // Passed on only when the nodes are ready: a process that has just begun would end by it.
    let mut reload = ReloadSignal::take().map_err(ClusterError::io("signals"))?;
    let runtime = real::runtime();
    let folder = WorkFolder::open(options.data.as_deref(), "cluster")?;
    let layout = Layout::of_folder(folder.path(), usize::from(options.nodes))?;
    let direct =
        |node: &NodeLayout| Reach { rpc: node.rpc_address(), pulsar: node.pulsar_address() };
    match Source::read(None).into_additions(&layout.table(&layout.nodes[0], &direct)) {
        Ok(shared) => layout.write(direct, &shared)?,
        Err(problems) => {
            print_error(&problems);
            return Ok(USAGE);
        }
    }
    let mut cluster = LocalCluster::launch(&runtime, &layout)?;
    tokio::select! {
        biased;
        () = signals.stop_asked() => return Ok(GOOD),
        ready = cluster.ready() => ready?,
    }
    print_line(&addresses(&mut cluster));
    print_line(&format!("clients  {}", cluster.service_url()));
    print_line(&"ready");
    loop {
        tokio::select! {
            biased;
            () = signals.stop_asked() => break,
            () = reload.received() => {
                cluster.nodes.iter_mut().for_each(|node| node.ask_to_reload());
                print_line(&"SIGHUP: the nodes reload certificates and keys; see their logs");
            }
            () = runtime.clock.sleep(CHECK_INTERVAL) => {}
        }
        for node in &mut cluster.nodes {
            if let Some(end) = node.take_end() {
                let (number, log) = (node.layout.number, node.layout.log());
                print_line(&format!("node {number} ended ({end}); its log is {}", log.display()));
            }
        }
    }
    let bad = cluster.stop().await;
    for words in &bad {
        print_error(words);
    }
    Ok(if bad.is_empty() { GOOD } else { FAILED })
}

fn addresses(cluster: &mut LocalCluster) -> String {
    let rows: Vec<Vec<String>> = cluster
        .nodes
        .iter_mut()
        .map(|node| {
            let process = node.id().map(|id| id.to_string()).unwrap_or_default();
            let layout = &node.layout;
            vec![
                layout.number.to_string(),
                process,
                format!("pulsar://{}", layout.pulsar_address()),
                layout.http_url(),
                layout.kafka_address(),
                layout.rpc_address(),
                layout.folder.display().to_string(),
            ]
        })
        .collect();
    table(&["node", "process", "pulsar", "http", "kafka", "rpc", "folder"], &rows)
}

#[cfg(test)]
mod tests {
    use super::*;
    use toml::Table;

    #[test]
    #[allow(clippy::disallowed_methods, reason = "removes the files of this test")]
    fn configurations_of_local_nodes_are_valid() {
        let name = format!("seawall-local-{}", real::own_process());
        let folder = std::env::temp_dir().join(name);
        let layout = Layout::of_folder(&folder, 3).unwrap();
        let direct =
            |node: &NodeLayout| Reach { rpc: node.rpc_address(), pulsar: node.pulsar_address() };
        layout.write(direct, &Table::new()).unwrap();
        for node in &layout.nodes {
            let config = Source::read(Some(&node.file())).finish().unwrap().config;
            assert_eq!(config.replication.quorum(), layout.quorum());
            assert_eq!(config.pulsar.port, node.pulsar);
        }
        std::fs::remove_dir_all(folder).unwrap();
    }
}
