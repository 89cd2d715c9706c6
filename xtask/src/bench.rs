//! `cargo xtask bench`: compares the working tree with a commit. The builds take turns, so that other load affects all alike.

mod builds;
mod scale;
mod table;

use crate::run::stage;
use anyhow::{Context, Result, ensure};
pub(crate) use builds::{Baseline, Build};
use clap::{Args, ValueEnum};
use std::path::{Path, PathBuf};
use std::process::Command;
use table::Table;

#[derive(Args, Debug)]
pub(crate) struct BenchArgs {
    /// The commit to compare with. Its release build is kept as target/bench/HASH/trial
    #[arg(long, value_name = "COMMIT")]
    against: String,
    /// The Cargo profiles of the working tree: `dev`, `release`, `dist`, `guided`, or several with commas
    #[arg(long, value_delimiter = ',', default_value = "dev,release")]
    profile: Vec<String>,
    /// Measures this `trial` instead of building the working tree. Can be repeated
    #[arg(long, value_name = "FILE", conflicts_with = "profile")]
    binary: Vec<PathBuf>,
    /// How often `bench` and `run` are measured. The median is printed
    #[arg(long, default_value_t = ROUNDS, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// What to measure
    #[arg(long, value_delimiter = ',', default_value = "bench,run,catalog,swarm,draws,instructions,idle")]
    parts: Vec<Part>,
    /// Runs only every Nth scenario of the catalog
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    every: u16,
    /// The number of draws for `swarm`
    #[arg(long, value_name = "N", default_value_t = DRAWS, value_parser = clap::value_parser!(u32).range(1..))]
    draws: u32,
    /// The number of partitions for `idle`
    #[arg(long, value_name = "N", default_value_t = IDLE_PARTITIONS)]
    idle_partitions: u32,
}

#[derive(ValueEnum, Clone, Copy, Debug)]
enum Part {
    /// The figures of `trial bench`
    Bench,
    /// Time and memory of leader-crash, also at ten times its length
    Run,
    /// One seed for each scenario of the commit's catalog, except those that are slow or fail on purpose
    Catalog,
    /// Draws of the commit's swarm, saved as files
    Swarm,
    /// 200 draws of each build's own swarm, with the time for drawing them
    Draws,
    /// The instructions of leader-crash and of ten draws, if valgrind is installed
    Instructions,
    /// The rate of acks=all beside idle partitions
    Idle,
    /// A table of its own for each build but the commit's: the cost of each command at sizes in steps of ten
    Scale,
}

/// Fields of `trial bench --format json`, and their rows. Older commits lack some.
const FIGURES: &[(&str, &str)] = &[
    ("produces_per_cpu_second", "produce requests per CPU-second"),
    ("transactions_per_cpu_second", "transactions per CPU-second"),
    ("idle_simulated_seconds_per_cpu_second", "idle simulated seconds per CPU-second"),
    ("run_60s_cpu_seconds", "60 s run, CPU-seconds"),
    ("run_60s_with_groups_cpu_seconds", "60 s run with groups, CPU-seconds"),
];
/// The number of scenarios that a build runs in one turn.
const TURN: usize = 10;
const DRAWS: u32 = 200;
const COUNTED_DRAWS: u32 = 10;
const ROUNDS: u32 = 3;
const IDLE_PARTITIONS: u32 = 5000;

pub(crate) fn bench(root: &Path, args: &BenchArgs) -> Result<()> {
    require_time()?;
    let baseline = Baseline::check_out(root, &args.against)?;
    let mut builds = vec![baseline.build()?];
    for binary in &args.binary {
        builds.push(Build::new(&binary.display().to_string(), binary, &baseline)?);
    }
    if args.binary.is_empty() {
        for profile in &args.profile {
            builds.push(Build::of_working_tree(root, profile, &baseline)?);
        }
    }
    let mut table = Table::new(builds.iter().map(|build| build.name.clone()).collect());
    let mut errors = Vec::new();
    for part in &args.parts {
        let result = stage(&format!("{part:?}").to_lowercase(), || match part {
            Part::Bench => (0..args.rounds).try_for_each(|_| figures(&builds, &mut table)),
            Part::Run => (0..args.rounds).try_for_each(|_| short_and_long(&baseline, &builds, &mut table)),
            Part::Catalog => catalog(&baseline, args.every, &builds, &mut table),
            Part::Swarm => swarm(args.draws, &builds, &mut table),
            Part::Draws => own_draws(&builds, &mut table),
            Part::Instructions => instructions(&baseline, &builds, &mut table),
            Part::Idle => idle(args.idle_partitions, &builds, &mut table),
            Part::Scale => builds[1..].iter().try_for_each(|build| {
                println!("{}\n\n{}", build.name, scale::table(&baseline, build)?);
                Ok(())
            }),
        });
        errors.extend(result.err().map(|error| format!("{error:#}")));
    }
    print!("{table}");
    ensure!(errors.is_empty(), "{}", errors.join("\n"));
    Ok(())
}

/// The table of the simulation in docs/PERFORMANCE.md.
pub(crate) fn published(commit: &Baseline, builds: &[Build]) -> Result<String> {
    let mut table = Table::new(builds.iter().map(|build| build.name.clone()).collect());
    for _ in 0..ROUNDS {
        figures(builds, &mut table)?;
        short_and_long(commit, builds, &mut table)?;
    }
    idle(IDLE_PARTITIONS, builds, &mut table)?;
    Ok(table.markdown())
}

pub(crate) fn require_time() -> Result<()> {
    ensure!(is_installed("time"), "GNU time is needed: install the package `time`");
    Ok(())
}

fn is_installed(program: &str) -> bool {
    Command::new(program).arg("--version").output().is_ok_and(|output| output.status.success())
}

fn figures(builds: &[Build], table: &mut Table) -> Result<()> {
    for (column, build) in builds.iter().enumerate() {
        let run = build.run(&[], &["bench", "--repeat", "1"])?.passed()?;
        for (field, row) in FIGURES {
            if let Some(figure) = run.json[field].as_f64() {
                table.add(row, column, figure);
            }
        }
        table.add("trial bench, peak MiB", column, run.peak_mib);
    }
    Ok(())
}

fn short_and_long(baseline: &Baseline, builds: &[Build], table: &mut Table) -> Result<()> {
    let (short, long) = (baseline.leader_crash(1)?, baseline.leader_crash(10)?);
    for (column, build) in builds.iter().enumerate() {
        let run = |file: &str| build.run(&[], &["run", file, "--seed", "42"])?.passed();
        let (short, long) = (run(&short)?, run(&long)?);
        table.add("leader-crash, CPU-seconds", column, short.cpu_seconds);
        table.add("leader-crash, peak MiB", column, short.peak_mib);
        table.add("ten times the length, CPU-seconds", column, long.cpu_seconds);
        table.add("ten times the length, peak MiB", column, long.peak_mib);
        table.add("ten times the length, multiple of the time", column, long.cpu_seconds / short.cpu_seconds);
    }
    Ok(())
}

fn catalog(baseline: &Baseline, every: u16, builds: &[Build], table: &mut Table) -> Result<()> {
    let files: Vec<String> = baseline.catalog()?.into_iter().step_by(every.into()).collect();
    let mut seconds = vec![0.0; builds.len()];
    let mut failures = Vec::new();
    for turn in files.chunks(TURN) {
        let seeds = turn.len().to_string();
        for (build, seconds) in builds.iter().zip(&mut seconds) {
            let mut args = vec!["explore", "--jobs", "1", "--runs", &seeds];
            if build.has_flag("explore", "--no-shrink")? {
                args.push("--no-shrink");
            }
            args.extend(turn.iter().map(String::as_str));
            let run = build.run(&[], &args)?;
            *seconds += run.cpu_seconds;
            if run.json["verdicts"]["pass"] != turn.len() {
                failures.push(format!("{}: {} {}", build.name, run.json["verdicts"], run.json["failures"]));
            }
        }
    }
    for (column, seconds) in seconds.into_iter().enumerate() {
        table.add(&format!("{} scenarios of the catalog, CPU-seconds", files.len()), column, seconds);
    }
    ensure!(failures.is_empty(), "the times include runs that did not pass:\n{}", failures.join("\n"));
    Ok(())
}

/// Each draw runs as in a campaign: with all checks, and without files.
fn swarm(draws: u32, builds: &[Build], table: &mut Table) -> Result<()> {
    if !builds[0].has_flag("explore", "--swarm")? {
        eprintln!("    {} has no swarm", builds[0].name);
        return Ok(());
    }
    let files = (1..=draws).map(|seed| builds[0].save_draw(seed)).collect::<Result<Vec<_>>>()?;
    let mut totals = vec![(0.0, 0.0); builds.len()];
    for (campaign, turn) in files.chunks(TURN).enumerate() {
        let (seeds, campaign) = (turn.len().to_string(), campaign.to_string());
        let mut args = vec!["explore", "--jobs", "1", "--no-shrink", "--runs", &seeds, "--campaign", &campaign];
        args.extend(turn.iter().map(String::as_str));
        for (build, (seconds, passes)) in builds.iter().zip(&mut totals) {
            let run = build.run(&[], &args)?;
            *seconds += run.cpu_seconds;
            *passes += run.json["verdicts"]["pass"].as_f64().unwrap_or(0.0);
        }
    }
    for (column, (seconds, passes)) in totals.into_iter().enumerate() {
        table.add("draws of the swarm per CPU-hour", column, f64::from(draws) * 3600.0 / seconds);
        table.add(&format!("passes among {draws} draws"), column, passes);
    }
    Ok(())
}

fn own_draws(builds: &[Build], table: &mut Table) -> Result<()> {
    if !builds[0].has_flag("explore", "--swarm")? {
        return Ok(());
    }
    let (mut totals, seeds) = (vec![0.0; builds.len()], TURN.to_string());
    for campaign in (0..DRAWS as usize / TURN).map(|campaign| campaign.to_string()) {
        let args = ["explore", "--swarm", "--jobs", "1", "--no-shrink", "--runs", &seeds, "--campaign", &campaign];
        for (build, seconds) in builds.iter().zip(&mut totals) {
            *seconds += build.run(&[], &args)?.cpu_seconds;
        }
    }
    for (column, seconds) in totals.into_iter().enumerate() {
        table.add("its own draws per CPU-hour", column, f64::from(DRAWS) * 3600.0 / seconds);
    }
    Ok(())
}

fn instructions(baseline: &Baseline, builds: &[Build], table: &mut Table) -> Result<()> {
    if !is_installed("valgrind") {
        eprintln!("    instructions were NOT counted: install valgrind");
        return Ok(());
    }
    let mut loads = vec![("leader-crash".to_owned(), vec![baseline.leader_crash(1)?])];
    if builds[0].has_flag("explore", "--swarm")? {
        let files = (1..=COUNTED_DRAWS).map(|seed| builds[0].save_draw(seed)).collect::<Result<_>>()?;
        loads.push((format!("{COUNTED_DRAWS} draws of the swarm"), files));
    }

    let valgrind = ["valgrind", "--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=instructions"];
    for (index, (name, files)) in loads.iter().enumerate() {
        for (column, build) in builds.iter().enumerate() {
            let mut total = 0.0;
            for file in files {
                // A draw has its seed, and may be inconclusive.
                match index {
                    0 => build.run(&valgrind, &["run", file, "--seed", "42"])?.passed()?,
                    _ => build.run(&valgrind, &["run", file, "--no-files"])?,
                };
                let counts = build.read("instructions")?;
                let count = counts.lines().find_map(|line| line.strip_prefix("summary:"));
                total += count.context("valgrind wrote no total")?.trim().parse::<f64>()?;
            }
            table.add(&format!("{name}, million instructions"), column, total / 1e6);
        }
    }
    Ok(())
}

fn idle(partitions: u32, builds: &[Build], table: &mut Table) -> Result<()> {
    let count = partitions.to_string();
    for (column, build) in builds.iter().enumerate() {
        if !build.has_flag("bench", "--idle-partitions")? {
            eprintln!("    {} cannot measure idle partitions", build.name);
            continue;
        }
        let run = build.run(&[], &["bench", "--repeat", "1", "--idle-partitions", &count])?.passed()?;
        for (field, unit) in
            [("share_per_cpu_second", "CPU-second"), ("share_per_simulated_second", "simulated second")]
        {
            let share = run.json["idle_partitions"][field].as_f64().with_context(|| format!("{field} is missing"))?;
            table.add(&format!("{count} idle partitions, share of the rate per {unit}"), column, share);
        }
    }
    Ok(())
}
