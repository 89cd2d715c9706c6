//! In the calm story, member `a` of a share group gets offset 0 from broker 2, and accepts it.

use super::Event::{Drained, Gets, Waits};
use super::*;
use broker_types::observation::{
    Acknowledgement, CoordinatorFact, CoordinatorWrote, Delivery, ShareChanged, ShareEvent, ShareKey, StoredShare,
    Unlock,
};
use broker_types::{CoordinatorKind, ErrorCode, MonoTime};
use checker::{Received, ShareCall, ShareDuty, SharedPart};
use std::ops::Range;

const FIRST: Range<Offset> = Offset(0)..Offset(1);

fn key() -> ShareKey {
    ShareKey { group: "workers".into(), partition: data() }
}

pub(super) fn drain(judge: &mut WhiteBox) {
    judge.share_group_configured(
        key().group,
        ShareDuty {
            starts_at_beginning: true,
            read_committed: false,
            delivery_limit: 5,
            quota: None,
            lock: Duration::from_secs(2),
        },
    );
    judge.share_drained(&key());
}

fn leader(event: ShareEvent) -> Event {
    Says(
        2,
        0,
        ShareChanged { partition: data(), group: key().group, now: MonoTime::default(), event: event.into() }.into(),
    )
}

fn state(start: i64) -> StoredShare {
    StoredShare {
        state_epoch: 1,
        leader_epoch: Some(LeaderEpoch(0)),
        start: Some(Offset(start)),
        ranges: Default::default(),
    }
}

fn acquires(member: &str, count: i16) -> Event {
    let until = MonoTime::default() + Duration::from_secs(2);
    leader(ShareEvent::Acquired { member: member.into(), offsets: FIRST, count, until })
}

fn accepts(member: &str) -> Event {
    leader(ShareEvent::Acknowledged {
        member: member.into(),
        offsets: FIRST,
        kind: Acknowledgement::Accept,
        to: Delivery::Acknowledged,
    })
}

fn answer(ms: u64, part: SharedPart) -> Event {
    let (max_wait, error, partitions) =
        (Some(Duration::from_millis(500)), Some(ErrorCode::None), [(data(), part)].into());
    Gets(
        ms,
        Received::Share(ShareCall {
            group: key().group,
            member: "a".into(),
            session_epoch: 0,
            max_wait,
            error,
            partitions,
        }),
    )
}

fn gets(offsets: Range<Offset>) -> Event {
    let batches = disk().partitions[0].replicas[0].batches[..1].to_vec();
    answer(10, SharedPart { acquired: vec![(offsets, 1)], batches, ..SharedPart::default() })
}

fn is_confirmed() -> Event {
    answer(
        120,
        SharedPart {
            acknowledged: vec![(FIRST, Acknowledgement::Accept)],
            is_confirmed: true,
            ..SharedPart::default()
        },
    )
}

fn gets_nothing() -> Event {
    answer(500, SharedPart { is_awaited: true, ..SharedPart::default() })
}

/// The coordinator writes this start offset.
fn stores(start: i64) -> Event {
    let facts = [CoordinatorFact::Share { key: key(), state: Some(state(start).into()), writer: None }].into();
    let (kind, base) = (CoordinatorKind::Share, Offset(start));
    Says(3, 0, CoordinatorWrote { kind, partition: 6, leader_epoch: LeaderEpoch(0), base, last: base, facts }.into())
}

/// A response with the records of another partition.
fn gets_others() -> Event {
    let Gets(ms, Received::Share(mut call)) = gets_nothing() else { unreachable!() };
    call.partitions.insert(partition(1), SharedPart { acquired: vec![(FIRST, 1)], ..SharedPart::default() });
    Gets(ms, Received::Share(call))
}

fn passed_over(times: usize) -> Vec<Event> {
    loaded_and(&Vec::from_iter((0..times).flat_map(|_| [Waits(1), gets_others()])))
}

#[test]
fn a_partition_may_wait_for_its_turn() {
    assert!(!fired(&calm::judge(&[calm::story(), passed_over(7)].concat())).contains(&"share-progress"));
}

fn unlocks(why: Unlock) -> Vec<Event> {
    loaded_and(&[leader(ShareEvent::Unlocked { offsets: FIRST, why, to: Delivery::Archived })])
}

fn loaded_and(more: &[Event]) -> Vec<Event> {
    let copy = |node| [Says(node, 0, loaded(0)), Says(node, 0, appended(data(), 0, 0, 20, ReplicaRole::Follower))];
    let start = [
        Says(2, 0, watermark(data(), 0, 1, 1, ReplicaRole::Leader)),
        Says(3, 0, coordinates(CoordinatorKind::Share, 6)),
        stores(0),
        leader(ShareEvent::Loaded(state(0))),
        leader(ShareEvent::Configured { delivery_limit: 5, max_locks: 100, read_committed: false }),
    ];
    [&copy(1)[..], &copy(3), &start, more].concat()
}

pub(super) fn legal() -> Vec<Event> {
    let stored = leader(ShareEvent::Written { offsets: FIRST, is_stored: true });
    loaded_and(&[
        acquires("a", 1),
        gets(FIRST),
        accepts("a"),
        stores(1),
        stored,
        is_confirmed(),
        Waits(1),
        gets_nothing(),
        Drained,
    ])
}

pub(super) const CHANGES: &[(&str, &str, Change)] = &[
    ("share-holder", "two members hold one record", |story| {
        story.extend(loaded_and(&[acquires("a", 1), acquires("b", 2)]));
    }),
    ("share-holder", "a lock ends early", |story| {
        let ends = leader(ShareEvent::Unlocked { offsets: FIRST, why: Unlock::LockExpired, to: Delivery::Available });
        story.extend(loaded_and(&[acquires("a", 1), ends]));
    }),
    ("share-counts", "the first delivery counts twice", |story| story.extend(loaded_and(&[acquires("a", 2)]))),
    ("share-records", "a member gets a record beyond the high watermark", |story| {
        story.extend(loaded_and(&[gets(Offset(0)..Offset(2))]));
    }),
    ("share-answers", "a member accepts the record of another", |story| {
        story.extend(loaded_and(&[acquires("a", 1), accepts("b")]));
    }),
    ("share-answers", "an acknowledgement succeeds before it is stored", |story| {
        story.extend(loaded_and(&[acquires("a", 1), accepts("a"), is_confirmed()]));
    }),
    ("share-state", "a leader loads a start offset that was never stored", |story| {
        story.extend(loaded_and(&[leader(ShareEvent::Loaded(state(1)))]));
    }),
    ("share-progress", "an available record is withheld", |story| {
        story.extend(loaded_and(&[Waits(1), gets_nothing()]));
    }),
    ("share-progress", "a lock never ends", |story| {
        story.extend(loaded_and(&[acquires("b", 1), Waits(4), gets_nothing()]));
    }),
    ("share-progress", "a partition never gets its turn", |story| story.extend(passed_over(12))),
    ("node-state", "a leader takes a failed write for a stored one", |story| {
        story.extend(loaded_and(&[
            acquires("a", 1),
            accepts("a"),
            leader(ShareEvent::Written { offsets: FIRST, is_stored: true }),
        ]));
    }),
    ("node-state", "a leader takes a plain record for an aborted one", |story| story.extend(unlocks(Unlock::Aborted))),
    ("node-state", "a leader takes a record for a deleted one", |story| story.extend(unlocks(Unlock::Removed))),
    ("node-state", "a leader has another delivery limit than the group", |story| {
        let wrong = leader(ShareEvent::Configured { delivery_limit: 2, max_locks: 100, read_committed: false });
        story.extend(loaded_and(&[Drained, wrong, acquires("a", 1)]));
    }),
    ("share-settled", "an accepted record comes again", |story| story.extend(legal().into_iter().chain([gets(FIRST)]))),
    ("share-skipped", "a record is never delivered", |story| story.extend(loaded_and(&[Drained]))),
];
