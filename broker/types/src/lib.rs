//! Kafka's nouns as newtypes, without behaviour.
//!
//! Everything here is plain data that any crate may name: identifiers, offsets, epochs, times, error codes, and
//! [`Observation`], what a node reports about itself.

mod batch;
mod epoch;
mod error_code;
mod ids;
pub mod lean;
pub mod observation;
mod offset;
mod one_line;
mod time;

pub use batch::{AbortedTransaction, BatchSummary, EndTransactionMarker, ProducerStamp, increment_sequence};
pub use epoch::{BrokerEpoch, LeaderEpoch, PartitionEpoch, ProducerEpoch};
pub use error_code::ErrorCode;
pub use ids::{
    BrokerId, DirectoryId, GroupId, MemberId, NodeId, ProducerId, TopicId, TopicIdPartition, TopicName, TopicPartition,
    TransactionalId, Uuid,
};
pub use observation::{
    CoordinatorKind, GroupState, Mark, Observation, Observer, ReplicaRole, Silent, TransactionState,
};
pub use offset::{Offset, OffsetAndEpoch};
pub use one_line::OneLine;
pub use time::{MonoTime, WallTime};
