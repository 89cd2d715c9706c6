//! Requests that wait: produce requests for the results of their partitions, fetches for records.

use crate::mailbox::replicas::{Fetch, FetchAnswer, FetchPartition};
use broker_core::partition::{Ends, ProduceResult, Read, RequestId};
use broker_core::purgatory::{Purgatory, Watch};
use broker_types::lean::LeanMap;
use broker_types::{ErrorCode, MonoTime, TopicIdPartition};
use tokio::sync::oneshot;

/// Bound on the partitions of one produce request.
const MAX_PARTITIONS: u64 = 1 << 16;
/// Bound on the partitions that all waiting fetches watch together. Fetches beyond it are answered at once.
const MAX_WATCHED: usize = 1 << 19;

#[derive(Default)]
pub(super) struct Waiting {
    last_id: u64,
    produces: LeanMap<u64, WaitingProduce>,
    fetches: LeanMap<u64, Box<WaitingFetch>>,
    /// The number of partitions in all `fetches`.
    watched: usize,
    purgatory: Purgatory<u64, TopicIdPartition>,
    /// Fetches to read again, in order.
    ready: Vec<u64>,
}

struct WaitingProduce {
    results: Vec<Option<ProduceResult>>,
    missing: usize,
    reply: oneshot::Sender<Vec<ProduceResult>>,
}

/// The result of reading a partition that had no new records.
#[derive(Clone, Copy)]
pub(super) struct Found {
    pub(super) read: Read,
    /// The partition need not be read again until it moves.
    pub(super) last_move: u64,
}

/// A fetch that is not answered yet.
pub(super) struct WaitingFetch {
    pub(super) id: u64,
    pub(super) fetch: Fetch,
    pub(super) reply: oneshot::Sender<Vec<FetchAnswer>>,
    /// What the last read found. Empty before the first one.
    pub(super) found: Vec<Option<Found>>,
    pub(super) has_waited: bool,
}

impl Waiting {
    /// Registers a produce request for `count` partitions and returns their ids. Refuses the request, and returns `None`,
    /// if `count` is too large or `max_waiting` others wait already.
    pub(super) fn add_produce(
        &mut self,
        count: usize,
        max_waiting: Option<i64>,
        reply: oneshot::Sender<Vec<ProduceResult>>,
    ) -> Option<impl Iterator<Item = RequestId> + use<>> {
        let id = self.new_id();
        let error = if count as u64 >= MAX_PARTITIONS {
            ErrorCode::InvalidRequest
        } else if max_waiting.is_some_and(|max| self.produces.len() as i64 >= max) {
            // Nothing was written, and the producer retries.
            ErrorCode::RequestTimedOut
        } else {
            self.produces.insert(id, WaitingProduce { results: vec![None; count], missing: count, reply });
            return Some((id * MAX_PARTITIONS..).map(RequestId));
        };
        let _ = reply.send(vec![ProduceResult::failed(error); count]);
        None
    }

    /// Stores one partition's result. The last one completes the request.
    pub(super) fn produced(&mut self, request: RequestId, result: ProduceResult) {
        let (id, index) = (request.0 / MAX_PARTITIONS, request.0 % MAX_PARTITIONS);
        let Some(produce) = self.produces.get_mut(&id) else { return };
        let slot = &mut produce.results[usize::try_from(index).expect("below the bound")];
        if slot.replace(result).is_none() {
            produce.missing -= 1;
        }
        if produce.missing == 0
            && let Some(done) = self.produces.remove(&id)
        {
            let results = done.results.into_iter().map(|result| result.expect("none is missing")).collect();
            let _ = done.reply.send(results);
        }
    }

    pub(super) fn new_fetch(&mut self, fetch: Fetch, reply: oneshot::Sender<Vec<FetchAnswer>>) -> Box<WaitingFetch> {
        Box::new(WaitingFetch { id: self.new_id(), fetch, reply, found: Vec::new(), has_waited: false })
    }

    /// Whether a fetch of `partitions` partitions may wait.
    pub(super) fn has_room(&mut self, partitions: usize) -> bool {
        if self.watched + partitions > MAX_WATCHED {
            self.remove_abandoned();
        }
        self.watched + partitions <= MAX_WATCHED
    }

    /// Keeps a fetch until one of `watches` is met or its deadline comes.
    pub(super) fn park(
        &mut self,
        fetch: Box<WaitingFetch>,
        watches: impl IntoIterator<Item = Watch<TopicIdPartition>>,
    ) {
        self.purgatory.park(fetch.id, fetch.fetch.deadline, watches);
        self.watched += fetch.fetch.partitions.len();
        self.fetches.insert(fetch.id, fetch);
    }

    /// Releases the fetches that waited for `partition` to reach `ends`; with `all`, every fetch that watches it.
    pub(super) fn moved(&mut self, partition: TopicIdPartition, ends: &Ends, all: bool) {
        self.purgatory.moved(partition, ends, all, &mut self.ready);
    }

    /// Adds a partition to a fetch and releases the fetch, unless it was answered.
    pub(super) fn add_partition(&mut self, id: u64, wanted: FetchPartition) {
        let Some(waiting) = self.fetches.get_mut(&id) else { return };
        waiting.fetch.partitions.push(wanted);
        self.watched += 1;
        if self.purgatory.cancel(id) {
            self.ready.push(id);
        }
    }

    /// Releases the fetches whose deadline has come.
    pub(super) fn expire(&mut self, now: MonoTime) {
        self.purgatory.expire(now, &mut self.ready);
    }

    pub(super) fn wakeup(&self) -> Option<MonoTime> {
        self.purgatory.wakeup()
    }

    /// Takes the ids of the released fetches.
    pub(super) fn take_ready(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.ready)
    }

    /// Takes out a released fetch; `None` if its client is gone.
    pub(super) fn take_fetch(&mut self, id: u64) -> Option<Box<WaitingFetch>> {
        let fetch = self.fetches.remove(&id)?;
        self.watched -= fetch.fetch.partitions.len();
        (!fetch.reply.is_closed()).then_some(fetch)
    }

    /// Removes the fetches whose clients are gone.
    pub(super) fn remove_abandoned(&mut self) {
        let gone = self.fetches.iter().filter(|(_, fetch)| fetch.reply.is_closed()).map(|(id, _)| *id);
        for id in gone.collect::<Vec<_>>() {
            self.purgatory.cancel(id);
            self.take_fetch(id);
        }
    }

    fn new_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }
}
