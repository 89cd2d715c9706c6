//! Writes the input of `--feed` and `--copies`.

use super::{Feed, MAX_TIME_LIMIT, Outside};
use broker_client::{Admin, Client, Producer, ProducerConfig, Record, TransactionalConfig, TransactionalProducer};
use broker_types::ErrorCode;
use futures_util::future::LocalBoxFuture;
use scenarios_runner::run::Setup;
use scenarios_runner::workload::Scene;
use std::time::Duration;

/// How often it looks for the markers of its transaction.
const POLL: Duration = Duration::from_millis(20);
/// How often it looks for new share groups.
const SHARE_POLL: Duration = Duration::from_millis(250);
/// The most bytes of the input that are on their way at once.
const IN_FLIGHT_BYTES: usize = 1 << 20;

/// Fills the input topic. With `--rate`, that is left to the returned future, which runs beside the application.
///
/// # Errors
/// Why the cluster did not take the input.
pub(super) async fn fill<'a>(setup: &'a Setup, outside: &'a Outside) -> Result<LocalBoxFuture<'a, ()>, String> {
    // From now on, acknowledged records count for predicates.
    setup.scene.recorder.wire(|wire| wire.take_news());
    setup.scene.recorder.wire(|wire| wire.texts = outside.plan.goal.compares_results().then(Default::default));
    let Some(feed) = &outside.plan.goal.feed else { return Ok(Box::pin(async {})) };
    let client = setup.scene.client(setup.admin.clone(), "input");
    setup.admin.spawn(
        "share-groups",
        Box::pin(start_at_the_beginning(setup.admin.clone(), setup.scene.clone(), client.admin())),
    );

    let partitions = setup.scene.shared.view(|view| view.partition_count(&feed.input));
    let failed = |error: ErrorCode| format!("{} could not be filled: {}", feed.input, error.name());
    if feed.has_aborted {
        let aborted = (0..)
            .take(partitions)
            .map(|partition| Record { key: Some(Feed::ABORTED.into()), ..record(setup, feed, 0, partition) });
        write_and_abort(setup, &client, aborted.collect()).await.map_err(failed)?;
    }
    if feed.interval.is_none() {
        write(setup, outside, feed, Producer::new(&client, ProducerConfig::default())).await.map_err(failed)?;
        return Ok(Box::pin(async {}));
    }

    // The input has to outlast each fault, and its times count from the first connection, as theirs do.
    outside.activity().unfed = feed.records.len();
    let producer =
        Producer::new(&client, ProducerConfig { delivery_timeout: MAX_TIME_LIMIT, ..ProducerConfig::default() });
    Ok(Box::pin(async move {
        while !setup.scene.shared.mailbox(|mailbox| mailbox.has_schedule) {
            setup.cluster.world.sleep(POLL).await;
        }
        if let Err(error) = write(setup, outside, feed, producer).await {
            outside.activity().gaps.push(failed(error));
        }
    }))
}

fn record(setup: &Setup, feed: &Feed, index: usize, partition: i32) -> Record {
    Record {
        topic: feed.input.as_str().into(),
        partition: Some(partition),
        timestamp: setup.admin.wall().0,
        key: Some(feed.records[index].0.clone()),
        value: feed.value(index).cloned(),
        headers: Vec::new(),
    }
}

async fn write(setup: &Setup, outside: &Outside, feed: &Feed, producer: Producer) -> Result<(), ErrorCode> {
    let (world, partitions) = (&setup.cluster.world, setup.scene.shared.view(|view| view.partition_count(&feed.input)));
    let (start, mut deliveries, mut bytes) = (world.now(), Vec::new(), 0);
    for (index, ((key, value), (partition, _))) in feed.records.iter().zip(feed.places(partitions)).enumerate() {
        if let Some(interval) = feed.interval {
            world.sleep_until(start + interval * index as u32).await;
        }
        deliveries.push(producer.send(record(setup, feed, index, partition)));
        outside.activity().unfed = feed.records.len() - index - 1;

        bytes += key.len() + value.len() + 100;
        if bytes >= IN_FLIGHT_BYTES || index + 1 == feed.records.len() {
            bytes = 0;
            for delivery in deliveries.drain(..) {
                delivery.await.map_err(|error| error.code).inspect_err(|_| outside.activity().unfed += 1)?;
            }
        }
    }
    Ok(())
}

/// Returns when the partitions have the markers.
async fn write_and_abort(setup: &Setup, client: &Client, records: Vec<Record>) -> Result<(), ErrorCode> {
    let timeout = Duration::from_millis(
        scenarios_runner::time_limits::millis(&setup.scenario, "transaction.max.timeout.ms", u64::MAX).min(30_000),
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
