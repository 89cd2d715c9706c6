//! Share sessions, and the acknowledgements of a request.

use super::fetches::Fetch;
use super::{ConnectionId, Output, ShareLeader, ShareRequest};
use crate::authorizer::Operation;
use crate::coordinator::RequestId;
use crate::share::partition::results;
use broker_planted::{Bug, planted};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{ErrorCode, GroupId, MemberId, TopicIdPartition};
use broker_wire::messages::share::{AcknowledgementBatch, OfTopic, ShareFetchResponse};

const OPEN: i32 = 0;
pub(super) const CLOSE: i32 = -1;
/// The most partitions in one session.
const MAX_PARTITIONS: usize = 10_000;
/// The most partitions in all sessions together, as for fetch sessions.
const MAX_TOTAL_PARTITIONS: usize = 1 << 19;

#[derive(Clone, PartialEq, Debug)]
pub(super) struct Session {
    /// The session ends with the connection that opened it.
    connection: ConnectionId,
    /// That of the next request.
    epoch: i32,
    partitions: LeanSet<TopicIdPartition>,
    /// Its latest fetch, which may still wait.
    fetch: Option<RequestId>,
}

impl ShareRequest {
    fn partitions(&self) -> impl Iterator<Item = (TopicIdPartition, &[AcknowledgementBatch])> {
        OfTopic::entries(&self.body.topics)
            .map(|(topic, entry)| (TopicIdPartition { topic, partition: entry.partition }, &*entry.batches))
    }

    /// Checks what does not depend on the session. Returns its group and member.
    fn check(&self) -> Result<(GroupId, MemberId), &'static str> {
        let body = &self.body;
        let group = body.group.clone().filter(|group| !group.as_str().is_empty()).ok_or("The group id is missing.")?;
        let member = body
            .member
            .clone()
            .filter(crate::share::is_member_id)
            .ok_or("The member id must have 1 to 36 characters.")?;
        let mut listed = LeanSet::new();
        match () {
            () if !(0..=1).contains(&body.acquire_mode) => Err("The acquire mode must be 0 or 1."),
            () if body.renews
                && (!body.max_wait.is_zero() || [body.min_bytes, body.max_bytes, body.max_records] != [0; 3]) =>
            {
                Err("A fetch that renews locks must not ask for records.")
            }
            () if self.is_fetch
                && body.session_epoch == OPEN
                && self.partitions().any(|(_, batches)| !batches.is_empty()) =>
            {
                Err("A fetch that opens a session cannot acknowledge records.")
            }
            () if !self.partitions().all(|(partition, _)| listed.insert(partition)) => {
                Err("A partition is listed twice.")
            }
            () => Ok((group, member)),
        }
    }
}

impl ShareLeader {
    pub(super) fn request(&mut self, id: RequestId, request: &ShareRequest, out: &mut Vec<Output>) {
        let checked = request.check().map_err(|problem| (ErrorCode::InvalidRequest, problem));
        let key = match checked.and_then(|key| self.update_session(&key, request).map(|()| key)) {
            Ok(key) => key,
            Err((error, message)) => {
                return out.push(Output::Reply(
                    id,
                    ShareFetchResponse { error, error_message: Some(message.into()), ..Default::default() },
                ));
            }
        };
        let mut fetch = Fetch::new(self.now.mono, &key, &request.body);
        for (partition, batches) in request.partitions().filter(|(_, batches)| !batches.is_empty() || !request.is_fetch)
        {
            match self.acknowledge(id, request, &key, partition, batches) {
                Ok(waits) => {
                    (fetch.result(partition).acknowledge_error, fetch.writes) =
                        (ErrorCode::None, fetch.writes + usize::from(waits));
                }
                Err(error) => fetch.result(partition).acknowledge_error = error,
            }
        }
        let epoch = request.body.session_epoch;
        if epoch == CLOSE {
            self.end_session(&key, out);
        } else if let Some(session) = self.sessions.get_mut(&key).filter(|_| request.is_fetch && !request.body.renews) {
            let partitions = Vec::from_iter(session.partitions.iter().copied());
            if let Some(former) = session.fetch.replace(id) {
                self.cut_short(former, false, out);
            }
            for partition in partitions {
                match self.check_topic(request, partition).and_then(|()| self.load(&key.0, partition, out)) {
                    Ok(tenure) => fetch.tenures.push(tenure),
                    Err(error) => fetch.fail(partition, error),
                }
                if epoch == OPEN {
                    fetch.result(partition);
                }
            }
        }
        self.begin_fetch(id, fetch, out);
    }

    fn update_session(
        &mut self,
        key: &(GroupId, MemberId),
        request: &ShareRequest,
    ) -> Result<(), (ErrorCode, &'static str)> {
        let (epoch, former) = (request.body.session_epoch, self.sessions.get(key));
        let wrong_epoch = Err((ErrorCode::InvalidShareSessionEpoch, "The share session has another epoch."));
        let mut session = match (epoch, former) {
            (OPEN, _) if !request.is_fetch => return wrong_epoch,
            (OPEN, None) if self.sessions.len() >= self.max_sessions => {
                return Err((
                    ErrorCode::ShareSessionLimitReached,
                    "The broker has reached group.share.max.share.sessions.",
                ));
            }
            // The member keeps its locks.
            (OPEN, _) => {
                let connection =
                    former.filter(|_| planted(Bug::Q07)).map_or(request.connection, |former| former.connection);
                Session { connection, epoch, partitions: LeanSet::new(), fetch: former.and_then(|former| former.fetch) }
            }
            (_, None) => {
                return Err((ErrorCode::ShareSessionNotFound, "The member has no share session on this broker."));
            }
            (CLOSE, Some(_)) => return Ok(()),
            (_, Some(former)) if former.epoch != epoch => return wrong_epoch,
            (_, Some(former)) => former.clone(),
        };
        session.epoch = epoch.checked_add(1).unwrap_or(1);
        session.partitions.extend(request.partitions().filter(|_| request.is_fetch).map(|(partition, _)| partition));
        for (topic, &partition) in OfTopic::entries(&request.body.forgotten) {
            session.partitions.remove(&TopicIdPartition { topic, partition });
        }
        if session.partitions.len() > MAX_PARTITIONS {
            return Err((ErrorCode::InvalidRequest, "A share session can have at most 10,000 partitions."));
        }
        let added = session.partitions.len().saturating_sub(former.map_or(0, |former| former.partitions.len()));
        let total = || self.sessions.values().map(|other| other.partitions.len()).sum::<usize>();
        if added > 0 && total() + added > MAX_TOTAL_PARTITIONS {
            return Err((
                ErrorCode::ShareSessionLimitReached,
                "The share sessions of a broker can have at most 524,288 partitions.",
            ));
        }
        self.sessions.insert(key.clone(), session);
        Ok(())
    }

    fn check_topic(&self, request: &ShareRequest, partition: TopicIdPartition) -> Result<(), ErrorCode> {
        let topic = self.image.topic(partition.topic).ok_or(ErrorCode::UnknownTopicId)?;
        let may_read = request
            .rights
            .as_ref()
            .is_none_or(|rights| rights.may(self.image.security(), Operation::Read, topic.name.as_str()));
        may_read.then_some(()).ok_or(ErrorCode::TopicAuthorizationFailed)
    }

    /// Returns whether the answer waits for a write.
    fn acknowledge(
        &mut self,
        id: RequestId,
        request: &ShareRequest,
        (group, member): &(GroupId, MemberId),
        partition: TopicIdPartition,
        batches: &[AcknowledgementBatch],
    ) -> Result<bool, ErrorCode> {
        self.check_topic(request, partition)?;
        let results = results(batches, request.body.renews).ok_or(ErrorCode::InvalidRequest)?;
        let found = self.loaded.get(group).and_then(|loaded| loaded.get(&partition));
        self.changed.extend(found);
        // As in Kafka, this is also the answer of a former leader.
        let tenure = found.and_then(|id| self.tenures.get_mut(id)).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let waits = tenure.records.as_mut().ok_or(ErrorCode::InvalidRecordState)?.acknowledge(
            self.now.mono,
            member,
            &results,
        )?;
        tenure.unsent.extend(waits.then_some(id));
        Ok(waits)
    }

    pub(super) fn connection_closed(&mut self, connection: ConnectionId, out: &mut Vec<Output>) {
        let opened = self.sessions.iter().filter(|(_, session)| session.connection == connection);
        for key in opened.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.end_session(&key, out);
        }
    }

    fn end_session(&mut self, key: &(GroupId, MemberId), out: &mut Vec<Output>) {
        if let Some(fetch) = self.sessions.remove(key).and_then(|session| session.fetch) {
            self.cut_short(fetch, true, out);
        }
        for id in self.loaded.get(&key.0).into_iter().flat_map(LeanMap::values) {
            self.changed.insert(*id);
            if let Some(records) = self.tenures.get_mut(id).and_then(|tenure| tenure.records.as_mut()) {
                records.session_ended(&key.1);
            }
        }
    }

    pub(super) fn has_sessions(&self, group: &GroupId) -> bool {
        self.sessions.range((group.clone(), MemberId::default())..).next().is_some_and(|((found, _), _)| found == group)
    }
}
