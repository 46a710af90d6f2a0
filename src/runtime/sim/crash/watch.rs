//! Reports the crash points of a node and starts the node from one of the resulting states.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::{CrashEvent, CrashPoint, Surviving};
use crate::runtime::sim::node::SimNode;
use crate::runtime::sim::shared::{NodeState, Shared};
use crate::runtime::sim::trace::EventKind;

impl NodeState {
    /// Reports a crash point to the observer, if there is one. `path` is the path being synced.
    pub(in crate::runtime::sim) fn crash_point(
        &self,
        shared: &Shared,
        event: CrashEvent,
        path: &Path,
    ) {
        let Some(watch) = self.crash_watch.lock().clone() else { return };
        let kind = self.disk.lock().kind_of_sync(path);
        watch(event, kind, &|| self.moment(shared, event, path));
    }

    fn moment(&self, shared: &Shared, event: CrashEvent, path: &Path) -> CrashPoint {
        let disk = self.disk.lock().fork();
        let indexes = self.indexes.lock().fork();
        let at = Duration::from_nanos(shared.now());
        CrashPoint::new((event, path.to_owned()), at, disk, indexes)
    }
}

impl SimNode {
    /// Passes every future [`CrashPoint`] of the node to `takes`. It is called during an operation
    /// and must not use the node. The run is not changed otherwise.
    pub fn watch_crash_points(&self, takes: impl Fn(CrashPoint) + Send + Sync + 'static) {
        self.choose_crash_points(move |_, _, point| takes(point()));
    }

    /// Offers every future [`CrashPoint`] to `chooses`, which pays for a copy of the disk only if it
    /// wants one. The number is equal for points at the same step of the same work on files.
    pub fn choose_crash_points(
        &self,
        chooses: impl Fn(CrashEvent, u64, &dyn Fn() -> CrashPoint) + Send + Sync + 'static,
    ) {
        *self.state.crash_watch.lock() = Some(Arc::new(chooses));
    }

    /// Stops reporting crash points.
    pub fn watch_no_crash_points(&self) {
        *self.state.crash_watch.lock() = None;
    }

    /// Returns the current moment.
    pub fn crash_point(&self) -> CrashPoint {
        self.state.moment(&self.shared, CrashEvent::Asked, Path::new(""))
    }

    /// Reports the current moment to the observer, under a path chosen by the caller.
    pub fn ask_crash_point(&self, path: &Path) {
        self.state.crash_point(&self.shared, CrashEvent::Asked, path);
    }

    /// Replaces the disk and the indexes of a stopped node by the result of a power loss. Returns
    /// `false` and does nothing if the node is running.
    pub fn mount(&self, surviving: &Surviving) -> bool {
        if self.is_running() {
            return false;
        }
        self.state.disk.lock().mount(&surviving.disk);
        self.state.indexes.lock().mount(&surviving.indexes);
        self.shared.event(EventKind::DiskFault, [u64::from(self.id()), 0, 4]);
        true
    }
}
