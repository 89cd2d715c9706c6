//! The effect of each key, from a line of properties to what a client, a peer or the disk sees. All times are simulated.

use super::cluster::{BROKER_PORT, CONTROLLER, CONTROLLER_PORT, Cluster, ONE, QUORUM, TWO};
use super::requests::{batch, new_member};
use broker_types::{ErrorCode, ProducerEpoch, ProducerId, ProducerStamp};
use broker_wire::messages::convert::text;
use broker_wire::messages::update_features_request::{FeatureUpdateKey, UpdateFeaturesRequest};
use broker_wire::messages::{ApiKey, ConsumerGroupHeartbeatRequest, FetchRequest};
use broker_wire::record_batch::{Compression, HEADER_LEN};
use broker_wire::{Request, Response};
use sim::TapVerdict::{Pass, Reset, Swallow};
use std::time::Duration;

const OFFSETS: &str = "__consumer_offsets";
const TRANSACTIONS: &str = "__transaction_state";
const MINUTE: i64 = 60_000;

/// Asserts that the condition holds in a cluster with the line, and does not hold in the same cluster without it.
macro_rules! shows {
    ($line:expr, $setup:expr, |$cluster:ident| $condition:expr) => {{
        let holds = ["", $line].map(|line| $setup.run(line, |$cluster| Box::pin(async move { $condition })));
        assert_eq!(holds, [false, true], "without and with {}", $line);
    }};
}
pub(super) use shows;

#[test]
fn keys_place_a_node_and_its_files() {
    shows!("broker.rack=east", ONE, |c| c.metadata("t").await.brokers[0].rack.as_deref() == Some("east"));
    shows!("log.dirs=/other", ONE, |c| c.files("/other/t-0", ".log").len() == 1);
    shows!("log.dir=/other", ONE.with("log.dirs="), |c| c.files("/other/t-0", ".log").len() == 1);
    shows!("metadata.log.dir=/other", ONE, |c| c.files("/other/__cluster_metadata-0", ".log").len() == 1);
    assert!(ONE.with("node.id=").run("broker.id={id}", |c| Box::pin(async { c.leader().await == 1 })));
}

#[test]
fn a_key_without_an_effect_is_described_with_its_value() {
    shows!("num.io.threads=5", ONE, |c| c.described(4, "1", "num.io.threads").await.as_deref() == Some("5"));
}

#[test]
fn keys_govern_the_creation_and_deletion_of_topics() {
    shows!("auto.create.topics.enable=false", ONE, |c| c.partitions("new").await.is_empty());
    shows!("num.partitions=3", ONE, |c| c.partitions("new").await.len() == 3);
    shows!("default.replication.factor=2", TWO, |c| c.partitions("new").await[0].replica_nodes.len() == 2);
    shows!("delete.topic.enable=false", ONE.with("auto.create.topics.enable=false"), |c| {
        let errors = [c.delete(2).await, c.delete(3).await];
        c.sleep(1000).await;
        errors == [ErrorCode::InvalidRequest, ErrorCode::TopicDeletionDisabled] && c.partitions("t").await.len() == 1
    });
    shows!("request.timeout.ms=1000", ONE, |c| {
        c.world.pause(c.host(CONTROLLER));
        let start = c.now();
        c.create("new", 1).await == ErrorCode::RequestTimedOut && c.now() - start < 1500
    });
}

#[test]
fn keys_shape_the_internal_topics() {
    shows!("offsets.topic.num.partitions=2", ONE, |c| c.partitions(OFFSETS).await.len() == 2);
    shows!("offsets.topic.replication.factor=2", TWO, |c| c.partitions(OFFSETS).await[0].replica_nodes.len() == 2);
    shows!("offsets.topic.segment.bytes=2000000", ONE, |c| {
        c.topic_config(OFFSETS, "segment.bytes").await == "2000000"
    });
    shows!("transaction.state.log.num.partitions=2", ONE, |c| c.partitions(TRANSACTIONS).await.len() == 2);
    shows!("transaction.state.log.replication.factor=2", TWO, |c| {
        c.partitions(TRANSACTIONS).await[0].replica_nodes.len() == 2
    });
    shows!("transaction.state.log.min.isr=1", ONE, |c| {
        c.topic_config(TRANSACTIONS, "min.insync.replicas").await == "1"
    });
    shows!("transaction.state.log.segment.bytes=2000000", ONE, |c| {
        c.topic_config(TRANSACTIONS, "segment.bytes").await == "2000000"
    });
}

async fn compresses(c: &Cluster, codec: Compression, level: Option<i32>) -> bool {
    let sent = batch(c.now(), 3000).build().unwrap();
    c.produce(-1, &sent).await;
    let expected = sent.recompressed(codec, level, usize::MAX).unwrap();
    c.files("/data/t-0", ".log")[0][HEADER_LEN..] == expected.bytes()[HEADER_LEN..]
}

#[test]
fn keys_govern_produced_and_fetched_batches() {
    shows!("message.max.bytes=500", ONE, |c| c.write(0, 200).await == ErrorCode::MessageTooLarge);
    shows!("log.message.timestamp.after.max.ms=1000", ONE, |c| c.write(MINUTE, 1).await == ErrorCode::InvalidTimestamp);
    shows!("log.message.timestamp.before.max.ms=1000", ONE, |c| {
        c.write(-MINUTE, 1).await == ErrorCode::InvalidTimestamp
    });
    shows!("log.message.timestamp.type=LogAppendTime", ONE, |c| {
        c.produce(1, &batch(0, 1).build().unwrap()).await.log_append_time_ms > 0
    });
    shows!("compression.type=snappy", ONE, |c| compresses(c, Compression::Snappy, None).await);
    shows!("compression.gzip.level=1", ONE.with("compression.type=gzip"), |c| {
        compresses(c, Compression::Gzip, Some(1)).await
    });
    shows!("compression.lz4.level=12", ONE.with("compression.type=lz4"), |c| {
        compresses(c, Compression::Lz4, Some(12)).await
    });
    shows!("compression.zstd.level=19", ONE.with("compression.type=zstd"), |c| {
        compresses(c, Compression::Zstd, Some(19)).await
    });
    shows!("fetch.max.bytes=1024", ONE, |c| {
        write_three(c, 0, 100).await;
        (1..=1024).contains(&c.fetched_bytes().await)
    });
    shows!("producer.id.expiration.ms=1000", ONE, |c| {
        let stamp = ProducerStamp { id: ProducerId(7), epoch: ProducerEpoch(0), base_sequence: Some(0) };
        let repeated = batch(c.now(), 1).producer(stamp).build().unwrap();
        c.produce(1, &repeated).await;
        c.sleep(3000).await;
        c.produce(1, &repeated).await.base_offset == 1
    });
}

/// Writes three batches whose timestamps are `apart_ms` apart, and waits a moment.
async fn write_three(c: &Cluster, apart_ms: i64, words: usize) {
    for step in -2..=0 {
        assert_eq!(c.write(step * apart_ms, words).await, ErrorCode::None);
    }
    c.sleep(300).await;
}

async fn rolls(c: &Cluster, apart_ms: i64, words: usize) -> bool {
    write_three(c, apart_ms, words).await;
    c.files("/data/t-0", ".log").len() > 1
}

async fn syncs(c: &Cluster) -> bool {
    write_three(c, 0, 1).await;
    c.world.synced_from(c.host(1), "/data/t-0/00000000000000000000.log", 0) == c.files("/data/t-0", ".log")[0]
}

async fn checkpoints(c: &Cluster, file: &str) -> bool {
    write_three(c, 0, 1).await;
    c.files("/data", file).iter().any(|text| String::from_utf8_lossy(text).contains("t 0 3"))
}

#[test]
fn keys_govern_the_files_of_a_log() {
    shows!("log.segment.bytes=1048576", ONE, |c| rolls(c, 0, 70_000).await);
    shows!("log.roll.ms=1000", ONE, |c| rolls(c, MINUTE, 1).await);
    shows!("log.roll.hours=1", ONE, |c| rolls(c, 40 * MINUTE, 1).await);
    shows!("log.index.size.max.bytes=4", ONE, |c| rolls(c, 0, 1000).await);
    shows!("log.index.interval.bytes=0", ONE, |c| {
        write_three(c, 0, 1).await;
        c.files("/data/t-0", ".index").iter().any(|index| !index.is_empty())
    });
    shows!("log.flush.interval.messages=1", ONE, |c| syncs(c).await);
    shows!("log.flush.interval.ms=50", ONE, |c| syncs(c).await);
    shows!("log.flush.scheduler.interval.ms=50", ONE, |c| syncs(c).await);
    shows!("log.flush.offset.checkpoint.interval.ms=100", ONE.with("log.flush.interval.messages=1"), |c| {
        checkpoints(c, "recovery-point-offset-checkpoint").await
    });
    shows!("replica.high.watermark.checkpoint.interval.ms=100", ONE, |c| {
        checkpoints(c, "replication-offset-checkpoint").await
    });
}

/// A fetch of a replica that has a record to copy.
async fn next_fetch(c: &Cluster, port: u16) -> FetchRequest {
    let (seen, _) = futures_util::future::join(c.watch(port, ApiKey::Fetch, Pass, 1500), c.write(0, 1)).await;
    let mut fetches = seen.into_iter().filter_map(|seen| match seen.request {
        Request::Fetch(body) => Some(body),
        _ => None,
    });
    fetches.find(|fetch| !fetch.topics.is_empty()).expect("a fetch")
}

#[test]
fn keys_govern_replication() {
    shows!("replica.fetch.wait.max.ms=123", TWO, |c| next_fetch(c, BROKER_PORT).await.max_wait_ms == 123);
    shows!("replica.fetch.min.bytes=12", TWO, |c| next_fetch(c, BROKER_PORT).await.min_bytes == 12);
    shows!("replica.fetch.response.max.bytes=1234", TWO, |c| next_fetch(c, BROKER_PORT).await.max_bytes == 1234);
    shows!("replica.fetch.max.bytes=1234", TWO, |c| {
        next_fetch(c, BROKER_PORT).await.topics[0].partitions[0].partition_max_bytes == 1234
    });
    shows!("max.incremental.fetch.session.cache.slots=0", TWO, |c| next_fetch(c, BROKER_PORT).await.session_id == 0);
    shows!("replica.fetch.backoff.ms=5000", TWO, |c| c.watch(BROKER_PORT, ApiKey::Fetch, Reset, 4000).await.len() < 3);
    shows!("replica.socket.timeout.ms=1000", TWO, |c| {
        c.watch(BROKER_PORT, ApiKey::Fetch, Swallow, 4000).await.len() > 1
    });
    shows!("replica.lag.time.max.ms=2000", TWO, |c| {
        c.world.pause(c.host(2));
        c.write(0, 1).await == ErrorCode::None
    });
    shows!("min.insync.replicas=2", TWO, |c| {
        c.lose(2).await;
        c.write(0, 1).await == ErrorCode::NotEnoughReplicas
    });
}

/// The leader some time after the preferred one has returned.
async fn leader_after_restart(c: &Cluster) -> i32 {
    c.lose(1).await;
    c.world.start(c.host(1));
    c.sleep(10_000).await;
    c.leader().await
}

#[test]
fn keys_govern_leadership() {
    shows!("leader.imbalance.check.interval.seconds=3", TWO, |c| leader_after_restart(c).await == 1);
    shows!("auto.leader.rebalance.enable=false", TWO.with("leader.imbalance.check.interval.seconds=3"), |c| {
        leader_after_restart(c).await == 2
    });
    shows!("unclean.leader.election.enable=true", TWO, |c| {
        c.lose(2).await;
        c.world.start(c.host(2));
        c.lose(1).await;
        c.leader().await == 2
    });
    shows!("broker.heartbeat.interval.ms=200", ONE, |c| {
        c.watch(CONTROLLER_PORT, ApiKey::BrokerHeartbeat, Pass, 2000).await.len() >= 8
    });
    shows!("broker.session.timeout.ms=20000", TWO, |c| {
        c.lose(1).await;
        c.leader().await == 1
    });
    shows!("controlled.shutdown.enable=false", TWO, |c| {
        c.shut_down(1);
        c.sleep(5000).await;
        c.leader().await == 1
    });
}

#[test]
fn keys_govern_the_quorum() {
    shows!("controller.quorum.election.timeout.ms=10000", QUORUM, |c| {
        c.watch(CONTROLLER_PORT, ApiKey::BeginQuorumEpoch, Pass, 5000).await.is_empty()
    });
    shows!("controller.quorum.fetch.timeout.ms=10000", QUORUM, |c| {
        c.sleep(5000).await;
        c.world.pause(c.host(c.controller(CONTROLLER).await));
        c.watch(CONTROLLER_PORT, ApiKey::Vote, Pass, 5000).await.is_empty()
    });
    // The second successor of a leader waits for a part of this time.
    shows!("controller.quorum.election.backoff.max.ms=10", QUORUM, |c| {
        c.sleep(5000).await;
        c.shut_down(c.controller(CONTROLLER).await);
        let votes = c.watch(CONTROLLER_PORT, ApiKey::Vote, Swallow, 200).await;
        votes.iter().any(|vote| vote.from != votes[0].from)
    });
    shows!("controller.quorum.request.timeout.ms=700", ONE, |c| {
        c.watch(CONTROLLER_PORT, ApiKey::Fetch, Swallow, 1900).await.len() > 1
    });
    shows!("controller.quorum.retry.backoff.ms=500", ONE, |c| {
        c.watch(CONTROLLER_PORT, ApiKey::Fetch, Reset, 1200).await.len() < 4
    });
    shows!("controller.quorum.fetch.max.bytes=1234", ONE, |c| next_fetch(c, CONTROLLER_PORT).await.max_bytes == 1234);
    shows!("metadata.max.idle.interval.ms=0", ONE, |c| {
        let before = c.files("/data/__cluster_metadata-0", ".log");
        c.sleep(2000).await;
        c.files("/data/__cluster_metadata-0", ".log") == before
    });
}

#[test]
fn keys_govern_classic_groups() {
    shows!("group.min.session.timeout.ms=20000", ONE, |c| c.join(10_000).await == ErrorCode::InvalidSessionTimeout);
    shows!("group.max.session.timeout.ms=9000", ONE, |c| c.join(10_000).await == ErrorCode::InvalidSessionTimeout);
    shows!("group.max.size=1", ONE, |c| {
        c.join(10_000).await.is_none() && c.join(10_000).await == ErrorCode::GroupMaxSizeReached
    });
    shows!("group.initial.rebalance.delay.ms=0", ONE, |c| {
        c.partitions(OFFSETS).await;
        let start = c.now();
        c.join(10_000).await.is_none() && c.now() - start < 1000
    });
}

async fn offsets_expire(c: &Cluster) -> bool {
    assert!(c.commit(1).await.is_none() && c.has_group().await);
    c.sleep(63_000).await;
    !c.has_group().await
}

#[test]
fn keys_govern_committed_offsets() {
    shows!("offset.metadata.max.bytes=3", ONE, |c| c.commit(1).await == ErrorCode::OffsetMetadataTooLarge);
    shows!("offsets.retention.minutes=1", ONE.with("offsets.retention.check.interval.ms=1000"), |c| {
        offsets_expire(c).await
    });
    shows!("offsets.retention.check.interval.ms=1000", ONE.with("offsets.retention.minutes=1"), |c| {
        offsets_expire(c).await
    });
    shows!("offsets.commit.timeout.ms=500", TWO.with("offsets.topic.replication.factor=2"), |c| {
        let coordinator = c.partitions(OFFSETS).await[0].leader_id.0;
        c.world.crash(c.host(3 - coordinator));
        let start = c.now();
        !c.commit(coordinator).await.is_none() && (500..1000).contains(&(c.now() - start))
    });
}

#[test]
fn keys_govern_consumer_groups() {
    shows!("group.coordinator.rebalance.protocols=classic,streams", ONE, |c| {
        c.heartbeat(new_member("a")).await.error == ErrorCode::UnsupportedVersion
    });
    shows!("group.consumer.heartbeat.interval.ms=7000", ONE, |c| {
        c.heartbeat(new_member("a")).await.heartbeat_interval == Duration::from_secs(7)
    });
    shows!("group.consumer.session.timeout.ms=6000", ONE.with("group.consumer.min.session.timeout.ms=6000"), |c| {
        let member_epoch = c.heartbeat(new_member("a")).await.member_epoch;
        c.sleep(7000).await;
        let late = ConsumerGroupHeartbeatRequest { member_epoch, ..new_member("a") };
        c.heartbeat(late).await.error == ErrorCode::UnknownMemberId
    });
    shows!("group.consumer.max.size=1", ONE, |c| {
        c.heartbeat(new_member("a")).await;
        c.heartbeat(new_member("b")).await.error == ErrorCode::GroupMaxSizeReached
    });
    shows!("group.consumer.assignment.interval.ms=0", ONE, |c| {
        c.heartbeat(new_member("a")).await.member_epoch < c.heartbeat(new_member("b")).await.member_epoch
    });
    shows!("group.consumer.assignors=uniform", ONE, |c| {
        let range = ConsumerGroupHeartbeatRequest { server_assignor: Some("range".into()), ..new_member("a") };
        c.heartbeat(range).await.error == ErrorCode::UnsupportedAssignor
    });
    shows!("group.consumer.migration.policy=disabled", ONE, |c| {
        c.join(10_000).await.is_none() && c.heartbeat(new_member("a")).await.error == ErrorCode::GroupIdNotFound
    });
    // Each match is written to the log, even if its result is the same.
    shows!("group.consumer.regex.refresh.interval.ms=10000", ONE, |c| {
        let mut member = ConsumerGroupHeartbeatRequest { subscribed_regex: Some("t.*".into()), ..new_member("a") };
        let mut logs = Vec::new();
        for pause in [0, 2000, 2000, 11_000] {
            c.sleep(pause).await;
            member.member_epoch = c.heartbeat(member.clone()).await.member_epoch;
            c.sleep(500).await;
            logs.push(c.files("/data/__consumer_offsets-0", ".log"));
        }
        logs[2] != logs[3]
    });
}

#[test]
fn keys_limit_the_settings_of_one_group() {
    const SESSION: &str = "consumer.session.timeout.ms";
    const HEARTBEAT: &str = "consumer.heartbeat.interval.ms";
    const ASSIGNMENT: &str = "consumer.assignment.interval.ms";
    shows!("group.consumer.min.session.timeout.ms=30000", ONE, |c| c.group_accepts(SESSION, "30000").await);
    shows!("group.consumer.max.session.timeout.ms=90000", ONE, |c| c.group_accepts(SESSION, "90000").await);
    shows!("group.consumer.min.heartbeat.interval.ms=100", ONE, |c| c.group_accepts(HEARTBEAT, "100").await);
    shows!("group.consumer.max.heartbeat.interval.ms=20000", ONE, |c| c.group_accepts(HEARTBEAT, "20000").await);
    shows!("group.consumer.min.assignment.interval.ms=100", ONE, |c| !c.group_accepts(ASSIGNMENT, "99").await);
    shows!("group.consumer.max.assignment.interval.ms=20000", ONE, |c| c.group_accepts(ASSIGNMENT, "20000").await);
}

async fn id_expires(c: &Cluster) -> bool {
    let producer = c.init_producer(1000).await;
    c.sleep(3000).await;
    c.add_offsets(&producer).await == ErrorCode::InvalidProducerIdMapping
}

#[test]
fn keys_govern_transactions() {
    shows!("transaction.max.timeout.ms=999", ONE, |c| {
        c.init_producer(1000).await.error_code == ErrorCode::InvalidTransactionTimeout.code()
    });
    shows!("transaction.abort.timed.out.transaction.cleanup.interval.ms=100", ONE, |c| {
        let producer = c.init_producer(500).await;
        assert_eq!(c.add_offsets(&producer).await, ErrorCode::None);
        c.sleep(1000).await;
        c.add_offsets(&producer).await == ErrorCode::ProducerFenced
    });
    let (short, often) =
        ("transactional.id.expiration.ms=1000", "transaction.remove.expired.transaction.cleanup.interval.ms=500");
    shows!(short, ONE.with(often), |c| id_expires(c).await);
    shows!(often, ONE.with(short), |c| id_expires(c).await);
}

#[test]
fn three_controllers_can_turn_eligible_leaders_on() {
    async fn set_level(c: &Cluster, level: i16) -> bool {
        let update = FeatureUpdateKey::default()
            .with_feature(text("eligible.leader.replicas.version"))
            .with_max_version_level(level)
            .with_allow_downgrade(level == 0);
        let request = Request::UpdateFeatures(UpdateFeaturesRequest::default().with_feature_updates(vec![update]));
        let response = c.ask_at(c.controller(CONTROLLER).await, CONTROLLER_PORT, 0, request).await;
        matches!(response, Response::UpdateFeatures(body) if body.error_code == 0)
    }
    assert!(QUORUM.run("", |c| Box::pin(async {
        c.sleep(5000).await;
        set_level(c, 0).await && set_level(c, 1).await
    })));
}

#[test]
fn a_forwarded_request_keeps_its_timeout_behind_one_that_waits_longer() {
    use broker_wire::messages::{CreateTopicsRequest, DeleteTopicsRequest};
    assert!(ONE.run("", |c| Box::pin(async {
        c.world.crash(c.host(CONTROLLER));
        let slow = c.ask(7, Request::CreateTopics(CreateTopicsRequest::default().with_timeout_ms(20_000)));
        let quick = async {
            c.sleep(100).await;
            let began = c.now();
            c.ask(5, Request::DeleteTopics(DeleteTopicsRequest::default().with_timeout_ms(1000))).await;
            c.now() - began
        };
        (1000..1100).contains(&futures_util::future::join(slow, quick).await.1)
    })));
}
