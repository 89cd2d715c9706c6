//! The arguments of `trial mutants`.

use super::{BrokerArgs, parse_limit, parse_seed, parse_shard};
use clap::Args;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

/// `trial mutants`.
#[derive(Args, Debug, Clone)]
#[non_exhaustive]
pub struct MutantsArgs {
    /// Names of scenarios, or scenario files. Default: the scenarios that `verify` runs on Apache Kafka.
    #[arg(value_name = "SCENARIO")]
    pub(crate) scenarios: Vec<String>,
    /// Lists and mutates only this class, such as `UnifiedLog`. Can be repeated.
    #[arg(long = "class", value_name = "NAME")]
    pub(crate) classes: Vec<String>,
    /// Tests only N mutants. Each removes the rarer side of a random condition that goes both ways.
    #[arg(long, value_name = "N", conflicts_with = "mutant")]
    pub(crate) sample: Option<usize>,
    /// The most scenarios that one mutant gets. With 0, no mutant is tested. Default: all scenarios that reach it.
    #[arg(long, value_name = "N")]
    pub(crate) per_mutant: Option<usize>,
    /// Starts no further mutant after this time. The same command continues later.
    #[arg(long, value_name = "TIME", value_parser = parse_limit, env = "TRIAL_TIME")]
    pub(crate) time: Option<Duration>,
    /// Tests one part of the mutants: `0/4` is the first of four shards. To list all results, copy the shards' files
    /// into one folder, and run the command without --shard.
    #[arg(long, value_name = "I/N|auto", value_parser = parse_shard)]
    pub(crate) shard: Option<(u64, u64)>,
    /// The folder that keeps the results.
    #[arg(long, value_name = "DIR", default_value = "target/trial/mutants")]
    pub(crate) out: PathBuf,
    /// The number of parallel runs. Default: the number of available cores.
    #[arg(long, env = "TRIAL_JOBS")]
    pub(crate) jobs: Option<NonZeroUsize>,
    /// The number from which the seeds and the sample are derived.
    #[arg(long, value_parser = parse_seed, default_value = "0", env = "TRIAL_CAMPAIGN")]
    pub(crate) campaign: u64,
    /// Stops a run and reports it as inconclusive after this much real time without progress.
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = parse_limit, env = "TRIAL_HANG_AFTER")]
    pub(crate) hang_after: Duration,
    #[command(flatten)]
    pub(crate) broker: BrokerArgs,
}
