//! Scenarios for a broker that a file describes. They use only its features, and stay within its promise.
//!
//! Each has one kind of workload and a few faults. A run of real programs costs seconds, and the known losses of such
//! brokers need only one or two faults, often on a host that no client talks to. Sequences of requests get no faults.

use super::{Dice, NAME};
use reports::FaultKind;
use scenarios_file::{BrokerSystem, Scenario, Software};

const MOST_FAULTS: u64 = 4;
/// The most workloads that are drawn to find one that the broker has the features for.
const WORKLOAD_DRAWS: usize = 20;
/// How many scenarios have sequences of requests, and how long they run. A rebalance can take Kafka's default of 3 s.
const PERCENT_OF_SEQUENCES: u64 = 10;
const SECONDS_OF_SEQUENCES: u64 = 120;
const TOPIC: &str = "orders";

/// The scenario of a seed.
pub(super) fn draw(software: &Software, system: &BrokerSystem, seed: u64) -> Scenario {
    let mut dice = Dice::new(seed, "other broker");
    let seconds = dice.between(12, 30);
    let build = |seconds: u64, clients: &str, steps: &str| {
        let text = format!(
            "name = '{NAME}'\nquestion = 'Does the broker keep its guarantees under these faults?'\nanswer = 'Yes'\n\
             generated = true\ndefaults = 'short'\ncluster = {{ brokers = {}, controllers = 0 }}\n\
             run = {{ duration = '{seconds}s', seed = '{seed:016x}', budget = 'none' }}\n{clients}{steps}",
            system.brokers.len(),
        );
        let mut scenario: Scenario = text.parse().unwrap_or_else(|errors| panic!("{errors}\n{text}"));
        scenario.use_software(software);
        scenario
    };

    let can_run = |scenario: &Scenario| scenarios_spec::refusals(software, scenario).is_empty();
    if Dice::new(seed, "sequences").percent(PERCENT_OF_SEQUENCES) {
        let scenario = build(SECONDS_OF_SEQUENCES, &workload("request-sequences", "clients = 1, rate = '20/s'"), "");
        if can_run(&scenario) {
            return scenario;
        }
    }

    let mut candidates = std::iter::repeat_with(|| Clients::draw(&mut dice, system)).take(WORKLOAD_DRAWS);
    let usable = candidates.find(|clients| can_run(&build(seconds, &clients.text, "")));
    let clients = usable.unwrap_or_else(|| Clients::of_records(&mut dice, system));

    let mut faults = Faults { dice, system, clients: &clients, seconds, stopped: 0, most_stopped: u32::MAX };
    let count = faults.dice.between(1, MOST_FAULTS);
    let mut at = 0;
    let steps = (0..count).map(|_| {
        // Half of the faults follow the one before closely, so that they overlap.
        let is_close = at > 0 && faults.dice.percent(50);
        at = if is_close { at + faults.dice.spread(10, 3000) } else { faults.dice.between(1000, seconds * 700) };
        at = at.min(seconds * 900);
        format!("[[step]]\nrequired = false\n{}\n", faults.draw(at))
    });
    build(seconds, &clients.text, &steps.collect::<String>())
}

/// Topics and workloads.
struct Clients {
    text: String,
    group: Option<&'static str>,
    transactional_id: Option<&'static str>,
}

fn topic(dice: &mut Dice, system: &BrokerSystem, name: &str) -> String {
    let partitions = dice.between(1, 3);
    let replicas = system.replication_factor;
    format!("[[topic]]\nname = '{name}'\npartitions = {partitions}\nreplication-factor = {replicas}\n")
}

fn workload(word: &str, fields: &str) -> String {
    format!("[[workload]]\n{word} = {{ {fields} }}\n")
}

fn producers(dice: &mut Dice) -> String {
    let clients = dice.between(1, 5);
    let rate = dice.of([20, 40, 80]);
    let linger = dice.of(["0ms", "5ms", "100ms"]);
    let timeout = dice.of(["1s", "5s", "30s"]);
    let compression = dice.of(["none", "none", "gzip", "lz4"]);
    let batching = format!("linger = '{linger}', compression = '{compression}', request-timeout = '{timeout}'");
    workload("produce", &format!("topic = '{TOPIC}', clients = {clients}, rate = '{rate}/s', {batching}"))
}

impl Clients {
    /// Every broker can serve these.
    fn of_records(dice: &mut Dice, system: &BrokerSystem) -> Self {
        let text = topic(dice, system, TOPIC) + &producers(dice) + &workload("consume", &format!("topic = '{TOPIC}'"));
        Clients { text, group: None, transactional_id: None }
    }

    fn draw(dice: &mut Dice, system: &BrokerSystem) -> Self {
        let protocol = dice.of(["classic", "classic", "cooperative", "consumer"]);
        let members = format!("group = 'billing', members = {}, protocol = '{protocol}'", dice.between(2, 3));
        let transactions = format!("transactional-id = 'tx', abort = '{}%', timeout = '10s'", dice.of([0, 10, 30]));
        let reader = |topic| workload("consume", &format!("topic = '{topic}', isolation = 'read_committed'"));
        let mut text = topic(dice, system, TOPIC);

        let (has_group, has_transactions) = match dice.between(1, 10) {
            1..=3 => return Clients::of_records(dice, system),
            4..=6 => {
                let commit = dice.of(["auto", "after-processing"]);
                text += &producers(dice);
                text += &workload("consume", &format!("topic = '{TOPIC}', {members}, commit = '{commit}'"));
                (true, false)
            }
            7 => {
                text +=
                    &workload("transfer", &format!("topic = '{TOPIC}', clients = 2, rate = '10/s', {transactions}"));
                text += &reader(TOPIC);
                (false, true)
            }
            8 => {
                text += &topic(dice, system, "invoices");
                let topics = format!("topics = ['{TOPIC}', 'invoices']");
                text += &workload("list-append", &format!("{topics}, rate = '10/s', {transactions}"));
                (false, true)
            }
            _ => {
                text += &(topic(dice, system, "invoices") + &producers(dice) + &reader("invoices"));
                let route = format!("from = '{TOPIC}', to = 'invoices'");
                text += &workload("consume-transform-produce", &format!("{route}, {members}, {transactions}"));
                (true, true)
            }
        };
        Clients { text, group: has_group.then_some("billing"), transactional_id: has_transactions.then_some("tx-1") }
    }
}

struct Faults<'a> {
    dice: Dice,
    system: &'a BrokerSystem,
    clients: &'a Clients,
    seconds: u64,
    /// How many brokers the faults so far can stop, and how many the promise allows with these faults.
    stopped: u32,
    most_stopped: u32,
}

impl Faults<'_> {
    /// The trigger and the action of one step, at about `at` milliseconds.
    fn draw(&mut self, at: u64) -> String {
        // The timeouts of brokers are mostly seconds long.
        let millis = if self.dice.percent(70) { self.dice.between(2000, 15_000) } else { self.dice.spread(20, 2000) };
        let time = format!("'{millis}ms'");
        loop {
            let action = match self.dice.between(1, 20) {
                1..=6 => self.stop(&time),
                7..=10 => Some(self.disturbance(&time)),
                11..=12 => Some(self.lost_message(&time)),
                13..=16 => self.of_dependency(&time),
                17..=18 if let Some(step) = self.between_services(&time) => return step,
                _ => self.of_client(&time),
            };
            if let Some(action) = action {
                return format!("at = '{at}ms'\n{action}");
            }
        }
    }

    fn broker(&mut self) -> String {
        let mut roles = vec![format!("leader({TOPIC}-0)")];
        roles.extend(self.clients.group.map(|group| format!("coordinator(group {group})")));
        roles.extend(self.clients.transactional_id.map(|id| format!("coordinator(transaction {id})")));
        // A standby has no role that a client sees.
        let numbered = format!("broker-{}", self.dice.between(1, self.system.brokers.len() as u64));
        self.dice.pick(roles).filter(|_role| self.dice.percent(50)).unwrap_or(numbered)
    }

    fn stop(&mut self, time: &str) -> Option<String> {
        use FaultKind::{Crash, PowerLoss, Shutdown, Wipe};
        let kind = self.dice.of([Crash, Crash, Shutdown, PowerLoss, PowerLoss, Wipe]);
        let word = kind.word();
        let all = self.system.brokers.len() as u32;
        let most = self.most_stopped.min(self.system.survives.of(kind)?.1);
        let hits_all = most == all && self.dice.percent(20);
        let stopped = if hits_all { all } else { all.min(self.stopped + 1) };
        if stopped > most {
            return None;
        }

        (self.stopped, self.most_stopped) = (stopped, most);
        let node = if hits_all { "all".to_owned() } else { self.broker() };
        Some(format!("{word} = {{ node = '{node}', down = {time} }}"))
    }

    fn disturbance(&mut self, time: &str) -> String {
        let node = self.broker();
        let other = self.dice.pick(&self.system.dependencies).map(|host| format!("service({})", host.name));
        let other = other.filter(|_host| self.dice.percent(50));
        match self.dice.between(1, 8) {
            1..=3 => format!("pause = {{ node = '{node}', for = {time} }}"),
            4 => format!("stall-disk = {{ node = '{node}', for = {time} }}"),
            // Its clients still reach it.
            5..=6 if other.is_some() || self.system.brokers.len() > 1 => {
                let other = other.as_deref().unwrap_or("rest");
                format!("partition = {{ groups = [['{node}'], ['{other}']], for = {time} }}")
            }
            _ => format!("isolate = {{ node = '{node}', for = {time} }}"),
        }
    }

    fn lost_message(&mut self, time: &str) -> String {
        let mut apis = vec!["Produce", "Produce"];
        apis.extend(self.clients.group.iter().flat_map(|_| ["OffsetCommit", "Heartbeat"]));
        apis.extend(self.clients.transactional_id.map(|_| "EndTxn"));
        let api = self.dice.pick(apis).unwrap_or_default();
        match self.dice.of(["drop-response", "drop-response", "delay-request"]) {
            word @ "delay-request" => format!("{word} = {{ api = '{api}', node = 'all', by = {time} }}"),
            word => format!("{word} = {{ api = '{api}', node = 'all' }}"),
        }
    }

    fn of_dependency(&mut self, time: &str) -> Option<String> {
        let service = &self.dice.pick(self.system.dependencies.iter().filter(|host| !host.is_job))?.name;
        let (word, key) = self.dice.of([
            ("kill-command", "down"),
            ("kill-command", "down"),
            ("pause-command", "for"),
            ("isolate-command", "for"),
        ]);
        Some(format!("{word} = {{ service = '{service}', {key} = {time} }}"))
    }

    fn between_services(&mut self, time: &str) -> Option<String> {
        let rate = self.dice.pick(&self.system.message_rates)?;
        let nth = self.dice.between(1, (rate.per_minute * self.seconds / 90).max(1));
        let action = match self.dice.percent(50) {
            true => "cut-connection = {}".to_owned(),
            false => format!("delay-message = {{ by = {time} }}"),
        };
        Some(format!("on = {{ event = 'message', from = '{}', to = '{}', nth = {nth} }}\n{action}", rate.from, rate.to))
    }

    fn of_client(&mut self, time: &str) -> Option<String> {
        let (kind, subject) = match (self.clients.group, self.clients.transactional_id) {
            (Some(group), _) => ("client", format!("group = '{group}'")),
            (None, Some(_)) => ("producer", format!("topic = '{TOPIC}'")),
            (None, None) => return None,
        };
        let (verb, key) = self.dice.of([("pause", "for"), ("crash", "down")]);
        Some(format!("{verb}-{kind} = {{ {subject}, {key} = {time} }}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use scenarios_file::{ClientKind, MessageRate, Survives, SystemHost, check_supported_for};
    use std::collections::BTreeSet;

    /// The words of the faults and workloads of 300 draws, each of which must be able to run.
    fn words(brokers: &[&str], survives: Survives, versions: &[i16]) -> BTreeSet<&'static str> {
        let host = |name: &&str| SystemHost { name: (*name).to_owned(), ..SystemHost::default() };
        let system = BrokerSystem {
            brokers: brokers.iter().map(host).collect(),
            dependencies: vec![host(&"store")],
            survives,
            replication_factor: brokers.len() as u32,
            versions: versions.iter().map(|key| (*key, 10)).collect(),
            message_rates: vec![MessageRate { from: "a".to_owned(), to: "store".to_owned(), per_minute: 600 }],
            ..BrokerSystem::default()
        };
        let software = Software::Described(system.clone().into());

        let mut words = BTreeSet::new();
        for scenario in (0..300).map(|seed| draw(&software, &system, seed)) {
            let text = scenario.to_toml();
            assert_eq!(crate::sources::objections(&scenario, &scenario, "4GiB".parse().unwrap()), [""; 0], "{text}");
            check_supported_for(ClientKind::OwnWithServices, "", &text, &text.parse().unwrap()).unwrap();
            words.extend(scenario.actions().map(|action| action.word()));
            words.extend(scenario.workloads.iter().map(|workload| workload.word()));
        }
        words
    }

    #[test]
    fn the_draws_use_all_that_a_broker_has_and_promises_and_nothing_else() {
        let all = words(&["a", "b", "c"], Survives { crash: 3, power_loss: 1, wipe: 1 }, &Vec::from_iter(0..=68));
        let least = words(&["a"], Survives::default(), &[0, 1, 2, 3]);
        for word in ["crash", "power-loss", "wipe", "transfer", "consume-transform-produce", "request-sequences"] {
            assert!(all.contains(word) && !least.contains(word), "{word}");
        }
        for word in ["pause", "partition", "kill-command", "cut-connection", "drop-response"] {
            assert!(all.contains(word) && least.contains(word), "{word}");
        }
    }
}
