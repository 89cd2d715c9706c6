//! All that differs between one kind of campaign and another.

use super::{Failure, Keeping, Reduction};
use crate::baseline::KnownBug;
use crate::plan::Identity;
use crate::record::Record;
use scenarios_application::Finished;
use scenarios_program::Result;
use scenarios_spec::RunSpec;
use std::io;

/// Supplies the runs of a campaign.
pub trait Source: Send + Sync {
    fn spec(&self, k: u64) -> RunSpec;

    /// Describes the runs of this shard for the campaign's first line: `20 runs over 2 scenarios`.
    fn description(&self, plan: &Identity) -> String;

    /// Adds what a merge must know about this kind of campaign.
    fn identify(&self, _plan: &mut Identity) {}

    /// The options that decide the runs, apart from those in the plan. Shards belong together only if these are equal.
    fn arguments(&self) -> String;

    /// The clients of all runs. The results of a shard depend on their files.
    fn clients(&self) -> scenarios_spec::ClientSpec {
        scenarios_spec::ClientSpec::Workloads
    }

    /// Does run 0 in this process, if the other runs depend on its outcome.
    ///
    /// # Errors
    /// The machine has failed.
    fn first_run(&self) -> Result<Option<(RunSpec, Finished)>> {
        Ok(None)
    }

    /// The number of runs that follow the control runs in all shards. The engine asks once those have ended, and only
    /// if the kind of campaign has them.
    fn runs_after_controls(&self) -> u64 {
        0
    }

    /// Takes a run from the file of a shard that is resumed.
    fn resume(&self, _record: &Record) {}

    /// Adds what only the source knows about a run. It also gets a `run` that was done in this process.
    fn complete(&self, _record: &mut Record, _spec: &RunSpec, _run: Option<Finished>) {}

    /// Adds what the source learns from further runs, for which it calls `run`.
    ///
    /// # Errors
    /// Returns the errors of the function `run`.
    fn follow_up(
        &self,
        _record: &mut Record,
        _spec: &RunSpec,
        _run: &dyn Fn(RunSpec) -> io::Result<Record>,
    ) -> io::Result<()> {
        Ok(())
    }

    /// The known bug that run `k` looks for. Its failures do not count for the campaign.
    fn known_bug(&self, _k: u64) -> Option<KnownBug> {
        None
    }

    /// Whether run `k` is always repeated in another process.
    fn is_compared(&self, _k: u64) -> bool {
        false
    }

    /// How many further seeds run `k` gets while it reaches its end without doing what its scenario is about.
    fn retries(&self, _k: u64) -> u64 {
        0
    }

    /// Writes the folder of a failure, and shrinks it. Returns the smaller run if reports should show that instead.
    ///
    /// # Errors
    /// The folder cannot be written.
    fn keep(&self, failure: &Failure, keeping: &Keeping<'_>) -> Result<Option<Reduction>> {
        // A retry has another seed than the first attempt.
        let spec = RunSpec { seed: failure.run.seed, ..self.spec(failure.run.k) };
        keeping.save_and_shrink(failure, &spec).map(|()| None)
    }

    /// Saves what the source has learned for later campaigns.
    fn finish(&self) {}
}
