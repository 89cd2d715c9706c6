//! The rows of a client impact.

use crate::text::{number, short_time};
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Unit {
    /// The amounts of topics and groups add up. With the other units, the largest counts.
    Count,
    Milliseconds,
    Records,
}

macro_rules! kinds {
    ($($kind:ident $json:literal, $unit:ident, $label:literal, $meaning:literal;)*) => {
        /// What can happen, the worst first.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
        pub enum Kind {
            $(#[serde(rename = $json)] $kind,)*
        }

        impl Kind {
            pub const ALL: &[Kind] = &[$(Kind::$kind,)*];

            /// Its name in `[expect] at-most`.
            #[must_use]
            pub fn key(self) -> String {
                let json = match self { $(Kind::$kind => $json,)* };
                json.trim_end_matches("_ms").replace('_', "-")
            }

            /// The figure's name in tables.
            #[must_use]
            pub fn label(self) -> &'static str {
                match self { $(Kind::$kind => $label,)* }
            }

            /// What the figure counts, without a period.
            #[must_use]
            pub fn meaning(self) -> &'static str {
                match self { $(Kind::$kind => $meaning,)* }
            }

            fn unit(self) -> Unit {
                match self { $(Kind::$kind => Unit::$unit,)* }
            }
        }
    };
}

kinds! {
    Lost "lost", Count, "records lost",
        "Acknowledged records that are gone, other than by retention, compaction or deletion";
    WrittenTwice "written_twice", Count, "written twice",
        "Records stored at several offsets";
    DeletedEarly "deleted_early", Count, "deleted early",
        "Records deleted before `retention.ms` because the leader's clock was ahead";
    NeverDelivered "never_delivered", Count, "never delivered",
        "Records that a group moved past without any member receiving them";
    GivenUp "given_up", Count, "given up",
        "Records that reached a share group's delivery limit";
    MissedDeletions "missed_deletions", Count, "missed deletions",
        "Keys for which a group received a value but not the final tombstone";
    OutOfOrder "out_of_order", Count, "keys out of order",
        "Keys whose records an application copied in a different order";
    FailedSends "failed_sends", Count, "failed sends",
        "Records that were definitely not written";
    UnknownSends "unknown_sends", Count, "unknown sends",
        "Records whose producer gave up or crashed without a response";
    DeliveredAgain "delivered_again", Count, "delivered again",
        "Repeated deliveries to a group";
    NeverSent "never_sent", Count, "never sent",
        "Records that did not fit into the producer's 32 MiB buffer";
    FullDisks "full_disks", Count, "full disks",
        "Nodes that took a disk offline because it reached its `capacity`";
    WithoutWrites "without_writes_ms", Milliseconds, "without writes",
        "Time in which a producer waited and a partition acknowledged nothing";
    WithoutLeader "without_leader_ms", Milliseconds, "without a leader",
        "Time in which a partition's leader was missing, down or unreachable for clients";
    BelowMinIsr "below_min_isr_ms", Milliseconds, "below minimum ISR",
        "Time in which a partition had a leader, but an ISR below `min.insync.replicas`";
    WithoutConsumer "without_consumer_ms", Milliseconds, "without a consumer",
        "Time in which no working group member owned a partition, after its first assignment";
    BlockedReaders "blocked_readers_ms", Milliseconds, "blocked readers",
        "Time in which one open transaction blocked `read_committed` consumers";
    WithoutReads "without_reads_ms", Milliseconds, "without reads",
        "Time in which a reader received nothing from a partition although records were waiting";
    Lag "lag", Records, "lag in records",
        "Acknowledged records of a topic that a group had not yet committed, or a share group not yet \
         acquired, excluding lost records";
    WorstLatency "worst_latency_ms", Milliseconds, "worst latency",
        "The longest time from a send to its acknowledgement";
    UsualLatency "usual_latency_ms", Milliseconds, "usual latency",
        "The median time from a send to its acknowledgement";
    Errors "errors", Count, "repeated errors",
        "Failures with the same error code, if at least five occur over at least three seconds";
}

impl Kind {
    /// Whether its amounts are milliseconds.
    #[must_use]
    pub fn is_time(self) -> bool {
        self.unit() == Unit::Milliseconds
    }

    /// The label of its figure in a short report.
    pub(crate) fn heading(self) -> &'static str {
        use Kind::*;
        match self {
            Lost | WrittenTwice | DeletedEarly | NeverDelivered | GivenUp | MissedDeletions | OutOfOrder => "Records",
            FailedSends | UnknownSends | NeverSent => "Sends",
            DeliveredAgain => "Repeats",
            FullDisks => "Disks",
            WithoutWrites => "Writes",
            WithoutLeader => "Leader",
            BelowMinIsr => "ISR",
            WithoutConsumer | BlockedReaders | WithoutReads => "Reads",
            Lag => "Lag",
            WorstLatency | UsualLatency => "Latency",
            Errors => "Errors",
        }
    }

    /// Whether records were lost, duplicated, skipped or reordered.
    pub(crate) fn damages_data(self) -> bool {
        self <= Kind::OutOfOrder
    }

    /// Whether a healthy run has an amount, too.
    pub fn is_gauge(self) -> bool {
        (Kind::Lag..=Kind::UsualLatency).contains(&self)
    }

    pub fn show(self, amount: u64) -> String {
        if self.is_time() && amount > 0 { short_time(Duration::from_millis(amount)) } else { number(amount) }
    }

    pub(crate) fn join(self, one: u64, other: u64) -> u64 {
        if self.unit() == Unit::Count { one.saturating_add(other) } else { one.max(other) }
    }
}
