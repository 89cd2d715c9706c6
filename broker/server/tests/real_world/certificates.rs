//! Certificates as other tools make them, at both ends of one connection. tests/data/certificates/make.sh describes each.

use super::{CLUSTER, CONTROLLER, Cluster, env, in_the_real_world};
use broker_node::{Broker, parse_properties};
use broker_security::*;
use broker_wire::messages::convert::text;
use broker_wire::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use broker_wire::messages::{CreateAclsRequest, IncrementalAlterConfigsRequest, create_acls_request::AclCreation};
use broker_wire::{Request, Response};

struct NoUsers;

impl Credentials for NoUsers {
    fn scram(&self, _: &str, _: Mechanism) -> Option<ScramKeys> {
        None
    }

    fn api_versions(&self, _: i16) -> broker_wire::Response {
        unreachable!("there is no login")
    }
}

fn stores(own: &str, trusted: &str) -> String {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/certificates");
    format!(
        "ssl.keystore.location={folder}/{own}\nssl.keystore.password=hunter2\nssl.truststore.location={folder}/{trusted}\n\
         ssl.truststore.password=hunter2\nssl.client.auth=required\n"
    )
}

async fn connector(settings: &str) -> Result<Connector, SettingError> {
    let settings = ClientSettings::from_properties(&parse_properties(&format!("security.protocol=SSL\n{settings}")))?;
    Connector::new(env().disk(), settings).await
}

/// The client's principal, or the errors.
async fn handshake(server: &str, client: &str) -> Result<String, String> {
    let (env, server) = (env(), parse_properties(server));
    let settings = ListenerSettings::read(Protocol::Ssl, &|key| server.get(key).map(String::as_str)).unwrap();
    let gate =
        Gate::new(env.disk(), broker_wire::Listener::Broker, &settings).await.map_err(|error| error.to_string())?;
    let connector = connector(client).await.map_err(|error| error.to_string())?;
    let mut listener = env.network().listen("127.0.0.1", 0).await.unwrap();
    let port = listener.local_addr().port();
    let connecting = tokio::spawn(async move { connector.connect(&*super::env(), "127.0.0.1", port).await });
    match (gate.admit(&*env, &NoUsers, listener.accept().await.unwrap(), 1000).await, connecting.await.unwrap()) {
        (Ok(admitted), _) => Ok(admitted.session.principal.to_string()),
        (Err(refused), client) => Err(format!("{refused:?} {:?}", client.err())),
    }
}

/// Each row has a key store, the other end's trust store, and a subject or a part of the error. It must hold in both directions.
fn assert_rows(rows: &[(&str, &str, Result<&str, &str>)]) {
    in_the_real_world(async {
        for (own, trusted, expected) in rows {
            let checked = stores(own, "root.pem");
            let checking = stores("node.pem", trusted) + "ssl.endpoint.identification.algorithm=";
            match (handshake(&checking, &checked).await, handshake(&checked, &checking).await, expected) {
                (Ok(name), Ok(_), Ok(subject)) if name == format!("User:{subject}") => {}
                (Err(one), Err(other), Err(word)) if one.contains(word) && other.contains(word) => {}
                other => panic!("{own} with {trusted}: {other:?}"),
            }
        }
    });
}

#[test]
fn only_an_authority_can_sign_for_others() {
    assert_rows(&[
        ("forged.pem", "own.pem", Err("not an authority")),
        ("own.pem", "own.pem", Ok("CN=own")),
        ("ann.pem", "chain.p12", Err("UnknownIssuer")),
        ("node.pem", "chain.p12", Ok("CN=node")),
        ("below-middle.pem", "root.pem", Ok("CN=bob")),
        ("below-unfit.pem", "root.pem", Err("keyCertSign")),
        ("below-unfit.pem", "unfit.pem", Err("keyCertSign")),
        ("no-signature.pem", "root.pem", Err("digitalSignature")),
    ]);
}

#[test]
fn what_java_takes_is_admitted_or_refused_with_the_reason() {
    assert_rows(&[
        ("root.pem", "root.pem", Ok("CN=root")),
        ("ann.pem", "ann.pem", Ok("CN=ann")),
        ("keytool.p12", "keytool.p12", Ok("CN=keytool")),
        ("version-1.pem", "root.pem", Err("version 1")),
        ("p-521.pem", "root.pem", Err("P-521")),
        ("sha-512.pem", "root.pem", Err("SHA-512")),
    ]);
}

#[test]
fn an_unreadable_certificate_in_a_trust_store_is_an_error() {
    in_the_real_world(async {
        let good = include_str!("../data/certificates/root.pem").replace('\n', " ");
        let store =
            format!("ssl.truststore.certificates={good} -----BEGIN CERTIFICATE----- AAAA -----END CERTIFICATE-----");
        assert!(connector(&store).await.unwrap_err().to_string().contains("certificate number 2"));
    });
}

/// The names are those that Java's `X500Principal.getName()` returns.
#[test]
fn a_certificate_has_the_same_name_as_in_kafka() {
    assert_rows(&[
        ("device.pem", "root.pem", Ok("CN=device,2.5.4.5=#130431323334")),
        ("signs.pem", "root.pem", Ok(r"CN=\ \ zoë\ ,O=x\,y+OU=a\=b\#c,1.2.840.113549.1.9.1=#1603614062,DC=org")),
        ("long-serial.pem", "root.pem", Ok("CN=long")),
    ]);
}

/// `None` if the connection is refused.
async fn ask(port: u16, own: &str, version: i16, request: Request) -> Option<Response> {
    let connector = connector(&stores(own, "root.pem")).await.unwrap();
    let (mut connection, _) = connector.connect(&*env(), "127.0.0.1", port).await.ok()?;
    connection.writer.write(broker_wire::encode_request(version, 1, None, &request).unwrap()).await.ok()?;
    let mut arrived = bytes::BytesMut::new();
    loop {
        if let Some(frame) = broker_wire::next_frame(&mut arrived, 1 << 20).unwrap() {
            return Some(broker_wire::decode_response(request.api_key(), version, frame).unwrap().1);
        }
        connection.reader.read(&mut arrived).await.ok().filter(|count| *count > 0)?;
    }
}

async fn start(cluster: &Cluster, id: i32, more: &str) -> Broker {
    let secured = stores("node.pem", "root.pem") + "listener.security.protocol.map=CONTROLLER:SSL,PLAINTEXT:SSL\n";
    let config = cluster.config_with(id, &(secured + more));
    broker_node::format(&env(), &config, CLUSTER).await.unwrap();
    let node = Broker::start(env(), std::sync::Arc::new(broker_types::Silent), config).await.unwrap();
    node.ready().await;
    node
}

#[test]
fn acls_apply_under_kafkas_spelling_and_the_former_one_also_when_forwarded() {
    in_the_real_world(async {
        let more =
            "super.users=User:CN=node\nauthorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        let cluster = Cluster::new();
        let (_controller, broker) = (start(&cluster, CONTROLLER, more).await, start(&cluster, 1, more).await);
        let create = async |own: &str, principal: &str, permission: i8| {
            let acl = AclCreation::default().with_resource_type(4).with_resource_name(text("kafka-cluster"));
            let acl = acl.with_resource_pattern_type(3).with_principal(text(principal)).with_host(text("*"));
            let body = CreateAclsRequest::default()
                .with_creations(vec![acl.with_operation(2).with_permission_type(permission)]);
            let answer = ask(broker.bound_ports()["PLAINTEXT"], own, 3, Request::CreateAcls(body)).await;
            matches!(answer.unwrap(), Response::CreateAcls(body) if body.results[0].error_code == 0)
        };
        assert!(!create("device.pem", "User:x", 3).await);
        assert!(create("node.pem", "User:CN=device,SERIALNUMBER=1234", 3).await);
        while !create("device.pem", "User:x", 3).await {}
        assert!(create("node.pem", "User:CN=device,2.5.4.5=#130431323334", 2).await);
        assert!(!create("device.pem", "User:x", 3).await);
    });
}

#[test]
fn a_controller_without_a_quorum_keeps_a_removed_authority_out() {
    in_the_real_world(async {
        let (cluster, absent) = (Cluster::new(), super::ports::Reserved::new(0).unwrap());
        let (port, both) = (cluster.controller_port.port(), cluster.root.path().join("both.pem"));
        let trusted = [include_str!("../data/certificates/root.pem"), include_str!("../data/certificates/own.pem")];
        std::fs::write(&both, trusted.concat()).unwrap();
        let more = format!("ssl.truststore.location={}\n", both.display());
        let mut controller = start(&cluster, CONTROLLER, &more).await;
        let admits = async |own| ask(port, own, 0, Request::ApiVersions(Default::default())).await.is_some();
        assert!(admits("own.pem").await);
        let only_root = AlterableConfig::default()
            .with_name(text("listener.name.controller.ssl.truststore.location"))
            .with_value(Some(text(&parse_properties(&stores("", "root.pem"))["ssl.truststore.location"])));
        let own =
            AlterConfigsResource::default().with_resource_type(4).with_resource_name(text(&CONTROLLER.to_string()));
        let change = IncrementalAlterConfigsRequest::default().with_resources(vec![own.with_configs(vec![only_root])]);
        while admits("own.pem").await {
            ask(port, "node.pem", 1, Request::IncrementalAlterConfigs(change.clone())).await;
        }
        controller.shutdown().await;
        while std::net::TcpStream::connect(("127.0.0.1", port)).is_ok() {
            tokio::task::yield_now().await;
        }
        let voters = format!("controller.quorum.voters={CONTROLLER}@127.0.0.1:{port},7@127.0.0.1:{}", absent.port());
        let _alone = start(&cluster, CONTROLLER, &(more + &voters)).await;
        assert_eq!([admits("node.pem").await, admits("own.pem").await], [true, false]);
    });
}

#[test]
fn the_usual_settings_of_java_leave_a_listener_with_tls_1_3() {
    in_the_real_world(async {
        let usual = "ssl.protocol=TLSv1.2\nssl.keymanager.algorithm=PKIX\nssl.secure.random.implementation=SHA1PRNG";
        let client = stores("ann.pem", "root.pem") + "ssl.enabled.protocols=TLSv1.3";
        assert_eq!(handshake(&(stores("node.pem", "root.pem") + usual), &client).await.as_deref(), Ok("User:CN=ann"));
        assert!(parse_properties(usual).iter().all(|(key, value)| broker_node::Config::check_key(key, value).is_ok()));
    });
}
