//! What has become of a mutant of Apache Kafka.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Fate {
    /// A run has violated a guarantee.
    Rejected,
    /// No run has violated a guarantee, but one has not passed either.
    Inconclusive,
    Survived,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Outcome {
    pub(crate) mutant: String,
    pub(crate) result: Fate,
    pub(crate) runs: usize,
    /// The run that has decided the result, unless the mutant has survived.
    pub(crate) witness: Option<FailingRun>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FailingRun {
    pub(crate) scenario: String,
    pub(crate) check: String,
    pub(crate) why: String,
    pub(crate) reproduce: String,
}
