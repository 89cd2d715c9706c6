//! Creates, resets and deletes a group's states at the share coordinators.
//!
//! 1. A record announces the change, in a new group epoch. That epoch fences all earlier requests for the same states (KAFKA-20910).
//! 2. When it is committed, the share coordinators are asked.
//! 3. A second record has the result. After a failure, the next heartbeat or the administrator starts again.

use crate::coordinator::Call;
use crate::group::refusal::{Refusal, refuse, refused};
use crate::group::roster::Draft;
use crate::group::state::share_group::{Phase, Sharers, states_record};
use crate::group::timers::Timer;
use crate::group::{GroupCoordinator, Now, Output, Task};
use crate::metadata::MetadataImage;
use broker_planted::{Bug, planted};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{ErrorCode, GroupId, LeaderEpoch, Offset, TopicId, TopicIdPartition};
use broker_wire::messages::share::*;
use broker_wire::messages::share_state::*;
use broker_wire::{Request, Response};

/// Identifies a [`StateRequest`], also among those of earlier coordinators.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Ticket(GroupId, LeaderEpoch, Offset);

/// Send each partition of a request to its share coordinator.
#[derive(Clone, PartialEq, Debug)]
pub struct StateRequest {
    pub ticket: Ticket,
    pub request: Box<Request>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StateAnswer {
    pub ticket: Ticket,
    pub errors: Vec<ErrorCode>,
}

/// An administrator's request, with its response in case of success.
type Caller = (Call, Request, Response);
type Starts = Vec<(TopicIdPartition, Option<Offset>)>;

#[derive(Clone, PartialEq, Debug)]
pub(in crate::group) struct Job {
    ticket: Ticket,
    request: Request,
    caller: Option<Caller>,
}

impl Job {
    pub(super) fn needs_empty_group(&self) -> bool {
        self.caller.is_some()
    }
}

pub(super) fn busy<T>() -> Result<T, Refusal> {
    refuse(ErrorCode::CoordinatorLoadInProgress, "The offsets of the group are being changed.")
}

impl GroupCoordinator {
    /// The subscribed partitions that need a state now.
    pub(super) fn without_state(&self, draft: &Draft<Sharers>) -> Starts {
        let (own, mut missing) = (&draft.group.own, Starts::new());
        for topic in own
            .topics
            .keys()
            .filter(|_| !self.jobs.contains_key(&draft.name))
            .filter_map(|name| self.image.topic_by_name(name))
        {
            let known: LeanSet<_> = own.initialized(topic.id).collect();
            for &partition in topic.partitions.keys().filter(|partition| !known.contains(partition)) {
                // All records of a partition that was added later are new to the group (KAFKA-20742).
                let is_added = !known.is_empty() && !planted(Bug::Q10);
                missing.push((TopicIdPartition { topic: topic.id, partition }, is_added.then_some(Offset::ZERO)));
            }
        }
        missing
    }

    pub(super) fn initialize(
        &mut self,
        now: Now,
        mut draft: Draft<Sharers>,
        starts: Starts,
        caller: Option<Caller>,
        out: &mut Vec<Output>,
    ) {
        let (mut states, state_epoch) = (draft.group.own.states.clone(), draft.group.epoch());
        for (id, _) in &starts {
            let Some(topic) = self.image.topic(id.topic) else { continue };
            let (_, partitions) = states.entry(topic.id).or_insert_with(|| (topic.name.clone(), LeanMap::new()));
            partitions.entry(id.partition).or_insert(Phase::Initializing);
        }
        draft.push(states_record(&draft.name, &states));
        let topics = OfTopic::list(
            starts
                .into_iter()
                .map(|(id, start)| (id.topic, InitialState { partition: id.partition, state_epoch, start })),
        );
        let request =
            Request::InitializeShareGroupState(InitializeShareGroupStateRequest { group: draft.name.clone(), topics });
        self.begin_job(now, draft, request, caller, out);
    }

    fn begin_job(
        &mut self,
        now: Now,
        draft: Draft<Sharers>,
        request: Request,
        caller: Option<Caller>,
        out: &mut Vec<Output>,
    ) {
        let name = draft.name.clone();
        self.write_draft(now, draft, out);
        let ticket = Ticket(name.clone(), self.log.epoch(), self.log.end());
        self.log.park_task(Task::StateJob(ticket.clone()));
        self.timers.set(Timer::StateJob(name.clone()), now.mono + self.config.offset_commit_timeout);
        self.jobs.insert(name, Job { ticket, request, caller });
    }

    pub(in crate::group) fn send_job(&mut self, ticket: Ticket, out: &mut Vec<Output>) {
        if let Some(job) = self.jobs.get(&ticket.0).filter(|job| job.ticket == ticket) {
            self.timers.cancel(&Timer::StateJob(ticket.0.clone()));
            out.push(Output::Own(StateRequest { ticket, request: job.request.clone().into() }));
        }
    }

    fn take_job(&mut self, name: &GroupId) -> Option<Job> {
        self.timers.cancel(&Timer::StateJob(name.clone()));
        self.has_current_metadata.remove(name);
        self.jobs.remove(name)
    }

    pub(in crate::group) fn fail_job(&mut self, name: &GroupId, error: ErrorCode, out: &mut Vec<Output>) {
        if let Some((call, request, _)) = self.take_job(name).and_then(|job| job.caller) {
            out.push(Output::Reply { id: call.id, response: refused(&request, error) });
        }
    }

    pub(in crate::group) fn end_job(&mut self, now: Now, ticket: &Ticket, errors: &[ErrorCode], out: &mut Vec<Output>) {
        let name = &ticket.0;
        let Some(job) = self.jobs.get(name).filter(|job| job.ticket == *ticket) else { return };
        // A newer state exists if the group's own records were lost. Only an administrator has to replace it.
        let error = errors.iter().find(|error| job.caller.is_some() || **error != ErrorCode::FencedStateEpoch);
        let (None, Ok(group)) = (error, self.log.latest().roster::<Sharers>(name)) else {
            return self.fail_job(name, ErrorCode::CoordinatorNotAvailable, out);
        };
        let (mut states, mut draft) = (group.own.states.clone(), Draft::new(name, group.clone()));
        let Some(Job { request, caller, .. }) = self.take_job(name) else { return };
        match request {
            Request::InitializeShareGroupState(body) => {
                for (topic, state) in OfTopic::entries(&body.topics) {
                    states
                        .get_mut(&topic)
                        .into_iter()
                        .for_each(|(_, partitions)| _ = partitions.insert(state.partition, Phase::Initialized));
                }
            }
            Request::DeleteShareGroupState(body) => body.topics.iter().for_each(|of| _ = states.remove(&of.topic)),
            _ => {}
        }
        if let Some((_, Request::DeleteGroups(_), _)) = caller {
            draft.delete();
        } else {
            draft.push(states_record(name, &states));
            draft.next_epoch(draft.hash());
        }
        self.write_draft(now, draft, out);
        if let Some((call, request, response)) = caller {
            self.park(&Call { now, ..call }, request, response, out);
        }
    }

    /// AlterShareGroupOffsets, DeleteShareGroupOffsets, and DeleteGroups for one share group.
    pub(in crate::group) fn change_share_states(&mut self, call: &Call, request: Request, out: &mut Vec<Output>) {
        let mut draft = match self.empty_share_group(&request) {
            Ok(draft) => draft,
            Err(refusal) => return self.conclude(call, request, Err(refusal), out),
        };
        draft.next_epoch(draft.hash());
        let mut states = draft.group.own.states.clone();
        let (topics, response): (LeanSet<TopicId>, _) = match &request {
            Request::AlterShareGroupOffsets(body) => {
                let (starts, response) = self.new_starts(&draft.group.own, body);
                return self.initialize(call.now, draft, starts, Some((call.clone(), request, response)), out);
            }
            Request::DeleteShareGroupOffsets(body) => {
                let topics = body.topics.iter().map(|TopicToForget { name }| {
                    let known = self.image.topic_ids().get(name).copied().filter(|id| states.contains_key(id));
                    let error = known.map_or(ErrorCode::UnknownTopicOrPartition, |_| ErrorCode::None);
                    let error_message = known.is_none().then(|| "The group has no offsets for this topic.".into());
                    ForgottenTopic { name: name.clone(), topic: known.unwrap_or_default(), error, error_message }
                });
                let body = DeleteShareGroupOffsetsResponse { topics: topics.collect(), ..Default::default() };
                (body.topics.iter().map(|result| result.topic).collect(), Response::DeleteShareGroupOffsets(body))
            }
            _ => (states.keys().copied().collect(), refused(&request, ErrorCode::None)),
        };
        let mut doomed = Vec::new();
        for topic in topics.into_iter().filter_map(|id| self.image.topic(id)) {
            states.get_mut(&topic.id).into_iter().for_each(|(_, partitions)| partitions.clear());
            doomed.extend(topic.partitions.keys().map(|&partition| (topic.id, StateToDelete { partition })));
        }
        draft.push(states_record(&draft.name, &states));
        let deletion = Request::DeleteShareGroupState(DeleteShareGroupStateRequest {
            group: draft.name.clone(),
            topics: OfTopic::list(doomed),
        });
        self.begin_job(call.now, draft, deletion, Some((call.clone(), request, response)), out);
    }

    fn empty_share_group(&self, request: &Request) -> Result<Draft<Sharers>, Refusal> {
        let Some(name) = request.group().filter(|name| !name.as_str().is_empty()) else {
            return refuse(ErrorCode::InvalidGroupId, "The group id is empty.");
        };
        let draft = match request {
            Request::AlterShareGroupOffsets(_) => self.existing_or_new(name, false)?,
            _ => Draft::new(name, self.log.latest().roster(name)?.clone()),
        };
        match () {
            () if draft.group.size() > 0 => refuse(ErrorCode::NonEmptyGroup, "The group has members."),
            () if self.jobs.contains_key(name) => busy(),
            () => Ok(draft),
        }
    }

    fn new_starts(&self, own: &Sharers, body: &AlterShareGroupOffsetsRequest) -> (Starts, Response) {
        let mut starts = LeanMap::new();
        let topics = body.topics.iter().map(|NewStarts { name, partitions }| {
            let known = self.image.topic_by_name(name);
            let topic = known.map(|known| known.id).unwrap_or_default();
            // Otherwise its other partitions would later count as added ones.
            if let Some(known) = known.filter(|_| own.initialized(topic).next().is_none()) {
                known
                    .partitions
                    .keys()
                    .for_each(|&partition| _ = starts.entry(TopicIdPartition { topic, partition }).or_insert(None));
            }
            let results = partitions.iter().map(|&NewStart { partition, start }| {
                let id = TopicIdPartition { topic, partition };
                let error = match self.image.partition(id) {
                    None => ErrorCode::UnknownTopicOrPartition,
                    Some(_) if start.is_some_and(|start| start < Offset::ZERO) => ErrorCode::InvalidRequest,
                    Some(_) => ErrorCode::None,
                };
                starts.extend(error.is_none().then_some((id, start)));
                StateResult { partition, error, error_message: None }
            });
            AlteredStarts { name: name.clone(), topic, partitions: results.collect() }
        });
        let response = AlterShareGroupOffsetsResponse { topics: topics.collect(), ..Default::default() };
        (starts.into_iter().collect(), Response::AlterShareGroupOffsets(response))
    }

    /// The share coordinators delete the states of deleted topics by themselves.
    pub(in crate::group) fn forget_share_topics(&mut self, now: Now, former: &MetadataImage, out: &mut Vec<Output>) {
        for (name, group) in
            self.log.latest().groups().clone().iter().filter_map(|(name, group)| Some((name, group.share()?)))
        {
            let mut states = group.own.states.clone();
            for topic in
                group.own.states.keys().filter(|id| former.topic(**id).is_some() && self.image.topic(**id).is_none())
            {
                states.remove(topic);
            }
            if states.len() < group.own.states.len() {
                let mut draft = Draft::new(name, group.clone());
                draft.push(states_record(name, &states));
                self.write_draft(now, draft, out);
            }
        }
    }
}
