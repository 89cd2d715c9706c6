//! Computes the [`Account`] of a run.

mod availability;
mod blocked;
mod client_log;
mod clocks;
mod digests;
mod doubts;
mod errors;
mod implied;
mod lag;
mod latency;
mod readers;
mod records;
mod sends;
mod severity;
mod shares;
mod spans;
mod transactions;
mod waits;

pub use client_log::ClientLog;
pub use errors::Refusals;
pub(crate) use lag::backlogs;
pub use shares::Deliveries;
pub use transactions::ended_without_answer;

use crate::account::{Account, BrokerState, Cause, Cure, Entry, Kind};
use crate::{Observed, RunReport, Timeline};
use broker_types::{NodeId, Observation, TopicId};
use checker::Harmed;
use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

/// Shorter times are part of normal work.
const NOTABLE: Duration = Duration::from_secs(1);

/// What an account needs besides the timeline. A run keeps it even if it keeps no other observation.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// About brokers and partitions.
    observed: Vec<Observed>,
    /// Elections, resignations and changes of the voters.
    of_quorum: Vec<Observed>,
    /// Changes of groups, and removals of their members.
    of_coordinators: Vec<Observed>,
    digests: digests::Digests,
    pub clients: ClientLog,
    /// When `trial` stopped an application in order to start it once more. Later waits are not the application's.
    pub last_restart: Option<Duration>,
    /// `request.timeout.ms` of the scenario's own clients.
    pub request_timeouts: Vec<Duration>,
    /// After this time without an answer, TCP ends the connections of those clients.
    pub tcp_timeout: Option<Duration>,
    /// The scenario limits the bandwidth of all links.
    pub has_limited_bandwidth: bool,
    /// When a node gave up a disk that was full.
    pub full_disks: Vec<(Duration, NodeId)>,
    pub refusals: Refusals,
    pub deliveries: Deliveries,
    pub racks: BTreeMap<NodeId, String>,
    /// When the clients were stopped. What they read later, they read without their usual pauses.
    pub traffic_end: Option<Duration>,
    /// `retention.ms` of each topic that has one.
    pub retention: BTreeMap<TopicId, Duration>,
}

impl Facts {
    pub fn observe(&mut self, at: Duration, node: NodeId, fact: &Observation) {
        if let Observation::ShareChanged(fact) = fact {
            self.deliveries.observe(at, fact);
        }
        self.digests.observe(at, node, fact);

        use Observation as O;
        let kept = match fact {
            O::PartitionChanged(_) | O::LogStart(_) | O::TopicDeleted(_) => &mut self.observed,
            O::BrokerUnfenced(_) | O::BrokerFenced(_) | O::BrokerShuttingDown(_) => &mut self.observed,
            O::QuorumLeader(_) | O::QuorumResigned(_) | O::QuorumVoters(_) => &mut self.of_quorum,
            O::GroupChanged(_) | O::MemberLeaving(_) | O::MemberGone(_) => &mut self.of_coordinators,
            _ => return,
        };
        kept.push(Observed { at, node, fact: fact.clone() });
    }

    /// A broker comes once for each time that it was unfenced.
    fn brokers(&self) -> impl Iterator<Item = NodeId> {
        self.observed.iter().filter_map(|seen| match &seen.fact {
            Observation::BrokerUnfenced(fact) => Some(fact.broker),
            _ => None,
        })
    }

    /// The end of the time in which clients use a topic.
    fn end_of(&self, timeline: &Timeline, topic: TopicId) -> Duration {
        let last = timeline.history.ops.last().map(|op| spans::of_op(op).1).unwrap_or_default();
        let is_deletion = |one: &&Observed| matches!(&one.fact, Observation::TopicDeleted(fact) if fact.topic == topic);
        let end = self.last_restart.or(self.traffic_end).unwrap_or(last);
        self.observed.iter().find(is_deletion).map_or(end, |one| one.at.min(end))
    }
}

impl Account {
    /// `entries` has what only the caller can know.
    #[must_use]
    pub fn new(timeline: &Timeline, facts: &Facts, harmed: &[Harmed], mut entries: Vec<Entry>) -> Self {
        let sends = sends::by_topic(timeline);
        entries.extend(records::entries(timeline, harmed));
        entries.extend(errors::entries(timeline, facts));
        entries.extend(facts.deliveries.entries(timeline));
        entries.extend(sends::entries(timeline, &sends));
        entries.extend(clocks::entries(timeline, facts, &sends));

        let mut account = Account {
            entries,
            has_clients: true,
            has_reads: true,
            traffic_end: facts.traffic_end,
            ..Account::default()
        };
        let cluster = waits::Cluster::new(timeline, facts);
        availability::add(&mut account, &cluster);
        blocked::add(&mut account, &cluster, &sends);
        let lost = records::lost(timeline, harmed, &sends);
        readers::add(&mut account, &cluster, &sends, &lost);
        lag::add(&mut account, timeline, facts, &sends, &lost);
        latency::add(&mut account, timeline, &sends);
        for entries in [&mut account.entries, &mut account.ordinary] {
            entries.sort_by_key(|entry| (entry.kind, Reverse(entry.amount)));
        }

        implied::mark(&mut account.entries);
        severity::sort(&mut account.entries);
        doubts::add(&mut account, timeline, facts, &sends);
        account
    }

    fn add(&mut self, mut entry: Entry, is_notable: bool) {
        entry.moment_ms = entry.span.map(|(from, to)| (from + to).as_millis() as u64 / 2);
        if is_notable { self.entries.push(entry) } else { self.ordinary.push(Entry { causes: Vec::new(), ..entry }) }
    }

    /// Adds an entry that is notable if its time is long.
    fn add_time(&mut self, entry: Entry) {
        let is_notable = entry.longest() > NOTABLE;
        self.add(entry, is_notable);
    }

    /// For a run that has none, because an earlier release has stored it.
    pub(crate) fn from_timeline(timeline: &Timeline) -> Self {
        let mut facts = Facts::default();
        timeline.observed.iter().for_each(|one| facts.observe(one.at, one.node, &one.fact));
        let (_, harmed) = checker::check_history_and_count(&timeline.history, &timeline.context);
        let mut account = Account::new(timeline, &facts, &harmed, Vec::new());
        // Its producers skipped records without counting them, and it lacks the errors of clocks.
        account.unmeasured.extend([Kind::NeverSent, Kind::DeletedEarly]);
        account
    }
}

impl RunReport {
    /// What happened to the user's data.
    #[must_use]
    pub fn account(&self) -> Cow<'_, Account> {
        self.timeline.account.as_ref().map_or_else(|| Cow::Owned(Account::from_timeline(&self.timeline)), Cow::Borrowed)
    }
}
