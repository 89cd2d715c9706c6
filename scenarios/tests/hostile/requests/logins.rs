//! SASL. `secured.rs` sets `sasl.enabled.mechanisms=`, `sasl.jaas.config=`, `sasl.mechanism.inter.broker.protocol=` and
//! `sasl.mechanism.controller.protocol=`; without them, its node would not start.

use super::secured::{PATIENCE, ask, secured};
use crate::world::{BROKER, Raw, Received};
use broker_security::{Mechanism, ScramKeys};
use broker_wire::Request;
use broker_wire::messages::alter_user_scram_credentials_request::{ScramCredentialDeletion, ScramCredentialUpsertion};
use broker_wire::messages::convert::text;
use broker_wire::messages::describe_configs_request::DescribeConfigsResource;
use broker_wire::messages::*;
use std::time::Duration;

/// Returns the error code and the lifetime of the session.
async fn plain(raw: &mut Raw, message: &'static str) -> (i16, i64) {
    assert_eq!(
        ask!(raw, SaslHandshake, 1, SaslHandshakeRequest::default().with_mechanism(text("PLAIN"))).error_code,
        0
    );
    let answer = ask!(raw, SaslAuthenticate, 2, SaslAuthenticateRequest::default().with_auth_bytes(message.into()));
    (answer.error_code, answer.session_lifetime_ms)
}

async fn is_served(raw: &mut Raw) -> bool {
    raw.ask(12, &Request::Metadata(MetadataRequest::default()), PATIENCE).await.is_some()
}

#[test]
fn a_cluster_with_sasl_admits_only_its_users() {
    let settings = "connection.failed.authentication.delay.ms=700\nconnections.max.reauth.ms=5000\nsasl.server.max.receive.size=1000";
    secured(settings, |cluster| async move {
        let open = async || Raw::open(&cluster.env, BROKER).await.unwrap();
        for wrong in ["\0alice\0hunter3", "\0nobody\0hunter2", "admin\0alice\0hunter2", "alice"] {
            let (mut raw, began) = (open().await, cluster.env.mono());
            assert_eq!(plain(&mut raw, wrong).await.0, 58, "{wrong:?}");
            assert!(cluster.env.mono().since(began) >= Duration::from_millis(700) && !is_served(&mut raw).await);
        }
        assert!(cluster.connect(BROKER, Mechanism::ScramSha512, "admin", "hunter3").await.is_none());
        assert!(
            cluster.connect(BROKER, Mechanism::ScramSha256, "admin", "hunter2").await.is_none(),
            "it is not enabled"
        );

        let (mut large, mut slow) = (open().await, open().await);
        assert!(large.send(1001_u32.to_be_bytes().to_vec()).await && slow.send(1000_u32.to_be_bytes().to_vec()).await);
        assert!(matches!(large.frame(Duration::from_secs(1)).await, Received::Closed));
        assert!(matches!(slow.frame(Duration::from_secs(29)).await, Received::Nothing));
        assert!(matches!(slow.frame(Duration::from_secs(2)).await, Received::Closed));

        let [mut renews, mut forgets, mut changes] = [open().await, open().await, open().await];
        for raw in [&mut renews, &mut forgets, &mut changes] {
            assert_eq!(plain(raw, "\0alice\0hunter2").await, (0, 5000));
        }
        cluster.sleep(4000).await;
        assert_eq!(plain(&mut renews, "\0alice\0hunter2").await, (0, 5000));
        assert_eq!(plain(&mut changes, "\0admin\0hunter2").await.0, 58);
        cluster.sleep(2000).await;
        assert_eq!([is_served(&mut renews).await, is_served(&mut forgets).await], [true, false]);
    });
}

#[test]
fn a_scram_user_can_log_in_from_its_creation_to_its_deletion() {
    secured("", |cluster| async move {
        let (mut admin, mechanism) = (cluster.log_in("admin").await, Mechanism::ScramSha512);
        let bob = ScramCredentialUpsertion::default().with_name(text("bob")).with_mechanism(2).with_salt("s".into());
        let bob = bob.with_salted_password(ScramKeys::salted_password(mechanism, "pw", b"s", 4096).into());
        let set = |iterations| {
            AlterUserScramCredentialsRequest::default().with_upsertions(vec![bob.clone().with_iterations(iterations)])
        };
        let deletion = ScramCredentialDeletion::default().with_name(text("bob")).with_mechanism(2);
        let delete = AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion]);
        for (change, error, exists) in
            [(set(1), 93, false), (set(4096), 0, true), (delete.clone(), 0, false), (delete, 91, false)]
        {
            assert_eq!(ask!(admin, AlterUserScramCredentials, 0, change).results[0].error_code, error);
            cluster.sleep(100).await;
            assert_eq!(cluster.connect(BROKER, mechanism, "bob", "pw").await.is_some(), exists);
            let users =
                ask!(admin, DescribeUserScramCredentials, 0, DescribeUserScramCredentialsRequest::default()).results;
            assert_eq!(users.iter().any(|one| one.user.as_str() == "bob"), exists);
        }
    });
}

#[test]
fn no_description_of_settings_has_a_password() {
    secured("ssl.key.password=hunter2\nlistener.name.controller.ssl.keystore.password=hunter2", |cluster| async move {
        let own = DescribeConfigsResource::default()
            .with_resource_type(4)
            .with_resource_name(text("1"))
            .with_configuration_keys(None);
        let body = DescribeConfigsRequest::default().with_resources(vec![own]).with_include_synonyms(true);
        let described = format!("{:?}", ask!(cluster.log_in("admin").await, DescribeConfigs, 4, body));
        assert!(described.contains("sasl.jaas.config") && !described.contains("hunter2"));
    });
}
