//! Remembers which batches got a retriable error on one connection.
//!
//! A leader accepts any sequence number from a producer that its log does not know. The batch behind a refused one would then
//! overtake it, and the refused one could never be appended (KAFKA-14359, KAFKA-15591). So that batch gets the same error
//! (decision 0021).

use broker_types::lean::LeanMap;
use broker_types::{ErrorCode, ProducerEpoch, ProducerId, TopicId, TopicName, increment_sequence};
use broker_wire::record_batch::BatchHeader;
use std::sync::{Mutex, MutexGuard};

/// The most sequences that a connection remembers.
const MAX_SEQUENCES: usize = 4096;
/// No topic has a longer name.
const MAX_NAME_BYTES: usize = 249;

/// A producer and a partition, as a request names it. The broker may not know the topic yet.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Sequence {
    producer: ProducerId,
    partition: i32,
    topic_id: Option<TopicId>,
    topic: TopicName,
}

/// A batch of an idempotent producer.
pub(super) struct Numbered {
    sequence: Sequence,
    start: Position,
    /// Where the next batch starts.
    end: Position,
}

/// An epoch and a sequence number.
type Position = (ProducerEpoch, i32);

impl Numbered {
    /// `None` for records without sequence numbers, and for a topic that cannot exist.
    pub(super) fn of(topic_id: Option<TopicId>, topic: &TopicName, partition: i32, records: &[u8]) -> Option<Self> {
        let summary = BatchHeader::parse(records).ok()?.summary();
        let stamp = summary.producer.filter(|_| topic.as_str().len() <= MAX_NAME_BYTES)?;
        Some(Numbered {
            sequence: Sequence { producer: stamp.id, partition, topic_id, topic: topic.clone() },
            start: (stamp.epoch, stamp.base_sequence?),
            end: (stamp.epoch, increment_sequence(stamp.last_sequence(summary.last_offset_delta)?, 1)),
        })
    }
}

/// For each sequence whose latest batch was refused: the end of that batch, and its error.
#[derive(Default)]
pub(super) struct RefusedBatches(Mutex<LeanMap<Sequence, (Position, ErrorCode)>>);

impl RefusedBatches {
    fn lock(&self) -> MutexGuard<'_, LeanMap<Sequence, (Position, ErrorCode)>> {
        self.0.lock().expect("never held across a panic")
    }

    /// The error of the latest batch, if `batch` directly follows it.
    pub(super) fn error_before(&self, batch: &Numbered) -> Option<ErrorCode> {
        self.lock().get(&batch.sequence).filter(|(end, _)| *end == batch.start).map(|(_, error)| *error)
    }

    pub(super) fn answered(&self, batch: Numbered, error: ErrorCode) {
        let mut refused = self.lock();
        refused.remove(&batch.sequence);
        // CORRUPT_MESSAGE concerns only its own batch, and some clients do not retry after it.
        if error.is_retriable() && error != ErrorCode::CorruptMessage {
            if refused.len() == MAX_SEQUENCES {
                refused.pop_first();
            }
            refused.insert(batch.sequence, (batch.end, error));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_types::ProducerStamp;
    use broker_wire::record_batch::{Compression, RecordBatchBuilder};

    const ERROR: ErrorCode = ErrorCode::NotEnoughReplicas;

    /// A batch of two records.
    fn batch(partition: i32, epoch: i16, first: i32) -> Numbered {
        let stamp = ProducerStamp { id: ProducerId(7), epoch: ProducerEpoch(epoch), base_sequence: Some(first) };
        let mut batch = RecordBatchBuilder::new(Compression::None).producer(stamp);
        for _ in 0..2 {
            batch.push(0, None, None, &[]).unwrap();
        }
        Numbered::of(None, &"orders".into(), partition, batch.build().unwrap().bytes()).unwrap()
    }

    #[test]
    fn only_the_next_batch_of_the_same_epoch_and_partition_gets_the_error() {
        let refused = RefusedBatches::default();
        refused.answered(batch(0, 0, i32::MAX), ERROR);
        assert_eq!(refused.error_before(&batch(0, 0, 1)), Some(ERROR));
        for other in [batch(0, 0, i32::MAX), batch(0, 0, 2), batch(0, 1, 1), batch(1, 0, 1)] {
            assert_eq!(refused.error_before(&other), None);
        }
    }

    #[test]
    fn a_final_answer_ends_the_refusal() {
        let refused = RefusedBatches::default();
        for last in [ErrorCode::None, ErrorCode::TopicAuthorizationFailed, ErrorCode::CorruptMessage] {
            refused.answered(batch(0, 0, 0), ERROR);
            refused.answered(batch(0, 0, 0), last);
            assert_eq!(refused.error_before(&batch(0, 0, 2)), None, "{last}");
        }
    }

    #[test]
    fn a_full_connection_still_remembers_its_latest_refusal() {
        let refused = RefusedBatches::default();
        for partition in (0..5000).rev() {
            refused.answered(batch(partition, 0, 0), ERROR);
        }
        assert_eq!(refused.lock().len(), MAX_SEQUENCES);
        assert_eq!(refused.error_before(&batch(0, 0, 2)), Some(ERROR));
    }
}
