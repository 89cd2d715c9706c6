//! A leader that has a successor gives up its role. Until it does, it serves outdated data and accepts records that will be lost.

use crate::evidence::cite;
use crate::evidence::conditions::Conditions;
use crate::evidence::context::{Context, seconds};
use crate::evidence::history::SimTime;
use crate::evidence::rule::Rule;
use crate::findings::{Findings, Source};
use crate::registry::DEPOSED_LEADER;
use crate::verdict::about;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{LeaderEpoch, NodeId, Observation, Offset, TopicIdPartition};
use checker_histories::Symptom;
use std::time::Duration;

/// A leader of the quorum resigns 1.5 fetch timeouts after the last fetch. Fetches that were held up can start that time again.
const FETCH_TIMEOUTS: u32 = 4;
/// A broker's time is counted in updates of its metadata, which prove that it runs, even while it shuts down.
const UPDATES: u32 = 3;
/// The shortest time between two updates that count.
const UPDATE_INTERVAL_NS: u64 = 400_000_000;

#[derive(Clone, Debug, Default)]
pub(crate) struct Deposed {
    /// The voters that act as leaders: the epoch, and since when each has worked next to a successor.
    voters: LeanMap<NodeId, (LeaderEpoch, Option<SimTime>)>,
    newest_quorum_epoch: LeaderEpoch,
    /// False only if all of `voters` have the newest epoch.
    may_have_deposed_voter: bool,
    /// The highest high watermark of the metadata log.
    committed: Offset,
    brokers: LeanMap<NodeId, LeanMap<TopicIdPartition, Replaced>>,
    /// The epochs in which the current process of each broker leads.
    leaders: LeanMap<TopicIdPartition, LeanMap<NodeId, LeaderEpoch>>,
    incarnations: LeanMap<NodeId, u32>,
    /// Brokers in a controlled shutdown that may not close their logs so far.
    draining: LeanSet<NodeId>,
}

/// A broker that acts as leader of a partition which has a later epoch.
#[derive(Clone, Debug)]
struct Replaced {
    epoch: LeaderEpoch,
    at: SimTime,
    /// The metadata below this offset contains the change.
    metadata_end: Offset,
    updates: u32,
    next_update: SimTime,
}

impl Deposed {
    pub(crate) fn observe(&mut self, source: Source<'_>, out: &mut Findings, now: &Conditions, fact: &Observation) {
        let node = source.node;
        if self.incarnations.insert(node, source.incarnation) != Some(source.incarnation) {
            self.node_down(node);
        }
        self.check_voters(source.ctx, out, now, source.at);
        match fact {
            Observation::QuorumLeader(fact) => {
                out.opportunity(DEPOSED_LEADER, u64::from(self.newest_quorum_epoch > LeaderEpoch(0)));
                self.voters.insert(node, (fact.epoch, None));
                self.may_have_deposed_voter = true;
                self.newest_quorum_epoch = self.newest_quorum_epoch.max(fact.epoch);
            }
            Observation::QuorumResigned(_) | Observation::QuorumEpoch(_) => {
                self.voters.remove(&node);
            }
            Observation::BrokerShuttingDown(fact) => {
                self.draining.insert(fact.broker);
            }
            Observation::BrokerFenced(fact) => {
                self.draining.remove(&fact.broker);
            }
            Observation::PartitionChanged(fact) if source.ctx.requires(Rule::DeposedLeaderStops) => {
                self.registered(out, source.at, fact.partition, fact.leader_epoch);
            }
            Observation::BecameLeader(fact) => {
                self.changed_role(node, fact.partition);
                self.leaders.entry(fact.partition).or_default().insert(node, fact.leader_epoch);
            }
            Observation::BecameFollower(fact) => self.changed_role(node, fact.partition),
            Observation::ReplicaRemoved(fact) => self.changed_role(node, fact.partition),
            Observation::ReplicaOffline(fact) => self.changed_role(node, fact.partition),
            Observation::ReplicaDamaged(fact) => self.changed_role(node, fact.partition),
            Observation::TopicDeleted(fact) => {
                self.brokers.values_mut().for_each(|all| all.retain(|id, _| id.topic != fact.topic));
            }
            Observation::HighWatermark(fact) if fact.partition == TopicIdPartition::METADATA => {
                self.committed = self.committed.max(fact.high_watermark);
                let has_disk = !now.without_disk.contains(&node) && !now.without_syncs.contains(&node);
                let serves = !now.down.contains(&node) || self.draining.contains(&node);
                self.got_metadata(source, out, fact.high_watermark, has_disk && serves);
            }
            _ => {}
        }
    }

    /// The controller committed a registration with this leader epoch.
    fn registered(&mut self, out: &mut Findings, at: SimTime, id: TopicIdPartition, epoch: LeaderEpoch) {
        for (node, led) in self.leaders.get(&id).into_iter().flatten().filter(|(_, led)| **led < epoch) {
            out.opportunity(DEPOSED_LEADER, 1);
            let new = Replaced { epoch: *led, at, metadata_end: self.committed, updates: 0, next_update: at };
            self.brokers.entry(*node).or_default().entry(id).or_insert(new);
        }
    }

    pub(crate) fn node_down(&mut self, node: NodeId) {
        self.voters.remove(&node);
        self.brokers.remove(&node);
        for leaders in self.leaders.values_mut() {
            leaders.remove(&node);
        }
    }

    fn changed_role(&mut self, node: NodeId, partition: TopicIdPartition) {
        self.leaders.entry(partition).or_default().remove(&node);
        if let Some(all) = self.brokers.get_mut(&node) {
            all.remove(&partition);
        }
    }

    fn got_metadata(&mut self, source: Source<'_>, out: &mut Findings, end: Offset, works: bool) {
        for (id, replaced) in self.brokers.get_mut(&source.node).into_iter().flatten() {
            if end < replaced.metadata_end || source.at < replaced.next_update {
                continue;
            }
            replaced.updates = if works { replaced.updates + 1 } else { 0 };
            replaced.next_update = SimTime(source.at.0.saturating_add(UPDATE_INTERVAL_NS));
            if replaced.updates == UPDATES {
                out.violation(DEPOSED_LEADER, source, || {
                    let (partition, node, at) = (source.partition(*id), source.name(), source.time());
                    let lines = vec![
                        format!("{partition}: {node} still acted as leader of epoch {} at {at}", replaced.epoch),
                        format!("that epoch ended at {}, and {node} had fetched the change", seconds(replaced.at)),
                    ];
                    about(source.ctx, *id, None, lines)
                });
            }
        }
    }

    /// `now` has held since the last call.
    pub(crate) fn check_voters(&mut self, ctx: &Context, out: &mut Findings, now: &Conditions, at: SimTime) {
        let Some(timeout) = ctx.quorum_fetch_timeout.filter(|_| self.may_have_deposed_voter) else { return };
        let newest = self.newest_quorum_epoch;
        self.voters.retain(|node, (epoch, since)| {
            *since = (*epoch < newest && now.can_write(*node, true)).then(|| since.unwrap_or(at));
            let is_late =
                |since: &SimTime| Duration::from_nanos(at.0.saturating_sub(since.0)) > timeout * FETCH_TIMEOUTS;
            let Some(since) = since.filter(is_late) else { return true };
            out.find(DEPOSED_LEADER, ctx, None, Some(at), || {
                cite::symptom(Symptom::StaleQuorumLeader);
                let (node, timeout) = (ctx.node_name(*node), timeout.as_secs_f64());
                vec![
                    format!("{node} still acted as leader of quorum epoch {epoch} at {}", seconds(at)),
                    format!("a later epoch had a leader at {}; the fetch timeout is {timeout:.3} s", seconds(since)),
                ]
            });
            false
        });
        self.may_have_deposed_voter = self.voters.values().any(|(epoch, _)| *epoch < newest);
    }
}
