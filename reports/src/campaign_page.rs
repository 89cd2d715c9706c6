//! A campaign as one HTML file, without scripts.

use crate::campaign::{CampaignReport, FailureReport, FaultRuns, ScenarioRuns, notes};
use crate::html::{Text, fill};
use crate::text::{counted, number};
use broker_types::Mark;
use broker_types::lean::LeanSort;
use checker::{CHECKS, CheckInfo};
use std::collections::BTreeMap;
use std::time::Duration;

const TEMPLATE: &str = include_str!("campaign.html");
/// A longer list of scenarios is folded away.
const OPEN_SCENARIOS: usize = 12;

/// Renders the page. Folders of runs are linked as neighbors of the page.
#[must_use]
pub fn campaign_page(title: &str, report: &CampaignReport) -> String {
    let verdict = match report.failures.iter().any(|failure| !failure.check.starts_with("inconclusive")) {
        true => "violation",
        false if report.failures.is_empty() && report.gaps.is_empty() && report.runs > 0 => "pass",
        false => "inconclusive",
    };
    page(title, verdict, String::new(), report)
}

/// Text whose backticks mark code.
fn with_code(text: &str) -> String {
    let parts = text.split('`').enumerate().map(|(index, part)| match index % 2 {
        0 => Text(part).to_string(),
        _ => format!("<code>{}</code>", Text(part)),
    });
    parts.collect()
}

/// The same with the HTML `parts` below the title.
pub(crate) fn page(title: &str, verdict: &str, parts: String, report: &CampaignReport) -> String {
    let paragraphs = |class: &str, lines: &[String]| {
        lines.iter().map(|line| format!("<p class=\"{class}\">{}</p>\n", with_code(line))).collect::<String>()
    };
    let notes = notes(report);
    let (class, word) = match verdict {
        "pass" if report.passed_with_findings > 0 => ("unsure", "Pass, with allowed findings"),
        "pass" => ("good", "✓ Pass"),
        "inconclusive" => ("unsure", "? Inconclusive"),
        _ => ("bad", "✗ Fail"),
    };
    // Only the swarm, and with it a verification, can reach everything.
    let is_complete = report.drawn > 0 || !parts.is_empty();
    let mut guarantees = guarantees(report);
    guarantees.retain(|line| is_complete || line.runs > 0);
    let parts: BTreeMap<&str, String> = [
        ("style", crate::html::scripts::style()),
        ("verdict", format!("<p class=\"verdict {class}\"><strong>{word}</strong></p>")),
        ("parts", parts),
        ("account", crate::campaign::accounts::section(report)),
        ("open", if report.scenarios.len() <= OPEN_SCENARIOS { " open" } else { "" }.to_owned()),
        ("title", Text(title).to_string()),
        ("result", Text(&crate::campaign::result(report)).to_string()),
        ("remarks", paragraphs("inconclusive", &report.gaps) + &paragraphs("note", &report.remarks)),
        ("failures", failures(report)),
        ("notes", if notes.is_empty() { "<p>None.</p>".to_owned() } else { paragraphs("note", &notes) }),
        ("guarantees", guarantees.iter().map(GuaranteeLine::row).collect()),
        ("faults", faults(report, is_complete)),
        ("scenarios", scenarios(report)),
        ("reached", reached(report)),
        (
            "never",
            if is_complete {
                format!("<h2>Marks that no run reached</h2>{}", never_reached(report))
            } else {
                String::new()
            },
        ),
    ]
    .into();
    fill(TEMPLATE, &parts)
}

fn failures(report: &CampaignReport) -> String {
    let card = |class: &str, failure: &FailureReport| {
        let runs = report.scenarios.get(&failure.scenario).map_or(failure.count, |scenario| scenario.runs);
        let link = failure.folder.as_ref().and_then(|folder| folder.rsplit('/').next()).map(|folder| {
            let link = |file, text| format!(" <a href=\"{}/{file}\">{text}</a>", Text(folder));
            let shrunk = failure.smallest.as_ref().map(|_| format!(" ·{}", link("smallest.toml", "Shrunk scenario")));
            link("report.html", "See the smallest run") + &shrunk.unwrap_or_default()
        });
        format!(
            "<section class=\"{class}\"><h3>{}</h3>\n<p>{} · {}: {}.{}</p>\n<pre>{}</pre></section>\n",
            with_code(&failure.what),
            Text(&failure.scenario),
            Text(&failure.check),
            rate(failure.count, runs),
            link.unwrap_or_default(),
            Text(&failure.reproduce),
        )
    };
    let mut html = String::new();
    html.extend(report.failures.iter().map(|failure| card("failure", failure)));
    if !report.inconclusive.is_empty() {
        html.push_str("<h2>Inconclusive runs of the swarm</h2>\n");
        html.extend(report.inconclusive.iter().map(|group| card("inconclusive", group)));
    }
    html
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
    lines.lean_sort_by_key(|line| (line.violated_runs == 0, line.runs > 0));
    lines
}

impl GuaranteeLine {
    fn row(&self) -> String {
        let class = match self {
            _ if self.violated_runs > 0 => " class=\"failure\"",
            _ if self.runs == 0 => " class=\"inconclusive\"",
            _ => "",
        };
        let counts = cells(&[self.cases, self.runs, self.violated_runs, self.allowed_findings]);
        format!("<tr{class}><td>{}</td><td>{}</td>{counts}</tr>\n", self.check, with_code(self.guarantee))
    }
}

pub(crate) fn cells(counts: &[u64]) -> String {
    counts.iter().map(|count| format!("<td class=\"n\">{}</td>", number(*count))).collect()
}

fn faults(report: &CampaignReport, is_complete: bool) -> String {
    let row = |(kind, runs): (&String, &FaultRuns)| {
        format!("<tr><td>{}</td>{}</tr>\n", Text(kind), cells(&[runs.drawn, runs.took_effect]))
    };
    let mut never = report.faults_without_effect();
    never.retain(|kind| is_complete || report.faults[*kind].drawn > 0);
    let never = match &never[..] {
        [] => "None".to_owned(),
        kinds => kinds.join(", "),
    };
    format!(
        "<p>{}.</p>\n<details><summary>All kinds of fault</summary>\n\
         <table><tr><th>fault<th>runs that had it<th>runs in which it took effect</tr>\n{}</table></details>",
        Text(&never),
        report.faults.iter().filter(|(_, runs)| is_complete || runs.drawn > 0).map(row).collect::<String>(),
    )
}

fn scenarios(report: &CampaignReport) -> String {
    let mut all: Vec<(&String, &ScenarioRuns)> = report.scenarios.iter().collect();
    all.lean_sort_by_key(|(_, runs)| {
        std::cmp::Reverse(runs.total / u32::try_from(runs.runs.max(1)).unwrap_or(u32::MAX))
    });
    let row = |(name, runs): (&String, &ScenarioRuns)| {
        let mean = runs.total / u32::try_from(runs.runs.max(1)).unwrap_or(u32::MAX);
        let failed = if runs.failed == 0 { "0".to_owned() } else { rate(runs.failed, runs.runs) };
        format!(
            "<tr><td>{}</td><td>{}</td><td>{failed}</td><td>{}</td><td>{}</td><td><code>{}</code></td></tr>\n",
            Text(name),
            number(runs.runs),
            precise(mean),
            precise(runs.longest),
            Text(&runs.slowest_seed),
        )
    };
    all.into_iter().map(row).collect()
}

fn reached(report: &CampaignReport) -> String {
    let row = |(mark, count): (&String, &u64)| format!("<tr><td>{}</td><td>{}</td></tr>\n", Text(mark), number(*count));
    report.marks.iter().map(row).collect()
}

fn never_reached(report: &CampaignReport) -> String {
    let missing = Mark::ALL.iter().filter(|mark| !report.marks.contains_key(mark.name()));
    let rows: String = missing
        .map(|mark| {
            format!(
                "<tr><td>{mark}</td><td>{}</td><td>{}</td></tr>\n",
                with_code(mark.meaning()),
                with_code(mark.advice())
            )
        })
        .collect();
    match rows.is_empty() {
        true => "<p>Every mark was reached.</p>".to_owned(),
        false => format!("<table><tr><th>mark<th>meaning<th>how to reach it</tr>\n{rows}</table>"),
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
    fn names_from_scenarios_are_escaped() {
        let failure = FailureReport {
            scenario: "<b>".to_owned(),
            check: "lost-write".to_owned(),
            count: 1,
            what: "a & b".to_owned(),
            seed: "07".to_owned(),
            events: 1,
            smallest: None,
            story: String::new(),
            reproduce: "cargo trial run \"<b>\"".to_owned(),
            folder: Some("target/trial/x-07".to_owned()),
        };
        let page = campaign_page("campaign", &CampaignReport { failures: vec![failure], ..CampaignReport::default() });
        assert!(!page.contains("<b>") && page.contains("a &amp; b"), "{page}");
        assert!(page.contains("href=\"x-07/report.html\""), "{page}");
    }
}
