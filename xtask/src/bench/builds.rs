//! The builds of `trial` that are compared, and the scenario files that all of them get.

use crate::run::{cargo, code_and_output_of, output_of, stage, succeed, target_dir};
use anyhow::{Context, Result, bail, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The commit to compare with.
pub(crate) struct Baseline {
    pub(crate) name: String,
    /// Holds `source/`, `trial`, and the files of the runs.
    pub(crate) folder: PathBuf,
}

fn git(folder: &Path, args: &[&str]) -> Command {
    let mut command = Command::new("git");
    command.current_dir(folder).args(args);
    command
}

/// Returns the full hash of a commit.
fn resolve(root: &Path, commit: &str) -> Result<String> {
    let revision = format!("{commit}^{{commit}}");
    if let (0, hash) = code_and_output_of(git(root, &["rev-parse", "--verify", "--end-of-options", &revision]))? {
        return Ok(hash.trim().to_owned());
    }
    match code_and_output_of(git(root, &["rev-parse", "--is-shallow-repository"]))?.1.trim() {
        "true" => bail!("commit `{commit}` is not in this shallow clone: run `git fetch --unshallow`"),
        "false" => bail!("unknown commit `{commit}`"),
        _ => bail!("cannot look up commit `{commit}`: {} is not a git repository", root.display()),
    }
}

impl Baseline {
    pub(crate) fn check_out(root: &Path, commit: &str) -> Result<Self> {
        let hash = resolve(root, commit)?;
        let folder = target_dir(root).join("bench").join(&hash);
        let source = folder.join("source");
        // A clone, because the build reads its commit from git.
        if !source.exists() {
            let mut clone = git(root, &["clone", "--quiet", "--shared", "--no-checkout", "."]);
            clone.arg(&source);
            succeed(clone)?;
        }
        // Without `--git-dir`, git would change the enclosing repository if the clone were damaged.
        succeed(git(&source, &["--git-dir=.git", "checkout", "--quiet", "--force", "--detach", &hash]))?;
        Ok(Baseline { name: hash[..7].to_owned(), folder })
    }

    pub(crate) fn source(&self) -> PathBuf {
        self.folder.join("source")
    }

    pub(super) fn build(&self) -> Result<Build> {
        let (binary, target) = (self.folder.join("trial"), self.folder.join("build"));
        if !binary.exists() {
            let built = compile(&self.source(), "release", &target)?;
            fs::rename(built, &binary)?;
            fs::remove_dir_all(target)?;
        }
        Build::new(&self.name, &binary, self)
    }

    /// The files that `trial explore` runs by default, relative to the folder of the runs.
    pub(super) fn catalog(&self) -> Result<Vec<String>> {
        let listed = output_of(git(&self.source(), &["ls-files", ":(glob)scenarios/catalog/*/*.toml"]))?;
        let mut files = Vec::new();
        for file in listed.lines().map(|file| format!("source/{file}")) {
            let scenario = self.scenario(&file)?;
            let mut tags = scenario.get("tags").and_then(toml::Value::as_array).into_iter().flatten();
            if !tags.any(|tag| matches!(tag.as_str(), Some("slow" | "fails-on-purpose"))) {
                files.push(file);
            }
        }
        ensure!(!files.is_empty(), "{} has no scenarios", self.name);
        Ok(files)
    }

    /// Writes leader-crash with a multiple of its duration. Returns the name of the file.
    pub(super) fn leader_crash(&self, times: u32) -> Result<String> {
        let file = self.catalog()?.into_iter().find(|file| file.ends_with("/leader-crash.toml"));
        let file = file.with_context(|| format!("{} has no scenario leader-crash", self.name))?;
        let name = format!("leader-crash-{times}.toml");
        let text = lengthen(&fs::read_to_string(self.folder.join(&file))?, times);
        fs::write(self.folder.join(&name), text.with_context(|| format!("{file} has no duration in seconds"))?)?;
        Ok(name)
    }

    fn scenario(&self, file: &str) -> Result<toml::Table> {
        fs::read_to_string(self.folder.join(file))?.parse().with_context(|| file.to_owned())
    }
}

/// A draw that was saved before 0.6.0 does not state its timeouts, which later builds would lengthen.
fn with_stated_defaults(scenario: &str) -> String {
    let has_them = scenario.lines().any(|line| line.starts_with("defaults ="));
    format!("{}{scenario}", if has_them { "" } else { "defaults = \"short\"\n" })
}

fn lengthen(scenario: &str, times: u32) -> Option<String> {
    let (before, rest) = scenario.split_once("\nduration = \"")?;
    let (seconds, after) = rest.split_once("s\"")?;
    Some(format!("{before}\nduration = \"{}s\"{after}", seconds.parse::<u32>().ok()? * times))
}

/// Returns the path of the binary.
fn compile(source: &Path, profile: &str, target: &Path) -> Result<PathBuf> {
    let mut build = cargo(source, &["build", "--profile", profile, "-p", "scenarios", "--bin", "trial"]);
    build.arg("--target-dir").arg(target);
    stage(&format!("{profile} build of {}", source.display()), || succeed(build))?;
    Ok(target.join(if profile == "dev" { "debug" } else { profile }).join("trial"))
}

pub(crate) struct Build {
    pub(super) name: String,
    binary: PathBuf,
    /// The working directory of its runs.
    folder: PathBuf,
}

/// A command of `trial` that printed a result.
pub(super) struct Run {
    pub(super) json: serde_json::Value,
    /// Includes worker processes.
    pub(super) cpu_seconds: f64,
    pub(super) peak_mib: f64,
    failure: Option<String>,
}

impl Run {
    pub(super) fn passed(self) -> Result<Self> {
        match self.failure {
            Some(failure) => bail!(failure),
            None => Ok(self),
        }
    }
}

impl Build {
    pub(crate) fn new(name: &str, binary: &Path, baseline: &Baseline) -> Result<Self> {
        let binary = binary.canonicalize().with_context(|| format!("cannot find {}", binary.display()))?;
        Ok(Build { name: name.to_owned(), binary, folder: baseline.folder.clone() })
    }

    pub(super) fn of_working_tree(root: &Path, profile: &str, baseline: &Baseline) -> Result<Self> {
        let binary =
            if profile == "guided" { crate::guided::build(root)? } else { compile(root, profile, &target_dir(root))? };
        Build::new(profile, &binary, baseline)
    }

    pub(super) fn has_flag(&self, command: &str, flag: &str) -> Result<bool> {
        let mut help = Command::new(&self.binary);
        help.args([command, "--help"]);
        Ok(output_of(help)?.contains(flag))
    }

    /// Returns the name of the file.
    pub(super) fn save_draw(&self, seed: u32) -> Result<String> {
        let (mut show, name) = (Command::new(&self.binary), format!("draw-{seed}.toml"));
        show.args(["scenario", "show", "swarm", "--seed", &seed.to_string()]);
        fs::write(self.folder.join(&name), with_stated_defaults(&output_of(show)?))?;
        Ok(name)
    }

    /// Runs `trial` with `args`, inside the program `wrapper` unless that is empty.
    pub(super) fn run(&self, wrapper: &[&str], args: &[&str]) -> Result<Run> {
        let mut command = Command::new("time");
        command.current_dir(&self.folder).args(["--quiet", "--format=%U %S %M", "--output=usage"]);
        command.args(wrapper).arg(&self.binary).args(["--quiet", "--format", "json"]).args(args);
        let output = command.output().context("cannot run GNU time")?;
        let errors = String::from_utf8_lossy(&output.stderr);
        let ending = format!("{}: trial {}: {} {}", self.name, args.join(" "), output.status, errors.trim());
        let json = serde_json::from_slice(&output.stdout).with_context(|| ending.clone())?;
        let usage: Vec<f64> = self.read("usage")?.split_whitespace().map(str::parse).collect::<Result<_, _>>()?;
        let [user, system, kib] = usage[..] else { bail!("unexpected output of GNU time: {usage:?}") };
        let failure = (!output.status.success()).then_some(ending);
        Ok(Run { json, cpu_seconds: user + system, peak_mib: kib / 1024.0, failure })
    }

    /// Reads a file that a run has written.
    pub(super) fn read(&self, file: &str) -> Result<String> {
        fs::read_to_string(self.folder.join(file)).with_context(|| format!("cannot read {file}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_duration_is_lengthened() {
        let long = lengthen("down = \"45s\"\nduration = \"45s\"\nwithin = \"60s\"", 10);
        assert_eq!(long.as_deref(), Some("down = \"45s\"\nduration = \"450s\"\nwithin = \"60s\""));
        assert_eq!(lengthen("[run]\nduration = \"500ms\"", 10), None);
    }
}
