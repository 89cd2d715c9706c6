//! Messages that we decode and encode ourselves: those of groups and transactions, and those whose newest version the codec crate
//! lacks: ListOffsets 11 (KIP-1023) and DescribeLogDirs 5 (KIP-1066).
//!
//! They use our own types, so that nothing has to be converted.

use super::codec::{Body, Message};
use crate::schema::{self, Field, Reader, RecordError, Writer, schema};
use broker_types::ErrorCode;

pub use describe_log_dirs_request::DescribeLogDirsRequest;
pub use describe_log_dirs_response::DescribeLogDirsResponse;
pub use list_offsets_request::ListOffsetsRequest;
pub use list_offsets_response::ListOffsetsResponse;

pub mod list_offsets_request {
    use super::schema;
    use broker_types::{LeaderEpoch, TopicName};
    use std::time::Duration;

    schema! {
        pub struct ListOffsetsRequest [1..=11, flexible 6..] {
            /// The follower that asks. Negative for a client.
            pub replica_id: i32,
            /// 1 for `read_committed`.
            pub isolation_level: i8 [2..],
            pub topics: Vec<ListOffsetsTopic>,
            /// How long the broker may wait for tiered storage.
            pub timeout: Duration [10..],
        }

        pub struct ListOffsetsTopic {
            pub name: TopicName,
            pub partitions: Vec<ListOffsetsPartition>,
        }

        pub struct ListOffsetsPartition {
            pub partition: i32,
            pub current_leader_epoch: Option<LeaderEpoch> [4..],
            /// A time in milliseconds. Negative numbers have special meanings.
            pub timestamp: i64,
        }
    }

    impl ListOffsetsRequest {
        /// Asks about one partition.
        #[must_use]
        pub fn one(replica_id: i32, isolation_level: i8, topic: TopicName, partition: ListOffsetsPartition) -> Self {
            let topics = vec![ListOffsetsTopic { name: topic, partitions: vec![partition] }];
            ListOffsetsRequest { replica_id, isolation_level, topics, timeout: Duration::ZERO }
        }
    }
}

pub mod list_offsets_response {
    use super::schema;
    use broker_types::{ErrorCode, LeaderEpoch, Offset, TopicName};

    schema! {
        pub struct ListOffsetsResponse [1..=11, flexible 6..] {
            pub throttle_time_ms: i32 [2..],
            pub topics: Vec<ListOffsetsTopicResponse>,
        }

        pub struct ListOffsetsTopicResponse {
            pub name: TopicName,
            pub partitions: Vec<ListOffsetsPartitionResponse>,
        }

        pub struct ListOffsetsPartitionResponse {
            pub partition: i32,
            pub error: ErrorCode,
            /// The timestamp of the record, after a search by timestamp.
            pub timestamp: Option<i64>,
            /// `None` if there is no such record.
            pub offset: Option<Offset>,
            pub leader_epoch: Option<LeaderEpoch> [4..],
        }
    }
}

pub mod describe_log_dirs_request {
    use super::schema;
    use broker_types::TopicName;

    schema! {
        pub struct DescribeLogDirsRequest [1..=5, flexible 2..] {
            /// `None` for all partitions.
            pub topics: Option<Vec<DescribableLogDirTopic>>,
        }

        pub struct DescribableLogDirTopic {
            pub topic: TopicName,
            pub partitions: Vec<i32>,
        }
    }
}

pub mod describe_log_dirs_response {
    use super::schema;
    use broker_types::{ErrorCode, TopicName};
    use std::sync::Arc;

    schema! {
        pub struct DescribeLogDirsResponse [1..=5, flexible 2..] {
            pub throttle_time_ms: i32,
            pub error: ErrorCode [3..],
            pub results: Vec<DescribeLogDirsResult>,
        }

        pub struct DescribeLogDirsResult {
            pub error: ErrorCode,
            pub log_dir: Arc<str>,
            pub topics: Vec<DescribeLogDirsTopic>,
            /// The size of the volume in bytes (KIP-827).
            pub total_bytes: i64 [4..],
            /// The free space of the volume in bytes (KIP-827).
            pub usable_bytes: i64 [4..],
            /// Whether new partitions avoid this directory (KIP-1066).
            pub is_cordoned: bool [5..],
        }

        pub struct DescribeLogDirsTopic {
            pub name: TopicName,
            pub partitions: Vec<DescribeLogDirsPartition>,
        }

        pub struct DescribeLogDirsPartition {
            pub partition: i32,
            /// The size of the segments in bytes.
            pub size: i64,
            /// The number of records that are missing here, for a replica that is moving to this directory.
            pub offset_lag: i64,
            /// Whether the replica is moving to this directory.
            pub is_future: bool,
        }
    }
}

impl Field for ErrorCode {
    const MIN_SIZE: usize = 2;

    fn write(&self, to: &mut Writer<'_>) {
        self.code().write(to);
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        i16::read(from).map(super::convert::from_error_code)
    }
}

macro_rules! messages {
    ($($message:ident: header $header:literal;)*) => {$(
        impl Body for $message {
            fn size(&self, _: i16) -> Result<Option<usize>, String> {
                Ok(None)
            }

            fn write(&self, into: &mut bytes::BytesMut, version: i16) -> Result<(), String> {
                $crate::schema::write(self, version, into).map_err(|error| error.to_string())
            }
        }

        impl Message for $message {
            const VERSIONS: proto_kafka::protocol::VersionRange = {
                let versions = <Self as $crate::schema::Message>::VERSIONS;
                proto_kafka::protocol::VersionRange { min: *versions.start(), max: *versions.end() }
            };

            fn header_version(version: i16) -> i16 {
                $header + i16::from(version >= <Self as $crate::schema::Message>::FLEXIBLE)
            }

            fn read(from: &mut Reader, version: i16) -> Result<Self, String> {
                from.message(version).map_err(|error| error.to_string())
            }
        }
    )*};
}

pub(super) use messages;

// Flexible versions of a message have the next version of the header (KIP-482).
messages! {
    ListOffsetsRequest: header 1;
    ListOffsetsResponse: header 0;
    DescribeLogDirsRequest: header 1;
    DescribeLogDirsResponse: header 0;
}
