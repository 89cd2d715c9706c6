//! The planted bugs of tiered storage.

use super::PlantedBug;
use broker_planted::Bug;

pub(super) const D07: PlantedBug = PlantedBug {
    bug: Bug::D07,
    section: "tiered storage",
    title: "Retention by size counts copied segments twice",
    origin: "KAFKA-20732; still in 4.3.1",
    story: "A segment that is both on the disk and in the store counts twice, so too much is deleted. Correct: \
each offset counts once.",
    scenario: "tiered-retention",
    check: "deleted-segments",
};

pub(super) const D08: PlantedBug = PlantedBug {
    bug: Bug::D08,
    section: "tiered storage",
    title: "A rebuilt follower loses the producers",
    origin: "KAFKA-14467; still in 4.3.1",
    story: "The marker of a transaction that began in the store ends nothing, so consumers get its aborted \
records. Correct: install the snapshot.",
    scenario: "rebuilt-replica-leads",
    check: "node-state",
};

pub(super) const D09: PlantedBug = PlantedBug {
    bug: Bug::D09,
    section: "tiered storage",
    title: "A restarted log starts at its local start",
    origin: "KAFKA-15351; fixed in 3.6.0",
    story: "The records in the store vanish from the log. Correct: the log start is saved apart from the local \
one.",
    scenario: "tiered-storage",
    check: "remote-hole",
};

pub(super) const D11: PlantedBug = PlantedBug {
    bug: Bug::D11,
    section: "tiered storage",
    title: "A rebuilt follower keeps its old local start",
    origin: "KAFKA-15695",
    story: "It looks on its disk for records that are in the store, and answers OFFSET_OUT_OF_RANGE. Correct: \
both starts move.",
    scenario: "rebuilt-replica-leads",
    check: "log-answers",
};

pub(super) const D13: PlantedBug = PlantedBug {
    bug: Bug::D13,
    section: "tiered storage",
    title: "A search by time uses unfinished copies",
    origin: "KAFKA-15802",
    story: "Their objects are missing, so the search fails. Correct: only finished copies are read.",
    scenario: "tiered-storage",
    check: "error-reason",
};

pub(super) const D16: PlantedBug = PlantedBug {
    bug: Bug::D16,
    section: "tiered storage",
    title: "A failed deletion in the store is not repeated",
    origin: "KAFKA-17428",
    story: "The objects of a failed copy stay forever. Correct: a leader completes each deletion that has \
begun.",
    scenario: "store-faults",
    check: "remote-progress",
};

pub(super) const D17: PlantedBug = PlantedBug {
    bug: Bug::D17,
    section: "tiered storage",
    title: "Local retention trusts the copies of a lost history",
    origin: "Kafka 4.3.1; no ticket",
    story: "After an unclean election, the store has other records at the same offsets, and new ones leave the \
disk uncopied. Correct: compare leader epochs.",
    scenario: "unclean-election-slow-copy",
    check: "local-deletion",
};

pub(super) const D18: PlantedBug = PlantedBug {
    bug: Bug::D18,
    section: "tiered storage",
    title: "A truncation below the local start moves the log start",
    origin: "Kafka 4.3.1; no ticket",
    story: "The records that survived an unclean election vanish from that replica. Correct: it gets them again \
from its leader or the store.",
    scenario: "truncation-into-the-store",
    check: "remote-hole",
};
