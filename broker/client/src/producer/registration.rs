//! The partitions that a producer adds to its transaction.
//!
//! Since `transaction.version` 2, the leader of a partition does this with the first record. Before, a producer must send
//! AddPartitionsToTxn first: the coordinator writes markers only to the partitions that it knows.

use broker_types::TopicPartition;
use broker_types::lean::LeanSet;

/// The partitions of one transaction.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(crate) struct Registration {
    added: LeanSet<TopicPartition>,
    /// The partitions in the request that is in flight. There is at most one.
    requested: Vec<TopicPartition>,
    /// A request was sent. The coordinator may have begun the transaction.
    has_begun: bool,
}

impl Registration {
    /// Returns the partitions in `used` that have to be added now. `None` if there are none, or if a request is in flight.
    pub(super) fn request<'a>(
        &mut self,
        used: impl Iterator<Item = &'a TopicPartition>,
    ) -> Option<Vec<TopicPartition>> {
        if self.is_waiting() {
            return None;
        }
        self.requested = used.filter(|partition| !self.added.contains(*partition)).cloned().collect();
        self.has_begun |= self.is_waiting();
        self.is_waiting().then(|| self.requested.clone())
    }

    /// Handles the response to the request in flight.
    pub(super) fn answered(&mut self, is_ok: bool) {
        let requested = std::mem::take(&mut self.requested);
        if is_ok {
            self.added.extend(requested);
        }
    }

    /// Whether a request is in flight.
    pub(super) fn is_waiting(&self) -> bool {
        !self.requested.is_empty()
    }

    /// Whether records can be sent to `partition`.
    pub(super) fn contains(&self, partition: &TopicPartition) -> bool {
        self.added.contains(partition)
    }

    /// Whether the coordinator may have partitions of this transaction.
    pub(crate) fn has_begun(&self) -> bool {
        self.has_begun
    }
}
