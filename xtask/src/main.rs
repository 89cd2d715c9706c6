//! The development tasks of this repository: `cargo xtask check`, `cargo xtask tidy`, `cargo xtask museum`,
//! `cargo xtask coverage`, `cargo xtask bench`, `cargo xtask figures`, `cargo xtask guided`, `cargo xtask dist`.

mod bench;
mod check;
mod coverage;
mod dist;
mod figures;
mod guided;
mod llvm;
mod museum;
mod order;
mod playground;
mod run;
mod tidy;

use anyhow::{Context, Result};
use clap::{Parser, Subcommand};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Development tasks of this repository
#[derive(Parser, Debug)]
#[command(name = "cargo xtask")]
struct Cli {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand, Debug)]
enum Task {
    /// Run all checks that must pass before a commit
    Check(check::CheckArgs),
    /// Check imports, banned words, long or unused files, links, messages, and the style of added Rust lines
    ///
    /// Added lines are those since the branch left `main`, or since the commit in the variable `TIDY_BASE`.
    Tidy,
    /// Check that `trial` finds each planted bug, and that the scenario passes without it
    Museum(museum::MuseumArgs),
    /// List the lines of the broker that a campaign never runs, or the conditions that `verify` never takes both ways
    Coverage(coverage::CoverageArgs),
    /// Choose the scenarios that `trial verify` runs first
    Order(order::OrderArgs),
    /// Compare the speed and the memory of `trial` with those of another commit
    Bench(bench::BenchArgs),
    /// Measure one commit, and write the figures of the README and of docs/PERFORMANCE.md
    Figures(figures::FiguresArgs),
    /// Build the fastest `trial`, with profile-guided optimization, and print its path
    Guided,
    /// Write an archive with `trial`, `broker`, completions, manual pages and the scenarios, and a Python wheel
    Dist(dist::DistArgs),
    /// Write the playground as static files, with the cluster as WebAssembly
    Playground(playground::PlaygroundArgs),
}

fn main() -> ExitCode {
    if let Some(code) = coverage::wrap_rustc() {
        return code;
    }
    let result = root().and_then(|root| match Cli::parse().task {
        Task::Check(args) => check::check(&root, &args),
        Task::Tidy => tidy::tidy(&root),
        Task::Museum(args) => museum::museum(&root, &args),
        Task::Coverage(args) => coverage::coverage(&root, &args),
        Task::Order(args) => order::order(&root, &args),
        Task::Bench(args) => bench::bench(&root, &args),
        Task::Figures(args) => figures::figures(&root, &args),
        Task::Guided => guided::build(&root).map(|trial| println!("{}", trial.display())),
        Task::Playground(args) => playground::playground(&root, &args),
        Task::Dist(args) => dist::dist(&root, &args),
    });
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("xtask: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// The root directory of the workspace.
fn root() -> Result<PathBuf> {
    let xtask = Path::new(env!("CARGO_MANIFEST_DIR"));
    Ok(xtask.parent().context("xtask is in a workspace")?.to_owned())
}
