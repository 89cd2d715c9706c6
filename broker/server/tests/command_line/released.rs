//! The tiered records, share groups and streams groups of each release open. released/data_directories.py wrote them.

use super::frozen;
use super::operation::Running;
use broker_client::{AutoOffsetReset, Client, ClientConfig, Consumer, ConsumerConfig};
use broker_client::{ShareConfig, ShareConsumer};
use broker_env::TokioEnv;
use broker_types::observation::Acknowledgement;
use broker_types::{GroupId, Offset, TopicPartition};
use std::time::Duration;

/// A broker that was killed registers again when its old session has ended. The session of the stored member must not end.
const DEV: &str = "dev --tiered --brokers 1 --port 0 --format json --override=broker.session.timeout.ms=3000 \
    --override=group.streams.max.session.timeout.ms=900000 --override=group.streams.session.timeout.ms=900000 \
    --override=offsets.topic.num.partitions=1 --override=transaction.state.log.num.partitions=1 \
    --override=share.coordinator.state.topic.num.partitions=1 --dir";

async fn assert_whole(client: &Client) {
    let (admin, counter) = (client.admin(), GroupId::from("counter"));
    let members = admin.describe_streams_group(&counter).await.unwrap().members;
    assert_eq!(members[0].partitions, [TopicPartition::new("words", 0)]);
    let committed = admin.committed_offsets(&counter, None, true).await.unwrap().offsets;
    assert_eq!(committed[0].1.as_ref().unwrap().offset, Offset(1));

    let config = ConsumerConfig { auto_offset_reset: AutoOffsetReset::Earliest, ..ConsumerConfig::default() };
    let (mut consumer, mut read) = (Consumer::new(client, config), Vec::new());
    consumer.assign(&[TopicPartition::new("orders", 0)]);
    while read.last().is_none_or(|value| value != "last") {
        let records = consumer.poll(Duration::from_millis(200)).await.records;
        read.extend(records.into_iter().map(|record| record.value.unwrap()));
    }
    assert_eq!(read, ["first", "second", "third", "last"]);

    let (mut worker, mut delivered) = (ShareConsumer::new(client, ShareConfig::new("workers", "orders")), Vec::new());
    while !delivered.contains(&Offset(3)) {
        for record in worker.poll().await.unwrap_or_default() {
            assert!(record.offset != Offset(2) || record.delivery_count > 1, "it was released once");
            worker.acknowledge(&record, Acknowledgement::Accept);
            delivered.push(record.offset);
        }
    }
    delivered.dedup();
    assert_eq!(delivered, [Offset(2), Offset(3)], "the others were accepted");
}

#[test]
fn the_store_and_the_newer_groups_of_a_release_are_whole() {
    for dir in frozen::unpacked("broker", 4..) {
        for name in ["tiered-stopped", "tiered-killed"] {
            let data = dir.path().join(name);
            assert!(!data.join("broker-1/orders-0/00000000000000000000.log").exists(), "only the store has it");
            let (_running, ready) = Running::start(&DEV.split(' ').chain(data.to_str()).collect::<Vec<_>>());

            let ready: serde_json::Value = serde_json::from_str(&ready).unwrap();
            let (host, port) = ready["bootstrap_servers"].as_str().unwrap().rsplit_once(':').unwrap();
            let config = ClientConfig { bootstrap: vec![(host.into(), port.parse().unwrap())], ..Default::default() };
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(assert_whole(&Client::new(TokioEnv::new(runtime.handle().clone()), config)));
        }
    }
}
