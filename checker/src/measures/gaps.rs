//! The times in which a partition of a group had no consumer. This is a measure, not a check: no guarantee limits it.
//!
//! Times before the first consumer and after the last one are not gaps.

use super::owners::tenures;
use crate::evidence::context::Context;
use crate::evidence::history::{History, SimTime};
use broker_types::lean::LeanMap;
use serde::{Deserialize, Serialize};

/// The partitions that members of a group have consumed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct GroupGaps {
    /// `group.id`.
    pub group: String,
    /// In order of their names.
    pub partitions: Vec<PartitionGaps>,
}

/// When a partition had no consumer in one group.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PartitionGaps {
    /// The partition's name: `orders-0`.
    pub partition: String,
    /// In order of time.
    pub gaps: Vec<Gap>,
    /// When its last consumer gave it up.
    #[serde(default)]
    pub left: Option<SimTime>,
}

/// A time without a consumer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Gap {
    /// When the former consumer gave the partition up or showed its last sign of life.
    pub from: SimTime,
    /// When the next member got the partition.
    pub to: SimTime,
}

/// Returns the gaps of all groups in a history, in order of their names.
#[must_use]
pub fn group_gaps(history: &History, ctx: &Context) -> Vec<GroupGaps> {
    let mut groups: LeanMap<&str, Vec<PartitionGaps>> = LeanMap::new();
    for (group, partition, tenures) in tenures(history, ctx) {
        let between = tenures.windows(2).filter_map(|pair| Some(Gap { from: pair[0].until?, to: pair[1].from }));
        groups.entry(group).or_default().push(PartitionGaps {
            partition: ctx.partition_name(partition),
            gaps: between.filter(|gap| gap.from < gap.to).collect(),
            left: tenures.last().and_then(|last| last.until),
        });
    }
    groups.into_iter().map(|(group, partitions)| GroupGaps { group: group.to_owned(), partitions }).collect()
}
