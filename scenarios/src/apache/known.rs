//! Bugs of Apache Kafka that a failed run can be recognized as.

use reports::RunReport;
use std::collections::BTreeSet;

/// Signs that only the files show.
pub(crate) const WROTE_UNREGISTERED: &str = "a leader wrote before its process was registered";
pub(crate) const UNEVEN_REPLICAS: &str = "a partition lacked a member, and had not as many replicas as partition 0";

struct Bug {
    /// Its ticket, or its page in docs/findings.
    name: &'static str,
    title: &'static str,
    /// `None` if 4.3.1 has it.
    fixed_in: Option<&'static str>,
    /// It fails at least one of these checks.
    checks: &'static [&'static str],
    /// Further checks that can fail with it. `None` if it loses or changes records, after which any check can.
    effects: Option<&'static [&'static str]>,
    /// The parts of a line that a node logs, or that is in the evidence of a check.
    sign: &'static [&'static str],
}

/// These can fail if a broker or a leader does not come back.
const OUTAGE: &[&str] = &[
    "brokers-unfenced",
    "canaries",
    "converges",
    "high-watermark-at-log-end",
    "isr-full",
    "leader-everywhere",
    "replicas-equal",
    "unresolved-op",
];

/// The name and the title of each.
pub(crate) fn known_bugs() -> impl Iterator<Item = (&'static str, &'static str)> {
    BUGS.iter().map(|bug| (bug.name, bug.title))
}

const BUGS: &[Bug] = &[
    Bug {
        name: "KAFKA-14616",
        title: "a broker keeps the log of a topic that was replaced while it was down",
        fixed_in: Some("3.7.0"),
        checks: &["converges"],
        effects: Some(OUTAGE),
        sign: &["Unable to start fetching", "InconsistentTopicIdException"],
    },
    Bug {
        name: "KAFKA-15489",
        title: "a leader of the quorum that is cut off never resigns",
        fixed_in: Some("3.7.0"),
        checks: &["deposed-leader"],
        effects: Some(&[]),
        sign: &["still acted as leader of quorum epoch"],
    },
    Bug {
        name: "KAFKA-16541",
        title: "a power loss destroys the file of leader epochs",
        fixed_in: Some("3.8.0"),
        checks: &["converges"],
        effects: Some(OUTAGE),
        sign: &["Malformed line in checkpoint file", "leader-epoch-checkpoint"],
    },
    Bug {
        name: "KAFKA-16814",
        title: "a broker does not start after a crash while it created a log",
        fixed_in: Some("3.7.1"),
        checks: &["converges"],
        effects: Some(OUTAGE),
        sign: &["does not have a topic ID"],
    },
    Bug {
        name: "KAFKA-20734",
        title: "a partition without a leader never gets the marker of a transaction",
        fixed_in: None,
        checks: &["aborted-read", "conservation", "hanging-transaction", "torn-transaction", "transform-once"],
        effects: Some(&["canaries", "compacted-last-value", "contiguity", "transactions-decided"]),
        sign: &["while trying to send transaction markers", "likely deleted already"],
    },
    Bug {
        name: "offline-partition-forgets-its-leaders",
        title: "a partition gets no leader if min.insync.replicas changes while it has none",
        fixed_in: None,
        checks: &["leader-everywhere"],
        effects: Some(OUTAGE),
        sign: &["Removed ELRs from"],
    },
    Bug {
        name: "coordinator-forgets-assignors",
        title: "a new coordinator knows only the assignor that a group uses",
        fixed_in: None,
        checks: &["canaries", "fatal-error"],
        effects: Some(&[]),
        sign: &["gets the fatal error INCONSISTENT_GROUP_PROTOCOL"],
    },
    Bug {
        name: "recovery-deletes-segments",
        title: "an error of the disk during recovery makes a broker delete intact records",
        fixed_in: None,
        checks: &["committed-truncated", "metadata-truncated", "recovered-log"],
        effects: None,
        sign: &["Found invalid offset during recovery"],
    },
    Bug {
        name: "unregistered-broker-writes",
        title: "a restarted broker writes in the leader epoch of its former process",
        fixed_in: None,
        checks: &["log-matching"],
        effects: None,
        sign: &[WROTE_UNREGISTERED],
    },
    Bug {
        name: "failed-sync-loses-metadata",
        title: "a voter counts the bytes of a failed sync as synced after its restart",
        fixed_in: None,
        checks: &[
            "metadata-leader-completeness",
            "metadata-log-matching",
            "metadata-truncated",
            "quorum-high-watermark",
        ],
        effects: None,
        sign: &["Error while flushing log for __cluster_metadata"],
    },
    Bug {
        name: "replaced-reassignment-never-ends",
        title: "a reassignment whose target is replaced both adds and removes a broker",
        fixed_in: None,
        checks: &["reassignment", "reassignments-end"],
        effects: Some(&[]),
        sign: &["without being a replica, or is in both"],
    },
    Bug {
        name: "rebuilt-replica-shows-aborted-records",
        title: "a follower that is rebuilt from the object store loses its producers",
        fixed_in: None,
        checks: &["aborted-read"],
        effects: Some(&[]),
        sign: &["Updated the epoch cache from remote tier"],
    },
    Bug {
        name: "truncation-deletes-tiered-records",
        title: "a truncation below the local start drops the records in the object store",
        fixed_in: None,
        checks: &["lost-write"],
        effects: None,
        sign: &["Deleted remote log segment", "due to leader-epoch-cache truncation"],
    },
    Bug {
        name: "static-member-fences-itself",
        title: "a static member that repeats its first heartbeat gets a fatal error",
        fixed_in: None,
        checks: &["fatal-error"],
        effects: Some(&[]),
        sign: &["gets the fatal error UNRELEASED_INSTANCE_ID"],
    },
    Bug {
        name: "late-registration",
        title: "a late registration of its former process leaves a broker fenced",
        fixed_in: None,
        checks: &["brokers-unfenced"],
        effects: Some(OUTAGE),
        sign: &["heartbeat request but received error STALE_BROKER_EPOCH"],
    },
    Bug {
        name: "duplicate-log-directories",
        title: "a broker has one log in two directories, and does not start",
        fixed_in: None,
        checks: &["converges"],
        effects: Some(OUTAGE),
        sign: &["Duplicate log directories for"],
    },
    Bug {
        name: "torn-batch-header",
        title: "recovery keeps a batch whose offset a power loss has erased",
        fixed_in: None,
        checks: &["log-readable"],
        effects: None,
        sign: &["batch 0..=", "follows batch"],
    },
    Bug {
        name: "empty-time-index-expires-records",
        title: "retention deletes a new segment whose time index a power loss has erased",
        fixed_in: None,
        checks: &["deleted-segments"],
        effects: None,
        sign: &["largestRecordTimestamp=0) due to log retention time"],
    },
    Bug {
        name: "full-time-index",
        title: "a follower or the cleaner stops when it overfills a small time index",
        fixed_in: None,
        checks: &["cleanup-progress", "isr-full"],
        effects: Some(OUTAGE),
        sign: &["TimeIndex.lambda$maybeAppend"],
    },
    Bug {
        name: "minimum-isr-of-partition-0",
        title: "the controller caps min.insync.replicas by the replicas of another partition",
        fixed_in: None,
        checks: &["eligible-leaders"],
        effects: Some(&[]),
        sign: &[UNEVEN_REPLICAS],
    },
];

fn numbers(version: &str) -> Vec<u32> {
    version.split(['.', '-']).map_while(|part| part.parse().ok()).collect()
}

/// The first of the bugs that this version has and whose signs the run shows, if together they explain every failed check.
fn recognize(version: &str, failed: &[&str], shows: impl Fn(&[&str]) -> bool) -> Option<&'static Bug> {
    let seen = BUGS.iter().filter(|bug| {
        bug.fixed_in.is_none_or(|fixed| numbers(version) < numbers(fixed))
            && failed.iter().any(|check| bug.checks.contains(check))
            && shows(bug.sign)
    });
    let seen: Vec<&Bug> = seen.collect();
    let explains = |bug: &Bug, check| bug.checks.contains(check) || bug.effects.is_none_or(|all| all.contains(check));
    seen.first().copied().filter(|_| failed.iter().all(|check| seen.iter().any(|bug| explains(bug, check))))
}

pub(crate) fn name_known_bug(report: &mut RunReport, signs: &BTreeSet<&str>) -> Option<()> {
    let kafka = report.timeline.kafka.as_ref().filter(|_| !report.violations.is_empty())?;
    let failed: Vec<&str> = report.violations.iter().map(|violation| violation.check.as_str()).collect();
    let evidence = || report.violations.iter().flat_map(|violation| &violation.evidence);
    let Bug { name, title, fixed_in, .. } = recognize(&kafka.version, &failed, |sign| {
        signs.contains(sign[0])
            || kafka.has_logged(sign)
            || evidence().any(|line| sign.iter().all(|part| line.contains(part)))
    })?;
    let fix = fixed_in.map(|version| format!(" It is fixed in {version}.")).unwrap_or_default();
    report.known = format!("Yes, the run has the signs of {name}: {title}.{fix}");
    report.timeline.kafka.as_mut()?.known_bug = Some((*name).to_owned());
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bug_is_named_only_if_the_version_the_sign_and_all_failed_checks_fit() {
        let name = |version, failed: &[&str], line: &str| {
            recognize(version, failed, |sign| sign.iter().all(|part| line.contains(part))).map(|bug| bug.name)
        };
        let line = "Log(dir=/data/a-0) does not have a topic ID";
        assert_eq!(name("3.7.0", &["converges"], line), Some("KAFKA-16814"));
        assert_eq!(name("3.7.1", &["converges"], line), None);
        assert_eq!(name("3.10.0-SNAPSHOT", &["converges"], line), None);
        assert_eq!(name("3.7.0", &["converges", "lost-write"], line), None);
        assert_eq!(name("3.7.0", &["converges"], "Kafka Server started"), None);
        assert_eq!(name("4.3.1", &["converges", "isr-full"], "Removed ELRs from"), None, "each partition has a leader");
        assert!(
            BUGS.iter()
                .flat_map(|bug| bug.checks.iter().chain(bug.effects.unwrap_or_default()))
                .all(|check| checker::CheckInfo::find(check).is_some())
        );
    }
}
