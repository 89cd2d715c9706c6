//! The tiered records, share groups and streams groups of each release open. broker/tests/stored/store.py wrote them.

use super::operation::Running;
use super::samples;
use broker_client::{AutoOffsetReset, Client, ClientConfig, Consumer, ConsumerConfig};
use broker_client::{ShareConfig, ShareConsumer};
use broker_env::TokioEnv;
use broker_types::observation::Acknowledgement;
use broker_types::{GroupId, Offset, TopicPartition};
use std::path::{Path, PathBuf};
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
    let mut has_met_identity = false;
    for dir in samples::unpacked_with(4.., "tiered-stopped") {
        for name in ["tiered-stopped", "tiered-killed"] {
            let data = dir.path().join(name);
            assert!(!data.join("broker-1/orders-0/00000000000000000000.log").exists(), "only the store has it");
            let written = identities(&data);
            has_met_identity |= !written.is_empty();
            serve(&data, async |client| {
                assert_whole(client).await;
                let id = eventually(async || store_id(client).await).await;
                assert!(data.join(format!("store/identity-{id}")).exists(), "the store is adopted");
                assert!(written.iter().all(|kept| *kept == id), "the store was {written:?}, and is {id}");
            });
        }
    }
    assert!(has_met_identity);
}

#[test]
fn the_store_of_a_release_is_served_but_not_adopted_while_it_lacks_an_object() {
    let entries = |folder: &Path| folder.read_dir().unwrap().map(|entry| entry.unwrap().path());
    for dir in samples::unpacked(4..=4) {
        let (data, aside) = (dir.path().join("tiered-stopped"), dir.path().join("aside"));
        let objects = entries(&data.join("store")).flat_map(|folder| entries(&folder));
        // Only a follower would need this one.
        let lost = objects.filter(|path| path.extension().unwrap() == "tail").min().unwrap();
        std::fs::rename(&lost, &aside).unwrap();

        serve(&data, async |client| {
            let is_identity = |path: &PathBuf| path.to_string_lossy().contains("/identity-");
            eventually(async || entries(&data.join("store")).find(is_identity)).await;
            assert_whole(client).await;
            assert_eq!(store_id(client).await, None);
            std::fs::rename(&aside, &lost).unwrap();
            eventually(async || store_id(client).await).await;
        });
    }
}

/// The id of each identity in the store.
fn identities(data: &Path) -> Vec<String> {
    let names = data.join("store").read_dir().unwrap().map(|entry| entry.unwrap().file_name());
    names.filter_map(|name| Some(name.to_str()?.strip_prefix("identity-")?.to_owned())).collect()
}

fn serve(data: &Path, test: impl AsyncFnOnce(&Client)) {
    let (_running, ready) = Running::start(&DEV.split(' ').chain(data.to_str()).collect::<Vec<_>>());
    let ready: serde_json::Value = serde_json::from_str(&ready).unwrap();
    let (host, port) = ready["bootstrap_servers"].as_str().unwrap().rsplit_once(':').unwrap();
    let config = ClientConfig { bootstrap: vec![(host.into(), port.parse().unwrap())], ..Default::default() };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(test(&Client::new(TokioEnv::new(runtime.handle().clone()), config)));
}

async fn store_id(client: &Client) -> Option<String> {
    client.admin().topic_config(&"__remote_log_metadata".into(), "remote.log.store.id").await.ok()?.value
}

/// The watchdog ends a test that waits in vain.
async fn eventually<T>(look: impl AsyncFn() -> Option<T>) -> T {
    loop {
        match look().await {
            Some(found) => return found,
            None => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}
