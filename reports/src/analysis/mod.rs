//! What a run means: its verdict, its timeline, and its impact on clients with the recorded causes.

pub mod campaign;
mod changes;
pub(crate) mod failure;
mod guests;
pub(crate) mod harms;
pub mod impact;
mod kafka;
pub(crate) mod states;
pub(crate) mod summary;
pub(crate) mod timeline;
pub(crate) mod verdict;

pub use guests::listed;

use crate::model::RunRecord;
use crate::model::signals::Signals;
use crate::text::{counted, number};
use broker_types::lean::LeanMap;
use checker::{AllowedFinding, CheckOutcome, CheckResult, Verdict, Violation};
use impact::Impact;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use verdict::notes::Note;
use verdict::slow::Slow;
use verdict::waivers::Waiver;

/// The check of the limits on the impact.
pub const AT_MOST: &str = "at-most";

/// A finished run. Two runs of the same build and seed have equal reports.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RunReport {
    pub scenario: String,
    /// The question that the scenario asks.
    pub question: String,
    /// The answer that a pass gives: `Yes`, `No` or a sentence. Empty if the scenario has none.
    pub answer: String,
    pub seed: u64,
    pub verdict: Verdict,
    /// The verdict that the scenario expects.
    pub expected: Verdict,
    /// Why the verdict is not a pass.
    pub reasons: Vec<String>,
    /// The hash of the whole trace.
    pub fingerprint: u128,
    /// The commit of the build that ran it, or `unknown`. `None` if the program did not set one.
    pub commit: Option<String>,
    /// The number of events in the trace.
    pub events: u64,
    /// The simulated duration of the run, boot included, in milliseconds.
    pub simulated_ms: u64,
    /// How often each mark was reached.
    pub marks: BTreeMap<String, u64>,
    /// What it has reached, for a campaign. The folder of a run does not store them.
    #[serde(skip)]
    pub signals: Signals,
    #[serde(alias = "timeline")]
    pub run: RunRecord,
    #[serde(default)]
    pub notes: Notes,
    /// See [`RunReport::impact`].
    pub impact: Option<Impact>,
    /// Checks in order of their names.
    pub checks: Vec<CheckLine>,
    pub violations: Vec<Violation>,
    /// The id of the planted bug, if there was one.
    pub bug: Option<String>,
    /// Whether the failure is known, in a sentence. Empty if nothing was violated.
    pub known: String,
    /// The command that runs this again.
    pub reproduce: String,
}

/// What the runner has concluded about a run, besides the results of the checks.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Notes {
    /// Sentences about outside clients and their command.
    pub application: Vec<String>,
    /// The sentences of `application` that a summary of a failure must not leave out.
    pub caveats: Vec<String>,
    /// The kinds of fault that had an effect while an application had unfinished work. Only campaigns keep them.
    #[serde(skip)]
    pub met_work: Option<Vec<String>>,
    /// Further lines of the timeline: the subject of a lesson.
    pub remarks: Vec<Remark>,
    /// Sorted. Empty in the runs of releases up to 0.3.0.
    #[serde(rename = "assumptions")]
    pub listed: Vec<Note>,
    /// The requirements that the user accepts as not checked.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub waivers: Vec<Waiver>,
    /// What the run had to establish besides the checks of the cluster. [`RunReport::requirements`] has the whole list.
    /// Empty in the runs of releases up to 0.4.0.
    pub requirements: checker::Requirements,
    /// Why the run would be inconclusive without its violations.
    pub gaps: Vec<String>,
    /// What has needed `overtime`, and the longest stall of an application.
    pub slow: Vec<Slow>,
    /// Our broker has broken one of its invariants while it served an application.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_bug_of_trial: bool,
    /// The command that replays the run from its folder. `None` until the run has a folder.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replay: Option<Replay>,
    /// What the run has waited for after its faults, in order, and for how long.
    #[serde(skip)]
    pub last_waits: Vec<(&'static str, Duration)>,
}

/// The command `trial replay` around the path of a run's folder, which can be moved.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Replay {
    pub before: String,
    /// Starts with a space, unless it is empty.
    pub after: String,
    /// The command names the user's own files, so it has to run in the folder of the user's project.
    pub needs_project: bool,
}

impl Notes {
    pub fn list(&mut self, note: Note) {
        if let Err(index) = self.listed.binary_search(&note) {
            self.listed.insert(index, note);
        }
    }
}

/// A line that every timeline of its run has.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Remark {
    pub at: Duration,
    pub text: String,
    /// The rule of Kafka behind it.
    pub why: String,
}

/// The result of one check.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckLine {
    pub id: String,
    pub outcome: CheckOutcome,
    /// How many cases it examined.
    pub opportunities: u64,
    /// Findings that Kafka documents as possible in this configuration, counted by reason.
    pub allowed: BTreeMap<String, u64>,
    /// The number of violations, those without evidence included.
    pub violations: u64,
    /// The first allowed findings of each reason, with their evidence.
    pub allowed_findings: Vec<AllowedFinding>,
    /// Why the check could not fail in this run; `None` if it was on.
    pub turned_off: Option<String>,
    /// The cases that it did not judge, by reason. They are not among the opportunities.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub not_judged: BTreeMap<String, u64>,
    /// The longest recovery that missed no deadline, if this check has deadlines for recoveries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub longest_recovery: Option<checker::RecoveryTime>,
}

/// How a check counts in a summary.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Standing {
    Failed,
    Passed,
    Allowed,
    NotJudged,
    Undecided,
    Off,
    Idle,
}

impl CheckLine {
    pub(crate) fn standing(&self) -> Standing {
        match self.outcome {
            CheckOutcome::Violation => Standing::Failed,
            CheckOutcome::Unknown => Standing::Undecided,
            _ if !self.allowed.is_empty() => Standing::Allowed,
            _ if self.turned_off.is_some() => Standing::Off,
            CheckOutcome::Pass => Standing::Passed,
            CheckOutcome::Vacuous if !self.not_judged.is_empty() => Standing::NotJudged,
            CheckOutcome::Vacuous => Standing::Idle,
        }
    }
}

/// `62 checks passed, 3 had allowed findings, 2 turned off, 38 had nothing to check`
pub(crate) fn tally(checks: &[CheckLine]) -> String {
    let mut counts: LeanMap<Standing, u64> = LeanMap::new();
    for check in checks {
        *counts.entry(check.standing()).or_default() += 1;
    }
    let parts = counts.into_iter().enumerate().map(|(index, (standing, count))| {
        let what = match standing {
            Standing::Failed => "failed",
            Standing::Passed => "passed",
            Standing::Allowed => "had allowed findings",
            Standing::NotJudged => "not checked",
            Standing::Undecided => "not decided",
            Standing::Off => "turned off",
            Standing::Idle => "had nothing to check",
        };
        format!("{} {what}", if index == 0 { counted(count, "check") } else { number(count) })
    });
    parts.collect::<Vec<_>>().join(", ")
}

impl From<&CheckResult> for CheckLine {
    fn from(result: &CheckResult) -> Self {
        CheckLine {
            id: result.id.clone(),
            outcome: result.outcome,
            opportunities: result.opportunities,
            allowed: result.allowed.clone(),
            violations: result.violations_in_all,
            allowed_findings: result.allowed_findings.clone(),
            turned_off: None,
            not_judged: result.not_judged.clone(),
            longest_recovery: result.longest_recovery,
        }
    }
}

impl RunReport {
    /// Whether a part of the run or of its checks is missing.
    #[must_use]
    pub fn is_cut_short(&self) -> bool {
        self.run.context.incomplete.is_some()
            || self.run.boot_failed
            || self.checks.iter().any(|check| check.not_judged.contains_key(checker::WORK_LIMIT))
    }

    /// The scenario, and the broker if that is not ours.
    pub(crate) fn title(&self) -> String {
        let broker = self.run.kafka.as_ref().map(|kafka| {
            let patched = if kafka.patched_classes > 0 { "a patched " } else { "" };
            match (kafka.reached_version(), &kafka.upgrade_to) {
                (Some(newer), _) => format!(" on Apache Kafka {} and {patched}{newer}", kafka.version),
                (None, Some(_)) => format!(" on Apache Kafka {}", kafka.version),
                (None, None) => format!(" on {patched}Apache Kafka {}", kafka.version),
            }
        });
        let broker = broker.or(self.run.system.as_ref().map(|file| format!(" on {file}")));
        format!("{}{}", self.scenario, broker.unwrap_or_default())
    }

    /// The seed as 16 hex digits.
    #[must_use]
    pub fn seed_text(&self) -> String {
        format!("{:016x}", self.seed)
    }

    /// The exit code of `trial run`: 0 if the verdict is the expected one.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        self.requirements().exit_code()
    }
}
