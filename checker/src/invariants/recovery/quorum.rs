//! The recoveries of the metadata quorum, and since when brokers have been able to use its leader.

use super::availability::after;
use super::waits::{Deadline, Goal};
use super::{Recovery, Scan};
use crate::evidence::conditions::VoterList;
use crate::evidence::health::Process;
use crate::evidence::history::SimTime;
use crate::findings::{Findings, Source};
use broker_types::lean::LeanMap;
use broker_types::{LeaderEpoch, NodeId, Observation, TopicIdPartition};
use std::time::Duration;

#[derive(Clone, Debug, Default)]
pub(super) struct Quorum {
    /// The winner of the newest election, until it resigns or restarts.
    leader: Option<NodeId>,
    epoch: LeaderEpoch,
    elected_at: SimTime,
    /// Whether different nodes have led, so that a broker may still have the address of a former controller.
    has_moved: bool,
    first_leader: Option<NodeId>,
    members: LeanMap<NodeId, Member>,
    /// The committed voters and all that may replace them, and since when these have been the same.
    voters: (Vec<VoterList>, SimTime),
    /// A leader that has given up, and the voters that can succeed it.
    handover: Option<(NodeId, Vec<NodeId>)>,
}

/// What a voter or a broker has reported about the quorum.
#[derive(Clone, Debug, Default)]
struct Member {
    /// When its present process first took part.
    joined_at: Option<SimTime>,
    epoch: LeaderEpoch,
    /// The newest epoch whose leader it has found, and when it did.
    found: Option<(LeaderEpoch, SimTime)>,
    /// Whether it has given up on that leader since.
    is_seeking: bool,
}

/// An active controller that can commit records.
#[derive(Clone, Copy, Debug)]
pub(super) struct Controller {
    pub(super) node: NodeId,
    pub(super) since: SimTime,
}

impl Quorum {
    pub(super) fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    pub(super) fn has_moved(&self) -> bool {
        self.has_moved
    }

    fn follows_leader(&self, node: NodeId) -> bool {
        let member = self.members.get(&node).filter(|member| !member.is_seeking);
        member.and_then(|member| member.found).is_some_and(|(epoch, _)| epoch == self.epoch)
    }

    pub(super) fn restarted(&mut self, node: NodeId) {
        self.members.entry(node).or_default().joined_at = None;
        self.leader.take_if(|leader| *leader == node);
    }

    pub(super) fn voters_changed(&mut self, at: SimTime, possible: Vec<VoterList>) {
        if self.voters.0 != possible {
            self.voters = (possible, at);
        }
    }

    fn all_voters(&self) -> impl Iterator<Item = NodeId> {
        self.voters.0.iter().flatten().map(|(voter, _)| *voter)
    }
}

impl Recovery {
    /// Returns whether the fact changes what the quorum can do.
    pub(super) fn observe_quorum(&mut self, source: Source<'_>, out: &mut Findings, fact: &Observation) -> bool {
        let Source { ctx, at, node, .. } = source;
        let epoch = match fact {
            Observation::QuorumEpoch(fact) => fact.epoch,
            Observation::QuorumProspective(fact) => fact.epoch,
            Observation::QuorumLeader(fact) => fact.epoch,
            Observation::QuorumFollower(fact) => fact.epoch,
            Observation::QuorumResigned(fact) => fact.epoch,
            Observation::HighWatermark(fact) if fact.partition == TopicIdPartition::METADATA => LeaderEpoch::default(),
            _ => return false,
        };

        let member = self.quorum.members.entry(node).or_default();
        let is_first = member.joined_at.is_none();
        member.joined_at.get_or_insert(at);
        member.epoch = member.epoch.max(epoch);

        match fact {
            Observation::HighWatermark(_) => return is_first,
            Observation::QuorumProspective(_) => member.is_seeking = true,
            Observation::QuorumFollower(_) | Observation::QuorumLeader(_) => {
                member.found = member.found.filter(|(known, _)| *known >= epoch).or(Some((epoch, at)));
                member.is_seeking = false;
            }
            _ => {}
        }

        let is_standing = matches!(fact, Observation::QuorumProspective(_)) || epoch > self.quorum.epoch;
        if let Some((former, _)) = self.quorum.handover.take_if(|_| is_standing) {
            self.waits.achieved(ctx, out, Goal::Handover(former), at);
        }

        let quorum = &mut self.quorum;
        match fact {
            Observation::QuorumLeader(_) if epoch >= quorum.epoch => {
                quorum.has_moved |= *quorum.first_leader.get_or_insert(node) != node;
                quorum.leader = Some(node);
                quorum.epoch = epoch;
                quorum.elected_at = at;
                self.waits.achieved(ctx, out, Goal::Election, at);
            }
            Observation::QuorumResigned(_) if epoch == quorum.epoch => self.leader_gave_up(at, node),
            _ => {}
        }
        true
    }

    /// `node` has resigned, or has exited after a request to shut down. If it led, it had to inform the other voters.
    pub(super) fn leader_gave_up(&mut self, at: SimTime, node: NodeId) {
        if self.quorum.leader.take_if(|leader| *leader == node).is_none() {
            return;
        }

        // A leader that has learned of a later epoch does not tell the voters to elect another one.
        let quorum = &self.quorum;
        if quorum.members.values().all(|member| member.epoch <= quorum.epoch) {
            let others = quorum.all_voters().filter(|voter| *voter != node && quorum.follows_leader(*voter));
            self.quorum.handover = Some((node, others.collect()));
            self.waits.expect(Goal::Handover(node), at, None);
        }
    }

    /// Since when a voter has been able to vote and to copy the log. A node with both roles stops its broker first.
    fn votes_since(&self, voter: NodeId) -> Option<SimTime> {
        let joined = self.quorum.members.get(&voter)?.joined_at?;
        let is_leaving = self.availability.is_stopping(voter) && !self.brokers.is_unfenced(voter);
        let runs = self.availability.runs_since(voter)?;
        (!is_leaving).then_some(runs.max(joined))
    }

    /// The leader of the quorum, if it has a working majority in every possible set of voters.
    pub(super) fn working_controller(&self, timeout: Duration) -> Option<Controller> {
        let Recovery { quorum, availability, .. } = self;
        let node = quorum.leader?;
        let mut since = self.votes_since(node)?.max(quorum.elected_at).max(quorum.voters.1);

        for voters in &quorum.voters.0 {
            let supports = |&(voter, has_its_disk): &(NodeId, bool)| {
                let is_follower = has_its_disk && quorum.members.get(&voter)?.epoch <= quorum.epoch;
                let connected = availability.connected_since(node, voter, timeout)?;
                is_follower.then_some(self.votes_since(voter)?.max(connected))
            };
            let mut times: Vec<SimTime> = voters.iter().filter_map(supports).collect();
            times.sort();
            since = since.max(*times.get(voters.len() / 2)?);

            // A leader that is being removed resigns soon.
            voters.contains(&(node, true)).then_some(())?;
        }
        Some(Controller { node, since })
    }

    /// Since when a running broker has been able to fetch new metadata.
    pub(super) fn informed_since(&self, scan: Scan<'_>, broker: NodeId) -> Option<SimTime> {
        let Recovery { quorum, availability, .. } = self;
        let controller = scan.controller?;
        let connected = |voter| availability.connected_since(broker, voter, scan.limits.timers.quorum_request);
        let since = controller.since.max(availability.runs_since(broker)?).max(connected(controller.node)?);

        if let Some((_, found)) = quorum.members.get(&broker)?.found.filter(|(epoch, _)| *epoch == quorum.epoch) {
            return Some(since.max(found));
        }

        // The broker still has to find the controller, for which it needs the other voters.
        let mut running = quorum.all_voters().filter(|voter| availability.stopped_since(*voter).is_none());
        let searches_since = running.try_fold(since, |since, voter| Some(since.max(connected(voter)?)))?;
        Some(after(searches_since, scan.limits.discovery()))
    }

    /// The deadline for a step that begins with a request of `broker` to the controller.
    pub(super) fn deadline_of_request(&self, scan: Scan<'_>, broker: NodeId, limit: Duration) -> Option<Deadline> {
        let timeout = scan.limits.controller_request();
        let connected = self.availability.connected_since(broker, scan.controller?.node, timeout)?;

        // Apache Kafka sends the first request after an election to the former controller, however late that is.
        let limit = if self.quorum.has_moved { limit + timeout } else { limit };
        Some(Deadline { since: self.informed_since(scan, broker)?.max(connected), limit, actor: Some(broker) })
    }

    pub(super) fn scan_quorum(&mut self, scan: Scan<'_>) {
        if self.lacks_leader() {
            self.waits.expect(Goal::Election, scan.at, self.election_deadline(scan));
        } else {
            self.waits.cancel(Goal::Election);
        }

        let Some((former, successors)) = &self.quorum.handover else { return };
        let goal = Goal::Handover(*former);
        match self.waits.began(goal).and_then(|began| self.handover_deadline(scan, began, *former, successors)) {
            Some(deadline) => self.waits.expect(goal, scan.at, Some(deadline)),
            None => {
                self.waits.cancel(goal);
                self.quorum.handover = None;
            }
        }
    }

    /// Whether the quorum certainly has no leader that can commit.
    fn lacks_leader(&self) -> bool {
        let Recovery { quorum, availability, .. } = self;
        let Some(leader) = quorum.leader.filter(|leader| availability.stopped_since(*leader).is_none()) else {
            return true;
        };
        quorum.voters.0.iter().any(|voters| {
            let heard = voters.iter().filter(|(voter, _)| availability.silent_since(*voter, leader).is_none());
            heard.count() * 2 <= voters.len()
        })
    }

    /// An election needs a majority whose members all reach each other. A slow voter can disturb any number of rounds.
    fn election_deadline(&self, scan: Scan<'_>) -> Option<Deadline> {
        let [voters] = &self.quorum.voters.0[..] else { return None };
        let availability = &self.availability;
        let connected = |a, b| availability.connected_since(a, b, scan.limits.timers.quorum_request);

        let mut since = self.quorum.voters.1;
        let running = voters.iter().map(|(voter, _)| *voter).filter(|id| availability.stopped_since(*id).is_none());
        for voter in running.clone() {
            since = since.max(availability.runs_since(voter)?);
            for other in running.clone() {
                since = since.max(availability.silent_since(voter, other).or_else(|| connected(voter, other))?);
            }
        }

        let able = voters.iter().filter(|(_, has_its_disk)| *has_its_disk);
        let able: Vec<(NodeId, SimTime)> = able.filter_map(|(id, _)| Some((*id, self.votes_since(*id)?))).collect();
        let majority = able.iter().find_map(|first| {
            let mut group = vec![*first];
            for next in able.iter().filter(|next| *next != first) {
                if group.iter().all(|(member, _)| !availability.is_severed(*member, next.0)) {
                    group.push(*next);
                }
            }
            (group.len() * 2 > voters.len()).then_some(group)
        })?;

        let since = majority.iter().map(|(_, since)| *since).fold(since, SimTime::max);
        Some(Deadline { since, limit: scan.limits.election()?, actor: None })
    }

    /// `None` once a fault may have kept the resignation of `former` from the other voters.
    fn handover_deadline(
        &self,
        scan: Scan<'_>,
        began: SimTime,
        former: NodeId,
        successors: &[NodeId],
    ) -> Option<Deadline> {
        let Recovery { quorum, availability, .. } = self;
        let [voters] = &quorum.voters.0[..] else { return None };
        let has_exited = availability.health().processes.get(&former) == Some(&Process::Exited);
        let was_reliable = has_exited || availability.runs_since(former).is_some_and(|since| since <= began);

        let was_reached = |voter: &&NodeId| {
            let connected = availability.connected_since(former, **voter, scan.limits.timers.quorum_request);
            let since = connected.zip(self.votes_since(**voter)).map(|(connected, votes)| connected.max(votes));
            voters.contains(&(**voter, true)) && since.is_some_and(|since| since <= began)
        };
        let reached = successors.iter().filter(was_reached).count();
        let others = voters.iter().filter(|(voter, _)| *voter != former).count();

        let deadline = Deadline { since: began, limit: scan.limits.handover(reached == others), actor: None };
        (was_reliable && reached > 0).then_some(deadline)
    }
}
