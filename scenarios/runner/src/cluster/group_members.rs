//! Which consumers are members of the groups. Faults change this while the run goes on.

use broker_env::watch;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{GroupId, TopicPartition};
use checker::{SessionId, SimTime};
use scenarios_file::{NemesisRule, Scenario, Workload};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// What a consumer has to do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Order {
    /// Stay outside the group.
    StayOutside,
    /// Be a member. With another number, leave first and join again as a new member.
    Join(u64),
    /// Leave the group for good, because the run ends.
    Finish,
}

/// Waits until the consumer has to be a member of its group, and returns that order. `None` if the run ends.
pub(crate) async fn next_membership(orders: &mut watch::Receiver<Order>) -> Option<Order> {
    loop {
        let order = *orders.borrow_and_update();
        match order {
            Order::Finish => return None,
            Order::Join(_) => return Some(order),
            Order::StayOutside => orders.changed().await.ok()?,
        }
    }
}

/// All consumers of groups, by their number.
#[derive(Default)]
pub struct Members {
    consumers: Mutex<Vec<Consumer>>,
    /// When the process of each client, consumer or not, last began to stand still.
    pauses: Mutex<LeanMap<String, SimTime>>,
    /// The partitions for which each group has ever committed an offset.
    committed: Mutex<LeanSet<(GroupId, TopicPartition)>>,
    placed: Mutex<Vec<PlacedClient>>,
}

/// A producer or a consumer that runs in a rack.
#[derive(Clone)]
pub(crate) struct PlacedClient {
    pub(crate) name: String,
    pub(crate) rack: String,
    pub(crate) workload: Workload,
}

struct Consumer {
    group: String,
    order: watch::Sender<Order>,
    /// Higher if a fault has hit it later, or if it has joined later.
    turn: u64,
    session: Option<SessionId>,
    has_finished: bool,
    /// The transactional id for which the member awaits a producer, and since when that keeps it out of the group.
    awaited_producer: Option<(String, SimTime)>,
}

/// The consumers of a scenario, each with the index of its workload: first the members, then those that join later.
#[must_use]
pub fn planned(scenario: &Scenario) -> Vec<(usize, Order)> {
    planned_with(scenario, 0)
}

/// The same with `more` consumers that wait outside each group.
pub(crate) fn planned_with(scenario: &Scenario, more: u32) -> Vec<(usize, Order)> {
    use scenarios_file::Action;
    let mut planned = Vec::new();
    let mut seen: Vec<String> = Vec::new();
    for (index, workload) in scenario.workloads.iter().enumerate() {
        let Some((_, group)) = workload.membership() else { continue };
        planned.extend((0..group.members).map(|_| (index, Order::Join(0))));
        // The first workload of a group describes those that join later.
        if !seen.contains(&group.group) {
            let joins = |action: &Action| matches!(action, Action::JoinGroup(join) if join.group == group.group);
            let later = scenario.steps.iter().filter(|step| joins(&step.action)).count();
            let spares = scenario.run.spare_consumers.unwrap_or(0) as usize;
            planned.extend((0..later.max(spares)).map(|_| (index, Order::StayOutside)));
            planned.extend((0..more + spare_consumers(scenario, &group.group)).map(|_| (index, Order::StayOutside)));
            seen.push(group.group);
        }
    }
    planned.sort_by_key(|(_, order)| *order == Order::StayOutside);
    planned
}

/// How many consumers wait outside a group for a nemesis to let them join.
pub(crate) fn spare_consumers(scenario: &Scenario, group: &str) -> u32 {
    let joins = |rule: &NemesisRule| matches!(rule, NemesisRule::JoinGroup(rule) if rule.fault.group == group);
    if scenario.nemesis.iter().any(joins) { 3 } else { 0 }
}

impl Members {
    pub(crate) fn placed(&self) -> MutexGuard<'_, Vec<PlacedClient>> {
        self.placed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn note_commit(&self, group: &GroupId, offsets: &[broker_client::CommittedPartition]) {
        let stored = offsets.iter().filter(|offset| offset.error == Some(broker_types::ErrorCode::None));
        let mut committed = self.committed.lock().unwrap_or_else(PoisonError::into_inner);
        committed.extend(stored.map(|offset| (group.clone(), offset.partition.clone())));
    }

    pub(crate) fn has_committed(&self, group: &GroupId, partition: &TopicPartition) -> bool {
        self.committed.lock().unwrap_or_else(PoisonError::into_inner).contains(&(group.clone(), partition.clone()))
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Consumer>> {
        self.consumers.lock().expect("a world has one thread")
    }

    /// Adds a consumer. Returns its number.
    pub(crate) fn add(&self, group: &str, order: Order) -> usize {
        let mut all = self.lock();
        let (group, order) = (group.to_owned(), watch::Sender::new(order));
        all.push(Consumer { group, order, turn: 0, session: None, has_finished: false, awaited_producer: None });
        all.len() - 1
    }

    /// The client ids of all consumers that can be members of a group.
    pub(crate) fn names_in(&self, group: &str) -> Vec<String> {
        let all = self.lock();
        (0..all.len()).filter(|number| all[*number].group == group).map(Members::name).collect()
    }

    /// The number of consumers, members or not.
    #[must_use]
    pub fn len(&self) -> usize {
        self.lock().len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn orders(&self, number: usize) -> watch::Receiver<Order> {
        self.lock()[number].order.subscribe()
    }

    /// Notes the session of a consumer. Returns the one before.
    pub(crate) fn set_session(&self, number: usize, session: SessionId) -> Option<SessionId> {
        self.lock()[number].session.replace(session)
    }

    /// The session of the consumer on the host `name`. `None` if it has not joined yet.
    #[must_use]
    pub fn session(&self, name: &str) -> Option<SessionId> {
        let all = self.lock();
        all.iter().enumerate().find(|(number, _)| Members::name(*number) == name)?.1.session
    }

    pub(crate) fn set_awaited_producer(&self, number: usize, wait: Option<(&str, SimTime)>) {
        self.lock()[number].awaited_producer = wait.map(|(id, absent_from)| (id.to_owned(), absent_from));
    }

    /// The transactional ids of the consumers that are outside the group, because they wait for a new producer or for
    /// the end of a transaction.
    pub(crate) fn awaited_producers(&self, group: &str, now: SimTime) -> Vec<String> {
        let all = self.lock();
        let waits = all.iter().filter(|member| member.group == group).flat_map(|member| &member.awaited_producer);
        waits.filter(|(_, absent_from)| *absent_from <= now).map(|(id, _)| id.clone()).collect()
    }

    pub(crate) fn finished(&self, number: usize) {
        self.lock()[number].has_finished = true;
    }

    /// Whether all consumers have left their groups for good.
    #[must_use]
    pub(crate) fn have_finished(&self) -> bool {
        self.lock().iter().all(|consumer| consumer.has_finished)
    }

    /// The name of a consumer's host.
    #[must_use]
    pub(crate) fn name(number: usize) -> String {
        format!("member-{}", number + 1)
    }

    /// The process of the client on the host `name` begins to stand still.
    pub fn paused(&self, name: &str, now: SimTime) {
        self.pauses.lock().expect("a world has one thread").insert(name.to_owned(), now);
    }

    /// Whether the client on the host `name` began to stand still after this time.
    pub(crate) fn has_paused(&self, name: &str, since: SimTime) -> bool {
        self.pauses.lock().expect("a world has one thread").get(name).is_some_and(|at| *at > since)
    }

    /// The number of consumers that should be members of the group.
    #[must_use]
    pub fn expected(&self, group: &str) -> usize {
        let all = self.lock();
        all.iter().filter(|consumer| consumer.group == group && is_member(*consumer.order.borrow())).count()
    }

    /// Whether this consumer should be a member of its group.
    pub(crate) fn is_expected(&self, number: usize) -> bool {
        is_member(*self.lock()[number].order.borrow())
    }

    /// Asks all consumers to leave their groups for good.
    pub fn finish(&self) {
        self.lock().iter().for_each(|consumer| consumer.order.send(Order::Finish));
    }

    /// One more consumer joins the group. Returns the name of its host; `None` if all are members already.
    pub fn join(&self, group: &str) -> Option<String> {
        self.change(group, |order| matches!(order, Order::StayOutside), |turn, _| Order::Join(turn))
    }

    /// One member leaves the group.
    pub(crate) fn leave(&self, group: &str) -> Option<String> {
        self.change(group, is_member, |_, _| Order::StayOutside)
    }

    /// One member leaves the group and joins again as a new member.
    pub fn restart(&self, group: &str) -> Option<String> {
        self.change(group, is_member, |turn, _| Order::Join(turn))
    }

    /// Chooses a member that a fault can hit.
    pub fn choose(&self, group: &str) -> Option<String> {
        self.change(group, is_member, |_, order| order)
    }

    /// Changes the consumer whose last change was the longest ago, so that several faults hit different consumers.
    fn change(
        &self,
        group: &str,
        is_candidate: impl Fn(Order) -> bool,
        change: impl FnOnce(u64, Order) -> Order,
    ) -> Option<String> {
        let mut all = self.lock();
        let turn = all.iter().map(|consumer| consumer.turn).max()? + 1;
        let candidates = all.iter_mut().enumerate();
        let candidates = candidates.filter(|(_, one)| one.group == group && is_candidate(*one.order.borrow()));
        let (number, chosen) = candidates.min_by_key(|(_, consumer)| consumer.turn)?;
        chosen.turn = turn;
        let before = *chosen.order.borrow();
        let after = change(turn, before);
        if after != before {
            chosen.order.send(after);
        }
        Some(Members::name(number))
    }
}

fn is_member(order: Order) -> bool {
    matches!(order, Order::Join(_))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_hit_the_members_of_a_group_in_turn() {
        let members = Members::default();
        members.add("a", Order::Join(0));
        members.add("a", Order::Join(0));
        members.add("a", Order::StayOutside);
        members.add("b", Order::Join(0));
        assert_eq!(members.restart("a").as_deref(), Some("member-1"));
        assert_eq!(members.restart("a").as_deref(), Some("member-2"));
        assert_eq!(members.leave("a").as_deref(), Some("member-1"));
        assert_eq!(members.join("a").as_deref(), Some("member-3"));
        assert_eq!(members.choose("a").as_deref(), Some("member-2"));
        assert_eq!((members.expected("a"), members.expected("b")), (2, 1));
        assert_eq!(members.join("a").as_deref(), Some("member-1"), "it has left before");
        assert_eq!(members.join("a"), None);
        assert_eq!(members.leave("c"), None);
    }

    #[test]
    fn a_transaction_explains_the_absence_of_its_member_only_after_the_poll_interval() {
        let members = Members::default();
        let number = members.add("a", Order::Join(0));
        members.set_awaited_producer(number, Some(("tx-1", SimTime(5))));
        assert_eq!([4, 5].map(|now| members.awaited_producers("a", SimTime(now)).len()), [0, 1]);
        assert!(members.awaited_producers("b", SimTime(5)).is_empty());
    }

    #[test]
    fn only_requests_from_before_a_pause_are_late_because_of_it() {
        let members = Members::default();
        members.add("a", Order::Join(0));
        members.add("a", Order::Join(0));
        members.paused("member-2", SimTime(5));
        let has_paused = |name, since| members.has_paused(name, SimTime(since));
        assert!(has_paused("member-2", 4) && !has_paused("member-2", 5) && !has_paused("member-1", 4));
    }
}
