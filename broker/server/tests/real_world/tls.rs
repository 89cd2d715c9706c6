//! A broker and a controller that have TLS, and know each other by their certificates.

use super::{CLUSTER, CONTROLLER, Cluster, env, in_the_real_world};
use base64::prelude::{BASE64_STANDARD as BASE64, Engine};
use broker_node::{Broker, parse_properties};
use broker_security::{ClientSettings, Connector, TestCertificates};
use broker_types::Silent;
use broker_wire::messages::DescribeAclsRequest;
use broker_wire::{ApiKey, Request, Response, decode_response, encode_request, next_frame};
use p12_keystore::{Certificate, KeyStore, KeyStoreEntry, PrivateKey, PrivateKeyChain};
use std::sync::Arc;

/// The contents of the blocks of a PEM text.
fn blocks(pem: &str) -> Vec<Vec<u8>> {
    let bodies = pem.split("-----").skip(2).step_by(4);
    bodies.map(|body| BASE64.decode(body.split_whitespace().collect::<String>()).unwrap()).collect()
}

/// One line, as in a properties file.
fn inline(label: &str, der: &[u8]) -> String {
    format!("-----BEGIN {label}----- {} -----END {label}-----", BASE64.encode(der))
}

fn pkcs12(entry: KeyStoreEntry) -> Vec<u8> {
    let mut store = KeyStore::new();
    store.add_entry("one", entry);
    store.writer("hunter2").encryption_iterations(10).mac_iterations(10).write().unwrap()
}

/// The error code of DescribeAcls, which needs a right. `None` if the connection is refused.
async fn describes_acls(host: &str, port: u16, settings: &str) -> Option<i16> {
    let (env, settings) = (env(), ClientSettings::from_properties(&parse_properties(settings)).unwrap());
    let (mut connection, _) =
        Connector::new(env.disk(), settings).await.unwrap().connect(&*env, host, port).await.ok()?;
    let all = DescribeAclsRequest::default().with_resource_type_filter(1).with_pattern_type_filter(1).with_operation(1);
    let request = encode_request(3, 1, None, &Request::DescribeAcls(all.with_permission_type(1))).unwrap();
    connection.writer.write(request).await.ok()?;
    let mut arrived = bytes::BytesMut::new();
    loop {
        if let Some(frame) = next_frame(&mut arrived, 1000).ok()? {
            let Response::DescribeAcls(body) = decode_response(ApiKey::DescribeAcls, 3, frame).ok()?.1 else {
                return None;
            };
            return Some(body.error_code);
        }
        connection.reader.read(&mut arrived).await.ok().filter(|count| *count > 0)?;
    }
}

#[test]
fn a_cluster_with_tls_admits_only_the_certificates_that_it_trusts() {
    in_the_real_world(async {
        let (cluster, ours, foreign) =
            (Cluster::new(), TestCertificates::new().unwrap(), TestCertificates::new().unwrap());
        let file = |name: &str, bytes: &[u8]| {
            std::fs::write(cluster.root.path().join(name), bytes).unwrap();
            cluster.root.path().join(name).display().to_string()
        };
        let (server, authority) = (blocks(&ours.server), &blocks(&ours.authority)[0]);
        let chain = PrivateKeyChain::new(
            "id",
            PrivateKey::from_der(&server[0]).unwrap(),
            [Certificate::from_der(&server[1]).unwrap()],
        );
        let keys = file("keys.p12", &pkcs12(KeyStoreEntry::PrivateKeyChain(chain)));
        let trusted =
            file("trusted.p12", &pkcs12(KeyStoreEntry::Certificate(Certificate::from_der(authority).unwrap())));
        let cipher =
            pkcs8::pkcs5::pbes2::Parameters::generate_pbkdf2_sha256_aes256cbc(10, b"saltsalt", [7; 16]).unwrap();
        let encrypted =
            pkcs8::PrivateKeyInfoRef::try_from(&server[0][..]).unwrap().encrypt_with_params(cipher, "hunter2").unwrap();
        let common = "listener.security.protocol.map=CONTROLLER:SSL\nssl.client.auth=required\nsuper.users=User:BROKER\n\
            ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/U\nauthorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        let controller = format!(
            "{common}\nssl.keystore.type=PKCS12\nssl.keystore.location={keys}\nssl.keystore.password=hunter2\n\
             ssl.truststore.type=PKCS12\nssl.truststore.location={trusted}\nssl.truststore.password=hunter2"
        );
        let broker = format!(
            "{common}\nlisteners=SSL://0.0.0.0:0\nadvertised.listeners=SSL://127.0.0.1:0\nsecurity.inter.broker.protocol=SSL\n\
             ssl.keystore.key={}\nssl.key.password=hunter2\nssl.keystore.certificate.chain={}\nssl.truststore.certificates={}\n\
             listener.name.ssl.ssl.cipher.suites=TLS_AES_256_GCM_SHA384,TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
            inline("ENCRYPTED PRIVATE KEY", encrypted.as_bytes()),
            inline("CERTIFICATE", &server[1]),
            inline("CERTIFICATE", authority),
        );
        let start = async |id: i32, more: &str| {
            let config = cluster.config_with(id, more);
            broker_node::format(&env(), &config, CLUSTER).await.unwrap();
            Broker::start(env(), Arc::new(Silent), config).await
        };
        let java_store = file("old.jks", &[0xfe, 0xed, 0xfe, 0xed, 0, 0, 0, 2]);
        for (line, expected) in [
            ("ssl.keystore.password=hunter3".to_owned(), "with this password"),
            (format!("ssl.keystore.location={java_store}"), "keytool -importkeystore"),
        ] {
            let error = start(CONTROLLER, &format!("{controller}\n{line}")).await.err().unwrap().to_string();
            assert!(error.contains(expected) && !error.contains("hunter"), "{error}");
        }
        let (_controller, broker) = (start(CONTROLLER, &controller).await.unwrap(), start(1, &broker).await.unwrap());
        broker.ready().await;

        let own = |name: &str, pem: &str| format!("ssl.keystore.location={}", file(name, pem.as_bytes()));
        let tls =
            format!("security.protocol=SSL\nssl.truststore.location={}", file("ca.pem", ours.authority.as_bytes()));
        let node = own("server.pem", &ours.server);
        let mut cases = vec![
            ("127.0.0.1", node.clone(), Some(0)),
            ("127.0.0.1", format!("{node}\nssl.protocol=TLSv1.2"), Some(0)),
            (
                "127.0.0.1",
                format!("{node}\nssl.enabled.protocols=TLSv1.3\nssl.cipher.suites=TLS_AES_128_GCM_SHA256"),
                None,
            ),
            ("127.0.0.1", own("client.pem", &ours.client), Some(31)),
            ("127.0.0.1", own("foreign.pem", &foreign.server), None),
            (
                "127.0.0.1",
                format!("{node}\nssl.truststore.location={}", file("other.pem", foreign.authority.as_bytes())),
                None,
            ),
            ("127.0.0.1", String::new(), None),
            ("127.0.0.1", "security.protocol=PLAINTEXT".to_owned(), None),
        ];
        // Only Linux has more loopback addresses than the certificate.
        if cfg!(target_os = "linux") {
            cases.extend([
                ("127.0.0.2", node.clone(), None),
                ("127.0.0.2", format!("{node}\nssl.endpoint.identification.algorithm="), Some(0)),
            ]);
        }
        for (host, more, expected) in cases {
            assert_eq!(
                describes_acls(host, broker.bound_ports()["SSL"], &format!("{tls}\n{more}")).await,
                expected,
                "{host} {more}"
            );
        }
    });
}
