//! What kept the members of a group from their partitions.

use super::cluster::Hosts;
use super::requests::Need;
use super::{BACKOFF, Cluster, End, INSTANT, Reason, Timer};
use crate::account::Claim;
use crate::accounting::spans::{Span, joined, length, overlap};
use broker_types::lean::LeanSet;
use broker_types::{CoordinatorKind, GroupState, Observation, TopicIdPartition};
use checker::SimTime;
use std::time::Duration;

/// A rebalance needs a heartbeat of the old owner and one of the new owner, each by default within five seconds.
const USUAL_REBALANCE: Duration = Duration::from_millis(10_500);

impl Cluster<'_> {
    pub(crate) fn wait_of_group(&self, group: &str, id: TopicIdPartition, span: Span) -> Reason {
        let partition = self.timeline.partition_name(id);
        let mut wait = Reason::wait(span, format!("{partition} waits for a member of group {group}"));
        wait.because = self.without_owner(group, id, span);
        let mut wait = wait.finished();

        // A short rebalance follows each removal, so the timer of that removal still decides.
        let removal = wait.because.iter().find(|cause| cause.timer() == Some(Timer::MemberSession));
        if let Some(removal) = removal.filter(|removal| wait.end.is_none() && span.1 < removal.span.1 + BACKOFF * 4) {
            wait.end = removal.end.clone();
        }
        wait
    }

    /// When each member of a group consumed a partition.
    pub(super) fn owners(&self, group: &str, id: TopicIdPartition) -> Vec<(Span, Hosts)> {
        let time = |at: SimTime| Duration::from_nanos(at.0);
        let own = self.tenures.iter().filter(|(name, partition, _)| *name == group && *partition == id);
        let owners = own.flat_map(|(.., tenures)| tenures).map(|tenure| {
            let span = (time(tenure.from), tenure.until.map_or(self.end, time));
            (span, self.hosts(&LeanSet::from_iter([tenure.session])))
        });
        owners.collect()
    }

    /// Why no member consumed a partition during `span`.
    pub(super) fn without_owner(&self, group: &str, id: TopicIdPartition, span: Span) -> Vec<Reason> {
        let owners = self.owners(group, id);
        let hosts = |owner: Option<&(Span, Hosts)>| owner.map(|(_, hosts)| hosts.clone()).unwrap_or_default();
        let former = hosts(owners.iter().rfind(|(held, _)| held.0 <= span.0));
        let next = hosts(owners.iter().find(|(held, _)| held.0 > span.0));
        let explained = |reasons: Vec<Reason>| reasons.into_iter().filter(Reason::is_explained).collect();

        Reason::first_of(
            span,
            &[
                &|rest| explained(self.of_coordinator(CoordinatorKind::Group, group, rest)),
                &|rest| self.silent_members(group, &former, rest),
                &|rest| explained(self.rebalances(group, rest)),
                &|rest| explained(self.of_clients(&next, Need::Join, rest, span.1)),
                &|rest| explained(self.of_clients(&former, Need::Join, rest, self.end)),
                &|rest| self.without_members(group, rest),
                &|rest| self.rebalances(group, rest),
                &|rest| self.of_clients(&next, Need::Join, rest, span.1),
            ],
        )
    }

    fn members(&self, group: &str) -> Hosts {
        let members = self.facts.clients.members.values().filter(|member| member.group == group);
        members.map(|member| member.client.clone()).collect()
    }

    /// A group keeps a silent member until its session expires, even if the client's next process has joined.
    fn silent_members(&self, group: &str, hosts: &Hosts, window: Span) -> Vec<Reason> {
        let mut silences = LeanSet::new();
        let reasons = self.facts.of_coordinators.iter().filter_map(|seen| {
            let member = match &seen.fact {
                Observation::MemberLeaving(fact) if fact.group.as_str() == group => fact.member.as_str(),
                Observation::MemberGone(fact) if fact.group.as_str() == group => fact.member.as_str(),
                _ => return None,
            };
            let known = self.facts.clients.members.get(member).filter(|known| hosts.contains(&known.client))?;
            let since = known.silent_since(seen.at).filter(|since| silences.insert((member, *since)))?;
            let span = overlap((since, seen.at), window)?;

            let client = Hosts::from_iter([known.client.clone()]);
            let mut stops = self.stops_of(&client);
            stops.retain(|stop| stop.span.0 <= span.1 && since <= stop.span.1);
            let mut because = self.obstacles_of_members(&client, span, self.end);
            if !because.iter().any(Reason::is_shown) {
                because.extend(stops.first().into_iter().flat_map(|stop| stop.faults.clone()));
            }

            // The next process of a static member replaces the member at once.
            let is_replaced = stops.iter().any(|stop| (stop.span.1..stop.span.1 + INSTANT * 5).contains(&seen.at));
            let text = "the coordinator ends that session";
            let end = if is_replaced { End::event(text) } else { Timer::MemberSession.ends(text) };
            let claim = Claim::SilentMember {
                group: group.to_owned(),
                client: known.client.clone(),
                member: member.to_owned(),
            };
            Some(Reason { end: (seen.at <= window.1).then_some(end), ..Reason::new(claim, span, because) })
        });
        reasons.collect()
    }

    fn obstacles_of_members(&self, members: &Hosts, window: Span, wait_end: Duration) -> Vec<Reason> {
        self.of_clients(members, Need::Heartbeat, window, wait_end).into_iter().filter(Reason::is_explained).collect()
    }

    /// The coordinator of a classic group does not record its rebalances. Their members' JoinGroup requests show them.
    fn rebalances(&self, group: &str, window: Span) -> Vec<Reason> {
        let is_rebalancing = |state| !matches!(state, GroupState::Stable | GroupState::Empty | GroupState::Dead);
        let reasons = self.times_of_group(group, &is_rebalancing).into_iter().filter_map(|whole| {
            let reason = Reason::new(Claim::Rebalance { group: group.to_owned() }, overlap(whole, window)?, Vec::new());
            Some(self.explain_rebalance(reason, group, whole))
        });
        reasons.collect()
    }

    /// A rebalance ends only when each member has rejoined or has been removed. `whole` is its full time.
    pub(super) fn explain_rebalance(&self, mut rebalance: Reason, group: &str, whole: Span) -> Reason {
        let members = self.members(group);
        rebalance.explain_rest(&|rest| self.silent_members(group, &members, rest));
        rebalance.explain_rest(&|rest| {
            // A client that is still away when the rebalance ends did not hold it up.
            let mut awaited = members.clone();
            for stop in self.stops_of(&members).iter().filter(|stop| (stop.span.0..stop.span.1).contains(&whole.1)) {
                awaited.remove(&stop.client);
            }
            self.obstacles_of_members(&awaited, rest, whole.1)
        });
        rebalance.end_with_last_cause();

        let too_long = rebalance.open_times(BACKOFF).into_iter().filter(|rest| length(*rest) > USUAL_REBALANCE);
        rebalance.because.extend(too_long.map(Reason::unknown));
        rebalance.because.extend(self.changes_of_members(group, whole.0));
        rebalance
    }

    fn without_members(&self, group: &str, window: Span) -> Vec<Reason> {
        let reasons = self
            .times_of_group(group, &|state| matches!(state, GroupState::Empty | GroupState::Dead))
            .into_iter()
            .filter_map(|whole| {
                let span = overlap(whole, window)?;
                let because = self.changes_of_members(group, whole.0);
                Some(Reason::new(Claim::EmptyGroup { group: group.to_owned() }, span, because))
            });
        reasons.collect()
    }

    /// The steps that made a member join or leave just before `at`.
    fn changes_of_members(&self, group: &str, at: Duration) -> Vec<Reason> {
        let recent = self.faults_during((at.saturating_sub(BACKOFF), at)).filter(|fault| match fault.kind.as_str() {
            "join-group" | "leave-group" | "restart-consumer" => fault.hit.group.as_deref() == Some(group),
            kind => kind == "rebalance",
        });
        recent.map(|fault| self.blame(fault)).collect()
    }

    /// The times in which the coordinator had a group in one of the wanted states.
    fn times_of_group(&self, group: &str, is_wanted: &dyn Fn(GroupState) -> bool) -> Vec<Span> {
        let changes = self.facts.of_coordinators.iter().filter_map(|seen| match &seen.fact {
            Observation::GroupChanged(fact) if fact.group.as_str() == group => Some((seen.at, fact.state)),
            _ => None,
        });
        let ends = changes.clone().skip(1).map(|(at, _)| at).chain([self.end]);
        joined(changes.zip(ends).filter(|((_, state), _)| is_wanted(*state)).map(|((at, _), end)| (at, end)).collect())
    }
}
