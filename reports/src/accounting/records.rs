//! The entries about records.

use super::{Cause, Entry, Kind};
use crate::Timeline;
use crate::text::counted;
use broker_types::lean::LeanSort;
use checker::{Harm, Harmed, Subject, Why};
use std::cmp::Reverse;

pub(super) fn entries(timeline: &Timeline, harmed: &[Harmed]) -> Vec<Entry> {
    let is_same =
        |a: &Harmed, b: &Harmed| (a.harm, &a.group, a.partition.topic) == (b.harm, &b.group, b.partition.topic);
    harmed.chunk_by(is_same).map(|same| entry(timeline, same)).collect()
}

/// Ends a sentence about repeated deliveries, which can be more than the topic has records.
pub(super) fn again(repeats: u64) -> &'static str {
    if repeats == 1 { " again" } else { " again, counting each repeat" }
}

fn entry(timeline: &Timeline, same: &[Harmed]) -> Entry {
    let Harmed { harm, group, partition, .. } = &same[0];
    let topic = timeline.topics.get(&partition.topic).cloned().unwrap_or_else(|| partition.topic.to_string());
    let (count, name) = (same.iter().map(|one| one.records).sum(), group.as_deref().unwrap_or_default());
    let (records, were) = (counted(count, "record"), if count == 1 { "was" } else { "were" });
    let (kind, sentence) = match harm {
        Harm::Lost => (Kind::Lost, format!("{} of {topic} {were} lost.", counted(count, "acknowledged record"))),
        Harm::WrittenTwice => (Kind::WrittenTwice, format!("{records} of {topic} {were} written twice.")),
        Harm::NeverDelivered => (Kind::NeverDelivered, format!("Group {name} never got {records} of {topic}.")),
        Harm::MissedDeletion => (
            Kind::MissedDeletions,
            format!("Group {name} missed tombstones of {topic}, so it keeps {}.", counted(count, "deleted key")),
        ),
        _ => (Kind::DeliveredAgain, format!("Group {name} got {records} of {topic}{}.", again(count))),
    };
    let mut by_cause: Vec<_> = same.iter().collect();
    by_cause.lean_sort_by_key(|one| one.why);
    let causes = by_cause.chunk_by(|a, b| a.why == b.why);
    let mut causes: Vec<_> =
        causes.filter_map(|all| cause(all[0].why, all.iter().map(|one| one.records).sum())).collect();
    causes.lean_sort_by_key(|cause| Reverse(cause.amount));
    let first = same.iter().filter_map(|one| Some((one.partition, one.first?))).min();
    Entry {
        group: group.clone(),
        partitions: same.chunk_by(|a, b| a.partition == b.partition).count() as u64,
        causes,
        record: first
            .map(|(partition, offset)| Subject { log: timeline.partition_name(partition), offset: Some(offset.0) }),
        ..Entry::new(kind, Some(&topic), count, sentence)
    }
}

fn cause(why: Why, amount: u64) -> Option<Cause> {
    let (sentence, cure) = match why {
        Why::Rule(reason) => {
            return Some(Cause {
                reason: Some(reason.to_string()),
                ..Cause::new(amount, reason.rule(), reason.prevention())
            });
        }
        Why::Compacted => {
            ("The cleaner removed the tombstones before the group read them.", Some("a higher delete.retention.ms"))
        }
        Why::SlowMember => (
            "A member worked on them for longer than max.poll.interval.ms, and lost its partitions.",
            Some("a higher max.poll.interval.ms or a lower max.poll.records"),
        ),
        Why::StoppedMember => ("The member that had got them crashed or stood still.", None),
        Why::AbortedTransaction => ("The member that had got them aborted its transaction.", None),
        Why::FailedCommit => ("A commit of the member that had got them failed.", None),
        _ => return None,
    };
    Some(Cause::new(amount, sentence, cure))
}
