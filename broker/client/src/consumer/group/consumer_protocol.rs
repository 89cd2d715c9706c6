//! The consumer protocol (KIP-848): the coordinator assigns, and heartbeats carry everything.
//!
//! A heartbeat contains only what has changed since the last successful one. After any error, the next one contains all
//! fields again, because the coordinator may or may not have handled the last. The list of owned partitions is the
//! member's consent: as soon as a revoked partition is missing in it, another member may get it.

use super::machine::{Context, Membership};
use super::requests::{Ask, Identity, Output, error_of, is_temporary};
use super::streams;
use super::{GroupConfig, Subscribed};
use crate::connection::Answer;
use broker_planted::{Bug, planted};
use broker_types::lean::LeanMap;
use broker_types::observation::{Setting, Timer};
use broker_types::{ErrorCode, MemberId, MonoTime, TopicPartition};
use broker_wire::messages::groups::TopicPartitions;
use broker_wire::messages::streams::{TaskIds, Tasks};
use broker_wire::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, Request, Response};
use std::sync::Arc;
use std::time::Duration;

/// How long to wait for the name of a topic in an assignment before the next request for it.
const RESOLVE_AGAIN: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    /// There is no subscription, or the member failed.
    Idle,
    /// The application did not poll in time, so the member left until the next poll.
    Absent,
    /// The next heartbeat joins.
    Joining,
    Member,
}

/// The fields that the coordinator knows from earlier heartbeats.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Reported {
    subscribed: Subscribed,
    owned: Vec<TopicPartitions>,
    standby: Vec<TaskIds>,
}

/// A member of a group with the consumer protocol.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct ConsumerProtocol {
    config: GroupConfig,
    subscribed: Subscribed,
    /// Chosen once, for the whole life of the consumer.
    member: MemberId,
    /// The member epoch. 0 before the first response.
    epoch: i32,
    state: State,
    /// `None` after an error.
    reported: Option<Reported>,
    in_flight: Option<(u64, Reported)>,
    heartbeat_at: MonoTime,
    /// The interval in the last response.
    heartbeat_interval: Duration,
    /// The last assignment, while the names of some topics are unknown.
    unresolved: Option<Vec<TopicPartitions>>,
    /// The number of its topics that the member already follows.
    resolved: Option<usize>,
    resolve_at: MonoTime,
    /// In a streams group: the assigned tasks, and the partitions that were last found for them.
    tasks: Tasks,
    inputs: Vec<TopicPartitions>,
}

impl ConsumerProtocol {
    pub(super) fn new(config: GroupConfig, member: MemberId) -> Self {
        ConsumerProtocol {
            config,
            subscribed: Subscribed::default(),
            member,
            epoch: 0,
            state: State::Idle,
            reported: None,
            in_flight: None,
            heartbeat_at: MonoTime(0),
            heartbeat_interval: Duration::ZERO,
            unresolved: None,
            resolved: None,
            resolve_at: MonoTime(0),
            tasks: Tasks::default(),
            inputs: Vec::new(),
        }
    }

    fn heartbeat(&self, now: &Reported) -> ConsumerGroupHeartbeatRequest {
        let joins = self.epoch == 0;
        let before = self.reported.as_ref().filter(|_| !joins);
        let is_first = before.is_none();
        let changed = |is_same: fn(&Reported, &Reported) -> bool| before.is_none_or(|before| !is_same(before, now));
        let rack = &self.config.consumer.client_rack;
        let regex = now.subscribed.regex.clone();
        // An empty regular expression removes the last one.
        let had_regex = before.is_some_and(|before| before.subscribed.regex.is_some());
        let regex = regex.or_else(|| had_regex.then(|| "".into()));
        ConsumerGroupHeartbeatRequest {
            group: self.config.group.clone(),
            member: self.member.clone(),
            member_epoch: self.epoch,
            instance: self.config.instance.clone(),
            rack: (is_first && !rack.is_empty()).then(|| rack.as_str().into()),
            rebalance_timeout: is_first.then_some(self.config.max_poll_interval),
            subscribed_topics: changed(|a, b| a.subscribed.topics == b.subscribed.topics)
                .then(|| now.subscribed.topics.clone()),
            subscribed_regex: regex.filter(|_| changed(|a, b| a.subscribed.regex == b.subscribed.regex)),
            server_assignor: self.config.remote_assignor.clone().filter(|_| is_first),
            owned: changed(|a, b| a.owned == b.owned && a.standby == b.standby).then(|| now.owned.clone()),
        }
    }

    fn beat(&mut self, context: &mut Context<'_>) {
        let ready = match self.state {
            State::Idle | State::Absent => false,
            // The application must know that the old partitions are lost before it can get them again.
            State::Joining => context.ownership.is_settled() || planted(Bug::N06),
            State::Member => true,
        };
        if !ready || self.in_flight.is_some() {
            return;
        }
        let now =
            Reported { subscribed: self.subscribed.clone(), owned: held(context), standby: self.tasks.standby.clone() };
        let has_changes = self.reported.as_ref().is_some_and(|before| *before != now);
        if context.now < self.heartbeat_at && !has_changes {
            return;
        }
        let request =
            self.translated(self.heartbeat(&now), || Tasks { active: streams::held(context), ..self.tasks.clone() });
        if let Some(token) = context.send(Ask::Plain(request)) {
            self.in_flight = Some((token, now));
        }
    }

    fn translated(&self, plain: ConsumerGroupHeartbeatRequest, owned: impl FnOnce() -> Tasks) -> Request {
        match self.config.protocol {
            super::GroupProtocol::Streams => streams::heartbeat(&self.config, plain, owned()),
            _ => Request::ConsumerGroupHeartbeat(plain),
        }
    }

    fn accepted(&mut self, context: &mut Context<'_>, sent: Reported, response: &ConsumerGroupHeartbeatResponse) {
        self.state = State::Member;
        self.reported = Some(sent);
        self.epoch = response.member_epoch;
        if let Some(member) = &response.member {
            self.member = member.clone();
        }
        self.heartbeat_interval = response.heartbeat_interval;
        self.heartbeat_at = context.now + response.heartbeat_interval;
        if let Some(assignment) = &response.assignment.0 {
            self.unresolved = Some(assignment.partitions.clone());
            (self.resolved, self.resolve_at) = (None, context.now);
        }
    }

    fn refused(&mut self, context: &mut Context<'_>, code: ErrorCode) {
        self.reported = None;
        match code {
            ErrorCode::FencedMemberEpoch | ErrorCode::UnknownMemberId => {
                self.expelled(context);
                self.state = State::Joining;
                self.heartbeat_at = context.now;
            }
            code if is_temporary(code) => self.heartbeat_at = context.now + context.requests.delay(0),
            code => {
                self.expelled(context);
                self.state = State::Idle;
                context.failures.push(code);
            }
        }
    }

    fn expelled(&mut self, context: &mut Context<'_>) {
        (self.epoch, self.reported, self.in_flight, self.unresolved) = (0, None, None, None);
        (self.tasks, self.inputs) = Default::default();
        context.ownership.lose_all(context.now);
    }

    /// Follows the last assignment, topic by topic, as soon as their names are known.
    fn resolve(&mut self, context: &mut Context<'_>) {
        let inputs = streams::partitions(context, &self.tasks.active);
        if inputs != self.inputs {
            (self.unresolved, self.resolved, self.inputs) = (Some(inputs.clone()), None, inputs);
        }
        let Some(assignment) = &self.unresolved else { return };
        let mut target = LeanMap::new();
        let mut unknown = Vec::new();
        for topic in assignment {
            match context.topics.name(topic.topic) {
                Some(name) => target.extend(topic.partitions.iter().map(|partition| {
                    (TopicPartition { topic: name.clone(), partition: *partition }, Some(topic.topic))
                })),
                None => unknown.push(topic.topic),
            }
        }
        let resolved = Some(assignment.len() - unknown.len());
        if self.resolved != resolved {
            self.resolved = resolved;
            context.ownership.assign(target);
        }
        if unknown.is_empty() {
            self.unresolved = None;
        } else if self.resolve_at <= context.now {
            self.resolve_at = context.now + RESOLVE_AGAIN;
            context.out.push(Output::Resolve(unknown));
        }
    }
}

/// What the member holds, by topic id.
fn held(context: &Context<'_>) -> Vec<TopicPartitions> {
    let mut topics: LeanMap<_, Vec<i32>> = LeanMap::new();
    for owned in context.ownership.held() {
        if let Some(id) = owned.topic_id {
            topics.entry(id).or_default().push(owned.partition.partition);
        }
    }
    topics.into_iter().map(|(topic, partitions)| TopicPartitions { topic, partitions }).collect()
}

impl Membership for ConsumerProtocol {
    fn subscribe(&mut self, _context: &mut Context<'_>, subscribed: &Subscribed) {
        self.subscribed = subscribed.clone();
        self.subscribed.topics.sort();
        self.subscribed.topics.dedup();
        if self.state == State::Idle {
            self.state = State::Joining;
        }
    }

    fn poll(&mut self, context: &mut Context<'_>) -> MonoTime {
        self.resolve(context);
        self.beat(context);
        let resolve_at = self.unresolved.as_ref().map(|_| self.resolve_at);
        let next = resolve_at.into_iter().chain([self.heartbeat_at]).filter(|at| *at > context.now);
        next.min().unwrap_or(MonoTime::NEVER)
    }

    fn answered(&mut self, context: &mut Context<'_>, token: u64, answer: &Answer) {
        let Some((_, sent)) = self.in_flight.take_if(|(sent, _)| *sent == token) else { return };
        match (error_of(answer), answer) {
            (ErrorCode::None, Ok(Response::ConsumerGroupHeartbeat(response))) => self.accepted(context, sent, response),
            (ErrorCode::None, Ok(Response::StreamsGroupHeartbeat(response))) => {
                (self.state, self.reported, self.epoch) = (State::Member, Some(sent), response.member_epoch);
                self.heartbeat_interval = response.heartbeat_interval;
                self.heartbeat_at = context.now + response.heartbeat_interval;
                if let Some((active, standby)) = response.active.clone().zip(response.standby.clone()) {
                    self.tasks = Tasks { active, standby, warmup: Vec::new() };
                    context.out.push(Output::Want(self.subscribed.topics.clone()));
                }
            }
            (code, _) => self.refused(context, code),
        }
    }

    fn coordinator_lost(&mut self, _context: &mut Context<'_>) {}

    fn stalled(&mut self, context: &mut Context<'_>) {
        if matches!(self.state, State::Joining | State::Member) {
            if let Some(request) = self.leave() {
                context.send(Ask::Plain(request));
            }
            self.expelled(context);
            self.state = State::Absent;
        }
    }

    fn resumed(&mut self, context: &mut Context<'_>) {
        if self.state == State::Absent {
            self.state = State::Joining;
            self.heartbeat_at = context.now;
        }
    }

    fn identity(&self) -> Option<Identity> {
        let (member, instance) = (self.member.clone(), self.config.instance.clone());
        (self.epoch > 0).then_some(Identity { generation: self.epoch, member, instance, has_epoch: true })
    }

    fn member(&self) -> &MemberId {
        &self.member
    }

    fn next_heartbeat(&self) -> Option<(MonoTime, Timer)> {
        let setting = match self.config.protocol {
            super::GroupProtocol::Streams => Setting::StreamsHeartbeat,
            _ => Setting::ConsumerHeartbeat,
        };
        let is_idle = self.state == State::Member && self.in_flight.is_none() && self.reported.is_some();
        is_idle.then_some((self.heartbeat_at, setting.of(self.heartbeat_interval)))
    }

    fn is_active(&self) -> bool {
        matches!(self.state, State::Joining | State::Member)
    }

    /// Leaves even if a heartbeat is in flight. A static member can return until its session times out.
    fn leave(&self) -> Option<Request> {
        if self.in_flight.is_some() && planted(Bug::N05) {
            return None;
        }
        let instance: Option<Arc<str>> = self.config.instance.clone();
        let epoch = if instance.is_some() { -2 } else { -1 };
        let request = ConsumerGroupHeartbeatRequest {
            group: self.config.group.clone(),
            member: self.member.clone(),
            member_epoch: epoch,
            instance,
            rack: None,
            rebalance_timeout: None,
            subscribed_topics: None,
            subscribed_regex: None,
            server_assignor: None,
            owned: None,
        };
        (self.epoch > 0 || self.in_flight.is_some()).then(|| self.translated(request, Tasks::default))
    }
}
