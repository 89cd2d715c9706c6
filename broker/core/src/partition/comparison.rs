//! The key by which an exhaustive search recognizes a replica that it has seen before.

use super::isr::Progress;
use super::{ProposalId, Replica, Role};
use broker_types::MonoTime;
use std::cmp::Ordering;
use std::hash::Hash;

impl Replica {
    /// Returns this replica's state without its request counters, and with its timers reduced to past, now or future.
    ///
    /// Replicas with equal keys behave alike only if their backoffs are zero, no producer expires, and their clocks
    /// move only by jumps that exceed `replica_lag_time_max`.
    #[must_use]
    pub fn comparison_key(&self, now: MonoTime) -> impl Hash + Eq + use<> {
        let tense = |time: MonoTime| match time.cmp(&now) {
            Ordering::Less => MonoTime(0),
            Ordering::Equal => MonoTime(1),
            Ordering::Greater => MonoTime(2),
        };
        let age = |proposal: ProposalId| ProposalId(self.last_proposal - proposal.0);

        let mut key = Replica {
            outstanding: self.outstanding.map(age),
            last_proposal: 0,
            last_fetch: 0,
            unflushed_since: self.unflushed_since.map(tense),
            next_expiry: MonoTime::NEVER,
            ..self.clone()
        };
        match &mut key.role {
            Role::Leader(leader) => {
                // A pause that has ended has no effect, however long ago that was.
                leader.no_proposal_before = leader.no_proposal_before.max(now);
                leader.map_isr_times(&tense);
                if let Some(Progress::Sent(proposal)) = leader.isr.progress() {
                    leader.isr.set_progress(Progress::Sent(age(proposal)));
                }
            }
            Role::Follower(follower) => {
                if let Some(position) = &mut follower.pending {
                    position.number = self.last_fetch - position.number;
                }
            }
            Role::Unassigned | Role::Offline => {}
        }
        key
    }
}
