//! Bugs of Apache Kafka that a failed run can be recognized as.

use reports::RunReport;

struct Bug {
    /// Its ticket, or its page in docs/findings.
    name: &'static str,
    title: &'static str,
    /// `None` if 4.3.1 has it.
    fixed_in: Option<&'static str>,
    /// The checks that it fails.
    checks: &'static [&'static str],
    /// The parts of a line that a node logs, or that is in the evidence of a check.
    sign: &'static [&'static str],
}

/// These fail if a broker does not come back.
const RECOVERY: &[&str] =
    &["converges", "canaries", "leader-everywhere", "isr-full", "replicas-equal", "high-watermark-at-log-end"];

const BUGS: &[Bug] = &[
    Bug {
        name: "KAFKA-14616",
        title: "a broker keeps the log of a topic that was replaced while it was down",
        fixed_in: Some("3.7.0"),
        checks: RECOVERY,
        sign: &["Unable to start fetching", "InconsistentTopicIdException"],
    },
    Bug {
        name: "KAFKA-15489",
        title: "a leader of the quorum that is cut off never resigns",
        fixed_in: Some("3.7.0"),
        checks: &["deposed-leader"],
        sign: &["still acted as leader of quorum epoch"],
    },
    Bug {
        name: "KAFKA-16541",
        title: "a power loss destroys the file of leader epochs",
        fixed_in: Some("3.8.0"),
        checks: RECOVERY,
        sign: &["Malformed line in checkpoint file", "leader-epoch-checkpoint"],
    },
    Bug {
        name: "KAFKA-16814",
        title: "a broker does not start after a crash while it created a log",
        fixed_in: Some("3.7.1"),
        checks: RECOVERY,
        sign: &["does not have a topic ID"],
    },
    Bug {
        name: "KAFKA-20734",
        title: "a partition without a leader never gets the marker of a transaction",
        fixed_in: None,
        checks: &["aborted-read", "conservation", "hanging-transaction", "torn-transaction", "transform-once"],
        sign: &["while trying to send transaction markers", "likely deleted already"],
    },
    Bug {
        name: "offline-partition-forgets-its-leaders",
        title: "a partition gets no leader if min.insync.replicas changes while it has none",
        fixed_in: None,
        checks: RECOVERY,
        sign: &["Removed ELRs from"],
    },
    Bug {
        name: "coordinator-forgets-assignors",
        title: "a new coordinator knows only the assignor that a group uses",
        fixed_in: None,
        checks: &["canaries", "fatal-error"],
        sign: &["gets the fatal error INCONSISTENT_GROUP_PROTOCOL"],
    },
];

fn numbers(version: &str) -> Vec<u32> {
    version.split(['.', '-']).map_while(|part| part.parse().ok()).collect()
}

/// The bug that this version has, whose sign the run shows, and that explains every check that has failed.
fn recognize(version: &str, failed: &[&str], shows: impl Fn(&[&str]) -> bool) -> Option<&'static Bug> {
    BUGS.iter().find(|bug| {
        bug.fixed_in.is_none_or(|fixed| numbers(version) < numbers(fixed))
            && failed.iter().all(|check| bug.checks.contains(check))
            && shows(bug.sign)
    })
}

pub(crate) fn name_known_bug(report: &mut RunReport) -> Option<()> {
    let kafka = report.timeline.kafka.as_ref().filter(|_| !report.violations.is_empty())?;
    let failed: Vec<&str> = report.violations.iter().map(|violation| violation.check.as_str()).collect();
    let evidence = || report.violations.iter().flat_map(|violation| &violation.evidence);
    let Bug { name, title, fixed_in, .. } = recognize(&kafka.version, &failed, |sign| {
        kafka.has_logged(sign) || evidence().any(|line| sign.iter().all(|part| line.contains(part)))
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
        assert!(BUGS.iter().flat_map(|bug| bug.checks).all(|check| checker::CheckInfo::find(check).is_some()));
    }
}
