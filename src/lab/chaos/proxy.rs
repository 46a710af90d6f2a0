//! TCP proxies in front of the ports through which other nodes and clients reach a node. A link can
//! be held in either direction (data is kept while connections stay open, as with lost packets),
//! delayed, or reset.

use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::fault_plan::Party;
use crate::runtime::real::{connection_owner, own_process};
use crate::runtime::{Accepted, Listener, Runtime, Watched};

/// Maximum bytes forwarded at once.
const CHUNK_BYTES: usize = 32 * 1024;
/// Pause after a failed accept.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// Time limit for connecting to the node behind the proxy.
const CONNECT_LIMIT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LinkState {
    /// Holds data sent to the node.
    pub(super) holds_forth: bool,
    /// Holds data sent by the node.
    pub(super) holds_back: bool,
    /// Delay of each chunk.
    pub(super) delay: Duration,
    /// Connections of an earlier generation are closed.
    generation: u64,
}

/// The state of all links, and the nodes' process ids.
pub(super) struct Links {
    links: Watched<BTreeMap<(Party, usize), LinkState>>,
    processes: Mutex<BTreeMap<u32, usize>>,
    nodes: usize,
}

impl Links {
    /// Creates the links of a cluster, all of them working.
    pub(super) fn new(nodes: usize) -> Arc<Self> {
        Arc::new(Self { links: Watched::default(), processes: Mutex::default(), nodes })
    }

    fn locked_processes(&self) -> MutexGuard<'_, BTreeMap<u32, usize>> {
        self.processes.lock()
    }

    /// Records the process id of a node.
    pub(super) fn runs_as(&self, node: usize, process: u32) {
        let mut processes = self.locked_processes();
        processes.retain(|_, other| *other != node);
        processes.insert(process, node);
    }

    pub(super) fn change(&self, from: Party, to: usize, change: impl FnOnce(&mut LinkState)) {
        self.links.update(|links| change(links.entry((from, to)).or_default()));
    }

    /// Returns everything that opens connections.
    pub(super) fn parties(&self) -> impl Iterator<Item = Party> + use<> {
        (1..=self.nodes).map(Party::Node).chain([Party::Clients])
    }

    /// Closes all connections to a node.
    pub(super) fn reset(&self, to: usize) {
        for from in self.parties() {
            self.change(from, to, |link| link.generation += 1);
        }
    }

    /// Makes all links work again.
    pub(super) fn heal_all(&self) {
        self.links.update(|links| {
            for link in links.values_mut() {
                *link = LinkState { generation: link.generation, ..LinkState::default() };
            }
        });
    }

    fn state(&self, from: Party, to: usize) -> LinkState {
        self.links.read(|links| links.get(&(from, to)).copied()).unwrap_or_default()
    }

    /// Waits until the link fulfils a condition and returns its state then.
    async fn wait_until(
        &self,
        from: Party,
        to: usize,
        condition: impl Fn(&LinkState) -> bool,
    ) -> LinkState {
        let state = |links: &mut BTreeMap<_, LinkState>| {
            Some(links.get(&(from, to)).copied().unwrap_or_default()).filter(&condition)
        };
        self.links.wait_until(state).await
    }

    /// Returns which end opened the connection from `peer` to the proxy's `port`.
    fn party_of(&self, peer: &str, port: u16) -> Party {
        let from = peer.rsplit(':').next().and_then(|text| text.parse().ok()).unwrap_or(0);
        let processes: Vec<u32> =
            self.locked_processes().keys().copied().filter(|id| *id != own_process()).collect();
        let owner = connection_owner(from, port, &processes);
        let node = owner.and_then(|process| self.locked_processes().get(&process).copied());
        node.map_or(Party::Clients, Party::Node)
    }
}

/// Starts a proxy in front of a node's port and returns its address. The proxy runs until the
/// process ends.
pub(super) async fn start_proxy(
    runtime: &Runtime,
    links: &Arc<Links>,
    host: &str,
    node: usize,
    target: String,
) -> std::io::Result<String> {
    let listener = runtime.network.listen(&format!("{host}:0")).await?;
    let address = listener.local_address();
    let port = address.rsplit(':').next().and_then(|text| text.parse().ok()).unwrap_or(0);
    let place = Place { runtime: runtime.clone(), links: Arc::clone(links), node, port, target };
    runtime.tasks.detach("chaos proxy", accept(place, listener));
    Ok(address)
}

#[derive(Clone)]
struct Place {
    runtime: Runtime,
    links: Arc<Links>,
    node: usize,
    port: u16,
    target: String,
}

async fn accept(place: Place, listener: Listener) {
    loop {
        match listener.accept().await {
            Ok(accepted) => {
                let carrying = carry(place.clone(), accepted);
                place.runtime.tasks.detach("chaos connection", carrying);
            }
            Err(error) => {
                tracing::warn!(%error, "proxy failed to accept a connection");
                place.runtime.clock.sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn carry(place: Place, accepted: Accepted) {
    let from = place.links.party_of(&accepted.peer, place.port);
    let generation = place.links.state(from, place.node).generation;
    let connecting = place.runtime.network.connect(&place.target);
    let Ok(Ok(there)) = place.runtime.clock.timeout(CONNECT_LIMIT, connecting).await else {
        return;
    };
    let (here_read, here_write) = tokio::io::split(accepted.stream);
    let (there_read, there_write) = tokio::io::split(there);
    let forth = pump(&place, from, here_read, there_write, |link| link.holds_forth);
    let back = pump(&place, from, there_read, here_write, |link| link.holds_back);
    tokio::select! {
        biased;
        () = broken(&place, from, generation) => {}
        () = async { futures_util::join!(forth, back); } => {}
    }
}

/// Completes when connections of this generation must be closed.
async fn broken(place: &Place, from: Party, generation: u64) {
    place.links.wait_until(from, place.node, |link| link.generation != generation).await;
}

/// Forwards one direction until its end. Data read while the link is held is forwarded later.
async fn pump(
    place: &Place,
    from: Party,
    mut source: impl AsyncRead + Unpin,
    mut sink: impl AsyncWrite + Unpin,
    holds: impl Fn(&LinkState) -> bool,
) {
    let mut buffer = vec![0; CHUNK_BYTES];
    loop {
        let read = source.read(&mut buffer).await.unwrap_or(0);
        let link = place.links.wait_until(from, place.node, |link| !holds(link)).await;
        if !link.delay.is_zero() {
            place.runtime.clock.sleep(link.delay).await;
        }
        if read == 0 {
            // The other direction may still be open.
            let _ = sink.shutdown().await;
            return;
        }
        if sink.write_all(&buffer[..read]).await.is_err() {
            return;
        }
    }
}
