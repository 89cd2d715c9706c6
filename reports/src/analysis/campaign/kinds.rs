//! Kinds of failure. A kind is a check with its symptom, without what differs between seeds.

use crate::analysis::RunReport;
use crate::analysis::failure;
use crate::analysis::failure::group_of;
use crate::text::{counted, wrapped};
use broker_types::{ErrorCode, TopicName};
use checker::{CheckInfo, Reason, Violation};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Comes before the name of a bug of Apache Kafka.
pub const KNOWN: &str = "known: ";

/// What a gate has decided about a kind, from the mildest to the worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Standing {
    Accepted,
    Old,
    Undecided,
    New,
}

impl Standing {
    #[must_use]
    pub fn is_tolerated(self) -> bool {
        self <= Standing::Old
    }

    pub fn word(self) -> &'static str {
        ["accepted", "old", "undecided", "new"][self as usize]
    }
}

/// How often a kind has shown in some runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Share {
    pub failed: u64,
    pub runs: u64,
}

/// One kind in one scenario, with the evidence for its standing.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Decision {
    pub standing: Standing,
    /// With the run that has found it.
    pub tested: Share,
    pub baseline: Share,
    /// What else has decided it, as a sentence; can be empty.
    pub note: String,
}

/// One kind in a campaign.
#[derive(Clone, Debug, Serialize)]
pub struct KindReport {
    pub kind: String,
    /// The number of the campaign's runs that had it.
    pub count: u64,
    /// That of the run which decides.
    #[serde(flatten)]
    pub decision: Decision,
    pub reproduce: String,
    /// For an old kind: its rate has risen by fewer percentage points than this, with a confidence of 95 %.
    pub excluded_increase: Option<u64>,
}

impl KindReport {
    pub fn evidence(&self) -> String {
        let Decision { tested, baseline, note, .. } = &self.decision;
        let [here, there] =
            [tested, baseline].map(|share| format!("{} of {}", share.failed, counted(share.runs, "seed")));
        let rates = if baseline.runs > 0 {
            format!("Its scenario has it with {here} here, and with {there} on the baseline. ")
        } else {
            String::new()
        };
        let excluded =
            self.excluded_increase.map(|points| format!("That excludes an increase by {points} percentage points. "));
        (rates + &excluded.unwrap_or_default() + note).trim_end().to_owned()
    }

    pub fn heading(&self) -> String {
        format!("{}  {} · {}", self.decision.standing.word().to_uppercase(), self.kind, counted(self.count, "run"))
    }

    pub(crate) fn text(&self) -> String {
        format!("{}\n{}\n      {}\n", self.heading(), wrapped(&self.evidence(), 6), self.reproduce)
    }
}

/// The most kinds that a terminal describes.
const DESCRIBED: usize = 5;

pub fn text(kinds: &[KindReport]) -> String {
    let described = kinds.iter().take(DESCRIBED).map(KindReport::text);
    described.chain(kinds.iter().skip(DESCRIBED).map(|kind| kind.heading() + "\n")).collect()
}

fn is_kafkas(topic: &str) -> bool {
    topic == TopicName::METADATA || topic == TopicName::REMOTE_METADATA || TopicName::from(topic).is_internal()
}

pub(crate) fn is_in_capitals(word: &str) -> bool {
    word.contains('_') && word.chars().all(|letter| letter.is_ascii_uppercase() || letter == '_')
}

pub(crate) fn is_error(word: &str) -> bool {
    is_in_capitals(word) && (-1..=i16::from(u8::MAX)).filter_map(ErrorCode::from_code).any(|error| error.name() == word)
}

/// The sort of log, the errors, and the rule that would allow it.
fn symptom(report: &RunReport, violation: &Violation) -> String {
    let facts = &violation.facts;
    let place = violation.subject.as_ref().map(|subject| match (facts.subject_kind, subject.log.rsplit_once('-')) {
        (Some(kind), _) => format!("of a {}", kind.noun()),
        (None, Some((topic, _))) if is_kafkas(topic) => format!("in {topic}"),
        (None, _) => "in a topic".to_owned(),
    });

    // A tested program prints the names of errors, but also those of its topics and groups.
    let run = &report.run;
    let names = run.topics.values().chain(run.coordinated.keys().map(|(_, name)| name));
    let names: BTreeSet<&str> = names.flat_map(|name| name.split(['-', '.'])).collect();
    let is_separator = |letter: char| !letter.is_ascii_alphanumeric() && letter != '_';
    let printed = facts.quoted.iter().flat_map(|line| line.split(is_separator)).filter(|word| !names.contains(word));
    let errors: BTreeSet<&str> =
        printed.chain(facts.errors.iter().map(String::as_str)).filter(|word| is_error(word)).collect();

    let parts = place
        .into_iter()
        .chain(errors.into_iter().map(str::to_owned))
        .chain(Reason::of(violation).map(|reason| reason.to_string()));
    parts.collect::<Vec<_>>().join(", ")
}

/// The ledger traces all violations with one documented reason to the same cause. The first one and the first loss stand for them.
fn is_only_effect(report: &RunReport, violation: &Violation) -> bool {
    let Some(reason) = Reason::of(violation) else { return false };
    let all: Vec<&Violation> = report.violations.iter().filter(|other| Reason::of(other) == Some(reason)).collect();
    let is_loss = |other: &&Violation| CheckInfo::find(&other.check).is_some_and(|check| check.is_loss);
    let losses = all.iter().copied().filter(is_loss).collect();
    [losses, all].into_iter().filter_map(failure::first_of).all(|first| first != violation)
}

/// Each violation with its kind, and whether that name points to one cause in any scenario.
fn classified(report: &RunReport) -> impl DoubleEndedIterator<Item = (&Violation, String, bool)> {
    let known = report.run.kafka.as_ref().map(|kafka| &kafka.known_violations[..]).unwrap_or_default();
    let counted = report.violations.iter().enumerate().filter(|(_, violation)| !is_only_effect(report, violation));
    counted.map(|(index, violation)| {
        let check = &violation.check;
        match (known.get(index).and_then(Option::as_ref), group_of(violation)) {
            (Some(bug), _) => (violation, format!("{KNOWN}{bug}"), true),
            (None, Some(group)) => (violation, format!("{check}: {group}"), violation.facts.code_location.is_some()),
            (None, None) => {
                let kind = format!("{check}: {}", symptom(report, violation));
                (violation, kind.trim_end_matches([':', ' ']).to_owned(), false)
            }
        }
    })
}

/// The kinds of a run's violations, and whether the name of each points to one cause in any scenario.
///
/// One cause fails many checks. Each of them counts, because a tolerated failure could otherwise hide another cause.
#[must_use]
pub fn kinds_of(report: &RunReport) -> BTreeMap<String, bool> {
    classified(report).map(|(_, kind, is_general)| (kind, is_general)).collect()
}

/// The first line of evidence for each of those kinds.
#[must_use]
pub fn examples_of(report: &RunReport) -> BTreeMap<String, String> {
    let line = |violation: &Violation| format!("{:.300}", violation.evidence.first().unwrap_or(&violation.guarantee));
    classified(report).rev().map(|(violation, kind, _)| (kind, line(violation))).collect()
}
