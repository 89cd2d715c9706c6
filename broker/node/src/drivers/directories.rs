//! Reports the log directory of each replica to the controller, until the metadata has it (KIP-858).

use super::forward::ControllerChannel;
use crate::node::Node;
use crate::protocol::{controller_api, directories};
use crate::race::{First, race};
use broker_core::metadata::LOST_DIRECTORY;
use broker_types::MonoTime;
use broker_wire::Request;
use std::sync::Arc;
use std::time::Duration;

/// The most replicas in one request, as in Kafka.
const MAX_REPLICAS: usize = 2250;
/// The time for the metadata to show the effect of a request, before it is repeated.
const PAUSE: Duration = Duration::from_millis(100);

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>) {
    let mut stopping = node.stopping.clone();
    race(stopping.wait_for(|stop| *stop), race(report(&node), watch_leaderships(&node))).await;
}

async fn report(node: &Arc<Node>) {
    let mut channel = ControllerChannel::new(node.clone(), "directory-assignments");
    loop {
        let replicas: Vec<_> =
            node.log_dirs.unreported().iter().take(MAX_REPLICAS).map(|(id, to)| (*id, *to)).collect();
        let epoch = *node.broker_epoch.borrow();
        let Some(epoch) = epoch.filter(|_| !replicas.is_empty()) else {
            node.log_dirs.to_report.notified().await;
            continue;
        };
        let request = Request::AssignReplicasToDirs(directories::to_wire(node.config.node_id, epoch, &replicas));
        let deadline = node.env.mono() + node.config.settings.session_timeout;
        channel.ask(controller_api::version(&request), &request, deadline).await;
        node.env.sleep(PAUSE).await;
    }
}

/// Stops the node if it stays the leader of an offline replica. The end of its session then moves the leadership.
async fn watch_leaderships(node: &Node) {
    let mut failures = node.log_dirs.failures.subscribe();
    let mut due = MonoTime::NEVER;
    let leads_lost = || {
        let (image, unreported) = (node.image(), node.log_dirs.unreported());
        let mut lost = unreported.iter().filter(|(_, directory)| **directory == LOST_DIRECTORY);
        lost.any(|(id, _)| image.partition(*id).is_some_and(|partition| partition.leader == Some(node.config.node_id)))
    };
    loop {
        match race(failures.changed(), node.env.timer(due)).await {
            First::Left(_) => due = node.env.mono() + node.config.settings.log_dir_failure_timeout,
            First::Right(()) if leads_lost() => {
                let why = "no controller has learnt of the failed directory within log.dir.failure.timeout.ms";
                tracing::error!("{why}; the node stops");
                return node.fail(why);
            }
            First::Right(()) => due = MonoTime::NEVER,
        }
    }
}
