//! Keeps late batches from beginning a transaction that never ends (KIP-890).
//!
//! The first batch of a transaction can arrive after the coordinator has ended the transaction. Therefore, the leader does not
//! append it immediately:
//!
//! 1. The leader returns a [`Verification`] instead.
//! 2. The driver asks the coordinator whether the transaction is open, and sends the batch again with the [`Verification`].
//! 3. The leader appends the batch. It refuses the batch if the log got another batch or marker of this producer in the meantime.

use broker_types::lean::LeanMap;
use broker_types::{BatchSummary, ErrorCode, LeaderEpoch, ProducerEpoch, ProducerId, ProducerStamp};

/// The largest number of open questions. The oldest ones are dropped, because some clients never send their batch again.
const MAX_WAITING: usize = 100_000;

/// Identifies a question to the coordinator.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Verification {
    leader_epoch: LeaderEpoch,
    number: u64,
}

/// The transaction of a batch from a client or a group coordinator.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct TransactionalWrite {
    /// The client uses each producer epoch for one transaction (`transaction.version` 2).
    pub has_own_epoch: bool,
    /// The question that the coordinator has answered with yes; `None` if it was not asked yet.
    pub verified: Option<Verification>,
}

/// The producers whose first batch of a transaction waits for the coordinator, in one leader epoch.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Verifications {
    last: u64,
    waiting: LeanMap<ProducerId, Waiting>,
    /// The producers in `waiting`, by the number of their question.
    by_age: LeanMap<u64, ProducerId>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Waiting {
    id: Verification,
    epoch: ProducerEpoch,
    /// The lowest sequence number that arrived in this epoch. Batches after it must not overtake it.
    lowest_sequence: Option<i32>,
}

impl Verifications {
    /// Decides about a batch that would begin a transaction in the log. `Ok(Some)` asks for the coordinator's answer.
    pub(super) fn admit(
        &mut self,
        leader_epoch: LeaderEpoch,
        stamp: ProducerStamp,
        write: TransactionalWrite,
        is_known: bool,
    ) -> Result<Option<Verification>, ErrorCode> {
        let Some(verified) = write.verified else { return Ok(Some(self.ask(leader_epoch, stamp))) };
        match self.waiting.get(&stamp.id) {
            Some(waiting) if waiting.id == verified => {
                let is_first = stamp.base_sequence <= waiting.lowest_sequence;
                // Without batches of the producer in the log, nothing else shows that this one is not the first.
                let may_begin = is_known || !write.has_own_epoch || stamp.base_sequence.is_none_or(|first| first == 0);
                if is_first && may_begin { Ok(None) } else { Err(ErrorCode::OutOfOrderSequenceNumber) }
            }
            _ => Err(ErrorCode::InvalidTxnState),
        }
    }

    pub(super) fn ask(&mut self, leader_epoch: LeaderEpoch, stamp: ProducerStamp) -> Verification {
        if self.waiting.len() >= MAX_WAITING
            && !self.waiting.contains_key(&stamp.id)
            && let Some((_, oldest)) = self.by_age.pop_first()
        {
            self.waiting.remove(&oldest);
        }
        let waiting = self.waiting.entry(stamp.id).or_insert_with(|| {
            self.last += 1;
            self.by_age.insert(self.last, stamp.id);
            let id = Verification { leader_epoch, number: self.last };
            Waiting { id, epoch: stamp.epoch, lowest_sequence: stamp.base_sequence }
        });
        if stamp.epoch > waiting.epoch {
            (waiting.epoch, waiting.lowest_sequence) = (stamp.epoch, stamp.base_sequence);
        } else if stamp.epoch == waiting.epoch {
            waiting.lowest_sequence = waiting.lowest_sequence.min(stamp.base_sequence);
        }
        waiting.id
    }

    /// A batch was appended, so open questions about its producer are out of date. One case is different: the batch is the marker of
    /// the producer's previous transaction, and the question is about the next one.
    pub(super) fn appended(&mut self, summary: &BatchSummary, has_own_epoch: bool) {
        let Some(stamp) = summary.producer.filter(|_| summary.is_transactional) else { return };
        if let Some(waiting) = self.waiting.get(&stamp.id)
            && !(summary.is_control && has_own_epoch && stamp.epoch == waiting.epoch)
        {
            self.by_age.remove(&waiting.id.number);
            self.waiting.remove(&stamp.id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Clients choose their producer ids, and some never return with an answer.
    #[test]
    fn abandoned_questions_do_not_keep_other_producers_from_writing() {
        let mut verifications = Verifications::default();
        let write = |verified| TransactionalWrite { has_own_epoch: true, verified };
        let stamp = |id| ProducerStamp { id: ProducerId(id), epoch: ProducerEpoch(0), base_sequence: Some(0) };
        for id in 0..=MAX_WAITING as i64 {
            let question = verifications.admit(LeaderEpoch(0), stamp(id), write(None), false).expect("a question");
            if id > 0 {
                assert_eq!(verifications.admit(LeaderEpoch(0), stamp(id), write(question), false), Ok(None), "{id}");
            }
        }
        assert_eq!(verifications.waiting.len(), MAX_WAITING);
    }
}
