//! Single conversations, with the responses that they must get.

use super::caller::{Caller, SETTINGS};
use super::values::{OFFSETS, TRANSACTIONS};
use crate::world::{BROKER, Raw, in_test_world};
use broker_types::ErrorCode;
use broker_wire::messages::alter_configs_request::{AlterConfigsRequest, AlterConfigsResource, AlterableConfig};
use broker_wire::messages::convert::text;
use broker_wire::{ApiKey, Request, Response};
use std::time::Duration;

/// Sends a request, with the usual fields or with the given ones. Returns the body of its response.
macro_rules! ask {
    ($caller:ident, $api:ident, $version:expr) => {
        ask!($caller, $api, $version, super::layouts::layout(ApiKey::$api).1)
    };
    ($caller:ident, $api:ident, $version:expr, $fields:expr) => {
        match $caller.call_with(ApiKey::$api, $version, $fields).await {
            Some(Response::$api(body)) => body,
            other => panic!("{other:?}"),
        }
    };
}

/// Runs a test whose client has a producer id, and records in the topic `a`. Afterwards, the node must restart and work.
fn converse<F: Future<Output = ()> + Send + 'static>(test: fn(Caller) -> F) {
    in_test_world(1, SETTINGS, move |world| async move {
        let host = world.add_client();
        let prepared = |env| async move {
            let mut caller = Caller::new(env, "a", 1);
            caller.create_topics().await;
            caller.write_everywhere().await;
            caller
        };
        let caller = world.on(host, prepared).await;
        world.on(host, |_| test(caller)).await;
        world.restart(false).await;
        world.on(host, prepared).await;
    });
}

#[test]
fn a_client_cannot_add_an_internal_topic_to_its_transaction() {
    converse(|mut caller| async move {
        for topic in [OFFSETS, TRANSACTIONS] {
            caller.topic = topic;
            let added = ask!(caller, AddPartitionsToTxn, 3);
            assert_eq!(added.results.0[0].topics[0].partitions[0].error, ErrorCode::TopicAuthorizationFailed);
        }
        assert_eq!(&*ask!(caller, DescribeTransactions, 0).transactions[0].state, "Empty");
    });
}

#[test]
fn a_stored_transaction_that_lists_the_transaction_log_ends_after_a_restart() {
    converse(|mut caller| async move {
        caller.topic = TRANSACTIONS;
        // As in Kafka, the version for brokers may add any partition.
        ask!(caller, AddPartitionsToTxn, 4);
        assert_eq!(ask!(caller, DescribeTransactions, 0).transactions[0].topics[0].topic.as_str(), TRANSACTIONS);
    });
}

#[test]
fn the_coordinator_survives_a_marker_for_its_own_log() {
    converse(|mut caller| async move {
        caller.topic = TRANSACTIONS;
        assert_eq!(ask!(caller, WriteTxnMarkers, 1).markers[0].topics[0].partitions[0].error, ErrorCode::None);
        assert_eq!(ask!(caller, InitProducerId, 2).error_code, 0);
    });
}

#[test]
fn records_of_internal_and_compacted_topics_cannot_be_deleted() {
    converse(|mut caller| async move {
        for (topic, change, error, start) in [
            (OFFSETS, "i8=0 text=delete", ErrorCode::InvalidTopicException, 0),
            (TRANSACTIONS, "i8=0 text=compact", ErrorCode::InvalidTopicException, 0),
            ("a", "i8=0 text=compact", ErrorCode::PolicyViolation, 0),
            // Appends to the list, so that the topic has both policies.
            ("a", "i8=2 text=delete", ErrorCode::None, 2),
        ] {
            caller.topic = topic;
            ask!(
                caller,
                IncrementalAlterConfigs,
                1,
                &format!("[ i8=2 topic [ text=cleanup.policy {change} ] ] bool=0")
            );
            caller.env.sleep(Duration::from_secs(1)).await;
            let deleted = ask!(caller, DeleteRecords, 2, "[ topic [ partition i64=-1 ] ] i32=1000");
            assert_eq!(deleted.topics[0].partitions[0].error_code, error.code(), "{topic}");
            let earliest = ask!(caller, ListOffsets, 1, "i32=-1 [ topic [ partition i64=-2 ] ]");
            assert_eq!(earliest.topics[0].partitions[0].offset.unwrap().0, start, "{topic}");
        }
    });
}

#[test]
fn internal_topics_cannot_get_more_partitions() {
    converse(|mut caller| async move {
        for topic in [OFFSETS, TRANSACTIONS] {
            caller.topic = topic;
            assert_eq!(
                ask!(caller, CreatePartitions, 3).results[0].error_code,
                ErrorCode::InvalidTopicException.code()
            );
        }
    });
}

#[test]
fn a_fetch_with_topic_names_gets_a_session() {
    converse(|mut caller| async move {
        let fetch = |listed: &str, forgotten: &str| {
            format!(
                "i32=-1 i32=0 i32=0 size i8=0 session session-epoch \
                 {listed} topic [ partition 9-:i32=-1 i64=2 12-:i32=-1 i64=-1 size ] ] {forgotten} topic *partition ] 11-:text"
            )
        };
        for version in 7..=12 {
            caller.topic = "a";
            assert_ne!(ask!(caller, Fetch, version, &fetch("[", "-[")).session_id, 0);
            assert_eq!(ask!(caller, Fetch, version, &fetch("-[", "-[")).responses, [], "nothing is new");
            caller.topic = "unknown";
            for listed in ["[", "-["] {
                let topics = ask!(caller, Fetch, version, &fetch(listed, "-[")).responses;
                assert_eq!((topics.len(), topics[0].topic.0.as_str()), (1, "unknown"), "an error is repeated");
            }
            assert_eq!(ask!(caller, Fetch, version, &fetch("-[", "[")).responses, [], "it is forgotten");
            let with_ids = ask!(caller, Fetch, 13, &fetch("-[", "-["));
            assert_eq!(with_ids.error_code, ErrorCode::FetchSessionTopicIdError.code());
        }
    });
}

#[test]
fn successful_responses_have_the_error_messages_of_kafka() {
    converse(|mut caller| async move {
        caller.topic = "b";
        let created = ask!(caller, CreateTopics, 7).topics.remove(0);
        assert_eq!((created.error_code, created.error_message), (0, None));
        for version in 1..=3 {
            assert_eq!(ask!(caller, FindCoordinator, version).error_message.as_deref(), Some("NONE"));
        }
        assert_eq!(ask!(caller, FindCoordinator, 4).coordinators[0].error_message.as_deref(), Some(""));
    });
}

#[test]
fn the_longest_names_get_responses_and_longer_ones_are_refused() {
    converse(|mut caller| async move {
        let longest = "x".repeat(i16::MAX as usize);
        let configure =
            |group: &str| format!("[ i8=32 text={group} [ text=consumer.session.timeout.ms text=50000 ] ] bool=0");
        assert_eq!(caller.call_with(ApiKey::AlterConfigs, 2, &configure(&format!("{longest}x"))).await, None);
        assert_eq!(ask!(caller, AlterConfigs, 2, &configure(&longest)).responses[0].error_code, 0);
        // These errors quote the name.
        let described = ask!(caller, DescribeGroups, 6, &format!("*text={longest} bool"));
        assert_eq!(described.groups[0].error, ErrorCode::GroupIdNotFound);
        let altered = ask!(caller, AlterConfigs, 0, &format!("[ i8=2 topic [ text={longest} text ] ] bool=0"));
        assert_eq!(altered.responses[0].error_code, ErrorCode::InvalidConfig.code());
        // A member id begins with the instance id.
        let join = format!("group i32=6000 i32=1000 member text={longest} text=consumer [ text=range subscription ]");
        assert_eq!(ask!(caller, JoinGroup, 5, &join).members.len(), 1);
        ask!(caller, LeaveGroup, 0);
    });
}

#[test]
fn configurations_that_exceed_one_batch_of_metadata_are_refused() {
    converse(|caller| async move {
        let configs = [("consumer.session.timeout.ms", "50000"), ("consumer.heartbeat.interval.ms", "6000")]
            .map(|(key, value)| AlterableConfig::default().with_name(text(key)).with_value(Some(text(value))));
        let group = AlterConfigsResource::default().with_resource_type(32).with_configs(configs.into());
        let groups = (0..150).map(|n| group.clone().with_resource_name(text(&format!("{n:03}").repeat(10_000))));
        let request = Request::AlterConfigs(AlterConfigsRequest::default().with_resources(groups.collect()));
        let mut raw = Raw::open(&caller.env, BROKER).await.expect("the node takes connections");
        let Some(Response::AlterConfigs(body)) = raw.ask(2, &request, Duration::from_secs(60)).await else {
            panic!("no response")
        };
        assert_eq!(body.responses[0].error_code, ErrorCode::PolicyViolation.code());
    });
}

#[test]
fn a_negative_producer_id_or_epoch_gets_an_error() {
    converse(|mut caller| async move {
        for producer in [(-2, 0), (-1, 0), (caller.producer.0, -2)] {
            caller.producer = producer;
            let errors = [
                ask!(caller, AddPartitionsToTxn, 3).results.0[0].topics[0].partitions[0].error,
                ask!(caller, AddOffsetsToTxn, 3).error,
                ask!(caller, EndTxn, 3).error,
                ask!(caller, WriteTxnMarkers, 1).markers[0].topics[0].partitions[0].error,
                ask!(caller, TxnOffsetCommit, 3).topics[0].partitions[0].error,
            ];
            assert!(!errors.contains(&ErrorCode::None), "{producer:?}: {errors:?}");
        }
    });
}
