//! The requests of producers to coordinators.

use super::super::operations::Role;
use super::super::steps::{DescribedProducer, Identity, OffsetCommit, Step, Success, Target, Transactor};
use super::session::{Route, Sent, Session};
use crate::client::{Unknown, ask};
use broker_types::{CoordinatorKind, ErrorCode as E, Offset, ProducerEpoch, ProducerId};
use broker_wire::messages::convert::{from_error_code, text, to_producer_id};
use broker_wire::messages::transactions::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, AddPartitionsToTxnTransaction, AddPartitionsToTxnTransactions,
    DescribeTransactionsRequest, EndTxnRequest, TransactionPartitions, TxnOffsetCommitPartition,
    TxnOffsetCommitRequest, TxnOffsetCommitTopic,
};
use broker_wire::messages::{ApiKey, InitProducerIdRequest, TransactionalId};
use std::ops::RangeInclusive;

/// The first version of EndTxn and of TxnOffsetCommit with the protocol of KIP-890.
const BUMPS_EPOCH: i16 = 5;
/// The first version of InitProducerId with the producer's present epoch (KIP-360).
const HAS_CLAIM: i16 = 3;
/// The first version of TxnOffsetCommit with a member (KIP-447).
const HAS_MEMBER: i16 = 3;
/// The last version of AddPartitionsToTxn for clients.
const CLIENT_ADDS: i16 = 3;

fn versions_of(transactor: Transactor, oldest: i16) -> RangeInclusive<i16> {
    if transactor.bumps_epoch { BUMPS_EPOCH..=i16::MAX } else { oldest..=BUMPS_EPOCH - 1 }
}

impl Session<'_> {
    /// Tells the checker if `write` overlaps another request of its producer that changes the transaction.
    pub(super) fn announce_race(&self, write: &Step, other: &Step) {
        let Some(transactor) = write.writer() else { return };
        let producer = match other {
            Step::InitProducer { producer, .. } => Some(*producer),
            Step::EndTransaction { transactor, .. } | Step::AddToTransaction(transactor, _) => {
                Some(transactor.producer)
            }
            _ => other.writer().map(|transactor| transactor.producer),
        };
        if producer == Some(transactor.producer) {
            let scene = &self.driver.caller.scene;
            let Identity { id, epoch } = transactor.identity;
            let now = scene.now();
            scene.shared.judge(|judge| judge.transaction_raced(now, ProducerId(id), ProducerEpoch(epoch)));
        }
    }

    /// Gets the id of a producer without transactions.
    pub(super) async fn new_producer(&self) -> Result<Identity, Unknown> {
        let route = Route { client: 0, broker: self.any_broker()?, api: ApiKey::InitProducerId, version: i16::MAX };
        let result = ask!(self, InitProducerId, InitProducerIdRequest::default().with_transactional_id(None), route);
        match from_error_code(result.error_code) {
            E::None => Ok(Identity { id: result.producer_id.0, epoch: result.producer_epoch }),
            error => Err(Unknown(error)),
        }
    }

    pub(super) async fn init_producer(
        &self,
        client: usize,
        producer: usize,
        claim: Option<Identity>,
        choice: u16,
    ) -> Result<Sent, Unknown> {
        let oldest = if claim.is_some() { HAS_CLAIM } else { 0 };
        let route = self.route(
            client,
            Role::TransactionCoordinator(producer),
            ApiKey::InitProducerId,
            oldest..=i16::MAX,
            choice,
        )?;
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(text(&self.transactional_id(producer)))))
            .with_transaction_timeout_ms(self.driver.settings.transaction_timeout().as_millis() as i32)
            .with_producer_id(to_producer_id(claim.map(|claim| ProducerId(claim.id))))
            .with_producer_epoch(claim.map_or(-1, |claim| claim.epoch));
        let result = ask!(self, InitProducerId, request, route);
        let identity = Identity { id: result.producer_id.0, epoch: result.producer_epoch };
        route.ended(from_error_code(result.error_code), || Some(Success::Identity(identity)))
    }

    pub(super) async fn add_to_transaction(
        &self,
        client: usize,
        transactor: Transactor,
        target: Target,
        choice: u16,
    ) -> Result<Sent, Unknown> {
        let role = Role::TransactionCoordinator(transactor.producer);
        let transactional_id = self.transactional_id(transactor.producer).as_str().into();
        let producer_id = ProducerId(transactor.identity.id);
        let producer_epoch = ProducerEpoch(transactor.identity.epoch);
        let Target::Partition(partition) = target else {
            let route = self.route(client, role, ApiKey::AddOffsetsToTxn, 0..=i16::MAX, choice)?;
            let request =
                AddOffsetsToTxnRequest { transactional_id, producer_id, producer_epoch, group: self.group.clone() };
            return route.ended(ask!(self, AddOffsetsToTxn, request, route).error, || Some(Success::Done));
        };

        let route = self.route(client, role, ApiKey::AddPartitionsToTxn, 0..=CLIENT_ADDS, choice)?;
        let topics = vec![TransactionPartitions { topic: self.topic.clone(), partitions: vec![partition as i32] }];
        let transaction =
            AddPartitionsToTxnTransaction { transactional_id, producer_id, producer_epoch, verify_only: false, topics };
        let request = AddPartitionsToTxnRequest { transactions: AddPartitionsToTxnTransactions(vec![transaction]) };
        let result = ask!(self, AddPartitionsToTxn, request, route)
            .results
            .0
            .pop()
            .and_then(|mut transaction| transaction.topics.pop()?.partitions.pop());
        route.ended(result.ok_or(Unknown::NO_RESULT)?.error, || Some(Success::Done))
    }

    pub(super) async fn end_transaction(
        &self,
        client: usize,
        transactor: Transactor,
        commit: bool,
        choice: u16,
    ) -> Result<Sent, Unknown> {
        let role = Role::TransactionCoordinator(transactor.producer);
        let route = self.route(client, role, ApiKey::EndTxn, versions_of(transactor, 0), choice)?;
        let request = EndTxnRequest {
            transactional_id: self.transactional_id(transactor.producer).as_str().into(),
            producer_id: ProducerId(transactor.identity.id),
            producer_epoch: ProducerEpoch(transactor.identity.epoch),
            commit,
        };
        let result = ask!(self, EndTxn, request, route);
        route.ended(result.error, || {
            if !transactor.bumps_epoch {
                return Some(Success::Done);
            }
            Some(Success::Identity(Identity { id: result.producer_id?.0, epoch: result.producer_epoch?.0 }))
        })
    }

    pub(super) async fn commit_in_transaction(
        &self,
        client: usize,
        transactor: Transactor,
        commit: &OffsetCommit,
        choice: u16,
    ) -> Result<Sent, Unknown> {
        let member = commit.member.as_ref();
        let versions = versions_of(transactor, if member.is_some() { HAS_MEMBER } else { 0 });
        let route = self.route(client, Role::GroupCoordinator, ApiKey::TxnOffsetCommit, versions, choice)?;
        let offsets = commit.offsets().map(|(partition, value)| TxnOffsetCommitPartition {
            partition,
            offset: Some(Offset(value.offset)),
            leader_epoch: None,
            metadata: value.metadata.as_deref().map(Into::into),
        });
        let request = TxnOffsetCommitRequest {
            transactional_id: self.transactional_id(transactor.producer).as_str().into(),
            group: self.group.clone(),
            producer_id: ProducerId(transactor.identity.id),
            producer_epoch: ProducerEpoch(transactor.identity.epoch),
            generation_or_member_epoch: member.map(|member| member.epoch),
            member: member.map_or("", |member| &member.id).into(),
            group_instance: member.and_then(|member| member.instance.as_deref()).map(Into::into),
            topics: vec![TxnOffsetCommitTopic { topic: self.topic.clone(), partitions: offsets.collect() }],
        };
        let topics = ask!(self, TxnOffsetCommit, request, route).topics;
        let result =
            topics.iter().flat_map(|topic| &topic.partitions).find(|result| result.partition == commit.partition);
        route.ended(result.ok_or(Unknown::NO_RESULT)?.error, || Some(Success::Done))
    }

    /// `None` if the coordinator does not know the transactional id.
    pub(super) async fn describe_producer(&self, producer: usize) -> Result<Option<DescribedProducer>, Unknown> {
        let route =
            self.route(0, Role::TransactionCoordinator(producer), ApiKey::DescribeTransactions, 0..=i16::MAX, 0)?;
        let request =
            DescribeTransactionsRequest { transactional_ids: vec![self.transactional_id(producer).as_str().into()] };
        let found = ask!(self, DescribeTransactions, request, route).transactions.pop().ok_or(Unknown::NO_RESULT)?;
        match found.error {
            E::TransactionalIdNotFound => return Ok(None),
            E::None if found.state.starts_with("Prepare") => return Err(Unknown(E::ConcurrentTransactions)),
            E::None => {}
            error => return Err(Unknown(error)),
        }

        let targets = found.topics.iter().flat_map(|topic| {
            let is_group = topic.topic.as_str() == CoordinatorKind::Group.topic();
            topic
                .partitions
                .iter()
                .map(move |index| if is_group { Target::Group } else { Target::Partition(*index as usize) })
        });
        Ok(Some(DescribedProducer {
            identity: Identity { id: found.producer_id.0, epoch: found.producer_epoch.0 },
            open: (&*found.state == "Ongoing").then(|| targets.collect()),
        }))
    }
}
