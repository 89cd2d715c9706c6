//! One run of a command inside the simulated world, from its plan to its report. [`crate::serve`] does the same in real time, and
//! [`crate::outside::guests`] is the half inside the world.

mod inputs;

use crate::outside::guests::Application;
use crate::outside::{ClientSetup, Copies, Ending, Finished, Outside};
use reports::guests::Guests;
use scenarios_file::Scenario;
use scenarios_runner::cluster::NodeSoftware;
use scenarios_runner::logs;
use scenarios_runner::recorder::START;
use scenarios_runner::run::Options;
use std::sync::Arc;

/// The port of the first broker on each instance's loopback interface.
const FIRST_PORT: u16 = 9092;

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
        copies: own.copies.clone().map(|(copies, extras)| Copies { extras, ..copies }),
    };
    let outside = Outside::of_guests(plan, application.clone());
    outside.activity().output.file =
        options.guest_logs.as_ref().and_then(|folder| logs::create(&folder.join(logs::COMMAND_LOG)));
    let (mut report, checkpoints) = scenarios_runner::run::run_with(scenario, seed, options, software, outside.clone());
    let activity = std::mem::take(&mut *outside.activity());
    let mut guests = Guests::default();
    (guests.instances, guests.notices) =
        (own.instances, activity.notices.texts(activity.ending.as_ref().is_some_and(Ending::is_failure)));
    guests.has_forced_switch = activity.notices.has_forced_switch;
    // Such a run is not stored.
    if !options.without_observations {
        guests.inputs = inputs::inputs(application, &activity.notices.files);
    }
    let log = activity.output.finish(&mut guests);
    report.timeline.guests = Some(guests);
    Finished { requests: activity.requests, log, ..(report, checkpoints).into() }
}
