//! What the agent finds in a set of jars: the targets of its probes, and the changed methods.

use super::inspect::{cached, run};
use super::jars::Jars;
use scenarios_agent::Java;
use scenarios_file::Agent;
use std::path::Path;
use xxhash_rust::xxh3::xxh3_64;

/// All of Kafka has about twice as many.
const MAX_CHANGED_METHODS: usize = 50_000;

/// `older` has the code that counts as unchanged.
pub(super) fn prepare(jar: &Path, java: &Java, jars: &Jars, older: Option<&Jars>) -> Result<Agent, String> {
    let jar = jar.to_string_lossy().into_owned();
    let lines_of = |arguments: &[&str], other: &str| -> Result<Vec<String>, String> {
        let name = format!("{}-{:016x}.json", jars.hash, xxh3_64(format!("{jar}{other}").as_bytes()));
        cached(&name, || {
            let printed = run(java, &format!("{jar}:{}", jars.class_path), Path::new("/"), arguments);
            let printed = printed
                .map_err(|why| format!("the Java agent does not work with these jars; try --no-agent: {why}"))?;
            Ok(printed.lines().map(str::to_owned).collect())
        })
    };

    let probes = lines_of(&["kafkatrial.agent.Probes"], "")?;
    let changes =
        |older: &Jars| lines_of(&["kafkatrial.agent.Changes", &older.class_path, &jars.class_path], &older.hash);
    let mut changed_methods = older.map(changes).transpose()?;
    if changed_methods.take_if(|all| all.len() > MAX_CHANGED_METHODS).is_some() {
        eprintln!(
            "note: more than {MAX_CHANGED_METHODS} methods have changed, so no report lists those that were not executed"
        );
    }
    Ok(Agent { jar, probes, changed_methods })
}
