//! Checks whether a cluster kept Kafka's guarantees. The checker shares no code with the broker.
//!
//! - [`WhiteBox`] checks every [`Observation`](broker_types::Observation) while a run goes on.
//! - [`judge`] checks the history of client operations at the end.
//! - [`converged`] checks the state of the cluster after all faults.
//! - [`judge_text`] checks a recorded history, also from other clusters.
//!
//! Each returns one [`CheckResult`] per check of [`CHECKS`]. [`verdict`] combines them.

mod answer;
mod calls;
mod conditions;
mod context;
mod convergence;
mod coordinator_answers;
mod coordinator_losses;
mod end_state;
mod exactly_once;
mod examples;
mod exchanges;
mod fencing;
mod findings;
mod groups;
mod harms;
mod history;
mod index;
mod isr;
mod jepsen_kafka;
mod jsonl;
mod judge;
mod ledger;
mod linearizability;
mod observed;
mod ordering;
mod queries;
mod recorded;
mod registration;
mod registry;
mod removal;
mod replication;
mod stability;
mod storage;
mod timeouts;
mod transactions;
mod verdict;

pub use answer::{
    Answer, DescribedGroup, DescribedMember, DescribedPartition, DescribedProducer, Found, LogAnswer, LogQuery,
};
pub use calls::{Call, CoordinatorAnswer, FetchedPartition, Received, Sent, VoterCall};
pub use checker_histories::readers::decode as decode_history;
pub use checker_histories::{Conventions, Level};
pub use conditions::Conditions;
pub use context::{
    Allowed, Cleanup, Compaction, Context, CoordinatorTimers, Excuse, ExcuseKind, Loss, LossKind, OffsetReset,
    PartitionRules, Patience, SourceNames, TransactionVersion,
};
pub use convergence::converged;
pub use end_state::{
    Awaited, BatchEnd, BrokerEnd, Canary, ClientFailure, ClientRole, ControllerEnd, Convergence, EndState, GroupEnd,
    Idle, ImageEnd, LastBatch, OffsetEntry, PartitionEnd, ProducerRow, Readable, ReplicaEnd, SegmentEnd, SnapshotEnd,
    TimeEntry, Unrecovered,
};
pub use examples::{Example, example};
pub use exchanges::{Exchange, Fetched};
pub use groups::gaps::{Gap, GroupGaps, PartitionGaps, group_gaps};
pub use harms::{Harm, Harmed, Why};
pub use history::{
    Acks, Assign, CommitOffsets, ConfigAsk, ConfigRequest, EndTransaction, FetchOffsets, GroupProtocol, History,
    InitProducer, Isolation, MetadataRead, Op, OpId, OpKind, Outcome, PartitionRead, Poll, ProducerIdRequest, Read,
    Revoke, Send, SessionId, SimTime, TailRead, TopicAsk, TopicRequest, ValueId,
};
pub use jsonl::{read_history, read_recording, write_history, write_recording, write_recording_to};
pub use judge::{NOT_ON_THE_WIRE, judge, judge_and_count, judge_log};
pub use ledger::{LedgerEntry, Lost, Reason};
pub use observed::WhiteBox;
pub use ordering::lag::{RealtimeLag, realtime_lag};
pub use recorded::{Judged, Model, Options, judge_text};
pub use registration::Registration;
pub use registry::{CHECKS, CheckInfo, Evidence};
pub use removal::{RemovalRules, StoredBatch, StoredRecord, StoredSegment};
pub use verdict::{AllowedFinding, CheckOutcome, CheckResult, Progress, Subject, Verdict, Violation, verdict};

#[cfg(test)]
mod tests;
