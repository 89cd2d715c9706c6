//! Nodes on real sockets and disks, used by our own client.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)] // The real world is the point.

#[path = "real_world/certificates.rs"]
mod certificates;
#[path = "real_world/damaged.rs"]
mod damaged;
#[path = "real_world/endings.rs"]
mod endings;
mod ports;
#[path = "real_world/renewal.rs"]
mod renewal;
#[path = "real_world/stored.rs"]
mod stored;
#[path = "real_world/tls.rs"]
mod tls;

use broker_client::{
    AutoOffsetReset, Client, ClientConfig, ConsumedRecord, Consumer, ConsumerConfig, Delivery, NewTopic, Producer,
    ProducerConfig, Record, RecordHeader,
};
use broker_env::{SharedEnv, TokioEnv};
use broker_node::{Broker, Config, StartError, parse_properties};
use broker_types::{ErrorCode, NodeId, Offset, Silent, TopicIdPartition, TopicName, TopicPartition};
use broker_wire::record_batch::{Compression, RecordBatch, RecordBatchBuilder};
use std::collections::BTreeMap;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

const CLUSTER: &str = "vPeOCWypqUOSepEvx0cbog";
const CONTROLLER: i32 = 3001;

/// A controller and brokers 1 to n, each with a directory that outlives it.
struct Cluster {
    root: tempfile::TempDir,
    controller_port: ports::Reserved,
    nodes: BTreeMap<i32, Broker>,
    ports: BTreeMap<i32, u16>,
}

impl Cluster {
    /// Nothing runs yet.
    fn new() -> Cluster {
        Cluster {
            root: tempfile::tempdir().unwrap(),
            controller_port: ports::Reserved::new(0).unwrap(),
            nodes: BTreeMap::new(),
            ports: BTreeMap::new(),
        }
    }

    async fn with_brokers(count: i32) -> Cluster {
        let mut cluster = Cluster::new();
        cluster.start(CONTROLLER).await;
        for id in 1..=count {
            cluster.start(id).await;
        }
        for id in 1..=count {
            cluster.nodes[&id].ready().await;
            cluster.nodes[&id].knows_brokers(usize::try_from(count).unwrap()).await;
        }
        cluster
    }

    fn dir(&self, id: i32) -> PathBuf {
        self.root.path().join(id.to_string())
    }

    fn config(&self, id: i32) -> Config {
        self.config_with(id, "")
    }

    /// With additional lines of `server.properties`.
    fn config_with(&self, id: i32, more: &str) -> Config {
        let (role, listeners) = match id {
            CONTROLLER => ("controller", format!("CONTROLLER://127.0.0.1:{}", self.controller_port.port())),
            _ => ("broker", "PLAINTEXT://127.0.0.1:0".to_owned()),
        };
        // No session ends during a test, however busy the machine is.
        let text = format!(
            "node.id={id}\nprocess.roles={role}\nlisteners={listeners}\nlog.dirs={}\n\
             controller.quorum.voters={CONTROLLER}@127.0.0.1:{}\ncontroller.listener.names=CONTROLLER\n\
             broker.heartbeat.interval.ms=200\nbroker.session.timeout.ms=120000\nbroker.rack=rack-{id}\n\
             replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector\n{more}",
            self.dir(id).display(),
            self.controller_port.port(),
        );
        let config = Config::from_properties(&parse_properties(&text)).unwrap().config;
        Config { check_invariants: true, ..config }
    }

    async fn try_start(&self, id: i32) -> Result<Broker, StartError> {
        let env = env();
        let config = self.config(id);
        broker_node::format(&env, &config, CLUSTER).await?;
        Broker::start(env, Arc::new(Silent), config).await
    }

    /// Starts a node and does not wait for it.
    async fn start(&mut self, id: i32) {
        let node = self.try_start(id).await.unwrap();
        self.add(id, node);
    }

    fn add(&mut self, id: i32, node: Broker) {
        if let Some(port) = node.bound_ports().get("PLAINTEXT") {
            self.ports.insert(id, *port);
        }
        self.nodes.insert(id, node);
    }

    async fn stop(&mut self, id: i32) {
        self.ports.remove(&id);
        let mut node = self.nodes.remove(&id).unwrap();
        node.shutdown().await;
        assert!(!node.stopped().await, "node {id} broke");
    }

    fn client(&self) -> Client {
        self.client_with(|_| {})
    }

    fn client_with(&self, set: impl FnOnce(&mut ClientConfig)) -> Client {
        let bootstrap = self.ports.values().map(|port| ("127.0.0.1".to_owned(), *port)).collect();
        let mut config = ClientConfig { bootstrap, check_invariants: true, ..ClientConfig::default() };
        set(&mut config);
        Client::new(env(), config)
    }
}

fn env() -> SharedEnv {
    TokioEnv::new(tokio::runtime::Handle::current())
}

fn in_the_real_world(test: impl Future<Output = ()>) {
    watchdog::watch();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    runtime.block_on(async {
        tokio::time::timeout(Duration::from_secs(60), test).await.expect("the test ends in a minute");
    });
}

fn topic() -> TopicName {
    TopicName::from("orders")
}

fn partition() -> TopicPartition {
    TopicPartition { topic: topic(), partition: 0 }
}

async fn create(client: &Client, replication_factor: i16) {
    create_named(client, topic(), replication_factor).await;
}

async fn create_named(client: &Client, name: TopicName, replication_factor: i16) {
    let wanted = NewTopic {
        name,
        partitions: Some(1),
        replication_factor: Some(replication_factor),
        assignment: BTreeMap::new(),
        config: BTreeMap::new(),
    };
    client.admin().create_topic(&wanted).await.unwrap();
}

fn record(n: usize) -> Record {
    Record {
        topic: topic(),
        partition: Some(0),
        timestamp: 1_700_000_000_000 + i64::try_from(n).unwrap(),
        key: (n % 5 != 4).then(|| format!("key-{n}").into()),
        value: (n % 7 != 6).then(|| vec![b'v'; n % 300].into()),
        headers: vec![RecordHeader { key: "h".into(), value: Some(n.to_string().into()) }],
    }
}

/// Produces these records; they are acknowledged at these offsets.
async fn produce(client: &Client, range: std::ops::Range<usize>) {
    let producer = Producer::new(client, ProducerConfig::default());
    let deliveries: Vec<(usize, Delivery)> = range.map(|n| (n, producer.send(record(n)))).collect();
    producer.flush().await;
    for (n, delivery) in deliveries {
        let acknowledged = delivery.await.unwrap_or_else(|error| panic!("{n}: {error}"));
        assert_eq!(acknowledged.offset, Some(Offset(i64::try_from(n).unwrap())));
    }
}

/// Reads this many records from the beginning: they are the ones that were sent, in order.
async fn read_back(client: &Client, count: usize) {
    let config = ConsumerConfig { auto_offset_reset: AutoOffsetReset::Earliest, ..ConsumerConfig::default() };
    let mut consumer = Consumer::new(client, config);
    consumer.assign(&[partition()]);
    let mut got: Vec<ConsumedRecord> = Vec::new();
    let patience = Instant::now() + Duration::from_secs(50);
    while got.len() < count && Instant::now() < patience {
        got.extend(consumer.poll(Duration::from_millis(200)).await.records);
    }
    assert_eq!(got.len(), count);
    for (n, got) in got.into_iter().enumerate() {
        let sent = record(n);
        assert_eq!(got.offset, Offset(i64::try_from(n).unwrap()));
        assert_eq!(
            (got.timestamp, got.key, got.value, got.headers),
            (sent.timestamp, sent.key, sent.value, sent.headers)
        );
    }
}

/// Waits until the partition has this ISR size, and says who leads.
async fn leader_with_isr(client: &Client, size: usize) -> NodeId {
    let patience = Instant::now() + Duration::from_secs(50);
    loop {
        let found = client.admin().describe_topic(&topic()).await.unwrap();
        let facts = &found.metadata.partitions[&0];
        match facts.leader {
            Some(leader) if facts.isr.len() == size => return leader,
            _ => assert!(Instant::now() < patience, "no leader with an ISR of {size}: {facts:?}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[test]
fn a_cluster_gives_back_what_it_acknowledged() {
    in_the_real_world(async {
        let cluster = Cluster::with_brokers(3).await;
        let client = cluster.client();
        create(&client, 3).await;
        produce(&client, 0..3000).await;
        read_back(&client, 3000).await;
        let described = client.admin().describe_cluster().await.unwrap();
        assert_eq!(described.cluster_id.as_deref(), Some(CLUSTER));
        assert_eq!(described.nodes.keys().map(|node| node.0).collect::<Vec<_>>(), [1, 2, 3]);
    });
}

#[test]
fn a_consumer_reads_from_the_replica_in_its_rack() {
    in_the_real_world(async {
        let cluster = Cluster::with_brokers(3).await;
        let client = cluster.client();
        create(&client, 3).await;
        produce(&client, 0..300).await;
        let leader = leader_with_isr(&client, 3).await;
        for id in 1..=3 {
            let config = ConsumerConfig {
                auto_offset_reset: AutoOffsetReset::Earliest,
                client_rack: format!("rack-{id}"),
                ..ConsumerConfig::default()
            };
            let mut consumer = Consumer::new(&client, config);
            consumer.assign(&[partition()]);
            let mut records_by_broker = BTreeMap::new();
            while records_by_broker.values().sum::<usize>() < 300 {
                let polled = consumer.poll(Duration::from_millis(200)).await;
                for facts in polled.facts.iter().filter(|facts| facts.records > 0) {
                    *records_by_broker.entry(facts.served_by).or_default() += facts.records;
                }
            }
            assert_eq!(records_by_broker, BTreeMap::from([(NodeId(id), 300)]), "broker {leader} leads");
        }
    });
}

#[test]
fn a_controlled_shutdown_moves_the_leadership_before_the_broker_goes() {
    in_the_real_world(async {
        let mut cluster = Cluster::with_brokers(3).await;
        let client = cluster.client();
        create(&client, 3).await;
        produce(&client, 0..500).await;
        let before = leader_with_isr(&client, 3).await;
        cluster.stop(before.0).await;
        assert!(cluster.dir(before.0).join(".kafka_cleanshutdown").exists());
        // This did not wait for a session to expire.
        let client = cluster.client();
        let after = leader_with_isr(&client, 2).await;
        assert_ne!(after, before);
        produce(&client, 500..1000).await;
        cluster.start(before.0).await;
        cluster.nodes[&before.0].ready().await;
        leader_with_isr(&client, 3).await;
        read_back(&client, 1000).await;
    });
}

#[test]
fn a_cluster_that_starts_again_has_its_data_and_denies_no_topic_meanwhile() {
    in_the_real_world(async {
        let mut cluster = Cluster::with_brokers(2).await;
        create(&cluster.client(), 2).await;
        produce(&cluster.client(), 0..1000).await;
        for id in [1, 2, CONTROLLER] {
            cluster.stop(id).await;
        }
        for id in [CONTROLLER, 1, 2] {
            cluster.start(id).await;
        }
        // A broker that is not ready lets clients wait. It never reports the topic as unknown.
        let client = cluster.client();
        leader_with_isr(&client, 2).await;
        produce(&client, 1000..1500).await;
        read_back(&client, 1500).await;
    });
}

#[test]
fn a_broker_that_never_found_its_controller_still_shuts_down() {
    in_the_real_world(async {
        let mut cluster = Cluster::new();
        cluster.start(1).await;
        cluster.stop(1).await;
    });
}

#[test]
fn nodes_that_have_shut_down_touch_their_disks_no_more() {
    in_the_real_world(async {
        let mut cluster = Cluster::with_brokers(1).await;
        let client = cluster.client();
        create(&client, 1).await;
        produce(&client, 0..10).await;
        cluster.stop(1).await;
        let before = contents(&cluster.dir(1));
        // A broker that still took part in the quorum would write that its leader is gone.
        cluster.stop(CONTROLLER).await;
        let controller_before = contents(&cluster.dir(CONTROLLER));
        tokio::time::sleep(Duration::from_secs(3)).await;
        for (id, before) in [(1, before), (CONTROLLER, controller_before)] {
            let after = contents(&cluster.dir(id));
            let changed: Vec<_> =
                before.keys().chain(after.keys()).filter(|file| before.get(*file) != after.get(*file)).collect();
            assert!(changed.is_empty(), "node {id} wrote {changed:?}");
        }
    });
}

/// Every file under a directory, with its bytes.
fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(contents(&path));
        } else {
            let bytes = std::fs::read(&path).unwrap();
            files.insert(path, bytes);
        }
    }
    files
}

#[test]
fn a_coordinator_loads_what_the_last_one_wrote_and_appends_only_in_its_own_epoch() {
    in_the_real_world(async {
        let mut cluster = Cluster::with_brokers(3).await;
        let client = cluster.client();
        create(&client, 3).await;
        produce(&client, 0..3).await;
        let leader = leader_with_isr(&client, 3).await;
        let topic = client.admin().describe_topic(&topic()).await.unwrap().metadata.id.unwrap();
        let id = TopicIdPartition { topic, partition: 0 };

        let partitions = cluster.nodes[&leader.0].local_partitions().unwrap();
        let mut first = partitions.subscribe(id).await.unwrap();
        first.wait_for(Option::is_some).await.unwrap();
        let epoch = first.borrow().unwrap().epoch;
        assert_eq!(partitions.append(id, epoch, state("a")).await, Ok(Offset(3)));
        assert_eq!(partitions.append(id, epoch, state("b")).await, Ok(Offset(4)));
        first.wait_for(|leadership| leadership.is_some_and(|led| led.high_watermark == Offset(5))).await.unwrap();
        assert_eq!(partitions.append(id, epoch.next(), state("c")).await, Err(ErrorCode::UnknownLeaderEpoch));

        cluster.stop(leader.0).await;
        assert_eq!(*first.borrow(), None);
        let leader = leader_with_isr(&cluster.client(), 2).await;
        let partitions = cluster.nodes[&leader.0].local_partitions().unwrap();
        let mut second = partitions.subscribe(id).await.unwrap();
        // A new leader may have to learn the high watermark from its followers.
        second.wait_for(|leadership| leadership.is_some_and(|led| led.high_watermark >= Offset(5))).await.unwrap();
        let leadership = second.borrow().unwrap();
        assert!(leadership.epoch > epoch && leadership.high_watermark == Offset(5), "{leadership:?}");
        let mut loaded = Vec::new();
        let mut next = leadership.log_start;
        loop {
            let batches = partitions.read(id, leadership.epoch, next, 1).await.unwrap();
            let Some(last) = batches.last() else { break };
            next = last.summary().end_offset();
            loaded.extend(batches);
        }
        assert_eq!(next, Offset(5));
        let written = &loaded[loaded.len() - 2..];
        assert_eq!(written.iter().map(value).collect::<Vec<_>>(), ["a", "b"]);
        assert_eq!(partitions.append(id, epoch, state("d")).await, Err(ErrorCode::FencedLeaderEpoch));
    });
}

/// A batch with one record, as a coordinator writes it.
fn state(value: &str) -> RecordBatch {
    let mut builder = RecordBatchBuilder::new(Compression::None);
    builder.push(0, Some(b"group"), Some(value.as_bytes()), &[]).unwrap();
    builder.build().unwrap()
}

/// The value of the only record.
fn value(batch: &RecordBatch) -> String {
    let record = batch.records(1000).unwrap().next().unwrap().unwrap();
    String::from_utf8(record.value.unwrap().to_vec()).unwrap()
}

#[test]
fn another_clusters_directory_is_refused_and_left_as_it_was() {
    in_the_real_world(async {
        let cluster = Cluster::new();
        let env = env();
        broker_node::format(&env, &cluster.config(1), "another-cluster").await.unwrap();
        let meta = cluster.dir(1).join("meta.properties");
        let before = std::fs::read(&meta).unwrap();
        let Err(error) = cluster.try_start(1).await else { panic!("it started") };
        assert!(error.to_string().contains("already formatted for node 1 of cluster another-cluster"), "{error}");
        assert_eq!(std::fs::read(&meta).unwrap(), before);
    });
}

#[test]
fn a_change_of_topics_goes_over_a_new_connection_when_the_controller_was_restarted_meanwhile() {
    in_the_real_world(async {
        let mut cluster = Cluster::with_brokers(1).await;
        let client = cluster.client_with(|config| config.retries = 0);
        create(&client, 1).await;
        cluster.stop(CONTROLLER).await;
        cluster.start(CONTROLLER).await;
        // The broker still has a connection to the controller's old process, where a request would never be answered.
        create_named(&client, TopicName::from("payments"), 1).await;
    });
}
