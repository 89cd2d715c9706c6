//! Records what members of groups do and get.

use super::{Inner, Recorder, outcome};
use broker_client::{CommitError, CommitFacts, CommittedOffsets, CommittedPartition, OwnedPartition, Rebalance};
use broker_types::{ErrorCode, GroupId, TopicId, TopicIdPartition, TopicPartition};
use broker_wire::messages::groups::{OffsetCommitRequest, TopicRef};
use checker::{Assign, CommitOffsets, FetchOffsets, GroupProtocol, OpId, OpKind, Outcome, Revoke, SessionId, SimTime};

impl Inner {
    /// A partition with the id of its topic, which members sometimes get later than the partition itself.
    fn partition(&self, partition: &TopicPartition, id: Option<TopicId>) -> Option<TopicIdPartition> {
        let topic = id.or_else(|| self.topics.get(&partition.topic).copied())?;
        Some(TopicIdPartition { topic, partition: partition.partition })
    }
}

impl Recorder {
    /// Records the new assignment of a member.
    pub(crate) fn assigned(&self, session: SessionId, at: SimTime, rebalance: &Rebalance) {
        let partitions = self.with(|inner| {
            let owned = rebalance.owned.iter().filter_map(|owned| inner.partition(&owned.partition, owned.topic_id));
            owned.collect()
        });
        let assign = Assign {
            group: rebalance.group.as_str().to_owned(),
            generation: rebalance.generation,
            protocol: match rebalance.protocol {
                broker_client::GroupProtocol::Classic => GroupProtocol::Classic,
                broker_client::GroupProtocol::Consumer | broker_client::GroupProtocol::Streams => {
                    GroupProtocol::Consumer
                }
            },
            instance: rebalance.instance.as_deref().map(str::to_owned),
            partitions,
        };
        let _ = self.push(session, at, Some(at), Outcome::Ok, OpKind::Assign(assign));
    }

    /// Records that a member gave up partitions at `at`, which it may have noticed only now.
    pub(crate) fn revoked(
        &self,
        session: SessionId,
        at: SimTime,
        now: SimTime,
        group: &GroupId,
        owned: &[OwnedPartition],
    ) {
        let partitions: Vec<_> = self.with(|inner| {
            let partitions = owned.iter().filter_map(|owned| inner.partition(&owned.partition, owned.topic_id));
            partitions.collect()
        });
        if !partitions.is_empty() {
            let revoke = Revoke { group: group.as_str().to_owned(), partitions };
            let _ = self.push(session, at, Some(now), Outcome::Ok, OpKind::Revoke(revoke));
        }
    }

    /// Records that the process of a client crashed or began to stand still.
    pub fn stopped(&self, session: SessionId, at: SimTime) {
        let _ = self.push(session, at, Some(at), Outcome::Ok, OpKind::Stop);
    }

    /// Records that offsets are being committed.
    #[must_use]
    pub fn commit(&self, session: SessionId, at: SimTime, group: &GroupId, offsets: &[CommittedPartition]) -> OpId {
        let offsets = self.with(|inner| {
            let offsets = offsets.iter().filter_map(|offset| {
                Some((inner.partition(&offset.partition, offset.topic_id)?, offset.committed.offset))
            });
            offsets.collect()
        });
        let commit = CommitOffsets { group: group.as_str().to_owned(), offsets, error: None, generation: None };
        self.push(session, at, None, Outcome::Unknown, OpKind::CommitOffsets(commit))
    }

    /// Notes a request on the wire. A member sees its automatic commits only in a later poll, and may crash before that.
    pub(crate) fn commit_sent(&self, at: SimTime, request: &OffsetCommitRequest) {
        let Some(client) = self.client.clone() else { return };
        self.with(|inner| {
            let mut offsets = Vec::new();
            for one in &request.topics {
                let topic = match &one.topic {
                    TopicRef::Id(id) => Some(*id),
                    TopicRef::Name(name) => inner.topics.get(name).copied(),
                };
                offsets.extend(one.partitions.iter().filter_map(|one| {
                    Some((TopicIdPartition { topic: topic?, partition: one.partition }, one.offset?))
                }));
            }
            let commit =
                CommitOffsets { group: request.group.as_str().to_owned(), offsets, error: None, generation: None };
            inner.sent_commits.entry(client).or_default().push((at, commit));
        });
    }

    /// Records the commits whose results a client has not seen before its crash.
    pub(super) fn commits_interrupted(&self, name: &str, at: SimTime) {
        for (sent, commit) in self.with(|inner| inner.sent_commits.remove(name)).unwrap_or_default() {
            let _ = self.push(self.session(), sent, Some(at), Outcome::Unknown, OpKind::CommitOffsets(commit));
        }
    }

    /// Records the result of [`Recorder::commit`].
    pub fn committed(&self, op: OpId, at: SimTime, result: &Result<CommitFacts, CommitError>) {
        let (facts, error) = match result {
            Ok(facts) => (facts, None),
            Err(error) => (&error.facts, Some(&error.error)),
        };
        let is_partial = facts.offsets.iter().any(|offset| offset.error == Some(ErrorCode::None));
        let repeated = self.with(|inner| {
            let op = &mut inner.history.ops[usize::try_from(op.0).expect("ours")];
            op.returned = Some(at);
            op.outcome = match error {
                None => Outcome::Ok,
                Some(_) if is_partial => Outcome::Unknown,
                Some(error) => outcome(error.outcome),
            };
            if let OpKind::CommitOffsets(commit) = &mut op.kind {
                if let Some(sent) = inner.sent_commits.get_mut(self.client().unwrap_or_default()) {
                    // Commits are sent in order, and the next one can be on its way before a poll returns this result.
                    let last_attempt = sent.iter().rposition(|(_, sent)| sent.offsets == commit.offsets);
                    sent.drain(..last_attempt.map_or(sent.len(), |last| last + 1));
                }
                commit.generation = facts.generation;
                commit.error = error.map(|error| error.code.name().to_owned());
            }
            (0..facts.unanswered).map(|_| op.clone()).collect::<Vec<_>>()
        });
        // The coordinator may handle each earlier request without a response at any time, also later than the last one.
        for repeated in repeated {
            let _ = self.push(repeated.session, repeated.invoked, Some(at), Outcome::Unknown, repeated.kind);
        }
    }

    /// Records the committed offsets that a consumer got.
    pub fn found_offsets(&self, session: SessionId, invoked: SimTime, returned: SimTime, found: &CommittedOffsets) {
        let offsets = self.with(|inner| {
            let offsets = found.offsets.iter().filter_map(|(owned, committed)| {
                let offset = committed.as_ref().map(|committed| committed.offset);
                let partition = inner.partition(&owned.partition, owned.topic_id)?;
                (!inner.deleted.contains(&partition.topic)).then_some((partition, offset))
            });
            offsets.collect()
        });
        let (group, require_stable) = (found.group.as_str().to_owned(), found.require_stable);
        let fetch = FetchOffsets { group, require_stable, offsets };
        let _ = self.push(session, invoked, Some(returned), Outcome::Ok, OpKind::FetchOffsets(fetch));
    }

    /// The recording ends at `at`, although clients still work. Ends the operations that have been open for less than
    /// `timeout`. Their effects are unknown.
    pub fn cut_off(&self, at: SimTime, timeout: std::time::Duration) {
        self.with(|inner| {
            for op in &mut inner.history.ops {
                if u128::from(at.0.saturating_sub(op.invoked.0)) < timeout.as_nanos() {
                    op.returned.get_or_insert(at.max(op.invoked));
                }
            }
        });
    }

    /// Ends the operations of a client whose process has crashed. Their effects are unknown.
    pub fn abandon(&self, session: SessionId, at: SimTime) {
        self.with(|inner| {
            let open = inner.history.ops.iter_mut().filter(|op| op.session == session && op.returned.is_none());
            open.for_each(|op| op.returned = Some(at));
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_types::{MonoTime, Offset, Uuid};
    use broker_wire::messages::groups::{OffsetCommitPartition, OffsetCommitTopic};

    fn request(offset: i64) -> OffsetCommitRequest {
        let partition =
            OffsetCommitPartition { partition: 0, offset: Some(Offset(offset)), leader_epoch: None, metadata: None };
        OffsetCommitRequest {
            group: "billing".into(),
            generation_or_member_epoch: 1,
            member: "a".into(),
            group_instance: None,
            retention_time_ms: None,
            topics: vec![OffsetCommitTopic { topic: TopicRef::Id(Uuid(1)), partitions: vec![partition] }],
        }
    }

    /// The commits in the history of a member that sends `sent`, sees that offset 5 is committed, and crashes.
    fn recorded(sent: &[i64], unanswered: u32) -> Vec<(Offset, Outcome)> {
        let recorder = Recorder::default().of_client("member-1");
        for &offset in sent {
            recorder.commit_sent(SimTime(1), &request(offset));
        }
        let partition = TopicPartition::new("orders", 0);
        let offsets =
            vec![CommittedPartition { partition, topic_id: Some(Uuid(1)), committed: Offset(5).into(), error: None }];
        let group = GroupId::from("billing");
        let op = recorder.commit(recorder.session(), SimTime(1), &group, &offsets);
        let facts = CommitFacts {
            group,
            generation: Some(1),
            offsets,
            asked_at: None,
            settled_at: MonoTime::NEVER,
            unanswered,
        };
        recorder.committed(op, SimTime(2), &Ok(facts));
        recorder.crashed("member-1", SimTime(3));
        let commits = recorder.with(|inner| inner.history.ops.clone()).into_iter().filter_map(|op| match op.kind {
            OpKind::CommitOffsets(commit) => Some((commit.offsets[0].1, op.outcome)),
            _ => None,
        });
        commits.collect()
    }

    #[test]
    fn a_crash_records_the_commit_that_was_sent_before_the_result_of_the_last_one_was_seen() {
        assert_eq!(recorded(&[5, 5, 9], 0), [(Offset(5), Outcome::Ok), (Offset(9), Outcome::Unknown)]);
    }

    #[test]
    fn a_commit_can_take_effect_once_more_for_each_request_without_a_response() {
        let expected = [Outcome::Ok, Outcome::Unknown, Outcome::Unknown].map(|outcome| (Offset(5), outcome));
        assert_eq!(recorded(&[5, 5, 5], 2), expected);
    }
}
