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
];

fn numbers(version: &str) -> Vec<u32> {
    version.split(['.', '-']).map_while(|part| part.parse().ok()).collect()
}

/// Names the bug if the version has it, the run shows its sign, and it explains every check that has failed.
pub(crate) fn name_known_bug(report: &mut RunReport) -> Option<()> {
    let kafka = report.timeline.kafka.as_ref().filter(|_| !report.violations.is_empty())?;
    let evidence = || report.violations.iter().flat_map(|violation| &violation.evidence);
    let Bug { name, title, fixed_in, .. } = BUGS.iter().find(|bug| {
        bug.fixed_in.is_none_or(|fixed| numbers(&kafka.version) < numbers(fixed))
            && report.violations.iter().all(|violation| bug.checks.contains(&violation.check.as_str()))
            && (kafka.has_logged(bug.sign) || evidence().any(|line| bug.sign.iter().all(|part| line.contains(part))))
    })?;
    let fix = fixed_in.map(|version| format!(" It is fixed in {version}.")).unwrap_or_default();
    report.known = format!("Yes, the run has the signs of {name}: {title}.{fix}");
    report.timeline.kafka.as_mut()?.known_bug = Some((*name).to_owned());
    Some(())
}
