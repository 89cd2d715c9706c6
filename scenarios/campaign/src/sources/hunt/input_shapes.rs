//! Which shapes the input of a hunt may get.

use super::Hunter;
use broker_wire::ApiKey;
use checker::{Isolation, OpKind};
use scenarios_application::Finished;
use scenarios_file::{Cost, InputShape};

/// Whether no client of the application would get an aborted record.
fn reads_only_committed(run: &Finished) -> bool {
    let mut ops = run.report.run.history.ops.iter();
    let reads_uncommitted = ops.any(
        |op| matches!(&op.kind, OpKind::Poll(poll) if !poll.is_final && poll.isolation == Isolation::ReadUncommitted),
    );
    // A share group reads uncommitted records by default.
    !reads_uncommitted && !run.requests.contains_key(&ApiKey::ShareFetch)
}

impl Hunter {
    /// The shapes that change only the offsets of the records that this application gets.
    pub(super) fn shapes(&self, without_faults: &Finished) -> Vec<InputShape> {
        let Some((goal, feed)) = self.goal().and_then(|goal| Some((goal, goal.feed()?))) else { return Vec::new() };
        // A correct result may contain the offsets of its input.
        if !self.may_shape_input || feed.records.is_empty() || goal.needs_unchanged_input() {
            return Vec::new();
        }

        let is_backlog = feed.interval.is_none();
        // A broker that loses unsynced changes can get back the records that its cleaner has removed.
        let loses_pages = self.base.scenario.actions().any(|action| action.cost() == Cost::NodesAndPages);
        let shapes = [
            (InputShape::Retention, true),
            (InputShape::Compaction, is_backlog && !loses_pages),
            (InputShape::Transactions, is_backlog),
            (InputShape::Aborts, is_backlog && reads_only_committed(without_faults)),
        ];
        shapes.into_iter().filter(|(_, fits)| *fits).map(|(shape, _)| shape).collect()
    }
}
