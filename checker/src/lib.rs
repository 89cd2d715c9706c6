//! Checks whether a cluster kept Kafka's guarantees. The checker shares no code with the broker.
//!
//! - [`WhiteBox`] checks every [`Observation`](broker_types::Observation) while a run goes on.
//! - [`judge`] checks the history of client operations at the end.
//! - [`converged`] checks the state of the cluster after all faults.
//! - [`judge_text`] checks a recorded history, also from other clusters.
//!
//! Each returns one [`CheckResult`] per check of [`CHECKS`]. [`verdict`] combines them.

mod evidence;
mod examples;
mod findings;
mod formats;
mod index;
mod judge;
mod lineage;
mod measures;
mod promises;
mod registry;
mod steps;
mod verdict;
mod white_box;

pub use checker_histories::readers::decode as decode_history;
pub use checker_histories::{Conventions, Level};
pub use checker_histories::{Facts, Proof, SubjectKind, Symptom};
pub use checker_histories::{Requirement, RequirementKind, Requirements, Status, exit};
pub use evidence::answer::{
    Answer, DescribedGroup, DescribedMember, DescribedPartition, DescribedProducer, Found, LogAnswer, LogQuery,
};
pub use evidence::calls::{Call, CoordinatorAnswer, FetchedPartition, Received, Sent, VoterCall};
#[doc(hidden)]
pub use evidence::cite;
pub use evidence::conditions::Conditions;
pub use evidence::context::OutsideMember;
pub use evidence::context::{
    Allowed, Cleanup, Compaction, Context, CoordinatorTimers, Excuse, ExcuseKind, Loss, LossKind, OffsetReset,
    PartitionRules, Patience, ProgressLimits, SourceNames, TransactionVersion,
};
pub use evidence::end_state::{
    Awaited, BatchEnd, BrokerEnd, Canary, ClientFailure, ClientRole, ControllerEnd, Convergence, EndState, GroupEnd,
    Idle, ImageEnd, LastBatch, OffsetEntry, PartitionEnd, ProducerRow, Readable, ReplicaEnd, SegmentEnd, SnapshotEnd,
    TimeEntry, Unrecovered,
};
pub use evidence::grant::{Grant, MarkerRequest};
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
pub use formats::jsonl::{read_history, read_recording, write_history, write_recording, write_recording_to};
pub use formats::recorded::{Judged, Model, Options, judge_text};
#[doc(hidden)]
pub use index::Index;
pub use judge::{NOT_ON_THE_WIRE, judge, judge_and_count, judge_log};
pub use measures::gaps::{Gap, GroupGaps, PartitionGaps, group_gaps};
pub use measures::harms::{Harm, Harmed, Why};
pub use measures::lag::{RealtimeLag, realtime_lag};
pub use measures::owners::{Tenure, tenures};
pub use promises::convergence::converged;

pub use registry::{CHECKS, CheckInfo, Evidence, Insight};
pub use steps::exchanges::{Exchange, Fetched};
pub use steps::removal::{RemovalRules, StoredBatch, StoredRecord, StoredSegment, Tiering};
pub use steps::restart::StoredReplica;
pub use steps::tiers::copies::StoredCopy;
pub use verdict::{
    AllowedFinding, COMPLETE_RUN, CheckOutcome, CheckResult, FINAL_CHECKS, NO_EVIDENCE, Progress, Subject, Verdict,
    Violation, WORK_LIMIT, verdict,
};
pub use white_box::WhiteBox;
