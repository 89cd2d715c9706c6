//! Reads all of `__remote_log_metadata`, with one fetch in flight to each of its leaders.

use super::{BACKOFF, spawn, topic};
use crate::drivers::channel::Backoff;
use crate::drivers::fetcher::update_address;
use crate::node::Node;
use crate::race::{First, race};
use broker_core::metadata::MetadataImage;
use broker_types::lean::LeanSet;
use broker_types::{BrokerId, ErrorCode, LeaderEpoch, Offset, TopicIdPartition};
use broker_wire::messages::FetchRequest;
use broker_wire::messages::convert::{from_error_code, to_leader_epoch, to_uuid};
use broker_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use broker_wire::messages::fetch_response::PartitionData;
use broker_wire::record_batch::{BatchError, split_fetched_batches};
use broker_wire::records::remote::RemoteRecord;
use broker_wire::{Request, Response};
use std::sync::Arc;
use std::time::Duration;

const FETCH_VERSION: i16 = 17;
const MAX_WAIT: Duration = Duration::from_secs(2);
const MAX_BYTES: i32 = 1 << 20;

pub(super) async fn run(node: Arc<Node>) {
    let (mut metadata, mut known) = (node.metadata.clone(), LeanSet::new());
    loop {
        node.remote.catalog.drop_deleted_homes(&node.image());
        for broker in node.image().brokers().keys().filter(|broker| known.insert(**broker)) {
            spawn(&node, "remote-metadata-reader", read_from(node.clone(), *broker));
        }
        if metadata.changed().await.is_err() {
            return;
        }
    }
}

fn led_by(image: &MetadataImage, broker: BrokerId) -> Vec<(TopicIdPartition, LeaderEpoch)> {
    let Some(topic) = image.topic_by_name(&topic::name()) else { return Vec::new() };
    let led = topic.partitions.iter().filter(|(_, registration)| registration.leader == Some(broker));
    led.map(|(index, registration)| {
        (TopicIdPartition { topic: topic.id, partition: *index }, registration.leader_epoch)
    })
    .collect()
}

async fn read_from(node: Arc<Node>, broker: BrokerId) {
    let (mut metadata, mut channel, mut backoff) =
        (node.metadata.clone(), None, Backoff::new(BACKOFF / 10, BACKOFF * 2));
    while metadata.wait_for(|image| !led_by(image, broker).is_empty()).await.is_ok() {
        let led = led_by(&node.image(), broker);
        update_address(&node, broker, "remote-metadata", &mut channel);
        let fetching = async {
            let (channel, topic) = (channel.as_mut()?, led.first()?.0.topic);
            let wanted: Vec<_> = led.iter().map(|(home, epoch)| wanted(&node, *home, *epoch)).collect();
            let topics = vec![FetchTopic::default().with_topic_id(to_uuid(topic)).with_partitions(wanted.clone())];
            let body = FetchRequest::default().with_max_wait_ms(MAX_WAIT.as_millis() as i32).with_min_bytes(1);
            let request = Request::Fetch(body.with_max_bytes(MAX_BYTES).with_topics(topics));
            let response = channel.ask(FETCH_VERSION, &request, MAX_WAIT + node.config.settings.request_timeout).await;
            let Response::Fetch(mut body) = response.ok()? else { return None };
            let mut applied = Vec::new();
            for answer in body.responses.pop()?.partitions {
                let home = TopicIdPartition { topic, partition: answer.partition_index };
                let from = Offset(wanted.iter().find(|asked| asked.partition == home.partition)?.fetch_offset);
                applied.push(match from_error_code(answer.error_code) {
                    ErrorCode::OffsetOutOfRange => skip_expired(&node, home, from).await,
                    _ => apply(&node, home, from, answer),
                });
            }
            applied.into_iter().min().flatten()
        };
        let changed = metadata.wait_for(|image| led_by(image, broker) != led);
        match race(fetching, changed).await {
            First::Left(Some(())) => backoff.reset(),
            First::Left(None) => backoff.pause(&*node.env).await,
            First::Right(Ok(())) => channel = None,
            First::Right(Err(_)) => return,
        }
    }
}

fn wanted(node: &Node, home: TopicIdPartition, epoch: LeaderEpoch) -> FetchPartition {
    let (offset, last_epoch) = node.remote.catalog.position(home);
    let wanted = FetchPartition::default().with_partition(home.partition).with_partition_max_bytes(MAX_BYTES);
    wanted
        .with_current_leader_epoch(epoch.0)
        .with_fetch_offset(offset.0)
        .with_last_fetched_epoch(to_leader_epoch(last_epoch))
}

/// Continues at the log start. `None` after an error.
async fn skip_expired(node: &Node, home: TopicIdPartition, from: Offset) -> Option<()> {
    let start = topic::offset_of(node, home, crate::protocol::timestamp::EARLIEST).await.ok()?;
    if start <= from {
        tracing::error!("{} ends before offset {from}, so it has lost records", node.partition_name(home, &[]));
        return None;
    }
    node.remote.catalog.skip_to(home, start);
    Some(())
}

/// `None` after an error.
fn apply(node: &Node, home: TopicIdPartition, from: Offset, answer: PartitionData) -> Option<()> {
    let (catalog, name) = (&node.remote.catalog, || node.partition_name(home, &[]));
    match from_error_code(answer.error_code) {
        ErrorCode::None => {}
        error @ ErrorCode::TopicAuthorizationFailed => {
            tracing::error!(%error, "cannot read {} at offset {from}", name());
            return None;
        }
        _ => return None,
    }
    if let end @ 0.. = answer.diverging_epoch.end_offset {
        tracing::error!(
            "{} has lost its records from offset {end} on; their segments cannot be read after a restart",
            name()
        );
        catalog.replay(home, from, &[], (from.min(Offset(end)), None));
        return None;
    }
    let replay = || -> Result<(), BatchError> {
        let (batches, mut records) = (split_fetched_batches(answer.records.unwrap_or_default())?, Vec::new());
        for batch in &batches {
            // A client can write to this topic, and its batch must not block all later ones.
            let Ok(readable) = batch.records(MAX_BYTES as usize) else {
                tracing::warn!("skipping the batch at offset {} of {}", batch.header().base(), name());
                continue;
            };
            for record in readable {
                let record = record?;
                match RemoteRecord::decode(record.value.unwrap_or_default()) {
                    Ok(decoded) => records.push((record.offset, decoded)),
                    Err(error) => {
                        tracing::warn!(%error, "skipping the record at offset {} of {}", record.offset, name());
                    }
                }
            }
        }
        if let Some(last) = batches.last().map(|last| last.summary()) {
            let changes = catalog.replay(home, from, &records, (last.end_offset(), last.leader_epoch));
            changes.into_iter().for_each(|change| node.observe(change.into()));
        }
        Ok(())
    };
    replay().inspect_err(|error| tracing::error!(%error, "cannot read {} at offset {from}", name())).ok()
}
