//! Faults that never end, as in the liveness mode of TigerBeetle's VOPR.
//!
//! With `heal = "core"`, some nodes stay down for good after the faults. The other nodes must elect a controller, fence
//! the missing brokers, take over their partitions and coordinators, and serve all clients.

use crate::swarm::random::Dice;
use crate::swarm::safety::DESTROY_DISKS;
use reports::FaultKind as K;
use scenarios_file::{Action, Heal, Scenario};

/// The share of suitable scenarios in which nodes stay down, in percent.
const CHANCE: u64 = 30;

/// Steps after which a node of the core can lack what the cluster needs from it.
const NEED_ALL_NODES: [K; 3] = [K::Reconfigure, K::LimitFiles, K::AddBroker];

pub(crate) fn add(scenario: &mut Scenario, dice: &mut Dice) {
    let needs_all_nodes =
        |action: Action| DESTROY_DISKS.contains(&action.kind()) || NEED_ALL_NODES.contains(&action.kind());
    let has_spare_node = scenario.cluster.brokers > 1 || scenario.cluster.controller_ids().count() > 2;
    if !dice.percent(CHANCE)
        || !has_spare_node
        || scenario.cluster.has_store()
        || scenario.actions().any(needs_all_nodes)
    {
        return;
    }

    // Operations that wait for a particular node, such as a reassignment, are not supported with a core.
    scenario.run.heal = Heal::Core;
    if scenarios_file::check_supported(crate::swarm::NAME, "", scenario).is_err() {
        scenario.run.heal = Heal::All;
    }
}
