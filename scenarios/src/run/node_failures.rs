//! Judges the failures inside nodes. An exit, a failed directory or a dead thread needs a fault or a step that explains it.
//! No fault explains a programming error.

use crate::cluster::failures::{Failure, Kind};
use crate::cluster::node_name;
use checker::{CheckResult, Proof};
use reports::text::{counted, moment};
use reports::{FaultLine, NO_EXCEPTION, NO_NODE_FAILURE};
use std::collections::BTreeMap;

/// The checks that have no entry in the judge's registry, with their guarantees.
pub(crate) const NODE_CHECKS: [(&str, &str); 2] = [
    (
        NO_NODE_FAILURE,
        "A node does not exit, give up a log directory or lose a thread, unless a fault or a step explains it.",
    ),
    (NO_EXCEPTION, "A node of Apache Kafka logs no exception that shows a programming error."),
];

/// How Apache Kafka names an error of the disk, or the failed directory that has followed from one.
const OF_DISKS: &[&str] =
    &["Input/output error", "No space left on device", "SyncFailedException", "KafkaStorageException", "log dir"];

/// How it refuses the settings of the scenario.
const OF_SETTINGS: &[&str] = &["config.ConfigException", "KafkaConfig$.fromProps", "KafkaConfig.<init>"];

/// How it gives up waiting for the controllers after a start.
const OF_REGISTRATION: &[&str] = &["unable to register with the controller quorum"];

/// After these steps, our broker refuses to use what it finds. The checks of these steps judge how it does that.
const SLIPS: &[&str] = &["damage-file", "bit-rot", "reconfigure", "limit-files", "wipe"];

fn has_any(failure: &Failure, texts: &[&str]) -> bool {
    texts.iter().any(|text| failure.entry.has(text))
}

/// A node has not started because of the scenario's settings. That makes a run inconclusive.
fn refuses_settings(failure: &Failure) -> bool {
    failure.situation.at.is_zero() && has_any(failure, OF_SETTINGS)
}

fn is_explained(failure: &Failure, faults: &[FaultLine], is_apache: bool) -> bool {
    let situation = &failure.situation;
    let had_disk_error = !situation.disk_errors.is_empty();
    let earlier = || faults.iter().filter(|fault| fault.from <= situation.at);
    let was_hit_by = |kinds: &[&str]| {
        earlier().any(|fault| kinds.contains(&fault.kind.as_str()) && fault.nodes.contains(&situation.node))
    };
    let was_disturbed = || earlier().any(|fault| fault.to.is_none_or(|to| to > situation.started));

    match &failure.kind {
        Kind::Exception => false,
        Kind::Directory(path) => situation.disk_errors.contains(path),
        _ if !is_apache => had_disk_error || was_hit_by(SLIPS),
        // The simulation could not even read its files.
        Kind::Exit(how) if how.starts_with("did not start") => had_disk_error,
        _ if has_any(failure, OF_REGISTRATION) => was_disturbed(),
        _ => had_disk_error && has_any(failure, OF_DISKS),
    }
}

fn proof(failure: &Failure) -> Proof {
    let (at, phrase) = (moment(failure.situation.at), failure.phrase());
    let end = match (&failure.kind, failure.count) {
        (Kind::Exception, 1) => String::new(),
        (Kind::Exception, count) => format!(" ({} in all)", counted(count, "time")),
        _ => ", and no fault or step explains that".to_owned(),
    };

    let mut evidence = vec![format!("at {at}, {phrase}{end}")];
    evidence.extend(failure.entry.excerpt());
    evidence
        .extend(failure.entry.has("Java heap space").then(|| "--jvm-option -Xmx1g gives it a larger heap".to_owned()));
    evidence.push(format!("{}{}", reports::GROUPED_AS, failure.group()));
    Proof { subject: None, by: Some(node_name(failure.situation.node)), evidence }
}

/// Returns the results of the checks, and sentences about the failures of Apache Kafka that are no violations.
pub(super) fn judge(failures: &[Failure], faults: &[FaultLine], is_apache: bool) -> (Vec<CheckResult>, Vec<String>) {
    let mut checks = Vec::from(NODE_CHECKS.map(|(id, _)| CheckResult::new(id)));
    checks.iter_mut().for_each(|check| check.opportunity(1));

    let (mut exits, mut harmless) = (BTreeMap::new(), BTreeMap::new());
    for failure in failures.iter().filter(|failure| !refuses_settings(failure)) {
        let (is_exception, at) = (failure.kind == Kind::Exception, failure.situation.at);
        if let Some(why) = crate::apache::harmless(&failure.entry).filter(|_| is_exception) {
            let sentence = || format!("At {}, {}. That is known and harmless: {why}.", moment(at), failure.phrase());
            harmless.entry(failure.group()).or_insert_with(sentence);
        } else if !is_explained(failure, faults, is_apache) {
            let index = usize::from(is_exception);
            checks[index].violate_and_keep(NODE_CHECKS[index].1, proof(failure), u64::try_from(at.as_nanos()).ok());
        } else if is_apache && matches!(failure.kind, Kind::Exit(_)) && !at.is_zero() {
            exits.insert(failure.situation.node, format!("At {}, {}", moment(at), failure.phrase_with_error()));
        }
    }

    checks.retain(|check| is_apache || check.id != NO_EXCEPTION);
    (checks, exits.into_values().chain(harmless.into_values()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::apache::log::Level;
    use crate::cluster::failures::{Failures, Situation};
    use broker_types::NodeId;
    use std::time::Duration;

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
        let violations = judge(&failures.finish(), &[], true).0.into_iter().flat_map(|check| check.violations);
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
