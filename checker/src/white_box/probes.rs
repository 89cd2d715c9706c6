//! What the probes of a foreign broker report about its memory, while all other facts are derived from its files.

use super::WhiteBox;
use crate::evidence::history::SimTime;
use crate::findings::Source;
use crate::invariants::coordinators::{groups, logs};
use crate::registry::{CheckInfo, LOADED_STATE};
use broker_types::NodeId;
use broker_types::observation::{CoordinatorLoaded, OffsetCommitted};

impl WhiteBox {
    /// Turns off the comparisons that would only compare one derived fact with another.
    pub fn facts_are_derived(&mut self) {
        self.claims.are_derived = true;
        self.coordinators.logs.are_derived = true;
    }

    /// Counts a case of `check` as not checked, because the evidence for it is missing.
    pub fn case_skipped(&mut self, check: &str) {
        self.findings.lacks_evidence(CheckInfo::find(check).expect("the check is registered"));
    }

    /// A loaded state was compared with its log. A difference has what was loaded, and what the log contains.
    pub fn load_compared(
        &mut self,
        at: SimTime,
        node: NodeId,
        fact: &CoordinatorLoaded,
        difference: Option<[String; 2]>,
    ) {
        self.findings.opportunity(LOADED_STATE, 1);
        let Some(difference) = difference else { return };
        let source = Source { ctx: &self.ctx, at, node, incarnation: 0 };
        let evidence = || logs::wrong_load(source, (fact.kind, fact.partition), fact.leader_epoch, difference);
        self.findings.violation(LOADED_STATE, source, evidence);
    }

    /// `node` has accepted a commit while the group in its memory had this many `members`. `current` is the epoch of
    /// the sender in that group, or `None` if the sender was not a member.
    pub fn commit_accepted(
        &mut self,
        at: SimTime,
        node: NodeId,
        fact: &OffsetCommitted,
        members: usize,
        current: Option<i32>,
    ) {
        let source = Source { ctx: &self.ctx, at, node, incarnation: 0 };
        groups::check_sender(source, &mut self.findings, fact, members, current);
    }
}
