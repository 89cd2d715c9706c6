//! Apache Kafka as the software of a run's nodes.

use super::node::{Node, Output};
use super::{Apache, known};
use broker_env::Task;
use broker_types::observation::FeatureChanged;
use checker::{Insight, Rule};
use reports::RunReport;
use scenarios_file::Scenario;
use scenarios_host::machine::Machine;
use scenarios_runner::cluster::derived::{self, Signs};
use scenarios_runner::cluster::{Behavior, Layout, NodeSoftware, NodeStart};
use scenarios_runner::observers::node_failures::Failure;
use scenarios_runner::phases::NOT_REPEATABLE;
use scenarios_runner::time_limits::millis;
use sim_guest::SharedVolumes;
use std::fs::File;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Our broker is stricter than Apache Kafka in these.
const OUR_OWN_RULES: &[Rule] = &[
    // Kafka accepts a new process as soon as the former session has expired.
    Rule::FenceBeforeRegistration,
    Rule::SingleVoterSyncsFirst,
    Rule::CleanerKeepsEpochStarts,
    Rule::GroupErrorsAwaitCommit,
    Rule::ChangesAreForwardedOnce,
    // It ignores the one that comes with a truncation, and a fetch session does not repeat it.
    Rule::IdleFollowerLearnsWatermark,
    Rule::HungDiskEndsLeadership,
    Rule::CandidateAsksAgainAfterRestart,
    Rule::ProducerIdsAreReady,
    // `eligible-leaders` fails when such a broker becomes a replica again.
    Rule::OnlyReplicasAreEligible,
    // A fetch takes no lock, and a batch is in its file before the log ends after it.
    Rule::ReplicaChangesAtOnce,
    // It keeps an epoch without records in a file, which a move to another directory does not copy.
    Rule::OnlyEpochsWithRecordsCount,
    // `lost-offset` still judges what clients see of that.
    Rule::CoordinatorAwaitsItsLog,
    Rule::FencingAwaitsItsLog,
];

/// The messages and syncs that follow each other until the topics and the coordinators are ready.
const BOOT_ROUNDS: u32 = 100;

#[derive(Clone)]
pub struct ApacheNodes {
    /// It is the software of `--upgrade-to`.
    is_upgrade: bool,
    kafka: Apache,
    behavior: Behavior,
    store: SharedVolumes,
    machine: Machine,
    /// That of both versions.
    output: Arc<Mutex<Output>>,
}

impl ApacheNodes {
    /// The nodes append their logs to `log`.
    pub fn new(kafka: Apache, log: Option<File>, machine: Machine) -> Self {
        for version in kafka.versions() {
            version.mount(&machine);
            super::warm::include_files(&version, &machine);
        }

        let behavior = Behavior {
            name: "Apache Kafka",
            insights: &[Insight::History, Insight::FilesAndMessages, Insight::Resignations],
            probes: kafka.probes(),
            // It forwards a request about topics again, and a deposed controller answers some (decision 0010).
            unpromised_checks: match super::release(&kafka.version) >= Some((4, 0)) {
                true => &["linearizable-topic"],
                // Kafka 3 writes one index entry for all batches of an append.
                false => &["linearizable-topic", "index-entries"],
            },
            unpromised_rules: OUR_OWN_RULES,
            transaction_version: kafka.level("transaction.version"),
            has_eligible_leaders: kafka.level(FeatureChanged::ELIGIBLE_LEADERS) > 0,
            // The metadata log has two indexes of 10 MiB.
            reserved_bytes: 20 << 20,
            default_linger_ms: Some(10),
            // Once if it is ahead of its new leader, and again after the truncation that follows.
            fetch_backoffs: 2,
            logs_failures: true,
            fails_late: true,
            has_known_timers: false,
            has_known_answers: super::release(&kafka.version) >= Some((4, 0)),
            // See the finding `replaced-reassignment-never-ends`.
            can_replace_reassignment: false,
            extends_like_partition_0: false,
            pre_votes_in_own_epoch: true,
            measures_idle_time: false,
            deletes_groups_with_topics: super::release(&kafka.version) < Some((4, 0)),
            has_planted_bugs: false,
            has_known_bugs: true,
        };
        let output = Arc::new(Mutex::new(Output { file: log, ..Output::default() }));
        ApacheNodes { is_upgrade: false, kafka, behavior, machine, store: SharedVolumes::default(), output }
    }

    fn output(&self) -> MutexGuard<'_, Output> {
        self.output.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl NodeSoftware for ApacheNodes {
    fn behavior(&self) -> &Behavior {
        &self.behavior
    }

    fn refusals(&self, scenario: &Scenario) -> Vec<String> {
        derived::refusals(scenario, &self.release(), self.kafka.lacks(scenario))
    }

    fn release(&self) -> String {
        format!(
            "{}Apache Kafka {}",
            if self.kafka.patched_classes > 0 { "the patched " } else { "" },
            self.kafka.version
        )
    }

    fn upgrade(&self) -> Option<Arc<dyn NodeSoftware>> {
        Some(Arc::new(ApacheNodes { is_upgrade: true, kafka: self.kafka.newer()?, ..self.clone() }))
    }

    fn raised_features(&self) -> Vec<(String, i16)> {
        self.kafka.raised_features()
    }

    /// Idle nodes of Apache Kafka cost almost as much as busy ones.
    fn boot_time(&self, scenario: &Scenario) -> Option<Duration> {
        let network = &scenario.network;
        let is_fast = network.loss.ppm == 0 && network.bandwidth.is_none() && scenario.disk.bandwidth.is_none();
        if !is_fast || scenario.cluster.has_store() || scenario.share_groups().next().is_some() {
            return None;
        }

        let time = |key, default| Duration::from_millis(millis(scenario, key, default));
        let has_election = scenario.cluster.controller_ids().count() > 1;
        let election = time("controller.quorum.election.timeout.ms", 1000) * 3 * u32::from(has_election);
        let round = network.latency.max.0 + scenario.disk.sync_latency.max.0;
        Some(Duration::from_secs(1) + election + round * BOOT_ROUNDS)
    }

    fn run(self: Arc<Self>, start: NodeStart) -> Task {
        Box::pin(async move {
            self.output().logs.starts.push((start.situation().at, start.node, self.is_upgrade));
            let node = Node { start, machine: &self.machine, store: self.store.clone(), output: &self.output };
            if node.run(&self.kafka).await {
                node.start.mark_clean();
            }
        })
    }

    fn early_exit(&self) -> Option<String> {
        let output = self.output();
        match output.failures.first_exit() {
            Some(exit) => Some(exit.phrase_with_error()),
            None => output.flood_at_boot(),
        }
    }

    fn take_failures(&self) -> Vec<Failure> {
        self.output().failures.finish()
    }

    fn add_logs(&self, report: &mut RunReport) {
        let mut logs = self.kafka.describe(std::mem::take(&mut self.output().logs));
        logs.changes = self.kafka.changes().map(|changes| changes.after(&self.output().executed));
        logs.branches = std::mem::take(&mut self.output().branches).into_iter().collect();
        logs.sides = std::mem::take(&mut self.output().sides).into_iter().collect();
        report.notes.application.extend(logs.has_forced_switch.then(|| NOT_REPEATABLE.to_owned()));
        let remarks = logs.remarks(scenarios_runner::node_names::node_name);
        report.notes.application.extend(remarks);
        if self.kafka.agent.is_none() {
            let text =
                "Kafka ran without the Java agent, so its memory, its races and its deadlocks were not examined.";
            report.notes.list(reports::NoteKind::NotSearched.note(text));
        }
        report.run.kafka = Some(logs);
    }

    fn name_known_bugs(&self, report: &mut RunReport, signs: &Signs, layout: &Layout) {
        known::name_known_bugs(report, signs, layout);
    }
}
