//! The verdict on a build, as text, JSON and a page.

use crate::campaign::page::{cells, guarantees, heads, page};
use crate::known_bugs::{self, KnownBugs};
use broker_types::Mark;
use maud::html;
use reports::Note;
use reports::campaign::CampaignReport;
use reports::campaign::kinds;
use reports::changes::Changes;
use reports::text::{counted, number, wrapped};
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

/// The result of `trial verify`.
#[derive(Clone, Debug)]
pub struct Verification {
    /// `pass`, `inconclusive`, `violation`, `non-deterministic` or `crash`.
    pub verdict: &'static str,
    /// The commit and the hash of the program.
    pub build: String,
    pub parts: Vec<PartReport>,
    /// The runs of all parts together.
    pub campaign: CampaignReport,
    /// Of a patch, or since a baseline.
    pub changes: Option<Changes>,
    /// Empty for our broker.
    pub known_bugs: KnownBugs,
    pub scope: Scope,
}

/// What a verdict is about.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Scope {
    Build,
    /// A build of Apache Kafka, for which the suite is small.
    ApacheKafka,
    /// A broker that a file describes, of which only the responses are checked.
    OtherBroker,
    /// Only a merge gives the verdict on the build.
    Shard,
    /// A build with the code of its baseline, which needs no run.
    Unchanged,
}

/// The guarantees that the text of a pass names.
const NAMED: [(&str, &str); 8] = [
    ("lost-write", "an acknowledged record is kept"),
    ("duplicate", "no record is written twice"),
    ("nonmonotonic-send", "a producer's records keep their order"),
    ("log-matching", "replicas have the same records"),
    ("clean-election", "only a safe replica is elected"),
    ("linearizable-offset", "committed offsets are linearizable"),
    ("torn-transaction", "a transaction is atomic"),
    ("transform-once", "a record is processed exactly once"),
];

/// One of the campaigns of a verification.
#[derive(Clone, Debug, Serialize)]
pub struct PartReport {
    pub name: &'static str,
    pub verdict: &'static str,
    pub runs: u64,
    /// The fewest runs for a pass.
    pub needed: u64,
    pub failed: u64,
}

impl Verification {
    /// The verdict and its meaning, in one line.
    #[must_use]
    pub fn headline(&self) -> String {
        let answer = match self.verdict {
            "pass" if self.scope == Scope::Unchanged => "The bytecode is that of the baseline, so nothing can be new.",
            "pass" if self.scope == Scope::Shard => {
                "This shard has found nothing. `merge` gives the verdict on the build."
            }
            // The set for Apache Kafka is small, and misses many harmful changes.
            "pass" if self.changes.is_some() => {
                "Any failure is old or accepted. These runs cannot show that the change is safe."
            }
            "pass" if self.scope == Scope::ApacheKafka => {
                "No new failure appeared in these scenarios. Known bugs do not count."
            }
            "pass" if !self.campaign.kinds.is_empty() => {
                "Each failure is old or accepted, and there is enough evidence."
            }
            "pass" if self.scope == Scope::OtherBroker => {
                "No client saw a violation under the faults that this broker promises to survive."
            }
            "pass" => "This build can be released: no run failed, and there is enough evidence.",
            "inconclusive" => "There is too little evidence to release this build.",
            "violation"
                if self.campaign.failures.is_empty() && known_bugs::returns(&self.known_bugs).next().is_some() =>
            {
                "Do not release this build: a known bug has returned."
            }
            "violation" => "Do not release this build: it violates a guarantee.",
            "crash" => "Do not release this build: a run crashed or hung.",
            _ => "Do not release this build: its runs cannot be repeated.",
        };
        format!("{} · {answer}", self.verdict.to_uppercase())
    }

    fn marks_never_reached(&self) -> Vec<&'static str> {
        Mark::ALL.iter().map(|mark| mark.name()).filter(|name| !self.campaign.marks.contains_key(*name)).collect()
    }

    fn changes(&self) -> Option<String> {
        let changes = self.changes.as_ref()?;
        (self.scope != Scope::Unchanged).then(|| changes.sentence("The runs"))
    }

    #[must_use]
    pub fn text(&self) -> String {
        let campaign = &self.campaign;
        let mut text = wrapped(&format!("Build {}", self.build), 0) + "\n";
        for PartReport { name, verdict, runs, needed, failed } in &self.parts {
            if runs + needed > 0 {
                let runs = counted(*runs, "run");
                let _ = writeln!(text, "  {name:<12} {verdict:<13} {runs} ({needed} needed), {failed} failed");
            }
        }

        if campaign.failures.is_empty() && campaign.runs > 0 {
            text += &self.held();
            text.extend(self.limits().iter().map(|line| wrapped(line, 0) + "\n"));
        }
        text.extend(campaign.remarks.iter().map(|line| wrapped(line, 0) + "\n"));
        text += &kinds::text(&campaign.kinds);
        text += &known_bugs::text(&self.known_bugs);

        // People read the end of a CI log.
        let _ = writeln!(text, "\n{}", self.headline());
        text.extend(self.changes().iter().map(|line| wrapped(line, 2) + "\n"));
        text.extend(known_bugs::returns(&self.known_bugs).map(|line| format!("  {line}\n")));
        text + &super::campaign::ending(campaign)
    }

    fn held(&self) -> String {
        let cases_of = |listed: &checker::Requirement| match listed.status {
            checker::Status::Held { cases } => Some((checker::CheckInfo::find(&listed.name)?.id, cases)),
            _ => None,
        };
        let guarantees =
            self.campaign.requirements.iter().filter(|listed| listed.kind == checker::RequirementKind::Guarantee);
        let held: BTreeMap<&str, u64> = guarantees.filter_map(cases_of).collect();
        let [all, cases] =
            [(held.len() as u64, "guarantee"), (held.values().sum(), "case")].map(|(count, noun)| counted(count, noun));
        let line = |(check, phrase): &(&str, &str)| Some(format!("  {:>11}  {phrase}\n", number(*held.get(check)?)));
        format!("{all} held, in {cases}. Among them:\n{}", NAMED.iter().filter_map(line).collect::<String>())
    }

    /// What a pass does not cover. The page has the details.
    fn limits(&self) -> Vec<String> {
        let campaign = &self.campaign;
        let off: BTreeSet<&str> = campaign.turned_off.keys().map(|(_, check)| check.as_str()).collect();
        let never = off.iter().copied().filter(|check| !campaign.cases.contains_key(*check));
        let never = reports::coverage_names(never.collect(), &|_| true);
        let prominent = campaign.notes.iter().filter(|note| !note.is_detail());

        let allowed = counted(campaign.passed_with_findings, "run");
        let lines = [
            (!never.is_empty()).then(|| format!("Never checked: {}.", never.join(", "))),
            campaign.not_judged.summary(),
            (campaign.passed_with_findings > 0)
                .then(|| format!("{allowed} had findings that Kafka documents for their settings and faults.")),
        ];
        lines.into_iter().flatten().chain(prominent.map(Note::line)).collect()
    }

    /// `campaign` has the runs of all parts, in the format of `trial explore`.
    #[must_use]
    pub fn json(&self, campaign: &Value) -> Value {
        json!({
            "schema": "kafka-trial/verify/v1",
            "verdict": self.verdict,
            "build": self.build,
            "parts": self.parts,
            "gaps": self.campaign.gaps,
            "requirements": self.campaign.requirements(),
            "guarantees": guarantees(&self.campaign),
            "faults_without_effect": self.campaign.faults_without_effect(),
            "marks_never_reached": self.marks_never_reached(),
            "known_bugs": known_bugs::json(&self.known_bugs),
            "campaign": campaign,
        })
    }

    #[must_use]
    pub fn page(&self) -> String {
        let class = |verdict| if matches!(verdict, "pass" | "inconclusive") { verdict } else { "failure" };
        let parts = html! {
            section.(class(self.verdict)) {
                h2 { (self.headline()) }
                @if let Some(changes) = self.changes() { p { (changes) } }
                p { "Build " code { (self.build) } }
            }
            table {
                (heads(&["part", "verdict", "runs", "needed", "failed"]))
                @for part in &self.parts {
                    tr.(class(part.verdict)) {
                        td { (part.name) } td { (part.verdict) } (cells(&[part.runs, part.needed, part.failed]))
                    }
                }
            }
            (known_bugs::table(&self.known_bugs))
        };
        page("Can we release this build?", self.verdict, Some(parts), &self.campaign)
    }
}
