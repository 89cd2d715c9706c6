//! How long each step of a recovery may take once the nodes that it needs are available.

use crate::evidence::context::Context;
use crate::evidence::health::RecoveryTimers;
use std::time::Duration;

/// The longest time for which a leader of the quorum holds a fetch.
const METADATA_FETCH_WAIT: Duration = Duration::from_millis(500);
/// The time that a node may need to pass an event between its threads, and for its shortest retry backoffs.
const PROCESSING: Duration = Duration::from_millis(200);
/// Split votes are random, so an election gets several attempts.
const ELECTION_ROUNDS: u32 = 3;
/// A broker asks random voters for the new controller, and each silent voter costs one request timeout.
const DISCOVERY_ATTEMPTS: u32 = 12;
/// A coordinator waits this long before it repeats a marker that was refused.
const MARKER_RETRY: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) timers: RecoveryTimers,
    /// The slowest network round trip and the slowest sync.
    request: Duration,
    /// See [`crate::Patience::commit`].
    commit: Duration,
}

/// A working clock may be a tenth too slow.
fn on_slow_clock(timeout: Duration) -> Duration {
    timeout + timeout / 9
}

impl Limits {
    /// `None` if the settings are unknown, or the network can delay messages for too long.
    pub(crate) fn of(ctx: &Context) -> Option<Self> {
        let (timers, patience) = ctx.recovery_timers.zip(ctx.patience)?;
        let ten_requests = patience.high_watermark.saturating_sub(timers.replica_fetch_wait);
        Some(Limits { timers, request: ten_requests / 10, commit: patience.commit })
    }

    /// The limit for a short chain of requests, such as a commit of the quorum.
    pub(crate) fn exchange(&self) -> Duration {
        self.request * 10 + PROCESSING
    }

    /// The limit for a broker to fetch a committed metadata record and its high watermark.
    fn metadata(&self) -> Duration {
        self.exchange() + METADATA_FETCH_WAIT * 2
    }

    /// `None` if the quorum's timeouts leave too little time for votes, so that elections can fail without end.
    pub(crate) fn election(&self) -> Option<Duration> {
        let RecoveryTimers { quorum_fetch, election, election_backoff, quorum_request, .. } = self.timers;
        let shortest = election.min(quorum_request).min(quorum_fetch.saturating_sub(METADATA_FETCH_WAIT));

        // A leader without a majority resigns after 1.5 fetch timeouts. A voter that loses returns to its old leader.
        let round = quorum_fetch + election * 2 + election_backoff;
        let limit = on_slow_clock(quorum_fetch * 3 / 2 + round * ELECTION_ROUNDS) + self.exchange();
        (shortest > self.request * 4).then_some(limit)
    }

    /// The preferred successor starts an election at once. If it is unavailable, the next one does after a backoff.
    pub(crate) fn handover(&self, are_all_voters_available: bool) -> Duration {
        let backoff = if are_all_voters_available { Duration::ZERO } else { self.timers.election_backoff };
        on_slow_clock(backoff) + self.exchange()
    }

    pub(crate) fn discovery(&self) -> Duration {
        on_slow_clock(self.timers.quorum_fetch + self.timers.quorum_request * DISCOVERY_ATTEMPTS)
    }

    /// Apache Kafka looks for expired sessions eight times per session. One more heartbeat can pass a one-way fault.
    pub(crate) fn fencing(&self) -> Duration {
        on_slow_clock(self.timers.session * 9 / 8 + self.timers.heartbeat_interval) + self.exchange() * 2
    }

    /// The limit for a broker to apply a new role. It may first have to write files for all other partitions.
    pub(crate) fn role_change(&self, partitions: u32) -> Duration {
        self.metadata() + self.exchange() + self.request * 2 * partitions
    }

    /// A leader looks for lagging followers twice per `replica.lag.time.max.ms`.
    pub(crate) fn isr_shrink(&self, partitions: u32) -> Duration {
        on_slow_clock(self.timers.replica_lag * 3 / 2) + self.role_change(partitions) + self.exchange()
    }

    /// The limit for each step of a controlled shutdown: a heartbeat, a metadata change, and the next heartbeat.
    pub(crate) fn shutdown_step(&self, partitions: u32) -> Duration {
        on_slow_clock(self.timers.heartbeat_interval * 2) + self.role_change(partitions) + self.exchange()
    }

    /// A new coordinator may wait until its log is committed, and then reads that log.
    pub(crate) fn coordinator_load(&self, partitions: u32) -> Duration {
        self.commit * 2 + self.role_change(partitions)
    }

    /// `None` if the controller does not restore preferred leaders.
    pub(crate) fn preferred_election(&self) -> Option<Duration> {
        Some(on_slow_clock(self.timers.preferred_election?) + self.exchange() * 2)
    }

    /// How long a broker's request to a controller can hang. Our broker derives that timeout from the session.
    pub(crate) fn controller_request(&self) -> Duration {
        on_slow_clock(self.timers.controller_request.max(self.timers.session))
    }

    /// Markers share their requests, so a marker can wait for a request that hangs, and then hang in its own request.
    pub(crate) fn markers(&self) -> Duration {
        self.timers.request * 2 + MARKER_RETRY
    }
}
