//! What a command must establish, and the exit code that follows from the evidence.
//!
//! Every verdict is a list of [`Requirement`]s. A command first lists what the user has asked for, as not checked. Only evidence changes
//! that status, so a check that never runs cannot lead to a pass. [`Requirements::exit_code`] is the only function that decides a verdict.

use crate::verdict::{CheckOutcome, CheckResult, Verdict};
use serde::{Deserialize, Serialize};

/// The exit codes of [`Requirements::exit_code`].
pub mod exit {
    pub const PASS: u8 = 0;
    pub const NOTHING_SELECTED: u8 = 4;
    pub const VIOLATED: u8 = 10;
    pub const INCONCLUSIVE: u8 = 11;
    pub const NOT_DETERMINISTIC: u8 = 12;
    pub const CRASHED: u8 = 101;
}

/// What a requirement is about.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RequirementKind {
    /// The runs and shards reach their ends. A crash or a hang violates this requirement.
    Runs,
    /// A seed gives the same run in another process.
    Determinism,
    /// The result of the user's application.
    Application,
    /// The run simulates and checks a part of the user's system as it is. Only the user can waive this, by its name.
    Fidelity,
    /// A fault has an effect.
    Fault,
    /// A nemesis injects a fault that has an effect. That depends on the seed, so a campaign needs it in only one run.
    Nemesis,
    /// The runs reach the states or the code that they are meant to test.
    Coverage,
    /// An optional search, such as the search for races of threads.
    Search,
    /// The runs of a scenario in a campaign have the verdict that the scenario expects.
    Scenario,
    /// A check of the cluster or of a history.
    Guarantee,
    /// A limit or a deadline in `[expect]`.
    Limit,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(tag = "status", rename_all = "kebab-case")]
pub enum Status {
    Held {
        cases: u64,
    },
    Violated {
        reason: String,
        /// Kafka allows the violation, the scenario expects it, or `--accept` or `--baseline` covers it.
        tolerated: bool,
    },
    NotChecked {
        reason: String,
        /// The user has asked for it, or a tolerated failure has hidden it. A pass only names the other requirements.
        required: bool,
    },
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Requirement {
    pub kind: RequirementKind,
    pub name: String,
    #[serde(flatten)]
    pub status: Status,
}

impl RequirementKind {
    fn with(self, name: &str, status: Status) -> Requirement {
        Requirement { kind: self, name: name.to_owned(), status }
    }

    #[must_use]
    pub fn held(self, name: &str, cases: u64) -> Requirement {
        self.with(name, Status::Held { cases })
    }

    #[must_use]
    pub fn violated(self, name: &str, reason: &str) -> Requirement {
        self.with(name, Status::Violated { reason: reason.to_owned(), tolerated: false })
    }

    /// A requirement that was not checked, and without which there is no pass.
    #[must_use]
    pub fn missing(self, name: &str, reason: &str) -> Requirement {
        self.with(name, Status::NotChecked { reason: reason.to_owned(), required: true })
    }

    /// A requirement that was not checked, and that a pass only has to name.
    #[must_use]
    pub fn skipped(self, name: &str, reason: &str) -> Requirement {
        self.missing(name, reason).waived()
    }
}

impl Requirement {
    /// Keeps the status, but lets the command pass with it.
    #[must_use]
    pub fn waived(mut self) -> Self {
        match &mut self.status {
            Status::Held { .. } => {}
            Status::Violated { tolerated, .. } => *tolerated = true,
            Status::NotChecked { required, .. } => *required = false,
        }
        self
    }

    /// Waives the requirement unless it `is_required`.
    #[must_use]
    pub fn required_if(self, is_required: bool) -> Self {
        if is_required { self } else { self.waived() }
    }

    #[must_use]
    pub fn has_held(&self) -> bool {
        matches!(self.status, Status::Held { .. })
    }

    /// Why the requirement was not checked, if that prevents a pass.
    #[must_use]
    pub fn gap(&self) -> Option<&str> {
        if let Status::NotChecked { reason, required: true } = &self.status { Some(reason) } else { None }
    }

    /// How the requirement was violated, unless that is tolerated.
    #[must_use]
    pub fn violation(&self) -> Option<&str> {
        if let Status::Violated { reason, tolerated: false } = &self.status { Some(reason) } else { None }
    }

    /// The requirement that a check stands for.
    #[must_use]
    pub fn of_check(kind: RequirementKind, check: &CheckResult) -> Self {
        let id = &check.id;
        match check.outcome {
            CheckOutcome::Violation => {
                let guarantee = check.violations.first().map_or("", |violation| &violation.guarantee);
                let times = if check.violations_in_all > 1 {
                    format!(" ({} times)", check.violations_in_all)
                } else {
                    String::new()
                };
                kind.violated(id, &format!("{id}{times}: {guarantee}"))
            }
            CheckOutcome::Unknown => kind.missing(id, &format!("check {id} exceeded its budget")),
            _ if !check.allowed.is_empty() => {
                let rules: Vec<&str> = check.allowed.keys().map(String::as_str).collect();
                kind.violated(id, &format!("allowed ({})", rules.join(", "))).waived()
            }
            CheckOutcome::Pass => kind.held(id, check.opportunities),
            CheckOutcome::Vacuous if check.not_judged.is_empty() => kind.skipped(id, "it had nothing to check"),
            CheckOutcome::Vacuous => kind.skipped(id, "none of its cases could be checked"),
        }
    }
}

/// The requirements of one command, each with its status.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Requirements(Vec<Requirement>);

impl Requirements {
    pub fn iter(&self) -> std::slice::Iter<'_, Requirement> {
        self.0.iter()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn add(&mut self, requirement: Requirement) {
        self.0.push(requirement);
    }

    /// Replaces the status of a listed requirement, or adds the requirement.
    pub fn set(&mut self, requirement: Requirement) {
        match self.0.iter_mut().find(|listed| listed.kind == requirement.kind && listed.name == requirement.name) {
            Some(listed) => *listed = requirement,
            None => self.add(requirement),
        }
    }

    /// Adds the checks of a history. A pass needs a case of at least one check.
    pub fn add_checks(&mut self, checks: &[CheckResult]) {
        self.extend(checks.iter().map(|check| Requirement::of_check(RequirementKind::Guarantee, check)));
        if checks.iter().all(|check| check.opportunities == 0) {
            self.add(RequirementKind::Coverage.missing("cases", "no check had anything to check"));
        }
    }

    /// The exit code of every command that gives a verdict.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        let is_violated = |kind| self.iter().any(|listed| listed.kind == kind && listed.violation().is_some());
        if is_violated(RequirementKind::Runs) {
            exit::CRASHED
        } else if is_violated(RequirementKind::Determinism) {
            exit::NOT_DETERMINISTIC
        } else if self.iter().any(|listed| listed.violation().is_some()) {
            exit::VIOLATED
        } else if self.iter().any(|listed| listed.gap().is_some()) {
            exit::INCONCLUSIVE
        } else if self.iter().all(|listed| matches!(listed.status, Status::NotChecked { .. })) {
            exit::NOTHING_SELECTED
        } else {
            exit::PASS
        }
    }

    /// The verdict that the exit code stands for.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        match self.exit_code() {
            exit::PASS => Verdict::Pass,
            exit::NOTHING_SELECTED | exit::INCONCLUSIVE => Verdict::Inconclusive,
            exit::NOT_DETERMINISTIC => Verdict::NonDeterministic,
            _ => Verdict::Violation,
        }
    }

    /// Why there is no pass: the violations, or else the gaps.
    #[must_use]
    pub fn reasons(&self) -> Vec<String> {
        let violations = distinct(self.iter().filter_map(Requirement::violation));
        if violations.is_empty() { self.gaps() } else { violations }
    }

    /// Why there would be no pass even without the violations.
    #[must_use]
    pub fn gaps(&self) -> Vec<String> {
        distinct(self.iter().filter_map(Requirement::gap))
    }

    /// Adds a verdict that was stored without its requirements, if the list alone would give a better one.
    pub fn add_stored_verdict(&mut self, verdict: Verdict, reasons: &[String]) {
        if verdict <= self.verdict() && self.exit_code() != exit::NOTHING_SELECTED {
            return;
        }
        let fallback = [verdict.to_string()];
        for reason in if reasons.is_empty() { &fallback[..] } else { reasons } {
            self.add(match verdict {
                Verdict::Pass => RequirementKind::Runs.held("stored-verdict", 1),
                Verdict::Inconclusive => RequirementKind::Coverage.missing("stored-verdict", reason),
                Verdict::Violation => RequirementKind::Guarantee.violated("stored-verdict", reason),
                Verdict::NonDeterministic => RequirementKind::Determinism.violated("stored-verdict", reason),
            });
        }
    }
}

/// Returns the verdict that follows from the checks, and the reasons if it is not a pass.
#[must_use]
pub fn verdict(results: &[CheckResult]) -> (Verdict, Vec<String>) {
    let mut requirements = Requirements::default();
    requirements.add_checks(results);
    (requirements.verdict(), requirements.reasons())
}

/// Several requirements can have the same reason.
fn distinct<'a>(reasons: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut kept: Vec<String> = Vec::new();
    for reason in reasons {
        if kept.iter().all(|known| known != reason) {
            kept.push(reason.to_owned());
        }
    }
    kept
}

impl Extend<Requirement> for Requirements {
    fn extend<I: IntoIterator<Item = Requirement>>(&mut self, requirements: I) {
        self.0.extend(requirements);
    }
}

impl FromIterator<Requirement> for Requirements {
    fn from_iter<I: IntoIterator<Item = Requirement>>(requirements: I) -> Self {
        Requirements(requirements.into_iter().collect())
    }
}

impl IntoIterator for Requirements {
    type Item = Requirement;
    type IntoIter = std::vec::IntoIter<Requirement>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}
