//! `cargo xtask museum`: checks that `trial` finds each planted bug with the expected check, and that the scenario passes
//! without the bug.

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
}

/// The exit code of `trial` for a violated guarantee.
const VIOLATED: i32 = 10;

pub(crate) fn museum(root: &Path, args: &MuseumArgs) -> Result<()> {
    let build = ["build", "--release", "--quiet", "-p", "scenarios", "--features", "planted-bugs", "--bin", "trial"];
    stage("build", || succeed(cargo(root, &build)))?;
    let trial = target_dir(root).join("release/trial");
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
    for &(id, scenario, check) in &bugs {
        let outcome = stage(&format!("{id} on {scenario}"), || {
            let (code, hunt) =
                code_and_output_of(call(&["--quiet", "--format", "json", "bugs", "run", id, "--seeds", &seeds]))?;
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
        let runs = (args.clean_seeds.unwrap_or(args.seeds) * scenarios.len() as u64).to_string();
        let words: Vec<&str> = ["--quiet", "explore", "--seeds", &runs].into_iter().chain(scenarios).collect();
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
