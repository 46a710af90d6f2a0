//! Runs tests with many different interleavings of their threads. Production moves tasks between
//! threads at any instruction, the simulator only at an await; here they also switch at every lock
//! and atomic operation. Only for unit tests: their build replaces the types of [`super::lock`].

mod files;
mod network;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::Future;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::sync::atomic::{self, AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::{RwLockReadGuard, RwLockWriteGuard};
use shuttle::scheduler::RandomScheduler;
use tokio::sync::oneshot;

use super::{
    Clock, ClockSource, Disk, Network, Random, RandomSource, Runtime, TaskDriver, Tasks, mix, real,
};
use crate::domain::{Instant, WallTime};
use files::{Files, Indexes};
use network::Streams;

thread_local! {
    /// Steps of tasks, by which the clock notices that all of them wait. They run on one thread.
    static STEPS: Cell<u64> = const { Cell::new(0) };
}

/// The number of times the clock sees nobody else do anything before it moves on.
const IDLE_ROUNDS: u32 = 100;
/// Enough for tests that wait ten seconds, a millisecond at a time.
const STEPS_MAX: usize = 10_000_000;

/// Lets the scheduler choose who goes on. Does nothing outside of [`interleave`].
fn switch() {
    if shuttle::current::try_get_current_task().is_some() {
        STEPS.set(STEPS.get() + 1);
        // Sleeping takes no time there.
        shuttle::thread::sleep(Duration::ZERO);
    }
}

/// Takes a lock. While another thread has it, the scheduler chooses who goes on.
fn take<G>(try_lock: impl Fn() -> Option<G>, lock: impl FnOnce() -> G) -> G {
    while shuttle::current::try_get_current_task().is_some() {
        switch();
        if let Some(guard) = try_lock() {
            return guard;
        }
    }
    lock()
}

#[derive(Debug, Default)]
pub struct Mutex<T: ?Sized>(parking_lot::Mutex<T>);

/// Switches after the release, too: before a task begins to wait, for example.
#[derive(Debug)]
pub struct MutexGuard<'a, T: ?Sized>(Option<parking_lot::MutexGuard<'a, T>>);

impl<T: ?Sized> Deref for MutexGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_ref().expect("present until dropped")
    }
}

impl<T: ?Sized> DerefMut for MutexGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        self.0.as_mut().expect("present until dropped")
    }
}

impl<T: ?Sized> Drop for MutexGuard<'_, T> {
    fn drop(&mut self) {
        drop(self.0.take());
        if !std::thread::panicking() {
            switch();
        }
    }
}

impl<T> Mutex<T> {
    pub const fn new(value: T) -> Self {
        Self(parking_lot::Mutex::new(value))
    }

    pub fn into_inner(self) -> T {
        self.0.into_inner()
    }
}

impl<T: ?Sized> Mutex<T> {
    pub fn lock(&self) -> MutexGuard<'_, T> {
        MutexGuard(Some(take(|| self.0.try_lock(), || self.0.lock())))
    }

    pub fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
        switch();
        self.0.try_lock().map(|guard| MutexGuard(Some(guard)))
    }

    pub fn get_mut(&mut self) -> &mut T {
        self.0.get_mut()
    }
}

#[derive(Debug, Default)]
pub struct RwLock<T: ?Sized>(parking_lot::RwLock<T>);

impl<T> RwLock<T> {
    pub const fn new(value: T) -> Self {
        Self(parking_lot::RwLock::new(value))
    }
}

impl<T: ?Sized> RwLock<T> {
    pub fn read(&self) -> RwLockReadGuard<'_, T> {
        take(|| self.0.try_read(), || self.0.read())
    }

    pub fn write(&self) -> RwLockWriteGuard<'_, T> {
        take(|| self.0.try_write(), || self.0.write())
    }
}

#[derive(Debug, Default)]
pub struct AtomicUsize(atomic::AtomicUsize);

impl AtomicUsize {
    pub const fn new(value: usize) -> Self {
        Self(atomic::AtomicUsize::new(value))
    }

    pub fn load(&self, order: Ordering) -> usize {
        switch();
        self.0.load(order)
    }

    pub fn store(&self, value: usize, order: Ordering) {
        switch();
        self.0.store(value, order);
    }

    pub fn fetch_add(&self, value: usize, order: Ordering) -> usize {
        switch();
        self.0.fetch_add(value, order)
    }

    pub fn fetch_sub(&self, value: usize, order: Ordering) -> usize {
        switch();
        self.0.fetch_sub(value, order)
    }
}

struct Threads;

impl TaskDriver for Threads {
    fn spawn(
        &self,
        _: &'static str,
        future: BoxFuture<'static, ()>,
    ) -> Box<dyn Fn() + Send + Sync> {
        let handle = shuttle::future::spawn(future).abort_handle();
        Box::new(move || handle.abort())
    }
}

/// A clock that moves on when all tasks wait.
#[derive(Default)]
struct IdleClock {
    now: AtomicU64,
    sleepers: parking_lot::Mutex<BTreeMap<(Instant, u64), oneshot::Sender<()>>>,
    slept: AtomicU64,
}

impl ClockSource for IdleClock {
    fn monotonic(&self) -> Instant {
        Instant(self.now.load(Ordering::Relaxed))
    }

    fn wall(&self) -> WallTime {
        WallTime(1_700_000_000_000 + self.now.load(Ordering::Relaxed) / 1_000_000)
    }

    fn sleep_until(&self, deadline: Instant) -> BoxFuture<'static, ()> {
        let (sender, woken) = oneshot::channel();
        if deadline > self.monotonic() {
            let number = self.slept.fetch_add(1, Ordering::Relaxed);
            self.sleepers.lock().insert((deadline, number), sender);
        }
        Box::pin(async move {
            let _ = woken.await;
        })
    }
}

impl IdleClock {
    async fn run(self: Arc<Self>) {
        let (mut seen, mut idle) = (0, 0);
        loop {
            shuttle::future::yield_now().await;
            let steps = STEPS.get();
            idle = if steps == seen { idle + 1 } else { 0 };
            seen = steps;
            if idle < IDLE_ROUNDS {
                continue;
            }
            idle = 0;
            let due = {
                let mut sleepers = self.sleepers.lock();
                sleepers.retain(|_, sleeper| !sleeper.is_closed());
                sleepers.pop_first()
            };
            let Some(((deadline, _), sleeper)) = due else { panic!("all tasks wait forever") };
            self.now.fetch_max(deadline.0, Ordering::Relaxed);
            let _ = sleeper.send(());
        }
    }
}

struct EqualValues;

impl RandomSource for EqualValues {
    fn value(&self, label: u64, index: u64) -> u64 {
        mix(label ^ mix(index))
    }
}

thread_local! {
    static RUNTIME: RefCell<Option<Runtime>> = const { RefCell::new(None) };
}

/// Returns the runtime of the test that [`interleave`] runs, or the production runtime outside of it.
pub(crate) fn runtime() -> Runtime {
    RUNTIME.with_borrow(Clone::clone).unwrap_or_else(real::runtime)
}

/// Runs a test with `count` random interleavings, or with `SEAWALL_INTERLEAVINGS` times as many. They
/// are the same each time. Each task is a thread; files and streams are in memory. A failure prints a
/// seed, which the variable `SHUTTLE_RANDOM_SEED` repeats.
#[allow(clippy::disallowed_methods, reason = "a setting of the tests")]
pub(crate) fn interleave<F: Future<Output = ()> + 'static>(
    count: usize,
    test: impl Fn() -> F + Send + Sync + 'static,
) {
    let run = move || {
        let clock = Arc::new(IdleClock::default());
        drop(shuttle::future::spawn(Arc::clone(&clock).run()));
        RUNTIME.set(Some(Runtime {
            clock: Clock::new(clock),
            tasks: Tasks::new(Arc::new(Threads)),
            random: Random::new(Arc::new(EqualValues)),
            disk: Disk::new(Arc::new(Files::default())),
            indexes: Arc::new(Indexes::default()),
            network: Network::new(Arc::new(Streams::default())),
            reloads: Default::default(),
        }));
        shuttle::future::block_on(test());
        RUNTIME.set(None);
    };
    let mut config = shuttle::Config::new();
    // The seed of a failure is printed; the schedule would take hundreds of lines.
    config.failure_persistence = shuttle::FailurePersistence::None;
    config.silence_warnings = true;
    config.max_steps = shuttle::MaxSteps::FailAfter(STEPS_MAX);
    let times = std::env::var("SEAWALL_INTERLEAVINGS").ok();
    let count = count * times.and_then(|times| times.parse().ok()).unwrap_or(1);
    shuttle::Runner::new(RandomScheduler::new_from_seed(0, count), config).run(run);
}
