//! The locks of a share partition are judged by what its leader reports. This compares those reports with the group's settings, with
//! the leader's log, and with the log of the coordinator.

use super::WhiteBox;
use crate::invariants::shares::{records, stored};
use broker_types::observation::{ShareChanged, ShareEvent, ShareKey, Unlock};
use broker_types::{CoordinatorKind, NodeId, Offset};
use std::ops::Range;

impl WhiteBox {
    /// Returns what contradicts a fact. Call this before the fact is applied.
    pub(super) fn contradiction(&self, node: NodeId, key: &ShareKey, fact: &ShareChanged) -> Option<String> {
        let (duty, tenure) = (self.shares.duties.get(&key.group), self.shares.tenures.get(&(node, key.clone()))?);
        match &*fact.event {
            ShareEvent::Acquired { until, .. } | ShareEvent::Renewed { until, .. } => {
                let used = (until.since(fact.now), tenure.delivery_limit, tenure.read_committed);
                let set = (duty?.lock, duty?.delivery_limit, duty?.read_committed);
                (used != set).then(|| {
                    format!("its lock time, delivery limit and read_committed are {used:?}, but the group has {set:?}")
                })
            }
            ShareEvent::Unlocked { offsets, why: Unlock::Aborted, .. } => {
                let lineage = &self.partitions.find(key.partition)?.lineage;
                let is_aborted = records::is_aborted(lineage.log(&lineage.find(node)?.log), offsets.start)?;
                (!is_aborted).then(|| format!("its log has no abort for offset {}", offsets.start))
            }
            ShareEvent::Unlocked { offsets, why: Unlock::Removed, .. } => {
                let kept_from = self.ctx.trimmed_below(key.partition).max(self.ctx.cleaned_until(key.partition));
                (offsets.end > kept_from)
                    .then(|| format!("no replica has removed any record from offset {kept_from} on"))
            }
            ShareEvent::Written { offsets, is_stored: true } => {
                let missing = tenure.being_settled(offsets).find(|offsets| !self.is_settled_for_good(key, offsets))?;
                Some(format!("no coordinator has committed a state in which the offsets {missing:?} are settled"))
            }
            _ => None,
        }
    }

    fn is_settled_for_good(&self, key: &ShareKey, offsets: &Range<Offset>) -> bool {
        let mut writes = self.shares.stored.get(key).into_iter().flatten().rev();
        writes.any(|write| {
            let log = self.partitions.home((CoordinatorKind::Share, write.partition));
            log.is_none_or(|log| write.last < log.highest_watermark)
                && stored::settled(&write.state).gaps(offsets).next().is_none()
        })
    }
}
