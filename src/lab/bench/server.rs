//! Measured servers as child processes, which separates their processor time from that of the load
//! generator: the floor, a standalone node, or three nodes started with `seawall cluster local`.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::sync_channel;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::BenchError;
use super::measurement::Side;
use super::wire::{Login, Target};
use crate::runtime::real::free_port;

/// Time limit for a server's start.
const READY_LIMIT: Duration = Duration::from_secs(120);
/// Time limit for nodes to end after the process that started them.
const NODES_LIMIT: Duration = Duration::from_secs(10);
/// The topic that all loads but W8 publish to.
const TOPIC: &str = "persistent://public/default/bench";
const STANDALONE: &[&str] = &[
    "standalone",
    "--listen",
    "127.0.0.1",
    "--pulsar-port",
    "0",
    "--http-port",
    "0",
    "--grpc-port",
    "0",
    "--kafka-port",
    "0",
];
/// Maximum lines kept while waiting for `ready`.
const LINES_MAX: usize = 64;

/// Protection of a standalone node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protection {
    /// Clients log in with a token.
    Access,
    /// They also use TLS.
    Tls,
}

/// A running server; killed when dropped.
pub(super) struct Server {
    child: Child,
    /// Process ids of the nodes, if the child only started them.
    nodes: Vec<u32>,
    pub(super) target: Target,
    /// Time from its start until it printed `ready`.
    pub(super) start_time: Duration,
}

impl Server {
    /// Starts the floor or Seawall on a data directory and waits until it is ready.
    pub(super) fn start(side: Side, data: &Path) -> Result<Self, BenchError> {
        let mut command = this_binary()?;
        match side {
            Side::Floor => command.arg("bench-floor-server"),
            Side::Seawall => command.args(STANDALONE),
        };
        Self::start_command(command, side, data)
    }

    fn start_command(mut command: Command, side: Side, data: &Path) -> Result<Self, BenchError> {
        let began = Instant::now();
        let mut child = command
            .arg("--data")
            .arg(data)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .map_err(BenchError::io("start the server"))?;
        let address = wait_until_ready(&mut child);
        let start_time = began.elapsed();
        // From here on, dropping `server` kills the child on every error path.
        let mut server = Self::new(child, Target::Floor { address: String::new() }, start_time);
        let address = address?;
        server.target = match side {
            Side::Floor => Target::Floor { address },
            Side::Seawall => Target::pulsar(&address, TOPIC),
        };
        Ok(server)
    }

    /// Starts a standalone node with access control on a data directory.
    pub(super) fn start_secured(data: &Path, protection: Protection) -> Result<Self, BenchError> {
        let port = match protection {
            Protection::Access => 0,
            // The port for TLS cannot be left to the system.
            Protection::Tls => {
                free_port("127.0.0.1", None).map_err(BenchError::io("find a free port"))?
            }
        };
        let mut command = this_binary()?;
        command.args(STANDALONE).arg("--secure").env("SEAWALL_TLS_PULSAR_PORT", port.to_string());
        command.env("SEAWALL_TLS_HTTP_PORT", "0").env("SEAWALL_TLS_GRPC_PORT", "0");
        command.env("SEAWALL_TLS_KAFKA_PORT", "0");
        let mut server = Self::start_command(command, Side::Seawall, data)?;
        let read = |name: &str| {
            let path = data.join("security").join(name);
            std::fs::read(&path).map_err(BenchError::io(path.display().to_string()))
        };
        let token = String::from_utf8_lossy(&read("admin.token")?).into_owned();
        if let Target::Pulsar { address, login, .. } = &mut server.target {
            let authority = match protection {
                Protection::Access => None,
                Protection::Tls => {
                    *address = format!("localhost:{port}");
                    Some(read("authority.pem")?)
                }
            };
            *login = Some(Login { token, authority });
        }
        Ok(server)
    }

    const fn new(child: Child, target: Target, start_time: Duration) -> Self {
        Self { child, nodes: Vec::new(), target, start_time }
    }

    /// Sets the processes that do the work.
    fn set_nodes(&mut self, nodes: Vec<u32>) {
        self.nodes = nodes;
    }

    /// Returns the processes that do the work.
    pub(super) fn processes(&self) -> Vec<u32> {
        match self.nodes.is_empty() {
            true => vec![self.child.id()],
            false => self.nodes.clone(),
        }
    }

    /// Kills the server with SIGKILL and waits until all its processes are gone.
    pub(super) fn kill(&mut self) {
        // Fails if the child has ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        // Nodes end shortly after the process that started them and use their directories until
        // then.
        let deadline = Instant::now() + NODES_LIMIT;
        let is_there = |node: &u32| std::path::Path::new(&format!("/proc/{node}")).exists();
        while self.nodes.iter().any(is_there) && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Returns a command that runs this program.
fn this_binary() -> Result<Command, BenchError> {
    let binary = std::env::current_exe().map_err(BenchError::io("find this binary"))?;
    Ok(Command::new(binary))
}

/// Reads `<name> <address>` lines until `ready` and returns the address for clients.
fn wait_until_ready(child: &mut Child) -> Result<String, BenchError> {
    let mut address = None;
    for line in lines_until_ready(child)? {
        let mut words = line.split_whitespace();
        if let (Some("floor" | "pulsar"), Some(found)) = (words.next(), words.next()) {
            address = Some(found.to_owned());
        }
    }
    address.ok_or_else(|| BenchError::Server("the server printed no address".to_owned()))
}

/// Returns the lines printed before `ready`, at most [`LINES_MAX`].
fn lines_until_ready(child: &mut Child) -> Result<Vec<String>, BenchError> {
    let Some(stdout) = child.stdout.take() else {
        return Err(BenchError::Server("the server has no standard output".to_owned()));
    };
    let (sender, printed) = sync_channel::<String>(LINES_MAX);
    std::thread::spawn(move || {
        for line in BufReader::new(stdout).lines().map_while(Result::ok) {
            // After `ready` the receiver is gone, but the pipe must still be drained.
            let _ = sender.try_send(line);
        }
    });
    let deadline = Instant::now() + READY_LIMIT;
    let mut lines = Vec::new();
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let Ok(line) = printed.recv_timeout(left) else {
            return Err(BenchError::Server("the server did not become ready".to_owned()));
        };
        if line.trim() == "ready" || line.starts_with("ready ") {
            return Ok(lines);
        }
        if lines.len() < LINES_MAX {
            lines.push(line);
        }
    }
}

/// Time limit for the topic to get an owner.
const OWNER_LIMIT: Duration = Duration::from_secs(30);

/// A row printed by `cluster local`: number, process, Pulsar address, HTTP address, and more.
struct Node {
    process: u32,
    http: String,
}

/// Starts the cluster on a data directory and waits until it is ready and the topic has an owner.
pub(super) fn start_cluster(data: &Path) -> Result<Server, BenchError> {
    let began = Instant::now();
    let mut child = this_binary()?
        .args(["cluster", "local", "--nodes", "3", "--data"])
        .arg(data)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .map_err(BenchError::io("start the cluster"))?;
    let lines = lines_until_ready(&mut child);
    let nothing = Target::pulsar("", TOPIC);
    // From here on, dropping `server` kills the children on every error path.
    let mut server = Server::new(child, nothing, began.elapsed());
    let nodes: Vec<Node> = lines?.iter().filter_map(|line| node(line)).collect();
    let Some(first) = nodes.first() else {
        return Err(BenchError::Server("the cluster printed no nodes".to_owned()));
    };
    let owner = owner(&first.http);
    server.set_nodes(nodes.iter().map(|node| node.process).collect());
    server.target = Target::pulsar(&owner?, TOPIC);
    Ok(server)
}

fn node(line: &str) -> Option<Node> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let [_, process, _, http, ..] = words.as_slice() else { return None };
    let process = process.parse().ok()?;
    http.starts_with("http://").then(|| Node { process, http: (*http).to_owned() })
}

/// Returns the address of the broker that owns the topic. The look-up assigns an owner if there is
/// none.
fn owner(http: &str) -> Result<String, BenchError> {
    let began = Instant::now();
    loop {
        let output = this_binary()?
            .args(["admin", "--admin-url", http, "-o", "json", "topics", "lookup", TOPIC])
            .stdin(Stdio::null())
            .output()
            .map_err(BenchError::io("look the topic up"))?;
        let answer: Option<Value> = serde_json::from_slice(&output.stdout).ok();
        if let Some(address) = answer.as_ref().and_then(|answer| answer.get("brokerUrl")?.as_str())
        {
            return Ok(address.to_owned());
        }
        if began.elapsed() > OWNER_LIMIT {
            let words = String::from_utf8_lossy(&output.stderr).into_owned();
            return Err(BenchError::Server(format!("the topic has no owner: {words}")));
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}
