//! Progress: coordinators end sessions, rebalances and transactions in time, even while faults last.
//!
//! The timeouts come from the requests of clients and from the scenario. They count only while a coordinator can
//! commit records. For groups, the whole cluster must be undisturbed too.
//! A new coordinator reports all that it has loaded, and gets the whole time again.

mod groups;
mod transactions;

use super::recovery::{Known, Recovery};
use super::replication::partitions::Partitions;
use super::replication::replica_set::ReplicaSet;
use crate::evidence::calls::{Call, Received, Sent};
use crate::evidence::conditions::{Conditions, Surroundings};
use crate::evidence::context::{Context, CoordinatorTimers, seconds};
use crate::evidence::history::SimTime;
use crate::findings::{Findings, Source};
use crate::log_history::coordinator_losses::CoordinatorLosses;
use crate::registry::CheckInfo;
use broker_types::lean::LeanMap;
use broker_types::observation::CoordinatorFact;
use broker_types::{CoordinatorKind, GroupId, LeaderEpoch, NodeId, Observation, TransactionalId};
use groups::{Group, Requests};
use std::time::Duration;
use transactions::{DecidedTransactions, OpenTransactions};

/// The shortest time between two checks of all deadlines.
const INTERVAL_NS: u64 = 100_000_000;

#[derive(Clone, Debug, Default)]
pub(crate) struct Timeouts {
    /// The newest coordinator of each partition.
    coordinators: LeanMap<(CoordinatorKind, i32), Coordinator>,
    requests: LeanMap<GroupId, Requests>,
    /// The longest timeout that a producer of each id asked for.
    transaction_timeouts: LeanMap<TransactionalId, Duration>,
    next_check: SimTime,
}

#[derive(Clone, Debug)]
struct Coordinator {
    node: NodeId,
    epoch: LeaderEpoch,
    /// `None` while nothing is expected of it.
    watch: Option<Watch>,
    /// When `watch` last began.
    watched_since: SimTime,
    /// Its ISR was too small at some time. As in Kafka, a classic group goes on if its record is refused.
    may_lack_records: bool,
    groups: LeanMap<GroupId, Group>,
    transactions: OpenTransactions,
    decided: DecidedTransactions,
}

/// A time in which a coordinator works.
#[derive(Clone, Copy, Debug)]
struct Watch {
    node: NodeId,
    since: SimTime,
    /// How long it may take to commit a record.
    commit: Duration,
    timers: CoordinatorTimers,
}

/// Something that had not happened between two times, and how long it may take.
struct Wait {
    from: SimTime,
    to: SimTime,
    timeout: Duration,
}

impl Watch {
    /// A working clock may be a tenth too slow. The last request may wait for one commit, and the result needs another.
    fn limit(&self, timeout: Duration) -> Duration {
        timeout + timeout / 9 + self.commit * 2
    }

    /// Reports a wait that was too long, and returns whether it was.
    fn check(
        &self,
        ctx: &Context,
        out: &mut Findings,
        check: &'static CheckInfo,
        Wait { from, to, timeout }: Wait,
        what: impl FnOnce() -> String,
    ) -> bool {
        let limit = self.limit(timeout);
        let waited = Duration::from_nanos(to.0.saturating_sub(from.max(self.since).0));
        out.opportunity(check, u64::from(!waited.is_zero()));
        if waited > limit {
            out.find(check, ctx, None, Some(to), || {
                let (node, waited, limit) = (ctx.node_name(self.node), waited.as_secs_f64(), limit.as_secs_f64());
                vec![
                    format!("{} from {} to {}", what(), seconds(from), seconds(to)),
                    format!("nothing disturbed its coordinator {node} for {waited:.3} s"),
                    format!("the timeouts allow {:.3} s, or {limit:.3} s with all delays", timeout.as_secs_f64()),
                ]
            });
        }
        waited > limit
    }
}

impl Coordinator {
    /// If the coordinator depends only on its own partition, `commits_since` is when that became able to commit.
    fn update_watch(
        &mut self,
        ctx: &Context,
        around: &Surroundings,
        home: &ReplicaSet,
        commits_since: Option<SimTime>,
        at: SimTime,
    ) {
        let node = self.node;
        // A request that is held up in the network extends a session when it arrives.
        let is_reached = home.coordinator == Some(CoordinatorKind::Transaction)
            || around.conditions().are_connected(Conditions::CLIENTS, node);
        let commits = home.commits_within(ctx, around, node, self.epoch).filter(|_| is_reached);
        if self.watch.is_none() {
            self.watched_since = at;
        }
        self.watch = commits.zip(ctx.coordinator_timers).map(|((since, commit), timers)| Watch {
            node,
            since: commits_since.unwrap_or(since).max(self.watched_since),
            commit,
            timers,
        });
    }
}

impl Timeouts {
    pub(crate) fn observe(
        &mut self,
        source: Source<'_>,
        out: &mut Findings,
        sets: &Partitions,
        homes: &CoordinatorLosses,
        fact: &Observation,
    ) {
        let Source { ctx, at, node, .. } = source;
        let of_group = |group: &GroupId| homes.home(CoordinatorKind::Group, group.as_str());
        let home = match fact {
            Observation::CoordinatorLoaded(fact) => {
                let (home, epoch) = ((fact.kind, fact.partition), fact.leader_epoch);
                if self.coordinators.get(&home).is_none_or(|known| known.epoch <= epoch) {
                    let may_lack_records = sets.home(home).is_none_or(|set| set.is_below_min_isr(ctx, node));
                    let (groups, transactions, decided) = Default::default();
                    let new = Coordinator {
                        node,
                        epoch,
                        watch: None,
                        watched_since: at,
                        may_lack_records,
                        groups,
                        transactions,
                        decided,
                    };
                    self.coordinators.insert(home, new);
                }
                return;
            }
            Observation::CoordinatorUnloaded(fact) => (fact.kind, fact.partition),
            Observation::CoordinatorRestored(fact) => (fact.kind, fact.partition),
            Observation::IsrCommitted(fact) => match ctx.coordinator_of(fact.partition.topic) {
                Some(kind) => (kind, fact.partition.partition),
                None => return,
            },
            Observation::GroupChanged(fact) => of_group(&fact.group),
            Observation::MemberChanged(fact) => of_group(&fact.group),
            Observation::MemberGone(fact) => of_group(&fact.group),
            Observation::TransactionChanged(fact) => {
                homes.home(CoordinatorKind::Transaction, fact.transactional_id.as_str())
            }
            _ => return,
        };
        let Some(coordinator) = self.coordinators.get_mut(&home).filter(|known| known.node == node) else { return };
        let groups = &mut coordinator.groups;
        match fact {
            Observation::CoordinatorUnloaded(_) => drop(self.coordinators.remove(&home)),
            Observation::IsrCommitted(fact) => {
                coordinator.may_lack_records |=
                    fact.isr.len() < ctx.strictest_rules(fact.partition, node).min_isr as usize;
            }
            Observation::CoordinatorRestored(restored) => {
                for fact in &restored.facts {
                    if let CoordinatorFact::Member(fact) = fact {
                        groups.entry(fact.group.clone()).or_default().loaded.insert(fact.member.clone());
                    }
                }
            }
            Observation::GroupChanged(fact) => groups.entry(fact.group.clone()).or_default().changed(at, fact),
            Observation::MemberChanged(fact) => groups.entry(fact.group.clone()).or_default().member_changed(at, fact),
            Observation::MemberGone(fact) => groups.entry(fact.group.clone()).or_default().member_gone(&fact.member),
            Observation::TransactionChanged(fact) => {
                coordinator.transactions.changed(out, at, fact);
                coordinator.decided.changed(at, fact);
            }
            _ => {}
        }
    }

    pub(crate) fn sent(&mut self, at: SimTime, sent: Sent) {
        match sent {
            Sent::Join { group, member, session, rebalance } => {
                self.requests.entry(group).or_default().join(at, member, session, rebalance);
            }
            Sent::Contact { group, member } => self.requests.entry(group).or_default().contact(at, member),
            Sent::InitProducer { id, timeout } => {
                let longest = self.transaction_timeouts.entry(id).or_default();
                *longest = timeout.max(*longest);
            }
            Sent::Leave { .. }
            | Sent::Instance { .. }
            | Sent::Offsets { .. }
            | Sent::DeleteOffsets(_)
            | Sent::Share(_)
            | Sent::ShareReset(_) => {}
        }
    }

    /// A coordinator answered a classic member. `home` has the records of the group.
    pub(crate) fn coordinator_answered(
        &mut self,
        ctx: &Context,
        around: &Surroundings,
        out: &mut Findings,
        call: Call,
        home: &ReplicaSet,
        received: &Received,
    ) {
        let Some(coordinator) = self.coordinators.get_mut(&(CoordinatorKind::Group, home.id().partition)) else {
            return;
        };
        coordinator.update_watch(ctx, around, home, None, call.ended);
        // An earlier request, or its response, may be lost.
        let Some(watch) = coordinator.watch.filter(|watch| watch.node == call.broker && watch.since <= call.sent)
        else {
            return;
        };
        match received {
            Received::Heartbeat { group: name, generation } if !coordinator.may_lack_records => {
                if let Some((group, requests)) = coordinator.groups.get_mut(name).zip(self.requests.get(name))
                    && group.generation == Some(*generation)
                {
                    group.check_members(ctx, out, &watch, requests, call.sent);
                }
            }
            Received::RebalancePhase { group, api } => {
                if let Some(requests) = self.requests.get(group) {
                    requests.check_phase(ctx, out, &watch, call, group, api);
                }
            }
            _ => {}
        }
    }

    /// Checks that no coordinator is late at `at`.
    pub(crate) fn check(&mut self, known: Known<'_>, recovery: &Recovery, at: SimTime, out: &mut Findings) {
        let Known { ctx, around, sets, .. } = known;
        if at < self.next_check {
            return;
        }
        self.next_check = SimTime(at.0.saturating_add(INTERVAL_NS));
        for (home, coordinator) in &mut self.coordinators {
            let Some(home) = sets.home(*home) else { continue };
            let has_transactions = home.coordinator == Some(CoordinatorKind::Transaction);
            let commits_since = if has_transactions { recovery.commits_since(known, home) } else { None };
            coordinator.update_watch(ctx, around, home, commits_since, at);
            let Some(watch) = coordinator.watch else { continue };
            coordinator.transactions.check(ctx, out, &watch, &self.transaction_timeouts, at);
            coordinator.decided.check(known, recovery, out, &watch, home, at);
            for (name, group) in &mut coordinator.groups {
                let Some(requests) = self.requests.get(name) else { continue };
                if group.generation.is_none() {
                    group.check_members(ctx, out, &watch, requests, at);
                } else if !coordinator.may_lack_records {
                    group.check_abandoned(ctx, out, &watch, requests, at);
                }
            }
        }
    }
}
