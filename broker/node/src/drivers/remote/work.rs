//! Copies and deletes segments. Each change of the store lies between two records in `__remote_log_metadata`.
//!
//! The functions return whether there may be more to do.

use super::{count, identity, setting, topic};
use crate::mailbox::replicas::{ReplicaMessage, ask};
use crate::node::Node;
use crate::remote::{RemoteError, Source};
use broker_core::log::remote::RemoteSegment;
use broker_types::lean::LeanSet;
use broker_types::observation::RemoteState;
use broker_types::{ErrorCode, Mark, TopicIdPartition, Uuid};
use broker_wire::records::remote::{
    Contents, NamedPartition, RemoteRecord, SegmentAdded, SegmentEpoch, SegmentId, SegmentUpdated,
};
use rand_core::Rng;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// How often a copy that waits for its quota asks again.
const QUOTA_PAUSE: Duration = Duration::from_millis(250);

pub(super) async fn copy_next(
    node: &Node,
    replicas: &mpsc::Sender<ReplicaMessage>,
    partition: TopicIdPartition,
) -> Result<bool, RemoteError> {
    let remote = &node.remote;
    let is_allowed =
        || remote.copy_quota.allows(node.env.mono(), setting(node, "remote.log.manager.copy.max.bytes.per.second"));
    while !is_allowed() {
        node.env.sleep(QUOTA_PAUSE).await;
    }
    let _place = remote.transfers.acquire().await;
    let Ok(source) = ask(replicas, |reply| ReplicaMessage::NextCopy { partition, reply }).await else {
        return Ok(false);
    };
    // Another partition may have used the quota meanwhile.
    if is_allowed() {
        let source = source?;
        remote.copy_quota.charge(source.batches.len);
        let copied = copy(node, partition, &source).await;
        count(&node.counters.remote.copies, copied.is_ok().then_some(source.facts.bytes));
        copied?;
    }
    Ok(true)
}

async fn copy(node: &Node, partition: TopicIdPartition, source: &Source) -> Result<(), RemoteError> {
    identity::confirm(node).await?;
    let added = describe(node, partition, source);
    let mut segment =
        RemoteSegment::new(&added).ok_or(RemoteError::Refused("copy a segment", ErrorCode::RecordListTooLarge))?;
    topic::record(node, &RemoteRecord::Added(added)).await?;

    if let Err(error) = upload(node, &mut segment, source).await {
        // The task that removes segments does the rest.
        segment.contents.objects.clear();
        return update(node, &segment, RemoteState::DeleteStarted).await.or(Ok(())).and(Err(error));
    }

    update(node, &segment, RemoteState::CopyFinished).await?;
    if node.remote.catalog.log(partition).get(segment.id.id).is_none_or(|now| now.state != RemoteState::CopyFinished) {
        // It was deleted while its objects were on their way.
        return node.remote.store.delete(&segment).await;
    }
    node.observe(Mark::SegmentCopied.into());
    Ok(())
}

async fn upload(node: &Node, segment: &mut RemoteSegment, source: &Source) -> Result<(), RemoteError> {
    segment.contents.objects = node.remote.store.upload(segment, source).await?;
    // A share can go away during the upload, and can even be back by now.
    identity::confirm(node).await?;
    node.remote.store.find(segment).await
}

fn describe(node: &Node, TopicIdPartition { topic, partition }: TopicIdPartition, source: &Source) -> SegmentAdded {
    let (facts, mut epochs, mut ids) = (source.facts, source.head.epochs.clone(), node.env.entropy("remote/ids"));
    epochs.truncate_from_end(facts.end);
    epochs.truncate_from_start(facts.base);
    let contents =
        Contents { leader_epoch: source.leader_epoch, metadata_end: node.image().end().offset, objects: Vec::new() };
    SegmentAdded {
        id: SegmentId {
            of: NamedPartition { name: source.topic.clone(), topic, partition },
            id: Uuid::draw(|| ids.next_u64()),
        },
        base: facts.base,
        last: facts.end + -1,
        broker: node.config.node_id,
        max_timestamp: facts.newest,
        time: node.env.wall(),
        epochs: epochs.entries().iter().map(|entry| SegmentEpoch { epoch: entry.epoch, start: entry.start }).collect(),
        size: i32::try_from(facts.bytes).unwrap_or(-1),
        custom: contents.encode(),
        state: RemoteState::CopyStarted,
        has_no_aborts: !source.has_aborts,
    }
}

pub(super) async fn remove_next(
    node: &Node,
    replicas: &mpsc::Sender<ReplicaMessage>,
    partition: TopicIdPartition,
) -> Result<bool, RemoteError> {
    let trim = |readable| ask(replicas, move |reply| ReplicaMessage::Trim { partition, readable, reply });
    let Ok(trimmed) = trim(LeanSet::new()).await else { return Ok(false) };
    if trimmed.unread.is_empty() {
        return delete(node, trimmed.obsolete).await;
    }

    // Local segments go only for copies that this broker has just read back.
    identity::confirm(node).await?;
    let mut readable = LeanSet::new();
    let found = node.remote.store.find_all(trimmed.unread, &mut readable).await;
    let has_deleted = delete(node, trim(readable).await.ok().and_then(|trimmed| trimmed.obsolete)).await?;
    found.map(|()| has_deleted).map_err(|error| RemoteError::OnlyLocal(Box::new(error)))
}

/// A segment of a deleted topic, if this broker leads the partition that lists it. Kafka leaves these behind if the topic had no
/// leader.
pub(super) fn orphan(node: &Node, partition: TopicIdPartition) -> Option<Arc<RemoteSegment>> {
    let image = Some(node.image()).filter(|image| image.topic(partition.topic).is_none())?;
    topic::home(node, partition).ok().filter(|(_, leader)| *leader == node.config.node_id)?;
    // In older metadata, the topic is missing because it is new.
    node.remote
        .catalog
        .log(partition)
        .segments()
        .find(|segment| segment.contents.metadata_end <= image.end().offset)
        .cloned()
}

pub(super) async fn delete(node: &Node, segment: Option<Arc<RemoteSegment>>) -> Result<bool, RemoteError> {
    let Some(segment) = segment else { return Ok(false) };
    identity::confirm(node).await?;
    if segment.state != RemoteState::DeleteStarted {
        update(node, &segment, RemoteState::DeleteStarted).await?;
    }
    let deleted = node.remote.store.delete(&segment).await;
    count(&node.counters.remote.deletions, deleted.is_ok().then_some(segment.bytes));
    deleted?;

    // A deletion also succeeds in a store that never had the objects.
    identity::confirm(node).await?;
    update(node, &segment, RemoteState::DeleteFinished).await.map(|()| true)
}

async fn update(node: &Node, segment: &RemoteSegment, state: RemoteState) -> Result<(), RemoteError> {
    let (broker, time, custom) = (node.config.node_id, node.env.wall(), segment.contents.encode());
    topic::record(node, &RemoteRecord::Updated(SegmentUpdated { id: segment.id.clone(), broker, time, custom, state }))
        .await
}
