//! The volumes that the guests of one world share.

use crate::disk::{WrittenFile, files_after};
use crate::mounts::{Mount, Storage};
use crate::paths::bytes;
use crate::protocol::{Change, MAX_FILE_BYTES, SharedChange};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Waker};

/// A guest keeps the shared files that none of its mounts shows below this name, because a move can bring them into
/// view. No program can look up this name.
const HIDDEN: &[u8] = b"/proc/\0/";
/// What a change costs besides its data.
const BYTES_PER_CHANGE: u64 = 64;

/// The changes of all mounts with [`Storage::Shared`]. They survive every fault of a host. Clones are the same volumes.
#[derive(Clone, Default)]
pub struct SharedVolumes(Arc<Mutex<Log>>);

#[derive(Default)]
struct Log {
    /// Each change with the number of its guest. A path in a change begins with the source of its mount.
    changes: Vec<(usize, SharedChange)>,
    bytes: u64,
    guests: Vec<Reader>,
}

/// One start of a guest.
struct Reader {
    host: String,
    /// The number of changes that the guest has.
    position: usize,
    waker: Option<Waker>,
}

/// How one start of a guest sees the volumes.
#[derive(Clone)]
pub(crate) struct View {
    volumes: SharedVolumes,
    guest: usize,
    /// The source and the path of each shared mount.
    mounts: Vec<(Vec<u8>, Vec<u8>)>,
    /// Only the files of a container have owners.
    has_owners: bool,
}

/// Moves a path from below the folder `from` to below the folder `to`.
fn moved(path: &[u8], from: &[u8], to: &[u8]) -> Option<Vec<u8>> {
    let rest = path.strip_prefix(from)?;
    matches!(rest, [] | [b'/', ..]).then(|| [to, rest].concat())
}

impl SharedVolumes {
    /// Whether any guest has changed a shared volume.
    #[must_use]
    pub fn have_changes(&self) -> bool {
        self.log().changes.iter().any(|(_, change)| !matches!(change, SharedChange::Locks { .. }))
    }

    /// What guests have written. Each path begins with the source of its mount.
    #[must_use]
    pub fn written_files(&self) -> Vec<WrittenFile> {
        let mut names = Vec::new();
        let mut contents = BTreeMap::<u32, Vec<u8>>::new();
        for (_, change) in &self.log().changes {
            match change {
                SharedChange::Name { change } => names.push(change.clone()),
                SharedChange::Size { inode, size } => contents.entry(*inode).or_default().resize(*size as usize, 0),
                SharedChange::Write { inode, position, data } => {
                    let content = contents.entry(*inode).or_default();
                    let end = *position as usize + data.len();
                    content.resize(content.len().max(end), 0);
                    content[*position as usize..end].copy_from_slice(data);
                }
                SharedChange::Times { .. } | SharedChange::Event { .. } | SharedChange::Locks { .. } => {}
            }
        }
        files_after(names.into_iter(), &|inode| Some(contents.get(&inode)?.clone().into()))
    }

    /// `None` if none of the mounts is shared.
    pub(crate) fn join(self, host: &str, mounts: &[Mount], has_owners: bool) -> Option<View> {
        let places = |mount: &Mount| match &mount.storage {
            Storage::Shared { source } => Some((bytes(source), bytes(&mount.path))),
            Storage::Disk | Storage::Memory => None,
        };
        let mounts: Vec<_> = mounts.iter().filter_map(places).collect();
        if mounts.is_empty() {
            return None;
        }
        let guest = self.log().guests.len();
        self.log().guests.push(Reader { host: host.to_owned(), position: 0, waker: None });
        Some(View { volumes: self, guest, mounts, has_owners })
    }

    fn log(&self) -> MutexGuard<'_, Log> {
        self.0.lock().expect("a world has one thread")
    }
}

impl View {
    /// Adds a change of this guest, which has all earlier changes.
    pub(crate) fn publish(&self, mut change: SharedChange) {
        let mut size = BYTES_PER_CHANGE;
        match &mut change {
            SharedChange::Name { change: Change::Move { from, to } } => {
                self.to_source(from);
                self.to_source(to);
            }
            SharedChange::Name {
                change: Change::Link { path, .. } | Change::Unlink { path } | Change::Folder { path, .. },
            }
            | SharedChange::Event { path, .. } => self.to_source(path),
            SharedChange::Write { data, .. } => size += data.len() as u64,
            SharedChange::Locks { guest, .. } => *guest = self.guest as u32,
            SharedChange::Name { .. } | SharedChange::Size { .. } | SharedChange::Times { .. } => {}
        }

        let log = &mut *self.volumes.log();
        log.changes.push((self.guest, change));
        log.bytes += size;
        log.guests[self.guest].position = log.changes.len();
        let others = log.guests.iter_mut().enumerate().filter(|(number, _)| *number != self.guest);
        others.filter_map(|(_, reader)| reader.waker.take()).for_each(Waker::wake);
    }

    /// Releases the locks of a guest that has ended.
    pub(crate) fn leave(&self) {
        self.publish(SharedChange::Locks { guest: 0, locks: Vec::new() });
    }

    pub(crate) fn is_full(&self) -> bool {
        self.volumes.log().bytes > MAX_FILE_BYTES
    }

    pub(crate) fn has_news(&self) -> bool {
        let log = self.volumes.log();
        log.guests[self.guest].position < log.changes.len()
    }

    pub(crate) fn wake_on_news(&self, cx: &Context<'_>) {
        self.volumes.log().guests[self.guest].waker = Some(cx.waker().clone());
    }

    /// The changes that the guest lacks, with its own paths. Each comes with whether this host has made it.
    pub(crate) fn catch_up(&self) -> Vec<(SharedChange, bool)> {
        let log = &mut *self.volumes.log();
        let position = std::mem::replace(&mut log.guests[self.guest].position, log.changes.len());
        let mut news = Vec::new();
        for (author, change) in &log.changes[position..] {
            let is_of_this_host = log.guests[*author].host == log.guests[self.guest].host;
            news.extend(self.translated(change).into_iter().map(|change| (change, is_of_this_host)));
        }
        news
    }

    fn to_source(&self, path: &mut Vec<u8>) {
        if let Some(in_source) = self.mounts.iter().rev().find_map(|(source, own)| moved(path, own, source)) {
            *path = in_source;
        }
    }

    /// The paths under which the guest sees a shared name.
    fn paths(&self, in_source: &[u8]) -> Vec<Vec<u8>> {
        let paths: Vec<_> = self.mounts.iter().filter_map(|(source, own)| moved(in_source, source, own)).collect();
        if paths.is_empty() { vec![[HIDDEN, in_source].concat()] } else { paths }
    }

    fn translated(&self, change: &SharedChange) -> Vec<SharedChange> {
        let at_each = |path: &[u8], build: &dyn Fn(Vec<u8>) -> Change| {
            self.paths(path).into_iter().map(|path| SharedChange::Name { change: build(path) }).collect()
        };
        match change {
            SharedChange::Name { change: name } => match *name {
                Change::Owner { .. } | Change::Folder { .. } if !self.has_owners => Vec::new(),
                Change::Link { ref path, inode } => at_each(path, &|path| Change::Link { path, inode }),
                Change::Unlink { ref path } => at_each(path, &|path| Change::Unlink { path }),
                Change::Folder { ref path, mode, user, group } => {
                    at_each(path, &|path| Change::Folder { path, mode, user, group })
                }
                Change::Move { ref from, ref to } => {
                    let pairs = self.paths(from).into_iter().zip(self.paths(to));
                    pairs.map(|(from, to)| SharedChange::Name { change: Change::Move { from, to } }).collect()
                }
                _ => vec![change.clone()],
            },
            &SharedChange::Event { ref path, event, cookie } => {
                self.paths(path).into_iter().map(|path| SharedChange::Event { path, event, cookie }).collect()
            }
            _ => vec![change.clone()],
        }
    }
}
