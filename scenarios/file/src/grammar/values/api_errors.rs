//! The errors that Kafka can give a correct client while brokers fail, coordinators move and sessions end.
//!
//! An error for a defective record, such as `INVALID_RECORD`, is not among them: a correct application may skip that record. Nor is
//! `TOPIC_AUTHORIZATION_FAILED`: librdkafka then refuses further records, which ends a program before it can show its mistake.
//!
//! A broker answers any request with `UNKNOWN_SERVER_ERROR` after an unexpected exception. Only the row of Produce
//! lists it, because a hunt has a separate run with this error for all other APIs.

use broker_types::ErrorCode::{self, *};

/// An API whose requests `refuse-requests` can hit.
pub struct ApiErrors {
    pub api: &'static str,
    /// The request has changed nothing.
    pub without_effect: &'static [ErrorCode],
    /// The broker can also give these after it has appended to a log, and that append can still be committed.
    pub in_doubt: &'static [ErrorCode],
}

const MOVED: &[ErrorCode] = &[NotCoordinator, CoordinatorNotAvailable];
const LOADING: ErrorCode = CoordinatorLoadInProgress;
const OF_CLASSIC_MEMBERS: &[ErrorCode] = &[RebalanceInProgress, IllegalGeneration, UnknownMemberId];
const OF_NEWER_MEMBERS: &[ErrorCode] = &[LOADING, FencedMemberEpoch];
const OF_TRANSACTIONS: &[ErrorCode] = &[LOADING, ConcurrentTransactions, InvalidProducerEpoch, ProducerFenced];
const OF_READS: &[ErrorCode] = &[NotLeaderOrFollower, UnknownTopicOrPartition, KafkaStorageError];
const OF_SHARES: &[ErrorCode] = &[ShareSessionNotFound, InvalidShareSessionEpoch];

const fn row(api: &'static str, without_effect: &'static [ErrorCode], in_doubt: &'static [ErrorCode]) -> ApiErrors {
    ApiErrors { api, without_effect, in_doubt }
}

pub const API_ERRORS: &[ApiErrors] = &[
    row(
        "Produce",
        &[NotEnoughReplicas, UnknownTopicOrPartition, KafkaStorageError, UnknownServerError],
        &[RequestTimedOut, NotLeaderOrFollower, NotEnoughReplicasAfterAppend],
    ),
    row("Fetch", OF_READS, &[]),
    row("ListOffsets", OF_READS, &[]),
    row("FindCoordinator", &[CoordinatorNotAvailable], &[]),
    row("JoinGroup", &[LOADING], MOVED),
    row("SyncGroup", OF_CLASSIC_MEMBERS, MOVED),
    row("Heartbeat", OF_CLASSIC_MEMBERS, MOVED),
    row("LeaveGroup", &[LOADING], MOVED),
    row("ConsumerGroupHeartbeat", OF_NEWER_MEMBERS, MOVED),
    row("StreamsGroupHeartbeat", OF_NEWER_MEMBERS, MOVED),
    row("ShareGroupHeartbeat", OF_NEWER_MEMBERS, MOVED),
    row("ShareFetch", OF_SHARES, &[]),
    row("ShareAcknowledge", OF_SHARES, &[]),
    row("OffsetCommit", &[LOADING, UnknownMemberId, RebalanceInProgress], MOVED),
    row("OffsetFetch", &[LOADING, NotCoordinator], &[]),
    row("InitProducerId", &[LOADING], MOVED),
    row("AddPartitionsToTxn", OF_TRANSACTIONS, MOVED),
    row("AddOffsetsToTxn", OF_TRANSACTIONS, MOVED),
    row("TxnOffsetCommit", &[LOADING, IllegalGeneration, UnknownMemberId], MOVED),
    row("EndTxn", OF_TRANSACTIONS, MOVED),
];
