//! One log: the batches of the tree that are on one path, and the transactions that they form.

use super::log_model::Runs;
use super::tree::{Batch, Kind, Tree};
use broker_types::{LeaderEpoch, Offset, ProducerId};

#[derive(Clone, Copy)]
pub(crate) struct Log<'a> {
    pub(crate) tree: &'a Tree,
    pub(crate) path: &'a Runs,
}

/// The records of one producer between two of its markers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Span {
    pub(crate) producer: ProducerId,
    pub(crate) first: Offset,
    pub(crate) end: End,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum End {
    Open,
    /// `commits` is `None` if the decision was not reported.
    Marker {
        at: Offset,
        commits: Option<bool>,
    },
    /// The batches from this offset on are unknown. The marker may be among them.
    Unknown(Offset),
}

impl End {
    pub(crate) fn is_below(self, offset: Offset) -> bool {
        matches!(self, End::Marker { at, .. } | End::Unknown(at) if at < offset)
    }
}

impl<'a> Log<'a> {
    /// The batch with `offset`, also if it was deleted or compacted.
    pub(crate) fn batch_at(self, offset: Offset) -> Option<(LeaderEpoch, &'a Batch)> {
        let epoch = self.path.written_in(offset)?;
        Some((epoch, self.tree.batches(epoch, offset..offset + 1).first()?))
    }

    /// The first offsets of a producer's batches in `from..to`, ascending.
    fn of(self, producer: ProducerId, from: Offset, to: Offset) -> impl DoubleEndedIterator<Item = (Offset, Kind)> {
        self.path.parts().flat_map(move |(epoch, offsets)| {
            let own = epoch.map(|epoch| self.tree.of(producer, epoch, offsets.start.max(from)..offsets.end.min(to)));
            own.unwrap_or_default().iter().map(|place| (place.base, place.kind))
        })
    }

    /// The last batch of a producer.
    pub(crate) fn last_of(self, producer: ProducerId) -> Option<(LeaderEpoch, &'a Batch)> {
        self.batch_at(self.of(producer, Offset::ZERO, self.path.end()).next_back()?.0)
    }

    /// The last marker of a producer below `offset`.
    pub(crate) fn marker_before(self, producer: ProducerId, offset: Offset) -> Option<Offset> {
        self.of(producer, Offset::ZERO, offset).rfind(|(_, kind)| kind.is_marker()).map(|(at, _)| at)
    }

    /// The transaction of `producer` that begins below `offset`, and has no known marker below it.
    pub(crate) fn transaction_at(self, producer: ProducerId, offset: Offset) -> Option<Span> {
        let earlier = self.of(producer, Offset::ZERO, offset).rev().take_while(|(_, kind)| !kind.is_marker());
        let mut data = earlier.filter(|(_, kind)| *kind == Kind::Transactional).map(|(at, _)| at);
        let last = data.next()?;
        let first = data.take_while(|at| self.path.first_unknown(*at, last).is_none()).last().unwrap_or(last);
        let marker = self.of(producer, offset, self.path.end()).find_map(|(at, kind)| match kind {
            Kind::Marker { commits } => Some((at, End::Marker { at, commits })),
            _ => None,
        });
        let (until, end) = marker.unwrap_or((self.path.end(), End::Open));
        Some(Span { producer, first, end: self.path.first_unknown(last, until).map_or(end, End::Unknown) })
    }

    /// All such transactions.
    pub(crate) fn transactions_at(self, offset: Offset) -> impl Iterator<Item = Span> {
        self.tree.transactional_producers().filter_map(move |producer| self.transaction_at(producer, offset))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::history::SimTime;
    use broker_types::observation::Appended;
    use broker_types::{ProducerEpoch, ProducerStamp, ReplicaRole, TopicIdPartition};

    const PRODUCER: ProducerId = ProducerId(7);

    /// Epoch 0 has data at offsets 0 and 1, and commits at 2. Epoch 1 has data at 2, and aborts at 3.
    fn tree() -> Tree {
        let mut tree = Tree::default();
        for (epoch, base, commits) in
            [(0, 0, None), (0, 1, None), (0, 2, Some(true)), (1, 2, None), (1, 3, Some(false))]
        {
            let (leader_epoch, base) = (LeaderEpoch(epoch), Offset(base));
            let batch = Appended {
                partition: TopicIdPartition::METADATA,
                base,
                last: base,
                leader_epoch,
                size: 1,
                crc: 0,
                producer: Some(ProducerStamp { id: PRODUCER, epoch: ProducerEpoch(0), base_sequence: None }),
                is_transactional: true,
                is_control: commits.is_some(),
                role: ReplicaRole::Leader,
            };
            tree.add(&batch, Some(SimTime(1)), &mut 0);
            commits.into_iter().for_each(|commits| tree.decided(PRODUCER, leader_epoch, base, commits));
        }
        tree
    }

    #[test]
    fn a_transaction_ends_with_the_marker_on_its_own_path() {
        let tree = tree();
        let end = |ends: &[(i64, Option<i32>)]| {
            let mut path = Runs::default();
            ends.iter().for_each(|(end, epoch)| path.extend(Offset(*end), epoch.map(LeaderEpoch)));
            let span = Log { tree: &tree, path: &path }.transaction_at(PRODUCER, Offset(2)).unwrap();
            assert_eq!(span.first, Offset(0));
            span.end
        };
        assert_eq!(end(&[(3, Some(0))]), End::Marker { at: Offset(2), commits: Some(true) });
        assert_eq!(end(&[(2, Some(0)), (4, Some(1))]), End::Marker { at: Offset(3), commits: Some(false) });
        assert_eq!(end(&[(2, Some(0)), (3, Some(1))]), End::Open);
        assert_eq!(end(&[(2, Some(0)), (3, None), (4, Some(1))]), End::Unknown(Offset(2)));
    }
}
