//! One scenario, one seed, one verdict.
//!
//! A run is a sequence of phases, each a function from the result of the phase before it: [`boot`] starts the nodes and
//! creates the topics; [`traffic`] lets clients work while faults happen; [`heal`] ends the faults and waits until all
//! replicas are in sync; [`final_checks`] reads and compares everything once more. These phases run in a simulated world.
//! [`outcome`] judges the evidence that they return. A broker that shows only its responses has the phases of
//! [`black_box`] in place of the first, the third and the fourth.

mod black_box;
mod boot;
mod checker_context;
mod clients;
mod evidence;
mod final_checks;
mod heal;
mod options;
mod outcome;
mod preflight;
mod setup;
mod share_groups;
mod waiting;

mod traffic;

pub use crate::scenario_size::requests_of;
pub use clients::{Clients, Judged, Seen};
pub use options::thread_cpu;
pub use options::{Observer, Options, Overtime, Phase, Status};
pub use outcome::BUG_OF_TRIAL;
pub use outcome::node_failures::{NODE_CHECKS, judge_failures};
pub use outcome::real_cluster::provokes_difference;
pub use outcome::requirements::idle_workload;
pub use preflight::refusals::{refused_nemeses, refused_workloads};
pub use preflight::resource_estimates::{MAX_MEMORY, has_short_end, unmet_needs};
pub use setup::Setup;
pub use traffic::{Traffic, Workloads};

use crate::cluster::{NodeSoftware, OwnBroker};
use crate::faults::nemesis::{Schedule, resolve};
use crate::history::{Recorder, START};
use crate::time_limits;
use crate::workloads::RequestWorkloads;
use evidence::Evidence;
use evidence::Notes;
use futures_util::future::select;
use reports::RunReport;
use scenarios_file::Scenario;
use sim::trace::Checkpoint;
use std::sync::{Arc, Mutex, PoisonError};

pub const NOT_REPEATABLE: &str = "This run is not repeatable: a thread of a simulated process computed for seconds without a \
    system call, and was switched out at a moment that depends on the machine's speed.";

/// With `fail-fast`, the story still has the first effects of a violation.
const AFTER_VIOLATION: std::time::Duration = std::time::Duration::from_secs(5);

/// Runs a scenario with its workloads on our broker.
pub fn run_on_own_broker(scenario: &Scenario, seed: u64, options: &Options, requests: RequestWorkloads) -> RunReport {
    let software = Arc::new(OwnBroker::new(scenario.cluster.software.derives_facts()));
    run_with(scenario, seed, options, software, Arc::new(Workloads), requests).0
}

/// Returns the report, still without the command that repeats it, and the checkpoints of the trace.
pub fn run_with(
    scenario: &Scenario,
    seed: u64,
    options: &Options,
    software: Arc<dyn NodeSoftware>,
    clients: Arc<dyn Clients>,
    requests: RequestWorkloads,
) -> (RunReport, Vec<Checkpoint>) {
    let mut scenario = scenario.clone();
    if let Some(until) = options.until.filter(|_| clients.follow_scenario()) {
        scenario.run.duration.0 = scenario.run.duration.0.min(until);
    }
    let schedule = schedule(&scenario, seed);
    let (run_scenario, run_options) = (scenario.clone(), options.clone());
    let mut context = checker_context::context(&scenario, &schedule, software.behavior());
    context.overtime = options.overtime.map(|overtime| overtime.factor);
    let mut notes = Notes::new(context, software.clone());
    if options.from_wire || !clients.follow_scenario() {
        notes.recorder = Recorder::with_wire();
    }
    if options.without_observations {
        notes.shared.keep_no_observations();
    }
    let notes = Arc::new(Mutex::new(notes));

    let (run_notes, run_clients) = (notes.clone(), clients.clone());
    let mut config = boot::world_config(&scenario, software.behavior());
    clients.adapt(&mut config);
    if options.events.is_none() {
        config.trace_bytes = 0;
    }

    let boot_time = software.boot_time(&scenario);
    let ended = sim::run(seed, config, move |world| async move {
        // The world runs on a thread of its own, which ends with it: bug and logger affect no other run.
        #[cfg(feature = "planted-bugs")]
        broker_planted::plant(run_options.bug);
        #[cfg(feature = "planted-bugs")]
        broker_planted::record_in(run_options.status.reached.clone());
        let _cpu = options::WorldCpu(run_options.status.clone());
        let _logger = run_options
            .log
            .as_ref()
            .and_then(|(filter, dir)| crate::logs::start(filter, dir, &world, &run_options.status.write_errors));
        if let Some(time) = boot_time {
            world.sleep(START.since(world.now()).saturating_sub(time)).await;
        }
        let setup = boot::start_nodes(world, run_scenario, &run_options, &run_clients, requests, run_notes);
        run_options.observer.iter().for_each(|observer| observer.begin(&setup.cluster.world, &setup.scene.shared));
        let evidence = if setup.scene.shared.behavior().reports_facts() && !setup.scenario.run.fail_fast {
            phases(&setup, &*run_clients, schedule).await
        } else {
            select(Box::pin(phases(&setup, &*run_clients, schedule)), Box::pin(until_cut_off(&setup)))
                .await
                .factor_first()
                .0
        };
        evidence.add_to_fingerprint(&setup.cluster.world);
        run_options.observer.iter().for_each(|observer| observer.end(&setup.cluster.world));
        evidence
    });
    clients.close();

    options.status.enter(Phase::Judge);
    let checkpoints = outcome::checkpoints(&ended.trace);
    let notes = notes.lock().unwrap_or_else(PoisonError::into_inner);
    if matches!(ended.end, sim::RunEnd::Finished(_)) {
        let points = notes.shared.events(|events| events.disk_points);
        options.status.disk_points.store(points, std::sync::atomic::Ordering::Relaxed);
    }
    (outcome::report(&scenario, seed, options, &*clients, ended, &notes), checkpoints)
}

/// The faults that a run with this seed has.
pub fn schedule(scenario: &Scenario, seed: u64) -> Schedule {
    resolve(scenario, |name| sim::Seed(seed).stream(&format!("nemesis/{name}")))
}

/// Ends a run whose facts cannot be derived any more, and one that has failed with `fail-fast`.
async fn until_cut_off(setup: &Setup) -> Evidence {
    loop {
        setup.cluster.world.sleep(std::time::Duration::from_millis(100)).await;
        // With guests as nodes, the phases after the traffic take long enough to look like a hang.
        setup.report_progress();
        if let Some(why) = setup.scene.shared.unreadable() {
            return setup.notes().cut_off(&setup.scenario, setup.scene.now(), Default::default(), why);
        }

        let shared = &setup.scene.shared;
        let is_judged = |check: &str| shared.behavior().turns_off(check).is_none();
        if setup.scenario.run.fail_fast && shared.judge(|judge| judge.violated().any(is_judged)) == Some(true) {
            setup.cluster.world.sleep(AFTER_VIOLATION).await;
            let why = "`fail-fast` has ended the run before its final checks".to_owned();
            return setup.notes().cut_off(&setup.scenario, setup.scene.now(), Default::default(), why);
        }
    }
}

async fn phases(setup: &Setup, clients: &dyn Clients, schedule: Schedule) -> Evidence {
    if setup.scene.shared.behavior().is_black_box() {
        return Box::pin(black_box::phases(setup, clients, schedule)).await;
    }
    if let Err(not_ready) = boot::create_topics(setup).await {
        return not_ready.evidence(&setup.scenario, &setup.notes(), setup.scene.now());
    }
    let shortfalls = outcome::shortfalls(&setup.scenario, &schedule);
    setup.notes().results.extend(shortfalls);

    let faults = match clients.work(setup, schedule).await {
        Ok(faults) => faults,
        Err(why) => return setup.notes().cut_off(&setup.scenario, setup.scene.now(), Default::default(), why),
    };

    let recovery = heal::heal(setup, faults).await;
    if !setup.clients_follow_scenario {
        // They can leave transactions behind, with any timeout.
        let longest = setup.scene.recorder.wire(|wire| wire.longest_transaction()).unwrap_or_default();
        final_checks::read_committed::wait_for_timeouts(setup, setup.cluster.world.now() + longest).await;
    }
    final_checks::collect(setup, recovery).await
}
