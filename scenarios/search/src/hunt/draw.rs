//! The faults of one run. They fire at requests that the application sent in a run without faults.

use super::lengths::{BEYOND_DELIVERY, BEYOND_SESSION, DOWN, GRACE, LONG_OUTAGE};
use super::services::System;
use crate::swarm::Dice;
use broker_wire::ApiKey::{self, *};
use scenarios_file::{ClientKind, Step};
use std::collections::BTreeMap;

const WRITES: [ApiKey; 1] = [Produce];
const COMMITS: [ApiKey; 4] = [ApiKey::ShareAcknowledge, OffsetCommit, TxnOffsetCommit, EndTxn];
const WORK: [ApiKey; 5] = [Produce, ApiKey::ShareAcknowledge, OffsetCommit, TxnOffsetCommit, EndTxn];

/// The steps that stop a broker, and the field of each that says for how long.
const BROKER_STOPS: [(&str, &str); 4] =
    [("crash", "down"), ("power-loss", "down"), ("shutdown", "down"), ("isolate", "for")];

/// Errors that a healthy cluster returns now and then, and that clients retry.
const PASSING_ERRORS: [(ApiKey, &str); 9] = [
    (Produce, "NOT_ENOUGH_REPLICAS"),
    (Produce, "NOT_LEADER_OR_FOLLOWER"),
    (Produce, "REQUEST_TIMED_OUT"),
    (Fetch, "NOT_LEADER_OR_FOLLOWER"),
    (OffsetCommit, "COORDINATOR_LOAD_IN_PROGRESS"),
    (OffsetCommit, "NOT_COORDINATOR"),
    (TxnOffsetCommit, "NOT_COORDINATOR"),
    (EndTxn, "NOT_COORDINATOR"),
    (JoinGroup, "COORDINATOR_NOT_AVAILABLE"),
];

struct Draw<'a> {
    dice: Dice,
    requests: &'a BTreeMap<ApiKey, u64>,
}

/// Returns steps in TOML; `None` if the application sends no request that it needs.
type Episode = fn(&mut Draw<'_>) -> Option<String>;

/// Each with whether the command must be able to start again.
const EPISODES: [(Episode, bool); 15] = [
    (|draw| draw.lose("response", &WRITES), false),
    (|draw| draw.kill_with_unsent_records(false), true),
    (|draw| draw.at("request", &WRITES, "refuse-requests = { api = 'Produce', error = 'INVALID_RECORD' }"), true),
    (|draw| draw.at("response", &COMMITS, &format!("kill-command = {{ down = '{DOWN}' }}")), true),
    (|draw| draw.stop_broker(), false),
    (|draw| draw.at("response", &WRITES, &format!("kill-command = {{ down = '{DOWN}' }}")), true),
    (|draw| draw.kill_before_commit(), true),
    (|draw| draw.refuse(), false),
    (|draw| draw.lose("response", &COMMITS), false),
    (|draw| draw.at("request", &WORK, &format!("skip-time = {{ by = '{DOWN}' }}")), true),
    (|draw| draw.lose("request", &WORK), false),
    (|draw| draw.at("request", &WORK, &format!("restart-command = {{ down = '{DOWN}' }}")), true),
    (|draw| draw.at("response", &WORK, "pause-command = { for = '2s' }"), false),
    (|draw| draw.rebalance(), true),
    (|draw| draw.kill_with_unsent_records(true), true),
];

/// Further episodes inside the simulated world. Each hits the instance that has sent the request.
const OF_GUESTS: [(Episode, bool); 9] = [
    (|draw| draw.slow(true, false), false),
    (|draw| draw.at("response", &COMMITS, &format!("power-off-command = {{ down = '{DOWN}' }}")), true),
    (|draw| draw.outlast_delivery(), true),
    (|draw| draw.slow(false, true), false),
    (|draw| draw.stop_with_unsent_records(), true),
    (|draw| draw.slow(true, true), false),
    (|draw| draw.at("response", &WORK, &format!("pause-command = {{ for = '{BEYOND_SESSION}' }}")), true),
    (|draw| draw.at("request", &WORK, &format!("isolate-command = {{ for = '{BEYOND_SESSION}' }}")), true),
    (|draw| draw.at("response", &WORK, &format!("power-off-command = {{ down = '{DOWN}' }}")), true),
];

/// The faults of run `k`. The runs take the episodes in turn, so that a short hunt has all; some add a second one.
pub(super) fn steps(
    seed: u64,
    k: u64,
    (requests, system): (&BTreeMap<ApiKey, u64>, &System),
    may_restart: bool,
    instances: u32,
) -> Vec<Step> {
    let mut draw = Draw { dice: Dice::new(seed, "hunt"), requests };
    let episodes = EPISODES.iter().chain(OF_GUESTS.iter().filter(|_| instances > 0));
    let usable = episodes.filter(|(_, restarts)| may_restart || !restarts);
    let mut drawn: Vec<String> = usable.filter_map(|(episode, _)| episode(&mut draw)).collect();

    // A system has more episodes than a short hunt has runs, so each run takes one of its own and one of Kafka.
    let of_system = system.episodes(&mut draw.dice, may_restart);
    let in_turn = |all: &[String]| k.checked_rem(all.len() as u64).map(|turn| all[turn as usize].clone());
    if let Some(own) = in_turn(&of_system) {
        drawn = vec![own + &in_turn(&drawn).unwrap_or_default()];
    }

    let first = k.checked_rem(drawn.len() as u64).map(|turn| &drawn[turn as usize]);
    let second = draw
        .dice
        .pick(&drawn)
        .filter(|second| k >= drawn.len() as u64 && Some(*second) != first && draw.dice.percent(60));
    let mut steps = parsed(&first.into_iter().chain(second).map(String::as_str).collect::<String>());

    // What a client does after a failover depends on which broker takes over, so a hunt needs many failovers. They are added
    // only in a simulated hunt, where the wait for a new leader takes no real time.
    let has_room = instances > 0 && of_system.is_empty() && k >= drawn.len() as u64 && second.is_none();
    if has_room && !steps.iter().any(stops_broker) && draw.dice.percent(75) {
        let failover = draw.at("request", &WRITES, "crash = { node = 'event-node', down = '2s' }");
        steps.extend(parsed(&failover.unwrap_or_default()));
    }
    steps
}

fn stops_broker(step: &Step) -> bool {
    BROKER_STOPS.iter().any(|(word, _)| step.action.word() == *word)
}

/// A rolling upgrade that begins at an early request. It ends with the features, with a rollback, or after the first broker.
pub(super) fn upgrade(seed: u64, requests: &BTreeMap<ApiKey, u64>) -> Vec<Step> {
    const ALL: &str = "{ nodes = ['any broker', 'any controller'], pause = '0s' }";
    let mut draw = Draw { dice: Dice::new(seed, "upgrade"), requests };
    let Some((api, nth)) = draw.request(&WORK).or_else(|| draw.request(&[Fetch, Metadata])) else { return Vec::new() };
    let actions = match draw.dice.between(1, 3) {
        1 => vec![format!("rolling-upgrade = {ALL}"), "upgrade-features = {}".to_owned()],
        2 => ["upgrade", "rollback"].map(|word| format!("{word} = {{ node = 'event-node' }}")).into(),
        _ => vec!["upgrade = { node = 'event-node' }".to_owned()],
    };
    parsed(&actions.iter().map(|action| step("request", api, nth.div_ceil(4), action)).collect::<String>())
}

/// Delays for the threads of a Java application, in each second run.
pub(super) fn thread_delays(seed: u64, k: u64) -> Vec<Step> {
    // Longer delays get fewer sites, so that the application still does its work.
    let (delays, one_in) = Dice::new(seed, "threads").of([("5ms", 2), ("20ms", 2), ("20ms", 4), ("100ms", 8)]);
    let step = format!("[[step]]\nat = '0s'\nslow-command = {{ delays = '{delays}', one-in = {one_in} }}\n");
    if k % 2 == 1 { parsed(&step) } else { Vec::new() }
}

fn parsed(text: &str) -> Vec<Step> {
    scenarios_file::parse_for(ClientKind::Outside, "hunt", &format!("name = 'hunt'\n{text}"))
        .expect("the episodes are valid")
        .steps
}

fn step(event: &str, api: ApiKey, nth: u64, action: &str) -> String {
    format!("[[step]]\non = {{ event = '{event}', api = '{}', nth = {nth} }}\n{action}\n", api.name())
}

impl Draw<'_> {
    /// One of these APIs that the application uses, and the number of one of its requests.
    fn request(&mut self, apis: &[ApiKey]) -> Option<(ApiKey, u64)> {
        let (api, count) = self.dice.pick(apis.iter().filter_map(|api| Some((*api, *self.requests.get(api)?))))?;
        Some((api, self.dice.between(1, count.min(100_000))))
    }

    fn at(&mut self, event: &str, apis: &[ApiKey], action: &str) -> Option<String> {
        let (api, nth) = self.request(apis)?;
        Some(step(event, api, nth, action))
    }

    fn lose(&mut self, message: &str, apis: &[ApiKey]) -> Option<String> {
        let (api, nth) = self.request(apis)?;
        Some(step("request", api, nth, &format!("drop-{message} = {{ api = '{}', node = 'event-node' }}", api.name())))
    }

    fn refuse(&mut self) -> Option<String> {
        let (api, error) =
            self.dice.pick(PASSING_ERRORS.into_iter().filter(|(api, _)| self.requests.contains_key(api)))?;
        let times = self.dice.between(1, 4);
        self.at(
            "request",
            &[api],
            &format!("refuse-requests = {{ api = '{}', error = '{error}', times = {times} }}", api.name()),
        )
    }

    fn stop_broker(&mut self) -> Option<String> {
        let (word, length) = self.dice.of(BROKER_STOPS);
        let apis: &[ApiKey] =
            if WORK.iter().any(|api| self.requests.contains_key(api)) { &WORK } else { &[Fetch, Metadata] };
        self.at("request", apis, &format!("{word} = {{ node = 'event-node', {length} = '2s' }}"))
    }

    /// From the first request on, because a race can be anywhere.
    fn slow(&mut self, has_timers: bool, has_stalls: bool) -> Option<String> {
        self.request(&WORK)?;
        let timers = if has_timers { self.dice.of(["50us", "1ms", "20ms"]) } else { "0s" };
        let stalls = if has_stalls { self.dice.of(["2ms", "20ms", "100ms"]) } else { "0s" };
        Some(format!("[[step]]\nat = '0s'\nslow-command = {{ timers = '{timers}', stalls = '{stalls}' }}\n"))
    }

    /// The producer's retries fail until it gives up.
    fn outlast_delivery(&mut self) -> Option<String> {
        let refusal = "api = 'Produce', error = 'NOT_ENOUGH_REPLICAS', times = 1000000";
        self.at("request", &WRITES, &format!("refuse-requests = {{ {refusal}, for = '{BEYOND_DELIVERY}' }}"))
    }

    /// Records wait for longer than a framework's own grace period, which ends before the platform's.
    fn stop_with_unsent_records(&mut self) -> Option<String> {
        let (api, nth) = self.request(&WRITES)?;
        let hold = format!("hold-requests = {{ api = 'Produce', for = '{}s' }}", LONG_OUTAGE.as_secs());
        let restart = format!("restart-command = {{ grace = '{GRACE}', down = '80s' }}");
        Some(step("request", api, nth, &hold) + &step("request", api, nth, &restart))
    }

    /// Early, because the application notices it only with its next heartbeat.
    fn rebalance(&mut self) -> Option<String> {
        self.request(&[JoinGroup, ConsumerGroupHeartbeat])?;
        let (api, nth) = self.request(&WRITES)?;
        Some(step("request", api, nth.div_ceil(3), "rebalance = {}"))
    }

    /// The work is done, but the commit never arrives. Without its loss, the request would still leave the kernel's buffer.
    fn kill_before_commit(&mut self) -> Option<String> {
        let (api, nth) = self.request(&COMMITS)?;
        let lose = format!("drop-request = {{ api = '{}', node = 'event-node' }}", api.name());
        Some(
            step("request", api, nth, &lose)
                + &step("request", api, nth, &format!("kill-command = {{ down = '{DOWN}' }}")),
        )
    }

    /// Records wait, and the command dies at the response to a commit.
    fn kill_with_unsent_records(&mut self, is_long: bool) -> Option<String> {
        let (api, nth) = self.request(&COMMITS).filter(|_| self.requests.contains_key(&Produce))?;
        // With so few commits, they are automatic ones, which come every five seconds.
        let seconds = if is_long {
            LONG_OUTAGE.as_secs()
        } else if self.requests[&api] <= 3 {
            6
        } else {
            2
        };
        let hold = format!("hold-requests = {{ api = 'Produce', for = '{seconds}s' }}");
        let hold = match nth {
            // A producer that lingers sends its records after the commit has left.
            _ if !is_long && self.dice.percent(50) => step("request", api, nth, &hold),
            1 => step("request", Produce, 1, &hold),
            _ => step("response", api, nth - 1, &hold),
        };
        Some(hold + &step("response", api, nth, &format!("kill-command = {{ down = '{DOWN}' }}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_types::lean::LeanSet;

    fn words(apis: &[ApiKey], may_restart: bool) -> LeanSet<&'static str> {
        let requests = apis.iter().map(|api| (*api, 20)).collect();
        let mut system = System::default();
        if apis.len() > 1 {
            system = System {
                conversations: [(("a".into(), "b".into()), [9, 1])].into(),
                supervised: vec!["a".into(), "b".into(), "c".into()],
            };
        }
        (0..200)
            .flat_map(|k| steps(k, k, (&requests, &system), may_restart, 1))
            .map(|step| step.action.word())
            .collect()
    }

    #[test]
    fn every_fault_of_outside_clients_is_drawn() {
        assert!(words(ApiKey::ALL, true).is_superset(&scenarios_file::OUTSIDE_ACTIONS.into()));
    }

    #[test]
    fn a_simulated_hunt_of_50_runs_stops_a_broker_often_but_never_two() {
        let requests = [(Produce, 20), (OffsetCommit, 20), (JoinGroup, 1)].into();
        let stops = |seed| {
            steps(seed, seed % 50, (&requests, &System::default()), true, 1).into_iter().filter(stops_broker).count()
        };

        let of_ten_hunts: Vec<usize> = (0..500).map(stops).collect();
        assert_eq!(of_ten_hunts.iter().max(), Some(&1));
        assert!(of_ten_hunts.iter().sum::<usize>() >= 80, "{of_ten_hunts:?}");
    }

    #[test]
    fn faults_fit_the_application() {
        assert!(
            words(ApiKey::ALL, false)
                .is_disjoint(&["kill-command", "restart-command", "power-off-command", "skip-time"].into())
        );
        assert_eq!(words(&[Metadata], true), ["crash", "isolate", "power-loss", "shutdown"].into());
        assert_eq!(words(&[], true), LeanSet::new());
    }
}
