//! Broker keys that change while a broker runs.

use super::cluster::{Cluster, ONE};
use super::requests::{batch, new_member};
use broker_node::KafkaKey;
use broker_types::{ProducerEpoch, ProducerId, ProducerStamp};
use broker_wire::messages::DescribeConfigsRequest;
use broker_wire::messages::convert::text;
use broker_wire::messages::describe_configs_request::DescribeConfigsResource;
use broker_wire::{Request, Response};

const ALL: &str = "";

async fn set(c: &Cluster, broker: &str, key: &str, value: &str) {
    c.sleep(500).await;
    assert!(c.accepts((4, broker), key, value).await, "{key}");
    c.sleep(500).await;
}

macro_rules! holds {
    (|$cluster:ident| $condition:expr) => {
        assert!(ONE.run("", |$cluster| Box::pin(async move { $condition })))
    };
}

#[test]
fn the_limits_of_connections_change_and_the_value_for_one_broker_wins() {
    holds!(|c| {
        for key in ["max.connections.per.ip", "max.connections"] {
            assert!(c.serves_next_to(9).await, "{key}");
            set(c, ALL, key, "5").await;
            assert!(!c.serves_next_to(9).await, "{key}");
            set(c, "1", key, "50").await;
        }
        c.serves_next_to(9).await
    });
}

#[test]
fn a_producer_expires_by_the_new_setting() {
    holds!(|c| {
        let stamp = ProducerStamp { id: ProducerId(7), epoch: ProducerEpoch(0), base_sequence: Some(0) };
        let repeated = batch(c.now(), 1).producer(stamp).build().unwrap();
        c.produce(1, &repeated).await;
        c.sleep(3000).await;
        assert_eq!(c.produce(1, &repeated).await.base_offset, 0);
        set(c, ALL, "producer.id.expiration.ms", "1000").await;
        c.sleep(3000).await;
        c.produce(1, &repeated).await.base_offset == 1
    });
}

#[test]
fn groups_follow_the_new_assignment_interval_within_its_limits() {
    const KEY: &str = "group.consumer.assignment.interval.ms";
    holds!(|c| {
        assert!(!c.accepts((4, ALL), KEY, "15001").await);
        set(c, "1", KEY, "0").await;
        assert_eq!(c.described(32, "g", "consumer.assignment.interval.ms").await.as_deref(), Some("0"));
        c.heartbeat(new_member("a")).await.member_epoch < c.heartbeat(new_member("b")).await.member_epoch
    });
}

#[test]
fn a_broker_describes_each_of_kafkas_keys_once_with_its_source() {
    holds!(|c| {
        set(c, ALL, "max.connections", "900").await;
        let broker = DescribeConfigsResource::default().with_resource_type(4).with_resource_name(text("1"));
        let request = Request::DescribeConfigs(DescribeConfigsRequest::default().with_resources(vec![broker]));
        let Response::DescribeConfigs(response) = c.ask(4, request).await else { panic!() };
        let named =
            |name: &'static str| response.results[0].configs.iter().filter(move |one| one.name.as_str() == name);
        let sources =
            ["max.connections", "node.id", "num.io.threads"].map(|name| named(name).next().unwrap().config_source);
        assert_eq!(sources, [3, 4, 5]);
        assert!(named("ssl.key.password").all(|one| one.is_sensitive && one.value.is_none()));
        KafkaKey::all().iter().all(|key| named(key.name).count() == 1)
    });
}

#[test]
fn a_key_without_an_effect_is_kept_where_kafka_lets_it_change() {
    const OF_LOGINS: &str = "sasl.kerberos.min.time.before.relogin";
    holds!(|c| {
        set(c, ALL, "num.io.threads", "9").await;
        set(c, "1", OF_LOGINS, "58000").await;
        set(c, ALL, "my.plugin.size", "3").await;
        for (broker, key, value) in [
            ("1", "num.io.threads", "0"),
            ("1", OF_LOGINS, "soon"),
            (ALL, OF_LOGINS, "1"),
            ("1", "metrics.num.samples", "3"),
            ("1", "super.users", "User:ann"),
            ("1", "ssl.client.authh", "required"),
            ("1", "max.connection.creation.rate", "3"),
        ] {
            assert!(!c.accepts((4, broker), key, value).await, "{key}");
        }
        for broker in [ALL, "1"] {
            assert_eq!(c.described(4, broker, "num.io.threads").await.as_deref(), Some("9"));
        }
        c.described(4, "1", OF_LOGINS).await.as_deref() == Some("58000")
    });
}

#[test]
fn a_variable_never_becomes_a_password() {
    const KEY: &str = "listener.name.plaintext.ssl.key.password";
    holds!(|c| c.accepts((4, "1"), KEY, "a$b{c}").await && !c.accepts((4, "1"), KEY, "${file:/secrets:ann}").await);
}

#[test]
fn a_batch_must_fit_a_segment_and_only_minus_one_is_no_timestamp() {
    holds!(|c| {
        set(c, ALL, "log.segment.bytes", "1048576").await;
        set(c, ALL, "message.max.bytes", "3000000").await;
        set(c, ALL, "log.message.timestamp.before.max.ms", "60000").await;
        let error = async |timestamp, words| c.produce(1, &batch(timestamp, words).build().unwrap()).await.error_code;
        [error(c.now(), 200_000).await, error(-5, 1).await, error(-1, 1).await] == [18, 32, 0]
    });
}

#[test]
fn a_producer_expires_although_its_broker_keeps_restarting() {
    assert!(ONE.run("producer.id.expiration.ms=30000", |c| Box::pin(async move {
        let stamp = ProducerStamp { id: ProducerId(7), epoch: ProducerEpoch(0), base_sequence: Some(0) };
        let (repeated, mut offsets) = (batch(1, 1).producer(stamp).build().unwrap(), Vec::new());
        for _ in 0..6 {
            offsets.push(c.produce(1, &repeated).await.base_offset);
            c.world.restart(c.host(1));
            c.sleep(14_000).await;
        }
        assert!(offsets.contains(&1), "{offsets:?}");
        offsets[..3] == [0; 3]
    })));
}

#[test]
fn the_least_lag_of_compaction_cannot_exceed_the_greatest() {
    holds!(|c| {
        for (resource, start) in [((2, "t"), ""), ((4, ALL), "log.cleaner.")] {
            let [min, max] = ["min", "max"].map(|end| format!("{start}{end}.compaction.lag.ms"));
            assert!(c.accepts(resource, &max, "5").await && c.accepts(resource, &min, "5").await);
            assert!(!c.accepts(resource, &min, "6").await && !c.accepts(resource, &max, "4").await);
        }
        !c.accepts((4, "1"), "log.cleaner.min.compaction.lag.ms", "6").await
    });
}
