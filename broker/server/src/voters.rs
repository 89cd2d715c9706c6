//! The voters of a node without `controller.quorum.voters` (KIP-853). The set is fixed when the controllers are formatted.
//!
//! Controllers keep it in the file `initial-voters`. Brokers ask `controller.quorum.bootstrap.servers` at each start.

use crate::config::{BOOTSTRAP_SERVERS, VOTERS, parse_voters};
use crate::drivers::channel::{Backoff, Channel};
use crate::storage::{StorageError, read_meta_properties, read_whole, write_whole};
use crate::{Config, ConfigError, StartError, VoterEndpoint, parse_properties};
use broker_env::SharedEnv;
use broker_types::NodeId;
use broker_wire::messages::DescribeClusterRequest;
use broker_wire::{Request, Response};
use std::time::Duration;

const FILE: &str = "initial-voters";
/// DescribeCluster's endpoint type for controllers.
const CONTROLLERS: i8 = 2;

/// Stores the voters of a controller that is being formatted, unless its configuration file lists them.
pub(crate) async fn store(env: &SharedEnv, config: &Config) -> Result<(), StartError> {
    if !config.is_controller || config.given.get(VOTERS).is_some_and(|voters| !voters.is_empty()) {
        return Ok(());
    }
    if config.voters.is_empty() {
        let problem = "missing; set it, or format the controller with --standalone or --initial-controllers";
        return Err(ConfigError::new(VOTERS, problem).into());
    }
    let voters: Vec<_> = config.voters.iter().map(|one| format!("{}@{}:{}", one.id, one.host, one.port)).collect();
    let text = format!("version=1\nvoters={}\n", voters.join(","));
    Ok(write_whole(env.disk(), &config.metadata_log_dir.join(FILE), text.into()).await?)
}

async fn load(env: &SharedEnv, config: &Config) -> Result<Option<Vec<VoterEndpoint>>, StorageError> {
    let path = config.metadata_log_dir.join(FILE);
    let Some(bytes) = read_whole(env.disk(), &path).await? else { return Ok(None) };
    let file = parse_properties(&String::from_utf8_lossy(&bytes));
    let voters = file.get("voters").filter(|_| file.get("version").is_some_and(|version| version == "1"));
    let voters = voters.and_then(|text| parse_voters(text).ok());
    voters.map(Some).ok_or_else(|| StorageError::corrupt(&path, "expected version 1 and a list of voters"))
}

/// Returns the voters of a formatted node. A broker may wait here until a controller responds; it is safe to cancel that.
///
/// # Errors
/// `Config` if a controller has no voters, or other ones than it was formatted with, or if the bootstrap servers belong to
/// another cluster.
pub async fn find_voters(env: &SharedEnv, config: &Config) -> Result<Vec<VoterEndpoint>, StartError> {
    let problem = match (load(env, config).await?, config.voters.is_empty()) {
        // The only voter can move, because no other node has stored its address.
        (Some(stored), true) if stored.len() == 1 => {
            return Ok(config.own_voter.clone().map_or(stored, |own| vec![own]));
        }
        (Some(stored), true) => return Ok(stored),
        (Some(stored), false) if !stored.iter().map(|voter| voter.id).eq(config.voter_ids()) => {
            "the directory was formatted with other voters, and voters cannot change yet; remove the key"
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
