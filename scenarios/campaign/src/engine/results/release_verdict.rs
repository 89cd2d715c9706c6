//! The verdict on the runs of a verification. A failure needs no minimum of evidence, but a pass does.

use super::summary::is_final;
use crate::engine::Summary;
use crate::plan::{Demands, Identity, Part};
use crate::record::Record;
use checker::Requirement;
use checker::RequirementKind::{Coverage, Determinism, Guarantee, Runs};
use reports::campaign::known_bugs::KnownBugRuns;
use reports::changes::Changes;
use reports::text::counted;
use reports::{CampaignReport, verdict_word};
use reports_tools::verify::{PartReport, Scope, Verification};
use std::collections::BTreeMap;

/// The sum of the runs of each part.
pub struct Parts {
    demands: Demands,
    summaries: [Summary; 4],
    /// By the name of their scenario.
    known_bugs: BTreeMap<String, KnownBugRuns>,
    /// Why no run of this build can be repeated.
    pub leaks: Vec<String>,
}

impl Parts {
    pub fn new(mut demands: Demands) -> Self {
        if demands.is_unchanged {
            demands.runs.clear();
        }
        Parts { demands, summaries: Default::default(), known_bugs: BTreeMap::new(), leaks: Vec::new() }
    }

    pub fn add(&mut self, record: &Record) {
        if let Some(runs) = &record.known_bug {
            self.known_bugs.insert(record.scenario.clone(), runs.clone());
        } else if let Some(summary) = self.summaries.get_mut(self.demands.part_of(record.k) as usize) {
            summary.add(record);
        }
    }

    fn of_leaks(&self) -> impl Iterator<Item = Requirement> {
        self.leaks.iter().map(|leak| Determinism.violated(CampaignReport::SELF_TESTS, leak))
    }

    /// Also returns whether the part has its runs. Fresh draws do not make up for runs of the set.
    fn report(&self, part: Part, shard: (u64, u64)) -> (PartReport, Requirement) {
        let summary = &self.summaries[part as usize];
        let own = self.demands.runs_of(part, shard);
        let needed = own.clone().count() as u64;
        let done = own.filter(|k| summary.finished.contains(k)).count() as u64;

        let name = part.name();
        let runs = match done == needed {
            true => Runs.held(name, done),
            false => Runs.missing(name, &format!("Too few runs in the {name} part: {done} of {needed}.")),
        };
        let mut requirements = summary.requirements();
        requirements.add(runs.clone());
        if part == Part::Determinism {
            requirements.extend(self.of_leaks());
        }

        let verdict = verdict_word(requirements.exit_code());
        let failed = summary.failures.values().map(|failure| failure.count).sum();
        (PartReport { name, verdict, runs: summary.runs(), needed, failed }, runs)
    }

    fn of_changes(&self, changes: Option<&Changes>) -> Option<Requirement> {
        const NAME: &str = "changed-code";
        let gap = match changes {
            Some(changes) if changes.is_untested() => "None of the changed code has run.",
            Some(changes) if !self.demands.needs_all_changes || !changes.places.is_empty() && changes.has_all_run() => {
                return Some(Coverage.held(NAME, changes.numbers().count() as u64));
            }
            Some(changes) if !changes.places.is_empty() => "--all-changes needs each changed line and branch to run.",
            None if !self.demands.needs_all_changes => return None,
            _ => "--all-changes needs changed lines, but none were watched.",
        };
        Some(Coverage.missing(NAME, gap))
    }

    /// `summary` has the runs of all parts, and `campaign` is its report.
    pub fn verdict(&self, plan: &Identity, summary: &Summary, mut campaign: CampaignReport) -> Verification {
        let (parts, runs): (Vec<_>, Vec<_>) =
            Part::COUNTED.map(|part| self.report(part, plan.shard)).into_iter().unzip();
        let changes = summary.changes(plan);
        let scope = match plan.shard.1 {
            _ if self.demands.is_unchanged => Scope::Unchanged,
            1 if self.demands.is_apache_kafka => Scope::ApacheKafka,
            1 if self.demands.untested.is_some() => Scope::OtherBroker,
            1 => Scope::Build,
            _ => Scope::Shard,
        };

        if self.demands.left_out > 0 {
            let reason = format!("This broker cannot run {} of the set.", counted(self.demands.left_out, "scenario"));
            campaign.require([Runs.skipped("scenarios", &reason)]);
        }
        let untested = self.demands.untested.iter().flatten();
        campaign.require(untested.map(|what| Coverage.skipped(what, &format!("Not tested: {what}."))));
        campaign.require(self.of_leaks());
        campaign.require(self.demands.is_unchanged.then(|| Coverage.held("same-bytecode", 1)));

        let returned = self.known_bugs.values().filter(|runs| runs.has_returned);
        campaign.require(returned.map(|runs| Guarantee.violated(&runs.bug, "This known bug has returned.")));
        let lacking = self.demands.runs_of(Part::KnownBugs, plan.shard).filter(|k| !summary.finished.contains(k));
        let lacking = lacking.count() as u64;
        if lacking > 0 && !is_final(campaign.exit_code()) {
            let reason = format!("The runs ended before {} of known bugs.", counted(lacking, "scenario"));
            campaign.require([Runs.missing("known-bugs", &reason)]);
        }

        // A new failure ends the runs, so what they then lack is no news.
        if !is_final(campaign.exit_code()) {
            let has_time_limit = plan.runs.is_none();
            if has_time_limit && (lacking > 0 || runs.iter().any(|runs| !runs.has_held())) {
                campaign.remarks.push("A pass needs the whole suite. Raise --time, or remove it.".to_owned());
            }
            campaign.require(runs.into_iter().chain(summary.requirements_of_plan(plan)));
            if matches!(scope, Scope::Build | Scope::ApacheKafka | Scope::OtherBroker) {
                campaign.require(self.of_changes(changes.as_ref()));
                self.add_idle_checks(plan, summary, &mut campaign);
            }
        }
        let verdict = verdict_word(campaign.exit_code());
        let known_bugs = self.known_bugs.clone();
        Verification { verdict, build: self.demands.build.clone(), parts, campaign, changes, known_bugs, scope }
    }

    fn add_idle_checks(&self, plan: &Identity, summary: &Summary, campaign: &mut CampaignReport) {
        let checks = self.demands.checks.iter().map(String::as_str);
        let idle: Vec<&str> = checks.filter(|check| !summary.has_case(check)).collect();
        if plan.kafka.is_empty() {
            campaign.require_cases(&idle);
        } else if !idle.is_empty() {
            // The few runs on Apache Kafka cannot reach each check, so the report only names the others.
            campaign.remarks.push(reports::guarantees_without_case(&idle));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two runs are needed. The patch has one method with a line and both sides of a condition.
    fn code(runs: &[u64], check: &str, executed: usize, demands: Demands) -> u8 {
        let places = [0, 1, 1].map(|condition| serde_json::json!({ "file": "A", "line": 1, "condition": condition }));
        let plan = serde_json::json!({
            "campaign": 0, "shard": [0, 1], "scenarios": [], "changed_methods": ["k.A.a()"], "changed_places": places,
        });
        let checks = vec!["lost-write".to_owned()];
        let mut parts = Parts::new(Demands { runs: vec![Part::Swarm; 2], checks, ..demands });
        let mut summary = Summary::default();
        for &k in runs {
            let cases = [(check.to_owned(), 1)].into();
            let record = Record { k, cases, executed: (0..executed).collect(), ..Record::default() };
            parts.add(&record);
            summary.add(&record);
        }
        let report = summary.report(&Default::default(), false);
        parts.verdict(&serde_json::from_value(plan).unwrap(), &summary, report).campaign.exit_code()
    }

    #[test]
    fn a_pass_needs_each_run_of_the_set_and_a_case_for_each_guarantee() {
        assert_eq!(code(&[0, 1], "lost-write", 4, Demands::default()), 0);
        assert_eq!(code(&[0, 2, 3], "lost-write", 4, Demands::default()), 11);
        assert_eq!(code(&[0, 1], "duplicate", 4, Demands::default()), 11);
    }

    #[test]
    fn a_pass_needs_a_changed_line_to_run_or_on_demand_all_branches() {
        for is_apache_kafka in [false, true] {
            let demands = |needs_all_changes| Demands { needs_all_changes, is_apache_kafka, ..Demands::default() };
            let codes = |needs_all| [1, 3, 4].map(|executed| code(&[0, 1], "lost-write", executed, demands(needs_all)));
            assert_eq!([false, true].map(codes), [[11, 0, 0], [11, 11, 0]]);
        }
    }

    #[test]
    fn a_pass_needs_the_runs_that_could_show_a_returned_bug() {
        let mut parts = Parts::new(Demands { runs: vec![Part::Catalog, Part::KnownBugs], ..Demands::default() });
        let mut summary = Summary::default();
        let record = Record { cases: [("lost-write".to_owned(), 1)].into(), ..Record::default() };
        parts.add(&record);
        summary.add(&record);

        let plan = serde_json::json!({ "campaign": 0, "shard": [0, 1], "scenarios": [] });
        let report = summary.report(&Default::default(), false);
        let verification = parts.verdict(&serde_json::from_value(plan).unwrap(), &summary, report);
        assert_eq!(verification.campaign.exit_code(), 11);
        let text = verification.text();
        assert!(text.contains("before 1 scenario of known bugs") && text.contains("Raise --time"), "{text}");
    }

    #[test]
    fn a_known_bug_fails_the_build_only_if_it_has_returned() {
        let verification = |has_returned| {
            let mut parts = Parts::new(Demands { runs: vec![Part::Catalog, Part::KnownBugs], ..Demands::default() });
            let mut summary = Summary::default();
            let tested = reports::kinds::Share { failed: 6, runs: 6 };
            let runs = KnownBugRuns { bug: "old-loss".to_owned(), tested, has_returned, ..KnownBugRuns::default() };
            let cases = [("lost-write".to_owned(), 1)].into();
            for record in
                [Record { cases, ..Record::default() }, Record { k: 1, known_bug: Some(runs), ..Record::default() }]
            {
                parts.add(&record);
                summary.add(&record);
            }
            let plan = serde_json::json!({ "campaign": 0, "shard": [0, 1], "scenarios": [] });
            parts.verdict(&serde_json::from_value(plan).unwrap(), &summary, summary.report(&Default::default(), false))
        };
        let [old, returned] = [false, true].map(verification);
        assert_eq!([&old, &returned].map(|verification| verification.campaign.exit_code()), [0, 10]);
        assert!(old.campaign.runs == 1 && old.text().contains("  present   old-loss\n"), "{}", old.text());
        assert!(returned.text().contains("old-loss showed in 6 of 6 runs"), "{}", returned.text());
    }
}
