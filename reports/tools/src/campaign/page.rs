//! A campaign as one HTML file. Its only script completes the commands.

use broker_types::Mark;
use checker::{CHECKS, CheckInfo};
use maud::{Html, html};
use reports::campaign;
use reports::campaign::kinds::Standing;
use reports::campaign::{CampaignReport, FailureReport, ScenarioRuns, notes};
use reports::html::fill;
use reports::html::inline_code::with_code;
use reports::html::{replay, scripts};
use reports::text::{counted, number};
use std::time::Duration;

const TEMPLATE: &str = include_str!("campaign.html");
/// A longer list of scenarios is folded away.
const OPEN_SCENARIOS: usize = 12;

/// Renders the page. Folders of runs are linked as neighbors of the page.
#[must_use]
pub fn campaign_page(title: &str, report: &CampaignReport) -> String {
    page(title, reports::verdict_word(report.exit_code()), None, report)
}

/// The same with the HTML `parts` below the title.
pub(crate) fn page(title: &str, verdict: &str, parts: Option<Html>, report: &CampaignReport) -> String {
    let paragraphs = |class: &str, lines: &[String]| {
        html! { @for line in lines { p.(class) { (with_code(line)) } } }
    };
    let notes = notes(report);
    let (class, word) = match verdict {
        "pass" if !report.kinds.is_empty() => ("unsure", "Pass, with old or accepted failures"),
        "pass" if report.passed_with_findings > 0 => ("unsure", "Pass, with allowed findings"),
        "pass" => ("good", "✓ Pass"),
        "inconclusive" => ("unsure", "? Inconclusive"),
        _ => ("bad", "✗ Fail"),
    };
    // Only the swarm, and with it a verification, can reach everything.
    let is_complete = report.drawn > 0 || parts.is_some();
    let mut guarantees = guarantees(report);
    guarantees.retain(|line| is_complete || line.runs > 0);

    fill(
        TEMPLATE,
        &[
            ("style", &scripts::style()),
            ("scripts", &scripts::of_campaign()),
            ("verdict", &html! { p.verdict.(class) { strong { (word) } } }),
            ("parts", &parts.unwrap_or_default()),
            ("account", &super::impact::section(report)),
            ("open", &if report.scenarios.len() <= OPEN_SCENARIOS { " open" } else { "" }),
            ("title", &title),
            ("reach", &super::reach::section(&report.reach).unwrap_or_default()),
            ("result", &campaign::result(report)),
            (
                "remarks",
                &html! {
                    (paragraphs("inconclusive", &[report.gaps.clone(), report.unchecked()].concat()))
                    (paragraphs("note", &report.remarks))
                    (reports::html::notes::section(&report.notes))
                },
            ),
            ("failures", &failures(report)),
            ("notes", &html! { @if notes.is_empty() { p { "None." } } (paragraphs("note", &notes)) }),
            ("guarantees", &html! { @for line in &guarantees { (line.row()) } }),
            ("faults", &faults(report, is_complete)),
            ("scenarios", &scenarios(report)),
            (
                "reached",
                &html! { @for (mark, count) in &report.marks { tr { td { (mark) } td { (number(*count)) } } } },
            ),
            ("never", &html! { @if is_complete { (never_reached(report)) } }),
        ],
    )
}

fn failures(report: &CampaignReport) -> Html {
    let card = |class: &str, failure: &FailureReport| {
        let runs = report.scenarios.get(&failure.scenario).map_or(failure.count, |scenario| scenario.runs);
        let folder = failure.folder.as_ref().and_then(|folder| folder.rsplit('/').next());
        html! {
            section.(class) {
                h3 { (with_code(&failure.what)) }
                ul.evidence { @for line in &failure.evidence { li { (with_code(line)) } } }
                p {
                    (failure.scenario) " · " (failure.check) ": " (rate(failure.count, runs)) "."
                    @if let Some(folder) = folder {
                        " " a href={ (folder) "/report.html" } { "See this run" }
                        @if failure.smallest.is_some() {
                            " · " a href={ (folder) "/smallest.toml" } { "Its shrunk scenario" }
                        }
                    }
                }
                @if !failure.faults.is_empty() { p { strong { "Faults: " } (failure.faults) } }
                @match folder.zip(failure.replay.as_ref()) {
                    Some((folder, command)) => (replay::command(command, folder)),
                    None => .command { pre { (failure.reproduce) } },
                }
                @if let Some(line) = &failure.test_fix {
                    p { "A changed program gives other runs. This line tests a fix with enough seeds:" }
                    .command {
                        @let parts = failure.folder.as_ref().and_then(|path| line.split_once(&format!(" {path}/")));
                        @match folder.zip(parts) {
                            Some((folder, (before, after))) => pre { (before) " " (replay::path(folder)) "/" (after) },
                            None => pre { (line) },
                        }
                    }
                }
            }
        }
    };
    html! {
        @for kind in &report.kinds {
            section.(if kind.decision.standing == Standing::New { "failure" } else { "inconclusive" }) {
                h3 { (kind.heading()) } p { (kind.evidence()) } pre { (kind.reproduce) }
            }
        }
        @for failure in &report.failures { (card("failure", failure)) }
        @if !report.inconclusive.is_empty() { h2 { "Inconclusive runs of generated scenarios" } }
        @for group in &report.inconclusive { (card("inconclusive", group)) }
    }
}

/// One check in all runs of all scenarios.
#[derive(serde::Serialize)]
pub(crate) struct GuaranteeLine {
    check: &'static str,
    guarantee: &'static str,
    cases: u64,
    runs: u64,
    violated_runs: u64,
    allowed_findings: u64,
}

/// Every check: first the violated ones, then those without a case.
pub(crate) fn guarantees(report: &CampaignReport) -> Vec<GuaranteeLine> {
    let line = |info: &CheckInfo| {
        let own = || report.guarantees.iter().filter(|((_, check), _)| check == info.id).map(|(_, runs)| runs);
        let allowed = report.allowed.values().flat_map(|runs| &runs.findings);
        GuaranteeLine {
            check: info.id,
            guarantee: info.guarantee,
            cases: report.cases.get(info.id).copied().unwrap_or(0),
            runs: own().map(|own| own.runs).sum(),
            violated_runs: own().map(|own| own.violated).sum(),
            allowed_findings: allowed.filter(|((_, check), _)| check == info.id).map(|(_, count)| count).sum(),
        }
    };
    let mut lines: Vec<GuaranteeLine> = CHECKS.iter().map(line).collect();
    lines.sort_by_key(|line| (line.violated_runs == 0, line.runs > 0));
    lines
}

impl GuaranteeLine {
    fn row(&self) -> Html {
        let class = (self.violated_runs > 0).then_some("failure").or((self.runs == 0).then_some("inconclusive"));
        let counts = cells(&[self.cases, self.runs, self.violated_runs, self.allowed_findings]);
        html! { tr class=[class] { td { (self.check) } td { (with_code(self.guarantee)) } (counts) } }
    }
}

pub(crate) fn heads(names: &[&str]) -> Html {
    html! { tr { @for name in names { th { (name) } } } }
}

pub(crate) fn cells(counts: &[u64]) -> Html {
    html! { @for count in counts { td.n { (number(*count)) } } }
}

fn faults(report: &CampaignReport, is_complete: bool) -> Html {
    let mut never = report.faults_without_effect();
    never.retain(|kind| is_complete || report.faults[*kind].drawn > 0);
    html! {
        p { @if never.is_empty() { "None" } (never.join(", ")) "." }
        details {
            summary { "All kinds of fault" }
            table {
                (heads(&["fault", "runs that had it", "runs in which it took effect"]))
                @for (kind, runs) in report.faults.iter().filter(|(_, runs)| is_complete || runs.drawn > 0) {
                    tr { td { (kind) } (cells(&[runs.drawn, runs.took_effect])) }
                }
            }
        }
    }
}

fn scenarios(report: &CampaignReport) -> Html {
    let mean = |runs: &ScenarioRuns| runs.total / u32::try_from(runs.runs.max(1)).unwrap_or(u32::MAX);
    let mut all: Vec<(&String, &ScenarioRuns)> = report.scenarios.iter().collect();
    all.sort_by_key(|(_, runs)| std::cmp::Reverse(mean(runs)));
    html! {
        @for (name, runs) in all {
            tr {
                td { (name) }
                td { (number(runs.runs)) }
                td { @if runs.failed == 0 { "0" } @else { (rate(runs.failed, runs.runs)) } }
                td { (precise(mean(runs))) }
                td { (precise(runs.longest)) }
                td { code { (runs.slowest_seed) } }
            }
        }
    }
}

fn never_reached(report: &CampaignReport) -> Html {
    let missing: Vec<_> = Mark::ALL.iter().filter(|mark| !report.marks.contains_key(mark.name())).collect();
    html! {
        h2 { "Coverage points that no run reached" }
        @if missing.is_empty() {
            p { "Every coverage point was reached." }
        } @else {
            table {
                (heads(&["coverage point", "meaning", "how to reach it"]))
                @for mark in missing {
                    tr { td { (mark) } td { (with_code(mark.meaning())) } td { (with_code(mark.advice())) } }
                }
            }
        }
    }
}

/// `3 of 500 runs (0.2 % to 1.7 %)`: with 95 % confidence, the true rate is in this interval (Wilson's).
fn rate(count: u64, runs: u64) -> String {
    let (n, p) = (runs.max(1) as f64, count as f64 / runs.max(1) as f64);
    let z = 1.96_f64;
    let middle = (p + z * z / (2.0 * n)) / (1.0 + z * z / n);
    let half = z / (1.0 + z * z / n) * (p * (1.0 - p) / n + z * z / (4.0 * n * n)).sqrt();
    let percent = |share: f64| format!("{:.1} %", 100.0 * share.clamp(0.0, 1.0));
    format!("{} of {} ({} to {})", number(count), counted(runs, "run"), percent(middle - half), percent(middle + half))
}

fn precise(time: Duration) -> String {
    format!("{:.2} s", time.as_secs_f64())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_interval_contains_the_rate_and_shrinks_with_more_runs() {
        assert_eq!(rate(3, 500), "3 of 500 runs (0.2 % to 1.7 %)");
        assert_eq!(rate(0, 10), "0 of 10 runs (0.0 % to 27.8 %)");
        assert_eq!(rate(1, 1), "1 of 1 run (20.7 % to 100.0 %)");
    }

    #[test]
    fn each_row_has_its_plot_and_leads_to_its_worst_run() {
        use reports::impact::{Entry, Impact, Kind, Sample};

        let mut report = CampaignReport::default();
        for (k, kind) in [(1, Kind::Lost), (2, Kind::WrittenTwice)] {
            let mut impact = Impact::default();
            impact.entries.push(Entry::new(kind, None, 5, String::new()));
            let run = Sample { k, seed: format!("0{k}"), reproduce: format!("run {k}"), ..Sample::default() };
            report.impact.add(&(&impact).into(), &run);
        }
        report.impact.folder = Some("target/trial/x-01".to_owned());

        let page = campaign_page("campaign", &report);
        assert!(page.contains("<a href=\"x-01/report.html\">01</a></td><td><svg"), "{page}");
        assert!(page.contains("<summary>02</summary><pre>run 2</pre></details></td><td><svg"), "{page}");
    }

    #[test]
    fn names_from_scenarios_are_escaped() {
        let failure = FailureReport {
            test_fix: None,
            evidence: Vec::new(),
            faults: String::new(),
            scenario: "<b>".to_owned(),
            check: "lost-write".to_owned(),
            count: 1,
            what: "a & b".to_owned(),
            seed: "07".to_owned(),
            events: 1,
            smallest: None,
            replay: Some(reports::Replay {
                before: "trial replay".to_owned(),
                after: " -- <b>".to_owned(),
                needs_project: true,
            }),
            timeline: String::new(),
            reproduce: "cargo trial run \"<b>\"".to_owned(),
            folder: Some("target/trial/x-07".to_owned()),
        };
        let page = campaign_page("campaign", &CampaignReport { failures: vec![failure], ..CampaignReport::default() });
        assert!(!page.contains("<b>") && page.contains("a &amp; b"), "{page}");
        assert!(page.contains("href=\"x-07/report.html\""), "{page}");
        assert!(page.contains("trial replay <span data-folder=\"x-07\">FOLDER</span> -- &lt;b&gt;"), "{page}");
    }
}
