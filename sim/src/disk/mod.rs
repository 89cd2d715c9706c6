//! The simulated disk of a host: its page cache, its durable contents, and disk faults.
//!
//! Writes go to the page cache. When `sync_data` returns, everything that was dirty when it was called is durable.
//! Creating, renaming or removing a file becomes durable with `sync_dir` of its directory. The name of a new directory
//! becomes durable with `sync_dir` of its parent. The kernel also writes changes back by itself, after a random time of
//! at most [`DiskConfig::write_back`].
//!
//! Killing a process does not affect the page cache, and a running sync completes. After a power loss, a running sync
//! has no effect, and each unsynced write survives completely, partially, or not at all: see the module `crash`.

pub(crate) mod crash;
mod faults;
mod files;
mod page_cache;
mod points;
mod rope;
mod shared_chunks;
#[cfg(test)]
mod tests;
mod tree;

pub use faults::DiskFault;
pub use points::DiskPoint;

pub(crate) use files::SimDisk;

use crate::alarm::{Alarm, lock};
use crate::effects::{EffectCounters, FaultId};
use crate::seed::{DurationRange, Seed, below, chance_ppm};
use crate::time::SimTime;
use crate::timers::{Action, Timers};
use crate::trace::Trace;
use broker_env::Completion;
use broker_types::lean::LeanMap;
use bytes::Bytes;
use faults::{DiskFaults, Operation};
use rand_chacha::ChaCha8Rng;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tree::Tree;

/// The properties of a disk without faults.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DiskConfig {
    /// The size in bytes.
    pub capacity: u64,
    /// The minimum duration of `sync_data` and `sync_dir`, regardless of the amount of data.
    pub sync_latency: DurationRange,
    /// The speed at which a sync writes dirty data. `None` means that it takes no additional time.
    pub bytes_per_second: Option<u64>,
    /// The time after which the kernel writes a change back by itself. At most 30 s.
    pub write_back: DurationRange,
    /// A file grows only after its data is written, so a power loss leaves a prefix of its appends.
    pub orders_appends: bool,
}

impl Default for DiskConfig {
    /// 64 GiB, syncs of 0.1 to 1 ms, 1 GB/s, and write-back after 1 to 30 s.
    fn default() -> Self {
        DiskConfig {
            capacity: 64 << 30,
            sync_latency: DurationRange::micros(100, 1_000),
            bytes_per_second: Some(1_000_000_000),
            write_back: DurationRange::millis(1_000, 30_000),
            orders_appends: false,
        }
    }
}

/// Linux's EIO.
pub(crate) fn io_error() -> io::Error {
    io::Error::from_raw_os_error(5)
}

/// A host's disk.
pub(crate) struct HostDisk {
    trace: Trace,
    name: String,
    seed: Seed,
    config: DiskConfig,
    alarm: Arc<Alarm>,
    events: Arc<Timers>,
    effects: Arc<Mutex<EffectCounters>>,
    state: Mutex<State>,
}

pub(crate) struct State {
    pub(crate) tree: Tree,
    rng: ChaCha8Rng,
    faults: DiskFaults,
    /// Incremented by each power loss and wipe. Operations of an earlier generation have no effect.
    generation: u64,
    /// When the last operation ends that a fault has slowed down.
    slow_until: SimTime,
    /// When the last operation ends that has begun, unless a fault stalls it.
    busy_until: SimTime,
    has_filled_up: bool,
    /// When a fault or the capacity last failed an operation, by the directory below the root.
    last_errors: LeanMap<std::path::PathBuf, SimTime>,
    open_files: u32,
    max_open_files: u32,
    listener: Option<Listener>,
    point_listener: Option<points::PointListener>,
    /// The current operation must not complete at once.
    is_held: bool,
}

/// See [`World::on_disk_change`](crate::World::on_disk_change).
pub(crate) type Listener = Box<dyn Fn(&Path) + Send>;

impl State {
    /// Returns whether the listener wants to stop the process here.
    fn reach(&self, point: DiskPoint, path: &Path) -> bool {
        self.point_listener.as_ref().is_some_and(|listener| listener(point, path))
    }

    fn announce(&self, path: &Path) {
        self.listener.iter().for_each(|listener| listener(path));
    }

    /// The same for an open file, which may have been renamed.
    fn announce_file(&mut self, opened: &Path, inode: tree::InodeId) {
        if self.listener.is_none() || self.tree.find(opened).is_ok_and(|found| found == inode) {
            self.announce(opened);
        } else if let Some((path, _)) = self.tree.files().into_iter().find(|(_, found)| *found == inode) {
            self.announce(Path::new(&path));
        }
    }
}

impl HostDisk {
    pub(crate) fn new(
        trace: Trace,
        name: &str,
        seed: Seed,
        config: DiskConfig,
        alarm: Arc<Alarm>,
        events: Arc<Timers>,
        effects: Arc<Mutex<EffectCounters>>,
    ) -> Arc<Self> {
        let state = State {
            tree: Tree::new(),
            rng: seed.stream(&format!("disk/{name}")),
            faults: DiskFaults::default(),
            generation: 0,
            slow_until: SimTime(0),
            busy_until: SimTime(0),
            has_filled_up: false,
            last_errors: LeanMap::new(),
            open_files: 0,
            max_open_files: u32::MAX,
            listener: None,
            point_listener: None,
            is_held: false,
        };
        let name = name.to_owned();
        Arc::new(HostDisk { trace, name, seed, config, alarm, events, effects, state: Mutex::new(state) })
    }

    fn count(&self, id: FaultId, effect: &'static str, by: u64) {
        lock(&self.effects).count(id, effect, by);
    }

    /// When the kernel writes back a change that is made now.
    fn due(&self, state: &mut State) -> SimTime {
        self.alarm.now() + self.config.write_back.draw(&mut state.rng)
    }

    /// The free space in bytes.
    fn free(&self, state: &State, path: &Path) -> u64 {
        if state.faults.full(path).is_some() { 0 } else { self.config.capacity.saturating_sub(state.tree.used) }
    }

    /// Draws whether a fault makes this operation fail.
    fn fails(
        &self,
        state: &mut State,
        path: &Path,
        effect: &'static str,
        pick: impl Fn(&DiskFault) -> Option<u32>,
    ) -> bool {
        if state.faults.is_empty() {
            return false;
        }
        let Some((id, ppm)) = state.faults.find(path, pick) else { return false };
        let fails = chance_ppm(&mut state.rng, ppm);
        if fails {
            self.count(id, effect, 1);
            self.note_error(state, path);
        }
        fails
    }

    fn note_error(&self, state: &mut State, path: &Path) {
        state.last_errors.insert(path.components().take(2).collect(), self.alarm.now());
    }

    /// The error of an operation that lacks the space.
    fn no_space(&self, state: &mut State, path: &Path) -> io::Error {
        self.note_error(state, path);
        io::ErrorKind::StorageFull.into()
    }

    pub(crate) fn last_error(&self, directory: &Path) -> Option<SimTime> {
        lock(&self.state).last_errors.get(directory).copied()
    }

    /// The total delay that faults add to an operation.
    fn slowness(&self, state: &mut State, path: &Path) -> Duration {
        let mut delay = Duration::ZERO;
        for (id, latency) in state.faults.slow(path) {
            delay += latency.draw(&mut state.rng);
            state.slow_until = state.slow_until.max(self.alarm.now() + delay);
            self.count(id, "operations-delayed", 1);
        }
        delay
    }

    pub(crate) fn has_filled_up(&self) -> bool {
        lock(&self.state).has_filled_up
    }

    pub(crate) fn slow_until(&self) -> SimTime {
        lock(&self.state).slow_until
    }

    pub(crate) fn is_busy(&self) -> bool {
        lock(&self.state).busy_until >= self.alarm.now()
    }

    /// Returns a result immediately, unless a fault delays it.
    pub(crate) fn answer<T: Send + 'static>(
        self: &Arc<Self>,
        state: &mut State,
        operation: Operation,
        path: &Path,
        outcome: io::Result<T>,
    ) -> Completion<T> {
        let is_held = std::mem::take(&mut state.is_held);
        if state.faults.is_empty() && !is_held {
            return Completion::ready(outcome);
        }
        let delay = if operation == Operation::Change { Duration::ZERO } else { self.slowness(state, path) };
        if delay.is_zero() && !is_held && state.faults.stall(operation, path).is_none() {
            return Completion::ready(outcome);
        }
        let (completer, completion) = Completion::pending();
        self.after(state, operation, path.into(), delay, move || completer.complete(outcome));
        completion
    }

    /// Runs `act` after a delay, and not while a fault stalls the operation.
    pub(crate) fn after(
        self: &Arc<Self>,
        state: &mut State,
        operation: Operation,
        path: Arc<Path>,
        delay: Duration,
        act: impl FnOnce() + Send + 'static,
    ) {
        if let Some(id) = state.faults.stall(operation, &path) {
            self.count(id, "operations-delayed", 1);
            let disk = Arc::clone(self);
            let act = move || {
                let at = disk.alarm.now() + delay;
                let mut state = lock(&disk.state);
                state.slow_until = state.slow_until.max(at);
                drop(state);
                disk.events.add(at.0, Action::Run(Box::new(act)));
            };
            state.faults.stalled.push((operation, path, Box::new(act)));
            return;
        }
        let disk = Arc::clone(self);
        let at = self.alarm.now() + delay;
        state.busy_until = state.busy_until.max(at);
        // A stall that begins during the delay also delays the operation.
        let act = move || {
            let mut state = lock(&disk.state);
            if let Some(id) = state.faults.stall(operation, &path) {
                disk.count(id, "operations-delayed", 1);
                state.faults.stalled.push((operation, path, Box::new(act)));
                return;
            }
            drop(state);
            act();
        };
        self.events.add(at.0, Action::Run(Box::new(act)));
    }

    /// The duration of a sync with this many dirty bytes.
    pub(crate) fn sync_time(&self, state: &mut State, path: &Path, dirty: u64) -> Duration {
        let writing = self
            .config
            .bytes_per_second
            .map_or(0, |rate| (u128::from(dirty) * 1_000_000_000 / u128::from(rate.max(1))) as u64);
        self.config.sync_latency.draw(&mut state.rng) + Duration::from_nanos(writing) + self.slowness(state, path)
    }

    pub(crate) fn install(&self, id: FaultId, fault: DiskFault) {
        let mut state = lock(&self.state);
        if let DiskFault::BitRot { path_contains, bits } = fault.inner() {
            let rng = self.seed.stream(&format!("disk/{}/rot/{}", self.name, id.0));
            let flipped = rot(&mut state, &fault, path_contains, *bits, rng);
            self.count(id, "bits-flipped", flipped);
        }
        state.faults.add(id, fault);
    }

    pub(crate) fn remove(&self, id: FaultId) {
        let mut state = lock(&self.state);
        state.faults.remove(id);
        let released = state.faults.take_released();
        drop(state);
        for act in released {
            act();
        }
    }

    /// Determines which unsynced changes survive a power loss.
    pub(crate) fn power_loss(&self) -> crash::Losses {
        let mut state = lock(&self.state);
        state.generation += 1;
        let mut rng = self.seed.stream(&format!("disk/{}/power-loss/{}", self.name, state.generation));
        let losses = state.tree.power_loss(self.alarm.now(), self.config.orders_appends, &mut rng);
        let void = std::mem::take(&mut state.faults.stalled);
        drop(state);
        drop(void);
        losses
    }

    /// Deletes all files.
    pub(crate) fn wipe(&self) {
        let mut state = lock(&self.state);
        state.generation += 1;
        let old = std::mem::replace(&mut state.tree, Tree::new());
        let void = std::mem::take(&mut state.faults.stalled);
        drop(state);
        drop((old, void));
    }

    /// Deletes one directory, if it exists.
    pub(crate) fn wipe_directory(&self, path: &Path) {
        let _ = lock(&self.state).tree.destroy(path, self.alarm.now());
    }

    /// See [`World::edit_file`](crate::World::edit_file).
    pub(crate) fn edit(&self, path: &Path, content: Option<Bytes>) -> io::Result<()> {
        let (tree, now) = (&mut lock(&self.state).tree, self.alarm.now());
        let removed = tree.destroy(path, now);
        let Some((content, parent)) = content.zip(path.parent()) else { return removed };
        tree.create_dir_all(parent, now)?;
        let inode = tree.parent_and_name(path).and_then(|entry| tree.create_file(entry, now))?;
        tree.change_file(inode, |data| {
            data.append(content, now);
            data.synced(data.next_write());
        })?;
        for above in parent.ancestors() {
            let dir = tree.find(above).and_then(|inode| tree.dir(inode))?;
            dir.synced(dir.next_change());
        }
        Ok(())
    }

    pub(crate) fn listen(&self, listener: Listener) {
        lock(&self.state).listener = Some(listener);
    }

    pub(crate) fn listen_for_points(&self, listener: Option<points::PointListener>) {
        let _old = std::mem::replace(&mut lock(&self.state).point_listener, listener);
    }

    pub(crate) fn limit_open_files(&self, limit: u32) {
        lock(&self.state).max_open_files = limit;
    }

    /// See [`World::synced_from`](crate::World::synced_from).
    pub(crate) fn synced_from(&self, path: &Path, from: u64) -> Bytes {
        let mut state = lock(&self.state);
        let file = state.tree.find(path).and_then(|inode| state.tree.file(inode));
        file.map_or_else(|_| Bytes::new(), |file| file.data.synced_from(from, self.alarm.now()))
    }

    /// See [`World::unsynced_files`](crate::World::unsynced_files).
    pub(crate) fn unsynced_files(&self, folder: &str) -> Vec<(String, u64)> {
        let tree = &mut lock(&self.state).tree;
        tree.find(Path::new(folder)).map(|inode| tree.unsynced_files(inode)).unwrap_or_default()
    }

    pub(crate) fn unsynced_cuts(&self, folder: &str) -> Vec<String> {
        let tree = &mut lock(&self.state).tree;
        tree.find(Path::new(folder)).map(|inode| tree.unsynced_cuts(inode)).unwrap_or_default()
    }

    /// A snapshot of the files as a process on the host would read them.
    pub(crate) fn snapshot(&self) -> DiskSnapshot {
        let mut state = lock(&self.state);
        let files = state.tree.files();
        let content = files.into_iter().filter_map(|(path, inode)| {
            let rope = state.tree.file(inode).ok()?.data.cache.clone();
            Some((path, rope))
        });
        DiskSnapshot(content.collect())
    }

    /// The same for the files in one folder.
    pub(crate) fn folder_snapshot(&self, folder: &str, is_wanted: &dyn Fn(&str) -> bool) -> Option<DiskSnapshot> {
        let tree = &mut lock(&self.state).tree;
        let entries = &tree.find(Path::new(folder)).and_then(|inode| tree.dir(inode)).ok()?.entries;
        let wanted = entries.iter().filter(|(name, _)| is_wanted(name));
        let wanted: Vec<_> = wanted.map(|(name, inode)| ([folder, name].concat(), *inode)).collect();
        let file = |(path, inode)| Some((path, tree.file(inode).ok()?.data.cache.clone()));
        Some(DiskSnapshot(wanted.into_iter().filter_map(file).collect()))
    }

    pub(crate) fn digests(&self, folder: &str, number_of: &dyn Fn(&str) -> Option<i64>) -> Option<Vec<(i64, u128)>> {
        let tree = &mut lock(&self.state).tree;
        let entries = &tree.find(Path::new(folder)).and_then(|inode| tree.dir(inode)).ok()?.entries;
        let wanted: Vec<_> = entries.iter().filter_map(|(name, inode)| Some((number_of(name)?, *inode))).collect();
        let digest = |(number, inode)| Some((number, tree.file(inode).ok()?.data.cache.digest()));
        Some(wanted.into_iter().filter_map(digest).collect())
    }

    pub(crate) fn read_file(&self, path: &str) -> Option<Bytes> {
        let tree = &mut lock(&self.state).tree;
        Some(tree.find(Path::new(path)).and_then(|inode| tree.file(inode)).ok()?.data.cache.read(0, usize::MAX))
    }

    pub(crate) fn last_file(&self, folder: &str, is_wanted: &dyn Fn(&str) -> bool) -> Option<String> {
        let tree = &mut lock(&self.state).tree;
        tree.find(Path::new(folder))
            .and_then(|inode| tree.dir(inode))
            .ok()?
            .entries
            .keys()
            .rfind(|name| is_wanted(name))
            .cloned()
    }

    pub(crate) fn flip_bit(&self, path: &str, bit: u64) {
        let mut state = lock(&self.state);
        let found = state.tree.files().into_iter().find(|(other, _)| other == path);
        if let Some(Ok(file)) = found.map(|(_, inode)| state.tree.file(inode)) {
            file.data.rot(bit / 8, (bit % 8) as u32);
        }
    }
}

/// Flips durable bits in files whose path contains `part`. Returns the number of flipped bits.
fn rot(state: &mut State, fault: &DiskFault, part: &str, bits: u32, mut rng: ChaCha8Rng) -> u64 {
    let mut candidates = state.tree.files();
    candidates.retain(|(path, inode)| {
        path.contains(part)
            && fault.at(Path::new(path)).is_some()
            && state.tree.file(*inode).is_ok_and(|file| file.data.durable_len() > 0)
    });
    for _ in 0..bits {
        let drawn = below(&mut rng, candidates.len() as u64) as usize;
        let Some((_, inode)) = candidates.get(drawn) else { return 0 };
        if let Ok(file) = state.tree.file(*inode) {
            let position = below(&mut rng, file.data.durable_len());
            file.data.rot(position, below(&mut rng, 8) as u32);
        }
    }
    u64::from(bits)
}

/// The files of a host at one point in time. It shares all but the last few KiB of each file with the disk.
#[derive(Clone, Default)]
pub struct DiskSnapshot(LeanMap<String, rope::Rope>);

impl DiskSnapshot {
    /// All files in the order of their paths, with their lengths. Paths begin with a slash.
    pub fn files(&self) -> impl Iterator<Item = (&str, u64)> {
        self.0.iter().map(|(path, rope)| (path.as_str(), rope.len()))
    }

    /// The rest of each path that begins with `prefix`, in order.
    pub fn names_after<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.range(prefix.to_owned()..).map_while(move |(path, _)| path.strip_prefix(prefix))
    }

    /// The same without the files whose path ends with `suffix`.
    #[must_use]
    pub fn without(mut self, suffix: &str) -> Self {
        self.0.retain(|path, _| !path.ends_with(suffix));
        self
    }

    /// The length of a file. `None` if it does not exist.
    #[must_use]
    pub fn len(&self, path: &str) -> Option<u64> {
        self.0.get(path).map(rope::Rope::len)
    }

    /// The content of a file. `None` if it does not exist.
    #[must_use]
    pub fn read(&self, path: &str) -> Option<Bytes> {
        self.0.get(path).map(|rope| rope.read(0, usize::MAX))
    }

    /// Up to `len` bytes of a file from `position`. `None` if the file does not exist.
    #[must_use]
    pub fn read_at(&self, path: &str, position: u64, len: usize) -> Option<Bytes> {
        self.0.get(path).map(|rope| rope.read(position, len))
    }
}
