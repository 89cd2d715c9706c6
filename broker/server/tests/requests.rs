//! Single requests to a real node, and its responses.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)] // The real world is the point.

#[path = "requests/first_batches.rs"]
mod first_batches;
mod ports;

use broker_core::metadata::{Support, TOPIC_KEYS, Values};
use broker_env::{SharedEnv, TokioEnv};
use broker_node::{Broker, Config, parse_properties};
use broker_types::{ErrorCode, ProducerEpoch, ProducerId, ProducerStamp, Silent};
use broker_wire::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use broker_wire::messages::convert::{from_error_code, text};
use broker_wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use broker_wire::messages::describe_log_dirs_request::DescribableLogDirTopic;
use broker_wire::messages::list_offsets_request::ListOffsetsPartition;
use broker_wire::messages::{
    AlterConfigsRequest, AlterReplicaLogDirsRequest, CreateAclsRequest, CreateTopicsRequest, DeleteAclsRequest,
    DeleteRecordsRequest, DeleteTopicsRequest, DescribeClusterRequest, DescribeConfigsRequest, DescribeLogDirsRequest,
    FetchRequest, IncrementalAlterConfigsRequest, ListConfigResourcesRequest, ListOffsetsRequest, MetadataRequest,
    ProduceRequest, StrBytes, TopicName, create_topics_request, describe_configs_request, fetch_request,
    metadata_request, produce_request, produce_response,
};
use broker_wire::record_batch::{Compression, HEADER_LEN, RecordBatch, RecordBatchBuilder, split_batches};
use broker_wire::{Request, Response, decode_response, encode_request};
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

/// Ends a test that hangs.
const PATIENCE: Duration = Duration::from_secs(60);
/// The last version of Produce with names of topics.
const PRODUCE_BY_NAME: i16 = 12;

/// Resource types of configurations.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const GROUP: i8 = 32;

/// A broker with its controller, and one connection to the broker.
struct Node {
    connection: TcpStream,
    runtime: tokio::runtime::Runtime,
    broker: Broker,
    controller: Broker,
    dir: tempfile::TempDir,
    /// No other test may get the port while the broker connects to it.
    _reserved: ports::Reserved,
}

impl Node {
    /// Starts the nodes with additional lines of the broker's `server.properties`.
    fn start(settings: &str) -> Node {
        let dir = tempfile::tempdir().unwrap();
        let reserved = ports::Reserved::new(0).unwrap();
        let controller = format!("127.0.0.1:{}", reserved.port());
        watchdog::watch();
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let env: SharedEnv = TokioEnv::new(runtime.handle().clone());
        let start = async |id: i32, role: &str, listener: String, more: &str| {
            let properties = format!(
                "node.id={id}\nprocess.roles={role}\nlisteners={listener}\nlog.dirs={}\n\
                 controller.listener.names=CONTROLLER\ncontroller.quorum.voters=2@{controller}\n{more}\n",
                dir.path().join(role).display()
            );
            let config = Config::from_properties(&parse_properties(&properties)).unwrap().config;
            broker_node::format(&env, &config, "vPeOCWypqUOSepEvx0cbog").await.unwrap();
            Broker::start(env.clone(), Arc::new(Silent), config).await.unwrap()
        };
        let (broker, controller) = runtime.block_on(async {
            let controller = start(2, "controller", format!("CONTROLLER://{controller}"), "").await;
            // A broker without a controller cannot shut down in a controlled way.
            let settings = format!("controlled.shutdown.enable=false\n{settings}");
            let broker = start(1, "broker", "PLAINTEXT://127.0.0.1:0".to_owned(), &settings).await;
            tokio::time::timeout(PATIENCE, broker.ready()).await.expect("the broker is ready");
            (broker, controller)
        });
        let connection = TcpStream::connect(("127.0.0.1", broker.bound_ports()["PLAINTEXT"])).unwrap();
        connection.set_read_timeout(Some(PATIENCE)).unwrap();
        Node { connection, runtime, broker, controller, dir, _reserved: reserved }
    }

    fn ask(&mut self, version: i16, request: Request) -> Response {
        self.connection.write_all(&encode_request(version, 7, None, &request).unwrap()).unwrap();
        receive(&mut self.connection, request.api_key(), version)
    }

    /// Creates a topic with one partition, and waits until the broker leads it. Returns the error and its message.
    fn create(&mut self, name: &str, configs: &[(&str, &str)]) -> (ErrorCode, String) {
        let configs = configs.iter().map(|(key, value)| {
            create_topics_request::CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value)))
        });
        let topic = create_topics_request::CreatableTopic::default()
            .with_name(TopicName(text(name)))
            .with_num_partitions(1)
            .with_replication_factor(1)
            .with_configs(configs.collect());
        let body = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000);
        let Response::CreateTopics(body) = self.ask(7, Request::CreateTopics(body)) else { panic!() };
        let result = &body.topics[0];
        // As in Kafka, the controller answers before the broker has the topic.
        if result.error_code == 0 {
            self.wait_for_end(name, 0);
        }
        (from_error_code(result.error_code), result.error_message.as_deref().unwrap_or_default().to_owned())
    }

    /// Waits until consumers can read the partition up to `end`.
    fn wait_for_end(&mut self, topic: &str, end: i64) {
        let patience = Instant::now() + PATIENCE;
        loop {
            let latest = ListOffsetsPartition { partition: 0, current_leader_epoch: None, timestamp: -1 };
            let request = Request::ListOffsets(ListOffsetsRequest::one(-1, 0, topic.into(), latest));
            let Response::ListOffsets(body) = self.ask(7, request) else { panic!() };
            let found = &body.topics[0].partitions[0];
            if found.offset.is_some_and(|offset| offset.0 >= end) {
                return;
            }
            assert!(Instant::now() < patience, "{topic} does not reach offset {end}: {found:?}");
            std::thread::sleep(Duration::from_millis(2));
        }
    }

    /// The id of the only topic.
    fn only_topic(&mut self) -> uuid::Uuid {
        let body = MetadataRequest::default().with_topics(None);
        let Response::Metadata(body) = self.ask(12, Request::Metadata(body)) else { panic!() };
        body.topics[0].topic_id
    }

    /// Produces a batch with acks=all.
    fn produce_once(&mut self, topic: &str, batch: &RecordBatch) -> produce_response::PartitionProduceResponse {
        let partition = produce_request::PartitionProduceData::default().with_records(Some(batch.bytes().clone()));
        let data = produce_request::TopicProduceData::default()
            .with_name(TopicName(text(topic)))
            .with_partition_data(vec![partition]);
        let body = ProduceRequest::default().with_acks(-1).with_timeout_ms(10_000).with_topic_data(vec![data]);
        let Response::Produce(mut response) = self.ask(PRODUCE_BY_NAME, Request::Produce(body)) else { panic!() };
        response.responses.remove(0).partition_responses.remove(0)
    }

    /// Repeats the request until the partition has a leader.
    fn produce(&mut self, topic: &str, batch: &RecordBatch) -> produce_response::PartitionProduceResponse {
        loop {
            let result = self.produce_once(topic, batch);
            if !from_error_code(result.error_code).is_retriable() {
                return result;
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}

impl Node {
    /// Sets one value. Returns the error and its message.
    fn set(&mut self, kind: i8, name: &str, key: &str, value: &str) -> (ErrorCode, String) {
        use broker_wire::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
        let config = AlterableConfig::default().with_name(text(key)).with_value(Some(text(value)));
        let resource = AlterConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text(name))
            .with_configs(vec![config]);
        let body = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        let Response::IncrementalAlterConfigs(body) = self.ask(1, Request::IncrementalAlterConfigs(body)) else {
            panic!()
        };
        let result = &body.responses[0];
        (from_error_code(result.error_code), result.error_message.as_deref().unwrap_or_default().to_owned())
    }

    /// Each key with its value, its source, and all values that were set, in order.
    fn describe(&mut self, kind: i8, name: &str) -> BTreeMap<String, String> {
        let resource = describe_configs_request::DescribeConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text(name))
            .with_configuration_keys(None);
        let body = DescribeConfigsRequest::default().with_resources(vec![resource]).with_include_synonyms(true);
        let Response::DescribeConfigs(mut body) = self.ask(4, Request::DescribeConfigs(body)) else { panic!() };
        let described = body.results.remove(0).configs.into_iter().map(|config| {
            let value = |value: &Option<StrBytes>| value.as_deref().unwrap_or("null").to_owned();
            let synonyms = config.synonyms.iter();
            let synonyms: Vec<_> =
                synonyms.map(|one| format!("{}:{}={}", one.source, one.name.as_str(), value(&one.value))).collect();
            let line = format!("{} from {} [{}]", value(&config.value), config.config_source, synonyms.join(", "));
            (config.name.to_string(), line)
        });
        described.collect()
    }

    /// The files of a partition with this suffix.
    fn files(&self, topic: &str, suffix: &str) -> Vec<PathBuf> {
        let dir = self.dir.path().join("broker").join(format!("{topic}-0"));
        let files = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
        let mut files: Vec<_> = files.filter(|path| path.extension().is_some_and(|found| found == suffix)).collect();
        files.sort();
        files
    }

    /// The last batch of a partition, as it is on disk.
    fn last_batch(&self, topic: &str) -> RecordBatch {
        let bytes = std::fs::read(self.files(topic, "log").last().unwrap()).unwrap();
        split_batches(bytes.into()).unwrap().pop().unwrap()
    }

    /// Whether the log of a partition is synced to its end before long. The test sets a short interval for checkpoints.
    fn is_synced(&self, topic: &str) -> bool {
        let end = self.last_batch(topic).summary().end_offset();
        let checkpoint = self.dir.path().join("broker/recovery-point-offset-checkpoint");
        let synced = format!("{topic} 0 {end}");
        (0..10).any(|_| {
            std::thread::sleep(Duration::from_millis(10));
            std::fs::read_to_string(&checkpoint).is_ok_and(|text| text.lines().any(|line| line == synced))
        })
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.runtime.block_on(self.broker.shutdown());
        self.runtime.block_on(self.controller.shutdown());
    }
}

fn receive(connection: &mut TcpStream, api: broker_wire::ApiKey, version: i16) -> Response {
    let mut length = [0; 4];
    connection.read_exact(&mut length).unwrap();
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    connection.read_exact(&mut frame).unwrap();
    decode_response(api, version, frame.into()).unwrap().1
}

/// A batch with one record.
fn record(value: &str) -> RecordBatchBuilder {
    let mut builder = RecordBatchBuilder::new(Compression::None);
    builder.push(0, None, Some(value.as_bytes()), &[]).unwrap();
    builder
}

#[test]
fn a_transactional_batch_without_a_transactional_id_is_refused() {
    let mut node = Node::start("");
    assert_eq!(node.create("orders", &[]).0, ErrorCode::None);
    let stamp = ProducerStamp { id: ProducerId(7), epoch: ProducerEpoch(0), base_sequence: Some(0) };
    let batch = record("a").producer(stamp).transactional().build().unwrap();
    let refused = node.produce("orders", &batch);
    assert_eq!(from_error_code(refused.error_code), ErrorCode::TransactionalIdAuthorizationFailed);
    let written = node.produce("orders", &record("b").build().unwrap());
    assert_eq!((from_error_code(written.error_code), written.base_offset), (ErrorCode::None, 0));
}

#[test]
fn everything_is_written_that_a_producer_sent_before_it_disconnected() {
    let mut node = Node::start("");
    assert_eq!(node.create("orders", &[]).0, ErrorCode::None);
    node.produce("orders", &record("first").build().unwrap());
    let partition = produce_request::PartitionProduceData::default()
        .with_records(Some(record("next").build().unwrap().bytes().clone()));
    let data = produce_request::TopicProduceData::default()
        .with_name(TopicName(text("orders")))
        .with_partition_data(vec![partition]);
    let request = Request::Produce(ProduceRequest::default().with_acks(0).with_topic_data(vec![data]));
    let frames = encode_request(PRODUCE_BY_NAME, 7, None, &request).unwrap().repeat(10);
    let mut other = TcpStream::connect(node.connection.peer_addr().unwrap()).unwrap();
    other.write_all(&frames).unwrap();
    drop(other);
    node.wait_for_end("orders", 11);
    assert_eq!(node.last_batch("orders").summary().end_offset().0, 11);
}

#[test]
fn a_compacted_topic_accepts_only_records_with_keys() {
    let mut node = Node::start("");
    assert_eq!(node.create("accounts", &[("cleanup.policy", "delete, compact")]).0, ErrorCode::None);
    let mut some_without_key = RecordBatchBuilder::new(Compression::None);
    for key in [Some(&b"key"[..]), None, Some(b"key"), None] {
        some_without_key.push(0, key, None, &[]).unwrap();
    }
    let refused = node.produce("accounts", &some_without_key.build().unwrap());
    assert_eq!(from_error_code(refused.error_code), ErrorCode::InvalidRecord);
    let invalid: Vec<_> = refused.record_errors.iter().map(|record| record.batch_index).collect();
    assert_eq!(invalid, [1, 3]);
    let mut with_key = RecordBatchBuilder::new(Compression::Gzip);
    with_key.push(0, Some(b"key"), None, &[]).unwrap();
    let written = node.produce("accounts", &with_key.build().unwrap());
    assert_eq!((from_error_code(written.error_code), written.base_offset), (ErrorCode::None, 0));
}

/// Milliseconds since the Unix epoch.
fn now() -> i64 {
    i64::try_from(SystemTime::UNIX_EPOCH.elapsed().unwrap().as_millis()).unwrap()
}

/// A batch that compresses better with more effort.
fn text_batch(timestamp: i64) -> RecordBatch {
    let words = ["offset", "leader", "epoch", "replica", "segment", "quorum", "fence"];
    let value: String = (0..3000_usize).map(|n| words[n * n % 61 % 7]).collect();
    let mut builder = RecordBatchBuilder::new(Compression::None);
    builder.push(timestamp, None, Some(value.as_bytes()), &[]).unwrap();
    builder.build().unwrap()
}

/// Produces to a topic and returns whether a value of `key` has its effect.
fn has_effect(node: &mut Node, topic: &str, key: &str) -> bool {
    let sent = text_batch(now());
    let mut produce = |batch: &RecordBatch| {
        let result = node.produce(topic, batch);
        (from_error_code(result.error_code), result.log_append_time_ms)
    };
    let is_compressed = |node: &Node, codec, level| {
        let expected = sent.clone().recompressed(codec, Some(level), usize::MAX).unwrap();
        node.last_batch(topic).bytes()[HEADER_LEN..] == expected.bytes()[HEADER_LEN..]
    };
    match key {
        "max.message.bytes" => produce(&sent).0 == ErrorCode::MessageTooLarge,
        "message.timestamp.type" => produce(&sent).1 > 0,
        "message.timestamp.after.max.ms" => produce(&text_batch(now() + 60_000)).0 == ErrorCode::InvalidTimestamp,
        "message.timestamp.before.max.ms" => produce(&text_batch(now() - 60_000)).0 == ErrorCode::InvalidTimestamp,
        "index.interval.bytes" => {
            // Three of these are much smaller than the default interval.
            for _ in 0..3 {
                produce(&record("small").build().unwrap());
            }
            node.files(topic, "index").iter().any(|file| file.metadata().unwrap().len() > 0)
        }
        _ => {
            assert_eq!(produce(&sent).0, ErrorCode::None);
            match key {
                "compression.type" => node.last_batch(topic).compression() == Compression::Snappy,
                "compression.gzip.level" => is_compressed(node, Compression::Gzip, 1),
                "compression.lz4.level" => is_compressed(node, Compression::Lz4, 12),
                "compression.zstd.level" => is_compressed(node, Compression::Zstd, 19),
                "flush.messages" | "flush.ms" => node.is_synced(topic),
                "internal.segment.bytes" | "segment.bytes" | "segment.index.bytes" | "segment.ms" => {
                    node.files(topic, "log").len() > 1
                }
                _ => panic!("show that {key} is used"),
            }
        }
    }
}

#[test]
fn every_topic_key_is_used_or_refused() {
    let mut node = Node::start("log.flush.offset.checkpoint.interval.ms=5");
    // The keys of tiered storage need a store; scenarios/tests/configuration/tiers.rs shows their effect.
    for key in TOPIC_KEYS.iter().filter(|key| !key.name.starts_with("remote.")) {
        let name = key.name;
        let value = match name {
            "cleanup.policy" => "compact",
            "compression.type" => "snappy",
            "compression.lz4.level" => "12",
            "compression.zstd.level" => "19",
            "index.interval.bytes" | "flush.ms" | "min.cleanable.dirty.ratio" => "0",
            "message.timestamp.type" => "LogAppendTime",
            "segment.bytes" => "1048576",
            "segment.index.bytes" => "4",
            _ if key.values == Values::Bool => "true",
            _ if key.values == Values::Replicas => "0:1",
            _ => "1",
        };
        // The level of a codec matters only if the topic uses that codec.
        let codec = name.strip_prefix("compression.").and_then(|rest| rest.strip_suffix(".level"));
        let others = codec.map(|codec| ("compression.type", codec));
        assert_eq!(node.create(name, others.as_slice()).0, ErrorCode::None);
        let set = node.set(TOPIC, name, name, key.default.unwrap_or("1000000"));
        assert_eq!(set, (ErrorCode::None, String::new()), "{name} with its default");
        // These concern several replicas; broker/tests and scenarios/tests/runs/throttles.rs show their effect.
        let needs_replicas = name.ends_with(".replicas") || name == "unclean.leader.election.enable";
        // These need time; scenarios/tests/configuration/cleanup.rs shows their effect.
        let needs_time = ["cleanup.", "retention.", "compaction.", "cleanable.", "delay.", "jitter."]
            .iter()
            .any(|part| name.contains(part));
        let is_probed = key.support == Support::Used && !needs_replicas && !needs_time;
        if is_probed {
            assert!(!has_effect(&mut node, name, name), "{name} has an effect before it is set");
        }
        let (error, message) = node.set(TOPIC, name, name, value);
        if let Support::DefaultOnly(reason) = key.support {
            assert_eq!(error, ErrorCode::InvalidConfig, "{name}");
            assert!(message.ends_with(reason), "{message}");
            continue;
        }
        assert_eq!((error, message), (ErrorCode::None, String::new()), "{name}");
        let patience = Instant::now() + PATIENCE;
        let described = format!("{value} from 1 [1:{name}={value}");
        while !node.describe(TOPIC, name)[name].starts_with(&described) {
            assert!(Instant::now() < patience, "{name} is not described: {:?}", node.describe(TOPIC, name)[name]);
        }
        while is_probed && !has_effect(&mut node, name, name) {
            assert!(Instant::now() < patience, "{name} has no effect");
        }
    }
}

#[test]
fn a_configuration_is_described_with_the_values_that_it_hides() {
    let mut node = Node::start("log.roll.hours=100\nmax.connections=9\nsome.plugin.password=secret");
    assert_eq!(node.create("orders", &[("segment.bytes", "2000000")]).0, ErrorCode::None);
    for (key, value) in [("log.segment.bytes", "3000000"), ("log.flush.interval.ms", "9")] {
        assert_eq!(node.set(BROKER, "", key, value).0, ErrorCode::None);
    }
    let patience = Instant::now() + PATIENCE;
    while !node.describe(TOPIC, "orders")["flush.ms"].starts_with("9 ") {
        assert!(Instant::now() < patience);
    }
    let topic = node.describe(TOPIC, "orders");
    // As Kafka 4.3.1 describes it, except that Kafka does not say where `segment.ms` comes from.
    for (key, expected) in [
        (
            "segment.bytes",
            "2000000 from 1 [1:segment.bytes=2000000, 3:log.segment.bytes=3000000, 5:log.segment.bytes=1073741824]",
        ),
        ("flush.ms", "9 from 3 [3:log.flush.interval.ms=9, 5:log.flush.scheduler.interval.ms=9223372036854775807]"),
        ("segment.ms", "360000000 from 4 [4:log.roll.hours=100]"),
        ("retention.ms", "604800000 from 5 []"),
        ("remote.storage.enable", "false from 5 []"),
    ] {
        assert_eq!(topic[key], expected, "{key}");
    }
    assert_eq!(topic.len(), TOPIC_KEYS.len() - 1, "internal.segment.bytes is described only if it is set");
    let broker = node.describe(BROKER, "1");
    assert_eq!(
        broker["log.segment.bytes"],
        "3000000 from 3 [3:log.segment.bytes=3000000, 5:log.segment.bytes=1073741824]"
    );
    assert_eq!(broker["log.roll.hours"], "100 from 4 [4:log.roll.hours=100, 5:log.roll.hours=168]");
    assert_eq!(broker["num.partitions"], "1 from 5 [5:num.partitions=1]");
    assert_eq!(broker["max.connections"], "9 from 4 [4:max.connections=9, 5:max.connections=2147483647]");
    assert_eq!(broker["advertised.listeners"], "null from 5 []");
    assert_eq!(broker["some.plugin.password"], "null from 4 [4:some.plugin.password=null]");
    // With eligible leaders, Kafka has a minimum for the whole cluster.
    assert!(topic["min.insync.replicas"].starts_with("1 from 3 "));
    assert_eq!(node.describe(BROKER, "").len(), 3);
}

/// The types and names of the listed resources, or an error.
fn resources(node: &mut Node, version: i16, types: &[i8]) -> Result<Vec<(i8, String)>, ErrorCode> {
    let request = ListConfigResourcesRequest::default().with_resource_types(types.to_vec());
    let Response::ListConfigResources(body) = node.ask(version, Request::ListConfigResources(request)) else {
        panic!()
    };
    let listed = body.config_resources.iter().map(|one| (one.resource_type, one.resource_name.to_string()));
    if body.error_code == 0 { Ok(listed.collect()) } else { Err(from_error_code(body.error_code)) }
}

#[test]
fn resources_with_a_configuration_are_listed_by_type() {
    let mut node = Node::start("");
    assert_eq!(node.create("orders", &[]).0, ErrorCode::None);
    assert_eq!(node.set(GROUP, "readers", "consumer.session.timeout.ms", "50000").0, ErrorCode::None);
    let all = [(GROUP, "readers".to_owned()), (BROKER, "1".to_owned()), (TOPIC, "orders".to_owned())];
    let patience = Instant::now() + PATIENCE;
    while resources(&mut node, 1, &[]).unwrap() != all {
        assert!(Instant::now() < patience, "{:?}", resources(&mut node, 1, &[]));
    }
    assert_eq!(resources(&mut node, 1, &[TOPIC, BROKER]).unwrap(), all[1..]);
    assert_eq!(resources(&mut node, 0, &[]).unwrap(), [], "version 0 lists only subscriptions to metrics");
    assert_eq!(resources(&mut node, 1, &[TOPIC, 99]), Err(ErrorCode::UnsupportedVersion));
}

#[test]
fn the_log_directory_is_described_and_replicas_cannot_leave_it() {
    let mut node = Node::start("");
    assert_eq!(node.create("orders", &[]).0, ErrorCode::None);
    node.produce("orders", &record("a").build().unwrap());
    let size = node.files("orders", "log")[0].metadata().unwrap().len().cast_signed();
    let path = node.dir.path().join("broker").to_str().unwrap().to_owned();
    let mut describe = |topics| {
        let request = Request::DescribeLogDirs(DescribeLogDirsRequest { topics });
        let Response::DescribeLogDirs(mut body) = node.ask(5, request) else { panic!() };
        assert_eq!((body.error, body.results.len()), (ErrorCode::None, 1));
        let dir = body.results.remove(0);
        assert_eq!((dir.error, &*dir.log_dir), (ErrorCode::None, &*path));
        assert!(0 < dir.usable_bytes && dir.usable_bytes < dir.total_bytes);
        let topics = dir.topics.into_iter().flat_map(|topic| {
            topic.partitions.into_iter().map(move |one| (topic.name.to_string(), one.partition, one.size))
        });
        topics.collect::<Vec<_>>()
    };
    assert_eq!(describe(None), [("orders".to_owned(), 0, size)]);
    let wanted =
        |name: &str, partition| Some(vec![DescribableLogDirTopic { topic: name.into(), partitions: vec![partition] }]);
    assert_eq!(describe(wanted("orders", 0)).len(), 1);
    assert_eq!(describe(wanted("orders", 1)), []);
    assert_eq!(describe(wanted("others", 0)), []);

    let mut alter = |path: &str| {
        let topic = AlterReplicaLogDirTopic::default().with_name(TopicName(text("orders"))).with_partitions(vec![0, 1]);
        let dir = AlterReplicaLogDir::default().with_path(text(path)).with_topics(vec![topic]);
        let request = AlterReplicaLogDirsRequest::default().with_dirs(vec![dir]);
        let Response::AlterReplicaLogDirs(body) = node.ask(2, Request::AlterReplicaLogDirs(request)) else { panic!() };
        body.results[0].partitions.iter().map(|one| from_error_code(one.error_code)).collect::<Vec<_>>()
    };
    assert_eq!(alter(&path), [ErrorCode::None, ErrorCode::UnknownTopicOrPartition]);
    assert_eq!(alter("/elsewhere"), [ErrorCode::LogDirNotFound; 2]);
}

#[test]
fn without_an_authorizer_requests_about_acls_are_refused() {
    let mut node = Node::start("");
    let Response::DescribeAcls(body) = node.ask(3, Request::DescribeAcls(Default::default())) else { panic!() };
    let mut errors = vec![body.error_code];
    let body = CreateAclsRequest::default().with_creations(vec![Default::default(); 2]);
    let Response::CreateAcls(body) = node.ask(3, Request::CreateAcls(body)) else { panic!() };
    errors.extend(body.results.iter().map(|result| result.error_code));
    let body = DeleteAclsRequest::default().with_filters(vec![Default::default(); 2]);
    let Response::DeleteAcls(body) = node.ask(3, Request::DeleteAcls(body)) else { panic!() };
    errors.extend(body.filter_results.iter().map(|result| result.error_code));
    assert_eq!(errors, [ErrorCode::SecurityDisabled.code(); 5]);
}

#[test]
fn without_an_authorizer_all_operations_are_authorized() {
    let mut node = Node::start("");
    assert_eq!(node.create("orders", &[]).0, ErrorCode::None);
    let mut authorized = |is_asked| {
        let topic = metadata_request::MetadataRequestTopic::default().with_name(Some(TopicName(text("orders"))));
        let body = MetadataRequest::default()
            .with_topics(Some(vec![topic]))
            .with_include_topic_authorized_operations(is_asked);
        let Response::Metadata(topics) = node.ask(12, Request::Metadata(body)) else { panic!() };
        let body = DescribeClusterRequest::default().with_include_cluster_authorized_operations(is_asked);
        let Response::DescribeCluster(cluster) = node.ask(1, Request::DescribeCluster(body)) else { panic!() };
        (topics.topics[0].topic_authorized_operations, cluster.cluster_authorized_operations)
    };
    // As Kafka 4.3.1 answers.
    assert_eq!(authorized(true), (3576, 8096));
    assert_eq!(authorized(false), (i32::MIN, i32::MIN));
}

#[test]
fn a_fetch_session_remembers_what_the_client_wants_and_answers_what_is_new() {
    let mut node = Node::start("");
    assert_eq!(node.create("orders", &[]).0, ErrorCode::None);
    let batch = record("a").build().unwrap();
    node.produce("orders", &batch);
    let topic = node.only_topic();
    let mut fetch = |id, epoch, offset: Option<i64>| {
        let partition = |offset| {
            fetch_request::FetchPartition::default().with_fetch_offset(offset).with_partition_max_bytes(1 << 20)
        };
        let topics = offset.map(|offset| {
            fetch_request::FetchTopic::default().with_topic_id(topic).with_partitions(vec![partition(offset)])
        });
        let body = FetchRequest::default()
            .with_max_bytes(1 << 20)
            .with_session_id(id)
            .with_session_epoch(epoch)
            .with_topics(topics.into_iter().collect());
        let Response::Fetch(response) = node.ask(17, Request::Fetch(body)) else { panic!() };
        let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        let sizes: Vec<_> =
            partitions.map(|partition| partition.records.as_ref().map_or(0, bytes::Bytes::len)).collect();
        (from_error_code(response.error_code), response.session_id, sizes)
    };
    let size = batch.bytes().len();
    let (error, id, sizes) = fetch(0, 0, Some(0));
    assert_eq!((error, sizes), (ErrorCode::None, vec![size]));
    assert_ne!(id, 0, "a new session");
    assert_eq!(fetch(id, 1, None), (ErrorCode::None, id, vec![size]), "the position has not changed");
    assert_eq!(fetch(id, 2, Some(1)), (ErrorCode::None, id, vec![0]), "the answer to a new position");
    assert_eq!(fetch(id, 3, None), (ErrorCode::None, id, vec![]), "nothing is new");
    assert_eq!(fetch(id, 3, None), (ErrorCode::InvalidFetchSessionEpoch, 0, vec![]));
    assert_eq!(fetch(id, -1, Some(0)), (ErrorCode::None, 0, vec![size]), "the end of the session");
    assert_eq!(fetch(id, 4, None), (ErrorCode::FetchSessionIdNotFound, 0, vec![]));
}

#[test]
fn a_fetch_session_gets_each_change_of_a_partition_that_was_idle() {
    let mut node = Node::start("");
    assert_eq!(node.create("orders", &[]).0, ErrorCode::None);
    let (topic, name) = (node.only_topic(), TopicName(text("orders")));
    let (mut id, mut epoch) = (0, 0);
    // Returns the error, the log start and the high watermark.
    let mut fetch = |node: &mut Node, offset: Option<i64>, wait_ms| {
        let topics = offset.map(|offset| {
            let partition = fetch_request::FetchPartition::default().with_fetch_offset(offset);
            fetch_request::FetchTopic::default().with_topic_id(topic).with_partitions(vec![partition])
        });
        let body = FetchRequest::default()
            .with_min_bytes(1)
            .with_max_wait_ms(wait_ms)
            .with_session_id(id)
            .with_session_epoch(epoch)
            .with_topics(topics.into_iter().collect());
        let Response::Fetch(response) = node.ask(17, Request::Fetch(body)) else { panic!() };
        assert_eq!(response.error_code, 0);
        (id, epoch) = (response.session_id, epoch + 1);
        let answer = response.responses.first().map(|topic| &topic.partitions[0]);
        answer.map(|one| (from_error_code(one.error_code), one.log_start_offset, one.high_watermark))
    };
    assert_eq!(fetch(&mut node, Some(0), 0), Some((ErrorCode::None, 0, 0)));
    assert!((0..3).all(|_| fetch(&mut node, None, 0).is_none()));
    node.produce("orders", &record("a").build().unwrap());
    assert_eq!(fetch(&mut node, None, 0), Some((ErrorCode::None, 0, 1)));

    fetch(&mut node, Some(1), 0);
    assert!((0..3).all(|_| fetch(&mut node, None, 0).is_none()));
    let partitions = vec![DeleteRecordsPartition::default().with_offset(1)];
    let topics = vec![DeleteRecordsTopic::default().with_name(name.clone()).with_partitions(partitions)];
    node.ask(2, Request::DeleteRecords(DeleteRecordsRequest::default().with_topics(topics).with_timeout_ms(10_000)));
    assert_eq!(fetch(&mut node, None, 0), Some((ErrorCode::None, 1, 1)));

    assert!((0..3).all(|_| fetch(&mut node, None, 0).is_none()));
    let deletion = DeleteTopicsRequest::default().with_topic_names(vec![name]).with_timeout_ms(10_000);
    node.ask(5, Request::DeleteTopics(deletion));
    let (error, ..) = fetch(&mut node, None, 300_000).unwrap();
    assert!(matches!(error, ErrorCode::UnknownTopicId | ErrorCode::UnknownTopicOrPartition), "{error}");
}

#[test]
fn a_waiting_fetch_returns_when_a_record_arrives() {
    let mut node = Node::start("");
    assert_eq!(node.create("orders", &[]).0, ErrorCode::None);
    let partition = fetch_request::FetchPartition::default().with_partition_max_bytes(1 << 20);
    let topic = fetch_request::FetchTopic::default().with_topic_id(node.only_topic()).with_partitions(vec![partition]);
    // It would wait for longer than this test does.
    let body = FetchRequest::default()
        .with_max_wait_ms(300_000)
        .with_min_bytes(1)
        .with_max_bytes(1 << 20)
        .with_topics(vec![topic]);
    let mut consumer = TcpStream::connect(node.connection.peer_addr().unwrap()).unwrap();
    consumer.set_read_timeout(Some(PATIENCE)).unwrap();
    consumer.write_all(&encode_request(17, 7, None, &Request::Fetch(body)).unwrap()).unwrap();
    std::thread::sleep(Duration::from_millis(300));
    node.produce("orders", &record("a").build().unwrap());
    let Response::Fetch(body) = receive(&mut consumer, broker_wire::ApiKey::Fetch, 17) else { panic!() };
    assert_eq!(body.responses[0].partitions[0].records.as_ref(), Some(node.last_batch("orders").bytes()));
}

#[test]
fn a_new_topic_is_returned_with_its_whole_configuration() {
    let mut node = Node::start("");
    let config = create_topics_request::CreatableTopicConfig::default()
        .with_name(text("segment.ms"))
        .with_value(Some(text("5000")));
    let topic = create_topics_request::CreatableTopic::default()
        .with_name(TopicName(text("orders")))
        .with_num_partitions(1)
        .with_replication_factor(1)
        .with_configs(vec![config]);
    let body = CreateTopicsRequest::default().with_topics(vec![topic]).with_validate_only(true);
    let Response::CreateTopics(body) = node.ask(7, Request::CreateTopics(body)) else { panic!() };
    let configs = body.topics[0].configs.iter().flatten();
    let configs: BTreeMap<_, _> =
        configs.map(|one| (one.name.as_str(), (one.value.as_deref().unwrap(), one.config_source))).collect();
    assert_eq!(configs["segment.ms"], ("5000", 1));
    assert_eq!(configs["cleanup.policy"], ("delete", 5));
    assert_eq!(configs.len(), TOPIC_KEYS.len() - 1, "internal.segment.bytes has no default");
}

#[test]
fn each_special_timestamp_needs_a_version_that_has_it() {
    let mut node = Node::start("");
    assert_eq!(node.create("orders", &[]).0, ErrorCode::None);
    node.produce("orders", &record("a").build().unwrap());
    // The first version of each, and the offset that it finds.
    let known = [(-1, 1, Some(1)), (-2, 1, Some(0)), (-3, 7, Some(0)), (-4, 8, Some(0)), (-5, 9, None), (-6, 11, None)];
    for (timestamp, first, offset) in known {
        for version in 1..=11 {
            let asked = ListOffsetsPartition { partition: 0, current_leader_epoch: None, timestamp };
            let request = Request::ListOffsets(ListOffsetsRequest::one(-1, 0, "orders".into(), asked));
            let Response::ListOffsets(body) = node.ask(version, request) else { panic!() };
            let found = &body.topics[0].partitions[0];
            let expected =
                if version < first { (ErrorCode::UnsupportedVersion, None) } else { (ErrorCode::None, offset) };
            assert_eq!(
                (found.error, found.offset.map(|offset| offset.0)),
                expected,
                "{timestamp} in version {version}"
            );
        }
    }
}

#[test]
fn alter_configs_resets_the_keys_that_it_does_not_name() {
    use broker_wire::messages::alter_configs_request::{AlterConfigsResource, AlterableConfig};
    let mut node = Node::start("");
    assert_eq!(node.create("orders", &[("segment.bytes", "2000000")]).0, ErrorCode::None);
    let config = AlterableConfig::default().with_name(text("segment.ms")).with_value(Some(text("5000")));
    let resource = AlterConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text("orders"))
        .with_configs(vec![config]);
    let body = AlterConfigsRequest::default().with_resources(vec![resource]);
    let Response::AlterConfigs(response) = node.ask(2, Request::AlterConfigs(body)) else { panic!() };
    assert_eq!(response.responses[0].error_code, 0);
    let patience = Instant::now() + PATIENCE;
    while !node.describe(TOPIC, "orders")["segment.ms"].starts_with("5000 from 1 ") {
        assert!(Instant::now() < patience);
    }
    assert!(node.describe(TOPIC, "orders")["segment.bytes"].starts_with("1073741824 from 5 "));
}

/// Asks for the metadata of topics. Returns their errors.
fn metadata(node: &mut Node, topics: &[&str]) -> Vec<ErrorCode> {
    let topics = topics
        .iter()
        .map(|name| metadata_request::MetadataRequestTopic::default().with_name(Some(TopicName(text(name)))));
    let body = MetadataRequest::default().with_topics(Some(topics.collect())).with_allow_auto_topic_creation(true);
    let Response::Metadata(body) = node.ask(12, Request::Metadata(body)) else { panic!() };
    body.topics.iter().map(|topic| from_error_code(topic.error_code)).collect()
}

#[test]
fn metadata_does_not_wait_for_the_creation_of_missing_topics() {
    let mut node = Node::start("");
    assert_eq!(node.create("orders", &[]).0, ErrorCode::None);
    let patience = Instant::now() + PATIENCE;
    while metadata(&mut node, &["orders", "late"]) != [ErrorCode::None, ErrorCode::None] {
        assert!(Instant::now() < patience, "the missing topic is created in the background");
    }
    node.runtime.block_on(node.controller.shutdown());
    // If each request waited for the controller, all of them together would take minutes.
    for number in 0..200 {
        let errors = metadata(&mut node, &["orders", &format!("missing-{number}")]);
        assert_eq!(errors, [ErrorCode::None, ErrorCode::UnknownTopicOrPartition]);
        assert!(Instant::now() < patience, "only {number} requests were answered");
    }
}
