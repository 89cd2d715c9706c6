//! A scenario as a value. Rust code can build one without a file.

use super::action::{Action, NemesisRule, Step};
use super::cluster::{Cluster, Topic};
use super::preset::{OmittedTimers, Preset};
use super::run::Run;
use super::values::marks::NamedMark;
use super::values::predicate::Predicate;
use super::values::quantity::{ByteRate, Bytes, DurationRange, Proportion, SimDuration};
use super::values::target::Target;
use super::workload::{GroupMembership, Workload};
use crate::Software;
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::BTreeMap;

/// A cluster, its clients, its faults, and the expected result.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(deny_unknown_fields)]
pub struct Scenario {
    /// The scenario's name on the command line: lower-case letters, digits and hyphens.
    pub name: String,
    /// The question that a run answers.
    #[schemars(default)]
    pub question: String,
    /// The answer to print if the run passes: a word or a short sentence. If omitted, the report states only the facts.
    #[schemars(default)]
    pub answer: String,
    /// Tags for selecting scenarios. Use `fails-on-purpose` for an expected failure. `explore` and `doctor` run a
    /// scenario with the tag `slow` only if you name it.
    #[schemars(default)]
    pub tags: Vec<String>,
    /// `trial` sets this in the scenarios that it generates. A generator combines workloads and nemeses at random, so
    /// a run can pass although some of them had no effect.
    #[serde(rename = "generated")]
    #[schemars(default)]
    pub is_generated: bool,
    /// The values of the timers that this file omits.
    #[schemars(default)]
    pub defaults: Preset,
    #[serde(skip)]
    pub omitted: OmittedTimers,
    /// The nodes.
    #[schemars(default)]
    pub cluster: Cluster,
    /// Topics that are created before the workloads start.
    #[serde(rename = "topic")]
    #[schemars(default)]
    pub topics: Vec<Topic>,
    /// Every link between two nodes, and between a client and a node.
    #[schemars(default)]
    pub network: Network,
    /// Every node's disk.
    #[schemars(default)]
    pub disk: Disk,
    /// What the clients do during the run.
    #[serde(rename = "workload")]
    #[schemars(default)]
    pub workloads: Vec<Workload>,
    /// Single faults and operations.
    #[serde(rename = "step")]
    #[schemars(default)]
    pub steps: Vec<Step>,
    /// Rules that inject faults at random times, determined by the seed.
    #[schemars(default)]
    pub nemesis: Vec<NemesisRule>,
    /// Duration, seed and fault budget.
    #[schemars(default)]
    pub run: Run,
    /// The expected result.
    #[schemars(default)]
    pub expect: Expect,
}

impl Scenario {
    /// Takes what the user has said about the real system from the scenario that this one was generated for.
    pub fn take_given(&mut self, origin: &Scenario) {
        self.cluster.given.clone_from(&origin.cluster.given);
        self.expect.waive.clone_from(&origin.expect.waive);
    }

    /// The name of a scenario that is generated from its seed.
    pub const SWARM: &str = "swarm";
    /// The name of a mutated scenario in a stored corpus or shard.
    pub const VARIANT: &str = "variant";

    pub fn share_groups(&self) -> impl Iterator<Item = &crate::ShareConsume> {
        self.workloads
            .iter()
            .filter_map(|workload| if let Workload::ShareConsume(share) = workload { Some(share) } else { None })
    }

    /// The model of the disks in a run. Our own broker is tested on the harsher one.
    pub fn disk_model(&self) -> DiskModel {
        self.chosen_disk_model().unwrap_or(DiskModel::Torn)
    }

    /// The model that the file states, or the one that real servers have if the nodes stand for such servers.
    pub(crate) fn chosen_disk_model(&self) -> Option<DiskModel> {
        let is_real = match self.cluster.software {
            Software::BuiltIn { .. } => self.cluster.kafka_version.is_some(),
            Software::Apache(_) | Software::Described(_) => true,
        };
        self.disk.model.or(is_real.then_some(DiskModel::Ordered))
    }

    /// Whether a workload draws sequences of requests, which use groups and transactions of their own.
    #[must_use]
    pub fn has_request_sequences(&self) -> bool {
        self.workloads.iter().any(|workload| matches!(workload, Workload::RequestSequences(_)))
    }

    /// The action of each step, then one draw of each nemesis.
    pub fn actions(&self) -> impl Iterator<Item = Action> {
        let drawn = self.nemesis.iter().map(|rule| rule.draw(Target::AnyNode, None, &mut |_| 0));
        self.steps.iter().map(|step| step.action.clone()).chain(drawn)
    }

    /// The groups that workloads have members in, once with each topic that these members read.
    pub fn memberships(&self) -> impl Iterator<Item = (&str, GroupMembership)> {
        self.workloads.iter().flat_map(|workload| {
            workload.subscribed().into_iter().filter_map(|topic| Some((topic, workload.membership()?.1)))
        })
    }
}

/// Every link of the network.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(default, deny_unknown_fields)]
pub struct Network {
    /// The one-way latency, chosen at random for each packet.
    pub latency: DurationRange,
    /// The fraction of packets that are lost and retransmitted, which delays the stream.
    pub loss: Proportion,
    /// The bandwidth of each link in each direction. Unlimited by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<ByteRate>,
    /// The most bytes that can be in flight before the sender has to wait. At least 1KiB.
    pub send_buffer: Bytes,
    /// TCP closes a connection whose data stays unacknowledged for this long, from 1s to 20m. Default: about
    /// 15m, as on Linux. With `defaults = "short"`, it is 20s for our own brokers and clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tcp_timeout: Option<SimDuration>,
}

impl Default for Network {
    fn default() -> Self {
        Network {
            latency: DurationRange { min: SimDuration::from_nanos(200_000), max: SimDuration::from_millis(2) },
            loss: Proportion::default(),
            bandwidth: None,
            send_buffer: Bytes(256 << 10),
            tcp_timeout: None,
        }
    }
}

/// Every node's disk.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(default, deny_unknown_fields)]
pub struct Disk {
    /// Which unsynced appends survive a power loss. Default: `ordered` with Apache Kafka or an application, and `torn`
    /// otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub model: Option<DiskModel>,
    /// The latency of a sync.
    pub sync_latency: DurationRange,
    /// The time until a dirty page is written without a sync, at most 30 s.
    pub write_back: DurationRange,
    /// The bandwidth of reads and syncs. Unlimited by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<ByteRate>,
    /// The size of the disk, at least 1MiB. Unlimited by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub capacity: Option<Bytes>,
}

/// Which unsynced appends survive a power loss.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum DiskModel {
    /// Any subset of the 512-byte sectors, with zeros between them, as POSIX allows.
    Torn,
    /// A prefix, as is usual on ext4 and XFS.
    Ordered,
}

impl Default for Disk {
    fn default() -> Self {
        Disk {
            sync_latency: DurationRange { min: SimDuration::from_nanos(500_000), max: SimDuration::from_millis(5) },
            write_back: DurationRange::from_millis(1_000, 30_000),
            model: None,
            bandwidth: None,
            capacity: None,
        }
    }
}

/// The expected result of a run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(default, deny_unknown_fields)]
pub struct Expect {
    /// The verdict with which `trial` exits successfully.
    pub verdict: ExpectedVerdict,
    /// With `verdict = "violation"`: at least one of these checks must fail. Any check by default.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<String>,
    /// Coverage points that the run must reach. A run that misses one is inconclusive.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub marks: Vec<NamedMark>,
    /// Deadlines, counted from the start of the workloads, and the condition that must hold by each. A missed deadline
    /// is a violation.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub by: BTreeMap<SimDuration, Predicate>,
    /// Which findings pass if Kafka documents them as possible with this configuration.
    pub allowed: Allowed,
    /// The time from the end of the faults until all replicas must be in sync. By default, the run waits for as long as
    /// the replicas make progress.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub converges_within: Option<SimDuration>,
    /// Limits on client impact, such as lost records or outage time. Exceeding a limit is a violation. A run that
    /// cannot measure a limited value is inconclusive.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "super::limits::schema")]
    pub at_most: BTreeMap<String, crate::Limit>,
    /// The parts of your system that a run may leave unchecked, by the names that its report prints, as for `--waive`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<String>")]
    pub waive: Vec<reports::Waiver>,
}

impl Expect {
    pub fn add_waivers(&mut self, waivers: &[reports::Waiver]) {
        self.waive.extend_from_slice(waivers);
        self.waive.sort();
        self.waive.dedup();
    }

    /// Allows the losses that Kafka documents, for a run that tests a broker. A stricter choice of the file remains.
    pub fn allow_losses(&mut self) {
        if self.allowed == Allowed::NoLoss {
            self.allowed = Allowed::Counted;
        }
    }

    /// Withdraws the permission to lose records, for a built-in scenario that tests the user's settings or application.
    pub fn forbid_losses(&mut self) {
        if self.allowed == Allowed::Counted {
            self.allowed = Allowed::NoLoss;
        }
    }

    /// Whether the scenario permits lost acknowledged records, by `allowed` or by a limit on their number.
    #[must_use]
    pub fn allows_losses(&self) -> bool {
        match self.allowed {
            Allowed::Counted => true,
            Allowed::NoLoss => matches!(self.at_most.get("lost"), Some(crate::Limit::Count(1..))),
            Allowed::None | Allowed::StaleReads => false,
        }
    }
}

impl Default for Expect {
    fn default() -> Self {
        Expect {
            verdict: ExpectedVerdict::Pass,
            checks: Vec::new(),
            marks: Vec::new(),
            by: BTreeMap::new(),
            allowed: Allowed::NoLoss,
            converges_within: None,
            at_most: BTreeMap::new(),
            waive: Vec::new(),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ExpectedVerdict {
    /// Every check passed, and everything required happened.
    #[default]
    Pass,
    /// A check failed.
    Violation,
    /// The run made no progress, or something required did not happen.
    Inconclusive,
}

/// Which findings pass if Kafka documents them as possible with the configuration of the run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Allowed {
    /// All findings pass, including lost records. The report counts them.
    Counted,
    /// A lost acknowledged record is a violation, unless `at-most.lost` permits it. Other findings pass, such as
    /// duplicates without idempotence.
    #[default]
    NoLoss,
    /// No finding passes.
    None,
    /// Only stale responses from a deposed leader or coordinator pass, because no setting prevents them.
    StaleReads,
}
