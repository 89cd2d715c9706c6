//! AssignReplicasToDirs (KIP-858).

use broker_core::controller::ControllerRequest;
use broker_types::lean::LeanMap;
use broker_types::{BrokerEpoch, BrokerId, DirectoryId, ErrorCode, TopicId, TopicIdPartition};
use broker_wire::messages::convert::{from_broker_epoch, from_broker_id, from_uuid, to_broker_id, to_uuid};
use broker_wire::messages::{
    AssignReplicasToDirsRequest, AssignReplicasToDirsResponse, assign_replicas_to_dirs_request as asked,
    assign_replicas_to_dirs_response as answered,
};

/// The partitions of a message by directory and topic.
type Nested<P> = LeanMap<DirectoryId, LeanMap<TopicId, Vec<P>>>;

pub(crate) fn to_wire(
    broker: BrokerId,
    epoch: BrokerEpoch,
    replicas: &[(TopicIdPartition, DirectoryId)],
) -> AssignReplicasToDirsRequest {
    let mut nested = Nested::new();
    for (id, directory) in replicas {
        let partition = asked::PartitionData::default().with_partition_index(id.partition);
        nested.entry(*directory).or_default().entry(id.topic).or_default().push(partition);
    }
    let topic = |(id, partitions)| asked::TopicData::default().with_topic_id(to_uuid(id)).with_partitions(partitions);
    let directories = nested.into_iter().map(|(id, topics)| {
        asked::DirectoryData::default().with_id(to_uuid(id)).with_topics(topics.into_iter().map(topic).collect())
    });
    AssignReplicasToDirsRequest::default()
        .with_broker_id(to_broker_id(Some(broker)))
        .with_broker_epoch(epoch.0)
        .with_directories(directories.collect())
}

pub(super) fn request(body: &AssignReplicasToDirsRequest) -> Result<ControllerRequest, ErrorCode> {
    let sender = from_broker_id(body.broker_id).zip(from_broker_epoch(body.broker_epoch));
    let (broker, broker_epoch) = sender.ok_or(ErrorCode::StaleBrokerEpoch)?;
    let mut replicas = Vec::new();
    for directory in &body.directories {
        for topic in &directory.topics {
            let id = |partition| TopicIdPartition { topic: from_uuid(topic.topic_id), partition };
            replicas.extend(topic.partitions.iter().map(|one| (id(one.partition_index), from_uuid(directory.id))));
        }
    }
    Ok(ControllerRequest::AssignReplicasToDirs { broker, broker_epoch, replicas })
}

pub(super) fn response(results: Vec<(TopicIdPartition, DirectoryId, ErrorCode)>) -> AssignReplicasToDirsResponse {
    let mut nested = Nested::new();
    for (id, directory, error) in results {
        let partition =
            answered::PartitionData::default().with_partition_index(id.partition).with_error_code(error.code());
        nested.entry(directory).or_default().entry(id.topic).or_default().push(partition);
    }
    let topic =
        |(id, partitions)| answered::TopicData::default().with_topic_id(to_uuid(id)).with_partitions(partitions);
    let directories = nested.into_iter().map(|(id, topics)| {
        answered::DirectoryData::default().with_id(to_uuid(id)).with_topics(topics.into_iter().map(topic).collect())
    });
    AssignReplicasToDirsResponse::default().with_directories(directories.collect())
}
