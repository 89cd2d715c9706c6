//! `trial bugs score`: how soon the swarm or `verify` finds each planted bug.

use super::ScoreArgs;
use super::runs::Runs;
use super::search::{Outcome, Score, Scores};
use crate::arguments::jobs::jobs;
use crate::arguments::{Common, Format, Progress};
use crate::error;
use crate::inputs::selection::{bug_named, selected_bug};
use broker_planted::Bug;
use checker::Verdict;
use reports::text::counted;
use scenarios_program::Result;
use scenarios_runner::clock::real_time;
use scenarios_runner::planted_bugs::PlantedBug;
use serde_json::{Value, json};

/// The number of draws between two lines of progress.
const PROGRESS_EVERY: u64 = 25;

pub(super) fn score(args: &ScoreArgs, common: &Common) -> Result<error::Outcome> {
    let named = args.ids.iter().map(|id| bug_named(id)).collect::<Result<Vec<_>, _>>()?;
    let bugs = if named.is_empty() { Bug::ALL } else { &named };
    selected_bug(Some(bugs[0].id()))?;
    let start = real_time();
    let runs = std::sync::Arc::new(Runs::new(args, bugs));
    let shared = runs.clone();
    let time = args.time;
    let draw = move |k, bugs: &[Bug]| {
        let has_time = time.is_none_or(|time| real_time().saturating_sub(start) < time);
        has_time.then(|| shared.run(k, bugs))?
    };
    let is_shown = common.progress() != Progress::None;
    let scores = Scores::search(bugs, jobs(args.jobs), draw, |scores| {
        if is_shown {
            print_progress(scores, &runs);
        }
    });
    match common.format {
        Format::Json => outln!("{:#}", value(&scores, &runs)),
        _ => print(&scores, &runs),
    }
    let has_failed = scores.unusable.iter().any(|(_, clean)| clean.verdict != Some(Verdict::Inconclusive));
    Ok(if has_failed { error::Outcome::Violation } else { error::Outcome::Done })
}

/// Prints the results of the last draw.
fn print_progress(scores: &Scores, all: &Runs) {
    let (run, seed) = (scores.draws, all.seed(scores.draws - 1));
    for (bug, score) in &scores.bugs {
        if let Some(find) = score.found.as_ref().filter(|_| score.runs == run) {
            eprintln!("run {run}, seed {seed:016x}: {} found by {}", bug.id(), find.check);
        }
    }
    if let Some((_, clean)) = scores.unusable.last().filter(|(last, _)| *last == seed) {
        eprintln!("run {run}, seed {seed:016x}: {} without a bug", result(clean));
    }
    if run.is_multiple_of(PROGRESS_EVERY) {
        eprintln!("run {run}: {} of {} left", scores.missing().len(), counted(scores.bugs.len() as u64, "bug"));
    }
}

fn result(outcome: &Outcome) -> String {
    let verdict = || outcome.verdict.map_or("panic".to_owned(), |verdict| verdict.to_string());
    outcome.check.clone().unwrap_or_else(verdict)
}

fn value(scores: &Scores, all: &Runs) -> Value {
    let bug = |(bug, score): (&Bug, &Score)| {
        let find = score.found.as_ref();
        json!({
            "id": bug.id(),
            "found": find.is_some(),
            "doubtful": find.is_some_and(|find| scores.is_doubtful(find)),
            "runs": score.runs,
            "reached": score.reached,
            "inconclusive": score.inconclusive,
            "cpu_seconds": score.cpu.as_secs_f64(),
            "check": find.map(|find| &find.check),
            "seed": find.map(|find| format!("{:016x}", find.seed)),
            "reproduce": find.map(|find| all.spec(find.seed, Some(*bug)).command()),
        })
    };
    let unusable = |(seed, clean): &(u64, Outcome)| json!({ "seed": format!("{seed:016x}"), "result": result(clean) });
    json!({
        "schema": "kafka-trial/score/v1",
        "commit": scenarios_program::version::commit(),
        "campaign": format!("{:016x}", all.campaign),
        "runs": scores.draws,
        "found": scores.bugs.len() - scores.missing().len(),
        "bugs": scores.bugs.iter().map(bug).collect::<Value>(),
        "not_passed_without_a_bug": scores.unusable.iter().map(unusable).collect::<Value>(),
    })
}

/// Prints a Markdown table whose columns also line up in a terminal.
fn print(scores: &Scores, all: &Runs) {
    let name = |bug: &Bug| format!("{} {}", bug.id(), PlantedBug::of(*bug).title);
    let width = scores.bugs.keys().map(|bug| name(bug).len()).max().unwrap_or(0);
    outln!("| {:width$} | runs | reached | CPU-seconds | found by |", "bug");
    outln!("|-{:-<width$}-|-----:|--------:|------------:|---|", "");
    for (bug, Score { runs, reached, inconclusive, cpu, found }) in &scores.bugs {
        let check = match found {
            Some(find) if scores.is_doubtful(find) => format!("`{}` (doubtful)", find.check),
            Some(find) => format!("`{}`", find.check),
            None if *inconclusive > 0 => format!("**missed**, {inconclusive} inconclusive"),
            None => "**missed**".to_owned(),
        };
        outln!("| {:width$} | {runs:4} | {reached:7} | {:11.1} | {check} |", name(bug), cpu.as_secs_f64());
    }
    let count = scores.bugs.len();
    let found = count - scores.missing().len();
    let (bugs, runs) = (counted(count as u64, "bug"), counted(scores.draws, "run"));
    outln!(
        "\n{} found {found} of {bugs} ({} %) within {runs} of campaign {}.",
        all.subject(),
        found * 100 / count,
        all.campaign
    );
    if !scores.unusable.is_empty() {
        outln!("{} did not pass without a bug, and could find none:\n", counted(scores.unusable.len() as u64, "run"));
    }
    for (seed, clean) in &scores.unusable {
        outln!("- {}: `{}`", result(clean), all.spec(*seed, None).command());
    }
}
