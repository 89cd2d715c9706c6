//! Everything that one broker does for share groups as the leader of partitions: sessions, waiting fetches, and loaded partitions.
//!
//! A leader has no list of members. Its only fence is the share session. A request first has its acknowledgements stored, and then
//! fetches. A *tenure* lasts from the load of a share partition until the leadership ends, a write is fenced, or the group's last
//! session on this broker ends.

mod fetches;
mod sessions;
mod tenures;

pub use super::partition::LogBatch;
use crate::authorizer::Rights;
use crate::coordinator::{Now, RequestId, Timers};
use crate::metadata::{GroupSettings, MetadataImage};
use crate::partition::{Leadership, OffsetRequest};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::ShareKey;
use broker_types::{ErrorCode, GroupId, LeaderEpoch, MemberId, MonoTime, Observation, Offset, TopicIdPartition};
use broker_wire::messages::share::{ShareFetchRequest, ShareFetchResponse};
use broker_wire::{Request, Response};
use fetches::Fetch;
use sessions::Session;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tenures::Tenure;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct TenureId(u64);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ConnectionId(pub u64);

/// ShareFetch, or ShareAcknowledge in the form of one.
#[derive(Clone, PartialEq, Debug)]
pub struct ShareRequest {
    pub connection: ConnectionId,
    /// `None` without an authorizer.
    pub rights: Option<Arc<Rights>>,
    pub is_fetch: bool,
    pub body: ShareFetchRequest,
}

#[derive(Clone, PartialEq, Debug)]
#[allow(clippy::large_enum_variant)]
pub enum Input {
    Request(RequestId, ShareRequest),
    Closed(ConnectionId),
    Metadata(MetadataImage),
    Leadership(TenureId, Option<Leadership>),
    /// The answer to [`Output::AskCoordinator`].
    State(TenureId, Response),
    /// The answer to [`Output::FindStart`]; `None` if no record is that new.
    Start(TenureId, Result<Option<Offset>, ErrorCode>),
    Read(TenureId, Result<Vec<LogBatch>, ErrorCode>),
    Wakeup,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LogRead {
    pub partition: TopicIdPartition,
    pub epoch: LeaderEpoch,
    pub from: Offset,
    /// The first batch is read even if it is larger.
    pub max_bytes: usize,
    pub read_committed: bool,
}

#[derive(Clone, PartialEq, Debug)]
#[allow(clippy::large_enum_variant)]
pub enum Output {
    /// Report the leadership of this partition now, and each change until [`Output::Unwatch`].
    Watch(TenureId, TopicIdPartition),
    Unwatch(TenureId),
    AskCoordinator(TenureId, ShareKey, Request),
    FindStart(TenureId, TopicIdPartition, OffsetRequest),
    Read(TenureId, LogRead),
    /// These bytes of the read in the current input belong into a response.
    Attach(RequestId, TopicIdPartition, Vec<Range<usize>>),
    /// A response without its bytes.
    Reply(RequestId, ShareFetchResponse),
    Observe(Observation),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Timer {
    Fetch(RequestId),
    Locks(TenureId),
    /// No write begins before it, because the last one failed.
    Backoff(TenureId),
    /// A read that found nothing is repeated.
    Reread(TenureId),
}

/// See the module's documentation.
#[derive(Clone, PartialEq, Debug)]
pub struct ShareLeader {
    settings: GroupSettings,
    max_sessions: usize,
    image: MetadataImage,
    now: Now,
    sessions: LeanMap<(GroupId, MemberId), Session>,
    fetches: LeanMap<RequestId, Fetch>,
    tenures: LeanMap<TenureId, Tenure>,
    /// The same by group and partition.
    loaded: LeanMap<GroupId, LeanMap<TopicIdPartition, TenureId>>,
    next_tenure: u64,
    /// The tenures that the current step has changed.
    changed: LeanSet<TenureId>,
    timers: Timers<Timer>,
}

impl ShareLeader {
    #[must_use]
    pub fn new(now: Now, settings: GroupSettings, max_sessions: usize, image: MetadataImage) -> Self {
        ShareLeader {
            settings,
            max_sessions,
            image,
            now,
            sessions: LeanMap::new(),
            fetches: LeanMap::new(),
            tenures: LeanMap::new(),
            loaded: LeanMap::new(),
            next_tenure: 0,
            changed: LeanSet::new(),
            timers: Timers::default(),
        }
    }

    /// Applies one input and appends the resulting outputs to `out`.
    pub fn step(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        self.now = now;
        match input {
            Input::Request(id, request) => self.request(id, &request, out),
            Input::Closed(connection) => self.connection_closed(connection, out),
            Input::Metadata(image) => self.metadata_changed(image),
            Input::Leadership(id, leadership) => self.leadership_changed(id, leadership, out),
            Input::State(id, response) => self.coordinator_answered(id, &response, out),
            Input::Start(id, start) => self.start_found(id, start, out),
            Input::Read(id, batches) => self.records_read(id, batches, out),
            Input::Wakeup => {
                while let Some(timer) = self.timers.pop(now.mono) {
                    match timer {
                        Timer::Fetch(id) => self.continue_fetch(id, out),
                        Timer::Reread(id) => {
                            self.tenures.entry(id).and_modify(|tenure| tenure.unreadable = None);
                            self.changed.insert(id);
                        }
                        Timer::Locks(id) | Timer::Backoff(id) => _ = self.changed.insert(id),
                    }
                }
            }
        }
        while let Some(id) = self.changed.pop_first() {
            self.continue_tenure(id, out);
        }
    }

    #[must_use]
    pub fn wakeup(&self) -> Option<MonoTime> {
        self.timers.next()
    }

    /// The number of sessions, and of loaded share partitions.
    #[must_use]
    pub fn size(&self) -> (usize, usize) {
        (self.sessions.len(), self.tenures.len())
    }

    /// # Panics
    ///
    /// When an invariant is broken.
    pub fn check_invariants(&self) {
        assert_eq!(self.loaded.values().map(LeanMap::len).sum::<usize>(), self.tenures.len());
        for tenure in self.tenures.values() {
            assert!(
                tenure.waiting.iter().all(|id| self.fetches.contains_key(id)),
                "{} has answered fetches",
                tenure.key
            );
            tenure.records.iter().for_each(|records| records.check_invariants());
        }
        for (id, fetch) in &self.fetches {
            assert!(fetch.is_busy() || self.timers.contains(&Timer::Fetch(*id)), "nothing ends {fetch:?}");
        }
    }
}

/// The pause after a failed write, or after a read that found nothing.
const BACKOFF: Duration = Duration::from_millis(500);

/// The error of a share coordinator or of a replica, as Kafka's clients expect it.
fn for_clients(error: ErrorCode) -> ErrorCode {
    use ErrorCode as E;
    match error {
        E::FencedLeaderEpoch | E::FencedStateEpoch | E::UnknownLeaderEpoch | E::OffsetNotAvailable => {
            E::NotLeaderOrFollower
        }
        E::NotCoordinator | E::CoordinatorLoadInProgress | E::NetworkException | E::RequestTimedOut => {
            E::CoordinatorNotAvailable
        }
        // The group has no state for this partition.
        E::InvalidRequest => E::UnknownServerError,
        other => other,
    }
}
