use super::*;
use crate::engine::Summary;
use crate::record::Problem;
use reports::kinds::KNOWN;

const LOSS: &str = "lost-write: in a topic";
const BUG: &str = "known: late-registration";

fn record(kinds: &[&str]) -> Record {
    Record {
        verdict: if kinds.is_empty() { "pass" } else { "violation" }.to_owned(),
        fingerprint: Some(reports::Fingerprint(1)),
        problem: kinds.first().map(|_| Problem { check: "any".to_owned(), ..Problem::default() }),
        kinds: kinds.iter().map(|kind| ((*kind).to_owned(), kind.starts_with(KNOWN))).collect(),
        ..Record::default()
    }
}

fn losing(records: u64) -> Record {
    Record { account: serde_json::from_value(serde_json::json!([["lost", records, ""]])).unwrap(), ..record(&[LOSS]) }
}

/// `further` gets whether a run is on the baseline, and its seed.
fn decided(gate: &KnownFailures, name: &str, mut first: Record, further: impl Fn(bool, u64) -> Record) -> Record {
    let scenario = scenarios_file::Scenario { name: name.to_owned(), ..Default::default() };
    name.clone_into(&mut first.scenario);
    let mut run = |spec: RunSpec| Ok(further(spec.scenario.cluster.software.derives_facts(), spec.seed));
    gate.decide(&RunSpec::new(name, scenario, 1), &mut first, &mut run).unwrap();
    first
}

fn always(here: Record, there: Record) -> impl Fn(bool, u64) -> Record {
    move |is_baseline, _| if is_baseline { there.clone() } else { here.clone() }
}

fn gate() -> KnownFailures {
    KnownFailures { baseline: Some(Software::BuiltIn { derives_facts: true }), ..KnownFailures::default() }
}

fn summary(records: &[Record]) -> Summary {
    let mut summary = Summary::default();
    records.iter().for_each(|record| summary.add(record));
    summary
}

fn exit_code(first: Record, here: Record, there: Record) -> u8 {
    summary(&[decided(&gate(), "a", first, always(here, there))]).exit_code()
}

#[test]
fn a_kind_is_old_only_if_runs_of_the_baseline_have_it() {
    let code = |first, here, there| exit_code(record(first), record(here), record(there));
    assert_eq!(code(&[LOSS], &[LOSS], &[LOSS]), 0);
    assert_eq!(code(&[LOSS], &[LOSS], &["lost-write: in __consumer_offsets", BUG]), 10);
    assert_eq!(code(&[BUG], &[], &[]), 11, "the sign of a known bug is not enough");
    assert_eq!(code(&[BUG, LOSS], &[BUG, LOSS], &[BUG]), 10, "an old failure hides no other");
    assert_eq!(code(&[BUG], &[BUG, LOSS], &[BUG]), 10, "the gate's own runs count too");
}

#[test]
fn a_larger_loss_is_not_old() {
    assert_eq!(
        [[9, 8], [900, 8], [900, 800]].map(|[first, here]| exit_code(losing(first), losing(here), losing(5))),
        [0, 11, 10]
    );
}

#[test]
fn a_crash_in_the_gates_own_runs_is_never_excused() {
    let crash = Record { verdict: "crash".to_owned(), ..Record::default() };
    assert_eq!(exit_code(record(&[BUG]), crash.clone(), record(&[BUG])), 10);
    assert_eq!(exit_code(record(&[BUG]), record(&[BUG]), crash), 11);
}

/// How many of 1,000 campaigns end with 0, and with 10. Each has `seeds` runs, of which the first has failed.
fn drawn_results([there, here]: [u64; 2], seeds: u64) -> [usize; 2] {
    let drawn = |is_baseline: bool, seed| {
        let fails = seed_of(seed, is_baseline.into()) % 100 < if is_baseline { there } else { here };
        record(if fails { &[BUG] } else { &[] })
    };
    let code = |campaign| {
        let gate = gate();
        let runs = [record(&[BUG])].into_iter().chain((1..seeds).map(|k| drawn(false, seed_of(campaign, k))));
        summary(&runs.map(|run| decided(&gate, &format!("s{campaign}"), run, drawn)).collect::<Vec<_>>()).exit_code()
    };
    let codes: Vec<u8> = (0..1000).map(code).collect();
    [0, 10].map(|wanted| codes.iter().filter(|code| **code == wanted).count())
}

#[test]
fn a_higher_rate_passes_at_most_five_times_in_a_hundred() {
    for (rates, seeds) in [([0, 30], 1), ([10, 50], 1), ([50, 100], 1), ([10, 50], 6)] {
        let [passed, new] = drawn_results(rates, seeds);
        assert!(passed <= 50 && new > 800, "{rates:?}: {passed} passed, {new} new");
    }
}

#[test]
fn an_equal_rate_is_new_at_most_once_in_a_hundred() {
    let all = [(5, 1), (10, 1), (30, 1), (50, 1), (30, 6)].map(|(rate, seeds)| drawn_results([rate; 2], seeds));
    assert!(all.iter().all(|[passed, new]| *passed > 800 && *new <= 10), "{all:?}");
}

#[test]
fn failed_runs_of_one_scenario_share_their_series_and_narrow_its_bound() {
    let gate = gate();
    let first = decided(&gate, "a", record(&[BUG]), |_, _| record(&[BUG]));
    let second = decided(&gate, "a", record(&[BUG]), |_, _| unreachable!());
    let passes = vec![Record { scenario: "a".to_owned(), ..record(&[]) }; 10];

    let alone = summary(std::slice::from_ref(&first)).tally.kinds().remove(0);
    let pooled = summary(&[vec![first, second], passes].concat()).tally.kinds().remove(0);
    assert_eq!((alone.excluded_increase, pooled.decision.tested), (Some(39), Share { failed: 10, runs: 20 }));
    assert!(pooled.excluded_increase.unwrap() < 39);
}

#[test]
fn a_small_increase_in_many_scenarios_is_new() {
    let drawn = |is_baseline: bool, seed| record(if !is_baseline && seed % 25 == 0 { &[BUG] } else { &[] });
    let all: Vec<_> = (0..20).map(|nth| decided(&gate(), &format!("s{nth}"), record(&[BUG]), drawn)).collect();
    assert!(all.iter().all(|run| run.decisions[BUG].standing == Standing::Undecided));
    assert_eq!(summary(&all).exit_code(), 10);
}

#[test]
fn the_cache_saves_the_runs_of_the_baseline() {
    let folder = tempfile::tempdir().unwrap();
    for is_cached in [false, true] {
        let gate = KnownFailures { cache: Some(folder.path().to_owned()), ..gate() };
        let run = |is_baseline, _| if is_baseline && is_cached { unreachable!() } else { record(&[BUG]) };
        assert!(decided(&gate, "a", record(&[BUG]), run).is_tolerated());
    }
}

#[test]
fn only_a_kind_that_names_its_cause_is_old_in_other_scenarios_too() {
    for (kind, code) in [(BUG, 0), (LOSS, 11)] {
        let old = decided(&gate(), "a", record(&[kind]), |_, _| record(&[kind]));
        let rare = decided(&gate(), "b", record(&[kind]), |_, _| record(&[]));
        assert_eq!([[old.clone(), rare.clone()], [rare, old]].map(|all| summary(&all).exit_code()), [code; 2]);
    }
}

#[test]
fn an_accepted_failure_excuses_no_other() {
    let gate = KnownFailures {
        accepted: Accepted::parse("# ours\r\nlate-registration \r\na / lost-write").unwrap(),
        ..KnownFailures::default()
    };
    let code = |name, kinds| summary(&[decided(&gate, name, record(kinds), |_, _| unreachable!())]).exit_code();
    assert_eq!([code("a", &[BUG, LOSS]), code("b", &[BUG]), code("b", &[BUG, LOSS])], [0, 0, 10]);
    assert!(Accepted::parse("\nknown").unwrap_err().starts_with("line 2"));
}

#[test]
fn a_tolerated_failure_does_not_excuse_the_checks_that_it_has_prevented() {
    use checker::RequirementKind::{Application, Fault, Runs};
    let accepting = KnownFailures {
        accepted: Accepted::parse("late-registration\ninconclusive").unwrap(),
        ..KnownFailures::default()
    };
    // The exit codes with a baseline that has the same gap, with `--accept`, and for a run of the swarm with that baseline.
    for (gap, codes) in [
        (Runs.missing(checker::FINAL_CHECKS, "stuck"), [11, 11, 11]),
        (Application.missing("copies-complete", "it crashed"), [11, 11, 11]),
        (Fault.missing("required-faults", "it never fired"), [11, 0, 0]),
    ] {
        let code = |gate: &KnownFailures, drawn| {
            let run = Record { drawn, requirements: [gap.clone()].into_iter().collect(), ..record(&[BUG]) };
            summary(&[decided(gate, "a", run.clone(), always(run.clone(), run))]).exit_code()
        };
        assert_eq!([code(&gate(), false), code(&accepting, false), code(&gate(), true)], codes, "{gap:?}");
    }
}
