//! The objects of a segment, with timeouts and checksums.

use broker_core::log::remote::RemoteSegment;
use broker_core::metadata::STORE_ID;
use broker_env::{Objects, SharedEnv};
use broker_types::{ErrorCode, Offset, Uuid};
use broker_wire::records::remote::ObjectSum;
use bytes::Bytes;
use futures_util::future::try_join_all;
use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};

/// For one request, or one part of a put.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The limits of the cache of small objects.
const CACHED_BYTES: usize = 32 << 20;
const CACHED_OBJECTS: usize = 1024;
/// The most identities and segments that are read back at the same time.
const PROBES: usize = 32;
const ALTER: &str = "kafka-configs --bootstrap-server HOST:PORT --alter --topic __remote_log_metadata";

/// The small ones are in the order of [`Contents::objects`](broker_wire::records::remote::Contents::objects).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Object {
    Blocks,
    Aborts,
    Head,
    Tail,
    Log,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum RemoteError {
    #[error("cannot {doing} the object {name}: {source}")]
    Store { doing: &'static str, name: String, source: io::Error },
    #[error("{0} is damaged: {1}")]
    Damaged(String, String),
    #[error("__remote_log_metadata lists no segment for offset {0}")]
    Unlisted(Offset),
    #[error("a request to {0} has failed: {name}", name = .1.name())]
    Refused(&'static str, ErrorCode),
    #[error("the topic is tiered, but remote.log.storage.system.enable is false on this broker")]
    NoStore,
    #[error("nothing is copied or deleted until a broker has recorded the identity of the store")]
    NoIdentity,
    #[error("cannot record the identity of the store ({0}); this needs a running controller of version 0.3 or later")]
    NotRecorded(String),
    #[error(
        "the store {0} lacks the object identity-{1}, so nothing is copied or deleted; mount the cluster's store, or correct \
         rsm.config.url; if this store replaces it, run: {ALTER} --delete-config {STORE_ID}"
    )]
    OtherStore(String, Uuid),
    #[error(
        "the store {store} is not adopted, so nothing is copied or deleted: {cause}; mount the cluster's store, correct \
         rsm.config.url, or restore its objects; to use it without the missing ones, run: {ALTER} --add-config {STORE_ID}={offered}"
    )]
    NotAdopted { store: String, offered: Uuid, cause: Box<RemoteError> },
    #[error("__remote_log_metadata could lose records, so nothing is copied or deleted; run: {ALTER} --add-config {0}")]
    UnsafeList(String),
    #[error(
        "{0}; the local segments stay until that object can be read, or retention or DeleteRecords removes its records"
    )]
    OnlyLocal(Box<RemoteError>),
    #[error(transparent)]
    Local(#[from] crate::storage::StorageError),
}

impl RemoteError {
    /// Whether the store has answered that it has no such object.
    pub(crate) fn is_missing(&self) -> bool {
        matches!(self, RemoteError::Store { source, .. } if source.kind() == io::ErrorKind::NotFound)
    }
}

/// The work of tiered storage. Each array has the requests, the errors and the bytes.
#[derive(Debug, Default)]
pub struct RemoteCounters {
    pub copies: [AtomicU64; 3],
    pub fetches: [AtomicU64; 3],
    pub deletions: [AtomicU64; 3],
    pub rebuilds: [AtomicU64; 3],
}

pub(crate) struct Store {
    pub(super) env: SharedEnv,
    pub(super) probes: Semaphore,
    /// The oldest first.
    cache: Mutex<VecDeque<(Uuid, Object, Bytes)>>,
}

impl Object {
    pub(super) const ALL: [Object; 5] = [Object::Blocks, Object::Aborts, Object::Head, Object::Tail, Object::Log];

    pub(super) fn name(self, RemoteSegment { id, base, .. }: &RemoteSegment) -> String {
        let suffix = ["blocks", "txnindex", "head", "tail", "log"][self as usize];
        format!("{}-{}/{:020}-{}.{suffix}", id.of.topic, id.of.partition, base.0, id.id)
    }

    pub(super) fn damaged(self, segment: &RemoteSegment, what: impl ToString) -> RemoteError {
        RemoteError::Damaged(format!("the object {}", self.name(segment)), what.to_string())
    }
}

impl Store {
    pub(super) fn new(env: SharedEnv) -> Self {
        Store { env, probes: Semaphore::new(PROBES), cache: Mutex::default() }
    }

    pub(super) fn objects(&self) -> Result<&dyn Objects, RemoteError> {
        self.env.objects().ok_or(RemoteError::NoStore)
    }

    pub(super) async fn wait<T>(
        &self,
        doing: &'static str,
        name: &str,
        work: impl Future<Output = io::Result<T>>,
    ) -> Result<T, RemoteError> {
        let result = self.env.until(self.env.mono() + TIMEOUT, work).await;
        let result = result.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into()));
        result.map_err(|source| RemoteError::Store { doing, name: name.to_owned(), source })
    }

    /// The caller checks the contents.
    pub(super) async fn range(
        &self,
        segment: &RemoteSegment,
        object: Object,
        range: Range<u64>,
    ) -> Result<Bytes, RemoteError> {
        let name = object.name(segment);
        let bytes = self.wait("read", &name, self.objects()?.get(&name, range.clone())).await?;
        match range.start + bytes.len() as u64 {
            end if end == range.end => Ok(bytes),
            end => Err(object.damaged(segment, format_args!("a read ended at byte {end} instead of {}", range.end))),
        }
    }

    pub(super) async fn small(&self, segment: &RemoteSegment, object: Object) -> Result<Bytes, RemoteError> {
        let sum = segment
            .contents
            .objects
            .get(object as usize)
            .ok_or_else(|| object.damaged(segment, "it has no checksum"))?;
        let Ok(size @ 1..) = u64::try_from(sum.size) else { return Ok(Bytes::new()) };
        let cache = || self.cache.lock().expect("never held across a panic");
        if let Some((.., bytes)) = cache().iter().rfind(|(id, kind, _)| (*id, *kind) == (segment.id.id, object)) {
            return Ok(bytes.clone());
        }
        let bytes = self.range(segment, object, 0..size).await?;
        if sum_of(&bytes) != *sum {
            return Err(object.damaged(segment, "its checksum is wrong"));
        }
        let mut cache = cache();
        cache.push_back((segment.id.id, object, bytes.clone()));
        while cache.len() > CACHED_OBJECTS || cache.iter().map(|(.., bytes)| bytes.len()).sum::<usize>() > CACHED_BYTES
        {
            cache.pop_front();
        }
        Ok(bytes)
    }

    /// An empty one needs no object.
    pub(super) async fn put_small(
        &self,
        segment: &RemoteSegment,
        object: Object,
        bytes: Bytes,
    ) -> Result<ObjectSum, RemoteError> {
        let sum = sum_of(&bytes);
        if !bytes.is_empty() {
            self.put(&object.name(segment), bytes).await?;
        }
        Ok(sum)
    }

    pub(super) async fn put(&self, name: &str, bytes: Bytes) -> Result<(), RemoteError> {
        let (len, (sender, parts)) = (bytes.len() as u64, mpsc::channel(1));
        let _ = sender.try_send(bytes);
        self.wait("write", name, self.objects()?.put(name, len, parts)).await
    }

    pub(crate) async fn delete(&self, segment: &RemoteSegment) -> Result<(), RemoteError> {
        let (objects, names) = (self.objects()?, Object::ALL.map(|object| object.name(segment)));
        try_join_all(names.iter().map(|name| self.wait("delete", name, objects.delete(name)))).await.map(drop)
    }
}

fn sum_of(bytes: &[u8]) -> ObjectSum {
    ObjectSum { size: i32::try_from(bytes.len()).unwrap_or(i32::MAX), crc: crc_fast::crc32_iscsi(bytes).cast_signed() }
}
