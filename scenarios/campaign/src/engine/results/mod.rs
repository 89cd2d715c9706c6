//! What a campaign knows about its runs. A running campaign and a merge of shards add up the same records.

mod fix_runs;
mod json;
mod publish;
mod reduction;
mod release_verdict;
mod summary;
mod variant_file;

pub use json::campaign_json;
pub use publish::publish_run;
pub use reduction::Reduction;

pub use summary::{FailingRun, Failure, Summary};

use crate::plan::{Identity, Kind};
use crate::record::Record;
use checker::Requirement;
use fix_runs::FixRuns;
use release_verdict::Parts;
use reports::CampaignReport;
use scenarios_program::Result;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

pub(crate) struct Results {
    plan: Identity,
    pub(crate) summary: Summary,
    /// Only `verify` has parts.
    parts: Option<Parts>,
    fix_runs: FixRuns,
    /// The folder for the scenarios that no name and seed generate again.
    out: PathBuf,
    /// The folders of failing runs, by the signature of their failure.
    pub(crate) folders: BTreeMap<String, String>,
    /// A signal or a failure of the machine has ended the runs.
    pub(crate) is_interrupted: bool,
    pub(crate) missing_shards: Vec<u64>,
    pub(crate) unfinished_shards: Vec<u64>,
}

impl Results {
    pub(crate) fn new(plan: Identity, out: &Path) -> Self {
        Results {
            parts: plan.demands.clone().map(Parts::new),
            fix_runs: FixRuns::default(),
            plan,
            summary: Summary::default(),
            out: out.to_owned(),
            folders: BTreeMap::new(),
            is_interrupted: false,
            missing_shards: Vec::new(),
            unfinished_shards: Vec::new(),
        }
    }

    /// A verification first checks that nothing of this machine leaks into a simulation.
    pub(crate) fn run_self_tests(&mut self) {
        let Some(parts) = &mut self.parts else { return };
        let leaks = sim::determinism::canaries().into_iter().filter(|canary| !canary.ok);
        parts.leaks = leaks.map(|canary| format!("Not deterministic: {}: {}", canary.name, canary.detail)).collect();
    }

    pub(crate) fn has_failed_self_test(&self) -> bool {
        self.parts.as_ref().is_some_and(|parts| !parts.leaks.is_empty())
    }

    /// Adds a run, and writes the scenario file that its command needs.
    pub(crate) fn add(&mut self, record: &mut Record) -> Result<()> {
        // The folder may have moved, or only the file of the shard may have been kept.
        record.move_file(&self.out);
        self.summary.add(record);
        self.parts.iter_mut().for_each(|parts| parts.add(record));
        if self.plan.kind() == Kind::Fixes {
            self.fix_runs.add(record, &self.plan);
        }
        record.save_file(&self.summary, &self.out)
    }

    /// The results for people and CI servers. The caller adds its own requirements, and then publishes the report.
    pub(crate) fn report(&self) -> CampaignReport {
        match self.plan.kind() {
            // The parts state what a verification needs of its plan.
            Kind::Verify => self.summary.report(&self.folders, self.is_interrupted),
            _ => self.summary.report_of(&self.plan, &self.folders, self.is_interrupted),
        }
    }

    /// The planned runs that did not take place. A campaign with a limit of time `may_end_early`.
    pub(crate) fn missing_runs(&self, may_end_early: bool) -> Option<Requirement> {
        if self.plan.kind() == Kind::Verify { None } else { self.summary.missing_runs(&self.plan, may_end_early) }
    }
}
