//! The parts of the page that are readable without scripts.

use super::escape::{Linked, Text};
use super::shown::Shown;
use crate::allowed::allowances;
use crate::answer::answer;
use crate::run_report::{Standing, tally};
use crate::text::{counted, moment, number, seconds};
use crate::{RunReport, story};
use broker_types::lean::LeanSort;
use checker::{Verdict, Violation};
use std::fmt::Write;
use std::time::Duration;

/// A page shows at most this many lines of the story. More are in the terminal with `-v`.
const STORY: usize = 60;

/// The verdict with its color, and the sentence that explains it.
pub(super) fn verdict(report: &RunReport) -> String {
    let is_expected = report.verdict == report.expected;
    let allowed = allowances(&report.checks);
    let (class, word) = match report.verdict {
        Verdict::Pass if is_expected && !allowed.is_empty() => ("unsure", "Pass, with allowed findings"),
        Verdict::Pass if is_expected => ("good", "✓ Pass"),
        Verdict::Pass => ("unsure", "Passed unexpectedly"),
        Verdict::Violation if is_expected => ("good", "✓ Failed as expected"),
        Verdict::Violation => ("bad", "✗ Fail"),
        Verdict::Inconclusive => ("unsure", "? Inconclusive"),
        Verdict::NonDeterministic => ("bad", "✗ Not deterministic"),
    };
    let mut html = format!(
        "<p class=\"verdict {class}\"><strong>{word}</strong></p><h1>{}</h1><p class=\"question\">{}</p>",
        Text(&report.title()),
        Text(&report.question)
    );
    let reason = crate::failure(report).or_else(|| answer(report));
    if let Some(reason) = reason.as_ref().or(report.reasons.first()) {
        let _ = write!(html, "<p class=\"reason\">{}</p>", Linked(reason));
    }
    if let Some(first) = crate::cause::first(report) {
        let _ = write!(
            html,
            "<p class=\"question\">{}</p>",
            Text(&first.evidence[..first.evidence.len().min(3)].join("; "))
        );
    }
    if !report.timeline.application.is_empty() {
        let _ = write!(html, "<p class=\"question\">{}</p>", Text(&report.timeline.application.join(" ")));
    }
    for allowance in allowed {
        let _ = write!(html, "<p class=\"notice allowed\"><strong>{}</strong>", Text(&allowance.summary()));
        for line in allowance.explanation(&report.timeline.context, &report.account(), false) {
            let _ = write!(html, "<br>{}", Linked(&line));
        }
        html.push_str("</p>");
    }
    for sentence in crate::coverage::sentence(report)
        .filter(|_| report.verdict == Verdict::Pass)
        .into_iter()
        .chain(crate::not_judged::sentences(&report.checks))
    {
        let _ = write!(html, "<p class=\"notice allowed\">{}</p>", Text(&sentence));
    }
    html
}

/// The command that runs this again, and what identifies the run.
pub(super) fn reproduce(report: &RunReport) -> String {
    let simulated = seconds(Duration::from_millis(report.simulated_ms));
    let known = match report.known.is_empty() {
        true => String::new(),
        false => format!("<p>Is it known? {}</p>", Text(&report.known)),
    };
    let commit = report.commit.as_ref().map(|commit| format!(" · commit {}", Text(commit))).unwrap_or_default();
    format!(
        "{known}<div class=\"command\"><pre id=\"command\">{}</pre></div><p class=\"soft\">Seed {} · {simulated} simulated · {} · fingerprint {:032x}{commit}</p>",
        Text(&report.reproduce),
        report.seed_text(),
        counted(report.events, "event"),
        report.fingerprint
    )
}

/// What the page leaves out of a long run, and how to see it.
pub(super) fn left_out(report: &RunReport, shown: &Shown<'_>) -> String {
    let dropped = report.timeline.observed_dropped;
    if shown.resolution.is_zero() && dropped == 0 {
        return String::new();
    }
    let mut text = String::from("This run is too long to show every record.");
    if !shown.resolution.is_zero() {
        let _ = write!(text, " Logs and clients are shown every {} ms.", number(shown.resolution.as_millis() as u64));
    }
    if dropped > 0 {
        let _ = write!(text, " The last {} of nodes are missing.", counted(dropped, "observation"));
    }
    if report.timeline.guests.is_some() {
        return format!("<p class=\"notice\">{text}</p>");
    }
    format!(
        "<p class=\"notice\">{text} Add <code>--until 30s</code> to the command above for a shorter run with every record.</p>"
    )
}

/// The life of the record that the first violation is about.
pub(super) fn life(report: &RunReport) -> String {
    let Some(record) = crate::first_record(report) else { return String::new() };
    let steps = crate::life_in(report, record).unwrap_or_default();
    if steps.is_empty() {
        return String::new();
    }
    let mut html =
        format!("<h2>The life of the record {}</h2><ol class=\"story\" id=\"life\">", Text(&record.to_string()));
    for step in steps {
        let _ = write!(html, "<li><span>{}</span> {}</li>", Linked(&moment(step.at)), Linked(&step.text));
    }
    html.push_str("</ol>");
    html
}

/// The events that mattered, in order of time.
pub(super) fn story(report: &RunReport) -> String {
    let mut html = String::from("<ol class=\"story\" id=\"story\">");
    for line in story::story(&report.timeline, STORY) {
        let line = line.trim();
        let _ = match line.split_once("  ") {
            Some((at, what)) => write!(html, "<li><span>{}</span> {}</li>", Linked(at), Linked(what.trim())),
            None => write!(html, "<li class=\"whole\">{}</li>", Linked(line)),
        };
    }
    let _ = write!(html, "</ol><p>{}</p>", Text(&story::clients(&report.timeline)));
    html
}

/// What a command in the simulated world printed, between the starts of the faults.
pub(super) fn output(report: &RunReport) -> String {
    let timeline = &report.timeline;
    let Some(guests) = timeline.guests.as_ref().filter(|guests| !guests.output.is_empty()) else {
        return String::new();
    };
    let printed = guests.output.iter().map(|line| {
        let who = if guests.instances > 1 { format!("instance-{}: ", line.instance) } else { String::new() };
        (line.at, format!("{who}<code>{}</code>", Text(&line.text)))
    });
    let faults = crate::fault::merged(&timeline.faults).into_iter();
    let faults =
        faults.map(|fault| (fault.from, format!("<strong>{}</strong>", Text(&crate::fault::phrase(&fault, timeline)))));
    let mut lines: Vec<(Duration, String)> = faults.chain(printed).collect();
    lines.lean_sort_by_key(|(at, _)| *at);
    let mut html = String::from(
        "<section aria-labelledby=\"printed\"><h2 id=\"printed\">What the command printed</h2><ol class=\"story\">",
    );
    for (at, line) in lines {
        let _ = write!(html, "<li><span>{}</span> {line}</li>", Linked(&moment(at)));
    }
    html.push_str("</ol>");
    if guests.output_dropped > 0 {
        let dropped = counted(guests.output_dropped, "line");
        let _ = write!(html, "<p class=\"soft\">Left out in the middle: {dropped}. See command.log.</p>");
    }
    html + "</section>\n"
}

/// Where the page stops when it plays: the story, and the first violation of the first checks that failed.
pub(super) fn moments(report: &RunReport) -> Vec<story::Moment> {
    let mut moments = story::moments(&report.timeline, STORY);
    moments.extend(first_violations(report).into_iter().take(3).filter_map(|violation| {
        let text = format!("the check {} fails", violation.check);
        let why = format!("It requires: {}", violation.guarantee);
        Some(story::Moment::new(Duration::from_nanos(violation.at_ns?), text, &why))
    }));
    moments.lean_sort_by_key(|moment| moment.at);
    moments
}

/// The first violation of each check, in order of time.
fn first_violations(report: &RunReport) -> Vec<&Violation> {
    let mut first: Vec<&Violation> = Vec::new();
    for violation in &report.violations {
        if !first.iter().any(|other| other.check == violation.check) {
            first.push(violation);
        }
    }
    first.lean_sort_by_key(|violation| violation.at_ns.unwrap_or(u64::MAX));
    first
}

/// The evidence of the first violation and the first allowed finding of each check.
pub(super) fn violations(report: &RunReport) -> String {
    let mut html = String::new();
    for violation in first_violations(report) {
        let Violation { check, guarantee, evidence, .. } = violation;
        let total = report.checks.iter().find(|line| line.id == *check).map_or(1, |line| line.violations);
        let _ = write!(html, "<details><summary><code>{}</code> {}</summary><ul>", Text(check), Text(guarantee));
        for line in evidence {
            let _ = write!(html, "<li>{}</li>", Linked(line));
        }
        if total > 1 {
            let _ = write!(html, "<li class=\"soft\">and {}</li>", counted(total - 1, "more violation"));
        }
        html.push_str("</ul></details>");
    }
    for one in report.checks.iter().filter_map(|check| check.allowed_findings.first()) {
        let (check, reason) = (Text(&one.finding.check), Text(&one.reason));
        let _ = write!(html, "<details><summary><code>{check}</code> Allowed ({reason})</summary><ul>");
        for line in &one.finding.evidence {
            let _ = write!(html, "<li>{}</li>", Linked(line));
        }
        html.push_str("</ul></details>");
    }
    html
}

/// How many checks passed, and all of them on request.
pub(super) fn checks(report: &RunReport) -> String {
    let summary = if report.checks.is_empty() { "No check ran".to_owned() } else { tally(&report.checks) };
    let mut html = format!("<details><summary>{summary}</summary><table>");
    html.push_str("<tr><th>check</th><th>result</th><th>cases</th></tr>");
    for check in &report.checks {
        let result = match check.standing() {
            Standing::Passed => "passed".to_owned(),
            Standing::Failed => counted(check.violations, "violation"),
            Standing::Allowed => counted(check.allowed.values().sum(), "allowed finding"),
            Standing::NotJudged => "not judged".to_owned(),
            Standing::Undecided => "not decided".to_owned(),
            Standing::Off => format!("turned off: {}", Text(check.turned_off.as_deref().unwrap_or_default())),
            Standing::Idle => "nothing to check".to_owned(),
        };
        let _ = write!(
            html,
            "<tr><td><code>{}</code></td><td>{result}</td><td>{}{}</td></tr>",
            Text(&check.id),
            number(check.opportunities),
            check.not_judged_suffix()
        );
    }
    for rule in &report.timeline.context.rules_off {
        let _ = write!(html, "<tr><td>the rule that {}</td><td>turned off</td><td></td></tr>", rule.text());
    }
    html.push_str("</table></details>");
    html
}
