//! A Python wheel with both binaries, so that `pip install` needs no compiler.

use crate::run::{succeed, target_dir};
use anyhow::{Context, Result};
use std::path::{Path, PathBuf};
use std::process::Command;

const MATURIN: &str = "maturin==1.16.0";

/// Returns maturin: that of the user, or one that it installs below the build folder. `None` if that fails.
pub(super) fn maturin(root: &Path) -> Option<PathBuf> {
    let works = |program: &Path, args: &[&str]| {
        Command::new(program).args(args).output().is_ok_and(|output| output.status.success())
    };
    let venv = target_dir(root).join("maturin-venv");
    let own = venv.join("bin/maturin");
    let found = ["maturin".into(), own.clone()].into_iter().find(|program| works(program, &["--version"]));
    found.or_else(|| {
        let is_installed = works(Path::new("python3"), &["-m", "venv", venv.to_str()?])
            && works(&venv.join("bin/pip"), &["install", MATURIN]);
        is_installed.then_some(own)
    })
}

/// Builds `trial`, and writes a wheel with it and `broker` into `out`.
pub(super) fn build(root: &Path, mut maturin: Command, profile: &str, broker: &Path, out: &Path) -> Result<()> {
    // scenarios/pyproject.toml names this folder.
    let scripts = root.join("target/wheel-data/scripts");
    std::fs::create_dir_all(&scripts)?;
    std::fs::copy(broker, scripts.join("broker")).with_context(|| broker.display().to_string())?;
    maturin
        .current_dir(root)
        .args(["build", "--locked", "--manifest-path", "scenarios/Cargo.toml", "--profile", profile, "--out"])
        .arg(out);
    succeed(maturin)
}
