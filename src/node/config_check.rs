//! Checks that the settings of a node fit together. The bounds of a single setting stand next to
//! it.

use std::fmt::Display;
use std::path::Path;

use super::NodeConfig;
use super::config::{Role, is_address, parse_founder};
use crate::bookie::{JOURNAL_DIRECTORIES_MAX, LEDGER_DIRECTORIES_MAX};
use crate::runtime::{is_any_host, is_loopback};
use crate::settings::Refusal;

/// A value that does not fit the other settings.
#[derive(Clone, Debug)]
pub struct Conflict {
    pub key: String,
    /// The value, or the element of a list, as it is written in the configuration file.
    pub value: String,
    pub refusal: Refusal,
}

impl NodeConfig {
    /// Returns all conflicts. `is_default` returns whether a setting was not configured.
    pub fn conflicts(&self, is_default: &dyn Fn(&str) -> bool) -> Vec<Conflict> {
        let mut check = Check { config: self, conflicts: Vec::new() };
        check.addresses(is_default);
        check.access();
        check.ports();
        check.directories();
        check.sizes();
        check.replication();
        check.cluster();
        check.conflicts
    }
}

struct Check<'a> {
    config: &'a NodeConfig,
    conflicts: Vec<Conflict>,
}

impl Check<'_> {
    fn conflict(
        &mut self,
        key: impl Into<String>,
        value: &dyn Display,
        reason: &str,
        allowed: &str,
    ) {
        let refusal = Refusal::new(reason, allowed);
        self.conflicts.push(Conflict { key: key.into(), value: value.to_string(), refusal });
    }

    /// Checks that other machines can connect if an address is advertised to them.
    fn addresses(&mut self, is_default: &dyn Fn(&str) -> bool) {
        for (section, endpoint) in self.config.endpoints() {
            let Some(address) = endpoint.advertised().filter(|address| !is_loopback(address))
            else {
                continue;
            };
            if is_default("listen") && is_default(&format!("{section}.host")) {
                let reason =
                    format!("other machines cannot connect to {section}.advertised, {address}");
                let allowed = "0.0.0.0 or an address of this machine; 127.0.0.1 must be set explicitly if a \
                               proxy on this machine forwards to it";
                self.conflict("listen", &quoted(&self.config.listen), &reason, allowed);
                return;
            }
        }
    }

    /// Checks that other machines cannot connect to a node without access control by mistake.
    fn access(&mut self) {
        let access = &self.config.access;
        let exposed = self.config.exposed_addresses();
        if let Some(address) = exposed.first().filter(|_| !access.enabled && !access.open) {
            let reason =
                format!("everyone who can connect to {address} could read and delete all data");
            let allowed = "true; or set access.open to true if the network keeps others out";
            self.conflict("access.enabled", &access.enabled, &reason, allowed);
        }
        let is_clustered = !self.config.is_standalone();
        let rpc = self.config.address(&self.config.rpc);
        if access.enabled
            && is_clustered
            && !is_loopback(&rpc)
            && !self.config.nodes.is_enabled()
            && !access.open
        {
            let reason = format!("everyone who can connect to {rpc} could write to any ledger");
            let allowed = "a certificate by `seawall certificates node`; or set access.open to true if the network \
                           keeps others out";
            self.conflict("nodes.certificate", &"\"\"", &reason, allowed);
        }
        let has_keys = !access.token_keys.as_os_str().is_empty();
        let has_login =
            has_keys || !access.issuers.is_empty() || !access.password_file.as_os_str().is_empty();
        if access.enabled && !has_login {
            let reason = "nobody could log in";
            let allowed =
                "a file or folder with keys; or set access.issuers or access.password_file";
            self.conflict("access.token_keys", &"\"\"", reason, allowed);
        }
    }

    fn ports(&mut self) {
        let mut taken: Vec<(&str, String)> = Vec::new();
        for (section, endpoint) in self.config.endpoints() {
            // The usual Kafka port gives way.
            if endpoint.port == 0
                || (section, endpoint.port) == ("kafka", NodeConfig::default().kafka.port)
            {
                continue;
            }
            let address = self.config.address(endpoint);
            if let Some((other, _)) = taken.iter().find(|(_, other)| *other == address) {
                let reason = format!("{other}.port is the same");
                let allowed = "another port, or 0 for a free port";
                self.conflict(format!("{section}.port"), &endpoint.port, &reason, allowed);
            }
            taken.push((section, address));
        }
        let tls = &self.config.tls;
        let is_kafka_chosen = tls.kafka_port != NodeConfig::default().tls.kafka_port;
        let ports = [
            ("pulsar_port", tls.pulsar_port),
            ("http_port", tls.http_port),
            ("grpc_port", tls.grpc_port),
            // Its default gives way if it is taken.
            ("kafka_port", if is_kafka_chosen { tls.kafka_port } else { 0 }),
        ];
        for (index, (name, port)) in ports.into_iter().enumerate() {
            let is_used = tls.is_enabled() && port > 0;
            let is_plain = taken.iter().any(|(_, address)| address.ends_with(&format!(":{port}")));
            if is_used && (is_plain || ports[..index].iter().any(|(_, other)| *other == port)) {
                let reason = "another port has the same number";
                self.conflict(format!("tls.{name}"), &port, reason, "another port, or 0 for none");
            }
        }
        let nodes = &self.config.nodes;
        for (key, path) in [("nodes.key", &nodes.key), ("nodes.authorities", &nodes.authorities)] {
            if nodes.is_enabled() && path.as_os_str().is_empty() {
                self.conflict(key, &"\"\"", "nodes.certificate is set", "a file");
            }
        }
        if tls.is_enabled() && tls.only && !self.config.is_standalone() {
            let reason = "the brokers of a cluster reach each other's plain ports";
            self.conflict("tls.only", &true, reason, "false");
        }
        if tls.is_enabled() && tls.client_certificate_required && !tls.only {
            let reason = "clients could use the ports without TLS";
            let allowed = "false, or set tls.only to true";
            self.conflict("tls.client_certificate_required", &true, reason, allowed);
        }
        if tls.is_enabled() && tls.key.as_os_str().is_empty() {
            let reason = "tls.certificate is set";
            self.conflict("tls.key", &"\"\"", reason, "the file with its private key");
        }
    }

    /// Checks that each directory is configured only once.
    fn directories(&mut self) {
        let bookie = &self.config.bookie;
        let journals =
            std::iter::once(&bookie.journal_directory).chain(&bookie.journal_directories);
        let journals: Vec<_> = journals.collect();
        for (key, list, single_key, single, most, others) in [
            (
                "bookie.journal_directories",
                &bookie.journal_directories,
                "bookie.journal_directory",
                &bookie.journal_directory,
                JOURNAL_DIRECTORIES_MAX,
                &[][..],
            ),
            (
                "bookie.ledger_directories",
                &bookie.ledger_directories,
                "bookie.ledger_directory",
                &bookie.ledger_directory,
                LEDGER_DIRECTORIES_MAX,
                &journals,
            ),
        ] {
            let path_text = |path: &Path| quoted(&path.to_string_lossy());
            if !list.is_empty() && !single.as_os_str().is_empty() {
                let reason = format!("{single_key} is set, too");
                let allowed = "one of the two; the first directory of the list takes the place of the single one";
                self.conflict(key, &list.len(), &reason, allowed);
            }
            if list.len() > most {
                self.conflict(key, &list.len(), "too many", &format!("{most} at most"));
            }
            let allowed = "a directory of its own, on a disk of its own";
            for (index, path) in list.iter().enumerate() {
                if path.as_os_str().is_empty() {
                    self.conflict(key, &path_text(path), "empty", allowed);
                } else if list[..index].contains(path) {
                    self.conflict(key, &path_text(path), "listed twice", allowed);
                } else if others.contains(&path) {
                    self.conflict(key, &path_text(path), "also a journal directory", allowed);
                }
            }
        }
        let single = &bookie.ledger_directory;
        if !single.as_os_str().is_empty() && journals.contains(&single) {
            let value = quoted(&single.to_string_lossy());
            let reason = "also a journal directory";
            self.conflict("bookie.ledger_directory", &value, reason, "a directory of its own");
        }
    }

    /// Checks that queues and files have room for the largest message.
    fn sizes(&mut self) {
        let NodeConfig { pulsar_frontend, bookie, ledger, .. } = self.config;
        let message = pulsar_frontend.message_bytes_max as u64;
        for (key, value) in [
            ("bookie.journal_queue_bytes", bookie.journal_queue_bytes as u64),
            ("bookie.write_cache_bytes", bookie.write_cache_bytes as u64),
            ("bookie.entry_log_bytes", bookie.entry_log_bytes),
            ("ledger.pending_bytes_max", ledger.pending_bytes_max as u64),
        ] {
            if value < message {
                let allowed = format!("at least pulsar.message_bytes_max, {message}");
                self.conflict(key, &value, "less than one message", &allowed);
            }
        }
        let group = bookie.journal_group_bytes as u64 + message;
        if bookie.journal_file_bytes < group {
            let reason = "less than bookie.journal_group_bytes and one message together";
            let (key, value) = ("bookie.journal_file_bytes", bookie.journal_file_bytes);
            self.conflict(key, &value, reason, &format!("at least {group}"));
        }
    }

    fn replication(&mut self) {
        let NodeConfig { replication, ledger, .. } = self.config;
        if ledger.racks_min > replication.write_quorum {
            let allowed = format!("1 to {}", replication.write_quorum);
            let reason = "more than replication.write_quorum";
            self.conflict("ledger.racks_min", &ledger.racks_min, reason, &allowed);
        }
        for (key, value, name, least) in [
            (
                "replication.ensemble",
                replication.ensemble,
                "replication.write_quorum",
                replication.write_quorum,
            ),
            (
                "replication.write_quorum",
                replication.write_quorum,
                "replication.ack_quorum",
                replication.ack_quorum,
            ),
        ] {
            if value < least {
                let allowed = format!("at least {name}, {least}");
                self.conflict(key, &value, &format!("less than {name}"), &allowed);
            }
        }
        if self.config.is_standalone() && replication.ensemble != 1 {
            let reason = "a standalone node has one bookie";
            let allowed = "1, or set roles";
            self.conflict("replication.ensemble", &replication.ensemble, reason, allowed);
        }
    }

    /// Checks what only a node of a cluster needs.
    fn cluster(&mut self) {
        let NodeConfig { roles, rpc, metadata, .. } = self.config;
        for address in &metadata.addresses {
            if !is_address(address) {
                let allowed = "host:port, the node-to-node port of a metadata node";
                self.conflict("metadata.addresses", &quoted(address), "not an address", allowed);
            }
        }
        if self.config.is_standalone() {
            return;
        }
        for (index, role) in roles.iter().enumerate() {
            if roles[..index].contains(role) {
                let role = format!("{role:?}").to_lowercase();
                let allowed = "each of metadata, bookie, broker at most once";
                self.conflict("roles", &role, "listed twice", allowed);
            }
        }
        let has_metadata = roles.contains(&Role::Metadata);
        self.metadata_group(has_metadata);
        if !has_metadata && metadata.addresses.is_empty() {
            let reason = "this node has no metadata role";
            let allowed = "host:port of at least one metadata node";
            self.conflict("metadata.addresses", &"[]", reason, allowed);
        }
        let is_wildcard = is_any_host(&self.config.address(rpc));
        if roles.contains(&Role::Bookie) && rpc.advertised.is_empty() && is_wildcard {
            let reason = "the port listens on all addresses, and other nodes need one of them";
            let allowed = "host:port at which other nodes reach this node, or set rpc.host";
            self.conflict("rpc.advertised", &"\"\"", reason, allowed);
        }
    }

    fn metadata_group(&mut self, has_metadata: bool) {
        let metadata = &self.config.metadata;
        let mut ids = Vec::new();
        for founder in &metadata.founders {
            let reason = match parse_founder(founder) {
                Some((id, _)) if ids.contains(&id) => "another founder has the same id",
                Some((id, address)) if is_address(&address) => {
                    ids.push(id);
                    continue;
                }
                _ => "not a member",
            };
            let allowed = "id@host:port, with different ids above 0";
            self.conflict("metadata.founders", &quoted(founder), reason, allowed);
        }
        let member = metadata.member;
        let key = "metadata.member";
        if member > 0 && !has_metadata {
            let reason = "only a node with the metadata role is a member";
            self.conflict(key, &member, reason, "0, or add the role");
        }
        if has_metadata && member == 0 && !ids.is_empty() {
            let reason = "this node would store metadata alone, outside the group";
            self.conflict(key, &member, reason, "its id among the founders");
        }
        if member > 0 && !ids.is_empty() && !ids.contains(&member) {
            let allowed = "one of their ids; a member that joins later has no founders";
            self.conflict(key, &member, "not among metadata.founders", allowed);
        }
        if member > 0 && ids.is_empty() && metadata.addresses.is_empty() {
            let reason = "a member that joins the group needs its address";
            let allowed = "host:port of at least one of its members";
            self.conflict("metadata.addresses", &"[]", reason, allowed);
        }
    }
}

fn quoted(text: &str) -> String {
    format!("{text:?}")
}
