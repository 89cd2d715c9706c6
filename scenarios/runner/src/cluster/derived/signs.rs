//! Oddities in files and messages. They are no violations, but tell which known bug has caused one.

use broker_types::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;

/// When the files first showed each sign, on a node and in a partition or a group.
pub type Signs = BTreeMap<(&'static str, NodeId, String), Duration>;

pub const WROTE_UNREGISTERED: &str = "a process wrote in a leader epoch for which it was not elected";
pub const UNEVEN_REPLICAS: &str = "a partition lacked a member, and had not as many replicas as partition 0";
pub const OPENED_WITH_HOLE: &str = "a log lacked offsets between two segments that no cleaner had removed";
pub const TASKS_NOT_REPEATED: &str = "a member of a streams group lacked tasks, and the response did not name them";
pub const CLEARED_WHILE_OFFLINE: &str = "a partition without a leader lost its eligible leaders";
