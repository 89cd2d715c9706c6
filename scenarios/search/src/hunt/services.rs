//! The faults of a system. They fire at the messages that its services sent to each other in a run without faults.

use super::lengths::{BEYOND_SESSION, DOWN};
use crate::swarm::Dice;
use scenarios_application::outside::Conversations;

/// The protocols are unknown, so a fault comes at this many messages. One of them is then likely to be that of a commit.
const SHOTS: u64 = 3;

/// What the run without faults has shown.
#[derive(Default)]
pub(super) struct System {
    pub(super) conversations: Conversations,
    /// The services that can start again, which one with `once` cannot.
    pub(super) supervised: Vec<String>,
}

/// The messages in one direction: their sender, their receiver, and their number.
type Way<'a> = (&'a str, &'a str, u64);

fn at((from, to, _): Way<'_>, nth: u64, action: &str) -> String {
    format!("[[step]]\non = {{ event = 'message', from = '{from}', to = '{to}', nth = {nth} }}\n{action}\n")
}

/// One shot in each part of the conversation, because the last ones can be polls that find nothing.
fn spread(dice: &mut Dice, way: Way<'_>, shots: u64, action: &str) -> String {
    let (count, shots) = (way.2.min(100_000), shots.min(way.2));
    (0..shots).map(|shot| at(way, dice.between(1 + count * shot / shots, count * (shot + 1) / shots), action)).collect()
}

impl System {
    /// Steps in TOML: first those for each pair of services, and then those for each host.
    pub(super) fn episodes(&self, dice: &mut Dice, may_restart: bool) -> Vec<String> {
        let mut episodes = Vec::new();
        let may_end = |name: &String| may_restart && self.supervised.contains(name);
        for ((client, server), [requests, answers]) in &self.conversations {
            let (request, answer) = ((&**client, &**server, *requests), (&**server, &**client, *answers));
            let late = format!("delay-message = {{ by = '{}' }}", dice.of(["2s", "12s"]));
            episodes.push(spread(dice, answer, 2 * SHOTS, "cut-connection = {}"));
            episodes.push(spread(dice, request, 2 * SHOTS, &late));
            episodes.push(spread(dice, request, SHOTS, "cut-connection = {}"));

            // The client has not acted on the answer yet, and the server must not forget what it has answered.
            if may_end(client) {
                episodes.push(spread(dice, answer, SHOTS, &format!("pause-command = {{ for = '{BEYOND_SESSION}' }}")));
                episodes.push(spread(dice, answer, SHOTS, "kill-command = { down = '5s' }"));
            }
            if may_end(server) {
                episodes.push(spread(
                    dice,
                    answer,
                    SHOTS,
                    &format!("power-off-command = {{ service = '{server}', down = '5s' }}"),
                ));
            }
        }

        for service in &self.supervised {
            let ways = self.conversations.iter().filter(|((client, server), _)| client == service || server == service);
            let ways = ways.flat_map(|((client, server), counts)| {
                [(&**client, &**server, counts[0]), (&**server, &**client, counts[1])]
            });
            let way = dice.pick(ways.filter(|way| way.2 > 0));
            for action in of_host(dice, service, may_restart) {
                episodes.push(match way {
                    Some(way) => spread(dice, way, 1, &action),
                    None => format!("[[step]]\nat = '{}ms'\n{action}\n", dice.between(0, 1000)),
                });
            }
        }
        episodes.retain(|text| !text.is_empty());
        episodes
    }
}

/// A fault of the service's disk, and one of its network or its process.
fn of_host(dice: &mut Dice, service: &str, may_restart: bool) -> [String; 2] {
    let (named, hosts) = (format!("service = '{service}'"), format!("node = 'service({service})'"));
    let disk = if may_restart { dice.of(["stall-disk", "full-disk", "write-error"]) } else { "stall-disk" };
    let others = [
        format!("isolate-command = {{ {named}, for = '12s' }}"),
        format!("slow-command = {{ {named}, timers = '20ms', stalls = '20ms' }}"),
        format!("isolate-command = {{ {named}, for = '{BEYOND_SESSION}' }}"),
        format!("restart-command = {{ {named} }}"),
        format!("kill-command = {{ {named}, down = '{DOWN}' }}"),
        format!("power-off-command = {{ {named}, down = '{DOWN}' }}"),
    ];
    let other = dice.pick(others.into_iter().take(if may_restart { usize::MAX } else { 2 }));
    [format!("{disk} = {{ {hosts}, for = '10s' }}"), other.unwrap_or_default()]
}
