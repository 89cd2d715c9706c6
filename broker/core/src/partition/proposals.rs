//! The leader's proposals to change the ISR, and the controller's answers (KIP-497).

use super::isr::{IsrState, Progress};
use super::leader::Leader;
use super::{AlterPartitionResponse, Output, ProposalId, Replica, Role};
use broker_planted::{Bug, planted};
use broker_types::observation::{IsrProposed, Mark};
use broker_types::observation::{ReplicasLagging, Setting};
use broker_types::{BrokerEpoch, BrokerId, ErrorCode, MonoTime, Observation};
use tracing::{debug, info};

impl Leader {
    /// The proposed ISR with broker epochs: each from the fetch that the decision was based on.
    fn proposed_isr(&self, local: (BrokerId, BrokerEpoch)) -> Box<[(BrokerId, Option<BrokerEpoch>)]> {
        let epoch_of = |id: BrokerId| match &self.isr {
            _ if id == local.0 => Some(local.1),
            IsrState::PendingExpand { joining, joining_epoch, .. } if *joining == id => *joining_epoch,
            _ => self.follower(id).and_then(|follower| follower.broker_epoch),
        };
        self.isr.proposed().into_iter().map(|id| (id, epoch_of(id))).collect()
    }
}

impl Replica {
    /// Whether a new change may be proposed now: one at a time, and not right after a refusal.
    fn may_propose(&self, now: MonoTime) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        leader.isr.is_settled() && self.outstanding.is_none() && now >= leader.no_proposal_before
    }

    /// Proposes to add the follower at `index` if it has everything that is committed.
    pub(super) fn maybe_expand_isr(&mut self, now: MonoTime, index: usize, out: &mut Vec<Output>) {
        if !self.may_propose(now) {
            return;
        }
        let Some(follower) = self.joining_follower(index) else { return };
        let (joining, joining_epoch) = (follower.id, follower.broker_epoch);
        let Role::Leader(leader) = &mut self.role else { return };
        let isr = leader.isr.committed().to_vec();
        leader.isr = IsrState::PendingExpand { isr, joining, joining_epoch, progress: Progress::AwaitMetadata };
        leader.recount(now);
        self.propose(out);
    }

    /// Proposes to remove the followers that have lagged for too long.
    pub(super) fn maybe_shrink_isr(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        if !self.may_propose(now) {
            return;
        }
        let leader_end = self.log.offsets().log_end;
        let lag = self.config.replica_lag_time_max;
        let local = self.config.local;
        let Role::Leader(leader) = &mut self.role else { return };
        let in_sync = |id: BrokerId| {
            id == local || leader.follower(id).is_some_and(|follower| follower.is_caught_up(now, leader_end, lag))
        };
        // A member that is not a replica any more always counts as lagging (KAFKA-9672).
        let leaving: Vec<BrokerId> = leader.isr.committed().iter().copied().filter(|id| !in_sync(*id)).collect();
        if leaving.is_empty() || leader.isr.committed().len() - leaving.len() < leader.min_isr && planted(Bug::R35) {
            return;
        }
        let timer = Setting::ReplicaLag.of(lag);
        let lagging = ReplicasLagging { partition: self.config.partition, replicas: leaving[..].into(), timer };
        out.push(Output::Observe(lagging.into()));
        let isr = leader.isr.committed().to_vec();
        leader.isr = IsrState::PendingShrink { isr, leaving, progress: Progress::AwaitMetadata };
        self.propose(out);
    }

    /// Sends the pending change to the controller.
    pub(super) fn propose(&mut self, out: &mut Vec<Output>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let Some((leader_epoch, partition_epoch)) = self.registration else { return };
        self.last_proposal += 1;
        let proposal = ProposalId(self.last_proposal);
        self.outstanding = Some(proposal);
        leader.isr.set_progress(Progress::Sent(proposal));
        let isr = leader.proposed_isr((self.config.local, self.local_broker_epoch));
        out.push(Output::Observe(Observation::IsrProposed(IsrProposed {
            partition: self.config.partition,
            leader_epoch,
            partition_epoch,
            isr: isr.iter().map(|(member, _)| *member).collect(),
        })));
        out.push(Output::ProposeIsr { proposal, isr, leader_epoch, partition_epoch });
    }

    pub(super) fn alter_partition_response(
        &mut self,
        now: MonoTime,
        response: AlterPartitionResponse,
        out: &mut Vec<Output>,
    ) {
        if self.outstanding == Some(response.proposal) {
            self.outstanding = None;
        }
        let backoff = self.config.alter_partition_backoff;
        let Role::Leader(leader) = &mut self.role else { return };
        // A follower that has just joined may still lag. As in Kafka, it has until the next regular check.
        if response.result.is_err() {
            leader.next_isr_check = leader.next_isr_check.min(now + backoff);
        }
        if leader.isr.progress() != Some(Progress::Sent(response.proposal)) {
            return; // Newer metadata or a new epoch has replaced the change.
        }
        let (partition, leader_epoch) = (self.config.partition, leader.epoch);
        match response.result {
            Ok(committed) => {
                let current = self.registration;
                if committed.leader_epoch != leader.epoch
                    || current.is_some_and(|(_, partition_epoch)| committed.partition_epoch < partition_epoch)
                {
                    leader.isr.set_progress(Progress::AwaitMetadata);
                    return;
                }
                // An equal partition epoch is valid, too: the ISR already was as proposed (KAFKA-12751).
                self.registration = Some((committed.leader_epoch, committed.partition_epoch));
                leader.isr = IsrState::new(&committed.isr);
                leader.recount(now);
                self.observe_isr(committed.isr, out);
                self.progress(now, out);
            }
            // The controller applied neither this proposal nor an earlier one, and will not apply a late copy.
            Err(error @ (ErrorCode::IneligibleReplica | ErrorCode::OperationNotAttempted)) => {
                info!(%partition, %leader_epoch, %error, "ISR change refused");
                leader.isr.revert();
                leader.recount(now);
                leader.no_proposal_before = now + backoff;
                let isr = leader.isr.committed().into();
                out.push(Output::Observe(Observation::Mark(Mark::IsrRejected)));
                self.observe_isr(isr, out);
                self.progress(now, out);
            }
            // The controller has newer metadata, which will arrive here. Until then the larger set counts.
            Err(
                error @ (ErrorCode::UnknownTopicOrPartition
                | ErrorCode::UnknownTopicId
                | ErrorCode::FencedLeaderEpoch
                | ErrorCode::InvalidUpdateVersion
                | ErrorCode::InvalidRequest
                | ErrorCode::NewLeaderElected),
            ) => {
                info!(%partition, %leader_epoch, %error, "ISR change refused");
                leader.isr.set_progress(Progress::AwaitMetadata);
                out.push(Output::Observe(Observation::Mark(Mark::IsrRejected)));
            }
            Err(error) => {
                debug!(%partition, %leader_epoch, %error, "no answer to an ISR change");
                leader.isr.set_progress(Progress::RetryAt(now + backoff));
            }
        }
    }
}
