//! Gathers the evidence of a run, however far it came.

use super::time_limits;
use super::waiting::work_budget::Cut;
use crate::cluster::{NodeSoftware, Shared};
use crate::history::Recorder;
use broker_types::{ErrorCode, TopicIdPartition};
use checker::{CheckResult, ClientFailure, Context, EndState, Requirement, SimTime, WhiteBox};
use reports::FaultLine;
use scenarios_file::{Scenario, Workload};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Why a request at the end of a run has failed, and the code of the error if a broker has returned one.
pub(super) type Unserved = (String, Option<broker_types::ErrorCode>);

/// What a run leaves to the judge.
pub(super) struct Evidence {
    pub(super) recorder: Recorder,
    pub(super) shared: Arc<Shared>,
    pub(super) context: Context,
    /// Results of the checks of what nodes reported, and of the end state.
    pub(super) checks: Vec<CheckResult>,
    pub(super) faults: Vec<FaultLine>,
    /// See [`Notes::results`].
    pub(super) results: Vec<Requirement>,
    /// When all replicas were in sync after the faults; `None` if never.
    pub(super) in_sync: Option<SimTime>,
    /// The cluster never got ready.
    pub(super) boot_failed: bool,
    /// Why a part of the evidence is missing.
    pub(super) stuck: Option<String>,
    pub(super) cut: Option<Cut>,
}

/// What the phases have recorded so far. It outlives the simulated world.
#[derive(Clone)]
pub(super) struct Notes {
    pub(super) recorder: Recorder,
    pub(super) shared: Arc<Shared>,
    /// Only for a run without a judge, which otherwise has the context.
    pub(super) context: Context,
    pub(super) faults: Vec<FaultLine>,
    pub(super) expected_by: Option<CheckResult>,
    /// The status of the deadlines, steps and nemeses whose outcome is known.
    pub(super) results: Vec<Requirement>,
    /// See [`reports::RunRecord::last_waits`].
    pub(super) waits: Vec<(&'static str, Duration)>,
    pub(super) cut: Option<Cut>,
}

impl Notes {
    pub(super) fn new(context: Context, software: Arc<dyn NodeSoftware>) -> Self {
        let shared = Shared::with_software(WhiteBox::new(context), software);
        if shared.behavior().is_black_box() {
            drop(shared.take_judge());
        }
        Notes {
            recorder: Recorder::default(),
            context: Context::default(),
            shared,
            faults: Vec::new(),
            expected_by: None,
            results: Vec::new(),
            waits: Vec::new(),
            cut: None,
        }
    }

    /// Ends the checks of observations, and checks `end`. `read` are the partitions that the final reads have finished.
    pub(super) fn evidence(
        &self,
        scenario: &Scenario,
        mut end: EndState,
        read: BTreeSet<TopicIdPartition>,
    ) -> Evidence {
        let Notes { recorder, shared, faults, expected_by, results, cut, .. } = self.clone();
        let producers = scenario.workloads.iter().map(|workload| match workload {
            Workload::Transfer(workload) => u64::from(workload.clients),
            Workload::ListAppend(workload) => u64::from(workload.clients),
            _ => 0,
        });
        end.clients = shared.members.len() as u64 + producers.sum::<u64>();
        end.client_failures = shared.client_failures();
        let judge = shared.take_judge();
        for failure in &mut end.client_failures {
            failure.was_disturbed |= is_disturbed(scenario, &faults, failure)
                && judge.as_ref().is_none_or(|judge| judge.can_follow_from_fault(failure));
        }
        let context = judge.as_ref().map_or_else(|| self.context.clone(), |judge| context_of(judge, scenario));
        let context = recorder.complete(Context { final_reads_reached_end: read, ..context });
        let mut checks = judge.map(|judge| judge.finish(&end)).unwrap_or_default();
        if shared.behavior().is_black_box() {
            checks.extend(checker::check_sequences(&shared.sequences(), &context));
        }
        checks.extend(checker::converged(&end, &context));
        checks.extend(expected_by);
        Evidence {
            recorder,
            shared,
            context,
            checks,
            faults,
            results,
            in_sync: None,
            boot_failed: false,
            stuck: None,
            cut,
        }
    }

    /// The evidence of a run that ended at `at`, before its final checks.
    pub(super) fn cut_off(&self, scenario: &Scenario, at: SimTime, end: EndState, why: String) -> Evidence {
        self.recorder.cut_off(at, time_limits::clients(scenario));
        self.evidence(scenario, end, BTreeSet::new()).lacking(Some(why))
    }
}

impl Evidence {
    /// Adds what the trace has not seen: the clients' own results, and what checks have found in the memory and the files of nodes.
    pub(super) fn add_to_fingerprint(&self, world: &sim::World) {
        let history = self.recorder.since(0, postcard::to_vec).expect("every operation has an encoding");
        world.trace().absorb(world.now(), &history);
        let violations = self.checks.iter().flat_map(|check| &check.violations);
        violations.for_each(|violation| world.trace().absorb(world.now(), violation.check.as_bytes()));
    }

    /// With a reason, neither the run nor its history can pass.
    pub(super) fn lacking(mut self, why: Option<String>) -> Self {
        let why = self.shared.unreadable().or(why);
        self.context.incomplete.clone_from(&why);
        Evidence { stuck: why, ..self }
    }
}

/// The judge's context, with all that it has learned from the nodes.
fn context_of(judge: &WhiteBox, scenario: &Scenario) -> Context {
    Context {
        ledger: Some(judge.ledger()),
        lineage: Some(judge.lineage()),
        excuses: Some(judge.excuses()),
        idle_below: judge.idle_offsets(),
        progress: super::waiting::client_deadlines::limits(scenario)
            .ok()
            .map(|limits| checker::ProgressLimits { calm: judge.calm_spans(), ..limits }),
        ..judge.context().clone()
    }
}

/// Whether a client can have lost its place through a fault, a lost packet, or the expiry of its transactional id.
fn is_disturbed(scenario: &Scenario, faults: &[FaultLine], failure: &ClientFailure) -> bool {
    let (since, at) = (Duration::from_nanos(failure.since.0), Duration::from_nanos(failure.at.0));
    // By then, the requests and sessions from the time of a fault have ended.
    let aftermath = time_limits::clients(scenario).max(time_limits::groups(scenario));
    let expiration =
        Duration::from_millis(time_limits::millis(scenario, "transactional.id.expiration.ms", 604_800_000));
    faults.iter().any(|fault| fault.from <= at && fault.to.is_none_or(|to| at <= to + aftermath))
        || scenario.network.loss.ppm > 0
        || failure.code == ErrorCode::InvalidProducerIdMapping && since + expiration <= at
}
