//! The records of `__remote_log_metadata`, byte for byte as Kafka writes them (KIP-405). They have no key.

use crate::schema::{self, Field, Reader, RecordError, Writer, schema};
use crate::spliced::PutKafka;
use broker_types::observation::RemoteState;
use broker_types::{BrokerId, LeaderEpoch, Offset, TopicIdPartition, TopicName, Uuid, WallTime};
use bytes::{Bytes, BytesMut};

const FRAME_VERSION: u32 = 1;
/// In the order of their codes.
const STATES: [RemoteState; 4] =
    [RemoteState::CopyStarted, RemoteState::CopyFinished, RemoteState::DeleteStarted, RemoteState::DeleteFinished];

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum RemoteRecord {
    Added(SegmentAdded),
    Updated(SegmentUpdated),
}

schema! {
    pub struct SegmentAdded [0..=0, flexible 0..] {
        pub id: SegmentId,
        pub base: Offset,
        /// Inclusive.
        pub last: Offset,
        pub broker: BrokerId,
        pub max_timestamp: i64,
        pub time: WallTime,
        pub epochs: Vec<SegmentEpoch>,
        pub size: i32,
        /// Belongs to the plug-in that stores the objects: see [`Contents`].
        pub custom: Option<Bytes>,
        pub state: RemoteState,
        pub has_no_aborts: bool [0.., tag 0],
    }

    pub struct SegmentUpdated [0..=0, flexible 0..] {
        pub id: SegmentId,
        pub broker: BrokerId,
        pub time: WallTime,
        pub custom: Option<Bytes>,
        pub state: RemoteState,
    }

    pub struct SegmentId {
        pub of: NamedPartition,
        pub id: Uuid,
    }

    pub struct NamedPartition {
        pub name: TopicName,
        pub topic: Uuid,
        pub partition: i32,
    }

    pub struct SegmentEpoch {
        pub epoch: LeaderEpoch,
        pub start: Offset,
    }

    /// What this broker keeps in the custom metadata of a segment.
    pub struct Contents [0..=0, flexible 0..] {
        /// The epoch in which the writer led the partition.
        pub leader_epoch: LeaderEpoch,
        /// The topic existed at this offset of the metadata log.
        pub metadata_end: Offset,
        /// The objects beside the log. Empty until the copy is finished.
        pub objects: Vec<ObjectSum>,
    }

    pub struct ObjectSum {
        pub size: i32,
        /// CRC-32C.
        pub crc: i32,
    }
}

impl Field for RemoteState {
    const MIN_SIZE: usize = 1;

    fn write(&self, to: &mut Writer<'_>) {
        (*self as i8).write(to);
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        let code = i8::read(from)?;
        STATES.into_iter().find(|state| *state as i8 == code).ok_or_else(|| from.invalid())
    }
}

impl RemoteRecord {
    /// # Errors
    /// [`RecordError::TooLong`] for a name above 32,767 bytes.
    pub fn encode(&self) -> Result<Bytes, RecordError> {
        let mut out = BytesMut::new();
        for number in [FRAME_VERSION, matches!(self, RemoteRecord::Updated(_)).into(), 0] {
            out.put_uvarint(number);
        }
        match self {
            RemoteRecord::Added(record) => schema::write(record, 0, &mut out),
            RemoteRecord::Updated(record) => schema::write(record, 0, &mut out),
        }?;
        Ok(out.freeze())
    }

    /// # Errors
    /// See [`RecordError`].
    pub fn decode(value: Bytes) -> Result<Self, RecordError> {
        let mut from = Reader::record(value);
        let frame = from.uvarint()?;
        if frame != FRAME_VERSION {
            return Err(RecordError::FrameVersion(frame));
        }
        let (key, version) = (from.uvarint()?, i16::try_from(from.uvarint()?).unwrap_or(i16::MAX));
        match key {
            0 => from.message(version).map(RemoteRecord::Added),
            1 => from.message(version).map(RemoteRecord::Updated),
            other => Err(RecordError::UnknownType(other.into())),
        }
    }

    #[must_use]
    pub fn id(&self) -> &SegmentId {
        match self {
            RemoteRecord::Added(SegmentAdded { id, .. }) | RemoteRecord::Updated(SegmentUpdated { id, .. }) => id,
        }
    }
}

impl SegmentId {
    #[must_use]
    pub fn partition(&self) -> TopicIdPartition {
        TopicIdPartition { topic: self.of.topic, partition: self.of.partition }
    }
}

impl Contents {
    #[must_use]
    pub fn encode(&self) -> Option<Bytes> {
        schema::encode_value(self, 0).ok()
    }

    /// `None` for the bytes of another plug-in.
    #[must_use]
    pub fn decode(custom: Option<&Bytes>) -> Option<Self> {
        schema::decode_value(custom?.clone()).ok()
    }
}

/// The partition of `__remote_log_metadata`, among `count`, that lists the segments of a partition.
#[must_use]
pub fn home_of(TopicIdPartition { topic, partition }: TopicIdPartition, count: u32) -> i32 {
    // Java's `Objects.hash` of two longs and an int.
    let folded = |half: u64| (half ^ half >> 32) as u32;
    let parts = [folded(topic.0 as u64), folded((topic.0 >> 64) as u64), partition.cast_unsigned()];
    let hash = parts.into_iter().fold(1_u32, |hash, part| hash.wrapping_mul(31).wrapping_add(part));
    ((crate::murmur2(&hash.to_be_bytes()) & 0x7fff_ffff) % count.max(1)).cast_signed()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Written by Kafka 4.3.1.
    const ADDED: &str = "01000002748123456789abcdeffedcba9876543217000000030000000000000000000000000000000009000000000000\
        00000a000000000000001300000002000000000000030900000000000003780200000005000000000000000a00000010\
        00000001000101";
    const UPDATED: &str = "01010002748123456789abcdeffedcba9876543217000000030000000000000000000000000000000009000000000200\
        000000000003e7000100";

    fn bytes(hex: &str) -> Bytes {
        (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
    }

    #[test]
    fn records_have_the_bytes_and_the_partitions_of_kafka() {
        let records = [ADDED, UPDATED].map(bytes).map(|value| {
            assert!((0..value.len()).all(|end| RemoteRecord::decode(value.slice(..end)).is_err()));
            let record = RemoteRecord::decode(value.clone()).unwrap();
            assert_eq!(record.encode().unwrap(), value);
            record
        });
        let [RemoteRecord::Added(added), RemoteRecord::Updated(updated)] = records else { panic!("{records:?}") };
        assert_eq!(
            (added.base.0, added.last.0, added.time.0, added.size, added.has_no_aborts),
            (10, 19, 888, 4096, true)
        );
        assert_eq!((&updated.id, updated.time.0, updated.state), (&added.id, 999, RemoteState::CopyFinished));
        let home = |partition| home_of(TopicIdPartition { partition, ..added.id.partition() }, 50);
        assert_eq!([0, 1, 2, 3, 4].map(home), [8, 23, 49, 7, 48]);
    }
}
