//! Transactions that stay open for too long.

use super::{Wait, Watch};
use crate::evidence::cite;
use crate::evidence::conditions::Conditions;
use crate::evidence::context::Context;
use crate::evidence::history::SimTime;
use crate::findings::Findings;
use crate::invariants::recovery::{Known, Recovery};
use crate::invariants::replication::replica_set::ReplicaSet;
use crate::registry::TRANSACTION_TIMEOUT;
use broker_types::lean::LeanMap;
use broker_types::observation::TransactionChanged;
use broker_types::{TopicIdPartition, TransactionState, TransactionalId};
use std::time::Duration;

#[derive(Clone, Copy, Debug)]
struct Open {
    began: SimTime,
    /// When it last got partitions.
    changed: SimTime,
    /// When its timeout ends, and when its coordinator has to have aborted it, as of the last check.
    due: Option<[SimTime; 2]>,
}

/// The undecided transactions of one coordinator.
#[derive(Clone, Debug, Default)]
pub(super) struct OpenTransactions(LeanMap<TransactionalId, Open>);

impl OpenTransactions {
    pub(super) fn changed(&mut self, out: &mut Findings, at: SimTime, fact: &TransactionChanged) {
        // In the last epoch, an abort needs a new producer id, and so may wait for the controller.
        if fact.state == TransactionState::Ongoing && fact.producer_epoch.0 < i16::MAX - 1 {
            let new = Open { began: at, changed: at, due: None };
            self.0.entry(fact.transactional_id.clone()).or_insert(new).changed = at;
        } else if let Some(Open { began, due: Some([expiry, deadline]), .. }) = self.0.remove(&fact.transactional_id)
            && matches!(fact.state, TransactionState::PrepareAbort | TransactionState::PrepareEpochFence)
            && (expiry..=deadline).contains(&at)
        {
            out.recovered(TRANSACTION_TIMEOUT, began, at, Some(deadline));
        }
    }

    /// Reports each late transaction once.
    pub(super) fn check(
        &mut self,
        ctx: &Context,
        out: &mut Findings,
        watch: &Watch,
        timeouts: &LeanMap<TransactionalId, Duration>,
        at: SimTime,
    ) {
        self.0.retain(|id, open| {
            let Some(&timeout) = timeouts.get(id) else { return true };
            // The coordinator's periodic search skips a transaction while a change of it is being written.
            let busy = Duration::from_nanos(open.changed.0.saturating_sub(open.began.0));
            let wait = Wait { from: open.began, to: at, timeout: timeout.max(busy) + watch.timers.transaction_check };
            let later = |time: SimTime, wait: Duration| SimTime(time.0.saturating_add(wait.as_nanos() as u64));
            open.due =
                Some([later(open.began, timeout), later(open.began.max(watch.since), watch.limit(wait.timeout))]);
            !watch.check(ctx, out, TRANSACTION_TIMEOUT, wait, || {
                format!("a transaction of {id} stayed open", id = cite::transactional_id(&id))
            })
        });
    }
}

/// After a fault of a link or a disk, a request for markers may have to time out (30 s), and a refused marker waits for its retry (10 s).
const AFTERMATH_NS: u64 = 40_000_000_000;

/// The transactions of one coordinator that wait for their markers: since when, and in which partitions.
#[derive(Clone, Debug, Default)]
pub(super) struct DecidedTransactions(LeanMap<TransactionalId, (SimTime, Box<[TopicIdPartition]>)>);

impl DecidedTransactions {
    pub(super) fn changed(&mut self, at: SimTime, fact: &TransactionChanged) {
        if matches!(fact.state, TransactionState::PrepareCommit | TransactionState::PrepareAbort) {
            self.0.insert(fact.transactional_id.clone(), (at, fact.partitions.clone()));
        } else {
            self.0.remove(&fact.transactional_id);
        }
    }

    /// Reports each late transaction once.
    pub(super) fn check(
        &mut self,
        known: Known<'_>,
        recovery: &Recovery,
        out: &mut Findings,
        watch: &Watch,
        home: &ReplicaSet,
        at: SimTime,
    ) {
        let Known { ctx, around, sets, .. } = known;
        self.0.retain(|id, (decided, partitions)| {
            let mut own = partitions.iter().filter_map(|id| sets.find(*id));
            let latest = |since: SimTime, set| Some(since.max(recovery.commits_since(known, set)?));
            let Some(commits_since) = own.try_fold(watch.since.max(*decided), latest) else { return true };

            // Markers share their requests, so one broken node can delay all of them by whole request timeouts.
            let aftermath = SimTime(around.unblocked().map_or(0, |at| at.0.saturating_add(AFTERMATH_NS)));
            let without_faults = (*around.conditions() == Conditions::default())
                .then(|| (aftermath.max(around.calm_since()), Duration::ZERO));
            let with_faults = recovery.markers_deadline(known, at, watch.node, partitions);
            let waits = without_faults.into_iter().chain(with_faults).map(|(since, delay)| Wait {
                from: since.max(commits_since),
                to: at,
                // The markers may wait for the request before them.
                timeout: delay + watch.commit * 2,
            });
            let Some(wait) = waits.min_by_key(|wait| Duration::from_nanos(wait.from.0) + watch.limit(wait.timeout))
            else {
                return true;
            };

            // Partitions refuse the markers of a coordinator that has lost records.
            if let Some(reason) = home.gave_up_for {
                out.not_judged(TRANSACTION_TIMEOUT, reason);
                return false;
            }
            !watch.check(ctx, out, TRANSACTION_TIMEOUT, wait, || {
                format!("a decided transaction of {id} waited for its markers", id = cite::transactional_id(&id))
            })
        });
    }
}
