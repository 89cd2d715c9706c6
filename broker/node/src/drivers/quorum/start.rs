//! Creates the quorum's state machines from what is on the disk.

use super::open::open_log;
use super::{Publish, Quorum};
use crate::config::Config;
use crate::mailbox::quorum::QuorumMessage;
use crate::node::Node;
use crate::storage::{StorageError, read_quorum_state, read_voter_disks, write_voter_disks};
use broker_core::controller::{Controller, ControllerConfig};
use broker_core::raft::{ElectionState, KnownDisks, Raft, RaftConfig, ReplicaKey, Restored, VoterSet};
use broker_env::SharedEnv;
use broker_types::{DirectoryId, Offset};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::mpsc;

/// Returns the directory of the metadata log, which is durable then.
pub(crate) async fn create_metadata_dir(env: &SharedEnv, config: &Config) -> Result<PathBuf, StorageError> {
    let path = config.metadata_partition_dir();
    let failed = |doing, path: &Path, source| StorageError::Io { doing, path: path.to_owned(), source };
    env.disk().create_dir_all(&path).await.map_err(|source| failed("create", &path, source))?;
    // The directory itself must be durable before its contents can be. A former process may also have failed between the rename
    // of `quorum-state` and the sync of its name.
    for dir in [&config.metadata_log_dir, &path] {
        env.disk().sync_dir(dir).await.map_err(|source| failed("sync", dir, source))?;
    }
    Ok(path)
}

/// Returns a controller's directory id, and what it knows of other disks. If it has no id yet, it gets `new`.
pub(crate) async fn own_disks(
    env: &SharedEnv,
    dir: &Path,
    new: DirectoryId,
) -> Result<(DirectoryId, KnownDisks), StorageError> {
    if let Some(found) = read_voter_disks(env.disk(), dir).await? {
        return Ok(found);
    }
    write_voter_disks(env.disk(), dir, new, &KnownDisks::default()).await?;
    Ok((new, KnownDisks::default()))
}

/// Returns the driver, and the directory id by which the quorum knows this node. `voters` count until the log has others.
pub(crate) async fn open_quorum(
    node: &Arc<Node>,
    voters: VoterSet,
    inbox: mpsc::Receiver<QuorumMessage>,
    publish: Publish,
) -> Result<(Quorum, DirectoryId), StorageError> {
    let (config, env, settings) = (&node.config, &node.env, &node.config.settings);
    let path = create_metadata_dir(env, config).await?;
    let log = open_log(node, &path).await?;
    let state_file = path.join("quorum-state");
    let state = read_quorum_state(env.disk(), &state_file).await?;
    // Without them, a voter could vote twice in an epoch, or would no longer count as that voter.
    if config.is_controller && log.log.log_end() > Offset::ZERO {
        let is_recorded = log.voters.last().is_some_and(|(_, record)| {
            record.voters.iter().any(|voter| voter.id == config.node_id && record.voters.len() > 1)
        });
        let lacks_id = is_recorded && read_voter_disks(env.disk(), &path).await?.is_none();
        if let Some(name) = state.is_none().then_some("quorum-state").or(lacks_id.then_some("voter-disks")) {
            return Err(StorageError::corrupt(&path.join(name), "it is missing, but the metadata log has records"));
        }
    }
    let quorum_state = state.map_or_else(ElectionState::default, |file| ElectionState {
        epoch: file.epoch,
        leader: file.leader,
        voted: file.voted.map(|id| ReplicaKey { id, directory: None }),
    });
    // A controller that has lost the folder of its log is another replica, even if it still has `meta.properties`.
    let new = if voters.ids().eq([config.node_id]) { node.directory } else { node.incarnation };
    let (directory, disks) =
        if config.is_controller { own_disks(env, &path, new).await? } else { (node.directory, KnownDisks::default()) };
    let raft_config = RaftConfig {
        election_timeout: settings.quorum_election_timeout,
        fetch_timeout: settings.quorum_fetch_timeout,
        election_backoff_max: settings.quorum_election_backoff_max,
        retry_backoff: settings.quorum_retry_backoff,
        may_become_voter: config.is_controller,
        bootstrap: node.controllers.bootstrap_ids(),
        ..RaftConfig::new(config.node_id, directory, voters)
    };
    let restored = Restored { quorum_state, log: log.view.clone(), high_watermark: log.image.end().offset };
    let rng = env.entropy(&format!("node/{}/raft", config.node_id));
    let raft = Raft::with_voters(raft_config, restored, log.voters.clone(), rng, env.mono()).tracking_disks(disks);
    let controller = config.is_controller.then(|| {
        let wanted = ControllerConfig {
            // Each request has passed `run_time::check`.
            node_keys: vec![""],
            checks_rules: config.checks_rules,
            session_timeout: settings.session_timeout,
            max_idle_interval: settings.metadata_max_idle_interval,
            default_partitions: i32::try_from(settings.num_partitions).unwrap_or(1),
            default_replication_factor: i16::try_from(settings.default_replication_factor).unwrap_or(1),
            delete_topics: settings.delete_topics,
            preferred_election_interval: settings.preferred_election_interval(),
            properties: config.given.clone(),
            voters: config.voter_ids(),
            initial_credentials: node.security.initial_credentials.clone(),
            ..ControllerConfig::new(config.node_id, &config.cluster_id)
        };
        Controller::new(wanted, env.entropy(&format!("node/{}/controller", config.node_id)))
    });
    Ok((Quorum::new(node.clone(), raft, controller, log, state_file, inbox, publish), directory))
}
