//! The planted bugs of share groups.

use super::PlantedBug;
use broker_planted::Bug;

pub(super) const Q01: PlantedBug = PlantedBug {
    bug: Bug::Q01,
    section: "share groups",
    title: "A new leader skips the records before a stored range",
    origin: "KAFKA-18494",
    story: "They were held when later ones were settled. Correct: what is not stored is available.",
    scenario: "share-leader-crash",
    check: "share-skipped",
};

pub(super) const Q02: PlantedBug = PlantedBug {
    bug: Bug::Q02,
    section: "share groups",
    title: "A start inside a batch hands out the whole batch",
    origin: "KAFKA-19954",
    story: "Settled records are acquired again. Correct: acquire from the start on.",
    scenario: "share-leader-crash",
    check: "share-holder",
};

pub(super) const Q04: PlantedBug = PlantedBug {
    bug: Bug::Q04,
    section: "share groups",
    title: "A lock that ends during a failing write never ends",
    origin: "KAFKA-19476",
    story: "The record is held again, without a timer. Correct: the lock ends after the write.",
    scenario: "share-write-fails",
    check: "share-progress",
};

pub(super) const Q05: PlantedBug = PlantedBug {
    bug: Bug::Q05,
    section: "share groups",
    title: "A released record is acquired before its release is stored",
    origin: "KAFKA-18084",
    story: "The write and the new lock concern the same record. Correct: wait for the write.",
    scenario: "share-group",
    check: "share-holder",
};

pub(super) const Q06: PlantedBug = PlantedBug {
    bug: Bug::Q06,
    section: "share groups",
    title: "A compacted record stays available",
    origin: "KAFKA-17351",
    story: "The start never passes it. Correct: archive the offsets that a read does not find.",
    scenario: "share-compaction",
    check: "share-progress",
};

pub(super) const Q07: PlantedBug = PlantedBug {
    bug: Bug::Q07,
    section: "share groups",
    title: "The end of an old connection removes the new share session",
    origin: "KAFKA-19950",
    story: "The member loses its records. Correct: a session ends with the connection that opened it.",
    scenario: "share-group",
    check: "share-answers",
};

pub(super) const Q10: PlantedBug = PlantedBug {
    bug: Bug::Q10,
    section: "share groups",
    title: "A share group starts an added partition at its end",
    origin: "KAFKA-20742; still in 4.3.1",
    story: "Its first records are never delivered. Correct: start at offset 0.",
    scenario: "share-new-partition",
    check: "share-skipped",
};

pub(super) const Q11: PlantedBug = PlantedBug {
    bug: Bug::Q11,
    section: "share groups",
    title: "The first start of a share group is not stored",
    origin: "Kafka 4.3.1; no ticket",
    story: "The next leader chooses a later start. Correct: store it before the first delivery.",
    scenario: "share-start-forgotten",
    check: "share-skipped",
};
