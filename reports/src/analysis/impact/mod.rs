//! What happened to the user's data in a run. It is computed once, and every report shows this value.

mod causes;
mod cluster;
mod facts;
pub(crate) mod figures;
mod fix;
pub(crate) mod groups;
mod kind;
mod spans;
mod spread;
mod text;
mod why;

pub use facts::{Deliveries, Facts, Refusals};
pub use figures::ended_without_answer;
pub use fix::Fix;
pub use kind::Kind;
pub use spread::Spread;
pub use spread::{Impacts, Sample, Totals};
pub(crate) use text::{Line, table};
pub use why::{Activity, Claim, HostState, Link, LinkKind, Why};

use broker_types::observation::Timer;
use checker::Subject;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// One kind of harm to one topic, or to one of its groups.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Entry {
    pub kind: Kind,
    pub topic: Option<String>,
    pub group: Option<String>,
    /// A count, or a time in milliseconds. From one second on, the ends of an outage are rounded down to tenths of a second.
    pub amount: u64,
    /// The number of partitions. For a time, of those that suffered during the longest.
    pub partitions: u64,
    pub sentence: String,
    /// The largest first. Empty if none was observed.
    pub causes: Vec<Cause>,
    /// For a long wait: what it waited for, back to the faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<Why>,
    /// The first record.
    pub record: Option<Subject>,
    /// For a time, the partition that the sentence is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) partition: Option<String>,
    /// Another entry already shows it, so the first screen leaves it out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_implied: bool,
    /// The middle of its longest time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) moment_ms: Option<u64>,
    /// The exact start and end of a time. A stored run does not have them.
    #[serde(skip)]
    pub(crate) span: Option<(Duration, Duration)>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Cause {
    /// Its share of the entry's amount.
    pub amount: u64,
    pub sentence: String,
    /// The setting that prevents or shortens it.
    #[serde(rename = "cure")]
    pub fix: Option<String>,
    /// The name of Kafka's rule, if one applies.
    pub reason: Option<String>,
    /// What `fix` names. A stored run does not have them.
    #[serde(skip)]
    pub fixes: Vec<Fix>,
    /// The recorded timer that the fix lowers. A stored run does not have it.
    #[serde(skip)]
    pub timer: Option<Timer>,
}

impl Entry {
    #[must_use]
    pub fn new(kind: Kind, topic: Option<&str>, amount: u64, sentence: String) -> Self {
        let topic = topic.map(str::to_owned);
        Entry {
            kind,
            topic,
            group: None,
            amount,
            partitions: 0,
            sentence,
            causes: Vec::new(),
            why: None,
            record: None,
            partition: None,
            is_implied: false,
            moment_ms: None,
            span: None,
        }
    }

    /// The exact length of a time, or the longest wait of a record. Zero in a stored run.
    #[must_use]
    pub fn longest(&self) -> Duration {
        self.span.map(|(from, to)| to.saturating_sub(from)).unwrap_or_default()
    }

    /// Adds a cause of the whole amount.
    #[must_use]
    pub fn because(mut self, sentence: &str, fix: Option<&str>) -> Self {
        self.causes.push(Cause { fix: fix.map(str::to_owned), ..Cause::new(self.amount, sentence, []) });
        self
    }

    pub(crate) fn caused_by(mut self, sentence: &str, fixes: impl IntoIterator<Item = Fix>) -> Self {
        self.causes.push(Cause::new(self.amount, sentence, fixes));
        self
    }
}

impl Cause {
    pub(crate) fn new(amount: u64, sentence: &str, fixes: impl IntoIterator<Item = Fix>) -> Self {
        let fixes = Vec::from_iter(fixes);
        Cause { amount, sentence: sentence.to_owned(), fix: Fix::either(&fixes), reason: None, fixes, timer: None }
    }
}

/// A broker at the moment of [`Impact::worst_moment_ms`]. The counts are of the user's partitions.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct BrokerState {
    pub name: String,
    pub rack: Option<String>,
    pub leads: u64,
    /// Those without a working leader that it has led last.
    pub offline: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Impact {
    /// What is out of the ordinary, the worst first.
    pub entries: Vec<Entry>,
    /// Outages of up to a second, and the latencies and lags that a healthy cluster has, too.
    pub ordinary: Vec<Entry>,
    /// What the run could not measure.
    pub unmeasured: Vec<Kind>,
    /// Why a total can be too low, or means nothing. A stored run does not have this.
    #[serde(skip)]
    pub(crate) doubts: Vec<(Kind, &'static str)>,
    /// See [`crate::analysis::RunReport::lost_sends`]. A stored run does not have them.
    #[serde(skip)]
    pub(crate) lost_sends: Vec<checker::OpId>,
    /// False in the runs of 7e3fd76, which lack sends, latencies, lags and readers.
    pub(crate) has_clients: bool,
    /// False up to 0.3.0, which lacks the times without reads.
    pub(crate) has_reads: bool,
    /// When the clients were stopped. Lags and waits count until then.
    pub traffic_end: Option<Duration>,
    /// A moment of the longest time without a leader.
    pub worst_moment_ms: Option<u64>,
    pub brokers: Vec<BrokerState>,
}

impl Impact {
    /// The sum of a count, or the longest time, or the largest lag.
    #[must_use]
    pub fn total(&self, kind: Kind) -> u64 {
        let ordinary = self.ordinary.iter().filter(|entry| entry.kind == kind && kind.is_gauge());
        self.of(kind).chain(ordinary).fold(0, |total, entry| kind.join(total, entry.amount))
    }

    /// Without the entries of other topics.
    #[must_use]
    pub fn of_topic(&self, topic: &str) -> Impact {
        let mut impact = self.clone();
        for entries in [&mut impact.entries, &mut impact.ordinary] {
            entries.retain(|entry| entry.topic.as_ref().is_none_or(|own| own == topic));
        }
        impact
    }

    pub fn has_measured(&self, kind: Kind) -> bool {
        use Kind::*;
        let is_newer =
            kind.is_gauge() || matches!(kind, DeletedEarly | FailedSends | UnknownSends | NeverSent | BlockedReaders);
        !self.unmeasured.contains(&kind) && (self.has_clients || !is_newer) && (self.has_reads || kind != WithoutReads)
    }

    /// Why this run cannot show that it stays below a limit on this kind.
    #[must_use]
    pub fn doubt(&self, kind: Kind) -> Option<&'static str> {
        self.doubts.iter().find(|(other, _)| *other == kind).map(|(_, why)| *why)
    }

    /// Takes away the total of a kind that nothing has counted, unless the run has found some all the same.
    pub fn mark_unmeasured(&mut self, kind: Kind) {
        if self.worst(kind).is_none() && !self.unmeasured.contains(&kind) {
            self.unmeasured.push(kind);
        }
    }

    /// Removes the fixes that the settings of the run rule out.
    pub fn retain_fixes(&mut self, is_possible: &dyn Fn(&Entry, Fix) -> bool) {
        for entry in &mut self.entries {
            let mut causes = entry.causes.clone();
            for cause in causes.iter_mut().filter(|cause| !cause.fixes.is_empty()) {
                cause.fixes.retain(|fix| is_possible(entry, *fix));
                if cause.timer.is_none() || cause.fixes.is_empty() {
                    cause.fix = Fix::either(&cause.fixes);
                }
            }
            entry.causes = causes;
        }
    }

    /// The total of each kind that was measured.
    #[must_use]
    pub fn totals(&self) -> BTreeMap<Kind, u64> {
        let mut totals = BTreeMap::new();
        totals.extend(Kind::ALL.iter().filter(|kind| self.has_measured(**kind)).map(|kind| (*kind, self.total(*kind))));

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
        serde_json::json!({ "totals": self.totals(), "entries": self.entries, "ordinary": self.ordinary })
    }
}
