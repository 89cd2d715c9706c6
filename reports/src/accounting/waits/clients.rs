//! The waits of writers and of readers, and the times in which a client could not work at all.

use super::cluster::Hosts;
use super::partitions::FOR_COMMITS;
use super::requests::Need;
use super::{Cluster, End, Reason};
use crate::account::{Claim, HostState, LinkKind};
use crate::accounting::spans::{Span, gaps, of_op, overlap};
use crate::hit::Client;
use broker_types::TopicIdPartition;
use broker_types::lean::LeanSet;
use checker::{Acks, OpKind, SessionId};
use std::time::Duration;

/// A service that exits within this time after a fault of another service may have exited because of that fault.
const AFTERMATH: Duration = Duration::from_millis(5500);

/// A time in which a client could not reach the cluster.
pub(super) struct Stop {
    pub(super) client: String,
    pub(super) state: HostState,
    pub(super) span: Span,
    pub(super) faults: Vec<Reason>,
}

impl Stop {
    pub(super) fn reason(&self, window: Span) -> Option<Reason> {
        let claim = Claim::Host { host: self.client.clone(), state: self.state.clone() };
        let reason = Reason::new(claim, overlap(self.span, window)?, self.faults.clone());
        let end = (self.span.1 < window.1).then(|| End::event(format!("{} is back", self.client)));
        Some(Reason { kind: LinkKind::ClientAway, end, ..reason })
    }
}

impl Cluster<'_> {
    pub(crate) fn wait_of_writers(&self, id: TopicIdPartition, span: Span) -> Reason {
        let sends = self.timeline.history.ops.iter().filter_map(|op| match &op.kind {
            OpKind::Send(send) if send.partition == id && overlap(of_op(op), span).is_some() => Some((op, send)),
            _ => None,
        });
        let writers = self.hosts(&sends.clone().map(|(op, _)| op.session).collect());
        let needs_commits = sends.clone().any(|(_, send)| send.acks == Acks::All);

        let mut wait = Reason::wait(span, format!("producers wait for {}", self.timeline.partition_name(id)));
        wait.because = self.reasons(id, if needs_commits { FOR_COMMITS } else { &[LinkKind::NoLeader] }, span);
        wait.explain_rest(&|rest| self.of_clients(&writers, Need::Write(id), rest, span.1));
        wait.finished()
    }

    /// `sessions` are the sessions of the readers.
    pub(crate) fn wait_of_readers(
        &self,
        id: TopicIdPartition,
        group: Option<&str>,
        sessions: &LeanSet<SessionId>,
        span: Span,
    ) -> Reason {
        let name = self.timeline.partition_name(id);
        let mut wait = Reason::wait(span, format!("readers wait for acknowledged records of {name}"));
        wait.because = self.reasons(id, &[LinkKind::NoLeader], span);

        let owners: Vec<(Span, Hosts)> = match group {
            Some(group) => self.owners(group, id),
            None => vec![(span, self.hosts(sessions))],
        };
        if let Some(group) = group {
            let vacancies = gaps(owners.iter().map(|(held, _)| *held).collect(), span);
            wait.because.extend(vacancies.into_iter().flat_map(|vacancy| self.without_owner(group, id, vacancy)));
        }

        let of_owners = |window| -> Vec<Reason> {
            let held = owners.iter().filter_map(|(held, hosts)| Some((overlap(*held, window)?, hosts)));
            held.flat_map(|(time, hosts)| self.of_clients(hosts, Need::Read(id), time, span.1)).collect()
        };
        wait.explain_rest(&|rest| of_owners(rest).into_iter().filter(Reason::is_explained).collect());
        wait.explain_rest(&|rest| self.behind_transaction(id, sessions, rest));
        wait.explain_rest(&|rest| self.stale_leaders(id, rest));
        wait.explain_rest(&|rest| self.uncommitted(id, rest));
        wait.explain_rest(&of_owners);
        wait.finished()
    }

    /// The hosts of these sessions. The history of an application shows only the hosts of its group members, so any of
    /// its hosts can be behind another session.
    pub(super) fn hosts(&self, sessions: &LeanSet<SessionId>) -> Hosts {
        let context = &self.timeline.context;
        let has_host = |session: &SessionId| {
            context.outside_members.iter().any(|(other, member)| other == session && member.host.is_some())
        };
        if !context.is_from_wire || sessions.iter().all(has_host) {
            return sessions.iter().map(|session| self.timeline.host_of(*session)).collect();
        }
        let delayed = self.timeline.client_delays.iter().map(|delay| delay.client.clone());
        delayed.chain([Client::Command.host().to_owned()]).collect()
    }

    pub(super) fn written_by(&self, client: &str) -> Vec<TopicIdPartition> {
        let written = self.written.get_or_init(|| {
            let sends = self.timeline.history.ops.iter().filter_map(|op| match &op.kind {
                OpKind::Send(send) => Some((op.session, send.partition)),
                _ => None,
            });
            let mut written = LeanSet::new();
            for (session, id) in sends.collect::<LeanSet<_>>() {
                written.extend(self.hosts(&LeanSet::from_iter([session])).into_iter().map(|host| (host, id)));
            }
            written
        });
        written.iter().filter(|(host, _)| host == client).map(|(_, id)| *id).collect()
    }

    /// All times in which one of these clients was down, paused or cut off.
    pub(super) fn stops_of(&self, hosts: &Hosts) -> Vec<Stop> {
        let by_faults = self.faults.iter().filter_map(|fault| {
            let client = fault.hit.client.as_ref()?.host().to_owned();
            let state = match fault.kind.as_str() {
                "crash-client" | "crash-producer" | "restart-producer" => HostState::Down,
                "kill-command" | "power-off-command" => HostState::Down,
                "restart-command" | "replace-command" => HostState::Restarting,
                "pause-client" | "pause-producer" | "pause-command" => HostState::Paused,
                "isolate-command" => HostState::Isolated,
                _ => return None,
            };
            Some(Stop { client, state, span: self.span(fault), faults: vec![self.blame(fault)] })
        });

        let exits = self.timeline.downtimes.iter().filter_map(|down| {
            let state = HostState::Exited(down.exit_code.filter(|code| *code != 0)?);
            let needed = self.timeline.traffic.called_by(&down.host);
            let recent = self.faults_during((down.from.saturating_sub(AFTERMATH), down.from));
            let faults = recent.filter(|fault| fault.hit.client.iter().any(|client| needed.contains(&client.host())));
            let faults = faults.map(|fault| self.blame(fault)).collect();
            Some(Stop { client: down.host.clone(), state, span: (down.from, down.to.unwrap_or(self.end)), faults })
        });
        by_faults.chain(exits).filter(|stop| hosts.contains(&stop.client)).collect()
    }
}
