//! The reads of the object store for consumers.
//!
//! As in Kafka, a fetch waits up to `remote.fetch.max.wait.ms` for its reads, even if it has local records. A result that comes too
//! late is kept for the next fetch. Kafka drops it, and a store that is always slow then starves the consumer.

use super::Replicas;
use super::files::{Done, ReadKey};
use crate::drivers::remote::{self, reads::RemoteFetch};
use crate::mailbox::replicas::{Fetch, FetchPartition};
use crate::remote::Records;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{ErrorCode, MonoTime, Offset, TopicIdPartition};
use std::ops::Range;
use std::time::Duration;

/// The largest read, unless one batch is larger.
const MAX_BYTES: usize = 4 << 20;
/// How long records wait for their fetch: the default of `max.poll.interval.ms`.
const RECORDS_KEPT: Duration = Duration::from_mins(5);
/// An error goes sooner, because the store may have recovered.
const ERROR_KEPT: Duration = Duration::from_secs(5);
/// The limits of all results that wait. The oldest ones make room.
const KEPT_BYTES: usize = 256 << 20;
const KEPT_RESULTS: usize = 4096;

type Outcome = Result<Records, ErrorCode>;

#[derive(Default)]
pub(super) struct RemoteReads {
    /// At most `remote.log.reader.max.pending.tasks`, each with the time from which no local record waits for it.
    running: LeanMap<ReadKey, MonoTime>,
    /// Each with its expiry.
    finished: LeanMap<ReadKey, (MonoTime, Outcome)>,
    /// The partitions whose fetches wait for a place in `running`.
    queued: LeanSet<TopicIdPartition>,
}

/// What one pass over the partitions of a fetch has asked of the store.
#[derive(Default)]
pub(super) struct RemotePass {
    /// Some partition has no result yet.
    pub(super) is_incomplete: bool,
    /// The most bytes that the reads can return for which even local records wait.
    pub(super) awaited_bytes: usize,
    used: Vec<ReadKey>,
}

impl RemoteReads {
    pub(super) fn expire(&mut self, now: MonoTime) {
        self.finished.retain(|_, (expiry, _)| now < *expiry);
    }

    /// Drops the results that a response has.
    pub(super) fn delivered(&mut self, pass: &RemotePass) {
        for key in &pass.used {
            self.finished.remove(key);
        }
    }

    fn keep(&mut self, now: MonoTime, key: ReadKey, outcome: Outcome) {
        let size = |outcome: &Outcome| outcome.as_ref().map_or(0, |records| records.bytes.len());
        let mut bytes = size(&outcome) + self.finished.values().map(|(_, other)| size(other)).sum::<usize>();
        while (bytes > KEPT_BYTES || self.finished.len() >= KEPT_RESULTS)
            && let Some((&oldest, (_, dropped))) = self.finished.iter().min_by_key(|(_, (expiry, _))| *expiry)
        {
            bytes -= size(dropped);
            self.finished.remove(&oldest);
        }
        self.finished.insert(key, (now + if outcome.is_ok() { RECORDS_KEPT } else { ERROR_KEPT }, outcome));
    }
}

impl Replicas {
    pub(super) fn store_wait(&self) -> Duration {
        Duration::from_millis(remote::setting(&self.node, "remote.fetch.max.wait.ms").unsigned_abs())
    }

    /// Returns the result of a read if it fits into a response that has `bytes` so far. Starts the read if there is none.
    pub(super) fn read_remotely(
        &mut self,
        fetch: &Fetch,
        wanted: &FetchPartition,
        offsets: Range<Offset>,
        bytes: usize,
        pass: &mut RemotePass,
    ) -> Option<Outcome> {
        let (partition, read_committed, now) = (wanted.partition, fetch.read_committed, self.node.env.mono());
        let last_epoch = self.partitions.get(partition)?.replica.log().epochs().latest();
        let max_bytes = wanted.max_bytes.min(fetch.max_bytes).min(MAX_BYTES);
        let key = ReadKey { partition, last_epoch, from: offsets.start, max_bytes, read_committed };

        let space = if bytes == 0 { usize::MAX } else { fetch.max_bytes.saturating_sub(bytes).min(wanted.max_bytes) };
        match self.remote_reads.finished.get(&key).filter(|(expiry, _)| now < *expiry) {
            None => {}
            // The high watermark of a follower has moved back.
            Some((_, Ok(records))) if records.end > offsets.end => {}
            Some((_, Ok(records))) if records.bytes.len() > space => return None,
            Some((_, outcome)) => {
                pass.used.push(key);
                return Some(outcome.clone());
            }
        }

        // The partitions before this one may fill the response.
        pass.is_incomplete = true;
        if bytes + pass.awaited_bytes >= fetch.max_bytes.max(1) {
            return None;
        }
        match self.start_read(key, offsets.end) {
            Ok(Some(awaited_until)) if now < awaited_until => pass.awaited_bytes += max_bytes.max(1),
            Ok(_) => {}
            Err(error) => return Some(Err(error)),
        }
        None
    }

    /// Returns until when it is worth waiting for the read, or for a place for it.
    fn start_read(&mut self, key: ReadKey, up_to: Offset) -> Result<Option<MonoTime>, ErrorCode> {
        let (ReadKey { partition, from, max_bytes, read_committed, .. }, now) = (key, self.node.env.mono());
        let RemoteReads { running, queued, .. } = &mut self.remote_reads;
        if let Some(until) = running.get(&key) {
            return Ok(Some(*until));
        }
        let rate = remote::setting(&self.node, "remote.log.manager.fetch.max.bytes.per.second");
        if !self.node.remote.fetch_quota.allows(now, rate) {
            return Ok(None);
        }
        if running.len() as i64 >= self.node.config.settings.remote_max_reads {
            queued.insert(partition);
            return Ok(running.values().copied().max());
        }

        let Some(span) = self.span(partition, from) else { return Ok(None) };
        let aborted = self.partitions.aborted_from(partition, span.offsets.end).filter(|_| read_committed);
        let local = (self.partitions.read(partition, span.offsets.end, max_bytes, up_to, true)?, aborted);
        let (node, done, until) = (self.node.clone(), self.partitions.done(), now + self.store_wait());
        self.remote_reads.running.insert(key, until);
        remote::spawn(&self.node, "remote-read", async move {
            let outcome = RemoteFetch { partition, up_to, max_bytes, read_committed, local }.run(&node, &span).await;
            let _ = done.send(Done::RemoteRead(Box::new((key, outcome)))).await;
        });
        Ok(Some(until))
    }

    pub(super) fn remote_read_ended(&mut self, (key, outcome): (ReadKey, Outcome)) {
        self.remote_reads.running.remove(&key);
        self.remote_reads.keep(self.node.env.mono(), key, outcome);
        for partition in std::mem::take(&mut self.remote_reads.queued).into_iter().chain([key.partition]) {
            if let Some(hosted) = self.partitions.get(partition) {
                self.waiting.moved(partition, &hosted.replica.log().ends(), true);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_results_make_room_for_new_ones() {
        for (size, kept) in [(MAX_BYTES, KEPT_BYTES / MAX_BYTES), (1, KEPT_RESULTS)] {
            let records = Records { bytes: vec![0; size].into(), end: Offset::ZERO, aborted: Vec::new() };
            let (mut reads, partition) = (RemoteReads::default(), TopicIdPartition::METADATA);
            for number in 0..kept + 2 {
                let from = Offset(number as i64);
                let key = ReadKey { partition, last_epoch: None, from, max_bytes: size, read_committed: false };
                reads.keep(MonoTime(number as u64), key, Ok(records.clone()));
            }
            assert_eq!((reads.finished.len(), reads.finished.keys().next().unwrap().from), (kept, Offset(2)));
        }
    }
}
