//! Control records: the end of a transaction (KIP-98) and, in the metadata log, leader changes, voters, and the first and last
//! record of a snapshot (KIP-595, KIP-630, KIP-853).
//!
//! A control batch holds one or more of them. The key is two big-endian `i16`: version 0 and the type. The value is a
//! version, also an `i16`, and the fields.

use crate::schema::{self, RecordError, schema};
use broker_types::{EndTransactionMarker, LeaderEpoch, NodeId, Uuid};
use bytes::{BufMut, Bytes, BytesMut};
use std::sync::Arc;

/// The type of an abort marker in the key.
pub const ABORT: i16 = 0;
/// The type of a commit marker in the key.
pub const COMMIT: i16 = 1;
/// The type of a leader change in the key.
pub(crate) const LEADER_CHANGE: i16 = 2;
/// The type of a snapshot header in the key.
pub(crate) const SNAPSHOT_HEADER: i16 = 3;
/// The type of a snapshot footer in the key.
pub(crate) const SNAPSHOT_FOOTER: i16 = 4;
const KRAFT_VERSION: i16 = 5;
const VOTERS: i16 = 6;

/// The only version of the key.
const KEY_VERSION: i16 = 0;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ControlRecord {
    /// The transaction of the batch's producer has ended.
    EndTransaction(EndTransactionMarker),
    /// The first record of a leader's epoch.
    LeaderChange(LeaderChange),
    /// The first record of a snapshot.
    SnapshotHeader {
        /// When the last record that the snapshot covers was appended, milliseconds since the Unix epoch; -1 for none.
        last_contained_log_timestamp: i64,
    },
    /// The last record of a snapshot. Without it, the snapshot is incomplete.
    SnapshotFooter,
    /// A type that we do not use. Readers skip it.
    Other {
        /// The type in the key.
        record_type: i16,
    },
    /// The level of `kraft.version`.
    KRaftVersion(i16),
    Voters(Voters),
}

schema! {
    struct EndTxnMarker [0..=0, flexible 1..] {
        coordinator_epoch: LeaderEpoch,
    }

    /// A leader was elected.
    pub struct LeaderChange [0..=1, flexible 0..] {
        /// The leader. Its epoch is the leader epoch of the batch.
        pub leader: NodeId,
        /// All voters of the epoch.
        pub voters: Vec<Voter>,
        /// The voters that voted for the leader.
        pub granting_voters: Vec<Voter>,
    }

    #[derive(Copy)]
    pub struct Voter {
        pub id: NodeId,
        /// The voter's metadata log directory, if the quorum has it (KIP-853).
        pub directory: Option<Uuid> [1..],
    }

    struct SnapshotHeader [0..=0, flexible 0..] {
        last_contained_log_timestamp: i64,
    }

    struct SnapshotFooter [0..=0, flexible 0..] {}

    struct KRaftVersion [0..=0, flexible 0..] {
        level: i16,
    }

    /// All voters of the quorum, from this record on.
    pub struct Voters [0..=0, flexible 0..] {
        pub voters: Vec<RecordedVoter>,
    }

    pub struct RecordedVoter {
        pub id: NodeId,
        /// The id of its metadata log directory.
        pub directory: Uuid,
        pub listeners: Vec<VoterListener>,
        pub kraft_versions: KRaftVersions,
    }

    pub struct VoterListener {
        pub name: Arc<str>,
        pub host: Arc<str>,
        pub port: u16,
    }

    /// The levels of `kraft.version` that a voter supports, both inclusive.
    pub struct KRaftVersions {
        pub min: i16,
        pub max: i16,
    }
}

impl RecordedVoter {
    /// A voter that supports the levels 0 and 1.
    #[must_use]
    pub fn new(id: NodeId, directory: Uuid, listeners: Vec<VoterListener>) -> Self {
        RecordedVoter { id, directory, listeners, kraft_versions: KRaftVersions { min: 0, max: 1 } }
    }
}

impl ControlRecord {
    /// The type in the key.
    #[must_use]
    pub(crate) fn record_type(&self) -> i16 {
        match self {
            ControlRecord::EndTransaction(marker) => {
                if marker.commit {
                    COMMIT
                } else {
                    ABORT
                }
            }
            ControlRecord::LeaderChange(_) => LEADER_CHANGE,
            ControlRecord::SnapshotHeader { .. } => SNAPSHOT_HEADER,
            ControlRecord::SnapshotFooter => SNAPSHOT_FOOTER,
            ControlRecord::Other { record_type } => *record_type,
            ControlRecord::KRaftVersion(_) => KRAFT_VERSION,
            ControlRecord::Voters(_) => VOTERS,
        }
    }

    /// The record's key and value.
    #[must_use]
    pub fn encode(&self) -> (Bytes, Bytes) {
        let mut key = BytesMut::with_capacity(4);
        key.put_i16(KEY_VERSION);
        key.put_i16(self.record_type());
        let value = match self {
            ControlRecord::EndTransaction(EndTransactionMarker { coordinator_epoch, .. }) => {
                schema::encode_value(&EndTxnMarker { coordinator_epoch: *coordinator_epoch }, 0)
            }
            ControlRecord::LeaderChange(change) => {
                let mut voters = change.voters.iter().chain(&change.granting_voters);
                schema::encode_value(change, i16::from(voters.any(|voter| voter.directory.is_some())))
            }
            ControlRecord::SnapshotHeader { last_contained_log_timestamp } => {
                schema::encode_value(&SnapshotHeader { last_contained_log_timestamp: *last_contained_log_timestamp }, 0)
            }
            ControlRecord::SnapshotFooter => schema::encode_value(&SnapshotFooter {}, 0),
            ControlRecord::Other { .. } => Ok(Bytes::new()),
            ControlRecord::KRaftVersion(level) => schema::encode_value(&KRaftVersion { level: *level }, 0),
            ControlRecord::Voters(voters) => schema::encode_value(voters, 0),
        };
        (key.freeze(), value.expect("names and hosts have fewer than 32,767 bytes"))
    }

    /// Decodes a record of a control batch. Bytes after the value's fields are ignored, as Kafka does.
    ///
    /// # Errors
    /// A key or a value that is too short, or of an unknown version.
    pub fn decode(key: &[u8], value: &[u8]) -> Result<Self, RecordError> {
        let Some([v0, v1, t0, t1]) = key.first_chunk() else {
            return Err(RecordError::Truncated { have: key.len(), need: 4 - key.len() });
        };
        let key_version = i16::from_be_bytes([*v0, *v1]);
        if key_version < KEY_VERSION {
            return Err(RecordError::UnknownVersion { record: "ControlRecordType", version: key_version });
        }
        let value = Bytes::copy_from_slice(value);
        match i16::from_be_bytes([*t0, *t1]) {
            end @ (ABORT | COMMIT) => schema::decode_value(value).map(|EndTxnMarker { coordinator_epoch }| {
                ControlRecord::EndTransaction(EndTransactionMarker { commit: end == COMMIT, coordinator_epoch })
            }),
            LEADER_CHANGE => schema::decode_value(value).map(ControlRecord::LeaderChange),
            SNAPSHOT_HEADER => schema::decode_value(value).map(|SnapshotHeader { last_contained_log_timestamp }| {
                ControlRecord::SnapshotHeader { last_contained_log_timestamp }
            }),
            SNAPSHOT_FOOTER => schema::decode_value(value).map(|SnapshotFooter {}| ControlRecord::SnapshotFooter),
            KRAFT_VERSION => {
                schema::decode_value(value).map(|KRaftVersion { level }| ControlRecord::KRaftVersion(level))
            }
            VOTERS => schema::decode_value(value).map(ControlRecord::Voters),
            record_type => Ok(ControlRecord::Other { record_type }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(directory: Option<Uuid>) -> ControlRecord {
        let voter = |id| Voter { id: NodeId(id), directory };
        ControlRecord::LeaderChange(LeaderChange {
            leader: NodeId(101),
            voters: vec![voter(101), voter(102), voter(103)],
            granting_voters: vec![voter(101), voter(103)],
        })
    }

    fn end(commit: bool) -> ControlRecord {
        ControlRecord::EndTransaction(EndTransactionMarker { commit, coordinator_epoch: LeaderEpoch(258) })
    }

    #[test]
    fn a_control_record_reads_back_what_it_wrote() {
        let header = ControlRecord::SnapshotHeader { last_contained_log_timestamp: 1_700_000_000_000 };
        let all = [change(None), change(Some(Uuid(5))), header, ControlRecord::SnapshotFooter, end(true), end(false)];
        for record in all {
            let (key, value) = record.encode();
            assert_eq!(ControlRecord::decode(&key, &value), Ok(record));
        }
    }

    #[test]
    fn the_bytes_are_kafkas() {
        let (key, value) = change(None).encode();
        assert_eq!(key[..], [0, 0, 0, 2]);
        let mut expected = vec![0, 0, 0, 0, 0, 101, 4];
        for id in [101, 102, 103] {
            expected.extend([0, 0, 0, id, 0]);
        }
        expected.push(3);
        for id in [101, 103] {
            expected.extend([0, 0, 0, id, 0]);
        }
        expected.push(0);
        assert_eq!(value[..], expected);
        let (key, value) = ControlRecord::SnapshotHeader { last_contained_log_timestamp: 258 }.encode();
        assert_eq!((&key[..], &value[..]), (&[0, 0, 0, 3][..], &[0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 0][..]));
        let (key, value) = end(true).encode();
        assert_eq!((&key[..], &value[..]), (&[0, 0, 0, 1][..], &[0, 0, 0, 0, 1, 2][..]));
        assert_eq!(end(false).encode().0[..], [0, 0, 0, 0]);
        let (key, value) = ControlRecord::SnapshotFooter.encode();
        assert_eq!((&key[..], &value[..]), (&[0, 0, 0, 4][..], &[0, 0, 0][..]));
    }

    #[test]
    fn truncated_control_records_are_errors_and_unknown_types_are_skipped() {
        let (key, value) = change(Some(Uuid(5))).encode();
        for cut in 0..value.len() {
            assert!(ControlRecord::decode(&key, &value[..cut]).is_err(), "cut at {cut}");
        }
        for cut in 0..key.len() {
            assert!(ControlRecord::decode(&key[..cut], &value).is_err());
        }
        assert!(ControlRecord::decode(&key, &[0, 2, 0, 0, 0, 1]).is_err(), "version 2 is not known");
        assert!(ControlRecord::decode(&[0, 0, 0, 2], &[0, 0, 0, 0, 0, 1, 0xff, 0xff, 0xff, 0xff, 0x07]).is_err());
        assert_eq!(ControlRecord::decode(&[0, 0, 0, 7], &[1]), Ok(ControlRecord::Other { record_type: 7 }));
    }
}
