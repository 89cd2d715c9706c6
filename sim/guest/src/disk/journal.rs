//! Keeps all files that a guest writes, wherever they are.
//!
//! Each inode is a file named by its number. The names are in a journal, which each sync makes durable, as on ext4. A record of the
//! journal is a hash, a length and bytes that only the loader reads.

use super::{Done, Work, restored, write};
use crate::protocol::{DiskWork, Setup, Wire};
use broker_env::{Completion, File, OpenMode, SharedEnv};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64;

const FOLDER: &str = "/guest";
const JOURNAL: &str = "/guest/journal";
/// More discarded files than this make the store sync its journal, so that it can remove them.
const MAX_DISCARDED: usize = 256;

fn path_of(inode: u32) -> PathBuf {
    Path::new(FOLDER).join(inode.to_string())
}

pub(super) struct Journal {
    env: SharedEnv,
    journal: Arc<dyn File>,
    files: BTreeMap<u32, Arc<dyn File>>,
    /// Their files stay until the journal is durable. Otherwise a power loss could leave an old name without its content.
    discarded: Vec<u32>,
}

impl Journal {
    pub(super) async fn open(env: &SharedEnv, setup: &mut Vec<Setup>) -> io::Result<Self> {
        let disk = env.disk();
        disk.create_dir_all(Path::new(FOLDER)).await?;
        let journal = disk.open(Path::new(JOURNAL), OpenMode::Create).await?;
        let all = journal.read_at(0, journal.len() as usize).await?;
        if all.is_empty() {
            disk.sync_dir(Path::new(FOLDER)).await?;
            disk.sync_dir(Path::new("/")).await?;
        }
        let (mut rest, mut intact) = (&all[..], 0);
        while let Some((_, records)) =
            u64::take(&mut rest).zip(Vec::take(&mut rest)).filter(|(hash, records)| *hash == xxh3_64(records))
        {
            setup.push(Setup::Journal { records });
            intact = all.len() - rest.len();
        }
        if intact < all.len() {
            journal.truncate(intact as u64).await?;
        }
        let mut store = Journal { env: env.clone(), journal, files: BTreeMap::new(), discarded: Vec::new() };
        for inode in disk.list(Path::new(FOLDER)).await?.into_iter().filter_map(|entry| entry.name.parse().ok()) {
            setup.push(restored(inode, &store.file(inode).await?).await?);
        }
        Ok(store)
    }

    async fn file(&mut self, inode: u32) -> io::Result<Arc<dyn File>> {
        if !self.files.contains_key(&inode) {
            self.files.insert(inode, self.env.disk().open(&path_of(inode), OpenMode::Create).await?);
        }
        Ok(self.files[&inode].clone())
    }

    pub(super) async fn execute(&mut self, work: DiskWork) -> Done {
        match work {
            DiskWork::Journal { records } => {
                let (mut framed, before) = (Vec::new(), self.journal.len());
                xxh3_64(&records).put(&mut framed);
                records.put(&mut framed);
                if let Err(error) = self.journal.append(vec![framed.into()]).await {
                    return self.journal.truncate(before).await.and(Err(error));
                }
            }
            DiskWork::Write { inode, position, data } => write(&self.file(inode).await?, position, data).await?,
            DiskWork::Resize { inode, size } => self.file(inode).await?.truncate(size).await?,
            DiskWork::Discard { inode } => self.discarded.extend(self.files.remove(&inode).map(|_| inode)),
            DiskWork::Sync { inode } => return Ok(Some(self.sync(inode))),
            DiskWork::Confirm { .. } if self.discarded.len() > MAX_DISCARDED => return Ok(Some(self.sync(0))),
            DiskWork::Confirm { .. } => {}
        }
        Ok(None)
    }

    fn sync(&mut self, inode: u32) -> Work<io::Result<()>> {
        let (env, journal, file) = (self.env.clone(), self.journal.clone(), self.files.get(&inode).cloned());
        let discarded = std::mem::take(&mut self.discarded);
        Box::pin(async move {
            if let Some(file) = file {
                file.sync_data().await?;
                env.disk().sync_dir(Path::new(FOLDER)).await?;
            }
            journal.sync_data().await?;
            discarded.into_iter().map(path_of).for_each(|path| drop::<Completion<()>>(env.disk().remove_file(&path)));
            Ok(())
        })
    }
}
