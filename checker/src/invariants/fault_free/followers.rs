//! A follower outside the ISR keeps copying, however busy its other partitions are. No commit waits for it, so nothing else shows that.

use super::{Calm, between};
use crate::evidence::context::seconds;
use crate::evidence::history::SimTime;
use crate::findings::{Findings, Source};
use crate::registry::FETCH_PROGRESS;
use crate::verdict::about;
use broker_types::lean::LeanMap;
use broker_types::observation::Appended;
use broker_types::{NodeId, TopicIdPartition};
use std::time::Duration;

/// In times of a commit: a new replica creates its log, finds its start, and fetches.
const ROUNDS: u32 = 4;

/// Since when each such follower has lacked a record, and has copied nothing.
pub(super) type Behind = LeanMap<(TopicIdPartition, NodeId), SimTime>;

impl Calm {
    pub(super) fn check_followers(&mut self, source: Source<'_>, out: &mut Findings, fact: &Appended) {
        let (ctx, id) = (source.ctx, fact.partition);
        self.behind.remove(&(id, source.node));
        let Some((known, patience)) = self.partitions.get(&id).zip(ctx.patience) else { return };
        let registration = &known.registration;
        let Some(pace) = ctx.pace.filter(|_| registration.leader == Some(source.node)) else { return };

        for &follower in registration.replicas.iter().filter(|node| !registration.isr.contains(node)) {
            // A damaged replica stays offline, and one that needs the store waits for that.
            if self.bad_disks.contains(&follower) || self.offloaded.contains_key(&id) {
                continue;
            }
            if pace.has_throttles || !pace.has_slack {
                out.lacks_evidence(FETCH_PROGRESS);
                continue;
            }
            let is_undisturbed = |since: &SimTime| known.changed <= *since && self.is_calm(ctx, *since, Duration::ZERO);
            let since = self.behind.get(&(id, follower)).copied().filter(is_undisturbed).unwrap_or(source.at);
            let is_late = between(since, source.at) > patience.commit * ROUNDS;
            self.behind.insert((id, follower), if is_late { source.at } else { since });

            out.opportunity(FETCH_PROGRESS, u64::from(since < source.at));
            if is_late {
                let (name, follower) = (source.partition(id), ctx.node_name(follower));
                let lines = vec![
                    format!("{name}: {follower} copied nothing from {} to {}", seconds(since), source.time()),
                    format!("it is outside the ISR, and {} had later records", source.name()),
                    self.since(),
                ];
                out.violation(FETCH_PROGRESS, source, || about(ctx, id, None, lines));
            }
        }
    }
}
