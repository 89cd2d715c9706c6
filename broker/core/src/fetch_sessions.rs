//! The partitions that clients fetch, kept between their requests (KIP-227).
//!
//! Without a session, each request lists all partitions of a follower or consumer, and each response describes them all, although few
//! have new records. With one, a request lists what has changed since the request before, and a response what is new.

use broker_types::{BrokerId, ErrorCode, MonoTime, Offset, TopicIdPartition};
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use std::collections::BTreeMap;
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

/// The sessions of one broker. `W` is what a request wants from one partition, and `K` is how it names the partition.
#[derive(Clone, PartialEq, Debug)]
pub struct FetchSessions<W, K = TopicIdPartition> {
    slots: usize,
    /// Chooses the ids. They are random because clients may still use those that this broker gave out before a restart.
    rng: ChaCha8Rng,
    sessions: BTreeMap<i32, Session<W, K>>,
    /// The number of partitions in all sessions.
    partitions: usize,
}

#[derive(Clone, PartialEq, Debug)]
struct Session<W, K> {
    /// `None` for a consumer.
    follower: Option<BrokerId>,
    /// The epoch of the last request.
    epoch: i32,
    last_used: MonoTime,
    partitions: BTreeMap<K, Partition<W>>,
    /// The last partition whose records were sent. The next response begins after it, because responses have a limited size.
    served: Option<K>,
}

#[derive(Clone, PartialEq, Debug)]
struct Partition<W> {
    wanted: W,
    /// What the client knows. `None` if the next response must contain the partition.
    sent: Option<PartitionState>,
}

impl<W: Clone, K: Clone + Ord> FetchSessions<W, K> {
    /// At most `slots` sessions exist at the same time.
    #[must_use]
    pub fn new(slots: usize, rng: ChaCha8Rng) -> Self {
        FetchSessions { slots, rng, sessions: BTreeMap::new(), partitions: 0 }
    }

    /// Begins a session with the partitions of a complete request. `None` if there is no room for it.
    pub fn begin(
        &mut self,
        now: MonoTime,
        follower: Option<BrokerId>,
        partitions: impl IntoIterator<Item = (K, W)>,
    ) -> Option<SessionEpoch> {
        let new = |wanted| Partition { wanted, sent: None };
        let partitions: BTreeMap<_, _> = partitions.into_iter().map(|(id, wanted)| (id, new(wanted))).collect();
        if partitions.is_empty() || !self.make_room(now, follower.is_some(), partitions.len()) {
            return None;
        }
        let mut id = 0;
        while id == 0 || self.sessions.contains_key(&id) {
            id = (self.rng.next_u32() >> 1) as i32;
        }
        self.partitions += partitions.len();
        self.sessions.insert(id, Session { follower, epoch: 0, last_used: now, partitions, served: None });
        Some(SessionEpoch { id, epoch: 0 })
    }

    /// Ends a session, if it exists.
    pub fn end(&mut self, id: i32) {
        if let Some(session) = self.sessions.remove(&id) {
            self.partitions -= session.partitions.len();
        }
    }

    /// Applies the changes in a request of a session. Returns everything that the client wants, in the order in which to read it.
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
        let before = session.partitions.len();
        for partition in forgotten {
            session.partitions.remove(&partition);
        }
        for (partition, wanted) in changed {
            session.partitions.insert(partition, Partition { wanted, sent: None });
        }
        (session.epoch, session.last_used) = (request.epoch, now);
        self.partitions = self.partitions - before + session.partitions.len();
        if self.partitions > MAX_PARTITIONS {
            self.end(request.id);
            return Err(ErrorCode::FetchSessionIdNotFound);
        }
        let all = session.partitions.iter().map(|(id, partition)| (id.clone(), partition.wanted.clone()));
        let mut all: Vec<_> = all.collect();
        let first = all.partition_point(|(id, _)| Some(id) <= session.served.as_ref());
        all.rotate_left(first);
        Ok(all)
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
        let partitions: usize = self.sessions.values().map(|session| session.partitions.len()).sum();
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
        if has_records {
            session.served = Some(partition.clone());
        }
        let Some(known) = session.partitions.get_mut(&partition) else { return true };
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
