//! The runs of `trial explain --cures`, by their fix.

use crate::plan::{Identity, TestedFix};
use crate::record::Record;
use reports::experiments::{Experiment, Runs, Tried};
use std::collections::BTreeMap;

pub(super) struct FixRuns {
    fixes: Vec<TestedFix>,
    /// The results of each variant, by its position in the plan.
    variants: BTreeMap<u64, Runs>,
}

impl FixRuns {
    pub(super) fn new(fixes: Vec<TestedFix>) -> Self {
        FixRuns { fixes, variants: BTreeMap::new() }
    }

    pub(super) fn add(&mut self, record: &Record, plan: &Identity) {
        let variants = plan.scenarios.len().max(1) as u64;
        let check = record.problem.as_ref().map(|problem| problem.check.clone());
        let tried = Tried { verdict: record.verdict.clone(), check, totals: record.account.clone() };
        self.variants.entry(record.k % variants).or_default().insert(record.k / variants, tried);
    }

    /// The runs without any fix, and those of each fix.
    pub(super) fn experiments(&self) -> (Runs, Vec<Experiment>) {
        let runs_of = |variant: u64| self.variants.get(&variant).cloned().unwrap_or_default();
        let mut variant = 0;
        let experiment = |TestedFix { fix, settings, kinds, untested }| {
            variant += u64::from(Option::is_none(&untested));
            Experiment { fix, settings, kinds, runs: untested.map_or_else(|| Ok(runs_of(variant)), Err) }
        };
        let experiments = self.fixes.iter().cloned().map(experiment).collect();
        (if variant > 0 { runs_of(0) } else { Runs::new() }, experiments)
    }
}
