//! Several controllers that share one log, and checks of each committed batch.

use broker_core::controller::*;
use broker_core::coordinator::Replay;
use broker_core::metadata::{
    FEATURES, Feature, MetadataImage, PartitionRegistration, TopicConfigs, UNCLEAN_LEADER_ELECTION,
};
use broker_types::{
    BrokerEpoch, BrokerId, ErrorCode, LeaderEpoch, MonoTime, NodeId, Observation, Offset, PartitionEpoch, TopicId,
    TopicIdPartition, Uuid,
};
use broker_wire::records::metadata::{ConfigResource, Endpoint, LeaderRecoveryState, MetadataRecord, SupportedFeature};
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// Controllers and one metadata log, to which the elected one appends.
pub(crate) struct Bench {
    pub(crate) now: MonoTime,
    pub(crate) nodes: Vec<Controller>,
    pub(crate) leader: Option<usize>,
    pub(crate) epoch: LeaderEpoch,
    pub(crate) log: Vec<CommittedBatch>,
    /// The committed log, replayed.
    image: MetadataImage,
    /// The number of batches in `log` that are committed.
    pub(crate) committed: usize,
    /// Commit every batch at once.
    pub(crate) auto_commit: bool,
    pub(crate) refuse_appends: bool,
    pub(crate) next_id: u64,
    pub(crate) replies: BTreeMap<RequestId, Result<ControllerResponse, Refusal>>,
    pub(crate) facts: Vec<Observation>,
    pub(crate) epochs: BTreeMap<BrokerId, BrokerEpoch>,
    pub(crate) incarnations: u128,
    /// Unclean elections were requested, so they no longer need to be configured.
    pub(crate) asked_for_unclean: bool,
}

pub(crate) fn broker(id: i32) -> BrokerId {
    NodeId(id)
}

pub(crate) fn brokers(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().map(|id| NodeId(*id)).collect()
}

impl Bench {
    /// Controller 0 of `controllers` leads, and brokers 1 to `brokers` are unfenced.
    pub(crate) fn new(controllers: usize, brokers: i32) -> Self {
        let nodes = (0..controllers).map(|index| {
            let mut config = ControllerConfig::new(NodeId(100 + index as i32), "cluster");
            config.preferred_election_interval = None;
            Controller::new(config, ChaCha8Rng::seed_from_u64(index as u64))
        });
        let mut bench = Bench {
            now: MonoTime::from_millis(1000),
            nodes: nodes.collect(),
            leader: None,
            epoch: LeaderEpoch(0),
            log: Vec::new(),
            image: MetadataImage::new(),
            committed: 0,
            auto_commit: true,
            refuse_appends: false,
            next_id: 0,
            replies: BTreeMap::new(),
            facts: Vec::new(),
            epochs: BTreeMap::new(),
            incarnations: 1000,
            asked_for_unclean: false,
        };
        bench.elect(0);
        (1..=brokers).for_each(|id| bench.bring_up(id));
        bench
    }

    pub(crate) fn end(&self) -> Offset {
        self.log.last().map_or(Offset::ZERO, |batch| batch.last + 1)
    }

    pub(crate) fn append(&mut self, records: Vec<MetadataRecord>) -> Offset {
        let base = self.end();
        let last = base + (records.len().max(1) as i64 - 1);
        self.log.push(CommittedBatch { base, last, epoch: self.epoch, records, transaction: None });
        base
    }

    pub(crate) fn elect(&mut self, node: usize) {
        self.depose();
        self.epoch = self.epoch.next();
        self.leader = Some(node);
        self.append(Vec::new());
        let (epoch, next_offset) = (self.epoch, self.end());
        let image = Box::new(self.image.clone());
        self.step(node, Input::BecameLeader { epoch, next_offset, image });
        self.maybe_commit();
    }

    pub(crate) fn depose(&mut self) {
        if let Some(leader) = self.leader.take() {
            self.step(leader, Input::LostLeadership);
        }
    }

    /// The last `batches` uncommitted batches are lost with the minority that had them.
    pub(crate) fn lose_tail(&mut self, batches: usize) {
        let keep = self.log.len().saturating_sub(batches).max(self.committed);
        self.log.truncate(keep);
    }

    pub(crate) fn step(&mut self, node: usize, input: Input) {
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            let mut out = Vec::new();
            self.nodes[node].step(self.now, input, &mut out);
            for output in out {
                match output {
                    Output::Propose { .. } if self.refuse_appends => inputs.push_back(Input::AppendFailed),
                    Output::Propose { epoch, base, records } => {
                        assert_eq!((self.leader, epoch, base), (Some(node), self.epoch, self.end()));
                        assert!(!records.is_empty());
                        self.append(records);
                    }
                    Output::Reply { id, response } => {
                        let former = self.replies.insert(id, response);
                        assert_eq!(former, None, "{id:?} answered twice");
                    }
                    Output::Resign { epoch } => {
                        assert_eq!((self.leader, epoch), (Some(node), self.epoch));
                        self.leader = None;
                        inputs.push_back(Input::LostLeadership);
                    }
                    Output::Observe(_) => {}
                }
            }
            self.nodes[node].check_invariants();
        }
    }

    pub(crate) fn maybe_commit(&mut self) {
        if self.auto_commit {
            self.commit();
        }
    }

    pub(crate) fn commit(&mut self) {
        while self.committed < self.log.len() {
            let batch = self.log[self.committed].clone();
            self.committed += 1;
            let before = self.image.clone();
            let changes = Replay::replay(&mut self.image, &batch);
            for node in 0..self.nodes.len() {
                if let Some((image, changed)) = self.nodes[node].after(&batch) {
                    assert_eq!(image, &self.image, "the active controller and the replayed log differ");
                    assert_eq!(changed, changes, "the active controller and the replayed log differ");
                }
                self.step(node, Input::Committed(batch.clone()));
            }
            self.facts.extend(changes);
            let config = &*self.nodes[0].config_mut();
            check_transition(&before, &self.image, &batch.records, |topic| {
                self.asked_for_unclean || unclean_enabled(config, &self.image, topic)
            });
        }
    }

    /// Sends a request without waiting for the response.
    pub(crate) fn send(&mut self, request: ControllerRequest) -> RequestId {
        let id = RequestId(self.next_id);
        self.next_id += 1;
        let node = self.leader.unwrap_or(0);
        self.step(node, Input::Request { id, request });
        self.maybe_commit();
        id
    }

    pub(crate) fn ask(&mut self, request: ControllerRequest) -> Result<ControllerResponse, Refusal> {
        let id = self.send(request);
        self.replies.remove(&id).expect("an answer")
    }

    pub(crate) fn pass(&mut self, ms: u64) {
        let until = self.now + Duration::from_millis(ms);
        while let Some(node) = self.leader {
            let Some(at) = self.nodes[node].wakeup().filter(|at| *at <= until) else { break };
            self.now = self.now.max(at);
            self.step(node, Input::Wakeup);
            self.maybe_commit();
            assert!(self.nodes[node].wakeup().is_none_or(|at| at > self.now), "a wakeup must move the next one");
        }
        self.now = until;
    }

    pub(crate) fn registration(&mut self, id: i32, incarnation: u128) -> RegisterBroker {
        let features = FEATURES.iter();
        let features = features.map(|&Feature { name, min, max }| SupportedFeature { name: name.into(), min, max });
        RegisterBroker {
            broker: broker(id),
            cluster_id: "cluster".into(),
            incarnation: Uuid(incarnation),
            endpoints: vec![Endpoint {
                name: "PLAINTEXT".into(),
                host: "host".into(),
                port: 9092,
                security_protocol: 0,
            }],
            features: features.collect(),
            rack: Some(["a", "b", "c"][(id as usize + 2) % 3].into()),
            log_dirs: vec![Uuid(500 + id as u128)],
            previous_epoch: None,
        }
    }

    /// A new process of the broker registers.
    pub(crate) fn register(&mut self, id: i32) -> Result<BrokerEpoch, ErrorCode> {
        self.incarnations += 1;
        let request = self.registration(id, self.incarnations);
        match self.ask(ControllerRequest::RegisterBroker(request)) {
            Ok(ControllerResponse::RegisterBroker { broker_epoch }) => {
                self.epochs.insert(broker(id), broker_epoch);
                Ok(broker_epoch)
            }
            Ok(other) => panic!("{other:?}"),
            Err(refusal) => Err(refusal.error),
        }
    }

    pub(crate) fn beat(
        &mut self,
        id: i32,
        change: impl FnOnce(&mut BrokerHeartbeat),
    ) -> Result<HeartbeatReply, ErrorCode> {
        let mut request = BrokerHeartbeat {
            broker: broker(id),
            broker_epoch: self.epochs[&broker(id)],
            metadata_offset: self.image.last_offset(),
            want_fence: false,
            want_shutdown: false,
        };
        change(&mut request);
        match self.ask(ControllerRequest::BrokerHeartbeat(request)) {
            Ok(ControllerResponse::BrokerHeartbeat(reply)) => Ok(reply),
            Ok(other) => panic!("{other:?}"),
            Err(refusal) => Err(refusal.error),
        }
    }

    pub(crate) fn bring_up(&mut self, id: i32) {
        self.register(id).unwrap();
        let reply = self.beat(id, |_| ()).unwrap();
        assert_eq!(reply, HeartbeatReply { caught_up: true, fenced: false, should_shut_down: false });
    }

    /// Lets its session end while all other brokers send heartbeats.
    pub(crate) fn let_expire(&mut self, dead: i32) {
        for _ in 0..10 {
            let alive: Vec<i32> = self.epochs.keys().map(|id| id.0).filter(|id| *id != dead).collect();
            for id in alive {
                let fenced = self.image().broker(broker(id)).is_none_or(|r| r.fenced);
                let _ = self.beat(id, |request| request.want_fence = fenced);
            }
            self.pass(1000);
        }
        assert!(self.image().broker(broker(dead)).unwrap().fenced);
    }

    pub(crate) fn image(&self) -> &MetadataImage {
        &self.image
    }

    pub(crate) fn topic(&mut self, name: &str, assignments: &[&[i32]]) -> TopicId {
        let topic = NewTopic {
            assignments: (0..).zip(assignments.iter().map(|replicas| brokers(replicas))).collect(),
            ..new_topic(name, None, None)
        };
        self.create(topic).unwrap().id
    }

    pub(crate) fn create(&mut self, topic: NewTopic) -> Result<CreatedTopic, ErrorCode> {
        let request = ControllerRequest::CreateTopics { topics: vec![topic], validate_only: false };
        match self.ask(request).unwrap() {
            ControllerResponse::CreateTopics(mut results) => results.remove(0).1.map_err(|refusal| refusal.error),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn partition(&self, topic: TopicId, index: i32) -> PartitionRegistration {
        self.image().partition(TopicIdPartition { topic, partition: index }).expect("the partition").clone()
    }

    /// The leader of partition 0 proposes an ISR on the newest registration.
    pub(crate) fn alter(
        &mut self,
        topic: TopicId,
        isr: &[i32],
        change: impl FnOnce(&mut AlterPartition),
    ) -> Result<AlteredPartition, ErrorCode> {
        let now = self.partition(topic, 0);
        let leader = now.leader.expect("a leader");
        let asked = AlterOnePartition {
            partition: TopicIdPartition { topic, partition: 0 },
            leader_epoch: now.leader_epoch,
            partition_epoch: now.partition_epoch,
            isr: isr.iter().map(|id| (broker(*id), self.epochs.get(&broker(*id)).copied())).collect(),
            recovery: LeaderRecoveryState::Recovered,
        };
        let mut request =
            AlterPartition { broker: leader, broker_epoch: self.epochs[&leader], partitions: vec![asked] };
        change(&mut request);
        match self.ask(ControllerRequest::AlterPartition(request)) {
            Ok(ControllerResponse::AlterPartition(mut results)) => results.remove(0).1,
            Ok(other) => panic!("{other:?}"),
            Err(refusal) => Err(refusal.error),
        }
    }

    pub(crate) fn set(&mut self, resource: ConfigResource, key: &str, value: &str) -> Result<(), ErrorCode> {
        let changes = vec![(key.into(), ConfigOp::Set(value.into()))];
        self.configure(AlterConfigs { resource, changes, resets_others: false })
    }

    pub(crate) fn configure(&mut self, changes: AlterConfigs) -> Result<(), ErrorCode> {
        let resources = vec![changes];
        match self.ask(ControllerRequest::IncrementalAlterConfigs { resources, validate_only: false }).unwrap() {
            ControllerResponse::IncrementalAlterConfigs(mut results) => results.remove(0).1.map_err(|r| r.error),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn set_eligible_leaders(&mut self, level: i16) -> Result<(), ErrorCode> {
        self.ask(eligible_leaders(level)).map(drop).map_err(|refusal| refusal.error)
    }

    /// The value that a resource itself has.
    pub(crate) fn config(&self, resource: &ConfigResource, key: &str) -> Option<String> {
        self.image().config(resource)?.get(key).map(ToString::to_string)
    }
}

pub(crate) fn eligible_leaders(level: i16) -> ControllerRequest {
    let update = FeatureUpdate {
        name: broker_types::observation::FeatureChanged::ELIGIBLE_LEADERS.into(),
        level,
        allows_downgrade: true,
    };
    ControllerRequest::UpdateFeatures { updates: vec![update], validate_only: false }
}

pub(crate) fn new_topic(name: &str, partitions: Option<i32>, replication_factor: Option<i16>) -> NewTopic {
    NewTopic { name: name.into(), partitions, replication_factor, assignments: vec![], configs: vec![] }
}

/// Checks W-R2, W-R5 and W-R18 for one committed batch, from its records and without `merge`.
pub(crate) fn check_transition(
    before: &MetadataImage,
    after: &MetadataImage,
    records: &[MetadataRecord],
    unclean_allowed: impl Fn(TopicId) -> bool,
) {
    let (mut changes, mut elections) = (BTreeMap::new(), BTreeMap::new());
    for record in records {
        if let MetadataRecord::PartitionChange(r) = record {
            let id = TopicIdPartition { topic: r.topic, partition: r.partition };
            *changes.entry(id).or_insert(0) += 1;
            *elections.entry(id).or_insert(0) += i32::from(r.leader.is_some());
        }
    }
    for (id, new) in after.partitions() {
        let old = before.partition(id);
        if let Some(old) = old {
            let (by, bumps) = (changes.get(&id).unwrap_or(&0), elections.get(&id).unwrap_or(&0));
            assert_eq!(new.partition_epoch, PartitionEpoch(old.partition_epoch.0 + by), "{id}");
            assert_eq!(new.leader_epoch, LeaderEpoch(old.leader_epoch.0 + bumps), "{id}");
            assert!(
                new.leader == old.leader || new.leader_epoch > old.leader_epoch,
                "{id}: new leader without a new epoch"
            );
            // A new replica can join the ISR and take over in the change that ends its reassignment.
            let has_moved = |leader| old.adding.contains(leader) && new.recovery == LeaderRecoveryState::Recovered;
            let was_ready = |leader| old.isr.contains(leader) || old.elr.contains(leader) || has_moved(leader);
            if let Some(leader) = new.leader.as_ref().filter(|leader| !was_ready(*leader)).copied() {
                let is_last = old.isr.is_empty() && old.elr.len() <= 1 && old.last_known_elr == [leader];
                assert!(is_last || unclean_allowed(id.topic), "{id}: unclean election of {leader}");
                assert_eq!((new.isr.as_slice(), new.recovery), ([leader].as_slice(), LeaderRecoveryState::Recovering));
            }
        }
        for member in &new.isr {
            let joined = old.is_none_or(|old| !old.isr.contains(member));
            assert!(!joined || after.is_active(*member), "{id}: {member} joined the ISR, but is not active");
            let stays = after.is_active(*member) || new.isr.len() == 1;
            assert!(stays, "{id}: {member} is no longer active, but in ISR {:?}", new.isr);
        }
    }
    for (id, new) in after.brokers() {
        if let Some(old) = before.broker(*id) {
            assert!(new.epoch >= old.epoch, "broker {id}: epoch decreased");
            if new.epoch > old.epoch {
                let led = before.partitions().filter(|(_, p)| p.leader == Some(*id)).count();
                assert!(new.fenced && (led == 0 || after.partitions().all(|(_, p)| p.leader != Some(*id))));
            }
        }
    }
}

/// Whether this topic prefers an unclean leader, which may lack acknowledged records, to having no leader.
fn unclean_enabled(config: &ControllerConfig, image: &MetadataImage, topic: TopicId) -> bool {
    image.topic(topic).is_some_and(|topic| {
        let configs = TopicConfigs::new(image, &topic.name, config.node, &config.properties);
        configs.text(UNCLEAN_LEADER_ELECTION).eq_ignore_ascii_case("true")
    })
}
