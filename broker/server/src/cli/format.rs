//! `broker format`.

use super::{FormatArgs, VoterArgs, directory, env, print_line, properties, runtime, scram};
use anyhow::{Context, bail, ensure};
use broker_node::{Config, VoterEndpoint};
use broker_types::NodeId;
use std::process::ExitCode;

/// The longest string of Kafka's protocol.
const CLUSTER_ID_MAX_BYTES: usize = 32_767;

pub(super) fn run(args: &FormatArgs) -> anyhow::Result<ExitCode> {
    check_cluster_id("--cluster-id", &args.cluster_id)?;
    let mut config = properties::check_with(&properties::read(&args.config, &[])?, false)?;
    for text in &args.add_scram {
        let (user, mechanism, keys) = scram::parse(&env(&runtime()?), text).context("--add-scram")?;
        config.security.add_credential(&user, mechanism, keys);
    }
    if !args.ignore_formatted
        && let Some(dir) = config.directories().iter().find(|dir| directory::is_formatted(dir))
    {
        bail!("{} is already formatted; use --ignore-formatted to skip it", dir.display());
    }
    format_new_directories(config, &args.cluster_id, &args.voters)?;
    Ok(ExitCode::SUCCESS)
}

/// Accepts any text that `meta.properties` can keep as written.
pub(super) fn check_cluster_id(source: &str, id: &str) -> anyhow::Result<()> {
    let is_plain = id.trim() == id && !id.contains(|letter: char| letter.is_control() || letter == '\\');
    ensure!(
        is_plain && (1..=CLUSTER_ID_MAX_BYTES).contains(&id.len()),
        "{source} {id:?} is invalid; expected 1 to {CLUSTER_ID_MAX_BYTES} bytes without backslashes, control characters or \
         outer spaces, for example from `broker random-uuid`"
    );
    Ok(())
}

pub(super) fn format_new_directories(mut config: Config, cluster_id: &str, voters: &VoterArgs) -> anyhow::Result<()> {
    if let Some(initial) = initial_voters(&config, voters)? {
        ensure!(
            config.voters.is_empty(),
            "controller.quorum.voters already lists the voters; remove it, or omit --standalone and --initial-controllers"
        );
        config.voters = initial;
    }
    let runtime = runtime()?;
    let fresh: Vec<_> = config.directories().into_iter().filter(|dir| !directory::is_formatted(dir)).collect();
    config.directories().iter().for_each(|dir| super::privacy::protect(dir));
    runtime.block_on(broker_node::format(&env(&runtime), &config, cluster_id))?;
    for dir in fresh {
        print_line(format!("formatted {} for node {} of cluster {cluster_id}", dir.display(), config.node_id))?;
    }
    Ok(())
}

fn initial_voters(config: &Config, args: &VoterArgs) -> anyhow::Result<Option<Vec<VoterEndpoint>>> {
    if config.is_controller && config.voters.is_empty() && !args.standalone && args.initial_controllers.is_empty() {
        let is_formatted = directory::is_formatted(&config.metadata_log_dir);
        ensure!(
            args.no_initial_controllers || is_formatted,
            "controller.quorum.voters: missing; set it, or format the controller with --standalone, --initial-controllers or \
             --no-initial-controllers"
        );
        ensure!(
            !config.bootstrap_servers.is_empty() || is_formatted,
            "--no-initial-controllers: set controller.quorum.bootstrap.servers to the controllers of the cluster"
        );
    }
    if args.standalone {
        return Ok(Some(vec![config.own_voter.clone().context("--standalone: process.roles must have `controller`")?]));
    }
    let mut voters = args.initial_controllers.clone();
    if voters.is_empty() {
        return Ok(None);
    }
    voters.sort_by_key(|voter| voter.id);
    ensure!(voters.windows(2).all(|pair| pair[0].id != pair[1].id), "--initial-controllers: expected each id once");
    ensure!(
        config.is_controller == voters.iter().any(|voter| voter.id == config.node_id),
        "--initial-controllers must list node {} if it is a controller, and only then",
        config.node_id
    );
    Ok(Some(voters))
}

/// Reads `ID@HOST:PORT:DIRECTORY`. The directory id is only checked, because voters exchange their own ones.
pub(super) fn initial_controller(text: &str) -> Result<VoterEndpoint, &'static str> {
    let voter = text.trim().split_once('@').and_then(|(id, rest)| {
        let (address, directory) = rest.rsplit_once(':')?;
        let (host, port) = address.rsplit_once(':')?;
        let (host, directory) = (host.trim_matches(['[', ']']), directory.trim_end_matches('='));
        let has_only =
            |text: &str, signs: &str| text.chars().all(|one| one.is_ascii_alphanumeric() || signs.contains(one));
        let is_valid =
            !host.is_empty() && has_only(host, "-_.:%") && directory.len() == 22 && has_only(directory, "-_");
        let id = NodeId(id.parse().ok().filter(|id| *id >= 0)?);
        is_valid.then_some(VoterEndpoint { id, host: host.to_owned(), port: port.parse().ok()? })
    });
    voter.ok_or("expected ID@HOST:PORT:DIRECTORY, with a directory id from `broker random-uuid`")
}
