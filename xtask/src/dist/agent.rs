//! The Java agent, so that the users of an archive or a wheel need no Maven.

use crate::run::{command, succeed, target_dir};
use anyhow::{Context, Result};
use std::path::Path;

/// Builds it, and puts it where `trial` looks for it if `prefix` has its `bin`.
pub(super) fn install(root: &Path, prefix: &Path) -> Result<()> {
    let work = target_dir(root).join("agent");
    if work.exists() {
        std::fs::remove_dir_all(&work)?;
    }
    let source = root.join("scenarios/agent/java");
    super::copy_folder(&source.join("src"), &work.join("src"))?;
    std::fs::copy(source.join("pom.xml"), work.join("pom.xml"))?;

    let mut maven = command("mvn");
    maven.args(["-B", "-q", "--strict-checksums", "package"]).current_dir(&work);
    succeed(maven).context("the Java agent needs Maven and a JDK")?;

    let folder = prefix.join(concat!("share/kafka-trial/", env!("CARGO_PKG_VERSION")));
    std::fs::create_dir_all(&folder)?;
    std::fs::copy(work.join("target/agent.jar"), folder.join("agent.jar"))?;
    Ok(())
}
