use crate::server::{self, Server};
use crate::{access, lines, message};
use scenarios_stores::Protocol;

const CONTENT: &str = r#"
    CREATE SCHEMA "a b"; CREATE TABLE "a b"."Odd""" (id int, data bytea, body jsonb);
    INSERT INTO "a b"."Odd""" VALUES (2, '\xff00', '{"a": 1}'), (1, NULL, NULL);
    CREATE TABLE events (id int) PARTITION BY LIST (id);
    CREATE TABLE events_1 PARTITION OF events DEFAULT; INSERT INTO events VALUES (3);
    CREATE TABLE parent (id int); CREATE TABLE child () INHERITS (parent); INSERT INTO child VALUES (4);
    CREATE MATERIALIZED VIEW seen AS SELECT 1;
    BEGIN; INSERT INTO parent VALUES (5); PREPARE TRANSACTION 'open';"#;
const ROWS: [&str; 4] = [
    r#"shop/a b.Odd": id=2 data=\xff\x00 body={"a": 1} | id=1"#,
    "shop/child: id=4",
    "shop/events: id=3",
    "shop/parent: ",
];

fn psql(login: &str, password: &str) -> String {
    format!("PGPASSWORD={password} psql -X -v ON_ERROR_STOP=1 -h 127.0.0.1 -p $PORT {login}")
}

/// Returns a filled server, and the opening of its application.
fn start(method: &str) -> (Server, Vec<u8>) {
    let mut server = Server::new(Protocol::Postgres);
    let script = format!(
        "echo top > password; initdb -N -D data -U nobody -A {method} --pwfile password
         exec postgres -D data -h 127.0.0.1 -p $PORT -k '' -F -c max_prepared_transactions=1"
    );
    server.start(&script, "ready to accept connections");
    let setup = "CREATE USER app PASSWORD 'own'; CREATE DATABASE shop OWNER app;
        CREATE DATABASE private; REVOKE CONNECT ON DATABASE private FROM PUBLIC;";
    server.run_client(&psql("postgres nobody", "top"), setup);
    let opening = server.run_client(&psql("shop app", "own"), CONTENT);
    (server, opening)
}

#[test]
#[ignore = "needs PostgreSQL"]
fn postgres_is_read_without_a_password() {
    let (server, _) = start("trust");
    let mut access = access(&[], &[], &[]);
    assert_eq!(lines(server.read(&access)), ROWS);
    access.max_bytes = 10;
    assert_eq!(message(server.read(&access)), "the store contains more than 10 bytes");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn postgres_is_read_with_each_kind_of_password() {
    for method in ["password", "md5", "scram-sha-256"] {
        let (server, opening) = start(method);
        assert_eq!(lines(server.read(&access(&[], &[("POSTGRES_PASSWORD", "top")], &[]))), ROWS);
        assert_eq!(lines(server.read(&access(&[&opening], &[], &["wrong", "own"]))), ROWS);
        let refusal = "the server accepted none of the known passwords for app or nobody or postgres";
        assert_eq!(message(server.read(&access(&[&opening], &[], &["wrong"]))), refusal);
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn hidden_rows_and_forbidden_tables_of_postgres_are_errors() {
    let (server, opening) = start("password");
    let access = access(&[&opening], &[], &["own"]);
    let sent = || server::read(Protocol::Postgres, server.port, &access).1;
    assert_eq!(sent(), sent());

    server.run_client(&psql("shop nobody", "top"), "CREATE TABLE secret (id int);");
    assert_eq!(message(server.read(&access)), "cannot read shop.secret: permission denied for table secret");
    let policy = "GRANT SELECT ON secret TO app; ALTER TABLE secret ENABLE ROW LEVEL SECURITY;";
    server.run_client(&psql("shop nobody", "top"), policy);
    assert!(message(server.read(&access)).contains("row-level security"));
}
