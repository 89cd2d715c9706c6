//! EndTxn in each state of a transaction, with the current epoch and as a retry (KIP-890).

use super::transactions::begin;
use crate::admin_requests::records::produce_in;
use crate::admin_requests::round::Round;
use crate::admin_requests::transactions::{Identity, add, end, init};
use crate::client::ask;
use broker_types::{ErrorCode as E, ProducerEpoch, ProducerId, ProducerStamp};
use broker_wire::messages::transactions::EndTxnRequest;
use broker_wire::record_batch::{Compression, RecordBatchBuilder};

/// The last version of EndTxn that keeps the epoch, and the first that bumps it.
const KEEPS_EPOCH: i16 = 4;
const BUMPS_EPOCH: i16 = 5;
/// A version of Produce whose partitions the leader only verifies, and which does not know TRANSACTION_ABORTABLE.
const VERIFIED_PRODUCE: i16 = 10;

/// Sends EndTxn at once, and repeats it while the coordinator still writes the markers of an earlier end.
async fn end_when_settled(
    round: &mut Round<'_>,
    version: i16,
    producer: Identity,
    commit: bool,
    error: E,
) -> Option<()> {
    let body = EndTxnRequest {
        transactional_id: round.topic.as_str().into(),
        producer_id: ProducerId(producer.0),
        producer_epoch: ProducerEpoch(producer.1),
        commit,
    };
    loop {
        let found = ask!(round, EndTxn, body.clone(), version).error;
        // After 4.3.1, Kafka fences a commit whose epoch an abort has ended (KAFKA-20785).
        if version == BUMPS_EPOCH && commit && (error, found) == (E::InvalidTxnState, E::ProducerFenced) {
            return Some(());
        }
        if found != E::ConcurrentTransactions {
            return round.expect(&format!("EndTxn v{version} of {producer:?} with commit={commit}"), found, error);
        }
        round.pause().await;
    }
}

/// Ends a transaction, and at once sends the opposite result and a retry, in a drawn order.
async fn end_and_repeat(round: &mut Round<'_>, version: i16, producer: Identity, commit: bool) -> Option<()> {
    add(round, producer, &[0], E::None).await?;
    add(round, producer, &[0], E::None).await?;
    end(round, version, producer, commit, E::None).await?;

    let mut repeats = [(!commit, E::InvalidTxnState), (commit, E::None)];
    repeats.rotate_left(round.caller.below(2));
    for (result, error) in repeats {
        end_when_settled(round, version, producer, result, error).await?;
    }
    end_when_settled(round, version, producer, !commit, E::InvalidTxnState).await
}

pub(super) async fn within_one_epoch(round: &mut Round<'_>) -> Option<()> {
    let producer @ (id, epoch) = begin(round).await?;
    for commit in [true, false] {
        end(round, KEEPS_EPOCH, producer, commit, E::InvalidTxnState).await?;
    }
    end(round, KEEPS_EPOCH, (id + 1, epoch), true, E::InvalidProducerIdMapping).await?;
    end(round, KEEPS_EPOCH, (id, epoch + 1), true, E::ProducerFenced).await?;
    init(round, (id + 1, epoch), 1000, E::ProducerFenced).await?;

    for commit in [false, true, true, false] {
        end_and_repeat(round, KEEPS_EPOCH, producer, commit).await?;
    }
    unverified_batches(round, producer).await
}

/// The leader asks the coordinator about batches of other producers, and about a batch after the end of a transaction.
async fn unverified_batches(round: &mut Round<'_>, (id, epoch): Identity) -> Option<()> {
    if round.setting("transaction.partition.verification.enable").is_some() {
        return Some(());
    }
    let name = round.topic.clone();
    round.continue_at_leader(name.as_str(), 1).await?;
    for (what, (id, epoch), error) in [
        ("another producer id", (id + 1_000_000, epoch), E::InvalidProducerIdMapping),
        ("a future epoch", (id, epoch + 1), E::InvalidProducerEpoch),
        ("no open transaction", (id, epoch), E::InvalidTxnState),
    ] {
        let stamp = ProducerStamp { id: ProducerId(id), epoch: ProducerEpoch(epoch), base_sequence: Some(0) };
        let mut batch = RecordBatchBuilder::new(Compression::None).producer(stamp).transactional();
        batch.push(round.caller.env.wall().0, None, None, &[]).ok()?;
        produce_in(round, what, VERIFIED_PRODUCE, batch.build().ok()?.bytes().to_vec(), Err(error)).await?;
    }
    Some(())
}

/// Each end bumps the epoch, so a request with the previous epoch is a retry. Even an empty transaction can be aborted.
pub(super) async fn with_new_epochs(round: &mut Round<'_>) -> Option<()> {
    if round.caller.scene.shared.judge(|judge| judge.context().transaction_version.0)? < 2 {
        return Some(());
    }
    let (id, mut epoch) = begin(round).await?;
    end(round, BUMPS_EPOCH, (id + 1, epoch), true, E::InvalidProducerIdMapping).await?;
    end(round, BUMPS_EPOCH, (id, epoch + 1), false, E::ProducerFenced).await?;

    for commit in [false, true, true, false] {
        end(round, BUMPS_EPOCH, (id, epoch), true, E::InvalidTxnState).await?;
        end(round, BUMPS_EPOCH, (id, epoch), false, E::None).await?;
        end_when_settled(round, BUMPS_EPOCH, (id, epoch), false, E::None).await?;
        end(round, BUMPS_EPOCH, (id, epoch + 1), true, E::InvalidTxnState).await?;

        end_and_repeat(round, BUMPS_EPOCH, (id, epoch + 1), commit).await?;
        end(round, BUMPS_EPOCH, (id, epoch), commit, E::ProducerFenced).await?;
        epoch += 2;
    }
    Some(())
}
