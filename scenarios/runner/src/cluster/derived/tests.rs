//! Scripted nodes write files and send messages that no correct broker would. Each violation is tested next to its correct twin.

use super::{Deriver, Note};
use crate::cluster::grants::Grants;
use crate::cluster::{Cluster, NodeSoftware, OwnBroker, Shared};
use crate::history::moment;
use crate::observers::files::replica_files::batch_end;
use crate::observers::frames::Streams;
use broker_types::{
    BrokerEpoch, ErrorCode, LeaderEpoch, NodeId, Offset, PartitionEpoch, TopicIdPartition, TopicName, Uuid,
};
use broker_wire::messages::convert::to_uuid;
use broker_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use broker_wire::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use broker_wire::messages::share::{AcquiredRecords, OfTopic, ShareFetchRequest, ShareFetchResponse, SharedPartition};
use broker_wire::messages::{BrokerId, FetchRequest, ProduceRequest, ProduceResponse, encode_request, encode_response};
use broker_wire::record_batch::{Compression, RecordBatch, RecordBatchBuilder};
use broker_wire::records::metadata::{
    LeaderRecoveryState, MetadataRecord, PartitionChangeRecord, PartitionRecord, RegisterBrokerRecord,
    RemoveTopicRecord, TopicRecord,
};
use broker_wire::{Request, Response};
use bytes::{Bytes, BytesMut};
use checker::{Call, Context, EndState, Received, ShareCall, SharedPart, WhiteBox};
use sim::{ConnectionId, HostId, Sent};
use std::sync::Arc;
use std::time::Duration;

const ORDERS: TopicIdPartition = TopicIdPartition { topic: Uuid(7), partition: 0 };
const FOLDER: &str = "/data/orders-0";
const CONTROLLER: NodeId = NodeId(101);
const NOTHING: [&str; 0] = [];

fn batch(offset: i64, values: &[&[u8]]) -> RecordBatch {
    let mut builder = RecordBatchBuilder::new(Compression::None).at(Offset(offset), LeaderEpoch(0));
    for value in values {
        builder.push(0, None, Some(value), &[]).unwrap();
    }
    builder.build().unwrap()
}

/// The batch that the leader has written at this offset.
fn written(offset: i64) -> RecordBatch {
    batch(offset, &[b"written"])
}

/// Another batch for the same offset, such as a cleaner writes.
fn rewritten(offset: i64) -> RecordBatch {
    batch(offset, &[b""])
}

fn joined(batches: &[RecordBatch]) -> Bytes {
    batches.iter().flat_map(|batch| batch.bytes().iter().copied()).collect()
}

fn nodes(ids: &[i32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

/// Two brokers and a controller that do only what the test tells them to do.
struct Script {
    deriver: Deriver,
    grants: Grants,
    client: HostId,
    metadata: Vec<RecordBatch>,
}

impl Script {
    /// Broker 1 leads `orders-0` in epoch 0, and broker 2 is in its ISR.
    fn begin(&mut self) {
        for broker in nodes(&[1, 2]) {
            self.commit(&MetadataRecord::RegisterBroker(RegisterBrokerRecord {
                broker,
                incarnation: Uuid(1),
                broker_epoch: BrokerEpoch(broker.0.into()),
                endpoints: Vec::new(),
                features: Vec::new(),
                rack: None,
                fenced: false,
                in_controlled_shutdown: false,
                log_dirs: Vec::new(),
                cordoned_log_dirs: None,
            }));
        }
        self.commit(&MetadataRecord::Topic(TopicRecord { name: "orders".into(), id: ORDERS.topic }));
        self.commit(&MetadataRecord::Partition(PartitionRecord {
            partition: 0,
            topic: ORDERS.topic,
            replicas: nodes(&[1, 2]),
            isr: nodes(&[1, 2]),
            removing: Vec::new(),
            adding: Vec::new(),
            leader: Some(NodeId(1)),
            recovery: LeaderRecoveryState::Recovered,
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            directories: vec![Uuid::ZERO; 2],
            elr: Vec::new(),
            last_known_elr: Vec::new(),
        }));

        for broker in [1, 2] {
            self.copy_metadata(broker);
            self.segment(broker, "log", 0, &[]);
        }
        self.write(1, &format!("{FOLDER}/leader-epoch-checkpoint"), Some("0\n1\n0 0\n".into()));
        self.fetch(0);
    }

    fn commit(&mut self, record: &MetadataRecord) {
        let mut value = BytesMut::new();
        record.encode(&mut value);
        let batch = batch(self.deriver.replayed.0, &[&value]);
        self.deriver.replay_batch(CONTROLLER, &batch).unwrap();
        self.metadata.push(batch);
    }

    fn elect(&mut self, leader: i32, isr: &[i32]) {
        self.commit(&MetadataRecord::PartitionChange(PartitionChangeRecord {
            leader: Some(Some(NodeId(leader))),
            isr: Some(nodes(isr)),
            ..PartitionChangeRecord::new(ORDERS.topic, 0)
        }));
    }

    fn delete_topic(&mut self) {
        self.commit(&MetadataRecord::RemoveTopic(RemoveTopicRecord { topic: ORDERS.topic }));
    }

    fn copy_metadata(&mut self, broker: i32) {
        let path = format!("/data/{}-0/{:020}.log", TopicName::METADATA, 0);
        self.write(broker, &path, Some(joined(&self.metadata)));
    }

    fn restart(&mut self, broker: i32) {
        let world = self.deriver.world.clone();
        let host = self.host(broker);
        world.crash(host);
        self.deriver.shared.judge(|judge| judge.node_down(NodeId(broker), moment(world.now())));
        world.start(host);
    }

    fn host(&self, node: i32) -> HostId {
        self.deriver.hosts[&NodeId(node)]
    }

    fn write(&mut self, node: i32, path: &str, content: Option<Bytes>) {
        self.deriver.world.edit_file(self.host(node), path, content);
        self.deriver.read_note(Note::Path(NodeId(node), path.to_owned()), &self.grants);
    }

    fn segment(&mut self, broker: i32, suffix: &str, base: i64, batches: &[RecordBatch]) {
        self.write(broker, &format!("{FOLDER}/{base:020}.{suffix}"), Some(joined(batches)));
    }

    /// Sends a request to broker 1, and its response if there is one.
    fn exchange(&mut self, client: HostId, version: i16, request: &Request, response: Option<&Response>) {
        let (server, at) = (self.host(1), self.deriver.world.now());
        let request = (client, server, encode_request(version, 1, None, request).unwrap());
        let response = response.map(|response| (server, client, encode_response(version, 1, response).unwrap()));

        let mut streams = Streams::new(|_| true);
        for (from, to, frame) in [request].into_iter().chain(response) {
            let (connection, by_initiator) = (ConnectionId(1), from == client);
            let sent = Sent { at, connection, from, to, port: 9092, by_initiator, offset: 0, bytes: &[frame] };
            streams.add(&sent, &mut |message| self.deriver.read_note(Note::Message(message), &self.grants));
        }
    }

    /// Broker 2 confirms the records below `end`.
    fn fetch(&mut self, end: i64) {
        let partition = FetchPartition::default().with_current_leader_epoch(0).with_fetch_offset(end);
        let topic = FetchTopic::default().with_topic_id(to_uuid(ORDERS.topic)).with_partitions(vec![partition]);
        let request = FetchRequest::default().with_replica_id(BrokerId(2)).with_topics(vec![topic]);
        self.exchange(self.host(2), 13, &Request::Fetch(request), None);
    }

    /// Broker 1 answers a write with success.
    fn acknowledge(&mut self, offset: i64, acks: i16) {
        let partition = PartitionProduceResponse::default().with_base_offset(offset);
        let topic = TopicProduceResponse::default()
            .with_topic_id(to_uuid(ORDERS.topic))
            .with_partition_responses(vec![partition]);
        let response = Response::Produce(ProduceResponse::default().with_responses(vec![topic]));
        self.exchange(self.client, 13, &Request::Produce(ProduceRequest::default().with_acks(acks)), Some(&response));
    }

    /// Broker 1 lets a share consumer acquire the offsets below `end`, and returns these batches.
    fn share(&mut self, end: i64, batches: &[RecordBatch]) {
        let acquired = vec![AcquiredRecords { first: Offset::ZERO, last: Offset(end - 1), count: 1 }];
        let partition = SharedPartition { records: joined(batches), acquired, ..SharedPartition::default() };
        let topics = vec![OfTopic { topic: ORDERS.topic, partitions: vec![partition] }];
        let response = Response::ShareFetch(ShareFetchResponse { topics, ..ShareFetchResponse::default() });
        self.exchange(self.client, 1, &Request::ShareFetch(ShareFetchRequest::default()), Some(&response));

        let part = SharedPart {
            acquired: vec![(Offset::ZERO..Offset(end), 1)],
            batches: batches.iter().map(|batch| batch_end(batch.summary())).collect(),
            ..SharedPart::default()
        };
        let answer = ShareCall {
            group: "workers".into(),
            member: "worker".into(),
            session_epoch: 0,
            max_wait: Some(Duration::ZERO),
            error: Some(ErrorCode::None),
            partitions: [(ORDERS, part)].into(),
        };
        let now = moment(self.deriver.world.now());
        let call = Call { broker: NodeId(1), sent: now, ended: now };
        self.deriver.shared.judge(|judge| judge.received(call, &Received::Share(answer)));
    }
}

/// Returns the violated checks among those that judge the messages of a script.
fn violated(steps: impl FnOnce(&mut Script) + Send + 'static) -> Vec<String> {
    violated_among(&["ack-rule", "high-watermark", "right-to-send", "share-records"], steps)
}

fn violated_among(checks: &[&str], steps: impl FnOnce(&mut Script) + Send + 'static) -> Vec<String> {
    let outcome = sim::run(1, sim::Config::default(), |world| async move {
        let text = "name = 'script'\n[cluster]\nbrokers = 2\ncontrollers = 1\n";
        let (scenario, software) = (scenarios_file::parse("script", text).unwrap(), Arc::new(OwnBroker::new(true)));
        let judge =
            WhiteBox::new(Context { rules_off: software.behavior().rules_off(&scenario), ..Context::default() });
        let cluster = Cluster::build(world.clone(), &scenario, Shared::with_software(judge, software));
        for host in cluster.hosts.values() {
            world.set_boot(*host, Arc::new(|_, _| Box::pin(std::future::pending())));
        }
        cluster.start_all();
        let client = world.add_node("client", Arc::new(|_, _| Box::pin(std::future::pending())));
        // The judge's clock starts with the traffic.
        world.sleep(Duration::from_secs(11)).await;

        let (deriver, grants) = (Deriver::new(&cluster, 1), Grants::of(&cluster));
        let mut script = Script { deriver, grants, client, metadata: Vec::new() };
        script.begin();
        steps(&mut script);
        assert_eq!(cluster.shared.unreadable(), None);
        cluster.shared.take_judge().unwrap().finish(&EndState::default())
    });

    let results = match outcome.end {
        sim::RunEnd::Finished(results) => results,
        other => panic!("the script did not finish: {other:?}"),
    };
    let failed = results.iter().filter(|result| result.violations_in_all > 0).map(|result| result.id.to_string());
    failed.filter(|id| checks.contains(&id.as_str())).collect()
}

/// Offsets 0 to 3 are in two sealed segments. The cleaner's file replaces the first: it lacks offset 0, and changes offset 1.
fn shared_during_cleaning(end: i64, batches: Vec<RecordBatch>) -> Vec<String> {
    violated(move |script| {
        for broker in [1, 2] {
            script.segment(broker, "log", 0, &[written(0), written(1)]);
            script.segment(broker, "log", 2, &[written(2), written(3)]);
            script.segment(broker, "log", 4, &[]);
        }
        script.segment(1, "log.cleaned", 0, &[rewritten(1)]);
        script.share(end, &batches);
    })
}

#[test]
fn a_share_fetch_may_return_the_old_segment_or_the_cleaned_file() {
    assert_eq!(shared_during_cleaning(4, vec![written(0), written(1), written(2), written(3)]), NOTHING);
    assert_eq!(shared_during_cleaning(4, vec![rewritten(1), written(2), written(3)]), NOTHING);
}

#[test]
fn a_cleaned_file_excuses_no_batch_beyond_its_range() {
    let changed = shared_during_cleaning(4, vec![rewritten(1), rewritten(2), written(3)]);
    let missing = shared_during_cleaning(4, vec![rewritten(1), written(3)]);
    assert_eq!([changed, missing], [["share-records"]; 2]);
}

#[test]
fn a_cleaned_file_excuses_only_its_own_content() {
    let changed = shared_during_cleaning(2, vec![batch(1, &[b"in neither file"])]);
    let missing = shared_during_cleaning(3, vec![written(2)]);
    assert_eq!([changed, missing], [["share-records"]; 2]);
}

/// After the deletion, the leader writes offsets 0 and 1, and its follower copies offset 0.
fn after_deletion(steps: fn(&mut Script)) -> Vec<String> {
    violated(move |script| {
        script.delete_topic();
        script.segment(1, "log", 0, &[written(0), written(1)]);
        script.segment(2, "log", 0, &[written(0)]);
        steps(script);
    })
}

#[test]
fn brokers_may_use_a_deleted_topic_until_they_hear_of_the_deletion() {
    let found = after_deletion(|script| {
        script.fetch(1);
        script.acknowledge(1, 1);
        // A response can wait for its connection while the folders are removed.
        script.write(1, FOLDER, None);
        script.write(2, FOLDER, None);
        script.acknowledge(0, -1);
    });
    assert_eq!(found, NOTHING);
}

#[test]
fn an_acknowledgement_for_a_deleted_topic_needs_the_record_on_the_whole_isr() {
    assert_eq!(after_deletion(|script| script.acknowledge(1, -1)), ["right-to-send"]);
}

#[test]
fn an_acknowledgement_for_a_deleted_topic_needs_the_record_on_the_leader() {
    let found = after_deletion(|script| {
        script.write(1, FOLDER, None);
        script.acknowledge(2, 1);
    });
    assert_eq!(found, ["right-to-send"]);
}

#[test]
fn a_follower_of_a_deleted_topic_may_confirm_only_what_it_has_copied() {
    assert_eq!(after_deletion(|script| script.fetch(2)), ["right-to-send"]);
}

#[test]
fn the_files_of_a_new_topic_with_the_same_name_confirm_nothing_for_the_deleted_topic() {
    let found = after_deletion(|script| {
        script.write(2, FOLDER, None);
        let content = format!("version: 0\ntopic_id: {}\n", Uuid(8));
        script.write(2, &format!("{FOLDER}/partition.metadata"), Some(content.into()));
        script.segment(2, "log", 0, &[written(0), written(1)]);
        script.fetch(2);
    });
    assert_eq!(found, ["right-to-send"]);
}

/// Broker 1 acknowledges a record of epoch 0 that its follower lacks, after the `elections`.
fn acknowledged_alone(elections: fn(&mut Script)) -> Vec<String> {
    violated(move |script| {
        script.segment(1, "log", 0, &[written(0)]);
        script.elect(2, &[1, 2]);
        elections(script);
        script.acknowledge(0, -1);
    })
}

#[test]
fn a_leader_that_was_elected_again_may_commit_with_its_new_isr() {
    let found = acknowledged_alone(|script| {
        script.elect(1, &[1]);
        script.copy_metadata(1);
    });
    assert_eq!(found, NOTHING);

    let found = acknowledged_alone(|script| {
        script.elect(1, &[1, 2]);
        script.elect(2, &[1, 2]);
        script.elect(1, &[1]);
        script.copy_metadata(1);
    });
    assert_eq!(found, NOTHING, "it skips an epoch of its own");
}

#[test]
fn an_election_that_a_deposed_leader_has_not_fetched_does_not_excuse_its_commit() {
    let found = acknowledged_alone(|script| {
        script.copy_metadata(1);
        script.elect(1, &[1]);
    });
    assert_eq!(found, ["high-watermark"]);
}

#[test]
fn a_leader_that_was_elected_again_needs_the_isr_of_that_epoch_even_if_it_has_a_successor() {
    let found = acknowledged_alone(|script| {
        script.elect(1, &[1, 2]);
        script.elect(2, &[2]);
        script.copy_metadata(1);
    });
    assert_eq!(found, ["high-watermark"]);
}

/// The leader commits the offsets below `committed`, and crashes before it installs a cleaned segment for offsets 0 and
/// 1. Its next process does that, and has no high watermark yet.
fn cleaned_by_recovery(committed: i64) -> Vec<String> {
    violated_among(&["cleaned-range"], move |script| {
        for broker in [1, 2] {
            script.segment(broker, "log", 0, &[written(0), written(1)]);
            script.segment(broker, "log", 2, &[]);
        }
        script.acknowledge(committed - 1, -1);
        script.segment(1, "log.cleaned", 0, &[written(1)]);

        script.restart(1);
        script.segment(1, "log", 0, &[written(1)]);
        script.deriver.used(NodeId(1), ORDERS).unwrap();
    })
}

#[test]
fn a_compaction_that_recovery_completes_is_checked_against_the_high_watermark_before_the_crash() {
    assert_eq!(cleaned_by_recovery(2), NOTHING);
    assert_eq!(cleaned_by_recovery(1), ["cleaned-range"]);
}

/// The follower leaves a copy with offset 0 in its first directory, has offsets 0 and 1 in its second one, and confirms
/// the offsets below `end`.
fn confirmed_from_second_copy(end: i64) -> Vec<String> {
    violated(move |script| {
        script.deriver.log_dirs = 2;
        script.segment(1, "log", 0, &[written(0), written(1), written(2)]);
        script.segment(2, "log", 0, &[written(0)]);
        script.write(2, &format!("/data2/orders-0/{:020}.log", 0), Some(joined(&[written(0), written(1)])));
        script.fetch(end);
    })
}

#[test]
fn of_two_copies_of_a_log_the_one_that_its_broker_writes_counts() {
    assert_eq!(confirmed_from_second_copy(2), NOTHING);
    assert_eq!(confirmed_from_second_copy(3), ["right-to-send"]);
}

#[test]
fn the_log_of_a_deleted_topic_in_another_directory_confirms_nothing() {
    let confirmed = |end| {
        violated(move |script| {
            script.deriver.log_dirs = 2;
            script.segment(1, "log", 0, &[written(0), written(1)]);
            script.segment(2, "log", 0, &[written(0)]);
            let content = format!("version: 0\ntopic_id: {}\n", Uuid(6));
            script.write(2, "/data2/orders-0/partition.metadata", Some(content.into()));
            script.write(2, &format!("/data2/orders-0/{:020}.log", 0), Some(joined(&[written(0), written(1)])));
            script.fetch(end);
        })
    };
    assert_eq!(confirmed(1), NOTHING);
    assert_eq!(confirmed(2), ["right-to-send"]);
}

/// Broker 2 stores a snapshot of the metadata without the records that `is_left_out`. Then it deletes the first segment
/// of its metadata log, which ends `beyond` offsets after the snapshot.
fn after_snapshot(is_left_out: fn(&MetadataRecord) -> bool, beyond: usize) -> Vec<String> {
    violated_among(&["quorum-snapshot"], move |script| {
        let folder = format!("/data/{}-0", TopicName::METADATA);
        let mut records = script.deriver.image.to_records();
        records.retain(|record| !is_left_out(record));
        let encoded = records.iter().zip(0..).map(|(record, offset)| {
            let mut value = BytesMut::new();
            record.encode(&mut value);
            batch(offset, &[&value])
        });
        let path = format!("{folder}/{:020}-0000000000.checkpoint", script.metadata.len());
        script.write(2, &path, Some(joined(&Vec::from_iter(encoded))));

        (0..beyond).for_each(|_| script.commit(&MetadataRecord::NoOp));
        script.copy_metadata(2);
        script.deriver.used(NodeId(2), TopicIdPartition::METADATA).unwrap();
        script.write(2, &format!("{folder}/{:020}.log", script.metadata.len()), Some(Bytes::new()));
        script.write(2, &format!("{folder}/{:020}.log", 0), None);
    })
}

#[test]
fn a_snapshot_must_equal_the_replay_and_cover_the_deleted_metadata() {
    assert_eq!(after_snapshot(|_| false, 0), NOTHING);
    assert_eq!(after_snapshot(|record| matches!(record, MetadataRecord::Partition(_)), 0), ["quorum-snapshot"]);
    assert_eq!(after_snapshot(|_| false, 1), ["quorum-snapshot"]);
}
