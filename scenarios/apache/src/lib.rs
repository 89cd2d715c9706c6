//! Apache Kafka in the place of our broker: where its jars come from, how its JVMs run, and what their logs show.
//!
//! docs/APACHE-KAFKA.md is the manual.

// Its macros for printing do not panic on a closed pipe.
#[macro_use]
extern crate scenarios_program;

mod agent;
mod classes;
mod failures;
mod harmless;
mod inspect;
mod jars;
pub mod jvm;
mod known;
mod log;
mod mounts;
mod mutants;
mod node;
mod settings;
mod software;
mod supported;
mod upgrade;
mod warm;

pub use jars::Unavailable;
pub use known::known_bugs;
pub use mutants::Mutant;
pub use software::ApacheNodes;
pub use supported::{MAX_NODES, NODE_BYTES};

use scenarios_agent::Java;
use scenarios_file::{Installation, Tuning};
use scenarios_runner::observers::probes::Probes;
use std::sync::Arc;

/// `--kafka-log` without a logger sets the level of this one.
pub const ROOT_LOGGER: &str = "root";

/// The oldest release that can run.
const OLDEST: (u32, u32) = (3, 6);

/// An installation that can run.
#[derive(Clone)]
pub struct Apache(pub Arc<Installation>);

impl std::ops::Deref for Apache {
    type Target = Installation;

    fn deref(&self) -> &Installation {
        &self.0
    }
}

/// The first two numbers of a version.
pub(crate) fn release(version: &str) -> Option<(u32, u32)> {
    let mut numbers = version.split('.').map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

fn check_age(version: &str) -> Result<(), String> {
    match release(version) {
        Some(release) if release >= OLDEST => Ok(()),
        _ => Err(format!("Apache Kafka {version} is too old; use {}.{}.0 or later", OLDEST.0, OLDEST.1)),
    }
}

/// Without the agent, a correct run can fail and fewer checks apply, so only the user may choose that.
fn agent_jar() -> Result<&'static std::path::Path, String> {
    let refusal = |why| format!("the Java agent is missing: {why}, or add --no-agent, with which fewer checks apply");
    scenarios_agent::jar().map_err(refusal)
}

impl Apache {
    /// Finds the installation that `--kafka` names, and fetches a version that is not in the cache.
    ///
    /// # Errors
    /// A sentence with the cause and the remedy.
    pub fn find(given: &str, tuning: &Tuning) -> Result<Self, Unavailable> {
        sim_guest::probe().map_err(|why| format!("{why}; `trial torture` tests a real cluster"))?;
        let java = Java::find()?;
        if !tuning.jvm_options.is_empty() {
            java.check_options(&jvm::options(tuning))?;
        }

        let Some(newer) = &tuning.upgrade_to else { return Self::inspect(given, tuning, true, &java) };

        let newer = Self::inspect(newer, tuning, true, &java)?;
        let first = Self::inspect(given, tuning, false, &java)?;
        first.check_direction(&newer)?;
        Ok(Apache(Arc::new(Installation { upgrade: Some(newer.0), ..Arc::unwrap_or_clone(first.0) })))
    }

    /// `is_tested`: it is the version that gets the patches.
    fn inspect(given: &str, tuning: &Tuning, is_tested: bool, java: &Java) -> Result<Self, Unavailable> {
        let patches = if is_tested { &tuning.patches[..] } else { &[] };
        let jars = jars::Jars::find(given, &classes::Classes::of_patches(patches)?)?;
        java.check(&jars.version, if release(&jars.version) >= Some((4, 0)) { 17 } else { 11 })?;

        if !patches.is_empty() && jars.patched_classes == 0 {
            eprintln!("warning: --patch changes no class of Apache Kafka {}", jars.version);
        }

        let agent_jar = (!tuning.no_agent).then(agent_jar).transpose()?;

        let defaults = inspect::defaults(java, &jars)?;
        let older = tuning.changes_since.as_deref().filter(|_| is_tested).or(patches.first().map(|_| given));
        let other = match (&tuning.tested, is_tested) {
            (Some((tested, patches)), true) => Some(jars::Jars::find(tested, &classes::Classes::of_patches(patches)?)?),
            _ => older.map(|older| jars::Jars::find(older, &classes::Classes::default())).transpose()?,
        };
        let mut agent = agent_jar.map(|jar| agent::prepare(jar, java, &jars, other.as_ref())).transpose()?;
        if let Some(agent) = agent.as_mut().filter(|_agent| is_tested && tuning.mutant.is_some()) {
            agent.has_switches = true;
            agent.is_unchanged = false;
        }

        let jars::Jars { version, class_path, hash, patched_classes } = jars;
        let kafka = Apache(Arc::new(Installation {
            given: given.to_owned(),
            tuning: tuning.clone(),
            patched_classes,
            version,
            jars: hash,
            class_path,
            java: java.path.clone(),
            java_version: java.version.clone(),
            upgrade: None,
            defaults,
            image: None,
            agent,
            removed_side: None,
        }));
        Ok(if is_tested { kafka.with_named_mutant()? } else { kafka })
    }

    /// Lets its nodes start from a warm JVM, or says why they cannot.
    pub fn warmed(self, machine: &scenarios_host::machine::Machine) -> Self {
        let tell = |why: &_| eprintln!("note: each node of Apache Kafka starts a cold JVM, which is slower: {why}");
        let image = warm::image(&self, machine).map_err(|why| why.to_string()).inspect_err(tell).ok();
        // "Run again" has one flag for both versions.
        let newer = self.newer().map(|newer| if image.is_some() { newer.warmed(machine) } else { newer });
        Apache(Arc::new(Installation { image, upgrade: newer.map(|newer| newer.0), ..Arc::unwrap_or_clone(self.0) }))
    }

    /// The same without its images, which only this process can open.
    pub fn cold(self) -> Self {
        let upgrade = self.newer().map(|newer| newer.cold().0);
        Apache(Arc::new(Installation { image: None, upgrade, ..Arc::unwrap_or_clone(self.0) }))
    }

    /// Completes what its nodes have logged.
    pub fn describe(&self, mut logs: reports::kafka::Kafka) -> reports::kafka::Kafka {
        (logs.version, logs.jars, logs.java) = (self.version.clone(), self.jars.clone(), self.java_version.clone());
        (logs.flags, logs.patched_classes) = (self.tuning.flags(), self.patched_classes);
        if let Some(newer) = &self.upgrade {
            (logs.upgrade_to, logs.upgrade_jars) = (Some(newer.version.clone()), Some(newer.jars.clone()));
            logs.patched_classes = newer.patched_classes;
        }
        logs.missing_probes = self.probes().map(|probes| probes.missing());
        logs.has_warm_jvm = self.image.is_some();
        logs
    }

    /// Those that work in each version of a run. `None` without the agent.
    pub(crate) fn probes(&self) -> Option<Probes> {
        let agents = [self.agent.as_ref()?, self.upgrade.as_ref().unwrap_or(&self.0).agent.as_ref()?];
        Some(Probes::new(|name| agents.iter().all(|agent| agent.probes.iter().any(|found| found == name))))
    }

    pub(crate) fn level(&self, feature: &str) -> u8 {
        self.defaults.features.get(feature).and_then(|level| u8::try_from(*level).ok()).unwrap_or(0)
    }
}

/// The bytes that this machine, or its container, can still give to processes.
pub fn free_memory() -> Option<u64> {
    let number = |text: &str| text.split_whitespace().next()?.parse::<u64>().ok();
    let machine = number(std::fs::read_to_string("/proc/meminfo").ok()?.split_once("MemAvailable:")?.1)? << 10;
    let container = std::fs::read_to_string("/sys/fs/cgroup/memory.max").ok().and_then(|text| number(&text));
    Some(container.map_or(machine, |limit| limit.min(machine)))
}
