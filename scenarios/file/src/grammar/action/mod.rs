//! The faults and operations of a scenario. One table defines them all.
//!
//! To add a fault, add a row to `actions!`, a [`FaultKind`], and the code that carries it out in `faults/`. The parser,
//! the error messages, the JSON schema, the tables in docs/SCENARIO-FIELDS.md and the fault budget follow from the row.

pub(crate) mod arguments;
pub(crate) mod connections;
pub(crate) mod event;
pub(crate) mod external_clients;
pub(crate) mod input_shapes;
pub(crate) mod nemesis_rule;
pub(crate) mod node_edits;
pub(crate) mod thread_delays;

use super::cluster::Topic;
use super::fields::action_body::Body;
use super::values::predicate::Predicate;
use super::values::quantity::{DurationRange, SimDuration};
use super::values::target::{Target, Targets};
use arguments::*;
use connections::BreakConnection;
use event::Event;
use external_clients::MessageDelay;
use external_clients::{CommandDelays, CommandDown, CommandPause, HoldRequests, RefuseRequests, SkipTime};
use input_shapes::ShapeInput;
use nemesis_rule::*;
use node_edits::{DamageFile, LimitFiles, Reconfigure};
use reports::FaultKind;
use schemars::JsonSchema;
use serde::Serialize;
use thread_delays::{NodeDelays, ThreadDelays};

/// What the fault budget counts while a fault lasts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Cost {
    /// The nodes still serve requests, perhaps slowly.
    Nothing,
    /// The cluster has to work without the nodes.
    Nodes,
    /// The nodes also lose what their disks had not synced.
    NodesAndPages,
}

/// One row of the table.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ActionInfo {
    /// The key in a `[[step]]` or `[[nemesis]]`.
    pub word: &'static str,
    /// What it does, without a full stop.
    pub summary: &'static str,
    pub cost: Cost,
    /// Whether a nemesis can draw it, too.
    pub in_nemesis: bool,
}

/// The part of a [`NemesisRule`] that every fault has.
pub struct Pool<'a> {
    pub word: &'static str,
    pub cost: Cost,
    /// Each draw hits one of these. Empty for a fault of clients or partitions.
    pub nodes: &'a Targets,
    /// The time from one draw to the next.
    pub every: DurationRange,
    /// `None` if it happens once, or lasts until everything heals.
    pub lasts: Option<DurationRange>,
}

macro_rules! actions {
    ($($word:tt $variant:ident($arguments:ty) [$($rule:ty)?] $cost:ident $summary:tt;)*) => {
        /// One thing that happens in a run, written as `crash = { node = "broker-1" }`.
        ///
        /// A fault without `for` or `down` lasts until a `heal = {}` or the end of the run.
        #[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
        pub enum Action {
            $(#[doc = $summary] #[serde(rename = $word)] $variant($arguments),)*
        }

        /// One `[[nemesis]]`: a fault that is drawn from the seed again and again, before the run starts.
        #[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
        pub enum NemesisRule {
            $($(#[doc = $summary] #[serde(rename = $word)] $variant($rule),)?)*
        }

        /// Every action, in the order of the documentation.
        pub const ACTIONS: &[ActionInfo] = &[$(ActionInfo {
            word: $word,
            summary: $summary,
            cost: Cost::$cost,
            in_nemesis: { let rule: &[&str] = &[$(stringify!($rule))?]; !rule.is_empty() },
        },)*];

        impl Action {
            /// The key in a scenario file.
            #[must_use]
            pub fn word(&self) -> &'static str {
                self.kind().word()
            }

            #[must_use]
            pub fn kind(&self) -> FaultKind {
                match self { $(Action::$variant(_) => FaultKind::$variant,)* }
            }

            #[must_use]
            pub fn cost(&self) -> Cost {
                match self { $(Action::$variant(_) => Cost::$cost,)* }
            }

            /// Every target in it, in the order of the file.
            pub fn targets_mut(&mut self) -> Vec<&mut Target> {
                match self { $(Action::$variant(arguments) => arguments.targets_mut(),)* }
            }

            /// Its `for` or `down`.
            #[must_use]
            pub fn lasts(&self) -> Option<SimDuration> {
                match self { $(Action::$variant(arguments) => arguments.lasts(),)* }
            }

            pub(crate) fn read(word: &str, body: &mut Body<'_, '_>) -> Option<Self> {
                match word {
                    $($word => <$arguments>::read(body).map(Action::$variant),)*
                    _ => None,
                }
            }
        }

        impl NemesisRule {
            #[must_use]
            pub fn pool(&self) -> Pool<'_> {
                match self {
                    $($(NemesisRule::$variant(draw) => Pool {
                        word: $word,
                        cost: Cost::$cost,
                        nodes: <$rule as Rule>::nodes(draw),
                        every: draw.every,
                        lasts: draw.fault.lasts(),
                    },)?)*
                }
            }

            /// The action that hits `node` for the drawn time. `below(n)` draws a number from 0 to n, exclusive.
            /// A fault of clients or partitions ignores `node`.
            pub fn draw(&self, node: Target, lasts: Option<SimDuration>, below: &mut dyn FnMut(u64) -> u64) -> Action {
                match self {
                    $($(NemesisRule::$variant(draw) => {
                        Action::$variant(<<$rule as Rule>::Fault>::draw(&draw.fault, node, lasts, below))
                    })?)*
                }
            }

            pub(crate) fn read(word: &str, body: &mut Body<'_, '_>) -> Option<Self> {
                match word {
                    $($($word => <$rule as Rule>::read(body).map(NemesisRule::$variant),)?)*
                    _ => None,
                }
            }
        }
    };
}

// Word, arguments of a step, [arguments of a nemesis], cost, summary.
actions! {
    "crash" Crash(NodeDown) [Draw<DrawnDown>] Nodes "the process ends at once; the page cache is kept";
    "power-loss" PowerLoss(NodeDown) [Draw<DrawnDown>] NodesAndPages "the machine loses power; unsynced data is lost, kept or torn";
    "wipe" Wipe(NodeDown) [Draw<DrawnDown>] NodesAndPages "the process ends and starts again with an empty disk";
    "shutdown" Shutdown(NodeDown) [Draw<DrawnDown>] Nodes "a controlled shutdown";
    "restart" Restart(NodeOnly) [Draw<DrawnRestart>] Nodes "a controlled shutdown and a start";
    "rolling-restart" RollingRestart(RollingRestart) [Draw<DrawnRoll>] Nodes "the nodes restart one after the other";
    "upgrade" Upgrade(NodeOnly) [] Nodes "the node restarts with the version of `--upgrade-to`";
    "rolling-upgrade" RollingUpgrade(RollingRestart) [] Nodes "the nodes are upgraded, each when the one before it is in sync again";
    "rollback" Rollback(NodeOnly) [] Nodes "the node restarts with the version that the cluster began with";
    "rolling-rollback" RollingRollback(RollingRestart) [] Nodes "the nodes are rolled back, each when the one before it is in sync again";
    "upgrade-features" UpgradeFeatures(NoArguments) [] Nothing "`metadata.version` and the other features get the levels of the version of `--upgrade-to`";
    "pause" Pause(NodeFault) [Draw<DrawnFault>] Nodes "the process is paused, as in a long garbage collection";
    "delay-threads" DelayThreads(NodeDelays) [] Nothing "only with `--kafka`: threads of the node sleep where they synchronize, to expose races";
    "partition" Partition(Partition) [Draw<DrawnSplit>] Nodes "packets between some nodes are lost";
    "isolate" Isolate(NodeFault) [Draw<DrawnFault>] Nodes "packets between the node and all others, including clients, are lost";
    "slow-link" SlowLink(SlowLink) [Draw<DrawnSlowLink>] Nothing "packets take longer";
    "lossy-link" LossyLink(LossyLink) [Draw<DrawnLossyLink>] Nothing "some packets are lost and retransmitted";
    "flaky-link" FlakyLink(FlakyLink) [Draw<DrawnFlakyLink>] Nothing "connections are reset repeatedly";
    "throttle" Throttle(Throttle) [Draw<DrawnThrottle>] Nothing "the bandwidth is limited";
    "drop-request" DropRequest(RequestFault) [Draw<DrawnDrop>] Nothing "the n-th request to the node is lost, and its connection is reset";
    "delay-request" DelayRequest(DelayedRequestFault) [Draw<DrawnDelay>] Nothing "the n-th request to the node arrives late";
    "drop-response" DropResponse(RequestFault) [Draw<DrawnDrop>] Nothing "the n-th response from the node is lost, and its connection is reset";
    "delay-response" DelayResponse(DelayedRequestFault) [Draw<DrawnDelay>] Nothing "the n-th response from the node arrives late";
    "slow-disk" SlowDisk(SlowDisk) [Draw<DrawnSlowDisk>] Nothing "reads and syncs take longer";
    "stall-disk" StallDisk(NodeFault) [Draw<DrawnFault>] Nodes "the disk does not answer until the fault ends";
    "stall-syncs" StallSyncs(NodeFault) [Draw<DrawnFault>] Nothing "syncs hang until the fault ends, but the page cache works";
    "full-disk" FullDisk(NodeFault) [Draw<DrawnFault>] Nodes "writes fail because the disk is full";
    "read-error" ReadError(NodeFault) [Draw<DrawnFault>] Nodes "reads fail";
    "write-error" WriteError(NodeFault) [Draw<DrawnFault>] Nodes "writes fail";
    "sync-error" SyncError(NodeFault) [Draw<DrawnFault>] NodesAndPages "syncs fail and their data is lost, as on Linux";
    "bit-rot" BitRot(NodeFault) [Draw<DrawnFault>] NodesAndPages "bits flip in stored batches of the scenario's topics, until the fault ends";
    "damage-file" DamageFile(DamageFile) [] NodesAndPages "one file or folder is changed while the node is stopped";
    "reconfigure" Reconfigure(Reconfigure) [] Nodes "the node restarts with other directories, another address, another password or another object store";
    "limit-files" LimitFiles(LimitFiles) [] Nodes "the node restarts with a limit of open files";
    "slow-store" SlowStore(SlowDisk) [Draw<DrawnSlowDisk>] Nothing "requests of the broker to the object store take longer";
    "stall-store" StallStore(NodeFault) [Draw<DrawnFault>] Nothing "requests of the broker to the object store hang until the fault ends";
    "store-outage" StoreOutage(NodeFault) [Draw<DrawnFault>] Nothing "the object store refuses the requests of the broker";
    "false-store-errors" FalseStoreErrors(NodeFault) [Draw<DrawnFault>] Nothing "puts and deletes of the broker work, but report a failure";
    "late-puts" LatePuts(NodeFault) [Draw<DrawnFault>] Nothing "puts of the broker report a failure, and land when the fault ends";
    "cut-objects" CutObjects(NodeFault) [Draw<DrawnFault>] Nothing "reads of the broker from the object store end early";
    "object-rot" ObjectRot(NodeFault) [Draw<DrawnFault>] Nothing "a bit flips in each read of the broker from the object store";
    "lose-objects" LoseObjects(NodeFault) [Draw<DrawnFault>] Nothing "the broker finds no object, until the fault ends";
    "late-store-metadata" LateStoreMetadata(SlowDisk) [Draw<DrawnSlowDisk>] Nothing "the broker reads `__remote_log_metadata` late";
    "clock-skew" ClockSkew(ClockShift) [Draw<DrawnShift>] Nothing "the wall clock is wrong by a fixed amount";
    "clock-step" ClockStep(ClockShift) [Draw<DrawnShift>] Nothing "the wall clock jumps once";
    "clock-drift" ClockDrift(ClockDrift) [Draw<DrawnDrift>] Nothing "the clocks run fast or slow";
    "clock-freeze" ClockFreeze(NodeFault) [Draw<DrawnFault>] Nothing "the wall clock stands still";
    "elect-leader" ElectLeader(ElectLeader) [Repeat<DrawnElection>] Nothing "the preferred replica becomes the leader; with `unclean`, any running replica of a partition without one";
    "reassign" Reassign(Reassign) [Repeat<DrawnReassignment>] Nothing "a partition starts to move to these brokers; each `any broker` is another one";
    "cancel-reassignment" CancelReassignment(PartitionOnly) [Repeat<DrawnPartition>] Nothing "a partition that is moving returns to its former replicas";
    "move-replicas" MoveReplicas(MoveReplicas) [Repeat<DrawnMove>] Nothing "the replicas of a partition start to move to another log directory of their brokers";
    "create-topic" CreateTopic(Topic) [] Nothing "a topic is created";
    "delete-topic" DeleteTopic(TopicOnly) [] Nothing "a topic is deleted";
    "add-partitions" AddPartitions(AddPartitions) [] Nothing "a topic gets more partitions";
    "alter-config" AlterConfig(AlterConfig) [] Nothing "the configuration of a topic, a broker or the cluster changes";
    "set-transaction-version" SetTransactionVersion(FeatureLevel) [] Nothing "the feature `transaction.version` gets another level";
    "delete-records" DeleteRecords(DeleteRecords) [Repeat<DrawnDeletion>] Nothing "the first records of a partition are deleted";
    "add-voter" AddVoter(ControllerOnly) [] Nothing "a controller becomes a voter of the metadata quorum";
    "remove-voter" RemoveVoter(ControllerOnly) [Draw<DrawnVoterAway>] Nothing "a controller stops being a voter";
    "add-broker" AddBroker(BrokerOnly) [] Nothing "a removed broker joins the cluster again";
    "remove-broker" RemoveBroker(BrokerOnly) [Draw<DrawnBrokerAway>] Nodes "a broker is drained, shut down and unregistered";
    "join-group" JoinGroup(GroupOnly) [Repeat<DrawnGroup>] Nothing "one more consumer joins the group";
    "leave-group" LeaveGroup(GroupOnly) [Repeat<DrawnGroup>] Nothing "one consumer leaves the group";
    "restart-consumer" RestartConsumer(GroupOnly) [Repeat<DrawnGroup>] Nothing "one consumer leaves the group and joins again as a new member";
    "pause-client" PauseClient(GroupPause) [Repeat<DrawnGroupPause>] Nothing "one consumer of the group is paused, as in a long garbage collection";
    "crash-client" CrashClient(GroupCrash) [Repeat<DrawnGroupCrash>] Nothing "the process of one consumer of the group ends at once, without leaving the group";
    "restart-producer" RestartProducer(ProducerOnly) [Repeat<DrawnProducer>] Nothing "the process of one producer of the topic ends and starts again at once";
    "pause-producer" PauseProducer(ProducerPause) [Repeat<DrawnProducerPause>] Nothing "one producer of the topic is paused";
    "crash-producer" CrashProducer(ProducerCrash) [Repeat<DrawnProducerCrash>] Nothing "the process of one producer of the topic ends at once, without ending its transaction";
    "hold-requests" HoldRequests(HoldRequests) [] Nothing "only with an application: its requests wait, and are lost if their connection closes";
    "refuse-requests" RefuseRequests(RefuseRequests) [] Nothing "only with an application: its next requests get an error, and reach no broker unless `after-effect` is true";
    "kill-command" KillCommand(CommandDown) [] Nothing "only with an application: the process and its children get SIGKILL";
    "restart-command" RestartCommand(CommandDown) [] Nothing "only with an application: the process gets SIGTERM, and starts again";
    "replace-command" ReplaceCommand(CommandDown) [] Nothing
        "only for a service with an image: its container is stopped, and a new one starts that keeps only the volumes";
    "pause-command" PauseCommand(CommandPause) [] Nothing "only with an application: the process is paused, as in a long garbage collection";
    "isolate-command" IsolateCommand(CommandPause) [] Nothing "only with a simulated application: its host is cut off from all others";
    "power-off-command" PowerOffCommand(CommandDown) [] Nothing "only with a simulated application: its host loses power, and its unsynced data";
    "slow-command" SlowCommand(CommandDelays) [] Nothing "only with a simulated application: its timers are late and its threads stall, as on a busy machine; `delays` are those of `delay-threads`, for Java";
    "cut-connection" CutConnection(NoArguments) [] Nothing "only at the event `message`: that message between two services is lost, and its connection is reset";
    "delay-message" DelayMessage(MessageDelay) [] Nothing "only at the event `message`: that message between two services arrives late";
    "split-message" SplitMessage(MessageDelay) [] Nothing
        "only at the event `message`: the second half of that message arrives late";
    "break-connection" BreakConnection(BreakConnection) [] Nothing
        "only at the event `message`: its connection is reset, is closed or goes silent, also within the message";
    "refuse-connections" RefuseConnections(CommandPause) [] Nothing
        "only with a system: new connections from other services to the service are refused";
    "ignore-connections" IgnoreConnections(CommandPause) [] Nothing
        "only with a system: new connections from other services to the service get no answer, so `connect` hangs";
    "shape-input" ShapeInput(ShapeInput) [] Nothing
        "only at 0s, with `--feed` or `--copies`: the input gets the offsets of a topic in production";
    "rebalance" Rebalance(NoArguments) [] Nothing "only with an application: one more member joins its group, reads nothing, and leaves";
    "skip-time" SkipTime(SkipTime) [] Nothing "only with an application: time passes at full speed in the cluster, which receives nothing from it; a simulated application is paused";
    "heal" Heal(NoArguments) [] Nothing "every fault ends now";
    "check" Check(NoArguments) [] Nothing "every check of the cluster's state runs now";
}

/// The faults of tiered storage.
pub const STORE_ACTIONS: &[&str] = &[
    "slow-store",
    "stall-store",
    "store-outage",
    "false-store-errors",
    "late-puts",
    "cut-objects",
    "object-rot",
    "lose-objects",
    "late-store-metadata",
];

/// The steps of an upgrade.
pub const UPGRADE_ACTIONS: &[&str] =
    &["upgrade", "rolling-upgrade", "rollback", "rolling-rollback", "upgrade-features"];

impl Action {
    pub fn is_upgrade(&self) -> bool {
        matches!(self, Action::Upgrade(_) | Action::RollingUpgrade(_))
    }

    pub fn is_rollback(&self) -> bool {
        matches!(self, Action::Rollback(_) | Action::RollingRollback(_))
    }

    /// `None` unless it needs the Java agent.
    pub fn thread_delays_mut(&mut self) -> Option<&mut ThreadDelays> {
        match self {
            Action::DelayThreads(fault) => Some(&mut fault.threads),
            Action::SlowCommand(fault) if fault.threads.delays.is_some() => Some(&mut fault.threads),
            _ => None,
        }
    }

    /// The number of the command's instance that it names.
    pub fn instance(&self) -> Option<u32> {
        match self {
            Action::KillCommand(fault)
            | Action::RestartCommand(fault)
            | Action::ReplaceCommand(fault)
            | Action::PowerOffCommand(fault) => fault.instance,
            Action::PauseCommand(fault) | Action::IsolateCommand(fault) => fault.instance,
            Action::RefuseConnections(fault) | Action::IgnoreConnections(fault) => fault.instance,
            Action::SlowCommand(fault) => fault.of.instance,
            _ => None,
        }
    }

    /// The service whose process it hits, if it names one.
    pub fn service(&self) -> Option<&str> {
        match self {
            Action::KillCommand(fault)
            | Action::RestartCommand(fault)
            | Action::ReplaceCommand(fault)
            | Action::PowerOffCommand(fault) => fault.service.as_deref(),
            Action::PauseCommand(fault) | Action::IsolateCommand(fault) => fault.service.as_deref(),
            Action::RefuseConnections(fault) | Action::IgnoreConnections(fault) => fault.service.as_deref(),
            Action::SlowCommand(fault) => fault.of.service.as_deref(),
            _ => None,
        }
    }

    /// The step that brings back the node which this one removes.
    pub fn comeback(&self) -> Option<Action> {
        match self {
            Action::RemoveBroker(removed) => Some(Action::AddBroker(removed.clone())),
            Action::RemoveVoter(_) => Some(Action::AddVoter(ControllerOnly { node: Target::AnyController })),
            _ => None,
        }
    }

    /// The log directory that it names, from 1.
    pub fn directory(&self) -> Option<u32> {
        use Action::*;
        match self {
            StallDisk(one) | StallSyncs(one) | FullDisk(one) | ReadError(one) | WriteError(one) | SyncError(one)
            | BitRot(one) | Pause(one) | Isolate(one) | ClockFreeze(one) => one.directory,
            Wipe(one) | Crash(one) | PowerLoss(one) | Shutdown(one) => one.directory,
            StallStore(one)
            | StoreOutage(one)
            | FalseStoreErrors(one)
            | LatePuts(one)
            | CutObjects(one)
            | ObjectRot(one)
            | LoseObjects(one) => one.directory,
            SlowStore(one) | LateStoreMetadata(one) | SlowDisk(one) => one.directory,
            MoveReplicas(one) => one.directory,
            _ => None,
        }
    }
}

/// One `[[step]]`: an action that happens once.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
pub struct Step {
    #[serde(flatten)]
    pub trigger: Trigger,
    #[serde(flatten)]
    pub action: Action,
    /// A run in which a required step never fires, or has no effect, is inconclusive. Default: true.
    #[serde(skip_serializing_if = "is_true")]
    #[schemars(default = "yes")]
    pub required: bool,
}

/// When a step fires.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Trigger {
    /// This long after the start of the run.
    At(SimDuration),
    /// The first time that this condition is true.
    When(Predicate),
    /// At the moment of this event.
    On(Event),
}

fn yes() -> bool {
    true
}

fn is_true(required: &bool) -> bool {
    *required
}
