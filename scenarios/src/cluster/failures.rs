//! What went wrong inside the nodes: exits, failed directories, dead threads and exceptions. [`crate::run`] judges them.

use super::log_dir;
use crate::apache::log::{Entry, Level, Thrown};
use crate::recorder::START;
use broker_types::NodeId;
use broker_types::lean::LeanSort;
use sim::{HostId, SimTime, World};
use std::collections::BTreeMap;
use std::time::Duration;

/// A run with more different failures cannot pass.
const MAX_FAILURES: usize = 10_000;
/// Entries of a process that are this close to each other can be about the same failure.
const NEAR: Duration = Duration::from_secs(1);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Kind {
    /// One that shows a programming error.
    Exception,
    /// With its path.
    Directory(String),
    Thread,
    /// With a phrase: `exited with code 1`.
    Exit(String),
}

/// The situation of a process at one moment. Times count from the start of the traffic.
#[derive(Clone, Debug)]
pub(crate) struct Situation {
    pub(crate) node: NodeId,
    pub(crate) started: Duration,
    pub(crate) at: Duration,
    /// The log directories in which the disk has returned an error to this process.
    pub(crate) disk_errors: Vec<String>,
}

impl Situation {
    pub(super) fn now(world: &World, (node, host): (NodeId, HostId), started: SimTime) -> Self {
        let directories = (1..=crate::file::Cluster::MAX_LOG_DIRS).map(log_dir);
        let disk_errors = directories.filter(|path| world.last_disk_error(host, path) >= Some(started)).collect();
        Situation { node, started: started.since(START), at: world.now().since(START), disk_errors }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub(crate) kind: Kind,
    /// When it happened first.
    pub(crate) situation: Situation,
    /// What the node has logged about it; can be empty.
    pub(crate) entry: Entry,
    /// How often this process had it.
    pub(crate) count: u64,
}

/// A process, and what its failures have in common. The last part says whether they are known to be harmless.
type Key = (NodeId, Duration, Kind, Option<Thrown>, bool);

#[derive(Default)]
pub(crate) struct Failures {
    all: BTreeMap<Key, Failure>,
    /// The warning or error that each node is still printing.
    open: BTreeMap<NodeId, (Level, Situation, Entry)>,
    /// The first fatal error of each node's process, or else its last error.
    last_errors: BTreeMap<NodeId, (Situation, Entry)>,
    /// The last error of each node that names an exception of its disk.
    last_disk_errors: BTreeMap<NodeId, Entry>,
}

impl Failures {
    /// Reads a line of Apache Kafka's output. `situation` is needed if it begins a warning or an error.
    pub(crate) fn read(&mut self, node: NodeId, line: &str, situation: Option<Situation>) {
        if let Some(level) = Level::of(line) {
            self.end_entry(node);
            self.open.extend(situation.map(|situation| (node, (level, situation, Entry::default()))));
        }
        if let Some((.., entry)) = self.open.get_mut(&node) {
            entry.push(line);
        }
    }

    fn end_entry(&mut self, node: NodeId) {
        let Some((level, situation, entry)) = self.open.remove(&node) else { return };
        if let Some(path) = entry.failed_directory() {
            let cause = self.last_disk_errors.get(&node).unwrap_or(&entry).clone();
            self.add(Kind::Directory(path.to_owned()), &situation, &cause);
        }
        if entry.ends_thread() {
            self.add(Kind::Thread, &situation, &entry);
        }
        if entry.programming_error().is_some() {
            self.add(Kind::Exception, &situation, &entry);
        }

        if entry.has("(LogDirFailureChannel)") {
            self.last_disk_errors.insert(node, entry.clone());
        }
        // A shutdown logs further errors, which are not its cause.
        let is_ending = |(last, error): &(Situation, Entry)| last.started == situation.started && error.is_fatal();
        if level == Level::Error && !self.last_errors.get(&node).is_some_and(is_ending) {
            let cause = self.last_disk_errors.get(&node).filter(|_| entry.has("Shutdown broker because"));
            self.last_errors.insert(node, (situation, entry.caused_by(cause)));
        }
    }

    /// Records that a process has ended by itself.
    pub(crate) fn exited(&mut self, situation: &Situation, how: &str) {
        self.end_entry(situation.node);
        let error = self.last_errors.remove(&situation.node).filter(|(last, _)| last.started == situation.started);
        let error = error.filter(|(last, entry)| entry.is_fatal() || situation.at <= last.at + NEAR);
        self.add(Kind::Exit(how.to_owned()), situation, &error.map(|(_, entry)| entry).unwrap_or_default());
    }

    fn add(&mut self, kind: Kind, situation: &Situation, entry: &Entry) {
        let is_harmless = crate::apache::harmless(entry).is_some();
        let key = (situation.node, situation.started, kind.clone(), entry.cause(), is_harmless);
        if !self.is_full() {
            let first = || Failure { kind, situation: situation.clone(), entry: entry.clone(), count: 0 };
            self.all.entry(key).or_insert_with(first).count += 1;
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.all.len() >= MAX_FAILURES
    }

    pub(crate) fn exits(&self) -> impl Iterator<Item = &Failure> {
        self.all.values().filter(|failure| matches!(failure.kind, Kind::Exit(_)))
    }

    /// Returns all failures in order of time.
    pub(crate) fn finish(&mut self) -> Vec<Failure> {
        while let Some(node) = self.open.keys().next().copied() {
            self.end_entry(node);
        }
        let mut all: Vec<Failure> = std::mem::take(&mut self.all).into_values().collect();

        // Kafka often names an exception in a message, and logs its stack in another one.
        let mention = |one: &Failure| {
            let class = one.entry.cause().filter(|_| one.kind == Kind::Exception)?.class;
            Some((one.situation.node, class, one.situation.at))
        };
        let traced: Vec<_> = all.iter().filter(|one| one.entry.has_frames()).filter_map(mention).collect();
        let is_traced = |(node, class, at): (NodeId, String, Duration)| {
            traced.iter().any(|other| (other.0, &other.1) == (node, &class) && other.2.abs_diff(at) <= NEAR)
        };
        all.retain(|one| one.entry.has_frames() || !mention(one).is_some_and(is_traced));

        all.lean_sort_by_key(|failure| failure.situation.at);
        all
    }
}

impl Failure {
    /// `broker-1 exited with code 1`.
    pub(crate) fn phrase(&self) -> String {
        let node = super::node_name(self.situation.node);
        match &self.kind {
            Kind::Exception => format!("{node} logged {}", self.group()),
            Kind::Directory(path) => format!("{node} gave up its log directory {path}"),
            Kind::Thread => format!("a thread of {node} died"),
            Kind::Exit(how) => format!("{node} {how}"),
        }
    }

    /// The phrase, followed by the node's error and its cause.
    pub(crate) fn phrase_with_error(&self) -> String {
        [self.phrase()].into_iter().chain(self.entry.excerpt().into_iter().take(2)).collect::<Vec<_>>().join(": ")
    }

    /// What it has in common with the same failure of other nodes and runs.
    pub(crate) fn group(&self) -> String {
        let cause = self.entry.cause().map(|thrown| thrown.to_string());
        let what = match self.kind {
            Kind::Exception => return cause.unwrap_or_default(),
            Kind::Directory(_) => "a failed directory",
            Kind::Thread => "a dead thread",
            Kind::Exit(_) => "an exit",
        };
        cause.map_or(what.to_owned(), |cause| format!("{what} after {cause}"))
    }
}
