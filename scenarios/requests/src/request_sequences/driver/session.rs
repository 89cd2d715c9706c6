//! The names of one sequence, and the way of its requests to their brokers.

use super::super::model::Model;
use super::super::operations::{PRODUCERS, Protocol, Role, Subscription};
use super::super::steps::{Reply, Snapshot, Step};
use super::{Driver, SETTLING};
use crate::client::{Disruption, Unknown, ask};
use broker_types::{ErrorCode as E, GroupId, LeaderEpoch, MonoTime, NodeId, TopicId, TopicName, Uuid};
use broker_wire::api_versions::highest_common_version;
use broker_wire::messages::convert::text;
use broker_wire::messages::{ApiKey, ApiVersionsRequest, ApiVersionsResponse};
use broker_wire::{Request, Response};
use checker::SimTime;
use reports::FaultKind;
use std::ops::RangeInclusive;
use std::time::Duration;

/// How often a request is sent to a broker that is [busy](Disruption::Busy).
const ATTEMPTS: u32 = 12;
/// The steps after which a sequence cannot know the brokers' clocks, settings or versions.
const UNTRACKED_STEPS: [FaultKind; 4] =
    [FaultKind::ClockStep, FaultKind::ClockSkew, FaultKind::Reconfigure, FaultKind::Upgrade];
/// The first version of ConsumerGroupHeartbeat with a pattern.
pub(super) const HAS_PATTERNS: i16 = 1;

/// The purpose of a heartbeat in the protocols of KIP-848, KIP-932 and KIP-1071.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Beat {
    Join,
    Stay,
    Subscribe(Subscription),
    Leave { is_temporary: bool },
}

/// A request with its result.
pub(super) struct Sent {
    pub(super) api: ApiKey,
    pub(super) version: i16,
    pub(super) broker: NodeId,
    pub(super) reply: Reply,
}

/// The client, the broker and the version of a request.
#[derive(Clone, Copy)]
pub(super) struct Route {
    pub(super) client: usize,
    pub(super) broker: NodeId,
    pub(super) api: ApiKey,
    pub(super) version: i16,
}

impl Route {
    /// Ends the request with `error`, or else with the result of `success`.
    pub(super) fn ended(
        self,
        error: E,
        success: impl FnOnce() -> Option<super::super::steps::Success>,
    ) -> Result<Sent, Unknown> {
        match Disruption::of(self.api, error) {
            Some(Disruption::Fault) => return Err(Unknown(error)),
            // `send_step` retries at a busy broker. A sequence begins only when all brokers have its topic.
            Some(Disruption::Busy | Disruption::StaleMetadata) | None => {}
        }
        let reply = if error.is_none() { success().ok_or(E::UnknownServerError) } else { Err(error) };
        Ok(Sent { api: self.api, version: self.version, broker: self.broker, reply })
    }
}

/// The time for which one broker has a role.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Term {
    Epoch(LeaderEpoch),
    /// No response shows the epoch of a coordinator.
    Of(NodeId),
}

pub(super) struct Session<'a> {
    pub(super) driver: &'a Driver,
    pub(super) topic: TopicName,
    pub(super) topic_id: TopicId,
    pub(super) group: GroupId,
    versions: ApiVersionsResponse,
    /// The terms of all roles, after the last event of the sequence.
    pub(super) terms: Vec<Option<Term>>,
    pub(super) began: MonoTime,
}

impl<'a> Session<'a> {
    pub(super) fn new(driver: &'a Driver) -> Self {
        let name = format!("sequence.{}", driver.caller.scene.recorder.value().0);
        Session {
            driver,
            topic: name.as_str().into(),
            topic_id: Uuid::ZERO,
            group: name.as_str().into(),
            versions: ApiVersionsResponse::default(),
            terms: Vec::new(),
            began: driver.caller.env.mono(),
        }
    }

    pub(super) fn now(&self) -> MonoTime {
        self.driver.caller.env.mono()
    }

    pub(super) fn transactional_id(&self, producer: usize) -> String {
        format!("{}.{producer}", self.topic)
    }

    /// Creates the topic, and returns the model of the state before the first operation.
    pub(super) async fn begin(&mut self) -> Result<Model, Unknown> {
        let caller = &self.driver.caller;
        if caller.has_step(&UNTRACKED_STEPS) {
            return Err(Unknown::NO_RESULT);
        }
        let route = Route { client: 0, broker: self.any_broker()?, api: ApiKey::ApiVersions, version: i16::MAX };
        let request = ApiVersionsRequest::default()
            .with_client_software_name(text("kafka-trial"))
            .with_client_software_version(text("1"));
        self.versions = ask!(self, ApiVersions, request, route);
        let mut features = self.versions.finalized_features.iter();
        let can_bump_epochs =
            features.any(|feature| &*feature.name == "transaction.version" && feature.max_version_level >= 2);

        self.create_topic(false).await?;
        let idempotent = self.new_producer().await?;
        self.terms = self.present_terms();
        let removes_unused_groups =
            !self.driver.controls_cluster && caller.scene.shared.behavior().deletes_groups_with_topics;
        // Another broker may have other assignors.
        let has_patterns = !self.driver.is_black_box
            && highest_common_version(ApiKey::ConsumerGroupHeartbeat, &self.versions) >= Some(HAS_PATTERNS);
        Ok(Model::new(self.driver.settings.rules(can_bump_epochs, has_patterns, removes_unused_groups), idempotent))
    }

    /// Whether the brokers had to finish background work by the time `asked`, if the work began at `began`.
    pub(super) fn is_overdue(&self, began: MonoTime, asked: MonoTime) -> Result<bool, Unknown> {
        let caller = &self.driver.caller;
        let since = SimTime(caller.scene.now().0.saturating_sub(self.now().since(began).as_nanos() as u64));
        let waited = asked.since(began);
        match caller.background_limit(since) {
            Some(limit) => Ok(waited > limit),
            None if *caller.scene.stop.borrow() => Err(Unknown(E::RequestTimedOut)),
            None if waited > SETTLING && !self.driver.controls_cluster => Err(Unknown(E::RequestTimedOut)),
            None => Ok(waited > SETTLING),
        }
    }

    /// Aborts the open transactions, and deletes the topic.
    pub(super) async fn finish(&self) -> Result<(), Unknown> {
        for producer in (0..PRODUCERS).take_while(|_| !self.terms.is_empty()) {
            // A coordinator that this request does not reach aborts the transaction after its timeout.
            let _ = self.send_step(0, &Step::InitProducer { producer, claim: None, bumps_epoch: false }, 0).await;
        }
        self.delete_topic(&self.topic).await
    }

    /// Sends a step from the client with this index. `choice` selects its version.
    pub(super) async fn send_step(&self, client: usize, step: &Step, choice: u16) -> Result<Sent, Unknown> {
        let mut attempt = 0;
        loop {
            let sent = Box::pin(self.send_once(client, step, choice)).await?;
            attempt += 1;
            let is_busy = |error| Disruption::of(sent.api, error) == Some(Disruption::Busy);
            match sent.reply {
                Err(error) if is_busy(error) && attempt == ATTEMPTS => return Err(Unknown(error)),
                Err(error) if is_busy(error) => {
                    self.driver.caller.env.sleep(Duration::from_millis(1 << attempt)).await;
                }
                _ => return Ok(sent),
            }
        }
    }

    async fn send_once(&self, client: usize, step: &Step, choice: u16) -> Result<Sent, Unknown> {
        match *step {
            Step::Produce(ref batch) => self.produce(client, batch, choice).await,
            Step::Fetch { partition, offset, is_committed, max_bytes } => {
                self.fetch(partition, offset, is_committed, max_bytes, choice).await
            }
            Step::ListOffset { partition, is_latest, is_committed } => {
                self.list_offset(partition, is_latest, is_committed, choice).await
            }
            Step::DeleteRecords { partition, before } => self.delete_records(client, partition, before, choice).await,
            Step::MoveLog { partition, ref directory } => self.move_log(client, partition, directory, choice).await,
            Step::AwaitMove { partition, ref awaited } => self.await_move(partition, awaited, choice).await,
            Step::InitProducer { producer, claim, .. } => self.init_producer(client, producer, claim, choice).await,
            Step::AddToTransaction(transactor, target) => {
                self.add_to_transaction(client, transactor, target, choice).await
            }
            Step::EndTransaction { transactor, commit } => {
                self.end_transaction(client, transactor, commit, choice).await
            }
            Step::Commit(ref commit) => match commit.transactor {
                Some(transactor) => self.commit_in_transaction(client, transactor, commit, choice).await,
                None => self.commit(client, commit, choice).await,
            },
            Step::DeleteOffset { partition } => self.delete_offset(client, partition).await,
            Step::DeleteGroup => self.delete_group(client, choice).await,
            Step::Join { ref member, ref others } if member.protocol == Protocol::Classic => {
                self.rebalance(member, others.as_deref(), choice).await
            }
            Step::Join { ref member, .. } => self.group_heartbeat(client, member, Beat::Join, choice).await,
            Step::Heartbeat(ref member) if member.protocol == Protocol::Classic => {
                self.heartbeat(client, member, choice).await
            }
            Step::Heartbeat(ref member) => self.group_heartbeat(client, member, Beat::Stay, choice).await,
            Step::Subscribe(ref member, subscription) => {
                self.group_heartbeat(client, member, Beat::Subscribe(subscription), choice).await
            }
            Step::Leave { ref member, .. } if member.protocol == Protocol::Classic => {
                self.leave(client, member, choice).await
            }
            Step::Leave { ref member, is_temporary } => {
                self.group_heartbeat(client, member, Beat::Leave { is_temporary }, choice).await
            }
            Step::Event(_) => Err(Unknown::NO_RESULT),
        }
    }

    /// Reads everything. It fails while a coordinator still writes markers, so the logs are read last.
    pub(super) async fn snapshot(&self, protocols: &[Protocol]) -> Result<Snapshot, Unknown> {
        let mut snapshot = Snapshot::default();
        for (producer, described) in snapshot.producers.iter_mut().enumerate() {
            *described = self.describe_producer(producer).await?;
        }
        self.read_group(protocols, &mut snapshot).await?;
        for (partition, log) in snapshot.logs.iter_mut().enumerate() {
            *log = self.read_log(partition).await?;
        }
        Ok(snapshot)
    }

    pub(super) async fn send(&self, route: Route, request: Request) -> Result<Response, Unknown> {
        self.driver.caller.exchange(&self.driver.clients[route.client], route.broker, route.version, request).await
    }

    /// The route to the broker with a role. `choice` selects one of `versions` that the brokers have, from the newest
    /// down.
    pub(super) fn route(
        &self,
        client: usize,
        role: Role,
        api: ApiKey,
        versions: RangeInclusive<i16>,
        choice: u16,
    ) -> Result<Route, Unknown> {
        let broker = self.broker_of(role).ok_or(Unknown(E::LeaderNotAvailable))?;
        let offered = self.versions.api_keys.iter().find(|offered| offered.api_key == api as i16);
        let oldest = offered.map_or(0, |offered| offered.min_version).max(*versions.start());
        let newest = highest_common_version(api, &self.versions).unwrap_or(-1).min(*versions.end());
        let count =
            u16::try_from(newest - oldest + 1).ok().filter(|count| *count > 0).ok_or(Unknown(E::UnsupportedVersion))?;
        Ok(Route { client, broker, api, version: newest - (choice % count) as i16 })
    }

    pub(super) fn has_api(&self, api: ApiKey) -> bool {
        highest_common_version(api, &self.versions).is_some()
    }
}
