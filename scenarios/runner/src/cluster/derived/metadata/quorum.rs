//! The metadata quorum: its elections, and how far it has committed.

use crate::cluster::derived::Deriver;
use crate::cluster::derived::replicas::log_files::control_record;
use crate::cluster::derived::replicas::{Folder, Key, Role};
use broker_types::observation::{QuorumEpoch, QuorumFollower, QuorumLeader, QuorumResigned, QuorumVote, QuorumVoters};
use broker_types::{LeaderEpoch, NodeId, TopicIdPartition};
use broker_wire::messages::VoteRequest;
use broker_wire::record_batch::RecordBatch;
use broker_wire::records::control::ControlRecord;

use serde::Deserialize;

/// The file `quorum-state`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct State {
    leader_id: i32,
    leader_epoch: i32,
}

impl Deriver {
    /// Votes and epochs are not taken from this file, because they bind a node only once it has told another.
    pub(crate) fn read_quorum_state(&mut self, key: &Key, folder: &Folder) -> Option<()> {
        let state: State = serde_json::from_str(&folder.text("quorum-state")?).ok()?;
        let (node, leader, epoch) = (key.0, NodeId(state.leader_id), LeaderEpoch(state.leader_epoch));
        let key = self.used(node, TopicIdPartition::METADATA)?;
        let role = match self.replica(&key).role {
            Role::Leader(led) if led == epoch => return None,
            _ if leader.0 < 0 || leader == node => Role::None,
            _ => Role::Follower(epoch),
        };
        if self.change_role(&key, role) && role != Role::None {
            self.report(node, QuorumFollower { epoch, leader });
        }
        Some(())
    }

    /// Returns whether it had another role.
    pub(crate) fn change_role(&mut self, key: &Key, role: Role) -> bool {
        let former = std::mem::replace(&mut self.replica(key).role, role);
        if let Role::Leader(epoch) = former {
            self.report(key.0, QuorumResigned { epoch });
        }
        former != role
    }

    /// A leader begins its epoch with a record that names it.
    pub(crate) fn lead_quorum(&mut self, key: &Key, batch: &RecordBatch) -> Option<()> {
        let (start, epoch) = (batch.summary().base_offset, batch.summary().leader_epoch?);
        let ControlRecord::LeaderChange(change) = control_record(batch)? else { return None };
        if change.leader != key.0 || !self.quorum_leaders.insert((epoch, key.0)) {
            return None;
        }
        self.change_role(key, Role::Leader(epoch));
        let replica = self.replica(key);
        replica.epoch_start = start;
        replica.copied.clear();
        self.report(key.0, QuorumLeader { epoch, start });
        Some(())
    }

    pub(crate) fn voters_appended(&mut self, node: NodeId, leads: bool, batch: &RecordBatch) -> Option<()> {
        let summary = batch.summary();
        for (index, record) in (0..).zip(batch.records(batch.size()).ok()?.flatten()) {
            let Ok(ControlRecord::Voters(set)) = ControlRecord::decode(&record.key?, &record.value?) else { continue };
            let mut voters: Vec<_> = set.voters.iter().map(|voter| (voter.id, voter.directory)).collect();
            voters.sort();
            let (offset, epoch) = (summary.base_offset + index, summary.leader_epoch?);
            let removed_itself = (leads && voters.iter().all(|(id, _)| *id != node)).then(|| self.world.now());
            if let Some(process) = self.process(node) {
                process.removed_itself = removed_itself;
            }

            if leads {
                self.report(node, QuorumVoters { offset, epoch, voters: voters.into() });
            }
            if self.process(node).is_some_and(|process| Some(offset) < process.truncated_metadata) {
                self.note_sign(
                    crate::cluster::derived::bug_symptoms::VOTERS_AT_TRUNCATED_OFFSET,
                    node,
                    broker_types::TopicIdPartition::METADATA,
                );
            }
        }
        Some(())
    }

    /// The leader of the quorum has appended a batch.
    pub(crate) fn note_removed_leader(&mut self, leader: NodeId) {
        let removed = self.process(leader).and_then(|process| process.removed_itself);
        if removed.is_some_and(|at| self.world.now().since(at).as_secs() >= 5) {
            self.note_sign(
                crate::cluster::derived::bug_symptoms::LEADS_AFTER_REMOVAL,
                leader,
                broker_types::TopicIdPartition::METADATA,
            );
        }
    }

    /// A message may have waited for its connection, so only the first one of a process can show that its epoch went back.
    pub(crate) fn epoch_shown(&mut self, node: NodeId, epoch: LeaderEpoch) -> Option<()> {
        let known = &mut self.process(node)?.quorum_epoch;
        if *known < Some(epoch) {
            *known = Some(epoch);
            self.report(node, QuorumEpoch { epoch });
        }
        Some(())
    }

    /// A leader that asks for votes has resigned.
    pub(crate) fn vote_requested(&mut self, node: NodeId, request: &VoteRequest) -> Option<()> {
        let asked = request.topics.first()?.partitions.first()?;
        // Our controller also introduces its disk with a pre-vote, in any role.
        let wanted = asked.replica_epoch + i32::from(asked.pre_vote && self.shared.behavior().pre_votes_in_own_epoch);
        let is_later = |(_, led): &(Key, LeaderEpoch)| wanted > led.0;
        if let Some((key, _)) = self.leading(node, TopicIdPartition::METADATA).filter(is_later) {
            self.change_role(&key, Role::None);
        }
        self.vote_given(node, request)
    }

    /// `node` has sent this request, or has granted it.
    pub(crate) fn vote_given(&mut self, node: NodeId, request: &VoteRequest) -> Option<()> {
        let asked = request.topics.first()?.partitions.first().filter(|asked| !asked.pre_vote)?;
        let epoch = LeaderEpoch(asked.replica_epoch);
        self.epoch_shown(node, epoch);
        self.report(node, QuorumVote { epoch, candidate: NodeId(asked.replica_id.0) });
        Some(())
    }
}
