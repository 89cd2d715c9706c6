//! The active controller: topics, producer ids and a configuration. A request takes effect when it is invoked, or never.
//! Brokers answer from metadata that may be old.

use super::{Cluster, Step, partition};
use broker_types::{LeaderEpoch, NodeId, ProducerId};
use checker::*;
use proptest::prelude::*;
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug)]
pub(in super::super) enum Asks {
    Topic(u8, TopicAsk),
    ProducerId,
    /// Sets the configuration; `false` resets the default.
    Set(bool),
    Broker(Tells),
}

/// A request to a broker. With `hears`, the broker replays the latest metadata before.
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct Tells {
    broker: i32,
    hears: bool,
    of: Of,
}

#[derive(Clone, Copy, Debug)]
enum Of {
    Metadata,
    Config,
}

/// The metadata of a broker.
#[derive(Clone, Default)]
struct Known {
    epochs: BTreeMap<i32, LeaderEpoch>,
    config: Option<u64>,
}

#[derive(Default)]
pub(super) struct Controller {
    topics: BTreeMap<u8, i32>,
    producers: i64,
    lost: u32,
    sets: u64,
    config: Option<u64>,
    brokers: BTreeMap<i32, Known>,
}

impl Controller {
    fn topic(&mut self, topic: u8, ask: TopicAsk) -> Result<Option<i32>, &'static str> {
        let known = self.topics.get(&topic).copied();
        match (ask, known) {
            (TopicAsk::Create(_) | TopicAsk::ValidateCreate, Some(_)) => Err("TOPIC_ALREADY_EXISTS"),
            (TopicAsk::ValidateCreate, None) => Ok(None),
            (TopicAsk::Create(partitions), None) => {
                self.topics.insert(topic, partitions);
                Ok(None)
            }
            (_, None) => Err("UNKNOWN_TOPIC_OR_PARTITION"),
            (TopicAsk::Delete, _) => {
                self.topics.remove(&topic);
                Ok(None)
            }
            (TopicAsk::CreatePartitions(partitions) | TopicAsk::ValidatePartitions(partitions), Some(known))
                if partitions <= known =>
            {
                Err("INVALID_PARTITIONS")
            }
            (TopicAsk::ValidatePartitions(_), _) => Ok(None),
            (TopicAsk::CreatePartitions(partitions), _) => {
                self.topics.insert(topic, partitions);
                Ok(None)
            }
            (TopicAsk::Describe, known) => Ok(known),
        }
    }
}

fn configuration(ask: ConfigAsk, response: Option<String>, error: Option<String>) -> OpKind {
    OpKind::Config(ConfigRequest {
        resource: "topic orders".to_owned(),
        key: "retention.ms".to_owned(),
        ask,
        response,
        error,
    })
}

impl Cluster {
    fn tells(&mut self, Tells { broker, hears, of }: Tells) -> OpKind {
        let current = || Known {
            epochs: self.logs.iter().map(|(at, log)| (*at, log.epoch)).collect(),
            config: self.controller.config,
        };
        let known = match self.controller.brokers.get(&broker) {
            Some(known) if !hears => known.clone(),
            _ => current(),
        };
        self.controller.brokers.insert(broker, known.clone());
        let broker = NodeId(broker);
        match of {
            Of::Metadata => {
                let partitions = known.epochs.iter().map(|(at, epoch)| PartitionRead {
                    partition: partition(*at),
                    leader_epoch: *epoch,
                    // In some epochs, the leader's address is unknown.
                    leader: (epoch.0 % 4 != 3).then_some(NodeId(1 + epoch.0 % 3)),
                });
                OpKind::Metadata(MetadataRead::new(broker, partitions.collect()))
            }
            Of::Config => {
                let value = known.config.map_or("default".to_owned(), |value| value.to_string());
                configuration(ConfigAsk::Describe(broker), Some(value), None)
            }
        }
    }

    /// `known` is `Some` if the client does not learn the outcome: whether the request took effect.
    pub(super) fn controller(&mut self, asks: Asks, session: u32, known: Option<bool>, lasts: u64) {
        // A session ends with an unknown outcome.
        let session = 30_000 + 10 * self.controller.lost + session;
        self.controller.lost += u32::from(known.is_some());
        let (outcome, late) = match known {
            None => (Outcome::Ok, None),
            Some(_) => (Outcome::Unknown, Some("REQUEST_TIMED_OUT")),
        };
        let happens = known != Some(false);
        let error = |error: &str| Some(error.to_owned());
        let failed = |refused: Option<&'static str>| match (refused, late) {
            (_, Some(late)) => (outcome, error(late)),
            (Some(refused), None) => (Outcome::Fail, error(refused)),
            (None, None) => (Outcome::Ok, None),
        };
        let (outcome, kind) = match asks {
            Asks::Topic(topic, ask) => {
                let came = if happens { self.controller.topic(topic, ask) } else { Ok(None) };
                let (outcome, error) = failed(came.err());
                let response = came.unwrap_or_default().filter(|_| late.is_none());
                (outcome, OpKind::Topic(TopicRequest { name: format!("topic-{topic}"), ask, response, error }))
            }
            Asks::Set(is_set) => {
                self.controller.sets += 1;
                let value = is_set.then_some(self.controller.sets);
                if happens {
                    self.controller.config = value;
                }
                let ask = ConfigAsk::Set(value.map(|value| value.to_string()));
                (outcome, configuration(ask, None, late.and_then(error)))
            }
            // A read without a response is not recorded.
            Asks::Broker(_) if known.is_some() => return,
            Asks::Broker(tells) => (Outcome::Ok, self.tells(tells)),
            Asks::ProducerId => {
                self.controller.producers += 1;
                let producer = late.is_none().then_some(ProducerId(7000 + self.controller.producers));
                (outcome, OpKind::ProducerId(ProducerIdRequest { producer, error: late.and_then(error) }))
            }
        };
        self.op(session, outcome, lasts, kind);
    }
}

pub(super) fn steps() -> impl Strategy<Value = Step> {
    let count = 1i32..5;
    let topic = prop_oneof![
        2 => count.clone().prop_map(TopicAsk::Create),
        1 => Just(TopicAsk::Delete),
        1 => count.prop_map(TopicAsk::CreatePartitions),
        2 => Just(TopicAsk::Describe),
    ];
    let asks = prop_oneof![
        4 => (0u8..2, topic).prop_map(|(topic, ask)| Asks::Topic(topic, ask)),
        1 => Just(Asks::ProducerId),
        1 => prop::bool::weighted(0.8).prop_map(Asks::Set),
        4 => (1i32..4, any::<bool>(), prop_oneof![Just(Of::Metadata), Just(Of::Config)])
            .prop_map(|(broker, hears, of)| Asks::Broker(Tells { broker, hears, of })),
    ];
    let known = prop::option::weighted(0.1, any::<bool>());
    (asks, 0u32..3, known, 0u64..35).prop_map(|(asks, session, known, lasts)| {
        let asks = match asks {
            Asks::Topic(topic, TopicAsk::Describe) => Asks::Topic(topic, question(lasts)),
            asks => asks,
        };
        Step::Controller { asks, session, known, lasts }
    })
}

/// Returns one of three requests that only read a topic.
fn question(lasts: u64) -> TopicAsk {
    match lasts % 3 {
        0 => TopicAsk::Describe,
        1 => TopicAsk::ValidateCreate,
        _ => TopicAsk::ValidatePartitions(1 + i32::from(lasts.to_le_bytes()[0] % 4)),
    }
}
