//! One run of a command inside the simulated world, from its plan to its report. [`crate::serve`] does the same in real time, and
//! [`crate::outside::guests`] is the half inside the world.

mod inputs;

use crate::outside::guests::{Application, FIRST_PORT};
use crate::outside::{ClientSetup, Conversations, Ending, Finished, Outside};
use reports::guests::Guests;
use scenarios_file::{Action, Scenario, Step};
use scenarios_runner::cluster::NodeSoftware;
use scenarios_runner::logs;
use scenarios_runner::recorder::START;
use scenarios_runner::run::Options;
use std::sync::Arc;

pub fn run(
    application: &Arc<Application>,
    scenario: &Scenario,
    seed: u64,
    options: &Options,
    software: Arc<dyn NodeSoftware>,
) -> Finished {
    let own = &application.options;
    let plan = ClientSetup {
        ports: (FIRST_PORT..).take(scenario.cluster.brokers as usize).collect(),
        wall_ms: sim::Config::default().clock.start.0 + i64::try_from(START.as_millis()).unwrap_or(0),
        has_command: true,
        restarts: own.restarts,
        max_bytes: own.max_bytes,
        goal: own.goal.clone(),
    };
    let has_delays = |step: &Step| matches!(&step.action, Action::SlowCommand(fault) if fault.threads.delays.is_some());
    let agent =
        scenario.steps.iter().any(has_delays).then(|| std::fs::read(scenarios_agent::jar().ok()?).ok()).flatten();
    let outside = Outside::of_guests(plan, Arc::new(Application { agent, ..Application::clone(application) }));
    outside.activity().output.file =
        options.guest_logs.as_ref().and_then(|folder| logs::create(&folder.join(logs::COMMAND_LOG)));
    let (mut report, checkpoints) = scenarios_runner::run::run_with(scenario, seed, options, software, outside.clone());
    let mut activity = std::mem::take(&mut *outside.activity());
    activity.notices.files.extend(application.system.clone());

    let mut guests = Guests::default();
    (guests.instances, guests.notices) =
        (own.instances, activity.notices.texts(activity.ending.as_ref().is_some_and(Ending::is_failure)));
    (guests.has_forced_switch, guests.events) = (activity.notices.has_forced_switch, activity.events);
    // Such a run is not stored.
    if !options.without_observations {
        guests.inputs = inputs::inputs(application, &activity.notices.files);
    }
    let log = activity.output.finish(&mut guests);
    report.timeline.guests = Some(guests);

    let mut conversations = Conversations::new();
    for (ends, counts) in &activity.conversations {
        let (Some(client), Some(server)) = (&application.members[ends.0].service, &application.members[ends.1].service)
        else {
            continue;
        };
        let (sums, counts) = (
            conversations.entry((client.clone(), server.clone())).or_default(),
            activity.busy_conversations.get(ends).unwrap_or(counts),
        );
        *sums = [sums[0] + counts[0], sums[1] + counts[1]];
    }
    Finished {
        requests: activity.requests,
        conversations,
        results: activity.results,
        log,
        ..(report, checkpoints).into()
    }
}
