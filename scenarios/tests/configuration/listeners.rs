//! Several listeners, and their security protocols.

use super::cluster::{BROKER_PORT, Cluster, TWO};
use broker_node::{Config, parse_properties};
use broker_types::ErrorCode;
use broker_wire::messages::convert::text;
use broker_wire::messages::{ApiKey, DescribeClusterRequest, FindCoordinatorRequest, MetadataRequest};
use broker_wire::{Request, Response};
use sim::TapVerdict;

/// The addresses in the responses to Metadata, DescribeCluster and FindCoordinator.
async fn addresses(cluster: &Cluster, port: u16) -> Vec<String> {
    let mut found = Vec::new();
    for request in [
        Request::Metadata(MetadataRequest::default()),
        Request::DescribeCluster(DescribeClusterRequest::default()),
        Request::FindCoordinator(FindCoordinatorRequest::default().with_key(text("g"))),
    ] {
        match cluster.ask_at(1, port, 1, request).await {
            Response::Metadata(body) => found.extend(body.brokers.into_iter().map(|one| (one.host, one.port))),
            Response::DescribeCluster(body) => found.extend(body.brokers.into_iter().map(|one| (one.host, one.port))),
            Response::FindCoordinator(body) => found.push((body.host, body.port)),
            other => panic!("{other:?}"),
        }
    }
    found.iter().map(|(host, port)| format!("{}:{port}", host.as_str())).collect()
}

#[test]
fn each_listener_advertises_its_own_addresses() {
    let setup = TWO.with(
        "listeners=OUTSIDE://node-{id}:9092,INSIDE://node-{id}:9094,HIDDEN://node-{id}:9095\n\
         advertised.listeners=OUTSIDE://public-{id}:19092,INSIDE://node-{id}:9094",
    );
    assert!(setup.run("inter.broker.listener.name=INSIDE", |cluster| Box::pin(async {
        let coordinator = cluster.partitions("__consumer_offsets").await[0].leader_id.0;
        for (port, host, advertised) in [(9092, "public", 19092), (9094, "node", 9094), (9095, "public", 19092)] {
            let expected = [1, 2, 1, 2, coordinator].map(|id| format!("{host}-{id}:{advertised}"));
            assert_eq!(addresses(cluster, port).await, expected);
        }
        !cluster.watch(9094, ApiKey::Fetch, TapVerdict::Pass, 1000).await.is_empty()
    })));
}

#[test]
fn a_leader_without_the_clients_listener_is_not_named() {
    assert!(TWO.run("listeners=INSIDE://node-{id}:9094,ONLY_{id}://node-{id}:9092", |cluster| Box::pin(async {
        let mut found = Vec::new();
        for version in [5, 6] {
            let request = Request::Metadata(MetadataRequest::default().with_topics(None));
            let Response::Metadata(body) = cluster.ask_at(2, BROKER_PORT, version, request).await else { panic!() };
            let partition = &body.topics[0].partitions[0];
            assert_eq!((body.brokers.len(), partition.leader_id.0, partition.offline_replicas.len()), (1, -1, 1));
            found.push(partition.error_code);
        }
        found == [ErrorCode::LeaderNotAvailable.code(), ErrorCode::ListenerNotFound.code()]
    })));
}

#[test]
fn each_listener_needs_the_settings_of_its_protocol() {
    let sample = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL";
    for (line, map, expected) in [
        ("", sample, "accepted"),
        ("listeners=OUT://:1", "", "accepted"),
        ("listeners=SSL://:1", "SSL:PLAINTEXT", "accepted"),
        ("listeners=SSL://:1", sample, "needs a key and a certificate (listener SSL)"),
        ("listeners=SSL://:1", "CONTROLLER:PLAINTEXT", "ssl.keystore.location: missing"),
        ("listeners=PLAINTEXT://:1,sasl_ssl://:2", "", "\"GSSAPI\" is not supported"),
        ("listeners=Out://:1", "oUT : sasl_plaintext,CONTROLLER:PLAINTEXT", "SCRAM-SHA-512 (listener Out)"),
        ("", "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT", "(listener PLAINTEXT)"),
        ("", "CONTROLLER:SASL_PLAINTEXT", "sasl.mechanism.controller.protocol"),
        ("security.inter.broker.protocol=SSL", "", "invalid value `SSL`"),
        ("listener.name.plaintxet.ssl.client.auth=required", "", "no such listener"),
        ("listener.name.plaintext.plain.ssl.client.auth=required", "", "no such listener or SASL mechanism"),
        ("authorizer.class.name=Strict", "", "expected org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("listeners=OUT://:1", "OTU:SSL", "listener OUT has no security protocol"),
        ("listeners=OUT://:1", "OUT:TLS", "invalid value `OUT:TLS`"),
        ("listeners=OUT://:1", "OUT:SSL,OUT:PLAINTEXT", "one protocol for each listener"),
    ] {
        let properties = parse_properties(&format!(
            "node.id=1\nprocess.roles=broker\ncontroller.quorum.voters=2@a:1\ncontroller.listener.names=CONTROLLER\n\
             listener.security.protocol.map={map}\n{line}"
        ));
        let result = Config::from_properties(&properties).map_or_else(|error| error.to_string(), |_| "accepted".into());
        assert!(result.contains(expected), "{line} with {map}: {result}");
    }
}
