//! The values of fields: usually what a correct client would send, and sometimes an odd one.

use super::caller::Caller;
use crate::world::CLUSTER;
use broker_core::metadata::{FEATURES, GROUP_KEYS, TOPIC_KEYS, Values};
use broker_types::{ProducerEpoch, ProducerId, ProducerStamp};
use broker_wire::Listener;
use broker_wire::consumer_protocol::{
    ConsumerProtocolAssignment, ConsumerProtocolPartitions, ConsumerProtocolSubscription,
};
use broker_wire::record_batch::{Compression, RecordBatchBuilder};
use bytes::Bytes;

pub const OFFSETS: &str = "__consumer_offsets";
pub const TRANSACTIONS: &str = "__transaction_state";
pub const TOPICS: [&str; 4] = ["a", "b", OFFSETS, TRANSACTIONS];
const QUORUM: &str = "__cluster_metadata";

/// A length that flexible versions can express, although no string may have it.
const OVERSIZED: usize = 100_000;

/// Types of configuration resources.
const TOPIC: i64 = 2;
const BROKER: i64 = 4;
const GROUP: i64 = 32;

pub enum Value {
    /// Written without a length.
    Fixed(Vec<u8>),
    Text(Option<String>),
    Bytes(Bytes),
}

impl Caller {
    /// Draws the value for a word of a layout: a kind of field, or a type with its usual values after `=`.
    pub fn value(&mut self, word: &str) -> Value {
        if let Some((kind, usual)) = word.split_once('=') {
            let usual = self.pick(&usual.split(',').collect::<Vec<_>>());
            return match kind {
                "text" => self.text(usual, &[]),
                "bool" => Value::Fixed(vec![u8::from((usual == "1") != self.is_odd())]),
                _ => self.integer(kind[1..].parse().expect("a width"), usual.parse().expect("a number")),
            };
        }
        let is_for_quorum = self.listener == Listener::Controller;
        match word {
            "bool" => self.value("bool=0,1"),
            "text" => self.value("text=x"),
            "bytes" => Value::Bytes(self.pick(&[&b"bytes"[..], b"", &[10, 0, 0, 1]]).into()),
            "present" => Value::Fixed(vec![1]),
            "wait" => self.value("i32=0,100"),
            "size" => self.value("i32=1,1000000"),
            "partition" => self.value("i32=0"),
            "offset" => self.value("i64=0,0,1,5"),
            "node" => self.value("i32=1,2"),
            "replica" => self.value("i32=-1,-1,-1,2"),
            "host" => self.text("node", &[]),
            "cluster" => self.text(CLUSTER, &[]),
            "quorum" => self.text(QUORUM, &TOPICS),
            "quorum-epoch" => self.integer(32, self.quorum_epoch),
            "leader-epoch" => self.integer(32, if is_for_quorum { self.quorum_epoch } else { -1 }),
            "broker-epoch" => self.integer(64, self.broker_epoch),
            "uuid" => Value::Fixed(self.pick(&[0, 1, 777, 777, 777, u128::MAX]).to_be_bytes().into()),
            "topic" => self.text(self.topic, &["a", "b", OFFSETS, TRANSACTIONS, QUORUM]),
            "topic-id" => {
                let name = if self.is_odd() { self.pick(&TOPICS) } else { self.topic };
                match self.topic_ids.get(name).copied().filter(|_| !self.is_odd()) {
                    Some(id) => Value::Fixed(id.to_be_bytes().into()),
                    None => self.value("uuid"),
                }
            }
            "pattern" => self.text(".*", &["(", "a|b", "__.*"]),
            "session" => self.integer(32, self.session.0),
            "share-epoch" => self.integer(32, self.share_epoch),
            "session-epoch" => self.integer(32, self.session.1),
            "group" => self.text(self.group, &["g", "h"]),
            "own-member" if self.member.is_empty() => self.text(self.name, &[]),
            "member" | "own-member" => self.text(&self.member.clone(), &["c0", "c1"]),
            "instance" if !self.is_static => Value::Text(None),
            "instance" | "transaction" => self.text(self.name, &["c0", "c1"]),
            "generation" => self.integer(32, self.generation),
            "member-epoch" => self.integer(32, self.generation.max(0)),
            "subscription" | "assignment" if self.is_odd() => {
                Value::Bytes(vec![self.pick(&[0, 0xff]); self.below(20)].into())
            }
            "subscription" => self.subscription(),
            "assignment" => {
                let assignment = ConsumerProtocolAssignment { partitions: self.owned(), user_data: None };
                Value::Bytes(assignment.encode(3).unwrap())
            }
            "producer" => self.integer(64, self.producer.0),
            "producer-epoch" => self.integer(16, self.producer.1),
            "records" => {
                let kind = self.below(4);
                self.records(kind > 0, kind > 1)
            }
            "plain-records" => self.records(false, false),
            "feature" => {
                let name = FEATURES[self.below(FEATURES.len())].name;
                self.text(name, &[])
            }
            "features" => self.features(),
            _ => self.configuration(word),
        }
    }

    /// A resource belongs to the type before it, a key to the resource, and a setting to the key.
    fn configuration(&mut self, word: &str) -> Value {
        match (word, self.resource_type) {
            ("resource-type", _) => {
                self.resource_type = self.pick(&[TOPIC, TOPIC, BROKER, GROUP]);
                self.integer(8, self.resource_type)
            }
            ("resource", BROKER) => self.value("text=,1"),
            ("resource", GROUP) => self.value("group"),
            ("resource", _) => self.value("topic"),
            ("key" | "topic-key", kind) => {
                let key = if (word, kind) == ("key", GROUP) { self.pick(&GROUP_KEYS) } else { self.pick(&TOPIC_KEYS) };
                self.key = key;
                let synonym = key.synonyms.first().filter(|_| (word, kind) == ("key", BROKER));
                self.text(synonym.map_or(key.name, |(name, _)| name), &[])
            }
            ("setting", _) => {
                let setting = match self.key.values {
                    Values::Int(min, max) | Values::IntOr(_, min, max) => self.pick(&[min, 1, max]).to_string(),
                    Values::Long(min) => self.pick(&[min, 1, i64::MAX - 1, i64::MAX]).to_string(),
                    Values::OneOf(words) | Values::ListOf(words) => self.pick(words).to_owned(),
                    _ => self.pick(&["true", "false", "0", "NaN"]).to_owned(),
                };
                let padding = if self.is_odd() { self.pick(&[1, OVERSIZED]) } else { 0 };
                self.text(&(setting + &" ".repeat(padding)), &["-1", "0", "50000"])
            }
            _ => panic!("unknown word `{word}` in a layout"),
        }
    }

    fn number(&mut self, bits: usize, usual: i64) -> i64 {
        let (min, max) = (i64::MIN >> (64 - bits), i64::MAX >> (64 - bits));
        let odd = [min, -2, -1, 0, 1, usual.wrapping_sub(1), usual.wrapping_add(1), max - 1, max];
        if self.is_odd() { self.pick(&odd) } else { usual }
    }

    fn integer(&mut self, bits: usize, usual: i64) -> Value {
        Value::Fixed(self.number(bits, usual).to_be_bytes()[8 - bits / 8..].into())
    }

    fn text(&mut self, usual: &str, others: &[&str]) -> Value {
        Value::Text(Some(match (self.is_odd(), self.below(6)) {
            (false, _) => usual.to_owned(),
            (true, 0) => "x".repeat(self.pick(&[249, 250, i16::MAX as usize, OVERSIZED])),
            (true, 2..) if !others.is_empty() => self.pick(others).to_owned(),
            (true, _) => self.pick(&["", " ", "..", "a/b", "\0\n", "ü🦀", "other"]).to_owned(),
        }))
    }

    fn owned(&mut self) -> Vec<ConsumerProtocolPartitions> {
        let partitions = (0..self.below(3) as i64).map(|partition| self.number(32, partition) as i32).collect();
        vec![ConsumerProtocolPartitions { topic: self.topic.into(), partitions }]
    }

    fn subscription(&mut self) -> Value {
        let (topics, owned) = (vec![self.topic.into()], self.owned());
        let generation = Some(self.number(32, self.generation) as i32);
        let subscription = ConsumerProtocolSubscription { topics, user_data: None, owned, generation, rack: None };
        Value::Bytes(subscription.encode(self.pick(&[0, 3])).unwrap())
    }

    fn records(&mut self, is_idempotent: bool, is_transactional: bool) -> Value {
        let mut builder = RecordBatchBuilder::new(self.pick(&Compression::ALL));
        if is_idempotent {
            builder = builder.producer(ProducerStamp {
                id: ProducerId(self.number(64, self.producer.0)),
                epoch: ProducerEpoch(self.number(16, self.producer.1) as i16),
                base_sequence: Some(self.number(32, self.sequence) as i32),
            });
        }
        if is_transactional {
            builder = builder.transactional();
        }
        for _ in 0..2 {
            let key = (!self.is_odd()).then_some(&b"key"[..]);
            builder.push(self.number(64, self.env.wall().0), key, Some(b"value"), &[]).unwrap();
        }
        let base = broker_types::Offset(self.number(64, 0));
        let batch = builder.build().unwrap().with_offset(base, broker_types::LeaderEpoch(self.number(32, -1) as i32));
        Value::Bytes(batch.into_bytes())
    }

    /// The flexible array of all features that a node needs to register.
    fn features(&mut self) -> Value {
        let mut bytes = vec![FEATURES.len() as u8 + 1];
        for feature in FEATURES.iter() {
            bytes.push(feature.name.len() as u8 + 1);
            bytes.extend(feature.name.as_bytes());
            for level in [feature.min, feature.max] {
                bytes.extend((self.number(16, level.into()) as i16).to_be_bytes());
            }
            bytes.push(0);
        }
        Value::Fixed(bytes)
    }
}
