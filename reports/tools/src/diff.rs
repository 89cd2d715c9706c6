//! Two runs side by side: what differs in their scenarios, their results and their events.

use reports::RunReport;
use reports::impact::Kind;
use reports::text::{number, wrapped};
use serde_json::{Value, json};
use similar::{ChangeTag, TextDiff};
use std::fmt::Write;

/// One of the two runs.
pub struct Side<'a> {
    /// The text of its scenario.
    pub scenario: &'a str,
    pub report: &'a RunReport,
}

/// Renders the comparison. Lines with `-` belong only to the first run, and lines with `+` only to the second.
#[must_use]
pub fn diff(first: &Side<'_>, second: &Side<'_>) -> String {
    let mut text = String::new();
    for (sign, side) in [('-', first), ('+', second)] {
        let _ = writeln!(text, "{sign} {} · seed {}", side.report.scenario, side.report.seed_text());
    }
    let _ = writeln!(text, "\nScenario");
    if first.scenario == second.scenario {
        let _ = writeln!(text, "  the same");
    } else {
        changes(&mut text, first.scenario, second.scenario, false);
    }
    let _ = writeln!(text, "\nResults");
    let impacts = [first, second].map(|side| side.report.impact());
    let has = |kind: &Kind| *kind <= Kind::WrittenTwice || impacts.iter().any(|impact| impact.total(*kind) > 0);
    let kinds: Vec<Kind> = Kind::ALL.iter().copied().filter(has).collect();
    let (results, others) = (results(first.report, &kinds), results(second.report, &kinds));
    let width = results.iter().map(|(_, value)| value.chars().count()).max().unwrap_or_default();
    for ((name, value), (_, other)) in results.iter().zip(&others) {
        let differs = if value == other { ' ' } else { '≠' };
        let _ = writeln!(text, "  {name:<20} {value:<width$}  {differs}  {other}");
    }
    for (sign, impact) in ['-', '+'].iter().zip(&impacts) {
        for line in impact.lines(false).iter().filter(|line| line.entry.kind <= Kind::FullDisks) {
            let _ = writeln!(text, "{}", wrapped(&format!("{sign} {}", line.entry.text()), 0));
        }
    }
    let _ = writeln!(text, "\nWhat happened");
    let events = |report: &RunReport| {
        let lines = reports::whole_timeline(report);
        lines.into_iter().map(|line| line + "\n").collect::<String>()
    };
    changes(&mut text, &events(first.report), &events(second.report), true);
    text
}

/// Both runs as `trial run` prints them, and the lines in which their scenarios differ.
#[must_use]
pub fn diff_json(first: &Side<'_>, second: &Side<'_>) -> Value {
    let mut lines = String::new();
    changes(&mut lines, first.scenario, second.scenario, false);
    json!({
        "schema": "kafka-trial/diff/v1",
        "scenario": lines.lines().collect::<Vec<_>>(),
        "first": reports::run_json(first.report),
        "second": reports::run_json(second.report),
    })
}

/// Lists the lines of both texts, or only those that differ.
fn changes(text: &mut String, first: &str, second: &str, with_equal: bool) {
    for change in TextDiff::from_lines(first, second).iter_all_changes() {
        let sign = match change.tag() {
            ChangeTag::Equal if !with_equal => continue,
            ChangeTag::Equal => ' ',
            ChangeTag::Delete => '-',
            ChangeTag::Insert => '+',
        };
        let _ = writeln!(text, "{sign} {}", change.value().trim_end());
    }
}

fn results(report: &RunReport, kinds: &[Kind]) -> Vec<(&'static str, String)> {
    let clients = &report.run.clients;
    let impact = report.impact();
    let of_account = kinds.iter().map(|kind| {
        let reason = impact.worst(*kind).and_then(|entry| entry.causes.first()?.reason.as_ref());
        let amount =
            if !impact.has_measured(*kind) { "not measured".to_owned() } else { kind.show(impact.total(*kind)) };
        (kind.label(), reason.map_or(amount.clone(), |reason| format!("{amount} ({reason})")))
    });
    let others = [
        ("verdict", report.verdict.to_string()),
        ("first violation", reports::first_check(report).unwrap_or("none").to_owned()),
        ("acknowledged", number(clients.sends.ok)),
        ("not acknowledged", number(clients.sends.failed + clients.sends.unknown)),
        ("read", number(clients.read)),
        ("transactions", format!("{} committed, {} aborted", number(clients.committed), number(clients.aborted))),
        ("events", number(report.events)),
        ("fingerprint", format!("{:032x}", report.fingerprint)),
    ];
    of_account.chain(others).collect()
}
