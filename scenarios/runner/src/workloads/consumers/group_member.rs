//! Consumers that share the partitions of a topic as members of a group.

use super::consume;
use super::consume::{Seeks, asked_at, keep_busy, report_resets};
use super::polling::Polling;
use super::subscription::Subscriber;
use crate::cluster::group_members::{Members, next_membership};
use crate::history::polls_of;
use crate::workloads::Scene;
use broker_client::{
    Assignor, ClientConfig, ConsumedRecord, ConsumerEvent, GroupConfig, GroupConsumer, GroupEvent, OwnedPartition,
};
use broker_env::{SharedEnv, Task};
use broker_types::observation::Awaited;
use broker_types::{ErrorCode, GroupId, MonoTime, TopicPartition};
use checker::{ClientFailure, ClientRole, SessionId, SimTime};
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use scenarios_file::default_heartbeat_interval;
use scenarios_file::{
    AutoOffsetReset, CommitMode, Consume, DurationRange, Fetching, GroupAssignor, GroupMembership, GroupProtocol,
};
use std::time::Duration;

const POLL: Duration = Duration::from_millis(500);
/// The pause before a consumer that has failed is replaced.
pub(crate) const RESTART: Duration = Duration::from_secs(1);
/// After so many commits, a member reads the committed offsets. This shows whether the group still has them.
const COMMITS_PER_LOOKUP: u32 = 8;
/// Runs the consumer with this number in [`Members`](crate::workloads::members::Members).
pub(crate) fn run(env: SharedEnv, scene: Scene, workload: Consume, group: GroupMembership, number: usize) -> Task {
    Box::pin(async move {
        let members = &scene.shared.members;
        let mut orders = members.orders(number);
        let name = Members::name(number);
        let config = ClientConfig {
            metadata_max_age: scene.metadata_max_age(),
            ..scene.config_with_timeout(&name, workload.fetching.request_timeout)
        };
        let client = scene.client_of(env.clone(), config);
        let mut rng = env.entropy(&format!("workload/{name}"));
        while let Some(order) = next_membership(&mut orders).await {
            let session = scene.recorder.session();
            if let Some(former) = members.set_session(number, session) {
                scene.recorder.abandon(former, scene.now());
            }
            let process = group.threads.map(|threads| format!("process-{}", number / threads as usize).into());
            let changelog_replicas = scene.shared.settings(|settings| {
                let cluster = &settings.scenario.cluster;
                cluster.config.get("group.streams.num.standby.replicas").and(cluster.offsets_replicas().try_into().ok())
            });
            let mut consumer = GroupConsumer::new(
                &client,
                GroupConfig { changelog_replicas, process, ..config_of(&workload, &group, &name) },
            );
            let subscriber = Subscriber::new(&client, &mut consumer, &workload, &group);
            let mut member = Member::new(&env, &scene, session, consumer, &name, &group);
            member.polling = Polling::new(session, &workload.fetching);
            member.reset = workload.fetching.auto_offset_reset;
            member.poll_pause = workload.fetching.poll_pause.unwrap_or_default().0;
            member.work(subscriber, &group, &mut rng, || *orders.borrow() == order).await;
        }
        members.finished(number);
        std::future::pending::<()>().await;
    })
}

pub(crate) fn config_of(workload: &Consume, group: &GroupMembership, name: &str) -> GroupConfig {
    GroupConfig {
        instance: group.static_members.then(|| name.into()),
        protocol: match group.protocol {
            GroupProtocol::Classic | GroupProtocol::Cooperative => broker_client::GroupProtocol::Classic,
            GroupProtocol::Consumer | GroupProtocol::Share => broker_client::GroupProtocol::Consumer,
            GroupProtocol::Streams => broker_client::GroupProtocol::Streams,
        },
        assignors: match group.protocol {
            GroupProtocol::Cooperative => vec![Assignor::CooperativeSticky],
            _ if group.assignor == Some(GroupAssignor::Uniform) => vec![Assignor::CooperativeSticky, Assignor::Range],
            _ => vec![Assignor::Range, Assignor::CooperativeSticky],
        },
        session_timeout: group.session_timeout.0,
        heartbeat_interval: group.heartbeat_interval.unwrap_or(default_heartbeat_interval(group.session_timeout)).0,
        max_poll_interval: group.max_poll_interval.0,
        auto_commit: group.commit == CommitMode::Auto,
        remote_assignor: group.assignor.map(|assignor| assignor.name().into()),
        consumer: consume::config_of(workload),
        ..GroupConfig::new(&group.group)
    }
}

/// A member from its first JoinGroup until it leaves.
pub(crate) struct Member<'a> {
    env: &'a SharedEnv,
    scene: &'a Scene,
    session: SessionId,
    pub(crate) consumer: GroupConsumer,
    /// Partitions without a fetch since they were assigned, with the time of that. Their first positions come from the group.
    unread: Vec<(TopicPartition, MonoTime)>,
    /// The next poll gives these partitions up.
    revoking: Vec<OwnedPartition>,
    seeks: Seeks,
    polling: Polling,
    commits: u32,
    name: &'a str,
    created: SimTime,
    max_poll_interval: Duration,
    polled_at: (MonoTime, SimTime),
    /// It has exceeded `max_poll_interval` at least once.
    was_slow: bool,
    reset: AutoOffsetReset,
    /// The partitions that [`Member::start_first_partitions`] has sent to the start, until they have a position.
    starting: Vec<TopicPartition>,
    poll_pause: Duration,
    /// It got a fatal error, and has to be replaced.
    pub(crate) has_failed: bool,
}

impl<'a> Member<'a> {
    pub(crate) fn new(
        env: &'a SharedEnv,
        scene: &'a Scene,
        session: SessionId,
        consumer: GroupConsumer,
        name: &'a str,
        group: &GroupMembership,
    ) -> Self {
        Member {
            env,
            scene,
            session,
            consumer,
            unread: Vec::new(),
            revoking: Vec::new(),
            seeks: Seeks::default(),
            polling: Polling::new(session, &Fetching::default()),
            commits: 0,
            name,
            created: scene.now(),
            max_poll_interval: group.max_poll_interval.0,
            polled_at: (env.mono(), scene.now()),
            was_slow: false,
            reset: AutoOffsetReset::Earliest,
            starting: Vec::new(),
            poll_pause: Duration::ZERO,
            has_failed: false,
        }
    }

    /// Polls, processes and commits until the consumer fails or `goes_on` returns false. Then leaves the group.
    async fn work(
        mut self,
        mut subscriber: Subscriber,
        group: &GroupMembership,
        rng: &mut ChaCha8Rng,
        goes_on: impl Fn() -> bool,
    ) {
        let id = GroupId::from(group.group.as_str());
        let mut committed = Vec::new();
        while goes_on() && !self.has_failed {
            subscriber.update(&mut self.consumer);
            let records = self.poll(&id).await.len();
            if !self.revoking.is_empty() && !group.revoke_delay.max.0.is_zero() {
                keep_busy(self.env, self.scene, draw(rng, group.revoke_delay)).await;
            }
            let time: Duration = (0..records).map(|_| draw(rng, group.processing)).sum();
            let time = time + self.poll_pause * u32::from(records > 0);
            if !time.is_zero() {
                self.scene.shared.facts(|facts| facts.add_work(self.name, records as u64, time));
                keep_busy(self.env, self.scene, time).await;
            }
            // Markers move a position without records, and a failed commit has to be repeated.
            if group.commit == CommitMode::AfterProcessing {
                let positions =
                    self.consumer.assignment().into_iter().filter_map(|one| Some((self.consumer.position(&one)?, one)));
                let positions: Vec<_> = positions.collect();
                if records > 0 || (!positions.is_empty() && positions != committed) {
                    let is_committed = self.scene.waiting_for(Awaited::Results, self.commit(&id)).await;
                    committed = if is_committed { positions } else { Vec::new() };
                }
            }
        }
        self.leave(&id).await;
    }

    pub(crate) async fn leave(self, group: &GroupId) {
        let Member { env, scene, session, consumer, has_failed, .. } = self;
        let owned = consumer.assignment().into_iter().map(|partition| OwnedPartition { partition, topic_id: None });
        let now = scene.now();
        scene.recorder.revoked(session, now, now, group, &owned.collect::<Vec<_>>());
        for event in consumer.close().await {
            record(env, scene, session, &event);
        }
        if has_failed {
            env.sleep(RESTART).await;
        }
    }

    pub(crate) async fn poll(&mut self, group: &GroupId) -> Vec<ConsumedRecord> {
        let now = self.scene.now();
        self.scene.recorder.revoked(self.session, now, now, group, &std::mem::take(&mut self.revoking));
        if self.env.mono().since(self.polled_at.0) >= self.max_poll_interval {
            self.was_slow = true;
            self.scene.recorder.note_member(|notes| notes.slow_polls.push((self.session, self.polled_at.1)));
        }
        let polled = self.consumer.poll(POLL).await;
        self.polled_at = (self.env.mono(), self.scene.now());
        self.polling.polled(self.scene, now, &polled.fetched);
        for event in &polled.events {
            record(self.env, self.scene, self.session, event);
            match event {
                GroupEvent::Assigned(rebalance) => {
                    self.polling.assign(self.polled_at.1, rebalance.owned.iter().map(|owned| owned.partition.clone()));
                    self.unread
                        .extend(rebalance.partitions.iter().map(|owned| (owned.partition.clone(), rebalance.at)));
                }
                GroupEvent::Revoking(rebalance) => {
                    self.revoking.clone_from(&rebalance.partitions);
                    rebalance.partitions.iter().for_each(|owned| self.polling.revoke(&owned.partition));
                }
                GroupEvent::Lost(_) => self.polling.assign(self.polled_at.1, []),
                GroupEvent::Committed(Ok(facts)) => self.scene.shared.members.note_commit(group, &facts.offsets),
                GroupEvent::FoundOffsets(found) if self.reset == AutoOffsetReset::LatestAfterStart => {
                    let missing = found.offsets.iter().filter(|(_, committed)| committed.is_none());
                    self.start_first_partitions(group, missing.map(|(owned, _)| &owned.partition));
                }
                GroupEvent::Failed(error) if is_fatal(error.code) => self.fail(group, error.code),
                _ => {}
            }
        }
        let fetched = &polled.fetched;
        report_resets(self.scene, &fetched.events);
        let resets = if self.reset == AutoOffsetReset::Earliest { &[][..] } else { &fetched.events };
        for event in resets {
            match event {
                ConsumerEvent::Positioned { partition, from: None, .. } if self.starting.contains(partition) => {
                    self.starting.retain(|other| other != partition);
                }
                ConsumerEvent::Positioned { partition, from, to } => {
                    let skipped = (group.to_string(), partition.to_string(), from.unwrap_or_default()..*to);
                    self.scene.recorder.note_member(|notes| notes.skipped.push(skipped));
                }
                ConsumerEvent::TopicReplaced { partition, position } => {
                    let kept = (group.to_string(), *partition, *position);
                    self.scene.recorder.note_member(|notes| notes.kept_positions.push(kept));
                }
                ConsumerEvent::Truncated { .. } | ConsumerEvent::Failed(_) => {}
            }
        }
        let mut sought = self.seeks.of(fetched);
        sought.extend(self.unread.iter().map(|(partition, _)| partition.clone()));
        let (returned, asked) = (self.scene.now(), asked_at(self.env, self.scene));
        for (invoked, poll) in polls_of(fetched, false, &sought, asked) {
            self.scene.recorder.polled(self.session, invoked, returned, poll);
        }
        // The response to an older fetch can still arrive.
        self.unread.retain(|(partition, since)| {
            fetched.facts.iter().all(|facts| facts.partition != *partition || facts.asked_at < *since)
        });
        polled.fetched.records
    }

    /// Moves to the start of each partition that the scenario begins with, unless the group has lost an offset there.
    /// A group that was already running would have an offset before the first record.
    fn start_first_partitions<'p>(&mut self, group: &GroupId, partitions: impl Iterator<Item = &'p TopicPartition>) {
        let shared = &self.scene.shared;
        for partition in partitions {
            let is_first = shared.settings(|settings| {
                let topic = settings.scenario.topics.iter().find(|topic| topic.name == partition.topic.as_str());
                topic.is_some_and(|topic| i64::from(partition.partition) < i64::from(topic.partitions))
            });
            self.starting.retain(|other| other != partition);
            if is_first && !shared.members.has_committed(group, partition) && self.consumer.seek_to_beginning(partition)
            {
                self.starting.push(partition.clone());
            }
        }
    }

    fn fail(&mut self, group: &GroupId, code: ErrorCode) {
        self.has_failed = true;
        self.scene.shared.client_failed(ClientFailure {
            client: self.name.to_owned(),
            role: ClientRole::Member(group.clone()),
            code,
            since: self.created,
            at: self.scene.now(),
            was_disturbed: self.was_slow,
        });
    }

    /// Goes back to the committed offsets, but not before its `own` last commit, which a deposed coordinator lacks.
    /// Returns whether the offsets were found.
    pub(crate) async fn rewind(&mut self, own: &[broker_client::CommittedPartition]) -> bool {
        let partitions = self.consumer.assignment();
        let asked = self.scene.now();
        let Ok(found) = self.consumer.committed(&partitions).await else { return false };
        self.scene.recorder.found_offsets(self.session, asked, self.scene.now(), &found);
        for (owned, committed) in &found.offsets {
            let own = own.iter().find(|own| own.partition == owned.partition && own.topic_id == owned.topic_id);
            match committed.iter().chain(own.map(|own| &own.committed)).map(|committed| committed.offset).max() {
                Some(offset) => self.consumer.seek(&owned.partition, offset),
                None => self.consumer.seek_to_beginning(&owned.partition),
            };
            self.unread.push((owned.partition.clone(), self.env.mono()));
        }
        true
    }

    /// Commits everything that was processed, and returns whether that succeeded.
    pub(crate) async fn commit(&mut self, group: &GroupId) -> bool {
        let now = || self.scene.now();
        let commit = self.consumer.commit();
        let op = self.scene.recorder.commit(self.session, now(), group, commit.offsets());
        let result = commit.await;
        self.scene.recorder.committed(op, now(), &result);
        if let Ok(facts) = &result {
            self.scene.shared.members.note_commit(group, &facts.offsets);
        }
        self.commits += 1;
        if self.commits.is_multiple_of(COMMITS_PER_LOOKUP) {
            let asked = now();
            if let Ok(found) = self.consumer.committed(&self.consumer.assignment()).await {
                self.scene.recorder.found_offsets(self.session, asked, now(), &found);
            }
        }
        result.is_ok()
    }
}

/// Whether a consumer has to be replaced. After other errors, it repeats its lookup of offsets or joins again by itself.
fn is_fatal(code: ErrorCode) -> bool {
    !code.is_retriable() && !matches!(code, ErrorCode::UnknownMemberId | ErrorCode::StaleMemberEpoch)
}

/// Adds an event of a group to the history.
fn record(env: &SharedEnv, scene: &Scene, session: SessionId, event: &GroupEvent) {
    let (recorder, now, asked) = (&scene.recorder, scene.now(), asked_at(env, scene));
    match event {
        GroupEvent::Assigned(rebalance) => recorder.assigned(session, now, rebalance),
        GroupEvent::Committed(result) => {
            let facts = match result {
                Ok(facts) => facts,
                Err(error) => &error.facts,
            };
            // Otherwise, the member has sent no request.
            if let Some(asked_at) = facts.asked_at {
                let op = recorder.commit(session, asked(asked_at), &facts.group, &facts.offsets);
                recorder.committed(op, now, result);
            }
        }
        GroupEvent::FoundOffsets(found) => recorder.found_offsets(session, asked(found.asked_at), now, found),
        GroupEvent::Failed(error) => tracing::warn!(%error, "a member of a group failed"),
        GroupEvent::Lost(lost) => {
            let ago = u64::try_from(env.mono().since(lost.at).as_nanos()).unwrap_or(u64::MAX);
            let at = SimTime(now.0.saturating_sub(ago));
            recorder.revoked(session, at, now, &lost.group, &lost.partitions);
        }
        // The next poll gives the partitions up.
        GroupEvent::Revoking(_) => {}
    }
}

pub(crate) fn draw(rng: &mut ChaCha8Rng, range: DurationRange) -> Duration {
    let (min, max) = (range.min.nanos(), range.max.nanos());
    Duration::from_nanos(min + rng.next_u64() % (max - min + 1))
}
