//! The hosts of clients, and their processes.

use super::nodes::{Process, during};
use super::series::{Series, Spanned, micros};
use crate::model::hit::Client as Target;
use crate::model::{Effect, FaultKind, FaultLine, Message, MessageKind, RunRecord};
use broker_types::lean::{LeanMap, LeanSet};
use checker::SessionId;
use serde::Serialize;

/// A client that starts earlier is drawn from the beginning.
const START: u64 = 1_000_000;
/// Without routes, a client uses each broker that got a request within this time of the client's latest request.
const RECENT_REQUEST: u64 = 3_000_000;

#[derive(Serialize)]
pub(crate) struct Client {
    pub(super) name: String,
    pub(super) process: Series<Process>,
    /// When its processes ended, each with its exit code unless it was killed.
    pub(super) exits: Vec<(u64, Option<i32>)>,
    /// Whether it is a part of the user's application.
    is_application: bool,
    /// The other clients that it calls.
    peers: Vec<String>,
    /// The brokers that got its latest requests, if it does not report which broker it uses for each partition.
    pub(super) brokers: Option<Series<Vec<String>>>,
    /// The indexes of the partitions that it consumes as a member of a group.
    pub(super) owns: Vec<Spanned<Owned>>,
}

#[derive(Serialize)]
pub(super) struct Owned {
    pub(super) partition: usize,
}

/// The name of a host of [`crate::model::Traffic`]. A single command has the name that faults and waits give it.
pub(super) fn host_name(run: &RunRecord, index: u32) -> &str {
    let name = run.traffic.hosts.get(index as usize).map_or("", String::as_str);
    let is_single = run.guests.as_ref().is_some_and(|guests| guests.instances == 1);
    if is_single && name == "instance-1" { Target::Command.host() } else { name }
}

/// All hosts that have sent a message, except nodes and the runner's own client.
pub(super) fn of(run: &RunRecord) -> Vec<Client> {
    let mut sent = LeanMap::<_, Vec<_>>::new();
    for message in &run.traffic.messages {
        sent.entry(host_name(run, message.flow.from)).or_default().push(message);
    }
    sent.retain(|name, _| *name != "admin" && run.nodes.values().all(|node| node != name));
    // The runner's input for an application comes from a host that has the same name as that application.
    let routed = run.traffic.routes().iter().map(|route| route.client.as_str());
    let routed = LeanSet::from_iter(routed.filter(|client| *client != Target::Command.host()));

    let clients = sent.iter().map(|(name, messages)| {
        let downtimes = downtimes(run, name);
        let exits = downtimes.iter().map(|down| (down.since, down.what)).collect();
        let called = messages.iter().filter(|message| !message.flow.is_response);
        let called = LeanSet::from_iter(called.map(|message| host_name(run, message.flow.to)));
        let peers = called.into_iter().filter(|peer| sent.contains_key(peer));
        Client {
            name: (*name).to_owned(),
            process: process(run, name, messages[0].at_us, &downtimes),
            exits,
            is_application: run.downtimes.iter().any(|down| down.host == *name),
            peers: peers.map(str::to_owned).collect(),
            brokers: (!routed.contains(name)).then(|| recent_brokers(run, messages)),
            owns: Vec::new(),
        }
    });
    clients.collect()
}

fn faults_of<'a>(run: &'a RunRecord, host: &'a str) -> impl Iterator<Item = &'a FaultLine> {
    run.faults.iter().filter(move |fault| {
        fault.has_effect() && fault.hit.client.as_ref().is_some_and(|client| client.host() == host)
    })
}

/// The times after a client's first process in which it had none, each with the exit code of the last one.
fn downtimes(run: &RunRecord, host: &str) -> Vec<Spanned<Option<i32>>> {
    let mut recorded = run.downtimes.iter().filter(|down| down.host == host);
    // The first is the time before its first process.
    if recorded.next().is_some() {
        let spans =
            recorded.map(|down| Spanned { since: micros(down.from), until: down.to.map(micros), what: down.exit_code });
        return spans.collect();
    }
    let ends_process = |fault: &&FaultLine| {
        matches!(fault.kind.effect(), Effect::EndsClient | Effect::RestartsClient)
            || fault.kind == FaultKind::RestartConsumer
    };
    faults_of(run, host).filter(ends_process).map(|fault| during(fault, None)).collect()
}

fn process(run: &RunRecord, host: &str, first_message: u64, downtimes: &[Spanned<Option<i32>>]) -> Series<Process> {
    let mut spans = Vec::from_iter(downtimes.iter().map(|down| Spanned {
        since: down.since,
        until: down.until,
        what: Process::Down,
    }));
    for fault in faults_of(run, host) {
        match (fault.kind, fault.kind.effect()) {
            (_, Effect::PausesClient) => spans.push(during(fault, Process::Paused)),
            (_, Effect::IsolatesClient) => spans.push(during(fault, Process::CutOff)),
            (FaultKind::LeaveGroup, _) => {
                let mut later = faults_of(run, host).filter(|later| later.from > fault.from);
                let until = later.find(|later| later.kind == FaultKind::JoinGroup).map(|join| micros(join.from));
                spans.push(Spanned { until, ..during(fault, Process::Left) });
            }
            _ => {}
        }
    }
    if host == Target::Command.host() {
        spans.extend(run.disconnections.iter().map(|(from, to)| Spanned {
            since: micros(*from),
            until: to.map(micros),
            what: Process::Disconnected,
        }));
    }

    let started = run.downtimes.iter().find(|down| down.host == host).and_then(|first| first.to);
    let started = started.map_or(first_message, micros);
    if started > START {
        spans.push(Spanned { since: 0, until: Some(started), what: Process::Absent });
    }
    Series::sampled(spans.iter().flat_map(Spanned::ends), |time| {
        spans.iter().find(|span| span.includes(time)).map_or(Process::Up, |span| span.what)
    })
}

fn recent_brokers(run: &RunRecord, sent: &[&Message]) -> Series<Vec<String>> {
    let mut latest = LeanMap::new();
    let mut brokers = Series::default();
    for message in sent {
        let flow = message.flow;
        if matches!(flow.kind, MessageKind::Produce | MessageKind::Fetch) {
            latest.insert(flow.to, message.at_us);
            latest.retain(|_, at| *at + RECENT_REQUEST >= message.at_us);
            brokers.set(message.at_us, latest.keys().map(|to| host_name(run, *to).to_owned()).collect());
        }
    }
    brokers
}

/// Finds the client on which each session runs.
pub(super) struct Hosts(LeanMap<SessionId, usize>);

impl Hosts {
    pub(super) fn of(run: &RunRecord, clients: &[Client]) -> Self {
        let position = |name: &str| clients.binary_search_by_key(&name, |client| &client.name).ok();
        let own = run.runners_sessions();
        let sessions = run.context.sessions.keys().filter(|session| !own.contains(session));
        // The sessions of a single application have the names of its `client.id`.
        let hosts =
            sessions.filter_map(|id| Some((*id, position(&run.host_of(*id)).or(position(Target::Command.host()))?)));
        Hosts(hosts.collect())
    }

    pub(super) fn get(&self, session: SessionId) -> Option<usize> {
        self.0.get(&session).copied()
    }
}
