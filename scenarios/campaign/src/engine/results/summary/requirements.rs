//! What the runs of a campaign have established together. The exit code of the campaign follows from this list.

use super::Summary;
use crate::plan::{Faults, Identity};
use crate::record::Record;
use broker_types::lean::{LeanMap, LeanSet};
use checker::RequirementKind::{Application, Coverage, Determinism, Fault, Fidelity, Guarantee, Limit, Runs, Scenario};
use checker::{Requirement, RequirementKind, Requirements, Status, Verdict};
use reports::CampaignReport;
use reports::kinds::Standing;
use reports::text::{counted, list, number};

/// A campaign is inconclusive if this many percent of the swarm's runs are.
const INCONCLUSIVE_PERCENT: u64 = 5;
/// A campaign is inconclusive if more than this many percent of runs use up their budget, which a node that spins does.
const OVER_BUDGET_PERCENT: u64 = 1;
/// A sentence names at most this many kinds of fault.
const NAMED_FAULTS: usize = 3;

/// One requirement in all runs.
#[derive(Clone, Debug, Default)]
struct Count {
    cases: u64,
    /// The signatures of the failed runs that have violated it. `None` stands for a run whose scenario expects the violation.
    violated_in: LeanSet<Option<String>>,
    /// The number of runs in which a pass needed it, but it was not checked.
    missing_runs: u64,
    /// The least reason of those runs, so that their order does not matter.
    missing: Option<String>,
    /// The least reason of the runs that left the requirement unchecked and could pass without it.
    skipped: Option<String>,
}

/// The requirements of single runs, added up by their names.
#[derive(Clone, Debug, Default)]
pub struct Counts(LeanMap<(RequirementKind, String), Count>);

fn keep_least(kept: &mut Option<String>, reason: &str) {
    if kept.as_deref().is_none_or(|kept| reason < kept) {
        *kept = Some(reason.to_owned());
    }
}

/// Whether the campaign needs its own entry for something that this run has left unchecked.
fn counts_for_campaign(record: &Record, unchecked: &Requirement) -> bool {
    match unchecked.kind {
        Application | Limit if unchecked.name != checker::COMPLETE_RUN => true,
        Fidelity => true,
        // Without a known failure, the run counts as a failure or as an inconclusive run of the swarm.
        _ if record.decisions.is_empty() => false,
        // The swarm promises no fault and no mark, but a tolerated failure must not hide the final checks.
        _ if record.drawn => unchecked.name == checker::FINAL_CHECKS,
        _ => true,
    }
}

impl Counts {
    fn of(&mut self, kind: RequirementKind, name: &str) -> &mut Count {
        self.0.entry((kind, name.to_owned())).or_default()
    }

    pub(crate) fn add(&mut self, record: &Record) {
        let signature = record.problem.as_ref().map(|problem| record.signature(problem));
        let has_violation = record.is(Verdict::Violation);
        for listed in record.requirements.iter() {
            match &listed.status {
                Status::Held { cases } => {
                    let count = self.of(listed.kind, &listed.name);
                    count.cases = count.cases.saturating_add(*cases);
                }
                Status::Violated { .. } if has_violation => {
                    self.of(listed.kind, &listed.name).violated_in.insert(signature.clone());
                }
                Status::NotChecked { reason, required } if counts_for_campaign(record, listed) => {
                    let count = self.of(listed.kind, &listed.name);
                    count.missing_runs += u64::from(*required);
                    keep_least(if *required { &mut count.missing } else { &mut count.skipped }, reason);
                }
                _ => {}
            }
        }

        // The other checks are the guarantees of the cluster. The summary has their cases.
        if has_violation {
            let unnamed = record.problem.iter().map(|problem| &problem.check);
            let checks = record.violated.iter().chain(unnamed.take(usize::from(record.violated.is_empty())));
            for check in checks.filter(|check| !has_own_entry(record.requirements.iter().map(key_of), check)) {
                self.of(Guarantee, check).violated_in.insert(signature.clone());
            }
        }
    }
}

fn key_of(requirement: &Requirement) -> (RequirementKind, &str) {
    (requirement.kind, &requirement.name)
}

/// Whether these requirements already stand for a check: the user's limits, or a check of the application.
fn has_own_entry<'a>(mut keys: impl Iterator<Item = (RequirementKind, &'a str)>, check: &str) -> bool {
    keys.any(|(kind, name)| kind == Application && name == check || kind == Limit && check == reports::AT_MOST)
}

impl Summary {
    /// Everything that the runs themselves had to establish. A plan adds [`Summary::requirements_of_plan`].
    pub(crate) fn requirements(&self) -> Requirements {
        let mut all = Requirements::default();
        if self.panics > 0 {
            all.add(Runs.violated("runs", &format!("{} crashed or hung", counted(self.panics, "run"))));
        } else if self.totals.runs > 0 {
            all.add(Runs.held("runs", self.totals.runs));
        }
        all.extend(self.of_determinism());
        all.extend(self.of_swarm());
        for name in self.never_held() {
            all.add(Coverage.skipped(name, &format!("This assertion held in no run: {}", broker_types::OneLine(name))));
        }

        // A violation counts below, under the name of its check.
        let others = self.open_failures().filter(|failure| self.tally.worst_violation(&failure.signature).is_none());
        all.extend(others.map(|failure| Scenario.missing(&failure.signature, &failure.run.why)));

        for ((kind, name), count) in self.counts.0.iter().filter(|((kind, _), _)| *kind != Guarantee) {
            all.extend(self.of_count(*kind, name, count));
        }
        all.extend(self.of_guarantees());
        all
    }

    fn of_determinism(&self) -> Vec<Requirement> {
        const NAME: &str = "same-fingerprint";
        let mut all = Vec::new();
        let (repeated, different) = self.totals.repeated;
        if different > 0 {
            let runs = counted(different, "run");
            all.push(Determinism.violated(NAME, &format!("{runs} had another fingerprint in another process")));
        }
        if let (count, Some(why)) = &self.not_compared {
            let runs = counted(*count, "run");
            all.push(Determinism.missing(NAME, &format!("{runs} could not be repeated in another process: {why}")));
        }
        if all.is_empty() && repeated > 0 {
            all.push(Determinism.held(NAME, repeated));
        }
        all
    }

    /// Some generated scenarios let no client do anything, so a small share of them may prove nothing.
    fn of_swarm(&self) -> Vec<Requirement> {
        if self.totals.drawn == 0 {
            return Vec::new();
        }
        let all_runs = counted(self.totals.drawn, "run");
        let inconclusive = self.inconclusive_runs();
        let shares = [
            (
                "conclusive-runs",
                inconclusive,
                inconclusive * 100 < self.totals.drawn * INCONCLUSIVE_PERCENT,
                format!(
                    "The swarm was inconclusive in {inconclusive} of {all_runs} ({:.1} %); a pass needs under {INCONCLUSIVE_PERCENT} %.",
                    100.0 * self.inconclusive_share()
                ),
            ),
            (
                checker::WORK_LIMIT,
                self.over_budget,
                self.over_budget * 100 <= self.totals.drawn * OVER_BUDGET_PERCENT,
                format!(
                    "The budget of work ran out in {} of {all_runs}; a pass allows {OVER_BUDGET_PERCENT} %.",
                    self.over_budget
                ),
            ),
        ];
        let requirement = |(name, runs, is_allowed, reason): (&str, u64, bool, String)| match runs {
            0 => Coverage.held(name, self.totals.drawn),
            _ if is_allowed => Coverage.skipped(name, &reason),
            _ => Coverage.missing(name, &reason),
        };
        shares.into_iter().map(requirement).collect()
    }

    /// The status of a violated requirement, after the decisions about known failures.
    fn of_violation(&self, kind: RequirementKind, name: &str, count: &Count) -> Option<Requirement> {
        let standing = |signature: &Option<String>| self.tally.worst_violation(signature.as_ref()?);
        let worst = count.violated_in.iter().max_by_key(|signature| standing(signature))?;
        let why = worst.as_ref().and_then(|signature| self.failures.get(signature)).map(|failure| &*failure.run.why);
        let violated = kind.violated(name, why.unwrap_or("a scenario expects this violation"));
        Some(match standing(worst) {
            Some(Standing::New) => violated,
            Some(Standing::Undecided) => kind.missing(name, "the runs do not show whether a failure is new"),
            _ => violated.waived(),
        })
    }

    /// A requirement can be violated in some runs, and unchecked in others. It then has an entry for each.
    fn of_count(&self, kind: RequirementKind, name: &str, count: &Count) -> Vec<Requirement> {
        let mut all = Vec::from_iter(self.of_violation(kind, name, count));
        if let Some(reason) = &count.missing {
            let runs = counted(count.missing_runs, "run");
            all.push(match kind {
                Application | Limit => kind.missing(name, &format!("in {runs}, {reason}")),
                Fidelity => kind.missing(name, reason),
                _ => kind.missing(name, &format!("Not checked in {runs}: {reason}")),
            });
        }
        all.extend(count.skipped.iter().map(|reason| kind.skipped(name, reason)));
        if all.is_empty() {
            all.push(kind.held(name, count.cases));
        }
        all
    }

    fn of_guarantees(&self) -> Vec<Requirement> {
        let keys = || self.counts.0.keys().map(|(kind, name)| (*kind, name.as_str()));
        let mut checks: LeanSet<&str> = checker::CHECKS.iter().map(|check| check.id).collect();
        checks.extend(self.totals.cases.keys().map(String::as_str).filter(|check| !has_own_entry(keys(), check)));
        checks.extend(keys().filter(|(kind, _)| *kind == Guarantee).map(|(_, name)| name));

        let mut allowed: LeanMap<&str, u64> = LeanMap::new();
        for ((_, check), findings) in self.totals.allowed.values().flat_map(|runs| &runs.findings) {
            *allowed.entry(check).or_default() += findings;
        }

        let requirement = |check: &str| {
            let count = self.counts.0.get(&(Guarantee, check.to_owned()));
            let allowed = allowed.get(check).copied().unwrap_or(0);
            // An allowed finding is no case in which its guarantee has held.
            let held = self.totals.cases.get(check).map_or(0, |cases| cases.saturating_sub(allowed));
            match count.and_then(|count| self.of_violation(Guarantee, check, count)) {
                Some(violation) => violation,
                None if held > 0 => Guarantee.held(check, held),
                None if allowed > 0 => Guarantee.violated(check, "Kafka allows each finding").waived(),
                None => Guarantee.skipped(check, CampaignReport::NO_CASE),
            }
        };
        if self.totals.runs == 0 { Vec::new() } else { checks.into_iter().map(requirement).collect() }
    }

    /// Gives each requirement of a plan the status that the runs have shown. Only a campaign that `is_whole` needs them
    /// all, because the other shards or the remaining runs could still exercise them.
    pub(crate) fn settle(&self, declared: &Requirements, is_whole: bool) -> Vec<Requirement> {
        let is_due = is_whole && self.totals.runs > 0 && self.failures.is_empty();
        let settle = |listed: &Requirement| match self.exercised.get(&listed.name) {
            Some(runs) => listed.kind.held(&listed.name, *runs),
            None if is_due || listed.has_held() || listed.kind == Runs => listed.clone(),
            None => listed.kind.skipped(&listed.name, CampaignReport::NOT_YET_EXERCISED),
        };
        declared.iter().map(settle).collect()
    }

    /// The kinds of fault that a plan searches with.
    pub(crate) fn requirements_of_plan(&self, plan: &Identity) -> Vec<Requirement> {
        let with_effect = |kind: &str| self.totals.faults.get(kind).map_or(0, |runs| runs.took_effect);
        let status = |kind: &str, is_tested: bool, reason| {
            if is_tested { Fault.held(kind, with_effect(kind)) } else { Fault.skipped(kind, reason) }
        };
        match plan.properties().faults {
            Faults::OfScenarios => {
                let kinds = self.totals.faults.keys().filter(|kind| !["heal", "check"].contains(&kind.as_str()));
                kinds.map(|kind| status(kind, with_effect(kind) > 0, CampaignReport::NEVER_EFFECTIVE)).collect()
            }
            Faults::AimedAtApplication => {
                let kinds =
                    self.met_work.iter().map(|(kind, has_met)| status(kind, *has_met, CampaignReport::NEVER_AT_WORK));
                // A failure without any fault ends a hunt, and is a result, unless it is accepted.
                let any = match self.with_effect {
                    0 if self.open_failures().next().is_none() => {
                        Some(Fault.missing("any-fault", "Faults had an effect in 0 runs."))
                    }
                    0 => None,
                    runs => Some(Fault.held("any-fault", runs)),
                };
                any.into_iter().chain(kinds).collect()
            }
        }
    }

    /// The runs that a pass needs, and that the time has left out.
    pub(crate) fn missing_runs(&self, plan: &Identity) -> Option<Requirement> {
        let Some(planned) = plan.own_runs() else { return self.missing_faults(plan) };
        let lacking = planned.saturating_sub(self.totals.runs);
        let reason = format!(
            "The campaign ended without {} of the {} planned runs. Raise --time, or plan fewer runs with --runs.",
            number(lacking),
            number(planned)
        );
        (lacking > 0).then(|| Runs.missing("planned-runs", &reason))
    }

    /// A hunt without a number of runs must go through its schedule once. Later runs repeat the kinds of fault, so they
    /// do not make up for an earlier run that another shard has left out.
    fn missing_faults(&self, plan: &Identity) -> Option<Requirement> {
        let needed: Vec<u64> = (1..plan.kind.runs_for_all_faults()?).filter(|k| plan.has_run(*k)).collect();
        let done = needed.iter().filter(|k| self.finished.contains(k)).count();
        if done == needed.len() {
            return None;
        }

        let untried = self.met_work.keys().filter(|kind| !self.totals.faults.contains_key(*kind));
        let examples: Vec<String> = untried.take(NAMED_FAULTS).cloned().collect();
        let examples = if examples.is_empty() { String::new() } else { format!(", such as {}", list(&examples)) };
        let reason = format!(
            "The time ended after {done} of the {} that try each kind of fault, so some are untested{examples}. \
             Raise --time, or plan a smaller hunt with --runs.",
            counted(needed.len() as u64, "run")
        );
        Some(Runs.missing("planned-faults", &reason))
    }
}
