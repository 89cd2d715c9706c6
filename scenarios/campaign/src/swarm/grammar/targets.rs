//! Nodes, partitions, groups and requests that a scenario has, for faults to hit.

use crate::swarm::random::Dice;
use broker_types::{CoordinatorKind, TopicPartition};
use scenarios_file::{GroupProtocol, Scenario, Target, Workload};

/// Often the first one, so that several faults meet in the same log.
pub(crate) fn partition(scenario: &Scenario, dice: &mut Dice) -> Option<TopicPartition> {
    let all = scenario.topics.iter().flat_map(|topic| (0..topic.partitions).map(|index| (&topic.name[..], index)));
    let candidates = dice.of([1, usize::MAX]);
    let (topic, index) = dice.pick(all.take(candidates))?;
    Some(TopicPartition::new(topic, index.try_into().ok()?))
}

/// The partition that has the state of a group or of a transactional id.
pub(crate) fn coordinators_partition(scenario: &Scenario, dice: &mut Dice) -> Option<TopicPartition> {
    let groups = scenario.memberships().map(|(_, members)| (CoordinatorKind::Group, members.group));
    let ids = scenario.workloads.iter().filter_map(Workload::transactional);
    let (kind, name) =
        dice.pick(groups.chain(ids.map(|clients| (CoordinatorKind::Transaction, format!("{}-1", clients.id)))))?;
    let configured = scenario.cluster.config.get("transaction.state.log.num.partitions");
    let partitions = match kind {
        CoordinatorKind::Group => scenario.cluster.offsets_partitions().try_into().ok()?,
        _ => configured.map_or(Some(3), |count| count.to_string().parse().ok())?,
    };
    Some(TopicPartition::new(kind.topic(), broker_core::coordinator::partition_of(&name, partitions)))
}

pub(crate) fn group(scenario: &Scenario, dice: &mut Dice) -> Option<String> {
    dice.pick(scenario.memberships()).map(|(_, members)| members.group)
}

pub(crate) fn transaction_coordinator(scenario: &Scenario, dice: &mut Dice) -> Option<Target> {
    let clients = dice.pick(scenario.workloads.iter().filter_map(Workload::transactional))?;
    Some(Target::TransactionCoordinator(format!("{}-1", clients.id)))
}

pub(crate) fn node(scenario: &Scenario, dice: &mut Dice) -> Target {
    let target = match dice.between(1, 20) {
        1..=4 => partition(scenario, dice).map(Target::Leader),
        5..=6 => partition(scenario, dice).map(|partition| Target::Follower(partition, 1)),
        7..=8 => group(scenario, dice).map(Target::GroupCoordinator),
        9..=10 => transaction_coordinator(scenario, dice),
        11..=13 => Some(Target::ActiveController),
        14 => Some(dice.of([&Target::AnyController, &Target::Controller(1)]).clone()),
        15..=16 => Some(Target::AnyNode),
        17 => dice.pick(&scenario.cluster.racks).cloned().map(Target::Rack),
        18 => partition(scenario, dice).map(Target::Isr),
        19 => Some(Target::All),
        _ => None,
    };
    target.unwrap_or(Target::AnyBroker)
}

/// The other end of a link or a cut.
pub(crate) fn side(scenario: &Scenario, dice: &mut Dice) -> Target {
    match dice.between(1, 4) {
        1 => Target::Rest,
        2 => Target::Clients,
        _ => node(scenario, dice),
    }
}

/// An API that this scenario is likely to use, and a node that receives it.
pub(crate) fn request(scenario: &Scenario, dice: &mut Dice) -> Option<(&'static str, Target)> {
    let leader = partition(scenario, dice).map(Target::Leader);
    let members = dice.pick(scenario.memberships()).map(|(_, members)| members);
    let of_groups: &[&str] = match members.as_ref().map(|members| members.protocol) {
        Some(GroupProtocol::Consumer) => &["ConsumerGroupHeartbeat", "ConsumerGroupHeartbeat", "OffsetCommit"],
        Some(GroupProtocol::Streams) => &["StreamsGroupHeartbeat", "StreamsGroupHeartbeat", "OffsetCommit"],
        Some(GroupProtocol::Share) => &["ShareGroupHeartbeat"],
        _ => &["JoinGroup", "SyncGroup", "Heartbeat", "OffsetCommit", "OffsetFetch"],
    };
    let coordinator = transaction_coordinator(scenario, dice);
    let any_broker = coordinator.is_some().then_some(Target::All);
    let families: [(&[&str], Option<Target>); 7] = [
        (&["Produce", "Produce", "Fetch"], leader),
        (&["Produce", "Fetch", "Metadata", "FindCoordinator", "Vote", "BeginQuorumEpoch"], Some(Target::All)),
        (
            &["AlterPartition", "AlterPartition", "BrokerHeartbeat", "BrokerRegistration", "Fetch"],
            Some(Target::ActiveController),
        ),
        (of_groups, members.map(|members| Target::GroupCoordinator(members.group))),
        (&["EndTxn", "EndTxn", "AddPartitionsToTxn", "InitProducerId"], coordinator),
        (&["WriteTxnMarkers", "TxnOffsetCommit"], any_broker.clone()),
        (&["Produce", "EndTxn"], any_broker),
    ];
    let (apis, receiver) = dice.pick(families.into_iter().filter_map(|(apis, node)| Some((apis, node?))))?;
    Some((dice.pick(apis)?, receiver))
}
