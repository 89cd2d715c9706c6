//! Our records against Apache Kafka 4.3.1: single values, whole logs that it wrote, and its dump tool on logs of ours.

use super::control::ControlRecord;
use super::groups::*;
use super::metadata::MetadataRecord;
use super::transactions::*;
use crate::messages::tests::Vector;
use crate::record_batch::{Compression, Record, RecordBatch, RecordBatchBuilder, split_batches};
use crate::schema::{self, Message, RecordError};
use broker_types::{
    GroupId, LeaderEpoch, Offset, ProducerEpoch, ProducerId, TransactionState, TransactionalId, Uuid, WallTime,
};
use bytes::{BufMut, Bytes, BytesMut};
use proptest::prelude::*;
use std::fmt::Write;
use std::time::Duration;

/// Decodes every value of this type that Kafka wrote, and encodes it again.
fn compare_with_kafka<M: Message>() {
    let mut compared = 0;
    for vector in Vector::all().filter(|vector| vector.message == M::NAME) {
        let mut value = BytesMut::new();
        value.put_i16(vector.version);
        value.put_slice(&vector.bytes());
        let value = value.freeze();
        let decoded: M = schema::decode_value(value.clone()).unwrap();
        assert_eq!(schema::encode_value(&decoded, vector.version), Ok(value), "{} {}", vector.message, vector.version);
        compared += usize::from(vector.filling == "full");
    }
    assert_eq!(compared, M::VERSIONS.count(), "versions of {}", M::NAME);
}

#[test]
fn every_version_of_every_coordinator_record_has_kafkas_bytes() {
    compare_with_kafka::<OffsetCommitValue>();
    compare_with_kafka::<GroupMetadataValue>();
    compare_with_kafka::<ConsumerGroupMetadataValue>();
    compare_with_kafka::<ConsumerGroupPartitionMetadataValue>();
    compare_with_kafka::<ConsumerGroupMemberMetadataValue>();
    compare_with_kafka::<ConsumerGroupTargetAssignmentMetadataValue>();
    compare_with_kafka::<ConsumerGroupTargetAssignmentMemberValue>();
    compare_with_kafka::<ConsumerGroupCurrentMemberAssignmentValue>();
    compare_with_kafka::<ConsumerGroupRegularExpressionValue>();
    compare_with_kafka::<TransactionLogValue>();
}

/// A key and a value.
type KeyValue = (Bytes, Option<Bytes>);

fn group_record((key, value): KeyValue) -> Result<(String, KeyValue), RecordError> {
    let record = GroupRecord::decode(key, value)?;
    Ok((format!("{record:?}"), record.encode()?))
}

fn transaction_record((key, value): KeyValue) -> Result<(String, KeyValue), RecordError> {
    let record = TransactionRecord::decode(key, value)?;
    Ok((format!("{record:?}"), record.encode(1)?))
}

fn metadata_record((key, value): KeyValue) -> Result<(String, KeyValue), RecordError> {
    let record = MetadataRecord::decode(&value.unwrap_or_default())?;
    let mut again = BytesMut::new();
    record.encode(&mut again);
    Ok((format!("{record:?}"), (key, Some(again.freeze()))))
}

/// Decodes a log that Kafka wrote, one record a line, and checks that we would have written the same bytes.
fn read_log(log: &'static [u8], decode: fn(KeyValue) -> Result<(String, KeyValue), RecordError>) -> String {
    let mut text = String::new();
    for batch in split_batches(Bytes::from_static(log)).unwrap() {
        for record in batch.records(usize::MAX).unwrap() {
            let Record { offset, key, value, .. } = record.unwrap();
            let key = key.unwrap_or_default();
            let line = if batch.summary().is_control {
                format!("{:?}", ControlRecord::decode(&key, &value.unwrap_or_default()).unwrap())
            } else {
                match decode((key.clone(), value.clone())) {
                    Ok((line, again)) => {
                        assert_eq!(again, (key, value), "{line}");
                        line
                    }
                    Err(error @ RecordError::UnknownType(_)) => error.to_string(),
                    Err(error) => panic!("{offset}: {error}"),
                }
            };
            writeln!(text, "{offset} {line}").unwrap();
        }
    }
    text
}

/// The logs are from one broker. Its clients used classic, KIP-848 and simple groups, committed one transaction with
/// offsets and aborted another, deleted two groups and a topic.
#[test]
fn logs_written_by_kafka_are_decoded_and_encode_to_the_same_bytes() {
    let groups = include_bytes!("../../tests/data/kafka/consumer_offsets.log");
    insta::assert_snapshot!("kafkas_consumer_offsets", read_log(groups, group_record));
    let transactions = include_bytes!("../../tests/data/kafka/transaction_state.log");
    insta::assert_snapshot!("kafkas_transaction_state", read_log(transactions, transaction_record));
    let metadata = include_bytes!("../../tests/data/kafka/cluster_metadata.log");
    insta::assert_snapshot!("kafkas_cluster_metadata", read_log(metadata, metadata_record));
}

const TOPIC: Uuid = Uuid(0x0123_4567_89ab_cdef_0011_2233_4455_6677);
const TIME: i64 = 1_700_000_000_000;

fn group_records() -> Vec<GroupRecord> {
    use GroupRecord as R;
    let group = || GroupId::from("orders-service");
    let offset = |partition, value| R::OffsetCommit { group: group(), topic: "orders".into(), partition, value };
    let commit = OffsetCommitValue {
        offset: Offset(42),
        leader_epoch: Some(LeaderEpoch(3)),
        metadata: "from a test".into(),
        commit_timestamp: WallTime(TIME),
        expire_timestamp: None,
        topic_id: Some(TOPIC),
    };
    let old_commit = OffsetCommitValue { expire_timestamp: Some(WallTime(TIME + 1)), ..commit.clone() };
    // Version 0 of the consumer protocol: the topic `t`, and partition 0 of it.
    let subscription = Bytes::from_static(b"\0\0\0\0\0\x01\0\x01t\xff\xff\xff\xff");
    let assignment = Bytes::from_static(b"\0\0\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\0\xff\xff\xff\xff");
    let member = |name: &str, group_instance: Option<&str>| MemberMetadata {
        member: name.into(),
        group_instance: group_instance.map(Into::into),
        client_id: "client".into(),
        client_host: "/127.0.0.1".into(),
        rebalance_timeout: Some(Duration::from_secs(300)),
        session_timeout: Duration::from_secs(45),
        subscription: subscription.clone(),
        assignment: assignment.clone(),
    };
    let classic = GroupMetadataValue {
        protocol_type: "consumer".into(),
        generation: 7,
        protocol: Some("range".into()),
        leader: Some("a".into()),
        current_state_timestamp: Some(WallTime(TIME)),
        members: vec![member("a", Some("instance")), member("b", None)],
    };
    let subscriber = ConsumerGroupMemberMetadataValue {
        instance: Some("instance".into()),
        rack: Some("rack-1".into()),
        client_id: "client".into(),
        client_host: "/127.0.0.1".into(),
        subscribed_topics: vec!["orders".into(), "bills".into()],
        subscribed_regex: Some("ord.*".into()),
        rebalance_timeout: Some(Duration::from_secs(300)),
        server_assignor: Some("uniform".into()),
        classic: Some(ClassicMemberMetadata {
            session_timeout: Duration::from_secs(45),
            supported_protocols: vec![ClassicProtocol { name: "range".into(), metadata: subscription.clone() }],
        }),
    };
    let owned = |partitions: &[i32], epochs: Option<&[i32]>| OwnedPartitions {
        topic: TOPIC,
        partitions: partitions.to_vec(),
        assignment_epochs: epochs.map(<[i32]>::to_vec),
    };
    let current = ConsumerGroupCurrentMemberAssignmentValue {
        member_epoch: 5,
        previous_member_epoch: 4,
        state: MemberState::UnrevokedPartitions,
        assigned: vec![owned(&[0, 1], Some(&[5, 2]))],
        pending_revocation: vec![owned(&[2], None)],
    };
    let target = ConsumerGroupTargetAssignmentMemberValue {
        partitions: vec![TopicPartitions { topic: TOPIC, partitions: vec![0, 1] }],
    };
    let target_epoch =
        ConsumerGroupTargetAssignmentMetadataValue { assignment_epoch: 5, assignment_timestamp: WallTime(TIME) };
    let expression = ConsumerGroupRegularExpressionValue {
        topics: vec!["orders".into()],
        metadata_version: 69,
        timestamp: WallTime(TIME),
    };
    let topics = ConsumerGroupPartitionMetadataValue {
        topics: vec![TopicMetadata {
            topic: TOPIC,
            name: "orders".into(),
            partition_count: 2,
            partitions: vec![PartitionMetadata { partition: 0, racks: vec!["rack-1".into()] }],
        }],
    };
    vec![
        offset(0, Some(commit)),
        offset(1, Some(old_commit)),
        offset(2, None),
        R::GroupMetadata { group: group(), value: Some(classic) },
        R::GroupMetadata { group: group(), value: None },
        R::ConsumerGroupMetadata {
            group: group(),
            value: Some(ConsumerGroupMetadataValue { epoch: 5, metadata_hash: -1 }),
        },
        R::ConsumerGroupPartitionMetadata { group: group(), value: Some(topics) },
        R::ConsumerGroupMemberMetadata { group: group(), member: "a".into(), value: Some(subscriber) },
        R::ConsumerGroupTargetAssignmentMetadata { group: group(), value: Some(target_epoch) },
        R::ConsumerGroupTargetAssignmentMember { group: group(), member: "a".into(), value: Some(target) },
        R::ConsumerGroupCurrentMemberAssignment { group: group(), member: "a".into(), value: Some(current) },
        R::ConsumerGroupRegularExpression {
            group: group(),
            regular_expression: "ord.*".into(),
            value: Some(expression),
        },
    ]
}

fn transaction_records() -> Vec<TransactionRecord> {
    let record = |value| TransactionRecord { transactional_id: TransactionalId::from("payments"), value };
    let ongoing = TransactionLogValue {
        producer_id: ProducerId(8),
        previous_producer_id: Some(ProducerId(7)),
        next_producer_id: Some(ProducerId(9)),
        producer_epoch: ProducerEpoch(3),
        timeout: Duration::from_secs(60),
        state: TransactionState::Ongoing,
        partitions: Some(vec![TransactionPartitions { topic: "orders".into(), partitions: vec![0, 1] }]),
        last_update_timestamp: WallTime(TIME + 5),
        start_timestamp: Some(WallTime(TIME)),
        client_transaction_version: 2,
        next_producer_epoch: Some(ProducerEpoch(1)),
    };
    let empty = TransactionLogValue {
        previous_producer_id: None,
        next_producer_id: None,
        state: TransactionState::Empty,
        partitions: None,
        start_timestamp: None,
        client_transaction_version: 0,
        next_producer_epoch: None,
        ..ongoing.clone()
    };
    vec![record(Some(empty)), record(Some(ongoing)), record(None)]
}

fn segment(records: Vec<(Option<Bytes>, Option<Bytes>)>) -> RecordBatch {
    let mut builder = RecordBatchBuilder::new(Compression::None).at(Offset(0), LeaderEpoch(1));
    for (key, value) in records {
        builder.push(TIME, key.as_deref(), value.as_deref(), &[]).unwrap();
    }
    builder.build().unwrap()
}

/// `text` is the output of `kafka-dump-log.sh` of Apache Kafka 4.3.1 for this segment, without its first two lines. It
/// includes the CRC of the records, so that neither can change without the other. To update it, copy the new snapshot to
/// `00000000000000000000.log` and run the tool with `--files` and `--offsets-decoder`, `--transaction-log-decoder` or
/// `--cluster-metadata-decoder`.
fn check_dump(text: &str, segment: &RecordBatch) {
    let summary = segment.summary();
    let batch = format!("size: {} magic: 2 compresscodec: none crc: {} isvalid: true", summary.size, summary.crc);
    assert!(text.contains(&batch), "these records are new: dump the segment with Kafka's tool\n{batch}");
    let records = text.lines().filter(|line| line.starts_with("| offset: "));
    assert_eq!(records.count(), summary.record_count as usize);
    assert!(!text.contains("Could not") && !text.contains("Unknown"), "{text}");
}

#[test]
fn kafkas_dump_tool_reads_our_logs() {
    let keyed = |(key, value): KeyValue| (Some(key), value);
    let groups = segment(group_records().iter().map(|record| keyed(record.encode().unwrap())).collect());
    insta::assert_binary_snapshot!("our_consumer_offsets.log", groups.clone().into_bytes().to_vec());
    check_dump(include_str!("../../tests/data/dumped/consumer_offsets.txt"), &groups);

    let at_both_versions = transaction_records().into_iter().flat_map(|record| [record.encode(0), record.encode(1)]);
    let transactions = segment(at_both_versions.map(|record| keyed(record.unwrap())).collect());
    insta::assert_binary_snapshot!("our_transaction_state.log", transactions.clone().into_bytes().to_vec());
    check_dump(include_str!("../../tests/data/dumped/transaction_state.txt"), &transactions);

    let value = |(record, _): (MetadataRecord, &str)| {
        let mut value = BytesMut::new();
        record.encode(&mut value);
        (None, Some(value.freeze()))
    };
    let metadata = segment(super::metadata::tests::vectors().into_iter().map(value).collect());
    insta::assert_binary_snapshot!("our_cluster_metadata.log", metadata.clone().into_bytes().to_vec());
    check_dump(include_str!("../../tests/data/dumped/cluster_metadata.txt"), &metadata);
}

#[test]
fn unknown_types_and_versions_are_distinct_errors() {
    let decode = |key: &'static [u8], value: &'static [u8]| {
        GroupRecord::decode(Bytes::from_static(key), Some(Bytes::from_static(value))).unwrap_err()
    };
    // A record of a later Kafka: a loader skips it.
    assert_eq!(decode(b"\0\x63\0\x01g\0\x01m", b"\0\0"), RecordError::UnknownType(99));
    let newer = RecordError::UnknownVersion { record: "GroupMetadataValue", version: 5 };
    assert_eq!(decode(b"\0\x02\0\x01g", b"\0\x05"), newer);
    assert_eq!(decode(b"\0", b""), RecordError::Truncated { have: 1, need: 1 });
    assert_eq!(decode(b"\0\x02\xff\xffg", b"\0\0"), RecordError::InvalidField("group"));
}

#[test]
fn a_group_id_too_long_for_a_key_is_an_error() {
    let record = |len| GroupRecord::GroupMetadata { group: "g".repeat(len).as_str().into(), value: None };
    assert!(record(32_767).encode().is_ok());
    assert_eq!(record(32_768).encode(), Err(RecordError::TooLong("group")));
}

proptest! {
    /// After one byte was changed or the end cut off, the result is an error or a record that encodes and decodes
    /// again.
    #[test]
    fn damaged_coordinator_records_never_panic(which in 0usize..12, at in 0usize..200, byte: u8, cut: bool) {
        let (key, value) = group_records()[which].encode().unwrap();
        if let Some(value) = value {
            let mut value = value.to_vec();
            let at = at % value.len();
            if cut { value.truncate(at) } else { value[at] = byte }
            if let Ok(record) = GroupRecord::decode(key, Some(value.into())) {
                let (key, value) = record.encode().unwrap();
                prop_assert!(GroupRecord::decode(key, value).is_ok());
            }
        }
    }
}
