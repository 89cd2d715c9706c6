//! What happened to the user's data in a run. It is computed once, and every report shows this value.

mod spread;
mod text;

pub(crate) use spread::Spread;
pub use spread::{Accounts, Sample, Totals};
pub(crate) use text::{Line, table};

use crate::text::{number, seconds};
use checker::Subject;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// What can happen, the worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Kind {
    Lost,
    WrittenTwice,
    NeverDelivered,
    GivenUp,
    MissedDeletions,
    OutOfOrder,
    DeliveredAgain,
    NeverSent,
    FullDisks,
    #[serde(rename = "without_writes_ms")]
    WithoutWrites,
    #[serde(rename = "without_leader_ms")]
    WithoutLeader,
    #[serde(rename = "below_min_isr_ms")]
    BelowMinIsr,
    #[serde(rename = "without_consumer_ms")]
    WithoutConsumer,
    Errors,
}

impl Kind {
    pub const ALL: &[Kind] = {
        use Kind::*;
        &[
            Lost,
            WrittenTwice,
            NeverDelivered,
            GivenUp,
            MissedDeletions,
            OutOfOrder,
            DeliveredAgain,
            NeverSent,
            FullDisks,
            WithoutWrites,
            WithoutLeader,
            BelowMinIsr,
            WithoutConsumer,
            Errors,
        ]
    };

    pub(crate) fn label(self) -> &'static str {
        match self {
            Kind::Lost => "records lost",
            Kind::WrittenTwice => "written twice",
            Kind::NeverDelivered => "never delivered",
            Kind::GivenUp => "given up",
            Kind::MissedDeletions => "missed deletions",
            Kind::OutOfOrder => "keys out of order",
            Kind::DeliveredAgain => "delivered again",
            Kind::NeverSent => "never sent",
            Kind::FullDisks => "full disks",
            Kind::WithoutWrites => "without writes",
            Kind::WithoutLeader => "without a leader",
            Kind::BelowMinIsr => "below minimum ISR",
            Kind::WithoutConsumer => "without a consumer",
            Kind::Errors => "repeated errors",
        }
    }

    pub(crate) fn is_time(self) -> bool {
        (Kind::WithoutWrites..=Kind::WithoutConsumer).contains(&self)
    }

    pub(crate) fn show(self, amount: u64) -> String {
        if self.is_time() && amount > 0 { seconds(Duration::from_millis(amount)) } else { number(amount) }
    }

    /// Counts add up. Of times, the longest counts.
    fn join(self, one: u64, other: u64) -> u64 {
        if self.is_time() { one.max(other) } else { one.saturating_add(other) }
    }
}

/// One kind of harm to one topic, or to one of its groups.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Entry {
    pub kind: Kind,
    pub topic: Option<String>,
    pub group: Option<String>,
    /// A count, or the longest time in milliseconds, rounded down to tenths of a second.
    pub amount: u64,
    /// The number of partitions. For a time, of those that suffered during the longest.
    pub partitions: u64,
    pub sentence: String,
    /// The largest first. Empty if none was observed.
    pub causes: Vec<Cause>,
    /// The first record.
    pub record: Option<Subject>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Cause {
    /// Its share of the entry's amount.
    pub amount: u64,
    pub sentence: String,
    /// The setting that prevents or shortens it.
    pub cure: Option<String>,
    /// The name of Kafka's rule, if one applies.
    pub reason: Option<String>,
}

impl Entry {
    #[must_use]
    pub fn new(kind: Kind, topic: Option<&str>, amount: u64, sentence: String) -> Self {
        let topic = topic.map(str::to_owned);
        Entry { kind, topic, group: None, amount, partitions: 0, sentence, causes: Vec::new(), record: None }
    }

    /// Adds a cause of the whole amount.
    #[must_use]
    pub fn because(mut self, sentence: &str, cure: Option<&str>) -> Self {
        self.causes.push(Cause::new(self.amount, sentence, cure));
        self
    }
}

impl Cause {
    pub(crate) fn new(amount: u64, sentence: &str, cure: Option<&str>) -> Self {
        Cause { amount, sentence: sentence.to_owned(), cure: cure.map(str::to_owned), reason: None }
    }
}

/// A broker at the moment of [`Account::worst_moment_ms`]. The counts are of the user's partitions.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BrokerState {
    pub name: String,
    pub rack: Option<String>,
    pub leads: u64,
    /// Those without a working leader that it has led last.
    pub offline: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Account {
    /// The worst first.
    pub entries: Vec<Entry>,
    /// What the run could not measure.
    pub unmeasured: Vec<Kind>,
    /// False in the accounts of 7e3fd76, whose producers skipped records without counting them.
    pub(crate) counts_unsent: bool,
    /// A moment of the longest time without a leader.
    pub worst_moment_ms: Option<u64>,
    pub brokers: Vec<BrokerState>,
}

impl Account {
    /// The sum of a count, or the longest time.
    #[must_use]
    pub fn total(&self, kind: Kind) -> u64 {
        self.of(kind).fold(0, |total, entry| kind.join(total, entry.amount))
    }

    /// The total of each kind that was measured.
    #[must_use]
    pub fn totals(&self) -> BTreeMap<Kind, u64> {
        let mut totals = BTreeMap::new();
        totals.extend(
            Kind::ALL.iter().filter(|kind| !self.unmeasured.contains(kind)).map(|kind| (*kind, self.total(*kind))),
        );
        totals.retain(|kind, _| *kind != Kind::NeverSent || self.counts_unsent);
        totals
    }

    #[must_use]
    pub fn worst(&self, kind: Kind) -> Option<&Entry> {
        self.of(kind).next()
    }

    pub(crate) fn of(&self, kind: Kind) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(move |entry| entry.kind == kind)
    }

    pub(crate) fn json(&self) -> serde_json::Value {
        serde_json::json!({ "totals": self.totals(), "entries": self.entries })
    }
}
