//! Finds the nodes that a target means at this moment.

use super::Faults;
use crate::cluster::PartitionView;
use crate::node_names::node_name;
use broker_types::{CoordinatorKind, NodeId, TopicPartition};
use rand_core::Rng;
use scenarios_file::{FIRST_CONTROLLER_ID, Partition, Target, Targets, broker_id, is_controller_id};
use sim::{HostId, NetworkFault};

impl Faults<'_> {
    pub(super) fn host(&self, node: NodeId) -> HostId {
        self.cluster.hosts[&node]
    }

    /// The nodes in order, without duplicates. Empty if nothing plays the role.
    pub(super) fn resolve(&mut self, target: &Target) -> Vec<NodeId> {
        let hosts = &self.cluster.hosts;
        let existing = |node: NodeId| hosts.contains_key(&node).then_some(node);
        let of = |partition: &TopicPartition, pick: &dyn Fn(&PartitionView) -> Vec<NodeId>| {
            self.cluster.shared.view(|view| {
                view.partition(partition.topic.as_str(), partition.partition).map(pick).unwrap_or_default()
            })
        };
        let mut nodes: Vec<NodeId> = match target {
            Target::Broker(number) => existing(broker_id(*number)).into_iter().collect(),
            Target::Controller(number) => {
                let separate = NodeId(FIRST_CONTROLLER_ID - 1 + i32::try_from(*number).unwrap_or(0));
                existing(separate).or_else(|| existing(broker_id(*number))).into_iter().collect()
            }
            Target::Leader(partition) => of(partition, &|state| state.leader.into_iter().collect()),
            Target::Follower(partition, number) => of(partition, &|state| {
                let followers = state.replicas.iter().filter(|id| Some(**id) != state.leader);
                followers.skip(number.saturating_sub(1) as usize).take(1).copied().collect()
            }),
            Target::Isr(partition) => of(partition, &|state| state.isr.clone()),
            Target::Replicas(partition) => of(partition, &|state| state.replicas.clone()),
            Target::ActiveController => {
                self.cluster.shared.view(|view| view.controller.map(|(_, node)| node)).into_iter().collect()
            }
            Target::Rack(rack) => {
                let is_in_rack = |node: &NodeId| self.cluster.racks.get(node).is_some_and(|own| own == rack);
                hosts.keys().copied().filter(is_in_rack).collect()
            }
            Target::AnyBroker => self.draw_node(&|node| !is_controller_id(node)),
            Target::AnyController => self.draw_node(&is_controller_id),
            Target::AnyNode => self.draw_node(&|_| true),
            Target::All => hosts.keys().copied().collect(),
            Target::GroupCoordinator(group) => {
                self.cluster.shared.view(|view| view.coordinator(CoordinatorKind::Group, group)).into_iter().collect()
            }
            Target::TransactionCoordinator(id) => {
                let kind = CoordinatorKind::Transaction;
                self.cluster.shared.view(|view| view.coordinator(kind, id)).into_iter().collect()
            }
            Target::EventNode => self.event_node.into_iter().collect(),
            Target::Rest | Target::Clients | Target::Service(_) => Vec::new(),
        };
        nodes.sort();
        nodes
    }

    fn draw_node(&mut self, is_candidate: &dyn Fn(NodeId) -> bool) -> Vec<NodeId> {
        let pool: Vec<NodeId> = self.cluster.hosts.keys().copied().filter(|id| is_candidate(*id)).collect();
        if pool.is_empty() {
            return pool;
        }
        vec![pool[self.chance.next_u64() as usize % pool.len()]]
    }

    /// Distinct brokers, in order. `any broker` draws one that the list does not have otherwise.
    pub(super) fn resolve_replicas(&mut self, targets: &[Target]) -> Vec<NodeId> {
        let named: Vec<Option<Vec<NodeId>>> =
            targets.iter().map(|target| (*target != Target::AnyBroker).then(|| self.resolve(target))).collect();
        let mut replicas: Vec<NodeId> = Vec::new();
        for nodes in &named {
            let is_free =
                |node| !replicas.contains(&node) && !named.iter().flatten().flatten().any(|other| *other == node);
            let nodes =
                nodes.clone().unwrap_or_else(|| self.draw_node(&|node| !is_controller_id(node) && is_free(node)));
            replicas.extend(nodes.into_iter().filter(|node| !replicas.contains(node)).collect::<Vec<_>>());
        }
        replicas
    }

    /// The nodes of a rolling restart. `any broker` means every broker.
    pub(super) fn resolve_in_turn(&mut self, targets: &Targets) -> Vec<NodeId> {
        let hosts = &self.cluster.hosts;
        let mut nodes = Vec::new();
        for target in &targets.0 {
            let more: Vec<NodeId> = match target {
                Target::AnyBroker => hosts.keys().copied().filter(|node| !is_controller_id(*node)).collect(),
                Target::AnyController => hosts.keys().copied().filter(|node| is_controller_id(*node)).collect(),
                Target::AnyNode => hosts.keys().copied().collect(),
                target => self.resolve(target),
            };
            nodes.extend(more);
        }
        nodes.dedup();
        nodes
    }

    /// One end of a link, or one side of a partition.
    pub(super) fn resolve_side(&mut self, target: &Target) -> Vec<HostId> {
        match target {
            Target::Clients => self.clients.clone(),
            target => {
                let nodes = self.resolve(target);
                [self.hosts_of(target, &nodes), self.clients_in(target)].concat()
            }
        }
    }

    /// The hosts of a service, or else those of the target's nodes.
    pub(super) fn hosts_of(&self, target: &Target, nodes: &[NodeId]) -> Vec<HostId> {
        let Target::Service(name) = target else { return nodes.iter().map(|node| self.host(*node)).collect() };
        self.cluster
            .shared
            .mailbox(|mailbox| mailbox.instances.iter().filter(|one| one.is_called(name)).map(|one| one.host).collect())
    }

    /// The fault of the simulated network, and its description for the report.
    pub(super) fn resolve_partition(&mut self, partition: &Partition) -> (NetworkFault, String) {
        match partition {
            Partition::Groups(partition) => {
                let mut sides: Vec<Vec<HostId>> = Vec::new();
                let mut named: Vec<HostId> = Vec::new();
                for group in &partition.groups {
                    let mut side = Vec::new();
                    for target in group.iter().filter(|target| **target != Target::Rest) {
                        let is_client = *target == Target::Clients;
                        let hosts = self.resolve_side(target);
                        side.extend(hosts.into_iter().filter(|host| is_client || !named.contains(host)));
                    }
                    named.extend(side.iter().copied());
                    sides.push(side);
                }
                if let Some(at) = partition.groups.iter().position(|group| group.contains(&Target::Rest)) {
                    // The clients in racks take a side only if the partition is between racks.
                    let splits_racks =
                        partition.groups.iter().flatten().any(|target| matches!(target, Target::Rack(_)));
                    let clients = if splits_racks { self.clients_in_racks() } else { Vec::new() };
                    let rest = self.cluster.hosts.values().copied().chain(clients).filter(|host| !named.contains(host));
                    sides[at].extend(rest);
                }
                let sides_by_name: Vec<String> = sides.iter().map(|side| self.names(side)).collect();
                (NetworkFault::Partition { groups: sides }, sides_by_name.join(" | "))
            }
            Partition::OneWay(partition) => {
                let from = self.resolve_sides(&partition.from);
                let mut to = self.resolve_sides(&partition.to);
                if partition.to.0.contains(&Target::Rest) {
                    to.extend(self.cluster.hosts.values().copied().filter(|host| !from.contains(host)));
                }
                let description = format!("{} ⇥ {}", self.names(&from), self.names(&to));
                (NetworkFault::OneWay { from, to }, description)
            }
            Partition::Bridge(partition) => {
                let middle = self.resolve(&partition.bridge);
                let (mut left, mut right) = (Vec::new(), Vec::new());
                for controllers in [false, true] {
                    let others = self
                        .cluster
                        .hosts
                        .iter()
                        .filter(|(node, _)| !middle.contains(node) && is_controller_id(**node) == controllers);
                    for (turn, (_, host)) in others.enumerate() {
                        if turn % 2 == 0 { left.push(*host) } else { right.push(*host) }
                    }
                }
                let bridge: Vec<HostId> = middle.into_iter().map(|node| self.host(node)).collect();
                let description =
                    format!("{} | {} bridged by {}", self.names(&left), self.names(&right), self.names(&bridge));
                (NetworkFault::Bridge { left, bridge, right }, description)
            }
        }
    }

    fn resolve_sides(&mut self, targets: &Targets) -> Vec<HostId> {
        if targets.0.contains(&Target::Clients) {
            return self.clients.clone();
        }
        let mut hosts: Vec<HostId> = targets.0.iter().flat_map(|target| self.resolve_side(target)).collect();
        hosts.dedup();
        hosts
    }

    fn names(&self, hosts: &[HostId]) -> String {
        // Some hosts of clients wait for a step that starts them, and may never be used.
        let has_all_clients = self.clients.len() > 1 && self.clients.iter().all(|client| hosts.contains(client));
        let named = hosts.iter().filter(|host| !has_all_clients || !self.clients.contains(host));
        let names =
            named.map(|host| self.cluster.node_of(*host).map_or_else(|| self.cluster.world.name(*host), node_name));
        Vec::from_iter(names.chain(has_all_clients.then(|| "clients".to_owned()))).join(" ")
    }
}

/// `leader(orders-0) = broker-2`, or just `broker-2` if the target is a name.
pub(super) fn describe(target: &Target, nodes: &[NodeId]) -> String {
    if let Target::Service(name) = target {
        return name.clone();
    }
    let names: Vec<String> = nodes.iter().map(|node| node_name(*node)).collect();
    let (target, names) = (target.to_string(), names.join(", "));
    match (target == names, names.is_empty()) {
        (true, _) => target,
        (false, true) => format!("{target} = no node"),
        (false, false) => format!("{target} = {names}"),
    }
}
