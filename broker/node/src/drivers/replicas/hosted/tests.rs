use super::*;
use crate::storage::mem_disk::{MemEnv, now};
use broker_types::{
    EndTransactionMarker, LeaderEpoch, NodeId, ProducerEpoch, ProducerId, ProducerStamp, TopicIdPartition, TopicName,
    Uuid,
};
use broker_wire::record_batch::{Compression, RecordBatchBuilder};
use broker_wire::records::control::ControlRecord;
use std::sync::Arc;

const DIR: &str = "/data/orders-0";

fn open_small(env: &Arc<MemEnv>) -> Hosted {
    let env: SharedEnv = env.clone();
    let name = TopicPartition { topic: TopicName::from("orders"), partition: 0 };
    let config = ReplicaConfig::new(NodeId(1), TopicIdPartition { topic: Uuid(7), partition: 0 });
    // Two batches do not fit into one segment.
    let small = LogConfig { segment_bytes: 100, ..LogConfig::default() };
    let opened = open(&env, Path::new(DIR), name, config, small, OpenLog::default(), Known::default());
    now(opened).expect("the disk works").0
}

/// The only record of the batch at `at`, of producer 5.
fn record(at: i32) -> LogBatch {
    let producer = ProducerStamp { id: ProducerId(5), epoch: ProducerEpoch(0), base_sequence: Some(at) };
    let mut builder = RecordBatchBuilder::new(Compression::None).producer(producer);
    builder.push(0, None, Some(b"v"), &[]).expect("it fits");
    Hosted::place(builder.build().expect("it has a record"), Offset(i64::from(at)), LeaderEpoch(0), None)
}

fn append(hosted: &mut Hosted, offsets: &[i32]) {
    now(hosted.append(offsets.iter().map(|at| record(*at)).collect())).expect("the disk works");
}

fn save(env: &Arc<MemEnv>, hosted: &mut Hosted) {
    let env: SharedEnv = env.clone();
    let save = hosted.save().expect("something has changed");
    let flushed = now(save.run(&env)).expect("the disk works");
    hosted.saved(flushed);
    assert!(hosted.save().is_none());
}

fn snapshots(env: &Arc<MemEnv>) -> Vec<Offset> {
    let env: &dyn broker_env::Env = &**env;
    now(list_producer_snapshots(env.disk(), Path::new(DIR))).expect("the disk works")
}

/// The last sequence number that a restarted broker would have.
fn known(env: &Arc<MemEnv>, hosted: &Hosted) -> Option<i32> {
    let env: SharedEnv = env.clone();
    let state = now(producers(&env, hosted, hosted.log.log_end()));
    state.expect("the disk works").get(ProducerId(5))?.batches().last().map(|batch| batch.last_sequence)
}

/// An append starts a new segment, and the snapshot is written before the replica has processed the append. If the snapshot were
/// named after the new log end, the next start would skip these batches. Their retries would look new and be appended twice.
#[test]
fn a_snapshot_does_not_hide_batches_that_the_replica_has_not_processed() {
    let env = MemEnv::new();
    let mut hosted = open_small(&env);
    append(&mut hosted, &[0, 1]);
    save(&env, &mut hosted);
    assert_eq!(snapshots(&env), [Offset(0)]);
    assert_eq!(known(&env, &hosted), Some(1));
}

/// The snapshot was synced, but a power loss removed the batches below it. Other batches get the same offsets.
#[test]
fn a_snapshot_past_the_end_of_a_log_is_gone_once_the_log_is_open() {
    let env = MemEnv::new();
    let mut hosted = open_small(&env);
    append(&mut hosted, &[0]);
    drop(hosted);
    let shared: SharedEnv = env.clone();
    for end in [1, 2] {
        now(write_producer_snapshot(shared.disk(), Path::new(DIR), Offset(end), &[])).expect("the disk works");
    }
    let mut hosted = open_small(&env);
    assert_eq!(snapshots(&env), [Offset(1)], "the one at the end of what is there stays");
    append(&mut hosted, &[1]);
    assert_eq!(known(&env, &hosted), Some(1));
}

/// A leader is elected in epoch 1 at offset 3 and writes this into its checkpoint, which is synced. A power loss truncates its log to
/// offset 2. The next leader has offset 3 from epoch 0, and this replica copies it. After another restart, offset 3 must not count as
/// epoch 1. The leader never had that epoch, and this replica would truncate the record.
#[test]
fn an_epoch_that_went_with_the_power_does_not_come_back_when_the_log_has_grown_past_its_beginning() {
    let env = MemEnv::new();
    let mut hosted = open_small(&env);
    append(&mut hosted, &[0, 1]);
    drop(hosted);
    let shared: SharedEnv = env.clone();
    let rows = [(0, 0), (1, 3)].map(|(epoch, start)| EpochEntry { epoch: LeaderEpoch(epoch), start: Offset(start) });
    now(write_epoch_checkpoint(shared.disk(), &Path::new(DIR).join(EPOCHS), &rows)).expect("the disk works");
    let mut hosted = open_small(&env);
    assert_eq!(hosted.replica.log().epochs().latest(), Some(LeaderEpoch(0)));
    append(&mut hosted, &[2, 3]);
    drop(hosted);
    let hosted = open_small(&env);
    assert_eq!(hosted.log.log_end(), Offset(4));
    assert_eq!(hosted.replica.log().epochs().latest(), Some(LeaderEpoch(0)));
}

/// A new leader truncates the records of epoch 1, and the log grows again with records of epoch 0. Then the process ends before the
/// epoch checkpoint is written. It still says that epoch 1 begins at offset 1.
#[test]
fn beyond_the_recovery_point_the_batches_decide_about_epochs() {
    let env = MemEnv::new();
    let mut hosted = open_small(&env);
    append(&mut hosted, &[0, 1]);
    drop(hosted);
    let shared: SharedEnv = env.clone();
    let rows = [(0, 0), (1, 1)].map(|(epoch, start)| EpochEntry { epoch: LeaderEpoch(epoch), start: Offset(start) });
    now(write_epoch_checkpoint(shared.disk(), &Path::new(DIR).join(EPOCHS), &rows)).expect("the disk works");
    assert_eq!(open_small(&env).replica.log().epochs().latest(), Some(LeaderEpoch(0)));
}

fn transactional(at: i64, marker: Option<EndTransactionMarker>) -> RecordBatch {
    let base_sequence = marker.is_none().then_some(0);
    let producer = ProducerStamp { id: ProducerId(5), epoch: ProducerEpoch(at as i16), base_sequence };
    let Some(marker) = marker else {
        let mut builder = RecordBatchBuilder::new(Compression::None).producer(producer).transactional();
        builder.push(0, None, Some(b"v"), &[]).expect("it fits");
        return builder.build().expect("it has a record");
    };
    let (key, value) = ControlRecord::EndTransaction(marker).encode();
    RecordBatchBuilder::control(Offset(at), LeaderEpoch(0), 0, Some(producer), &key, &value).expect("it fits")
}

/// The transactions that a reader must skip if it reads everything from `from` on.
fn aborted(hosted: &Hosted, from: i64) -> Vec<(i64, i64)> {
    let slices = hosted.log.read(Offset(from), 1 << 20, hosted.log.log_end(), true).expect("it is in the log");
    let slices = now(slices.found()).expect("the disk works");
    let Some(search) = hosted.log.aborted_from(Offset(from)) else { return Vec::new() };
    let found = now(search.run(&slices)).expect("the disk works");
    found.iter().map(|one| (one.first.0, one.marker.0)).collect()
}

/// Offsets 0 and 2 belong to aborted transactions, whose markers are at 1 and 3.
#[test]
fn aborted_transactions_are_found_again_after_a_power_loss_and_a_truncation() {
    let env = MemEnv::new();
    let mut hosted = open_small(&env);
    for at in 0..4_i64 {
        let marker = EndTransactionMarker { commit: false, coordinator_epoch: LeaderEpoch(3) };
        let batch = transactional(at, (at % 2 == 1).then_some(marker));
        let aborted = hosted.replica.log().producers().aborted_by(Offset(at), &batch.summary(), std::iter::empty());
        assert_eq!(aborted, None, "the replica of this test does not see the appends");
        let aborted = (at % 2 == 1).then_some(AbortedTransaction {
            producer: ProducerId(5),
            first: Offset(at - 1),
            marker: Offset(at),
            last_stable_offset: Offset(at + 1),
        });
        now(hosted.append(vec![Hosted::place(batch, Offset(at), LeaderEpoch(0), aborted)])).expect("the disk works");
    }
    // A read from offset 1 also needs the transaction that began before it.
    let expected = [vec![(0, 1), (2, 3)], vec![(0, 1), (2, 3)], vec![(2, 3)], vec![(2, 3)]];
    assert_eq!([0, 1, 2, 3].map(|from| aborted(&hosted, from)), expected);
    drop(hosted);
    // This snapshot is newer than the recovery point. It does not contain the transactions that had ended before it.
    let shared: SharedEnv = env.clone();
    now(write_producer_snapshot(shared.disk(), Path::new(DIR), Offset(4), &[])).expect("the disk works");
    let mut hosted = open_small(&env);
    assert_eq!([0, 1, 2, 3].map(|from| aborted(&hosted, from)), expected, "recovery rebuilds the index");
    let coordinator = hosted.replica.log().producers().get(ProducerId(5)).and_then(|entry| entry.coordinator_epoch);
    assert_eq!(coordinator, Some(LeaderEpoch(3)));
    now(hosted.truncate_to(&shared, Offset(3))).expect("the disk works");
    assert_eq!(aborted(&hosted, 0), [(0, 1)]);
}

/// The only batch of producer 5 is deleted. Then the log rolls often, and is truncated below the newer snapshots.
#[test]
fn a_producer_outlives_its_segment_in_each_reload() {
    let (env, plain) = (MemEnv::new(), |at: i64| {
        let mut builder = RecordBatchBuilder::new(Compression::None);
        builder.push(0, None, Some(b"v"), &[]).unwrap();
        Hosted::place(builder.build().unwrap(), Offset(at), LeaderEpoch(0), None)
    });
    let (shared, mut hosted): (SharedEnv, _) = (env.clone(), open_small(&env));
    now(hosted.append(vec![record(0), plain(1), plain(2)])).unwrap();
    hosted.log.advance_log_start(Offset(2));
    let removed = hosted.log.remove_segments_below_start();
    now(keep_producers(&shared, Path::new(DIR), &removed, Offset(2))).unwrap();
    now(removed.delete()).unwrap();
    for at in 3..8 {
        hosted = open_small(&env);
        now(hosted.append(vec![plain(at)])).unwrap();
        save(&env, &mut hosted);
    }
    assert_eq!(snapshots(&env), [2, 3, 4, 5, 6, 7].map(Offset), "a start reads at most one segment for its producers");
    now(hosted.truncate_to(&shared, Offset(2))).unwrap();
    assert_eq!(known(&env, &hosted), Some(0));
}
