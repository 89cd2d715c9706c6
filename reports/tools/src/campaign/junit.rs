//! A campaign as JUnit's XML.

use super::{CampaignReport, FailureReport, Guarantee};
use broker_types::lean::LeanMap;
use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};
use reports::text::{columns, counted, number};
use reports::{Allowance, rule};
use std::time::Duration;

/// One guarantee of a scenario, as a test case.
struct Case<'a> {
    check: &'a str,
    guarantee: Guarantee,
    /// The failure that starts with this check.
    failure: Option<&'a FailureReport>,
}

/// JUnit's XML. A suite is a scenario, and a case is a guarantee in it, whatever the seeds were. Only the case that
/// explains a failure fails.
#[must_use]
pub fn junit(report: &CampaignReport) -> String {
    let mut suites: LeanMap<&str, Vec<Case<'_>>> = LeanMap::new();
    for ((scenario, check), guarantee) in &report.guarantees {
        let failure = report.failures.iter().find(|failure| (&failure.scenario, &failure.check) == (scenario, check));
        suites.entry(scenario).or_default().push(Case { check, guarantee: *guarantee, failure });
    }
    for (scenario, check) in report.turned_off.keys().filter(|key| !report.guarantees.contains_key(key)) {
        suites.entry(scenario).or_default().push(Case { check, guarantee: Guarantee::default(), failure: None });
    }
    // Panics, inconclusive runs and the like have no check.
    for failure in &report.failures {
        let key = (failure.scenario.clone(), failure.check.clone());
        if !report.guarantees.contains_key(&key) {
            let guarantee = Guarantee {
                runs: report.scenarios.get(&failure.scenario).map_or(failure.count, |all| all.runs),
                violated: 0,
            };
            let case = Case { check: &failure.check, guarantee, failure: Some(failure) };
            suites.entry(&failure.scenario).or_default().push(case);
        }
    }

    let mut xml = Report::new("trial explore");
    xml.add_test_suites(suites.iter().map(|(scenario, cases)| scenario_suite(report, scenario, cases)));
    xml.add_test_suites(report.without_run.iter().map(|scenario| {
        suite(scenario, [TestCase::new("run", with_message(TestCaseStatus::skipped(), "it had no run"))])
    }));
    let others = [kinds(report), unchecked(report), listed_notes(report), gaps(report)];
    xml.add_test_suites(others.into_iter().filter(|suite| suite.tests > 0 || suite.system_out.is_some()));
    xml.to_string().expect("writing to a string cannot fail")
}

/// A suite whose name is also the class name of its cases.
fn suite(name: &str, cases: impl IntoIterator<Item = TestCase>) -> TestSuite {
    let mut suite = TestSuite::new(name);
    for mut case in cases {
        case.set_classname(name);
        suite.add_test_case(case);
    }
    suite
}

fn failed() -> TestCaseStatus {
    TestCaseStatus::non_success(NonSuccessKind::Failure)
}

fn with_message(mut status: TestCaseStatus, message: &str) -> TestCaseStatus {
    status.set_message(message);
    status
}

fn scenario_suite(report: &CampaignReport, scenario: &str, cases: &[Case<'_>]) -> TestSuite {
    let mut suite = suite(scenario, cases.iter().map(|case| guarantee_case(report, scenario, case)));
    suite.set_time(report.scenarios.get(scenario).map_or(Duration::ZERO, |runs| runs.total));
    if let Some(impacts) = report.impacts.get(scenario) {
        let worst: Vec<_> = impacts.suffered().map(|(_, spread)| spread.text.as_str()).collect();
        suite.set_system_out(columns(&impacts.table("", false), 0) + &worst.join("\n"));
    }
    suite
}

fn guarantee_case(report: &CampaignReport, scenario: &str, case: &Case<'_>) -> TestCase {
    let Case { check, guarantee, failure } = *case;
    let runs = counted(guarantee.runs, "run");
    let violated = format!("violated in {} of {runs}", number(guarantee.violated));

    if let Some(FailureReport { what, count, seed, timeline, reproduce, folder, .. }) = failure {
        let seen = if guarantee.violated > 0 { violated } else { format!("in {} of {runs}", number(*count)) };
        let folder = folder.as_deref().unwrap_or_default();
        let mut status = with_message(failed(), what);
        status.set_description(format!("{seen}; seed {seed}\n{timeline}{reproduce}\n{folder}"));
        return TestCase::new(check, status);
    }
    if guarantee.violated > 0 {
        let message = format!("{violated}, together with the cause that another case reports");
        return TestCase::new(check, with_message(TestCaseStatus::skipped(), &message));
    }

    let key = (scenario.to_owned(), check.to_owned());
    if let Some(why) = report.turned_off.get(&key) {
        return TestCase::new(check, with_message(TestCaseStatus::skipped(), &format!("turned off: {why}")));
    }
    let allowed = report.allowed.iter().filter_map(|(reason, runs)| {
        let allowance = Allowance { reason, findings: [(check, *runs.findings.get(&key)?)].into() };
        Some(format!("{} {}", allowance.summary(), rule(reason)))
    });
    let allowed: Vec<String> = allowed.collect();
    let mut passed = TestCase::new(check, TestCaseStatus::success());
    if !allowed.is_empty() {
        passed.set_system_out(allowed.join("\n"));
    }
    passed
}

/// A suite with the decisions of a gate. A kind that it tolerates is skipped.
fn kinds(report: &CampaignReport) -> TestSuite {
    let cases = report.kinds.iter().map(|kind| {
        let standing = kind.decision.standing;
        let mut status = if standing.is_tolerated() { TestCaseStatus::skipped() } else { failed() };
        status.set_message(format!("{}: {}", standing.word(), kind.evidence())).set_description(&kind.reproduce);
        TestCase::new(&kind.kind, status)
    });
    suite("gate", cases)
}

/// A suite with a skipped case for each thing that was not checked, and that a pass does not need.
fn unchecked(report: &CampaignReport) -> TestSuite {
    suite("not-checked", report.unchecked().iter().map(|line| TestCase::new(line, TestCaseStatus::skipped())))
}

/// A suite with a skipped case for each note of the first screen. Its output lists all notes.
fn listed_notes(report: &CampaignReport) -> TestSuite {
    let prominent = report.notes.iter().filter(|note| !note.is_detail());
    let mut suite = suite("assumptions", prominent.map(|note| TestCase::new(&note.text, TestCaseStatus::skipped())));

    let all: Vec<&str> = report.notes.iter().map(|note| note.text.as_str()).collect();
    if !all.is_empty() {
        suite.set_system_out(all.join("\n"));
    }
    suite
}

/// A suite with one failed case if the campaign has too little evidence for a pass.
fn gaps(report: &CampaignReport) -> TestSuite {
    let case = || TestCase::new("enough-evidence", with_message(failed(), &report.gaps.join(" ")));
    suite("campaign", (!report.gaps.is_empty()).then(case))
}
