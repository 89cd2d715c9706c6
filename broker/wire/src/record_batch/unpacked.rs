//! A batch with its records decompressed, so that the log cleaner can read their keys and keep some of them.

use super::header::{COMPRESSION, CONTROL, DELETE_HORIZON, TRANSACTIONAL};
use super::records::{Reader, check_delta, put_varint, read_record, varint_len};
use super::{BatchError, BatchHeader, Compression, HEADER_LEN, RecordBatch, TimestampType, builder};
use broker_types::Offset;
use bytes::{BufMut, Bytes, BytesMut};

/// See [`RecordBatch::unpack`].
#[derive(Clone, Debug)]
pub struct Unpacked {
    header: BatchHeader,
    compression: Compression,
    body: Bytes,
}

/// One record of an [`Unpacked`] batch.
#[derive(Clone, Copy, Debug)]
pub struct UnpackedRecord<'a> {
    pub offset: Offset,
    pub key: Option<&'a [u8]>,
    /// It has no value.
    pub is_tombstone: bool,
    /// As its producer set it.
    timestamp: i64,
    /// Key, value and headers, as they are encoded.
    fields: &'a [u8],
}

impl RecordBatch {
    /// Decompresses the records, to at most `max_bytes`.
    ///
    /// # Errors
    /// `Decompression`, `TooLarge`.
    pub fn unpack(&self, max_bytes: usize) -> Result<Unpacked, BatchError> {
        let body = match self.compression() {
            Compression::None => self.bytes.slice(HEADER_LEN..),
            codec => codec.decompress(self.body(), max_bytes)?,
        };
        Ok(Unpacked { header: self.header, compression: self.compression(), body })
    }

    /// The same batch without records. It keeps its offsets, its largest timestamp, and its producer with the sequence numbers.
    #[must_use]
    pub fn emptied(&self) -> RecordBatch {
        empty(self.header)
    }

    /// A batch without records and without a producer. It keeps only the offsets, the leader epoch and the largest timestamp.
    #[must_use]
    pub fn placeholder(&self) -> RecordBatch {
        let attributes = self.header.attributes & !(TRANSACTIONAL | CONTROL);
        empty(BatchHeader { attributes, producer_id: -1, producer_epoch: -1, base_sequence: -1, ..self.header })
    }
}

fn empty(header: BatchHeader) -> RecordBatch {
    let attributes = header.attributes & !(COMPRESSION | DELETE_HORIZON);
    let header = BatchHeader { attributes, base_timestamp: -1, record_count: 0, ..header };
    builder::finish(header, BytesMut::zeroed(HEADER_LEN)).expect("a header is not too large")
}

impl Unpacked {
    /// All records, in order.
    ///
    /// # Errors
    /// An error in a record.
    pub fn records(&self) -> Result<Vec<UnpackedRecord<'_>>, BatchError> {
        let count = usize::try_from(self.header.record_count).unwrap_or(0);
        // A record takes at least seven bytes.
        let mut records = Vec::with_capacity(count.min(self.body.len() / 7));
        let mut reader = Reader { bytes: &self.body, position: 0 };
        let mut last_delta = -1;
        for _ in 0..count {
            let raw = read_record(&mut reader)?;
            check_delta(&self.header, raw.offset_delta, last_delta)?;
            last_delta = raw.offset_delta;
            records.push(UnpackedRecord {
                offset: self.header.base() + i64::from(raw.offset_delta),
                key: raw.key.map(|range| &self.body[range]),
                is_tombstone: raw.value.is_none(),
                timestamp: self.header.base_timestamp.wrapping_add(raw.timestamp_delta),
                fields: &self.body[raw.fields_from..reader.position],
            });
        }
        match self.body.len() - reader.position {
            0 => Ok(records),
            left => Err(BatchError::Leftover(left)),
        }
    }

    /// The batch with only these of its records, which must not be empty. Its offsets and sequence numbers stay. A delete horizon
    /// takes the place of the base timestamp (KIP-534).
    ///
    /// # Errors
    /// `TooLarge`.
    pub fn rewritten(&self, kept: &[UnpackedRecord<'_>], horizon: Option<i64>) -> Result<RecordBatch, BatchError> {
        let mut header = self.header;
        header.record_count = i32::try_from(kept.len()).expect("not more than before");
        header.base_timestamp = horizon.or(kept.first().map(|first| first.timestamp)).unwrap_or(-1);
        header.attributes = header.attributes & !DELETE_HORIZON | if horizon.is_some() { DELETE_HORIZON } else { 0 };
        if header.timestamp_type() == TimestampType::CreateTime {
            header.max_timestamp = kept.iter().map(|record| record.timestamp).max().unwrap_or(-1);
        }
        let size: usize = kept.iter().map(|record| record.fields.len() + 8).sum();
        let mut buffer = BytesMut::with_capacity(HEADER_LEN + size);
        buffer.put_bytes(0, HEADER_LEN);
        for record in kept {
            let deltas = [record.timestamp.wrapping_sub(header.base_timestamp), record.offset - header.base()];
            let len = 1 + deltas.into_iter().map(varint_len).sum::<usize>() + record.fields.len();
            put_varint(&mut buffer, len as i64);
            buffer.put_i8(0);
            deltas.into_iter().for_each(|delta| put_varint(&mut buffer, delta));
            buffer.put_slice(record.fields);
        }
        if self.compression != Compression::None {
            let records = buffer.split_off(HEADER_LEN);
            self.compression.compress(&records, None, &mut buffer)?;
        }
        builder::finish(header, buffer)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{RecordBatchBuilder, RecordHeader};
    use super::*;
    use broker_types::{LeaderEpoch, ProducerEpoch, ProducerId, ProducerStamp};

    fn batch(compression: Compression) -> RecordBatch {
        let stamp = ProducerStamp { id: ProducerId(7), epoch: ProducerEpoch(1), base_sequence: Some(20) };
        let mut builder =
            RecordBatchBuilder::new(compression).at(Offset(10), LeaderEpoch(2)).producer(stamp).transactional();
        let headers = [RecordHeader { key: "h".into(), value: Some("v".into()) }];
        for (timestamp, key, value) in [(900, "a", Some("1")), (300, "b", None), (500, "c", Some("3")), (1, "d", None)]
        {
            builder.push(timestamp, Some(key.as_bytes()), value.map(str::as_bytes), &headers).unwrap();
        }
        builder.build().unwrap()
    }

    #[test]
    fn kept_records_are_unchanged_with_any_codec_and_horizon() {
        for (compression, horizon) in Compression::ALL.into_iter().flat_map(|one| [(one, None), (one, Some(1 << 40))]) {
            let whole = batch(compression);
            let unpacked = whole.unpack(1000).unwrap();
            let rewritten = unpacked.rewritten(&unpacked.records().unwrap()[1..3], horizon).unwrap();
            let parsed = RecordBatch::parse(rewritten.into_bytes()).unwrap();
            let read = |batch: &RecordBatch| batch.records(1000).unwrap().map(Result::unwrap).collect::<Vec<_>>();
            assert_eq!(read(&parsed), read(&whole)[1..3]);
            let header = parsed.header();
            assert_eq!((header.delete_horizon(), header.max_timestamp), (horizon, 500));
            assert_eq!((header.base(), header.end_offset(), header.base_sequence), (Offset(10), Offset(14), 20));
        }
    }

    #[test]
    fn only_a_placeholder_loses_its_producer() {
        let whole = batch(Compression::Zstd);
        let [emptied, placeholder] =
            [whole.emptied(), whole.placeholder()].map(|one| RecordBatch::parse(one.into_bytes()).unwrap().summary());
        assert_eq!((emptied.size, emptied.record_count, emptied.end_offset()), (61, 0, Offset(14)));
        assert_eq!((emptied.producer, emptied.is_transactional), (whole.summary().producer, true));
        assert_eq!((placeholder.producer, placeholder.is_transactional), (None, false));
        assert_eq!((placeholder.end_offset(), placeholder.leader_epoch), (Offset(14), Some(LeaderEpoch(2))));
    }
}
