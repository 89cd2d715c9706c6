//! The results of all checks of one kind, collected while a run goes on.

use crate::evidence::cite;
use crate::evidence::context::{Context, seconds};
use crate::evidence::history::SimTime;
use crate::evidence::ledger::Reason;
use crate::evidence::summary::Scope;
use crate::log_history::reach::Reach;
use crate::registry::{CHECKS, CheckInfo, Evidence};
use crate::verdict::{CheckOutcome, CheckResult, KafkaCheckResult, NO_EVIDENCE};
use broker_types::{NodeId, TopicIdPartition, TransactionalId};
use checker_histories::{Proof, RecoveryTime};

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

    pub(crate) fn attribute(&self, proof: Proof) -> Proof {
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

/// `None` if the answer cannot be checked. An error has what was returned, and why it is wrong.
pub(crate) type Checked = Option<Result<(), [String; 2]>>;

pub(crate) fn ensure(is_right: bool, wrong: impl FnOnce() -> [String; 2]) -> Checked {
    Some(if is_right { Ok(()) } else { Err(wrong()) })
}

/// One result for each check of one kind of evidence.
#[derive(Clone, Debug)]
pub(crate) struct Findings {
    /// In the order of [`CHECKS`].
    results: Vec<Option<CheckResult>>,
    pending: Vec<Pending>,
}

/// Those of a promise's two logs that may have lost records which it depends on.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct AtRisk {
    pub(crate) id: Option<TransactionalId>,
    pub(crate) partition: Option<TopicIdPartition>,
}

/// A case of a promise, or a finding in it. A deposed leader can still commit records that are lost, so only the end of the run shows
/// whether a loss reaches it.
#[derive(Clone, Debug)]
struct Pending {
    check: &'static CheckInfo,
    at_risk: AtRisk,
    at: SimTime,
    finding: Option<(Option<Reason>, Box<Proof>)>,
}

impl Findings {
    pub(crate) fn of(evidence: Evidence) -> Self {
        let results = CHECKS.iter().map(|check| (check.evidence == evidence).then(|| CheckResult::of(check)));
        Findings { results: results.collect(), pending: Vec::new() }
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

    /// A case of `check` is not judged, because the judge lacks the evidence for it.
    pub(crate) fn lacks_evidence(&mut self, check: &'static CheckInfo) {
        self.get(check).not_judge(NO_EVIDENCE, 1);
    }

    /// A case of `check` is not judged, because committed records were given up.
    pub(crate) fn not_judged(&mut self, check: &'static CheckInfo, reason: Reason) {
        self.get(check).not_judge(reason.name(), 1);
    }

    /// See [`KafkaCheckResult::case`].
    pub(crate) fn case(&mut self, check: &'static CheckInfo, ctx: &Context, reach: Option<Reason>) -> Option<Reason> {
        self.get(check).case(ctx, reach, 1)
    }

    /// Counts a case of a promise. It waits for [`Self::settle`] if a loss may reach it.
    pub(crate) fn promise(&mut self, check: &'static CheckInfo, at: SimTime, at_risk: &AtRisk) {
        if *at_risk == AtRisk::default() {
            return self.opportunity(check, 1);
        }
        self.pending.push(Pending { check, at_risk: at_risk.clone(), at, finding: None });
    }

    /// Records a finding in such a case.
    pub(crate) fn broken_promise(
        &mut self,
        check: &'static CheckInfo,
        source: Source<'_>,
        at_risk: &AtRisk,
        excuse: Option<Reason>,
        proof: impl FnOnce() -> Proof,
    ) {
        let proof = cite::proof(proof);
        if *at_risk == AtRisk::default() {
            return self.unless_excused(check, source, excuse, || proof);
        }
        self.pending.push(Pending {
            check,
            at_risk: at_risk.clone(),
            at: source.at,
            finding: Some((excuse, source.attribute(proof).into())),
        });
    }

    /// Decides the cases that have waited.
    pub(crate) fn settle(&mut self, ctx: &Context, reach: &Reach) {
        for Pending { check, at_risk, at, finding } in std::mem::take(&mut self.pending) {
            let ids = at_risk.id.iter().map(|id| Scope::TransactionalId(id.as_str()));
            let reason = reach.of(&ids.chain(at_risk.partition.map(Scope::Partition)).collect::<Vec<_>>(), at);
            match finding {
                Some((excuse, proof)) => self.find(check, ctx, excuse.or(reason), Some(at), || *proof),
                None => _ = self.case(check, ctx, reason),
            }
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

    pub(crate) fn slow(&mut self, check: &'static CheckInfo, waited: std::time::Duration) {
        let result = self.get(check);
        result.slowest = result.slowest.max(Some(waited));
    }

    /// A recovery has lasted from `began` to `ended`, and has not missed the deadline of `check`, if it had one.
    pub(crate) fn recovered(
        &mut self,
        check: &'static CheckInfo,
        began: SimTime,
        ended: SimTime,
        deadline: Option<SimTime>,
    ) {
        let millis = |until: SimTime| until.0.saturating_sub(began.0) / 1_000_000;
        let result = self.get(check);
        result.longest_recovery = result
            .longest_recovery
            .max(Some(RecoveryTime { took_ms: millis(ended), deadline_ms: deadline.map(millis) }));
    }

    pub(crate) fn violated(&self) -> impl Iterator<Item = &str> {
        let failed = self.results.iter().flatten().filter(|result| result.outcome == CheckOutcome::Violation);
        failed.map(|result| result.id.as_str())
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
