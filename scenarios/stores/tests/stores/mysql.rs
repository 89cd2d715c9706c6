use crate::server::Server;
use crate::{access, lines, message};
use scenarios_stores::Protocol;

const OPTIONS: &str = "--bind-address=127.0.0.1 --port=$PORT --socket=$PWD/socket --skip-name-resolve";
const CONTENT: &str = r#"
    CREATE DATABASE shop; USE shop;
    CREATE TABLE `a``b` (id INT PRIMARY KEY, data BLOB, body JSON, flags BIT(9), hidden INT INVISIBLE);
    INSERT INTO `a``b` (id, data, body, flags, hidden) VALUES (1, 0xff00, '{"a": "é"}', 257, 7), (2, '', NULL, 0, NULL);
    CREATE TABLE paid (id INT PRIMARY KEY, cents INT, KEY (cents)); INSERT INTO paid VALUES (1, 9), (2, 8);
    CREATE TABLE unused (id INT); CREATE VIEW seen AS SELECT 1;
    CREATE USER app IDENTIFIED BY 'own'; GRANT ALL ON shop.* TO app;
    XA START 'open'; INSERT INTO unused VALUES (1); XA END 'open'; XA PREPARE 'open';"#;
const ROWS: [&str; 3] = [
    r#"shop/a`b: id=1 data=\xff\x00 body={"a": "é"} flags=257 hidden=7 | id=2 data= flags=0"#,
    "shop/paid: id=1 cents=9 | id=2 cents=8",
    "shop/unused: ",
];

fn check(server: &Server, client: &str) {
    let client = |login: &str| format!("{client} --default-character-set=utf8mb4 -h 127.0.0.1 -P $PORT {login}");
    server.run_client(&client("-u root"), CONTENT);
    assert_eq!(lines(server.read(&access(&[], &[], &[]))), ROWS);

    // The first login after a change of the password needs the full exchange of caching_sha2_password.
    let protect = "ALTER USER IF EXISTS root IDENTIFIED BY 'top', root@'127.0.0.1' IDENTIFIED BY 'top';";
    server.run_client(&client("-u root"), protect);
    for _ in 0..2 {
        assert_eq!(lines(server.read(&access(&[], &[("MYSQL_ROOT_PASSWORD", "top")], &[]))), ROWS);
    }
    let opening = server.run_client(&client("-u app -pown"), "SELECT 1;");
    let own = access(&[&opening], &[], &["wrong", "own"]);
    assert_eq!(lines(server.read(&own)), ROWS);
    let refusal = "the server accepted none of the known passwords for root or app";
    assert_eq!(message(server.read(&access(&[&opening], &[], &["wrong"]))), refusal);

    let audit = "CREATE DATABASE audit; CREATE TABLE audit.log (id INT); GRANT INSERT ON audit.log TO app;";
    server.run_client(&client("-u root -ptop"), audit);
    assert!(message(server.read(&own)).starts_with("cannot read audit.log: SELECT command denied"));
}

#[test]
#[ignore = "needs MySQL"]
fn mysql_is_read_with_and_without_a_password() {
    let mut server = Server::new(Protocol::Mysql);
    let script = format!(
        "mysqld --no-defaults --datadir=$PWD/data --initialize-insecure
         echo \"CREATE USER IF NOT EXISTS root; GRANT ALL ON *.* TO root WITH GRANT OPTION;\" > start.sql
         exec mysqld --no-defaults --datadir=$PWD/data {OPTIONS} --mysqlx=OFF --init-file=$PWD/start.sql"
    );
    server.start(&script, "ready for connections");
    let client = "mysql --no-defaults --ssl-mode=DISABLED --get-server-public-key";
    check(&server, client);

    let tls = "SET GLOBAL require_secure_transport = ON;";
    server.run_client(&format!("{client} -h 127.0.0.1 -P $PORT -u root -ptop"), tls);
    assert_eq!(message(server.read(&access(&[], &[], &["top"]))), "the server requires TLS");
}

#[test]
#[ignore = "needs MariaDB"]
fn mariadb_is_read_with_and_without_a_password() {
    let mut server = Server::new(Protocol::Mysql);
    let script = format!(
        "mariadb-install-db --no-defaults --datadir=$PWD/data --auth-root-authentication-method=normal --skip-test-db
         exec mariadbd --no-defaults --datadir=$PWD/data {OPTIONS}"
    );
    server.start(&script, "ready for connections");
    check(&server, "mariadb --no-defaults --skip-ssl");
}
