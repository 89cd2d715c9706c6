//! The file of a shard, in JSON lines: a header, each run as it finishes, and a checksum at the end.
//!
//! A file without the last line belongs to a job that still runs or was ended early. The same command resumes it,
//! unless the application has changed. For that decision, the file also lists what its runs have depended on. A
//! finished shard runs again, except one of `trial mutants`, which gives no verdict.
//!
//! A command for another campaign sets the file aside under a name that no merge reads, so no result is lost or taken
//! for that campaign's. The first command gets its file back.

mod from_environment;
mod merge;
mod stored;
mod writer;

pub use from_environment::detect;
pub use merge::merge;
pub(crate) use writer::{Call, Writer};

use super::Reduction;
use crate::plan::{Identity, Named};
use crate::record::Record;
use scenarios_file::{Scenario, Software};
use scenarios_host::machine::{Dependencies, publishable_hash};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io;
use std::io::{BufRead, BufReader, Error, Read};
use std::path::Path;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

const SCHEMA: &str = "kafka-trial/shard/v1";
const MAX_SHARDS: u64 = 100_000;
const MAX_LINE_BYTES: u64 = 16 << 20;
/// The most dependencies in one line. With the longest paths, such a line still stays below the limit.
const DEPENDENCIES_PER_LINE: usize = 200;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Header {
    schema: String,
    /// The commit and the hash of the program. The commit alone would miss uncommitted changes and other compilers.
    pub build: String,
    pub plan: Identity,
    /// The hash of the scenarios with their settings, and of the command with its options.
    digest: String,
    /// False in releases up to 0.3.0.
    #[serde(default)]
    pub(crate) has_fix_tests: bool,
    /// False in releases up to 0.6.0.
    #[serde(default)]
    has_full_hashes: bool,
}

impl Header {
    /// `arguments` are the options that decide the runs, apart from those in the plan.
    pub fn of(plan: &Identity, scenarios: &[Named], arguments: &str) -> io::Result<Self> {
        // The file of a scenario shows neither where its settings came from, nor how its facts are gathered.
        let text = |scenario: &Scenario| {
            let software = &scenario.cluster.software;
            let java = match software {
                Software::Apache(kafka) => Some(&kafka.java_version),
                Software::BuiltIn { .. } | Software::Described(_) => None,
            };
            format!("{} {:?} {} {java:?}", scenario.to_toml(), scenario.cluster.given, software.derives_facts())
        };
        let scenarios = scenarios.iter().map(|named| text(&named.scenario)).collect::<String>() + arguments;
        // The options of Apache Kafka can contain a password, which only the digest may cover.
        let digest = publishable_hash(&(scenarios + &plan.kafka));
        let kafka = scenarios_program::secrets::known().hide(&plan.kafka).into_owned();
        Ok(Header {
            schema: SCHEMA.to_owned(),
            build: scenarios_program::version::build()?,
            plan: Identity { kafka, ..plan.clone() },
            digest,
            has_fix_tests: true,
            has_full_hashes: true,
        })
    }

    /// Why two shards do not belong together; `None` if they do.
    pub fn difference(&self, other: &Header) -> Option<String> {
        let parts = |Header { build, plan, digest, .. }: &Header| {
            [
                ("the build", build.clone()),
                ("the command", plan.properties().command.to_owned()),
                ("--kafka", if plan.kafka.is_empty() { "none".to_owned() } else { plan.kafka.clone() }),
                ("the number of changed methods", plan.changed_methods.as_ref().map_or(0, Vec::len).to_string()),
                ("--campaign", format!("{:016x}", plan.campaign)),
                ("the number of shards", plan.shard.1.to_string()),
                ("the hash of scenarios and settings", digest.clone()),
                ("--storms", plan.has_only_storms.to_string()),
                ("--runs", plan.runs.map_or_else(|| "none".to_owned(), |runs| runs.to_string())),
                ("--bug", plan.bug.clone().unwrap_or_else(|| "none".to_owned())),
            ]
        };
        let ((what, ours), (_, theirs)) = parts(self).into_iter().zip(parts(other)).find(|(a, b)| a != b)?;
        Some(format!("{what} differs ({ours} and {theirs})"))
    }

    fn owns(&self, record: &Record) -> bool {
        // The name of the scenario becomes part of a path.
        self.plan.has_run(record.k) && self.plan.allows_seed(record.k, record.seed.0) && !record.scenario.contains('/')
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Line<R> {
    Run(R),
    /// Only a hunt has these, after its runs.
    Reduced(Box<Reduction>),
    /// What the following runs depend on, in addition to what earlier lines list.
    Dependencies(Dependencies),
    /// `--ci-build-id` of the command that has begun or continued the file here.
    CiBuild(String),
    /// The checksum of all lines before it.
    End(String),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    Finished,
    /// The file ends after a run.
    Unfinished,
    /// The file ends inside the line with this number.
    Cut(u64),
}

pub(crate) struct Reader {
    pub header: Header,
    /// The dependencies in the lines that [`Reader::runs`] has read.
    pub dependencies: Dependencies,
    /// The last one in those lines.
    pub ci_build_id: Option<String>,
    /// The reductions that [`Reader::runs`] has read so far.
    pub reductions: Vec<Reduction>,
    file: BufReader<File>,
    /// The length of the header and of the runs that were read.
    bytes: u64,
    /// The checksum of these bytes.
    checksum: u64,
}

impl Reader {
    pub fn open(path: &Path) -> io::Result<Self> {
        if !path.metadata()?.is_file() {
            return Err(Error::other("it is not a regular file"));
        }
        let mut file = BufReader::new(File::open(path)?);
        let line = read_line(&mut file)?;
        let header = serde_json::from_slice(&line).ok().filter(|header: &Header| {
            let (shard, of) = header.plan.shard;
            header.schema == SCHEMA && shard < of && of <= MAX_SHARDS && line.ends_with(b"\n")
        });
        let invalid = || Error::other(format!("it does not start with the complete header of a shard ({SCHEMA})"));
        Ok(Reader {
            header: header.ok_or_else(invalid)?,
            file,
            dependencies: Dependencies::default(),
            ci_build_id: None,
            reductions: Vec::new(),
            bytes: line.len() as u64,
            checksum: xxh3_64_with_seed(&line, 0),
        })
    }

    /// Passes each run to `take`, with the hash of its line.
    pub fn runs(&mut self, take: &mut dyn FnMut(Record, u64)) -> io::Result<End> {
        let mut number = 1;
        loop {
            number += 1;
            let line = read_line(&mut self.file)?;
            let damaged = |why| {
                Err(Error::other(format!(
                    "line {number} {why}; copy the file again, or delete it and run its shard again"
                )))
            };
            match serde_json::from_slice::<Line<Box<Record>>>(&line) {
                _ if line.is_empty() => return Ok(End::Unfinished),
                _ if !line.ends_with(b"\n") => return Ok(End::Cut(number)),
                Err(_) => return damaged("is damaged"),
                Ok(Line::Run(record)) if self.header.owns(&record) => {
                    take(self.header.upgrade(*record), xxh3_64(&line));
                }
                Ok(Line::Run(_)) => return damaged("has a run of another shard"),
                Ok(Line::Reduced(reduction)) => {
                    // A resumed hunt shrinks its failures again, and replaces their folders.
                    self.reductions.retain(|earlier| earlier.signature != reduction.signature);
                    self.reductions.push(self.header.upgrade_reduction(*reduction));
                }
                Ok(Line::Dependencies(more)) => drop(self.dependencies.absorb(&more, DEPENDENCIES_PER_LINE)),
                Ok(Line::CiBuild(id)) => self.ci_build_id = Some(id),
                Ok(Line::End(sum)) if sum == format!("{:016x}", self.checksum) && self.file.fill_buf()?.is_empty() => {
                    return Ok(End::Finished);
                }
                Ok(Line::End(_)) => return damaged("has a checksum that does not match the other lines"),
            }
            self.bytes += line.len() as u64;
            self.checksum = xxh3_64_with_seed(&line, self.checksum);
        }
    }
}

fn read_line(file: &mut BufReader<File>) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    if file.take(MAX_LINE_BYTES).read_until(b'\n', &mut line)? as u64 == MAX_LINE_BYTES {
        return Err(Error::other(format!("a line has {} MiB or more", MAX_LINE_BYTES >> 20)));
    }
    Ok(line)
}
