//! Fetch.

use super::{Context, Reply, ReplyPart, ask_replicas, max_wait, resolve, throttle_time};
use crate::admission::Hold;
use crate::mailbox::replicas::{Fetch, FetchAnswer, FetchPartition, ReplicaMessage, read_failed};
use crate::node::Node;
use crate::storage::{FileSlice, Space};
use broker_core::authorizer::{Operation, Resource};
use broker_core::fetch_sessions::{PartitionState, Reader, SessionEpoch};
use broker_core::partition::Read;
use broker_core::quota::Kind;
use broker_planted::{Bug, planted};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{AbortedTransaction, ErrorCode, MonoTime, TopicIdPartition, TopicName};
use broker_wire::Segment;
use broker_wire::fetch_response::{self as fetched, CurrentLeader, DivergingEpoch, FetchedPartition, FetchedTopic};
use broker_wire::messages::FetchRequest;
use broker_wire::messages::convert::{
    from_broker_epoch, from_broker_id, from_leader_epoch, from_offset, from_topic_name, from_uuid,
};

/// The first version whose consumers can read from followers (KIP-392).
const READS_FROM_FOLLOWERS: i16 = 11;
/// The first version with topic ids instead of names (KIP-516).
const TOPIC_IDS: i16 = 13;
/// The longest topic name that a session keeps, which bounds its memory. No topic has a longer one.
const SESSION_NAME_BYTES: usize = 249;
/// Pieces of records up to this size are read into memory; larger ones are sent from their file.
const READ_MAX_BYTES: usize = 16 << 10;
/// The most that one response reads into memory; after that, small pieces are sent from their file as well.
const READ_TOTAL_BYTES: usize = 512 << 10;

/// How a request names a partition. Requests with names of topics have no topic ids, and the other way around.
type Key = (Option<TopicName>, TopicIdPartition);

/// What a request wants, together with the earlier ones of its session.
struct Wanted {
    session: Option<SessionEpoch>,
    /// Without those that rest.
    partitions: Vec<(Key, FetchPartition)>,
    has_resting: bool,
}

pub(super) async fn fetch(cx: &Context<'_>, body: FetchRequest, hold: Hold) -> Reply {
    let (node, version, now) = (cx.node, cx.version(), cx.node.env.mono());
    let replica_id = if version >= 15 { body.replica_state.replica_id } else { body.replica_id };
    let replica = from_broker_id(replica_id).map(|id| (id, from_broker_epoch(body.replica_state.replica_epoch)));
    let rack = (node.config.reads_from_followers && !body.rack_id.is_empty()).then(|| body.rack_id.clone());
    // A follower reads beyond the high watermark, and moves it (CVE-2018-1288).
    if replica.is_some() && cx.require(Operation::ClusterAction, Resource::Cluster).is_err() && !planted(Bug::Z19) {
        return respond(cx, ErrorCode::None, 0, denied(&body)).await;
    }
    // A consumer can lose its right to a partition that rests.
    let is_checked = replica.is_none() && cx.has_authorizer();
    let reader = Reader { follower: replica, may_rest: version >= TOPIC_IDS && rack.is_none() && !is_checked };
    let Wanted { session, partitions: listed, has_resting } = match in_session(node, now, version, reader, &body) {
        Ok(wanted) => wanted,
        Err(error) => return respond(cx, error, 0, Vec::new()).await,
    };
    // As in Kafka, a consumer above its quota gets nothing, and no new session.
    if replica.is_none() && cx.charge(Kind::FetchedBytes, 0.0) {
        if let Some(new) = session.filter(|_| body.session_epoch <= 0) {
            node.fetch_sessions.lock().expect("never held across a panic").end(new.id);
        }
        return respond(cx, ErrorCode::None, if body.session_epoch > 0 { body.session_id } else { 0 }, Vec::new())
            .await;
    }
    let (partitions, refused) = resolve_all(cx, &listed, body.session_epoch <= 0, is_checked);
    let read_committed = body.isolation_level == 1;
    let max_bytes = usize::try_from(super::limits::fetch_bytes(cx, body.max_bytes, replica.is_none())).unwrap_or(0);
    let fetch = Fetch {
        replica,
        read_committed,
        from_follower: version >= READS_FROM_FOLLOWERS,
        rack,
        min_bytes: usize::try_from(body.min_bytes).unwrap_or(0).min(max_bytes),
        max_bytes,
        deadline: now + max_wait(node, body.max_wait_ms),
        partitions,
        session,
    };
    // The fetch may wait long. Free what is no longer needed.
    drop(body);
    let answers = match fetch.partitions.is_empty() && !has_resting {
        true => Ok(Vec::new()),
        false => ask_replicas(node, |reply| ReplicaMessage::Fetch { fetch, reply, hold: Some(hold) }).await,
    };
    let mut answers = match answers {
        // The broker stops. The client lists all partitions again, and gets the error for each.
        Err(_) if has_resting => return respond(cx, ErrorCode::FetchSessionIdNotFound, 0, Vec::new()).await,
        answers => answers.map(Vec::into_iter),
    };
    let mut space = Space::new(max_bytes);
    let mut topics = Vec::new();
    for (index, (key, _)) in listed.into_iter().enumerate() {
        let answer = match (refused.get(&index).copied(), &mut answers) {
            (Some(error), _) | (None, &mut Err(error)) => FetchedPartition::failed(key.1.partition, error),
            (None, Ok(answers)) => {
                let answer = answers.next().expect("one for each partition");
                to_wire(node, version, read_committed, answer, &mut space).await
            }
        };
        add_if_new(node, session, key, answer, &mut topics);
    }
    for woken in answers.unwrap_or_default() {
        let key = (None, woken.partition);
        let answer = to_wire(node, version, read_committed, woken, &mut space).await;
        add_if_new(node, session, key, answer, &mut topics);
    }
    if replica.is_none() && cx.usage.is_limited() {
        let records = topics.iter().flat_map(|topic| &topic.partitions).filter_map(|one| one.records.as_ref());
        cx.charge(Kind::FetchedBytes, records.map(|records| records.size).sum::<usize>() as f64);
        throttle_time(cx, 0);
    }
    respond(cx, ErrorCode::None, session.map_or(0, |session| session.id), topics).await
}

/// The answers to a follower without the right to be one.
fn denied(body: &FetchRequest) -> Vec<FetchedTopic<RecordSlot>> {
    let topics = body.topics.iter().map(|topic| {
        let partitions = topic
            .partitions
            .iter()
            .map(|one| FetchedPartition::failed(one.partition, ErrorCode::TopicAuthorizationFailed));
        FetchedTopic {
            name: from_topic_name(&topic.topic),
            id: from_uuid(topic.topic_id),
            partitions: partitions.collect(),
        }
    });
    topics.collect()
}

/// Returns what a request wants, with the session that it belongs to.
fn in_session(
    node: &Node,
    now: MonoTime,
    version: i16,
    reader: Reader,
    body: &FetchRequest,
) -> Result<Wanted, ErrorCode> {
    let follower = reader.follower.map(|(id, _)| id);
    let has_ids = version >= TOPIC_IDS;
    let listed = body.topics.iter().flat_map(|topic| {
        let name = (!has_ids).then(|| from_topic_name(&topic.topic));
        topic.partitions.iter().map(move |partition| {
            let wanted = FetchPartition {
                partition: TopicIdPartition { topic: from_uuid(topic.topic_id), partition: partition.partition },
                offset: from_offset(partition.fetch_offset),
                current_leader_epoch: from_leader_epoch(partition.current_leader_epoch),
                last_fetched_epoch: from_leader_epoch(partition.last_fetched_epoch),
                log_start: from_offset(partition.log_start_offset),
                max_bytes: usize::try_from(partition.partition_max_bytes).unwrap_or(0),
            };
            ((name.clone(), wanted.partition), wanted)
        })
    });
    let names_fit = body.topics.iter().all(|topic| topic.topic.0.len() <= SESSION_NAME_BYTES);
    let mut sessions = node.fetch_sessions.lock().expect("never held across a panic");
    if body.session_epoch > 0 {
        if !names_fit {
            sessions.end(body.session_id);
            return Err(ErrorCode::FetchSessionIdNotFound);
        }
        let request = SessionEpoch { id: body.session_id, epoch: body.session_epoch };
        let forgotten = body.forgotten_topics_data.iter().flat_map(|topic| {
            let id = from_uuid(topic.topic_id);
            let name = (!has_ids).then(|| from_topic_name(&topic.topic));
            topic.partitions.iter().map(move |&partition| (name.clone(), TopicIdPartition { topic: id, partition }))
        });
        sessions.identify(request, reader);
        let all = sessions.update(now, request, follower, listed, forgotten)?;
        if node.config.check_invariants {
            sessions.check_invariants();
        }
        // A session uses either names or ids (KIP-516).
        if all.iter().any(|((name, _), _)| name.is_some() == has_ids) {
            sessions.end(request.id);
            return Err(ErrorCode::FetchSessionTopicIdError);
        }
        let has_resting = sessions.has_resting(request.id);
        // As in Kafka, a session ends with its last partition, and frees its slot.
        if all.is_empty() && !has_resting {
            sessions.end(request.id);
            return Ok(Wanted { session: None, partitions: all, has_resting });
        }
        return Ok(Wanted { session: Some(request), partitions: all, has_resting });
    }
    // The client does not use its former session anymore.
    sessions.end(body.session_id);
    let all: Vec<_> = listed.collect();
    let begins = body.session_epoch == 0 && names_fit;
    let session = if begins { sessions.begin(now, follower, all.iter().cloned()) } else { None };
    Ok(Wanted { session, partitions: all, has_resting: false })
}

/// Looks up the topics of a request. Returns what to read, and the errors of the other partitions by their index.
fn resolve_all(
    cx: &Context<'_>,
    listed: &[(Key, FetchPartition)],
    may_repeat: bool,
    is_checked: bool,
) -> (Vec<FetchPartition>, LeanMap<usize, ErrorCode>) {
    let image = cx.node.metadata.borrow();
    let may_read = |name: &TopicName| {
        if is_checked { cx.require(Operation::Read, Resource::Topic(name.as_str())) } else { Ok(()) }
    };
    let mut seen = (may_repeat && listed.len() > 1).then(LeanSet::new);
    let (mut partitions, mut refused) = (Vec::with_capacity(listed.len()), LeanMap::new());
    for (index, ((name, partition), wanted)) in listed.iter().enumerate() {
        let topic = match name {
            Some(name) => may_read(name).and_then(|()| resolve(&image, name, None)),
            None => image
                .topic(partition.topic)
                .ok_or(ErrorCode::UnknownTopicId)
                .and_then(|topic| may_read(&topic.name).map(|()| topic.id)),
        };
        let resolved = topic.and_then(|topic| {
            let partition = TopicIdPartition { topic, ..*partition };
            // While a fetch waits, all its partitions are read again whenever a record arrives. Reading one partition many times
            // would be too expensive.
            let is_new = seen.as_mut().is_none_or(|seen| seen.insert(partition));
            is_new.then_some(partition).ok_or(ErrorCode::InvalidRequest)
        });
        match resolved {
            Ok(partition) => partitions.push(FetchPartition { partition, ..*wanted }),
            Err(error) => {
                refused.insert(index, error);
            }
        }
    }
    (partitions, refused)
}

/// What a client knows about a partition after this answer; `None` after an error and the like.
fn state(answer: &FetchedPartition<RecordSlot>) -> Option<PartitionState> {
    let FetchedPartition { high_watermark, last_stable_offset, log_start, .. } = *answer;
    let is_plain = answer.error.is_none() && answer.diverging.is_none() && answer.preferred_read_replica.is_none();
    is_plain.then_some(PartitionState { high_watermark, last_stable_offset, log_start })
}

/// Adds an answer to the response, unless the client has it from an earlier response of its session.
fn add_if_new(
    node: &Node,
    session: Option<SessionEpoch>,
    key: Key,
    answer: FetchedPartition<RecordSlot>,
    topics: &mut Vec<FetchedTopic<RecordSlot>>,
) {
    if let Some(session) = session {
        let has_records = answer.records.as_ref().is_some_and(|records| records.size > 0);
        let mut sessions = node.fetch_sessions.lock().expect("never held across a panic");
        if !sessions.respond(session).includes(key.clone(), state(&answer), has_records) {
            return;
        }
    }
    let (name, TopicIdPartition { topic: id, .. }) = key;
    match topics.last_mut().filter(|topic| topic.id == id && name.as_ref().is_none_or(|name| topic.name == *name)) {
        Some(topic) => topic.partitions.push(answer),
        None => {
            let name = name.unwrap_or_else(|| TopicName::from(""));
            topics.push(FetchedTopic { name, id, partitions: vec![answer] });
        }
    }
}

async fn respond(cx: &Context<'_>, error: ErrorCode, session_id: i32, topics: Vec<FetchedTopic<RecordSlot>>) -> Reply {
    let response = fetched::FetchResponse {
        throttle_time_ms: cx.usage.delay_by(0),
        error,
        session_id,
        topics,
        node_endpoints: Vec::new(),
    };
    let segments = match fetched::encode(cx.version(), cx.header.correlation_id, response) {
        Ok(segments) => segments,
        Err(error) => {
            tracing::error!(%error, "cannot encode the response");
            return Reply::Close("unencodable-answer");
        }
    };
    match parts(segments).await {
        Ok(parts) => Reply::Parts(parts),
        Err(error) => {
            tracing::error!(%error, "cannot read the records of a response");
            Reply::Close("read-error")
        }
    }
}

/// Where the records of one partition are.
enum RecordSlot {
    Files(Vec<FileSlice>),
    /// They were read from the object store.
    Memory(bytes::Bytes),
}

async fn to_wire(
    node: &Node,
    version: i16,
    read_committed: bool,
    answer: FetchAnswer,
    space: &mut Space,
) -> FetchedPartition<RecordSlot> {
    let partition = answer.partition;
    let index = partition.partition;
    let mut wire = FetchedPartition::failed(index, ErrorCode::None);
    wire.aborted_transactions = read_committed.then(Vec::new);
    match &answer.read {
        Ok(Read::Records { ends, log_start, .. }) => {
            wire.high_watermark = Some(ends.high_watermark);
            wire.last_stable_offset = Some(ends.last_stable_offset);
            wire.log_start = Some(*log_start);
            if let Some(records) = answer.remote.filter(|records| space.take(records.bytes.len())) {
                wire.aborted_transactions =
                    read_committed.then(|| records.aborted.iter().map(to_wire_aborted).collect());
                wire.records =
                    Some(fetched::Records { size: records.bytes.len(), slot: RecordSlot::Memory(records.bytes) });
                return wire;
            }
            let origin = answer.data.origin();
            match answer.data.found_within(space).await {
                Ok(slices) => {
                    if let Some(search) = answer.aborted {
                        // Boxed, because most connections never need it.
                        match Box::pin(search.run(&slices)).await {
                            Ok(aborted) => {
                                let aborted = aborted.iter().map(to_wire_aborted).collect();
                                wire.aborted_transactions = Some(aborted);
                            }
                            // Without them, the reader would take aborted records for committed ones.
                            Err(error) => return FetchedPartition::failed(index, error.code()),
                        }
                    }
                    let size = slices.iter().map(|slice| slice.len).sum();
                    if let Some(traffic) = answer.traffic {
                        let mut throttle = node.leader_throttle.lock().expect("never held across a panic");
                        throttle.record(node.env.mono(), traffic, size);
                    }
                    wire.records = Some(fetched::Records { size, slot: RecordSlot::Files(slices) });
                }
                Err(error) => {
                    let replicas = node.replicas.as_ref().expect("they have answered this fetch");
                    let code = Box::pin(read_failed(replicas, partition, origin, error)).await;
                    return FetchedPartition::failed(index, code);
                }
            }
        }
        Ok(Read::Diverging { epoch, end_offset, ends, log_start }) => {
            wire.high_watermark = Some(ends.high_watermark);
            wire.last_stable_offset = Some(ends.last_stable_offset);
            wire.log_start = Some(*log_start);
            wire.diverging = Some(DivergingEpoch { epoch: *epoch, end_offset: *end_offset });
        }
        Ok(Read::Nearby { replica, ends, log_start }) => {
            wire.high_watermark = Some(ends.high_watermark);
            wire.last_stable_offset = Some(ends.last_stable_offset);
            wire.log_start = Some(*log_start);
            wire.preferred_read_replica = Some(*replica);
        }
        Err(error) => {
            wire.error = *error;
            let stale = matches!(error, ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch);
            if stale && version >= 12 {
                let image = node.metadata.borrow();
                if let Some(now) = image.partition(partition) {
                    wire.current_leader = CurrentLeader { id: now.leader, epoch: Some(now.leader_epoch) };
                }
            }
        }
    }
    wire
}

fn to_wire_aborted(aborted: &AbortedTransaction) -> fetched::AbortedTransaction {
    fetched::AbortedTransaction { producer_id: aborted.producer, first_offset: aborted.first }
}

/// Reads small pieces into memory. Large ones are sent from their files.
async fn parts(segments: Vec<Segment<RecordSlot>>) -> std::io::Result<Vec<ReplyPart>> {
    let mut parts = Vec::with_capacity(segments.len());
    let mut held = 0;
    for segment in segments {
        match segment {
            Segment::Bytes(bytes) | Segment::Records(RecordSlot::Memory(bytes)) => parts.push(ReplyPart::Bytes(bytes)),
            Segment::Records(RecordSlot::Files(slices)) => {
                for slice in slices {
                    if slice.len <= READ_MAX_BYTES && held + slice.len <= READ_TOTAL_BYTES {
                        held += slice.len;
                        let bytes = slice.file.read_at(slice.position, slice.len).await?;
                        if bytes.len() < slice.len {
                            return Err(std::io::ErrorKind::UnexpectedEof.into());
                        }
                        parts.push(ReplyPart::Bytes(bytes));
                    } else {
                        parts.push(ReplyPart::File { file: slice.file, position: slice.position, len: slice.len });
                    }
                }
            }
        }
    }
    Ok(parts)
}
