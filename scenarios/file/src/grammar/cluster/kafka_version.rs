//! The version of the real cluster that a scenario stands for, and the features that follow from that version.

use super::{Cluster, Config};
use crate::Software;
use crate::grammar::values::quantity::written_as_text;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Serialize, Serializer};
use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum KafkaVersion {
    /// The cluster lacks the safety features that Kafka 3.9 lacks, and accepts all group protocols.
    Unknown,
    Release {
        major: u32,
        minor: u32,
        patch: Option<u32>,
    },
}

/// The first releases that enable a feature in a new cluster.
pub(crate) const TRANSACTION_VERSIONS: (u32, u32) = (4, 0);
pub(crate) const CONSUMER_GROUPS: (u32, u32) = (4, 0);
pub(crate) const ELIGIBLE_LEADERS: (u32, u32) = (4, 1);
pub(crate) const SHARE_AND_STREAMS_GROUPS: (u32, u32) = (4, 2);
/// The first release in which an operator can enable eligible leader replicas.
pub(crate) const OPTIONAL_ELIGIBLE_LEADERS: (u32, u32) = (4, 0);

pub(crate) const GROUP_PROTOCOLS: &str = "group.coordinator.rebalance.protocols";
/// The simulated keys whose defaults changed in Kafka 4.0, with their earlier defaults.
const KAFKA_3_DEFAULTS: [(&str, &str); 2] =
    [(GROUP_PROTOCOLS, "classic"), ("log.message.timestamp.after.max.ms", "9223372036854775807")];

impl KafkaVersion {
    /// The key by which `--set` and the settings of a described cluster state the version.
    pub const KEY: &str = "kafka.version";

    pub(crate) const fn series(major: u32, minor: u32) -> Self {
        KafkaVersion::Release { major, minor, patch: None }
    }

    /// Reads the version at the start of a text such as `3.9.1-debian-12` or `3.9-IV0`.
    #[must_use]
    pub fn at_start_of(text: &str) -> Option<Self> {
        let mut numbers = text.trim().split('-').next()?.split('.').map(|number| number.parse().ok());
        Some(KafkaVersion::Release {
            major: numbers.next()??,
            minor: numbers.next()??,
            patch: numbers.next().flatten(),
        })
    }

    /// Whether the version is known to be this release or a later one.
    #[must_use]
    pub fn is_at_least(self, (major, minor): (u32, u32)) -> bool {
        self >= Self::series(major, minor)
    }

    /// Whether the version is known to precede this release.
    #[must_use]
    pub fn is_before(self, release: (u32, u32)) -> bool {
        self != KafkaVersion::Unknown && !self.is_at_least(release)
    }

    /// The keys whose defaults in this version differ from those of our broker.
    #[must_use]
    pub fn former_defaults(self) -> &'static [(&'static str, &'static str)] {
        if self.is_before((4, 0)) { &KAFKA_3_DEFAULTS } else { &[] }
    }

    /// The features for group protocols that a new cluster of this version does not enable.
    #[must_use]
    pub fn disabled_group_features(self) -> Vec<&'static str> {
        let all = [
            ("group.version", CONSUMER_GROUPS),
            ("share.version", SHARE_AND_STREAMS_GROUPS),
            ("streams.version", SHARE_AND_STREAMS_GROUPS),
        ];
        all.into_iter().filter(|(_, since)| self.is_before(*since)).map(|(name, _)| name).collect()
    }
}

impl FromStr for KafkaVersion {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let version = Self::at_start_of(text).unwrap_or(KafkaVersion::Unknown);
        if version.to_string() != text {
            return Err("expected a version of Apache Kafka, such as `3.9` or `4.1.2`, or `unknown`".to_owned());
        }
        if version.is_at_least((7, 0)) {
            return Err("expected a version of Apache Kafka; Confluent Platform 7.9 contains Kafka 3.9".to_owned());
        }
        Ok(version)
    }
}

impl fmt::Display for KafkaVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KafkaVersion::Unknown => f.write_str("unknown"),
            KafkaVersion::Release { major, minor, patch: None } => write!(f, "{major}.{minor}"),
            KafkaVersion::Release { major, minor, patch: Some(patch) } => write!(f, "{major}.{minor}.{patch}"),
        }
    }
}

written_as_text!(
    KafkaVersion,
    r"^(unknown|\d+\.\d+(\.\d+)?)$",
    "A version of Apache Kafka: `3.9`, `4.1.2` or `unknown`."
);

impl Cluster {
    /// The version of Kafka that our broker stands in for. `None` with any other broker, which has its own features.
    #[must_use]
    pub fn emulated_version(&self) -> Option<KafkaVersion> {
        match self.software {
            Software::BuiltIn { .. } => self.kafka_version,
            Software::Apache(_) | Software::Described(_) => None,
        }
    }

    /// Adds settings for all nodes. [`KafkaVersion::KEY`] among them sets the version.
    pub(crate) fn configure(&mut self, settings: &Config) {
        self.config.extend(settings.clone());
        if let Some(version) = self.config.remove(KafkaVersion::KEY) {
            self.kafka_version = version.to_string().parse().ok();
            self.limit_features();
        }
    }

    /// Turns off the safety features that the version lacks, unless the scenario states their levels.
    pub(crate) fn limit_features(&mut self) {
        let Some(version) = self.kafka_version else { return };
        if self.wanted_transaction_version().is_none() && !version.is_at_least(TRANSACTION_VERSIONS) {
            self.transaction_version = 0;
        }
        if self.wants_eligible_leaders().is_none() && !version.is_at_least(ELIGIBLE_LEADERS) {
            self.eligible_leaders = false;
        }
    }
}
