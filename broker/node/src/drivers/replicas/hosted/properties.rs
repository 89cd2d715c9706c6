//! Whatever happens to a replica and its files, what it derives from its log equals a replay of the batches.
//!
//! Three differences are allowed, as in Kafka: a snapshot keeps only the last of a producer's five batches, idle producers expire,
//! and the replica may remember what producers did in deleted records.

use super::*;
use crate::storage::mem_disk::{MemEnv, now};
use broker_core::log::ProducerState;
use broker_core::partition::{BatchId, FetchPosition, FetchResponse, FetchResult, Output, TopicConfig};
use broker_types::{
    BrokerEpoch, EndTransactionMarker, NodeId, PartitionEpoch, ProducerEpoch, ProducerId, ProducerStamp,
    TopicIdPartition, Uuid,
};
use broker_wire::record_batch::{Compression, RecordBatchBuilder};
use broker_wire::records::control::ControlRecord;
use proptest::prelude::*;
use std::sync::Arc;
use std::time::Duration;

const DIR: &str = "/data/orders-0";
/// Producer 0 is only idempotent. The others use transactions.
const PRODUCERS: i64 = 3;

#[derive(Clone, Copy, Debug)]
struct Batch {
    producer: i64,
    /// Whether it commits; `None` for two records.
    marker: Option<bool>,
    new_leader: bool,
}

#[derive(Clone, Copy, Debug)]
enum End {
    Clean,
    /// Clean, and then the time index of the first segment is lost.
    LostIndex,
    Crash,
    /// Files keep this many of the bytes that were not synced.
    PowerLoss(usize),
}

#[derive(Clone, Debug)]
enum Step {
    Append(Vec<Batch>),
    /// Removes this many batches.
    Truncate(usize),
    /// Moves the high watermark up to this distance from the log's end.
    Commit(i64),
    DeleteRecords(i64),
    /// The leader's log starts after this one ends.
    FallBehind,
    Save,
    Expire,
    Restart(End),
    /// The process ends after this many more changes to the disk.
    CrashAfter(usize),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let batch = (0..PRODUCERS, prop::option::of(prop::bool::weighted(0.3)), prop::bool::weighted(0.2)).prop_map(
        |(producer, marker, new_leader)| Batch { producer, marker: marker.filter(|_| producer > 0), new_leader },
    );
    let end =
        prop_oneof![Just(End::Clean), Just(End::LostIndex), Just(End::Crash), (0..300_usize).prop_map(End::PowerLoss)];
    let step = prop_oneof![
        12 => prop::collection::vec(batch, 1..5).prop_map(Step::Append),
        5 => (1..5_usize).prop_map(Step::Truncate),
        3 => (0..4_i64).prop_map(Step::Commit),
        2 => (1..6_i64).prop_map(Step::DeleteRecords),
        1 => Just(Step::FallBehind),
        4 => Just(Step::Save),
        1 => Just(Step::Expire),
        7 => end.prop_map(Step::Restart),
        2 => (0..20_usize).prop_map(Step::CrashAfter),
    ];
    prop::collection::vec(step, 1..40)
}

/// A follower with its files. The test is its leader and its driver.
#[derive(Default)]
struct Follower {
    disk: Arc<MemEnv>,
    hosted: Option<Hosted>,
    /// The checkpoints of the log directory.
    opening: OpenLog,
    high_watermark: Offset,
    fetch: Option<FetchPosition>,
    time: MonoTime,
    has_expired: bool,
    /// Makes all batches differ.
    written: i32,
}

impl Follower {
    fn hosted(&mut self) -> &mut Hosted {
        self.hosted.as_mut().unwrap()
    }

    fn start(&mut self) -> Result<(), StorageError> {
        let env: SharedEnv = self.disk.clone();
        let name = TopicPartition { topic: "orders".into(), partition: 0 };
        let config = ReplicaConfig::new(NodeId(1), TopicIdPartition { topic: Uuid(7), partition: 0 });
        let small = LogConfig { segment_bytes: 330, index_interval_bytes: 100, ..LogConfig::default() };
        let opening = self.opening;
        self.opening.clean_shutdown = false;
        self.hosted = Some(
            now(open(
                &env,
                Path::new(DIR),
                name,
                config,
                small,
                opening,
                Known { high_watermark: self.high_watermark, ..Known::default() },
            ))?
            .0,
        );
        self.opening.recovery_point = self.hosted().log.recovery_point();
        self.drive(Input::Metadata(Box::new(PartitionMetadata {
            leader: Some(NodeId(2)),
            leader_epoch: LeaderEpoch(1000),
            partition_epoch: PartitionEpoch(0),
            isr: [NodeId(2)].into(),
            replicas: [NodeId(1), NodeId(2)].into(),
            eligible: [].into(),
            local_broker_epoch: BrokerEpoch(1),
            topic: TopicConfig::default(),
        })))
    }

    fn drive(&mut self, input: Input) -> Result<(), StorageError> {
        let (env, hosted): (SharedEnv, _) = (self.disk.clone(), self.hosted.as_mut().unwrap());
        let (mut outputs, mut next) = (Vec::new(), None);
        hosted.replica.step(self.time, input, &mut outputs);
        for output in outputs {
            match output {
                Output::Append { batch, at, leader_epoch, aborted } => {
                    let bytes = hosted.take_batch(batch).unwrap();
                    now(hosted.append(vec![Hosted::place(bytes, at, leader_epoch, aborted)]))?;
                    next = Some(Input::Appended { through: batch });
                }
                Output::Discard { batch } => panic!("{batch:?} was refused"),
                Output::Truncate { to } => {
                    now(hosted.truncate_to(&env, to))?;
                }
                Output::TruncateFullyAndStartAt { offset } => {
                    now(hosted.truncate_fully(&env, offset))?;
                    self.opening.log_start = offset;
                }
                Output::ReloadProducers { up_to } => {
                    let producers = Box::new(now(producers(&env, hosted, up_to))?);
                    next = Some(Input::ProducersReloaded { up_to, producers });
                }
                Output::LogStartMoved { to } => {
                    hosted.log.advance_log_start(to);
                    self.opening.log_start = to;
                    now(hosted.log.remove_segments_below_start().delete())?;
                }
                Output::FetchFrom { position, .. } => self.fetch = Some(position),
                _ => {}
            }
            self.opening.recovery_point = self.opening.recovery_point.min(hosted.log.recovery_point());
        }
        next.map_or(Ok(()), |input| self.drive(input))
    }

    fn execute(&mut self, step: &Step) -> Result<(), StorageError> {
        let env: SharedEnv = self.disk.clone();
        let (position, offsets) = (self.fetch.unwrap(), *self.hosted().replica.log().offsets());
        let (start, committed, end) = (offsets.log_start, offsets.high_watermark, offsets.log_end);
        let epoch = position.last_fetched_epoch.unwrap_or(LeaderEpoch(0));
        let answer = |result| Input::FetchResponse(FetchResponse { position, result });
        let records =
            |batches, high_watermark, log_start| answer(FetchResult::Records { batches, high_watermark, log_start });
        let input = match *step {
            Step::Append(ref batches) => records(self.build(batches, end, epoch), committed, start),
            Step::Truncate(count) => {
                let to = batches(&self.hosted().log).iter().rev().take(count).map(|batch| batch.base_offset).min();
                answer(FetchResult::Diverging { epoch, end_offset: to.unwrap_or(end) })
            }
            Step::Commit(lag) => records(Vec::new(), committed.max(end + -lag), start),
            Step::DeleteRecords(count) => records(Vec::new(), committed.max(start + count), start + count),
            Step::FallBehind => Input::LeaderOffsets { position, result: Ok((end + 3, end + 3)) },
            Step::Expire => {
                (self.time, self.has_expired) = (self.time + Duration::from_secs(1_000_000), true);
                Input::Wakeup
            }
            Step::Save => {
                self.high_watermark = committed;
                let Some(save) = self.hosted().save() else { return Ok(()) };
                self.opening.recovery_point = self.hosted().saved(now(save.run(&env))?);
                Input::Flushed { to: self.opening.recovery_point }
            }
            Step::Restart(how) => return self.stop(how).and_then(|()| self.start()),
            Step::CrashAfter(changes) => {
                *self.disk.faults.changes_left.lock().unwrap() = Some(changes);
                return Ok(());
            }
        };
        self.drive(input)
    }

    fn stop(&mut self, how: End) -> Result<(), StorageError> {
        let (env, hosted): (SharedEnv, _) = (self.disk.clone(), self.hosted.take().unwrap());
        match how {
            End::Crash => {}
            End::PowerLoss(kept) => self.disk.power_loss(|unsynced| unsynced.min(kept)),
            End::Clean | End::LostIndex => {
                let index = format!("{DIR}/{:020}.timeindex", hosted.log.segments()[0].base.0);
                self.high_watermark = hosted.replica.log().offsets().high_watermark;
                self.opening.recovery_point = now(hosted.close(&env))?;
                self.opening.clean_shutdown = true;
                if matches!(how, End::LostIndex) {
                    now(crate::storage::remove_durably(env.disk(), Path::new(&index)))?;
                }
            }
        }
        Ok(())
    }

    fn build(&mut self, batches: &[Batch], mut at: Offset, mut epoch: LeaderEpoch) -> Vec<(BatchId, BatchSummary)> {
        let build = |batch: &Batch| {
            self.written += 1;
            let (number, timestamp) = (self.written, i64::from(self.written));
            epoch = if batch.new_leader { epoch.next() } else { epoch };
            let stamp = ProducerStamp {
                id: ProducerId(batch.producer),
                epoch: ProducerEpoch(i16::try_from(number / 20).unwrap()),
                base_sequence: batch.marker.is_none().then_some(2 * number),
            };
            let bytes = if let Some(commit) = batch.marker {
                let marker = EndTransactionMarker { commit, coordinator_epoch: LeaderEpoch(number) };
                let (key, value) = ControlRecord::EndTransaction(marker).encode();
                RecordBatchBuilder::control(at, epoch, timestamp, Some(stamp), &key, &value).unwrap()
            } else {
                let builder = RecordBatchBuilder::new(Compression::None).at(at, epoch).producer(stamp);
                let mut builder = if batch.producer > 0 { builder.transactional() } else { builder };
                (0..2).for_each(|_| builder.push(timestamp, None, Some(b"v"), &[]).unwrap());
                builder.build().unwrap()
            };
            let (id, summary) = (timestamp.cast_unsigned(), bytes.summary());
            at = summary.end_offset();
            self.hosted().batches.push_back((BatchId(id), bytes));
            (BatchId(id), summary)
        };
        batches.iter().map(build).collect()
    }
}

fn batches(log: &Log) -> Vec<BatchSummary> {
    let mut scan = log.scan(log.log_start());
    std::iter::from_fn(|| now(scan.next()).unwrap()).filter(|batch| batch.end_offset() > log.log_start()).collect()
}

fn producer_of(batch: &BatchSummary) -> ProducerId {
    batch.producer.unwrap().id
}

/// Each batch with transactional records, and the marker that ends its transaction.
fn transactional(batches: &[BatchSummary]) -> impl Iterator<Item = (&BatchSummary, Option<&BatchSummary>)> {
    let records = batches.iter().enumerate().filter(|(_, batch)| batch.is_transactional && !batch.is_control);
    records.map(|(at, batch)| {
        (batch, batches[at..].iter().find(|end| end.is_control && producer_of(end) == producer_of(batch)))
    })
}

fn check_aborted(log: &Log, batches: &[BatchSummary]) {
    let listed = |from: Offset, to: Offset| {
        let slices = now(log.read(from, 1 << 20, to, true).unwrap().found()).unwrap();
        log.aborted_from(from).map_or(Vec::new(), |search| now(search.run(&slices)).unwrap())
    };
    let all = listed(log.log_start(), log.log_end());
    assert!(all.is_sorted_by(|one, next| one.marker < next.marker), "aborted twice: {all:?}");
    for (batch, end) in transactional(batches) {
        let expected = end.filter(|end| !end.marker.unwrap().commit).map(|end| end.base_offset);
        let found = listed(batch.base_offset.max(log.log_start()), batch.end_offset());
        let found = found.iter().find(|one| one.producer == producer_of(batch)).map(|one| one.marker);
        assert_eq!(found, expected, "the abort of {batch:?}");
    }
}

fn check_producers(hosted: &Hosted, batches: &[BatchSummary], has_expired: bool) {
    let log = hosted.replica.log();
    let is_deleted = |offset: Offset| offset < log.offsets().log_start;
    let mut replayed = ProducerState::default();
    for batch in batches {
        replayed.replay(batch.base_offset, batch, MonoTime(0));
    }
    for id in (0..PRODUCERS).map(ProducerId) {
        let open = transactional(batches).find(|(batch, end)| producer_of(batch) == id && end.is_none());
        let open = open.map(|(batch, _)| batch.base_offset);
        let (found, expected) = match (log.producers().get(id), replayed.get(id)) {
            (Some(found), Some(expected)) => (found, expected),
            (found, expected) => {
                assert!(found.is_none_or(|found| is_deleted(found.last_offset)), "not in the log: {found:?}");
                assert!(expected.is_none() || has_expired && open.is_none(), "forgotten: {expected:?}");
                continue;
            }
        };
        let both = format!("{found:?}, replayed: {expected:?}");
        let has_marker = expected.coordinator_epoch.is_some();
        assert_eq!((found.epoch, found.last_timestamp), (expected.epoch, expected.last_timestamp), "{both}");
        assert!(
            found.transaction_start == open || !has_marker && found.transaction_start.is_some_and(is_deleted),
            "open: {both}"
        );
        let [window, whole] = [found, expected].map(|entry| {
            let kept = entry.batches().iter().filter(|batch| !is_deleted(batch.last_offset));
            kept.map(|batch| (batch.first_sequence, batch.last_sequence, batch.last_offset)).collect::<Vec<_>>()
        });
        assert!(whole.ends_with(&window) && (has_expired || window.last() == whole.last()), "batches: {both}");
        assert!(has_expired || !has_marker || found.coordinator_epoch == expected.coordinator_epoch, "marker: {both}");
    }
    let (found, committed) = (log.ends().last_stable_offset, log.offsets().high_watermark);
    let unstable = transactional(batches).find(|(_, end)| end.is_none_or(|end| end.base_offset >= committed));
    let expected =
        unstable.map_or(committed, |(batch, _)| batch.base_offset.max(log.offsets().log_start).min(committed));
    // A producer expires after its marker was committed, which an old checkpoint of the high watermark does not show.
    let is_allowed =
        found == log.offsets().log_start && is_deleted(Offset(found.0 - 1)) || has_expired && found > expected;
    assert!(found == expected || is_allowed, "last stable offset {found}, replayed: {expected}");
}

fn run(steps: &[Step]) {
    let mut follower = Follower::default();
    follower.start().unwrap();
    for step in steps {
        if let Err(error) = follower.execute(step) {
            assert_eq!(follower.disk.faults.changes_left.lock().unwrap().take(), Some(0), "{error}");
            follower.start().unwrap();
        }
        let hosted = follower.hosted.as_ref().unwrap();
        let (state, batches) = (hosted.replica.log(), batches(&hosted.log));
        state.check_invariants();
        assert_eq!(state.offsets().log_end, hosted.log.log_end());
        for batch in &batches {
            assert_eq!(state.epochs().epoch_at(batch.end_offset() + -1), batch.leader_epoch, "the epoch of {batch:?}");
        }
        assert!(batches.last().is_none_or(|last| last.leader_epoch == state.epochs().latest()), "{state:?}");
        check_aborted(&hosted.log, &batches);
        check_producers(hosted, &batches, follower.has_expired);
    }
}

proptest! {
    #[test]
    fn producers_aborted_transactions_and_epochs_equal_a_replay(steps in steps()) {
        run(&steps);
    }
}

const RECORDS: Batch = Batch { producer: 1, marker: None, new_leader: false };
const ABORT: Batch = Batch { marker: Some(false), ..RECORDS };

/// Appends this many aborted transactions.
fn aborted(count: usize) -> Step {
    Step::Append([RECORDS, ABORT].repeat(count))
}

#[test]
fn a_transaction_is_open_again_if_its_marker_is_truncated_after_a_clean_start() {
    run(&[aborted(1), Step::Commit(0), Step::Restart(End::Clean), Step::Truncate(1), Step::Append(vec![ABORT])]);
}

#[test]
fn a_transaction_is_open_again_if_the_marker_of_an_expired_producer_is_truncated() {
    run(&[aborted(1), Step::Commit(0), Step::Expire, Step::Truncate(1), Step::Append(vec![ABORT])]);
}

#[test]
fn a_marker_that_is_not_committed_limits_readers_after_a_clean_start() {
    run(&[aborted(1), Step::Commit(1), Step::Restart(End::Clean)]);
}

#[test]
fn a_batch_stays_aborted_if_the_log_starts_inside_it() {
    run(&[aborted(1), Step::DeleteRecords(1), Step::Restart(End::Crash)]);
}

#[test]
fn rebuilding_one_segment_does_not_repeat_the_aborted_transactions_of_others() {
    run(&[aborted(6), Step::Restart(End::LostIndex)]);
}

#[test]
fn a_crash_while_an_index_is_rebuilt_loses_no_aborted_transaction() {
    for changes in 0..60 {
        run(&[aborted(2), Step::Append(vec![RECORDS]), Step::CrashAfter(changes), Step::Restart(End::LostIndex)]);
    }
}

#[test]
fn the_epochs_of_a_log_that_was_emptied_do_not_come_back() {
    let later = Step::Append(vec![Batch { new_leader: true, ..RECORDS }]);
    run(&[later, Step::Save, Step::FallBehind, aborted(1), Step::Restart(End::Crash)]);
}

#[test]
fn a_later_epoch_in_deleted_records_is_not_corruption() {
    let later = Step::Append(vec![Batch { new_leader: true, ..RECORDS }]);
    run(&[later, Step::DeleteRecords(2), Step::Restart(End::Clean), aborted(3), Step::Restart(End::LostIndex)]);
}
