//! The batches that `bit-rot` has damaged, and which recovery of a log they explain.

use broker_types::lean::LeanSet;
use broker_types::observation::LogLoaded;
use broker_types::{NodeId, Offset, TopicIdPartition};

/// The first offset of each damaged batch.
#[derive(Default)]
pub(crate) struct Damage(LeanSet<(NodeId, TopicIdPartition, Offset)>);

impl Damage {
    pub(crate) fn insert(&mut self, node: NodeId, partition: TopicIdPartition, base: Offset) {
        self.0.insert((node, partition, base));
    }

    /// Whether this recovery has cut the log at a damaged batch. A cut below the log start leaves an empty log there.
    pub(crate) fn take(&mut self, node: NodeId, log: &LogLoaded) -> bool {
        let is_emptied = log.log_start == log.log_end && log.truncated_bytes > 0;
        let lowest = if is_emptied { Offset::ZERO } else { log.log_end };
        self.0.drain((node, log.partition, lowest)..=(node, log.partition, log.log_end)).count() > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_below_the_end_explains_only_a_log_that_recovery_has_emptied() {
        let explains = |base, start, truncated_bytes| {
            let (mut damage, partition) = (Damage::default(), TopicIdPartition::METADATA);
            damage.insert(NodeId(1), partition, Offset(base));
            let (log_start, log_end) = (Offset(start), Offset(20));
            let log =
                LogLoaded { partition, log_start, log_end, high_watermark: log_end, truncated_bytes, last_epoch: None };
            [(); 2].map(|()| damage.take(NodeId(1), &log))
        };
        assert_eq!([explains(20, 0, 90), explains(17, 20, 90)], [[true, false]; 2]);
        assert_eq!([explains(17, 19, 90), explains(17, 20, 0), explains(21, 20, 90)], [[false; 2]; 3]);
    }
}
