//! What a client without a login, or without a right, gets. `secured.rs` sets `authorizer.class.name=`.

use super::caller::Caller;
use super::layouts::{draw, layout};
use super::secured::{PATIENCE, Secured, ask, creation, secured};
use crate::world::{BROKER, CONTROLLER, Raw, Received};
use broker_security::Mechanism;
use broker_types::ErrorCode::{self, *};
use broker_wire::ApiKey::{self, *};
use broker_wire::api_versions::supported_versions;
use broker_wire::messages::convert::text;
use broker_wire::messages::metadata_request::MetadataRequestTopic;
use broker_wire::messages::{MetadataRequest, TopicName};
use broker_wire::{Listener, decode_response};

/// The errors of which Kafka returns one. None for the APIs that only leave out what the client may not see.
fn errors(listener: Listener, api: ApiKey, version: i16) -> &'static [ErrorCode] {
    match api {
        ApiVersions | ListGroups | ListTransactions => &[],
        DescribeCluster if listener == Listener::Broker => &[],
        SaslHandshake | SaslAuthenticate => &[IllegalSaslState],
        Fetch if listener == Listener::Broker => &[TopicAuthorizationFailed],
        Produce => &[TopicAuthorizationFailed, TransactionalIdAuthorizationFailed],
        ListOffsets
        | Metadata
        | CreateTopics
        | DeleteTopics
        | DeleteRecords
        | OffsetForLeaderEpoch
        | CreatePartitions
        | DescribeProducers
        | DescribeTopicPartitions => &[TopicAuthorizationFailed],
        OffsetCommit
        | OffsetFetch
        | JoinGroup
        | Heartbeat
        | LeaveGroup
        | SyncGroup
        | DescribeGroups
        | DeleteGroups
        | OffsetDelete
        | ConsumerGroupHeartbeat
        | ShareGroupHeartbeat
        | ShareGroupDescribe
        | ShareFetch
        | ShareAcknowledge
        | DescribeShareGroupOffsets
        | AlterShareGroupOffsets
        | DeleteShareGroupOffsets
        | StreamsGroupHeartbeat
        | StreamsGroupDescribe
        | ConsumerGroupDescribe => &[GroupAuthorizationFailed],
        AddPartitionsToTxn if version >= 4 => &[ClusterAuthorizationFailed],
        InitProducerId | AddPartitionsToTxn | AddOffsetsToTxn | EndTxn | TxnOffsetCommit | DescribeTransactions => {
            &[TransactionalIdAuthorizationFailed]
        }
        FindCoordinator => &[GroupAuthorizationFailed, TransactionalIdAuthorizationFailed],
        DescribeConfigs | AlterConfigs | IncrementalAlterConfigs => {
            &[TopicAuthorizationFailed, GroupAuthorizationFailed, ClusterAuthorizationFailed]
        }
        // These versions have no field for it.
        DescribeLogDirs if version < 3 => &[],
        _ => &[ClusterAuthorizationFailed],
    }
}

fn stored(cluster: &Secured) -> Vec<(String, usize)> {
    let disk = cluster.world.disk_snapshot(cluster.node);
    let logs = disk.files().filter(|(path, _)| path.ends_with(".log"));
    logs.map(|(path, _)| (path.to_owned(), disk.read(path).unwrap().len())).collect()
}

#[test]
fn each_api_needs_a_login_and_a_right() {
    secured("", |cluster| async move {
        let mut caller = Caller::new(cluster.env.clone(), "t", 1);
        let all =
            ask!(cluster.log_in("admin").await, Metadata, 12, MetadataRequest::default().with_topics(Option::None));
        caller.topic_ids.insert("t".to_owned(), all.topics[0].topic_id.as_u128());
        (caller.producer, caller.session) = ((0, 0), (0, -1));
        let (before, mut wrong) = (stored(&cluster), Vec::new());
        for (listener, to) in [(Listener::Broker, BROKER), (Listener::Controller, CONTROLLER)] {
            caller.listener = listener;
            let apis = supported_versions(listener).iter().map(|range| range.api_key);
            for (api, version) in
                apis.flat_map(|api| (api.versions().min..=api.versions().max).map(move |version| (api, version)))
            {
                let frame = draw(&mut caller, api, version, layout(api).1);
                let frame = [&(frame.len() as u32).to_be_bytes(), &frame[..]].concat();
                let mut stranger = Raw::open(&cluster.env, to).await.unwrap();
                assert!(stranger.send(frame.clone()).await);
                let is_closed = matches!(stranger.frame(PATIENCE).await, Received::Closed);
                assert_eq!(is_closed, !matches!(api, ApiVersions | SaslHandshake), "{api} v{version} without a login");

                let mut alice = cluster.connect(to, Mechanism::Plain, "alice", "hunter2").await.unwrap();
                assert!(alice.send(frame).await);
                let Received::Frame(response) = alice.frame(PATIENCE).await else {
                    wrong.push(format!("no response to {api} v{version}"));
                    continue;
                };
                let response = format!("{:?}", decode_response(api, version, response).unwrap().1);
                let has = |error: &ErrorCode| {
                    response.contains(&format!("error_code: {},", error.code()))
                        || response.contains(&format!("error: {error:?}"))
                };
                let expected = errors(listener, api, version);
                if !expected.is_empty() && !expected.iter().any(has)
                    || api == DescribeLogDirs && response.contains("/data")
                {
                    wrong.push(format!("{listener:?} v{version}: {response}"));
                }
            }
        }
        assert!(wrong.is_empty(), "{wrong:#?}");
        cluster.sleep(5000).await;
        assert_eq!(stored(&cluster), before);
    });
}

#[test]
fn a_request_is_served_for_the_topics_that_its_principal_has_a_right_to() {
    secured("", |cluster| async move {
        cluster.allow(2, "mine", 5).await;
        let mut alice = cluster.log_in("alice").await;
        let created = ask!(alice, CreateTopics, 7, creation(&["other", "mine"], 1)).topics;
        let results: Vec<_> =
            created.iter().map(|one| (one.name.as_str(), one.error_code, one.topic_config_error_code)).collect();
        assert_eq!(results, [("mine", 0, 29), ("other", 29, 0)]);

        cluster.allow(2, "mine", 3).await;
        let all = MetadataRequest::default().with_topics(Option::None).with_include_topic_authorized_operations(true);
        let listed = ask!(alice, Metadata, 12, all).topics;
        let [mine] = &listed[..] else { panic!("{listed:?}") };
        assert_eq!(
            (mine.name.as_ref().unwrap().as_str(), mine.topic_authorized_operations),
            ("mine", 1 << 3 | 1 << 5 | 1 << 8)
        );

        // A topic that she may describe is not created for her.
        cluster.allow(2, "new", 8).await;
        let new = MetadataRequestTopic::default().with_name(Some(TopicName(text("new"))));
        assert_eq!(
            ask!(alice, Metadata, 12, MetadataRequest::default().with_topics(Some(vec![new]))).topics[0].error_code,
            29
        );
    });
}

#[test]
fn rights_and_credentials_outlast_a_power_loss_with_and_without_a_snapshot() {
    for more in ["", "metadata.log.max.record.bytes.between.snapshots=1"] {
        secured(more, |cluster| async move {
            cluster.allow(2, "t", 3).await;
            cluster.world.power_loss(cluster.node);
            cluster.world.start(cluster.node);
            cluster.sleep(20_000).await;
            let all = MetadataRequest::default().with_topics(Option::None);
            assert_eq!(ask!(cluster.log_in("alice").await, Metadata, 12, all).topics.len(), 1);
            assert!(cluster.connect(BROKER, Mechanism::ScramSha512, "admin", "hunter2").await.is_some());
        });
    }
}
