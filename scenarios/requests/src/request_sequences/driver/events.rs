//! The operations on the environment of a sequence: its topic, the brokers' processes, and time.

use super::super::operations::{CrashPoint, DELETION, Event, PARTITIONS, Protocol, Role};
use super::super::steps::{Reply, Success};
use super::SETTLING;
use super::roles::roles;
use super::session::{Route, Session};
use crate::client::{Unknown, ask};
use broker_types::{ErrorCode as E, LeaderEpoch, NodeId, TopicName};
use broker_wire::messages::convert::{from_error_code, from_uuid, text, to_topic_name};
use broker_wire::messages::create_partitions_request::CreatePartitionsTopic;
use broker_wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use broker_wire::messages::delete_topics_request::DeleteTopicState;
use broker_wire::messages::{ApiKey, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest};
use scenarios_file::{Action, DelayedRequestFault, EventKind, NodeDown, SimDuration, Software, Target, Trigger};
use sim::DiskPoint;
use std::time::Duration;

const ADMIN_TIMEOUT_MS: i32 = 5000;
/// How often a wait looks at the cluster.
const POLL: Duration = Duration::from_millis(20);
/// How long a restarted broker stays down.
const DOWNTIME: Duration = Duration::from_secs(1);
/// The runner has taken a requested fault after this time.
const NOTICE: Duration = Duration::from_millis(260);
/// How long a held request is delayed.
const HOLD: Duration = Duration::from_millis(60);
/// The topic's own settings, so that the brokers' defaults cannot change or delete a record.
const TOPIC_CONFIG: [(&str, &str); 11] = [
    ("retention.ms", "-1"),
    ("retention.bytes", "-1"),
    ("max.message.bytes", "1048576"),
    ("message.timestamp.type", "CreateTime"),
    ("message.timestamp.before.max.ms", "3600000"),
    ("message.timestamp.after.max.ms", "3600000"),
    ("segment.ms", "50"),
    ("index.interval.bytes", "4096"),
    ("delete.retention.ms", "86400000"),
    ("min.cleanable.dirty.ratio", "0"),
    ("min.compaction.lag.ms", "0"),
];

/// Each segment leaves the disk as soon as the object store has it.
const TIERED_CONFIG: [(&str, &str); 3] =
    [("remote.storage.enable", "true"), ("local.retention.bytes", "1"), ("local.retention.ms", "1")];

impl Session<'_> {
    /// Whether this run permits the event.
    pub(super) fn can_cause(&self, event: Event) -> bool {
        let is_over = *self.driver.caller.scene.stop.borrow();
        match event {
            Event::Recreate { .. } => !self.driver.settings.is_off("delete.topic.enable"),
            Event::Pause => true,
            Event::AddPartitions { .. } => !self.driver.is_black_box,
            Event::InterruptedRecreate(_) if self.driver.settings.is_off("delete.topic.enable") => false,
            Event::InterruptedRecreate(_) | Event::Hold { .. } | Event::Restart { .. } | Event::Timeouts => {
                self.driver.controls_cluster && !self.driver.is_black_box && !is_over
            }
        }
    }

    /// `protocols` are those by which the group has had members.
    pub(super) async fn cause(&mut self, event: Event, protocols: &[Protocol]) -> Result<Reply, Unknown> {
        let driver = self.driver;
        if !self.is_undisturbed() {
            return Err(Unknown(E::NotLeaderOrFollower));
        }
        match event {
            Event::Recreate { is_compacted } => {
                self.delete_topic(&self.topic).await?;
                self.create_topic(is_compacted).await?;
                let present = self.present_terms();
                self.terms[..PARTITIONS].copy_from_slice(&present[..PARTITIONS]);
            }
            Event::InterruptedRecreate(point) => self.crash_in_deletion(point).await?,
            Event::AddPartitions { count } => self.add_partitions(count).await?,
            Event::Hold { api, nth } => {
                let api = format!("{api:?}").parse().expect("scenarios name each API as its messages do");
                let fault = DelayedRequestFault { api, node: Target::All, nth, by: SimDuration(HOLD) };
                self.request(self.after(Duration::ZERO), Action::DelayRequest(fault));
                self.wait_until(|| driver.caller.scene.shared.mailbox(|mailbox| mailbox.requested.is_empty())).await?;
            }
            Event::Restart { role, is_clean } => self.restart(role, is_clean).await?,
            Event::Pause => {
                let backoff = driver.settings.time("log.cleaner.backoff.ms", 15_000);
                driver.caller.env.sleep((backoff * 2).min(Duration::from_secs(1))).await;
            }
            Event::Timeouts => {
                let check = driver.settings.time("transaction.abort.timed.out.transaction.cleanup.interval.ms", 10_000);
                let sessions = protocols.iter().map(|protocol| driver.settings.session(*protocol));
                let longest = sessions.fold(driver.settings.transaction_timeout() + check, Duration::max);
                driver.caller.env.sleep(longest).await;
            }
        }
        Ok(Ok(Success::Done))
    }

    fn request(&self, trigger: Trigger, action: Action) {
        self.driver.caller.scene.shared.mailbox(|mailbox| mailbox.requested.push((trigger, action)));
    }

    fn after(&self, delay: Duration) -> Trigger {
        Trigger::At(SimDuration(Duration::from_nanos(self.driver.caller.scene.now().0) + delay))
    }

    /// The trigger of a crash during a deletion that is requested after [`NOTICE`].
    fn during_deletion(&self, node: Target, point: CrashPoint) -> Trigger {
        match point {
            CrashPoint::Delay(delay) => self.after(NOTICE + delay),
            CrashPoint::Rename(nth) => Trigger::On(scenarios_file::Event {
                node: Some(node),
                file: Some(format!("/{}-", self.topic)),
                ..scenarios_file::Event::nth(EventKind::Disk(Some(DiskPoint::Rename)), nth)
            }),
        }
    }

    /// Waits for a healthy cluster, and then has the broker with the role stopped: at once, or at `point`.
    async fn stop(&self, role: Role, is_clean: bool, point: Option<CrashPoint>) -> Result<LeaderEpoch, Unknown> {
        let is_in_sync = |role| {
            self.view(|view| self.partition(view, role).is_some_and(|state| state.isr.len() == state.replicas.len()))
        };
        self.wait_until(|| self.brokers().into_iter().all(|broker| self.is_running(broker)) && roles().all(is_in_sync))
            .await?;

        let state = self.view(|view| self.partition(view, role).map(|state| (state.leader, state.leader_epoch)));
        let Some((Some(broker), epoch)) = state else { return Err(Unknown(E::LeaderNotAvailable)) };
        let node = Target::Broker(broker.0.unsigned_abs());
        let trigger = match point {
            Some(point) => self.during_deletion(node.clone(), point),
            None => self.after(Duration::ZERO),
        };
        let down = NodeDown { node, directory: None, down: Some(SimDuration(DOWNTIME)) };
        self.request(trigger, if is_clean { Action::Shutdown(down) } else { Action::Crash(down) });
        Ok(epoch)
    }

    fn has_leader(&self, role: Role) -> bool {
        self.broker_of(role).is_some_and(|leader| self.is_active(leader))
    }

    /// Returns when the role has a new leader epoch. The broker may still be down or catch up.
    async fn restart(&mut self, role: Role, is_clean: bool) -> Result<(), Unknown> {
        let before = self.stop(role, is_clean, None).await?;
        let has_moved =
            || self.view(|view| self.partition(view, role).is_some_and(|state| state.leader_epoch > before));
        self.wait_until(|| has_moved() && roles().all(|role| self.has_leader(role))).await?;
        self.terms = self.present_terms();
        Ok(())
    }

    /// Returns when the broker is back, and the new topic is ready.
    async fn crash_in_deletion(&mut self, point: CrashPoint) -> Result<(), Unknown> {
        let env = &self.driver.caller.env;
        self.stop(Role::Leader(0), false, Some(point)).await?;
        env.sleep(NOTICE).await;
        let deleted = self.delete_topic(&self.topic).await;

        // The controller counts the former process as alive until its session ends.
        let session = self.driver.settings.time("broker.session.timeout.ms", 9000);
        env.sleep(DELETION + DOWNTIME + session).await;
        self.wait_until(|| self.brokers().into_iter().all(|broker| self.is_active(broker))).await?;
        if deleted.is_err() {
            self.delete_topic(&self.topic).await?;
        }
        self.create_topic(false).await?;
        self.wait_until(|| roles().all(|role| self.has_leader(role))).await?;
        self.terms = self.present_terms();
        Ok(())
    }

    async fn wait_until(&self, is_done: impl Fn() -> bool) -> Result<(), Unknown> {
        let deadline = self.now() + SETTLING;
        while !is_done() {
            if self.now() >= deadline || *self.driver.caller.scene.stop.borrow() {
                return Err(Unknown(E::RequestTimedOut));
            }
            self.driver.caller.env.sleep(POLL).await;
        }
        Ok(())
    }

    fn admin_route(&self, broker: NodeId, api: ApiKey) -> Route {
        Route { client: 0, broker, api, version: i16::MAX }
    }

    /// Returns when all brokers know the topic and its leaders serve it.
    pub(super) async fn create_topic(&mut self, is_compacted: bool) -> Result<(), Unknown> {
        if self.driver.controls_cluster {
            self.wait_until(|| self.brokers().into_iter().all(|broker| self.is_active(broker))).await?;
        }
        let policy = ("cleanup.policy", if is_compacted { "compact,delete" } else { "delete" });
        let is_tiered = !is_compacted && self.driver.settings.has_object_store();
        let config =
            TOPIC_CONFIG.into_iter().chain([policy]).chain(is_tiered.then_some(TIERED_CONFIG).into_iter().flatten());
        // Another broker may know none of these settings.
        let config = config.filter(|setting| !self.driver.is_black_box || is_compacted && *setting == policy);
        let replicas = match &self.driver.caller.scenario.cluster.software {
            Software::BuiltIn { .. } | Software::Apache(_) => self.brokers().len().min(3) as u32,
            Software::Described(system) => system.replication_factor,
        };
        let topic = CreatableTopic::default()
            .with_name(to_topic_name(&self.topic))
            .with_num_partitions(PARTITIONS as i32)
            .with_replication_factor(replicas as i16)
            .with_configs(
                config
                    .map(|(key, value)| {
                        CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value)))
                    })
                    .collect(),
            );
        let request = CreateTopicsRequest::default().with_timeout_ms(ADMIN_TIMEOUT_MS).with_topics(vec![topic]);
        let route = self.admin_route(self.any_broker()?, ApiKey::CreateTopics);
        let created = ask!(self, CreateTopics, request, route).topics.pop().ok_or(Unknown::NO_RESULT)?;
        if created.error_code != 0 {
            return Err(Unknown(from_error_code(created.error_code)));
        }
        self.topic_id = from_uuid(created.topic_id);
        self.await_topic(PARTITIONS).await
    }

    /// Returns when all brokers know the new partitions.
    async fn add_partitions(&self, count: i32) -> Result<(), Unknown> {
        let topic = CreatePartitionsTopic::default()
            .with_name(to_topic_name(&self.topic))
            .with_count(count)
            .with_assignments(None);
        let request = CreatePartitionsRequest::default().with_timeout_ms(ADMIN_TIMEOUT_MS).with_topics(vec![topic]);
        let route = self.admin_route(self.any_broker()?, ApiKey::CreatePartitions);
        let result = ask!(self, CreatePartitions, request, route).results.pop().ok_or(Unknown::NO_RESULT)?;
        if result.error_code != 0 {
            return Err(Unknown(from_error_code(result.error_code)));
        }
        self.await_topic(count as usize).await
    }

    async fn await_topic(&self, partitions: usize) -> Result<(), Unknown> {
        let deadline = self.now() + Duration::from_secs(10);
        while !self.is_topic_ready(partitions).await? {
            if self.now() >= deadline {
                return Err(Unknown(E::UnknownTopicOrPartition));
            }
            self.driver.caller.env.sleep(POLL).await;
        }
        Ok(())
    }

    async fn is_topic_ready(&self, partitions: usize) -> Result<bool, Unknown> {
        for broker in self.brokers().into_iter().filter(|broker| self.is_running(*broker)) {
            let found = self.metadata(broker).await?.topics.pop();
            if found
                .is_none_or(|found| from_uuid(found.topic_id) != self.topic_id || found.partitions.len() < partitions)
            {
                return Ok(false);
            }
        }
        if self.driver.is_black_box {
            self.find_coordinators().await?;
        }
        let is_observed = self.view(|view| view.topic_id(self.topic.as_str())) == Some(self.topic_id);
        Ok(is_observed && Box::pin(self.snapshot(&[])).await.is_ok())
    }

    pub(super) async fn delete_topic(&self, name: &TopicName) -> Result<(), Unknown> {
        let topics = vec![DeleteTopicState::default().with_name(Some(to_topic_name(name)))];
        let request = DeleteTopicsRequest::default().with_timeout_ms(ADMIN_TIMEOUT_MS).with_topics(topics);
        let route = self.admin_route(self.any_broker()?, ApiKey::DeleteTopics);
        let result = ask!(self, DeleteTopics, request, route).responses.pop().ok_or(Unknown::NO_RESULT)?;
        match from_error_code(result.error_code) {
            E::None | E::UnknownTopicOrPartition => Ok(()),
            error => Err(Unknown(error)),
        }
    }
}
