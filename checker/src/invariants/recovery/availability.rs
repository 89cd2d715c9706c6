//! Since when each node has been running, and since when each pair of nodes has been connected.
//!
//! A deadline counts from the latest of these times among the nodes that its recovery needs, so a fault elsewhere does
//! not restart it. A time can be in the future, because requests that a fault has held up outlast the fault.

use crate::evidence::health::{Health, Process};
use crate::evidence::history::SimTime;
use broker_types::NodeId;
use broker_types::lean::LeanMap;
use std::time::Duration;

/// TCP repeats a packet that is lost again and again after 0.2 s, and doubles that time six times.
const LONGEST_RETRANSMISSION: Duration = Duration::from_millis(200 * 63);
/// TCP repeats a connection attempt after one second at first.
const FIRST_RECONNECT: Duration = Duration::from_secs(1);

pub(super) fn after(time: SimTime, wait: Duration) -> SimTime {
    SimTime(time.0.saturating_add(u64::try_from(wait.as_nanos()).unwrap_or(u64::MAX)))
}

pub(super) fn between(from: SimTime, to: SimTime) -> Duration {
    Duration::from_nanos(to.0.saturating_sub(from.0))
}

#[derive(Clone, Debug, Default)]
struct Node {
    /// Since when the process has run without a fault of its own.
    runs_since: Option<SimTime>,
    /// Since when the process has been paused or down.
    stopped_since: Option<SimTime>,
    /// When this process finished its startup.
    ready_at: Option<SimTime>,
    /// Whether this process was asked to shut down.
    is_stopping: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum LinkFault {
    Severed,
    /// The link has been slow or lossy since it last worked, so late packets may still arrive.
    Degraded,
}

#[derive(Clone, Debug, Default)]
struct Link {
    /// The present fault, and when the link last worked.
    fault: Option<(LinkFault, SimTime)>,
    /// When a fault last ended that can leave a request without a response.
    healed_at: Option<SimTime>,
    /// When the last delayed or retransmitted packet arrives.
    drained_at: SimTime,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Availability {
    health: Health,
    nodes: LeanMap<NodeId, Node>,
    /// Only the links that have had a fault, the lower id first.
    links: LeanMap<(NodeId, NodeId), Link>,
}

fn pair(a: NodeId, b: NodeId) -> (NodeId, NodeId) {
    (a.min(b), a.max(b))
}

impl Availability {
    pub(super) fn health(&self) -> &Health {
        &self.health
    }

    pub(super) fn change(&mut self, at: SimTime, health: &Health) {
        for (&id, &process) in &health.processes {
            let node = self.nodes.entry(id).or_default();
            let is_up = matches!(process, Process::Running | Process::Starting);
            let is_reliable = is_up && !health.unreliable.contains(&id);
            node.runs_since = is_reliable.then(|| node.runs_since.unwrap_or(at));
            node.stopped_since = (!is_up).then(|| node.stopped_since.unwrap_or(at));
            if process == Process::Running {
                node.ready_at.get_or_insert(at);
            }

            // Peers can still wait on their connections from before a power loss.
            if process != Process::PowerLost && self.health.processes.get(&id) == Some(&Process::PowerLost) {
                for other in health.processes.keys().filter(|other| **other != id) {
                    self.links.entry(pair(id, *other)).or_default().healed_at = Some(at);
                }
            }
        }

        for ends in health.severed.iter().chain(&health.degraded) {
            self.links.entry(*ends).or_default();
        }
        for (ends, link) in &mut self.links {
            link.change(at, health.severed.contains(ends), health.degraded.contains(ends));
        }
        self.health.clone_from(health);
    }

    /// A fault holds back or drops a message between two nodes until `until`.
    pub(super) fn message_held(&mut self, a: NodeId, b: NodeId, until: SimTime) {
        let link = self.links.entry(pair(a, b)).or_default();
        link.drained_at = link.drained_at.max(until);
    }

    /// A new process of `node` has started. It counts as running from the next [`Self::change`].
    pub(super) fn started(&mut self, node: NodeId) {
        self.nodes.insert(node, Node::default());
        if let Some(process) = self.health.processes.get_mut(&node).filter(|process| **process != Process::PowerLost) {
            *process = Process::Crashed;
        }
    }

    pub(super) fn stopping(&mut self, node: NodeId) {
        self.nodes.entry(node).or_default().is_stopping = true;
    }

    pub(super) fn is_stopping(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|node| node.is_stopping)
    }

    pub(super) fn is_ready(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|node| node.ready_at.is_some())
    }

    pub(super) fn stopped_since(&self, node: NodeId) -> Option<SimTime> {
        self.nodes.get(&node)?.stopped_since
    }

    /// Since when the process of `node` has run without a fault. The process may be starting or shutting down.
    pub(super) fn runs_since(&self, node: NodeId) -> Option<SimTime> {
        self.nodes.get(&node)?.runs_since
    }

    /// Since when a broker has served its replicas without a fault.
    pub(super) fn serves_since(&self, broker: NodeId) -> Option<SimTime> {
        let node = self.nodes.get(&broker).filter(|node| !node.is_stopping)?;
        Some(node.runs_since?.max(node.ready_at?))
    }

    /// Since when requests between two nodes have been delivered at once. An older request hangs for up to `timeout`.
    pub(super) fn connected_since(&self, a: NodeId, b: NodeId, timeout: Duration) -> Option<SimTime> {
        let Some(link) = self.links.get(&pair(a, b)) else { return Some(SimTime::default()) };
        let timed_out = link.healed_at.map_or(SimTime::default(), |healed| after(healed, timeout));
        link.fault.is_none().then_some(link.drained_at.max(timed_out))
    }

    pub(super) fn is_severed(&self, a: NodeId, b: NodeId) -> bool {
        self.health.severed.contains(&pair(a, b))
    }

    /// Since when no request of `sender` can have reached `receiver`.
    pub(super) fn silent_since(&self, sender: NodeId, receiver: NodeId) -> Option<SimTime> {
        let stopped = self.stopped_since(sender);
        let Some(link) = self.links.get(&pair(sender, receiver)) else { return stopped };
        let since = match link.fault {
            None => stopped?,
            Some((LinkFault::Severed, severed)) => stopped.map_or(severed, |stopped| stopped.min(severed)),
            Some((LinkFault::Degraded, _)) => return None,
        };
        Some(since.max(link.drained_at))
    }
}

impl Link {
    fn change(&mut self, at: SimTime, is_severed: bool, is_degraded: bool) {
        let Some((former, began)) = self.fault else {
            let fault = if is_degraded { LinkFault::Degraded } else { LinkFault::Severed };
            self.fault = (is_severed || is_degraded).then_some((fault, at));
            return;
        };

        if is_severed || is_degraded {
            self.fault = Some((if is_degraded { LinkFault::Degraded } else { former }, began));
            return;
        }

        // The longer a link was down, the longer TCP waits before it tries again.
        let backoff = between(began, at) + FIRST_RECONNECT;
        let backoff = if former == LinkFault::Severed { backoff } else { backoff.max(LONGEST_RETRANSMISSION) };
        *self = Link { fault: None, healed_at: Some(at), drained_at: self.drained_at.max(after(at, backoff)) };
    }
}
