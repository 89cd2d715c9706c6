//! Everything outside a scenario that the runs of an application have depended on, each with its version.
//!
//! Stored results describe an application only as long as these versions are current. Shards are published, so the
//! version of a secret, and of any file that is not installed, is its [`slow_hash`].

use super::local::{MAX_HASHED_BYTES, hash_of_bytes};
use super::result_folders::is_result_folder;
use super::slow_hash::{Secrecy, slow_hash};
use super::{Files, Machine, Text, WITHHELD, origin, python_caches, variables};
use serde::{Deserialize, Serialize};
use sim_guest::{FileStatus, RealFiles};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fmt;
use std::path::Path;

/// A job scheduler gives each attempt of a job other values of these variables.
const OF_SCHEDULERS: &str = "SLURM_* SLURMD_* SBATCH_* SRUN_* HQ_* JOB_COMPLETION_INDEX KUBERNETES_* CI_* GITLAB_* BUILDKITE* GITHUB_* \
    RUNNER_* ACTIONS_* HOSTNAME TMPDIR";
/// The variables that describe the machine or the job of a shard, and so differ within one campaign.
const VARIABLES_OF_MACHINE: &str = "HOME USER LOGNAME SHELL MAIL XDG_* ImageVersion CIRCLE_* JENKINS_* BUILD_NUMBER \
    BUILD_ID BUILD_TAG BUILD_URL EXECUTOR_NUMBER NODE_NAME";
/// The files that describe the machine of a shard. The libraries in the linker's cache are compared themselves.
const FILES_OF_MACHINE: &str = "/sys /run/systemd /etc/hosts /etc/hostname /etc/resolv.conf /etc/passwd /etc/group \
    /etc/machine-id /etc/ld.so.cache";
/// The file in the root of a virtualenv.
const VIRTUALENV: &str = "pyvenv.cfg";
/// The version of something that could not be recorded or hashed. It equals no version, not even itself.
pub(super) const UNKNOWN: &str = "unknown";

/// A path below the working folder is relative, so that the checkouts of several machines can be compared.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Dependency {
    /// The records that the application gets.
    Input,
    WorkingFolder,
    Contents(Text),
    /// When a file that was opened has last changed.
    Modified(Text),
    /// Whether a path exists, and what it is.
    Status(Text),
    /// The names in a folder, apart from Python's caches and the results of campaigns.
    Names(Text),
    Variable(Text),
    /// The commands and the variables together, with their secrets. Releases up to 0.6.0 did not record this.
    Invocation,
    /// What a run has read in real time, before it crashed, or beyond the limit of its record.
    Unrecorded,
}

impl fmt::Display for Dependency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Dependency::Input => f.write_str("the input"),
            Dependency::WorkingFolder => f.write_str("the working folder"),
            Dependency::Contents(path) | Dependency::Modified(path) | Dependency::Status(path) => path.fmt(f),
            Dependency::Names(path) => write!(f, "the list of files in {path}"),
            Dependency::Variable(name) => write!(f, "the variable {name}"),
            Dependency::Invocation => f.write_str("a secret or the set of variables"),
            Dependency::Unrecorded => f.write_str("a file that an earlier run could not record"),
        }
    }
}

/// Why stored results do not describe the present application.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Change {
    Certain(Dependency),
    /// The former or the present version of the dependency is unknown.
    Possible(Dependency),
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Change::Certain(dependency) => write!(f, "{dependency} has changed"),
            Change::Possible(dependency) => write!(f, "{dependency} may have changed"),
        }
    }
}

/// A dependency has several versions if it has changed between two runs.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Dependencies(pub(super) BTreeSet<(Dependency, String)>);

fn is_listed(name: &OsStr, patterns: &str) -> bool {
    let name = name.to_string_lossy();
    patterns.split(' ').any(|known| known.strip_suffix('*').map_or(name == known, |start| name.starts_with(start)))
}

/// Replaces the path of the working folder, which differs between checkouts.
fn in_any_checkout(text: &OsStr, working_folder: &Path) -> String {
    let text = text.to_string_lossy();
    if working_folder.parent().is_none() { text.into() } else { text.replace(&*working_folder.to_string_lossy(), ".") }
}

/// The part of a status that two checkouts share: the kind of the file, and the target of a link.
fn kind_and_target(status: &str) -> (u32, &str) {
    let (mode, rest) = status.split_once(' ').unwrap_or_default();
    let kind = FileStatus { mode: u32::from_str_radix(mode, 8).unwrap_or_default(), ..FileStatus::default() }.kind();
    (kind, if kind == FileStatus::LINK { rest } else { "" })
}

/// The version of a file that was opened. `published` is what a run's folder may store about the same files.
fn version_of_contents(files: &Files, published: &Files, path: &Path) -> String {
    if let Err(error) = files.check_readable(path) {
        return format!("error {}", error.raw_os_error().unwrap_or_default());
    }
    // A file that has changed during the run has no hash, and that of a huge file covers only its start.
    let Some(hash) = files.hash(path) else { return UNKNOWN.to_owned() };
    let Some(Ok(status @ FileStatus { size: ..=MAX_HASHED_BYTES, .. })) = files.status(path) else {
        return UNKNOWN.to_owned();
    };

    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let hash = match published.hash(path) {
        Some(public) if public == hash => hash,
        Some(short) if short != WITHHELD => slow_hash(Secrecy::Private, &name, hash.as_bytes()),
        Some(_) | None => slow_hash(Secrecy::Secret, &name, hash.as_bytes()),
    };
    format!("{hash} {}", status.size)
}

/// The version of a folder that was listed.
fn version_of_names(files: &Files, folder: &Path) -> String {
    let names = match files.names(folder) {
        Some(Ok(names)) => names,
        Some(Err(error)) => return format!("error {}", error.raw_os_error().unwrap_or_default()),
        None => return UNKNOWN.to_owned(),
    };
    let may_have_results = !origin::is_installed(folder);
    let is_input =
        |name: &&OsString| *name != python_caches::CACHE && !(may_have_results && is_result_folder(&folder.join(name)));
    let inputs =
        Vec::from_iter(names.iter().map(|(name, _)| name).filter(is_input).map(|name| name.as_encoded_bytes()));
    hash_of_bytes(&inputs.join(&0))
}

impl Dependencies {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn add(&mut self, dependency: Dependency, version: String) {
        self.0.insert((dependency, version));
    }

    /// The dependencies of any application. `input` is an encoding of the records that it gets.
    pub fn of_application(input: &[u8], working_folder: &Path) -> Self {
        let mut dependencies = Dependencies::default();
        dependencies.add(Dependency::Input, hash_of_bytes(input));
        dependencies.add(Dependency::WorkingFolder, working_folder.display().to_string());
        dependencies
    }

    /// Adds the first file that a command line names, which is its program or its script. A later file can be the program's output.
    pub fn add_program(&mut self, words: impl Iterator<Item = OsString>, working_folder: &Path) {
        let machine = Machine::default();
        // An interpreter can be given with its path.
        let is_own = |path: &std::path::PathBuf| path.is_file() && !origin::is_installed(path);
        if let Some(file) = words.map(|word| working_folder.join(word)).find(is_own) {
            drop(file.canonicalize().and_then(|file| machine.content(&file)));
        }
        self.add_files(&machine, working_folder);
    }

    pub fn add_unrecorded(&mut self) {
        self.add(Dependency::Unrecorded, UNKNOWN.to_owned());
    }

    fn unknown(&self) -> impl Iterator<Item = &Dependency> {
        self.0.iter().filter(|(_, version)| version == UNKNOWN).map(|(dependency, _)| dependency)
    }

    /// The first dependency that all shards must share, and that cannot be compared.
    pub fn first_unknown(&self) -> Option<&Dependency> {
        self.unknown().find(|dependency| self.is_shared(dependency))
    }

    /// Adds the variables of an application. `words` are its commands and all else that can contain a secret.
    pub fn add_invocation(&mut self, environment: &[(OsString, OsString)], words: &[String], working_folder: &Path) {
        let mut all: Vec<String> = words.iter().map(|word| in_any_checkout(word.as_ref(), working_folder)).collect();
        for (name, value) in environment.iter().filter(|(name, _)| !is_listed(name, OF_SCHEDULERS)) {
            let value = in_any_checkout(value, working_folder);
            let published = variables::published_hash(name, value.as_ref());
            let hash = if is_listed(name, VARIABLES_OF_MACHINE) {
                let secrecy = if published == WITHHELD { Secrecy::Secret } else { Secrecy::Private };
                slow_hash(secrecy, &name.to_string_lossy(), value.as_bytes())
            } else {
                // The short hash only lets a message name the variable. The invocation has the full hash.
                all.push(format!("{}={value}", name.display()));
                published
            };
            self.add(Dependency::Variable(Text::of(name)), format!("{hash} {}", value.len()));
        }

        // One hash covers all secrets, so a guess has to be right about all of them at once.
        self.add(Dependency::Invocation, slow_hash(Secrecy::Secret, "invocation", all.join("\0").as_bytes()));
    }

    /// Adds each answer that `machine` has given about a real file. The identity of a campaign already covers the mounted files.
    pub fn add_files(&mut self, machine: &Machine, working_folder: &Path) {
        let published = machine.published_files();
        let files = machine.files();
        if files.is_cut {
            self.add_unrecorded();
        }
        let mut add = |dependency: fn(Text) -> Dependency, path: &Text, version: String| {
            if !machine.is_mount(path.path()) {
                let relative = path.path().strip_prefix(working_folder).unwrap_or(path.path());
                self.add(dependency(Text::of(if relative.is_empty() { Path::new(".") } else { relative })), version);
            }
        };

        for path in files.statuses.keys() {
            let version = match files.status(path.path()) {
                Some(Ok(status)) if status.kind() == FileStatus::FILE => format!("{:o} {}", status.mode, status.size),
                Some(Ok(status)) => {
                    format!("{:o} {}", status.mode, in_any_checkout(status.target.as_ref(), working_folder))
                }
                _ => "missing".to_owned(),
            };
            add(Dependency::Status, path, version);
        }
        for path in files.folders.keys() {
            add(Dependency::Names, path, version_of_names(&files, path.path()));
        }
        for path in files.contents.keys() {
            add(Dependency::Contents, path, version_of_contents(&files, &published, path.path()));
            if let Some(Ok(status)) = files.status(path.path())
                && !origin::is_installed(path.path())
            {
                add(Dependency::Modified, path, status.modified.to_string());
            }
        }
    }

    /// Adds `other`, and returns the new part of it in pieces of at most `size` entries.
    pub fn absorb(&mut self, other: &Dependencies, size: usize) -> Vec<Dependencies> {
        let new: Vec<_> = other.0.difference(&self.0).cloned().collect();
        self.0.extend(new.iter().cloned());
        new.chunks(size).map(|piece| Dependencies(piece.iter().cloned().collect())).collect()
    }

    /// The first dependency that is not known to have the same version now. `given` has the present versions of all
    /// that is not a file.
    pub fn first_change(&self, given: &Dependencies, working_folder: &Path) -> Option<Change> {
        let machine = Machine::default();
        for (dependency, _) in &self.0 {
            let real = |path: &Text| working_folder.join(path.path()).components().collect::<std::path::PathBuf>();
            match dependency {
                Dependency::Contents(path) => drop(machine.content(&real(path))),
                Dependency::Status(path) => drop(machine.status(&real(path))),
                Dependency::Names(path) => drop(machine.names(&real(path))),
                _ => {}
            }
        }
        let mut now = given.clone();
        now.add_files(&machine, working_folder);

        // The least dependency has the most specific name.
        let changed = self.0.difference(&now.0).chain(given.0.difference(&self.0));
        let unknown = BTreeSet::from_iter(self.unknown().chain(now.unknown()));
        let dependency = changed.map(|(dependency, _)| dependency).chain(unknown.iter().copied()).min()?;
        Some(if unknown.contains(dependency) { Change::Possible } else { Change::Certain }(dependency.clone()))
    }

    /// Whether all machines of one campaign must have the same version of a dependency.
    fn is_shared(&self, dependency: &Dependency) -> bool {
        match dependency {
            Dependency::Input | Dependency::Invocation | Dependency::Unrecorded => true,
            Dependency::Variable(name) => !is_listed(&name.0, VARIABLES_OF_MACHINE),
            Dependency::Contents(path) | Dependency::Status(path) | Dependency::Names(path) => {
                let is_of_machine = FILES_OF_MACHINE.split(' ').any(|root| path.path().starts_with(root));
                !is_of_machine && !self.is_written_by_python_installer(path.path())
            }
            Dependency::WorkingFolder | Dependency::Modified(_) => false,
        }
    }

    /// Such a file contains the time or the place of its installation. The sources are dependencies of their own.
    fn is_written_by_python_installer(&self, path: &Path) -> bool {
        let has_extension = |path: &Path, wanted: &str| path.extension().is_some_and(|extension| extension == wanted);
        let folder = path.parent().unwrap_or(path);
        let name = path.file_name().unwrap_or_default().to_string_lossy();

        let settings = Dependency::Contents(Text::of(folder.with_file_name(VIRTUALENV)));
        let is_script = folder.ends_with("bin") && self.0.iter().any(|(dependency, _)| *dependency == settings);
        let is_of_package =
            has_extension(path, "pth") || has_extension(folder, "dist-info") || name.starts_with("__editable__");
        has_extension(path, "pyc") || name == python_caches::CACHE || name == VIRTUALENV || is_script || is_of_package
    }

    /// The first dependency that shows that these runs did not all test the same application.
    pub fn first_conflict<'a>(&'a self) -> Option<&'a Dependency> {
        let mut versions = BTreeMap::new();
        let differs = |(dependency, version): &&'a (Dependency, String)| {
            let is_status = matches!(dependency, Dependency::Status(_));
            let compared = if is_status { kind_and_target(version) } else { (0, version.as_str()) };
            *versions.entry(dependency).or_insert(compared) != compared && self.is_shared(dependency)
        };
        self.0.iter().filter(|(_, version)| version != UNKNOWN).find(differs).map(|(dependency, _)| dependency)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The dependencies of a run that opens `app`, looks for `optional` and lists `plugins`.
    fn of_run(folder: &Path) -> Dependencies {
        let machine = Machine::default();
        machine.content(&folder.join("app")).unwrap();
        machine.status(&folder.join("optional")).unwrap_err();
        machine.names(&folder.join("plugins")).unwrap();

        let mut dependencies = Dependencies::default();
        dependencies.add_files(&machine, folder);
        dependencies
    }

    fn checkout(program: &str) -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("app"), program).unwrap();
        std::fs::create_dir(folder.path().join("plugins")).unwrap();
        folder
    }

    #[test]
    fn a_changed_a_new_and_a_listed_file_each_make_results_stale() {
        for (file, change) in [("app", "app"), ("optional", "optional"), ("plugins/a", "the list of files in plugins")]
        {
            let folder = checkout("keep");
            let stored = of_run(folder.path());
            std::fs::write(folder.path().join("unrelated"), "").unwrap();
            assert_eq!(stored.first_change(&Dependencies::default(), folder.path()), None);

            std::fs::write(folder.path().join(file), "drop").unwrap();
            assert_eq!(
                stored.first_change(&Dependencies::default(), folder.path()).unwrap().to_string(),
                format!("{change} has changed")
            );
        }
    }

    fn of_variables(variables: &[(&str, &str)]) -> Dependencies {
        let environment = Vec::from_iter(variables.iter().map(|(name, value)| (name.into(), value.into())));
        let mut given = Dependencies::default();
        given.add_invocation(&environment, &[], Path::new("/"));
        given
    }

    #[test]
    fn a_new_variable_makes_results_stale_unless_a_scheduler_has_set_it() {
        for (name, is_stale) in [("MODE", true), ("SLURM_RESTART_COUNT", false)] {
            assert_eq!(
                of_variables(&[]).first_change(&of_variables(&[(name, "1")]), Path::new("/")).is_some(),
                is_stale
            );
        }
    }

    #[test]
    fn a_changed_secret_of_the_same_length_is_a_change_and_a_conflict() {
        let mut all = of_variables(&[("PARTITION_KEY", "user")]);
        let other = of_variables(&[("PARTITION_KEY", "cart")]);
        assert_eq!(all.first_change(&other, Path::new("/")), Some(Change::Certain(Dependency::Invocation)));
        all.absorb(&other, 10);
        assert_eq!(all.first_conflict(), Some(&Dependency::Invocation));

        let mut all = of_run(checkout("password=MADEUP12\nmode=keep").path());
        all.absorb(&of_run(checkout("password=MADEUP12\nmode=keep").path()), 10);
        assert_eq!(all.first_conflict(), None);
        all.absorb(&of_run(checkout("password=MADEUP12\nmode=lose").path()), 10);
        assert_eq!(all.first_conflict().unwrap().to_string(), "app");
    }

    fn conflict(first: &Dependencies, second: &Dependencies) -> Option<String> {
        let mut all = first.clone();
        all.absorb(second, 10);
        all.first_conflict().map(ToString::to_string)
    }

    #[test]
    fn files_with_equal_sizes_and_equal_short_hashes_conflict() {
        let mut known = BTreeMap::new();
        let mut programs = (0..).map(|number| format!("mode={number:06}"));
        let short = |program: &str| hash_of_bytes(program.as_bytes())[..crate::machine::record::SHORT_HASH].to_owned();
        let pair = programs.find_map(|program| Some([known.insert(short(&program), program.clone())?, program]));

        let [first, second] = pair.unwrap().map(|program| of_run(checkout(&program).path()));
        assert_eq!(conflict(&first, &second).unwrap(), "app");
    }

    #[test]
    fn a_new_name_in_a_listed_folder_is_a_conflict_unless_it_holds_the_results_of_a_shard() {
        let with = |files: &[&str]| {
            let folder = checkout("keep");
            for file in files.iter().map(|file| folder.path().join("plugins").join(file)) {
                std::fs::create_dir_all(file.parent().unwrap()).unwrap();
                std::fs::write(file, "").unwrap();
            }
            conflict(&of_run(checkout("keep").path()), &of_run(folder.path()))
        };
        assert_eq!(with(&["out/shard-0-of-2.jsonl", "out/page.html", "target/trial/shard-1-of-2.jsonl"]), None);
        for files in [&["skip.py"][..], &["skip/rules.py"], &["skip/rules.py", "skip/out/shard-0-of-2.jsonl"]] {
            assert_eq!(with(files).unwrap(), "the list of files in plugins");
        }
    }

    #[test]
    fn a_file_that_has_changed_during_a_run_is_not_known_to_equal_anything() {
        let folder = checkout("keep");
        let machine = Machine::default();
        machine.content(&folder.path().join("app")).unwrap();
        std::fs::write(folder.path().join("app"), "another size").unwrap();
        let mut stored = Dependencies::default();
        stored.add_files(&machine, folder.path());

        let app = Dependency::Contents(Text::of("app"));
        assert_eq!(stored.first_unknown(), Some(&app));
        assert_eq!(stored.first_change(&Dependencies::default(), folder.path()), Some(Change::Possible(app)));
        assert_eq!(of_run(folder.path()).first_unknown(), None);
    }

    #[test]
    fn a_file_or_a_link_outside_the_checkout_is_compared_too() {
        let with =
            |path: &str, version: &str| Dependencies([(Dependency::Status(Text::of(path)), version.to_owned())].into());
        let differs = |path, first, second| conflict(&with(path, first), &with(path, second)).is_some();
        assert!(differs("/etc/shop.conf", "100644 7", "missing"));
        assert!(differs("/usr/bin/python3", "120777 python3.14", "120777 python3.15"));
        assert!(!differs("/etc/machine-id", "100644 33", "missing"));
    }

    #[test]
    fn a_file_that_only_one_checkout_has_is_a_conflict() {
        let other = checkout("keep");
        std::fs::write(other.path().join("optional"), "").unwrap();
        let machine = Machine::default();
        machine.status(&other.path().join("optional")).unwrap();

        let mut all = of_run(checkout("keep").path());
        all.add_files(&machine, other.path());
        assert_eq!(all.first_conflict().unwrap().to_string(), "optional");
    }

    #[test]
    fn each_checkout_can_have_its_own_virtualenv_with_the_same_libraries() {
        let conflict = |file: &str| {
            let mut all = Dependencies::default();
            all.add(Dependency::Contents(Text::of(".venv/pyvenv.cfg")), "a".to_owned());
            for version in ["a", "b"] {
                all.add(Dependency::Contents(Text::of(file)), version.to_owned());
            }
            all.first_conflict().is_some()
        };
        let files = [".venv/pyvenv.cfg", ".venv/bin/gunicorn", ".venv/lib/site-packages/kafka.py", "bin/app"];
        assert_eq!(files.map(conflict), [false, false, true, true]);
        assert_eq!(["/etc/hosts", "/usr/lib/librdkafka.so.1"].map(conflict), [false, true]);
    }

    #[test]
    fn two_checkouts_conflict_only_if_a_file_differs() {
        for (program, conflict) in [("keep", None), ("drop", Some(Dependency::Contents(Text::of("app"))))] {
            let mut all = of_run(checkout("keep").path());
            all.absorb(&of_run(checkout(program).path()), 10);
            assert_eq!(all.first_conflict(), conflict.as_ref());
        }
    }
}
