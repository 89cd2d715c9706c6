//! Tiered storage (KIP-405): the tasks that wait for the object store and for `__remote_log_metadata`.
//!
//! The replicas' task decides, because it has the logs, but never waits for either. A partition has at most one task that copies and
//! one that removes. Each first reads the metadata to its end, so that no decision rests on a segment that is long gone.

mod identity;
mod reader;
pub(super) mod reads;
pub(super) mod rebuild;
mod topic;
mod work;

use super::channel::Backoff;
use crate::mailbox::replicas::{ReplicaMessage, ask};
use crate::node::Node;
use crate::race::race;
use crate::remote::RemoteError;
use broker_core::metadata::TopicConfigs;
use broker_types::TopicIdPartition;
use broker_types::lean::LeanMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::mpsc;

/// The first pause after a failure.
const BACKOFF: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Duty {
    Copy,
    Remove,
    /// Deletes the segments of a deleted topic.
    Purge,
}

pub(crate) fn start(node: &Arc<Node>, replicas: mpsc::Sender<ReplicaMessage>) {
    spawn(node, "remote-metadata", reader::run(node.clone()));
    spawn(node, "remote", run(node.clone(), replicas));
}

/// Starts a task that ends with the node.
pub(super) fn spawn(node: &Node, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
    let (mut stopping, task) = (node.stopping.clone(), Box::pin(task));
    node.env.go(name, async move { _ = race(stopping.wait_for(|stop| *stop), task).await });
}

/// The value of a broker key that can change while the broker runs.
pub(super) fn setting(node: &Node, key: &str) -> i64 {
    TopicConfigs::of_broker(&node.image(), node.config.node_id, &node.config.given).number(key)
}

async fn run(node: Arc<Node>, replicas: mpsc::Sender<ReplicaMessage>) {
    let mut identifying = Weak::new();
    let interval = node.config.settings.remote_task_interval;
    let mut running: LeanMap<(TopicIdPartition, Duty), Weak<()>> = LeanMap::new();
    while let Ok(tiered) = ask(&replicas, ReplicaMessage::Tiered).await {
        if topic::partitions(&node).is_err() {
            topic::create(&node).await;
            continue;
        }

        // Until a cluster has something to copy, any store will do, and a mistake in its settings leaves no trace.
        let listed = node.remote.catalog.partitions();
        if identifying.strong_count() == 0 && (!listed.is_empty() || tiered.iter().any(|(_, leads)| *leads)) {
            let alive = Arc::new(());
            identifying = Arc::downgrade(&alive);
            spawn(&node, "remote-identity", identify(node.clone(), alive));
        }

        running.retain(|_, task| task.strong_count() > 0);
        let copies = tiered.iter().filter(|(_, leads)| *leads).map(|(partition, _)| (*partition, Duty::Copy));
        let removals = tiered.iter().map(|(partition, _)| (*partition, Duty::Remove));
        let purges = listed.into_iter().filter(|id| work::orphan(&node, *id).is_some());
        for (partition, duty) in removals.chain(copies).chain(purges.map(|partition| (partition, Duty::Purge))) {
            running.entry((partition, duty)).or_insert_with(|| {
                let alive = Arc::new(());
                spawn(
                    &node,
                    "remote-partition",
                    fulfill(node.clone(), replicas.clone(), partition, duty, alive.clone()),
                );
                Arc::downgrade(&alive)
            });
        }
        let due = node.env.mono() + interval;
        node.env.sleep(interval.min(BACKOFF)).await;
        node.env.until(due, node.remote.catalog.missed.notified()).await;
    }
}

/// Ends when the store of this broker is that of the cluster.
async fn identify(node: Arc<Node>, _alive: Arc<()>) {
    let mut backoff = Backoff::new(BACKOFF, node.config.settings.remote_task_interval.max(BACKOFF));
    let mut claim = identity::Claim::default();
    while let Err(error) = claim.settle(&node).await {
        match error {
            RemoteError::OtherStore(..) | RemoteError::NotAdopted { .. } | RemoteError::UnsafeList(_) => {
                tracing::error!("tiered storage: {error}");
            }
            _ => tracing::warn!(store = node.config.tiering.place(), "tiered storage: {error}"),
        }
        backoff.pause(&*node.env).await;
    }
}

/// Works until nothing is left to do.
async fn fulfill(
    node: Arc<Node>,
    replicas: mpsc::Sender<ReplicaMessage>,
    partition: TopicIdPartition,
    duty: Duty,
    _alive: Arc<()>,
) {
    let mut backoff = Backoff::new(BACKOFF, node.config.settings.remote_task_interval.max(BACKOFF));
    loop {
        let result = match (topic::catch_up(&node, partition).await, duty) {
            (Err(error), _) => Err(error),
            (Ok(()), Duty::Copy) => work::copy_next(&node, &replicas, partition).await,
            (Ok(()), Duty::Remove) => work::remove_next(&node, &replicas, partition).await,
            (Ok(()), Duty::Purge) => work::delete(&node, work::orphan(&node, partition)).await,
        };
        match result {
            Ok(false) => return,
            Ok(true) => backoff.reset(),
            Err(error) => {
                // `identify` logs these, once for all partitions.
                if !matches!(error, RemoteError::NoIdentity | RemoteError::OtherStore(..) | RemoteError::UnsafeList(_))
                {
                    warn(&node, partition, &error);
                }
                backoff.pause(&*node.env).await;
            }
        }
    }
}

fn warn(node: &Node, partition: TopicIdPartition, error: &RemoteError) {
    tracing::warn!(partition = %node.partition_name(partition, &[]), "tiered storage: {error}");
}

/// Counts a request for the metrics. `bytes` is `None` if it has failed.
fn count([requests, errors, total]: &[AtomicU64; 3], bytes: Option<u64>) {
    requests.fetch_add(1, Ordering::Relaxed);
    errors.fetch_add(bytes.is_none().into(), Ordering::Relaxed);
    total.fetch_add(bytes.unwrap_or(0), Ordering::Relaxed);
}
