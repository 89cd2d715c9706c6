//! The parts of the page that are readable without scripts.

use super::escape::linked;
use super::shown::Shown;
use crate::analysis::CheckLine;
use crate::analysis::RunReport;
use crate::analysis::failure;
use crate::analysis::impact::Kind;
use crate::analysis::timeline;
use crate::analysis::timeline::faults;
use crate::analysis::verdict::allowed::allowances;
use crate::analysis::verdict::not_judged;
use crate::analysis::{Standing, tally};
use crate::model;
use crate::render::html::inline_code::with_code;
use crate::text::{counted, moment, number, seconds};
use checker::Violation;
use maud::{Html, html};
use std::time::Duration;

/// A page shows at most this many lines of the timeline. More are in the terminal with `-v`.
const MOST_LINES: usize = 60;

/// The command that runs the seed again, and what identifies the run. `end` is the end of its time axis.
pub(super) fn reproduce(report: &RunReport, end: Duration) -> Html {
    html! {
        @if report.notes.replay.is_some() {
            p { "This command runs the same seed with your present files and settings:" }
            .command { pre { (report.reproduce) } }
        }
        p.soft {
            "Seed " (report.seed_text()) " · " (seconds(end)) " simulated after the boot · "
            (counted(report.events, "event"))
            (format_args!(" · fingerprint {:032x}", report.fingerprint))
            @if let Some(commit) = &report.commit { " · commit " (commit) }
        }
    }
}

/// What the page leaves out of a long run, and how to see it.
pub(super) fn left_out(report: &RunReport, shown: &Shown<'_>) -> Html {
    let dropped = report.run.observed_dropped;
    if shown.resolution.is_zero() && dropped == 0 {
        return html! {};
    }
    html! {
        p.notice {
            "This run is too long to show every record."
            @if !shown.resolution.is_zero() {
                " Logs and clients are shown every " (number(shown.resolution.as_millis() as u64)) " ms."
            }
            @if dropped > 0 { " The last " (counted(dropped, "observation")) " of nodes are missing." }
            @if report.run.guests.is_none() {
                " Add " code { "--until 30s" } " to " code { "trial run" } " for a shorter run with every record."
            }
        }
    }
}

/// The life of the record that the first violation is about, or else of one whose loss was allowed.
pub(super) fn life(report: &RunReport) -> Html {
    let impact = report.impact();
    let lost = || impact.worst(Kind::Lost)?.record.as_ref();
    let Some(record) = failure::first_record(report).or_else(lost) else { return html! {} };
    let steps = failure::life_in(report, record).unwrap_or_default();
    if steps.is_empty() {
        return html! {};
    }
    html! {
        section #record {
            h2 { "The life of the record " (record) }
            ol.story #life { @for step in steps { (timed(&moment(step.at), &linked(&step.text))) } }
        }
    }
}

fn timed(at: &str, what: &Html) -> Html {
    html! { li { span { (linked(at)) } " " (what) } }
}

/// The events that mattered, in order of time.
pub(super) fn timeline(report: &RunReport) -> Html {
    html! {
        ol.story #story {
            @for (at, what) in timeline::rows(report, MOST_LINES) { (timed(&at, &linked(&what))) }
            @if let Some(line) = timeline::recovery(&report.run) { li.whole { (linked(&line)) } }
        }
        p { (timeline::clients(&report.run)) }
    }
}

/// What a command in the simulated world printed, between the starts of the faults.
pub(super) fn output(report: &RunReport) -> Html {
    let run = &report.run;
    let Some(guests) = run.guests.as_ref().filter(|guests| !guests.output.is_empty()) else {
        return html! {};
    };
    let printed = guests.output.iter().map(|line| (line.at, html! { (guests.prefix(line)) code { (line.text) } }));
    let events = guests.events.iter().map(|event| (event.at, html! { em { (event.text) } }));
    let faults = model::merged(&run.faults).into_iter();
    let faults = faults.map(|fault| (fault.from, html! { strong { (faults::phrase(&fault, run)) } }));
    let mut lines: Vec<(Duration, Html)> = faults.chain(events).chain(printed).collect();
    lines.sort_by_key(|(at, _)| *at);

    html! {
        section aria-labelledby="printed" {
            h2 #printed { "What the " @if guests.events.is_empty() { "command" } @else { "services" } " printed" }
            ol.story #output { @for (at, line) in lines { (timed(&moment(at), &line)) } }
            @if guests.output_dropped > 0 {
                p.soft { "Left out in the middle: " (counted(guests.output_dropped, "line")) ". See command.log." }
            }
        }
    }
}

/// Where the page stops when it plays: the timeline, and the first violation of the first checks that failed.
pub(super) fn moments(report: &RunReport) -> Vec<timeline::Moment> {
    let mut moments = timeline::moments(report, MOST_LINES);
    moments.extend(first_violations(report).into_iter().take(3).filter_map(|violation| {
        let text = format!("the check {} fails", violation.check);
        let why = format!("It requires: {}", violation.guarantee);
        Some(timeline::Moment::new(Duration::from_nanos(violation.at_ns?), text, &why))
    }));
    moments.sort_by_key(|moment| moment.at);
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
    first.sort_by_key(|violation| violation.at_ns.unwrap_or(u64::MAX));
    first
}

/// The evidence of the first violation and the first allowed finding of each check.
pub(super) fn violations(report: &RunReport) -> Html {
    let details = |Violation { check, evidence, .. }: &Violation, title: &str, total: u64| {
        html! {
            details {
                summary { code { (check) } " " (with_code(title)) }
                ul {
                    @for line in evidence { li { (linked(line)) } }
                    @if total > 1 { li.soft { "and " (counted(total - 1, "more violation")) } }
                }
            }
        }
    };
    let total = |check: &str| report.checks.iter().find(|line| line.id == check).map_or(1, |line| line.violations);

    html! {
        @for allowance in allowances(&report.checks) {
            p.notice.allowed {
                strong { (allowance.summary()) }
                @for line in allowance.explanation(&report.run.context, &report.impact(), false) { br; (linked(&line)) }
            }
        }
        @for sentence in not_judged::sentences(&report.checks) { p.notice.allowed { (with_code(&sentence)) } }
        @for one in first_violations(report) { (details(one, &one.guarantee, total(&one.check))) }
        @for one in report.checks.iter().filter_map(|check| check.allowed_findings.first()) {
            (details(&one.finding, &format!("Allowed ({})", one.reason), 1))
        }
    }
}

/// How many checks passed, and all of them on request.
pub(super) fn checks(report: &RunReport) -> Html {
    let summary = if report.checks.is_empty() { "No check ran".to_owned() } else { tally(&report.checks) };
    let result = |check: &CheckLine| match check.standing() {
        Standing::Passed => "passed".to_owned(),
        Standing::Failed => counted(check.violations, "violation"),
        Standing::Allowed => counted(check.allowed.values().sum(), "allowed finding"),
        Standing::NotJudged => "not checked".to_owned(),
        Standing::Undecided => "not decided".to_owned(),
        Standing::Off => format!("turned off: {}", check.turned_off.as_deref().unwrap_or_default()),
        Standing::Idle => "nothing to check".to_owned(),
    };

    html! {
        details {
            summary { (summary) }
            table {
                tr { th { "check" } th { "result" } th { "cases" } }
                @for check in &report.checks {
                    tr {
                        td { code { (check.id) } }
                        td { (result(check)) }
                        td { (number(check.opportunities)) (check.not_judged_suffix()) (check.recovery_suffix()) }
                    }
                }
                @for rule in &report.run.context.rules_off {
                    tr { td { "the rule that " (rule.text()) } td { "turned off" } td {} }
                }
            }
        }
    }
}
