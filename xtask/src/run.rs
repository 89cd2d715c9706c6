//! Runs other programs and reports how long they take.

use anyhow::{Context, Result, bail};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

/// A program that may start Cargo. It does not get the variables with which Cargo describes the package xtask: the build script
/// of `ring` watches them, so it and all crates above it would be compiled again.
pub(crate) fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os() {
        if name.to_str().is_some_and(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_")) {
            command.env_remove(name);
        }
    }
    command
}

/// The `cargo` that started this program.
pub(crate) fn cargo(root: &Path, args: &[&str]) -> Command {
    let mut cargo = command(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(root).args(args);
    cargo
}

/// Runs a command. Returns an error unless it succeeds.
pub(crate) fn succeed(mut command: Command) -> Result<()> {
    let line = command_line(&command);
    let status = command.status().with_context(|| format!("cannot run {line}"))?;
    if !status.success() {
        bail!("{line}: {status}");
    }
    Ok(())
}

/// Runs a command and returns its exit code and standard output.
pub(crate) fn code_and_output_of(mut command: Command) -> Result<(i32, String)> {
    let line = command_line(&command);
    let output = command.stderr(Stdio::null()).output().with_context(|| format!("cannot run {line}"))?;
    let code = output.status.code().with_context(|| format!("{line}: {}", output.status))?;
    Ok((code, String::from_utf8_lossy(&output.stdout).into_owned()))
}

/// Runs a command and returns its standard output. Returns an error unless it succeeds.
pub(crate) fn output_of(mut command: Command) -> Result<String> {
    let line = command_line(&command);
    let output = command.stderr(Stdio::inherit()).output().with_context(|| format!("cannot run {line}"))?;
    if !output.status.success() {
        bail!("{line}: {}", output.status);
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The command as it would be typed in a shell, shortened if necessary.
fn command_line(command: &Command) -> String {
    let program = Path::new(command.get_program()).file_name().unwrap_or_default().to_string_lossy().into_owned();
    let args = command.get_args().map(|arg| arg.to_string_lossy().into_owned());
    let words: Vec<String> = std::iter::once(program).chain(args).collect();
    let line = words.join(" ");
    if line.len() <= 200 { line } else { format!("{}...", line.chars().take(200).collect::<String>()) }
}

/// The directory for build artifacts.
pub(crate) fn target_dir(root: &Path) -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root.join("target"), |dir| root.join(dir))
}

/// Runs a stage and prints how long it took.
#[expect(clippy::disallowed_methods, reason = "this program does not run in a simulated world")]
pub(crate) fn stage(name: &str, work: impl FnOnce() -> Result<()>) -> Result<()> {
    eprintln!("==> {name}");
    let started = Instant::now();
    let result = work().with_context(|| format!("stage {name}"));
    let verdict = if result.is_ok() { "ok" } else { "FAILED" };
    eprintln!("    {name}: {verdict} after {:.1} s", started.elapsed().as_secs_f64());
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_child_does_not_get_the_variables_of_this_package() {
        let variables = output_of(command("env")).unwrap();
        assert!(variables.contains("PATH="));
        assert!(!variables.contains("CARGO_PKG_VERSION_MAJOR=") && !variables.contains("CARGO_MANIFEST_DIR="));
    }
}
