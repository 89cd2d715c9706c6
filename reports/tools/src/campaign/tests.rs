use super::*;
use checker::RequirementKind;
use reports::campaign::*;

fn failure(number: usize, count: u64) -> FailureReport {
    FailureReport {
        scenario: format!("scenario-{number}"),
        check: "lost-write".to_owned(),
        count,
        what: "An acknowledged record is gone: a<b & \"c\"|d, offset 199.".to_owned(),
        evidence: Vec::new(),
        faults: "broker-3 loses power (3.0 s)".to_owned(),
        seed: "0cfbaea74a8cc0e5".to_owned(),
        events: 10_014,
        replay: None,
        smallest: None,
        test_fix: None,
        timeline: "  3.000s  broker-3 loses power\n".to_owned(),
        reproduce: format!("cargo trial run scenario-{number} --seed 0cfbaea74a8cc0e5"),
        folder: Some(format!("target/trial/scenario-{number}-0cfbaea74a8cc0e5")),
    }
}

fn report(failures: usize) -> CampaignReport {
    let guarantee =
        |check: &str, violated| (("scenario-0".to_owned(), check.to_owned()), Guarantee { runs: 10, violated });
    let mut report = CampaignReport {
        runs: 500,
        verdicts: [("pass".to_owned(), 490), ("violation".to_owned(), 10)].into(),
        failures: (0..failures).map(|number| failure(number, 3)).collect(),
        guarantees: [guarantee("lost-write", 3), guarantee("unseen", 1), guarantee("duplicate", 0)].into(),
        repeated: (9, 0),
        ..CampaignReport::default()
    };
    let violated = |failure: &FailureReport| RequirementKind::Guarantee.violated(&failure.check, &failure.what);
    report.require(Vec::from_iter(report.failures.iter().map(violated)));
    report.require([RequirementKind::Runs.held("runs", 500)]);
    report
}

#[test]
fn the_summary_has_at_most_30_lines() {
    insta::assert_snapshot!(text(&report(1)));
    let long = text(&report(1000));
    assert!(long.lines().count() <= 30, "{long}");
    assert!(long.ends_with("and 992 more failures\n"), "{long}");
}

#[test]
fn every_format_names_allowed_losses_and_checks_that_were_off() {
    let case = |check: &str| ("scenario-0".to_owned(), check.to_owned());
    let mut report = report(0);
    let runs = AllowedRuns { runs: 2, findings: [(case("duplicate"), 7)].into() };
    report.allowed.insert("no-idempotence-retry".to_owned(), runs);
    report.turned_off.insert(case("cleanup-progress"), "too slow".to_owned());
    for text in [text(&report), junit(&report), github_summary(&report), page::campaign_page("", &report)] {
        for part in ["written twice (7 times)", "enable.idempotence=true", "cleanup-progress"] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }
    assert!(junit(&report).contains("<skipped message=\"turned off: too slow\"/>"));
}

#[test]
fn a_case_of_junit_is_a_guarantee() {
    insta::assert_snapshot!(junit(&report(2)));
}

#[test]
fn github_gets_three_annotations_and_a_summary_of_limited_size() {
    insta::assert_snapshot!(format!("{}\n{}", github_annotations(&report(4)), github_summary(&report(1))));
    let long = github_summary(&report(2000));
    assert!(long.len() < 65_000 && long.contains("left out"), "{}", long.len());
}
