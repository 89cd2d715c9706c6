//! Everything outside a scenario that the runs of an application have depended on, each with its version.
//!
//! Stored results describe an application only as long as these versions are current. Shards are published, so a version never identifies
//! a secret: a file has the hash of [`Machine::published_files`], and the time of its last change covers what that short hash can miss.

use super::{Machine, Text, WITHHELD, origin, variables};
use serde::{Deserialize, Serialize};
use sim_guest::{FileStatus, RealFiles};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fmt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// A job scheduler gives each attempt of a job other values of these variables.
const OF_SCHEDULERS: &str = "SLURM_* SLURMD_* SBATCH_* SRUN_* HQ_* JOB_COMPLETION_INDEX KUBERNETES_* CI_* GITLAB_* BUILDKITE* GITHUB_* \
    RUNNER_* ACTIONS_* HOSTNAME TMPDIR";
/// The machines of one campaign can have different versions of the operating system's files.
const OF_SYSTEM: &str = "/bin /sbin /lib /lib32 /lib64 /etc /run /sys /usr/bin /usr/sbin /usr/lib /usr/lib32 /usr/lib64 /usr/libexec /usr/share";
/// The file in the root of a virtualenv.
const VIRTUALENV: &str = "pyvenv.cfg";
/// The version of something that could not be recorded. Nothing has this version now.
const UNKNOWN: &str = "unknown";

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
    /// The names in a folder.
    Names(Text),
    Variable(Text),
    /// What a run has read before it crashed, or beyond the limit of its record.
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
            Dependency::Unrecorded => f.write_str("a file that an earlier run could not record"),
        }
    }
}

/// A dependency has several versions if it has changed between two runs.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Dependencies(BTreeSet<(Dependency, String)>);

fn is_of_scheduler(name: &OsStr) -> bool {
    let name = name.to_string_lossy();
    OF_SCHEDULERS.split(' ').any(|known| known.strip_suffix('*').map_or(name == known, |start| name.starts_with(start)))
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
        dependencies.add(Dependency::Input, super::local::hash_of_bytes(input));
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

    pub fn add_variables(&mut self, environment: &[(OsString, OsString)]) {
        for (name, value) in environment.iter().filter(|(name, _)| !is_of_scheduler(name)) {
            let version = format!("{} {}", variables::hash_without_passwords(name, value), value.len());
            self.add(Dependency::Variable(Text::of(name)), version);
        }
    }

    /// Adds each answer that `machine` has given about a real file. The identity of a campaign already covers the mounted files.
    pub fn add_files(&mut self, machine: &Machine, working_folder: &Path) {
        let files = machine.published_files();
        if files.is_cut {
            self.add_unrecorded();
        }
        let mut add = |dependency: fn(Text) -> Dependency, path: &Text, version: String| {
            if !machine.is_mount(path.path()) {
                let relative = path.path().strip_prefix(working_folder).unwrap_or(path.path());
                self.add(dependency(Text::of(if relative == "" { Path::new(".") } else { relative })), version);
            }
        };

        for path in files.statuses.keys() {
            let version = match files.status(path.path()) {
                Some(Ok(status)) if status.kind() == FileStatus::FILE => format!("{:o} {}", status.mode, status.size),
                Some(Ok(status)) => format!("{:o} {}", status.mode, status.target.display()),
                _ => "missing".to_owned(),
            };
            add(Dependency::Status, path, version);
        }
        for path in files.folders.keys() {
            add(Dependency::Names, path, files.hash(path.path()).unwrap_or_default());
        }
        for (path, hash) in &files.contents {
            let (Ok(hash), Some(Ok(status))) = (hash, files.status(path.path())) else { continue };
            add(Dependency::Contents, path, format!("{} {}", hash.as_deref().unwrap_or(UNKNOWN), status.size));
            if !origin::is_installed(path.path()) {
                // Reproducible builds fix the time of modification. Without a hash, only the time of the inode then shows a change.
                let inode = if hash.as_deref() == Some(WITHHELD) { path.path().metadata().ok() } else { None };
                let changed = inode.map(|inode| format!(" {}.{}", inode.ctime(), inode.ctime_nsec()));
                add(Dependency::Modified, path, format!("{}{}", status.modified, changed.unwrap_or_default()));
            }
        }
    }

    /// Adds `other`, and returns the new part of it in pieces of at most `size` entries.
    pub fn absorb(&mut self, other: &Dependencies, size: usize) -> Vec<Dependencies> {
        let new: Vec<_> = other.0.difference(&self.0).cloned().collect();
        self.0.extend(new.iter().cloned());
        new.chunks(size).map(|piece| Dependencies(piece.iter().cloned().collect())).collect()
    }

    /// The first dependency that has another version now. `given` has the present versions of all that is not a file.
    pub fn first_change(&self, given: &Dependencies, working_folder: &Path) -> Option<Dependency> {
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

        let mut changed = self.0.difference(&now.0).chain(given.0.difference(&self.0));
        changed.next().map(|(dependency, _)| dependency.clone())
    }

    /// Whether all machines of one campaign must have the same version of a dependency.
    fn is_shared(&self, dependency: &Dependency) -> bool {
        let Dependency::Contents(path) = dependency else { return *dependency == Dependency::Input };
        let path = path.path();
        !self.is_written_by_python_installer(path) && !OF_SYSTEM.split(' ').any(|root| path.starts_with(root))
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
        has_extension(path, "pyc") || name == VIRTUALENV || is_script || is_of_package
    }

    /// The first dependency that shows that these runs did not all test the same application.
    pub fn first_conflict(&self) -> Option<&Dependency> {
        let mut versions = BTreeMap::new();
        let mut shared = self.0.iter().filter(|(dependency, _)| self.is_shared(dependency));
        shared
            .find(|(dependency, version)| versions.insert(dependency, version).is_some())
            .map(|(dependency, _)| dependency)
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
            assert_eq!(stored.first_change(&Dependencies::default(), folder.path()).unwrap().to_string(), change);
        }
    }

    #[test]
    fn a_new_variable_makes_results_stale_unless_a_scheduler_has_set_it() {
        for (name, is_stale) in [("MODE", true), ("SLURM_RESTART_COUNT", false)] {
            let mut given = Dependencies::default();
            given.add_variables(&[(name.into(), "1".into())]);
            assert_eq!(Dependencies::default().first_change(&given, Path::new("/")).is_some(), is_stale);
        }
    }

    #[test]
    fn a_secret_does_not_hide_a_change_beside_it() {
        let with_url = |url: &str| {
            let mut given = Dependencies::default();
            given.add_variables(&[("DB_URL".into(), url.into())]);
            given
        };
        assert_ne!(with_url("pg://u:sekrit@good/x"), with_url("pg://u:sekrit@bad1/x"));
        assert_eq!(with_url("pg://u:sekrit@good/x"), with_url("pg://u:others@good/x"), "no hash covers the password");

        // The file keeps its size and its time of modification. The clock of inodes is coarse, so the write repeats until it has advanced.
        let folder = checkout("");
        let file = folder.path().join("app");
        let write = |text: &str| {
            std::fs::write(&file, text).unwrap();
            std::fs::File::open(&file).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
            file.metadata().map(|inode| (inode.ctime(), inode.ctime_nsec())).unwrap()
        };
        let first = write("password=MADEUP12\nmode=keep");
        let stored = of_run(folder.path());
        while write("password=MADEUP12\nmode=lose") == first {}
        assert_eq!(stored.first_change(&Dependencies::default(), folder.path()).unwrap().to_string(), "app");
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
