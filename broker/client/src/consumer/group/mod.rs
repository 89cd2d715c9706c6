//! The group consumer: members of a group share the partitions of their topics.
//!
//! A small task sends heartbeats and commits, so that they go on while the application handles records. Everything that
//! changes the application's partitions happens in [`GroupConsumer::poll`]. [`machine::Machine`] makes the decisions.

mod assignors;
mod classic;
mod consumer_protocol;
mod events;
mod machine;
mod offsets;
mod ownership;
mod requests;
mod streams;
mod subscription;
mod task;
#[cfg(test)]
mod tests;

pub use assignors::Assignor;
pub use events::{
    Commit, CommitError, CommitFacts, CommittedOffsets, CommittedPartition, GroupEvent, GroupPolled, OffsetAndMetadata,
    OwnedPartition, Rebalance,
};

pub(crate) use requests::{commit_topics, find_coordinator, lookup_topics};
pub(crate) use subscription::assigned_partitions;

use super::{Consumer, ConsumerConfig, Polled};
use crate::backoff::Backoff;
use crate::client::Client;
use crate::error::ClientError;
use crate::signal::lock;
use broker_types::{ErrorCode, GroupId, MemberId, MonoTime, Offset, TopicName, TopicPartition, Uuid};
use classic::Classic;
use consumer_protocol::ConsumerProtocol;
use machine::{Machine, Membership, Report};
use rand_core::Rng;
use requests::{Identity, Requests};
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use task::{Shared, Waiter, keep_membership};
use tokio::sync::{Notify, oneshot};

/// `group.protocol`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub enum GroupProtocol {
    /// `classic`: one member assigns the partitions for all.
    #[default]
    Classic,
    /// `consumer`: the coordinator assigns them, member by member (KIP-848).
    Consumer,
    /// KIP-1071. Each subscribed topic is a subtopology, so that a task is one partition.
    Streams,
}

/// The configuration of a group consumer. Names, meanings and defaults are those of Kafka.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupConfig {
    /// `group.id`.
    pub group: GroupId,
    /// `group.instance.id`: makes the member static (KIP-345). It can restart without a rebalance.
    pub instance: Option<Arc<str>>,
    /// `group.protocol`.
    pub protocol: GroupProtocol,
    /// `session.timeout.ms`, for the classic protocol.
    pub session_timeout: Duration,
    /// `heartbeat.interval.ms`, for the classic protocol.
    pub heartbeat_interval: Duration,
    /// `max.poll.interval.ms`: a member that does not poll in time leaves until its next poll. A static classic member only
    /// stops its heartbeats. Also limits how long a rebalance waits for this member.
    pub max_poll_interval: Duration,
    /// `enable.auto.commit`: commits the positions in polls, before partitions are given up, and in
    /// [`GroupConsumer::close`].
    pub auto_commit: bool,
    /// `auto.commit.interval.ms`.
    pub auto_commit_interval: Duration,
    /// `partition.assignment.strategy`, for the classic protocol.
    pub assignors: Vec<Assignor>,
    /// `group.remote.assignor`, for the consumer protocol. `None` leaves it to the group.
    pub remote_assignor: Option<Arc<str>>,
    /// With [`GroupProtocol::Streams`]: each subtopology has a changelog with this many replicas, and thus standby tasks.
    pub changelog_replicas: Option<i16>,
    /// The process id of a member of a streams group. `None` for a process of its own.
    pub process: Option<Arc<str>>,
    /// The configuration of fetches, and the position of partitions without a committed offset.
    pub consumer: ConsumerConfig,
}

impl GroupConfig {
    /// Returns the default configuration for a group.
    #[must_use]
    pub fn new(group: &str) -> Self {
        GroupConfig {
            group: GroupId::from(group),
            instance: None,
            protocol: GroupProtocol::Classic,
            session_timeout: Duration::from_secs(45),
            heartbeat_interval: Duration::from_secs(3),
            max_poll_interval: Duration::from_secs(300),
            auto_commit: true,
            auto_commit_interval: Duration::from_secs(5),
            assignors: vec![Assignor::Range, Assignor::CooperativeSticky],
            remote_assignor: None,
            changelog_replicas: None,
            process: None,
            consumer: ConsumerConfig::default(),
        }
    }
}

/// What a member wants to read.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Subscribed {
    topics: Vec<TopicName>,
    regex: Option<Arc<str>>,
}

/// Reads the partitions that its group assigns to it.
///
/// A poll returns either records or [events](GroupEvent). Partitions are given up in two steps, so that the application can
/// finish first:
///
/// ```no_run
/// # use broker_client::{Client, GroupConfig, GroupConsumer, GroupEvent};
/// # async fn example(client: Client) {
/// let config = GroupConfig { auto_commit: false, ..GroupConfig::new("billing") };
/// let mut consumer = GroupConsumer::new(&client, config);
/// consumer.subscribe(&["orders".into()]);
/// loop {
///     let polled = consumer.poll(std::time::Duration::from_secs(1)).await;
///     for event in &polled.events {
///         if let GroupEvent::Revoking(rebalance) = event {
///             println!("{:?} go to other members with the next poll", rebalance.partitions);
///             let _ = consumer.commit().await;
///         }
///     }
///     for record in &polled.fetched.records {
///         println!("{} {:?}", record.partition, record.value);
///     }
/// }
/// # }
/// ```
///
/// All futures can be dropped at any time. Dropping the consumer without [`GroupConsumer::close`] is safe: the group notices
/// when the session times out.
pub struct GroupConsumer {
    consumer: Consumer,
    config: GroupConfig,
    shared: Arc<Shared>,
}

impl GroupConsumer {
    /// Creates a consumer with its own connections. It joins the group after [`GroupConsumer::subscribe`].
    #[must_use]
    pub fn new(client: &Client, config: GroupConfig) -> GroupConsumer {
        let core = &client.core;
        let consumer = Consumer::new(client, config.consumer.clone());
        let rng = core.env.entropy("client/group/backoff");
        let requests = Requests::new(Backoff::new(core.config.retry_backoff, core.config.retry_backoff_max, rng));
        let membership: Box<dyn Membership> = match config.protocol {
            GroupProtocol::Classic => Box::new(Classic::new(config.clone())),
            GroupProtocol::Consumer | GroupProtocol::Streams => {
                let mut rng = core.env.entropy("client/group/member");
                let id = Uuid(u128::from(rng.next_u64()) << 64 | u128::from(rng.next_u64()));
                Box::new(ConsumerProtocol::new(config.clone(), MemberId::from(id.to_string().as_str())))
            }
        };
        let timeout = core.config.default_api_timeout;
        let machine = Machine::new(core.env.mono(), config.clone(), membership, requests, timeout);
        // The coordinator answers at the latest when the rebalance times out.
        let join_timeout = core.config.request_timeout.max(config.max_poll_interval + Duration::from_secs(5));
        let shared = Arc::new(Shared {
            client: client.clone(),
            group: config.group.clone(),
            machine: Mutex::new(machine),
            waiters: Mutex::default(),
            lane: core.new_lane(core.config.request_timeout),
            join_lane: core.new_lane(join_timeout),
            join_timeout,
            application: consumer.lane.inbox.clone(),
            left: Notify::new(),
            is_dropped: AtomicBool::new(false),
        });
        core.listen(&shared.lane.inbox);
        core.env.go("group membership", keep_membership(shared.clone()));
        GroupConsumer { consumer, config, shared }
    }

    /// Joins the group and reads these topics. Replaces the last subscription.
    pub fn subscribe(&mut self, topics: &[TopicName]) {
        topics.iter().for_each(|topic| self.shared.client.core.want(topic));
        self.subscribe_to(Subscribed { topics: topics.to_vec(), regex: None });
    }

    /// Joins the group and reads all topics whose whole name matches a regular expression in RE2 syntax. The coordinator
    /// finds them, also those that are created later. Replaces the last subscription.
    ///
    /// # Errors
    /// UNSUPPORTED_VERSION with [`GroupProtocol::Classic`].
    pub fn subscribe_regex(&mut self, regex: &str) -> Result<(), ClientError> {
        if self.config.protocol == GroupProtocol::Classic {
            let detail = "regular expressions need group.protocol=consumer";
            return Err(ClientError::definite(ErrorCode::UnsupportedVersion, detail));
        }
        self.subscribe_to(Subscribed { topics: Vec::new(), regex: Some(regex.into()) });
        Ok(())
    }

    fn subscribe_to(&mut self, subscribed: Subscribed) {
        lock(&self.shared.machine).subscribe(self.shared.client.core.env.mono(), subscribed);
        self.wake_task();
    }

    /// Waits for records or events until `max_wait` has passed. Returns at most `max.poll.records` records.
    ///
    /// The call confirms that the application has finished all earlier records, and gives up the partitions of the last
    /// [`GroupEvent::Revoking`].
    pub async fn poll(&mut self, max_wait: Duration) -> GroupPolled {
        let env = self.shared.client.core.env.clone();
        let deadline = env.mono() + max_wait;
        self.finish_revoking();
        loop {
            let events = self.take_report(env.mono());
            if !events.is_empty() {
                return GroupPolled { events, fetched: Polled::default() };
            }
            match self.consumer.advance(deadline) {
                ControlFlow::Break(fetched) => return GroupPolled { events, fetched },
                ControlFlow::Continue(wakeup) => {
                    // A long wait still counts as polling.
                    let alive = env.mono() + self.config.max_poll_interval / 2;
                    self.consumer.wait(deadline.min(wakeup).min(alive)).await;
                }
            }
        }
    }

    fn finish_revoking(&mut self) {
        let known = {
            let mut machine = lock(&self.shared.machine);
            if !machine.begin_poll() {
                return;
            }
            machine.known()
        };
        self.consumer.assign(&known);
        self.wake_task();
    }

    /// Takes the events of the machine, and applies them to the fetches.
    fn take_report(&mut self, now: MonoTime) -> Vec<GroupEvent> {
        let consumer = &self.consumer;
        let (Report { events, positions, wakes_task }, known) = {
            let mut machine = lock(&self.shared.machine);
            let report = machine.report(now, &|partition| consumer.committable(partition));
            let known = if report.events.is_empty() { Vec::new() } else { machine.known() };
            (report, known)
        };
        if wakes_task {
            self.wake_task();
        }
        for event in &events {
            match event {
                // The position stays, so that it can be committed.
                GroupEvent::Revoking(rebalance) => {
                    for owned in &rebalance.partitions {
                        self.consumer.pause(&owned.partition);
                    }
                }
                GroupEvent::Assigned(_) | GroupEvent::Lost(_) => self.consumer.assign(&known),
                _ => {}
            }
        }
        for (OwnedPartition { partition, topic_id }, committed) in positions {
            self.consumer.machine.set_topic(&partition, topic_id);
            if let Some(OffsetAndMetadata { offset, leader_epoch, .. }) = committed {
                self.consumer.machine.start_at(&partition, offset, leader_epoch);
            }
        }
        events
    }

    fn wake_task(&self) {
        self.shared.lane.inbox.signal.raise();
    }

    /// Commits the positions of all partitions: everything that polls have returned.
    pub fn commit(&self) -> Commit {
        self.send_commit(self.committable())
    }

    /// The positions of all partitions, to commit them in a transaction.
    #[must_use]
    pub fn positions(&self) -> Positions {
        let identity = lock(&self.shared.machine).identity();
        Positions { group: self.config.group.clone(), identity, offsets: self.committable() }
    }

    fn committable(&self) -> Vec<CommittedPartition> {
        let partitions = self.consumer.assignment();
        partitions.iter().filter_map(|partition| self.consumer.committable(partition)).collect()
    }

    /// Commits these offsets. Commits are sent in the order of the calls.
    pub fn commit_offsets(&self, offsets: &BTreeMap<TopicPartition, OffsetAndMetadata>) -> Commit {
        let offsets = offsets.iter().map(|(partition, committed)| CommittedPartition {
            partition: partition.clone(),
            topic_id: self.topic_id(partition),
            committed: committed.clone(),
            error: None,
        });
        self.send_commit(offsets.collect())
    }

    fn send_commit(&self, offsets: Vec<CommittedPartition>) -> Commit {
        let now = self.shared.client.core.env.mono();
        let (sender, result) = oneshot::channel();
        let unsettled = CommitFacts {
            group: self.config.group.clone(),
            generation: None,
            offsets: offsets.clone(),
            asked_at: None,
            settled_at: now,
            unanswered: 0,
        };
        let mut machine = lock(&self.shared.machine);
        let number = machine.commit(now, offsets);
        lock(&self.shared.waiters).insert(number, Waiter::Commit(sender));
        drop(machine);
        self.wake_task();
        Commit { result, unsettled }
    }

    /// Requests the group's committed offsets. Waits for open transactions that commit offsets.
    ///
    /// # Errors
    /// After `default.api.timeout.ms`, the last error. It is always definite, because a lookup changes nothing.
    pub fn committed(
        &self,
        partitions: &[TopicPartition],
    ) -> impl Future<Output = Result<CommittedOffsets, ClientError>> + Send + use<> {
        let mut partitions: Vec<OwnedPartition> = partitions
            .iter()
            .map(|partition| OwnedPartition { partition: partition.clone(), topic_id: self.topic_id(partition) })
            .collect();
        partitions.sort();
        let (sender, result) = oneshot::channel();
        {
            let mut machine = lock(&self.shared.machine);
            let number = machine.look_up(self.shared.client.core.env.mono(), partitions);
            lock(&self.shared.waiters).insert(number, Waiter::Lookup(sender));
        }
        self.wake_task();
        let dropped = |_| Err(ClientError::definite(ErrorCode::NetworkException, "the consumer was dropped"));
        async move { result.await.unwrap_or_else(dropped) }
    }

    /// The id of the topic that is read, or else of the topic in the metadata.
    fn topic_id(&self, partition: &TopicPartition) -> Option<Uuid> {
        let read = self.consumer.committable(partition).and_then(|read| read.topic_id);
        read.or_else(|| self.shared.client.cached_topic(&partition.topic)?.id)
    }

    /// The partitions that the member owns, including those that the next poll gives up.
    #[must_use]
    pub fn assignment(&self) -> Vec<TopicPartition> {
        self.consumer.assignment()
    }

    /// The offset of the next record. `None` while it is unknown.
    #[must_use]
    pub fn position(&self, partition: &TopicPartition) -> Option<Offset> {
        self.consumer.position(partition)
    }

    /// Sets the position to `offset`. Returns `false` if the member does not own the partition.
    pub fn seek(&mut self, partition: &TopicPartition, offset: Offset) -> bool {
        self.consumer.seek(partition, offset)
    }

    /// Sets the position to the start of the log. Returns `false` if the member does not own the partition.
    pub fn seek_to_beginning(&mut self, partition: &TopicPartition) -> bool {
        self.consumer.seek_to_beginning(partition)
    }

    /// Sets the position to the end of the log. Returns `false` if the member does not own the partition.
    pub fn seek_to_end(&mut self, partition: &TopicPartition) -> bool {
        self.consumer.seek_to_end(partition)
    }

    /// See [`Consumer::pause`]. Another member that gets the partition reads it.
    pub fn pause(&mut self, partition: &TopicPartition) -> bool {
        self.consumer.pause(partition)
    }

    /// See [`Consumer::resume`].
    pub fn resume(&mut self, partition: &TopicPartition) -> bool {
        // A partition that the next poll gives up must not return further records.
        let stays = lock(&self.shared.machine).stays(partition);
        stays && self.consumer.resume(partition)
    }

    /// Leaves the group, so that other members get the partitions immediately. Commits the positions first, with
    /// `enable.auto.commit`. A static member does not leave, so that it can return. Returns the last events.
    ///
    /// Waits at most `request.timeout.ms`. An automatic commit without a result by then is reported as timed out.
    pub async fn close(self) -> Vec<GroupEvent> {
        let core = &self.shared.client.core;
        let deadline = core.env.mono() + core.config.request_timeout;
        lock(&self.shared.machine).close(core.env.mono(), &|partition| self.consumer.committable(partition));
        self.wake_task();
        let closed = async {
            loop {
                let mut left = std::pin::pin!(self.shared.left.notified());
                left.as_mut().enable();
                if lock(&self.shared.machine).is_closed() {
                    return;
                }
                left.await;
            }
        };
        let _ = core.env.until(deadline, closed).await;
        lock(&self.shared.machine).finish_closing(core.env.mono())
    }
}

/// The positions of a consumer, and its place in the group. See [`Transaction::send_offsets`](crate::Transaction::send_offsets).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Positions {
    pub(crate) group: GroupId,
    /// `None` if the consumer is not a member.
    identity: Option<Identity>,
    offsets: Vec<CommittedPartition>,
}

impl Positions {
    /// The partitions with the offsets of their next records.
    #[must_use]
    pub fn offsets(&self) -> &[CommittedPartition] {
        &self.offsets
    }

    /// The generation or member epoch, the member id and the instance id.
    pub(crate) fn member(&self) -> (Option<i32>, MemberId, Option<Arc<str>>) {
        match &self.identity {
            Some(identity) => (Some(identity.generation), identity.member.clone(), identity.instance.clone()),
            None => (None, MemberId::from(""), None),
        }
    }
}

impl Drop for GroupConsumer {
    fn drop(&mut self) {
        self.shared.is_dropped.store(true, Ordering::SeqCst);
        self.wake_task();
    }
}

const _: fn() = || {
    fn is_send<T: Send>() {}
    is_send::<GroupConsumer>();
};
