//! A value for each field of the grammar: by its type, and by its name where the type says too little.

use super::targets;
use crate::swarm::cluster::settings;
use crate::swarm::cluster::{SHARED_TOPICS, is_long};
use crate::swarm::random::Dice;
use crate::swarm::safety::Safety;
use scenarios_file::{Cluster, Config, DurationRange, Scenario, Target, Topic};
use serde_json::Value as Schema;
use toml::Value;

/// One argument of a word.
pub(crate) struct Field {
    pub word: &'static str,
    pub name: &'static str,
    /// The name of its type in the schema, such as `SimDuration`; or else its JSON type, such as `integer`.
    pub kind: &'static str,
    /// Has `minimum`, `maximum`, `enum` or `const`, as far as the type does.
    pub schema: &'static Schema,
    pub default: &'static Schema,
    pub is_required: bool,
}

/// Draws the arguments of one workload, step or nemesis.
pub(crate) struct Values<'a> {
    pub dice: &'a mut Dice,
    scenario: &'a Scenario,
    safety: Safety,
    /// Fields that the caller has decided. A word that lacks such a field ignores it.
    pub fixed: Vec<(&'static str, Value)>,
    /// The node that a fault hits, if the caller has decided it.
    pub node: Option<Target>,
}

impl<'a> Values<'a> {
    pub(crate) fn new(dice: &'a mut Dice, scenario: &'a Scenario, safety: Safety) -> Self {
        Values { dice, scenario, safety, fixed: Vec::new(), node: None }
    }

    /// The beginning of a file, which defines every name that the values can refer to.
    pub(crate) fn context(&self) -> String {
        let Scenario { name, is_generated, defaults, cluster, topics, workloads, run, .. } = self.scenario.clone();
        // The faults of the store need this one setting.
        let config =
            cluster.config.clone().into_iter().filter(|(key, _)| key == "remote.log.storage.system.enable").collect();
        let cluster = Cluster { config, ..cluster };
        let topics = topics.into_iter().map(|topic| Topic { config: Config::new(), ..topic }).collect();
        Scenario { name, is_generated, defaults, cluster, topics, workloads, run, ..Scenario::default() }.to_toml()
    }

    /// `None` leaves the field out.
    pub(crate) fn draw(&mut self, field: &Field) -> Option<Value> {
        // Separate steps already keep nodes down, and stop clients.
        if field.name == "runs-in" || (field.word, field.name) == ("rolling-restart", "down") {
            return None;
        }
        if let Some((_, value)) = self.fixed.iter().find(|(name, _)| *name == field.name) {
            return Some(value.clone());
        }
        let chance = match field.name {
            _ if field.is_required => 100,
            // Only the caller knows whether the word is about a disk.
            "directory" => 0,
            "timeout" if is_long(self.scenario) => 90,
            "rate" | "topic" | "replication-factor" => 100,
            "for" | "down" | "protocol" | "members" | "api" => 90,
            "metadata-max-age" | "request-timeout" | "delivery-timeout" | "retries" | "auto-offset-reset" => 20,
            "poll-pause" => 10,
            "timestamp-age" | "heartbeat-interval" | "batch-bytes" => 25,
            "quota" => 25,
            _ => 45,
        };
        self.dice.percent(chance).then(|| self.by_name(field).or_else(|| self.by_type(field)))?
    }

    fn by_name(&mut self, field: &Field) -> Option<Value> {
        let Values { dice, scenario, .. } = self;
        let shared = scenario.topics.iter().map(|topic| &topic.name[..]).filter(|name| SHARED_TOPICS.contains(name));
        Some(match (field.name, field.kind) {
            ("topic" | "from", "string") => dice.pick(shared)?.into(),
            ("topics", "array") => shared.take(dice.of([1, 2, 3])).collect::<Vec<_>>().into(),
            ("other-topics", "array") => vec![dice.pick(shared)?].into(),
            ("name", "string") => dice.of(SHARED_TOPICS).into(),
            ("group", "string") => targets::group(scenario, dice)?.into(),
            ("rack", "string") => dice.pick(&scenario.cluster.racks)?.clone().into(),
            ("replicas", "array") => {
                // With one replica, the victim's disk would be the only one.
                let least = if self.safety == Safety::OneVictim { 2 } else { 1 };
                let count = dice.of([3, 3, 2, 2, 1, 4]).max(least).min(scenario.cluster.brokers);
                vec![Target::AnyBroker.to_string(); count as usize].into()
            }
            ("replication-factor", _) => scenario.cluster.brokers.min(3).into(),
            ("config", _) if self.safety.allows_losses() && dice.percent(60) => {
                toml::Table::from_iter([("min.insync.replicas".to_owned(), dice.of([1, 2, 3]).into())]).into()
            }
            ("config", _) => Value::try_from(settings::of_topic(dice, self.safety)).ok()?,
            // Half of it is for connections, of which a draw can have a hundred.
            ("limit", _) => dice.of([224, 256, 512]).into(),
            ("quota", _) => {
                // With less than two records in a second, the members need an hour for their topic.
                let largest = scenario.workloads.iter().map(|workload| match workload {
                    scenarios_file::Workload::Produce(producers) => producers.value_bytes.max.0,
                    _ => 0,
                });
                format!("{}B/s", dice.spread(400, 4000).max(2 * largest.max().unwrap_or(0))).into()
            }
            ("ppm", _) => (dice.spread(100, 20_000) as i64 * dice.of([1, 1, -1])).into(),
            ("groups", "array") => {
                let mut side = vec![self.target(), targets::side(self.scenario, self.dice).to_string()];
                side.retain(|target| target != "rest");
                side.truncate(self.dice.of([1, 1, 2]));
                vec![side, vec!["rest".to_owned()]].into()
            }
            ("between", _) => vec![self.target(), targets::side(self.scenario, self.dice).to_string()].into(),
            ("to", "Targets") => targets::side(scenario, dice).to_string().into(),
            _ => return None,
        })
    }

    fn by_type(&mut self, field: &Field) -> Option<Value> {
        let dice = &mut *self.dice;
        Some(match field.kind {
            "boolean" => (field.default != true).into(),
            "integer" => {
                let least = field.schema["minimum"].as_u64().unwrap_or(1);
                let most = field.default.as_u64().unwrap_or(1).saturating_mul(2).max(least + 3);
                (dice.between(least, most.min(field.schema["maximum"].as_u64().unwrap_or(most))) as i64).into()
            }
            "Target" | "Targets" => self.target().into(),
            "PartitionName" => targets::partition(self.scenario, dice)?.to_string().into(),
            "Api" => {
                let (api, receiver) = targets::request(self.scenario, dice)?;
                self.node = Some(receiver);
                api.into()
            }
            "SimDuration" => format!("{}ms", self.millis(field)).into(),
            "DurationRange" => {
                let (one, other) = (self.millis(field), self.millis(field));
                DurationRange::from_millis(one.min(other), one.max(other)).to_string().into()
            }
            "SignedDuration" => format!("{}{}ms", dice.of(["", "-"]), dice.spread(10, 120_000)).into(),
            "SignedRange" => format!("-{0}ms..{0}ms", dice.spread(10, 60_000)).into(),
            // The number of operations decides the cost of a run, so a long run gets a low rate.
            "Rate" => format!("{}/min", dice.spread(32, 400) * 60 / self.scenario.run.duration.0.as_secs()).into(),
            "Proportion" => format!("{}%", dice.spread(2, 50)).into(),
            "Bytes" => (dice.spread(64, 1 << 14) as i64).into(),
            "ByteRange" => format!("16..{}", dice.spread(16, 4096)).into(),
            "ByteRate" => format!("{}KiB/s", dice.spread(1, 256)).into(),
            _ => {
                let choices = field.schema["enum"].as_array().into_iter().flatten();
                Value::try_from(dice.pick(choices.chain(field.schema.get("const")))?).ok()?
            }
        })
    }

    fn target(&mut self) -> String {
        self.node.clone().unwrap_or_else(|| targets::node(self.scenario, self.dice)).to_string()
    }

    fn millis(&mut self, field: &Field) -> u64 {
        let run = self.scenario.run.duration.0.as_millis() as u64;
        let usual = field.default.as_str().and_then(|text| text.parse::<DurationRange>().ok()).map(|range| range.max);
        let default = scenarios_file::Timer::short_value(field.name).or(usual);
        let (least, most) = match (field.name, default.map(|time| time.0.as_millis() as u64)) {
            ("every", _) => (run / 32, run / 2),
            ("poll-pause", _) => (500, 8000),
            ("timestamp-age", _) => (10, 4000),
            ("heartbeat-interval", _) => (200, 5000),
            ("fetch-max-wait", _) => (100, 3000),
            ("metadata-max-age", _) => (300, 3000),
            // Only a producer's requests are all small, and never wait for records.
            ("request-timeout", _) if field.word != "produce" => (10_000, 30_000),
            ("request-timeout", _) => (1000, 30_000),
            ("delivery-timeout", _) => (4000, 120_000),
            ("latency" | "resets", _) => (10, 2000),
            ("linger" | "processing", _) => (1, 200),
            // Otherwise the coordinator always gives up before the client does.
            ("timeout", _) if is_long(self.scenario) && self.dice.percent(70) => (run, run * 2),
            (_, Some(0)) => (1, 4000),
            (_, Some(default)) => (default / 8, default),
            // Most faults last about as long as Kafka's timeouts.
            (_, None) => self.dice.of([(1, 1000), (1000, run), (4000, run)]),
        };
        self.dice.spread(least, most)
    }
}
