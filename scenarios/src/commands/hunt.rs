//! `trial hunt`.

use super::application::{Application, copy_flags, healthy, prepare};
use super::explore::{jobs, publish};
use super::selection::selected_bug;
use super::settings::Settings;
use super::signals::signals;
use super::{INCONCLUSIVE, TRY_AGAIN, guests, progress, recorded};
use crate::cli::{Common, HuntArgs, Progress};
use crate::explore::{Done, Ending, Identity, Summary, seed_of};
use crate::file::{Scenario, Step, Trigger};
use crate::hunt::{Attempt, Hunter, Rate, Remains, Subject};
use crate::outside::{MAX_TIME_LIMIT, STOPPED};
use crate::run::{NOT_REPEATABLE, Options};
use crate::shell::{program, quote, quote_path};
use broker_types::planted::Bug;
use checker::Verdict;
use reports::text::{counted, list};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The default time limit of one run.
const RUN_TIME: Duration = Duration::from_secs(120);

/// The runs so far.
#[derive(Default)]
struct Tally {
    summary: Summary,
    /// For each kind of failure, its check and the run with the fewest faults.
    witnesses: BTreeMap<String, (String, Attempt)>,
    /// The number of runs in which a fault had an effect.
    hit: u64,
}

impl Tally {
    fn add(&mut self, attempt: Attempt) {
        let report = &attempt.report;
        let done = Done {
            k: self.summary.runs,
            scenario: report.scenario.clone(),
            seed: report.seed,
            ending: Ending::Judged(Box::new(report.clone())),
            compared: None,
            command: String::new(),
            took: attempt.took,
        };
        self.summary.take(&done);
        self.hit +=
            u64::from(report.timeline.faults.iter().any(|fault| fault.effects.values().any(|count| *count > 0)));
        let known = self.witnesses.get(&done.signature());
        // The seed decides between equals, so that the order in which runs end does not.
        let rank = |attempt: &Attempt| (attempt.scenario.steps.len(), attempt.report.seed);
        if !done.is_good() && known.is_none_or(|(_, known)| rank(&attempt) < rank(known)) {
            self.witnesses.insert(done.signature(), (done.check(), attempt));
        }
    }
}

fn hunter(args: &HuntArgs, common: &Common) -> Result<Hunter, ExitCode> {
    let (given, jobs) = (&args.application, jobs(args.jobs));
    let may_restart = given.copies.is_some() && !args.no_kills;
    if !args.simulated {
        if let Some(flag) = args.hosts.given() {
            return Err(guests::refuse(&format!("{flag} needs --simulated")));
        }
        let Application { scenario, options, service } = prepare(given, common, RUN_TIME, false)?;
        let subject = Subject::Served(service, args.command.clone());
        return Ok(Hunter { scenario, options, subject, jobs, may_restart });
    }
    let mut application = guests::application(given, &args.hosts, &args.command)?;
    let mut scenario = match &given.scenario {
        Some(named) => guests::load(named, &application, common)?.scenario,
        None => Scenario { name: "hunt".to_owned(), ..healthy() },
    };
    let named = given.scenario.as_deref().unwrap_or("hunt");
    guests::adapt(&mut scenario, named, &application, common)?;
    Settings::read(&given.settings)?.apply(named, &mut scenario, None)?;
    let guest_logs = Some(args.out.clone().unwrap_or("target/trial".into()));
    let options = Options { bug: selected_bug(given.bug.as_deref())?, guest_logs, ..Options::default() };
    args.out.as_deref().map_or(Ok(()), guests::create_out)?;
    application.signal = signals();
    let jobs = super::explore::jobs_for(args.jobs, [&scenario].into_iter());
    Ok(Hunter { scenario, options, subject: Subject::Simulated(application), jobs, may_restart })
}

pub(super) fn hunt(args: &HuntArgs, common: &Common) -> Result<ExitCode, ExitCode> {
    let hunter = Arc::new(hunter(args, common)?);
    let say = |line: String| {
        if progress(common) != Progress::None {
            eprintln!("{line}");
        }
    };
    let mut tally = search(&hunter, args, &say).map_err(|why| {
        eprintln!("trial: {why}");
        ExitCode::from(TRY_AGAIN)
    })?;
    let dir = args.out.as_deref().unwrap_or(Path::new("target/trial"));
    let (mut folders, mut rates) = (BTreeMap::new(), BTreeMap::new());
    for (signature, (check, mut attempt)) in std::mem::take(&mut tally.witnesses) {
        let mut sentence = String::new();
        if attempt.report.verdict == Verdict::Violation && !attempt.scenario.steps.is_empty() {
            say(format!("{check} fails: removing the faults that it does not need"));
            attempt = hunter.shrink(attempt, &check);
            say(format!("{check}: {} with what is left, and as many without", counted(args.tries, "run")));
            let (seed, steps) = (attempt.report.seed, &attempt.scenario.steps);
            let [with, without] = [&steps[..], &[]].map(|steps| hunter.rate(seed, steps, &check, args.tries, false).0);
            sentence = rate_sentence(steps, with, without, args.simulated);
            rates.insert(signature.clone(), json!({ "with": with, "without": without, "faults": steps }));
        } else if attempt.scenario.steps.is_empty() {
            sentence = "That happened without any fault, so none was drawn.".to_owned();
        }
        let folder = dir.join(format!("{}-{:016x}", attempt.scenario.name, attempt.report.seed));
        let reproduce = command(args, &attempt, &folder);
        if args.simulated && !hunter.is_interrupted() && !repeats(&hunter, &attempt) {
            sentence += " A second run of this seed was different, so the line below may not repeat it.";
        }
        match keep(&mut attempt, &folder, &reproduce) {
            Ok(()) => drop(folders.insert(signature.clone(), folder.display().to_string())),
            Err(error) => eprintln!("trial: {}: {error}", folder.display()),
        }
        let (report, Some(failure)) = (&attempt.report, tally.summary.failures.get_mut(&signature)) else {
            continue;
        };
        let why =
            reports::failure(report).or_else(|| Some(format!("{}.", report.reasons.first()?))).unwrap_or_default();
        let errors = report.account().worst(reports::account::Kind::Errors).map(|entry| entry.sentence.clone());
        for line in errors.iter().chain(
            report.timeline.application.iter().filter(|line| line.starts_with(STOPPED) || *line == NOT_REPEATABLE),
        ) {
            sentence = format!("{sentence} {line}");
        }
        let witness = &mut failure.witness;
        witness.story = reports::terminal::story_with_account(report);
        (witness.seed, witness.fingerprint, witness.events) = (report.seed, Some(report.fingerprint), report.events);
        (witness.why, witness.reproduce) = (format!("{why} {sentence}").trim_end().to_owned(), reproduce);
    }
    Ok(finish(&hunter, args, common, &tally, (folders, rates), dir))
}

/// One run without faults, and the others if that one passes.
fn search(hunter: &Arc<Hunter>, args: &HuntArgs, say: &dyn Fn(String)) -> Result<Tally, String> {
    let mut tally = Tally::default();
    say(format!("one run without faults, then {} with drawn ones, {} at a time", args.runs, hunter.jobs));
    let plain = hunter.attempt(seed_of(args.campaign, 0), Vec::new())?;
    let requests = plain.requests.clone();
    if hunter.is_interrupted() {
        return Ok(tally);
    }
    tally.add(plain);
    let (stop, mut error) = (Arc::new(AtomicBool::new(!tally.witnesses.is_empty())), None);
    // Each run must end before this returns, or its command would stay.
    for attempt in hunter.draws((args.campaign, args.runs), requests, &stop) {
        match attempt {
            Ok(_) if hunter.is_interrupted() => {}
            Ok(attempt) => {
                let words: Vec<&str> = attempt.scenario.steps.iter().map(|step| step.action.word()).take(6).collect();
                let verdict = attempt.report.verdict;
                say(format!("run {} of {}: {verdict} · {}", tally.summary.runs, args.runs, words.join(", ")));
                tally.add(attempt);
            }
            Err(why) => error = Some(why),
        }
        let has_enough = args.fail_fast && tally.summary.violations > 0;
        stop.fetch_or(has_enough || error.is_some() || hunter.is_interrupted(), Ordering::Relaxed);
    }
    error.map_or(Ok(tally), Err)
}

fn repeats(hunter: &Hunter, Attempt { report, scenario, .. }: &Attempt) -> bool {
    let again = hunter.attempt(report.seed, scenario.steps.clone());
    hunter.is_interrupted() || again.is_ok_and(|again| again.report.fingerprint == report.fingerprint)
}

fn rate_sentence(steps: &[Step], with: Rate, without: Rate, are_seeds: bool) -> String {
    let faults = steps.iter().map(|step| match &step.trigger {
        Trigger::On(on) if !on.api.is_any() => format!("{} at {} {} {}", step.action.word(), on.api, on.event, on.nth),
        Trigger::At(at) => format!("{} at {at}", step.action.word()),
        _ => step.action.word().to_owned(),
    });
    let unit = if are_seeds { "seeds" } else { "times" };
    let (this, it) = if steps.len() == 1 { ("this fault", "it") } else { ("these faults", "them") };
    format!(
        "It fails {} of {} {unit} with {this}, {} of {} without {it}: {}.",
        with.failed,
        with.runs,
        without.failed,
        without.runs,
        list(&faults.collect::<Vec<_>>())
    )
}

fn keep(attempt: &mut Attempt, folder: &Path, reproduce: &str) -> std::io::Result<()> {
    let Attempt { scenario, report, checkpoints, remains, .. } = attempt;
    match remains {
        Remains::Served { recording, log, .. } => {
            recorded::save_served((report, checkpoints), recording, scenario, folder)?;
            std::fs::copy(log.path(), folder.join(recorded::LOG))?;
        }
        Remains::Simulated { application, log } => {
            reproduce.clone_into(&mut report.reproduce);
            recorded::save(report, checkpoints, scenario, None, folder)?;
            recorded::save_guests(application, log, folder)?;
        }
    }
    let mut file = std::fs::File::create(folder.join(super::check::HISTORY))?;
    checker::write_recording_to(&report.timeline.context, &report.timeline.history, &mut file)
}

/// The command that runs the application again under the faults of a run. Its scenario has the topics, the settings and the seed.
fn command(args: &HuntArgs, attempt: &Attempt, folder: &Path) -> String {
    let (given, file) = (&args.application, folder.join(recorded::SCENARIO));
    let (restarts, time_limit) = match &attempt.remains {
        Remains::Served { restarts, time_limit, .. } => (*restarts, *time_limit),
        Remains::Simulated { application, .. } => {
            let (bug, flags) = (given.bug.as_deref().and_then(Bug::named), attempt.scenario.cluster.software.flags());
            let options = Options { bug, flags, ..Options::default() };
            return options.command(&file.to_string_lossy(), attempt.report.seed) + &application.arguments();
        }
    };
    let flags = [
        ("restarts", (restarts > 0).then(|| restarts.to_string())),
        ("time-limit", given.time_limit.map(|_| format!("{}ms", time_limit.min(MAX_TIME_LIMIT).as_millis()))),
        ("bug", given.bug.as_deref().map(quote)),
    ];
    let flags = flags.into_iter().filter_map(|(name, value)| Some(format!(" --{name} {}", value?)));
    let flags: String = copy_flags(given).iter().map(|flag| format!(" {}", quote(flag))).chain(flags).collect();
    let words: Vec<String> = args.command.iter().map(|word| quote(&word.to_string_lossy())).collect();
    format!("{} serve {} --port 0{flags} -- {}", program(), quote_path(file), words.join(" "))
}

fn finish(
    hunter: &Hunter,
    args: &HuntArgs,
    common: &Common,
    tally: &Tally,
    (folders, mut rates): (BTreeMap<String, String>, BTreeMap<String, Value>),
    dir: &Path,
) -> ExitCode {
    let (summary, signal) = (&tally.summary, hunter.signal());
    let mut report = summary.report(&folders, signal != 0);
    (report.faults, report.has_outside_clients) = (summary.faults.clone(), true);
    report.planned = Some(args.runs + 1);
    let is_unproven = tally.hit == 0 && summary.failures.is_empty();
    let lines = if is_unproven { &mut report.gaps } else { &mut report.remarks };
    lines.push(format!("Faults had an effect in {}.", counted(tally.hit, "run")));
    let identity = Identity {
        needs_each: false,
        seed: None,
        kafka: hunter.scenario.cluster.software.identity(),
        compared: Vec::new(),
        campaign: args.campaign,
        runs: Some(args.runs + 1),
        shard: (0, 1),
        bug: hunter.options.bug.map(|bug| bug.id().to_owned()),
        scenarios: vec![hunter.scenario.name.clone()],
    };
    let mut json = summary.json_of(&identity, &folders, signal != 0);
    for failure in json["failures"].as_array_mut().into_iter().flatten() {
        failure["rate"] = failure["signature"].as_str().and_then(|signature| rates.remove(signature)).into();
    }
    publish::print(&report, &json, common.format);
    publish::save_page(dir, "hunt", &reports::campaign_page("hunt", &report), common);
    ExitCode::from(match summary.exit_code() {
        0 | 4 if signal != 0 => u8::try_from(128 + signal).unwrap_or(INCONCLUSIVE),
        0 if is_unproven => INCONCLUSIVE,
        code => code,
    })
}
