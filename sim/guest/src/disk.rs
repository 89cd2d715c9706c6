//! Keeps a guest's own files on its host's disk, so that the disk decides what a crash or a power loss leaves.
//!
//! Each inode is a file named by its number. The names are in a journal, which each sync makes durable, as on ext4. A record of the
//! journal is a hash, a length and bytes that only the loader reads.

use crate::protocol::{DiskWork, Setup, ToGuest, Wire};
use broker_env::{Completion, File, OpenMode, SharedEnv};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use xxhash_rust::xxh3::xxh3_64;

const FOLDER: &str = "/guest";
const JOURNAL: &str = "/guest/journal";
/// More discarded files than this make the store sync its journal, so that it can remove them.
const MAX_DISCARDED: usize = 256;

type Work<T> = Pin<Box<dyn Future<Output = T> + Send>>;
/// The result of one piece of work, with the sync that is still to be done.
type Done = io::Result<Option<Work<io::Result<()>>>>;

fn path_of(inode: u32) -> PathBuf {
    Path::new(FOLDER).join(inode.to_string())
}

async fn content(file: &Arc<dyn File>) -> io::Result<Bytes> {
    file.read_at(0, usize::try_from(file.len()).map_err(io::Error::other)?).await
}

struct Store {
    env: SharedEnv,
    journal: Arc<dyn File>,
    files: BTreeMap<u32, Arc<dyn File>>,
    /// Their files stay until the journal is durable. Otherwise a power loss could leave an old name without its content.
    discarded: Vec<u32>,
}

impl Store {
    async fn file(&mut self, inode: u32) -> io::Result<Arc<dyn File>> {
        if !self.files.contains_key(&inode) {
            self.files.insert(inode, self.env.disk().open(&path_of(inode), OpenMode::Create).await?);
        }
        Ok(self.files[&inode].clone())
    }

    /// Does everything but a sync, which it returns, so that a slow one holds only its own thread.
    async fn execute(&mut self, work: DiskWork) -> Done {
        match work {
            DiskWork::Journal { records } => {
                let (mut framed, before) = (Vec::new(), self.journal.len());
                xxh3_64(&records).put(&mut framed);
                records.put(&mut framed);
                if let Err(error) = self.journal.append(vec![framed.into()]).await {
                    return self.journal.truncate(before).await.and(Err(error));
                }
            }
            DiskWork::Write { inode, position, data } => {
                let file = self.file(inode).await?;
                if file.len() < position {
                    file.truncate(position).await?;
                }
                file.write_at(position, data.into()).await?;
            }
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

/// The work of one system call: its syncs, and its first error.
#[derive(Default)]
struct Batch {
    syncs: Vec<Work<io::Result<()>>>,
    error: Option<io::Error>,
}

impl Batch {
    async fn confirm(mut self, thread: u32) -> ToGuest {
        for sync in self.syncs {
            self.error = self.error.or(sync.await.err());
        }
        let errno = self.error.map_or(0, |error| if error.kind() == ErrorKind::StorageFull { 28 } else { 5 });
        ToGuest::Stored { thread, errno }
    }
}

enum Worker {
    Idle(Box<Store>),
    /// With the thread, if the work ends its batch.
    Busy(Work<(Box<Store>, Done)>, Option<u32>),
}

/// Does a guest's work on the disk, in order.
pub(crate) struct Files {
    queue: VecDeque<DiskWork>,
    worker: Option<Worker>,
    batch: Batch,
    confirming: Vec<Work<ToGuest>>,
}

impl Files {
    /// Appends what earlier starts have left to `setup`.
    pub(crate) async fn open(env: &SharedEnv, setup: &mut Vec<Setup>) -> io::Result<Self> {
        let disk = env.disk();
        disk.create_dir_all(Path::new(FOLDER)).await?;
        let journal = disk.open(Path::new(JOURNAL), OpenMode::Create).await?;
        let all = content(&journal).await?;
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
        let mut store = Store { env: env.clone(), journal, files: BTreeMap::new(), discarded: Vec::new() };
        for inode in disk.list(Path::new(FOLDER)).await?.into_iter().filter_map(|entry| entry.name.parse().ok()) {
            setup.push(Setup::Content { inode, content: content(&store.file(inode).await?).await?.into() });
        }
        let worker = Some(Worker::Idle(Box::new(store)));
        Ok(Files { queue: VecDeque::new(), worker, batch: Batch::default(), confirming: Vec::new() })
    }

    pub(crate) fn push(&mut self, work: DiskWork) {
        self.queue.push_back(work);
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.queue.is_empty() && self.confirming.is_empty() && matches!(self.worker, Some(Worker::Idle(_)))
    }

    pub(crate) fn poll(&mut self, cx: &mut Context<'_>, news: &mut Vec<ToGuest>) {
        loop {
            if let Some(Worker::Busy(work, thread)) = &mut self.worker {
                let Poll::Ready((store, result)) = work.as_mut().poll(cx) else { break };
                match result {
                    Ok(sync) => self.batch.syncs.extend(sync),
                    Err(error) => _ = self.batch.error.get_or_insert(error),
                }
                if let Some(thread) = *thread {
                    self.confirming.push(Box::pin(std::mem::take(&mut self.batch).confirm(thread)));
                }
                self.worker = Some(Worker::Idle(store));
            }
            let Some(work) = self.queue.pop_front() else { break };
            let Some(Worker::Idle(mut store)) = self.worker.take() else { unreachable!("the worker has finished") };
            let thread = if let DiskWork::Confirm { thread } = work { Some(thread) } else { None };
            let busy = async move {
                let result = store.execute(work).await;
                (store, result)
            };
            self.worker = Some(Worker::Busy(Box::pin(busy), thread));
        }
        self.confirming.retain_mut(|batch| batch.as_mut().poll(cx).map(|stored| news.push(stored)).is_pending());
    }
}
