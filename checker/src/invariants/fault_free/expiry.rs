//! Groups, transactional ids and producers that a broker has to forget.

use super::{Calm, between};
use crate::evidence::cite;
use crate::evidence::context::{Context, seconds};
use crate::evidence::history::SimTime;
use crate::findings::{Findings, Source};
use crate::registry::EXPIRY_PROGRESS;
use broker_types::lean::LeanMap;
use broker_types::{CoordinatorKind, GroupState, Observation, TopicIdPartition, TransactionState};
use std::time::Duration;

/// Since when each has been unused.
pub(super) type Idle = LeanMap<(CoordinatorKind, String), SimTime>;

impl Calm {
    pub(super) fn check_expiry(&mut self, source: Source<'_>, out: &mut Findings, fact: &Observation) {
        use {CoordinatorKind::Group, TransactionState as T};
        let (kind, name, is_idle) = match fact {
            Observation::GroupChanged(fact) => (Group, fact.group.as_str(), fact.state == GroupState::Empty),
            Observation::GroupDeleting(fact) => (Group, fact.group.as_str(), false),
            Observation::OffsetCommitted(fact) => (Group, fact.group.as_str(), false),
            Observation::TransactionChanged(fact) => {
                let is_idle = matches!(fact.state, T::Empty | T::CompleteCommit | T::CompleteAbort);
                (CoordinatorKind::Transaction, fact.transactional_id.as_str(), is_idle)
            }
            // Its predecessor may have deleted some without reporting it.
            Observation::CoordinatorLoaded(fact) => return self.idle.retain(|(kind, _), _| *kind != fact.kind),
            Observation::HighWatermark(_) => return self.find_overdue(source, out),
            _ => return,
        };
        if is_idle {
            self.idle.insert((kind, name.to_owned()), source.at);
        } else {
            self.idle.remove(&(kind, name.to_owned()));
        }
    }

    /// The replicas of a partition must have forgotten the producers that were last seen before this time.
    pub(crate) fn producers_expired(&self, ctx: &Context, partition: TopicIdPartition, at: SimTime) -> Option<SimTime> {
        let limit = ctx.pace.filter(|pace| pace.replicates_at_once)?.expiry?[2] + ctx.patience?.commit * 2;
        let known = self
            .partitions
            .get(&partition)
            .filter(|known| known.registration.isr.len() == known.registration.replicas.len())?;
        (self.is_calm(ctx, at, limit) && between(known.changed, at) > limit)
            .then(|| SimTime(at.0 - limit.as_nanos() as u64))
    }

    fn find_overdue(&mut self, source: Source<'_>, out: &mut Findings) {
        let ctx = source.ctx;
        let Some(([of_groups, of_ids, _], patience)) = ctx.pace.and_then(|pace| pace.expiry).zip(ctx.patience) else {
            return;
        };
        if !self.is_calm(ctx, source.at, of_groups.min(of_ids))
            || between(SimTime(0), source.at) < of_groups.min(of_ids)
        {
            return;
        }
        out.opportunity(EXPIRY_PROGRESS, 1);
        let limit = |kind| -> Duration {
            patience.commit * 2 + if kind == CoordinatorKind::Group { of_groups } else { of_ids }
        };
        let overdue = self.idle.iter().find(|((kind, _), since)| {
            between(self.coordinators_changed.max(**since), source.at) > limit(*kind)
                && self.is_calm(ctx, source.at, limit(*kind))
        });
        let Some(((kind, name), since)) = overdue.map(|(key, since)| (key.clone(), *since)) else { return };
        out.find(EXPIRY_PROGRESS, ctx, None, Some(source.at), || {
            let subject = match kind {
                CoordinatorKind::Group => format!("group {}", cite::group(&name)),
                _ => format!("transactional id {}", cite::transactional_id(&name)),
            };
            vec![
                format!("{subject} is unused since {}, and still exists at {}", seconds(since), source.time()),
                format!("the settings allow {:.3} s, and {}", limit(kind).as_secs_f64(), self.since()),
            ]
        });
        self.idle.remove(&(kind, name));
    }
}
