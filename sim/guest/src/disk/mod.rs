//! Keeps a guest's own files on its host's disk, so that the disk decides what a crash or a power loss leaves.

mod changed_names;
mod folders;
mod joining;
mod journal;
mod listing;
mod open_files;

pub use changed_names::ChangedNames;
pub use joining::{DiskContent, GuestDisk, join_guests};
pub(crate) use listing::files_after;
pub use listing::{WrittenFile, written_files};
pub(crate) use open_files::OpenFiles;

use crate::errno;
use crate::protocol::{Change, DiskWork, Setup, ToGuest, Wire};
use broker_env::SharedEnv;
use folders::Folders;
use journal::Journal;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::pin::Pin;
use std::task::Context;

/// From here on, inodes are not on the disk.
const FIRST_VOLATILE: u32 = 1 << 31;

type Work<T> = Pin<Box<dyn Future<Output = T> + Send>>;

fn changes(mut records: &[u8]) -> impl Iterator<Item = Change> {
    std::iter::from_fn(move || Change::take(&mut records))
}

/// How the names are kept.
enum Store {
    Journal(Journal),
    Folders(Folders),
}

/// Does a guest's work on the disk.
pub(crate) struct Files {
    env: SharedEnv,
    store: Store,
    pub(crate) open: OpenFiles,
    /// The syncs that run, and the waits for a disk that hangs.
    pending: Vec<Work<ToGuest>>,
}

impl Files {
    /// Appends what earlier starts have left to `setup`.
    pub(crate) async fn open(env: &SharedEnv, folders: &[PathBuf], setup: &mut Vec<Setup>) -> io::Result<Self> {
        let open = OpenFiles::default();
        let store = match folders {
            [] => Store::Journal(Journal::open(env, &open, setup).await?),
            _ => Store::Folders(Folders::open(env, folders, &open, setup).await?),
        };
        Ok(Files { env: env.clone(), store, open, pending: Vec::new() })
    }

    /// Durably drops all changes outside these folders. Returns the message that tells the guest.
    pub(crate) async fn replace_container(&mut self, volumes: &[PathBuf]) -> io::Result<Setup> {
        let volumes = volumes.iter().map(crate::paths::bytes).collect::<Vec<_>>().join(&0);
        let mut records = Vec::new();
        Change::Replace { root: Vec::new(), volumes }.put(&mut records);
        self.work(DiskWork::Journal { records: records.clone() }, u64::MAX).await?;
        self.start_sync(0).await?;
        // The note has the modes and the times of the old container's files.
        self.env.machine().into_iter().for_each(|machine| drop(machine.swap_note(Default::default())));
        Ok(Setup::Journal { records })
    }

    /// The whole guest waits for this, so it begins no work on a disk that hangs.
    pub(crate) async fn execute(&mut self, work: DiskWork) -> ToGuest {
        let place = match &self.store {
            Store::Journal(_) => Some(journal::FOLDER.as_ref()),
            Store::Folders(store) => store.root_for(&work),
        };
        let free = match place.map(|place| self.env.disk().space(place).now()) {
            Some(Ok(Ok(space))) => space.free,
            Some(Err(hanging)) if !matches!(work, DiskWork::Space { .. }) => {
                self.pending.push(Box::pin(async {
                    let _ = hanging.await;
                    ToGuest::DiskResumed
                }));
                return ToGuest::DiskHangs;
            }
            _ => u64::MAX,
        };
        match self.work(work, free).await {
            Ok(bytes) => ToGuest::Done { errno: 0, bytes },
            Err(error) => ToGuest::Done { errno: errno::of_disk(&error), bytes: 0 },
        }
    }

    async fn work(&mut self, work: DiskWork, free: u64) -> io::Result<u64> {
        if let Store::Journal(store) = &mut self.store {
            store.prepare(&work, free).await?;
        }
        match (work, &mut self.store) {
            (DiskWork::Space { .. }, _) => return Ok(free),
            (DiskWork::Write { inode, position, data }, _) => {
                return self.open.write(inode, position, data.into()).await;
            }
            (DiskWork::Journal { records }, Store::Journal(store)) => store.append(records).await?,
            (DiskWork::Journal { records }, Store::Folders(store)) => {
                for change in changes(&records) {
                    store.change(change).await?;
                }
            }
            (DiskWork::Secure { inode }, _) => self.start_sync(inode).await?,
            (DiskWork::Resize { inode, size }, store) => {
                // Kafka's indexes are mostly holes, which need no space. The next write makes such a file long enough.
                let is_hole =
                    |error: &io::Error| matches!(store, Store::Folders(_)) && error.kind() == ErrorKind::StorageFull;
                if let Some(file) = self.open.to_change(inode) {
                    file.truncate(size).await.or_else(|error| if is_hole(&error) { Ok(()) } else { Err(error) })?;
                }
            }
        }
        Ok(0)
    }

    fn start_sync(&mut self, inode: u32) -> Work<io::Result<()>> {
        match &mut self.store {
            Store::Journal(store) => store.sync(inode),
            Store::Folders(store) => store.sync(inode),
        }
    }

    /// A slow sync holds only its own thread.
    pub(crate) fn sync(&mut self, inode: u32, thread: u32) {
        let sync = self.start_sync(inode);
        self.pending.push(Box::pin(async move {
            ToGuest::Synced { thread, errno: sync.await.err().as_ref().map_or(0, errno::of_disk) }
        }));
    }

    pub(crate) fn discard(&mut self, inode: u32) {
        let had_file = self.open.remove(inode);
        let needs_sync = match &mut self.store {
            Store::Journal(store) => had_file && store.discard(inode),
            Store::Folders(store) => return store.discard(inode),
        };
        if needs_sync {
            self.sync(0, 0);
        }
    }

    pub(crate) fn poll(&mut self, cx: &mut Context<'_>, news: &mut Vec<ToGuest>) {
        self.pending.retain_mut(|work| work.as_mut().poll(cx).map(|done| news.push(done)).is_pending());
    }
}
