//! The batches of one partition, by leader epoch and offset.

use crate::evidence::end_state::BatchEnd;
use crate::evidence::history::SimTime;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::Appended;
use broker_types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, ProducerStamp};
use std::fmt;
use std::ops::Range;

/// Identifies a batch, and with the CRC its content.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct BatchIdentity {
    pub(crate) leader_epoch: LeaderEpoch,
    /// First offset, inclusive.
    pub(crate) base: Offset,
    /// Last offset, inclusive.
    pub(crate) last: Offset,
    pub(crate) crc: u32,
}

impl BatchIdentity {
    /// Whether the log cleaner can have turned this batch into `other`, if it has got as far as `cleaned`.
    pub(crate) fn may_have_become(self, other: BatchIdentity, cleaned: Offset) -> bool {
        self.last < cleaned && self == BatchIdentity { crc: self.crc, ..other }
    }
}

impl From<&Appended> for BatchIdentity {
    fn from(&Appended { leader_epoch, base, last, crc, .. }: &Appended) -> Self {
        BatchIdentity { leader_epoch, base, last, crc }
    }
}

impl From<&BatchEnd> for BatchIdentity {
    fn from(&BatchEnd { leader_epoch, base, last, crc, .. }: &BatchEnd) -> Self {
        BatchIdentity { leader_epoch, base, last, crc }
    }
}

impl fmt::Display for BatchIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let BatchIdentity { leader_epoch, base, last, crc } = self;
        write!(f, "batch {base}..={last} of leader epoch {leader_epoch} with CRC {crc:08x}")
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    Plain,
    /// Records of a transaction.
    Transactional,
    /// `commits` is `None` until the decision is reported.
    Marker {
        commits: Option<bool>,
    },
}

impl Kind {
    pub(crate) fn is_marker(self) -> bool {
        matches!(self, Kind::Marker { .. })
    }
}

/// A batch without its leader epoch. Negative numbers stand for none, as in Kafka's header, so that it takes 40 bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Batch {
    pub(crate) base: Offset,
    written_ns: i64,
    producer: ProducerId,
    count: u32,
    crc: u32,
    base_sequence: i32,
    producer_epoch: ProducerEpoch,
    pub(crate) kind: Kind,
}

impl Batch {
    fn new(batch: &Appended, written: Option<SimTime>) -> Self {
        Batch {
            base: batch.base,
            written_ns: written.and_then(|at| at.0.try_into().ok()).unwrap_or(-1),
            producer: batch.producer.map_or(ProducerId(-1), |stamp| stamp.id),
            count: u32::try_from(batch.last - batch.base + 1).unwrap_or(u32::MAX),
            crc: batch.crc,
            base_sequence: batch.producer.and_then(|stamp| stamp.base_sequence).unwrap_or(-1),
            producer_epoch: batch.producer.map_or(ProducerEpoch(-1), |stamp| stamp.epoch),
            kind: match (batch.is_transactional, batch.is_control) {
                (false, _) => Kind::Plain,
                (true, false) => Kind::Transactional,
                (true, true) => Kind::Marker { commits: None },
            },
        }
    }

    /// The offset after its last.
    pub(crate) fn end(&self) -> Offset {
        self.base + i64::from(self.count)
    }

    /// When its leader appended it; `None` if the leader failed before it could report that.
    pub(crate) fn written(&self) -> Option<SimTime> {
        self.written_ns.try_into().ok().map(SimTime)
    }

    pub(crate) fn stamp(&self) -> Option<ProducerStamp> {
        let base_sequence = Some(self.base_sequence).filter(|sequence| *sequence >= 0);
        (self.producer.0 >= 0).then_some(ProducerStamp { id: self.producer, epoch: self.producer_epoch, base_sequence })
    }

    pub(crate) fn identity(&self, leader_epoch: LeaderEpoch) -> BatchIdentity {
        BatchIdentity { leader_epoch, base: self.base, last: self.end() + -1, crc: self.crc }
    }
}

/// Where a producer has a batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Place {
    pub(crate) base: Offset,
    epoch: LeaderEpoch,
    pub(crate) kind: Kind,
}

/// Every batch of one partition, as the first replica that reported it has it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tree {
    /// Sorted by epoch; the batches of an epoch by offset, without overlaps.
    epochs: Vec<(LeaderEpoch, Vec<Batch>)>,
    /// The same batches by producer, in the same order.
    producers: LeanMap<ProducerId, Vec<Place>>,
    transactional: LeanSet<ProducerId>,
    /// There were more batches than the judge may remember, and it has forgotten all.
    pub(crate) is_full: bool,
}

/// How a batch compares with the known ones.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Comparison {
    /// No batch of its epoch has any of its offsets.
    New,
    /// It is known.
    Same,
    /// Another batch of its epoch has some of its offsets.
    Differs(BatchIdentity),
}

impl Tree {
    pub(crate) fn full() -> Self {
        Tree { is_full: true, ..Tree::default() }
    }

    /// Compares a batch with the known ones, and adds it if it is new. `hint` is the position after the last batch of
    /// the same replica: a replica usually continues there. Returns `None` if the tree is full.
    pub(crate) fn add(&mut self, batch: &Appended, written: Option<SimTime>, hint: &mut usize) -> Option<Comparison> {
        if self.is_full {
            return None;
        }
        let (epoch, identity) = (batch.leader_epoch, BatchIdentity::from(batch));
        let index = self.epochs.binary_search_by_key(&epoch, |(epoch, _)| *epoch).unwrap_or_else(|index| {
            self.epochs.insert(index, (epoch, Vec::new()));
            index
        });
        let known = &mut self.epochs[index].1;
        let position = match known.get(*hint) {
            Some(expected) if expected.base == batch.base => *hint,
            _ if known.last().is_none_or(|newest| newest.end() <= batch.base) => known.len(),
            _ => known.partition_point(|other| other.end() <= batch.base),
        };
        *hint = position + 1;
        let comparison = compare(known.get(position), identity);
        if comparison == Comparison::New {
            let new = Batch::new(batch, written);
            known.insert(position, new);
            if let Some(ProducerStamp { id, .. }) = batch.producer {
                let places = self.producers.entry(id).or_default();
                let after = places.iter().rposition(|other| (other.epoch, other.base) < (epoch, new.base));
                places.insert(after.map_or(0, |index| index + 1), Place { base: new.base, epoch, kind: new.kind });
                self.transactional.extend(batch.is_transactional.then_some(id));
            }
        }
        Some(comparison)
    }

    /// Compares a batch with the known ones.
    pub(crate) fn compare(&self, batch: BatchIdentity) -> Comparison {
        compare(self.batches(batch.leader_epoch, batch.base..batch.last + 1).first(), batch)
    }

    /// The batches of an epoch that have any of these offsets.
    pub(crate) fn batches(&self, epoch: LeaderEpoch, offsets: Range<Offset>) -> &[Batch] {
        let Ok(index) = self.epochs.binary_search_by_key(&epoch, |(epoch, _)| *epoch) else { return &[] };
        let known = &self.epochs[index].1;
        let rest = &known[known.partition_point(|batch| batch.end() <= offsets.start)..];
        &rest[..rest.partition_point(|batch| batch.base < offsets.end)]
    }

    /// All batches, by epoch and offset.
    pub(crate) fn all(&self) -> impl Iterator<Item = (LeaderEpoch, &Batch)> {
        self.epochs.iter().flat_map(|(epoch, batches)| batches.iter().map(|batch| (*epoch, batch)))
    }

    /// The batches of a producer that begin at these offsets of an epoch.
    pub(crate) fn of(&self, producer: ProducerId, epoch: LeaderEpoch, offsets: Range<Offset>) -> &[Place] {
        let Some(places) = self.producers.get(&producer).filter(|_| !offsets.is_empty()) else { return &[] };
        let position = |offset| places.partition_point(|place| (place.epoch, place.base) < (epoch, offset));
        &places[position(offsets.start)..position(offsets.end)]
    }

    pub(crate) fn producers(&self) -> impl Iterator<Item = ProducerId> {
        self.producers.keys().copied()
    }

    pub(crate) fn transactional_producers(&self) -> impl Iterator<Item = ProducerId> {
        self.transactional.iter().copied()
    }

    /// Notes the decision in a marker.
    pub(crate) fn decided(&mut self, producer: ProducerId, epoch: LeaderEpoch, base: Offset, commits: bool) {
        let Some(places) = self.producers.get_mut(&producer) else { return };
        if let Ok(index) = places.binary_search_by_key(&(epoch, base), |place| (place.epoch, place.base))
            && places[index].kind.is_marker()
        {
            places[index].kind = Kind::Marker { commits: Some(commits) };
        }
    }
}

/// `known` is the first batch of the same epoch that ends after the beginning of `batch`.
fn compare(known: Option<&Batch>, batch: BatchIdentity) -> Comparison {
    match known.filter(|known| known.base <= batch.last).map(|known| known.identity(batch.leader_epoch)) {
        None => Comparison::New,
        Some(known) if known == batch => Comparison::Same,
        Some(known) => Comparison::Differs(known),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_types::{ReplicaRole, TopicIdPartition};
    use proptest::prelude::*;

    fn add(
        tree: &mut Tree,
        BatchIdentity { leader_epoch, base, last, crc }: BatchIdentity,
        hint: &mut usize,
    ) -> Comparison {
        let (partition, role) = (TopicIdPartition::METADATA, ReplicaRole::Leader);
        let batch = Appended {
            partition,
            base,
            last,
            leader_epoch,
            size: 1,
            crc,
            producer: None,
            is_transactional: false,
            is_control: false,
            role,
        };
        tree.add(&batch, None, hint).unwrap()
    }

    #[test]
    fn a_batch_does_not_grow_unnoticed() {
        assert_eq!(size_of::<Batch>() + size_of::<Place>(), 56, "the limit of batches is stated in these bytes");
    }

    fn batch(epoch: i32, base: i64, last: i64, crc: u32) -> BatchIdentity {
        BatchIdentity { leader_epoch: LeaderEpoch(epoch), base: Offset(base), last: Offset(last), crc }
    }

    #[test]
    fn an_offset_and_an_epoch_identify_one_batch() {
        let (mut batches, mut leader, mut follower) = (Tree::default(), 0, 0);
        assert_eq!(add(&mut batches, batch(1, 0, 4, 7), &mut leader), Comparison::New);
        assert_eq!(add(&mut batches, batch(1, 5, 5, 8), &mut leader), Comparison::New);
        assert_eq!(add(&mut batches, batch(1, 0, 4, 7), &mut follower), Comparison::Same);
        assert_eq!(add(&mut batches, batch(1, 5, 5, 9), &mut follower), Comparison::Differs(batch(1, 5, 5, 8)));
        assert_eq!(add(&mut batches, batch(1, 3, 5, 8), &mut follower), Comparison::Differs(batch(1, 0, 4, 7)));
        assert_eq!(add(&mut batches, batch(2, 5, 5, 9), &mut follower), Comparison::New);
        assert_eq!(batches.compare(batch(1, 5, 5, 8)), Comparison::Same);
        assert_eq!(batches.compare(batch(1, 4, 4, 8)), Comparison::Differs(batch(1, 0, 4, 7)));
    }

    #[test]
    fn a_batch_that_overlaps_the_beginning_of_another_differs() {
        let mut batches = Tree::default();
        assert_eq!(add(&mut batches, batch(1, 3, 4, 7), &mut 0), Comparison::New);
        assert_eq!(batches.compare(batch(1, 0, 3, 7)), Comparison::Differs(batch(1, 3, 4, 7)));
        assert_eq!(batches.compare(batch(1, 0, 2, 7)), Comparison::New);
        assert_eq!(add(&mut batches, batch(1, 0, 3, 7), &mut 0), Comparison::Differs(batch(1, 3, 4, 7)));
        assert_eq!(add(&mut batches, batch(1, 0, 2, 7), &mut 0), Comparison::New);
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]
        #[test]
        fn the_first_batch_with_an_offset_and_epoch_counts(
            added in prop::collection::vec((0i32..2, 0i64..10, 0i64..4, 0u32..2, 0usize..3), 0..20),
        ) {
            let (mut batches, mut hints, mut known) = (Tree::default(), [0; 3], Vec::<BatchIdentity>::new());
            for (epoch, base, more, crc, writer) in added {
                let new = batch(epoch, base, base + more, crc);
                let overlaps = |old: &&BatchIdentity| {
                    old.leader_epoch == new.leader_epoch && old.base <= new.last && new.base <= old.last
                };
                let expected = match known.iter().filter(overlaps).min_by_key(|old| old.base) {
                    None => Comparison::New,
                    Some(old) if *old == new => Comparison::Same,
                    Some(old) => Comparison::Differs(*old),
                };
                prop_assert_eq!(batches.compare(new), expected);
                prop_assert_eq!(add(&mut batches, new, &mut hints[writer]), expected);
                if expected == Comparison::New {
                    known.push(new);
                }
            }
        }
    }
}
