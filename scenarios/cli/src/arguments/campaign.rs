//! The arguments that `explore`, `hunt` and `verify` share, because the engine implements them.

use super::Common;
use super::jobs::jobs_for;
use super::values::{parse_limit, parse_seed, parse_shard};
use clap::Args;
use scenarios_campaign::baseline::KnownFailures;
use scenarios_campaign::engine::{CampaignOptions, shrink_time};
use scenarios_campaign::plan::{Named, Plan};
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Args, Debug, Clone)]
pub(crate) struct CampaignArgs {
    /// The number from which the seeds of all runs are derived. Change it to test different seeds.
    #[arg(long, value_parser = parse_seed, default_value = "0", env = "TRIAL_CAMPAIGN")]
    pub(crate) campaign: u64,
    /// The number of parallel runs. Default: the number of available cores.
    #[arg(long, env = "TRIAL_JOBS")]
    pub(crate) jobs: Option<NonZeroUsize>,
    /// The folder for result files, the HTML report and failed runs. Each result is saved when its run ends, for `trial
    /// merge`; repeat an interrupted command to resume it. Default: target/trial/, with result files only for --shard.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    pub(crate) out: Option<PathBuf>,
    /// Runs one part of the campaign, to split it across machines: `0/4` is the first of four shards. `auto` reads both
    /// numbers from Slurm, Kubernetes, GitLab, Buildkite or HyperQueue. `trial merge` gives the overall verdict.
    #[arg(long, value_name = "I/N|auto", value_parser = parse_shard)]
    pub(crate) shard: Option<(u64, u64)>,
    #[command(flatten)]
    pub(crate) ci: CiArgs,
    /// A file of failure signatures, checks and known bugs to tolerate, one per line. Accepted failures are still
    /// reported.
    #[arg(long, value_name = "FILE")]
    pub(crate) accept: Option<PathBuf>,
    /// Skips shrinking. By default, one run of each distinct failure is reduced to a small scenario.
    #[arg(long, env = "TRIAL_NO_SHRINK")]
    pub(crate) no_shrink: bool,
    /// Stops a simulated run and reports it as hung after this much real time without progress.
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = parse_limit, env = "TRIAL_HANG_AFTER")]
    pub(crate) hang_after: Duration,
}

/// What ties a merge to the jobs before it.
#[derive(Args, Debug, Clone)]
pub(crate) struct CiArgs {
    /// Identifies one run of your CI pipeline. Pass the same ID to all shards and to `merge`, which then ignores shards
    /// left over from other pipeline runs.
    #[arg(long, value_name = "ID", env = "TRIAL_CI_BUILD_ID")]
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) ci_build_id: Option<String>,
}

#[derive(Args, Debug, Clone)]
pub(crate) struct BaselineArgs {
    /// Retries each failure on this unpatched Apache Kafka, to identify regressions. Exits with 10 if a failure is new,
    /// 11 if a comparison is undecided, and 0 if all failures also occur on the baseline.
    #[arg(id = "baseline", long, value_name = "VERSION|DIR", requires = "kafka")]
    pub(crate) version: Option<String>,
}

impl CampaignArgs {
    /// A plan without a limit of runs.
    pub(crate) fn plan(&self, scenarios: Vec<Named>) -> Plan {
        Plan {
            campaign: self.campaign,
            shard: self.shard.unwrap_or((0, 1)),
            jobs: jobs_for(self.jobs, scenarios.iter().map(|named| &named.scenario)),
            ..Plan::new(scenarios)
        }
    }

    pub(crate) fn options(
        &self,
        time: Option<Duration>,
        fail_fast: bool,
        known_failures: KnownFailures,
        common: &Common,
    ) -> CampaignOptions {
        CampaignOptions {
            time,
            fail_fast,
            out: self.out.clone(),
            saves_shard: self.out.is_some() || self.shard.is_some(),
            ci_build_id: self.ci.ci_build_id.clone(),
            known_failures,
            shrink_time: (!self.no_shrink).then(|| shrink_time(time)),
            hang_after: self.hang_after,
            output: common.output(),
        }
    }
}
