//! Queries that any broker answers.

use crate::client::{Caller, ask};
use broker_types::{LeaderEpoch, NodeId, Offset, TopicIdPartition, TopicName};
use broker_wire::messages::convert::{from_broker_id, from_broker_ids, from_uuid, text, to_topic_name};
use broker_wire::messages::describe_configs_request::DescribeConfigsResource;
use broker_wire::messages::describe_quorum_request::{PartitionData, TopicData};
use broker_wire::messages::describe_topic_partitions_request::Cursor;
use broker_wire::messages::{
    DescribeConfigsRequest, DescribeQuorumRequest, DescribeTopicPartitionsRequest, MetadataRequest,
};
use checker::{Answer, DescribedPartition};

/// The answer for one partition. Metadata and DescribeTopicPartitions have the same fields in different types.
macro_rules! described {
    ($topic:ident, $one:ident, $eligible:expr) => {
        Answer::Partition(DescribedPartition {
            partition: TopicIdPartition { topic: from_uuid($topic.topic_id), partition: $one.partition_index },
            leader: from_broker_id($one.leader_id),
            leader_epoch: LeaderEpoch($one.leader_epoch),
            replicas: from_broker_ids(&$one.replica_nodes),
            isr: from_broker_ids(&$one.isr_nodes),
            eligible: $eligible,
        })
    };
}

pub(super) async fn metadata(caller: &mut Caller) -> Option<()> {
    for topic in ask!(caller, Metadata, MetadataRequest::default().with_topics(None)).topics {
        for one in topic.partitions {
            caller.report(described!(topic, one, None));
        }
    }
    Some(())
}

/// Asks for one page of all partitions.
pub(super) async fn partitions(caller: &mut Caller) -> Option<()> {
    let (scenario, limit) = (caller.scenario.clone(), 1 + caller.below(12));
    let first = scenario.topics.get(caller.below(scenario.topics.len() + 1));
    let cursor = first.map(|topic| Cursor::default().with_topic_name(to_topic_name(&topic.name.as_str().into())));
    let body =
        DescribeTopicPartitionsRequest::default().with_response_partition_limit(limit as i32).with_cursor(cursor);
    let response = ask!(caller, DescribeTopicPartitions, body);
    let count: usize = response.topics.iter().map(|topic| topic.partitions.len()).sum();
    let expected = if response.next_cursor.is_some() { limit } else { count.min(limit) };
    caller.expect("the number of partitions in a page of DescribeTopicPartitions", count, expected)?;
    for topic in response.topics {
        let is_internal = topic.name.is_some_and(|name| TopicName::from(name.0.as_str()).is_internal());
        caller.expect("`is_internal` in DescribeTopicPartitions", topic.is_internal, is_internal)?;
        for one in topic.partitions {
            caller.report(described!(topic, one, one.eligible_leader_replicas.as_deref().map(from_broker_ids)));
        }
    }
    Some(())
}

pub(super) async fn quorum(caller: &mut Caller) -> Option<()> {
    let topic = TopicData::default()
        .with_topic_name(to_topic_name(&TopicName::METADATA.into()))
        .with_partitions(vec![PartitionData::default()]);
    let mut response = ask!(caller, DescribeQuorum, DescribeQuorumRequest::default().with_topics(vec![topic]));
    let one = response.topics.pop()?.partitions.pop().filter(|one| one.error_code == 0)?;
    caller.report(Answer::Quorum {
        leader: NodeId(one.leader_id.0),
        epoch: LeaderEpoch(one.leader_epoch),
        high_watermark: Offset(one.high_watermark),
        voters: one.current_voters.iter().map(|voter| NodeId(voter.replica_id.0)).collect(),
    });
    // A leader that has removed itself is not among the voters.
    let own = one.current_voters.iter().find(|voter| voter.replica_id == one.leader_id)?.log_end_offset;
    let longest = one.current_voters.iter().map(|voter| voter.log_end_offset).max();
    caller.expect("the longest log of a voter in DescribeQuorum", longest, Some(own))
}

/// Describes a topic or the broker. Kafka numbers the sources of values in the order in which they apply (KIP-226).
pub(super) async fn configs(caller: &mut Caller) -> Option<()> {
    const FILE: i8 = 4;
    let scenario = caller.scenario.clone();
    let (kind, name) = match scenario.topics.get(caller.below(scenario.topics.len() + 1)) {
        Some(topic) => (2, topic.name.clone()),
        None => (4, caller.call.broker.0.to_string()),
    };
    let resource = DescribeConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(text(&name))
        .with_configuration_keys(None);
    let body = DescribeConfigsRequest::default().with_resources(vec![resource]).with_include_synonyms(true);
    for config in ask!(caller, DescribeConfigs, body).results.pop()?.configs {
        if let Some(first) = config.synonyms.iter().map(|one| one.source).min().filter(|first| *first <= FILE) {
            caller.expect(&format!("the source of {} of {name}", config.name), config.config_source, first)?;
        }
        for one in config.synonyms.iter().filter(|one| one.source == FILE) {
            let Some(set) = scenario.cluster.config.get(one.name.as_str()) else { continue };
            let what = format!("{} in server.properties", one.name);
            caller.expect(&what, one.value.as_deref().map(str::trim), Some(set.to_string().trim()))?;
        }
    }
    Some(())
}
