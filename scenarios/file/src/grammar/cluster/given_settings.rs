//! What the command line has changed in a scenario.

use reports::Assumption;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The verdict of a run names where it differs from this.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Given {
    /// The settings of the cluster that `--config` describes. All others have Kafka's defaults.
    pub described: Option<BTreeMap<String, String>>,

    pub assumptions: Vec<Assumption>,
    #[serde(default)]
    pub unknown: Vec<UnknownSetting>,
}

/// A setting of the real cluster that the user's files do not show. A run that can depend on it is inconclusive.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UnknownSetting {
    /// `None` if the files can hide any key.
    pub key: Option<String>,
    /// The cause and the remedy, as sentences.
    pub reason: String,
}
