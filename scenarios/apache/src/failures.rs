//! Finds the failures in the output of the nodes, and says what could explain each.

use super::harmless::harmless;
use super::log::{Entry, Level, Thrown};
use broker_types::NodeId;
use broker_types::lean::LeanMap;
use scenarios_runner::observers::node_failures::{Explanation, Failure, Kind, Situation};
use std::time::Duration;

/// A run with more different failures cannot pass.
const MAX_FAILURES: usize = 10_000;
/// Entries of a process that are this close to each other can be about the same failure.
const NEAR: Duration = Duration::from_secs(1);

/// How Apache Kafka names an error of the disk, or the failed directory that has followed from one.
const OF_DISKS: &[&str] =
    &["Input/output error", "No space left on device", "SyncFailedException", "KafkaStorageException", "log dir"];

/// How it refuses the settings of the scenario.
const OF_SETTINGS: &[&str] = &["config.ConfigException", "KafkaConfig$.fromProps", "KafkaConfig.<init>"];

/// How it gives up waiting for the controllers after a start.
const OF_REGISTRATION: &[&str] = &["unable to register with the controller quorum"];

/// A failure with its entry in the log, which can be empty.
struct Logged {
    kind: Kind,
    situation: Situation,
    entry: Entry,
    count: u64,
}

impl Logged {
    fn explanation(&self) -> Explanation {
        let has_any = |texts: &[&str]| texts.iter().any(|text| self.entry.has(text));
        match &self.kind {
            _ if self.situation.at.is_zero() && has_any(OF_SETTINGS) => Explanation::Settings,
            Kind::Exception => harmless(&self.entry).map_or(Explanation::Nothing, Explanation::Harmless),
            Kind::Directory(path) => Explanation::DiskErrorIn(path.clone()),
            // The simulation could not even read its files.
            Kind::Exit(how) if how.starts_with("did not start") => Explanation::DiskErrorOr(&[]),
            _ if has_any(OF_REGISTRATION) => Explanation::AnyFault,
            _ if has_any(OF_DISKS) => Explanation::DiskErrorOr(&[]),
            _ => Explanation::Nothing,
        }
    }

    fn to_failure(&self) -> Failure {
        let advice = self.entry.has("Java heap space").then(|| "--jvm-option -Xmx1g gives it a larger heap".to_owned());
        Failure {
            kind: self.kind.clone(),
            situation: self.situation.clone(),
            excerpt: self.entry.excerpt().into_iter().chain(advice).collect(),
            cause: self.entry.cause().map(|thrown| thrown.to_string()),
            explanation: self.explanation(),
            count: self.count,
        }
    }
}

/// A process, and what its failures have in common. The last part says whether they are known to be harmless.
type Key = (NodeId, Duration, Kind, Option<Thrown>, bool);

#[derive(Default)]
pub(super) struct Failures {
    all: LeanMap<Key, Logged>,
    /// The warning or error that each node is still printing.
    open: LeanMap<NodeId, (Level, Situation, Entry)>,
    /// The first fatal error of each node's process, or else its last error.
    last_errors: LeanMap<NodeId, (Situation, Entry)>,
    /// The last error of each node that names an exception of its disk.
    last_disk_errors: LeanMap<NodeId, Entry>,
}

impl Failures {
    /// Reads a line of Apache Kafka's output. `situation` is needed if it begins a warning or an error.
    pub(super) fn read(&mut self, node: NodeId, line: &str, situation: Option<Situation>) {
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
    pub(super) fn exited(&mut self, situation: &Situation, how: &str) {
        self.end_entry(situation.node);
        let error = self.last_errors.remove(&situation.node).filter(|(last, _)| last.started == situation.started);
        let error = error.filter(|(last, entry)| entry.is_fatal() || situation.at <= last.at + NEAR);
        self.add(Kind::Exit(how.to_owned()), situation, &error.map(|(_, entry)| entry).unwrap_or_default());
    }

    fn add(&mut self, kind: Kind, situation: &Situation, entry: &Entry) {
        let is_harmless = harmless(entry).is_some();
        let key = (situation.node, situation.started, kind.clone(), entry.cause(), is_harmless);
        if !self.is_full() {
            let first = || Logged { kind, situation: situation.clone(), entry: entry.clone(), count: 0 };
            self.all.entry(key).or_insert_with(first).count += 1;
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.all.len() >= MAX_FAILURES
    }

    pub(super) fn first_exit(&self) -> Option<Failure> {
        self.all.values().find(|one| matches!(one.kind, Kind::Exit(_))).map(Logged::to_failure)
    }

    /// Takes all failures.
    pub(super) fn finish(&mut self) -> Vec<Failure> {
        while let Some(node) = self.open.keys().next().copied() {
            self.end_entry(node);
        }
        let mut all: Vec<Logged> = std::mem::take(&mut self.all).into_values().collect();

        // Kafka often names an exception in a message, and logs its stack in another one.
        let mention = |one: &Logged| {
            let class = one.entry.cause().filter(|_| one.kind == Kind::Exception)?.class;
            Some((one.situation.node, class, one.situation.at))
        };
        let traced: Vec<_> = all.iter().filter(|one| one.entry.has_frames()).filter_map(mention).collect();
        let is_traced = |(node, class, at): (NodeId, String, Duration)| {
            traced.iter().any(|other| (other.0, &other.1) == (node, &class) && other.2.abs_diff(at) <= NEAR)
        };
        all.retain(|one| one.entry.has_frames() || !mention(one).is_some_and(is_traced));

        all.iter().map(Logged::to_failure).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The groups of the violations of a process with this output and these errors of its disk. The line `exit` ends it.
    fn violated(output: &str, disk_errors: &[&str]) -> Vec<String> {
        let (node, disk_errors) = (NodeId(1), disk_errors.iter().map(ToString::to_string).collect());
        let situation = Situation { node, started: Duration::ZERO, at: Duration::from_secs(3), disk_errors };
        let mut failures = Failures::default();
        for line in output.lines() {
            match line {
                "exit" => failures.exited(&situation, "exited with code 1"),
                _ => {
                    failures.read(node, line, (Level::of(line) != Some(Level::Information)).then(|| situation.clone()));
                }
            }
        }
        let violations = scenarios_runner::phases::judge_failures(&failures.finish(), &[], true)
            .0
            .into_iter()
            .flat_map(|check| check.violations);
        violations.map(|violation| reports::group_of(&violation).unwrap().to_owned()).collect()
    }

    #[test]
    fn only_an_error_in_that_directory_explains_its_failure() {
        let output = "WARN Stopping serving replicas in dir /data2 with uuid (ReplicaManager)";
        assert_eq!(violated(output, &[]), ["a failed directory"]);
        assert_eq!(violated(output, &["/data"]), ["a failed directory"]);
        assert!(violated(output, &["/data2"]).is_empty());
    }

    #[test]
    fn an_error_of_the_disk_explains_only_the_exits_and_dead_threads_that_name_it() {
        let full = "ERROR [cleaner]: Error due to (A)\njava.io.IOException: No space left on device\n\tat kafka.A.b(A.java:1)\nexit";
        let both = ["a dead thread after IOException in A.b", "an exit after IOException in A.b"];
        assert_eq!(violated(full, &[]), both);
        assert!(violated(full, &["/data"]).is_empty());
        let sync = full.replace("IOException: No space left on device", "SyncFailedException: sync failed");
        assert_eq!([violated(&sync, &[]).len(), violated(&sync, &["/data"]).len()], [2, 0]);
        assert_eq!(violated(&full.replace("No space left", "Malformed line"), &["/data"]), both);
        assert_eq!(violated("INFO bye (A)\nexit", &["/data"]), ["an exit"]);
    }

    #[test]
    fn a_frequent_exception_counts_once_and_hides_no_other() {
        let entry = |method| format!("WARN a (A)\njava.lang.NullPointerException\n\tat kafka.A.{method}(A.java:1)\n");
        let output = entry("often").repeat(50) + &entry("once");
        assert_eq!(
            violated(&output, &["/data"]),
            ["NullPointerException in A.often", "NullPointerException in A.once"]
        );
    }
}
