//! A coordinator with a log that commits at once, clients that speak in one line, and a judge of the reported facts.

use broker_core::coordinator::{Batch, Machine};
use broker_core::group::{Client, GroupConfig, GroupCoordinator, GroupDefault, Input, Now, Output, RequestId};
use broker_core::metadata::MetadataImage;
use broker_types::observation::{GroupChanged, MemberChanged, MemberGone};
use broker_types::{
    ErrorCode, GroupId, GroupState, LeaderEpoch, LeaderEpoch as Epoch, MemberId, MonoTime, NodeId, Observation, Offset,
    PartitionEpoch, ProducerEpoch, ProducerId, TopicId, TopicIdPartition, TopicName, Uuid, WallTime,
};
use broker_wire::consumer_protocol::{
    ConsumerProtocolAssignment, ConsumerProtocolPartitions, ConsumerProtocolSubscription,
};
use broker_wire::messages::groups::*;
use broker_wire::messages::transactions::{TxnOffsetCommitPartition, TxnOffsetCommitRequest, TxnOffsetCommitTopic};
use broker_wire::records::groups::GroupRecord;
use broker_wire::records::metadata::{
    ConfigRecord, ConfigResource, ConfigResourceType, LeaderRecoveryState, MetadataRecord, PartitionRecord, TopicRecord,
};
use broker_wire::{Request, Response};
use bytes::Bytes;
use rand_core::SeedableRng;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

pub(super) const GROUP: &str = "g";

/// Topic `t` has this id, `u` the next one, and so on.
const FIRST_TOPIC: Uuid = Uuid(0x100);

pub(super) fn topic_id(name: &str) -> TopicId {
    Uuid(FIRST_TOPIC.0 + u128::from(name.as_bytes()[0] - b't'))
}

pub(super) fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// The configuration of the measured conversations.
pub(super) fn config() -> GroupConfig {
    let mut config = GroupConfig { initial_rebalance_delay: Duration::ZERO, max_size: 3, ..GroupConfig::default() };
    config.min_session_timeout = ms(100);
    config.consumer.max_size = 3;
    config.consumer.assignment_interval = GroupDefault { default: ms(0), min: ms(0), max: ms(15_000) };
    config
}

pub(super) struct Bench {
    pub(super) coordinator: GroupCoordinator,
    config: GroupConfig,
    pub(super) now: MonoTime,
    pub(super) image: MetadataImage,
    requests: u64,
    responses: BTreeMap<RequestId, Response>,
    /// The committed records with their offsets.
    pub(super) log: Vec<(Offset, GroupRecord)>,
    end: Offset,
    epoch: i32,
    /// The next append fails.
    pub(super) breaks_append: bool,
    /// Appends wait for `commit_log`.
    pub(super) holds_commits: bool,
    /// `None` if the test breaks its rules on purpose.
    pub(super) judge: Option<Judge>,
}

impl Bench {
    /// Topic `t` has four partitions, `u` has two.
    pub(super) fn new(config: GroupConfig) -> Self {
        let coordinator = GroupCoordinator::new(
            config.clone(),
            0,
            (LeaderEpoch(1), Offset(0), Offset(0)),
            MetadataImage::new(),
            rand_chacha::ChaCha8Rng::seed_from_u64(1),
        );
        let mut bench = Bench {
            coordinator,
            config,
            now: MonoTime::from_millis(1000),
            image: MetadataImage::new(),
            requests: 0,
            responses: BTreeMap::new(),
            log: Vec::new(),
            end: Offset(0),
            epoch: 1,
            breaks_append: false,
            holds_commits: false,
            judge: Some(Judge::default()),
        };
        bench.step(Input::Loaded);
        bench.create_topic("t");
        bench.add_partitions("t", 4);
        bench.create_topic("u");
        bench.add_partitions("u", 2);
        bench
    }

    pub(super) fn create_topic(&mut self, name: &str) {
        self.metadata(MetadataRecord::Topic(TopicRecord { name: name.into(), id: topic_id(name) }));
    }

    pub(super) fn add_partitions(&mut self, topic: &str, count: i32) {
        let topic = topic_id(topic);
        let first = self.partitions_of(topic);
        for partition in first..first + count {
            self.metadata(MetadataRecord::Partition(PartitionRecord {
                partition,
                topic,
                replicas: vec![NodeId(1)],
                isr: vec![NodeId(1)],
                removing: vec![],
                adding: vec![],
                leader: None,
                recovery: LeaderRecoveryState::Recovered,
                leader_epoch: Epoch(0),
                partition_epoch: PartitionEpoch(0),
                directories: vec![],
                elr: vec![],
                last_known_elr: vec![],
            }));
        }
    }

    pub(super) fn partitions_of(&self, topic: TopicId) -> i32 {
        self.image.topic(topic).map_or(0, |topic| topic.partitions.len() as i32)
    }

    pub(super) fn set_group_config(&mut self, key: &str, value: &str) {
        let resource = ConfigResource { kind: ConfigResourceType::Group, name: GROUP.into() };
        let (key, value) = (key.into(), Some(value.into()));
        self.metadata(MetadataRecord::Config(ConfigRecord { resource, key, value }));
    }

    fn metadata(&mut self, record: MetadataRecord) {
        self.image.replay(&record, self.image.end().offset, LeaderEpoch(1)).unwrap();
        self.step(Input::Metadata(self.image.clone()));
    }

    pub(super) fn step(&mut self, input: Input) {
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            let wall = WallTime(1_700_000_000_000 + self.now.0 as i64 / 1_000_000);
            let mut out = Vec::new();
            self.coordinator.step(Now { mono: self.now, wall }, input, &mut out);
            self.coordinator.check_invariants();
            for output in out {
                match output {
                    Output::Own(asked) => panic!("no share group asks for {asked:?}"),
                    Output::Append(Batch { base, .. }) if self.breaks_append || base > self.end => {
                        if std::mem::take(&mut self.breaks_append) {
                            inputs.push_back(Input::AppendFailed { base, error: ErrorCode::NotEnoughReplicas });
                        }
                    }
                    Output::Append(Batch { base, records, .. }) => {
                        assert_eq!(base, self.end);
                        self.end = base + records.len() as i64;
                        self.log.extend((0..).map(|index| base + index).zip(records));
                        if !self.holds_commits {
                            inputs.push_back(Input::Committed(self.end));
                        }
                    }
                    Output::Reply { id, response } => {
                        assert!(self.responses.insert(id, response).is_none(), "{id:?} answered twice");
                    }
                    Output::Observe(fact) => self.judge.iter_mut().for_each(|judge| judge.apply(&fact)),
                }
            }
        }
    }

    pub(super) fn commit_log(&mut self) {
        self.step(Input::Committed(self.end));
    }

    pub(super) fn wait(&mut self, time: Duration) {
        let until = self.now + time;
        while let Some(at) = self.coordinator.wakeup().filter(|at| *at <= until) {
            self.now = self.now.max(at);
            self.step(Input::Wakeup);
        }
        self.now = until;
    }

    /// A new coordinator loads these records of the log.
    pub(super) fn fail_over(&mut self, log: Vec<(Offset, GroupRecord)>) {
        self.epoch += 1;
        let epoch = LeaderEpoch(self.epoch);
        let rng = rand_chacha::ChaCha8Rng::seed_from_u64(self.epoch as u64);
        let (config, image) = (self.config.clone(), self.image.clone());
        self.coordinator = GroupCoordinator::new(config, 0, (epoch, Offset(0), self.end), image, rng);
        for (offset, record) in log {
            self.step(Input::Load(crate::batch_of_one(offset, record)));
        }
        self.step(Input::Loaded);
    }

    pub(super) fn send(&mut self, version: i16, request: Request) -> RequestId {
        self.requests += 1;
        let id = RequestId(self.requests);
        let client = Client { id: "c".into(), host: "/1.2.3.4".into(), rights: None };
        self.step(Input::Request { id, client, version, request });
        id
    }

    pub(super) fn response(&mut self, id: RequestId) -> Option<Response> {
        self.responses.remove(&id)
    }

    pub(super) fn ask(&mut self, version: i16, request: Request) -> Response {
        let id = self.send(version, request);
        self.response(id).expect("it is answered at once")
    }

    pub(super) fn state(&self) -> GroupState {
        self.coordinator.consumer_state(&GROUP.into()).unwrap_or(GroupState::Dead)
    }

    // ---- KIP-848 members

    pub(super) fn beat(&mut self, request: ConsumerGroupHeartbeatRequest) -> String {
        self.beat_version(1, request)
    }

    pub(super) fn beat_version(&mut self, version: i16, request: ConsumerGroupHeartbeatRequest) -> String {
        match self.ask(version, Request::ConsumerGroupHeartbeat(request)) {
            Response::ConsumerGroupHeartbeat(response) if response.error.is_none() => {
                let assignment = response.assignment.0.as_ref();
                let assignment = assignment.map_or("-".to_owned(), |it| format!("[{}]", text_of(&it.partitions)));
                format!("{} {assignment}", response.member_epoch)
            }
            Response::ConsumerGroupHeartbeat(response) => response.error.code().to_string(),
            other => panic!("{other:?}"),
        }
    }

    /// Epoch 0 joins for topic `t`, a negative one leaves, and all others are keepalives.
    pub(super) fn k(&mut self, member: &str, epoch: i32) -> String {
        self.beat(if epoch == 0 { joining(member) } else { beating(member, epoch) })
    }

    /// A heartbeat that reports the owned partitions.
    pub(super) fn owning(&mut self, member: &str, epoch: i32, owned: &str) -> String {
        self.beat(ConsumerGroupHeartbeatRequest { owned: Some(parse(owned)), ..beating(member, epoch) })
    }

    // ---- offsets

    /// Commits an offset of `t-0` in a transaction. Returns the error.
    pub(super) fn commit_in_transaction(&mut self, member: &str, epoch: i32) -> i16 {
        let partition =
            TxnOffsetCommitPartition { partition: 0, offset: Some(Offset(1)), leader_epoch: None, metadata: None };
        let request = TxnOffsetCommitRequest {
            transactional_id: "tx".into(),
            group: GROUP.into(),
            producer_id: ProducerId(7),
            producer_epoch: ProducerEpoch(0),
            generation_or_member_epoch: Some(epoch),
            member: member.into(),
            group_instance: None,
            topics: vec![TxnOffsetCommitTopic { topic: "t".into(), partitions: vec![partition] }],
        };
        match self.ask(5, Request::TxnOffsetCommit(request)) {
            Response::TxnOffsetCommit(response) => response.topics[0].partitions[0].error.code(),
            other => panic!("{other:?}"),
        }
    }

    /// Commits an offset of a partition of `t`. Returns the error.
    pub(super) fn commit(&mut self, version: i16, member: &str, epoch: i32, partition: i32) -> i16 {
        let one =
            OffsetCommitPartition { partition, offset: Some(Offset(5)), leader_epoch: None, metadata: Some("".into()) };
        let topics = vec![OffsetCommitTopic { topic: TopicRef::Name("t".into()), partitions: vec![one] }];
        let request = OffsetCommitRequest {
            group: GROUP.into(),
            generation_or_member_epoch: epoch,
            member: member.into(),
            group_instance: None,
            retention_time_ms: None,
            topics,
        };
        match self.ask(version, Request::OffsetCommit(request)) {
            Response::OffsetCommit(response) => response.topics[0].partitions[0].error.code(),
            other => panic!("{other:?}"),
        }
    }

    /// Fetches the offset of `t-0`. `None` if there is none.
    pub(super) fn fetch(&mut self, member: Option<&str>, epoch: Option<i32>) -> Result<Option<i64>, i16> {
        let topics = vec![OffsetFetchTopic { topic: TopicRef::Name("t".into()), partitions: vec![0] }];
        let (member, topics) = (member.map(MemberId::from), Some(topics));
        let group = OffsetFetchGroup { group: GROUP.into(), member, member_epoch: epoch, topics };
        let request = OffsetFetchRequest { groups: OffsetFetchGroups(vec![group]), require_stable: true };
        match self.ask(9, Request::OffsetFetch(request)) {
            Response::OffsetFetch(response) => match &response.groups.0[0] {
                OffsetFetchResult { error: ErrorCode::None, topics, .. } => {
                    Ok(topics[0].partitions[0].offset.map(|offset| offset.0))
                }
                OffsetFetchResult { error, topics, .. } => {
                    assert!(topics.is_empty());
                    Err(error.code())
                }
            },
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn delete_group(&mut self) -> i16 {
        match self.ask(2, Request::DeleteGroups(DeleteGroupsRequest { groups: vec![GROUP.into()] })) {
            Response::DeleteGroups(response) => response.results[0].error.code(),
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn describe(&mut self) -> DescribedConsumerGroup {
        let request = ConsumerGroupDescribeRequest { groups: vec![GROUP.into()], include_authorized_operations: false };
        match self.ask(1, Request::ConsumerGroupDescribe(request)) {
            Response::ConsumerGroupDescribe(mut response) => response.groups.remove(0),
            other => panic!("{other:?}"),
        }
    }

    /// The error and the state in DescribeGroups.
    pub(super) fn describe_classic(&mut self, version: i16) -> (i16, String) {
        let request = DescribeGroupsRequest { groups: vec![GROUP.into()], include_authorized_operations: false };
        match self.ask(version, Request::DescribeGroups(request)) {
            Response::DescribeGroups(response) => {
                (response.groups[0].error.code(), response.groups[0].state.to_string())
            }
            other => panic!("{other:?}"),
        }
    }

    /// The state in ListGroups, and the type.
    pub(super) fn list(&mut self) -> Vec<(String, String)> {
        match self.ask(5, Request::ListGroups(ListGroupsRequest { states: vec![], types: vec![] })) {
            Response::ListGroups(response) => {
                response.groups.iter().map(|group| (group.state.to_string(), group.group_type.to_string())).collect()
            }
            other => panic!("{other:?}"),
        }
    }

    // ---- classic members

    /// JoinGroup for topic `t`. Returns the response, if there is one.
    pub(super) fn join(&mut self, member: &str, instance: Option<&str>, owned: &str) -> Option<JoinGroupResponse> {
        let subscription = ConsumerProtocolSubscription {
            topics: vec!["t".into()],
            user_data: None,
            owned: named(&parse(owned)),
            generation: None,
            rack: None,
        };
        let id = self.send(
            9,
            Request::JoinGroup(JoinGroupRequest {
                group: GROUP.into(),
                session_timeout: ms(10_000),
                rebalance_timeout: Some(ms(600)),
                member: member.into(),
                group_instance: instance.map(Into::into),
                protocol_type: "consumer".into(),
                protocols: vec![JoinGroupProtocol { name: "range".into(), metadata: subscription.encode(1).unwrap() }],
                reason: None,
            }),
        );
        match self.response(id)? {
            Response::JoinGroup(response) => Some(response),
            other => panic!("{other:?}"),
        }
    }

    /// Joins a new dynamic member. Returns its id and the generation; 0 if it has to wait.
    pub(super) fn join_new(&mut self) -> (String, i32) {
        let first = self.join("", None, "").unwrap();
        assert_eq!(first.error, ErrorCode::MemberIdRequired);
        let id = first.member.to_string();
        let generation = self.join(&id, None, "").map_or(0, |joined| joined.generation);
        (id, generation)
    }

    pub(super) fn sync(&mut self, member: &str, generation: i32, assignments: &[(&str, &str)]) -> String {
        let assignments = assignments.iter().map(|(member, owned)| {
            let assignment = ConsumerProtocolAssignment { partitions: named(&parse(owned)), user_data: None };
            SyncGroupAssignment { member: MemberId::from(*member), assignment: assignment.encode(1).unwrap() }
        });
        let request = SyncGroupRequest {
            group: GROUP.into(),
            generation,
            member: member.into(),
            group_instance: None,
            protocol_type: Some("consumer".into()),
            protocol: Some("range".into()),
            assignments: assignments.collect(),
        };
        match self.ask(5, Request::SyncGroup(request)) {
            Response::SyncGroup(response) if response.error.is_none() => text_of_assignment(&response.assignment),
            Response::SyncGroup(response) => response.error.code().to_string(),
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn heartbeat(&mut self, member: &str, instance: Option<&str>, generation: i32) -> i16 {
        let group_instance = instance.map(Into::into);
        let request = HeartbeatRequest { group: GROUP.into(), generation, member: member.into(), group_instance };
        match self.ask(4, Request::Heartbeat(request)) {
            Response::Heartbeat(response) => response.error.code(),
            other => panic!("{other:?}"),
        }
    }
}

pub(super) fn beating(member: &str, member_epoch: i32) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group: GROUP.into(),
        member: member.into(),
        member_epoch,
        instance: None,
        rack: None,
        rebalance_timeout: None,
        subscribed_topics: None,
        subscribed_regex: None,
        server_assignor: None,
        owned: None,
    }
}

pub(super) fn joining(member: &str) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        rebalance_timeout: Some(ms(600)),
        subscribed_topics: Some(vec!["t".into()]),
        owned: Some(vec![]),
        ..beating(member, 0)
    }
}

pub(super) fn with_instance(instance: &str, request: ConsumerGroupHeartbeatRequest) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest { instance: Some(instance.into()), ..request }
}

/// Partitions as text: `t0-3 u1`.
fn text_of(topics: &[TopicPartitions]) -> String {
    let mut parts = Vec::new();
    for one in topics {
        let name = char::from(b't' + (one.topic.0 - FIRST_TOPIC.0) as u8);
        for run in one.partitions.chunk_by(|a, b| a + 1 == *b) {
            let (first, last) = (run[0], run[run.len() - 1]);
            parts.push(if first == last { format!("{name}{first}") } else { format!("{name}{first}-{last}") });
        }
    }
    parts.join(" ")
}

pub(super) fn parse(text: &str) -> Vec<TopicPartitions> {
    let parts = text.split_whitespace().map(|part| {
        let (name, numbers) = part.split_at(1);
        let (first, last) = numbers.split_once('-').unwrap_or((numbers, numbers));
        let partitions = (first.parse().unwrap()..=last.parse().unwrap()).collect();
        TopicPartitions { topic: topic_id(name), partitions }
    });
    parts.collect()
}

pub(super) fn named(topics: &[TopicPartitions]) -> Vec<ConsumerProtocolPartitions> {
    let named = topics.iter().map(|one| {
        let name = char::from(b't' + (one.topic.0 - FIRST_TOPIC.0) as u8).to_string();
        ConsumerProtocolPartitions { topic: TopicName::from(&*name), partitions: one.partitions.clone() }
    });
    named.collect()
}

fn text_of_assignment(bytes: &Bytes) -> String {
    let topics = ConsumerProtocolAssignment::decode(bytes).unwrap().partitions.into_iter();
    let topics = topics.map(|one| TopicPartitions { topic: topic_id(one.topic.as_str()), partitions: one.partitions });
    text_of(&topics.collect::<Vec<_>>())
}

/// Checks the reported facts like the judge of simulated runs: epochs never decrease, a partition has one owner, and in a stable
/// group everybody has its target.
#[derive(Default)]
pub(super) struct Judge {
    groups: BTreeMap<GroupId, (i32, BTreeMap<MemberId, MemberChanged>)>,
}

impl Judge {
    fn apply(&mut self, fact: &Observation) {
        match fact {
            Observation::MemberGone(MemberGone { group, member }) => {
                if let Some((_, members)) = self.groups.get_mut(group) {
                    members.remove(member);
                }
            }
            Observation::MemberChanged(fact) => {
                let (_, members) = self.groups.entry(fact.group.clone()).or_default();
                if let Some(former) = members.insert(fact.member.clone(), fact.clone()) {
                    assert!(former.epoch <= fact.epoch, "{fact} after {former}");
                }
                let owned: BTreeSet<_> = fact.assigned.iter().chain(&fact.revoking).collect();
                for (_, other) in members.iter().filter(|(id, _)| **id != fact.member) {
                    let mut taken = other.assigned.iter().chain(&other.revoking);
                    let is_older = fact.is_classic && other.epoch < fact.epoch;
                    assert!(is_older || !taken.any(|one| owned.contains(one)), "{fact}, but {other}");
                }
            }
            Observation::GroupChanged(fact) => self.group_changed(fact),
            _ => {}
        }
    }

    fn group_changed(&mut self, fact: &GroupChanged) {
        let (epoch, members) = self.groups.entry(fact.group.clone()).or_default();
        assert!(*epoch <= fact.epoch, "{fact} after epoch {epoch}");
        *epoch = fact.epoch;
        match fact.state {
            GroupState::Dead => {
                self.groups.remove(&fact.group);
            }
            GroupState::Stable => {
                let mut targets: BTreeSet<TopicIdPartition> = BTreeSet::new();
                for member in members.values() {
                    let set = |all: &[TopicIdPartition]| all.iter().copied().collect::<BTreeSet<_>>();
                    let is_settled = member.epoch == fact.epoch && member.revoking.is_empty();
                    assert!(is_settled && set(&member.assigned) == set(&member.target), "{fact}, but {member}");
                    assert!(member.target.iter().all(|one| targets.insert(*one)), "{member} shares a partition");
                }
            }
            _ => {}
        }
    }
}
