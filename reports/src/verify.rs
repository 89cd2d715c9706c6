//! The verdict on a build, as text, JSON and a page.

use crate::CampaignReport;
use crate::campaign_page::{cells, guarantees, heads, page};
use crate::text::{counted, wrapped};
use broker_types::Mark;
use maud::html;
use serde::Serialize;
use serde_json::{Value, json};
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
}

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
            "pass" if !self.campaign.kinds.is_empty() => {
                "Each failure is old or accepted, and there is enough evidence."
            }
            "pass" => "This build can be released: no run failed, and there is enough evidence.",
            "inconclusive" => "There is too little evidence to release this build.",
            "violation" => "Do not release this build: it violates a guarantee.",
            "crash" => "Do not release this build: a run crashed or hung.",
            _ => "Do not release this build: its runs cannot be repeated.",
        };
        format!("{} · {answer}", self.verdict.to_uppercase())
    }

    fn marks_never_reached(&self) -> Vec<&'static str> {
        Mark::ALL.iter().map(|mark| mark.name()).filter(|name| !self.campaign.marks.contains_key(*name)).collect()
    }

    #[must_use]
    pub fn text(&self) -> String {
        let mut text = format!("{}\n  build        {}\n", self.headline(), self.build);
        for PartReport { name, verdict, runs, needed, failed } in &self.parts {
            let _ = writeln!(
                text,
                "  {name:<12} {verdict:<13} {} ({needed} needed), {failed} failed",
                counted(*runs, "run")
            );
        }
        // The tables of the swarm are left to the page.
        text.push_str(&crate::campaign::text(&CampaignReport { drawn: 0, ..self.campaign.clone() }));
        let faults = ("Faults that never took effect", self.campaign.faults_without_effect());
        for (what, names) in [faults, ("Marks that no run reached", self.marks_never_reached())] {
            if !names.is_empty() {
                let _ = writeln!(text, "{}", wrapped(&format!("{what}: {}.", names.join(", ")), 0));
            }
        }
        text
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
            "guarantees": guarantees(&self.campaign),
            "faults_without_effect": self.campaign.faults_without_effect(),
            "marks_never_reached": self.marks_never_reached(),
            "campaign": campaign,
        })
    }

    #[must_use]
    pub fn page(&self) -> String {
        let class = |verdict| if matches!(verdict, "pass" | "inconclusive") { verdict } else { "failure" };
        let parts = html! {
            section.(class(self.verdict)) { h2 { (self.headline()) } p { "Build " code { (self.build) } } }
            table {
                (heads(&["part", "verdict", "runs", "needed", "failed"]))
                @for part in &self.parts {
                    tr.(class(part.verdict)) {
                        td { (part.name) } td { (part.verdict) } (cells(&[part.runs, part.needed, part.failed]))
                    }
                }
            }
        };
        page("Can we release this build?", self.verdict, Some(parts), &self.campaign)
    }
}
