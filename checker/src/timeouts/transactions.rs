//! Transactions that stay open for too long.

use super::{Wait, Watch};
use crate::context::Context;
use crate::findings::Findings;
use crate::history::SimTime;
use crate::registry::TRANSACTION_TIMEOUT;
use broker_types::observation::TransactionChanged;
use broker_types::{TransactionState, TransactionalId};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Clone, Copy, Debug)]
struct Open {
    began: SimTime,
    /// When it last got partitions.
    changed: SimTime,
}

/// The undecided transactions of one coordinator.
#[derive(Clone, Debug, Default)]
pub(super) struct OpenTransactions(BTreeMap<TransactionalId, Open>);

impl OpenTransactions {
    pub(super) fn changed(&mut self, at: SimTime, fact: &TransactionChanged) {
        // In the last epoch, an abort needs a new producer id, and so may wait for the controller.
        if fact.state == TransactionState::Ongoing && fact.producer_epoch.0 < i16::MAX - 1 {
            self.0.entry(fact.transactional_id.clone()).or_insert(Open { began: at, changed: at }).changed = at;
        } else {
            self.0.remove(&fact.transactional_id);
        }
    }

    /// Reports each late transaction once.
    pub(super) fn check(
        &mut self,
        ctx: &Context,
        out: &mut Findings,
        watch: &Watch,
        timeouts: &BTreeMap<TransactionalId, Duration>,
        at: SimTime,
    ) {
        self.0.retain(|id, open| {
            let Some(&timeout) = timeouts.get(id) else { return true };
            // The coordinator's periodic search skips a transaction while a change of it is being written.
            let busy = Duration::from_nanos(open.changed.0.saturating_sub(open.began.0));
            let wait = Wait { from: open.began, to: at, timeout: timeout.max(busy) + watch.timers.transaction_check };
            !watch.check(ctx, out, TRANSACTION_TIMEOUT, wait, || format!("a transaction of {id} stayed open"))
        });
    }
}
