//! `trial hunt`.

use super::explore::execute::{Execution, signal_code};
use super::explore::keep::LEAST_SHRINK_TIME;
use super::explore::{jobs_for, publish};
use super::signals::signals;
use crate::arguments::{Common, HuntArgs, Progress};
use crate::commands::{NOTHING_SELECTED, TRY_AGAIN, progress};
use crate::inputs::real_time_application::{Prepared, healthy, prepare};
use crate::inputs::selection::selected_bug;
use crate::inputs::settings::Settings;
use crate::inputs::{corpus, run_folder, simulated_application};
use scenarios_application::real_time::{Command, Destination, Service};
use scenarios_campaign::engine::shard::{Header, Writer};
use scenarios_campaign::engine::{Executor, Identity, Named, Plan, Record, Repeated, Summary, seed_of};
use scenarios_campaign::sources::corpus::{Corpus, Guide};
use scenarios_campaign::sources::hunt::{Attempt, Draws, Hunter};
use scenarios_file::Scenario;
use scenarios_runner::bench::real_time;
use scenarios_spec::{ClientSpec, RunSpec};
use std::io;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

/// The default time limit of one run.
const RUN_TIME: Duration = Duration::from_secs(120);

pub(crate) fn hunt(args: &HuntArgs, common: &Common) -> Result<ExitCode, ExitCode> {
    let mut hunter = hunter(args, common)?;
    let plan = Arc::new(plan(&hunter, args));
    if plan.own_runs() == Some(0) {
        eprintln!("trial: nothing to run: this shard has no runs");
        return Err(ExitCode::from(NOTHING_SELECTED));
    }

    if let Some(dir) = &args.corpus {
        corpus::create(dir)?;
        let kept = Corpus::open(Some(dir), &hunter.purpose()).map_err(corpus::invalid)?.without_written();
        kept.warnings.iter().for_each(|warning| eprintln!("note: {warning}"));
        hunter.guide = Some(Guide::new(kept, &plan).into());
    }

    let identity = Identity { is_hunt: true, ..plan.identity() };
    let writer = args.shard.map(|_| open_shard(&hunter, &plan, args, common)).transpose()?;
    let summary = search(&hunter, &plan, writer, args, common).map_err(|why| {
        eprintln!("trial: {why}");
        ExitCode::from(TRY_AGAIN)
    })?;
    Ok(finish(&hunter, &identity, &summary, args, common))
}

fn hunter(args: &HuntArgs, common: &Common) -> Result<Hunter, ExitCode> {
    let given = &args.application;
    let (scenario, bug, signal, clients) = if args.programs.simulated {
        let mut application = simulated_application::application(given, &args.hosts, (&args.programs, &args.command))?;
        let mut scenario = match &given.scenario {
            Some(named) => simulated_application::load(named, &application, common)?.scenario,
            None => Scenario { name: "hunt".to_owned(), ..healthy() },
        };
        let named = given.scenario.as_deref().unwrap_or("hunt");
        simulated_application::adapt(&mut scenario, named, &application, common)?;
        Settings::read_for(&given.settings, Some(&application))?.apply(named, &mut scenario, None)?;
        simulated_application::mark_complete(&mut application);
        let bug = selected_bug(given.bug.as_deref())?;
        args.out.as_deref().map_or(Ok(()), simulated_application::create_out)?;
        application.signal = signals();
        (scenario, bug, application.signal.clone(), ClientSpec::Simulated(application.into()))
    } else if let Some(flag) = args.hosts.given().or(args.programs.file_flag()) {
        return Err(crate::commands::refuse(&format!("{flag} needs --simulated")));
    } else {
        let Prepared { scenario, bug, service } =
            prepare(given, args.programs.check.line.as_deref(), common, RUN_TIME, false)?;
        let command = Some(Command { words: args.command.clone(), prints_to: Destination::Own });
        (
            scenario,
            bug,
            service.signal.clone(),
            ClientSpec::RealTime(Service { command, keeps_output: true, ..service }.into()),
        )
    };

    Ok(Hunter {
        jobs: jobs_for(args.jobs, [&scenario].into_iter()),
        base: RunSpec { clients, bug, ..RunSpec::new("", scenario, args.campaign) },
        dir: args.out.clone().unwrap_or("target/trial".into()),
        may_restart: (given.copies.is_some() || !given.feeding.feed.is_empty() || args.programs.file().is_some())
            && !args.no_kills,
        may_shape_input: !args.plain_input,
        signal,
        deadline: Duration::MAX,
        guide: None,
        may_delay_threads: !given.settings.broker.tuning.no_agent,
    })
}

fn plan(hunter: &Hunter, args: &HuntArgs) -> Plan {
    let scenario = hunter.base.scenario.clone();
    Plan {
        scenarios: vec![Named { named: scenario.name.clone(), scenario, flags: Vec::new() }],
        campaign: args.campaign,
        runs: (args.time.is_none() || args.runs < HuntArgs::MAX_RUNS).then_some(args.runs + 1),
        shard: args.shard.unwrap_or((0, 1)),
        jobs: hunter.jobs,
        bug: hunter.base.bug,
        compare: false,
        settings: Vec::new(),
        seed: None,
        crash_points: Vec::new(),
        needs_each: false,
    }
}

fn open_shard(hunter: &Hunter, plan: &Plan, args: &HuntArgs, common: &Common) -> Result<Writer, ExitCode> {
    // Shards belong together only if they draw the same faults for the same command. The path of their Kafka may differ.
    let (_, arguments) = RunSpec { scenario: Scenario::default(), ..hunter.base.clone() }.command_around_name();
    let plain = if hunter.may_shape_input { "" } else { " plain" };
    let mut header = Header::of(plan, &format!("{}{plain} {arguments}", hunter.may_restart))
        .map_err(|error| crate::commands::refuse(&error.to_string()))?;
    header.plan.is_hunt = true;
    super::shards::open(&hunter.dir, &header, &hunter.base.clients, (&args.ci, common), drop)
}

/// One run without faults, the others if that one passes, and then the reduction of each kind of failure.
fn search(
    hunter: &Hunter,
    plan: &Arc<Plan>,
    mut writer: Option<Writer>,
    args: &HuntArgs,
    common: &Common,
) -> io::Result<Summary> {
    let say = |line: String| {
        if progress(common) != Progress::None {
            eprintln!("{line}");
        }
    };
    let count = plan.own_runs().map_or("runs".to_owned(), |runs| (runs - u64::from(plan.shard.0 == 0)).to_string());
    say(format!("one run without faults, then {count} with injected faults, {} at a time", plan.jobs));

    let (mut summary, begun) = (Summary::default(), real_time());
    let Attempt { spec, run } =
        hunter.attempt(hunter.spec(seed_of(plan.campaign, 0), Vec::new())).map_err(io::Error::other)?;
    if signal_code(&hunter.signal).is_some() {
        return Ok(summary);
    }
    let draws = Arc::new(Draws::new(hunter.clone(), &run));
    let mut executor = Executor::new(draws.clone(), Repeated::None, args.hang_after, Some(hunter.dir.clone()));
    executor.lists_dependencies = writer.is_some();
    let first = executor.record(0, &spec, run, real_time() - begun);
    let mut store = |record: &Record| writer.as_mut().map_or(Ok(()), |writer| writer.add(record));
    store(&first)?;
    summary.add(&first);

    if !first.is_failure() {
        let mut execution = Execution::new(plan, executor);
        (execution.finished, execution.is_in_real_time) = ([0].into(), !args.programs.simulated);
        if args.fail_fast {
            execution.has_enough = |summary| summary.violations > 0;
        }
        let time = args.time.map(|time| time.saturating_sub(real_time() - begun));
        execution.run(time, &hunter.signal, common, &mut summary, store)?;
    }

    // Each failure gets an equal share of the time.
    let count = u32::try_from(summary.failures.len()).unwrap_or(u32::MAX);
    for failure in summary.failures.values_mut() {
        let deadline = args.time.map_or(Duration::MAX, |time| real_time() + LEAST_SHRINK_TIME.max(time / 5) / count);
        let reduction = draws.reduce(failure, args.tries, deadline, &say);
        writer.as_mut().map_or(Ok(()), |writer| writer.add_reduction(&reduction))?;
        reduction.replace(&mut failure.witness, &hunter.dir);
    }
    writer.filter(|_| signal_code(&hunter.signal).is_none()).map_or(Ok(()), Writer::finish)?;
    Ok(summary)
}

fn finish(hunter: &Hunter, plan: &Identity, summary: &Summary, args: &HuntArgs, common: &Common) -> ExitCode {
    let folders = summary.failures.iter().map(|(signature, failure)| (signature, hunter.folder(failure.witness.seed)));
    let folders = folders.filter(|(_, folder)| folder.join(run_folder::PAGE).exists());
    let folders = folders.map(|(signature, folder)| (signature.clone(), folder.display().to_string())).collect();

    let signal = signal_code(&hunter.signal);
    let mut report = summary.report_of(plan, &folders, signal.is_some());
    if signal.is_none() {
        report.require(summary.missing_runs(plan, args.time.is_some()));
    }
    let unsaved = corpus::report(hunter.guide.as_deref().map(Guide::finish).transpose(), &mut report);
    publish::print(&report, summary.json_of(plan, &folders, signal.is_some()), common.format);
    // Shards can share their folder.
    let title = if let (shard, of @ 2..) = plan.shard { format!("shard {shard} of {of}") } else { "hunt".to_owned() };
    publish::save_page(&hunter.dir, &title, &reports::campaign_page("hunt", &report), common);

    publish::exit_code(&report, signal.or(unsaved))
}
