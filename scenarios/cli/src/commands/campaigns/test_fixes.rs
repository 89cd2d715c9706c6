//! `trial explain RUN --cures`.

use crate::arguments::jobs::jobs_for;
use crate::arguments::values::parse_shard;
use crate::arguments::{CiArgs, Common, RetypedArgs};
use crate::inputs::run_folder::Recorded;
use checker::Requirements;
use clap::Args;
use scenarios_campaign::engine::{Campaign, CampaignOptions};
use scenarios_campaign::plan::Plan;
use scenarios_campaign::sources::Fixes;
use scenarios_program::{Error, Result};
use scenarios_runner::phases::Options;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

const HANG_AFTER: Duration = Duration::from_secs(300);

#[derive(Args, Debug, Clone)]
#[command(mut_arg("users", |users| users.requires("cures")), mut_arg("kafka", |kafka| kafka.requires("cures")))]
pub(crate) struct TestFixesArgs {
    /// Tests the report's suggested fixes: reruns the same faults with each fix, and compares the client impact.
    #[arg(long, conflicts_with = "record")]
    pub(crate) cures: bool,
    /// The number of runs for each suggested fix. The first run uses the recorded seed.
    #[arg(long, value_name = "N", default_value_t = 5, requires = "cures")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=10_000))]
    runs: u64,
    /// The number of parallel runs. Default: the number of available cores.
    #[arg(long, value_name = "N", requires = "cures")]
    jobs: Option<NonZeroUsize>,
    /// Saves each result in this folder when its run ends, for `trial merge`; repeat an interrupted command to resume
    /// it.
    #[arg(long, value_name = "DIR", requires = "cures")]
    out: Option<PathBuf>,
    /// Does one part of the runs, as in `explore`. `trial merge` compares the fixes.
    #[arg(long, value_name = "I/N|auto", value_parser = parse_shard, requires = "cures")]
    shard: Option<(u64, u64)>,
    #[command(flatten)]
    ci: CiArgs,
    #[command(flatten)]
    pub(crate) retyped: RetypedArgs,
}

pub(crate) fn test_fixes(folder: &Path, args: &TestFixesArgs, common: &Common) -> Result<Requirements> {
    crate::inputs::input_kind::learn_secrets(args.retyped.input.as_deref())?;
    let mut recorded = Recorded::load(folder)?;
    if recorded.seed_and_bug().is_none() {
        return Err(Error::usage(
            "this run had clients in real time, which no seed repeats; simulate them with `run` or `hunt`",
        ));
    }
    let command = ("explain --cures", folder);
    let RetypedArgs { users, programs, command: words, .. } = &args.retyped;
    recorded.choose_broker_on(&Default::default(), command, args.retyped.broker())?;
    let spec = recorded.spec(recorded.application(command, users, (programs, words))?, None)?;

    // The fixes come from a new run, because anyone can have written the folder.
    let run = spec.run(&Options { without_observations: true, ..Options::default() });
    if let Some(how) = recorded.difference(&run.report, &run.checkpoints) {
        eprintln!("note: the seed now gives another run than the recorded one: {how}");
    }

    let fixes = Fixes::new(spec, run, args.runs);
    let plan = Plan {
        shard: args.shard.unwrap_or((0, 1)),
        jobs: jobs_for(args.jobs, fixes.plan.scenarios.iter().map(|named| &named.scenario)),
        ..fixes.plan.clone()
    };
    let options = CampaignOptions {
        time: None,
        fail_fast: false,
        out: args.out.clone(),
        saves_shard: args.out.is_some() || args.shard.is_some(),
        ci_build_id: args.ci.ci_build_id.clone(),
        known_failures: Default::default(),
        shrink_time: None,
        hang_after: HANG_AFTER,
        output: common.output(),
    };
    Campaign { plan, source: Arc::new(fixes), options }.run()
}
