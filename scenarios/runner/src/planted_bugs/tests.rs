//! Tests of the list of planted bugs.

use super::*;
use checker::Violation;

#[test]
fn a_failure_is_compared_with_old_bugs() {
    let of = |check: &str| {
        vec![Violation {
            facts: Box::default(),
            check: check.to_owned(),
            guarantee: String::new(),
            subject: None,
            by: None,
            evidence: vec![],
            at_ns: None,
        }]
    };
    for general in ["converges", "canaries", "no-panic", "expected-by"] {
        assert_eq!(known(None, false, &of(general)), "No.");
    }
    let similar = known(None, false, &of("lost-write"));
    assert!(similar.starts_with("No. Old bugs with the same consequence: R01"), "{similar}");
    assert!(known(None, true, &of("lost-write")).starts_with("Yes, this scenario fails on purpose"));
    assert!(known(Some(Bug::R01), false, &[]).starts_with("Yes, bug R01 was planted: "));
}

#[test]
fn every_bug_has_a_description_a_scenario_and_a_check() {
    assert_eq!(PLANTED_BUGS.iter().map(|planted| planted.bug).collect::<Vec<_>>(), Bug::ALL);
    for planted in PLANTED_BUGS {
        assert!(
            !planted.has_scenario() || scenarios_file::find(planted.scenario).is_some(),
            "{}: {}",
            planted.bug.id(),
            planted.scenario
        );
        // The runner itself adds these two to the judge's checks.
        let is_known = checker::CheckInfo::find(planted.check).is_some();
        let is_known = is_known || ["expected-by", "no-panic"].contains(&planted.check);
        assert!(is_known, "{}: {}", planted.bug.id(), planted.check);
    }
}
