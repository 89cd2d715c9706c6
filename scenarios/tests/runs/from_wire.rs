//! The history from the wire is judged like that of the workloads.

use checker::{NOT_ON_THE_WIRE, Verdict};
use reports::RunReport;
use scenarios_runner::phases::{Options, run_on_own_broker};
use std::collections::BTreeSet;

fn both(name: &str, seed: u64) -> [RunReport; 2] {
    let scenario = scenarios_file::find(name).unwrap().scenario;
    [false, true].map(|from_wire| {
        run_on_own_broker(
            &scenario,
            seed,
            &Options { from_wire, without_observations: true, ..Options::default() },
            scenarios_requests::WORKLOADS,
        )
    })
}

fn failed(report: &RunReport) -> BTreeSet<&str> {
    report
        .violations
        .iter()
        .map(|violation| violation.check.as_str())
        .filter(|id| !NOT_ON_THE_WIRE.contains(id))
        .collect()
}

#[test]
fn correct_runs_pass_and_the_same_checks_have_cases() {
    for (name, checks) in [
        ("leader-crash", &["lost-write", "duplicate", "contiguity", "stale-poll", "producer-id-once"][..]),
        // Its retries have other bytes than their first attempts.
        ("refused-requests", &["duplicate"]),
        ("admin-churn", &["linearizable-topic", "config-answers", "metadata-answers"]),
        ("consumer-protocol", &["lost-offset", "double-ownership"]),
        ("group-random-faults", &["lost-offset", "double-ownership"]),
        ("transactional-random-faults", &["aborted-read", "torn-transaction", "initialised-epochs"]),
    ] {
        let [own, wire] = both(name, 7);
        assert_eq!(
            (own.verdict, wire.verdict, wire.fingerprint),
            (Verdict::Pass, Verdict::Pass, own.fingerprint),
            "{name}: {:?}",
            wire.violations
        );
        for check in checks {
            assert!(wire.checks.iter().any(|line| line.id == *check && line.opportunities > 0), "{name}: {check}");
        }
    }
}

#[test]
fn lost_records_fail_the_same_checks() {
    let [own, wire] = both("acks-1-power-loss", 7);
    assert!(failed(&own).contains("lost-write"));
    // Without a producer id, nothing shows that two connections belong to one producer.
    assert_eq!(failed(&wire), &failed(&own) - &["nonmonotonic-send"].into());
}
