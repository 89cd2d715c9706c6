//! The faults of a system. They fire at the messages that its services sent to each other in a run without faults.

use super::durations::{BEYOND_SESSION, DOWN, LONG_OUTAGE};
use crate::steps::{self, command_down, command_pause, node_fault};
use crate::swarm::Dice;
use scenarios_file::ConnectionEnd::{Close, Reset, Silence, TooManyRequests, Unavailable};
use scenarios_file::MessagePoint::{End, Middle, Start};
use scenarios_file::{
    Action, BreakConnection, CommandDelays, CommandDown, CommandPause, Event, EventKind, NoArguments,
};
use scenarios_file::{NodeFault, SimDuration, Step, Target};
use scenarios_system::log::Conversations;

/// The protocols are unknown, so a fault comes at this many messages. One of them is then likely to be that of a commit.
const SHOTS: u64 = 3;
/// How long a service stays down after a fault at a message.
const RESTART: SimDuration = SimDuration::from_secs(5);
/// How long a service refuses new connections.
const REFUSING: SimDuration = SimDuration::from_secs(12);
/// The time between the halves of a message.
const BETWEEN_HALVES: SimDuration = SimDuration::from_millis(200);

/// What the run without faults has shown.
#[derive(Default)]
pub(crate) struct System {
    pub(crate) conversations: Conversations,
    /// The clients and servers of plain HTTP.
    pub(crate) http_conversations: Vec<(String, String)>,
    /// The services that can start again, which one with `once` cannot.
    pub(crate) supervised: Vec<String>,
    /// The supervised services that run from an image.
    pub(crate) containers: Vec<String>,
}

/// The messages in one direction: their sender, their receiver, and their number.
type Way<'a> = (&'a str, &'a str, u64);

fn at((from, to, _): Way<'_>, nth: u64, action: &Action) -> Step {
    let event = Event { from: Some(from.to_owned()), to: Some(to.to_owned()), ..steps::event(EventKind::Message, nth) };
    steps::on(event, action.clone())
}

/// One shot in each part of the conversation, because the last ones can be polls that find nothing.
fn spread(dice: &mut Dice, way: Way<'_>, shots: u64, action: &Action) -> Vec<Step> {
    let (count, shots) = (way.2.min(100_000), shots.min(way.2));
    (0..shots).map(|shot| at(way, dice.between(1 + count * shot / shots, count * (shot + 1) / shots), action)).collect()
}

/// Fires each group of actions at a message in another part of the conversation. In a short conversation, some groups
/// get no message.
fn mixed(dice: &mut Dice, way: Way<'_>, mut groups: Vec<Vec<Action>>) -> Vec<Step> {
    let count = way.2.min(100_000);
    let shots = count.min(groups.len() as u64);
    let mut steps = Vec::new();
    for shot in 0..shots {
        let group = groups.swap_remove(dice.between(1, groups.len() as u64) as usize - 1);
        let nth = dice.between(1 + count * shot / shots, count * (shot + 1) / shots);
        steps.extend(group.iter().map(|action| at(way, nth, action)));
    }
    steps
}

/// The ways in which a message arrives in parts, or its connection ends, that any reader of a socket notices.
fn broken_messages() -> Vec<Vec<Action>> {
    let ends = [(Reset, Middle), (Close, Start), (Close, Middle), (Close, End)];
    let breaks = ends.map(|(how, at)| Action::BreakConnection(BreakConnection::new(how, at)));
    breaks
        .into_iter()
        .chain([Action::SplitMessage(scenarios_file::MessageDelay { by: BETWEEN_HALVES })])
        .map(|action| vec![action])
        .collect()
}

/// The client loses its connection, and does not get a new one at once. A silent connection is what a server leaves
/// behind when its host goes away, so only a server that `may_end` has one.
fn unreachable_server(server: &str, may_end: bool) -> Vec<Vec<Action>> {
    let cut = Action::CutConnection(NoArguments {});
    let lasting = |time| CommandPause::new(Some(time), Some(server));
    let mut groups = vec![
        vec![Action::RefuseConnections(lasting(REFUSING)), cut.clone()],
        vec![Action::IgnoreConnections(lasting(LONG_OUTAGE.into())), cut],
    ];
    groups.extend(may_end.then(|| vec![Action::BreakConnection(BreakConnection::new(Silence, Start))]));
    groups
}

impl System {
    /// First a new container for each service that has one, then the episodes for each pair of services, then those for
    /// each host, and then rarer faults of connections.
    pub(crate) fn episodes(&self, dice: &mut Dice, may_restart: bool) -> Vec<Vec<Step>> {
        let mut episodes = Vec::new();
        let mut rarer = Vec::new();
        let may_end = |name: &String| may_restart && self.supervised.contains(name);
        for ((client, server), [requests, answers]) in &self.conversations {
            let (request, answer) = ((&**client, &**server, *requests), (&**server, &**client, *answers));
            let late =
                Action::DelayMessage(scenarios_file::MessageDelay { by: SimDuration::from_secs(dice.of([2, 12])) });
            let cut = Action::CutConnection(NoArguments {});
            episodes.push(spread(dice, answer, 2 * SHOTS, &cut));
            episodes.push(spread(dice, request, 2 * SHOTS, &late));
            episodes.push(mixed(dice, request, [broken_messages(), vec![vec![cut]]].concat()));
            if self.http_conversations.contains(&(client.clone(), server.clone())) {
                let response = |how| vec![Action::BreakConnection(BreakConnection::new(how, Start))];
                episodes.push(mixed(dice, request, [Unavailable, Unavailable, TooManyRequests].map(response).into()));
            }
            rarer.push(mixed(dice, answer, broken_messages()));
            rarer.push(mixed(dice, answer, unreachable_server(server, may_end(server))));

            // The client has not acted on the answer yet, and the server must not forget what it has answered.
            if may_end(client) {
                episodes.push(spread(dice, answer, SHOTS, &Action::PauseCommand(command_pause(BEYOND_SESSION))));
                episodes.push(spread(dice, answer, SHOTS, &Action::KillCommand(command_down(RESTART))));
            }
            if may_end(server) {
                let loss = CommandDown::new(Some(RESTART), Some(server));
                episodes.push(spread(dice, answer, SHOTS, &Action::PowerOffCommand(loss)));
            }
        }

        for service in &self.supervised {
            let ways = self.conversations.iter().filter(|((client, server), _)| client == service || server == service);
            let ways = ways.flat_map(|((client, server), counts)| {
                [(&**client, &**server, counts[0]), (&**server, &**client, counts[1])]
            });
            let way = dice.pick(ways.filter(|way| way.2 > 0));
            let at_work = |dice: &mut Dice, shots: u64, action: Action| match way {
                Some(way) => spread(dice, way, shots, &action),
                None => vec![steps::at(SimDuration::from_millis(dice.between(0, 1000)), action)],
            };
            for action in of_host(dice, service, may_restart) {
                episodes.push(at_work(dice, 1, action));
            }
            if may_restart && self.containers.contains(service) {
                episodes.insert(0, at_work(dice, SHOTS, Action::ReplaceCommand(CommandDown::new(None, Some(service)))));
            }
        }
        episodes.extend(rarer);
        episodes.retain(|steps| !steps.is_empty());
        episodes
    }
}

/// A fault of the service's disk, and one of its network or its process.
fn of_host(dice: &mut Dice, name: &str, may_restart: bool) -> [Action; 2] {
    let of_disks: [fn(NodeFault) -> Action; 3] = [Action::StallDisk, Action::FullDisk, Action::WriteError];
    let of_disk = if may_restart { dice.of(of_disks) } else { Action::StallDisk };

    let pause = |lasts| CommandPause::new(lasts, Some(name));
    let stop = |down| CommandDown::new(down, Some(name));
    let late = Some(SimDuration::from_millis(20));
    let mut others = vec![
        Action::IsolateCommand(pause(Some(SimDuration::from_secs(12)))),
        Action::SlowCommand(CommandDelays::new(late, late, Some(name))),
    ];
    if may_restart {
        others.extend([
            Action::IsolateCommand(pause(Some(BEYOND_SESSION))),
            Action::RestartCommand(stop(None)),
            Action::KillCommand(stop(Some(DOWN))),
            Action::PowerOffCommand(stop(Some(DOWN))),
        ]);
    }

    let other = others.swap_remove(dice.between(1, others.len() as u64) as usize - 1);
    [of_disk(node_fault(Target::Service(name.to_owned()), SimDuration::from_secs(10))), other]
}
