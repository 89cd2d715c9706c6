//! Requests for topics and the cluster.
//!
//! Any broker of Kafka can be asked: it forwards requests to the controller. Each call is repeated with backoff until
//! it has a final result, `retries` are used up or `default.api.timeout.ms` has passed. An error is definite only if
//! every attempt was: a topic that "already exists" after a lost response may be the one that the lost request created.

use crate::backoff::Backoff;
use crate::client::{Client, read_metadata};
use crate::connection::{Answer, CallError, agree};
use crate::consumer::IsolationLevel;
use crate::consumer::group::find_coordinator;
use crate::coordinator::coordinator_in;
use crate::error::{ClientError, Outcome};
use crate::metadata_cache::{NodeAddress, TopicMetadata};
use crate::signal::lock;
use broker_types::{ErrorCode, GroupId, LeaderEpoch, MonoTime, NodeId, Offset, TopicId, TopicName, TopicPartition};
use broker_wire::messages::convert::{from_broker_id, from_error_code, from_optional_uuid, text, to_topic_name};
use broker_wire::messages::create_partitions_request::CreatePartitionsTopic;
use broker_wire::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig};
use broker_wire::messages::delete_topics_request::DeleteTopicState;
use broker_wire::messages::list_offsets_request::ListOffsetsPartition;
use broker_wire::messages::metadata_request::MetadataRequestTopic;
use broker_wire::messages::update_features_request::FeatureUpdateKey;
use broker_wire::messages::{
    ApiKey, BrokerId as WireBrokerId, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    DescribeClusterRequest, ListOffsetsRequest, MetadataRequest, Request, Response, StrBytes, UpdateFeaturesRequest,
};
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Mutex;

/// `upgrade_type` of UpdateFeatures: the level may be lower, if that loses no metadata.
const SAFE_DOWNGRADE: i8 = 2;
const UPGRADE: i8 = 1;

/// A topic to create.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewTopic {
    /// The name.
    pub name: TopicName,
    /// `None` for the broker's default.
    pub partitions: Option<i32>,
    /// `None` for the broker's default.
    pub replication_factor: Option<i16>,
    /// The replicas of each partition, with the preferred leader first. If not empty, it replaces the two numbers.
    pub assignment: BTreeMap<i32, Vec<NodeId>>,
    /// The topic's configuration, with Kafka's keys.
    pub config: BTreeMap<String, String>,
}

/// A topic that was created.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CreatedTopic {
    /// The name.
    pub name: TopicName,
    /// The topic id. `None` from brokers before 2.8.
    pub id: Option<TopicId>,
}

/// The cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClusterDescription {
    /// `cluster.id`.
    pub cluster_id: Option<String>,
    /// The controller, according to the broker. With KRaft, this is any live broker.
    pub controller: Option<NodeId>,
    /// The live brokers.
    pub nodes: BTreeMap<NodeId, NodeAddress>,
}

/// A topic, according to one broker.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TopicDescription {
    /// The name.
    pub name: TopicName,
    /// The id and the partitions.
    pub metadata: TopicMetadata,
}

/// An offset to look up.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OffsetSpec {
    /// The log start offset.
    Earliest,
    /// The high watermark, or the last stable offset with READ_COMMITTED.
    Latest,
    /// The first record with this or a later timestamp, in milliseconds.
    Timestamp(i64),
}

/// The result of an offset lookup.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ListedOffset {
    /// `None` if no record has this or a later timestamp.
    pub offset: Option<Offset>,
    /// The record's timestamp, for a lookup by timestamp.
    pub timestamp: Option<i64>,
    /// The epoch of the record, or of the leader for [`OffsetSpec::Earliest`] and [`OffsetSpec::Latest`].
    pub leader_epoch: Option<LeaderEpoch>,
    /// The broker that responded.
    pub served_by: NodeId,
}

/// The API for topics and the cluster.
pub struct Admin {
    client: Client,
    backoff: Mutex<Backoff>,
    /// Requests for any broker go to the one that Metadata names as the controller.
    asks_controller: bool,
}

/// The attempts of one call.
struct Attempts {
    deadline: MonoTime,
    failures: u32,
    /// An attempt may have had an effect.
    doubtful: bool,
}

/// The receiver of a request.
pub(crate) enum Target<'a> {
    Any,
    Node(NodeId, &'a NodeAddress),
    /// The coordinator of a group.
    Coordinator(&'a GroupId),
}

/// The result of one attempt.
pub(crate) enum Verdict<T> {
    Done(T),
    /// An error code and a message.
    Refused(ErrorCode, String),
}

impl Client {
    /// Returns the API for topics and the cluster.
    #[must_use]
    pub fn admin(&self) -> Admin {
        Admin::new(self.clone())
    }
}

impl Admin {
    pub(crate) fn new(client: Client) -> Self {
        let config = &client.core.config;
        let rng = client.core.env.entropy("client/admin");
        let backoff = Backoff::new(config.retry_backoff, config.retry_backoff_max, rng);
        Admin { backoff: Mutex::new(backoff), client, asks_controller: false }
    }

    /// Sends requests to the controller, for a cluster whose brokers do not forward them.
    #[must_use]
    pub fn at_controller(self) -> Self {
        Admin { asks_controller: true, ..self }
    }

    /// Creates a topic.
    ///
    /// # Errors
    /// TOPIC_ALREADY_EXISTS, INVALID_REPLICATION_FACTOR, INVALID_CONFIG and others. After `default.api.timeout.ms`, the
    /// last error.
    pub async fn create_topic(&self, topic: &NewTopic) -> Result<CreatedTopic, ClientError> {
        Ok(self.create_topics(std::slice::from_ref(topic)).await?.remove(0))
    }

    /// Creates topics with one request, and returns them in the same order.
    ///
    /// # Errors
    /// As [`Admin::create_topic`], for any of them. TOPIC_ALREADY_EXISTS means that all of them exist now.
    pub async fn create_topics(&self, topics: &[NewTopic]) -> Result<Vec<CreatedTopic>, ClientError> {
        let created = self.ask_for_topics(topics, false).await?;
        self.client.refresh_metadata();
        Ok(created)
    }

    /// Checks whether a topic could be created, without creating it (`validate_only`).
    ///
    /// # Errors
    /// See [`Admin::create_topic`].
    pub async fn validate_topic(&self, topic: &NewTopic) -> Result<(), ClientError> {
        self.ask_for_topics(std::slice::from_ref(topic), true).await.map(drop)
    }

    async fn ask_for_topics(&self, topics: &[NewTopic], validate_only: bool) -> Result<Vec<CreatedTopic>, ClientError> {
        let timeout_ms = self.timeout_ms();
        let creatable = |topic: &NewTopic| {
            let assignments = topic.assignment.iter().map(|(partition, replicas)| {
                CreatableReplicaAssignment::default()
                    .with_partition_index(*partition)
                    .with_broker_ids(replicas.iter().map(|node| WireBrokerId(node.0)).collect())
            });
            let configs = topic
                .config
                .iter()
                .map(|(key, value)| CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value))));
            let explicit = !topic.assignment.is_empty();
            CreatableTopic::default()
                .with_name(to_topic_name(&topic.name))
                .with_num_partitions(if explicit { -1 } else { topic.partitions.unwrap_or(-1) })
                .with_replication_factor(if explicit { -1 } else { topic.replication_factor.unwrap_or(-1) })
                .with_assignments(assignments.collect())
                .with_configs(configs.collect())
        };
        let make = |_| {
            let body = CreateTopicsRequest::default().with_topics(topics.iter().map(creatable).collect());
            Request::CreateTopics(body.with_timeout_ms(timeout_ms).with_validate_only(validate_only))
        };
        let read = |_, response| match response {
            Response::CreateTopics(response) => {
                let refusals = response.topics.iter().map(|result| (from_error_code(result.error_code), result));
                let refusals = refusals.filter(|(code, _)| !code.is_none());
                if let Some((code, result)) = refusals.min_by_key(|(code, _)| *code == ErrorCode::TopicAlreadyExists) {
                    return Some(Verdict::Refused(code, message(result.error_message.clone())));
                }
                let ids =
                    BTreeMap::from_iter(response.topics.iter().map(|result| (result.name.as_str(), result.topic_id)));
                let created = topics.iter().map(|topic| {
                    Some(CreatedTopic {
                        name: topic.name.clone(),
                        id: from_optional_uuid(*ids.get(topic.name.as_str())?),
                    })
                });
                created.collect::<Option<_>>().map(Verdict::Done)
            }
            _ => None,
        };
        self.ask_any(ApiKey::CreateTopics, make, read).await
    }

    /// Deletes a topic.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_OR_PARTITION and others. After `default.api.timeout.ms`, the last error.
    pub async fn delete_topic(&self, name: &TopicName) -> Result<(), ClientError> {
        let timeout_ms = self.timeout_ms();
        let make = |version| {
            let body = DeleteTopicsRequest::default().with_timeout_ms(timeout_ms);
            let wire = to_topic_name(name);
            Request::DeleteTopics(if version >= 6 {
                body.with_topics(vec![DeleteTopicState::default().with_name(Some(wire))])
            } else {
                body.with_topic_names(vec![wire])
            })
        };
        let read = |_, response| match response {
            Response::DeleteTopics(response) => {
                let result = response.responses.into_iter().next()?;
                Some(match from_error_code(result.error_code) {
                    ErrorCode::None => Verdict::Done(()),
                    // Here, UNKNOWN_TOPIC_OR_PARTITION is final, although it is retriable.
                    code => Verdict::Refused(code, message(result.error_message)),
                })
            }
            _ => None,
        };
        self.ask_any(ApiKey::DeleteTopics, make, read).await
    }

    /// Sets the level of a feature of the cluster, such as `transaction.version`. The new level may be lower.
    ///
    /// # Errors
    /// INVALID_UPDATE_VERSION if the brokers or controllers do not support it. After `default.api.timeout.ms`, the last error.
    pub async fn update_feature(&self, name: &str, level: i16) -> Result<(), ClientError> {
        // Apache Kafka refuses a request that names the wrong direction.
        match self.move_feature(name, level, SAFE_DOWNGRADE).await {
            Err(error) if error.code == ErrorCode::InvalidUpdateVersion => {
                self.move_feature(name, level, UPGRADE).await
            }
            result => result,
        }
    }

    async fn move_feature(&self, name: &str, level: i16, direction: i8) -> Result<(), ClientError> {
        let timeout_ms = self.timeout_ms();
        let make = |version| {
            let update = FeatureUpdateKey::default().with_feature(text(name)).with_max_version_level(level);
            let update = match version {
                0 => update.with_allow_downgrade(direction != UPGRADE),
                _ => update.with_upgrade_type(direction),
            };
            Request::UpdateFeatures(
                UpdateFeaturesRequest::default().with_timeout_ms(timeout_ms).with_feature_updates(vec![update]),
            )
        };
        let read = |_, response| match response {
            Response::UpdateFeatures(response) => Some(match from_error_code(response.error_code) {
                ErrorCode::None => Verdict::Done(()),
                code => Verdict::Refused(code, message(response.error_message)),
            }),
            _ => None,
        };
        self.ask_any(ApiKey::UpdateFeatures, make, read).await
    }

    /// Increases the number of partitions of a topic to `count`.
    ///
    /// # Errors
    /// INVALID_PARTITIONS if the topic already has that many. After `default.api.timeout.ms`, the last error.
    pub async fn create_partitions(&self, name: &TopicName, count: i32) -> Result<(), ClientError> {
        self.ask_for_partitions(name, count, false).await?;
        self.client.refresh_metadata();
        Ok(())
    }

    /// Checks whether the number of partitions could be increased to `count`, without doing it (`validate_only`).
    ///
    /// # Errors
    /// See [`Admin::create_partitions`].
    pub async fn validate_partitions(&self, name: &TopicName, count: i32) -> Result<(), ClientError> {
        self.ask_for_partitions(name, count, true).await
    }

    async fn ask_for_partitions(&self, name: &TopicName, count: i32, validate_only: bool) -> Result<(), ClientError> {
        let timeout_ms = self.timeout_ms();
        let make = |_| {
            let topic = CreatePartitionsTopic::default()
                .with_name(to_topic_name(name))
                .with_count(count)
                .with_assignments(None);
            let body = CreatePartitionsRequest::default().with_topics(vec![topic]).with_timeout_ms(timeout_ms);
            Request::CreatePartitions(body.with_validate_only(validate_only))
        };
        let read = |_, response| match response {
            Response::CreatePartitions(response) => {
                let result = response.results.into_iter().next()?;
                Some(match from_error_code(result.error_code) {
                    ErrorCode::None => Verdict::Done(()),
                    code => Verdict::Refused(code, message(result.error_message)),
                })
            }
            _ => None,
        };
        self.ask_any(ApiKey::CreatePartitions, make, read).await
    }

    /// Describes the cluster.
    ///
    /// # Errors
    /// After `default.api.timeout.ms`, the last error.
    pub async fn describe_cluster(&self) -> Result<ClusterDescription, ClientError> {
        let make = |_| Request::DescribeCluster(DescribeClusterRequest::default().with_endpoint_type(1));
        let read = |_, response| match response {
            Response::DescribeCluster(response) => Some(match from_error_code(response.error_code) {
                ErrorCode::None => {
                    let nodes = response.brokers.iter().filter_map(|broker| {
                        let address = NodeAddress {
                            host: broker.host.to_string(),
                            port: u16::try_from(broker.port).ok()?,
                            rack: broker.rack.as_ref().map(ToString::to_string),
                        };
                        Some((from_broker_id(broker.broker_id)?, address))
                    });
                    Verdict::Done(ClusterDescription {
                        cluster_id: Some(response.cluster_id.to_string()),
                        controller: from_broker_id(response.controller_id),
                        nodes: nodes.collect(),
                    })
                }
                code => Verdict::Refused(code, message(response.error_message)),
            }),
            _ => None,
        };
        self.ask_any(ApiKey::DescribeCluster, make, read).await
    }

    /// Returns the live brokers by Metadata, which every cluster has.
    ///
    /// # Errors
    /// After `default.api.timeout.ms`, the last error.
    pub async fn brokers(&self) -> Result<BTreeMap<NodeId, NodeAddress>, ClientError> {
        let read = |_, response| match response {
            Response::Metadata(response) => Some(Verdict::Done(read_metadata(&response).nodes.into_iter().collect())),
            _ => None,
        };
        self.ask_any(ApiKey::Metadata, ask_for_brokers, read).await
    }

    /// Returns the highest version of each API that this client and any one broker both have.
    ///
    /// # Errors
    /// After `default.api.timeout.ms`, the last error.
    pub async fn common_versions(&self) -> Result<BTreeMap<ApiKey, i16>, ClientError> {
        let read = |_, response| match response {
            Response::ApiVersions(response) => Some(match from_error_code(response.error_code) {
                ErrorCode::None => Verdict::Done(agree(&response).into_iter().collect()),
                code => Verdict::Refused(code, String::new()),
            }),
            _ => None,
        };
        // Later versions need the name of the client's software.
        self.ask(Target::Any, ApiKey::ApiVersions, 2, |_| Request::ApiVersions(Default::default()), read).await
    }

    /// Describes a topic, according to any broker. Does not create it.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_OR_PARTITION immediately if the broker does not have the topic. After `default.api.timeout.ms`,
    /// the last error.
    pub async fn describe_topic(&self, name: &TopicName) -> Result<TopicDescription, ClientError> {
        let make = |_| {
            let topic = MetadataRequestTopic::default().with_name(Some(to_topic_name(name)));
            let body = MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(false);
            Request::Metadata(body)
        };
        let read = |_, response| match response {
            Response::Metadata(response) => {
                let (name, topic) = read_metadata(&response).topics.into_iter().next()?;
                Some(match topic {
                    Ok(metadata) => Verdict::Done(TopicDescription { name, metadata }),
                    Err(code) => Verdict::Refused(code, String::new()),
                })
            }
            _ => None,
        };
        self.ask_any(ApiKey::Metadata, make, read).await
    }

    /// Looks up an offset at the partition's leader.
    ///
    /// # Errors
    /// After `default.api.timeout.ms`, the last error. It is always definite, because a lookup changes nothing.
    pub async fn list_offset(
        &self,
        partition: &TopicPartition,
        spec: OffsetSpec,
        isolation: IsolationLevel,
    ) -> Result<ListedOffset, ClientError> {
        let core = &self.client.core;
        core.want(&partition.topic);
        let mut attempts = self.attempts();
        let timestamp = match spec {
            OffsetSpec::Latest => -1,
            OffsetSpec::Earliest => -2,
            OffsetSpec::Timestamp(at) => at,
        };
        loop {
            let leader = {
                let cache = lock(&core.metadata);
                cache.partition(partition).and_then(|known| {
                    let node = known.leader?;
                    Some((node, cache.nodes().get(&node)?.clone(), known.leader_epoch))
                })
            };
            let Some((node, address, epoch)) = leader else {
                core.refresh_soon();
                self.pause(&mut attempts, ErrorCode::LeaderNotAvailable, String::new()).await?;
                continue;
            };
            let make = |_| {
                let part =
                    ListOffsetsPartition { partition: partition.partition, current_leader_epoch: epoch, timestamp };
                let body = ListOffsetsRequest::one(-1, isolation.wire(), partition.topic.clone(), part);
                Request::ListOffsets(body)
            };
            let code = match core.lane.call(node, &address, ApiKey::ListOffsets, attempts.deadline, make).await {
                Ok(Response::ListOffsets(response)) => {
                    let part = response.topics.first().and_then(|topic| topic.partitions.first());
                    match part.map(|part| (part.error, part)) {
                        Some((ErrorCode::None, part)) => {
                            return Ok(ListedOffset {
                                offset: part.offset,
                                timestamp: part.timestamp,
                                leader_epoch: part.leader_epoch,
                                served_by: node,
                            });
                        }
                        Some((code, _)) if !code.is_retriable() => return Err(ClientError::definite(code, "")),
                        Some((code, _)) => code,
                        None => ErrorCode::UnknownServerError,
                    }
                }
                Ok(_) => ErrorCode::UnknownServerError,
                Err(error) => error.code(),
            };
            core.refresh_soon();
            self.pause(&mut attempts, code, String::new()).await?;
        }
    }

    /// Sends a request to any broker until there is a final result. `read` receives the broker that responded.
    pub(crate) async fn ask_any<T>(
        &self,
        api: ApiKey,
        make: impl Fn(i16) -> Request,
        read: impl Fn(NodeId, Response) -> Option<Verdict<T>>,
    ) -> Result<T, ClientError> {
        self.ask(Target::Any, api, i16::MAX, make, read).await
    }

    /// Sends a request of at most `max_version` to `target` until there is a final result.
    pub(crate) async fn ask<T>(
        &self,
        target: Target<'_>,
        api: ApiKey,
        max_version: i16,
        make: impl Fn(i16) -> Request,
        read: impl Fn(NodeId, Response) -> Option<Verdict<T>>,
    ) -> Result<T, ClientError> {
        let core = &self.client.core;
        let (mut attempts, mut tried) = (self.attempts(), [None, None]);
        loop {
            let (code, detail) = match self.locate(&target, &attempts).await {
                Err((code, detail)) if code.is_retriable() || code == ErrorCode::BrokerNotAvailable => (code, detail),
                Err((code, detail)) => return Err(attempts.error(code, detail)),
                Ok((mut node, mut address)) => {
                    // The backoff grows, so a few more draws of one dead broker would cost seconds.
                    let is_dead = tried.iter().all(|failed| *failed == Some((address.host.clone(), address.port)));
                    if is_dead
                        && matches!(target, Target::Any)
                        && let Some(other) = core.server_after(&address)
                    {
                        (node, address) = other;
                    }

                    let deadline = self.attempt_deadline(&attempts);
                    let answer = core.lane.call_up_to(max_version, node, &address, api, deadline, &make).await;
                    tried = [tried[1].take(), answer.is_err().then_some((address.host, address.port))];
                    match attempts.judge(api, answer, |response| read(node, response)) {
                        ControlFlow::Break(result) => return result,
                        ControlFlow::Continue(failure) => failure,
                    }
                }
            };
            self.pause(&mut attempts, code, detail).await?;
        }
    }

    /// Finds the node for the next attempt.
    async fn locate(
        &self,
        target: &Target<'_>,
        attempts: &Attempts,
    ) -> Result<(NodeId, NodeAddress), (ErrorCode, String)> {
        let core = &self.client.core;
        if let Target::Node(node, address) = target {
            return Ok((*node, (*address).clone()));
        }
        let any = core.any_node(attempts.failures);
        let (node, address) = any.ok_or((ErrorCode::BrokerNotAvailable, "no bootstrap server".to_owned()))?;
        let deadline = self.attempt_deadline(attempts);
        let answer = match target {
            Target::Coordinator(group) => {
                let make = |version| find_coordinator(group, version);
                core.lane.call(node, &address, ApiKey::FindCoordinator, deadline, make).await
            }
            _ if self.asks_controller => {
                core.lane.call(node, &address, ApiKey::Metadata, deadline, ask_for_brokers).await
            }
            _ => return Ok((node, address)),
        };
        match answer {
            Ok(Response::Metadata(response)) => {
                let mut cluster = read_metadata(&response);
                let controller = cluster.controller.and_then(|controller| cluster.nodes.remove_entry(&controller));
                Ok(controller.unwrap_or((node, address)))
            }
            Ok(Response::FindCoordinator(response)) => {
                coordinator_in(&response).map_err(|code| (code, "no coordinator".to_owned()))
            }
            Ok(_) => Err((ErrorCode::UnknownServerError, "unexpected response".to_owned())),
            Err(error) => Err((error.code(), format!("{error:?}"))),
        }
    }

    /// One attempt must not use up the time for the others.
    fn attempt_deadline(&self, attempts: &Attempts) -> MonoTime {
        let core = &self.client.core;
        attempts.deadline.min(core.env.mono() + core.config.request_timeout)
    }

    fn attempts(&self) -> Attempts {
        let core = &self.client.core;
        Attempts { deadline: core.env.mono() + core.config.default_api_timeout, failures: 0, doubtful: false }
    }

    /// Waits for the backoff. Returns an error if there is no retry or no time left.
    async fn pause(&self, attempts: &mut Attempts, code: ErrorCode, detail: String) -> Result<(), ClientError> {
        let env = &self.client.core.env;
        if attempts.failures >= self.client.core.config.retries {
            return Err(attempts.error(code, detail));
        }
        let wait = lock(&self.backoff).delay(attempts.failures);
        attempts.failures += 1;
        if env.mono() + wait >= attempts.deadline {
            return Err(attempts.error(code, detail));
        }
        env.sleep(wait).await;
        Ok(())
    }

    pub(crate) fn mono(&self) -> MonoTime {
        self.client.core.env.mono()
    }

    pub(crate) fn timeout_ms(&self) -> i32 {
        i32::try_from(self.client.core.config.request_timeout.as_millis()).unwrap_or(i32::MAX)
    }
}

impl Attempts {
    /// Returns the final result of an attempt, or the reason for another one.
    fn judge<T>(
        &mut self,
        api: ApiKey,
        answer: Answer,
        read: impl FnOnce(Response) -> Option<Verdict<T>>,
    ) -> ControlFlow<Result<T, ClientError>, (ErrorCode, String)> {
        match answer.map(read) {
            Ok(Some(Verdict::Done(done))) => ControlFlow::Break(Ok(done)),
            Ok(Some(Verdict::Refused(code, detail))) => {
                let passes = code.is_retriable() && code != ErrorCode::UnknownTopicOrPartition;
                // The controller may have done it and failed to report it. After losing its leadership, it responds
                // NOT_CONTROLLER. Coordinators behave alike.
                self.doubtful |= passes || code == ErrorCode::UnknownServerError;
                if passes {
                    return ControlFlow::Continue((code, detail));
                }
                ControlFlow::Break(Err(self.error(code, detail)))
            }
            Ok(None) => {
                self.doubtful = true;
                ControlFlow::Continue((ErrorCode::UnknownServerError, "unexpected response".to_owned()))
            }
            Err(CallError::Unsupported) => {
                ControlFlow::Break(Err(self.error(ErrorCode::UnsupportedVersion, api.name().to_owned())))
            }
            Err(error) => {
                self.doubtful |= !error.is_definite();
                ControlFlow::Continue((error.code(), format!("{error:?}")))
            }
        }
    }

    fn error(&self, code: ErrorCode, detail: String) -> ClientError {
        let outcome = if self.doubtful { Outcome::Indeterminate } else { Outcome::Definite };
        match outcome {
            Outcome::Definite => ClientError::definite(code, detail),
            Outcome::Indeterminate => ClientError::indeterminate(code, detail),
        }
    }
}

fn ask_for_brokers(_version: i16) -> Request {
    Request::Metadata(MetadataRequest::default().with_topics(Some(Vec::new())))
}

pub(crate) fn message(text: Option<StrBytes>) -> String {
    text.map(|text| text.to_string()).unwrap_or_default()
}
