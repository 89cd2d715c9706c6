//! Transactions. The protocol depends on the cluster's `transaction.version`, so run these tests with each level.

use super::{PARTITIONS, read, record, with_cluster};
use broker_client::{
    AutoOffsetReset, Client, ConsumerConfig, GroupConfig, GroupConsumer, IsolationLevel, Producer, ProducerConfig,
    Record, TransactionalConfig, TransactionalProducer,
};
use broker_types::{ErrorCode, GroupId, TopicName, TopicPartition};
use std::time::Duration;

async fn producer(client: &Client, topic: &TopicName) -> TransactionalProducer {
    let config = TransactionalConfig {
        transactional_id: topic.as_str().into(),
        timeout: Duration::from_secs(30),
        max_transaction_version: 2,
        producer: ProducerConfig::default(),
    };
    TransactionalProducer::new(client, config).await.unwrap()
}

#[test]
#[ignore = "needs a Kafka cluster"]
fn only_records_of_committed_transactions_are_read() {
    with_cluster("transactions", |client, topic, _env| async move {
        let mut producer = producer(&client, &topic).await;
        for round in 0..30 {
            let mut open = producer.begin().await.unwrap();
            for n in 0..20 {
                drop(open.send(record(&topic, round * 20 + n)));
            }
            if round % 3 == 2 {
                open.abort().await.unwrap();
            } else {
                open.commit().await.unwrap();
            }
        }
        let mut read = read(&client, &topic, 400, IsolationLevel::ReadCommitted).await;
        read.sort_unstable_by_key(|record| record.timestamp);
        let numbers: Vec<i64> = read.iter().map(|record| record.timestamp - 1_700_000_000_000).collect();
        let committed: Vec<i64> = (0..600).filter(|n| n / 20 % 3 != 2).collect();
        assert_eq!(numbers, committed);
    });
}

#[test]
#[ignore = "needs a Kafka cluster"]
fn a_new_producer_fences_the_old_one_and_aborts_its_transaction() {
    with_cluster("fencing", |client, topic, _env| async move {
        let mut old = producer(&client, &topic).await;
        let mut open = old.begin().await.unwrap();
        open.send(record(&topic, 0)).await.unwrap();
        let mut new = producer(&client, &topic).await;
        let error = open.commit().await.unwrap_err();
        assert!(matches!(error.code, ErrorCode::ProducerFenced | ErrorCode::InvalidProducerEpoch), "{error}");
        assert_eq!(old.begin().await.err().map(|error| error.code), Some(error.code), "the old producer is unusable");
        let mut open = new.begin().await.unwrap();
        open.send(record(&topic, 1)).await.unwrap();
        open.commit().await.unwrap();
        let read = read(&client, &topic, 1, IsolationLevel::ReadCommitted).await;
        assert_eq!(read.iter().map(|record| record.timestamp).collect::<Vec<_>>(), [1_700_000_000_001]);
    });
}

#[test]
#[ignore = "needs a Kafka cluster"]
fn offsets_are_committed_with_their_transaction() {
    with_cluster("transform", |client, topic, _env| async move {
        let input = Producer::new(&client, ProducerConfig::default());
        for n in 0..8 {
            drop(input.send(Record { partition: Some(0), ..record(&topic, n) }));
        }
        input.flush().await;
        let group = GroupId::from(topic.as_str());
        let consumer = ConsumerConfig { auto_offset_reset: AutoOffsetReset::Earliest, ..ConsumerConfig::default() };
        let config = GroupConfig { consumer, auto_commit: false, ..GroupConfig::new(topic.as_str()) };
        let mut consumer = GroupConsumer::new(&client, config);
        consumer.subscribe(std::slice::from_ref(&topic));
        let mut count = 0;
        while count < 8 {
            count += consumer.poll(Duration::from_millis(200)).await.fetched.records.len();
        }
        let mut producer = producer(&client, &topic).await;
        let first = TopicPartition { topic: topic.clone(), partition: 0 };
        for (commit, expected) in [(false, None), (true, Some(8))] {
            let mut open = producer.begin().await.unwrap();
            open.send(Record { partition: Some(PARTITIONS - 1), ..record(&topic, 8) }).await.unwrap();
            open.send_offsets(&consumer.positions()).await.unwrap();
            if commit {
                open.commit().await.unwrap();
            } else {
                open.abort().await.unwrap();
            }
            let found =
                client.admin().committed_offsets(&group, Some(std::slice::from_ref(&first)), true).await.unwrap();
            let mut offsets = found.offsets.iter();
            let found = offsets.find(|(owned, _)| owned.partition == first);
            let offset = found.and_then(|(_, committed)| Some(committed.as_ref()?.offset.0));
            assert_eq!(offset, expected, "after commit: {commit}");
        }
        consumer.close().await;
    });
}
