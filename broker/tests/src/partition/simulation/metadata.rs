//! The real controller, and the metadata that reaches each broker late.

use super::*;
use crate::controller::bench::Bench;
use broker_core::controller::{
    AlterOnePartition, AlterPartition, ControllerRequest, ControllerResponse, ElectionType, Reassignment,
};
use broker_core::metadata::PartitionRegistration;
use broker_types::{TopicId, TopicPartition};
use broker_wire::records::metadata::{ConfigResource, LeaderRecoveryState};

const TOPIC: &str = "orders";

/// What a broker reads from one committed state of the metadata.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Version {
    pub(super) partition: PartitionRegistration,
    pub(super) live: BTreeMap<BrokerId, BrokerEpoch>,
    pub(super) min_isr: u32,
}

pub(super) struct Metadata {
    bench: Bench,
    topic: TopicId,
    min_isr: u32,
    /// Oldest first.
    pub(super) versions: Vec<Version>,
    /// The partition epochs that a higher minimum has ended, if proposals for them are still to be accepted.
    pub(super) revived_epochs: Option<BTreeSet<PartitionEpoch>>,
}

impl Metadata {
    pub(super) fn new(min_isr: u32, has_eligible_leaders: bool) -> Self {
        let mut bench = Bench::new(1, 0);
        bench.set_eligible_leaders(has_eligible_leaders.into()).unwrap();
        (0..3).for_each(|id| bench.bring_up(id));
        let topic = bench.topic(TOPIC, &[&[0, 1, 2]]);
        let mut metadata = Metadata { bench, topic, min_isr, versions: Vec::new(), revived_epochs: None };
        metadata.set_minimum(min_isr);
        metadata
    }

    pub(super) fn latest(&self) -> &PartitionRegistration {
        &self.versions.last().unwrap().partition
    }

    pub(super) fn broker_epoch(&self, id: BrokerId) -> BrokerEpoch {
        self.bench.epochs[&id]
    }

    fn publish(&mut self) {
        let live = self.bench.image().brokers().values().filter(|broker| broker.is_active());
        let live = live.map(|broker| (broker.broker, broker.epoch)).collect();
        let version = Version { partition: self.bench.partition(self.topic, 0), live, min_isr: self.min_isr };
        if self.versions.last() != Some(&version) {
            self.versions.push(version);
        }
    }

    pub(super) fn set_minimum(&mut self, min_isr: u32) {
        let (before, is_higher) = (self.bench.partition(self.topic, 0).partition_epoch, min_isr > self.min_isr);
        self.bench.set(ConfigResource::topic(&TOPIC.into()), "min.insync.replicas", &min_isr.to_string()).unwrap();
        self.min_isr = min_isr;
        self.publish();
        if is_higher
            && self.latest().partition_epoch != before
            && let Some(revived) = &mut self.revived_epochs
        {
            revived.insert(before);
        }
    }

    /// Makes a replica the preferred one, and elects it if it can lead.
    pub(super) fn prefer(&mut self, id: BrokerId) {
        let mut replicas = self.latest().replicas.clone();
        replicas.sort_by_key(|replica| *replica != id);
        let partitions = vec![Reassignment { partition: TopicPartition::new(TOPIC, 0), replicas: Some(replicas) }];
        for request in [
            ControllerRequest::AlterPartitionReassignments { partitions, may_change_factor: false },
            ControllerRequest::ElectLeaders { election: ElectionType::Preferred, partitions: None },
        ] {
            self.bench.ask(request).unwrap();
            self.publish();
        }
    }

    pub(super) fn set_fenced(&mut self, id: BrokerId, is_fenced: bool) {
        self.bench.beat(id.0, |heartbeat| heartbeat.want_fence = is_fenced).unwrap();
        self.publish();
    }

    /// The session of a crashed process ends, and its successor registers.
    pub(super) fn register_again(&mut self, id: BrokerId) {
        self.bench.let_expire(id.0);
        self.publish();
        self.bench.register(id.0).unwrap();
        self.publish();
        self.set_fenced(id, false);
    }

    pub(super) fn alter_partition(
        &mut self,
        broker: BrokerId,
        isr: Vec<(BrokerId, Option<BrokerEpoch>)>,
        leader_epoch: LeaderEpoch,
        mut partition_epoch: PartitionEpoch,
    ) -> Result<CommittedIsr, ErrorCode> {
        while self.revived_epochs.as_ref().is_some_and(|revived| revived.contains(&partition_epoch)) {
            partition_epoch = partition_epoch.next();
        }
        let broker_epoch = isr.iter().find(|(member, _)| *member == broker).and_then(|(_, epoch)| *epoch).unwrap();
        let (partition, recovery) =
            (TopicIdPartition { topic: self.topic, partition: 0 }, LeaderRecoveryState::Recovered);
        let partitions = vec![AlterOnePartition { partition, leader_epoch, partition_epoch, isr, recovery }];
        let response =
            self.bench.ask(ControllerRequest::AlterPartition(AlterPartition { broker, broker_epoch, partitions }));
        self.publish();

        let ControllerResponse::AlterPartition(mut results) = response.map_err(|refusal| refusal.error)? else {
            panic!("the response is for another request");
        };
        results.remove(0).1.map(|now| CommittedIsr {
            leader: now.leader,
            leader_epoch: now.leader_epoch,
            partition_epoch: now.partition_epoch,
            isr: now.isr.into(),
        })
    }
}

impl World {
    pub(super) fn read_metadata(&mut self, node: usize) {
        let latest = self.metadata.versions.len();
        let state = &mut self.nodes[node];
        if !state.up || state.seen >= latest || self.now < state.without_metadata_until {
            return;
        }

        // A broker may apply several changes as one.
        state.seen = if self.chance.percent(30) { latest } else { state.seen + 1 };
        let Version { partition, live, min_isr } = &self.metadata.versions[state.seen - 1];
        let metadata = PartitionMetadata {
            leader: partition.leader,
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            isr: partition.isr.clone().into(),
            replicas: partition.replicas.clone().into(),
            eligible: live.iter().map(|(id, epoch)| (*id, *epoch)).collect(),
            local_broker_epoch: state.broker_epoch,
            topic: TopicConfig { min_insync_replicas: *min_isr, ..self.topic },
        };
        self.step(node, Input::Metadata(Box::new(metadata)));
    }
}
