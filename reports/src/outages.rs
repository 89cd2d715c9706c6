//! How long partitions took no writes although producers had records for them.

use crate::{Observed, Timeline};
use broker_types::lean::{LeanCollect, LeanSort};
use broker_types::{Observation, TopicIdPartition};
use checker::{History, OpKind, Outcome};
use std::collections::BTreeMap;
use std::time::Duration;

/// Shorter outages are not worth a line.
const NOTABLE: Duration = Duration::from_secs(1);

/// A time in which a producer waited and the partition acknowledged nothing.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Outage {
    pub from: Duration,
    pub to: Duration,
}

/// The longest outage of each partition that had a notable one.
#[must_use]
pub fn outages(history: &History) -> BTreeMap<TopicIdPartition, Outage> {
    without_abandoned(history, &[], &[])
}

/// The same for a run in which faults may have ended the application, or deleted a topic.
pub(crate) fn of_run(timeline: &Timeline) -> BTreeMap<TopicIdPartition, Outage> {
    with_facts(timeline, &timeline.observed)
}

/// The same if the timeline may lack its observations.
pub(crate) fn with_facts(timeline: &Timeline, observed: &[Observed]) -> BTreeMap<TopicIdPartition, Outage> {
    let ends = timeline.faults.iter().filter(|one| matches!(one.kind.as_str(), "kill-command" | "power-off-command"));
    without_abandoned(&timeline.history, &ends.map(|fault| fault.from).collect::<Vec<_>>(), observed)
}

/// Nobody waits for a request that had no answer at one of the times in `ends`. An outage lies within the life of its partition.
fn without_abandoned(
    history: &History,
    ends: &[Duration],
    observed: &[Observed],
) -> BTreeMap<TopicIdPartition, Outage> {
    let (mut created, mut deleted) = (BTreeMap::new(), BTreeMap::new());
    for one in observed {
        let at = one.at.as_nanos() as u64;
        match &one.fact {
            Observation::PartitionChanged(fact) if fact.partition_epoch.0 == 0 => {
                created.entry(fact.partition).or_insert(at)
            }
            Observation::TopicDeleted(fact) => deleted.entry(fact.topic).or_insert(at),
            _ => continue,
        };
    }
    // By partition: when each request was sent and answered, and whether it was acknowledged.
    let mut sends: BTreeMap<TopicIdPartition, Vec<(u64, u64, bool)>> = BTreeMap::new();
    for op in &history.ops {
        if let OpKind::Send(send) = &op.kind {
            let returned = op.returned.map_or(u64::MAX, |at| at.0);
            let open = Duration::from_nanos(op.invoked.0)..=Duration::from_nanos(returned);
            if op.outcome == Outcome::Unknown && ends.iter().any(|end| open.contains(end)) {
                continue;
            }
            let returned = deleted.get(&send.partition.topic).map_or(returned, |at| returned.min(*at));
            let invoked = created.get(&send.partition).map_or(op.invoked.0, |at| op.invoked.0.max(*at));
            sends.entry(send.partition).or_default().push((returned, invoked, op.outcome == Outcome::Ok));
        }
    }
    let longest = |sends: Vec<(u64, u64, bool)>| longest(sends).filter(|outage| outage.to - outage.from > NOTABLE);
    sends.into_iter().filter_map(|(partition, sends)| Some((partition, longest(sends)?))).lean_collect()
}

/// `sends`: when each was answered and sent, and whether it was acknowledged.
fn longest(mut sends: Vec<(u64, u64, bool)>) -> Option<Outage> {
    sends.lean_sort();
    // Backwards, so that `waiting` is the first request that was sent and not answered before the next acknowledgement.
    let mut waiting = u64::MAX;
    // If the last records were never acknowledged, the outage lasts until the producer gave up.
    let mut until = sends.iter().map(|(returned, ..)| *returned).rfind(|returned| *returned < u64::MAX);
    let mut longest: Option<Outage> = None;
    let mut consider = |from: u64, to: u64| {
        let outage = Outage { from: Duration::from_nanos(from.min(to)), to: Duration::from_nanos(to) };
        if longest.is_none_or(|known| outage.to - outage.from > known.to - known.from) {
            longest = Some(outage);
        }
    };
    for (returned, invoked, is_acked) in sends.into_iter().rev() {
        if is_acked {
            if let Some(until) = until {
                consider(returned.max(waiting), until);
            }
            until = Some(returned);
        }
        waiting = waiting.min(invoked);
    }
    if let Some(until) = until {
        consider(waiting, until);
    }
    longest
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    fn outage(sends: &[(u64, u64, bool)]) -> Option<(u64, u64)> {
        let sends = sends.iter().map(|(sent, answered, ok)| (answered.saturating_mul(SECOND), sent * SECOND, *ok));
        longest(sends.collect()).map(|outage| (outage.from.as_secs(), outage.to.as_secs()))
    }

    #[test]
    fn an_outage_lasts_from_the_last_acknowledgement_to_the_next_one_while_a_producer_waits() {
        assert_eq!(outage(&[(0, 1, true), (2, 10, true), (11, 12, true)]), Some((2, 10)));
        assert_eq!(outage(&[(0, 4, true), (1, 30, true), (29, 30, true)]), Some((4, 30)));
        assert_eq!(outage(&[(0, 1, true), (50, 51, true)]), Some((50, 51)), "no producer waited between them");
        assert_eq!(outage(&[(0, 1, true), (2, 20, false), (21, 22, true)]), Some((2, 22)), "a rejected record waited");
        assert_eq!(outage(&[(0, 1, true), (3, 9, false)]), Some((3, 9)));
    }
}
