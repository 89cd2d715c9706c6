//! The real controller, with a driver that commits each of its batches at once.

use crate::bounds::{BROKERS, Bounds};
use crate::table::Node;
use broker_core::controller::{
    AlterConfigs, AlterOnePartition, AlterPartition, BrokerHeartbeat, CommittedBatch, ConfigOp, Controller,
    ControllerConfig, ControllerRequest, ControllerResponse, ElectionType, Input, NewTopic, Output, Reassignment,
    Refusal, RegisterBroker, RequestId,
};
use broker_core::metadata::{FEATURES, Feature, MetadataImage, PartitionRegistration};
use broker_core::partition::CommittedIsr;
use broker_types::{
    BrokerEpoch, BrokerId, ErrorCode, LeaderEpoch, MonoTime, NodeId, Offset, PartitionEpoch, TopicIdPartition,
    TopicPartition, Uuid,
};
use broker_wire::records::metadata::{ConfigResource, Endpoint, LeaderRecoveryState, SupportedFeature};
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;
use std::collections::VecDeque;
use std::hash::Hash;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

const CLUSTER: &str = "cluster";
const TOPIC: &str = "orders";
const QUORUM_EPOCH: LeaderEpoch = LeaderEpoch(1);

/// What a broker reads from one committed state of the metadata.
#[derive(PartialEq, Eq, Hash, Debug)]
pub(crate) struct Version {
    pub(crate) partition: Arc<PartitionRegistration>,
    /// The unfenced brokers.
    pub(crate) live: Box<[(BrokerId, BrokerEpoch)]>,
    pub(crate) min_isr: u8,
}

impl Version {
    pub(crate) fn is_live(&self, broker: BrokerId) -> bool {
        self.live.iter().any(|(id, _)| *id == broker)
    }
}

/// A leader's AlterPartition request.
#[derive(PartialEq, Eq, Hash, Debug)]
pub(crate) struct Proposal {
    pub(crate) broker: BrokerId,
    pub(crate) broker_epoch: BrokerEpoch,
    pub(crate) isr: Box<[(BrokerId, Option<BrokerEpoch>)]>,
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) partition_epoch: PartitionEpoch,
}

/// The controller's answer to a [`Proposal`].
pub(crate) type Answer = Rc<Result<CommittedIsr, ErrorCode>>;

#[derive(PartialEq, Eq, Hash, Debug)]
pub(crate) enum ControllerEvent {
    Propose(Rc<Proposal>),
    Fence(BrokerId),
    Unfence(BrokerId),
    /// A new process of the broker registers without proof of a clean shutdown, and is unfenced.
    Register(BrokerId),
    Elect(BrokerId),
    SetMinimum(u8),
}

#[derive(Clone)]
pub(crate) struct ControllerNode {
    controller: Controller,
    image: MetadataImage,
    min_isr: u8,
    /// All versions since the start, oldest first, because brokers read them late.
    pub(crate) versions: Vec<Rc<Version>>,
}

impl ControllerNode {
    /// An active controller with three unfenced brokers and one partition.
    pub(crate) fn new(bounds: &Bounds) -> Self {
        let mut config = ControllerConfig::new(NodeId(100), CLUSTER);
        // The clock stands still. A heartbeat asks for each fencing, and no session delays a new process.
        config.session_timeout = Duration::ZERO;
        let controller = Controller::new(config, ChaCha8Rng::seed_from_u64(0));
        let mut node = ControllerNode { controller, image: MetadataImage::new(), min_isr: 1, versions: Vec::new() };
        node.drive(Input::BecameLeader { epoch: QUORUM_EPOCH, next_offset: Offset::ZERO, image: Box::default() });

        BROKERS.into_iter().for_each(|broker| node.register(broker));
        let topic = NewTopic {
            name: TOPIC.into(),
            partitions: None,
            replication_factor: None,
            assignments: vec![(0, BROKERS.to_vec())],
            configs: Vec::new(),
        };
        node.require(ControllerRequest::CreateTopics { topics: vec![topic], validate_only: false });
        node.set_minimum(bounds.min_isr);
        if bounds.starts_shrunk {
            node.set_fenced(BROKERS[2], true);
            node.set_fenced(BROKERS[2], false);
        }
        node.publish();
        node
    }

    pub(crate) fn latest(&self) -> &Rc<Version> {
        self.versions.last().expect("the first version is published at the start")
    }

    pub(crate) fn broker_epoch(&self, broker: BrokerId) -> BrokerEpoch {
        self.image.broker(broker).expect("all brokers register at the start").epoch
    }

    fn partition(&self) -> (TopicIdPartition, &Arc<PartitionRegistration>) {
        self.image.partitions().next().expect("the topic is created at the start")
    }

    fn publish(&mut self) {
        let live = self.image.brokers().values().filter(|registration| registration.is_active());
        let live = live.map(|registration| (registration.broker, registration.epoch)).collect();
        let version = Rc::new(Version { partition: self.partition().1.clone(), live, min_isr: self.min_isr });
        if self.versions.last() != Some(&version) {
            self.versions.push(version);
        }
    }

    /// Steps the controller and commits its batches. Returns the response if the input was a request.
    fn drive(&mut self, input: Input) -> Option<Result<ControllerResponse, Refusal>> {
        let mut inputs = VecDeque::from([input]);
        let mut reply = None;
        while let Some(input) = inputs.pop_front() {
            if let Input::Committed(batch) = &input {
                self.image = self.controller.after(batch).expect("this controller wrote the batch").0.clone();
            }
            let mut out = Vec::new();
            self.controller.step(MonoTime::default(), input, &mut out);
            for output in out {
                match output {
                    Output::Propose { epoch, base, records } => {
                        let last = base + (records.len() as i64 - 1);
                        let batch = CommittedBatch { base, last, epoch, records, transaction: None };
                        inputs.push_back(Input::Committed(batch));
                    }
                    Output::Reply { response, .. } => reply = Some(response),
                    Output::Resign { epoch } => panic!("the controller resigned in epoch {epoch}"),
                    Output::Observe(_) => {}
                }
            }
        }
        self.controller.check_invariants();
        reply
    }

    fn ask(&mut self, request: ControllerRequest) -> Result<ControllerResponse, Refusal> {
        self.drive(Input::Request { id: RequestId(0), request }).expect("a committed request is answered")
    }

    fn require(&mut self, request: ControllerRequest) {
        self.ask(request).expect("the controller accepts a valid request");
    }

    fn register(&mut self, broker: BrokerId) {
        let supported = |&Feature { name, min, max }| SupportedFeature { name: name.into(), min, max };
        let endpoint = Endpoint { name: "PLAINTEXT".into(), host: "host".into(), port: 9092, security_protocol: 0 };
        self.require(ControllerRequest::RegisterBroker(RegisterBroker {
            broker,
            cluster_id: CLUSTER.into(),
            // The end of the metadata log differs for each registration.
            incarnation: Uuid(1000 + self.image.end().offset.0 as u128),
            endpoints: vec![endpoint],
            features: FEATURES.iter().map(supported).collect(),
            rack: None,
            log_dirs: vec![Uuid(500 + broker.0 as u128)],
            previous_epoch: None,
        }));
        self.set_fenced(broker, false);
    }

    fn set_fenced(&mut self, broker: BrokerId, want_fence: bool) {
        self.require(ControllerRequest::BrokerHeartbeat(BrokerHeartbeat {
            broker,
            broker_epoch: self.broker_epoch(broker),
            metadata_offset: self.image.last_offset(),
            want_fence,
            want_shutdown: false,
        }));
    }

    fn set_minimum(&mut self, min_isr: u8) {
        let resource = ConfigResource::topic(&TOPIC.into());
        let changes = vec![("min.insync.replicas".into(), ConfigOp::Set(min_isr.to_string().into()))];
        let resources = vec![AlterConfigs { resource, changes, resets_others: false }];
        let response = self.ask(ControllerRequest::IncrementalAlterConfigs { resources, validate_only: false });
        assert!(
            matches!(&response, Ok(ControllerResponse::IncrementalAlterConfigs(results)) if results[0].1.is_ok()),
            "the controller refused the minimum {min_isr}: {response:?}"
        );
        self.min_isr = min_isr;
    }

    fn elect(&mut self, broker: BrokerId) {
        let mut replicas = self.partition().1.replicas.clone();
        replicas.sort_by_key(|replica| *replica != broker);
        let partitions = vec![Reassignment { partition: TopicPartition::new(TOPIC, 0), replicas: Some(replicas) }];
        self.require(ControllerRequest::AlterPartitionReassignments { partitions, may_change_factor: false });
        self.require(ControllerRequest::ElectLeaders { election: ElectionType::Preferred, partitions: None });
        assert_eq!(self.partition().1.leader, Some(broker), "a member of the ISR was not elected");
    }

    fn alter_partition(&mut self, proposal: &Proposal) -> Result<CommittedIsr, ErrorCode> {
        let Proposal { broker, broker_epoch, leader_epoch, partition_epoch, .. } = *proposal;
        let partitions = vec![AlterOnePartition {
            partition: self.partition().0,
            leader_epoch,
            partition_epoch,
            isr: proposal.isr.to_vec(),
            recovery: LeaderRecoveryState::Recovered,
        }];
        let response = self.ask(ControllerRequest::AlterPartition(AlterPartition { broker, broker_epoch, partitions }));
        let ControllerResponse::AlterPartition(mut results) = response.map_err(|refusal| refusal.error)? else {
            panic!("the response is for another request");
        };
        results.remove(0).1.map(|altered| CommittedIsr {
            leader: altered.leader,
            leader_epoch: altered.leader_epoch,
            partition_epoch: altered.partition_epoch,
            isr: altered.isr.into(),
        })
    }
}

impl Node for ControllerNode {
    type Event = ControllerEvent;
    type Reply = Option<Answer>;

    fn step(&mut self, event: &ControllerEvent) -> Option<Answer> {
        let mut answer = None;
        match event {
            ControllerEvent::Propose(proposal) => answer = Some(Rc::new(self.alter_partition(proposal))),
            ControllerEvent::Fence(broker) => self.set_fenced(*broker, true),
            ControllerEvent::Unfence(broker) => self.set_fenced(*broker, false),
            ControllerEvent::Register(broker) => self.register(*broker),
            ControllerEvent::Elect(broker) => self.elect(*broker),
            ControllerEvent::SetMinimum(min_isr) => self.set_minimum(*min_isr),
        }
        self.publish();
        answer
    }

    /// The end of the metadata log belongs to the key, because it becomes the next broker epoch.
    fn key(&self) -> impl Hash {
        (&self.versions, self.image.end())
    }
}
