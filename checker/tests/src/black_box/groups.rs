//! Mutations of groups, and of their transactions.

use super::super::reference::partition;
use super::{Mutation, drop_from_final_reads, exchange, poll, read_values, send};
use broker_types::{Offset, TopicIdPartition};
use checker::*;
use std::collections::BTreeSet;

fn assign(op: &Op) -> Option<&Assign> {
    if let OpKind::Assign(assign) = &op.kind { Some(assign) } else { None }
}

fn commit(op: &Op) -> Option<&CommitOffsets> {
    if let OpKind::CommitOffsets(commit) = &op.kind { Some(commit) } else { None }
}

fn covers(commit: &CommitOffsets, partition: TopicIdPartition) -> Option<Offset> {
    commit.offsets.iter().find(|(of, _)| *of == partition).map(|(_, offset)| *offset)
}

/// Acknowledged outputs that are in the log at the end, in the order of their sends.
fn outputs(history: &History) -> Vec<(SessionId, Send)> {
    let read = read_values(history, true);
    let sends = history.ops.iter().filter_map(|op| Some((op.session, send(op)?.clone())));
    sends.filter(|(_, send)| send.source.is_some() && read.contains(&send.value)).collect()
}

/// Whether the client knows that the transaction of `output` committed, with the offset of the input.
fn has_known_commit(history: &History, session: SessionId, output: &Send) -> bool {
    let Some((input, offset)) = output.source.as_deref().copied() else { return false };
    let own = history.ops.iter().filter(|op| op.session == session);
    let mut later = own.skip_while(|op| send(op).is_none_or(|send| send.value != output.value));
    let mut has_offset = false;
    let end = later.find(|op| {
        if let OpKind::CommitOffsets(commit) = &op.kind {
            has_offset |= op.outcome == Outcome::Ok && covers(commit, input).is_some_and(|next| next > offset);
        }
        matches!(op.kind, OpKind::EndTransaction(_))
    });
    has_offset && end.is_some_and(|end| end.outcome == Outcome::Ok)
}

/// Two outputs of one session with the same input partition and the same output partition.
fn neighbours(history: &History) -> Option<(Send, Send)> {
    let outputs = outputs(history);
    outputs.iter().enumerate().find_map(|(at, (session, first))| {
        let from = |send: &Send| send.source.as_ref().map(|source| source.0);
        let fits = |(other, second): &&(SessionId, Send)| {
            other == session && second.partition == first.partition && from(second) == from(first)
        };
        outputs[at + 1..].iter().find(fits).map(|(_, second)| (first.clone(), second.clone()))
    })
}

/// The last fetch of a group's offsets that returned one, and its partition.
fn standing<'a>(history: &'a History, group: &str) -> Option<(usize, TopicIdPartition, Offset, &'a FetchOffsets)> {
    history.ops.iter().enumerate().rev().find_map(|(at, op)| match &op.kind {
        OpKind::FetchOffsets(fetch) if fetch.group == group => {
            let reported = fetch.offsets.iter().find_map(|(of, offset)| Some((*of, (*offset)?)));
            reported.map(|(of, offset)| (at, of, offset, fetch))
        }
        _ => None,
    })
}

/// A rejected commit of a session that missed a rebalance: another session had got its partition in a later generation,
/// and, with `polled`, had also polled it.
fn left_behind(history: &History, protocol: GroupProtocol, polled: bool) -> Option<usize> {
    let ops = &history.ops;
    (0..ops.len()).find(|at| {
        let op = &ops[*at];
        let Some(commit) = commit(op).filter(|_| op.outcome == Outcome::Fail) else { return false };
        let is_winner = |other: &Op, reported: &Assign| {
            other.session != op.session
                && reported.group == commit.group
                && reported.protocol == protocol
                && Some(reported.generation) > commit.generation
                && reported.partitions.iter().any(|of| covers(commit, *of).is_some())
        };
        (0..*at).any(|won| {
            let Some(reported) = assign(&ops[won]).filter(|reported| is_winner(&ops[won], reported)) else {
                return false;
            };
            let given = |of: TopicIdPartition| reported.partitions.contains(&of) && covers(commit, of).is_some();
            let read = |later: &Op| {
                let is_before = later.returned.is_some_and(|returned| returned < op.invoked);
                let of = if let OpKind::Poll(poll) = &later.kind { Some(poll.partition) } else { None };
                later.session == ops[won].session && is_before && of.is_some_and(given)
            };
            !polled || ops[won..*at].iter().any(read)
        })
    })
}

pub(super) const MUTATIONS: &[(&str, &str, Mutation)] = &[
    ("group-delivery", "no member of a group received a record below its offset", |history| {
        let Some((_, partition, end, _)) = standing(history, "group-0") else { return false };
        let members: BTreeSet<SessionId> = history
            .ops
            .iter()
            .filter(|op| assign(op).is_some_and(|assign| assign.group == "group-0"))
            .map(|op| op.session)
            .collect();
        let durable = super::durable(history);
        let Some(lost) =
            durable.iter().find(|send| send.partition == partition && send.offset.is_some_and(|at| at < end))
        else {
            return false;
        };
        let mut dropped = false;
        let polls = history.ops.iter_mut().filter(|op| members.contains(&op.session)).filter_map(poll);
        for poll in polls {
            let before = poll.records.len();
            poll.records.retain(|read| read.value != Some(lost.value));
            dropped |= poll.records.len() < before;
        }
        dropped
    }),
    ("double-ownership", "two members own a partition in the same generation", |history| {
        let ops = &history.ops;
        let reported: Vec<(usize, &Assign)> =
            ops.iter().enumerate().filter_map(|(at, op)| Some((at, assign(op)?))).collect();
        let pair = reported.iter().find_map(|(first, before)| {
            let alive = |from: usize| ops[from..].iter().any(|op| op.session == ops[*first].session);
            let fits = |(second, after): &&(usize, &Assign)| {
                second > first
                    && ops[*second].session != ops[*first].session
                    && (&after.group, after.generation) == (&before.group, before.generation)
                    && alive(second + 1)
            };
            let is_classic = before.protocol == GroupProtocol::Classic && !before.partitions.is_empty();
            let second = reported.iter().filter(|_| is_classic).find(fits)?;
            Some((second.0, before.partitions[0]))
        });
        let Some((second, partition)) = pair else { return false };
        let OpKind::Assign(assign) = &mut history.ops[second].kind else { return false };
        assign.partitions.push(partition);
        true
    }),
    ("double-ownership", "a member with an old generation commits after the new owner has polled", |history| {
        let Some(at) = left_behind(history, GroupProtocol::Classic, true) else { return false };
        history.ops[at].outcome = Outcome::Ok;
        true
    }),
    ("double-ownership", "a fenced member commits after another one got its partition", |history| {
        let Some(at) = left_behind(history, GroupProtocol::Consumer, false) else { return false };
        history.ops[at].outcome = Outcome::Ok;
        true
    }),
    ("stale-commit", "a commit with an old generation succeeds", |history| {
        let Some(at) = left_behind(history, GroupProtocol::Classic, false) else { return false };
        history.ops[at].outcome = Outcome::Ok;
        true
    }),
    ("stale-commit", "a member commits with an epoch from before it got the partition", |history| {
        let ops = &history.ops;
        let found = (0..ops.len()).find(|at| {
            let has_gained = |commit: &CommitOffsets| {
                let own = ops[..*at].iter().filter(|op| op.session == ops[*at].session).filter_map(assign);
                let mut own = own.filter(|reported| reported.group == commit.group).rev();
                let Some(last) = own.next() else { return false };
                let former = own.next().map_or(&[][..], |former| &former.partitions);
                let is_new = |of: &TopicIdPartition| last.partitions.contains(of) && !former.contains(of);
                last.protocol == GroupProtocol::Consumer
                    && Some(last.generation) == commit.generation
                    && commit.offsets.iter().any(|(of, _)| is_new(of))
            };
            ops[*at].outcome == Outcome::Ok && commit(&ops[*at]).is_some_and(has_gained)
        });
        let Some(OpKind::CommitOffsets(commit)) = found.map(|at| &mut history.ops[at].kind) else { return false };
        commit.generation = commit.generation.map(|epoch| epoch - 1);
        true
    }),
    ("stale-commit", "two members commit the same records in transactions", |history| {
        let ops = &history.ops;
        // The session's operations between two assignments.
        let until_assigned = |from: usize| {
            let mine = (from + 1..ops.len()).filter(move |at| ops[*at].session == ops[from].session);
            mine.take_while(|at| assign(&ops[*at]).is_none())
        };
        let is_done = |at: usize| {
            let mut later = (at..ops.len()).filter(|later| ops[*later].session == ops[at].session);
            let end = later.find(|at| matches!(ops[*at].kind, OpKind::EndTransaction(_)));
            end.is_some_and(|at| {
                let op = &ops[at];
                op.outcome == Outcome::Ok && matches!(&op.kind, OpKind::EndTransaction(end) if end.commit)
            })
        };
        let committed = |at: usize, of: TopicIdPartition| {
            let commit = commit(&ops[at]).filter(|_| ops[at].outcome == Outcome::Ok && is_done(at));
            commit.and_then(|commit| covers(commit, of))
        };
        let found = (0..ops.len()).find_map(|given| {
            let reported =
                assign(&ops[given]).filter(|reported| ["group-2", "group-3"].contains(&reported.group.as_str()))?;
            let mut earlier = ops[..given].iter().rev().filter(|op| op.session == ops[given].session);
            let former = earlier.find_map(assign);
            let new =
                reported.partitions.iter().filter(|of| former.is_none_or(|former| !former.partitions.contains(of)));
            new.copied().find_map(|of| {
                let polls = until_assigned(given)
                    .filter_map(|at| if let OpKind::Poll(poll) = &ops[at].kind { Some((at, poll)) } else { None });
                let mut polls = polls.filter(|(_, poll)| poll.partition == of);
                let (at, poll) = polls.next().filter(|(_, poll)| poll.position > Offset(0))?;
                let goes_on = until_assigned(given).any(|at| committed(at, of).is_some_and(|to| to > poll.position));
                let other = (0..given).any(|at| {
                    let same = commit(&ops[at]).is_some_and(|commit| commit.group == reported.group);
                    same && ops[at].session != ops[given].session && committed(at, of) == Some(poll.position)
                });
                (goes_on && other).then_some(at)
            })
        });
        let Some(poll) = found.and_then(|at| poll(&mut history.ops[at])) else { return false };
        poll.position = Offset(poll.position.0 - 1);
        true
    }),
    ("transform-once", "an input has two outputs", |history| {
        let Some((first, second)) = neighbours(history) else { return false };
        let changed = history.ops.iter_mut().find_map(|op| match &mut op.kind {
            OpKind::Send(send) if send.value == second.value => Some(send),
            _ => None,
        });
        changed.is_some_and(|send| {
            send.source.clone_from(&first.source);
            true
        })
    }),
    ("transform-once", "the output of an input is missing", |history| {
        // The input must be in the log.
        let durable = super::durable(history);
        let is_known = |(_, output): &(SessionId, Send)| {
            let at = |send: &Send| Some((send.partition, send.offset?));
            let source = output.source.as_deref().copied();
            durable.iter().any(|send| at(send) == source)
        };
        let is_committed = |(session, output): &(SessionId, Send)| has_known_commit(history, *session, output);
        let output = outputs(history).into_iter().find(|output| is_known(output) && is_committed(output));
        output.is_some_and(|(_, output)| drop_from_final_reads(history, output.value))
    }),
    ("transform-once", "the outputs of two inputs are swapped", |history| {
        neighbours(history).is_some_and(|(first, second)| exchange(history, &first, &second))
    }),
    ("transform-once", "the group's offset is below an input with an output", |history| {
        let outputs = outputs(history);
        let read = |of: TopicIdPartition, sessions: &BTreeSet<SessionId>| {
            outputs.iter().any(|(session, send)| {
                sessions.contains(session) && send.source.as_ref().is_some_and(|source| source.0 == of)
            })
        };
        for group in ["group-2", "group-3"] {
            let members = history.ops.iter().filter(|op| assign(op).is_some_and(|reported| reported.group == group));
            let members: BTreeSet<SessionId> = members.map(|op| op.session).collect();
            let Some((at, ..)) = standing(history, group) else { continue };
            let is_last = !history.ops[at..].iter().any(|op| commit(op).is_some_and(|commit| commit.group == group));
            let OpKind::FetchOffsets(fetch) = &mut history.ops[at].kind else { continue };
            let reported = fetch.offsets.iter_mut().find(|(of, offset)| offset.is_some() && read(*of, &members));
            if let Some((_, offset)) = reported.filter(|_| is_last) {
                *offset = Some(Offset(0));
                return true;
            }
        }
        false
    }),
    ("compacted-last-value", "the cleaner removes the last record of a key", |history| {
        let keyed: Vec<Send> = history
            .ops
            .iter()
            .filter(|op| op.outcome != Outcome::Fail)
            .filter_map(send)
            .filter(|send| send.partition == partition(5))
            .cloned()
            .collect();
        let last = keyed.iter().rev().find(|send| {
            let later = keyed.iter().filter(|other| other.key == send.key && other.value != send.value);
            let is_durable = send.acks == Acks::All && send.idempotent;
            is_durable && later.into_iter().all(|other| other.offset.is_some() && other.offset < send.offset)
        });
        let Some(last) = last.map(|send| send.value) else { return false };
        drop_from_final_reads(history, last)
    }),
    ("conservation", "the balance of an account is one too high", |history| {
        let read = read_values(history, true);
        let mut last = history.ops.iter_mut().rev().filter_map(|op| match &mut op.kind {
            OpKind::Send(send) if send.balance.is_some() && read.contains(&send.value) => Some(send),
            _ => None,
        });
        last.next().is_some_and(|send| {
            send.balance = send.balance.map(|balance| balance + 1);
            true
        })
    }),
    ("lost-offset", "a group fetches an older commit", |history| {
        let Some((at, partition, reported, _)) = standing(history, "group-0") else { return false };
        let commits: Vec<(Outcome, Offset)> = history.ops[..at]
            .iter()
            .filter_map(|op| Some((op.outcome, commit(op)?)))
            .filter(|(outcome, commit)| *outcome != Outcome::Fail && commit.group == "group-0")
            .filter_map(|(outcome, commit)| Some((outcome, covers(commit, partition)?)))
            .collect();
        let Some(last) = commits.iter().rposition(|(outcome, _)| *outcome == Outcome::Ok) else { return false };
        let is_old = |offset: Offset| {
            let same = |(at, (outcome, other)): (usize, &(Outcome, Offset))| {
                *other != offset || (*outcome == Outcome::Ok && at < last)
            };
            offset != reported && commits.iter().enumerate().all(same)
        };
        let Some((_, old)) = commits.iter().find(|(_, offset)| is_old(*offset)) else { return false };
        let OpKind::FetchOffsets(fetch) = &mut history.ops[at].kind else { return false };
        let Some((_, offset)) = fetch.offsets.iter_mut().find(|(of, _)| *of == partition) else { return false };
        *offset = Some(*old);
        true
    }),
];
