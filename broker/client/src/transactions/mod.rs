//! Transactions (KIP-98, KIP-890).
//!
//! A [`TransactionalProducer`] has one [`Transaction`] at a time. Only an open one can send records, so calls in a wrong order do not
//! compile. A transaction that is dropped, or whose commit was interrupted, is ended before the next one begins: a commit that may have
//! been sent is repeated and never turned into an abort.
//!
//! There are two protocols, and the cluster's level of the feature `transaction.version` selects one for each transaction:
//!
//! - From level 2 on, which is the default since Kafka 4.0, each transaction has its own producer epoch. Brokers add partitions to it.
//! - Before, the producer adds partitions and groups itself, and keeps its epoch after a commit. After an abort, it asks for a new
//!   one, so that late requests cannot take part in the next transaction. (Kafka's client does that only after an error.)

use crate::client::Client;
use crate::consumer::group::Positions;
use crate::coordinator::{Coordinator, GROUP, TRANSACTION};
use crate::error::{ClientError, Outcome};
use crate::producer::{Delivery, Producer, ProducerConfig, Record, TransactionalLink};
use broker_planted::{Bug, planted};
use broker_types::{ErrorCode, MonoTime, ProducerEpoch, ProducerId, TransactionalId};
use broker_wire::messages::convert::{from_producer_epoch, from_producer_id, text, to_producer_epoch, to_producer_id};
use broker_wire::messages::transactions::{
    AddOffsetsToTxnRequest, EndTxnRequest, TxnOffsetCommitPartition, TxnOffsetCommitRequest, TxnOffsetCommitTopic,
};
use broker_wire::messages::{InitProducerIdRequest, Request, Response, TransactionalId as WireTransactionalId};

use std::sync::Arc;
use std::time::Duration;

/// The protocol of a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Protocol {
    /// The producer adds partitions and groups to the transaction. Several transactions can have the same epoch.
    ProducerAdds,
    /// Brokers add them, and each transaction has its own epoch (KIP-890).
    BrokersAdd,
}

impl Protocol {
    fn of(transaction_version: i16) -> Protocol {
        if transaction_version >= 2 { Protocol::BrokersAdd } else { Protocol::ProducerAdds }
    }

    /// The last version of EndTxn. From 5 on, the response contains the next epoch.
    fn end_version(self) -> i16 {
        match self {
            Protocol::ProducerAdds => 4,
            Protocol::BrokersAdd => 5,
        }
    }

    /// The last version of TxnOffsetCommit. From 5 on, it adds the group's partition to the transaction.
    fn offsets_version(self) -> i16 {
        match self {
            Protocol::ProducerAdds => 4,
            Protocol::BrokersAdd => 5,
        }
    }
}

/// The configuration of a transactional producer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TransactionalConfig {
    /// `transactional.id`. A new producer with the same id ends the transaction of the former one, and fences it.
    pub transactional_id: TransactionalId,
    /// `transaction.timeout.ms`: an open transaction is aborted after this time.
    pub timeout: Duration,
    /// The highest `transaction.version` that the producer uses. 2 is the newest. With 0, it behaves like a client from before Kafka
    /// 4 in any cluster.
    pub max_transaction_version: i16,
    /// The other settings. The producer is always idempotent.
    pub producer: ProducerConfig,
}

/// What has to happen before the next transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Ready,
    /// A new epoch has to be requested.
    NeedsEpoch,
    /// A transaction is open, or was dropped.
    Open,
    /// The end of the transaction may have been requested.
    Ending {
        commit: bool,
    },
    /// Another producer has the transactional id.
    Failed(ErrorCode),
}

/// Sends records in transactions.
pub struct TransactionalProducer {
    client: Client,
    producer: Producer,
    config: TransactionalConfig,
    session: (ProducerId, ProducerEpoch),
    state: State,
    /// The protocol of the open or the last transaction.
    protocol: Protocol,
    /// When the cluster was last asked for its features.
    features_at: MonoTime,
    /// The transaction has records or offsets, or may have them.
    has_data: bool,
    /// The transaction can only be aborted.
    failure: Option<ErrorCode>,
    coordinator: Arc<tokio::sync::Mutex<Coordinator>>,
    group_coordinator: Coordinator,
}

/// An open transaction. If it is dropped, it is aborted before the next one begins, or when it times out.
#[must_use = "commit or abort the transaction"]
pub struct Transaction<'a> {
    owner: &'a mut TransactionalProducer,
}

impl TransactionalProducer {
    /// Creates a producer. Ends the transaction of an earlier producer with the same transactional id, and fences it.
    ///
    /// # Errors
    /// After `default.api.timeout.ms`, the last error.
    pub async fn new(client: &Client, config: TransactionalConfig) -> Result<Self, ClientError> {
        let id = config.transactional_id.clone();
        let mut coordinator = Coordinator::new(client, TRANSACTION, id.as_str());
        let session = request_epoch(client, &mut coordinator, &config, None).await?;
        let coordinator = Arc::new(tokio::sync::Mutex::new(coordinator));
        let link = TransactionalLink { id, coordinator: coordinator.clone() };
        Ok(TransactionalProducer {
            client: client.clone(),
            producer: Producer::transactional(client, config.producer.clone(), link),
            session,
            state: State::Ready,
            protocol: Protocol::of(client.transaction_version().min(config.max_transaction_version)),
            config,
            features_at: client.core.env.mono(),
            has_data: false,
            failure: None,
            coordinator,
            group_coordinator: Coordinator::new(client, GROUP, ""),
        })
    }

    /// The producer id and epoch of the current or next transaction.
    #[must_use]
    pub fn session(&self) -> (ProducerId, ProducerEpoch) {
        self.session
    }

    /// The error after which this producer cannot continue, and the application has to create a new one.
    #[must_use]
    pub fn fatal_error(&self) -> Option<ErrorCode> {
        if let State::Failed(code) = self.state { Some(code) } else { None }
    }

    /// Begins a transaction. First ends one that was left open.
    ///
    /// # Errors
    /// The error of that end, or PRODUCER_FENCED if another producer has the transactional id.
    pub async fn begin(&mut self) -> Result<Transaction<'_>, ClientError> {
        match self.state {
            State::Ready | State::NeedsEpoch | State::Failed(_) => {}
            State::Open => self.end(false).await?,
            State::Ending { .. } if planted(Bug::P05) => {}
            State::Ending { commit } => self.end(commit).await?,
        }
        self.choose_protocol().await;
        match self.state {
            State::NeedsEpoch => self.renew_epoch().await?,
            State::Failed(code) => return Err(ClientError::definite(code, "create a new producer")),
            _ => {}
        }
        self.producer.begin(self.session, self.protocol == Protocol::ProducerAdds);
        (self.state, self.has_data, self.failure) = (State::Open, false, None);
        Ok(Transaction { owner: self })
    }

    /// Follows the cluster's `transaction.version`.
    async fn choose_protocol(&mut self) {
        let (core, now) = (&self.client.core, self.client.core.env.mono());
        // Connections report the features only when they are opened.
        let newest = self.config.max_transaction_version;
        let is_due = now >= self.features_at + core.config.metadata_max_age;
        if self.protocol == Protocol::ProducerAdds && Protocol::of(newest) == Protocol::BrokersAdd && is_due {
            self.features_at = now;
            self.coordinator.lock().await.refresh_features(&self.client).await;
        }
        let protocol = Protocol::of(core.features.transaction_version().min(newest));
        if protocol == Protocol::BrokersAdd && self.protocol == Protocol::ProducerAdds && self.state == State::Ready {
            // In the same epoch, the first record could still join the last transaction (KAFKA-18227).
            self.state = State::NeedsEpoch;
        }
        self.protocol = protocol;
    }

    /// Requests the next epoch of this producer (KIP-360).
    async fn renew_epoch(&mut self) -> Result<(), ClientError> {
        let mut coordinator = self.coordinator.lock().await;
        let result = request_epoch(&self.client, &mut coordinator, &self.config, Some(self.session)).await;
        match result {
            Ok(session) => {
                (self.session, self.state) = (session, State::Ready);
                Ok(())
            }
            Err(error) => {
                if is_fatal(error.code, false) {
                    self.state = State::Failed(error.code);
                }
                Err(error)
            }
        }
    }

    /// Whether the coordinator may have a transaction to end.
    fn has_begun(&self) -> bool {
        match self.protocol {
            Protocol::ProducerAdds => self.has_data || self.producer.has_added_partitions(),
            Protocol::BrokersAdd => self.has_data,
        }
    }

    async fn end(&mut self, commit: bool) -> Result<(), ClientError> {
        if !commit {
            // Records that are in flight would begin a transaction of their own.
            self.producer.discard().await;
        }
        if !self.has_begun() {
            self.state = State::Ready;
            return Ok(());
        }
        self.state = State::Ending { commit };
        let (producer_id, producer_epoch) = self.session;
        let transactional_id = self.config.transactional_id.clone();
        let ask = Request::EndTxn(EndTxnRequest { transactional_id, producer_id, producer_epoch, commit });
        let answer = self.coordinator.lock().await.ask(&self.client, self.protocol.end_version(), &ask).await;
        match (answer, self.protocol) {
            (Ok(Response::EndTxn(_)), Protocol::ProducerAdds) if commit => self.state = State::Ready,
            (Ok(Response::EndTxn(_)), Protocol::ProducerAdds) => self.leave_epoch().await,
            (Ok(Response::EndTxn(response)), Protocol::BrokersAdd) => {
                let (Some(id), Some(epoch)) = (response.producer_id, response.producer_epoch) else {
                    return Err(ClientError::indeterminate(
                        ErrorCode::UnsupportedVersion,
                        "the coordinator did not return the next epoch",
                    ));
                };
                (self.session, self.state) = ((id, epoch), State::Ready);
            }
            (Ok(_), _) => return Err(malformed()),
            // No partition was added, because the request for that had failed.
            (Err(error), Protocol::ProducerAdds) if error.code == ErrorCode::InvalidTxnState && !commit => {
                self.leave_epoch().await;
            }
            (Err(error), _) => {
                match error.code {
                    // The coordinator has aborted it, or asks for that.
                    ErrorCode::TransactionAbortable if commit => self.state = State::Open,
                    // No request had an effect. The application may send the records again, so these must not be committed later.
                    _ if commit && error.outcome == Outcome::Definite && error.code.is_retriable() => {
                        self.state = State::Open;
                    }
                    code if is_fatal(code, commit) => self.state = State::Failed(code),
                    _ => {}
                }
                return Err(error);
            }
        }
        Ok(())
    }

    /// Requests a new epoch after an abort.
    async fn leave_epoch(&mut self) {
        self.state = State::NeedsEpoch;
        // The abort has taken effect. If this request fails, the next transaction repeats it and returns the error.
        let _ = self.renew_epoch().await;
    }
}

/// Whether a coordinator's error means that this producer cannot continue. `commit` is true if a commit was refused.
fn is_fatal(code: ErrorCode, commit: bool) -> bool {
    match code {
        ErrorCode::ProducerFenced
        | ErrorCode::InvalidProducerEpoch
        | ErrorCode::InvalidProducerIdMapping
        | ErrorCode::InvalidTxnState
        | ErrorCode::TransactionalIdAuthorizationFailed
        | ErrorCode::UnsupportedVersion => true,
        // An abort is the only answer to this error, and was just refused.
        ErrorCode::TransactionAbortable => !commit,
        _ => false,
    }
}

/// Sends InitProducerId: without `session` for a new producer, otherwise for the next epoch of the same producer.
async fn request_epoch(
    client: &Client,
    coordinator: &mut Coordinator,
    config: &TransactionalConfig,
    session: Option<(ProducerId, ProducerEpoch)>,
) -> Result<(ProducerId, ProducerEpoch), ClientError> {
    let ask = InitProducerIdRequest::default()
        .with_transactional_id(Some(WireTransactionalId(text(config.transactional_id.as_str()))))
        .with_transaction_timeout_ms(i32::try_from(config.timeout.as_millis()).unwrap_or(i32::MAX))
        .with_producer_id(to_producer_id(session.map(|session| session.0)))
        .with_producer_epoch(to_producer_epoch(session.map(|session| session.1)));
    let response = coordinator.ask(client, i16::MAX, &Request::InitProducerId(ask)).await?;
    let Response::InitProducerId(response) = response else { return Err(malformed()) };
    let session = (from_producer_id(response.producer_id), from_producer_epoch(response.producer_epoch));
    let (Some(producer_id), Some(epoch)) = session else { return Err(malformed()) };
    Ok((producer_id, epoch))
}

impl Transaction<'_> {
    /// Sends a record as a part of the transaction. See [`Producer::send`].
    pub fn send(&mut self, record: Record) -> Delivery {
        // In the other protocol, the producer's registration shows whether a partition was added.
        self.owner.has_data |= self.owner.protocol == Protocol::BrokersAdd;
        self.owner.producer.send(record)
    }

    /// Commits the positions of a consumer together with the transaction. The consumer must not commit by itself.
    ///
    /// # Errors
    /// The coordinator's error. The transaction can then only be aborted.
    pub async fn send_offsets(&mut self, positions: &Positions) -> Result<(), ClientError> {
        let owner = &mut *self.owner;
        if positions.offsets().is_empty() {
            return Ok(());
        }
        let mut topics: Vec<TxnOffsetCommitTopic> = Vec::new();
        for one in positions.offsets() {
            let partition = TxnOffsetCommitPartition {
                partition: one.partition.partition,
                offset: Some(one.committed.offset),
                leader_epoch: one.committed.leader_epoch,
                metadata: None,
            };
            match topics.iter_mut().find(|topic| topic.topic == one.partition.topic) {
                Some(topic) => topic.partitions.push(partition),
                None => {
                    topics
                        .push(TxnOffsetCommitTopic { topic: one.partition.topic.clone(), partitions: vec![partition] });
                }
            }
        }
        if owner.protocol == Protocol::ProducerAdds {
            let ask = AddOffsetsToTxnRequest {
                transactional_id: owner.config.transactional_id.clone(),
                producer_id: owner.session.0,
                producer_epoch: owner.session.1,
                group: positions.group.clone(),
            };
            owner.has_data = true;
            let result =
                owner.coordinator.lock().await.ask(&owner.client, i16::MAX, &Request::AddOffsetsToTxn(ask)).await;
            if let Err(error) = result {
                owner.failure.get_or_insert(error.code);
                return Err(error);
            }
        }
        let (generation, member, instance) = positions.member();
        let ask = TxnOffsetCommitRequest {
            transactional_id: owner.config.transactional_id.clone(),
            group: positions.group.clone(),
            producer_id: owner.session.0,
            producer_epoch: owner.session.1,
            generation_or_member_epoch: generation,
            member,
            group_instance: instance,
            topics,
        };
        // The group's partition is in the transaction even if the offsets are refused.
        owner.has_data = true;
        owner.group_coordinator.set_key(&positions.group);
        let version = owner.protocol.offsets_version();
        let result = owner.group_coordinator.ask(&owner.client, version, &Request::TxnOffsetCommit(ask)).await;
        let error = result.err();
        owner.failure = owner.failure.or(error.as_ref().map(|error| error.code));
        error.map_or(Ok(()), Err)
    }

    /// Waits for all records, then commits the transaction. If a record or the offsets failed, aborts it instead.
    ///
    /// # Errors
    /// With a definite outcome, nothing was committed. Otherwise the commit may still take effect, and the next transaction waits for
    /// it.
    pub async fn commit(self) -> Result<(), ClientError> {
        let owner = self.owner;
        owner.producer.flush().await;
        let failed_record = owner.producer.failure().filter(|_| !planted(Bug::P03));
        if let Some(code) = owner.failure.or(failed_record) {
            owner.end(false).await?;
            return Err(ClientError::definite(code, "the transaction was aborted"));
        }
        owner.end(true).await
    }

    /// Aborts the transaction.
    ///
    /// # Errors
    /// The coordinator's error. The next transaction tries again.
    pub async fn abort(self) -> Result<(), ClientError> {
        self.owner.end(false).await
    }
}

fn malformed() -> ClientError {
    ClientError::indeterminate(ErrorCode::CorruptMessage, "the coordinator sent another response")
}
