//! `cargo xtask museum`: checks that `trial` finds each planted bug with the expected check, and that the scenario passes
//! without the bug. A bug without a scenario must pass a run without faults, and is left to the swarm.

use crate::run::{cargo, code_and_output_of, output_of, stage, succeed, target_dir};
use anyhow::{Context, Result, bail};
use clap::Args;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

#[derive(Args, Debug)]
pub(crate) struct MuseumArgs {
    /// The ids of the bugs. Without ids, all bugs are checked
    ids: Vec<String>,
    /// Maximum number of seeds to find a bug, and number of seeds with which each scenario must pass without it
    #[arg(long, default_value_t = 20)]
    seeds: u64,
    /// Number of seeds with which each scenario must pass without its bug, in place of `--seeds`
    #[arg(long)]
    clean_seeds: Option<u64>,
    /// Maximum number of runs in which the swarm must find 90 % of the bugs without a scenario. 0 skips this search
    #[arg(long, default_value_t = 1000)]
    swarm_runs: u64,
}

/// The exit code of `trial` for a violated guarantee.
const VIOLATED: i32 = 10;
/// The share of its bugs that the swarm must find. Which ones it misses changes with each build.
const FOUND_PERCENT: usize = 90;

pub(crate) fn museum(root: &Path, args: &MuseumArgs) -> Result<()> {
    let build = ["build", "--quiet", "-p", "scenarios", "--features", "planted-bugs", "--bins"];
    stage("build", || succeed(cargo(root, &build)))?;
    let trial = target_dir(root).join("debug/trial");
    let call = |words: &[&str]| {
        let mut command = Command::new(&trial);
        command.current_dir(root).args(words);
        command
    };
    let list: serde_json::Value = serde_json::from_str(&output_of(call(&["--format", "json", "bugs", "list"]))?)?;
    let bugs: Vec<(&str, &str, &str)> = list
        .as_array()
        .context("`trial bugs list` did not print a list")?
        .iter()
        .filter_map(|bug| Some((bug["id"].as_str()?, bug["scenario"].as_str()?, bug["check"].as_str()?)))
        .filter(|(id, ..)| args.ids.is_empty() || args.ids.iter().any(|wanted| wanted.eq_ignore_ascii_case(id)))
        .collect();
    if bugs.is_empty() {
        bail!("unknown bug; `cargo museum list` shows all bugs");
    }
    let seeds = args.seeds.to_string();
    let mut wrong = Vec::new();
    let clean_seeds = args.clean_seeds.unwrap_or(args.seeds);
    let (drawn, bugs): (Vec<_>, Vec<_>) = bugs.into_iter().partition(|(_, scenario, _)| *scenario == "swarm");
    let drawn: Vec<&str> = drawn.into_iter().map(|(id, ..)| id).collect();
    for id in &drawn {
        wrong
            .extend(stage(&format!("{id} without faults"), || passes_without_faults(call(&[]), id, clean_seeds)).err());
    }
    if !drawn.is_empty() && args.swarm_runs > 0 {
        wrong.extend(stage("the swarm", || swarm_finds(call(&[]), &drawn, args.swarm_runs)).err());
    }
    for &(id, scenario, check) in &bugs {
        let outcome = stage(&format!("{id} on {scenario}"), || {
            let (code, hunt) =
                code_and_output_of(call(&["--quiet", "--format", "json", "bugs", "run", id, "--runs", &seeds]))?;
            if code != VIOLATED {
                bail!("{id} was not found in {seeds} seeds (exit code {code} instead of {VIOLATED})");
            }
            let hunt: serde_json::Value = serde_json::from_str(&hunt)?;
            eprintln!("    {id}: found by {check} with seed {} of {scenario}", hunt["seeds_to_detection"]);
            Ok(())
        });
        wrong.extend(outcome.err());
    }
    // Several bugs can have the same scenario.
    let scenarios: BTreeSet<&str> = bugs.iter().map(|(_, scenario, _)| *scenario).collect();
    let outcome = stage("the same scenarios without a bug", || {
        if scenarios.is_empty() {
            return Ok(());
        }
        let runs = (clean_seeds * scenarios.len() as u64).to_string();
        let words: Vec<&str> = ["--quiet", "explore", "--runs", &runs].into_iter().chain(scenarios).collect();
        match code_and_output_of(call(&words))? {
            (0, _) => Ok(()),
            (code, output) => bail!("a scenario fails without a bug (exit code {code}): {output}"),
        }
    });
    wrong.extend(outcome.err());
    if let Some(first) = wrong.first() {
        bail!("{} of the checks failed; the first one: {first:#}", wrong.len());
    }
    Ok(())
}

fn passes_without_faults(mut trial: Command, id: &str, seeds: u64) -> Result<()> {
    trial.args(["--quiet", "explore", "xtask/src/without-faults.toml", "--bug", id, "--runs", &seeds.to_string()]);
    match code_and_output_of(trial)? {
        (0, _) => Ok(()),
        (code, output) => bail!("{id} fails a run without faults (exit code {code}): {output}"),
    }
}

fn swarm_finds(mut trial: Command, ids: &[&str], runs: u64) -> Result<()> {
    trial.args(["--format", "json", "bugs", "score", "--runs", &runs.to_string()]).args(ids);
    let (code, output) = code_and_output_of(trial)?;
    let score: serde_json::Value = serde_json::from_str(&output)?;
    if code != 0 {
        bail!("the swarm fails without a bug (exit code {code}): {}", score["not_passed_without_a_bug"]);
    }
    let bugs = score["bugs"].as_array().context("`trial bugs score` did not print its bugs")?;
    let missed: Vec<&str> =
        bugs.iter().filter(|bug| bug["found"] != true).filter_map(|bug| bug["id"].as_str()).collect();
    let found = ids.len() - missed.len();
    eprintln!("    found {found} of {}", ids.len());
    if found * 100 < ids.len() * FOUND_PERCENT {
        bail!("the swarm missed {} in {runs} runs", missed.join(", "));
    }
    Ok(())
}
