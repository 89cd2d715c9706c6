//! The results of checks, and the possible verdicts.

use crate::facts::Facts;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The verdict on a run or a history.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// No check found a violation, and at least one had something to check.
    Pass,
    /// The result proves nothing: there was no progress, a required fault or mark is missing, or a budget was exhausted.
    Inconclusive,
    /// A guarantee was violated.
    Violation,
    /// The same build and seed produced two different runs.
    NonDeterministic,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Verdict::Pass => "pass",
            Verdict::Inconclusive => "inconclusive",
            Verdict::Violation => "violation",
            Verdict::NonDeterministic => "non-deterministic",
        })
    }
}

/// How one check ended.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CheckOutcome {
    /// The check had something to check and found no violation.
    Pass,
    /// The check had nothing to check.
    Vacuous,
    /// The budget was exhausted. This is never a pass.
    Unknown,
    Violation,
}

/// The result of one check.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckResult {
    /// The stable name: `lost-write`, `log-matching`, ...
    pub id: String,
    pub outcome: CheckOutcome,
    /// How often there was something to check.
    pub opportunities: u64,
    /// The number of findings that are legal under the configuration, by reason.
    pub allowed: BTreeMap<String, u64>,
    /// The first [`CheckResult::KEPT`] violations, and those of [`CheckResult::violate_and_keep`].
    pub violations: Vec<Violation>,
    /// The number of all violations.
    pub violations_in_all: u64,
    /// The first legal findings of each reason, at most [`CheckResult::KEPT`] of it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allowed_findings: Vec<AllowedFinding>,
    /// The number of cases that were not judged, by reason. They are no opportunities.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub not_judged: BTreeMap<String, u64>,
    /// The longest wait that has missed its deadline, in a run that gives it more time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slowest: Option<std::time::Duration>,
    /// The longest recovery that missed no deadline, if this check has deadlines for recoveries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub longest_recovery: Option<RecoveryTime>,
}

/// How long a recovery took, and how long it was allowed to take. Both count from the start of the outage.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct RecoveryTime {
    pub took_ms: u64,
    /// `None` if a node that the recovery needs had a fault until the recovery ended.
    pub deadline_ms: Option<u64>,
}

/// A finding that is legal, with its evidence.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AllowedFinding {
    /// A key of [`CheckResult::allowed`].
    pub reason: String,
    pub finding: Violation,
}

/// What a violation is about.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct Subject {
    /// The name of the log: `orders-0`.
    pub log: String,
    /// The offset of the record; `None` if it is about the whole log.
    pub offset: Option<i64>,
}

/// `orders-0@199`, or `orders-0` for the whole log.
impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.log)?;
        self.offset.map_or(Ok(()), |offset| write!(f, "@{offset}"))
    }
}

/// What proves a violation.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Proof {
    pub subject: Option<Subject>,
    /// See [`Violation::by`].
    pub by: Option<String>,
    /// See [`Violation::evidence`].
    pub evidence: Vec<String>,
    pub facts: Box<Facts>,
}

impl From<Vec<String>> for Proof {
    fn from(evidence: Vec<String>) -> Self {
        Proof { evidence, ..Proof::default() }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Violation {
    /// The name of the check.
    pub check: String,
    /// The guarantee that was violated, as a sentence.
    pub guarantee: String,
    /// `None` if it is about no single log.
    pub subject: Option<Subject>,
    /// The name of the node whose report shows the violation; `None` if it shows in what clients got, or at the end.
    pub by: Option<String>,
    /// The facts that prove the violation, one per line, the most important first.
    pub evidence: Vec<String>,
    /// The time of the violation in nanoseconds of simulated time; `None` if it only shows at the end.
    pub at_ns: Option<u64>,
    #[serde(default)]
    pub facts: Box<Facts>,
}

impl CheckResult {
    /// A result without findings.
    #[must_use]
    pub fn new(id: &str) -> Self {
        CheckResult {
            id: id.to_owned(),
            outcome: CheckOutcome::Vacuous,
            opportunities: 0,
            allowed: BTreeMap::new(),
            violations: Vec::new(),
            violations_in_all: 0,
            allowed_findings: Vec::new(),
            not_judged: BTreeMap::new(),
            slowest: None,
            longest_recovery: None,
        }
    }

    /// The maximum number of violations that a result keeps with their evidence.
    pub const KEPT: usize = 10;

    /// Records that there was something to check `times` more.
    pub fn opportunity(&mut self, times: u64) {
        self.opportunities += times;
        if times > 0 && self.outcome == CheckOutcome::Vacuous {
            self.outcome = CheckOutcome::Pass;
        }
    }

    /// Counts cases that are not judged for `reason`.
    pub fn not_judge(&mut self, reason: &str, times: u64) {
        match self.not_judged.get_mut(reason) {
            Some(count) => *count += times,
            None => self.not_judged.extend((times > 0).then(|| (reason.to_owned(), times))),
        }
    }

    /// Counts a finding that is legal for `reason`.
    pub fn allow(&mut self, reason: &str) {
        *self.allowed.entry(reason.to_owned()).or_default() += 1;
    }

    /// Like [`Self::allow`], and keeps the evidence of the first findings.
    pub fn allow_with(&mut self, reason: &str, guarantee: &str, proof: impl FnOnce() -> Proof, at_ns: Option<u64>) {
        self.allow(reason);
        if self.allowed[reason] <= Self::KEPT as u64 {
            let finding = self.finding(guarantee, proof(), at_ns);
            self.allowed_findings.push(AllowedFinding { reason: reason.to_owned(), finding });
        }
    }

    fn finding(&self, guarantee: &str, Proof { subject, by, evidence, facts }: Proof, at_ns: Option<u64>) -> Violation {
        Violation { check: self.id.clone(), guarantee: guarantee.to_owned(), subject, by, evidence, at_ns, facts }
    }

    pub fn violate(&mut self, guarantee: &str, proof: impl Into<Proof>, at_ns: Option<u64>) {
        self.outcome = CheckOutcome::Violation;
        self.violations_in_all += 1;
        if self.violations.len() < Self::KEPT {
            self.violations.push(self.finding(guarantee, proof.into(), at_ns));
        }
    }

    /// Like [`Self::violate`], but also keeps a violation beyond the first ones. The caller limits their number.
    pub fn violate_and_keep(&mut self, guarantee: &str, proof: Proof, at_ns: Option<u64>) {
        self.outcome = CheckOutcome::Violation;
        self.violations_in_all += 1;
        self.violations.push(self.finding(guarantee, proof, at_ns));
    }

    /// The number of legal findings, for all reasons together.
    #[must_use]
    pub fn allowed_in_all(&self) -> u64 {
        self.allowed.values().sum()
    }
}
