//! Consumer groups in whole runs.

mod clients;

use checker::{CheckOutcome, Verdict};
use scenarios::file;
use scenarios::run::{Options, run};

/// Every check of groups, by its name.
const CHECKS: [&str; 11] = [
    "group-delivery",
    "double-ownership",
    "stale-commit",
    "lost-offset",
    "linearizable-offset",
    "single-owner",
    "stable-group",
    "group-epoch-monotone",
    "commit-fencing",
    "coordinator-per-epoch",
    "groups-stable",
];

#[test]
fn a_run_with_a_zombie_has_cases_for_every_check_of_groups() {
    let loaded = file::find("zombie-member").expect("it is in the catalog");
    let report = run(&loaded.scenario, 1, &Options::default());
    assert_eq!(report.verdict, Verdict::Pass, "{:?}", report.reasons);
    for name in CHECKS {
        let check = report.checks.iter().find(|check| check.id == name).expect("every check has a result");
        assert_eq!(check.outcome, CheckOutcome::Pass, "{name}");
    }
}

#[test]
fn a_member_that_is_busy_when_the_traffic_ends_reads_what_is_left() {
    for workload in ["consume", "share-consume"] {
        let text = format!(
            "name = 'busy'
            defaults = 'short'
            topic = [{{ name = 'orders' }}]
            workload = [
                {{ produce = {{ topic = 'orders', rate = '5/s' }} }},
                {{ {workload} = {{ topic = 'orders', group = 'audit', processing = '20m' }} }},
            ]
            run = {{ duration = '10s' }}"
        );
        let report = run(&file::parse("test", &text).unwrap(), 1, &Options::default());
        assert_eq!(report.verdict, Verdict::Pass, "{workload}: {:?}", report.violations);
    }
}
