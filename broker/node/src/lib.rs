//! A Kafka node: connections, files and timers. [`Broker::start`] starts one.
//!
//! All decisions are made by the state machines in `broker-core`. This crate waits for messages, completions and timers, steps
//! the state machines and executes their outputs. It uses the network, the disk and the clock only through `broker-env`, so it
//! runs the same in a simulated world.
//!
//! Imports run one way: `net` → `requests` → `drivers` → `mailbox`, `protocol`, `storage` → `node`, except that `node` holds
//! the senders of the mailboxes.

mod admission;
mod batch_rules;
mod config;
mod controllers;
mod disks;
mod drivers;
mod early_logins;
mod initial_voters;
mod inspect;
mod listeners;
mod log_dirs;
mod mailbox;
mod net;
mod node;
mod own_directories;
mod protocol;
mod race;
mod remote;
mod requests;
mod security;
pub mod storage;
mod uptime;
mod voters;

pub use config::{
    Config, ConfigError, Endpoint, KafkaKey, KeyState, Parsed, SecurityConfig, Settings, TieringConfig, VoterEndpoint,
    decode_properties, is_secret, key_of_variable, parse_properties, shown_key,
};
pub use drivers::local_partitions::LocalPartitions;
pub use inspect::{Inspector, MetadataView, PartitionCounts};
pub use mailbox::replicas::{LogStats, ProducerCounts, RemoteStats};
pub use node::{CleanerCounters, Counters};
pub use remote::RemoteCounters;
pub use voters::find_voters;

use batch_rules::BatchRules;
use broker_core::fetch_sessions::FetchSessions;
use broker_core::metadata::{LOG_CLEANUP, MetadataImage};
use broker_core::raft::{LeaderAndEpoch, VoterSet};
use broker_env::SharedEnv;
use broker_env::watch;
use broker_types::observation::DirectoryOffline;
use broker_types::{LeaderEpoch, Observer, TopicName, Uuid};
use drivers::lifecycle::{ShutdownRequest, Standing};
use drivers::quorum::{Publish, create_metadata_dir, open_quorum, own_disks};
use drivers::replicas::{Applied, Replicas};
use drivers::{forward, groups, isr, lifecycle, peers, transactions};
use initial_voters::InitialVoters;
use log_dirs::LogDirs;
use mailbox::coordinators::Coordinators;
use mailbox::quorum::QuorumMessage;
use mailbox::replicas::ReplicaMessage;
use node::Node;
use rand_core::Rng;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use storage::{LogDir, MetaProperties, StorageError};
use tokio::sync::{mpsc, oneshot};

/// An error that keeps a node from starting.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("{0} is not formatted; run `broker format` first")]
    NotFormatted(PathBuf),
    /// A log directory belongs to another node or cluster.
    #[error("{dir}: {what}")]
    WrongDirectory { dir: PathBuf, what: String },
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("cannot listen on {host}:{port}: {source}")]
    Listen { host: String, port: u16, source: std::io::Error },
    /// A value that is only checked when it is used.
    #[error(transparent)]
    Config(#[from] ConfigError),
}

/// A Kafka node: broker, controller, or both.
pub struct Broker {
    node: Arc<Node>,
    replicas: Option<mpsc::Sender<ReplicaMessage>>,
    shutdown: Option<oneshot::Sender<ShutdownRequest>>,
    unfenced: watch::Receiver<bool>,
}

/// Writes `meta.properties` into every log directory that does not have it yet.
///
/// # Errors
/// `Storage`; `WrongDirectory` if a directory belongs to another cluster or node.
pub async fn format(env: &SharedEnv, config: &Config, cluster_id: &str) -> Result<(), StartError> {
    let mut ids = env.entropy("format");
    for root in config.directories() {
        let (dir, found) = LogDir::open(env.clone(), &root).await?;
        match found.meta {
            Some(meta) if meta.cluster_id == cluster_id && meta.node_id == config.node_id => {}
            Some(meta) => {
                let what = format!("already formatted for node {} of cluster {}", meta.node_id, meta.cluster_id);
                return Err(StartError::WrongDirectory { dir: root, what });
            }
            None => {
                let directory_id = Uuid::draw(|| ids.next_u64());
                // First, so that a crash cannot leave a formatted directory without voters.
                let gets_metadata =
                    root == config.metadata_log_dir && own_directories::misplaced_metadata(env, config).await.is_none();
                if gets_metadata && config.is_controller {
                    initial_voters::store(env, config).await?;
                    // `kafka-metadata-quorum` reads a controller's directory id from `meta.properties`.
                    own_disks(env, &create_metadata_dir(env, config).await?, directory_id).await?;
                }
                if gets_metadata {
                    security::store_credentials(env, config).await?;
                }
                let meta = MetaProperties {
                    cluster_id: cluster_id.to_owned(),
                    node_id: config.node_id,
                    directory_id: Some(directory_id),
                };
                dir.write_meta(&meta).await?;
            }
        }
    }
    Ok(())
}

impl Broker {
    /// Starts a node. It runs until [`Broker::shutdown`] or until it fails, for example because of a disk.
    ///
    /// # Errors
    /// See [`StartError`].
    pub async fn start(env: SharedEnv, observer: Arc<dyn Observer>, config: Config) -> Result<Broker, StartError> {
        Self::boxed_start(env, observer, config).await
    }

    /// The compiler builds an async function in the crate that awaits it, and with it all tasks of the node. This function is
    /// not async, so they are built here: with this crate's optimizations, and earlier.
    fn boxed_start(
        env: SharedEnv,
        observer: Arc<dyn Observer>,
        config: Config,
    ) -> Pin<Box<dyn Future<Output = Result<Broker, StartError>> + Send>> {
        Box::pin(Self::start_node(env, observer, config))
    }

    async fn start_node(env: SharedEnv, observer: Arc<dyn Observer>, mut config: Config) -> Result<Broker, StartError> {
        if config.is_broker && config.settings.remote_storage && env.objects().is_none() {
            return Err(ConfigError::new(
                "remote.log.storage.system.enable",
                "the environment of this node has no object store",
            )
            .into());
        }
        let env = match config.open_files {
            Some(limit) => disks::with_disk(env.clone(), Arc::new(disks::OpenFiles::new(env, limit))),
            None => env,
        };
        let (disk, failed_reads) = disks::WatchedDisk::new(&env, config.directories());
        let env = disks::with_disk(env, disk.clone());
        let (mut log_dirs, mut opened) = LogDirs::open(&env, &config).await?;
        let meta = own_directories::identity(&env, &config, &opened).await?;
        let known = own_directories::Known::read(&env, &config).await?;
        log_dirs.dropped = known.dropped(&log_dirs).map(|(id, _)| *id).collect();
        log_dirs.has_new_drop = known.has_new_drop(&log_dirs);
        config.cluster_id = meta.cluster_id.clone();
        let initial = InitialVoters::load(&env, &config).await?.unwrap_or_default();
        if config.voters.is_empty() || initial.are_hints {
            config.voters = find_voters(&env, &config).await?;
        }
        known.check_only_voter(&env, &config, &opened).await?;
        let listeners = listeners::Listeners::read(&env, &config, &BTreeMap::new()).await?;
        let security = security::Security::new(listeners, security::load_credentials(&env, &config).await?);
        let (uptime, uptime_file) = uptime::Uptime::open(&env, &config).await?;
        let directory = meta.directory_id.unwrap_or_default();
        let mut entropy = env.entropy(&format!("node/{}/ids", config.node_id));
        let incarnation = Uuid(u128::from(entropy.next_u64()) << 64 | u128::from(entropy.next_u64()));

        let (stop, stopping) = watch::channel(false);
        let (metadata_tx, metadata) = watch::channel(Arc::new(MetadataImage::new()));
        let (leader_tx, leader) = watch::channel(LeaderAndEpoch { leader: None, epoch: LeaderEpoch(0) });
        let (epoch_tx, broker_epoch) = watch::channel(None);
        let (quorum_tx, quorum_rx) = mpsc::channel(mailbox::quorum::INBOX);
        let (replicas_tx, replicas_rx) = mpsc::channel(mailbox::replicas::INBOX);
        let (forward_tx, forward_rx) = mpsc::channel(mailbox::forward::INBOX);
        let (shares_tx, shares_rx) = mpsc::channel(mailbox::shares::INBOX);
        let (peers_tx, peers_rx) = mpsc::channel(mailbox::peers::INBOX);
        let (proposals_tx, proposals_rx) = mpsc::channel(mailbox::isr::INBOX);
        let (unfenced_tx, unfenced) = watch::channel(false);
        let is_broker = config.is_broker;
        let session_slots = usize::try_from(config.settings.fetch_session_slots).unwrap_or(usize::MAX);
        let node = Arc::new(Node {
            env: env.clone(),
            observer,
            controllers: controllers::Controllers::new(&config),
            config,
            incarnation,
            directory,
            log_dirs,
            uptime,
            stopping,
            stop,
            failed: AtomicBool::new(false),
            failure: Default::default(),
            disk,
            metadata,
            leader,
            broker_epoch,
            quorum: quorum_tx,
            replicas: is_broker.then(|| replicas_tx.clone()),
            forward: forward_tx,
            fetch_sessions: Mutex::new(FetchSessions::new(session_slots, entropy)),
            leader_throttle: Mutex::default(),
            peers: peers_tx,
            groups: Coordinators::default(),
            share_states: Coordinators::default(),
            shares: shares_tx,
            share_connections: Default::default(),
            transactions: Coordinators::default(),
            producer_ids: tokio::sync::Mutex::new(None),
            creating: Mutex::default(),
            bound: Mutex::new(BTreeMap::new()),
            batch_rules: BatchRules::default(),
            counters: Counters::default(),
            remote: remote::Remote::new(env.clone()),
            security,
        });

        let publish = Publish { metadata: metadata_tx, leader: leader_tx };
        let voters = node.config.voter_ids().into_iter().filter(|id| !initial.are_hints || *id != node.config.node_id);
        let voters = VoterSet::of_ids(voters).ok_or_else(|| ConfigError::new(config::VOTERS, "no voters"))?;
        let (mut driver, voter_disk) =
            open_quorum(&node, voters, quorum_rx, publish).await.map_err(|error| with_advice(&node.config, error))?;
        known.update(&env, &node.config, &node.log_dirs, false).await?;
        if node.has_secured_quorum() {
            node.security.early.begin(driver.stored_image().await?);
        }
        let sockets = net::sockets::Sockets::bind(node.clone()).await;
        let sockets =
            sockets.map_err(|(Endpoint { host, port, .. }, source)| StartError::Listen { host, port, source })?;
        env.go("sockets", sockets.run(unfenced.clone()));
        env.go("quorum", driver.run(initial.is_founder));
        env.go("failed-reads", fail_unreadable(Arc::downgrade(&node), failed_reads));
        env.go("cleanup-warning", warn_without_cleanup(node.clone()));
        if node.config.is_controller {
            env.go("controller-registration", drivers::controller_registration::run(node.clone()));
            env.go("auto-join", drivers::auto_join::run(node.clone(), voter_disk, initial.is_founder));
        }

        let mut shutdown = None;
        if is_broker {
            // Only `shutdown` marks a shutdown as clean.
            let previous_epoch = log_dirs::previous_epoch(&opened);
            for index in node.log_dirs.offline() {
                node.observe(DirectoryOffline { directory: log_dirs::number(index) }.into());
            }
            for (dir, found) in opened.values_mut() {
                if let Err(error) = dir.prepare(found).await
                    && !node.fail_one_log_dir(&error)
                {
                    return Err(error.into());
                }
            }
            let (applied_tx, applied) = watch::channel(Applied::default());
            let driver =
                Replicas::new(node.clone(), replicas_rx, replicas_tx.clone(), proposals_tx, opened, applied_tx);
            env.go("uptime", drivers::uptime::run(node.clone(), uptime_file));
            env.go("replicas", driver.run());
            env.go("alter-partition", isr::run(node.clone(), replicas_tx.clone(), proposals_rx));
            env.go("directories", drivers::directories::run(node.clone()));
            if node.log_dirs.has_new_drop {
                env.go("dropped-directories", settle_drops(Arc::downgrade(&node), known, unfenced.clone()));
            }
            env.go("forward", forward::run(node.clone(), forward_rx));
            env.go("peers", peers::run(node.clone(), peers_rx));
            if node.config.settings.remote_storage {
                drivers::remote::start(&node, replicas_tx.clone());
            }
            let local = LocalPartitions::new(replicas_tx.clone());
            env.go("groups", groups::run(node.clone(), local.clone()));
            env.go("share-states", drivers::share_state::run(node.clone(), local.clone()));
            env.go("shares", drivers::shares::run(node.clone(), local.clone(), shares_rx));
            env.go("transactions", transactions::run(node.clone(), local));
            let (ask, asked) = oneshot::channel();
            let standing = Standing { previous_epoch, epoch: epoch_tx, unfenced: unfenced_tx, applied };
            env.go("lifecycle", lifecycle::run(node.clone(), standing, asked));
            shutdown = Some(ask);
        }
        Ok(Broker { node, replicas: is_broker.then_some(replicas_tx), shutdown, unfenced })
    }

    /// Waits until this broker is unfenced. Returns at once on a node that is only a controller.
    pub async fn ready(&self) {
        if self.replicas.is_some() {
            let _ = self.unfenced.clone().wait_for(|unfenced| *unfenced).await;
        }
    }

    /// Creates a topic with the default replication factor, unless it exists, and waits until its partitions have leaders.
    ///
    /// # Errors
    /// The controller's reason, for people.
    pub async fn create_topic(&self, name: &str, partitions: i32) -> Result<(), String> {
        self.create_topic_with(name, partitions, &[]).await
    }

    /// Like [`Broker::create_topic`], with settings.
    ///
    /// # Errors
    /// The controller's reason, for people.
    pub async fn create_topic_with(
        &self,
        name: &str,
        partitions: i32,
        settings: &[(&str, &str)],
    ) -> Result<(), String> {
        requests::create_topic(&self.node, name, partitions, settings).await?;
        let name = TopicName::from(name);
        let leads = |image: &Arc<MetadataImage>| {
            image.topic_by_name(&name).is_some_and(|topic| topic.partitions.values().all(|one| one.leader.is_some()))
        };
        let _ = self.node.metadata.clone().wait_for(leads).await;
        Ok(())
    }

    /// Waits until this node's metadata contains at least `count` unfenced brokers.
    pub async fn knows_brokers(&self, count: usize) {
        let enough = |image: &Arc<MetadataImage>| image.brokers().values().filter(|one| !one.fenced).count() >= count;
        let _ = self.node.metadata.clone().wait_for(enough).await;
    }

    /// Waits until the node stops. Returns whether it failed.
    pub async fn stopped(&self) -> bool {
        let _ = self.node.stopping.clone().wait_for(|stop| *stop).await;
        self.node.failed.load(Ordering::Relaxed)
    }

    /// The error for which the node has stopped by itself.
    #[must_use]
    pub fn failure(&self) -> Option<&str> {
        self.node.failure.get().map(String::as_str)
    }

    /// Shuts the node down cleanly: moves its leaderships to other brokers, closes its logs, and resigns as active controller.
    pub async fn shutdown(&mut self) {
        if let Some(ask) = self.shutdown.take()
            && self.node.config.settings.controlled_shutdown
            // An unregistered broker does not lead anything, and could wait forever for its controller.
            && self.node.broker_epoch.borrow().is_some()
        {
            let (done, moved) = oneshot::channel();
            if ask.send(done).is_ok() {
                let _ = moved.await;
            }
        }
        if let Some(replicas) = &self.replicas {
            let (done, closed) = oneshot::channel();
            if replicas.send(ReplicaMessage::Shutdown { done }).await.is_ok() {
                let _ = closed.await;
            }
        }
        let (done, handed_over) = oneshot::channel();
        if self.node.quorum.send(QuorumMessage::Shutdown { done }).await.is_ok() {
            let patience = self.node.env.mono() + self.node.config.settings.quorum_request_timeout;
            let _ = self.node.env.until(patience, handed_over).await;
        }
        self.node.stop.send(true);
    }

    /// Access to this broker's own partitions, for coordinators; `None` on a node that is only a controller.
    #[must_use]
    pub fn local_partitions(&self) -> Option<LocalPartitions> {
        self.replicas.clone().map(LocalPartitions::new)
    }

    #[must_use]
    pub fn counters(&self) -> &Counters {
        &self.node.counters
    }

    #[must_use]
    pub fn inspector(&self) -> Inspector {
        Inspector::new(self.node.clone())
    }

    /// The node's latest metadata.
    #[must_use]
    pub fn metadata_view(&self) -> MetadataView {
        MetadataView::new(&self.node)
    }

    /// The bound ports by listener name.
    #[must_use]
    pub fn bound_ports(&self) -> BTreeMap<String, u16> {
        self.node.bound.lock().expect("never held across a panic").clone()
    }
}

/// Adds what to do about damage in the folder of the metadata log.
fn with_advice(config: &Config, mut error: StorageError) -> StorageError {
    if let StorageError::Corrupt { what, .. } = &mut error {
        *what += "; restore it as it was when the node stopped";
        if config.voter_ids() != [config.node_id] {
            *what += &format!(
                ". If the quorum has a leader without this node, you can instead remove {}, and the node copies the metadata",
                config.metadata_partition_dir().display()
            );
        }
    }
    error
}

/// Otherwise each later start would take the partitions that were created meanwhile for missing ones.
async fn settle_drops(node: std::sync::Weak<Node>, known: own_directories::Known, mut unfenced: watch::Receiver<bool>) {
    if unfenced.wait_for(|unfenced| *unfenced).await.is_err() {
        return;
    }

    // Beside a failed directory, the broker has not looked for missing logs.
    let Some(node) = node.upgrade().filter(|node| node.log_dirs.offline().next().is_none()) else { return };
    if let Err(error) = known.update(&node.env, &node.config, &node.log_dirs, true).await {
        tracing::warn!("the next start looks for the logs of dropped directories again: {error}");
    }
}

/// Takes the directories offline in which a read fails, as Kafka does.
async fn fail_unreadable(node: Weak<Node>, mut errors: mpsc::Receiver<StorageError>) {
    while let Some(error) = errors.recv().await
        && let Some(node) = node.upgrade()
    {
        node.fail_log_dir(&error);
    }
}

/// Names the step that turns on cleanup, if the cluster of an earlier release still lacks it.
async fn warn_without_cleanup(node: Arc<Node>) {
    let mut metadata = node.metadata.clone();
    let _ = metadata.wait_for(|image| image.metadata_version().is_some()).await;
    if !node.image().cleans_up() {
        tracing::warn!(
            "an earlier release created this cluster, so no record is deleted or compacted; check the retention of your topics, then \
             run `kafka-features --bootstrap-server HOST:PORT upgrade --feature {LOG_CLEANUP}=1`"
        );
    }
}
