//! Apache Kafka in the place of our broker: where its jars come from, and how its JVMs start.
//!
//! [`crate::cluster`] runs its nodes. docs/APACHE-KAFKA.md is the manual.

mod classes;
mod harmless;
mod inspect;
mod jars;
mod java;
pub(crate) mod jvm;
mod known;
pub(crate) mod log;
mod settings;
mod tuning;
mod warm;

pub(crate) use harmless::harmless;
pub(crate) use known::known_bugs;
pub(crate) use known::{
    CLEARED_WHILE_OFFLINE, Layout, OPENED_WITH_HOLE, Signs, TASKS_NOT_REPEATED, UNEVEN_REPLICAS, WROTE_UNREGISTERED,
    name_known_bugs,
};
pub(crate) use tuning::Tuning;

use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::sync::Arc;

/// The oldest release that can run.
const OLDEST: (u32, u32) = (3, 6);

/// The broker that the nodes of a scenario run. The default is ours.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Software {
    pub(crate) apache: Option<Arc<Apache>>,
    /// The judge gets its facts from files and messages, as it always does for Apache Kafka.
    pub(crate) is_derived: bool,
}

/// One installation of Apache Kafka, and the Java that runs it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Apache {
    /// The value of `--kafka`.
    given: String,
    tuning: Tuning,
    /// The number of classes that `--patch` changes.
    patched_classes: usize,
    pub(crate) version: String,
    /// A hash of the names and the contents of the jars.
    pub(crate) jars: String,
    pub(crate) class_path: String,
    pub(crate) java: String,
    java_version: String,
    pub(crate) defaults: inspect::Defaults,
    /// A warm JVM that the nodes go on from. Without it, each start is that of a new JVM.
    pub(crate) image: Option<PathBuf>,
}

/// The first two numbers of a version.
pub(crate) fn release(version: &str) -> Option<(u32, u32)> {
    let mut numbers = version.split('.').map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

/// A path as the value of a flag.
fn as_value(path: &str) -> String {
    if path.starts_with('-') { format!("./{path}") } else { path.to_owned() }
}

fn check_age(version: &str) -> Result<(), String> {
    match release(version) {
        Some(release) if release >= OLDEST => Ok(()),
        _ => Err(format!("Apache Kafka {version} is too old; use {}.{}.0 or later", OLDEST.0, OLDEST.1)),
    }
}

impl Apache {
    /// Finds the installation that `--kafka` names, and fetches a version that is not in the cache.
    ///
    /// # Errors
    /// A sentence with the cause and the remedy.
    pub(crate) fn find(given: &str, tuning: &Tuning) -> Result<Self, String> {
        sim_guest::probe().map_err(|why| format!("{why}; `trial torture` tests a real cluster"))?;
        let java = java::Java::find()?;
        let jars = jars::Jars::find(given, &classes::Classes::of_patches(&tuning.patches)?)?;
        java.check(&jars.version)?;
        if !tuning.jvm_options.is_empty() {
            java.check_options(&jvm::options(tuning))?;
        }
        if !tuning.patches.is_empty() && jars.patched_classes == 0 {
            eprintln!("warning: --patch changes no class of Apache Kafka {}", jars.version);
        }

        let defaults = inspect::defaults(&java, &jars)?;
        let jars::Jars { version, class_path, hash, patched_classes } = jars;
        Ok(Apache {
            given: as_value(given),
            tuning: tuning.clone(),
            patched_classes,
            version,
            jars: hash,
            class_path,
            java: java.path,
            java_version: java.version,
            defaults,
            image: None,
        })
    }

    /// Lets its nodes start from a warm JVM, or says why they cannot.
    pub(crate) fn warmed(self) -> Self {
        let tell = |why: &_| eprintln!("note: each node of Apache Kafka starts a cold JVM, which is slower: {why}");
        Apache { image: warm::image(&self).map_err(|why| why.to_string()).inspect_err(tell).ok(), ..self }
    }

    /// Completes what its nodes have logged.
    pub(crate) fn describe(&self, mut logs: reports::kafka::Kafka) -> reports::kafka::Kafka {
        (logs.version, logs.jars, logs.java) = (self.version.clone(), self.jars.clone(), self.java_version.clone());
        (logs.flags, logs.patched_classes) = (self.tuning.flags(), self.patched_classes);
        logs.has_warm_jvm = self.image.is_some();
        logs
    }

    pub(crate) fn level(&self, feature: &str) -> u8 {
        self.defaults.features.get(feature).and_then(|level| u8::try_from(*level).ok()).unwrap_or(0)
    }
}

impl Software {
    /// The arguments that give another `trial run` the same broker.
    pub(crate) fn flags(&self) -> Vec<String> {
        match &self.apache {
            Some(kafka) => {
                let cold = kafka.image.is_none().then_some("--cold-jvm");
                ["--kafka", &kafka.given]
                    .into_iter()
                    .chain(cold)
                    .map(str::to_owned)
                    .chain(kafka.tuning.flags())
                    .collect()
            }
            None => self.is_derived.then(|| "--derive-facts".to_owned()).into_iter().collect(),
        }
    }

    /// Tells builds of Apache Kafka apart. Empty for our broker.
    pub(crate) fn identity(&self) -> String {
        let Some(Apache { version, jars, image, tuning, .. }) = self.apache.as_deref() else { return String::new() };
        let jars = format!("{version} with the jars {jars}{}", if image.is_some() { "" } else { " and cold JVMs" });
        [vec![jars], tuning.jvm_flags()].concat().join(" ")
    }

    /// The level of `transaction.version` in a new cluster of Apache Kafka.
    pub(crate) fn transaction_version(&self) -> Option<u8> {
        self.apache.as_ref().map(|kafka| kafka.level("transaction.version"))
    }

    /// Whether a new cluster elects eligible leader replicas.
    pub(crate) fn has_eligible_leaders(&self) -> bool {
        let feature = broker_types::observation::FeatureChanged::ELIGIBLE_LEADERS;
        self.apache.as_ref().is_none_or(|kafka| kafka.level(feature) > 0)
    }

    /// Apache Kafka's metadata log has two sparse indexes of 10 MiB. The simulated disk counts their whole length.
    pub(crate) fn reserved_bytes(&self) -> u64 {
        if self.apache.is_some() { 20 << 20 } else { 0 }
    }
}

/// The bytes that this machine, or its container, can still give to processes.
pub(crate) fn free_memory() -> Option<u64> {
    let number = |text: &str| text.split_whitespace().next()?.parse::<u64>().ok();
    let machine = number(std::fs::read_to_string("/proc/meminfo").ok()?.split_once("MemAvailable:")?.1)? << 10;
    let container = std::fs::read_to_string("/sys/fs/cgroup/memory.max").ok().and_then(|text| number(&text));
    Some(container.map_or(machine, |limit| limit.min(machine)))
}
