//! Restarts nodes one after another.

use super::{Due, Faults};
use broker_types::NodeId;
use reports::FaultKind;
use std::collections::VecDeque;
use std::time::Duration;

/// How often a shutdown is checked for its end. No pause is shorter.
const POLL: Duration = Duration::from_millis(50);

pub(super) struct Roll {
    pub(super) record: usize,
    /// The nodes that have not started again yet.
    pub(super) nodes: VecDeque<NodeId>,
    pub(super) pause: Duration,
    pub(super) down: Option<Duration>,
}

impl Faults<'_> {
    /// Shuts down the first node, and waits until its process has ended.
    pub(super) fn roll(&mut self, mut roll: Roll) {
        let now = self.cluster.world.now();
        roll.nodes.retain(|node| !self.departures.is_out(*node));
        self.not_restarted.insert(roll.record, roll.nodes.len().saturating_sub(1));
        let Some(node) = roll.nodes.front().copied() else {
            self.records[roll.record].to = Some(now);
            return;
        };
        if self.cluster.world.is_up(self.host(node)) {
            let asked = self.cluster.shared.ask_to_stop(node);
            self.cluster.shared.stopped(node);
            if asked {
                self.count(roll.record, "nodes stopped");
            }
            return self.plan(now + POLL, Due::Roll(roll));
        }
        match roll.down {
            Some(down) => self.plan(now + down, Due::RollOn(roll)),
            None => self.roll_on(roll),
        }
    }

    /// Starts the first node, and goes on with the next one after the pause.
    pub(super) fn roll_on(&mut self, mut roll: Roll) {
        let now = self.cluster.world.now();
        if let Some(node) = roll.nodes.pop_front().filter(|node| !self.departures.is_out(*node)) {
            self.cluster.world.start(self.host(node));
            // A node that was down for good is back.
            let is_stop =
                |kind| matches!(kind, FaultKind::Crash | FaultKind::PowerLoss | FaultKind::Wipe | FaultKind::Shutdown);
            for stop in self.records.iter_mut().filter(|stop| is_stop(stop.kind) && stop.nodes == [node]) {
                stop.to.get_or_insert(now);
            }
            self.count(roll.record, "nodes started");
        }
        self.plan(now + roll.pause.max(POLL), Due::Roll(roll));
    }
}
