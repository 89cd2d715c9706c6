//! Commits offsets and looks them up.
//!
//! Commits are sent one after the other, in the order of the calls. A retry can therefore never overwrite a newer commit. If
//! the group moves on to another generation while a commit is on its way, the commit is sent again under the new one, as long
//! as the member has held its partitions all the time.

use super::events::{
    CommitError, CommitFacts, CommittedOffsets, CommittedPartition, OffsetAndMetadata, OwnedPartition,
};
use super::ownership::Ownership;
use super::requests::{Ask, Identity, Output, Requests, error_of, is_temporary, is_topic};
use crate::connection::Answer;
use crate::error::ClientError;
use broker_types::{ErrorCode, GroupId, MonoTime};
use broker_wire::messages::{OffsetCommitResponse, OffsetFetchResponse, Response};
use std::collections::VecDeque;
use std::time::Duration;

/// The result of a commit or lookup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Settled {
    Commit {
        number: u64,
        is_automatic: bool,
        result: Result<CommitFacts, CommitError>,
    },
    Lookup {
        number: u64,
        result: Result<CommittedOffsets, ClientError>,
    },
    /// The committed offsets of new partitions.
    Located(Result<CommittedOffsets, ClientError>),
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Attempts {
    /// The request in flight.
    token: Option<u64>,
    sent_at: MonoTime,
    not_before: MonoTime,
    failures: u32,
    deadline: MonoTime,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Commit {
    number: u64,
    is_automatic: bool,
    facts: CommitFacts,
    /// Under which the last request was sent.
    identity: Option<Identity>,
    /// For each partition, since when the member holds it.
    holds: Vec<Option<u64>>,
    /// A request without a response, or with an error after which the commit may still succeed.
    is_doubtful: bool,
    attempts: Attempts,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Lookup {
    /// `None` for the member's new partitions.
    number: Option<u64>,
    partitions: Vec<OwnedPartition>,
    attempts: Attempts,
}

/// The member, as commits and lookups need it.
#[derive(Clone, Copy)]
pub(super) struct Standing<'a> {
    /// `None` while the consumer is not a member.
    pub(super) identity: Option<&'a Identity>,
    pub(super) ownership: &'a Ownership,
}

/// The commits and lookups without a result.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Offsets {
    group: GroupId,
    /// The limit for all attempts.
    timeout: Duration,
    commits: VecDeque<Commit>,
    lookups: Vec<Lookup>,
    last_number: u64,
    /// The member is closing, so it will not join a later generation.
    pub(super) is_closing: bool,
}

impl Offsets {
    pub(super) fn new(group: GroupId, timeout: Duration) -> Self {
        Offsets { group, timeout, commits: VecDeque::new(), lookups: Vec::new(), last_number: 0, is_closing: false }
    }

    /// Adds a commit. Returns its number.
    pub(super) fn commit(
        &mut self,
        now: MonoTime,
        offsets: Vec<CommittedPartition>,
        is_automatic: bool,
        standing: Standing<'_>,
    ) -> u64 {
        self.last_number += 1;
        let holds = offsets.iter().map(|offset| standing.ownership.hold(&offset.partition)).collect();
        let identity = standing.identity.cloned();
        let facts = CommitFacts {
            group: self.group.clone(),
            generation: None,
            offsets,
            asked_at: None,
            settled_at: now,
            unanswered: 0,
        };
        let (number, attempts) = (self.last_number, self.attempts(now));
        self.commits.push_back(Commit { number, is_automatic, facts, identity, holds, is_doubtful: false, attempts });
        number
    }

    /// Adds a lookup for the application. Returns its number.
    pub(super) fn look_up(&mut self, now: MonoTime, partitions: Vec<OwnedPartition>) -> u64 {
        self.last_number += 1;
        let (number, attempts) = (Some(self.last_number), self.attempts(now));
        self.lookups.push(Lookup { number, partitions, attempts });
        self.last_number
    }

    fn attempts(&self, now: MonoTime) -> Attempts {
        Attempts { token: None, sent_at: now, not_before: now, failures: 0, deadline: now + self.timeout }
    }

    /// The number of the last commit or lookup.
    pub(super) fn last_number(&self) -> u64 {
        self.last_number
    }

    /// Whether all commits up to this number have a result.
    pub(super) fn is_settled(&self, number: u64) -> bool {
        self.commits.front().is_none_or(|commit| commit.number > number)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.commits.is_empty() && self.lookups.is_empty()
    }

    pub(super) fn has_automatic_commit(&self) -> bool {
        self.commits.iter().any(|commit| commit.is_automatic)
    }

    /// Sends what can be sent. Returns the time of the next work.
    pub(super) fn poll(
        &mut self,
        now: MonoTime,
        standing: Standing<'_>,
        requests: &mut Requests,
        out: &mut Vec<Output>,
        settled: &mut Vec<Settled>,
    ) -> MonoTime {
        while let Some(commit) = self.commits.front_mut() {
            if commit.attempts.token.is_none() && commit.identity.is_none() {
                let error =
                    ClientError::definite(ErrorCode::UnknownMemberId, "the consumer is not a member of the group");
                self.finish_commit(now, Some(error), settled);
            } else if commit.attempts.is_over(now) {
                self.finish_commit(now, Some(timed_out()), settled);
            } else {
                if commit.attempts.is_due(now) {
                    commit.send(now, standing, requests, out);
                }
                break;
            }
        }
        self.locate(now, standing.ownership);
        self.lookups.retain_mut(|lookup| {
            if lookup.attempts.is_over(now) {
                settled.push(lookup.settle(Err(timed_out())));
                return false;
            }
            if lookup.attempts.is_due(now) {
                let (identity, partitions) = (standing.identity.cloned(), lookup.partitions.clone());
                let ask = Ask::Lookup { group: self.group.clone(), identity, partitions };
                lookup.attempts.token = requests.send(ask, out);
                lookup.attempts.sent_at = now;
            }
            true
        });
        let attempts = self.commits.front().map(|commit| &commit.attempts).into_iter();
        let attempts = attempts.chain(self.lookups.iter().map(|lookup| &lookup.attempts));
        attempts.map(|attempts| attempts.wakeup(now)).min().unwrap_or(MonoTime::NEVER)
    }

    /// Keeps one lookup for all new partitions of the member. Ends it when the member loses them, because others may commit
    /// before it gets them again (KAFKA-9823).
    fn locate(&mut self, now: MonoTime, ownership: &Ownership) {
        let partitions = ownership.locating();
        self.lookups.retain(|lookup| lookup.number.is_some() || lookup.partitions == partitions);
        if !partitions.is_empty() && self.lookups.iter().all(|lookup| lookup.number.is_some()) {
            // Without its positions, the member cannot start, so there is no limit.
            let attempts = Attempts { deadline: MonoTime::NEVER, ..self.attempts(now) };
            self.lookups.push(Lookup { number: None, partitions, attempts });
        }
    }

    /// Handles a response. Returns `false` if the request was not from here.
    pub(super) fn answered(
        &mut self,
        now: MonoTime,
        token: u64,
        answer: &Answer,
        standing: Standing<'_>,
        requests: &mut Requests,
        settled: &mut Vec<Settled>,
    ) -> bool {
        self.locate(now, standing.ownership);
        if let Some(commit) = self.commits.front_mut()
            && commit.attempts.token == Some(token)
        {
            if let Some(result) = commit.answered(now, answer, standing.ownership, self.is_closing, requests) {
                self.finish_commit(now, result.err(), settled);
            }
            return true;
        }
        let Some(at) = self.lookups.iter().position(|lookup| lookup.attempts.token == Some(token)) else {
            return false;
        };
        let lookup = &mut self.lookups[at];
        lookup.attempts.token = None;
        let result = match (error_of(answer), answer) {
            (ErrorCode::None, Ok(response)) => Some(lookup.read(now, &self.group, response)),
            // The heartbeat finds out what happened to the member.
            (ErrorCode::StaleMemberEpoch | ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration, _) => None,
            (code, _) if is_temporary(code) => None,
            // The member reports only the first failure, and tries again.
            (_, _) if lookup.number.is_none() && lookup.attempts.failures > 0 => None,
            (code, _) => Some(Err(ClientError::definite(code, "the committed offsets cannot be read"))),
        };
        match result {
            Some(result) => {
                let keeps = result.is_err() && lookup.number.is_none();
                lookup.attempts.failed(now, requests);
                settled.push(lookup.settle(result));
                if !keeps {
                    self.lookups.remove(at);
                }
            }
            None => lookup.attempts.failed(now, requests),
        }
        true
    }

    /// Ends all commits with a timeout. One whose request is in flight may still take effect.
    pub(super) fn give_up(&mut self, now: MonoTime, settled: &mut Vec<Settled>) {
        while let Some(commit) = self.commits.front_mut() {
            if commit.attempts.token.is_some() {
                commit.facts.unanswered += 1;
                commit.is_doubtful = true;
            }
            self.finish_commit(now, Some(timed_out()), settled);
        }
    }

    fn finish_commit(&mut self, now: MonoTime, error: Option<ClientError>, settled: &mut Vec<Settled>) {
        let Some(commit) = self.commits.pop_front() else { return };
        let facts = CommitFacts { settled_at: now, ..commit.facts };
        let result = match error {
            None => Ok(facts),
            Some(ClientError { code, detail, .. }) if commit.is_doubtful => {
                Err(CommitError { error: ClientError::indeterminate(code, detail), facts })
            }
            Some(error) => Err(CommitError { error, facts }),
        };
        settled.push(Settled::Commit { number: commit.number, is_automatic: commit.is_automatic, result });
    }
}

impl Commit {
    fn send(&mut self, now: MonoTime, standing: Standing<'_>, requests: &mut Requests, out: &mut Vec<Output>) {
        if standing.identity.is_some() && self.is_held(standing.ownership) {
            self.identity = standing.identity.cloned();
        }
        let Some(identity) = self.identity.clone() else { return };
        let generation = identity.generation;
        let ask = Ask::Commit { group: self.facts.group.clone(), identity, offsets: self.facts.offsets.clone() };
        self.attempts.token = requests.send(ask, out);
        if self.attempts.token.is_some() {
            self.facts.generation = Some(generation);
            self.facts.asked_at.get_or_insert(now);
        }
    }

    /// Whether the member has held all partitions since the call.
    fn is_held(&self, ownership: &Ownership) -> bool {
        let offsets = self.facts.offsets.iter().zip(&self.holds);
        offsets.into_iter().all(|(offset, hold)| hold.is_some() && ownership.hold(&offset.partition) == *hold)
    }

    /// Returns the result, or `None` if the commit must be sent again.
    fn answered(
        &mut self,
        now: MonoTime,
        answer: &Answer,
        ownership: &Ownership,
        is_closing: bool,
        requests: &mut Requests,
    ) -> Option<Result<(), ClientError>> {
        self.attempts.token = None;
        if let Ok(Response::OffsetCommit(response)) = answer {
            self.read(response);
        }
        let code = error_of(answer);
        let moved_on =
            matches!(code, ErrorCode::RebalanceInProgress | ErrorCode::IllegalGeneration | ErrorCode::StaleMemberEpoch);
        match answer {
            Err(error) if !error.is_definite() => {
                self.facts.unanswered += 1;
                self.is_doubtful = true;
            }
            // These errors can follow a failed replication of an offset that is already in the log.
            Ok(_) => {
                use ErrorCode::{CoordinatorNotAvailable, NotCoordinator, UnknownServerError};
                let mut codes = self.facts.offsets.iter().filter_map(|offset| offset.error).chain([code]);
                self.is_doubtful |=
                    codes.any(|code| matches!(code, CoordinatorNotAvailable | NotCoordinator | UnknownServerError));
            }
            Err(_) => {}
        }
        // A deleted topic is not waited for, because that would hold up the whole group (KAFKA-20959).
        let topic_is_gone = matches!(code, ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId);
        if code.is_none() {
            return Some(Ok(()));
        }
        if (is_temporary(code) && !topic_is_gone) || (moved_on && !is_closing && self.is_held(ownership)) {
            self.attempts.failed(now, requests);
            return None;
        }
        Some(Err(ClientError::definite(code, "the coordinator refused the commit")))
    }

    fn read(&mut self, response: &OffsetCommitResponse) {
        for offset in &mut self.facts.offsets {
            let topic = response.topics.iter().find(|t| is_topic(&t.topic, &offset.partition.topic, offset.topic_id));
            let results = topic.map(|topic| &topic.partitions[..]).unwrap_or_default();
            let result = results.iter().find(|result| result.partition == offset.partition.partition);
            offset.error = result.map(|result| result.error);
        }
    }
}

impl Lookup {
    fn read(&self, now: MonoTime, group: &GroupId, response: &Response) -> Result<CommittedOffsets, ClientError> {
        let Response::OffsetFetch(response) = response else {
            return Err(ClientError::definite(ErrorCode::UnknownServerError, "unexpected response"));
        };
        let offsets = self.partitions.iter().map(|owned| (owned.clone(), committed_in(response, owned)));
        Ok(CommittedOffsets {
            group: group.clone(),
            require_stable: true,
            offsets: offsets.collect(),
            asked_at: self.attempts.sent_at,
            answered_at: now,
        })
    }

    fn settle(&self, result: Result<CommittedOffsets, ClientError>) -> Settled {
        match self.number {
            Some(number) => Settled::Lookup { number, result },
            None => Settled::Located(result),
        }
    }
}

/// The committed offset of one partition in an OffsetFetch response.
pub(crate) fn committed_in(response: &OffsetFetchResponse, owned: &OwnedPartition) -> Option<OffsetAndMetadata> {
    let topics = &response.groups.0.first()?.topics;
    let topic = topics.iter().find(|found| is_topic(&found.topic, &owned.partition.topic, owned.topic_id))?;
    let found = topic.partitions.iter().find(|found| found.partition == owned.partition.partition)?;
    let metadata = found.metadata.clone().filter(|metadata| !metadata.is_empty());
    let offset = found.offset.filter(|offset| offset.0 >= 0)?;
    Some(OffsetAndMetadata { offset, leader_epoch: found.leader_epoch, metadata })
}

impl Attempts {
    fn is_due(&self, now: MonoTime) -> bool {
        self.token.is_none() && self.not_before <= now
    }

    fn is_over(&self, now: MonoTime) -> bool {
        self.token.is_none() && self.deadline <= now
    }

    fn failed(&mut self, now: MonoTime, requests: &mut Requests) {
        self.not_before = now + requests.delay(self.failures);
        self.failures += 1;
    }

    /// A request in flight has a timeout of its own.
    fn wakeup(&self, now: MonoTime) -> MonoTime {
        match self.token {
            Some(_) => MonoTime::NEVER,
            None if self.not_before > now => self.not_before.min(self.deadline),
            None => self.deadline,
        }
    }
}

fn timed_out() -> ClientError {
    ClientError::definite(ErrorCode::RequestTimedOut, "the coordinator did not accept the request in time")
}
