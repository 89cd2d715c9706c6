//! The results of a campaign of mutants, as a folder with one file of JSON lines for each shard.
//!
//! A command reads the files of all shards, and appends to its own. So the same command resumes a shard, and lists the
//! results of the shards that were copied into its folder.

use super::{Campaign, Control, Fate, Outcome};
use scenarios_host::machine::publishable_hash;
use scenarios_program::secrets;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io::{self, Error, Write};
use std::path::Path;

const SCHEMA: &str = "kafka-trial/mutants-shard/v1";
const PREFIX: &str = "mutants-";
const MAX_FILE_MIB: u64 = 256;

/// All that decides the results.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
struct Header {
    schema: String,
    build: String,
    kafka: String,
    campaign: String,
    /// The hash of the scenarios, of the version of Java, and of any password in the options of Apache Kafka.
    scenarios: String,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Line {
    Control(Control),
    Outcome(Outcome),
}

#[derive(Clone, Default)]
pub struct Results {
    /// By scenario.
    pub(super) controls: BTreeMap<String, Control>,
    /// By mutant.
    pub(super) outcomes: BTreeMap<String, Outcome>,
}

pub struct Store {
    file: File,
    pub results: Results,
}

impl Header {
    fn of(campaign: &Campaign) -> io::Result<Self> {
        let texts: String = campaign.scenarios.iter().map(|named| named.scenario.to_toml()).collect();
        let software = scenarios_file::Software::Apache(campaign.kafka.0.clone());
        let kafka = software.identity();
        Ok(Header {
            schema: SCHEMA.to_owned(),
            build: scenarios_program::version::build()?,
            kafka: secrets::known().hide(&kafka).into_owned(),
            campaign: format!("{:016x}", campaign.campaign),
            scenarios: publishable_hash(&[&*texts, &kafka, &campaign.kafka.java_version].concat()),
        })
    }

    fn difference(&self, other: &Header) -> Option<&'static str> {
        let parts = [
            (&self.schema, &other.schema, "format"),
            (&self.build, &other.build, "build of trial"),
            (&self.kafka, &other.kafka, "Apache Kafka"),
            (&self.campaign, &other.campaign, "--campaign"),
            (&self.scenarios, &other.scenarios, "set of scenarios or version of Java"),
        ];
        parts.into_iter().find(|(own, other, _)| own != other).map(|(.., what)| what)
    }
}

impl Results {
    /// A mutant that has survived fewer runs than it would get now is tested again.
    pub fn is_decided(&self, campaign: &Campaign, mutant: &scenarios_apache::Mutant) -> bool {
        self.outcomes.get(&mutant.name).is_some_and(|outcome| {
            outcome.result != Fate::Survived || outcome.runs >= campaign.specs_of(mutant, self).len()
        })
    }

    fn add(&mut self, line: Line) {
        match line {
            Line::Control(control) => drop(self.controls.insert(control.scenario.clone(), control)),
            Line::Outcome(outcome) => {
                let survived = |outcome: &Outcome| outcome.result == Fate::Survived;
                let is_outdated =
                    |known: &Outcome| survived(known) && (!survived(&outcome) || known.runs < outcome.runs);
                if self.outcomes.get(&outcome.mutant).is_none_or(is_outdated) {
                    self.outcomes.insert(outcome.mutant.clone(), outcome);
                }
            }
        }
    }

    /// Returns the length of the complete lines. A command that was killed can leave an incomplete last line.
    fn read(&mut self, bytes: &[u8], header: &Header) -> io::Result<usize> {
        let length = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1);
        for (number, line) in (1..).zip(bytes[..length].split_inclusive(|byte| *byte == b'\n')) {
            let damaged = |_| Error::other(format!("line {number} is damaged; copy the file again, or delete it"));
            if number > 1 {
                self.add(serde_json::from_slice(line).map_err(damaged)?);
            } else if let Some(what) = header.difference(&serde_json::from_slice(line).map_err(damaged)?) {
                return Err(Error::other(format!("it has the results of another {what}; choose another --out")));
            }
        }
        Ok(length)
    }
}

impl Store {
    /// # Errors
    /// The folder cannot be used, or has the results of another campaign.
    pub fn open(dir: &Path, campaign: &Campaign, shard: (u64, u64)) -> io::Result<Self> {
        Self::open_with(dir, &Header::of(campaign)?, shard)
    }

    fn open_with(dir: &Path, header: &Header, (shard, of): (u64, u64)) -> io::Result<Self> {
        let named = |path: &Path, error: Error| Error::other(format!("{}: {error}", path.display()));
        let own = dir.join(format!("{PREFIX}{shard}-of-{of}.jsonl"));
        std::fs::create_dir_all(dir).map_err(|error| named(dir, error))?;

        let mut results = Results::default();
        let mut own_length = 0;
        for entry in dir.read_dir().map_err(|error| named(dir, error))? {
            let path = entry?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if name.starts_with(PREFIX) && name.ends_with(".jsonl") {
                let read = read_file(&path).and_then(|bytes| results.read(&bytes, header));
                let length = read.map_err(|error| named(&path, error))?;
                own_length = if path == own { length } else { own_length };
            }
        }

        let file = File::options().create(true).append(true).open(&own).map_err(|error| named(&own, error))?;
        // Other errors are ignored, because some network file systems have no locks.
        if let Err(TryLockError::WouldBlock) = file.try_lock() {
            return Err(named(&own, Error::other("another process is writing this shard")));
        }
        file.set_len(own_length as u64)?;
        let mut store = Store { file, results };
        if own_length == 0 {
            store.write(header)?;
        }
        Ok(store)
    }

    /// # Errors
    /// The file cannot be written.
    pub fn add_control(&mut self, control: Control) -> io::Result<()> {
        self.add(Line::Control(control))
    }

    /// # Errors
    /// The file cannot be written.
    pub fn add_outcome(&mut self, outcome: Outcome) -> io::Result<()> {
        self.add(Line::Outcome(outcome))
    }

    fn add(&mut self, line: Line) -> io::Result<()> {
        self.write(&line)?;
        self.results.add(line);
        Ok(())
    }

    fn write(&mut self, value: &impl Serialize) -> io::Result<()> {
        self.file.write_all(secrets::known().hide(&(serde_json::to_string(value)? + "\n")).as_bytes())
    }
}

fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    let metadata = path.metadata()?;
    if !metadata.is_file() || metadata.len() > MAX_FILE_MIB << 20 {
        return Err(Error::other(format!("expected a regular file of at most {MAX_FILE_MIB} MiB")));
    }
    std::fs::read(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(build: &str) -> Header {
        let [schema, build, kafka, campaign, scenarios] = [SCHEMA, build, "4.3.1", "0", "0"].map(str::to_owned);
        Header { schema, build, kafka, campaign, scenarios }
    }

    fn survivor(mutant: &str, runs: usize) -> Outcome {
        Outcome { mutant: mutant.to_owned(), result: Fate::Survived, runs, witness: None }
    }

    #[test]
    fn a_shard_resumes_after_an_incomplete_line_and_sees_the_other_shards() {
        let dir = tempfile::tempdir().unwrap();
        let open = |shard| Store::open_with(dir.path(), &header("a"), (shard, 2)).unwrap();
        let mut killed = open(0);
        killed.add_outcome(survivor("first", 5)).unwrap();
        killed.file.write_all(b"{\"outcome\":{\"mut").unwrap();
        drop(killed);

        open(1).add_outcome(survivor("first", 2)).unwrap();
        open(0).add_outcome(survivor("second", 1)).unwrap();
        let runs: Vec<usize> = open(1).results.outcomes.values().map(|outcome| outcome.runs).collect();
        assert_eq!(runs, [5, 1]);
    }

    #[test]
    fn results_of_another_build_and_damaged_lines_are_refused_and_kept() {
        let dir = tempfile::tempdir().unwrap();
        let error = |build| Store::open_with(dir.path(), &header(build), (0, 1)).err().unwrap().to_string();
        Store::open_with(dir.path(), &header("a"), (0, 1)).unwrap().file.write_all(b"[]\n").unwrap();
        assert!(error("b").contains("another build of trial"));
        assert!(error("a").contains("line 2 is damaged"));
    }
}
