//! The reads of the object store for consumers.
//!
//! A fetch waits for one as it waits for new records, so it returns local records as soon as there are any. A result that comes too
//! late is kept for the next fetch. Kafka drops it, and a store that is always slow then starves the consumer.

use super::Replicas;
use super::files::{Done, ReadKey};
use crate::drivers::remote::{self, reads::RemoteFetch};
use crate::mailbox::replicas::{Fetch, FetchPartition};
use crate::remote::Records;
use broker_types::{ErrorCode, MonoTime, Offset};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// The largest read, unless one batch is larger.
const MAX_BYTES: usize = 4 << 20;
/// How long a result waits for its fetch.
const KEPT: Duration = Duration::from_secs(5);

/// At most `remote.log.reader.max.pending.tasks`. A finished read has its expiry and its result.
#[derive(Default)]
pub(super) struct RemoteReads(BTreeMap<ReadKey, Option<(MonoTime, Outcome)>>);

type Outcome = Result<Records, ErrorCode>;

impl RemoteReads {
    pub(super) fn expire(&mut self, now: MonoTime) {
        self.0.retain(|_, read| read.as_ref().is_none_or(|(expiry, _)| now < *expiry));
    }
}

impl Replicas {
    /// Takes the result of a read if it has at most `space` bytes. Starts the read if there is none.
    pub(super) fn read_remotely(
        &mut self,
        fetch: &Fetch,
        wanted: &FetchPartition,
        offsets: Range<Offset>,
        space: usize,
    ) -> Option<Outcome> {
        let (partition, read_committed, now) = (wanted.partition, fetch.read_committed, self.node.env.mono());
        let last_epoch = self.partitions.get(partition)?.replica.log().epochs().latest();
        let max_bytes = wanted.max_bytes.min(fetch.max_bytes).min(MAX_BYTES);
        let key = ReadKey { partition, last_epoch, from: offsets.start, max_bytes, read_committed };
        self.remote_reads.expire(now);
        let reads = &mut self.remote_reads.0;
        match reads.get(&key) {
            None => {}
            Some(None) => return None,
            Some(Some((_, Ok(records)))) if records.bytes.len() > space => return None,
            // The high watermark of a follower has moved back.
            Some(Some((_, Ok(records)))) if records.end > offsets.end => _ = reads.remove(&key),
            Some(Some(_)) => return Some(reads.remove(&key)??.1),
        }
        let rate = remote::setting(&self.node, "remote.log.manager.fetch.max.bytes.per.second");
        if reads.len() as i64 >= self.node.config.settings.remote_max_reads
            || !self.node.remote.fetch_quota.allows(now, rate)
        {
            return None;
        }
        let (span, up_to) = (self.span(partition, offsets.start)?, offsets.end);
        let aborted = self.partitions.aborted_from(partition, span.offsets.end).filter(|_| read_committed);
        let local = match self.partitions.read(partition, span.offsets.end, max_bytes, up_to, true) {
            Ok(records) => (records, aborted),
            Err(error) => return Some(Err(error)),
        };
        self.remote_reads.0.insert(key, None);
        let (node, done) = (self.node.clone(), self.partitions.done());
        remote::spawn(&self.node, "remote-read", async move {
            let outcome = RemoteFetch { partition, up_to, max_bytes, read_committed, local }.run(&node, &span).await;
            let _ = done.send(Done::RemoteRead(Box::new((key, outcome)))).await;
        });
        None
    }

    pub(super) fn remote_read_ended(&mut self, (key, outcome): (ReadKey, Outcome)) {
        self.remote_reads.0.insert(key, Some((self.node.env.mono() + KEPT, outcome)));
        if let Some(hosted) = self.partitions.get(key.partition) {
            self.waiting.moved(key.partition, &hosted.replica.log().ends(), true);
        }
    }
}
