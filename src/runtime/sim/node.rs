//! A simulated node: its state across restarts, and faults that affect the whole node.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::clock::ClockFace;
use super::disk::SimDisk;
use super::index::SimIndexes;
use super::keyed::{KeyedRandom, below, keyed};
use super::network::SimNetwork;
use super::recorder::{Happening, Note};
use super::shared::{NodeState, Shared, WALL_ORIGIN};
use super::tape::DecisionKind;
use super::tasks::SimTasks;
use super::timers::SimClock;
use super::trace::EventKind;
use crate::runtime::{Clock, Disk, Network, Random, Runtime, Task, Tasks};

impl NodeState {
    /// Ends the process abruptly: tasks are dropped, handles fail, locks are released and unflushed
    /// index changes may be lost. With `PowerLoss`, unsynced writes and names may be lost too.
    pub(super) fn stop(&self, shared: &Shared, how: EventKind) {
        let start = self.running.swap(0, Ordering::Relaxed);
        if start != 0 {
            let runtime = {
                let mut life = self.life.lock();
                life.paused = false;
                life.runtime.take()
            };
            drop(runtime);
            shared.madsim.kill(self.madsim);
            shared.node_down(self.id);
            shared.event(how, [u64::from(self.id), start, 0]);
            let what = match how {
                EventKind::PowerLoss => Happening::PowerLoss,
                _ => Happening::Crash,
            };
            let down =
                shared.recorder().note(|| Note::from(what).on(self.id).facts([start as i64, 0, 0]));
            self.life.lock().went_down = down;
            self.indexes.lock().crash(shared);
        }
        let mut disk = self.disk.lock();
        disk.process_ended();
        if how == EventKind::PowerLoss {
            disk.power_loss(shared);
        }
    }
}

/// A handle to a node. Cheap to clone. Faults return `false` if they are masked or not applicable.
#[derive(Clone)]
pub struct SimNode {
    pub(super) shared: Arc<Shared>,
    pub(super) state: Arc<NodeState>,
}

impl SimNode {
    /// Returns the node's number in order of creation, from 1. The tape uses this number.
    pub fn id(&self) -> u32 {
        self.state.id
    }

    pub fn name(&self) -> &str {
        &self.state.name
    }

    /// Returns the host part of the node's addresses.
    pub fn host(&self) -> &str {
        &self.state.host
    }

    /// Returns whether the process is running, possibly paused.
    pub fn is_running(&self) -> bool {
        self.state.is_running()
    }

    /// Returns the number of starts.
    pub fn starts(&self) -> u64 {
        self.state.life.lock().starts
    }

    /// Returns the runtime of the running start. Starts the process if it is down.
    pub fn runtime(&self) -> Runtime {
        if self.is_running()
            && let Some(runtime) = self.state.life.lock().runtime.clone()
        {
            return runtime;
        }
        let (shared, node) = (&self.shared, &self.state);
        shared.madsim.restart(node.madsim);
        let handle = shared.madsim.get_node(node.madsim).expect("the node was created");
        let (start, went_down) = {
            let mut life = node.life.lock();
            life.starts += 1;
            life.paused = false;
            (life.starts, life.went_down)
        };
        let origin = below(keyed(&[shared.seed(), 4, u64::from(node.id), start]), 1 << 40);
        node.clock.lock().restart(origin, shared.now());
        node.running.store(start, Ordering::Relaxed);
        shared.event(EventKind::Start, [u64::from(node.id), start, 0]);
        shared.recorder().note(|| {
            let note = Note::from(Happening::Start).on(node.id).because(went_down);
            note.facts([start as i64, 0, 0])
        });
        let random = KeyedRandom { seed: shared.seed.clone(), node: u64::from(node.id), start };
        let (shared, node) = (Arc::clone(shared), Arc::clone(node));
        let disk = SimDisk { shared: Arc::clone(&shared), node: Arc::clone(&node), start };
        let indexes = SimIndexes { shared: Arc::clone(&shared), node: Arc::clone(&node), start };
        let network = SimNetwork { shared: Arc::clone(&shared), node: Arc::clone(&node), start };
        let clock = SimClock { shared: Arc::clone(&shared), node: Arc::clone(&node) };
        let tasks = SimTasks { shared: Arc::clone(&shared), node, start, handle };
        let runtime = Runtime {
            clock: Clock::new(Arc::new(clock)),
            tasks: Tasks::new(Arc::new(tasks)),
            network: Network::new(Arc::new(network)),
            disk: Disk::new(Arc::new(disk)),
            indexes: Arc::new(indexes),
            random: Random::new(Arc::new(random)),
            reloads: Default::default(),
        };
        self.state.life.lock().runtime = Some(runtime.clone());
        shared.unblock();
        runtime
    }

    /// Starts the process with this main task. Returns `false` and does nothing if it is already
    /// running.
    pub fn start<F, Fut>(&self, main: F) -> bool
    where
        F: FnOnce(Runtime) -> Fut,
        Fut: Future<Output = ()> + Send + 'static,
    {
        if self.is_running() {
            return false;
        }
        let runtime = self.runtime();
        let future = main(runtime.clone());
        runtime.tasks.detach("main", future);
        true
    }

    /// Runs a future in the node. Starts the process if it is down.
    pub fn spawn<F>(&self, name: &'static str, future: F) -> Task<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        self.runtime().tasks.spawn(name, future)
    }

    /// Records a decision of the fault plan about this node. Returns `false` if it is masked.
    pub(super) fn admit(&self, kind: DecisionKind, value: u64) -> bool {
        self.shared.admit_at(&mut self.state.life.lock().site, kind, value)
    }

    /// Returns whether an operator may send the node a request now. `number` identifies the
    /// request.
    pub fn admit_operation(&self, number: u64) -> bool {
        self.is_running() && self.admit(DecisionKind::Operation, number)
    }

    /// Kills the process. The page cache stays, so no write is lost. Peers are not notified.
    pub fn crash(&self) -> bool {
        if !self.is_running() || !self.admit(DecisionKind::Crash, 0) {
            return false;
        }
        self.state.stop(&self.shared, EventKind::Crash);
        true
    }

    /// Kills the process and lets the disk lose, keep or tear unsynced changes. A node that is
    /// already down loses its page cache.
    pub fn power_loss(&self) -> bool {
        if !self.admit(DecisionKind::PowerLoss, 0) {
            return false;
        }
        self.state.stop(&self.shared, EventKind::PowerLoss);
        true
    }

    /// Pauses all tasks until [`SimNode::resume`]. The node's network still accepts and buffers
    /// data.
    pub fn pause(&self) -> bool {
        if !self.is_running() || !self.admit(DecisionKind::Pause, 0) {
            return false;
        }
        self.state.life.lock().paused = true;
        self.shared.madsim.pause(self.state.madsim);
        self.shared.event(EventKind::Pause, [u64::from(self.id()), 0, 0]);
        self.shared.recorder().note(|| Note::from(Happening::Pause).on(self.id()));
        true
    }

    /// Continues a paused node.
    pub fn resume(&self) {
        if std::mem::take(&mut self.state.life.lock().paused) {
            self.shared.madsim.resume(self.state.madsim);
            self.shared.event(EventKind::Resume, [u64::from(self.id()), 0, 0]);
            self.shared.recorder().note(|| Note::from(Happening::Resume).on(self.id()));
        }
    }

    /// Deletes the disk and the indexes of a stopped node.
    pub fn wipe_disk(&self) -> bool {
        if self.is_running() || !self.admit(DecisionKind::WipeDisk, 0) {
            return false;
        }
        self.state.disk.lock().wipe();
        self.state.indexes.lock().wipe();
        self.shared.event(EventKind::DiskFault, [u64::from(self.id()), 0, 0]);
        self.shared.recorder().note(|| Note::from(Happening::Wiped).on(self.id()));
        true
    }

    /// Exchanges the disks, including the indexes, of two stopped nodes.
    pub fn swap_disks(&self, other: &Self) -> bool {
        let apply = self.id() != other.id() && !self.is_running() && !other.is_running();
        if !apply || !self.admit(DecisionKind::SwapDisks, u64::from(other.id())) {
            return false;
        }
        self.state.disk.lock().swap(&mut other.state.disk.lock());
        self.state.indexes.lock().swap(&mut other.state.indexes.lock());
        let facts = [u64::from(self.id()), u64::from(other.id()), 3];
        self.shared.event(EventKind::DiskFault, facts);
        self.shared.recorder().note(|| {
            Note::from(Happening::Swapped).on(self.id()).facts([i64::from(other.id()), 0, 0])
        });
        true
    }

    /// Sets the drift of a clock in parts per million, above -1,000,000. With 0 the drift ends, but
    /// the clock keeps its error.
    pub fn set_clock_drift(&self, face: ClockFace, ppm: i64) -> bool {
        if ppm != 0 && !self.admit(DecisionKind::ClockDrift, ppm as u64) {
            return false;
        }
        self.change_clock(face, Some(ppm.max(-999_999)), None);
        true
    }

    /// Freezes a clock, or lets it continue from its current reading.
    pub fn freeze_clock(&self, face: ClockFace, frozen: bool) -> bool {
        if frozen && !self.admit(DecisionKind::ClockFreeze, 0) {
            return false;
        }
        self.change_clock(face, None, Some(frozen));
        true
    }

    /// Returns the nanoseconds by which the wall clock is ahead; negative if it is behind.
    pub fn wall_clock_error(&self) -> i64 {
        let now = self.shared.now();
        (self.state.clock.lock().wall.read(now) as i64).saturating_sub((WALL_ORIGIN + now) as i64)
    }

    /// Moves the wall clock forward or back.
    pub fn step_wall_clock(&self, milliseconds: i64) -> bool {
        if !self.admit(DecisionKind::ClockStep, milliseconds as u64) {
            return false;
        }
        let now = self.shared.now();
        self.state.clock.lock().wall.step(now, milliseconds.saturating_mul(1_000_000));
        self.shared.event(EventKind::Clock, [u64::from(self.id()), milliseconds as u64, 0]);
        self.shared.recorder().note(|| {
            let text = format!("the wall clock jumped by {milliseconds} ms");
            Note::from(Happening::ClockWrong).on(self.id()).text(text)
        });
        true
    }

    /// Corrects the wall clock: virtual time without drift, not frozen.
    pub fn correct_wall_clock(&self) {
        self.change_clock(ClockFace::Wall, Some(0), Some(false));
        let now = self.shared.now();
        let mut clock = self.state.clock.lock();
        let error = clock.wall.read(now) as i64 - (WALL_ORIGIN + now) as i64;
        clock.wall.step(now, -error);
    }

    fn record_clock(&self, face: ClockFace, drift_ppm: Option<i64>, frozen: Option<bool>) {
        let face = match face {
            ClockFace::Monotonic => "the monotonic clock",
            ClockFace::Wall => "the wall clock",
        };
        self.shared.recorder().note(|| {
            match (drift_ppm.unwrap_or(0), frozen) {
                (0, Some(true)) => {
                    Note::from(Happening::ClockWrong).text(format!("{face} stands still"))
                }
                (0, _) => Note::from(Happening::ClockRight).text(face),
                (ppm, _) => {
                    Note::from(Happening::ClockWrong).text(format!("{face} drifts by {ppm} ppm"))
                }
            }
            .on(self.id())
        });
    }

    fn change_clock(&self, face: ClockFace, drift_ppm: Option<i64>, frozen: Option<bool>) {
        let now = self.shared.now();
        {
            let mut clock = self.state.clock.lock();
            let face = match face {
                ClockFace::Monotonic => &mut clock.monotonic,
                ClockFace::Wall => &mut clock.wall,
            };
            face.change(now, drift_ppm, frozen);
        }
        self.record_clock(face, drift_ppm, frozen);
        let facts = [u64::from(self.id()), face as u64, drift_ppm.unwrap_or(0) as u64];
        self.shared.event(EventKind::Clock, facts);
        self.state.replan_timers(&self.shared);
    }

    /// Waits in virtual time. For the fault plan.
    pub async fn wait(&self, duration: Duration) {
        let nanos = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX / 2);
        super::agenda::delay(&self.shared, nanos).await;
    }
}
