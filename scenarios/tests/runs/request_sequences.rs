//! The faults and the topics of the workload `request-sequences`.

use checker::Verdict;
use scenarios::file;
use scenarios::run::{Options, run};
use std::time::Duration;

const SCENARIO: &str = include_str!("../../catalog/release/dense/dense-sequences-on-one-broker.toml");
const TIERED: &str = include_str!("../../catalog/release/dense/dense-tiered-sequences.toml");
/// The runner starts an immediate fault of a sequence at the next multiple of this time.
const TICK: Duration = Duration::from_millis(250);

#[test]
fn a_broker_crashes_during_a_deletion_after_a_delay_and_after_a_rename() {
    let scenario = file::parse("test", SCENARIO).unwrap_or_else(|errors| panic!("{errors}"));
    let mut has_delayed = false;
    let mut has_renamed = false;
    for seed in 1..=20 {
        let report = run(&scenario, seed, &Options::default());
        assert_eq!(report.verdict, Verdict::Pass, "seed {seed}: {:?}", report.reasons);

        for fault in report.run.faults.iter().filter(|fault| fault.kind.to_string() == "crash") {
            match &fault.hit.point {
                Some(point) => has_renamed |= point.ends_with("-delete"),
                None => has_delayed |= !fault.from.as_nanos().is_multiple_of(TICK.as_nanos()),
            }
        }
        if has_delayed && has_renamed {
            return;
        }
    }
    panic!("a crash after a delay: {has_delayed}; after the rename of a deleted folder: {has_renamed}");
}

#[test]
fn derived_facts_do_not_take_an_offloaded_segment_of_a_sequence_for_an_expired_one() {
    let mut scenario = file::parse("test", TIERED).unwrap_or_else(|errors| panic!("{errors}"));
    scenario.cluster.software = scenarios_file::Software::BuiltIn { derives_facts: true };
    for seed in 1..=3 {
        let report = run(&scenario, seed, &Options::default());
        assert_eq!(report.verdict, Verdict::Pass, "seed {seed}: {:?}", report.violations);
    }
}
