//! Drawn scenarios under drawn options. Each item that a scenario declares appears in the verdict, and a pass means
//! that each item has held.

use super::property::{pick, seeds};
use super::statuses;
use crate::user::User;
use rand_chacha::ChaCha8Rng;

/// A part of a scenario file.
#[derive(Clone, Copy, Debug)]
struct Item {
    word: &'static str,
    text: &'static str,
    /// The second of the run by which the item has happened. `None` if it never does.
    happens_by: Option<u32>,
}

const fn item(word: &'static str, text: &'static str, happens_by: Option<u32>) -> Item {
    Item { word, text, happens_by }
}

const WORKLOADS: [Item; 4] = [
    item("produce", "topic = 'orders'", Some(1)),
    item("produce", "topic = 'orders', value-bytes = '2000'", None),
    item("consume", "topic = 'orders'", Some(1)),
    item("query", "rate = '20/s'", Some(1)),
];
const STEPS: [Item; 3] = [
    item("pause", "at = '500ms'", Some(1)),
    item("pause", "at = '2500ms'", Some(3)),
    item("pause", "when = 'orders-0.acked >= 9999'", None),
];
const NEMESES: [Item; 3] =
    [item("pause", "200ms", Some(1)), item("pause", "2250ms", Some(3)), item("pause", "2999ms..200s", None)];
const EXPECTATIONS: [(&str, Item); 5] = [
    ("by 1s", item("by.1s", "'orders-0.acked >= 1'", Some(1))),
    ("by 3s", item("by.3s", "'orders-0.acked >= 1'", Some(3))),
    ("lost", item("at-most.lost", "0", Some(1))),
    ("given-up", item("at-most.given-up", "0", None)),
    ("converges-within", item("converges-within", "'60s'", Some(1))),
];

/// A scenario file, and its items by their names in the verdict of a run.
fn draw_scenario(random: &mut ChaCha8Rng) -> (String, Vec<(String, Item)>) {
    let mut text =
        "name = 'drawn'\ncluster = { brokers = 1, controllers = 0 }\nrun = { duration = '3s', budget = 'none' }\n\
        topic = [{ name = 'orders', replication-factor = 1, config = { 'max.message.bytes' = 1000 } }]\n"
            .to_owned();
    let mut is_drawn = |item: &Item| pick(random, &[item.happens_by.is_some(), true, false, false, false, false]);
    let mut items = Vec::new();
    for (name, item) in EXPECTATIONS.into_iter().filter(|(_, item)| is_drawn(item)) {
        text += &format!("expect.{} = {}\n", item.word, item.text);
        items.push((name.to_owned(), item));
    }

    let workloads = [WORKLOADS[0]].into_iter().chain(WORKLOADS.into_iter().filter(&mut is_drawn));
    for (number, item) in (1..).zip(Vec::from_iter(workloads)) {
        text += &format!("[[workload]]\n{} = {{ {} }}\n", item.word, item.text);
        items.push((format!("workload {number} ({})", item.word), item));
    }
    for (number, item) in (1..).zip(Vec::from_iter(STEPS.into_iter().filter(&mut is_drawn))) {
        text += &format!("[[step]]\n{}\npause = {{ node = 'broker-1', for = '10ms' }}\n", item.text);
        items.push((format!("step {number} (pause)"), item));
    }
    for (number, item) in (1..).zip(NEMESES.into_iter().filter(is_drawn)) {
        let fault = "nodes = 'any broker', for = '1ms'";
        text += &format!("[[nemesis]]\npause = {{ {fault}, every = '{}' }}\n", item.text);
        items.push((format!("nemesis {number} (pause)"), item));
    }
    (text, items)
}

#[test]
fn each_declared_item_appears_in_the_verdict() {
    for seed in seeds() {
        let random = &mut sim::Seed(seed).stream("scenarios");
        let (text, items) = draw_scenario(random);
        let user = User::new();
        user.write("drawn.toml", &text);

        let shard = |index| format!("explore drawn.toml --runs 2 --campaign {seed} --shard {index}/2 --out o");
        let (lines, seconds) = match pick(random, &["run", "until", "explore", "merge"]) {
            "run" => (vec![format!("run drawn.toml --seed {seed} --no-files")], 3),
            "until" => (vec![format!("run drawn.toml --seed {seed} --no-files --until 2s")], 2),
            "explore" => (vec![format!("explore drawn.toml --runs 1 --campaign {seed}")], 3),
            _ => (vec![shard(0), shard(1), "merge o".to_owned()], 3),
        };
        let verdict = Vec::from_iter(lines.iter().map(|line| user.json(line))).pop().unwrap();
        let context = format!("VERDICT_SEED={seed} {lines:?}\n{text}{:#}", verdict["requirements"]);

        let has_happened = |item: &Item| item.happens_by.is_some_and(|second| second <= seconds);
        for (name, item) in &items {
            let listed = [statuses(&verdict, name), statuses(&verdict, &format!("drawn: {name}"))].concat();
            assert_eq!(listed, [if has_happened(item) { "held" } else { "not-checked" }], "{name}: {context}");
        }
        let is_complete = items.iter().all(|(_, item)| has_happened(item));
        assert_eq!(verdict["verdict"], if is_complete { "pass" } else { "inconclusive" }, "{context}");
    }
}
