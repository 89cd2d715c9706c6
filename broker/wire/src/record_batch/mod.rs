//! Record batches, format v2 (KIP-98), as opaque bytes.
//!
//! A broker checks a batch, assigns offsets, and passes the bytes on. Only its log cleaner encodes records again.
//! [`RecordBatch`] is such a checked batch. A log rewrites only the base offset and the leader epoch. Both are in the
//! first 16 bytes, outside the CRC, so that [`RecordBatch::assign`] copies only these.
//!
//! Clients build batches with [`RecordBatchBuilder`] and read them with [`RecordBatch::records`].
//!
//! Lengths in a batch cannot be trusted: no buffer is allocated for a length unless that many bytes have arrived, and
//! decompression stops at the caller's limit.
//!
//! Unlike Kafka, we do not read the formats before v2. Kafka 4 brokers do not accept them from producers either.

mod builder;
mod compression;
mod error;
mod header;
mod records;
#[cfg(test)]
mod tests;
mod unpacked;

pub use builder::RecordBatchBuilder;
pub use compression::Compression;
pub use error::BatchError;
pub use header::{BatchHeader, HEADER_LEN, LOG_OVERHEAD, TimestampType};
pub use records::{Record, RecordHeader, Records};
pub use unpacked::{Unpacked, UnpackedRecord};

use crate::records::control::ControlRecord;
use broker_types::{BatchSummary, EndTransactionMarker, LeaderEpoch, Offset};
use bytes::{Bytes, BytesMut};
use header::{ATTRIBUTES_AT, COMPRESSION, CRC_AT, LOG_APPEND_TIME, MAX_TIMESTAMP_AT, PATCHABLE};
use std::fmt;

/// The largest decompressed batch that is read as a transaction marker.
const MARKER_MAX_BYTES: usize = 1024;

/// One checked batch. Its header is valid and its CRC is correct. If it is not compressed, its records fill the body
/// exactly, their number matches the header, and their offset deltas ascend.
#[derive(Clone, PartialEq, Eq)]
pub struct RecordBatch {
    header: BatchHeader,
    /// The whole batch, header included.
    bytes: Bytes,
}

impl RecordBatch {
    /// Checks exactly one batch, except for compressed records: see [`RecordBatch::validate_deep`].
    ///
    /// # Errors
    /// Any [`BatchError`] except `Decompression`, `TooLarge` and `Forbidden`.
    pub fn parse(bytes: Bytes) -> Result<Self, BatchError> {
        let batch = Self::parse_without_records(bytes)?;
        if batch.compression() == Compression::None {
            records::walk(&batch.header, batch.body())?;
        }
        Ok(batch)
    }

    /// Checks the records of one partition in a produce request: exactly one batch that a client may send and that every
    /// consumer can read, with at most `max_bytes` after decompression.
    ///
    /// Like Kafka, sets the maximum timestamp in the header to that of the records. Some clients leave it out, and searches
    /// by time depend on it.
    ///
    /// # Errors
    /// Any [`BatchError`].
    pub fn parse_produced(bytes: Bytes, max_bytes: usize) -> Result<Self, BatchError> {
        let batches = split(bytes, false, Self::parse_without_records)?;
        let [batch] = <[Self; 1]>::try_from(batches).map_err(|_| BatchError::Forbidden("not exactly one batch"))?;
        batch.validate_produced()?;
        let max_timestamp = match batch.compression() {
            Compression::None => records::walk(&batch.header, batch.body())?,
            codec => records::walk(&batch.header, &codec.decompress_produced(batch.body(), max_bytes)?)?,
        };
        if max_timestamp == batch.header.max_timestamp {
            return Ok(batch);
        }
        builder::finish(BatchHeader { max_timestamp, ..batch.header }, own(batch.bytes))
    }

    /// Checks the header, the size and the CRC. The caller must check the records.
    fn parse_without_records(bytes: Bytes) -> Result<Self, BatchError> {
        let header = BatchHeader::parse(&bytes)?;
        match header.size() {
            need if need > bytes.len() => {
                return Err(BatchError::Truncated { need, have: bytes.len() });
            }
            size if size < bytes.len() => return Err(BatchError::Leftover(bytes.len() - size)),
            _ => {}
        }
        let computed = crc_fast::crc32_iscsi(&bytes[ATTRIBUTES_AT..]);
        if computed != header.crc {
            return Err(BatchError::CrcMismatch { stored: header.crc, computed });
        }
        header.compression()?;
        Ok(RecordBatch { header, bytes })
    }

    /// Decompresses the records, to at most `max_bytes`, and checks them as [`RecordBatch::parse`] checks
    /// uncompressed ones. Does nothing for an uncompressed batch.
    ///
    /// # Errors
    /// `Decompression`, `TooLarge`, or an error in a record.
    pub(crate) fn validate_deep(&self, max_bytes: usize) -> Result<(), BatchError> {
        match self.compression() {
            Compression::None => Ok(()),
            codec => records::walk(&self.header, &codec.decompress(self.body(), max_bytes)?).map(|_| ()),
        }
    }

    /// Checks the additional rules for a batch from a client: it has at least one record and no gaps between offsets,
    /// is not a control batch, has an epoch and a sequence if it has a producer id, and a producer id if it is
    /// transactional. Reads only the header.
    ///
    /// # Errors
    /// `BadCount`, `Forbidden`.
    pub fn validate_produced(&self) -> Result<(), BatchError> {
        let header = &self.header;
        if i64::from(header.record_count) != i64::from(header.last_offset_delta) + 1 {
            return Err(header.bad_count());
        }
        if header.is_control() {
            return Err(BatchError::Forbidden("control batch"));
        }
        if header.producer_id >= 0 && (header.producer_epoch < 0 || header.base_sequence < 0) {
            return Err(BatchError::Forbidden("producer id without epoch or sequence"));
        }
        if header.producer_id < 0 && header.is_transactional() {
            return Err(BatchError::Forbidden("transaction without producer id"));
        }
        Ok(())
    }

    #[must_use]
    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// What `broker-core` needs to know about the batch.
    #[must_use]
    pub fn summary(&self) -> BatchSummary {
        BatchSummary { marker: self.marker(), ..self.header.summary() }
    }

    fn marker(&self) -> Option<EndTransactionMarker> {
        if !(self.header.is_control() && self.header.is_transactional()) {
            return None;
        }
        let record = self.records(MARKER_MAX_BYTES).ok()?.next()?.ok()?;
        match ControlRecord::decode(&record.key.unwrap_or_default(), &record.value.unwrap_or_default()) {
            Ok(ControlRecord::EndTransaction(marker)) => Some(marker),
            _ => None,
        }
    }

    /// The whole batch, header included.
    #[must_use]
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    #[must_use]
    pub fn into_bytes(self) -> Bytes {
        self.bytes
    }

    /// The size in bytes, header included.
    #[must_use]
    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    #[must_use]
    pub fn compression(&self) -> Compression {
        self.header.compression().expect("checked when parsed")
    }

    /// Writes the base offset and the leader epoch into the batch. The two parts, one after the other, are the batch.
    /// The body is never copied. The second part is empty if the bytes were not shared and could be changed in place.
    #[must_use]
    pub fn assign(self, base: Offset, epoch: LeaderEpoch) -> [Bytes; 2] {
        match self.bytes.try_into_mut() {
            Ok(mut owned) => {
                patch(&mut owned, base, epoch);
                [owned.freeze(), Bytes::new()]
            }
            Err(shared) => {
                let mut head: [u8; PATCHABLE] = *shared.first_chunk().expect("a batch has a header");
                patch(&mut head, base, epoch);
                [Bytes::copy_from_slice(&head), shared.slice(PATCHABLE..)]
            }
        }
    }

    /// Like [`RecordBatch::assign`], but in one part: copies the batch if its bytes are shared.
    #[must_use]
    pub fn with_offset(self, base: Offset, epoch: LeaderEpoch) -> RecordBatch {
        let mut header = self.header;
        (header.base_offset, header.leader_epoch) = (base.0, epoch.0);
        let mut owned = own(self.bytes);
        patch(&mut owned, base, epoch);
        RecordBatch { header, bytes: owned.freeze() }
    }

    /// Sets the timestamp of every record to the leader's time in milliseconds (`LogAppendTime`). Changes the CRC.
    /// Copies the batch if its bytes are shared.
    #[must_use]
    pub fn with_log_append_time(self, now: i64) -> RecordBatch {
        let mut header = self.header;
        header.attributes |= LOG_APPEND_TIME;
        header.max_timestamp = now;
        let mut owned = own(self.bytes);
        owned[ATTRIBUTES_AT..ATTRIBUTES_AT + 2].copy_from_slice(&header.attributes.to_be_bytes());
        owned[MAX_TIMESTAMP_AT..MAX_TIMESTAMP_AT + 8].copy_from_slice(&now.to_be_bytes());
        header.crc = crc_fast::crc32_iscsi(&owned[ATTRIBUTES_AT..]);
        owned[CRC_AT..ATTRIBUTES_AT].copy_from_slice(&header.crc.to_be_bytes());
        RecordBatch { header, bytes: owned.freeze() }
    }

    /// Compresses the records with another codec. `level` is Kafka's `compression.*.level`; `None` for the default.
    /// `max_bytes` limits the decompressed size.
    ///
    /// # Errors
    /// `Decompression`, `TooLarge`.
    pub fn recompressed(
        self,
        codec: Compression,
        level: Option<i32>,
        max_bytes: usize,
    ) -> Result<RecordBatch, BatchError> {
        let records = self.compression().decompress(self.body(), max_bytes)?;
        let mut buffer = BytesMut::zeroed(HEADER_LEN);
        codec.compress(&records, level, &mut buffer)?;
        let attributes = self.header.attributes & !COMPRESSION | i16::from(codec.id());
        builder::finish(BatchHeader { attributes, ..self.header }, buffer)
    }

    /// The records, in order, decompressed to at most `max_bytes`. Keys and values share the batch's (or the
    /// decompressed) buffer.
    ///
    /// # Errors
    /// `Decompression`, `TooLarge`. The iterator returns errors in records and ends after the first.
    pub fn records(&self, max_bytes: usize) -> Result<Records, BatchError> {
        let body = match self.compression() {
            Compression::None => self.bytes.slice(HEADER_LEN..),
            codec => codec.decompress(self.body(), max_bytes)?,
        };
        if self.header.record_count == 0 && !body.is_empty() {
            return Err(BatchError::Leftover(body.len()));
        }
        Ok(Records::new(self.header, body))
    }

    fn body(&self) -> &[u8] {
        &self.bytes[HEADER_LEN..]
    }
}

impl fmt::Debug for RecordBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RecordBatch").field(&self.header).finish()
    }
}

/// Splits the records of a produce request into batches. Each is checked like in [`RecordBatch::parse`].
///
/// # Errors
/// Any error of [`RecordBatch::parse`]. Bytes that end inside a batch are `Truncated`.
pub fn split_batches(bytes: Bytes) -> Result<Vec<RecordBatch>, BatchError> {
    split(bytes, false, RecordBatch::parse)
}

/// Like [`split_batches`], for a fetch response: it may end inside a batch, which is dropped.
///
/// # Errors
/// Any error of [`RecordBatch::parse`] in a complete batch.
pub fn split_fetched_batches(bytes: Bytes) -> Result<Vec<RecordBatch>, BatchError> {
    split(bytes, true, RecordBatch::parse)
}

/// Like [`split_fetched_batches`], for a follower. As in Kafka, it checks only the header and the CRC: the leader has checked the
/// records. Control batches are checked completely, because the follower reads their markers.
///
/// # Errors
/// An invalid header, CRC or control record in a complete batch.
pub fn split_replicated_batches(bytes: Bytes) -> Result<Vec<RecordBatch>, BatchError> {
    split(bytes, true, |bytes| {
        let batch = RecordBatch::parse_without_records(bytes)?;
        if batch.header.is_control() && batch.compression() == Compression::None {
            records::walk(&batch.header, batch.body())?;
        }
        Ok(batch)
    })
}

fn split(
    mut bytes: Bytes,
    partial_tail: bool,
    parse: impl Fn(Bytes) -> Result<RecordBatch, BatchError>,
) -> Result<Vec<RecordBatch>, BatchError> {
    let mut batches = Vec::new();
    while !bytes.is_empty() {
        let have = bytes.len();
        let need = BatchHeader::peek_size(&bytes)?.unwrap_or(HEADER_LEN);
        if need > have {
            if partial_tail {
                break;
            }
            // A message of an older format may be shorter than our header. Its magic gives the better error.
            BatchHeader::parse(&bytes)?;
            return Err(BatchError::Truncated { need, have });
        }
        batches.push(parse(bytes.split_to(need))?);
    }
    Ok(batches)
}

fn own(bytes: Bytes) -> BytesMut {
    bytes.try_into_mut().unwrap_or_else(|shared| BytesMut::from(&shared[..]))
}

fn patch(head: &mut [u8], base: Offset, epoch: LeaderEpoch) {
    head[0..8].copy_from_slice(&base.0.to_be_bytes());
    head[LOG_OVERHEAD..PATCHABLE].copy_from_slice(&epoch.0.to_be_bytes());
}
