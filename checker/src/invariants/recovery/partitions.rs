//! The recoveries of one partition: a new leader, a smaller ISR, a new coordinator, and the preferred leader's return.

use super::waits::{Deadline, Goal};
use super::{Recovery, Scan};
use crate::evidence::history::SimTime;
use crate::evidence::rule::Rule;
use crate::findings::{Findings, Source};
use crate::invariants::replication::replica_set::ReplicaSet;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::PartitionChanged;
use broker_types::{CoordinatorKind, LeaderEpoch, NodeId, Observation, Offset, TopicIdPartition};

#[derive(Clone, Debug, Default)]
pub(super) struct Partitions {
    all: LeanMap<TopicIdPartition, Partition>,
    roles: LeanMap<(TopicIdPartition, NodeId), Role>,
    /// The partitions of internal topics that each broker serves as coordinator.
    loaded: LeanSet<(NodeId, CoordinatorKind, i32)>,
}

#[derive(Clone, Debug)]
struct Partition {
    registration: PartitionChanged,
    registered_at: SimTime,
    /// When the partition lost the leader that was replaced last.
    failed_at: Option<SimTime>,
    /// The ISR that the leader has proposed for this registration.
    proposed: Option<Box<[NodeId]>>,
    /// For each lagging member of the ISR, a log end that the leader has had and the member has not reached.
    lagging: Vec<(NodeId, Offset)>,
    /// Since when all replicas that the leader waits for have been available.
    commits_since: Option<SimTime>,
}

/// The role that the present process of a broker has taken.
#[derive(Clone, Copy, Debug)]
struct Role {
    is_leader: bool,
    epoch: LeaderEpoch,
    since: SimTime,
}

impl Partitions {
    pub(super) fn count(&self) -> u32 {
        u32::try_from(self.all.len()).unwrap_or(u32::MAX)
    }

    pub(super) fn ids(&self) -> Vec<TopicIdPartition> {
        self.all.keys().copied().collect()
    }

    pub(super) fn commits_since(&self, id: TopicIdPartition) -> Option<SimTime> {
        self.all.get(&id)?.commits_since
    }

    pub(super) fn leader(&self, id: TopicIdPartition) -> Option<NodeId> {
        self.all.get(&id)?.registration.leader
    }

    pub(super) fn end_roles(&mut self, node: NodeId) {
        self.roles.retain(|(_, broker), _| *broker != node);
    }

    pub(super) fn restarted(&mut self, node: NodeId) {
        self.loaded.retain(|(broker, ..)| *broker != node);
    }

    /// Since when `node` has had its role in the registered epoch.
    fn in_role_since(&self, registration: &PartitionChanged, node: NodeId) -> Option<SimTime> {
        let role = self.roles.get(&(registration.partition, node))?;
        (role.epoch >= registration.leader_epoch).then_some(role.since)
    }
}

impl Recovery {
    /// Returns the partition whose recoveries the fact changes.
    pub(super) fn observe_partition(
        &mut self,
        source: Source<'_>,
        out: &mut Findings,
        fact: &Observation,
    ) -> Option<TopicIdPartition> {
        let Source { ctx, at, node, .. } = source;
        let (id, role) = match fact {
            Observation::PartitionChanged(fact) => {
                self.registered(source, out, fact);
                return Some(fact.partition);
            }
            Observation::TopicDeleted(fact) => {
                self.partitions.all.retain(|id, _| id.topic != fact.topic);
                self.partitions.roles.retain(|(id, _), _| id.topic != fact.topic);
                self.waits.cancel_all(&|goal| goal.partition().is_some_and(|id| id.topic == fact.topic));
                return None;
            }
            Observation::IsrProposed(fact) => {
                self.partitions.all.get_mut(&fact.partition)?.proposed = Some(fact.isr.clone());
                return None;
            }
            Observation::BecameLeader(fact) => (fact.partition, Some((true, fact.leader_epoch))),
            Observation::BecameFollower(fact) => (fact.partition, Some((false, fact.leader_epoch))),
            Observation::ReplicaRemoved(fact) => (fact.partition, None),
            Observation::ReplicaOffline(fact) => (fact.partition, None),
            Observation::ReplicaDamaged(fact) => (fact.partition, None),
            _ => return None,
        };

        match role {
            Some((is_leader, epoch)) => self.partitions.roles.insert((id, node), Role { is_leader, epoch, since: at }),
            None => self.partitions.roles.remove(&(id, node)),
        };
        self.waits.achieved(ctx, out, Goal::StepDown(id, node), at);

        let partition = self.partitions.all.get_mut(&id)?;
        if partition.registration.leader == Some(node) && role == Some((true, partition.registration.leader_epoch)) {
            partition.failed_at = self.waits.began(Goal::Failover(id));
            self.waits.achieved(ctx, out, Goal::Failover(id), at);
        }
        Some(id)
    }

    fn registered(&mut self, Source { ctx, at, .. }: Source<'_>, out: &mut Findings, new: &PartitionChanged) {
        let id = new.partition;
        let Some(known) = self.partitions.all.get_mut(&id) else {
            let partition = Partition {
                registration: new.clone(),
                registered_at: at,
                failed_at: None,
                proposed: None,
                lagging: Vec::new(),
                commits_since: None,
            };
            self.partitions.all.insert(id, partition);
            return;
        };
        if new.partition_epoch <= known.registration.partition_epoch {
            return;
        }

        let old = std::mem::replace(&mut known.registration, new.clone());
        let proposed = known.proposed.take();
        known.registered_at = at;
        known.commits_since = None;
        if new.leader_epoch != old.leader_epoch {
            known.lagging.clear();
            self.waits.cancel(Goal::Load(id));
        }

        for &member in &old.isr {
            // The controller also removes a broker that it fences, which shows nothing about the leader.
            let was_proposed = proposed.as_ref().is_some_and(|isr| !isr.contains(&member));
            if !new.isr.contains(&member) && was_proposed {
                self.waits.achieved(ctx, out, Goal::Shrink(id, member), at);
            } else if !new.isr.contains(&member) || new.leader_epoch != old.leader_epoch {
                self.waits.cancel(Goal::Shrink(id, member));
            }
        }
        if new.leader == new.replicas.first().copied() && new.replicas == old.replicas {
            self.waits.achieved(ctx, out, Goal::PreferredLeader(id), at);
        }
    }

    /// `node` has loaded or unloaded the partition `id` of a coordinator's topic.
    pub(super) fn coordinator_changed(
        &mut self,
        source: Source<'_>,
        out: &mut Findings,
        (kind, id): (CoordinatorKind, TopicIdPartition),
        is_loaded: bool,
    ) {
        let key = (source.node, kind, id.partition);
        if !is_loaded {
            self.partitions.loaded.remove(&key);
            return;
        }

        self.partitions.loaded.insert(key);
        if self.partitions.leader(id) == Some(source.node) {
            self.waits.achieved(source.ctx, out, Goal::Load(id), source.at);
        }
    }

    pub(super) fn scan_partition(&mut self, scan: Scan<'_>, id: TopicIdPartition) {
        let Some(set) = scan.sets.find(id) else { return };
        let Some(mut partition) = self.partitions.all.remove(&id) else { return };
        let partitions = self.partitions.count() + 1;

        let commits = self.replicates_since(scan, &partition, set);
        let first_seen = partition.commits_since.map_or(scan.at, |since| since.min(scan.at));
        partition.commits_since = commits.map(|since| since.max(first_seen));

        self.scan_leader(scan, &partition, partitions);
        self.scan_isr(scan, &mut partition, set, partitions);
        self.scan_coordinator(scan, &mut partition, set, partitions);
        self.scan_preferred_leader(scan, &partition);
        self.pending.extend((!partition.lagging.is_empty()).then_some(id));
        self.partitions.all.insert(id, partition);
    }

    /// Since when a broker has been able to act on its replicas. A disk fault can leave them offline for good.
    fn hosts_since(&self, scan: Scan<'_>, broker: NodeId) -> Option<SimTime> {
        let since = self.availability.serves_since(broker)?;
        (!scan.calm.has_had_disk_fault(broker)).then_some(since)
    }

    fn replicates_since(&self, scan: Scan<'_>, partition: &Partition, set: &ReplicaSet) -> Option<SimTime> {
        let Partition { registration, .. } = partition;
        let leader = registration.leader?;
        let mut since = set.registered_with_all_replicas(scan.ctx, scan.around)?;

        for &replica in &registration.replicas {
            since = since.max(self.brokers.changed_at(replica));
            if self.brokers.is_unfenced(replica) || registration.isr.contains(&replica) {
                let timeout = scan.limits.timers.replica_request;
                since = since.max(self.availability.connected_since(leader, replica, timeout)?);
                since = since.max(self.availability.serves_since(replica)?);
                since = since.max(self.partitions.in_role_since(registration, replica)?);
            }
        }
        Some(since)
    }

    fn scan_leader(&mut self, scan: Scan<'_>, partition: &Partition, partitions: u32) {
        let Partition { registration, registered_at, .. } = partition;
        let id = registration.partition;
        let role_change = |recovery: &Recovery, broker: NodeId| {
            let since = recovery.informed_since(scan, broker)?.max(recovery.hosts_since(scan, broker)?);
            let limit = scan.limits.role_change(partitions);
            Some(Deadline { since: since.max(*registered_at), limit, actor: Some(broker) })
        };

        let goal = Goal::Failover(id);
        match registration.leader.filter(|leader| self.brokers.active_since(*leader).is_some()) {
            // `broker-fencing` has the deadline until the controller gives up on the leader.
            Some(leader) if self.without_heartbeats_since(leader).is_some() => self.waits.expect(goal, scan.at, None),
            Some(leader) if self.partitions.in_role_since(registration, leader).is_some() => self.waits.cancel(goal),
            // The first leader has to create its log, which is no recovery. If it has restarted, its wait goes on.
            Some(_) if registration.leader_epoch == LeaderEpoch(0) => self.waits.lift_deadline(goal),
            Some(leader) => self.waits.expect(goal, scan.at, role_change(self, leader)),
            None => self.waits.expect(goal, scan.at, self.election_of_leader(scan, partition)),
        }

        if scan.ctx.requires(Rule::DeposedLeaderStops) {
            let roles = self.partitions.roles.range((id, NodeId(0))..=(id, NodeId(i32::MAX)));
            let deposed = roles.filter(|((_, node), role)| {
                role.is_leader && role.epoch < registration.leader_epoch && registration.leader != Some(*node)
            });
            for node in deposed.map(|((_, node), _)| *node).collect::<Vec<_>>() {
                self.waits.expect(Goal::StepDown(id, node), scan.at, role_change(self, node));
            }
        }
        if let Some(leader) = registration.leader {
            self.waits.cancel(Goal::StepDown(id, leader));
        }
    }

    /// The controller elects an active member of the ISR, or an eligible replica if the ISR is empty (KIP-966).
    fn election_of_leader(&self, scan: Scan<'_>, partition: &Partition) -> Option<Deadline> {
        let Partition { registration, registered_at, .. } = partition;
        let controller = scan.controller?;
        let candidates = if registration.isr.is_empty() { &registration.elr } else { &registration.isr };
        let available =
            |broker: &NodeId| Some(self.brokers.active_since(*broker)?.max(self.hosts_since(scan, *broker)?));

        let since = candidates.iter().filter_map(available).min()?.max(controller.since).max(*registered_at);
        let deposed_at = registration.leader.map_or(since, |leader| self.brokers.changed_at(leader));
        Some(Deadline { since: since.max(deposed_at), limit: scan.limits.exchange() * 2, actor: Some(controller.node) })
    }

    /// A follower lags from the moment when it lacks a record, whatever the reason is.
    fn scan_isr(&mut self, scan: Scan<'_>, partition: &mut Partition, set: &ReplicaSet, partitions: u32) {
        let Partition { registration, registered_at, lagging, .. } = partition;
        let id = registration.partition;
        let leads = |leader| Some((leader, self.partitions.in_role_since(registration, leader)?));
        let leader = registration.leader.and_then(leads);
        let end_of = |node: NodeId| Some(set.lineage.find(node)?.log.end());
        let leader_end = leader.and_then(|(leader, _)| set.log_of(leader)).map(|log| log.end());

        let former = std::mem::take(lagging);
        for &member in &registration.isr {
            let goal = Goal::Shrink(id, member);
            let lacks = |end: &Offset| end_of(member).is_some_and(|own| own < *end) && Some(*end) <= leader_end;
            let missed = former.iter().find(|(node, end)| *node == member && lacks(end)).map(|(_, end)| *end);
            let Some(((leader, leads_since), missed)) = leader.zip(missed) else {
                self.waits.cancel(goal);
                lagging.extend(leader_end.filter(lacks).map(|end| (member, end)));
                continue;
            };

            lagging.push((member, missed));
            let deadline = self.deadline_of_request(scan, leader, scan.limits.isr_shrink(partitions));
            let deadline = deadline.zip(self.hosts_since(scan, leader)).map(|(deadline, hosts)| Deadline {
                since: deadline.since.max(hosts).max(leads_since).max(*registered_at),
                ..deadline
            });
            self.waits.expect(goal, scan.at, deadline);
        }
    }

    fn scan_coordinator(&mut self, scan: Scan<'_>, partition: &mut Partition, set: &ReplicaSet, partitions: u32) {
        let Some(kind) = set.coordinator else { return };
        let Partition { registration, failed_at, commits_since, .. } = partition;
        let goal = Goal::Load(registration.partition);
        let is_loading = |leader: &NodeId| {
            self.partitions.in_role_since(registration, *leader).is_some()
                && !self.partitions.loaded.contains(&(*leader, kind, registration.partition.partition))
        };
        let Some(leader) = registration.leader.filter(is_loading) else {
            *failed_at = None;
            return self.waits.cancel(goal);
        };

        let deadline = commits_since.zip(self.hosts_since(scan, leader)).map(|(commits, hosts)| Deadline {
            since: commits.max(hosts),
            limit: scan.limits.coordinator_load(partitions),
            actor: Some(leader),
        });
        self.waits.expect(goal, scan.at, deadline);
        if let Some(failed_at) = failed_at.take() {
            self.waits.backdate(goal, failed_at);
        }
    }

    fn scan_preferred_leader(&mut self, scan: Scan<'_>, partition: &Partition) {
        let Partition { registration, .. } = partition;
        let goal = Goal::PreferredLeader(registration.partition);
        let is_reassigning = !(registration.adding.is_empty() && registration.removing.is_empty());
        let should_lead = |first: &&NodeId| {
            registration.leader.is_some_and(|leader| leader != **first) && registration.isr.contains(first)
        };
        let preferred = registration.replicas.first().filter(should_lead);
        let Some((preferred, limit)) = preferred.zip(scan.limits.preferred_election()) else {
            return self.waits.cancel(goal);
        };

        let active = self.brokers.active_since(*preferred).zip(self.hosts_since(scan, *preferred));
        let deadline = scan.controller.zip(active).map(|(controller, (active, hosts))| Deadline {
            since: controller.since.max(active).max(hosts).max(partition.registered_at),
            limit,
            actor: Some(controller.node),
        });
        self.waits.expect(goal, scan.at, if is_reassigning { None } else { deadline });
    }
}
