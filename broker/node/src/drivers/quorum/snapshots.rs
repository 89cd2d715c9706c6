//! Writes, copies and deletes the snapshots of the metadata log (KIP-630).
//!
//! Files are written and deleted in other tasks, one at a time, so that a broker goes on replaying while its syncs hang. The quorum's
//! task gives a copy its name, because only it knows whether the log still needs it.

use super::{Next, Quorum};
use crate::config::Settings;
use crate::drivers::channel::Channel;
use crate::mailbox::quorum::{QuorumMessage, SnapshotPart};
use crate::node::Node;
use crate::protocol::snapshot_api;
use crate::storage::{MAX_SNAPSHOT_BYTES, SnapshotContent, SnapshotFiles, StorageError};
use broker_core::metadata::MetadataImage;
use broker_core::raft::{self, SnapshotConfig, Snapshots, StoredSnapshot};
use broker_planted::{Bug, planted};
use broker_types::observation::{LogStart, SegmentsDeleted, SnapshotLoaded, SnapshotWritten};
use broker_types::{MonoTime, NodeId, OffsetAndEpoch, TopicIdPartition};
use std::sync::Arc;
use std::time::Duration;

const METADATA: TopicIdPartition = TopicIdPartition::METADATA;
/// The pause after a snapshot could not be written or copied.
const RETRY: Duration = Duration::from_millis(500);

/// The snapshots of this node, and the work on them.
pub(super) struct SnapshotWork {
    files: SnapshotFiles,
    stored: Snapshots,
    /// When the next file may be begun; never while one is being written or deleted.
    not_before: MonoTime,
    /// The timestamp of the last batch that was replayed.
    timestamp: i64,
    /// The leader's snapshot, while raft decides about it.
    fetched: Option<(StoredSnapshot, Box<MetadataImage>)>,
}

impl SnapshotWork {
    pub(super) fn new(files: SnapshotFiles, stored: Vec<StoredSnapshot>, settings: &Settings, now: MonoTime) -> Self {
        let config = SnapshotConfig {
            max_bytes_between: settings.metadata_bytes_between_snapshots.unsigned_abs(),
            max_interval: settings.metadata_snapshot_interval,
            retention_bytes: u64::try_from(settings.metadata_retention_bytes).ok(),
            retention_ms: Some(settings.metadata_retention_ms).filter(|ms| *ms >= 0),
        };
        SnapshotWork {
            files,
            stored: Snapshots::new(config, stored, now),
            not_before: now,
            timestamp: -1,
            fetched: None,
        }
    }

    /// Keeps a snapshot that a replica must copy.
    pub(super) fn offer(&mut self, id: OffsetAndEpoch, now: MonoTime) {
        self.stored.offer(id, now);
    }

    /// Counts a committed batch.
    pub(super) fn replayed(&mut self, bytes: usize, timestamp: i64) {
        self.stored.replayed(bytes as u64);
        self.timestamp = timestamp;
    }
}

impl Quorum {
    /// Begins a snapshot of the replayed metadata if one is due, and deletes those that have expired.
    pub(super) async fn maintain_snapshots(&mut self) -> Result<(), StorageError> {
        self.delete_expired().await?;
        let (now, work) = (self.node.env.mono(), &mut self.snapshots);
        let is_in_transaction = self.image.visible().end() != self.image.end();
        if now < work.not_before || !work.stored.is_due(now) || is_in_transaction {
            return Ok(());
        }
        work.not_before = MonoTime::NEVER;
        work.stored.begun(now);
        // An observer has not synced its log, and a start trusts everything below the snapshot.
        let flush = self.log.flush();
        let (node, files, id, timestamp) = (self.node.clone(), work.files.clone(), self.image.end(), work.timestamp);
        let content = SnapshotContent { image: self.image.clone(), voters: self.raft.voters_below(id.offset).cloned() };
        self.node.env.go("write-snapshot", async move {
            let write = async {
                let flushed = flush.run().await?;
                match files.write(node.env.disk(), &content, timestamp).await {
                    // A node that has shut down leaves the `.part` to its next start.
                    Ok(_) if *node.stopping.borrow() => Ok(SnapshotPart::Failed(id)),
                    Ok(snapshot) => {
                        files.finish(node.env.disk(), id).await.map(|()| SnapshotPart::Written(snapshot, flushed))
                    }
                    Err(error) => {
                        tracing::warn!(%error, "cannot write a snapshot of the metadata");
                        Ok(SnapshotPart::Failed(id))
                    }
                }
            };
            let part = write.await.unwrap_or_else(SnapshotPart::Broken);
            let _ = node.quorum.send(QuorumMessage::Snapshot(part)).await;
        });
        Ok(())
    }

    /// Copies the leader's snapshot, unless a file is being written.
    pub(super) fn fetch_snapshot(&mut self, leader: NodeId, id: OffsetAndEpoch) {
        if self.node.env.mono() < self.snapshots.not_before {
            return;
        }
        self.snapshots.not_before = MonoTime::NEVER;
        let (node, files) = (self.node.clone(), self.snapshots.files.clone());
        self.node.env.go("fetch-snapshot", async move {
            let part = match copy(&node, &files, leader, id).await {
                Ok((snapshot, content)) => SnapshotPart::Fetched(snapshot, Box::new(content.image), content.voters),
                Err(error) => {
                    tracing::warn!(%leader, error, "cannot copy the leader's snapshot of the metadata");
                    SnapshotPart::Failed(id)
                }
            };
            let _ = node.quorum.send(QuorumMessage::Snapshot(part)).await;
        });
    }

    /// Takes the result of a task that wrote or deleted files. Returns what raft must learn at once.
    pub(super) async fn take_part(&mut self, part: SnapshotPart) -> Result<Option<raft::Input>, StorageError> {
        let (disk, work) = (self.node.env.disk(), &mut self.snapshots);
        work.not_before = self.node.env.mono();
        Ok(match part {
            SnapshotPart::Written(snapshot, flushed) => {
                let id = snapshot.id;
                self.log.flushed(flushed);
                work.stored.add(snapshot);
                self.observe(SnapshotWritten { partition: METADATA, end: id.offset, epoch: id.epoch }.into());
                Some(raft::Input::SnapshotWritten(id))
            }
            SnapshotPart::Fetched(snapshot, image, voters) => {
                work.fetched = Some((snapshot, image));
                Some(match voters {
                    Some(voters) => raft::Input::SnapshotWithVotersFetched(snapshot.id, voters),
                    None => raft::Input::SnapshotFetched(snapshot.id),
                })
            }
            SnapshotPart::Failed(id) => {
                work.not_before += RETRY;
                work.files.abandon(disk, id).await?;
                None
            }
            SnapshotPart::Deleted => None,
            SnapshotPart::Broken(error) => return Err(error),
        })
    }

    /// Removes a fetched snapshot that raft has not loaded.
    pub(super) async fn drop_fetched(&mut self) -> Result<(), StorageError> {
        match self.snapshots.fetched.take() {
            Some((snapshot, _)) => self.snapshots.files.abandon(self.node.env.disk(), snapshot.id).await,
            None => Ok(()),
        }
    }

    /// Continues from the fetched snapshot. If the process ends in between, the next start does the rest.
    pub(super) async fn load_fetched(&mut self) -> Result<(), StorageError> {
        let (disk, work) = (self.node.env.disk(), &mut self.snapshots);
        let (snapshot, image) = work.fetched.take().expect("raft loads what was fetched");
        let id = snapshot.id;
        self.log.flush_now().await?;
        self.flushed_end.set(0).await?;
        work.files.finish(disk, id).await?;
        let fact = SnapshotLoaded { partition: METADATA, end: id.offset, epoch: id.epoch, replaces_log: true };
        self.node.observe(fact.into());
        if !planted(Bug::Z14) {
            self.log.truncate_fully_and_start_at(id.offset).await?;
        }
        for older in work.stored.replace(snapshot, self.node.env.mono()) {
            work.files.remove(disk, older.id).await?;
        }
        (self.image, work.timestamp) = (*image, snapshot.timestamp);
        Ok(())
    }

    /// Deletes the oldest snapshot and the log up to the next one, if the limits say so. Nodes of earlier releases cannot copy snapshots.
    async fn delete_expired(&mut self) -> Result<(), StorageError> {
        let (now, work) = (self.node.env.mono(), &mut self.snapshots);
        if now < work.not_before || work.stored.is_oldest_in_use(now) {
            return Ok(());
        }
        let mut expired = || work.stored.take_expired(self.log.size(), self.node.env.wall());
        if let Some((oldest, start)) = self.image.cleans_up().then(&mut expired).flatten() {
            work.files.remove(self.node.env.disk(), oldest.id).await?;
            let start = if start != self.image.end() && planted(Bug::K07) { self.image.end() } else { start };
            work.not_before = MonoTime::NEVER;
            self.next.push_back(Next::MoveLogStart(start));
        }
        Ok(())
    }

    /// Deletes the log below its start, which raft has moved.
    pub(super) fn delete_below_start(&mut self) {
        let log_start = self.raft.log().start();
        let committed = self.raft.high_watermark();
        assert!(log_start <= committed, "deletion of metadata up to {log_start}, above the high watermark {committed}");
        if self.log.advance_log_start(log_start) {
            self.observe(LogStart { partition: METADATA, log_start }.into());
        }
        let removed = self.log.remove_segments_below_start();
        if let Some(from) = removed.start() {
            let (until, active) = (self.log.first_base(), self.log.active_base());
            self.observe(SegmentsDeleted { partition: METADATA, from, until, active }.into());
        }
        let node = self.node.clone();
        self.node.env.go("delete-metadata", async move {
            let part = removed.delete_in_order().await.map_or_else(SnapshotPart::Broken, |()| SnapshotPart::Deleted);
            let _ = node.quorum.send(QuorumMessage::Snapshot(part)).await;
        });
    }
}

/// Copies a snapshot into a `.part`, and reads it. The error is for people.
async fn copy(
    node: &Arc<Node>,
    files: &SnapshotFiles,
    leader: NodeId,
    id: OffsetAndEpoch,
) -> Result<(StoredSnapshot, SnapshotContent), String> {
    let config = &node.config;
    let voter = node.controllers.address(leader).ok_or("its address is unknown")?;
    let name = format!("raft-client-{}", config.node_id);
    let mut channel = Channel::new(node.env.clone(), &node.security.to_controllers, name, voter.host, voter.port);
    let file = files.begin(node.env.disk(), id).await.map_err(|error| error.to_string())?;
    loop {
        let epoch = node.leader.borrow().epoch;
        let request = snapshot_api::request(config, epoch, id, file.len());
        let asked = channel.ask(request.api_key().versions().max, &request, config.settings.quorum_request_timeout);
        let response = asked.await.map_err(|error| error.to_string())?;
        let (size, bytes) = snapshot_api::chunk(response, file.len()).map_err(|error| error.name())?;
        if size > MAX_SNAPSHOT_BYTES || bytes.is_empty() || *node.stopping.borrow() {
            return Err(format!("the copy ended after {} of {size} bytes", file.len()));
        }
        file.append(vec![bytes]).await.map_err(|error| error.to_string())?;
        if file.len() >= size {
            return files.check_copy(&*file, id).await.map_err(|error| error.to_string());
        }
    }
}
