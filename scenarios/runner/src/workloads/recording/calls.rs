//! The requests and responses from which the judge checks timeouts and the isolation of transactions.

use super::error_codes::{Expected, Replies};
use super::share_calls;
use crate::cluster::state::view::advertised::Lookup;
use crate::workloads::Scene;
use broker_client::ResponseListener;
use broker_types::lean::LeanMap;
use broker_types::observation::WaitEnd;
use broker_types::{
    ErrorCode, GroupId, MemberId, NodeId, Offset, ProducerEpoch, ProducerId, TopicIdPartition, TopicName,
    TopicPartition,
};
use broker_wire::messages::convert::{from_broker_id, from_uuid};
use broker_wire::messages::groups::{OffsetFetchResponse, TopicRef};
use broker_wire::messages::{FetchRequest, FetchResponse};
use broker_wire::record_batch::BatchHeader;
use broker_wire::{Request, Response};
use checker::{Answer, BatchEnd, Call, Context, CoordinatorAnswer, FetchedPartition, Received, Sent};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Returns a listener for the calls of one client. Its last argument is whether a response to Fetch has the log start.
/// `host` is `None` for the runner's own clients, whose waits no report explains.
pub(crate) fn listener(
    scene: Scene,
    client_id: String,
    host: Option<String>,
) -> impl Fn(NodeId, &Request, bool) -> Option<ResponseListener> + Send + Sync {
    let routes = scene.shared.sample().and(host.clone()).map(super::routes::Routes::new);
    let follows_responses = scene.shared.view(|view| !view.advertised.hosts.is_empty());
    let client = Arc::new((scene, client_id, Replies::default(), host, routes));
    // The positions in the fetch session with each broker.
    let sessions: Mutex<LeanMap<NodeId, LeanMap<_, _>>> = Mutex::default();
    move |node, request, has_log_start| {
        let sent = client.0.now();
        if let Request::OffsetCommit(body) = request {
            client.0.recorder.commit_sent(sent, body);
        }
        let changes = share_calls::resets(request).chain(offset_deletions(request));
        for request in convert(request).into_iter().chain(claim(request)).chain(changes) {
            client.0.shared.judge(|judge| judge.sent(sent, request));
        }
        let (mut asked, client) = (Asked::of(request, has_log_start), client.clone());
        let mut expected = Expected::of(&client.0, request);
        if let (Request::Fetch(body), Some(Asked::Records { positions, .. })) = (request, &mut asked)
            && body.session_epoch >= 0
        {
            let mut sessions = sessions.lock().expect("a world has one thread");
            let session = sessions.entry(node).or_default();
            if body.session_epoch == 0 {
                session.clear();
            }
            for topic in &body.forgotten_topics_data {
                for &partition in &topic.partitions {
                    session.remove(&TopicIdPartition { topic: from_uuid(topic.topic_id), partition });
                }
            }
            session.extend(positions.iter().copied());
            *positions = session.iter().map(|(partition, offset)| (*partition, *offset)).collect();
        }
        if let Some(Asked::Records { positions, .. }) = &asked {
            expected.fetches(&client.0, positions);
        }
        // Clients give bootstrap servers negative ids: -1 is broker 1.
        let broker = NodeId(node.0.abs());
        let positions = if let Some(Asked::Records { positions, .. }) = &asked { &positions[..] } else { &[] };
        let waiting = client.3.as_ref().map(|host| client.0.note_request(host, request, &expected.about, positions));
        if let Some(routes) = &client.4 {
            routes.sent(&client.0, broker, request, positions);
        }
        let rack = if let Request::Fetch(body) = request { body.rack_id.as_str().to_owned() } else { String::new() };
        let lookup = if follows_responses { Lookup::of(request) } else { None };
        let of_member = crate::history::MemberRequest::of(sent, request);
        Some(Box::new(move |result: Result<&Response, WaitEnd>| {
            let response = result.ok();
            let (scene, client_id, replies, host, routes) = &*client;
            if let Some((lookup, response)) = lookup.zip(response) {
                scene.shared.follow_response(lookup, response);
            }
            let call = Call { broker, sent, ended: scene.now() };
            if let Some((request, response)) = of_member.zip(response) {
                scene.recorder.member_answered(request, call.ended, response);
            }
            let reply = replies.complete(scene, call.broker, expected, response);
            if let Some((host, waiting)) = host.as_ref().zip(waiting) {
                scene.note_reply(host, waiting, call, &reply, result.err().unwrap_or(WaitEnd::Over));
            }
            if let Some(routes) = routes {
                routes.answered(scene, broker, &reply);
            }
            if reply.is_answered {
                scene.shared.answered(&reply);
            }
            scene.shared.judge(|judge| judge.received(call, &Received::Reply(reply)));
            let Some(asked) = asked else { return };
            // A client that stands still gets the response late. This is not the broker's fault.
            if matches!(asked, Asked::RebalancePhase(..)) && scene.shared.members.has_paused(client_id, sent) {
                return;
            }
            let nearby = nearby_replicas(scene, &rack, response);
            scene.shared.judge(|judge| {
                for received in asked.answered(judge.context(), response).into_iter().chain(nearby) {
                    judge.received(call, &received);
                }
            });
        }) as ResponseListener)
    }
}

/// A leader may send a consumer only to a replica in the consumer's rack (KIP-392).
fn nearby_replicas(scene: &Scene, rack: &str, response: Option<&Response>) -> Vec<Received> {
    let Some(Response::Fetch(body)) = response.filter(|_| !rack.is_empty()) else { return Vec::new() };
    let named = body
        .responses
        .iter()
        .flat_map(|topic| &topic.partitions)
        .filter_map(|one| from_broker_id(one.preferred_read_replica));
    let answers = named.map(|node| Answer::Prescribed {
        request: format!("the rack of the preferred replica {node}"),
        expected: rack.to_owned(),
        found: scene.shared.settings(|settings| settings.scenario.cluster.rack_of(node).unwrap_or("none").to_owned()),
    });
    answers.map(Received::Answer).collect()
}

fn convert(request: &Request) -> Option<Sent> {
    let contact = |group: &GroupId, member: &MemberId| Sent::Contact { group: group.clone(), member: member.clone() };
    Some(match request {
        Request::JoinGroup(body) => Sent::Join {
            group: body.group.clone(),
            member: body.member.clone(),
            session: Some(body.session_timeout),
            rebalance: body.rebalance_timeout.or(Some(body.session_timeout)),
        },
        Request::ConsumerGroupHeartbeat(body) if body.member_epoch <= 0 => Sent::Join {
            group: body.group.clone(),
            member: body.member.clone(),
            session: None,
            rebalance: body.rebalance_timeout,
        },
        Request::StreamsGroupHeartbeat(body) if body.member_epoch <= 0 => Sent::Join {
            group: body.group.clone(),
            member: body.member.clone(),
            session: None,
            rebalance: body.rebalance_timeout,
        },
        Request::StreamsGroupHeartbeat(body) => contact(&body.group, &body.member),
        Request::ShareFetch(_) | Request::ShareAcknowledge(_) => Sent::Share(share_calls::asked(request)?),
        Request::ConsumerGroupHeartbeat(body) => contact(&body.group, &body.member),
        Request::LeaveGroup(body) => {
            Sent::Leave { group: body.group.clone(), member: body.members.0.first()?.member.clone() }
        }
        Request::Heartbeat(body) => contact(&body.group, &body.member),
        Request::SyncGroup(body) => contact(&body.group, &body.member),
        Request::OffsetCommit(body) => contact(&body.group, &body.member),
        Request::TxnOffsetCommit(body) => contact(&body.group, &body.member),
        Request::InitProducerId(body) => Sent::InitProducer {
            id: body.transactional_id.as_ref()?.0.as_str().into(),
            timeout: Duration::from_millis(u64::try_from(body.transaction_timeout_ms).ok()?),
        },
        _ => return None,
    })
}

fn offset_deletions(request: &Request) -> impl Iterator<Item = Sent> {
    let groups = match request {
        Request::OffsetDelete(body) => std::slice::from_ref(&body.group),
        Request::DeleteGroups(body) => &body.groups[..],
        _ => &[],
    };
    groups.iter().cloned().map(Sent::DeleteOffsets)
}

/// What a request can take from other clients: an instance id, or the stable offsets of a group.
fn claim(request: &Request) -> Option<Sent> {
    let (group, instance, member) = match request {
        Request::JoinGroup(body) if body.member.as_str().is_empty() => {
            (&body.group, &body.group_instance, &body.member)
        }
        Request::ConsumerGroupHeartbeat(body) if body.member_epoch == 0 => (&body.group, &body.instance, &body.member),
        Request::TxnOffsetCommit(body) => {
            return Some(Sent::Offsets { group: body.group.clone(), producer: body.producer_id });
        }
        _ => return None,
    };
    Some(Sent::Instance { group: group.clone(), instance: instance.as_deref()?.to_owned(), member: member.clone() })
}

/// The part of a request that its response does not repeat.
enum Asked {
    Records { positions: Vec<(TopicIdPartition, Offset)>, read_committed: bool, has_log_start: bool },
    Heartbeat(GroupId, i32),
    RebalancePhase(GroupId, &'static str),
    Commit(GroupId),
    Share(checker::ShareCall),
    Lags,
    Join(GroupId, MemberId),
    End(ProducerId, ProducerEpoch),
    PendingOffsets(GroupId, ProducerId),
    Offsets { first_group: GroupId, require_stable: bool },
}

impl Asked {
    fn of(request: &Request, has_log_start: bool) -> Option<Asked> {
        Some(match request {
            Request::Fetch(body) => {
                Asked::Records { positions: positions(body), read_committed: body.isolation_level == 1, has_log_start }
            }
            Request::Heartbeat(body) => Asked::Heartbeat(body.group.clone(), body.generation),
            Request::JoinGroup(body) => Asked::RebalancePhase(body.group.clone(), "JoinGroup"),
            Request::SyncGroup(body) => Asked::RebalancePhase(body.group.clone(), "SyncGroup"),
            // Coordinators report no negative offsets.
            Request::OffsetCommit(body)
                if body
                    .topics
                    .iter()
                    .flat_map(|topic| &topic.partitions)
                    .all(|one| one.offset >= Some(Offset::ZERO)) =>
            {
                Asked::Commit(body.group.clone())
            }
            Request::ConsumerGroupHeartbeat(body) if body.member_epoch == 0 => {
                Asked::Join(body.group.clone(), body.member.clone())
            }
            Request::ShareFetch(_) | Request::ShareAcknowledge(_) => Asked::Share(share_calls::asked(request)?),
            Request::DescribeShareGroupOffsets(_) => Asked::Lags,
            Request::EndTxn(body) => Asked::End(body.producer_id, body.producer_epoch),
            Request::TxnOffsetCommit(body) => Asked::PendingOffsets(body.group.clone(), body.producer_id),
            Request::OffsetFetch(body) => Asked::Offsets {
                first_group: body.groups.0.first()?.group.clone(),
                require_stable: body.require_stable,
            },
            _ => return None,
        })
    }

    fn answered(self, ctx: &Context, response: Option<&Response>) -> Vec<Received> {
        match (self, response) {
            (Asked::Records { positions, read_committed, has_log_start }, Some(Response::Fetch(body))) => {
                records(&positions, read_committed, has_log_start, body)
            }
            (Asked::Heartbeat(group, generation), Some(Response::Heartbeat(body))) if body.error.is_none() => {
                vec![Received::Heartbeat { group, generation }]
            }
            (Asked::Share(call), _) => vec![share_calls::answered(call, response, headers)],
            (Asked::Lags, Some(response)) => share_calls::lags(response),
            (Asked::RebalancePhase(group, api), _) => vec![Received::RebalancePhase { group, api }],
            (Asked::Commit(group), Some(Response::OffsetCommit(body)))
                if body.topics.iter().flat_map(|topic| &topic.partitions).any(|one| one.error.is_none()) =>
            {
                vec![Received::FromCoordinator(CoordinatorAnswer::Committed { group })]
            }
            (Asked::Join(group, member), Some(Response::ConsumerGroupHeartbeat(body))) => {
                vec![Received::FromCoordinator(CoordinatorAnswer::Joined { group, member, error: body.error })]
            }
            (Asked::End(producer, epoch), Some(Response::EndTxn(body))) if body.producer_id == Some(producer) => {
                let ended = |next| Received::FromCoordinator(CoordinatorAnswer::Ended { producer, epoch, next });
                body.producer_epoch.map(ended).into_iter().collect()
            }
            (Asked::PendingOffsets(group, producer), Some(Response::TxnOffsetCommit(body))) => {
                let partitions = body.topics.iter().flat_map(|topic| {
                    let accepted = topic.partitions.iter().filter(|one| one.error.is_none());
                    accepted.map(|one| TopicPartition { topic: topic.topic.clone(), partition: one.partition })
                });
                partitions
                    .map(|partition| Received::PendingOffset { group: group.clone(), partition, producer })
                    .collect()
            }
            (Asked::Offsets { first_group, require_stable }, Some(Response::OffsetFetch(body))) => {
                offsets(ctx, &first_group, require_stable, body)
            }
            _ => Vec::new(),
        }
    }
}

/// The fetch offset of each partition, sorted.
fn positions(request: &FetchRequest) -> Vec<(TopicIdPartition, Offset)> {
    let mut positions = Vec::new();
    for topic in &request.topics {
        let id = |partition| TopicIdPartition { topic: from_uuid(topic.topic_id), partition };
        positions.extend(topic.partitions.iter().map(|one| (id(one.partition), Offset(one.fetch_offset))));
    }
    positions.sort();
    positions
}

fn records(
    positions: &[(TopicIdPartition, Offset)],
    read_committed: bool,
    has_log_start: bool,
    response: &FetchResponse,
) -> Vec<Received> {
    let mut received = Vec::new();
    for topic in &response.responses {
        for one in &topic.partitions {
            let partition = TopicIdPartition { topic: from_uuid(topic.topic_id), partition: one.partition_index };
            let Ok(at) = positions.binary_search_by_key(&partition, |(id, _)| *id) else { continue };
            if one.error_code != 0 {
                let answer = checker::Answer::OutOfRange { partition, offset: positions[at].1 };
                received
                    .extend((one.error_code == ErrorCode::OffsetOutOfRange.code()).then_some(Received::Answer(answer)));
                continue;
            }
            let aborted = one.aborted_transactions.iter().flatten();
            let returned = one.records.as_deref().map(headers).unwrap_or_default();
            let data = returned.iter().filter(|batch| read_committed && batch.is_transactional && !batch.is_control);
            received.push(Received::Records(FetchedPartition {
                partition,
                fetch_offset: positions[at].1,
                log_start: Offset(one.log_start_offset),
                has_log_start,
                last_stable: Offset(one.last_stable_offset),
                high_watermark: Offset(one.high_watermark),
                batches: data.filter_map(|batch| Some((batch.producer?.id, batch.last))).collect(),
                aborted: aborted.map(|one| (ProducerId(one.producer_id.0), Offset(one.first_offset))).collect(),
                returned,
            }));
        }
    }
    received
}

/// Reads only the headers. The last batch of a response may be incomplete, and then does not count.
fn headers(mut bytes: &[u8]) -> Vec<BatchEnd> {
    let mut batches = Vec::new();
    while let Ok(header) = BatchHeader::parse(bytes)
        && let Some(rest) = bytes.get(header.size()..)
    {
        batches.push(crate::observers::files::replica_files::batch_end(header.summary()));
        bytes = rest;
    }
    batches
}

fn offsets(
    ctx: &Context,
    first_group: &GroupId,
    require_stable: bool,
    response: &OffsetFetchResponse,
) -> Vec<Received> {
    let mut received = Vec::new();
    for result in response.groups.0.iter().filter(|result| result.error.is_none()) {
        // Before version 8, a request has one group, and the response does not name it.
        let group =
            if result.group.as_str().is_empty() && response.groups.0.len() == 1 { first_group } else { &result.group };
        for topic in &result.topics {
            let name = match &topic.topic {
                TopicRef::Name(name) => Some(name.clone()),
                TopicRef::Id(id) => ctx.topics.get(id).map(|name| TopicName::from(name.as_str())),
            };
            let Some(name) = name else { continue };
            for one in &topic.partitions {
                let is_refused = one.error == ErrorCode::UnstableOffsetCommit;
                let partition = TopicPartition { topic: name.clone(), partition: one.partition };
                if one.error.is_none() {
                    let (group, partition) = (group.clone(), partition.clone());
                    received.push(Received::Offset { group, partition, offset: one.offset });
                }
                if require_stable && (is_refused || one.error.is_none()) {
                    received.push(Received::StableOffset { group: group.clone(), partition, is_refused });
                }
            }
        }
    }
    received
}
