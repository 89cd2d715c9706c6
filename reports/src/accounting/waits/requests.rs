//! What a waiting client was doing, and why its requests were slow or failed.

use super::cluster::{Hosts, How};
use super::{BACKOFF, Cluster, End, INSTANT, Reason, Timer};
use crate::account::{Activity, Claim, Delay, LinkKind, Target};
use crate::accounting::spans::{Span, joined, overlap};
use broker_types::{CoordinatorKind, ErrorCode, NodeId, TopicIdPartition};
use checker::Conditions;
use std::cmp::Reverse;
use std::time::Duration;

/// A slow Produce request is followed into this many partitions of its broker.
const MOST_PARTITIONS: usize = 4;
const OF_READS: &[&str] = &["Fetch", "ListOffsets", "OffsetForLeaderEpoch", "OffsetFetch"];
const OF_WRITES: &[&str] = &["Produce", "InitProducerId", "AddPartitionsToTxn"];
const OF_COMMITS: &[&str] = &["AddOffsetsToTxn", "TxnOffsetCommit", "EndTxn", "OffsetCommit"];
const OF_MEMBERS: &[&str] =
    &["JoinGroup", "SyncGroup", "Heartbeat", "LeaveGroup", "ConsumerGroupHeartbeat", "StreamsGroupHeartbeat"];
const OF_LOOKUPS: &[&str] = &["Metadata", "FindCoordinator"];

/// What a client has to do to end a wait.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    Write(TopicIdPartition),
    Read(TopicIdPartition),
    Join,
    /// A member has to stay in its group, or to notice a rebalance.
    Heartbeat,
    EndTransaction,
}

impl Need {
    /// The requests that do the work itself.
    fn apis(self) -> &'static [&'static str] {
        match self {
            Need::Write(_) => OF_WRITES,
            Need::Read(_) => OF_READS,
            Need::Join => OF_MEMBERS,
            Need::Heartbeat => &OF_MEMBERS[1..],
            Need::EndTransaction => OF_COMMITS,
        }
    }

    /// Whether a client may have to finish a request of this API first. An application that commits or copies records
    /// does not poll meanwhile.
    fn can_wait_for(self, api: &str) -> bool {
        let earlier: &[&[&str]] = match self {
            Need::Write(_) => &[OF_LOOKUPS, &OF_COMMITS[..3]],
            Need::Read(_) => &[OF_LOOKUPS, OF_WRITES, OF_COMMITS, &OF_MEMBERS[..2]],
            Need::Join | Need::Heartbeat => &[OF_LOOKUPS, OF_WRITES, OF_COMMITS, &["OffsetFetch"]],
            Need::EndTransaction => &[OF_LOOKUPS, OF_WRITES],
        };
        earlier.iter().any(|apis| apis.contains(&api))
    }
}

impl Cluster<'_> {
    /// Why these clients did not do what a wait needed during `window`. The whole wait lasted until `wait_end`.
    pub(super) fn of_clients(&self, hosts: &Hosts, need: Need, window: Span, wait_end: Duration) -> Vec<Reason> {
        let mut all = Reason::wait(window, String::new());
        all.because.extend(self.stops_of(hosts).iter().filter_map(|stop| stop.reason(window)));

        let delays = self.timeline.client_delays.iter().take_while(|delay| delay.from < window.1);
        let delays = delays.filter(|delay| delay.to > window.0 && hosts.contains(&delay.client));
        let mut ranked: Vec<_> = delays.filter_map(|delay| Some((self.rank(delay, need, wait_end)?, delay))).collect();
        ranked.sort_by_key(|(rank, delay)| (*rank, Reverse(delay.to.min(window.1) - delay.from.max(window.0))));

        for (_, delay) in &ranked {
            all.explain_rest(&|rest| Vec::from_iter(self.explain_delay(delay, rest).filter(Reason::is_explained)));
        }
        // The requests of an application are held or refused before they reach the network.
        if self.timeline.context.is_from_wire {
            all.explain_rest(&|rest| self.hit_messages(need.apis(), None, rest));
        }
        for (_, delay) in &ranked {
            all.explain_rest(&|rest| Vec::from_iter(self.explain_delay(delay, rest)));
        }
        all.because
    }

    /// How directly a delay stood in the way, from 0. `None` if the delay has nothing to do with the wait.
    fn rank(&self, delay: &Delay, need: Need, wait_end: Duration) -> Option<u8> {
        // A wait that ended during a delay did not depend on that delay, unless the wait was cut short.
        let is_cut_short = self.facts.traffic_end.is_some_and(|end| end <= wait_end);
        let is_over_in_time = delay.to <= wait_end + INSTANT || is_cut_short;

        let api = match delay.activity.api() {
            Some(api) => api,
            None if delay.activity == Activity::Processing => return (!matches!(need, Need::Write(_))).then_some(0),
            None => return is_over_in_time.then_some(3),
        };
        if !need.apis().contains(&api) {
            // The scenario's own clients wait for their writes and commits.
            let blocks = !self.timeline.context.is_from_wire && !OF_LOOKUPS.contains(&api) && api != "OffsetCommit";
            return (need.can_wait_for(api) && (is_over_in_time || blocks)).then_some(2);
        }

        let (Need::Write(id) | Need::Read(id)) = need else { return Some(1) };
        let broker = self.broker_of(delay)?;
        let is_needed = match &delay.target {
            Target::Partition(other) => *other == id,
            Target::Other if api != "InitProducerId" => {
                let mut earlier = self.states_during(id, (Duration::ZERO, delay.to));
                let leads = self.state_at(id, delay.from).is_some_and(|state| state.leader == Some(broker));
                leads || is_over_in_time && earlier.any(|(_, state)| state.replicas.contains(&broker))
            }
            _ => true,
        };
        is_needed.then_some(1)
    }

    fn broker_of(&self, delay: &Delay) -> Option<NodeId> {
        let name = delay.activity.broker()?;
        self.timeline.nodes.iter().find(|(_, other)| *other == name).map(|(node, _)| *node)
    }

    fn explain_delay(&self, delay: &Delay, window: Span) -> Option<Reason> {
        let span = overlap((delay.from, delay.to), window)?;
        let claim = Claim::Client { client: delay.client.clone(), activity: delay.activity.clone() };
        let mut reason = Reason::new(claim, span, Vec::new());
        let Some(broker) = self.broker_of(delay) else { return Some(reason) };

        match &delay.activity {
            Activity::LongPoll { .. } => return Some(reason),
            Activity::Retrying { error, .. } => {
                reason.because = self.of_error(delay, error, broker, span);
                reason.end_with_last_cause();
                return Some(reason);
            }
            _ => {}
        }

        let apis = Vec::from_iter(delay.activity.api());
        reason.because = self.unavailable(broker, Conditions::CLIENTS, span);
        reason.explain_rest(&|rest| self.hit_messages(&apis, Some(broker), rest));
        reason.explain_rest(&|rest| {
            self.of_request(delay, broker, rest).into_iter().filter(Reason::is_explained).collect()
        });
        if let (Target::Group(group), Some("JoinGroup")) = (&delay.target, delay.activity.api()) {
            reason = self.explain_rebalance(reason, group, (delay.from, delay.to));
            if delay.activity.is_rebalance() {
                return Some(reason);
            }
        }
        reason.explain_rest(&|rest| self.hindrances(broker, Conditions::CLIENTS, rest));
        if reason.because.is_empty() {
            // TCP backs off, so a request can stay stuck after its broker is back.
            let earlier = self.absences(broker, Conditions::CLIENTS, (delay.from, span.0));
            reason.because.extend(earlier.flat_map(|(_, absence)| self.blame_for(absence)));
        }

        if matches!(delay.activity, Activity::Unanswered { .. }) && delay.to <= window.1 {
            reason.end = Some(self.end_of_connection(delay, broker));
        }
        Some(reason.or_unknown())
    }

    /// What a broker had to wait for before it could answer.
    fn of_request(&self, delay: &Delay, broker: NodeId, window: Span) -> Vec<Reason> {
        match (&delay.target, delay.activity.api()) {
            (Target::Group(group), _) => self.of_coordinator(CoordinatorKind::Group, group, window),
            (Target::Transaction(id), _) => self.of_coordinator(CoordinatorKind::Transaction, id, window),
            (_, Some("Fetch" | "ListOffsets")) => self.store_faults(broker, window),
            (_, Some("Produce")) => {
                // A broker answers the requests of a connection in order, so any of the client's partitions can block.
                let mut found = Vec::new();
                for id in self.written_by(&delay.client) {
                    let mut states = self.states_during(id, (delay.from, window.1));
                    if found.len() < MOST_PARTITIONS && states.any(|(_, state)| state.leader == Some(broker)) {
                        found.extend(self.without_commits(id, window));
                    }
                }
                Reason::first_of(
                    window,
                    &[
                        &|_| found.iter().filter(|reason| reason.is_explained()).cloned().collect(),
                        &|rest| self.of_own_coordinator(&delay.client, rest),
                        &|rest| self.without_metadata(broker, rest),
                    ],
                )
            }
            _ => Vec::new(),
        }
    }

    fn of_error(&self, delay: &Delay, error: &str, broker: NodeId, window: Span) -> Vec<Reason> {
        let is = |code: ErrorCode| error == code.name();
        match &delay.target {
            Target::Group(group) if is(ErrorCode::UnstableOffsetCommit) => self.pending_offsets(group, window),
            _ if is(ErrorCode::ConcurrentTransactions) => self.own_transactions(&delay.client, window),
            Target::Partition(_) if is(ErrorCode::KafkaStorageError) => self.hindrances(broker, broker, window),
            Target::Partition(id) if is(ErrorCode::OffsetNotAvailable) => self.without_commits(*id, window),
            Target::Partition(id) if is(ErrorCode::NotEnoughReplicas) => Reason::first_of(
                window,
                &[&|rest| self.reasons(*id, &[LinkKind::BelowMinimum], rest), &|rest| {
                    self.of_own_coordinator(&delay.client, rest)
                }],
            ),
            Target::Partition(id) => Reason::first_of(
                window,
                &[&|rest| self.reasons(*id, &[LinkKind::NoLeader], rest), &|rest| self.without_metadata(broker, rest)],
            ),
            Target::Other if delay.activity.api() == Some("FindCoordinator") => {
                self.of_own_coordinator(&delay.client, window)
            }
            _ => self.of_request(delay, broker, window),
        }
    }

    /// A broker that cannot reach the active controller does not learn of new leaders.
    fn without_metadata(&self, broker: NodeId, window: Span) -> Vec<Reason> {
        let controller = self.quorum_at(window.0).leader;
        controller.map_or_else(Vec::new, |controller| self.unavailable(broker, controller, window))
    }

    /// The times in which the partition that stores a group or a transactional id could not commit.
    pub(super) fn of_coordinator(&self, kind: CoordinatorKind, name: &str, window: Span) -> Vec<Reason> {
        let Some(home) = self.home(kind, name) else { return Vec::new() };
        let claim = Claim::Coordinator { of: name.to_owned(), partition: self.timeline.partition_name(home) };
        let log = self.facts.digests.logs.get(&home);
        let blocked = self.without_commits(home, window).into_iter();
        let blocked = blocked.map(|reason| log.map_or(reason.span, |log| log.after_commits(reason.span)));
        let times = joined(blocked.filter(|span| span.0 < span.1).collect());
        let reasons: Vec<Reason> = times.into_iter().flat_map(|span| self.without_commits(home, span)).collect();
        Reason::grouped(&claim, &reasons)
    }

    pub(super) fn home(&self, kind: CoordinatorKind, name: &str) -> Option<TopicIdPartition> {
        self.timeline.coordinated.get(&(kind, name.to_owned())).copied()
    }

    fn end_of_connection(&self, delay: &Delay, broker: NodeId) -> End {
        let text = format!("{} drops its connection to {}", delay.client, self.timeline.node_name(broker));
        let waited = delay.to - delay.from;
        if self.facts.request_timeouts.iter().any(|timeout| timeout.abs_diff(waited) < INSTANT) {
            return Timer::Request.ends(text);
        }

        // The kernel of a paused process still acknowledges packets.
        let mut absences = self.absences(broker, Conditions::CLIENTS, (delay.from, delay.to));
        let has_timed_out = absences.any(|(silent, absence)| {
            let is_due = |timeout: Duration| (silent.0 + timeout).abs_diff(delay.to) < BACKOFF;
            !matches!(absence.how, How::Paused(_)) && self.facts.tcp_timeout.is_some_and(is_due)
        });
        if has_timed_out {
            return Timer::Tcp.ends(text);
        }
        End::event(format!("the connection of {} to {} is closed", delay.client, self.timeline.node_name(broker)))
    }
}
