//! The state that a node's connections and drivers share.

use crate::batch_rules::BatchRules;
use crate::config::Config;
use crate::controllers::Controllers;
use crate::disks::WatchedDisk;
use crate::log_dirs::{self, LogDirs};
use crate::mailbox::coordinators::Coordinators;
use crate::mailbox::forward::Forward;
use crate::mailbox::peers::PeerRequest;
use crate::mailbox::quorum::QuorumMessage;
use crate::mailbox::replicas::{FetchPartition, ReplicaMessage};
use crate::security::Security;
use crate::storage::StorageError;
use crate::uptime::Uptime;
use broker_core::fetch_sessions::FetchSessions;
use broker_core::metadata::MetadataImage;
use broker_core::raft::LeaderAndEpoch;
use broker_core::throttle::Throttle;
use broker_core::transaction;
use broker_env::SharedEnv;
use broker_env::watch;
use broker_types::lean::LeanSet;
use broker_types::observation::{DirectoryOffline, Level, LogDirFailed};
use broker_types::{BrokerEpoch, DirectoryId, Observation, Observer, Offset, TopicIdPartition, TopicName, Uuid};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use tokio::sync::mpsc;

pub(crate) use broker_wire::Listener as ListenerKind;

/// The listener on which a request arrived.
#[derive(Clone)]
pub(crate) struct Via {
    pub(crate) kind: ListenerKind,
    /// The name of the listener whose addresses the response contains (KIP-103).
    pub(crate) advertised: Arc<str>,
}

impl Via {
    /// Clients of a listener that is not advertised get the addresses of the first one that is. Kafka gives them none.
    pub(crate) fn new(config: &Config, kind: ListenerKind, name: &str) -> Via {
        let names = config.advertised_listeners.iter().map(|endpoint| endpoint.name.as_str());
        let mut names = names.filter(|name| config.controller_listeners.iter().all(|other| other.name != *name));
        let own = names.clone().find(|advertised| advertised.eq_ignore_ascii_case(name));
        Via { kind, advertised: own.or_else(|| names.next()).unwrap_or(name).into() }
    }
}

pub(crate) struct Node {
    pub(crate) env: SharedEnv,
    pub(crate) observer: Arc<dyn Observer>,
    pub(crate) config: Config,
    /// A random id of this process.
    pub(crate) incarnation: Uuid,
    /// The metadata log's directory.
    pub(crate) directory: DirectoryId,
    pub(crate) log_dirs: LogDirs,
    pub(crate) uptime: Uptime,
    /// Becomes true when the node must stop.
    pub(crate) stopping: watch::Receiver<bool>,
    pub(crate) stop: watch::Sender<bool>,
    /// The node stops because of a failure.
    pub(crate) failed: AtomicBool,
    /// The reason for that.
    pub(crate) failure: std::sync::OnceLock<String>,
    /// That of `env`.
    pub(crate) disk: Arc<WatchedDisk>,
    /// The metadata this node has replayed.
    pub(crate) metadata: watch::Receiver<Arc<MetadataImage>>,
    /// The quorum's leader, as far as this node knows.
    pub(crate) leader: watch::Receiver<LeaderAndEpoch>,
    pub(crate) controllers: Controllers,
    /// This broker's epoch, once its registration was accepted.
    pub(crate) broker_epoch: watch::Receiver<Option<BrokerEpoch>>,
    pub(crate) quorum: mpsc::Sender<QuorumMessage>,
    /// `None` on a node that is only a controller.
    pub(crate) replicas: Option<mpsc::Sender<ReplicaMessage>>,
    pub(crate) forward: mpsc::Sender<Forward>,
    pub(crate) fetch_sessions: Mutex<FetchSessions<FetchPartition, (Option<TopicName>, TopicIdPartition)>>,
    /// Limits what the replicas that this broker leads send to their followers.
    pub(crate) leader_throttle: Mutex<Throttle>,
    /// Requests to other brokers.
    pub(crate) peers: mpsc::Sender<PeerRequest>,
    /// The group coordinators of this broker.
    pub(crate) groups: Coordinators<broker_core::group::StateAnswer>,
    /// The share coordinators of this broker.
    pub(crate) share_states: Coordinators<Infallible>,
    pub(crate) shares: mpsc::Sender<crate::mailbox::shares::ShareMessage>,
    /// The number of connections that have had share sessions.
    pub(crate) share_connections: AtomicU64,
    /// The transaction coordinators of this broker.
    pub(crate) transactions: Coordinators<transaction::Event>,
    /// The producer ids that the controller assigned to this broker: next and end.
    pub(crate) producer_ids: tokio::sync::Mutex<Option<(i64, i64)>>,
    /// Topics that are being created because a client asked for their metadata.
    pub(crate) creating: Mutex<LeanSet<TopicName>>,
    /// The bound ports by listener name. They differ from `listeners` for port 0.
    pub(crate) bound: Mutex<BTreeMap<String, u16>>,
    pub(crate) batch_rules: BatchRules,
    pub(crate) counters: Counters,
    pub(crate) security: Security,
    pub(crate) remote: crate::remote::Remote,
}

/// Counters for the metrics endpoint.
#[derive(Debug, Default)]
pub struct Counters {
    /// Open connections.
    pub connections: AtomicI64,
    /// Connections refused because of a limit.
    pub connections_refused: AtomicU64,
    /// Requests received.
    pub requests: AtomicU64,
    /// Groups that this node coordinates.
    pub groups: AtomicI64,
    /// Members of these groups.
    pub group_members: AtomicI64,
    /// Rebalances that groups have completed on this node.
    pub rebalances: AtomicU64,
    /// Transactional ids that this node coordinates.
    pub transactional_ids: AtomicI64,
    /// Their open transactions.
    pub open_transactions: AtomicI64,
    /// The longest time to load a partition of groups, in milliseconds.
    pub groups_load_max_ms: AtomicI64,
    /// The longest time to load a partition of transactions, in milliseconds.
    pub transactions_load_max_ms: AtomicI64,
    /// Share sessions on this node.
    pub share_sessions: AtomicI64,
    /// The partitions that it serves, counted once for each share group.
    pub share_partitions: AtomicI64,
    /// First writes of transactions that their coordinator did not confirm.
    pub unconfirmed_writes: AtomicU64,
    /// Connections closed by this node, by reason.
    closed: Mutex<BTreeMap<&'static str, u64>>,
    pub cleaner: CleanerCounters,
    pub remote: crate::remote::RemoteCounters,
}

/// The state of the log cleaner.
#[derive(Debug, Default)]
pub struct CleanerCounters {
    /// The dirty share of the dirtiest log that needs cleaning.
    pub dirty_percent: AtomicI64,
    /// For how long a log has exceeded `max.compaction.lag.ms`, in seconds.
    pub overdue_secs: AtomicI64,
    /// The duration of the last cleaning in seconds.
    pub last_secs: AtomicI64,
    /// The share of its memory that the map of the last cleaning used.
    pub map_percent: AtomicI64,
}

impl CleanerCounters {
    pub(crate) fn measured(&self, dirty_ppm: u32, overdue_ms: i64) {
        self.dirty_percent.store((dirty_ppm / 10_000).into(), Ordering::Relaxed);
        self.overdue_secs.store(overdue_ms / 1000, Ordering::Relaxed);
    }

    pub(crate) fn ended(&self, took: std::time::Duration, map_percent: u64) {
        self.last_secs.store(took.as_secs().cast_signed(), Ordering::Relaxed);
        self.map_percent.store(map_percent.cast_signed(), Ordering::Relaxed);
    }
}

impl Counters {
    pub(crate) fn refuse(&self, reason: &'static str) {
        *self.closed.lock().expect("never held across a panic").entry(reason).or_default() += 1;
    }

    /// Connections closed by this node, by reason.
    #[must_use]
    pub fn closed(&self) -> BTreeMap<&'static str, u64> {
        self.closed.lock().expect("never held across a panic").clone()
    }
}

impl Node {
    /// Refuses a record of a group above the `max.message.bytes` of its topic.
    pub(crate) fn check_group_record(&self, bytes: usize) -> Result<(), broker_types::ErrorCode> {
        /// Commits and heartbeats of this size are frequent, and need no look at the settings.
        const ALWAYS_FITS: usize = 1024;
        if bytes <= ALWAYS_FITS {
            return Ok(());
        }
        let (image, topic) = (self.image(), broker_types::CoordinatorKind::Group.topic().into());
        let configs = broker_core::metadata::TopicConfigs::new(&image, &topic, self.config.node_id, &self.config.given);
        let limit = configs.number("max.message.bytes");
        if bytes as i64 > limit {
            tracing::warn!(
                bytes,
                limit,
                "a record of a group is too large; to allow it, raise max.message.bytes of {topic}"
            );
            return Err(broker_types::ErrorCode::MessageTooLarge);
        }
        Ok(())
    }

    /// Stops the node because of a failure.
    pub(crate) fn fail(&self, why: &str) {
        self.failure.get_or_init(|| why.to_owned());
        self.failed.store(true, Ordering::Relaxed);
        self.stop.send(true);
    }

    /// Takes the directory of an error offline. Returns `false` if the node cannot go on without it: it is the last one, or has the
    /// metadata log.
    pub(crate) fn fail_one_log_dir(&self, error: &StorageError) -> bool {
        let dirs = &self.log_dirs;
        let is_spare = |index: &usize| !self.config.metadata_log_dir.starts_with(dirs.root(*index));
        let Some(index) = error.path().and_then(|path| dirs.holding(path)).filter(is_spare) else { return false };
        let was_online = dirs.take_offline(index);
        let goes_on = dirs.online().next().is_some();
        if was_online && goes_on {
            tracing::error!(%error, "a log directory failed; its replicas are offline until the broker restarts");
            self.observe(DirectoryOffline { directory: log_dirs::number(index) }.into());
            dirs.failures.send(());
        }
        goes_on
    }

    /// Takes the directory of an error offline, or else stops the node, like Kafka.
    pub(crate) fn fail_log_dir(&self, error: &StorageError) {
        if self.fail_one_log_dir(error) || self.failed.swap(true, Ordering::Relaxed) {
            return;
        }
        tracing::error!(%error, "the log directory failed; the node stops");
        self.failure.get_or_init(|| error.to_string());
        self.observe(Observation::LogDirFailed(LogDirFailed));
        self.stop.send(true);
    }

    /// Whether a disk has not answered for a whole session. Others must then take over this broker's partitions.
    pub(crate) fn disk_has_stalled(&self) -> bool {
        let is_in_use = |root| self.log_dirs.holding(root).is_none_or(|index| self.log_dirs.is_online(index));
        self.disk.stalled(self.config.settings.session_timeout).any(is_in_use)
    }

    /// Logs a fact about this node and passes it to the observer.
    pub(crate) fn observe(&self, fact: Observation) {
        self.log(&fact, &[]);
        self.observer.observe(fact);
    }

    /// Passes on what a committed batch of the metadata log changed. Every node replays the log, so only its leader writes log
    /// lines.
    pub(crate) fn replayed(&self, base: Offset, changes: Vec<Observation>) {
        if changes.is_empty() {
            return;
        }
        if self.leader.borrow().leader == Some(self.config.node_id) {
            changes.iter().for_each(|fact| self.log(fact, &changes));
        }
        self.observer.replayed(base, changes);
    }

    /// `changes`: what the same batch of metadata changed, because this node's image does not have its topics yet.
    fn log(&self, fact: &Observation, changes: &[Observation]) {
        // Looked up only when the line is logged.
        let partition = || fact.partition().map(|id| tracing::field::display(self.partition_name(id, changes)));
        match fact.level() {
            Level::Error => tracing::error!(partition = partition(), "{fact}"),
            Level::Info => tracing::info!(partition = partition(), "{fact}"),
            Level::Debug => tracing::debug!(partition = partition(), "{fact}"),
            Level::Trace => tracing::trace!(partition = partition(), "{fact}"),
        }
    }

    /// `orders-0`, or the topic's id in place of its name if neither this node's metadata nor `changes` have the topic.
    pub(crate) fn partition_name(&self, id: TopicIdPartition, changes: &[Observation]) -> String {
        if id == TopicIdPartition::METADATA {
            return format!("{}-0", TopicName::METADATA);
        }
        let created = changes.iter().find_map(|change| match change {
            Observation::TopicCreated(created) if created.topic == id.topic => Some(created.name.clone()),
            _ => None,
        });
        match created.or_else(|| Some(self.image().topic(id.topic)?.name.clone())) {
            Some(name) => format!("{name}-{}", id.partition),
            None => id.to_string(),
        }
    }

    /// The image, once it has all ACLs and credentials that existed when this process started. That is so when it has the
    /// registration of this process, or a record that this process wrote as leader.
    pub(crate) fn loaded_image(&self) -> Option<Arc<MetadataImage>> {
        let (image, id) = (self.image(), self.config.node_id);
        if !self.security.is_loaded.load(Ordering::Relaxed) {
            let registered =
                [image.broker(id).map(|own| own.incarnation), image.controllers().get(&id).map(|own| own.incarnation)];
            let leads = *self.leader.borrow() == LeaderAndEpoch { leader: Some(id), epoch: image.end().epoch };
            if !(registered.contains(&Some(self.incarnation)) || leads && image.metadata_version().is_some()) {
                return None;
            }
            self.security.is_loaded.store(true, Ordering::Relaxed);
        }
        Some(image)
    }

    /// Whether a connection to a controller needs a certificate or a login.
    pub(crate) fn has_secured_quorum(&self) -> bool {
        let own = self.config.controller_listeners.iter().map(|one| self.config.security.protocol(&one.name));
        own.chain([self.security.to_controllers.protocol()])
            .any(|protocol| protocol != broker_security::Protocol::Plaintext)
    }

    pub(crate) fn image(&self) -> Arc<MetadataImage> {
        self.metadata.borrow().clone()
    }
}
