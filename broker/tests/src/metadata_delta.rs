//! The differences between two metadata images.

use broker_core::metadata::*;
use broker_types::{LeaderEpoch, NodeId, PartitionEpoch, TopicId, TopicIdPartition, Uuid};
use broker_wire::records::metadata::{
    LeaderRecoveryState, MetadataRecord, PartitionChangeRecord, PartitionRecord, RemoveTopicRecord, TopicRecord,
};

const TOPIC: TopicId = Uuid(77);

fn replayed(image: &MetadataImage, records: &[MetadataRecord]) -> MetadataImage {
    let mut image = image.clone();
    for record in records {
        image.replay(record, image.end().offset, LeaderEpoch(1)).unwrap();
    }
    image
}

fn partition(index: i32) -> MetadataRecord {
    MetadataRecord::Partition(PartitionRecord {
        partition: index,
        topic: TOPIC,
        replicas: vec![NodeId(1), NodeId(2)],
        isr: vec![NodeId(1), NodeId(2)],
        removing: vec![],
        adding: vec![],
        leader: Some(NodeId(1)),
        recovery: LeaderRecoveryState::Recovered,
        leader_epoch: LeaderEpoch(0),
        partition_epoch: PartitionEpoch(0),
        directories: vec![],
        elr: vec![],
        last_known_elr: vec![],
    })
}

fn two_partitions() -> MetadataImage {
    let topic = MetadataRecord::Topic(TopicRecord { name: "orders".into(), id: TOPIC });
    replayed(&MetadataImage::new(), &[topic, partition(0), partition(1)])
}

#[test]
fn local_changes_contain_only_changed_replicas() {
    let before = two_partitions();
    let moved = PartitionChangeRecord { leader: Some(Some(NodeId(2))), ..PartitionChangeRecord::new(TOPIC, 1) };
    let after = replayed(&before, &[MetadataRecord::PartitionChange(moved)]);
    let delta = MetadataDelta::between(&before, &after);
    let changed = TopicIdPartition { topic: TOPIC, partition: 1 };
    assert_eq!(delta.partitions.keys().collect::<Vec<_>>(), [&changed]);
    assert!(delta.partitions[&changed].leader_epoch_changed());
    assert_eq!(delta.local_changes(NodeId(2)).lead.keys().collect::<Vec<_>>(), [&changed]);
    assert_eq!(delta.local_changes(NodeId(1)).follow.keys().collect::<Vec<_>>(), [&changed]);
    assert_eq!(delta.local_changes(NodeId(3)), LocalChanges::default());
}

#[test]
fn an_isr_change_does_not_change_the_leader_epoch() {
    let before = two_partitions();
    let shrunk = PartitionChangeRecord { isr: Some(vec![NodeId(1)]), ..PartitionChangeRecord::new(TOPIC, 0) };
    let after = replayed(&before, &[MetadataRecord::PartitionChange(shrunk)]);
    let delta = MetadataDelta::between(&before, &after);
    assert!(delta.partitions.values().all(|change| !change.leader_epoch_changed()));
}

#[test]
fn a_recreated_topic_counts_as_deleted_and_created() {
    let before = two_partitions();
    let recreated = [
        MetadataRecord::RemoveTopic(RemoveTopicRecord { topic: TOPIC }),
        MetadataRecord::Topic(TopicRecord { name: "orders".into(), id: Uuid(78) }),
    ];
    let delta = MetadataDelta::between(&before, &replayed(&before, &recreated));
    assert!(delta.deleted_topics.contains_key(&TOPIC) && delta.created_topics.contains_key(&Uuid(78)));
    assert_eq!(delta.local_changes(NodeId(1)).stop.len(), 2);
}

#[test]
fn equal_images_have_no_differences() {
    let image = two_partitions();
    assert!(MetadataDelta::between(&image, &replayed(&image, &[MetadataRecord::NoOp])).is_empty());
}
