//! The real stores of tiered storage: a folder, and S3.

mod s3;

use anyhow::{bail, ensure};
use broker_env::{Completion, Objects, SharedEnv, TokioEnv};
use broker_node::{Config, TieringConfig};
use bytes::Bytes;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{Error, ObjectStore, ObjectStoreExt, PutPayload};
use rand_core::Rng;
use s3::{URL, to_io};
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{Semaphore, mpsc};

/// S3 needs 5 MiB in each part but the last.
const PART_BYTES: usize = 5 << 20;
/// The operations that a store which hangs can hold on to. Further ones fail.
const MAX_OPERATIONS: usize = 1024;
const PROBE_TIME: Duration = Duration::from_secs(5);

/// The environment of a node, with its store. Fails if the store refuses it, but not if it is down: local records must stay available.
pub(super) fn env(runtime: &Runtime, config: &Config) -> anyhow::Result<SharedEnv> {
    if !(config.is_broker && config.settings.remote_storage) {
        return Ok(super::env(runtime));
    }
    let threads = Builder::new_multi_thread()
        .worker_threads(2)
        .max_blocking_threads(32)
        .thread_name("store")
        .enable_all()
        .build()?;
    let store = Store {
        inner: threads.block_on(open(&config.tiering))?,
        threads: Some(threads),
        places: Arc::new(Semaphore::new(MAX_OPERATIONS)),
    };

    let (mut doing, place) = ("write", config.tiering.place());
    let probe = async {
        // Clusters that share a bucket have the same node ids, and each deletes its probe.
        let (name, (sender, parts)) =
            (format!("probe-{:016x}", super::env(runtime).entropy("probe").next_u64()), mpsc::channel(1));
        let _ = sender.try_send(Bytes::from_static(b"\n"));
        store.put(&name, 1, parts).await?;
        let (read, deleted) = (store.get(&name, 0..1).await, store.delete(&name).await);
        doing = if read.is_err() { "read" } else { "delete" };
        read.and(deleted)
    };
    match runtime.block_on(async { tokio::time::timeout(PROBE_TIME, probe).await? }) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied) => bail!(
            "rsm.config.url: the store refuses to {doing} an object in {place}; check the bucket, the region, the keys and the \
             clock: {error}"
        ),
        Err(error) => {
            tracing::warn!(%error, store = place, "the object store does not work now; segments stay on the disk until it does");
        }
        Ok(()) => {}
    }
    Ok(TokioEnv::with_objects(runtime.handle().clone(), Some(Box::new(store))))
}

async fn open(config: &TieringConfig) -> anyhow::Result<Arc<dyn ObjectStore>> {
    // No message repeats these values, because a URL can contain a password.
    match (config.store("url").map(|url| url.split_once("://")), config.store("dir")) {
        (Some(Some(("file", folder))), None) | (None, Some(folder)) => {
            // A missing folder is not created, because it may be a share that is not mounted.
            ensure!(std::path::Path::new(folder).is_dir(), "the folder `{folder}` for tiered storage does not exist");
            super::privacy::protect(folder.as_ref());
            Ok(Arc::new(LocalFileSystem::new_with_prefix(folder)?.with_fsync(true)))
        }
        (Some(Some(("s3", place))), None) => s3::open(config, place).await,
        (None, None) => bail!("rsm.config.url: missing, but remote.log.storage.system.enable is true; {URL}"),
        (Some(_), None) => bail!("rsm.config.url: invalid value; {URL}"),
        (Some(_), Some(_)) => bail!("rsm.config.url and rsm.config.dir are both set; remove one"),
    }
}

struct Store {
    inner: Arc<dyn ObjectStore>,
    /// Its own, so that a folder that hangs cannot take the threads that sync local logs.
    threads: Option<Runtime>,
    places: Arc<Semaphore>,
}

impl Store {
    fn run<T: Send + 'static>(&self, work: impl Future<Output = io::Result<T>> + Send + 'static) -> Completion<T> {
        let Some((threads, place)) = self.threads.as_ref().zip(self.places.clone().try_acquire_owned().ok()) else {
            return Completion::ready(Err(io::Error::other(format!(
                "{MAX_OPERATIONS} operations wait for the store already"
            ))));
        };
        let (completer, completion) = Completion::pending();
        threads.spawn(async move {
            completer.complete(work.await);
            drop(place);
        });
        completion
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        self.threads.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

impl Objects for Store {
    fn put(&self, name: &str, len: u64, pieces: mpsc::Receiver<Bytes>) -> Completion<()> {
        let mut parts = Parts { pieces, rest: Bytes::new(), left: len };
        let (store, path) = (self.inner.clone(), Path::from(name));
        self.run(async move {
            if len <= PART_BYTES as u64 {
                return store.put(&path, parts.next().await?).await.map(drop).map_err(to_io);
            }
            let mut upload = store.put_multipart(&path).await.map_err(to_io)?;
            let uploading = async {
                while parts.left > 0 {
                    upload.put_part(parts.next().await?).await.map_err(to_io)?;
                }
                upload.complete().await.map(drop).map_err(to_io)
            };
            let result = uploading.await;
            if result.is_err() {
                let _ = upload.abort().await;
            }
            result
        })
    }

    fn get(&self, name: &str, range: Range<u64>) -> Completion<Bytes> {
        let (store, path) = (self.inner.clone(), Path::from(name));
        self.run(async move { store.get_range(&path, range).await.map_err(to_io) })
    }

    fn delete(&self, name: &str) -> Completion<()> {
        let (store, path) = (self.inner.clone(), Path::from(name));
        self.run(async move {
            match store.delete(&path).await {
                Err(Error::NotFound { .. }) => Ok(()),
                deleted => deleted.map_err(to_io),
            }
        })
    }
}

/// Cuts the pieces of an object into parts of equal size. Some stores refuse other uploads.
struct Parts {
    pieces: mpsc::Receiver<Bytes>,
    /// What the last part has left of its last piece.
    rest: Bytes,
    /// The bytes of the object that are in no part yet.
    left: u64,
}

impl Parts {
    async fn next(&mut self) -> io::Result<PutPayload> {
        let (mut part, mut missing) = (Vec::new(), self.left.min(PART_BYTES as u64) as usize);
        self.left -= missing as u64;
        while missing > 0 {
            if self.rest.is_empty() {
                self.rest = self.pieces.recv().await.ok_or(io::ErrorKind::UnexpectedEof)?;
            }
            let piece = self.rest.split_to(missing.min(self.rest.len()));
            missing -= piece.len();
            part.push(piece);
        }
        Ok(part.into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[test]
    fn all_parts_of_an_upload_but_the_last_have_one_size() {
        let object = Bytes::from(b"segment".repeat(2_000_000));
        let (sender, pieces) = mpsc::channel(3);
        for piece in [0..999, 999..11_000_000, 11_000_000..object.len()] {
            sender.try_send(object.slice(piece)).unwrap();
        }
        let mut parts = Parts { pieces, rest: Bytes::new(), left: object.len() as u64 };
        for expected in object.chunks(PART_BYTES) {
            assert!(Bytes::from(parts.next().now_or_never().unwrap().unwrap()) == expected);
        }
        assert_eq!(parts.left, 0);
    }
}
