//! Keeps a guest's own files on its host's disk, so that the disk decides what a crash or a power loss leaves.

mod folders;
mod journal;

use crate::protocol::{DiskWork, Setup, ToGuest};
use broker_env::{File, SharedEnv};
use folders::Folders;
use journal::Journal;
use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

type Work<T> = Pin<Box<dyn Future<Output = T> + Send>>;
/// The result of one piece of work, with the sync that is still to be done.
type Done = io::Result<Option<Work<io::Result<()>>>>;

/// The message that gives the loader the content of a file.
async fn restored(inode: u32, file: &Arc<dyn File>) -> io::Result<Setup> {
    const PAGE: [u8; 4096] = [0; 4096];
    let size = file.len();
    let all = file.read_at(0, usize::try_from(size).map_err(io::Error::other)?).await?;
    let used = all.chunks(PAGE.len()).rposition(|page| page != &PAGE[..page.len()]).map_or(0, |last| last + 1);
    Ok(Setup::Content { inode, content: all[..all.len().min(used * PAGE.len())].to_vec(), size })
}

async fn write(file: &Arc<dyn File>, position: u64, data: Vec<u8>) -> io::Result<()> {
    if file.len() < position {
        file.truncate(position).await?;
    }
    file.write_at(position, data.into()).await
}

enum Store {
    Journal(Journal),
    Folders(Folders),
}

impl Store {
    /// Does everything but a sync, which it returns, so that a slow one holds only its own thread.
    async fn execute(&mut self, work: DiskWork) -> Done {
        match self {
            Store::Journal(store) => store.execute(work).await,
            Store::Folders(store) => store.execute(work).await,
        }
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
    pub(crate) async fn open(env: &SharedEnv, folders: &[PathBuf], setup: &mut Vec<Setup>) -> io::Result<Self> {
        let store = match folders {
            [] => Store::Journal(Journal::open(env, setup).await?),
            _ => Store::Folders(Folders::open(env, folders, setup).await?),
        };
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
