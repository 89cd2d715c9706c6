//! Workloads written in Rust: any code that uses our client, judged by the same checks.
//!
//! A run gets a list of [`CustomClient`]s in addition to its scenario. Each has a host of its own, and records what it does
//! through a [`Session`]. `scenarios/examples/own_workload.rs` is a complete example.

use super::Scene;
use super::consumers::consume;
use crate::history::{Sending, digest, outcome, polls_of, value_bytes};
use broker_client::{Consumer, Polled, ProduceError, Producer, Record, RecordMetadata};
use broker_env::{SharedEnv, Task};
use broker_types::{TopicId, TopicIdPartition, TopicPartition};
use bytes::Bytes;
use checker::{Acks, Outcome, SessionId};
use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

/// The code of a client.
type Work = dyn Fn(SharedEnv, Scene) -> Task + Send + Sync;

/// A client written in Rust.
#[derive(Clone)]
pub struct CustomClient {
    name: String,
    work: Arc<Work>,
}

impl fmt::Debug for CustomClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CustomClient").field("name", &self.name).finish_non_exhaustive()
    }
}

impl CustomClient {
    /// A client that runs `work` on a host called `name`, which must be unique.
    ///
    /// `work` has to return soon after [`Scene::stop`] becomes true, with no request outstanding. The run waits for that before
    /// its final reads.
    #[must_use]
    pub fn new<W>(name: &str, work: impl Fn(SharedEnv, Scene) -> W + Send + Sync + 'static) -> Self
    where
        W: Future<Output = ()> + Send + 'static,
    {
        CustomClient { name: name.to_owned(), work: Arc::new(move |env, scene| Box::pin(work(env, scene))) }
    }

    /// The name of its host.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The process of its host, which stays idle after the work.
    pub(crate) fn process(&self, env: SharedEnv, scene: Scene) -> Task {
        let work = (self.work)(env, scene.clone());
        Box::pin(async move {
            work.await;
            scene.shared.client_done();
            std::future::pending::<()>().await;
        })
    }
}

/// How to send a record.
#[derive(Clone, Copy, Debug)]
pub struct SendAs {
    /// The producer's `acks`. The judge expects what Kafka guarantees for it.
    pub acks: Acks,
    /// Whether the producer is idempotent.
    pub idempotent: bool,
    /// The size of the value. The session fills it with a unique id.
    pub value_bytes: usize,
}

/// Sends and polls for a client and records both in the history.
///
/// A session does one operation at a time. A client with parallel operations needs several sessions.
pub struct Session {
    env: SharedEnv,
    scene: Scene,
    id: SessionId,
}

impl Session {
    /// A new session for the client that owns `env`.
    #[must_use]
    pub fn new(env: &SharedEnv, scene: &Scene) -> Self {
        Session { env: env.clone(), scene: scene.clone(), id: scene.recorder.session() }
    }

    /// Sends one record and waits for the result.
    ///
    /// # Errors
    /// Why it was not acknowledged, and whether it may be in the log nevertheless.
    pub async fn send(
        &self,
        producer: &Producer,
        to: &TopicPartition,
        topic_id: TopicId,
        key: Option<Bytes>,
        how: SendAs,
    ) -> Result<RecordMetadata, ProduceError> {
        let now = || self.scene.now();
        let value = self.scene.recorder.value();
        let bytes = value_bytes(value, how.value_bytes);
        let timestamp = self.env.wall().0;
        let partition = TopicIdPartition { topic: topic_id, partition: to.partition };
        let digest = digest(key.as_deref(), Some(&bytes), timestamp, std::iter::empty());
        let sending = Sending { partition, value, digest, acks: how.acks, idempotent: how.idempotent };
        let op = self.scene.recorder.send(self.id, now(), sending);
        let record = Record {
            topic: to.topic.clone(),
            partition: Some(to.partition),
            timestamp,
            key,
            value: Some(bytes),
            headers: Vec::new(),
        };
        let result = producer.send(record).await;
        match &result {
            Ok(metadata) => {
                self.scene.recorder.sent(op, now(), Outcome::Ok, metadata.offset, None);
                self.scene.shared.acked(partition);
            }
            Err(error) => {
                self.scene.shared.refused(error.code);
                self.scene.recorder.sent(op, now(), outcome(error.outcome), None, Some(error.code.name().to_owned()));
            }
        }
        result
    }

    pub async fn poll(&self, consumer: &mut Consumer, max_wait: Duration) -> Polled {
        let polled = consumer.poll(max_wait).await;
        let returned = self.scene.now();
        let asked = consume::asked_at(&self.env, &self.scene);
        for (invoked, poll) in polls_of(&polled, false, &consume::seeked(&polled.events), asked) {
            self.scene.recorder.polled(self.id, invoked, returned, poll);
        }
        polled
    }
}
