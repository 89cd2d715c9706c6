//! `cargo xtask coverage`: the lines of the broker that a campaign never runs, or the conditions that `trial verify`
//! never takes both ways. Tests are not compiled, so they do not count.

mod conditions;
mod lines;

use crate::llvm::llvm_tool;
use crate::run::{cargo, code_and_output_of, output_of, stage, succeed, target_dir};
use anyhow::{Context, Result, ensure};
use clap::Args;
use std::path::Path;
use std::process::{Command, ExitCode};

/// The measured crates.
const FOLDERS: [&str; 2] = ["broker/core", "broker/node"];
/// The code whose conditions `--verify` lists.
const GUARDS: [&str; 2] = ["broker/core/src/", "broker/node/src/storage/"];
/// Set while Cargo runs this program in place of the compiler.
const WRAPS_RUSTC: &str = "XTASK_WRAPS_RUSTC";

#[derive(Args, Debug)]
pub(crate) struct CoverageArgs {
    /// Number of runs of the swarm
    #[arg(long, default_value_t = 300)]
    swarm_seeds: u64,
    /// Number of runs of the catalog [default: one for each scenario]
    #[arg(long)]
    catalog_seeds: Option<u64>,
    /// Run `trial verify` with this campaign instead, and list the conditions that it never takes both ways
    #[arg(long, value_name = "CAMPAIGN", conflicts_with_all = ["swarm_seeds", "catalog_seeds"])]
    verify: Option<u64>,
    /// Number of parallel runs [default: one for each core]
    #[arg(long)]
    jobs: Option<u16>,
    /// The Cargo profile. Dependencies that it has built are used again
    #[arg(long, default_value = "release")]
    profile: String,
    /// More arguments of `cargo build`
    #[arg(last = true)]
    cargo: Vec<String>,
}

pub(crate) fn coverage(root: &Path, args: &CoverageArgs) -> Result<()> {
    let (profdata, cov) =
        (llvm_tool(root, "llvm-profdata", "LLVM_PROFDATA")?, llvm_tool(root, "llvm-cov", "LLVM_COV")?);
    let out = target_dir(root).join("coverage");
    if out.exists() {
        std::fs::remove_dir_all(&out).with_context(|| format!("cannot clear {}", out.display()))?;
    }
    std::fs::create_dir_all(out.join("raw")).with_context(|| format!("cannot create {}", out.display()))?;
    stage("instrumented build", || build(root, args, &out))?;
    match args.verify {
        Some(campaign) => stage("verify", || run(&out, args, &["verify", "--campaign", &campaign.to_string()]))?,
        None => explore_catalog_and_swarm(&out, args)?,
    }

    let mut merge = Command::new(profdata);
    merge.current_dir(&out).args(["merge", "--sparse", "--output=trial.profdata", "raw"]);
    succeed(merge)?;
    let export = |format: &str| {
        let mut export = Command::new(&cov);
        export.current_dir(&out).args(["export", format, "--skip-functions", "--skip-expansions"]);
        export.args(["--instr-profile=trial.profdata", "trial"]);
        output_of(export)
    };
    let lcov = export("--format=lcov")?;
    std::fs::write(out.join("lcov.info"), &lcov)?;
    if args.verify.is_some() {
        let read = |path: &str| std::fs::read_to_string(root.join(path)).with_context(|| format!("cannot read {path}"));
        print!("{}", conditions::report(&export("--format=text")?, &GUARDS, &read)?);
    } else {
        print!("{}", lines::report(&lcov, &FOLDERS)?);
    }
    Ok(())
}

fn explore_catalog_and_swarm(out: &Path, args: &CoverageArgs) -> Result<()> {
    let catalog = match args.catalog_seeds {
        Some(seeds) => seeds,
        None => {
            let list = output_of(trial(out, &["--format", "json", "scenario", "list"]))?;
            serde_json::from_str::<Vec<serde_json::Value>>(&list).context("cannot read the list of scenarios")?.len()
                as u64
        }
    };
    stage("catalog", || explore(out, args, catalog, &[]))?;
    stage("swarm", || explore(out, args, args.swarm_seeds, &["--swarm"]))
}

fn build(root: &Path, args: &CoverageArgs, out: &Path) -> Result<()> {
    let profile = args.profile.as_str();
    let mut build = cargo(root, &["build", "--profile", profile, "-p", "scenarios", "--bin", "trial"]);
    build.args(&args.cargo).env("RUSTC_WRAPPER", std::env::current_exe()?).env(WRAPS_RUSTC, "1");
    for package in FOLDERS.map(|folder| folder.replace('/', "-")) {
        // Cargo does not notice a wrapper's flags. An unusual setting keeps these artifacts apart from those of other builds.
        build.arg(format!("--config=profile.{profile}.package.{package}.codegen-units=61"));
    }
    succeed(build)?;
    let built = target_dir(root).join(if profile == "dev" { "debug" } else { profile }).join("trial");
    std::fs::rename(&built, out.join("trial")).with_context(|| format!("cannot move {}", built.display()))
}

/// Runs the compiler if Cargo started this program for that. Stable Cargo has no flags for single packages.
pub(crate) fn wrap_rustc() -> Option<ExitCode> {
    std::env::var_os(WRAPS_RUSTC)?;
    let mut words = std::env::args_os().skip(1);
    let mut rustc = Command::new(words.next()?);
    rustc.args(words);
    let name = std::env::var("CARGO_CRATE_NAME").unwrap_or_default();
    // The binary needs the flag to link the code that writes the counters.
    if name == "trial" || FOLDERS.iter().any(|folder| folder.replace('/', "_") == name) {
        rustc.args(["-Cinstrument-coverage", "-Cllvm-args=-runtime-counter-relocation"]);
        // Counters for conditions are an unstable feature. The toolchain is pinned, and this build is never shipped.
        rustc.arg("-Zcoverage-options=condition").env("RUSTC_BOOTSTRAP", "1");
    }
    Some(if rustc.status().is_ok_and(|status| status.success()) { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn trial(out: &Path, words: &[&str]) -> Command {
    let mut command = Command::new(out.join("trial"));
    // With `%c`, the counters are mapped to the file, so they are complete even if a worker ends late or is killed.
    command.current_dir(out).env("LLVM_PROFILE_FILE", out.join("raw/%p%c.profraw")).args(words);
    command
}

fn explore(out: &Path, args: &CoverageArgs, seeds: u64, more: &[&str]) -> Result<()> {
    if seeds == 0 {
        return Ok(());
    }
    run(out, args, &[&["explore", "--no-shrink", "--runs", &seeds.to_string()], more].concat())
}

fn run(out: &Path, args: &CoverageArgs, words: &[&str]) -> Result<()> {
    let mut command = trial(out, words);
    command.args(args.jobs.map(|jobs| format!("--jobs={jobs}")));
    let (code, summary) = code_and_output_of(command)?;
    eprint!("{summary}");
    // Failed and inconclusive runs have also run their lines.
    ensure!(matches!(code, 0 | 10 | 11), "`trial {}` ended with exit code {code}", words[0]);
    Ok(())
}
