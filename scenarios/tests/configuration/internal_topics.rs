//! No change of an internal topic silently removes what a broker needs at its next start.

use super::cluster::{Cluster, ONE};
use super::requests::{ask, change};
use super::tiers::{OFFLOADED, fill, has_records};
use broker_types::ErrorCode;
use broker_wire::messages::convert::{from_error_code, text};
use broker_wire::messages::{DeleteTopicsRequest, TopicName};
use broker_wire::{Request, Response};

const LIST: &str = broker_types::TopicName::REMOTE_METADATA;

async fn delete_list(c: &Cluster) -> ErrorCode {
    let body = DeleteTopicsRequest::default().with_topic_names(vec![TopicName(text(LIST))]).with_timeout_ms(5000);
    from_error_code(ask!(c, DeleteTopics, 5, body).responses[0].error_code)
}

async fn tiers_a_new_topic_across_a_restart(c: &Cluster) -> bool {
    assert_eq!(c.create("t", 1).await, ErrorCode::None);
    c.sleep(3000).await;
    assert_eq!(fill(c).await, 4);
    c.lose(1).await;
    c.world.start(c.host(1));
    c.sleep(10_000).await;
    has_records(c, 0).await
}

#[test]
fn retention_removes_only_the_records_about_deleted_segments() {
    assert!(OFFLOADED.run("log.initial.task.delay.ms=0\nlog.retention.check.interval.ms=200", |c| Box::pin(async {
        assert_eq!((fill(c).await, c.delete(5).await), (4, ErrorCode::None));
        assert!(c.accepts((2, LIST), "retention.ms", "100").await);
        c.sleep(5000).await;
        assert!(c.files(&format!("/data/{LIST}-0/"), ".log").concat().is_empty());
        tiers_a_new_topic_across_a_restart(c).await
    })));
}

#[test]
fn the_list_of_segments_can_be_deleted_only_when_it_is_empty() {
    assert!(OFFLOADED.run("", |c| Box::pin(async {
        assert_eq!((fill(c).await, delete_list(c).await), (4, ErrorCode::PolicyViolation));
        let fault = c.world.install(sim::Fault::Store(c.host(1), sim::StoreFault::Outage));
        assert_eq!((c.delete(5).await, delete_list(c).await), (ErrorCode::None, ErrorCode::PolicyViolation));
        c.world.remove(fault);
        c.sleep(5000).await;
        assert_eq!(delete_list(c).await, ErrorCode::None);
        tiers_a_new_topic_across_a_restart(c).await
    })));
}

#[test]
fn no_client_creates_the_list_of_segments_with_the_defaults_of_other_topics() {
    assert!(ONE.run("", |c| Box::pin(async {
        assert!(c.partitions(LIST).await.is_empty());
        assert_eq!(c.create(LIST, 1).await, ErrorCode::None);
        c.topic_config(LIST, "flush.messages").await == "1"
    })));
}

#[test]
fn settings_that_would_remove_needed_records_are_refused() {
    let small = "share.coordinator.state.topic.num.partitions=1\nshare.coordinator.state.topic.replication.factor=1";
    assert!(OFFLOADED.run(small, |c| Box::pin(async {
        for (topic, key, value) in [
            ("__consumer_offsets", "cleanup.policy", "compact,delete"),
            ("__transaction_state", "cleanup.policy", "delete"),
            ("__share_group_state", "cleanup.policy", "compact"),
            ("__share_group_state", "retention.ms", "1000"),
            ("__share_group_state", "retention.bytes", "1000"),
            (LIST, "cleanup.policy", "compact"),
            (LIST, "flush.messages", "100"),
            (LIST, "unclean.leader.election.enable", "true"),
        ] {
            let before = c.topic_config(topic, key).await;
            for value in [Some(value), None] {
                let response = c.ask(1, change((2, topic), &[(key, value)])).await;
                let Response::IncrementalAlterConfigs(body) = response else { panic!("{response:?}") };
                let message = body.responses[0].error_message.as_deref().unwrap_or_default();
                assert!(message.contains(&format!("{topic} needs {key}={before}")), "{key}={value:?}: {message}");
            }
            assert!(c.accepts((2, topic), "segment.ms", "60000").await);
        }
        true
    })));
}
