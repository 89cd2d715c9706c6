//! A refused batch is the reason for the same error of the batch behind it, which must not overtake it (decision 0021).

use crate::evidence::reply::Reply;
use broker_types::lean::LeanMap;
use broker_types::{ErrorCode, NodeId, ProducerId, ProducerStamp, TopicId, TopicName, increment_sequence};

/// A broker, a producer, and a partition with its topic.
type Sequence = (NodeId, ProducerId, i32, (TopicId, TopicName));

/// For each sequence whose latest batch got a retriable error: the batch that would follow, and the error.
#[derive(Clone, Debug, Default)]
pub(super) struct Refusals(LeanMap<Sequence, (ProducerStamp, ErrorCode)>);

impl Refusals {
    /// Returns the indexes of the results that repeat the error of the batch before. A retry needs a reason of its own.
    pub(super) fn replied(&mut self, broker: NodeId, reply: &Reply) -> Vec<usize> {
        let mut repeated = Vec::new();
        for (index, batch) in &reply.batches {
            let Some(&(_, code)) = reply.results.get(*index) else { continue };
            let sequence = (broker, batch.producer.id, batch.partition, batch.topic.clone());
            if self.0.remove(&sequence) == Some((batch.producer, code)) {
                repeated.push(*index);
            }
            if code.is_retriable() {
                let base_sequence = Some(increment_sequence(batch.last_sequence, 1));
                self.0.insert(sequence, (ProducerStamp { base_sequence, ..batch.producer }, code));
            }
        }
        repeated
    }
}
