//! Changes of the voters (KIP-853).
//!
//! The active controller assigns all offsets of its epoch, so it reserves those of a Voters record, and reports when they are
//! committed. A change is decided only while no other input waits, so that both machines have the same end of the log.

use super::{Failure, Next, Quorum};
use crate::mailbox::quorum::VoterRequest;
use crate::storage::StorageError;
use broker_core::controller::{self, ControllerRequest, Refusal};
use broker_core::raft::{self, RaftRole, VoterChange};
use broker_types::ErrorCode;
use broker_types::lean::LeanMap;
use broker_wire::records::control::Voters;
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::sync::oneshot;

type Answer = Result<(), Refusal>;

#[derive(Default)]
pub(super) struct VoterWork {
    /// This controller was formatted for voters that can change, so it sets `kraft.version` to 1 as soon as it can.
    pub(super) upgrades: bool,
    pub(super) requests: VecDeque<VoterRequest>,
    /// The answers that wait for a commit.
    answers: LeanMap<controller::RequestId, (oneshot::Sender<Answer>, Answer)>,
    /// The last record that was stored as the voters to start with.
    remembered: Option<Arc<Voters>>,
}

impl VoterWork {
    /// The controller has committed the offsets of this request, or has failed to.
    pub(super) fn answer(&mut self, id: controller::RequestId, committed: Answer) {
        if let Some((reply, answer)) = self.answers.remove(&id) {
            let _ = reply.send(committed.and(answer));
        }
    }
}

impl Quorum {
    /// Decides one change of the voters, if there is one. Returns whether there was.
    pub(super) async fn change_voters(&mut self) -> Result<bool, Failure> {
        let Some(VoterRequest { change, validate_only, reply }) = self.voters.requests.pop_front() else {
            let Some(Ok(Some(record))) = self.own_change().map(|change| self.decide(&change)) else { return Ok(false) };
            return self.reserve(Some(record), None).await;
        };
        match self.decide(&change) {
            Ok(_) if validate_only => drop(reply.send(Ok(()))),
            Ok(record) => drop(self.reserve(record, Some((reply, Ok(())))).await?),
            // These depend on the voters, which another leader may have changed. A commit proves that there is none.
            Err(refusal) if matches!(refusal.error, ErrorCode::DuplicateVoter | ErrorCode::VoterNotFound) => {
                self.reserve(None, Some((reply, Err(refusal)))).await?;
            }
            Err(refusal) => drop(reply.send(Err(refusal))),
        }
        Ok(true)
    }

    /// What a leader records without a request: the upgrade, or its own new address.
    fn own_change(&self) -> Option<VoterChange> {
        let (book, own) = (&self.node.controllers, self.node.controllers.own()?);
        match self.raft.recorded_voters().map(|record| &record.voters[..]) {
            _ if self.raft.role() != RaftRole::Leader => None,
            None if self.voters.upgrades => Some(book.upgrade()),
            Some(voters) if voters.iter().any(|voter| book.has_moved(voter)) => {
                Some(VoterChange::Move(book.listener(own)))
            }
            _ => None,
        }
    }

    /// Returns `None` if nothing changes.
    fn decide(&self, change: &VoterChange) -> Result<Option<Arc<Voters>>, Refusal> {
        let record = self.raft.voters_after(self.node.env.mono(), change)?;
        let controller = self.controller.as_ref().ok_or(ErrorCode::NotLeaderOrFollower)?;
        controller.check_voter_change(self.raft.recorded_voters().is_none())?;
        Ok(Some(Arc::new(record)).filter(|record| Some(record) != self.raft.recorded_voters()))
    }

    /// Appends a Voters record, or any record, and answers when that is committed. Returns whether it was appended.
    async fn reserve(
        &mut self,
        record: Option<Arc<Voters>>,
        answer: Option<(oneshot::Sender<Answer>, Answer)>,
    ) -> Result<bool, Failure> {
        let (id, mut out) = (controller::RequestId(self.draw_id()), Vec::new());
        self.voters.answers.extend(answer.map(|answer| (id, answer)));
        let is_first = record.is_some() && self.raft.recorded_voters().is_none();
        let request = ControllerRequest::ReserveOffsets(1 + usize::from(is_first));
        if let Some(controller) = &mut self.controller {
            controller.step(self.node.env.mono(), controller::Input::Request { id, request }, &mut out);
        }
        let is_reserved = matches!(out.first(), Some(controller::Output::Propose { .. }));
        for output in out {
            match (output, &record) {
                (controller::Output::Propose { epoch, base, .. }, Some(voters)) => {
                    assert_eq!(base, self.raft.log().end(), "the controller's base offset is the log end");
                    self.step_raft(raft::Input::AppendVoters { epoch, voters: voters.clone() }).await?;
                }
                (output, _) => self.execute_for_controller(output),
            }
        }
        Ok(is_reserved)
    }

    /// Passes on the voters that raft uses now.
    pub(super) fn publish_voters(&mut self) {
        self.node.controllers.record(self.raft.recorded_voters().cloned());
        let ids = self.raft.config().voters.ids().collect();
        self.next.push_back(Next::Controller(controller::Input::VotersChanged(ids)));
    }

    /// Acts on the last Voters record, once it is replayed.
    pub(super) async fn remember_voters(&mut self) -> Result<(), StorageError> {
        let Some(record) = self.raft.voters_below(self.image.end().offset) else { return Ok(()) };
        self.node.controllers.upgraded();
        if Some(record) == self.raft.recorded_voters() && self.voters.remembered.as_ref() != Some(record) {
            let addresses = self.node.controllers.addresses(record);
            self.voters.remembered = Some(record.clone());
            crate::initial_voters::remember(&self.node.env, &self.node.config, addresses).await?;
        }
        Ok(())
    }
}
