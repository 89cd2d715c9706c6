//! `trial doctor`.

use crate::arguments::jobs::jobs;
use crate::arguments::{Common, Format};
use crate::commands::campaigns::explore::select;
use checker::RequirementKind::Determinism;
use checker::Requirements;
use clap::Args;
use reports::Fingerprint;
use scenarios_application::Finished;
use scenarios_campaign::engine::in_parallel;
use scenarios_campaign::plan::{Named, seed_of};
use scenarios_campaign::record::determinism::{
    Compared, OtherRun, first_difference, read_checkpoints, with_checkpoints,
};
use scenarios_program::Result;
use scenarios_runner::phases::Options;
use serde_json::json;
use std::num::NonZeroUsize;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

#[derive(Args, Debug, Clone)]
pub(crate) struct DoctorArgs {
    /// The number of seeds per scenario. Each run is repeated in a second process.
    #[arg(long, value_name = "N", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    runs: u64,
    /// The number of parallel comparisons. Default: the number of available cores.
    #[arg(long, env = "TRIAL_JOBS")]
    jobs: Option<NonZeroUsize>,
    /// Names of scenarios. Default: the whole catalog, except scenarios with the tag `slow`.
    scenarios: Vec<String>,
}

const SCHEMA: &str = "kafka-trial/doctor/v1";

/// One scenario and seed, run in two processes.
struct Pair {
    scenario: String,
    seed: u64,
    fingerprints: [String; 2],
    /// Where the runs differ, or why one of them failed; `None` if they are equal.
    difference: Option<String>,
}

pub(crate) fn doctor(args: &DoctorArgs, common: &Common) -> Result<Requirements> {
    let names = match args.scenarios.is_empty() {
        true => {
            let entries = scenarios_file::list_catalog().into_iter();
            entries.filter(|entry| entry.is_default()).map(|entry| entry.name).collect()
        }
        false => args.scenarios.clone(),
    };
    let scenarios = select(scenarios_file::ClientKind::Own, &names, None, common.is_colored())?;
    let canaries = sim::determinism::canaries();
    let no_guests = sim_guest::probe().err();
    let text = common.format == Format::Text;
    if text {
        for canary in &canaries {
            let sign = if canary.ok { "ok" } else { "NOT" };
            outln!("{sign:<4} {}: {}", canary.name, canary.detail);
        }
        // All other commands work without them.
        match &no_guests {
            None => outln!("ok   programs can run in the simulation"),
            Some(why) => outln!("no   {why}\n     {}", crate::inputs::simulated_application::in_real_time()),
        }
    }
    let mut pairs = compare_all(scenarios, args, |pair| {
        if text {
            let sign = if pair.difference.is_none() { "ok" } else { "NOT" };
            outln!("{sign:<4} {:<34} {:016x}  {}", pair.scenario, pair.seed, pair.fingerprints[0]);
            if let Some(difference) = &pair.difference {
                outln!("     {difference}");
            }
        }
    });
    pairs.sort_by(|a, b| (&a.scenario, a.seed).cmp(&(&b.scenario, b.seed)));
    let equal = pairs.iter().filter(|pair| pair.difference.is_none()).count();
    if text {
        outln!("{equal} of {} runs were the same in another process", pairs.len());
    } else {
        let value = json!({
            "schema": SCHEMA,
            "canaries": canaries.iter().map(|canary| json!({
                "name": canary.name, "ok": canary.ok, "detail": canary.detail,
            })).collect::<Vec<_>>(),
            "guests": { "ok": no_guests.is_none(), "detail": no_guests.map(|why| why.to_string()) },
            "pairs": pairs.len(),
            "equal": equal,
            "runs": pairs.iter().map(|pair| json!({
                "scenario": pair.scenario,
                "seed": format!("{:016x}", pair.seed),
                "fingerprints": pair.fingerprints,
                "difference": pair.difference,
            })).collect::<Vec<_>>(),
        });
        outln!("{value:#}");
    }

    let failed = canaries.iter().filter(|canary| !canary.ok);
    let mut requirements: Requirements =
        failed.map(|canary| Determinism.violated(canary.name, &canary.detail)).collect();
    requirements.extend(pairs.iter().map(|pair| match &pair.difference {
        Some(difference) => Determinism.violated(&pair.scenario, difference),
        None => Determinism.held(&pair.scenario, 1),
    }));
    Ok(requirements)
}

/// Runs every scenario with every seed in two processes. Calls `on_pair` for each pair when it is done.
fn compare_all(scenarios: Vec<Named>, args: &DoctorArgs, mut on_pair: impl FnMut(&Pair)) -> Vec<Pair> {
    let dir = std::env::temp_dir().join(format!("trial-doctor-{}", std::process::id()));
    let _ = std::fs::create_dir_all(&dir);
    let count = args.runs * scenarios.len() as u64;
    let (scenarios, folder) = (Arc::new(scenarios), dir.clone());
    let work = move |k: u64| {
        let named = &scenarios[usize::try_from(k % scenarios.len() as u64).unwrap_or(0)];
        pair(named, seed_of(0, k), &folder, k)
    };
    let mut pairs = Vec::new();
    for pair in in_parallel(jobs(args.jobs), Some(count), &Arc::new(AtomicBool::new(false)), work) {
        on_pair(&pair);
        pairs.push(pair);
    }
    let _ = std::fs::remove_dir_all(&dir);
    pairs
}

/// One run in this process, which has done other runs before, and one in a new process. This finds state that a run leaves
/// for the next one as well as differences between processes.
fn pair(named: &Named, seed: u64, dir: &Path, k: u64) -> Pair {
    let Finished { report, checkpoints: own, .. } = named.spec(seed, None).run(&Options::default());
    let file = dir.join(k.to_string());
    let other_run = with_checkpoints(&named.named, seed, &file);
    let difference = match other_run.clone().compare(Fingerprint(report.fingerprint), report.events) {
        Compared::Same => None,
        Compared::Failed(why) => Some(why),
        Compared::Different { .. } => {
            let other = read_checkpoints(&std::fs::read_to_string(&file).unwrap_or_default());
            Some(first_difference(&own, &other))
        }
    };
    let _ = std::fs::remove_file(&file);
    let other = match other_run {
        OtherRun::Finished { fingerprint, .. } => fingerprint.to_string(),
        OtherRun::Failed(_) => "-".to_owned(),
    };
    let fingerprints = [Fingerprint(report.fingerprint).to_string(), other];
    Pair { scenario: named.scenario.name.clone(), seed, fingerprints, difference }
}
