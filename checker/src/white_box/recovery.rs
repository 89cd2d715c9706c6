//! The inputs of the recovery deadlines that are not observations.

use super::WhiteBox;
use crate::evidence::health::Health;
use crate::evidence::history::SimTime;
use crate::findings::Source;
use crate::invariants::recovery::Known;
use broker_types::{CoordinatorKind, NodeId, Observation};

impl WhiteBox {
    /// Reports the state of all processes and links. Recoveries have deadlines only after the first report.
    pub fn health_reported(&mut self, at: SimTime, health: &Health) {
        self.recovery.note_changes(at, &mut self.partitions);
        let known = Known { ctx: &self.ctx, around: &self.surroundings, sets: &self.partitions, calm: &self.calm };
        self.recovery.health_reported(known, &mut self.findings, at, health);
    }

    /// A fault holds back a message between two nodes until `until`, or drops it at that time.
    pub fn message_held(&mut self, from: NodeId, to: NodeId, until: SimTime) {
        self.recovery.message_held(from, to, until);
    }

    /// `node` has loaded or unloaded a partition of `__share_group_state`, and its other facts are not observed.
    pub fn share_coordinator_reported(&mut self, at: SimTime, node: NodeId, partition: i32, is_loaded: bool) {
        let known = Known { ctx: &self.ctx, around: &self.surroundings, sets: &self.partitions, calm: &self.calm };
        let source = Source { ctx: &self.ctx, at, node, incarnation: 0 };
        let home = (CoordinatorKind::Share, partition);
        self.recovery.coordinator_reported(known, source, &mut self.findings, home, is_loaded);
    }

    pub(super) fn observe_recovery(&mut self, at: SimTime, node: NodeId, incarnation: u32, fact: &Observation) {
        self.recovery.note_changes(at, &mut self.partitions);
        let known = Known { ctx: &self.ctx, around: &self.surroundings, sets: &self.partitions, calm: &self.calm };
        let source = Source { ctx: &self.ctx, at, node, incarnation };
        self.recovery.observe(known, source, &mut self.findings, fact);
    }

    pub(super) fn check_timeouts(&mut self, at: SimTime) {
        let known = Known { ctx: &self.ctx, around: &self.surroundings, sets: &self.partitions, calm: &self.calm };
        self.timeouts.check(known, &self.recovery, at, &mut self.findings);
    }
}
