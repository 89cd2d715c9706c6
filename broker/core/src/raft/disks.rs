//! Voters whose disk was replaced.
//!
//! Such a voter has forgotten its votes, and records that it acknowledged. It cannot distinguish that from its first
//! start, but its peers can: at each start, a voter introduces itself to them with a pre-vote, which contains its
//! directory id, and they remember the first id that they see. A voter with an empty log that a peer knows by another id
//! is *replaced*, durably. It then recovers in two steps:
//!
//! 1. It does not fetch until enough peers have answered its introduction that one of them was in every majority that
//!    included the old disk. It has the newest epoch then, and cannot help a deposed leader to commit.
//! 2. It does not vote until it has flushed what that epoch's leader had committed.
//!
//! If the other voters are not a majority, there is no such leader. A replaced voter therefore also votes, in a new epoch,
//! for a log that is as long as those of *all* other voters: no better one exists. It learns those lengths from their requests.
//! A late request can show a log as it was before the former disk helped it to grow. So a length counts only from a later epoch
//! than that voter had when it answered the introduction, which costs one more election.
//!
//! A late fetch of the former disk must not count as an acknowledgement of the new disk, so a leader that gets
//! such a fetch resigns.
//!
//! None of this is needed once the log has the voters with their disks (`voter_changes.rs`).

use super::follower::FetchState;
use super::{Output, PeerResponse, Raft, ReplicaKey, Request, Response, SendId, VoteRequest, retry_backoff};
use broker_planted::{Bug, planted};
use broker_types::lean::LeanMap;
use broker_types::observation::{QuorumDiskReplaced, QuorumRejoined};
use broker_types::{DirectoryId, ErrorCode, LeaderEpoch, MonoTime, NodeId, Offset, OffsetAndEpoch};
use std::collections::BTreeMap;

/// What a voter stores about the disks of the quorum.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct KnownDisks {
    /// The first directory id that each other voter has sent.
    pub peers: BTreeMap<NodeId, DirectoryId>,
    /// This voter had another disk, and has not recovered what was on it.
    pub is_replaced: bool,
}

#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct Disks {
    known: KnownDisks,
    /// The other voters. Empty on a replica that does not track disks.
    peers: LeanMap<NodeId, Peer>,
    /// The first high watermark that the leader of an epoch sent to this replaced voter.
    goal: Option<OffsetAndEpoch>,
}

/// What this process has exchanged with another voter.
#[derive(Clone, PartialEq, Debug)]
struct Peer {
    /// `None` once it is answered.
    introduction: Option<FetchState>,
    /// The epoch in its first answer.
    epoch: Option<LeaderEpoch>,
    /// From its latest request for a vote.
    log_end: Option<OffsetAndEpoch>,
    /// That request had a later epoch than its first answer, so it was not sent to the former disk.
    is_log_end_fresh: bool,
}

impl Disks {
    pub(super) fn wakeup(&self) -> MonoTime {
        self.peers.values().filter_map(|peer| Some(peer.introduction?.wakeup())).min().unwrap_or(MonoTime::NEVER)
    }

    pub(super) fn are_tracked(&self) -> bool {
        !self.peers.is_empty()
    }

    /// A voter with the directory id by which this one knows it.
    pub(super) fn address(&self, voter: ReplicaKey) -> ReplicaKey {
        ReplicaKey { directory: voter.directory.or(self.known.peers.get(&voter.id).copied()), ..voter }
    }

    /// Whether this voter may help to elect a log in `epoch`.
    pub(super) fn may_elect(&self, log_end: OffsetAndEpoch, epoch: LeaderEpoch, is_pre_vote: bool) -> bool {
        let is_outdone = |peer: &Peer| {
            let Some(seen) = peer.epoch.filter(|seen| *seen < epoch) else { return false };
            // No request can be fresh until a pre-vote has let the epoch rise.
            let counts = peer.is_log_end_fresh || is_pre_vote && seen.next() == epoch;
            peer.log_end.is_some_and(|theirs| theirs <= log_end) && (counts || planted(Bug::K21))
        };
        !self.known.is_replaced || self.peers.values().all(is_outdone)
    }
}

impl Raft {
    /// Makes a voter track the disks of the quorum, starting from its last [`Output::RememberDisks`]. Call it before the
    /// first step.
    #[must_use]
    pub fn tracking_disks(mut self, known: KnownDisks) -> Raft {
        let introduction = Some(FetchState::Ready { at: MonoTime(0), failures: 0 });
        let others = self.config.voters.ids().filter(|id| self.config.is_voter() && *id != self.config.node);
        let peers =
            others.map(|id| (id, Peer { introduction, epoch: None, log_end: None, is_log_end_fresh: false })).collect();
        self.disks = Disks { known, peers, goal: None };
        self
    }

    pub(super) fn introduces_itself(&self) -> bool {
        !self.history.is_recorded() || self.disks.known.is_replaced && self.config.is_voter()
    }

    /// Sends the introductions that are due. They promise nothing, and so need not wait for the disk.
    pub(super) fn introduce(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        if !self.introduces_itself() {
            return;
        }
        for (&to, peer) in &mut self.disks.peers {
            let Some(FetchState::Ready { at, failures }) = peer.introduction else { continue };
            if now < at {
                continue;
            }
            let request = VoteRequest {
                candidate: self.config.replica(),
                epoch: self.state.durable_epoch(),
                log_end: self.log.end_and_epoch(),
                pre_vote: true,
                voter: Some(ReplicaKey { id: to, directory: self.disks.known.peers.get(&to).copied() }),
            };
            let id = SendId(self.next_send);
            self.next_send += 1;
            peer.introduction = Some(FetchState::Asked { id, since: now, failures });
            out.push(Output::Send { to, id, request: Request::Vote(request) });
        }
    }

    /// Compares the directory ids in a request with the known ones. Returns the error for a sender that is replaced.
    pub(super) fn compare_disks(
        &mut self,
        now: MonoTime,
        request: &VoteRequest,
        out: &mut Vec<Output>,
    ) -> Option<ErrorCode> {
        if self.history.is_recorded() {
            let is_new = request.log_end.offset == Offset::ZERO && !self.config.voters.contains(request.candidate);
            return is_new.then_some(ErrorCode::InvalidVoterKey);
        }
        let sender = request.candidate.id;
        let peer = self.disks.peers.get_mut(&sender)?;

        let is_fresh = peer.epoch.is_some_and(|seen| seen < request.epoch);
        if is_fresh || !peer.is_log_end_fresh {
            peer.log_end = Some(request.log_end);
            peer.is_log_end_fresh = is_fresh;
        }

        let ours = request.voter.filter(|voter| voter.id == self.config.node).and_then(|voter| voter.directory);
        let is_due = match peer.introduction {
            Some(introduction) => matches!(introduction, FetchState::Ready { .. }),
            None => ours.is_none(),
        };
        if is_due {
            peer.introduction = Some(FetchState::Ready { at: now, failures: 0 });
        }
        if ours.is_some_and(|ours| ours != self.config.directory) {
            self.note_former_disk(sender, out);
        }
        let theirs = request.candidate.directory?;
        let Some(first) = self.disks.known.peers.get(&sender) else {
            self.disks.known.peers.insert(sender, theirs);
            out.push(Output::RememberDisks(self.disks.known.clone()));
            return None;
        };
        (*first != theirs && request.log_end.offset == Offset::ZERO).then_some(ErrorCode::InvalidVoterKey)
    }

    /// Returns whether the response belongs to an introduction.
    pub(super) fn on_introduced(
        &mut self,
        now: MonoTime,
        from: NodeId,
        id: SendId,
        response: Option<&PeerResponse>,
        out: &mut Vec<Output>,
    ) -> bool {
        let Some(peer) = self.disks.peers.get_mut(&from) else { return false };
        let failures = match peer.introduction {
            Some(FetchState::Asked { id: asked, failures, .. }) if asked == id => failures.saturating_add(1),
            _ => return false,
        };
        match response {
            Some(Response::Vote(answer)) if answer.error != Some(ErrorCode::BrokerNotAvailable) => {
                peer.introduction = None;
                peer.epoch.get_or_insert(answer.current.epoch);
                if answer.error == Some(ErrorCode::InvalidVoterKey) {
                    self.note_former_disk(from, out);
                }
                self.learn(now, answer.current, out);
            }
            _ => {
                let at = now + retry_backoff(&self.config, failures, &mut self.rng);
                peer.introduction = Some(FetchState::Ready { at, failures });
            }
        }
        true
    }

    /// Peers keep the first id forever. It means nothing to a voter that has recovered since.
    fn note_former_disk(&mut self, noticed_by: NodeId, out: &mut Vec<Output>) {
        if self.log.end() == Offset::ZERO && !self.disks.known.is_replaced {
            self.disks.known.is_replaced = true;
            out.push(Output::RememberDisks(self.disks.known.clone()));
            out.push(Output::Observe(QuorumDiskReplaced { noticed_by }.into()));
        }
    }

    /// Whether this replica may acknowledge records of `leader`.
    pub(super) fn may_follow(&self, leader: NodeId) -> bool {
        let Disks { known, peers, .. } = &self.disks;
        if known.is_replaced && self.config.is_voter() {
            let silent = peers.values().filter(|peer| peer.epoch.is_none()).count();
            return silent + 1 < self.config.voters.majority();
        }
        self.log.end() > Offset::ZERO || peers.get(&leader).is_none_or(|peer| peer.epoch.is_some())
    }

    /// The leader has accepted a fetch from the end of the flushed log.
    pub(super) fn maybe_rejoin(&mut self, high_watermark: Offset, out: &mut Vec<Output>) {
        if self.disks.known.is_replaced {
            let epoch = self.state.epoch();
            self.disks.goal.take_if(|goal| goal.epoch != epoch);
            let goal = *self.disks.goal.get_or_insert(OffsetAndEpoch { offset: high_watermark, epoch });
            // A record of this epoch follows everything that earlier leaders committed.
            if self.log.end_and_epoch() >= goal {
                self.rejoin(out);
            }
        }
    }

    pub(super) fn rejoin(&mut self, out: &mut Vec<Output>) {
        if std::mem::take(&mut self.disks.known.is_replaced) {
            out.push(Output::RememberDisks(self.disks.known.clone()));
            out.push(Output::Observe(QuorumRejoined { log_end: self.log.end() }.into()));
        }
    }
}
