//! The second phase with outside clients: they work while faults happen, for as long as they want.

use super::control::steps::{read_step, started};
use crate::ExternalClients;
use scenarios_file::{Action, NoArguments, Step, Trigger};
use scenarios_runner::faults::Faults;
use scenarios_runner::faults::nemesis::{Origin, Schedule, ScheduledStep};
use scenarios_runner::phases::{Setup, Traffic};
use std::time::Duration;

/// How often the runner looks for new steps.
const POLL: Duration = Duration::from_millis(20);
/// How often the runner looks at a simulated application once the last fault is over.
const POLL_AFTER_FAULTS: Duration = Duration::from_millis(200);

/// The most steps from the control interface.
const MAX_STEPS: usize = 10_000;

/// Starts the bridge, and executes the schedule until the clients are done. Its times count from their first connection,
/// or from the start of the workloads.
pub(crate) async fn run<'a>(setup: &'a Setup, mut schedule: Schedule, clients: &ExternalClients) -> Faults<'a> {
    let Setup { cluster, scene, scenario, .. } = setup;
    let (world, shared) = (&cluster.world, &scene.shared);
    let mut traffic = Traffic::start(setup, Schedule::default(), world.now());
    if !schedule.steps.is_empty() {
        let heal =
            Step { trigger: Trigger::At(scenario.run.duration), action: Action::Heal(NoArguments {}), required: false };
        schedule.steps.push(scheduled(heal, scenario.steps.len()));
    }
    if !scenario.workloads.is_empty() {
        shared.mailbox(|mailbox| mailbox.first_contact = Some(world.now()));
    }

    let add = |faults: &mut Faults<'_>, step: ScheduledStep, zero| {
        let written = Step { trigger: step.trigger.clone(), action: step.action.clone(), required: false };
        shared.mailbox(|mailbox| mailbox.script.push((zero, written)));
        faults.add(step, zero);
    };
    let (mut controlled, mut accounted) = (0, (0, 0));
    // The last host is the bridge's.
    while clients.activity().ending.is_none() && setup.clients.last().is_some_and(|host| world.is_up(*host)) {
        let now = world.now();
        if let Some(zero) = shared.mailbox(|mailbox| mailbox.first_contact) {
            schedule.steps.drain(..).for_each(|step| add(&mut traffic.faults, step, zero));
            shared.mailbox(|mailbox| {
                if !std::mem::replace(&mut mailbox.has_schedule, true) {
                    mailbox.wake_bridge();
                }
            });
            traffic.check_conditions(zero);
        }

        let faults = &mut traffic.faults;
        for (id, text) in shared.mailbox(|mailbox| std::mem::take(&mut mailbox.steps)) {
            let (before, step) = (faults.started(), read_step(setup, &text));
            let answer = match step {
                Ok(_) if controlled >= MAX_STEPS => Err(format!("a run takes at most {MAX_STEPS} steps")),
                Ok(step) => {
                    controlled += 1;
                    add(faults, scheduled(step, scenario.steps.len() + controlled), now);
                    faults.run_until(now).await;
                    Ok(started(faults, before))
                }
                Err(why) => Err(why),
            };
            shared.mailbox(|mailbox| mailbox.answers.push((id, answer)));
        }
        if (faults.started(), faults.ended()) != accounted {
            accounted = (faults.started(), faults.ended());
            let account = faults.lines();
            shared.mailbox(|mailbox| mailbox.account = account);
        }

        let are_faults_over = clients.application.is_some()
            && shared.mailbox(|mailbox| mailbox.has_schedule && mailbox.is_calm)
            && traffic.faults.unfired().all(|step| matches!(step.action, Action::Heal(_)));
        traffic.run_until(now + if are_faults_over { POLL_AFTER_FAULTS } else { POLL }).await;
        if shared.mailbox(|mailbox| mailbox.ends_faults) {
            schedule.steps.drain(..).for_each(|step| traffic.faults.add(step, now));
            traffic.faults.call_off();
            shared.mailbox(|mailbox| mailbox.ends_faults = false);
        }
        if clients.plan.goal.feed().is_some() || clients.plan.goal.has_check_process() || clients.is_system() {
            let is_calm = traffic.faults.is_calm();
            shared.mailbox(|mailbox| {
                if std::mem::replace(&mut mailbox.is_calm, is_calm) != is_calm {
                    mailbox.wake_bridge();
                }
            });
        }
    }

    // The report names what the clients have left no time for.
    let mut faults = traffic.faults;
    schedule.steps.drain(..).for_each(|step| faults.add(step, world.now()));
    clients.activity().remarks.extend(faults.unfired().filter_map(never_fired));
    faults
}

fn scheduled(step: Step, index: usize) -> ScheduledStep {
    ScheduledStep {
        trigger: step.trigger,
        action: step.action,
        required: step.required,
        origin: Origin::Step { index },
    }
}

fn never_fired(step: &ScheduledStep) -> Option<String> {
    let why = match &step.trigger {
        _ if matches!(step.action, Action::Heal(_)) || matches!(step.origin, Origin::Nemesis { .. }) => return None,
        Trigger::At(at) => format!("the clients were done before {at}"),
        Trigger::When(predicate) => format!("`{predicate}` was never true"),
        Trigger::On(on) if on.api.is_any() => format!("there was no {} number {}", on.event, on.nth),
        Trigger::On(on) => format!("there was no {} {} number {}", on.api, on.event, on.nth),
    };
    Some(format!("{} never fired: {why}.", step.action.word()))
}
