//! Serious planted bugs from public reports about replicated logs. They were chosen without knowledge of the
//! scenarios and checks of `trial verify`. The scenarios that some of them name were written afterwards.

use super::{PlantedBug, SWARM};
use broker_planted::Bug;

pub(super) const C17: PlantedBug = PlantedBug {
    bug: Bug::C17,
    section: "controller",
    title: "Brokers whose sessions end together are fenced from the same metadata",
    origin: "KAFKA-13173; fixed in 2021",
    story: "The controller computed the changes for each expired broker without those for the others. The last change \
put a fenced broker back into the ISR, and could leave a fenced broker as the leader. Correct: fence one broker at a \
time.",
    scenario: SWARM,
    check: "isr-unfenced",
};

pub(super) const G12: PlantedBug = PlantedBug {
    bug: Bug::G12,
    section: "consumer groups",
    title: "A static member that returns during a rebalance keeps its member id",
    origin: "KAFKA-8500; fixed in 2019",
    story: "The coordinator replaced the id of a static member only in a stable group. During a rebalance, the new \
process got the id of the former one, which was then never fenced, and both consumed the same partitions. Correct: \
each new process gets a new member id.",
    scenario: "guard-unusual-requests",
    check: "request-rules",
};

pub(super) const G13: PlantedBug = PlantedBug {
    bug: Bug::G13,
    section: "consumer groups",
    title: "An offset expires while a transaction replaces it",
    origin: "Redpanda PR 31483",
    story: "The old offset of a partition expired after an open transaction had written a new one. The tombstone \
removed both, so the group had no offset although the transaction was committed. Correct: offsets do not expire while \
their group has an open transaction.",
    scenario: "guard-pending-offset-at-expiry",
    check: "unstable-offsets",
};

pub(super) const K18: PlantedBug = PlantedBug {
    bug: Bug::K18,
    section: "metadata quorum",
    title: "A new leader commits before a majority has a record of its epoch",
    origin: "KAFKA-12619; fixed in 2021",
    story: "The high watermark moved as soon as a majority had reached the start of the epoch, which is one record too \
early. A voter with a later epoch in its log could still be elected and replace the committed records. Correct: a \
majority must have the first record of the epoch.",
    scenario: SWARM,
    check: "quorum-high-watermark",
};

pub(super) const L16: PlantedBug = PlantedBug {
    bug: Bug::L16,
    section: "logs",
    title: "Recovery omits leader epoch 0",
    origin: "KAFKA-10432; fixed in 2020",
    story: "After a crash, the leader epochs are rebuilt from the batches, and recovery skipped those of epoch 0. The \
first leader of a partition then fetched without an epoch, and kept records that its successor did not have. Correct: \
epoch 0 gets an entry like any other epoch.",
    scenario: SWARM,
    check: "log-matching",
};

pub(super) const L17: PlantedBug = PlantedBug {
    bug: Bug::L17,
    section: "logs",
    title: "The index entry of the first truncated batch survives",
    origin: "KAFKA-588; fixed in 2012",
    story: "In every segment but the first, a truncation kept an index entry that was exactly at the new end. Here the \
replica then finds no batch after its last entry, takes the segment for empty, and appends its committed records a \
second time. Correct: the entry is removed with its batch.",
    scenario: "guard-truncation-at-an-index-entry",
    check: "truncation-point",
};

pub(super) const R36: PlantedBug = PlantedBug {
    bug: Bug::R36,
    section: "replication",
    title: "A follower's position never moves back",
    origin: "Redpanda PR 315; fixed in 2020",
    story: "A follower returned with a shorter log, and the leader kept its former position. Here the follower then \
joins the ISR before it has copied the committed records again, and can be elected without them. Correct: each fetch \
replaces the position.",
    scenario: SWARM,
    check: "isr-complete",
};

pub(super) const R37: PlantedBug = PlantedBug {
    bug: Bug::R37,
    section: "replication",
    title: "The high watermark does not wait for a replica that is joining the ISR",
    origin: "RocketMQ issue 5663; fixed in 2023",
    story: "A leader counted a new member of the ISR only once the controller had confirmed it. If that response was \
lost, the leader acknowledged records without a replica that the controller could elect. Correct: the replica counts \
from the moment of the proposal.",
    scenario: SWARM,
    check: "lost-write",
};

pub(super) const T33: PlantedBug = PlantedBug {
    bug: Bug::T33,
    section: "transactions",
    title: "A retry is acknowledged before the original batch is committed",
    origin: "Pulsar issue 5218",
    story: "The broker recognized a retry by its sequence number and acknowledged it, although the first attempt was \
not stored safely. If that attempt is lost, no copy of the batch remains. Correct: a retry waits until the high \
watermark has passed the original batch.",
    scenario: SWARM,
    check: "lost-write",
};

pub(super) const T34: PlantedBug = PlantedBug {
    bug: Bug::T34,
    section: "transactions",
    title: "A marker is not repeated after a storage error",
    origin: "KAFKA-9749; fixed in 2020",
    story: "The disk of a leader failed while it wrote a marker, and the coordinator gave up. The transaction stayed \
open in that partition, and its producer was refused until the coordinator moved. Correct: the marker is sent again, \
to the next leader.",
    scenario: "guard-marker-meets-a-failed-disk",
    check: "transaction-timeout",
};

pub(super) const T35: PlantedBug = PlantedBug {
    bug: Bug::T35,
    section: "transactions",
    title: "A snapshot of the producers lacks their open transactions",
    origin: "Redpanda PR 30003",
    story: "A replica that restarted from a snapshot had lost the beginning of an open transaction. In Redpanda, that \
transaction could never end. Here its earlier records become stable, and an abort does not cover them. Correct: a \
snapshot contains the first offset of each open transaction.",
    scenario: SWARM,
    check: "aborted-read",
};

pub(super) const X10: PlantedBug = PlantedBug {
    bug: Bug::X10,
    section: "log cleanup",
    title: "An aborted record replaces a committed one",
    origin: "Redpanda issue 4824 and PR 6664",
    story: "The log cleaner took the record of an aborted transaction for the latest value of its key, and removed the \
committed value before it. Correct: aborted records replace nothing.",
    scenario: SWARM,
    check: "cleaned-records",
};
