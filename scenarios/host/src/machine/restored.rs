//! Shows the files of this machine as the recorded run saw them.
//!
//! The record decides names, times and what is missing. Each byte and each link comes from this machine, so that the folder of
//! a run cannot choose code.

use super::local::{Local, MAX_HASHED_BYTES, bytes_of, hash_of, hash_of_bytes, in_memory, lock};
use super::record::{IO_ERROR, NOT_FOUND, error};
use super::{Place, Places, Record, Text, python_caches};
use sim_guest::{FileStatus, RealFiles};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

/// A larger file is used only as it is.
const MAX_ADAPTED_BYTES: u64 = 16 << 20;
const LOCAL_TIME: &str = "/etc/localtime";

/// What this machine has in place of a file that the recorded run has read.
#[derive(Clone)]
enum Found {
    Same,
    /// It differs in the paths or times that it contains. These are its bytes with the recorded ones.
    Adapted(Arc<[u8]>),
    Other,
}

/// Paths on this machine.
#[derive(Default)]
pub struct Differences {
    pub changed: Vec<String>,
    pub missing: Vec<String>,
    /// The recorded run took programs from these folders through `PATH`.
    pub not_in_path: BTreeSet<String>,
}

pub struct Restored {
    pub record: Arc<Record>,
    pub places: Places,
    pub(crate) local: Arc<Local>,
    /// The folders that only the recorded `PATH` has. They seem to have no programs.
    unsearched: BTreeSet<PathBuf>,
    /// The folder that the record came in.
    untrusted: Option<PathBuf>,
    found: Mutex<BTreeMap<Text, Found>>,
}

impl Restored {
    fn new(record: Arc<Record>, places: Places) -> Self {
        let (local, unsearched, untrusted, found) = Default::default();
        Restored { record, places, local, unsearched, untrusted, found }
    }

    /// `search_path` is the user's `PATH`.
    pub fn for_replay(record: Arc<Record>, places: Places, folder: &Path, search_path: &OsStr) -> Self {
        let own: Vec<PathBuf> =
            std::env::split_paths(search_path).flat_map(|entry| Path::new(".").join(entry).canonicalize()).collect();
        let start_of = |place| record.places.get(&place).map_or(Path::new("."), Text::path);
        let starts = [Place::WorkingFolder, Place::SystemFolder].map(start_of);
        let recorded = super::variables::harmless_value(&record, "PATH").into_iter().flat_map(std::env::split_paths);
        let recorded = recorded
            .flat_map(|entry| starts.map(|start| start.join(&entry)))
            .flat_map(|entry| places.candidates(&entry));
        let unsearched = recorded.flat_map(|entry| entry.canonicalize()).filter(|entry| !own.contains(entry)).collect();

        let here = std::env::current_dir().unwrap_or_default();
        let untrusted = folder.canonicalize().ok().filter(|folder| !here.starts_with(folder));
        Restored { unsearched, untrusted, ..Restored::new(record, places) }
    }

    /// Nothing runs then, so the mounts can be those of the record.
    pub fn for_packing(record: Arc<Record>, places: Places) -> Self {
        let restored = Restored::new(record, places);
        let mounts = restored
            .record
            .mounts
            .iter()
            .map(|(shown, real)| (shown.clone(), Text::of(restored.place_of(real.path()))));
        let mounts = mounts.collect();
        *lock(&restored.local.mounts) = mounts;
        restored
    }

    fn place_of(&self, path: &Path) -> PathBuf {
        let mut candidates = self.places.candidates(path);
        candidates.swap_remove(candidates.iter().position(|one| self.local.status(one).is_ok()).unwrap_or(0))
    }

    /// Where a path of the guests is on this machine.
    pub fn real_path(&self, path: &Path) -> PathBuf {
        self.local.mounted(path).unwrap_or_else(|| self.place_of(path))
    }

    /// The folder around a place, if its files are not shown.
    fn barred_folder(&self, place: &Path) -> Option<PathBuf> {
        let folder = place.parent()?.canonicalize().ok()?;
        let is_untrusted = self.untrusted.as_ref().is_some_and(|root| folder.starts_with(root));
        (is_untrusted || self.unsearched.contains(&folder)).then_some(folder)
    }

    fn locate(&self, path: &Path) -> io::Result<PathBuf> {
        Some(self.place_of(path)).filter(|place| self.barred_folder(place).is_none()).ok_or_else(|| error(NOT_FOUND))
    }

    fn local_status(&self, path: &Path) -> io::Result<FileStatus> {
        self.local.status(&self.locate(path)?)
    }

    fn local_content(&self, path: &Path) -> io::Result<Arc<File>> {
        self.local.content(&self.locate(path)?)
    }

    /// The time zone of the recorded machine, such as `Etc/UTC`.
    fn zone(&self) -> Option<String> {
        let link = self.record.files.status(LOCAL_TIME.as_ref())?.ok()?;
        let zone = link.target.to_str()?.trim_start_matches("..").strip_prefix("/usr/share/zoneinfo/")?;
        (!zone.contains("..")).then(|| zone.to_owned())
    }

    fn has_link(&self, path: &Path, target: &Path) -> bool {
        let is_same = |own: &Path| {
            own == target || self.places.spellings(&own.to_string_lossy()).iter().any(|text| Path::new(text) == target)
        };
        path == Path::new(LOCAL_TIME) && self.zone().is_some()
            || self.local_status(path).is_ok_and(|own| is_same(&own.target))
    }

    /// Installers write the folder and the time into some files, such as the scripts and the caches of a virtualenv.
    fn adapt(&self, path: &Path) -> Option<Vec<u8>> {
        let own = || bytes_of(&*self.local_content(path).ok()?, MAX_ADAPTED_BYTES);
        if let Some(source) = python_caches::source_of(path) {
            let (now, then) = (self.local_status(&source).ok()?, self.status(&source).ok()?);
            return python_caches::move_cache(
                own()?,
                (&self.place_of(&source), now.modified),
                (&source, then.modified),
            );
        }

        let texts = match path == Path::new("/etc/timezone") {
            true => vec![format!("{}\n", self.zone().as_deref().unwrap_or("Etc/UTC"))],
            false => self.places.spellings(&String::from_utf8(own()?).ok()?),
        };
        texts.into_iter().map(String::into_bytes).find(|bytes| self.matches(path, bytes))
    }

    fn matches(&self, path: &Path, bytes: &[u8]) -> bool {
        self.record.files.matches(path, bytes.len() as u64, &hash_of_bytes(bytes))
    }

    /// `None` unless the recorded run has read this file.
    fn find(&self, path: &Path) -> Option<Found> {
        self.record.files.contents.get(path.as_os_str())?.as_ref().ok()?;
        if let Some(known) = lock(&self.found).get(path.as_os_str()) {
            return Some(known.clone());
        }
        let found = match self.local_content(path).and_then(|file| Ok((file.metadata()?.len(), hash_of(&file)?))) {
            Ok((size, hash)) if self.record.files.matches(path, size, &hash) => Found::Same,
            _ => self.adapt(path).map_or(Found::Other, |bytes| Found::Adapted(bytes.into())),
        };
        Some(lock(&self.found).entry(Text::of(path)).or_insert(found).clone())
    }

    /// The bytes of a file, if they have the recorded hash.
    pub fn exact_bytes(&self, path: &Path) -> Option<Vec<u8>> {
        let bytes = bytes_of(&*self.content(path).ok()?, MAX_HASHED_BYTES)?;
        self.matches(path, &bytes).then_some(bytes)
    }

    /// The files and links of the recorded run that could not be shown as they were.
    pub fn differences(&self) -> Differences {
        let (files, mut all) = (&self.record.files, Differences::default());
        for path in files.statuses.keys().map(Text::path) {
            let is_same = match (files.status(path), self.find(path)) {
                (Some(Ok(link)), _) if link.kind() == FileStatus::LINK => self.has_link(path, &link.target),
                (_, Some(Found::Adapted(bytes))) => self.matches(path, &bytes),
                (_, found) => !matches!(found, Some(Found::Other)),
            };
            if is_same {
                continue;
            }

            let real = self.real_path(path);
            match self.barred_folder(&real).filter(|folder| self.unsearched.contains(folder)) {
                Some(folder) => _ = all.not_in_path.insert(folder.display().to_string()),
                None if self.local_status(path).is_ok() => all.changed.push(real.display().to_string()),
                None => all.missing.push(real.display().to_string()),
            }
        }
        all
    }
}

impl RealFiles for Restored {
    fn status(&self, path: &Path) -> io::Result<FileStatus> {
        let Some(recorded) = self.record.files.status(path).transpose()? else { return self.local_status(path) };
        match self.find(path) {
            _ if recorded.kind() == FileStatus::LINK && !self.has_link(path, &recorded.target) => {
                self.local_status(path)
            }
            Some(Found::Other) => self.local_status(path),
            Some(Found::Adapted(bytes)) => Ok(FileStatus { size: bytes.len() as u64, ..recorded }),
            Some(Found::Same) | None => Ok(recorded),
        }
    }

    fn names(&self, path: &Path) -> io::Result<Vec<(OsString, u32)>> {
        self.record.files.names(path).unwrap_or_else(|| self.local.names(&self.locate(path)?))
    }

    fn content(&self, path: &Path) -> io::Result<Arc<File>> {
        self.record.files.check_readable(path)?;
        if let Some(Found::Adapted(bytes)) = self.find(path) {
            return in_memory(&bytes);
        }

        // A guest reads only as many bytes as the status has shown.
        let file = self.local_content(path)?;
        if file.metadata()?.len() == self.status(path)?.size { Ok(file) } else { Err(error(IO_ERROR)) }
    }
}
