//! The table of the known bugs of a build, as text, JSON and part of a page.

use crate::campaign::page::heads;
use maud::{Html, html};
use reports::campaign::kinds::Share;
use reports::campaign::known_bugs::{KnownBugRuns, Presence};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt::Write;

/// The results by the name of their scenario.
pub type KnownBugs = BTreeMap<String, KnownBugRuns>;

fn word(share: Share) -> &'static str {
    match share.into() {
        Presence::Present => "present",
        Presence::NotSeen => "not seen",
        Presence::Unknown => "unknown",
    }
}

/// The bugs that need the torn disk come last.
fn rows(all: &KnownBugs) -> Vec<(&String, &KnownBugRuns)> {
    let mut rows = Vec::from_iter(all);
    rows.sort_by_key(|(_, runs)| (runs.needs_torn_disk, &runs.bug));
    rows
}

fn label(all: &KnownBugs, scenario: &str, runs: &KnownBugRuns) -> String {
    let has_several_scenarios = all.values().filter(|other| other.bug == runs.bug).count() > 1;
    let notes = [
        has_several_scenarios.then_some(scenario),
        runs.needs_torn_disk.then_some("on the torn disk"),
        runs.has_returned.then_some("has returned"),
    ];
    match notes.into_iter().flatten().collect::<Vec<_>>().join(", ") {
        notes if notes.is_empty() => runs.bug.clone(),
        notes => format!("{} ({notes})", runs.bug),
    }
}

fn has_baseline(all: &KnownBugs) -> bool {
    all.values().any(|runs| runs.baseline.is_some())
}

pub(super) fn text(all: &KnownBugs) -> String {
    if all.is_empty() {
        return String::new();
    }
    let line = |tested: &str, baseline: Option<&str>, bug: &str| {
        format!("  {tested:<10}{}{bug}", baseline.map(|word| format!("{word:<10}")).unwrap_or_default())
    };
    let mut text = format!("\nKnown bugs\n{}\n", line("build", has_baseline(all).then_some("baseline"), "bug"));
    for (scenario, runs) in rows(all) {
        let _ = writeln!(text, "{}", line(word(runs.tested), runs.baseline.map(word), &label(all, scenario, runs)));
    }
    text
}

/// What has shown that a bug has returned.
pub(super) fn returns(all: &KnownBugs) -> impl Iterator<Item = String> {
    all.values().filter(|runs| runs.has_returned).map(|runs| {
        let Share { failed, runs: seeds } = runs.tested;
        let command = runs.reproduce.as_deref().unwrap_or_default();
        format!("{} showed in {failed} of {seeds} runs, and in none on the baseline: {command}", runs.bug)
    })
}

pub(super) fn json(all: &KnownBugs) -> Value {
    let side = |share: Share| json!({ "status": Presence::from(share), "failed": share.failed, "runs": share.runs });
    let row = |(scenario, runs): (&String, &KnownBugRuns)| {
        json!({
            "bug": runs.bug,
            "scenario": scenario,
            "needs_torn_disk": runs.needs_torn_disk,
            "tested": side(runs.tested),
            "baseline": runs.baseline.map(side),
            "has_returned": runs.has_returned,
            "reproduce": runs.reproduce,
        })
    };
    rows(all).into_iter().map(row).collect()
}

pub(super) fn table(all: &KnownBugs) -> Html {
    let columns: &[&str] =
        if has_baseline(all) { &["bug", "build", "baseline", "to repeat"] } else { &["bug", "build", "to repeat"] };
    html! {
        @if !all.is_empty() {
            h2 { "Known bugs" }
            table {
                (heads(columns))
                @for (scenario, runs) in rows(all) {
                    tr class=[runs.has_returned.then_some("failure")] {
                        td { (label(all, scenario, runs)) }
                        td { (word(runs.tested)) }
                        @if let Some(baseline) = runs.baseline { td { (word(baseline)) } }
                        td { @if let Some(command) = &runs.reproduce { code { (command) } } }
                    }
                }
            }
        }
    }
}
