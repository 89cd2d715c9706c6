//! Moves of a replica between the log directories of its broker (KIP-113).

use broker_types::TopicName;
use broker_wire::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use broker_wire::messages::convert::{text, to_topic_name};
use broker_wire::messages::{AlterReplicaLogDirsRequest, DescribeLogDirsResponse};

/// One copy of a replica's log on its broker.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct LogCopy {
    pub(crate) directory: String,
    /// The broker is still filling this copy.
    pub(crate) is_future: bool,
}

pub(crate) fn move_request(topic: &TopicName, partition: i32, directory: &str) -> AlterReplicaLogDirsRequest {
    let topic = AlterReplicaLogDirTopic::default().with_name(to_topic_name(topic)).with_partitions(vec![partition]);
    let dir = AlterReplicaLogDir::default().with_path(text(directory)).with_topics(vec![topic]);
    AlterReplicaLogDirsRequest::default().with_dirs(vec![dir])
}

/// The copies of one partition that a response lists.
pub(crate) fn copies(response: &DescribeLogDirsResponse, topic: &TopicName, partition: i32) -> Vec<LogCopy> {
    let mut copies = Vec::new();
    for result in &response.results {
        let of_topic = result.topics.iter().filter(|found| found.name == *topic).flat_map(|found| &found.partitions);
        for found in of_topic.filter(|found| found.partition == partition) {
            copies.push(LogCopy { directory: result.log_dir.to_string(), is_future: found.is_future });
        }
    }
    copies
}

/// Whether a move to `directory` has ended, and has left no other copy.
pub(crate) fn has_arrived(copies: &[LogCopy], directory: &str) -> bool {
    matches!(copies, [only] if only.directory == directory && !only.is_future)
}
