//! Tests the causes of waits by experiment. Without the faults that a chain blames, its wait must shrink. With another value of the
//! timer that has ended it, the wait must change.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use reports::RunReport;
use reports::account::{Entry, Why};
use scenarios::run::Options;
use std::collections::BTreeMap;

const LONG_MS: u64 = 2000;
/// A wait has changed if it differs by more than this.
const NOISE_MS: u64 = 300;

#[derive(Clone, Debug)]
struct Case {
    seed: u64,
    replicas: u32,
    minimum: u32,
    acks: &'static str,
    protocol: &'static str,
    steps: Vec<String>,
    /// In seconds.
    timers: BTreeMap<&'static str, u32>,
}

fn pick<T: Copy>(chance: &mut ChaCha8Rng, choices: &[T]) -> T {
    choices[chance.next_u32() as usize % choices.len()]
}

/// Each step names its nodes, so that it hits the same ones without the others.
fn draw_step(chance: &mut ChaCha8Rng) -> String {
    let node = pick(chance, &["broker-1", "broker-2", "broker-3", "controller-1", "rack(east)", "rack(west)"]);
    let fault = pick(
        chance,
        &[
            "crash = { node = 'NODE', down",
            "power-loss = { node = 'NODE', down",
            "shutdown = { node = 'NODE', down",
            "pause = { node = 'NODE', for",
            "isolate = { node = 'NODE', for",
            "partition = { groups = [['broker-1'], ['broker-2']], for",
            "crash-client = { group = 'billing', down",
            "pause-client = { group = 'billing', for",
            "pause-producer = { topic = 'accounts', for",
        ],
    );
    let at = 6000 + chance.next_u32() % 20_000;
    format!(
        "{{ at = '{at}ms', required = false, {} = '{}s' }} }}",
        fault.replace("NODE", node),
        pick(chance, &[4, 18, 40])
    )
}

impl Case {
    fn draw(seed: u64) -> Self {
        let chance = &mut ChaCha8Rng::seed_from_u64(seed);
        Case {
            seed,
            replicas: pick(chance, &[2, 3]),
            minimum: pick(chance, &[1, 2]),
            acks: pick(chance, &["all", "all", "1"]),
            protocol: pick(chance, &["classic", "cooperative", "consumer"]),
            steps: (0..pick(chance, &[2, 3])).map(|_| draw_step(chance)).collect(),
            timers: BTreeMap::from([
                ("broker.session.timeout.ms", 9),
                ("replica.lag.time.max.ms", 14),
                ("request.timeout.ms", 26),
                ("session.timeout.ms", 14),
                ("tcp-timeout", 20),
                ("transaction.timeout.ms", 16),
            ]),
        }
    }

    fn run(&self) -> RunReport {
        let Case { replicas, minimum, acks, protocol, .. } = self;
        let [fencing, lag, request, session, tcp, transaction] = Vec::from_iter(self.timers.values())[..] else {
            unreachable!()
        };
        let text = format!(
            "name = 'waits'
            expect.allowed = 'counted'
            defaults = 'short'
            network.tcp-timeout = '{tcp}s'
            topic = [{{ name = 'orders', partitions = 2, replication-factor = {replicas} }}, {{ name = 'accounts' }}]
            workload = [
                {{ produce = {{ topic = 'orders', rate = '8/s', acks = '{acks}', request-timeout = '{request}s' }} }},
                {{ consume = {{ topic = 'orders', group = 'billing', members = 2, protocol = '{protocol}', session-timeout = '{session}s', request-timeout = '{request}s' }} }},
                {{ transfer = {{ topic = 'accounts', rate = '3/s', timeout = '{transaction}s', request-timeout = '{request}s' }} }},
                {{ consume = {{ topic = 'accounts', isolation = 'read_committed', request-timeout = '{request}s' }} }},
            ]
            step = [{}]
            run = {{ duration = '90s', budget = 'none' }}
            cluster.racks = ['east', 'west']
            cluster.config = {{ 'broker.session.timeout.ms' = {fencing}000, 'replica.lag.time.max.ms' = {lag}000, 'min.insync.replicas' = {minimum} }}",
            self.steps.join(", ")
        );
        let scenario = scenarios::file::parse("waits.toml", &text).unwrap_or_else(|errors| panic!("{errors}"));
        scenarios::run::run(&scenario, self.seed, &Options::default())
    }

    /// The length of the same wait in this case. It is 0 if the longest wait of its kind is at another time now.
    fn length_of(&self, entry: &Entry, why: &Why) -> u64 {
        let same = long_waits(&self.run()).into_iter().find(|(other, now)| {
            let overlaps = now.wait().from_ms < why.wait().to_ms && why.wait().from_ms < now.wait().to_ms;
            (other.kind, &other.topic, &other.group) == (entry.kind, &entry.topic, &entry.group) && overlaps
        });
        same.map_or(0, |(other, _)| other.amount)
    }

    /// Returns what speaks against a chain.
    fn refute(&self, entry: &Entry, why: &Why) -> Option<String> {
        let mut without = self.clone();
        let mut numbers = 0..;
        without.steps.retain(|_| {
            let number = numbers.next();
            why.links().all(|link| link.step != number)
        });
        let left = without.length_of(entry, why);
        if left + NOISE_MS >= entry.amount {
            return Some(format!("it lasts {left} ms without its faults"));
        }

        let timer = why.wait().timer.as_deref()?;
        let mut sooner = self.clone();
        *sooner.timers.get_mut(timer).unwrap() /= 2;
        (sooner.length_of(entry, why).abs_diff(entry.amount) <= NOISE_MS).then(|| format!("{timer} does not change it"))
    }
}

pub fn long_waits(report: &RunReport) -> Vec<(Entry, Why)> {
    let entries = report.account().into_owned().entries.into_iter().filter(|entry| entry.amount > LONG_MS);
    entries.filter_map(|entry| Some((entry.clone(), entry.why?))).collect()
}

/// Tries one wait of each drawn case.
fn try_waits(first_seed: u64, count: usize) {
    let results = (first_seed..).filter_map(|seed| {
        let case = Case::draw(seed);
        let mut waits = long_waits(&case.run());
        waits.retain(|(_, why)| why.links().any(|link| link.step.is_some()));
        let (entry, why) = waits.get(seed as usize % waits.len().max(1))?;

        println!("{seed}: {:?}, timer {:?}", entry.kind, why.wait().timer);
        Some(case.refute(entry, why).map(|but| format!("{case:?}\n{}\nBut {but}.\n", entry.text())))
    });
    let refuted: Vec<String> = results.take(count).flatten().collect();
    assert!(refuted.is_empty(), "{}", refuted.join("\n"));
}

#[test]
fn no_experiment_refutes_the_causes_of_a_few_waits() {
    try_waits(1, 3);
}

#[test]
fn an_experiment_refutes_a_chain_that_blames_another_fault() {
    let mut case = Case::draw(1);
    let steps = [
        "{ at = '6s', pause = { node = 'all', for = '5s' } }",
        "{ at = '30s', pause = { node = 'controller-1', for = '1s' } }",
    ];
    case.steps = steps.map(str::to_owned).into();
    let (entry, why) = long_waits(&case.run()).remove(0);

    case.steps.reverse();
    assert!(case.refute(&entry, &why).is_some());
}

#[test]
#[ignore = "it takes a minute"]
fn no_experiment_refutes_the_causes_of_30_drawn_waits() {
    try_waits(std::env::var("WAIT_SEED").map_or(1, |seed| seed.parse().unwrap()), 30);
}
