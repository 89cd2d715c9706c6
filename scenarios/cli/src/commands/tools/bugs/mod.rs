//! `trial bugs`: historic bugs, planted one at a time.

mod runs;
mod score;
mod search;

use crate::arguments::jobs::jobs;
use crate::arguments::values::{parse_seed, parse_time};
use crate::arguments::{Common, Format, Progress};
use crate::error::Outcome;
use crate::inputs::selection::{bug_named, selected_bug};
use broker_planted::BUILT_IN;
use checker::{CheckOutcome, Verdict};
use clap::{Args, Subcommand};
use reports::CheckLine;
use reports::text::{counted, lines as wrapped};
use scenarios_campaign::engine::{InProcessCampaign, Summary, campaign_json};
use scenarios_campaign::plan::{Named, Plan};
use scenarios_campaign::record::{Done, Ending};
use scenarios_program::Result;
use scenarios_runner::phases::Options;
use scenarios_runner::planted_bugs::{PLANTED_BUGS, PlantedBug};
use serde_json::{Value, json};
use std::num::NonZeroUsize;
use std::sync::Arc;

#[derive(Subcommand, Debug, Clone)]
pub(crate) enum BugsCommand {
    /// Lists the planted bugs.
    List,
    /// Describes one bug.
    Show {
        /// The id of the bug: R01, K02, ...
        id: String,
    },
    /// Enables a planted bug and runs its scenario until a check detects the bug.
    ///
    /// Uses generated scenarios if no scenario was written for the bug. Exits with 10 if the bug is found, and 0 if
    /// not.
    Run {
        /// The id of the bug: R01, K02, ...
        id: String,
        /// The maximum number of runs.
        #[arg(long, value_name = "N", default_value_t = 100)]
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        runs: u64,
    },
    /// Measures how many generated scenarios and CPU-seconds it takes to find each planted bug.
    ///
    /// Exits with 10 if a run fails with no bug enabled.
    Score(ScoreArgs),
}

#[derive(Args, Debug, Clone)]
pub(crate) struct ScoreArgs {
    /// The ids of the bugs. Default: all.
    #[arg(value_name = "ID")]
    ids: Vec<String>,
    /// The maximum number of runs for each bug.
    #[arg(long, value_name = "N", default_value_t = 300)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    runs: u64,
    /// Uses the release suite of `trial verify` instead of generated scenarios.
    #[arg(long, conflicts_with = "runs")]
    verify: bool,
    /// Leaves out the scenario that was written for each bug.
    #[arg(long, requires = "verify")]
    without_own: bool,
    /// Starts no more runs after this time, such as `10m`.
    #[arg(long, value_parser = parse_time)]
    time: Option<std::time::Duration>,
    /// The number from which the seeds of all runs are derived. Change it to test different seeds.
    #[arg(long, value_parser = parse_seed, default_value = "0", env = "TRIAL_CAMPAIGN")]
    campaign: u64,
    /// The number of parallel runs. Default: the number of available cores.
    #[arg(long, env = "TRIAL_JOBS")]
    jobs: Option<NonZeroUsize>,
}

pub(crate) fn bugs(command: &BugsCommand, common: &Common) -> Result<Outcome> {
    match command {
        BugsCommand::Score(args) => return score::score(args, common),
        BugsCommand::Run { id, runs } => return find(PlantedBug::of(bug_named(id)?), *runs, common),
        BugsCommand::List => list(common),
        BugsCommand::Show { id } => show(PlantedBug::of(bug_named(id)?), common),
    }
    Ok(Outcome::Done)
}

fn value(planted: &PlantedBug) -> Value {
    json!({
        "id": planted.bug.id(),
        "section": planted.section,
        "title": planted.title,
        "origin": planted.origin,
        "scenario": planted.scenario,
        "check": planted.check,
        // Measured only by `bugs run`.
        "found": null,
        "seeds_to_detection": null,
        "cpu_seconds_to_detection": null,
        "share_of_1000": null,
    })
}

fn list(common: &Common) {
    if common.format == Format::Json {
        outln!("{:#}", Value::Array(PLANTED_BUGS.iter().map(value).collect()));
    } else {
        for planted in PLANTED_BUGS {
            outln!("{}  {:<66}  {:<16} {}", planted.bug.id(), planted.title, planted.section, planted.scenario);
        }
    }
    if !BUILT_IN && !common.quiet {
        eprintln!("This build has no planted bugs; `cargo museum run ID` builds one that has them.");
    }
}

fn show(planted: &PlantedBug, common: &Common) {
    if common.format == Format::Json {
        let mut value = value(planted);
        value["story"] = json!(planted.story);
        outln!("{value:#}");
        return;
    }
    outln!("{}  {}", planted.bug.id(), planted.title);
    outln!("{} · {}", planted.section, planted.origin);
    outln!();
    for line in wrapped(planted.story, 100) {
        outln!("{line}");
    }
    outln!();
    if planted.has_scenario() {
        outln!("The check {} finds it in the scenario {}:", planted.check, planted.scenario);
    } else {
        outln!("No scenario was written for it. To search for it with the swarm:");
    }
    outln!("cargo museum run {}", planted.bug.id());
}

/// Runs the bug's scenario until its check fails with a seed that passes without the bug.
fn find(planted: &PlantedBug, seeds: u64, common: &Common) -> Result<Outcome> {
    let bug = selected_bug(Some(planted.bug.id()))?;
    let named = match scenarios_file::find(planted.scenario) {
        Some(loaded) => Named::for_broker(planted.scenario, loaded.scenario),
        None => Named::swarm(),
    };
    let plan = Arc::new(Plan { runs: Some(seeds), jobs: jobs(None), bug, compare: false, ..Plan::new(vec![named]) });
    if !common.quiet {
        eprintln!("{} · {} · up to {}", planted.bug.id(), planted.scenario, counted(seeds, "seed"));
    }
    let (summary, found) = search(&plan, planted.has_scenario().then_some(planted.check), common.progress());
    match common.format {
        Format::Json => {
            let mut value = campaign_json(&plan, &summary);
            value["found"] = json!(found.is_some());
            value["seeds_to_detection"] = json!(found.as_ref().map(|done| done.k + 1));
            outln!("{value:#}");
        }
        _ => print(planted, &summary, found.as_ref(), common),
    }
    Ok(if found.is_some() { Outcome::Violation } else { Outcome::Done })
}

/// Examines runs in order of their numbers until one finds the bug.
fn search(plan: &Arc<Plan>, check: Option<&str>, progress: Progress) -> (Summary, Option<Done>) {
    let mut summary = Summary::default();
    for done in InProcessCampaign::start(plan.clone()).in_order() {
        summary.take(&done);
        if is_found(plan, check, &done) {
            return (summary, Some(done));
        }
        if progress == Progress::Auto {
            eprint!("\r\x1b[K{} of {} seeds", summary.runs(), plan.runs.unwrap_or_default());
        }
    }
    (summary, None)
}

/// Whether `check` fails in this run and the same seed passes without the bug. Other checks may find the bug in more seeds;
/// this one shows its consequence for users. With `None`, any check counts.
fn is_found(plan: &Plan, check: Option<&str>, done: &Done) -> bool {
    let Ending::Judged(report) = &done.ending else { return false };
    let is_violated =
        |line: &CheckLine| check.is_none_or(|check| line.id == check) && line.outcome == CheckOutcome::Violation;
    if !report.checks.iter().any(is_violated) {
        return false;
    }
    let (named, seed) = plan.run(done.k);
    named.spec(seed, None).run(&Options::default()).report.verdict == Verdict::Pass
}

fn print(planted: &PlantedBug, summary: &Summary, found: Option<&Done>, common: &Common) {
    let id = planted.bug.id();
    let Some(done) = found else {
        outln!("{id} was not found in {} of {}", counted(summary.runs(), "run"), planted.scenario);
        return;
    };
    let check = if planted.has_scenario() { planted.check.to_owned() } else { done.check() };
    outln!("{id} was found in run {} of {} by {check}", done.k + 1, planted.scenario);
    outln!("The same seed without the bug: pass");
    if let Ending::Judged(report) = &done.ending
        && !common.quiet
    {
        outln!();
        out!("{}", reports::terminal::render(report, common.is_colored(), common.verbose));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrapping_a_story_keeps_every_word() {
        for planted in PLANTED_BUGS {
            let lines = wrapped(planted.story, 60);
            assert!(lines.iter().all(|line| line.len() <= 60));
            assert_eq!(lines.join(" "), planted.story.split_whitespace().collect::<Vec<_>>().join(" "));
        }
    }

    #[test]
    #[cfg(not(feature = "planted-bugs"))]
    fn a_build_without_planted_bugs_refuses_them() {
        assert!(selected_bug(None).is_ok());
        assert!(selected_bug(Some("R01")).is_err() && selected_bug(Some("nonsense")).is_err());
    }
}
