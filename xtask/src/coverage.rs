//! `cargo xtask coverage`: the lines of the broker that a campaign never runs. Tests are not compiled, so they do not count.

mod lines;

use crate::llvm::llvm_tool;
use crate::run::{cargo, code_and_output_of, output_of, stage, succeed, target_dir};
use anyhow::{Context, Result, ensure};
use clap::Args;
use std::path::Path;
use std::process::{Command, ExitCode};

/// The measured crates.
const FOLDERS: [&str; 2] = ["broker/core", "broker/node"];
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
    let catalog = match args.catalog_seeds {
        Some(seeds) => seeds,
        None => {
            let list = output_of(trial(&out, &["--format", "json", "scenario", "list"]))?;
            serde_json::from_str::<Vec<serde_json::Value>>(&list).context("cannot read the list of scenarios")?.len()
                as u64
        }
    };
    stage("catalog", || explore(&out, args, catalog, &[]))?;
    stage("swarm", || explore(&out, args, args.swarm_seeds, &["--swarm"]))?;
    let (mut merge, mut export) = (Command::new(profdata), Command::new(cov));
    merge.current_dir(&out).args(["merge", "--sparse", "--output=trial.profdata", "raw"]);
    succeed(merge)?;
    export.current_dir(&out).args([
        "export",
        "--format=lcov",
        "--skip-functions",
        "--instr-profile=trial.profdata",
        "trial",
    ]);
    let lcov = output_of(export)?;
    std::fs::write(out.join("lcov.info"), &lcov)?;
    print!("{}", lines::report(&lcov, &FOLDERS)?);
    Ok(())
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
    let mut command = trial(out, &["explore", "--no-shrink", "--seeds", &seeds.to_string()]);
    command.args(more).args(args.jobs.map(|jobs| format!("--jobs={jobs}")));
    let (code, summary) = code_and_output_of(command)?;
    eprint!("{summary}");
    // Failed and inconclusive runs have also run their lines.
    ensure!(matches!(code, 0 | 10 | 11), "`trial explore` ended with exit code {code}");
    Ok(())
}
