//! Translates between the heartbeats of KIP-848 and those of a streams group (KIP-1071). The id of a subtopology is its topic.

use super::GroupConfig;
use super::machine::{Context, Topic};
use broker_types::TopicName;
use broker_types::lean::LeanMap;
use broker_wire::Request;
use broker_wire::messages::groups::{ConsumerGroupHeartbeatRequest, Nullable, TopicPartitions};
use broker_wire::messages::streams::*;
use std::sync::Arc;

pub(super) fn heartbeat(config: &GroupConfig, plain: ConsumerGroupHeartbeatRequest, owned: Tasks) -> Request {
    let part = |topic: TopicName| {
        let name = format!("{}-{topic}-changelog", config.group).as_str().into();
        let changelog = config.changelog_replicas.map(|replication_factor| InternalTopic {
            name,
            partitions: 0,
            replication_factor,
            configs: Vec::new(),
        });
        Subtopology {
            id: topic.as_str().into(),
            sources: vec![topic],
            changelogs: Vec::from_iter(changelog),
            ..Default::default()
        }
    };
    let topics = plain.subscribed_topics.filter(|_| plain.member_epoch == 0);
    let [active, standby, warmup] =
        [owned.active, owned.standby, owned.warmup].map(|tasks| plain.owned.is_some().then_some(tasks));
    Request::StreamsGroupHeartbeat(StreamsGroupHeartbeatRequest {
        topology: Nullable(
            topics.map(|topics| Topology { epoch: 0, subtopologies: topics.into_iter().map(part).collect() }),
        ),
        instance: plain.instance,
        rack: plain.rack,
        rebalance_timeout: plain.rebalance_timeout,
        process: config.process.clone().or_else(|| Some(plain.member.0.clone())),
        active,
        standby,
        warmup,
        ..StreamsGroupHeartbeatRequest::new(plain.group, plain.member, plain.member_epoch)
    })
}

/// The active tasks that the member works on.
pub(super) fn held(context: &Context<'_>) -> Vec<TaskIds> {
    let mut tasks: LeanMap<Arc<str>, Vec<i32>> = LeanMap::new();
    for owned in context.ownership.held() {
        tasks.entry(owned.partition.topic.as_str().into()).or_default().push(owned.partition.partition);
    }
    tasks.into_iter().map(|(subtopology, partitions)| TaskIds { subtopology, partitions }).collect()
}

/// The partitions of active tasks, as far as the ids of their topics are known.
pub(super) fn partitions(context: &Context<'_>, active: &[TaskIds]) -> Vec<TopicPartitions> {
    let known = active.iter().filter_map(|tasks| {
        let Topic::Known { id: Some(topic), .. } = context.topics.topic(&(*tasks.subtopology).into()) else {
            return None;
        };
        Some(TopicPartitions { topic, partitions: tasks.partitions.clone() })
    });
    known.collect()
}
