//! The verdict on the runs of a verification. A failure needs no minimum of evidence, but a pass does.

use crate::explore::{Demands, Identity, Part, Record, Summary};
use reports::CampaignReport;
use reports::changes::Changes;
use reports::text::counted;
use reports::verify::{PartReport, Scope, Verification};

const INCONCLUSIVE: u8 = 11;
const NOT_DETERMINISTIC: u8 = 12;
/// A sentence names at most this many checks.
const NAMED: usize = 10;

/// The sum of the runs of each part.
pub struct Parts {
    demands: Demands,
    summaries: [Summary; 4],
    /// Why no run of this build can be repeated.
    pub leaks: Vec<String>,
}

fn exit_code(summary: &Summary, is_enough: bool) -> u8 {
    match summary.exit_code() {
        0 | 4 if is_enough => 0,
        0 | 4 => INCONCLUSIVE,
        code => code,
    }
}

fn word(code: u8) -> &'static str {
    match code {
        0 => "pass",
        10 => "violation",
        INCONCLUSIVE => "inconclusive",
        NOT_DETERMINISTIC => "non-deterministic",
        _ => "crash",
    }
}

impl Parts {
    pub fn new(mut demands: Demands) -> Self {
        if demands.is_unchanged {
            demands.runs.clear();
        }
        Parts { demands, summaries: Default::default(), leaks: Vec::new() }
    }

    pub fn add(&mut self, record: &Record) {
        self.summaries[self.demands.part_of(record.k) as usize].add(record);
    }

    /// Also returns what the part lacks. Fresh draws do not make up for runs of the set.
    fn report(&self, part: Part, (shard, of): (u64, u64)) -> (PartReport, Option<String>) {
        let summary = &self.summaries[part as usize];
        let own = (0..self.demands.runs.len() as u64).filter(|k| k % of == shard && self.demands.part_of(*k) == part);
        let needed = own.clone().count() as u64;
        let done = own.filter(|k| summary.finished.contains(k)).count() as u64;

        let has_leaks = part == Part::Determinism && !self.leaks.is_empty();
        let verdict = word(if has_leaks { NOT_DETERMINISTIC } else { exit_code(summary, done == needed) });
        let failed = summary.failures.values().map(|failure| failure.count).sum();
        let gap = (done < needed).then(|| format!("Too few runs in the {} part: {done} of {needed}.", part.name()));
        (PartReport { name: part.name(), verdict, runs: summary.runs, needed, failed }, gap)
    }

    fn idle_checks(&self, summary: &Summary) -> Option<String> {
        let mut idle = self.demands.checks.clone();
        idle.retain(|check| !summary.cases.contains_key(check));
        let names = if idle.len() <= NAMED { format!(": {}", idle.join(", ")) } else { String::new() };
        (!idle.is_empty()).then(|| format!("{} had no case to check{names}.", counted(idle.len() as u64, "guarantee")))
    }

    fn untested(&self, changes: Option<&Changes>) -> Option<&'static str> {
        match changes {
            Some(changes) if changes.is_untested() => Some("None of the changed code has run."),
            _ if !self.demands.needs_all_changes => None,
            Some(changes) if !changes.places.is_empty() => {
                (!changes.has_all_run()).then_some("--all-changes needs each changed line and branch to run.")
            }
            _ => Some("--all-changes needs changed lines, but none were watched."),
        }
    }

    /// `summary` has the runs of all parts. Also returns the exit code.
    pub fn verdict(&self, plan: &Identity, summary: &Summary, mut campaign: CampaignReport) -> (Verification, u8) {
        let (parts, gaps): (Vec<_>, Vec<_>) = Part::ALL.map(|part| self.report(part, plan.shard)).into_iter().unzip();
        let changes = summary.changes(plan);
        let scope = match plan.shard.1 {
            _ if self.demands.is_unchanged => Scope::Unchanged,
            1 => Scope::Build,
            _ => Scope::Shard,
        };

        if self.demands.left_out > 0 {
            campaign
                .remarks
                .push(format!("This broker cannot run {} of the set.", counted(self.demands.left_out, "scenario")));
        }

        // A new failure ends the runs, so what they then lack is no news.
        if exit_code(summary, false) == INCONCLUSIVE {
            campaign.gaps.extend(gaps.into_iter().flatten());
            if scope == Scope::Build {
                campaign.gaps.extend(self.untested(changes.as_ref()).map(str::to_owned));
                // The few runs on Apache Kafka cannot reach each check, so the report only names the others.
                let lines = if plan.kafka.is_empty() { &mut campaign.gaps } else { &mut campaign.remarks };
                lines.extend(self.idle_checks(summary));
            }
        }

        let code = if self.leaks.is_empty() { exit_code(summary, campaign.gaps.is_empty()) } else { NOT_DETERMINISTIC };
        campaign.gaps.extend(self.leaks.clone());
        (Verification { verdict: word(code), build: self.demands.build.clone(), parts, campaign, changes, scope }, code)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two runs are needed. The patch has one method with a line and both sides of a condition.
    fn code(runs: &[u64], check: &str, executed: usize, needs_all_changes: bool) -> u8 {
        let places = [0, 1, 1].map(|condition| serde_json::json!({ "file": "A", "line": 1, "condition": condition }));
        let plan = serde_json::json!({
            "campaign": 0, "shard": [0, 1], "scenarios": [], "changed_methods": ["k.A.a()"], "changed_places": places,
        });
        let checks = vec!["lost-write".to_owned()];
        let mut parts =
            Parts::new(Demands { runs: vec![Part::Swarm; 2], checks, needs_all_changes, ..Demands::default() });
        let mut summary = Summary::default();
        for &k in runs {
            let cases = [(check.to_owned(), 1)].into();
            let record = Record { k, cases, executed: (0..executed).collect(), ..Record::default() };
            parts.add(&record);
            summary.add(&record);
        }
        parts.verdict(&serde_json::from_value(plan).unwrap(), &summary, CampaignReport::default()).1
    }

    #[test]
    fn a_pass_needs_each_run_of_the_set_and_a_case_for_each_guarantee() {
        assert_eq!(code(&[0, 1], "lost-write", 4, false), 0);
        assert_eq!(code(&[0, 2, 3], "lost-write", 4, false), 11);
        assert_eq!(code(&[0, 1], "duplicate", 4, false), 11);
    }

    #[test]
    fn a_pass_needs_a_changed_line_to_run_or_on_demand_all_branches() {
        let codes = |needs_all| [1, 3, 4].map(|executed| code(&[0, 1], "lost-write", executed, needs_all));
        assert_eq!([false, true].map(codes), [[11, 0, 0], [11, 11, 0]]);
    }
}
