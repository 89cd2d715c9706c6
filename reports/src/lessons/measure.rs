//! The outcomes that lessons ask for, computed from runs.

use crate::text::{counted, seconds};
use crate::{RunReport, Timeline, outages};
use broker_types::{Observation, Offset, TopicIdPartition};
use checker::{Gap, OpKind, Outcome, SimTime, ValueId};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// What a lesson measures.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Measure {
    /// Acknowledged records that consumers cannot read in the end.
    LostRecords,
    /// Records that are in the log more than once in the end.
    Duplicates,
    /// Records that brokers removed from the end of their logs.
    TruncatedRecords,
    /// The longest time in which a partition took no writes, in seconds.
    NoWrites,
    /// The time between the acknowledgement of a record and its first delivery to a consumer, in seconds: the median.
    Delivery,
    /// The longest time in which a consumer got no record, in seconds.
    NoReads,
    /// Partitions that had no consumer in their group for a while.
    PausedPartitions,
    /// Records that a consumer gets in the end, if it starts at the beginning.
    ReadableRecords,
}

impl Measure {
    /// Computes the outcome of a run.
    #[must_use]
    pub fn of(self, report: &RunReport) -> f64 {
        let timeline = &report.timeline;
        match self {
            Measure::LostRecords => lost(timeline) as f64,
            Measure::ReadableRecords => finally_read(timeline).len() as f64,
            Measure::Duplicates => duplicates(timeline) as f64,
            Measure::TruncatedRecords => truncated(timeline) as f64,
            Measure::NoWrites => {
                let outages = outages::outages(&timeline.history);
                outages.values().map(|outage| (outage.to - outage.from).as_secs_f64()).fold(0.0, f64::max)
            }
            Measure::Delivery => delivery(timeline).as_secs_f64(),
            Measure::NoReads => no_reads(timeline).as_secs_f64(),
            Measure::PausedPartitions => pauses(timeline).len() as f64,
        }
    }

    /// The outcome as text: `19 records`, `8.5 s`.
    #[must_use]
    pub fn show(self, report: &RunReport) -> String {
        let value = self.of(report);
        match self {
            Measure::PausedPartitions => {
                let longest = pauses(&report.timeline).into_iter().max().unwrap_or_default();
                format!("{}, for up to {:.2} s", counted(value as u64, "partition"), longest.as_secs_f64())
            }
            Measure::LostRecords | Measure::Duplicates | Measure::TruncatedRecords | Measure::ReadableRecords => {
                counted(value as u64, "record")
            }
            Measure::Delivery => format!("{value:.3} s"),
            Measure::NoWrites if value == 0.0 => "less than 1 s".to_owned(),
            _ => seconds(Duration::from_secs_f64(value)),
        }
    }
}

/// The longest time without a consumer of each partition that had such a time. What happens while the group forms does not count.
fn pauses(timeline: &Timeline) -> Vec<Duration> {
    let begin = timeline.faults.first().map_or(0, |fault| fault.from.as_nanos());
    let partitions = timeline.clients.groups.iter().flat_map(|group| &group.partitions);
    let longest = |gaps: &[Gap]| {
        let gaps = gaps.iter().filter(|gap| u128::from(gap.from.0) >= begin);
        gaps.map(|gap| Duration::from_nanos(gap.to.0.saturating_sub(gap.from.0))).max()
    };
    partitions.filter_map(|partition| longest(&partition.gaps)).collect()
}

/// The offsets of each value that the final reads returned.
fn finally_read(timeline: &Timeline) -> BTreeMap<(TopicIdPartition, ValueId), BTreeSet<Offset>> {
    let mut found: BTreeMap<(TopicIdPartition, ValueId), BTreeSet<Offset>> = BTreeMap::new();
    for op in &timeline.history.ops {
        if let OpKind::Poll(poll) = &op.kind
            && poll.is_final
        {
            for read in &poll.records {
                if let Some(value) = read.value {
                    found.entry((poll.partition, value)).or_default().insert(read.offset);
                }
            }
        }
    }
    found
}

fn lost(timeline: &Timeline) -> usize {
    let found = finally_read(timeline);
    let acked = timeline.history.ops.iter().filter(|op| op.outcome == Outcome::Ok);
    let is_lost =
        |kind: &OpKind| matches!(kind, OpKind::Send(send) if !found.contains_key(&(send.partition, send.value)));
    acked.filter(|op| is_lost(&op.kind)).count()
}

fn duplicates(timeline: &Timeline) -> usize {
    finally_read(timeline).values().map(|offsets| offsets.len() - 1).sum()
}

fn truncated(timeline: &Timeline) -> i64 {
    let records = timeline.observed.iter().map(|one| match &one.fact {
        Observation::Truncated(fact) if fact.partition != TopicIdPartition::METADATA => fact.from.0 - fact.to.0,
        _ => 0,
    });
    records.sum()
}

fn delivery(timeline: &Timeline) -> Duration {
    let mut acked: BTreeMap<(TopicIdPartition, ValueId), SimTime> = BTreeMap::new();
    for op in &timeline.history.ops {
        if let (OpKind::Send(send), Outcome::Ok, Some(returned)) = (&op.kind, op.outcome, op.returned) {
            acked.insert((send.partition, send.value), returned);
        }
    }
    let mut delays = Vec::new();
    for op in &timeline.history.ops {
        let (OpKind::Poll(poll), Some(returned)) = (&op.kind, op.returned) else { continue };
        for value in poll.records.iter().filter_map(|read| read.value) {
            if let Some(at) = acked.remove(&(poll.partition, value)).filter(|_| !poll.is_final) {
                delays.push(returned.0.saturating_sub(at.0));
            }
        }
    }
    delays.sort_unstable();
    Duration::from_nanos(delays.get(delays.len() / 2).copied().unwrap_or_default())
}

/// Does not count partitions that groups read: their members also wait for each other.
fn no_reads(timeline: &Timeline) -> Duration {
    let of_groups = timeline.clients.groups.iter().flat_map(|group| &group.partitions);
    let of_groups: BTreeSet<&str> = of_groups.map(|partition| partition.partition.as_str()).collect();
    let mut last = None;
    let mut longest = 0;
    for op in &timeline.history.ops {
        let (OpKind::Poll(poll), Some(returned)) = (&op.kind, op.returned) else { continue };
        let is_in_group = of_groups.contains(timeline.partition_name(poll.partition).as_str());
        if !poll.is_final && !is_in_group && !poll.records.is_empty() {
            longest = longest.max(returned.0.saturating_sub(last.unwrap_or(returned.0)));
            last = Some(returned.0);
        }
    }
    Duration::from_nanos(longest)
}
