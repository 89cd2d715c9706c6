//! Offsets that were committed in transactions which are still open (KIP-98, KIP-447).
//!
//! Of two committed offsets, the later record in the log counts, whatever the order of the markers. Compaction keeps the same one.

use super::CommittedOffset;
use broker_types::{ProducerId, TopicName};
use imbl::OrdMap;

/// A topic and a partition.
pub(super) type Key = (TopicName, i32);

/// The pending offsets of one group. A clone shares all of its data.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PendingOffsets {
    /// In the order of the log, with at most one entry for each producer. No list is empty.
    partitions: OrdMap<Key, Vec<Pending>>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Pending {
    producer: ProducerId,
    /// `None` if a later record has taken effect.
    value: Option<CommittedOffset>,
}

impl PendingOffsets {
    pub(in crate::group) fn contains(&self, key: &Key) -> bool {
        self.partitions.contains_key(key)
    }

    pub(in crate::group) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &Key> {
        self.partitions.keys()
    }

    /// The offsets that no later record has replaced.
    pub(super) fn values(&self) -> impl Iterator<Item = (&Key, ProducerId, &CommittedOffset)> {
        self.partitions.iter().flat_map(|(key, all)| {
            all.iter().filter_map(move |pending| Some((key, pending.producer, pending.value.as_ref()?)))
        })
    }

    pub(super) fn add(&mut self, key: Key, producer: ProducerId, value: CommittedOffset) {
        let all = self.partitions.entry(key).or_default();
        all.retain(|pending| pending.producer != producer);
        all.push(Pending { producer, value: Some(value) });
    }

    /// An offset was committed without a transaction.
    pub(super) fn replace(&mut self, key: &Key) {
        self.partitions.get_mut(key).into_iter().flatten().for_each(|pending| pending.value = None);
    }

    pub(super) fn delete(&mut self, key: &Key) {
        self.partitions.remove(key);
    }

    /// The producer's transaction has ended. Returns its offset if that takes effect.
    pub(super) fn end(&mut self, key: &Key, producer: ProducerId, is_committed: bool) -> Option<CommittedOffset> {
        let all = self.partitions.get_mut(key)?;
        let position = all.iter().position(|pending| pending.producer == producer)?;
        let ended = all.remove(position);
        if is_committed {
            all[..position].iter_mut().for_each(|earlier| earlier.value = None);
        }
        if all.is_empty() {
            self.partitions.remove(key);
        }
        ended.value.filter(|_| is_committed)
    }
}
