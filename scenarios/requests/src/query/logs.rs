//! Queries to the replicas of a partition.

use crate::client::{Caller, ask};
use broker_types::lean::LeanMap;
use broker_types::{LeaderEpoch, Offset, TopicIdPartition, TopicName};
use broker_wire::messages::convert::{
    from_error_code, from_leader_epoch, from_offset, to_leader_epoch, to_topic_name, to_uuid,
};
use broker_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use broker_wire::messages::list_offsets_request::ListOffsetsPartition;
use broker_wire::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use broker_wire::messages::transactions::TransactionPartitions;
use broker_wire::messages::{
    BrokerId, DescribeProducersRequest, FetchRequest, ListOffsetsRequest, OffsetForLeaderEpochRequest,
};
use broker_wire::record_batch::split_fetched_batches;
use checker::{Answer, DescribedProducer, Found, LogAnswer, LogQuery};

/// How much of a log a client reads before each search.
const PORTION: i32 = 128 << 10;
/// A client stops reading a log when it has so many of its records.
const MAX_RECORDS: usize = 20_000;

struct Target {
    id: TopicIdPartition,
    topic: TopicName,
    epoch: LeaderEpoch,
}

impl Target {
    /// Draws a partition, and directs the next request to its leader.
    fn draw(caller: &mut Caller) -> Option<Target> {
        let mut names: Vec<TopicName> = caller.scenario.topics.iter().map(|topic| topic.name.as_str().into()).collect();
        if caller.below(4) == 0 {
            names = vec!["__consumer_offsets".into(), "__transaction_state".into()];
        }
        let (topic, shared) = (caller.pick(&names)?, caller.scene.shared.clone());
        shared.view(|view| {
            let partition = caller.below(view.partition_count(topic.as_str())) as i32;
            let id = TopicIdPartition { topic: view.topic_id(topic.as_str())?, partition };
            let state = view.partitions.get(&id)?;
            caller.call.broker = state.leader.unwrap_or(caller.call.broker);
            Some(Target { id, topic, epoch: state.leader_epoch })
        })
    }

    /// Requests name their topics. If the name has had several ids, the answer may be about another log.
    fn report(&self, caller: &Caller, answer: Answer) {
        if caller.only_id(self.topic.as_str()).is_some() {
            caller.report(answer);
        }
    }

    async fn query(
        &self,
        caller: &mut Caller,
        current_epoch: Option<LeaderEpoch>,
        query: LogQuery,
        records: Vec<Found>,
    ) -> Option<Found> {
        let (partition, mut read_committed) = (self.id.partition, false);
        let (error, offset, epoch, timestamp) = if let LogQuery::EndOfEpoch(epoch) = query {
            let part = OffsetForLeaderPartition::default()
                .with_partition(partition)
                .with_current_leader_epoch(to_leader_epoch(current_epoch))
                .with_leader_epoch(epoch.0);
            let topic =
                OffsetForLeaderTopic::default().with_topic(to_topic_name(&self.topic)).with_partitions(vec![part]);
            let body = OffsetForLeaderEpochRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic]);
            let one = ask!(caller, OffsetForLeaderEpoch, body).topics.pop()?.partitions.pop()?;
            (from_error_code(one.error_code), from_offset(one.end_offset), from_leader_epoch(one.leader_epoch), None)
        } else {
            read_committed = caller.below(2) == 0;
            let timestamp = match query {
                LogQuery::Time(time) => time,
                LogQuery::Latest => -1,
                LogQuery::MaxTimestamp => -3,
                LogQuery::EarliestLocal => -4,
                _ => -2,
            };
            let part = ListOffsetsPartition { partition, current_leader_epoch: current_epoch, timestamp };
            let body = ListOffsetsRequest::one(-1, read_committed.into(), self.topic.clone(), part);
            let one = ask!(caller, ListOffsets, body).topics.pop()?.partitions.pop()?;
            (one.error, one.offset, one.leader_epoch, one.timestamp)
        };
        let found = offset.map(|offset| Found { offset, epoch, timestamp });
        let result = if error.is_none() { Ok(found) } else { Err(error) };
        self.report(
            caller,
            Answer::Log(LogAnswer { partition: self.id, current_epoch, read_committed, query, result, records }),
        );
        found
    }

    async fn read(&self, caller: &mut Caller, from: Offset) -> Option<Vec<Found>> {
        let part = FetchPartition::default()
            .with_partition(self.id.partition)
            .with_current_leader_epoch(self.epoch.0)
            .with_fetch_offset(from.0)
            .with_partition_max_bytes(PORTION);
        let topic = FetchTopic::default().with_topic_id(to_uuid(self.id.topic)).with_partitions(vec![part]);
        let one =
            ask!(caller, Fetch, FetchRequest::default().with_topics(vec![topic])).responses.pop()?.partitions.pop()?;
        let mut records = Vec::new();
        for batch in split_fetched_batches(one.records.filter(|_| one.error_code == 0)?).ok()? {
            let epoch = batch.summary().leader_epoch;
            for record in batch.records(1 << 30).ok()? {
                let record = record.ok()?;
                records.push(Found { offset: record.offset, epoch, timestamp: Some(record.timestamp) });
            }
        }
        Some(records)
    }
}

/// Asks for the start or the end of a log, or the end of an epoch.
pub(super) async fn ends(caller: &mut Caller) -> Option<()> {
    let any = caller.call.broker;
    let target = Target::draw(caller)?;
    if caller.below(4) == 0 {
        caller.call.broker = any;
    }
    let epoch = target.epoch.0;
    let current = from_leader_epoch(caller.pick(&[-1, -1, epoch, epoch, epoch, epoch - 1, epoch + 1])?);
    let older = LogQuery::EndOfEpoch(LeaderEpoch(caller.below(epoch as usize + 1) as i32));
    let query = caller.pick(&[
        LogQuery::Earliest,
        LogQuery::EarliestLocal,
        LogQuery::Latest,
        LogQuery::Latest,
        older,
        older,
    ])?;
    target.query(caller, current, query, Vec::new()).await.map(drop)
}

pub(super) async fn producers(caller: &mut Caller) -> Option<()> {
    let target = Target::draw(caller)?;
    let topics = vec![TransactionPartitions { topic: target.topic.clone(), partitions: vec![target.id.partition] }];
    let one = ask!(caller, DescribeProducers, DescribeProducersRequest { topics }).topics.pop()?.partitions.pop()?;
    let producers = one.producers.iter().map(|one| DescribedProducer {
        id: one.producer_id,
        epoch: one.producer_epoch,
        last_sequence: one.last_sequence,
        is_in_transaction: one.transaction_start.is_some(),
    });
    one.error
        .is_none()
        .then(|| target.report(caller, Answer::Producers { partition: target.id, producers: producers.collect() }))
}

/// The records that a client has read. Within one leader epoch, they do not change.
#[derive(Default)]
pub(super) struct Logs(LeanMap<TopicIdPartition, (LeaderEpoch, Vec<Found>)>);

impl Logs {
    /// Reads more of a log, and searches it for a time next to that of a record, or for the largest timestamp.
    pub(super) async fn search(&mut self, caller: &mut Caller) -> Option<()> {
        let target = Target::draw(caller)?;
        let current = Some(target.epoch);
        let (_, mut records) =
            self.0.remove(&target.id).filter(|(epoch, _)| *epoch == target.epoch).unwrap_or_default();
        let from = match records.last() {
            Some(last) => last.offset + 1,
            None => target.query(caller, current, LogQuery::Earliest, Vec::new()).await?.offset,
        };
        if records.len() < MAX_RECORDS {
            records.extend(target.read(caller, from).await?);
        }
        self.0.insert(target.id, (target.epoch, records.clone()));
        let near = if caller.below(3) == 0 { records.last().copied() } else { caller.pick(&records) };
        let time = near.and_then(|record| record.timestamp).unwrap_or(0) + caller.pick(&[-1, 0, 1])?;
        let query = if caller.below(4) == 0 { LogQuery::MaxTimestamp } else { LogQuery::Time(time.max(0)) };
        target.query(caller, current, query, records).await.map(drop)
    }
}
