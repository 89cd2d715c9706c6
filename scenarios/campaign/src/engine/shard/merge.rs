//! Adds up the shards of a campaign, and publishes the result as the whole campaign would.
//!
//! Retried jobs leave several copies of a run. The files are read twice: to choose one copy of each run, and to add up the
//! chosen ones. So only a few bytes of each run stay in memory.

use super::stored::refusal_of;
use super::{End, Header, Reader};
use crate::engine::{Output, Reduction, Results, Summary, out_folder};
use crate::plan::{Failures, Fingerprints, Identity, WorstRuns};
use crate::record::Record;
use crate::record::determinism::OtherRun;
use broker_types::OneLine;
use checker::{RequirementKind, Requirements};
use reports::Fingerprint;
use scenarios_host::machine::{Dependencies, Dependency};
use scenarios_program::{Error, Result};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

/// A sentence names at most this many shards.
const NAMED: usize = 20;

type Files = BTreeSet<PathBuf>;

/// The copies of one run.
#[derive(Default)]
struct Copies {
    /// The highest [`rank`].
    chosen: Rank,
    /// The distinct fingerprints of the runs, each with its number of events.
    traces: Vec<(Fingerprint, u64)>,
}

type Rank = (bool, bool, u64);

/// A failure wins over a pass, and a checked failure over a crash. The hash of the line decides between equals.
fn rank(record: &Record, hash: u64) -> Rank {
    (record.is_failure(), record.fingerprint.is_some(), hash)
}

/// What the first reading of the files has found.
#[derive(Default)]
struct Contents<'a> {
    /// By the number of their run.
    copies: BTreeMap<u64, Copies>,
    /// Whether each shard has a file that is finished.
    finished: BTreeMap<u64, bool>,
    reductions: Vec<(Reduction, &'a Path)>,
    /// An input whose version some shard does not have.
    unknown_input: Option<Dependency>,
}

/// Merges the shards in `files` that have this `ci_build_id`, and returns what they have established.
///
/// # Errors
/// A file is damaged, the shards belong to different campaigns, or the results cannot be written.
pub fn merge(files: Files, ci_build_id: Option<&str>, out: Option<&Path>, output: Output) -> Result<Requirements> {
    let files = current(files, ci_build_id)?;
    let plan = common_plan(&files)?;
    let Contents { mut copies, finished, reductions, unknown_input } = contents(&files)?;
    let properties = plan.properties();
    match properties.fingerprints {
        Fingerprints::MustMatch => {}
        Fingerprints::MayDiffer => copies.values_mut().for_each(|copies| copies.traces.clear()),
    }

    let shards = plan.shard.1;
    let plan = Identity { shard: (0, 1), ..plan };
    let mut results = Results::new(plan.clone(), out_folder(out));
    let mut errors = add_up(&files, copies, &mut results)?;
    // A shard without runs writes no file.
    let expected = 0..shards.min(plan.runs.unwrap_or(u64::MAX));
    results.missing_shards = expected.filter(|shard| !finished.contains_key(shard)).collect();
    results.unfinished_shards = finished.keys().copied().filter(|shard| !finished[shard]).collect();

    let dir = match properties.failures {
        // The shards have kept the files, so a quiet merge needs no copy of them.
        Failures::Kept | Failures::AlwaysKept => output.folder(out),
        Failures::Measured => None,
    };
    show_smallest(&mut results.summary, &reductions, dir);
    let mut gather = |name: &str| {
        fetch(name, &files, dir?).unwrap_or_else(|error| {
            errors.push(error);
            None
        })
    };
    for (signature, failure) in &results.summary.failures {
        results.folders.extend(gather(&failure.run.folder()).map(|folder| (signature.clone(), folder)));
    }

    let mut report = results.report();
    let gaps = [
        sentence(&results.missing_shards, shards, "missing"),
        sentence(&results.unfinished_shards, shards, "unfinished; repeat a shard's command to resume it"),
    ];
    report.require(gaps.iter().flatten().map(|gap| RequirementKind::Runs.missing("shards", gap)));
    if let Some(input) = &unknown_input
        && files.len() > 1
    {
        report.require([RequirementKind::Runs.missing("equal inputs", &about_unknown(input))]);
    }
    if gaps == [None, None] {
        // A finished shard lacks runs only if its time was over.
        report.require(results.missing_runs());
    }
    match properties.worst_runs {
        WorstRuns::Kept => {
            let of_sides = report.impacts.values_mut().take_while(|_| !plan.compared.is_empty());
            for side in of_sides.chain([&mut report.impact]) {
                side.folder = side.worst_run().and_then(|run| gather(&format!("{}-{}", run.scenario, run.seed)));
            }
        }
        WorstRuns::Discarded => {}
    }

    let page = dir.map(|dir| dir.join(plan.merged_page_name()));
    let requirements = results.publish(report, page.as_deref(), output, &mut errors);
    Error::if_any(errors).map(|()| requirements)
}

/// Leaves out the shards of earlier campaigns, which then count as missing.
fn current(files: Files, ci_build_id: Option<&str>) -> Result<Files> {
    let mut current = Files::new();
    for file in files {
        let note = refusal_of(&file);
        let why = if note.exists() {
            format!("a later command asked for another campaign; delete {} to merge it all the same", note.display())
        } else if ci_build_id.is_some() && ci_build_of(&file)?.as_deref() != ci_build_id {
            "it does not have this --ci-build-id".to_owned()
        } else {
            current.insert(file);
            continue;
        };
        eprintln!("note: {} is left out, because {why}", file.display());
    }
    if current.is_empty() {
        let why = "no shard belongs to the last campaign, so there is no verdict; see the logs of its jobs";
        return Err(Error::Inconclusive(why.to_owned()));
    }
    Ok(current)
}

/// The `--ci-build-id` of the last command that has begun or resumed a shard with that flag.
fn ci_build_of(file: &Path) -> Result<Option<String>> {
    let mut reader = open(file)?;
    reader.runs(&mut |_, _| {}).map_err(|error| Error::invalid_file(file, error))?;
    Ok(reader.ci_build_id)
}

/// The plan of the first shard, if all files belong to one campaign of one build.
fn common_plan(files: &Files) -> Result<Identity> {
    let mut first: Option<(Header, &PathBuf)> = None;
    for file in files {
        let header = open(file)?.header;
        if let Some((known, other)) = &first
            && let Some(how) = known.difference(&header)
        {
            let why = format!("{} and {} cannot be merged, because {how}", other.display(), file.display());
            return Err(if known.build == header.build { Error::InvalidFile(why) } else { Error::Stale(why) });
        }
        first = first.into_iter().chain([(header, file)]).min();
    }
    first.map(|(header, _)| header.plan).ok_or_else(|| Error::NothingSelected("there is no shard".to_owned()))
}

fn open(file: &Path) -> Result<Reader> {
    Reader::open(file).map_err(|error| Error::invalid_file(file, error))
}

/// Passes each run to `take`, with the hash of its line. Also returns how the file ends.
fn read(file: &Path, mut take: impl FnMut(Record, u64)) -> Result<(Reader, End)> {
    let mut reader = open(file)?;
    match reader.runs(&mut take).map_err(|error| Error::invalid_file(file, error))? {
        End::Cut(line) => {
            let advice = "copy it again, or repeat the command that wrote it";
            Err(Error::invalid_file(file, format!("it is cut off in line {line}; {advice}")))
        }
        end => Ok((reader, end)),
    }
}

fn contents(files: &Files) -> Result<Contents<'_>> {
    let mut all = Contents::default();
    let mut dependencies = Dependencies::default();
    for file in files {
        let (reader, end) = read(file, |record, hash| {
            let copies = all.copies.entry(record.k).or_default();
            copies.chosen = copies.chosen.max(rank(&record, hash));
            let trace = record.fingerprint.map(|fingerprint| (fingerprint, record.events));
            copies.traces.extend(trace.filter(|trace| !copies.traces.contains(trace)));
        })?;

        dependencies.absorb(&reader.dependencies, usize::MAX);
        reader.header.upgrade_dependencies(&mut dependencies);
        if let Some(changed) = dependencies.first_conflict() {
            let advice = if matches!(changed, Dependency::Names(_)) {
                "give all shards the same files, write logs and reports to another folder, and run the shards again"
            } else {
                "give all shards the same files and variables, and run them again"
            };
            let why = format!("it cannot be merged, because {} differs between runs; {advice}", OneLine(changed));
            return Err(Error::invalid_file(file, why));
        }
        *all.finished.entry(reader.header.plan.shard.0).or_default() |= end == End::Finished;
        all.reductions.extend(reader.reductions.into_iter().map(|reduction| (reduction, file.as_path())));
    }
    all.unknown_input = dependencies.first_unknown().cloned();
    Ok(all)
}

fn about_unknown(input: &Dependency) -> String {
    let why = if *input == Dependency::Unrecorded {
        "the files that some runs have read are unknown, as they always are in real time. Simulate the application"
            .to_owned()
    } else {
        format!(
            "a shard has no full hash of {}. It has changed during a run, exceeds 1 GiB, or was stored by release \
             0.6.0 or earlier. Run the shards again",
            OneLine(input)
        )
    };
    format!("The shards may have tested different programs, because {why}, or run the campaign as one shard.")
}

/// Adds the chosen copy of each run. Returns the errors that leave the results complete.
fn add_up(files: &Files, mut all: BTreeMap<u64, Copies>, results: &mut Results) -> Result<Vec<Error>> {
    let mut errors = Vec::new();
    for file in files {
        read(file, |mut record, hash| {
            if all.get(&record.k).is_some_and(|copies| copies.chosen == rank(&record, hash)) {
                let traces = all.remove(&record.k).unwrap_or_default().traces.into_iter();
                let other = traces.filter(|(other, _)| Some(*other) != record.fingerprint).min();
                if let Some((fingerprint, events)) = other {
                    record.compare(OtherRun::Finished { fingerprint, events });
                }
                errors.extend(results.add(&mut record).err());
            }
        })?;
    }
    if all.is_empty() { Ok(errors) } else { Err(Error::machine("a shard was replaced during the merge; merge again")) }
}

/// Shows each failure of a hunt by the shard that has shrunk it furthest. Without `dir`, its folder stays beside that
/// shard.
fn show_smallest(summary: &mut Summary, reductions: &[(Reduction, &Path)], dir: Option<&Path>) {
    for (signature, failure) in &mut summary.failures {
        let own = reductions.iter().filter(|(reduction, _)| reduction.signature == *signature);
        if let Some((smallest, file)) = own.min_by_key(|(reduction, _)| (reduction.faults, reduction.seed)) {
            smallest.clone().replace(&mut failure.run, dir.unwrap_or(&file.with_file_name("")));
        }
    }
}

/// `Shards 1 and 3 of 4 are missing.`
fn sentence(shards: &[u64], of: u64, state: &str) -> Option<String> {
    let mut names: Vec<String> = shards.iter().take(NAMED).map(u64::to_string).collect();
    names.extend((shards.len() > NAMED).then(|| format!("{} more", shards.len() - NAMED)));
    let (noun, verb) = if shards.len() == 1 { ("Shard", "is") } else { ("Shards", "are") };
    (!shards.is_empty()).then(|| format!("{noun} {} of {of} {verb} {state}.", reports::text::list(&names)))
}

/// Copies the folder of a run from its shard to `dir`, where the page links to it. `None` if no shard has kept it.
fn fetch(name: &str, files: &Files, dir: &Path) -> Result<Option<String>> {
    let mut places = files.iter().map(|file| file.with_file_name(name));
    let Some(from) = places.find(|place| place.is_dir() && !place.is_symlink()) else { return Ok(None) };
    let to = dir.join(name);
    copy_files(&from, &to).map_err(|error| Error::Machine(format!("cannot copy {}: {error}", from.display())))?;
    Ok(Some(to.display().to_string()))
}

fn copy_files(from: &Path, to: &Path) -> io::Result<()> {
    let entries = |dir: &Path| dir.read_dir()?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>();
    std::fs::create_dir_all(to)?;
    if from.canonicalize()? == to.canonicalize()? {
        return Ok(());
    }
    // Files of an earlier campaign must not look like part of this one.
    for file in entries(to)?.iter().filter(|file| !file.is_dir()) {
        std::fs::remove_file(file)?;
    }
    for file in entries(from)?.iter().filter(|file| file.is_file() && !file.is_symlink()) {
        std::fs::copy(file, to.join(file.file_name().unwrap_or_default()))?;
    }
    Ok(())
}
