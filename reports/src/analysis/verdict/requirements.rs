//! The requirements of a run, and the sentences that name what was not checked.

use crate::analysis::AT_MOST;
use crate::analysis::CheckLine;
use crate::analysis::RunReport;
use crate::analysis::verdict::notes::{Note, NoteKind};
use crate::analysis::verdict::waivers;
use checker::RequirementKind::{Application, Coverage, Fidelity, Guarantee, Limit, Search};
use checker::{CheckResult, Requirement, Requirements, Status, Verdict, Violation, exit};

/// The requirement that a run fails, if its scenario expects a failure.
pub(crate) const EXPECTED_VERDICT: &str = "expected-verdict";

impl CheckLine {
    fn requirement(&self, violations: &[Violation]) -> Requirement {
        if let Some(why) = &self.turned_off {
            return Guarantee.skipped(&self.id, &format!("turned off: {why}"));
        }
        let result = CheckResult {
            outcome: self.outcome,
            opportunities: self.opportunities,
            allowed: self.allowed.clone(),
            violations: violations.iter().find(|violation| violation.check == self.id).cloned().into_iter().collect(),
            violations_in_all: self.violations,
            not_judged: self.not_judged.clone(),
            ..CheckResult::new(&self.id)
        };
        Requirement::of_check(Guarantee, &result)
    }
}

/// The searches that did not take place. Reports show them among their notes.
pub(crate) fn searches(notes: &[Note]) -> impl Iterator<Item = Requirement> {
    let unsearched = notes.iter().filter(|note| note.kind == NoteKind::NotSearched);
    unsearched.map(|note| Search.skipped("search", &note.text))
}

impl RunReport {
    /// What the run has established, whatever verdict its scenario expects.
    fn evidence(&self) -> Requirements {
        let own = &self.notes.requirements;
        let with_waivers = own.iter().map(|listed| waivers::apply(&self.notes.waivers, listed.clone()));
        let (limits, mut all): (Requirements, Requirements) = with_waivers.partition(|listed| listed.kind == Limit);

        // The limits and the checks of an application have requirements of their own.
        let is_listed = |check: &CheckLine| {
            own.iter().any(|listed| listed.kind == Application && listed.name == check.id)
                || check.id == AT_MOST && !limits.is_empty()
        };
        let guarantees = self.checks.iter().filter(|check| !is_listed(check));
        all.extend(guarantees.map(|check| check.requirement(&self.violations)));
        all.extend(limits);
        all.extend(searches(&self.notes.listed));
        all
    }

    /// Derives the verdict and its reasons from the checks and from [`crate::model::RunRecord::requirements`].
    pub fn conclude(&mut self) {
        let evidence = self.evidence();
        self.verdict = evidence.verdict();
        self.reasons = evidence.reasons();
        self.notes.gaps = evidence.gaps();
    }

    /// The verdict on the simulated system, even if that differs from the user's system. A run that serves as a
    /// reference for other runs needs only this verdict.
    #[must_use]
    pub fn verdict_as_simulated(&self) -> Verdict {
        self.evidence().into_iter().filter(|listed| listed.kind != Fidelity).collect::<Requirements>().verdict()
    }

    /// Everything that the run had to establish, with the result. The exit code follows from this list.
    #[must_use]
    pub fn requirements(&self) -> Requirements {
        let mut all = self.evidence();
        all.add_stored_verdict(self.verdict, &self.reasons);

        match (self.expected, self.verdict) {
            (Verdict::Pass, _) => {}
            (Verdict::Violation, Verdict::Violation) => {
                all = all.into_iter().map(Requirement::waived).collect();
                all.add(Coverage.held(EXPECTED_VERDICT, 1));
            }
            // A scenario that passes although it should fail does not show what it is for.
            (expected, Verdict::Pass) => {
                all.add(
                    Coverage
                        .missing(EXPECTED_VERDICT, &format!("the run passed, but its scenario expects: {expected}")),
                );
            }
            _ => {}
        }
        all
    }

    /// One sentence for each reason why a part of the user's system was not checked, unless [`RunReport::reasons`] has
    /// that reason.
    pub(crate) fn unchecked_results(&self) -> Vec<String> {
        let evidence = self.evidence();
        let of_user = evidence.iter().filter(|listed| [Application, Fidelity].contains(&listed.kind));
        let mut groups = grouped(of_user, None);
        groups.retain(|group| !self.reasons.iter().any(|reason| reason == group.reason));

        groups.iter().map(Group::sentence_about_results).collect()
    }
}

/// The requirements of one kind that were not checked for the same reason.
pub(crate) struct Group<'a> {
    pub(crate) first: &'a Requirement,
    pub(crate) names: Vec<&'a str>,
    pub(crate) reason: &'a str,
}

impl Group<'_> {
    /// For the checks of an application, for limits, and for the parts of the user's system that were not checked.
    pub(crate) fn sentence_about_results(&self) -> String {
        match self.first.gap() {
            // A full stop would look like a part of the option at the end.
            Some(reason) if self.first.kind == Fidelity => reason.to_owned(),
            Some(reason) => format!("Not checked ({}): {}.", self.names.join(", "), reason.trim_end_matches('.')),
            None => as_sentence(self.reason),
        }
    }
}

/// With `only`, takes only the requirements that a pass needs, or only those that it does not need.
pub(crate) fn grouped<'a>(requirements: impl Iterator<Item = &'a Requirement>, only: Option<bool>) -> Vec<Group<'a>> {
    let mut groups: Vec<Group<'_>> = Vec::new();
    for listed in requirements {
        let Status::NotChecked { reason, required } = &listed.status else { continue };
        if only.is_some_and(|wanted| wanted != *required) {
            continue;
        }
        match groups.iter_mut().find(|group| group.first.kind == listed.kind && group.reason == reason) {
            Some(group) => group.names.push(&listed.name),
            None => groups.push(Group { first: listed, names: vec![&listed.name], reason }),
        }
    }
    groups
}

pub(crate) fn as_sentence(phrase: &str) -> String {
    let mut letters = phrase.trim_end_matches('.').chars();
    letters.next().map(|first| format!("{}{}.", first.to_uppercase(), letters.as_str())).unwrap_or_default()
}

/// The verdict of a campaign with this exit code.
#[must_use]
pub fn verdict_word(exit_code: u8) -> &'static str {
    match exit_code {
        exit::PASS => "pass",
        exit::VIOLATED => "violation",
        exit::NOT_DETERMINISTIC => "non-deterministic",
        exit::CRASHED => "crash",
        _ => "inconclusive",
    }
}
