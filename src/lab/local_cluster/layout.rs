//! Nodes of a local cluster with their directories, ports and configuration files. A directory that
//! contains configuration files is an existing cluster and keeps its ports.

use std::path::{Path, PathBuf};

use toml::{Table, Value};

use super::ClusterError;
use crate::ledger::Quorum;
use crate::runtime::real;

/// All nodes listen on this address only.
pub const HOST: &str = "127.0.0.1";
/// Ports of the first node, if the ports for all nodes are free. Kafka's 9092 is the third gRPC port.
const USUAL_PORTS: Ports = [7000, 6650, 8080, 9090, 19092];
/// Node-to-node, Pulsar, HTTP, gRPC and Kafka port.
type Ports = [u16; 5];
/// Number of members of the metadata group.
const GROUP: usize = 3;
/// Configuration file in a node's directory.
const FILE: &str = "seawall.toml";

#[derive(Clone, Debug)]
pub struct NodeLayout {
    /// Counted from 1.
    pub number: usize,
    /// Directory of its configuration, log and data.
    pub folder: PathBuf,
    /// Node-to-node port.
    pub rpc: u16,
    pub pulsar: u16,
    pub http: u16,
    pub grpc: u16,
    pub kafka: u16,
}

#[derive(Clone, Debug)]
pub struct Layout {
    pub nodes: Vec<NodeLayout>,
}

/// Addresses under which others reach a node, for example those of a proxy.
#[derive(Clone, Debug)]
pub struct Reach {
    /// Advertised node-to-node address.
    pub rpc: String,
    /// Advertised Pulsar address.
    pub pulsar: String,
}

impl NodeLayout {
    /// Returns `host:port` of the Pulsar port.
    pub fn pulsar_address(&self) -> String {
        format!("{HOST}:{}", self.pulsar)
    }

    /// Returns `host:port` of the Kafka port.
    pub fn kafka_address(&self) -> String {
        format!("{HOST}:{}", self.kafka)
    }

    /// Returns `host:port` of the node-to-node port.
    pub fn rpc_address(&self) -> String {
        format!("{HOST}:{}", self.rpc)
    }

    /// Returns `http://host:port` of the HTTP port.
    pub fn http_url(&self) -> String {
        format!("http://{HOST}:{}", self.http)
    }

    /// Returns the path of the configuration file.
    pub fn file(&self) -> PathBuf {
        self.folder.join(FILE)
    }

    /// Returns the file that receives standard error.
    pub fn log(&self) -> PathBuf {
        self.folder.join("log")
    }

    /// Returns the data directory.
    pub fn data(&self) -> PathBuf {
        self.folder.join("data")
    }

    fn at(folder: &Path, number: usize, [rpc, pulsar, http, grpc, kafka]: Ports) -> Self {
        let folder = folder.join(format!("node-{number}"));
        Self { number, folder, rpc, pulsar, http, grpc, kafka }
    }
}

impl Layout {
    /// Returns the existing cluster in a directory, or the layout of a new one. Writes nothing.
    pub fn of_folder(folder: &Path, nodes: usize) -> Result<Self, ClusterError> {
        let mut found = Vec::new();
        while let Some(ports) = ports_of(&NodeLayout::at(folder, found.len() + 1, [0; 5]).file()) {
            found.push(NodeLayout::at(folder, found.len() + 1, ports));
        }
        if found.is_empty() {
            return Self::new(folder, nodes);
        }
        if found.len() != nodes {
            let path = folder.to_owned();
            return Err(ClusterError::OtherSize { path, found: found.len(), asked: nodes });
        }
        Ok(Self { nodes: found })
    }

    fn new(folder: &Path, nodes: usize) -> Result<Self, ClusterError> {
        let usual = |number: usize| {
            let offset = u16::try_from(number - 1).unwrap_or(u16::MAX);
            USUAL_PORTS.map(|port| port.saturating_add(offset))
        };
        let mut ports: Vec<u16> = (1..=nodes).flat_map(usual).collect();
        if ports.iter().any(|port| real::free_port(HOST, Some(*port)).is_err()) {
            ports = real::free_ports(HOST, ports.len()).map_err(ClusterError::io("a free port"))?;
        }
        let of_nodes = (1..).zip(ports.as_chunks().0);
        let nodes = of_nodes.map(|(number, ports)| NodeLayout::at(folder, number, *ports));
        Ok(Self { nodes: nodes.collect() })
    }

    /// Returns the quorum for this number of bookies, 3/3/2 if there are at least three.
    pub fn quorum(&self) -> Quorum {
        let copies = u32::try_from(self.nodes.len()).unwrap_or(3).min(3);
        Quorum { ensemble: copies, write: copies, ack: copies.min(2) }
    }

    /// Returns the nodes with the metadata role: a group of three, or a single one if there are
    /// fewer nodes.
    pub fn metadata_nodes(&self) -> impl Iterator<Item = &NodeLayout> {
        let members = if self.nodes.len() < GROUP { 1 } else { GROUP };
        self.nodes.iter().take(members)
    }

    /// Writes the configuration of every node. `reach` returns the advertised addresses; `more`
    /// contains further settings.
    pub fn write(
        &self,
        reach: impl Fn(&NodeLayout) -> Reach,
        more: &Table,
    ) -> Result<(), ClusterError> {
        for node in &self.nodes {
            let mut table = self.table(node, &reach);
            for (section, keys) in more {
                match (table.get_mut(section), keys) {
                    (Some(Value::Table(known)), Value::Table(keys)) => known.extend(keys.clone()),
                    _ => drop(table.insert(section.clone(), keys.clone())),
                }
            }
            let what = node.file().display().to_string();
            std::fs::create_dir_all(&node.folder).map_err(ClusterError::io(what.clone()))?;
            let text = format!("# Written by seawall; the ports are kept.\n{table}");
            std::fs::write(node.file(), text).map_err(ClusterError::io(what))?;
        }
        Ok(())
    }

    /// Returns the settings that place a node in this cluster.
    pub fn table(&self, node: &NodeLayout, reach: &impl Fn(&NodeLayout) -> Reach) -> Table {
        let text = |text: &str| Value::String(text.to_owned());
        let section = |keys: Vec<(&str, Value)>| {
            let keys = keys.into_iter().map(|(key, value)| (key.to_owned(), value));
            Value::Table(keys.collect())
        };
        let number = |number: u32| Value::Integer(i64::from(number));
        let port = |port: u16| number(u32::from(port));
        let Reach { rpc, pulsar } = reach(node);
        let quorum = self.quorum();
        let has_metadata = self.metadata_nodes().any(|one| one.number == node.number);
        let roles = ["metadata", "bookie", "broker"].into_iter();
        let roles = roles.filter(|role| has_metadata || *role != "metadata").map(text).collect();
        let addresses = self.metadata_nodes().map(|one| Value::String(reach(one).rpc)).collect();
        let mut metadata = vec![("addresses", Value::Array(addresses))];
        if has_metadata && self.nodes.len() >= GROUP {
            let founder =
                |one: &NodeLayout| Value::String(format!("{}@{}", one.number, reach(one).rpc));
            let founders = self.metadata_nodes().map(founder).collect();
            metadata.push(("member", Value::Integer(node.number as i64)));
            metadata.push(("founders", Value::Array(founders)));
        }
        let mut table = Table::new();
        for (key, value) in [
            ("data", Value::String(node.data().display().to_string())),
            ("roles", Value::Array(roles)),
            (
                "rpc",
                section(vec![
                    ("host", text(HOST)),
                    ("port", port(node.rpc)),
                    ("advertised", Value::String(rpc)),
                ]),
            ),
            (
                "pulsar",
                section(vec![
                    ("host", text(HOST)),
                    ("port", port(node.pulsar)),
                    ("advertised", Value::String(pulsar)),
                ]),
            ),
            (
                "http",
                section(vec![
                    ("host", text(HOST)),
                    ("port", port(node.http)),
                    ("advertised", Value::String(format!("{HOST}:{}", node.http))),
                ]),
            ),
            ("grpc", section(vec![("host", text(HOST)), ("port", port(node.grpc))])),
            ("kafka", section(vec![("host", text(HOST)), ("port", port(node.kafka))])),
            ("metadata", section(metadata)),
            (
                "replication",
                section(vec![
                    ("ensemble", number(quorum.ensemble)),
                    ("write_quorum", number(quorum.write)),
                    ("ack_quorum", number(quorum.ack)),
                ]),
            ),
        ] {
            table.insert(key.to_owned(), value);
        }
        table
    }
}

/// Returns the ports in a node's configuration, or `None` if the file does not exist.
fn ports_of(file: &Path) -> Option<Ports> {
    let table: Table = std::fs::read_to_string(file).ok()?.parse().ok()?;
    let port = |section: &str| -> Option<u16> {
        let port = table.get(section)?.get("port")?.as_integer()?;
        u16::try_from(port).ok()
    };
    // Older versions wrote no Kafka port.
    let kafka = port("kafka").or_else(|| real::free_port(HOST, None).ok())?;
    Some([port("rpc")?, port("pulsar")?, port("http")?, port("grpc")?, kafka])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn direct(node: &NodeLayout) -> Reach {
        Reach { rpc: node.rpc_address(), pulsar: node.pulsar_address() }
    }

    #[test]
    fn a_cluster_keeps_its_ports_and_its_size() {
        let name = format!("seawall-layout-{}", real::own_process());
        let folder = std::env::temp_dir().join(name);
        let layout = Layout::of_folder(&folder, 3).unwrap();
        layout.write(direct, &Table::new()).unwrap();
        let again = Layout::of_folder(&folder, 3).unwrap();
        let ports = |layout: &Layout| -> Vec<Ports> {
            layout
                .nodes
                .iter()
                .map(|node| [node.rpc, node.pulsar, node.http, node.grpc, node.kafka])
                .collect()
        };
        assert_eq!(ports(&layout), ports(&again));
        let other = Layout::of_folder(&folder, 2).unwrap_err();
        assert!(matches!(other, ClusterError::OtherSize { found: 3, asked: 2, .. }));
        std::fs::remove_dir_all(folder).unwrap();
    }
}
