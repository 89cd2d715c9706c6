//! How far consumers were behind the end of the log. This is a measure, not a check: no guarantee limits it.

use crate::evidence::history::{History, OpKind, Outcome, SessionId, SimTime};
use broker_types::lean::LeanSort;
use broker_types::{Offset, TopicIdPartition};
use std::collections::{BTreeMap, BTreeSet};

/// The poll that was the furthest behind: the longest time after its next record was known to exist.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RealtimeLag {
    pub partition: TopicIdPartition,
    /// The session that polled.
    pub session: SessionId,
    /// The next offset to read.
    pub offset: Offset,
    /// When a record at or after that offset was first known to exist: it was acknowledged, or a poll returned a higher
    /// high watermark.
    pub known: SimTime,
    /// When the poll was sent.
    pub polled: SimTime,
}

impl RealtimeLag {
    /// The lag in nanoseconds.
    #[must_use]
    pub fn ns(&self) -> u64 {
        self.polled.0.saturating_sub(self.known.0)
    }
}

/// Returns the largest lag in a history; `None` if no poll was behind. Final reads and the first poll after a seek do
/// not count. A reader without a group chooses where it starts, so it is behind only from its last seek on.
#[must_use]
pub fn realtime_lag(history: &History) -> Option<RealtimeLag> {
    // By partition: when which end of the log was known.
    let mut known: BTreeMap<TopicIdPartition, Vec<(SimTime, Offset)>> = BTreeMap::new();
    let (mut polls, mut members, mut seeks) = (Vec::new(), BTreeSet::new(), BTreeMap::new());
    for op in history.ops.iter().filter(|op| op.outcome == Outcome::Ok) {
        let Some(returned) = op.returned else { continue };
        match &op.kind {
            OpKind::Send(send) => {
                if let Some(offset) = send.offset {
                    known.entry(send.partition).or_default().push((returned, Offset(offset.0.saturating_add(1))));
                }
            }
            OpKind::Poll(poll) => {
                if let Some(end) = poll.high_watermark {
                    known.entry(poll.partition).or_default().push((returned, end));
                }
                if poll.after_seek && !members.contains(&op.session) {
                    seeks.insert((op.session, poll.partition), op.invoked);
                }
                if !poll.is_final && !poll.after_seek {
                    let sought = seeks.get(&(op.session, poll.partition)).copied().unwrap_or_default();
                    polls.push((op.invoked, op.session, poll.partition, poll.position, sought));
                }
            }
            OpKind::Assign(_) => _ = members.insert(op.session),
            _ => {}
        }
    }
    for ends in known.values_mut() {
        ends.lean_sort();
        let mut furthest = Offset(i64::MIN);
        ends.retain(|(_, end)| {
            let is_further = *end > furthest;
            furthest = furthest.max(*end);
            is_further
        });
    }
    let lags = polls.into_iter().filter_map(|(polled, session, partition, offset, sought)| {
        let ends = known.get(&partition)?;
        let known = ends.get(ends.partition_point(|(_, end)| *end <= offset))?.0.max(sought);
        (known < polled).then_some(RealtimeLag { partition, session, offset, known, polled })
    });
    lags.max_by_key(|lag| (lag.ns(), std::cmp::Reverse((lag.polled, lag.session))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::history::{Acks, Isolation, Op, OpId, OpKind, Poll};
    use crate::tests::reference::{partition, sent};
    use broker_types::NodeId;

    fn op(session: u32, (invoked, returned): (u64, u64), kind: OpKind) -> Op {
        let (invoked, returned) = (SimTime(invoked), Some(SimTime(returned)));
        Op { id: OpId(invoked.0), session: SessionId(session), invoked, returned, outcome: Outcome::Ok, kind }
    }

    fn acked(offset: i64, at: u64) -> Op {
        let send = crate::evidence::history::Send {
            acks: Acks::All,
            offset: Some(Offset(offset)),
            ..sent(0, crate::evidence::history::ValueId(offset as u64))
        };
        op(1, (at - 1, at), OpKind::Send(send))
    }

    fn poll(position: i64) -> Poll {
        Poll {
            partition: partition(0),
            position: Offset(position),
            next_position: Offset(position),
            records: Vec::new(),
            high_watermark: None,
            last_stable: None,
            log_start: None,
            leader_epoch: None,
            broker: NodeId(1),
            isolation: Isolation::ReadUncommitted,
            is_final: false,
            after_seek: false,
            is_from_follower: false,
        }
    }

    fn polls(session: u32, position: i64, at: u64) -> Op {
        op(session, (at, at + 1), OpKind::Poll(poll(position)))
    }

    #[test]
    fn the_lag_is_the_longest_time_between_a_record_and_the_poll_for_it() {
        // Offset 2 was acknowledged before offset 1: then offset 1 is known to exist.
        let ops = vec![acked(0, 10), acked(2, 20), acked(1, 90), polls(5, 0, 40), polls(6, 1, 60), polls(5, 2, 55)];
        let history = History { ops };
        let lag = realtime_lag(&history).expect("three polls were behind");
        let judged = crate::judge_text(&crate::write_history(&history), &crate::Options::default());
        assert_eq!(judged.expect("it was just written").lag, Some(lag));
        assert_eq!(
            (lag.session, lag.offset, lag.known, lag.polled),
            (SessionId(6), Offset(1), SimTime(20), SimTime(60))
        );
        assert_eq!(lag.ns(), 40);
    }

    #[test]
    fn a_high_watermark_shows_that_the_records_below_it_exist() {
        let mut answered = poll(0);
        answered.high_watermark = Some(Offset(3));
        let ops = vec![op(5, (9, 10), OpKind::Poll(answered)), polls(6, 2, 30), polls(7, 3, 99)];
        let lag = realtime_lag(&History { ops }).expect("offset 2 was known to exist");
        assert_eq!((lag.session, lag.ns()), (SessionId(6), 20));
    }

    #[test]
    fn a_reader_that_starts_late_is_behind_only_from_then_on() {
        let begins = op(5, (90, 91), OpKind::Poll(Poll { after_seek: true, ..poll(0) }));
        let ops = vec![acked(1, 10), begins, polls(5, 1, 95)];
        assert_eq!(realtime_lag(&History { ops }).unwrap().ns(), 5);
    }

    #[test]
    fn polls_in_time_first_polls_and_final_reads_have_no_lag() {
        let (mut begins, mut ends) = (poll(0), poll(0));
        (begins.after_seek, ends.is_final) = (true, true);
        let mut ops = vec![acked(0, 10), polls(5, 0, 10), polls(5, 1, 90)];
        ops.extend([op(6, (50, 51), OpKind::Poll(begins)), op(7, (60, 61), OpKind::Poll(ends))]);
        assert_eq!(realtime_lag(&History { ops }), None);
    }
}
