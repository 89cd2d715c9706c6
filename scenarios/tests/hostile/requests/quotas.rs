//! The quotas of changes and of connections. The workload `access` exceeds those of bytes.

use super::secured::{Secured, ask, creation, secured};
use crate::world::BROKER;
use broker_security::Mechanism;
use broker_wire::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use broker_wire::messages::convert::text;
use broker_wire::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};

async fn set_default(cluster: &Secured, kind: &str, key: &str, value: f64) -> i16 {
    let entity = vec![EntityData::default().with_entity_type(text(kind)).with_entity_name(None)];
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
