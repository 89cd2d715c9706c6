//! What brokers may confirm about a deleted topic, if only the ends of its logs are known.

use super::WhiteBox;
use crate::evidence::answer::Answer;
use crate::evidence::calls::Call;
use crate::evidence::context::seconds;
use crate::evidence::history::SimTime;
use crate::findings::{Checked, ensure};
use crate::registry::LOG_ANSWERS;
use crate::verdict::about;
use broker_types::{NodeId, Offset, TopicIdPartition};

impl WhiteBox {
    /// The files of `node` reach up to `end` in a partition of a deleted topic, whose facts are no longer derived.
    pub fn deleted_log_reached(&mut self, node: NodeId, partition: TopicIdPartition, end: Offset) {
        let known = self.past.deleted_ends.entry(partition).or_default().entry(node).or_default();
        *known = end.max(*known);
    }

    /// The highest end that the log of `node` has ever had. A message can wait for its connection while that log is removed.
    fn highest_end(&self, node: NodeId, partition: TopicIdPartition) -> Offset {
        let replica = self.partitions.find(partition).and_then(|set| set.lineage.find(node));
        let before = replica.and_then(|replica| replica.paths_since(SimTime(0)).map(|(path, _)| path.end()).max());
        let after = self.past.deleted_ends.get(&partition).and_then(|ends| ends.get(&node)).copied();
        before.max(after).unwrap_or_default()
    }

    /// Checks an answer from a deleted topic's log, whose high watermark is no longer followed. Returns `false` if the
    /// answer is about anything else.
    pub(in crate::white_box) fn check_deleted_answer(&mut self, call: Call, answer: &Answer) -> bool {
        let (partition, returned) = match answer {
            Answer::Bounds { partition, high_watermark, .. } => (*partition, Some(*high_watermark)),
            Answer::Log(answer) => (answer.partition, answer.result.ok().flatten().map(|found| found.offset)),
            Answer::OutOfRange { partition, .. } | Answer::Producers { partition, .. } => (*partition, None),
            _ => return false,
        };
        if !self.past.deleted_ends.contains_key(&partition) {
            return false;
        }
        let Some(returned) = returned else { return true };

        self.findings.opportunity(LOG_ANSWERS, 1);
        let reached = self.highest_end(call.broker, partition);
        if returned > reached {
            let ctx = &self.ctx;
            self.findings.find(LOG_ANSWERS, ctx, None, Some(call.ended), || {
                let name = ctx.partition_name(partition);
                let node = ctx.node_name(call.broker);
                let lines = vec![
                    format!("{name}: {node} returned offset {returned} at {}", seconds(call.ended)),
                    format!("its log of this deleted topic never ended after offset {reached}"),
                ];
                about(ctx, partition, None, lines)
            });
        }
        true
    }

    pub(super) fn check_deleted_position(&self, node: NodeId, partition: TopicIdPartition, end: Offset) -> Checked {
        let reached = self.highest_end(node, partition);
        ensure(end <= reached, || {
            [
                format!("confirmed the offsets below {end} by a fetch"),
                format!("its log of this deleted topic never ended after offset {reached}"),
            ]
        })
    }

    /// A committed record must also have reached the last ISR that was registered with `node` as leader.
    pub(super) fn check_deleted_write(
        &self,
        node: NodeId,
        partition: TopicIdPartition,
        offset: Offset,
        is_committed: bool,
    ) -> Checked {
        let how = if is_committed { "committed" } else { "written" };
        let did = || format!("confirmed offset {offset} as {how}");
        let Some(led) = self.registrations.last_led_by(partition, node) else {
            return Some(Err([did(), "it was never elected as leader of this partition".to_owned()]));
        };

        let members: &[NodeId] = if is_committed { &led.isr } else { &[] };
        for &member in std::iter::once(&node).chain(members) {
            let reached = self.highest_end(member, partition);
            if reached <= offset {
                let name = self.ctx.node_name(member);
                let but = format!("the log of this deleted topic on {name} never ended after offset {reached}");
                return Some(Err([did(), but]));
            }
        }
        Some(Ok(()))
    }
}
