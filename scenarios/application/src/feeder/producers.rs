//! The records and the producers with which the input is written.

use crate::input::{Feed, encoded_header_bytes};
use broker_client::{Client, ProducerConfig, Record, TransactionalConfig, TransactionalProducer};
use broker_types::ErrorCode;
use broker_wire::record_batch::RecordHeader;
use bytes::Bytes;
use scenarios_runner::phases::Setup;
use scenarios_runner::time_limits::millis;
use std::time::Duration;

/// How often the writer looks whether the cluster has done what it waits for.
pub(super) const POLL: Duration = Duration::from_millis(20);
/// The most bytes of the input that are on their way at once.
pub(super) const IN_FLIGHT_BYTES: usize = 1 << 20;

/// The producer estimates up to ten times the real size of a header. It must not refuse a valid record.
pub(super) fn producer_config() -> ProducerConfig {
    ProducerConfig { max_request_size: 16 << 20, ..ProducerConfig::default() }
}

pub(super) fn record(setup: &Setup, feed: &Feed, index: usize, partition: i32) -> Record {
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

pub(super) fn refusal(feed: &Feed, index: usize, error: ErrorCode) -> String {
    let line = feed.details.get(index).filter(|details| details.line > 0);
    let place = line.map(|details| format!(" in the batch that begins with line {}", details.line)).unwrap_or_default();
    format!("{} could not be filled: {}{place}", feed.topic(index), error.name())
}

/// What a record counts toward [`IN_FLIGHT_BYTES`].
pub(super) fn size(record: &Record) -> usize {
    let headers = record.headers.iter().map(|header| encoded_header_bytes(&header.key, header.value.as_deref()));
    record.key.iter().chain(&record.value).map(Bytes::len).chain(headers).sum::<usize>() + 100
}

fn transaction_timeout(setup: &Setup) -> Duration {
    Duration::from_millis(millis(&setup.scenario, "transaction.max.timeout.ms", u64::MAX).min(30_000))
}

pub(super) async fn transactional_producer(setup: &Setup, client: &Client) -> Result<TransactionalProducer, ErrorCode> {
    let config = TransactionalConfig {
        transactional_id: "input-of-trial".into(),
        timeout: transaction_timeout(setup),
        max_transaction_version: 2,
        producer: producer_config(),
    };
    TransactionalProducer::new(client, config).await.map_err(|error| error.code)
}

/// Returns when the partitions have the markers.
pub(super) async fn write_and_abort(
    setup: &Setup,
    producer: &mut TransactionalProducer,
    records: Vec<Record>,
) -> Result<(), ErrorCode> {
    let mut transaction = producer.begin().await.map_err(|error| error.code)?;
    for delivery in records.into_iter().map(|record| transaction.send(record)).collect::<Vec<_>>() {
        delivery.await.map_err(|error| error.code)?;
    }
    transaction.abort().await.map_err(|error| error.code)?;
    await_markers(setup).await
}

/// Waits until the partitions have the markers of the last transaction.
pub(super) async fn await_markers(setup: &Setup) -> Result<(), ErrorCode> {
    let world = &setup.cluster.world;
    let has_ended = || !setup.scene.shared.view(|view| view.has_open_transactions());
    let deadline = world.now() + transaction_timeout(setup);
    if world.wait_for(deadline, POLL, has_ended).await { Ok(()) } else { Err(ErrorCode::RequestTimedOut) }
}
