//! `broker container`: the entry point of the image. It reads the variables of the image `apache/kafka`.

use super::properties::{self, Properties};
use super::{ContainerArgs, DevArgs, dev, format, log, open_files, start};
use anyhow::{Context, ensure};
use clap::{Args, FromArgMatches};
use std::path::Path;
use std::process::ExitCode;

const MOUNTED_FILE: &str = "/mnt/shared/config/server.properties";
const SECRETS: &str = "/etc/kafka/secrets";
/// The default of `apache/kafka`. It is fixed, so that nodes without `CLUSTER_ID` form one cluster.
const DEFAULT_CLUSTER_ID: &str = "5L6g3nShT-eMCtK--X86sw";
/// Keys that describe one node, and so cannot apply to all nodes of a local cluster.
const NODE_KEYS: &[&str] = &[
    "advertised.listeners",
    "broker.id",
    "controller.listener.names",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "listeners",
    "log.dir",
    "log.dirs",
    "metadata.log.dir",
    "node.id",
    "process.roles",
    "zookeeper.connect",
];

pub(super) fn run(args: &ContainerArgs, log: &log::LogArgs) -> anyhow::Result<ExitCode> {
    let variables = variables()?;
    let cluster_id = args.cluster_id.as_deref().filter(|id| !id.is_empty());
    if let Some(id) = cluster_id {
        format::check_cluster_id("CLUSTER_ID", id)?;
    }
    let mounted = Path::new(MOUNTED_FILE);
    let file = args.config.as_deref().or(mounted.exists().then_some(mounted));
    let is_one_node = file.is_some() || NODE_KEYS.iter().any(|key| variables.contains_key(*key));
    log.init(if is_one_node { "info" } else { "warn" })?;
    open_files::raise_limit();
    if !is_one_node {
        ensure!(
            args.metrics.is_none() && !args.voters.standalone && args.voters.initial_controllers.is_empty(),
            "--metrics, --standalone and --initial-controllers are for one node; set KAFKA_PROCESS_ROLES"
        );
        return dev::run(&dev_args(&args.dev, &variables)?, cluster_id);
    }
    ensure!(args.dev.is_empty(), "options after -- are for a local cluster, but the configuration describes one node");
    let mut all = file.map(|file| properties::read(file, &[])).transpose()?.unwrap_or_default();
    let derived = variables.get("advertised.listeners").map(|advertised| on_all_interfaces(advertised));
    all.extend(variables);
    if let Some(listeners) = derived.filter(|_| all.get("listeners").is_none_or(String::is_empty)) {
        all.insert("listeners".to_owned(), listeners);
    }
    let config = properties::check(&all)?;
    format::format_new_directories(config.clone(), cluster_id.unwrap_or(DEFAULT_CLUSTER_ID), &args.voters)?;
    start::serve(config, args.metrics.as_deref())
}

fn dev_args(options: &[String], variables: &Properties) -> anyhow::Result<DevArgs> {
    let mut words = vec!["dev".to_owned(), "--listen=0.0.0.0".to_owned()];
    words.extend(variables.iter().map(|(key, value)| format!("--override={key}={value}")));
    words.extend_from_slice(options);
    let command = DevArgs::augment_args(clap::Command::new("dev")).args_override_self(true);
    Ok(DevArgs::from_arg_matches(&command.get_matches_from(words))?)
}

/// Reads `KAFKA_*`. Each variable becomes a line of a properties file, so its value can have escapes.
fn variables() -> anyhow::Result<Properties> {
    let mut found = Properties::new();
    for (name, value) in std::env::vars_os() {
        let Some(name) = name.to_str().and_then(|name| name.strip_prefix("KAFKA_")) else { continue };
        let Some(key) = broker_node::key_of_variable(name) else { continue };
        // As unknown keys, these would be ignored, including the ones that ask for encryption.
        ensure!(
            !name.starts_with("CFG_"),
            "KAFKA_{name} is in the style of Bitnami's image; remove CFG_ from the name"
        );

        let value = value.to_str().with_context(|| format!("KAFKA_{name} is not valid UTF-8"))?;
        // Otherwise, the further lines of a value, such as a private key, would be logged as unknown keys.
        let value = value.replace("\\\n", "").replace(['\r', '\n'], " ");
        found.extend(broker_node::decode_properties(format!("{key}={value}").as_bytes())?);
    }
    read_secrets(&mut found)?;
    Ok(found)
}

/// Replaces the variables that name files in [`SECRETS`] by Kafka's keys.
fn read_secrets(found: &mut Properties) -> anyhow::Result<()> {
    for store in ["keystore", "key", "truststore"] {
        let variable = |end: &str| format!("KAFKA_SSL_{}_{end}", store.to_ascii_uppercase());
        if store != "key"
            && let Some(name) = found.remove(&format!("ssl.{store}.filename"))
        {
            let path = Path::new(SECRETS).join(name);
            ensure!(path.is_file(), "{}: {} is missing", variable("FILENAME"), path.display());
            found.insert(format!("ssl.{store}.location"), path.display().to_string());
        }
        if let Some(name) = found.remove(&format!("ssl.{store}.credentials")) {
            // The name is left out, because it is easily mistaken for the password.
            let password = user_text::read(&Path::new(SECRETS).join(name), properties::MAX_BYTES as u64).ok();
            let password = password.with_context(|| {
                format!("{}: expected the name of a readable text file in {SECRETS}", variable("CREDENTIALS"))
            })?;
            found.insert(format!("ssl.{store}.password"), password.trim().to_owned());
        }
    }
    Ok(())
}

fn on_all_interfaces(advertised: &str) -> String {
    let listener = |one: &str| Some(format!("{}://0.0.0.0:{}", one.split_once("://")?.0, one.rsplit_once(':')?.1));
    advertised.split(',').map(|one| listener(one).unwrap_or_else(|| one.to_owned())).collect::<Vec<_>>().join(",")
}
