//! Progress: a leader commits new records in time, even while faults last.

use super::ReplicaSet;
use crate::evidence::conditions::Surroundings;
use crate::evidence::context::{Context, seconds};
use crate::evidence::history::SimTime;
use crate::evidence::recovery_limits::Limits;
use crate::findings::Findings;
use crate::log_history::replica::Replica;
use crate::registry::COMMIT_PROGRESS;
use crate::verdict::about;
use broker_types::observation::PartitionChanged;
use broker_types::{LeaderEpoch, NodeId, Offset};
use std::time::Duration;

/// An offset that the leader's high watermark must reach.
#[derive(Clone, Copy, Debug)]
struct Goal {
    offset: Offset,
    since: SimTime,
}

/// What the leader has to commit.
#[derive(Clone, Debug, Default)]
pub(super) struct Progress {
    /// The leader, its epoch and the ISR that the controller committed last.
    leader: Option<NodeId>,
    leader_epoch: LeaderEpoch,
    isr: Box<[NodeId]>,
    pub(super) replicas: Box<[NodeId]>,
    /// The last leader, while the ISR is empty.
    last_leader: Option<NodeId>,
    /// When that was. Later if a member was cut off from that news, or the leader commits in parts because of small fetches.
    registered: SimTime,
    /// The metadata below this offset was committed before that registration.
    older_metadata: Offset,
    high_watermark: Offset,
    /// The leader's log had this end.
    appended: Option<Goal>,
    /// The logs of all members of the ISR, and of all replicas that may join it, reached this end.
    replicated: Option<Goal>,
}

impl ReplicaSet {
    /// The controller committed a new registration.
    pub(crate) fn registered(&mut self, at: SimTime, older_metadata: Offset, fact: &PartitionChanged) {
        self.progress = Progress {
            leader: fact.leader,
            leader_epoch: fact.leader_epoch,
            isr: fact.isr.clone(),
            replicas: fact.replicas.clone(),
            last_leader: fact.last_known_elr.first().copied(),
            registered: at,
            older_metadata,
            high_watermark: self.progress.high_watermark,
            appended: None,
            replicated: None,
        };
    }

    /// `node` has learned its role or its ISR. If the metadata could not reach it earlier, its time counts from here.
    pub(crate) fn informed(&mut self, ctx: &Context, around: &Surroundings, node: NodeId, at: SimTime) {
        if self.progress.isr.contains(&node) && !around.gets_metadata(ctx, node) {
            self.progress.registered = at;
        }
    }

    /// `node` has replayed the metadata below `end`. It cannot know its role while it catches up on older records.
    pub(crate) fn replayed(&mut self, node: NodeId, end: Offset, at: SimTime) {
        if end < self.progress.older_metadata && self.progress.isr.contains(&node) {
            self.progress.registered = at;
        }
    }

    /// `node` has found a new controller. If it leads or is in the ISR, it could not learn its role earlier.
    pub(crate) fn found_controller(&mut self, node: NodeId, at: SimTime) {
        let is_behind = match self.progress.leader {
            Some(leader) if leader == node => !self.knows_registration(node),
            Some(leader) => self.progress.isr.contains(&node) && !self.follows(node, leader),
            None => false,
        };
        if is_behind {
            self.progress.registered = at;
        }
    }

    /// The replica of `node` begins or ends the last step of its move to another directory.
    pub(crate) fn set_frozen(&mut self, node: NodeId, is_frozen: bool) {
        if let Some(replica) = self.lineage.find_mut(node) {
            replica.is_frozen = is_frozen;
        }
    }

    /// Whether `node` follows `leader` in the registered epoch.
    fn follows(&self, node: NodeId, leader: NodeId) -> bool {
        let is_it = |one: &Replica| one.node == node && one.following == Some((leader, self.progress.leader_epoch));
        self.lineage.replicas.iter().any(is_it)
    }

    /// How long `leader` may take to commit a record: see [`Surroundings::patience`].
    fn patience(&self, ctx: &Context, around: &Surroundings, leader: NodeId) -> Option<(Duration, bool)> {
        let Progress { isr, replicas, .. } = &self.progress;
        // A proposed member counts until the controller answers, even if it was fenced meanwhile (KIP-497).
        let mut joining = self.leaders.iter().filter(|one| one.node == leader).flat_map(|one| &one.joining);
        let is_fenced = |node: &NodeId| around.counted(isr, replicas).all(|counted| counted != *node);
        if joining.any(is_fenced) && !around.gets_metadata(ctx, leader) {
            return None;
        }
        // A follower that is cut off from the controllers keeps fetching from its former leader, or in a former epoch.
        let follows = |node: NodeId| node == leader || self.follows(node, leader);
        let is_frozen = |node: NodeId| self.lineage.find(node).is_some_and(|replica| replica.is_frozen);
        let can_follow = |node: NodeId| {
            (follows(node) || around.gets_metadata(ctx, node)) && around.conditions().can_write(node, is_frozen(node))
        };
        let usual = around.patience(ctx, ctx.strictest_rules(self.id, leader), leader, isr, replicas, can_follow)?;
        let know_roles = self.knows_registration(leader) && isr.iter().copied().all(follows);
        // Only a controller can change the ISR, or tell a replica its role. The time counts anew from its election.
        if around.awaits_election() && !(usual.1 && know_roles) {
            return Some((usual.0.max(Limits::of(ctx)?.election()?), false));
        }
        // The controller stopped before they had fetched the registration. Its successor has as long as for a silent broker.
        let lacks_controller = around.may_elect() || isr.iter().any(|node| around.is_searching(*node));
        if lacks_controller && !know_roles {
            return Some((usual.0.max(ctx.patience?.fencing), false));
        }
        Some(if self.waits_for_throttled(around, leader) { (usual.0.max(ctx.patience?.lag), usual.1) } else { usual })
    }

    /// As in Kafka, a leader waits for a replica outside the ISR that has caught up recently, even while a throttle keeps records from it.
    /// Once all have the records, the short limit for the high watermark applies.
    fn waits_for_throttled(&self, around: &Surroundings, leader: NodeId) -> bool {
        let Progress { isr, replicas, appended: Some(goal), .. } = &self.progress else { return false };
        let mut joining = around.counted(isr, replicas).filter(|node| !isr.contains(node));
        joining.any(|node| around.has_throttled(leader, goal.since) || around.has_throttled(node, goal.since))
    }

    fn knows_registration(&self, leader: NodeId) -> bool {
        let Progress { leader_epoch, isr, .. } = &self.progress;
        self.leaders.iter().any(|known| known.node == leader && known.epoch == *leader_epoch && known.isr == *isr)
    }

    /// Whether `node` leads according to the controller. It may not know that yet.
    pub(crate) fn is_registered_leader(&self, node: NodeId) -> bool {
        self.progress.leader == Some(node)
    }

    /// Whether the controller has replaced `node`, which led in `epoch` and may not know that yet. If it was the last member of the ISR, it
    /// can be elected again, with everything that it has written.
    pub(crate) fn is_replaced(&self, node: NodeId, epoch: LeaderEpoch) -> bool {
        let Progress { leader, leader_epoch, isr, last_leader, .. } = &self.progress;
        let is_kept = leader.or(*last_leader) == Some(node) || leader.is_none() && **isr == [node];
        epoch < *leader_epoch && !is_kept
    }

    /// Since when `node` has led undisturbed in `epoch`, and how long it may take to commit a record. `None` if it may take forever.
    pub(crate) fn commits_within(
        &self,
        ctx: &Context,
        around: &Surroundings,
        node: NodeId,
        epoch: LeaderEpoch,
    ) -> Option<(SimTime, Duration)> {
        let Progress { leader_epoch, isr, registered, .. } = &self.progress;
        let leader = self.leaders.iter().find(|leader| (leader.node, leader.epoch) == (node, epoch))?;
        let (commit, _) = self.patience(ctx, around, node)?;
        let has_isr = leader.isr.len() == isr.len() && isr.iter().all(|member| leader.isr.contains(member));
        (epoch == *leader_epoch && has_isr).then_some((around.calm_since().max(*registered), commit))
    }

    /// Whether `node` leads with an ISR below `min.insync.replicas`.
    pub(crate) fn is_below_min_isr(&self, ctx: &Context, node: NodeId) -> bool {
        self.leaders
            .iter()
            .any(|leader| leader.node == node && leader.isr.len() < ctx.strictest_rules(self.id, node).min_isr as usize)
    }

    /// Since when the registered leader can commit records undisturbed.
    pub(crate) fn commits_since(&self, ctx: &Context, around: &Surroundings) -> Option<SimTime> {
        Some(self.commits_within(ctx, around, self.progress.leader?, self.progress.leader_epoch)?.0)
    }

    /// When the leader got its registration, if it can commit now without waiting for a replica to leave the ISR.
    pub(crate) fn registered_with_all_replicas(&self, ctx: &Context, around: &Surroundings) -> Option<SimTime> {
        let leader = self.progress.leader?;
        self.commits_within(ctx, around, leader, self.progress.leader_epoch)?;
        let (limit, all_work) = self.patience(ctx, around, leader)?;
        (all_work && limit == ctx.patience?.commit).then_some(self.progress.registered)
    }

    /// The partition was deleted.
    pub(crate) fn deleted(&mut self) {
        self.progress = Progress::default();
    }

    /// `node` has copied the records up to `last`. The leader waits for a replica that may join its ISR, and with small fetches, that
    /// replica needs its time for each committed batch that it lacks.
    pub(crate) fn copied(&mut self, ctx: &Context, around: &Surroundings, node: NodeId, last: Offset, at: SimTime) {
        let Progress { isr, replicas, high_watermark, .. } = &self.progress;
        if ctx.has_small_fetches
            && last < *high_watermark
            && around.counted(isr, replicas).any(|counted| counted == node)
        {
            self.progress.registered = at;
        }
    }

    /// A log has grown, or a high watermark has moved.
    pub(crate) fn progressed(&mut self, ctx: &Context, around: &Surroundings, at: SimTime, out: &mut Findings) {
        let Some(leader) = self.progress.leader else { return };
        self.check_progress(ctx, around, at, out);
        let Some(log) = self.lineage.replicas.iter().find(|replica| replica.node == leader).map(|replica| &replica.log)
        else {
            return;
        };
        let (end, high_watermark) = (log.end(), self.high_watermark_of(leader));
        let has_backlog = self.progress.appended.is_some_and(|goal| goal.offset > high_watermark);
        if ctx.has_small_fetches && has_backlog && high_watermark > self.progress.high_watermark {
            self.progress.registered = at;
        }
        self.progress.high_watermark = high_watermark;
        // Until a follower has a record of the current epoch, the end of its log may differ from the leader's log.
        let epoch = Some(self.progress.leader_epoch);
        let end_of = |member: NodeId| {
            let replica = self.lineage.replicas.iter().find(|replica| replica.node == member)?;
            (replica.log.last_epoch() == epoch).then_some(replica.log.end())
        };
        let Progress { isr, replicas, .. } = &self.progress;
        let shared = around.counted(isr, replicas).map(end_of).min().flatten().unwrap_or_default();
        let keep = |goal: Option<Goal>, end: Offset| {
            let open = goal.filter(|goal| goal.offset > high_watermark && goal.offset <= end);
            open.or((end > high_watermark).then_some(Goal { offset: end, since: at }))
        };
        let appended = keep(self.progress.appended, end);
        self.goals += u64::from(appended.is_some() && self.progress.appended.is_none() && ctx.patience.is_some());
        self.progress.appended = appended;
        self.progress.replicated = keep(self.progress.replicated, shared);
    }

    /// Checks that the leader is not late. The registration and the surroundings have not changed until `at`.
    pub(crate) fn check_progress(&mut self, ctx: &Context, around: &Surroundings, at: SimTime, out: &mut Findings) {
        let (Some(leader), Some(patience)) = (self.progress.leader, ctx.patience) else { return };
        // Nearly all records are committed at once.
        if self.progress.appended.is_none_or(|goal| at.0.saturating_sub(goal.since.0) < patience.high_watermark_ns()) {
            return;
        }
        let isr = &self.progress.isr;
        // A leader that is cut off from the controllers does not know its current ISR.
        if !self.knows_registration(leader) && !around.gets_metadata(ctx, leader) {
            return;
        }
        let Some((commit, all_work)) = self.patience(ctx, around, leader) else {
            return;
        };
        let calm_since = around.calm_since().max(self.progress.registered);
        let late = |goal: Option<Goal>, patience: Duration| {
            let goal = goal?;
            let since = goal.since.max(calm_since);
            let waited = Duration::from_nanos(at.0.saturating_sub(since.0));
            (waited > patience).then_some((goal.offset, since, waited))
        };
        let limit = patience.high_watermark;
        let (late, limit, who) = match late(self.progress.replicated, limit).filter(|_| all_work) {
            Some(late) => (late, limit, "every member of the ISR had"),
            None => match late(self.progress.appended, commit) {
                Some(late) => (late, commit, "the leader had"),
                None => return,
            },
        };
        let (offset, since, waited) = late;
        if waited <= limit.saturating_mul(ctx.overtime.unwrap_or(1)) {
            return out.slow(COMMIT_PROGRESS, waited);
        }
        out.find(COMMIT_PROGRESS, ctx, None, Some(at), || {
            crate::cite::with(|facts| facts.overdue_ns = Some((since.0, since.0 + limit.as_nanos() as u64)));
            let (partition, name) = (ctx.partition_name(self.id), ctx.node_name(leader));
            let (waited, limit) = (waited.as_secs_f64(), limit.as_secs_f64());
            let lines = vec![
                format!(
                    "{partition}: {who} the records below offset {offset} at {}, and {name} did not commit them for \
                     {waited:.3} s",
                    seconds(since)
                ),
                format!("with the settings of this cluster, that takes at most {limit:.3} s"),
                format!("leader epoch {}, ISR [{}]", self.progress.leader_epoch, ctx.node_names(isr)),
            ];
            about(ctx, self.id, None, lines)
        });
        // Each delay is reported once.
        (self.progress.appended, self.progress.replicated) = (None, None);
    }
}
