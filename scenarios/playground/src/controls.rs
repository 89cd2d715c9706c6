//! The settings that the page offers.

use scenarios_file::{Acks, ConfigValue, Scenario, Workload};

pub(crate) const MIN_ISR: &str = "min.insync.replicas";
pub(crate) const UNCLEAN: &str = "unclean elections";
pub(crate) const SESSION: &str = "session timeout";
const SESSION_KEY: &str = "broker.session.timeout.ms";
const UNCLEAN_KEY: &str = "unclean.leader.election.enable";

const ONE_TO_FIVE: &[&str] = &["1", "2", "3", "4", "5"];
const ACKS: [(&str, Acks); 3] = [("0", Acks::None), ("1", Acks::Leader), ("all", Acks::All)];
const RACKS: [&str; 3] = ["east", "west", "north"];

pub(crate) struct Control {
    pub(crate) name: &'static str,
    /// One sentence for a student who does not know the setting.
    pub(crate) help: &'static str,
    pub(crate) choices: &'static [&'static str],
    /// `None` if the scenario has nothing that it could set.
    read: fn(&Scenario) -> Option<String>,
    /// Gets the index of a choice.
    write: fn(&mut Scenario, u32),
}

pub(crate) const CONTROLS: &[Control] = &[
    Control {
        name: "brokers",
        help: "The servers that store records.",
        choices: &["1", "2", "3", "4", "5", "6"],
        read: |scenario| Some(scenario.cluster.brokers.to_string()),
        write: |scenario, index| {
            scenario.cluster.brokers = index + 1;
            place_replicas(scenario, None);
        },
    },
    Control {
        name: "controllers",
        help: "The servers that choose leaders. A majority must work.",
        choices: ONE_TO_FIVE,
        read: |scenario| Some(scenario.cluster.controllers.to_string()),
        write: |scenario, index| scenario.cluster.controllers = index + 1,
    },
    Control {
        name: "racks",
        help: "The sites over which the servers are spread.",
        choices: &["0", "1", "2", "3"],
        read: |scenario| Some(scenario.cluster.racks.len().to_string()),
        write: |scenario, count| {
            let racks = &mut scenario.cluster.racks;
            let unused: Vec<String> =
                RACKS.map(str::to_owned).into_iter().filter(|name| !racks.contains(name)).collect();
            racks.extend(unused);
            racks.truncate(count as usize);
        },
    },
    Control {
        name: "replicas",
        help: "The number of brokers that keep each log.",
        choices: ONE_TO_FIVE,
        read: |scenario| Some(scenario.topics.first()?.replication_factor.to_string()),
        write: |scenario, index| {
            scenario.cluster.brokers = scenario.cluster.brokers.max(index + 1);
            place_replicas(scenario, Some(index + 1));
        },
    },
    Control {
        name: "partitions",
        help: "The number of logs in the topic. Each has its own leader.",
        choices: &["1", "2", "3", "4"],
        read: |scenario| Some(scenario.topics.first()?.partitions.to_string()),
        write: |scenario, index| set_partitions(scenario, index + 1),
    },
    Control {
        name: "acks",
        help: "Which replicas must have a record before it is acknowledged: none, the leader, or all in sync.",
        choices: &["0", "1", "all"],
        read: acks,
        write: set_acks,
    },
    Control {
        name: MIN_ISR,
        help: "With fewer in-sync replicas, the leader refuses acks=all.",
        choices: ONE_TO_FIVE,
        read: |scenario| Some(setting(scenario, MIN_ISR).unwrap_or("1".to_owned())),
        write: |scenario, index| set_everywhere(scenario, MIN_ISR, ConfigValue::Integer((index + 1).into())),
    },
    Control {
        name: UNCLEAN,
        help: "Lets a replica lead although it may lack committed records.",
        choices: &["off", "on"],
        read: |scenario| {
            Some(if setting(scenario, UNCLEAN_KEY).as_deref() == Some("true") { "on" } else { "off" }.to_owned())
        },
        write: |scenario, index| set_everywhere(scenario, UNCLEAN_KEY, ConfigValue::Boolean(index == 1)),
    },
    Control {
        name: SESSION,
        help: "How long the controller waits for a silent broker. Kafka's default is 9 s.",
        choices: &["3 s", "9 s", "30 s"],
        read: |scenario| {
            let millis = setting(scenario, SESSION_KEY).map_or(Ok(9000.0), |text| text.parse::<f64>()).ok()?;
            Some(format!("{} s", millis / 1000.0))
        },
        write: |scenario, index| {
            set_everywhere(scenario, SESSION_KEY, ConfigValue::Integer([3000, 9000, 30_000][index as usize]));
        },
    },
];

pub(crate) fn find(name: &str) -> Result<&'static Control, String> {
    CONTROLS.iter().find(|control| control.name == name).ok_or("That control is unknown.".to_owned())
}

impl Control {
    pub(crate) fn value(&self, scenario: &Scenario) -> Option<String> {
        (self.read)(scenario)
    }

    pub(crate) fn set(&self, scenario: &mut Scenario, value: &str) -> Result<(), String> {
        let index = self.choices.iter().position(|choice| *choice == value);
        let index =
            index.ok_or_else(|| format!("The control `{}` takes one of {}.", self.name, self.choices.join(", ")))?;
        (self.write)(scenario, index as u32);
        Ok(())
    }
}

/// A partition with given replicas keeps their order, so that the steps still hit its leader.
fn place_replicas(scenario: &mut Scenario, count: Option<u32>) {
    let brokers = scenario.cluster.brokers;
    for topic in &mut scenario.topics {
        topic.replication_factor = count.unwrap_or(topic.replication_factor).min(brokers);
        topic.omitted.replication_factor = false;
        for replicas in &mut topic.replicas {
            let others: Vec<u32> = (1..=brokers).filter(|id| !replicas.contains(id)).collect();
            replicas.retain(|id| *id <= brokers);
            replicas.extend(others);
            replicas.truncate(topic.replication_factor as usize);
        }
    }
}

/// New partitions begin at the next broker, so that their leaders differ.
fn set_partitions(scenario: &mut Scenario, count: u32) {
    let brokers = scenario.cluster.brokers;
    let Some(topic) = scenario.topics.first_mut() else { return };
    topic.partitions = count;
    if topic.replicas.is_empty() {
        return;
    }

    topic.replicas.truncate(count as usize);
    for partition in topic.replicas.len() as u32..count {
        topic.replicas.push((0..topic.replication_factor).map(|rank| (partition + rank) % brokers + 1).collect());
    }
}

fn acks(scenario: &Scenario) -> Option<String> {
    scenario.workloads.iter().find_map(|workload| {
        let Workload::Produce(producers) = workload else { return None };
        ACKS.iter().find(|(_, acks)| *acks == producers.acks).map(|(name, _)| (*name).to_owned())
    })
}

/// As in Kafka's producer, idempotence is on if `acks` allows it.
fn set_acks(scenario: &mut Scenario, index: u32) {
    for workload in &mut scenario.workloads {
        if let Workload::Produce(producers) = workload {
            producers.acks = ACKS[index as usize].1;
            producers.idempotence = producers.acks == Acks::All;
        }
    }
}

/// The value for the first topic.
fn setting(scenario: &Scenario, key: &str) -> Option<String> {
    let own = scenario.topics.first().and_then(|topic| topic.config.get(key));
    own.or(scenario.cluster.config.get(key)).map(ToString::to_string)
}

fn set_everywhere(scenario: &mut Scenario, key: &str, value: ConfigValue) {
    scenario.cluster.config.insert(key.to_owned(), value);
    for topic in &mut scenario.topics {
        topic.config.remove(key);
    }
}
