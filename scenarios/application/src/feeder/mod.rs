//! Writes the input of `--feed` and `--copies`.

mod producers;
mod shapes;

use crate::Feed;
use crate::{ExternalClients, MAX_TIME_LIMIT, ResultCheck};
use broker_client::{Admin, Producer, ProducerConfig, Record};
use broker_types::lean::LeanMap;
use broker_types::{ErrorCode, TopicIdPartition};
use futures_util::future::LocalBoxFuture;
use producers::{IN_FLIGHT_BYTES, POLL, producer_config, record, refusal, size};
use producers::{transactional_producer, write_and_abort};
use scenarios_runner::phases::Setup;
use scenarios_runner::workloads::Scene;
use shapes::Shaper;
use std::time::Duration;

/// How often it looks for new share groups.
const SHARE_POLL: Duration = Duration::from_millis(250);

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
        Some(ResultCheck::SameResult(_)) => true,
        Some(ResultCheck::Destinations(_)) | None => false,
    };
    setup.scene.recorder.wire(|wire| wire.texts = shows_records.then(Default::default));
    if let Some(identifiers) = clients.identifiers.clone() {
        setup.scene.recorder.wire(|wire| wire.search_records(move |bytes| identifiers.find(bytes)));
    }
    if let Some(requests) = goal.requests() {
        clients.activity().accepted = vec![false; requests.all.len()];
        clients.activity().is_feeding = true;
    }
    let Some(feed) = clients.plan.goal.feed() else { return Ok(Box::pin(async {})) };
    // A run in which the cluster refuses a record has no verdict.
    clients.activity().accepted = vec![true; feed.records.len()];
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
    match &mut shaper {
        _ if feed.interval.is_some() => {}
        Some(shaper) => shaper.write().await?,
        None => write(setup, clients, (feed, &planned), Producer::new(&client, config.clone())).await?,
    }
    shaper.into_iter().for_each(|shaper| shaper.finish(clients));
    if feed.interval.is_none() {
        return Ok(Box::pin(async {}));
    }

    // The input has to outlast each fault, and its times count from the first connection, as theirs do.
    clients.activity().unfed = feed.records.len();
    clients.activity().is_feeding = true;
    let producer = Producer::new(&client, ProducerConfig { delivery_timeout: MAX_TIME_LIMIT, ..config });
    Ok(Box::pin(async move {
        while !setup.scene.shared.mailbox(|mailbox| mailbox.has_schedule) {
            setup.cluster.world.sleep(POLL).await;
        }
        if let Err(error) = write(setup, clients, (feed, &planned), producer).await {
            clients.activity().gaps.push(error);
        }
        clients.activity().is_feeding = false;
    }))
}

/// `planned` has the partition of each record while no topic has grown. Later records also go to new partitions.
async fn write(
    setup: &Setup,
    clients: &ExternalClients,
    (feed, planned): (&Feed, &[i32]),
    producer: Producer,
) -> Result<(), String> {
    let world = &setup.cluster.world;
    let mut places = planned.to_vec();
    let mut counts = LeanMap::new();
    let (start, mut deliveries, mut bytes) = (world.now(), Vec::new(), 0);
    for index in 0..planned.len() {
        if let Some(arrival) = feed.arrival(index).filter(|arrival| start + *arrival > world.now()) {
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
        clients.activity().unfed = feed.records.len() - index - 1;

        if bytes >= IN_FLIGHT_BYTES || index + 1 == feed.records.len() {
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
