//! `cargo xtask dist`: an archive with the binaries and everything that belongs to them.

mod agent;
mod container;
mod wheel;

use crate::guided::{self, Flags};
use crate::run::{cargo, output_of, stage, succeed, target_dir};
use anyhow::{Context, Result, ensure};
use clap::Args;
use std::env::consts::{ARCH, OS};
use std::path::{Path, PathBuf};
use std::process::Command;

/// What the wheel installs beside `bin`. scenarios/pyproject.toml names its parent.
const SHARED: &str = "target/wheel-data/data";

#[derive(Args, Debug)]
pub(crate) struct DistArgs {
    /// The Cargo profile
    #[arg(long, default_value = "dist")]
    profile: String,
    /// The CPU. Another one than this machine's needs Linux, Rust's standard library for it, and qemu-user
    #[arg(long, default_value = ARCH, value_parser = ["x86_64", "aarch64"])]
    arch: String,
}

impl DistArgs {
    /// Cargo's `--target`, which only Linux needs.
    fn target(&self) -> Option<String> {
        (OS == "linux").then(|| format!("{}-unknown-linux-gnu", self.arch))
    }

    fn built(&self, root: &Path, program: &str) -> PathBuf {
        let profile = if self.profile == "dev" { "debug" } else { &self.profile };
        target_dir(root).join(self.target().unwrap_or_default()).join(profile).join(program)
    }

    /// Returns the flags for a guided build of `trial`, if this build can be guided. See [`guided::train`].
    fn train(&self, root: &Path, compile: impl FnOnce(Flags) -> Result<()>) -> Result<Option<Flags>> {
        // Only a program for this CPU can be trained here.
        if self.profile != "dist" || self.arch != ARCH {
            return Ok(None);
        }
        match guided::profdata(root) {
            Ok(profdata) => guided::train(root, &profdata, &self.built(root, "trial"), compile).map(Some),
            Err(error) => {
                eprintln!("    `trial` is built WITHOUT profile-guided optimization: {error:#}");
                Ok(None)
            }
        }
    }

    /// Starts a program for that CPU, with the libraries of Debian's packages for cross-compiling.
    fn start(&self, program: &Path) -> Command {
        if self.arch == ARCH {
            return Command::new(program);
        }
        let mut qemu = Command::new(format!("qemu-{}", self.arch));
        qemu.args(["-L", &format!("/usr/{}-linux-gnu", self.arch)]).arg(program);
        qemu
    }
}

pub(crate) fn dist(root: &Path, args: &DistArgs) -> Result<()> {
    if args.arch != ARCH {
        ensure!(OS == "linux", "--arch {} needs Linux", args.arch);
        output_of(args.start(Path::new("--version"))).context("install qemu-user")?;
    }

    stage("agent", || agent::install(root, &root.join(SHARED)))?;
    match wheel::Tools::install(root) {
        Ok(tools) => stage("wheel", || tools.build(root, args))?,
        Err(error) if args.arch != ARCH => return Err(error),
        Err(error) => {
            eprintln!("    the wheel is NOT built, and the archive needs the libc of this machine: {error:#}");
            let compile = |package, flags: Option<Flags>| {
                let mut build = cargo(root, &["build", "--profile", &args.profile, "-p", package, "--bins"]);
                build.envs(flags).args(args.target().map(|target| format!("--target={target}")));
                stage(package, || succeed(build))
            };
            compile("broker-server", None)?;
            compile("scenarios", args.train(root, |flags| compile("scenarios", Some(flags)))?)?;
        }
    }
    archive(root, args)
}

fn archive(root: &Path, args: &DistArgs) -> Result<()> {
    let (target, name) = (target_dir(root), format!("kafka-trial-{}-{OS}-{}", env!("CARGO_PKG_VERSION"), args.arch));
    let folder = target.join("dist").join(&name);
    if folder.exists() {
        std::fs::remove_dir_all(&folder)?;
    }
    for part in ["bin", "completions", "man", "catalog"] {
        std::fs::create_dir_all(folder.join(part))?;
    }

    for binary in ["trial", "broker"] {
        let built = args.built(root, binary);
        std::fs::copy(&built, folder.join("bin").join(binary)).with_context(|| built.display().to_string())?;
        let print = |words: &[&str]| {
            let mut command = args.start(&built);
            command.args(words);
            output_of(command)
        };
        std::fs::write(folder.join(format!("man/{binary}.1")), print(&["man"])?)?;
        for shell in ["bash", "fish", "zsh"] {
            std::fs::write(folder.join(format!("completions/{binary}.{shell}")), print(&["completions", shell])?)?;
        }
    }
    copy_folder(&root.join("scenarios/catalog"), &folder.join("catalog"))?;
    // The program embeds the release suite, and never lists it.
    std::fs::remove_dir_all(folder.join("catalog/release"))?;
    std::fs::copy(root.join("LICENSE"), folder.join("LICENSE"))?;
    copy_folder(&root.join(SHARED), &folder)?;
    container::write(&folder, OS)?;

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

fn copy_folder(from: &Path, to: &Path) -> Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from).with_context(|| from.display().to_string())? {
        let entry = entry?;
        let (path, copy) = (entry.path(), to.join(entry.file_name()));
        if path.is_dir() {
            copy_folder(&path, &copy)?;
        } else {
            std::fs::copy(&path, &copy)?;
        }
    }
    Ok(())
}
