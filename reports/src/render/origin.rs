//! The fields of a run's JSON that say what ran. A replay reads them back from the folder of the run.
//!
//! The folders of earlier releases lack some fields, which then take their defaults.

use crate::analysis::RunReport;
use crate::model::guests::{Guests, Inputs};
use crate::model::kafka::Kafka;
use serde::{Deserialize, Serialize};

/// The seed, the build and the programs of a run.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RunOrigin {
    pub seed: String,
    pub fingerprint: String,
    /// The commit of the build.
    pub commit: Option<String>,
    /// The id of the planted bug.
    pub bug: Option<String>,
    /// The command that repeats the run.
    pub reproduce: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub guests: Option<GuestsOrigin>,
    /// The file that described the brokers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub system: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kafka: Option<KafkaOrigin>,
}

/// The simulated programs of a run, apart from Apache Kafka.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct GuestsOrigin {
    /// False if a thread was switched out by force.
    #[serde(default = "yes")]
    pub repeatable: bool,
    pub inputs: Inputs,
}

/// The Apache Kafka of a run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct KafkaOrigin {
    pub version: String,
    /// A hash of the names and the contents of the jars.
    pub jars: Option<String>,
    /// The hash of the jars of `--upgrade-to`.
    pub upgrade_jars: Option<String>,
    /// The version of Java.
    pub java: Option<String>,
    /// The words of flags such as `--patch` and `--jvm-option`. `None` in the folders of releases without these flags.
    pub flags: Option<Vec<String>>,
    #[serde(default = "yes")]
    pub warm_jvm: bool,
    /// False if a thread was switched out by force.
    #[serde(default = "yes")]
    pub repeatable: bool,
}

fn yes() -> bool {
    true
}

impl RunOrigin {
    #[must_use]
    pub fn of(report: &RunReport) -> Self {
        RunOrigin {
            seed: report.seed_text(),
            fingerprint: format!("{:032x}", report.fingerprint),
            commit: report.commit.clone(),
            bug: report.bug.clone(),
            reproduce: report.reproduce.clone(),
            guests: report.run.guests.as_ref().map(GuestsOrigin::of),
            system: report.run.system.clone(),
            kafka: report.run.kafka.as_ref().map(KafkaOrigin::of),
        }
    }
}

impl GuestsOrigin {
    fn of(guests: &Guests) -> Self {
        GuestsOrigin { repeatable: !guests.has_forced_switch, inputs: guests.inputs.clone() }
    }
}

impl KafkaOrigin {
    fn of(kafka: &Kafka) -> Self {
        KafkaOrigin {
            version: kafka.version.clone(),
            jars: Some(kafka.jars.clone()),
            upgrade_jars: kafka.upgrade_jars.clone(),
            java: Some(kafka.java.clone()),
            flags: Some(kafka.flags.clone()),
            warm_jvm: kafka.has_warm_jvm,
            repeatable: !kafka.has_forced_switch,
        }
    }
}
