//! The open connections of one port: accepting, limits and closing.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::future::Future;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::Notify;

use super::PEER_SHARE;
use super::budget::{Charge, ReceiveBudget};
use crate::domain::WallTime;
use crate::runtime::{Accepted, Listener, Mutex, Runtime, Shutdown, ShutdownSignal};
use crate::{invariant, reached};

/// The pause after a failed accept, so that a lack of file descriptors does not cause a busy loop.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The time that connections have to end after a stop.
const CLOSE_LIMIT: Duration = Duration::from_secs(5);

/// The importance of a connection. At the limit of connections the lowest use is closed first, and
/// within it the connection that has had this use for the longest time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Use {
    /// The client has not completed a handshake or request yet.
    New,
    /// The client can reconnect without noticing: no request is running and nothing is open.
    Idle,
    /// The connection is never closed for another one.
    Active,
}

/// The connections of one port. Clones share them.
#[derive(Clone)]
pub struct Connections(Arc<Shared>);

struct Shared {
    protocol: &'static str,
    runtime: Runtime,
    connections_max: usize,
    budget: ReceiveBudget,
    state: Mutex<State>,
    ended: Notify,
    created: AtomicU64,
    refused: AtomicU64,
    protocol_errors: AtomicU64,
}

#[derive(Default)]
struct State {
    next: u64,
    open: BTreeMap<u64, Entry>,
    /// Connections by host and in total that may be closed for a new one: (use, order, number).
    replaceable: BTreeSet<(Use, u64, u64)>,
    hosts: BTreeMap<Arc<str>, Host>,
    /// Connections that have not ended yet, including those that were closed for others.
    unfinished: usize,
}

#[derive(Default)]
struct Host {
    open: usize,
    replaceable: BTreeSet<(Use, u64, u64)>,
}

struct Entry {
    peer: Arc<Peer>,
    /// The current use, and a number that orders the changes of all connections.
    key: (Use, u64, u64),
}

/// An open connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionRow {
    /// Identifies the connection; never reused by its port.
    pub number: u64,
    /// The client's `host:port`.
    pub address: String,
    pub since: WallTime,
}

/// Counters of a port. All but `active` count since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConnectionCounts {
    pub active_connections: u64,
    pub connections_created: u64,
    pub connections_closed: u64,
    pub connections_refused: u64,
    /// Connections closed because the client violated the protocol.
    pub protocol_errors: u64,
}

/// The client's side of a connection, and the means to close it.
pub(super) struct Peer {
    address: String,
    /// The key of the client's share in limits: the address without port, for IPv6 the /64 network.
    pub(super) host: Arc<str>,
    since: WallTime,
    stop: Shutdown,
    protocol: &'static str,
}

fn warn_closed(protocol: &str, peer: &str, reason: &dyn Display) {
    tracing::warn!(protocol, peer, %reason, "connection closed or refused");
}

impl Peer {
    pub(super) fn close(&self, reason: &dyn Display) {
        warn_closed(self.protocol, &self.address, reason);
        self.stop.trigger();
    }
}

/// Returns the part of a `host:port` that identifies a client.
pub(super) fn host_of(address: &str) -> String {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    match host.trim_matches(['[', ']']).parse() {
        Ok(IpAddr::V6(address)) if address.to_ipv4_mapped().is_none() => {
            Ipv6Addr::from_bits(address.to_bits() & !u128::from(u64::MAX)).to_string()
        }
        _ => host.to_owned(),
    }
}

impl State {
    fn set_use(&mut self, number: u64, usage: Use) {
        let Some(entry) = self.open.get_mut(&number) else { return };
        if entry.key.0 == usage {
            return;
        }
        self.next += 1;
        let before = std::mem::replace(&mut entry.key, (usage, self.next, number));
        let (after, host) = (entry.key, Arc::clone(&entry.peer.host));
        let host = &mut self.hosts.entry(host).or_default().replaceable;
        for set in [&mut self.replaceable, host] {
            set.remove(&before);
            if usage != Use::Active {
                set.insert(after);
            }
        }
    }

    fn remove(&mut self, number: u64) -> Option<Arc<Peer>> {
        let Entry { peer, key } = self.open.remove(&number)?;
        self.replaceable.remove(&key);
        if let Some(host) = self.hosts.get_mut(&peer.host) {
            host.replaceable.remove(&key);
            host.open -= 1;
            if host.open == 0 {
                self.hosts.remove(&peer.host);
            }
        }
        Some(peer)
    }

    /// Makes room for a connection. Returns the connection to close for it, or an error if every
    /// connection is in use.
    fn make_room(
        &mut self,
        host: &Arc<str>,
        connections_max: usize,
    ) -> Result<Option<Arc<Peer>>, ()> {
        let own = self.hosts.get(host);
        let candidates = match own {
            Some(own) if own.open >= connections_max.div_ceil(PEER_SHARE) => &own.replaceable,
            _ if self.open.len() >= connections_max => &self.replaceable,
            _ => return Ok(None),
        };
        let (_, _, number) = *candidates.first().ok_or(())?;
        Ok(self.remove(number))
    }
}

impl Connections {
    pub fn new(
        protocol: &'static str,
        runtime: &Runtime,
        connections_max: usize,
        budget: ReceiveBudget,
    ) -> Self {
        Self(Arc::new(Shared {
            protocol,
            runtime: runtime.clone(),
            connections_max: connections_max.max(1),
            budget,
            state: Mutex::default(),
            ended: Notify::new(),
            created: AtomicU64::new(0),
            refused: AtomicU64::new(0),
            protocol_errors: AtomicU64::new(0),
        }))
    }

    /// Accepts connections until `stop` and runs `serve` for each in a task of its own. Then stops
    /// them and returns when they have ended, at the latest after [`CLOSE_LIMIT`].
    pub async fn serve<S, F>(&self, listener: Listener, stop: ShutdownSignal, serve: S)
    where
        S: Fn(Accepted, Arc<OpenConnection>) -> F,
        F: Future<Output = ()> + Send + 'static,
    {
        let Runtime { clock, tasks, .. } = &self.0.runtime;
        loop {
            let accepted = tokio::select! {
                biased;
                () = stop.triggered() => break,
                accepted = listener.accept() => accepted,
            };
            match accepted {
                Ok(accepted) => {
                    if let Some(open) = self.admit(&accepted.peer) {
                        tasks.spawn(self.0.protocol, serve(accepted, open));
                    }
                }
                Err(error) => {
                    reached!("connection: accept failed");
                    tracing::warn!(protocol = self.0.protocol, %error, "cannot accept connections");
                    clock.sleep(ACCEPT_PAUSE).await;
                }
            }
        }
        drop(listener);
        self.close_all();
        // Connections that exceed the limit end by themselves.
        let _ = clock.timeout(CLOSE_LIMIT, self.all_ended()).await;
    }

    /// Closes the connections that are open now.
    pub fn close_all(&self) {
        let open: Vec<_> = {
            let state = self.0.state.lock();
            state.open.values().map(|entry| Arc::clone(&entry.peer)).collect()
        };
        for peer in open {
            peer.stop.trigger();
        }
    }

    async fn all_ended(&self) {
        while self.0.state.lock().unfinished > 0 {
            self.0.ended.notified().await;
        }
    }

    /// Registers a connection, closing another one at the limit. Returns `None` if it is refused.
    pub(super) fn admit(&self, address: &str) -> Option<Arc<OpenConnection>> {
        let Shared { runtime, connections_max, protocol, state, .. } = &*self.0;
        let host: Arc<str> = host_of(address).into();
        let mut state = state.lock();
        // Closed connections may take a moment to end. Their number is bounded, too.
        let room = match state.unfinished < connections_max * 2 {
            true => state.make_room(&host, *connections_max),
            false => Err(()),
        };
        let Ok(replaced) = room else {
            drop(state);
            reached!("connection: refused at the limit");
            self.0.refused.fetch_add(1, Ordering::Relaxed);
            warn_closed(protocol, address, &"too many connections");
            return None;
        };
        let peer = Arc::new(Peer {
            address: address.to_owned(),
            host: Arc::clone(&host),
            since: runtime.clock.wall(),
            stop: Shutdown::new(),
            protocol,
        });
        state.next += 1;
        let number = state.next;
        let key = (Use::New, number, number);
        state.open.insert(number, Entry { peer: Arc::clone(&peer), key });
        state.replaceable.insert(key);
        state.unfinished += 1;
        let host = state.hosts.entry(host).or_default();
        host.open += 1;
        host.replaceable.insert(key);
        drop(state);
        if let Some(replaced) = replaced {
            reached!("connection: closed for a new one at the limit");
            replaced.close(&"too many connections, and nothing depends on this one");
        }
        self.0.created.fetch_add(1, Ordering::Relaxed);
        Some(Arc::new(OpenConnection { connections: self.clone(), number, peer }))
    }

    /// Returns the open connections, oldest first.
    pub fn list(&self) -> Vec<ConnectionRow> {
        let state = self.0.state.lock();
        let row = |(number, entry): (&u64, &Entry)| ConnectionRow {
            number: *number,
            address: entry.peer.address.clone(),
            since: entry.peer.since,
        };
        state.open.iter().map(row).collect()
    }

    /// Closes a connection by its number. Returns false if it is not open.
    pub fn close(&self, number: u64) -> bool {
        let state = self.0.state.lock();
        let peer = state.open.get(&number).map(|entry| Arc::clone(&entry.peer));
        drop(state);
        if let Some(peer) = &peer {
            tracing::info!(peer = peer.address, "connection closed by an operator");
            peer.stop.trigger();
        }
        peer.is_some()
    }

    #[cfg(test)]
    pub(super) fn budget(&self) -> &ReceiveBudget {
        &self.0.budget
    }

    /// Returns the number of open connections.
    pub fn active(&self) -> u64 {
        self.0.state.lock().open.len() as u64
    }

    pub fn read(&self) -> ConnectionCounts {
        let (active, created) = (self.active(), self.0.created.load(Ordering::Relaxed));
        ConnectionCounts {
            active_connections: active,
            connections_created: created,
            connections_closed: created.saturating_sub(active),
            connections_refused: self.0.refused.load(Ordering::Relaxed),
            protocol_errors: self.0.protocol_errors.load(Ordering::Relaxed),
        }
    }
}

/// An entry in the table of connections, removed when dropped.
pub struct OpenConnection {
    connections: Connections,
    number: u64,
    peer: Arc<Peer>,
}

impl OpenConnection {
    /// Returns its number in the table, which is never reused.
    pub const fn number(&self) -> u64 {
        self.number
    }

    /// Returns the client's `host:port`.
    pub fn address(&self) -> &str {
        &self.peer.address
    }

    /// Returns the signal that ends the connection.
    pub fn stop(&self) -> &Shutdown {
        &self.peer.stop
    }

    pub fn set_use(&self, usage: Use) {
        self.connections.0.state.lock().set_use(self.number, usage);
    }

    /// Returns a charge of this connection on the receive budget.
    pub fn charge(&self) -> Charge {
        self.connections.0.budget.charge(&self.peer)
    }

    /// Counts and logs that the client violated the protocol.
    pub fn protocol_error(&self, reason: &dyn Display) {
        self.connections.0.protocol_errors.fetch_add(1, Ordering::Relaxed);
        warn_closed(self.peer.protocol, &self.peer.address, reason);
    }
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        let mut state = self.connections.0.state.lock();
        state.remove(self.number);
        invariant!(state.unfinished > 0, "more connections end than began");
        state.unfinished -= 1;
        drop(state);
        self.connections.0.ended.notify_one();
    }
}
