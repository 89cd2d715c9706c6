//! The batches of one partition in order, and their sequence numbers.
//!
//! The queue holds the batches in the order of their records, oldest first. With idempotence (KIP-98), a batch gets its
//! sequence number when it is first sent, and keeps it for every retry. The broker remembers the last five batches and
//! answers a repeated one with its original offset.
//!
//! **A retry is sent alone**: it waits until it is the oldest batch and nothing else is in flight, and nothing is sent
//! after it until its response. A failure in the middle of five batches therefore costs a few round trips, but never
//! changes the order.
//!
//! **The first batch is sent alone**, too: a leader that does not know the producer accepts any sequence number. If it refused
//! the first batch (NOT_ENOUGH_REPLICAS) and accepted the second one, the records would change their order (KAFKA-14359).
//! Kafka's own producer takes that risk.
//!
//! **A gap** opens when a batch leaves the queue and its sequence number may be missing in the log, because it expired
//! or was refused for good. The broker then refuses the following numbers (OUT_OF_ORDER_SEQUENCE_NUMBER). Those batches
//! need new numbers, starting at 0 in a higher producer epoch (KIP-360), which also fences late copies of the old ones.
//! Three rules make this safe:
//!
//! 1. The new session starts only when no batch with an old number is left, in flight or waiting. An earlier batch may
//!    be stored and not yet acknowledged, and must not get a new number (KAFKA-14034).
//! 2. A batch gets a new number only if none of its attempts can have had an effect. Otherwise it is retried with its
//!    old number until the broker accepts or refuses it, and is then reported as indeterminate. Kafka's own producer
//!    gives it a new number anyway and can store it twice; so does [`AfterEpochBump::AsKafka`].
//! 3. Each partition has its own session: another partition continues in its old epoch until it has no numbered batch
//!    left. It then adopts the new epoch and starts at 0 (KAFKA-12152).

use super::AfterEpochBump;
use super::batch::{Batch, BatchState, Session};
use broker_planted::{Bug, planted};
use broker_types::observation::{Awaited, WaitClock, WaitEnd};
use broker_types::{ErrorCode, MonoTime, NodeId, increment_sequence};
use std::collections::VecDeque;

/// The batches and the sequence state of one partition.
#[derive(Clone, Debug)]
pub(super) struct Partition<T> {
    pub(super) queue: VecDeque<Batch<T>>,
    /// The producer id and epoch of the numbered batches.
    pub(super) session: Option<Session>,
    /// The sequence number of the next batch. Wraps from `i32::MAX` to 0.
    pub(super) next_sequence: i32,
    /// A batch of `session` was acknowledged, so the leader knows which sequence number comes next.
    pub(super) is_known: bool,
    /// A sequence number of `session` may be missing in the log. No further batch gets a number in this session.
    pub(super) gap: bool,
    /// The node that received the last batch.
    pub(super) sent_to: Option<NodeId>,
    /// What the oldest batch waits for, with the time of its creation.
    pub(super) wait: WaitClock<(Awaited, MonoTime)>,
    /// What has just ended the wait for a response.
    pub(super) wait_end: WaitEnd,
    /// The error of the last request, unless a later request has succeeded.
    pub(super) refusal: Option<ErrorCode>,
}

/// Whether a batch can get its sequence number.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Numbering {
    /// The batch has a number, or can get one now.
    Ready,
    /// The producer has no id yet.
    NoSession,
    /// Other numbered batches must leave the queue first.
    Wait,
    /// The epoch must be increased first.
    NeedsBump,
}

impl<T> Partition<T> {
    pub(super) fn new() -> Self {
        Partition {
            queue: VecDeque::new(),
            session: None,
            next_sequence: 0,
            is_known: false,
            gap: false,
            sent_to: None,
            wait: WaitClock::default(),
            wait_end: WaitEnd::Over,
            refusal: None,
        }
    }

    pub(super) fn in_flight(&self) -> usize {
        self.queue.iter().filter(|batch| batch.in_flight()).count()
    }

    /// The next batch that may be sent to `node` without breaking the order. Ignores linger.
    pub(super) fn next(&self, now: MonoTime, node: NodeId, max_in_flight: usize) -> Option<usize> {
        let mut index = self.queue.iter().position(|batch| !batch.in_flight())?;
        let in_flight = self.in_flight();
        if in_flight == 0 && self.queue[index].stamp.is_none() {
            // Batches with an old number come first, wherever they are in the queue (rule 1).
            index = self.queue.iter().position(|batch| batch.stamp.is_some()).unwrap_or(index);
        }
        let batch = &self.queue[index];
        let BatchState::Waiting { not_before } = batch.state else { return None };
        if not_before > now {
            return None;
        }
        if in_flight > 0 {
            let retrying = batch.failures > 0 || self.queue.iter().take(index).any(|before| before.failures > 0);
            let elsewhere = self.sent_to.is_some_and(|other| other != node);
            let is_second = self.session.is_some() && !self.is_known;
            if retrying || elsewhere || is_second || in_flight >= max_in_flight {
                return None;
            }
        }
        Some(index)
    }

    /// Whether the batch at `index` has or can get a number. `current` is the producer's latest session.
    pub(super) fn numbering(&self, index: usize, current: Option<Session>) -> Numbering {
        if self.queue[index].stamp.is_some() {
            return Numbering::Ready;
        }
        let Some(current) = current else { return Numbering::NoSession };
        if self.session == Some(current) && !self.gap {
            return Numbering::Ready;
        }
        if self.queue.iter().any(|batch| batch.stamp.is_some()) {
            // A session that is only old continues until its batches are done. A session with a gap assigns no more
            // numbers.
            return if self.gap || self.session.is_none() { Numbering::Wait } else { Numbering::Ready };
        }
        if self.session == Some(current) { Numbering::NeedsBump } else { Numbering::Ready }
    }

    /// Assigns a sequence number to the batch at `index`, if it has none. Requires [`Numbering::Ready`].
    pub(super) fn number(&mut self, index: usize, current: Session) {
        if self.queue[index].stamp.is_some() {
            return;
        }
        let numbered = self.queue.iter().any(|batch| batch.stamp.is_some());
        if self.session != Some(current) && !numbered {
            let first = if self.next_sequence != 0 && planted(Bug::T03) { self.next_sequence } else { 0 };
            (self.session, self.next_sequence, self.is_known, self.gap) = (Some(current), first, false, false);
        }
        let session = self.session.expect("a session was adopted");
        assert!(!self.gap, "assigned a number after a gap in {session:?} at {}", self.next_sequence);
        self.queue[index].stamp = Some(session.stamp(self.next_sequence));
        self.next_sequence = increment_sequence(self.next_sequence, self.queue[index].count);
    }

    /// The number before `index` may be missing in the log. Waiting batches from `index` on lose their numbers.
    pub(super) fn open_gap(&mut self, index: usize, mode: AfterEpochBump) {
        self.gap = true;
        for batch in self.queue.iter_mut().skip(index) {
            if !batch.in_flight() && (!batch.doubtful || mode == AfterEpochBump::AsKafka || planted(Bug::T01)) {
                batch.stamp = None;
            }
        }
    }

    /// Whether the batch at `index` is the oldest with a number.
    pub(super) fn is_first_numbered(&self, index: usize) -> bool {
        self.queue.iter().take(index).all(|before| before.stamp.is_none())
    }

    /// Checks that all numbers belong to the session and ascend along the queue.
    pub(super) fn check_invariants(&self) {
        let mut last: Option<i32> = None;
        for batch in &self.queue {
            let Some(stamp) = batch.stamp else { continue };
            assert_eq!(Some(stamp.id), self.session.map(|session| session.id), "the number belongs to another session");
            assert_eq!(
                Some(stamp.epoch),
                self.session.map(|session| session.epoch),
                "the number belongs to another session"
            );
            if let (Some(before), Some(sequence)) = (last, stamp.base_sequence) {
                let distance = sequence.wrapping_sub(before);
                assert!(distance > 0 || before > i32::MAX / 2, "sequence {sequence} follows {before}");
            }
            last = stamp.base_sequence;
        }
    }
}
