//! Equal polls without records. A consumer of hundreds of idle partitions makes a million of them in a minute.

use broker_types::TopicIdPartition;
use broker_types::lean::LeanMap;
use checker::{Op, OpId, OpKind, Outcome, Poll, SessionId, SimTime};

/// How long one poll can stand for all that follow it.
const LIMIT_NS: u64 = 1_000_000_000;

/// What a consumer got last from one partition.
struct Last {
    /// When the last poll in the history was invoked.
    recorded: SimTime,
    poll: Poll,
    /// The last poll equal to it, and how many operations the history had then.
    repeat: Option<(usize, [SimTime; 2])>,
}

/// The polls that the history does not have yet.
#[derive(Default)]
pub(super) struct Repeated {
    last: LeanMap<(SessionId, TopicIdPartition), Last>,
    /// The last one of each row of equal polls, and how many operations the history had then.
    ends: Vec<(usize, Op)>,
}

impl Repeated {
    /// Returns whether this poll belongs into the history at once. `times`: when it was invoked and returned.
    pub(super) fn is_new(&mut self, ops: usize, session: SessionId, times: [SimTime; 2], poll: &Poll) -> bool {
        let key = (session, poll.partition);
        if !poll.records.is_empty() {
            self.end(key);
            return true;
        }
        if let Some(last) = self.last.get_mut(&key)
            && last.poll == *poll
            && times[0].0.saturating_sub(last.recorded.0) < LIMIT_NS
        {
            last.repeat = Some((ops, times));
            return false;
        }
        self.end(key);
        self.last.insert(key, Last { recorded: times[0], poll: poll.clone(), repeat: None });
        true
    }

    fn end(&mut self, key: (SessionId, TopicIdPartition)) {
        if let Some(Last { poll, repeat: Some((ops, [invoked, returned])), .. }) = self.last.remove(&key) {
            let (returned, kind) = (Some(returned), OpKind::Poll(poll));
            let op = Op { id: OpId(0), session: key.0, invoked, returned, outcome: Outcome::Ok, kind };
            self.ends.push((ops, op));
        }
    }

    /// Adds them to the history, where they belong in time, and numbers all operations again.
    pub(super) fn insert_into(mut self, ops: &mut Vec<Op>) {
        while let Some((key, _)) = self.last.first_key_value() {
            self.end(*key);
        }
        // Rows end in any order, and several can belong between the same two operations.
        self.ends.sort_by_key(|(at, end)| (*at, end.returned));
        // The history is large, so this merges in place, from the back. The copies only make room.
        let mut unmoved = ops.len();
        ops.extend(self.ends.iter().map(|(_, end)| end.clone()));
        for (earlier, (at, end)) in self.ends.into_iter().enumerate().rev() {
            (at..unmoved).rev().for_each(|from| ops.swap(from, from + earlier + 1));
            ops[at + earlier] = end;
            unmoved = at;
        }
        for (id, op) in (0..).zip(ops) {
            op.id = OpId(id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Recorder;
    use super::*;
    use broker_types::{NodeId, Offset};
    use checker::Isolation;

    fn poll(high_watermark: i64) -> Poll {
        Poll {
            partition: TopicIdPartition::METADATA,
            position: Offset(3),
            next_position: Offset(3),
            records: Vec::new(),
            high_watermark: Some(Offset(high_watermark)),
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

    #[test]
    fn the_last_polls_of_several_partitions_stay_in_order() {
        let recorder = Recorder::default();
        let session = recorder.session();
        for (at, partition) in (1..).zip([0, 1, 1, 0]) {
            let partition = TopicIdPartition { partition, ..TopicIdPartition::METADATA };
            recorder.polled(session, SimTime(at), SimTime(at), Poll { partition, ..poll(3) });
        }
        assert_eq!(recorder.take().ops.iter().map(|op| op.invoked.0).collect::<Vec<_>>(), [1, 2, 3, 4]);
    }

    #[test]
    fn the_history_has_the_first_and_the_last_of_equal_polls_in_order() {
        let recorder = Recorder::default();
        let (one, two) = (recorder.session(), recorder.session());
        for (session, at, high_watermark) in
            [(one, 1, 3), (one, 2, 3), (two, 3, 3), (one, 4, 3), (two, 5, 4), (one, 6, 4), (one, 7, 4)]
        {
            recorder.polled(session, SimTime(at), SimTime(at), poll(high_watermark));
        }
        recorder.polled(one, SimTime(8 + LIMIT_NS), SimTime(8 + LIMIT_NS), poll(4));
        let ops = recorder.take().ops;
        assert!((0..).zip(&ops).all(|(id, op)| op.id == OpId(id)));
        let times: Vec<u64> = ops.iter().map(|op| op.invoked.0).collect();
        assert_eq!(times, [1, 3, 4, 5, 6, 7, 8 + LIMIT_NS], "only the second one is missing");
    }
}
