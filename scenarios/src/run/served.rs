//! The second phase with outside clients: they work while faults happen, for as long as they want.

use super::boot::Setup;
use crate::faults::Faults;
use crate::file::{self, Action, ClientKind, Diagnostics, NoArguments, Scenario, SimDuration, Step, Trigger};
use crate::nemesis::{Origin, Schedule, ScheduledStep};
use crate::outside::{ClientSetup, Copies, MAX_TIME_LIMIT, Outside};
use crate::recorder::START;
use broker_client::{Client, Producer, ProducerConfig, Record, TransactionalConfig, TransactionalProducer};
use broker_types::{ErrorCode, WallTime};
use bytes::Bytes;
use serde_json::{Value, json};
use std::time::Duration;

/// How often the runner looks for new steps.
const POLL: Duration = Duration::from_millis(20);

/// The most steps from the control interface.
const MAX_STEPS: usize = 10_000;

/// The most bytes of the input that are on their way at once.
const IN_FLIGHT_BYTES: usize = 1 << 20;

/// Lets the world begin at the real date, and last as long as its clients need.
pub(super) fn adapt(config: &mut sim::Config, plan: &ClientSetup) {
    config.clock.start = WallTime(plan.wall_ms.saturating_sub(i64::try_from(START.as_millis()).unwrap_or(0)));
    config.poll_limit = None;
    config.time_limit = config.time_limit.map(|limit| limit + MAX_TIME_LIMIT);
}

/// Fills the input topic of `--copies`.
///
/// # Errors
/// Why the cluster did not take it.
pub(super) async fn fill(setup: &Setup, outside: &Outside) -> Result<(), String> {
    // From now on, acknowledged records count for predicates.
    setup.scene.recorder.wire(|wire| wire.take_news());
    let Some(copies) = &outside.plan.copies else { return Ok(()) };
    let client = setup.scene.client(setup.admin.clone(), "input");
    setup.admin.spawn(
        "share-groups",
        Box::pin(super::shares::start_at_the_beginning(setup.admin.clone(), setup.scene.clone(), client.admin())),
    );
    let producer = Producer::new(&client, ProducerConfig::default());
    let partitions = setup.scene.shared.view(|view| view.partition_count(&copies.input));
    let record = |partition, key: Bytes, value: Option<&Bytes>| Record {
        topic: copies.input.as_str().into(),
        partition: Some(partition),
        timestamp: setup.admin.wall().0,
        key: Some(key),
        value: value.cloned(),
        headers: Vec::new(),
    };
    let failed = |error: ErrorCode| format!("{} could not be filled: {}", copies.input, error.name());
    if copies.extras.has_aborted {
        let aborted =
            (0..).take(partitions).map(|partition| record(partition, Copies::ABORTED.into(), copies.value(0)));
        write_and_abort(setup, &client, aborted.collect()).await.map_err(failed)?;
    }
    let (mut deliveries, mut bytes) = (Vec::new(), 0);
    for (index, ((key, value), (partition, _))) in copies.records.iter().zip(copies.places(partitions)).enumerate() {
        bytes += key.len() + value.len() + 100;
        deliveries.push(producer.send(record(partition, key.clone(), copies.value(index))));
        if bytes >= IN_FLIGHT_BYTES || index + 1 == copies.records.len() {
            bytes = 0;
            for delivery in deliveries.drain(..) {
                delivery.await.map_err(|error| failed(error.code))?;
            }
        }
    }
    Ok(())
}

/// Returns when the partitions have the markers.
async fn write_and_abort(setup: &Setup, client: &Client, records: Vec<Record>) -> Result<(), ErrorCode> {
    let timeout = Duration::from_millis(
        super::time_limits::millis(&setup.scenario, "transaction.max.timeout.ms", u64::MAX).min(30_000),
    );
    let config = TransactionalConfig {
        transactional_id: "input-of-trial".into(),
        timeout,
        max_transaction_version: 2,
        producer: ProducerConfig::default(),
    };
    let mut producer = TransactionalProducer::new(client, config).await.map_err(|error| error.code)?;
    let mut transaction = producer.begin().await.map_err(|error| error.code)?;
    for delivery in records.into_iter().map(|record| transaction.send(record)).collect::<Vec<_>>() {
        delivery.await.map_err(|error| error.code)?;
    }
    transaction.abort().await.map_err(|error| error.code)?;
    let (world, has_ended) = (&setup.cluster.world, || !setup.scene.shared.view(|view| view.has_open_transactions()));
    if world.wait_for(world.now() + timeout, POLL, has_ended).await { Ok(()) } else { Err(ErrorCode::RequestTimedOut) }
}

/// Starts the bridge, and executes the schedule until the clients are done. Its times count from their first connection,
/// or from the start of the workloads.
pub(super) async fn run<'a>(setup: &'a Setup, mut schedule: Schedule, outside: &Outside) -> Faults<'a> {
    let Setup { cluster, scene, scenario, .. } = setup;
    let (world, shared) = (&cluster.world, &scene.shared);
    let clients = shared.mailbox(|mailbox| [&setup.clients[..], &mailbox.instances].concat());
    let mut faults = Faults::new(cluster, scene, setup.admin.clone(), Schedule::default(), world.now(), clients);
    if !schedule.steps.is_empty() {
        let heal =
            Step { trigger: Trigger::At(scenario.run.duration), action: Action::Heal(NoArguments {}), required: false };
        schedule.steps.push(scheduled(heal, scenario.steps.len()));
    }
    for host in &setup.clients {
        world.start(*host);
    }
    if !scenario.workloads.is_empty() {
        shared.mailbox(|mailbox| mailbox.first_contact = Some(world.now()));
    }
    let add = |faults: &mut Faults<'_>, step: ScheduledStep, zero| {
        let written = Step { trigger: step.trigger.clone(), action: step.action.clone(), required: false };
        shared.mailbox(|mailbox| mailbox.script.push((zero, written)));
        faults.add(step, zero);
    };
    let mut conditions = scenario.expect.by.iter().peekable();
    let (mut controlled, mut accounted) = (0, (0, 0));
    // The last host is the bridge's.
    while outside.activity().ending.is_none() && setup.clients.last().is_some_and(|host| world.is_up(*host)) {
        let now = world.now();
        if let Some(zero) = shared.mailbox(|mailbox| mailbox.first_contact) {
            schedule.steps.drain(..).for_each(|step| add(&mut faults, step, zero));
            shared.mailbox(|mailbox| {
                if !std::mem::replace(&mut mailbox.has_schedule, true) {
                    mailbox.wake_bridge();
                }
            });
            while let Some((_, condition)) = conditions.next_if(|(time, _)| zero + time.0 <= now) {
                super::traffic::check(setup, condition);
            }
        }
        for (id, text) in shared.mailbox(|mailbox| std::mem::take(&mut mailbox.steps)) {
            let (before, step) = (faults.started(), read_step(setup, &text));
            let answer = match step {
                Ok(_) if controlled >= MAX_STEPS => Err(format!("a run takes at most {MAX_STEPS} steps")),
                Ok(step) => {
                    controlled += 1;
                    add(&mut faults, scheduled(step, scenario.steps.len() + controlled), now);
                    faults.run_until(now).await;
                    Ok(started(&faults, before))
                }
                Err(why) => Err(why),
            };
            shared.mailbox(|mailbox| mailbox.answers.push((id, answer)));
        }
        if (faults.started(), faults.ended()) != accounted {
            accounted = (faults.started(), faults.ended());
            let account = faults.account().0;
            shared.mailbox(|mailbox| mailbox.account = account);
        }
        faults.run_until(now + POLL).await;
        if outside.application.is_some() {
            setup.report_progress();
        }
        if outside.plan.copies.is_some() {
            let is_calm = faults.is_calm();
            shared.mailbox(|mailbox| mailbox.is_calm = is_calm);
        }
        if faults.started() > setup.notes().faults.len() {
            setup.note_faults(&faults);
        }
    }
    schedule.steps.drain(..).for_each(|step| faults.add(step, world.now()));
    let mut activity = outside.activity();
    activity.remarks.extend(faults.unfired().filter_map(never_fired));
    activity.gaps.extend(
        conditions.map(|(time, condition)| format!("the clients were done before `{condition}` was due at {time}")),
    );
    faults
}

/// Waits until the transactions of clients that are gone have timed out.
pub(super) async fn wait_for_transactions(setup: &Setup) {
    let longest = setup.scene.recorder.wire(|wire| wire.longest_transaction()).unwrap_or_default();
    super::readable::wait_for_timeouts(setup, setup.cluster.world.now() + longest).await;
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

fn started(faults: &Faults<'_>, before: usize) -> Value {
    let lines = faults.since(before).into_iter().map(|fault| {
        let nodes: Vec<String> = fault.nodes.into_iter().map(crate::cluster::node_name).collect();
        json!({ "kind": fault.kind, "target": fault.target, "nodes": nodes })
    });
    json!({ "started": lines.collect::<Vec<_>>() })
}

/// Reads a `[[step]]` from JSON, for the topics that exist now. Without a trigger, it fires at once.
fn read_step(setup: &Setup, json: &str) -> Result<Step, String> {
    let mut step: toml::Table = serde_json::from_str(json).map_err(|error| {
        format!("expected a step as a JSON object, such as {{\"crash\": {{\"node\": \"broker-1\"}}}}: {error}")
    })?;
    if !["at", "when", "on"].iter().any(|key| step.contains_key(*key)) {
        step.insert("at".to_owned(), SimDuration::ZERO.to_string().into());
    }
    let topics = setup.scene.shared.view(|view| view.topics());
    let context =
        Scenario { name: "control".to_owned(), cluster: setup.scenario.cluster.clone(), topics, ..Scenario::default() };
    let document = toml::Table::from_iter([("step".to_owned(), vec![step].into())]);
    let text = format!("{}\n{document}", context.to_toml());
    let mut read = file::parse_for(ClientKind::Running, "control", &text).map_err(|errors| messages(&errors))?;
    file::check_supported_for(ClientKind::Running, "control", &text, &read).map_err(|errors| messages(&errors))?;
    read.steps.pop().ok_or_else(|| "the request has no step".to_owned())
}

/// The errors without their positions, which are those of a text that the client has not seen.
fn messages(errors: &Diagnostics) -> String {
    let lines = errors.errors.iter().map(|error| {
        let parts = [&error.message, &error.label].into_iter().chain(&error.help).filter(|part| !part.is_empty());
        parts.cloned().collect::<Vec<_>>().join("; ")
    });
    lines.collect::<Vec<_>>().join("\n")
}
