//! The partitions that clients fetch, kept between their requests (KIP-227).
//!
//! Without a session, each request lists all partitions of a follower or consumer, and each response describes them all, although few
//! have new records. With one, a request lists what has changed since the request before, and a response what is new.
//!
//! Kafka still reads all partitions of a session for each request. Here, a partition without news *rests*: requests leave it out
//! until its replica changes or the client lists it. The responses are the same, and idle partitions cost no time.

use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{BrokerEpoch, BrokerId, ErrorCode, MonoTime, Offset, TopicIdPartition};
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use std::time::Duration;

/// The most partitions in all sessions together.
const MAX_PARTITIONS: usize = 1 << 19;
/// When all slots are taken, a session makes room for a new one after this idle time, as in Kafka.
const EVICTION: Duration = Duration::from_secs(120);

/// A session and the epoch of one of its requests.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct SessionEpoch {
    /// At least 1.
    pub id: i32,
    /// 0 for the request that begins the session.
    pub epoch: i32,
}

/// What a response contains about a partition, besides its records.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct PartitionState {
    pub high_watermark: Option<Offset>,
    pub last_stable_offset: Option<Offset>,
    pub log_start: Option<Offset>,
}

/// The fields of a request that can change the answer for a resting partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Reader {
    /// `None` for a consumer.
    pub follower: Option<(BrokerId, Option<BrokerEpoch>)>,
    /// False if answers depend on more than the replicas, such as names of topics or racks.
    pub may_rest: bool,
}

/// A partition that has stopped resting in one session.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Woken<W> {
    pub wanted: W,
    /// `None` for a consumer.
    pub follower: Option<BrokerId>,
    /// The time of the last request that left the partition out.
    pub last_fetch: MonoTime,
    /// That request's number from [`FetchSessions::begin_reading`]. If it still waits, it must read the partition.
    pub reading: Option<u64>,
}

/// The sessions of one broker. `W` is what a request wants from one partition, and `K` is how it names the partition.
#[derive(Clone, PartialEq, Debug)]
pub struct FetchSessions<W, K = TopicIdPartition> {
    slots: usize,
    /// Chooses the ids. They are random because clients may still use those that this broker gave out before a restart.
    rng: ChaCha8Rng,
    sessions: LeanMap<i32, Session<W, K>>,
    /// The number of partitions in all sessions.
    partitions: usize,
    rests: Rests<W, K>,
}

#[derive(Clone, PartialEq, Debug)]
struct Rests<W, K> {
    /// Each resting partition with the id of its session.
    current: LeanSet<(K, i32)>,
    /// The rests that have ended since [`FetchSessions::take_woken`].
    ended: Vec<Woken<W>>,
}

#[derive(Clone, PartialEq, Debug)]
struct Session<W, K> {
    /// `None` for a consumer.
    follower: Option<BrokerId>,
    /// The epoch of the last request.
    epoch: i32,
    last_used: MonoTime,
    reader: Reader,
    /// The partitions that each request reads.
    awake: LeanMap<K, Partition<W>>,
    resting: LeanMap<K, Partition<W>>,
    /// The number of the last request, once it is being read.
    reading: Option<u64>,
    /// The partitions that woke between the arrival of the last request and its first read.
    missed: Vec<W>,
    /// The number of requests after the first. Unlike the epoch, it never starts again.
    requests: u64,
}

#[derive(Clone, PartialEq, Debug)]
struct Partition<W> {
    wanted: W,
    /// What the client knows. `None` if the next response must contain the partition.
    sent: Option<PartitionState>,
    /// The first request since the partition was added or got records.
    waits_since: u64,
}

impl<W: Clone, K: Clone + Ord> Session<W, K> {
    fn len(&self) -> usize {
        self.awake.len() + self.resting.len()
    }

    fn wake(&mut self, id: i32, key: &K, rests: &mut Rests<W, K>) {
        let Some(partition) = self.resting.remove(key) else { return };
        let Session { follower, last_used: last_fetch, reading, .. } = *self;
        rests.current.remove(&(key.clone(), id));
        rests.ended.push(Woken { wanted: partition.wanted.clone(), follower, last_fetch, reading });
        if reading.is_none() {
            self.missed.push(partition.wanted.clone());
        }
        self.awake.insert(key.clone(), partition);
    }

    fn wake_all(&mut self, id: i32, rests: &mut Rests<W, K>) {
        while let Some(key) = self.resting.keys().next().cloned() {
            self.wake(id, &key, rests);
        }
    }
}

impl<W: Clone, K: Clone + Ord> FetchSessions<W, K> {
    /// At most `slots` sessions exist at the same time.
    #[must_use]
    pub fn new(slots: usize, rng: ChaCha8Rng) -> Self {
        let rests = Rests { current: LeanSet::new(), ended: Vec::new() };
        FetchSessions { slots, rng, sessions: LeanMap::new(), partitions: 0, rests }
    }

    /// Begins a session with the partitions of a complete request. `None` if there is no room for it.
    pub fn begin(
        &mut self,
        now: MonoTime,
        follower: Option<BrokerId>,
        partitions: impl IntoIterator<Item = (K, W)>,
    ) -> Option<SessionEpoch> {
        let new = |wanted| Partition { wanted, sent: None, waits_since: 0 };
        let partitions: LeanMap<_, _> = partitions.into_iter().map(|(id, wanted)| (id, new(wanted))).collect();
        if partitions.is_empty() || !self.make_room(now, follower.is_some(), partitions.len()) {
            return None;
        }
        let mut id = 0;
        while id == 0 || self.sessions.contains_key(&id) {
            id = (self.rng.next_u32() >> 1) as i32;
        }
        self.partitions += partitions.len();
        let session = Session {
            follower,
            epoch: 0,
            last_used: now,
            reader: Reader::default(),
            awake: partitions,
            resting: LeanMap::new(),
            reading: None,
            missed: Vec::new(),
            requests: 0,
        };
        self.sessions.insert(id, session);
        Some(SessionEpoch { id, epoch: 0 })
    }

    /// Ends a session, if it exists.
    pub fn end(&mut self, id: i32) {
        if let Some(mut session) = self.sessions.remove(&id) {
            session.wake_all(id, &mut self.rests);
            self.partitions -= session.len();
        }
    }

    /// Records who sends a request, before its [`update`](Self::update). All partitions wake if that has changed.
    pub fn identify(&mut self, request: SessionEpoch, reader: Reader) {
        if let Some(session) = self.sessions.get_mut(&request.id)
            && session.reader != reader
            && session.follower == reader.follower.map(|(id, _)| id)
            && request.epoch == next_epoch(session.epoch)
        {
            session.wake_all(request.id, &mut self.rests);
            session.reader = reader;
        }
    }

    /// Applies the changes in a request of a session. Returns the partitions that do not rest, in the order in which to read them.
    ///
    /// # Errors
    /// FETCH_SESSION_ID_NOT_FOUND and INVALID_FETCH_SESSION_EPOCH, after which the client begins a new session.
    pub fn update(
        &mut self,
        now: MonoTime,
        request: SessionEpoch,
        follower: Option<BrokerId>,
        changed: impl IntoIterator<Item = (K, W)>,
        forgotten: impl IntoIterator<Item = K>,
    ) -> Result<Vec<(K, W)>, ErrorCode> {
        let session = self.sessions.get_mut(&request.id).filter(|session| session.follower == follower);
        let session = session.ok_or(ErrorCode::FetchSessionIdNotFound)?;
        if request.epoch != next_epoch(session.epoch) {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        let before = session.len();
        session.requests += 1;
        for partition in forgotten {
            session.wake(request.id, &partition, &mut self.rests);
            session.awake.remove(&partition);
        }
        for (partition, wanted) in changed {
            session.wake(request.id, &partition, &mut self.rests);
            let waits_since = session.awake.get(&partition).map_or(session.requests, |known| known.waits_since);
            session.awake.insert(partition, Partition { wanted, sent: None, waits_since });
        }
        (session.epoch, session.last_used, session.reading) = (request.epoch, now, None);
        session.missed.clear();
        self.partitions = self.partitions - before + session.len();
        if self.partitions > MAX_PARTITIONS {
            self.end(request.id);
            return Err(ErrorCode::FetchSessionIdNotFound);
        }

        // The partition that has waited longest comes first, because only there does a large batch fit (KIP-74).
        let all = session.awake.iter().map(|(id, partition)| (id.clone(), partition.wanted.clone()));
        let mut all: Vec<_> = all.collect();
        all.sort_by_cached_key(|(id, _)| session.awake[id].waits_since);
        Ok(all)
    }

    /// Whether any partition of a session rests.
    #[must_use]
    pub fn has_resting(&self, id: i32) -> bool {
        self.sessions.get(&id).is_some_and(|session| !session.resting.is_empty())
    }

    /// Gives a request the number for [`Woken::reading`]. Returns the partitions that woke since its [`update`](Self::update).
    pub fn begin_reading(&mut self, request: SessionEpoch, number: u64) -> Vec<W> {
        let Some(session) = self.respond(request).session else { return Vec::new() };
        session.reading = Some(number);
        std::mem::take(&mut session.missed)
    }

    /// Lets a partition without records rest, if the client has its `state` already. Returns whether it rests. The caller must
    /// then call [`wake`](Self::wake) when the replica changes.
    pub fn rest(&mut self, request: SessionEpoch, key: K, state: PartitionState) -> bool {
        let Some(session) = self.respond(request).session else { return false };
        let may_rest =
            session.reader.may_rest && session.awake.get(&key).is_some_and(|known| known.sent == Some(state));
        if may_rest {
            session.resting.extend(session.awake.remove_entry(&key));
            self.rests.current.insert((key, request.id));
        }
        may_rest
    }

    /// Ends the rest of a partition in all sessions.
    pub fn wake(&mut self, key: &K) {
        while let Some(&(_, id)) = self.rests.current.range((key.clone(), 0)..).next().filter(|(next, _)| next == key) {
            self.sessions.get_mut(&id).expect("rests end with their session").wake(id, key, &mut self.rests);
        }
    }

    /// Takes the rests that have ended: by [`wake`](Self::wake), by a request, or with their session.
    pub fn take_woken(&mut self) -> Vec<Woken<W>> {
        std::mem::take(&mut self.rests.ended)
    }

    /// Begins the response to a request.
    pub fn respond(&mut self, request: SessionEpoch) -> Responding<'_, W, K> {
        // The client may have sent another request since, or the session may have ended.
        Responding { session: self.sessions.get_mut(&request.id).filter(|session| session.epoch == request.epoch) }
    }

    /// Ends sessions until there is room for another one. A follower may take the place of a consumer.
    fn make_room(&mut self, now: MonoTime, is_follower: bool, partitions: usize) -> bool {
        if partitions > MAX_PARTITIONS {
            return false;
        }
        while self.sessions.len() >= self.slots || self.partitions + partitions > MAX_PARTITIONS {
            let may_end = |session: &Session<W, K>| {
                now.since(session.last_used) >= EVICTION || (is_follower && session.follower.is_none())
            };
            let candidates = self.sessions.iter().filter(|(_, session)| may_end(session));
            let Some((&id, _)) = candidates.min_by_key(|(_, session)| session.last_used) else { return false };
            self.end(id);
        }
        true
    }

    /// Panics if the number of partitions is wrong.
    pub fn check_invariants(&self) {
        let partitions: usize = self.sessions.values().map(Session::len).sum();
        let resting: usize = self.sessions.values().map(|session| session.resting.len()).sum();
        assert_eq!(self.rests.current.len(), resting, "resting partitions");
        assert_eq!(self.partitions, partitions, "partitions in {} sessions", self.sessions.len());
        assert!(self.sessions.len() <= self.slots && partitions <= MAX_PARTITIONS, "too many sessions or partitions");
    }
}

/// The epochs of a session's requests are 0, 1, 2, and so on; after the largest number comes 1.
#[must_use]
pub fn next_epoch(epoch: i32) -> i32 {
    epoch.checked_add(1).unwrap_or(1)
}

/// Decides which partitions a response contains.
pub struct Responding<'a, W, K = TopicIdPartition> {
    session: Option<&'a mut Session<W, K>>,
}

impl<W, K: Clone + Ord> Responding<'_, W, K> {
    /// Returns whether the client must get this answer. `state` is `None` for an error, and for anything else that is always news.
    pub fn includes(&mut self, partition: K, state: Option<PartitionState>, has_records: bool) -> bool {
        let Some(session) = &mut self.session else { return true };
        let known = session.awake.get_mut(&partition).or_else(|| session.resting.get_mut(&partition));
        let Some(known) = known else { return true };
        if has_records {
            known.waits_since = session.requests + 1;
        }
        let is_new = state.is_none() || known.sent != state;
        known.sent = state;
        is_new || has_records
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_types::{NodeId, TopicId};
    use rand_core::SeedableRng;

    const NOW: MonoTime = MonoTime(0);

    fn sessions(slots: usize) -> FetchSessions<char> {
        FetchSessions::new(slots, ChaCha8Rng::seed_from_u64(1))
    }

    fn partition(partition: i32) -> TopicIdPartition {
        TopicIdPartition { topic: TopicId::default(), partition }
    }

    fn state(end: i64) -> Option<PartitionState> {
        let end = Some(Offset(end));
        Some(PartitionState { high_watermark: end, last_stable_offset: end, log_start: Some(Offset::ZERO) })
    }

    fn partitions(count: i32) -> impl Iterator<Item = (TopicIdPartition, char)> {
        (0..count).map(|number| (partition(number), 'a'))
    }

    #[test]
    fn a_response_contains_what_changed_in_the_log_or_in_the_request() {
        let mut sessions = sessions(1);
        let first = sessions.begin(NOW, None, partitions(3)).unwrap();
        let mut response = sessions.respond(first);
        assert!((0..3).all(|number| response.includes(partition(number), state(5), false)), "the first has everything");

        let second = SessionEpoch { epoch: 1, ..first };
        let wanted = sessions.update(NOW, second, None, [(partition(1), 'b')], [partition(2)]).unwrap();
        assert_eq!(wanted, [(partition(0), 'a'), (partition(1), 'b')]);
        let mut response = sessions.respond(second);
        assert!(!response.includes(partition(0), state(5), false), "nothing is new");
        assert!(
            response.includes(partition(1), state(5), false),
            "the client may not know the state that it was sent before"
        );

        let third = SessionEpoch { epoch: 2, ..first };
        sessions.update(NOW, third, None, [], []).unwrap();
        let mut response = sessions.respond(third);
        assert!(response.includes(partition(0), state(6), false), "a new high watermark");
        assert!(response.includes(partition(1), None, false), "an error");
        assert!(response.includes(partition(1), state(5), false), "after an error");
        assert!(response.includes(partition(1), state(5), true), "records");
        sessions.check_invariants();
    }

    #[test]
    fn partitions_with_records_are_read_last_next_time() {
        let mut sessions = sessions(1);
        let first = sessions.begin(NOW, None, partitions(3)).unwrap();
        sessions.respond(first).includes(partition(0), state(5), true);
        let wanted = sessions.update(NOW, SessionEpoch { epoch: 1, ..first }, None, [], []).unwrap();
        assert_eq!(wanted.iter().map(|(id, _)| id.partition).collect::<Vec<_>>(), [1, 2, 0]);
    }

    #[test]
    fn a_partition_that_was_passed_over_comes_first_even_if_the_request_repeats_it() {
        let mut sessions = sessions(1);
        let first = sessions.begin(NOW, None, partitions(4)).unwrap();
        for served in [1, 3] {
            sessions.respond(first).includes(partition(served), state(5), true);
        }
        let second = SessionEpoch { epoch: 1, ..first };
        let wanted = sessions.update(NOW, second, None, partitions(4), [partition(0)]).unwrap();
        assert_eq!(wanted.iter().map(|(id, _)| id.partition).collect::<Vec<_>>(), [2, 0, 1, 3]);
    }

    const FOLLOWER: Option<BrokerId> = Some(NodeId(1));
    const READER: Reader = Reader { follower: Some((NodeId(1), Some(BrokerEpoch(7)))), may_rest: true };

    /// Sends the next request without changes, at the time of its epoch. Returns the partitions to read.
    fn repeat(sessions: &mut FetchSessions<char>, request: &mut SessionEpoch, reader: Reader) -> Vec<i32> {
        request.epoch += 1;
        sessions.identify(*request, reader);
        let now = MonoTime(request.epoch.try_into().unwrap());
        let wanted = sessions.update(now, *request, FOLLOWER, [], []).unwrap();
        sessions.check_invariants();
        wanted.iter().map(|(id, _)| id.partition).collect()
    }

    /// A session whose partitions all rest, after the request of epoch 1.
    fn resting(count: i32) -> (FetchSessions<char>, SessionEpoch) {
        let mut sessions = sessions(1);
        let mut request = sessions.begin(NOW, FOLLOWER, partitions(count)).unwrap();
        assert!(partitions(count).all(|(id, _)| sessions.respond(request).includes(id, state(5), false)));
        repeat(&mut sessions, &mut request, READER);
        for (id, _) in partitions(count) {
            assert!(!sessions.rest(request, id, state(6).unwrap()), "the client lacks this state");
            assert!(sessions.rest(request, id, state(5).unwrap()));
            assert!(!sessions.respond(request).includes(id, state(5), false));
        }
        (sessions, request)
    }

    #[test]
    fn requests_read_only_the_partitions_that_woke_and_these_take_turns() {
        let (mut sessions, mut request) = resting(5000);
        assert!(repeat(&mut sessions, &mut request, READER).is_empty());
        sessions.wake(&partition(9));
        assert_eq!(sessions.begin_reading(request, 77), ['a'], "it woke while the request was on its way");
        sessions.wake(&partition(3));
        let woken = |reading| Woken { wanted: 'a', follower: FOLLOWER, last_fetch: MonoTime(2), reading };
        assert_eq!(sessions.take_woken(), [woken(None), woken(Some(77))]);
        sessions.respond(request).includes(partition(3), state(6), true);
        assert_eq!(repeat(&mut sessions, &mut request, READER), [9, 3]);
    }

    #[test]
    fn every_end_of_a_rest_reports_the_last_fetch_that_covered_the_partition() {
        let (mut sessions, request) = resting(3);
        let next = SessionEpoch { epoch: 2, ..request };
        let wanted = sessions.update(MonoTime(2), next, FOLLOWER, [(partition(0), 'b')], [partition(1)]).unwrap();
        assert_eq!(wanted, [(partition(0), 'b')]);
        assert!(sessions.begin_reading(next, 1).is_empty());
        sessions.end(next.id);
        sessions.check_invariants();
        assert_eq!(sessions.take_woken().iter().map(|woken| woken.last_fetch.0).collect::<Vec<_>>(), [1, 1, 2]);
    }

    #[test]
    fn another_broker_epoch_or_kind_of_request_wakes_all_partitions() {
        let restarted = Reader { follower: Some((NodeId(1), Some(BrokerEpoch(8)))), ..READER };
        for reader in [restarted, Reader { may_rest: false, ..READER }] {
            let (mut sessions, mut request) = resting(2);
            assert_eq!(repeat(&mut sessions, &mut request, reader), [0, 1]);
            assert_eq!(sessions.rest(request, partition(0), state(5).unwrap()), reader.may_rest);
        }
    }

    #[test]
    fn a_request_out_of_order_or_from_another_client_is_refused() {
        let mut sessions = sessions(1);
        let first = sessions.begin(NOW, Some(NodeId(1)), partitions(1)).unwrap();
        let second = SessionEpoch { epoch: 1, ..first };
        let mut update = |request, follower| sessions.update(NOW, request, follower, [], []).map(|wanted| wanted.len());
        assert_eq!(update(second, Some(NodeId(2))), Err(ErrorCode::FetchSessionIdNotFound));
        assert_eq!(update(second, Some(NodeId(1))), Ok(1));
        assert_eq!(update(second, Some(NodeId(1))), Err(ErrorCode::InvalidFetchSessionEpoch), "sent twice");
        sessions.end(first.id);
        let late = sessions.respond(second).includes(partition(0), state(0), false);
        assert!(late, "without its session, a response has everything");
        assert_eq!(next_epoch(i32::MAX), 1);
    }

    #[test]
    fn a_full_cache_has_room_for_followers_and_after_a_while_for_everyone() {
        let mut sessions = sessions(2);
        let follower = sessions.begin(NOW, Some(NodeId(1)), partitions(1)).unwrap();
        let consumer = sessions.begin(NOW, None, partitions(1)).unwrap();
        assert_eq!(sessions.begin(NOW, None, partitions(1)), None);
        assert!(sessions.begin(NOW, Some(NodeId(2)), partitions(1)).is_some());
        assert!(!sessions.sessions.contains_key(&consumer.id) && sessions.sessions.contains_key(&follower.id));
        assert!(sessions.begin(NOW + EVICTION, None, partitions(1)).is_some());
        let count = sessions.sessions.len();
        assert_eq!(sessions.begin(NOW + EVICTION, Some(NodeId(1)), partitions(MAX_PARTITIONS as i32 + 1)), None);
        assert_eq!(sessions.sessions.len(), count, "no session ends for one that is too large");
        sessions.check_invariants();
    }
}
