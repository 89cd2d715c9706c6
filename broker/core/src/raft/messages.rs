//! The messages between replicas of the metadata log: Vote (KIP-595, with the pre-vote of KIP-996), BeginQuorumEpoch,
//! EndQuorumEpoch and Fetch (KIP-595, KIP-853, KIP-1166). The driver adds and checks cluster ids, topic names and
//! endpoints.

use super::{BatchId, ReplicaKey, VotersAt};
use broker_types::{BatchSummary, ErrorCode, LeaderEpoch, NodeId, Offset, OffsetAndEpoch};
use std::time::Duration;

/// A request to a peer, or from one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Request {
    Vote(VoteRequest),
    BeginQuorumEpoch(BeginQuorumEpochRequest),
    EndQuorumEpoch(EndQuorumEpochRequest),
    Fetch(FetchRequest),
}

/// Asks for a vote or a pre-vote.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct VoteRequest {
    /// The sender (`ReplicaId`, `ReplicaDirectoryId`).
    pub candidate: ReplicaKey,
    /// The epoch of the election. In a pre-vote, the sender's current epoch, which it has not raised.
    pub epoch: LeaderEpoch,
    /// End of the candidate's log, exclusive, and the epoch of its last record.
    pub log_end: OffsetAndEpoch,
    /// Only asks whether the vote would be granted. The receiver's state does not change (KIP-996).
    pub pre_vote: bool,
    /// The intended receiver (`VoterId`, `VoterDirectoryId`), if the request names one.
    pub voter: Option<ReplicaKey>,
}

/// Sent by a new leader to each voter until the voter fetches.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BeginQuorumEpochRequest {
    pub leader: NodeId,
    pub epoch: LeaderEpoch,
    /// The intended receiver, if the request names one.
    pub voter: Option<ReplicaKey>,
}

/// Sent by a leader that resigns.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EndQuorumEpochRequest {
    pub leader: NodeId,
    pub epoch: LeaderEpoch,
    /// The other voters, best successor first. The first one asks for votes at once, later ones wait longer.
    pub preferred_successors: Vec<ReplicaKey>,
}

/// Asks the leader for records from an offset on. The request also acknowledges everything before that offset.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FetchRequest {
    /// The sender; `None` (wire -1) for a reader that is not a replica.
    pub replica: Option<ReplicaKey>,
    /// The sender's epoch (`CurrentLeaderEpoch`).
    pub epoch: LeaderEpoch,
    /// End of the sender's log, exclusive. A voter has flushed everything below.
    pub fetch_offset: Offset,
    /// Epoch of the record before `fetch_offset`; 0 for an empty log.
    pub last_fetched_epoch: LeaderEpoch,
    /// The sender's high watermark (version 18, KIP-1166). The leader responds at once if its own is larger. `None` in
    /// older versions.
    pub high_watermark: Option<Offset>,
    /// How long the leader may hold the request while it has nothing new.
    pub max_wait: Duration,
}

/// The response to a [`Request`]. `R` stands for the records of a Fetch response: [`LogRange`] in our own responses
/// (the driver reads these offsets from the log), [`FetchedRecords`] in those of peers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Response<R> {
    Vote(VoteResponse),
    BeginQuorumEpoch(EpochResponse),
    EndQuorumEpoch(EpochResponse),
    Fetch(FetchResponse<R>),
}

/// Our response to a peer.
pub type Reply = Response<LogRange>;
/// A peer's response to us.
pub type PeerResponse = Response<FetchedRecords>;

/// A node's current epoch and the leader it follows in it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LeaderAndEpoch {
    /// `None` while the leader is unknown.
    pub leader: Option<NodeId>,
    pub epoch: LeaderEpoch,
}

/// Answers a [`VoteRequest`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct VoteResponse {
    /// `FENCED_LEADER_EPOCH`, `INCONSISTENT_VOTER_SET`, `INVALID_VOTER_KEY`, `INVALID_REQUEST` or
    /// `BROKER_NOT_AVAILABLE`. `None` if the request was valid, even if the vote is refused.
    pub error: Option<ErrorCode>,
    /// The voter's epoch and leader.
    pub current: LeaderAndEpoch,
    /// Whether the vote was granted. A vote, unlike a pre-vote, is durable when this is sent.
    pub granted: bool,
}

/// Answers a [`BeginQuorumEpochRequest`] or an [`EndQuorumEpochRequest`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct EpochResponse {
    /// Why the request was refused.
    pub error: Option<ErrorCode>,
    /// The voter's epoch and leader.
    pub current: LeaderAndEpoch,
}

/// Answers a [`FetchRequest`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FetchResponse<R> {
    /// `NOT_LEADER_OR_FOLLOWER`, `FENCED_LEADER_EPOCH`, `UNKNOWN_LEADER_EPOCH` or `BROKER_NOT_AVAILABLE`. The `outcome`
    /// is then [`FetchOutcome::Nothing`].
    pub error: Option<ErrorCode>,
    /// The sender's epoch and leader.
    pub current: LeaderAndEpoch,
    /// The leader's high watermark, exclusive. A new leader's may be below the one that the follower has seen.
    pub high_watermark: Offset,
    /// First offset in the leader's log.
    pub log_start: Offset,
    pub outcome: FetchOutcome<R>,
}

/// The result of a fetch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FetchOutcome<R> {
    /// There are no new records, or the fetch was refused.
    Nothing,
    /// Records from the fetch offset on.
    Records(R),
    /// The follower's log is not a prefix of the leader's. Contains the leader's largest epoch that is not above
    /// `last_fetched_epoch`, and its end. The follower truncates there and asks again.
    Diverging(OffsetAndEpoch),
    /// The fetch offset is below the leader's log start. The follower must load this snapshot first (KIP-630).
    Snapshot(OffsetAndEpoch),
}

/// Offsets to read from the local log for a Fetch response: whole batches, at least one, and then as many as the byte
/// limits of the request allow.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LogRange {
    /// First offset, inclusive.
    pub from: Offset,
    /// The log end offset, exclusive.
    pub to: Offset,
}

/// Record batches that a peer sent. The driver holds their bytes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FetchedRecords {
    /// Identifies the bytes during this step. Batches that `Output::AppendFetched` does not append are dropped.
    pub id: BatchId,
    /// The batches, in order, without an incomplete last one.
    pub batches: Vec<BatchSummary>,
    /// The Voters records in them.
    pub voters: Vec<VotersAt>,
}
