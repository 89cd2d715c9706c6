//! The voters with which a node starts, until it finds them in the metadata log (KIP-853).
//!
//! Without `controller.quorum.voters`, controllers keep them in the file `initial-voters`. Brokers ask
//! `controller.quorum.bootstrap.servers` at each start, and a controller that joins a cluster at its first one.

use crate::config::{BOOTSTRAP_SERVERS, VOTERS, parse_voters};
use crate::controllers::Controllers;
use crate::drivers::channel::{Backoff, Channel};
use crate::storage::{StorageError, read_meta_properties, read_whole, write_whole};
use crate::{Config, ConfigError, StartError, VoterEndpoint, parse_properties};
use broker_core::raft::VoterChange;
use broker_env::SharedEnv;
use broker_types::NodeId;
use broker_wire::messages::DescribeClusterRequest;
use broker_wire::{Request, Response};
use std::time::Duration;

const FILE: &str = "initial-voters";
/// DescribeCluster's endpoint type for controllers.
const CONTROLLERS: i8 = 2;

/// The content of `initial-voters`.
#[derive(Clone, PartialEq, Eq, Default)]
pub(crate) struct InitialVoters {
    voters: Vec<VoterEndpoint>,
    /// The controller was formatted as one of the first voters of a quorum that can change.
    pub(crate) is_founder: bool,
    /// Only the log decides who votes. These voters can be asked for the leader.
    pub(crate) are_hints: bool,
}

impl InitialVoters {
    /// `None` if there is no such file.
    pub(crate) async fn load(env: &SharedEnv, config: &Config) -> Result<Option<Self>, StorageError> {
        let path = config.metadata_log_dir.join(FILE);
        let Some(bytes) = read_whole(env.disk(), &path).await? else { return Ok(None) };
        let file = parse_properties(&String::from_utf8_lossy(&bytes));
        let [is_founder, are_hints] =
            ["founder", "hints"].map(|key| file.get(key).is_some_and(|value| value == "true"));
        let voters = file.get("voters").filter(|_| file.get("version").is_some_and(|version| version == "1"));
        let voters = voters
            .and_then(|text| if text.is_empty() && are_hints { Some(Vec::new()) } else { parse_voters(text).ok() });
        let voters = voters.ok_or_else(|| StorageError::corrupt(&path, "expected version 1 and a list of voters"))?;
        Ok(Some(InitialVoters { voters, is_founder, are_hints }))
    }

    async fn write(&self, env: &SharedEnv, config: &Config) -> Result<(), StorageError> {
        let voters: Vec<_> = self.voters.iter().map(|one| format!("{}@{}:{}", one.id, one.host, one.port)).collect();
        let text =
            format!("version=1\nvoters={}\nfounder={}\nhints={}\n", voters.join(","), self.is_founder, self.are_hints);
        write_whole(env.disk(), &config.metadata_log_dir.join(FILE), text.into()).await
    }
}

/// Stores the voters of a controller that is being formatted, unless its configuration file lists them. Without any, it will join
/// the cluster of its bootstrap servers.
pub(crate) async fn store(env: &SharedEnv, config: &Config) -> Result<(), StartError> {
    if !config.is_controller || config.given.get(VOTERS).is_some_and(|voters| !voters.is_empty()) {
        return Ok(());
    }
    let joins = config.voters.is_empty();
    if joins && config.bootstrap_servers.is_empty() {
        let problem = "missing; set it, or format the controller with --standalone or --initial-controllers";
        return Err(ConfigError::new(VOTERS, problem).into());
    }
    Ok(InitialVoters { voters: config.voters.clone(), is_founder: !joins, are_hints: joins }.write(env, config).await?)
}

/// Stores committed voters. A controller that loses its log later must not start as one of the first voters again.
pub(crate) async fn remember(env: &SharedEnv, config: &Config, voters: Vec<VoterEndpoint>) -> Result<(), StorageError> {
    if !config.is_controller || voters.iter().all(|voter| voter.id == config.node_id) {
        return Ok(());
    }
    let before = InitialVoters::load(env, config).await?.unwrap_or_default();
    let after = InitialVoters { voters, are_hints: true, ..before };
    if after == before { Ok(()) } else { after.write(env, config).await }
}

/// The change that records the configured voters.
pub(crate) fn upgrade(controllers: &Controllers) -> VoterChange {
    VoterChange::Upgrade(controllers.voters().iter().map(|voter| (voter.id, controllers.listener(voter))).collect())
}

/// Returns the voters of a formatted node. It may wait here until a controller responds; it is safe to cancel that.
///
/// # Errors
/// `Config` if a controller has no voters, or other ones than it was formatted with, or if the bootstrap servers belong to
/// another cluster.
pub async fn find_voters(env: &SharedEnv, config: &Config) -> Result<Vec<VoterEndpoint>, StartError> {
    let problem = match (InitialVoters::load(env, config).await?, config.voters.is_empty()) {
        (Some(stored), _) if stored.are_hints && !stored.voters.is_empty() => return Ok(stored.voters),
        (Some(stored), _) if stored.are_hints && config.bootstrap_servers.is_empty() => {
            let problem = format!(
                "missing; the directory was formatted with --no-initial-controllers, so set it in place of {VOTERS}"
            );
            return Err(ConfigError::new(BOOTSTRAP_SERVERS, problem).into());
        }
        (Some(stored), _) if stored.are_hints => {
            let mut voters = ask_controllers(env, config).await?;
            // A voter with this id has another disk, and may have another address.
            voters.retain(|voter| voter.id != config.node_id);
            if !voters.is_empty() {
                InitialVoters { voters: voters.clone(), ..stored }.write(env, config).await?;
                return Ok(voters);
            }
            "the only voter has the id of this node; choose another node.id"
        }
        // The only voter can move. It records its new address when it leads.
        (Some(stored), true) if stored.voters.len() == 1 => {
            return Ok(config.own_voter.clone().map_or(stored.voters, |own| vec![own]));
        }
        (Some(stored), true) => return Ok(stored.voters),
        (Some(stored), false) if !stored.voters.iter().map(|voter| voter.id).eq(config.voter_ids()) => {
            "the directory was formatted with other voters; remove the key, and change them with kafka-metadata-quorum"
        }
        (_, false) => return Ok(config.voters.clone()),
        (None, true) if config.is_controller => {
            "missing; it is required because the directory was formatted without --standalone or --initial-controllers"
        }
        (None, true) => return ask_controllers(env, config).await,
    };
    Err(ConfigError::new(VOTERS, problem).into())
}

async fn ask_controllers(env: &SharedEnv, config: &Config) -> Result<Vec<VoterEndpoint>, StartError> {
    let meta = read_meta_properties(env.disk(), &config.log_dir.join("meta.properties")).await?;
    let cluster_id = meta.ok_or_else(|| StartError::NotFormatted(config.log_dir.clone()))?.cluster_id;
    let request = Request::DescribeCluster(DescribeClusterRequest::default().with_endpoint_type(CONTROLLERS));
    let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(2));
    loop {
        for (host, port) in &config.bootstrap_servers {
            let mut channel = Channel::new(env.clone(), format!("bootstrap-{}", config.node_id), host.clone(), *port);
            let problem = match channel.ask(1, &request, config.settings.quorum_request_timeout).await {
                Ok(Response::DescribeCluster(body)) if body.error_code == 0 => {
                    let found = body.cluster_id.as_str();
                    if found != cluster_id {
                        let problem = format!("{host}:{port} belongs to cluster {found:?}, not to {cluster_id:?}");
                        return Err(ConfigError::new(BOOTSTRAP_SERVERS, problem).into());
                    }
                    let voters = body.brokers.iter().map(|one| {
                        let port = u16::try_from(one.port).ok()?;
                        Some(VoterEndpoint { id: NodeId(one.broker_id.0), host: one.host.to_string(), port })
                    });
                    match voters.collect::<Option<Vec<_>>>() {
                        Some(voters) if !voters.is_empty() => return Ok(voters),
                        _ => "invalid list of voters".to_owned(),
                    }
                }
                Ok(_) => "not the listener of a controller".to_owned(),
                Err(error) => error.to_string(),
            };
            tracing::warn!(host, port, problem, "waiting for one of {BOOTSTRAP_SERVERS}");
        }
        backoff.pause(&**env).await;
    }
}
