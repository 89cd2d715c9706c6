//! Fuzz targets: no input may cause a panic or an allocation out of proportion to its size.
//!
//! They are `#[inline]`, so that only their callers compile them, with the code that compares and prints every message.

use crate::consumer_protocol::{ConsumerProtocolAssignment, ConsumerProtocolSubscription};
use crate::messages::{ApiKey, decode_request, decode_response, encode_request, encode_response};
use crate::record_batch::{HEADER_LEN, LOG_OVERHEAD, RecordBatch, split_batches, split_fetched_batches};
use crate::records::control::ControlRecord;
use crate::records::groups::GroupRecord;
use crate::records::metadata::MetadataRecord;
use crate::records::share::ShareRecord;
use crate::records::transactions::TransactionRecord;
use crate::{Listener, frame};
use broker_types::{LeaderEpoch, Offset};
use bytes::{Bytes, BytesMut};

/// Decodes a request frame on both listeners. A decoded request must encode and decode to the same value.
#[inline]
pub fn fuzz_decode_request(bytes: &[u8]) {
    let frame = Bytes::copy_from_slice(bytes);
    for listener in [Listener::Broker, Listener::Controller] {
        match decode_request(listener, frame.clone()) {
            Err(error) => assert!(!error.reason().is_empty()),
            Ok((header, request)) => {
                let client_id = header.client_id.as_ref();
                // A decoded body may have tags that its version does not allow. The encoder refuses them.
                if let Ok(again) = encode_request(header.api_version, header.correlation_id, client_id, &request) {
                    let (header_again, request_again) = decode_request(listener, again.slice(frame::PREFIX..))
                        .expect("an encoded request can be decoded");
                    assert_same(&(header_again, request_again), &(header, request));
                }
            }
        }
    }
}

/// A quota can be NaN, which is not equal to itself.
fn assert_same<T: PartialEq + std::fmt::Debug>(again: &T, first: &T) {
    if again != first {
        assert_eq!(format!("{again:?}"), format!("{first:?}"));
    }
}

/// The first two bytes select API and version. The rest is a response frame.
#[inline]
pub fn fuzz_decode_response(bytes: &[u8]) {
    let [key, version, frame @ ..] = bytes else { return };
    let api_key = ApiKey::ALL[usize::from(*key) % ApiKey::ALL.len()];
    let range = api_key.versions();
    let versions = range.max - range.min + 1;
    let version = range.min + i16::from(*version) % versions;
    if let Ok((id, response)) = decode_response(api_key, version, Bytes::copy_from_slice(frame))
        && let Ok(again) = encode_response(version, id, &response)
    {
        let (id_again, response_again) = decode_response(api_key, version, again.slice(frame::PREFIX..))
            .expect("an encoded response can be decoded");
        assert_same(&(id_again, response_again), &(id, response));
    }
}

/// Reads a stream of frames of at most 64 KiB. The bytes also determine the sizes of the pieces that arrive.
#[inline]
pub fn fuzz_frame(bytes: &[u8]) {
    const MAX: usize = 1 << 16;
    let mut reader = frame::FrameReader::new(MAX);
    let mut whole = BytesMut::from(bytes);
    let mut rest = bytes;
    while !rest.is_empty() {
        let piece = rest.len().min(usize::from(rest[0]) + 1);
        reader.room().extend_from_slice(&rest[..piece]);
        rest = &rest[piece..];
        loop {
            match reader.next_frame() {
                Ok(Some(frame)) => assert_eq!(frame::next_frame(&mut whole, MAX), Ok(Some(frame))),
                Ok(None) => break,
                Err(error) => {
                    assert_eq!(frame::next_frame(&mut whole, MAX), Err(error));
                    return;
                }
            }
        }
    }
    assert_eq!(frame::next_frame(&mut whole, MAX), Ok(None));
}

/// The first byte is the length of the key.
#[inline]
pub fn fuzz_control_record(bytes: &[u8]) {
    let [split, rest @ ..] = bytes else { return };
    let (key, value) = rest.split_at(usize::from(*split).min(rest.len()));
    if let Ok(record) = ControlRecord::decode(key, value)
        && !matches!(record, ControlRecord::Other { .. })
    {
        let (key, value) = record.encode();
        assert_eq!(ControlRecord::decode(&key, &value), Ok(record));
    }
}

/// The limit for decompression in [`fuzz_record_batch`].
pub const DECOMPRESSED_MAX_BYTES: usize = 64 << 10;

/// Decodes record batches twice: unchanged, and with correct magic, length and CRC, so that the records are reached
/// too.
#[inline]
pub fn fuzz_record_batch(bytes: &[u8]) {
    let whole = Bytes::copy_from_slice(bytes);
    let fetched = split_fetched_batches(whole.clone());
    match split_batches(whole.clone()) {
        Ok(batches) => {
            assert_eq!(batches.iter().map(RecordBatch::size).sum::<usize>(), bytes.len());
            assert_eq!(fetched.as_ref(), Ok(&batches));
            batches.into_iter().for_each(|batch| check_records(&batch));
        }
        Err(error) => drop(error.code()),
    }
    if bytes.len() >= HEADER_LEN {
        let mut corrected = bytes.to_vec();
        let length = i32::try_from(bytes.len() - LOG_OVERHEAD).expect("a fuzzer's input is small");
        corrected[8..12].copy_from_slice(&length.to_be_bytes());
        corrected[16] = 2;
        let crc = crc_fast::crc32_iscsi(&corrected[21..]);
        corrected[17..21].copy_from_slice(&crc.to_be_bytes());
        if let Ok(batch) = RecordBatch::parse(corrected.into()) {
            check_records(&batch);
        }
    }
}

#[inline]
fn check_records(batch: &RecordBatch) {
    let is_good = batch.validate_deep(DECOMPRESSED_MAX_BYTES).is_ok();
    let records = batch.records(DECOMPRESSED_MAX_BYTES);
    if is_good {
        let records: Vec<_> = records.expect("the batch is valid").collect();
        let count = usize::try_from(batch.header().record_count).expect("not negative");
        assert!(records.len() == count && records.iter().all(Result::is_ok), "{:?}", batch.header());
    } else if let Ok(records) = records {
        // The iterator ends after the first error.
        assert!(records.take_while(Result::is_ok).count() <= batch.header().record_count as usize);
    }
    let produced = batch.validate_produced().is_ok();
    assert!(!produced || batch.summary().record_count > 0);
    if let Ok(accepted) = RecordBatch::parse_produced(batch.bytes().clone(), DECOMPRESSED_MAX_BYTES) {
        assert!(is_good && produced, "{:?}", batch.header());
        assert_eq!(RecordBatch::parse(accepted.bytes().clone()), Ok(accepted));
    }
    let again = batch.clone().with_offset(Offset(7), LeaderEpoch(3));
    assert_eq!((again.header().base_offset, again.header().leader_epoch), (7, 3));
}

#[inline]
pub fn fuzz_metadata_record(bytes: &[u8]) {
    if let Ok(record) = MetadataRecord::decode(&Bytes::copy_from_slice(bytes)) {
        let mut again = BytesMut::new();
        record.encode(&mut again);
        assert_eq!(MetadataRecord::decode(&again.freeze()), Ok(record));
    }
    if let Ok(record) = crate::records::remote::RemoteRecord::decode(Bytes::copy_from_slice(bytes)) {
        assert_eq!(record.encode().and_then(crate::records::remote::RemoteRecord::decode), Ok(record));
    }
}

/// Decodes records of the coordinators' topics. The first byte is the length of the key.
#[inline]
pub fn fuzz_coordinator_record(bytes: &[u8]) {
    let [key_len, rest @ ..] = bytes else { return };
    let (key, value) = rest.split_at(usize::from(*key_len).min(rest.len()));
    let (key, value) = (Bytes::copy_from_slice(key), Some(Bytes::copy_from_slice(value)));
    if let Ok(record) = GroupRecord::decode(key.clone(), value.clone()) {
        // A string of an old version can be too long for the version that we write.
        if let Ok((key, value)) = record.encode() {
            assert!(GroupRecord::decode(key, value).is_ok());
        }
    }
    if let Ok(record) = ShareRecord::decode(key.clone(), value.clone()) {
        let (key, value) = record.encode().expect("its group was in the key of a record");
        assert_eq!(ShareRecord::decode(key, value), Ok(record));
    }
    if let Ok(record) = TransactionRecord::decode(key, value) {
        let (key, value) = record.encode(1).expect("its id was the key of a record");
        assert_eq!(TransactionRecord::decode(key, value), Ok(record));
    }
}

/// Decodes a subscription and an assignment, which the coordinator gets from clients.
#[inline]
pub fn fuzz_consumer_protocol(bytes: &[u8]) {
    let bytes = Bytes::copy_from_slice(bytes);
    if let Ok(subscription) = ConsumerProtocolSubscription::decode(&bytes) {
        let again = subscription.encode(3).expect("its strings were short enough to be decoded");
        assert_eq!(ConsumerProtocolSubscription::decode(&again), Ok(subscription));
    }
    if let Ok(assignment) = ConsumerProtocolAssignment::decode(&bytes) {
        let again = assignment.encode(3).expect("its strings were short enough to be decoded");
        assert_eq!(ConsumerProtocolAssignment::decode(&again), Ok(assignment));
    }
}
