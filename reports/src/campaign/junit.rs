//! A campaign as JUnit's XML.

use super::{CampaignReport, FailureReport, Guarantee};
use crate::allowed::{Allowance, rule};
use crate::text::{columns, counted, number};
use broker_types::lean::LeanMap;
use std::fmt::Write;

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
    let mut xml = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites name=\"trial explore\">\n");
    for (scenario, cases) in suites {
        let failed = cases.iter().filter(|case| case.failure.is_some()).count();
        let (name, count) = (escaped(scenario), cases.len());
        let time = report.scenarios.get(scenario).map_or(0.0, |runs| runs.total.as_secs_f64());
        let _ =
            writeln!(xml, "  <testsuite name=\"{name}\" tests=\"{count}\" failures=\"{failed}\" time=\"{time:.3}\">");
        for Case { check, guarantee, failure } in cases {
            let case = format!("<testcase classname=\"{name}\" name=\"{}\"", escaped(check));
            let seen = format!("violated in {} of {}", number(guarantee.violated), counted(guarantee.runs, "run"));
            let _ = match failure {
                Some(failure) => {
                    let FailureReport { count, seed, story, reproduce, folder, .. } = failure;
                    let runs = counted(guarantee.runs, "run");
                    let seen = if guarantee.violated > 0 { seen } else { format!("in {} of {runs}", number(*count)) };
                    let details =
                        format!("{seen}; seed {seed}\n{story}{reproduce}\n{}", folder.as_deref().unwrap_or_default());
                    let (what, details) = (escaped(&failure.what), escaped(&details));
                    writeln!(xml, "    {case}><failure message=\"{what}\">{details}</failure></testcase>")
                }
                None if guarantee.violated > 0 => {
                    let message = format!("{seen}, together with the cause that another case reports");
                    writeln!(xml, "    {case}><skipped message=\"{message}\"/></testcase>")
                }
                None => match caveat(report, &(scenario.to_owned(), check.to_owned())) {
                    Some(element) => writeln!(xml, "    {case}>{element}</testcase>"),
                    None => writeln!(xml, "    {case}/>"),
                },
            };
        }
        if let Some(accounts) = report.accounts.get(scenario) {
            let worst: Vec<_> = accounts.suffered().map(|(_, spread)| spread.text.as_str()).collect();
            let text = columns(&accounts.table(false), 0) + &worst.join("\n");
            let _ = writeln!(xml, "    <system-out>{}</system-out>", escaped(&text));
        }
        let _ = writeln!(xml, "  </testsuite>");
    }
    for name in report.without_run.iter().map(|name| escaped(name)) {
        let case =
            format!("<testcase classname=\"{name}\" name=\"run\"><skipped message=\"it had no run\"/></testcase>");
        let _ = writeln!(xml, "  <testsuite name=\"{name}\" tests=\"1\" failures=\"0\">{case}</testsuite>");
    }
    xml += &kinds(report);
    xml += &unchecked(report);
    xml += &assumptions(report);
    if !report.gaps.is_empty() {
        let failure = format!("<failure message=\"{}\"/>", escaped(&report.gaps.join(" ")));
        xml.push_str("  <testsuite name=\"campaign\" tests=\"1\" failures=\"1\">\n");
        let _ = writeln!(xml, "    <testcase classname=\"campaign\" name=\"enough-evidence\">{failure}</testcase>");
        xml.push_str("  </testsuite>\n");
    }
    xml.push_str("</testsuites>\n");
    xml
}

/// A suite with a skipped case for each thing that was not checked, and that a pass does not need.
fn unchecked(report: &CampaignReport) -> String {
    let case = |line: &String| {
        format!("    <testcase classname=\"not-checked\" name=\"{}\"><skipped/></testcase>\n", escaped(line))
    };
    let cases: Vec<String> = report.unchecked().iter().map(case).collect();
    match cases.len() {
        0 => String::new(),
        all => format!(
            "  <testsuite name=\"not-checked\" tests=\"{all}\" failures=\"0\">\n{}  </testsuite>\n",
            cases.concat()
        ),
    }
}

/// A suite with a skipped case for each assumption that can change the answer. Its output lists them all.
fn assumptions(report: &CampaignReport) -> String {
    if report.assumptions.is_empty() {
        return String::new();
    }
    let decisive = report.assumptions.iter().filter(|assumption| !assumption.is_minor);
    let mut xml = format!("  <testsuite name=\"assumptions\" tests=\"{}\" failures=\"0\">\n", decisive.clone().count());
    for text in decisive.map(|assumption| escaped(&assumption.text)) {
        let _ = writeln!(xml, "    <testcase classname=\"assumptions\" name=\"{text}\"><skipped/></testcase>");
    }

    let all: Vec<&str> = report.assumptions.iter().map(|assumption| assumption.text.as_str()).collect();
    xml + &format!("    <system-out>{}</system-out>\n  </testsuite>\n", escaped(&all.join("\n")))
}

/// A suite with the decisions of a gate. A kind that it tolerates is skipped.
fn kinds(report: &CampaignReport) -> String {
    let (mut cases, mut failed) = (String::new(), 0);
    for one in &report.kinds {
        let (standing, name, command) = (one.decision.standing, escaped(&one.kind), escaped(&one.reproduce));
        let tag = if standing.is_tolerated() { "skipped" } else { "failure" };
        let result = format!("<{tag} message=\"{}: {}\">{command}</{tag}>", standing.word(), escaped(&one.evidence()));
        let _ = writeln!(cases, "    <testcase classname=\"gate\" name=\"{name}\">{result}</testcase>");
        failed += usize::from(!standing.is_tolerated());
    }
    match report.kinds.len() {
        0 => cases,
        all => format!("  <testsuite name=\"gate\" tests=\"{all}\" failures=\"{failed}\">\n{cases}  </testsuite>\n"),
    }
}

/// The element for a case that did not fail, but was turned off or had allowed findings.
fn caveat(report: &CampaignReport, case: &(String, String)) -> Option<String> {
    if let Some(why) = report.turned_off.get(case) {
        return Some(format!("<skipped message=\"turned off: {}\"/>", escaped(why)));
    }
    let lines = report.allowed.iter().filter_map(|(reason, runs)| {
        let allowance = Allowance { reason, findings: [(case.1.as_str(), *runs.findings.get(case)?)].into() };
        Some(format!("{} {}", allowance.summary(), rule(reason)))
    });
    let text = lines.collect::<Vec<_>>().join("\n");
    (!text.is_empty()).then(|| format!("<system-out>{}</system-out>", escaped(&text)))
}

/// Replaces the characters that XML reserves, and those that it cannot contain.
fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            '\n' => escaped.push_str("&#10;"),
            '\t' | ' '..='\u{d7ff}' | '\u{e000}'..='\u{fffd}' | '\u{10000}'.. => escaped.push(c),
            _ => escaped.push('\u{fffd}'),
        }
    }
    escaped
}
