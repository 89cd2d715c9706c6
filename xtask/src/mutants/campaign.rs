//! The campaign without a mutation. A mutation repeats only those of its runs that reach it, because the others would be the same.

use crate::run::{command, output_of};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::time::Duration;

/// A run that has passed.
pub(super) struct Run {
    /// A file, a name of the catalog, or `swarm`.
    pub scenario: String,
    pub seed: String,
    pub took: Duration,
    pub fingerprint: String,
    /// The part of the search that it comes from.
    pub source: &'static str,
}

pub(super) struct Campaign {
    /// In the order of the campaign, so that each source has its fair chance to find a mutation first.
    runs: Vec<Run>,
    /// The lines that the switch has written.
    log: BTreeSet<String>,
}

/// How the campaign draws its runs.
pub(super) struct Search<'a> {
    pub number: u16,
    pub cpu: Duration,
    pub jobs: usize,
    pub is_blind: bool,
    /// It is copied, and stays as it is.
    pub corpus: Option<&'a Path>,
}

impl Campaign {
    pub(super) fn run(trial: &Path, folder: &Path, search: &Search<'_>) -> Result<Self> {
        let _ = fs::remove_dir_all(folder);
        fs::create_dir_all(folder)?;
        let (corpus, log) = (folder.join("corpus"), folder.join("reached"));
        if let Some(first) = search.corpus {
            let status = command(trial).arg("merge").arg(first).arg("--corpus").arg(&corpus).status()?;
            ensure!(status.success(), "cannot copy the corpus {}", first.display());
        }

        // A job uses one core at most.
        let (time, mut explore) = (search.cpu.as_millis() / search.jobs as u128, command(trial));
        explore.args([
            "--quiet",
            "--format",
            "json",
            "explore",
            "--swarm",
            "--no-shrink",
            "--time",
            &format!("{time}ms"),
        ]);
        explore
            .args(["--campaign", &search.number.to_string(), "--jobs", &search.jobs.to_string(), "--out"])
            .arg(folder);
        if !search.is_blind {
            explore.arg("--corpus").arg(&corpus);
        }
        let output = explore.env_remove("MUTANT").env("MUTANT_LOG", &log).output()?;
        let summary: Value = serde_json::from_slice(&output.stdout)
            .with_context(|| String::from_utf8_lossy(&output.stderr).into_owned())?;
        println!("The campaign has {} runs, and reaches {} signals.", summary["runs"], summary["reach"]["signals"]);

        let mut runs = Vec::new();
        for line in fs::read_to_string(folder.join("shard-0-of-1.jsonl"))?.lines() {
            runs.extend(passed(trial, &serde_json::from_str::<Value>(line)?["run"], folder)?);
        }
        Ok(Campaign { runs, log: fs::read_to_string(log).unwrap_or_default().lines().map(str::to_owned).collect() })
    }

    /// The time of each source.
    pub(super) fn times(&self) -> BTreeMap<&'static str, Duration> {
        let mut times = BTreeMap::new();
        for run in &self.runs {
            *times.entry(run.source).or_default() += run.took;
        }
        times
    }

    /// `word` is `executed` or `reached`.
    pub(super) fn runs_that(&self, word: &str, mutation: usize) -> Vec<&Run> {
        self.runs.iter().filter(|run| self.log.contains(&format!("world {} {word} {mutation}", run.seed))).collect()
    }
}

fn passed(trial: &Path, record: &Value, folder: &Path) -> Result<Option<Run>> {
    let text = |key: &str| record[key].as_str().unwrap_or_default().to_owned();
    if record["verdict"] != "pass" {
        if !record.is_null() && record["verdict"] != "inconclusive" {
            println!("This run fails without a mutation, and is left out: {}", text("reproduce"));
        }
        return Ok(None);
    }

    let mut scenario = text("scenario");
    if let Some(variant) = record["file"]["text"].as_str() {
        scenario = folder.join(text("seed") + ".toml").display().to_string();
        fs::write(&scenario, variant)?;
    }
    let took = Duration::from_micros(record["took_us"].as_u64().unwrap_or(0));
    Ok(Some(Run {
        scenario,
        seed: text("seed"),
        took,
        fingerprint: text("fingerprint"),
        source: source_of(trial, record)?,
    }))
}

fn source_of(trial: &Path, record: &Value) -> Result<&'static str> {
    match record["scenario"].as_str() {
        Some("swarm") => {}
        // One run in six takes a starting point.
        Some("variant") if record["k"].as_u64().is_some_and(|k| k % 6 == 1) => return Ok("corner"),
        Some("variant") => return Ok("variant"),
        _ => return Ok("catalog"),
    }

    let mut show = command(trial);
    show.args(["scenario", "show", "swarm", "--seed"]).args(record["seed"].as_str());
    let draw: toml::Table = output_of(show)?.parse()?;
    let tags = draw.get("tags").and_then(toml::Value::as_array).context("a draw has no tags")?;
    Ok(["storm", "mixed"].into_iter().find(|tag| tags.contains(&(*tag).into())).unwrap_or("theme"))
}
