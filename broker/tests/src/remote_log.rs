use broker_core::log::remote::*;
use broker_core::log::{LeaderEpochCache, LogState, RecoveredLog, Retention, SegmentFacts};
use broker_types::observation::RemoteState::{self, CopyFinished, CopyStarted, DeleteFinished, DeleteStarted};
use broker_types::{LeaderEpoch, NodeId, Offset, Uuid, WallTime};
use broker_wire::records::remote::*;

fn lineage(starts: &[(i32, i64)]) -> LeaderEpochCache {
    LeaderEpochCache::from_entries(starts.iter().map(|(epoch, start)| (LeaderEpoch(*epoch), Offset(*start))))
}

/// A segment has one epoch, which is also that of its writer, and ten bytes for each offset.
fn store(segments: &[(i32, i64, i64, &[RemoteState])]) -> RemoteLog {
    let mut log = RemoteLog::default();
    for (number, &(epoch, base, end, states)) in (1..).zip(segments) {
        let id =
            SegmentId { of: NamedPartition { name: "orders".into(), topic: Uuid(7), partition: 0 }, id: Uuid(number) };
        let (epoch, broker, time) = (LeaderEpoch(epoch), NodeId(1), WallTime(0));
        log.replay(&RemoteRecord::Added(SegmentAdded {
            id: id.clone(),
            base: Offset(base),
            last: Offset(end - 1),
            broker,
            max_timestamp: 0,
            time,
            epochs: vec![SegmentEpoch { epoch, start: Offset(base) }],
            size: (end - base) as i32 * 10,
            custom: Contents { leader_epoch: epoch, metadata_end: Offset(1), objects: Vec::new() }.encode(),
            state: CopyStarted,
            has_no_aborts: true,
        }));
        for &state in states {
            log.replay(&RemoteRecord::Updated(SegmentUpdated { id: id.clone(), broker, time, custom: None, state }));
        }
    }
    log
}

/// A committed log whose local segments lie between these offsets.
fn with_tiers<T>(epochs: &[(i32, i64)], edges: &[i64], remote: &RemoteLog, look: impl Fn(Tiers<'_>) -> T) -> T {
    let (log_start, log_end) = (Offset(edges[0]), Offset(edges[edges.len() - 1]));
    let found =
        RecoveredLog { log_start, log_end, high_watermark: log_end, epochs: lineage(epochs), ..RecoveredLog::empty() };
    let mut log = LogState::recovered(found);
    log.prepend(&lineage(epochs));
    let segment = |pair: &[i64]| SegmentFacts {
        base: Offset(pair[0]),
        end: Offset(pair[1]),
        bytes: (pair[1] - pair[0]) as u64 * 10,
        index_bytes: 0,
        first_timestamp: None,
        newest: 0,
    };
    look(Tiers { log: &log, local: &edges.windows(2).map(segment).collect::<Vec<_>>(), remote })
}

#[test]
fn a_segment_of_a_lost_lineage_counts_only_up_to_the_fork() {
    let remote = store(&[(0, 0, 44, &[CopyFinished]), (1, 4, 12, &[CopyFinished]), (1, 12, 20, &[])]);
    with_tiers(&[(0, 0), (1, 4)], &[0, 10, 20, 48], &remote, |tiers| {
        assert_eq!(tiers.copied_end(), Offset(12));
        assert_eq!(tiers.offload_until(Offset(48)), Some(Offset(10)));
        assert_eq!(tiers.next_copy().map(|segment| segment.base), Some(Offset(10)));
    });
}

#[test]
fn retention_counts_an_offset_once_however_many_copies_it_has() {
    let remote = store(&[(0, 0, 10, &[CopyFinished]), (0, 5, 20, &[CopyFinished]), (0, 10, 30, &[CopyFinished])]);
    let until = |bytes| {
        let retention = Retention { ms: None, bytes: Some(bytes) };
        with_tiers(&[(0, 0)], &[10, 30, 40], &remote, |tiers| tiers.expired_until(retention, WallTime(0)))
    };
    assert_eq!([301, 300].map(until), [None, Some(Offset(10))]);
}

#[test]
fn a_replica_skips_deleted_records_but_not_those_that_it_cannot_find() {
    let start = |states| {
        let remote = store(&[(0, 0, 10, states), (0, 10, 20, &[CopyFinished])]);
        with_tiers(&[(0, 0)], &[20, 30], &remote, |tiers| tiers.deleted_until())
    };
    assert_eq!(start(&[CopyFinished, DeleteStarted, DeleteFinished]), Some(Offset(10)));
    assert_eq!(start(&[DeleteStarted, CopyFinished]), None);
    assert_eq!(start(&[CopyFinished]), None);
}

#[test]
fn a_leader_deletes_neither_the_copy_of_its_successor_nor_one_that_may_still_count() {
    let next = |remote: RemoteLog| {
        with_tiers(&[(1, 10)], &[10, 30], &remote, |tiers| {
            tiers.next_deletion(LeaderEpoch(1), true).map(|segment| segment.id.id)
        })
    };
    assert_eq!(next(store(&[(2, 0, 10, &[CopyFinished]), (1, 10, 20, &[])])), None);
    assert_eq!(next(store(&[(1, 0, 10, &[CopyFinished])])), Some(Uuid(1)));
    assert_eq!(next(store(&[(1, 10, 25, &[CopyFinished]), (1, 10, 20, &[])])), Some(Uuid(2)));
}
