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
}
