//! The real stores of tiered storage: a folder, and S3.

use anyhow::{Context, bail, ensure};
use broker_env::{Completion, Objects, SharedEnv, TokioEnv};
use broker_server::{Config, TieringConfig};
use bytes::Bytes;
use object_store::aws::AmazonS3Builder;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{Error, ObjectStore, ObjectStoreExt, PutPayload, RetryConfig};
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
const URL: &str = "expected s3://BUCKET, s3://BUCKET/PREFIX or file:///FOLDER";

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
        inner: open(&config.tiering)?,
        threads: Some(threads),
        places: Arc::new(Semaphore::new(MAX_OPERATIONS)),
    };
    let name = format!("probe-{}", config.node_id);
    let probe = async {
        store.put(&name, 0, mpsc::channel(1).1).await?;
        store.delete(&name).await
    };
    match runtime.block_on(async { tokio::time::timeout(PROBE_TIME, probe).await? }) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied) => {
            bail!(
                "rsm.config.url: the store refuses to write an object; check the bucket, the keys and the clock: {error}"
            )
        }
        Err(error) => {
            tracing::warn!(%error, "the object store does not work now; segments stay on the disk until it does");
        }
        Ok(()) => {}
    }
    Ok(TokioEnv::with_objects(runtime.handle().clone(), Some(Box::new(store))))
}

fn open(config: &TieringConfig) -> anyhow::Result<Arc<dyn ObjectStore>> {
    // No message repeats these values, because a URL can contain a password.
    match (config.store("url").map(|url| url.split_once("://")), config.store("dir")) {
        (Some(Some(("file", folder))), None) | (None, Some(folder)) => {
            // A missing folder is not created, because it may be a share that is not mounted.
            ensure!(std::path::Path::new(folder).is_dir(), "the folder `{folder}` for tiered storage does not exist");
            Ok(Arc::new(LocalFileSystem::new_with_prefix(folder)?.with_fsync(true)))
        }
        (Some(Some(("s3", place))), None) => s3(config, place),
        (None, None) => bail!("rsm.config.url: missing, but remote.log.storage.system.enable is true; {URL}"),
        (Some(_), None) => bail!("rsm.config.url: invalid value; {URL}"),
        (Some(_), Some(_)) => bail!("rsm.config.url and rsm.config.dir are both set; remove one"),
    }
}

fn s3(config: &TieringConfig, place: &str) -> anyhow::Result<Arc<dyn ObjectStore>> {
    let (bucket, prefix) = place.split_once('/').unwrap_or((place, ""));
    let is_name =
        |name: &str| !name.is_empty() && name.chars().all(|one| one.is_ascii_alphanumeric() || ".-_".contains(one));
    ensure!(is_name(bucket), "rsm.config.url: invalid name of a bucket; {URL}");
    #[allow(deprecated, reason = "the other provider needs a C++ compiler and CMake")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    // The broker repeats its operations itself.
    let retry = RetryConfig { max_retries: 2, retry_timeout: Duration::from_secs(3), ..RetryConfig::default() };
    let mut builder = match (config.store("access.key.id"), config.store("secret.access.key")) {
        (Some(id), Some(secret)) => {
            ensure!(
                id.chars().all(|one| one.is_ascii_graphic()),
                "rsm.config.access.key.id: expected ASCII without spaces"
            );
            AmazonS3Builder::new().with_access_key_id(id).with_secret_access_key(secret)
        }
        (None, None) => AmazonS3Builder::from_env(),
        _ => bail!("rsm.config.access.key.id and rsm.config.secret.access.key: set both, or neither"),
    };
    if let Some(endpoint) = config.store("endpoint") {
        let is_plain = |url: &reqwest::Url| {
            ["http", "https"].contains(&url.scheme()) && !url.authority().contains('@') && url.query().is_none()
        };
        let url = reqwest::Url::parse(endpoint).ok().filter(is_plain);
        let url = url.context("rsm.config.endpoint: invalid value; expected https://HOST:PORT or http://HOST:PORT")?;
        builder = builder.with_allow_http(url.scheme() == "http").with_endpoint(url.as_str().trim_end_matches('/'));
    }
    if let Some(region) = config.store("region") {
        ensure!(is_name(region), "rsm.config.region: invalid value `{region}`; expected for example eu-west-1");
        builder = builder.with_region(region);
    }
    let store = builder.with_bucket_name(bucket).with_retry(retry).with_disable_bulk_delete(true).build();
    Ok(Arc::new(PrefixStore::new(store.context("cannot set up the client for S3")?, prefix)))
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
    fn put(&self, name: &str, mut len: u64, mut parts: mpsc::Receiver<Bytes>) -> Completion<()> {
        let (store, path) = (self.inner.clone(), Path::from(name));
        self.run(async move {
            if len <= PART_BYTES as u64 {
                return store.put(&path, next_part(&mut parts, &mut len).await?).await.map(drop).map_err(to_io);
            }
            let mut upload = store.put_multipart(&path).await.map_err(to_io)?;
            let uploading = async {
                while len > 0 {
                    upload.put_part(next_part(&mut parts, &mut len).await?).await.map_err(to_io)?;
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

async fn next_part(parts: &mut mpsc::Receiver<Bytes>, left: &mut u64) -> io::Result<PutPayload> {
    let (mut all, mut size) = (Vec::new(), 0);
    while *left > 0 && size < PART_BYTES {
        let part = parts.recv().await.ok_or(io::ErrorKind::UnexpectedEof)?;
        (size, *left) = (size + part.len(), left.saturating_sub(part.len() as u64));
        all.push(part);
    }
    Ok(all.into_iter().collect())
}

/// Of an answer of S3, keeps only the code and the message. The rest can repeat the request with its token.
fn to_io(error: Error) -> io::Error {
    let kind = match error {
        Error::NotFound { .. } => io::ErrorKind::NotFound,
        Error::PermissionDenied { .. } | Error::Unauthenticated { .. } => io::ErrorKind::PermissionDenied,
        _ => io::ErrorKind::Other,
    };
    let text = error.to_string();
    let field = |name: &str| Some(text.split_once(&format!("<{name}>"))?.1.split_once('<')?.0);
    let message = match (field("Code"), anyhow::Error::from(error).root_cause().to_string()) {
        (Some(code), _) => format!("{code}: {}", field("Message").unwrap_or_default()),
        (None, cause) if text.contains(&cause) => text,
        (None, cause) => format!("{text}: {cause}"),
    };
    io::Error::new(kind, message.replace(char::is_control, " "))
}
