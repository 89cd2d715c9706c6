//! A transactional id without records, and requests with other producer ids and epochs.

use super::patterns;
use super::round::{PARTITIONS, Round};
use crate::client::ask;
use broker_types::{CoordinatorKind, ErrorCode as E, ProducerEpoch, ProducerId};
use broker_wire::messages::convert::{text, to_producer_id};
use broker_wire::messages::transactions::*;
use broker_wire::messages::{InitProducerIdRequest, TransactionalId};
use std::time::Duration;

/// A producer id and its epoch.
pub(super) type Identity = (i64, i16);
pub(super) const NEW: Identity = (-1, -1);

pub(super) async fn init(round: &mut Round<'_>, (id, epoch): Identity, timeout_ms: i32, error: E) -> Option<Identity> {
    let body = InitProducerIdRequest::default()
        .with_transactional_id(Some(TransactionalId(text(round.topic.as_str()))))
        .with_transaction_timeout_ms(timeout_ms)
        .with_producer_id(to_producer_id(Some(ProducerId(id))))
        .with_producer_epoch(epoch);
    let result = ask!(round, InitProducerId, body);
    round.expect_code(
        &format!("InitProducerId of producer {id} in epoch {epoch} with a timeout of {timeout_ms} ms"),
        result.error_code,
        error,
    )?;
    Some((result.producer_id.0, result.producer_epoch))
}

pub(super) async fn add(round: &mut Round<'_>, (id, epoch): Identity, partitions: &[i32], error: E) -> Option<()> {
    let one = AddPartitionsToTxnTransaction {
        transactional_id: round.topic.as_str().into(),
        producer_id: ProducerId(id),
        producer_epoch: ProducerEpoch(epoch),
        verify_only: false,
        topics: vec![TransactionPartitions { topic: round.topic.clone(), partitions: partitions.to_vec() }],
    };
    // Older clients do not have the code PRODUCER_FENCED.
    let version = if error == E::InvalidProducerEpoch { 1 } else { 3 };
    let body = AddPartitionsToTxnRequest { transactions: AddPartitionsToTxnTransactions(vec![one]) };
    let result = ask!(round, AddPartitionsToTxn, body, version).results.0.pop()?.topics.pop()?.partitions.pop()?;
    round.expect(
        &format!("AddPartitionsToTxn of producer {id} in epoch {epoch} for {partitions:?}"),
        result.error,
        error,
    )
}

pub(super) async fn end(
    round: &mut Round<'_>,
    version: i16,
    (id, epoch): Identity,
    commit: bool,
    error: E,
) -> Option<()> {
    let body = EndTxnRequest {
        transactional_id: round.topic.as_str().into(),
        producer_id: ProducerId(id),
        producer_epoch: ProducerEpoch(epoch),
        commit,
    };
    let result = ask!(round, EndTxn, body, version);
    round.expect(
        &format!("EndTxn v{version} of producer {id} in epoch {epoch} with commit={commit}"),
        result.error,
        error,
    )
}

async fn describe(round: &mut Round<'_>, error: E) -> Option<DescribedTransaction> {
    let body = DescribeTransactionsRequest { transactional_ids: vec![round.topic.as_str().into()] };
    let found = ask!(round, DescribeTransactions, body).transactions.pop()?;
    round.expect("DescribeTransactions", found.error, error).map(|()| found)
}

pub(super) async fn epochs(round: &mut Round<'_>) -> Option<()> {
    round.use_coordinator(CoordinatorKind::Transaction).await?;
    let longest = i32::try_from(round.number("transaction.max.timeout.ms", 900_000)).ok()?;
    let timeout = longest.min(10_000);
    describe(round, E::TransactionalIdNotFound).await?;
    init(round, NEW, 0, E::InvalidTransactionTimeout).await?;
    init(round, NEW, longest.wrapping_add(1), E::InvalidTransactionTimeout).await?;
    init(round, (5, -1), timeout, E::InvalidRequest).await?;
    add(round, (5, 0), &[0], E::InvalidProducerIdMapping).await?;
    round.end_before_wall_time(
        round.time("transactional.id.expiration.ms", 604_800_000).min(Duration::from_millis(timeout as u64)),
    )?;
    let (id, first) = init(round, NEW, timeout, E::None).await?;
    let (old, own) = ((id, first), (id, first + 2));
    for (claimed, expected) in [(NEW, (id, first + 1)), ((id, first + 1), own), ((id, first + 1), own)] {
        let next = init(round, claimed, timeout, E::None).await?;
        round.caller.expect(&format!("InitProducerId of {claimed:?}"), next, expected)?;
    }
    let version =
        if round.caller.scene.shared.judge(|judge| judge.context().transaction_version.0)? >= 2 { 5 } else { 4 };
    init(round, old, timeout, E::ProducerFenced).await?;
    end(round, version, own, true, E::InvalidTxnState).await?;
    add(round, old, &[0], E::ProducerFenced).await?;
    add(round, old, &[0], E::InvalidProducerEpoch).await?;
    add(round, (id + 1, own.1), &[0], E::InvalidProducerIdMapping).await?;
    add(round, own, &[PARTITIONS, 0], E::OperationNotAttempted).await?;
    lists(round, id).await?;
    add(round, own, &[1], E::None).await?;
    init(round, old, timeout, E::ProducerFenced).await?;
    end(round, version, old, false, E::ProducerFenced).await?;
    let open = describe(round, E::None).await?;
    let partitions: Vec<i32> = open.topics.into_iter().flat_map(|topic| topic.partitions).collect();
    round.caller.expect(
        "DescribeTransactions",
        (&*open.state, open.timeout.as_millis() as i32, partitions),
        ("Ongoing", timeout, vec![1]),
    )?;
    end(round, version, own, true, E::None).await?;
    round.pause().await;
    end(round, version, own, true, E::None).await?;
    end(round, version, own, false, E::InvalidTxnState).await?;

    // Only the end of a transaction leaves an older epoch valid. A new instance does not.
    let (id, newest) = init(round, NEW, timeout, E::None).await?;
    init(round, (id, newest - 1), timeout, E::ProducerFenced).await.map(drop)
}

/// A producer that stays connected, and never ends its transaction. `transaction-timeout` finds an abort that comes too late.
pub(super) async fn never_ended(round: &mut Round<'_>) -> Option<()> {
    round.use_coordinator(CoordinatorKind::Transaction).await?;
    round.end_before_wall_time(round.time("transactional.id.expiration.ms", 604_800_000))?;
    let timeout = round.time("transaction.max.timeout.ms", 900_000).min(Duration::from_secs(2));
    let (own, began) = (init(round, NEW, timeout.as_millis() as i32, E::None).await?, round.caller.env.mono());
    add(round, own, &[0], E::None).await?;
    while &*describe(round, E::None).await?.state != "CompleteAbort" {
        round.caller.env.sleep(timeout / 3).await;
    }
    round.caller.expect(
        "whether a transaction was aborted before its timeout",
        round.caller.env.mono() < began + timeout / 2,
        false,
    )?;
    add(round, own, &[1], E::ProducerFenced).await
}

/// Lists the id, which has had no transaction, with each kind of filter.
async fn lists(round: &mut Round<'_>, producer: i64) -> Option<()> {
    let all = || ListTransactionsRequest {
        states: Vec::new(),
        producer_ids: Vec::new(),
        min_duration_ms: None,
        pattern: None,
    };
    let with = |pattern: &str| ListTransactionsRequest { pattern: Some(pattern.into()), ..all() };
    let mut filters = vec![
        (
            ListTransactionsRequest { states: vec!["Empty".into()], producer_ids: vec![producer], ..all() },
            E::None,
            true,
        ),
        (ListTransactionsRequest { states: vec!["Ongoing".into(), "Other".into()], ..all() }, E::None, false),
        (ListTransactionsRequest { producer_ids: vec![producer + 1], ..all() }, E::None, false),
        (with(round.caller.pick(patterns::INVALID)?), E::InvalidRegularExpression, false),
    ];
    for matches in [true, false, true, false, true] {
        filters.push((with(&patterns::draw(round, matches)?), E::None, matches));
    }
    for (body, error, expected) in filters {
        let what = format!("{body:?}");
        let listed = ask!(round, ListTransactions, body);
        // A broker that has stopped coordinating leaves the id out without an error.
        describe(round, E::None).await?;
        round.expect(&what, listed.error, error)?;
        let is_listed = listed.transactions.iter().any(|one| one.transactional_id.as_str() == round.topic.as_str());
        round.caller.expect(&format!("whether {} matches {what}", round.topic), is_listed, expected)?;
    }
    Some(())
}
