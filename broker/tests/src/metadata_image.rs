//! How records change the metadata image.

use broker_core::metadata::*;
use broker_types::{
    BrokerEpoch, LeaderEpoch, NodeId, Offset, PartitionEpoch, ProducerId, TopicId, TopicIdPartition, Uuid,
};
use broker_wire::records::metadata::{
    BrokerRegistrationChangeRecord, ConfigRecord, ConfigResource, FeatureLevelRecord, LeaderRecoveryState,
    METADATA_VERSION, MetadataRecord, PartitionChangeRecord, PartitionRecord, ProducerIdsRecord, TopicRecord,
};

const TOPIC: TopicId = Uuid(77);
const E1: LeaderEpoch = LeaderEpoch(1);

fn nodes(ids: &[i32]) -> Vec<NodeId> {
    ids.iter().map(|id| NodeId(*id)).collect()
}

fn image_of(records: &[MetadataRecord]) -> MetadataImage {
    let mut image = MetadataImage::new();
    for record in records {
        image.replay(record, image.end().offset, E1).unwrap();
    }
    image
}

fn topic() -> MetadataRecord {
    MetadataRecord::Topic(TopicRecord { name: "orders".into(), id: TOPIC })
}

fn partition() -> PartitionRecord {
    PartitionRecord {
        partition: 0,
        topic: TOPIC,
        replicas: nodes(&[1, 2]),
        isr: nodes(&[1, 2]),
        removing: vec![],
        adding: vec![],
        leader: Some(NodeId(1)),
        recovery: LeaderRecoveryState::Recovered,
        leader_epoch: LeaderEpoch(0),
        partition_epoch: PartitionEpoch(0),
        directories: vec![Uuid(11), Uuid(22)],
        elr: vec![],
        last_known_elr: vec![],
    }
}

fn set(key: &str, value: Option<&str>) -> MetadataRecord {
    let resource = ConfigResource::topic(&"orders".into());
    MetadataRecord::Config(ConfigRecord { resource, key: key.into(), value: value.map(Into::into) })
}

#[test]
fn a_record_with_a_leader_raises_both_epochs_and_any_other_only_the_partition_epoch() {
    let mut image = image_of(&[topic(), MetadataRecord::Partition(partition())]);
    let id = TopicIdPartition { topic: TOPIC, partition: 0 };
    let shrink = PartitionChangeRecord { isr: Some(nodes(&[1])), ..PartitionChangeRecord::new(TOPIC, 0) };
    image.replay(&MetadataRecord::PartitionChange(shrink), Offset(2), E1).unwrap();
    let now = image.partition(id).unwrap();
    assert_eq!((now.leader_epoch, now.partition_epoch), (LeaderEpoch(0), PartitionEpoch(1)));
    let same = PartitionChangeRecord { leader: Some(Some(NodeId(1))), ..PartitionChangeRecord::new(TOPIC, 0) };
    image.replay(&MetadataRecord::PartitionChange(same), Offset(3), E1).unwrap();
    let now = image.partition(id).unwrap();
    assert_eq!((now.leader_epoch, now.partition_epoch), (LeaderEpoch(1), PartitionEpoch(2)));
}

#[test]
fn a_directory_follows_its_replica_when_the_order_changes() {
    let image = image_of(&[topic(), MetadataRecord::Partition(partition())]);
    let registration = &image.topic(TOPIC).unwrap().partitions[&0];
    let swapped = PartitionChangeRecord { replicas: Some(nodes(&[2, 3, 1])), ..PartitionChangeRecord::new(TOPIC, 0) };
    assert_eq!(registration.merge(&swapped).directories, [Uuid(22), UNASSIGNED_DIRECTORY, Uuid(11)]);
}

#[test]
fn deleting_a_topic_deletes_its_configuration() {
    let mut image = image_of(&[topic(), set("retention.ms", Some("1")), set("segment.ms", Some("2"))]);
    image
        .replay(
            &MetadataRecord::RemoveTopic(broker_wire::records::metadata::RemoveTopicRecord { topic: TOPIC }),
            Offset(3),
            E1,
        )
        .unwrap();
    assert_eq!(image, MetadataImage::from_records(&[], image.end()).unwrap());
}

#[test]
fn a_resource_without_values_has_no_entry() {
    let image = image_of(&[topic(), set("retention.ms", Some("1")), set("retention.ms", None)]);
    assert!(image.configs().is_empty());
}

#[test]
fn an_aborted_transaction_changes_only_the_end_offset() {
    let begin = MetadataRecord::BeginTransaction { name: None };
    let mut image = image_of(&[begin, topic()]);
    assert!(image.topic(TOPIC).is_some() && image.visible().topic(TOPIC).is_none());
    image.replay(&MetadataRecord::AbortTransaction { reason: None }, Offset(2), E1).unwrap();
    assert_eq!(image, MetadataImage::from_records(&[], image.end()).unwrap());
    assert_eq!(image.end().offset, Offset(3));
    let stray = image.replay(&MetadataRecord::EndTransaction, Offset(3), E1);
    assert_eq!(stray, Err(ReplayError::Transaction { at: Offset(3) }));
}

#[test]
fn a_record_that_does_not_fit_is_an_error_and_changes_nothing() {
    let mut image = image_of(&[topic()]);
    let before = image.clone();
    let change = PartitionChangeRecord { leader: Some(None), ..PartitionChangeRecord::new(TOPIC, 9) };
    let missing = TopicIdPartition { topic: TOPIC, partition: 9 };
    assert_eq!(
        image.replay(&MetadataRecord::PartitionChange(change), Offset(1), E1),
        Err(ReplayError::UnknownPartition { at: Offset(1), partition: missing })
    );
    assert_eq!(
        image.replay(&topic(), Offset(1), E1),
        Err(ReplayError::TopicExists { at: Offset(1), name: "orders".into() })
    );
    assert_eq!(
        image.replay(&MetadataRecord::NoOp, Offset(0), E1),
        Err(ReplayError::OutOfOrder { at: Offset(0), end: Offset(1) })
    );
    let fence = BrokerRegistrationChangeRecord::new(NodeId(1), BrokerEpoch(5));
    assert!(image.replay(&MetadataRecord::BrokerRegistrationChange(fence), Offset(1), E1).is_err());
    assert_eq!(image, before);
}

#[test]
fn a_snapshot_replayed_gives_the_same_image() {
    let image = image_of(&[
        MetadataRecord::FeatureLevel(FeatureLevelRecord { name: "group.version".into(), level: 1 }),
        MetadataRecord::FeatureLevel(FeatureLevelRecord { name: METADATA_VERSION.into(), level: 30 }),
        topic(),
        MetadataRecord::Partition(partition()),
        set("retention.ms", Some("1")),
        MetadataRecord::ProducerIds(ProducerIdsRecord {
            broker: Some(NodeId(1)),
            broker_epoch: Some(BrokerEpoch(1)),
            next: ProducerId(2000),
        }),
    ]);
    let records = image.to_records();
    assert!(matches!(&records[0], MetadataRecord::FeatureLevel(f) if &*f.name == METADATA_VERSION));
    assert_eq!(MetadataImage::from_records(&records, image.end()), Ok(image));
}
