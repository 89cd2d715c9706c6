//! Computes the [`Account`] of a run.

mod availability;
mod errors;
mod records;
mod shares;
mod spans;
mod unsent;

pub use errors::Refusals;
pub use shares::Deliveries;

use crate::account::{Account, BrokerState, Cause, Entry, Kind};
use crate::{Observed, RunReport, Timeline};
use broker_types::lean::LeanSort;
use broker_types::{NodeId, Observation};
use checker::Harmed;
use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

/// What an account needs besides the timeline. A run keeps it even if it keeps no other observation.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Facts {
    observed: Vec<Observed>,
    /// When a node gave up a disk that was full.
    pub full_disks: Vec<(Duration, NodeId)>,
    pub refusals: Refusals,
    pub deliveries: Deliveries,
    pub racks: BTreeMap<NodeId, String>,
}

impl Facts {
    pub fn observe(&mut self, at: Duration, node: NodeId, fact: &Observation) {
        if let Observation::ShareChanged(fact) = fact {
            self.deliveries.observe(fact);
        }
        if matches!(
            fact,
            Observation::PartitionChanged(_) | Observation::BrokerUnfenced(_) | Observation::TopicDeleted(_)
        ) {
            self.observed.push(Observed { at, node, fact: fact.clone() });
        }
    }
}

impl Account {
    /// `entries` has what only the caller can know.
    #[must_use]
    pub fn new(timeline: &Timeline, facts: &Facts, harmed: &[Harmed], mut entries: Vec<Entry>) -> Self {
        entries.extend(records::entries(timeline, harmed));
        entries.extend(errors::entries(timeline, facts));
        entries.extend(facts.deliveries.entries(timeline));
        entries.extend(unsent::entries(timeline));
        let mut account = Account { entries, counts_unsent: !timeline.context.is_from_wire, ..Account::default() };
        availability::add(&mut account, timeline, facts);
        account.entries.lean_sort_by_key(|entry| (entry.kind, Reverse(entry.amount)));
        let context = &timeline.context;
        let of_logs = [Kind::Lost, Kind::WrittenTwice].into_iter().filter(|_| context.incomplete.is_some());
        let of_groups = [Kind::NeverDelivered, Kind::MissedDeletions, Kind::DeliveredAgain];
        let unmeasured = of_logs.chain(of_groups.into_iter().filter(|_| context.is_from_wire));
        let of_shares = [Kind::GivenUp, Kind::DeliveredAgain].into_iter().filter(|kind| {
            let has_shares = timeline.topics.values().any(|name| name == broker_types::CoordinatorKind::Share.topic());
            timeline.kafka.is_some() && has_shares && !unmeasured.clone().any(|other| other == *kind)
        });
        account.unmeasured =
            unmeasured.clone().chain(of_shares).filter(|kind| account.worst(*kind).is_none()).collect();
        account
    }

    /// For a run that has none, because an earlier release has stored it.
    pub(crate) fn from_timeline(timeline: &Timeline) -> Self {
        let mut facts = Facts::default();
        timeline.observed.iter().for_each(|one| facts.observe(one.at, one.node, &one.fact));
        let (_, harmed) = checker::judge_and_count(&timeline.history, &timeline.context);
        Account { counts_unsent: false, ..Account::new(timeline, &facts, &harmed, Vec::new()) }
    }
}

impl RunReport {
    /// What happened to the user's data.
    #[must_use]
    pub fn account(&self) -> Cow<'_, Account> {
        self.timeline.account.as_ref().map_or_else(|| Cow::Owned(Account::from_timeline(&self.timeline)), Cow::Borrowed)
    }
}
