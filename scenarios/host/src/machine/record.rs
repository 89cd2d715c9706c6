//! The file in which a run keeps what its guests saw of the machine. It has hashes of files, but not their contents.

use super::{Cpu, Text};
use scenarios_program::secrets;
use serde::{Deserialize, Serialize};
use sim_guest::FileStatus;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::{Component, Path};

/// The name of the [`Record`] in the folder of a run.
pub const MACHINE: &str = "machine.json";
const VERSION: u32 = 1;
/// More than Linux lets a program start with.
const MAX_VARIABLE_BYTES: usize = 6 << 20;

/// Stands in place of the hash of a secret, against which a reader could test guesses.
pub const WITHHELD: &str = "withheld";
/// Patterns miss some secrets. So a file that is not installed keeps only this many digits, which many guesses share.
pub(crate) const SHORT_HASH: usize = 4;

/// The error is Linux's number.
pub(crate) type Answer<T> = Result<T, u8>;

pub(crate) const NOT_FOUND: u8 = 2;
pub(crate) const IO_ERROR: u8 = 5;

pub(crate) fn error(number: u8) -> io::Error {
    io::Error::from_raw_os_error(number.into())
}

pub(crate) fn number_of(error: &io::Error) -> u8 {
    error.raw_os_error().and_then(|number| number.try_into().ok()).unwrap_or(IO_ERROR)
}

/// See [`FileStatus`].
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Status {
    mode: u32,
    size: u64,
    modified: i64,
    target: Text,
}

impl From<FileStatus> for Status {
    fn from(FileStatus { mode, size, modified, target }: FileStatus) -> Self {
        Status { mode, size, modified, target: Text(target.into()) }
    }
}

/// Each answer that guests have got about a real file, by its path in their world.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Files {
    pub(crate) statuses: BTreeMap<Text, Answer<Status>>,
    pub(crate) folders: BTreeMap<Text, Answer<BTreeMap<Text, u32>>>,
    /// The hash of each file that was opened. `None` if it has changed since.
    pub(crate) contents: BTreeMap<Text, Answer<Option<String>>>,
    /// There were too many to keep all.
    pub is_cut: bool,
}

impl Files {
    pub(crate) fn status(&self, path: &Path) -> Option<io::Result<FileStatus>> {
        let shown =
            |Status { mode, size, modified, target }| FileStatus { mode, size, modified, target: target.0.into() };
        Some(self.statuses.get(path.as_os_str())?.clone().map(shown).map_err(error))
    }

    pub(crate) fn names(&self, path: &Path) -> Option<io::Result<Vec<(OsString, u32)>>> {
        let names = self.folders.get(path.as_os_str())?.clone().map_err(error);
        Some(names.map(|names| names.into_iter().map(|(name, kind)| (name.0, kind)).collect()))
    }

    /// Fails if the file could not be opened.
    pub(crate) fn check_readable(&self, path: &Path) -> io::Result<()> {
        if let Some(Err(number)) = self.contents.get(path.as_os_str()) { Err(error(*number)) } else { Ok(()) }
    }

    /// Whether a file with this size and this whole hash is the recorded one, as far as the record shows.
    pub(crate) fn matches(&self, path: &Path, size: u64, hash: &str) -> bool {
        let has_size = matches!(self.status(path), Some(Ok(status)) if status.size == size);
        self.hash(path).is_some_and(|kept| kept == hash || has_size && (kept == WITHHELD || kept == hash[..SHORT_HASH]))
    }

    pub fn withhold(&mut self, path: &Path) {
        self.contents.insert(Text::of(path), Ok(Some(WITHHELD.to_owned())));
    }

    /// The files that were opened.
    pub fn read(&self) -> impl Iterator<Item = &Path> {
        self.contents.iter().filter(|(_, hash)| hash.is_ok()).map(|(path, _)| path.path())
    }

    /// Of a file that was opened, or of the names in a folder that was listed.
    pub fn hash(&self, path: &Path) -> Option<String> {
        let Some(Ok(names)) = self.folders.get(path.as_os_str()) else {
            return self.contents.get(path.as_os_str())?.clone().ok()?;
        };
        let hashes = names.keys().map(|name| xxhash_rust::xxh3::xxh3_64(name.0.as_encoded_bytes()));
        Some(format!("{:016x}", hashes.fold(0, u64::wrapping_add)))
    }
}

/// Something that each user has at another path.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Place {
    SystemFile,
    SystemFolder,
    WorkingFolder,
    Home,
}

pub type Variables = BTreeMap<Text, Variable>;

#[derive(Clone, Serialize, Deserialize)]
pub struct Variable {
    pub(crate) hash: String,
    pub(crate) length: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<Text>,
}

fn validate(variables: &Variables) -> Result<(), &'static str> {
    if variables.iter().map(|(name, one)| name.0.len() + one.length as usize).sum::<usize>() > MAX_VARIABLE_BYTES {
        return Err("its variables are larger than a program's can be");
    }
    let is_invalid = |name: &Text| name.0.as_encoded_bytes().iter().skip(1).any(|byte| *byte == b'=');
    if variables.keys().any(is_invalid) { Err("the name of a variable has `=`") } else { Ok(()) }
}

/// Whether a path means the same to a guest and to `trial`.
pub(crate) fn is_ordinary(path: &Path) -> bool {
    is_plain(path) && !path.starts_with("/proc") && !path.starts_with("/dev")
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Record {
    version: u32,
    pub cpu: Cpu,
    pub places: BTreeMap<Place, Text>,
    pub variables: Variables,
    /// The installation of Apache Kafka, or null. Only a bundle runs it.
    pub kafka: serde_json::Value,
    /// See [`super::Machine::mount`].
    pub(crate) mounts: BTreeMap<Text, Text>,
    pub files: Files,
}

/// Whether a path is absolute, and has no `..`.
pub(crate) fn is_plain(path: &Path) -> bool {
    path.is_absolute() && path.components().all(|part| part != Component::ParentDir)
}

impl Record {
    pub(crate) fn new(files: Files, mounts: BTreeMap<Text, Text>) -> Self {
        let (places, variables, kafka) = Default::default();
        Record { version: VERSION, cpu: Cpu::local(), places, variables, kafka, mounts, files }
    }

    /// The file, with references in the place of secrets. Only `pack --with-variable` stores a variable's secret.
    ///
    /// # Errors
    /// A secret is a part of the file's syntax.
    pub fn encode(&self) -> io::Result<Vec<u8>> {
        let without_variables = serde_json::to_vec(&Record { variables: Variables::new(), ..self.clone() })?;
        let filtered: Record = serde_json::from_slice(&secrets::known().to_references(without_variables))?;
        Ok(serde_json::to_vec(&Record { variables: self.variables.clone(), ..filtered })?)
    }

    /// # Errors
    /// Why the text is not such a file.
    pub fn decode(text: &str) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct Head {
            version: u32,
        }
        let Head { version } = serde_json::from_str(text).map_err(|error| error.to_string())?;
        if version != VERSION {
            return Err(format!("it has version {version}, but this build reads version {VERSION}"));
        }

        let bytes = secrets::known().restore(text.as_bytes());
        let record: Record = serde_json::from_slice(&bytes).map_err(|error| error.to_string())?;
        validate(&record.variables)?;
        let mut paths = record.places.values().chain(record.files.contents.keys());
        match paths.find(|path| !is_plain(path.path())) {
            Some(path) => Err(format!("the path {path} is not absolute, or has `..`")),
            None => Ok(record),
        }
    }
}
