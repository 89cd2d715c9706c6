//! Metadata, DescribeCluster and DescribeTopicPartitions.

use super::Context;
use super::auto_create::{coordinators_topic, create};
use crate::node::{ListenerKind, Node, Via};
use broker_core::authorizer::{Operation, Resource};
use broker_core::metadata::{BrokerRegistration, MetadataImage, PartitionRegistration, TopicImage};
use broker_types::{BrokerId, CoordinatorKind, ErrorCode, TopicId, TopicName};
use broker_wire::Response;
use broker_wire::messages::convert::{
    from_optional_uuid, from_topic_name, text, to_broker_id, to_broker_ids, to_topic_name, to_uuid,
};
use broker_wire::messages::{
    DescribeClusterRequest, DescribeClusterResponse, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
    MetadataRequest, MetadataResponse, create_topics_request, describe_cluster_response,
    describe_topic_partitions_response, metadata_response,
};
use std::sync::Arc;

pub(super) fn metadata(cx: &Context<'_>, body: &MetadataRequest) -> Response {
    let (node, via, version, image) = (cx.node, cx.via, cx.version(), cx.node.image());
    let may_create = (version < 4 || body.allow_auto_topic_creation) && node.config.settings.auto_create_topics;
    let all = || {
        let visible = image
            .topics()
            .values()
            .filter(|topic| cx.allows(Operation::Describe, Resource::Topic(topic.name.as_str())));
        visible.map(|topic| described(&image, via, topic, version)).collect()
    };
    let mut missing = Vec::new();
    let mut topics: Vec<metadata_response::MetadataResponseTopic> = match &body.topics {
        // Null means all topics, and so does an empty list in version 0.
        None => all(),
        Some(list) if list.is_empty() && version == 0 => all(),
        Some(list) => list
            .iter()
            .map(|wanted| {
                let id = from_optional_uuid(wanted.topic_id);
                let name = wanted.name.as_ref().map(from_topic_name);
                let found = match (id, &name) {
                    (Some(id), _) => image.topic(id),
                    (None, Some(name)) => image.topic_by_name(name),
                    (None, None) => None,
                };
                let protected = found.map(|topic| &topic.name).or(name.as_ref().filter(|_| id.is_none()));
                if let Some(Err(error)) =
                    protected.map(|name| cx.require(Operation::Describe, Resource::Topic(name.as_str())))
                {
                    return unknown(name.as_ref().filter(|_| id.is_none()), id, error);
                }
                if let Some(topic) = found {
                    return described(&image, via, topic, version);
                }
                let error = match (&name, id) {
                    (_, Some(_)) => ErrorCode::UnknownTopicId,
                    (Some(name), None) if !is_legal(name) => ErrorCode::InvalidTopicException,
                    _ => ErrorCode::UnknownTopicOrPartition,
                };
                if let (Some(name), ErrorCode::UnknownTopicOrPartition) = (&name, error)
                    && may_create
                    // Only tiered storage has the right replicas for it.
                    && name.as_str() != TopicName::REMOTE_METADATA
                {
                    if !cx.allows(Operation::Create, Resource::Cluster)
                        && let Err(error) = cx.require(Operation::Create, Resource::Topic(name.as_str()))
                    {
                        return unknown(Some(name), id, error);
                    }
                    missing.push(name.clone());
                }
                unknown(name.as_ref(), id, error)
            })
            .collect(),
    };
    for topic in &mut topics {
        let name = topic.name.as_ref().map_or("", |name| name.0.as_str());
        let is_denied = topic.error_code == ErrorCode::TopicAuthorizationFailed.code();
        topic.topic_authorized_operations =
            cx.operations(Resource::Topic(name), body.include_topic_authorized_operations && !is_denied);
    }
    if !missing.is_empty() {
        let with_defaults = |name: &TopicName| {
            for &kind in CoordinatorKind::ALL {
                if name.as_str() == kind.topic() {
                    return coordinators_topic(node, kind);
                }
            }
            let topic = create_topics_request::CreatableTopic::default().with_name(to_topic_name(name));
            topic.with_num_partitions(-1).with_replication_factor(-1)
        };
        create(node, cx.forwarded(), missing.iter().map(with_defaults).collect());
    }
    let brokers = active_brokers(&image).filter_map(|broker| {
        let endpoint = endpoint(via, broker)?;
        Some(
            metadata_response::MetadataResponseBroker::default()
                .with_node_id(to_broker_id(Some(broker.broker)))
                .with_host(text(&endpoint.host))
                .with_port(i32::from(endpoint.port))
                .with_rack(broker.rack.as_deref().map(text)),
        )
    });
    Response::Metadata(
        MetadataResponse::default()
            .with_brokers(brokers.collect())
            .with_cluster_id(Some(text(&node.config.cluster_id)))
            .with_controller_id(to_broker_id(contact(node, &image)))
            .with_topics(topics)
            .with_cluster_authorized_operations(
                cx.operations(Resource::Cluster, body.include_cluster_authorized_operations),
            ),
    )
}

/// Whether Kafka accepts this topic name (Topic.validate).
fn is_legal(name: &TopicName) -> bool {
    let name = name.as_str();
    !name.is_empty()
        && name != "."
        && name != ".."
        && name.len() <= 249
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-'))
}

fn active_brokers(image: &MetadataImage) -> impl Iterator<Item = &Arc<BrokerRegistration>> {
    image.brokers().values().filter(|broker| !broker.fenced)
}

/// A broker's address for the clients of a listener; `None` if it has no listener of that name.
pub(super) fn endpoint<'a>(
    via: &Via,
    broker: &'a BrokerRegistration,
) -> Option<&'a broker_wire::records::metadata::Endpoint> {
    broker.endpoints.iter().find(|endpoint| endpoint.name.eq_ignore_ascii_case(&via.advertised))
}

/// The broker that clients use as controller. Any unfenced one works, because brokers forward requests. Kafka picks one at random;
/// this broker names itself if possible, which saves a hop.
fn contact(node: &Node, image: &MetadataImage) -> Option<BrokerId> {
    let own = node.config.node_id;
    active_brokers(image)
        .map(|broker| broker.broker)
        .find(|id| *id == own)
        .or_else(|| active_brokers(image).map(|broker| broker.broker).next())
}

fn described(
    image: &MetadataImage,
    via: &Via,
    topic: &TopicImage,
    version: i16,
) -> metadata_response::MetadataResponseTopic {
    let partitions = topic.partitions.iter().map(|(index, partition)| {
        let (error, leader) = leader_or_error(image, via, partition);
        // Before version 1, an offline replica causes an error for the whole partition.
        let error = if version < 1 && error.is_none() && !offline(image, via, partition).is_empty() {
            ErrorCode::ReplicaNotAvailable
        } else if version < 6 && error == ErrorCode::ListenerNotFound {
            ErrorCode::LeaderNotAvailable
        } else {
            error
        };
        metadata_response::MetadataResponsePartition::default()
            .with_error_code(error.code())
            .with_partition_index(*index)
            .with_leader_id(to_broker_id(leader))
            .with_leader_epoch(partition.leader_epoch.0)
            .with_replica_nodes(to_broker_ids(&partition.replicas))
            .with_isr_nodes(to_broker_ids(&partition.isr))
            .with_offline_replicas(to_broker_ids(&offline(image, via, partition)))
    });
    metadata_response::MetadataResponseTopic::default()
        .with_name(Some(to_topic_name(&topic.name)))
        .with_is_internal(topic.name.is_internal())
        .with_topic_id(to_uuid(topic.id))
        .with_partitions(partitions.collect())
}

fn unknown(
    name: Option<&TopicName>,
    id: Option<TopicId>,
    error: ErrorCode,
) -> metadata_response::MetadataResponseTopic {
    let wire = metadata_response::MetadataResponseTopic::default()
        .with_error_code(error.code())
        .with_name(name.map(to_topic_name));
    match id {
        Some(id) => wire.with_topic_id(to_uuid(id)),
        None => wire,
    }
}

fn leader_or_error(
    image: &MetadataImage,
    via: &Via,
    partition: &PartitionRegistration,
) -> (ErrorCode, Option<BrokerId>) {
    match partition.leader.and_then(|leader| image.broker(leader)).filter(|broker| !broker.fenced) {
        Some(leader) if endpoint(via, leader).is_some() => (ErrorCode::None, Some(leader.broker)),
        Some(_) => (ErrorCode::ListenerNotFound, None),
        None => (ErrorCode::LeaderNotAvailable, None),
    }
}

fn offline(image: &MetadataImage, via: &Via, partition: &PartitionRegistration) -> Vec<BrokerId> {
    let is_down =
        |id: &BrokerId| image.broker(*id).is_none_or(|broker| broker.fenced || endpoint(via, broker).is_none());
    partition.replicas.iter().copied().filter(|id| is_down(id) || partition.is_lost(*id)).collect()
}

/// Describes the brokers, or on a controller listener the controllers (KIP-919).
pub(super) fn describe_cluster(cx: &Context<'_>, body: &DescribeClusterRequest) -> Response {
    let (node, via) = (cx.node, cx.via);
    let endpoint_type = if via.kind == ListenerKind::Broker { 1 } else { 2 };
    if body.endpoint_type != endpoint_type {
        let is_known = matches!(body.endpoint_type, 1 | 2);
        let error = if is_known { ErrorCode::MismatchedEndpointType } else { ErrorCode::UnsupportedEndpointType };
        // Like Kafka's, the response has nothing else. Version 0 has no endpoint type.
        return Response::DescribeCluster(
            DescribeClusterResponse::default()
                .with_error_code(error.code())
                .with_error_message(Some(text("this listener describes the other kind of endpoints"))),
        );
    }
    let wire = DescribeClusterResponse::default()
        .with_error_message(None)
        .with_endpoint_type(endpoint_type)
        .with_cluster_id(text(&node.config.cluster_id))
        .with_cluster_authorized_operations(
            cx.operations(Resource::Cluster, body.include_cluster_authorized_operations),
        );
    if via.kind == ListenerKind::Controller {
        let brokers = node.controllers.voters().into_iter().map(|voter| {
            describe_cluster_response::DescribeClusterBroker::default()
                .with_broker_id(to_broker_id(Some(voter.id)))
                .with_host(text(&voter.host))
                .with_port(i32::from(voter.port))
                .with_rack(None)
        });
        let leader = node.leader.borrow().leader;
        return Response::DescribeCluster(
            wire.with_controller_id(to_broker_id(leader)).with_brokers(brokers.collect()),
        );
    }
    let image = node.image();
    let brokers = image.brokers().values().filter(|broker| !broker.fenced || body.include_fenced_brokers);
    let brokers = brokers.filter_map(|broker| {
        let endpoint = endpoint(via, broker)?;
        Some(
            describe_cluster_response::DescribeClusterBroker::default()
                .with_broker_id(to_broker_id(Some(broker.broker)))
                .with_host(text(&endpoint.host))
                .with_port(i32::from(endpoint.port))
                .with_rack(broker.rack.as_deref().map(text))
                .with_is_fenced(broker.fenced),
        )
    });
    Response::DescribeCluster(
        wire.with_controller_id(to_broker_id(contact(node, &image))).with_brokers(brokers.collect()),
    )
}

/// Returns topics in pages, sorted by name (KIP-966).
pub(super) fn describe_topic_partitions(cx: &Context<'_>, body: &DescribeTopicPartitionsRequest) -> Response {
    use describe_topic_partitions_response as wire;
    let (via, image) = (cx.via, cx.node.image());
    let mut names: Vec<TopicName> = if body.topics.is_empty() {
        image
            .topic_ids()
            .keys()
            .filter(|name| cx.allows(Operation::Describe, Resource::Topic(name.as_str())))
            .cloned()
            .collect()
    } else {
        body.topics.iter().map(|topic| from_topic_name(&topic.name)).collect()
    };
    names.sort();
    names.dedup();
    let from = body.cursor.as_ref().map(|cursor| (from_topic_name(&cursor.topic_name), cursor.partition_index.max(0)));
    let mut left = usize::try_from(body.response_partition_limit).unwrap_or(0).clamp(1, 2000);
    let mut topics = Vec::new();
    let mut next_cursor = None;
    'topics: for name in names {
        if from.as_ref().is_some_and(|(first, _)| name < *first) {
            continue;
        }
        let mut described = wire::DescribeTopicPartitionsResponseTopic::default().with_name(Some(to_topic_name(&name)));
        if let Err(error) = cx.require(Operation::Describe, Resource::Topic(name.as_str())) {
            topics.push(described.with_error_code(error.code()));
            continue;
        }
        described.topic_authorized_operations = cx.operations(Resource::Topic(name.as_str()), true);
        let Some(topic) = image.topic_by_name(&name) else {
            let error =
                if is_legal(&name) { ErrorCode::UnknownTopicOrPartition } else { ErrorCode::InvalidTopicException };
            topics.push(described.with_error_code(error.code()));
            continue;
        };
        described.topic_id = to_uuid(topic.id);
        described.is_internal = name.is_internal();
        let first = from.as_ref().filter(|(first, _)| *first == name).map_or(0, |(_, index)| *index);
        for (index, partition) in topic.partitions.range(first..) {
            if left == 0 {
                next_cursor =
                    Some(wire::Cursor::default().with_topic_name(to_topic_name(&name)).with_partition_index(*index));
                if !described.partitions.is_empty() {
                    topics.push(described);
                }
                break 'topics;
            }
            left -= 1;
            let (error, leader) = leader_or_error(&image, via, partition);
            described.partitions.push(
                wire::DescribeTopicPartitionsResponsePartition::default()
                    .with_error_code(error.code())
                    .with_partition_index(*index)
                    .with_leader_id(to_broker_id(leader))
                    .with_leader_epoch(partition.leader_epoch.0)
                    .with_replica_nodes(to_broker_ids(&partition.replicas))
                    .with_isr_nodes(to_broker_ids(&partition.isr))
                    .with_eligible_leader_replicas(Some(to_broker_ids(&partition.elr)))
                    .with_last_known_elr(Some(to_broker_ids(&partition.last_known_elr)))
                    .with_offline_replicas(to_broker_ids(&offline(&image, via, partition))),
            );
        }
        topics.push(described);
    }
    Response::DescribeTopicPartitions(
        DescribeTopicPartitionsResponse::default().with_topics(topics).with_next_cursor(next_cursor),
    )
}
