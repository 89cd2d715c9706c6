//! The results of all checks of one kind, collected while a run goes on.

use crate::context::{Context, seconds};
use crate::history::SimTime;
use crate::ledger::Reason;
use crate::registry::{CHECKS, CheckInfo, Evidence};
use crate::verdict::{CheckOutcome, CheckResult, KafkaCheckResult};
use broker_types::{NodeId, TopicIdPartition};
use checker_histories::Proof;

/// The node that reported an observation, and when. Carries the context of the run, which has the names for the evidence.
#[derive(Clone, Copy)]
pub(crate) struct Source<'a> {
    pub(crate) ctx: &'a Context,
    pub(crate) at: SimTime,
    pub(crate) node: NodeId,
    /// Increases with every start of the node.
    pub(crate) incarnation: u32,
}

impl Source<'_> {
    /// The node's name: `broker-1`.
    pub(crate) fn name(&self) -> String {
        self.ctx.node_name(self.node)
    }

    fn attribute(&self, proof: Proof) -> Proof {
        Proof { by: Some(self.name()), ..proof }
    }

    /// The time as evidence shows it: `12.345s`.
    pub(crate) fn time(&self) -> String {
        seconds(self.at)
    }

    pub(crate) fn partition(&self, partition: TopicIdPartition) -> String {
        self.ctx.partition_name(partition)
    }
}

/// One result for each check of one kind of evidence.
#[derive(Clone, Debug)]
pub(crate) struct Findings {
    /// In the order of [`CHECKS`].
    results: Vec<Option<CheckResult>>,
}

impl Findings {
    pub(crate) fn of(evidence: Evidence) -> Self {
        let results = CHECKS.iter().map(|check| (check.evidence == evidence).then(|| CheckResult::of(check)));
        Findings { results: results.collect() }
    }

    fn get(&mut self, check: &'static CheckInfo) -> &mut CheckResult {
        self.results[check.position].get_or_insert_with(|| CheckResult::of(check))
    }

    /// The precondition of `check` held `times` more.
    pub(crate) fn opportunity(&mut self, check: &'static CheckInfo, times: u64) {
        if times > 0 {
            self.get(check).opportunity(times);
        }
    }

    /// Records a violation that an observation shows. `proof` has one fact per line.
    pub(crate) fn violation<P: Into<Proof>>(
        &mut self,
        check: &'static CheckInfo,
        source: Source<'_>,
        proof: impl FnOnce() -> P,
    ) {
        self.unless_excused(check, source, None, proof);
    }

    /// Records a violation, or an allowed finding if there is an excuse for it.
    pub(crate) fn unless_excused<P: Into<Proof>>(
        &mut self,
        check: &'static CheckInfo,
        source: Source<'_>,
        excuse: Option<Reason>,
        proof: impl FnOnce() -> P,
    ) {
        self.find(check, source.ctx, excuse, Some(source.at), || source.attribute(proof().into()));
    }

    /// Like [`Self::unless_excused`], for what has no source: with `at: None` only the end of the run shows it.
    pub(crate) fn find<P: Into<Proof>>(
        &mut self,
        check: &'static CheckInfo,
        ctx: &Context,
        excuse: Option<Reason>,
        at: Option<SimTime>,
        proof: impl FnOnce() -> P,
    ) {
        self.get(check).find(check, ctx, excuse, at.map(|at| at.0), proof);
    }

    /// The check exceeded its budget. A violation found before stays one.
    pub(crate) fn unknown(&mut self, check: &'static CheckInfo) {
        let result = self.get(check);
        if result.outcome != CheckOutcome::Violation {
            result.outcome = CheckOutcome::Unknown;
        }
    }

    pub(crate) fn into_results(self) -> Vec<CheckResult> {
        self.results.into_iter().flatten().collect()
    }
}
