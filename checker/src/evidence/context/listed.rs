//! The entries of the ledger in the context of their run.

use super::{Context, Excuse, ExcuseKind};
use crate::evidence::ledger::{LedgerEntry, Lost, NEVER, Reason};
use broker_types::{NodeId, Offset, TopicIdPartition};
use std::ops::Range;

impl LedgerEntry {
    /// What was lost, as a sentence without its time and its full stop.
    #[must_use]
    pub fn describe(&self, ctx: &Context) -> String {
        let range = |offsets: &Range<Offset>| match offsets.end.0.saturating_sub(1) {
            last if last == offsets.start.0 => format!("offset {last}"),
            last => format!("offsets {} to {last}", offsets.start),
        };
        let (name, node_name) = (|id: &TopicIdPartition| ctx.partition_name(*id), |id: &NodeId| ctx.node_name(*id));
        match &self.lost {
            Lost::Records { partition, offsets, leader } => {
                format!("{} became leader of {} without {}", node_name(leader), name(partition), range(offsets))
            }
            Lost::Marker { partition, producer, offsets } => {
                format!(
                    "the transaction of producer {producer} at {} of {} lost its marker",
                    range(offsets),
                    name(partition)
                )
            }
            Lost::GroupState { group } => format!("the coordinator of group {group} lost its latest records"),
            Lost::GroupMarker { group } => format!("offsets of group {group} lost the marker of their transaction"),
            Lost::ReplacedOffsets { group } => {
                format!("the log cleaner had removed offsets of group {group} because of commits that are lost")
            }
            Lost::GroupOffsets { group } => format!("offsets of group {group} expired while it had no members"),
            Lost::TopicOffsets { group, .. } => {
                format!("offsets of group {group} expired for a topic that no member read")
            }
            Lost::TransactionState { id } => {
                format!("the coordinator of transactional id {id} lost its latest records")
            }
            Lost::TransactionEnd { id } if self.reason == crate::Reason::LateMarker => {
                format!("a late copy of a marker ended a later transaction of {id}")
            }
            Lost::TransactionEnd { id } => format!("a late EndTxn ended a later transaction of {id}"),
            Lost::ProducerState { partition, producer, offset } => {
                format!("producer {producer} had expired in {} when it wrote offset {offset}", name(partition))
            }
            Lost::Attempt { .. } => "a producer without idempotence sent a batch again".to_owned(),
            Lost::Leadership { partition, node } => {
                format!("{} still acted as leader of {}", node_name(node), name(partition))
            }
            Lost::Coordinator { group, node } => {
                format!("{} still acted as coordinator of group {group}", node_name(node))
            }
            Lost::HighWatermark { partition, node } => {
                format!("{} led {} with an old high watermark", node_name(node), name(partition))
            }
        }
    }

    /// The entry as a period in which a whole partition is excused.
    pub(crate) fn as_excuse(&self) -> Option<(TopicIdPartition, Excuse)> {
        let (Lost::Records { partition, .. }
        | Lost::Leadership { partition, .. }
        | Lost::HighWatermark { partition, .. }) = self.lost
        else {
            return None;
        };
        let kind = match self.reason {
            Reason::LeaderPowerLoss => ExcuseKind::LeaderPowerLoss,
            Reason::UncleanElection => ExcuseKind::UncleanElection,
            Reason::LossBeyondBudget => ExcuseKind::LossBeyondBudget,
            Reason::HighWatermarkRecovering => ExcuseKind::HighWatermarkRecovering,
            _ => ExcuseKind::LeaderChange,
        };
        Some((
            partition,
            Excuse { kind, at: self.at, until: Some(self.until.max(self.at)).filter(|until| *until < NEVER) },
        ))
    }
}

impl Context {
    /// The reason of the first entry of the ledger that `applies`.
    pub(crate) fn listed(&self, applies: impl Fn(&LedgerEntry) -> bool) -> Option<Reason> {
        self.ledger.iter().flatten().find(|entry| applies(entry)).map(|entry| entry.reason)
    }

    /// Whether a committed record at `offset` was lost for an allowed reason.
    pub(crate) fn was_lost(&self, of: TopicIdPartition, offset: Offset) -> bool {
        self.ledger.iter().flatten().any(|entry| {
            entry.reason.loses_committed()
                && matches!(&entry.lost, Lost::Records { partition, offsets, .. } if *partition == of && offsets.contains(&offset))
        })
    }

    pub(crate) fn knows_all_commits(&self) -> bool {
        (self.has_all_commits || self.ledger.is_some()) && self.incomplete.is_none()
    }

    /// Whether the generations of a group at these two times cannot be compared.
    pub(crate) fn has_deleted_group(
        &self,
        name: &str,
        from: crate::evidence::history::SimTime,
        to: crate::evidence::history::SimTime,
    ) -> bool {
        self.deleted_groups.iter().any(|(group, at)| group == name && (from..=to).contains(at))
    }
}
