//! The quorum controller decides which brokers are in the cluster, who leads each partition, and who is in its ISR.
//!
//! It is the [`Coordinator`] of the metadata log (KIP-500, KIP-631). It exists while this node leads the quorum:
//!
//! - **Standby**: the node replays the committed log for its own broker, and the controller refuses every request.
//! - **Loading**: the node won the election, but has not replayed everything before its own epoch. Requests are still
//!   refused.
//! - **Active**: requests are decided on an image that includes uncommitted records. When the leadership ends, or an
//!   append fails, uncommitted changes are dropped and their requests refused (KAFKA-14204).
//!
//! Differences from Kafka:
//!
//! - Answers about topics are linearizable, including refusals and `validate_only`. Such an answer may need no record,
//!   and Kafka then sends it at once. A controller that was replaced without noticing would describe a topic that is
//!   already deleted. Ours waits until a record written after the request is committed.
//! - A client's change that is parked when the leadership ends is refused with REQUEST_TIMED_OUT. On Kafka's
//!   NOT_CONTROLLER the forwarding broker would send it again, and the client would get an error about its own change.
//! - Sessions are checked exactly when they end, not by a periodic task.
//! - Enabling unclean election elects leaders for leaderless partitions at once, not within five minutes.
//! - With eligible leader replicas, `min.insync.replicas` of the controller becomes that of the cluster only if it is above 1.

mod assignment;
mod brokers;
mod configs;
mod directories;
mod elr;
mod features;
mod heartbeats;
mod observations;
mod partition_change;
mod placement;
mod producer_ids;
mod reassignment;
mod repeated;
mod request;
mod security;
mod topics;

pub use features::FeatureUpdate;
pub use request::*;
pub use security::{CredentialChange, QuotaChange};
pub(crate) use topics::check_name;

use crate::coordinator::{Batch, Coordinator};
use crate::metadata::{FEATURES, Feature, KRAFT_VERSION, MetadataImage};
use broker_planted::{Bug, planted};
use broker_types::observation::ControllerAnswered;
use broker_types::observation::{Fencing, FencingReason, Setting};
use broker_types::{BrokerId, ErrorCode, LeaderEpoch, MonoTime, NodeId, Observation, Offset};
use broker_wire::records::metadata::{FeatureLevelRecord, MetadataRecord, UserScramCredentialRecord};
use heartbeats::Sessions;
use rand_chacha::ChaCha8Rng;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The controller's settings. A name in backquotes is Kafka's configuration key.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct ControllerConfig {
    /// `node.id`
    pub node: NodeId,
    /// Brokers that send another cluster id are refused.
    pub cluster_id: Arc<str>,
    /// `broker.session.timeout.ms`: a broker is fenced after this time without a heartbeat.
    pub session_timeout: Duration,
    /// `metadata.max.idle.interval.ms`: an idle controller writes a NoOpRecord this often (KIP-835). Zero: never.
    pub max_idle_interval: Duration,
    /// `leader.imbalance.check.interval.seconds`, with `auto.leader.rebalance.enable`. `None`: never.
    pub preferred_election_interval: Option<Duration>,
    /// `num.partitions`
    pub default_partitions: i32,
    /// `default.replication.factor`
    pub default_replication_factor: i16,
    /// This node's `server.properties`, for topics without a value of their own.
    pub properties: BTreeMap<String, String>,
    /// `delete.topic.enable`
    pub delete_topics: bool,
    /// Most records in one batch. A request that needs more at once is refused. Kafka: 10,000.
    pub max_batch_records: usize,
    /// Most replies that may wait for their records to be committed.
    pub max_parked: usize,
    /// All controllers. A feature gets a level only if each of them supports it.
    pub voters: Vec<NodeId>,
    /// The SCRAM credentials with which a new cluster begins.
    pub initial_credentials: Vec<UserScramCredentialRecord>,
    /// The starts of further broker keys that can change at run time. The caller checks their names and values.
    pub node_keys: Vec<&'static str>,
    /// Whether new settings must pass [`check_rules`](crate::metadata::check_rules).
    pub checks_rules: bool,
}

impl ControllerConfig {
    /// Kafka 4.3's defaults.
    #[must_use]
    pub fn new(node: NodeId, cluster_id: &str) -> Self {
        ControllerConfig {
            node,
            cluster_id: cluster_id.into(),
            session_timeout: Duration::from_secs(9),
            max_idle_interval: Duration::from_millis(500),
            preferred_election_interval: Some(Duration::from_secs(300)),
            default_partitions: 1,
            default_replication_factor: 1,
            properties: BTreeMap::new(),
            delete_topics: true,
            max_batch_records: 10_000,
            max_parked: 10_000,
            voters: vec![node],
            initial_credentials: Vec::new(),
            node_keys: Vec::new(),
            checks_rules: true,
        }
    }
}

/// One committed batch of the metadata log.
pub type CommittedBatch = Batch<MetadataRecord>;

/// An event for the controller.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Input {
    /// The quorum elected this node.
    BecameLeader {
        epoch: LeaderEpoch,
        /// Log end after the leader-change record that opens the epoch. The first proposal is appended here. The
        /// controller becomes active once everything before it is committed and replayed (KIP-595).
        next_offset: Offset,
        /// The log replayed up to the next [`Committed`](Input::Committed) batch.
        image: Box<MetadataImage>,
    },
    /// This node no longer leads the quorum. Ignored if it never did.
    LostLeadership,
    /// The next committed batch of the metadata log: each one, in order, including control batches and the controller's
    /// own. Ignored on a standby.
    Committed(CommittedBatch),
    /// Raft refused a proposal. The controller gives up its epoch.
    AppendFailed,
    Request {
        /// Returned with the reply.
        id: RequestId,
        request: ControllerRequest,
    },
    /// The time of [`Controller::wakeup`] has come.
    Wakeup,
    /// The quorum has other voters.
    VotersChanged(Vec<NodeId>),
}

/// An action for the driver. Actions take effect in the order in which they were returned.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Output {
    /// Append these records to the metadata log as one batch. [`Input::Committed`] or [`Input::AppendFailed`] follows.
    Propose {
        /// The epoch in which this node leads. Raft refuses any other.
        epoch: LeaderEpoch,
        /// Offset of the first record.
        base: Offset,
        /// At least one record, at most `max_batch_records` beside those that only raise a partition epoch.
        records: Vec<MetadataRecord>,
    },
    Reply {
        id: RequestId,
        /// The response. After NOT_CONTROLLER the sender looks for the active controller and asks again.
        response: Result<ControllerResponse, Refusal>,
    },
    /// Give up leadership of the quorum. Otherwise this node would lead without an active controller (KAFKA-13104).
    Resign {
        /// The epoch in which this node leads.
        epoch: LeaderEpoch,
    },
    /// Report an answer. Changes of the metadata are reported by the driver, when it replays the committed log.
    Observe(Observation),
}

/// The quorum controller of one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Controller {
    config: ControllerConfig,
    /// Draws topic ids and placements. Only the active controller draws.
    rng: ChaCha8Rng,
    role: Role,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
enum Role {
    Standby,
    Loading(Box<MetadataLog>),
    Active(Box<Active>),
}

type MetadataLog = Coordinator<MetadataImage, ParkedReply>;

/// The state of an active controller. All of it ends with the leadership.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Active {
    log: MetadataLog,
    /// The last heartbeats. They are not in the log, so a new controller gives every broker a full session.
    sessions: Sessions,
    next_no_op: MonoTime,
    next_preferred_election: MonoTime,
    /// The fencings that the current request has caused. They are reported with its records.
    fencings: Vec<Fencing>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct ParkedReply {
    id: RequestId,
    response: Result<ControllerResponse, Refusal>,
    /// See [`ControllerRequest::changes_topics`].
    changes_topics: bool,
}

/// The records that a request needs, and the response once they are committed.
struct Decision {
    records: Vec<MetadataRecord>,
    response: ControllerResponse,
}

impl std::hash::Hash for Controller {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        (&self.config, &self.role).hash(state);
        (self.rng.get_seed(), self.rng.get_stream(), self.rng.get_word_pos()).hash(state);
    }
}

impl Controller {
    /// A standby. `rng` is its own stream.
    #[must_use]
    pub fn new(config: ControllerConfig, rng: ChaCha8Rng) -> Self {
        Controller { config, rng, role: Role::Standby }
    }

    /// The epoch in which this node is the active controller and answers requests.
    #[must_use]
    pub fn active_epoch(&self) -> Option<LeaderEpoch> {
        match &self.role {
            Role::Active(active) => Some(active.log.epoch()),
            _ => None,
        }
    }

    /// The metadata after `batch` and what the batch changed, if this controller wrote it. Its node need not replay it a second
    /// time.
    #[must_use]
    pub fn after(&self, batch: &CommittedBatch) -> Option<(&MetadataImage, &[Observation])> {
        match &self.role {
            Role::Active(active) if active.log.epoch() == batch.epoch => active.log.after(batch.last + 1),
            _ => None,
        }
    }

    /// Checks that [`ControllerRequest::ReserveOffsets`] may be used for a Voters record. The first one sets `kraft.version` to 1.
    ///
    /// # Errors
    /// The controller is not active yet, or a node does not support that level.
    pub fn check_voter_change(&self, is_first: bool) -> Result<(), Refusal> {
        match &self.role {
            Role::Active(active) if is_first => active.check_support(&self.config, KRAFT_VERSION.name, 1, 0),
            Role::Active(_) => Ok(()),
            _ => Err(Refusal::new(ErrorCode::RequestTimedOut, "the controller is not active yet")),
        }
    }

    /// When the controller next needs [`Input::Wakeup`].
    #[must_use]
    pub fn wakeup(&self) -> Option<MonoTime> {
        let Role::Active(active) = &self.role else { return None };
        let session = active.sessions.first_deadline(active.image());
        let next = active.next_no_op.min(active.next_preferred_election).min(session.unwrap_or(MonoTime::NEVER));
        (next < MonoTime::NEVER).then_some(next)
    }

    /// Applies one input and appends the resulting outputs to `out`.
    ///
    /// # Panics
    ///
    /// When a committed record does not fit the image, or a batch is missing. A controller that continued would lead
    /// with a hole in its state (KAFKA-14275).
    pub fn step(&mut self, now: MonoTime, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::BecameLeader { epoch, next_offset, image } => {
                self.stand_down(out);
                let log = Coordinator::new(epoch, next_offset, image.end().offset, *image);
                self.role = Role::Loading(Box::new(log));
                self.maybe_activate(now, out);
            }
            Input::LostLeadership => self.stand_down(out),
            Input::Committed(batch) => self.commit(now, &batch, out),
            Input::AppendFailed => {
                if let Some(epoch) = self.active_epoch() {
                    self.stand_down(out);
                    out.push(Output::Resign { epoch });
                }
            }
            Input::Request { id, request } => self.answer(now, id, request, out),
            Input::Wakeup => self.wake(now, out),
            Input::VotersChanged(voters) => self.config.voters = voters,
        }
    }

    /// Drops uncommitted changes, which no reply has confirmed, and refuses their requests.
    fn stand_down(&mut self, out: &mut Vec<Output>) {
        let Role::Active(mut active) = std::mem::replace(&mut self.role, Role::Standby) else { return };
        let (committed, proposed) = (active.log.committed_end(), active.log.end());
        tracing::info!(epoch = %active.log.epoch(), %committed, %proposed, "no longer the active controller");
        for ParkedReply { id, changes_topics, .. } in active.log.revert(committed) {
            // The next controller may find the records in its log.
            let error = if changes_topics { ErrorCode::RequestTimedOut } else { ErrorCode::NotController };
            let response = Err(Refusal::new(error, "the controller lost its leadership"));
            out.push(Output::Reply { id, response });
        }
    }

    fn commit(&mut self, now: MonoTime, batch: &CommittedBatch, out: &mut Vec<Output>) {
        let log = match &mut self.role {
            Role::Standby => return,
            Role::Loading(log) => log,
            Role::Active(active) => &mut active.log,
        };
        let (Batch { base, last, .. }, end) = (batch, log.committed_end());
        assert_eq!(*base, end, "committed batch {base}..={last} does not follow offset {end}");
        if log.is_loaded() {
            log.commit(*last + 1);
        } else {
            log.load(batch);
        }
        match &mut self.role {
            Role::Active(active) => active.send_replies(out),
            _ => self.maybe_activate(now, out),
        }
    }

    fn maybe_activate(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        let log = match std::mem::replace(&mut self.role, Role::Standby) {
            Role::Loading(log) if log.is_loaded() => *log,
            role => return self.role = role,
        };
        tracing::info!(epoch = %log.epoch(), next_offset = %log.end(), "now the active controller");
        let mut active = Active {
            sessions: Sessions::start(log.latest(), now + self.config.session_timeout),
            log,
            fencings: Vec::new(),
            next_no_op: match self.config.max_idle_interval {
                Duration::ZERO => MonoTime::NEVER,
                interval => now + interval,
            },
            next_preferred_election: self.config.preferred_election_interval.map_or(MonoTime::NEVER, |i| now + i),
        };
        let mut records = active.bootstrap_records(&self.config);
        records.extend(active.elr_records(&self.config, &records));
        active.propose(&self.config, records, out);
        self.role = Role::Active(Box::new(active));
    }

    fn answer(&mut self, now: MonoTime, id: RequestId, request: ControllerRequest, out: &mut Vec<Output>) {
        let Role::Active(active) = &mut self.role else {
            out.push(Output::Reply { id, response: Err(ErrorCode::NotController.into()) });
            return;
        };
        if active.log.parked() >= self.config.max_parked {
            let response = Err(Refusal::new(ErrorCode::RequestTimedOut, "too many requests wait for the quorum"));
            out.push(Output::Reply { id, response });
            return;
        }
        let (changes_topics, describes_topics) = (request.changes_topics(), request.describes_topics());
        let before = active.log.end();
        let response = match active.decide(&self.config, &mut self.rng, now, request) {
            Ok(decision) => {
                out.extend(active.fencings.drain(..).map(|fencing| Output::Observe(fencing.into())));
                active.propose(&self.config, decision.records, out);
                Ok(decision.response)
            }
            Err(refusal) => Err(refusal),
        };
        // Another controller may have been elected and have changed the topics that this response describes. Only a
        // record written from now on proves, once it is committed, that this did not happen.
        if describes_topics && active.log.end() == before {
            active.propose(&self.config, vec![MetadataRecord::NoOp], out);
        }
        active.log.park(ParkedReply { id, response, changes_topics });
        active.send_replies(out);
    }

    fn wake(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        let Role::Active(active) = &mut self.role else { return };
        while let Some(broker) = active.sessions.first_expired(active.image(), now) {
            let reason = FencingReason::Timer(Setting::BrokerSession.of(self.config.session_timeout));
            out.push(Output::Observe(Fencing { broker, reason }.into()));
            let mut records = active.fence(&self.config, broker);
            for other in active.image().brokers().values().filter(|other| !other.fenced && other.broker != broker) {
                if !active.sessions.is_alive(other.broker, other.epoch, now) && planted(Bug::C17) {
                    records.extend(active.fence(&self.config, other.broker));
                }
            }
            active.propose(&self.config, records, out);
        }
        if active.next_preferred_election <= now {
            let interval = self.config.preferred_election_interval.unwrap_or(Duration::MAX);
            active.next_preferred_election = now + interval;
            let records = active.preferred_elections();
            active.propose(&self.config, records, out);
        }
        if active.next_no_op <= now {
            active.next_no_op = now + self.config.max_idle_interval;
            // A controller with uncommitted records is not idle.
            if active.log.end() == active.log.committed_end() {
                active.propose(&self.config, vec![MetadataRecord::NoOp], out);
            }
        }
    }

    /// Lets tests change a setting between two steps.
    pub fn config_mut(&mut self) -> &mut ControllerConfig {
        &mut self.config
    }

    /// Checks what must hold after each step, by a scan of everything. For tests and simulation.
    ///
    /// # Panics
    ///
    /// When an invariant of the log or of an image is broken.
    pub fn check_invariants(&self) {
        self.check_invariants_since(&mut [MetadataImage::new(), MetadataImage::new()]);
    }

    /// Like [`Self::check_invariants`], but skips metadata that has not changed. `checked` keeps the committed and the latest
    /// image between the calls.
    pub fn check_invariants_since(&self, checked: &mut [MetadataImage; 2]) {
        let log = match &self.role {
            Role::Standby => return,
            Role::Loading(log) => log,
            Role::Active(active) => &active.log,
        };
        log.check_invariants();
        log.committed().check_invariants_since(&mut checked[0]);
        log.latest().check_invariants_since(&mut checked[1]);
        for (image, end) in [(log.committed(), log.committed_end()), (log.latest(), log.end())] {
            assert_eq!(image.end().offset, end, "the image and the log end at different offsets");
        }
    }
}

impl Active {
    /// The metadata on which requests are decided, including uncommitted records.
    fn image(&self) -> &MetadataImage {
        self.log.latest()
    }

    /// The metadata once `records` are written, too.
    fn image_after(&self, records: &[MetadataRecord]) -> MetadataImage {
        let mut image = self.image().clone();
        for record in records {
            let at = image.end().offset;
            image.replay(record, at, self.log.epoch()).expect("the records were decided on this image");
        }
        image
    }

    /// Writes records, in as many batches as they need.
    fn propose(&mut self, config: &ControllerConfig, mut records: Vec<MetadataRecord>, out: &mut Vec<Output>) {
        while !records.is_empty() {
            let mut counted = (0..records.len()).filter(|index| !only_raises_epoch(&records[*index]));
            let end = counted.nth(config.max_batch_records).unwrap_or(records.len());
            let rest = records.split_off(end);
            let Batch { epoch, base, records: proposed, .. } = self.log.propose(records);
            out.push(Output::Propose { epoch, base, records: proposed });
            records = rest;
        }
    }

    /// Sends the replies whose records are committed.
    fn send_replies(&mut self, out: &mut Vec<Output>) {
        while let Some((until, ParkedReply { id, response, .. })) = self.log.next_reply() {
            out.push(Output::Observe(ControllerAnswered { until }.into()));
            out.push(Output::Reply { id, response });
        }
    }

    fn decide(
        &mut self,
        config: &ControllerConfig,
        rng: &mut ChaCha8Rng,
        now: MonoTime,
        request: ControllerRequest,
    ) -> Result<Decision, Refusal> {
        match request {
            ControllerRequest::RegisterBroker(request) => self.register_broker(config, now, request),
            ControllerRequest::BrokerHeartbeat(request) => self.heartbeat(config, now, &request),
            ControllerRequest::UnregisterBroker { broker } => self.unregister_broker(config, broker),
            ControllerRequest::RegisterController(request) => Ok(self.register_controller(request)),
            ControllerRequest::CreateTopics { topics, validate_only } => {
                self.create_topics(config, rng, &topics, validate_only)
            }
            ControllerRequest::DeleteTopics { topics } => self.delete_topics(config, topics),
            ControllerRequest::CreatePartitions { topics, validate_only } => {
                self.create_partitions(config, rng, &topics, validate_only)
            }
            ControllerRequest::AlterPartition(request) => self.alter_partition(config, &request),
            ControllerRequest::AllocateProducerIds { broker, broker_epoch } => {
                self.allocate_producer_ids(broker, broker_epoch)
            }
            ControllerRequest::IncrementalAlterConfigs { resources, validate_only } => {
                self.alter_configs(config, resources, validate_only)
            }
            ControllerRequest::ElectLeaders { election, partitions } => self.elect_leaders(election, partitions),
            ControllerRequest::AlterPartitionReassignments { partitions, may_change_factor } => {
                self.alter_reassignments(config, partitions, may_change_factor)
            }
            ControllerRequest::UpdateFeatures { updates, validate_only } => {
                self.update_features(config, &updates, validate_only)
            }
            ControllerRequest::HeartbeatWithFailures { heartbeat, failed } => {
                self.heartbeat_with_failures(config, now, &heartbeat, &failed)
            }
            ControllerRequest::AssignReplicasToDirs { broker, broker_epoch, replicas } => {
                self.check_broker_epoch(broker, broker_epoch)?;
                self.assign_directories(config, broker, replicas)
            }
            ControllerRequest::CreateAcls(acls) => self.create_acls(config, rng, acls),
            ControllerRequest::DeleteAcls(filters) => self.delete_acls(config, &filters),
            ControllerRequest::AlterCredentials(changes) => self.alter_credentials(config, changes),
            ControllerRequest::AlterQuotas { changes, validate_only } => {
                self.alter_quotas(config, changes, validate_only)
            }
            ControllerRequest::ReserveOffsets(count) => Ok(Decision {
                records: vec![MetadataRecord::NoOp; count],
                response: ControllerResponse::ReserveOffsets,
            }),
        }
    }

    /// The first records of an empty log.
    fn bootstrap_records(&self, config: &ControllerConfig) -> Vec<MetadataRecord> {
        if self.image().metadata_version().is_some() {
            return Vec::new();
        }
        let level = |feature: &Feature| FeatureLevelRecord { name: feature.name.into(), level: feature.max };
        let credentials = config.initial_credentials.iter().cloned().map(MetadataRecord::UserScramCredential);
        FEATURES.iter().map(|feature| MetadataRecord::FeatureLevel(level(feature))).chain(credentials).collect()
    }

    /// Refuses a request that was not sent in the broker's current epoch (KIP-631).
    fn check_broker_epoch(&self, broker: BrokerId, epoch: broker_types::BrokerEpoch) -> Result<(), Refusal> {
        match self.image().broker(broker) {
            Some(registration) if registration.epoch == epoch => Ok(()),
            Some(registration) => Err(Refusal::new(
                ErrorCode::StaleBrokerEpoch,
                format!("broker {broker} is registered with epoch {}, not {epoch}", registration.epoch),
            )),
            None => Err(Refusal::new(ErrorCode::StaleBrokerEpoch, format!("broker {broker} is not registered"))),
        }
    }
}

/// Such records do not count for the limit of a batch: a higher minimum needs one for each partition, all in the same batch.
fn only_raises_epoch(record: &MetadataRecord) -> bool {
    matches!(record, MetadataRecord::PartitionChange(change) if change.is_no_op())
}

/// A request whose records would not fit in one batch is refused before anything is written (KAFKA-14204).
fn check_batch_size(config: &ControllerConfig, records: &[MetadataRecord]) -> Result<(), Refusal> {
    // Kafka's limit for a batch. Each record repeats the name of its resource, so a batch can be much larger than its request,
    // and than the largest response that other nodes read.
    const MAX_CONFIG_BYTES: usize = 8 << 20;
    const EMPTY_CHANGE_BYTES: usize = 32;
    let size = |record: &MetadataRecord| match record {
        MetadataRecord::Config(r) => r.resource.name.len() + r.key.len() + r.value.as_deref().map_or(0, str::len),
        MetadataRecord::AccessControlEntry(r) => r.acl.resource_name.len() + r.acl.principal.len() + r.acl.host.len(),
        MetadataRecord::UserScramCredential(r) => r.name.len() + r.salt.len(),
        MetadataRecord::ClientQuota(r) => r.entity.iter().flat_map(|part| &part.name).map(|name| name.len()).sum(),
        _ if only_raises_epoch(record) => EMPTY_CHANGE_BYTES,
        _ => 0,
    };
    let bytes: usize = records.iter().map(size).sum();
    if bytes > MAX_CONFIG_BYTES {
        let message = format!("the request stores {bytes} bytes, more than the {MAX_CONFIG_BYTES} of one batch");
        return Err(Refusal::new(ErrorCode::PolicyViolation, message));
    }
    let count = records.iter().filter(|record| !only_raises_epoch(record)).count();
    if count <= config.max_batch_records {
        return Ok(());
    }
    Err(Refusal::new(
        ErrorCode::PolicyViolation,
        format!("the request needs {count} records, more than the {} of one batch", config.max_batch_records),
    ))
}
