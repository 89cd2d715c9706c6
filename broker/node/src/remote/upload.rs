//! Copies one segment to the store, in one pass that also checks its batches and builds the small objects.

use super::blocks::Builder;
use super::store::{Object, RemoteError, Store};
use crate::storage::{FileSlice, encode_aborted, prefix_file};
use broker_core::log::SegmentFacts;
use broker_core::log::remote::{Prefix, RemoteSegment};
use broker_types::{LeaderEpoch, TopicName};
use broker_wire::record_batch::{BatchHeader, RecordBatch, split_replicated_batches};
use broker_wire::records::remote::ObjectSum;
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::try_join_all;
use tokio::sync::mpsc;

/// The size of one read, unless a batch is larger.
const PART_BYTES: usize = 1 << 20;

/// A closed segment on the disk of its leader.
pub(crate) struct Source {
    pub(crate) topic: TopicName,
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) facts: SegmentFacts,
    pub(crate) batches: FileSlice,
    pub(crate) has_aborts: bool,
    pub(crate) index_interval_bytes: u64,
    /// The producers at its base, with the epochs of the whole log.
    pub(crate) head: Prefix,
}

impl Store {
    /// Returns the checksums of the small objects.
    pub(crate) async fn upload(&self, segment: &RemoteSegment, source: &Source) -> Result<Vec<ObjectSum>, RemoteError> {
        let (name, (sender, parts)) = (Object::Log.name(segment), mpsc::channel(1));
        let put = self.objects()?.put(&name, segment.bytes, parts);
        let mut blocks = Builder::new(segment.bytes, source.index_interval_bytes);
        let (mut tail, mut aborted, mut position) = (source.head.clone(), Vec::new(), 0);
        let damaged = |what| RemoteError::Damaged(format!("the local segment at offset {}", segment.base), what);
        while position < source.batches.len {
            let ((bytes, batches), now) =
                (read_part(&source.batches, position).await.map_err(damaged)?, self.env.mono());
            for batch in batches {
                let summary = batch.summary();
                let (base, end) = (summary.base_offset, summary.end_offset());
                // A leader that is deposed meanwhile can truncate the file, and fill it with other records.
                let has_epoch = segment.epochs.epoch_at(base).is_none_or(|epoch| summary.leader_epoch == Some(epoch));
                if base < tail.end || end > segment.end || !has_epoch {
                    return Err(damaged(format!("the batch at offset {base} does not continue the log")));
                }
                blocks.add(&batch);
                aborted.extend(tail.producers.aborted_by(base, &summary, std::iter::empty()));
                tail.producers.replay(base, &summary, now);
                tail.producers.settle(end);
                tail.end = end;
            }
            position += bytes.len();
            if self.wait("write", &name, sender.send(bytes).map(Ok)).await?.is_err() {
                // The put has the reason.
                break;
            }
        }
        self.wait("write", &name, put).await?;
        tail.end = segment.end;
        let small =
            [blocks.finish(), encode_aborted(&aborted), prefix_file::encode(&source.head), prefix_file::encode(&tail)];
        try_join_all(Object::ALL.into_iter().zip(small).map(|(object, bytes)| self.put_small(segment, object, bytes)))
            .await
    }
}

/// Reads at least one whole batch.
async fn read_part(all: &FileSlice, position: usize) -> Result<(Bytes, Vec<RecordBatch>), String> {
    let read = |len: usize| all.file.read_at(position as u64, len.min(all.len - position));
    let mut bytes = read(PART_BYTES).await.map_err(|error| error.to_string())?;
    let first = BatchHeader::parse(&bytes).map_err(|error| error.to_string())?.size();
    if first > bytes.len() {
        bytes = read(first).await.map_err(|error| error.to_string())?;
    }
    let batches = split_replicated_batches(bytes.clone()).map_err(|error| error.to_string())?;
    bytes.truncate(batches.iter().map(RecordBatch::size).sum());
    if bytes.is_empty() { Err(format!("the batch at byte {position} is cut short")) } else { Ok((bytes, batches)) }
}
