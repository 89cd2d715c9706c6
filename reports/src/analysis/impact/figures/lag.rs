//! The entries about how far groups were behind.
//!
//! A record waits for a group from its acknowledgement until the group first commits a later offset, or a share group acquires it.
//! The lag is the number of waiting records. A lost record does not wait.

use super::sends::{Sends, Sent};
use super::spans::Advances;
use super::{Entry, Facts, Fix, Impact, Kind};
use crate::model::RunRecord;
use crate::text::{counted, seconds, short_time};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{Offset, TopicId};
use checker::{OpId, OpKind, Outcome, ValueId};
use std::cell::OnceCell;
use std::time::Duration;

/// A group keeps up while no record waits longer than this. Most clients commit every five seconds.
pub(super) const LATE: Duration = Duration::from_secs(7);

/// How one group moved through one topic. Times are nanoseconds.
pub(super) struct Progress {
    /// When it began to read. Earlier records do not count, because each group needs a few seconds to form.
    pub(super) since: u64,
    pub(super) partitions: LeanMap<i32, Advances>,
}

impl Progress {
    /// From when to when each record waited, but at most until `end`.
    fn waits(
        &self,
        run: &RunRecord,
        sends: &[Sent<'_>],
        offsets: &OnceCell<LeanMap<ValueId, Offset>>,
        end: u64,
    ) -> Vec<(u64, u64)> {
        let wait = |(op, send): &Sent<'_>| {
            let from = op.returned.filter(|at| op.outcome == Outcome::Ok && (self.since..end).contains(&at.0))?.0;
            let offset = send.offset.or_else(|| offsets.get_or_init(|| read_offsets(run)).get(&send.value).copied())?;
            let passed = self.partitions.get(&send.partition.partition).and_then(|commits| commits.passed(offset));
            Some((from, passed.unwrap_or(end).clamp(from, end)))
        };
        sends.iter().filter_map(wait).collect()
    }
}

/// For each consumer group, from when to when each of its records waited. The runner's records and those from before
/// the group's start count too, because they can be the input of an application.
pub(crate) fn backlogs(run: &RunRecord) -> LeanMap<&str, Vec<(u64, u64)>> {
    let sends = super::sends::by_topic_without(run, &Default::default());
    let offsets = OnceCell::new();
    let mut all: LeanMap<&str, Vec<_>> = LeanMap::new();
    for ((group, topic), progress) in consumer_groups(run) {
        let sends = sends.get(&topic).map_or(&[][..], Vec::as_slice);
        all.entry(group).or_default().extend(Progress { since: 0, ..progress }.waits(run, sends, &offsets, u64::MAX));
    }
    all
}

pub(super) fn add(impact: &mut Impact, run: &RunRecord, facts: &Facts, sends: &Sends<'_>, lost: &LeanSet<OpId>) {
    let offsets = OnceCell::new();
    let groups = consumer_groups(run).into_iter().map(|group| (group, "commit"));
    for (((group, topic), progress), goal) in groups.chain(facts.deliveries.progress().map(|group| (group, "delivery")))
    {
        let end = facts.end_of(run, topic).as_nanos() as u64;
        let stored: Vec<Sent<'_>> =
            sends.get(&topic).into_iter().flatten().filter(|(op, _)| !lost.contains(&op.id)).copied().collect();
        let waits = progress.waits(run, &stored, &offsets, end);
        let Some(&(from, to)) = waits.iter().max_by_key(|(from, to)| to - from) else { continue };

        let time = Duration::from_nanos;
        let name = run.topic_name(topic);
        let (most, at) = peak(&waits);
        let is_late = |(from, to): &(u64, u64)| time(to - from) > LATE;
        let behind = waits.iter().filter(|wait| is_late(wait) || wait.0 <= at);
        let recovered = behind.map(|(_, to)| *to).max().filter(|_| is_late(&(from, to)));
        let outcome = match recovered {
            Some(at) if at < end => format!(" It had caught up at {}.", seconds(time(at))),
            Some(_) => format!(" It had not caught up when the traffic ended at {}.", seconds(time(end))),
            None => String::new(),
        };
        let sentence = format!(
            "Group {group} was up to {} of {name} behind (at {}); a record waited up to {} for its {goal}.{outcome}",
            counted(most, "record"),
            seconds(time(at)),
            short_time(time(to - from)),
        );
        let mut entry = Entry::new(Kind::Lag, Some(&name), most, sentence);
        if recovered == Some(end) {
            let partitions: LeanSet<_> = stored.iter().map(|(_, send)| send.partition).collect();
            let arrivals = waits.len() as f64 / time(end - progress.since).as_secs_f64();
            if let Some(cause) = overload(run, facts, group, arrivals, partitions.len()) {
                entry = entry.caused_by(&cause, Some(Fix::FasterProcessing));
            }
        }
        impact.add(
            Entry { group: Some(group.to_owned()), span: Some((time(from), time(to))), ..entry },
            recovered.is_some(),
        );
    }
}

/// Compares the rates, if the members of a group cannot process records as fast as they arrive.
fn overload(run: &RunRecord, facts: &Facts, group: &str, arrivals: f64, partitions: usize) -> Option<String> {
    let members = run.waits.members.values().filter(|member| member.group.as_str() == group);
    let members: LeanSet<&String> = members.map(|member| &member.host).collect();
    let work: Vec<_> = members.into_iter().filter_map(|client| facts.work.get(client)).collect();
    let records: u64 = work.iter().map(|(records, _)| records).sum();
    let time: Duration = work.iter().map(|(_, time)| *time).sum();

    let rate = records as f64 / time.as_secs_f64();
    let workers = work.len().min(partitions);
    let rounded = |rate: f64| if rate < 1.0 { (rate * 1000.0).round() / 1000.0 } else { (rate * 10.0).round() / 10.0 };
    (rounded(rate) * (workers as f64) < rounded(arrivals))
        .then(|| format!("Records arrive at {}/s, but a member processes only {}/s.", rounded(arrivals), rounded(rate)))
}

/// The most waits at one time, and the first such time.
fn peak(waits: &[(u64, u64)]) -> (u64, u64) {
    let (mut starts, mut ends): (Vec<u64>, Vec<u64>) = waits.iter().copied().unzip();
    starts.sort();
    ends.sort();

    let (mut most, mut when, mut ended) = (0, starts[0], 0);
    for (started, at) in (1_usize..).zip(starts) {
        ended += ends[ended..].iter().take_while(|end| **end <= at).count();
        if started > most + ended {
            (most, when) = (started - ended, at);
        }
    }
    (most as u64, when)
}

fn consumer_groups(run: &RunRecord) -> LeanMap<(&str, TopicId), Progress> {
    let (mut all, mut commits, mut open) = (LeanMap::new(), Vec::new(), LeanMap::new());
    let start = |since| Progress { since, partitions: LeanMap::new() };
    for op in run.history.ops.iter().filter(|op| op.outcome == Outcome::Ok) {
        let at = op.returned.unwrap_or(op.invoked).0;
        match &op.kind {
            OpKind::Assign(assign) => {
                for partition in &assign.partitions {
                    all.entry((assign.group.as_str(), partition.topic)).or_insert(start(at));
                }
            }
            OpKind::Begin => _ = open.insert(op.session, Vec::new()),
            OpKind::CommitOffsets(commit) if let Some(pending) = open.get_mut(&op.session) => pending.push(commit),
            OpKind::CommitOffsets(commit) => commits.push((at, commit)),
            OpKind::EndTransaction(end) => {
                let pending = open.remove(&op.session).filter(|_| end.commit);
                commits.extend(pending.into_iter().flatten().map(|commit| (at, commit)));
            }
            _ => {}
        }
    }

    commits.sort_by_key(|(at, _)| *at);
    for (at, commit) in commits {
        for (partition, offset) in &commit.offsets {
            let progress = all.entry((commit.group.as_str(), partition.topic)).or_insert(start(at));
            progress.partitions.entry(partition.partition).or_default().add(at, *offset);
        }
    }
    all
}

/// Where each record was last read. With `acks=0`, a send has no offset.
pub(super) fn read_offsets(run: &RunRecord) -> LeanMap<ValueId, Offset> {
    let polls =
        run.history.ops.iter().filter_map(|op| if let OpKind::Poll(poll) = &op.kind { Some(poll) } else { None });
    polls.flat_map(|poll| &poll.records).filter_map(|read| Some((read.value?, read.offset))).collect()
}
