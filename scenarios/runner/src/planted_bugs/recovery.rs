//! The planted bugs that delay a recovery for as long as its fault lasts. The end of the fault hides each of them.

use super::PlantedBug;
use broker_planted::Bug;

const CONTROL: &str = "no version of Kafka; a control for the deadlines of recoveries";

pub(super) const C13: PlantedBug = PlantedBug {
    bug: Bug::C13,
    section: "controller",
    title: "A new controller never fences a broker that has sent it no heartbeat",
    origin: "KAFKA-18138; fixed in 4.0.0",
    story: "A broker that fails together with the controller keeps its partitions until it returns. Correct: a new \
controller starts a session for every unfenced broker.",
    scenario: "dense-late-fencing",
    check: "broker-fencing",
};

pub(super) const C14: PlantedBug = PlantedBug {
    bug: Bug::C14,
    section: "controller",
    title: "An eligible replica that returns is not elected",
    origin: CONTROL,
    story: "A partition without a leader waits for its last leader, although another replica has every committed \
record. Correct: the controller elects any eligible replica when it unfences that broker (KIP-966).",
    scenario: "dense-leader-stays-down",
    check: "leader-failover",
};

pub(super) const C15: PlantedBug = PlantedBug {
    bug: Bug::C15,
    section: "controller",
    title: "A controlled shutdown waits for fenced brokers",
    origin: CONTROL,
    story: "While one broker is down, no other broker gets permission to stop. Correct: only active brokers must have \
applied the shutdown.",
    scenario: "dense-shutdown-in-outage",
    check: "controlled-shutdown",
};

pub(super) const C16: PlantedBug = PlantedBug {
    bug: Bug::C16,
    section: "controller",
    title: "Preferred leaders are restored only while no broker is fenced",
    origin: CONTROL,
    story: "One broker that stays down leaves the load of all others uneven. Correct: each preferred leader is elected \
once it is in its ISR.",
    scenario: "dense-preferred-leaders",
    check: "preferred-leader",
};

pub(super) const G10: PlantedBug = PlantedBug {
    bug: Bug::G10,
    section: "consumer groups",
    title: "A coordinator loads its partition only if all replicas are in sync",
    origin: CONTROL,
    story: "After a failover, groups, transactions and share groups have no coordinator until the failed broker \
returns. Correct: the new leader loads the partition as soon as its log is committed.",
    scenario: "dense-coordinators-stay-down",
    check: "coordinator-failover",
};

pub(super) const K16: PlantedBug = PlantedBug {
    bug: Bug::K16,
    section: "metadata quorum",
    title: "A failed fetch restarts a voter's fetch timeout",
    origin: CONTROL,
    story: "The voters keep following a controller that has crashed, so the quorum has no leader until that node \
returns. Correct: only a response of the leader restarts the timeout.",
    scenario: "dense-controller-stays-down",
    check: "controller-election",
};

pub(super) const K17: PlantedBug = PlantedBug {
    bug: Bug::K17,
    section: "metadata quorum",
    title: "Voters wait for their fetch timeout after their leader has resigned",
    origin: CONTROL,
    story: "Each planned restart of the controller costs as much time as a crash. Correct: the preferred successor \
starts an election at once (KIP-595).",
    scenario: "dense-controller-hands-over",
    check: "controller-handover",
};

pub(super) const R35: PlantedBug = PlantedBug {
    bug: Bug::R35,
    section: "replication",
    title: "A leader never shrinks its ISR below min.insync.replicas",
    origin: CONTROL,
    story: "Writes time out with an unknown result, and the metadata shows a healthy partition. Correct: a lagging \
follower always leaves the ISR, and the leader then refuses writes with acks=all.",
    scenario: "dense-followers-cut-off",
    check: "isr-shrink",
};

pub(super) const T31: PlantedBug = PlantedBug {
    bug: Bug::T31,
    section: "transactions",
    title: "A coordinator looks for expired transactions only once",
    origin: CONTROL,
    story: "The transaction of a crashed producer blocks readers until a producer begins another transaction. Correct: \
the search repeats while any transaction is open.",
    scenario: "dense-producer-stays-down",
    check: "transaction-timeout",
};

pub(super) const T32: PlantedBug = PlantedBug {
    bug: Bug::T32,
    section: "transactions",
    title: "Markers wait until all replicas of their partition are in sync",
    origin: CONTROL,
    story: "While one broker is down, decided transactions never complete. Correct: a marker needs only a leader that \
can commit it.",
    scenario: "dense-markers-in-outage",
    check: "transaction-timeout",
};
