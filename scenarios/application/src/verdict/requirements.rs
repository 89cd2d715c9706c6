//! What a run must establish about an application. The options of the command decide this list before the run starts.

use crate::{Goal, Guarantee, Judged, ResultCheck};
use checker::RequirementKind::Application;
use checker::{CheckOutcome, Requirement, Requirements};
use scenarios_results::{RESULTS_COMPLETE, SAME_RESULT};

pub(crate) const COPIES_COMPLETE: &str = "copies-complete";

impl ResultCheck {
    /// The requirements that the check declares. `has_aborted`: the input begins with aborted records.
    fn requirements(&self, has_aborted: bool) -> Vec<&'static str> {
        match self {
            ResultCheck::Copies(copies) => {
                let mut names = vec![COPIES_COMPLETE];
                names.extend((copies.guarantee == Guarantee::ExactlyOnce).then_some("copies-once"));
                names.extend(has_aborted.then_some("copies-committed"));
                names
            }
            ResultCheck::Comparison(check) => match check.baseline() {
                Some(Ok(_)) => vec![RESULTS_COMPLETE, SAME_RESULT],
                // A fault-free run has nothing to compare with. After an error, the result is reported as unchecked.
                None | Some(Err(_)) => Vec::new(),
            },
        }
    }
}

impl Goal {
    /// The checks that the user has asked for.
    fn checks(&self, has_command: bool) -> impl Iterator<Item = &'static str> {
        let has_aborted = self.feed().is_some_and(|feed| feed.has_aborted);
        let of_result = self.check.iter().flat_map(move |check| check.requirements(has_aborted));
        let of_user = self.has_user_check.then_some(reports::OWN_CHECK);
        has_command.then_some("command").into_iter().chain(of_result).chain(of_user)
    }

    /// Whether any check looks at what the application has produced.
    pub(crate) fn judges_result(&self) -> bool {
        self.check.is_some() || self.has_user_check
    }

    /// Gives each check that the user has asked for its status. A check without a result is not checked, for the reason `unfinished`.
    ///
    /// `judged.requirements` already has the checks that are known to prove nothing.
    pub(crate) fn settle(&self, has_command: bool, unfinished: &str, judged: &mut Judged) {
        let mut all: Requirements =
            self.checks(has_command).map(|name| Application.missing(name, unfinished)).collect();
        let with_outcome = |outcome| judged.checks.iter().filter(move |check| check.outcome == outcome);

        // A violation is certain even if the rest of its check was not decided. A pass is not.
        let held = with_outcome(CheckOutcome::Pass).map(|check| Requirement::of_check(Application, check));
        let violated = with_outcome(CheckOutcome::Violation).map(|check| Requirement::of_check(Application, check));
        for requirement in held.chain(judged.requirements.iter().cloned()).chain(violated) {
            all.set(requirement);
        }
        judged.requirements = all;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::{CheckResult, exit};

    fn exit_code(checks: Vec<CheckResult>, known_gap: Option<&str>) -> u8 {
        let requirements = known_gap.map(|why| Application.missing(reports::OWN_CHECK, why)).into_iter().collect();
        let mut judged = Judged { checks, requirements, ..Judged::default() };
        Goal { has_user_check: true, ..Goal::default() }.settle(false, "it never ran", &mut judged);
        judged.requirements.exit_code()
    }

    #[test]
    fn a_check_that_was_asked_for_passes_only_with_a_case() {
        let idle = CheckResult::new(reports::OWN_CHECK);
        let mut passed = idle.clone();
        passed.opportunity(1);
        let mut failed = passed.clone();
        failed.violate("It passes.", Vec::new(), None);

        assert_eq!(exit_code(Vec::new(), None), exit::INCONCLUSIVE);
        assert_eq!(exit_code(vec![idle], None), exit::INCONCLUSIVE);
        assert_eq!(exit_code(vec![passed.clone()], None), exit::PASS);
        assert_eq!(exit_code(vec![passed], Some("it saw only a part")), exit::INCONCLUSIVE);
        assert_eq!(exit_code(vec![failed], Some("it saw only a part")), exit::VIOLATED);
    }
}
