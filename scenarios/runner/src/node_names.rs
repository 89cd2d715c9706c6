//! The names of nodes and of their directories.

use broker_types::NodeId;

/// The first log directory of every node, each on its own disk.
pub const DATA: &str = "/data";
pub(crate) const METADATA_FOLDER: &str = "/data/__cluster_metadata-0/";

/// The path of a log directory, from 1.
pub fn log_dir(number: u32) -> String {
    if number == 1 { DATA.to_owned() } else { format!("{DATA}{number}") }
}

/// The name of a node and its host: `broker-1`, `controller-1`.
#[must_use]
pub fn node_name(node: NodeId) -> String {
    if node.0 > 100 { format!("controller-{}", node.0 - 100) } else { format!("broker-{node}") }
}
