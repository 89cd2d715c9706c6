//! Changes of the voters (KIP-853).
//!
//! A replica uses the last Voters record in its log, committed or not. Without one, it uses the configured voters (`kraft.version` 0).
//! Any two majorities that can exist at the same time have a common voter, because:
//!
//! - each record adds or removes at most one voter;
//! - a leader writes one only when the one before, and a record of its own epoch, are committed.
//!
//! A leader that removes itself leads until that is committed, without counting itself. Until then it also stands for election,
//! because it may be the only replica with that record.

use super::{Output, Raft, ReplicaKey, Role, VoterSet};
use crate::controller::Refusal;
use broker_planted::{Bug, planted};
use broker_types::observation::QuorumVoters;
use broker_types::{DirectoryId, ErrorCode, LeaderEpoch, MonoTime, NodeId, Offset};
use broker_wire::records::control::{RecordedVoter, VoterListener, Voters};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A Voters record with its offset. That of a snapshot has the last offset that the snapshot covers.
pub type VotersAt = (Offset, Arc<Voters>);

/// What the leader is asked to record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum VoterChange {
    /// The configured voters, at these addresses. This sets `kraft.version` to 1.
    Upgrade(BTreeMap<NodeId, VoterListener>),
    Add(RecordedVoter),
    Remove(NodeId, DirectoryId),
    /// Another address of the leader.
    Move(VoterListener),
    /// Other listeners of a voter, which asks in this epoch.
    Update(LeaderEpoch, RecordedVoter),
}

#[derive(Clone, PartialEq, Debug)]
pub(super) struct VoterHistory {
    configured: VoterSet,
    /// Oldest first. At most one is below the start of the log.
    records: Vec<VotersAt>,
}

impl VoterHistory {
    pub(super) fn new(configured: VoterSet, records: Vec<VotersAt>) -> Self {
        VoterHistory { configured, records }
    }

    pub(super) fn current(&self) -> VoterSet {
        let recorded = self
            .records
            .last()
            .and_then(|(_, record)| VoterSet::new(record.voters.iter().map(|voter| (voter.id, Some(voter.directory)))));
        recorded.unwrap_or_else(|| self.configured.clone())
    }

    pub(super) fn is_recorded(&self) -> bool {
        !self.records.is_empty()
    }

    fn is_committed(&self, high_watermark: Offset) -> bool {
        self.records.last().is_none_or(|(at, _)| *at < high_watermark)
    }

    /// Whether `replica` was a voter before the last record, which may not be committed.
    pub(super) fn is_leaving(&self, replica: ReplicaKey, high_watermark: Offset) -> bool {
        let [.., (_, before), _] = &self.records[..] else { return false };
        let is_it = |voter: &RecordedVoter| (voter.id, Some(voter.directory)) == (replica.id, replica.directory);
        !self.is_committed(high_watermark) && before.voters.iter().any(is_it)
    }

    pub(super) fn advance_start(&mut self, start: Offset) {
        let below = self.records.partition_point(|(at, _)| *at < start);
        self.records.drain(..below.saturating_sub(1));
    }
}

fn refuse<T>(error: ErrorCode, why: impl Into<Box<str>>) -> Result<T, Refusal> {
    Err(Refusal::new(error, why))
}

impl Raft {
    /// The last Voters record of the log; `None` with `kraft.version` 0.
    #[must_use]
    pub fn recorded_voters(&self) -> Option<&Arc<Voters>> {
        self.history.records.last().map(|(_, record)| record)
    }

    /// The last Voters record below `end`, which is not below the start of the log.
    #[must_use]
    pub fn voters_below(&self, end: Offset) -> Option<&Arc<Voters>> {
        self.history.records.iter().rfind(|(at, _)| *at < end).map(|(_, record)| record)
    }

    /// Returns the record for [`Input::AppendVoters`](super::Input::AppendVoters), which must be the next input.
    ///
    /// # Errors
    /// Kafka's, in its order.
    pub fn voters_after(&self, now: MonoTime, change: &VoterChange) -> Result<Voters, Refusal> {
        let Role::Leader(leader) = &self.role else {
            return refuse(ErrorCode::NotLeaderOrFollower, "this controller is not the leader of the quorum");
        };
        if !leader.has_committed(self.high_watermark) {
            return refuse(ErrorCode::RequestTimedOut, "the leader has not committed a record of its epoch yet");
        }
        if !self.history.is_committed(self.high_watermark) && !planted(Bug::K13) {
            return refuse(ErrorCode::RequestTimedOut, "another change of the voters is not committed yet");
        }
        let mut voters = match (self.recorded_voters(), change) {
            (Some(record), _) => record.voters.clone(),
            (None, VoterChange::Upgrade(_)) => Vec::new(),
            (None, _) => {
                let why = "the voters are static; upgrade the feature kraft.version to 1 first";
                return refuse(ErrorCode::UnsupportedVersion, why);
            }
        };
        match change {
            VoterChange::Upgrade(_) if !voters.is_empty() => {}
            VoterChange::Upgrade(listeners) => {
                for id in self.config.voters.ids() {
                    let directory =
                        if id == self.config.node { Some(self.config.directory) } else { leader.disk_of(id) };
                    let Some((directory, listener)) = directory.zip(listeners.get(&id)) else {
                        return refuse(
                            ErrorCode::InvalidUpdateVersion,
                            format!("voter {id} has not fetched from this leader"),
                        );
                    };
                    voters.push(RecordedVoter::new(id, directory, vec![listener.clone()]));
                }
            }
            VoterChange::Add(new) => {
                if self.config.voters.contains_id(new.id) {
                    return refuse(ErrorCode::DuplicateVoter, format!("node {} is a voter already", new.id));
                }
                let key = ReplicaKey { id: new.id, directory: Some(new.directory) };
                if !leader.has_caught_up(key, now, self.config.fetch_timeout) {
                    let why = format!("node {} with the directory {} has not caught up", new.id, new.directory);
                    return refuse(ErrorCode::RequestTimedOut, why);
                }
                voters.push(new.clone());
                voters.sort_by_key(|voter| voter.id);
            }
            VoterChange::Remove(id, directory) => {
                let Some(at) = voters.iter().position(|voter| (voter.id, voter.directory) == (*id, *directory)) else {
                    return refuse(
                        ErrorCode::VoterNotFound,
                        format!("node {id} with the directory {directory} is not a voter"),
                    );
                };
                if voters.len() == 1 {
                    return refuse(ErrorCode::VoterNotFound, format!("node {id} is the last voter"));
                }
                voters.remove(at);
            }
            VoterChange::Update(epoch, _) if *epoch < self.state.epoch() => {
                return Err(ErrorCode::FencedLeaderEpoch.into());
            }
            VoterChange::Update(epoch, _) if *epoch > self.state.epoch() => {
                return Err(ErrorCode::UnknownLeaderEpoch.into());
            }
            VoterChange::Update(_, new) => {
                let old = voters.iter_mut().find(|voter| (voter.id, voter.directory) == (new.id, new.directory));
                old.ok_or(ErrorCode::VoterNotFound)?.clone_from(new);
            }
            VoterChange::Move(listener) => {
                for own in voters.iter_mut().filter(|voter| voter.id == self.config.node) {
                    own.listeners = vec![listener.clone()];
                }
            }
        }
        Ok(Voters { voters })
    }

    pub(super) fn append_voters(
        &mut self,
        now: MonoTime,
        epoch: LeaderEpoch,
        record: Arc<Voters>,
        out: &mut Vec<Output>,
    ) {
        assert!(
            matches!(self.role, Role::Leader(_)) && epoch == self.state.epoch(),
            "only the leader changes the voters"
        );
        let (at, is_first) = (self.log.end(), !self.history.is_recorded());
        let offset = self.log.append(epoch, 1 + i64::from(is_first)) + -1;
        out.push(Output::AppendVoters { at, epoch, voters: record.clone(), is_first });
        let voters = record.voters.iter().map(|voter| (voter.id, voter.directory)).collect();
        out.push(Output::Observe(QuorumVoters { offset, epoch, voters }.into()));
        self.change_history(|records| records.push((offset, record)), out);
        if let Role::Leader(leader) = &mut self.role {
            leader.adopt_voters(&self.config, now);
        }
    }

    /// Takes over the records among batches that were just appended.
    pub(super) fn read_voters(&mut self, fetched: &[VotersAt], out: &mut Vec<Output>) {
        let end = self.log.end();
        self.change_history(|records| records.extend(fetched.iter().filter(|(at, _)| *at < end).cloned()), out);
    }

    pub(super) fn truncate_voters(&mut self, to: Offset, out: &mut Vec<Output>) {
        self.change_history(|records| records.retain(|(at, _)| *at < to), out);
    }

    /// The log was replaced by a snapshot with this record.
    pub(super) fn restart_voters(&mut self, record: Option<Arc<Voters>>, out: &mut Vec<Output>) {
        let at = self.log.start() + -1;
        self.change_history(|records| *records = record.map(|record| (at, record)).into_iter().collect(), out);
    }

    fn change_history(&mut self, change: impl FnOnce(&mut Vec<VotersAt>), out: &mut Vec<Output>) {
        let before = self.recorded_voters().cloned();
        change(&mut self.history.records);
        if before.as_ref() != self.recorded_voters() {
            self.config.voters = self.history.current();
            out.push(Output::VotersChanged);
        }
    }

    /// Whether this replica asks for votes when it has no leader.
    pub(super) fn may_stand(&self) -> bool {
        self.config.is_voter() || self.history.is_leaving(self.config.replica(), self.high_watermark)
    }

    /// Whether its fetches may count towards a commit, now or after a record that it does not have yet.
    pub(super) fn must_flush(&self) -> bool {
        self.config.is_voter() || self.config.may_become_voter
    }
}
