//! The file `initial-voters`, in which a controller without `controller.quorum.voters` keeps the addresses of the voters.

use crate::config::{VOTERS, parse_voters};
use crate::storage::{StorageError, read_whole, write_whole};
use crate::{Config, ConfigError, StartError, VoterEndpoint, parse_properties};
use broker_env::SharedEnv;

const FILE: &str = "initial-voters";

/// The content of `initial-voters`.
#[derive(Clone, PartialEq, Eq, Default)]
pub(crate) struct InitialVoters {
    pub(crate) voters: Vec<VoterEndpoint>,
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
        let voters = voters.filter(|_| bytes.ends_with(b"\n") && !bytes.contains(&0));
        let voters = voters
            .and_then(|text| if text.is_empty() && are_hints { Some(Vec::new()) } else { parse_voters(text).ok() });
        let voters = voters
            .ok_or_else(|| StorageError::corrupt(&path, "expected version 1 and a list of voters; restore the file"))?;
        Ok(Some(InitialVoters { voters, is_founder, are_hints }))
    }

    pub(crate) async fn write(&self, env: &SharedEnv, config: &Config) -> Result<(), StorageError> {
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
