//! A scenario as a value. Rust code can build one without a file.

use super::action::{Action, NemesisRule, Step};
use super::cluster::{Cluster, Topic};
use super::marks::NamedMark;
use super::predicate::Predicate;
use super::preset::{OmittedTimers, Preset};
use super::quantity::{ByteRate, Bytes, DurationRange, Proportion, SimDuration};
use super::run::Run;
use super::target::Target;
use super::workload::{GroupMembership, Workload};
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::BTreeMap;

/// A cluster, its clients, its faults, and the expected result.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(deny_unknown_fields)]
pub struct Scenario {
    /// Its name on the command line: lower-case letters, digits and hyphens.
    pub name: String,
    /// The question that a run answers.
    #[schemars(default)]
    pub question: String,
    /// The answer that a pass gives: a word or a short sentence. Without it, the report has only the facts.
    #[schemars(default)]
    pub answer: String,
    /// Words for selecting scenarios. One that is expected to fail has `fails-on-purpose`. One that takes long has
    /// `slow`.
    #[schemars(default)]
    pub tags: Vec<String>,
    /// The values of the timers that this file omits.
    #[schemars(default)]
    pub defaults: Preset,
    #[serde(skip)]
    #[doc(hidden)]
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
    /// Faults that are drawn from the seed.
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
    #[doc(hidden)]
    pub fn share_groups(&self) -> impl Iterator<Item = &super::ShareConsume> {
        self.workloads
            .iter()
            .filter_map(|workload| if let Workload::ShareConsume(share) = workload { Some(share) } else { None })
    }

    /// The action of each step, then one draw of each nemesis.
    #[doc(hidden)]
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
    /// In one direction, drawn for each packet.
    pub latency: DurationRange,
    /// The share of packets that are lost and sent again, which delays the stream.
    pub loss: Proportion,
    /// Of each link and direction. Unlimited by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<ByteRate>,
    /// The most bytes that can be in flight before the sender has to wait.
    pub send_buffer: Bytes,
    /// TCP ends a connection whose data is not acknowledged for this long, from 1s to 20m. 20s by default. It is about 15m, as on Linux, with production's defaults, for a simulated command and for Apache Kafka.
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
    /// What a power loss leaves of unsynced appends.
    #[serde(skip_serializing_if = "DiskModel::is_torn")]
    pub model: DiskModel,
    /// The latency of a read that is not in the page cache.
    pub read_latency: DurationRange,
    /// The latency of a sync.
    pub sync_latency: DurationRange,
    /// The time until a dirty page is written without a sync, at most 30 s.
    pub write_back: DurationRange,
    /// Of reads and syncs. Unlimited by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<ByteRate>,
    /// The size of the disk. Unlimited by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub capacity: Option<Bytes>,
}

/// What a power loss leaves of unsynced appends.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum DiskModel {
    /// Any of their sectors, with zeros between them, as POSIX allows.
    #[default]
    Torn,
    /// A prefix, as is usual on ext4 and XFS.
    Ordered,
}

impl DiskModel {
    fn is_torn(&self) -> bool {
        *self == DiskModel::Torn
    }
}

impl Default for Disk {
    fn default() -> Self {
        let tenth = SimDuration::from_nanos(100_000);
        Disk {
            read_latency: DurationRange { min: tenth, max: SimDuration::from_millis(1) },
            sync_latency: DurationRange { min: SimDuration::from_nanos(500_000), max: SimDuration::from_millis(5) },
            write_back: DurationRange::from_millis(1_000, 30_000),
            model: DiskModel::Torn,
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
    /// The command succeeds with this verdict.
    pub verdict: ExpectedVerdict,
    /// With `verdict = "violation"`: at least one of these checks must fail. Any check by default.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<String>,
    /// A run that does not reach all of these marks is inconclusive.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub marks: Vec<NamedMark>,
    /// Conditions by the time at which each must hold, counted from the start of the workloads. Otherwise the run is a
    /// violation.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub by: BTreeMap<SimDuration, Predicate>,
    /// How to treat losses that Kafka documents as possible with this configuration.
    pub allowed: Allowed,
    /// The time that the cluster has to recover. By default three times the sum of the timeouts involved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub converges_within: Option<SimDuration>,
    /// Limits on the entries of the account. A run that exceeds one is a violation, and one that cannot measure it is inconclusive.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "super::limits::schema")]
    pub at_most: BTreeMap<String, super::Limit>,
}

impl Default for Expect {
    fn default() -> Self {
        Expect {
            verdict: ExpectedVerdict::Pass,
            checks: Vec::new(),
            marks: Vec::new(),
            by: BTreeMap::new(),
            allowed: Allowed::Counted,
            converges_within: None,
            at_most: BTreeMap::new(),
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

/// How to treat a loss that Kafka documents as possible with the configuration of the run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Allowed {
    /// The report lists it.
    #[default]
    Counted,
    /// It is a violation.
    None,
    /// It is a violation, except for a stale answer of a deposed leader or coordinator, which no setting prevents.
    StaleReads,
}
