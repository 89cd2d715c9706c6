//! New certificates for a broker that runs.

use super::{CLUSTER, CONTROLLER, Cluster, env, in_the_real_world, produce, topic};
use broker_client::NewTopic;
use broker_node::{Broker, parse_properties};
use broker_security::{ClientSettings, Connector, TestCertificates};
use broker_types::{NodeId, Silent};
use broker_wire::messages::IncrementalAlterConfigsRequest;
use broker_wire::messages::convert::text;
use broker_wire::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use broker_wire::{ApiKey, Request, Response, decode_response, encode_request, next_frame};
use std::sync::Arc;
use std::time::Duration;

/// A controller, and a broker with the listeners INSIDE for nodes and OUTSIDE for clients.
struct Secured {
    cluster: Cluster,
    broker: Broker,
    old: TestCertificates,
    new: TestCertificates,
}

fn file(cluster: &Cluster, name: &str, content: &str) -> String {
    std::fs::write(cluster.root.path().join(name), content).unwrap();
    cluster.root.path().join(name).display().to_string()
}

impl Secured {
    async fn start(more: &str) -> Secured {
        let (mut cluster, [old, new]) = (Cluster::new(), [(); 2].map(|()| TestCertificates::new().unwrap()));
        cluster.start(CONTROLLER).await;
        let lines = format!(
            "listeners=PLAINTEXT://127.0.0.1:0,INSIDE://127.0.0.1:0,OUTSIDE://127.0.0.1:0\ninter.broker.listener.name=INSIDE\n\
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,INSIDE:SSL,OUTSIDE:SSL\n\
             ssl.keystore.location={}\nssl.truststore.location={}\nlistener.name.outside.ssl.keystore.location={}\n{more}",
            file(&cluster, "old.pem", &old.server),
            file(&cluster, "old-ca.pem", &old.authority),
            file(&cluster, "outside.pem", &old.server),
        );
        let config = cluster.config_with(1, &lines);
        broker_node::format(&env(), &config, CLUSTER).await.unwrap();
        let broker = Broker::start(env(), Arc::new(Silent), config).await.unwrap();
        broker.ready().await;
        Secured { cluster, broker, old, new }
    }

    /// Writes a store, and makes it that of `listener.name.KEY.location`. Returns the reason of a refusal.
    async fn set(&self, key: &str, name: &str, content: &str) -> Result<(), String> {
        let config = AlterableConfig::default().with_name(text(&format!("listener.name.{key}.location")));
        let config = config.with_value(Some(text(&file(&self.cluster, name, content))));
        let resource = AlterConfigsResource::default().with_resource_type(4).with_resource_name(text("1"));
        let body = IncrementalAlterConfigsRequest::default().with_resources(vec![resource.with_configs(vec![config])]);
        let mut connection =
            env().network().connect("127.0.0.1", self.broker.bound_ports()["PLAINTEXT"]).await.unwrap();
        let request = encode_request(1, 1, None, &Request::IncrementalAlterConfigs(body)).unwrap();
        connection.writer.write(request).await.unwrap();
        let mut arrived = bytes::BytesMut::new();
        let frame = loop {
            match next_frame(&mut arrived, 10_000).unwrap() {
                Some(frame) => break frame,
                None => assert_ne!(connection.reader.read(&mut arrived).await.unwrap(), 0),
            }
        };
        let (_, response) = decode_response(ApiKey::IncrementalAlterConfigs, 1, frame).unwrap();
        let Response::IncrementalAlterConfigs(body) = response else { panic!() };
        let result = &body.responses[0];
        if result.error_code == 0 { Ok(()) } else { Err(result.error_message.as_deref().unwrap().to_owned()) }
    }

    /// Whether this authority has signed the certificate of a listener.
    async fn is_signed(&self, listener: &str, by: &TestCertificates) -> bool {
        let settings = parse_properties(&format!(
            "security.protocol=SSL\nssl.endpoint.identification.algorithm=\nssl.truststore.location={}",
            file(&self.cluster, "trusted.pem", &by.authority)
        ));
        let connector =
            Connector::new(env().disk(), ClientSettings::from_properties(&settings).unwrap()).await.unwrap();
        connector.connect(&*env(), "127.0.0.1", self.broker.bound_ports()[listener]).await.is_ok()
    }

    async fn until_signed(&self, listener: &str, by: &TestCertificates) {
        while !self.is_signed(listener, by).await {
            env().sleep(Duration::from_millis(20)).await;
        }
    }
}

#[test]
fn a_renewed_certificate_keeps_its_names_unless_the_file_allows_others() {
    for (more, expected) in [
        ("", Some("see ssl.allow.dn.changes")),
        ("ssl.allow.dn.changes=true", Some("see ssl.allow.san.changes")),
        ("ssl.allow.dn.changes=true\nssl.allow.san.changes=true", None),
    ] {
        in_the_real_world(async move {
            let it = Secured::start(more).await;
            let answer = it.set("outside.ssl.keystore", "other.pem", &it.new.client).await;
            match expected {
                Some(why) => assert!(answer.unwrap_err().contains(why) && it.is_signed("OUTSIDE", &it.old).await),
                None => it.until_signed("OUTSIDE", &it.new).await,
            }
        });
    }
}

#[test]
fn setting_the_same_path_reads_the_file_again() {
    in_the_real_world(async {
        let it = Secured::start("").await;
        assert!(it.set("outside.ssl.keystore", "outside.pem", "half a file").await.is_err());
        assert!(it.is_signed("OUTSIDE", &it.old).await);
        for certificates in [&it.new, &it.old] {
            it.set("outside.ssl.keystore", "outside.pem", &certificates.server).await.unwrap();
            it.until_signed("OUTSIDE", certificates).await;
        }
    });
}

#[test]
fn nodes_change_their_authority_only_in_steps_that_keep_them_connected() {
    in_the_real_world(async {
        let it = Secured::start("").await;
        let keys = async || it.set("inside.ssl.keystore", "new.pem", &it.new.server).await;
        let only_new = async || it.set("inside.ssl.truststore", "new-ca.pem", &it.new.authority).await;
        assert!(keys().await.unwrap_err().contains("add its authority"));
        assert!(only_new().await.unwrap_err().contains("change the certificate first"));
        it.set("inside.ssl.truststore", "both.pem", &[&*it.old.authority, &it.new.authority].concat()).await.unwrap();
        while keys().await.is_err() {
            env().sleep(Duration::from_millis(20)).await;
        }
        it.until_signed("INSIDE", &it.new).await;
        assert_eq!(only_new().await, Ok(()));

        // This leader knows only the new authority, and its follower must show the new certificate.
        let lines = format!(
            "listeners=PLAINTEXT://127.0.0.1:0,INSIDE://127.0.0.1:0\ninter.broker.listener.name=INSIDE\nssl.client.auth=required\n\
             listener.security.protocol.map=CONTROLLER:PLAINTEXT,INSIDE:SSL\nssl.keystore.location={}\nssl.truststore.location={}",
            file(&it.cluster, "2.pem", &it.new.server),
            file(&it.cluster, "2-ca.pem", &it.new.authority),
        );
        let (config, mut cluster) = (it.cluster.config_with(2, &lines), it.cluster);
        broker_node::format(&env(), &config, CLUSTER).await.unwrap();
        cluster.add(2, Broker::start(env(), Arc::new(Silent), config).await.unwrap());
        cluster.nodes[&2].knows_brokers(2).await;
        let wanted = NewTopic {
            name: topic(),
            partitions: None,
            replication_factor: None,
            assignment: [(0, vec![NodeId(2), NodeId(1)])].into(),
            config: [("min.insync.replicas".to_owned(), "2".to_owned())].into(),
        };
        cluster.client().admin().create_topic(&wanted).await.unwrap();
        produce(&cluster.client(), 0..1).await;
    });
}
