//! The offset checkpoints of the log directory. One task writes them.
//!
//! Each file has one line for each partition, so that the change of one offset writes the whole file. The task merges all
//! changes that are waiting, and writes each changed file once.

use crate::node::Node;
use crate::storage::{LogDir, LogDirContents, StorageError};
use broker_types::lean::LeanMap;
use broker_types::{Offset, TopicPartition};
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// The largest number of requests that wait for the task.
const QUEUE: usize = 64;
/// A write that nobody waits for is put off by `PAUSE_MS` for each so many lines of the longest file.
const LINES_PER_PAUSE: usize = 500;
const PAUSE_MS: usize = 100;

/// Sends changes to the task.
#[derive(Clone)]
pub(crate) struct Checkpoints {
    root: PathBuf,
    requests: mpsc::Sender<Request>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum OffsetFile {
    /// Everything below the offset was synced.
    RecoveryPoints,
    HighWatermarks,
    LogStarts,
    /// The log cleaner has cleaned everything below the offset.
    Cleaned,
    /// See [`LogDirContents::missed`].
    Missed,
}

/// A new offset of one partition; `None` removes it.
pub(crate) type Change = (OffsetFile, TopicPartition, Option<Offset>);

struct Request {
    changes: Vec<Change>,
    /// `None` if the sender does not wait.
    written: Option<oneshot::Sender<()>>,
}

impl Checkpoints {
    /// Starts the task with the offsets that the directory contains.
    pub(crate) fn start(node: &Arc<Node>, dir: LogDir, found: &LogDirContents) -> Self {
        let (requests, inbox) = mpsc::channel(QUEUE);
        let checkpoints = Checkpoints { root: dir.root().to_owned(), requests };
        let file = |offsets: &BTreeMap<TopicPartition, Offset>| File { offsets: offsets.clone(), is_changed: false };
        let files = LeanMap::from([
            (OffsetFile::RecoveryPoints, file(&found.recovery_points)),
            (OffsetFile::HighWatermarks, file(&found.high_watermarks)),
            (OffsetFile::LogStarts, file(&found.log_starts)),
            (OffsetFile::Cleaned, file(&found.cleaned)),
            (OffsetFile::Missed, file(&found.missed)),
        ]);
        node.env.go("checkpoints", Writer { node: node.clone(), dir, files }.run(inbox));
        checkpoints
    }

    /// Writes offsets without waiting. Drops them and returns `false` if many requests wait already.
    pub(crate) fn write_soon(&self, changes: Vec<Change>) -> bool {
        self.requests.try_send(Request { changes, written: None }).is_ok()
    }

    /// Writes offsets, and waits only for a place in the queue.
    pub(crate) async fn write_later(&self, changes: Vec<Change>) {
        let _ = self.requests.send(Request { changes, written: None }).await;
    }

    /// Call this before a partition's folder is renamed. With its recovery point, the next start would miss it.
    pub(crate) async fn unlist(&self, partition: &TopicPartition) -> Result<(), StorageError> {
        self.write(vec![(OffsetFile::RecoveryPoints, partition.clone(), None)]).await
    }

    /// Writes offsets and waits until they are durable.
    pub(crate) async fn write(&self, changes: Vec<Change>) -> Result<(), StorageError> {
        let (written, durable) = oneshot::channel();
        let _ = self.requests.send(Request { changes, written: Some(written) }).await;
        // The task reports its own error and ends.
        let failed = |_| StorageError::Io {
            doing: "write the checkpoints of",
            path: self.root.clone(),
            source: io::ErrorKind::BrokenPipe.into(),
        };
        durable.await.map_err(failed)
    }

    /// Removes all offsets of a partition and waits until that is durable. Otherwise, after a power loss, the offsets would
    /// apply to the log of the next partition of the same name.
    pub(crate) async fn forget(&self, partition: &TopicPartition) -> Result<(), StorageError> {
        let files = [
            OffsetFile::RecoveryPoints,
            OffsetFile::HighWatermarks,
            OffsetFile::LogStarts,
            OffsetFile::Cleaned,
            OffsetFile::Missed,
        ];
        self.write(files.map(|file| (file, partition.clone(), None)).into()).await
    }
}

struct Writer {
    node: Arc<Node>,
    dir: LogDir,
    files: LeanMap<OffsetFile, File>,
}

struct File {
    offsets: BTreeMap<TopicPartition, Offset>,
    /// The offsets differ from those on disk.
    is_changed: bool,
}

impl Writer {
    async fn run(mut self, mut inbox: mpsc::Receiver<Request>) {
        let mut requests = Vec::with_capacity(QUEUE);
        while inbox.recv_many(&mut requests, QUEUE).await > 0 {
            self.gather(&mut inbox, &mut requests).await;
            for (file, partition, offset) in requests.iter_mut().flat_map(|request| request.changes.drain(..)) {
                self.files.get_mut(&file).expect("all files are there").set(partition, offset);
            }
            if let Err(error) = self.write().await {
                self.node.fail_log_dir(&error);
                return;
            }
            for request in requests.drain(..) {
                request.written.map(|written| written.send(()));
            }
        }
    }

    /// Each write repeats all lines, so a large file waits for more changes, unless someone waits for the write.
    async fn gather(&mut self, inbox: &mut mpsc::Receiver<Request>, requests: &mut Vec<Request>) {
        let lines = self.files.values().map(|file| file.offsets.len()).max().unwrap_or(0);
        let until = self.node.env.mono() + Duration::from_millis((lines / LINES_PER_PAUSE * PAUSE_MS) as u64);
        let mut is_urgent = lines < LINES_PER_PAUSE || requests.iter().any(|request| request.written.is_some());
        while !is_urgent && let Some(Some(request)) = self.node.env.until(until, inbox.recv()).await {
            is_urgent = request.written.is_some();
            requests.push(request);
        }
    }

    async fn write(&mut self) -> Result<(), StorageError> {
        for (name, file) in &mut self.files {
            if !file.is_changed {
                continue;
            }
            match name {
                OffsetFile::RecoveryPoints => self.dir.write_recovery_points(&file.offsets).await?,
                OffsetFile::HighWatermarks => self.dir.write_high_watermarks(&file.offsets).await?,
                OffsetFile::LogStarts => self.dir.write_log_starts(&file.offsets).await?,
                OffsetFile::Cleaned => self.dir.write_cleaned(&file.offsets).await?,
                OffsetFile::Missed => self.dir.write_missed(&file.offsets).await?,
            }
            file.is_changed = false;
        }
        Ok(())
    }
}

impl File {
    fn set(&mut self, partition: TopicPartition, offset: Option<Offset>) {
        let before = match offset {
            Some(offset) => self.offsets.insert(partition, offset),
            None => self.offsets.remove(&partition),
        };
        self.is_changed |= before != offset;
    }
}
