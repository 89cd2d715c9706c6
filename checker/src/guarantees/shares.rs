//! What a share group has done with one partition, across all its leaders: settled records stay settled, and none is skipped.

use crate::invariants::shares::records::is_aborted;
use crate::invariants::stability::last_stable_between;
use crate::log_history::partition::Partition;
use crate::{ShareDuty, SimTime};
use broker_types::{LeaderEpoch, Offset};
use rangemap::{RangeMap, RangeSet};
use std::ops::Range;

#[derive(Clone, Debug, Default)]
pub(crate) struct Consumption {
    /// The start of the first leader. Without reports of leaders, the lowest offset that a member got.
    pub(crate) first_start: Option<Offset>,
    /// Accepted, rejected, or delivered up to the limit, whether or not that was stored.
    pub(crate) dealt_with: RangeSet<Offset>,
    /// When an accept or a reject succeeded, and the epoch of that leader.
    settled: RangeMap<Offset, (SimTime, LeaderEpoch)>,
    /// The last delivery count that a member saw.
    pub(crate) counts: RangeMap<Offset, i16>,
    /// The leader epoch of the record that a member last got at an offset. After a loss, the log can have another one there.
    pub(crate) epochs: RangeMap<Offset, LeaderEpoch>,
    /// Fetches without a response. Each may have spent one delivery.
    pub(crate) unanswered: i64,
    /// The cases of `share-settled`, with the evidence of those that failed. The end of the run shows whether a loss reaches them.
    pub(crate) deliveries: Vec<(SimTime, Option<checker_histories::Proof>)>,
}

impl Consumption {
    pub(crate) fn settle(&mut self, offsets: &Range<Offset>, at: SimTime, epoch: LeaderEpoch) {
        let new: Vec<_> = self.settled.gaps(offsets).collect();
        self.settled.extend(new.into_iter().map(|offsets| (offsets, (at, epoch))));
    }

    pub(crate) fn first_settled(&self) -> Option<Offset> {
        self.settled.iter().next().map(|(offsets, _)| offsets.start)
    }

    /// An offset that was settled before a fetch was sent to the leader of `epoch`, and when.
    pub(crate) fn settled_before(
        &self,
        offsets: &Range<Offset>,
        sent: SimTime,
        epoch: LeaderEpoch,
    ) -> Option<(Offset, SimTime)> {
        let (within, (at, _)) = self.settled.overlapping(offsets).find(|(_, (at, by))| *at < sent && *by <= epoch)?;
        Some((within.start.max(offsets.start), *at))
    }

    /// The records that the group still has to get. `None` if its start or the leader is unknown.
    pub(crate) fn missing(&self, lineage: &Partition, duty: ShareDuty) -> Option<Vec<Offset>> {
        let leaders = lineage.replicas.iter().filter(|replica| replica.past.bounds.latest().leads_from.is_some());
        let leader =
            leaders.max_by_key(|replica| replica.past.bounds.latest().epoch).filter(|_| !lineage.tree.is_full)?;
        let (log, bounds) = (lineage.log(&leader.log), leader.past.bounds.latest());
        let first = if duty.starts_at_beginning { Offset::ZERO } else { self.first_start? };
        let start = lineage
            .replicas
            .iter()
            .flat_map(|replica| &replica.past.starts)
            .map(|(_, start)| *start)
            .fold(first, Offset::max);
        let end = match duty.read_committed {
            true => last_stable_between(log, leader.horizons, bounds.log_start, bounds.high_watermark).0,
            false => bounds.high_watermark,
        };
        let is_due = |offset: &Offset| {
            log.batch_at(*offset).is_some_and(|(_, batch)| !batch.kind.is_marker())
                && !lineage.was_removed(*offset)
                && (!duty.read_committed || is_aborted(log, *offset) == Some(false))
                && self.counts.get(offset) < Some(&duty.delivery_limit)
        };
        let is_replaced = |offset: &Offset| {
            self.epochs.get(offset).is_some_and(|got| log.batch_at(*offset).is_some_and(|(epoch, _)| epoch != *got))
        };
        let open =
            (start.0..end.0).map(Offset).filter(|offset| !self.dealt_with.contains(offset) || is_replaced(offset));
        Some(open.filter(is_due).collect())
    }
}
