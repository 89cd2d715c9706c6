//! How far consumers were behind the end of the log. This is a measure, not a check: no guarantee limits it.

use crate::evidence::history::{History, OpKind, Outcome, SessionId, SimTime};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{Offset, TopicIdPartition};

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
    let mut known: LeanMap<TopicIdPartition, Vec<(SimTime, Offset)>> = LeanMap::new();
    let (mut polls, mut members, mut seeks) = (Vec::new(), LeanSet::new(), LeanMap::new());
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
        ends.sort();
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
