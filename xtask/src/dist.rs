//! `cargo xtask dist`: an archive with the binaries and everything that belongs to them.

mod container;
mod wheel;

use crate::guided;
use crate::run::{cargo, command, output_of, stage, succeed, target_dir};
use anyhow::{Context, Result};
use std::path::Path;
use std::process::Command;

pub(crate) fn dist(root: &Path, profile: &str) -> Result<()> {
    let target = target_dir(root);
    let binaries = target.join(if profile == "dev" { "debug" } else { profile });
    let build = |package, flags: Option<(&str, String)>| {
        let mut command = cargo(root, &["build", "--profile", profile, "-p", package, "--bins"]);
        command.envs(flags);
        stage(package, || succeed(command))
    };
    build("broker-server", None)?;
    let flags = match (profile == "dist").then(|| guided::profdata(root)) {
        Some(Ok(profdata)) => Some(guided::variable(&[&guided::train(root, &profdata)?])),
        Some(Err(error)) => {
            eprintln!("    `trial` is built WITHOUT profile-guided optimization: {error:#}");
            None
        }
        None => None,
    };
    match wheel::maturin(root) {
        Some(maturin) => {
            let mut maturin = command(maturin);
            maturin.envs(flags.clone());
            stage("wheel", || wheel::build(root, maturin, profile, &binaries.join("broker"), &target.join("dist")))?;
        }
        None => eprintln!("    the wheel was NOT built: install maturin, or Python with venv"),
    }
    build("scenarios", flags)?;
    let name = format!("kafka-trial-{}-{}-{}", env!("CARGO_PKG_VERSION"), std::env::consts::OS, std::env::consts::ARCH);
    let folder = target.join("dist").join(&name);
    if folder.exists() {
        std::fs::remove_dir_all(&folder)?;
    }
    for part in ["bin", "completions", "man", "catalog"] {
        std::fs::create_dir_all(folder.join(part))?;
    }
    for binary in ["trial", "broker"] {
        let built = binaries.join(binary);
        std::fs::copy(&built, folder.join("bin").join(binary)).with_context(|| built.display().to_string())?;
        let print = |words: &[&str]| {
            let mut command = Command::new(&built);
            command.args(words);
            output_of(command)
        };
        std::fs::write(folder.join(format!("man/{binary}.1")), print(&["man"])?)?;
        for shell in ["bash", "fish", "zsh"] {
            std::fs::write(folder.join(format!("completions/{binary}.{shell}")), print(&["completions", shell])?)?;
        }
    }
    copy_scenarios(&root.join("scenarios/catalog"), &folder.join("catalog"))?;
    std::fs::copy(root.join("LICENSE"), folder.join("LICENSE"))?;
    container::write(&folder, std::env::consts::OS)?;
    let archive = target.join("dist").join(format!("{name}.tar.gz"));
    stage("archive", || {
        let mut tar = Command::new("tar");
        tar.arg("-czf").arg(&archive).arg("-C").arg(target.join("dist")).arg(&name);
        succeed(tar)
    })?;
    let bytes = std::fs::metadata(&archive)?.len();
    println!("{} ({}.{} MB)", archive.display(), bytes / 1_000_000, bytes / 100_000 % 10);
    Ok(())
}

fn copy_scenarios(from: &Path, to: &Path) -> Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from).with_context(|| from.display().to_string())? {
        let entry = entry?;
        let (path, copy) = (entry.path(), to.join(entry.file_name()));
        if path.is_dir() {
            copy_scenarios(&path, &copy)?;
        } else {
            std::fs::copy(&path, &copy)?;
        }
    }
    Ok(())
}
