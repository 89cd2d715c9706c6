//! Writes the input of `--copies` before the application starts.

use super::{Copies, Outside};
use broker_client::{Admin, Client, Producer, ProducerConfig, Record, TransactionalConfig, TransactionalProducer};
use broker_types::ErrorCode;
use bytes::Bytes;
use scenarios_runner::run::Setup;
use scenarios_runner::workload::Scene;
use std::time::Duration;

/// How often it looks for the markers of its transaction.
const POLL: Duration = Duration::from_millis(20);
/// How often it looks for new share groups.
const SHARE_POLL: Duration = Duration::from_millis(250);
/// The most bytes of the input that are on their way at once.
const IN_FLIGHT_BYTES: usize = 1 << 20;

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
        Box::pin(start_at_the_beginning(setup.admin.clone(), setup.scene.clone(), client.admin())),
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
