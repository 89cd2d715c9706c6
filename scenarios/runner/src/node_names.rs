//! The names of nodes and of their directories.

use broker_types::NodeId;
use scenarios_file::{is_controller_id, node_number};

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
    match node.0 {
        _ if is_controller_id(node) => format!("controller-{}", node_number(node)),
        ..=0 => format!("broker-{node}"),
        _ => format!("broker-{}", node_number(node)),
    }
}
