//! One node with SASL and ACLs. `admin` is a super user, and `alice` has no rights.

use crate::world::{BROKER, CLUSTER, Raw};
use broker_env::SharedEnv;
use broker_node::{Broker, Config, parse_properties};
use broker_security::{Connector, Mechanism, ScramKeys};
use broker_types::Silent;
use broker_wire::messages::convert::text;
use broker_wire::messages::create_acls_request::AclCreation;
use broker_wire::messages::create_topics_request::CreatableTopic;
use broker_wire::messages::{CreateAclsRequest, CreateTopicsRequest, TopicName};
use sim::{HostId, World};
use std::sync::Arc;
use std::time::Duration;

pub const PATIENCE: Duration = Duration::from_secs(100);

const SETTINGS: &str = r#"
node.id=1
process.roles=broker,controller
listeners=SASL_PLAINTEXT://node:9092,CONTROLLER://node:9093
listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT
controller.listener.names=CONTROLLER
controller.quorum.voters=1@node:9093
log.dirs=/data
metadata.max.idle.interval.ms=0
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512
sasl.mechanism.inter.broker.protocol=PLAIN
sasl.mechanism.controller.protocol=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="hunter2" \
  user_admin="hunter2" user_alice="hunter2";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin
"#;

/// Sends a request and returns the body of its response.
macro_rules! ask {
    ($raw:expr, $api:ident, $version:expr, $body:expr) => {
        match $raw.ask($version, &broker_wire::Request::$api($body), super::secured::PATIENCE).await {
            Some(broker_wire::Response::$api(body)) => body,
            other => panic!("{other:?}"),
        }
    };
}
pub(super) use ask;

#[derive(Clone)]
pub struct Secured {
    pub world: World,
    pub node: HostId,
    pub env: SharedEnv,
}

/// Runs a test on a client's host. The node has the topic `t`.
pub fn secured<F: Future<Output = ()> + 'static>(more: &'static str, test: fn(Secured) -> F) {
    let limits = sim::Config { time_limit: Some(Duration::from_secs(3600)), ..sim::Config::default() };
    let outcome = sim::run(1, limits, move |world| async move {
        let mut config = Config::from_properties(&parse_properties(&format!("{SETTINGS}{more}"))).unwrap().config;
        let keys = ScramKeys::of_password(Mechanism::ScramSha512, "hunter2", "salt".into(), 4096);
        config.security.add_credential("admin", Mechanism::ScramSha512, keys);
        let boot: sim::Boot = Arc::new(move |env, _| {
            let config = config.clone();
            Box::pin(async move {
                broker_node::format(&env, &config, CLUSTER).await.unwrap();
                Broker::start(env, Arc::new(Silent), config).await.unwrap().stopped().await;
            })
        });
        let (node, client) =
            (world.add_node("node", boot), world.add_node("client", Arc::new(|_, _| Box::pin(std::future::pending()))));
        world.start(node);
        world.start(client);
        world.sleep(Duration::from_secs(3)).await;
        let cluster = Secured { env: world.env(client).unwrap(), world, node };
        assert_eq!(ask!(cluster.log_in("admin").await, CreateTopics, 7, creation(&["t"], 1)).topics[0].error_code, 0);
        cluster.sleep(1000).await;
        test(cluster).await;
    });
    outcome.expect_clean();
}

pub fn creation(names: &[&str], partitions: i32) -> CreateTopicsRequest {
    let topic = |name: &&str| {
        CreatableTopic::default()
            .with_name(TopicName(text(name)))
            .with_num_partitions(partitions)
            .with_replication_factor(1)
    };
    CreateTopicsRequest::default().with_topics(names.iter().map(topic).collect())
}

impl Secured {
    pub async fn sleep(&self, ms: u64) {
        self.world.sleep(Duration::from_millis(ms)).await;
    }

    pub async fn connect(&self, to: (&str, u16), mechanism: Mechanism, user: &str, password: &str) -> Option<Raw> {
        let (connection, _) =
            Connector::with_login(mechanism, user, password).connect(&*self.env, to.0, to.1).await.ok()?;
        Some(Raw::of(&self.env, connection))
    }

    pub async fn log_in(&self, user: &str) -> Raw {
        self.connect(BROKER, Mechanism::Plain, user, "hunter2").await.expect("the login works")
    }

    /// Allows `alice` an operation, by Kafka's numbers.
    pub async fn allow(&self, resource_type: i8, name: &str, operation: i8) {
        self.permit(resource_type, name, operation, 3).await;
    }

    pub async fn permit(&self, resource_type: i8, name: &str, operation: i8, permission: i8) {
        let acl = AclCreation::default()
            .with_resource_type(resource_type)
            .with_resource_name(text(name))
            .with_resource_pattern_type(3);
        let acl = acl
            .with_principal(text("User:alice"))
            .with_host(text("*"))
            .with_operation(operation)
            .with_permission_type(permission);
        let created =
            ask!(self.log_in("admin").await, CreateAcls, 3, CreateAclsRequest::default().with_creations(vec![acl]));
        assert_eq!(created.results[0].error_code, 0);
        self.sleep(100).await;
    }
}
