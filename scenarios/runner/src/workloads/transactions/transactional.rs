//! Transactions whose requests and records go into the history.

use crate::history::{Meaning, Sending, digest, outcome, value_bytes};
use crate::workloads::Scene;
use broker_client::{
    Client, ClientConfig, Delivery, Positions, ProducerConfig, Record, RecordHeader, Transaction, TransactionalConfig,
    TransactionalProducer,
};
use broker_env::SharedEnv;
use broker_types::{ErrorCode, GroupId, Mark, TopicId, TopicIdPartition, TopicName, TransactionalId};
use bytes::Bytes;
use checker::{ClientFailure, ClientRole, EndTransaction, InitProducer, OpId, OpKind, Outcome, SessionId, SimTime};
use futures_util::future::{join, join_all};
use scenarios_file::Batching;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The pause before a producer is created again.
const PAUSE: Duration = Duration::from_millis(200);

/// Creates the client of a workload that writes in transactions.
pub(crate) fn client(
    env: &SharedEnv,
    scene: &Scene,
    name: &str,
    timeout: Option<scenarios_file::SimDuration>,
) -> Client {
    let config =
        ClientConfig { metadata_max_age: scene.metadata_max_age(), ..scene.config_with_timeout(name, timeout) };
    scene.client_of(env.clone(), config)
}

/// A topic to write to.
#[derive(Clone)]
pub(crate) struct Output {
    pub(crate) name: TopicName,
    pub(crate) id: TopicId,
    pub(crate) partitions: i32,
}

impl Output {
    /// Looks the topic up. `None` if the cluster refuses that.
    pub(crate) async fn find(client: &Client, name: &str) -> Option<Output> {
        let name = TopicName::from(name);
        let found = crate::workloads::find_topic(client, &name).await.ok()?;
        let id = crate::history::topic_id(&name, found.id);
        Some(Output { name, id, partitions: i32::try_from(found.partitions.len()).unwrap_or(1).max(1) })
    }
}

/// Creates the producers of one client, one after the other. Each fences the one before.
pub(crate) struct Producers<'a> {
    pub(crate) env: &'a SharedEnv,
    pub(crate) scene: &'a Scene,
    pub(crate) client: &'a Client,
    pub(crate) id: TransactionalId,
    pub(crate) timeout: Duration,
    /// The highest `transaction.version` that the clients use.
    pub(crate) version: u8,
    pub(crate) batching: Batching,
    /// The time for [`ClientFailure::since`], in nanoseconds.
    pub(crate) worked_at: AtomicU64,
}

impl Producers<'_> {
    fn config(&self) -> ProducerConfig {
        let Batching { linger, compression, batch_bytes, max_in_flight, .. } = self.batching;
        let defaults = ProducerConfig::default();
        let request_timeout = self.client.request_timeout();
        ProducerConfig {
            request_timeout,
            acks_timeout: request_timeout * 5 / 6,
            linger: linger.map_or(defaults.linger, |time| time.0),
            compression: crate::workloads::producers::produce::codec(compression),
            batch_size: batch_bytes.map_or(defaults.batch_size, |size| size.0 as usize),
            max_in_flight: max_in_flight.map_or(defaults.max_in_flight, |most| most as usize),
            ..defaults
        }
    }

    /// Creates a producer, and repeats this until it succeeds. By then, the transaction of the last one has ended. The session is that
    /// of the producer.
    pub(crate) async fn next(&self) -> (SessionId, TransactionalProducer) {
        self.next_with(|_| {}).await
    }

    /// The same, and passes the session of each attempt to `started` before its first request.
    pub(crate) async fn next_with(&self, started: impl Fn(SessionId)) -> (SessionId, TransactionalProducer) {
        loop {
            let session = self.scene.recorder.session();
            started(session);
            self.worked_at.store(self.scene.now().0, Ordering::Relaxed);
            let config = TransactionalConfig {
                transactional_id: self.id.clone(),
                timeout: self.timeout,
                max_transaction_version: i16::from(self.version),
                producer: self.config(),
            };
            let request = InitProducer { transactional_id: self.id.as_str().to_owned(), producer: None, error: None };
            let op = self.scene.recorder.ask(session, self.scene.now(), OpKind::InitProducer(request));
            let result = TransactionalProducer::new(self.client, config).await;
            let producer = result.as_ref().ok().map(TransactionalProducer::session);
            self.scene.recorder.answered(op, self.scene.now(), result.as_ref().map(drop), producer);
            match result {
                Ok(producer) => return (session, producer),
                Err(_) => self.env.sleep(PAUSE).await,
            }
        }
    }

    /// Drops a producer of the client `name`, and reports its fatal error if it has one.
    pub(crate) fn retire(&self, name: &str, producer: TransactionalProducer) {
        let Some(code) = producer.fatal_error() else { return };
        let (since, at) = (SimTime(self.worked_at.load(Ordering::Relaxed)), self.scene.now());
        self.scene.shared.client_failed(ClientFailure {
            client: name.to_owned(),
            role: ClientRole::Producer(self.id.as_str().to_owned()),
            code,
            since,
            at,
            was_disturbed: Duration::from_nanos(at.0 - since.0) >= self.timeout,
        });
    }
}

/// An open transaction.
pub(crate) struct Recorded<'a> {
    env: &'a SharedEnv,
    scene: &'a Scene,
    session: SessionId,
    transaction: Transaction<'a>,
    began: SimTime,
    worked_at: &'a AtomicU64,
    sent: Vec<(OpId, TopicIdPartition, Delivery)>,
    has_written: bool,
}

impl<'a> Recorded<'a> {
    /// Begins a transaction. `None` if the producer cannot be used any more.
    pub(crate) async fn begin(
        producers: &'a Producers<'a>,
        session: SessionId,
        producer: &'a mut TransactionalProducer,
    ) -> Option<Self> {
        let Producers { env, scene, worked_at, .. } = producers;
        let transaction = producer.begin().await.ok()?;
        scene.recorder.done(session, scene.now(), OpKind::Begin);
        Some(Recorded {
            env,
            scene,
            session,
            transaction,
            began: scene.now(),
            worked_at,
            sent: Vec::new(),
            has_written: false,
        })
    }

    /// Sends a record with a unique value.
    pub(crate) fn send(&mut self, to: &Output, partition: i32, key: Option<Bytes>, meaning: Meaning) {
        let recorder = &self.scene.recorder;
        let value = recorder.value();
        let (bytes, timestamp) = (value_bytes(value, 16), self.env.wall().0);
        let headers = match meaning {
            Meaning::Balance { balance, .. } => vec![RecordHeader {
                key: Bytes::from_static(BALANCE),
                value: Some(Bytes::copy_from_slice(&balance.to_be_bytes())),
            }],
            Meaning::Value | Meaning::CopyOf(..) => Vec::new(),
        };
        let partition = TopicIdPartition { topic: to.id, partition };
        let hashed = headers.iter().map(|header| (&header.key[..], header.value.as_deref()));
        let digest = digest(key.as_deref(), Some(&bytes), timestamp, hashed);
        let sending = Sending { partition, value, digest, acks: checker::Acks::All, idempotent: true };
        let op = recorder.send_with(self.session, self.scene.now(), sending, meaning);
        recorder.keyed(op, key.as_deref(), false);
        let delivery = self.transaction.send(Record {
            topic: to.name.clone(),
            partition: Some(partition.partition),
            timestamp,
            key,
            value: Some(bytes),
            headers,
        });
        self.sent.push((op, partition, delivery));
    }

    /// Commits the positions of a consumer with the transaction.
    pub(crate) async fn send_offsets(&mut self, group: &GroupId, positions: &Positions) {
        let recorder = &self.scene.recorder;
        let op = recorder.commit(self.session, self.scene.now(), group, positions.offsets());
        let commit = async {
            let result = self.transaction.send_offsets(positions).await;
            recorder.answered(op, self.scene.now(), result.as_ref().map(drop), None);
        };
        self.has_written |= join(commit, record_results(self.scene, std::mem::take(&mut self.sent))).await.1;
    }

    /// Waits for the results of all records so far.
    pub(crate) async fn settle(&mut self) {
        self.has_written |= record_results(self.scene, std::mem::take(&mut self.sent)).await;
    }

    /// Waits for all records, then commits or aborts. Returns whether that succeeded.
    pub(crate) async fn end(mut self, commit: bool) -> bool {
        self.settle().await;
        let (scene, recorder) = (self.scene, &self.scene.recorder);
        let op = recorder.ask(
            self.session,
            scene.now(),
            OpKind::EndTransaction(EndTransaction { commit, error: None, requests: None }),
        );
        let result = if commit { self.transaction.commit().await } else { self.transaction.abort().await };
        let error = result.as_ref().err().map(|error| error.code);
        if matches!(error, Some(ErrorCode::ProducerFenced | ErrorCode::InvalidProducerEpoch)) {
            scene.shared.mark(Mark::ProducerFenced);
        }
        recorder.answered(op, scene.now(), result.as_ref().map(drop), None);
        if self.has_written && result.is_ok() {
            self.worked_at.store(self.began.0, Ordering::Relaxed);
        }
        result.is_ok()
    }
}

/// Records each result when it arrives. Otherwise, one slow partition would make the others look unavailable too. Returns whether a
/// record was written.
async fn record_results(scene: &Scene, sent: Vec<(OpId, TopicIdPartition, Delivery)>) -> bool {
    let all = sent.into_iter().map(async |(op, partition, delivery)| match delivery.await {
        Ok(metadata) => {
            scene.recorder.sent(op, scene.now(), Outcome::Ok, metadata.offset, None);
            scene.shared.acked(partition);
            true
        }
        Err(error) => {
            scene.recorder.sent(op, scene.now(), outcome(error.outcome), None, Some(error.code.name().to_owned()));
            false
        }
    });
    join_all(all.collect::<Vec<_>>()).await.contains(&true)
}

/// The header with the balance of an account.
const BALANCE: &[u8] = b"balance";

/// The balance in a record, if it has one.
pub(crate) fn balance_in(headers: &[RecordHeader]) -> Option<i64> {
    let header = headers.iter().find(|header| header.key == BALANCE)?;
    header.value.as_deref()?.try_into().ok().map(i64::from_be_bytes)
}
