//! Producers that send records with unique values at a constant rate.

use super::contents::Contents;
use crate::history::{Sending, digest, outcome};
use crate::workloads::{ProducerIds, Scene};
use broker_client::{Acks, ClientConfig, Producer, ProducerConfig, Record};
use broker_env::{SharedEnv, Task};
use broker_types::{TopicIdPartition, TopicName};
use broker_wire::record_batch::Compression;
use checker::{OpId, Outcome};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use rand_core::Rng;
use scenarios_file::{Acks as FileAcks, Compression as FileCompression, Produce};
use std::future::Future;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

/// Runs producer `number` of a workload, from 0. A record that does not fit into its `buffer.memory` fails at once.
pub fn produce(env: SharedEnv, scene: Scene, workload: Produce, number: u32) -> Task {
    Box::pin(async move {
        let name = format!("producer-{number}");
        let request_timeout = config(&workload).request_timeout;
        let usual = scene.client_config(&name);
        let metadata_max_age = workload.metadata_max_age.map_or(usual.metadata_max_age, |age| age.0);
        let client = scene.client_of(env.clone(), ClientConfig { request_timeout, metadata_max_age, ..usual });
        let producer = Producer::new(&client, config(&workload));
        let topic = TopicName::from(workload.topic.as_str());
        let Ok(described) = crate::workloads::find_topic(&client, &topic).await else { return };
        let topic_id = crate::history::topic_id(&topic, described.id);
        let mut partitions = i32::try_from(described.partitions.len()).unwrap_or(1).max(1);
        let mut rng = env.entropy(&format!("workload/{name}"));
        let session = scene.recorder.session();
        let mut ids = ProducerIds::new(&scene, session);
        let acks = match workload.acks {
            FileAcks::All => checker::Acks::All,
            FileAcks::Leader => checker::Acks::Leader,
            FileAcks::None => checker::Acks::None,
        };
        let interval = workload.rate.interval() * workload.clients.max(1);
        let mut in_flight = FuturesUnordered::new();
        let mut turn = i32::try_from(number).unwrap_or(0);
        // The producers of a workload are spread over the interval.
        let first = interval * number / workload.clients.max(1);
        let mut next = env.mono() + first;
        let mut timer = env.timer(next);
        let mut stop = scene.stop.clone();
        loop {
            if *stop.borrow_and_update() {
                break;
            }
            match tick_or_delivery(&mut timer, &mut in_flight).await {
                Event::Tick => {
                    next += interval;
                    timer.reset(next);
                    // What the client knows already is ready at once.
                    if let Some(Ok(known)) = workload
                        .metadata_max_age
                        .and_then(|_| futures_util::FutureExt::now_or_never(client.topic(&topic)))
                    {
                        partitions = partitions.max(known.partitions.len().try_into().unwrap_or(1));
                    }
                    let value = scene.recorder.value();
                    let spread = workload.value_bytes.max.0.saturating_sub(workload.value_bytes.min.0) + 1;
                    let size = workload.value_bytes.min.0 + rng.next_u64() % spread;
                    let key = (workload.keys > 0).then(|| rng.next_u32() % workload.keys);
                    let partition = match key {
                        Some(key) => i32::try_from(key).unwrap_or(0) % partitions,
                        None => {
                            turn = (turn + 1) % partitions;
                            turn
                        }
                    };
                    let is_tombstone = workload.tombstones.ppm > 0 && workload.tombstones.draw(&mut rng);
                    let size = (!is_tombstone).then(|| usize::try_from(size).unwrap_or(16));
                    let Contents { key, value: bytes, headers } = match workload.any_bytes {
                        true => Contents::with_any_bytes(value, key, size, &mut rng),
                        false => Contents::plain(value, key, size),
                    };
                    let hashed = headers.iter().map(|header| (&header.key[..], header.value.as_deref()));
                    let age = workload.timestamp_age.map_or(0, |most| rng.next_u64() % (most.0.as_millis() as u64 + 1));
                    let timestamp = env.wall().0 - age.cast_signed();
                    let sending = Sending {
                        partition: TopicIdPartition { topic: topic_id, partition },
                        value,
                        digest: digest(key.as_deref(), bytes.as_deref(), timestamp, hashed),
                        acks,
                        idempotent: workload.idempotence,
                    };
                    let op = scene.recorder.send(session, scene.now(), sending);
                    scene.recorder.keyed(op, key.as_deref(), is_tombstone);
                    let delivery = producer.send(Record {
                        topic: topic.clone(),
                        partition: Some(partition),
                        timestamp,
                        key,
                        value: bytes,
                        headers,
                    });
                    in_flight.push(async move { (op, sending.partition, delivery.await) });
                }
                Event::Delivery(delivered) => {
                    record(&scene, delivered);
                    ids.update(&scene, &producer);
                }
            }
        }
        // Every record is acknowledged or fails within delivery.timeout.ms.
        while let Some(delivered) = in_flight.next().await {
            record(&scene, delivered);
            ids.update(&scene, &producer);
        }
        scene.shared.client_done();
        // The process keeps running until the end of the run.
        std::future::pending::<()>().await;
    })
}

type Delivered = (OpId, TopicIdPartition, Result<broker_client::RecordMetadata, broker_client::ProduceError>);

enum Event {
    Tick,
    Delivery(Delivered),
}

async fn tick_or_delivery<F: Future<Output = Delivered>>(
    timer: &mut broker_env::Timer,
    in_flight: &mut FuturesUnordered<F>,
) -> Event {
    std::future::poll_fn(|cx| {
        if let Poll::Ready(Some(outcome)) = in_flight.poll_next_unpin(cx) {
            return Poll::Ready(Event::Delivery(outcome));
        }
        Pin::new(&mut *timer).poll(cx).map(|()| Event::Tick)
    })
    .await
}

fn record(scene: &Scene, (op, partition, result): Delivered) {
    let at = scene.now();
    match result {
        Ok(metadata) => {
            scene.recorder.sent(op, at, Outcome::Ok, metadata.offset, None);
            scene.shared.acked(partition);
        }
        Err(error) => {
            scene.shared.refused(error.code);
            scene.recorder.sent(op, at, outcome(error.outcome), None, Some(error.code.name().to_owned()));
        }
    }
}

pub(crate) fn codec(compression: FileCompression) -> Compression {
    match compression {
        FileCompression::None => Compression::None,
        FileCompression::Gzip => Compression::Gzip,
        FileCompression::Snappy => Compression::Snappy,
        FileCompression::Lz4 => Compression::Lz4,
        FileCompression::Zstd => Compression::Zstd,
    }
}

fn config(workload: &Produce) -> ProducerConfig {
    let defaults = ProducerConfig::default();
    let longest =
        workload.delivery_timeout.map_or(Duration::MAX, |timeout| timeout.0.saturating_sub(workload.linger.0));
    let request_timeout = workload.request_timeout.map_or(defaults.request_timeout.min(longest), |timeout| timeout.0);
    ProducerConfig {
        request_timeout,
        delivery_timeout: workload.delivery_timeout.map_or(defaults.delivery_timeout, |timeout| timeout.0),
        retries: workload.retries.unwrap_or(defaults.retries),
        acks: match workload.acks {
            FileAcks::All => Acks::All,
            FileAcks::Leader => Acks::Leader,
            FileAcks::None => Acks::None,
        },
        idempotence: workload.idempotence,
        linger: workload.linger.0,
        batch_size: workload.batch_bytes.map_or(defaults.batch_size, |size| size.0 as usize),
        // Shorter than `request_timeout`, so that the answer arrives.
        acks_timeout: request_timeout * 5 / 6,
        max_in_flight: usize::try_from(workload.max_in_flight).unwrap_or(5),
        compression: codec(workload.compression),
        ..defaults
    }
}
