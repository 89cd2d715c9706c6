//! Lets Kafka's own tools say what a new cluster has. They run once for each set of jars, outside the simulated world.

use super::classes::entries;
use super::jars::Jars;
use broker_wire::record_batch::split_batches;
use broker_wire::records::metadata::MetadataRecord;
use scenarios_agent::{Java, cache};
use scenarios_file::{Defaults, Formatted};
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::path::Path;
use std::process::{Command, Stdio};

/// Enough for `kafka-storage format`, which opens no port.
const PROPERTIES: &str =
    "controller.quorum.voters=1@localhost:9093\ncontroller.listener.names=CONTROLLER\nlog.dirs=first,other\n";
const CONTROLLER: &str = "process.roles=controller\nnode.id=1\nlisteners=CONTROLLER://localhost:9093\n";
const BROKER: &str = "process.roles=broker\nnode.id=2\nlisteners=PLAINTEXT://localhost:9092\n";

/// Returns what a class prints.
pub(super) fn run(java: &Java, class_path: &str, folder: &Path, arguments: &[&str]) -> Result<String, Box<dyn Error>> {
    let mut command = Command::new(&java.path);
    command.args(["-XX:TieredStopAtLevel=1", "-cp", class_path]).args(arguments);
    let output = command.current_dir(folder).stdin(Stdio::null()).output()?;
    let [printed, errors] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    if output.status.success() {
        return Ok(printed);
    }
    let lines = || errors.lines().chain(printed.lines());
    let exception = lines().find(|line| line.contains("Exception") || line.contains("Error")).or(lines().next());
    Err(format!("{} fails: {:.300}", arguments[0], exception.unwrap_or_default()).into())
}

fn files_below(root: &Path) -> Result<Formatted, Box<dyn Error>> {
    let (mut open, mut files) = (entries(root), Formatted::new());
    while let Some(path) = open.pop() {
        if path.is_dir() {
            open.extend(entries(&path));
        } else {
            files.insert(path.strip_prefix(root)?.to_string_lossy().into_owned(), std::fs::read(&path)?);
        }
    }
    files.remove("meta.properties").ok_or("`format` has written no meta.properties")?;
    Ok(files)
}

fn format(java: &Java, jars: &Jars, role: &str) -> Result<[Formatted; 2], Box<dyn Error>> {
    let work = tempfile::tempdir()?;
    std::fs::write(work.path().join("server.properties"), [role, PROPERTIES].concat())?;
    let format = ["kafka.tools.StorageTool", "format", "-t", "AAAAAAAAAAAAAAAAAAAAAQ", "-c", "server.properties"];
    run(java, &jars.class_path, work.path(), &format)?;
    Ok([files_below(&work.path().join("first"))?, files_below(&work.path().join("other"))?])
}

/// They are in `bootstrap.checkpoint` or, from 4.4 on, in the first snapshot of the metadata log (KAFKA-19648).
fn features(files: &Formatted) -> Result<BTreeMap<String, i16>, Box<dyn Error>> {
    let mut features = BTreeMap::new();
    for (_, bytes) in files.iter().filter(|(name, _)| name.ends_with(".checkpoint")) {
        for batch in split_batches(bytes.clone().into())? {
            for record in batch.records(bytes.len())?.filter(|_| !batch.header().is_control()) {
                if let MetadataRecord::FeatureLevel(feature) =
                    MetadataRecord::decode(&record?.value.unwrap_or_default())?
                {
                    features.insert((*feature.name).to_owned(), feature.level);
                }
            }
        }
    }
    if features.is_empty() { Err("`format` has written no checkpoint with features".into()) } else { Ok(features) }
}

/// The keys in the part of Kafka's manual that a class prints.
fn keys(java: &Java, jars: &Jars, class: &str, part: &str) -> Result<BTreeSet<String>, Box<dyn Error>> {
    let (manual, anchor) =
        (run(java, &jars.class_path, tempfile::tempdir()?.path(), &[class])?, format!("id=\"{part}_"));
    Ok(manual.split(&anchor).skip(1).filter_map(|rest| Some(rest.split_once('"')?.0.to_owned())).collect())
}

fn ask(java: &Java, jars: &Jars) -> Result<Defaults, Box<dyn Error>> {
    let of_controller = format(java, jars, CONTROLLER)?;
    Ok(Defaults {
        features: features(&of_controller[0])?,
        of_controller,
        of_broker: format(java, jars, BROKER)?,
        keys: keys(java, jars, "kafka.server.KafkaConfig", "brokerconfigs")?,
        topic_keys: keys(java, jars, "org.apache.kafka.storage.internals.log.LogConfig", "topicconfigs")?,
    })
}

pub(super) fn defaults(java: &Java, jars: &Jars) -> Result<Defaults, String> {
    let failed = |why| format!("Apache Kafka {} does not work with these jars: {why}", jars.version);
    cached(&format!("{}-defaults.json", jars.hash), || ask(java, jars).map_err(failed))
}

/// Takes a result from the file of this name in the cache, or finds and stores it.
pub(super) fn cached<T: serde::Serialize + serde::de::DeserializeOwned>(
    name: &str,
    find: impl FnOnce() -> Result<T, String>,
) -> Result<T, String> {
    let folder = cache()?;
    if let Some(known) = std::fs::read(folder.join(name)).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()) {
        return Ok(known);
    }
    let found = find()?;
    let store = || -> Result<(), Box<dyn Error>> {
        let file = tempfile::NamedTempFile::new_in(&folder)?;
        std::fs::write(&file, serde_json::to_vec(&found)?)?;
        Ok(file.persist(folder.join(name)).map(drop)?)
    };
    store().map_err(|error| format!("{}: {error}; set XDG_CACHE_HOME", folder.display()))?;
    Ok(found)
}
