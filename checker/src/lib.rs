//! Checks whether a cluster kept Kafka's guarantees. The checker shares only `broker-types` with the broker.
//!
//! - [`WhiteBox`] checks every [`Observation`](broker_types::Observation) while a run goes on.
//! - [`check_history`] checks the history of client operations at the end.
//! - [`converged`] checks the state of the cluster after all faults.
//! - [`check_recorded_history`] checks a recorded history, also from other clusters.
//!
//! Each returns one [`CheckResult`] per check of [`CHECKS`]. [`Requirements`] combines them into a verdict.
//!
//! docs/HOW-IT-WORKS.md states the five rules that separate a legal loss from a bug. The sections below add the
//! details.
//!
//! # The scope of a loss
//!
//! From the moment when a partition loses committed records, the loss affects that partition, the groups and
//! transactional ids stored in it, and the partitions and groups to which those transactional ids write. End-to-end
//! guarantees in this scope count as not checked (`not_judged` in JSON), never as passed. An offset that no client
//! committed is always a violation. A lost acknowledged record fails the run unless it has `allowed = "counted"`. With
//! `"none"` or `"stale-reads"`, any loss of committed records fails the run, and all guarantees are checked.
//!
//! A group or transactional id that first appears after the loss is outside the scope. A run with a loss therefore ends
//! with a new group and a new transactional id, which exposes a coordinator that never recovers.
//!
//! Cases also remain unchecked if the run exhausts its work budget (`work-limit`), or if facts are missing
//! (`no-evidence`): a fetch read damaged files, or a replica changed more than 1,024 times during one request.
//!
//! # Votes and acknowledgements
//!
//! A wrong vote or acknowledgement does harm only if another fault follows. `right-to-send` does not wait for that
//! fault, but compares each message on the network with its sender's state. A response is valid if the sender was in
//! the required state at any moment since the request was sent.
//!
//! | message | the sender must have |
//! |---|---|
//! | a follower's Fetch | all records below the fetch offset; a voter must have synced them |
//! | a vote or pre-vote | no better log than the candidate; a vote must be stored |
//! | `BeginQuorumEpoch`, `EndQuorumEpoch` | won that election |
//! | a new ISR, broker epoch or unfencing | seen the quorum commit that change |
//! | a block of producer ids | never granted any of these ids |
//! | a successful write, marker or `TxnOffsetCommit` | committed the batch as leader; with `acks=1`, written it |
//! | a producer epoch, transaction state or marker request | committed that state to its own log |
//! | a member epoch and assignment | committed both to its own log |
//!
//! The last three rows are disabled on Apache Kafka, where the checker may learn of a commit only after the response.
//!
//! # Other behavior that Kafka permits
//!
//! - A group may lose expired offsets that its coordinator was seen to delete.
//! - Before transaction version 2, the one transaction that a late `EndTxn` ended may have either outcome.
//! - Before transaction version 2, a duplicate marker may tear the producer's next transaction, if the marker was sent
//!   before that transaction's first record in the partition.
//! - A deposed leader or coordinator may answer from the state that it had when its successor began.
//! - Replicas may differ below the leader's log start offset.
//!
//! A fatal client error is accepted only after an event for which Kafka returns that error:
//!
//! - Fenced producer: an abort, `InitProducerId`, expiry or coordinator change since the producer's last success.
//! - Fenced or unreleased instance id: a request for a second member id with that instance id.
//! - Unknown group: since the member started, the group was empty, used the classic protocol or changed coordinator.
//! - Unknown producer id: a coordinator change.
//!
//! # Fault-free periods
//!
//! A cluster counts as fault-free before the first step, and from 5 s after the last step. After a link or disk fault,
//! the delay is 30 s, because requests can hang that long. A network with `loss` or `bandwidth` is never fault-free. A
//! partition counts as in sync once all replicas are in the ISR and have had time to learn their roles.
//!
//! `prompt-answer` limits latency in these periods. Its unit is the slowest network round trip plus eight of the
//! slowest syncs, and large messages get more time. A log query or a fetch of committed records may take 2 units; a
//! write, heartbeat or offset commit 5; and a transaction or controller request 20. A new leader may take 20 units,
//! plus 2 for each new partition.
//!
//! `error-reason` requires a reason for each error code, even if a retry hides the error:
//!
//! | error | accepted reason |
//! |---|---|
//! | timeout, too few replicas, no coordinator | The cluster is not fault-free, or the partition is not in sync. |
//! | wrong leader or coordinator, unknown partition | As above, or the broker does not lead the partition. |
//! | storage error, corrupt records | The broker's disk had a fault. |
//! | unknown or fenced member | Since its last heartbeat, the member left, was silent, had to revoke, or met a fault. |
//! | offset or sequence out of range | A step, a cleanup or an expiry came first. |
//! | any other error | The request came from an operator or an application, and may be invalid. |
//!
//! The batch directly behind a rejected batch may get the same retriable error. `UNKNOWN_SERVER_ERROR` is never
//! accepted, and errors about limits such as record size are not checked. Other checks cover fenced producers, stale
//! epochs and generations, and unstable offsets.
//!
//! # Stored histories
//!
//! The first line of a history stores the list of losses (`ledger`) and the log history (`lineage`). Older files and
//! histories of real clusters lack these fields, and are checked more leniently:
//!
//! - With only `ledger`, a loss excuses every earlier record at its offsets, and a deletion excuses its records at any
//!   time.
//! - With neither field, whatever may have been lost counts as lost, and a loss affects all groups and transactional
//!   ids. `allowed = "none"` then applies only to lost records.

mod evidence;
mod examples;
mod findings;
mod formats;
mod guarantees;
mod history_checks;
mod index;
mod invariants;
mod log_history;
mod measures;
mod registry;
mod stored;
mod verdict;
mod white_box;

pub use checker_histories::readers::decode as decode_history;
pub use checker_histories::{Conventions, Level};
pub use checker_histories::{Facts, Proof, RecoveryTime, SubjectKind, Symptom};
pub use checker_histories::{Requirement, RequirementKind, Requirements, Status, exit};
pub use evidence::answer::{
    Answer, DescribedGroup, DescribedMember, DescribedPartition, DescribedProducer, Found, LogAnswer, LogQuery,
};
pub use evidence::calls::{Call, CoordinatorAnswer, FetchedPartition, Received, Sent, VoterCall};
pub use evidence::cite;
pub use evidence::conditions::Conditions;
pub use evidence::context::{
    Allowed, Cleanup, Compaction, Context, CoordinatorTimers, Excuse, ExcuseKind, Loss, LossKind, OffsetReset,
    OutsideMember, PartitionRules, Patience, PollingSpan, ProgressLimits, TimestampError, TransactionVersion,
};
pub use evidence::end_state::{
    Awaited, BatchEnd, BrokerEnd, Canary, ClientFailure, ClientRole, ControllerEnd, Convergence, EndState, GroupEnd,
    Idle, ImageEnd, LastBatch, OffsetEntry, PartitionEnd, ProducerRow, Readable, ReplicaEnd, SegmentEnd, SnapshotEnd,
    TimeEntry, Unrecovered,
};
pub use evidence::grant::{Grant, MarkerRequest};
pub use evidence::health::{Health, Process, RecoveryTimers};
pub use evidence::history::{
    Acks, Assign, CommitOffsets, ConfigAsk, ConfigRequest, EndTransaction, FetchOffsets, GroupProtocol, History,
    InitProducer, Isolation, MetadataRead, Op, OpId, OpKind, Outcome, PartitionRead, Poll, ProducerIdRequest, Read,
    Revoke, Send, SessionId, SimTime, TailRead, TopicAsk, TopicRequest, ValueId,
};
pub use evidence::ledger::{LedgerEntry, Lost, Reason};
pub use evidence::registration::Registration;
pub use evidence::reply::{About, NumberedBatch, Pace, Reply, WantedPartition, Work};
pub use evidence::rule::Rule;
pub use evidence::shares::{ShareCall, ShareDuty, SharedPart};
pub use evidence::summary::Lineage;
pub use examples::{Example, example};
pub use formats::jsonl::{read_recording, write_recording, write_recording_to};
pub use formats::recorded::{CheckedHistory, Model, Options, check_recorded_history};
pub use formats::repeated_metadata::PartitionLists;
pub use guarantees::convergence::converged;
pub use history_checks::{NOT_ON_THE_WIRE, check_history, check_history_and_count, check_plain_log};
pub use index::Index;
pub use measures::gaps::{Gap, GroupGaps, PartitionGaps, group_gaps};
pub use measures::harms::{Harm, Harmed, Why};
pub use measures::lag::{RealtimeLag, realtime_lag};
pub use measures::owners::{Tenure, tenures};

pub use invariants::exchanges::{Exchange, Fetched};
pub use invariants::queries::check_sequences;
pub use invariants::removal::{RemovalRules, StoredBatch, StoredRecord, StoredSegment, Tiering};
pub use invariants::restart::StoredReplica;
pub use invariants::tiers::copies::StoredCopy;
pub use registry::{CHECKS, CheckInfo, Evidence, Insight, RECOVERY_CHECKS};
pub use verdict::{
    AllowedFinding, COMPLETE_RUN, CheckOutcome, CheckResult, FINAL_CHECKS, NO_EVIDENCE, Subject, UNKNOWN_FAULTS,
    Verdict, Violation, WORK_LIMIT,
};
pub use white_box::WhiteBox;
