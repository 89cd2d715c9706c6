//! The voters with which a node starts, until it finds them in the metadata log (KIP-853).
//!
//! Without `controller.quorum.voters`, controllers keep them in the file `initial-voters`. Brokers ask
//! `controller.quorum.bootstrap.servers` at each start, and a controller that joins a cluster at its first one.

use crate::config::{BOOTSTRAP_SERVERS, VOTERS};
use crate::drivers::channel::{Backoff, Channel};
use crate::initial_voters::InitialVoters;
use crate::storage::read_meta_properties;
use crate::{Config, ConfigError, StartError, VoterEndpoint};
use broker_env::SharedEnv;
use broker_types::{ErrorCode, NodeId};
use broker_wire::messages::DescribeClusterRequest;
use broker_wire::{Request, Response};
use std::time::Duration;

/// DescribeCluster's endpoint type for controllers.
const CONTROLLERS: i8 = 2;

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
    let meta = read_meta_properties(env.disk(), &config.metadata_log_dir.join("meta.properties")).await?;
    let cluster_id = meta.ok_or_else(|| StartError::NotFormatted(config.metadata_log_dir.clone()))?.cluster_id;
    let request = Request::DescribeCluster(DescribeClusterRequest::default().with_endpoint_type(CONTROLLERS));
    let connector = crate::listeners::to_controllers(env, config).await?;
    let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(2));
    loop {
        for (host, port) in &config.bootstrap_servers {
            let mut channel =
                Channel::new(env.clone(), &connector, format!("bootstrap-{}", config.node_id), host.clone(), *port);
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
                Ok(Response::DescribeCluster(body))
                    if body.error_code == ErrorCode::ClusterAuthorizationFailed.code() =>
                {
                    "this node is not among its super.users".to_owned()
                }
                Ok(_) => "not the listener of a controller".to_owned(),
                Err(error) => error.to_string(),
            };
            tracing::warn!(host, port, problem, "waiting for one of {BOOTSTRAP_SERVERS}");
        }
        backoff.pause(&**env).await;
    }
}
