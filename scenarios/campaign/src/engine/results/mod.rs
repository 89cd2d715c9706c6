//! What a campaign knows about its runs. A running campaign and a merge of shards add up the same records.

mod fix_runs;
mod json;
pub(crate) mod mutants;
mod publish;
mod reduction;
mod release_verdict;
mod summary;
mod variant_file;

pub use json::campaign_json;
pub use publish::publish_run;
pub use reduction::Reduction;

pub use summary::{FailingRun, Failure, Summary};

use crate::plan::mutants::Selection;
use crate::plan::{Identity, Kind};
use crate::record::Record;
use checker::Requirement;
use fix_runs::FixRuns;
use release_verdict::Parts;
use reports::CampaignReport;
use scenarios_program::Result;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// What a kind of campaign derives from its runs, in addition to their [`Summary`].
enum Analysis {
    SummaryOnly,
    Verification(Box<Parts>),
    Fixes(FixRuns),
    Mutants(Box<Selection>, mutants::Results),
}

pub(crate) struct Results {
    plan: Identity,
    pub(crate) summary: Summary,
    analysis: Analysis,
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
            analysis: match &plan.kind {
                Kind::Explore | Kind::Hunt => Analysis::SummaryOnly,
                Kind::Verify(demands) => Analysis::Verification(Parts::new(demands.clone()).into()),
                Kind::Fixes(tested) => Analysis::Fixes(FixRuns::new(tested.fixes.clone())),
                Kind::Mutants(selection) => Analysis::Mutants(selection.clone(), mutants::Results::default()),
            },
            plan,
            summary: Summary::default(),
            out: out.to_owned(),
            folders: BTreeMap::new(),
            is_interrupted: false,
            missing_shards: Vec::new(),
            unfinished_shards: Vec::new(),
        }
    }

    /// A verification first checks that nothing of this machine leaks into a simulation. Returns false if that fails.
    pub(crate) fn run_self_tests(&mut self) -> bool {
        match &mut self.analysis {
            Analysis::Verification(parts) => {
                let leaks = sim::determinism::canaries().into_iter().filter(|canary| !canary.ok);
                parts.leaks =
                    leaks.map(|canary| format!("Not deterministic: {}: {}", canary.name, canary.detail)).collect();
                parts.leaks.is_empty()
            }
            Analysis::SummaryOnly | Analysis::Fixes(_) | Analysis::Mutants(..) => true,
        }
    }

    /// Adds a run, and writes the scenario file that its command needs.
    pub(crate) fn add(&mut self, record: &mut Record) -> Result<()> {
        // The folder may have moved, or only the file of the shard may have been kept.
        record.move_file(&self.out);
        self.summary.add(record);
        match &mut self.analysis {
            Analysis::SummaryOnly => {}
            Analysis::Verification(parts) => parts.add(record),
            Analysis::Fixes(runs) => runs.add(record, &self.plan),
            Analysis::Mutants(_, results) => results.add(record, &self.plan.scenarios),
        }
        record.save_file(&self.summary, &self.out)
    }

    /// The results for people and CI servers. The caller adds its own requirements, and then publishes the report.
    pub(crate) fn report(&self) -> CampaignReport {
        match self.analysis {
            // Their scenarios do not take turns, and their own reports state what the plan lacks.
            Analysis::Verification(_) | Analysis::Mutants(..) => {
                self.summary.report(&self.folders, self.is_interrupted)
            }
            Analysis::SummaryOnly | Analysis::Fixes(_) => {
                self.summary.report_of(&self.plan, &self.folders, self.is_interrupted)
            }
        }
    }

    /// The runs that a pass needs, and that did not take place.
    pub(crate) fn missing_runs(&self) -> Option<Requirement> {
        match self.analysis {
            // The parts of a verification list their own runs, and a report of mutants counts the untested ones.
            Analysis::Verification(_) | Analysis::Mutants(..) => None,
            // A failure can end the runs early, and already prevents a pass.
            Analysis::SummaryOnly if self.summary.open_failures().next().is_some() => None,
            Analysis::SummaryOnly | Analysis::Fixes(_) => self.summary.missing_runs(&self.plan),
        }
    }
}
