//! What kept the members of a group from their partitions.

use super::clients::FOR_COMMITS;
use super::{BACKOFF, Cluster, End, INSTANT, Reason, Timer};
use crate::FaultLine;
use crate::account::LinkKind;
use crate::accounting::spans::{Span, of_op, overlap};
use broker_types::lean::LeanSet;
use broker_types::{CoordinatorKind, GroupState, Observation};
use checker::{OpKind, SessionId};
use std::time::Duration;

const OF_GROUPS: &[&str] = &[
    "FindCoordinator",
    "JoinGroup",
    "SyncGroup",
    "Heartbeat",
    "ConsumerGroupHeartbeat",
    "StreamsGroupHeartbeat",
    "OffsetFetch",
    "OffsetCommit",
];
/// Members learn of a change with their next heartbeat, by default within this time.
const HEARTBEAT: Duration = Duration::from_millis(5500);

impl Cluster<'_> {
    pub fn wait_of_group(&self, group: &str, partition: &str, span: Span) -> Reason {
        let mut wait = Reason::wait(span, format!("{partition} waited for a member of group {group}"));
        self.add_troubles_of_group(&mut wait, group);
        wait.finished()
    }

    pub(super) fn add_troubles_of_group(&self, wait: &mut Reason, group: &str) {
        let assignments = self.timeline.history.ops.iter().filter(|op| of_op(op).0 <= wait.span.1);
        let assignments = assignments.filter(|op| matches!(&op.kind, OpKind::Assign(assign) if assign.group == group));
        let members: LeanSet<SessionId> = assignments.map(|op| op.session).collect();
        let is_own = |fault: &&FaultLine| match &fault.hit.group {
            Some(hit) => hit == group,
            None => fault.kind == "rebalance" || members.iter().any(|member| self.has_hit(fault, *member)),
        };
        let faults: Vec<&FaultLine> = self.faults.iter().filter(is_own).collect();

        wait.explain_rest(&|rest| {
            let stops = faults.iter().filter(|fault| crate::fault::stops_client(fault));
            let mut found: Vec<Reason> = stops.filter_map(|fault| self.stopped_by(fault, group, rest)).collect();
            found.extend(self.exits(&members, group, rest));
            if let Some(home) = self.home(CoordinatorKind::Group, group) {
                let causes = self.troubles(home, FOR_COMMITS, OF_GROUPS, rest);
                found.extend(Reason::grouped(LinkKind::Dependency, "the group needed its coordinator", &causes));
            }
            found
        });

        // The rebalance after a removal follows at the next heartbeats, so the timer of that removal still decides.
        for rest in wait.open_times() {
            let removal = wait
                .because
                .iter_mut()
                .find(|cause| cause.span.1 == rest.0 && cause.timer() == Some(Timer::MemberSession));
            match removal {
                Some(removal) if rest.1 < rest.0 + HEARTBEAT => removal.span.1 = rest.1,
                _ => wait.because.extend(self.rebalance(group, &faults, rest)),
            }
        }
    }

    fn stopped_by(&self, fault: &FaultLine, group: &str, window: Span) -> Option<Reason> {
        let stop = Stop {
            host: fault.hit.client.as_ref()?.host(),
            span: self.span(fault),
            is_for_good: !matches!(
                fault.kind.as_str(),
                "pause-client" | "pause-producer" | "pause-command" | "isolate-command"
            ),
        };
        self.silent_member(&stop, group, window, vec![self.blame(fault)])
    }

    /// The members whose services have exited by themselves.
    fn exits(&self, members: &LeanSet<SessionId>, group: &str, window: Span) -> Vec<Reason> {
        let hosts: LeanSet<String> = members.iter().map(|member| self.timeline.host_of(*member)).collect();
        let own = self.timeline.downtimes.iter().filter(|down| hosts.contains(&down.host));
        let found = own.filter_map(|down| {
            let code = down.exit_code.filter(|code| *code != 0)?;
            let span = (down.from, down.to.unwrap_or(self.end));

            // Which error has made it exit is only in its output.
            let needed = self.timeline.traffic.called_by(&down.host);
            let is_needed =
                |fault: &&FaultLine| fault.hit.client.as_ref().is_some_and(|client| needed.contains(&client.host()));
            let faults = self.faults_during((span.0.saturating_sub(HEARTBEAT), span.0)).filter(is_needed);
            let faults: Vec<Reason> = faults.map(|fault| self.blame(fault)).collect();
            let after = if faults.is_empty() { "" } else { " after a fault of a service that it calls" };
            let exit =
                Reason::new(LinkKind::ClientAway, span, format!("it had exited with code {code}{after}"), faults);
            self.silent_member(&Stop { host: &down.host, span, is_for_good: true }, group, window, vec![exit])
        });
        found.collect()
    }

    /// A group keeps a member that has stopped until its session ends, even if its next process has joined.
    fn silent_member(&self, stop: &Stop<'_>, group: &str, window: Span, because: Vec<Reason>) -> Option<Reason> {
        let &Stop { host, span: (from, back), is_for_good } = stop;
        let mut changes = self.changes_of(group).filter(|(at, _)| *at >= from);
        let removed =
            changes.find(|(_, fact)| matches!(fact, Observation::MemberLeaving(_) | Observation::MemberGone(_)));
        let removed = removed.map(|(at, _)| at).filter(|at| is_for_good || *at < back);

        // It may have left in order, or its next process may have replaced it as a static member.
        let expired = removed.filter(|at| *at > from + BACKOFF && !(back..back + INSTANT * 5).contains(at));
        let (text, until, end) = match expired {
            Some(at) if at > back || window.1 < back => (
                format!("{host} had stopped without leaving, and the group waited for the end of its session"),
                at,
                Timer::MemberSession.ends("the coordinator had removed that member"),
            ),
            _ if removed.is_some() && window.1 < back => return None,
            _ => (format!("{host} had stopped"), back, End::event(format!("{host} was back"))),
        };
        let reason = Reason::new(LinkKind::ClientAway, overlap((from, until), window)?, text, because);
        Some(Reason { end: (until <= window.1).then_some(end), ..reason })
    }

    /// A time in which the group had no member, or that ends with a new generation.
    fn rebalance(&self, group: &str, faults: &[&FaultLine], span: Span) -> Option<Reason> {
        let states = self.changes_of(group).filter_map(|(at, fact)| match fact {
            Observation::GroupChanged(fact) => Some((at, fact.state)),
            _ => None,
        });
        let states: Vec<_> = states.take_while(|(at, _)| *at <= span.1 + INSTANT).collect();
        let is_stable = states.last().is_some_and(|(at, state)| *at < span.0 && *state == GroupState::Stable);
        let text = match states.iter().rfind(|(at, _)| *at <= (span.0 + span.1) / 2)?.1 {
            GroupState::Empty => "the group had no member with an assignment",
            _ if is_stable => return None,
            _ => "the group was in a rebalance, which waits for its members",
        };

        let is_recent = |at: Duration| at <= span.0 + INSTANT && span.0 < at + HEARTBEAT;
        let recent = faults.iter().filter(|fault| is_recent(fault.from) || fault.to.is_some_and(is_recent));
        Some(Reason::new(LinkKind::Rebalance, span, text, recent.map(|fault| self.blame(fault)).collect()))
    }

    fn changes_of(&self, group: &str) -> impl Iterator<Item = (Duration, &Observation)> {
        self.facts.of_coordinators.iter().map(|seen| (seen.at, &seen.fact)).filter(move |(_, fact)| match fact {
            Observation::GroupChanged(fact) => fact.group.as_str() == group,
            Observation::MemberLeaving(fact) => fact.group.as_str() == group,
            Observation::MemberGone(fact) => fact.group.as_str() == group,
            _ => false,
        })
    }
}

/// A time in which the host of a member sent nothing.
struct Stop<'a> {
    host: &'a str,
    span: Span,
    /// Its process has ended, so the member does not come back.
    is_for_good: bool,
}
