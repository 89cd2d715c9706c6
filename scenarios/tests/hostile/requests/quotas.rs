//! The quotas of changes and of connections. The workload `access` exceeds those of bytes.

use super::secured::{Secured, ask, creation, secured};
use crate::world::BROKER;
use broker_security::Mechanism;
use broker_wire::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use broker_wire::messages::convert::text;
use broker_wire::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest, FindCoordinatorRequest};

async fn set_default(cluster: &Secured, kind: &str, key: &str, value: f64) -> i16 {
    set(cluster, kind, None, key, value).await
}

async fn set(cluster: &Secured, kind: &str, name: Option<&str>, key: &str, value: f64) -> i16 {
    let entity = vec![EntityData::default().with_entity_type(text(kind)).with_entity_name(name.map(text))];
    let entry = EntryData::default()
        .with_entity(entity)
        .with_ops(vec![OpData::default().with_key(text(key)).with_value(value)]);
    let body = AlterClientQuotasRequest::default().with_entries(vec![entry]);
    let error = ask!(cluster.log_in("admin").await, AlterClientQuotas, 1, body).entries[0].error_code;
    cluster.sleep(100).await;
    error
}

#[test]
fn topics_beyond_the_quota_are_refused_until_the_client_has_waited() {
    secured("", |cluster| async move {
        assert_eq!(set_default(&cluster, "user", "connection_creation_rate", 1.0).await, 42);
        assert_eq!(set_default(&cluster, "user", "controller_mutation_rate", 1.0).await, 0);
        let mut admin = cluster.log_in("admin").await;
        let entries = ask!(admin, DescribeClientQuotas, 1, DescribeClientQuotasRequest::default()).entries.unwrap();
        assert_eq!((entries.len(), entries[0].values[0].key.as_str()), (1, "controller_mutation_rate"));
        let first = ask!(admin, CreateTopics, 7, creation(&["a", "b"], 15));
        assert_eq!((first.topics[0].error_code, first.topics[1].error_code, first.throttle_time_ms), (0, 89, 5000));
        let began = cluster.env.mono();
        assert_eq!(ask!(admin, CreateTopics, 7, creation(&["b"], 1)).topics[0].error_code, 0);
        assert!(cluster.env.mono().since(began).as_millis() >= 4990, "the connection was not read");
    });
}

#[test]
fn an_address_gets_the_connections_of_its_quota() {
    secured("", |cluster| async move {
        assert_eq!(set_default(&cluster, "ip", "connection_creation_rate", 1.0).await, 0);
        let mut admitted = 0;
        while admitted < 99 && cluster.connect(BROKER, Mechanism::Plain, "alice", "hunter2").await.is_some() {
            admitted += 1;
        }
        assert_eq!(admitted, 10);
        cluster.sleep(11_000).await;
        cluster.log_in("alice").await;
    });
}

#[test]
fn only_the_valid_changes_of_a_client_count_and_an_accepted_one_is_not_delayed() {
    secured("offsets.topic.replication.factor=1", |cluster| async move {
        set_default(&cluster, "user", "controller_mutation_rate", 1.0).await;
        let (mut admin, began) = (cluster.log_in("admin").await, cluster.env.mono());
        ask!(admin, FindCoordinator, 3, FindCoordinatorRequest::default().with_key(text("g")));
        cluster.sleep(200).await;
        let mut wide = creation(&["wide"], 30);
        wide.topics[0].replication_factor = 9;
        assert_eq!(ask!(admin, CreateTopics, 7, wide).topics[0].error_code, 38);
        let valid = ask!(admin, CreateTopics, 7, creation(&["a"], 30));
        assert_eq!((valid.topics[0].error_code, valid.throttle_time_ms), (0, 0));
        assert_eq!(ask!(admin, CreateTopics, 7, creation(&["b"], 1)).topics[0].error_code, 89);
        assert!(cluster.env.mono().since(began).as_millis() < 1000);
    });
}

#[test]
fn a_quota_fits_its_type() {
    secured("", |cluster| async move {
        assert_eq!(set_default(&cluster, "user", "producer_byte_rate", 1e19).await, 42);
        assert_eq!(set_default(&cluster, "ip", "connection_creation_rate", 2_147_483_648.0).await, 42);
        assert_eq!(set_default(&cluster, "ip", "connection_creation_rate", 2_147_483_647.0).await, 0);
    });
}

#[test]
fn a_quota_applies_to_any_spelling_of_its_address() {
    secured("", |cluster| async move {
        let address = format!("0:0:0:0:0:ffff:{}", cluster.world.ip(cluster.world.find("client").unwrap()));
        assert_eq!(set(&cluster, "ip", Some(&address), "connection_creation_rate", 1.0).await, 0);
        for count in 1..=11 {
            assert_eq!(cluster.connect(BROKER, Mechanism::Plain, "alice", "hunter2").await.is_some(), count <= 10);
        }
    });
}
