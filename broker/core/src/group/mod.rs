//! The group coordinator of one partition of `__consumer_offsets`. It knows the members of its groups, distributes partitions
//! among them, and stores their committed offsets.
//!
//! A [`GroupCoordinator`] lives as long as one leadership of its partition. Its state has two parts:
//!
//! - [`Groups`] is what the log describes: committed offsets, and all groups but classic ones. Only records change it.
//! - Members of classic groups, parked requests and timers exist only in memory, as in Kafka. The log has a classic group as
//!   of its last completed rebalance, and the next coordinator continues from there: members notice nothing.
//!
//! Differences from Kafka:
//!
//! - Replay accepts whatever compaction leaves, in any order (KAFKA-21102 and KAFKA-21117 stop the load in 4.3.1).
//! - If members vote for protocols with equal results, the first member decides, not the order of a hash table.
//! - The offset of a deleted topic is not returned for a new topic of that name, even if no coordinator saw the deletion.

mod admin;
mod assignors;
mod awaited_step;
mod changes;
mod classic;
mod config;
mod consumer;
mod inspect;
mod membership;
mod offsets;
mod refusal;
mod roster;
mod share;
mod state;
mod streams;
mod timers;
mod transactions;
mod waits;

pub use crate::coordinator::{Client, Now, RequestId};
pub use assignors::Assignor;
pub use config::{ConsumerGroupConfig, GroupConfig, GroupDefault, MigrationPolicy};
pub use refusal::refused;
pub use share::{StateAnswer, StateRequest, Ticket};
pub use state::Groups;

use crate::coordinator::{self, Batch, Call, Coordinated, Machine, Parked, Runtime, Timers, after_append};
use crate::metadata::MetadataImage;
use Task::Assignment;
use broker_planted::{Bug, planted};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::{CoordinatorFact, GroupDeleting, GroupState, MemberLeaving};
use broker_types::observation::{MemberRemoved, RebalanceTrigger, RemovalReason};
use broker_types::{CoordinatorKind, ErrorCode, GroupId, LeaderEpoch, MemberId, MonoTime, Observation, Offset};
use broker_wire::messages::groups::LeaveGroupRequest;
use broker_wire::records::groups::GroupRecord;
use broker_wire::{Request, Response};
use classic::{ClassicGroup, Step};
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use state::consumer_group::Consumers;
use state::streams_group::Streams;
use state::{Group, with_roster};
use std::collections::VecDeque;
use timers::Timer;

/// An event for the coordinator.
pub type Input = coordinator::Input<GroupRecord, StateAnswer>;

/// An action for its driver.
pub type Output = coordinator::Output<GroupRecord, StateRequest>;

/// What happens when records are committed.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
enum Task {
    /// The members of a classic group get their assignments in this generation.
    Assignment(GroupId, i32),
    StateJob(Ticket),
}

impl Coordinated for Groups {
    const KIND: CoordinatorKind = CoordinatorKind::Group;

    fn refused(request: &Request, _: i16, error: ErrorCode) -> Response {
        match (request, error) {
            // Clients look for a new coordinator after both.
            (Request::OffsetFetch(_), ErrorCode::CoordinatorNotAvailable) => {
                refused(request, ErrorCode::NotCoordinator)
            }
            _ => refused(request, error),
        }
    }

    fn facts_in(&self, batch: &Batch<GroupRecord>) -> Vec<CoordinatorFact> {
        state::offsets_in(batch)
    }

    fn facts(&self) -> Vec<CoordinatorFact> {
        self.stored_offsets()
    }
}

/// See the module's documentation.
#[derive(Clone, PartialEq, Debug)]
pub struct GroupCoordinator {
    config: GroupConfig,
    log: Runtime<Groups, Task>,
    image: MetadataImage,
    rng: ChaCha8Rng,
    /// All classic groups that have a protocol type. Others only have offsets.
    classic: LeanMap<GroupId, ClassicGroup>,
    /// The number of members in `classic`.
    classic_members: usize,
    timers: Timers<Timer>,
    /// KIP-848 groups whose epoch record has the hash of their topics as they are now.
    has_current_metadata: LeanSet<GroupId>,
    /// Their members that have got new partitions, and have not reported them yet.
    unconfirmed: LeanSet<(GroupId, broker_types::MemberId)>,
    /// The members of consumer and streams groups that have not reached their target assignment.
    awaited: LeanMap<(GroupId, MemberId), awaited_step::AwaitedStep>,
    /// The offset in the metadata log at which the newest topic was created, or a later one.
    topics_created_at: i64,
    /// Regular expressions that are still being matched, in the order of their next turns.
    resolutions: VecDeque<consumer::Resolution>,
    /// At most one for each share group.
    jobs: LeanMap<GroupId, share::Job>,
    /// Streams groups with members.
    streams: LeanMap<GroupId, streams::Live>,
}

impl GroupCoordinator {
    /// Starts to load a partition that this node leads in `epoch`. Its log begins at `start`, and everything below `end` is
    /// committed.
    #[must_use]
    pub fn new(
        config: GroupConfig,
        partition: i32,
        (epoch, start, end): (LeaderEpoch, Offset, Offset),
        image: MetadataImage,
        rng: ChaCha8Rng,
    ) -> Self {
        let topics_created_at = image.last_offset().map_or(-1, |offset| offset.0);
        GroupCoordinator {
            log: Runtime::new(partition, (epoch, start, end), config.offset_commit_timeout),
            config,
            image,
            rng,
            classic: LeanMap::new(),
            classic_members: 0,
            timers: Timers::default(),
            has_current_metadata: LeanSet::new(),
            topics_created_at,
            resolutions: VecDeque::new(),
            jobs: LeanMap::new(),
            streams: LeanMap::new(),
            unconfirmed: LeanSet::new(),
            awaited: LeanMap::new(),
        }
    }
}

impl Machine for GroupCoordinator {
    type Record = GroupRecord;
    type Event = StateAnswer;
    type Action = StateRequest;

    fn step(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Load(mut batch) => {
                if planted(Bug::G01) {
                    batch.records.retain(|record| !self.log.latest().has_offset_of(record));
                }
                self.log.load(&batch);
                if self.log.is_loaded() {
                    self.log.mend(Groups::mend);
                }
            }
            Input::Loaded => self.start(now, out),
            Input::Committed(end) => self.commit(now, end, out),
            Input::AppendFailed { base, error } => self.revert(now, base, error, out),
            Input::Metadata(image) => self.metadata_changed(now, image, out),
            Input::Request { id, client, version, request } => match request {
                request if self.log.is_loaded() => self.answer(&Call { id, client, version, now }, request, out),
                // Otherwise, members would look for another coordinator while this one loads.
                Request::Heartbeat(_) => {
                    let response = refused(&request, ErrorCode::None);
                    out.push(Output::Reply { id, response });
                }
                request => {
                    let response = refused(&request, ErrorCode::CoordinatorLoadInProgress);
                    out.push(Output::Reply { id, response });
                }
            },
            Input::Wakeup => self.wake(now, out),
            Input::Unload => self.unload(now, out),
            Input::Own(answer) => self.end_job(now, &answer.ticket, &answer.errors, out),
        }
    }

    fn wakeup(&self) -> Option<MonoTime> {
        self.timers.next().into_iter().chain(self.log.deadline()).min()
    }

    fn size(&self) -> (usize, usize) {
        (self.log.latest().groups().len(), self.classic_members + self.log.latest().consumer_members())
    }

    fn check_invariants(&self) {
        self.log.check_invariants();
        let classic = self.classic.values().map(ClassicGroup::size).sum::<usize>();
        let consumer = self.log.latest().groups().values().map(Group::size).sum::<usize>();
        assert_eq!(self.size().1, classic + consumer, "{classic} classic and {consumer} other members");
        for (name, group) in &self.classic {
            assert!(
                self.log.latest().get(name).and_then(Group::protocol).is_none(),
                "group {name} uses both protocols"
            );
            group.check_invariants(name);
        }
        // Halfway through a compacted log, a group can have parts of two different times.
        for (name, group) in self.log.latest().groups().iter().filter(|_| self.log.is_loaded()) {
            with_roster!(group, |roster| roster.check_invariants(name));
        }
    }
}

impl GroupCoordinator {
    fn answer(&mut self, call: &Call, request: Request, out: &mut Vec<Output>) {
        let Call { id, version, now, .. } = *call;
        if let Err(refusal) = self.check_type(now, &request, out) {
            return self.conclude(call, request, Err(refusal), out);
        }
        match request {
            Request::ShareGroupHeartbeat(ref body) => {
                let result = self.share_heartbeat(call, body, out);
                self.conclude(call, request, result.map(Response::ShareGroupHeartbeat), out);
            }
            Request::StreamsGroupHeartbeat(ref body) => {
                let result = self.streams_heartbeat(call, body, out);
                self.conclude(call, request, result.map(Response::StreamsGroupHeartbeat), out);
            }
            Request::ShareGroupDescribe(_) => {
                out.push(Output::Reply { id, response: self.describe_share_groups(&request) });
            }
            Request::StreamsGroupDescribe(_) => {
                out.push(Output::Reply { id, response: self.describe_streams_groups(&request) });
            }
            Request::DescribeShareGroupOffsets(body) => {
                out.push(Output::Reply { id, response: self.share_partitions(&body) });
            }
            Request::AlterShareGroupOffsets(_) | Request::DeleteShareGroupOffsets(_) => {
                self.change_share_states(call, request, out);
            }
            Request::DeleteGroups(ref body) if matches!(&body.groups[..], [name] if self.log.latest().get(name).and_then(Group::share).is_some()) =>
            {
                self.change_share_states(call, request, out);
            }
            Request::JoinGroup(body) => self.join_group(call, body, out),
            Request::SyncGroup(body) => self.sync_group(call, body, out),
            Request::Heartbeat(ref body) => {
                let error = self.heartbeat(now, body);
                let response = refused(&request, error);
                self.park(call, request, response, out);
            }
            Request::LeaveGroup(body) => {
                let response = self.leave_group(now, version, &body, out);
                self.park(call, Request::LeaveGroup(body), response, out);
            }
            Request::ConsumerGroupHeartbeat(body) => self.consumer_group_heartbeat(call, body, out),
            Request::ConsumerGroupDescribe(body) => {
                let response = self.describe_consumer_groups(&body);
                out.push(Output::Reply { id, response });
            }
            Request::OffsetCommit(body) => self.commit_offsets(call, body, out),
            Request::TxnOffsetCommit(body) => self.commit_offsets_in_transaction(call, body, out),
            Request::WriteTxnMarkers(body) => self.end_transaction(call, body, out),
            Request::OffsetFetch(body) => self.fetch_offsets(call, body, out),
            Request::OffsetDelete(body) => self.delete_offsets(call, body, out),
            Request::DeleteGroups(body) => self.delete_groups(call, body, out),
            Request::DescribeGroups(body) => {
                let response = self.describe_groups(version, &body);
                out.push(Output::Reply { id, response });
            }
            Request::ListGroups(body) => {
                let response = self.list_groups(&body);
                out.push(Output::Reply { id, response });
            }
            request => {
                let response = refused(&request, ErrorCode::UnsupportedVersion);
                out.push(Output::Reply { id, response });
            }
        }
    }

    /// Everything in the log is replayed. All members get a new session.
    fn start(&mut self, now: Now, out: &mut Vec<Output>) {
        self.log.finish_loading();
        self.log.mend(Groups::mend);
        let loaded = |(name, group): (_, &Group)| {
            let facts = if group.streams().is_some() { changes::facts::<Streams> } else { changes::facts::<Consumers> };
            facts(name, &Group::default(), group, self.log.epoch(), &self.image)
        };
        let reports: Vec<_> = self.log.latest().groups().iter().flat_map(loaded).collect();
        self.log.start(&reports, out);
        out.extend(reports.into_iter().map(Output::Observe));
        self.restore_members(now, out);
        self.timers.set(Timer::Offsets, now.mono + self.config.offsets_retention_check_interval);
    }

    /// Makes the state beside the log fit the log: after loading, and after a failed append took back changes.
    fn restore_members(&mut self, now: Now, out: &mut Vec<Output>) {
        let groups = self.log.latest().clone();
        for (name, value) in
            groups.classic_groups().filter(|(name, _)| !self.classic.contains_key(*name)).collect::<Vec<_>>()
        {
            self.add_classic(name, ClassicGroup::restored(value, now));
            self.change(now, name, out, |group, step| group.start_sessions(step));
            // The record may wait for followers. Members must not get its assignments before it is committed.
            let committed = self.log.committed().get(name).and_then(|group| group.classic.as_ref());
            if committed != Some(value) && !value.members.is_empty() {
                self.change(now, name, out, |group, step| group.rebalance(RebalanceTrigger::Coordinator, step));
            }
        }
        for (name, _) in groups.groups().iter().filter(|(_, group)| group.protocol().is_some()) {
            self.drop_classic(name, out);
        }
        self.restore_timers(now);
    }

    /// Writes records. They take effect at once for the next request, and `facts` are reported when they are committed.
    fn write(&mut self, records: Vec<GroupRecord>, facts: Vec<Observation>, out: &mut Vec<Output>) {
        if !records.is_empty() {
            let removals = removals(&facts);
            self.log.write(None, records, |_| facts, out);
            out.extend(removals);
        }
    }

    /// Answers a request when everything written so far is committed. That also proves that this node still leads.
    fn park(&mut self, call: &Call, request: Request, response: Response, out: &mut Vec<Output>) {
        self.log.park(call.now, call.id, call.version, request, response);
        self.release(call.now, out);
    }

    fn commit(&mut self, now: Now, end: Offset, out: &mut Vec<Output>) {
        if self.log.commit(end, out) {
            self.release(now, out);
        }
    }

    /// Handles everything that waited for the committed records.
    fn release(&mut self, now: Now, out: &mut Vec<Output>) {
        while let Some(task) = self.log.next_task(out) {
            match task {
                Assignment(name, generation) => {
                    self.change(now, &name, out, |group, step| group.assigned(generation, step));
                }
                Task::StateJob(ticket) => self.send_job(ticket, out),
            }
        }
    }

    /// Takes back the batch at `base` and all later ones, and refuses the requests that depend on them.
    fn revert(&mut self, now: Now, base: Offset, error: ErrorCode, out: &mut Vec<Output>) {
        self.has_current_metadata.clear();
        for (position, parked) in self.log.revert(base).into_iter().enumerate() {
            // Only the first batch was too large. Other groups must not get that fatal error.
            let error =
                if position > 0 && error == ErrorCode::MessageTooLarge { ErrorCode::RequestTimedOut } else { error };
            match parked {
                // The first request wrote the batch. The others have other producers, and must try again.
                Parked::Reply(id) if position == 0 && transactions::is_about_producer(error) => {
                    self.log.refuse(id, error, out);
                }
                Parked::Reply(id) => self.log.refuse(id, after_append(error), out),
                Parked::Task(Task::StateJob(ticket)) => self.end_job(now, &ticket, &[error], out),
                Parked::Task(Assignment(name, generation)) => {
                    let error = after_append(error);
                    self.change(now, &name, out, |group, step| group.assignment_failed(generation, error, step));
                }
            }
        }
        self.restore_members(now, out);
    }

    fn wake(&mut self, now: Now, out: &mut Vec<Output>) {
        self.log.refuse_overdue(now, out);
        while let Some(timer) = self.timers.pop(now.mono) {
            if self.member_timer_over(now, &timer, out) {
                continue;
            }
            match timer {
                Timer::Join(name) => self.change(now, &name, out, ClassicGroup::join_phase_over),
                Timer::Sync(name) => self.change(now, &name, out, ClassicGroup::sync_phase_over),
                Timer::Session(name, member) => {
                    self.change(now, &name, out, |group, step| group.session_over(&member, step));
                }
                Timer::Rebalance(..) => {}
                Timer::StateJob(name) => self.fail_job(&name, ErrorCode::CoordinatorNotAvailable, out),
                Timer::Regexes => self.continue_resolving(now, out),
                Timer::Offsets => {
                    self.timers.set(Timer::Offsets, now.mono + self.config.offsets_retention_check_interval);
                    self.expire_offsets(now, out);
                }
            }
        }
    }

    fn unload(&mut self, now: Now, out: &mut Vec<Output>) {
        self.end_waits(now.mono, out);
        self.log.refuse_all(out);
        while let Some(name) = self.jobs.keys().next().cloned() {
            self.fail_job(&name, ErrorCode::NotCoordinator, out);
        }
        self.log.revert(self.log.committed_end());
        self.classic_members = 0;
        for (name, mut group) in std::mem::take(&mut self.classic) {
            group.end_waits(now.mono, &name, out);
            group.refuse_all(ErrorCode::NotCoordinator, out);
        }
        if self.log.is_loaded() {
            out.push(Output::Observe(self.log.unloaded()));
        }
    }

    fn add_classic(&mut self, name: &GroupId, group: ClassicGroup) {
        self.classic_members += group.size();
        self.classic.insert(name.clone(), group);
    }

    /// Changes a classic group, and writes the records that this requires.
    fn change(
        &mut self,
        now: Now,
        name: &GroupId,
        out: &mut Vec<Output>,
        change: impl FnOnce(&mut ClassicGroup, &mut Step<'_>),
    ) {
        let Some(group) = self.classic.get_mut(name) else { return };
        let mut step = Step { now, name, config: &self.config, timers: &mut self.timers, out, record: None };
        self.classic_members -= group.size();
        change(group, &mut step);
        self.classic_members += group.size();
        if let Some(record) = step.record {
            self.write_classic(name, record, out);
        }
    }

    /// A new member id, as Kafka builds it: a readable prefix and a random UUID.
    fn new_member_id(&mut self, prefix: &str) -> MemberId {
        let bits = u128::from(self.rng.next_u64()) << 64 | u128::from(self.rng.next_u64());
        let hex = format!("{bits:032x}");
        let parts = [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]];
        // A client's id may be as long as a string can be. With all of it, the list of members could not be sent or stored.
        MemberId(format!("{prefix:.1000}-{}", parts.join("-")).into())
    }
}

/// The announcements of the removals among `facts`. They do not wait for the commit.
fn removals(facts: &[Observation]) -> Vec<Output> {
    let removals = facts.iter().filter_map(|fact| match fact {
        Observation::GroupChanged(fact) if fact.state == GroupState::Dead => {
            Some(GroupDeleting { group: fact.group.clone() }.into())
        }
        Observation::MemberGone(fact) => {
            Some(MemberLeaving { group: fact.group.clone(), member: fact.member.clone() }.into())
        }
        _ => None,
    });
    removals.map(Output::Observe).collect()
}

fn removal(group: &GroupId, member: &MemberId, reason: RemovalReason) -> Output {
    Output::Observe(MemberRemoved { group: group.clone(), member: member.clone(), reason }.into())
}

/// Whether all members of a LeaveGroup request are named by their ids alone.
fn only_member(body: &LeaveGroupRequest) -> Option<&MemberId> {
    match &body.members.0[..] {
        [member] => Some(&member.member),
        _ => None,
    }
}
