//! What clients got over time. The values come from the whole history, also if the page leaves out events.

use crate::Timeline;
use broker_types::lean::LeanMap;
use broker_types::{GroupId, Observation, TopicIdPartition};
use checker::{OpKind, Outcome};
use serde::Serialize;
use std::time::Duration;

/// The most time slots of a plot.
const SLOTS: u64 = 200;
/// Further groups have no plot.
const GROUPS: usize = 8;

/// One value for each time slot; `None` where there is none.
#[derive(PartialEq, Debug, Serialize)]
pub(super) struct Plot {
    title: String,
    unit: &'static str,
    is_log: bool,
    pub(super) values: Vec<Option<f64>>,
}

/// The length of a slot, and the plots up to `end`.
pub(super) fn plots(timeline: &Timeline, end: Duration) -> (Duration, Vec<Plot>) {
    let steps = (2..12).flat_map(|power| [1, 2, 5].map(|digit| Duration::from_millis(digit * 10_u64.pow(power))));
    let step = steps.into_iter().find(|step| end.as_millis() / step.as_millis() < u128::from(SLOTS)).unwrap_or(end);
    let slot = |at: Duration| (at.min(end).as_nanos() / step.as_nanos()) as usize;
    let (mut acked, mut slowest) = (vec![0_u64; slot(end) + 1], vec![None; slot(end) + 1]);
    for op in timeline.history.ops.iter().filter(|op| matches!(op.kind, OpKind::Send(_)) && op.outcome == Outcome::Ok) {
        let (sent, answered) = (op.invoked.0, op.returned.unwrap_or(op.invoked).0);
        acked[slot(Duration::from_nanos(answered))] += 1;
        let longest = &mut slowest[slot(Duration::from_nanos(sent))];
        *longest = Some(answered.saturating_sub(sent)).max(*longest);
    }
    let mut plots = Vec::new();
    if acked.iter().any(|count| *count > 0) {
        let values =
            acked.iter().map(|count| Some((*count as f64 * 1e4 / step.as_millis() as f64).round() / 10.0)).collect();
        plots.push(Plot { title: "Acknowledged records".to_owned(), unit: "per second", is_log: false, values });
        let values = slowest.iter().map(|nanos| nanos.map(|nanos| (nanos / 10_000) as f64 / 100.0)).collect();
        let title =
            "Produce latency (the slowest acknowledged record, at the time when it was sent; logarithmic)".to_owned();
        plots.push(Plot { title, unit: "ms", is_log: true, values });
    }
    plots.extend(lags(timeline, step, acked.len()).into_iter().map(|(group, values)| Plot {
        title: format!("Lag of group {group} (records between its committed offsets and the high watermarks)"),
        unit: "records",
        is_log: false,
        values,
    }));
    (step, plots)
}

/// The lag of each group at the end of each slot, in the partitions that it has been assigned or has committed.
fn lags(timeline: &Timeline, step: Duration, slots: usize) -> LeanMap<&GroupId, Vec<Option<f64>>> {
    let mut committed: LeanMap<&GroupId, LeanMap<TopicIdPartition, i64>> = LeanMap::new();
    let (mut starts, mut ends) = (LeanMap::new(), LeanMap::new());
    let mut lags: LeanMap<&GroupId, Vec<Option<f64>>> = LeanMap::new();
    let mut observed = timeline.observed.iter().peekable();
    for slot in 0..slots {
        while let Some(one) = observed.next_if(|one| one.at < step * (slot as u32 + 1)) {
            match &one.fact {
                Observation::HighWatermark(fact) if fact.role == broker_types::ReplicaRole::Leader => {
                    ends.insert(fact.partition, fact.high_watermark.0);
                }
                Observation::LogStart(fact) => {
                    let start = starts.entry(fact.partition).or_insert(0);
                    *start = fact.log_start.0.max(*start);
                }
                Observation::MemberChanged(fact) => {
                    for partition in &fact.assigned {
                        committed.entry(&fact.group).or_default().entry(*partition).or_insert(0);
                    }
                }
                Observation::OffsetCommitted(fact) => {
                    committed.entry(&fact.group).or_default().insert(fact.partition, fact.offset.0);
                }
                _ => {}
            }
        }
        for (group, offsets) in &committed {
            let lag = |(partition, offset): (&TopicIdPartition, &i64)| {
                let start = starts.get(partition).map_or(*offset, |start| *offset.max(start));
                ends.get(partition).map_or(0, |end| end.saturating_sub(start).max(0))
            };
            if lags.len() < GROUPS || lags.contains_key(group) {
                lags.entry(group).or_insert_with(|| vec![None; slots])[slot] =
                    Some(offsets.iter().map(lag).sum::<i64>() as f64);
            }
        }
    }
    lags
}
