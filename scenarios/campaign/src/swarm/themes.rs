//! Draws with one theme. A situation that needs three features and a fault is rare if each has its own chance.

use super::random::Dice;
use super::safety::Safety;

use reports::FaultKind;
use scenarios_file::{ConfigValue, Scenario, SimDuration, Topic};
use serde::Deserialize;
use std::sync::LazyLock;
use toml::{Table, Value};

/// The share of draws with a theme, in percent. The others mix all features.
const CHANCE: u64 = 85;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct Theme {
    pub name: String,
    /// How often it is drawn; 1 by default.
    weight: usize,
    /// It needs settings or faults that give up Kafka's guarantees.
    may_lose: bool,
    /// One broker gets a fault of its `corners`, and must then serve from what was hit.
    pub has_victim: bool,

    brokers: Vec<u32>,
    controllers: Vec<u32>,
    log_dirs: Vec<u32>,
    partitions: Vec<u32>,
    /// The range of its length.
    seconds: Option<(u64, u64)>,
    config: Table,
    pub cleanup: bool,
    pub snapshots: bool,
    pub tiers: bool,
    pub throttles: bool,

    pub workloads: Vec<Table>,
    /// The names of [`super::faults::sequences`]. The first is in each draw, and the others are in half of them.
    pub protocols: Vec<String>,
    /// Further steps, each in a third of the draws.
    pub faults: Vec<FaultKind>,
    /// The APIs between nodes that it provokes.
    pub requests: Vec<String>,
    /// Rare faults. Each combination of the values in one table is a corner.
    pub corners: Vec<Table>,
}

pub(super) static THEMES: LazyLock<Vec<Theme>> = LazyLock::new(|| {
    let file: Table = include_str!("themes.toml").parse().expect("a test reads the themes");
    file["theme"].clone().try_into().expect("a test reads the themes")
});

/// The values of a list, or the only value.
pub(super) fn choices(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

impl Theme {
    pub(super) fn draw(dice: &mut Dice) -> Option<&'static Theme> {
        let weighted = THEMES.iter().flat_map(|theme| std::iter::repeat_n(theme, theme.weight.max(1)));
        dice.pick(weighted).filter(|_| dice.percent(CHANCE))
    }

    pub(super) fn safety(&self, drawn: Safety) -> Safety {
        match drawn {
            _ if self.may_lose => Safety::None,
            _ if self.has_victim => Safety::OneVictim,
            Safety::OneVictim if self.brokers.contains(&1) => Safety::Flushed,
            _ => drawn,
        }
    }

    /// Makes a drawn cluster small. Its controller has a host of its own, because no fault can hit a request within a node.
    pub(super) fn shape(&self, scenario: &mut Scenario, dice: &mut Dice) {
        let mut of = |values: &[u32], usual: u32| dice.pick(values).copied().unwrap_or(usual);
        let cluster = &mut scenario.cluster;
        (cluster.brokers, cluster.controllers) = (of(&self.brokers, 3), of(&self.controllers, 1));
        cluster.log_dirs = of(&self.log_dirs, 1);

        scenario.topics.truncate(of(&[1, 1, 1, 2], 1) as usize);
        for topic in &mut scenario.topics {
            *topic = Topic::new(&topic.name, of(&self.partitions, topic.partitions.min(4)), cluster.brokers.min(3));
        }
        if self.has_victim {
            let first = &mut scenario.topics[0];
            (first.partitions, first.replicas) = (2, vec![vec![1, 2, 3], vec![2, 1, 3]]);
        }

        let (least, most) = self.seconds.unwrap_or((12, 35));
        scenario.run.duration = SimDuration::from_secs(dice.between(least, most));
    }

    pub(super) fn settings(&self, dice: &mut Dice) -> Vec<(String, ConfigValue)> {
        let drawn = self.config.iter().filter_map(|(key, values)| {
            let value = dice.pick(choices(values))?;
            Some((
                key.clone(),
                value.as_integer().map(ConfigValue::Integer).or(value.as_bool().map(ConfigValue::Boolean))?,
            ))
        });
        drawn.collect()
    }
}
