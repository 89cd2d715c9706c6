//! Reads that prove that a store is the right one, and that it has a segment.

use super::store::{Object, RemoteError, Store};
use broker_core::log::remote::RemoteSegment;
use broker_types::Uuid;
use broker_types::lean::LeanSet;
use futures_util::future::try_join_all;
use std::sync::Arc;

/// The most segments of one partition that are looked for at the same time.
const SEGMENTS_AT_ONCE: usize = 8;

/// Clusters can share a bucket, because each has another name.
fn identity(id: Uuid) -> String {
    format!("identity-{id}")
}

impl Store {
    pub(crate) async fn write_identity(&self, id: Uuid, cluster: &str) -> Result<(), RemoteError> {
        self.put(&identity(id), format!("version=1\ncluster.id={cluster}\nstore.id={id}\n").into()).await
    }

    pub(crate) async fn read_identity(&self, id: Uuid) -> Result<(), RemoteError> {
        let (name, _place) = (identity(id), self.probes.acquire().await);
        self.wait("read", &name, self.objects()?.get(&name, 0..1)).await.map(drop)
    }

    pub(crate) async fn delete_identity(&self, id: Uuid) -> Result<(), RemoteError> {
        let name = identity(id);
        self.wait("delete", &name, self.objects()?.delete(&name)).await
    }

    /// Reads the last byte of each object of a finished segment.
    pub(crate) async fn find(&self, segment: &RemoteSegment) -> Result<(), RemoteError> {
        let _place = self.probes.acquire().await;
        let small = segment.contents.objects.iter().map(|sum| u64::try_from(sum.size).unwrap_or(0));
        let sizes = Object::ALL.into_iter().zip(small).chain([(Object::Log, segment.bytes)]);
        let reads =
            sizes.filter(|(_, size)| *size > 0).map(|(object, size)| self.range(segment, object, size - 1..size));
        try_join_all(reads.collect::<Vec<_>>()).await.map(drop)
    }

    /// Adds the ids of segments to `found`, up to the first one that cannot be read.
    pub(crate) async fn find_all(
        &self,
        segments: Vec<Arc<RemoteSegment>>,
        found: &mut LeanSet<Uuid>,
    ) -> Result<(), RemoteError> {
        for some in segments.chunks(SEGMENTS_AT_ONCE) {
            let results = futures_util::future::join_all(some.iter().map(|segment| self.find(segment))).await;
            for (segment, result) in some.iter().zip(results) {
                result?;
                found.insert(segment.id.id);
            }
        }
        Ok(())
    }
}
