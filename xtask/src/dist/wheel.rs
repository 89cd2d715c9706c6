//! A Python wheel with both programs, so that `pip install` needs no compiler. The archive gets the same programs.

use super::DistArgs;
use crate::guided::Flags;
use crate::run::{command, output_of, succeed, target_dir};
use anyhow::{Context, Result, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const PACKAGES: [&str; 3] = ["maturin==1.16.0", "ziglang==0.15.2", "auditwheel==6.8.2"];
/// The programs run on glibc 2.28 and later. zig links them against that version on any machine.
const GLIBC_MINOR: u32 = 28;

/// The folder with the programs of [`PACKAGES`].
pub(super) struct Tools(PathBuf);

impl Tools {
    pub(super) fn install(root: &Path) -> Result<Self> {
        let venv = target_dir(root).join("maturin-venv");
        let mut python = Command::new("python3");
        python.args(["-m", "venv"]).arg(&venv);
        succeed(python).context("install Python with venv")?;

        let mut pip = Command::new(venv.join("bin/pip"));
        pip.args(["install", "--quiet", "--disable-pip-version-check"]).args(PACKAGES);
        succeed(pip)?;
        Ok(Tools(venv.join("bin")))
    }

    /// Builds both programs, and writes the wheel to target/dist.
    pub(super) fn build(&self, root: &Path, args: &DistArgs) -> Result<()> {
        // maturin compiles the broker too, because with another linker the two would share no compiled crate.
        self.maturin(root, args, "broker/server", None, &[])?;

        // scenarios/pyproject.toml names this folder.
        let (scripts, broker) = (root.join("target/wheel-data/scripts"), args.built(root, "broker"));
        fs::create_dir_all(&scripts)?;
        fs::copy(&broker, scripts.join("broker")).with_context(|| broker.display().to_string())?;

        let flags = args.train(root, |flags| self.instrument(root, args, flags))?;
        let wheel = self.maturin(root, args, "scenarios", flags, &[])?;
        if args.target().is_some() {
            self.audit(&wheel)?;
        }

        let out = target_dir(root).join("dist");
        fs::create_dir_all(&out)?;
        Ok(fs::rename(&wheel, out.join(wheel.file_name().unwrap_or_default()))?)
    }

    /// Builds the `trial` for the training. It needs the glibc of this machine, and its wheel is not used.
    fn instrument(&self, root: &Path, args: &DistArgs, flags: Flags) -> Result<()> {
        self.maturin(root, args, "scenarios", Some(flags), &["--auditwheel=skip"]).map(drop)
    }

    /// Returns the wheel of the crate in `folder`. The next call removes it.
    fn maturin(
        &self,
        root: &Path,
        args: &DistArgs,
        folder: &str,
        flags: Option<Flags>,
        options: &[&str],
    ) -> Result<PathBuf> {
        let out = target_dir(root).join("new-wheel");
        if out.exists() {
            fs::remove_dir_all(&out)?;
        }

        let mut maturin = command(self.0.join("maturin"));
        maturin.current_dir(root).envs(flags).env("CARGO_ZIGBUILD_PYTHON_PATH", self.0.join("python3"));
        maturin.args(["build", "--locked", "--bindings=bin", "--manifest-path", &format!("{folder}/Cargo.toml")]);
        maturin.args(["--profile", &args.profile, "--out"]).arg(&out).args(options);
        if let Some(target) = args.target() {
            maturin.args(["--zig", "--target", &target, &format!("--compatibility=manylinux_2_{GLIBC_MINOR}")]);
        }
        succeed(maturin)?;
        Ok(fs::read_dir(out)?.next().context("maturin wrote no wheel")??.path())
    }

    fn audit(&self, wheel: &Path) -> Result<()> {
        let mut auditwheel = Command::new(self.0.join("auditwheel"));
        auditwheel.arg("show").arg(wheel);
        let report = output_of(auditwheel)?;

        let minor = needed_glibc(&report).with_context(|| format!("the wheel fits no manylinux:\n{report}"))?;
        ensure!(minor <= GLIBC_MINOR, "the programs need glibc 2.{minor}:\n{report}");
        eprintln!("    auditwheel: the programs need glibc 2.{minor}");
        Ok(())
    }
}

/// The minor version in auditwheel's verdict, which is its first quoted text. The name of the file has a tag too.
fn needed_glibc(report: &str) -> Option<u32> {
    report.split('"').nth(1)?.strip_prefix("manylinux_2_")?.split('_').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::guided::{instrumented, variable};
    use crate::run::cargo;

    #[test]
    #[ignore = "installs maturin and zig; .ci/install.sh runs it"]
    fn the_trained_program_has_the_names_of_the_shipped_one() {
        let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
        let (tools, root) = (Tools::install(workspace).unwrap(), target_dir(workspace).join("names"));
        let args = DistArgs { profile: "release".into(), arch: std::env::consts::ARCH.into() };

        // The hash of a crate is part of the ids of its types, as of the names of its functions. It covers the build script.
        fs::create_dir_all(root.join("scenarios/src")).unwrap();
        for (file, text) in [
            ("Cargo.toml", "[workspace]\nmembers = ['scenarios']\nresolver = '3'"),
            ("scenarios/Cargo.toml", "[package]\nname = 'names'\nversion = '1.0.0'\nedition = '2024'"),
            ("scenarios/build.rs", "fn main() {}"),
            ("scenarios/src/main.rs", "enum Own {} fn main() { print!(\"{:?}\", std::any::TypeId::of::<Own>()) }"),
        ] {
            fs::write(root.join(file), text).unwrap();
        }
        succeed(cargo(&root, &["generate-lockfile"])).unwrap();
        let id = || output_of(Command::new(args.built(&root, "names"))).unwrap();

        tools.instrument(&root, &args, instrumented(&root)).unwrap();
        let trained = id();
        tools.maturin(&root, &args, "scenarios", Some(variable(&[])), &[]).unwrap();
        assert_eq!(id(), trained);
    }

    #[test]
    fn the_verdict_counts_and_not_the_name_of_the_wheel() {
        let report = |tag| format!("a-manylinux_2_28_x86_64.whl has the tag: \"{tag}\", not \"manylinux_2_17_x86_64\"");
        assert_eq!(needed_glibc(&report("manylinux_2_34_x86_64")), Some(34));
        assert_eq!(needed_glibc(&report("linux_x86_64")), None);
    }
}
