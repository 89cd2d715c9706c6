//! The last record for each partition, which shows that the cluster works after its faults.

use super::{ProducerIds, Scene};
use crate::history::{Sending, digest, outcome, value_bytes};
use crate::rounds::in_rounds;
use broker_client::{Producer, ProducerConfig, Record};
use broker_env::SharedEnv;
use broker_types::{TopicId, TopicIdPartition, TopicPartition};
use bytes::Bytes;
use checker::{Awaited, Canary, Outcome};
use std::cell::RefCell;

pub(crate) struct Destination {
    pub(crate) partition: TopicPartition,
    pub(crate) topic: TopicId,
    /// A compacted topic refuses records without keys.
    pub(crate) needs_key: bool,
}

/// Sends one record to each destination. `config` must have acks=all.
pub(crate) async fn send(
    scene: &Scene,
    env: &SharedEnv,
    destinations: &[Destination],
    config: ProducerConfig,
) -> Vec<Canary> {
    let client = scene.client(env.clone(), "canary");
    let idempotent = config.idempotence;
    let producer = Producer::new(&client, config);
    let session = scene.recorder.session();
    let ids = RefCell::new(ProducerIds::new(scene, session));

    let send = async |destination: &Destination| {
        let TopicPartition { topic, partition } = &destination.partition;
        let key = destination.needs_key.then(|| Bytes::from("canary"));
        let value = scene.recorder.value();
        let bytes = value_bytes(value, 32);
        let timestamp = env.wall().0;
        let sending = Sending {
            partition: TopicIdPartition { topic: destination.topic, partition: *partition },
            value,
            digest: digest(key.as_deref(), Some(&bytes), timestamp, std::iter::empty()),
            acks: checker::Acks::All,
            idempotent,
        };
        let op = scene.recorder.send(session, scene.now(), sending);
        scene.recorder.keyed(op, key.as_deref(), false);
        let delivery = producer.send(Record {
            topic: topic.clone(),
            partition: Some(*partition),
            timestamp,
            key,
            value: Some(bytes),
            headers: Vec::new(),
        });
        let what = format!("produce to {topic}-{partition}");
        let awaited = Awaited { partition: Some(sending.partition), ..Awaited::default() };
        let delivered = delivery.await;
        ids.borrow_mut().update(scene, &producer);
        match delivered {
            Ok(metadata) => {
                scene.recorder.sent(op, scene.now(), Outcome::Ok, metadata.offset, None);
                scene.shared.acked(sending.partition);
                Canary { what, error: None, code: None, awaited }
            }
            Err(error) => {
                let code = error.code.name().to_owned();
                scene.recorder.sent(op, scene.now(), outcome(error.outcome), None, Some(code.clone()));
                Canary { what, error: Some(code), code: Some(error.code), awaited }
            }
        }
    };
    in_rounds(destinations, &send).await
}
