//! Lets Kafka's own tools say what a new cluster has. They run once for each set of jars, outside the simulated world.

use super::jars::{Jars, cache};
use super::java::Java;
use broker_wire::record_batch::split_batches;
use broker_wire::records::metadata::MetadataRecord;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::path::Path;
use std::process::{Command, Stdio};

/// Enough for `kafka-storage format`, which opens no port.
const PROPERTIES: &str = "process.roles=controller\nnode.id=1\ncontroller.quorum.voters=1@localhost:9093\n\
    listeners=CONTROLLER://localhost:9093\ncontroller.listener.names=CONTROLLER\nlog.dirs=data\n";

#[derive(Serialize, Deserialize)]
pub(super) struct Defaults {
    pub(super) bootstrap: Vec<u8>,
    pub(super) features: BTreeMap<String, i16>,
    pub(super) keys: BTreeSet<String>,
}

/// Returns what a class prints.
fn run(java: &Java, jars: &Jars, folder: &Path, arguments: &[&str]) -> Result<String, Box<dyn Error>> {
    let mut command = Command::new(&java.path);
    command.args(["-XX:TieredStopAtLevel=1", "-cp", &jars.class_path]).args(arguments);
    let output = command.current_dir(folder).stdin(Stdio::null()).output()?;
    let [printed, errors] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    if output.status.success() {
        return Ok(printed);
    }
    let lines = || errors.lines().chain(printed.lines());
    let exception = lines().find(|line| line.contains("Exception") || line.contains("Error")).or(lines().next());
    Err(format!("{} fails: {:.300}", arguments[0], exception.unwrap_or_default()).into())
}

fn ask(java: &Java, jars: &Jars) -> Result<Defaults, Box<dyn Error>> {
    let work = tempfile::tempdir()?;
    std::fs::write(work.path().join("server.properties"), PROPERTIES)?;
    let format = ["kafka.tools.StorageTool", "format", "-t", "AAAAAAAAAAAAAAAAAAAAAQ", "-c", "server.properties"];
    run(java, jars, work.path(), &format)?;
    let bootstrap = std::fs::read(work.path().join("data/bootstrap.checkpoint"))
        .map_err(|error| format!("bootstrap.checkpoint: {error}"))?;
    let mut features = BTreeMap::new();
    for batch in split_batches(bootstrap.clone().into())? {
        for record in batch.records(bootstrap.len())?.filter(|_| !batch.header().is_control()) {
            if let MetadataRecord::FeatureLevel(feature) = MetadataRecord::decode(&record?.value.unwrap_or_default())? {
                features.insert((*feature.name).to_owned(), feature.level);
            }
        }
    }
    let manual = run(java, jars, work.path(), &["kafka.server.KafkaConfig"])?;
    let keys = manual.split("id=\"brokerconfigs_").skip(1).filter_map(|rest| Some(rest.split_once('"')?.0.to_owned()));
    Ok(Defaults { bootstrap, features, keys: keys.collect() })
}

pub(super) fn defaults(java: &Java, jars: &Jars) -> Result<Defaults, String> {
    let (folder, name) = (cache()?, format!("{}.json", jars.hash));
    if let Some(known) = std::fs::read(folder.join(&name)).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()) {
        return Ok(known);
    }
    let found =
        ask(java, jars).map_err(|why| format!("Apache Kafka {} does not work with these jars: {why}", jars.version))?;
    let store = || -> Result<(), Box<dyn Error>> {
        let file = tempfile::NamedTempFile::new_in(&folder)?;
        std::fs::write(&file, serde_json::to_vec(&found)?)?;
        Ok(file.persist(folder.join(&name)).map(drop)?)
    };
    store().map_err(|error| format!("{}: {error}; set XDG_CACHE_HOME", folder.display()))?;
    Ok(found)
}
