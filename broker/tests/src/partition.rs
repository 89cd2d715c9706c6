use broker_core::log::{LeaderEpochCache, LogState, RecoveredLog};
use broker_core::partition::*;
use broker_types::{
    BatchSummary, BrokerEpoch, BrokerId, ErrorCode, LeaderEpoch, MonoTime, NodeId, Offset, PartitionEpoch,
    ProducerEpoch, ProducerId, ProducerStamp, ReplicaRole, TopicIdPartition, Uuid,
};
use std::time::Duration;

mod conversations;
mod follower;
mod idle;
mod simulation;
mod transactions;

const ME: BrokerId = NodeId(1);
const B: BrokerId = NodeId(2);
const C: BrokerId = NodeId(3);

fn ms(at: u64) -> MonoTime {
    MonoTime::from_millis(at)
}

pub(crate) fn plain(count: i32) -> BatchSummary {
    BatchSummary {
        base_offset: Offset::ZERO,
        last_offset_delta: count - 1,
        leader_epoch: None,
        record_count: u32::try_from(count).unwrap(),
        size: 100,
        crc: 0,
        base_timestamp: 0,
        max_timestamp: 0,
        producer: None,
        is_transactional: false,
        is_control: false,
        marker: None,
    }
}

fn from(producer: i64, sequence: i32, count: i32) -> BatchSummary {
    let stamp = ProducerStamp { id: ProducerId(producer), epoch: ProducerEpoch(0), base_sequence: Some(sequence) };
    BatchSummary { producer: Some(stamp), ..plain(count) }
}

fn copied(base: i64, epoch: i32, count: i32) -> BatchSummary {
    BatchSummary { base_offset: Offset(base), leader_epoch: Some(LeaderEpoch(epoch)), ..plain(count) }
}

/// A log of plain records: each epoch with its end.
fn log_of(epochs: &[(i32, i64)]) -> RecoveredLog {
    let mut start = 0;
    let mut entries = Vec::new();
    for (epoch, end) in epochs {
        entries.push((LeaderEpoch(*epoch), Offset(start)));
        start = *end;
    }
    RecoveredLog {
        log_end: Offset(start),
        flushed_end: Offset(start),
        epochs: LeaderEpochCache::from_entries(entries),
        ..RecoveredLog::empty()
    }
}

/// A replica on broker 1 with a simple driver.
struct Lab {
    replica: Replica,
    metadata: PartitionMetadata,
    now: MonoTime,
    next: u64,
    /// Appends complete at once unless this is set.
    slow_disk: bool,
    last_append: Option<BatchId>,
}

impl Lab {
    fn new(found: RecoveredLog) -> Self {
        let config = ReplicaConfig::new(ME, TopicIdPartition { topic: Uuid(9), partition: 0 });
        Lab {
            replica: Replica::new(config, found, ms(0)),
            metadata: PartitionMetadata {
                leader: Some(ME),
                leader_epoch: LeaderEpoch(1),
                partition_epoch: PartitionEpoch(1),
                isr: [ME, B, C].into(),
                replicas: [ME, B, C].into(),
                eligible: [(ME, BrokerEpoch(10)), (B, BrokerEpoch(20)), (C, BrokerEpoch(30))].into(),
                local_broker_epoch: BrokerEpoch(10),
                topic: TopicConfig { min_insync_replicas: 2, ..TopicConfig::default() },
            },
            now: ms(1),
            next: 0,
            slow_disk: false,
            last_append: None,
        }
    }

    fn leader() -> Self {
        Lab::leader_with(RecoveredLog::empty(), |_| {})
    }

    fn leader_with(found: RecoveredLog, edit: impl FnOnce(&mut PartitionMetadata)) -> Self {
        let mut lab = Lab::new(found);
        edit(&mut lab.metadata);
        lab.update_metadata();
        lab
    }

    fn follower(found: RecoveredLog, epoch: i32) -> Self {
        Lab::leader_with(found, |metadata| {
            metadata.leader = Some(B);
            metadata.leader_epoch = LeaderEpoch(epoch);
        })
    }

    fn update_metadata(&mut self) -> Vec<Output> {
        let metadata = Box::new(self.metadata.clone());
        self.step(Input::Metadata(metadata))
    }

    /// Steps the replica. Unless the disk is slow, also completes its appends.
    fn step(&mut self, input: Input) -> Vec<Output> {
        let mut out = Vec::new();
        let (before, reach) = (self.replica.clone(), input.reach());
        self.replica.step(self.now, input, &mut out);
        let entries = |log: &LogState| (log.offsets().log_end, log.producers().rows().collect::<Vec<_>>());
        assert!(reach > Reach::Nothing || before == self.replica, "beyond the input's reach");
        assert!(reach > Reach::Progress || entries(before.log()) == entries(self.replica.log()), "beyond its reach");
        let last = out.iter().rev().find_map(|output| match output {
            Output::Append { batch, .. } => Some(*batch),
            _ => None,
        });
        if let Some(through) = last {
            self.last_append = Some(through);
            if !self.slow_disk {
                self.replica.step(self.now, Input::Appended { through }, &mut out);
            }
        }
        self.replica.check_invariants();
        out
    }

    fn produce(&mut self, summary: BatchSummary, acks: Acks) -> Vec<Output> {
        self.next += 1;
        let produce = Produce {
            request: RequestId(self.next),
            batch: BatchId(self.next),
            summary,
            error_before: None,
            acks,
            origin: AppendOrigin::Client,
            transaction: None,
            leader_epoch: None,
            deadline: self.now + Duration::from_secs(30),
        };
        self.step(Input::Produce(produce))
    }

    fn fetch_of(&self, replica: BrokerId, offset: i64, last_fetched_epoch: i32) -> FollowerFetch {
        let broker_epoch = self.metadata.eligible.iter().find(|(id, _)| *id == replica).map(|(_, epoch)| *epoch);
        FollowerFetch {
            replica,
            broker_epoch,
            offset: Offset(offset),
            last_fetched_epoch: (last_fetched_epoch >= 0).then_some(LeaderEpoch(last_fetched_epoch)),
            current_leader_epoch: Some(self.metadata.leader_epoch),
            log_start: Offset::ZERO,
            waited: false,
        }
    }

    fn fetch(&mut self, fetch: FollowerFetch) -> (Result<Read, ErrorCode>, Vec<Output>) {
        let mut out = self.step(Input::FollowerFetch(fetch));
        (take_read(&mut out), out)
    }

    fn consume(&mut self, fetch: ConsumerFetch) -> Result<Read, ErrorCode> {
        take_read(&mut self.step(Input::ConsumerFetch(fetch)))
    }

    /// The replica that the leader names to a consumer that has these replicas in its rack.
    fn replica_near(&mut self, offset: i64, nearby: &[BrokerId]) -> Option<BrokerId> {
        let fetch = ConsumerFetch {
            offset: Offset(offset),
            read_committed: false,
            current_leader_epoch: None,
            last_fetched_epoch: None,
            from_follower: true,
            nearby: nearby.into(),
        };
        match self.consume(fetch).unwrap() {
            Read::Nearby { replica, .. } => Some(replica),
            _ => None,
        }
    }

    /// Sends a request about offsets in leader epoch `epoch`; returns its answer, which must be the only output.
    fn query(&mut self, query: OffsetQuery, epoch: Option<i32>) -> Output {
        let request = OffsetRequest { current_leader_epoch: epoch.map(LeaderEpoch), query };
        let mut out = self.step(Input::Offset(request));
        assert_eq!(out.len(), 1, "{out:?}");
        out.remove(0)
    }

    /// `replica` fetches from `offset` in the current epoch.
    fn fetched(&mut self, replica: BrokerId, offset: i64) -> Vec<Output> {
        let epoch = self.replica.log().epochs().epoch_at(Offset(offset - 1)).map_or(-1, |epoch| epoch.0);
        let fetch = self.fetch_of(replica, offset, epoch);
        let (read, out) = self.fetch(fetch);
        assert!(matches!(read, Ok(Read::Records { .. })), "{read:?}");
        out
    }

    fn high_watermark(&self) -> i64 {
        self.replica.log().offsets().high_watermark.0
    }

    fn log_end(&self) -> i64 {
        self.replica.log().offsets().log_end.0
    }

    fn answer(&mut self, asked: FetchPosition, result: FetchResult) -> Vec<Output> {
        self.step(Input::FetchResponse(FetchResponse { position: asked, result }))
    }

    fn records(&mut self, summaries: &[BatchSummary], high_watermark: i64) -> FetchResult {
        let batches = summaries
            .iter()
            .map(|summary| {
                self.next += 1;
                (BatchId(self.next), *summary)
            })
            .collect();
        FetchResult::Records { batches, high_watermark: Offset(high_watermark), log_start: Offset::ZERO }
    }
}

/// Takes the answer to a fetch out of `out`.
fn take_read(out: &mut Vec<Output>) -> Result<Read, ErrorCode> {
    let at = out.iter().position(|output| matches!(output, Output::Read(_))).expect("a fetch is answered in its step");
    match out.remove(at) {
        Output::Read(read) => read,
        _ => unreachable!(),
    }
}

fn found(offset: i64, epoch: i32) -> Output {
    Output::Offset(Ok(Some(FoundOffset { offset: Offset(offset), leader_epoch: Some(LeaderEpoch(epoch)) })))
}

fn replies(out: &[Output]) -> Vec<(ErrorCode, Option<i64>)> {
    out.iter()
        .filter_map(|output| match output {
            Output::Reply { result, .. } => Some((result.error, result.base_offset.map(|offset| offset.0))),
            _ => None,
        })
        .collect()
}

fn proposals(out: &[Output]) -> Vec<(ProposalId, Vec<i32>)> {
    out.iter()
        .filter_map(|output| match output {
            Output::ProposeIsr { proposal, isr, .. } => Some((*proposal, isr.iter().map(|(id, _)| id.0).collect())),
            _ => None,
        })
        .collect()
}

fn position(out: &[Output]) -> FetchPosition {
    out.iter()
        .rev()
        .find_map(|output| match output {
            Output::FetchFrom { position, .. } => Some(*position),
            _ => None,
        })
        .expect("a fetch")
}

fn ok(base: i64) -> Vec<(ErrorCode, Option<i64>)> {
    vec![(ErrorCode::None, Some(base))]
}

fn refused(error: ErrorCode) -> Vec<(ErrorCode, Option<i64>)> {
    vec![(error, None)]
}

// ---- acknowledgement and high watermark

#[test]
fn a_replica_without_metadata_refuses_all_requests() {
    let mut lab = Lab::new(log_of(&[(0, 5)]));
    assert_eq!(replies(&lab.produce(plain(1), Acks::Leader)), refused(ErrorCode::NotLeaderOrFollower));
    let consumer = ConsumerFetch {
        offset: Offset(0),
        read_committed: false,
        current_leader_epoch: None,
        last_fetched_epoch: None,
        from_follower: true,
        nearby: Box::default(),
    };
    assert_eq!(lab.consume(consumer), Err(ErrorCode::NotLeaderOrFollower));
    assert_eq!(lab.replica.wakeup(), None);
}

#[test]
fn acks_all_waits_for_every_member_of_the_isr() {
    let mut lab = Lab::leader();
    assert_eq!(replies(&lab.produce(plain(3), Acks::All)), []);
    assert_eq!(replies(&lab.fetched(B, 3)), []);
    assert_eq!(lab.high_watermark(), 0);
    let out = lab.fetched(C, 3);
    assert_eq!(replies(&out), ok(0));
    assert_eq!(lab.high_watermark(), 3);
    assert!(matches!(out.last(), Some(Output::Moved { ends, all: false }) if ends.high_watermark == Offset(3)));
}

#[test]
fn acks_one_is_answered_when_the_leader_has_it_and_consumers_do_not_see_it_yet() {
    let mut lab = Lab::leader();
    assert_eq!(replies(&lab.produce(plain(2), Acks::Leader)), ok(0));
    let consumer = ConsumerFetch {
        offset: Offset(0),
        read_committed: false,
        current_leader_epoch: Some(LeaderEpoch(1)),
        last_fetched_epoch: None,
        from_follower: false,
        nearby: Box::default(),
    };
    let read = lab.consume(consumer).unwrap();
    assert!(matches!(read, Read::Records { up_to: Offset(0), .. }), "{read:?}");
}

#[test]
fn the_low_watermark_waits_for_the_log_start_of_each_live_follower() {
    let mut lab = Lab::leader();
    lab.produce(plain(5), Acks::Leader);
    lab.fetched(B, 5);
    lab.fetched(C, 5);
    let at = |offset| Output::Offset(Ok(Some(FoundOffset { offset: Offset(offset), leader_epoch: None })));
    lab.step(Input::Offset(OffsetRequest {
        current_leader_epoch: None,
        query: OffsetQuery::DeleteRecords { before: Some(Offset(3)) },
    }));
    assert_eq!(lab.query(OffsetQuery::LowWatermark, None), at(0));
    lab.fetch(FollowerFetch { log_start: Offset(3), ..lab.fetch_of(B, 5, 1) }).0.unwrap();
    assert_eq!(lab.query(OffsetQuery::LowWatermark, None), at(0));
    lab.metadata.eligible = [(ME, BrokerEpoch(10)), (B, BrokerEpoch(20))].into();
    lab.update_metadata();
    assert_eq!(lab.query(OffsetQuery::LowWatermark, None), at(3), "C is not alive");
}

#[test]
fn a_consumer_is_sent_to_the_follower_in_its_rack_that_has_the_most_records() {
    let mut lab = Lab::leader();
    lab.produce(plain(5), Acks::Leader);
    lab.fetched(B, 3);
    lab.fetched(C, 4);
    assert_eq!(lab.replica_near(0, &[B, C]), Some(C));
    assert_eq!(lab.replica_near(3, &[B]), Some(B));
    assert_eq!(lab.replica_near(4, &[B]), None, "it does not have the record before this offset yet");
    lab.fetch(FollowerFetch { log_start: Offset(2), ..lab.fetch_of(B, 3, 1) }).0.unwrap();
    assert_eq!([1, 2].map(|offset| lab.replica_near(offset, &[B])), [None, Some(B)], "it has deleted offset 1");
    assert_eq!(lab.replica_near(0, &[]), None);
    assert_eq!(lab.replica_near(0, &[ME, B, C]), None, "the leader is in this rack, too");
    lab.metadata.isr = [ME, B].into();
    lab.metadata.partition_epoch = PartitionEpoch(2);
    lab.update_metadata();
    assert_eq!(lab.replica_near(0, &[C]), None, "a follower that is not in sync may stay behind");
}

#[test]
fn nothing_is_answered_or_readable_before_the_append_arrives() {
    let mut lab = Lab::leader();
    lab.slow_disk = true;
    assert_eq!(replies(&lab.produce(plain(2), Acks::Leader)), []);
    assert_eq!(lab.log_end(), 0);
    assert_eq!(replies(&lab.produce(plain(1), Acks::Leader)), []);
    let through = lab.last_append.unwrap();
    let out = lab.step(Input::Appended { through });
    assert_eq!(replies(&out), [(ErrorCode::None, Some(0)), (ErrorCode::None, Some(2))]);
    assert_eq!(lab.log_end(), 3);
}

#[test]
fn with_flush_before_ack_only_what_is_durable_counts_on_a_leader() {
    let mut lab = Lab::leader_with(RecoveredLog::empty(), |metadata| metadata.topic.flush_messages = 1);
    let out = lab.produce(plain(2), Acks::Leader);
    assert_eq!(replies(&out), []);
    assert!(out.contains(&Output::Flush { to: Offset(2) }));
    lab.fetched(B, 2);
    lab.fetched(C, 2);
    assert_eq!(lab.high_watermark(), 0);
    assert_eq!(replies(&lab.step(Input::Flushed { to: Offset(2) })), ok(0));
    assert_eq!(lab.high_watermark(), 2);
}

#[test]
fn the_log_is_flushed_after_a_number_of_records_or_some_time() {
    let mut lab = Lab::leader_with(RecoveredLog::empty(), |metadata| {
        metadata.topic.flush_messages = 3;
        metadata.topic.flush_interval = Duration::from_secs(5);
    });
    let is_flush = |out: &[Output]| out.iter().any(|output| matches!(output, Output::Flush { .. }));
    assert!(!is_flush(&lab.produce(plain(2), Acks::Leader)));
    assert!(lab.produce(plain(1), Acks::Leader).contains(&Output::Flush { to: Offset(3) }));
    lab.step(Input::Flushed { to: Offset(3) });
    assert!(!is_flush(&lab.produce(plain(1), Acks::Leader)));
    let due = lab.now + Duration::from_secs(5);
    assert!(lab.replica.wakeup().is_some_and(|at| at <= due));
    lab.now = due;
    assert!(lab.step(Input::Wakeup).contains(&Output::Flush { to: Offset(4) }));
}

#[test]
fn with_flush_before_ack_a_follower_fetches_on_only_once_durable() {
    let mut lab = Lab::new(RecoveredLog::empty());
    lab.metadata.leader = Some(B);
    lab.metadata.topic.flush_messages = 1;
    let asked = position(&lab.update_metadata());
    let result = lab.records(&[copied(0, 1, 2)], 0);
    let out = lab.answer(asked, result);
    assert!(out.contains(&Output::Flush { to: Offset(2) }));
    assert!(!out.iter().any(|output| matches!(output, Output::FetchFrom { .. })));
    assert_eq!(position(&lab.step(Input::Flushed { to: Offset(2) })).offset, Offset(2));
}

#[test]
fn too_small_an_isr_refuses_acks_all_before_the_append() {
    let mut lab = Lab::leader_with(RecoveredLog::empty(), |metadata| metadata.isr = [ME].into());
    let out = lab.produce(plain(1), Acks::All);
    assert_eq!(replies(&out), refused(ErrorCode::NotEnoughReplicas));
    assert!(out.contains(&Output::Discard { batch: BatchId(1) }));
    assert_eq!(lab.log_end(), 0);
}

#[test]
fn the_high_watermark_stands_still_below_min_insync_replicas() {
    let mut lab = Lab::leader_with(RecoveredLog::empty(), |metadata| metadata.isr = [ME].into());
    assert_eq!(replies(&lab.produce(plain(1), Acks::Leader)), ok(0));
    assert_eq!(lab.high_watermark(), 0);

    let mut older = Lab::new(RecoveredLog::empty());
    older.replica.config_mut().hw_needs_min_isr = false;
    older.metadata.isr = [ME].into();
    older.update_metadata();
    older.produce(plain(1), Acks::Leader);
    assert_eq!(older.high_watermark(), 1);
}

#[test]
fn an_isr_that_shrank_after_the_append_is_reported_in_the_answer() {
    let mut lab = Lab::new(RecoveredLog::empty());
    lab.replica.config_mut().hw_needs_min_isr = false;
    lab.update_metadata();
    lab.produce(plain(1), Acks::All);
    lab.metadata.isr = [ME].into();
    lab.metadata.eligible = [(ME, BrokerEpoch(10))].into();
    lab.metadata.partition_epoch = PartitionEpoch(2);
    assert_eq!(replies(&lab.update_metadata()), [(ErrorCode::NotEnoughReplicasAfterAppend, Some(0))]);
}

#[test]
fn min_insync_replicas_above_the_replication_factor_counts_as_the_replication_factor() {
    let mut lab = Lab::leader_with(RecoveredLog::empty(), |metadata| {
        metadata.replicas = [ME].into();
        metadata.isr = [ME].into();
    });
    assert_eq!(replies(&lab.produce(plain(1), Acks::All)), ok(0));
}

#[test]
fn a_request_that_waits_too_long_times_out_and_its_records_stay() {
    let mut lab = Lab::leader();
    lab.produce(plain(1), Acks::All);
    lab.now = ms(31_000);
    assert!(lab.replica.wakeup().unwrap() <= lab.now);
    let out = lab.step(Input::Wakeup);
    assert_eq!(replies(&out), [(ErrorCode::RequestTimedOut, Some(0))]);
    assert_eq!(lab.log_end(), 1);
}

#[test]
fn waiting_requests_fail_when_the_leadership_ends() {
    let mut lab = Lab::leader();
    lab.produce(plain(1), Acks::All);
    lab.slow_disk = true;
    lab.produce(plain(1), Acks::Leader);
    lab.metadata.leader = Some(B);
    lab.metadata.leader_epoch = LeaderEpoch(2);
    let out = lab.update_metadata();
    assert_eq!(replies(&out), refused(ErrorCode::NotLeaderOrFollower).repeat(2));
    assert!(!out.iter().any(|output| matches!(output, Output::FetchFrom { .. })), "an append is still on its way");
    let through = lab.last_append.unwrap();
    let out = lab.step(Input::Appended { through });
    assert_eq!(position(&out).offset, Offset(2));
}

#[test]
fn a_leader_elected_again_answers_what_waited() {
    let mut lab = Lab::leader();
    lab.produce(plain(1), Acks::All);
    lab.metadata.leader_epoch = LeaderEpoch(3);
    assert_eq!(replies(&lab.update_metadata()), []);
    lab.fetched(B, 1);
    assert_eq!(replies(&lab.fetched(C, 1)), ok(0));
}

#[test]
fn a_failed_append_takes_the_replica_offline() {
    let mut lab = Lab::leader();
    lab.produce(plain(1), Acks::All);
    lab.slow_disk = true;
    lab.produce(from(5, 0, 1), Acks::Leader);
    let batch = lab.last_append.unwrap();
    let out = lab.step(Input::AppendFailed { batch });
    assert_eq!(replies(&out), refused(ErrorCode::KafkaStorageError).repeat(2));
    assert!(lab.replica.is_offline());
    assert!(lab.replica.log().producers().is_empty(), "an append that failed left no trace");
    assert_eq!(replies(&lab.produce(plain(1), Acks::Leader)), refused(ErrorCode::KafkaStorageError));
    lab.metadata.leader_epoch = LeaderEpoch(9);
    lab.update_metadata();
    assert!(lab.replica.is_offline());
}

#[test]
fn an_epoch_that_begins_behind_a_failed_append_is_forgotten() {
    let mut lab = Lab::leader();
    lab.slow_disk = true;
    lab.produce(plain(2), Acks::Leader);
    lab.metadata.leader_epoch = LeaderEpoch(2);
    lab.update_metadata();
    assert_eq!(lab.replica.log().epochs().latest(), Some(LeaderEpoch(2)));
    lab.step(Input::LogDirFailed);
    assert_eq!(lab.replica.log().epochs().latest(), Some(LeaderEpoch(1)));
}

#[test]
fn an_idle_follower_tells_its_leader_when_retention_moves_its_log_start() {
    let mut lab = Lab::follower(log_of(&[]), 1);
    lab.metadata.leader_epoch = LeaderEpoch(2);
    let first = position(&lab.update_metadata());
    let records = lab.records(&[copied(0, 1, 5)], 5);
    let idle = position(&lab.answer(first, records));
    let repeated = position(&lab.step(Input::Expired { until: Offset(3) }));
    assert_eq!(repeated, FetchPosition { log_start: Offset(3), ..idle });
    let records = lab.records(&[copied(5, 1, 1)], 6);
    lab.answer(idle, records);
    assert_eq!(lab.log_end(), 6, "the response that was on its way still counts");
}

#[test]
fn a_removed_replica_answers_the_requests_that_wait() {
    let mut lab = Lab::leader();
    lab.produce(plain(1), Acks::All);
    lab.slow_disk = true;
    lab.produce(plain(1), Acks::Leader);
    let error = ErrorCode::UnknownTopicOrPartition;
    let out = lab.step(Input::Removed { error });
    assert_eq!(replies(&out), refused(error).repeat(2));
    assert!(matches!(out.last(), Some(Output::Moved { all: true, .. })), "waiting fetches are read again: {out:?}");
}

// ---- elections and metadata

#[test]
fn a_new_leader_marks_its_epoch_before_it_writes() {
    let mut lab = Lab::leader_with(log_of(&[(0, 10)]), |_| {});
    assert_eq!(lab.replica.log().epochs().start_of(LeaderEpoch(1)), Some(Offset(10)));
    assert_eq!(lab.query(OffsetQuery::EndOfEpoch(Some(LeaderEpoch(0))), Some(1)), found(10, 0));
    assert_eq!(lab.query(OffsetQuery::EndOfEpoch(Some(LeaderEpoch(2))), Some(1)), Output::Offset(Ok(None)));
}

#[test]
fn a_new_leader_has_no_positions_until_its_followers_fetch() {
    let mut lab = Lab::leader();
    lab.produce(plain(2), Acks::Leader);
    lab.fetched(B, 2);
    lab.metadata.leader_epoch = LeaderEpoch(2);
    lab.update_metadata();
    lab.fetched(C, 2);
    assert_eq!(lab.high_watermark(), 0, "what broker 2 had in the last epoch does not count");
    lab.fetched(B, 2);
    assert_eq!(lab.high_watermark(), 2);
}

#[test]
fn a_change_of_the_isr_within_an_epoch_resets_nothing() {
    let mut lab = Lab::leader();
    lab.produce(plain(2), Acks::Leader);
    lab.fetched(B, 2);
    let epochs = lab.replica.log().epochs().clone();
    lab.metadata.isr = [ME, B].into();
    lab.metadata.eligible = [(ME, BrokerEpoch(10)), (B, BrokerEpoch(20))].into();
    lab.metadata.partition_epoch = PartitionEpoch(2);
    lab.update_metadata();
    assert_eq!(lab.high_watermark(), 2, "broker 2's progress is still known, and broker 3 no longer counts");
    assert_eq!(lab.replica.log().epochs(), &epochs);
}

#[test]
fn older_metadata_changes_nothing() {
    let mut lab = Lab::leader();
    lab.metadata.partition_epoch = PartitionEpoch(0);
    lab.metadata.isr = [ME].into();
    lab.update_metadata();
    assert_eq!(lab.replica.isr(), Some(&[ME, B, C][..]));
    lab.metadata.partition_epoch = PartitionEpoch(9);
    lab.metadata.leader_epoch = LeaderEpoch(0);
    lab.metadata.leader = Some(B);
    lab.update_metadata();
    assert_eq!(lab.replica.role(), Some(ReplicaRole::Leader));
}

#[test]
fn the_latest_offset_is_not_available_while_the_high_watermark_lags_behind_the_epoch() {
    let mut lab = Lab::leader_with(log_of(&[(0, 10)]), |_| {});
    let latest = OffsetQuery::Latest(ReadLimit::HighWatermark);
    let by_time = OffsetQuery::Timestamp { timestamp: Some(5), limit: ReadLimit::HighWatermark };
    assert_eq!(lab.query(latest, None), Output::Offset(Err(ErrorCode::OffsetNotAvailable)));
    let otherwise = Some(ErrorCode::OffsetNotAvailable);
    assert_eq!(lab.query(by_time, None), Output::SearchTimestamp { timestamp: Some(5), below: Offset(0), otherwise });
    assert_eq!(lab.query(OffsetQuery::Latest(ReadLimit::LogEnd), None), found(10, 1));
    assert_eq!(lab.replica.leadership(), None, "earlier records are not known to be committed");
    lab.fetched(B, 10);
    lab.fetched(C, 10);
    assert_eq!(lab.query(latest, None), found(10, 1));
    assert_eq!(
        lab.query(by_time, None),
        Output::SearchTimestamp { timestamp: Some(5), below: Offset(10), otherwise: None }
    );
    assert_eq!(lab.query(OffsetQuery::Earliest, None), found(0, 0));
    let leadership = Leadership { epoch: LeaderEpoch(1), log_start: Offset(0), high_watermark: Offset(10) };
    assert_eq!(lab.replica.leadership(), Some(leadership));
}

#[test]
fn delete_records_moves_the_log_start_up_to_the_high_watermark_at_most() {
    let mut lab = Lab::leader();
    lab.produce(plain(5), Acks::Leader);
    lab.fetched(B, 3);
    lab.fetched(C, 5);
    let beyond = OffsetQuery::DeleteRecords { before: Some(Offset(4)) };
    assert_eq!(lab.query(beyond, None), Output::Offset(Err(ErrorCode::OffsetOutOfRange)));
    let all = OffsetRequest { current_leader_epoch: None, query: OffsetQuery::DeleteRecords { before: None } };
    let out = lab.step(Input::Offset(all));
    assert!(out.contains(&Output::LogStartMoved { to: Offset(3) }));
    assert!(out.contains(&Output::Offset(Ok(Some(FoundOffset { offset: Offset(3), leader_epoch: None })))));
    lab.metadata.leader = Some(B);
    lab.metadata.leader_epoch = LeaderEpoch(2);
    lab.update_metadata();
    assert_eq!(lab.query(beyond, None), Output::Offset(Err(ErrorCode::NotLeaderOrFollower)));
}

#[test]
fn a_coordinator_appends_only_in_its_epoch_and_with_enough_replicas() {
    let mut lab = Lab::leader();
    let append = |epoch| Produce {
        request: RequestId(100),
        batch: BatchId(100),
        summary: BatchSummary { is_control: true, ..plain(1) },
        error_before: None,
        acks: Acks::Leader,
        origin: AppendOrigin::Coordinator,
        transaction: None,
        leader_epoch: Some(LeaderEpoch(epoch)),
        deadline: ms(1000),
    };
    assert_eq!(replies(&lab.step(Input::Produce(append(0)))), refused(ErrorCode::FencedLeaderEpoch));
    assert_eq!(replies(&lab.step(Input::Produce(append(1)))), ok(0));
    lab.metadata.isr = [ME].into();
    lab.metadata.partition_epoch = PartitionEpoch(2);
    lab.update_metadata();
    assert_eq!(replies(&lab.step(Input::Produce(append(1)))), refused(ErrorCode::NotEnoughReplicas));
}

#[test]
fn requests_of_another_epoch_are_turned_away() {
    let mut lab = Lab::leader_with(RecoveredLog::empty(), |metadata| metadata.leader_epoch = LeaderEpoch(5));
    for (epoch, error) in [(4, ErrorCode::FencedLeaderEpoch), (6, ErrorCode::UnknownLeaderEpoch)] {
        let epoch = Some(LeaderEpoch(epoch));
        let fetch = FollowerFetch { current_leader_epoch: epoch, ..lab.fetch_of(B, 0, -1) };
        assert_eq!(lab.fetch(fetch).0, Err(error));
        assert_eq!(lab.query(OffsetQuery::Earliest, epoch.map(|epoch| epoch.0)), Output::Offset(Err(error)));
    }
    let stranger = lab.fetch_of(NodeId(9), 0, -1);
    assert_eq!(lab.fetch(stranger).0, Err(ErrorCode::UnknownLeaderEpoch));
}

// ---- what a fetch proves

#[test]
fn a_diverging_fetch_proves_nothing() {
    let mut lab = Lab::leader_with(log_of(&[(0, 10)]), |metadata| metadata.leader_epoch = LeaderEpoch(3));
    lab.produce(plain(10), Acks::All);
    lab.fetched(C, 20);
    // Broker 2 led epoch 1 in the meantime and has 15 records that no other replica has.
    let fetch = lab.fetch_of(B, 25, 1);
    let (read, out) = lab.fetch(fetch);
    assert!(matches!(read, Ok(Read::Diverging { epoch: LeaderEpoch(0), end_offset: Offset(10), .. })), "{read:?}");
    assert_eq!(out, []);
    assert_eq!(lab.high_watermark(), 0);
}

#[test]
fn a_fetch_out_of_range_proves_nothing() {
    let mut lab = Lab::leader();
    lab.produce(plain(2), Acks::Leader);
    lab.fetched(C, 2);
    let fetch = lab.fetch_of(B, 3, -1);
    assert_eq!(lab.fetch(fetch).0, Err(ErrorCode::OffsetOutOfRange));
    assert_eq!(lab.high_watermark(), 0);
}

#[test]
fn a_fetch_of_a_former_incarnation_is_turned_away() {
    let mut lab = Lab::leader();
    let fetch = FollowerFetch { broker_epoch: Some(BrokerEpoch(19)), ..lab.fetch_of(B, 0, -1) };
    assert_eq!(lab.fetch(fetch).0, Err(ErrorCode::NotLeaderOrFollower));
}

// ---- ISR

fn leader_alone() -> Lab {
    let mut lab = Lab::leader_with(RecoveredLog::empty(), |metadata| {
        metadata.isr = [ME].into();
        metadata.topic.min_insync_replicas = 1;
    });
    lab.produce(plain(10), Acks::Leader);
    lab
}

#[test]
fn a_follower_that_has_everything_committed_is_proposed_and_counts_at_once() {
    let mut lab = leader_alone();
    assert_eq!(lab.high_watermark(), 10);
    assert_eq!(proposals(&lab.fetched(B, 9)), []);
    let out = lab.fetched(B, 10);
    let (proposal, isr) = proposals(&out)[0].clone();
    assert_eq!(isr, [1, 2]);
    lab.produce(plain(1), Acks::All);
    assert_eq!(lab.high_watermark(), 10, "acks=all already waits for broker 2");
    let committed = CommittedIsr {
        leader: Some(ME),
        leader_epoch: LeaderEpoch(1),
        partition_epoch: PartitionEpoch(2),
        isr: [ME, B].into(),
    };
    lab.step(Input::AlterPartition(AlterPartitionResponse { proposal, result: Ok(committed) }));
    assert_eq!(lab.replica.isr(), Some(&[ME, B][..]));
    assert_eq!(replies(&lab.fetched(B, 11)), ok(10));
}

#[test]
fn a_lagging_follower_that_joins_stays_until_the_next_regular_check() {
    let mut lab = Lab::leader_with(RecoveredLog::empty(), |metadata| metadata.isr = [ME, B].into());
    (lab.metadata.isr, lab.metadata.partition_epoch) = ([ME].into(), PartitionEpoch(2));
    lab.update_metadata();
    let lag = lab.replica.config().replica_lag_time_max;
    let joined = lab.now + lag * 2;
    lab.now = joined;
    lab.step(Input::Wakeup);
    // Below `min.insync.replicas` the high watermark stands still, so broker 2 joins without reaching the log end.
    lab.produce(plain(5), Acks::Leader);
    let (proposal, _) = proposals(&lab.fetched(B, 0))[0];
    let committed = CommittedIsr {
        leader: Some(ME),
        leader_epoch: LeaderEpoch(1),
        partition_epoch: PartitionEpoch(3),
        isr: [ME, B].into(),
    };
    lab.step(Input::AlterPartition(AlterPartitionResponse { proposal, result: Ok(committed) }));
    lab.now = joined + lag / 4;
    assert_eq!(proposals(&lab.step(Input::Wakeup)), []);
    lab.now = joined + lag / 2;
    assert_eq!(proposals(&lab.step(Input::Wakeup))[0].1, [1]);
}

#[test]
fn a_follower_below_the_start_of_the_epoch_does_not_join_though_above_the_high_watermark() {
    let found = RecoveredLog { high_watermark: Offset(7), ..log_of(&[(0, 10)]) };
    let mut lab = Lab::leader_with(found, |metadata| metadata.isr = [ME, B].into());
    assert_eq!(lab.high_watermark(), 7);
    assert_eq!(proposals(&lab.fetched(C, 7)), []);
    assert_eq!(proposals(&lab.fetched(C, 10)).len(), 1);
}

#[test]
fn a_caught_up_replica_outside_the_isr_holds_the_high_watermark_until_it_lags() {
    let mut lab = leader_alone();
    lab.fetched(B, 10);
    lab.metadata.partition_epoch = PartitionEpoch(2); // cancels the proposal
    lab.update_metadata();
    lab.produce(plain(1), Acks::All);
    assert_eq!(lab.high_watermark(), 10);
    lab.now = ms(30_500);
    lab.step(Input::Wakeup);
    assert_eq!(lab.high_watermark(), 11);
}

#[test]
fn a_fenced_or_stopping_replica_neither_joins_nor_holds_the_high_watermark() {
    let mut lab = leader_alone();
    lab.metadata.eligible = [(ME, BrokerEpoch(10)), (C, BrokerEpoch(30))].into();
    lab.update_metadata();
    let fetch = FollowerFetch { broker_epoch: Some(BrokerEpoch(20)), ..lab.fetch_of(B, 10, 1) };
    assert_eq!(proposals(&lab.fetch(fetch).1), []);
    lab.produce(plain(1), Acks::Leader);
    assert_eq!(lab.high_watermark(), 11);
}

#[test]
fn a_proposal_names_the_incarnation_that_caught_up() {
    let mut lab = leader_alone();
    let out = lab.fetched(B, 10);
    let Some(Output::ProposeIsr { proposal, isr, .. }) =
        out.iter().find(|output| matches!(output, Output::ProposeIsr { .. }))
    else {
        panic!("{out:?}")
    };
    assert_eq!(isr[..], [(ME, Some(BrokerEpoch(10))), (B, Some(BrokerEpoch(20)))]);
    // Broker 2 comes back empty while the answer is lost: the retry still names the one that had everything.
    lab.metadata.eligible = [(ME, BrokerEpoch(10)), (B, BrokerEpoch(21))].into();
    lab.update_metadata();
    lab.fetched(B, 0);
    let lost = AlterPartitionResponse { proposal: *proposal, result: Err(ErrorCode::RequestTimedOut) };
    lab.step(Input::AlterPartition(lost));
    lab.now = lab.replica.wakeup().unwrap();
    let out = lab.step(Input::Wakeup);
    assert!(
        out.iter().any(|output| matches!(output, Output::ProposeIsr { isr, .. }
            if isr[..] == [(ME, Some(BrokerEpoch(10))), (B, Some(BrokerEpoch(20)))])),
        "{out:?}"
    );
}

#[test]
fn a_refused_proposal_is_taken_back_and_not_repeated_at_once() {
    let mut lab = leader_alone();
    let (proposal, _) = proposals(&lab.fetched(B, 10))[0].clone();
    let refused = AlterPartitionResponse { proposal, result: Err(ErrorCode::IneligibleReplica) };
    lab.step(Input::AlterPartition(refused));
    assert_eq!(lab.replica.isr(), Some(&[ME][..]));
    assert_eq!(proposals(&lab.fetched(B, 10)), []);
    lab.now += Duration::from_millis(50);
    assert_eq!(proposals(&lab.fetched(B, 10)).len(), 1);
}

#[test]
fn two_proposals_are_never_out_at_once_and_newer_metadata_cancels() {
    let mut lab = leader_alone();
    let (first, _) = proposals(&lab.fetched(B, 10))[0].clone();
    lab.metadata.partition_epoch = PartitionEpoch(2);
    lab.update_metadata();
    assert_eq!(proposals(&lab.fetched(B, 10)), [], "the first one is still out");
    let stale = CommittedIsr {
        leader: Some(ME),
        leader_epoch: LeaderEpoch(1),
        partition_epoch: PartitionEpoch(2),
        isr: [ME, B, C].into(),
    };
    lab.step(Input::AlterPartition(AlterPartitionResponse { proposal: first, result: Ok(stale) }));
    assert_eq!(lab.replica.isr(), Some(&[ME][..]), "its answer no longer decides");
    let (second, _) = proposals(&lab.fetched(B, 10))[0].clone();
    assert_ne!(first, second);
}

#[test]
fn an_answer_with_an_unchanged_partition_epoch_settles_the_proposal() {
    let mut lab = leader_alone();
    let (proposal, _) = proposals(&lab.fetched(B, 10))[0].clone();
    let same = CommittedIsr {
        leader: Some(ME),
        leader_epoch: LeaderEpoch(1),
        partition_epoch: PartitionEpoch(1),
        isr: [ME, B].into(),
    };
    lab.step(Input::AlterPartition(AlterPartitionResponse { proposal, result: Ok(same) }));
    assert_eq!(lab.replica.isr(), Some(&[ME, B][..]));
    assert_eq!(proposals(&lab.fetched(C, 10)).len(), 1, "and the next one may go out");
}

#[test]
fn a_follower_that_lags_too_long_leaves_and_counts_until_it_has() {
    let mut lab = Lab::leader();
    lab.produce(plain(1), Acks::All);
    lab.fetched(B, 1);
    lab.fetched(C, 0);
    lab.now = ms(20_000);
    lab.fetched(B, 1);
    lab.fetched(C, 0);
    assert_eq!(proposals(&lab.step(Input::Wakeup)), []);
    lab.now = ms(36_000);
    let out = lab.step(Input::Wakeup);
    let (proposal, isr) = proposals(&out)[0].clone();
    assert_eq!(isr, [1, 2]);
    assert_eq!(lab.high_watermark(), 0, "broker 3 still counts");
    let committed = CommittedIsr {
        leader: Some(ME),
        leader_epoch: LeaderEpoch(1),
        partition_epoch: PartitionEpoch(2),
        isr: [ME, B].into(),
    };
    lab.step(Input::AlterPartition(AlterPartitionResponse { proposal, result: Ok(committed) }));
    assert_eq!(lab.high_watermark(), 1);
}

#[test]
fn a_follower_always_a_little_behind_a_busy_leader_is_in_sync() {
    let mut lab = Lab::leader();
    for second in 1..60 {
        lab.now = ms(second * 1000);
        lab.produce(plain(1), Acks::Leader);
        // Each fetch asks for what the leader had at the fetch before.
        lab.fetched(B, i64::try_from(second).unwrap() - 1);
        lab.fetched(C, i64::try_from(second).unwrap() - 1);
        assert_eq!(proposals(&lab.step(Input::Wakeup)), [], "second {second}");
    }
}

// ---- idempotent producers

#[test]
fn a_retry_gets_its_old_offset_and_appends_nothing() {
    let mut lab = Lab::leader();
    lab.produce(plain(4), Acks::Leader);
    assert_eq!(replies(&lab.produce(from(7, 0, 2), Acks::Leader)), ok(4));
    for sequence in 1..5 {
        lab.produce(from(7, sequence * 2, 2), Acks::Leader);
    }
    let end = lab.log_end();
    for sequence in 0..5 {
        let out = lab.produce(from(7, sequence * 2, 2), Acks::Leader);
        assert_eq!(replies(&out), ok(4 + i64::from(sequence) * 2));
    }
    assert_eq!(lab.log_end(), end);
    assert_eq!(replies(&lab.produce(from(7, 12, 1), Acks::Leader)), refused(ErrorCode::OutOfOrderSequenceNumber));
}

#[test]
fn a_retry_with_acks_all_waits_until_the_first_one_is_committed() {
    let mut lab = Lab::leader();
    lab.produce(from(7, 0, 2), Acks::All);
    assert_eq!(replies(&lab.produce(from(7, 0, 2), Acks::All)), []);
    lab.fetched(B, 2);
    assert_eq!(replies(&lab.fetched(C, 2)), ok(0).repeat(2));
}

#[test]
fn a_retry_of_what_is_still_on_its_way_to_the_log_is_recognised() {
    let mut lab = Lab::leader();
    lab.slow_disk = true;
    lab.produce(from(7, 0, 2), Acks::Leader);
    let out = lab.produce(from(7, 0, 2), Acks::Leader);
    assert_eq!(replies(&out), []);
    assert!(lab.replica.log().producers().is_empty(), "nothing is published before the append");
    let through = lab.last_append.unwrap();
    assert_eq!(replies(&lab.step(Input::Appended { through })), ok(0).repeat(2));
    assert_eq!(lab.log_end(), 2);
}

#[test]
fn a_follower_learns_the_producers_and_recognises_a_retry_when_it_leads() {
    let mut lab = Lab::follower(RecoveredLog::empty(), 1);
    let asked = position(&{
        lab.metadata.leader_epoch = LeaderEpoch(2);
        lab.update_metadata()
    });
    let copied = BatchSummary { leader_epoch: Some(LeaderEpoch(2)), ..from(7, 0, 2) };
    let result = lab.records(&[copied], 0);
    lab.answer(asked, result);
    lab.metadata.leader = Some(ME);
    lab.metadata.leader_epoch = LeaderEpoch(3);
    lab.update_metadata();
    assert_eq!(replies(&lab.produce(from(7, 0, 2), Acks::Leader)), ok(0));
}

#[test]
fn what_no_log_may_hold_is_refused() {
    let mut lab = Lab::leader();
    let control = BatchSummary { is_control: true, ..plain(1) };
    assert_eq!(replies(&lab.produce(control, Acks::Leader)), refused(ErrorCode::InvalidRecord));
    let miscounted = BatchSummary { record_count: 3, ..plain(2) };
    assert_eq!(replies(&lab.produce(miscounted, Acks::Leader)), refused(ErrorCode::InvalidRecord));
    let large = BatchSummary { size: 2_000_000, ..plain(1) };
    assert_eq!(replies(&lab.produce(large, Acks::Leader)), refused(ErrorCode::MessageTooLarge));
    assert_eq!(lab.log_end(), 0);
}

#[test]
fn a_clone_that_takes_the_same_steps_is_equal() {
    let mut lab = Lab::leader();
    lab.produce(from(7, 0, 2), Acks::All);
    let mut twin = lab.replica.clone();
    let fetch = lab.fetch_of(B, 2, 1);
    lab.fetched(B, 2);
    twin.step(lab.now, Input::FollowerFetch(fetch), &mut Vec::new());
    assert_eq!(twin, lab.replica);
}
