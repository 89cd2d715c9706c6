//! The user's Java.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

pub struct Java {
    /// Without links.
    pub path: String,
    /// `17.0.15`.
    pub version: String,
}

/// The first file of this name in `PATH`.
pub fn in_path(name: &str) -> Option<PathBuf> {
    std::env::split_paths(&std::env::var_os("PATH")?).map(|folder| folder.join(name)).find(|file| file.is_file())
}

/// `1.8.0_402` is Java 8.
fn major(version: &str) -> Option<u32> {
    version.strip_prefix("1.").unwrap_or(version).split(|one: char| !one.is_ascii_digit()).next()?.parse().ok()
}

impl Java {
    /// Takes that of `JAVA_HOME`, as Kafka's scripts do, or else that in `PATH`.
    pub fn find() -> Result<Self, String> {
        let home = std::env::var_os("JAVA_HOME").filter(|home| !home.is_empty());
        let found = home.map(|home| Path::new(&home).join("bin/java")).or_else(|| in_path("java"));
        let found = found.ok_or("there is no `java` in PATH; install Java 17 or later, or set JAVA_HOME")?;
        let failed =
            |why: String| format!("cannot run {}: {why}; set JAVA_HOME to a Java installation", found.display());
        // A version manager puts a script into PATH, so Java itself says where it is.
        let mut command = Command::new(&found);
        let output = command.args(["-XshowSettings:properties", "-version"]).stdin(Stdio::null()).output();
        let printed = String::from_utf8_lossy(&output.map_err(|error| failed(error.to_string()))?.stderr).into_owned();
        let property = |name: &str| {
            let value = printed.lines().find_map(|line| line.trim().strip_prefix(name)?.strip_prefix(" = "));
            value.ok_or_else(|| failed(format!("it does not print {name}")))
        };
        Ok(Java { path: format!("{}/bin/java", property("java.home")?), version: property("java.version")?.to_owned() })
    }

    /// Lets Java refuse the options. It starts no agent, because that would run outside the simulated world.
    pub fn check_options(&self, options: &[&str]) -> Result<(), String> {
        let failed = |error| format!("cannot run {}: {error}", self.path);
        let (work, mut command) = (tempfile::tempdir().map_err(failed)?, Command::new(&self.path));
        let is_agent = |option: &str| ["-agent", "-javaagent", "-Xrun"].iter().any(|start| option.starts_with(start));
        command.args(options.iter().filter(|option| !is_agent(option) && !option.starts_with("-D"))).arg("-version");
        let output = command.current_dir(&work).stdin(Stdio::null()).output().map_err(failed)?;
        if output.status.success() {
            return Ok(());
        }

        let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let causes: Vec<&str> = printed.lines().filter(|line| !line.starts_with("Error: ")).collect();
        Err(format!("Java refuses a --jvm-option: {:.300}", causes.join("; ")))
    }

    pub fn check(&self, kafka: &str, needed: u32) -> Result<(), String> {
        let Java { path, version } = self;
        if major(version) >= Some(needed) {
            return Ok(());
        }
        Err(format!(
            "Apache Kafka {kafka} needs Java {needed} or later, but {path} is Java {version}; set JAVA_HOME to a newer one"
        ))
    }
}
