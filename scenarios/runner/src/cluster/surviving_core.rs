//! With `heal = "core"`, only a random core of nodes runs after the faults: enough of them to serve every partition.

use super::Cluster;
use broker_types::{NodeId, TopicIdPartition};
use rand_core::Rng;
use std::collections::BTreeSet;

/// Draws the nodes that run after the faults. At most `spare` brokers stay down. The core has a majority of the voters and, for
/// each partition, a replica that stays in the ISR.
#[must_use]
pub fn draw(cluster: &Cluster, spare: usize) -> BTreeSet<NodeId> {
    let mut rng = cluster.world.entropy("heal/core");
    let mut order: Vec<NodeId> = cluster.hosts.keys().copied().collect();
    for last in (1..order.len()).rev() {
        let chosen = (u128::from(rng.next_u64()) * (last as u128 + 1)) >> 64;
        order.swap(last, usize::try_from(chosen).unwrap_or(last));
    }
    // The core needs one node of each of these groups.
    let needed: Vec<Vec<NodeId>> = cluster.shared.view(|view| {
        let data = view.partitions.iter().filter(|(id, _)| **id != TopicIdPartition::METADATA);
        // The controller will remove a broker that is down or has just restarted from the ISR, unless it is the last member.
        let stays = |node: &NodeId| {
            view.settled.contains(node)
                && view.unfenced.get(node).copied().unwrap_or(false)
                && cluster.world.is_up(cluster.hosts[node])
        };
        // Any member that stays is enough. If none does, any member may become the last one, so all are needed.
        let needed = |isr: &[NodeId], eligible: &[NodeId]| match isr.iter().copied().filter(stays).collect::<Vec<_>>() {
            none if none.is_empty() => isr.iter().chain(eligible).map(|member| vec![*member]).collect(),
            some => vec![some],
        };
        data.flat_map(|(_, state)| needed(&state.isr, &state.eligible)).collect()
    });
    let mut core: BTreeSet<NodeId> = order.iter().copied().collect();
    let mut brokers = spare;
    for node in order {
        let is_broker = !scenarios_file::is_controller_id(node);
        if is_broker && brokers == 0 {
            continue;
        }
        core.remove(&node);
        let voters = cluster.voters.iter().filter(|voter| core.contains(voter)).count();
        let serves = |group: &Vec<NodeId>| group.iter().any(|member| core.contains(member));
        if voters * 2 > cluster.voters.len() && needed.iter().all(serves) {
            brokers -= usize::from(is_broker);
        } else {
            core.insert(node);
        }
    }
    core
}
