//! Listeners that are added, changed and removed while their broker runs.

use super::cluster::{BROKER_PORT, CONTROLLER, CONTROLLER_PORT, Cluster, ONE, TWO};
use super::requests::change;
use broker_security::{Connector, Mechanism};
use broker_wire::Response;

const OWN: &str = "PLAINTEXT://node-1:9092";
const BOTH: &str = "PLAINTEXT://node-1:9092,OPS://node-1:9095";
const MAP: &str = "listener.security.protocol.map";
const SECURED: &str = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,OPS:SASL_PLAINTEXT";
const MECHANISMS: &str = "listener.name.ops.sasl.enabled.mechanisms";
const USERS: &str = "listener.name.ops.plain.sasl.jaas.config";

fn only(user: &str) -> String {
    format!("org.apache.kafka.common.security.plain.PlainLoginModule required user_{user}=\"hunter2\";")
}

/// Asks one node to change a broker. Returns the reason of a refusal.
async fn alter(c: &Cluster, node: i32, broker: &str, values: &[(&str, Option<&str>)]) -> Option<String> {
    let port = if node == CONTROLLER { CONTROLLER_PORT } else { BROKER_PORT };
    let Response::IncrementalAlterConfigs(body) = c.ask_at(node, port, 1, change((4, broker), values)).await else {
        panic!()
    };
    c.sleep(1000).await;
    let [result] = &body.responses[..] else { panic!("{body:?}") };
    assert!([0, 42].contains(&result.error_code), "{result:?}");
    result.error_message.as_deref().map(str::to_owned).filter(|_| result.error_code != 0)
}

async fn add_ops(c: &Cluster) {
    let users = only("ann");
    let values = [("listeners", BOTH), (MAP, SECURED), (MECHANISMS, "PLAIN"), (USERS, &users)];
    assert_eq!(alter(c, 1, "1", &values.map(|(key, value)| (key, Some(value)))).await, None);
}

async fn log_in(c: &Cluster, user: &str) -> Option<broker_env::Connection> {
    let connector = Connector::with_login(Mechanism::Plain, user, "hunter2");
    c.as_client(|env| async move { Some(connector.connect(&*env, "node-1", 9095).await.ok()?.0) }).await
}

async fn listens(c: &Cluster) -> bool {
    c.as_client(|env| async move { env.network().connect("node-1", 9095).await.is_ok() }).await
}

async fn restart(c: &Cluster) {
    c.lose(1).await;
    c.world.start(c.host(1));
    c.sleep(5000).await;
}

#[test]
fn a_listener_comes_changes_its_users_outlasts_a_crash_and_goes() {
    assert!(ONE.run("", |c| Box::pin(async {
        assert!(!listens(c).await);
        add_ops(c).await;
        assert!(log_in(c, "ann").await.is_some() && log_in(c, "bob").await.is_none());
        assert_eq!(c.described(4, "1", "listeners").await.as_deref(), Some(BOTH));
        assert_eq!(c.described(4, "1", USERS).await, None);

        assert_eq!(alter(c, 1, "1", &[(USERS, Some(&only("bob")))]).await, None);
        assert!(log_in(c, "ann").await.is_none() && log_in(c, "bob").await.is_some());
        restart(c).await;
        let mut open = log_in(c, "bob").await.unwrap();

        assert_eq!(alter(c, 1, "1", &[("listeners", None)]).await, None);
        let closed = c.as_client(|env| async move {
            let deadline = env.mono() + std::time::Duration::from_secs(1);
            env.until(deadline, open.reader.read(&mut bytes::BytesMut::new())).await.map(|read| read.unwrap_or(0))
        });
        closed.await == Some(0) && !listens(c).await
    })));
}

#[test]
fn a_change_that_others_could_not_follow_is_refused_and_nothing_changes() {
    assert!(TWO.run("", |c| Box::pin(async {
        add_ops(c).await;
        for (broker, key, value, expected) in [
            ("1", "listeners", "OPS://node-1:9095", "PLAINTEXT"),
            ("1", "listeners", "PLAINTEXT://node-1:9099,OPS://node-1:9095", "is advertised"),
            ("1", "listeners", "PLAINTEXT://node-1:9092,OPS://node-1:9099", "remove it first"),
            ("1", "listeners", "PLAINTEXT://node-1:9092,SSL://node-1:9099", "needs a key"),
            ("1", "listeners", "PLAINTEXT://node-1:9092,NEW://node-1:9099", "has no security protocol"),
            ("1", "listeners", "9092", "expected NAME://host:port"),
            ("1", "advertised.listeners", OWN, "cannot change"),
            ("1", MAP, "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,OPS:PLAINTEXT", "must keep its protocol"),
            ("1", MECHANISMS, "GSSAPI", "not supported"),
            ("1", USERS, "hunter2", "sasl.jaas.config"),
            ("1", "listener.name.opz.ssl.client.auth", "required", "no such listener"),
            ("1", "listener.name.plaintext.sasl.enabled.mechanisms", "PLAIN", "nodes use this listener"),
            ("1", "listener.name.ops.ssl.allow.dn.changes", "true", "cannot change"),
            ("1", "ssl.keystore.location", "/a", "only for one listener"),
            ("", "listeners", OWN, "only for one broker"),
            ("2", "listeners", OWN, "to the broker that has them"),
        ] {
            let why = alter(c, 1, broker, &[("max.connections", Some("900")), (key, Some(value))]).await;
            assert!(
                why.as_ref().is_some_and(|why| why.contains(expected) && !why.contains("hunter")),
                "{key}: {why:?}"
            );
        }
        let (taken, map) = (format!("{BOTH},NEW://node-1:9092"), format!("{SECURED},NEW:PLAINTEXT"));
        let why = alter(c, 1, "1", &[("listeners", Some(&taken)), (MAP, Some(&map))]).await;
        assert!(why.unwrap().contains("cannot listen on node-1:9092"));
        assert_eq!(c.described(4, "1", "max.connections").await.as_deref(), Some("2147483647"));
        log_in(c, "ann").await.is_some()
    })));
}

#[test]
fn a_listener_stays_closed_after_a_start_if_its_settings_cannot_be_applied() {
    let file = "listeners=PLAINTEXT://node-{id}:9092,OPS://node-{id}:9095\n\
        listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,OPS:SASL_PLAINTEXT\n\
        sasl.enabled.mechanisms=PLAIN\n\
        sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_ann=hunter2;";
    assert!(ONE.run(file, |c| Box::pin(async {
        assert_eq!(alter(c, CONTROLLER, "1", &[(USERS, Some("nobody"))]).await, None);
        assert!(log_in(c, "ann").await.is_some());
        restart(c).await;
        assert!(!listens(c).await);
        assert_eq!(alter(c, 1, "1", &[(USERS, Some(&only("bob")))]).await, None);
        log_in(c, "ann").await.is_none() && log_in(c, "bob").await.is_some()
    })));
}
