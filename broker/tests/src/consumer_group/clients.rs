//! Clients that follow their protocol. They give up partitions at once, and read new ones at once.

use super::bench::*;
use broker_core::group::RequestId;
use broker_core::metadata::MetadataImage;
use broker_types::{MemberId, TopicId, TopicIdPartition};
use broker_wire::consumer_protocol::{
    ConsumerProtocolAssignment, ConsumerProtocolPartitions, ConsumerProtocolSubscription,
};
use broker_wire::messages::groups::*;
use broker_wire::{Request, Response};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

type Partitions = BTreeSet<TopicIdPartition>;

/// What a client wants to read: topic names, and a regular expression.
pub(super) type Subscription = (&'static [&'static str], &'static str);

/// A client of KIP-848.
#[derive(Clone, Default, Debug)]
pub(super) struct NewClient {
    pub(super) epoch: i32,
    pub(super) owned: Partitions,
    /// The next heartbeat has all fields, because the last one may not have arrived.
    pub(super) repeats: bool,
    /// The next heartbeat reports the owned partitions.
    has_news: bool,
}

impl NewClient {
    /// Sends the next heartbeat. Without an epoch, the client joins.
    pub(super) fn beat(&mut self, bench: &mut Bench, id: &str, (topics, regex): Subscription, is_lost: bool) {
        let mut request = beating(id, self.epoch);
        if self.epoch == 0 || self.repeats {
            request.rebalance_timeout = Some(ms(30_000));
            request.subscribed_topics = Some(topics.iter().map(|topic| (*topic).into()).collect());
            request.subscribed_regex = Some(regex.into());
        }
        if self.epoch == 0 || self.repeats || self.has_news {
            request.owned = Some(by_topic(&self.owned));
        }
        (self.has_news, self.repeats) = (false, false);
        let response = match bench.ask(1, Request::ConsumerGroupHeartbeat(request)) {
            Response::ConsumerGroupHeartbeat(response) => response,
            other => panic!("{other:?}"),
        };
        match response.error.code() {
            _ if is_lost => self.repeats = true,
            0 => {
                assert!(response.member_epoch >= self.epoch, "{id}: {response:?} after {}", self.epoch);
                self.epoch = response.member_epoch;
                if let Some(assignment) = &response.assignment.0 {
                    let assigned = partitions_of(&assignment.partitions);
                    self.has_news = assigned != self.owned;
                    self.owned = assigned;
                }
            }
            15 => self.repeats = true,
            25 | 110 => *self = NewClient::default(),
            error => panic!("{id}: error {error}"),
        }
    }

    pub(super) fn leave(&mut self, bench: &mut Bench, id: &str) {
        if self.epoch > 0 {
            bench.k(id, -1);
        }
        *self = NewClient::default();
    }
}

/// A client of the classic protocol that reads topic `t`. It gives up all partitions before it joins again.
#[derive(Clone, Default, Debug)]
pub(super) struct ClassicClient {
    pub(super) member: String,
    /// 0 if it has to join.
    pub(super) generation: i32,
    pub(super) owned: Partitions,
    waits_for: Option<RequestId>,
}

impl ClassicClient {
    /// Handles a response if one is awaited, and otherwise sends the next request.
    pub(super) fn step(&mut self, bench: &mut Bench) {
        match self.waits_for {
            Some(request) => {
                let Some(response) = bench.response(request) else { return };
                self.waits_for = None;
                self.handle(bench, response);
            }
            None if self.generation == 0 => self.join(bench),
            None => match bench.heartbeat(&self.member, None, self.generation) {
                0 | 15 => {}
                25 => *self = ClassicClient::default(),
                22 | 27 => self.join(bench),
                error => panic!("{}: error {error}", self.member),
            },
        }
    }

    /// The coordinator that should have answered is gone.
    pub(super) fn disconnect(&mut self) {
        if self.waits_for.take().is_some() {
            self.generation = 0;
        }
    }

    fn join(&mut self, bench: &mut Bench) {
        (self.generation, self.owned) = (0, Partitions::new());
        let topics = vec!["t".into()];
        let subscription =
            ConsumerProtocolSubscription { topics, user_data: None, owned: vec![], generation: None, rack: None };
        let metadata = subscription.encode(1).unwrap();
        let request = JoinGroupRequest {
            group: GROUP.into(),
            session_timeout: Duration::from_secs(10),
            rebalance_timeout: Some(Duration::from_secs(5)),
            member: MemberId::from(&*self.member),
            group_instance: None,
            protocol_type: "consumer".into(),
            protocols: vec![JoinGroupProtocol { name: "range".into(), metadata }],
            reason: None,
        };
        self.waits_for = Some(bench.send(9, Request::JoinGroup(request)));
    }

    fn handle(&mut self, bench: &mut Bench, response: Response) {
        match response {
            Response::JoinGroup(response) => match response.error.code() {
                0 => self.sync(bench, &response),
                79 => {
                    self.member = response.member.to_string();
                    self.join(bench);
                }
                15 | 27 => {}
                25 => self.member.clear(),
                error => panic!("{}: error {error}", self.member),
            },
            Response::SyncGroup(response) => match response.error.code() {
                0 => {
                    let assigned = ConsumerProtocolAssignment::decode(&response.assignment);
                    let assigned = assigned.map(|assigned| partitions_by_name(&assigned.partitions, &bench.image));
                    self.owned = assigned.unwrap_or_default();
                }
                15 | 22 | 27 => self.generation = 0,
                25 => *self = ClassicClient::default(),
                error => panic!("{}: error {error}", self.member),
            },
            other => panic!("{other:?}"),
        }
    }

    /// Asks for the assignment. The leader distributes the partitions of `t` in turn.
    fn sync(&mut self, bench: &mut Bench, joined: &JoinGroupResponse) {
        self.generation = joined.generation;
        let topic = topic_id("t");
        let assignments = joined.members.iter().enumerate().map(|(position, member)| {
            let own = (0..bench.partitions_of(topic)).skip(position).step_by(joined.members.len());
            let own: Partitions = own.map(|partition| TopicIdPartition { topic, partition }).collect();
            let assignment = ConsumerProtocolAssignment { partitions: named(&by_topic(&own)), user_data: None };
            SyncGroupAssignment { member: member.member.clone(), assignment: assignment.encode(1).unwrap() }
        });
        let request = SyncGroupRequest {
            group: GROUP.into(),
            generation: joined.generation,
            member: joined.member.clone(),
            group_instance: None,
            protocol_type: joined.protocol_type.clone(),
            protocol: joined.protocol.0.clone(),
            assignments: assignments.collect(),
        };
        self.waits_for = Some(bench.send(5, Request::SyncGroup(request)));
    }

    pub(super) fn leave(&mut self, bench: &mut Bench) {
        let leaving = LeavingMember { member: MemberId::from(&*self.member), group_instance: None, reason: None };
        let request = LeaveGroupRequest { group: GROUP.into(), members: LeavingMembers(vec![leaving]) };
        bench.ask(5, Request::LeaveGroup(request));
        *self = ClassicClient::default();
    }
}

/// Partitions in the form that messages and records have.
fn by_topic<'a>(partitions: impl IntoIterator<Item = &'a TopicIdPartition>) -> Vec<TopicPartitions> {
    let mut topics: BTreeMap<TopicId, Vec<i32>> = BTreeMap::new();
    for TopicIdPartition { topic, partition } in partitions {
        topics.entry(*topic).or_default().push(*partition);
    }
    topics.into_iter().map(|(topic, partitions)| TopicPartitions { topic, partitions }).collect()
}

fn partitions_of(topics: &[TopicPartitions]) -> Partitions {
    let of_topic = |one: &TopicPartitions| {
        let topic = one.topic;
        one.partitions.clone().into_iter().map(move |partition| TopicIdPartition { topic, partition })
    };
    topics.iter().flat_map(of_topic).collect()
}

fn partitions_by_name(topics: &[ConsumerProtocolPartitions], image: &MetadataImage) -> Partitions {
    let known = topics.iter().filter_map(|one| Some((*image.topic_ids().get(&one.topic)?, &one.partitions)));
    known
        .flat_map(|(topic, all)| all.iter().map(move |partition| TopicIdPartition { topic, partition: *partition }))
        .collect()
}
