//! The timeline of a run: its most important events, in order of time.
//!
//! A line states what a node reported, and no cause of it: causes need proof, which the evidence of the checks has.

mod concern;
mod crowds;
pub(crate) mod faults;
pub(crate) mod life;
mod moments;
mod owners;
mod replicas;
mod rules;

pub(crate) use concern::Concern;
pub use concern::is_general;
pub(crate) use moments::{Moment, moments};
pub(crate) use replicas::Replicas;

use crate::analysis::timeline::faults::phrase;
use crate::analysis::{Remark, RunReport};
use crate::model::Event;
use crate::model::FaultLine;
use crate::model::Outcomes;
use crate::model::RunRecord;
use crate::model::What;
use crate::model::merged;
use crate::model::{Effect, FaultKind};
use crate::text::{counted, list, moment, number, seconds};
use broker_types::lean::LeanSet;
use broker_types::observation::{GroupChanged, GroupState};
use broker_types::{NodeId, Observation, Offset, TopicIdPartition};
use std::cmp::Reverse;
use std::time::Duration;

/// The number of events in a timeline that is not verbose.
pub(crate) const SHORT_TIMELINE: usize = 8;

/// Every line of a run's timeline.
#[must_use]
pub fn whole_timeline(report: &RunReport) -> Vec<String> {
    timeline(report, usize::MAX)
}

/// So many faults come before all that follows from them.
const MAIN_FAULTS: usize = 3;

/// Equal events of several partitions become one line if they are this close.
const CLOSE: Duration = Duration::from_secs(1);
/// A line names at most this many partitions.
const NAMED: usize = 4;

/// The order in which lines are kept when there are too many.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Importance {
    /// One of the longest faults.
    Cause,
    /// Partitions are unavailable or may lose records.
    Danger,
    /// A fault, or a new leader.
    Turn,
    /// Logs or the quorum changed.
    Change,
    /// An ISR lost a member, or a partition moved to another consumer.
    IsrShrink,
    /// A replica or broker is back, or gone.
    Membership,
    /// Routine after a crash, or in a rebalance.
    Routine,
}

/// One line of the timeline. It stands for equal events of several partitions.
struct Line {
    at: Duration,
    /// When the last of its events happened.
    last: Duration,
    importance: Importance,
    /// Decides between lines of the same importance: the milliseconds of a fault, and 1,000 for each partition.
    weight: u64,
    /// The text before the partitions.
    before: String,
    partitions: Vec<TopicIdPartition>,
    /// The text after the partitions.
    after: String,
    /// The rule of Kafka behind it; see [`rules`].
    why: String,
}

/// The timeline in at most `max_lines` events, and a sentence about the recovery.
#[must_use]
pub(crate) fn timeline<'a>(source: impl Into<Source<'a>>, max_lines: usize) -> Vec<String> {
    let source = source.into();
    let run = source.run;
    let rows = rows(source, max_lines).into_iter().map(|(at, text)| format!("{at:>9}  {text}"));
    rows.chain(recovery(run)).collect()
}

/// The time and the text of each event.
pub(crate) fn rows<'a>(source: impl Into<Source<'a>>, max_lines: usize) -> Vec<(String, String)> {
    let lines = short(source, max_lines).into_iter();
    lines.map(|(at, text)| (at.map_or_else(|| "…".to_owned(), moment), text)).collect()
}

/// At most `max_lines` events, and a line that counts the others.
pub(crate) fn short<'a>(source: impl Into<Source<'a>>, max_lines: usize) -> Vec<(Option<Duration>, String)> {
    let source = source.into();
    let run = source.run;
    let lines = lines(source, max_lines);
    let kept = kept(&lines, max_lines).into_iter();
    let mut rows: Vec<_> = kept.map(|line| (Some(line.at), text(line, run))).collect();

    let omitted = lines.len() - rows.len();
    if omitted > 0 {
        rows.push((None, format!("{}; -v lists all", counted(omitted as u64, "more event"))));
    }
    rows
}

/// The most important lines, in order of time.
fn kept(lines: &[Line], max_lines: usize) -> Vec<&Line> {
    let mut kept: Vec<usize> = (0..lines.len()).collect();
    kept.sort_by_key(|index| (lines[*index].importance, Reverse(lines[*index].weight)));
    kept.truncate(max_lines);
    kept.sort();
    kept.into_iter().map(|index| &lines[index]).collect()
}

/// The events of what is concerned, and the important ones of whole nodes, faults excluded.
pub(crate) fn events(run: &RunRecord, concern: &Concern<'_>) -> Vec<(Duration, String)> {
    let replicas = Replicas::of(run);
    let concerned = run.events.iter().filter(|event| concern.includes(event) == Some(true));
    let times: LeanSet<Duration> = concerned.map(|event| event.at).collect();
    let lines = causes_first(run).into_iter().flat_map(|event| {
        let is_cause = is_fencing(event) && times.contains(&event.at);
        let is_shown = concern.includes(event).or(is_cause.then_some(true));
        let lines = self::event(event, run, &replicas).into_iter();
        lines.filter(move |line| is_shown.unwrap_or(line.importance <= Importance::IsrShrink))
    });
    let of_services = services(run).filter(|line| line.importance != Importance::Routine);
    lines.chain(of_services).map(|line| (line.at, text(&line, run))).collect()
}

/// The events in order of time. The controller records a fencing after the changes that follow from it.
fn causes_first(run: &RunRecord) -> Vec<&Event> {
    let mut events: Vec<&Event> = run.events.iter().collect();
    events.sort_by_key(|event| (event.at, !is_fencing(event)));
    events
}

fn services(run: &RunRecord) -> impl Iterator<Item = Line> {
    run.guests.iter().flat_map(|guests| &guests.events).map(|event| Line {
        at: event.at,
        last: event.at,
        importance: if event.is_routine { Importance::Routine } else { Importance::Change },
        weight: 0,
        before: event.text.clone(),
        partitions: Vec::new(),
        after: String::new(),
        why: String::new(),
    })
}

fn is_fencing(event: &Event) -> bool {
    matches!(event.what, What::Observed(Observation::BrokerFenced(_)))
}

fn text(line: &Line, run: &RunRecord) -> String {
    let names: Vec<String> = line.partitions.iter().map(|partition| run.partition_name(*partition)).collect();
    let partitions = if names.len() > NAMED { format!("{} partitions", names.len()) } else { list(&names) };
    let took = (line.last - line.at).as_millis();
    let within = if took > 0 { format!(", within {took} ms") } else { String::new() };
    format!("{}{partitions}{}{within}", line.before, line.after)
}

/// What a timeline is made from.
#[derive(Clone, Copy)]
pub(crate) struct Source<'a> {
    run: &'a RunRecord,
    remarks: &'a [Remark],
}

impl<'a> From<&'a RunRecord> for Source<'a> {
    fn from(run: &'a RunRecord) -> Self {
        Source { run, remarks: &[] }
    }
}

impl<'a> From<&'a RunReport> for Source<'a> {
    fn from(report: &'a RunReport) -> Self {
        Source { run: &report.run, remarks: &report.notes.remarks }
    }
}

/// All lines in order of time. In a timeline with a limit, changes of many partitions at once share a line.
fn lines(Source { run, remarks }: Source<'_>, max_lines: usize) -> Vec<Line> {
    let faults = merged(&run.faults);
    let mut faults: Vec<Line> = faults.iter().map(|one| fault(one, run)).collect();
    let mut longest: Vec<&mut Line> = faults.iter_mut().filter(|line| line.importance == Importance::Turn).collect();
    longest.sort_by_key(|line| Reverse(line.weight));
    longest.into_iter().take(MAIN_FAULTS).for_each(|line| line.importance = Importance::Cause);
    let replicas = Replicas::of(run);
    let mut events = causes_first(run);
    let crowds = if max_lines == usize::MAX { Vec::new() } else { crowds::take(&mut events, run, &replicas) };
    let events = crowds.into_iter().chain(events.into_iter().flat_map(|event| self::event(event, run, &replicas)));
    let remarks = remarks.iter().map(|remark| Line {
        at: remark.at,
        last: remark.at,
        importance: Importance::Danger,
        weight: u64::MAX,
        before: remark.text.clone(),
        partitions: Vec::new(),
        after: String::new(),
        why: remark.why.clone(),
    });
    let mut all: Vec<Line> =
        faults.into_iter().chain(events).chain(owners::lines(run)).chain(remarks).chain(services(run)).collect();
    // The sort is stable: of a fault and an event at the same time, the fault comes first.
    all.sort_by_key(|line| line.at);
    let mut lines: Vec<Line> = Vec::new();
    for line in all {
        match joinable(&mut lines, &line) {
            Some(earlier) => {
                (earlier.last, earlier.weight) = (line.at, earlier.weight.saturating_add(line.weight));
                earlier.partitions.extend(line.partitions);
            }
            None => lines.push(line),
        }
    }
    lines
}

/// The earlier line that `line` can join without moving before anything that happened earlier.
fn joinable<'a>(lines: &'a mut [Line], line: &Line) -> Option<&'a mut Line> {
    for earlier in lines.iter_mut().rev() {
        if line.at - earlier.at > CLOSE {
            return None;
        }
        if earlier.before == line.before && earlier.after == line.after {
            return Some(earlier);
        }
        if earlier.at < line.at || line.partitions.iter().any(|one| earlier.partitions.contains(one)) {
            return None;
        }
    }
    None
}

fn fault(fault: &FaultLine, run: &RunRecord) -> Line {
    // Something that happens at once has no end. Nor has an operation: its effects last beyond its request.
    let until = fault.to.filter(|to| *to > fault.from && !fault.is_operation());
    let lasted = fault.to.map_or(Duration::MAX, |to| to.saturating_sub(fault.from));
    // A process that has ended is missed for a session, however soon it starts again.
    let ends_process = fault.kind.effect() == Effect::EndsNode
        || matches!(fault.kind, FaultKind::CrashClient | FaultKind::CrashProducer);
    let lasted = lasted.max(if ends_process {
        CLOSE * 9
    } else if until.is_none() || matches!(fault.kind, FaultKind::DropRequest | FaultKind::DropResponse) {
        CLOSE
    } else {
        Duration::ZERO
    });
    let until = match until {
        _ if fault.has_missed() => " (no effect)".to_owned(),
        until => until.map(|to| format!(", until {}", moment(to))).unwrap_or_default(),
    };
    Line {
        at: fault.from,
        last: fault.from,
        importance: if lasted < CLOSE / 10 { Importance::Membership } else { Importance::Turn },
        weight: u64::try_from(lasted.as_millis()).unwrap_or(u64::MAX),
        before: format!("{}{until}", phrase(fault, run)),
        partitions: Vec::new(),
        after: String::new(),
        why: if fault.has_missed() { rules::MISSED } else { rules::of_fault(fault) }.to_owned(),
    }
}

fn event(event: &Event, run: &RunRecord, replicas: &Replicas<'_>) -> Vec<Line> {
    let names = |nodes: &[NodeId]| list(&nodes.iter().map(|node| run.node_name(*node)).collect::<Vec<_>>());
    let node = run.node_name(event.node);
    let line = |importance, before: String, after: String| Line {
        at: event.at,
        last: event.at,
        importance,
        before,
        weight: if event.partition.is_none_or(|id| run.is_user_topic(id)) { 1000 } else { 0 },
        partitions: event.partition.into_iter().collect(),
        after,
        why: rules::of_event(event).to_owned(),
    };
    let one = |importance, before| vec![line(importance, before, String::new())];
    match &event.what {
        What::LeaderChanged { to: None, .. } => one(Importance::Danger, "no leader is left for ".to_owned()),
        What::LeaderChanged { from, to: Some(leader), leader_epoch, unclean } => {
            let former = event.partition.and_then(|partition| replicas.before(partition, event.at, *leader_epoch));
            let (importance, unclean) = match unclean {
                true if former.is_some_and(|former| {
                    former.last_known_elr.contains(leader) && former.elr.iter().all(|node| node == leader)
                }) =>
                {
                    (Importance::Danger, ", as its last known leader")
                }
                false if former.is_some_and(|former| former.elr.contains(leader)) => {
                    (Importance::Turn, ", as an eligible replica")
                }
                true => (Importance::Danger, ", in an unclean election"),
                false => (Importance::Turn, ""),
            };
            // A timeline that has the start of an outage needs its end.
            let importance = if from.is_none() { Importance::Danger } else { importance };
            let before = format!("{} becomes leader of ", run.node_name(*leader));
            vec![line(importance, before, format!(", epoch {leader_epoch}{unclean}"))]
        }
        What::IsrChanged { from, to } => {
            let without = |all: &[NodeId], others: &[NodeId]| -> Vec<NodeId> {
                all.iter().filter(|node| !others.contains(node)).copied().collect()
            };
            let (left, joined) = (without(from, to), without(to, from));
            let shortage = event.partition.and_then(|partition| replicas.shortage(partition, event.at, to));
            let shrink = if shortage.is_some() { Importance::Change } else { Importance::IsrShrink };
            let changes = [(shrink, left, "leave", shortage), (Importance::Membership, joined, "join", None)];
            let changes = changes.into_iter().filter(|(_, nodes, ..)| !nodes.is_empty());
            changes
                .map(|(importance, nodes, verb, after)| {
                    let s = if nodes.len() == 1 { "s" } else { "" };
                    let line =
                        line(importance, format!("{} {verb}{s} the ISR of ", names(&nodes)), after.unwrap_or_default());
                    if verb == "join" { Line { why: rules::JOINS_ISR.to_owned(), ..line } } else { line }
                })
                .collect()
        }
        What::MoveEnded { replicas } => {
            vec![line(Importance::Turn, "the move of ".to_owned(), format!(" ends, on {}", names(replicas)))]
        }
        What::ClientFailed(failure) => one(Importance::Turn, failure.to_string()),
        What::Observed(fact) => match fact {
            Observation::Truncated(fact) => {
                let offsets = match fact.from - fact.to {
                    1 => format!("offset {}", fact.to),
                    _ => format!("offsets {} to {}", fact.to, Offset(fact.from.0 - 1)),
                };
                let (importance, markers) = match replicas.removed_markers(event.node, event.at, fact) {
                    0 => (Importance::Change, String::new()),
                    some => (Importance::Turn, format!(", with {}", counted(some, "transaction marker"))),
                };
                vec![line(importance, format!("{node} removes {offsets} from its log of "), markers)]
            }
            Observation::LogLoaded(_) => {
                one(Importance::Routine, format!("{node} removes the torn end of its log of "))
            }
            Observation::ReplicaOffline(_) => one(Importance::Change, format!("{node} takes its replica offline: ")),
            Observation::ReplicaDamaged(fact) => one(
                Importance::Danger,
                format!("{node} finds its log of {} damaged", run.partition_name(fact.partition)),
            ),
            Observation::ReplicaPlaced(fact) => {
                one(Importance::Change, format!("{node} has moved a replica to directory {}: ", fact.directory))
            }
            Observation::ReplicaRemoved(_) => one(Importance::Change, format!("{node} deletes its replica of ")),
            Observation::LogDirFailed(_) => one(Importance::Danger, format!("a log directory of {node} fails")),
            Observation::DirectoryOffline(fact) => {
                one(Importance::Danger, format!("log directory {} of {node} fails", fact.directory))
            }
            Observation::QuorumDiskReplaced(_) => {
                one(Importance::Change, format!("{node} has a new disk, and does not vote"))
            }
            Observation::QuorumRejoined(_) => {
                one(Importance::Change, format!("{node} has recovered the metadata, and votes again"))
            }
            Observation::QuorumVoters(fact) => {
                let voters: Vec<String> = fact.ids().into_iter().map(|id| run.node_name(id)).collect();
                one(Importance::Change, format!("{node} writes the voters: {}", voters.join(", ")))
            }
            Observation::BrokerUnregistered(fact) => {
                one(Importance::Change, format!("{} is unregistered", run.node_name(fact.broker)))
            }
            Observation::MetadataContradicted(_) => {
                one(Importance::Danger, format!("{node} stops, because committed metadata is lost"))
            }
            Observation::BrokerFenced(fact) => {
                one(Importance::Membership, format!("{} is fenced", run.node_name(fact.broker)))
            }
            Observation::QuorumLeader(fact) => {
                one(Importance::Change, format!("{node} becomes active controller, epoch {}", fact.epoch))
            }
            Observation::QuorumResigned(fact) if has_restarted_since_election(event, run) => {
                let text = format!("{node} restarts, and can lead again only in a newer epoch than {}", fact.epoch);
                vec![Line { why: rules::RESTARTED_LEADER.to_owned(), ..line(Importance::Routine, text, String::new()) }]
            }
            Observation::QuorumResigned(fact) => {
                one(Importance::Routine, format!("{node} resigns as active controller, epoch {}", fact.epoch))
            }
            Observation::CoordinatorLoaded(fact) => {
                let (topic, partition) = (fact.kind.topic(), fact.partition);
                one(Importance::Change, format!("{node} becomes coordinator of {topic}-{partition}"))
            }
            Observation::GroupChanged(GroupChanged { group, epoch, state, .. }) => match state {
                GroupState::Stable => {
                    one(Importance::Membership, format!("group {group} is stable in generation {epoch}"))
                }
                GroupState::Empty if *epoch > 0 => one(Importance::Membership, format!("group {group} has no members")),
                _ => Vec::new(),
            },
            _ => Vec::new(),
        },
    }
}

fn has_restarted_since_election(resigned: &Event, run: &RunRecord) -> bool {
    let is_earlier = |node, at| node == resigned.node && at <= resigned.at;
    let is_election = |event: &&Event| matches!(event.what, What::Observed(Observation::QuorumLeader(_)));
    let elected = run.events.iter().filter(is_election).rfind(|event| is_earlier(event.node, event.at));
    let stopped = run.processes.iter().rfind(|change| !change.is_running && is_earlier(change.node, change.at));
    stopped.map(|change| change.at) > elected.map(|event| event.at)
}

/// When the last fault ended, and since when all replicas were in sync.
pub(crate) fn recovery(run: &RunRecord) -> Option<String> {
    let in_sync = run.in_sync.filter(|_| run.events_dropped == 0)?;
    let faults = || run.faults.iter().filter(|fault| !fault.is_operation());
    let lasting: Vec<String> = faults().filter(|fault| fault.to.is_none()).map(|fault| fault.target.clone()).collect();
    if !lasting.is_empty() {
        let at = seconds(in_sync);
        return Some(format!("The faults of {} did not end; all other replicas were in sync at {at}.", list(&lasting)));
    }
    let ended = faults().filter_map(|fault| fault.to).max()?;
    let changes = run.events.iter().filter(|event| matches!(event.what, What::IsrChanged { .. }));
    // Once all replicas are in sync, the ISRs do not change any more.
    let complete = changes.map(|event| event.at).filter(|at| *at <= in_sync).max();
    let ended_at = seconds(ended);
    Some(match complete.filter(|at| *at > ended) {
        Some(at) => format!("The last fault ended at {ended_at}; all replicas were back in sync at {}.", seconds(at)),
        None => format!("The last fault ended at {ended_at}, with all replicas in sync."),
    })
}

/// What clients requested and got.
#[must_use]
pub fn clients(run: &RunRecord) -> String {
    let clients = &run.clients;
    let sent = counted(clients.sends.total(), "record");
    let mut text = format!(
        "Clients sent {sent}{}.",
        outcomes(clients.sends, if run.success() == "sent" { "without an error" } else { "acknowledged" })
    );

    // The final reads are trial's own.
    let finals = run.history.ops.iter().map(|op| match &op.kind {
        checker::OpKind::Poll(poll) if poll.is_final => poll.records.len() as u64,
        _ => 0,
    });
    let read = clients.read.saturating_sub(finals.sum());
    if read > 0 {
        text.push_str(&format!(" They read {}.", counted(read, "record")));
    }
    if clients.committed + clients.aborted > 0 {
        let committed = counted(clients.committed, "transaction");
        text.push_str(&format!(" {committed} committed, and {} aborted.", number(clients.aborted)));
    }
    if clients.topic_requests.total() > 0 {
        let requests = counted(clients.topic_requests.total(), "request");
        let outcomes = outcomes(clients.topic_requests, "successful");
        text.push_str(&format!(" They sent {requests} about topics{outcomes}."));
    }
    if !clients.errors.is_empty() {
        let errors: Vec<String> =
            clients.errors.iter().map(|(name, count)| format!("{name} ({})", number(*count))).collect();
        text.push_str(&format!(" Errors: {}.", errors.join(", ")));
    }
    text
}

/// `, all acknowledged`, or the numbers that are not zero.
fn outcomes(outcomes: Outcomes, ok: &str) -> String {
    let Outcomes { ok: count, failed, unknown } = outcomes;
    if outcomes.total() == 0 {
        return String::new();
    }
    if count == outcomes.total() {
        return format!(", all {ok}");
    }
    let parts = [(count, ok), (failed, "failed"), (unknown, "with unknown outcome")];
    let parts = parts.into_iter().filter(|(count, _)| *count > 0);
    format!(": {}", parts.map(|(count, what)| format!("{} {what}", number(count))).collect::<Vec<_>>().join(", "))
}

#[cfg(test)]
mod tests;
