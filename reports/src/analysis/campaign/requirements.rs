//! What a campaign had to establish, and the sentences about what it has left open.

use checker::RequirementKind::{Application, Fault, Fidelity, Guarantee, Limit, Scenario};
use checker::{Requirement, Requirements};
use serde_json::{Value, json};

use super::CampaignReport;
use crate::analysis::verdict::requirements::{Group, as_sentence, grouped, searches, verdict_word};
use crate::text::counted;

/// A sentence names at most this many guarantees.
const NAMED: usize = 10;

impl CampaignReport {
    /// Why a kind of fault was not tested. These phrases continue "These kinds of fault".
    pub const NEVER_AT_WORK: &str = "never met unfinished work";
    pub const NEVER_EFFECTIVE: &str = "never had an effect";
    /// Why a part of a scenario was not tested by a campaign that has failed, or by a part of a campaign.
    pub const NOT_YET_EXERCISED: &str = "these runs have not exercised it";
    /// Why a guarantee was not tested.
    pub const NO_CASE: &str = "had no case to check";

    /// The requirement that the simulation passes the self-tests of its determinism.
    pub const SELF_TESTS: &str = "self-tests";

    /// Adds requirements, and derives [`CampaignReport::gaps`] again.
    pub fn require(&mut self, requirements: impl IntoIterator<Item = Requirement>) {
        self.requirements.extend(requirements);

        // No run shows a failed self-test, so the list of failures lacks it.
        let self_tests = self.requirements.iter().filter(|listed| listed.name == Self::SELF_TESTS);
        let failed: Vec<String> = self_tests.filter_map(Requirement::violation).map(str::to_owned).collect();
        self.gaps = [self.sentences(true), failed].concat();
    }

    /// Lets a pass need a case of these guarantees.
    pub fn require_cases(&mut self, checks: &[&str]) {
        checks.iter().for_each(|check| self.requirements.set(Guarantee.missing(check, Self::NO_CASE)));
        self.require([]);
    }

    /// Everything that the campaign had to establish, with the result. The exit code follows from this list.
    #[must_use]
    pub fn requirements(&self) -> Requirements {
        let mut all = self.requirements.clone();

        all.extend(searches(&self.notes));
        all
    }

    /// The exit code of the command.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        self.requirements().exit_code()
    }

    /// Adds the verdict and its requirements to the JSON of the campaign.
    pub fn add_verdict_to(&self, json: &mut Value) {
        json["verdict"] = verdict_word(self.exit_code()).into();
        json["requirements"] = json!(self.requirements());
    }

    /// What was not checked, but does not prevent a pass.
    pub fn unchecked(&self) -> Vec<String> {
        self.sentences(false)
    }

    fn sentences(&self, are_required: bool) -> Vec<String> {
        let sentence = |group @ Group { first, names, reason }: &Group<'_>| match first.kind {
            // The list of failures has these runs.
            Scenario => None,
            _ if *reason == Self::NOT_YET_EXERCISED => None,
            Application | Limit | Fidelity => Some(group.sentence_about_results()),
            // Most campaigns leave some guarantees without a case. Their page and their JSON list those.
            Guarantee if !are_required => None,
            Guarantee if *reason == Self::NO_CASE => Some(guarantees_without_case(names)),
            // A campaign that has found a failure is no pass, so it needs no caveat.
            Fault if !are_required && !self.failures.is_empty() => None,
            Fault if *reason == Self::NEVER_AT_WORK => Some(format!(
                "These kinds of fault never hit the application while it had unfinished work: {}.",
                names.join(", ")
            )),
            Fault if *reason == Self::NEVER_EFFECTIVE => {
                Some(format!("These kinds of fault {reason}: {}.", names.join(", ")))
            }
            _ => Some(as_sentence(reason)),
        };
        grouped(self.requirements.iter(), Some(are_required)).iter().filter_map(sentence).collect()
    }
}

/// `2 guarantees had no case to check: duplicate, lost-write.`
#[must_use]
pub fn guarantees_without_case(checks: &[&str]) -> String {
    let names = if checks.len() <= NAMED { format!(": {}", checks.join(", ")) } else { String::new() };
    format!("{} {}{names}.", counted(checks.len() as u64, "guarantee"), CampaignReport::NO_CASE)
}
