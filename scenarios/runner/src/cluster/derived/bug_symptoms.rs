//! Oddities in files and messages. They are no violations, but tell which known bug has caused one.

use broker_types::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;

/// When the files first showed each sign, on a node and in a partition or a group.
pub type Signs = BTreeMap<(&'static str, NodeId, String), Duration>;

pub const WROTE_UNREGISTERED: &str = "a process wrote in a leader epoch for which it was not elected";
pub const UNEVEN_REPLICAS: &str = "a partition lacked a member, and had not as many replicas as partition 0";
pub const OPENED_WITH_HOLE: &str = "a log lacked offsets between two segments that no cleaner had removed";
pub const ASSIGNED_TO_LATE_HEARTBEAT: &str = "a heartbeat that a later one had overtaken was answered with partitions";
pub const TASKS_NOT_REPEATED: &str = "a member of a streams group lacked tasks, and the response did not name them";
pub const CLEARED_WHILE_OFFLINE: &str = "a partition without a leader lost its eligible leaders";
pub const REMOVED_BUT_ELIGIBLE: &str = "a partition had no leader, and none of its eligible leaders was a replica";
pub const SHARE_FETCH_THROTTLED: &str = "a share fetch got an empty response because of a quota";
pub const METADATA_WITH_HOLE: &str = "the metadata log lacked offsets between two segments";
pub const SINGLE_VOTER_LOST_BATCH: &str = "the only voter started without the last batch that it had committed";
pub const CLEARED_WITH_DIRECTORY: &str = "the change of a replica's directory also emptied the eligible leaders";
pub const ANSWERED_BEFORE_COMMIT: &str =
    "a coordinator answered about offsets while its high watermark was below its epoch";
pub const RETURNED_AS_ELIGIBLE: &str = "a reassignment added a broker that was still listed as an eligible leader";
pub const STARTED_AFTER_NAMESAKE: &str =
    "a broker started after a topic with its own retention was replaced by one of the same name";
pub const SHRUNK_BY_OLD_MINIMUM: &str =
    "a replica became eligible by a higher min.insync.replicas that its leader did not have yet";
pub const VOTERS_AT_TRUNCATED_OFFSET: &str =
    "a process appended a change of the voters at an offset that it had truncated";
pub const LEADS_AFTER_REMOVAL: &str =
    "a controller still led the quorum five seconds after it had written its own removal";
pub const OPENED_WITHOUT_SYNC: &str = "a process used a metadata log whose end its predecessor had not synced";
pub const MARKERS_BEFORE_REGISTRATION: &str = "a process sent markers before its broker was registered";
