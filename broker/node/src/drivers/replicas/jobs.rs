//! Background work on the files of partitions.

use crate::node::Node;
use crate::storage::StorageError;
use broker_types::TopicPartition;
use broker_types::lean::LeanMap;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::oneshot::{self, error::TryRecvError};

/// Runs jobs. Those of one directory run in the order in which they were started, those of different directories at the same
/// time.
pub(super) struct Jobs {
    node: Arc<Node>,
    /// The latest job of each directory. The channel closes when the job ends.
    latest: LeanMap<TopicPartition, oneshot::Receiver<()>>,
}

impl Jobs {
    pub(super) fn new(node: Arc<Node>) -> Self {
        Jobs { node, latest: LeanMap::new() }
    }

    /// Starts a job on the directory of `partition`. If it fails, its log directory fails, and no later job begins in it.
    pub(super) fn start(
        &mut self,
        partition: &TopicPartition,
        directory: usize,
        job: impl Future<Output = Result<(), StorageError>> + Send + 'static,
    ) {
        let (end, ended) = oneshot::channel();
        let previous = self.latest.insert(partition.clone(), ended);
        let node = self.node.clone();
        self.node.env.go("partition-files", async move {
            if let Some(previous) = previous {
                let _ = previous.await;
            }
            if !node.failed.load(Ordering::Relaxed)
                && node.log_dirs.is_online(directory)
                && let Err(error) = job.await
            {
                node.fail_log_dir(&error);
            }
            drop::<oneshot::Sender<()>>(end);
        });
    }

    /// Waits for all jobs.
    pub(super) async fn finish(self) {
        for latest in self.latest.into_values() {
            let _ = latest.await;
        }
    }

    /// Frees the memory of directories without a running job.
    pub(super) fn remove_ended(&mut self) {
        self.latest.retain(|_, latest| latest.try_recv() == Err(TryRecvError::Empty));
    }
}
