//! `trial mutants`.

use crate::arguments::jobs::jobs_for;
use crate::arguments::values::{parse_limit, parse_seed, parse_shard};
use crate::arguments::{BrokerArgs, Common, Format, Progress, SettingArgs};
use crate::inputs::selection::load_scenario;
use crate::inputs::settings::Settings;
use clap::Args;
use reports::text::counted;
use scenarios_apache::{Apache, Mutant};
use scenarios_campaign::engine::{in_parallel, interruption, watch_signals};
use scenarios_campaign::plan::Named;
use scenarios_campaign::sources::mutants::{Campaign, Report, Selection, Store};
use scenarios_file::{NO_MUTANT, Software};
use scenarios_program::{Error, Result};
use scenarios_runner::clock::real_time;
use std::io;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::RecvTimeoutError;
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
    /// Tests one part of the mutants: `0/4` is the first of four shards. To list all results, copy the shards' files
    /// into one folder, and run the command without --shard.
    #[arg(long, value_name = "I/N|auto", value_parser = parse_shard)]
    shard: Option<(u64, u64)>,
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

const PROGRESS_EVERY: Duration = Duration::from_secs(30);

/// How the work of a phase is spread over the cores, and when it ends early.
struct Pace {
    jobs: usize,
    /// In real time.
    deadline: Option<Duration>,

    prints_progress: bool,
}

impl Pace {
    /// Passes each result to `store`. A signal ends the phase at once, because only finished work is stored.
    fn run<I: Send + Sync + 'static, T: Send + 'static>(
        &self,
        noun: &str,
        items: Vec<I>,
        work: impl Fn(&I) -> io::Result<T> + Send + Sync + 'static,
        store: &mut dyn FnMut(T) -> io::Result<()>,
    ) -> io::Result<()> {
        let count = items.len() as u64;
        let is_late = || self.deadline.is_some_and(|deadline| real_time() >= deadline);
        let stop = Arc::new(AtomicBool::new(is_late()));
        let results = in_parallel(self.jobs, Some(count), &stop, move |index| work(&items[index as usize]));

        let mut done = 0;
        let mut printed = real_time();
        while interruption().is_none() {
            match results.recv_timeout(Duration::from_millis(100)) {
                Ok(result) => {
                    store(result?)?;
                    done += 1;
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
            stop.store(is_late(), Ordering::Relaxed);
            if self.prints_progress && real_time() >= printed + PROGRESS_EVERY {
                printed = real_time();
                eprintln!("{done} of {}", counted(count, noun));
            }
        }
        stop.store(true, Ordering::Relaxed);
        Ok(())
    }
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

/// Returns the chosen mutants.
fn execute(
    args: &MutantsArgs,
    campaign: &Arc<Campaign>,
    choose: &dyn Fn(&Store) -> Vec<Mutant>,
    pace: &Pace,
    store: &mut Store,
) -> io::Result<Vec<Mutant>> {
    // The choice of mutants depends on all control runs, so --time does not end those.
    let unlimited = Pace { deadline: None, ..*pace };
    let shared = campaign.clone();
    let missing = campaign.missing_controls(&store.results);
    unlimited.run("scenario", missing, move |index| shared.run_control(*index), &mut |run| store.add_control(run))?;
    if interruption().is_some() {
        return Ok(Vec::new());
    }

    let chosen = choose(store);
    let (shard, of) = args.shard.unwrap_or((0, 1));
    let own = chosen.iter().skip(shard as usize).step_by(of as usize);
    let is_open = |mutant: &&Mutant| args.per_mutant != Some(0) && !store.results.is_decided(campaign, mutant);
    let open: Vec<Mutant> = own.filter(is_open).cloned().collect();

    let shared = campaign.clone();
    let results = store.results.clone();
    pace.run("mutant", open, move |mutant| shared.test(mutant, &results), &mut |outcome| store.add_outcome(outcome))?;
    Ok(chosen)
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

    let selection = Selection { classes: args.classes.clone(), sample: args.sample };
    let all = kafka.mutants().and_then(|all| selection.of_classes(all)).map_err(Error::Usage)?;
    let only = named.map(|name| Mutant::find(&name, &all).cloned()).transpose().map_err(Error::Usage)?;
    let scenarios = scenarios(args, &settings, common)?;
    watch_signals();
    let pace = Pace {
        jobs: jobs_for(args.jobs, scenarios.iter().map(|named| &named.scenario)),
        deadline: args.time.map(|time| real_time().saturating_add(time)),

        prints_progress: common.progress() != Progress::None,
    };
    let campaign = Arc::new(Campaign::new(kafka, scenarios, args.campaign, args.per_mutant, args.hang_after));
    let opened = Store::open(&args.out, &campaign, args.shard.unwrap_or((0, 1)));
    let mut store = opened.map_err(Error::usage)?;

    let choose = |store: &Store| {
        selection.choose(only.as_ref().map_or(&all, std::slice::from_ref), &store.results, args.campaign)
    };
    let chosen = execute(args, &campaign, &choose, &pace, &mut store).map_err(Error::machine)?;
    if let Some(signal) = interruption() {
        eprintln!("note: {} has the finished runs, and the same command continues", args.out.display());
        return Err(signal);
    }
    if let Some(mutant) = only.as_ref().filter(|_mutant| chosen.is_empty()) {
        eprintln!("note: no passing scenario reaches {}", mutant.name);
    }

    let report = Report::new(&all, &chosen, &store.results);
    match common.format {
        Format::Json => outln!("{:#}", report.json()),
        _ if common.quiet => out!("{}", report.summary()),
        _ => out!("{}", report.text(common.verbose || only.is_some(), common.verbose || args.sample.is_some())),
    }
    Ok(())
}
