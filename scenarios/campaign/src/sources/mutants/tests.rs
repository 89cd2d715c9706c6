use super::*;
use crate::record::Problem;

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

fn chosen(sample: Option<usize>) -> Vec<Mutant> {
    Selection { classes: Vec::new(), sample }.choose(&mutants(), &results(), 1)
}

#[test]
fn only_mutants_that_a_passing_run_reaches_are_chosen_and_a_sample_removes_rarer_sides() {
    let sides = |sample| chosen(sample).iter().map(|mutant| mutant.side).collect::<BTreeSet<_>>();
    assert_eq!([sides(None), sides(Some(5))], [[0, 1, 6].into(), [1].into()]);
}

#[test]
fn an_unknown_class_is_refused_with_the_known_ones() {
    let of = |class: &str| Selection { classes: vec![class.to_owned()], sample: None }.of_classes(mutants());
    assert_eq!([of("Log"), of("Log.java")].map(|found| found.unwrap().len()), [7, 7]);
    assert!(of("Lo").unwrap_err().ends_with("choose from Log"));
}

/// Each run has a verdict and the kind of its failure.
fn outcome(runs: &[(&str, &str)]) -> Outcome {
    let mut records = runs.iter().map(|(verdict, kind)| Record {
        verdict: (*verdict).to_owned(),
        problem: (*verdict != "pass").then(|| Problem { check: (*kind).to_owned(), ..Problem::default() }),
        kinds: [((*kind).to_owned(), false)].into(),
        ..Record::default()
    });
    let specs = runs.iter().map(|_| RunSpec::new("a", Default::default(), 1));
    try_mutant("Log.java:0:1:stays", specs, &mut |_| Ok(records.next().unwrap())).unwrap()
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
    let all = mutants();
    let report = Report::new(&all, &chosen(None), &results);

    let text = report.text(false, false);
    assert!(text.contains("  Log.java:1:1  never: side 3\n  Log.java:2:1  not reached\n"), "{text}");
    assert!(text.contains("Mutants that survived\n  Log.java:0:1:stays  never: side 1 (1 run)\n"), "{text}");
    assert!(text.contains("1 of 3 went both ways (33 %)") && text.contains("1 survived, 0 inconclusive, 2 not tested"));

    let schema = serde_json::from_str(include_str!("../../../../../reports/schemas/mutants.v1.json")).unwrap();
    assert!(jsonschema::draft7::is_valid(&schema, &report.json()), "{:#}", report.json());
}
