//! The batches with Voters records, in the metadata log and in its snapshots (KIP-853).

use broker_core::raft::VotersAt;
use broker_types::{LeaderEpoch, Offset};
use broker_wire::record_batch::{Compression, RecordBatch, RecordBatchBuilder};
use broker_wire::records::control::{ControlRecord, Voters};
use std::sync::Arc;

/// The largest decompressed batch of control records.
const MAX_BATCH_BYTES: usize = 1 << 20;

pub(crate) fn voters_in(batches: &[RecordBatch]) -> Result<Vec<VotersAt>, Box<dyn std::error::Error>> {
    let mut found = Vec::new();
    for batch in batches.iter().filter(|batch| batch.header().is_control()) {
        for record in batch.records(MAX_BATCH_BYTES)? {
            let record = record?;
            let (key, value) = (record.key.unwrap_or_default(), record.value.unwrap_or_default());
            if let ControlRecord::Voters(voters) = ControlRecord::decode(&key, &value)? {
                found.push((record.offset, Arc::new(voters)));
            }
        }
    }
    Ok(found)
}

/// The first record of a log, and that of a snapshot, follows the level of `kraft.version`.
pub(crate) fn voters_batch(at: Offset, epoch: LeaderEpoch, now: i64, voters: &Voters, is_first: bool) -> RecordBatch {
    let mut builder = RecordBatchBuilder::new(Compression::None).at(at, epoch).control_batch();
    let version = is_first.then_some(ControlRecord::KRaftVersion(1));
    for (key, value) in version.into_iter().chain([ControlRecord::Voters(voters.clone())]).map(|one| one.encode()) {
        builder.push(now, Some(&key), Some(&value), &[]).expect("a small batch");
    }
    builder.build().expect("a small batch")
}
