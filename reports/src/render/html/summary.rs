//! The top of the page: the same four blocks as in the terminal.

use super::escape::linked;
use super::inline_code::with_code;
use super::notes;
use super::replay;
use crate::analysis::RunReport;
use crate::analysis::failure::{self, Line};
use crate::analysis::summary::{Row, Summary};
use crate::analysis::verdict::allowed::allowances;
use crate::analysis::verdict::answer;
use crate::text::moment;
use checker::Verdict;
use maud::{Html, html};

/// More lines of evidence, or more notes about an application, are folded away.
const OPEN_LINES: usize = 4;

/// The verdict with its color, and the sentence that explains it.
pub(super) fn verdict(report: &RunReport, summary: &Summary<'_>) -> Html {
    let is_expected = report.verdict == report.expected;
    let (class, word) = match report.verdict {
        Verdict::Pass if is_expected && !allowances(&report.checks).is_empty() => {
            ("unsure", "Pass, with allowed findings")
        }
        Verdict::Pass if is_expected => ("good", "✓ Pass"),
        Verdict::Pass => ("unsure", "Passed unexpectedly"),
        Verdict::Violation if is_expected => ("good", "✓ Failed as expected"),
        Verdict::Violation => ("bad", "✗ Fail"),
        Verdict::Inconclusive => ("unsure", "? Inconclusive"),
        Verdict::NonDeterministic => ("bad", "✗ Not deterministic"),
    };
    let violation = summary.violation.as_ref();
    // The terminal has this answer in its headline.
    let allowed_loss =
        if violation.is_none() { answer::allowed_loss(report).and(answer::answer(report)) } else { None };
    let reasons = violation.map(|cause| cause.sentence.clone()).into_iter().chain(allowed_loss);

    html! {
        p.verdict.(class) { strong { (word) } }
        h1 { (report.title()) " " span.question { (report.question) } }
        @for reason in reasons.chain(summary.answers()).chain(failure::exceeded_limits(report)) {
            p.reason { (linked(&reason)) }
        }
        @for line in violation.iter().flat_map(|cause| &cause.output) { div.question { code { (line) } } }
    }
}

/// The figures, the timeline, and what to do next.
pub(super) fn blocks(report: &RunReport, summary: &Summary<'_>) -> Html {
    let figures = Vec::from_iter(summary.figures("“Client impact”").into_iter().chain(summary.failed_checks()));
    let evidence = summary.violation.as_ref().map_or(&[][..], |cause| &cause.evidence);
    let known = (!report.known.is_empty()).then(|| ("Known", report.known.clone()));

    html! {
        section #summary aria-label="Summary" {
            div {
                dl.figures { @for figure in &figures { (row(figure)) } }
                (folded("notes", &report.notes.application, 0, "note"))
                @for warning in summary.warnings() { p.notice.allowed { (with_code(&warning)) } }
                (notes::section(&report.notes.listed))
            }
            div {
                ol.story #chain { @for line in summary.timeline() { (event(&line)) } }
                (folded("evidence", evidence, OPEN_LINES, "line"))
            }
            dl.next {
                @for step in summary.fix().iter().chain(&known) { (row(step)) }
                @match &report.notes.replay {
                    Some(command) => { dt { "Replay" } dd { (replay::command(command, ".")) } },
                    None => { dt { "Run again" } dd.command { pre { (report.reproduce) } } },
                }
            }
        }
    }
}

fn row((label, text): &Row) -> Html {
    let class = match *label {
        "Cause" => Some("cause"),
        "Fix" | "To shorten" | "To prevent" => Some("fix"),
        _ => None,
    };
    html! { dt { (label) } dd class=[class] { (linked(text)) } }
}

fn event(Line { at, text, note, is_violation }: &Line) -> Html {
    html! {
        li.harm[*is_violation] {
            span { (linked(&at.map_or_else(|| "…".to_owned(), moment))) } " " (linked(text))
            @if !note.is_empty() { " " small { (note) } }
        }
    }
}

/// A list of which only the first `open` lines are visible at first. A single further line is not worth a fold.
fn folded(class: &str, lines: &[String], open: usize, noun: &str) -> Html {
    let (shown, rest) = lines.split_at(if lines.len() <= open + 1 { lines.len() } else { open });
    let list = |lines: &[String]| html! { ul.(class) { @for line in lines { li { (linked(line)) } } } };
    let title = if shown.is_empty() { format!("{noun}s about the clients") } else { format!("more {noun}s") };

    html! {
        @if !shown.is_empty() { (list(shown)) }
        @if !rest.is_empty() { details.question { summary { (rest.len()) " " (title) } (list(rest)) } }
    }
}
