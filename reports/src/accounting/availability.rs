//! The entries about times: without writes, without a leader, below the minimum ISR, and without a consumer.

mod cures;

use super::spans::{self, Span, covered, joined, length, overlap, shown_length, tenths};
use super::{Account, BrokerState, Cause, Cure, Entry, Facts, Kind, NOTABLE};
use crate::fault::{is_cut, merged, phrase};
use crate::text::{counted, list, seconds, short_time};
use crate::{FaultLine, Timeline, outages};
use broker_types::lean::LeanMap;
use broker_types::observation::PartitionChanged;
use broker_types::{NodeId, Observation, TopicIdPartition, TopicName};
use checker::{Acks, Conditions, OpKind};
use std::cmp::Reverse;
use std::time::Duration;

/// How long after a short fault its effect can begin.
const EFFECT: Duration = Duration::from_millis(200);
/// Two times without a leader that are this close count as one.
const INSTANT: Duration = Duration::from_millis(10);
/// A sentence names at most this many partitions, or faults.
const NAMED: usize = 4;

/// The registrations of a partition, each with the time for which it held.
type States<'a> = Vec<(Span, &'a PartitionChanged)>;

struct Cluster<'a> {
    timeline: &'a Timeline,
    facts: &'a Facts,
    faults: Vec<FaultLine>,
    end: Duration,
    partitions: LeanMap<TopicIdPartition, States<'a>>,
    /// When a node stood still, or had no process. A broker's new process counts when it is unfenced.
    down: Vec<(NodeId, Span)>,
}

pub(super) fn add(account: &mut Account, timeline: &Timeline, facts: &Facts) {
    let (cluster, outages) = (Cluster::new(timeline, facts), outages::with_facts(timeline, &facts.observed));
    let mut longest = (Duration::ZERO, Duration::ZERO);
    for (topic, name) in timeline.topics.iter().filter(|(_, name)| !TopicName::from(name.as_str()).is_internal()) {
        let own =
            TopicIdPartition { topic: *topic, partition: 0 }..=TopicIdPartition { topic: *topic, partition: i32::MAX };
        let id = |partition| TopicIdPartition { topic: *topic, partition };
        let each = |spans: &dyn Fn(&States<'_>) -> Vec<Span>| -> Vec<(i32, Vec<Span>)> {
            cluster.partitions.range(own.clone()).map(|(id, states)| (id.partition, spans(states))).collect()
        };
        let waits: Vec<_> =
            outages.range(own.clone()).map(|(id, one)| (id.partition, vec![(one.from, one.to)])).collect();
        if let Some((mut entry, index, span)) = worst(Kind::WithoutWrites, name, ["took no writes"; 2], &waits) {
            if let Some(at) = outages::first_write_of_runner(timeline, id(index), span.0..span.1) {
                entry.sentence +=
                    &format!(" This leaves out trial's own records: {name}-{index} took one at {}.", seconds(at));
            }
            account.add_time(Entry { causes: cluster.parts_of_outage(id(index), span), ..entry });
        }
        let without_leader = each(&|states| cluster.without_leader(states));
        if let Some((entry, index, span)) =
            worst(Kind::WithoutLeader, name, ["had no working leader"; 2], &without_leader)
        {
            longest = longest.max((length(span), span.0));
            account.add_time(cluster.with_faults(entry, id(index), span, cluster.cure(id(index), span)));
        }
        let what = ["was below min.insync.replicas", "were below min.insync.replicas"];
        if let Some((entry, index, span)) =
            worst(Kind::BelowMinIsr, name, what, &each(&|states| cluster.below_minimum(states)))
        {
            account.add_time(cluster.with_faults(entry, id(index), span, cluster.cure_of_shortage(id(index), span)));
        }
    }
    cluster.add_groups(account);
    if longest.0 > NOTABLE {
        let at = longest.1 + NOTABLE / 2;
        (account.worst_moment_ms, account.brokers) = (Some(at.as_millis() as u64), cluster.brokers_at(at));
    }
}

/// What a time without writes calls this part.
pub(super) fn part_name(kind: Kind) -> &'static str {
    if kind == Kind::WithoutLeader { "without a leader" } else { "below the minimum ISR" }
}

/// The longest of the times of a topic's partitions, with the index of its partition. `what` is for one partition, and for several.
fn worst(kind: Kind, topic: &str, what: [&str; 2], all: &[(i32, Vec<Span>)]) -> Option<(Entry, i32, Span)> {
    let spans = all.iter().flat_map(|(index, spans)| spans.iter().map(move |span| (*index, *span)));
    let spans = spans.filter(|(_, span)| span.0 < span.1);
    let (index, span) = spans.clone().max_by_key(|(index, span)| (length(*span), Reverse((span.0, *index))))?;
    let notable = spans.filter(|other| length(other.1) > NOTABLE || *other == (index, span));
    let mut hit: Vec<i32> =
        notable.clone().filter(|(_, other)| overlap(*other, span).is_some()).map(|(index, _)| index).collect();
    hit.dedup();
    let (lasted, times) = (short_time(shown_length(span)), spans::text(span));
    let names = match hit.len() {
        many if many > NAMED => format!("{many} partitions of {topic}"),
        _ => list(&hit.iter().map(|index| format!("{topic}-{index}")).collect::<Vec<_>>()),
    };
    let mut sentence = match hit.len() {
        1 => format!("{names} {} for {lasted} ({times}).", what[0]),
        _ => format!("{names} {} for up to {lasted} ({topic}-{index}: {times}).", what[1]),
    };
    let mut others: Vec<i32> =
        notable.map(|(index, _)| index).filter(|index| hit.binary_search(index).is_err()).collect();
    others.dedup();
    if !others.is_empty() {
        sentence += &format!(" It happened to {} at another time.", counted(others.len() as u64, "more partition"));
    }
    let entry = Entry::new(kind, Some(topic), shown_length(span).as_millis() as u64, sentence);
    Some((Entry { partitions: hit.len() as u64, span: Some(span), ..entry }, index, span))
}

impl<'a> Cluster<'a> {
    fn new(timeline: &'a Timeline, facts: &'a Facts) -> Self {
        let last_op = timeline.history.ops.last().map(|op| Duration::from_nanos(op.returned.unwrap_or(op.invoked).0));
        let end = last_op.max(facts.observed.last().map(|one| one.at)).unwrap_or_default();
        let mut partitions: LeanMap<TopicIdPartition, States<'a>> = LeanMap::new();
        let close =
            |states: &mut States<'_>, at| states.last_mut().into_iter().for_each(|(span, _)| span.1 = span.1.min(at));
        for one in &facts.observed {
            match &one.fact {
                Observation::PartitionChanged(fact) => {
                    let states = partitions.entry(fact.partition).or_default();
                    if states.last().is_none_or(|(_, last)| last.partition_epoch < fact.partition_epoch) {
                        close(states, one.at);
                        states.push(((one.at, end), fact));
                    }
                }
                Observation::TopicDeleted(fact) => {
                    partitions
                        .iter_mut()
                        .filter(|(id, _)| id.topic == fact.topic)
                        .for_each(|(_, states)| close(states, one.at));
                }
                _ => {}
            }
        }
        let mut cluster =
            Cluster { timeline, facts, faults: merged(&timeline.faults), end, partitions, down: Vec::new() };
        cluster.down = cluster.times_down(&|node, started| {
            let mut later = facts.observed[facts.observed.partition_point(|one| one.at < started)..].iter();
            Some(later.find(|one| matches!(&one.fact, Observation::BrokerUnfenced(fact) if fact.broker == node))?.at)
        });
        cluster
    }

    /// `ready` finds the time from which a process works that has started at some time.
    fn times_down(&self, ready: &dyn Fn(NodeId, Duration) -> Option<Duration>) -> Vec<(NodeId, Span)> {
        let processes = &self.timeline.processes;
        let stops = processes.iter().enumerate().filter(|(_, change)| !change.is_running).map(|(index, stop)| {
            let start = processes[index..].iter().find(|later| later.node == stop.node && later.is_running);
            (stop.node, (stop.at, start.and_then(|start| ready(stop.node, start.at)).unwrap_or(self.end)))
        });
        let pauses = self.faults.iter().filter(|fault| fault.kind == "pause");
        stops.chain(pauses.flat_map(|fault| fault.nodes.iter().map(|node| (*node, self.span(fault))))).collect()
    }

    fn span(&self, fault: &FaultLine) -> Span {
        (fault.from, fault.to.unwrap_or(self.end))
    }

    /// The parts of `window` in which a broker was down, or cut off from `peer`.
    fn away(&self, node: NodeId, peer: NodeId, window: Span) -> impl Iterator<Item = Span> {
        let cuts = self.faults.iter().filter(move |fault| {
            is_cut(fault) && fault.links.iter().any(|link| *link == (node, peer) || *link == (peer, node))
        });
        let down = self.down.iter().filter(move |(other, _)| *other == node).map(|(_, span)| *span);
        down.chain(cuts.map(|fault| self.span(fault))).filter_map(move |span| overlap(span, window))
    }

    fn without_leader(&self, states: &States<'_>) -> Vec<Span> {
        let mut spans = Vec::new();
        for (span, state) in states {
            match state.leader {
                Some(leader) => spans.extend(self.away(leader, Conditions::CLIENTS, *span)),
                None => spans.push((self.last_write(state.partition, *span).unwrap_or(span.0), span.1)),
            }
        }

        // A leader that fails right after its election has served nobody.
        let longer = joined(spans.into_iter().map(|(from, to)| (from, to + INSTANT)).collect());
        longer.into_iter().map(|(from, to)| (from, to - INSTANT)).collect()
    }

    /// A leader that is cut off from the controller does not learn of its end, and can go on acknowledging records.
    fn last_write(&self, partition: TopicIdPartition, span: Span) -> Option<Duration> {
        let (ops, time) = (&self.timeline.history.ops, |at: checker::SimTime| Duration::from_nanos(at.0));
        let inside = ops[ops.partition_point(|op| time(op.invoked) < span.0)..]
            .iter()
            .take_while(|op| time(op.invoked) < span.1);
        let written = inside.filter(
            |op| matches!(&op.kind, OpKind::Send(send) if send.partition == partition && send.offset.is_some()),
        );
        written.filter_map(|op| op.returned.map(time)).filter(|at| *at < span.1).max()
    }

    /// Only while it has a leader.
    fn below_minimum(&self, states: &States<'_>) -> Vec<Span> {
        let mut spans = Vec::new();
        for (span, state) in
            states.iter().filter(|(_, state)| state.leader.is_some() && state.isr.len() < state.replicas.len())
        {
            let former = self.timeline.former_min_isr.iter().filter(|(_, id, _)| *id == state.partition);
            let last = (self.end, state.partition, self.timeline.context.rules(state.partition).min_isr);
            let mut since = Duration::ZERO;
            for (until, _, minimum) in former.chain([&last]) {
                let held = (std::mem::replace(&mut since, *until), *until);
                spans.extend(overlap(*span, held).filter(|_| state.isr.len() < *minimum as usize));
            }
        }
        joined(spans)
    }

    fn states_during(&self, id: TopicIdPartition, window: Span) -> impl Iterator<Item = (Span, &'a PartitionChanged)> {
        let states = self.partitions.get(&id).into_iter().flatten();
        states.filter_map(move |(span, state)| Some((overlap(*span, window)?, *state)))
    }

    /// Splits a time without writes. Each moment counts for the first part that applies.
    fn parts_of_outage(&self, id: TopicIdPartition, window: Span) -> Vec<Cause> {
        let Some(states) = self.partitions.get(&id).filter(|_| length(window) > NOTABLE) else { return Vec::new() };
        let needs_isr = self
            .timeline
            .history
            .ops
            .iter()
            .any(|op| matches!(&op.kind, OpKind::Send(send) if send.partition == id && send.acks == Acks::All));
        let members = self.states_during(id, window).flat_map(|(span, state)| {
            state.isr.iter().flat_map(move |member| self.away(*member, state.leader.unwrap_or(*member), span))
        });

        // A cure for one part helps only if no other part outlasts it.
        let short = self.below_minimum(states);
        let last = short.iter().copied().find(|span| needs_isr && cures::ends_with(window, span.1));
        let cure = last.map_or_else(|| self.cure(id, window), |span| self.cure_of_shortage(id, span));
        let cure = cure.filter(|cure| *cure == Cure::FasterFencing || !self.hides_new_leader(id, window));
        let parts = [
            (self.without_leader(states), part_name(Kind::WithoutLeader), cure.filter(|_| last.is_none())),
            (short, part_name(Kind::BelowMinIsr), last.and(cure)),
            (members.collect(), "waiting for a member of the ISR", cure.filter(|_| last.is_none())),
        ];

        let (mut causes, mut explained, mut sum) = (Vec::new(), Vec::new(), Duration::ZERO);
        let whole = tenths(window.1) - tenths(window.0);
        let mut add = |until: Duration, what: &str, cure: Option<Cure>| {
            let time = until.saturating_sub(std::mem::replace(&mut sum, until));
            let cure = cure.filter(|_| time > NOTABLE * 2);
            causes.extend((!time.is_zero()).then(|| Cause::new(time.as_millis() as u64, what, cure)));
        };
        for (spans, what, cure) in parts.into_iter().take(if needs_isr { 3 } else { 1 }) {
            explained = joined([explained, spans].concat());
            add(covered(&explained, window), what, cure);
        }
        let mut leaders = self.states_during(id, window).filter_map(|(_, state)| state.leader);
        let has_moved = leaders.next().is_some_and(|first| leaders.any(|leader| leader != first));
        let last_trouble = explained.iter().filter_map(|span| overlap(*span, window)).next_back();
        let hinders = |rest: Span| {
            self.states_during(id, rest).any(|(span, state)| {
                let mut faults = self.faults_during(span).filter(|fault| fault.links.is_empty());
                faults.any(|fault| state.isr.iter().any(|node| fault.nodes.contains(node)))
            })
        };
        match last_trouble.map(|(_, until)| (until, window.1)) {
            Some(rest) if !hinders(rest) => {
                add(whole, "of the client's wait", has_moved.then_some(Cure::RequestTimeout));
            }
            Some(_) => add(whole, "with the leader and its ISR up", None),
            None => add(
                whole,
                &format!("with the leader and its ISR up{}", self.meanwhile(window, &|_| true, "; meanwhile, ")),
                None,
            ),
        }
        causes
    }

    fn faults_during(&self, window: Span) -> impl Iterator<Item = &FaultLine> {
        let had_effect = |fault: &&FaultLine| fault.effects.values().any(|count| *count > 0);
        self.faults
            .iter()
            .filter(had_effect)
            .filter(move |fault| fault.from < window.1 && self.span(fault).1 >= window.0)
    }

    /// The faults of that time, after `start`. Empty without any.
    fn meanwhile(&self, window: Span, concerns: &dyn Fn(&FaultLine) -> bool, start: &str) -> String {
        let mut all: Vec<_> = self
            .faults_during((window.0.saturating_sub(EFFECT), window.1))
            .filter(|fault| concerns(fault))
            .map(|fault| phrase(fault, self.timeline))
            .collect();
        all.dedup();
        if all.len() >= NAMED {
            let more = all.split_off(2).len();
            all.push(counted(more as u64, "more fault"));
        }
        if all.is_empty() { String::new() } else { format!("{start}{}", all.join("; ")) }
    }

    fn with_faults(&self, entry: Entry, id: TopicIdPartition, window: Span, cure: Option<Cure>) -> Entry {
        let mut nodes = self.timeline.voters.clone();
        for (_, state) in self.states_during(id, window) {
            let leader = state.leader.filter(|_| entry.kind == Kind::WithoutLeader);
            nodes.extend(state.replicas.iter().filter(|node| leader.is_none_or(|leader| leader == **node)));
        }
        let concerns = |fault: &FaultLine| {
            (fault.links.is_empty() || entry.kind != Kind::WithoutLeader)
                && fault.nodes.iter().any(|node| nodes.contains(node))
                || is_cut(fault)
        };
        match self.meanwhile(window, &concerns, "At that time, ") {
            none if none.is_empty() => entry,
            faults => entry.caused_by(&(faults + "."), cure),
        }
    }

    /// The time after the last member has left. An application may leave because its work is done.
    fn until_traffic_ends(&self, topic: &str, left: Duration) -> Option<Span> {
        self.facts.traffic_end.filter(|_| !self.timeline.context.is_from_wire)?;
        let named = self.timeline.topics.iter().filter(|(_, name)| *name == topic);
        named.map(|(id, _)| (left, self.facts.end_of(self.timeline, *id))).min()
    }

    fn add_groups(&self, account: &mut Account) {
        for group in &self.timeline.clients.groups {
            let all = group.partitions.iter().filter_map(|one| {
                let (topic, index) = one.partition.rsplit_once('-')?;
                let spans =
                    one.gaps.iter().map(|gap| (Duration::from_nanos(gap.from.0), Duration::from_nanos(gap.to.0)));
                let last = one.left.and_then(|left| self.until_traffic_ends(topic, Duration::from_nanos(left.0)));
                Some((topic, (index.parse().ok()?, spans.chain(last).collect::<Vec<_>>())))
            });
            for same in all.collect::<Vec<_>>().chunk_by(|a, b| a.0 == b.0) {
                let what = format!("had no consumer in group {}", group.group);
                let gaps: Vec<_> = same.iter().map(|(_, gaps)| gaps.clone()).collect();
                let Some((entry, _, span)) = worst(Kind::WithoutConsumer, same[0].0, [&what; 2], &gaps) else {
                    continue;
                };
                let entry = Entry { group: Some(group.group.clone()), ..entry };
                // Another member has taken over while that one was still away.
                let has_timed_out = self.faults_during(span).any(|fault| {
                    ["crash-client", "pause-client"].contains(&fault.kind.as_str())
                        && fault.hit.group.as_ref() == Some(&group.group)
                        && fault.from.abs_diff(span.0) < NOTABLE
                        && self.span(fault).1 > span.1
                });
                account.add_time(match self.meanwhile(span, &|_| true, "At that time, ") {
                    none if none.is_empty() => entry,
                    faults => entry.caused_by(&(faults + "."), has_timed_out.then_some(Cure::SessionTimeout)),
                });
            }
        }
    }

    fn brokers_at(&self, at: Duration) -> Vec<BrokerState> {
        let (mut counts, instant) = (LeanMap::<NodeId, [u64; 2]>::new(), (at, at + Duration::from_nanos(1)));
        for (id, states) in self.partitions.iter().filter(|(id, _)| self.timeline.is_user_topic(**id)) {
            let Some((_, state)) = self.states_during(*id, instant).next() else { continue };
            let works =
                state.leader.is_some_and(|leader| self.away(leader, Conditions::CLIENTS, instant).next().is_none());
            let last = states.iter().rev().filter(|(span, _)| span.0 <= at).find_map(|(_, state)| state.leader);
            for node in &state.replicas {
                counts.entry(*node).or_default()[usize::from(!works)] += u64::from(Some(*node) == last);
            }
        }
        let state = |(node, [leads, offline]): (NodeId, [u64; 2])| BrokerState {
            name: self.timeline.node_name(node),
            rack: self.facts.racks.get(&node).cloned(),
            leads,
            offline,
        };
        counts.into_iter().map(state).collect()
    }
}
