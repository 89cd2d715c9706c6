//! The data directories of each release open with all that they contain. broker/tests/stored/store.py wrote them.

#[path = "../../../tests/stored/mod.rs"]
mod samples;

use super::{CONTROLLER, Cluster, env, in_the_real_world, partition, record};
use broker_client::{
    AutoOffsetReset, Client, Consumer, ConsumerConfig, GroupProtocol, IsolationLevel, OffsetSpec, Producer,
    ProducerConfig, Record, TransactionalConfig, TransactionalProducer,
};
use broker_env::{Disk, Env, Network, SharedEnv, Task, Timer};
use broker_node::{Broker, parse_properties};
use broker_security::{ClientSettings, Connector};
use broker_types::{ErrorCode, GroupId, MonoTime, Offset, Silent, TopicPartition, WallTime};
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

/// The world at the moment when the release ended its work on `data`.
fn past(data: &Path) -> SharedEnv {
    let ago_ms = env().wall().0 - samples::json(&data.join("ended-ms.txt")).as_i64().unwrap();
    Arc::new(Past { world: env(), ago_ms })
}

async fn start(data: &Path, more: &str) -> Cluster {
    let (mut cluster, past) = (Cluster::new(), past(data));
    for (id, role) in [(CONTROLLER, "controller"), (1, "broker")] {
        std::fs::rename(data.join(format!("{role}-{id}")), cluster.dir(id)).unwrap();
        // A broker that was killed registers again when its old session has ended.
        let settings =
            "broker.session.timeout.ms=3000\noffsets.topic.num.partitions=1\ntransaction.state.log.num.partitions=1";
        let node =
            Broker::start(past.clone(), Arc::new(Silent), cluster.config_with(id, &format!("{settings}\n{more}")))
                .await
                .unwrap();
        node.ready().await;
        cluster.add(id, node);
    }
    cluster
}

/// Offset and value of each record, up to the one with the value `last`.
async fn read(client: &Client, isolation: IsolationLevel) -> Vec<String> {
    read_partition(client, 0, isolation).await
}

async fn read_partition(client: &Client, index: i32, isolation: IsolationLevel) -> Vec<String> {
    let config =
        ConsumerConfig { auto_offset_reset: AutoOffsetReset::Earliest, isolation, ..ConsumerConfig::default() };
    let mut consumer = Consumer::new(client, config);
    consumer.assign(&[TopicPartition { partition: index, ..partition() }]);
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
    assert_continues(client, Offset(8)).await;
}

async fn assert_continues(client: &Client, end: Offset) {
    let producer = Producer::new(client, ProducerConfig::default());
    assert_eq!(producer.send(record(0)).await.unwrap().offset, Some(end));
    let refused = producer.send(Record { value: Some(vec![0; 6000].into()), ..record(1) }).await.unwrap_err();
    assert_eq!(refused.code, ErrorCode::MessageTooLarge, "the topic has its configuration");
}

async fn log_in(cluster: &Cluster, user: &str) -> Client {
    let text = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=\
         org.apache.kafka.common.security.scram.ScramLoginModule required username=\"{user}\" password=\"{user}\";"
    );
    let settings = ClientSettings::from_properties(&parse_properties(&text)).unwrap();
    let connector = Connector::new(env().disk(), settings).await.unwrap();
    cluster.client_with(|config| config.connector = connector)
}

/// Alice and her right to read are only in a snapshot. Bob and his right to write are in the log after it.
async fn assert_secured_whole(data: &Path) {
    let mut cluster = Cluster::new();
    let settings = format!(
        "{}log.dirs={data}/first,{data}/second\nbroker.session.timeout.ms=3000\n\
         listeners=CLIENTS://127.0.0.1:0,CONTROLLER://127.0.0.1:{port}\ncontroller.quorum.voters=1@127.0.0.1:{port}",
        std::fs::read_to_string(data.join("server.properties")).unwrap(),
        data = data.display(),
        port = cluster.controller_port.port(),
    );
    let node = Broker::start(past(data), Arc::new(Silent), cluster.config_with(1, &settings)).await.unwrap();
    node.ready().await;
    cluster.ports.insert(1, node.bound_ports()["CLIENTS"]);
    let (alice, bob) = (log_in(&cluster, "alice").await, log_in(&cluster, "bob").await);
    for index in [0, 1] {
        assert_eq!(read_partition(&alice, index, IsolationLevel::ReadCommitted).await, ["2 kept", "3 last"]);
    }
    let written = Producer::new(&bob, ProducerConfig::default()).send(record(0)).await;
    assert_eq!(written.unwrap().offset, Some(Offset(4)));
    let plain = ProducerConfig { idempotence: false, ..ProducerConfig::default() };
    let refused = Producer::new(&alice, plain).send(record(0)).await;
    assert_eq!(refused.unwrap_err().code, ErrorCode::TopicAuthorizationFailed);
}

fn opens(name: &str) {
    for dir in samples::unpacked(..2) {
        in_the_real_world(async {
            let cluster = start(&dir.path().join(name), "").await;
            let all = read(&cluster.client(), IsolationLevel::ReadCommitted).await;
            assert_eq!(all, ["0 first", "1 second", "2 third", "3 fourth", "4 last"]);
            assert_continues(&cluster.client(), Offset(5)).await;
        });
    }
    let secured = format!("secured-{name}");
    for dir in samples::unpacked_with(3.., &secured) {
        in_the_real_world(assert_secured_whole(&dir.path().join(&secured)));
    }
    for dir in samples::unpacked_with(2.., name) {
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
    for dir in samples::unpacked(2..=2) {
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
