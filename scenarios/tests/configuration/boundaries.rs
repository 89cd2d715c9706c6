//! Compares who accepts the boundary values of each key: Apache Kafka, whose answers are data, or this broker.

use super::cluster::{Cluster, ONE};
use super::requests::change;
use broker_core::metadata::{Support, TopicKey};
use broker_node::{Config, KafkaKey, KeyState, parse_properties};
use broker_wire::{Request, Response};
use std::collections::BTreeSet;

/// A row of the table of differences in the manual.
#[derive(Debug)]
struct Difference {
    is_accepted_here: bool,
    place: &'static str,
    keys: &'static str,
    values: &'static str,
}

fn quoted(cell: &str) -> impl Iterator<Item = &str> {
    cell.split('`').skip(1).step_by(2)
}

impl Difference {
    fn all() -> Vec<Difference> {
        let rows = include_str!("../../../docs/CONFIGURATION.md").lines().filter_map(|line| {
            let [start @ ("| accepts" | "| refuses"), place, keys, values, _] =
                line.split(" | ").collect::<Vec<_>>()[..]
            else {
                return None;
            };
            Some(Difference { is_accepted_here: start == "| accepts", place, keys, values })
        });
        rows.collect()
    }

    fn covers(&self, place: &str, key: &str, value: &str) -> bool {
        let state = KafkaKey::all().iter().find(|known| known.name == key).map(|known| known.state);
        let has_key = match self.keys {
            "keys without an effect" => state == Some(KeyState::NoEffect),
            "keys that must have their default" => {
                state == Some(KeyState::Refused) || TopicKey::find(key).is_some_and(|key| key.support != Support::Used)
            }
            names => quoted(names).any(|name| match name.split_once('*') {
                Some((start, end)) => key.starts_with(start) && key.ends_with(end),
                None => key == name,
            }),
        };
        let number = value.parse::<f64>().unwrap_or(f64::NAN);
        let has_value = match self.values {
            "any" => true,
            "negative" => number < 0.0,
            "0 or less" => number <= 0.0,
            "positive" => number > 0.0,
            values => quoted(values).any(|one| one == value),
        };
        has_key && has_value && ["both", if place == "file" { "file" } else { "run time" }].contains(&self.place)
    }
}

async fn accepts(c: &Cluster, place: &str, key: &str, value: &str) -> bool {
    let resource = match place {
        "broker" => (4, "1"),
        "brokers" => (4, ""),
        "topic" => (2, "t"),
        "group" => (32, "g"),
        _ => {
            let file = parse_properties(&format!(
                "node.id=1\nprocess.roles=broker\ncontroller.listener.names=CONTROLLER\n\
                 controller.quorum.bootstrap.servers=localhost:9093\n{key}={value}"
            ));
            return Config::from_properties(&file).is_ok() && Config::check_rules(&file).is_ok();
        }
    };
    let Request::IncrementalAlterConfigs(body) = change(resource, &[(key, Some(value))]) else { panic!() };
    let request = Request::IncrementalAlterConfigs(body.with_validate_only(true));
    matches!(c.ask(1, request).await, Response::IncrementalAlterConfigs(body) if body.responses[0].error_code == 0)
}

#[test]
fn both_brokers_accept_the_same_values_but_for_the_differences_in_the_manual() {
    assert!(ONE.run("", |c| Box::pin(async move {
        let (listed, mut used, mut others, mut count) = (Difference::all(), BTreeSet::new(), String::new(), 0);
        for row in include_str!("boundaries-4.3.1.tsv").lines().skip(1) {
            let [place, key, accepted, refused] = row.split('\t').collect::<Vec<_>>()[..] else { panic!("{row}") };
            for (values, by_kafka) in [(accepted, true), (refused, false)] {
                for value in values.split_whitespace() {
                    count += 1;
                    if accepts(c, place, key, value).await == by_kafka {
                        continue;
                    }
                    match listed
                        .iter()
                        .position(|one| one.is_accepted_here != by_kafka && one.covers(place, key, value))
                    {
                        Some(index) => _ = used.insert(index),
                        None => others += &format!("{place} {key}={value} is accepted by Kafka: {by_kafka}\n"),
                    }
                }
            }
        }
        let stale: Vec<_> = listed.iter().enumerate().filter(|(index, _)| !used.contains(index)).collect();
        assert!(others.is_empty() && stale.is_empty(), "{others}listed without need: {stale:?}");
        count > 5000
    })));
}
