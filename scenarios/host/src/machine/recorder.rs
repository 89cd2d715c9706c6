//! Answers the questions of guests about real files, and records the answers.

use super::bundle::Bundle;
use super::local::{Local, MAX_HASHED_BYTES, bytes_of, hash_of, lock};
use super::record::{SHORT_HASH, WITHHELD, number_of};
use super::{Files, Record, Restored, Text, python_caches};
use scenarios_program::secrets;
use sim_guest::{FileStatus, Inspector, RealFiles};
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};

/// The most names that a run records, with those in listings.
const MAX_NAMES: usize = 500_000;
/// Only the name of a larger file can show that it has a secret.
const MAX_GUESSED_BYTES: u64 = 64 << 10;

/// Returns the inspector for one start on the host of this name.
pub type Inspectors = Arc<dyn Fn(&str) -> Option<Box<dyn Inspector>> + Send + Sync>;

#[derive(Clone, Default)]
struct Seen {
    files: Files,
    names: usize,
}

impl Seen {
    fn has_room(&mut self, names: usize) -> bool {
        self.names += names;
        self.files.is_cut |= self.names > MAX_NAMES;
        !self.files.is_cut
    }
}

#[derive(Clone, Default)]
enum Source {
    #[default]
    Local,
    Restored(Arc<Restored>),
    Bundle(Arc<Bundle>),
}

/// The machine around the guests of a run. The default is this one. Clones record together.
///
/// A question gets the same answer each time, so that one record is true for the whole run.
#[derive(Clone, Default)]
pub struct Machine {
    local: Arc<Local>,
    source: Source,
    seen: Arc<Mutex<Seen>>,
    pub inspectors: Option<Inspectors>,
}

impl From<Arc<Restored>> for Machine {
    fn from(restored: Arc<Restored>) -> Self {
        Machine { local: restored.local.clone(), source: Source::Restored(restored), ..Machine::default() }
    }
}

impl From<Arc<Bundle>> for Machine {
    fn from(bundle: Arc<Bundle>) -> Self {
        Machine { source: Source::Bundle(bundle), ..Machine::default() }
    }
}

impl Machine {
    fn source(&self) -> &dyn RealFiles {
        match &self.source {
            Source::Local => &*self.local,
            Source::Restored(restored) => &**restored,
            Source::Bundle(bundle) => &**bundle,
        }
    }

    /// Whether it has no file of this machine, so that nothing needs to be fetched, built or cached.
    pub fn is_bundle(&self) -> bool {
        matches!(self.source, Source::Bundle(_))
    }

    /// A copy that records on its own from here on.
    #[must_use]
    pub fn fork(&self) -> Self {
        Machine { seen: Arc::new(Mutex::new(lock(&self.seen).clone())), ..self.clone() }
    }

    /// Shows a file or folder under another path, with a fixed time. Runs then do not depend on where a user's cache is.
    pub fn mount(&self, shown: &str, real: &Path) {
        lock(&self.local.mounts).insert(Text::of(shown), Text::of(real));
    }

    /// Whether a path is mounted, or leads to a mounted one.
    pub(crate) fn is_mount(&self, path: &Path) -> bool {
        lock(&self.local.mounts).keys().any(|root| root.path().starts_with(path) || path.starts_with(root.path()))
    }

    pub fn inspector(&self, host: &str) -> Option<Box<dyn Inspector>> {
        self.inspectors.as_ref().and_then(|inspector| inspector(host))
    }

    /// Adds what an earlier world has read, whose result this run uses.
    pub fn include(&self, earlier: &Files) {
        let (Files { statuses, folders, contents, is_cut }, own) = (earlier.clone(), &mut lock(&self.seen).files);
        own.statuses.extend(statuses);
        own.folders.extend(folders);
        own.contents.extend(contents);
        own.is_cut |= is_cut;
    }

    /// Whether the same questions would get the same answers now.
    pub fn still_has(&self, earlier: &Files) -> bool {
        let again = Machine { seen: Arc::default(), ..self.clone() };
        earlier.statuses.keys().for_each(|path| drop(again.status(path.path())));
        earlier.folders.keys().for_each(|path| drop(again.names(path.path())));
        earlier.contents.keys().for_each(|path| drop(again.content(path.path())));
        again.files() == *earlier
    }

    /// What was recorded so far. Files are hashed only now, because most runs of a campaign are not stored.
    pub fn files(&self) -> Files {
        let files = &mut lock(&self.seen).files;

        // Python does not open a source that has a valid cache. With its time restored, a change of it would go unnoticed.
        for source in Vec::from_iter(files.read().filter_map(python_caches::source_of)) {
            if matches!(files.status(&source), Some(Ok(status)) if status.kind() == FileStatus::FILE) {
                files.contents.entry(Text(source.into())).or_insert(Ok(None));
            }
        }

        for (path, hash) in files.contents.iter_mut().filter(|(_, hash)| **hash == Ok(None)) {
            let now = self.source().status(path.path()).ok().map(|status| Ok(status.into()));
            *hash = Ok(match &self.source {
                Source::Bundle(bundle) => bundle.record.files.hash(path.path()),
                _ if files.statuses.get(path) != now.as_ref() => None,
                _ => self.source().content(path.path()).and_then(|file| hash_of(&file)).ok(),
            });
        }
        files.clone()
    }

    fn may_have_secret(&self, path: &Path) -> bool {
        let is_own = || self.local.mounted(path).is_none() && !super::origin::is_installed(path);
        !self.is_bundle() && (secrets::known().has_file(path) || is_own())
    }

    /// The same for a file that others may read. No hash in it identifies a secret.
    pub fn published_files(&self) -> Files {
        let mut files = self.files();
        for (path, hash) in &mut files.contents {
            let Ok(Some(hash)) = hash else { continue };
            let path = path.path();
            if !self.may_have_secret(path) {
                continue;
            }

            let bytes = self.source().content(path).ok().and_then(|file| bytes_of(&file, MAX_GUESSED_BYTES));
            match super::secrets::suspicion(path, &bytes.unwrap_or_default()) {
                Some(_) => WITHHELD.clone_into(hash),
                None => hash.truncate(SHORT_HASH),
            }
        }
        files
    }

    /// It has no places and no variables yet.
    pub fn record(&self) -> Record {
        let mut files = self.published_files();

        // `pack` may not know the secrets of this process, so large and binary files are searched here too.
        if secrets::known().has_distinctive() {
            let bytes = |path: &Path| bytes_of(&*self.source().content(path).ok()?, MAX_HASHED_BYTES);
            let has_secret = |path: &&Path| {
                self.may_have_secret(path) && bytes(path).is_some_and(|bytes| secrets::known().are_in(&bytes))
            };
            for path in Vec::from_iter(files.read().filter(has_secret).map(Path::to_owned)) {
                files.withhold(&path);
            }
        }
        Record::new(files, lock(&self.local.mounts).clone())
    }
}

impl RealFiles for Machine {
    fn status(&self, path: &Path) -> io::Result<FileStatus> {
        let mut seen = lock(&self.seen);
        if let Some(known) = seen.files.status(path) {
            return known;
        }
        let status = self.source().status(path);
        if seen.has_room(1) {
            seen.files.statuses.insert(Text::of(path), status.as_ref().cloned().map(Into::into).map_err(number_of));
        }
        status
    }

    fn names(&self, path: &Path) -> io::Result<Vec<(OsString, u32)>> {
        let mut seen = lock(&self.seen);
        if let Some(known) = seen.files.names(path) {
            return known;
        }
        let names = self.source().names(path);
        if seen.has_room(names.as_ref().map_or(0, Vec::len)) {
            let kept = names.as_ref().map(|names| names.iter().map(|(name, kind)| (Text::of(name), *kind)).collect());
            seen.files.folders.insert(Text::of(path), kept.map_err(number_of));
        }
        names
    }

    fn content(&self, path: &Path) -> io::Result<Arc<File>> {
        let file = self.status(path).and_then(|_| self.source().content(path));
        let mut seen = lock(&self.seen);
        if !seen.files.is_cut {
            seen.files.contents.insert(Text::of(path), file.as_ref().map(|_| None).map_err(number_of));
        }
        file
    }
}
