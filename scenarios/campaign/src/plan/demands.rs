//! What a pass of `trial verify` needs. Its shards store this, so that a merge needs nothing else.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Part {
    Determinism,
    Regressions,
    Catalog,
    Swarm,
    /// The runs for known bugs fail a build only if a bug has returned, and no total counts them.
    KnownBugs,
}

impl Part {
    pub(crate) const COUNTED: [Part; 4] = [Part::Determinism, Part::Regressions, Part::Catalog, Part::Swarm];

    pub(crate) fn name(self) -> &'static str {
        ["determinism", "regressions", "catalog", "swarm", "known-bugs"][self as usize]
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub struct Demands {
    /// The part of each run of the suite, by its number.
    pub(crate) runs: Vec<Part>,
    /// The checks that this broker has.
    pub(crate) checks: Vec<String>,
    /// The number of scenarios that it cannot run.
    pub(crate) left_out: u64,
    /// Each changed line and branch must run.
    pub needs_all_changes: bool,
    /// Both sides of each condition that only the baseline has.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) removed_places: Vec<reports::changes::Place>,
    /// The tested broker is Apache Kafka.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_apache_kafka: bool,
    /// The guarantees that a broker lacks the features for. `None` unless a file describes that broker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) untested: Option<Vec<String>>,
    /// The tested code is that of the baseline.
    pub is_unchanged: bool,
    /// What is tested.
    pub build: String,
}

impl Demands {
    /// The numbers of a part's runs in one of several shards.
    pub(crate) fn runs_of(&self, part: Part, (shard, of): (u64, u64)) -> impl Iterator<Item = u64> + Clone {
        (0..self.runs.len() as u64).filter(move |k| k % of == shard && self.part_of(*k) == part)
    }
    pub(crate) fn part_of(&self, k: u64) -> Part {
        usize::try_from(k).ok().and_then(|k| self.runs.get(k).copied()).unwrap_or(Part::Swarm)
    }
}
