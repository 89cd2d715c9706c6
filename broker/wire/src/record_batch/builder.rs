//! Builds batches.

use super::header::{CONTROL, LOG_APPEND_TIME, TRANSACTIONAL};
use super::records::{MAX_VARINT_LEN, put_varint, varint_len};
use super::{ATTRIBUTES_AT, BatchError, BatchHeader, Compression, HEADER_LEN, LOG_OVERHEAD, RecordBatch, RecordHeader};
use broker_types::{LeaderEpoch, Offset, ProducerStamp};
use bytes::{BufMut, BytesMut};

/// Collects records into one batch, with ascending offsets.
///
/// By default it is the batch of a producer without a producer id: base offset 0, no leader epoch, create time.
#[derive(Clone, Debug)]
pub struct RecordBatchBuilder {
    compression: Compression,
    base_offset: Offset,
    leader_epoch: i32,
    attributes: i16,
    producer: Option<ProducerStamp>,
    /// Space for the header, then the uncompressed records.
    buffer: BytesMut,
    record_count: i32,
    /// The offset delta of the last record; -1 before the first.
    last_offset_delta: i32,
    /// The timestamp of the first record.
    base_timestamp: i64,
    max_timestamp: i64,
}

impl RecordBatchBuilder {
    #[must_use]
    pub fn new(compression: Compression) -> Self {
        let mut buffer = BytesMut::with_capacity(512);
        buffer.put_bytes(0, HEADER_LEN);
        RecordBatchBuilder {
            compression,
            base_offset: Offset::ZERO,
            leader_epoch: -1,
            attributes: 0,
            producer: None,
            buffer,
            record_count: 0,
            last_offset_delta: -1,
            base_timestamp: -1,
            max_timestamp: -1,
        }
    }

    /// Builds a control batch of one record, such as a leader change, a snapshot header or a transaction marker. Only a
    /// transaction marker has a producer, with the sequence `None`.
    ///
    /// # Errors
    /// `TooLarge`.
    pub fn control(
        base: Offset,
        epoch: LeaderEpoch,
        timestamp: i64,
        producer: Option<ProducerStamp>,
        key: &[u8],
        value: &[u8],
    ) -> Result<RecordBatch, BatchError> {
        let mut builder = RecordBatchBuilder::new(Compression::None).at(base, epoch).control_batch();
        if let Some(stamp) = producer {
            builder = builder.producer(stamp).transactional();
        }
        builder.push(timestamp, Some(key), Some(value), &[])?;
        builder.build()
    }

    /// Sets the base offset and the leader epoch. Only a leader that appends to its own log does this.
    #[must_use]
    pub fn at(mut self, base: Offset, epoch: LeaderEpoch) -> Self {
        (self.base_offset, self.leader_epoch) = (base, epoch.0);
        self
    }

    #[must_use]
    pub fn producer(mut self, stamp: ProducerStamp) -> Self {
        self.producer = Some(stamp);
        self
    }

    #[must_use]
    pub fn transactional(mut self) -> Self {
        self.attributes |= TRANSACTIONAL;
        self
    }

    #[must_use]
    pub fn control_batch(mut self) -> Self {
        self.attributes |= CONTROL;
        self
    }

    /// Marks the timestamps as set by the log. All records should have the same timestamp.
    #[must_use]
    pub fn log_append_time(mut self) -> Self {
        self.attributes |= LOG_APPEND_TIME;
        self
    }

    /// Adds a record at the next offset. `timestamp` is in milliseconds.
    ///
    /// # Errors
    /// `TooLarge` if the record does not fit. The builder is then unchanged.
    pub fn push(
        &mut self,
        timestamp: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[RecordHeader],
    ) -> Result<(), BatchError> {
        let delta = self.last_offset_delta.checked_add(1).ok_or(BatchError::TooLarge { limit: MAX_BATCH })?;
        self.push_at(delta, timestamp, key, value, headers)
    }

    /// Adds a record at base offset + `offset_delta`. Offsets may have gaps, as after compaction.
    ///
    /// # Errors
    /// `BadOffsetDelta` if the offset does not ascend, `TooLarge` if the record does not fit. The builder is then
    /// unchanged.
    pub(crate) fn push_at(
        &mut self,
        offset_delta: i32,
        timestamp: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[RecordHeader],
    ) -> Result<(), BatchError> {
        if offset_delta <= self.last_offset_delta {
            return Err(BatchError::BadOffsetDelta {
                delta: offset_delta,
                before: self.last_offset_delta,
                last_offset_delta: i32::MAX,
            });
        }
        if self.record_count == 0 {
            (self.base_timestamp, self.max_timestamp) = (timestamp, timestamp);
        }
        let body = self.body_len(offset_delta, timestamp, key, value, headers);
        if self.buffer.len().saturating_add(body).saturating_add(MAX_VARINT_LEN) > MAX_BATCH {
            return Err(BatchError::TooLarge { limit: MAX_BATCH });
        }
        self.max_timestamp = self.max_timestamp.max(timestamp);
        let into = &mut self.buffer;
        into.reserve(body + MAX_VARINT_LEN);
        put_varint(into, body as i64);
        into.put_i8(0);
        put_varint(into, timestamp.wrapping_sub(self.base_timestamp));
        put_varint(into, i64::from(offset_delta));
        put_nullable(into, key);
        put_nullable(into, value);
        put_varint(into, headers.len() as i64);
        for header in headers {
            put_nullable(into, Some(&header.key));
            put_nullable(into, header.value.as_deref());
        }
        self.last_offset_delta = offset_delta;
        self.record_count += 1;
        Ok(())
    }

    #[must_use]
    pub fn record_count(&self) -> usize {
        usize::try_from(self.record_count).expect("counts up from 0")
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.record_count == 0
    }

    /// The current size of the batch in bytes, header included, before compression.
    #[must_use]
    pub fn uncompressed_size(&self) -> usize {
        self.buffer.len()
    }

    /// An upper limit for the bytes that a record adds before compression.
    #[must_use]
    pub fn record_size_bound(key: Option<&[u8]>, value: Option<&[u8]>, headers: &[RecordHeader]) -> usize {
        let fields: usize =
            headers.iter().map(|header| header.key.len() + header.value.as_ref().map_or(0, |v| v.len())).sum();
        key.map_or(0, <[u8]>::len)
            + value.map_or(0, <[u8]>::len)
            + fields
            + 1
            + MAX_VARINT_LEN * (6 + 2 * headers.len())
    }

    /// Without records, the result is a batch that takes one offset, as compaction leaves it.
    ///
    /// # Errors
    /// `TooLarge` if the compressed batch exceeds the maximum size.
    pub fn build(mut self) -> Result<RecordBatch, BatchError> {
        if self.compression != Compression::None {
            let records = self.buffer.split_off(HEADER_LEN);
            self.compression.compress(&records, None, &mut self.buffer)?;
        }
        let header = BatchHeader {
            base_offset: self.base_offset.0,
            batch_length: 0,
            leader_epoch: self.leader_epoch,
            crc: 0,
            attributes: self.attributes | i16::from(self.compression.id()),
            last_offset_delta: self.last_offset_delta.max(0),
            base_timestamp: self.base_timestamp,
            max_timestamp: self.max_timestamp,
            producer_id: self.producer.map_or(-1, |stamp| stamp.id.0),
            producer_epoch: self.producer.map_or(-1, |stamp| stamp.epoch.0),
            base_sequence: self.producer.and_then(|stamp| stamp.base_sequence).unwrap_or(-1),
            record_count: self.record_count,
        };
        finish(header, self.buffer)
    }

    fn body_len(
        &self,
        offset_delta: i32,
        timestamp: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[RecordHeader],
    ) -> usize {
        let mut len = 1
            + varint_len(timestamp.wrapping_sub(self.base_timestamp))
            + varint_len(i64::from(offset_delta))
            + nullable_len(key)
            + nullable_len(value)
            + varint_len(headers.len() as i64);
        for header in headers {
            len += nullable_len(Some(&header.key)) + nullable_len(header.value.as_deref());
        }
        len
    }
}

/// The maximum size of a batch: its length field has 32 bits.
const MAX_BATCH: usize = i32::MAX as usize;

/// Completes a batch: writes the header with its length and CRC into `buffer`, which starts with space for it.
pub(super) fn finish(mut header: BatchHeader, mut buffer: BytesMut) -> Result<RecordBatch, BatchError> {
    if buffer.len() > MAX_BATCH {
        return Err(BatchError::TooLarge { limit: MAX_BATCH });
    }
    header.batch_length = (buffer.len() - LOG_OVERHEAD) as i32;
    let head: &mut [u8; HEADER_LEN] = buffer.first_chunk_mut().expect("the buffer starts with space for the header");
    header.write(head);
    header.crc = crc_fast::crc32_iscsi(&buffer[ATTRIBUTES_AT..]);
    header.write(buffer.first_chunk_mut().expect("the buffer starts with space for the header"));
    Ok(RecordBatch { header, bytes: buffer.freeze() })
}

fn nullable_len(field: Option<&[u8]>) -> usize {
    field.map_or(1, |bytes| varint_len(bytes.len() as i64) + bytes.len())
}

fn put_nullable(into: &mut BytesMut, field: Option<&[u8]>) {
    match field {
        None => put_varint(into, -1),
        Some(bytes) => {
            put_varint(into, bytes.len() as i64);
            into.put_slice(bytes);
        }
    }
}
