//! What the records of consumer groups and share groups have in common.

use crate::schema::{codes, schema};
use broker_types::TopicId;

schema! {
    /// Partitions of one topic.
    pub struct TopicPartitions {
        pub topic: TopicId,
        pub partitions: Vec<i32>,
    }
}

/// How far a member is on its way to the target assignment.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum MemberState {
    /// The member has its target assignment.
    Stable,
    /// The member must revoke partitions first.
    UnrevokedPartitions,
    /// The member waits for partitions that other members still own.
    UnreleasedPartitions,
}

codes! { MemberState { Stable = 0 UnrevokedPartitions = 1 UnreleasedPartitions = 2 } }
