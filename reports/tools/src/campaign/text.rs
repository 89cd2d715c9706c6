//! A campaign for a terminal. People read the end of a CI log, so the details come first, and the verdict and its failures last.

use super::{CampaignReport, FailureReport, LINES, NAMED, impact, notes, result};
use checker::exit;
use reports::campaign::kinds;
use reports::text::printable::printable_line;
use reports::text::{counted, labeled, wrapped};
use std::fmt::Write;

/// At most this many failures are described; the others only have a name.
const DESCRIBED: usize = 3;
/// The width of the labels in a failure's block, as in the report of a run.
const LABEL: usize = 13;

/// The figures and the notes of a campaign, and then its verdict with one block for each failure.
#[must_use]
pub fn text(report: &CampaignReport) -> String {
    let details = details(report);
    let gap = if details.is_empty() { "" } else { "\n" };
    format!("{details}{gap}{}\n{}", headline(report), ending(report))
}

fn details(report: &CampaignReport) -> String {
    let mut text = impact::text(report);
    text.extend((report.drawn > 0).then(|| swarm_text(report)));
    if let (repeated @ 1.., different) = report.repeated {
        let runs = counted(repeated, "run");
        let _ = writeln!(text, "Determinism: {runs} repeated in another process, {different} with another fingerprint");
    }
    text.extend(report.remarks.iter().map(|remark| wrapped(remark, 0) + "\n"));

    let mut lines = 0;
    for note in notes(report).iter().map(|note| wrapped(note, 0)) {
        lines += note.lines().count();
        if lines >= LINES {
            text.push_str("… and more; --format json lists all allowed findings and all checks that were turned off\n");
            break;
        }
        let _ = writeln!(text, "{note}");
    }
    text += &reports::notes_text(&report.notes, Some("--format json"), 0);
    text + &kinds::text(&report.kinds)
}

/// `FAIL  500 runs: 490 pass, 10 violations`
fn headline(report: &CampaignReport) -> String {
    let (word, remark) = match report.exit_code() {
        exit::PASS if !report.kinds.is_empty() => ("PASS", "; each failure is old or accepted"),
        exit::PASS => ("PASS", ""),
        exit::VIOLATED | exit::CRASHED => ("FAIL", ""),
        exit::NOT_DETERMINISTIC => ("NON-DETERMINISTIC", ""),
        _ => ("INCONCLUSIVE", ""),
    };
    format!("{word}  {}{remark}", result(report))
}

/// What follows the line of a verdict: what was not checked, and the failures.
pub(crate) fn ending(report: &CampaignReport) -> String {
    let mut text: String = report.gaps.iter().chain(&report.unchecked()).map(|line| wrapped(line, 2) + "\n").collect();

    let (described, others) = report.failures.split_at(report.failures.len().min(DESCRIBED));
    text.extend(described.iter().map(block));
    if !others.is_empty() {
        text.push('\n');
    }
    for failure in others.iter().take(NAMED) {
        let _ = writeln!(text, "  {}: {}", heading(failure), failure.reproduce);
    }
    if others.len() > NAMED {
        let _ = writeln!(text, "  and {}", counted((others.len() - NAMED) as u64, "more failure"));
    }
    text
}

fn heading(failure: &FailureReport) -> String {
    format!("{} · {} · {}", failure.scenario, failure.check, counted(failure.count, "run"))
}

fn block(failure: &FailureReport) -> String {
    let mut text = format!("\n  {}\n{}\n", heading(failure), wrapped(&failure.what, 2));
    text.extend(failure.evidence.iter().map(|line| wrapped(&printable_line(line), 4) + "\n"));
    if !failure.faults.is_empty() {
        let _ = writeln!(text, "{}", labeled(&format!("{:LABEL$}", "Faults"), &failure.faults, LABEL));
    }

    // A command must stay on one line, so that it can be copied.
    let lines = [
        ("Run again", Some(&failure.reproduce)),
        ("Test a fix", failure.test_fix.as_ref()),
        ("Its files", failure.smallest.as_ref().or(failure.folder.as_ref())),
    ];
    for (label, line) in lines {
        text.extend(line.map(|line| format!("{label:LABEL$}{line}\n")));
    }
    text
}

fn swarm_text(report: &CampaignReport) -> String {
    let mut text = String::new();
    for group in report.inconclusive.iter().take(NAMED) {
        let _ = writeln!(text, "Inconclusive in {}: {}", counted(group.count, "run"), group.reproduce);
        let _ = writeln!(text, "{}", wrapped(&group.what, 6));
    }
    if report.inconclusive.len() > NAMED {
        let _ = writeln!(text, "      and {}", counted((report.inconclusive.len() - NAMED) as u64, "more reason"));
    }

    let all = report.faults.len();
    let effective = all - report.faults_without_effect().len();
    let _ = writeln!(text, "{effective} of {all} kinds of fault took effect; the page and JSON have the counts.");
    text.extend(report.reach.sentence().map(|line| line + "\n"));
    text
}
