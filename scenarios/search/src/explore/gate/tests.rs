use super::*;
use crate::explore::{Problem, Summary};

const LOSS: &str = "lost-write: in a topic";
const BUG: &str = "known: late-registration";

fn record(scenario: &str, kinds: &[&str]) -> Record {
    Record {
        scenario: scenario.to_owned(),
        verdict: "violation".to_owned(),
        fingerprint: Some("1".to_owned()),
        problem: Some(Problem { check: "any".to_owned(), why: String::new(), story: String::new() }),
        kinds: kinds.iter().map(|kind| ((*kind).to_owned(), kind.starts_with(KNOWN))).collect(),
        ..Record::default()
    }
}

/// A run with `kinds`, whose further seeds have the kinds `here` and `there`.
fn decided(gate: &Gate, scenario: &str, kinds: &[&str], here: &[&str], there: &[&str]) -> Record {
    let (spec, first) = (RunSpec::new("a", "name = 'a'".parse().unwrap(), 1), record(scenario, kinds));
    let mut run =
        |spec: RunSpec| Ok(record(scenario, if spec.scenario.cluster.software.is_derived { there } else { here }));
    Record { decisions: gate.decide(&spec, &first, &mut run).unwrap(), ..first }
}

fn gate() -> Gate {
    Gate { baseline: Some(Software { is_derived: true, apache: None }), ..Gate::default() }
}

fn exit_code(records: &[&Record]) -> u8 {
    let mut summary = Summary::default();
    records.iter().for_each(|record| summary.add(record));
    summary.exit_code()
}

#[test]
fn a_kind_is_old_only_if_the_baseline_has_that_kind() {
    let result = |kinds, here, there| {
        let record = decided(&gate(), "a", kinds, here, there);
        (exit_code(&[&record]), record.decisions[LOSS].baseline.runs)
    };
    assert_eq!(result(&[LOSS], &[LOSS], &[LOSS]), (0, 3));
    assert_eq!(result(&[LOSS], &[LOSS], &["lost-write: in __consumer_offsets", BUG]), (10, 5));
    assert_eq!(result(&[LOSS], &[], &[]), (11, 10));
    assert_eq!(result(&[BUG, LOSS], &[BUG, LOSS], &[BUG]), (10, 5), "an old failure hides no other");
}

#[test]
fn a_listed_bug_is_old_unless_it_has_become_frequent() {
    let gate = Gate { listed: vec!["late-registration"], ..gate() };
    assert_eq!(exit_code(&[&decided(&gate, "a", &[BUG], &[], &[])]), 0);
    assert_eq!(exit_code(&[&decided(&gate, "a", &[BUG], &[BUG], &[])]), 10);
}

#[test]
fn only_a_kind_that_names_its_cause_is_old_in_other_scenarios_too() {
    for (kind, code) in [(BUG, 0), (LOSS, 11)] {
        let (old, rare) = (decided(&gate(), "a", &[kind], &[kind], &[kind]), decided(&gate(), "b", &[kind], &[], &[]));
        assert_eq!([exit_code(&[&old, &rare]), exit_code(&[&rare, &old])], [code; 2]);
    }
}

#[test]
fn an_accepted_failure_excuses_no_other() {
    let gate = Gate {
        accepted: Accepted::parse("\u{feff}# ours\r\nlate-registration \r\na / lost-write").unwrap(),
        ..Gate::default()
    };
    let code = |scenario, kinds| exit_code(&[&decided(&gate, scenario, kinds, &[], &[])]);
    assert_eq!([code("a", &[BUG, LOSS]), code("b", &[BUG]), code("b", &[BUG, LOSS])], [0, 0, 10]);
    assert!(Accepted::parse("\nknown").unwrap_err().starts_with("line 2"));
}
