//! The interface to what a node runs. The runner knows a broker only through it.

pub mod agent_threads;
pub(crate) mod own_broker;

use super::state::events::Happened;
use super::{Shared, WorldObserver, derived};
use crate::observers::node_failures::{Failure, Situation};
use crate::observers::probes::{Probe, Probes};
use broker_env::{SharedEnv, Task};
use broker_types::{Mark, NodeId};
use checker::{CheckInfo, Insight, Rule};
use reports::RunReport;
use scenarios_file::{EventKind, Scenario};
use sim::{HostId, SimTime, World};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// A step at a changed line waits this long, so that the writes and the messages of that line come first.
const AFTER_CHANGED_LINE: Duration = Duration::from_millis(3);

/// A kind of broker in one run. Each start of a node runs the one that is [installed](Shared::install) on it then.
pub trait NodeSoftware: Send + Sync {
    fn behavior(&self) -> &Behavior;

    /// A sentence for each step and setting of a scenario that cannot work with it.
    fn refusals(&self, scenario: &Scenario) -> Vec<String>;

    /// Its name with its version.
    fn release(&self) -> String {
        self.behavior().name.to_owned()
    }

    /// What the step `upgrade` installs. Without it, that step is a restart.
    fn upgrade(&self) -> Option<Arc<dyn NodeSoftware>> {
        None
    }

    /// The features that the upgrade has higher levels of, with those levels.
    fn raised_features(&self) -> Vec<(String, i16)> {
        Vec::new()
    }

    /// The time after which this cluster is usually ready. Its nodes then start only that long before the traffic.
    fn boot_time(&self, _scenario: &Scenario) -> Option<Duration> {
        None
    }

    /// Formats new directories, and runs one process until it ends.
    fn run(self: Arc<Self>, start: NodeStart) -> Task;

    /// Why one of its processes has exited before the cluster was ready, if the boot should end for that.
    fn early_exit(&self) -> Option<String> {
        None
    }

    /// Takes what went wrong inside its processes, after the run.
    fn take_failures(&self) -> Vec<Failure>;

    /// Adds its logs to a report that has no account yet.
    fn add_logs(&self, _report: &mut RunReport) {}

    /// Names its known bugs in a finished report.
    fn name_known_bugs(&self, _report: &mut RunReport, _signs: &derived::Signs, _layout: &super::Layout) {}
}

/// What differs between kinds of brokers, as far as the runner, the workloads and the judge depend on it.
#[derive(Clone, Debug)]
pub struct Behavior {
    /// As the subject of a sentence.
    pub name: &'static str,
    pub insights: &'static [Insight],
    /// `None` without the Java agent.
    pub probes: Option<Probes>,
    /// The checks of guarantees that it does not give.
    pub unpromised_checks: &'static [&'static str],
    pub unpromised_rules: &'static [Rule],
    /// The level of `transaction.version` in a new cluster.
    pub transaction_version: u8,
    /// Whether a new cluster elects eligible leader replicas.
    pub has_eligible_leaders: bool,
    /// What its sparse files take of a simulated disk, which counts their whole length.
    pub reserved_bytes: u64,
    /// The longest default of `append.linger.ms`. `None` if its coordinators write at once.
    pub default_linger_ms: Option<u64>,
    /// How often a follower can wait for `replica.fetch.backoff.ms` after one change of its leader.
    pub fetch_backoffs: u32,
    /// Its log shows exceptions, and why a process has exited.
    pub logs_failures: bool,
    /// A process can end long after the fault that it has met, or report a failed directory only then.
    pub fails_late: bool,
    /// The workloads know how long its work in the background may take.
    pub has_known_timers: bool,
    /// It refuses the same requests as Kafka 4, which the workloads expect, and with the same errors.
    pub has_known_answers: bool,
    /// A reassignment that replaces a running one ends.
    pub can_replace_reassignment: bool,
    /// New partitions get the replication factor of partition 0. Apache Kafka takes it from whichever partition its
    /// hash table returns first.
    pub extends_like_partition_0: bool,
    /// A pre-vote names the candidate's present epoch, and not the next one.
    pub pre_votes_in_own_epoch: bool,
    /// A broker measures a producer's idle time itself. Apache Kafka takes it from the timestamps of the records.
    pub measures_idle_time: bool,
    /// The deletion of any topic removes all groups without members and offsets, as in Kafka 3.
    pub deletes_groups_with_topics: bool,
    /// The planted bugs are in its code.
    pub has_planted_bugs: bool,
    /// Each violation is kept with its place, so that a known bug cannot hide another one.
    pub has_known_bugs: bool,
}

impl Behavior {
    /// Of a broker of which nothing is known but its responses.
    pub const BLACK_BOX: Behavior = Behavior {
        name: "this broker",
        insights: &[Insight::History],
        probes: None,
        unpromised_checks: &[],
        unpromised_rules: &[],
        transaction_version: 2,
        has_eligible_leaders: false,
        reserved_bytes: 0,
        default_linger_ms: None,
        fetch_backoffs: 1,
        logs_failures: false,
        fails_late: false,
        has_known_timers: false,
        has_known_answers: false,
        can_replace_reassignment: false,
        extends_like_partition_0: false,
        pre_votes_in_own_epoch: false,
        measures_idle_time: false,
        deletes_groups_with_topics: false,
        has_planted_bugs: false,
        has_known_bugs: false,
    };

    pub fn is_black_box(&self) -> bool {
        self.insights == [Insight::History]
    }

    pub(crate) fn has_derived_facts(&self) -> bool {
        !self.reports_facts() && !self.is_black_box()
    }

    /// Whether nodes tell the judge what they do. Otherwise, facts are derived from their files and messages.
    pub fn reports_facts(&self) -> bool {
        self.insights.contains(&Insight::Memory)
    }

    pub fn has(&self, probe: Probe) -> bool {
        self.probes.as_ref().is_some_and(|probes| probes.has(probe))
    }

    /// Why a check cannot fail on this software; `None` if it can.
    pub fn turns_off(&self, check: &str) -> Option<String> {
        if self.unpromised_checks.contains(&check) {
            return Some(format!("{} does not guarantee it", self.name));
        }

        match &self.probes {
            _ if self.insights.contains(&CheckInfo::find(check)?.needs) => None,
            Some(probes) => probes.turns_off(check),
            None => Some("files and messages do not show it".to_owned()),
        }
    }

    pub(crate) fn rules_off(&self, scenario: &Scenario) -> Vec<Rule> {
        let mut off = [if self.reports_facts() { &[] } else { derived::UNSEEN_RULES }, self.unpromised_rules].concat();
        off.extend((!self.has_known_answers).then_some(Rule::AnswersOfKafka4));
        if self.turns_off("log-answers").is_some() {
            // Only the bounds in a response can then show that it has uncommitted records.
            off.retain(|rule| *rule != Rule::ReplicaChangesAtOnce);
        } else if scenario.cluster.has_store() && !self.reports_facts() {
            off.push(Rule::OffsetsFollowFromBothTiers);
        }
        off
    }
}

/// One start of a node. The process counts as running until this is dropped.
pub struct NodeStart {
    pub world: World,
    pub shared: Arc<Shared>,
    pub env: SharedEnv,
    pub node: NodeId,
    /// Those of all nodes.
    pub hosts: Arc<BTreeMap<NodeId, HostId>>,
    pub scenario: Arc<Scenario>,
    pub cluster_id: String,
    /// Its `server.properties`.
    pub properties: BTreeMap<String, String>,
    /// Takes the facts that the process reports.
    pub(super) observer: Arc<WorldObserver>,
    pub(crate) inbox: Option<derived::Inbox>,
    pub(crate) since: SimTime,
    /// The process before this one shut down cleanly, or there was none.
    pub(crate) was_clean: bool,
}

impl NodeStart {
    pub fn host(&self) -> HostId {
        self.hosts[&self.node]
    }

    pub fn situation(&self) -> Situation {
        Situation::now(&self.world, (self.node, self.host()), self.since)
    }

    /// Passes on the report of a probe, in order with the changes of the disk.
    pub fn probe_reported(&self, line: String) {
        if let Some(inbox) = &self.inbox {
            let snapshot = |folder: &str| {
                let directories = (1..=self.scenario.cluster.log_dirs).map(crate::node_names::log_dir);
                let paths = directories.map(|directory| format!("{directory}/{folder}/"));
                paths.map(|path| self.world.files_snapshot(self.host(), &path, &|name| name.contains(".log"))).collect()
            };
            let segments = derived::folder_of_report(&line).map(snapshot).unwrap_or_default();
            inbox.probe_reported(self.node, line, segments);
        }
    }

    /// The reader for the log of this process. `None` if the software reports its facts itself.
    #[must_use]
    pub fn log_reader(&self) -> Option<derived::LogReader> {
        let reasons = self.inbox.as_ref()?.reasons.clone();
        Some(derived::LogReader::new(reasons, self.observer.clone(), self.properties.clone()))
    }

    /// Announces the event `changed-line`. `place` has the source file and the line.
    pub fn ran_changed_line(&self, place: String) {
        let event = Happened { node: Some(self.node), path: Some(place), ..EventKind::ChangedLine.into() };
        let env = self.env.clone();
        let shared = self.shared.clone();
        self.env.go("changed line", async move {
            env.sleep(AFTER_CHANGED_LINE).await;
            shared.events(|events| events.announce(event));
        });
    }

    /// From now on, the runner can ask for a controlled shutdown.
    pub fn accept_shutdown(&self) -> oneshot::Receiver<()> {
        let (stop, stopping) = oneshot::channel();
        self.shared.processes(|processes| processes.stoppers.insert(self.node, stop));
        stopping
    }

    pub fn begin_shutdown(&self) {
        self.shared.with(|inner| inner.view.mark_at(self.node, Mark::ControlledShutdown));
        self.shared.judge(|judge| judge.node_stopping(self.node));
    }

    /// Records that the next process can prove a clean shutdown.
    pub fn mark_clean(&self) {
        self.shared.processes(|processes| processes.unclean.remove(&self.node));
    }
}

impl Drop for NodeStart {
    fn drop(&mut self) {
        // A panic that poisoned the lock has ended the run.
        if let Ok(mut inner) = self.shared.inner.lock() {
            inner.view.process(self.world.now(), self.node, false);
        }
    }
}

impl Shared {
    /// The software that the cluster began with. Its behavior decides how the run is judged.
    pub(crate) fn software(&self) -> &Arc<dyn NodeSoftware> {
        &self.first_software
    }

    pub fn behavior(&self) -> &Behavior {
        self.first_software.behavior()
    }

    /// Chooses what the next starts of a node run. Its present process goes on.
    pub fn install(&self, node: NodeId, software: Arc<dyn NodeSoftware>) {
        self.processes(|processes| processes.installed.push((node, software)));
    }

    pub(crate) fn installed_on(&self, node: NodeId) -> Arc<dyn NodeSoftware> {
        let latest = self.processes(|processes| processes.installed.iter().rfind(|(other, _)| *other == node).cloned());
        latest.expect("each node of the cluster has some").1
    }

    /// Takes the failures of all processes, whatever they ran, in order of time.
    pub(crate) fn take_failures(&self) -> Vec<Failure> {
        let installed = self.processes(|processes| processes.installed.clone());
        let mut all: Vec<Failure> = installed.iter().flat_map(|(_, software)| software.take_failures()).collect();
        all.sort_by_key(|failure| (failure.situation.at, failure.situation.node));
        all
    }

    /// Records that a process begins. Returns whether the one before it shut down cleanly.
    pub(crate) fn process_began(&self, at: SimTime, node: NodeId) -> bool {
        self.with(|inner| {
            inner.view.process(at, node, true);
            inner.view.starts.insert(node, (at, inner.view.metadata_end));
            inner.opened.retain(|(other, _)| *other != node);
        });
        self.derived(|derived| {
            derived.probed.remove(&node);
            derived.registered_controllers.entry(node).and_modify(|is_registered| *is_registered = false);
        });
        let was_clean = self.processes(|processes| processes.unclean.insert(node));
        self.judge(|judge| judge.node_started(node, was_clean));
        was_clean
    }
}
