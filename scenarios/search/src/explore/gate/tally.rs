//! The decisions of all runs of a campaign, added up by kind. The order of runs does not matter.

use crate::explore::Record;
use broker_types::lean::{LeanMap, LeanSet, LeanSort};
use checker::Verdict;
use reports::kinds::{KindReport, Standing};
use std::cmp::Reverse;

/// A kind, and where a decision about it holds. That is everywhere if its name points to one cause, and else in one scenario.
type Case = (String, Option<String>);

#[derive(Clone, Debug, Default)]
pub struct Tally {
    cases: LeanMap<Case, KindReport>,
    /// Those of each failure by its signature, with whether they are violations. `None` stands for a failure without a decision.
    by_signature: LeanMap<String, LeanSet<(Option<Case>, bool)>>,
}

/// Adds the counts, and keeps the evidence that ranks higher.
fn join<K: Ord, R: Ord>(all: &mut LeanMap<K, KindReport>, key: K, one: KindReport, rank: impl Fn(Standing) -> R) {
    let both = [all.remove(&key), Some(one)].into_iter().flatten();
    let count = both.clone().map(|one| one.count).sum();
    let best = both.max_by_key(|one| (rank(one.decision.standing), one.reproduce.clone()));
    all.extend(best.map(|best| (key, KindReport { count, ..best })));
}

impl Tally {
    pub(crate) fn add(&mut self, signature: String, record: &Record) {
        let (cases, is_violation) = (self.by_signature.entry(signature).or_default(), record.is(Verdict::Violation));
        cases.extend((record.decisions.len() < record.kinds.len().max(1)).then_some((None, is_violation)));

        for (kind, decision) in &record.decisions {
            // Each draw of the swarm is another scenario.
            let scenario = format!("{} {}", record.scenario, if record.drawn { &record.seed } else { "" });
            let is_general = record.kinds.get(kind) == Some(&true) && decision.standing != Standing::Accepted;
            let case = (kind.clone(), (!is_general).then_some(scenario));
            cases.insert((Some(case.clone()), is_violation));

            let one = KindReport {
                kind: kind.clone(),
                count: 1,
                decision: decision.clone(),
                reproduce: record.reproduce.clone(),
            };
            join(&mut self.cases, case, one, |standing| (standing != Standing::Undecided, standing));
        }
    }

    fn standing(&self, case: Option<&Case>) -> Standing {
        case.map_or(Standing::New, |case| self.cases[case].decision.standing)
    }

    /// Whether all runs with this signature have only old and accepted failures.
    pub fn tolerates(&self, signature: &str) -> bool {
        self.by_signature
            .get(signature)
            .is_some_and(|cases| cases.iter().all(|(case, _)| self.standing(case.as_ref()).is_tolerated()))
    }

    /// Whether there are decisions, and they leave no violation that is new.
    pub(crate) fn excuses_violations(&self) -> bool {
        let mut violations = self.by_signature.values().flatten().filter(|(_, is_violation)| *is_violation);
        !self.cases.is_empty() && violations.all(|(case, _)| self.standing(case.as_ref()) != Standing::New)
    }

    /// Each kind with its worst standing, the new ones first.
    pub(crate) fn kinds(&self) -> Vec<KindReport> {
        let mut all = LeanMap::new();
        self.cases.values().for_each(|one| join(&mut all, &one.kind, one.clone(), |standing| standing));
        let mut all = Vec::from_iter(all.into_values());
        all.lean_sort_by_key(|one| Reverse(one.decision.standing));
        all
    }
}
