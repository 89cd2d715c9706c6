//! Consumer groups. The tests are faster with `group.initial.rebalance.delay.ms=0`.

use super::{PARTITIONS, record, with_cluster};
use broker_client::{
    Assignor, AutoOffsetReset, Client, ConsumedRecord, ConsumerConfig, GroupConfig, GroupConsumer, GroupEvent,
    GroupProtocol, OffsetAndMetadata, Producer, ProducerConfig, Record,
};
use broker_types::{ErrorCode, GroupId, Offset, TopicName, TopicPartition};
use std::collections::BTreeMap;
use std::time::Duration;

/// A member of a group, with everything that its polls returned.
struct Member {
    consumer: GroupConsumer,
    events: Vec<GroupEvent>,
    records: Vec<ConsumedRecord>,
}

fn group_config(topic: &TopicName, protocol: GroupProtocol, assignor: Assignor) -> GroupConfig {
    GroupConfig {
        protocol,
        assignors: vec![assignor],
        heartbeat_interval: Duration::from_millis(200),
        auto_commit: false,
        consumer: ConsumerConfig { auto_offset_reset: AutoOffsetReset::Earliest, ..ConsumerConfig::default() },
        ..GroupConfig::new(topic.as_str())
    }
}

impl Member {
    fn join(client: &Client, config: GroupConfig, topic: &TopicName) -> Member {
        let mut consumer = GroupConsumer::new(client, config);
        consumer.subscribe(std::slice::from_ref(topic));
        Member { consumer, events: Vec::new(), records: Vec::new() }
    }

    /// Polls once. Commits before partitions are given up.
    async fn poll(&mut self) {
        let polled = self.consumer.poll(Duration::from_millis(50)).await;
        for event in &polled.events {
            match event {
                GroupEvent::Revoking(_) => drop(self.consumer.commit().await.unwrap()),
                GroupEvent::Failed(error) => panic!("{error}"),
                GroupEvent::Committed(result) => drop(result.as_ref().unwrap()),
                _ => {}
            }
        }
        self.events.extend(polled.events);
        self.records.extend(polled.fetched.records);
    }
}

/// Polls all members in turn, until the sizes of their assignments are `sizes`. No partition may have two owners.
async fn poll_until_balanced(members: &mut [Member], sizes: &[usize]) {
    for _ in 0..1000 {
        for member in &mut *members {
            member.poll().await;
        }
        let mut owned: Vec<TopicPartition> = members.iter().flat_map(|member| member.consumer.assignment()).collect();
        let mut found: Vec<usize> = members.iter().map(|member| member.consumer.assignment().len()).collect();
        owned.sort_unstable();
        assert!(owned.windows(2).all(|pair| pair[0] != pair[1]), "a partition has two owners: {owned:?}");
        found.sort_unstable();
        if found == sizes {
            return;
        }
    }
    panic!("no balance: {:?}", members.iter().map(|member| &member.events).collect::<Vec<_>>());
}

async fn produce(client: &Client, topic: &TopicName, numbers: std::ops::Range<u32>) {
    let producer = Producer::new(client, ProducerConfig::default());
    for n in numbers {
        drop(producer.send(Record { partition: Some(n as i32 % PARTITIONS), ..record(topic, n) }));
    }
    producer.flush().await;
}

/// The sorted numbers of records.
fn numbers<'a>(records: impl IntoIterator<Item = &'a ConsumedRecord>) -> Vec<i64> {
    let mut numbers: Vec<i64> = records.into_iter().map(|record| record.timestamp - 1_700_000_000_000).collect();
    numbers.sort_unstable();
    numbers
}

/// Members come and go while records are read. Every record is read exactly once, because each member commits before it gives
/// partitions up.
fn share_partitions(name: &str, protocol: GroupProtocol, assignor: Assignor) {
    with_cluster(name, |client, topic, _env| async move {
        let config = group_config(&topic, protocol, assignor);
        let join = || Member::join(&client, config.clone(), &topic);
        produce(&client, &topic, 0..100).await;
        let mut members = vec![join(), join()];
        poll_until_balanced(&mut members, &[2, 2]).await;
        produce(&client, &topic, 100..200).await;
        members.push(join());
        poll_until_balanced(&mut members, &[1, 1, 2]).await;
        produce(&client, &topic, 200..300).await;
        let mut gone = members.remove(0);
        drop(gone.consumer.commit().await.unwrap());
        gone.events.extend(gone.consumer.close().await);
        poll_until_balanced(&mut members, &[2, 2]).await;
        for _ in 0..20 {
            for member in &mut members {
                member.poll().await;
            }
        }
        let records = members.iter().flat_map(|member| &member.records).chain(&gone.records);
        assert_eq!(numbers(records), (0..300).collect::<Vec<i64>>());
        let events = members.iter().flat_map(|member| &member.events).chain(&gone.events);
        assert!(!events.into_iter().any(|event| matches!(event, GroupEvent::Lost(_))));
    });
}

#[test]
#[ignore = "needs a Kafka cluster"]
fn eager_members_share_the_partitions_without_a_lost_or_repeated_record() {
    share_partitions("eager", GroupProtocol::Classic, Assignor::Range);
}

#[test]
#[ignore = "needs a Kafka cluster"]
fn cooperative_members_share_the_partitions_without_a_lost_or_repeated_record() {
    share_partitions("cooperative", GroupProtocol::Classic, Assignor::CooperativeSticky);
}

#[test]
#[ignore = "needs a Kafka cluster"]
fn members_of_the_consumer_protocol_share_the_partitions_without_a_lost_or_repeated_record() {
    share_partitions("kip848", GroupProtocol::Consumer, Assignor::Range);
}

#[test]
#[ignore = "needs a Kafka cluster"]
fn a_group_continues_at_its_committed_offsets() {
    with_cluster("resume", |client, topic, _env| async move {
        produce(&client, &topic, 0..200).await;
        let mut config = group_config(&topic, GroupProtocol::Classic, Assignor::Range);
        config.consumer.max_poll_records = 30;
        config.auto_commit = true;
        let mut first = Member::join(&client, config.clone(), &topic);
        while first.records.len() < 100 {
            first.poll().await;
        }
        let before = first.records.len();
        let events = first.consumer.close().await;
        let Some(GroupEvent::Committed(Ok(commit))) = events.last() else { panic!("{events:?}") };
        let committed: i64 = commit.offsets.iter().map(|offset| offset.committed.offset.0).sum();
        assert_eq!((commit.generation, committed), (Some(1), before as i64));
        let mut second = Member::join(&client, config, &topic);
        while second.records.len() + before < 200 {
            second.poll().await;
        }
        assert_eq!(numbers(first.records.iter().chain(&second.records)), (0..200).collect::<Vec<i64>>());
        let partition = TopicPartition { topic: topic.clone(), partition: 1 };
        assert!(second.consumer.seek(&partition, Offset(40)) && second.consumer.pause(&partition));
        let paused = second.consumer.poll(Duration::from_millis(500)).await.fetched.records;
        assert_eq!(paused, []);
        assert!(second.consumer.resume(&partition));
        let records = second.consumer.poll(Duration::from_secs(5)).await.fetched.records;
        assert_eq!((records.len(), records[0].offset), (10, Offset(40)));
        // The first member may have closed before it had a position in this partition.
        second.consumer.commit().await.unwrap();
        let found = second.consumer.committed(&[partition]).await.unwrap();
        assert!(found.require_stable);
        assert_eq!(found.offsets[0].1.as_ref().map(|committed| committed.offset), Some(Offset(50)));
        second.consumer.close().await;
    });
}

/// Intended to run while brokers are killed and restarted. `KAFKA_SECONDS` sets the duration.
#[test]
#[ignore = "needs a Kafka cluster"]
#[expect(clippy::disallowed_methods, reason = "the environment sets the duration")]
fn every_group_reads_every_record_at_least_once() {
    let seconds: u64 = std::env::var("KAFKA_SECONDS").map_or(2, |seconds| seconds.parse().unwrap());
    with_cluster("at-least-once", |client, topic, env| async move {
        let mut members = Vec::new();
        for (name, protocol, assignor) in [
            ("eager", GroupProtocol::Classic, Assignor::Range),
            ("cooperative", GroupProtocol::Classic, Assignor::CooperativeSticky),
            ("kip848", GroupProtocol::Consumer, Assignor::Range),
        ] {
            let config = group_config(&topic, protocol, assignor);
            let group = GroupId::from(format!("{name}-{topic}").as_str());
            let config = GroupConfig { group, auto_commit: true, heartbeat_interval: Duration::from_secs(1), ..config };
            members.extend([(); 2].map(|()| (name, Member::join(&client, config.clone(), &topic))));
        }
        let producer = Producer::new(&client, ProducerConfig::default());
        let mut sent = 0;
        let is_complete = |members: &[(&str, Member)], sent: u32| {
            members.chunks(2).all(|pair| {
                let mut read = numbers(pair.iter().flat_map(|(_, member)| &member.records));
                read.dedup();
                read.len() == sent as usize
            })
        };
        let started = env.mono();
        while env.mono().since(started) < Duration::from_secs(seconds + 120) {
            if env.mono().since(started) < Duration::from_secs(seconds) {
                for n in sent..sent + 10 {
                    drop(producer.send(Record { partition: Some(n as i32 % PARTITIONS), ..record(&topic, n) }));
                }
                sent += 10;
                env.sleep(Duration::from_millis(50)).await;
            } else if is_complete(&members, sent) {
                break;
            }
            for (_, member) in &mut members {
                let polled = member.consumer.poll(Duration::from_millis(20)).await;
                member.events.extend(polled.events);
                member.records.extend(polled.fetched.records);
            }
        }
        for (name, member) in &members {
            println!("{name}: {} records, {:#?}", member.records.len(), member.events);
        }
        assert!(is_complete(&members, sent), "{sent} records were sent");
    });
}

/// Restarts one of two static members. Returns the events of the other one since then.
async fn restart_static_member(client: &Client, topic: &TopicName, protocol: GroupProtocol) -> Vec<GroupEvent> {
    let config = group_config(topic, protocol, Assignor::Range);
    let join =
        |instance: &str| Member::join(client, GroupConfig { instance: Some(instance.into()), ..config.clone() }, topic);
    let mut members = vec![join("a"), join("b")];
    poll_until_balanced(&mut members, &[2, 2]).await;
    let gone = members.pop().unwrap();
    let owned = gone.consumer.assignment();
    gone.consumer.close().await;
    members[0].events.clear();
    members.push(join("b"));
    poll_until_balanced(&mut members, &[2, 2]).await;
    assert_eq!(members[1].consumer.assignment(), owned);
    for _ in 0..20 {
        members[0].poll().await;
    }
    let events = std::mem::take(&mut members[0].events);
    for member in members {
        member.consumer.close().await;
    }
    events
}

#[test]
#[ignore = "needs a Kafka cluster"]
fn a_static_member_returns_without_a_rebalance() {
    with_cluster("static", |client, topic, _env| async move {
        assert_eq!(restart_static_member(&client, &topic, GroupProtocol::Classic).await, []);
    });
    with_cluster("static848", |client, topic, _env| async move {
        assert_eq!(restart_static_member(&client, &topic, GroupProtocol::Consumer).await, []);
    });
}

#[test]
#[ignore = "needs a Kafka cluster"]
fn a_regular_expression_is_resolved_by_the_coordinator() {
    with_cluster("regex", |client, topic, _env| async move {
        produce(&client, &topic, 0..20).await;
        let config = group_config(&topic, GroupProtocol::Consumer, Assignor::Range);
        let mut consumer = GroupConsumer::new(&client, config);
        consumer.subscribe_regex(&format!("{}.*", topic.as_str())).unwrap();
        let mut member = Member { consumer, events: Vec::new(), records: Vec::new() };
        poll_until_balanced(std::slice::from_mut(&mut member), &[4]).await;
        while member.records.len() < 20 {
            member.poll().await;
        }
        member.consumer.close().await;
    });
}

#[test]
#[ignore = "needs a Kafka cluster"]
fn groups_and_their_offsets_are_administered() {
    with_cluster("group-admin", |client, topic, _env| async move {
        let admin = client.admin();
        let group = GroupId::from(topic.as_str());
        let partition = |partition| TopicPartition { topic: topic.clone(), partition };
        assert_eq!(admin.describe_group(&group).await.unwrap_err().code, ErrorCode::GroupIdNotFound);
        let wanted = BTreeMap::from([(partition(0), Offset(3).into()), (partition(1), Offset(4).into())]);
        admin.alter_offsets(&group, &wanted).await.unwrap();
        admin.delete_offsets(&group, &[partition(0)]).await.unwrap();
        let found = admin.committed_offsets(&group, None, false).await.unwrap().offsets;
        assert_eq!((found.len(), &found[0].0.partition), (1, &partition(1)));
        let found = admin.committed_offsets(&group, Some(&[partition(1), partition(0)]), true).await.unwrap();
        let found: Vec<Option<OffsetAndMetadata>> = found.offsets.into_iter().map(|(_, committed)| committed).collect();
        assert_eq!(found, [None, Some(Offset(4).into())]);
        for protocol in [GroupProtocol::Classic, GroupProtocol::Consumer] {
            let mut member = Member::join(&client, group_config(&topic, protocol, Assignor::Range), &topic);
            poll_until_balanced(std::slice::from_mut(&mut member), &[4]).await;
            let described = admin.describe_group(&group).await.unwrap();
            assert_eq!((described.protocol, described.members.len()), (protocol, 1), "{described:?}");
            assert_eq!(described.members[0].partitions, (0..4).map(partition).collect::<Vec<_>>());
            let listed = admin.list_groups().await.unwrap();
            assert!(listed.iter().any(|found| found.group == group && found.state == "Stable"), "{listed:?}");
            assert_eq!(admin.delete_group(&group).await.unwrap_err().code, ErrorCode::NonEmptyGroup);
            let error = admin.alter_offsets(&group, &wanted).await.unwrap_err();
            assert_eq!(error.code, ErrorCode::UnknownMemberId);
            member.consumer.close().await;
        }
        admin.delete_group(&group).await.unwrap();
        assert_eq!(admin.delete_group(&group).await.unwrap_err().code, ErrorCode::GroupIdNotFound);
    });
}
