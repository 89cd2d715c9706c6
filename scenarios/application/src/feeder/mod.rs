//! Writes the input of `--feed` and `--copies`.

mod producers;
mod shapes;

use crate::Feed;
use crate::{ExternalClients, MAX_TIME_LIMIT, ResultCheck};
use broker_client::{Admin, Producer, ProducerConfig, Record};
use broker_types::lean::LeanMap;
use broker_types::{ErrorCode, TopicIdPartition};
use broker_wire::ApiKey;
use futures_util::future::LocalBoxFuture;
use producers::{IN_FLIGHT_BYTES, POLL, producer_config, record, refusal, size};
use producers::{transactional_producer, write_and_abort};
use scenarios_results::Pace;
use scenarios_runner::phases::Setup;
use scenarios_runner::workloads::Scene;
use shapes::Shaper;
use std::time::Duration;

/// How often it looks for new share groups.
const SHARE_POLL: Duration = Duration::from_millis(250);
/// How long a schedule waits for the application's first fetch, and then for its fetches of other partitions.
const FIRST_FETCH: Duration = Duration::from_secs(60);
const OTHER_FETCHES: Duration = Duration::from_secs(1);

/// Fills the input topic. With `--rate`, that is left to the returned future, which runs beside the application.
///
/// # Errors
/// Why the cluster did not take the input.
pub(crate) async fn fill<'a>(setup: &'a Setup, clients: &'a ExternalClients) -> Result<LocalBoxFuture<'a, ()>, String> {
    // From now on, acknowledged records count for predicates.
    setup.scene.recorder.wire(|wire| wire.take_news());
    let goal = &clients.plan.goal;
    let shows_records = match goal.check {
        // Only the wire shows the records that another writer adds to the input.
        Some(ResultCheck::Copies(_)) => goal.feed().is_some_and(|feed| feed.records.is_empty()) || clients.is_system(),
        Some(ResultCheck::Comparison(_)) | None => false,
    };
    setup.scene.recorder.wire(|wire| wire.texts = shows_records.then(Default::default));
    if goal.comparison().is_some() {
        setup.scene.recorder.wire(|wire| wire.keep_records());
    }
    clients.activity().is_feeding = goal.requests().is_some();
    let Some(feed) = goal.feed() else { return Ok(Box::pin(async {})) };
    let client = setup.scene.client(setup.admin.clone(), "input");
    setup.admin.spawn(
        "share-groups",
        Box::pin(start_at_the_beginning(setup.admin.clone(), setup.scene.clone(), client.admin())),
    );

    let partitions = setup.scene.shared.view(|view| view.partition_count(&feed.input));
    let failed = |error: ErrorCode| format!("{} could not be filled: {}", feed.input, error.name());
    let mut shaper = Shaper::new(setup, feed, &client);
    if let Some(shaper) = &mut shaper {
        shaper.begin().await?;
    }
    if feed.has_aborted {
        // They look like the first record, so that a consumer which gets them can read them.
        let first = feed.first_of_input();
        let aborted = (0..)
            .take(partitions)
            .map(|partition| Record { key: Some(Feed::ABORTED.into()), ..record(setup, feed, first, partition) });
        let aborted = aborted.collect();
        let mut producer = transactional_producer(setup, &client).await.map_err(failed)?;
        write_and_abort(setup, &mut producer, aborted).await.map_err(failed)?;
    }

    let config = producer_config();
    let planned = setup.scene.shared.view(|view| feed.places(view));
    let arrivals = goal.arrivals();
    match &mut shaper {
        _ if feed.interval.is_some() => {}
        Some(shaper) => shaper.write().await?,
        None => write(setup, clients, (feed, &planned), &arrivals, &Producer::new(&client, config.clone())).await?,
    }
    shaper.into_iter().for_each(|shaper| shaper.finish(clients));
    let is_paced = feed.interval.is_some() && !arrivals.is_empty();
    if !is_paced && goal.withheld.is_none() {
        return Ok(Box::pin(async {}));
    }

    // The input has to outlast each fault, and its times count from the first connection, as theirs do.
    clients.activity().unfed = if is_paced { arrivals.len() } else { 0 };
    clients.activity().is_feeding = is_paced;
    clients.activity().holds_input = goal.withheld.is_some();
    let producer = Producer::new(&client, ProducerConfig { delivery_timeout: MAX_TIME_LIMIT, ..config });
    let world = &setup.cluster.world;
    Ok(Box::pin(async move {
        let mut result = Ok(());
        if is_paced {
            while !setup.scene.shared.mailbox(|mailbox| mailbox.has_schedule) {
                world.sleep(POLL).await;
            }
            // Records that wait for a consumer reach it partition by partition, and not in the order of the schedule.
            if let Pace::Schedule(_) = goal.variation.pace {
                let has_fetched = || {
                    [ApiKey::Fetch, ApiKey::ShareFetch].iter().any(|api| clients.activity().requests.contains_key(api))
                };
                world.wait_for(world.now() + FIRST_FETCH, POLL, has_fetched).await;
                world.sleep(OTHER_FETCHES).await;
            }
            result = write(setup, clients, (feed, &planned), &arrivals, &producer).await;
            clients.activity().is_feeding = false;
        }
        if let Some(input) = goal.withheld {
            while clients.activity().holds_input {
                world.sleep(POLL).await;
            }
            result = result.and(write(setup, clients, (feed, &planned), &[(input, None)], &producer).await);
        }
        clients.activity().gaps.extend(result.err());
    }))
}

/// `planned` has the partition of each record while no topic has grown. Later records also go to new partitions.
async fn write(
    setup: &Setup,
    clients: &ExternalClients,
    (feed, planned): (&Feed, &[i32]),
    arrivals: &[(usize, Option<Duration>)],
    producer: &Producer,
) -> Result<(), String> {
    let world = &setup.cluster.world;
    let mut places = planned.to_vec();
    let mut counts = LeanMap::new();
    let (start, mut deliveries, mut bytes) = (world.now(), Vec::new(), 0);
    for (position, &(index, arrival)) in arrivals.iter().enumerate() {
        if let Some(arrival) = arrival.filter(|arrival| start + *arrival > world.now()) {
            world.sleep_until(start + arrival).await;
        }
        if feed.interval.is_some() {
            setup.scene.shared.view(|view| {
                let topic = feed.topic(index);
                let count = view.partition_count(topic);
                if counts.insert(topic, count) != Some(count) && count > 0 {
                    places = feed.places(view);
                }
                if let Some(topic) = view.topic_id(topic).filter(|_id| places[index] != planned[index]) {
                    let ends = [planned[index], places[index]].map(|partition| TopicIdPartition { topic, partition });
                    clients.activity().moved_records.push(ends);
                }
            });
        }
        let record = record(setup, feed, index, places[index]);
        bytes += size(&record);
        deliveries.push((index, producer.send(record)));
        clients.activity().unfed = arrivals.len() - position - 1;

        if bytes >= IN_FLIGHT_BYTES || position + 1 == arrivals.len() {
            bytes = 0;
            for (index, delivery) in deliveries.drain(..) {
                let delivered = delivery.await.map_err(|error| refusal(feed, index, error.code));
                delivered.inspect_err(|_| clients.activity().unfed += 1)?;
            }
        }
    }
    Ok(())
}

/// Lets the share groups of outside clients read what was written before they came. No setting of a consumer can ask for that.
async fn start_at_the_beginning(env: broker_env::SharedEnv, scene: Scene, admin: Admin) {
    let mut done = 0;
    loop {
        // A new member gets its partitions with its second heartbeat.
        env.sleep(SHARE_POLL).await;
        if let Some(group) = scene.recorder.wire(|wire| wire.share_groups.get(done).cloned()).flatten() {
            done += usize::from(
                admin.set_group_config(group.as_str(), "share.auto.offset.reset", Some("earliest")).await.is_ok(),
            );
        }
    }
}
