//! `trial explain RUN --cures`: a campaign that compares the run's scenario with one variant for each cure.

use super::explore::execute::{Execution, signal_code};
use super::{explore, signals};
use crate::arguments::recorded_run::CureArgs;
use crate::arguments::{BrokerArgs, Common, Format};
use crate::commands::TRY_AGAIN;
use crate::commands::refuse;
use crate::inputs::run_folder::Recorded;
use crate::inputs::settings;
use reports::account::Account;
use reports::experiments::{self, Experiment, Runs, Tried};
use scenarios_application::Finished;
use scenarios_campaign::engine::{Executor, Named, Plan, Record, Repeated, Scenarios, Summary};
use scenarios_file::{Action, ExpectedVerdict, Overrides, Scenario};
use scenarios_runner::phases::{MAX_MEMORY, Options, schedule};
use scenarios_spec::RunSpec;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

const HANG_AFTER: Duration = Duration::from_secs(300);

pub(crate) fn cures(folder: &Path, args: &CureArgs, common: &Common) -> Result<(), ExitCode> {
    let (mut recorded, command) = (Recorded::load(folder)?, ("explain --cures", folder));
    if recorded.seed_and_bug().is_none() {
        return Err(refuse(
            "this run had clients in real time, which no seed repeats; run them with `hunt --simulated`",
        ));
    }
    let typed = BrokerArgs { kafka: args.kafka.clone(), tuning: args.tuning.clone(), ..BrokerArgs::default() };
    recorded.choose_broker_on(&Default::default(), command, typed)?;
    let spec = recorded.spec(recorded.application(command, &args.users, (&args.programs, &args.command))?, None)?;

    // The cures come from a new run, because anyone can have written the folder.
    let run = spec.run(&Options { without_observations: true, ..Options::default() });
    if let Some(how) = recorded.difference(&run.report, &run.checkpoints) {
        eprintln!("note: the seed now gives another run than the recorded one: {how}");
    }
    let mut experiments = offered(&run.report.account(), &spec.scenario);

    // Each seed gets the faults that this one has drawn. A cure is meant to change what the scenario expects.
    let mut base = schedule(&spec.scenario, spec.seed).written_into(&spec.scenario);
    (base.run.seed, base.expect.verdict) = (Some(spec.seed), ExpectedVerdict::Pass);
    (base.expect.marks, base.expect.checks, base.expect.at_most) = Default::default();
    // A fix can set from the start what an operator set during the run.
    for step in base.steps.iter_mut().filter(|step| matches!(step.action, Action::AlterConfig(_))) {
        step.required = false;
    }
    let mut sides = vec![base.clone()];
    for experiment in &mut experiments {
        let edited = scenarios_runner::fixes::edited(experiment.cure, &base);
        match edited.map_or_else(|| cured(&base, &experiment.settings), Ok) {
            Ok(scenario) => sides.push(scenario),
            Err(why) => experiment.runs = Err(why),
        }
    }

    let mut results =
        if sides.len() > 1 { compare(sides, (&spec, run), args, common)? } else { Vec::new() }.into_iter();
    let before = results.next().unwrap_or_default();
    experiments.iter_mut().flat_map(|one| &mut one.runs).zip(results).for_each(|(runs, result)| *runs = result);
    match common.format {
        Format::Json => outln!("{:#}", experiments::json(&before, &experiments)),
        _ => outln!("{}", experiments::text(&before, &experiments)),
    }
    Ok(())
}

/// One experiment for each cure, with the values that fit its worst entry.
fn offered(account: &Account, scenario: &Scenario) -> Vec<Experiment> {
    let mut all: Vec<Experiment> = Vec::new();
    for entry in &account.entries {
        for &cure in entry.causes.iter().flat_map(|cause| &cause.cures) {
            if let Some(known) = all.iter_mut().find(|known| known.cure == cure) {
                known.kinds.push(entry.kind);
            } else if let Some(settings) = scenarios_runner::fixes::settings(cure, entry, scenario) {
                all.push(Experiment { cure, settings, kinds: vec![entry.kind], runs: Ok(Runs::new()) });
            }
        }
    }
    all
}

fn cured(base: &Scenario, settings: &[String]) -> Result<Scenario, String> {
    let (mut scenario, mut overrides) = (base.clone(), Overrides::default());
    settings.iter().try_for_each(|setting| overrides.set(setting))?;
    overrides.apply(&mut scenario);
    overrides.apply_to_clients(&mut scenario)?;

    if overrides.has_client_keys() && scenario.workloads == base.workloads {
        return Err("No workload takes this key. Set it in your application, and run again.".to_owned());
    }
    if scenario == *base {
        return Err("The scenario has no `[[topic]]` that this would change.".to_owned());
    }
    settings::objections(&scenario, &scenario, MAX_MEMORY).into_iter().next().map_or(Ok(scenario), Err)
}

/// Runs all sides with the same seeds, as `explore --compare` does. The `first` run is already done.
fn compare(
    sides: Vec<Scenario>,
    (spec, first): (&RunSpec, Finished),
    args: &CureArgs,
    common: &Common,
) -> Result<Vec<Runs>, ExitCode> {
    let count = sides.len() as u64;
    let named = |scenario| Named { scenario, named: spec.named.clone(), flags: Vec::new() };
    let plan = Arc::new(Plan {
        jobs: explore::jobs_for(args.jobs, sides.iter()),
        settings: vec![String::new(); sides.len()],
        scenarios: sides.into_iter().map(named).collect(),
        campaign: 0,
        runs: Some(args.seeds * count),
        shard: (0, 1),
        bug: spec.bug,
        compare: false,
        seed: None,
        crash_points: Vec::new(),
        needs_each: true,
    });
    let source = Scenarios { plan: plan.clone(), clients: spec.clients.clone(), own_seeds: true };
    let executor = Executor::new(Arc::new(source), Repeated::None, HANG_AFTER, None);
    let first = executor.record(0, spec, first, Duration::ZERO);
    let mut execution = Execution::new(&plan, executor);
    execution.finished.insert(0);
    execution.prints_problems = false;

    let (mut results, received) = (Vec::from_iter((0..count).map(|_| Runs::new())), signals::signals());
    let mut store = |record: &Record| {
        let check = record.problem.as_ref().map(|problem| problem.check.clone());
        let tried = Tried { verdict: record.verdict.clone(), check, totals: record.account.clone() };
        results[(record.k % count) as usize].insert(record.k / count, tried);
        Ok(())
    };
    let mut summary = Summary::default();
    summary.add(&first);
    if let Err(error) = store(&first).and_then(|()| execution.run(None, &received, common, &mut summary, store)) {
        eprintln!("trial: {error}");
        return Err(ExitCode::from(TRY_AGAIN));
    }
    signal_code(&received).map_or(Ok(results), |code| Err(code.into()))
}
