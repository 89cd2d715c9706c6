use super::*;
use crate::engine::mutants::Report;
use crate::engine::shard::{Call, Header, Writer, merge};
use crate::engine::{Format, Output, Progress};
use crate::plan::mutants::of_classes;
use crate::record::Problem;
use std::collections::BTreeSet;
use std::path::Path;

/// Three conditions with the sides 0 to 5, and a call with the side 6.
fn mutants() -> Vec<Mutant> {
    let mutant = |side: u32| Mutant {
        name: format!(
            "Log.java:{}:1:{}",
            side / 2,
            if side == 6 { "skipped" } else { ["jumps", "stays"][side as usize % 2] }
        ),
        file: "Log.java".to_owned(),
        line: side / 2,
        side,
        other_side: (side < 6).then_some(side ^ 1),
        removed: format!("side {side}"),
    };
    (0..7).map(mutant).collect()
}

fn results() -> Results {
    let control = |(name, problem, sides): (&str, Option<&str>, &[u32])| {
        let problem = problem.map(str::to_owned);
        let sides = sides.iter().copied().collect();
        (name.to_owned(), Control { scenario: name.to_owned(), problem, reproduce: String::new(), events: 1, sides })
    };
    let controls = [("a", None, &[0, 1, 6][..]), ("b", None, &[0]), ("fails", Some("a record is lost"), &[2])];
    Results { controls: controls.map(control).into(), ..Results::default() }
}

fn selection() -> Selection {
    Selection { all: mutants(), ..Selection::default() }
}

fn chosen(sample: Option<usize>) -> Vec<Mutant> {
    Selection { sample, ..selection() }.choose(&results(), 1)
}

#[test]
fn only_mutants_that_a_passing_run_reaches_are_chosen_and_a_sample_removes_rarer_sides() {
    let sides = |sample| chosen(sample).iter().map(|mutant| mutant.side).collect::<BTreeSet<_>>();
    assert_eq!([sides(None), sides(Some(5))], [[0, 1, 6].into(), [1].into()]);
}

#[test]
fn an_unknown_class_is_refused_with_the_known_ones() {
    let of = |class: &str| of_classes(&[class.to_owned()], mutants());
    assert_eq!([of("Log"), of("Log.java")].map(|found| found.unwrap().len()), [7, 7]);
    assert!(of("Lo").unwrap_err().ends_with("choose from Log"));
}

/// Each run has a verdict and the kind of its failure.
fn outcome(runs: &[(&str, &str)]) -> Outcome {
    let records = runs.iter().map(|(verdict, kind)| Record {
        verdict: (*verdict).to_owned(),
        problem: (*verdict != "pass").then(|| Problem { check: (*kind).to_owned(), ..Problem::default() }),
        kinds: [((*kind).to_owned(), false)].into(),
        ..Record::default()
    });
    try_mutant("Log.java:0:1:stays", records.map(Ok)).unwrap()
}

#[test]
fn only_a_violation_that_is_no_known_bug_rejects_a_mutant() {
    let [pass, lost, hang] = [("pass", ""), ("violation", "lost-write"), ("hang", "hang")];
    let known = format!("{}late-registration", reports::kinds::KNOWN);
    for (runs, expected) in [
        (&[pass, ("violation", &*known)][..], (Fate::Survived, 2)),
        (&[pass, hang, lost, pass], (Fate::Rejected, 3)),
        (&[hang, pass], (Fate::Inconclusive, 2)),
        (&[hang, hang, lost], (Fate::Inconclusive, 2)),
    ] {
        let outcome = outcome(runs);
        assert_eq!((outcome.result, outcome.runs), expected, "{runs:?}");
    }
}

#[test]
fn the_report_lists_untaken_branches_and_survivors_by_file_and_line() {
    let mut results = results();
    results.outcomes.insert("Log.java:0:1:stays".to_owned(), outcome(&[("pass", "")]));
    let selection = selection();
    let report = Report::new(&selection, 1, &results);

    let text = report.text(false, false);
    assert!(text.contains("  Log.java:1:1  never: side 3\n  Log.java:2:1  not reached\n"), "{text}");
    assert!(text.contains("Mutants that survived\n  Log.java:0:1:stays  never: side 1 (1 run)\n"), "{text}");
    assert!(text.contains("1 of 3 went both ways (33 %)") && text.contains("1 survived, 0 inconclusive, 2 not tested"));

    let schema = serde_json::from_str(include_str!("../../../../../reports/schemas/mutants.v1.json")).unwrap();
    assert!(jsonschema::draft7::is_valid(&schema, &report.json()), "{:#}", report.json());
}

/// Two scenarios, whose control runs take the sides 0, 1 and 6, and only side 0.
fn source(shard: (u64, u64), selection: Selection) -> (Mutants, Identity) {
    let named = |name: &str| Named::for_broker(name, scenarios_file::find(name).unwrap().scenario);
    let plan = Plan { shard, ..Plan::new(vec![named("smoke"), named("idle")]) };
    let source = Mutants::new(Apache(Default::default()), &plan, selection);
    let mut identity = plan.identity();
    source.identify(&mut identity);
    (source, identity)
}

/// Does run `k` as the engine does. Each run passes.
fn run(source: &Mutants, k: u64) -> Record {
    let mut record = Record { k, verdict: "pass".to_owned(), events: 9 - k, ..Record::default() };
    record.sides = if k == 0 { vec![0, 1, 6] } else { vec![0] };
    source.follow_up(&mut record, &source.spec(k), &|_| Ok(Record::default())).unwrap();
    record
}

#[test]
fn each_run_after_the_controls_tests_one_mutant_with_the_scenarios_that_reach_it() {
    let crashes = crate::sources::verify::CRASHES.len();
    let tested = |per_mutant| {
        let (source, _) = source((0, 1), Selection { per_mutant, ..selection() });
        assert!((0..2).all(|k| run(&source, k).mutant.is_none()));
        let outcome = |k| run(&source, k).mutant.map(|outcome| (source.spec(k).named, outcome.runs - crashes)).unwrap();
        let mut all = Vec::from_iter((2..2 + source.runs_after_controls()).map(outcome));
        all.sort();
        all
    };
    let of = |scenario: &str, scenarios| (scenario.to_owned(), scenarios);
    assert_eq!(tested(None), [of("idle", 2), of("smoke", 1), of("smoke", 1)]);
    assert_eq!(tested(Some(1)), [of("idle", 1), of("smoke", 1), of("smoke", 1)]);
    assert_eq!(tested(Some(0)), []);
}

/// Does the missing runs of a shard, and returns their numbers.
fn run_shard(dir: &Path, shard: u64) -> Vec<u64> {
    let (source, plan) = source((shard, 2), selection());
    let header = Header::of(&plan, &source.scenarios, &source.arguments()).unwrap();
    let call = Call { clients: &source.clients(), ci_build_id: None };
    let mut stored = BTreeSet::new();
    let mut resume = |record: Record| {
        source.resume(&record);
        stored.insert(record.k);
    };
    let mut writer = Writer::open(dir, &header, &call, &mut resume).unwrap();

    let missing = Vec::from_iter((0..5).filter(|k| plan.has_run(*k) && !stored.contains(k)));
    missing.iter().for_each(|k| writer.add(run(&source, *k)).unwrap());
    writer.finish().unwrap();
    assert_eq!(source.runs_after_controls(), 3);
    missing
}

#[test]
fn each_shard_has_all_controls_and_keeps_its_results_for_a_merge() {
    let dir = tempfile::tempdir().unwrap();
    let merged = || {
        let files = dir.path().read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
        let output = Output { format: Format::Text, progress: Progress::None, quiet: true, verbose: false };
        merge(files, None, None, output).unwrap()
    };
    assert_eq!(run_shard(dir.path(), 0), [0, 1, 2, 4]);
    assert_eq!(merged().gaps(), ["Shard 1 of 2 is missing."]);
    assert_eq!(run_shard(dir.path(), 1), [0, 1, 3]);
    assert_eq!(merged().exit_code(), 0);
    assert_eq!(run_shard(dir.path(), 0), [0; 0]);
}
