//! Checks the right in the row of each API, and those that depend on the content of a request, as in Kafka.
//!
//! The handlers of Produce, Fetch, Metadata, DescribeTopicPartitions and FindCoordinator check their topics and keys themselves.

use super::Context;
use super::context::FROM_BROKERS;
use super::refusals::{refused, split};
use crate::node::ListenerKind;
use broker_core::authorizer::Operation::{self, *};
use broker_core::authorizer::Resource::{self, *};
use broker_core::metadata::{MetadataImage, STORE_ID};
use broker_types::lean::LeanSet;
use broker_types::{ErrorCode, GroupId, TopicId};
use broker_wire::messages::convert::from_uuid;
use broker_wire::messages::groups::{OffsetFetchResult, TopicRef};
use broker_wire::messages::transactions::AddPartitionsToTxnRequest;
use broker_wire::messages::{DeleteTopicsRequest, Right};
use broker_wire::{Request, Response};

/// Takes the parts out of a request that its caller has no right to, and returns their responses. Fails if that is the whole request.
pub(super) fn check(cx: &Context<'_>, request: &mut Request) -> Result<Vec<Response>, Box<Response>> {
    if let Request::AddPartitionsToTxn(body) = request
        && cx.version() < FROM_BROKERS
    {
        return added_partitions(cx, body).map(|()| Vec::new());
    }
    match (rule(cx, request), &*request) {
        (Ok(denied), _) => Ok(denied),
        (Err(error), Request::AddPartitionsToTxn(_)) => {
            let mut response = refused(request, error);
            if let Response::AddPartitionsToTxn(body) = &mut response {
                (body.error, body.results.0) = (error, Vec::new());
            }
            Err(response.into())
        }
        (Err(error), _) => Err(refused(request, error).into()),
    }
}

fn rule(cx: &Context<'_>, request: &mut Request) -> Result<Vec<Response>, ErrorCode> {
    use Request as R;
    let whole = |operation: Operation, resource: Resource<'_>| cx.require(operation, resource).map(|()| Vec::new());
    let topic = |operation: Operation, name: &str| cx.require(operation, Topic(name));
    let group = |operation: Operation, group: &GroupId| cx.require(operation, Group(group.as_str()));
    let is_controller = cx.via.kind == ListenerKind::Controller;
    let right = request.api_key().right();
    match right {
        Right::Anyone | Right::InHandler => return Ok(Vec::new()),
        Right::OnCluster(operation) => return whole(operation, Cluster),
        Right::OnEachGroup(operation) => {
            let denied = request.take_groups(&mut |name| group(operation, name).is_ok());
            return Ok(denied.iter().map(|part| refused(part, ErrorCode::GroupAuthorizationFailed)).collect());
        }
        Right::OnGroup(operation) => group(operation, request.group().ok_or(ErrorCode::InvalidRequest)?)?,
        _ => {}
    }
    Ok(match request {
        R::Fetch(_) | R::DescribeCluster(_) if !is_controller => Vec::new(),
        R::Fetch(_) | R::AddPartitionsToTxn(_) => whole(ClusterAction, Cluster)?,
        R::WriteTxnMarkers(_) if cx.allows(Alter, Cluster) => Vec::new(),
        R::WriteTxnMarkers(_) => whole(ClusterAction, Cluster)?,
        R::DescribeCluster(_) => whole(Alter, Cluster)?,

        R::ListOffsets(body) => {
            split(body, R::ListOffsets, |body| &mut body.topics, |one| topic(Describe, one.name.as_str()))
        }
        R::OffsetForLeaderEpoch(_) if cx.allows(ClusterAction, Cluster) => Vec::new(),
        R::OffsetForLeaderEpoch(body) => {
            split(body, R::OffsetForLeaderEpoch, |body| &mut body.topics, |one| topic(Describe, &one.topic))
        }
        R::DeleteRecords(body) => {
            split(body, R::DeleteRecords, |body| &mut body.topics, |one| topic(Delete, &one.name))
        }
        R::DescribeProducers(body) => {
            split(body, R::DescribeProducers, |body| &mut body.topics, |one| topic(Read, one.topic.as_str()))
        }
        R::CreateTopics(_) if cx.allows(Create, Cluster) => Vec::new(),
        R::CreateTopics(body) => split(body, R::CreateTopics, |body| &mut body.topics, |one| topic(Create, &one.name)),
        R::CreatePartitions(body) => {
            split(body, R::CreatePartitions, |body| &mut body.topics, |one| topic(Alter, &one.name))
        }
        R::DeleteTopics(_) if cx.allows(Delete, Cluster) => Vec::new(),
        R::DeleteTopics(body) => deleted_topics(cx, body),
        R::DescribeConfigs(body) => split(
            body,
            R::DescribeConfigs,
            |body| &mut body.resources,
            |one| cx.require(DescribeConfigs, configured(one.resource_type, &one.resource_name)),
        ),
        R::AlterConfigs(body) => split(
            body,
            R::AlterConfigs,
            |body| &mut body.resources,
            |one| cx.require(AlterConfigs, configured(one.resource_type, &one.resource_name)),
        ),
        R::IncrementalAlterConfigs(body) => split(
            body,
            R::IncrementalAlterConfigs,
            |body| &mut body.resources,
            |one| match &one.configs[..] {
                // A broker records the identity of its store.
                [only] if *only.name == *STORE_ID && cx.allows(ClusterAction, Cluster) => Ok(()),
                _ => cx.require(AlterConfigs, configured(one.resource_type, &one.resource_name)),
            },
        ),

        R::ConsumerGroupHeartbeat(body) => {
            body.subscribed_topics.iter().flatten().try_for_each(|name| topic(Describe, name.as_str()))?;
            Vec::new()
        }
        R::ShareGroupHeartbeat(body) => {
            body.subscribed_topics.iter().flatten().try_for_each(|name| topic(Describe, name.as_str()))?;
            Vec::new()
        }
        R::StreamsGroupHeartbeat(body) => {
            let parts = body.topology.0.iter().flat_map(|topology| &topology.subtopologies);
            parts.flat_map(|part| part.topics()).try_for_each(|name| topic(Describe, name.as_str()))?;
            Vec::new()
        }
        R::AlterShareGroupOffsets(body) => {
            split(body, R::AlterShareGroupOffsets, |body| &mut body.topics, |asked| topic(Read, asked.name.as_str()))
        }
        R::DeleteShareGroupOffsets(body) => {
            split(body, R::DeleteShareGroupOffsets, |body| &mut body.topics, |asked| topic(Read, asked.name.as_str()))
        }
        R::OffsetCommit(body) => {
            split(body, R::OffsetCommit, |body| &mut body.topics, |one| referenced(cx, Read, &one.topic))
        }
        R::TxnOffsetCommit(body) => {
            cx.require(Write, TransactionalId(body.transactional_id.as_str()))?;
            group(Read, &body.group)?;
            split(body, R::TxnOffsetCommit, |body| &mut body.topics, |one| topic(Read, one.topic.as_str()))
        }
        R::OffsetDelete(body) => {
            split(body, R::OffsetDelete, |body| &mut body.topics, |one| topic(Read, one.name.as_str()))
        }

        R::InitProducerId(body) => match &body.transactional_id {
            Some(id) => whole(Write, TransactionalId(id))?,
            None if cx.allows(IdempotentWrite, Cluster) || cx.allows_any_write() => Vec::new(),
            None => whole(IdempotentWrite, Cluster)?,
        },
        R::AddOffsetsToTxn(body) => {
            cx.require(Write, TransactionalId(body.transactional_id.as_str()))?;
            whole(Read, Group(body.group.as_str()))?
        }
        R::EndTxn(body) => whole(Write, TransactionalId(body.transactional_id.as_str()))?,
        R::DescribeTransactions(body) => split(
            body,
            R::DescribeTransactions,
            |body| &mut body.transactional_ids,
            |id| cx.require(Describe, TransactionalId(id.as_str())),
        ),
        _ if matches!(right, Right::OnGroup(_)) => Vec::new(),
        _ => return Err(ErrorCode::ClusterAuthorizationFailed),
    })
}

/// The resource that protects settings of this type.
fn configured(kind: i8, name: &str) -> Resource<'_> {
    match kind {
        2 => Topic(name),
        32 => Group(name),
        _ => Cluster,
    }
}

/// An unknown id is refused here, because the handler may have newer metadata.
fn name_of(image: &MetadataImage, id: TopicId) -> Result<&str, ErrorCode> {
    image.topic(id).map(|topic| topic.name.as_str()).ok_or(ErrorCode::UnknownTopicId)
}

fn referenced(cx: &Context<'_>, operation: Operation, topic: &TopicRef) -> Result<(), ErrorCode> {
    match topic {
        TopicRef::Name(name) => cx.require(operation, Topic(name.as_str())),
        TopicRef::Id(id) => cx.require(operation, Topic(name_of(&cx.node.image(), *id)?)),
    }
}

fn deleted_topics(cx: &Context<'_>, body: &mut DeleteTopicsRequest) -> Vec<Response> {
    let image = cx.node.image();
    // Only who may describe a topic learns that it does not exist.
    let named = |name: &str| {
        cx.require(Describe, Topic(name))?;
        match image.topic_by_name(&name.into()) {
            None if !cx.allows(Delete, Topic(name)) => Err(ErrorCode::UnknownTopicOrPartition),
            _ => cx.require(Delete, Topic(name)),
        }
    };
    let mut denied = split(body, Request::DeleteTopics, |body| &mut body.topic_names, |name| named(name));
    denied.extend(split(
        body,
        Request::DeleteTopics,
        |body| &mut body.topics,
        |one| match &one.name {
            Some(name) => named(name),
            None => cx.require(Delete, Topic(name_of(&image, from_uuid(one.topic_id))?)),
        },
    ));
    denied
}

/// A producer adds all its partitions or none.
fn added_partitions(cx: &Context<'_>, body: &AddPartitionsToTxnRequest) -> Result<(), Box<Response>> {
    let refusal = |error: ErrorCode| refused(&Request::AddPartitionsToTxn(body.clone()), error);
    for one in &body.transactions.0 {
        cx.require(Write, TransactionalId(one.transactional_id.as_str())).map_err(refusal)?;
        if let Err(error) = one.topics.iter().try_for_each(|topic| cx.require(Write, Topic(topic.topic.as_str()))) {
            let mut response = refusal(error);
            if let Response::AddPartitionsToTxn(body) = &mut response {
                let topics = body.results.0.iter_mut().flat_map(|result| &mut result.topics);
                let allowed = topics.filter(|topic| cx.allows(Write, Topic(topic.topic.as_str())));
                allowed
                    .flat_map(|topic| &mut topic.partitions)
                    .for_each(|one| one.error = ErrorCode::OperationNotAttempted);
            }
            return Err(response.into());
        }
    }
    Ok(())
}

/// The groups for which a request wants the offsets of all topics.
pub(super) fn whole_groups(request: &Request) -> LeanSet<GroupId> {
    let Request::OffsetFetch(body) = request else { return LeanSet::new() };
    body.groups.0.iter().filter(|group| group.topics.is_none()).map(|group| group.group.clone()).collect()
}

/// Removes from a response what its caller may not describe.
pub(super) fn hide(cx: &Context<'_>, response: &mut Response, whole_groups: &LeanSet<GroupId>) {
    let sees = |resource: Resource<'_>| cx.allows(Describe, resource);
    match response {
        Response::ListGroups(body) if !sees(Cluster) => body.groups.retain(|one| sees(Group(one.group.as_str()))),
        Response::ListTransactions(body) => {
            body.transactions.retain(|one| sees(TransactionalId(one.transactional_id.as_str())));
        }
        Response::DescribeTransactions(body) => {
            body.transactions.iter_mut().for_each(|one| one.topics.retain(|topic| sees(Topic(topic.topic.as_str()))));
        }
        Response::OffsetFetch(body) => {
            for group in body.groups.0.iter_mut().filter(|group| group.error.is_none()) {
                hide_offsets(cx, group, whole_groups.contains(&group.group));
            }
        }
        Response::ConsumerGroupDescribe(body) => {
            for group in &mut body.groups {
                let mut topics =
                    group.members.iter().flat_map(|one| one.assignment.partitions.iter().chain(&one.target.partitions));
                if !topics.all(|topic| sees(Topic(topic.name.as_str()))) {
                    (group.error, group.members) = (ErrorCode::TopicAuthorizationFailed, Vec::new());
                }
            }
        }
        Response::ShareGroupDescribe(body) => {
            for group in &mut body.groups {
                if !group
                    .members
                    .iter()
                    .flat_map(|member| &member.assignment.partitions)
                    .all(|topic| sees(Topic(topic.name.as_str())))
                {
                    (group.error, group.members) = (ErrorCode::TopicAuthorizationFailed, Vec::new());
                }
            }
        }
        Response::StreamsGroupDescribe(body) => {
            for group in &mut body.groups {
                let is_visible = group.subtopologies().all(|part| {
                    let internal = part.changelogs.iter().chain(&part.repartition_sources).map(|topic| &topic.name);
                    internal.chain(&part.sources).chain(&part.repartition_sinks).all(|name| sees(Topic(name.as_str())))
                });
                if !is_visible {
                    (group.error, group.topology.0, group.members) =
                        (ErrorCode::TopicAuthorizationFailed, None, Vec::new());
                }
            }
        }
        Response::CreateTopics(body) => {
            for topic in body
                .topics
                .iter_mut()
                .filter(|one| one.error_code == 0 && !cx.allows(DescribeConfigs, Topic(&one.name)))
            {
                (topic.configs, topic.num_partitions, topic.replication_factor) = (Some(Vec::new()), -1, -1);
                // Older versions have no such field.
                topic.topic_config_error_code =
                    if cx.version() >= 5 { ErrorCode::TopicAuthorizationFailed.code() } else { 0 };
            }
        }
        _ => {}
    }
}

fn hide_offsets(cx: &Context<'_>, group: &mut OffsetFetchResult, wants_all: bool) {
    group.topics.retain_mut(|topic| {
        let Err(error) = referenced(cx, Describe, &topic.topic) else { return true };
        for one in &mut topic.partitions {
            (one.offset, one.leader_epoch, one.metadata, one.error) = (None, None, Some("".into()), error);
        }
        !wants_all
    });
}
