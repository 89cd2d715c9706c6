//! `cargo xtask guided`: the profile `dist`, optimized with the counters of a short campaign.
//!
//! A run spreads its time over thousands of functions, so their layout and inlining matter more than any one of them.

use crate::llvm::llvm_tool;
use crate::run::{cargo, code_and_output_of, stage, succeed, target_dir};
use anyhow::{Context, Result, ensure};
use std::hash::{DefaultHasher, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The runs of the catalog, and of the swarm, that are counted.
const TRAINING_RUNS: &str = "80";

/// With the default of 3000, hot functions grow until LLVM needs more than 20 minutes for one crate.
const LESS_INLINING: &str = "-Cllvm-args=-hot-callsite-threshold=400";

/// With counters and fat LTO, this one pass of LLVM can take longer than all others together.
const NO_SLP_VECTORIZER: &str = "-Cno-vectorize-slp";

/// An environment variable with flags for the compiler.
pub(crate) type Flags = (&'static str, String);

/// Returns the path of `trial`.
pub(crate) fn build(root: &Path) -> Result<PathBuf> {
    let trial = target_dir(root).join("dist/trial");
    let compile = |flags| {
        let mut build = cargo(root, &["build", "--profile", "dist", "-p", "scenarios", "--bin", "trial"]);
        build.envs([flags]);
        succeed(build)
    };
    let flags = train(root, &profdata(root)?, &trial, compile)?;
    stage("guided build", || compile(flags))?;
    Ok(trial)
}

pub(crate) fn profdata(root: &Path) -> Result<PathBuf> {
    llvm_tool(root, "llvm-profdata", "LLVM_PROFDATA")
}

/// Lets `compile` write an instrumented program to `trial`, runs it, and returns the flags for its counters.
///
/// The guided build must use the same command as `compile`. Cargo's target and settings are part of the names of functions, and
/// the compiler silently ignores counters with other names.
pub(crate) fn train(
    root: &Path,
    profdata: &Path,
    trial: &Path,
    compile: impl FnOnce(Flags) -> Result<()>,
) -> Result<Flags> {
    let out = target_dir(root).join("guided");
    if out.exists() {
        std::fs::remove_dir_all(&out).with_context(|| format!("cannot clear {}", out.display()))?;
    }
    std::fs::create_dir_all(out.join("raw")).with_context(|| format!("cannot create {}", out.display()))?;

    stage("instrumented build", || compile(instrumented(&out.join("build-scripts"))))?;
    std::fs::rename(trial, out.join("trial"))?;
    stage("training", || [None, Some("--swarm")].into_iter().try_for_each(|swarm| explore(&out, swarm)))?;
    let mut merge = Command::new(profdata);
    merge.current_dir(&out).args(["merge", "--output=merged", "raw"]);
    succeed(merge)?;

    // Cargo compiles again only if the flag changes.
    let mut hash = DefaultHasher::new();
    hash.write(&std::fs::read(out.join("merged"))?);
    let counters = out.join(format!("{:x}.profdata", hash.finish()));
    std::fs::rename(out.join("merged"), &counters)?;
    Ok(variable(&[&format!("-Cprofile-use={}", counters.display()), NO_SLP_VECTORIZER]))
}

/// The flags of a program that writes its counters to `folder`.
pub(crate) fn instrumented(folder: &Path) -> Flags {
    // Another Cargo profile would rename the functions, so flags turn LTO off. zig cannot link the code that writes the counters.
    let generate = format!("-Cprofile-generate={}", folder.display());
    variable(&[&generate, "-Clto=off", "-Clinker-plugin-lto=no", "-Cllvm-args=-inline-threshold=20", "-Clinker=cc"])
}

fn explore(out: &Path, swarm: Option<&str>) -> Result<()> {
    let mut command = Command::new(out.join("trial"));
    command.current_dir(out).env("LLVM_PROFILE_FILE", out.join("raw/%p.profraw"));
    command.args(["explore", "--no-shrink", "--campaign", "1", "--runs", TRAINING_RUNS]).args(swarm);
    let (code, _) = code_and_output_of(command)?;
    ensure!(matches!(code, 0 | 10 | 11), "`trial explore` ended with exit code {code}");
    Ok(())
}

/// The environment variable that passes `flags` to the compiler. It replaces RUSTFLAGS and .cargo/config.toml, so it repeats them.
pub(crate) fn variable(flags: &[&str]) -> Flags {
    let own = std::env::var("RUSTFLAGS").unwrap_or_default();
    let all: Vec<&str> =
        own.split_whitespace().chain(["--cfg", "madsim", LESS_INLINING]).chain(flags.iter().copied()).collect();
    ("CARGO_ENCODED_RUSTFLAGS", all.join("\x1f"))
}
