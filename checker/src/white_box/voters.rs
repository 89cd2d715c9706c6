//! Voters of the metadata quorum that change while a run goes on (KIP-853).

use super::WhiteBox;
use crate::evidence::calls::VoterCall;
use crate::evidence::history::SimTime;
use broker_types::{NodeId, TopicIdPartition};

impl WhiteBox {
    /// The voters according to the log of `node`, each with whether it still has the disk that the log names.
    pub fn voters_of(&mut self, node: NodeId) -> Vec<(NodeId, bool)> {
        self.partitions.get(TopicIdPartition::METADATA).voters_of(&self.ctx, node)
    }

    /// Checks the answer to an operator who added or removed a voter.
    pub fn voter_call_ended(&mut self, call: &VoterCall) {
        self.partitions.get(TopicIdPartition::METADATA).voter_call_ended(&self.ctx, &mut self.findings, call);
    }

    /// Whether a committed record of the metadata log names the voters.
    pub fn has_recorded_voters(&mut self) -> bool {
        self.partitions.get(TopicIdPartition::METADATA).has_recorded_voters()
    }

    /// The nodes on which the progress of the metadata depends may have changed.
    pub(super) fn note_voters(&mut self, at: SimTime) {
        let possible = self.partitions.get(TopicIdPartition::METADATA).possible_voters(&self.ctx);
        if possible != self.surroundings.possible_voters() {
            self.check_progress(at);
            self.surroundings.voters_changed(at, possible);
        }
    }
}
