//! One run of a command inside the simulated world, from its plan to its report. [`crate::real_time`] does the same in
//! real time, and [`super`] is the half inside the world.

use super::Application;
use crate::{ClientSetup, Ending, ExternalClients, Finished};
use reports::guests::Guests;
use scenarios_file::{Action, Scenario, Step};
use scenarios_host::machine::Machine;
use scenarios_runner::cluster::NodeSoftware;
use scenarios_runner::logs;
use scenarios_runner::phases::Options;
use scenarios_system::ClientSecurity;
use scenarios_system::log::Conversations;
use scenarios_system::processes::environment::{AGENT, FIRST_PORT};
use sim_guest::RealFiles;
use std::path::PathBuf;
use std::sync::Arc;

/// Returns whether guests find the Java agent.
fn provide_agent(machine: &Machine) -> bool {
    if !machine.is_bundle() {
        match scenarios_agent::jar() {
            Ok(jar) => machine.mount(AGENT, jar),
            Err(why) => eprintln!("note: the scenario's delays have no effect without the Java agent: {why}"),
        }
    }
    machine.status(AGENT.as_ref()).is_ok()
}

pub fn run(
    application: &Arc<Application>,
    scenario: &Scenario,
    seed: u64,
    options: &Options,
    software: Arc<dyn NodeSoftware>,
    machine: &Machine,
) -> Finished {
    application.deployment.register_secrets();
    let own = &application.options;
    let plan = ClientSetup {
        ports: (FIRST_PORT..).take(scenario.cluster.brokers as usize).collect(),
        wall_ms: own.date.millis,
        has_command: true,
        restarts: own.restarts,
        max_bytes: own.max_bytes,
        goal: own.goal.clone(),
    };
    let has_delays = |step: &Step| matches!(&step.action, Action::SlowCommand(fault) if fault.threads.delays.is_some());
    let has_agent = scenario.steps.iter().any(has_delays) && provide_agent(machine);
    let mut application = Application::clone(application);
    application.deployment.has_agent = has_agent;
    application.deployment.machine = machine.clone();
    let application = Arc::new(application);
    let is_readable =
        |file: &&PathBuf| file.is_file() || !file.exists() && !file.starts_with("/proc") && !file.starts_with("/dev");
    application.deployment.descriptions().iter().filter(is_readable).for_each(|file| drop(machine.content(file)));

    let clients = ExternalClients::of_guests(plan, application.clone());
    clients.activity().processes.output.file = options
        .guest_logs
        .as_ref()
        .and_then(|folder| logs::create(&folder.join(logs::COMMAND_LOG), &options.status.write_errors));
    let (mut report, checkpoints) = scenarios_runner::phases::run_with(
        scenario,
        seed,
        options,
        software,
        clients.clone(),
        scenarios_requests::WORKLOADS,
    );
    let activity = std::mem::take(&mut *clients.activity());

    report.notes.met_work = Some(activity.profile.met(&report.run.faults));
    let security = ClientSecurity { has_tls: own.tls, has_login: !own.users.is_empty() };
    application.deployment.compose.differences.report(&mut report, security);
    if !has_agent && activity.processes.notices.files.iter().any(|file| file.ends_with("libjvm.so")) {
        let text = "A run without delays of threads has no Java agent, and so no search for deadlocks.";
        report.notes.list(reports::NoteKind::Detail.note(text));
    }

    let mut guests = Guests::default();
    (guests.instances, guests.notices) =
        (own.instances, activity.processes.notices.texts(activity.ending.as_ref().is_some_and(Ending::is_failure)));
    (guests.has_forced_switch, guests.events) =
        (activity.processes.notices.has_forced_switch, activity.processes.events);
    // Such a run is not stored.
    if !options.without_observations {
        guests.inputs = application.inputs(&activity.processes.notices.files);
    }
    let log = activity.processes.output.finish(&mut guests);
    report.run.guests = Some(guests);

    let service = |index: usize| application.deployment.members[index].service.clone();
    let mut conversations = Conversations::new();
    for (ends, counts) in &activity.processes.conversations {
        let Some((client, server)) = service(ends.0).zip(service(ends.1)) else { continue };
        let (sums, counts) = (
            conversations.entry((client, server)).or_default(),
            activity.busy_conversations.get(ends).unwrap_or(counts),
        );
        *sums = [sums[0] + counts[0], sums[1] + counts[1]];
    }

    let of_http = activity
        .processes
        .http_conversations
        .iter()
        .filter_map(|(client, server)| service(*client).zip(service(*server)));
    Finished {
        http_conversations: of_http.collect(),
        topics: activity.topics,
        outcome: activity.outcome,
        requests: activity.requests,
        conversations,
        profile: activity.profile,
        log,
        ..(report, checkpoints).into()
    }
}
