//! Builds the agent with Maven when it is first needed, so that building `trial` needs no Java.

use crate::cache::cache;
use crate::java::{Java, in_path};
use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use xxhash_rust::xxh3::xxh3_64;

macro_rules! sources {
    ($($class:literal)*) => {
        &[
            ("pom.xml", include_str!("../java/pom.xml")),
            $((concat!("src/", $class, ".java"), include_str!(concat!("../java/src/", $class, ".java")))),*
        ]
    };
}

const SOURCES: &[(&str, &str)] = sources!(
    "Agent" "Changes" "CoordinatorProbes" "Coverage" "Deadlocks" "Delays" "Fields" "Hooks" "Line" "LogProbes"
    "Monitors" "Mutants" "Probe" "Probes" "ReplicaProbes" "Sites" "Switch" "Visits" "World"
);

/// Its manifest has this name too.
const JAR: &str = "agent.jar";
const CHECKSUM: &str = "checksum";

fn checksum(jar: &Path) -> std::io::Result<String> {
    Ok(format!("{:016x}", xxh3_64(&fs::read(jar)?)))
}

fn build(folder: &Path) -> Result<(), Box<dyn Error>> {
    let maven = in_path("mvn").ok_or("building it needs Maven; install `mvn`")?;
    eprintln!("building the Java agent into {}", folder.display());
    // Another worker removes the folder if its build fails.
    fs::create_dir_all(folder)?;
    let work = tempfile::tempdir_in(folder)?;
    fs::create_dir(work.path().join("src"))?;
    SOURCES.iter().try_for_each(|(name, text)| fs::write(work.path().join(name), text))?;

    crate::maven::run(&maven, work.path(), &["package"])
        .map_err(|failure| format!("Maven could not build it, which needs a JDK and a repository: {}", failure.text))?;

    fs::rename(work.path().join("target").join(JAR), folder.join(JAR))?;
    Ok(fs::write(folder.join(CHECKSUM), checksum(&folder.join(JAR))?)?)
}

/// The archive and the wheel have it beside their `bin`.
fn shipped() -> Option<PathBuf> {
    let program = std::env::current_exe().ok()?.canonicalize().ok()?;
    let jar = program.ancestors().nth(2)?.join(concat!("share/kafka-trial/", env!("CARGO_PKG_VERSION"))).join(JAR);
    jar.is_file().then_some(jar)
}

fn find() -> Result<PathBuf, Box<dyn Error>> {
    if let Some(jar) = shipped() {
        return Ok(jar);
    }

    // Another compiler gives other bytes, and so other runs.
    let key = xxh3_64(format!("{SOURCES:?}{}", Java::find()?.version).as_bytes());
    let folder = cache()?.join(format!("agent-{key:016x}"));
    fs::create_dir_all(&folder)?;

    // The workers of a campaign start together.
    let lock = fs::File::open(&folder)?;
    let _ = lock.lock();
    let jar = folder.join(JAR);
    if !checksum(&jar).is_ok_and(|found| fs::read_to_string(folder.join(CHECKSUM)).is_ok_and(|kept| kept == found)) {
        build(&folder).inspect_err(|_| drop(fs::remove_dir(&folder)))?;
    }
    Ok(jar)
}

/// The installed agent, or that in the cache.
///
/// # Errors
/// Why it cannot be built.
pub fn jar() -> Result<&'static Path, &'static String> {
    static FOUND: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    FOUND.get_or_init(|| find().map_err(|why| why.to_string())).as_deref()
}
