//! Writes the input of `--feed` and `--copies`.

use super::{Feed, encoded_header_bytes};
use crate::outside::{MAX_TIME_LIMIT, Outside};
use broker_client::{Admin, Client, Producer, ProducerConfig, Record, TransactionalConfig, TransactionalProducer};
use broker_types::ErrorCode;
use broker_wire::record_batch::RecordHeader;
use bytes::Bytes;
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
pub(crate) async fn fill<'a>(setup: &'a Setup, outside: &'a Outside) -> Result<LocalBoxFuture<'a, ()>, String> {
    // From now on, acknowledged records count for predicates.
    setup.scene.recorder.wire(|wire| wire.take_news());
    let goal = &outside.plan.goal;
    let may_have_other_writer = goal.copies().is_some_and(|feed| feed.records.is_empty() || outside.is_system());
    let shows_records = goal.compares_results() || may_have_other_writer;
    setup.scene.recorder.wire(|wire| wire.texts = shows_records.then(Default::default));
    let Some(feed) = &outside.plan.goal.feed else { return Ok(Box::pin(async {})) };
    let client = setup.scene.client(setup.admin.clone(), "input");
    setup.admin.spawn(
        "share-groups",
        Box::pin(start_at_the_beginning(setup.admin.clone(), setup.scene.clone(), client.admin())),
    );

    let partitions = setup.scene.shared.view(|view| view.partition_count(&feed.input));
    let failed = |error: ErrorCode| format!("{} could not be filled: {}", feed.input, error.name());
    if feed.has_aborted {
        // They look like the first record, so that a consumer which gets them can read them.
        let first = (0..feed.records.len()).find(|index| feed.topic(*index) == feed.input).unwrap_or(0);
        let aborted = (0..)
            .take(partitions)
            .map(|partition| Record { key: Some(Feed::ABORTED.into()), ..record(setup, feed, first, partition) });
        write_and_abort(setup, &client, aborted.collect()).await.map_err(failed)?;
    }
    let config = producer_config();
    if feed.interval.is_none() {
        write(setup, outside, feed, Producer::new(&client, config)).await?;
        return Ok(Box::pin(async {}));
    }

    // The input has to outlast each fault, and its times count from the first connection, as theirs do.
    outside.activity().unfed = feed.records.len();
    outside.activity().is_feeding = true;
    let producer = Producer::new(&client, ProducerConfig { delivery_timeout: MAX_TIME_LIMIT, ..config });
    Ok(Box::pin(async move {
        while !setup.scene.shared.mailbox(|mailbox| mailbox.has_schedule) {
            setup.cluster.world.sleep(POLL).await;
        }
        if let Err(error) = write(setup, outside, feed, producer).await {
            outside.activity().gaps.push(error);
        }
        outside.activity().is_feeding = false;
    }))
}

/// The producer estimates up to ten times the real size of a header. It must not refuse a record that the broker accepts.
fn producer_config() -> ProducerConfig {
    ProducerConfig { max_request_size: 16 << 20, ..ProducerConfig::default() }
}

fn record(setup: &Setup, feed: &Feed, index: usize, partition: i32) -> Record {
    let details = feed.details.get(index);
    let headers = details.into_iter().flat_map(|details| details.headers.iter().cloned());
    Record {
        topic: feed.topic(index).into(),
        partition: Some(partition),
        timestamp: details.and_then(|details| details.timestamp).unwrap_or_else(|| setup.admin.wall().0),
        key: feed.key(index).cloned(),
        value: feed.value(index).cloned(),
        headers: headers.map(|(key, value)| RecordHeader { key, value }).collect(),
    }
}

fn refusal(feed: &Feed, index: usize, error: ErrorCode) -> String {
    let line = feed.details.get(index).filter(|details| details.line > 0);
    let place = line.map(|details| format!(" in the batch that begins with line {}", details.line)).unwrap_or_default();
    format!("{} could not be filled: {}{place}", feed.topic(index), error.name())
}

async fn write(setup: &Setup, outside: &Outside, feed: &Feed, producer: Producer) -> Result<(), String> {
    let (world, places) = (&setup.cluster.world, setup.scene.shared.view(|view| feed.places(view)));
    let (start, mut deliveries, mut bytes) = (world.now(), Vec::new(), 0);
    for (index, partition) in places.into_iter().enumerate() {
        if let Some(arrival) = feed.arrival(index).filter(|arrival| start + *arrival > world.now()) {
            world.sleep_until(start + arrival).await;
        }
        let record = record(setup, feed, index, partition);
        bytes += record.key.iter().chain(&record.value).map(Bytes::len).sum::<usize>() + 100;
        bytes += record
            .headers
            .iter()
            .map(|header| encoded_header_bytes(&header.key, header.value.as_deref()))
            .sum::<usize>();
        deliveries.push((index, producer.send(record)));
        outside.activity().unfed = feed.records.len() - index - 1;

        if bytes >= IN_FLIGHT_BYTES || index + 1 == feed.records.len() {
            bytes = 0;
            for (index, delivery) in deliveries.drain(..) {
                let delivered = delivery.await.map_err(|error| refusal(feed, index, error.code));
                delivered.inspect_err(|_| outside.activity().unfed += 1)?;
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
        producer: producer_config(),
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
