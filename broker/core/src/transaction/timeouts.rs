//! What the coordinator does without a request: it aborts transactions that take too long, and deletes ids that no client uses.

use super::state::is_decided;
use super::{Now, Output, TransactionCoordinator};
use broker_planted::{Bug, planted};
use broker_types::observation::{Setting, TransactionTimedOut};
use broker_types::{TopicPartition, TransactionState, TransactionalId};
use broker_wire::records::transactions::TransactionLogValue;
use std::time::Duration;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(super) enum Timer {
    /// Open transactions may have timed out. Not set without open transactions.
    Timeouts,
    /// Transactional ids may have expired.
    Expiration,
    /// A marker is due again.
    Marker(TransactionalId, TopicPartition),
    /// The record that completes a transaction is due again.
    Completion(TransactionalId),
    /// Requests to add partitions have waited long enough.
    Additions(TransactionalId),
}

impl TransactionCoordinator {
    pub(super) fn wake(&mut self, now: Now, out: &mut Vec<Output>) {
        self.log.refuse_overdue(now, out);
        while let Some(timer) = self.timers.pop(now.mono) {
            match timer {
                Timer::Timeouts => self.abort_overdue(now, out),
                Timer::Expiration => {
                    self.timers.set(Timer::Expiration, now.mono + self.config.expiration_check_interval);
                    self.expire_ids(now, out);
                }
                Timer::Marker(name, partition) => self.retry_marker(now, name, partition, out),
                Timer::Completion(name) => self.maybe_complete(now, &name, out),
                Timer::Additions(name) => self.refuse_additions(&name, out),
            }
        }
    }

    /// The time limit of a transaction counts from its first partition. Nothing extends it.
    pub(super) fn start_timeout(&mut self, now: Now, name: &TransactionalId, value: &TransactionLogValue) {
        if self.deadlines.contains_key(name) {
            return;
        }
        // The wall clock only matters for a transaction of the former coordinator. It cannot extend the timeout.
        let started = value.start_timestamp.unwrap_or(now.wall);
        let elapsed = Duration::from_millis(u64::try_from(now.wall.0.saturating_sub(started.0)).unwrap_or(0));
        self.deadlines.insert(name.clone(), now.mono + value.timeout.saturating_sub(elapsed));
        if !self.timers.contains(&Timer::Timeouts) {
            self.timers.set(Timer::Timeouts, now.mono + self.config.timeout_check_interval);
        }
    }

    fn abort_overdue(&mut self, now: Now, out: &mut Vec<Output>) {
        let overdue = self.deadlines.iter().filter(|(_, at)| **at <= now.mono).map(|(name, _)| name.clone());
        for name in overdue.collect::<Vec<_>>() {
            if !self.is_pending(&name) {
                // Without a producer id to continue with, the next check tries again.
                let timeout = self.get(&name).map(|value| value.timeout).unwrap_or_default();
                if self.fence(now, &name, out).is_ok() {
                    let timer = Setting::Transaction.of(timeout);
                    out.push(Output::Observe(TransactionTimedOut { transactional_id: name, timer }.into()));
                }
            }
        }
        if !self.deadlines.is_empty() && !planted(Bug::T31) {
            self.timers.set(Timer::Timeouts, now.mono + self.config.timeout_check_interval);
        }
    }

    fn expire_ids(&mut self, now: Now, out: &mut Vec<Output>) {
        let expiration = i64::try_from(self.config.id_expiration.as_millis()).unwrap_or(i64::MAX);
        let has_expired = |value: &TransactionLogValue| {
            let is_idle = value.state != TransactionState::Ongoing && !is_decided(value);
            is_idle && value.last_update_timestamp.0.saturating_add(expiration) <= now.wall.0
        };
        let all = self.log.committed().clone();
        for (name, _) in
            all.iter().filter(|(name, value)| has_expired(value) && !self.is_pending(name)).collect::<Vec<_>>()
        {
            self.write(name, None, None, out);
        }
    }
}
