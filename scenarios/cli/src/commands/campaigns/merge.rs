//! `trial merge`.
//!
//! Retried jobs leave several copies of a run. The files are read twice: to choose one copy of each run, and to add up the
//! chosen ones. So only a few bytes of each run stay in memory.

use super::explore::publish;
use crate::arguments::{Common, MergeArgs};
use crate::commands::{INCONCLUSIVE, INVALID_FILE, NOTHING_SELECTED, STALE};
use broker_types::lean::{LeanMap, LeanSet};
use checker::RequirementKind;
use scenarios_campaign::engine::determinism::OtherRun;
use scenarios_campaign::engine::shard::{End, Header, Reader, is_shard, refusal_of};
use scenarios_campaign::engine::{Identity, Record, Reduction, Summary};
use scenarios_campaign::sources::verify::Parts;
use scenarios_host::machine::Dependencies;
use serde_json::json;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// A sentence names at most this many shards.
const NAMED: usize = 20;

/// The copies of one run.
#[derive(Default)]
struct Copies {
    /// The highest [`rank`].
    chosen: Rank,
    /// Their different fingerprints, with the numbers of events.
    traces: Vec<(String, u64)>,
}

type Rank = (bool, bool, u64);

/// A failure wins over a pass, and a judged failure over a crash. The hash of the line decides between equals.
fn rank(record: &Record, hash: u64) -> Rank {
    (record.is_failure(), record.fingerprint.is_some(), hash)
}

pub(crate) fn merge(args: &MergeArgs, common: &Common) -> Result<ExitCode, ExitCode> {
    let corpora =
        args.corpus.as_deref().map(|dir| crate::inputs::corpus::merge(&args.dirs, dir, common.quiet)).transpose()?;
    let files = files(&args.dirs, &corpora.unwrap_or_default())?;
    if files.is_empty() && args.ci.ci_build_id.is_none() {
        // Only corpora were merged.
        return Ok(ExitCode::SUCCESS);
    }
    let files = current(files, args.ci.ci_build_id.as_deref())?;

    let plan = common_plan(&files)?;
    let (mut copies, mut finished, mut reductions) = (LeanMap::new(), LeanMap::new(), Vec::new());
    let mut dependencies = Dependencies::default();
    for file in &files {
        let (reader, end) = read(file, |record, hash| choose(&mut copies, record, hash))?;
        dependencies.absorb(&reader.dependencies, usize::MAX);
        if let Some(changed) = dependencies.first_conflict() {
            let changed = broker_types::OneLine(changed);
            let advice = "give all shards the same files, and run them again";
            return Err(invalid(
                file,
                format!("it cannot be merged, because {changed} differs between runs; {advice}"),
            ));
        }
        *finished.entry(reader.header.plan.shard.0).or_insert(false) |= end == End::Finished;
        reductions.extend(reader.reductions.into_iter().map(|reduction| (reduction, file)));
    }
    if plan.is_hunt {
        // Another machine, or real time, gives an application another run.
        copies.values_mut().for_each(|copies| copies.traces.clear());
    }
    let mut parts = plan.demands.clone().map(Parts::new);
    let mut summary = add_up(&files, copies, crate::inputs::corpus::variants_folder(args.out.as_deref()), &mut parts)?;
    // A shard without runs writes no file.
    let expected = 0..plan.shard.1.min(plan.runs.unwrap_or(u64::MAX));
    let missing: Vec<u64> = expected.filter(|shard| !finished.contains_key(shard)).collect();
    let unfinished: Vec<u64> = finished.iter().filter(|(_, finished)| !**finished).map(|(shard, _)| *shard).collect();

    let dir = publish::folder(args.out.as_deref(), common);
    show_smallest(&mut summary, reductions, dir);
    let folders = dir.map(|dir| gather(&summary, &files, dir)).unwrap_or_default();
    let (shards, plan) = (plan.shard.1, Identity { shard: (0, 1), ..plan });
    let (mut report, advice) = match parts {
        Some(_) => (summary.report(&folders, false), "`verify` command continues"),
        None if plan.is_hunt => (summary.report_of(&plan, &folders, false), "`hunt` command repeats"),
        None => (summary.report_of(&plan, &folders, false), "`explore` command continues"),
    };
    let of_shards = [
        sentence(&missing, shards, "missing"),
        sentence(&unfinished, shards, &format!("unfinished; the same {advice} a shard")),
    ];
    let gaps: Vec<String> = of_shards.into_iter().flatten().collect();
    report.require(gaps.iter().map(|gap| RequirementKind::Runs.missing("shards", gap)));
    if gaps.is_empty() && parts.is_none() {
        // A finished shard lacks runs only if its time was over.
        report.require(summary.missing_runs(&plan, true));
    }
    let of_sides = report.accounts.values_mut().filter(|_| !plan.compared.is_empty());
    // The folders of a hunt have reduced runs, even where their seed is that of the worst one.
    for side in of_sides.chain([&mut report.account]).filter(|_| !plan.is_hunt) {
        side.folder = side
            .worst_run()
            .zip(dir)
            .and_then(|(run, dir)| fetch(&format!("{}-{}", run.scenario, run.seed), &files, dir));
    }
    let heading = publish::title(&plan);
    let title = format!("campaign {:016x}", plan.campaign);
    let mut value = summary.json_of(&plan, &folders, !unfinished.is_empty());
    value["missing_shards"] = json!(missing);
    value["unfinished_shards"] = json!(unfinished);
    if let Some(parts) = parts {
        let verification = parts.verdict(&plan, &summary, report);
        super::verify::print(&verification, value, dir, common);
        return Ok(ExitCode::from(verification.campaign.exit_code()));
    }
    publish::print(&report, value, common.format);
    if let Some(dir) = dir {
        publish::save_page(dir, &title, &reports::campaign_page(&heading, &report), common);
    }
    Ok(ExitCode::from(report.exit_code()))
}

/// Leaves out the shards of earlier campaigns, which then count as missing.
fn current(files: LeanSet<PathBuf>, ci_build_id: Option<&str>) -> Result<LeanSet<PathBuf>, ExitCode> {
    let mut current = LeanSet::new();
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
        eprintln!("trial: no shard belongs to the last campaign, so there is no verdict; see the logs of its jobs");
        return Err(ExitCode::from(INCONCLUSIVE));
    }
    Ok(current)
}

/// The `--ci-build-id` of the last command that has begun or continued a shard with that flag.
fn ci_build_of(file: &Path) -> Result<Option<String>, ExitCode> {
    let mut reader = Reader::open(file).map_err(|error| invalid(file, error))?;
    reader.runs(&mut |_, _| {}).map_err(|error| invalid(file, error))?;
    Ok(reader.ci_build_id)
}

/// Shows each failure of a hunt by the shard that has reduced it furthest. Without `dir`, its folder stays beside that shard.
fn show_smallest(summary: &mut Summary, reductions: Vec<(Reduction, &PathBuf)>, dir: Option<&Path>) {
    for (signature, failure) in &mut summary.failures {
        let own = reductions.iter().filter(|(one, _)| one.signature == *signature);
        if let Some((smallest, file)) = own.min_by_key(|(one, _)| (one.faults, &one.seed)) {
            smallest.clone().replace(&mut failure.witness, dir.unwrap_or(&file.with_file_name("")));
        }
    }
}

fn invalid(path: &Path, why: impl std::fmt::Display) -> ExitCode {
    eprintln!("trial: {}: {why}", path.display());
    ExitCode::from(INVALID_FILE)
}

/// The named files, and the files of shards in the named folders and their subfolders.
fn files(paths: &[PathBuf], with_corpus: &[&PathBuf]) -> Result<LeanSet<PathBuf>, ExitCode> {
    let mut files = LeanSet::new();
    for path in paths {
        if !path.is_dir() {
            files.insert(path.clone());
            continue;
        }
        let found = crate::inputs::folders::files_below(path, &is_shard).map_err(|error| invalid(path, error))?;
        if found.is_empty() && !with_corpus.contains(&path) {
            return Err(invalid(
                path,
                "it has no shard-*.jsonl; expected a folder that `trial explore --out` or `trial hunt --shard` wrote",
            ));
        }
        files.extend(found);
    }
    Ok(files)
}

fn entries(dir: &Path) -> io::Result<Vec<PathBuf>> {
    dir.read_dir()?.map(|entry| Ok(entry?.path())).collect()
}

/// The plan of the first shard, if all files belong to one campaign of one build.
fn common_plan(files: &LeanSet<PathBuf>) -> Result<Identity, ExitCode> {
    let mut first: Option<(Header, &PathBuf)> = None;
    for file in files {
        let header = Reader::open(file).map_err(|error| invalid(file, error))?.header;
        if let Some((known, other)) = &first
            && let Some(how) = known.difference(&header)
        {
            eprintln!("trial: {} and {} cannot be merged, because {how}", other.display(), file.display());
            return Err(ExitCode::from(if known.build == header.build { INVALID_FILE } else { STALE }));
        }
        first = first.into_iter().chain([(header, file)]).min();
    }
    first.map(|(header, _)| header.plan).ok_or(ExitCode::from(NOTHING_SELECTED))
}

/// Also returns how the file ends.
fn read(file: &Path, mut take: impl FnMut(Record, u64)) -> Result<(Reader, End), ExitCode> {
    let mut reader = Reader::open(file).map_err(|error| invalid(file, error))?;
    match reader.runs(&mut take).map_err(|error| invalid(file, error))? {
        End::Cut(line) => {
            let advice = "copy it again, or repeat the command that wrote it";
            Err(invalid(file, format!("it is cut off in line {line}; {advice}")))
        }
        end => Ok((reader, end)),
    }
}

fn choose(all: &mut LeanMap<u64, Copies>, record: Record, hash: u64) {
    let copies = all.entry(record.k).or_default();
    copies.chosen = copies.chosen.max(rank(&record, hash));
    let trace = record.fingerprint.map(|fingerprint| (fingerprint, record.events));
    copies.traces.extend(trace.filter(|trace| !copies.traces.contains(trace)));
}

fn add_up(
    files: &LeanSet<PathBuf>,
    mut all: LeanMap<u64, Copies>,
    out: &Path,
    parts: &mut Option<Parts>,
) -> Result<Summary, ExitCode> {
    let mut summary = Summary::default();
    for file in files {
        read(file, |mut record, hash| {
            if all.get(&record.k).is_some_and(|copies| copies.chosen == rank(&record, hash)) {
                let traces = all.remove(&record.k).unwrap_or_default().traces.into_iter();
                let other = traces.filter(|(other, _)| Some(other) != record.fingerprint.as_ref()).min();
                if let Some((fingerprint, events)) = other {
                    record.compare(OtherRun::Finished { fingerprint, events });
                }
                record.move_file(out);
                summary.add(&record);
                parts.iter_mut().for_each(|parts| parts.add(&record));
                record.save_file(&summary, out).unwrap_or_else(|error| eprintln!("trial: {error}"));
            }
        })?;
    }
    if !all.is_empty() {
        eprintln!("trial: a shard was replaced during the merge; merge again");
        return Err(ExitCode::from(crate::commands::TRY_AGAIN));
    }
    Ok(summary)
}

/// `Shards 1 and 3 of 4 are missing.`
fn sentence(shards: &[u64], of: u64, state: &str) -> Option<String> {
    let mut names: Vec<String> = shards.iter().take(NAMED).map(u64::to_string).collect();
    names.extend((shards.len() > NAMED).then(|| format!("{} more", shards.len() - NAMED)));
    let (noun, verb) = if shards.len() == 1 { ("Shard", "is") } else { ("Shards", "are") };
    (!shards.is_empty()).then(|| format!("{noun} {} of {of} {verb} {state}.", reports::text::list(&names)))
}

/// Copies the folders of failed runs from the shards to `dir`, where the page links to them. Returns them by signature.
fn gather(summary: &Summary, files: &LeanSet<PathBuf>, dir: &Path) -> BTreeMap<String, String> {
    let mut folders = BTreeMap::new();
    for (signature, failure) in &summary.failures {
        folders.extend(fetch(&failure.witness.folder(), files, dir).map(|folder| (signature.clone(), folder)));
    }
    folders
}

fn fetch(name: &str, files: &LeanSet<PathBuf>, dir: &Path) -> Option<String> {
    let mut places = files.iter().map(|file| file.with_file_name(name));
    let (from, to) = (places.find(|place| place.is_dir() && !place.is_symlink())?, dir.join(name));
    copy_files(&from, &to).map_err(|error| eprintln!("trial: cannot copy {}: {error}", from.display())).ok()?;
    Some(to.display().to_string())
}

fn copy_files(from: &Path, to: &Path) -> io::Result<()> {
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
