//! The driver's handle on the world.

mod breakpoints;
mod env;

pub use env::SimEnv;

use crate::alarm::{Alarm, lock};
use crate::clock::HostClock;
use crate::config::Config;
use crate::disk::{DiskPoint, DiskSnapshot, HostDisk};
use crate::effects::{EffectCounters, Effects, FaultId};
use crate::fault::Fault;
use crate::host::{Host, Process};
use crate::meter;
use crate::network::{Departure, LinkConfig, NetworkCore, NetworkTap};
use crate::process::{Boot, HostId, Incarnation, Life, NodePanic, ProcessState};
use crate::remote::Store;
use crate::seed::{Seed, below, nanos};
use crate::thread::{panic_text, set_current};
use crate::time::SimTime;
use crate::timers::{Action, Key, Timers};
use crate::trace::{NOWHERE, Trace, kind};
use broker_env::{SharedEnv, Task};
use broker_types::lean::LeanMap;
use bytes::Bytes;
use madsim::runtime::Handle;
use madsim::task::AbortHandle;
use rand_chacha::ChaCha8Rng;
use std::collections::BTreeMap;
use std::future::Future;
use std::net::Ipv4Addr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// Controls the hosts, faults and time of a world. Clones refer to the same world.
///
/// Methods panic if they are called with a [`HostId`] that [`World::add_node`] of this world did not return.
#[derive(Clone)]
pub struct World(Arc<Shared>);

/// The state of a world. None of its locks is held while code of a process, a waker or the executor runs.
pub(crate) struct Shared {
    pub(crate) seed: Seed,
    config: Config,
    pub(crate) alarm: Arc<Alarm>,
    /// Events of the simulated kernels and devices, by simulated time.
    events: Arc<Timers>,
    events_task: Mutex<Option<AbortHandle>>,
    pub(crate) network: Arc<NetworkCore>,
    store: Arc<Store>,
    pub(crate) trace: Trace,
    effects: Arc<Mutex<EffectCounters>>,
    executor: Handle,
    hosts: Mutex<Vec<Arc<Host>>>,
    faults: Mutex<LeanMap<FaultId, Fault>>,
    next_fault: AtomicU64,
    panics: Mutex<Vec<NodePanic>>,
    polls: AtomicU64,
    /// Wakes the driver when the poll limit is reached.
    driver: Mutex<Option<Waker>>,
    spawned: AtomicU64,
    last_activity: AtomicU64,
    breakpoints: breakpoints::Breakpoints,
}

/// The maximum number of panics recorded in one run.
const MAX_PANICS: usize = 1000;
/// The executor removes finished tasks only on request. We request it after this many new tasks.
const SWEEP_TASKS_EVERY: u64 = 4096;

impl World {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        World(shared)
    }

    /// Adds a host without starting its process. `name` is its host name and must be unique.
    pub fn add_node(&self, name: &str, boot: Boot) -> HostId {
        self.0.add_node(name, boot)
    }

    /// Replaces the code of a host's process. Takes effect when the process starts next.
    pub fn set_boot(&self, host: HostId, boot: Boot) {
        let host = self.0.host(host);
        let old = lock(&host.process).boot.replace(boot);
        drop(old);
    }

    /// Starts a host's process as a new incarnation, and powers the host on if necessary. Does nothing if the process
    /// is up.
    pub fn start(&self, host: HostId) -> Incarnation {
        self.0.start(host)
    }

    /// Kills a host's process: its memory is lost, its page cache is kept, and its connections are reset. Returns false
    /// if the process was not up.
    pub fn crash(&self, host: HostId) -> bool {
        self.0.stop(host, ProcessState::Crashed, kind::CRASH)
    }

    /// Cuts a host's power. The process dies, the page cache is lost or torn, and peers are not notified. Returns false
    /// if the power was already off.
    pub fn power_loss(&self, host: HostId) -> bool {
        self.0.stop(host, ProcessState::PowerLost, kind::POWER_LOSS)
    }

    /// Restores a host's power without starting its process. Its kernel answers packets again, with resets.
    pub fn power_on(&self, host: HostId) {
        self.0.power_on(host);
    }

    /// Suspends a host's process. Its kernel keeps running, and its timers fire late. Returns false if it was not
    /// running.
    pub fn pause(&self, host: HostId) -> bool {
        self.0.pause(host)
    }

    /// Continues a paused process. Returns false if it was not paused.
    pub fn resume(&self, host: HostId) -> bool {
        self.0.resume(host)
    }

    /// Kills a host's process if it is up, and starts a new incarnation.
    pub fn restart(&self, host: HostId) -> Incarnation {
        self.crash(host);
        self.start(host)
    }

    /// Deletes all files of a host, after killing its process if it is up.
    pub fn wipe_disk(&self, host: HostId) {
        self.crash(host);
        let host = self.0.host(host);
        host.disk.wipe();
        self.0.record(host.id, kind::WIPE, &[]);
    }

    /// Like [`World::wipe_disk`], for a directory that is a disk of its own. All other files keep their page cache.
    pub fn wipe_directory(&self, host: HostId, directory: &str) {
        self.crash(host);
        let host = self.0.host(host);
        host.disk.wipe_directory(directory.as_ref());
        self.0.record(host.id, kind::WIPE, &[]);
    }

    /// Whether a host's process is running or paused.
    #[must_use]
    pub fn is_up(&self, host: HostId) -> bool {
        self.state(host).is_up()
    }

    /// The state of a host's process.
    #[must_use]
    pub fn state(&self, host: HostId) -> ProcessState {
        lock(&self.0.host(host).process).state
    }

    /// The latest incarnation of a host's process, which may have ended. `None` if the process has never been started.
    #[must_use]
    pub fn incarnation(&self, host: HostId) -> Option<Incarnation> {
        let incarnation = lock(&self.0.host(host).process).incarnation;
        (incarnation > 0).then_some(Incarnation(incarnation))
    }

    /// All hosts, in the order in which they were added.
    #[must_use]
    pub fn hosts(&self) -> Vec<HostId> {
        lock(&self.0.hosts).iter().map(|host| host.id).collect()
    }

    /// The name of a host.
    #[must_use]
    pub fn name(&self, host: HostId) -> String {
        self.0.host(host).name.clone()
    }

    /// The address of a host.
    #[must_use]
    pub fn ip(&self, host: HostId) -> Ipv4Addr {
        self.0.host(host).ip
    }

    /// Finds a host by name.
    #[must_use]
    pub fn find(&self, name: &str) -> Option<HostId> {
        lock(&self.0.hosts).iter().find(|host| host.name == name).map(|host| host.id)
    }

    /// The environment of a host's current process, for a driver that acts in its place. It stops working when the
    /// process ends. `None` if no process is up.
    #[must_use]
    pub fn env(&self, host: HostId) -> Option<SharedEnv> {
        let host = self.0.host(host);
        let life = lock(&host.process).life.clone()?;
        Some(Arc::new(SimEnv::new(&self.0, &host, life)))
    }

    /// Runs a task as part of a host's process. If that is not up, drops the task and returns false.
    pub fn spawn_on(&self, host: HostId, name: &'static str, task: Task) -> bool {
        let life = lock(&self.0.host(host).process).life.clone();
        match life {
            Some(life) => {
                self.0.spawn(&life, name, task);
                true
            }
            None => false,
        }
    }

    /// The current simulated time.
    #[must_use]
    pub fn now(&self) -> SimTime {
        self.0.alarm.now()
    }

    /// Waits for a simulated duration.
    pub async fn sleep(&self, duration: Duration) {
        self.sleep_until(self.now() + duration).await;
    }

    /// Waits until a simulated time. Returns immediately if that has passed.
    pub async fn sleep_until(&self, at: SimTime) {
        DriverSleep { world: &self.0, at, registered: None }.await;
    }

    /// Checks `condition` at each interval `every` until it holds. Returns false if it did not hold by `deadline`.
    pub async fn wait_for(&self, deadline: SimTime, every: Duration, mut condition: impl FnMut() -> bool) -> bool {
        loop {
            if condition() {
                return true;
            }
            if self.now() >= deadline {
                return false;
            }
            self.sleep_until((self.now() + every.max(Duration::from_micros(1))).min(deadline)).await;
        }
    }

    /// Calls `callback` before anything happens at `at` or later. The run stays the same unless the callback changes the world.
    pub fn before(&self, at: SimTime, callback: impl FnOnce() + Send + 'static) {
        self.0.breakpoints.add(at, Box::new(callback));
    }

    /// The world's seed.
    #[must_use]
    pub fn seed(&self) -> Seed {
        self.0.seed
    }

    /// A random stream for the driver. The same name returns the same sequence.
    #[must_use]
    pub fn entropy(&self, stream: &str) -> ChaCha8Rng {
        self.0.seed.stream(&format!("driver/{stream}"))
    }

    /// The trace of this run.
    #[must_use]
    pub fn trace(&self) -> &Trace {
        &self.0.trace
    }

    /// Runs `work`, and adds its CPU time to `label` if the world has a meter.
    pub fn metered<T>(&self, label: &'static str, work: impl FnOnce() -> T) -> T {
        match &self.0.config.meter {
            Some(meter) => meter.within(label, work),
            None => work(),
        }
    }

    /// Records an event at the current time. `kind` must be at least
    /// [`trace::kind::FIRST_FREE`](crate::trace::kind::FIRST_FREE).
    pub fn record(&self, host: HostId, kind: u16, payload: &[u8]) {
        self.0.record(host, kind, payload);
    }

    /// The objects in the store whose names start with `prefix`.
    #[must_use]
    pub fn objects(&self, prefix: &str) -> BTreeMap<String, bytes::Bytes> {
        self.0.store.objects(prefix)
    }

    /// Installs a fault, which lasts until it is removed.
    pub fn install(&self, fault: impl Into<Fault>) -> FaultId {
        self.0.install(fault.into())
    }

    /// Removes a fault. Returns false if it was not installed.
    pub fn remove(&self, fault: FaultId) -> bool {
        self.0.remove(fault)
    }

    /// Removes all faults and resumes all paused processes. Does not start processes that are down.
    pub fn heal(&self) {
        let faults: Vec<FaultId> = lock(&self.0.faults).keys().copied().collect();
        for fault in faults {
            self.remove(fault);
        }
        for host in self.hosts() {
            self.resume(host);
        }
    }

    /// All faults that are currently installed.
    #[must_use]
    pub fn faults(&self) -> Vec<(FaultId, Fault)> {
        lock(&self.0.faults).iter().map(|(id, fault)| (*id, fault.clone())).collect()
    }

    /// The effects of a fault so far. Also works after the fault was removed.
    #[must_use]
    pub fn fault_effects(&self, fault: FaultId) -> Effects {
        lock(&self.0.effects).of(fault)
    }

    /// Calls `listener` whenever the packet loss and bandwidth of a link without faults delay data for longer than ever
    /// before. The call happens when the data is sent, and must not use the network.
    pub fn on_longest_delay(&self, listener: impl Fn(Duration) + Send + 'static) {
        self.0.network.lock().on_delay = Some(Box::new(listener));
    }

    /// Reconfigures one direction between two hosts.
    pub fn set_link(&self, from: HostId, to: HostId, link: LinkConfig) {
        self.0.network.set_link(from, to, link);
    }

    /// Lets connections reach a host under another name, unless that name is taken.
    pub fn add_alias(&self, host: HostId, name: &str) {
        self.0.network.add_alias(host, name);
    }

    /// Installs a tap that inspects every write between hosts, in place of the previous tap.
    pub fn set_tap(&self, tap: Box<dyn NetworkTap>) {
        self.0.network.set_tap(Some(tap));
    }

    /// A snapshot of a host's files as a process on it would read them: the page cache, not what would survive a power
    /// loss.
    #[must_use]
    pub fn disk_snapshot(&self, host: HostId) -> DiskSnapshot {
        self.0.host(host).disk.snapshot()
    }

    /// Like [`Self::disk_snapshot`], for the files in one folder, whose path ends with a slash. `None` if it does not exist.
    #[must_use]
    pub fn folder_snapshot(&self, host: HostId, folder: &str) -> Option<DiskSnapshot> {
        self.0.host(host).disk.folder_snapshot(folder, &|_| true)
    }

    /// Like [`Self::folder_snapshot`], for the files whose name is wanted. Empty if the folder does not exist.
    #[must_use]
    pub fn files_snapshot(&self, host: HostId, folder: &str, is_wanted: &dyn Fn(&str) -> bool) -> DiskSnapshot {
        self.0.host(host).disk.folder_snapshot(folder, is_wanted).unwrap_or_default()
    }

    /// The hashes of the files in a folder whose names have a number, in the order of the names. An unchanged file is not read again.
    #[must_use]
    pub fn digests(&self, host: HostId, folder: &str, number_of: &dyn Fn(&str) -> Option<i64>) -> Vec<(i64, u128)> {
        self.0.host(host).disk.digests(folder, number_of).unwrap_or_default()
    }

    /// The content of a file, with what is not synced yet. `None` if it does not exist.
    #[must_use]
    pub fn read_file(&self, host: HostId, path: &str) -> Option<Bytes> {
        self.0.host(host).disk.read_file(path)
    }

    /// The work so far, which [`Config::poll_limit`] bounds: the polls of all tasks, and what was charged.
    #[must_use]
    pub fn work(&self) -> u64 {
        self.0.polls()
    }

    /// Counts a long computation as this many polls.
    pub fn charge(&self, polls: u64) {
        self.0.polls.fetch_add(polls, Ordering::Relaxed);
    }

    /// The last name in a folder that is wanted.
    #[must_use]
    pub fn last_file(&self, host: HostId, folder: &str, is_wanted: &dyn Fn(&str) -> bool) -> Option<String> {
        self.0.host(host).disk.last_file(folder, is_wanted)
    }

    /// Calls `listener` with the path of each file or folder that a process of `host` may have changed or synced. The disk is
    /// locked meanwhile, so it must not use the world.
    pub fn on_disk_change(&self, host: HostId, listener: impl Fn(&Path) + Send + 'static) {
        self.0.host(host).disk.listen(Box::new(listener));
    }

    /// Calls `listener` at each [`DiskPoint`] of `host`. If it returns true, the operation does not complete at once, so a process
    /// that it pauses goes no further. The disk is locked meanwhile.
    pub fn on_disk_point(&self, host: HostId, listener: impl Fn(DiskPoint, &Path) -> bool + Send + 'static) {
        self.0.host(host).disk.listen_for_points(Some(Box::new(listener)));
    }

    /// Whether a write has ever exceeded the capacity of a disk.
    #[must_use]
    pub fn disk_has_filled_up(&self, host: HostId) -> bool {
        self.0.host(host).disk.has_filled_up()
    }

    /// When a fault or a lack of space last failed an operation in `directory`, which is directly below the root.
    #[must_use]
    pub fn last_disk_error(&self, host: HostId, directory: &str) -> Option<SimTime> {
        self.0.host(host).disk.last_error(Path::new(directory))
    }

    /// When the last operation of a disk ends that a fault has slowed down. That can be after the end of the fault.
    #[must_use]
    pub fn disk_slow_until(&self, host: HostId) -> SimTime {
        self.0.host(host).disk.slow_until()
    }

    /// Whether a disk is working on an operation that takes time, such as a sync.
    #[must_use]
    pub fn is_disk_busy(&self, host: HostId) -> bool {
        self.0.host(host).disk.is_busy()
    }

    /// The bytes of a file from `from` on that would survive a power loss now, up to the first one that would not. Empty if the
    /// file does not exist.
    #[must_use]
    pub fn synced_from(&self, host: HostId, path: impl AsRef<Path>, from: u64) -> Bytes {
        self.0.host(host).disk.synced_from(path.as_ref(), from)
    }

    /// The files of a folder that a power loss could shorten or change now, each with the number of its first bytes that are safe.
    #[must_use]
    pub fn unsynced_files(&self, host: HostId, folder: &str) -> Vec<(String, u64)> {
        self.0.host(host).disk.unsynced_files(folder)
    }

    /// The files of a folder whose length was set since their last sync.
    #[must_use]
    pub fn unsynced_cuts(&self, host: HostId, folder: &str) -> Vec<String> {
        self.0.host(host).disk.unsynced_cuts(folder)
    }

    /// Flips a bit of a file, on the disk and in the page cache. `bit` counts from the start of the file. Does nothing if the
    /// file has no such bit.
    pub fn flip_bit(&self, host: HostId, path: &str, bit: u64) {
        self.0.host(host).disk.flip_bit(path, bit);
    }

    /// Durably replaces or creates a file, as an operator would. `None` removes it, or a directory. The process should be down.
    pub fn edit_file(&self, host: HostId, path: &str, content: Option<Bytes>) {
        let _ = self.0.host(host).disk.edit(Path::new(path), content);
    }

    /// Lets opening a file fail while the host has this many open.
    pub fn limit_open_files(&self, host: HostId, limit: u32) {
        self.0.host(host).disk.limit_open_files(limit);
    }

    /// The panics of processes so far.
    #[must_use]
    pub fn panics(&self) -> Vec<NodePanic> {
        lock(&self.0.panics).clone()
    }
}

impl Shared {
    /// Must be called in the context of the executor.
    pub(crate) fn new(seed: u64, config: Config) -> Arc<Self> {
        let alarm = Arc::new(Alarm::new());
        let events = Timers::new(Arc::clone(&alarm), None);
        let effects = Arc::<Mutex<EffectCounters>>::default();
        let trace = Trace::new(config.trace_bytes);
        let network = NetworkCore::new(
            trace.clone(),
            config.network.clone(),
            Seed(seed),
            Arc::clone(&alarm),
            Arc::clone(&events),
            Arc::clone(&effects),
        );
        let shared = Arc::new(Shared {
            store: Store::new(
                alarm.clone(),
                events.clone(),
                effects.clone(),
                trace.clone(),
                Seed(seed).stream("store"),
            ),
            seed: Seed(seed),
            trace,
            config,
            alarm,
            events,
            events_task: Mutex::default(),
            breakpoints: Default::default(),
            network,
            effects,
            executor: Handle::current(),
            hosts: Mutex::default(),
            faults: Mutex::default(),
            next_fault: AtomicU64::new(1),
            panics: Mutex::default(),
            polls: AtomicU64::new(0),
            driver: Mutex::default(),
            spawned: AtomicU64::new(0),
            last_activity: AtomicU64::new(0),
        });
        shared.record(NOWHERE, kind::WORLD, &seed.to_le_bytes());
        let drive = Arc::clone(&shared.events).drive();
        let task = Guarded { task: Some(Box::pin(drive)), name: meter::WORLD, life: None, shared: Arc::clone(&shared) };
        let handle = madsim::task::spawn(task);
        *lock(&shared.events_task) = Some(handle.abort_handle());
        shared
    }

    pub(crate) fn host(&self, id: HostId) -> Arc<Host> {
        lock(&self.hosts).get(id.index()).map_or_else(|| panic!("no {id} in this world"), Arc::clone)
    }

    pub(crate) fn record(&self, host: HostId, kind: u16, payload: &[u8]) {
        self.trace.record_at(self.alarm.now(), host, kind, payload);
    }

    fn add_node(&self, name: &str, boot: Boot) -> HostId {
        let index = lock(&self.hosts).len() as u32;
        let id = HostId(index);
        let known = lock(&self.hosts).iter().any(|host| host.name == name);
        assert!(!known, "two hosts named {name}");
        let ip = Ipv4Addr::new(10, 0, (index / 250) as u8, (index % 250 + 1) as u8);
        let node = self.executor.create_node().name(name).build();

        let mut rng = self.seed.stream(&format!("clock/{name}"));
        let clocks = &self.config.clock;
        let uptime = below(&mut rng, 1_000_000) * 1_000_000;
        let skew = nanos(clocks.max_skew);
        let skew = i128::from(below(&mut rng, 2 * skew + 1)) - i128::from(skew);
        let ppm = below(&mut rng, 2 * u64::from(clocks.max_drift_ppm) + 1) as i64 - i64::from(clocks.max_drift_ppm);
        let wall = i128::from(clocks.start.0) * 1_000_000 + i128::from(self.alarm.now().0) + skew;
        let clock = HostClock::new(self.alarm.now(), uptime, wall, ppm, Arc::clone(&self.effects));
        let disk = HostDisk::new(
            self.trace.clone(),
            name,
            self.seed,
            self.config.disk.clone(),
            Arc::clone(&self.alarm),
            Arc::clone(&self.events),
            Arc::clone(&self.effects),
        );
        let process = Process { state: ProcessState::New, incarnation: 0, life: None, boot: Some(boot) };
        let host = Host {
            id,
            name: name.to_owned(),
            ip,
            clock: Arc::new(clock),
            disk,
            node: node.id(),
            process: Mutex::new(process),
            past: Arc::default(),
        };
        self.network.add_host(id, name, ip);
        lock(&self.hosts).push(Arc::new(host));
        self.record(id, kind::HOST, name.as_bytes());
        id
    }

    fn start(self: &Arc<Self>, id: HostId) -> Incarnation {
        let host = self.host(id);
        let mut process = lock(&host.process);
        if process.state.is_up() {
            return Incarnation(process.incarnation);
        }
        let Some(boot) = process.boot.clone() else { return Incarnation(process.incarnation) };
        if process.incarnation > 0 {
            // The executor marks all remaining tasks of the old process as dead and starts a new one.
            self.executor.kill(host.node);
            self.executor.restart(host.node);
        }
        process.incarnation += 1;
        let incarnation = Incarnation(process.incarnation);
        let timers = Timers::new(Arc::clone(&self.alarm), Some(Arc::clone(&host.clock)));
        let spawner = self.executor.get_node(host.node).expect("the executor knows its nodes");
        let life = Arc::new(Life::new(id, incarnation, timers, spawner));
        process.life = Some(Arc::clone(&life));
        if std::mem::replace(&mut process.state, ProcessState::Up) == ProcessState::PowerLost {
            host.reboot(self.alarm.now());
        }
        drop(process);

        self.network.power_on(id);
        self.record(id, kind::START, &incarnation.0.to_le_bytes());
        let drive: Task = Box::pin(Arc::clone(&life.timers).drive());
        self.spawn(&life, "timers", drive);
        let env: SharedEnv = Arc::new(SimEnv::new(self, &host, Arc::clone(&life)));
        let (shared, mortal) = (Arc::downgrade(self), Arc::downgrade(&life));
        let main = async move {
            boot(env, incarnation).await;
            if let (Some(shared), Some(life)) = (shared.upgrade(), mortal.upgrade()) {
                shared.exited(&life);
            }
        };
        self.spawn(&life, "main", Box::pin(main));
        incarnation
    }

    /// Spawns a task in a process.
    pub(crate) fn spawn(self: &Arc<Self>, life: &Arc<Life>, name: &'static str, task: Task) {
        if self.spawned.fetch_add(1, Ordering::Relaxed) % SWEEP_TASKS_EVERY == SWEEP_TASKS_EVERY - 1 {
            let _ = self.executor.metrics().num_tasks();
        }
        let guarded = Guarded { task: Some(task), name, life: Some(Arc::clone(life)), shared: Arc::clone(self) };
        drop(life.spawner.spawn(guarded));
    }

    /// Called when the boot task of a process returns.
    fn exited(&self, life: &Life) {
        if life.is_alive() {
            self.end(life.host, ProcessState::Exited, kind::EXIT);
        }
    }

    fn panicked(&self, life: &Life, panic: &(dyn std::any::Any + Send)) {
        let (message, location) = panic_text(panic);
        let host = self.host(life.host);
        let mut panics = lock(&self.panics);
        if panics.len() < MAX_PANICS {
            panics.push(NodePanic {
                host: life.host,
                name: host.name.clone(),
                incarnation: life.incarnation,
                at: self.alarm.now(),
                message: message.clone(),
                location: location.clone(),
            });
        }
        drop(panics);
        tracing::error!(host = %host.name, incarnation = life.incarnation.0, message, location, "process panicked");
        if life.is_alive() {
            self.end(life.host, ProcessState::Panicked, kind::PANIC);
        }
    }

    fn stop(&self, id: HostId, state: ProcessState, event: u16) -> bool {
        let host = self.host(id);
        let before = lock(&host.process).state;
        if state == ProcessState::PowerLost && before == ProcessState::PowerLost {
            return false;
        }
        if state != ProcessState::PowerLost && !before.is_up() {
            return false;
        }

        let last_work = lock(&host.process).life.as_ref().map(|life| std::mem::take(&mut *lock(&life.last_work)));
        last_work.into_iter().flatten().for_each(|work| work());
        self.end(id, state, event);
        true
    }

    /// Ends a host's process, for any reason.
    fn end(&self, id: HostId, state: ProcessState, event: u16) {
        let host = self.host(id);
        let mut process = lock(&host.process);
        let paused = process.state == ProcessState::Paused;
        let life = process.life.take();
        process.state = state;
        let incarnation = process.incarnation;
        drop(process);
        self.record(id, event, &incarnation.to_le_bytes());

        // 1. From here on, the process has no effects on anything else.
        if let Some(life) = &life {
            life.end();
            life.timers.close();
        }
        // 2. Notify its peers.
        self.network.depart(
            id,
            match state {
                ProcessState::Exited => Departure::Exit,
                ProcessState::PowerLost => Departure::PowerLoss,
                _ => Departure::Crash,
            },
        );
        // 3. After a power loss, only some of the unsynced changes remain on its disk.
        if state == ProcessState::PowerLost {
            let losses = host.disk.power_loss();
            tracing::debug!(host = %host.name, ?losses, "power lost");
        }
        // 4. Drop its tasks. Resume it first if it is paused, because the executor would drop paused tasks under its
        // own lock.
        if incarnation > 0 {
            if paused {
                self.executor.resume(host.node);
            }
            self.executor.kill(host.node);
        }
    }

    fn power_on(&self, id: HostId) {
        let host = self.host(id);
        let mut process = lock(&host.process);
        if process.state == ProcessState::PowerLost {
            process.state = ProcessState::Crashed;
            drop(process);
            host.reboot(self.alarm.now());
            self.network.power_on(id);
        }
    }

    fn pause(&self, id: HostId) -> bool {
        let host = self.host(id);
        let mut process = lock(&host.process);
        if process.state != ProcessState::Up {
            return false;
        }
        process.state = ProcessState::Paused;
        drop(process);
        self.record(id, kind::PAUSE, &[]);
        self.executor.pause(host.node);
        true
    }

    fn resume(&self, id: HostId) -> bool {
        let host = self.host(id);
        let mut process = lock(&host.process);
        if process.state != ProcessState::Paused {
            return false;
        }
        process.state = ProcessState::Up;
        drop(process);
        self.record(id, kind::RESUME, &[]);
        self.executor.resume(host.node);
        true
    }

    fn install(&self, fault: Fault) -> FaultId {
        let id = FaultId(self.next_fault.fetch_add(1, Ordering::Relaxed));
        let host = match &fault {
            Fault::Network(_) => NOWHERE,
            Fault::Disk(host, _) | Fault::Clock(host, _) | Fault::Store(host, _) => *host,
        };
        let mut payload = id.0.to_le_bytes().to_vec();
        payload.extend_from_slice(format!("{fault:?}").as_bytes());
        self.record(host, kind::FAULT_START, &payload);
        lock(&self.faults).insert(id, fault.clone());
        match fault {
            Fault::Network(fault) => self.network.install(id, fault),
            Fault::Disk(host, fault) => self.host(host).disk.install(id, fault),
            Fault::Store(host, fault) => self.store.install(id, host, fault),
            Fault::Clock(host, fault) => {
                let host = self.host(host);
                host.clock.install(self.alarm.now(), id, fault);
                clock_changed(&host);
            }
        }
        id
    }

    fn remove(&self, id: FaultId) -> bool {
        let Some(fault) = lock(&self.faults).remove(&id) else { return false };
        let at = match &fault {
            Fault::Network(_) => NOWHERE,
            Fault::Disk(host, _) | Fault::Clock(host, _) | Fault::Store(host, _) => *host,
        };
        self.record(at, kind::FAULT_END, &id.0.to_le_bytes());
        match fault {
            Fault::Network(_) => self.network.remove(id),
            Fault::Store(..) => self.store.remove(id),
            Fault::Disk(host, _) => self.host(host).disk.remove(id),
            Fault::Clock(host, _) => {
                let host = self.host(host);
                host.clock.remove(self.alarm.now(), id);
                clock_changed(&host);
            }
        }
        true
    }

    /// Must be called at the beginning of each poll of a task or of the driver. Reads the clock, and records which
    /// process runs until the end of the poll.
    pub(crate) fn enter(&self, host: Option<HostId>) -> Entered {
        let now = self.alarm.tick();
        self.breakpoints.reach(now);
        let polls = self.polls.fetch_add(1, Ordering::Relaxed);
        self.last_activity.store(now.0, Ordering::Relaxed);
        if self.config.poll_limit.is_some_and(|limit| polls >= limit) {
            let driver = lock(&self.driver).clone();
            if let Some(driver) = driver {
                driver.wake();
            }
        }
        Entered(set_current(host.map(|host| (host, now))))
    }

    /// Whether the poll limit is reached. If not, keeps the waker for that moment.
    pub(crate) fn over_poll_limit(&self, driver: &Waker) -> bool {
        let Some(limit) = self.config.poll_limit else { return false };
        if self.polls() > limit {
            return true;
        }
        let old = lock(&self.driver).replace(driver.clone());
        drop(old);
        false
    }

    pub(crate) fn polls(&self) -> u64 {
        self.polls.load(Ordering::Relaxed)
    }

    pub(crate) fn last_activity(&self) -> SimTime {
        SimTime(self.last_activity.load(Ordering::Relaxed))
    }

    /// Whether no event is scheduled.
    pub(crate) fn is_idle(&self) -> bool {
        let hosts = lock(&self.hosts).clone();
        let asleep = |host: &Arc<Host>| lock(&host.process).life.as_ref().is_none_or(|life| life.timers.is_idle());
        self.events.is_idle() && hosts.iter().all(asleep)
    }

    /// Kills all processes at the end of the run, without recording it.
    pub(crate) fn shut_down(&self) {
        let hosts = lock(&self.hosts).clone();
        for host in &hosts {
            let mut process = lock(&host.process);
            let paused = process.state == ProcessState::Paused;
            let (life, boot) = (process.life.take(), process.boot.take());
            process.state = ProcessState::Crashed;
            drop(process);
            if let Some(life) = &life {
                life.end();
                life.timers.close();
            }
            if paused {
                self.executor.resume(host.node);
            }
            self.executor.kill(host.node);
            drop((life, boot));
        }
        let events = lock(&self.events_task).take();
        if let Some(events) = events {
            events.abort();
        }
    }

    /// Breaks reference cycles that would keep the world in memory.
    pub(crate) fn break_cycles(&self) {
        self.events.close();
        self.breakpoints.clear();
        self.network.clear();
        let hosts = lock(&self.hosts).clone();
        hosts.iter().for_each(|host| host.disk.listen_for_points(None));
        let driver = lock(&self.driver).take();
        drop(driver);
    }

    pub(crate) fn take_panics(&self) -> Vec<NodePanic> {
        std::mem::take(&mut lock(&self.panics))
    }
}

fn clock_changed(host: &Host) {
    let life = lock(&host.process).life.clone();
    if let Some(life) = life {
        life.timers.clock_changed();
    }
}

/// Lasts as long as one poll.
pub(crate) struct Entered(Option<(HostId, SimTime)>);

impl Drop for Entered {
    fn drop(&mut self) {
        set_current(self.0);
    }
}

/// A task whose panic crashes its process instead of the simulation.
struct Guarded {
    task: Option<Task>,
    name: &'static str,
    /// `None` for tasks of the world itself.
    life: Option<Arc<Life>>,
    shared: Arc<Shared>,
}

impl Future for Guarded {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        let Some(task) = &mut this.task else { return Poll::Ready(()) };
        let _here = this.shared.enter(this.life.as_ref().map(|life| life.host));
        let metered = this.shared.config.meter.as_ref().map(|meter| meter.enter(this.name));
        let polled = catch_unwind(AssertUnwindSafe(|| task.as_mut().poll(cx)));
        drop(metered);
        match (polled, &this.life) {
            (Ok(Poll::Pending), _) => return Poll::Pending,
            (Ok(Poll::Ready(())), _) => {}
            (Err(panic), Some(life)) => this.shared.panicked(life, &*panic),
            (Err(panic), None) => std::panic::resume_unwind(panic),
        }
        this.drop_task();
        Poll::Ready(())
    }
}

impl Guarded {
    /// Drops the task. This can run arbitrary code.
    fn drop_task(&mut self) {
        let Some(task) = self.task.take() else { return };
        if let (Err(panic), Some(life)) = (catch_unwind(AssertUnwindSafe(|| drop(task))), &self.life) {
            self.shared.panicked(life, &*panic);
        }
    }
}

impl Drop for Guarded {
    fn drop(&mut self) {
        self.drop_task();
    }
}

struct DriverSleep<'a> {
    world: &'a Shared,
    at: SimTime,
    registered: Option<Key>,
}

impl Future for DriverSleep<'_> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if let Some(key) = self.registered.take() {
            drop(self.world.events.cancel(key));
        }
        if self.world.alarm.now() >= self.at {
            return Poll::Ready(());
        }
        self.registered = self.world.events.add(self.at.0, Action::Wake(cx.waker().clone()));
        Poll::Pending
    }
}

impl Drop for DriverSleep<'_> {
    fn drop(&mut self) {
        if let Some(key) = self.registered {
            drop(self.world.events.cancel(key));
        }
    }
}
