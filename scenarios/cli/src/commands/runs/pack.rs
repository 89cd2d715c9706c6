//! `trial pack`.

use crate::arguments::{Common, Format};
use crate::inputs::run_folder::{RESULTS, Recorded, SCENARIO, folder_of, invalid, read_bytes, read_record};
use crate::inputs::simulated_application;
use broker_types::OneLine;
use broker_types::lean::LeanMap;
use clap::Args;
use reports::listed;
use reports::text::{counted, number};
use scenarios_application::RECORDING;
use scenarios_application::simulated::COMMAND_OPTIONS;
use scenarios_host::machine::bundle::Writer;
use scenarios_host::machine::origin::Tracked;
use scenarios_host::machine::{MACHINE, Place, Places, Record, Restored, Text, WITHHELD, origin, secrets, variables};
use scenarios_program::guard::Guard;
use scenarios_program::secrets::{known, learn_command};
use scenarios_program::shell::quote;
use scenarios_program::{Error, Result};
use scenarios_spec::folder::CHECKPOINTS;
use scenarios_spec::stored::SPEC;
use serde::Serialize;
use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

#[derive(Args, Debug, Clone)]
pub(crate) struct PackArgs {
    /// The folder of a run that used an application, --system or Apache Kafka.
    run: PathBuf,
    /// The tar archive to create. The file is readable only by you.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Also excludes programs and libraries that are neither installed nor tracked by git.
    #[arg(long)]
    only_tracked: bool,
    /// Includes a secret, or a data file that git does not track. Can be repeated.
    #[arg(long = "with-file", value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Includes the current value of this environment variable. Can be repeated.
    #[arg(long = "with-variable", value_name = "NAME")]
    variables: Vec<String>,
}

const UNTRACKED: &str = "it is neither installed nor tracked by git";

/// The result, as `--format json` prints it.
#[derive(Default, Serialize)]
struct Packed {
    schema: &'static str,
    bytes: u64,
    /// The size of each, by its path on this machine.
    files: LeanMap<String, usize>,
    /// With the reason.
    files_left_out: LeanMap<String, &'static str>,
    /// The packed programs and libraries that are neither installed nor tracked by git.
    untracked_files: Vec<String>,

    variables: Vec<String>,
    variables_left_out: Vec<String>,
    replay: String,
}

pub(crate) fn pack(args: &PackArgs, common: &Common) -> Result<()> {
    let folder = &*folder_of(&args.run);
    let recorded = Recorded::load(folder)?;
    if !folder.join(MACHINE).exists() {
        let why = "only the run of a simulated command or of Apache Kafka has one, unless an older build wrote it";
        return Err(Error::Usage(format!("{} has no {MACHINE}, so there is nothing to pack: {why}", folder.display())));
    }
    if args.out.symlink_metadata().is_ok() {
        return Err(Error::Usage(format!("{} already exists; choose a new name", args.out.display())));
    }
    // The folder of an earlier release can have passwords in its command line.
    learn_command(&[recorded.line_to_type(("replay", folder))]);
    let mut record = read_record(folder)?;
    if record.files.is_cut {
        return Err(invalid(folder, MACHINE, "the run looked at too many files to record them all"));
    }

    // A file is taken from where the run has read it, or else from this checkout.
    let places = Places::new(&record.places, &Place::of_this_process());
    add_variables(&mut record, &args.variables, &places)?;
    let record = Arc::new(record);
    let sources = [Places::default(), places].map(|places| Restored::for_packing(record.clone(), places));
    let mut packed = write(args, folder, &sources)?;

    let pins = sim_guest::environment([]);
    for (name, variable) in &record.variables {
        let is_pin =
            pins.iter().any(|(pin, value)| *pin == name.0 && variable.recognize(value, &Places::default()).is_some());
        let list = if variable.value.is_some() { &mut packed.variables } else { &mut packed.variables_left_out };
        list.extend((!is_pin).then(|| name.to_string()));
    }
    packed.replay = recorded.line_to_type(("replay --bundle", &args.out));
    print(&packed, &args.out, common);

    for (path, why) in &packed.files_left_out {
        eprintln!(
            "note: a file that the run read was left out, because {why}; to include it, add --with-file {}",
            quote(path)
        );
    }

    for name in variables::mentioned(&record, &sources[1], &packed.variables_left_out) {
        eprintln!(
            "note: the program's files mention a variable that was left out; to include it, add --with-variable {}",
            quote(name)
        );
    }
    Ok(())
}

fn add_variables(record: &mut Record, names: &[String], places: &Places) -> Result<()> {
    let own = LeanMap::from_iter(simulated_application::environment());
    for name in names {
        let variable = record.variables.get_mut(OsStr::new(name));
        let variable =
            variable.ok_or_else(|| Error::Usage(format!("--with-variable: the run had no variable {name}")))?;
        let value = own.get(OsStr::new(name)).and_then(|value| variable.recognize(value, places)).map(Text);
        let wrong = || Error::Usage(format!("--with-variable: set {name} to the value that it had in the run"));
        variable.value = Some(variable.value.take().or(value).ok_or_else(wrong)?);
    }
    Ok(())
}

/// The bytes of a file that the run has read, and where it really is.
fn find(sources: &[Restored; 2], path: &Path) -> Option<(Vec<u8>, PathBuf)> {
    sources.iter().find_map(|source| Some((source.exact_bytes(path)?, resolved(&source.real_path(path)))))
}

fn resolved(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or(path.to_owned())
}

/// Decides about each file that the run has read. Returns the paths of those that are left out, as guests saw them.
fn choose<'a>(args: &PackArgs, sources: &'a [Restored; 2], packed: &mut Packed) -> Result<Vec<&'a Path>> {
    let named: Vec<PathBuf> = args.files.iter().map(|path| resolved(path)).collect();
    let mut tracked = Tracked::default();
    let mut changed = Vec::new();
    let mut left_out = Vec::new();

    let files = &sources[0].record.files;
    let system_file = sources[0].record.places.get(&Place::SystemFile).map(Text::path);
    for path in files.read() {
        let Some((bytes, real)) = find(sources, path) else {
            changed.push(sources[0].real_path(path).display().to_string());
            continue;
        };
        let name = real.display().to_string();
        if !named.contains(&real) {
            // The run may have known a secret variable that this process lacks.
            let was_suspected = files.hash(path).is_some_and(|hash| hash == WITHHELD);
            let is_untracked = !origin::is_installed(&real) && !tracked.contains(&real);
            let why = secrets::suspicion(&real, &bytes).or(was_suspected.then_some("the run treated it as a secret"));
            // The file of `--system` or `--compose` has the commands, so it counts as a program.
            let is_program = origin::is_program(&real, &bytes) || system_file == Some(path);
            let is_private = is_untracked && (args.only_tracked || !is_program);
            if let Some(why) = why.or(is_private.then_some(UNTRACKED)) {
                packed.files_left_out.insert(name, why);
                left_out.push(path);
                continue;
            }
            packed.untracked_files.extend(is_untracked.then(|| name.clone()));
        }
        packed.files.insert(name, bytes.len());
    }

    if let Some(list) = listed("files that have changed since the run, are missing, or have more than 1 GiB", &changed)
    {
        return Err(Error::Stale(format!("no bundle was written, because of {}", OneLine(&list))));
    }
    if let Some(unread) = named.iter().find(|path| !packed.files.contains_key(&*path.to_string_lossy())) {
        return Err(Error::Usage(format!("--with-file: the run did not read {}", unread.display())));
    }
    Ok(left_out)
}

/// The results without the hashes of some files, and without the secrets that an older build has left in them.
fn filtered_results(bytes: &[u8], left_out: &[&Path]) -> io::Result<Vec<u8>> {
    let mut results: serde_json::Value = serde_json::from_str(&user_text::decode(bytes).map_err(io::Error::other)?)?;
    if let Some(files) = results.pointer_mut("/guests/inputs/files").and_then(|files| files.as_object_mut()) {
        files.extend(left_out.iter().map(|path| (path.display().to_string(), WITHHELD.into())));
    }
    Ok(known().hide(&format!("{results:#}\n")).as_bytes().to_vec())
}

/// The archive gets its name only when it is complete.
fn write(args: &PackArgs, folder: &Path, sources: &[Restored; 2]) -> Result<Packed> {
    let mut packed = Packed { schema: "kafka-trial/pack/v1", ..Packed::default() };
    let left_out = choose(args, sources, &mut packed)?;
    let mut record = Record::clone(&sources[0].record);
    for path in &left_out {
        record.files.withhold(path);
    }

    let failed = |error: io::Error| Error::Usage(format!("cannot write {}: {error}", args.out.display()));
    let file = tempfile::NamedTempFile::new_in(args.out.with_file_name(".")).map_err(failed)?;
    let _guard = Guard::of_path(file.path());
    let mut writer = Writer::new(file.as_file(), &record).map_err(failed)?;

    for name in [SPEC, SCENARIO, RESULTS, CHECKPOINTS, COMMAND_OPTIONS, RECORDING] {
        let path = folder.join(name);
        if path.is_symlink() {
            return Err(invalid(folder, name, "it is a link"));
        } else if path.exists() {
            let mut bytes = read_bytes(folder.into(), name)?;
            if name == RESULTS {
                bytes = filtered_results(&bytes, &left_out).map_err(failed)?;
            }
            if known().are_in(&bytes) {
                return Err(invalid(
                    folder,
                    name,
                    "it contains a secret; repeat the run with this build, and pack that",
                ));
            }
            writer.add_of_run(name, &bytes).map_err(failed)?;
            packed.files.insert(path.display().to_string(), bytes.len());
        }
    }

    for path in record.files.read().filter(|path| !left_out.contains(path)) {
        let (bytes, _) =
            find(sources, path).ok_or_else(|| Error::Usage(format!("{} has just changed", path.display())))?;
        writer.add_of_guests(path, &bytes).map_err(failed)?;
    }
    packed.bytes = writer.finish().map_err(failed)?;
    file.persist_noclobber(&args.out).map_err(|error| failed(error.error))?;
    Ok(packed)
}

fn print(packed: &Packed, out: &Path, common: &Common) {
    if common.format == Format::Json {
        return outln!("{:#}", serde_json::json!(packed));
    }
    for (path, size) in packed.files.iter().filter(|_| !common.quiet) {
        outln!("{:>13}  {}", number(*size as u64), OneLine(path));
    }
    let files = counted(packed.files.len() as u64, "file");
    outln!("PACKED  {} · {files} · {} MiB", out.display(), packed.bytes.div_ceil(1 << 20));
    if !packed.variables.is_empty() {
        outln!("  Of the run's variables, it restores only {}.", OneLine(packed.variables.join(", ")));
    }
    outln!("Run again    {}", packed.replay);
}
