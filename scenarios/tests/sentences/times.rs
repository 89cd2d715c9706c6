//! The times of the account, computed again by looking at each moment or each record.

use crate::account::{MS, Topic, returned};
use broker_types::Observation;
use checker::{Isolation, OpKind, Outcome};
use reports::impact::Kind;
use std::collections::{BTreeMap, BTreeSet};

const TICK: u64 = 10 * MS;

/// The ticks that lie between two times.
fn ticks(from: u64, to: u64) -> std::ops::Range<u64> {
    from.div_ceil(TICK)..to / TICK
}

/// The longest row of ticks in any partition.
fn longest(marked: &BTreeSet<(i32, u64)>) -> u64 {
    let all = Vec::from_iter(marked);
    all.chunk_by(|a, b| (a.0, a.1 + 1) == **b).map(|row| row.len() as u64 * TICK).max().unwrap_or(0)
}

pub fn of_topic(topic: &Topic<'_>) {
    without_writes(topic);
    registrations(topic);
    blocked(topic, None);
}

pub fn of_group(topic: &Topic<'_>, group: &str) {
    lag(topic, group);
    without_consumer(topic, group);
    blocked(topic, Some(group));
}

/// It is at least the time with an open send and no acknowledgement. It is longer only by short pauses after failed sends.
fn without_writes(topic: &Topic<'_>) {
    let (mut open, mut recent, mut reached) = (BTreeSet::new(), BTreeSet::new(), BTreeMap::new());
    for (op, send) in &topic.sends {
        let (index, to) = (send.partition.partition, returned(op).min(topic.deleted.unwrap_or(u64::MAX)));
        let pause = if op.outcome == Outcome::Ok { 0 } else { 10_000 * MS };
        // Sends overlap, so each marks only what the earlier ones have not.
        let [open_until, recent_until] = reached.entry(index).or_insert([0, 0]);
        for (set, until, range) in [
            (&mut open, open_until, ticks(op.invoked.0, to)),
            (&mut recent, recent_until, ticks(op.invoked.0, to + pause + 2 * TICK)),
        ] {
            set.extend((range.start.max(*until)..range.end).map(|tick| (index, tick)));
            *until = range.end.max(*until);
        }
    }
    for (op, send) in topic.sends.iter().filter(|(op, _)| op.outcome == Outcome::Ok) {
        for set in [&mut open, &mut recent] {
            set.remove(&(send.partition.partition, returned(op) / TICK));
        }
    }
    for fault in topic.run.faults.iter().filter(|fault| fault.kind.effect() == reports::Effect::PausesClient) {
        let paused = fault.from.as_nanos() as u64 / TICK..=fault.to.map_or(u64::MAX, |to| to.as_nanos() as u64 / TICK);
        open.retain(|(_, tick)| !paused.contains(tick));
    }
    topic.within(Kind::WithoutWrites, None, longest(&open)..=longest(&recent) + 2 * TICK);
}

/// A partition lacks a leader at least while the controller names none, and at most while no send is quickly acknowledged.
fn registrations(topic: &Topic<'_>) {
    let run = topic.run;
    let mut states = BTreeMap::<_, Vec<_>>::new();
    for one in &run.observed {
        if let Observation::PartitionChanged(fact) = &one.fact
            && fact.partition.topic == topic.id
        {
            states.entry(fact.partition).or_default().push((one.at.as_nanos() as u64, fact));
        }
    }
    let end = topic.deleted.unwrap_or(run.history.ops.iter().map(returned).max().unwrap_or(0));

    let [mut leaderless, mut disturbed, mut short] = [const { BTreeSet::new() }; 3];
    for (id, states) in states.iter().filter(|_| !run.faults.is_empty()) {
        let state_at =
            |now| states.iter().filter(|(at, _)| *at <= now).max_by_key(|(_, state)| state.partition_epoch).unwrap().1;
        let is_short = |now| {
            let state = state_at(now);
            let former = run.former_min_isr.iter().find(|(until, of, _)| of == id && now < until.as_nanos() as u64);
            let minimum = former.map_or(run.context.rules(*id).min_isr, |former| former.2) as usize;
            state.leader.is_some() && state.isr.len() < minimum.min(state.replicas.len())
        };
        for tick in ticks(states[0].0, end) {
            let (now, key) = (tick * TICK, (id.partition, tick));
            let state = state_at(now);
            let process =
                run.processes.iter().rfind(|one| Some(one.node) == state.leader && one.at.as_nanos() as u64 <= now);

            leaderless.extend((state.leader.is_none() || process.is_some_and(|one| !one.is_running)).then_some(key));
            // The ISR can grow and shrink again between two ticks.
            let mut changes = states.iter().map(|(at, _)| *at).filter(|at| (now..now + TICK).contains(at));
            short.extend((is_short(now) && changes.all(is_short)).then_some(key));
            disturbed.insert(key);
        }
    }
    for (op, send) in topic.sends.iter().filter(|(op, send)| {
        send.offset.is_some() && send.acks == checker::Acks::All && returned(op) - op.invoked.0 < 5 * TICK
    }) {
        disturbed.remove(&(send.partition.partition, op.invoked.0 / TICK));
    }
    // A leader that has not heard of its end can still work.
    for (op, send) in topic.sends.iter().filter(|(_, send)| send.offset.is_some()) {
        let keys = |from, to| (from..=to).rev().map(|tick| (send.partition.partition, tick));
        if keys(op.invoked.0 / TICK, returned(op) / TICK).any(|key| leaderless.contains(&key))
            && returned(op) - op.invoked.0 < 100 * TICK
        {
            // If no new leader was there to answer, the old one has worked until the answer.
            let is_from_old_leader = leaderless.contains(&(send.partition.partition, returned(op) / TICK));
            let until = if is_from_old_leader { returned(op) } else { op.invoked.0 };
            let _ = keys(0, until / TICK).all(|key| leaderless.remove(&key));
        }
    }
    if !run.faults.is_empty() {
        topic.within(
            Kind::WithoutLeader,
            None,
            longest(&leaderless).saturating_sub(2 * TICK)..=longest(&disturbed) + 10 * TICK,
        );
        topic.within(Kind::BelowMinIsr, None, longest(&short).saturating_sub(2 * TICK)..=longest(&short) + 2 * TICK);
    }
}

/// Replays acknowledgements and commits in order of time, with the set of waiting records.
fn lag(topic: &Topic<'_>, group: &str) {
    let joined = topic.run.history.ops.iter().find(|op| {
        matches!(&op.kind, OpKind::Assign(assign) if assign.group == group && assign.partitions.iter().any(|id| id.topic == topic.id))
    });
    let Some(since) = joined.map(returned) else { return };
    let offsets: BTreeMap<_, _> =
        topic.polls.iter().flat_map(|(_, poll)| &poll.records).map(|read| (read.value, read.offset)).collect();
    let acknowledged = topic.sends.iter().filter(|(op, _)| op.outcome == Outcome::Ok && returned(op) >= since);
    // A lost record does not wait: at the end, its offset has another record, or lies beyond the log.
    let finals = || {
        topic.run.history.ops.iter().filter_map(|op| match &op.kind {
            OpKind::Poll(poll) if poll.is_final => Some(poll),
            _ => None,
        })
    };
    let ends: BTreeMap<_, _> = finals().map(|poll| (poll.partition, poll.high_watermark)).collect();
    let kept =
        finals().flat_map(|poll| poll.records.iter().map(|read| ((poll.partition, Some(read.offset)), read.value)));
    let kept: BTreeMap<_, _> = kept.collect();
    let acknowledged = acknowledged.filter(|(_, send)| {
        kept.get(&(send.partition, send.offset)).is_none_or(|value| *value == Some(send.value))
            && ends.get(&send.partition).is_none_or(|end| send.offset < *end)
    });
    let written = acknowledged.filter_map(|(op, send)| {
        Some((returned(op), true, send.partition, send.offset.or(offsets.get(&Some(send.value)).copied())?))
    });
    let ops = &topic.run.history.ops;
    let mut read = Vec::new();
    let mut transactional = BTreeSet::new();
    for (index, op) in ops.iter().enumerate().filter(|(_, op)| op.outcome == Outcome::Ok) {
        transactional.extend((op.kind == OpKind::Begin).then_some(op.session));
        let OpKind::CommitOffsets(commit) = &op.kind else { continue };
        let effect = match transactional.contains(&op.session) {
            false => Some(op),
            true => ops[index..]
                .iter()
                .find(|end| end.session == op.session && matches!(end.kind, OpKind::EndTransaction(_))),
        };
        let effect = effect.filter(|end| {
            end.outcome == Outcome::Ok && !matches!(&end.kind, OpKind::EndTransaction(end) if !end.commit)
        });
        if let Some(at) = effect.filter(|_| commit.group == group).map(returned) {
            read.extend(commit.offsets.iter().map(|(partition, offset)| (at, false, *partition, *offset)));
        }
    }
    let mut events: Vec<_> = written.chain(read).filter(|(at, ..)| *at < topic.end).collect();
    events.sort_unstable();

    let (mut waiting, mut positions, mut most, mut longest) = (Vec::new(), BTreeMap::new(), 0, 0);
    for (now, is_write, partition, offset) in events {
        let position = positions.entry(partition).or_default();
        if is_write {
            waiting.extend((offset >= *position).then_some((now, partition, offset)));
        } else if offset > *position {
            *position = offset;
            let passed = waiting.extract_if(.., |(_, of, record)| *of == partition && *record < offset);
            longest = passed.fold(longest, |longest, (at, ..)| longest.max(now - at));
        }
        most = most.max(waiting.len() as u64);
    }
    topic.equals(Kind::Lag, Some(group), most);
    let longest = waiting.first().map_or(longest, |(at, ..)| longest.max(topic.end - at));
    assert_eq!(
        topic.entry(Kind::Lag, Some(group)).map_or(0, |entry| entry.longest().as_nanos() as u64),
        longest,
        "{group}"
    );
}

/// It is at least the time between a revocation by the last owner and the next assignment, and at most a time without a poll.
fn without_consumer(topic: &Topic<'_>, group: &str) {
    let (mut owners, mut freed, mut signs) = (BTreeMap::<_, BTreeSet<_>>::new(), BTreeMap::new(), BTreeMap::new());
    let (mut least, mut most, mut stopped) = (0, 0, Vec::new());
    for op in topic.run.history.ops.iter().filter(|op| topic.members.get(&op.session) == Some(&group)) {
        match &op.kind {
            OpKind::Assign(assign) => {
                for id in assign.partitions.iter().filter(|id| id.topic == topic.id) {
                    owners.entry(*id).or_default().insert(op.session);
                    least = freed.remove(id).map_or(least, |at| least.max(returned(op) - at));
                    most = signs
                        .insert(*id, (op.session, returned(op)))
                        .map_or(most, |(_, at)| most.max(returned(op) - at));
                }
            }
            OpKind::Revoke(revoke) => {
                let is_free =
                    |id: &&_| owners.get_mut(*id).is_some_and(|all| all.remove(&op.session) && all.is_empty());
                freed.extend(revoke.partitions.iter().filter(is_free).map(|id| (*id, returned(op))));
            }
            OpKind::Poll(poll)
                if let Some((owner, at)) = signs.get_mut(&poll.partition)
                    && *owner == op.session =>
            {
                most = most.max(returned(op).saturating_sub(*at));
                // A member that wakes up still gets what it had fetched.
                if !stopped.contains(owner) {
                    *at = op.invoked.0;
                }
            }
            OpKind::Stop => stopped.push(op.session),
            _ => {}
        }
    }
    let until_end = |at: u64| topic.end.saturating_sub(at);
    let least = freed.into_values().map(until_end).fold(least, u64::max);
    topic.within(
        Kind::WithoutConsumer,
        Some(group),
        least..=signs.into_values().map(|(_, at)| until_end(at)).fold(most, u64::max),
    );
}

/// It is at least the time between two polls that stood at one transaction, and at most the time until a poll went past it.
fn blocked(topic: &Topic<'_>, group: Option<&str>) {
    let mut places = BTreeMap::<_, Vec<_>>::new();
    for (op, poll) in topic.polls_of(group).into_iter().filter(|(_, poll)| poll.isolation == Isolation::ReadCommitted) {
        if Some(poll.next_position) == poll.last_stable && poll.last_stable < poll.high_watermark {
            places.entry((poll.partition, poll.last_stable)).or_default().push(op);
        }
    }
    let (mut least, mut most) = (0, 0);
    for ((partition, stable), ops) in places {
        let (first, last) = (ops[0], returned(ops[ops.len() - 1]));
        let mut later = topic.polls[topic.polls.partition_point(|(op, _)| op.id < first.id)..].iter();
        let passed = later.find(|(_, poll)| poll.partition == partition && poll.last_stable > stable);
        least = least.max(last - returned(first));
        most = most.max(passed.map_or(topic.end, |(op, _)| returned(op)).max(last) - first.invoked.0);
    }
    topic.within(Kind::BlockedReaders, group, least..=most);
}
