//! The data directories of each release open with all that they contain. `fill` in released/freeze.py wrote them.

#[path = "../../../../released/mod.rs"]
mod frozen;

use super::{CONTROLLER, Cluster, env, in_the_real_world, partition, record};
use broker_client::{
    AutoOffsetReset, Client, Consumer, ConsumerConfig, GroupProtocol, IsolationLevel, OffsetSpec, Producer,
    ProducerConfig, Record, TransactionalConfig, TransactionalProducer,
};
use broker_env::{Disk, Env, Network, SharedEnv, Task, Timer};
use broker_server::Broker;
use broker_types::{ErrorCode, GroupId, MonoTime, Offset, Silent, WallTime};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The real world with the wall clock set back, so that transactions and offsets have not expired.
struct Past {
    world: SharedEnv,
    ago_ms: i64,
}

impl Env for Past {
    fn mono(&self) -> MonoTime {
        self.world.mono()
    }

    fn wall(&self) -> WallTime {
        WallTime(self.world.wall().0 - self.ago_ms)
    }

    fn timer(&self, deadline: MonoTime) -> Timer {
        self.world.timer(deadline)
    }

    fn spawn(&self, name: &'static str, task: Task) {
        self.world.spawn(name, task);
    }

    fn entropy(&self, stream: &str) -> rand_chacha::ChaCha8Rng {
        self.world.entropy(stream)
    }

    fn network(&self) -> &dyn Network {
        self.world.network()
    }

    fn disk(&self) -> &dyn Disk {
        self.world.disk()
    }
}

async fn start(data: &Path, more: &str) -> Cluster {
    let mut cluster = Cluster::new();
    let ago_ms = env().wall().0 - frozen::json(&data.join("ended-ms.txt")).as_i64().unwrap();
    for (id, role) in [(CONTROLLER, "controller"), (1, "broker")] {
        std::fs::rename(data.join(format!("{role}-{id}")), cluster.dir(id)).unwrap();
        // A broker that was killed registers again when its old session has ended.
        let settings =
            "broker.session.timeout.ms=3000\noffsets.topic.num.partitions=1\ntransaction.state.log.num.partitions=1";
        let past = Arc::new(Past { world: env(), ago_ms });
        let node = Broker::start(past, Arc::new(Silent), cluster.config_with(id, &format!("{settings}\n{more}")))
            .await
            .unwrap();
        node.ready().await;
        cluster.add(id, node);
    }
    cluster
}

/// Offset and value of each record, up to the one with the value `last`.
async fn read(client: &Client, isolation: IsolationLevel) -> Vec<String> {
    let config =
        ConsumerConfig { auto_offset_reset: AutoOffsetReset::Earliest, isolation, ..ConsumerConfig::default() };
    let mut consumer = Consumer::new(client, config);
    consumer.assign(&[partition()]);
    let mut read: Vec<String> = Vec::new();
    while !read.last().is_some_and(|record| record.ends_with("last")) {
        for record in consumer.poll(Duration::from_millis(200)).await.records {
            assert_eq!((record.key.as_deref(), &record.headers[0].value), (Some(&b"key"[..]), &record.value));
            read.push(format!("{} {}", record.offset, String::from_utf8_lossy(&record.value.unwrap())));
        }
    }
    read
}

async fn assert_whole(client: &Client) {
    let admin = client.admin();
    for (group, protocol, offset) in [("classic", GroupProtocol::Classic, 1), ("consumer", GroupProtocol::Consumer, 2)]
    {
        let group = GroupId::from(group);
        let described = admin.describe_group(&group).await.unwrap();
        assert_eq!((described.protocol, described.members.len()), (protocol, 1), "{described:?}");
        assert_eq!(described.members[0].partitions, [partition()]);
        let committed = admin.committed_offsets(&group, None, true).await.unwrap().offsets;
        assert_eq!(committed[0].1.as_ref().unwrap().offset, Offset(offset));
    }
    let all = read(client, IsolationLevel::ReadUncommitted).await;
    assert_eq!(all, ["0 first", "1 committed", "3 aborted", "5 open", "6 last"]);
    let stable = admin.list_offset(&partition(), OffsetSpec::Latest, IsolationLevel::ReadCommitted).await.unwrap();
    assert_eq!(stable.offset, Some(Offset(5)), "the transaction is still open");

    // The coordinator has the open transaction too, and aborts it for the next producer.
    let config = TransactionalConfig {
        transactional_id: "writer".into(),
        timeout: Duration::from_secs(60),
        max_transaction_version: 2,
        producer: ProducerConfig::default(),
    };
    TransactionalProducer::new(client, config).await.unwrap();
    assert_eq!(read(client, IsolationLevel::ReadCommitted).await, ["0 first", "1 committed", "6 last"]);

    let producer = Producer::new(client, ProducerConfig::default());
    assert_eq!(producer.send(record(0)).await.unwrap().offset, Some(Offset(8)));
    let refused = producer.send(Record { value: Some(vec![0; 6000].into()), ..record(1) }).await.unwrap_err();
    assert_eq!(refused.code, ErrorCode::MessageTooLarge, "the topic has its configuration");
}

fn opens(name: &str) {
    for dir in frozen::unpacked("broker") {
        in_the_real_world(async {
            let cluster = start(&dir.path().join(name), "").await;
            assert_whole(&cluster.client()).await;
        });
    }
}

#[test]
fn the_data_of_a_release_that_was_stopped_is_whole() {
    opens("stopped");
}

#[test]
fn the_data_of_a_release_that_was_killed_is_whole() {
    opens("killed");
}

#[test]
fn the_records_of_a_release_expire_only_after_its_owner_turns_cleanup_on() {
    for dir in frozen::unpacked("broker") {
        in_the_real_world(async {
            let often = "log.retention.check.interval.ms=10\nlog.initial.task.delay.ms=0";
            let cluster = start(&dir.path().join("stopped"), often).await;
            let (client, partition) = (cluster.client(), partition());
            let admin = client.admin();
            admin.set_topic_config(&partition.topic, "retention.ms", Some("1")).await.unwrap();
            assert_whole(&client).await;
            let first = || admin.list_offset(&partition, OffsetSpec::Earliest, IsolationLevel::ReadUncommitted);
            assert_eq!(first().await.unwrap().offset, Some(Offset::ZERO));
            admin.update_feature("log.cleanup.version", 1).await.unwrap();
            while first().await.unwrap().offset == Some(Offset::ZERO) {
                env().timer(env().mono() + Duration::from_millis(10)).await;
            }
        });
    }
}
