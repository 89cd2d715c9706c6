//! Limits how much the nemeses break at once, so that a run loses its quorum only if the scenario asks for it.
//!
//! Within the budget:
//!
//! - A majority of the controllers can always reach each other.
//! - The number of brokers that are away is at most the replication factor minus `min.insync.replicas` of every topic, but
//!   at least one.
//! - The metadata log of a controller is never wiped, because it does not vote for an unknown time afterwards.
//! - Power losses less than 30 s apart count as simultaneous. For that long, a record that every in-sync replica
//!   acknowledged may exist only in page caches.
//! - A group keeps one member, unless a nemesis lets consumers join it.

use crate::cluster::group_members::spare_consumers;
use broker_types::NodeId;
use broker_types::lean::LeanMap;
use scenarios_file::{Action, Budget, Scenario};
use std::collections::BTreeSet;

/// After this time the operating system has written a dirty page to the disk.
const WRITE_BACK_NANOS: u64 = 30_000_000_000;

/// The nodes that the cluster has to work without.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Away {
    pub nodes: BTreeSet<NodeId>,
    /// The number of brokers given by a role. Each may be any broker.
    pub(crate) some_brokers: u32,
    /// The number of controllers given by a role.
    pub(crate) some_controllers: u32,
}

/// What one fault takes from the budget. Times are nanoseconds since the start of the run; `to` is exclusive.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Hold {
    pub from: u64,
    pub to: u64,
    pub away: Away,
    /// Whether the nodes lose their page caches or disks.
    pub loses_pages: bool,
}

impl Hold {
    fn overlaps(&self, other: &Hold) -> bool {
        let tail = if self.loses_pages && other.loses_pages { WRITE_BACK_NANOS } else { 0 };
        self.from < other.to.saturating_add(tail) && other.from < self.to.saturating_add(tail)
    }
}

pub(super) struct FaultBudget {
    brokers: BTreeSet<NodeId>,
    controllers: BTreeSet<NodeId>,
    broker_limit: usize,
    controller_limit: usize,
    /// Whether a broker's disk may be wiped, because every topic has another replica.
    pub(crate) wipes: bool,
    unlimited: bool,
    holds: Vec<Hold>,
    groups: LeanMap<String, Seats>,
}

/// How many more consumers the nemeses may take out of a group, and how many they may add.
struct Seats {
    taken: u32,
    free: u32,
}

impl FaultBudget {
    pub fn of(scenario: &Scenario) -> FaultBudget {
        let scenario = &scenario.most_demanding();
        let brokers: BTreeSet<NodeId> = scenario.cluster.broker_ids().collect();
        let controllers: BTreeSet<NodeId> = scenario.cluster.controller_ids().collect();
        let setting =
            |config: &scenarios_file::Config| config.get("min.insync.replicas")?.to_string().trim().parse::<u32>().ok();
        let cluster_min = setting(&scenario.cluster.config).unwrap_or(1);
        let spare = |topic: &scenarios_file::Topic| {
            let min_isr = setting(&topic.config).unwrap_or(cluster_min);
            topic.replication_factor.saturating_sub(min_isr).max(1)
        };
        let most = u32::try_from(brokers.len()).unwrap_or(u32::MAX).saturating_sub(1).max(1);
        let broker_limit = scenario.topics.iter().map(spare).min().unwrap_or(1).min(most);
        let mut groups = LeanMap::new();
        for (_, group) in scenario.memberships() {
            let free = spare_consumers(scenario, &group.group);
            groups.entry(group.group).or_insert(Seats { taken: 0, free }).taken += group.members;
        }
        for seats in groups.values_mut().filter(|seats| seats.free == 0 && scenario.run.budget != Budget::None) {
            seats.taken = seats.taken.saturating_sub(1);
        }
        FaultBudget {
            groups,
            controller_limit: controllers.len().saturating_sub(1) / 2,
            broker_limit: usize::try_from(broker_limit).unwrap_or(usize::MAX),
            wipes: scenario.topics.iter().all(|topic| topic.replication_factor > 1),
            unlimited: scenario.run.budget == Budget::None,
            brokers,
            controllers,
            holds: Vec::new(),
        }
    }

    pub(crate) fn is_unlimited(&self) -> bool {
        self.unlimited
    }

    /// Also true for a broker in combined mode.
    pub fn is_controller(&self, node: NodeId) -> bool {
        self.controllers.contains(&node)
    }

    /// Whether the fault fits into the budget, and its nodes are not away already.
    pub fn allows(&self, fault: &Hold) -> bool {
        let together: Vec<&Hold> = self.holds.iter().filter(|hold| hold.overlaps(fault)).collect();
        let already = |node| together.iter().any(|hold| hold.away.nodes.contains(node));
        if fault.away.nodes.iter().any(already) {
            return false;
        }
        if self.unlimited {
            return true;
        }
        // Faults that overlap this one may not overlap each other. Counting all of them is safe.
        let mut nodes = fault.away.nodes.clone();
        let (mut some_brokers, mut some_controllers) = (fault.away.some_brokers, fault.away.some_controllers);
        for hold in together {
            nodes.extend(&hold.away.nodes);
            some_brokers += hold.away.some_brokers;
            some_controllers += hold.away.some_controllers;
        }
        if self.brokers == self.controllers {
            // In combined mode, any broker may be the active controller.
            some_brokers += some_controllers;
            some_controllers = some_brokers;
        }
        let count = |of: &BTreeSet<NodeId>, some: u32| {
            nodes.intersection(of).count() + usize::try_from(some).unwrap_or(usize::MAX)
        };
        let takes = |of: &BTreeSet<NodeId>, some: u32| some > 0 || fault.away.nodes.intersection(of).next().is_some();
        let combined = self.brokers == self.controllers;
        let (own_brokers, own_controllers) = (fault.away.some_brokers, fault.away.some_controllers);
        let touches_brokers = takes(&self.brokers, own_brokers) || (combined && own_controllers > 0);
        let touches_controllers = takes(&self.controllers, own_controllers) || (combined && own_brokers > 0);
        (!touches_brokers || count(&self.brokers, some_brokers) <= self.broker_limit)
            && (!touches_controllers || count(&self.controllers, some_controllers) <= self.controller_limit)
    }

    /// Counts a consumer that joins or leaves. Returns false if there is none that can.
    pub(crate) fn take_member(&mut self, action: &Action) -> bool {
        let (Action::JoinGroup(change) | Action::LeaveGroup(change)) = action else { return true };
        let Some(Seats { taken, free }) = self.groups.get_mut(&change.group) else { return false };
        let (from, to) = if matches!(action, Action::JoinGroup(_)) { (free, taken) } else { (taken, free) };
        let Some(left) = from.checked_sub(1) else { return false };
        (*from, *to) = (left, *to + 1);
        true
    }

    /// Adds a fault, even if it exceeds the budget.
    pub fn take(&mut self, fault: Hold) {
        self.holds.push(fault);
    }
}
