//! Partition 2 moves from broker 2 to broker 3.

use super::*;
use broker_types::observation::{BecameLeader, IsrProposed, LogLoaded, PartitionChanged, ReplicaRemoved};

/// `[ISR, replicas, adding, removing]`.
fn registered(leader: i32, epochs: (i32, i32), lists: [&[i32]; 4]) -> Event {
    let [isr, replicas, adding, removing] = lists.map(nodes);
    let fact = PartitionChanged {
        partition: partition(2),
        leader: Some(NodeId(leader)),
        leader_epoch: LeaderEpoch(epochs.0),
        partition_epoch: PartitionEpoch(epochs.1),
        isr,
        replicas,
        adding,
        removing,
        elr: Box::default(),
        last_known_elr: Box::default(),
        unclean: false,
    };
    Says(102, 0, fact.into())
}

fn started() -> Event {
    registered(2, (0, 1), [&[2], &[3, 2], &[3], &[2]])
}

fn copies() -> Event {
    Says(3, 0, appended(partition(2), 0, 0, 1, ReplicaRole::Follower))
}

fn proposes() -> Event {
    let (leader_epoch, partition_epoch) = (LeaderEpoch(0), PartitionEpoch(1));
    Says(2, 0, IsrProposed { partition: partition(2), leader_epoch, partition_epoch, isr: nodes(&[2, 3]) }.into())
}

fn ended() -> Event {
    registered(3, (1, 2), [&[3], &[3], &[], &[]])
}

fn removes(node: i32) -> Event {
    Says(node, 0, ReplicaRemoved { partition: partition(2) }.into())
}

fn opens_empty(node: i32) -> Event {
    let (log_start, log_end, high_watermark) = (Offset::ZERO, Offset::ZERO, Offset::ZERO);
    let fact =
        LogLoaded { partition: partition(2), log_start, log_end, high_watermark, truncated_bytes: 0, last_epoch: None };
    Says(node, 0, fact.into())
}

/// In the end, the partition begins to move back.
pub(super) fn moves() -> Vec<Event> {
    let leads =
        BecameLeader { partition: partition(2), leader_epoch: LeaderEpoch(0), start: Offset::ZERO, isr: nodes(&[2]) };
    vec![
        registered(2, (0, 0), [&[2], &[2], &[], &[]]),
        Says(2, 0, leads.into()),
        Says(2, 0, appended(partition(2), 0, 0, 1, ReplicaRole::Leader)),
        Says(2, 0, watermark(partition(2), 0, 1, 1, ReplicaRole::Leader)),
        started(),
        opens_empty(3),
        copies(),
        proposes(),
        ended(),
        removes(2),
        registered(3, (1, 3), [&[3], &[2, 3], &[2], &[3]]),
        opens_empty(2),
    ]
}

pub(super) const CHANGES: &[(&str, &str, Change)] = &[
    ("reassignment", "a reassignment ends before its new replica is in sync", |story| {
        replace(story, &ended(), &[registered(2, (0, 2), [&[2], &[3, 2], &[], &[]])]);
    }),
    ("reassignment", "a broker becomes a replica without being added", |story| {
        replace(story, &started(), &[registered(2, (0, 1), [&[2], &[3, 2], &[], &[2]])]);
    }),
    ("reassignment", "a replica is both added and removed", |story| {
        replace(story, &started(), &[registered(2, (0, 1), [&[2], &[3, 2], &[3], &[2, 3]])]);
    }),
    ("reassignment", "a cancellation removes a replica within a leader epoch", |story| {
        replace(story, &ended(), &[registered(2, (0, 2), [&[2], &[2], &[], &[]])]);
    }),
    ("reassignment", "a broker removes a log that is still assigned to it", |story| story.push(removes(3))),
    ("isr-complete", "a reassignment ends with a replica that lacks a committed record", |story| {
        replace(story, &copies(), &[]);
    }),
    ("clean-election", "a reassignment ends with a leader that no leader had proposed", |story| {
        replace(story, &proposes(), &[]);
    }),
    ("recovered-log", "a log is empty although no reassignment has removed it", |story| {
        replace(story, &removes(2), &[]);
    }),
];

#[test]
fn a_deposed_leader_may_count_only_what_a_removed_replica_had() {
    let fails = |has_copied: bool| {
        let (leader_epoch, start, isr) = (LeaderEpoch(0), Offset::ZERO, nodes(&[2, 3]));
        let mut story = vec![
            registered(2, (0, 0), [&[2, 3], &[2, 3], &[], &[]]),
            Says(2, 0, BecameLeader { partition: partition(2), leader_epoch, start, isr }.into()),
            Says(2, 0, appended(partition(2), 0, 0, 1, ReplicaRole::Leader)),
            opens_empty(3),
        ];
        story.extend(has_copied.then(copies));
        story.extend([registered(1, (1, 1), [&[1], &[1], &[], &[]]), removes(3), opens_empty(3)]);
        story.push(Says(2, 0, watermark(partition(2), 0, 1, 1, ReplicaRole::Leader)));
        fired(&observe(ctx(), &story).finish(&EndState::default())).contains(&"high-watermark")
    };
    assert_eq!([true, false].map(fails), [false, true]);
}
