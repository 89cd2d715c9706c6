//! The file of a shard, in JSON lines: a header, each run as it finishes, and a checksum at the end.
//!
//! A file without the last line belongs to a job that still runs or was ended early. The same `explore` continues it, unless
//! the application has changed. For that decision, the file also lists what its runs have depended on.

pub mod from_environment;

use super::results::fix_test::FixTest;
use super::{Identity, Plan, Record, Reduction};
use checker::RequirementKind;
use reports::kinds::Standing;
use scenarios_file::Scenario;
use scenarios_host::machine::{Dependencies, Dependency};
use scenarios_spec::ClientSpec;
use serde::{Deserialize, Serialize};
use std::fs::{File, TryLockError};
use std::io::{self, BufRead, BufReader, Error, Read, Write};
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

const SCHEMA: &str = "kafka-trial/shard/v1";
const MAX_SHARDS: u64 = 100_000;
const MAX_LINE_BYTES: u64 = 16 << 20;
/// The most dependencies in one line. With the longest paths, such a line still stays below the limit.
const DEPENDENCIES_PER_LINE: usize = 200;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Header {
    schema: String,
    /// The commit and the hash of the program. The commit alone would miss uncommitted changes and other compilers.
    pub build: String,
    pub plan: Identity,
    /// The hash of the scenarios with their settings, and of the command with its options.
    digest: String,
    /// False in releases up to 0.3.0.
    #[serde(default)]
    has_fix_tests: bool,
}

impl Header {
    /// `arguments` are those of an application and of a gate.
    pub fn of(plan: &Plan, arguments: &str) -> io::Result<Self> {
        // The file of a scenario shows neither where its settings came from, nor how its facts are gathered.
        let text = |scenario: &Scenario| {
            format!("{} {:?} {}", scenario.to_toml(), scenario.cluster.given, scenario.cluster.software.is_derived)
        };
        let scenarios = plan.scenarios.iter().map(|named| text(&named.scenario)).collect::<String>() + arguments;
        let digest = format!("{:016x}", xxh3_64(scenarios.as_bytes()));
        Ok(Header {
            schema: SCHEMA.to_owned(),
            build: scenarios_program::version::build()?,
            plan: plan.identity(),
            digest,
            has_fix_tests: true,
        })
    }

    /// Why two shards do not belong together; `None` if they do.
    pub fn difference(&self, other: &Header) -> Option<String> {
        let parts = |Header { build, plan, digest, .. }: &Header| {
            [
                ("the build", build.clone()),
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

    /// Adds what older shards have only in the command of a run.
    fn upgrade(&self, mut record: Record) -> Record {
        if self.plan.seed.is_some() && record.crash_point.is_none() {
            let mut words = record.reproduce.split(' ').skip_while(|word| *word != "--crash-point");
            record.crash_point = words.nth(1).and_then(|nth| nth.parse().ok());
        }
        if let Some(why) = &record.gap {
            let gap = RequirementKind::Coverage.missing(crate::baseline::GAP, why);
            let decision = record.decisions.get(crate::baseline::GAP);
            let is_accepted = decision.is_some_and(|decision| decision.standing == Standing::Accepted);
            record.requirements.add(if is_accepted { gap.waived() } else { gap });
        }
        if !self.has_fix_tests && record.problem.is_some() && !record.is(checker::Verdict::Inconclusive) {
            record.fix_test = FixTest::of_older_shard(&record.reproduce, &record.seed);
        }
        record
    }

    fn upgrade_reduction(&self, mut reduction: Reduction) -> Reduction {
        if !self.has_fix_tests {
            let (before, after) = &reduction.command;
            reduction.fix_test = FixTest::of_older_shard(&format!("{before}file{after}"), &reduction.seed);
        }
        reduction
    }

    fn owns(&self, record: &Record) -> bool {
        let Identity { runs, shard: (shard, of), .. } = self.plan;
        // An inconclusive run of `verify` gets another seed.
        let any_seed = self.plan.demands.as_ref().and_then(|_| u64::from_str_radix(&record.seed, 16).ok());
        (record.k % of == shard || record.k == 0 && self.plan.is_hunt)
            && runs.is_none_or(|runs| record.k < runs)
            && record.seed == format!("{:016x}", any_seed.unwrap_or(self.plan.seed_of(record.k)))
            // The name becomes part of a path.
            && !record.scenario.contains('/')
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
pub enum End {
    Finished,
    /// The file ends after a run.
    Unfinished,
    /// The file ends inside the line with this number.
    Cut(u64),
}

pub fn is_shard(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("shard-"))
        && path.extension().is_some_and(|extension| extension == "jsonl")
}

/// The file that says why the last command for this shard did not use its results. A merge must not take them for that command's.
pub fn refusal_of(shard: &Path) -> PathBuf {
    shard.with_extension("refused")
}

pub struct Reader {
    pub header: Header,
    /// The dependencies in the lines that [`Reader::runs`] has read.
    pub dependencies: Dependencies,
    /// The last one in those lines.
    pub ci_build_id: Option<String>,
    /// Those that [`Reader::runs`] has passed.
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
                Ok(Line::Reduced(reduction)) => self.reductions.push(self.header.upgrade_reduction(*reduction)),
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

/// The command that opens a shard.
pub struct Call<'a> {
    pub clients: &'a ClientSpec,
    pub ci_build_id: Option<&'a str>,
}

pub struct Writer {
    file: File,
    checksum: u64,
    /// The dependencies that the file lists. Empty without an application.
    dependencies: Dependencies,
    /// What has changed since the earlier runs of the file, if those were discarded for that reason.
    pub changed: Option<Dependency>,
}

impl Writer {
    pub fn path(dir: &Path, plan: &Identity) -> PathBuf {
        dir.join(format!("shard-{}-of-{}.jsonl", plan.shard.0, plan.shard.1))
    }

    /// Starts the shard's file, or continues it and passes its runs to `earlier`.
    pub fn open(dir: &Path, header: &Header, call: &Call<'_>, mut earlier: impl FnMut(Record)) -> io::Result<Self> {
        let plan = &header.plan;
        if plan.shard.1 > MAX_SHARDS {
            return Err(Error::other(format!("--out supports at most {MAX_SHARDS} shards")));
        }
        let path = Writer::path(dir, plan);
        std::fs::create_dir_all(dir)?;
        if path.exists() && !path.is_file() {
            return Err(Error::other("it is not a regular file"));
        }
        let file = File::options().create(true).append(true).open(&path)?;
        // Other errors are ignored, because some network file systems have no locks.
        if let Err(TryLockError::WouldBlock) = file.try_lock() {
            return Err(Error::other("another process is writing this shard"));
        }

        let given = call.clients.given_dependencies();
        let mut writer = Writer { file, checksum: 0, dependencies: Dependencies::default(), changed: None };
        if writer.can_continue(&path, header, call, &given)? {
            let mut reader = Reader::open(&path)?;
            reader.runs(&mut |record, _| earlier(record))?;
            writer.file.set_len(reader.bytes)?;
            writer.checksum = reader.checksum;
            writer.dependencies = reader.dependencies;
        } else {
            writer.file.set_len(0)?;
            writer.write(header)?;
            writer.add_dependencies(&given)?;
        }

        if let Some(id) = call.ci_build_id {
            writer.write(&Line::<()>::CiBuild(id.to_owned()))?;
        }
        match std::fs::remove_file(refusal_of(&path)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(writer),
        }
    }

    /// Whether the file has runs of the same campaign, and of the same application.
    ///
    /// # Errors
    /// The file belongs to another campaign, whose results must not be lost.
    fn can_continue(
        &mut self,
        path: &Path,
        header: &Header,
        call: &Call<'_>,
        given: &Dependencies,
    ) -> io::Result<bool> {
        if self.file.metadata()?.len() == 0 {
            return Ok(false);
        }
        let mut reader = Reader::open(path)?;
        // The failures of a hunt are reduced from whole runs, which the file does not keep.
        if header.plan.is_hunt && reader.header.plan.is_hunt {
            return Ok(false);
        }
        let renamed = || (reader.header.plan.shard != header.plan.shard).then(|| "--shard differs".to_owned());
        if let Some(how) = reader.header.difference(header).or_else(renamed) {
            std::fs::write(refusal_of(path), format!("{how}\n"))?;
            return Err(Error::other(format!("it cannot be continued, because {how}; choose another --out")));
        }

        if !given.is_empty() {
            reader.runs(&mut |_, _| {})?;
            self.changed = reader.dependencies.first_change(given, &call.clients.working_folder());
        }
        Ok(self.changed.is_none())
    }

    fn add_dependencies(&mut self, dependencies: &Dependencies) -> io::Result<()> {
        let lines = self.dependencies.absorb(dependencies, DEPENDENCIES_PER_LINE);
        lines.into_iter().try_for_each(|line| self.write(&Line::<()>::Dependencies(line)))
    }

    pub fn add(&mut self, record: &Record) -> io::Result<()> {
        // The dependencies come first, so that a file that is cut off has those of all its runs.
        let mut record = record.clone();
        let mut dependencies = std::mem::take(&mut record.dependencies);
        if record.fingerprint.is_none() && !self.dependencies.is_empty() {
            dependencies.add_unrecorded();
        }
        self.add_dependencies(&dependencies)?;

        self.write(&Line::Run(&record))?;
        // The page cache outlives a killed job. Failures are worth the wait to outlive the machine, too.
        if record.is_failure() { self.file.sync_data() } else { Ok(()) }
    }

    pub fn add_reduction(&mut self, reduction: &Reduction) -> io::Result<()> {
        self.write(&Line::<()>::Reduced(reduction.clone().into()))
    }

    pub fn finish(mut self) -> io::Result<()> {
        self.write(&Line::<()>::End(format!("{:016x}", self.checksum)))?;
        self.file.sync_data()
    }

    fn write(&mut self, value: &impl Serialize) -> io::Result<()> {
        let line = scenarios_program::secrets::known().hide(&serde_json::to_string(value)?).into_owned() + "\n";
        self.checksum = xxh3_64_with_seed(line.as_bytes(), self.checksum);
        self.file.write_all(line.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_in_an_older_shard_gets_its_crash_point_from_its_command() {
        let point = |seed: Option<u64>| {
            let plan = serde_json::json!({ "campaign": 0, "shard": [0, 1], "scenarios": ["a"], "seed": seed });
            let header = serde_json::json!({ "schema": SCHEMA, "build": "", "digest": "", "plan": plan });
            let record = Record { reproduce: "trial run a --seed 1 --crash-point 7".to_owned(), ..Record::default() };
            serde_json::from_value::<Header>(header).unwrap().upgrade(record).crash_point
        };
        assert_eq!([Some(1), None].map(point), [Some(7), None]);
    }
}
