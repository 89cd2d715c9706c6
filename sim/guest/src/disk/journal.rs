//! Keeps all files that a guest writes, wherever they are.
//!
//! Each inode is a file named by its number. The names are in a journal, which each sync makes durable, as on ext4. A record of the
//! journal is a hash, a length and changes. Each hash covers the one before it, so a record behind a lost one never counts again.

use super::{OpenFiles, Work, changes};
use crate::protocol::{Change, DiskWork, Setup, Wire};
use broker_env::{Completion, File, OpenMode, SharedEnv};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub(super) const FOLDER: &str = "/guest";
pub(super) const JOURNAL: &str = "/guest/journal";
/// More discarded files than this make the store sync its journal, so that it can remove them.
const MAX_DISCARDED: usize = 256;
/// The journal has this much room behind its end, so that names can be moved and removed on a full disk.
const RESERVE: u64 = 64 << 10;

fn path_of(inode: u32) -> PathBuf {
    Path::new(FOLDER).join(inode.to_string())
}

/// The records that count, and the end and the hash of the last one.
pub(super) fn read(all: &[u8]) -> (Vec<Vec<u8>>, (u64, u64)) {
    let (mut rest, mut found, mut last) = (all, Vec::new(), (0, 0));
    while let Some((hash, records)) = u64::take(&mut rest).zip(Vec::take(&mut rest))
        && hash == xxh3_64_with_seed(&records, last.1)
    {
        found.push(records);
        last = ((all.len() - rest.len()) as u64, hash);
    }
    (found, last)
}

/// Returns a record and its hash.
pub(super) fn frame(records: Vec<u8>, last_hash: u64) -> (Vec<u8>, u64) {
    let (mut framed, hash) = (Vec::new(), xxh3_64_with_seed(&records, last_hash));
    hash.put(&mut framed);
    records.put(&mut framed);
    (framed, hash)
}

pub(super) struct Journal {
    env: SharedEnv,
    journal: Arc<dyn File>,
    /// The end and the hash of its last record.
    last: (u64, u64),
    files: OpenFiles,
    /// Their files stay until the journal is durable. Otherwise a power loss could leave an old name without its content.
    discarded: Vec<u32>,
}

impl Journal {
    pub(super) async fn open(env: &SharedEnv, files: &OpenFiles, setup: &mut Vec<Setup>) -> io::Result<Self> {
        let disk = env.disk();
        disk.create_dir_all(Path::new(FOLDER)).await?;
        let journal = disk.open(Path::new(JOURNAL), OpenMode::Create).await?;
        let all = journal.read_at(0, journal.len() as usize).await?;
        if all.is_empty() {
            disk.sync_dir(Path::new(FOLDER)).await?;
            disk.sync_dir(Path::new("/")).await?;
        }

        let (found, last) = read(&all);
        setup.extend(found.into_iter().map(|records| Setup::Journal { records }));
        // The next start may repeat the lost record exactly, and must not bring back those behind it.
        if let Some(stale) = all[last.0 as usize..].iter().rposition(|byte| *byte != 0) {
            journal.write_at(last.0, vec![0; stale + 1].into()).await?;
            journal.sync_data().await?;
        }

        for inode in disk.list(Path::new(FOLDER)).await?.into_iter().filter_map(|entry| entry.name.parse().ok()) {
            files.restore(inode, disk.open(&path_of(inode), OpenMode::Write).await?, setup).await?;
        }
        Ok(Journal { env: env.clone(), journal, last, files: files.clone(), discarded: Vec::new() })
    }

    /// Creates the file that some work needs, and frees the space of removed files if it runs short.
    pub(super) async fn prepare(&mut self, work: &DiskWork, free: u64) -> io::Result<()> {
        let (inode, needed) = match work {
            DiskWork::Write { inode, position, data } => {
                let hole = position.saturating_sub(self.files.len_of(*inode));
                (Some(*inode), hole + data.len() as u64)
            }
            DiskWork::Resize { inode, size } => (Some(*inode), *size),
            _ => (None, 1),
        };
        if free < needed && !self.discarded.is_empty() {
            self.sync(0).await?;
        }
        if let Some(inode) = inode.filter(|inode| !self.files.contains(*inode)) {
            self.files.insert(inode, self.env.disk().open(&path_of(inode), OpenMode::Create).await?);
        }
        Ok(())
    }

    pub(super) async fn append(&mut self, records: Vec<u8>) -> io::Result<()> {
        let adds_name = changes(&records).any(|change| matches!(change, Change::Link { .. }));
        if adds_name && self.env.disk().space(Path::new(FOLDER)).await?.free == 0 {
            return Err(ErrorKind::StorageFull.into());
        }

        let (start, (framed, hash)) = (self.last.0, frame(records, self.last.1));
        let end = start + framed.len() as u64;
        if self.journal.len() < end + RESERVE {
            let _ = self.journal.truncate(end + 2 * RESERVE).await;
        }

        // A write that fails may have stored the whole record.
        if let Err(error) = self.journal.write_at(start, framed.into()).await {
            return self.journal.truncate(start).await.and(Err(error));
        }
        self.last = (end, hash);
        Ok(())
    }

    /// Returns whether it is time for a sync.
    pub(super) fn discard(&mut self, inode: u32) -> bool {
        self.discarded.push(inode);
        self.discarded.len() > MAX_DISCARDED
    }

    pub(super) fn sync(&mut self, inode: u32) -> Work<io::Result<()>> {
        let (env, has_file, discarded) =
            (self.env.clone(), self.files.contains(inode), std::mem::take(&mut self.discarded));
        let (content, journal) = (self.files.sync(inode), self.journal.clone());
        Box::pin(async move {
            if let Some(content) = content {
                content.await?;
            }
            if has_file {
                env.disk().sync_dir(Path::new(FOLDER)).await?;
            }
            journal.sync_data().await?;
            discarded.into_iter().map(path_of).for_each(|path| drop::<Completion<()>>(env.disk().remove_file(&path)));
            Ok(())
        })
    }
}
