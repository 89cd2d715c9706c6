//! What the runner and the bridge to outside clients leave for each other.

use broker_types::{ErrorCode, NodeId};
use reports::FaultLine;
use scenarios_file::{Action, BreakConnection, InputShape, Scenario, Step, Trigger};
use sim::{HostId, SimTime};
use std::collections::BTreeMap;
use std::task::Waker;
use std::time::Duration;

/// The port of each broker's listener for outside clients, in the simulated network.
pub const OUTSIDE_PORT: u16 = 9094;

/// The host of a guest.
pub struct Instance {
    pub host: HostId,
    pub name: String,
    /// `None` for an instance of a plain command.
    pub service: Option<String>,
    /// Faults of processes hit it only if they name it.
    pub is_spared: bool,
    pub has_process: bool,
}

impl Instance {
    pub(crate) fn is_called(&self, name: &str) -> bool {
        self.name == name || self.service.as_deref() == Some(name)
    }
}

/// The usual time from SIGTERM to SIGKILL.
pub const GRACE: Duration = Duration::from_secs(5);

/// What has to happen to the command and its children.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Order {
    Start,
    Kill,
    /// SIGTERM, and SIGKILL this much later.
    Terminate(Duration),
    Pause,
    Resume,
    /// Only for guests: the host loses its power.
    PowerOff,
    /// Like `Terminate`, but the next start is a new container.
    Replace(Duration),
}

/// What a fault does to outside clients.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Interference {
    /// Requests with this API key wait; all if it is negative.
    Hold(i16),
    /// The next `times` requests with this API key get an error.
    Refuse {
        api: i16,
        error: ErrorCode,
        times: u32,
        after_effect: bool,
    },
    /// The command ends, by a signal or a power loss, and stays down while the fault lasts.
    Stop {
        order: Order,
        until: Option<SimTime>,
    },
    Pause,
    /// The host of a guest is cut off.
    Isolate,
    /// The timers of a guest are late, and its threads stall, by up to these times.
    Slow {
        timers: Duration,
        stalls: Duration,
    },
    Skip(Duration),
    /// A member joins and leaves.
    Rebalance,
    /// A connection between services ends at the message with this number.
    Break(u64, BreakConnection),
    /// That message waits.
    Delay(u64),
    /// The second half of that message waits.
    Split(u64),
    /// New connections from other services to the instance fail at once.
    RefuseConnections,
    /// New connections from other services to the instance get no answer.
    IgnoreConnections,
    /// The input was written in a shape, before the application started.
    Shape,
}

#[derive(Clone, Copy, Debug)]
pub struct OutsideFault {
    pub what: Interference,
    /// The index of the instance, for a fault of the command.
    pub instance: usize,
    /// The bridge has not seen it yet.
    pub is_new: bool,
    pub ended: Option<SimTime>,
    /// How often it had its effect.
    pub hits: u64,
}

impl OutsideFault {
    /// The name of its effect in reports.
    pub(crate) fn effect(&self) -> &'static str {
        match self.what {
            Interference::Hold(_) => "requests held",
            Interference::Refuse { .. } => "requests refused",
            Interference::Stop { .. } => "commands stopped",
            Interference::Pause => "commands paused",
            Interference::Isolate => "commands cut off",
            Interference::Slow { .. } => "commands slowed",
            Interference::Rebalance => "members joined",
            Interference::Break(..) => "connections cut",
            Interference::Split(_) => "messages split",
            Interference::RefuseConnections => "connections refused",
            Interference::IgnoreConnections => "connection attempts ignored",
            Interference::Shape => "inputs shaped",
            Interference::Delay(_) => "messages delayed",
            Interference::Skip(_) => "times skipped",
        }
    }
}

#[derive(Default)]
pub struct BridgeMailbox {
    /// The real port that each broker advertises. Empty in a run without outside clients.
    pub ports: BTreeMap<NodeId, u16>,
    /// The hosts of the guests. Empty unless the command runs inside the world.
    pub instances: Vec<Instance>,
    pub downtimes: Vec<reports::guests::Downtime>,
    /// See [`reports::RunRecord::disconnections`].
    pub disconnections: Vec<(std::time::Duration, Option<std::time::Duration>)>,
    /// The bridge of guests, which has no ticks.
    pub bridge: Option<Waker>,
    /// In the order of their start.
    pub faults: Vec<OutsideFault>,
    /// The shapes that the input has got, until their steps fire.
    pub input_shapes: Vec<InputShape>,
    /// The first request with which an outside client joined a group.
    pub join: Option<broker_wire::Request>,
    /// When the first client connected.
    pub first_contact: Option<SimTime>,
    /// The runner has seen that, and has started the schedule. Requests wait until then.
    pub has_schedule: bool,
    /// Steps in JSON that the runner has to start, each with the number of its request.
    pub steps: Vec<(u64, String)>,

    /// The faults that they started, or why they are invalid.
    pub answers: Vec<(u64, Result<serde_json::Value, String>)>,
    /// The faults that the workload `request-sequences` has asked for, each with its trigger.
    pub requested: Vec<(Trigger, Action)>,
    /// All faults that have started are over, and all nodes work.
    pub is_calm: bool,
    /// The application's check is due, so all faults have to end, and no step may fire any more.
    pub ends_faults: bool,
    /// See [`scenarios_file::BrokerSystem::versions`]. `None` until such a system is ready.
    pub api_versions: Option<BTreeMap<i16, i16>>,
    /// The scenario that runs.
    pub scenario: Scenario,
    /// The steps that the runner has taken on, each with the time from which its `at` counts.
    pub script: Vec<(SimTime, Step)>,
    /// All faults so far. The runner renews them when one starts or ends.
    pub account: Vec<FaultLine>,
}

impl BridgeMailbox {
    pub(crate) fn hosts(&self) -> Vec<HostId> {
        self.instances.iter().map(|instance| instance.host).collect()
    }

    /// Call it after a change that the bridge has to follow.
    pub fn wake_bridge(&mut self) {
        self.bridge.take().into_iter().for_each(Waker::wake);
    }

    /// The faults that have not ended.
    pub fn active(&mut self) -> impl Iterator<Item = &mut OutsideFault> {
        self.faults.iter_mut().filter(|fault| fault.ended.is_none())
    }
}
