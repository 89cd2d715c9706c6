//! What a follower does after OFFSET_MOVED_TO_TIERED_STORAGE.

use super::{count, topic, warn};
use crate::mailbox::peers;
use crate::node::Node;
use crate::protocol::timestamp;
use crate::remote::RemoteError;
use broker_core::log::LeaderEpochCache;
use broker_core::log::remote::Prefix;
use broker_core::metadata::TopicConfigs;
use broker_core::partition::FetchPosition;
use broker_types::{ErrorCode, LeaderEpoch, Offset, TopicIdPartition, TopicName};
use broker_wire::messages::convert::{from_error_code, to_topic_name};
use broker_wire::messages::list_offsets_request::ListOffsetsPartition;
use broker_wire::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use broker_wire::messages::{BrokerId, ListOffsetsRequest, OffsetForLeaderEpochRequest};
use broker_wire::{Request, Response};

const EPOCH_VERSION: i16 = 4;

pub(in crate::drivers) struct Rebuild {
    pub(in crate::drivers) partition: TopicIdPartition,
    pub(in crate::drivers) topic: TopicName,
    pub(in crate::drivers) position: FetchPosition,
}

impl Rebuild {
    /// The state of the leader's log at the offset from which this follower fetches next.
    pub(in crate::drivers) async fn run(&self, node: &Node) -> Option<Prefix> {
        let loaded = self.load(node).await.inspect_err(|error| warn(node, self.partition, error));
        count(&node.counters.remote.rebuilds, loaded.is_ok().then_some(0));
        loaded.ok()
    }

    async fn load(&self, node: &Node) -> Result<Prefix, RemoteError> {
        let (log_start, end, epoch) =
            self.ask_leader(node).await.map_err(|error| RemoteError::Refused("the leader", error))?;
        topic::catch_up(node, self.partition).await?;
        let (last, log) = (end + -1, node.remote.catalog.log(self.partition));
        let piece = log.pieces(&LeaderEpochCache::from_entries([(epoch, last)]), last..end).next();
        let _place = node.remote.transfers.acquire().await;
        let mut prefix = node.remote.store.prefix(&piece.ok_or(RemoteError::Unlisted(last))?.segment, end).await?;
        prefix.epochs.truncate_from_start(log_start);
        Ok(prefix)
    }

    /// Returns the leader's log start, the first offset to fetch, and the epoch of the record before it.
    async fn ask_leader(&self, node: &Node) -> Result<(Offset, Offset, LeaderEpoch), ErrorCode> {
        let FetchPosition { leader, leader_epoch, offset, log_start, .. } = self.position;
        let list = |timestamp| {
            let asked = ListOffsetsPartition {
                partition: self.partition.partition,
                current_leader_epoch: Some(leader_epoch),
                timestamp,
            };
            topic::list_offset(
                node,
                leader,
                ListOffsetsRequest::one(node.config.node_id.0, 0, self.topic.clone(), asked),
            )
        };
        let mut first = list(timestamp::EARLIEST_LOCAL).await?;
        let skips_copied = TopicConfigs::of_broker(&node.image(), node.config.node_id, &node.config.given)
            .is_on("follower.fetch.last.tiered.offset.enable");
        if skips_copied && offset == log_start {
            first = first.max(list(timestamp::EARLIEST_PENDING_UPLOAD).await?);
        }
        let Some((end, Some(epoch))) = first else { return Err(ErrorCode::OffsetNotAvailable) };
        let (former, former_end) = self.epoch_before(node, epoch).await?;
        // Last, because the former answer is right only if the leader still had the record before `end`.
        let start = list(timestamp::EARLIEST).await?.map(|(start, _)| start).filter(|start| *start < end);
        Ok((start.ok_or(ErrorCode::OffsetOutOfRange)?, end, if former_end == end { former } else { epoch }))
    }

    /// The leader's last epoch below this one, and its end.
    async fn epoch_before(&self, node: &Node, epoch: LeaderEpoch) -> Result<(LeaderEpoch, Offset), ErrorCode> {
        let asked = OffsetForLeaderPartition::default().with_partition(self.partition.partition);
        let asked = asked.with_current_leader_epoch(self.position.leader_epoch.0).with_leader_epoch(epoch.0 - 1);
        let topic = OffsetForLeaderTopic::default().with_topic(to_topic_name(&self.topic)).with_partitions(vec![asked]);
        let body = OffsetForLeaderEpochRequest::default()
            .with_replica_id(BrokerId(node.config.node_id.0))
            .with_topics(vec![topic]);
        let answer =
            match peers::ask(&node.peers, self.position.leader, EPOCH_VERSION, Request::OffsetForLeaderEpoch(body))
                .await?
            {
                Response::OffsetForLeaderEpoch(mut body) => {
                    body.topics.pop().and_then(|mut topic| topic.partitions.pop())
                }
                _ => None,
            };
        let answer = answer.ok_or(ErrorCode::UnknownServerError)?;
        match from_error_code(answer.error_code) {
            ErrorCode::None => Ok((LeaderEpoch(answer.leader_epoch), Offset(answer.end_offset))),
            error => Err(error),
        }
    }
}
