//! The reduced run that a hunt shows in place of the one that has failed.

use super::fix_test::FixTest;
use crate::engine::{Failure, Witness};
use scenarios_program::shell::quote_path;
use scenarios_spec::RunSpec;
use scenarios_spec::folder::SCENARIO;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::path::Path;

#[derive(Clone, Serialize, Deserialize)]
pub struct Reduction {
    pub signature: String,
    pub faults: usize,
    /// In hex, like the fingerprint.
    pub seed: String,
    pub fingerprint: Option<String>,
    pub events: u64,
    pub why: String,
    pub story: String,
    /// See [`Witness::faults`].
    #[serde(default)]
    pub(crate) faults_in_words: String,
    /// What comes before and after the file of its scenario, which a merge moves.
    pub command: (String, String),
    /// See [`Witness::rate`].
    pub(crate) rate: Value,
    #[serde(default)]
    pub(crate) fix_test: Option<FixTest>,
}

impl Reduction {
    /// It still has the results of the failure's witness.
    pub(crate) fn of(Failure { signature, witness, .. }: &Failure, spec: &RunSpec) -> Self {
        Reduction {
            signature: signature.clone(),
            faults: spec.scenario.steps.len(),
            seed: format!("{:016x}", spec.seed),
            fingerprint: witness.fingerprint.map(|fingerprint| format!("{fingerprint:032x}")),
            events: witness.events,
            why: witness.why.clone(),
            story: witness.story.clone(),
            faults_in_words: witness.faults.clone(),
            command: spec.command_around_name(),
            rate: Value::Null,
            fix_test: FixTest::of(spec).filter(|_| witness.fix_test.is_some()),
        }
    }

    /// Makes it the witness of its failure. Its folder is in `dir`.
    pub fn replace(self, witness: &mut Witness, dir: &Path) {
        witness.seed = u64::from_str_radix(&self.seed, 16).unwrap_or_default();
        witness.fingerprint = self.fingerprint.and_then(|hex| u128::from_str_radix(&hex, 16).ok());
        (witness.events, witness.why, witness.story, witness.rate) = (self.events, self.why, self.story, self.rate);
        witness.faults = self.faults_in_words;

        let (before, after) = self.command;
        let file = dir.join(witness.folder()).join(SCENARIO);
        witness.reproduce = format!("{before}{}{after}", quote_path(&file));
        witness.fix_test = self.fix_test;
        if let Some(test) = &mut witness.fix_test {
            test.scenario = quote_path(&file);
        }
    }
}
