//! The faults and operations of a run.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use broker_types::NodeId;
use serde::{Deserialize, Serialize};

use super::hit::Hit;

/// What a kind of fault does to its target.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Effect {
    /// The process of a node ends at once.
    EndsNode,
    /// A node gets a controlled shutdown.
    StopsNode,
    PausesNode,
    DelaysThreads,
    /// No packet passes some links.
    CutsLinks,
    DegradesLinks,
    /// Single requests or responses are lost, late or refused.
    HitsMessages,
    StallsDisk,
    SlowsDisk,
    FailsDisk,
    HitsStore,
    ChangesClock,
    /// Ordinary work of operators or clients, from which nothing has to recover.
    Operation,
    RemovesBroker,
    /// A consumer leaves its group properly.
    ClosesConsumer,
    /// The process of a client ends at once.
    EndsClient,
    RestartsClient,
    PausesClient,
    IsolatesClient,
    SlowsClient,
    /// The fault hits a connection between two services of an application.
    HitsService,
    /// The step controls the run itself.
    SteersRun,
}

macro_rules! fault_kinds {
    ($($kind:ident $word:literal $effect:ident;)*) => {
        /// The action of a `[[step]]`. It is stored as its word in scenario files.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
        pub enum FaultKind {
            $(#[serde(rename = $word)] $kind,)*
        }

        impl FaultKind {
            #[must_use]
            pub fn word(self) -> &'static str {
                match self { $(FaultKind::$kind => $word,)* }
            }

            #[must_use]
            pub fn effect(self) -> Effect {
                match self { $(FaultKind::$kind => Effect::$effect,)* }
            }
        }
    };
}

fault_kinds! {
    Crash "crash" EndsNode;
    PowerLoss "power-loss" EndsNode;
    Wipe "wipe" EndsNode;
    Shutdown "shutdown" StopsNode;
    Restart "restart" StopsNode;
    RollingRestart "rolling-restart" StopsNode;
    Upgrade "upgrade" StopsNode;
    RollingUpgrade "rolling-upgrade" StopsNode;
    Rollback "rollback" StopsNode;
    RollingRollback "rolling-rollback" StopsNode;
    UpgradeFeatures "upgrade-features" Operation;
    Pause "pause" PausesNode;
    DelayThreads "delay-threads" DelaysThreads;
    Partition "partition" CutsLinks;
    Isolate "isolate" CutsLinks;
    SlowLink "slow-link" DegradesLinks;
    LossyLink "lossy-link" DegradesLinks;
    FlakyLink "flaky-link" DegradesLinks;
    Throttle "throttle" DegradesLinks;
    DropRequest "drop-request" HitsMessages;
    DelayRequest "delay-request" HitsMessages;
    DropResponse "drop-response" HitsMessages;
    DelayResponse "delay-response" HitsMessages;
    SlowDisk "slow-disk" SlowsDisk;
    StallDisk "stall-disk" StallsDisk;
    StallSyncs "stall-syncs" StallsDisk;
    FullDisk "full-disk" FailsDisk;
    ReadError "read-error" FailsDisk;
    WriteError "write-error" FailsDisk;
    SyncError "sync-error" FailsDisk;
    BitRot "bit-rot" FailsDisk;
    DamageFile "damage-file" StopsNode;
    Reconfigure "reconfigure" StopsNode;
    LimitFiles "limit-files" StopsNode;
    SlowStore "slow-store" HitsStore;
    StallStore "stall-store" HitsStore;
    StoreOutage "store-outage" HitsStore;
    FalseStoreErrors "false-store-errors" HitsStore;
    LatePuts "late-puts" HitsStore;
    CutObjects "cut-objects" HitsStore;
    ObjectRot "object-rot" HitsStore;
    LoseObjects "lose-objects" HitsStore;
    LateStoreMetadata "late-store-metadata" HitsStore;
    ClockSkew "clock-skew" ChangesClock;
    ClockStep "clock-step" ChangesClock;
    ClockDrift "clock-drift" ChangesClock;
    ClockFreeze "clock-freeze" ChangesClock;
    ElectLeader "elect-leader" Operation;
    Reassign "reassign" Operation;
    CancelReassignment "cancel-reassignment" Operation;
    MoveReplicas "move-replicas" Operation;
    CreateTopic "create-topic" Operation;
    DeleteTopic "delete-topic" Operation;
    AddPartitions "add-partitions" Operation;
    AlterConfig "alter-config" Operation;
    SetTransactionVersion "set-transaction-version" Operation;
    DeleteRecords "delete-records" Operation;
    AddVoter "add-voter" Operation;
    RemoveVoter "remove-voter" Operation;
    AddBroker "add-broker" Operation;
    RemoveBroker "remove-broker" RemovesBroker;
    JoinGroup "join-group" Operation;
    LeaveGroup "leave-group" ClosesConsumer;
    RestartConsumer "restart-consumer" ClosesConsumer;
    PauseClient "pause-client" PausesClient;
    CrashClient "crash-client" EndsClient;
    RestartProducer "restart-producer" RestartsClient;
    PauseProducer "pause-producer" PausesClient;
    CrashProducer "crash-producer" EndsClient;
    HoldRequests "hold-requests" HitsMessages;
    RefuseRequests "refuse-requests" HitsMessages;
    KillCommand "kill-command" EndsClient;
    RestartCommand "restart-command" RestartsClient;
    ReplaceCommand "replace-command" RestartsClient;
    PauseCommand "pause-command" PausesClient;
    IsolateCommand "isolate-command" IsolatesClient;
    PowerOffCommand "power-off-command" EndsClient;
    SlowCommand "slow-command" SlowsClient;
    CutConnection "cut-connection" HitsService;
    DelayMessage "delay-message" HitsService;
    SplitMessage "split-message" HitsService;
    BreakConnection "break-connection" HitsService;
    RefuseConnections "refuse-connections" HitsService;
    IgnoreConnections "ignore-connections" HitsService;
    ShapeInput "shape-input" Operation;
    Rebalance "rebalance" SteersRun;
    SkipTime "skip-time" SteersRun;
    Heal "heal" SteersRun;
    Check "check" SteersRun;
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.word())
    }
}

/// A fault and its effects.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FaultLine {
    pub kind: FaultKind,
    /// The target in the scenario and the nodes it meant: `leader(orders-0) = broker-2`.
    pub target: String,
    #[serde(default, skip_serializing_if = "Hit::is_empty")]
    pub hit: Hit,
    /// The nodes that it hit, in order. Empty for faults of clients, topics and single requests.
    pub nodes: Vec<NodeId>,
    /// When it started.
    pub from: Duration,
    /// When it ended; `None` if it did not.
    pub to: Option<Duration>,
    /// The effects of the fault, counted by name: `nodes stopped`.
    pub effects: BTreeMap<String, u64>,
    /// Without an effect of this fault, the run is inconclusive.
    pub required: bool,
    /// The `[[step]]` that it comes from, counted from 0. `None` if it was drawn from the seed.
    pub step: Option<usize>,
    /// The links that it cut or disturbed, each from a sender to a receiver. [`checker::Conditions::CLIENTS`] stands for all clients.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<(NodeId, NodeId)>,
    /// By how many milliseconds it set a clock ahead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_ms: Option<i64>,
    /// How often it delayed a thread of Java at each class and line.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sites: BTreeMap<String, u64>,
}

impl FaultLine {
    /// Whether the fault has hit the link between two nodes, in either direction.
    #[must_use]
    pub fn joins(&self, node: NodeId, peer: NodeId) -> bool {
        self.links.iter().any(|link| *link == (node, peer) || *link == (peer, node))
    }

    #[must_use]
    pub fn has_effect(&self) -> bool {
        self.effects.values().any(|count| *count > 0)
    }

    /// Whether the fault was to end or pause a process, and found none. Other faults can still have an effect later.
    pub(crate) fn has_missed(&self) -> bool {
        matches!(self.kind.effect(), Effect::EndsNode | Effect::PausesNode) && !self.has_effect()
    }

    /// When it began to act. A fault on a single message waits until that message is sent.
    pub(crate) fn onset(&self) -> Duration {
        self.hit.messages.as_ref().and_then(|messages| messages.at).unwrap_or(self.from)
    }

    /// Whether this step is ordinary work of operators or clients, so that nothing has to recover from it.
    pub(crate) fn is_operation(&self) -> bool {
        matches!(self.kind.effect(), Effect::Operation | Effect::ClosesConsumer)
    }
}

/// The faults of a run. Those that hit several nodes at the same time become one: a power loss of the whole cluster, for example.
#[must_use]
pub(crate) fn merged(faults: &[FaultLine]) -> Vec<FaultLine> {
    let mut merged: Vec<FaultLine> = Vec::new();
    let mut places = BTreeMap::new();
    for fault in faults {
        let place = *places.entry((fault.from, fault.to, fault.kind.word(), &fault.target)).or_insert(merged.len());
        match merged.get_mut(place) {
            Some(other) => {
                for (name, count) in &fault.effects {
                    *other.effects.entry(name.clone()).or_default() += count;
                }
                other
                    .nodes
                    .extend(fault.nodes.iter().filter(|node| !other.nodes.contains(node)).copied().collect::<Vec<_>>());
            }
            None => merged.push(fault.clone()),
        }
    }
    merged
}
