//! The users from `format`, after one of them was deleted.

use super::cluster::{CONTROLLER_PORT, Cluster, QUORUM};
use crate::world::Raw;
use broker_security::{Connector, Mechanism};
use broker_wire::Request;
use broker_wire::messages::alter_user_scram_credentials_request::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion,
};
use broker_wire::messages::convert::text;
use std::time::Duration;

const SCRAM: &str = "# with SCRAM users\nlistener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT\n\
    sasl.enabled.mechanisms=SCRAM-SHA-256\nsasl.mechanism.controller.protocol=SCRAM-SHA-256\n\
    sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=node password=first;";

async fn log_in(c: &Cluster, id: i32, user: &str) -> Option<Raw> {
    let connector = Connector::with_login(Mechanism::ScramSha256, user, "first");
    c.as_client(|env| async move {
        let (connection, _) = connector.connect(&*env, &format!("node-{id}"), CONTROLLER_PORT).await.ok()?;
        Some(Raw::of(&env, connection))
    })
    .await
}

async fn is_answered(c: &Cluster, mut raw: Raw, request: Request) -> bool {
    c.as_client(|_| async move { raw.ask(0, &request, Duration::from_secs(5)).await.is_some() }).await
}

#[test]
fn a_deleted_user_stays_out_after_all_controllers_restart() {
    assert!(QUORUM.run(SCRAM, |c| Box::pin(async move {
        c.sleep(5000).await;
        c.lose(103).await;
        let admin = ScramCredentialDeletion::default().with_name(text("admin")).with_mechanism(1);
        let delete = AlterUserScramCredentialsRequest::default().with_deletions(vec![admin]);
        for id in [101, 102] {
            is_answered(c, log_in(c, id, "node").await.unwrap(), Request::AlterUserScramCredentials(delete.clone()))
                .await;
        }
        c.lose(102).await;
        c.world.restart(c.host(101));
        c.sleep(1000).await;
        assert!(log_in(c, 101, "node").await.is_some() && log_in(c, 101, "admin").await.is_none());

        // This one has missed the deletion.
        c.lose(101).await;
        c.world.start(c.host(103));
        c.sleep(1000).await;
        let early = log_in(c, 103, "admin").await.unwrap();
        c.world.start(c.host(101));
        c.sleep(10_000).await;
        !is_answered(c, early, Request::ApiVersions(Default::default())).await
    })));
}
