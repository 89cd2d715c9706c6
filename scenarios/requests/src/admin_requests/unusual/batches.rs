//! Batches without timestamps, sequence numbers that wrap around, and batches that only a broker may write.

use crate::admin_requests::records::{fetch, produce};
use crate::admin_requests::round::Round;
use crate::client::ask;
use broker_types::{ErrorCode as E, ProducerEpoch, ProducerId, ProducerStamp};
use broker_wire::messages::convert::to_uuid;
use broker_wire::messages::fetch_request::ForgottenTopic;
use broker_wire::messages::{FetchRequest, InitProducerIdRequest};
use broker_wire::record_batch::{Compression, RecordBatchBuilder, split_fetched_batches};

/// The timestamp of a record that has none.
const NO_TIMESTAMP: i64 = -1;

fn build(mut builder: RecordBatchBuilder, timestamp: i64, records: usize) -> Option<Vec<u8>> {
    for _ in 0..records {
        builder.push(timestamp, Some(b""), Some(b""), &[]).ok()?;
    }
    Some(builder.build().ok()?.bytes().to_vec())
}

pub(super) async fn wrapped_sequences(round: &mut Round<'_>) -> Option<()> {
    let name = round.topic.clone();
    round.use_leader(name.as_str(), 0).await?;
    round.end_before(round.time("producer.id.expiration.ms", 86_400_000));
    let created = ask!(round, InitProducerId, InitProducerIdRequest::default().with_transactional_id(None));
    round.expect_code("InitProducerId", created.error_code, E::None)?;
    let plain = || RecordBatchBuilder::new(Compression::None);
    let numbered = |base_sequence| {
        plain().producer(ProducerStamp {
            id: ProducerId(created.producer_id.0),
            epoch: ProducerEpoch(0),
            base_sequence,
        })
    };

    let now = round.caller.env.wall().0;
    let first_timestamp = round.caller.pick(&[NO_TIMESTAMP, now])?;
    // A long-lived producer returns to a partition that has forgotten it, with the sequences MAX - 1, MAX and 0.
    let wrapping = build(numbered(Some(i32::MAX - 1)), now, 3)?;
    for (what, batch, expected) in [
        ("no producer", build(plain(), first_timestamp, 1)?, Ok(0)),
        ("sequences that wrap around", wrapping.clone(), Ok(1)),
        ("the sequence after the wrap, and no timestamp", build(numbered(Some(1)), NO_TIMESTAMP, 1)?, Ok(4)),
        ("the wrapped sequences again", wrapping, Ok(1)),
        ("a sequence from before the wrap", build(numbered(Some(i32::MAX)), now, 1)?, Err(E::OutOfOrderSequenceNumber)),
        ("a producer but no sequence", build(numbered(None), now, 1)?, Err(E::InvalidRecord)),
        ("the control flag", build(plain().control_batch(), now, 1)?, Err(E::InvalidRecord)),
        ("a second batch", build(plain(), now, 1)?.repeat(2), Err(E::InvalidRecord)),
        ("the next sequence after refusals", build(numbered(Some(2)), now, 1)?, Ok(5)),
    ] {
        produce(round, what, -1, batch, expected).await?;
    }

    read_inside_batch(round).await?;
    change_session(round).await
}

/// A fetch from the middle of a batch returns the whole batch. Its empty keys and values must not become null.
async fn read_inside_batch(round: &mut Round<'_>) -> Option<()> {
    let result = ask!(round, Fetch, fetch(round, 2)).responses.pop()?.partitions.pop()?;
    round.expect_code("Fetch from inside a batch", result.error_code, E::None)?;
    let batches = split_fetched_batches(result.records.unwrap_or_default()).unwrap_or_default();
    let records = batches.first().and_then(|batch| batch.records(1024).ok()).into_iter().flatten().flatten();
    let found: Vec<_> = records.map(|record| (record.key, record.value)).collect();
    let empty = Some(bytes::Bytes::new());
    round.caller.expect("the records of a batch with empty keys and values", found, vec![(empty.clone(), empty); 3])
}

/// A session forgets a partition that it never had, and then its only partition.
async fn change_session(round: &mut Round<'_>) -> Option<()> {
    // With few slots, a follower can take the session's place at any time.
    if round.number("max.incremental.fetch.session.cache.slots", 1000) < 1000 {
        return Some(());
    }
    let session = ask!(round, Fetch, fetch(round, 6).with_session_epoch(0)).session_id;
    if session == 0 {
        return Some(());
    }
    for (epoch, partition, error) in [(1, 1, E::None), (2, 0, E::None), (3, 0, E::FetchSessionIdNotFound)] {
        let forgotten =
            ForgottenTopic::default().with_topic_id(to_uuid(round.topic_id)).with_partitions(vec![partition]);
        let body = FetchRequest::default().with_session_id(session).with_session_epoch(epoch);
        let result = ask!(round, Fetch, body.with_forgotten_topics_data(vec![forgotten]));
        round.expect_code(
            &format!("Fetch in epoch {epoch} that forgets partition {partition}"),
            result.error_code,
            error,
        )?;
    }
    Some(())
}
