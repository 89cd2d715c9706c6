//! `trial mutants`.

use crate::arguments::jobs::jobs_for;
use crate::arguments::values::{parse_limit, parse_seed, parse_shard};
use crate::arguments::{BrokerArgs, CiArgs, Common, SettingArgs};
use crate::inputs::selection::load_scenario;
use crate::inputs::settings::Settings;
use clap::Args;
use scenarios_apache::{Apache, Mutant};
use scenarios_campaign::engine::{Campaign, CampaignOptions};
use scenarios_campaign::plan::mutants::{Selection, of_classes};
use scenarios_campaign::plan::{Named, Plan};
use scenarios_campaign::sources::mutants::Mutants;
use scenarios_file::{NO_MUTANT, Software};
use scenarios_program::{Error, Result};
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

#[derive(Args, Debug, Clone)]
pub(crate) struct MutantsArgs {
    /// Names of scenarios, or scenario files. Default: the scenarios that `verify` runs on Apache Kafka.
    #[arg(value_name = "SCENARIO")]
    scenarios: Vec<String>,
    /// Lists and mutates only this class, such as `UnifiedLog`. Can be repeated.
    #[arg(long = "class", value_name = "NAME")]
    classes: Vec<String>,
    /// Tests only N mutants. Each removes the rarer side of a random condition that goes both ways.
    #[arg(long, value_name = "N", conflicts_with = "mutant")]
    sample: Option<usize>,
    /// The most scenarios that one mutant gets. With 0, no mutant is tested. Default: all scenarios that reach it.
    #[arg(long, value_name = "N")]
    per_mutant: Option<usize>,
    /// Starts no further mutant after this time. The same command continues later.
    #[arg(long, value_name = "TIME", value_parser = parse_limit, env = "TRIAL_TIME")]
    time: Option<Duration>,
    /// Tests one part of the mutants: `0/4` is the first of four shards. `trial merge` lists all results.
    #[arg(long, value_name = "I/N|auto", value_parser = parse_shard)]
    shard: Option<(u64, u64)>,
    #[command(flatten)]
    ci: CiArgs,
    /// The folder that keeps the results.
    #[arg(long, value_name = "DIR", default_value = "target/trial/mutants")]
    out: PathBuf,
    /// The number of parallel runs. Default: the number of available cores.
    #[arg(long, env = "TRIAL_JOBS")]
    jobs: Option<NonZeroUsize>,
    /// The number from which the seeds and the sample are derived.
    #[arg(long, value_parser = parse_seed, default_value = "0", env = "TRIAL_CAMPAIGN")]
    campaign: u64,
    /// Stops a run and reports it as inconclusive after this much real time without progress.
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = parse_limit, env = "TRIAL_HANG_AFTER")]
    hang_after: Duration,
    #[command(flatten)]
    broker: BrokerArgs,
}

fn scenarios(args: &MutantsArgs, settings: &Settings, common: &Common) -> Result<Vec<Named>> {
    if args.scenarios.is_empty() {
        return Ok(scenarios_campaign::sources::verify::kafka_scenarios(&settings.software));
    }

    let mut all: Vec<Named> = Vec::new();
    for named in &args.scenarios {
        let mut scenario = load_scenario(scenarios_file::ClientKind::Own, named, None, common.is_colored())?.scenario;
        settings.apply(named, &mut scenario, None)?;
        if all.iter().all(|earlier| earlier.named != *named) {
            all.push(Named::for_broker(named, scenario));
        }
    }
    Ok(all)
}

pub(crate) fn mutants(args: &MutantsArgs, common: &Common) -> Result<()> {
    let tuning = &args.broker.tuning;
    if args.broker.kafka.is_none() || tuning.no_agent || tuning.upgrade_to.is_some() {
        return Err(Error::usage("`mutants` needs --kafka, and takes neither --no-agent nor --upgrade-to"));
    }
    args.broker.refuse_with_system(&[(true, "`mutants`")])?;
    let mut given = SettingArgs { broker: args.broker.clone(), ..SettingArgs::default() };
    let named = given.broker.tuning.mutant.replace(NO_MUTANT.to_owned());
    let settings = Settings::read(&given)?;
    let kafka = match &settings.software {
        Software::Apache(kafka) => Apache(kafka.clone()),
        Software::BuiltIn { .. } | Software::Described(_) => unreachable!("--kafka names Apache Kafka"),
    };

    let all = kafka.mutants().and_then(|all| of_classes(&args.classes, all)).map_err(Error::Usage)?;
    let only = named.map(|name| Mutant::find(&name, &all).cloned()).transpose().map_err(Error::Usage)?;
    let selection = Selection { all, only, sample: args.sample, per_mutant: args.per_mutant };

    let scenarios = scenarios(args, &settings, common)?;
    let plan = Plan {
        campaign: args.campaign,
        shard: args.shard.unwrap_or((0, 1)),
        jobs: jobs_for(args.jobs, scenarios.iter().map(|named| &named.scenario)),
        compare: false,
        ..Plan::new(scenarios)
    };
    let options = CampaignOptions {
        time: args.time,
        fail_fast: false,
        out: Some(args.out.clone()),
        saves_shard: true,
        ci_build_id: args.ci.ci_build_id.clone(),
        known_failures: Default::default(),
        shrink_time: None,
        hang_after: args.hang_after,
        output: common.output(),
    };
    let source = Arc::new(Mutants::new(kafka, &plan, selection));
    Campaign { plan, source, options }.run().map(drop)
}
