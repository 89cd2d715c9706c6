//! The producers of one partition: each batch that a leader appends continues its producer's sequence.

use crate::evidence::history::SimTime;
use crate::findings::{Findings, Source};
use crate::invariants::replication::replica_set::ReplicaSet;
use crate::registry::PRODUCER_SEQUENCE;
use broker_types::lean::LeanMap;
use broker_types::observation::Appended;
use broker_types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, ProducerStamp, increment_sequence};

/// A producer's latest batch in the log.
#[derive(Clone, Copy, Debug)]
struct Latest {
    at: SimTime,
    offset: Offset,
    leader_epoch: LeaderEpoch,
    epoch: ProducerEpoch,
    /// Sequence number of the last record; `None` after a marker.
    sequence: Option<i32>,
}

impl Latest {
    fn new(at: SimTime, batch: &Appended, producer: ProducerStamp) -> Self {
        let sequence = producer.last_sequence((batch.last - batch.base) as i32);
        Latest { at, offset: batch.base, leader_epoch: batch.leader_epoch, epoch: producer.epoch, sequence }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Sequences {
    producers: LeanMap<ProducerId, Latest>,
    newest: LeaderEpoch,
    /// The first batch of each deposed leader that was skipped.
    skipped: LeanMap<LeaderEpoch, Offset>,
}

impl Sequences {
    /// A follower has a batch that no leader was seen to append.
    pub(crate) fn copied(&mut self, at: SimTime, batch: &Appended, producer: ProducerStamp) {
        let is_newer = self.producers.get(&producer.id).is_none_or(|old| old.offset < batch.base);
        if producer.base_sequence.is_some() && is_newer {
            self.producers.insert(producer.id, Latest::new(at, batch, producer));
        }
    }

    /// Whether a later leader has appended something.
    pub(crate) fn is_deposed(&self, leader_epoch: LeaderEpoch) -> bool {
        leader_epoch < self.newest
    }

    /// Skipped are:
    /// - batches of a deposed leader, because they will be truncated, unless an unclean election makes it leader again;
    /// - batches after one that is not in this leader's log, because what the log has instead was not kept;
    /// - batches after such skipped ones;
    /// - batches after offsets of unknown origin: a node may crash between a write and its report;
    /// - batches of a producer that the leader may have forgotten: it then accepts any sequence number.
    pub(crate) fn appended(
        &mut self,
        source: Source<'_>,
        out: &mut Findings,
        set: &ReplicaSet,
        batch: &Appended,
        producer: ProducerStamp,
    ) {
        if batch.leader_epoch < self.newest {
            self.skipped.entry(batch.leader_epoch).or_insert(batch.base);
            return;
        }
        self.newest = batch.leader_epoch;
        let (base, last) = (batch.base, batch.last);
        let new = Latest::new(source.at, batch, producer);
        let Some(old) = self.producers.insert(producer.id, new) else { return };
        let is_in_log = set.log_of(source.node).filter(|_| old.offset < base).is_some_and(|log| {
            let has_skipped = |(epoch, from): (&LeaderEpoch, &Offset)| log.epoch_at(*from) == Some(*epoch);
            log.epoch_at(old.offset) == Some(old.leader_epoch)
                && !log.has_unknown(old.offset, base)
                && !self.skipped.range(old.leader_epoch..).any(has_skipped)
        });
        if !is_in_log || source.ctx.may_forget_producer(old.at, new.at) {
            return;
        }
        out.opportunity(PRODUCER_SEQUENCE, 1);
        let wrong = match (old.sequence, producer.base_sequence) {
            _ if new.epoch < old.epoch => format!("its epoch {} is older than {}", new.epoch, old.epoch),
            (_, Some(first)) if new.epoch > old.epoch && first != 0 => {
                format!("its new epoch {} starts with sequence number {first}", new.epoch)
            }
            (Some(before), Some(first)) if new.epoch == old.epoch && first != increment_sequence(before, 1) => {
                format!("its sequence number is {first}, but the one before was {before}")
            }
            // A marker does not change the sequence.
            (before, None) if new.epoch == old.epoch => {
                self.producers.insert(producer.id, Latest { sequence: before, ..new });
                return;
            }
            _ => return,
        };
        out.violation(PRODUCER_SEQUENCE, source, || {
            let (partition, node, at) = (source.partition(set.id()), source.name(), source.time());
            vec![
                format!("{partition}: {node} appended offsets {base} to {last} of producer {} at {at}", producer.id),
                format!("{wrong}; the producer's batch before starts at offset {}", old.offset),
            ]
        });
    }
}
