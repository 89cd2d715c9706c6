//! The reason that each error code needs.

use super::{Calm, Case, between};
use crate::evidence::calls::Call;
use crate::evidence::cite;
use crate::evidence::context::seconds;
use crate::evidence::history::SimTime;
use crate::evidence::reply::{About, Reply};
use crate::evidence::rule::Rule;
use crate::findings::Findings;
use crate::registry::ERROR_REASON;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::MemberChanged;
use broker_types::{ErrorCode, GroupId, MemberId};
use std::time::Duration;

enum Needs {
    /// It is part of an ordinary conversation, or another check works out when it is right.
    Nothing,
    /// The broker does not lead the partition, or its leader or ISR has just changed.
    AnotherLeader,
    /// A fault or a change that is not long ago.
    Disturbance,
    /// Any earlier fault or step, or the deletion or expiry of something.
    EarlierEvent,
    /// A fault of that broker's disk.
    BadDisk,
    /// The member has left, was silent or late, or has met a fault since it was last served.
    LostMembership,
    /// A request that exceeds a setting. The judge does not have the request.
    Limit,
    InvalidRequest,
    /// It is right only after a fault of the object store.
    Bug,
}

fn needs(code: ErrorCode) -> Needs {
    use ErrorCode as E;
    match code {
        E::MemberIdRequired
        | E::RebalanceInProgress
        | E::IllegalGeneration
        | E::StaleMemberEpoch
        | E::ConcurrentTransactions
        | E::OperationNotAttempted
        | E::FetchSessionIdNotFound => Needs::Nothing,
        // See `unstable-offsets` and `log-answers`.
        E::UnstableOffsetCommit | E::FencedLeaderEpoch => Needs::Nothing,
        // See `share-answers`.
        E::InvalidRecordState | E::ShareSessionNotFound | E::InvalidShareSessionEpoch => Needs::Nothing,
        // See `fatal-error`.
        E::ProducerFenced
        | E::InvalidProducerEpoch
        | E::InvalidProducerIdMapping
        | E::InvalidTxnState
        | E::TransactionAbortable
        | E::FencedInstanceId
        | E::UnreleasedInstanceId
        | E::GroupIdNotFound => Needs::Nothing,
        E::NotLeaderOrFollower
        | E::UnknownTopicOrPartition
        | E::UnknownTopicId
        | E::InconsistentTopicId
        | E::LeaderNotAvailable
        | E::ReplicaNotAvailable
        | E::UnknownLeaderEpoch
        | E::OffsetNotAvailable
        | E::NotCoordinator => Needs::AnotherLeader,
        E::RequestTimedOut
        | E::NetworkException
        | E::NotController
        | E::BrokerNotAvailable
        | E::NotEnoughReplicas
        | E::NotEnoughReplicasAfterAppend
        | E::CoordinatorNotAvailable
        | E::CoordinatorLoadInProgress => Needs::Disturbance,
        E::OffsetOutOfRange
        | E::OutOfOrderSequenceNumber
        | E::UnknownProducerId
        | E::InvalidFetchSessionEpoch
        | E::FetchSessionTopicIdError => Needs::EarlierEvent,
        E::KafkaStorageError | E::CorruptMessage => Needs::BadDisk,
        E::UnknownMemberId | E::FencedMemberEpoch => Needs::LostMembership,
        E::MessageTooLarge
        | E::RecordListTooLarge
        | E::InvalidTimestamp
        | E::InvalidRecord
        | E::InvalidSessionTimeout
        | E::InvalidTransactionTimeout
        | E::GroupMaxSizeReached
        | E::ShareSessionLimitReached
        | E::InconsistentGroupProtocol
        | E::UnsupportedAssignor
        | E::UnsupportedVersion
        | E::InvalidCommitOffsetSize
        | E::OffsetMetadataTooLarge => Needs::Limit,
        E::UnknownServerError => Needs::Bug,
        _ => Needs::InvalidRequest,
    }
}

/// The members that have no reason to lose their place.
#[derive(Clone, Debug, Default)]
pub(super) struct Members {
    /// When each sent its last heartbeat, if that succeeded.
    served: LeanMap<(GroupId, MemberId), SimTime>,
    /// Their rebalance timeout runs.
    revoking: LeanSet<(GroupId, MemberId)>,
    /// The shortest timeout in the requests of each group.
    timeouts: LeanMap<GroupId, Duration>,
}

impl Members {
    pub(super) fn changed(&mut self, fact: &MemberChanged) {
        let key = (fact.group.clone(), fact.member.clone());
        if fact.revoking.is_empty() {
            self.revoking.remove(&key)
        } else {
            self.revoking.insert(key)
        };
    }

    pub(super) fn replied(&mut self, call: Call, reply: &Reply) {
        let [(About::Group(group, member), code)] = &reply.results[..] else { return };
        // A heartbeat that leaves is about no member, like a request for offsets.
        if member.as_str().is_empty() {
            return;
        }
        match reply.api {
            "Heartbeat" | "ConsumerGroupHeartbeat" | "StreamsGroupHeartbeat" if code.is_none() && reply.is_answered => {
                self.served.insert((group.clone(), member.clone()), call.sent)
            }
            _ if code.is_none() && reply.is_answered => None,
            _ => self.served.remove(&(group.clone(), member.clone())),
        };
    }
}

impl Calm {
    /// A member joins or leaves.
    pub(crate) fn membership_requested(&mut self, group: &GroupId, member: &MemberId, timeouts: [Option<Duration>; 2]) {
        self.members.served.remove(&(group.clone(), member.clone()));
        self.idle.remove(&(broker_types::CoordinatorKind::Group, group.to_string()));
        let shortest = self.members.timeouts.entry(group.clone()).or_insert(Duration::MAX);
        *shortest = timeouts.into_iter().flatten().fold(*shortest, Duration::min);
    }

    pub(super) fn check_errors(&mut self, case: Case<'_>, out: &mut Findings) {
        let Case { ctx, call, reply, .. } = case;
        let repeated = self.refusals.replied(call.broker, reply);
        for (index, (about, code)) in reply.results.iter().enumerate().filter(|(_, (_, code))| !code.is_none()) {
            match needs(*code) {
                Needs::Nothing => continue,
                Needs::Limit if reply.is_valid => {
                    // The batches behind a refused one are out of order.
                    self.disturb(call.ended);
                    out.lacks_evidence(ERROR_REASON);
                    continue;
                }
                _ => out.opportunity(ERROR_REASON, 1),
            }
            let Some(why) = self.contradiction(case, about, *code).filter(|_| !repeated.contains(&index)) else {
                continue;
            };
            out.find(ERROR_REASON, ctx, None, Some(call.ended), || {
                let subject = match about {
                    About::Partition(partition) => format!(" for {}", ctx.partition_name(*partition)),
                    About::Group(group, _) => format!(" for group {}", cite::group(group)),
                    About::Transaction(id) => format!(" for {}", cite::transactional_id(id)),
                    About::Other => String::new(),
                };
                let (broker, at) = (ctx.node_name(call.broker), seconds(call.ended));
                vec![format!("{broker} answered {}{subject} with {} at {at}", reply.api, cite::error(*code)), why]
            });
        }
    }

    /// Why the run has no reason for this error.
    fn contradiction(&self, case: Case<'_>, about: &About, code: ErrorCode) -> Option<String> {
        let Case { ctx, call, reply, .. } = case;
        match needs(code) {
            Needs::Bug if self.tiered(case, about).is_some() => (!self.bad_stores.contains(&call.broker))
                .then(|| "its requests to the object store have had no fault".to_owned()),
            // The segment may have expired while it was read.
            Needs::AnotherLeader
                if code == ErrorCode::ReplicaNotAvailable
                    && self.tiered(case, about).is_some_and(|id| self.expired.get(&id) >= Some(&call.sent)) =>
            {
                None
            }
            Needs::Bug => Some("no request may get this error".to_owned()),
            Needs::BadDisk if reply.is_valid || code == ErrorCode::KafkaStorageError => {
                (!self.bad_disks.contains(&call.broker) && ctx.pace.is_some())
                    .then(|| "its disks have had no fault".to_owned())
            }
            Needs::AnotherLeader if reply.is_valid || code != ErrorCode::UnknownLeaderEpoch => {
                let is_own = matches!(about, About::Partition(_)) != (code == ErrorCode::NotCoordinator);
                let partition = case.partition(about).filter(|_| is_own && self.was_calm(case))?;
                self.steady(case, partition).filter(|registration| registration.leader == Some(call.broker))?;
                // A request that names its topic can have the epoch of a former topic of that name.
                let namesakes = ctx.topics.values().filter(|name| ctx.topics.get(&partition.topic) == Some(name));
                (code != ErrorCode::UnknownLeaderEpoch || namesakes.count() < 2).then_some(())?;
                Some(format!("it leads {}, and {}", ctx.partition_name(partition), self.since()))
            }
            // The broker fetches a block of ids meanwhile. `client-progress` limits the wait.
            Needs::Disturbance
                if (reply.api, code) == ("InitProducerId", ErrorCode::CoordinatorLoadInProgress)
                    && !ctx.requires(Rule::ProducerIdsAreReady) =>
            {
                None
            }
            // A request about no partition may be the first that needs a coordinators' topic.
            Needs::Disturbance if *about != About::Other || code != ErrorCode::CoordinatorNotAvailable => {
                let had_time =
                    self.longest_wait(case).is_some_and(|wait| reply.timeout.is_none_or(|timeout| timeout > wait));
                (had_time && self.is_steady(case)).then(|| self.since())
            }
            _ if !reply.is_valid => None,
            Needs::EarlierEvent => {
                let is_whole = case.partition(about).is_none_or(|id| {
                    !ctx.rules(id).may_be_trimmed && !ctx.rules(id).compacted && !self.expired.contains_key(&id)
                });
                let is_untouched = self.disturbed.is_none() && is_whole && ctx.producer_expiration_ms.is_none();
                (is_untouched && self.is_steady(case)).then(|| self.since())
            }
            Needs::LostMembership => {
                let About::Group(group, member) = about else { return None };
                let key = (group.clone(), member.clone());
                let served = *self.members.served.get(&key).filter(|_| !self.members.revoking.contains(&key))?;
                let timeout = ctx.coordinator_timers?.consumer_session.min(*self.members.timeouts.get(group)?);
                let was_in_time =
                    between(served, call.ended) < timeout * 4 / 5 && self.is_calm(ctx, served, Duration::ZERO);
                (was_in_time && self.is_steady(case)).then(|| {
                    format!("the heartbeat of {member} at {} succeeded, and {}", seconds(served), self.since())
                })
            }
            Needs::InvalidRequest => Some("the request was valid".to_owned()),
            _ => None,
        }
    }
}
